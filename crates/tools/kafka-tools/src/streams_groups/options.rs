//! The options of `kafka-streams-groups`, and their valid combinations.

use crate::error::Error;
use crate::group_tool::{SCENARIOS, available, check_describe, usage};
use crate::options::{Given, Options, Refusal, flag, value};
use crate::specs;

pub(crate) const OPTIONS: Options = Options {
    about: "This tool helps to list, describe, delete and manage the offsets of streams groups.",
    example: "kafka-streams-groups --bootstrap-server localhost:9092 --describe --group word-count",
    specs: &[
        flag("all-groups", "All streams groups."),
        flag("all-input-topics", "All input topics of the group, excluding internal topics."),
        specs::BOOTSTRAP_SERVER,
        specs::BY_DURATION,
        specs::ADMIN_CONFIG,
        flag("delete", "Delete groups and their offsets."),
        flag(
            "delete-all-internal-topics",
            "With --delete, or with --reset-offsets and --execute: delete the group's internal topics too.",
        ),
        value(
            "delete-internal-topic",
            "String",
            "With --reset-offsets and --execute: delete this internal topic. May be repeated.",
        ),
        flag("delete-offsets", "Delete a group's offsets for the given topics or partitions."),
        flag("describe", "Describe groups and their lag."),
        flag("dry-run", "With --reset-offsets: show the new offsets without applying them."),
        flag("execute", "With --reset-offsets: apply the new offsets."),
        flag("export", "With --reset-offsets: print the offsets as CSV."),
        value("from-file", "String: path to CSV file", "Reset to the offsets in a CSV file."),
        value("group", "String: streams group", "The group. May be repeated."),
        value(
            "input-topic",
            "String: topic",
            "An input topic, optionally with partitions, as in orders:0,1. May be repeated.",
        ),
        flag("list", "List streams groups."),
        flag("members", "With --describe: show the members and their tasks."),
        flag("offsets", "With --describe: show the offsets and lag. This is the default."),
        flag("reset-offsets", "Reset the offsets of an inactive group."),
        specs::SHIFT_BY,
        specs::GROUP_STATE,
        value("timeout", "Long: timeout (ms)", "The timeout in milliseconds. (default: 30000)"),
        flag("to-current", "Reset to the current offset."),
        specs::TO_DATETIME,
        flag("to-earliest", "Reset to the earliest offset."),
        flag("to-latest", "Reset to the latest offset."),
        value("to-offset", "Long: offset", "Reset to this offset."),
        flag("topology", "With --describe: show the topology that the members have reported."),
        flag("verbose", "With --describe: show more columns."),
    ],
    required: &[],
    refusal: Refusal::WithHelp,
};

const ACTIONS: [&str; 5] = ["list", "describe", "reset-offsets", "delete", "delete-offsets"];

/// Returns the requested action.
///
/// # Errors
/// An option is missing, or options exclude each other.
pub(super) fn check(given: &Given) -> Result<&'static str, Error> {
    available(
        given,
        &[
            ("members", &["describe"]),
            ("verbose", &["describe"]),
            ("offsets", &["describe"]),
            ("topology", &["describe"]),
            ("state", &["describe", "list"]),
        ],
    )?;
    given.require(&["bootstrap-server"])?;
    let has_group = given.has("group") || given.has("all-groups");
    if given.has("describe") {
        check_describe(given, &["members", "offsets", "state", "topology"])?;
    }
    if given.has("delete") {
        if !has_group {
            return usage("Option [delete] takes one of these options: [all-groups], [group]");
        }
        if given.has("input-topic") || given.has("all-input-topics") {
            return usage(
                "Kafka Streams does not support topic-specific offset deletion from a streams \
                 group.",
            );
        }
    }
    if given.has("delete-offsets") {
        delete_offsets(given)?;
    }
    if given.has("reset-offsets") {
        reset(given, has_group)?;
    }
    internal_topics(given)?;
    if (given.has("dry-run") || given.has("execute")) && !given.has("reset-offsets") {
        return usage("Only Option [reset-offsets] accepts [execute] or [dry-run]");
    }
    given.forbid_with("group", &["all-groups"])?;
    given.forbid_with("group", &["list"])?;
    given.forbid_with("input-topic", &["list", "describe", "delete"])?;
    let mut actions = ACTIONS.into_iter().filter(|action| given.has(action));
    match (actions.next(), actions.next()) {
        (Some(action), None) => Ok(action),
        _ => usage(
            "Command must include exactly one action: --list, --describe, --delete, \
             --reset-offsets, or --delete-offsets.",
        ),
    }
}

fn delete_offsets(given: &Given) -> Result<(), Error> {
    let has_topics = given.has("input-topic") || given.has("all-input-topics");
    if !has_topics || !given.has("group") {
        return usage(
            "Option [delete-offsets] takes the [group] and one of these options: \
             [all-input-topics], [input-topic]",
        );
    }
    let groups = given.all("group");
    if groups.len() > 1 {
        let groups = groups.join(", ");
        return usage(format!(
            "Option [delete-offsets] supports only one [group] at a time, but found: [{groups}]"
        ));
    }
    Ok(())
}

fn reset(given: &Given, has_group: bool) -> Result<(), Error> {
    let refuse = |text: &str| usage(format!("Option [reset-offsets] {text}"));
    match (given.has("dry-run"), given.has("execute")) {
        (true, true) => return refuse("only accepts one of [execute] and [dry-run]"),
        (false, false) => return refuse("takes the option: [execute] or [dry-run]"),
        _ => {}
    }
    if !has_group {
        return refuse("takes one of these options: [all-groups], [group]");
    }
    for scenario in SCENARIOS {
        let others = SCENARIOS.into_iter().filter(|other| *other != scenario);
        given.forbid_with(scenario, &others.collect::<Vec<_>>())?;
    }
    Ok(())
}

fn internal_topics(given: &Given) -> Result<(), Error> {
    let (resets, executes) = (given.has("reset-offsets"), given.has("execute"));
    if given.has("delete-all-internal-topics") {
        let refuse = |text: &str| usage(format!("Option [delete-all-internal-topics] {text}"));
        if !resets && !given.has("delete") {
            return refuse("takes one of these options: [delete], [reset-offsets]");
        }
        if resets && !executes {
            return refuse("takes [execute] when [reset-offsets] is used.");
        }
    } else if given.has("delete-internal-topic") && !(resets && executes) {
        return usage(
            "Option [delete-internal-topic] takes [reset-offsets] when [execute] is used.",
        );
    }
    Ok(())
}

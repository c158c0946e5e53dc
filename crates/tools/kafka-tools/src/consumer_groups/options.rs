//! The options of `kafka-consumer-groups`, and their valid combinations.

use sorting::SharedSort as _;

use crate::error::Error;
use crate::group_tool::{SCENARIOS, available, check_describe, usage};
use crate::options::{Given, Options, Refusal, Spec, Takes, flag, value};
use crate::specs;
use crate::terminal::Terminal;

pub(crate) const OPTIONS: Options = Options {
    about: "This tool helps to list, describe, delete and manage the offsets of consumer groups.",
    example: "kafka-consumer-groups --bootstrap-server localhost:9092 --describe --group billing",
    specs: &[
        flag("all-groups", "All consumer groups."),
        flag("all-topics", "With --reset-offsets: all topics with committed offsets."),
        value(
            "bootstrap-server",
            "String: server to connect to",
            "REQUIRED except with --validate-regex: The brokers to connect to.",
        ),
        specs::BY_DURATION,
        specs::ADMIN_CONFIG,
        flag("delete", "Delete groups and their offsets."),
        flag("delete-offsets", "Delete a group's offsets for the given topics or partitions."),
        flag("describe", "Describe groups."),
        flag("dry-run", "With --reset-offsets: show the new offsets without applying them."),
        flag("execute", "With --reset-offsets: apply the new offsets."),
        flag("export", "With --reset-offsets: print the offsets as CSV."),
        value("from-file", "String: path to CSV file", "Reset to the offsets in a CSV file."),
        value("group", "String: consumer group", "The group. May be repeated."),
        flag("list", "List consumer groups."),
        flag("members", "With --describe: show the members."),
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
        value(
            "topic",
            "String: topic",
            "The topic, optionally with partitions, as in orders:0,1. May be repeated.",
        ),
        Spec {
            name: "type",
            takes: Takes::Optionally("String"),
            doc: "With --list: show group types, optionally filtered, as in classic,consumer.",
        },
        value(
            "validate-regex",
            "String: regex",
            "Validate a regular expression for use in a subscription.",
        ),
        flag("verbose", "With --describe: show more columns."),
    ],
    required: &[],
    refusal: Refusal::Alone,
};

const ACTIONS: [&str; 6] =
    ["list", "describe", "delete", "reset-offsets", "delete-offsets", "validate-regex"];

/// Returns the requested action.
///
/// # Errors
/// An option is missing, or options exclude each other.
pub(super) fn check(given: &Given, terminal: &mut Terminal) -> Result<&'static str, Error> {
    available(
        given,
        &[
            ("members", &["describe"]),
            ("verbose", &["describe"]),
            ("offsets", &["describe"]),
            ("state", &["describe", "list"]),
            ("type", &["list"]),
        ],
    )?;
    if !given.has("validate-regex") {
        given.require(&["bootstrap-server"])?;
    }
    let has_group = given.has("group") || given.has("all-groups");
    if given.has("describe") {
        check_describe(given, &["members", "offsets", "state"])?;
    }
    if given.has("delete") {
        if !has_group {
            return usage("Option [delete] takes one of these options: [all-groups], [group]");
        }
        if given.has("topic") {
            return usage(
                "The consumer does not support topic-specific offset deletion from a consumer \
                 group.",
            );
        }
    }
    if given.has("delete-offsets") && !(given.has("group") && given.has("topic")) {
        return usage("Option [delete-offsets] takes the following options: [group], [topic]");
    }
    if given.has("reset-offsets") {
        reset(given, has_group, terminal)?;
    }
    given.forbid_with("group", &["all-groups"])?;
    given.forbid_with("group", &["list"])?;
    given.forbid_with("topic", &["list", "describe"])?;
    let mut actions = ACTIONS.into_iter().filter(|action| given.has(action));
    match (actions.next(), actions.next()) {
        (Some(action), None) => Ok(action),
        _ => usage(
            "Command must include exactly one action: --list, --describe, --delete, \
             --reset-offsets, --delete-offsets, --validate-regex",
        ),
    }
}

fn reset(given: &Given, has_group: bool, terminal: &mut Terminal) -> Result<(), Error> {
    match (given.has("dry-run"), given.has("execute")) {
        (true, true) => {
            return usage("Option [reset-offsets] only accepts one of [execute] and [dry-run]");
        }
        (false, false) => terminal.print_error(
            "WARN: No action will be performed as the --execute option is missing. In version 5.0, \
             this command will require either --dry-run or --execute to be specified. You should \
             add the --dry-run option explicitly if you are scripting this command and want to \
             keep the current default behavior without prompting.",
        ),
        _ => {}
    }
    if !has_group {
        return usage("Option [reset-offsets] takes one of these options: [all-groups], [group]");
    }
    // Apache Kafka's tool lists them in an order that changes from run to run.
    let mut sorted = SCENARIOS;
    sorted.shared_sort();
    for scenario in SCENARIOS {
        let others = sorted.into_iter().filter(|other| *other != scenario);
        given.forbid_with(scenario, &others.collect::<Vec<_>>())?;
    }
    Ok(())
}

//! The options of `kafka-reassign-partitions`, and their valid combinations.

use crate::error::Error;
use crate::options::{Given, Options, Refusal, Refused, flag, value};

pub(crate) const OPTIONS: Options = Options {
    about: "This tool helps to move topic partitions between replicas.",
    example: "kafka-reassign-partitions --bootstrap-server localhost:9092 --execute --reassignment-json-file plan.json",
    specs: &[
        flag("additional", "Execute in addition to reassignments in progress."),
        value(
            "bootstrap-controller",
            "String: bootstrap controller to connect to",
            "The controllers to connect to.",
        ),
        value(
            "bootstrap-server",
            "String: Server(s) to use for bootstrapping",
            "The brokers to connect to.",
        ),
        value(
            "broker-list",
            "String: brokerlist",
            "With --generate: the target brokers, as in 0,1,2.",
        ),
        flag("cancel", "Cancel reassignments."),
        value(
            "command-config",
            "String: Admin client property file",
            "An admin client properties file.",
        ),
        flag("disable-rack-aware", "Disable rack-aware replica assignment."),
        flag(
            "disallow-replication-factor-change",
            "Reject a reassignment that changes the replication factor.",
        ),
        flag("execute", "Start reassignments."),
        flag("generate", "Propose a reassignment without executing it."),
        flag("list", "List reassignments in progress."),
        flag("preserve-throttles", "Do not change throttles."),
        value(
            "reassignment-json-file",
            "String: manual assignment json file path",
            "A JSON file with the reassignment: {\"version\": 1, \"partitions\": [{\"topic\": \
             \"orders\", \"partition\": 1, \"replicas\": [1, 2], \"log_dirs\": [\"any\", \
             \"/data\"]}]}; log_dirs is optional.",
        ),
        value(
            "replica-alter-log-dirs-throttle",
            "Long: replicaAlterLogDirsThrottle",
            "The throttle for moves between log directories, in bytes per second. (default: -1)",
        ),
        value(
            "throttle",
            "Long: throttle",
            "The throttle for moves between brokers, in bytes per second. (default: -1)",
        ),
        value(
            "timeout",
            "Long: timeout",
            "The timeout for starting moves between log directories, in milliseconds. (default: \
             10000)",
        ),
        value(
            "topics-to-move-json-file",
            "String: topics to reassign json file path",
            "With --generate: a JSON file with the topics: {\"topics\": [{\"topic\": \
             \"orders\"}], \"version\": 1}",
        ),
        flag(
            "verify",
            "Show the status of a reassignment, and remove its throttles if it is complete.",
        ),
    ],
    required: &[],
    refusal: Refusal::Alone,
};

const ACTIONS: [&str; 5] = ["generate", "execute", "verify", "cancel", "list"];

/// Returns the required and the optional options of an action.
fn arguments(
    action: &str,
    connection: &'static str,
) -> (&'static [&'static str], Vec<&'static str>) {
    const PLAN: &[&str] = &["reassignment-json-file"];
    match action {
        "verify" => (PLAN, vec!["bootstrap-server", "command-config", "preserve-throttles"]),
        "generate" => (
            &["topics-to-move-json-file", "broker-list"],
            vec!["bootstrap-server", "command-config", "disable-rack-aware"],
        ),
        "execute" => (
            PLAN,
            vec![
                "additional",
                "bootstrap-server",
                "command-config",
                "throttle",
                "replica-alter-log-dirs-throttle",
                "timeout",
                "disallow-replication-factor-change",
            ],
        ),
        "cancel" => (PLAN, vec![connection, "command-config", "preserve-throttles", "timeout"]),
        _ => (&[], vec![connection, "command-config"]),
    }
}

/// Returns the requested action.
///
/// # Errors
/// An option is missing, or options exclude each other.
pub(super) fn check(given: &Given) -> Result<&'static str, Error> {
    let usage = |text: String| Err(Error::Usage(Refused(text)));
    let mut actions = ACTIONS.into_iter().filter(|action| given.has(action));
    let (Some(action), None) = (actions.next(), actions.next()) else {
        let all: Vec<String> = ACTIONS.iter().map(|action| format!("--{action}")).collect();
        let all = all.join(", ");
        return usage(format!("Command must include exactly one action: {all}"));
    };
    let connection = match (given.has("bootstrap-server"), given.has("bootstrap-controller")) {
        (true, true) => {
            return usage(
                "Please don't specify both --bootstrap-server and --bootstrap-controller".into(),
            );
        }
        (false, false) => {
            return usage(
                "Please specify either --bootstrap-server or --bootstrap-controller".into(),
            );
        }
        (true, false) => "bootstrap-server",
        (false, true) => "bootstrap-controller",
    };
    let (required, permitted) = arguments(action, connection);
    given.require(required)?;
    for option in &given.order {
        if *option != action && !required.contains(option) && !permitted.contains(option) {
            return usage(format!(
                "Option \"[{option}]\" can't be used with action \"[{action}]\""
            ));
        }
    }
    for number in ["throttle", "replica-alter-log-dirs-throttle", "timeout"] {
        given.parsed::<i64>(number)?;
    }
    Ok(action)
}

//! The options of `kafka-acls`, and their valid combinations.

use crate::options::{Given, Options, Refusal, Refused, Spec, Takes, flag, value};

pub(crate) const OPTIONS: Options = Options {
    about: "This tool helps to manage acls on kafka.",
    example: "kafka-acls --bootstrap-server localhost:9092 --add --allow-principal User:alice --producer --topic orders",
    specs: &[
        flag("add", "Add rules."),
        value(
            "allow-host",
            "String: allow-host",
            "An address from which those of --allow-principal have access. (default: *, all)",
        ),
        value(
            "allow-principal",
            "String: allow-principal",
            "Who is allowed to, as User:name; User:* is everybody.",
        ),
        value(
            "bootstrap-controller",
            "String: controller to connect to",
            "Controllers to begin with, instead of brokers.",
        ),
        value("bootstrap-server", "String: server to connect to", "Brokers to begin with."),
        flag("cluster", "The rules are about the cluster."),
        Spec {
            name: "command-config",
            takes: Takes::Optionally("String: command-config"),
            doc: "A file with properties of the admin client.",
        },
        flag(
            "consumer",
            "Rules that a consumer needs: Read and Describe on topics, Read on groups.",
        ),
        value(
            "delegation-token",
            "String: delegation-token",
            "The rules are about this delegation token, or * for all.",
        ),
        value(
            "deny-host",
            "String: deny-host",
            "An address from which those of --deny-principal have no access. (default: *, all)",
        ),
        value(
            "deny-principal",
            "String: deny-principal",
            "Who is not allowed to, also where another rule allows it.",
        ),
        flag("force", "Do not ask before rules are removed."),
        value("group", "String: group", "The rules are about this group, or * for all."),
        flag("idempotent", "With --producer: without a transactional id."),
        flag("list", "Show the rules of the resources named, or all."),
        value(
            "operation",
            "String",
            "What is allowed or denied: Read, Write, Create, Delete, Alter, Describe, ClusterAction, DescribeConfigs, AlterConfigs, IdempotentWrite, CreateTokens, DescribeTokens, TwoPhaseCommit or All. May be repeated. (default: All)",
        ),
        Spec {
            name: "principal",
            takes: Takes::Optionally("String: principal"),
            doc: "With --list: show the rules of this principal. May be repeated.",
        },
        flag(
            "producer",
            "Rules that a producer needs: Write, Describe and Create on topics, Write and Describe on transactional ids.",
        ),
        flag("remove", "Remove rules."),
        value(
            "resource-pattern-type",
            "ANY|MATCH|LITERAL|PREFIXED",
            "How resources are named: literal by their names, prefixed by how names begin; to list and remove also any, and match for all that concerns the name. (default: LITERAL)",
        ),
        value("topic", "String: topic", "The rules are about this topic, or * for all."),
        value(
            "transactional-id",
            "String: transactional-id",
            "The rules are about this transactional id, or * for all.",
        ),
        value(
            "user-principal",
            "String: user-principal",
            "The rules are about this user: who may create or describe tokens for it.",
        ),
    ],
    required: &[],
    refusal: Refusal::WithHelp,
};

/// Returns the requested action.
///
/// # Errors
/// An option is missing, or options exclude each other.
pub(super) fn check(given: &Given) -> Result<&'static str, Refused> {
    let refuse = |text: &str| Err(Refused(text.to_owned()));
    match (given.has("bootstrap-server"), given.has("bootstrap-controller")) {
        (true, true) => {
            return refuse(
                "Only one of --bootstrap-server or --bootstrap-controller must be specified",
            );
        }
        (false, false) => {
            return refuse("One of --bootstrap-server or --bootstrap-controller must be specified");
        }
        _ => {}
    }
    let mut actions = ["add", "remove", "list"].into_iter().filter(|action| given.has(action));
    let (Some(action), None) = (actions.next(), actions.next()) else {
        return refuse("Command must include exactly one action: --list, --add, --remove. ");
    };
    let of_rules =
        ["producer", "consumer", "allow-host", "allow-principal", "deny-host", "deny-principal"];
    given.forbid_with("list", &of_rules)?;
    for role in ["producer", "consumer"] {
        given.forbid_with(role, &["operation", "deny-principal", "deny-host"])?;
    }
    if given.has("principal") && action != "list" {
        return refuse("The --principal option is only available if --list is set");
    }
    if given.has("producer") && !given.has("topic") {
        return refuse("With --producer you must specify a --topic");
    }
    if given.has("idempotent") && !given.has("producer") {
        return refuse("The --idempotent option is only available if --producer is set");
    }
    let others = given.has("cluster") || given.has("transactional-id");
    let lacks = !given.has("topic") || !given.has("group");
    if given.has("consumer") && (lacks || (!given.has("producer") && others)) {
        return refuse(
            "With --consumer you must specify a --topic and a --group and no --cluster or \
             --transactional-id option should be specified.",
        );
    }
    Ok(action)
}

//! The options of `kafka-acls`, and their valid combinations.

use crate::options::{Given, Options, Refusal, Refused, Spec, Takes, flag, value};

pub(crate) const OPTIONS: Options = Options {
    about: "This tool helps to manage acls on kafka.",
    example: "kafka-acls --bootstrap-server localhost:9092 --add --allow-principal User:alice --producer --topic orders",
    specs: &[
        flag("add", "Add ACLs."),
        value(
            "allow-host",
            "String: allow-host",
            "A host from which --allow-principal is allowed. (default: *, all hosts)",
        ),
        value(
            "allow-principal",
            "String: allow-principal",
            "The principal to allow, as User:name; User:* matches all users.",
        ),
        value(
            "bootstrap-controller",
            "String: controller to connect to",
            "The controllers to connect to, instead of brokers.",
        ),
        value("bootstrap-server", "String: server to connect to", "The brokers to connect to."),
        flag("cluster", "Apply to the cluster resource."),
        Spec {
            name: "command-config",
            takes: Takes::Optionally("String: command-config"),
            doc: "An admin client properties file.",
        },
        flag(
            "consumer",
            "The ACLs that a consumer needs: Read and Describe on topics, Read on groups.",
        ),
        value(
            "delegation-token",
            "String: delegation-token",
            "Apply to this delegation token, or * for all.",
        ),
        value(
            "deny-host",
            "String: deny-host",
            "A host from which --deny-principal is denied. (default: *, all hosts)",
        ),
        value(
            "deny-principal",
            "String: deny-principal",
            "The principal to deny. Deny ACLs override allow ACLs.",
        ),
        flag("force", "Remove ACLs without asking for confirmation."),
        value("group", "String: group", "Apply to this group, or * for all."),
        flag("idempotent", "With --producer: add IdempotentWrite on the cluster."),
        flag("list", "List the ACLs of the given resources, or all ACLs."),
        value(
            "operation",
            "String",
            "The operation to allow or deny: Read, Write, Create, Delete, Alter, Describe, \
             ClusterAction, DescribeConfigs, AlterConfigs, IdempotentWrite, CreateTokens, \
             DescribeTokens, TwoPhaseCommit or All. May be repeated. (default: All)",
        ),
        Spec {
            name: "principal",
            takes: Takes::Optionally("String: principal"),
            doc: "With --list: show the ACLs of this principal. May be repeated.",
        },
        flag(
            "producer",
            "The ACLs that a producer needs: Write, Describe and Create on topics, Write and \
             Describe on transactional IDs.",
        ),
        flag("remove", "Remove ACLs."),
        value(
            "resource-pattern-type",
            "ANY|MATCH|LITERAL|PREFIXED",
            "The resource pattern type: literal or prefixed. --list and --remove also accept any, \
             and match for every pattern that applies to the name. (default: LITERAL)",
        ),
        value("topic", "String: topic", "Apply to this topic, or * for all."),
        value(
            "transactional-id",
            "String: transactional-id",
            "Apply to this transactional ID, or * for all.",
        ),
        value(
            "user-principal",
            "String: user-principal",
            "Apply to this user resource, for creating or describing its delegation tokens.",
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

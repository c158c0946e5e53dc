//! The API of the console: what the page asks, open to anybody else.

use std::sync::LazyLock;

use serde_json::{Value, json};
use web::api::{About, Parameter, Route};

use crate::api::{
    access, alerts, assistants, audit, authorization, brokers, flow, groups, history, metrics,
    mirrors, moves, overview, policies, produce, queues, records, reset, roles, settings, sql,
    storage, streams_topology, tenants, topics,
};
use crate::call::Action;
use crate::{chat, operations};

const FAILS: &[u16] = &[400, 403, 404, 409, 502, 503, 504];

pub(crate) const fn get(
    path: &'static str,
    action: Action,
    summary: &'static str,
) -> Route<Action> {
    asking(path, action, summary, &[])
}

const fn asking(
    path: &'static str,
    action: Action,
    summary: &'static str,
    query: &'static [Parameter],
) -> Route<Action> {
    let about = About { summary, query, takes: None, gives: "Response", fails: FAILS };
    Route { method: "GET", path, action, about }
}

/// An operation that changes something, with a body of the schema `takes`.
pub(crate) const fn change(
    (method, path): (&'static str, &'static str),
    action: Action,
    summary: &'static str,
    takes: Option<&'static str>,
    gives: &'static str,
) -> Route<Action> {
    Route { method, path, action, about: About { summary, query: &[], takes, gives, fails: FAILS } }
}

const fn text(name: &'static str, about: &'static str) -> Parameter {
    Parameter { name, kind: "string", about }
}

const fn number(name: &'static str, about: &'static str) -> Parameter {
    Parameter { name, kind: "integer", about }
}

const AT: Parameter = number("at", "the offset, or the timestamp in epoch milliseconds");
const UNTIL: Parameter = number("until", "only records up to this timestamp");
const PARTITION: Parameter = number("partition", "only this partition");
const LIMIT: Parameter = number("limit", "stop after this many matching records");
const SEARCH: Parameter =
    text("search", "only records whose key, value or headers contain this text (case-insensitive)");
const FILTER: Parameter = text("filter", "such as value.total > 100 and key = ann; repeatable");
const KEY_FORMAT: Parameter = text(
    "key_format",
    "auto (the default), string, latin1, int16, int32, int64, float, double, uuid, hex or base64",
);
const VALUE_FORMAT: Parameter = text("value_format", "as key_format");

const SCAN: &[Parameter] = &[
    text("from", "earliest, latest (newest first, the default), live, offset or time"),
    AT,
    UNTIL,
    PARTITION,
    LIMIT,
    SEARCH,
    FILTER,
    KEY_FORMAT,
    VALUE_FORMAT,
];

const EXPORT: &[Parameter] = &[
    text("format", "jsonl (the default) or csv"),
    text("column", "a further CSV column, such as value.total; repeatable"),
    text("from", "earliest (the default), offset or time"),
    AT,
    UNTIL,
    PARTITION,
    LIMIT,
    SEARCH,
    FILTER,
    KEY_FORMAT,
    VALUE_FORMAT,
];

const METRICS: &[Parameter] = &[
    number("range", "how many seconds back, up to 86400; the default is 900"),
    text("topic", "the metrics of this topic"),
    text("group", "the metrics of this consumer group"),
    text("broker", "the metrics of this broker"),
    text("connector", "the metrics of this connector"),
    text("by", "topic, group, broker or connector: one series for each of them"),
    text("metric", "the metric for `by`, such as records_in or lag"),
];

const TOPIC: &str = "/api/topics/{topic}";
const RECORDS: &str = "/api/topics/{topic}/records";
const RECORD: &str = "/api/topics/{topic}/partitions/{partition}/records/{offset}";

/// All operations.
pub(crate) static ROUTES: LazyLock<Vec<Route<Action>>> = LazyLock::new(|| {
    RESOURCES.iter().chain(operations::ROUTES).map(|route| Route { ..*route }).collect()
});

const RESOURCES: &[Route<Action>] = &[
    get(
        "/api/overview",
        |call| Box::pin(overview::show(call)),
        "Get cluster health and suggested fixes",
    ),
    get(
        "/api/topics",
        |call| Box::pin(topics::list(call)),
        "List topics with their consumer groups and lag",
    ),
    change(
        ("POST", "/api/topics"),
        |call| Box::pin(topics::create(call)),
        "Create a topic",
        Some("NewTopic"),
        "Response",
    ),
    get(
        TOPIC,
        |call| Box::pin(topics::show(call)),
        "Get a topic with its partitions and consumer groups",
    ),
    change(
        ("DELETE", TOPIC),
        |call| Box::pin(topics::delete(call)),
        "Delete a topic and its records",
        None,
        "",
    ),
    change(
        ("PUT", "/api/topics/{topic}/partitions"),
        |call| Box::pin(topics::add_partitions(call)),
        "Increase the partition count",
        Some("PartitionCount"),
        "",
    ),
    get(
        "/api/topics/{topic}/settings",
        |call| Box::pin(settings::of_topic(call)),
        "Get a topic's configs and their sources",
    ),
    change(
        ("PATCH", "/api/topics/{topic}/settings"),
        |call| Box::pin(settings::change_topic(call)),
        "Alter a topic's configs; null resets one",
        Some("ConfigChanges"),
        "",
    ),
    asking(
        RECORDS,
        |call| Box::pin(records::stream(call)),
        "Consume and search records, streamed as JSON lines",
        SCAN,
    ),
    change(
        ("POST", RECORDS),
        |call| Box::pin(produce::send(call)),
        "Produce a record",
        Some("NewRecord"),
        "Response",
    ),
    change(
        ("DELETE", RECORDS),
        |call| Box::pin(topics::empty(call)),
        "Delete all records of a topic",
        None,
        "",
    ),
    asking(
        "/api/topics/{topic}/export",
        |call| Box::pin(records::export(call)),
        "Export whole records as JSON Lines or CSV",
        EXPORT,
    ),
    change(
        ("POST", "/api/topics/{topic}/export"),
        |call| Box::pin(records::export_listed(call)),
        "Export the listed records; takes the query of GET",
        Some("RecordList"),
        "Response",
    ),
    asking(
        "/api/subjects/{subject}/example",
        |call| Box::pin(produce::example(call)),
        "Generate an example value of a subject's schema",
        &[number("version", "by default the latest"), text("message", "a Protobuf message")],
    ),
    asking(
        RECORD,
        |call| Box::pin(records::show(call)),
        "Get one record, up to 1 MiB",
        &[KEY_FORMAT, VALUE_FORMAT],
    ),
    change(
        ("POST", "/api/topics/{topic}/partitions/{partition}/records/{offset}/copies"),
        |call| Box::pin(records::copy(call)),
        "Produce a record again, to the same or another topic",
        Some("ResendRequest"),
        "Response",
    ),
    get(
        "/api/topics/{topic}/partitions/{partition}/records/{offset}/{part}",
        |call| Box::pin(records::download(call)),
        "Download a record's key or value",
    ),
    get("/api/groups", |call| Box::pin(groups::list(call)), "List groups with their lag"),
    get(
        "/api/groups/{group}",
        |call| Box::pin(groups::show(call)),
        "Get a group: members, offsets, and lag in records and time",
    ),
    get(
        "/api/groups/{group}/topology",
        |call| Box::pin(streams_topology::show(call)),
        "Get the topology of a streams group: its topics, processors and state stores",
    ),
    change(
        ("DELETE", "/api/groups/{group}"),
        |call| Box::pin(groups::delete(call)),
        "Delete a group that has no active members",
        None,
        "",
    ),
    change(
        ("POST", "/api/groups/{group}/offsets"),
        |call| Box::pin(reset::reset(call)),
        "Reset a group's offsets, or preview the reset",
        Some("OffsetReset"),
        "Response",
    ),
    asking(
        "/api/flow",
        |call| Box::pin(flow::show(call)),
        "Get the data flow between producers, topics and consumers; small nodes are collapsed",
        &[
            text("search", "only what is connected to names that contain this text"),
            text("internal", "true includes internal topics"),
        ],
    ),
    get(
        "/api/brokers",
        |call| Box::pin(brokers::list(call)),
        "List brokers, log directories and the controller quorum",
    ),
    get(
        "/api/queues",
        |call| Box::pin(queues::list(call)),
        "List queues with their depth, records in flight, oldest age and dead letters",
    ),
    change(
        ("POST", "/api/queues"),
        |call| Box::pin(queues::create(call)),
        "Create a queue with its topic and its dead letter topic",
        Some("NewQueue"),
        "",
    ),
    get(
        "/api/queues/{queue}",
        |call| Box::pin(queues::show(call)),
        "Get a queue with its partitions, settings and push subscription",
    ),
    asking(
        "/api/queues/{queue}/records",
        |call| Box::pin(queues::peek(call)),
        "Get a queue's oldest unfinished records, without acquiring them",
        &[text("dead_letters", "true for its dead letters instead")],
    ),
    change(
        ("POST", "/api/queues/{queue}/redrive"),
        |call| Box::pin(queues::redrive(call)),
        "Move a queue's dead letters back into it",
        Some("QueueChange"),
        "Response",
    ),
    change(
        ("POST", "/api/queues/{queue}/purge"),
        |call| Box::pin(queues::purge(call)),
        "Discard a queue's unfinished records, or its dead letters",
        Some("QueueChange"),
        "Response",
    ),
    get(
        "/api/mirrors",
        |call| Box::pin(mirrors::show(call)),
        "Get the mirror links, with their lag and problems",
    ),
    get(
        "/api/storage",
        |call| Box::pin(storage::show(call)),
        "Get the local and remote size and the upload lag of tiered topics, and the backups",
    ),
    get(
        "/api/brokers/{broker}/settings",
        |call| Box::pin(settings::of_broker(call)),
        "Get a broker's configs and their sources",
    ),
    change(
        ("PATCH", "/api/brokers/{broker}/settings"),
        |call| Box::pin(settings::change_broker(call)),
        "Alter a broker's dynamic configs; null resets one",
        Some("ConfigChanges"),
        "",
    ),
    get(
        "/api/moves",
        |call| Box::pin(moves::list(call)),
        "List partition reassignments and their progress",
    ),
    change(
        ("POST", "/api/moves"),
        |call| Box::pin(moves::start(call)),
        "Reassign partitions, or preview the reassignment",
        Some("Reassignment"),
        "Response",
    ),
    change(
        ("DELETE", "/api/moves"),
        |call| Box::pin(moves::cancel(call)),
        "Cancel all reassignments",
        None,
        "",
    ),
    asking(
        "/api/history",
        |call| Box::pin(history::show(call)),
        "Get the last day's throughput or a group's lag, in two-minute steps",
        &[text("topic", "only this topic"), text("group", "the lag of this consumer group")],
    ),
    asking(
        "/api/metrics",
        |call| Box::pin(metrics::show(call)),
        "Get throughput, latency and lag over time, of the cluster or one of its resources",
        METRICS,
    ),
    get("/api/audit", |call| Box::pin(audit::show(call)), "Get the name of the audit topic"),
    get(
        "/api/permissions",
        |call| Box::pin(authorization::show(call)),
        "Get the user's permissions on the cluster",
    ),
    get(
        "/api/topic-policies",
        |call| Box::pin(policies::list(call)),
        "List the cleanup policy and retention of all topics",
    ),
    get("/api/alerts", |call| Box::pin(alerts::show(call)), "Get alert rules and receivers"),
    change(
        ("PUT", "/api/alerts"),
        |call| Box::pin(alerts::change(call)),
        "Update alerts; omitted URLs and keys are kept",
        Some("Alerts"),
        "",
    ),
    change(
        ("POST", "/api/alerts/test"),
        |call| Box::pin(alerts::test(call)),
        "Send a test alert to a receiver",
        Some("Receiver"),
        "",
    ),
    get(
        "/api/assistants",
        |call| Box::pin(assistants::show(call)),
        "Get the permissions of AI agents (MCP)",
    ),
    change(
        ("PUT", "/api/assistants"),
        |call| Box::pin(assistants::decide(call)),
        "Allow or forbid AI agents (MCP) to make changes with their user's permissions",
        Some("AgentPermissions"),
        "",
    ),
    change(
        ("POST", "/api/assistants/chat"),
        |call| Box::pin(chat::answer(call)),
        "Ask the chat assistant; its new messages are streamed as JSON lines",
        Some("ChatRequest"),
        "Response",
    ),
    get("/api/tenants", |call| Box::pin(tenants::list(call)), "List tenants with their limits"),
    get("/api/access", |call| Box::pin(access::show(call)), "List ACLs, SCRAM users and quotas"),
    change(
        ("POST", "/api/access/rules"),
        |call| Box::pin(access::allow(call)),
        "Create an ACL",
        Some("Acl"),
        "",
    ),
    change(
        ("DELETE", "/api/access/rules"),
        |call| Box::pin(access::take_back(call)),
        "Delete an ACL",
        Some("Acl"),
        "",
    ),
    change(
        ("POST", "/api/access/roles"),
        |call| Box::pin(roles::grant(call)),
        "Grant a role, or add a member to a custom role",
        Some("RoleAssignment"),
        "",
    ),
    change(
        ("DELETE", "/api/access/roles"),
        |call| Box::pin(roles::revoke(call)),
        "Revoke a role, or remove a member from a custom role",
        Some("RoleAssignment"),
        "",
    ),
    get(
        "/api/session",
        |_| Box::pin(async { roles::session() }),
        "Show the user of single sign-on",
    ),
    change(
        ("PUT", "/api/access/users/{user}"),
        |call| Box::pin(access::set_user(call)),
        "Create a SCRAM user, or change its password",
        Some("Password"),
        "",
    ),
    change(
        ("DELETE", "/api/access/users/{user}"),
        |call| Box::pin(access::delete_user(call)),
        "Delete a user's SCRAM credentials",
        None,
        "",
    ),
    change(
        ("PUT", "/api/access/quotas"),
        |call| Box::pin(access::set_quotas(call)),
        "Alter the quotas of a user, client ID or IP address",
        Some("Quotas"),
        "",
    ),
    get(
        "/api/sql",
        |call| Box::pin(sql::list(call)),
        "List SQL streams, tables and persistent queries",
    ),
    asking(
        "/api/sql/query",
        |call| Box::pin(sql::query(call)),
        "Run read-only SQL statements, for at most 15 seconds",
        &[
            text("sql", "the statements"),
            number("limit", "stop after this many rows; the default is 100"),
        ],
    ),
    change(
        ("POST", "/api/sql/statements"),
        |call| Box::pin(sql::execute(call)),
        "Run SQL statements, for at most 15 seconds",
        Some("SqlScript"),
        "Response",
    ),
    change(
        ("POST", "/api/sql/stream"),
        |call| Box::pin(sql::stream(call)),
        "Run SQL statements, and stream their results as lines of JSON",
        Some("SqlScript"),
        "Response",
    ),
];

/// Who gets alerts.
fn receiver() -> Value {
    let text = json!({"type": "string"});
    json!({
        "type": "object",
        "required": ["channel"],
        "properties": {
            "id": {"type": "integer"},
            "channel": {"type": "string", "enum": ["webhook", "slack", "pagerduty"]},
            "url": text,
            "key": text,
        },
    })
}

/// The key or value of a record to produce.
fn record_data() -> Value {
    let (text, integer) = (json!({"type": "string"}), json!({"type": "integer"}));
    json!({
        "description": "one of these; null or omitted means no value",
        "type": ["object", "null"],
        "properties": {
            "text": text,
            "base64": text,
            "schema": {"type": "object", "required": ["id", "json"], "properties": {"id": integer, "json": text}},
            "subject": {"type": "object", "required": ["json"], "properties": {
                "json": text, "subject": text, "version": integer, "message": text,
            }},
        },
    })
}

fn reset_target() -> Value {
    let integer = json!({"type": "integer"});
    json!({
        "description": "earliest, latest, or one of these",
        "anyOf": [{"type": "string"}, {"type": "object", "properties": {
            "offset": integer, "time": integer, "shift": integer}}],
    })
}

/// What the table calls its bodies and answers.
pub(crate) fn schemas() -> Value {
    let mut all = resource_schemas();
    for (name, schema) in operations::schemas() {
        all[name] = schema;
    }
    all
}

fn resource_schemas() -> Value {
    let text = json!({"type": "string"});
    let integer = json!({"type": "integer"});
    let data = record_data();
    let object = |required: &[&str], properties: Value| json!({"type": "object", "required": required, "properties": properties});
    json!({
        "Error": object(&["error_code", "message"], json!({"error_code": integer, "message": text})),
        "Response": {"type": "object"},
        "NewTopic": object(&["name"], json!({
            "name": text, "partitions": integer, "replicas": integer,
            "settings": {"type": "object", "additionalProperties": text},
        })),
        "PartitionCount": object(&["count"], json!({"count": integer})),
        "ConfigChanges": {"type": "object", "additionalProperties": {"type": ["string", "null"]}},
        "NewRecord": object(&[], json!({
            "partition": integer, "key": data, "value": data, "time_ms": integer,
            "headers": {"type": "array", "items": {"type": "array", "items": text}},
        })),
        "Acl": object(
            &["principal", "permission", "operation", "resource", "name", "pattern", "host"],
            json!({"principal": text, "permission": text, "operation": text, "resource": text,
                   "name": text, "pattern": text, "host": text}),
        ),
        "Password": object(&["password"], json!({"password": text})),
        "RoleAssignment": object(
            &["principal", "role"],
            json!({"principal": text, "role": text, "scope": {"type": ["string", "null"]}}),
        ),
        "Quotas": object(&["entity", "values"], json!({
            "entity": {"type": "object"}, "values": {"type": "object"},
        })),
        "Reassignment": object(&["aim"], json!({
            "aim": {
                "description": "one of these",
                "anyOf": [{"const": "spread"}, {"type": "object", "properties": {
                    "empty": integer,
                    "copies": object(&["topic", "count"], json!({"topic": text, "count": integer})),
                }}],
            },
            "rate": integer, "preview": {"type": "boolean"},
        })),
        "Receiver": receiver(),
        "AgentPermissions": object(&["may_change"], json!({"may_change": {"type": "boolean"}})),
        "Alerts": object(&[], json!({
            "lag_seconds": integer, "except_groups": {"type": "array", "items": text},
            "disk_percent": integer, "connectors": {"type": "boolean"},
            "partitions": {"type": "boolean"},
            "quiet": object(&["from", "to", "zone"], json!({"from": text, "to": text, "zone": text})),
            "receivers": {"type": "array", "items": receiver()},
        })),
        "ChatRequest": object(&[], json!({
            "messages": {"type": "array", "items": {"type": "object"}}, "question": text,
            "decision": object(&["id", "approved"], json!({"id": text, "approved": {"type": "boolean"}})),
        })),
        "RecordList": object(&["records"], json!({"records": {
            "description": "pairs of partition and offset",
            "type": "array", "items": {"type": "array", "items": integer},
        }})),
        "SqlScript": object(&["sql"], json!({"sql": text, "from_beginning": {"type": "boolean"}})),
        "NewQueue": object(&["name"], json!({"name": text, "partitions": integer, "max_attempts": integer})),
        "QueueChange": object(&[], json!({
            "preview": {"type": "boolean"}, "dead_letters": {"type": "boolean"},
        })),
        "ResendRequest": object(&[], json!({"topic": text})),
        "OffsetReset": object(&["to"], json!({
            "to": reset_target(), "topic": text, "partition": integer, "preview": {"type": "boolean"},
        })),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::call::JSON;

    #[test]
    fn the_description_names_only_schemas_that_exist() {
        let text = web::api::describe("Ottla Console", JSON, &ROUTES, schemas());
        let known = schemas();
        for name in text.split("#/components/schemas/").skip(1) {
            let name = name.split('"').next().unwrap();
            assert!(known.get(name).is_some(), "{name}");
        }
    }
}

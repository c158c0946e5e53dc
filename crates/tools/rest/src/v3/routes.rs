//! The table of the operations of version 3.

use serde_json::{Value, json};
use web::api::{About, Route};

use super::{acls, clusters, configs, groups, partitions, stream, topics};
use crate::call::{Action, with_wildcards};

const FAILS: &[u16] = &[400, 401, 403, 404, 500];
/// The codes of operations with a body; some create something.
const BODY_FAILS: &[u16] = &[201, 400, 401, 403, 404, 408, 413, 422, 500];

/// An operation that answers with a thing or a list of things.
const fn get(path: &'static str, action: Action, summary: &'static str) -> Route<Action> {
    let about = About { summary, query: &[], takes: None, gives: "Resource", fails: FAILS };
    Route { method: "GET", path, action, about }
}

/// An operation that answers with nothing.
const fn delete(path: &'static str, action: Action, summary: &'static str) -> Route<Action> {
    let about = About { summary, query: &[], takes: None, gives: "", fails: FAILS };
    Route { method: "DELETE", path, action, about }
}

const fn with_body(
    (method, path): (&'static str, &'static str),
    action: Action,
    summary: &'static str,
    (takes, gives): (&'static str, &'static str),
) -> Route<Action> {
    let about = About { summary, query: &[], takes: Some(takes), gives, fails: BODY_FAILS };
    Route { method, path, action, about }
}

/// The operations on settings.
macro_rules! settings {
    ($path:literal, $list:ident, $get:ident, $put:ident, $delete:ident, $alter:ident) => {
        [
            get($path, |call| Box::pin(configs::$list(call)), "List configs"),
            get(concat!($path, "/{name}"), |call| Box::pin(configs::$get(call)), "Get a config"),
            with_body(
                ("PUT", concat!($path, "/{name}")),
                |call| Box::pin(configs::$put(call)),
                "Update a config",
                ("UpdateConfigRequest", ""),
            ),
            delete(
                concat!($path, "/{name}"),
                |call| Box::pin(configs::$delete(call)),
                "Reset a config to its default",
            ),
            with_body(
                ("POST", concat!($path, ":alter")),
                |call| Box::pin(configs::$alter(call)),
                "Batch alter configs",
                ("AlterConfigBatchRequest", ""),
            ),
        ]
    };
}

const TOPIC_SETTINGS: [Route<Action>; 5] = settings!(
    "/v3/clusters/{cluster}/topics/{topic}/configs",
    list_topic,
    get_topic,
    put_topic,
    delete_topic,
    alter_topic
);
const BROKER_SETTINGS: [Route<Action>; 5] = settings!(
    "/v3/clusters/{cluster}/brokers/{broker}/configs",
    list_broker,
    get_broker,
    put_broker,
    delete_broker,
    alter_broker
);
const CLUSTER_SETTINGS: [Route<Action>; 5] = settings!(
    "/v3/clusters/{cluster}/broker-configs",
    list_all,
    get_all,
    put_all,
    delete_all,
    alter_all
);

const RECORDS: &str = "/v3/clusters/{cluster}/topics/{topic}/records";
const TOPICS: &str = "/v3/clusters/{cluster}/topics";
const TOPIC: &str = "/v3/clusters/{cluster}/topics/{topic}";
const ACLS: &str = "/v3/clusters/{cluster}/acls";

const OTHERS: &[Route<Action>] = &[
    with_body(
        ("POST", RECORDS),
        |call| Box::pin(stream::produce(call)),
        "Produce a record, or a stream of records",
        ("ProduceRequest", "Resource"),
    ),
    with_body(
        ("POST", "/v3/clusters/{cluster}/topics/{topic}/records:batch"),
        |call| Box::pin(stream::produce_list(call)),
        "Produce a batch of records",
        ("ProduceBatchRequest", "Resource"),
    ),
    get("/v3/clusters", |call| Box::pin(clusters::list(call)), "List clusters"),
    get("/v3/clusters/{cluster}", |call| Box::pin(clusters::get(call)), "Get a cluster"),
    get("/v3/clusters/{cluster}/brokers", |call| Box::pin(clusters::brokers(call)), "List brokers"),
    get(
        "/v3/clusters/{cluster}/brokers/{broker}",
        |call| Box::pin(clusters::get_broker(call)),
        "Get a broker",
    ),
    get(
        "/v3/clusters/{cluster}/brokers/{broker}/partition-replicas",
        |call| Box::pin(partitions::of_broker(call)),
        "List a broker's replicas",
    ),
    get(TOPICS, |call| Box::pin(topics::list(call)), "List topics"),
    with_body(
        ("POST", TOPICS),
        |call| Box::pin(topics::create(call)),
        "Create a topic",
        ("CreateTopicRequest", "Resource"),
    ),
    get(
        "/v3/clusters/{cluster}/topics/-/partitions/-/reassignment",
        |call| Box::pin(partitions::reassignments(with_wildcards(call, 2))),
        "List all partition reassignments",
    ),
    get(TOPIC, |call| Box::pin(topics::get(call)), "Get a topic"),
    delete(TOPIC, |call| Box::pin(topics::delete(call)), "Delete a topic"),
    with_body(
        ("PATCH", TOPIC),
        |call| Box::pin(topics::grow(call)),
        "Increase the partition count",
        ("UpdatePartitionCountRequest", "Resource"),
    ),
    get(
        "/v3/clusters/{cluster}/topics/{topic}/partitions",
        |call| Box::pin(partitions::list(call)),
        "List a topic's partitions",
    ),
    get(
        "/v3/clusters/{cluster}/topics/{topic}/partitions/-/reassignment",
        |call| Box::pin(partitions::reassignments(with_wildcards(call, 1))),
        "List a topic's partition reassignments",
    ),
    get(
        "/v3/clusters/{cluster}/topics/{topic}/partitions/{partition}",
        |call| Box::pin(partitions::get(call)),
        "Get a partition",
    ),
    get(
        "/v3/clusters/{cluster}/topics/{topic}/partitions/{partition}/reassignment",
        |call| Box::pin(partitions::reassignments(call)),
        "Get a partition's reassignment",
    ),
    get(
        "/v3/clusters/{cluster}/topics/{topic}/partitions/{partition}/offset",
        |call| Box::pin(partitions::offsets(call)),
        "Get a partition's earliest and latest offsets",
    ),
    get(
        "/v3/clusters/{cluster}/topics/{topic}/partitions/{partition}/replicas",
        |call| Box::pin(partitions::replicas(call)),
        "List a partition's replicas",
    ),
    get(
        "/v3/clusters/{cluster}/topics/{topic}/partitions/{partition}/replicas/{broker}",
        |call| Box::pin(partitions::get_replica(call)),
        "Get a replica",
    ),
    get(
        "/v3/clusters/{cluster}/consumer-groups",
        |call| Box::pin(groups::list(call)),
        "List consumer groups",
    ),
    get(
        "/v3/clusters/{cluster}/consumer-groups/{group}",
        |call| Box::pin(groups::get(call)),
        "Get a consumer group",
    ),
    get(
        "/v3/clusters/{cluster}/consumer-groups/{group}/consumers",
        |call| Box::pin(groups::members(call)),
        "List a group's consumers",
    ),
    get(
        "/v3/clusters/{cluster}/consumer-groups/{group}/consumers/{consumer}",
        |call| Box::pin(groups::get_member(call)),
        "Get a consumer",
    ),
    get(
        "/v3/clusters/{cluster}/consumer-groups/{group}/consumers/{consumer}/assignments",
        |call| Box::pin(groups::assignments(call)),
        "List a consumer's assignments",
    ),
    get(
        "/v3/clusters/{cluster}/consumer-groups/{group}/lag-summary",
        |call| Box::pin(groups::lag_summary(call)),
        "Get a consumer group's lag summary",
    ),
    get(
        "/v3/clusters/{cluster}/consumer-groups/{group}/lags",
        |call| Box::pin(groups::list_lags(call)),
        "List a consumer group's lag by partition",
    ),
    get(
        "/v3/clusters/{cluster}/consumer-groups/{group}/lags/{topic}/partitions/{partition}",
        |call| Box::pin(groups::get_lag(call)),
        "Get a consumer group's lag on a partition",
    ),
    get(ACLS, |call| Box::pin(acls::list(call)), "List ACLs"),
    with_body(
        ("POST", ACLS),
        |call| Box::pin(acls::create(call)),
        "Create an ACL",
        ("CreateAclRequest", ""),
    ),
    with_body(
        ("POST", "/v3/clusters/{cluster}/acls:batch"),
        |call| Box::pin(acls::create_all(call)),
        "Batch create ACLs",
        ("CreateAclBatchRequest", ""),
    ),
    delete(ACLS, |call| Box::pin(acls::delete(call)), "Delete ACLs"),
];

const COUNT: usize = 15 + OTHERS.len();

/// All operations.
pub(crate) const ROUTES: &[Route<Action>] = &{
    let mut all = [const { get("", |call| Box::pin(clusters::list(call)), "") }; COUNT];
    let mut at = 0;
    while at < COUNT {
        let from = if at < 5 {
            &TOPIC_SETTINGS[at]
        } else if at < 10 {
            &BROKER_SETTINGS[at - 5]
        } else if at < 15 {
            &CLUSTER_SETTINGS[at - 10]
        } else {
            &OTHERS[at - 15]
        };
        all[at] =
            Route { method: from.method, path: from.path, action: from.action, about: from.about };
        at += 1;
    }
    all
};

/// What the table calls its bodies and answers.
pub(crate) fn schemas() -> Value {
    let object = |required: &[&str]| json!({"type": "object", "required": required});
    json!({
        "Error": {
            "type": "object",
            "required": ["error_code", "message"],
            "properties": {"error_code": {"type": "integer"}, "message": {"type": "string"}},
        },
        "Resource": object(&[]),
        "UpdateConfigRequest": {"type": "object", "properties": {"value": {"type": ["string", "null"]}}},
        "AlterConfigBatchRequest": object(&["data"]),
        "ProduceRequest": object(&[]),
        "ProduceBatchRequest": object(&["entries"]),
        "CreateTopicRequest": object(&["topic_name"]),
        "UpdatePartitionCountRequest": object(&["partitions_count"]),
        "CreateAclRequest": object(&["resource_type", "resource_name", "pattern_type", "principal", "host", "operation", "permission"]),
        "CreateAclBatchRequest": object(&["data"]),
    })
}

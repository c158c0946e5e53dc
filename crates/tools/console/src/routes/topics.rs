//! The routes of topics and their configs.

use web::api::Route;

use super::{asking, change, erasable, get, paged, text};
use crate::api::{policies, settings, tables, topic_changes, topics};
use crate::call::Action;

const TOPIC: &str = "/api/topics/{topic}";

pub(super) const ROUTES: &[Route<Action>] = &[
    asking(
        "/api/topics",
        |call| Box::pin(topics::list(call)),
        "List topics with their consumer groups and lag",
        paged!(
            "name, length (of the name), partitions, replicas, records, bytes, rate or lag",
            text("internal", "false leaves out internal topics"),
            text("state", "unhealthy for those with offline or under-replicated partitions"),
        ),
    ),
    change(
        ("POST", "/api/topics"),
        |call| Box::pin(topics::create(call)),
        "Create a topic",
        Some("NewTopic"),
        "Response",
    ),
    asking(
        TOPIC,
        |call| Box::pin(topics::show(call)),
        "Get a topic with its partitions and consumer groups",
        paged!("partition, leader, out_of_sync, start, end, bytes or records"),
    ),
    asking(
        "/api/topic-dependents",
        |call| Box::pin(topics::dependents(call)),
        "List the jobs and groups that depend on topics",
        &[text("topics", "their names, separated by commas")],
    ),
    change(
        ("POST", "/api/schema-impact"),
        |call| Box::pin(topics::schema_impact(call)),
        "List the jobs that a new version of a topic's schema would break; this changes nothing",
        Some("SchemaImpact"),
        "Response",
    ),
    erasable(change(
        ("DELETE", TOPIC),
        |call| Box::pin(topics::delete(call)),
        "Delete a topic and its records",
        None,
        "",
    )),
    change(
        ("PUT", "/api/topics/{topic}/partitions"),
        |call| Box::pin(topics::add_partitions(call)),
        "Increase the partition count",
        Some("PartitionCount"),
        "",
    ),
    change(
        ("POST", "/api/topics/{topic}/rename/plan"),
        |call| Box::pin(topic_changes::plan_rename(call)),
        "Plan the rename of a topic",
        Some("TopicName"),
        "Response",
    ),
    change(
        ("POST", "/api/topics/{topic}/rename"),
        |call| Box::pin(topic_changes::rename(call)),
        "Rename a topic",
        Some("TopicName"),
        "",
    ),
    change(
        ("POST", "/api/topics/{topic}/repartition/plan"),
        |call| Box::pin(topic_changes::plan_repartition(call)),
        "Plan the repartition of a topic",
        Some("Repartition"),
        "Response",
    ),
    change(
        ("POST", "/api/topics/{topic}/repartition"),
        |call| Box::pin(topic_changes::repartition(call)),
        "Repartition a topic; repeat while the outcome is unfinished",
        Some("Repartition"),
        "Response",
    ),
    change(
        ("DELETE", "/api/topics/{topic}/repartition"),
        |call| Box::pin(topic_changes::cancel_repartition(call)),
        "Cancel an unfinished repartition",
        None,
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
        "/api/topic-policies",
        |call| Box::pin(policies::list(call)),
        "List the cleanup policy and retention of topics",
        &[text("topics", "only these names, separated by commas")],
    ),
    asking(
        "/api/tables",
        |call| Box::pin(tables::list(call)),
        "List the Iceberg tables of topics with their state, lag and size",
        paged!("table, topic, state, lag, rows, bad_records, bytes or last_commit_ms"),
    ),
    change(
        ("POST", "/api/tables/{topic}/resume"),
        |call| Box::pin(tables::resume(call)),
        "Resume or rebuild the Iceberg table of a topic",
        Some("TableResume"),
        "Response",
    ),
];

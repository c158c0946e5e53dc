//! The routes of consumer groups and queues.

use web::api::Route;

use super::{asking, change, erasable, get, paged, text};
use crate::api::{groups, queues, reset, streams_topology};
use crate::call::Action;

pub(super) const ROUTES: &[Route<Action>] = &[
    asking(
        "/api/groups",
        |call| Box::pin(groups::list(call)),
        "List groups with their lag",
        paged!(
            "id, length (of the ID), state, kind, members, rate, lag, lag_ms or growth",
            text("internal", "false leaves out those of Connect workers and Schema Registry"),
            text("sinks", "true for only those of sink connectors"),
        ),
    ),
    asking(
        "/api/groups/{group}",
        |call| Box::pin(groups::show(call)),
        "Get a group: members, offsets, and lag in records and time",
        paged!("topic, partition, client, committed, end, lag or lag_ms"),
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
    change(
        ("DELETE", "/api/groups/{group}/offsets/{topic}"),
        |call| Box::pin(reset::delete_offsets(call)),
        "Delete a group's offsets in a topic that it does not subscribe to",
        None,
        "",
    ),
    asking(
        "/api/queues",
        |call| Box::pin(queues::list(call)),
        "List queues with their depth, records in flight, oldest age and dead letters",
        paged!("name, consumers, depth, in_flight, delayed, oldest_age_ms or dead_letters"),
    ),
    change(
        ("POST", "/api/queues"),
        |call| Box::pin(queues::create(call)),
        "Create a queue with its topic and its dead letter topic",
        Some("NewQueue"),
        "",
    ),
    asking(
        "/api/queues/{queue}",
        |call| Box::pin(queues::show(call)),
        "Get a queue with its partitions, settings and push subscription",
        paged!("topic, partition, start_offset, depth, in_flight, delayed or oldest_age_ms"),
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
    erasable(change(
        ("POST", "/api/queues/{queue}/purge"),
        |call| Box::pin(queues::purge(call)),
        "Discard a queue's unfinished records, or its dead letters",
        Some("QueueChange"),
        "Response",
    )),
];

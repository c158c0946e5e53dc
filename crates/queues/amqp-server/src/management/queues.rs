//! Queues, with their depth.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use amqp_core::definitions::{Object, export};
use amqp_core::names;
use amqp_core::policy::Subject;
use amqp_core::topology::{Home, Queue};
use client_core::{QueueStats, Str};
use env::Instant;
use futures_util::future::join_all;
use serde_json::{Value as Json, json};
use web::Response;

use super::directory::Question;
use super::lists::{Selection, one};
use super::rates::with_rates;
use super::waiting::{self, Holder};
use super::{Call, Failure, Result, body_with, clients, merged, node_name, peers, saved};
use crate::account::Operation;
use crate::exchanges::reserved;
use crate::node::Node;
use crate::queues::Client;

/// Queues whose leaders are asked at the same time.
const CONCURRENCY: usize = 64;
/// A queue whose leader does not report within this time is shown as down, without numbers.
const DEPTH_TIMEOUT: Duration = Duration::from_secs(3);
const DEPTH_POLL: Duration = Duration::from_millis(20);
const COUNTS: [&str; 3] = ["messages", "messages_ready", "messages_unacknowledged"];

fn row(call: &Call, queue: &Queue) -> Json {
    let (topology, definition) = (call.node.catalog.read(), export::queue(queue));
    let policy = topology.matching_policy(&queue.vhost, &queue.name, Subject::of(queue));
    let owner = match queue.home {
        Home::Memory { owner, .. } => owner,
        Home::Topic(_) => call.node.incarnation,
    };
    // Tools such as Terraform replace a queue whose arguments differ from those that they declared.
    let mut declared = queue.arguments.clone();
    if queue.has_default_type {
        declared.remove("x-queue-type");
    }
    let more = json!({
        "arguments": export::table(&declared),
        "type": definition["arguments"]["x-queue-type"],
        "exclusive": queue.topic().is_none(),
        "node": node_name(owner.node),
        "state": "running",
        "consumers": topology.consumer_count(queue.id),
        "policy": policy.map(|it| &*it.name),
        "effective_policy_definition": export::definition(&queue.policy),
        "kafka_topic": queue.topic().map(|topic| call.account.name(topic).to_string()),
    });
    call.in_host(&queue.vhost, merged(definition, more))
}

pub(super) async fn visible(call: &Call, vhost: &str) -> Result<Vec<Arc<Queue>>> {
    let all: Vec<Arc<Queue>> = call.node.catalog.read().queues_of(vhost).cloned().collect();
    call.visible(vhost, all, |it| &it.name).await
}

pub(super) async fn rows(call: &Call, vhost: Option<&String>) -> Result<Vec<Json>> {
    let mut rows = Vec::new();
    for vhost in call.hosts(vhost)? {
        rows.extend(visible(call, &vhost).await?.iter().map(|queue| row(call, queue)));
    }
    Ok(rows)
}

/// `deadline` ends the retries, which are for a new queue's state and for a change of its leader.
async fn stats(node: &Node, topic: &Str, deadline: Instant) -> Option<Vec<QueueStats>> {
    loop {
        let stats = tokio::select! {
            biased;
            stats = node.system.admin.queue_stats(topic, std::slice::from_ref(topic)) => stats,
            () = node.env.sleep(DEPTH_TIMEOUT) => return None,
        };
        match stats.ok().filter(|it| !it.is_empty()) {
            None if node.env.now() < deadline => node.env.sleep(DEPTH_POLL).await,
            stats => return stats.map(|it| it.into_values().collect()),
        }
    }
}

fn queue_of(call: &Call, row: &Json) -> Option<Arc<Queue>> {
    let vhost = call.host(row["vhost"].as_str()?).ok()?;
    call.node.catalog.read().queue(&vhost, row["name"].as_str()?).cloned()
}

async fn depth(
    call: &Call,
    row: &Json,
    exclusive: &BTreeMap<String, [u64; 3]>,
    deadline: Instant,
) -> Option<Json> {
    let (node, queue) = (&call.node, queue_of(call, row)?);
    let id = queue.id.to_string();
    let (counts, more) = if let Some(topic) = queue.topic() {
        let stats = stats(node, topic, deadline).await?;
        let sum = |of: fn(&QueueStats) -> Option<i64>| stats.iter().filter_map(of).sum::<i64>();
        let (all, unacked) = (sum(|it| Some(it.depth)), sum(|it| it.in_flight));
        let (delayed, given_up) = (sum(|it| it.delayed), sum(|it| it.dead_letters_pending));
        let ready = all - unacked - delayed - given_up;
        let published = sum(|it| it.end_offset);
        // A leader knows how many messages are finished, but not how often they were delivered.
        let counters = [("publish", published), ("deliver_get", (published - all).max(0))];
        let counters = with_rates(node, &id, counters);
        (
            [all, ready.max(0), unacked],
            json!({"message_stats": counters, "messages_delayed": delayed, "messages_dlx": given_up}),
        )
    } else {
        let [ready, unacked, consumers] = exclusive.get(&id)?.map(|it| it as i64);
        ([ready + unacked, ready, unacked], json!({"consumers": consumers, "messages_dlx": 0}))
    };
    Some(merged(more, with_rates(node, &id, COUNTS.into_iter().zip(counts))))
}

/// Adds the numbers of messages, unless the request does without them.
pub(super) async fn measure(call: &Call, rows: &mut [Json]) -> Result<()> {
    if call.flag("disable_stats") && !call.flag("enable_queue_totals") {
        return Ok(());
    }
    let mut exclusive = BTreeMap::new();
    if rows.iter().any(|it| it["exclusive"] == true) {
        let reports = peers::ask(&call.node, &Question::default()).await?;
        exclusive.extend(reports.into_values().flatten().flat_map(|it| it.queues));
    }
    let deadline = call.node.env.now() + DEPTH_TIMEOUT;
    for rows in rows.chunks_mut(CONCURRENCY) {
        let asking: Vec<_> =
            rows.iter().map(|row| depth(call, row, &exclusive, deadline)).collect();
        for (depth, row) in join_all(asking).await.into_iter().zip(rows) {
            *row = merged(row.take(), depth.unwrap_or_else(|| json!({"state": "down"})));
        }
    }
    Ok(())
}

/// Like [`measure`], with the postponed dead letters. Totals do without them, since they cost more.
async fn measure_fully(call: &Call, rows: &mut [Json]) -> Result<()> {
    measure(call, rows).await?;
    let mut postponed = None;
    for row in rows {
        let queue = queue_of(call, row).filter(|it| it.settings.dead_letter_exchange.is_some());
        let Some((queue, given_up)) = queue.zip(row["messages_dlx"].as_i64()) else { continue };
        if postponed.is_none() {
            postponed = Some(waiting::count(&call.node, &queue.vhost).await);
        }
        if let Some(Some(counts)) = &postponed {
            row["messages_dlx"] =
                (given_up + counts.get(&Holder::Queue(queue.id)).unwrap_or(&0)).into();
        } else if let Some(fields) = row.as_object_mut() {
            fields.remove("messages_dlx");
        }
    }
    Ok(())
}

/// Adds up measured rows. `scope` tells the sum from the user's others.
pub(super) fn totals<'a>(
    call: &Call,
    scope: &str,
    rows: impl Iterator<Item = &'a Json> + Clone,
) -> Json {
    if rows.clone().any(|it| it["state"] == "running" && it["messages"].is_null()) {
        return json!({});
    }
    let sums = COUNTS.map(|name| (name, rows.clone().filter_map(|it| it[name].as_i64()).sum()));
    with_rates(&call.node, &format!("{} {scope}", call.account.id), sums)
}

pub(super) async fn list(call: Call) -> Result<Response> {
    let mut rows = rows(&call, call.arguments.first()).await?;
    // Only the rows of the page are measured, unless their order may depend on it.
    if call.query.get("sort").is_some_and(|key| key != "name") {
        measure_fully(&call, &mut rows).await?;
        return super::lists::list(&call, rows);
    }
    let mut selection = Selection::new(&call, rows)?;
    measure_fully(&call, &mut selection.rows).await?;
    selection.respond(&call)
}

/// Returns the queue that the path names.
pub(super) async fn find(call: &Call, operation: Operation) -> Result<(Client, Arc<Queue>)> {
    let (client, name) = (call.client(call.argument(0))?, call.argument(1));
    client.check_queue(operation, name).await?;
    let queue = call.node.catalog.read().queue(&client.vhost, name).cloned();
    Ok((client, queue.ok_or_else(Failure::missing)?))
}

pub(super) async fn show(call: Call) -> Result<Response> {
    let (_, queue) = find(&call, Operation::Describe).await?;
    let (mut row, mut consumers) = (row(&call, &queue), Vec::new());
    measure_fully(&call, std::slice::from_mut(&mut row)).await?;
    if row["consumers"] != 0 {
        consumers = clients::gather(&call, call.arguments.first(), None).await?.consumers;
        consumers.retain(|it| it["queue"]["name"] == *queue.name);
    }
    row["consumer_details"] = consumers.into();
    one(&call, Some(row))
}

pub(super) async fn declare(call: Call) -> Result<Response> {
    let (client, name) = (call.client(call.argument(0))?, call.argument(1));
    if name.is_empty() || names::is_reserved(name) {
        return Err(reserved("queue", name).into());
    }
    let body = body_with(&call, json!({"vhost": &*client.vhost, "name": name}))?;
    if Object::new(&body).flag("exclusive", false)? {
        return Err(Failure::invalid("an exclusive queue needs an AMQP connection"));
    }
    saved(client.declare_queue(Object::new(&body).declaration(false)?, false).await?.1)
}

pub(super) async fn delete(call: Call) -> Result<Response> {
    let (client, queue) = find(&call, Operation::Delete).await?;
    client.delete_queue(&queue.name, call.flag("if-unused"), call.flag("if-empty")).await?;
    Ok(Response::empty())
}

pub(super) async fn purge(call: Call) -> Result<Response> {
    let (client, queue) = find(&call, Operation::Read).await?;
    client.known_queue(&queue.name)?.purge(&call.account).await?;
    Ok(Response::empty())
}

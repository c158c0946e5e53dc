//! Shows, creates, redrives and purges queues.

use queue_admin::{NewQueue, PartitionDepth, Purge, Queue, Redrive, Source};
use schema_client::Part;
use serde::Deserialize;
use serde_json::json;
use sorting::CollectMap as _;
use web::Response;

use super::erasure;
use super::groups::group_id;
use super::paging::{Listing, Pager};
use crate::call::{Call, json as answer};
use crate::error::Error;
use crate::shown::Decoder;

const RECORDS_MAX: usize = 50;
const TEXT_BYTES_MAX: usize = 300;

const QUEUES: Listing<Queue> = Listing {
    name: "queues",
    sorts: &[
        ("name", |it| it.name.as_str().into()),
        ("consumers", |it| it.consumers.into()),
        ("depth", |it| it.depth.into()),
        ("in_flight", |it| it.in_flight.into()),
        ("delayed", |it| it.delayed.into()),
        ("oldest_age_ms", |it| it.oldest_age_ms.into()),
        ("dead_letters", |it| it.dead_letters.into()),
    ],
    texts: |it, add| {
        add(&it.name);
        for topic in &it.topics {
            add(topic);
        }
    },
    tie: |a, b| a.name.cmp(&b.name),
};

const PARTITIONS: Listing<PartitionDepth> = Listing {
    name: "partitions",
    sorts: &[
        ("topic", |it| it.topic.as_str().into()),
        ("partition", |it| it.partition.into()),
        ("start_offset", |it| it.start_offset.into()),
        ("depth", |it| it.depth.into()),
        ("in_flight", |it| it.in_flight.into()),
        ("delayed", |it| it.delayed.into()),
        ("oldest_age_ms", |it| it.oldest_age_ms.into()),
    ],
    texts: |it, add| add(&it.topic),
    tie: |a, b| a.topic.cmp(&b.topic).then(a.partition.cmp(&b.partition)),
};

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Change {
    /// Only shows what would change.
    #[serde(default)]
    preview: bool,
    /// Purges the dead letters instead of the queue.
    #[serde(default)]
    dead_letters: bool,
    /// Redrives only the dead letters with these partitions and offsets.
    only: Option<Vec<(i32, i64)>>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct New {
    name: String,
    partitions: Option<i32>,
    max_attempts: Option<u16>,
}

pub(crate) async fn create(mut call: Call) -> Result<Response, Error> {
    let New { name, partitions, max_attempts } = call.json().await?;
    let limit = max_attempts.map(|it| ("queue.delivery.limit".to_owned(), Some(it.to_string())));
    let new = NewQueue {
        name,
        source: Source::NewTopic { partitions, retention_ms: None },
        replication_factor: None,
        has_dead_letters: true,
        settings: limit.into_iter().collect_map(),
    };
    queue_admin::create(&call.admin(), &new).await?;
    Ok(Response::empty())
}

pub(crate) async fn list(call: Call) -> Result<Response, Error> {
    let has_amqp = call.console.amqp().is_some();
    // An administrator of users gets all groups listed, but would be denied everything about them.
    let has_topics = call.console.survey().known().is_some_and(|it| !it.topics.is_empty());
    let queues = if !has_topics && call.cluster().metadata(None).await?.topics.is_empty() {
        Vec::new()
    } else {
        queue_admin::list(&call.admin()).await?
    };
    let mut pager = Pager::new(&call.query, &[QUEUES.name]);
    let mut queues = json!(pager.select(&QUEUES, &queues)?);
    if pager.is_paged() {
        let rows = queues.as_array_mut().into_iter().flatten();
        for row in rows.filter_map(serde_json::Value::as_object_mut) {
            row.remove("partitions");
            row.remove("settings");
        }
    }
    pager.answer(json!({"queues": queues, "has_amqp": has_amqp}))
}

pub(crate) async fn show(call: Call) -> Result<Response, Error> {
    let mut queue = queue_admin::describe(&call.admin(), &group_id(&call)).await?;
    queue_admin::warn_if_suspended(&call.admin(), &mut queue).await;
    let mut pager = Pager::new(&call.query, &[PARTITIONS.name]);
    if !pager.is_paged() {
        return answer(&queue);
    }
    queue.partitions = pager.select(&PARTITIONS, &queue.partitions)?.into_iter().cloned().collect();
    pager.answer(json!(queue))
}

pub(crate) async fn peek(call: Call) -> Result<Response, Error> {
    let admin = call.admin();
    let queue = queue_admin::describe(&admin, &group_id(&call)).await?;
    let peeked = if call.flag("dead_letters") {
        queue_admin::peek_dead_letters(&admin, &queue, RECORDS_MAX).await?
    } else {
        queue_admin::peek(&admin, &queue, RECORDS_MAX).await?
    };
    let mut decoder = Decoder::new(call.console.registry());
    let mut records = Vec::new();
    for peeked in &peeked {
        let record = &peeked.record;
        let key = decoder.show(record, Part::Key, TEXT_BYTES_MAX).await;
        let value = decoder.show(record, Part::Value, TEXT_BYTES_MAX).await;
        records.push(json!({
            "topic": &*record.topic,
            "partition": record.partition,
            "offset": record.offset,
            "time_ms": record.timestamp,
            "state": peeked.state,
            "attempts": peeked.attempts,
            "key": key,
            "value": value,
        }));
    }
    answer(&json!({"records": records}))
}

pub(crate) async fn redrive(mut call: Call) -> Result<Response, Error> {
    let (Change { preview, only, .. }, admin) = (call.json().await?, call.admin());
    let queue = queue_admin::describe(&admin, &group_id(&call)).await?;
    let plan = match &only {
        Some(only) => Redrive::plan_selected(&admin, &queue, only).await?,
        None => Redrive::plan(&admin, &queue, None).await?,
    };
    let records = if preview { plan.records.unsigned_abs() } else { plan.execute(&admin).await? };
    answer(&json!({
        "is_done": !preview,
        "records": records,
        "renumbered": plan.renumbered,
        "has_shared_topics": plan.has_shared_topics,
    }))
}

pub(crate) async fn purge(mut call: Call) -> Result<Response, Error> {
    let (Change { preview, dead_letters, only }, admin) = (call.json().await?, call.admin());
    if only.is_some() {
        return Err(Error::bad_request("a purge cannot select records"));
    }
    let queue = queue_admin::describe(&admin, &group_id(&call)).await?;
    let mut plan = if dead_letters {
        Purge::plan_dead_letters(&admin, &queue).await?
    } else {
        Purge::plan(&admin, &queue).await?
    };
    plan.erases = call.flag("erase");
    let erased = erasure::topics(&admin, &plan.topics(), plan.erases && !preview).await?;
    if !preview {
        plan.execute(&admin).await?;
    }
    let copies = erasure::remaining_copies(&admin, &erased).await;
    answer(&json!({
        "is_done": !preview,
        "records": plan.records,
        "deletes_records": plan.deletes_records,
        "not_erased": copies,
    }))
}

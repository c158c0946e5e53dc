//! Shows, creates, redrives and purges queues.

use queue_admin::{NewQueue, Purge, Redrive, Source};
use serde::Deserialize;
use serde_json::json;
use sorting::CollectMap as _;
use web::Response;

use super::groups::group_id;
use crate::call::{Call, json as answer};
use crate::error::Error;
use crate::shown::without_schema;

const RECORDS_MAX: usize = 50;
const TEXT_BYTES_MAX: usize = 300;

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
    if !has_topics && call.cluster().metadata(None).await?.topics.is_empty() {
        return answer(&json!({"queues": [], "has_amqp": has_amqp}));
    }
    answer(&json!({"queues": queue_admin::list(&call.admin()).await?, "has_amqp": has_amqp}))
}

pub(crate) async fn show(call: Call) -> Result<Response, Error> {
    answer(&queue_admin::describe(&call.admin(), &group_id(&call)).await?)
}

pub(crate) async fn peek(call: Call) -> Result<Response, Error> {
    let admin = call.admin();
    let queue = queue_admin::describe(&admin, &group_id(&call)).await?;
    let peeked = if call.flag("dead_letters") {
        queue_admin::peek_dead_letters(&admin, &queue, RECORDS_MAX).await?
    } else {
        queue_admin::peek(&admin, &queue, RECORDS_MAX).await?
    };
    let records = peeked.iter().map(|peeked| {
        let record = &peeked.record;
        json!({
            "topic": &*record.topic,
            "partition": record.partition,
            "offset": record.offset,
            "time_ms": record.timestamp,
            "state": peeked.state,
            "attempts": peeked.attempts,
            "key": without_schema(record.key.as_ref(), TEXT_BYTES_MAX),
            "value": without_schema(record.value.as_ref(), TEXT_BYTES_MAX),
        })
    });
    answer(&json!({"records": records.collect::<Vec<_>>()}))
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
    let plan = if dead_letters {
        Purge::plan_dead_letters(&admin, &queue).await?
    } else {
        Purge::plan(&admin, &queue).await?
    };
    if !preview {
        plan.execute(&admin).await?;
    }
    answer(&json!({
        "is_done": !preview,
        "records": plan.records,
        "deletes_records": plan.deletes_records,
    }))
}

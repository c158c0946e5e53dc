//! Shows queues, and redrives and purges them.

use queue_admin::{Purge, Redrive};
use serde::Deserialize;
use serde_json::json;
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
}

pub(crate) async fn list(call: Call) -> Result<Response, Error> {
    // An administrator of users gets all groups listed, but would be denied everything about them.
    let has_topics = call.console.survey().known().is_some_and(|it| !it.topics.is_empty());
    if !has_topics && call.cluster().metadata(None).await?.topics.is_empty() {
        return answer(&json!({"queues": []}));
    }
    answer(&json!({"queues": queue_admin::list(&call.admin()).await?}))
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
    let (Change { preview, .. }, admin) = (call.json().await?, call.admin());
    let queue = queue_admin::describe(&admin, &group_id(&call)).await?;
    let plan = Redrive::plan(&admin, &queue, None).await?;
    let records = if preview { plan.records.unsigned_abs() } else { plan.execute(&admin).await? };
    answer(&json!({
        "is_done": !preview,
        "records": records,
        "has_shared_topics": plan.has_shared_topics,
    }))
}

pub(crate) async fn purge(mut call: Call) -> Result<Response, Error> {
    let (Change { preview, dead_letters }, admin) = (call.json().await?, call.admin());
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

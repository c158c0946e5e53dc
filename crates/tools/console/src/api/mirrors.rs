//! Shows the mirror links.

use mirror::{LinkReport, TopicReport};
use serde_json::{Value, json};
use web::Response;

use super::paging::{Listing, Pager, switch};
use crate::call::{Call, json as answer};
use crate::error::Error;

const TOPICS: Listing<TopicReport> = Listing {
    name: "topics",
    sorts: &[
        ("name", |it| it.name.as_str().into()),
        ("partitions", |it| it.partitions.into()),
        ("lag_records", |it| it.lag_records.into()),
        ("lag_ms", |it| it.lag_ms.into()),
    ],
    texts: |it, add| add(&it.name),
    tie: |a, b| a.name.cmp(&b.name),
};

pub(crate) async fn show(call: Call) -> Result<Response, Error> {
    let is_brief = switch(&call.query, "brief")? == Some(true);
    let view = call.console.survey().latest_complete().await?;
    let snapshot = &view.snapshot;
    let link = |link: &LinkReport| if is_brief { brief(link) } else { json!(link) };
    answer(&json!({
        "time_ms": snapshot.time_ms,
        "failure": view.failure,
        "links": snapshot.mirrors.iter().map(link).collect::<Vec<_>>(),
    }))
}

/// A link without its lists of topics and groups. Once it has ended, nothing is on standby.
fn brief(link: &LinkReport) -> Value {
    let mut shown = json!(LinkReport { topics: Vec::new(), ..link.clone() });
    if let Some(fields) = shown.as_object_mut() {
        for list in ["topics", "active_groups", "promoted_groups"] {
            fields.remove(list);
        }
    }
    if link.phase.has_ended() {
        shown["standby"] = json!([]);
    }
    shown["is_first_copy"] = json!(link.topics.iter().any(|topic| topic.is_first_copy));
    shown
}

pub(crate) async fn topics(call: Call) -> Result<Response, Error> {
    let name = call.argument(0);
    let snapshot = call.console.survey().latest_complete().await?.snapshot;
    let link = snapshot.mirrors.iter().find(|link| link.name == name);
    let link =
        link.ok_or_else(|| Error::not_found(format!("Mirror link {name} does not exist")))?;
    let mut pager = Pager::always(&call.query, TOPICS.name);
    let topics = pager.select(&TOPICS, &link.topics)?;
    pager.answer(json!({"time_ms": snapshot.time_ms, "topics": topics}))
}

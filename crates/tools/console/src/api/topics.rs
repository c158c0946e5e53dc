//! Lists, shows, creates and deletes topics.

use std::collections::BTreeMap;

use client_core::NewTopic;
use serde::{Deserialize, Serialize};
use serde_json::json;
use web::Response;
use wire::Str;

use super::erasure;
use super::paging::{Listing, Page, Pager, choice, largest, switch};
use crate::call::{Call, json as answer};
use crate::error::Error;
use crate::survey::{ClusterSnapshot, Partition, Topic, View};

/// The groups that a row of a page names: those with the highest lag.
const GROUPS_MAX: usize = 5;

const TOPICS: Listing<Topic> = Listing {
    name: "topics",
    sorts: &[
        ("name", |it| it.name.as_str().into()),
        // With a search, this puts an exact match first.
        ("length", |it| it.name.len().into()),
        ("partitions", |it| it.partitions.len().into()),
        ("replicas", |it| it.replicas().into()),
        ("records", |it| records(it).into()),
        ("bytes", |it| it.bytes.into()),
        ("rate", |it| it.rate.into()),
        ("lag", |it| it.groups.iter().map(|(_, lag)| *lag).max().into()),
    ],
    texts: |it, add| add(&it.name),
    tie: |a, b| a.name.cmp(&b.name),
};

const PARTITIONS: Listing<Partition> = Listing {
    name: "partitions",
    sorts: &[
        ("partition", |it| it.index.into()),
        ("leader", |it| it.leader.into()),
        ("out_of_sync", |it| it.replicas.len().saturating_sub(it.isr.len()).into()),
        ("start", |it| it.start.into()),
        ("end", |it| it.end.into()),
        ("bytes", |it| it.bytes.into()),
        ("records", |it| it.end.zip(it.start).map(|(end, start)| end - start).into()),
    ],
    texts: |it, add| add(&it.index.to_string()),
    tie: |a, b| a.index.cmp(&b.index),
};

/// How far a group is in one topic.
struct Reader {
    id: Str,
    state: Str,
    lag: i64,
    uncommitted: u32,
    rate: Option<f64>,
    partitions: u32,
}

const READERS: Listing<Reader> = Listing {
    name: "groups",
    sorts: &[
        ("id", |it| it.id.as_str().into()),
        ("state", |it| it.state.as_str().into()),
        ("partitions", |it| i64::from(it.partitions).into()),
        ("rate", |it| it.rate.into()),
        ("lag", |it| it.lag.into()),
    ],
    texts: |it, add| add(&it.id),
    tie: |a, b| a.id.cmp(&b.id),
};

/// A row of the list. What is not known yet is left out.
#[derive(Serialize)]
struct Row<'a> {
    name: &'a str,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    internal: bool,
    partitions: usize,
    replicas: usize,
    #[serde(skip_serializing_if = "Option::is_none")]
    records: Option<i64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    bytes: Option<i64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    rate: Option<f64>,
    #[serde(skip_serializing_if = "is_zero")]
    under_replicated: usize,
    #[serde(skip_serializing_if = "is_zero")]
    without_leader: usize,
    /// Groups that read it, with their lag.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    groups: Vec<(&'a str, i64)>,
    /// How many groups read it, if `groups` does not have them all.
    #[serde(skip_serializing_if = "Option::is_none")]
    group_count: Option<usize>,
    /// Those in `groups` that have partitions without a committed offset.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    uncommitted: Vec<&'a str>,
}

#[expect(clippy::trivially_copy_pass_by_ref, reason = "serde passes references")]
fn is_zero(count: &usize) -> bool {
    *count == 0
}

fn records(topic: &Topic) -> Option<i64> {
    topic.records().filter(|_| !topic.has_offset_gap())
}

fn row<'a>(topic: &'a Topic, snapshot: &ClusterSnapshot, is_paged: bool) -> Row<'a> {
    let all = topic.groups.iter().map(|(group, lag)| (group.as_str(), *lag));
    let is_cut = is_paged && topic.groups.len() > GROUPS_MAX;
    let groups = if is_cut { largest(all, GROUPS_MAX) } else { all.collect() };
    let is_uncommitted = |id: &&str| {
        let progress = snapshot.group(id).and_then(|group| group.topics.get(&topic.name));
        progress.is_some_and(|progress| progress.uncommitted > 0)
    };
    Row {
        name: &topic.name,
        internal: topic.is_internal,
        partitions: topic.partitions.len(),
        replicas: topic.replicas(),
        records: records(topic),
        bytes: topic.bytes,
        rate: topic.rate.map(|rate| (rate * 10.0).round() / 10.0),
        under_replicated: topic.under_replicated(),
        without_leader: topic.without_leader(),
        uncommitted: groups.iter().map(|(id, _)| *id).filter(is_uncommitted).collect(),
        groups,
        group_count: is_cut.then_some(topic.groups.len()),
    }
}

pub(crate) async fn list(call: Call) -> Result<Response, Error> {
    let with_internal = switch(&call.query, "internal")?.unwrap_or(true);
    let only_unhealthy = choice(&call.query, "state", &["unhealthy"])?.is_some();
    let View { snapshot, failure } = call.console.survey().latest().await?;
    #[derive(Serialize)]
    struct List<'a> {
        time_ms: i64,
        /// Whether sizes, offsets and groups have been asked for.
        complete: bool,
        failure: Option<String>,
        topics: Vec<Row<'a>>,
        #[serde(skip_serializing_if = "BTreeMap::is_empty")]
        pages: BTreeMap<&'static str, Page>,
    }
    let wanted = snapshot.topics.iter().filter(|topic| {
        (with_internal || !topic.is_internal)
            && (!only_unhealthy || topic.under_replicated() + topic.without_leader() > 0)
    });
    let mut pager = Pager::new(&call.query, &[TOPICS.name]);
    let topics = pager.select(&TOPICS, wanted)?;
    answer(&List {
        time_ms: snapshot.time_ms,
        complete: snapshot.is_complete(),
        failure,
        topics: topics.into_iter().map(|topic| row(topic, &snapshot, pager.is_paged())).collect(),
        pages: pager.pages,
    })
}

fn unknown(name: &str) -> Error {
    Error::not_found(format!("Topic {name} does not exist"))
}

/// The topic of a request, from a snapshot that knows it if it exists.
pub(super) async fn snapshot_with(call: &Call, name: &str) -> Result<View, Error> {
    let survey = call.console.survey();
    let view = survey.latest().await?;
    let is_there = |view: &View| view.snapshot.topic(name).is_some();
    let view = if is_there(&view) { view } else { survey.after_change().await? };
    if is_there(&view) { Ok(view) } else { Err(unknown(name)) }
}

pub(crate) async fn show(call: Call) -> Result<Response, Error> {
    let name = call.argument(0);
    let View { snapshot, .. } = snapshot_with(&call, name).await?;
    let topic = snapshot.topic(name).ok_or_else(|| unknown(name))?;
    let partition = |partition: &Partition| {
        json!({
            "partition": partition.index,
            "leader": partition.leader,
            "replicas": &*partition.replicas,
            "isr": &*partition.isr,
            "start": partition.start,
            "end": partition.end,
            "bytes": partition.bytes,
        })
    };
    let reader = |reader: &Reader| {
        json!({
            "id": &*reader.id,
            "state": &*reader.state,
            "lag": reader.lag,
            "uncommitted": reader.uncommitted,
            "rate": reader.rate,
            "partitions": reader.partitions,
        })
    };
    let readers = readers(topic, &snapshot);
    let mut pager = Pager::new(&call.query, &[PARTITIONS.name, READERS.name]);
    let partitions = pager.select(&PARTITIONS, &topic.partitions)?;
    let readers = pager.select(&READERS, &readers)?;
    let body = json!({
        "time_ms": snapshot.time_ms,
        "topic": row(topic, &snapshot, pager.is_paged()),
        "partitions": partitions.into_iter().map(partition).collect::<Vec<_>>(),
        "groups": readers.into_iter().map(reader).collect::<Vec<_>>(),
    });
    pager.answer(body)
}

fn readers(topic: &Topic, snapshot: &ClusterSnapshot) -> Vec<Reader> {
    let readers = snapshot.groups.iter().flatten().filter_map(|group| {
        let progress = group.topics.get(&topic.name)?;
        Some(Reader {
            id: group.id.clone(),
            state: group.state.clone(),
            lag: progress.lag,
            uncommitted: progress.uncommitted,
            rate: progress.rate,
            partitions: progress.partitions,
        })
    });
    readers.collect()
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct NewTopicBody {
    name: String,
    #[serde(default)]
    partitions: Option<i32>,
    #[serde(default)]
    replicas: Option<i16>,
    #[serde(default)]
    settings: BTreeMap<String, String>,
}

pub(crate) async fn create(mut call: Call) -> Result<Response, Error> {
    let new: NewTopicBody = call.json().await?;
    let topic = NewTopic {
        name: Str::copy_from(&new.name),
        partitions: new.partitions,
        replication_factor: new.replicas,
        assignment: Vec::new(),
        configs: new.settings.into_iter().map(|(k, v)| (Str::from(k), Str::from(v))).collect(),
    };
    reassignment::check_min_in_sync(&call.admin(), &topic).await?;
    for (_, created) in call.admin().create_topics(vec![topic]).await? {
        created?;
    }
    call.console.survey().after_topic_change(&new.name, |partitions| partitions > 0).await?;
    answer(&json!({"name": new.name}))
}

pub(crate) async fn delete(call: Call) -> Result<Response, Error> {
    let admin = call.admin();
    let names = [Str::copy_from(call.argument(0))];
    let erases = call.flag("erase");
    let erased = erasure::topics(&admin, &names, erases).await?;
    let deletion = if erases {
        admin.erase_topics(&names)
    } else {
        admin.forecast_deletion(&names).await?.check()?;
        admin.delete_topics(&names)
    };
    for (_, deleted) in deletion.await? {
        deleted?;
    }
    call.console
        .survey()
        .after_topic_change(call.argument(0), |partitions| partitions == 0)
        .await?;
    let mut unfinished = Vec::new();
    for topic in &erased {
        let result = admin.await_erased_topic(topic.id).await;
        unfinished.extend(result.err().map(|error| error.to_string()));
    }
    erasure::response(&admin, &erased, unfinished).await
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct MorePartitions {
    count: i32,
}

pub(crate) async fn add_partitions(mut call: Call) -> Result<Response, Error> {
    let MorePartitions { count } = call.json().await?;
    call.admin().create_partitions(&Str::copy_from(call.argument(0)), count, None).await?;
    call.console
        .survey()
        .after_topic_change(call.argument(0), |partitions| partitions >= count)
        .await?;
    Ok(Response::empty())
}

/// Deletes all records of a topic and keeps the topic.
pub(crate) async fn empty(call: Call) -> Result<Response, Error> {
    let topic = Str::copy_from(call.argument(0));
    let partitions = call.cluster().partitions(&topic, false).await?;
    // -1 stands for the end.
    let before = partitions.iter().map(|p| ((topic.clone(), p.partition_index), -1)).collect();
    let admin = call.admin();
    let erases = call.flag("erase");
    let erased = erasure::topics(&admin, std::slice::from_ref(&topic), erases).await?;
    let deletion = if erases { admin.erase_records(before) } else { admin.trim_records(before) };
    for (_, deleted) in deletion.await? {
        if let Err(client_core::Error::Refused { code: wire::ErrorCode::PolicyViolation, .. }) =
            &deleted
        {
            topic_admin::check_no_copy(&admin, &topic).await?;
        }
        deleted?;
    }
    call.console.survey().after_change().await?;
    erasure::response(&admin, &erased, Vec::new()).await
}

pub(crate) async fn schema_impact(mut call: Call) -> Result<Response, Error> {
    let mut body: serde_json::Map<String, serde_json::Value> = call.json().await?;
    let subject = body.remove("subject").unwrap_or_default();
    let subject = subject.as_str().ok_or_else(|| Error::bad_request("subject must be a string"))?;
    let admin = call.admin();
    let registry = call.console.registry().client();
    match Box::pin(schema_impact::check(registry, &admin, subject, &body.into())).await {
        Ok(breaks) => answer(&json!({"breaks": breaks})),
        Err(schema_impact::Error::Registry(error)) => Err(schema_client::Error::from(error).into()),
        Err(error @ schema_impact::Error::Body(_)) => Err(Error::bad_request(error.to_string())),
        Err(error) => answer(&json!({"breaks": [], "unknown": error.to_string()})),
    }
}

pub(crate) async fn dependents(call: Call) -> Result<Response, Error> {
    let topics: Vec<Str> =
        call.query.get("topics").unwrap_or_default().split(',').map(Str::copy_from).collect();
    let admin = call.admin();
    let mut found = json!(job_status::dependents(&admin, &topics).await);
    // It stays null if no broker responds.
    let forecast = admin.forecast_deletion(&topics).await.ok();
    found["deletion_warnings"] = json!(forecast.map(|it| it.warnings()));
    answer(&found)
}

//! Ends a link and opens its topics to clients. It never waits for the source.
//!
//! Each topic goes through the same steps, and its gate and record show how far it has come:
//! the gate shuts out the copiers; the log ends are stored; open transactions are aborted; the gate
//! opens.

use std::time::Duration;

use client_core::Cluster;
use futures_util::future::join_all;
use wire::Str;
use wire::extensions::ImportRequest;
use wire::offset_spec::LATEST;

use crate::Error;
use crate::error::During as _;
use crate::gate::{self, GATE, Settings};
use crate::layout;
use crate::state::{Key, Switch, Topic, id_text};
use crate::supervisor::Context;

const CONCURRENCY: usize = 32;
const TIMEOUT_MS: i32 = 10_000;
/// For a leader to hear of the gate.
const RETRY_DELAY: Duration = Duration::from_millis(20);
const RETRIES: usize = 100;

pub(super) async fn run(context: &Context, is_planned: bool) -> Result<(), Error> {
    let Context { name, store, .. } = context;
    let (switch, topics) = store.with(name, |state| (state.switch.clone(), state.topics.clone()));
    let is_new = switch.is_none();
    let switch = switch.unwrap_or_else(|| Switch {
        is_planned,
        began_ms: context.now_ms(),
        finished_ms: None,
    });
    if is_new {
        store.write(vec![Key::Switch.put(name, &switch)]).await?;
    }
    // The gates count, not the records: a topic may have been created and not recorded yet.
    let layout = layout::local(&context.local, None).await?;
    let names: Vec<Str> = layout.topics.keys().cloned().collect();
    let mut gated = Vec::new();
    for (topic, settings) in Settings::of(&context.local, &names).await? {
        let settings = settings.during(format!("read the settings of topic {topic}"))?;
        let value = settings.get(GATE);
        if value == name || value == gate::stopping(name) {
            let id = id_text(layout.topics[&topic].id);
            let known = topics.get(topic.as_str()).filter(|known| known.local_id == id);
            gated.push((topic, value == name, known));
        }
    }
    // One topic that is offline does not keep the others closed.
    let mut result = super::schemas::release(context).await;
    for some in gated.chunks(CONCURRENCY) {
        let opened =
            some.iter().map(|(topic, is_copied, known)| open(context, topic, *is_copied, *known));
        result = join_all(opened).await.into_iter().fold(result, Result::and);
    }
    result?;
    tracing::info!("mirror link {name} has ended; its topics accept writes");
    let finished_ms = Some(context.now_ms());
    store.write(vec![Key::Switch.put(name, &Switch { finished_ms, ..switch })]).await
}

async fn open(
    context: &Context,
    topic: &Str,
    is_copied: bool,
    known: Option<&Topic>,
) -> Result<(), Error> {
    let Context { name, local, store, .. } = context;
    if is_copied {
        gate::set(local, topic, Some(&gate::stopping(name))).await?;
    }
    if let Some(known) = known.filter(|known| known.ends.is_none()) {
        let ends = frozen_ends(local, topic, name).await?;
        let stable =
            layout::offsets_of(local, (topic.clone(), ends.len() as i32), (LATEST, true)).await?;
        let aborted = (0..).zip(stable.iter().zip(&ends)).filter(|(_, (stable, end))| stable < end);
        let aborted = aborted.map(|(index, _)| index).collect();
        let ended = Topic {
            partitions: ends.len() as i32,
            ends: Some(ends),
            aborted,
            stable,
            ..known.clone()
        };
        store.write(vec![Key::Topic(topic).put(name, &ended)]).await?;
    }
    import(local, topic, name, true).await?;
    gate::set(local, topic, None).await?;
    wait_until_open(local, topic).await
}

/// The log ends of a topic whose gate says that the link stops. Nothing is appended after them.
pub(crate) async fn frozen_ends(
    cluster: &Cluster,
    topic: &Str,
    link: &str,
) -> Result<Vec<i64>, Error> {
    import(cluster, topic, link, false).await
}

async fn import(
    cluster: &Cluster,
    topic: &Str,
    link: &str,
    end_producers: bool,
) -> Result<Vec<i64>, Error> {
    let request = ImportRequest {
        link: gate::stopping(link).into(),
        end_producers,
        ..ImportRequest::default()
    };
    on_every_leader(cluster, topic, request).await
}

/// A leader takes an import without a link as soon as it takes records from clients.
async fn wait_until_open(cluster: &Cluster, topic: &Str) -> Result<(), Error> {
    on_every_leader(cluster, topic, ImportRequest::default()).await.map(drop)
}

/// Sends an import without records to each partition, and returns the log ends.
async fn on_every_leader(
    cluster: &Cluster,
    topic: &Str,
    request: ImportRequest,
) -> Result<Vec<i64>, Error> {
    let attempt = async || {
        let layout = layout::local(cluster, Some(std::slice::from_ref(topic))).await?;
        let found = layout
            .topics
            .get(topic)
            .ok_or_else(|| Error::Unavailable(format!("topic {topic} does not exist")))?;
        let calls = found.partitions.iter().map(|it| async {
            let (topic, partition) = (topic.clone(), it.partition_index);
            let step = format!("open {topic}-{partition} to clients");
            let request = ImportRequest {
                topic,
                topic_id: found.id,
                partition,
                timeout_ms: TIMEOUT_MS,
                ..request.clone()
            };
            cluster.import(it.leader_id, &request).await.during(step)
        });
        join_all(calls).await.into_iter().collect::<Result<Vec<_>, _>>()
    };
    for _ in 0..RETRIES {
        match attempt().await {
            Err(error) if error.code() == Some(wire::ErrorCode::PolicyViolation) => {
                cluster.env().sleep(RETRY_DELAY).await
            }
            result => return result,
        }
    }
    attempt().await
}

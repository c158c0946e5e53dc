//! Opens the topics of a link, or some of them, to clients. It succeeds without the source.
//!
//! Each topic goes through the same steps, and its gate and record show how far it has come:
//! the gate shuts out the copiers; the log ends are stored; open transactions are aborted; the
//! origin is stored; the gate opens.

use std::time::Duration;

use client_core::{Admin, Cluster};
use futures_util::future::join_all;
use records::BatchBuilder;
use sorting::SharedSort as _;
use system_topics::origin::{Event, Gaps, TopicOrigin};
use system_topics::schema_ids::RESERVATION_KEY;
use table_admin::OnGap;
use wire::Str;
use wire::extensions::ImportRequest;
use wire::offset_spec::LATEST;

use super::{fence, reserved_ids, schemas};
use crate::error::During as _;
use crate::gate::{self, GATE, Settings};
use crate::layout;
use crate::link::Part;
use crate::services::Role;
use crate::state::{Finding, Group, Key, Switch, Topic, id_text};
use crate::supervisor::Context;
use crate::{Error, rewind, truncate};

const CONCURRENCY: usize = 32;
const TIMEOUT_MS: i32 = 10_000;
/// For a leader to hear of the gate.
const RETRY_DELAY: Duration = Duration::from_millis(20);
const RETRIES: usize = 100;
/// How long a failover tries to fence the source before it opens the topics.
const FENCE_TIMEOUT: Duration = Duration::from_secs(3);

pub(super) async fn run(context: &Context, is_planned: bool) -> Result<(), Error> {
    let Context { name, store, .. } = context;
    let (stored, topics) = store.with(name, |state| {
        let topics = state
            .topics
            .keys()
            .filter(|it| context.link.options.services || !state.services.topics.contains_key(*it));
        (state.switch.clone(), Vec::from_iter(topics.map(|it| Str::copy_from(it))))
    });
    let switch = stored.clone().unwrap_or_else(|| Switch::begun(is_planned, context.now_ms()));
    if stored.is_none() {
        try_to_fence(context, &switch, &topics).await?;
        store.write(vec![Key::Switch.put(name, &switch)]).await?;
    }
    let released = schemas::release(context).await;
    if !switch.is_planned {
        Box::pin(go_back(context)).await?;
    }
    released.and(open_all(context, None, switch.is_planned).await)?;
    tracing::info!("mirror link {name} has ended; its topics accept writes");
    if switch.is_planned {
        Box::pin(take_over_tables(context)).await;
    }
    let finished_ms = Some(context.now_ms());
    store.write(vec![Key::Switch.put(name, &Switch { finished_ms, ..switch })]).await
}

/// Takes queries and transactions back to the exact cut. The topics that keep their records open first.
async fn go_back(context: &Context) -> Result<(), Error> {
    let Context { name, store, .. } = context;
    // An earlier attempt may have stored a plan without hearing of its success.
    store.catch_up().await?;
    let Some(others) = store.with(name, |state| rewind::unaffected_topics(context, state)) else {
        return Ok(());
    };
    let others = Box::pin(rewind::without_transactions(context, others)).await?;
    let opened = Box::pin(open_all(context, Some(&others), false)).await;
    Box::pin(rewind::run(context)).await.and(opened)
}

/// The link ends whatever happens to its Iceberg tables: one that stays stopped reports that itself.
async fn take_over_tables(context: &Context) {
    let (name, now_ms) = (&context.name, context.now_ms());
    let link = context.store.with(name, |state| crate::LinkReport::of(name, state, now_ms));
    let Some(link) = link else { return };
    // If no record was lost, a gap is a record that compaction or retention has removed.
    let on_gap = if link.lag_records == 0 { OnGap::KeepRows } else { OnGap::Stop };
    let topics = Vec::from_iter(link.topics.into_iter().map(|it| it.name));
    let mut steps = Vec::new();
    let left = table_admin::take_over(&context.local, Some(&topics[..]), on_gap, &mut steps).await;
    steps.iter().for_each(|step| tracing::info!("mirror link {name}: {step}"));
    if let Err(error) = left {
        tracing::warn!("mirror link {name} cannot take over the Iceberg tables: {error}");
    }
}

/// Has `part` leave the link, and opens all topics that have left and are still closed.
pub(super) async fn run_part(context: &Context, part: Option<&Part>) -> Result<(), Error> {
    let Context { name, store, .. } = context;
    if let Some(part) = part {
        let switch = Switch::begun(part.is_planned, context.now_ms());
        let topics: Vec<Str> = part.topics.keys().map(|it| Str::copy_from(it)).collect();
        try_to_fence(context, &switch, &topics).await?;
        let left = Group { has_left: true, ..Group::default() };
        let mut changes = change_topics(context, &topics, |it| it.switch = Some(switch.clone()));
        changes.extend(part.groups.iter().map(|id| Key::Group(id).put(name, &left)));
        store.write(changes).await?;
    }
    let closed: Vec<Str> = store.with(name, |state| {
        state
            .topics
            .iter()
            .filter(|(_, it)| it.is_opening())
            .map(|(name, _)| Str::copy_from(name))
            .collect()
    });
    if closed.is_empty() {
        return Ok(());
    }
    open_all(context, Some(&closed), true).await?;
    tracing::info!(
        "mirror link {name}: {} topics have left the link, and accept writes",
        closed.len()
    );
    let finish = |it: &mut Topic| {
        it.switch.iter_mut().for_each(|it| it.finished_ms = Some(context.now_ms()))
    };
    store.write(change_topics(context, &closed, finish)).await
}

fn change_topics(
    context: &Context,
    names: &[Str],
    change: impl Fn(&mut Topic),
) -> Vec<crate::state::Change> {
    let changed = |name: &Str| {
        let mut topic =
            context.store.with(&context.name, |state| state.topics.get(name.as_str()).cloned())?;
        change(&mut topic);
        Some(Key::Topic(name).put(&context.name, &topic))
    };
    names.iter().filter_map(changed).collect()
}

/// The coordinator sets the remaining fences when the source returns.
async fn try_to_fence(context: &Context, switch: &Switch, topics: &[Str]) -> Result<(), Error> {
    if switch.is_planned || !context.link.fences {
        return Ok(());
    }
    fence::record(context, topics).await?;
    let attempt = async {
        let source = context.source()?;
        let remote = layout::source(&source, None, &context.link.cluster_id).await?;
        fence::set(context, &source, &remote).await
    };
    tokio::select! {
        biased;
        _ = Box::pin(attempt) => {}
        () = context.env().sleep(FENCE_TIMEOUT) => {}
    }
    Ok(())
}

/// Unless `is_complete`, positions may be ahead of the records.
async fn open_all(context: &Context, only: Option<&[Str]>, is_complete: bool) -> Result<(), Error> {
    let Context { name, store, .. } = context;
    let (topics, services) =
        store.with(name, |state| (state.topics.clone(), state.services.clone()));
    // The gates count, not the records: a topic may have been created and not recorded yet.
    let layout = layout::local(&context.local, only).await?;
    let names: Vec<Str> = layout.topics.keys().cloned().collect();
    let mut gated = Vec::new();
    for (topic, settings) in Settings::of(layout::Describer::any(&context.local), &names).await? {
        let settings = settings.during(format!("read the settings of topic {topic}"))?;
        let value = settings.get(GATE);
        let stays_held = !context.link.options.services && services.has(&topic, Role::Definitions);
        if (value == name || value == gate::stopping(name)) && !stays_held {
            let id = id_text(layout.topics[&topic].id);
            let known = topics.get(topic.as_str()).filter(|known| known.local_id == id);
            gated.push((topic, value == name, known));
        }
    }
    gated.shared_sort_by_key(|(topic, ..)| services.start_rank(topic));
    for stage in gated.chunk_by(|a, b| services.start_rank(&a.0) == services.start_rank(&b.0)) {
        // One topic that is offline does not keep the others of its stage closed.
        let mut result = Ok(());
        for some in stage.chunks(CONCURRENCY) {
            let opened = some.iter().map(|(topic, is_copied, known)| {
                open(
                    context,
                    topic,
                    *is_copied,
                    *known,
                    !is_complete && services.has(topic, Role::Positions),
                )
            });
            result = join_all(opened).await.into_iter().fold(result, Result::and);
        }
        result?;
    }
    Ok(())
}

/// Removes the positions after the last consistent cut, so that connectors read their records again.
async fn rewind_positions(context: &Context, topic: &Str, known: &Topic) -> Result<(), Error> {
    let Context { name, local, store, link, .. } = context;
    if copied_ends(context, topic).is_some() {
        return Ok(());
    }
    let cut = store.with(name, |state| {
        // Both kinds of cut are safe, and a new link has its exact one first. Log ends only grow.
        let exact = state.exact_cut.as_ref().and_then(|it| it.of(topic.as_str(), known));
        let exact = exact.map(|it| it.ends).filter(|it| !it.is_empty());
        state.cut.get(topic.as_str()).cloned().max(exact)
    });
    let cut = cut.or_else(|| {
        (!link.continued.contains_key(topic.as_str())).then(|| vec![0; known.partitions as usize])
    });
    let ends: Vec<(i32, i64)> = (0..).zip(cut.unwrap_or_default()).collect();
    let Some(reason) = truncate::check(local, topic, &ends).await? else {
        return truncate::run(local, topic, &gate::stopping(name), &ends).await;
    };
    let text = format!("source connectors may skip records that were not copied: {reason}");
    let finding = Finding {
        local_id: known.local_id.clone(),
        text,
        is_stopped: false,
        time_ms: context.now_ms(),
        needs_new_copy: false,
    };
    store.write(vec![Key::Finding(&format!("{topic}/0")).put(name, &finding)]).await
}

/// Where a topic ended before it went back to the exact cut.
fn copied_ends(context: &Context, topic: &str) -> Option<Vec<i64>> {
    let store = &context.store;
    store
        .with(&context.name, |state| Some(state.rewind.as_ref()?.topics.get(topic)?.copied.clone()))
}

async fn open(
    context: &Context,
    topic: &Str,
    is_copied: bool,
    known: Option<&Topic>,
    rewinds: bool,
) -> Result<(), Error> {
    let Context { name, local, store, .. } = context;
    if is_copied {
        gate::set(local, topic, Some(&gate::stopping(name))).await?;
    }
    if let Some(known) = known.filter(|known| known.ends.is_none()) {
        if rewinds {
            rewind_positions(context, topic, known).await?;
        }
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
    let ends = import(local, topic, name, true).await?;
    let used = context.link.used_offsets.get(topic.as_str()).map_or(&[][..], Vec::as_slice);
    // Consumers may have read what was truncated, and would skip new records at those offsets.
    let is_internal = store.with(name, |state| state.services.is_internal(topic));
    let copied = copied_ends(context, topic).filter(|_| !is_internal).unwrap_or_default();
    for (index, end) in (0..).zip(ends) {
        let used = rewind::at(used, index).max(rewind::at(&copied, index));
        if end < used {
            let (link, records) = (gate::stopping(name).into(), records::empty_batch(used - 1));
            let request =
                ImportRequest { link, records, expected_end_offset: end, ..Default::default() };
            on_every_leader(local, topic, Some(&[index]), request).await?;
        }
    }
    if schemas::has_schemas(topic) {
        reserve_ids(context, topic).await?;
    }
    if let Some(known) = known.filter(|_| !is_internal) {
        Box::pin(store_origin(context, topic, known)).await?;
    }
    gate::set(local, topic, None).await?;
    wait_until_open(local, topic).await
}

/// Tells jobs which topic this one continues, and whether it may have lost records.
async fn store_origin(context: &Context, topic: &Str, known: &Topic) -> Result<(), Error> {
    let is_complete = context.store.with(&context.name, |state| {
        let switch = known.switch.as_ref().or(state.switch.as_ref());
        switch.is_some_and(|it| it.is_planned) && !state.has_stopped(topic)
    });
    let origin = TopicOrigin {
        event: if is_complete { Event::Promotion } else { Event::Failover },
        topic_id: known.local_id.clone(),
        continues: known.source_id.clone(),
        gaps: Gaps::of(&known.source_origin).or_none(),
    };
    // With a controller of an older release, the jobs warn instead.
    let stored = Admin::new(&context.local).set_topic_origin(topic, &origin).await;
    stored.map(drop).during(format!("store the origin of topic {topic}"))
}

/// A tenant's registry accepts writes as soon as its topic opens, so the reservation is imported before.
async fn reserve_ids(context: &Context, topic: &Str) -> Result<(), Error> {
    let Context { name, local, .. } = context;
    let Some(value) = reserved_ids::due(context, topic).await? else { return Ok(()) };
    let end = frozen_ends(local, topic, name).await?.first().copied().unwrap_or(0);
    let mut batch = BatchBuilder::new(end);
    batch.push_key_value(context.now_ms(), Some(RESERVATION_KEY.as_bytes()), Some(&value));
    let (link, records) = (gate::stopping(name).into(), batch.build());
    let request = ImportRequest { link, records, expected_end_offset: end, ..Default::default() };
    on_every_leader(local, topic, Some(&[0]), request).await.map(drop)
}

/// The log ends of a topic whose gate says that the link stops. Nothing is appended after them.
pub(crate) async fn frozen_ends(
    cluster: &Cluster,
    topic: &Str,
    link: &str,
) -> Result<Vec<i64>, Error> {
    import(cluster, topic, link, false).await
}

/// Aborts the open transactions in some partitions of a topic whose gate says that the link stops.
pub(crate) async fn abort_transactions(
    cluster: &Cluster,
    topic: &Str,
    link: &str,
    partitions: &[i32],
) -> Result<(), Error> {
    let request = ImportRequest {
        link: gate::stopping(link).into(),
        end_producers: true,
        ..ImportRequest::default()
    };
    on_every_leader(cluster, topic, Some(partitions), request).await.map(drop)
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
    on_every_leader(cluster, topic, None, request).await
}

/// A leader takes an import without a link as soon as it takes records from clients.
async fn wait_until_open(cluster: &Cluster, topic: &Str) -> Result<(), Error> {
    on_every_leader(cluster, topic, None, ImportRequest::default()).await.map(drop)
}

/// Sends an import to each partition, and returns the log ends.
async fn on_every_leader(
    cluster: &Cluster,
    topic: &Str,
    only: Option<&[i32]>,
    request: ImportRequest,
) -> Result<Vec<i64>, Error> {
    let attempt = async || {
        let layout = layout::local(cluster, Some(std::slice::from_ref(topic))).await?;
        let found = layout
            .topics
            .get(topic)
            .ok_or_else(|| Error::Unavailable(format!("topic {topic} does not exist")))?;
        let mut partitions = Vec::from_iter(&found.partitions);
        partitions.retain(|it| only.is_none_or(|only| only.contains(&it.partition_index)));
        let calls = partitions.into_iter().map(|it| async {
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

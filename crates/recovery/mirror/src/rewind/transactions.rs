//! Finds the topics in which a transaction was committed after the exact cut.
//!
//! The mirror may lack the rest of such a transaction, and cannot know. So these topics go back to the
//! cut, and with them all groups and the positions of source connectors. The other topics have no part of
//! a later transaction, and keep their records. Queries go back anyway, so their transactions do not count.

use std::collections::{BTreeMap, BTreeSet};

use client_core::{Admin, Cluster};
use futures_util::future::join_all;
use job_status::Units;
use wire::Str;
use wire::offset_spec::{EARLIEST, LATEST};

use super::plan::{CONCURRENCY, freeze};
use super::{at, jobs, tail};
use crate::error::During as _;
use crate::state::{LinkState, WITH_WHOLE_TRANSACTIONS, id_text};
use crate::supervisor::Context;
use crate::{Error, layout};

/// A partition is taken to remember a producer for this long. The default is a day.
const PRODUCER_STATE_MS: i64 = 3_600_000;

/// What a failover would remove to keep transactions whole.
#[derive(Debug, Default)]
pub(crate) struct Tails {
    /// The number of committed records, by topic.
    pub(crate) records: BTreeMap<String, i64>,
    /// The topics that cannot be read now, with the reasons.
    pub(crate) unknown: BTreeMap<String, Error>,
}

impl Tails {
    /// A command's view, while the link still copies.
    pub(crate) async fn read(cluster: &Cluster, state: &LinkState) -> Result<Self, Error> {
        let mut tails = Tails::default();
        let is_possible =
            state.link.as_ref().is_some_and(|it| it.options.services && !it.cuts_all_topics())
                && state.status.as_ref().is_some_and(|it| it.version >= WITH_WHOLE_TRANSACTIONS);
        if !is_possible {
            return Ok(tails);
        }
        let names = candidates(cluster, state).await?;
        let counts = Vec::from_iter(
            names.iter().map(|name| (Str::copy_from(name), state.topics[name].partitions)),
        );
        let ends = Vec::from_iter(layout::offsets(cluster, &counts, (LATEST, false)).await?);
        let queries = &jobs::queries(state);
        for some in ends.chunks(CONCURRENCY) {
            let steps = Vec::from_iter(some.iter().map(|(name, ends)| {
                Box::pin(async move {
                    let ends = ends.clone().during("list its offsets")?;
                    later_records(cluster, state, queries, name, &ends).await
                })
            }));
            for ((name, _), result) in some.iter().zip(join_all(steps).await) {
                tails.add(name, result);
            }
        }
        Ok(tails)
    }

    /// The coordinator's view, which is final since it freezes the topics.
    pub(super) async fn of_frozen(context: &Context, state: &LinkState) -> Result<Self, Error> {
        let mut tails = Tails::default();
        let names = Vec::from_iter(candidates(&context.local, state).await?);
        let queries = jobs::queries(state);
        for some in names.chunks(CONCURRENCY) {
            let steps = Vec::from_iter(
                some.iter().map(|name| Box::pin(of_frozen_topic(context, state, &queries, name))),
            );
            for (name, result) in some.iter().zip(join_all(steps).await) {
                tails.add(name, result);
            }
        }
        Ok(tails)
    }

    fn add(&mut self, name: &str, result: Result<Option<i64>, Error>) {
        match result {
            Ok(records) => self.records.extend(records.map(|it| (name.to_owned(), it))),
            Err(error) => _ = self.unknown.insert(name.to_owned(), error),
        }
    }

    /// Whether the topic goes back, or may.
    pub(super) fn has(&self, name: &str) -> bool {
        self.records.contains_key(name) || self.unknown.contains_key(name)
    }
}

/// The mirrors that could go back, and have not begun to open.
async fn candidates(cluster: &Cluster, state: &LinkState) -> Result<BTreeSet<String>, Error> {
    if state.exact_cut.is_none() {
        return Ok(BTreeSet::new());
    }
    let existing = layout::local(cluster, None).await?.topics;
    let mut names = jobs::topics(state, true);
    names.retain(|name| {
        let topic = &state.topics[name];
        topic.ends.is_none()
            && !jobs::is_query_state(state, name)
            && existing.get(name.as_str()).is_some_and(|it| id_text(it.id) == topic.local_id)
    });
    Ok(names)
}

async fn of_frozen_topic(
    context: &Context,
    state: &LinkState,
    queries: &Units,
    name: &str,
) -> Result<Option<i64>, Error> {
    let topic = Str::copy_from(name);
    let Some(ends) = freeze(context, &topic).await? else { return Ok(None) };
    later_records(&context.local, state, queries, &topic, &ends).await
}

/// Returns how many committed records the topic loses, if it has to go back.
async fn later_records(
    cluster: &Cluster,
    state: &LinkState,
    queries: &Units,
    topic: &Str,
    ends: &[i64],
) -> Result<Option<i64>, Error> {
    let Some(cut) = &state.exact_cut else { return Ok(None) };
    let Some(found) = state.topics.get(topic.as_str()).and_then(|it| cut.of(topic, it)) else {
        return Ok(None);
    };
    let count = ends.len() as i32;
    let grown = (0..count).filter(|index| at(ends, *index) > at(&found.ends, *index));
    let grown = Vec::from_iter(grown.map(|index| (topic.clone(), index)));
    let is_recent = cluster.env().clock().wall_ms() - cut.time_ms < PRODUCER_STATE_MS;
    if grown.is_empty() || (is_recent && !has_markers(cluster, &grown).await?) {
        return Ok(None);
    }
    let starts = layout::offsets_of(cluster, (topic.clone(), count), (EARLIEST, false)).await?;
    let of_queries = cut.producers(queries, topic);
    let mut has_transaction = false;
    let mut records = 0;
    for (_, index) in grown {
        let offsets = at(&found.stable, index).max(at(&starts, index))..at(ends, index);
        for run in tail::read(cluster, topic, index, offsets, at(&found.ends, index)).await? {
            if run.is_committed == Some(true) && !of_queries.contains(&run.producer_id) {
                has_transaction |= run.is_transactional;
                records += run.offsets.end - run.offsets.start;
            }
        }
    }
    Ok(has_transaction.then_some(records))
}

/// Whether some producer has ended a transaction in these partitions. It spares most topics the reading.
async fn has_markers(cluster: &Cluster, partitions: &[(Str, i32)]) -> Result<bool, Error> {
    let step = "describe the producers of a mirror topic";
    let described = Admin::new(cluster).describe_producers(partitions, None).await.during(step)?;
    for producers in described.into_values() {
        if producers.during(step)?.iter().any(|it| it.coordinator_epoch >= 0) {
            return Ok(true);
        }
    }
    Ok(false)
}

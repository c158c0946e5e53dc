//! Finds the records that an exactly-once application has derived from others.
//!
//! Such an application commits its input offsets in the transaction that has its results. A link copies
//! offsets only after all earlier records, so a failover that has lost the results has lost those offsets
//! too. The application then writes the results again, and a replay must not. That is not certain if the
//! link has left out a topic or a group, or has not waited for a late commit marker.

use std::collections::BTreeSet;
use std::ops::Range;

use client_core::Cluster;
use system_topics::CONSUMER_OFFSETS;
use wire::offset_spec::{EARLIEST, LATEST};
use wire::{ErrorCode, Str};

use crate::coordinator::MARKERS_MS;
use crate::link::Filter;
use crate::rewind::tail::{self, Run};
use crate::state::LinkState;
use crate::{Error, layout};

/// The producer IDs that have committed group offsets in a transaction. They are read when needed.
#[derive(Default)]
pub(super) struct Applications {
    committers: Option<BTreeSet<i64>>,
    /// The user may not read the commits, so any transaction may have results.
    pub(super) are_unknown: bool,
}

impl Applications {
    /// Returns the runs that such an application has written, in ascending order.
    pub(super) async fn results(
        &mut self,
        cluster: &Cluster,
        topic: &Str,
        partition: i32,
        offsets: Range<i64>,
    ) -> Result<Vec<Run>, Error> {
        let start = offsets.start;
        let mut runs = tail::read(cluster, topic, partition, offsets, start).await?;
        runs.retain(|run| run.is_transactional);
        if !runs.is_empty() && self.committers.is_none() && !self.are_unknown {
            match Box::pin(committers(cluster)).await {
                Err(error) if error.code() == Some(ErrorCode::TopicAuthorizationFailed) => {
                    self.are_unknown = true;
                }
                ids => self.committers = Some(ids?),
            }
        }
        runs.retain(|run| {
            self.committers.as_ref().is_none_or(|ids| ids.contains(&run.producer_id))
        });
        Ok(runs)
    }
}

/// Whether the mirror has the offsets and the input of every group, and those have waited for every topic.
pub(crate) fn has_all_inputs(state: &LinkState) -> bool {
    let Some(options) = state.link.as_ref().map(|it| &it.options) else { return false };
    let is_harmless = |key: &str, is_stopped: bool| {
        !is_stopped && key.split_once('/').is_some_and(|(it, _)| state.services.expects_gaps(it))
    };
    options.has_all_topics()
        && options.groups == Filter::default()
        && state.topics.values().all(|it| !it.has_left())
        && state.groups.values().all(|it| !it.has_left)
        && state.findings.iter().all(|(key, it)| is_harmless(key, it.is_stopped))
        && state.status.as_ref().is_some_and(|it| it.unmirrored.is_empty())
}

/// Whether the link may have copied the offsets of a transaction that the failover has then aborted.
pub(super) fn has_late_marker(state: &LinkState, run: &Run, copied_end: i64) -> bool {
    let offsets_ms = state.status.as_ref().and_then(|it| it.copied?.offsets_ms);
    let delay_ms = run.ended_ms.zip(offsets_ms).map(|(ended_ms, read_ms)| ended_ms - read_ms);
    run.offsets.start < copied_end && delay_ms.is_none_or(|ms| ms >= MARKERS_MS)
}

/// Compaction keeps the last commit of each partition, and with it the ID of its producer.
async fn committers(cluster: &Cluster) -> Result<BTreeSet<i64>, Error> {
    let topic = Str::from_static(CONSUMER_OFFSETS);
    let layout = layout::of(cluster, None, "the old source").await?;
    let mut ids = BTreeSet::new();
    let Some(count) = layout.topics.get(&topic).map(|it| it.count()) else { return Ok(ids) };
    let starts = layout::offsets_of(cluster, (topic.clone(), count), (EARLIEST, false)).await?;
    let ends = layout::offsets_of(cluster, (topic.clone(), count), (LATEST, false)).await?;
    for (partition, (start, end)) in (0..).zip(starts.into_iter().zip(ends)) {
        let runs = tail::read(cluster, &topic, partition, start..end, start).await?;
        ids.extend(runs.iter().filter(|run| run.is_transactional).map(|run| run.producer_id));
    }
    Ok(ids)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::state::{Copied, Status};

    #[test]
    fn only_a_copied_result_whose_marker_follows_the_offsets_by_seconds_is_late() {
        let copied = Some(Copied { offsets_ms: Some(1_000), ..Copied::default() });
        let status = Some(Status { copied, ..Status::default() });
        let state = LinkState { status, ..LinkState::default() };
        for (ended_ms, copied_end, is_late) in
            [(5_999, 5, false), (6_000, 5, true), (6_000, 4, false)]
        {
            let run = Run {
                offsets: 4..5,
                producer_id: 1,
                is_transactional: true,
                is_committed: Some(true),
                ended_ms: Some(ended_ms),
            };
            assert_eq!(has_late_marker(&state, &run, copied_end), is_late);
        }
    }
}

//! Reads the records of a topic that its truncation removes or aborts, as they are saved.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use client_core::{Cluster, Isolation};
use wire::Str;
use wire::offset_spec::EARLIEST;

use super::tail::{self, Run};
use super::{Truncation, at, jobs};
use crate::reader::Reader;
use crate::reverse::applications::has_all_inputs;
use crate::reverse::saved::State;
use crate::state::LinkState;
use crate::{Error, SavedRecord, layout};

/// By `TOPIC/PARTITION`, the offsets of open transactions. Only the source knows their outcome.
pub(super) type OpenRanges = BTreeMap<String, Vec<Range<i64>>>;

pub(super) struct LaterRecords<'a> {
    cluster: &'a Cluster,
    state: &'a LinkState,
    topic: Str,
    /// The partitions that are still to be read, the last first.
    pending: Vec<Tail>,
    current: Option<(Box<Reader>, Vec<Run>)>,
    /// Those of the queries that write the topic.
    query_producers: BTreeSet<i64>,
    /// Whether every group goes back to the cut, and finds its input there.
    repeats_results: bool,
    /// Complete once all records are read.
    pub(super) open: OpenRanges,
}

struct Tail {
    partition: i32,
    offsets: Range<i64>,
    cut: i64,
}

impl<'a> LaterRecords<'a> {
    pub(super) async fn new(
        cluster: &'a Cluster,
        state: &'a LinkState,
        name: &str,
        truncation: &Truncation,
    ) -> Result<Self, Error> {
        let topic = Str::copy_from(name);
        let count = truncation.copied.len() as i32;
        let starts = layout::offsets_of(cluster, (topic.clone(), count), (EARLIEST, false)).await?;
        let exact_cut = state.exact_cut.as_ref();
        let found = exact_cut.zip(state.topics.get(name));
        let stable = found.and_then(|(cut, it)| cut.of(name, it)).unwrap_or_default().stable;
        let pending = truncation.cuts().into_iter().rev().map(|(partition, cut)| {
            let start = at(&stable, partition).max(at(&starts, partition));
            Tail { partition, offsets: start..at(&truncation.copied, partition), cut }
        });
        let has_all_groups = exact_cut.is_some_and(|cut| {
            let has =
                |id: &String| cut.groups.contains_key(id) || cut.share_groups.contains_key(id);
            state.groups.keys().all(has)
        });
        let query_producers = exact_cut.map(|cut| cut.producers(&jobs::queries(state), name));
        Ok(LaterRecords {
            cluster,
            state,
            topic,
            pending: pending.collect(),
            current: None,
            query_producers: query_producers.unwrap_or_default(),
            repeats_results: has_all_groups && has_all_inputs(state),
            open: OpenRanges::new(),
        })
    }

    /// Returns the records of each partition in the order of their offsets.
    pub(super) async fn next(&mut self) -> Result<Option<SavedRecord>, Error> {
        loop {
            let Some((reader, runs)) = &mut self.current else {
                let Some(tail) = self.pending.pop() else { return Ok(None) };
                Box::pin(self.begin(tail)).await?;
                continue;
            };
            let Some(record) = reader.next().await? else {
                self.current = None;
                continue;
            };
            let run = runs.get(runs.partition_point(|it| it.offsets.end <= record.offset));
            let Some(run) = run.filter(|it| it.offsets.contains(&record.offset)) else { continue };
            let Run { producer_id, is_committed, .. } = *run;
            let jobs = self.state.jobs.as_ref();
            let is_result = jobs.is_some_and(|it| it.committers.contains(&producer_id));
            let saved = SavedRecord::new(&record, self.outcome(producer_id, is_committed));
            return Ok(Some(if is_result {
                saved.into_result(self.repeats_results)
            } else {
                saved
            }));
        }
    }

    async fn begin(&mut self, Tail { partition, offsets, cut }: Tail) -> Result<(), Error> {
        let runs = tail::read(self.cluster, &self.topic, partition, offsets.clone(), cut).await?;
        for run in runs.iter().filter(|it| it.is_committed.is_none()) {
            let key = format!("{}/{partition}", self.topic);
            self.open.entry(key).or_default().push(run.offsets.clone());
        }
        let reader = Reader::new(
            self.cluster,
            &(self.topic.clone(), partition),
            (offsets.start, offsets.end),
            Isolation::ReadUncommitted,
        );
        self.current = Some((Box::new(reader), runs));
        Ok(())
    }

    fn outcome(&self, producer_id: i64, is_committed: Option<bool>) -> State {
        let name = self.topic.as_str();
        let is_other =
            !self.query_producers.is_empty() && !self.query_producers.contains(&producer_id);
        match is_committed {
            _ if self.state.services.is_internal(name) => State::Internal,
            None | Some(false) => State::Aborted,
            _ if is_other => State::OtherProducer,
            _ if self.state.jobs.as_ref().is_some_and(|it| it.outputs.contains(name)) => {
                State::JobOutput
            }
            _ => State::Committed,
        }
    }
}

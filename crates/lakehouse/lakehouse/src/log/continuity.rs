//! Gathers the evidence for the [`Verdict`] on each partition of a table's topic.

use std::collections::BTreeMap;
use std::ops::Range;

use checkpoint::{EpochEnd, Fingerprint, Found, Position, Verdict};
use client_core::{Admin, end_of_epoch};
use wire::offset_spec::LATEST;

use super::Log;
use crate::error::Error;
use crate::progress::Progress;

pub(crate) const SKIP_OR_REBUILD: &str = table_admin::SKIP_OR_REBUILD;

pub(crate) struct Continuity {
    pub(crate) verdicts: Vec<Verdict>,
    pub(crate) starts: Vec<i64>,
    pub(crate) ends: Vec<i64>,
}

impl Continuity {
    /// `progress` has a position for each partition of the log.
    pub(crate) async fn check(log: Log<'_>, progress: &Progress) -> Result<Self, Error> {
        let (starts, ends) = (log.starts().await?, log.ends().await?);
        let high_watermarks = log.offsets(LATEST, false).await?;
        let is_same_topic = progress.topic_id == log.settings.topic_id.to_string();
        let gaps = Admin::new(log.cluster).restore_gaps(&log.settings.topic).await?;
        let partition = |at: usize| checkpoint::Log {
            partition: at as i32,
            start: starts[at],
            high_watermark: high_watermarks[at],
            is_same_topic,
            gaps: &gaps,
        };
        let mut ranges = BTreeMap::new();
        for (at, position) in progress.positions.iter().enumerate() {
            let Some(offset) = position.offset_to_read(&partition(at)) else { continue };
            if offset >= ends[at] {
                return Err(Error::Retry(format!(
                    "partition {at} has an open transaction before the table's offset"
                )));
            }
            ranges.insert(at as i32, offset..offset + 1);
        }
        let found = read_last_records(log, progress, ranges, is_same_topic).await?;
        let mut verdicts = Vec::new();
        for (at, position) in progress.positions.iter().enumerate() {
            verdicts.push(position.verdict(&partition(at), found.get(&(at as i32)).copied()));
        }
        let is_at_start = |at: usize| {
            progress.positions[at].next == starts[at] || verdicts[at] == Verdict::Skipped
        };
        let starts_at_positions =
            starts.iter().any(|start| *start > 0) && (0..verdicts.len()).all(is_at_start);
        let is_copy = verdicts.contains(&Verdict::Confirmed) || starts_at_positions;
        if !is_same_topic && !is_copy {
            verdicts.fill(Verdict::OtherCopy);
        }
        Ok(Continuity { verdicts, starts, ends })
    }

    /// Says why the table cannot go on by itself.
    pub(crate) fn gap(&self, positions: &[Position]) -> Option<String> {
        if self.verdicts.contains(&Verdict::OtherCopy) {
            return Some("the topic has another ID and lacks the table's last records: it was re-created, or restored to an earlier state".to_owned());
        }
        let mut gaps = self.verdicts.iter().zip(positions).enumerate().filter_map(|(at, (verdict, Position { next, .. }))| match verdict {
            _ if verdict.continues() => None,
            Verdict::Expired => Some(format!("offsets {next} to {} of partition {at} were deleted, as by retention, before the table had them", self.starts[at] - 1)),
            _ => Some(format!("partition {at} lacks the table's last record before offset {next}: its log was truncated, or restored to an earlier state, or is a compacted copy or new replica that cannot show it had the record")),
        });
        let first = gaps.next()?;
        Some(match gaps.count() {
            0 => first,
            more => format!("{first} ({} partitions have gaps)", more + 1),
        })
    }
}

/// Returns what the partitions have in these ranges of one offset.
async fn read_last_records(
    log: Log<'_>,
    progress: &Progress,
    ranges: BTreeMap<i32, Range<i64>>,
    is_same_topic: bool,
) -> Result<BTreeMap<i32, Found>, Error> {
    let mut all = BTreeMap::new();
    log.read(ranges, &mut |fetched| {
        let found = match fetched.records.first() {
            Some(record) => Found::Record(Fingerprint::of(record)),
            None if fetched.has_holes => Found::Hole(None),
            None => Found::Nothing,
        };
        all.insert(fetched.partition.1, found);
    })
    .await?;
    for (at, found) in &mut all {
        // A copy has other leader epochs.
        if let (Found::Hole(epoch_end), Some(&epoch), true) =
            (found, progress.epochs.get(at), is_same_topic)
        {
            let end = end_of_epoch(log.cluster, &(log.settings.topic.clone(), *at), epoch).await?;
            let has_epoch = end.leader_epoch == epoch;
            *epoch_end = Some(EpochEnd { has_epoch, end_offset: end.end_offset });
        }
    }
    Ok(all)
}

//! Finds the records that the source has below a mirror's log start.
//!
//! A copier only raises the log start. The source can lower its own, by restoring records from the trash.
//! The mirror also applies the source's retention by itself, to other segments, so a higher log start alone
//! proves nothing: it counts if the source has lowered its start, or if the retention cannot explain it.

use std::collections::BTreeMap;
use std::ops::Range;

use client_core::{Cluster, Isolation};
use wire::Str;
use wire::offset_spec::EARLIEST;

use crate::gate::Settings;
use crate::reader::Reader;
use crate::rewind::at;
use crate::state::Topic;
use crate::{Error, layout};

/// The clocks of a command and the brokers are taken to differ by less.
const SKEW_MS: i64 = 60_000;

/// Offsets by partition.
pub(crate) type OldRecords = BTreeMap<i32, Range<i64>>;

pub(crate) fn count(missing: &OldRecords) -> i64 {
    missing.values().map(|it| it.end - it.start).sum()
}

/// Returns what the mirror lacks. `earlier_starts` are log starts that the source has had, if any are known.
pub(crate) async fn find(
    local: &Cluster,
    source: &Cluster,
    name: &Str,
    topic: &Topic,
    earlier_starts: &[i64],
) -> Result<OldRecords, Error> {
    let mut missing = OldRecords::new();
    if topic.has_own_retention {
        return Ok(missing);
    }
    let partitions = (name.clone(), topic.partitions);
    // In this order, a log start that the mirror has just followed is not taken for a higher one.
    let own_starts = layout::offsets_of(local, partitions.clone(), (EARLIEST, false)).await?;
    let source_starts = layout::offsets_of(source, partitions, (EARLIEST, false)).await?;
    if source_starts.iter().zip(&own_starts).all(|(theirs, ours)| theirs >= ours) {
        return Ok(missing);
    }
    let unexpired = first_unexpired(local, source, name, topic).await?;
    for (index, start) in (0..).zip(source_starts) {
        let own_start = at(&own_starts, index);
        let known_end = topic.missing.get(&index).map_or(0, |it| it.end);
        let end = if at(&unexpired, index) < own_start {
            own_start
        } else {
            own_start.min(known_end.max(at(earlier_starts, index)))
        };
        if start < end && (start < known_end || has_record(source, name, index, start..end).await?)
        {
            missing.insert(index, start..end);
        }
    }
    Ok(missing)
}

/// Returns the offset in each partition from which the mirror's retention has removed nothing.
async fn first_unexpired(
    local: &Cluster,
    source: &Cluster,
    name: &Str,
    topic: &Topic,
) -> Result<Vec<i64>, Error> {
    let everywhere = |offset: i64| vec![offset; topic.partitions as usize];
    let settings = Settings::of_one(local, name).await?;
    let deletes = settings.get("cleanup.policy").contains("delete");
    let limit = |key: &str| settings.get(key).parse::<i64>().ok().filter(|it| deletes && *it >= 0);
    if limit("retention.bytes").is_some() {
        return Ok(everywhere(i64::MAX));
    }
    let Some(retention_ms) = limit("retention.ms") else { return Ok(everywhere(0)) };
    let expired_ms = (local.env().clock().wall_ms() + SKEW_MS).saturating_sub(retention_ms);
    // A record's age counts from its arrival here, or from its timestamp if that is later.
    let began_empty = topic.since_ms >= topic.added_ms;
    if expired_ms < 0 || (began_empty && topic.added_ms > expired_ms) {
        return Ok(everywhere(0));
    }
    let partitions = (name.clone(), topic.partitions);
    let offsets = layout::offsets_of(source, partitions, (expired_ms, false)).await?;
    Ok(offsets.into_iter().map(|it| if it < 0 { i64::MAX } else { it }).collect())
}

/// Offsets may be unused, as after compaction.
async fn has_record(
    source: &Cluster,
    name: &Str,
    index: i32,
    offsets: Range<i64>,
) -> Result<bool, Error> {
    let range = (offsets.start, offsets.end);
    let mut reader = Reader::new(source, &(name.clone(), index), range, Isolation::ReadUncommitted);
    Ok(Box::pin(reader.next()).await?.is_some())
}

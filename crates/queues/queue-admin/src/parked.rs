//! The dead letters of a group without a dead letter topic, which are parked in the queue's topics.

use std::ops::Range;

use client_core::{Admin, Isolation, Partitions};
use wire::parked::{Action, Unpark};

use crate::reader::{self, Reader};
use crate::{Error, Peeked, Queue};

/// Parked offsets. The ranges of a partition are in order.
pub(crate) type Offsets = Partitions<Vec<Range<i64>>>;

pub(crate) fn count(offsets: &Offsets) -> i64 {
    offsets.values().flatten().map(|range| range.end - range.start).sum()
}

/// The parked records that their topics still have.
pub(crate) async fn retained(admin: &Admin, queue: &Queue) -> Result<Offsets, Error> {
    let mut offsets = queue.parked.clone();
    if offsets.is_empty() {
        return Ok(offsets);
    }
    let spans = reader::spans(admin, &queue.topic_names()).await?;
    for (at, ranges) in &mut offsets {
        let log_start = spans.get(at).map_or(i64::MAX, |span| span.start);
        ranges.iter_mut().for_each(|range| range.start = range.start.max(log_start));
        ranges.retain(|range| !range.is_empty());
    }
    Ok(offsets)
}

/// Keeps at most `limit` offsets, the first of each partition.
pub(crate) fn truncate(offsets: &mut Offsets, mut limit: i64) {
    for ranges in offsets.values_mut() {
        for range in ranges.iter_mut() {
            range.end = range.start + (range.end - range.start).min(limit);
            limit -= range.end - range.start;
        }
        ranges.retain(|range| !range.is_empty());
    }
}

/// The records with these partitions and offsets.
pub(crate) fn select(all: &Offsets, letters: &[(i32, i64)]) -> Result<Offsets, Error> {
    let mut selected = Offsets::new();
    for &(partition, offset) in letters {
        let has_it = |ranges: &[Range<i64>]| ranges.iter().any(|range| range.contains(&offset));
        let mut found =
            all.iter().filter(|((_, index), ranges)| *index == partition && has_it(ranges));
        let rejected = |reason| Error::Rejected(format!("{partition}:{offset} {reason}"));
        let (at, _) = found.next().ok_or_else(|| rejected("is not a dead letter"))?;
        if found.next().is_some() {
            return Err(rejected("is a dead letter in several topics; redrive all dead letters"));
        }
        let ranges = selected.entry(at.clone()).or_default();
        if !has_it(ranges) {
            ranges.insert(ranges.partition_point(|it| it.start < offset), offset..offset + 1);
        }
    }
    Ok(selected)
}

/// Adds to `done` the records that were still parked.
pub(crate) async fn unpark(
    admin: &Admin,
    queue: &Queue,
    action: Action,
    offsets: &Offsets,
    done: &mut u64,
) -> Result<(), Error> {
    for ((topic, partition), ranges) in offsets.iter().filter(|(_, ranges)| !ranges.is_empty()) {
        let unpark = Unpark {
            action,
            group: queue.group(),
            topic: topic.clone(),
            partition: *partition,
            ranges: ranges.clone(),
        };
        *done += admin.unpark(&unpark).await?.unsigned_abs();
    }
    Ok(())
}

/// Reads the first `max` parked records of each partition.
pub(crate) async fn peek(admin: &Admin, queue: &Queue, max: usize) -> Result<Vec<Peeked>, Error> {
    let mut all = Vec::new();
    for (at, ranges) in retained(admin, queue).await? {
        let (Some(first), Some(last)) = (ranges.first(), ranges.last()) else { continue };
        let mut reader = Reader::new(admin, &at, first.start..last.end, Isolation::ReadUncommitted);
        let wanted = all.len() + max;
        while all.len() < wanted {
            let records = reader.next().await?;
            if records.is_empty() {
                break;
            }
            for record in records {
                let place = ranges.partition_point(|range| range.end <= record.offset);
                let Some(range) = ranges.get(place) else { break };
                if range.contains(&record.offset) {
                    let state = Some("delivery limit".to_owned());
                    all.push(Peeked { record, state, attempts: None });
                } else {
                    reader.skip_to(range.start);
                }
            }
        }
        crate::peek::keep_oldest(&mut all, max);
    }
    Ok(all)
}

/// Says where the dead letters are, and how many of them are lost.
pub(crate) async fn warning(admin: &Admin, queue: &Queue) -> Option<String> {
    if queue.parked.is_empty() {
        return None;
    }
    let start = "the dead letters are parked in the queue's topic";
    Some(match retained(admin, queue).await.map(|it| count(&queue.parked) - count(&it)) {
        Ok(0) => format!("{start}; redrive them before its retention deletes them"),
        Ok(lost) => format!("{start}, which has deleted {lost} of them; those can only be purged"),
        Err(error) => format!("{start}, whose offsets cannot be read: {error}"),
    })
}

//! Finds the offsets at which a read, a group or a trimmed topic starts.

use std::str::FromStr;

use client_core::{Admin, Cluster, Partitions, check};
use kafka_tools::error::Error;
use kafka_tools::time;
use wire::{ErrorCode, Str};

use super::last::last;
use crate::Context;
use crate::availability::Lookup;
use crate::topic::{BEGINNING, no_such_topic};

/// The position where each partition is read from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Begin {
    /// The oldest record.
    Beginning,
    /// Only new records.
    End,
    /// This offset.
    At(i64),
    /// This many records before the end.
    Last(i64),
    /// The first record that is not older than this, in milliseconds.
    Ago(i64),
    /// The first record at or after this time, in milliseconds since 1970.
    Since(i64),
}

impl FromStr for Begin {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match text {
            "beginning" | "start" | "earliest" | "oldest" => return Ok(Self::Beginning),
            "end" | "latest" | "newest" => return Ok(Self::End),
            _ => {}
        }
        if let Ok(offset) = text.parse::<i64>() {
            return Ok(if offset < 0 {
                Self::Last(offset.saturating_neg())
            } else {
                Self::At(offset)
            });
        }
        // `rpk` marks a time with `@`, and one in the past with `@-`.
        if let Some(ms) = text.strip_prefix('@').and_then(|it| unix_time(it.parse().ok()?)) {
            return Ok(Self::Since(ms));
        }
        let duration = text.strip_prefix("@-").unwrap_or(text);
        let text = text.strip_prefix('@').unwrap_or(text);
        ago(duration).map(Self::Ago).or_else(|| since(text).map(Self::Since)).ok_or_else(|| {
            "expected beginning, end, an offset, a count from the end (-10), a duration (30s, \
             10m, 2h, 7d) or a UTC time (2026-01-31 or 2026-01-31T12:30)"
                .to_owned()
        })
    }
}

/// Converts seconds, milliseconds or nanoseconds since 1970, told apart by their digits, to milliseconds.
pub(crate) fn unix_time(number: i64) -> Option<i64> {
    match number.checked_ilog10()? + 1 {
        10 => Some(number * 1000),
        13 => Some(number),
        19 => Some(number / 1_000_000),
        _ => None,
    }
}

/// Parses a duration with one unit.
pub(crate) fn ago(text: &str) -> Option<i64> {
    let unit = text.chars().last()?;
    let ms = match unit {
        's' => 1000,
        'm' => 60_000,
        'h' => 3_600_000,
        'd' => 86_400_000,
        _ => return None,
    };
    let number: i64 = text.strip_suffix(unit)?.parse().ok()?;
    number.checked_mul(ms).filter(|ms| *ms >= 0)
}

/// Parses a time, whose last parts may be missing.
pub(crate) fn since(text: &str) -> Option<i64> {
    const WHOLE: &str = "0000-00-00T00:00:00.000";
    let (time, zone) = match text.find(['Z', '+']) {
        Some(context) => text.split_at(context),
        None => (text, "Z"),
    };
    if !matches!(time.len(), 10 | 13 | 16 | 19 | 23) || !time.is_ascii() {
        return None;
    }
    time::timestamp(&format!("{time}{}{zone}", &WHOLE[time.len()..])).ok()
}

/// Returns the partitions `only` of a topic, or all if that is empty.
pub(crate) async fn partitions(
    cluster: &Cluster,
    topic: &str,
    only: &[i32],
) -> Result<Vec<(Str, i32)>, Error> {
    let topic = Str::copy_from(topic);
    let answer = cluster.metadata(Some(std::slice::from_ref(&topic))).await?;
    let found = answer.topics.into_iter().next().ok_or_else(|| no_such_topic(&topic))?;
    if found.error_code == ErrorCode::UnknownTopicOrPartition.code() {
        return Err(no_such_topic(&topic));
    }
    check(found.error_code, None)?;
    let known: Vec<i32> = found.partitions.iter().map(|it| it.partition_index).collect();
    if let Some(partition) = only.iter().find(|index| !known.contains(index)) {
        return Err(no_such_partition(&topic, *partition));
    }
    let wanted = known.into_iter().filter(|index| only.is_empty() || only.contains(index));
    Ok(wanted.map(|index| (topic.clone(), index)).collect())
}

pub(super) fn no_such_partition(topic: &str, partition: i32) -> Error {
    Error::Refused(format!(
        "topic {topic} has no partition {partition}; list its partitions with `ottla topic show`"
    ))
}

/// Returns the offsets of all these partitions, or fails with the cause.
pub(crate) async fn offsets(
    admin: &Admin,
    partitions: impl Iterator<Item = (Str, i32)>,
    timestamp: i64,
) -> Result<Partitions<i64>, Error> {
    Lookup::of(admin, partitions, timestamp, crate::TIMEOUT).await?.complete()
}

/// Returns the start offsets.
pub(crate) async fn begins(
    from: Begin,
    context: &Context<'_>,
    partitions: &[(Str, i32)],
    ends: &Partitions<i64>,
) -> Result<Partitions<i64>, Error> {
    let all = || partitions.iter().cloned();
    let now = context.admin.cluster().env().clock().wall_ms();
    let mut begins = match from {
        Begin::Beginning => return offsets(&context.admin, all(), BEGINNING).await,
        Begin::End => return Ok(ends.clone()),
        Begin::At(offset) => all().map(|partition| (partition, offset)).collect(),
        Begin::Last(count) => Box::pin(last(&context.admin, ends, count)).await?,
        Begin::Ago(ms) => offsets(&context.admin, all(), now.saturating_sub(ms).max(0)).await?,
        Begin::Since(ms) => offsets(&context.admin, all(), ms.max(0)).await?,
    };
    // No record is that new, or the offset does not exist.
    let oldest = offsets(&context.admin, all(), BEGINNING).await?;
    for (partition, begin) in &mut begins {
        let (Some(oldest), Some(end)) = (oldest.get(partition), ends.get(partition)) else {
            continue;
        };
        let is_time = matches!(from, Begin::Ago(_) | Begin::Since(_));
        *begin =
            if is_time && *begin < 0 { *end } else { (*begin).clamp(*oldest, *end.max(oldest)) };
    }
    Ok(begins)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_beginning_is_read_as_people_write_it() {
        let day = 1_582_934_400_000;
        let cases = [
            ("beginning", Begin::Beginning),
            ("start", Begin::Beginning),
            ("@1582934400", Begin::Since(day)),
            ("@1582934400000", Begin::Since(day)),
            ("@-2h", Begin::Ago(7_200_000)),
            ("17", Begin::At(17)),
            ("2020", Begin::At(2020)),
            ("-10", Begin::Last(10)),
            ("2h", Begin::Ago(7_200_000)),
            ("2020-02-29", Begin::Since(day)),
            ("2020-02-29T12:30", Begin::Since(day + 45_000_000)),
            ("2020-02-29T12:30+02:00", Begin::Since(day + 37_800_000)),
        ];
        for (text, expected) in cases {
            assert_eq!(text.parse(), Ok(expected), "{text}");
        }
        for bad in ["", "x", "5w", "@17", "2020-02-30", "h", "éééééé", "9223372036854775807d"]
        {
            assert!(bad.parse::<Begin>().is_err(), "{bad}");
        }
    }
}

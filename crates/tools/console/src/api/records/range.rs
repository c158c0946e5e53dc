//! Which offsets a request means.

use std::collections::BTreeMap;

use client_core::TopicPartition;
use web::url::Query;
use wire::Str;

use crate::call::Call;
use crate::error::Error;

/// Where reading begins.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum From {
    Earliest,
    /// The newest records first, and on into the past.
    Latest,
    /// Only what is written from now on.
    Live,
    Offset(i64),
    /// In ms since 1970.
    Time(i64),
}

impl From {
    pub(super) fn read(query: &Query) -> Result<Self, Error> {
        let at = || {
            let text = query.get("at").unwrap_or_default();
            text.parse()
                .map_err(|_| Error::bad_request(format!("at: '{text}' is not a valid number")))
        };
        Ok(match query.get("from").unwrap_or("latest") {
            "earliest" => Self::Earliest,
            "latest" | "" => Self::Latest,
            "live" => Self::Live,
            "offset" => Self::Offset(at()?),
            "time" => Self::Time(at()?),
            other => {
                let what = "earliest, latest, live, offset or time";
                return Err(Error::bad_request(format!("from: '{other}' is not {what}")));
            }
        })
    }
}

/// Offsets to read: from the first to before the second.
pub(super) type Ranges = BTreeMap<TopicPartition, (i64, i64)>;

const END: i64 = -1;
const START: i64 = -2;

/// The ranges of a topic, or of one partition, that a request means.
pub(super) async fn ranges(
    call: &Call,
    topic: &Str,
    partition: Option<i32>,
    from: From,
) -> Result<Ranges, Error> {
    let (ranges, failures) = available_ranges(call, topic, partition, from).await?;
    failures.into_values().next().map_or(Ok(ranges), Err)
}

/// Like [`ranges`], but fails only if no partition can be read, and returns the others' errors.
pub(super) async fn available_ranges(
    call: &Call,
    topic: &Str,
    partition: Option<i32>,
    from: From,
) -> Result<(Ranges, BTreeMap<i32, Error>), Error> {
    let partitions = call.cluster().partitions(topic, false).await?;
    let all = partitions.iter().map(|known| known.partition_index);
    let wanted: Vec<i32> = all.filter(|index| partition.is_none_or(|one| one == *index)).collect();
    if wanted.is_empty() {
        let which = partition.unwrap_or_default();
        return Err(Error::not_found(format!("topic {topic} has no partition {which}")));
    }
    let admin = call.admin();
    let keys: Vec<TopicPartition> = wanted.iter().map(|index| (topic.clone(), *index)).collect();
    let ends = admin.offsets(keys.clone(), END, true).await?;
    let starts = match from {
        From::Live => ends.clone(),
        From::Time(time) => admin.offsets(keys, time.max(0), true).await?,
        From::Earliest | From::Latest | From::Offset(_) => admin.offsets(keys, START, true).await?,
    };
    let (mut ranges, mut failures) = (Ranges::new(), BTreeMap::new());
    for ((at, end), start) in ends.into_iter().zip(starts.into_values()) {
        let range = match (from, start, end) {
            (_, Err(error), _) | (_, _, Err(error)) => {
                let Error { status, message } = error.into();
                failures.insert(at.1, Error::new(status, format!("{topic}-{}: {message}", at.1)));
                continue;
            }
            (From::Offset(offset), Ok(start), Ok(end)) => {
                (offset.clamp(start, end.max(start)), end)
            }
            // Nothing is that new.
            (_, Ok(..0), Ok(end)) => (end, end),
            (_, Ok(start), Ok(end)) => (start, end),
        };
        ranges.insert(at, range);
    }
    if ranges.is_empty()
        && let Some((_, error)) = failures.pop_first()
    {
        return Err(error);
    }
    Ok((ranges, failures))
}

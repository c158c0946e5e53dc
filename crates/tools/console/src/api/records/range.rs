//! Which offsets a request means.

use std::collections::BTreeMap;

use client_core::{OffsetResult, TopicPartition};
use sorting::CollectMap as _;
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
    let partitions = call.cluster().partitions(topic, false).await?;
    let all = partitions.iter().map(|known| known.partition_index);
    let wanted: Vec<i32> = all.filter(|index| partition.is_none_or(|one| one == *index)).collect();
    if wanted.is_empty() {
        let which = partition.unwrap_or_default();
        return Err(Error::not_found(format!("topic {topic} has no partition {which}")));
    }
    let admin = call.admin();
    let look_up = async |timestamp: i64| {
        let asked = wanted.iter().map(|index| ((topic.clone(), *index), timestamp)).collect();
        let found = admin.list_offsets(asked, true).await?;
        let found = found.into_iter().map(|(at, result)| Ok((at, result?)));
        found.collect::<Result<BTreeMap<TopicPartition, OffsetResult>, Error>>()
    };
    let ends = look_up(END).await?;
    let starts = match from {
        From::Live => ends.clone(),
        From::Time(time) => look_up(time.max(0)).await?,
        From::Earliest | From::Latest | From::Offset(_) => look_up(START).await?,
    };
    let ranges = ends.into_iter().map(|(at, end)| {
        let end = end.offset;
        let start = starts.get(&at).map_or(end, |start| match (from, start.offset) {
            (From::Offset(offset), start) => offset.clamp(start, end.max(start)),
            // Nothing is that new.
            (_, ..0) => end,
            (_, start) => start,
        });
        (at, (start, end))
    });
    Ok(ranges.collect_map())
}

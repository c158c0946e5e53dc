//! Reads the oldest unfinished records of a queue, or its dead letters, without acquiring them.

use broker_reports::{QueueRecordsReport, Report as _, StateRange};
use client_core::queue::{self, header};
use client_core::{Admin, BoxFuture, ConsumedRecord, Isolation, TopicPartition};
use sorting::SharedSort as _;
use wire::Str;

use crate::reader::{self, Reader};
use crate::settings::GROUP_RESOURCE;
use crate::{Error, Queue, parked};

/// A dead letter topic that queues share is searched this far in each partition.
const SCANNED_MAX: usize = 100_000;

pub struct Peeked {
    pub record: ConsumedRecord,
    /// Such as `ready`, `in flight` or `backing off`; for a dead letter, its cause. `None` if the
    /// broker does not say.
    pub state: Option<String>,
    /// The deliveries so far.
    pub attempts: Option<i16>,
}

/// Returns at most `max` unfinished records, the oldest first. If the broker does not report their
/// states, finished ones may be among them.
///
/// # Errors
/// The topics cannot be read.
pub fn peek<'a>(
    admin: &'a Admin,
    queue: &'a Queue,
    max: usize,
) -> BoxFuture<'a, Result<Vec<Peeked>, Error>> {
    Box::pin(async move {
        queue.check_complete()?;
        let isolation = match queue.settings.get("share.isolation.level") {
            Some("read_uncommitted") => Isolation::ReadUncommitted,
            _ => Isolation::ReadCommitted,
        };
        let (spans, mut all) = (reader::spans(admin, &queue.topic_names()).await?, Vec::new());
        for partition in queue.partitions.iter().filter(|partition| partition.depth > 0) {
            let at = (Str::copy_from(&partition.topic), partition.partition);
            let Some(span) = spans.get(&at) else { continue };
            let ranges = admin.cluster().retrying(|| states(admin, queue, &at)).await?;
            let start = span.start.max(partition.start_offset);
            let mut reader = Reader::new(admin, &at, start..span.end, isolation);
            let wanted = all.len() + max;
            while all.len() < wanted {
                let records = reader.next().await?;
                if records.is_empty() {
                    break;
                }
                for record in records {
                    let range = ranges.iter().flatten().find(|range| range.last >= record.offset);
                    let (state, attempts) = match range.filter(|it| it.first <= record.offset) {
                        Some(range) if range.state == StateRange::FINISHED => {
                            reader.skip_to(range.last + 1);
                            continue;
                        }
                        Some(range) => Some((range.state.clone(), range.attempts)),
                        None => ranges.as_ref().map(|_| ("ready".to_owned(), 0)),
                    }
                    .unzip();
                    all.push(Peeked { record, state, attempts });
                }
            }
            keep_oldest(&mut all, max);
        }
        Ok(all)
    })
}

/// Returns at most `max` dead letters, the oldest first.
///
/// # Errors
/// The queue keeps no dead letters, or they cannot be read.
pub fn peek_dead_letters<'a>(
    admin: &'a Admin,
    queue: &'a Queue,
    max: usize,
) -> BoxFuture<'a, Result<Vec<Peeked>, Error>> {
    Box::pin(async move {
        queue.check_complete()?;
        if queue.parks() {
            return parked::peek(admin, queue, max).await;
        }
        let mut all = Vec::new();
        for (at, span) in reader::spans(admin, &[queue.dead_letters_name()?]).await? {
            let mut reader = Reader::new(admin, &at, span, Isolation::ReadUncommitted);
            let (wanted, mut scanned) = (all.len() + max, 0);
            while all.len() < wanted && scanned < SCANNED_MAX {
                let mut records = reader.next().await?;
                if records.is_empty() {
                    break;
                }
                scanned += records.len();
                records
                    .retain(|it| header_text(it, header::GROUP).is_none_or(|it| it == queue.name));
                all.extend(records.into_iter().map(dead_letter));
            }
            keep_oldest(&mut all, max);
        }
        Ok(all)
    })
}

fn dead_letter(record: ConsumedRecord) -> Peeked {
    let cause = header_text(&record, header::MESSAGE).map(|message| match message {
        queue::REJECTED => "rejected",
        queue::DELIVERY_LIMIT => "delivery limit",
        queue::EXPIRED => "expired",
        queue::INVALID_HEADER => "invalid header",
        other => other,
    });
    let attempts = header_text(&record, header::DELIVERY_COUNT).and_then(|text| text.parse().ok());
    Peeked { state: cause.map(str::to_owned), attempts, record }
}

/// The last header of a name counts, because the broker appends its own.
pub(crate) fn header_text<'a>(record: &'a ConsumedRecord, name: &str) -> Option<&'a str> {
    let header = record.headers.iter().rfind(|header| header.key == name.as_bytes())?;
    str::from_utf8(header.value.as_deref()?).ok()
}

pub(crate) fn keep_oldest(all: &mut Vec<Peeked>, max: usize) {
    all.shared_sort_by_key(|peeked| peeked.record.timestamp);
    all.truncate(max);
}

/// Asks a partition's leader. Offsets outside the ranges were never delivered.
async fn states(
    admin: &Admin,
    queue: &Queue,
    (topic, partition): &TopicPartition,
) -> Result<Option<Vec<StateRange>>, client_core::Error> {
    let partitions = admin.cluster().partitions(topic, false).await?;
    let leader = partitions.iter().find(|it| it.partition_index == *partition);
    let connection = admin.cluster().broker(leader.map_or(-1, |it| it.leader_id)).await?;
    let keys = vec![Str::from(format!("{}{partition}:{topic}", QueueRecordsReport::KEY))];
    let entries = connection.configs(GROUP_RESOURCE, queue.group(), keys).await?;
    let entries = Vec::from_iter(entries.into_iter().filter_map(|it| Some((it.name, it.value?))));
    Ok(QueueRecordsReport::decode(&entries)?.map(|report| report.ranges))
}

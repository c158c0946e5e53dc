//! Reports the states of a share partition's first records, for `ottla queue peek`.
//!
//! DescribeConfigs on a group returns them if `ottla.queue.records:PARTITION:TOPIC` is the only
//! requested key.

use broker_reports::{QueueRecordsReport, Report as _, StateRange};
use requests::{Operation, Resource};
use share::ShareKey;
use share::partition::RecordState;
use share::queue::Status;
use wire::Str;

use super::Served;
use super::scan::scan;
use crate::Entries;
use crate::request::Request;
use crate::share::partition::{Access, Phase};

/// The maximum number of records that one peek shows.
const RECORDS_MAX: usize = 1_000;
const FINISHED: &str = StateRange::FINISHED;

type Range = (i64, i64, i16, &'static str);

/// `None` if `argument` is not `PARTITION:TOPIC`.
pub(crate) fn record_states(request: &Request, group: &Str, argument: &str) -> Option<Entries> {
    let (partition, topic) = argument.split_once(':')?;
    // Tenant name mapping does not cover the topic name embedded in this key.
    let stored = request.access.tenant().map(|tenant| tenant.stored(topic));
    let topic = stored.as_deref().unwrap_or(topic);
    let ranges = || {
        request.may_unlogged(Operation::Describe, Resource::Topic(topic)).then_some(())?;
        let shared = request.broker.shares.get(&ShareKey {
            group_id: group.clone(),
            topic_id: request.image.topics.id(topic)?,
            partition: partition.parse().ok()?,
        })?;
        if let Phase::Active(machine) = &shared.lock().phase {
            return Some(machine.runs().map(of_share_group).collect());
        }
        let scanned = |served: &mut Served| {
            // Without consumers, the records may not have been scanned yet.
            _ = scan(&shared, served, RECORDS_MAX);
            of_queue(served)
        };
        match shared.with_queue(&request.broker, scanned) {
            Access::Done(ranges) => Some(ranges),
            Access::Loading | Access::Refused(_) => None,
        }
    };
    let Some(ranges) = ranges() else { return Some(Entries::new()) };
    let range = |(first, last, attempts, state): Range| StateRange {
        first,
        last,
        attempts,
        state: state.to_owned(),
    };
    Some(QueueRecordsReport { ranges: ranges.into_iter().map(range).collect() }.encode())
}

fn of_share_group((first, last, state, attempts): (i64, i64, RecordState, i16)) -> Range {
    let state = match state {
        RecordState::Available => "ready",
        RecordState::Acquired => "in flight",
        RecordState::Acknowledged | RecordState::Archived | RecordState::Parked => FINISHED,
    };
    (first, last, attempts, state)
}

fn of_queue(Served { machine, .. }: &Served) -> Vec<Range> {
    let (mut ranges, mut next) = (Vec::new(), machine.start_offset());
    let finished = |first: i64, end: i64| (first < end).then_some((first, end - 1, 0, FINISHED));
    let loading_offset = machine.loading_offset();
    let known = machine.records().take_while(|(at, ..)| loading_offset.is_none_or(|end| *at < end));
    for (count, (offset, status, attempts)) in known.enumerate() {
        if count == RECORDS_MAX {
            return ranges;
        }
        let state = match status {
            Status::Blocked => "behind its key",
            Status::Delayed => "delayed",
            Status::BackingOff => "backing off",
            Status::Ready => "ready",
            Status::Acquired => "in flight",
            Status::Dead(_) => "dead-lettering",
        };
        ranges.extend(finished(next, offset));
        ranges.push((offset, offset, attempts, state));
        next = offset + 1;
    }
    ranges.extend(finished(next, loading_offset.unwrap_or_else(|| machine.scan_offset())));
    let ahead =
        machine.finished_ahead().take(if loading_offset.is_some() { 0 } else { RECORDS_MAX });
    ranges.extend(ahead.map(|(first, last)| (first, last, 0, FINISHED)));
    ranges
}

//! Processes the responses of leaders: acquired records, and the results of acknowledgements.

use std::time::Duration;

use env::Env;
use sorting::CollectMap as _;
use tokio::sync::mpsc;
use wire::messages::share_fetch_response::{AcquiredRecords, PartitionData};
use wire::messages::{ShareAcknowledgeResponse, ShareFetchRequest, ShareFetchResponse};
use wire::{ApiKey, ErrorCode, Records, Str};

use super::acknowledgements::{OfPartition, Waiting};
use super::session::Session;
use super::{AcknowledgeType, Acknowledged, ShareConsumer};
use crate::connection::Connection;
use crate::consumer::config::ConsumerConfig;
use crate::consumer::fetched::Fetched;
use crate::consumer::offsets::TopicPartition;
use crate::consumer::record::ConsumedRecord;
use crate::error::{Error, check};

/// A request to a leader.
pub(super) struct LeaderRequest {
    pub(super) leader: i32,
    /// The acknowledgements in the request.
    pub(super) sent: Waiting,
    pub(super) request: ShareFetchRequest,
    pub(super) timeout: Duration,
    /// The pause after a failure that has neither records nor results for the caller.
    pub(super) backoff: Duration,
}

/// The response of a leader.
pub(super) struct Answer {
    leader: i32,
    sent: Waiting,
    response: Result<ShareFetchResponse, Error>,
}

impl LeaderRequest {
    pub(super) async fn ask(self, env: Env, connection: Connection, sender: mpsc::Sender<Answer>) {
        let Self { leader, sent, request, timeout, backoff } = self;
        let response = match connection.version(ApiKey::ShareFetch, i16::MAX) {
            Ok(version) => connection.call_version(&request, version, timeout).await,
            Err(error) => Err(error),
        };
        if sent.is_empty() && !response.as_ref().is_ok_and(is_progress) {
            env.sleep(backoff).await;
        }
        // The consumer may have been dropped.
        let _ = sender.send(Answer { leader, sent, response }).await;
    }
}

fn is_progress(response: &ShareFetchResponse) -> bool {
    let mut partitions = response.responses.iter().flat_map(|topic| &topic.partitions);
    (response.error_code == 0 && is_flawless(response))
        || partitions.any(|it| !it.acquired_records.is_empty())
}

fn result(
    (partition, offsets): (TopicPartition, OfPartition),
    error: Option<Error>,
) -> Acknowledged {
    // Acknowledgements of gaps are not reported to the caller.
    let offsets = offsets.into_iter().filter(|(_, kind)| *kind != AcknowledgeType::Gap);
    let offsets = offsets.map(|(offset, _)| offset).collect();
    Acknowledged { partition, offsets, result: error.map_or(Ok(()), Err) }
}

/// Returns the results for acknowledgements that can no longer be sent.
pub(super) fn lost(sent: Waiting) -> impl Iterator<Item = Acknowledged> {
    let gone = || Error::refused(ErrorCode::ShareSessionNotFound.code(), None);
    sent.into_iter().map(move |one| result(one, Some(gone())))
}

impl ShareConsumer {
    /// Processes the response to a fetch.
    pub(super) fn take_answer(&mut self, answer: Answer) -> Result<(), Error> {
        let Answer { leader, mut sent, response } = answer;
        let Some(session) = self.sessions.get_mut(&leader) else { return Ok(()) };
        session.is_waiting = false;
        let checked = response.and_then(|response| {
            check_session(response.error_code, response.error_message.as_deref()).map(|()| response)
        });
        let response = match checked {
            Ok(response) => response,
            Err(error) => {
                self.log_retry(leader, &error);
                self.begin_anew(leader);
                self.note_lost(sent);
                return if error.may_pass() || is_of_session(&error) { Ok(()) } else { Err(error) };
            }
        };
        session.advance();
        let names = self.ids();
        if is_flawless(&response) {
            self.retries.remove(&leader);
        }
        let mut failed = Ok(());
        for topic in response.responses {
            let Some(name) = names.iter().find(|(_, id)| **id == topic.topic_id) else { continue };
            let name = name.0.clone();
            for partition in topic.partitions {
                let at = (name.clone(), partition.partition_index);
                if let Some(offsets) = sent.remove(&at) {
                    let message = partition.acknowledge_error_message.as_deref();
                    let error = check(partition.acknowledge_error_code, message).err();
                    self.note_if_any(result((at, offsets), error));
                }
                let read = self.take_partition(leader, &name, partition);
                failed = failed.and(read);
            }
        }
        // If the response does not contain a partition, its acknowledgements succeeded.
        for one in sent {
            self.note_if_any(result(one, None));
        }
        failed
    }

    fn note_if_any(&mut self, result: Acknowledged) {
        if !result.offsets.is_empty() {
            self.note(result);
        }
    }

    /// Makes the next fetch open a new session.
    fn begin_anew(&mut self, leader: i32) {
        if let Some(session) = self.sessions.get_mut(&leader) {
            *session = Session::new(session.connection.clone());
        }
        self.topics.stale(self.cluster.env().now() + self.config.retry_backoff);
    }

    fn take_partition(
        &mut self,
        leader: i32,
        name: &Str,
        partition: PartitionData,
    ) -> Result<(), Error> {
        let index = partition.partition_index;
        match check(partition.error_code, partition.error_message.as_deref()) {
            Ok(()) => {}
            Err(error) if error.may_pass() => {
                self.log_retry(leader, &format_args!("{name}-{index}: {error}"));
                self.topics.stale(self.cluster.env().now() + self.config.retry_backoff);
                return Ok(());
            }
            Err(error) => return Err(error),
        }
        let Delivered { records, missing, failed } = Delivered::read(name, partition, &self.config);
        self.ready.extend(records);
        if !missing.is_empty() {
            self.waiting.entry((name.clone(), index)).or_default().extend(missing);
        }
        failed.map_or(Ok(()), Err)
    }

    /// Processes the response to a request with acknowledgements only.
    pub(super) fn take_settled(
        &mut self,
        leader: i32,
        mut sent: Waiting,
        response: Result<ShareAcknowledgeResponse, Error>,
    ) {
        let checked = response.and_then(|response| {
            check_session(response.error_code, response.error_message.as_deref()).map(|()| response)
        });
        let response = match checked {
            Ok(response) => response,
            Err(error) => {
                tracing::debug!("failed to acknowledge records on broker {leader}: {error}");
                self.begin_anew(leader);
                self.note_lost(sent);
                return;
            }
        };
        if let Some(session) = self.sessions.get_mut(&leader) {
            session.advance();
        }
        let names = self.ids();
        for topic in response.responses {
            let Some(name) = names.iter().find(|(_, id)| **id == topic.topic_id) else { continue };
            for partition in topic.partitions {
                let at = (name.0.clone(), partition.partition_index);
                let Some(offsets) = sent.remove(&at) else { continue };
                let error = check(partition.error_code, partition.error_message.as_deref()).err();
                self.note_if_any(result((at, offsets), error));
            }
        }
        for one in sent {
            self.note_if_any(result(one, None));
        }
    }
}

/// What a member has acquired in one partition.
#[derive(Default)]
pub(super) struct Delivered {
    pub(super) records: Vec<ConsumedRecord>,
    /// The acknowledgements for acquired offsets without a readable record.
    pub(super) missing: OfPartition,
    /// Why not all records could be read.
    pub(super) failed: Option<Error>,
}

impl Delivered {
    pub(super) fn read(name: &Str, partition: PartitionData, config: &ConsumerConfig) -> Self {
        let Some(first) = partition.acquired_records.first() else { return Self::default() };
        let Records::Bytes(bytes) = partition.records else { return Self::default() };
        let mut fetched = Fetched::new(bytes, first.first_offset, None);
        let mut acquired = Acquired::new(partition.acquired_records);
        let mut records = Vec::new();
        let failed = loop {
            match fetched.next((name, partition.partition_index), config) {
                Ok((Some(mut record), _)) => {
                    if let Some(count) = acquired.reach(record.offset) {
                        record.delivery_count = Some(count);
                        records.push(record);
                    }
                }
                Ok((None, _)) => break None,
                Err(error) => break Some(error),
            }
        };
        // Another member may be able to read the other records.
        let rest = if failed.is_some() { AcknowledgeType::Release } else { AcknowledgeType::Gap };
        acquired.finish();
        let missing = acquired.missing.into_iter().map(|offset| (offset, rest)).collect_map();
        Self { records, missing, failed }
    }
}

/// Checks the error code of a whole response. Apache Kafka does not say which limit was reached.
pub(super) fn check_session(code: i16, message: Option<&str>) -> Result<(), Error> {
    let limit = "the broker has reached group.share.max.share.sessions";
    check(
        code,
        message.or_else(|| (code == ErrorCode::ShareSessionLimitReached.code()).then_some(limit)),
    )
}

/// Whether no partition of a response has an error.
pub(super) fn is_flawless(response: &ShareFetchResponse) -> bool {
    response.responses.iter().flat_map(|topic| &topic.partitions).all(|it| it.error_code == 0)
}

pub(super) fn is_of_session(error: &Error) -> bool {
    matches!(
        error,
        Error::Refused {
            code: ErrorCode::ShareSessionNotFound
                | ErrorCode::InvalidShareSessionEpoch
                | ErrorCode::ShareSessionLimitReached,
            ..
        }
    )
}

/// Iterates over the ranges of acquired offsets, in parallel with the received records.
struct Acquired {
    ranges: std::vec::IntoIter<AcquiredRecords>,
    now: Option<AcquiredRecords>,
    /// The first offset that was not processed yet.
    next: i64,
    /// Acquired offsets without a record.
    missing: Vec<i64>,
}

/// More offsets than a leader sends at a time. For offsets beyond this limit, the locks expire.
const MISSING_MAX: usize = 1 << 20;

impl Acquired {
    fn new(ranges: Vec<AcquiredRecords>) -> Self {
        let mut ranges = ranges.into_iter();
        let now = ranges.next();
        let next = now.as_ref().map_or(0, |range| range.first_offset);
        Self { ranges, now, next, missing: Vec::new() }
    }

    /// Advances to an offset. Returns the delivery count of its record if it was acquired.
    fn reach(&mut self, offset: i64) -> Option<i16> {
        loop {
            let (first, last, count) = {
                let now = self.now.as_ref()?;
                (now.first_offset, now.last_offset, now.delivery_count)
            };
            if offset < first {
                return None;
            }
            self.miss_until(offset.min(last.saturating_add(1)));
            if offset <= last {
                self.next = offset + 1;
                return Some(count);
            }
            self.begin_next();
        }
    }

    fn miss_until(&mut self, end: i64) {
        let room = MISSING_MAX.saturating_sub(self.missing.len());
        self.missing.extend((self.next..end).take(room));
        self.next = self.next.max(end);
    }

    fn begin_next(&mut self) {
        self.now = self.ranges.next();
        self.next = self.now.as_ref().map_or(self.next, |range| range.first_offset);
    }

    /// Advances to the end of the last range.
    fn finish(&mut self) {
        while let Some(now) = &self.now {
            self.miss_until(now.last_offset.saturating_add(1));
            self.begin_next();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn range(first_offset: i64, last_offset: i64, delivery_count: i16) -> AcquiredRecords {
        AcquiredRecords { first_offset, last_offset, delivery_count, ..AcquiredRecords::default() }
    }

    #[test]
    fn records_are_taken_where_they_were_acquired() {
        let mut acquired = Acquired::new(vec![range(2, 4, 1), range(8, 9, 3)]);
        let counts: Vec<Option<i16>> =
            [0, 2, 4, 5, 9, 10].into_iter().map(|offset| acquired.reach(offset)).collect();
        assert_eq!(counts, [None, Some(1), Some(1), None, Some(3), None]);
        acquired.finish();
        assert_eq!(acquired.missing, [3, 8]);
    }

    #[test]
    fn acquired_offsets_without_records_are_bounded() {
        let mut acquired = Acquired::new(vec![range(0, i64::MAX, 1)]);
        acquired.finish();
        assert_eq!(acquired.missing.len(), MISSING_MAX);
    }
}

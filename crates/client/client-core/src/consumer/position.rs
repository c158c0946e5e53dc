//! The positions of a consumer in its partitions.

use std::collections::BTreeMap;
use std::time::Duration;

use env::Instant;
use wire::extension::Extension as _;
use wire::extensions::SearchResponse;
use wire::messages::fetch_response::PartitionData;
use wire::offset_spec::{EARLIEST, LATEST};
use wire::{ErrorCode, Records, Str};

use super::Consumer;
use super::config::{Isolation, OffsetReset};
use super::fetch::{Answer, LeaderFetch, PartitionFetch};
use super::fetched::Fetched;
use super::offsets::{self, TopicPartition};
use super::partition::Room;
use super::record::{ConsumedRecord, PartitionRecords};
use crate::error::{Error, check};
use crate::read_replicas::Redirect;

/// The shortest time that a leader may hold a fetch while paused partitions have records.
const PAUSED_WAIT_MIN: Duration = Duration::from_millis(2);

/// The next fetch from one leader.
#[derive(Default)]
struct FetchPlan {
    partitions: LeaderFetch,
    /// True if one of these partitions gets a response at once.
    is_behind: bool,
    /// True if another partition of the leader has records to return, and is fetched after that.
    is_draining: bool,
    /// The last time that a partition of the leader was paused before its end.
    paused: Option<Instant>,
}

impl Consumer {
    /// Returns records that were fetched already.
    pub(super) fn take_ready(&mut self) -> Result<Vec<ConsumedRecord>, Error> {
        self.take_at_most(self.config.poll_records_max)
    }

    pub(super) fn take_at_most(&mut self, count: usize) -> Result<Vec<ConsumedRecord>, Error> {
        let mut records = Vec::new();
        let mut room = Room { records: count, bytes: self.config.poll_bytes_max };
        let first = self.next_to_serve.take().unwrap_or_default();
        for from in [first, TopicPartition::default()] {
            for (at, state) in self.assigned.range_mut(from..) {
                // A long-lived consumer refills partitions early, so they have to take turns.
                if room.is_used_up() {
                    self.next_to_serve = self.is_long_lived.then(|| at.clone());
                    return Ok(records);
                }
                match state.take_into((&at.0, at.1), &self.config, &mut records, &mut room) {
                    Ok(()) => {}
                    // The records before the error are returned first. The next call returns the
                    // error.
                    Err(_) if !records.is_empty() => return Ok(records),
                    Err(error) => {
                        state.fetched = None;
                        return Err(error);
                    }
                }
            }
        }
        Ok(records)
    }

    /// Returns records that were fetched already, by partition.
    pub(super) fn take_partitions(&mut self) -> Result<Vec<PartitionRecords>, Error> {
        let mut taken = Vec::new();
        for (at, state) in &mut self.assigned {
            let (Some(fetched), None) = (&mut state.fetched, state.paused_since) else { continue };
            let (records, next_offset) = match fetched.take((&at.0, at.1), &self.config) {
                Ok(next) => next,
                Err(_) if !taken.is_empty() => break,
                Err(error) => {
                    state.fetched = None;
                    self.failed_partition = Some(at.clone());
                    return Err(error);
                }
            };
            let leader_epoch = fetched.leader_epoch();
            let has_holes = std::mem::take(&mut fetched.has_holes);
            state.advance(next_offset);
            taken.push(PartitionRecords {
                partition: at.clone(),
                records,
                next_offset,
                leader_epoch,
                has_holes,
            });
        }
        Ok(taken)
    }

    /// After an error of [`Consumer::poll_partitions`], returns the partition that could not be
    /// read, if the error concerns only that one. The caller can pause it, and read the others.
    pub fn take_failed_partition(&mut self) -> Option<TopicPartition> {
        self.failed_partition.take()
    }

    /// Treats the positions in a topic that was deleted and created again as out of range. They may
    /// be valid offsets there, and the records before them would be skipped.
    /// In a topic that is back from the trash, the consumer continues where it was.
    pub(super) fn reset_recreated(&mut self) {
        let appeared = self.topics.take_appeared();
        if appeared.is_empty() {
            return;
        }
        self.replicas.retain(|at| !appeared.contains_key(&at.0));
        for (at, state) in &mut self.assigned {
            let Some(&(last, id)) = appeared.get(&at.0) else { continue };
            if state.is_default_reset {
                // The offsets of a deleted topic are hidden.
                state.restart(None, None);
            }
            if last == id {
                continue;
            }
            state.leave_topic(last);
            if self.topics.was_replaced(id) {
                state.return_to_topic(id);
            } else if self.is_long_lived && state.position.or(state.resume_at).is_some() {
                state.restart(None, Some(self.config.offset_reset));
            }
        }
    }

    /// Returns whether a topic was restored after this consumer had seen another one of its name.
    pub fn has_returned(&self, topic: &Str) -> bool {
        self.topic_id(topic).is_some_and(|id| self.topics.was_replaced(id))
    }

    /// Continues at the group's offset, or without one as `auto.offset.reset` says.
    pub fn seek_to_committed(&mut self, partition: &TopicPartition) {
        if let Some(state) = self.assigned.get_mut(partition) {
            state.restart(None, None);
        }
    }

    /// Finds the start offsets of partitions without a position.
    pub(super) async fn find_positions(&mut self) -> Result<(), Error> {
        if self.retry_at(self.cluster.env().now()).is_some() {
            return Ok(());
        }
        let lost = self.assigned.iter().filter(|(_, state)| state.position.is_none());
        let fresh: Vec<TopicPartition> =
            lost.filter(|(_, state)| state.reset.is_none()).map(|(at, _)| at.clone()).collect();
        if !fresh.is_empty() {
            let found = match &self.config.group_id {
                Some(group) => offsets::committed(&self.cluster, group, &fresh).await,
                None => Ok(BTreeMap::new()),
            };
            let Some(found) = self.or_later(found)? else { return Ok(()) };
            for at in fresh {
                let Some(state) = self.assigned.get_mut(&at) else { continue };
                state.position = found.get(&at).map(|found| found.offset);
                state.epoch =
                    found.get(&at).map(|found| found.leader_epoch).filter(|epoch| *epoch >= 0);
                if state.resume_at > state.position {
                    state.restart(state.resume_at, None);
                }
                if state.position.is_none() {
                    state.is_default_reset = true;
                    state.reset = Some(self.config.offset_reset);
                }
            }
        }
        let mut ends: BTreeMap<(i32, i64), Vec<TopicPartition>> = BTreeMap::new();
        for (at, state) in self.assigned.iter().filter(|(_, state)| state.position.is_none()) {
            let timestamp = match state.reset {
                Some(OffsetReset::Earliest) => EARLIEST,
                Some(OffsetReset::Latest) => LATEST,
                Some(OffsetReset::None) => {
                    return Err(Error::NoOffset(format!("{}-{}", at.0, at.1)));
                }
                None => continue,
            };
            if let Some((leader, _)) = self.topics.leader(at) {
                ends.entry((leader, timestamp)).or_default().push(at.clone());
            }
        }
        for ((leader, timestamp), partitions) in ends {
            let about = (timestamp, self.config.isolation);
            let found = offsets::list_offsets(&self.cluster, leader, &partitions, about).await;
            let Some(found) = self.or_later(found)? else { return Ok(()) };
            for (at, offset) in found {
                let Some(offset) = self.or_later(offset)? else { continue };
                if let Some(state) = self.assigned.get_mut(&at) {
                    state.complete_reset(offset);
                }
            }
        }
        Ok(())
    }

    /// Converts a temporary error to `None` and schedules a new metadata request.
    pub(super) fn or_later<T>(&mut self, result: Result<T, Error>) -> Result<Option<T>, Error> {
        match result {
            Ok(found) => Ok(Some(found)),
            Err(error) if error.may_pass() => {
                self.retries.failed(self.cluster.env().now(), format_args!("reading: {error}"));
                self.later();
                Ok(None)
            }
            Err(error) => Err(error),
        }
    }

    fn later(&mut self) {
        let when = self.cluster.env().now() + self.config.retry_backoff;
        self.topics.stale(when);
        self.fetch_not_before = when + Duration::from_millis(1);
    }

    /// Returns when the fetch backoff ends; `None` if fetches can be sent now.
    pub(super) fn retry_at(&self, now: Instant) -> Option<Instant> {
        Some(self.fetch_not_before).filter(|when| *when > now)
    }

    /// Sends the next fetch to each broker that can take one.
    pub(super) fn send_fetches(&mut self) {
        let now = self.cluster.env().now();
        if self.retry_at(now).is_some() {
            return;
        }
        self.replicas.retain(|at| self.assigned.contains_key(at));
        // A fetch that waits for idle partitions delays the leader's other partitions.
        for (broker, plan) in self.plan_fetches(now) {
            if plan.partitions.is_empty() || (plan.is_draining && !plan.is_behind) {
                continue;
            }
            let wait = match plan.paused {
                _ if plan.partitions.values().any(|wanted| wanted.needs_answer) => Duration::ZERO,
                Some(since) => (now.duration_since(since) / 2).max(PAUSED_WAIT_MIN),
                None => Duration::MAX,
            };
            let wait = wait.min(self.config.fetch_wait_max);
            self.fetches.ask(&self.config, broker, plan.partitions, self.replicas.rack(now), wait);
        }
    }

    /// Groups the partitions by the broker to fetch them from.
    fn plan_fetches(&self, now: Instant) -> BTreeMap<i32, FetchPlan> {
        let mut plans: BTreeMap<i32, FetchPlan> = BTreeMap::new();
        for (at, state) in &self.assigned {
            let (Some(offset), Some(topic), Some((leader, leader_epoch))) =
                (state.position, self.topics.get(&at.0), self.topics.leader(at))
            else {
                continue;
            };
            let is_end_known = state.end_offset.is_some() && state.end_epoch == leader_epoch;
            let follower = self.replicas.follower(at, leader_epoch).filter(|_| is_end_known);
            let source = follower.unwrap_or(leader);
            // A new source may hold a fetch that lacks the partition, which must not wait for that.
            let is_new = !is_end_known || state.is_at_follower != (source != leader);
            let is_behind = state.lag() != Some(0) || is_new;
            let wanted = PartitionFetch {
                topic_id: topic.id,
                offset,
                leader_epoch,
                needs_answer: self.is_long_lived && is_new,
                is_behind,
                is_follower: source != leader,
            };
            // The follower is still read while the leader is asked again, so no record is delayed.
            if wanted.is_follower
                && self.replicas.is_expired(at, now)
                && state.paused_since.is_none()
                && state.fetched.is_none()
                && self.fetches.is_available(leader, now)
            {
                let renewal = PartitionFetch {
                    needs_answer: false,
                    is_behind: false,
                    is_follower: false,
                    ..wanted
                };
                plans.entry(leader).or_default().partitions.insert(at.clone(), renewal);
            }
            if !self.fetches.is_available(source, now) {
                continue;
            }
            let plan = plans.entry(source).or_default();
            if state.paused_since.is_some() {
                plan.paused = plan.paused.max(state.paused_since.filter(|_| is_behind));
            } else if state.fetched.is_some() {
                plan.is_draining = true;
            } else if !(self.is_long_lived && state.needs_validation(leader_epoch)) {
                plan.partitions.insert(at.clone(), wanted);
                plan.is_behind |= is_behind;
            }
        }
        plans
    }

    /// Stores the records of a response.
    pub(super) fn store_records(&mut self, answer: Answer) -> Result<(), Error> {
        let checked = answer
            .response
            .and_then(|response| check(response.error_code, None).map(|()| response));
        if let Err(error) = &checked
            && answer.asked.values().any(|it| it.is_follower)
        {
            self.fall_back(error);
            return Ok(());
        }
        let Some(response) = self.or_later(checked)? else { return Ok(()) };
        let mut partitions = response.responses.iter().flat_map(|topic| &topic.partitions);
        if partitions.all(|partition| partition.error_code == 0) {
            self.retries.succeeded();
        }
        for topic in response.responses {
            let name = answer.asked.iter().find_map(|((name, _), wanted)| {
                let same = if topic.topic.is_empty() {
                    wanted.topic_id == topic.topic_id
                } else {
                    *name == topic.topic
                };
                same.then(|| name.clone())
            });
            let Some(name) = name else { continue };
            for partition in topic.partitions {
                let at = (name.clone(), partition.partition_index);
                let Some(asked) = answer.asked.get(&at) else { continue };
                match check(partition.error_code, None) {
                    Ok(()) => self.store_end(&at, asked, &partition),
                    Err(error) if asked.is_follower => {
                        self.fall_back(&error);
                        continue;
                    }
                    Err(_) => {}
                }
                if let Err(error) = self.store_partition(&at, asked, partition) {
                    self.failed_partition = Some(at);
                    return Err(error);
                }
            }
        }
        Ok(())
    }

    /// Handles a follower's error. If the error is real, the leader returns it too.
    fn fall_back(&mut self, error: &Error) {
        self.replicas.fall_back(error, self.cluster.env().now());
        self.later();
    }

    /// Stores the end offset of a partition, and its leader's choice of a follower.
    fn store_end(&mut self, at: &TopicPartition, asked: &PartitionFetch, data: &PartitionData) {
        let Some(state) = self.assigned.get_mut(at) else { return };
        let (leader_epoch, high_watermark) = (asked.leader_epoch, data.high_watermark);
        let end = match self.config.isolation {
            Isolation::ReadCommitted => data.last_stable_offset,
            Isolation::ReadUncommitted => high_watermark,
        };
        if !asked.is_follower {
            self.has_new_lag |= state.end_offset.is_none();
            (state.end_offset, state.end_epoch) = (Some(end), leader_epoch);
            state.is_at_follower &= data.preferred_read_replica >= 0;
            let redirect =
                Redirect { broker: data.preferred_read_replica, leader_epoch, high_watermark };
            self.replicas.reached(at, asked.offset);
            self.replicas.redirect(at.clone(), redirect, self.cluster.env().now());
        } else if state.end_epoch == leader_epoch {
            state.end_offset = state.end_offset.map(|known| known.max(end));
            state.is_at_follower = true;
            self.replicas.reached(at, high_watermark);
        }
    }

    fn store_partition(
        &mut self,
        at: &TopicPartition,
        asked: &PartitionFetch,
        data: PartitionData,
    ) -> Result<(), Error> {
        // A rebalance or a seek may have happened since the request.
        let Some(state) = self.assigned.get_mut(at) else { return Ok(()) };
        let Some(position) = state.position.filter(|it| *it == asked.offset) else { return Ok(()) };
        match ErrorCode::from_code(data.error_code) {
            Some(ErrorCode::None) => {
                if let Some(searched) = SearchResponse::from_tags(&data.unknown_tagged_fields) {
                    let batches = crate::raw_fetch::batches(&data);
                    state.fetched =
                        Some(Fetched::searched(batches, position, searched?.next_offset));
                } else if let Some(Records::Bytes(bytes)) = data.records
                    && !bytes.is_empty()
                {
                    state.fetched = Some(Fetched::new(bytes, position, data.aborted_transactions));
                    state.validated = Some(asked.leader_epoch);
                }
                Ok(())
            }
            Some(ErrorCode::OffsetOutOfRange) => {
                state.reset_out_of_range(at, position, &self.config)
            }
            // This error returns each time, although its code counts as retriable.
            Some(code @ ErrorCode::CorruptMessage) => {
                let message = format!(
                    "Encountered corrupt message when fetching offset {position} for \
                     topic-partition {}-{}",
                    at.0, at.1
                );
                Err(Error::Refused { code, message })
            }
            _ => self.or_later(check(data.error_code, None)).map(drop),
        }
    }
}

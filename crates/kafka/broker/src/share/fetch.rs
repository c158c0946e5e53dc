//! Fetching for a share group: waits until there are records to acquire (kafka-semantics 166).

use std::cmp::Reverse;
use std::sync::{Arc, LazyLock};
use std::time::Duration;

use metadata::Image;
use replication::{Parked, Partition, ReadAsk, ReadError, ReadOutcome, Visibility};
use share::partition::{AbortedTransaction, Acquire, AcquireMode, AcquiredRange, Fetched};
use share::session::{SessionKey, TopicIdPartition};
use wire::extensions::share_locks::PartitionLocks;
use wire::{ErrorCode, FileRange, Records, Str};

use super::handover::POLL_INTERVAL;
use super::partition::{Access, Kind, SharedPartition};
use super::queue::{Delivery, Wanted};
use super::settings::GroupSettings;
use super::walk::{Walked, walk};
use crate::authorization::may_read;
use crate::error_map;
use crate::request::Request;

/// How long a zero-wait fetch still waits for a queue that is loading or scanning, so that an empty
/// response means that there are no records.
const PENDING_WAIT: Duration = Duration::from_secs(3);

/// The wait of a fetch without a timeout that may have missed a change of metadata.
const OUTDATED_WAIT: Duration = Duration::from_millis(100);

/// How long a member that asks for its locks waits for a handover, before it has to ask again.
const HANDOVER_WAIT: Duration = Duration::from_millis(500);

/// The request of a member.
pub(crate) struct FetchAsk {
    pub(crate) group_id: Str,
    pub(crate) member: Str,
    /// The partitions, in the order in which they are read.
    pub(crate) partitions: Vec<TopicIdPartition>,
    pub(crate) max_records: i64,
    /// Records above the limit are never acquired.
    pub(crate) has_record_limit: bool,
    /// The number of records per acquired range.
    pub(crate) batch_size: i32,
    pub(crate) min_bytes: i64,
    pub(crate) max_bytes: u64,
    /// Without one, a change of metadata or the failure of any partition ends the wait.
    pub(crate) max_wait: Option<Duration>,
    pub(crate) settings: GroupSettings,
    /// The member takes its locks along to a new leader.
    pub(crate) keeps_locks: bool,
}

/// The result for a partition.
pub(crate) enum Found {
    /// Records, and the offsets that the member has acquired.
    Records(Records, Vec<AcquiredRange>),
    /// There is nothing to acquire.
    Nothing,
    /// The partition cannot be read.
    Failed(ErrorCode),
}

impl Found {
    pub(crate) fn has_records(&self) -> bool {
        matches!(self, Self::Records(..))
    }
}

pub(super) struct Fetch<'a> {
    request: &'a Request,
    ask: &'a FetchAsk,
    settings: &'a GroupSettings,
    targets: Vec<Target>,
}

struct Target {
    partition: TopicIdPartition,
    shared: Result<Arc<SharedPartition>, ErrorCode>,
}

impl FetchAsk {
    /// Acquires records, and waits if there are none.
    pub(crate) async fn fetch(
        &self,
        request: &mut Request,
    ) -> (Vec<(TopicIdPartition, Found)>, Vec<PartitionLocks>) {
        static NO_IMAGE: LazyLock<Arc<Image>> = LazyLock::new(Arc::default);
        let targets = self.targets(request);
        // Thousands of idle fetches would each keep an old image in memory.
        let image = self
            .max_wait
            .is_none()
            .then(|| std::mem::replace(&mut request.image, Arc::clone(&NO_IMAGE)));
        let fetch = Fetch { request, ask: self, settings: &self.settings, targets };
        let found = fetch.run(image).await;
        let locks = if !self.keeps_locks {
            Vec::new()
        } else if self.max_records == 0 {
            Box::pin(fetch.held()).await
        } else {
            fetch.uncounted(&found)
        };
        let found = fetch.targets.into_iter().map(|target| target.partition).zip(found).collect();
        if self.max_wait.is_none() {
            request.image = request.broker.image();
        }
        (found, locks)
    }

    fn targets(&self, request: &Request) -> Vec<Target> {
        let (broker, settings) = (&request.broker, &self.settings);
        let kind = if settings.is_queue { Kind::Queue } else { Kind::Plain };
        let is_closed = |partition: &TopicIdPartition| {
            let topic = request.image.topics.by_id(partition.topic_id);
            topic.is_some_and(|it| request.image.configs.is_closed_to_consumers(&it.name))
        };
        let target = |partition: &TopicIdPartition| Target {
            partition: *partition,
            shared: if !may_read(request, partition.topic_id) {
                Err(ErrorCode::TopicAuthorizationFailed)
            } else if is_closed(partition) {
                Err(ErrorCode::NotLeaderOrFollower)
            } else {
                broker.share_partition(&request.image, &self.group_id, *partition, kind)
            },
        };
        let mut targets: Vec<Target> = self.partitions.iter().map(target).collect();
        if settings.has_partition_priority {
            targets.sort_by_key(|target| Reverse(target.partition.partition));
        }
        targets
    }
}

impl Fetch<'_> {
    /// `image` is the metadata that a fetch without a timeout began with.
    async fn run(&self, image: Option<Arc<Image>>) -> Vec<Found> {
        let (broker, ask) = (&self.request.broker, self.ask);
        self.shared().filter(|shared| shared.is_queue).for_each(|shared| shared.attend());
        if ask.keeps_locks {
            self.shared().for_each(|shared| shared.lock().holders.add(&ask.member));
        }
        if ask.max_records <= 0 || ask.max_bytes == 0 {
            return self.attempt(true).0;
        }
        let key = SessionKey { group_id: ask.group_id.clone(), member_id: ask.member.clone() };
        let waiting = broker.shares.waiting.add(key, ask.max_wait.is_none());
        // Later changes interrupt the fetch.
        let is_outdated = image.is_some_and(|image| !Arc::ptr_eq(&image, &broker.image()));
        let is_immediate = ask.max_wait == Some(Duration::ZERO);
        let wait = if is_immediate {
            Some(PENDING_WAIT)
        } else {
            ask.max_wait.or_else(|| is_outdated.then_some(OUTDATED_WAIT))
        };
        let deadline = wait.map(|wait| broker.env.now() + wait);
        let timeout = || async {
            broker.env.sleep_until(deadline?).await;
            Some(())
        };
        let Some(_turn) = waiting.turn().await else {
            return self.targets.iter().map(|_| Found::Nothing).collect();
        };
        loop {
            // Before the attempt, so that no wakeup is lost.
            let parked = Registered::new(self);
            let (found, is_pending) = self.attempt(true);
            if self.is_enough(&found) || (is_immediate && !is_pending) {
                return found;
            }
            if is_pending {
                // A long scan resumes immediately, so yield to other connections.
                tokio::task::yield_now().await;
            }
            tokio::select! {
                biased;
                () = waiting.interrupted() => return found,
                Some(()) = timeout() => return self.attempt(false).0,
                () = parked.parked.woken() => {}
            }
        }
    }

    /// The member's locks, in the partitions in which they are known.
    async fn held(&self) -> Vec<PartitionLocks> {
        let broker = &self.request.broker;
        let deadline = broker.env.now() + HANDOVER_WAIT;
        while self.is_inheriting() && broker.env.now() < deadline {
            broker.env.sleep(POLL_INTERVAL).await;
        }
        self.shared().filter_map(|shared| shared.held_by(broker, &self.ask.member)).collect()
    }

    fn is_inheriting(&self) -> bool {
        self.shared().any(|shared| shared.is_inheriting(&shared.lock(), &self.request.broker))
    }

    /// The partitions with records whose delivery counts may be too low.
    fn uncounted(&self, found: &[Found]) -> Vec<PartitionLocks> {
        let delivered = self.targets.iter().zip(found).filter(|(_, found)| found.has_records());
        let shared = delivered.filter_map(|(target, _)| target.shared.as_ref().ok());
        shared.map(|it| it.describe_locks()).filter(|it| it.counted_from_epoch > 0).collect()
    }

    fn is_enough(&self, found: &[Found]) -> bool {
        let failed = found.iter().filter(|found| matches!(found, Found::Failed(_))).count();
        found.iter().any(Found::has_records)
            || failed == found.len()
            || (failed > 0 && self.ask.max_wait.is_none())
    }

    /// Tries to acquire records. The flag is set if a queue may have more that are not ready yet.
    fn attempt(&self, waits: bool) -> (Vec<Found>, bool) {
        let from = |only: Option<TopicIdPartition>| {
            if self.settings.is_queue {
                self.deliver(only)
            } else {
                (self.acquire(waits, only), false)
            }
        };
        let alone = self.last_attempt().map(|partition| from(Some(partition)));
        alone
            .filter(|(found, _)| found.iter().any(Found::has_records))
            .unwrap_or_else(|| from(None))
    }

    /// A partition whose next record is at its last attempt. It gets a response of its own, so that a
    /// record of another partition cannot make it fail. Partition priorities take precedence.
    fn last_attempt(&self) -> Option<TopicIdPartition> {
        if self.targets.len() < 2 || self.settings.has_partition_priority {
            return None;
        }
        let is_last = |shared: &Arc<SharedPartition>| {
            let is_last = if shared.is_queue {
                shared.with_queue(&self.request.broker, |served| served.machine.is_next_last())
            } else {
                shared.with(|machine| machine.is_next_last(&self.settings.partition))
            };
            matches!(is_last, Access::Done(true))
        };
        let found = self.targets.iter().find(|target| target.shared.as_ref().is_ok_and(is_last));
        found.map(|target| target.partition)
    }

    /// A broker that is about to stop delivers only to members whose locks outlast it.
    fn records_max(&self) -> i64 {
        let is_paused = !self.ask.keeps_locks && self.request.broker.is_draining_shares();
        if is_paused { 0 } else { self.ask.max_records }
    }

    /// Acquires records of a queue, in all partitions or `only` one. It does not wait for `min_bytes`.
    fn deliver(&self, only: Option<TopicIdPartition>) -> (Vec<Found>, bool) {
        let mut wanted = Wanted {
            member: &self.ask.member,
            records: usize::try_from(self.records_max()).unwrap_or(0),
            bytes: self.ask.max_bytes,
            takes_whole_batches: !self.ask.has_record_limit,
            at_least_one_batch: true,
        };
        let mut is_pending = false;
        let deliver = |target: &Target| {
            let Delivery { found, has_more } = match &target.shared {
                Ok(_) if only.is_some_and(|it| it != target.partition) => return Found::Nothing,
                Ok(shared) => shared.deliver(&self.request.broker, wanted),
                Err(error) => return Found::Failed(*error),
            };
            if let Found::Records(records, ranges) = &found {
                let count: i64 = ranges.iter().map(AcquiredRange::len).sum();
                wanted.records = wanted.records.saturating_sub(count as usize);
                wanted.bytes = wanted.bytes.saturating_sub(records.len());
                wanted.at_least_one_batch = false;
            }
            is_pending |= has_more;
            if has_more && self.settings.has_partition_priority {
                wanted.records = 0;
            }
            found
        };
        let found = self.targets.iter().map(deliver).collect();
        (found, is_pending)
    }

    /// Acquires records if there are enough, or if `waits` is not set.
    fn acquire(&self, waits: bool, only: Option<TopicIdPartition>) -> Vec<Found> {
        let open = self.targets.iter().filter(|target| self.has_room(target)).count();
        let bytes = self.ask.max_bytes / open.max(1) as u64;
        let bytes = u32::try_from(bytes.max(1)).unwrap_or(u32::MAX);
        if waits && self.ask.min_bytes > 1 && !self.has_bytes(bytes) {
            return self.targets.iter().map(|target| self.refusal(target)).collect();
        }
        let (mut left, mut nothing_yet) = (self.records_max(), true);
        let mut found = Vec::with_capacity(self.targets.len());
        for target in &self.targets {
            let wanted = if only.is_some_and(|it| it != target.partition) { 0 } else { left };
            let of_target = self.acquire_from(target, wanted, bytes, nothing_yet);
            if let Found::Records(_, ranges) = &of_target {
                let count: i64 = ranges.iter().map(AcquiredRange::len).sum();
                left -= count;
                nothing_yet = false;
            }
            found.push(of_target);
        }
        found
    }

    fn has_room(&self, target: &Target) -> bool {
        let Ok(shared) = &target.shared else { return false };
        let settings = &self.settings.partition;
        matches!(shared.with(|machine| machine.can_acquire(settings)), Access::Done(true))
    }

    /// The error of a partition that cannot be read.
    fn refusal(&self, target: &Target) -> Found {
        match &target.shared {
            Err(error) => Found::Failed(*error),
            Ok(shared) => match shared.with(|_| ()) {
                Access::Refused(error) => Found::Failed(error),
                Access::Loading | Access::Done(()) => Found::Nothing,
            },
        }
    }

    /// Whether `min_bytes` are available, or a read fails.
    fn has_bytes(&self, bytes: u32) -> bool {
        let mut sum = 0;
        for target in &self.targets {
            let Ok(shared) = &target.shared else { continue };
            let settings = &self.settings.partition;
            let read = shared.with(|machine| {
                let offset = machine.can_acquire(settings).then(|| machine.next_fetch_offset())?;
                Some(read(&shared.replica, self.settings.visibility, offset, bytes, false))
            });
            match read {
                Access::Done(Some(Ok(outcome))) => sum += outcome.bytes() as i64,
                Access::Done(Some(Err(_))) => return true,
                _ => {}
            }
        }
        sum >= self.ask.min_bytes
    }

    fn acquire_from(&self, target: &Target, left: i64, bytes: u32, one_batch: bool) -> Found {
        let shared = match &target.shared {
            Ok(shared) => shared,
            Err(error) => return Found::Failed(*error),
        };
        loop {
            match self.try_acquire(shared, left, bytes, one_batch) {
                Attempt::Found(found) => {
                    if let Found::Failed(error) = &found {
                        self.request.broker.shares.remove(shared, *error);
                    }
                    return found;
                }
                Attempt::Again => {}
            }
        }
    }

    fn try_acquire(
        &self,
        shared: &SharedPartition,
        left: i64,
        bytes: u32,
        one_batch: bool,
    ) -> Attempt {
        let broker = &self.request.broker;
        let settings = &self.settings.partition;
        let access = shared.with(|machine| {
            if left <= 0 || !machine.can_acquire(settings) || shared.parking.lock().is_full() {
                return Attempt::Found(Found::Nothing);
            }
            let offset = machine.next_fetch_offset();
            let outcome =
                match read(&shared.replica, self.settings.visibility, offset, bytes, one_batch) {
                    Ok(outcome) => outcome,
                    Err(error) => {
                        let start = shared.replica.log_start_offset();
                        if is_out_of_range(&error) && start > machine.start_offset() {
                            machine.log_start_moved(start);
                            return Attempt::Again;
                        }
                        return Attempt::Found(failed(&error));
                    }
                };
            let Some(range) = &outcome.range else { return Attempt::Found(Found::Nothing) };
            // After a redrive, the end offset can be any distance ahead.
            let known = machine.end_offset().min(offset.saturating_add(settings.max_record_locks));
            let until = known.max(offset).saturating_add(left);
            let reads_markers = self.settings.visibility == Visibility::LastStable;
            let walked = match walk(range, until, reads_markers) {
                Ok(walked) => walked,
                Err(error) => {
                    tracing::error!(partition = ?shared.replica, "share fetch failed: {error}");
                    return Attempt::Found(Found::Failed(ErrorCode::KafkaStorageError));
                }
            };
            let aborted = aborted(&outcome);
            let fetched = Fetched { offset, batches: &walked.batches, aborted: &aborted };
            let now_ms = broker.shares.now_ms(&broker.env);
            let acquired = machine.acquire(&self.acquire_ask(left), fetched, settings, now_ms);
            if acquired.ranges.is_empty() {
                // All these records were aborted or deleted, so the next ones are tried.
                let moved = machine.next_fetch_offset() != offset;
                return if moved { Attempt::Again } else { Attempt::Found(Found::Nothing) };
            }
            Attempt::Found(records(&walked, range, acquired.ranges))
        });
        match access {
            Access::Done(attempt) => attempt,
            Access::Loading => Attempt::Found(Found::Nothing),
            Access::Refused(error) => Attempt::Found(Found::Failed(error)),
        }
    }

    fn acquire_ask(&self, left: i64) -> Acquire {
        Acquire {
            member: self.ask.member.clone(),
            mode: if self.ask.has_record_limit {
                AcquireMode::RecordLimit
            } else {
                AcquireMode::BatchOptimized
            },
            batch_size: self.ask.batch_size,
            max_records: left,
        }
    }
}

enum Attempt {
    Found(Found),
    /// The window has moved, so the next records are tried.
    Again,
}

fn records(walked: &Walked, range: &FileRange, ranges: Vec<AcquiredRange>) -> Found {
    let (first, last) = match (ranges.first(), ranges.last()) {
        (Some(first), Some(last)) => (first.first_offset, last.last_offset),
        _ => return Found::Nothing,
    };
    Found::Records(walked.slice(range, first, last).into(), ranges)
}

/// Reads from an offset on.
pub(super) fn read(
    replica: &Partition,
    visibility: Visibility,
    offset: i64,
    max_bytes: u32,
    at_least_one_batch: bool,
) -> Result<ReadOutcome, ReadError> {
    replica.read(&ReadAsk {
        offset,
        max_bytes,
        at_least_one_batch,
        visibility,
        current_leader_epoch: None,
        last_fetched_epoch: None,
        follower: None,
        from_any_replica: false,
    })
}

pub(super) fn aborted(outcome: &ReadOutcome) -> Vec<AbortedTransaction> {
    let aborted = outcome.aborted_transactions.iter().flatten();
    aborted
        .map(|transaction| AbortedTransaction {
            producer_id: transaction.producer_id,
            first_offset: transaction.first_offset,
        })
        .collect()
}

/// The code of a read error. At damage it is a storage error, which a share consumer retries silently.
pub(super) fn error_code(error: &ReadError) -> ErrorCode {
    match (error, error_map::read(error)) {
        (_, ErrorCode::OffsetNotAvailable) | (ReadError::Log(_), ErrorCode::CorruptMessage) => {
            ErrorCode::KafkaStorageError
        }
        (_, code) => code,
    }
}

pub(super) fn is_out_of_range(error: &ReadError) -> bool {
    error_map::read(error) == ErrorCode::OffsetOutOfRange
}

/// Maps a read error. A share partition starting past the log end is not an error: the log grows.
fn failed(error: &ReadError) -> Found {
    if is_out_of_range(error) { Found::Nothing } else { Found::Failed(error_code(error)) }
}

/// A wait that is registered with every partition until it is dropped.
struct Registered<'a> {
    fetch: &'a Fetch<'a>,
    parked: Arc<Parked>,
}

impl<'a> Registered<'a> {
    fn new(fetch: &'a Fetch<'a>) -> Self {
        let parked = Parked::new(1);
        for shared in fetch.shared() {
            shared.await_change(&parked);
            shared.replica.await_data(fetch.settings.visibility, &parked);
        }
        Self { fetch, parked }
    }
}

impl Drop for Registered<'_> {
    fn drop(&mut self) {
        for shared in self.fetch.shared() {
            shared.forget(&self.parked);
            shared.replica.forget(&self.parked);
        }
    }
}

impl Fetch<'_> {
    fn shared(&self) -> impl Iterator<Item = &Arc<SharedPartition>> {
        self.targets.iter().filter_map(|target| target.shared.as_ref().ok())
    }
}

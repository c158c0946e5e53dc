//! The partitions that a fetch reads, in their order and with one byte budget.

use std::sync::Arc;

use metrics::Counter;
use replication::{
    CaughtUp, Partition, ReadAsk, ReadOutcome, RemoteState, ReplicaFetch, TopicReplicas, Visibility,
};
use requests::{Operation, Resource};
use wire::{ErrorCode, Str};

use crate::deleted_fetches::{DeletedFetch, client_hash};
use crate::error_map;
use crate::fetch_session::{Answer, FetchContext, FetchKey, Interest, LastFetch, Reader, TopicRef};
use crate::request::Request;

/// From this version on topics are named by id.
pub(super) const TOPIC_IDS: i16 = 13;

/// The first version in which consumers send their rack and can fetch from followers.
const RACKS: i16 = 11;
/// The only replica selector that ships with Apache Kafka (KIP-392).
const BY_RACK: &str = "RackAwareReplicaSelector";

struct Entry {
    key: FetchKey,
    interest: Interest,
    replica: Result<Arc<Partition>, ErrorCode>,
}

impl Entry {
    fn is_idle_since(&self, read: &CaughtUp) -> bool {
        self.replica.as_ref().is_ok_and(|replica| replica.is_still_caught_up(read))
    }
}

/// The bytes of one pass over the partitions.
struct Budget {
    max_bytes: i32,
    spent: u64,
}

impl Budget {
    fn new(max_bytes: i32) -> Self {
        Self { max_bytes, spent: 0 }
    }
}

/// The partitions a fetch reads, resolved once.
pub(super) struct Plan {
    entries: Vec<Entry>,
    visibility: Visibility,
    /// Node id and broker epoch.
    follower: Option<(i32, i64)>,
    /// Whether a follower replica may serve the fetch.
    from_any_replica: bool,
    /// The consumer's rack, if a preferred read replica is to be selected.
    rack: Option<Str>,
    /// Whether the reader gets what a replica has, although it lacks earlier records.
    pub(super) skips_missing: bool,
    /// A search verifies what it reads, and calls [`Plan::read_verified`] for the ranges it keeps.
    pub(super) is_search: bool,
}

#[derive(Debug)]
pub(super) enum Outcome {
    /// The read succeeded, possibly with no records.
    Read(ReadOutcome),
    Failed(ErrorCode),
    /// The partition does not exist, or the client may not read it. This error does not complete
    /// the fetch early, or a consumer of a deleted topic would retry in a tight loop.
    Unknown(ErrorCode),
}

impl Outcome {
    /// Bytes of record data.
    pub(super) fn bytes(&self) -> u64 {
        match self {
            Self::Read(read) => read.bytes(),
            Self::Failed(_) | Self::Unknown(_) => 0,
        }
    }

    /// See [`ReadOutcome::bytes_found`].
    pub(super) fn bytes_found(&self) -> u64 {
        match self {
            Self::Read(read) => read.bytes_found(),
            Self::Failed(_) | Self::Unknown(_) => 0,
        }
    }

    fn caught_up(&self) -> Option<CaughtUp> {
        match self {
            Self::Read(read) => read.caught_up(),
            Self::Failed(_) | Self::Unknown(_) => None,
        }
    }

    pub(super) fn error_code(&self) -> i16 {
        match self {
            Self::Read(_) => ErrorCode::None.code(),
            Self::Failed(error) | Self::Unknown(error) => error.code(),
        }
    }

    /// Whether the partition's records are being loaded from remote storage.
    pub(super) fn is_loading(&self) -> bool {
        matches!(self, Self::Read(read) if read.remote == Some(RemoteState::Loading))
    }

    /// Whether the response must not wait.
    pub(super) fn must_tell(&self) -> bool {
        match self {
            Self::Read(read) => {
                read.diverging_epoch.is_some()
                    || read.preferred_read_replica.is_some()
                    || read.announces_deletion
                    || read.remote == Some(RemoteState::Moved)
            }
            Self::Failed(_) => true,
            Self::Unknown(_) => false,
        }
    }

    pub(super) fn session_answer(&self) -> Answer {
        match self {
            Self::Read(read) => Answer {
                bytes: read.bytes(),
                high_watermark: read.high_watermark,
                log_start_offset: read.log_start_offset,
                must_tell: self.must_tell(),
                is_settled: read.is_settled,
            },
            Self::Failed(_) | Self::Unknown(_) => Answer {
                high_watermark: -1,
                log_start_offset: -1,
                must_tell: true,
                ..Answer::default()
            },
        }
    }
}

impl Plan {
    pub(super) fn new(
        request: &Request,
        context: &FetchContext,
        visibility: Visibility,
        follower: Option<(i32, i64)>,
    ) -> Self {
        let interests = context.interests();
        let mut entries = Vec::with_capacity(interests.len());
        for of_topic in interests.chunk_by(|one, next| one.0.topic == next.0.topic) {
            let mut add = |replicas: Result<&TopicReplicas<'_>, ErrorCode>| {
                entries.extend(of_topic.iter().map(|(key, interest)| Entry {
                    key: key.clone(),
                    interest: *interest,
                    replica: replicas.and_then(|replicas| find_replica(replicas, key)),
                }));
            };
            match authorize(request, &of_topic[0].0.topic, follower.is_some()) {
                Ok(name) => request.broker.replicas.with_topic(name, |replicas| add(Ok(replicas))),
                Err(error) => add(Err(error)),
            }
        }
        let from_any_replica = follower.is_none() && request.version >= RACKS;
        Self {
            entries,
            visibility,
            follower,
            from_any_replica,
            rack: None,
            skips_missing: false,
            is_search: false,
        }
    }

    /// Enables the selection of a preferred read replica for a consumer's [`rack`].
    pub(super) fn prefer(self, rack: Option<Str>) -> Self {
        Self { rack: rack.filter(|_| self.from_any_replica), ..self }
    }

    pub(super) fn follower(&self) -> Option<(i32, i64)> {
        self.follower
    }

    pub(super) fn is_of_follower(&self) -> bool {
        self.follower.is_some()
    }

    /// The first remote read failure among the partitions.
    #[cold]
    pub(super) fn remote_read_failure(&self) -> Option<String> {
        let of =
            |it: &Entry| it.replica.as_ref().ok()?.remote_read_failure(it.interest.fetch_offset);
        self.entries.iter().find_map(of)
    }

    pub(super) fn len(&self) -> usize {
        self.entries.len()
    }

    pub(super) fn visibility(&self) -> Visibility {
        self.visibility
    }

    pub(super) fn keys(&self) -> impl Iterator<Item = &FetchKey> {
        self.entries.iter().map(|entry| &entry.key)
    }

    /// The [`keys`](Self::keys), split wherever the topic changes.
    pub(super) fn keys_by_topic(
        &self,
    ) -> impl Iterator<Item = impl ExactSizeIterator<Item = &FetchKey>> {
        let topics = self.entries.chunk_by(|one, next| one.key.topic == next.key.topic);
        topics.map(|entries| entries.iter().map(|entry| &entry.key))
    }

    /// `None` unless a consumer reads local replicas only, and in the ordinary way.
    pub(super) fn plain_reader(&self) -> Option<Reader> {
        let is_plain = self.follower.is_none()
            && self.rack.is_none()
            && !self.skips_missing
            && self.entries.iter().all(|entry| entry.replica.is_ok());
        let Self { visibility, from_any_replica, .. } = *self;
        is_plain.then_some(Reader { visibility, from_any_replica })
    }

    /// All partitions, with their local replicas.
    pub(super) fn watched(&self) -> impl Iterator<Item = (&FetchKey, Option<&Arc<Partition>>)> {
        self.entries.iter().map(|entry| (&entry.key, entry.replica.as_ref().ok()))
    }

    /// The local replica of each partition, and what is requested of it.
    pub(super) fn positions(&self) -> impl Iterator<Item = (Option<&Arc<Partition>>, &Interest)> {
        self.entries.iter().map(|entry| (entry.replica.as_ref().ok(), &entry.interest))
    }

    /// Reads up to `bytes` of the partition at `index` again. The result ends before a corrupt batch.
    pub(super) fn read_verified(&self, index: usize, bytes: u64) -> Outcome {
        self.read_one(&self.entries[index], bytes, bytes > 0, true)
    }

    /// Makes a consumer retry silently at a corrupt local batch. The Java consumer would throw an exception,
    /// which ends most applications with all their partitions. Ottla's own clients go on with the others,
    /// and a job or a backup names the cause.
    pub(super) fn retry_at_damage(&self, request: &Request, outcomes: &mut [Outcome]) {
        for (entry, outcome) in self.entries.iter().zip(outcomes) {
            if let Outcome::Failed(error @ ErrorCode::CorruptMessage) = outcome
                && let Ok(replica) = &entry.replica
                && entry.interest.fetch_offset >= replica.local_log_start_offset()
                && !request.is_of_ottla()
            {
                *error = ErrorCode::OffsetNotAvailable;
            }
        }
    }

    /// The replicas that this broker has.
    pub(super) fn replicas(&self) -> impl Iterator<Item = &Arc<Partition>> + Clone {
        self.entries.iter().filter_map(|entry| entry.replica.as_ref().ok())
    }

    /// Counts the fetch for the metrics of each partition. Client errors do not count as failed
    /// fetches (Kafka's `failedFetchRequestRate`).
    pub(super) fn count(&self, unplaced: &Counter, outcomes: &[Outcome]) {
        for (entry, outcome) in self.entries.iter().zip(outcomes) {
            match (&entry.replica, outcome) {
                (Ok(replica), Outcome::Failed(error)) if is_failure(*error) => {
                    replica.count_failed_fetch();
                }
                (Ok(replica), outcome) => {
                    replica.count_fetch(outcome.bytes(), self.follower.is_some());
                }
                (Err(_), _) => unplaced.add(1),
            }
        }
    }

    /// The partitions in which a consumer has asked their leader for deleted records.
    pub(super) fn deleted_fetches(
        &self,
        request: &Request,
        outcomes: &[Outcome],
    ) -> Vec<DeletedFetch> {
        let mut fetches = Vec::new();
        for (entry, outcome) in self.entries.iter().zip(outcomes) {
            if let Outcome::Failed(ErrorCode::OffsetOutOfRange) = outcome
                && self.follower.is_none()
                && let Ok(replica) = &entry.replica
                && replica.is_leader()
                && let offsets = (entry.interest.fetch_offset..replica.log_start_offset())
                && offsets.start >= 0
                && !offsets.is_empty()
            {
                fetches.push(DeletedFetch {
                    topic_id: replica.topic_id(),
                    partition: replica.index(),
                    offsets,
                    client: client_hash(request),
                });
            }
        }
        fetches
    }

    /// Notes which partitions have served records to a consumer.
    pub(super) fn note_served(&self, request: &Request, outcomes: &[Outcome]) {
        let mut now_ms = None;
        for (entry, outcome) in self.entries.iter().zip(outcomes) {
            if outcome.bytes() > 0
                && let Ok(replica) = &entry.replica
            {
                let now_ms = *now_ms.get_or_insert_with(|| request.broker.env.clock().wall_ms());
                replica.note_served(request.client_id.as_str().as_bytes(), now_ms);
            }
        }
    }

    /// Reads all partitions in order. The first batch found is returned whole, whatever its size
    /// (kafka-apis 38). With a negative byte limit, a partition that has records gets an error.
    pub(super) fn read(&self, max_bytes: i32) -> Vec<Outcome> {
        let mut budget = Budget::new(max_bytes);
        self.entries.iter().map(|entry| self.read_within(entry, &mut budget)).collect()
    }

    /// Like [`Self::read`], but repeats the `last` fetch's outcomes of idle partitions.
    pub(super) fn read_after(&self, last: &mut LastFetch, max_bytes: i32) -> Vec<Outcome> {
        let mut budget = Budget::new(max_bytes);
        let positions = self.entries.iter().zip(last.positions());
        let outcomes = positions.map(|(entry, position)| match &position.caught_up {
            Some((interest, read)) if *interest == entry.interest && entry.is_idle_since(read) => {
                Outcome::Read(read.outcome(self.visibility))
            }
            _ => self.read_within(entry, &mut budget),
        });
        outcomes.collect()
    }

    /// Stores the outcomes for the next request's [`Self::read_after`].
    pub(super) fn remember(&self, last: &mut LastFetch, outcomes: &[Outcome]) {
        for ((entry, outcome), position) in self.entries.iter().zip(outcomes).zip(last.positions())
        {
            position.caught_up = outcome.caught_up().map(|read| (entry.interest, read));
        }
    }

    /// Like [`Self::read`], but keeps the earlier outcomes of idle partitions. A consumer that is
    /// caught up on many partitions is usually woken by just one.
    pub(super) fn read_again(&self, outcomes: &mut [Outcome], max_bytes: i32) {
        let mut budget = Budget::new(max_bytes);
        for (entry, outcome) in self.entries.iter().zip(outcomes) {
            if !outcome.caught_up().is_some_and(|read| entry.is_idle_since(&read)) {
                *outcome = self.read_within(entry, &mut budget);
            }
        }
    }

    fn read_within(&self, entry: &Entry, budget: &mut Budget) -> Outcome {
        let left = u64::try_from(budget.max_bytes).unwrap_or(0).saturating_sub(budget.spent);
        let outcome = self.read_one(entry, left, budget.spent == 0, !self.is_search);
        if outcome.bytes() > 0 && budget.max_bytes.min(entry.interest.max_bytes) < 0 {
            return Outcome::Failed(ErrorCode::UnknownServerError);
        }
        budget.spent += outcome.bytes();
        outcome
    }

    fn read_one(
        &self,
        entry: &Entry,
        left: u64,
        at_least_one_batch: bool,
        verifies: bool,
    ) -> Outcome {
        let replica = match &entry.replica {
            Ok(replica) => replica,
            Err(ErrorCode::TopicAuthorizationFailed) => {
                return Outcome::Unknown(ErrorCode::TopicAuthorizationFailed);
            }
            // Followers fail fast and retry: they may learn of a new topic before this broker.
            Err(error @ (ErrorCode::UnknownTopicId | ErrorCode::UnknownTopicOrPartition))
                if self.follower.is_none() =>
            {
                return Outcome::Unknown(*error);
            }
            Err(error) => return Outcome::Failed(*error),
        };
        let interest = &entry.interest;
        let wanted = u32::try_from(interest.max_bytes).unwrap_or(0);
        let ask = ReadAsk {
            offset: interest.fetch_offset,
            max_bytes: wanted.min(u32::try_from(left).unwrap_or(u32::MAX)),
            at_least_one_batch,
            visibility: self.visibility,
            current_leader_epoch: epoch(interest.current_leader_epoch),
            last_fetched_epoch: epoch(interest.last_fetched_epoch),
            follower: self.follower.map(|(id, broker_epoch)| ReplicaFetch {
                id,
                broker_epoch,
                log_start_offset: interest.log_start_offset,
            }),
            from_any_replica: self.from_any_replica,
        };
        if let Some(rack) = &self.rack {
            match replica.read_elsewhere(&ask, rack) {
                Ok(None) => {}
                Ok(Some(outcome)) => return Outcome::Read(outcome),
                Err(error) => return Outcome::Failed(error_map::read(&error)),
            }
        }
        let read = if self.skips_missing {
            replica.read_present(&ask)
        } else if verifies {
            replica.read(&ask)
        } else {
            replica.read_unverified(&ask)
        };
        match read {
            Ok(outcome) => Outcome::Read(outcome),
            Err(error) => Outcome::Failed(error_map::read(&error)),
        }
    }
}

/// The client's rack, if the broker is configured to select a preferred read replica by it.
pub(super) fn rack(request: &Request, rack: &Str) -> Option<Str> {
    if rack.is_empty() {
        return None;
    }
    let selector = &request.broker.config().replication.replica_selector_class;
    selector.as_ref().is_some_and(|class| class.ends_with(BY_RACK)).then(|| rack.detach())
}

fn is_failure(error: ErrorCode) -> bool {
    !matches!(
        error,
        ErrorCode::NotLeaderOrFollower
            | ErrorCode::UnknownTopicOrPartition
            | ErrorCode::UnknownLeaderEpoch
            | ErrorCode::FencedLeaderEpoch
            | ErrorCode::ReplicaNotAvailable
            | ErrorCode::KafkaStorageError
            | ErrorCode::OffsetOutOfRange
            | ErrorCode::InconsistentTopicId
    )
}

fn epoch(epoch: i32) -> Option<i32> {
    (epoch >= 0).then_some(epoch)
}

/// `None` for an unknown topic ID.
pub(super) fn topic_name<'a>(request: &'a Request, topic: &'a TopicRef) -> Option<&'a Str> {
    match topic {
        TopicRef::Name(name) => Some(name),
        TopicRef::Id(id) => Some(&request.image.topics.by_id(*id)?.name),
    }
}

/// Returns the name of a topic that the client may read.
fn authorize<'a>(
    request: &'a Request,
    topic: &'a TopicRef,
    is_follower: bool,
) -> Result<&'a Str, ErrorCode> {
    let name = topic_name(request, topic).ok_or(ErrorCode::UnknownTopicId)?;
    let may_read = match is_follower {
        _ if !request.access.is_restricted() => true,
        true => request.may(Operation::ClusterAction, Resource::Cluster),
        false => request.may(Operation::Read, Resource::Topic(name)),
    };
    if !may_read {
        return Err(ErrorCode::TopicAuthorizationFailed);
    }
    // A position beyond the records restored so far would be out of range, and be reset.
    if !is_follower && request.image.configs.is_closed_to_consumers(name) {
        return Err(ErrorCode::UnknownTopicOrPartition);
    }
    Ok(name)
}

fn find_replica(replicas: &TopicReplicas<'_>, key: &FetchKey) -> Result<Arc<Partition>, ErrorCode> {
    match (replicas.get(key.partition), &key.topic) {
        // The topic was recreated after its ID was resolved.
        (Ok(replica), TopicRef::Id(id)) if *id != replica.topic_id() => {
            Err(ErrorCode::UnknownTopicId)
        }
        (found, _) => found.map_err(|error| error_map::lookup(&error)),
    }
}

//! The partitions that a fetch reads, in their order and with one byte budget.

use std::sync::Arc;

use metrics::Counter;
use replication::{Partition, ReadAsk, ReadOutcome, RemoteState, ReplicaFetch, Visibility};
use requests::{Operation, Resource};
use wire::messages::FetchRequest;
use wire::{ErrorCode, Str};

use crate::error_map;
use crate::fetch_session::{Answer, FetchAsk, FetchContext, FetchKey, Interest, TopicRef};
use crate::once::each_once;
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
    topic: Option<Str>,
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
        let mut topics = Topics { request, of_follower: follower.is_some(), last: None };
        let interests = context.interests().into_iter();
        let entries = interests.map(|(key, interest)| Entry::resolve(&mut topics, key, interest));
        let from_any_replica = follower.is_none() && request.version >= RACKS;
        Self {
            entries: entries.collect(),
            visibility,
            follower,
            from_any_replica,
            rack: None,
            skips_missing: false,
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

    /// The name of a partition's topic, if it is known.
    pub(super) fn topic_name(&self, place: usize) -> Option<&Str> {
        self.entries[place].topic.as_ref()
    }

    /// All partitions, with their local replicas.
    pub(super) fn watched(&self) -> impl Iterator<Item = (&FetchKey, Option<&Arc<Partition>>)> {
        self.entries.iter().map(|entry| (&entry.key, entry.replica.as_ref().ok()))
    }

    /// The replicas that this broker has.
    pub(super) fn replicas(&self) -> impl Iterator<Item = &Arc<Partition>> {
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
        let mut outcomes = Vec::with_capacity(self.entries.len());
        self.read_again(&mut outcomes, max_bytes);
        outcomes
    }

    /// Like [`Self::read`], but keeps the earlier outcomes of idle partitions. A consumer that is
    /// caught up on many partitions is usually woken by just one.
    pub(super) fn read_again(&self, outcomes: &mut Vec<Outcome>, max_bytes: i32) {
        let mut left = u64::try_from(max_bytes).unwrap_or(0);
        let mut nothing_yet = true;
        for (place, entry) in self.entries.iter().enumerate() {
            if let (Some(Outcome::Read(read)), Ok(replica)) = (outcomes.get(place), &entry.replica)
                && replica.is_still_caught_up(read)
            {
                continue;
            }
            let mut outcome = self.read_one(entry, left, nothing_yet);
            if outcome.bytes() > 0 && max_bytes.min(entry.interest.max_bytes) < 0 {
                outcome = Outcome::Failed(ErrorCode::UnknownServerError);
            }
            nothing_yet &= outcome.bytes() == 0;
            left = left.saturating_sub(outcome.bytes());
            match outcomes.get_mut(place) {
                Some(earlier) => *earlier = outcome,
                None => outcomes.push(outcome),
            }
        }
    }

    fn read_one(&self, entry: &Entry, left: u64, at_least_one_batch: bool) -> Outcome {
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
        let read = if self.skips_missing { replica.read_present(&ask) } else { replica.read(&ask) };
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

/// Resolves and authorizes topics. Caches the last one, since a topic's partitions are adjacent.
struct Topics<'a> {
    request: &'a Request,
    of_follower: bool,
    last: Option<(TopicRef, Str, Option<ErrorCode>)>,
}

impl Topics<'_> {
    /// The name of a topic, if it is known, and why the client cannot read it.
    fn find(&mut self, topic: &TopicRef) -> Option<(Str, Option<ErrorCode>)> {
        if let Some((last, name, denial)) = &self.last
            && last == topic
        {
            return Some((name.clone(), *denial));
        }
        let request = self.request;
        let name = match topic {
            TopicRef::Name(name) => name,
            TopicRef::Id(id) => &request.image.topics.by_id(*id)?.name,
        };
        let may_read = match self.of_follower {
            _ if !request.access.is_restricted() => true,
            true => request.may(Operation::ClusterAction, Resource::Cluster),
            false => request.may(Operation::Read, Resource::Topic(name)),
        };
        let denial = if may_read {
            // A position beyond the records restored so far would be out of range, and be reset.
            let is_closed = !self.of_follower && request.image.configs.is_closed_to_consumers(name);
            is_closed.then_some(ErrorCode::UnknownTopicOrPartition)
        } else {
            Some(ErrorCode::TopicAuthorizationFailed)
        };
        self.last = Some((topic.clone(), name.clone(), denial));
        Some((name.clone(), denial))
    }
}

impl Entry {
    fn resolve(topics: &mut Topics<'_>, key: FetchKey, interest: Interest) -> Self {
        let (replicas, topic) = (&topics.request.broker.replicas, topics.find(&key.topic));
        let replica = match &topic {
            None => Err(ErrorCode::UnknownTopicId),
            Some((_, Some(denial))) => Err(*denial),
            Some((name, None)) => match (replicas.get(name, key.partition), &key.topic) {
                // The topic was recreated after its ID was resolved.
                (Ok(replica), TopicRef::Id(id)) if *id != replica.topic_id() => {
                    Err(ErrorCode::UnknownTopicId)
                }
                (found, _) => found.map_err(|error| error_map::lookup(&error)),
            },
        };
        Self { key, interest, replica, topic: topic.map(|(name, _)| name) }
    }
}

/// The partitions of the request in the form that fetch sessions use.
pub(super) fn ask(version: i16, message: FetchRequest, from_follower: bool) -> FetchAsk {
    let by_id = version >= TOPIC_IDS;
    let mut interests = Vec::new();
    for topic in message.topics {
        let name = if by_id { TopicRef::Id(topic.topic_id) } else { TopicRef::Name(topic.topic) };
        interests.extend(topic.partitions.into_iter().map(|partition| {
            let key = FetchKey { topic: name.clone(), partition: partition.partition };
            let interest = Interest {
                fetch_offset: partition.fetch_offset,
                max_bytes: partition.partition_max_bytes,
                current_leader_epoch: partition.current_leader_epoch,
                last_fetched_epoch: partition.last_fetched_epoch,
                log_start_offset: partition.log_start_offset,
            };
            (key, interest)
        }));
    }
    each_once(&mut interests, |(key, _)| key.clone());
    let mut forgotten = Vec::new();
    for topic in message.forgotten_topics_data {
        let name = if by_id { TopicRef::Id(topic.topic_id) } else { TopicRef::Name(topic.topic) };
        let partitions = topic.partitions.into_iter();
        forgotten.extend(partitions.map(|partition| FetchKey { topic: name.clone(), partition }));
    }
    FetchAsk {
        session_id: message.session_id,
        session_epoch: message.session_epoch,
        uses_topic_ids: by_id,
        from_follower,
        interests,
        forgotten,
    }
}

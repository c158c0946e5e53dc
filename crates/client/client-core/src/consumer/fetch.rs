//! Fetches records from leaders. A preferred read replica takes the place of a leader here.

use std::collections::BTreeMap;
use std::time::Duration;

use env::{Instant, Task};
use tokio::sync::mpsc;
use wire::messages::fetch_request::{FetchPartition, FetchTopic, ForgottenTopic};
use wire::messages::{FetchRequest, FetchResponse};
use wire::{ApiKey, Str, TaggedFields, Uuid};

use super::config::ConsumerConfig;
use super::fetch_session::{FetchDelta, FetchSession};
use super::offsets::TopicPartition;
use crate::cluster::{Cluster, Role};
use crate::connection::Connection;
use crate::error::Error;

/// The last version with topic names instead of ids.
const BY_NAME: i16 = 12;
/// The first version with tagged fields.
const FLEXIBLE: i16 = 12;
/// A request that the leader completes sooner than this is not worth a new connection.
const RECONNECT_COST: Duration = Duration::from_millis(50);
/// The responses that can wait for a poll. More wait in their tasks.
const REPLIES_MAX: usize = 64;

/// The parameters of a fetch for one partition.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct PartitionFetch {
    pub(super) topic_id: Uuid,
    pub(super) offset: i64,
    pub(super) leader_epoch: i32,
    /// True if this broker's end offset is unknown, so the response must have this partition.
    pub(super) needs_answer: bool,
    /// True unless the offset is known to be the end.
    pub(super) is_behind: bool,
    /// True if the request goes to a preferred read replica.
    pub(super) is_follower: bool,
}

/// A fetch request to one leader.
pub(super) type LeaderFetch = BTreeMap<TopicPartition, PartitionFetch>;

/// A response with its request.
pub(super) struct Answer {
    pub(super) asked: LeaderFetch,
    pub(super) response: Result<FetchResponse, Error>,
}

/// What the task of a request reports.
struct Reply {
    leader: i32,
    number: u64,
    result: Result<(Connection, FetchResponse), Error>,
}

/// A request without a response. Dropping it ends the wait.
struct OpenFetch {
    number: u64,
    asked: LeaderFetch,
    /// Until when the leader may hold the fetch for lack of records.
    parked_until: Instant,
    task: Task<()>,
}

impl Drop for OpenFetch {
    fn drop(&mut self) {
        self.task.abort();
    }
}

#[derive(Default)]
struct Leader {
    open: Option<OpenFetch>,
    session: FetchSession,
    /// Decides which partition comes first in a small request.
    turn: usize,
    /// The consumer's own connection, between requests.
    connection: Option<Connection>,
}

/// The open fetch requests, at most one per leader.
pub(super) struct Fetches {
    cluster: Cluster,
    /// True if requests use sessions, and connections of their own.
    is_long_lived: bool,
    /// The tagged field of a [search](super::Search). Its requests use no session.
    pub(super) search: Option<TaggedFields>,
    leaders: BTreeMap<i32, Leader>,
    requests: u64,
    sender: mpsc::Sender<Reply>,
    replies: mpsc::Receiver<Reply>,
}

impl Fetches {
    pub(super) fn new(cluster: &Cluster, is_long_lived: bool) -> Self {
        let (sender, replies) = mpsc::channel(REPLIES_MAX);
        let (cluster, leaders) = (cluster.clone(), BTreeMap::new());
        Self { cluster, is_long_lived, search: None, leaders, requests: 0, sender, replies }
    }

    /// Returns whether a leader can take a request: it has none, or the consumer may abandon that
    /// one because the leader would hold it for long.
    pub(super) fn is_available(&self, leader: i32, now: Instant) -> bool {
        let open = self.leaders.get(&leader).and_then(|it| it.open.as_ref());
        open.is_none_or(|open| self.is_long_lived && open.parked_until > now + RECONNECT_COST)
    }

    /// Sends a request, which the leader may hold for `wait`. [`Fetches::next`] returns the response.
    /// An open request stays, unless it lacks partitions that are behind.
    pub(super) fn ask(
        &mut self,
        config: &ConsumerConfig,
        id: i32,
        asked: LeaderFetch,
        rack_id: Str,
        wait: Duration,
    ) {
        let leader = self.leaders.entry(id).or_default();
        let behind = || asked.iter().filter(|(_, wanted)| wanted.is_behind);
        if let Some(open) = &leader.open {
            if behind()
                .all(|(at, it)| open.asked.get(at).is_some_and(|old| old.offset == it.offset))
            {
                return;
            }
            leader.session.restart();
        }
        let delta = if self.is_long_lived && self.search.is_none() {
            leader.session.next(&asked)
        } else {
            FetchDelta::without_session(&asked)
        };
        let mut request = FetchRequest { rack_id, ..request(config, &delta, wait) };
        if config.poll_bytes_max < usize::MAX {
            leader.turn += 1;
            rotate(&mut request.topics, leader.turn);
        }
        let search = self.search.clone();
        let with_ids = asked.values().all(|wanted| !wanted.topic_id.is_zero());
        let at_most = if with_ids { i16::MAX } else { BY_NAME };
        self.requests += 1;
        let (number, sender, cluster) = (self.requests, self.sender.clone(), self.cluster.clone());
        let (is_own, kept) = (self.is_long_lived, leader.connection.take());
        let role = if asked.values().any(|wanted| wanted.is_follower) {
            Role::Broker
        } else {
            Role::Leader(asked.keys().cloned().collect())
        };
        let fetch = async move {
            let connection = match kept.filter(Connection::is_open) {
                Some(connection) => connection.with_role(role),
                None if is_own => cluster.dial_broker(id, role).await?,
                None => cluster.broker_as(id, role).await?,
            };
            let version = connection.version(ApiKey::Fetch, at_most)?;
            if let Some(search) = search.filter(|_| version >= FLEXIBLE) {
                request.unknown_tagged_fields = search;
            }
            let timeout = cluster.config().request_timeout + wait;
            let response = connection.call_version(&request, version, timeout).await?;
            Ok((connection, response))
        };
        let env = self.cluster.env();
        let report = async move {
            let result = fetch.await;
            // The consumer may have been dropped.
            let _ = sender.send(Reply { leader: id, number, result }).await;
        };
        let parked_until =
            env.now() + if behind().next().is_some() { Duration::ZERO } else { wait };
        let task = env.spawn("fetch", Box::pin(report));
        leader.open = Some(OpenFetch { number, asked, parked_until, task });
    }

    /// Waits for the next response; forever if there is no request.
    pub(super) async fn next(&mut self) -> Option<Answer> {
        let reply = self.replies.recv().await?;
        self.answered(reply)
    }

    /// Returns a response that has arrived.
    pub(super) fn arrived(&mut self) -> Option<Answer> {
        let reply = self.replies.try_recv().ok()?;
        self.answered(reply)
    }

    /// Returns `None` if the request was abandoned.
    fn answered(&mut self, reply: Reply) -> Option<Answer> {
        let leader = self.leaders.get_mut(&reply.leader)?;
        let mut open = leader.open.take_if(|open| open.number == reply.number)?;
        match &reply.result {
            Ok((_, response)) if response.error_code == 0 => {
                leader.session.answered(response.session_id)
            }
            _ => leader.session.restart(),
        }
        let response = reply.result.map(|(connection, response)| {
            leader.connection = self.is_long_lived.then_some(connection);
            response
        });
        Some(Answer { asked: std::mem::take(&mut open.asked), response })
    }
}

/// A broker fills a response in the order of the request, so each partition has to be the first
/// in turn. Otherwise one backlog would keep all later partitions waiting.
fn rotate(topics: &mut [FetchTopic], turn: usize) {
    let count = topics.len().max(1);
    topics.rotate_left(turn % count);
    for topic in topics {
        let first = turn / count % topic.partitions.len().max(1);
        topic.partitions.rotate_left(first);
    }
}

fn request(config: &ConsumerConfig, delta: &FetchDelta, wait: Duration) -> FetchRequest {
    let mut topics: BTreeMap<&Str, FetchTopic> = BTreeMap::new();
    for ((name, partition), wanted) in &delta.changed {
        let topic = topics.entry(name).or_insert_with(|| FetchTopic {
            topic: name.clone(),
            topic_id: wanted.topic_id,
            ..FetchTopic::default()
        });
        topic.partitions.push(FetchPartition {
            partition: *partition,
            current_leader_epoch: wanted.leader_epoch,
            fetch_offset: wanted.offset,
            partition_max_bytes: config.partition_bytes_max,
            ..FetchPartition::default()
        });
    }
    let mut forgotten: BTreeMap<&Str, ForgottenTopic> = BTreeMap::new();
    for ((name, partition), known) in &delta.forgotten {
        let topic = forgotten.entry(name).or_insert_with(|| ForgottenTopic {
            topic: name.clone(),
            topic_id: known.topic_id,
            ..ForgottenTopic::default()
        });
        topic.partitions.push(*partition);
    }
    let of_poll = i32::try_from(config.poll_bytes_max).unwrap_or(i32::MAX);
    FetchRequest {
        max_wait_ms: i32::try_from(wait.as_millis()).unwrap_or(i32::MAX),
        min_bytes: config.fetch_bytes_min,
        max_bytes: config.fetch_bytes_max.min(of_poll.max(config.fetch_bytes_min)),
        isolation_level: config.isolation.code(),
        session_id: delta.session_id,
        session_epoch: delta.session_epoch,
        topics: topics.into_values().collect(),
        forgotten_topics_data: forgotten.into_values().collect(),
        ..FetchRequest::default()
    }
}

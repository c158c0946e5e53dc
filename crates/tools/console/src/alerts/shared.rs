//! What the consoles of a cluster's nodes share about alerts: a compacted topic with a record for
//! the settings, one for what was told, and one for whether AI agents may make changes.
//!
//! Each node takes settings. The one that leads the topic tells people, or the next that is alive.

use std::time::Duration;

use bytes::Bytes;
use client_core::{Cluster, Error, Placement, Replay, StateTopic};
use tokio::sync::Mutex;
use wire::messages::ApiVersionsRequest;
use wire::{ErrorCode, Str};

const TOPIC: Str = Str::from_static(system_topics::ALERTS);
/// The key of the switch for changes by AI agents. Its value is `true` or `false`.
const AGENTS_KEY: &str = "agents-may-change";
const REPLICATION_FACTOR: i16 = 3;
/// The loss of the topic's leader must not hold up the alert about it.
const LOOKUP_MAX_MS: u64 = 3_000;
const READ_MAX: Duration = Duration::from_secs(5);
const WRITE_MAX: Duration = Duration::from_secs(10);
/// How long another node may take to say that it is alive.
const ALIVE_MAX: Duration = Duration::from_secs(5);

/// A record of the topic.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Part {
    Settings,
    /// What each receiver knows.
    Told,
}

impl Part {
    const fn key(self) -> &'static str {
        match self {
            Self::Settings => "settings",
            Self::Told => "told",
        }
    }

    fn of_key(key: &[u8]) -> Option<Self> {
        [Self::Settings, Self::Told].into_iter().find(|part| part.key().as_bytes() == key)
    }
}

/// The topic, as the console of one node uses it.
pub(crate) struct Shared {
    node: i32,
    topic: StateTopic,
    /// Reads the topic on from where it stopped.
    reader: Mutex<Option<Replay>>,
}

impl Shared {
    pub(crate) fn new(node: i32, cluster: &Cluster) -> Self {
        Self { node, topic: StateTopic::new(cluster, TOPIC), reader: Mutex::default() }
    }

    /// What was written since the last call, at first everything. Without the topic that is nothing.
    ///
    /// # Errors
    /// The topic cannot be read now.
    pub(crate) async fn news(&self) -> Result<Vec<(Part, Bytes)>, Error> {
        let mut reader = self.reader.lock().await;
        let ends = self.topic.end_offsets(vec![0], false);
        let Ok(ends) = tokio::time::timeout(Duration::from_millis(LOOKUP_MAX_MS), ends).await
        else {
            let address = format!("the leader of {TOPIC}");
            return Err(Error::TimedOut { address, timeout_ms: LOOKUP_MAX_MS });
        };
        let end = match ends.map(|mut ends| ends.remove(&0)) {
            Ok(Some(end)) => end,
            Ok(None) | Err(Error::Refused { code: ErrorCode::UnknownTopicOrPartition, .. }) => {
                *reader = None;
                return Ok(Vec::new());
            }
            Err(error) => return Err(error),
        };
        // A topic that is shorter than before was recreated.
        drop(reader.take_if(|replay| replay.position() > end));
        let replay = reader.get_or_insert_with(|| self.topic.replay());
        let env = self.topic.cluster().env();
        let give_up = env.now() + READ_MAX;
        let mut news = Vec::new();
        while env.now() < give_up
            && let Some(records) = replay.next(end).await?
        {
            for record in records {
                let part = record.key.as_deref().and_then(Part::of_key);
                news.extend(part.zip(record.value));
            }
        }
        Ok(news)
    }

    /// Tells the other nodes.
    ///
    /// # Errors
    /// Why they do not hear of it.
    pub(crate) async fn write(&self, part: Part, value: Vec<u8>) -> Result<(), String> {
        self.topic.ensure_compacted(REPLICATION_FACTOR).await.map_err(|error| error.to_string())?;
        let key = Bytes::from_static(part.key().as_bytes());
        let appended = self.topic.append(key, Some(value.into()), WRITE_MAX).await;
        appended.map(drop).map_err(|error| error.to_string())
    }

    pub(crate) fn cluster(&self) -> &Cluster {
        self.topic.cluster()
    }

    /// `None` if the switch was never set. While it cannot be read, it is off.
    pub(crate) async fn may_agents_change(&self) -> Option<bool> {
        let reading = async {
            let end = self.topic.end_offsets(vec![0], false).await?.remove(&0).unwrap_or(0);
            let (mut replay, mut may) = (self.topic.replay(), None);
            while let Some(records) = replay.next(end).await? {
                for record in records {
                    if record.key.as_deref() == Some(AGENTS_KEY.as_bytes()) {
                        may = record.value.map(|value| value == "true");
                    }
                }
            }
            Ok::<_, Error>(may)
        };
        match tokio::time::timeout(READ_MAX, Box::pin(reading)).await {
            Ok(Ok(may)) => may,
            Ok(Err(Error::Refused { code: ErrorCode::UnknownTopicOrPartition, .. })) => None,
            _ => {
                tracing::warn!("AI agents are read-only while topic {TOPIC} cannot be read");
                Some(false)
            }
        }
    }

    pub(crate) async fn let_agents_change(&self, may: bool) -> Result<(), Error> {
        self.topic.ensure_compacted(REPLICATION_FACTOR).await?;
        let key = Bytes::from_static(AGENTS_KEY.as_bytes());
        self.topic.append(key, Some(may.to_string().into()), WRITE_MAX).await.map(drop)
    }

    /// Whether this node sends the notifications, because no node ahead of it responds.
    pub(crate) async fn is_notifier(&self) -> bool {
        let names = [TOPIC];
        let Ok(metadata) = self.cluster().metadata(Some(&names)).await else { return true };
        let partition = metadata.topics.first().and_then(|topic| topic.partitions.first());
        let leader = partition.map(|partition| partition.leader_id).filter(|leader| *leader >= 0);
        let brokers = metadata.brokers.iter().map(|broker| broker.node_id).collect();
        for id in Placement::with_leader(brokers, leader).ahead_of(self.node) {
            if self.is_alive(id).await {
                return false;
            }
        }
        true
    }

    async fn is_alive(&self, node: i32) -> bool {
        let request = ApiVersionsRequest {
            client_software_name: Str::from_static("ottla"),
            client_software_version: Str::from_static(env!("CARGO_PKG_VERSION")),
            ..ApiVersionsRequest::default()
        };
        let asked = async { self.topic.cluster().broker(node).await?.call(&request).await };
        matches!(tokio::time::timeout(ALIVE_MAX, asked).await, Ok(Ok(_)))
    }
}

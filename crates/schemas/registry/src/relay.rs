//! Forwards writes over a Kafka topic to a leader that listens on loopback only.
//!
//! The registries of a default cluster cannot reach each other over HTTP, but all reach the brokers.
//! A follower authorizes a request and appends it to [`TOPIC`], addressed to the leader's member id.
//! The leader executes it and appends the response. So `_schemas` still has one writer.
//!
//! Such a leader is recognized by its member id, which begins with its client id. The messages of
//! the `sr` group protocol stay exactly those of Confluent Schema Registry.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use client_core::{
    Admin, Cluster, ConsumedRecord, Consumer, ConsumerConfig, Error, NewTopic, OffsetReset,
    Producer, ProducerConfig, ProducerRecord, StateTopic,
};
use env::Task;
use parking_lot::{Mutex, MutexGuard};
use serde::{Deserialize, Serialize};
use tokio::sync::{OnceCell, oneshot};
use wire::{Str, Uuid};

use crate::settings::Settings;
use crate::stored::to_string;

pub(crate) const TOPIC: Str = Str::from_static(system_topics::SCHEMA_REQUESTS);
/// Part of the client id, and so of the member id, of a registry that listens on loopback only.
const MARK: &str = "-loopback-";
/// The largest HTTP request, with room for its key.
const RECORD_BYTES_MAX: usize = 17 << 20;
/// Records are only needed while a request waits for its response.
const TOPIC_CONFIGS: [(&str, &str); 4] = [
    ("cleanup.policy", "delete"),
    ("retention.ms", "600000"),
    ("segment.ms", "600000"),
    ("max.message.bytes", "17825792"),
];
const FETCH_WAIT: Duration = Duration::from_secs(30);
const RETRY_BACKOFF: Duration = Duration::from_secs(1);

/// Whether a member of the group receives forwarded requests over the topic.
pub(crate) fn is_used_by(member_id: &str) -> bool {
    member_id.contains(MARK)
}

/// A request that the follower has authorized. Aliases are resolved already, so that it applies to
/// the subject that was authorized.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct RelayedRequest {
    pub(crate) method: String,
    pub(crate) path: Vec<String>,
    pub(crate) arguments: Vec<String>,
    pub(crate) query: String,
    pub(crate) accepts_unknown_properties: bool,
}

/// What became of a request.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Outcome {
    /// `applied` is the offset in `_schemas` after the request's records.
    Executed {
        status: u16,
        applied: i64,
        /// For the history. Only the follower knows their author.
        #[serde(default)]
        changes: Vec<change_history::Change>,
    },
    /// Nothing was done: the addressee is no longer the leader.
    NotLeader,
}

/// The key of a record. Its value is the HTTP body.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Envelope {
    Request { id: String, to: String, request: RelayedRequest },
    Response { id: String, outcome: Outcome },
}

/// Called with the id, the head and the body of each request to this registry.
pub(crate) type OnRequest = Box<dyn Fn(String, RelayedRequest, Bytes) + Send + Sync>;

/// One registry's end of the topic. It connects on first use.
pub(crate) struct Relay {
    cluster: Cluster,
    replication_factor: i16,
    timeout: Duration,
    inbox: Arc<Inbox>,
    started: OnceCell<Started>,
}

struct Started {
    producer: Producer,
    reading: Task<()>,
}

impl Drop for Started {
    fn drop(&mut self) {
        self.reading.abort();
    }
}

type Waiting = HashMap<String, oneshot::Sender<(Outcome, Bytes)>>;

struct Inbox {
    /// Unique to this process, so that a restarted registry does not execute old requests again.
    client_id: String,
    on_request: OnRequest,
    waiting: Mutex<Waiting>,
}

/// A request that waits for its response.
pub(crate) struct Pending {
    id: String,
    inbox: Arc<Inbox>,
    response: oneshot::Receiver<(Outcome, Bytes)>,
}

impl Pending {
    pub(crate) async fn response(&mut self) -> Option<(Outcome, Bytes)> {
        (&mut self.response).await.ok()
    }
}

impl Drop for Pending {
    fn drop(&mut self) {
        self.inbox.waiting().remove(&self.id);
    }
}

impl Relay {
    pub(crate) fn new(cluster: &Cluster, settings: &Settings, on_request: OnRequest) -> Self {
        let client_id = format!("{}{MARK}{}", cluster.config().client_id, unique_id(cluster));
        Self {
            cluster: cluster.clone(),
            replication_factor: settings.replication_factor,
            timeout: settings.write_timeout,
            inbox: Arc::new(Inbox { client_id, on_request, waiting: Mutex::default() }),
            started: OnceCell::new(),
        }
    }

    /// The client id with which a registry joins its group to receive requests over the topic.
    pub(crate) fn client_id(&self) -> &str {
        &self.inbox.client_id
    }

    /// Starts to receive requests, unless this registry is alone in its group: a single registry
    /// needs no topic.
    pub(crate) async fn serve(&self, group_id: &str) -> Result<(), Error> {
        if self.started.initialized() {
            return Ok(());
        }
        let (admin, group_id) = (Admin::new(&self.cluster), Str::copy_from(group_id));
        if admin.describe_classic_group(&group_id).await?.members.len() > 1 {
            self.start().await?;
        }
        Ok(())
    }

    /// Sends a request to the member `to`.
    pub(crate) async fn request(
        &self,
        to: &str,
        request: RelayedRequest,
        body: Bytes,
    ) -> Result<Pending, Arc<Error>> {
        let (id, (sender, response)) = (unique_id(&self.cluster), oneshot::channel());
        self.inbox.waiting().insert(id.clone(), sender);
        let pending = Pending { id: id.clone(), inbox: Arc::clone(&self.inbox), response };
        self.send(Envelope::Request { id, to: to.to_owned(), request }, body).await?;
        Ok(pending)
    }

    pub(crate) async fn respond(
        &self,
        id: String,
        outcome: Outcome,
        body: Bytes,
    ) -> Result<(), Arc<Error>> {
        self.send(Envelope::Response { id, outcome }, body).await
    }

    async fn send(&self, envelope: Envelope, body: Bytes) -> Result<(), Arc<Error>> {
        let record = ProducerRecord {
            topic: TOPIC,
            partition: Some(0),
            key: Some(to_string(&envelope).into()),
            value: Some(body),
            ..ProducerRecord::default()
        };
        let delivery = self.start().await?.producer.send(record).await?;
        delivery.settled().await.map(drop)
    }

    async fn start(&self) -> Result<&Started, Error> {
        let start = || async {
            create_topic(&self.cluster, self.replication_factor).await?;
            let config = ProducerConfig {
                linger: Duration::ZERO,
                request_size_max: RECORD_BYTES_MAX,
                block_max: self.timeout,
                delivery_timeout: self.timeout,
                ..ProducerConfig::default()
            };
            let reading =
                Arc::clone(&self.inbox).read(self.cluster.clone(), self.replication_factor);
            Ok(Started {
                producer: Producer::new(&self.cluster, config),
                reading: self.cluster.env().spawn("read forwarded requests", reading),
            })
        };
        self.started.get_or_try_init(start).await
    }
}

impl Inbox {
    fn waiting(&self) -> MutexGuard<'_, Waiting> {
        self.waiting.lock()
    }

    /// Reads from the start of the topic: a request may be there before its leader begins to read.
    async fn read(self: Arc<Self>, cluster: Cluster, replication_factor: i16) {
        let config = ConsumerConfig {
            offset_reset: OffsetReset::Earliest,
            fetch_wait_max: FETCH_WAIT,
            // A follower that is cut off would hold up every relayed write.
            rack: Some(Str::new()),
            may_create_topics: false,
            ..ConsumerConfig::default()
        };
        // Responses come in order, so a long poll needs its own connection.
        let mut consumer = Consumer::new(&cluster.separate(), config);
        consumer.assign(&[(TOPIC, 0)]);
        loop {
            match consumer.poll(FETCH_WAIT).await {
                Ok(records) if !records.is_empty() => {
                    records.into_iter().for_each(|record| self.dispatch(record));
                    continue;
                }
                Ok(_) => {}
                Err(error) => {
                    tracing::warn!("cannot read the topic {TOPIC}: {error}");
                    cluster.env().sleep(RETRY_BACKOFF).await;
                }
            }
            // An operator may have deleted it.
            if let Err(error) = create_topic(&cluster, replication_factor).await {
                tracing::debug!("cannot check the topic {TOPIC}: {error}");
            }
        }
    }

    fn dispatch(&self, record: ConsumedRecord) {
        let body = record.value.unwrap_or_default();
        match serde_json::from_slice(record.key.as_deref().unwrap_or_default()) {
            Ok(Envelope::Request { id, to, request }) => {
                if to.starts_with(&self.client_id) {
                    (self.on_request)(id, request, body);
                }
            }
            Ok(Envelope::Response { id, outcome }) => {
                if let Some(waiting) = self.waiting().remove(&id) {
                    _ = waiting.send((outcome, body));
                }
            }
            Err(error) => {
                tracing::warn!(offset = record.offset, "skipping a record of {TOPIC}: {error}");
            }
        }
    }
}

fn unique_id(cluster: &Cluster) -> String {
    Uuid(cluster.env().random().uuid()).to_string()
}

async fn create_topic(cluster: &Cluster, replication_factor: i16) -> Result<(), Error> {
    let topic = StateTopic::new(cluster, TOPIC);
    if cluster.retrying(|| topic.exists()).await? {
        return Ok(());
    }
    let configs =
        TOPIC_CONFIGS.map(|(key, value)| (Str::from_static(key), Str::from_static(value)));
    let spec = NewTopic {
        partitions: Some(1),
        replication_factor: Some(topic.replication_factor(replication_factor).await?),
        configs: configs.into(),
        ..NewTopic::default()
    };
    topic.create(spec).await.map(drop)
}

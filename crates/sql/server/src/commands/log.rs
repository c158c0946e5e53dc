//! Follows the command topic and appends to it.

use std::collections::{BTreeMap, VecDeque};
use std::num::NonZeroU16;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use client_core::{
    Cluster, ConsumedRecord, ConsumerConfig, Follow, Follower, NewTopic, Offsets, StateTopic,
};
use parking_lot::Mutex;
use tokio::sync::{OnceCell, watch};
use wire::Str;

use super::{Entry, Snapshot};
use crate::config::Config;
use crate::error::{ApiError, Code, Result};
use crate::peers::Servers;
use crate::topic_watch::{TopicState, TopicWatch};

/// How long an append, or catching up with the topic, may take.
const TIMEOUT: Duration = Duration::from_secs(30);
/// The newest commands that `/status` knows.
const HISTORY_MAX: usize = 1_000;
/// Begins the key of a record with which a tenant's server announces its address. The key of a
/// command is a JSON string.
const SERVER_KEY: &str = "server:";

/// A command that was accepted.
#[derive(Clone, Debug)]
pub(crate) struct Accepted {
    nonce: u64,
    pub(crate) id: String,
    pub(crate) offset: i64,
    pub(crate) message: String,
    pub(crate) query_id: Option<String>,
}

/// The commands of a service.
pub(crate) struct CommandLog {
    /// `None` in headless mode, where commands are only applied.
    topic: Option<StateTopic>,
    replication_factor: i16,
    min_isr: Option<NonZeroU16>,
    watch: Option<tokio::sync::Mutex<TopicWatch>>,
    /// Not a fault, which is final: a broker that has just started may not know the topic yet.
    is_missing: AtomicBool,
    state: Arc<State>,
    /// Set once the topic exists and has been replayed.
    follower: OnceCell<Follower>,
}

struct State {
    topic: String,
    defaults: sql::Settings,
    host: sql::Host,
    snapshot: watch::Sender<Arc<Snapshot>>,
    history: Mutex<VecDeque<Accepted>>,
    servers: Servers,
    /// Why no more records are applied. Skipping one would give this server another catalog.
    fault: Mutex<Option<String>>,
}

impl State {
    fn receive(&self, records: Result<Vec<ConsumedRecord>, client_core::Error>) {
        let records = records.inspect_err(|error| tracing::debug!("{}: {error}", self.topic));
        for record in records.unwrap_or_default() {
            if self.fault.lock().is_some() {
                return;
            }
            let key = record.key.as_deref().unwrap_or_default();
            if let Some(address) = key.strip_prefix(SERVER_KEY.as_bytes()) {
                self.servers.lock().insert(String::from_utf8_lossy(address).into_owned());
                continue;
            }
            let entry = Entry::parse(record.value.as_deref().unwrap_or_default());
            if let Err(reason) = entry.and_then(|entry| self.apply(&entry, record.offset)) {
                let fault = format!(
                    "The record at offset {} of the command topic {} {reason}",
                    record.offset, self.topic
                );
                tracing::warn!("the SQL server accepts no commands: {fault}");
                *self.fault.lock() = Some(fault);
            }
        }
    }

    fn apply(&self, entry: &Entry, offset: i64) -> Result<(), String> {
        let current = Arc::clone(&self.snapshot.borrow());
        if entry.base < current.version {
            return Ok(());
        }
        if entry.base > current.version || offset < current.version {
            return Err("follows commands that are missing from the topic".to_owned());
        }
        let (next, message, query_id) = current
            .after(entry, offset, (&self.defaults, &self.host))
            .map_err(|error| format!("cannot be applied: {error}"))?;
        let mut history = self.history.lock();
        if history.len() == HISTORY_MAX {
            history.pop_front();
        }
        let (nonce, id) = (entry.nonce, entry.id.clone());
        history.push_back(Accepted { nonce, id, offset, message, query_id });
        self.snapshot.send_replace(Arc::new(next));
        Ok(())
    }
}

impl CommandLog {
    /// Sends no request yet. Without a cluster there is no topic.
    pub(crate) fn new(
        (cluster, name): (Option<&Cluster>, String),
        config: &Config,
        host: &sql::Host,
    ) -> Self {
        Self {
            topic: cluster.map(|cluster| StateTopic::new(cluster, Str::copy_from(&name))),
            replication_factor: config.internal_replicas,
            min_isr: config.internal_min_isr,
            watch: cluster.map(|cluster| TopicWatch::new(cluster, [&*name]).into()),
            is_missing: AtomicBool::new(false),
            state: Arc::new(State {
                topic: name,
                defaults: config.settings.clone(),
                host: host.clone(),
                snapshot: watch::Sender::new(Arc::new(Snapshot::empty(&config.settings))),
                history: Mutex::default(),
                servers: Servers::default(),
                fault: Mutex::default(),
            }),
            follower: OnceCell::new(),
        }
    }

    /// The servers that have announced themselves.
    pub(crate) fn servers(&self) -> Servers {
        Arc::clone(&self.state.servers)
    }

    /// Adds an address to those, once the topic is replayed.
    pub(crate) async fn announce(&self, address: &str) -> Result<(), client_core::Error> {
        let is_known = self.state.servers.lock().contains(address);
        let Some(topic) = self.topic.as_ref().filter(|_| !is_known) else { return Ok(()) };
        topic.append(format!("{SERVER_KEY}{address}").into(), None, TIMEOUT).await.map(drop)
    }

    /// The state as far as this server has read.
    pub(crate) fn snapshot(&self) -> Arc<Snapshot> {
        Arc::clone(&self.state.snapshot.borrow())
    }

    pub(crate) fn subscribe(&self) -> watch::Receiver<Arc<Snapshot>> {
        self.state.snapshot.subscribe()
    }

    /// Whether the snapshot is more than an early part of a replay.
    pub(crate) fn is_replayed(&self) -> bool {
        self.topic.is_none() || self.follower.initialized()
    }

    pub(crate) fn fault(&self) -> Option<String> {
        let missing = || self.is_missing.load(Ordering::Relaxed).then(|| self.deleted());
        self.state.fault.lock().clone().or_else(missing)
    }

    fn deleted(&self) -> String {
        format!(
            "The command topic {} was deleted. This server keeps running its queries, but loses \
             them when it restarts: save their statements (SHOW STREAMS EXTENDED, SHOW TABLES \
             EXTENDED, SHOW QUERIES), restart all servers, and run them again",
            self.state.topic
        )
    }

    /// Notices if the topic was deleted. Returns false if no more commands can be applied.
    pub(crate) async fn check_topic(&self) -> bool {
        let Some(watch) = &self.watch else { return true };
        let (state, was_healthy) = (watch.lock().await.check().await.pop(), self.fault().is_none());
        match state.map(|(_, state)| state) {
            Some(TopicState::Present { .. }) => self.is_missing.store(false, Ordering::Relaxed),
            Some(TopicState::Missing) => self.is_missing.store(true, Ordering::Relaxed),
            Some(TopicState::Recreated) => {
                _ = self.state.fault.lock().get_or_insert_with(|| self.deleted())
            }
            Some(TopicState::Unknown) | None => {}
        }
        let fault = self.fault();
        if let Some(fault) = fault.as_ref().filter(|_| was_healthy) {
            tracing::error!("the SQL server accepts no commands: {fault}");
        }
        fault.is_none()
    }

    /// The last command of each ID.
    pub(crate) fn statuses(&self) -> BTreeMap<String, Accepted> {
        self.state.history.lock().iter().map(|it| (it.id.clone(), it.clone())).collect()
    }

    /// Returns a state with every command that any server has confirmed. Creates nothing.
    pub(crate) async fn latest(&self) -> Result<Arc<Snapshot>> {
        if let Some(topic) = &self.topic {
            match self.follower.get() {
                Some(follower) if self.check_topic().await => catch_up(topic, follower).await?,
                Some(_) => {}
                None if topic.exists().await? => _ = self.follow(topic).await?,
                None => {}
            }
        }
        let snapshot = self.snapshot();
        match self.fault() {
            // Not one command could be read, so an empty catalog would mislead.
            Some(fault) if snapshot.version == 0 => Err(ApiError::new(Code::NotReady, fault)),
            _ => Ok(snapshot),
        }
    }

    async fn follow(&self, topic: &StateTopic) -> Result<&Follower> {
        let replay = async || {
            let follow = Follow {
                task: "sql commands",
                partitions: vec![0],
                consumer: ConsumerConfig {
                    fetch_wait_max: Duration::from_secs(5),
                    ..ConsumerConfig::default()
                },
                poll_timeout: TIMEOUT,
                retry_delay: Duration::from_millis(200),
            };
            let state = Arc::clone(&self.state);
            // An earlier replay may have timed out. This one finds its records outdated.
            let follower = Follower::start(topic, follow, Box::new(move |it| state.receive(it)));
            catch_up(topic, &follower).await?;
            if let Some(watch) = &self.watch {
                watch.lock().await.check().await;
            }
            Ok::<_, ApiError>(follower)
        };
        let is_first = !self.follower.initialized();
        let follower = self.follower.get_or_try_init(replay).await?;
        if is_first {
            self.state.snapshot.send_modify(|_| ());
        }
        Ok(follower)
    }

    /// Waits until the command at an offset is applied.
    pub(crate) async fn reach(&self, offset: i64, timeout: Duration) -> Result<()> {
        if !self.is_replayed() {
            self.latest().await?;
        }
        let mut snapshots = self.subscribe();
        let reached = async { _ = snapshots.wait_for(|it| it.version > offset).await };
        tokio::time::timeout(timeout, reached).await.map_err(|_| {
            let message = format!(
                "Timed out while waiting for a previous command to execute. command sequence \
                 number: {offset}"
            );
            ApiError::new(Code::CatchUpTimeout, message)
        })
    }

    /// Appends a command and applies it. Returns `None` if another command was first.
    pub(crate) async fn append(&self, entry: &Entry) -> Result<Option<Accepted>> {
        match &self.topic {
            None => self.state.apply(entry, entry.base).map_err(ApiError::server)?,
            Some(topic) => {
                if !self.follower.initialized() {
                    self.create(topic).await?;
                }
                let follower = self.follow(topic).await?;
                self.check()?;
                let key = serde_json::to_vec(&entry.id).map_err(ApiError::server)?;
                let value = serde_json::to_vec(entry).map_err(ApiError::server)?;
                let offset = topic.append(key.into(), Some(value.into()), TIMEOUT).await;
                let attempt = "Could not write the statement to the command topic";
                match offset.map_err(|error| ApiError::server(error).context(attempt))? {
                    Some(offset) => reach(follower, &Offsets::from([(0, offset + 1)])).await?,
                    None => catch_up(topic, follower).await?,
                }
                self.check()?;
            }
        }
        Ok(self.state.history.lock().iter().rfind(|it| it.nonce == entry.nonce).cloned())
    }

    /// Fails if this server cannot accept commands.
    pub(crate) fn check(&self) -> Result<()> {
        self.fault().map_or(Ok(()), |fault| Err(ApiError::new(Code::NotReady, fault)))
    }

    async fn create(&self, topic: &StateTopic) -> Result<()> {
        let brokers = topic.cluster().metadata(Some(&[])).await?.brokers.len();
        let brokers = i16::try_from(brokers).unwrap_or(i16::MAX).max(1);
        let configs = [
            ("cleanup.policy", "delete"),
            ("retention.ms", "-1"),
            ("retention.bytes", "-1"),
            ("unclean.leader.election.enable", "false"),
        ];
        let min_isr =
            self.min_isr.map(|count| ("min.insync.replicas".into(), count.to_string().into()));
        let spec = NewTopic {
            partitions: Some(1),
            replication_factor: Some(self.replication_factor.clamp(1, brokers)),
            configs: configs
                .into_iter()
                .map(|(name, value)| (name.into(), value.into()))
                .chain(min_isr)
                .collect(),
            ..NewTopic::default()
        };
        let attempt = "Could not create the command topic";
        topic.create(spec).await.map_err(|error| ApiError::server(error).context(attempt))?;
        Ok(())
    }
}

async fn catch_up(topic: &StateTopic, follower: &Follower) -> Result<()> {
    let ends = topic.cluster().retrying(|| topic.end_offsets(vec![0], false));
    let ends = tokio::time::timeout(TIMEOUT, ends).await.map_err(|_| behind())?;
    let attempt = "Could not read the command topic";
    reach(follower, &ends.map_err(|it| ApiError::new(Code::NotReady, it).context(attempt))?).await
}

async fn reach(follower: &Follower, ends: &Offsets) -> Result<()> {
    follower.reach(ends, TIMEOUT).await.then_some(()).ok_or_else(behind)
}

fn behind() -> ApiError {
    ApiError::new(Code::CatchUpTimeout, "Timed out while reading the command topic")
}

//! Follows the command topic and appends to it.

use std::collections::BTreeMap;
use std::num::NonZeroU16;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use client_core::{
    Cluster, ConsumerConfig, Follow, Follower, Isolation, NewTopic, Offsets, StateTopic,
};
use connector::JobRecord;
use parking_lot::Mutex;
use sorting::CollectMap as _;
use tokio::sync::{OnceCell, watch};
use wire::Str;
use wire::extensions::SummaryRequest;

use super::state::{SERVER_KEY, State};
use super::{Accepted, Entry, Note, Snapshot, TopicIds};
use crate::config::Config;
use crate::error::{ApiError, Code, Result};
use crate::layout::{Found, Layout, Lookup};
use crate::peers::Servers;
use crate::topic_watch::{TopicState, TopicWatch};

/// How long an append, or catching up with the topic, may take.
const TIMEOUT: Duration = Duration::from_secs(30);
/// How long the known leader may take to answer, before the brokers are asked for the current one.
const LEADER_TIMEOUT: Duration = Duration::from_secs(2);
/// Attempts to migrate old commands. One that is too large with its effect is planned at each replay.
const MIGRATIONS_MAX: u32 = 10;
/// A broker may not know a new topic yet, so the topic is deleted only if it is missing this long.
const PROPAGATION_DELAY: Duration = Duration::from_secs(2);

/// The commands of a service.
pub(crate) struct CommandLog {
    /// `None` in headless mode, where commands are only applied.
    topic: Option<StateTopic>,
    replication_factor: i16,
    min_isr: Option<NonZeroU16>,
    state: Arc<State>,
    replay: Mutex<Arc<Replay>>,
}

/// The reading of one topic. A topic that is created again under the same name gets another.
struct Replay {
    migrations: AtomicU32,
    generation: u64,
    watch: Option<tokio::sync::Mutex<TopicWatch>>,
    /// Set once the topic exists and has been replayed.
    follower: OnceCell<Follower>,
    leader: Mutex<Leader>,
}

/// The leader of the topic, which can tell its end and check its ID in one request.
#[derive(Clone)]
enum Leader {
    Unknown,
    Known(Arc<Layout>),
    /// It is Apache Kafka's, or an earlier release's.
    Unable,
}

impl Replay {
    fn new(topic: Option<&StateTopic>, generation: u64) -> Arc<Self> {
        let watch = topic.map(|it| TopicWatch::new(it.cluster(), [&**it.name()]).into());
        Arc::new(Self {
            generation,
            watch,
            migrations: AtomicU32::new(0),
            follower: OnceCell::new(),
            leader: Mutex::new(Leader::Unknown),
        })
    }

    async fn topic_state(&self) -> Option<TopicState> {
        Some(self.watch.as_ref()?.lock().await.check().await.pop()?.1)
    }

    async fn find_leader(&self, topic: &StateTopic) {
        if matches!(*self.leader.lock(), Leader::Unknown)
            && let Some(watch) = &self.watch
            && let Ok(Some(layout)) = Layout::fetch(topic.cluster(), topic.name()).await
            && watch.lock().await.has_id(layout.id)
        {
            *self.leader.lock() = Leader::Known(Arc::new(layout));
        }
    }

    /// Returns the end offset, if the known leader confirms that the topic is still the same.
    async fn confirmed_end(&self, topic: &StateTopic) -> Option<i64> {
        let leader = self.leader.lock().clone();
        let Leader::Known(layout) = leader else { return None };
        let (lookup, mut found) =
            ((0, Lookup::Summary(SummaryRequest::default())), BTreeMap::new());
        let (broker, asked) = (layout.leader(0).broker, [&lookup]);
        let listing =
            layout.list(topic.cluster(), broker, &asked, Isolation::ReadUncommitted, &mut found);
        _ = tokio::time::timeout(LEADER_TIMEOUT, Box::pin(listing)).await;
        *self.leader.lock() = match found.remove(&0) {
            Some(Found { offset, summary: Some(_) }) => return Some(offset),
            Some(_) => Leader::Unable,
            None => Leader::Unknown,
        };
        None
    }
}

impl CommandLog {
    /// Sends no request yet. Without a cluster there is no topic.
    pub(crate) fn new(
        (cluster, name): (Option<&Cluster>, String),
        config: &Config,
        host: &sql::Host,
    ) -> Self {
        let topic = cluster.map(|cluster| StateTopic::new(cluster, Str::copy_from(&name)));
        Self {
            replay: Mutex::new(Replay::new(topic.as_ref(), 0)),
            topic,
            replication_factor: config.internal_replicas,
            min_isr: config.internal_min_isr,

            state: Arc::new(State {
                topic: name,
                defaults: config.settings.clone(),
                host: host.clone(),
                snapshot: watch::Sender::new(Arc::new(Snapshot::empty(&config.settings))),
                history: Mutex::default(),
                servers: Servers::default(),
                records: Mutex::default(),
                fault: Mutex::default(),
            }),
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
        self.topic.is_none() || self.replay().follower.initialized()
    }

    pub(crate) fn fault(&self) -> Option<String> {
        self.state.fault.lock().clone()
    }

    fn replay(&self) -> Arc<Replay> {
        Arc::clone(&self.replay.lock())
    }

    /// Empties the catalog if the topic that it came from was deleted.
    async fn check_topic(&self, topic: &StateTopic) {
        let replay = self.replay();
        if !replay.follower.initialized() && self.snapshot().version == 0 {
            return;
        }
        let mut state = replay.topic_state().await;
        if state == Some(TopicState::Missing) {
            topic.cluster().env().sleep(PROPAGATION_DELAY).await;
            state = replay.topic_state().await;
        }
        let mut current = self.replay.lock();
        if matches!(state, Some(TopicState::Missing | TopicState::Recreated))
            && Arc::ptr_eq(&current, &replay)
        {
            tracing::error!(
                "the command topic {} was deleted: its SQL queries stop, and keep their internal topics",
                self.state.topic
            );
            *current = Replay::new(Some(topic), replay.generation + 1);
            self.state.reset(current.generation);
        }
    }

    /// Stores the effects of the old commands that have none. If another command is first, they are
    /// skipped, and the next call stores them again.
    pub(crate) async fn migrate(&self) {
        let snapshot = self.snapshot();
        let Some(topic) = self.topic.as_ref().filter(|_| self.fault().is_none()) else { return };
        let commands = snapshot.catalog.migrations();
        if commands.is_empty()
            || self.replay().migrations.fetch_add(1, Ordering::Relaxed) >= MIGRATIONS_MAX
        {
            return;
        }
        for command in commands {
            if let Err(error) =
                self.write(topic, &Entry::migration(snapshot.version, command)).await
            {
                tracing::warn!("cannot migrate an old SQL command: {error}");
            }
        }
    }

    /// Returns the ID of the topic, which this creates if need be. It is empty in headless mode.
    pub(crate) async fn topic_id(&self) -> Result<String> {
        let Some(topic) = &self.topic else { return Ok(String::new()) };
        if !self.is_replayed() {
            self.create(topic).await?;
            self.follow(topic, &self.replay()).await?;
        }
        let ids =
            crate::facts::topic_ids(topic.cluster(), std::slice::from_ref(topic.name())).await?;
        let missing = || ApiError::new(Code::NotReady, "The command topic does not exist");
        ids.values().next().map(ToString::to_string).ok_or_else(missing)
    }

    /// The last command of each ID.
    pub(crate) fn statuses(&self) -> BTreeMap<String, Accepted> {
        self.state.history.lock().iter().map(|it| (it.id.clone(), it.clone())).collect_map()
    }

    /// Returns a state with every command that any server has confirmed. Creates nothing.
    pub(crate) async fn latest(&self) -> Result<Arc<Snapshot>> {
        if let Some(topic) = &self.topic {
            let replay = self.replay();
            if let Some(follower) = replay.follower.get().filter(|_| self.fault().is_none())
                && let Some(end) = replay.confirmed_end(topic).await
            {
                reach(follower, &Offsets::from([(0, end)])).await?;
            } else {
                Box::pin(self.check_and_catch_up(topic)).await?;
            }
        }
        let snapshot = self.snapshot();
        match self.fault() {
            // Not one command could be read, so an empty catalog would mislead.
            Some(fault) if snapshot.version == 0 => Err(ApiError::new(Code::NotReady, fault)),
            _ => Ok(snapshot),
        }
    }

    async fn check_and_catch_up(&self, topic: &StateTopic) -> Result<()> {
        self.check_topic(topic).await;
        let replay = self.replay();
        match replay.follower.get() {
            Some(follower) if self.fault().is_none() => {
                catch_up(topic, follower).await?;
                replay.find_leader(topic).await;
            }
            None if topic.exists().await? => _ = self.follow(topic, &replay).await?,
            _ => {}
        }
        Ok(())
    }

    async fn follow<'a>(&self, topic: &StateTopic, replay: &'a Replay) -> Result<&'a Follower> {
        let read = async || {
            // Learns the topic's ID.
            replay.topic_state().await;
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
            let (state, generation) = (Arc::clone(&self.state), replay.generation);
            // An earlier replay may have timed out. This one finds its records outdated.
            let follower =
                Follower::start(topic, follow, Box::new(move |it| state.receive(generation, it)));
            catch_up(topic, &follower).await?;
            replay.topic_state().await;
            Ok::<_, ApiError>(follower)
        };
        let is_first = !replay.follower.initialized();
        let follower = replay.follower.get_or_try_init(read).await?;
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

    /// Appends a command and applies it. Returns `None` if another command was first, or if
    /// the topic is no longer that of the snapshot with this `generation`.
    pub(crate) async fn append(&self, entry: &Entry, generation: u64) -> Result<Option<Accepted>> {
        match &self.topic {
            None => self.state.apply(entry, entry.base).map_err(ApiError::server)?,
            Some(topic) => {
                self.check_topic(topic).await;
                if self.snapshot().generation != generation {
                    return Ok(None);
                }
                if !self.is_replayed() {
                    self.create(topic).await?;
                }
                self.write(topic, entry).await?;
            }
        }
        Ok(self.state.history.lock().iter().rfind(|it| it.nonce == entry.nonce).cloned())
    }

    /// The stored warnings of a query, as far as this server has read.
    pub(crate) fn record_of(&self, query: &str) -> JobRecord {
        self.state.records.lock().get(query)
    }

    /// The IDs of a query's topics, if a note has replaced those of its statement.
    pub(crate) fn topic_ids_of(&self, query: &str) -> Option<TopicIds> {
        self.state.records.lock().topic_ids(query)
    }

    /// Appends a note and applies it, unless the topic is no longer that of this `generation`.
    pub(crate) async fn append_note(&self, note: Note, generation: u64) -> Result<()> {
        self.append(&Entry::of_note(note), generation).await.map(drop)
    }

    /// Appends a record, and waits until it is read.
    async fn write(&self, topic: &StateTopic, entry: &Entry) -> Result<()> {
        let replay = self.replay();
        let follower = self.follow(topic, &replay).await?;
        self.check()?;
        let key = serde_json::to_vec(&entry.id).map_err(ApiError::server)?;
        let value = serde_json::to_vec(entry).map_err(ApiError::server)?;
        let offset = topic.append(key.into(), Some(value.into()), TIMEOUT).await;
        let attempt = "Could not write the statement to the command topic";
        match offset.map_err(|error| ApiError::server(error).context(attempt))? {
            Some(offset) => reach(follower, &Offsets::from([(0, offset + 1)])).await?,
            None => catch_up(topic, follower).await?,
        }
        self.check()
    }

    /// Fails if this server cannot accept commands.
    pub(crate) fn check(&self) -> Result<()> {
        self.fault().map_or(Ok(()), |fault| Err(ApiError::new(Code::NotReady, fault)))
    }

    async fn create(&self, topic: &StateTopic) -> Result<()> {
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
            replication_factor: Some(topic.replication_factor(self.replication_factor).await?),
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

//! The settings of an application, under the property names of Kafka Streams.

mod clients;
mod table;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::fmt;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use client_core::{ClientConfig, ConsumerConfig, Isolation, OffsetReset, ProducerConfig};
use streams_core::{ErrorHandler, LateRecord, TaskConfig};

use crate::{HostInfo, StreamsError};
use clients::{ClientProperties, TOPIC_PREFIX};
use table::{SETTINGS, UNSUPPORTED};

/// The limit of a topic's name, which contains `application.id`.
const NAME_MAX: usize = 249;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum GroupProtocol {
    Streams,
    Classic,
}

/// The settings of a [`KafkaStreams`](crate::KafkaStreams).
///
/// ```
/// # use ottla_streams::StreamsConfig;
/// let mut config = StreamsConfig::new("word-count", "localhost:9092");
/// config.set("num.stream.threads", "2")?.set("producer.linger.ms", "20")?;
/// assert!(config.set("processing.garantee", "exactly_once_v2").is_err());
/// # Ok::<(), ottla_streams::StreamsError>(())
/// ```
#[derive(Clone)]
pub struct StreamsConfig {
    pub(crate) application_id: String,
    pub(crate) endpoint: Option<HostInfo>,
    pub(crate) threads: usize,
    /// `None` is exactly-once, unless another setting or the brokers rule it out.
    pub(crate) exactly_once: Option<bool>,
    commit_interval: Option<Duration>,
    pub(crate) checkpoint_interval: Duration,
    pub(crate) purge_interval: Duration,
    pub(crate) cleanup_delay: Duration,
    pub(crate) task_timeout: Duration,
    /// `None`: a task never waits for an input.
    pub(crate) task_idle_max: Option<Duration>,
    pub(crate) stream_time_idle: Option<Duration>,
    watermarks: bool,
    pub(crate) watermark_bytes: usize,
    pub(crate) sends_late_letters: bool,
    pub(crate) sends_origins: bool,
    pub(crate) buffered_max: usize,
    pub(crate) cache_bytes: usize,
    pub(crate) memory_bytes: Option<usize>,
    pub(crate) account: budget::Account,
    pub(crate) state_dir: PathBuf,
    pub(crate) replication_factor: Option<i16>,
    /// `None`: streams groups if the cluster has them.
    pub(crate) group_protocol: Option<GroupProtocol>,
    pub(crate) standby_replicas: Option<usize>,
    pub(crate) initial_delay: Option<Duration>,
    pub(crate) assignment_interval: Option<Duration>,
    pub(crate) may_update_topology: bool,
    pub(crate) needs_all_input: bool,
    pub(crate) fails_at_deleted_input: bool,
    pub(crate) prefers_standby: bool,
    pub(crate) cuts: Option<std::sync::Arc<crate::Cuts>>,
    pub(crate) warnings: Option<std::sync::Arc<dyn crate::WarningStore>>,
    pub(crate) may_create_outputs: bool,
    pub(crate) task: TaskConfig,
    clients: ClientProperties,
}

/// Shows no values of client properties, which include passwords.
impl fmt::Debug for StreamsConfig {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut fields = f.debug_struct("StreamsConfig");
        fields.field("application_id", &self.application_id).finish_non_exhaustive()
    }
}

impl StreamsConfig {
    /// Fails the application if input was deleted before it was processed. Unlike with
    /// `auto.offset.reset=none`, a partition without an offset is still read.
    #[doc(hidden)]
    pub fn fail_at_deleted_input(&mut self) {
        self.fails_at_deleted_input = true;
    }

    /// Also fails it if a repartition topic lacks records, or a source topic is replaced.
    #[doc(hidden)]
    pub fn require_all_input(&mut self) {
        self.fail_at_deleted_input();
        self.needs_all_input = true;
    }

    /// Makes the tasks without a repartition topic as input read only up to these cuts.
    #[doc(hidden)]
    pub fn follow_cuts(&mut self, cuts: Option<std::sync::Arc<crate::Cuts>>) {
        self.cuts = cuts;
    }

    /// Makes the threads run metered, and reserve their stores, caches and buffers from this account.
    #[doc(hidden)]
    pub fn reserve_from(&mut self, account: budget::Account) {
        self.account = account;
    }

    /// Has each commit wait until the warnings before it are stored.
    #[doc(hidden)]
    pub fn store_warnings(&mut self, store: std::sync::Arc<dyn crate::WarningStore>) {
        self.warnings = Some(store);
    }

    /// Asks for one standby replica, unless the application, the group or the brokers set a number.
    /// Unlike with `num.standby.replicas`, the application also runs if the brokers reject that.
    #[doc(hidden)]
    pub fn prefer_standby(&mut self) {
        self.prefers_standby = true;
    }

    /// Creates the default settings with `application.id` and `bootstrap.servers`.
    pub fn new(application_id: &str, bootstrap_servers: &str) -> Self {
        let bootstrap = ("bootstrap.servers".to_owned(), bootstrap_servers.to_owned());
        Self {
            application_id: application_id.to_owned(),
            endpoint: None,
            threads: 1,
            exactly_once: None,
            commit_interval: None,
            checkpoint_interval: Duration::from_secs(30),
            purge_interval: Duration::from_secs(30),
            cleanup_delay: Duration::from_secs(600),
            task_timeout: Duration::from_secs(300),
            task_idle_max: Some(Duration::ZERO),
            stream_time_idle: None,
            watermarks: true,
            watermark_bytes: 64 << 20,
            sends_late_letters: false,
            sends_origins: false,
            buffered_max: 1_000,
            cache_bytes: 10 << 20,
            memory_bytes: None,
            account: budget::Account::unlimited(),
            state_dir: std::env::temp_dir().join("kafka-streams"),
            replication_factor: None,
            group_protocol: None,
            standby_replicas: None,
            initial_delay: None,
            assignment_interval: None,
            may_update_topology: false,
            needs_all_input: false,
            fails_at_deleted_input: false,
            prefers_standby: false,
            cuts: None,
            warnings: None,
            may_create_outputs: true,
            task: TaskConfig {
                outer_join_emit_interval_ms: 1_000,
                window_emit_interval_ms: 1_000,
                ..TaskConfig::default()
            },
            clients: ClientProperties(BTreeMap::from([bootstrap])),
        }
    }

    /// Creates settings from pairs of name and value.
    ///
    /// # Errors
    /// The same as [`set`](Self::set).
    pub fn from_properties(
        properties: impl IntoIterator<Item = (impl AsRef<str>, impl AsRef<str>)>,
    ) -> Result<Self, StreamsError> {
        let mut config = Self::new("", "");
        for (name, value) in properties {
            config.set(name.as_ref(), value.as_ref())?;
        }
        Ok(config)
    }

    /// Sets a property of Kafka Streams, of its clients (plain, or after `producer.`, `consumer.`,
    /// `main.consumer.`, `restore.consumer.` or `global.consumer.`), or of its internal topics
    /// (after `topic.`).
    ///
    /// # Errors
    /// The property is unknown or unsupported, or its value is invalid.
    pub fn set(&mut self, name: &str, value: &str) -> Result<&mut Self, StreamsError> {
        let result = if let Some((_, set)) = SETTINGS.iter().find(|(own, _)| *own == name) {
            set(self, value.trim()).map_err(|reason| format!("{name}={value}: {reason}"))
        } else if let Some(reason) = unsupported(name) {
            Err(format!("{name} is not supported: {reason}"))
        } else if clients::check(name, value).map_err(StreamsError::Config)? {
            self.clients.0.insert(name.to_owned(), value.to_owned());
            Ok(())
        } else {
            Err(format!("unknown property {name}"))
        };
        result.map(|()| self).map_err(StreamsError::Config)
    }

    /// Tells whether [`set`](Self::set) accepts this name.
    pub fn is_property(name: &str) -> bool {
        SETTINGS.iter().any(|(own, _)| *own == name)
            || (unsupported(name).is_none() && clients::check(name, "") != Ok(false))
    }

    /// Sets what decides about records that cannot be deserialized.
    pub fn set_deserialization_handler(
        &mut self,
        handler: impl ErrorHandler + 'static,
    ) -> &mut Self {
        self.task.deserialization_handler = Arc::new(handler);
        self
    }

    /// Sets what decides about records for which a processor fails or panics.
    pub fn set_processing_handler(&mut self, handler: impl ErrorHandler + 'static) -> &mut Self {
        self.task.processing_handler = Arc::new(handler);
        self
    }

    /// Sets what decides about results that cannot be serialized or are too large, or whose topic
    /// was chosen per record and cannot be written.
    pub fn set_production_handler(&mut self, handler: impl ErrorHandler + 'static) -> &mut Self {
        self.task.production_handler = Arc::new(handler);
        self
    }

    /// Sets a function that sees each record that is dropped because it is late. It runs on the
    /// stream thread, and sees a record again after a rollback.
    pub fn set_late_record_listener(
        &mut self,
        listener: impl Fn(&LateRecord<'_>) + Send + Sync + 'static,
    ) -> &mut Self {
        self.task.late_record_listener = Some(Arc::new(listener));
        self
    }

    /// Checks what no single property shows.
    pub(crate) fn validate(&self) -> Result<(), StreamsError> {
        let id = &self.application_id;
        let reason = if id.is_empty() {
            "application.id is required".to_owned()
        } else if !is_legal_name(id) {
            format!("application.id={id}: use at most {NAME_MAX} letters, digits, '.', '_' and '-'")
        } else if self.sends_late_letters && self.task.dead_letter_topic.is_none() {
            "errors.dead.letter.queue.late.records requires errors.dead.letter.queue.topic.name"
                .to_owned()
        } else if let (Some(true), Some(reason)) = (self.exactly_once, self.against_exactly_once())
        {
            reason
        } else {
            return Ok(());
        };
        Err(StreamsError::Config(reason))
    }

    /// Returns why the other settings rule out transactions, if they do.
    fn against_exactly_once(&self) -> Option<String> {
        if let Some(needed) = self.clients.against_exactly_once() {
            return Some(format!("processing.guarantee=exactly_once_v2 requires {needed}"));
        }
        let timeout = self.producer().transaction_timeout;
        (self.commit_interval(Duration::MAX, true) >= timeout).then(|| {
            let timeout_ms = timeout.as_millis();
            format!("commit.interval.ms must be less than transaction.timeout.ms ({timeout_ms})")
        })
    }

    /// Tells whether the settings ask for exactly-once, or leave it as the default.
    pub(crate) fn wants_exactly_once(&self) -> bool {
        self.exactly_once.unwrap_or_else(|| self.against_exactly_once().is_none())
    }

    /// Returns the interval of a thread whose tasks have run for this time. Without transactions
    /// the default grows from 100 ms to a second, so that the first results leave the caches early.
    pub(crate) fn commit_interval(&self, running: Duration, is_transactional: bool) -> Duration {
        let longest = Duration::from_millis(if is_transactional { 100 } else { 1_000 });
        self.commit_interval
            .unwrap_or_else(|| (running / 2).clamp(Duration::from_millis(100), longest))
    }

    /// `max.task.idle.ms=-1` asks never to wait for an input.
    pub(crate) fn has_watermarks(&self) -> bool {
        self.watermarks && self.task_idle_max.is_some()
    }

    pub(crate) fn client(&self) -> Result<ClientConfig, StreamsError> {
        ClientConfig::from_properties(&self.clients.0, &self.application_id)
            .map_err(|error| StreamsError::Config(error.to_string()))
    }

    pub(crate) fn producer(&self) -> ProducerConfig {
        self.clients.producer()
    }

    pub(crate) fn main_consumer(&self) -> ConsumerConfig {
        self.clients.consumer("main.consumer.", self.exactly_once != Some(false))
    }

    pub(crate) fn restore_consumer(&self) -> ConsumerConfig {
        let config = self.clients.consumer("restore.consumer.", true);
        ConsumerConfig {
            isolation: Isolation::ReadCommitted,
            offset_reset: OffsetReset::None,
            ..config
        }
    }

    pub(crate) fn global_consumer(&self) -> ConsumerConfig {
        let config = self.clients.consumer("global.consumer.", self.exactly_once != Some(false));
        ConsumerConfig { offset_reset: OffsetReset::None, ..config }
    }

    /// Returns a property of the main consumer, if it was set.
    pub(crate) fn consumer_property(&self, name: &str) -> Option<&str> {
        self.clients.of_main_consumer(name)
    }

    /// Returns the `topic.` properties, without the prefix.
    pub(crate) fn topic_configs(&self) -> impl Iterator<Item = (&str, &str)> {
        let all = self.clients.0.iter();
        all.filter_map(|(name, value)| Some((name.strip_prefix(TOPIC_PREFIX)?, value.as_str())))
    }
}

/// Tells whether a topic can have this name.
pub(crate) fn is_legal_name(name: &str) -> bool {
    let is_legal = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '_' | '-');
    name.len() <= NAME_MAX && name.chars().all(is_legal) && !matches!(name, "" | "." | "..")
}

fn unsupported(name: &str) -> Option<&'static str> {
    let (_, name) = clients::split(name);
    UNSUPPORTED.iter().find(|(own, _)| *own == name).map(|(_, reason)| *reason)
}

//! The settings of a worker, in the words of Kafka Connect's worker files.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use client_core::ClientConfig;
use connector::{Importance, Setting, SettingError, Settings};
use schema_client::SchemaRegistry;

use crate::RestAddress;
use crate::exactly_once::{self, TransactionSupport};
use crate::tenancy::Tenancy;

pub(crate) const BOOTSTRAP: Setting =
    Setting::list("bootstrap.servers", "Bootstrap servers of the Kafka cluster, as host:port,...")
        .default("localhost:9092")
        .importance(Importance::High);
pub(crate) const KEY_CONVERTER: Setting =
    Setting::class("key.converter", "Default converter for record keys.")
        .default("org.apache.kafka.connect.json.JsonConverter")
        .importance(Importance::High);
pub(crate) const VALUE_CONVERTER: Setting =
    Setting::class("value.converter", "Default converter for record values.")
        .default("org.apache.kafka.connect.json.JsonConverter")
        .importance(Importance::High);
pub(crate) const HEADER_CONVERTER: Setting =
    Setting::class("header.converter", "Default converter for record headers.")
        .default("org.apache.kafka.connect.storage.SimpleHeaderConverter");
const OFFSETS_FILE: Setting = Setting::string(
    "offset.storage.file.filename",
    "The file that stores source offsets in standalone mode.",
)
.or_nothing();
const GROUP: Setting =
    Setting::string("group.id", "The ID of the worker group in distributed mode.").or_nothing();
const CONFIG_TOPIC: Setting =
    Setting::string("config.storage.topic", "The topic that stores connector configs.")
        .default(system_topics::CONNECT_CONFIGS);
const OFFSET_TOPIC: Setting =
    Setting::string("offset.storage.topic", "The topic that stores source offsets.")
        .default(system_topics::CONNECT_OFFSETS);
const STATUS_TOPIC: Setting =
    Setting::string("status.storage.topic", "The topic that stores connector and task status.")
        .default(system_topics::CONNECT_STATUS);
const OFFSET_PARTITIONS: Setting =
    Setting::int("offset.storage.partitions", "Number of partitions of the offsets topic.")
        .default("25");
const STATUS_PARTITIONS: Setting =
    Setting::int("status.storage.partitions", "Number of partitions of the status topic.")
        .default("5");
const CONFIG_FACTOR: Setting = Setting::short(
    "config.storage.replication.factor",
    "Replication factor; -1 uses the broker's default.",
)
.default("3");
const OFFSET_FACTOR: Setting = Setting::short(
    "offset.storage.replication.factor",
    "Replication factor; -1 uses the broker's default.",
)
.default("3");
const STATUS_FACTOR: Setting = Setting::short(
    "status.storage.replication.factor",
    "Replication factor; -1 uses the broker's default.",
)
.default("3");
pub(crate) const INTERNAL_TOPIC_CREATION: Setting = Setting::boolean(
    "internal.topics.automatic.creation.enable",
    "Whether a distributed worker creates its config, offset and status topics.",
)
.default("true");
const FLUSH_INTERVAL: Setting =
    Setting::long("offset.flush.interval.ms", "How often offsets are committed.")
        .default("60000")
        .between(1, i64::MAX);
const FLUSH_TIMEOUT: Setting =
    Setting::long("offset.flush.timeout.ms", "The timeout for committing offsets.")
        .default("5000")
        .between(1, i64::MAX);
const SHUTDOWN_TIMEOUT: Setting =
    Setting::long("task.shutdown.graceful.timeout.ms", "How long a task may take to stop.")
        .default("5000")
        .between(0, i64::MAX);
const TOPIC_CREATION: Setting = Setting::boolean(
    "topic.creation.enable",
    "Whether source connectors may configure how their topics are created.",
)
.default("true");
const TOPIC_TRACKING: Setting = Setting::boolean(
    "topic.tracking.enable",
    "Whether the active topics of each connector are tracked.",
)
.default("true");
const TRACKING_RESET: Setting = Setting::boolean(
    "topic.tracking.allow.reset",
    "Whether a connector's active topics may be reset.",
)
.default("true");
const EXACTLY_ONCE: Setting = Setting::string(
    exactly_once::SETTING,
    "Whether sources write records and their offsets in one transaction. Unless this is set, \
     those of a node's worker do.",
)
.default("disabled")
.one_of(&["disabled", "preparing", "enabled"]);
pub(crate) const SCHEMA_REGISTRY: Setting = Setting::string(
    "schema.registry.url",
    "Default Schema Registry of converters, as http://host:port or https://host:port.",
)
.default("http://localhost:8081");

const ATTACHED: Setting = Setting::list(
    "attached.workers",
    "Other Kafka Connect clusters, as http://host:port,..., whose connectors are also listed and \
     managed here.",
)
.or_nothing();

/// Where a worker keeps what it knows.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Mode {
    /// In this process; offsets of sources in a file.
    Standalone { offsets_file: Option<String> },
    /// In topics that all workers of a group share.
    Distributed(Box<Group>),
}

/// The group of a worker, and its topics.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Group {
    pub id: String,
    pub configs: InternalTopic,
    pub offsets: InternalTopic,
    pub statuses: InternalTopic,
}

/// A compacted topic of the runtime.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InternalTopic {
    pub name: String,
    /// The setting that has its name.
    pub setting: &'static str,
    /// Whether a worker creates it if it is missing.
    pub is_created: bool,
    /// `None` is the broker's default.
    pub partitions: Option<i32>,
    pub replication_factor: Option<i16>,
    /// Further settings of the topic, such as `min.insync.replicas`.
    pub settings: Vec<(String, String)>,
}

/// The settings of a worker.
#[derive(Clone, Debug)]
pub struct WorkerSettings {
    pub mode: Mode,
    pub bootstrap_servers: String,
    /// How clients reach and log in to brokers, unless settings say so.
    pub way_to_brokers: Option<ClientConfig>,
    /// Whether this is the worker of a node, or of one of its tenants.
    pub is_in_node: bool,
    /// In a node: reaches the workers of other nodes, whose addresses are their worker IDs.
    pub nodes: Option<Arc<dyn web::Nodes>>,
    /// The `host:port` at which standalone workers reach this one, if that is not its ID.
    pub advertised: Option<String>,
    /// Other clusters of Kafka Connect, of which each needs one worker here.
    pub attached: Vec<RestAddress>,
    pub(crate) flush_interval: Duration,
    pub(crate) flush_timeout: Duration,
    pub(crate) shutdown_timeout: Duration,
    pub(crate) creates_topics: bool,
    pub(crate) tracks_topics: bool,
    pub(crate) may_reset_topics: bool,
    /// Whether a setting makes all sources exactly-once; only workers of groups can.
    pub(crate) exactly_once: bool,
    /// In a node, where exactly-once is the default.
    pub transaction_support: Option<TransactionSupport>,
    /// Whether the leader of the group fences those before it when it stores settings.
    pub(crate) fences_leaders: bool,
    /// The registry for converters, unless settings name one.
    pub schema_registry: Option<SchemaRegistry>,
    /// The registry of the worker's node, for settings that name it.
    pub local_registry: Option<schema_client::LocalRegistry>,
    /// When the cluster was last activated after a restore or a failover.
    pub recovered_ms: Option<i64>,
    /// An ID of the last time that the cluster took its jobs back from one that had replaced it.
    pub reinstated: Option<String>,
    /// The tenant that the worker serves. Then `way_to_brokers` and the login of `schema_registry`
    /// are the node's, and each connector uses them to act as its owner.
    pub tenancy: Option<Tenancy>,
    /// If set, a connector without an owner acts as this user, unless an administrator has stored it.
    pub owner_without_login: Option<security::Owner>,
    /// Everything that was given: converters and clients have settings of their own in it.
    pub(crate) all: Settings,
}

impl WorkerSettings {
    /// The directories with Java plugins, separated by commas.
    pub fn plugin_path(&self) -> Option<&str> {
        plugin_path(&self.all)
    }

    /// Reads a worker's settings. With `group.id` it is one of a group.
    ///
    /// # Errors
    /// For the first value that is not acceptable.
    pub fn new(values: BTreeMap<String, String>) -> Result<Self, SettingError> {
        let all = Settings::from(values);
        let mode = match all.text(&GROUP)? {
            None => Mode::Standalone { offsets_file: all.text(&OFFSETS_FILE)?.map(str::to_owned) },
            Some(id) => Mode::Distributed(Box::new(Group {
                id: id.to_owned(),
                configs: topic(&all, "config.storage.", &CONFIG_TOPIC, None, &CONFIG_FACTOR)?,
                offsets: topic(
                    &all,
                    "offset.storage.",
                    &OFFSET_TOPIC,
                    Some(&OFFSET_PARTITIONS),
                    &OFFSET_FACTOR,
                )?,
                statuses: topic(
                    &all,
                    "status.storage.",
                    &STATUS_TOPIC,
                    Some(&STATUS_PARTITIONS),
                    &STATUS_FACTOR,
                )?,
            })),
        };
        let ms = |setting| -> Result<Duration, SettingError> {
            Ok(Duration::from_millis(all.integer(setting)?.unsigned_abs()))
        };
        let address = |url: &&str| {
            let wrong = || {
                // It may have a password.
                let reason = "has an invalid URL; expected http://host:port or \
                     http://user:password@host:port";
                SettingError::new(ATTACHED.name, reason)
            };
            RestAddress::parse(url).ok_or_else(wrong)
        };
        let attached = all.list(&ATTACHED)?.iter().map(address).collect::<Result<_, _>>()?;
        let exactly_once = all.required(&EXACTLY_ONCE)?.to_ascii_lowercase();
        let has_group = matches!(mode, Mode::Distributed(_));
        Ok(WorkerSettings {
            mode,
            exactly_once: has_group && exactly_once == "enabled",
            fences_leaders: has_group && exactly_once != "disabled",
            transaction_support: None,
            way_to_brokers: None,
            is_in_node: false,
            nodes: None,
            advertised: None,
            attached,
            bootstrap_servers: all.required(&BOOTSTRAP)?.to_owned(),
            flush_interval: ms(&FLUSH_INTERVAL)?,
            flush_timeout: ms(&FLUSH_TIMEOUT)?,
            shutdown_timeout: ms(&SHUTDOWN_TIMEOUT)?,
            creates_topics: all.boolean(&TOPIC_CREATION)?,
            tracks_topics: all.boolean(&TOPIC_TRACKING)?,
            may_reset_topics: all.boolean(&TRACKING_RESET)?,
            schema_registry: None,
            local_registry: None,
            recovered_ms: None,
            reinstated: None,
            tenancy: None,
            owner_without_login: None,
            all,
        })
    }
}

pub(crate) fn plugin_path(worker: &Settings) -> Option<&str> {
    worker.given("plugin.path").map(str::trim).filter(|it| !it.is_empty())
}

fn topic(
    all: &Settings,
    prefix: &str,
    name: &Setting,
    partitions: Option<&Setting>,
    factor: &Setting,
) -> Result<InternalTopic, SettingError> {
    let known = ["topic", "partitions", "replication.factor", "file.filename"];
    let further = all.values().iter().filter_map(|(name, value)| {
        let name = name.strip_prefix(prefix).filter(|name| !known.contains(name))?;
        Some((name.to_owned(), value.clone()))
    });
    let partitions = match partitions {
        None => Some(1),
        Some(setting) => i32::try_from(all.integer(setting)?).ok().filter(|count| *count > 0),
    };
    Ok(InternalTopic {
        name: all.required(name)?.to_owned(),
        setting: name.name,
        is_created: all.boolean(&INTERNAL_TOPIC_CREATION)?,
        partitions,
        replication_factor: i16::try_from(all.integer(factor)?).ok().filter(|count| *count > 0),
        settings: further.collect(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_group_makes_a_worker_distributed() {
        let read = |values: &[(&str, &str)]| {
            let values = values.iter().map(|(name, value)| ((*name).into(), (*value).into()));
            WorkerSettings::new(values.collect())
        };
        let alone = read(&[("offset.storage.file.filename", "/tmp/o")]).expect("it is good");
        assert_eq!(alone.mode, Mode::Standalone { offsets_file: Some("/tmp/o".to_owned()) });
        let group = [
            ("group.id", "g"),
            ("offset.storage.replication.factor", "-1"),
            ("offset.storage.min.insync.replicas", "2"),
        ];
        let Mode::Distributed(group) = read(&group).expect("it is good").mode else { panic!() };
        assert_eq!((group.configs.partitions, group.offsets.partitions), (Some(1), Some(25)));
        assert_eq!(
            (group.configs.replication_factor, group.offsets.replication_factor),
            (Some(3), None)
        );
        assert_eq!(group.offsets.settings, [("min.insync.replicas".to_owned(), "2".to_owned())]);
        assert!(read(&[("offset.flush.interval.ms", "0")]).is_err());
    }
}

//! Decides whether a node's worker may use its group and its topics.
//!
//! Their default names are those of Apache Kafka's sample file, so they may be those of another
//! Kafka Connect cluster. A node that joined it would run its connectors with other converters and
//! other permissions. The topics are the nodes' only in these cases:
//!
//! - The config topic has the *mark*. A node's worker writes it before it joins its group, so it
//!   precedes the first connector, and backups and mirror links copy it with the connectors.
//! - The administrator has handed them over, by naming the config topic in the node's settings.
//! - A node of a release without the mark uses them, or has used them: see [`upgrade`].
//!
//! Names that no worker has used yet go to the nodes with the first request that needs a worker.

pub(crate) mod upgrade;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use client_core::{Admin, Cluster, ProducerConfig, StateTopic, node_of_classic_member};
use connector::Settings;
use parking_lot::Mutex;
use wire::{ErrorCode, Str};

use crate::client_settings::{ClientSettings, Purpose};
use crate::error::ApiError;
use crate::group::PROTOCOL_TYPE;
use crate::herder::Herder;
use crate::settings::{Group, InternalTopic, Mode, WorkerSettings};
use crate::store::{Entry, Log, NODES_MARK, Producers, Status, WorkerKind, class_of};
use crate::worker::Worker;
use crate::{Properties, original_defaults};

const OTHER_NAMES: &str = "to run connectors on the nodes beside it, give connect.group.id, \
                           connect.config.storage.topic, connect.offset.storage.topic and \
                           connect.status.storage.topic other names on all nodes";

/// Who uses the group and the topics.
enum User {
    Nodes,
    Nobody,
    /// With the error for whoever needs the node's worker.
    Others(String),
}

/// Examines the group and the topics of a node's worker, before that starts.
pub struct Adoption {
    /// The node's worker without connectors, which has the plugins.
    idle: Worker,
    settings: WorkerSettings,
    group: Group,
    cluster: Cluster,
    /// The end of the config topic when it was last found not to be the nodes'. A node that takes
    /// it writes the mark, so it is not read again before. Locked during an examination.
    examined: tokio::sync::Mutex<Option<i64>>,
}

/// What a config topic has ever had, as far as compaction has kept it.
#[derive(Default)]
struct Configs {
    is_used: bool,
    is_marked: bool,
    /// The class of each connector, also of deleted ones.
    classes: BTreeMap<String, String>,
    existing: BTreeSet<String>,
}

/// The members of a group.
#[derive(Default)]
struct Members {
    has_node: bool,
    /// The host of one that is not a node.
    other: Option<Str>,
}

/// Returns what a connector has to set when the nodes take it over, so that it writes what it wrote.
pub(crate) fn kept_defaults(worker: &Worker, name: &str, config: &Properties) -> Properties {
    let class = config.get("connector.class");
    let Some(plugin) = class.and_then(|it| worker.catalogue().connector(it)) else {
        return Properties::new();
    };
    let is_foreign = |status: Status| {
        status.worker_kind.or_else(|| upgrade::worker_kind(&status, true)).is_none()
    };
    if worker.statuses().connector(name).is_some_and(is_foreign)
        || upgrade::had_original_defaults(worker.settings())
    {
        original_defaults::unset(plugin, &Settings::from_iter(config))
    } else {
        Properties::new()
    }
}

impl Adoption {
    /// Sends no request.
    ///
    /// # Errors
    /// The settings have no group, or invalid client settings.
    pub fn new(idle: &Herder, settings: &WorkerSettings) -> Result<Self, ApiError> {
        let idle = idle.worker();
        let Mode::Distributed(group) = &settings.mode else {
            return Err(ApiError::bad("connect.group.id is empty"));
        };
        let client =
            ClientSettings { worker: settings, connector: None, purpose: Purpose::Produce };
        Ok(Self {
            idle: idle.clone(),
            settings: settings.clone(),
            group: Group::clone(group),
            cluster: Cluster::new(idle.env(), client.cluster("connect")?),
            examined: tokio::sync::Mutex::default(),
        })
    }

    /// Whether the config topic, which must exist, is the nodes', so that their worker has to run.
    ///
    /// # Errors
    /// The topics or the group cannot be read.
    pub async fn is_of_nodes(&self) -> Result<bool, ApiError> {
        let mut examined = self.examined.lock().await;
        let end = self.size(&self.group.configs).await?;
        if *examined == Some(end) {
            return Ok(false);
        }
        match self.examine().await? {
            User::Nodes => return Ok(true),
            User::Others(reason) if examined.is_none() => {
                tracing::warn!("this node runs no connectors: {reason}");
            }
            User::Others(_) | User::Nobody => {}
        }
        *examined = Some(end);
        Ok(false)
    }

    /// Precedes the start of the node's worker.
    ///
    /// # Errors
    /// The group or a topic is that of other workers, or cannot be read.
    pub async fn check(&self) -> Result<(), ApiError> {
        match self.examine().await? {
            User::Nodes | User::Nobody => Ok(()),
            User::Others(reason) => Err(ApiError::internal(reason)),
        }
    }

    async fn examine(&self) -> Result<User, ApiError> {
        let configs = self.read_configs().await?;
        if configs.is_marked || (configs.is_used && self.is_named(&self.group.configs)) {
            return Ok(User::Nodes);
        }
        let configs = Arc::new(configs);
        let mut used = Vec::new();
        for topic in [&self.group.offsets, &self.group.statuses] {
            if !self.is_named(topic) && self.size(topic).await? > 0 {
                used.push(&topic.name);
            }
        }
        // The group comes last: a node that starts meanwhile joins it before it writes to those.
        let has_node_status = self.has_status_of_node(&configs).await?;
        let members = self.members(&Str::copy_from(&self.group.id)).await?;
        let is_used_by_nodes = has_node_status || members.has_node;
        if is_used_by_nodes {
            // Their config topic may have been deleted, or left out of a restore.
            return Ok(if configs.is_used { User::Nodes } else { User::Nobody });
        }
        if !configs.existing.is_empty() || (configs.is_used && self.has_other_workers().await?) {
            let topic = &self.group.configs.name;
            return Ok(User::Others(format!(
                "topic {topic} belongs to another Kafka Connect cluster; {OTHER_NAMES}. To hand its \
                 connectors over to the nodes, stop its workers, and set \
                 connect.config.storage.topic={topic} and its converters"
            )));
        }
        if let Some(host) = members.other {
            let group = &self.group.id;
            let host = host.trim_start_matches('/');
            return Ok(User::Others(format!(
                "group {group} belongs to another Kafka Connect cluster, with a worker at {host}; \
                 {OTHER_NAMES}"
            )));
        }
        // If the config topic is used too, all three are what a cluster without connectors has left.
        Ok(match used.first().filter(|_| !configs.is_used) {
            Some(topic) => User::Others(format!(
                "topic {topic} belongs to another Kafka Connect cluster; {OTHER_NAMES}"
            )),
            None => User::Nobody,
        })
    }

    fn is_named(&self, topic: &InternalTopic) -> bool {
        self.settings.all.given(topic.setting).is_some()
    }

    /// The sum of a topic's end offsets; 0 if it does not exist.
    async fn size(&self, topic: &InternalTopic) -> Result<i64, ApiError> {
        let topic = StateTopic::new(&self.cluster, Str::copy_from(&topic.name));
        if !topic.exists().await? {
            return Ok(0);
        }
        let partitions = self.cluster.partitions(topic.name(), false).await?;
        let partitions = Vec::from_iter(partitions.iter().map(|it| it.partition_index));
        // As far as `read` gets, so that the end of a transaction counts as a change.
        let ends = self.cluster.retrying(|| topic.end_offsets(partitions.clone(), true)).await?;
        Ok(ends.values().sum())
    }

    /// Folds the records of a topic. It creates no topic.
    async fn read<T: Default + Send + 'static>(
        &self,
        topic: &InternalTopic,
        apply: impl Fn(&mut T, Entry) + Send + Sync + 'static,
    ) -> Result<T, ApiError> {
        if self.size(topic).await? == 0 {
            return Ok(T::default());
        }
        let result = Arc::new(Mutex::new(T::default()));
        let applied = Arc::clone(&result);
        let apply = Box::new(move |entry| apply(&mut applied.lock(), entry));
        let topic = InternalTopic { is_created: false, ..topic.clone() };
        let producers = Producers { all: ProducerConfig::default(), leader: None };
        drop(Box::pin(Log::in_topic(&self.cluster, &topic, producers, apply)).await?);
        Ok(std::mem::take(&mut *result.lock()))
    }

    async fn read_configs(&self) -> Result<Configs, ApiError> {
        let apply = |configs: &mut Configs, entry: Entry| {
            configs.is_used = true;
            let key = String::from_utf8_lossy(&entry.key);
            if key == NODES_MARK {
                configs.is_marked = entry.value.is_some();
            } else if let Some(name) = key.strip_prefix("connector-") {
                let Some(value) = &entry.value else {
                    configs.existing.remove(name);
                    return;
                };
                configs.existing.insert(name.to_owned());
                configs.classes.extend(class_of(value).map(|class| (name.to_owned(), class)));
            }
        };
        self.read(&self.group.configs, apply).await
    }

    /// Replaced statuses count too, since other workers take over while a node restarts.
    async fn has_status_of_node(&self, configs: &Arc<Configs>) -> Result<bool, ApiError> {
        let configs = Arc::clone(configs);
        let idle = self.idle.clone();
        let apply = move |is_found: &mut bool, entry: Entry| {
            let status = entry.value.and_then(|it| serde_json::from_slice::<Status>(&it).ok());
            let Some(status) = status else { return };
            let key = String::from_utf8_lossy(&entry.key);
            let class =
                key.strip_prefix("status-connector-").and_then(|it| configs.classes.get(it));
            let is_built_in = class.is_some_and(|it| idle.catalogue().connector(it).is_some());
            let kind = status.worker_kind.or_else(|| upgrade::worker_kind(&status, is_built_in));
            *is_found |= kind == Some(WorkerKind::Node);
        };
        self.read(&self.group.statuses, apply).await
    }

    async fn members(&self, group: &Str) -> Result<Members, ApiError> {
        let described = match Admin::new(&self.cluster).describe_classic_group(group).await {
            Err(client_core::Error::Refused { code: ErrorCode::GroupIdNotFound, .. }) => {
                return Ok(Members::default());
            }
            described => described?,
        };
        let mut members = Members::default();
        for member in described.members {
            match node_of_classic_member(&member.member_id) {
                Some(_) => members.has_node = true,
                None => members.other = Some(member.client_host),
            }
        }
        Ok(members)
    }

    /// A group does not tell its topics, so any with workers outside the nodes may use these.
    async fn has_other_workers(&self) -> Result<bool, ApiError> {
        for group in Admin::new(&self.cluster).list_groups(&[], &[]).await? {
            if group.protocol_type == PROTOCOL_TYPE
                && &*group.group_id != system_topics::JAVA_GROUP
                && self.members(&group.group_id).await?.other.is_some()
            {
                return Ok(true);
            }
        }
        Ok(false)
    }
}

//! Creates topics that clients or coordinators need and that do not exist (kafka-semantics 83, 84,
//! 243).

use std::collections::BTreeSet;
use std::sync::Arc;

use config::ServerConfig;
use env::Task;
use group::GROUP_TOPIC;
use parking_lot::Mutex;
use requests::RequestContext;
use share::coordinator::SHARE_TOPIC;
use tier::METADATA_TOPIC;
use txn::TRANSACTION_TOPIC;
use wire::messages::{
    CreateTopicsRequest,
    create_topics_request::{CreatableTopic, CreatableTopicConfig},
};
use wire::{ErrorCode, Response, Str};

use crate::remote_metadata_topic::{FIXED_SETTINGS, RemoteMetadataTopic};
use crate::state::Broker;

/// The version of CreateTopics that this broker sends.
pub(crate) const CREATE_TOPICS_VERSION: i16 = 7;

/// Names and values of topic settings.
type Settings = [(&'static str, Str)];

/// Topic creations in flight: the controller gets one request, however many clients need a topic.
#[derive(Debug, Default)]
pub(crate) struct AutoCreation {
    under_way: Mutex<BTreeSet<Str>>,
    /// The former names that the log has mentioned. Clients request them several times a second.
    logged: Mutex<BTreeSet<Str>>,
}

impl AutoCreation {
    /// Creates topics through the controller in the background, skipping those already in flight.
    /// The task ends once the new topics are in this broker's published image.
    pub(crate) fn start(broker: &Arc<Broker>, names: &[Str]) -> Option<Task<()>> {
        Self::start_with(broker, names, Vec::new())
    }

    /// Like [`Self::start`], with additional topic settings.
    pub(crate) fn start_with(
        broker: &Arc<Broker>,
        names: &[Str],
        settings: Vec<(&'static str, Str)>,
    ) -> Option<Task<()>> {
        let new: Vec<Str> = {
            let mut under_way = lock(&broker.auto_creation);
            let free = names.iter().filter(|name| !broker.is_appending_to(name));
            let free = free.filter(|name| !broker.was_renamed(name));
            free.map(Str::detach).filter(|name| under_way.insert(name.clone())).collect()
        };
        if new.is_empty() {
            return None;
        }
        let creator = Arc::clone(broker);
        let work = async move {
            create(&creator, &new, &settings).await;
            let mut under_way = lock(&creator.auto_creation);
            new.iter().for_each(|name| {
                under_way.remove(name);
            });
        };
        Some(broker.env.spawn("create topics", work))
    }
}

impl Broker {
    /// Whether the name has to stay free for a topic that is being restored with appended records.
    pub(crate) fn is_appending_to(&self, name: &str) -> bool {
        let (image, old) = (self.image(), [name, system_topics::appending::OLD].concat());
        image.topics.id(&old).is_some() || image.trash.iter().any(|it| it.name.as_str() == old)
    }

    /// Whether a rename has freed the name. Nobody would read a topic that a client created there.
    fn was_renamed(&self, name: &Str) -> bool {
        let image = self.image();
        let Some(new_name) = image.renamed_to(name) else { return false };
        let mut logged = self.auto_creation.logged.lock();
        if !logged.contains(name) {
            logged.retain(|it| image.renamed_to(it).is_some());
            logged.insert(name.detach());
            tracing::warn!(
                "topic {name} is not auto-created, since it was renamed to {new_name}; give its \
                 clients the new name, or run `ottla topic create {name}`"
            );
        }
        true
    }

    /// Creates `__remote_log_metadata` through the controller, in the background.
    pub fn create_remote_log_metadata_topic(self: &Arc<Self>) {
        AutoCreation::start(self, &[Str::from_static(METADATA_TOPIC)]);
    }
}

fn lock(creation: &AutoCreation) -> parking_lot::MutexGuard<'_, BTreeSet<Str>> {
    creation.under_way.lock()
}

async fn create(broker: &Broker, names: &[Str], settings: &Settings) {
    let config = broker.config();
    let default_replicas = broker.image().cluster.default_replication_factor();
    let topic = |name: &Str| CreatableTopic {
        unknown_tagged_fields: created_for_client(name),
        ..creatable(&config, name, default_replicas, settings)
    };
    let request = CreateTopicsRequest {
        topics: names.iter().map(topic).collect(),
        timeout_ms: config.node.request_timeout_ms,
        ..CreateTopicsRequest::default()
    };
    let context = RequestContext::of_this_node(CREATE_TOPICS_VERSION);
    match broker.ask_controller(request.into(), context).await {
        Ok(Response::CreateTopics(response)) => {
            for topic in response.topics {
                let error = ErrorCode::from_code(topic.error_code);
                if !matches!(error, Some(ErrorCode::None | ErrorCode::TopicAlreadyExists)) {
                    let message = topic.error_message.unwrap_or_default();
                    tracing::warn!("cannot auto-create topic {}: {message}", &*topic.name);
                }
            }
        }
        Ok(_) => tracing::error!("unexpected response type from the controller"),
        Err(error) => tracing::warn!("cannot auto-create topics: {error}"),
    }
}

/// The partition count and replication factor for new topics from this broker's static config; -1
/// selects the controller's default.
fn chosen_here(config: &ServerConfig) -> (i32, i16) {
    let is_set = config.static_config().origin("num.partitions").is_some();
    let partitions = if is_set { config.node.num_partitions } else { -1 };
    (partitions, config.given_replicas("default.replication.factor").unwrap_or(-1))
}

/// The `min.insync.replicas` of an internal topic, which is 2 in Apache Kafka. A topic with fewer than
/// three replicas gets none, so that the cluster's default follows its growth.
fn min_isr(given: Option<i16>, replicas: i16) -> Option<(&'static str, String)> {
    let count = given.or_else(|| (replicas >= 3).then_some(2))?;
    Some(("min.insync.replicas", count.to_string()))
}

fn setting(name: &'static str, value: String) -> CreatableTopicConfig {
    let value = Some(Str::from(value));
    CreatableTopicConfig { name: Str::from(name), value, ..CreatableTopicConfig::default() }
}

/// An internal topic gets `default_replicas` unless its own replication factor is set.
fn creatable(
    config: &ServerConfig,
    name: &Str,
    default_replicas: i16,
    more: &Settings,
) -> CreatableTopic {
    let factor = |setting: &str| config.given_replicas(setting).unwrap_or(default_replicas);
    let (partitions, replicas, settings) = match &**name {
        GROUP_TOPIC => {
            let group = &config.group_coordinator;
            let settings = vec![
                ("cleanup.policy", "compact".to_owned()),
                ("compression.type", "producer".to_owned()),
                ("segment.bytes", group.offsets_topic_segment_bytes.to_string()),
            ];
            let replicas = factor("offsets.topic.replication.factor");
            (group.offsets_topic_num_partitions, replicas, settings)
        }
        TRANSACTION_TOPIC => {
            let transaction = &config.transaction;
            let replicas = factor("transaction.state.log.replication.factor");
            let given_min_isr = config.given_replicas("transaction.state.log.min.isr");
            let mut settings = vec![
                ("cleanup.policy", "compact".to_owned()),
                ("compression.type", "uncompressed".to_owned()),
                ("segment.bytes", transaction.state_log_segment_bytes.to_string()),
                ("unclean.leader.election.enable", "false".to_owned()),
            ];
            settings.extend(min_isr(given_min_isr, replicas));
            (transaction.state_log_num_partitions, replicas, settings)
        }
        SHARE_TOPIC => {
            let share = &config.share;
            let replicas = factor("share.coordinator.state.topic.replication.factor");
            let mut settings = vec![
                ("cleanup.policy", "delete".to_owned()),
                ("compression.type", "producer".to_owned()),
                ("retention.ms", "-1".to_owned()),
                ("segment.bytes", share.state_topic_segment_bytes.to_string()),
            ];
            let given = config.given_replicas("share.coordinator.state.topic.min.isr");
            settings.extend(min_isr(given, replicas));
            (share.state_topic_num_partitions, replicas, settings)
        }
        METADATA_TOPIC if config.remote_log.is_enabled() => {
            let topic = RemoteMetadataTopic::of(config).unwrap_or_default();
            let replicas = topic.replication_factor.unwrap_or(default_replicas);
            let mut settings = Vec::from_iter(min_isr(topic.min_isr, replicas));
            settings.extend(FIXED_SETTINGS.map(|(name, value)| (name, value.to_owned())));
            (topic.partitions, replicas, settings)
        }
        _ => {
            let (partitions, replicas) = chosen_here(config);
            (partitions, replicas, Vec::new())
        }
    };
    let more = more.iter().map(|(name, value)| (*name, value.to_string()));
    let settings = settings.into_iter().chain(more).map(|(name, value)| setting(name, value));
    CreatableTopic {
        name: name.clone(),
        num_partitions: partitions,
        replication_factor: replicas,
        configs: settings.collect(),
        ..CreatableTopic::default()
    }
}

/// Keeps the controller from taking this broker for the service that has topics of such a name.
pub(crate) fn created_for_client(topic: &str) -> wire::TaggedFields {
    let mut tags = wire::TaggedFields::new();
    let local = topic.split_once('.').map_or(topic, |(_, local)| local);
    if [topic, local].into_iter().any(system_topics::roles::is_open_name) {
        tags.push(wire::extension::tag::CREATED_FOR_CLIENT, wire::Bytes::new());
    }
    tags
}

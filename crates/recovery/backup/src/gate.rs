//! Keeps producers and retention away from a topic while it is filled.
//!
//! The gate is three topic settings, so it comes into being with the topic, and needs no state
//! anywhere else. `retention.bytes` is too large to matter, and carries a *mark* by which a restore
//! recognizes the topics that it has begun.

use std::collections::BTreeMap;

use client_core::{Admin, Cluster, NewTopic, TOPIC_RESOURCE, check};
use wire::Str;
use wire::messages::IncrementalAlterConfigsRequest;
use wire::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};

use crate::Error;
use crate::brokers::{self, retrying};
use crate::metadata::TopicSettings;

const MAX_MESSAGE_BYTES: &str = system_topics::settings::RESTORE_MARK;
const RETENTION_BYTES: &str = "retention.bytes";
const RETENTION_MS: &str = "retention.ms";
const LOCAL_RETENTION: [&str; 2] = ["local.retention.bytes", "local.retention.ms"];
/// The local retention that equals the total one.
const AS_TOTAL: &str = "-2";
pub(crate) const COPY_DISABLE: &str = "remote.log.copy.disable";
const MARK_BASE: i64 = system_topics::settings::RESTORE_MARK_BASE;
const TOPICS_PER_REQUEST: usize = 200;

pub(crate) type Settings = BTreeMap<String, String>;

/// The mark of a topic whose gate is closed.
pub(crate) fn mark_of(settings: &TopicSettings) -> Option<i64> {
    let mark = settings.number(RETENTION_BYTES).checked_sub(MARK_BASE)?;
    (mark >= 0 && settings.number(MAX_MESSAGE_BYTES) == 0).then_some(mark)
}

/// Returns the settings with the gate closed. The mark has at most 62 bits.
pub(crate) fn closed(settings: &Settings, mark: i64) -> Settings {
    let gate = [(MAX_MESSAGE_BYTES, 0), (RETENTION_MS, -1), (RETENTION_BYTES, MARK_BASE + mark)];
    let mut settings = settings.clone();
    settings.extend(gate.map(|(name, value)| (name.to_owned(), value.to_string())));
    // The controller compares the local retention with the total one, which the gate changes.
    for name in LOCAL_RETENTION {
        if is_on(&settings, COPY_DISABLE) || settings.get(name).is_some_and(|it| it.trim() == "-1")
        {
            settings.insert(name.to_owned(), AS_TOTAL.to_owned());
        }
    }
    settings
}

pub(crate) fn is_on(settings: &Settings, name: &str) -> bool {
    settings.get(name).is_some_and(|value| value.trim().eq_ignore_ascii_case("true"))
}

pub(crate) fn pairs(settings: &Settings) -> Vec<(Str, Str)> {
    settings.iter().map(|(name, value)| (Str::copy_from(name), Str::copy_from(value))).collect()
}

/// Creates topics, one request for each: together they could exceed the controller's limits.
pub(crate) async fn create(cluster: &Cluster, topic: NewTopic, grows: bool) -> Result<(), Error> {
    let about = format!("cannot create topic {}", topic.name);
    Admin::new(cluster).create_copy(topic, grows).await.map_err(|it| Error::about(about, it))?;
    Ok(())
}

/// Gives topics these settings, and removes those of the gate that are not among them. Returns when
/// all brokers have applied the change.
pub(crate) async fn configure(cluster: &Cluster, topics: &[(Str, Settings)]) -> Result<(), Error> {
    for some in topics.chunks(TOPICS_PER_REQUEST) {
        retrying(cluster.env(), &|| Box::pin(alter(cluster, some, false))).await?;
    }
    let Some((name, settings)) = topics.last() else { return Ok(()) };
    let is_closed = settings.get(MAX_MESSAGE_BYTES).is_some_and(|value| value == "0");
    retrying(cluster.env(), &|| Box::pin(applied(cluster, name, is_closed))).await
}

pub(crate) async fn alter(
    cluster: &Cluster,
    topics: &[(Str, Settings)],
    validate_only: bool,
) -> Result<(), Error> {
    const SET: i8 = 0;
    const DELETE: i8 = 1;
    let resources = topics.iter().map(|(topic, settings)| {
        let gate = [MAX_MESSAGE_BYTES, RETENTION_BYTES, RETENTION_MS].into_iter();
        let deleted = gate
            .chain(LOCAL_RETENTION.into_iter().filter(|_| is_on(settings, COPY_DISABLE)))
            .filter(|name| !settings.contains_key(*name))
            .map(|name| (Str::from_static(name), None));
        let set = pairs(settings).into_iter().map(|(name, value)| (name, Some(value)));
        let configs = set.chain(deleted).map(|(name, value)| AlterableConfig {
            name,
            config_operation: if value.is_some() { SET } else { DELETE },
            value,
            ..AlterableConfig::default()
        });
        let (resource_name, configs) = (topic.clone(), configs.collect());
        AlterConfigsResource {
            resource_type: TOPIC_RESOURCE,
            resource_name,
            configs,
            ..Default::default()
        }
    });
    let request = IncrementalAlterConfigsRequest {
        resources: resources.collect(),
        validate_only,
        ..Default::default()
    };
    for result in cluster.call_control(&request).await?.responses {
        check(result.error_code, result.error_message.as_deref()).map_err(|error| {
            Error::about(format!("settings of topic {}", result.resource_name), error)
        })?;
    }
    Ok(())
}

async fn applied(cluster: &Cluster, topic: &Str, is_closed: bool) -> Result<(), Error> {
    let admin = Admin::new(cluster);
    let (topics, keys) = (std::slice::from_ref(topic), [Str::from_static(MAX_MESSAGE_BYTES)]);
    for broker in brokers::snapshot(cluster, Some(&[])).await?.broker_ids() {
        let found =
            admin.describe_named_configs(Some(broker), TOPIC_RESOURCE, topics, &keys).await?;
        let entry = found.first().and_then(|(_, entries)| entries.as_ref().ok()?.first());
        if entry.is_none_or(|entry| (entry.value.as_deref() == Some("0")) != is_closed) {
            return Err(Error::Interrupted(format!(
                "broker {broker} does not have the settings of topic {topic}"
            )));
        }
    }
    Ok(())
}

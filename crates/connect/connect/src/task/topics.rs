//! Topics that a task writes to: created as the connector says, and noted as its own.

use std::collections::HashMap;
use std::sync::Arc;

use client_core::{Admin, Cluster, NewTopic, StateTopic};
use connector::{Error, SettingError, Settings};
use java_compat::Regex;
use wire::{ErrorCode, Str};

use crate::connector_settings::CREATION_GROUPS;
use crate::copy::AddedTopics;
use crate::store::{StatusStore, TaskId};

/// What a connector says of its new topics: groups with their patterns, and the default group.
pub(crate) struct NewTopics {
    /// Empty if the broker creates topics by its own settings.
    groups: Vec<Group>,
    /// Of a database copy.
    pub(super) added: Option<AddedTopics>,
}

struct Group {
    /// `None` in the default group, which takes every topic.
    include: Option<Vec<Regex>>,
    exclude: Vec<Regex>,
    partitions: Option<i32>,
    replication_factor: Option<i16>,
    settings: Vec<(Str, Str)>,
}

impl NewTopics {
    /// Reads `topic.creation.` settings.
    ///
    /// # Errors
    /// One of them is wrong.
    pub(crate) fn new(settings: &Settings) -> Result<Self, SettingError> {
        let has_any =
            settings.values().keys().any(|name| name.starts_with("topic.creation.default."));
        let mut groups = Vec::new();
        if has_any {
            for name in settings.list(&CREATION_GROUPS)?.into_iter().chain(["default"]) {
                groups.push(Group::new(settings, name)?);
            }
        }
        Ok(NewTopics { groups, added: None })
    }

    /// Leaves all topics to the broker.
    pub(crate) fn none() -> Self {
        NewTopics { groups: Vec::new(), added: None }
    }

    pub(super) fn topic(&self, name: &Str) -> Result<Option<NewTopic>, Error> {
        for group in &self.groups {
            if group.takes(name).map_err(|error| Error::Failed(error.to_string()))? {
                let added = self.added.as_ref().filter(|_| group.include.is_none());
                let configs = added.and_then(|it| it.settings(name));
                return Ok(Some(NewTopic {
                    name: name.clone(),
                    partitions: group.partitions,
                    replication_factor: group.replication_factor,
                    configs: configs.unwrap_or_else(|| group.settings.clone()),
                    ..NewTopic::default()
                }));
            }
        }
        Ok(None)
    }
}

impl Group {
    fn new(settings: &Settings, name: &str) -> Result<Self, SettingError> {
        let prefix = format!("topic.creation.{name}.");
        let get = |name: &str| settings.given(&format!("{prefix}{name}")).map(str::trim);
        let wrong =
            |name: &str, reason: String| SettingError::new(format!("{prefix}{name}"), reason);
        let patterns = |name: &str| -> Result<Vec<Regex>, SettingError> {
            let texts = get(name).unwrap_or_default().split(',').map(str::trim);
            let texts = texts.filter(|text| !text.is_empty());
            texts.map(|text| Regex::new(text).map_err(|e| wrong(name, e.to_string()))).collect()
        };
        let count = |name: &str, default: Option<i32>| -> Result<Option<i32>, SettingError> {
            let Some(text) = get(name) else { return Ok(default) };
            let number: Option<i32> = text.parse().ok().filter(|n| *n == -1 || *n > 0);
            let number = number.ok_or_else(|| {
                wrong(
                    name,
                    format!(
                        "is {text:?}; expected a positive number, or -1 for the broker's default"
                    ),
                )
            })?;
            Ok(Some(number).filter(|number| *number > 0))
        };
        let is_default = name == "default";
        if is_default {
            for needed in ["partitions", "replication.factor"] {
                get(needed)
                    .ok_or_else(|| wrong(needed, "is missing, and has no default".to_owned()))?;
            }
        }
        let own = ["include", "exclude", "partitions", "replication.factor"];
        let further = settings.values().iter().filter_map(|(name, value)| {
            let name = name.strip_prefix(&prefix).filter(|name| !own.contains(name))?;
            Some((Str::copy_from(name), Str::copy_from(value)))
        });
        let inherited = |name: &str| -> Result<Option<i32>, SettingError> {
            let default = settings.given(&format!("topic.creation.default.{name}"));
            let default = default.and_then(|text| text.trim().parse().ok()).filter(|n| *n > 0);
            count(name, default)
        };
        let include = if is_default { None } else { Some(patterns("include")?) };
        Ok(Group {
            include,
            exclude: if is_default { Vec::new() } else { patterns("exclude")? },
            partitions: inherited("partitions")?,
            replication_factor: inherited("replication.factor")?
                .and_then(|factor| i16::try_from(factor).ok()),
            settings: further.collect(),
        })
    }

    fn takes(&self, topic: &str) -> Result<bool, java_compat::Error> {
        let any = |patterns: &[Regex]| {
            patterns.iter().try_fold(false, |found, regex| Ok(found || regex.matches(topic)?))
        };
        Ok(self.include.as_deref().map_or(Ok(true), any)? && !any(&self.exclude)?)
    }
}

/// The topics that a task has written to.
pub(crate) struct KnownTopics {
    pub(crate) id: TaskId,
    pub(crate) cluster: Cluster,
    pub(crate) new: NewTopics,
    /// `None` if uses are not noted.
    pub(crate) statuses: Option<StatusStore>,
    /// Their names as producers take them.
    pub(crate) known: HashMap<Arc<str>, Str>,
}

impl KnownTopics {
    /// Creates a topic if it is the first record for it, the topic does not exist, and the connector
    /// says how it is created. Returns its name.
    ///
    /// # Errors
    /// The cluster refuses the topic, or is away for now.
    pub(crate) async fn prepare(&mut self, topic: &Arc<str>) -> Result<Str, Error> {
        if let Some(name) = self.known.get(topic) {
            return Ok(name.clone());
        }
        let name = Str::copy_from(topic);
        if let Some(new) = self.new.topic(&name)? {
            let failed = |error: client_core::Error| {
                let text = format!("cannot create topic {topic}: {error}");
                if error.is_retriable() { Error::Retry(text) } else { Error::Failed(text) }
            };
            let metadata = self.cluster.metadata(Some(std::slice::from_ref(&name))).await;
            let topics = metadata.map_err(failed)?.topics;
            if topics.iter().all(|topic| topic.error_code != 0) {
                let created = Admin::new(&self.cluster).create_topics(vec![new]).await;
                for (_, result) in created.map_err(failed)? {
                    match result {
                        Ok(_) => tracing::info!("task {}: created topic {topic}", self.id),
                        Err(client_core::Error::Refused {
                            code: ErrorCode::TopicAlreadyExists,
                            ..
                        }) => {}
                        Err(error) => return Err(failed(error)),
                    }
                }
            }
        }
        if let Some(statuses) = &self.statuses {
            let now = self.cluster.env().clock().wall_ms();
            // Without this note only a list in the REST interface is shorter.
            if let Err(error) = statuses.use_topic(&self.id, topic, now).await {
                tracing::warn!("task {}: cannot record active topic {topic}: {error}", self.id);
            }
        }
        self.known.insert(Arc::clone(topic), name.clone());
        Ok(name)
    }
}

/// Creates a topic that a sink writes to, unless it exists. It must be encrypted at rest if a topic is
/// that the sink consumes in `consumed`. A size below 1 is the broker's default.
pub(super) async fn create_side_topic(
    cluster: &Cluster,
    consumed: &Cluster,
    settings: &Settings,
    (purpose, name): (&str, &Str),
    (partitions, factor): (i64, i64),
) -> Result<(), Error> {
    let is_consumed = super::topic_filter(settings)?;
    let failed = |error: client_core::Error| {
        Error::Failed(format!("cannot create {purpose} topic {name}: {error}"))
    };
    let admin = Admin::new(consumed);
    let all = admin.list_topics().await.map_err(failed)?.into_iter().filter_map(|topic| topic.name);
    let sources: Vec<Str> = all.filter(|topic| is_consumed(topic)).collect();
    let encryption = admin.encryption_of(&sources).await.map_err(failed)?;
    let topic = StateTopic::new(cluster, name.clone());
    if topic.exists().await.unwrap_or(false) {
        let Some((setting, key)) = encryption else { return Ok(()) };
        let own = Admin::new(cluster).encryption_of(std::slice::from_ref(name)).await;
        return own.map_err(failed)?.map(drop).ok_or_else(|| {
            Error::Failed(format!(
                "the connector reads an encrypted topic, and {purpose} topic {name} would store its \
                 records in clear; name a new topic, or one that was created with {setting}={key}"
            ))
        });
    }
    let partitions = i32::try_from(partitions).ok().filter(|count| *count > 0);
    let replication_factor = i16::try_from(factor).ok().filter(|factor| *factor > 0);
    let configs = Vec::from_iter(encryption);
    let new = NewTopic { partitions, replication_factor, configs, ..Default::default() };
    topic.create(new).await.map(drop).map_err(failed)
}

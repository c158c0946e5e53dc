//! Reads the values that can change without an entry: topics, settings and the offsets of groups.

use std::collections::{BTreeMap, BTreeSet};

use change_history::{Entry, Target, Topic};
use client_core::{Admin, ConfigEntry, Error, Partitions, TOPIC_RESOURCE};
use wire::Str;

#[derive(Default)]
pub(crate) struct Current {
    /// The names of the topics, by ID.
    pub(crate) topics: BTreeMap<String, Str>,
    settings: BTreeMap<(i8, String), Vec<ConfigEntry>>,
    /// By group.
    offsets: BTreeMap<String, Partitions<i64>>,
}

/// The resource type, the resource's name and the key of a setting.
pub(crate) fn setting_of(target: &Target) -> Option<(i8, &str, &str)> {
    match target {
        Target::TopicSetting { topic, key } => {
            Some((TOPIC_RESOURCE, topic.name.as_str(), key.as_str()))
        }
        Target::Setting { resource_type, name, key } => {
            Some((*resource_type, name.as_str(), key.as_str()))
        }
        _ => None,
    }
}

/// The `config_source` of a value that is set on the resource itself.
fn own_source(resource_type: i8, name: &str) -> i8 {
    match resource_type {
        TOPIC_RESOURCE => 1,
        4 if name.is_empty() => 3,
        4 => 2,
        16 => 7,
        _ => 8,
    }
}

impl Current {
    pub(crate) async fn read(admin: &Admin, entry: &Entry) -> Result<Self, Error> {
        let mut current = Self::default();
        for topic in admin.cluster().metadata(None).await?.topics {
            current.topics.insert(topic.topic_id.to_string(), topic.name.unwrap_or_default());
        }
        let (mut resources, mut groups) = (BTreeSet::new(), BTreeSet::new());
        for change in &entry.changes {
            if change.target.topic().is_some_and(|it| !current.has(it)) {
                continue;
            }
            resources.extend(setting_of(&change.target).map(|it| (it.0, it.1.to_owned())));
            if let Target::Offset { group, is_share, .. } = &change.target {
                groups.insert((group.clone(), *is_share));
            }
        }
        for (kind, name) in resources {
            let entries = admin.describe_config_synonyms(kind, &Str::copy_from(&name)).await?;
            current.settings.insert((kind, name), entries);
        }
        for (group, is_share) in groups {
            let offsets = match offsets_of(admin, &Str::copy_from(&group), is_share).await {
                Err(Error::Refused { code: wire::ErrorCode::GroupIdNotFound, .. }) => {
                    Partitions::new()
                }
                offsets => offsets?,
            };
            current.offsets.insert(group, offsets);
        }
        Ok(current)
    }

    pub(crate) fn has(&self, topic: &Topic) -> bool {
        self.topics.get(&topic.id).is_some_and(|name| name.as_str() == topic.name)
    }

    /// The outer `None` means that the value is unknown.
    pub(crate) fn value(&self, target: &Target) -> Option<Option<String>> {
        if let Target::Offset { group, topic, partition, .. } = target {
            let offset = self.offsets.get(group)?.get(&(Str::copy_from(&topic.name), *partition));
            return Some(offset.filter(|it| **it >= 0).map(i64::to_string));
        }
        let (kind, name, key) = setting_of(target)?;
        let entries = self.settings.get(&(kind, name.to_owned()))?;
        let entry = entries.iter().find(|it| it.name.as_str() == key)?;
        if entry.config_source == own_source(kind, name) {
            entry.value.as_ref().map(|it| Some(it.to_string()))
        } else {
            Some(None)
        }
    }
}

async fn offsets_of(admin: &Admin, group: &Str, is_share: bool) -> Result<Partitions<i64>, Error> {
    let mut offsets = Partitions::new();
    if is_share {
        let all = admin.share_group_offsets(group).await?;
        offsets.extend(all.into_iter().filter_map(|it| Some((it.0, it.1?.start_offset))));
    } else {
        let all = admin.group_offsets(group, None).await?;
        offsets.extend(all.into_iter().map(|it| (it.0, it.1.offset)));
    }
    Ok(offsets)
}

/// DescribeConfigs normalizes the spelling of lists, booleans and fractions.
pub(crate) fn is_same(a: Option<&str>, b: Option<&str>) -> bool {
    let normal = |value: &str| match value.trim().parse::<f64>() {
        Ok(number) if value.contains('.') => number.to_string(),
        _ => value.trim().replace(", ", ",").replace("TRUE", "true").replace("FALSE", "false"),
    };
    a.map(normal) == b.map(normal)
}

//! Derives changes from the metadata records of a decision, and the image that it was made on.

use std::collections::BTreeMap;

use change_history::{Acl, Change, HIDDEN, Target, Topic};
use config::cluster;
use metadata::{ClusterSettingsImage, DisabledUsers, Image, QuotaEntity, ResourceType};
use sorting::CollectMap as _;
use system_topics::hidden::{DEMOTED_PREFIX, SETTING_PREFIX};
use wire::stored::metadata::{ClientQuotaRecord, ConfigRecord, MetadataRecord};
use wire::{ApiKey, Uuid};

use crate::actions::masked;

/// The value of an ACL that exists.
const PRESENT: &str = "present";

/// Whether the controller records the changes of this API.
pub fn is_recorded(api: ApiKey) -> bool {
    use ApiKey as A;
    alters_configs(api)
        || matches!(api, A::CreateTopics | A::DeleteTopics | A::CreatePartitions)
        || matches!(api, A::CreateAcls | A::DeleteAcls | A::AlterClientQuotas)
}

/// The settings that other APIs write belong to a new topic, or to the trash.
fn alters_configs(api: ApiKey) -> bool {
    matches!(api, ApiKey::AlterConfigs | ApiKey::IncrementalAlterConfigs)
}

pub fn topic_of(topic: &metadata::Topic) -> Topic {
    Topic { name: topic.name.to_string(), id: topic.id.to_string() }
}

/// `image` does not have the records yet.
pub fn changes_of(api: ApiKey, image: &Image, records: &[MetadataRecord]) -> Vec<Change> {
    let (mut changes, mut names) = (Vec::new(), BTreeMap::new());
    let mut added = BTreeMap::<Uuid, usize>::new();
    for record in records {
        match record {
            MetadataRecord::Topic(it) => _ = names.insert(it.topic_id, &it.name),
            MetadataRecord::Partition(it) => *added.entry(it.topic_id).or_default() += 1,
            MetadataRecord::RemoveTopic(it) => {
                changes.extend(image.topics.by_id(it.topic_id).map(|topic| {
                    let old = Some(topic.partition_count().to_string());
                    Change::new(Target::Topic(topic_of(topic)), old, None)
                }));
            }
            MetadataRecord::Config(it) if alters_configs(api) => changes.extend(setting(image, it)),
            MetadataRecord::ClientQuota(it) => changes.push(quota(image, it)),
            MetadataRecord::AccessControlEntry(it) => {
                let acl = Acl {
                    resource_type: it.resource_type,
                    resource_name: it.resource_name.to_string(),
                    pattern_type: it.pattern_type,
                    principal: it.principal.to_string(),
                    host: it.host.to_string(),
                    operation: it.operation,
                    permission_type: it.permission_type,
                };
                changes.push(Change::new(Target::Acl(acl), None, Some(PRESENT.to_owned())));
            }
            MetadataRecord::RemoveAccessControlEntry(it) => {
                let target = image.acls.acls.get(&it.id).map(|acl| Target::Acl(acl_of(acl)));
                changes.extend(target.map(|it| Change::new(it, Some(PRESENT.to_owned()), None)));
            }
            _ => {}
        }
    }
    for (id, count) in added {
        let before = image.topics.by_id(id);
        let Some(name) = before.map(|it| &it.name).or_else(|| names.get(&id).copied()) else {
            continue;
        };
        let old = before.map(|it| it.partition_count());
        let target = Target::Topic(Topic { name: name.to_string(), id: id.to_string() });
        let new = old.unwrap_or(0) + count;
        let change = Change::new(target, old.map(|it| it.to_string()), Some(new.to_string()));
        changes.push(Change { is_restore: image.trash.contains(id), ..change });
    }
    changes
}

fn setting(image: &Image, record: &ConfigRecord) -> Option<Change> {
    let ConfigRecord { resource_type, resource_name: name, name: key, value, .. } = record;
    if ClusterSettingsImage::stores(record) {
        return cluster_setting(image, record);
    }
    let kind = ResourceType::from_code(*resource_type)?;
    let user = DisabledUsers::user_of(record);
    let mark = user.and_then(|it| image.scram.disabled.since_ms(it)).map(|it| it.to_string());
    let stored = image.configs.value(kind, name, key).map(|it| it.as_str());
    let values = [stored.or(mark.as_deref()), value.as_deref()];
    if values[0] == values[1] || metadata::TrashedRecordsImage::key_of(record).is_some() {
        return None;
    }
    let show = |it: &str| {
        if user.is_some() || key.starts_with(DEMOTED_PREFIX) {
            it.to_owned()
        } else {
            masked(*resource_type, key, it)
        }
    };
    let [old, new] = values.map(|it| it.map(show));
    let is_masked = [old.as_deref(), new.as_deref()] != values;
    let key = key.to_string();
    let target = if kind == ResourceType::Topic {
        Target::TopicSetting { topic: topic_of(image.topics.by_name(name)?), key }
    } else {
        Target::Setting { resource_type: *resource_type, name: name.to_string(), key }
    };
    Some(Change { is_masked, ..Change::new(target, old, new) })
}

/// What brokers store about themselves is no change. The URL of a store cannot contain credentials.
fn cluster_setting(image: &Image, record: &ConfigRecord) -> Option<Change> {
    let key = record.name.strip_prefix(SETTING_PREFIX)?;
    let values = [image.cluster_settings.get(&record.name), record.value.as_deref()];
    if values[0] == values[1] {
        return None;
    }
    let show = |value: &str| match key {
        _ if value.is_empty() => String::new(),
        _ if cluster::is_secret(key) => HIDDEN.to_owned(),
        cluster::CATALOG_URI | cluster::CATALOG_TOKEN_URI => {
            masked(record.resource_type, key, value)
        }
        _ => value.to_owned(),
    };
    let [old, new] = values.map(|it| it.map(show));
    let is_masked = [old.as_deref(), new.as_deref()] != values;
    let (name, key) = (String::new(), key.to_owned());
    let target = Target::Setting { resource_type: record.resource_type, name, key };
    Some(Change { is_masked, ..Change::new(target, old, new) })
}

fn quota(image: &Image, record: &ClientQuotaRecord) -> Change {
    let parts = record.entity.iter().map(|it| (it.entity_type.clone(), it.entity_name.clone()));
    let entity: QuotaEntity = parts.collect_map();
    let old = image.client_quotas.entities.get(&entity).and_then(|it| it.get(&record.key));
    let target = Target::Quota { entity: entity_of(&entity), key: record.key.to_string() };
    Change::new(target, old.map(f64::to_string), (!record.remove).then(|| record.value.to_string()))
}

pub(super) fn entity_of(entity: &QuotaEntity) -> Vec<(String, Option<String>)> {
    entity.iter().map(|it| (it.0.to_string(), it.1.as_deref().map(str::to_owned))).collect()
}

pub(super) fn acl_of(acl: &metadata::Acl) -> Acl {
    Acl {
        resource_type: acl.resource_type,
        resource_name: acl.resource_name.to_string(),
        pattern_type: acl.pattern_type,
        principal: acl.principal.to_string(),
        host: acl.host.to_string(),
        operation: acl.operation,
        permission_type: acl.permission_type,
    }
}

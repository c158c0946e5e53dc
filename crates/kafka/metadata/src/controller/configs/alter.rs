//! AlterConfigs and IncrementalAlterConfigs.

use std::collections::BTreeMap;

use config::cluster::TIERED_URL;
use config::table::{self, Area};
use config::{Kind, Operation, Value};
use sorting::CollectMap as _;
use system_topics::hidden::{self, Writer};
use system_topics::settings::{MIRROR_LINK, inherited, is_local, restore_gate, when_omitted};
use wire::Str;
use wire::extension::LINK_FENCED;
use wire::stored::metadata::{ConfigRecord, MetadataRecord};

use super::CORDONED_LOG_DIRS;
use super::validate::validate;
use crate::controller::error::{Error, Reason, Result};
use crate::controller::{Controller, Decision, check_record_count, users};
use crate::image::{ConfigMap, ConfigResource, ResourceType};

/// The maximum length of a stored value, in UTF-16 code units.
const VALUE_LEN_MAX: usize = i16::MAX as usize;

/// One change of a configuration.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConfigOp {
    pub name: Str,
    pub kind: OpKind,
    /// The value to set, append or subtract. For append and subtract, `None` counts as empty.
    pub value: Option<Str>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OpKind {
    Set,
    /// Removes the value, so that the default applies again.
    Delete,
    /// Adds items to a list.
    Append,
    /// Removes items from a list.
    Subtract,
}

impl OpKind {
    /// Returns the name that Kafka's error messages use.
    fn name(self) -> &'static str {
        match self {
            Self::Set => "SET",
            Self::Delete => "DELETE",
            Self::Append => "APPEND",
            Self::Subtract => "SUBTRACT",
        }
    }
}

/// A request to change single configurations. Each resource occurs at most once.
#[derive(Clone, Debug, Default)]
pub struct IncrementalAlterConfigs {
    pub resources: Vec<(ConfigResource, Vec<ConfigOp>)>,
    /// True if the request only checks the changes.
    pub validate_only: bool,
    /// True if a broker has checked the request and forwarded it.
    pub is_forwarded: bool,
}

/// Names and values; `None` removes a configuration.
pub type NewConfigs = Vec<(Str, Option<Str>)>;

/// A request to replace all configurations of resources. Each resource occurs at most once;
/// configurations that are not named are removed, except those that the cluster has set itself.
#[derive(Clone, Debug, Default)]
pub struct LegacyAlterConfigs {
    pub resources: Vec<(ConfigResource, NewConfigs)>,
    /// True if the request only checks the changes.
    pub validate_only: bool,
    /// True if a broker has checked the request and forwarded it.
    pub is_forwarded: bool,
}

pub type AlterConfigsResult = Vec<(ConfigResource, Result<()>)>;

/// The resource whose configurations change.
#[derive(Clone, Copy)]
struct Target<'a> {
    resource: &'a ConfigResource,
    /// True if the same request creates the resource.
    is_new: bool,
    is_forwarded: bool,
}

impl Controller {
    /// Changes single configurations. All changes of a resource are made, or none.
    ///
    /// # Errors
    /// `PolicyViolation` for the whole request if it is too large.
    pub fn incremental_alter_configs(
        &self,
        request: &IncrementalAlterConfigs,
    ) -> Result<Decision<AlterConfigsResult>> {
        let mut records = Vec::new();
        let mut results = Vec::with_capacity(request.resources.len());
        for (resource, ops) in &request.resources {
            let is_forwarded = request.is_forwarded;
            let target = Target { resource, is_new: false, is_forwarded };
            let changed = match &ops[..] {
                [ConfigOp { name, kind: OpKind::Set, value }]
                    if resource.resource_type == ResourceType::Topic
                        && name.as_str() == system_topics::origin::KEY =>
                {
                    self.mark_origin(&resource.name, value.as_ref())
                }
                _ => self.apply_ops(target, ops),
            };
            results.push((resource.clone(), changed.map(|mut new| records.append(&mut new))));
        }
        records.extend(self.min_isr_choice_record(&records, true));
        self.altered(records, results, request.validate_only)
    }

    /// Replaces all configurations of resources.
    ///
    /// # Errors
    /// `PolicyViolation` for the whole request if it is too large.
    pub fn legacy_alter_configs(
        &self,
        request: &LegacyAlterConfigs,
    ) -> Result<Decision<AlterConfigsResult>> {
        let mut records = Vec::new();
        let mut results = Vec::with_capacity(request.resources.len());
        for (resource, configs) in &request.resources {
            let is_forwarded = request.is_forwarded;
            let target = Target { resource, is_new: false, is_forwarded };
            let changed = self.replace_configs(target, configs);
            results.push((resource.clone(), changed.map(|mut new| records.append(&mut new))));
        }
        // Such a request has to repeat the value, whichever setting it is meant to change.
        records.extend(self.min_isr_choice_record(&records, false));
        self.altered(records, results, request.validate_only)
    }

    fn altered(
        &self,
        mut records: Vec<MetadataRecord>,
        results: AlterConfigsResult,
        validate_only: bool,
    ) -> Result<Decision<AlterConfigsResult>> {
        for record in &mut records {
            if let MetadataRecord::Config(record) = record {
                crate::SecretReaders::keep_list(record);
            }
        }
        records.extend(self.clear_elr_records(&records));
        check_record_count(&records)?;
        self.follow_deleted_tenants(&mut records);
        if validate_only {
            records.clear();
        }
        Ok(Decision::atomic(records, results))
    }

    /// Returns the records for the configurations of a new resource.
    pub(in crate::controller) fn set_configs_of_new_resource(
        &self,
        resource: &ConfigResource,
        configs: &ConfigMap,
        is_forwarded: bool,
    ) -> Result<Vec<MetadataRecord>> {
        let ops: Vec<ConfigOp> = configs
            .iter()
            .map(|(name, value)| ConfigOp {
                name: name.clone(),
                kind: OpKind::Set,
                value: Some(value.clone()),
            })
            .collect();
        let mut records = self.apply_ops(Target { resource, is_new: true, is_forwarded }, &ops)?;
        records.extend(self.clear_elr_records(&records));
        Ok(records)
    }

    fn apply_ops(&self, target: Target<'_>, ops: &[ConfigOp]) -> Result<Vec<MetadataRecord>> {
        let current = self.image.configs.get(target.resource);
        let mut changed = Vec::new();
        for op in ops {
            let old = current.and_then(|configs| configs.get(&op.name));
            let new = match op.kind {
                OpKind::Set => op.value.clone(),
                OpKind::Delete => None,
                OpKind::Append | OpKind::Subtract => Some(edit_list(target.resource, op, old)?),
            };
            // Setting the same value again makes a broker reload files such as key stores, so it
            // gets a record.
            if old != new.as_ref() || target.resource.resource_type == ResourceType::Broker {
                changed.push(config_record(target.resource, &op.name, new));
            }
        }
        self.check_change(target, &changed, &[])?;
        Ok(changed.into_iter().map(MetadataRecord::Config).collect())
    }

    fn replace_configs(
        &self,
        target: Target<'_>,
        configs: &[(Str, Option<Str>)],
    ) -> Result<Vec<MetadataRecord>> {
        let none = ConfigMap::new();
        let current = self.image.configs.get(target.resource).map_or(&none, |configs| &**configs);
        let wanted: BTreeMap<&Str, &Option<Str>> =
            configs.iter().map(|(name, value)| (name, value)).collect_map();
        let is_broker = target.resource.resource_type == ResourceType::Broker;
        let altered: Vec<ConfigRecord> = wanted
            .iter()
            .filter(|(name, value)| is_broker || current.get(**name) != value.as_ref())
            .map(|(name, value)| config_record(target.resource, name, (*value).clone()))
            .collect();
        let gate = restore_gate(|name| current.get(name).map(Str::as_str));
        if let Some(record) = altered.iter().find(|it| gate.contains(&it.name.as_str())) {
            let text =
                format!("{} cannot be replaced while the topic is being restored.", record.name);
            return Err(Error::new(Reason::PolicyViolation, text));
        }
        // With this cluster's defaults, a mirror would delete records that its source keeps.
        let link = current.get(MIRROR_LINK).map_or("", |it| it.trim());
        let is_mirror = target.resource.resource_type == ResourceType::Topic
            && !link.is_empty()
            && !link.ends_with(LINK_FENCED);
        let omitted: Vec<ConfigRecord> = current
            .iter()
            .filter(|(name, _)| !wanted.contains_key(name) && !gate.contains(&name.as_str()))
            // A tool that replaces the brokers' settings does not mean to remove tenants.
            .filter(|(name, _)| !is_broker || config::tenant::row(name).is_none())
            .filter_map(|(name, old)| {
                let kept = || (is_mirror && !is_local(name)).then(|| inherited(old));
                let new = when_omitted(name, old).or_else(kept).map(Str::from);
                (new.as_ref() != Some(old)).then(|| config_record(target.resource, name, new))
            })
            .collect();
        self.check_change(target, &altered, &omitted)?;
        Ok(altered.into_iter().chain(omitted).map(MetadataRecord::Config).collect())
    }

    /// Checks the configurations that the resource would have after the change.
    fn check_change(
        &self,
        target: Target<'_>,
        altered: &[ConfigRecord],
        omitted: &[ConfigRecord],
    ) -> Result<()> {
        let none = ConfigMap::new();
        let existing = self.image.configs.get(target.resource).map_or(&none, |configs| &**configs);
        let mut all = existing.clone();
        for record in altered.iter().chain(omitted) {
            self.check_min_isr_change(record)?;
            users::check_id(record)?;
            check_writer(record, existing)?;
            crate::controller::topic_policy::check_setting(record)?;
            self.check_demotion(record)?;
            if !target.is_new && existing.get(&record.name) != record.value.as_ref() {
                self.check_remote_metadata_change(target.resource, record)?;
                self.check_encryption_change(target.resource, record, existing.get(&record.name))?;
            }
            self.check_cordoned_log_dirs(target, record, existing)?;
            match &record.value {
                None => {
                    all.remove(&record.name);
                }
                Some(value) if value.encode_utf16().count() > VALUE_LEN_MAX => {
                    return Err(Error::new(
                        Reason::InvalidConfig,
                        "The configuration value cannot be added because it exceeds the maximum \
                         value size of 32767 bytes.",
                    ));
                }
                Some(value) => {
                    all.insert(record.name.clone(), value.clone());
                }
            }
        }
        let has_stored_tier = self.image.cluster_settings.setting(TIERED_URL).is_some();
        let before = (!target.is_new).then_some(existing);
        validate(&self.settings, has_stored_tier, target.resource, &all, before)?;
        let changed: Vec<&ConfigRecord> = altered.iter().chain(omitted).collect();
        self.check_tenant_configs(target.resource, &changed, &all)?;
        self.check_table(target.resource, &changed, &all)?;
        if target.is_new {
            return Ok(());
        }
        self.check_existence(target.resource)?;
        self.check_replicas_of_tiered(target.resource, &changed)?;
        self.guard_settings(target.resource, existing, &all, omitted)
    }

    /// Checks a change of `cordoned.log.dirs`. The controller knows log directories by id, but the
    /// value has paths: only a broker can check these. So a request that no broker has forwarded
    /// may only remove entries.
    fn check_cordoned_log_dirs(
        &self,
        target: Target<'_>,
        record: &ConfigRecord,
        existing: &ConfigMap,
    ) -> Result<()> {
        let is_broker = target.resource.resource_type == ResourceType::Broker;
        if record.name != *CORDONED_LOG_DIRS || !is_broker {
            return Ok(());
        }
        if !self.metadata_version().is_cordoned_log_dirs_supported() {
            return Err(Error::new(
                Reason::InvalidConfig,
                "The cordoned.log.dirs configuration value cannot be set because it requires \
                 metadata.version >= 4.3-IV0",
            ));
        }
        let Some(value) = record.value.as_deref().filter(|value| !value.trim().is_empty()) else {
            return Ok(());
        };
        let current = existing.get(CORDONED_LOG_DIRS).map_or("", |value| value.trim());
        let current: Vec<&str> = current.split(',').map(str::trim).collect();
        let is_subset = value.trim().split(',').all(|dir| current.contains(&dir.trim()));
        if !target.is_forwarded && !is_subset {
            return Err(Error::new(
                Reason::InvalidConfig,
                "When updating cordoned.log.dirs via controllers,  the new value must be a subset \
                 of the current configuration value.",
            ));
        }
        Ok(())
    }

    /// Rejects tiered storage for a topic that has a replica on a broker without the store.
    fn check_replicas_of_tiered(
        &self,
        resource: &ConfigResource,
        changed: &[&ConfigRecord],
    ) -> Result<()> {
        let record = changed.iter().find(|it| it.name == *"remote.storage.enable");
        let topic = self.image.topics.by_name(&resource.name);
        let topic = topic.filter(|_| resource.resource_type == ResourceType::Topic);
        let Some((record, topic)) = record.zip(topic) else { return Ok(()) };
        let settings =
            ConfigMap::from([(record.name.clone(), record.value.clone().unwrap_or_default())]);
        let mut brokers = topic.partitions().flat_map(|(_, it)| it.replicas.iter());
        let obstacle = brokers.find_map(|id| self.image.replica_obstacle(*id, &settings));
        obstacle.map_or(Ok(()), |text| Err(Error::new(Reason::InvalidConfig, text)))
    }

    fn check_existence(&self, resource: &ConfigResource) -> Result<()> {
        match resource.resource_type {
            ResourceType::Broker if !resource.name.is_empty() => {
                let id = resource.name.parse::<i32>().map_err(|_| {
                    let text = format!("Invalid broker name {}", resource.name);
                    Error::new(Reason::InvalidRequest, text)
                })?;
                let cluster = &self.image.cluster;
                if !cluster.brokers.contains_key(&id) && !self.is_controller(id) {
                    let text = format!("No node with id {id} found.");
                    return Err(Error::new(Reason::BrokerIdNotRegistered, text));
                }
                Ok(())
            }
            ResourceType::Topic if self.image.topics.id(&resource.name).is_none() => {
                let text = format!("The topic '{}' does not exist.", resource.name);
                Err(Error::new(Reason::UnknownTopicOrPartition, text))
            }
            _ => Ok(()),
        }
    }
}

fn config_record(resource: &ConfigResource, name: &Str, value: Option<Str>) -> ConfigRecord {
    ConfigRecord {
        resource_type: resource.resource_type.code(),
        resource_name: resource.name.clone(),
        name: name.clone(),
        value,
        ..ConfigRecord::default()
    }
}

/// Adds items to a list or removes them. A list that was never set starts from its default.
fn edit_list(resource: &ConfigResource, op: &ConfigOp, old: Option<&Str>) -> Result<Str> {
    let row = table::find(areas(resource.resource_type), &op.name);
    let Some(row) = row.filter(|row| row.kind == Kind::List) else {
        let (kind, name) = (op.kind.name(), &op.name);
        let text = format!("Can't {kind} to key {name} because its type is not LIST.");
        return Err(Error::new(Reason::InvalidConfig, text));
    };
    let default = || Value::default_of(row).map(|value| value.to_string());
    let old = old.map(|old| old.to_string()).or_else(default).unwrap_or_default();
    let operation = match op.kind {
        OpKind::Subtract => Operation::Subtract,
        _ => Operation::Append,
    };
    Ok(Str::from(config::edit_list(&old, operation, op.value.as_deref().unwrap_or_default())))
}

/// Returns the areas whose list settings the controller recognises as lists. As in Kafka, it does
/// not do so for groups and client-metrics subscriptions: items cannot be appended to their lists.
fn areas(resource_type: ResourceType) -> &'static [Area] {
    match resource_type {
        ResourceType::Topic => table::TOPIC,
        ResourceType::Broker => table::broker(),
        ResourceType::ClientMetrics | ResourceType::Group | ResourceType::BrokerLogger => &[],
    }
}

/// Rejects a change of a hidden setting that only the controller writes. A name among the ordinary
/// settings is none, whatever it begins with, and can be removed.
fn check_writer(record: &ConfigRecord, ordinary: &ConfigMap) -> Result<()> {
    let is_removal = record.value.is_none() && ordinary.contains_key(&record.name);
    if hidden::writer(&record.name) == Some(Writer::Controller) && !is_removal {
        let text = format!("Only the controller sets {}.", record.name);
        return Err(Error::new(Reason::InvalidConfig, text));
    }
    Ok(())
}

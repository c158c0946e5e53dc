//! The registered brokers and controllers.

use std::collections::BTreeMap;
use std::sync::Arc;

use sorting::CollectMap as _;
use wire::stored::metadata::{
    BrokerRegistrationChangeRecord, RegisterBrokerRecord, RegisterControllerRecord,
    register_broker_record, register_controller_record,
};
use wire::{Str, Uuid};

use crate::error::{ReplayError, Result};
use crate::features::LevelRange;
use crate::ids::directory;
use crate::record_version::RecordOptions;

/// A listener of a node, with the address where clients reach it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Endpoint {
    pub name: Str,
    /// The advertised host.
    pub host: Str,
    /// The advertised port.
    pub port: u16,
    /// 0 is PLAINTEXT, 1 SSL, 2 SASL_PLAINTEXT, 3 SASL_SSL.
    pub security_protocol: i16,
}

/// The registration of a broker with the controller.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BrokerRegistration {
    pub id: i32,
    /// The broker epoch, which grows with each registration.
    pub epoch: i64,
    /// A random id that the broker generates at each start.
    pub incarnation_id: Uuid,
    pub endpoints: Vec<Endpoint>,
    /// The feature levels that the broker supports.
    pub features: BTreeMap<Str, LevelRange>,
    pub rack: Option<Str>,
    /// A fenced broker leads nothing, is in no ISR, and clients do not see it.
    pub fenced: bool,
    /// True while the broker shuts down and other brokers take over its partitions.
    pub in_controlled_shutdown: bool,
    /// True for a broker that was migrating from ZooKeeper. Only logs of Kafka before 4.0 contain
    /// such brokers.
    pub is_migrating_zk_broker: bool,
    /// The ids of the online log directories, sorted.
    pub directories: Vec<Uuid>,
    /// The ids of the log directories that take no new replicas (KIP-1066); `None` until the broker
    /// reports them.
    pub cordoned_directories: Option<Vec<Uuid>>,
    /// The offset of the registration record. The broker can be unfenced once it has read up to
    /// there.
    pub registered_at: i64,
}

impl BrokerRegistration {
    /// Returns the listener with this name.
    pub fn endpoint(&self, listener: &str) -> Option<&Endpoint> {
        self.endpoints.iter().find(|endpoint| endpoint.name == *listener)
    }

    /// Tells whether the broker may lead: it is neither fenced nor shutting down.
    pub fn is_active(&self) -> bool {
        !self.fenced && !self.in_controlled_shutdown
    }

    /// Tells whether the log directory `id` is online. If the registration has no directories,
    /// because it was made before they had ids, all count as online.
    pub fn has_online_directory(&self, id: Uuid) -> bool {
        match id {
            directory::UNASSIGNED | directory::MIGRATING => true,
            directory::LOST => false,
            id => self.directories.is_empty() || self.directories.binary_search(&id).is_ok(),
        }
    }

    /// Tells whether the broker has a log directory that takes new replicas (kafka-semantics 212).
    pub fn has_uncordoned_directory(&self) -> bool {
        match &self.cordoned_directories {
            Some(cordoned) if !self.directories.is_empty() => {
                self.directories.iter().any(|id| !cordoned.contains(id))
            }
            _ => true,
        }
    }

    fn from_record(record: &RegisterBrokerRecord, offset: i64) -> Self {
        let mut directories = record.log_dirs.clone();
        directories.sort_unstable();
        Self {
            id: record.broker_id,
            epoch: record.broker_epoch,
            incarnation_id: record.incarnation_id,
            endpoints: record.end_points.iter().map(Endpoint::from_broker).collect(),
            features: record
                .features
                .iter()
                .map(|f| (f.name.detach(), range(f.min_supported_version, f.max_supported_version)))
                .collect_map(),
            rack: record.rack.as_ref().map(Str::detach),
            fenced: record.fenced,
            in_controlled_shutdown: record.in_controlled_shutdown,
            is_migrating_zk_broker: record.is_migrating_zk_broker,
            directories,
            cordoned_directories: record.cordoned_log_dirs.clone(),
            registered_at: offset,
        }
    }

    /// Returns the record that registers the broker in its present state.
    pub fn to_record(&self, options: RecordOptions) -> RegisterBrokerRecord {
        let version = options.metadata_version;
        RegisterBrokerRecord {
            broker_id: self.id,
            is_migrating_zk_broker: self.is_migrating_zk_broker,
            incarnation_id: self.incarnation_id,
            broker_epoch: self.epoch,
            end_points: self.endpoints.iter().map(Endpoint::to_broker).collect(),
            features: self
                .features
                .iter()
                .map(|(name, range)| register_broker_record::BrokerFeature {
                    name: name.clone(),
                    min_supported_version: range.min,
                    max_supported_version: range.max,
                    ..Default::default()
                })
                .collect(),
            rack: self.rack.clone(),
            fenced: self.fenced,
            in_controlled_shutdown: self.in_controlled_shutdown,
            log_dirs: if version.is_directory_assignment_supported() {
                self.directories.clone()
            } else {
                Vec::new()
            },
            cordoned_log_dirs: if version.is_cordoned_log_dirs_supported() {
                self.cordoned_directories.clone()
            } else {
                None
            },
            ..Default::default()
        }
    }
}

/// The registration of a controller with the active controller (KIP-919).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ControllerRegistration {
    pub id: i32,
    /// A random id that the controller generates at each start.
    pub incarnation_id: Uuid,
    /// A leftover of the migration from ZooKeeper, kept as it was read.
    pub zk_migration_ready: bool,
    pub endpoints: Vec<Endpoint>,
    /// The feature levels that the controller supports.
    pub features: BTreeMap<Str, LevelRange>,
}

impl ControllerRegistration {
    fn from_record(record: &RegisterControllerRecord) -> Self {
        Self {
            id: record.controller_id,
            incarnation_id: record.incarnation_id,
            zk_migration_ready: record.zk_migration_ready,
            endpoints: record.end_points.iter().map(Endpoint::from_controller).collect(),
            features: record
                .features
                .iter()
                .map(|f| (f.name.detach(), range(f.min_supported_version, f.max_supported_version)))
                .collect_map(),
        }
    }

    /// Returns the record that registers the controller in its present state.
    pub fn to_record(&self) -> RegisterControllerRecord {
        RegisterControllerRecord {
            controller_id: self.id,
            incarnation_id: self.incarnation_id,
            zk_migration_ready: self.zk_migration_ready,
            end_points: self.endpoints.iter().map(Endpoint::to_controller).collect(),
            features: self
                .features
                .iter()
                .map(|(name, range)| register_controller_record::ControllerFeature {
                    name: name.clone(),
                    min_supported_version: range.min,
                    max_supported_version: range.max,
                    ..Default::default()
                })
                .collect(),
            ..Default::default()
        }
    }
}

impl Endpoint {
    fn from_broker(endpoint: &register_broker_record::BrokerEndpoint) -> Self {
        Self {
            name: endpoint.name.detach(),
            host: endpoint.host.detach(),
            port: endpoint.port,
            security_protocol: endpoint.security_protocol,
        }
    }

    fn to_broker(&self) -> register_broker_record::BrokerEndpoint {
        register_broker_record::BrokerEndpoint {
            name: self.name.clone(),
            host: self.host.clone(),
            port: self.port,
            security_protocol: self.security_protocol,
            ..Default::default()
        }
    }

    fn from_controller(endpoint: &register_controller_record::ControllerEndpoint) -> Self {
        Self {
            name: endpoint.name.detach(),
            host: endpoint.host.detach(),
            port: endpoint.port,
            security_protocol: endpoint.security_protocol,
        }
    }

    fn to_controller(&self) -> register_controller_record::ControllerEndpoint {
        register_controller_record::ControllerEndpoint {
            name: self.name.clone(),
            host: self.host.clone(),
            port: self.port,
            security_protocol: self.security_protocol,
            ..Default::default()
        }
    }
}

fn range(min: i16, max: i16) -> LevelRange {
    LevelRange { min, max }
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ClusterImage {
    pub brokers: BTreeMap<i32, Arc<BrokerRegistration>>,
    pub controllers: BTreeMap<i32, Arc<ControllerRegistration>>,
    /// The brokers that an operator has demoted, with the reason.
    pub demoted: BTreeMap<i32, Str>,
    /// The brokers that the controller has found degraded, with the reason.
    pub degraded: BTreeMap<i32, Str>,
    /// Derived from the registrations, since it is needed for every partition.
    pub(super) agrees_on_default_min_isr: bool,
}

impl ClusterImage {
    pub fn broker(&self, id: i32) -> Option<&Arc<BrokerRegistration>> {
        self.brokers.get(&id)
    }

    /// Tells whether the broker is registered, not fenced and not shutting down.
    pub fn is_active(&self, id: i32) -> bool {
        self.broker(id).is_some_and(|broker| broker.is_active())
    }

    /// Returns the brokers that clients may see: the registered ones that are not fenced, ordered
    /// by id.
    pub fn unfenced(&self) -> impl Iterator<Item = &Arc<BrokerRegistration>> {
        self.brokers.values().filter(|broker| !broker.fenced)
    }

    pub(crate) fn register_broker(&mut self, record: &RegisterBrokerRecord, offset: i64) {
        let registration = BrokerRegistration::from_record(record, offset);
        self.brokers.insert(registration.id, Arc::new(registration));
        self.refresh_defaults();
    }

    pub(crate) fn unregister_broker(&mut self, id: i32, epoch: i64) -> Result<()> {
        self.broker_mut(id, epoch)?;
        self.brokers.remove(&id);
        self.refresh_defaults();
        Ok(())
    }

    pub(crate) fn register_controller(&mut self, record: &RegisterControllerRecord) {
        let registration = ControllerRegistration::from_record(record);
        self.controllers.insert(registration.id, Arc::new(registration));
        self.refresh_defaults();
    }

    pub(crate) fn unregister_controller(&mut self, id: i32) {
        self.controllers.remove(&id);
        self.refresh_defaults();
    }

    pub(crate) fn set_fenced(&mut self, id: i32, epoch: i64, fenced: bool) -> Result<()> {
        self.broker_mut(id, epoch)?.fenced = fenced;
        Ok(())
    }

    pub(crate) fn change_broker(&mut self, record: &BrokerRegistrationChangeRecord) -> Result<()> {
        let fenced = change_of("fencing", record.fenced)?;
        // No record ends a controlled shutdown: only a new registration does.
        let in_controlled_shutdown = match record.in_controlled_shutdown {
            0 => None,
            1 => Some(true),
            value => {
                return Err(ReplayError::unknown("controlled shutdown state", value));
            }
        };
        let broker = self.broker_mut(record.broker_id, record.broker_epoch)?;
        broker.fenced = fenced.unwrap_or(broker.fenced);
        broker.in_controlled_shutdown =
            in_controlled_shutdown.unwrap_or(broker.in_controlled_shutdown);
        if !record.log_dirs.is_empty() {
            broker.directories.clone_from(&record.log_dirs);
            broker.directories.sort_unstable();
        }
        if let Some(cordoned) = &record.cordoned_log_dirs {
            broker.cordoned_directories = Some(cordoned.clone());
        }
        Ok(())
    }

    fn broker_mut(&mut self, id: i32, epoch: i64) -> Result<&mut BrokerRegistration> {
        let broker = self.brokers.get_mut(&id).filter(|broker| broker.epoch == epoch);
        broker.map(Arc::make_mut).ok_or(ReplayError::UnknownBroker { id, epoch })
    }
}

/// Decodes a change of a flag: 1 sets it, -1 clears it, 0 leaves it.
fn change_of(what: &'static str, value: i8) -> Result<Option<bool>> {
    match value {
        1 => Ok(Some(true)),
        0 => Ok(None),
        -1 => Ok(Some(false)),
        value => Err(ReplayError::unknown(what, value)),
    }
}

//! Registration of brokers and controllers.

use std::collections::BTreeSet;

use wire::stored::metadata::{
    MetadataRecord, RegisterBrokerRecord, RegisterControllerRecord, UnregisterControllerRecord,
    register_broker_record, register_controller_record,
};
use wire::{Str, Uuid};

use super::error::{Error, Reason, Result};
use super::{Controller, Decision, Millis};
use crate::MetadataVersion;
use crate::features::KRAFT_VERSION;
use crate::ids::directory;
use crate::image::{BrokerRegistration, Endpoint};

/// A broker's request to register when it starts.
#[derive(Clone, Debug)]
pub struct RegisterBroker {
    pub broker_id: i32,
    /// The cluster that the broker believes it belongs to.
    pub cluster_id: Str,
    /// A random id that the broker generates at each start.
    pub incarnation_id: Uuid,
    pub endpoints: Vec<Endpoint>,
    /// The features with the lowest and highest supported level.
    pub features: Vec<(Str, i16, i16)>,
    pub rack: Option<Str>,
    /// True if the broker comes from ZooKeeper, which no supported release does.
    pub is_migrating_zk_broker: bool,
    /// The ids of the log directories.
    pub log_dirs: Vec<Uuid>,
    /// The broker epoch that was stored at a clean shutdown; -1 if there is none.
    pub previous_broker_epoch: i64,
    /// True if the request can tell a clean shutdown from an unclean one (BrokerRegistration 3).
    pub can_report_clean_shutdown: bool,
    /// True if the broker runs in the controller's own process. Since this process holds the locks
    /// of its log directories, an earlier run of the broker has certainly ended, even if its
    /// session has not expired.
    pub is_of_this_process: bool,
}

/// The facts that the quorum knows but the image does not.
#[derive(Clone, Copy, Debug)]
pub struct QuorumState {
    /// The offset of the next record, which becomes the epoch of a new broker.
    pub next_offset: i64,
    /// The level of the feature `kraft.version`.
    pub kraft_version: i16,
}

/// A controller's request to register when it starts.
#[derive(Clone, Debug)]
pub struct RegisterController {
    pub controller_id: i32,
    /// A random id that the controller generates at each start.
    pub incarnation_id: Uuid,
    pub endpoints: Vec<Endpoint>,
    /// The features with the lowest and highest supported level.
    pub features: Vec<(Str, i16, i16)>,
}

impl Controller {
    /// Registers a broker and gives it an epoch (kafka-semantics 207, 208).
    ///
    /// # Errors
    /// Another live broker has the same id, the cluster id differs, the log directories are
    /// invalid, or the broker does not support a finalized feature.
    pub fn register_broker(
        &mut self,
        request: &RegisterBroker,
        quorum: QuorumState,
        now: Millis,
    ) -> Result<Decision<i64>> {
        let id = request.broker_id;
        let existing = self.image.cluster.broker(id).cloned();
        self.check_identity(request, existing.as_deref(), now)?;
        if self.metadata_version().is_directory_assignment_supported() {
            self.check_log_dirs(request)?;
        }
        self.check_joins_encrypted_topics(&request.features)?;
        self.check_features(request, quorum.kraft_version)?;
        self.check_joins_tenants(&request.features)?;
        let amended = existing.as_ref().filter(|old| old.incarnation_id == request.incarnation_id);
        let mut records = Vec::new();
        let mut record = self.registration_record(request);
        if let Some(old) = amended {
            record.broker_epoch = old.epoch;
            record.fenced = old.fenced;
            record.in_controlled_shutdown = old.in_controlled_shutdown;
        } else {
            record.broker_epoch = quorum.next_offset;
            let stored_epoch = existing.as_ref().map_or(-2, |old| old.epoch);
            let is_clean =
                request.can_report_clean_shutdown && stored_epoch == request.previous_broker_epoch;
            records = self.shutdown_records(id, is_clean);
            self.heartbeats.remove(id);
            // One that has crashed may do so again: it waits for the next round of balancing.
            self.heartbeats.set_returning(id, is_clean);
            // `is_clean` only says that no record was lost, which may be true after a crash too.
            if let Some(old) = &existing {
                self.crash_loops.note_restart(id, old.in_controlled_shutdown, now);
            }
        }
        self.heartbeats.register(id, record.fenced);
        let epoch = record.broker_epoch;
        records.push(MetadataRecord::RegisterBroker(record));
        // The registration is the last record. If the controller fails before it, the broker
        // registers again and the other records are made again. So the records do not need to be in
        // one batch.
        Ok(Decision::of(records, epoch))
    }

    fn check_identity(
        &self,
        request: &RegisterBroker,
        existing: Option<&BrokerRegistration>,
        now: Millis,
    ) -> Result<()> {
        let cluster_id = &self.settings.cluster_id;
        if request.cluster_id != **cluster_id {
            let text = format!(
                "Expected cluster ID {cluster_id}, but got cluster ID {}",
                request.cluster_id
            );
            return Err(Error::new(Reason::InconsistentClusterId, text));
        }
        if let Some(old) = existing
            && old.incarnation_id != request.incarnation_id
            && !request.is_of_this_process
            && self.heartbeats.has_valid_session(old.id, old.epoch, now)
            && !self.has_surely_ended(old, request)
        {
            return Err(Error::new(
                Reason::DuplicateBrokerRegistration,
                "Another broker is registered with that broker id. If the broker was recently \
                 restarted this should self-resolve once the heartbeat manager expires the \
                 broker's session.",
            ));
        }
        if request.is_migrating_zk_broker {
            let text = "Controller does not support registering ZK brokers.";
            return Err(Error::new(Reason::BrokerIdNotRegistered, text));
        }
        Ok(())
    }

    /// Tells whether the earlier process of a broker has ended although its session has not: after a
    /// power failure the controllers are as new as the brokers. A process locks its log directories,
    /// so nobody else can hold them; and a broker that runs with a copy of them would have sent a
    /// heartbeat to this controller.
    fn has_surely_ended(&self, old: &BrokerRegistration, request: &RegisterBroker) -> bool {
        self.heartbeats.is_unheard(old.id, old.epoch)
            && request.log_dirs.iter().any(|id| old.directories.contains(id))
    }

    fn check_log_dirs(&self, request: &RegisterBroker) -> Result<()> {
        let refuse = |text: String| Err(Error::new(Reason::InvalidRegistration, text));
        let dirs = &request.log_dirs;
        if dirs.is_empty() {
            return refuse("No directories specified in request".to_owned());
        }
        if dirs.iter().any(|id| directory::is_reserved(*id)) {
            return refuse("Reserved directory ID in request".to_owned());
        }
        if dirs.iter().collect::<BTreeSet<_>>().len() != dirs.len() {
            return refuse("Duplicate directory ID in request".to_owned());
        }
        let others = self.image.cluster.brokers.values().filter(|b| b.id != request.broker_id);
        for other in others {
            if let Some(id) = dirs.iter().find(|id| other.directories.contains(id)) {
                return refuse(format!(
                    "Broker {} is already registered with directory {id}",
                    other.id
                ));
            }
        }
        Ok(())
    }

    /// Checks that the broker supports every finalized feature at its level. A feature that the
    /// request does not name is supported at level 0 only.
    fn check_features(&self, request: &RegisterBroker, kraft_version: i16) -> Result<()> {
        let finalized = |name: &str| match name {
            KRAFT_VERSION => kraft_version,
            name => self.image.features.level(name),
        };
        let check = |name: &str, min: i16, max: i16| {
            let level = finalized(name);
            if (min..=max).contains(&level) {
                return Ok(());
            }
            let text = format!(
                "Unable to register because the broker does not support finalized version {level} \
                 of {name}. The broker wants a version between {min} and {max}, inclusive."
            );
            Err(Error::new(Reason::UnsupportedVersion, text))
        };
        for (name, min, max) in &request.features {
            check(name, *min, *max)?;
        }
        let is_named = |name: &str| request.features.iter().any(|(named, ..)| named == name);
        if !is_named(MetadataVersion::FEATURE_NAME) {
            let text = "Request features do not contain 'metadata.version'";
            return Err(Error::new(Reason::InvalidRegistration, text));
        }
        let all = self.image.features.levels().map(|(name, _)| name);
        for name in all.chain([KRAFT_VERSION]).filter(|name| !is_named(name)) {
            check(name, 0, 0)?;
        }
        Ok(())
    }

    fn registration_record(&self, request: &RegisterBroker) -> RegisterBrokerRecord {
        let endpoint = |endpoint: &Endpoint| register_broker_record::BrokerEndpoint {
            name: endpoint.name.clone(),
            host: endpoint.host.clone(),
            port: endpoint.port,
            security_protocol: endpoint.security_protocol,
            ..Default::default()
        };
        let feature = |(name, min, max): &(Str, i16, i16)| register_broker_record::BrokerFeature {
            name: name.clone(),
            min_supported_version: *min,
            max_supported_version: *max,
            ..Default::default()
        };
        RegisterBrokerRecord {
            broker_id: request.broker_id,
            incarnation_id: request.incarnation_id,
            end_points: request.endpoints.iter().map(endpoint).collect(),
            features: request.features.iter().map(feature).collect(),
            rack: request.rack.clone(),
            log_dirs: if self.metadata_version().is_directory_assignment_supported() {
                request.log_dirs.clone()
            } else {
                Vec::new()
            },
            ..RegisterBrokerRecord::default()
        }
    }

    /// Registers a controller (KIP-919).
    ///
    /// # Errors
    /// `UnsupportedVersion` below metadata.version 3.7.
    pub fn register_controller(&self, request: &RegisterController) -> Result<Decision<()>> {
        if !self.metadata_version().is_controller_registration_supported() {
            return Err(Error::new(
                Reason::UnsupportedVersion,
                "The current MetadataVersion is too old to support controller registrations.",
            ));
        }
        let endpoint = |endpoint: &Endpoint| register_controller_record::ControllerEndpoint {
            name: endpoint.name.clone(),
            host: endpoint.host.clone(),
            port: endpoint.port,
            security_protocol: endpoint.security_protocol,
            ..Default::default()
        };
        let feature =
            |(name, min, max): &(Str, i16, i16)| register_controller_record::ControllerFeature {
                name: name.clone(),
                min_supported_version: *min,
                max_supported_version: *max,
                ..Default::default()
            };
        let record = MetadataRecord::RegisterController(RegisterControllerRecord {
            controller_id: request.controller_id,
            incarnation_id: request.incarnation_id,
            end_points: request.endpoints.iter().map(endpoint).collect(),
            features: request.features.iter().map(feature).collect(),
            ..RegisterControllerRecord::default()
        });
        Ok(Decision::atomic(vec![record], ()))
    }

    /// Deletes the registration of a controller, whose feature ranges then no longer limit upgrades.
    /// A live controller registers again.
    ///
    /// # Errors
    /// `InvalidRequest` for the active controller, `UnsupportedVersion` below metadata.version
    /// 4.4-IV2, `ControllerIdNotRegistered` for an unknown controller.
    pub fn unregister_controller(&self, controller_id: i32) -> Result<Decision<()>> {
        if controller_id == self.settings.node_id() {
            let text = "Controller cannot unregister itself while it is active.";
            return Err(Error::new(Reason::InvalidRequest, text));
        }
        if !self.metadata_version().is_controller_unregistration_supported() {
            return Err(Error::new(
                Reason::UnsupportedVersion,
                "The current MetadataVersion is too old to support controller unregistration.",
            ));
        }
        if !self.image.cluster.controllers.contains_key(&controller_id) {
            let text = format!("Controller ID {controller_id} is not currently registered.");
            return Err(Error::new(Reason::ControllerIdNotRegistered, text));
        }
        let record = UnregisterControllerRecord { controller_id, ..Default::default() };
        Ok(Decision::atomic(vec![MetadataRecord::UnregisterController(record)], ()))
    }

    /// Deletes the registration of a broker. A live broker registers again (kafka-semantics 213).
    ///
    /// # Errors
    /// `BrokerIdNotRegistered` for an unknown broker, `PolicyViolation` if it has too many
    /// replicas.
    pub fn unregister_broker(&self, id: i32) -> Result<Decision<()>> {
        let Some(broker) = self.image.cluster.broker(id) else {
            let text = format!("Broker ID {id} is not currently registered");
            return Err(Error::new(Reason::BrokerIdNotRegistered, text));
        };
        let records = self.unregister_records(broker);
        super::check_record_count(&records)?;
        Ok(Decision::of(records, ()))
    }
}

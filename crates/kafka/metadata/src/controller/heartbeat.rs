//! BrokerHeartbeat: brokers report that they are alive, what they have read and what they want.

use std::sync::Arc;

use wire::Uuid;
use wire::stored::metadata::{BrokerRegistrationChangeRecord, MetadataRecord};

use super::error::{Error, Reason, Result};
use super::heartbeats::BrokerState;
use super::leadership::{BrokerChange, registration_change};
use super::placement::UsableBroker;
use super::{Controller, Decision, Millis};
use crate::LogReport;
use crate::image::{BrokerRegistration, Partition, Topic};

#[derive(Clone, Debug)]
pub struct BrokerHeartbeat {
    pub broker_id: i32,
    pub broker_epoch: i64,
    /// The last offset of the metadata log that the broker has applied.
    pub current_metadata_offset: i64,
    /// True if the broker wants to be fenced, or to stay so.
    pub want_fence: bool,
    /// True if the broker wants to stop.
    pub want_shut_down: bool,
    /// The log directories that failed.
    pub offline_log_dirs: Vec<Uuid>,
    /// The log directories that take no new replicas; `None` until the broker knows them.
    pub cordoned_log_dirs: Option<Vec<Uuid>>,
    /// The logs that need an unclean recovery; `None` from a broker that does not report them.
    pub log_reports: Option<Vec<LogReport>>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct HeartbeatReply {
    /// True once the broker has read its own registration.
    pub is_caught_up: bool,
    pub is_fenced: bool,
    /// True while the broker is shutting down and must not stop yet.
    pub in_controlled_shutdown: bool,
    /// True once the broker may stop.
    pub should_shut_down: bool,
}

/// The state of a broker. Heartbeats move it from one to the next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum BrokerControlState {
    Fenced,
    Unfenced,
    ControlledShutdown,
    ShutdownNow,
}

impl BrokerControlState {
    fn of(state: &BrokerState) -> Self {
        if state.controlled_shutdown_offset.is_some() {
            Self::ControlledShutdown
        } else if state.fenced {
            Self::Fenced
        } else {
            Self::Unfenced
        }
    }
}

impl Controller {
    /// Records the time of a heartbeat. The caller does this as soon as the heartbeat arrives:
    /// otherwise a busy controller would fence brokers whose heartbeats wait in its queue.
    pub fn note_contact(&mut self, broker_id: i32, broker_epoch: i64, now: Millis) {
        if self.check_broker_epoch(broker_id, broker_epoch).is_ok() {
            self.heartbeats.contact(broker_id, broker_epoch, now);
        }
    }

    /// Decides on a heartbeat (kafka-semantics 208 to 212).
    ///
    /// If the reply has `in_controlled_shutdown`, the caller must call
    /// [`Self::note_controlled_shutdown`] once it knows the offset of the decision's last record.
    ///
    /// # Errors
    /// `StaleBrokerEpoch` if no broker is registered with this epoch.
    pub fn broker_heartbeat(
        &mut self,
        request: &BrokerHeartbeat,
    ) -> Result<Decision<HeartbeatReply>> {
        let id = request.broker_id;
        let broker = Arc::clone(self.check_broker_epoch(id, request.broker_epoch)?);
        let now = self.heartbeats.last_contact(id, broker.epoch).unwrap_or(0);
        let is_first = self.log_reports.note(id, request.log_reports.as_deref(), now);
        if request.want_shut_down {
            self.crash_loops.note_shutdown(id);
        }
        let state = self.heartbeats.broker(id);
        let current = state.map_or(BrokerControlState::Fenced, BrokerControlState::of);
        let next = self.next_control_state(request, &broker, current);
        let mut records = match next {
            _ if next == current => Vec::new(),
            BrokerControlState::ShutdownNow
                if current == BrokerControlState::Unfenced && !request.want_fence =>
            {
                self.follower_shutdown_records(&broker)
            }
            BrokerControlState::Fenced | BrokerControlState::ShutdownNow => {
                self.fence_records(&broker)
            }
            BrokerControlState::Unfenced => self.unfence_records(&broker),
            BrokerControlState::ControlledShutdown => self.controlled_shutdown_records(&broker),
        };
        let is_fenced =
            matches!(next, BrokerControlState::Fenced | BrokerControlState::ShutdownNow);
        self.heartbeats.touch(id, is_fenced, request.current_metadata_offset);
        if next == BrokerControlState::ShutdownNow {
            // It says itself that it ends, so its next run need not wait for the session's end.
            self.heartbeats.end_session(id, request.broker_epoch);
        }
        let version = self.metadata_version();
        if version.is_directory_assignment_supported() {
            self.offline_directories(&broker, &request.offline_log_dirs, &mut records);
        }
        if version.is_cordoned_log_dirs_supported()
            && let Some(cordoned) = &request.cordoned_log_dirs
        {
            records.extend(cordon_record(&broker, cordoned));
        }
        // Other records may change the same partitions, and the image does not have them yet.
        if records.is_empty() {
            records = self.unclean_recovery_records(&broker, is_first, now);
        }
        let reply = HeartbeatReply {
            is_caught_up: request.current_metadata_offset >= broker.registered_at,
            is_fenced,
            in_controlled_shutdown: next == BrokerControlState::ControlledShutdown,
            should_shut_down: next == BrokerControlState::ShutdownNow,
        };
        Ok(Decision::of(records, reply))
    }

    /// Records that a broker shuts down. It may stop once all active brokers have read up to
    /// `offset`.
    pub fn note_controlled_shutdown(&mut self, broker_id: i32, offset: i64) {
        self.heartbeats.begin_controlled_shutdown(broker_id, offset);
    }

    /// Fences a broker that stops without leaderships. If it leaves an ISR, the last record also
    /// marks the shutdown as controlled, so that other nodes do not report a crash.
    fn follower_shutdown_records(&self, broker: &BrokerRegistration) -> Vec<MetadataRecord> {
        let mut records = self.fence_records(broker);
        if let [_, .., MetadataRecord::BrokerRegistrationChange(change)] = records.as_mut_slice() {
            change.in_controlled_shutdown = 1;
        }
        records
    }

    fn next_control_state(
        &self,
        request: &BrokerHeartbeat,
        broker: &BrokerRegistration,
        current: BrokerControlState,
    ) -> BrokerControlState {
        let id = request.broker_id;
        let has_caught_up = request.current_metadata_offset >= broker.registered_at;
        match current {
            BrokerControlState::Fenced if request.want_shut_down => BrokerControlState::ShutdownNow,
            BrokerControlState::Fenced if !request.want_fence && has_caught_up => {
                BrokerControlState::Unfenced
            }
            BrokerControlState::Fenced => BrokerControlState::Fenced,
            BrokerControlState::Unfenced if request.want_fence && request.want_shut_down => {
                BrokerControlState::ShutdownNow
            }
            BrokerControlState::Unfenced if request.want_fence => BrokerControlState::Fenced,
            BrokerControlState::Unfenced if request.want_shut_down && self.has_leaderships(id) => {
                BrokerControlState::ControlledShutdown
            }
            BrokerControlState::Unfenced if request.want_shut_down => {
                BrokerControlState::ShutdownNow
            }
            BrokerControlState::Unfenced => BrokerControlState::Unfenced,
            BrokerControlState::ControlledShutdown if self.has_leaderships(id) => {
                BrokerControlState::ControlledShutdown
            }
            BrokerControlState::ControlledShutdown => {
                let state = self.heartbeats.broker(id);
                let offset = state.and_then(|state| state.controlled_shutdown_offset);
                // All active brokers must know the new leaders before this broker stops.
                if offset.is_none_or(|at| at <= self.heartbeats.lowest_active_offset()) {
                    BrokerControlState::ShutdownNow
                } else {
                    BrokerControlState::ControlledShutdown
                }
            }
            BrokerControlState::ShutdownNow => BrokerControlState::ShutdownNow,
        }
    }

    /// Takes leadership and ISR membership from the replicas in failed log directories
    /// (kafka-semantics 211).
    fn offline_directories(
        &self,
        broker: &BrokerRegistration,
        offline: &[Uuid],
        records: &mut Vec<MetadataRecord>,
    ) {
        let (failed, online): (Vec<Uuid>, Vec<Uuid>) =
            broker.directories.iter().partition(|id| offline.contains(id));
        if failed.is_empty() {
            return;
        }
        let id = broker.id;
        let in_failed = |_: &Topic, _, partition: &Partition| {
            partition.directory(id).is_some_and(|directory| failed.contains(&directory))
        };
        self.leader_and_isr_updates(BrokerChange::removed(id), in_failed, records);
        records.push(MetadataRecord::BrokerRegistrationChange(BrokerRegistrationChangeRecord {
            log_dirs: online,
            ..registration_change(broker)
        }));
    }

    /// Fences one broker whose session has expired, if there is any (kafka-semantics 209).
    ///
    /// The caller repeats this until it returns `None`: each decision must see the effects of the
    /// one before.
    pub fn fence_one_stale_broker(&mut self, now: Millis) -> Option<Decision<i32>> {
        while let Some((id, epoch)) = self.heartbeats.take_expired(now) {
            let broker = self.image.cluster.broker(id).filter(|broker| broker.epoch == epoch);
            let Some(broker) = broker.cloned() else { continue };
            let records = self.fence_records(&broker);
            self.heartbeats.touch(id, true, -1);
            return Some(Decision::of(records, id));
        }
        None
    }

    /// Fences a broker whose process has ended, without waiting for its session to expire.
    ///
    /// # Errors
    /// `StaleBrokerEpoch` if it has registered again.
    pub fn fence_ended_broker(&mut self, id: i32, epoch: i64) -> Result<Decision<()>> {
        let broker = Arc::clone(self.check_broker_epoch(id, epoch)?);
        self.heartbeats.end_session(id, epoch);
        if broker.fenced {
            return Ok(Decision::read_only(()));
        }
        let records = self.fence_records(&broker);
        self.heartbeats.touch(id, true, -1);
        Ok(Decision::of(records, ()))
    }

    /// Returns how much longer a broker may stay silent before it is fenced if it cannot be reached
    /// either; `None` if it has no session.
    pub fn unreachable_broker_has_left(&self, id: i32, epoch: i64, now: Millis) -> Option<Millis> {
        let silence = self.heartbeats.silence(id, epoch, now)?;
        // Another controller heard it last, up to one heartbeat before this one began.
        let before = if self.heartbeats.is_unheard(id, epoch) {
            self.settings.broker_heartbeat_interval_ms()
        } else {
            0
        };
        let allowed = self.settings.unreachable_broker_timeout_ms();
        Some(allowed.saturating_sub(silence + before))
    }

    /// Fences a broker that cannot be reached, if it is silent for long enough, too. Tells whether it
    /// is fenced.
    ///
    /// # Errors
    /// `StaleBrokerEpoch` if it has registered again.
    pub fn fence_unreachable_broker(
        &mut self,
        id: i32,
        epoch: i64,
        now: Millis,
    ) -> Result<Decision<bool>> {
        if self.unreachable_broker_has_left(id, epoch, now).is_some_and(|left| left > 0) {
            return Ok(Decision::read_only(false));
        }
        Ok(self.fence_ended_broker(id, epoch)?.map(|()| true))
    }

    /// Fences a broker that a majority of the voters finds silent, unless it has sent a heartbeat
    /// within the last `silent_ms`.
    ///
    /// # Errors
    /// `StaleBrokerEpoch` if it has registered again.
    pub fn fence_silent_broker(
        &mut self,
        id: i32,
        epoch: i64,
        silent_ms: Millis,
        now: Millis,
    ) -> Result<Decision<()>> {
        let is_recent = self.heartbeats.silence(id, epoch, now).is_some_and(|ms| ms < silent_ms);
        if is_recent && !self.heartbeats.is_unheard(id, epoch) {
            return Ok(Decision::read_only(()));
        }
        self.fence_ended_broker(id, epoch)
    }

    /// Records that a broker has closed a connection. If it registers with a new incarnation before
    /// its next heartbeat, the earlier process has ended.
    pub fn note_disconnect(&mut self, id: i32, epoch: i64) {
        self.heartbeats.disconnected(id, epoch);
    }

    /// Extends all broker sessions by `elapsed` ms, because the controller could not receive
    /// heartbeats in that time.
    pub fn excuse_brokers(&mut self, elapsed: Millis) {
        self.heartbeats.extend_sessions(elapsed);
    }

    /// Returns the time when the next broker session expires if no more heartbeats come.
    pub fn next_stale_broker_at(&self) -> Option<Millis> {
        self.heartbeats.next_expiry()
    }

    /// Returns the registration of a broker if `epoch` is its present one.
    pub(super) fn check_broker_epoch(
        &self,
        id: i32,
        epoch: i64,
    ) -> Result<&Arc<BrokerRegistration>> {
        let refuse = |text: String| Err(Error::new(Reason::StaleBrokerEpoch, text));
        match self.image.cluster.broker(id) {
            None => refuse(format!("No broker registration found for broker id {id}")),
            Some(broker) if broker.epoch != epoch => refuse(format!(
                "Expected broker epoch {}, but got broker epoch {epoch}",
                broker.epoch
            )),
            Some(broker) => Ok(broker),
        }
    }

    /// Returns the brokers that may get new replicas.
    pub(super) fn usable_brokers(&self) -> Vec<UsableBroker> {
        let states = self.heartbeats.brokers();
        let staying = states.filter(|(_, state)| state.controlled_shutdown_offset.is_none());
        staying
            .filter_map(|(id, state)| {
                let broker = self.image.cluster.broker(id)?;
                broker.has_uncordoned_directory().then(|| UsableBroker {
                    id,
                    rack: broker.rack.clone(),
                    fenced: state.fenced,
                })
            })
            .collect()
    }
}

/// Returns the record that changes the cordoned log directories, if they differ (KIP-1066).
fn cordon_record(broker: &BrokerRegistration, cordoned: &[Uuid]) -> Option<MetadataRecord> {
    let is_same = broker.cordoned_directories.as_ref().is_some_and(|known| {
        known.iter().all(|id| cordoned.contains(id)) && cordoned.iter().all(|id| known.contains(id))
    });
    (!is_same).then(|| {
        MetadataRecord::BrokerRegistrationChange(BrokerRegistrationChangeRecord {
            cordoned_log_dirs: Some(cordoned.to_vec()),
            ..registration_change(broker)
        })
    })
}

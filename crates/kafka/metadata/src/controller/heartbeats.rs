//! The times of the brokers' heartbeats. They are kept in memory only, so a new active controller
//! starts without them.

use std::collections::{BTreeMap, BTreeSet};

use super::Millis;

/// The last heartbeat of each registered broker.
#[derive(Clone, Debug)]
pub(super) struct Heartbeats {
    session_timeout_ms: Millis,
    brokers: BTreeMap<i32, BrokerState>,
    /// The time of the last heartbeat, by broker id and broker epoch.
    contacts: BTreeMap<(i32, i64), Millis>,
    /// The brokers, by id and epoch, that have closed a connection and sent no heartbeat since.
    silent: BTreeSet<(i32, i64)>,
    /// The brokers, by id and epoch, whose session began with this controller, and that have sent
    /// it no heartbeat yet.
    unheard: BTreeSet<(i32, i64)>,
    /// The brokers that get their leaderships back as soon as they are in sync.
    returning: BTreeSet<i32>,
}

/// The state of a broker according to its heartbeats.
#[derive(Clone, Debug)]
pub(super) struct BrokerState {
    pub(super) fenced: bool,
    /// The last offset of the metadata log that the broker has read, -1 if it has not reported one
    /// yet.
    pub(super) metadata_offset: i64,
    /// The broker may stop once all active brokers have read up to this offset: then they know that
    /// it leads nothing. `None` if it is not shutting down.
    pub(super) controlled_shutdown_offset: Option<i64>,
}

impl Heartbeats {
    pub(super) fn new(session_timeout_ms: Millis) -> Self {
        let (brokers, contacts, silent, unheard, returning) = Default::default();
        Self { session_timeout_ms, brokers, contacts, silent, unheard, returning }
    }

    pub(super) fn brokers(&self) -> impl Iterator<Item = (i32, &BrokerState)> {
        self.brokers.iter().map(|(id, state)| (*id, state))
    }

    pub(super) fn broker(&self, id: i32) -> Option<&BrokerState> {
        self.brokers.get(&id)
    }

    /// Adds a broker from its registration.
    pub(super) fn register(&mut self, id: i32, fenced: bool) {
        let known = self.brokers.get(&id);
        let metadata_offset =
            known.filter(|state| state.fenced != fenced).map_or(-1, |state| state.metadata_offset);
        self.touch(id, fenced, metadata_offset);
    }

    /// Records a heartbeat.
    pub(super) fn touch(&mut self, id: i32, fenced: bool, metadata_offset: i64) {
        let state = self.brokers.entry(id).or_insert(BrokerState {
            fenced,
            metadata_offset,
            controlled_shutdown_offset: None,
        });
        state.fenced = fenced;
        state.metadata_offset = metadata_offset;
        if fenced {
            // Clearing the offset lets the next heartbeat stop the broker at once.
            state.controlled_shutdown_offset = None;
        }
    }

    /// Records that the broker shuts down. It may stop once all active brokers have read up to
    /// `offset`.
    pub(super) fn begin_controlled_shutdown(&mut self, id: i32, offset: i64) {
        if let Some(state) = self.brokers.get_mut(&id) {
            state.controlled_shutdown_offset.get_or_insert(offset);
        }
    }

    pub(super) fn remove(&mut self, id: i32) {
        self.brokers.remove(&id);
    }

    /// Notes whether a broker gets its leaderships back as soon as it is in sync.
    pub(super) fn set_returning(&mut self, id: i32, is_returning: bool) {
        if is_returning {
            self.returning.insert(id);
        } else {
            self.returning.remove(&id);
        }
    }

    pub(super) fn returning(&self) -> &BTreeSet<i32> {
        &self.returning
    }

    /// Returns the offset that every active broker has read; `i64::MAX` if none is active.
    pub(super) fn lowest_active_offset(&self) -> i64 {
        self.brokers
            .values()
            .filter(|state| !state.fenced && state.controlled_shutdown_offset.is_none())
            .map(|state| state.metadata_offset)
            .min()
            .unwrap_or(i64::MAX)
    }

    /// Begins the session of a broker that another controller has heard.
    pub(super) fn assume_contact(&mut self, id: i32, epoch: i64, now: Millis) {
        self.contacts.insert((id, epoch), now);
        self.unheard.insert((id, epoch));
    }

    /// Tells whether no heartbeat of this broker has come to this controller.
    pub(super) fn is_unheard(&self, id: i32, epoch: i64) -> bool {
        self.unheard.contains(&(id, epoch))
    }

    /// Returns how long ago the last heartbeat of a broker came; `None` if it has no session.
    pub(super) fn silence(&self, id: i32, epoch: i64, now: Millis) -> Option<Millis> {
        self.contacts.get(&(id, epoch)).map(|contact| now.saturating_sub(*contact))
    }

    /// Returns the time of the last heartbeat of a broker that has a session.
    pub(super) fn last_contact(&self, id: i32, epoch: i64) -> Option<Millis> {
        self.contacts.get(&(id, epoch)).copied()
    }

    /// Records the time of a heartbeat.
    pub(super) fn contact(&mut self, id: i32, epoch: i64, now: Millis) {
        // A heartbeat may have waited in the queue for longer than the extension.
        let contact = self.contacts.entry((id, epoch)).or_insert(now);
        *contact = now.max(*contact);
        self.silent.remove(&(id, epoch));
        self.unheard.remove(&(id, epoch));
    }

    /// Records that a broker has closed a connection, as it does when its process ends.
    pub(super) fn disconnected(&mut self, id: i32, epoch: i64) {
        if self.contacts.contains_key(&(id, epoch)) {
            self.silent.insert((id, epoch));
        }
    }

    /// Ends the session of a broker whose process has ended.
    pub(super) fn end_session(&mut self, id: i32, epoch: i64) {
        self.contacts.remove(&(id, epoch));
        self.silent.remove(&(id, epoch));
        self.unheard.remove(&(id, epoch));
    }

    /// Tells whether a broker with this epoch sent a heartbeat within the session timeout, and has
    /// closed no connection since.
    pub(super) fn has_valid_session(&self, id: i32, epoch: i64, now: Millis) -> bool {
        !self.silent.contains(&(id, epoch))
            && self
                .contacts
                .get(&(id, epoch))
                .is_some_and(|contact| !self.is_expired(*contact, now))
    }

    /// Removes and returns one broker whose session has expired.
    pub(super) fn take_expired(&mut self, now: Millis) -> Option<(i32, i64)> {
        let expired = self.contacts.iter().find(|(_, contact)| self.is_expired(**contact, now));
        let incarnation = *expired?.0;
        self.end_session(incarnation.0, incarnation.1);
        Some(incarnation)
    }

    /// Extends all sessions by `elapsed` ms.
    pub(super) fn extend_sessions(&mut self, elapsed: Millis) {
        self.contacts.values_mut().for_each(|contact| *contact += elapsed);
    }

    /// Returns the time when the next session expires.
    pub(super) fn next_expiry(&self) -> Option<Millis> {
        let oldest = self.contacts.values().min()?;
        Some(oldest + self.session_timeout_ms + 1)
    }

    fn is_expired(&self, contact: Millis, now: Millis) -> bool {
        contact + self.session_timeout_ms < now
    }
}

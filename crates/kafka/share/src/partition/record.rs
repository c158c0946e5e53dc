//! The state of records.

use wire::Str;

use super::settings::Settings;
use super::write::WriteId;

/// The state of a record (kafka-semantics 160).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RecordState {
    /// The record can be delivered.
    Available,
    /// A consumer has the record until it acknowledges it, or until the lock expires.
    Acquired,
    /// A consumer has accepted the record.
    Acknowledged,
    /// The record was rejected, delivered too often, or deleted.
    Archived,
    /// The record was delivered too often, and waits for a redrive. It is stored as available.
    Parked,
}

impl RecordState {
    /// The stored number (kafka-storage 8.3).
    pub fn id(self) -> i8 {
        match self {
            Self::Available | Self::Parked => 0,
            Self::Acquired => 1,
            Self::Acknowledged => 2,
            Self::Archived => 4,
        }
    }

    /// The state for a stored number. An acquired record becomes available again, and `archiving`
    /// (3) counts as archived.
    pub fn from_stored(id: i8) -> Option<Self> {
        match id {
            0 | 1 => Some(Self::Available),
            2 => Some(Self::Acknowledged),
            3 | 4 => Some(Self::Archived),
            _ => None,
        }
    }

    /// Whether this is a final state.
    pub(super) fn is_terminal(self) -> bool {
        matches!(self, Self::Acknowledged | Self::Archived | Self::Parked)
    }
}

/// The record has no lock.
pub(super) const NEVER: i64 = i64::MAX;

/// The data of a record, or of a run of records with the same data.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Held {
    pub(super) state: RecordState,
    pub(super) delivery_count: i16,
    pub(super) member: Option<Str>,
    /// The time when the lock expires.
    pub(super) lock_until_ms: i64,
    /// A change that is being written.
    pub(super) pending: Option<Box<RunningChange>>,
    /// The record stays archived, even if the running write fails.
    pub(super) sealed: bool,
}

/// A change that is being written, and the state before it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct RunningChange {
    pub(super) write: WriteId,
    state: RecordState,
    member: Option<Str>,
    settings: Settings,
}

impl Held {
    pub(super) fn of(state: RecordState, delivery_count: i16) -> Self {
        Self {
            state,
            delivery_count,
            member: None,
            lock_until_ms: NEVER,
            pending: None,
            sealed: false,
        }
    }

    /// A record that a member has acquired.
    pub(super) fn acquired(member: &Str, delivery_count: i16, lock_until_ms: i64) -> Self {
        Self {
            member: Some(member.clone()),
            lock_until_ms,
            ..Self::of(RecordState::Acquired, delivery_count)
        }
    }

    /// Whether it can be acquired.
    pub(super) fn is_available(&self) -> bool {
        self.state == RecordState::Available && self.pending.is_none()
    }

    /// Whether the state is final and written.
    pub(super) fn is_done(&self) -> bool {
        self.state.is_terminal() && self.pending.is_none()
    }

    /// A member acquires the record, which must be available.
    pub(super) fn acquire(&mut self, member: &Str, lock_until_ms: i64) {
        let delivery_count = self.delivery_count.saturating_add(1);
        *self = Self::acquired(member, delivery_count, lock_until_ms);
    }

    /// Releases the record at once.
    pub(super) fn give_up(&mut self, target: RecordState, settings: &Settings) {
        self.state = self.reached(target, settings);
        self.member = None;
        self.lock_until_ms = NEVER;
    }

    /// Releases the record when the change is written. The lock stays until then.
    pub(super) fn begin(&mut self, target: RecordState, write: WriteId, settings: &Settings) {
        let member = self.member.take();
        let change = RunningChange { write, state: self.state, member, settings: *settings };
        self.pending = Some(Box::new(change));
        self.state = self.reached(target, settings);
    }

    /// A record with too many deliveries is not delivered again (kafka-semantics 161).
    fn reached(&self, target: RecordState, settings: &Settings) -> RecordState {
        match target {
            RecordState::Available if self.delivery_count >= settings.delivery_count_limit => {
                if settings.parks {
                    RecordState::Parked
                } else {
                    RecordState::Archived
                }
            }
            target => target,
        }
    }

    /// The change is written.
    pub(super) fn commit(&mut self) {
        self.pending = None;
        self.lock_until_ms = NEVER;
    }

    /// The write failed. Undoes the change, unless the lock has expired meanwhile.
    pub(super) fn roll_back(&mut self, now_ms: i64) {
        let Some(pending) = self.pending.take() else { return };
        if self.sealed {
            return;
        }
        if self.lock_until_ms <= now_ms {
            self.give_up(RecordState::Available, &pending.settings);
            // No write would store it as parked, so it gets another attempt.
            if self.state == RecordState::Parked {
                self.state = RecordState::Available;
            }
        } else {
            self.state = pending.state;
            self.member = pending.member;
        }
    }

    /// Archives a record that was deleted or aborted.
    pub(super) fn archive(&mut self) {
        self.sealed = true;
        self.state = RecordState::Archived;
        self.member = None;
        self.lock_until_ms = NEVER;
    }
}

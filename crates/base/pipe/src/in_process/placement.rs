//! Decides on which thread the server's side of a connection runs.
//!
//! The caller's thread may have a low priority, and other work to do. So it serves only what holds
//! the broker's locks for microseconds and does not wait for a disk: small requests of some APIs,
//! with small responses. A cold read cannot be foreseen, so the first one is on the caller's thread,
//! and those that follow are not.

use std::time::Duration;

use env::Instant;

use super::frames::PREFIX;

/// The largest request, and the largest response with file ranges, on the caller's thread.
const BRIEF_BYTES_MAX: usize = 64 << 10;
/// A poll that takes this long has waited for a disk or a lock, or its thread gets too little CPU.
const STALL: Duration = Duration::from_millis(25);
/// How long a connection stays on its data thread after a large frame, a stall and a cold read.
const STAY_AFTER_LARGE: Duration = Duration::from_millis(250);
const STAY_AFTER_STALL: Duration = Duration::from_secs(1);
const STAY_AFTER_COLD_READ: Duration = Duration::from_secs(10);

/// The APIs whose small requests may be served on the caller's thread.
#[derive(Clone, Copy, Debug, Default)]
pub struct BriefApis(u128);

impl BriefApis {
    /// The API keys below 128 for which `is_brief` is true.
    pub fn new(is_brief: impl Fn(i16) -> bool) -> Self {
        Self((0..128_i16).filter(|key| is_brief(*key)).fold(0, |keys, key| keys | (1 << key)))
    }

    fn contains(self, key: u16) -> bool {
        key < 128 && self.0 & (1 << key) != 0
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Place {
    Caller,
    DataThread,
}

#[derive(Debug)]
pub(super) struct Placement {
    place: Place,
    can_use_caller: bool,
    brief: BriefApis,
    /// The earliest return to the caller's thread.
    stays_until: Option<Instant>,
    /// The correlation ID of the last request that is not brief, until it is answered.
    awaited: Option<[u8; 4]>,
}

impl Placement {
    pub(super) fn new(can_use_caller: bool, brief: BriefApis) -> Self {
        let place = if can_use_caller { Place::Caller } else { Place::DataThread };
        Self { place, can_use_caller, brief, stays_until: None, awaited: None }
    }

    pub(super) fn place(&self) -> Place {
        self.place
    }

    /// The client has sent a request. `can_return` is false while the server's side is being polled.
    pub(super) fn requested(&mut self, frame: &[u8], now: Instant, can_return: bool) {
        // A request begins with its API key, version and correlation ID.
        let key = frame[PREFIX..].first_chunk().map(|key| u16::from_be_bytes(*key));
        if !key.is_some_and(|key| self.brief.contains(key)) {
            self.awaited = frame.get(PREFIX + 4..).and_then(<[u8]>::first_chunk).copied();
            self.place = Place::DataThread;
        } else if frame.len() > BRIEF_BYTES_MAX {
            self.stay(now + STAY_AFTER_LARGE);
        } else if can_return
            && self.can_use_caller
            && self.awaited.is_none()
            && self.stays_until.is_none_or(|until| until <= now)
        {
            self.place = Place::Caller;
        }
    }

    /// The server is about to read a file into a response of `size` bytes.
    pub(super) fn reading_file(&mut self, size: usize, now: Instant) {
        if size > BRIEF_BYTES_MAX {
            self.stay(now + STAY_AFTER_LARGE);
        }
    }

    pub(super) fn answered(&mut self, frame: &[u8]) {
        self.awaited.take_if(|id| frame[PREFIX..].starts_with(id));
    }

    pub(super) fn polled(&mut self, began: Instant, ended: Instant, has_read_cold: bool) {
        if has_read_cold {
            self.stay(ended + STAY_AFTER_COLD_READ);
        } else if ended.saturating_duration_since(began) >= STALL {
            self.stalled(ended);
        }
    }

    pub(super) fn stalled(&mut self, now: Instant) {
        self.stay(now + STAY_AFTER_STALL);
    }

    /// The client is gone. The data thread serves its last requests.
    pub(super) fn abandoned(&mut self) {
        self.place = Place::DataThread;
    }

    fn stay(&mut self, until: Instant) {
        self.place = Place::DataThread;
        self.stays_until = self.stays_until.max(Some(until));
    }
}

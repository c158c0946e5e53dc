//! The bounded cache of fetch sessions.

use std::cmp::Reverse;
use std::collections::{BinaryHeap, HashMap};
use std::sync::Arc;
use std::sync::atomic::AtomicUsize;

use env::Random;
use metrics::Text;
use metrics::table::requests as table;
use parking_lot::Mutex;
use wire::ErrorCode;

use super::{
    Answer, FINAL_EPOCH, FetchAsk, FetchContext, FetchKey, INITIAL_EPOCH, Interest, LastFetch,
    NO_SESSION, Reader, Session,
};

/// Any new session may evict a session that has been idle for this many milliseconds.
const STALE_AFTER_MS: i64 = 120_000;
/// The partition limit across all sessions; share sessions have the same bound.
const PARTITIONS_MAX: usize = 1_000_000;

#[derive(Debug)]
struct Slot {
    session: Arc<Mutex<Session>>,
    partitions: usize,
    privileged: bool,
    created_ms: i64,
    last_used_ms: i64,
}

/// The value of a session that may be evicted; the lowest is evicted first.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Worth {
    Stale { last_used_ms: i64 },
    Less { privileged: bool, partitions: usize },
}

impl Slot {
    /// This session's value relative to a new one; `None` if the new one may not evict it.
    fn worth(&self, privileged: bool, partitions: usize, now_ms: i64) -> Option<Worth> {
        if now_ms - self.last_used_ms > STALE_AFTER_MS {
            return Some(Worth::Stale { last_used_ms: self.last_used_ms });
        }
        let is_less = (self.privileged, self.partitions) < (privileged, partitions);
        let is_new = now_ms - self.created_ms <= STALE_AFTER_MS;
        (is_less && (privileged && !self.privileged || !is_new))
            .then_some(Worth::Less { privileged: self.privileged, partitions: self.partitions })
    }
}

/// The sessions and their total partition count.
#[derive(Debug, Default)]
struct Slots {
    by_id: HashMap<i32, Slot>,
    partitions: usize,
    evictions: usize,
    /// Dropped outside the lock, since a session unsubscribes from each of its partitions.
    removed: Vec<Slot>,
}

impl Slots {
    fn insert(&mut self, id: i32, slot: Slot) {
        self.partitions += slot.partitions;
        self.by_id.insert(id, slot);
    }

    fn remove(&mut self, id: i32) {
        if let Some(slot) = self.by_id.remove(&id) {
            self.partitions -= slot.partitions;
            self.removed.push(slot);
        }
    }
}

/// The sessions of a broker, at most `max.incremental.fetch.session.cache.slots` of them with at
/// most [`PARTITIONS_MAX`] partitions.
#[derive(Debug)]
pub(crate) struct FetchSessions {
    slots: Mutex<Slots>,
    slots_max: usize,
    pub(super) partitions_max: usize,
    /// How many more partitions the connections without a session may remember.
    positions_available: Arc<AtomicUsize>,
    random: Random,
}

impl FetchSessions {
    /// An empty cache of `slots_max` sessions; 0 means that no client ever gets one.
    pub(crate) fn new(slots_max: usize, random: Random) -> Self {
        Self {
            slots: Mutex::default(),
            slots_max,
            partitions_max: PARTITIONS_MAX,
            positions_available: Arc::new(AtomicUsize::new(PARTITIONS_MAX)),
            random,
        }
    }

    /// The state for a connection's first fetch without a session. It takes no slot.
    pub(crate) fn new_last_fetch(&self, reader: Reader) -> Box<LastFetch> {
        Box::new(LastFetch::new(reader, Arc::clone(&self.positions_available)))
    }

    pub(crate) fn write_metrics(&self, text: &mut Text) {
        let [sessions, partitions, evictions] =
            self.with_slots(|slots| [slots.by_id.len(), slots.partitions, slots.evictions]);
        text.one(&table::FETCH_SESSIONS, [], sessions);
        text.one(&table::FETCH_SESSION_PARTITIONS, [], partitions);
        text.one(&table::SESSION_EVICTIONS, [], evictions);
    }

    /// Finds the session of a request and applies the changes of the request to it.
    ///
    /// Errors (for the whole response): `FETCH_SESSION_ID_NOT_FOUND`,
    /// `INVALID_FETCH_SESSION_EPOCH`, `FETCH_SESSION_TOPIC_ID_ERROR`.
    pub(crate) fn begin(&self, ask: FetchAsk, now_ms: i64) -> Result<FetchContext, ErrorCode> {
        if ask.session_epoch == INITIAL_EPOCH || ask.session_epoch == FINAL_EPOCH {
            if ask.session_id != NO_SESSION {
                self.with_slots(|slots| slots.remove(ask.session_id));
            }
            return Ok(if ask.session_epoch == FINAL_EPOCH {
                FetchContext::Sessionless { interests: ask.interests }
            } else {
                FetchContext::Full {
                    interests: ask.interests,
                    uses_topic_ids: ask.uses_topic_ids,
                    from_follower: ask.from_follower,
                }
            });
        }
        self.with_slots(|slots| self.step(slots, ask, now_ms))
    }

    fn step(
        &self,
        slots: &mut Slots,
        ask: FetchAsk,
        now_ms: i64,
    ) -> Result<FetchContext, ErrorCode> {
        let id = ask.session_id;
        let slot = slots.by_id.get_mut(&id).ok_or(ErrorCode::FetchSessionIdNotFound)?;
        let shared = Arc::clone(&slot.session);
        let mut session = shared.lock();
        if session.epoch() != ask.session_epoch {
            return Err(ErrorCode::InvalidFetchSessionEpoch);
        }
        if session.uses_topic_ids() != ask.uses_topic_ids {
            return Err(ErrorCode::FetchSessionTopicIdError);
        }
        session.step(ask.interests, &ask.forgotten);
        if session.is_empty() {
            slots.remove(id);
            return Ok(FetchContext::Sessionless { interests: Vec::new() });
        }
        slot.last_used_ms = now_ms;
        let before = std::mem::replace(&mut slot.partitions, session.len());
        slots.partitions = slots.partitions - before + session.len();
        if slots.partitions > self.partitions_max {
            // The client falls back to a full fetch, and gets no session.
            slots.remove(id);
            return Err(ErrorCode::FetchSessionIdNotFound);
        }
        let epoch = session.epoch();
        drop(session);
        Ok(FetchContext::Incremental { session: shared, epoch })
    }

    /// Opens a session for a completed full fetch. Returns its ID, or [`NO_SESSION`] if the fetch
    /// has no partitions or the cache is full.
    pub(super) fn create(
        &self,
        interests: &[(FetchKey, Interest)],
        answers: &[(FetchKey, Answer)],
        uses_topic_ids: bool,
        privileged: bool,
        now_ms: i64,
    ) -> i32 {
        if interests.is_empty() {
            return NO_SESSION;
        }
        self.with_slots(|slots| {
            if !self.make_room(slots, privileged, interests.len(), now_ms) {
                return NO_SESSION;
            }
            let id = self.fresh_id(slots);
            let session = Session::new(id, uses_topic_ids, interests, answers);
            let slot = Slot {
                partitions: session.len(),
                session: Arc::new(Mutex::new(session)),
                privileged,
                created_ms: now_ms,
                last_used_ms: now_ms,
            };
            slots.insert(id, slot);
            id
        })
    }

    /// Makes room for a session by evicting stale or lower-value ones. Consumer sessions rank below
    /// follower sessions, and smaller below larger. Only followers may evict recently created
    /// sessions. Evicts nothing unless that frees enough room.
    fn make_room(
        &self,
        slots: &mut Slots,
        privileged: bool,
        partitions: usize,
        now_ms: i64,
    ) -> bool {
        if partitions > self.partitions_max {
            return false;
        }
        let is_room = |slots: usize, taken: usize| {
            slots < self.slots_max && taken + partitions <= self.partitions_max
        };
        let (mut left, mut taken) = (slots.by_id.len(), slots.partitions);
        if is_room(left, taken) {
            return true;
        }
        let victims = slots.by_id.iter().filter_map(|(id, slot)| {
            Some(Reverse((slot.worth(privileged, partitions, now_ms)?, *id, slot.partitions)))
        });
        let mut victims: BinaryHeap<_> = victims.collect();
        let mut chosen = Vec::new();
        while !is_room(left, taken) {
            let Some(Reverse((_, id, freed))) = victims.pop() else {
                return false;
            };
            left -= 1;
            taken -= freed;
            chosen.push(id);
        }
        slots.evictions += chosen.len();
        chosen.into_iter().for_each(|id| slots.remove(id));
        true
    }

    fn fresh_id(&self, slots: &Slots) -> i32 {
        loop {
            let id = (self.random.u64() >> 33) as i32;
            if id != NO_SESSION && !slots.by_id.contains_key(&id) {
                return id;
            }
        }
    }

    fn with_slots<T>(&self, act: impl FnOnce(&mut Slots) -> T) -> T {
        let mut slots = self.slots.lock();
        let result = act(&mut slots);
        let removed = std::mem::take(&mut slots.removed);
        drop(slots);
        drop(removed);
        result
    }
}

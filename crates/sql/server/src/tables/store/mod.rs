//! The stores of a server's tables: the last record of each key, decoded, up to a position in the topic.
//!
//! A store is a cache. Each use first `follow`s the topic to its last stable offsets, and drops the
//! store if the topic no longer continues it. `upkeep` does the same for those that nobody uses, and
//! takes removed values off the disk. A flush writes the entries together with their `checkpoint`, so
//! after a crash a store reads on from its last flush.
//!
//! It is read with the server's permissions, and has no value that a rule for readers applies to.

mod apply;
mod checkpoint;
mod follow;
mod reader;
mod upkeep;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::atomic::{AtomicI64, AtomicU64, Ordering};
use std::sync::{Arc, Weak};

use budget::{Account, Service};
use env::{Env, Instant};
use ottla_streams::LocalState;
use sql::Source;
use sql::table::StoredShape;
use tokio::sync::Mutex;
use wire::Uuid;

use self::checkpoint::{Checkpoint, Progress};
pub(super) use self::follow::{Followed, Use, follow};
use self::reader::Reader;
use super::disk::Disk;
use super::map::{Map, Secrecy};
use crate::error::{ApiError, Result};
use crate::server::Server;

/// Below the server's state directory.
pub(super) const DIRECTORY: &str = "tables";

pub(super) struct Stores {
    pub(super) disk: Arc<Disk>,
    /// By topic. Relations with other columns have stores of their own.
    slots: parking_lot::Mutex<BTreeMap<String, Vec<Arc<Slot>>>>,
}

/// The place of one store, which outlasts it.
pub(super) struct Slot {
    signature: String,
    /// The last relation with that signature, which saves computing it.
    known: parking_lot::Mutex<Option<(Weak<Source>, Arc<StoredShape>)>>,
    /// The last [`Ticket`].
    tickets: AtomicU64,
    used_ms: AtomicI64,
    /// When there was last no room for the store, and the error.
    pub(super) refusal: parking_lot::Mutex<Option<(Instant, ApiError)>>,
    store: Arc<Mutex<Option<Store>>>,
}

/// A moment in the use of a store. One read of the topic serves all who have waited for it.
#[derive(Clone, Copy)]
pub(super) struct Ticket(u64);

pub(super) struct Store {
    pub(super) map: Map,
    state: Checkpoint,
    /// Tells it from the stores before and after it in its slot.
    id: u64,
    /// Changes whenever its rows may have.
    stamp: u64,
    /// It has all that was committed before this ticket.
    covered: u64,
    /// By partition, the leader epoch in which the log was found to continue the store.
    verified: BTreeMap<i32, i32>,
    /// Whether it has met compaction, and not read on since.
    has_holes: bool,
    reader: Option<Arc<Reader>>,
    /// When an unreadable key is tried again.
    retry_due: Instant,
    flushed: Instant,
}

/// What a statement knows of its table's topic.
#[derive(Clone)]
pub(super) struct Seen {
    pub(super) topic_id: Uuid,
    /// By partition, the offset after the records that it may have read.
    pub(super) ends: Vec<i64>,
    /// While the store has this, no row has changed.
    pub(super) stamp: u64,
    pub(super) secrecy: Secrecy,
}

fn account(env: &Env, topic: &str) -> Account {
    env.memory_pool().account(Service::Sql, &format!("table {topic}"))
}

impl Stores {
    /// Opens those of the last process, and starts their upkeep.
    pub(super) async fn open(server: &Arc<Server>) -> Result<Arc<Self>> {
        let workers = server.workers().await?;
        let env = workers.env.clone();
        let path: PathBuf = workers.spill.path.join(DIRECTORY);
        let state = LocalState::on_disk(&env, &path);
        let opening = workers.env.blocking(move || {
            let caches = state.caches(&env)?;
            caches.stored().map(|stored| (caches, stored))
        });
        let (caches, stored) = opening.await.map_err(ApiError::server)?;
        let env = &workers.env;
        let disk = Arc::new(Disk::new(env, path, caches));
        let stores = Arc::new(Self { disk, slots: parking_lot::Mutex::default() });
        for (cache, checkpoint) in stored {
            let Some(state) = Checkpoint::decode(&checkpoint) else {
                cache.discard();
                continue;
            };
            let map = Map::of(cache, &stores.disk, Secrecy::Nothing, &account(env, &state.topic));
            let slot = stores.slot_of(&state.topic, &state.signature);
            let mut place = slot.store.lock().await;
            // A crash during a rewrite leaves two.
            if place.as_ref().is_some_and(|other| other.state.rewritten_ms > state.rewritten_ms) {
                map.cache().discard();
            } else {
                discard(&mut place);
                *place = Some(Store::new(env, map, state));
            }
        }
        drop(env.spawn("sql tables", upkeep::run(env.clone(), Arc::downgrade(server))));
        Ok(stores)
    }

    fn slot_of(&self, topic: &str, signature: &str) -> Arc<Slot> {
        let mut slots = self.slots.lock();
        let of_topic = slots.entry(topic.to_owned()).or_default();
        if let Some(slot) = of_topic.iter().find(|it| it.signature == signature) {
            return Arc::clone(slot);
        }
        let slot = Arc::new(Slot {
            signature: signature.to_owned(),
            known: parking_lot::Mutex::default(),
            tickets: AtomicU64::new(0),
            used_ms: AtomicI64::new(self.disk.env.clock().wall_ms()),
            refusal: parking_lot::Mutex::default(),
            store: Arc::default(),
        });
        of_topic.push(Arc::clone(&slot));
        slot
    }

    pub(super) fn slot(&self, source: &Arc<Source>) -> (Arc<Slot>, Arc<StoredShape>) {
        let known = |slot: &Arc<Slot>| {
            let (last, shape) = slot.known.lock().clone()?;
            (last.as_ptr() == Arc::as_ptr(source)).then(|| (Arc::clone(slot), shape))
        };
        let found = self.slots.lock().get(&source.topic).and_then(|all| all.iter().find_map(known));
        found.unwrap_or_else(|| {
            let shape = Arc::new(StoredShape::of(source));
            let slot = self.slot_of(&source.topic, &shape.signature);
            *slot.known.lock() = Some((Arc::downgrade(source), Arc::clone(&shape)));
            (slot, shape)
        })
    }
}

impl Slot {
    pub(super) fn ticket(&self) -> Ticket {
        Ticket(self.tickets.fetch_add(1, Ordering::SeqCst) + 1)
    }
}

/// Deletes a store with its files, once no scan reads them.
fn discard(place: &mut Option<Store>) {
    if let Some(store) = place.take() {
        store.map.cache().discard();
    }
}

impl Store {
    fn new(env: &Env, map: Map, state: Checkpoint) -> Self {
        Self {
            map,
            // It may have been flushed in the middle of a read.
            has_holes: state.partitions.iter().any(|it| it.position.next > 0),
            state,
            id: env.random().u64(),
            stamp: env.random().u64(),
            covered: 0,
            verified: BTreeMap::new(),
            reader: None,
            retry_due: env.now(),
            flushed: env.now(),
        }
    }

    fn progress(&mut self, partition: i32) -> &mut Progress {
        &mut self.state.partitions[partition as usize]
    }

    async fn make_room(&mut self) -> Result<()> {
        let state = &self.state;
        self.map.make_room(&|| state.encode()).await
    }

    /// A store that cannot be flushed stays in memory.
    async fn flush(&mut self, env: &Env) {
        self.flushed = env.now();
        if let Err(error) = self.map.flush(self.state.encode()).await {
            tracing::debug!("the store of topic {} is not flushed: {error}", self.state.topic);
        }
    }

    pub(super) fn seen(&self) -> Seen {
        Seen {
            topic_id: Uuid(self.state.topic_id),
            ends: self.state.partitions.iter().map(|it| it.position.next).collect(),
            stamp: self.stamp,
            secrecy: self.map.secrecy(),
        }
    }

    /// The log start offsets, by partition.
    pub(super) fn starts(&self) -> Vec<i64> {
        self.state.starts()
    }

    /// Whether the topic has a record without a key that a query must report, or that can concern any row.
    pub(super) fn has_keyless(&self) -> bool {
        self.state.partitions.iter().any(|it| it.keyless >= Some(it.start))
    }

    /// Whether some row can only be made of several records.
    pub(super) fn has_partials(&self) -> bool {
        self.state.partials > 0
    }
}

//! Where a node's controller, coordinators and services report what they have changed.
//!
//! Only brokers store the history. A node without a broker keeps its entries until a response to a
//! broker takes them along.

mod records;
mod routine;
mod switches;
mod visibility;

use std::fmt;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};

use change_history::{Author, Change, Entry};
use config::ServerConfig;
use env::Env;
use metrics::{Counter, Text, table};
use parking_lot::Mutex;
use security::{Operation, Principal, Resource};
pub use web::audit::Stored;
use web::audit::Trail;
use wire::TaggedFields;
use wire::extension::tag::STORE_CHANGES;

pub use self::records::{changes_of, is_recorded, topic_of};
use self::routine::Intent;
pub use self::switches::switch_of;
pub use self::visibility::{by_tenant, visible};
use crate::actions::{CommitRuns, RUN_RECORDED};
use crate::audit_events::cut;
use crate::context::RequestContext;

/// The most changes in one entry.
const CHANGES_MAX: usize = 10_000;
/// With this much waiting for a broker, further entries are dropped.
const OUTBOX_BYTES_MAX: usize = 1 << 20;

type Store = Box<dyn Fn(Entry) -> Stored + Send + Sync>;

/// The default records nothing.
#[derive(Clone, Default)]
pub struct History(Option<Arc<Shared>>);

struct Shared {
    env: Env,
    node_id: i32,
    dir: PathBuf,
    bytes_max: u64,
    /// The time of the last entry, and how many this process has made.
    last: Mutex<(i64, u64)>,
    store: OnceLock<Store>,
    outbox: Mutex<Vec<u8>>,
    commit_runs: CommitRuns,
    /// By connection, since a tool and a consumer may have the same default client ID.
    connection_runs: CommitRuns,
    written: Counter,
    dropped: Counter,
}

/// Entries that follow each other within this time get increasing times, which is their order.
const TIE_MS: i64 = 1_000;

fn id_of(seed: &str) -> String {
    format!("{:010x}", BuildHasherDefault::<DefaultHasher>::new().hash_one(seed) >> 24)
}

fn author_of(context: &RequestContext) -> Author {
    Author {
        user: context.principal.name.to_string(),
        host: context.client_address.ip().to_canonical().to_string(),
        client: cut(&context.client_id).to_owned(),
    }
}

impl Shared {
    /// Gives the entry its time and its ID.
    fn add(&self, mut entry: Entry) -> Stored {
        let (time_ms, count) = {
            let (now_ms, mut last) = (self.env.clock().wall_ms(), self.last.lock());
            *last = ((last.0 + 1).clamp(now_ms, now_ms + TIE_MS), last.1 + 1);
            *last
        };
        entry.id = id_of(&format!("{} {time_ms} {count}", self.node_id));
        entry.time_ms = time_ms;
        if let Some(store) = self.store.get() {
            return store(entry);
        }
        let mut outbox = self.outbox.lock();
        if outbox.len() < OUTBOX_BYTES_MAX {
            outbox.extend(entry.encode());
        } else {
            self.dropped.add(1);
        }
        Box::pin(std::future::ready(()))
    }
}

impl History {
    /// A broker stores its entries in `dir`.
    pub fn new(env: &Env, config: &ServerConfig, dir: PathBuf) -> Self {
        let bytes_max = config.number_of("history.max.bytes");
        let shared = Shared {
            env: env.clone(),
            node_id: config.node.node_id,
            dir,
            bytes_max,
            last: Mutex::default(),
            store: OnceLock::new(),
            outbox: Mutex::default(),
            commit_runs: CommitRuns::default(),
            connection_runs: CommitRuns::default(),
            written: Counter::default(),
            dropped: Counter::default(),
        };
        Self((bytes_max > 0).then(|| Arc::new(shared)))
    }

    pub fn is_enabled(&self) -> bool {
        self.0.is_some()
    }

    /// The directory, and `history.max.bytes`.
    pub fn space(&self) -> Option<(&Path, u64)> {
        self.0.as_ref().map(|shared| (shared.dir.as_path(), shared.bytes_max))
    }

    /// Gives all further entries to this node's broker.
    pub fn store_with(&self, store: impl Fn(Entry) -> Stored + Send + Sync + 'static) {
        if let Some(shared) = &self.0 {
            _ = shared.store.set(Box::new(store));
        }
    }

    /// Whether the changes of this request's sender are recorded.
    pub fn follows(&self, context: &RequestContext) -> bool {
        self.is_enabled() && context.api.is_some()
    }

    /// Whether new start offsets of a share group are recorded. A mirror link sets them continuously.
    pub fn follows_share_group(&self, context: &RequestContext, group: &str) -> bool {
        let is_of_node = routine::is_background(&context.client_id)
            && context.may_unlogged(Operation::ClusterAction, Resource::Cluster);
        if is_of_node { self.may_be_reset(context, group) } else { self.follows(context) }
    }

    /// Whether a commit from outside its group is recorded.
    pub fn may_be_reset(&self, context: &RequestContext, group: &str) -> bool {
        self.0.as_ref().filter(|_| self.follows(context)).is_some_and(|shared| {
            routine::is_interactive(&context.client_id)
                || shared.commit_runs.admit(context, group, shared.env.now())
        })
    }

    /// Counts a commit from outside its group. Returns whether it is among the first on its connection,
    /// and so may come from a tool that its client ID does not reveal.
    pub fn may_be_of_tool(&self, context: &RequestContext, group: &str) -> bool {
        self.0.as_ref().filter(|_| self.follows(context)).is_some_and(|shared| {
            let run = (context.client_address, group);
            !routine::is_interactive(&context.client_id)
                && shared.connection_runs.count(run, shared.env.now()) <= RUN_RECORDED
        })
    }

    /// Counts a reset. False if the client keeps making them, as a short-lived consumer may appear to.
    pub fn admits_reset(&self, context: &RequestContext, group: &str) -> bool {
        self.0.as_ref().is_some_and(|shared| {
            shared.commit_runs.admit(context, &format!("resets of {group}"), shared.env.now())
        })
    }

    /// Records a commit that its circumstances show to be a reset.
    pub fn record_reset(&self, context: &RequestContext, changes: Vec<Change>) -> Stored {
        self.add(author_of(context), changes, Intent::Reset)
    }

    /// Records that a group has committed past removed records.
    pub fn record_skips(&self, context: &RequestContext, changes: Vec<Change>) -> Stored {
        self.add(author_of(context), changes, Intent::Routine)
    }

    /// Records what a request has changed, once that is committed.
    pub fn record(&self, context: &RequestContext, mut changes: Vec<Change>) -> Stored {
        if !self.follows(context) {
            changes.clear();
        }
        let author = author_of(context);
        changes.retain(|it| it.is_masked || it.old != it.new);
        let is_periodic = self.0.as_ref().is_some_and(|shared| {
            routine::progress_of(&author.client, &changes)
                .is_some_and(|what| !shared.commit_runs.admit(context, &what, shared.env.now()))
        });
        self.add(author, changes, if is_periodic { Intent::Routine } else { Intent::Unknown })
    }

    /// Lets a service record its changes through its audit trail.
    pub fn extend_trail(&self, trail: Trail, service: &'static str) -> Trail {
        if !self.is_enabled() {
            return trail;
        }
        let history = self.clone();
        trail.with_history(move |host, user, changes| {
            let anonymous = Principal::ANONYMOUS;
            let user = user.map_or_else(|| anonymous.name.to_string(), |it| it.name.clone());
            let host = host.to_canonical().to_string();
            history.add(Author { user, host, client: service.to_owned() }, changes, Intent::Unknown)
        })
    }

    fn add(&self, author: Author, mut changes: Vec<Change>, intent: Intent) -> Stored {
        changes.retain(|it| (it.is_masked || it.old != it.new) && !routine::is_bookkeeping(it));
        let Some(shared) = self.0.as_ref().filter(|_| !changes.is_empty()) else {
            return Box::pin(std::future::ready(()));
        };
        let is_partial = changes.len() > CHANGES_MAX;
        changes.truncate(CHANGES_MAX);
        let is_automatic =
            changes.iter().all(|it| routine::is_automatic(&author.client, it, intent))
                || changes.iter().any(routine::ends_restore);
        shared.add(Entry { is_automatic, author, is_partial, changes, ..Entry::default() })
    }

    /// Records that an undo of the sender has made the entry with this ID. Only the sender sees that.
    pub fn mark_undo(&self, context: &RequestContext, id: &str) -> Stored {
        let Some(shared) = &self.0 else { return Box::pin(std::future::ready(())) };
        // Any client may send this, so it must not displace people's changes.
        shared.add(Entry {
            is_automatic: true,
            author: author_of(context),
            marks_undo: Some(cut(id).to_owned()),
            ..Entry::default()
        })
    }

    /// Moves the entries that wait for a broker into a response to one.
    pub fn hand_over(&self, tags: &mut TaggedFields) {
        let Some(shared) = &self.0 else { return };
        let lines = std::mem::take(&mut *shared.outbox.lock());
        if !lines.is_empty() {
            tags.push(STORE_CHANGES, lines.into());
        }
    }

    /// Stores the entries in a response of the controller.
    pub fn take_over(&self, tags: &TaggedFields) -> Vec<Stored> {
        let store = self.0.as_ref().and_then(|shared| shared.store.get());
        match (store, tags.as_slice().iter().find(|it| it.0 == STORE_CHANGES)) {
            (Some(store), Some((_, lines))) => {
                Entry::decode_all(lines).into_iter().map(store).collect()
            }
            _ => Vec::new(),
        }
    }

    /// Counts an entry that the broker has written or lost.
    pub fn count(&self, is_written: bool) {
        if let Some(shared) = &self.0 {
            let counter = if is_written { &shared.written } else { &shared.dropped };
            counter.add(1);
        }
    }

    pub(crate) fn write_metrics(&self, text: &mut Text) {
        if let Some(shared) = &self.0 {
            text.one(&table::identity::HISTORY_WRITTEN, [], shared.written.get());
            text.one(&table::identity::HISTORY_DROPPED, [], shared.dropped.get());
        }
    }
}

impl fmt::Debug for History {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("History").field(&self.space()).finish()
    }
}

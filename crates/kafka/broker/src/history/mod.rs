//! Stores the change history on the broker that learns of a change, and on the next two.
//!
//! A client merges the entries of all brokers. No entry is read at the start, or kept in memory.

mod commits;
mod connections;
mod files;
mod offsets;
mod protocol;
mod skips;
mod unchecked;

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use change_history::Entry;
use metadata::{TenantState, TenantsImage};
use requests::history::{Stored, by_tenant};
use tokio::sync::{Mutex, Semaphore, mpsc};

pub(crate) use self::commits::CommitTracking;
use self::connections::ConnectionFacts;
pub(crate) use self::connections::note_offset_fetch;
use self::files::HistoryLog;
pub(crate) use self::offsets::{
    log_starts, record_deletions, record_offsets, record_share_offsets, share_changes,
    share_deletions,
};
use self::protocol::RemoteEntry;
pub(crate) use self::protocol::{
    ListChanges, MarkUndo, StoreChanges, list_changes, mark_undo, store_changes,
};
use self::skips::Skips;
use crate::other_brokers::Waiting;
use crate::state::Broker;

/// How many other brokers get an entry.
const COPIES: usize = 2;
/// The longest that a response waits for its entry.
const STORE_TIMEOUT: Duration = Duration::from_millis(250);
/// Entries of this period share an fsync.
const SYNC_DELAY: Duration = Duration::from_secs(1);
/// The entries that wait for the disk; the same again for other brokers.
const PENDING_BYTES_MAX: usize = 16 << 20;

pub(crate) struct HistoryStore {
    /// Held during a write. It has the files for which an fsync is scheduled.
    writing: Mutex<BTreeSet<PathBuf>>,
    /// One listing at a time bounds their memory and threads.
    reading: Mutex<()>,
    unwritten: Semaphore,
    unsent: Semaphore,
    copies: Waiting<RemoteEntry>,
    skips: Skips,
    connections: ConnectionFacts,
}

impl Default for HistoryStore {
    fn default() -> Self {
        Self {
            writing: Mutex::default(),
            reading: Mutex::default(),
            unwritten: Semaphore::new(PENDING_BYTES_MAX),
            unsent: Semaphore::new(PENDING_BYTES_MAX),
            copies: Waiting::default(),
            skips: Skips::default(),
            connections: ConnectionFacts::default(),
        }
    }
}

fn exists(tenants: &TenantsImage, name: &str) -> bool {
    tenants.get(name).is_some_and(|it| it.state != TenantState::Deleted)
}

fn permits(line: &[u8]) -> u32 {
    u32::try_from(line.len()).unwrap_or(u32::MAX)
}

impl Broker {
    /// Takes the entries of this node from now on.
    pub(crate) fn keep_history(self: Arc<Self>) -> Arc<Self> {
        let weak = Arc::downgrade(&self);
        self.identity.history.store_with(move |entry| -> Stored {
            match weak.upgrade() {
                Some(broker) => broker.store_entry(entry),
                None => Box::pin(std::future::ready(())),
            }
        });
        self
    }

    fn history_log(&self, tenant: Option<&str>, is_automatic: bool) -> Option<HistoryLog> {
        let (dir, bytes_max) = self.identity.history.space()?;
        Some(HistoryLog::new(dir, bytes_max, tenant, is_automatic))
    }

    /// The result waits until two brokers have the entry, or all have responded.
    fn store_entry(self: &Arc<Self>, entry: Entry) -> Stored {
        let image = self.image();
        let mut others: Vec<i32> =
            image.cluster.unfenced().map(|it| it.id).filter(|id| *id != self.node_id).collect();
        let lower = others.partition_point(|id| *id < self.node_id);
        others.rotate_left(lower);
        others.truncate(COPIES);
        let mut awaited = Vec::new();
        for mut entry in by_tenant(&image.tenants, entry) {
            let Some(log) = self.history_log(entry.tenant.as_deref(), entry.is_automatic) else {
                continue;
            };
            let line = fit(&mut entry, log.file_bytes_max);
            let (confirm, confirmed) = mpsc::channel::<()>(1 + COPIES);
            for &id in &others {
                let (broker, line, confirm) = (Arc::clone(self), line.clone(), confirm.clone());
                drop(self.env.spawn("copy history", async move {
                    let room = broker.history.unsent.try_acquire_many(permits(&line));
                    if room.is_ok() && broker.ask_broker(id, RemoteEntry(line)).await.is_ok() {
                        _ = confirm.try_send(());
                    }
                }));
            }
            let is_awaited = !entry.is_automatic || entry.marks_undo.is_some();
            awaited.extend(is_awaited.then_some(confirmed));
            self.write_entry(&entry, line, confirm);
        }
        let (env, deadline) = (self.env.clone(), self.env.now() + STORE_TIMEOUT);
        let confirmations = async move {
            for mut confirmed in awaited {
                confirmed.recv().await;
                confirmed.recv().await;
            }
        };
        Box::pin(async move {
            tokio::select! {
                biased;
                () = confirmations => {}
                () = env.sleep_until(deadline) => {}
            }
        })
    }

    /// Writes in a task of its own, since a cancelled write would release the lock too early.
    fn write_entry(&self, entry: &Entry, line: Bytes, confirm: mpsc::Sender<()>) {
        let Some(log) = self.history_log(entry.tenant.as_deref(), entry.is_automatic) else {
            return;
        };
        let (log, tenant) = (Arc::new(log), entry.tenant.clone());
        let (store, image, env) =
            (Arc::clone(&self.history), self.published_image.cell(), self.env.clone());
        let history = self.identity.history.clone();
        drop(self.env.spawn("write history", async move {
            let Ok(room) = store.unwritten.try_acquire_many(permits(&line)) else {
                history.count(false);
                return;
            };
            let mut unsynced = store.writing.lock().await;
            // Checked under the lock, so that no write follows a tenant's erasure.
            if tenant.is_some_and(|name| !exists(&image.load().tenants, &name)) {
                return;
            }
            let (files, appended) = (env.files().clone(), Arc::clone(&log));
            let written = env.blocking(move || appended.append(&files, &line)).await;
            history.count(written.is_ok());
            if let Err(error) = written {
                tracing::warn!("cannot write {}: {error}", log.current.display());
                return;
            }
            _ = confirm.try_send(());
            let is_first = unsynced.insert(log.current.clone());
            drop((unsynced, confirm, room));
            if is_first {
                env.sleep(SYNC_DELAY).await;
                store.writing.lock().await.remove(&log.current);
                let files = env.files().clone();
                if let Err(error) = env.blocking(move || log.sync(&files)).await {
                    tracing::warn!("cannot flush the change history: {error}");
                }
            }
        }));
    }

    /// Erases the entries of deleted tenants. `before` is empty at the start, which repeats an erasure
    /// that this broker has missed.
    pub(crate) fn erase_history(&self, before: &Arc<TenantsImage>) {
        let now = Arc::clone(&self.image().tenants);
        if Arc::ptr_eq(before, &now) {
            return;
        }
        let gone = before.iter().chain(now.iter()).filter(|it| !exists(&now, &it.name));
        let logs = gone.flat_map(|it| {
            [false, true].map(|kind| self.history_log(Some(it.name.as_str()), kind))
        });
        let logs: Vec<_> = logs.flatten().collect();
        if logs.is_empty() {
            return;
        }
        let (store, env) = (Arc::clone(&self.history), self.env.clone());
        drop(self.env.spawn("erase history", async move {
            let _writing = store.writing.lock().await;
            let files = env.files().clone();
            let erased =
                env.blocking(move || logs.iter().try_for_each(|it| it.erase(&files))).await;
            if let Err(error) = erased {
                tracing::warn!("cannot erase the change history of a deleted tenant: {error}");
            }
        }));
    }
}

/// Encodes an entry with as many of its changes as fit into a file.
fn fit(entry: &mut Entry, bytes_max: u64) -> Bytes {
    loop {
        let line = entry.encode();
        if line.len() as u64 <= bytes_max || entry.changes.is_empty() {
            return line.into();
        }
        entry.changes.truncate(entry.changes.len() / 2);
        entry.is_partial = true;
    }
}

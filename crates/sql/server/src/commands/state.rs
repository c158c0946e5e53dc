//! Applies the records of the command topic.

use std::collections::VecDeque;
use std::sync::Arc;

use client_core::ConsumedRecord;
use parking_lot::Mutex;
use tokio::sync::watch;

use super::warnings::QueryRecords;
use super::{Action, Entry, Snapshot};
use crate::peers::Servers;

/// The newest commands that `/status` knows.
const HISTORY_MAX: usize = 1_000;
/// Begins the key of a record with which a tenant's server announces its address. The key of a
/// command is a JSON string.
pub(super) const SERVER_KEY: &str = "server:";

/// A command that was accepted.
#[derive(Clone, Debug)]
pub(crate) struct Accepted {
    pub(super) nonce: u64,
    pub(crate) id: String,
    pub(crate) offset: i64,
    pub(crate) message: String,
    pub(crate) query_id: Option<String>,
    /// Those of the sources and queries that it changed.
    pub(crate) topics: Vec<String>,
}

pub(super) struct State {
    pub(super) topic: String,
    pub(super) defaults: sql::Settings,
    pub(super) host: sql::Host,
    pub(super) snapshot: watch::Sender<Arc<Snapshot>>,
    pub(super) history: Mutex<VecDeque<Accepted>>,
    pub(super) servers: Servers,
    pub(super) records: Mutex<QueryRecords>,
    /// Why no more records are applied. Skipping one would give this server another catalog.
    pub(super) fault: Mutex<Option<String>>,
}

impl State {
    /// Forgets all that was read.
    pub(super) fn reset(&self, generation: u64) {
        let mut fault = self.fault.lock();
        *fault = None;
        self.history.lock().clear();
        self.servers.lock().clear();
        *self.records.lock() = QueryRecords::default();
        self.snapshot
            .send_replace(Arc::new(Snapshot { generation, ..Snapshot::empty(&self.defaults) }));
    }

    pub(super) fn receive(
        &self,
        generation: u64,
        records: Result<Vec<ConsumedRecord>, client_core::Error>,
    ) {
        let records = records.inspect_err(|error| tracing::debug!("{}: {error}", self.topic));
        for record in records.unwrap_or_default() {
            // Held while the record is applied, so that a reset comes before or after it.
            let mut stop = self.fault.lock();
            if stop.is_some() || self.snapshot.borrow().generation != generation {
                return;
            }
            let key = record.key.as_deref().unwrap_or_default();
            if let Some(address) = key.strip_prefix(SERVER_KEY.as_bytes()) {
                self.servers.lock().insert(String::from_utf8_lossy(address).into_owned());
                continue;
            }
            let entry = Entry::parse(record.value.as_deref().unwrap_or_default());
            let entry = entry.map(|mut entry| {
                entry.timestamp_ms = record.timestamp.max(0);
                entry
            });
            if let Err(reason) = entry.and_then(|entry| self.apply(&entry, record.offset)) {
                let fault = format!(
                    "The record at offset {} of the command topic {} {reason}",
                    record.offset, self.topic
                );
                tracing::warn!("the SQL server accepts no commands: {fault}");
                *stop = Some(fault);
            }
        }
    }

    pub(super) fn apply(&self, entry: &Entry, offset: i64) -> Result<(), String> {
        let current = Arc::clone(&self.snapshot.borrow());
        if let Action::Statement(command) = &entry.action
            && entry.migrates == Some(current.version)
        {
            self.snapshot.send_modify(|it| Arc::make_mut(it).catalog.migrate(command, &self.host));
        }
        if let Some(note) = &entry.note {
            self.records.lock().apply(note, &current);
        }
        if entry.base < current.version {
            return Ok(());
        }
        if entry.base > current.version || offset < current.version {
            return Err("follows commands that are missing from the topic".to_owned());
        }
        let (next, sql::Applied { message, query_id, topics, failure, .. }) = current
            .after(entry, offset, (&self.defaults, &self.host))
            .map_err(|error| format!("cannot be applied: {error}"))?;
        if let Some(failure) = failure {
            tracing::warn!("cannot plan the old SQL command {}: {failure}", entry.id);
        }
        let mut history = self.history.lock();
        if history.len() == HISTORY_MAX {
            history.pop_front();
        }
        let (nonce, id) = (entry.nonce, entry.id.clone());
        history.push_back(Accepted { nonce, id, offset, message, query_id, topics });
        self.records.lock().follow(&current, &next);
        self.snapshot.send_replace(Arc::new(next));
        Ok(())
    }
}

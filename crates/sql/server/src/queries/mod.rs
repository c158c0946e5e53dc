//! Queries: the persistent ones of the catalog, and those that run while a client reads.

mod application;
mod bad_records;
mod chunks;
mod encrypted;
mod feed;
mod hooks;
mod jobs;
mod local;
mod persistent;
mod placement;
mod plan_cache;
mod print;
mod pull;
mod replaced;
mod report;
mod row_codec;
mod rows;
mod scans;
mod standby;
mod thread;
mod topics;
mod transient;
mod versions;
mod warnings;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::watch;

pub(crate) use feed::{Bound, Feed, Start, input_record, last_header, offsets};
pub(crate) use hooks::{DeferredSchemas, SchemaCache, host, query_schemas, writer_schemas};
pub(crate) use persistent::Running;
pub(crate) use placement::OBSERVED_AGE_MAX;
pub(crate) use pull::{Pull, Subject, serve_chunk};
pub(crate) use report::{ClusterReport, HostReport, QueryReport};
pub(crate) use rows::{Batches, BoxedWork, Ending, Rows, RowsKind, not_a_query};
pub(crate) use thread::QueryThread;
pub(crate) use topics::written_topics;
pub(crate) use transient::{PREFIX, Transient, Transients, is_transient_id};
pub(crate) use versions::VersionCache;

use crate::config::Config;
use crate::server::Server;

/// How long the queries may take to close when the server stops.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(20);

/// The queries of one server.
pub(crate) struct Queries {
    persistent: Mutex<Persistent>,
    plans: Mutex<plan_cache::PlanCache>,
    scans: scans::Scans,
    /// The topic and the columns of each index. Views watch this, so that no other statement wakes them all.
    indexes: watch::Sender<Vec<(String, Vec<String>)>>,
    pub(crate) transient: Arc<Transients>,
}

#[derive(Default)]
struct Persistent {
    /// That of the snapshot which they were started from.
    generation: u64,
    /// By ID.
    running: BTreeMap<String, Arc<Running>>,
    /// Those that are closing or deleting their state.
    ending: Vec<Arc<Running>>,
}

impl Queries {
    pub(crate) fn new(config: &Config) -> Self {
        Self {
            persistent: Mutex::default(),
            plans: Mutex::default(),
            scans: scans::Scans::default(),
            indexes: watch::Sender::default(),
            transient: Transients::new(config.push_queries_max),
        }
    }

    pub(crate) fn get(&self, id: &str) -> Option<Arc<Running>> {
        self.persistent.lock().running.get(id).cloned()
    }

    pub(crate) fn all(&self) -> Vec<Arc<Running>> {
        self.persistent.lock().running.values().cloned().collect()
    }

    /// Those that are placed on this server.
    pub(crate) fn here(&self) -> Vec<Arc<Running>> {
        self.all().into_iter().filter(|query| !query.is_bystander()).collect()
    }

    /// Tells every persistent query what the catalog says of it.
    pub(crate) fn reconcile(&self, server: &Arc<Server>) {
        let Persistent { generation, running, ending } = &mut *self.persistent.lock();
        let is_replayed = server.commands.is_replayed();
        // Taken under the lock, so that no caller applies an older one later.
        let snapshot = server.commands.snapshot();
        ending.retain(|query| !query.has_ended());
        if std::mem::replace(generation, snapshot.generation) != snapshot.generation {
            // Their state stays, since the command topic may be restored.
            running.values().for_each(|query| query.shut_down());
            ending.extend(std::mem::take(running).into_values());
            self.transient.close_all();
        }
        if !is_replayed {
            return;
        }
        let indexes = snapshot.catalog.all_indexes();
        self.indexes.send_if_modified(|known| std::mem::replace(known, indexes) != *known);
        running.retain(|id, query| {
            let is_kept =
                snapshot.queries.get(id.as_str()).is_some_and(|it| it.created == query.created);
            if !is_kept {
                query.terminate();
                ending.push(Arc::clone(query));
            }
            is_kept
        });
        for query in snapshot.catalog.queries() {
            let Some(origin) = snapshot.queries.get(&*query.id) else { continue };
            let is_paused = snapshot.catalog.is_paused(&query.id);
            let mode = snapshot.catalog.run_mode(&query.id);
            match running.get(&query.id) {
                Some(running) => running.update(query, origin, mode, is_paused),
                None => {
                    let previous = ending.iter().rfind(|it| it.id == query.id).cloned();
                    let started =
                        Running::start(server, (query, origin), mode, is_paused, previous);
                    running.insert(query.id.clone(), started);
                }
            }
        }
    }

    /// Waits until terminated queries are gone, and the query `id` runs or has failed.
    pub(crate) async fn settled(&self, id: Option<&str>, timeout: Duration) {
        let mut awaited = self.persistent.lock().ending.clone();
        awaited.extend(id.and_then(|id| self.get(id)));
        let settled = async {
            for query in awaited {
                query.settled().await;
            }
        };
        _ = tokio::time::timeout(timeout, settled).await;
    }

    pub(crate) async fn shut_down(&self) {
        self.transient.close_all();
        {
            let Persistent { running, ending, .. } = &mut *self.persistent.lock();
            running.values().for_each(|query| query.shut_down());
            ending.extend(std::mem::take(running).into_values());
        }
        self.settled(None, SHUTDOWN_TIMEOUT).await;
    }
}

//! The logical time that the materialized views of a service share. `crates/sql/README.md` has the
//! invariants.

mod alarms;
mod commits;
mod cutter;
mod epoch;
mod feed;
mod inputs;
mod log;
mod marks;
mod sequencer;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use client_core::Header;
use env::Instant;
use parking_lot::Mutex;
use sql::QueryDefinition;
use system_topics::commit_marks::EPOCH_HEADER;
use tokio::sync::{broadcast, watch};

pub(crate) use self::commits::Commits;
pub(crate) use self::epoch::Epoch;
pub(crate) use self::feed::{feed, progress};
use self::log::Log;
pub(crate) use self::marks::commit_header;
use crate::server::Server;
use crate::tables::on_workers;

const REPORT_AFTER: Duration = Duration::from_millis(cutter::REPORT_AFTER_MS.unsigned_abs());
const RETRY_MIN: Duration = Duration::from_millis(50);
const RETRY_MAX: Duration = Duration::from_secs(2);
/// The epochs that wait for a view's feed while it is asking the brokers.
const UNREAD_MAX: usize = 64;

/// The epochs as one server knows them.
pub(crate) struct Epochs {
    latest: watch::Sender<Option<Arc<Epoch>>>,
    all: broadcast::Sender<Arc<Epoch>>,
    status: Mutex<Status>,
}

#[derive(Default)]
struct Status {
    /// Since when the sequencer fails, and its last error.
    error: Option<(Instant, String)>,
    /// By topic.
    waits: BTreeMap<String, String>,
    /// The topics of which views have applied an incomplete transaction.
    incomplete: BTreeSet<String>,
}

impl Default for Epochs {
    fn default() -> Self {
        let (latest, all) = (watch::Sender::new(None), broadcast::Sender::new(UNREAD_MAX));
        Self { latest, all, status: Mutex::default() }
    }
}

impl Epochs {
    fn announce(&self, epoch: &Arc<Epoch>) {
        let known = self.latest.borrow().as_ref().map_or(0, |it| it.time);
        if epoch.time > known {
            self.latest.send_replace(Some(Arc::clone(epoch)));
            // No view may be running here.
            _ = self.all.send(Arc::clone(epoch));
        }
    }

    fn clear_obstacles(&self) {
        let mut status = self.status.lock();
        status.error = None;
        status.waits.clear();
    }
}

pub(crate) fn latest(server: &Server) -> Option<Arc<Epoch>> {
    server.epochs.latest.borrow().clone()
}

pub(crate) fn subscribe(server: &Server) -> watch::Receiver<Option<Arc<Epoch>>> {
    server.epochs.latest.subscribe()
}

/// Returns the header that puts a record of a view's topic into the view's next epoch.
pub(crate) fn next_label(server: &Server) -> Header {
    let time = latest(server).map_or(0, |it| it.time) + 1;
    Header { key: EPOCH_HEADER.into(), value: Some(time.to_string().into()) }
}

/// Returns why a view has long had no epoch for its input, if this server knows.
pub(crate) fn obstacle(server: &Server, query: &QueryDefinition) -> Option<String> {
    let status = query.has_epochs().then(|| server.epochs.status.lock())?;
    if let Some((since, error)) = &status.error
        && server.env.now() >= *since + REPORT_AFTER
    {
        return Some(format!("the commits of its inputs cannot be sequenced: {error}"));
    }
    let (topic, what) =
        query.sources.iter().find_map(|it| status.waits.get_key_value(&it.topic))?;
    Some(format!("topic {topic} is waiting for {what}"))
}

/// Returns a warning if a view may have shown a part of a database transaction.
pub(crate) fn warning(server: &Server, query: &QueryDefinition) -> Option<String> {
    let status = query.has_epochs().then(|| server.epochs.status.lock())?;
    let topic = query.sources.iter().find_map(|it| status.incomplete.get(&it.topic))?;
    Some(format!(
        "it has applied a database transaction of topic {topic} that lacked events or its END record. \
         The connector must not filter events or rename its topics, and has to be allowed to \
         create and write its transaction topic"
    ))
}

/// Follows and writes the epochs while a view has them. Never returns.
pub(crate) async fn run(server: &Arc<Server>) {
    let mut snapshots = server.commands.subscribe();
    loop {
        let has_views = server.commands.is_replayed()
            && server.commands.snapshot().catalog.queries().any(|it| it.has_epochs());
        if !has_views || server.check_running().is_err() {
            server.epochs.clear_obstacles();
            _ = snapshots.changed().await;
            continue;
        }
        let own = Arc::clone(server);
        let work = async move {
            let log = Box::pin(Log::open(&own)).await?;
            tokio::select! {
                biased;
                _ = own.session_ended(&own.own) => Ok(()),
                result = Box::pin(log.follow(&own)) => result,
                result = Box::pin(sequencer::run(&own, &log)) => result,
            }
        };
        let Err(error) = on_workers(server, Box::pin(work)).await else { continue };
        let now = server.env.now();
        let (since, known) = server.epochs.status.lock().error.clone().unzip();
        if known.as_ref() != Some(&error.message) {
            tracing::info!("the epochs of materialized views are retried: {}", error.message);
        }
        let since = since.unwrap_or(now);
        server.epochs.status.lock().error = Some((since, error.message));
        server.env.sleep(now.saturating_duration_since(since).clamp(RETRY_MIN, RETRY_MAX)).await;
    }
}

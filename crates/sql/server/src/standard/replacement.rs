//! Takes the replacement of a materialized view through its [`Phase`]s.
//!
//! Every server does this beside the new query. A step asks only the brokers and can be repeated, and
//! the first server that completes it appends the command which ends the phase.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use client_core::{Admin, BoxFuture, Error as ClientError, Isolation};
use sql::{Catalog, Phase, QueryDefinition};
use sql_scalar::{Error, code};
use wire::offset_spec::LATEST;
use wire::{ErrorCode, Str};

use super::Severity;
use super::progress::NOTICE_INTERVAL;
use crate::commands::{Action, Entry};
use crate::error::{ApiError, Result};
use crate::facts;
use crate::queries::{Running, offsets};
use crate::server::Server;
use crate::session::Session;
use crate::statements::record_drops;

const POLL_INTERVAL: Duration = Duration::from_millis(100);
const RETRY_INTERVAL: Duration = Duration::from_secs(1);
/// The other servers leave the difference to the first for at least this long.
const TAKEOVER_WAIT_MS: u64 = 10_000;
/// A failed attempt to write it is followed by a pause of this many times its duration, so that the
/// server which has fenced it can finish.
const BACKOFF_FACTOR: u32 = 3;
const CANCEL: &str = "ALTER MATERIALIZED VIEW ... CANCEL REPLACE ends it";

/// What a replacement is doing on this server.
#[derive(Clone)]
pub(crate) struct Step {
    pub(crate) text: String,
    pub(crate) is_retrying: bool,
}

struct Driver<'a> {
    server: &'a Arc<Server>,
    running: &'a Running,
}

/// Returns once the query replaces no other.
pub(crate) fn drive_replacement<'a>(
    server: &'a Arc<Server>,
    running: &'a Running,
) -> BoxFuture<'a, ()> {
    Box::pin(async move {
        let (driver, id, mut pause) = (Driver { server, running }, &running.id, None);
        loop {
            let snapshot = server.commands.snapshot();
            let Some((phase, query)) = snapshot.catalog.phase(id).zip(snapshot.catalog.query(id))
            else {
                break;
            };
            let wait = pause.take().unwrap_or_else(|| driver.first_wait(phase));
            let began = server.env.now() + wait;
            let has_moved = |it: &Catalog| it.phase(id) != Some(phase);
            let result = tokio::select! {
                biased;
                () = server.await_catalog(&has_moved) => continue,
                result = Box::pin(driver.step(&snapshot.catalog, query, phase, wait)) => result,
            };
            let ended = match result {
                Ok(()) => Box::pin(driver.end(phase)).await,
                Err(error) => Err(error),
            };
            pause = match ended {
                Ok(is_first) => is_first.then_some(Duration::ZERO),
                Err(error) => {
                    tracing::debug!("the replacement by query {id} will be retried: {error}");
                    *running.step.lock() = Some(Step { text: error.message, is_retrying: true });
                    let factor = if phase == Phase::Writing { BACKOFF_FACTOR } else { 0 };
                    Some(
                        RETRY_INTERVAL + server.env.now().saturating_duration_since(began) * factor,
                    )
                }
            };
        }
        *running.step.lock() = None;
    })
}

impl Driver<'_> {
    fn report(&self, text: &str) {
        *self.running.step.lock() = Some(Step { text: text.to_owned(), is_retrying: false });
    }

    /// For a phase that this server has not begun.
    fn first_wait(&self, phase: Phase) -> Duration {
        if phase != Phase::Writing {
            return Duration::ZERO;
        }
        self.report("waiting for the server that writes the difference to the view's topic");
        Duration::from_millis(TAKEOVER_WAIT_MS + self.server.env.random().below(TAKEOVER_WAIT_MS))
    }

    async fn step(
        &self,
        catalog: &Catalog,
        query: &QueryDefinition,
        phase: Phase,
        wait: Duration,
    ) -> Result<()> {
        let server = self.server;
        server.env.sleep(wait).await;
        let mut session = Session::new(server, Arc::clone(&server.own));
        session.wait_max = None;
        if phase == Phase::Building {
            self.report("building the state that replaces the view");
            Box::pin(session.catch_up(query)).await?;
            while !self.has_committed(query).await? {
                server.env.sleep(POLL_INTERVAL).await;
            }
        } else if let Some(old) =
            catalog.replaced_view(&query.id).and_then(|it| it.query_id.as_ref())
        {
            self.await_closed(old).await?;
            self.report("catching up with the view that it replaces");
        }
        if phase != Phase::Writing {
            // While building, this second round leaves little for the time when the view stands still.
            Box::pin(session.catch_up(query)).await?;
            // With a failing row, the new state lacks all that has followed it.
            let Some(view) = &query.sink else { return Ok(()) };
            return Box::pin(session.check_rows(view, query)).await;
        }
        self.await_closed(&query.id).await?;
        self.report("writing the difference to the view's topic");
        crate::tables::write_difference(server, query.plan()?).await
    }

    /// Even without input a view can have rows, which come from its first commit.
    async fn has_committed(&self, query: &QueryDefinition) -> Result<bool> {
        let (cluster, group) = (&self.server.own.cluster, self.server.config.group_of(&query.id));
        let changelog = crate::tables::view_changelog(&group);
        if facts::layout(cluster, &changelog).await?.is_none() {
            return Ok(false);
        }
        let first = BTreeMap::from([((Str::copy_from(&changelog), 0), ())]);
        let ends = Box::pin(offsets(cluster, &first, (LATEST, Isolation::ReadCommitted))).await?;
        Ok(ends.iter().any(|end| *end > 0))
    }

    /// A server that is no longer a member of a query's group cannot commit its offsets.
    async fn await_closed(&self, id: &str) -> Result<()> {
        let admin = Admin::new(&self.server.own.cluster);
        let group = Str::copy_from(&self.server.config.group_of(id));
        self.report(&format!(
            "waiting until all servers have closed query {id}; if this lasts, upgrade older servers"
        ));
        loop {
            let streams = admin.describe_streams_group(&group).await.map(|it| it.members.len());
            let classic = admin.describe_classic_group(&group).await.map(|it| it.members.len());
            if members(streams)? + members(classic)? == 0 {
                return Ok(());
            }
            self.server.env.sleep(POLL_INTERVAL).await;
        }
    }

    /// Returns false if another server was first.
    async fn end(&self, phase: Phase) -> Result<bool> {
        let (server, id) = (self.server, self.running.id.as_str());
        loop {
            let snapshot = server.commands.latest().await?;
            server.commands.check()?;
            let Some(command) = snapshot.catalog.end_phase(id, phase)? else { return Ok(false) };
            let mut after = snapshot.catalog.clone();
            after.apply(&command, &server.host)?;
            let (name, action) =
                (format!("query/`{id}`/replace"), Action::Statement(Box::new(command)));
            let mut entry = Entry::new(snapshot.version, server.env.random().u64(), &name, action);
            if let Some(origin) = snapshot.queries.get(id) {
                entry.set_owner(origin.user.clone());
                entry.address = origin.address;
                entry.properties.clone_from(&origin.properties);
            }
            record_drops(server, &mut entry, &snapshot.catalog, &after, &[]).await?;
            if server.commands.append(&entry, snapshot.generation).await?.is_some() {
                tracing::info!("the replacement by query {id} has ended its phase {phase:?}");
                return Ok(true);
            }
        }
    }
}

/// A group has one of two protocols, and older brokers know only the classic one.
fn members(described: Result<usize, ClientError>) -> Result<usize> {
    match described {
        Err(
            ClientError::Refused {
                code: ErrorCode::GroupIdNotFound | ErrorCode::UnsupportedVersion,
                ..
            }
            | ClientError::Unsupported(_),
        ) => Ok(0),
        other => Ok(other?),
    }
}

impl Server {
    /// A read can wait through the switch of its view, and then has only the topic.
    pub(super) fn has_store(&self, query_id: &str) -> bool {
        let catalog = &self.commands.snapshot().catalog;
        catalog.query(query_id).is_some() && !catalog.is_held(query_id)
    }

    async fn await_catalog(&self, test: &(dyn Fn(&Catalog) -> bool + Sync)) {
        let mut snapshots = self.commands.subscribe();
        while !test(&self.commands.snapshot().catalog) {
            _ = snapshots.changed().await;
        }
    }
}

fn stopped(message: String) -> ApiError {
    Error::new(code::OBJECT_NOT_IN_PREREQUISITE_STATE, message).into()
}

impl Session {
    /// Waits until a query has replaced its view, if it is to. The replacement does not need the session.
    pub(super) async fn await_replacement(&self, id: &str) -> Result<()> {
        let (server, began) = (&self.server, self.server.env.now());
        let has_ended = |it: &Catalog| it.phase(id).is_none();
        if has_ended(&server.commands.snapshot().catalog) {
            return Ok(());
        }
        let rest =
            format!("query {id} goes on replacing the view without this statement; {CANCEL}");
        while tokio::time::timeout(NOTICE_INTERVAL, server.await_catalog(&has_ended)).await.is_err()
        {
            server.check_running()?;
            let (snapshot, running) = (server.commands.snapshot(), server.queries.get(id));
            let Some((query, running)) = snapshot.catalog.query(id).zip(running) else { continue };
            let mut reason = self.stoppage(query).await;
            // Until it has caught up, a row may fail that a later record corrects.
            let is_retrying = running.step.lock().as_ref().is_some_and(|it| it.is_retrying);
            if let Some(view) = query.sink.as_ref().filter(|_| is_retrying && reason.is_none()) {
                reason = Box::pin(self.row_failure(view, query)).await;
            }
            if let Some(reason) = reason {
                return Err(stopped(format!(
                    "{reason}. The replacement is still pending; {CANCEL}"
                )));
            }
            let waited = server.env.now().saturating_duration_since(began);
            if self.wait_max.is_some_and(|limit| waited >= limit) {
                self.notices.push(Severity::Warning, rest);
                return Ok(());
            }
            if waited < NOTICE_INTERVAL * 2 {
                self.notices.push(Severity::Notice, rest.clone());
            }
            let step = running.step.lock().clone().map(|it| it.text).unwrap_or_default();
            let lag = running.report(server).lag();
            self.notices.push(Severity::Notice, format!("{step} (lag on this server: {lag})"));
        }
        if server.commands.snapshot().catalog.query(id).is_none() {
            return Err(stopped("the replacement was cancelled".to_owned()));
        }
        server.reconcile();
        server.queries.settled(Some(id), server.config.command_timeout).await;
        Ok(())
    }

    /// Waits for a query to catch up, or for the one that replaces it meanwhile.
    pub(super) async fn catch_up_or_successor(&self, query: &QueryDefinition) -> Result<()> {
        let result = Box::pin(self.catch_up(query)).await;
        let (snapshot, topic) =
            (self.server.commands.snapshot(), query.result().map(|it| &it.topic));
        if result.is_ok() || snapshot.catalog.query(&query.id).is_some() {
            return result;
        }
        let successor = snapshot.catalog.queries().find(|it| {
            it.sink.as_ref().is_some_and(|it| it.is_materialized_view() && Some(&it.topic) == topic)
        });
        let Some(successor) = successor else { return result };
        Box::pin(self.catch_up(successor)).await
    }
}

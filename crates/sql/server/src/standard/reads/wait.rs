//! What a query waits for before its inputs have one logical time.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use client_core::Isolation::{ReadCommitted, ReadUncommitted};
use sql::Source;

use super::position::{Ends, Position, Turn, list, list_one, reaches, writer};
use crate::epochs::{self, Commits};
use crate::error::ApiError;
use crate::queries::Bound;
use crate::session::Session;
use crate::standard::progress::{PAUSE_MAX, Pace};

/// Longer than another server takes to continue the epochs.
const EPOCH_TIMEOUT: Duration = Duration::from_secs(10);
/// Longer than a statement takes to commit. Another producer's transaction may last for minutes.
const COMMIT_TIMEOUT: Duration = Duration::from_secs(3);

pub(super) enum Stop {
    /// There is no common time until somebody acts, for this reason.
    Stalled(String),
    Failed(ApiError),
}

impl From<ApiError> for Stop {
    fn from(error: ApiError) -> Self {
        Self::Failed(error)
    }
}

pub(super) struct Wait<'a> {
    session: &'a Session,
    pace: Pace,
}

impl<'a> Wait<'a> {
    pub(super) fn new(session: &'a Session) -> Self {
        Self { session, pace: Pace::new(session) }
    }

    /// Gives a view time, unless it has stopped.
    pub(super) async fn pause(&mut self, view: &Source, reason: &str) -> Result<(), Stop> {
        let session = self.session;
        let snapshot = session.server.commands.snapshot();
        session.server.check_running()?;
        for query in snapshot.catalog.upstream(view) {
            if let Some(stoppage) = Box::pin(session.stoppage_with_remedy(&query)).await {
                return Err(Stop::Stalled(stoppage));
            }
        }
        if self.pace.is_notice_due(session) {
            Box::pin(session.check_not_stalled(view)).await?;
            let message = format!("waiting for the view in topic {}: {reason}", view.topic);
            self.pace.tell(session, message)?;
        }
        self.pace.sleep(session).await;
        Ok(())
    }

    /// Returns the first epoch that [covers](Position::covers) these.
    pub(super) async fn epoch(
        &self,
        views: &BTreeMap<String, i64>,
        ends: &Ends,
    ) -> Result<Position, Stop> {
        let server = &self.session.server;
        let (mut epochs, deadline) = (epochs::subscribe(server), server.env.now() + EPOCH_TIMEOUT);
        loop {
            let position = Position::latest(server);
            if position.covers(views, ends) {
                return Ok(position);
            }
            let left = deadline.saturating_duration_since(server.env.now());
            if !matches!(tokio::time::timeout(left, epochs.changed()).await, Ok(Ok(()))) {
                let reason = "the views have not been given the last commits; see their jobs";
                return Err(Stop::Stalled(reason.to_owned()));
            }
        }
    }

    /// Returns ends of tables that split no commit, and have all that was committed before the call.
    /// `stable` has last stable offsets from before it.
    pub(super) async fn tables(&self, tables: &[Arc<Source>], stable: &Ends) -> Result<Ends, Stop> {
        let server = &self.session.server;
        let high = list(server, tables, ReadUncommitted).await?;
        // Then no transaction was open between the two listings.
        if high.iter().all(|(topic, ends)| stable.get(topic) == Some(ends)) {
            return Ok(high);
        }
        let mut commits = Box::pin(Commits::open(server, tables)).await?;
        let deadline = server.env.now() + COMMIT_TIMEOUT;
        while server.env.now() < deadline {
            if let Some(ends) = Box::pin(commits.cut(server)).await? {
                return Ok(ends);
            }
            commits.wait(PAUSE_MAX).await?;
        }
        Err(Stop::Stalled("a table has an open transaction or an unavailable partition".to_owned()))
    }

    /// Waits until a view's topic has an epoch. Returns `None` if it never will, because the view has
    /// skipped that or was replaced.
    pub(super) async fn turn(
        &mut self,
        view: &Arc<Source>,
        turn: &Turn,
    ) -> Result<Option<Bound>, Stop> {
        let session = self.session;
        loop {
            let snapshot = session.server.commands.snapshot();
            let progress = Box::pin(epochs::progress(&session.server, &turn.query_id)).await?;
            if progress.exact_since > turn.epoch {
                return Ok(None);
            }
            if progress.done >= turn.epoch {
                return self.committed(view, turn.epoch).await.map(Some);
            }
            if writer(&snapshot.catalog, view).is_none_or(|it| it.id != turn.query_id) {
                return Ok(None);
            }
            self.pause(view, "it is behind the time of the query").await?;
        }
    }

    /// Returns the stable bound of an epoch that a view has committed. The markers of that commit may
    /// reach its topic after its group.
    pub(super) async fn committed(
        &mut self,
        view: &Arc<Source>,
        epoch: i64,
    ) -> Result<Bound, Stop> {
        let session = self.session;
        let snapshot = session.server.commands.snapshot();
        // Then its query is closed, and a long transaction may be writing the difference.
        let is_held =
            writer(&snapshot.catalog, view).is_some_and(|it| snapshot.catalog.is_held(&it.id));
        let isolation = if is_held { ReadCommitted } else { ReadUncommitted };
        let ends = list_one(&session.server, view, isolation).await?;
        while !reaches(&list_one(&session.server, view, ReadCommitted).await?, &ends) {
            self.pause(view, "its topic has an open transaction").await?;
        }
        Ok(Bound { ends, epoch: Some(epoch) })
    }
}

//! Brings the inputs of a query to one logical time.
//!
//! Stores have no old versions. So a snapshot of each is taken first, then a time after all these copies
//! is chosen, and each copy is rolled forward from its topic. Writes cannot starve that.

use std::collections::BTreeMap;
use std::sync::Arc;

use client_core::Isolation::ReadCommitted;
use sql::standard::{QueryInput, QueryPlan};
use sql::{PullPlan, Source};
use sql_scalar::{Error, code};

use super::origin::{Origin, StoreRows};
use super::position::{Ends, Position, is_table, list, list_one, reaches, writer};
use super::wait::{Stop, Wait};
use crate::epochs;
use crate::error::ApiError;
use crate::queries::Bound;
use crate::session::Session;
use crate::standard::captured::need_history;
use crate::tables::{self, TableRows};

/// The rows of a look-up may take one part in this many of a query's memory, and so may the changes
/// to all copies. With more changes, an input is read from its topic.
const COPY_PARTS: usize = 8;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Purpose {
    Read,
    /// The statement keeps others from writing the table that it changes.
    Write,
}

struct Inputs<'a> {
    session: &'a Session,
    plan: &'a QueryPlan,
    /// As the inputs of the plan.
    origins: Vec<Origin>,
    /// The query's memory that the copies leave.
    room: usize,
    wait: Wait<'a>,
}

/// Returns the origin of each input, and the memory that is left for the query.
pub(crate) async fn open(
    session: &Session,
    plan: &QueryPlan,
    purpose: Purpose,
) -> Result<(Vec<Origin>, usize), ApiError> {
    let (room, wait) = (plan.bytes_max, Wait::new(session));
    let mut inputs = Inputs { session, plan, origins: Vec::new(), room, wait };
    let outcome = match &session.snapshot {
        _ if plan.inputs.is_empty() => Ok(()),
        None => Box::pin(inputs.read_committed(purpose)).await,
        Some(block) => match block.get() {
            Some(position) => Box::pin(inputs.repeat(position)).await,
            None => Box::pin(inputs.begin_block()).await.map(|position| _ = block.set(position)),
        },
    };
    match outcome {
        Ok(()) => Ok((inputs.origins, inputs.room)),
        Err(Stop::Failed(error)) => Err(error),
        Err(Stop::Stalled(reason)) => Err(different_times(&reason)),
    }
}

pub(crate) fn different_times(reason: &str) -> ApiError {
    let message = format!("the rows would be of different times: {reason}");
    let error = Error::new(code::OBJECT_NOT_IN_PREREQUISITE_STATE, message);
    error.with_hint("Run the query again once that has ended.").into()
}

fn snapshot_lost(source: &Source) -> Stop {
    let message = format!("topic {} does not have the snapshot of this transaction", source.topic);
    let error = Error::new(code::SERIALIZATION_FAILURE, message);
    Stop::Failed(error.with_hint("The transaction might succeed if retried.").into())
}

impl Inputs<'_> {
    /// The ID of the query that writes an input in epochs.
    fn writer(&self, input: &QueryInput) -> Option<String> {
        let snapshot = self.session.server.commands.snapshot();
        writer(&snapshot.catalog, &input.source).map(|it| it.id.clone())
    }

    fn is_table(&self, source: &Source) -> bool {
        let session = self.session;
        let snapshot = session.drafted().unwrap_or_else(|| session.server.commands.snapshot());
        is_table(&snapshot.catalog, source) && !session.is_uncreated(&source.topic)
    }

    /// One row is never half changed.
    fn is_one_row(&self) -> bool {
        self.session.snapshot.is_none()
            && matches!(&self.plan.inputs[..], [it] if it.keys.as_ref().is_some_and(|it| it.len() < 2))
    }

    /// Whether an input is read from a store that needs no change for an epoch.
    fn is_stored_at(&self, index: usize, epoch: i64) -> bool {
        matches!(&self.origins[index], Origin::Store(it) if it.epoch().is_none_or(|it| it == epoch))
    }

    /// Takes what the stores have now. Returns a view that is in the middle of a change.
    async fn copy(&mut self) -> Result<Option<Arc<Source>>, Stop> {
        let (session, plan, mut changing) = (self.session, self.plan, None);
        (self.origins, self.room) = (Vec::new(), plan.bytes_max);
        for input in &plan.inputs {
            let (source, keys) = (&input.source, input.keys.as_deref());
            if session.is_uncreated(&source.topic) {
                self.origins.push(Origin::Table(TableRows::empty()));
                continue;
            }
            let stored = Box::pin(StoreRows::open(session, input)).await?;
            let origin = if let Some(rows) = stored {
                if rows.epoch() == Some(PullPlan::BETWEEN_EPOCHS) {
                    changing = Some(Arc::clone(source));
                }
                Origin::Store(rows)
            } else if !input.needs_history
                && (self.is_one_row() || self.writer(input).is_none())
                && let Some((rows, bytes)) =
                    Box::pin(tables::open(session, source, keys, self.room / COPY_PARTS)).await?
            {
                self.room -= bytes;
                Origin::Table(rows)
            } else {
                Origin::Topic(None)
            };
            self.origins.push(origin);
        }
        Ok(changing)
    }

    async fn copy_whole(&mut self) -> Result<(), Stop> {
        while let Some(view) = self.copy().await?
            && !self.is_one_row()
        {
            self.wait.pause(&view, "it is writing a large change").await?;
        }
        Ok(())
    }

    /// Asks no broker for one store, nor for several that are at the last epoch.
    async fn read_committed(&mut self, purpose: Purpose) -> Result<(), Stop> {
        let (session, plan) = (self.session, self.plan);
        let has_tables = plan.inputs.iter().any(|it| self.is_table(&it.source));
        if let [input] = &plan.inputs[..]
            && (!has_tables || purpose == Purpose::Write || self.is_one_row())
        {
            self.copy_whole().await?;
            if matches!(self.origins[0], Origin::Topic(_))
                && let Some(id) = self.writer(input)
            {
                let done = Box::pin(epochs::progress(&session.server, &id)).await?.done;
                if done > 0 {
                    let bound = Box::pin(self.wait.committed(&input.source, done)).await?;
                    self.origins[0] = Origin::Topic(Some(bound));
                }
            }
            return Ok(());
        }
        let views: Vec<_> =
            (0..plan.inputs.len()).filter(|at| self.writer(&plan.inputs[*at]).is_some()).collect();
        if views.is_empty() && !has_tables || plan.inputs.iter().all(|it| it.pull.is_some()) {
            self.copy_whole().await?;
            let turns = Position::latest(&session.server).turns;
            let is_current = |at: &usize| {
                let turn = turns.get(&plan.inputs[*at].source.topic);
                turn.is_some_and(|it| self.is_stored_at(*at, it.epoch))
            };
            if views.iter().all(is_current) {
                return Ok(());
            }
        }
        Box::pin(self.align()).await.map(drop)
    }

    /// Reads at a position that has every relation, for the first query of a transaction block.
    async fn begin_block(&mut self) -> Result<Position, Stop> {
        let server = &self.session.server;
        let table_versions = Box::pin(server.table_versions()).await.map_err(ApiError::from)?;
        let mut position = Position { table_versions, ..Box::pin(self.align()).await? };
        let is_unaligned = |it: &QueryInput| {
            let topic = &it.source.topic;
            !position.ends.contains_key(topic) && !position.turns.contains_key(topic)
        };
        let has_unaligned = self.plan.inputs.iter().any(is_unaligned);
        Box::pin(position.add_other_topics(server)).await?;
        // Their copies are from before the ends that they now have.
        if has_unaligned {
            Box::pin(self.repeat(&position)).await?;
        }
        Ok(position)
    }

    /// The position of a transaction block also has the tables that it may read later.
    async fn align(&mut self) -> Result<Position, Stop> {
        let (session, plan) = (self.session, self.plan);
        let mut sources: Vec<_> = plan.inputs.iter().map(|it| Arc::clone(&it.source)).collect();
        if session.snapshot.is_some() {
            let snapshot = session.server.commands.snapshot();
            let is_other = |topic: &str| plan.inputs.iter().all(|it| it.source.topic != topic);
            let others =
                snapshot.catalog.sources().filter(|it| self.is_table(it) && is_other(&it.topic));
            sources.extend(others.cloned());
        }
        loop {
            let starts = list(&session.server, &sources, ReadCommitted).await?;
            self.copy_whole().await?;
            let position = Box::pin(self.choose(&sources, &starts)).await?;
            match Box::pin(self.roll_forward(&position, &starts)).await? {
                None => return Ok(position),
                Some(view) => self.wait.pause(&view, "it is catching up").await?,
            }
        }
    }

    /// Chooses a time that no copy is ahead of.
    async fn choose(&mut self, sources: &[Arc<Source>], starts: &Ends) -> Result<Position, Stop> {
        let (session, plan, mut views) = (self.session, self.plan, BTreeMap::new());
        for (index, input) in plan.inputs.iter().enumerate() {
            let Some(id) = self.writer(input) else { continue };
            let epoch = match &self.origins[index] {
                Origin::Store(rows) => rows.epoch().unwrap_or(0),
                _ => Box::pin(epochs::progress(&session.server, &id)).await?.done,
            };
            views.insert(input.source.topic.clone(), epoch);
        }
        let (mut rest, mut position) = (sources.to_vec(), Position::default());
        rest.retain(|it| !views.contains_key(&it.topic));
        if !views.is_empty() || session.snapshot.is_some() {
            let ends = list(&session.server, &rest, ReadCommitted).await?;
            position = self.wait.epoch(&views, &ends).await?;
        }
        rest.retain(|it| {
            self.is_table(it)
                && starts.contains_key(&it.topic)
                && !position.ends.contains_key(&it.topic)
        });
        // The last stable offset of a single partition splits no commit.
        let partitions: usize =
            rest.iter().filter_map(|it| starts.get(&it.topic)).map(Vec::len).sum();
        if partitions > 1 || session.snapshot.is_some() {
            position.ends.extend(Box::pin(self.wait.tables(&rest, starts)).await?);
        }
        Ok(position)
    }

    /// The copies have all before `starts`. Returns a view that does not have the position.
    async fn roll_forward(
        &mut self,
        to: &Position,
        starts: &Ends,
    ) -> Result<Option<Arc<Source>>, Stop> {
        let (session, plan) = (self.session, self.plan);
        let room = self.room / COPY_PARTS / plan.inputs.len();
        for (index, input) in plan.inputs.iter().enumerate() {
            let (source, keys) = (&input.source, input.keys.as_deref());
            let is_stored = matches!(self.origins[index], Origin::Store(_));
            let bound = match (to.turns.get(&source.topic), to.ends.get(&source.topic)) {
                _ if session.is_uncreated(&source.topic) => continue,
                (Some(turn), _) if self.is_stored_at(index, turn.epoch) => continue,
                (Some(turn), _) if source.is_materialized_view() => {
                    match Box::pin(self.wait.turn(source, turn)).await? {
                        Some(bound) => bound,
                        None => return Ok(Some(Arc::clone(source))),
                    }
                }
                (None, Some(ends)) if !is_stored => Bound { ends: ends.clone(), epoch: None },
                _ => continue,
            };
            let changes = match starts.get(&source.topic) {
                Some(starts) if !matches!(self.origins[index], Origin::Topic(_)) => {
                    Box::pin(tables::tail(&session.server, source, keys, starts, &bound, room))
                        .await?
                }
                _ => None,
            };
            let is_rolled = match (&mut self.origins[index], changes) {
                (Origin::Store(rows), Some(changes)) => {
                    rows.apply(changes);
                    true
                }
                (Origin::Table(rows), Some(changes)) if !need_history(source, &changes) => {
                    rows.apply(changes);
                    true
                }
                _ => false,
            };
            if !is_rolled {
                self.origins[index] = Origin::Topic(Some(bound));
            }
        }
        Ok(None)
    }

    /// Reads at the position of a transaction block. What has changed since is read from its topic.
    async fn repeat(&mut self, at: &Position) -> Result<(), Stop> {
        let (session, plan) = (self.session, self.plan);
        self.copy().await?;
        for (index, QueryInput { source, .. }) in plan.inputs.iter().enumerate() {
            if session.is_uncreated(&source.topic) {
                continue;
            }
            let bound = if let Some(turn) = at.turns.get(&source.topic) {
                if source.query_id.as_deref().is_some_and(|id| id != turn.query_id) {
                    return Err(snapshot_lost(source));
                }
                if self.is_stored_at(index, turn.epoch) {
                    continue;
                }
                Box::pin(self.wait.turn(source, turn)).await?
            } else if let Some(ends) = at.ends.get(&source.topic) {
                let now = list_one(&session.server, source, ReadCommitted).await?;
                if now == *ends && matches!(self.origins[index], Origin::Table(_)) {
                    continue;
                }
                reaches(&now, ends).then(|| Bound { ends: ends.clone(), epoch: None })
            } else if self.is_table(source) {
                // It was created later, and so has no rows yet, as in PostgreSQL.
                self.origins[index] = Origin::Table(TableRows::empty());
                continue;
            } else {
                None
            };
            self.origins[index] = Origin::Topic(Some(bound.ok_or_else(|| snapshot_lost(source))?));
        }
        Ok(())
    }
}

//! Commits the rows and the deferred definitions of a transaction.
//!
//! The rows are one Kafka transaction, and each definition is a command. So everything is checked again
//! before the first of them, and only an outage or a rival's command can end the commit in its middle.

use std::collections::BTreeMap;
use std::sync::Arc;

use client_core::BoxFuture;
use sql_scalar::{Error, code};

use super::draft::{Deferred, Draft, Step};
use crate::commands::Accepted;
use crate::error::{ApiError, Result};
use crate::session::Session;
use crate::statements::{Definition, audit};
use crate::tables::{self, Pending};

/// What the statements of a committed transaction would have waited for.
#[derive(Default)]
pub(crate) struct Awaited {
    /// The IDs of the queries that it has started, which may be replacing views.
    queries: Vec<String>,
    /// The topics of views.
    refreshed: Vec<String>,
}

impl Awaited {
    pub(crate) fn is_empty(&self) -> bool {
        self.queries.is_empty() && self.refreshed.is_empty()
    }

    pub(crate) async fn wait(&self, session: &Session) -> Result<()> {
        for id in &self.queries {
            Box::pin(session.await_replacement(id)).await?;
        }
        for topic in &self.refreshed {
            let catalog = &session.server.commands.snapshot().catalog;
            let view = catalog.sources().find(|it| it.query_id.is_some() && it.topic == *topic);
            if let Some(view) = view.cloned() {
                Box::pin(session.refresh(catalog, &view)).await?;
            }
        }
        Ok(())
    }
}

impl Draft {
    /// Such a commit must not be cancelled.
    pub(crate) fn has_definitions(&self) -> bool {
        !self.steps.is_empty()
    }
}

/// Whether a commit that has failed with this SQLSTATE may still have taken effect.
pub(crate) fn leaves_outcome_open(state: &str) -> bool {
    ["08", "40003", "57", "58", "XX"].iter().any(|class| state.starts_with(class))
}

/// The session must have left the transaction.
pub(crate) fn commit(session: &Session, pending: Pending) -> BoxFuture<'_, Result<Awaited>> {
    Box::pin(commit_all(session, pending))
}

async fn commit_all(session: &Session, mut pending: Pending) -> Result<Awaited> {
    let needs_definitions = pending.needs_definitions();
    let Draft { steps, refreshed, .. } = std::mem::take(&mut pending.draft);
    let mut awaited = Awaited { refreshed, ..Awaited::default() };
    let mut has_effect = false;
    if !steps.is_empty() {
        Box::pin(check_again(session, &steps)).await?;
    }
    if needs_definitions {
        Box::pin(tables::check_unchanged(session, &pending)).await?;
    } else {
        has_effect = pending.has_rows();
        Box::pin(tables::commit(session, std::mem::take(&mut pending))).await?;
    }
    let mut created = BTreeMap::new();
    for step in steps {
        let text = step.definition.call.parsed.text().to_owned();
        let accepted = match Box::pin(run(step.definition)).await {
            Err(error) if has_effect => return Err(partial(&text, &error)),
            outcome => outcome?,
        };
        has_effect = true;
        let Some(accepted) = accepted else { continue };
        awaited.queries.extend(accepted.query_id);
        if let Some((name, topic)) = step.created {
            let snapshot = session.server.commands.snapshot();
            let is_own =
                snapshot.sources.get(&*name).is_some_and(|it| it.created == accepted.offset);
            created.extend(
                snapshot.catalog.source(&name).filter(|_| is_own).map(|it| (topic, Arc::clone(it))),
            );
        }
    }
    let writing = Box::pin(tables::commit_to_created(session, pending, &created));
    writing.await.map_err(|error| partial("the write of its rows", &error))?;
    Ok(awaited)
}

/// Plans and checks the definitions against the newest catalog, where their names must still mean the
/// same relations.
async fn check_again(session: &Session, steps: &[Step]) -> Result<()> {
    let mut scratch = session.clone();
    let pending = Arc::clone(scratch.pending.insert(Arc::default()));
    scratch.notices = Arc::default();
    for step in steps {
        Box::pin(scratch.defer(step.definition.clone())).await?;
    }
    let again = std::mem::take(&mut pending.lock().draft.steps);
    if again.iter().flat_map(|it| &it.targets).eq(steps.iter().flat_map(|it| &it.targets)) {
        return Ok(());
    }
    let message = "could not serialize access due to a concurrent change of the catalog";
    let error = Error::new(code::SERIALIZATION_FAILURE, message);
    Err(error.with_hint("The transaction might succeed if retried.").into())
}

async fn run(Deferred { session, call, audited }: Deferred) -> Result<Option<Accepted>> {
    if let Some((action, resource)) = audited {
        audit::begin_standard(action, resource, call.parsed.text());
    }
    let outcome = session.run_definition(Definition::Standard(Box::new(call))).await;
    audit::finish(&outcome);
    outcome
}

fn partial(step: &str, cause: &ApiError) -> ApiError {
    let message = format!("the transaction is only partly committed: {}", cause.message);
    Error::new(code::STATEMENT_COMPLETION_UNKNOWN, message)
        .with_detail(format!("It has stopped at {step:.200}."))
        .with_hint("`ottla history` lists the definitions that have taken effect.")
        .into()
}

//! Runs the statements of one HTTP request as PostgreSQL runs those of one message.

use std::sync::Arc;

use client_core::BoxFuture;
use serde_json::{Value as Json, json};
use sql_binder::{Dialect, SessionCommand as C, Statement as S, TransactionMode};
use sql_scalar::{Error, code};
use sql_syntax::tokenize;

use crate::error::{ApiError, Result};
use crate::session::Session;
use crate::standard::http::{check_available, spans_requests};
use crate::standard::{Planned, columns, is_administration, is_definition, write_json};
use crate::statements::{run_script, tabular};

/// The JSON of all rows, which are sent only after the commit.
const ROW_BYTES_MAX: usize = 16 << 20;
/// The first words of the statements of ksqlDB's parser that change nothing but the session.
const HARMLESS: [&str; 6] = ["SHOW", "DESCRIBE", "EXPLAIN", "ASSERT", "SET", "UNSET"];

struct Script {
    session: Session,
    /// Whether `BEGIN` has run, so that only `COMMIT` commits.
    is_in_block: bool,
    /// The statements that a commit has ended.
    committed: usize,
    /// Whether the outcome of the last commit is unknown.
    is_uncertain: bool,
    room: usize,
    /// Of each statement that has run.
    entities: Vec<Json>,
}

/// Returns the `entities` of the statements that have ended for good, and the `error` that has kept the
/// others from that. It must not be cancelled.
pub(crate) async fn run_transaction(mut session: Session, statements: Vec<String>) -> Json {
    session.pending = Some(Arc::default());
    let mut script = Script {
        session,
        is_in_block: false,
        committed: 0,
        is_uncertain: false,
        room: ROW_BYTES_MAX,
        entities: Vec::new(),
    };
    let Err((index, mut error)) = Box::pin(script.run(&statements)).await else {
        return json!({"entities": script.entities});
    };
    if let Err(failed) = script.roll_back().await {
        script.is_uncertain = true;
        error.message = format!("{}\n{}", error.message, failed.message);
    }
    script.entities.truncate(script.committed);
    let failure = json!({
        "index": index,
        "message": error.message,
        "status": error.code.status(),
        "isRolledBack": !script.is_uncertain && script.committed < statements.len(),
    });
    json!({"entities": script.entities, "error": failure})
}

/// It acts on other systems or on running queries, which no rollback could undo.
fn is_irrevocable(text: &str) -> bool {
    let first = tokenize(text).next();
    is_administration(text) && !first.is_some_and(|first| HARMLESS.iter().any(|it| first.is(it)))
}

fn done(tag: &str) -> Json {
    crate::statements::entity("message", json!({"message": tag}))
}

/// Returns `None` for an empty statement.
fn bind<'a>(session: &'a Session, text: &'a str) -> BoxFuture<'a, Result<Option<Box<Planned>>>> {
    Box::pin(async move {
        session.server.commands.latest().await?;
        let Some(parsed) = sql_binder::parse(text, Dialect::Postgres)? else { return Ok(None) };
        session.bind(session.call_without_connection(parsed, "UTC").await?).await.map(Some)
    })
}

impl Script {
    /// An error comes with the index of its statement. That of the last commit has none.
    async fn run(&mut self, statements: &[String]) -> Result<(), (Option<usize>, ApiError)> {
        if let Some(index) = statements.iter().position(|it| is_irrevocable(it)) {
            let message = "this statement cannot run inside a transaction; run it by itself";
            return Err((Some(index), Error::new(code::ACTIVE_SQL_TRANSACTION, message).into()));
        }
        for (index, text) in statements.iter().enumerate() {
            match self.statement(text).await {
                Ok(entity) => self.entities.push(entity),
                Err(error) => {
                    let hinted: BoxFuture<'_, _> =
                        Box::pin(self.session.with_quoting_hint(text, error));
                    return Err((Some(index), hinted.await));
                }
            }
        }
        if self.is_in_block {
            return Err((None, spans_requests("BEGIN has no COMMIT").into()));
        }
        self.commit(statements.len()).await.map_err(|error| (None, error))
    }

    fn statement<'a>(&'a mut self, text: &'a str) -> BoxFuture<'a, Result<Json>> {
        Box::pin(async move {
            if is_administration(text) {
                let running: BoxFuture<'_, _> = Box::pin(run_script(&mut self.session, text));
                return Ok(running.await?.pop().unwrap_or_default());
            }
            let Some(planned) = bind(&self.session, text).await? else { return Ok(Json::Null) };
            match &planned.bound.statement {
                // A level of isolation or READ ONLY would need a session's settings.
                S::Session(C::Begin(TransactionMode { isolation: None, is_read_only: None })) => {
                    self.is_in_block = true;
                    Ok(done("BEGIN"))
                }
                S::Session(C::Commit) => {
                    self.commit(self.entities.len() + 1).await.map(|()| done("COMMIT"))
                }
                // As the first statement, it is meant for the writes of an earlier request.
                S::Session(C::Rollback) if !self.entities.is_empty() => {
                    self.roll_back().await.map(|()| done("ROLLBACK"))
                }
                S::Subscribe(..) => Err(Error::unsupported("SUBSCRIBE before a write").into()),
                statement => {
                    check_available(statement)?;
                    let reads_view = !is_definition(statement)
                        && planned.bound.scope.sources().iter().any(|it| it.is_materialized_view());
                    if (reads_view || matches!(statement, S::Refresh(_))) && !self.is_in_block {
                        self.session.write_to_creations().await?;
                    }
                    if matches!(statement, S::Query(_)) {
                        return Box::pin(self.query(planned)).await;
                    }
                    let running: BoxFuture<'_, _> = Box::pin(self.session.execute_bound(planned));
                    running.await
                }
            }
        })
    }

    async fn query(&mut self, planned: Box<Planned>) -> Result<Json> {
        let columns = columns(&planned.bound.statement).unwrap_or_default();
        let mut result = self.session.open(planned).await?;
        let mut rows = Vec::new();
        while let Some(batch) = result.next().await? {
            for row in batch {
                let mut json = b"[".to_vec();
                for (at, (value, (_, ty))) in row.values.iter().zip(&columns).enumerate() {
                    json.extend((at > 0).then_some(b','));
                    write_json(&mut json, value, ty);
                }
                json.push(b']');
                let message = "the queries of the transaction return more than 16 MiB; add a LIMIT, \
                               or put a query after the last COMMIT";
                let room = self.room.checked_sub(json.len());
                self.room =
                    room.ok_or_else(|| Error::new(code::PROGRAM_LIMIT_EXCEEDED, message))?;
                // As text, so that numbers keep their digits.
                rows.push(Json::from(String::from_utf8_lossy(&json)));
            }
        }
        let names = Vec::from_iter(columns.iter().map(|(name, _)| name.as_str()));
        let mut entity = tabular::rows(&names, rows);
        entity["@type"] = "query".into();
        entity["warnings"] = self.session.notices.take_warnings().into();
        Ok(entity)
    }

    /// Commits the first `count` statements, and begins another transaction.
    fn commit(&mut self, count: usize) -> BoxFuture<'_, Result<()>> {
        Box::pin(async move {
            let Some(transaction) = self.session.pending.take() else { return Ok(()) };
            let pending = transaction.lock().take();
            let awaited = match super::commit(&self.session, pending).await {
                Ok(awaited) => awaited,
                // What it has created may have its rows, so a rollback must not drop that.
                Err(error) if super::leaves_outcome_open(error.clone().into_sql().code) => {
                    self.is_uncertain = true;
                    return Err(error.context("The commit may or may not have taken effect"));
                }
                Err(error) => {
                    self.session.pending = Some(transaction);
                    return Err(error);
                }
            };
            self.committed = count;
            self.is_in_block = false;
            awaited.wait(&self.session).await?;
            self.session.pending = Some(Arc::default());
            Ok(())
        })
    }

    fn roll_back(&mut self) -> BoxFuture<'_, Result<()>> {
        Box::pin(async move {
            self.is_in_block = false;
            let Some(transaction) = self.session.pending.replace(Arc::default()) else {
                return Ok(());
            };
            let creations = transaction.lock().draft.creations.clone();
            Box::pin(creations.roll_back(&self.session, i64::MIN)).await
        })
    }
}

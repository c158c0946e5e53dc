//! The relations and schemas that a transaction has created at once, and that a rollback drops.

use std::sync::Arc;

use client_core::BoxFuture;
use sql::Source;
use sql_binder::{ObjectCommand, RelationKind, Statement as S, quoted};
use sql_scalar::{Error, code};
use tokio::sync::Mutex;
use web::audit::ChangeRecorder;

use crate::commands::Accepted;
use crate::error::{ApiError, Result};
use crate::session::Session;
use crate::standard::{Call, Planned, Severity};
use crate::statements::{Definition, run_command};
use crate::tables;

struct Creation {
    /// Among the transaction's records.
    position: i64,
    /// Of its command, which tells it from a later relation of the same name.
    offset: i64,
    call: Call,
    undoing: String,
    /// Whether the transaction has written rows before its commit.
    is_written: bool,
}

/// The lock is held while one is being made, so a rollback also finds that of a cancelled statement.
#[derive(Clone, Default)]
pub(crate) struct Creations(Arc<Mutex<Vec<Creation>>>);

/// Returns the statement that undoes a creation; `None` for any other statement.
pub(super) fn undoing(Planned { bound, snapshot, .. }: &Planned) -> Option<String> {
    let (kind, name) = match &bound.statement {
        S::CreateTable(it) => ("TABLE", it.name.quoted()),
        S::CreateTableAs(it) => ("TABLE", it.name.quoted()),
        S::CreateView(it) => ("VIEW", it.name.quoted()),
        S::CreateMaterializedView(it) => ("MATERIALIZED VIEW", it.name.quoted()),
        S::Object(ObjectCommand::CreateSchema { name, .. }) => ("SCHEMA", quoted(name)),
        _ => return None,
    };
    let is_new = snapshot.catalog.named_by(&bound.statement).is_empty();
    is_new.then(|| format!("DROP {kind} IF EXISTS {name}"))
}

impl Session {
    pub(super) async fn run_definition(&self, definition: Definition) -> Result<Option<Accepted>> {
        let outcome = run_command(self, definition).await?;
        Ok(outcome.map_err(|skipped| self.notices.push(Severity::Notice, skipped)).ok())
    }

    /// Runs a definition that is not deferred. Returns `None` if it has nothing to do.
    pub(crate) async fn define_now(&self, planned: Box<Planned>) -> Result<Option<Accepted>> {
        let undoing = undoing(&planned);
        let call = planned.call;
        let definition = Definition::Standard(Box::new(call.clone()));
        let Some((pending, undoing)) = self.pending.as_ref().zip(undoing) else {
            return self.run_definition(definition).await;
        };
        let position = pending.lock().advance();
        let all = pending.lock().draft.creations.clone();
        let mut all = all.0.lock_owned().await;
        let mut own = self.clone();
        own.pending = None;
        own.recorder = ChangeRecorder::current().map(Arc::new).or(own.recorder);
        let creating: BoxFuture<'static, Result<_>> = Box::pin(async move {
            let outcome = own.run_definition(definition).await?;
            if let Some(Accepted { offset, .. }) = outcome {
                all.push(Creation { position, offset, call, undoing, is_written: false });
            }
            Ok(outcome)
        });
        self.server.env.spawn("sql creation", creating).await.map_err(ApiError::server)?
    }

    /// Writes the transaction's rows at once if all are in tables that it has created, and so that a
    /// rollback drops. Views can then reflect them. The transaction must have no savepoint.
    pub(crate) async fn write_to_creations(&self) -> Result<()> {
        let Some(pending) = self.pending.as_ref().filter(|_| self.drafted().is_none()) else {
            return Ok(());
        };
        let Creations(all) = pending.lock().draft.creations.clone();
        let offsets = Vec::from_iter(all.lock().await.iter().map(|it| it.offset));
        let snapshot = self.server.commands.snapshot();
        let is_own = |table: &Source| {
            snapshot.sources.get(&*table.name).is_some_and(|it| offsets.contains(&it.created))
                && snapshot.catalog.declaration(&table.name).is_some_and(|it| it.owns_topic)
        };
        let rows = pending.lock().take_rows_if(&is_own);
        if rows.has_rows() {
            all.lock().await.iter_mut().for_each(|it| it.is_written = true);
        }
        Box::pin(tables::commit(self, rows)).await
    }
}

impl Creations {
    /// Drops those from a position on, the last one first. Returns the first failure.
    pub(crate) async fn roll_back(&self, session: &Session, position: i64) -> Result<()> {
        let mut all = self.0.lock().await;
        let mut outside = session.clone();
        outside.pending = None;
        // A client that rolls back has not asked for the notices of a DROP.
        outside.notices = Arc::default();
        let mut result = Ok(());
        while let Some(creation) = all.pop_if(|it| it.position >= position) {
            let attempt = format!("The rollback could not run {}", creation.undoing);
            let undoing: BoxFuture<'_, _> = Box::pin(creation.undo(&outside));
            if let Err(error) = undoing.await
                && result.is_ok()
            {
                result = Err(error.context(&attempt));
            }
        }
        result
    }
}

impl Creation {
    async fn undo(&self, session: &Session) -> Result<()> {
        let planned = session.bind_derived(&self.call, &self.undoing).await?;
        let snapshot = &planned.snapshot;
        let is_own = |name: &String| {
            let origin = snapshot.sources.get(&**name).or_else(|| snapshot.views.get(&**name));
            origin.is_some_and(|it| it.created == self.offset)
        };
        let names = snapshot.catalog.named_by(&planned.bound.statement);
        if !names.iter().all(is_own) {
            return Ok(());
        }
        let declared = names.first().and_then(|it| snapshot.catalog.declaration(it));
        if let S::Drop(dropped) = &planned.bound.statement
            && let (RelationKind::Table, [name]) = (dropped.kind, &dropped.names[..])
            && declared.is_some_and(|it| it.owns_topic)
            && !self.is_written
            && Box::pin(self.has_rows(session, &name.quoted())).await?
        {
            let message = "another session has written rows to the table, so it stays";
            return Err(Error::new(code::OBJECT_NOT_IN_PREREQUISITE_STATE, message).into());
        }
        session.execute(planned, None).await.map(drop)
    }

    /// The server reads the table, because its author needs no permission to.
    async fn has_rows(&self, session: &Session, table: &str) -> Result<bool> {
        let own = Session::new(&session.server, Arc::clone(&session.server.own));
        let text = format!("SELECT 1 FROM {table} LIMIT 1");
        let planned = own.bind_derived(&self.call, &text).await?;
        let S::Query(query) = &planned.bound.statement else {
            return Err(Error::internal(text).into());
        };
        let reading = own.collect(&planned.bound.scope, query.clone(), &planned.call.env);
        Ok(!Box::pin(reading).await?.is_empty())
    }
}

//! Transactions: a block after `BEGIN`, or else the statements of one message or up to a Sync.

use std::collections::BTreeMap;
use std::sync::Arc;

use client_core::BoxFuture;
use parking_lot::Mutex;
use sql_binder::{SessionCommand as C, TransactionMode};
use sql_scalar::{Error, code};
use sql_system::TemporaryTable;

use super::client::Client;
use super::error::{PgError, Result};
use super::settings::Settings;
use super::state::State;
use crate::standard::{self, Severity};
use crate::tables::Pending;

const SAVEPOINTS_MAX: usize = 1_000;
/// Longer names are cut, as in PostgreSQL.
const NAME_BYTES_MAX: usize = 63;

struct Savepoint {
    name: String,
    settings: Settings,
    temporary: BTreeMap<String, Arc<TemporaryTable>>,
    /// Of the pending records and definitions.
    position: i64,
}

pub(super) struct Transaction {
    pub(super) began_ms: i64,
    /// Whether a statement has failed, so that only a rollback is accepted.
    pub(super) has_failed: bool,
    /// Without `BEGIN`, it ends with its message or at its first error.
    pub(super) is_implicit: bool,
    pub(super) pending: Arc<Mutex<Pending>>,
    /// The first stands for the start of the transaction.
    savepoints: Vec<Savepoint>,
}

fn cut(name: &str) -> &str {
    &name[..name.floor_char_boundary(NAME_BYTES_MAX)]
}

impl Transaction {
    fn find(&self, name: &str) -> Result<usize> {
        let found = self.savepoints.iter().rposition(|it| it.name == cut(name));
        found.filter(|index| *index > 0).ok_or_else(|| {
            let message = format!("savepoint \"{name}\" does not exist");
            PgError::new(code::INVALID_SAVEPOINT_SPECIFICATION, message)
        })
    }

    /// Follows each change of the savepoints.
    fn announce_savepoints(&self) {
        self.pending.lock().set_savepoints(self.savepoints.iter().map(|it| it.position).collect());
    }
}

impl State {
    fn savepoint(&self, name: &str, pending: &Mutex<Pending>) -> Savepoint {
        Savepoint {
            name: cut(name).to_owned(),
            settings: self.settings.clone(),
            temporary: self.identity.temporary.clone(),
            position: pending.lock().position(),
        }
    }

    /// Begins an implicit transaction, unless there is one of either kind.
    fn enter(&mut self) {
        if self.transaction.is_none() {
            let pending = Arc::default();
            self.transaction = Some(Transaction {
                began_ms: self.session.server.env.clock().wall_ms(),
                has_failed: false,
                is_implicit: true,
                savepoints: vec![self.savepoint("", &pending)],
                pending,
            });
        }
        self.session.pending = self.transaction.as_ref().map(|it| Arc::clone(&it.pending));
    }

    pub(super) fn is_in_block(&self) -> bool {
        self.transaction.as_ref().is_some_and(|it| !it.is_implicit)
    }

    /// Precedes a statement. The last one of a message needs no transaction if nothing else waits for
    /// the commit. It then takes its table's lock, and cannot fail because of a concurrent write.
    pub(super) fn begin_statement(&mut self, is_last: bool) {
        let is_alone = |it: &Transaction| it.is_implicit && it.pending.lock().is_empty();
        if is_last && self.transaction.as_ref().is_none_or(is_alone) {
            self.session.pending = None;
        } else {
            self.enter();
        }
    }

    /// Ends a transaction, or a message that has had none.
    pub(super) fn end_transaction(&mut self) {
        self.transaction = None;
        self.session.pending = None;
        self.session.snapshot = None;
        self.settings.end_transaction();
        self.portals.retain(|_, portal| portal.is_held);
    }

    /// Follows an error. In a block, the settings return to the last savepoint at once, as in PostgreSQL.
    pub(super) async fn fail(&mut self) {
        match &mut self.transaction {
            Some(block) if !block.is_implicit => {
                block.has_failed = true;
                block.savepoints.last().inspect(|it| self.settings.clone_from(&it.settings));
            }
            _ => self.abandon().await,
        }
    }

    /// Rolls back where the client has another error, or is gone.
    pub(super) async fn abandon(&mut self) {
        if let Err(error) = self.roll_back_to(0).await {
            tracing::warn!("{error}");
            self.session.notices.push(Severity::Warning, error.message().to_owned());
        }
        self.end_transaction();
    }

    /// It cannot be cancelled.
    async fn roll_back_to(&mut self, index: usize) -> Result<()> {
        let Some(transaction) = &mut self.transaction else { return Ok(()) };
        transaction.savepoints.truncate(index + 1);
        transaction.announce_savepoints();
        transaction.has_failed = false;
        let Savepoint { settings, temporary, position, .. } = &transaction.savepoints[index];
        self.settings.clone_from(settings);
        self.identity.temporary.clone_from(temporary);
        transaction.pending.lock().roll_back(*position);
        let creations = transaction.pending.lock().draft.creations.clone();
        Ok(Box::pin(creations.roll_back(&self.session, *position)).await?)
    }

    fn begin(&mut self, mode: TransactionMode) -> Result<()> {
        self.enter();
        self.set_mode(mode, false)?;
        self.transaction.iter_mut().for_each(|it| it.is_implicit = false);
        Ok(())
    }

    /// Ends the transaction, even if its changes cannot be written.
    pub(super) async fn commit(&mut self, client: &mut Client<'_>) -> Result<()> {
        let Some(transaction) = &self.transaction else {
            self.end_transaction();
            return Ok(());
        };
        let pending = transaction.pending.lock().take();
        self.session.pending = None;
        let is_cancellable = !pending.draft.has_definitions();
        let session = &self.session;
        let committing: BoxFuture<'_, Result<_>> =
            Box::pin(async { Ok(standard::commit(session, pending).await?) });
        let result = if is_cancellable { client.wait(committing).await } else { committing.await };
        match &result {
            // What it has created may have its rows.
            Err(error) if !error.leaves_outcome_open() => self.abandon().await,
            _ => self.end_transaction(),
        }
        let awaited = result.map_err(PgError::of_commit)?;
        if awaited.is_empty() {
            return Ok(());
        }
        let waiting = async { Ok(awaited.wait(&self.session).await?) };
        client.wait(Box::pin(waiting)).await.map_err(PgError::after_commit)
    }

    /// Returns the command tag; `None` if the command is not about transactions.
    pub(super) async fn control_transaction(
        &mut self,
        client: &mut Client<'_>,
        command: &C,
    ) -> Result<Option<&'static str>> {
        let has_failed = self.transaction.as_ref().is_some_and(|it| it.has_failed);
        Ok(Some(match command {
            C::Begin(mode) => self.begin(*mode).map(|()| "BEGIN")?,
            C::Commit if !has_failed => self.commit(client).await.map(|()| "COMMIT")?,
            // Drivers roll back after an error, and would raise a second one in its place.
            C::Commit | C::Rollback if has_failed => {
                self.abandon().await;
                "ROLLBACK"
            }
            C::Rollback => {
                let result = self.roll_back_to(0).await;
                self.end_transaction();
                result.map(|()| "ROLLBACK")?
            }
            C::Savepoint(name) => self.save(name).map(|()| "SAVEPOINT")?,
            C::Release(name) => {
                let block = self.block()?;
                block.savepoints.truncate(block.find(name)?);
                block.announce_savepoints();
                "RELEASE"
            }
            C::RollbackTo(name) => {
                let index = self.block()?.find(name)?;
                self.roll_back_to(index).await.map(|()| "ROLLBACK")?
            }
            _ => return Ok(None),
        }))
    }

    fn block(&mut self) -> Result<&mut Transaction> {
        self.transaction.as_mut().filter(|it| !it.is_implicit).ok_or_else(|| {
            let message = "savepoints can only be used in transaction blocks";
            PgError::new(code::NO_ACTIVE_SQL_TRANSACTION, message)
        })
    }

    fn save(&mut self, name: &str) -> Result<()> {
        let pending = Arc::clone(&self.block()?.pending);
        let savepoint = self.savepoint(name, &pending);
        let block = self.block()?;
        if block.savepoints.len() > SAVEPOINTS_MAX {
            let message = format!("a transaction has at most {SAVEPOINTS_MAX} savepoints");
            return Err(Error::new(code::PROGRAM_LIMIT_EXCEEDED, message).into());
        }
        block.savepoints.push(savepoint);
        block.announce_savepoints();
        Ok(())
    }
}

//! What a connection's statements change, and the statements that change nothing else.

use std::collections::BTreeMap;
use std::sync::Arc;

use sql_binder::{Dialect, SessionCommand as C, TransactionMode};
use sql_scalar::{Error, code};

use super::error::{PgError, Result};
use super::portal::Portal;
use super::prepared::Prepared;
use super::settings::{DEFAULT_ISOLATION, DEFAULT_READ_ONLY, ISOLATION, READ_ONLY, Settings};
use super::transaction::Transaction;
use crate::session::Session;
use crate::standard::{Database, Severity};

pub(super) const SESSION_AUTHORIZATION: &str = "session_authorization";
const PREPARED_MAX: usize = 1_000;
const PREPARED_BYTES_MAX: usize = 8 << 20;
const PORTALS_MAX: usize = 16;

/// The unnamed statement and portal have the empty name. A cursor is a portal.
pub(super) struct State {
    pub(super) session: Session,
    /// Without its settings.
    pub(super) identity: sql_system::Session,
    pub(super) settings: Settings,
    pub(super) transaction: Option<Transaction>,
    /// The statements that have taken effect at once, which PostgreSQL could still roll back.
    pub(super) changes: u64,
    pub(super) prepared: BTreeMap<String, Prepared>,
    pub(super) portals: BTreeMap<String, Box<Portal>>,
}

pub(super) fn unknown_statement(name: &str) -> PgError {
    let message = format!("prepared statement \"{name}\" does not exist");
    PgError::new(code::INVALID_SQL_STATEMENT_NAME, message)
}

pub(super) fn unknown_portal(name: &str) -> PgError {
    PgError::new(code::INVALID_CURSOR_NAME, format!("portal or cursor \"{name}\" does not exist"))
}

impl State {
    pub(super) fn new(mut session: Session, identity: sql_system::Session) -> Self {
        (session.writes, session.wait_max) = (Arc::default(), None);
        session.dialect = Dialect::Postgres;
        session.database = Database::new(&identity.database);
        Self {
            session,
            identity,
            settings: Settings::default(),
            transaction: None,
            changes: 0,
            prepared: BTreeMap::new(),
            portals: BTreeMap::new(),
        }
    }

    pub(super) fn add_prepared(&mut self, name: String, prepared: Prepared) -> Result<()> {
        if self.prepared.contains_key(&name) {
            let message = format!("prepared statement \"{name}\" already exists");
            return Err(PgError::new(code::DUPLICATE_PREPARED_STATEMENT, message));
        }
        let all = self.prepared.iter().chain([(&name, &prepared)]);
        let bytes: usize = all.map(|(name, it)| name.len() + it.size()).sum();
        if self.prepared.len() >= PREPARED_MAX || bytes > PREPARED_BYTES_MAX {
            let message = format!(
                "a connection has at most {PREPARED_MAX} prepared statements, of {PREPARED_BYTES_MAX} bytes in all"
            );
            return Err(PgError::new(code::PROGRAM_LIMIT_EXCEEDED, message));
        }
        self.prepared.insert(name, prepared);
        Ok(())
    }

    /// The unnamed portal is always accepted, so that a client can close the others.
    pub(super) fn add_portal(&mut self, name: String, portal: Box<Portal>) -> Result<()> {
        if !name.is_empty() && self.portals.len() >= PORTALS_MAX {
            let message = format!("a connection has at most {PORTALS_MAX} portals and cursors");
            return Err(PgError::new(code::PROGRAM_LIMIT_EXCEEDED, message));
        }
        self.portals.insert(name, portal);
        Ok(())
    }

    pub(super) fn take_portal(&mut self, name: &str) -> Result<Box<Portal>> {
        self.portals.remove(name).ok_or_else(|| unknown_portal(name))
    }

    /// After an error in a block, only a statement that ends the error is accepted.
    pub(super) fn check_not_failed(&self, command: Option<&C>) -> Result<()> {
        if self.transaction.as_ref().is_some_and(|it| it.has_failed)
            && !matches!(command, Some(C::Commit | C::Rollback | C::RollbackTo(_)))
        {
            let message =
                "current transaction is aborted, commands ignored until end of transaction block";
            return Err(PgError::new(code::IN_FAILED_SQL_TRANSACTION, message));
        }
        Ok(())
    }

    /// Notes that a statement has failed.
    pub(super) fn fail(&mut self) {
        match &mut self.transaction {
            Some(transaction) => transaction.fail(&mut self.settings),
            None if self.changes > 0 => {
                self.warn("what was written before the error is not rolled back");
            }
            None => {}
        }
    }

    fn warn(&self, message: &str) {
        self.session.notices.push(Severity::Warning, message.to_owned());
    }

    /// Ends a block, or the statements up to a Sync.
    pub(super) fn end_transaction(&mut self) {
        (self.transaction, self.session.pending, self.changes) = (None, None, 0);
        self.session.snapshot = None;
        self.settings.end_transaction();
        self.portals.retain(|_, portal| portal.is_held);
    }

    /// A name with a dot is a property of the SQL server.
    pub(super) fn set(&mut self, name: &str, value: Option<&str>, is_local: bool) -> Result<()> {
        if let Some(path) = value.filter(|_| name.eq_ignore_ascii_case("search_path")) {
            let snapshot = self.session.server.commands.snapshot();
            if path
                .split(',')
                .any(|it| snapshot.catalog.schemas().contains_key(it.trim().trim_matches('"')))
            {
                let error = Error::unsupported("a search_path with another schema than public");
                return Err(error.with_hint("Write names as schema.relation.").into());
            }
        }
        match value {
            // Connection pools reset it. A session always has the user who has logged in.
            _ if name.eq_ignore_ascii_case(SESSION_AUTHORIZATION) => {
                if value.is_some_and(|user| user != self.identity.user) {
                    let message = "permission denied to set session authorization";
                    return Err(PgError::new(code::INSUFFICIENT_PRIVILEGE, message));
                }
            }
            _ if !name.contains('.') => self.settings.set(name, value, is_local)?,
            _ if is_local => Err(Error::unsupported(format_args!("SET LOCAL of {name}")))?,
            Some(value) => self.session.set(name, value).map_err(Error::invalid_parameter)?,
            None => self.session.unset(name),
        }
        Ok(())
    }

    /// Returns the command tag.
    pub(super) fn apply(&mut self, command: &C) -> Result<&'static str> {
        Ok(match command {
            C::Set { name, value, is_local } => {
                self.set(name, value.as_deref(), *is_local).map(|()| "SET")?
            }
            C::SetTransaction { mode, is_default } => {
                self.set_mode(*mode, *is_default).map(|()| "SET")?
            }
            C::Reset(Some(name)) => self.set(name, None, false).map(|()| "RESET")?,
            C::Reset(None) => {
                self.reset();
                "RESET"
            }
            C::Close(Some(name)) => self.take_portal(name).map(|_| "CLOSE CURSOR")?,
            C::Close(None) => {
                self.portals.clear();
                "CLOSE CURSOR ALL"
            }
            C::Deallocate(Some(name)) => match self.prepared.remove(name) {
                None => return Err(unknown_statement(name)),
                Some(_) => "DEALLOCATE",
            },
            C::Deallocate(None) => {
                self.prepared.clear();
                "DEALLOCATE ALL"
            }
            C::Discard(what) if what.eq_ignore_ascii_case("ALL") => {
                if self.transaction.is_some() {
                    let message = "DISCARD ALL cannot run inside a transaction block";
                    return Err(PgError::new(code::ACTIVE_SQL_TRANSACTION, message));
                }
                self.reset();
                (self.transaction, self.prepared, self.portals) = Default::default();
                self.identity.temporary.clear();
                "DISCARD ALL"
            }
            C::Discard("TEMP") => {
                self.identity.temporary.clear();
                "DISCARD"
            }
            C::Discard(_) => "DISCARD",
            C::Unlisten => "UNLISTEN",
            _ => self.control_transaction(command)?,
        })
    }

    fn reset(&mut self) {
        self.settings.reset_all();
        self.session.reset();
    }

    fn set_mode(&mut self, mode: TransactionMode, is_default: bool) -> Result<()> {
        if mode.isolation.is_some() {
            let name = if is_default { DEFAULT_ISOLATION } else { ISOLATION };
            self.settings.set(name, mode.isolation, false)?;
        }
        if let Some(is_read_only) = mode.is_read_only {
            let name = if is_default { DEFAULT_READ_ONLY } else { READ_ONLY };
            self.settings.set(name, Some(if is_read_only { "on" } else { "off" }), false)?;
        }
        Ok(())
    }

    fn control_transaction(&mut self, command: &C) -> Result<&'static str> {
        let (settings, changes) = (&mut self.settings, self.changes);
        Ok(match (command, &mut self.transaction) {
            (C::Begin(mode), _) => {
                let new = Transaction::new(self.session.server.env.clock().wall_ms(), settings);
                self.set_mode(*mode, false)?;
                let pending = &self.transaction.get_or_insert(new).pending;
                self.session.pending = Some(Arc::clone(pending));
                "BEGIN"
            }
            (C::Commit, None | Some(Transaction { has_failed: false, .. })) => {
                self.end_transaction();
                "COMMIT"
            }
            (C::Commit | C::Rollback, block) => {
                let mut block = block.take().unwrap_or_else(|| Transaction::new(0, settings));
                // Drivers roll back after an error, and would raise a second one in its place.
                let follows_error = block.has_failed && matches!(command, C::Rollback);
                let result = block.roll_back(None, settings, changes);
                self.end_transaction();
                match result {
                    Err(error) if follows_error => self.warn(&error.message),
                    result => result?,
                }
                "ROLLBACK"
            }
            (C::Savepoint(name), Some(block)) => {
                block.save(name, settings, changes).map(|()| "SAVEPOINT")?
            }
            (C::Release(name), Some(block)) => block.release(name).map(|()| "RELEASE")?,
            (C::RollbackTo(name), Some(block)) => {
                block.roll_back(Some(name), settings, changes).map(|()| "ROLLBACK")?
            }
            _ => {
                let message = "savepoints can only be used in transaction blocks";
                return Err(PgError::new(code::NO_ACTIVE_SQL_TRANSACTION, message));
            }
        })
    }
}

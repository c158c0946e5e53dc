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
use crate::standard::Database;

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
        // The limit of a message bounds the unnamed one.
        let named = all.filter(|(name, _)| !name.is_empty());
        let bytes: usize = named.map(|(name, it)| name.len() + it.size()).sum();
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
                if self.is_in_block() {
                    let message = "DISCARD ALL cannot run inside a transaction block";
                    return Err(PgError::new(code::ACTIVE_SQL_TRANSACTION, message));
                }
                self.reset();
                self.prepared.clear();
                self.portals.clear();
                self.identity.temporary.clear();
                "DISCARD ALL"
            }
            C::Discard("TEMP") => {
                self.identity.temporary.clear();
                "DISCARD"
            }
            C::Discard(_) => "DISCARD",
            C::Unlisten => "UNLISTEN",
            _ => return Err(Error::internal("the command needs the connection").into()),
        })
    }

    fn reset(&mut self) {
        self.settings.reset_all();
        self.session.reset();
    }

    pub(super) fn set_mode(&mut self, mode: TransactionMode, is_default: bool) -> Result<()> {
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
}

//! Streams, tables, types and persistent queries.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use sql_syntax::{Name, Position, parse_statement};
use sql_types::SqlType;

use crate::command::VERSION;
use crate::error::{Error, Result, reject, suggestion};
use crate::planner::Context;
use crate::{Command, Host, PersistentQuery, Settings, Source};

/// A snapshot: clones are cheap and independent.
#[derive(Clone, Debug, Default)]
pub struct Catalog(Arc<State>);

#[derive(Clone, Debug, Default)]
struct State {
    sources: BTreeMap<Name, Arc<Source>>,
    types: BTreeMap<Name, SqlType>,
    queries: BTreeMap<String, Arc<PersistentQuery>>,
    paused: BTreeSet<String>,
    system_properties: BTreeMap<String, String>,
    /// Larger than that of any command applied, which makes query ids unique.
    sequence: u64,
}

/// One step of a command's effect on the catalog.
#[derive(Debug)]
pub(crate) enum Change {
    PutSource(Arc<Source>),
    DropSource(Name),
    PutType(Name, SqlType),
    DropType(Name),
    Start(Arc<PersistentQuery>),
    Terminate(String),
    SetPaused(String, bool),
    SetProperty(String, String),
}

/// What the server must do after a command was applied.
#[derive(Clone, Debug, Default)]
pub struct Applied {
    pub message: String,
    pub query_id: Option<String>,
    /// Terminated queries, whose state and internal topics can be deleted.
    pub stop: Vec<Arc<PersistentQuery>>,
    /// With the id of a running query, this replaces it and keeps its offsets and state.
    pub start: Option<Arc<PersistentQuery>>,
}

impl Catalog {
    /// Applies a command. The result depends only on the catalog, the command and the functions.
    ///
    /// # Errors
    /// The command does not fit this catalog, which stays unchanged: another command came first.
    pub fn apply(&mut self, command: &Command, host: &Host) -> Result<Applied> {
        if command.version > VERSION {
            reject!(
                "The command has version {}, but this server supports up to {VERSION}. Upgrade it.",
                command.version
            );
        }
        let statement =
            parse_statement(&command.statement, Position::START, &|name| self.custom_type(name))
                .map_err(|error| Error::Rejected(error.to_string()))?;
        let settings = Settings::from_stored(command.settings.clone());
        let mut context = Context::new(self, &settings, &command.facts, host)?;
        context.command = Some(command);
        let outcome = match crate::statement::plan(&context, &statement, &command.statement) {
            Err(Error::Needs(need)) => {
                reject!("The statement conflicts with a concurrent one: it now needs {need}.")
            }
            outcome => outcome?,
        };
        let mut applied = Applied { message: outcome.message, ..Applied::default() };
        let state = Arc::make_mut(&mut self.0);
        state.sequence = state.sequence.max(command.sequence).saturating_add(1);
        for change in outcome.changes {
            state.change(change, &mut applied);
        }
        Ok(applied)
    }

    pub fn source(&self, name: &str) -> Option<&Arc<Source>> {
        self.0.sources.get(name)
    }

    /// # Errors
    /// There is no such stream or table. The message names the nearest one.
    pub fn require_source(&self, name: &str) -> Result<&Arc<Source>> {
        let missing = || Error::Rejected(format!("{name} does not exist.{}", self.hint(name)));
        self.source(name).ok_or_else(missing)
    }

    /// Returns a suggestion for the name of a source that does not exist.
    pub(crate) fn hint(&self, name: &str) -> String {
        let names = || self.0.sources.keys().map(Name::as_str);
        match names().find(|other| other.eq_ignore_ascii_case(name)) {
            Some(other) if other == other.to_uppercase() => {
                format!(
                    "\nDid you mean {other}? Hint: try removing double quotes from the source name."
                )
            }
            Some(other) => format!(
                "\nDid you mean \"{other}\"? Hint: wrap the source name in double quotes to make it \
                 case-sensitive."
            ),
            None => suggestion(name, names()),
        }
    }

    /// Returns the streams and tables, by name.
    pub fn sources(&self) -> impl Iterator<Item = &Arc<Source>> {
        self.0.sources.values()
    }

    pub fn custom_type(&self, name: &str) -> Option<SqlType> {
        self.0.types.get(name).cloned()
    }

    pub fn types(&self) -> impl Iterator<Item = (&Name, &SqlType)> {
        self.0.types.iter()
    }

    pub fn query(&self, id: &str) -> Option<&Arc<PersistentQuery>> {
        self.0.queries.get(id)
    }

    pub fn queries(&self) -> impl Iterator<Item = &Arc<PersistentQuery>> {
        self.0.queries.values()
    }

    /// Returns the queries that read a source, including the one that materializes a SOURCE table.
    pub fn readers<'a>(&'a self, name: &'a str) -> impl Iterator<Item = &'a Arc<PersistentQuery>> {
        self.queries().filter(move |query| query.sources.iter().any(|source| source.name == name))
    }

    pub fn writers<'a>(&'a self, name: &'a str) -> impl Iterator<Item = &'a Arc<PersistentQuery>> {
        self.queries().filter(move |query| query.sink.as_ref().is_some_and(|s| s.name == name))
    }

    /// Returns the running query that was started by the statement which created a source.
    pub(crate) fn creator(&self, source: &Source) -> Option<&Arc<PersistentQuery>> {
        self.query(source.query_id.as_deref()?).filter(|query| !query.is_insert)
    }

    pub fn is_paused(&self, id: &str) -> bool {
        self.0.paused.contains(id)
    }

    /// Returns what ALTER SYSTEM has set.
    pub fn system_properties(&self) -> &BTreeMap<String, String> {
        &self.0.system_properties
    }

    pub(crate) fn sequence(&self) -> u64 {
        self.0.sequence
    }
}

impl State {
    fn change(&mut self, change: Change, applied: &mut Applied) {
        match change {
            Change::PutSource(source) => drop(self.sources.insert(source.name.clone(), source)),
            Change::DropSource(name) => drop(self.sources.remove(&name)),
            Change::PutType(name, ty) => drop(self.types.insert(name, ty)),
            Change::DropType(name) => drop(self.types.remove(&name)),
            Change::Start(query) => {
                applied.query_id = Some(query.id.clone());
                applied.start = Some(Arc::clone(&query));
                self.queries.insert(query.id.clone(), query);
            }
            Change::Terminate(id) => {
                self.paused.remove(&id);
                applied.stop.extend(self.queries.remove(&id));
            }
            Change::SetPaused(id, true) => drop(self.paused.insert(id)),
            Change::SetPaused(id, false) => drop(self.paused.remove(&id)),
            Change::SetProperty(name, value) => drop(self.system_properties.insert(name, value)),
        }
    }
}

//! The record of a statement in the command topic.

mod effect;
mod legacy;
mod source;
pub(crate) mod stored_type;
mod syntax;

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use sql_syntax::{Position, Statement, parse_statement};

pub(crate) use self::effect::{Effect, StoredChange, StoredQuery};
pub(crate) use self::source::StoredSource;
pub(crate) use self::syntax::{StoredDialect, Syntax};
use crate::error::{Error, Result, reject};
use crate::planner::Context;
use crate::statement::Outcome;
use crate::{Catalog, Facts, Host, Settings};

/// The meaning of stored commands. Any change to the planner that gives an accepted statement other
/// columns, internal topics or store contents needs a new version, and must keep the old behavior
/// for commands of the old one: see [`Context::uses_version`].
pub(crate) const VERSION: u32 = 4;

/// The version that starts a view from its stored plan, and can replace it.
pub(crate) const PLAN_VERSION: u32 = 4;

/// The version that introduced standard SQL. All that it adds to a command is in fields that older
/// servers ignore, because a record that they cannot parse would stop their replay.
pub(crate) const STANDARD_VERSION: u32 = 3;

/// A statement, its effect on the catalog, and everything else that the plan of its query depends on.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Command {
    /// The oldest version that gives it the same topology. Servers of that version can run it, which
    /// keeps them working during a rolling upgrade.
    pub(crate) version: u32,
    /// The number in the id of its query.
    pub(crate) sequence: u64,
    pub(crate) statement: String,
    /// `None` if the statement is in ksqlDB's language.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) standard: Option<Syntax>,
    pub(crate) settings: BTreeMap<String, String>,
    pub(crate) facts: Facts,
    /// By subject, for the schemas that were registered for this command.
    pub(crate) schema_ids: BTreeMap<String, i32>,
    /// The names of the user-defined functions when it was planned. Older servers did not store them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) functions: Option<BTreeSet<String>>,
    /// Servers of version 1 neither write nor read it.
    pub(crate) effect: Option<Effect>,
}

impl Command {
    /// A command that servers of every version can parse, for a record that none of them applies.
    pub fn placeholder() -> Self {
        Self {
            version: 1,
            sequence: 0,
            statement: String::new(),
            standard: None,
            settings: BTreeMap::new(),
            facts: Facts::default(),
            schema_ids: BTreeMap::new(),
            functions: None,
            effect: None,
        }
    }

    /// Empty if no user's statement made it.
    pub fn text(&self) -> &str {
        &self.statement
    }

    /// For a statement in standard SQL, its spelling and the session's time zone.
    pub fn syntax(&self) -> Option<(sql_binder::Dialect, &str)> {
        let syntax = self.standard.as_ref()?;
        Some((syntax.dialect.into(), &syntax.zone))
    }

    pub(crate) fn changes(&self) -> &[StoredChange] {
        self.effect.as_ref().map_or(&[], |effect| &effect.changes)
    }

    pub(crate) fn started(&self) -> Option<&StoredQuery> {
        self.changes().iter().find_map(|change| match change {
            StoredChange::Start(query) => Some(&**query),
            _ => None,
        })
    }

    /// Returns the version of the server that first planned it.
    pub(crate) fn planned_version(&self) -> u32 {
        self.effect.as_ref().map_or(self.version, |effect| effect.version)
    }

    pub(crate) fn check_version(&self) -> Result<()> {
        if self.version > VERSION {
            reject!(
                "The command has version {}, but this server supports up to {VERSION}. Upgrade it.",
                self.version
            );
        }
        Ok(())
    }

    pub(crate) fn parse(&self, catalog: &Catalog) -> Result<Statement> {
        parse_statement(&self.statement, Position::START, &|name| catalog.custom_type(name))
            .map_err(|error| Error::Rejected(error.to_string()))
    }

    /// Loads its stored plan, or plans its statement again, with its own settings and facts.
    pub(crate) fn plan(&self, catalog: &Catalog, host: &Host) -> Result<Outcome> {
        let settings = Settings::from_stored(self.settings.clone());
        let context = Context::new(catalog, &settings, &self.facts, host, Some(self))?;
        if let Some(query) = self.started()
            && let Some(outcome) = crate::standard::load(&context, query, &self.statement)?
        {
            return Ok(outcome);
        }
        match &self.standard {
            Some(syntax) => crate::standard::plan_again(&context, &self.statement, syntax),
            None => crate::statement::plan(&context, &self.parse(catalog)?, &self.statement),
        }
    }

    pub fn statement(&self) -> &str {
        &self.statement
    }

    /// Returns the Streams properties that the request overrode.
    pub fn streams_properties(&self) -> BTreeMap<String, String> {
        crate::settings::streams_properties(&self.settings)
    }

    /// Records the id that Schema Registry returned for a [`Registration`].
    pub fn set_schema_id(&mut self, subject: &str, id: i32) {
        self.schema_ids.insert(subject.to_owned(), id);
    }
}

/// A statement that changes the catalog: perform the effects, then store and apply the command.
#[derive(Clone, Debug)]
pub struct CommandPlan {
    /// Such as ``stream/`NAME`/create``.
    pub id: String,
    pub create_topics: Vec<NewTopic>,
    pub register: Vec<Registration>,
    pub delete_topics: Vec<String>,
    pub delete_subjects: Vec<String>,
    /// The topics that its author must be allowed to read.
    pub reads: Vec<String>,
    /// The topics that its author must be allowed to write.
    pub writes: Vec<String>,
    /// What else its author should know, such as the objects that CASCADE drops.
    pub notices: Vec<String>,
    pub command: Command,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NewTopic {
    pub name: String,
    pub partitions: i32,
    /// `None` for the broker's default.
    pub replicas: Option<i16>,
    pub configs: Vec<(String, String)>,
}

/// A schema to register.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Registration {
    pub subject: String,
    /// `AVRO`, `JSON` or `PROTOBUF`.
    pub schema_type: String,
    pub text: String,
}

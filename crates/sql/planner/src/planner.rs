//! The entry point: turns a statement into a plan.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::sync::Arc;

use sql_expr::{Compiler, Functions, Options};
use sql_scalar::Type;
use sql_syntax::{Query, Relation, SourceKind, Statement};
use sql_types::SqlType;

use crate::analyze::{Analyzer, Mode};
use crate::catalog::Change;
use crate::command::{Effect, StoredChange, Syntax, VERSION};
use crate::error::{Error, Result, reject};
use crate::facts::FactReader;
use crate::run::Clock;
use crate::settings::{COLLECT_LIST_LIMIT, COLLECT_SET_LIMIT, PULL_QUERIES, TABLE_SCAN};
use crate::state::StateLayout;
use crate::statement::Outcome;
use crate::table::Shape;
use crate::{
    Catalog, Command, CommandPlan, Explanation, Facts, InsertPlan, LocalPlan, PullPlan,
    QueryDefinition, Settings, Source, TopicFacts, statement, undeclared,
};

/// What a server gives to all of its queries.
#[derive(Clone)]
pub struct Host {
    pub functions: Arc<Functions>,
    /// The clock and randomness of functions.
    pub context: Arc<dyn sql_expr::Context>,
}

#[derive(Clone, Copy)]
pub struct Planner<'a> {
    pub catalog: &'a Catalog,
    pub settings: &'a Settings,
    pub facts: &'a Facts,
    pub host: &'a Host,
}

pub enum Plan {
    Command(CommandPlan),
    /// IF EXISTS or IF NOT EXISTS left nothing to do, as the message explains.
    Unchanged(String),
    Insert(InsertPlan),
    /// A push query, or a pull query on a stream or topic.
    Local(LocalPlan),
    /// A pull query on a table.
    Pull(PullPlan),
}

/// Everything that the planning of one statement reads.
pub(crate) struct Context<'a> {
    pub(crate) catalog: &'a Catalog,
    pub(crate) settings: &'a Settings,
    pub(crate) facts: FactReader<'a>,
    pub(crate) compiler: Compiler,
    pub(crate) clock: &'a Clock,
    /// Set while a stored command is planned again. Its statement has passed all checks before.
    pub(crate) command: Option<&'a Command>,
    /// Whether the statement defines a relation, which other statements may need to be append-only.
    pub(crate) is_definition: Cell<bool>,
    /// Whether captured tables without a key are read as append-only, even if they have updates.
    pub(crate) reads_only_inserts: Cell<bool>,
    /// See [`sql_binder::Resolver::marks_collations`].
    pub(crate) marks_collations: Cell<bool>,
    /// Whether relations have the column `_headers`.
    pub(crate) reads_headers: Cell<bool>,
    /// Whether values without a schema ID get the columns of their topic's subject.
    pub(crate) reads_unframed: Cell<bool>,
    /// The columns that undeclared topics get in place of the inferred ones.
    pub(crate) shapes: RefCell<BTreeMap<String, Shape>>,
    /// The newest version whose behavior the plan depends on.
    used_version: Cell<u32>,
}

impl<'a> Context<'a> {
    pub(crate) fn new(
        catalog: &'a Catalog,
        settings: &'a Settings,
        facts: &'a Facts,
        host: &'a Host,
        command: Option<&'a Command>,
    ) -> Result<Self> {
        let mut options = Options::default();
        for setting in [&COLLECT_LIST_LIMIT, &COLLECT_SET_LIMIT] {
            if let Some(value) = settings.text(setting) {
                options.set(setting.name, value)?;
            }
        }
        let functions = match command.and_then(|command| command.functions.as_ref()) {
            Some(names) if *names != host.functions.external_names() => {
                Arc::new(host.functions.as_of(names))
            }
            _ => Arc::clone(&host.functions),
        };
        let compiler = Compiler::new(functions, Arc::clone(&host.context), options);
        Ok(Context {
            is_definition: Cell::new(false),
            reads_headers: Cell::new(false),
            reads_unframed: Cell::new(false),
            shapes: RefCell::default(),
            reads_only_inserts: Cell::new(false),
            marks_collations: Cell::new(false),
            catalog,
            settings,
            facts: FactReader::new(facts),
            compiler,
            clock: &host.context,
            command,
            used_version: Cell::new(1),
        })
    }

    /// Returns whether the statement gets the behavior that a version introduced. Ask only where
    /// that makes a difference: older servers then cannot run the command.
    pub(crate) fn uses_version(&self, version: u32) -> bool {
        self.used_version.set(self.used_version.get().max(version));
        self.version() >= version
    }

    /// Returns the version that first planned the statement, for differences that leave its topology
    /// and its stored rows alone.
    pub(crate) fn version(&self) -> u32 {
        self.command.map_or(VERSION, Command::planned_version)
    }

    /// Returns the layout of the stored query that is being planned again.
    pub(crate) fn stored_layout(&self) -> Option<&'a StateLayout> {
        self.command?.changes().iter().find_map(|change| match change {
            StoredChange::Start(query) => query.layout.as_ref(),
            _ => None,
        })
    }

    /// Returns the number in the id of a new query.
    pub(crate) fn sequence(&self) -> u64 {
        self.command.map_or_else(|| self.catalog.sequence(), |command| command.sequence)
    }

    pub(crate) fn source_topic(&self, source: &Source) -> Result<TopicFacts> {
        let missing = || Error::Rejected(format!("Kafka topic does not exist: {}", source.topic));
        self.facts.topic(&source.topic)?.ok_or_else(missing)
    }
}

impl Planner<'_> {
    pub(crate) fn context(&self) -> Result<Context<'_>> {
        Context::new(self.catalog, self.settings, self.facts, self.host, None)
    }

    /// Plans CREATE, DROP, ALTER, INSERT, SELECT, TERMINATE, PAUSE or RESUME. `text` is the
    /// statement's source after variable substitution.
    ///
    /// # Errors
    /// [`Error::Needs`] until the facts are complete; otherwise the statement is invalid.
    pub fn plan(&self, statement: &Statement, text: &str) -> Result<Plan> {
        self.catalog.check_resolved(statement)?;
        let mut context = self.context()?;
        match statement {
            Statement::Query(query) => return select(&context, query),
            Statement::InsertValues { target, columns, values } => {
                return InsertPlan::of_values(&context, target, columns, values).map(Plan::Insert);
            }
            _ => {}
        }
        let unresolved = self.catalog.replaced_by(statement).filter(|old| old.is_unresolved());
        let rest = unresolved.map(|_| self.catalog.without_target(statement));
        context.catalog = rest.as_ref().map_or(self.catalog, |(rest, _)| rest);
        let outcome = statement::plan(&context, statement, text)?;
        let replaced = rest.as_ref().and_then(|(_, query)| *query);
        replaced.map_or(Ok(()), |old| check_stateless(old, &outcome))?;
        Ok(self.command(context, outcome, (text, None), replaced.map(|it| &*it.id)))
    }

    /// `kept_id` is as for [`Effect::of`].
    pub(crate) fn command(
        &self,
        context: Context<'_>,
        outcome: Outcome,
        (text, standard): (&str, Option<Syntax>),
        kept_id: Option<&str>,
    ) -> Plan {
        if outcome.is_unchanged {
            return Plan::Unchanged(outcome.message);
        }
        let version = context.used_version.get();
        let command = Command {
            version,
            // Version 3 changed no rule of ksqlDB's language.
            effect: Some(Effect::of(&outcome, self.catalog, version.max(2), kept_id)),
            standard,
            sequence: self.catalog.sequence(),
            statement: text.to_owned(),
            settings: self.settings.stored(),
            facts: context.facts.into_used(),
            schema_ids: BTreeMap::new(),
            functions: Some(self.host.functions.external_names()),
        };
        Plan::Command(CommandPlan {
            notices: outcome.notices,
            id: outcome.id,
            create_topics: outcome.create_topics,
            register: outcome.register,
            delete_topics: outcome.delete_topics,
            delete_subjects: outcome.delete_subjects,
            reads: outcome.reads,
            writes: outcome.writes,
            command,
        })
    }

    /// Describes the query of a statement without running it.
    ///
    /// # Errors
    /// As [`Self::plan`], or the statement has no query.
    pub fn explain(&self, statement: &Statement, text: &str) -> Result<Explanation> {
        self.catalog.check_resolved(statement)?;
        if let Some(old) = self.catalog.replaced_by(statement) {
            self.catalog.check_columns(&old.name)?;
        }
        let context = self.context()?;
        let changes = match statement {
            Statement::Query(query) => match select(&context, query)? {
                Plan::Local(plan) => return Ok(plan.explain()),
                Plan::Pull(plan) => return Ok(plan.explain()),
                _ => Vec::new(),
            },
            Statement::CreateAs(_) | Statement::InsertInto { .. } => {
                statement::plan(&context, statement, text)?.changes
            }
            _ => Vec::new(),
        };
        for change in changes {
            if let Change::Start(query) = change {
                return Ok(query.explain());
            }
        }
        reject!("The provided statement does not run a ksql query")
    }

    /// Returns the undeclared topic in a query's FROM, with its CREATE STREAM statement if one is
    /// possible.
    ///
    /// # Errors
    /// As [`Self::plan`].
    pub fn undeclared_source(
        &self,
        statement: &Statement,
    ) -> Result<Option<(Source, Option<String>)>> {
        let Statement::Query(query) = statement else { return Ok(None) };
        match &query.from.relation {
            Relation::Named { name, written } if self.catalog.source(name).is_none() => {
                let context = self.context()?;
                let source = undeclared::source(&context, written)?;
                Ok(source.map(|source| {
                    let declaration = undeclared::declaration(&context, &source);
                    (source, declaration)
                }))
            }
            _ => Ok(None),
        }
    }

    /// Prepares to write rows to a stream or table.
    ///
    /// # Errors
    /// As [`Self::plan`].
    pub fn inserter(&self, target: &str) -> Result<InsertPlan> {
        self.catalog.check_columns(target)?;
        InsertPlan::new(&self.context()?, target)
    }
}

/// Nothing is known of the state of a query that was never resolved, so only its offsets can be kept.
fn check_stateless(old: &QueryDefinition, outcome: &Outcome) -> Result<()> {
    let fits = outcome.changes.iter().any(|change| {
        let Change::Start(new) = change else { return false };
        let topics = new.sources.iter().chain(&new.sink).map(|source| &source.topic);
        topics.eq(old.topics()) && new.internal_topics("").is_empty()
    });
    if !fits {
        reject!(
            "Query {} cannot be planned, so only a stateless query on the same topics can replace it. \
             Restore the functions that it uses, or drop its sink.",
            old.id
        );
    }
    Ok(())
}

fn select(context: &Context<'_>, query: &Query) -> Result<Plan> {
    let mode = match query.emit {
        Some(_) => Mode::Push,
        None if context.catalog.source(first_source(query)).is_some() => Mode::Pull,
        None => Mode::AdHoc,
    };
    if mode.is_pull() && !context.settings.is_on(&PULL_QUERIES) {
        reject!(
            "Pull queries are disabled. Please set {}=true to enable this feature.",
            PULL_QUERIES.name
        );
    }
    let projection = Analyzer::new(context, mode).query(query)?;
    projection.check_names()?;
    if crate::pull::was_standard(query, &projection) {
        for source in projection.relation.node.sources() {
            if is_read_differently(context, &source)? {
                reject!("Only standard SQL can sort, page or deduplicate all of {}.", source.name);
            }
        }
    }
    if mode == Mode::Pull
        && projection.relation.kind == SourceKind::Table
        && !scans_topic(context, query)
    {
        return PullPlan::new(context, query, projection).map(Plan::Pull);
    }
    LocalPlan::new(context, query, projection).map(Plan::Local)
}

/// Whether ksqlDB's language sees replaced rows that standard SQL does not, or less exact values.
fn is_read_differently(context: &Context<'_>, source: &Source) -> Result<bool> {
    if let Some(shape) = &source.shape {
        return Ok(shape.columns.iter().any(|it| !it.is_hidden && is_inexact(&it.ty)));
    }
    // Only an undeclared topic has no statement.
    if !source.statement.is_empty() {
        return Ok(false);
    }
    match crate::table::topic(context, &source.topic) {
        Ok(found) => {
            Ok(found.and_then(|it| it.shape).is_some_and(|it| it.key.is_some() || it.is_captured()))
        }
        Err(need @ Error::Needs(_)) => Err(need),
        // Standard SQL cannot read it at all.
        Err(_) => Ok(false),
    }
}

/// ksqlDB has no microseconds, only decimals of a fixed scale, and text for the types that it lacks.
fn is_inexact(ty: &Type) -> bool {
    match ty {
        Type::Array(item) => is_inexact(item),
        Type::Numeric(None) | Type::Time(_) | Type::Timestamp(_) | Type::Timestamptz(_) => true,
        _ => !ty.is_string() && crate::table::ksql_type(ty) == SqlType::String,
    }
}

/// A table without a store is left to standard SQL, unless that lacks what the query needs.
fn scans_topic(context: &Context<'_>, query: &Query) -> bool {
    let Some(source) = context.catalog.source(first_source(query)) else { return false };
    let has_store = context.catalog.creator(source).is_some() && source.shape.is_none();
    !has_store && context.settings.is_on(&TABLE_SCAN) && crate::standard::lacks(source, query)
}

fn first_source(query: &Query) -> &str {
    match &query.from.relation {
        Relation::Named { name, .. } => name,
        Relation::Subquery(query) => first_source(query),
    }
}

//! Standard SQL over the same catalog as ksqlDB's language.
//!
//! [`Planner::bind`] resolves a statement. Its [`Scope`] then plans the queries in it, and
//! [`Planner::plan_command`] plans a change of the catalog.

mod alter;
mod collate;
mod create;
mod describe;
mod drop;
mod epochs;
mod functions;
mod indexes;
mod ksql_only;
mod materialized;
mod objects;
mod query;
mod rebind;
mod replace;
mod resolver;
mod routines;
mod show_create;
mod stored;
mod upgrade;

use std::collections::BTreeMap;
use std::sync::Arc;

use sql_binder::{Name, Parameters, Parsed, Statement};
use sql_dataflow::Mode;
use sql_scalar::{Env, Type, code};
use sql_syntax::SourceKind;
use sql_system::System;

pub use self::describe::Described;
pub(crate) use self::ksql_only::lacks;
pub use self::ksql_only::{KsqlOnly, ksql_only};
pub(crate) use self::materialized::Maintenance;
pub use self::query::{QueryInput, QueryPlan, Scope};
use self::rebind::bind;
use self::resolver::Resolver;
pub use self::routines::routines;
pub(crate) use self::stored::load;
use crate::catalog::Kind;
use crate::command::{STANDARD_VERSION, Syntax};
use crate::error::{Error, Result, fail};
use crate::planner::Context;
use crate::statement::Outcome;
use crate::{Plan, Planner};

#[derive(Clone, Copy)]
pub struct Request<'a> {
    pub parsed: &'a Parsed,
    pub parameters: Parameters<'a>,
    pub env: &'a Env,
    /// The name of the time zone of `env`, which a materialized view keeps.
    pub zone: &'a str,
    /// Provides `pg_catalog` and `information_schema`.
    pub system: Option<&'a Arc<System>>,
}

pub struct Bound {
    pub statement: Statement,
    pub parameters: Vec<Type>,
    pub scope: Scope,
    /// As in [`sql_binder::Bound`].
    pub relations: Vec<Name>,
    pub qualifiers: BTreeMap<usize, Name>,
}

/// Returns whether a statement is for [`Planner::plan_command`].
pub fn is_command(statement: &Statement) -> bool {
    matches!(
        statement,
        Statement::CreateTable(_)
            | Statement::CreateView(_)
            | Statement::CreateMaterializedView(_)
            | Statement::AddColumn(_)
            | Statement::Object(_)
            | Statement::Alter(_)
            | Statement::Drop(_)
            | Statement::Index(_)
    )
}

impl Planner<'_> {
    /// Resolves the names and types of a statement.
    ///
    /// # Errors
    /// As [`Self::plan`].
    pub fn bind(&self, request: &Request<'_>) -> Result<Bound> {
        bind(&self.context()?, request)
    }

    /// Plans CREATE, ALTER or DROP, as [`Plan::Command`] or [`Plan::Unchanged`].
    ///
    /// # Errors
    /// As [`Self::plan`].
    pub fn plan_command(&self, request: &Request<'_>) -> Result<Plan> {
        let context = self.context()?;
        let outcome = plan(&context, request)?;
        let syntax = Syntax { dialect: request.parsed.dialect().into(), zone: request.zone.into() };
        Ok(self.command(context, outcome, (request.parsed.text(), Some(syntax)), None))
    }

    /// Returns the lines of an EXPLAIN statement.
    ///
    /// # Errors
    /// As [`Self::plan`].
    pub fn explain_standard(&self, request: &Request<'_>) -> Result<Vec<String>> {
        let context = self.context()?;
        let mut bound = bind(&context, request)?;
        if matches!(&bound.statement, Statement::Explain(inner) if is_command(inner)) {
            context.is_definition.set(true);
            bound = bind(&context, request)?;
        }
        let Bound { statement, scope, .. } = bound;
        let statement = if let Statement::Explain(inner) = statement { *inner } else { statement };
        let (query, mode) = match statement {
            Statement::Query(query) => (query, Mode::Once),
            Statement::Subscribe(query, _) => (query, Mode::Changes),
            Statement::CreateView(create) => (create.query, Mode::Once),
            Statement::Insert(insert) => (insert.rows, Mode::Once),
            Statement::Update(modify) | Statement::Delete(modify) => (modify.rows, Mode::Once),
            Statement::CreateMaterializedView(create) => {
                return materialized::explain(create, request.zone);
            }
            Statement::ExplainView(name) => {
                let source = scope.refreshed(&name)?;
                let query = self.catalog.creator(&source).map(|it| it.plan()).transpose()?;
                let text = query.map(|it| it.explain().execution_plan).unwrap_or_default();
                return Ok(text.lines().map(str::to_owned).collect());
            }
            _ => fail!(code::FEATURE_NOT_SUPPORTED, "EXPLAIN of this statement is not supported"),
        };
        let mut lines =
            sql_dataflow::explain(&sql_algebra::optimize(query.clone(), request.env)?, mode)?;
        if mode == Mode::Once {
            lines.extend(scope.explain_indexes(query, request.env)?);
        }
        Ok(lines)
    }
}

fn bind_once(context: &Context<'_>, request: &Request<'_>) -> Result<Bound> {
    let Request { parsed, parameters, env, system, .. } = *request;
    let own = Resolver::new(context);
    let with_system = system.map(|system| system.resolver(&own));
    let resolver = with_system.as_ref().map_or(&own as &dyn sql_binder::Resolver, |it| it);
    let mut bound = own.checked(sql_binder::bind(parsed, resolver, parameters, env))?;
    // The plan of a view tells of its inputs, so the scope has them for the check of permissions.
    if let Statement::ExplainView(name) = &bound.statement
        && let Some(name) = context.catalog.find(name, parsed.dialect())
    {
        let declared = context.catalog.declaration(&name).filter(|it| it.kind == Kind::View);
        if let Some(view) = declared.and_then(|it| it.view(parsed.dialect())) {
            let query = own.checked(sql_binder::bind_view(&view, resolver, env))?;
            bound.statement = Statement::Explain(Box::new(Statement::Query(query)));
        }
        for source in context.catalog.writers(&name).flat_map(|query| &query.sources) {
            own.add(source);
        }
    }
    let scope = Scope::new(context, parsed.dialect(), own.take(), &bound.relations);
    let sql_binder::Bound { statement, parameters, relations, qualifiers } = bound;
    Ok(Bound { statement, parameters, scope, relations, qualifiers })
}

fn plan(context: &Context<'_>, request: &Request<'_>) -> Result<Outcome> {
    context.uses_version(STANDARD_VERSION);
    context.is_definition.set(true);
    if request.parsed.parameter_count() > 0 {
        fail!(code::FEATURE_NOT_SUPPORTED, "a definition cannot have parameters");
    }
    let text = request.parsed.text();
    if text.len() > sql_syntax::STATEMENT_BYTES_MAX / 4 {
        let limit = sql_syntax::STATEMENT_BYTES_MAX / 4;
        fail!(code::PROGRAM_LIMIT_EXCEEDED, "a definition can have at most {limit} bytes");
    }
    let Bound { statement, scope, .. } = bind(context, request)?;
    if context.command.is_none() {
        objects::check_schema(context.catalog, &statement, scope.dialect)?;
    }
    match statement {
        Statement::CreateTable(table) => create::table(context, &scope, table, request.parsed),
        Statement::Object(command) => objects::plan(context.catalog, command, scope.dialect),
        Statement::CreateView(view) => create::view(context, &scope, &view, text),
        // It runs without a session, so it must also resolve without one.
        Statement::CreateMaterializedView(_) if request.system.is_some() => {
            plan(context, &Request { system: None, ..*request }).map_err(materialized::sessionless)
        }
        Statement::CreateMaterializedView(view) => {
            let planned = materialized::plan(context, &scope, view, request);
            if matches!(planned, Ok(_) | Err(Error::Needs(_)))
                || ksql_only::created_kind(text) == Some(SourceKind::Table)
                || context.reads_only_inserts.replace(true)
            {
                return planned;
            }
            // CREATE STREAM and options such as `retention_ms` need a result that is append-only.
            plan(context, request)
        }
        Statement::AddColumn(add) => create::add_column(context, &scope, add),
        Statement::Alter(it) => alter::plan(context, it, scope.dialect),
        Statement::Index(command) => indexes::plan(context.catalog, &command, scope.dialect),
        Statement::Drop(relations) => drop::plan(context, &relations, scope.dialect),
        _ => fail!(code::INTERNAL_ERROR, "the statement does not change the catalog"),
    }
}

/// Plans the statement of a stored command.
pub(crate) fn plan_again(context: &Context<'_>, text: &str, syntax: &Syntax) -> Result<Outcome> {
    let Some(parsed) = sql_binder::parse(text, syntax.dialect.into())? else {
        fail!(code::SYNTAX_ERROR, "the statement is empty");
    };
    let (env, zone) = (&Env::default().with_zone(&syntax.zone)?, &syntax.zone);
    plan(
        context,
        &Request { parsed: &parsed, parameters: Parameters::None, env, zone, system: None },
    )
}

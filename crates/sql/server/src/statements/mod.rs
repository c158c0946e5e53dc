//! The statements of `POST /ksql`: all but queries.

mod agents;
mod assertions;
pub(crate) mod audit;
mod command;
mod connectors;
pub(crate) mod describe;
mod dismiss;
mod dropped_topics;
mod encrypted_sinks;
mod history;
mod iceberg;
mod insert;
mod owned;
mod rehearsal;
mod script;
mod show;
mod sinks;
pub(crate) mod tabular;

use std::time::Duration;

use serde_json::{Value as Json, json};
use sql_binder::Dialect;
use sql_syntax::{Listing, QueryAction, Statement, tokenize};

pub(crate) use command::{Definition, register, run_command, status, terminate_cluster};
pub(crate) use connectors::example_of_copy;
pub(crate) use describe::{plan_entity, result_fields};
pub(crate) use dropped_topics::record_drops;
pub(crate) use history::Script;
pub(crate) use insert::Inserter;
pub(crate) use rehearsal::rehearse;
pub(crate) use script::{headless, predict, run_script};
pub(crate) use show::is_listed;

use crate::commands::Snapshot;
use crate::error::{ApiError, Code, Result};
use crate::http::Kind;
use crate::session::{Parsed, Session};

/// Makes an entity of a JSON object.
pub(crate) fn entity(kind: &str, mut body: Json) -> Json {
    body["@type"] = kind.into();
    body["warnings"] = json!([]);
    body
}

/// Whether a statement goes through the command topic.
fn is_command(statement: &Statement) -> bool {
    use Statement as S;
    matches!(
        statement,
        S::CreateSource(_)
            | S::CreateAs(_)
            | S::InsertInto { .. }
            | S::DropSource { .. }
            | S::AlterSource { .. }
            | S::CreateType { .. }
            | S::DropType { .. }
            | S::Control { .. }
            | S::AlterSystem { .. }
    )
}

/// Whether the planner has a plan for a statement that is not a query.
pub(crate) fn is_planned(statement: &Statement) -> bool {
    is_command(statement) || matches!(statement, Statement::InsertValues { .. })
}

pub(crate) fn wrong_endpoint() -> ApiError {
    let message = "The following statement types should be issued to the websocket endpoint \
                   '/query':\n\t* PRINT\n\t* SELECT";
    ApiError::new(Code::QueryEndpoint, message)
}

/// The text that responses repeat. A connector's properties may be passwords.
fn echo(parsed: &Parsed) -> String {
    match &parsed.statement {
        Statement::CreateConnector { name, is_source, .. } => {
            let kind = if *is_source { "SOURCE" } else { "SINK" };
            format!("CREATE {kind} CONNECTOR `{}` WITH (...);", name.replace('`', "``"))
        }
        Statement::CreateSink { name, relation, .. } => {
            format!("CREATE SINK {} FROM {relation} WITH (...);", sql_syntax::quote_name(name))
        }
        _ => parsed.text.clone(),
    }
}

/// Applies a statement that only changes the session, and tells whether it was one. Also refuses
/// what is wrong whatever the catalog holds.
fn apply_to_session(session: &mut Session, statement: &Statement) -> Result<bool> {
    let applied = match statement {
        Statement::Set { name, value } => session.set(name, value),
        Statement::Unset { name } => {
            session.server.check_override(name).map(|()| session.unset(name))
        }
        Statement::Define { name, value } => session.define(name, value),
        Statement::Undefine { name } => {
            session.variables.retain(|known, _| !known.eq_ignore_ascii_case(name));
            Ok(())
        }
        Statement::AlterSystem { name, value } => {
            match session.server.check_property(name, value) {
                Ok(true) => return Ok(false),
                Ok(false) => Err(format!("{name} has no effect")),
                Err(error) => Err(error),
            }
        }
        Statement::Query(_) | Statement::Print { .. } => return Err(wrong_endpoint()),
        Statement::RunScript(_) => Err("RUN SCRIPT is a command of the shell".to_owned()),
        _ => return Ok(false),
    };
    applied.map(|()| true).map_err(ApiError::statement)
}

/// Runs one statement that is no query. Some have no entity.
async fn execute(session: &mut Session, parsed: &Parsed) -> Result<Option<Json>> {
    audit::begin(parsed);
    let result = match apply_to_session(session, &parsed.statement) {
        Ok(true) => Ok(None),
        Ok(false) => dispatch(session, parsed).await,
        Err(error) => Err(error),
    };
    record(session, parsed, &result);
    let mut entity = result.map_err(|error| error.in_statement(&echo(parsed)))?;
    if let Some(entity) = &mut entity {
        entity["statementText"] = echo(parsed).into();
        // PostgreSQL's protocol sends them as notices.
        if let Some(warnings) = entity.get_mut("warnings").and_then(Json::as_array_mut)
            && session.is_http
        {
            let texts = session.notices.take_warnings();
            warnings.extend(texts.into_iter().map(|text| json!({"message": text})));
        }
    }
    Ok(entity)
}

/// Adds the end of a statement to the audit log and the metrics.
fn record<T>(session: &Session, parsed: &Parsed, result: &Result<T>) {
    audit::finish(result);
    let kind = if is_command(&parsed.statement) { Kind::Command } else { Kind::Other };
    session.server.counters.count(kind, result.is_ok());
}

async fn dispatch(session: &Session, parsed: &Parsed) -> Result<Option<Json>> {
    let snapshot = session.server.commands.snapshot();
    let entity = match &parsed.statement {
        Statement::InsertValues { .. } => {
            return insert::values(session, &snapshot, parsed).await.map(|()| None);
        }
        Statement::Control { action: QueryAction::Terminate, query: Some(id) }
            if crate::queries::is_transient_id(id) =>
        {
            session.server.close_query(&session.user, id, true).await?;
            entity("terminate_query", json!({"queryId": id.as_str(), "wasTerminated": true}))
        }
        Statement::Control { action: QueryAction::DismissWarnings, query } => {
            Box::pin(dismiss::warnings(session, &snapshot, parsed, query.as_deref())).await?
        }
        statement if is_command(statement) => {
            let outcome = run_command(session, Definition::Ksql(Box::new(parsed.clone()))).await?;
            outcome.map_or_else(|it| entity("warning_entity", json!({"message": it})), status)
        }
        _ => Box::pin(inquire(session, &snapshot, parsed)).await?,
    };
    Ok(Some(if session.dialect == Dialect::Postgres { tabular::of_entity(entity) } else { entity }))
}

/// Runs a statement that leaves the catalog as it is.
async fn inquire(session: &Session, snapshot: &Snapshot, parsed: &Parsed) -> Result<Json> {
    use Statement as S;
    let wait = |timeout: &Option<sql_syntax::Duration>| {
        timeout.map(|timeout| Duration::from_millis(timeout.millis().unsigned_abs()))
    };
    if let S::ExplainStatement(statement) = &parsed.statement {
        return describe::explain_statement(session, snapshot, statement).await;
    }
    let catalog = session.user.visible(&snapshot.catalog).await?;
    let snapshot = &Snapshot { catalog, ..snapshot.clone() };
    let is_standard = session.dialect == Dialect::Postgres;
    match &parsed.statement {
        S::Show { listing: Listing::Functions, .. } if is_standard => {
            Ok(tabular::functions(session, None))
        }
        S::DescribeFunction(name) if is_standard => {
            Ok(tabular::functions(session, Some(name.as_str())))
        }
        S::DescribeSource { .. } if is_standard => {
            let written =
                tokenize(&parsed.text).skip(1).find(|it| !it.is("EXTENDED") && !it.is(";"));
            tabular::describe(session, written.map_or("extended", |it| it.text)).await
        }
        S::DescribeRelation(relation) => tabular::describe(session, relation).await,
        S::ShowCreate(relation) => tabular::show_create(session, relation).await,
        S::Show { listing, is_extended } => {
            show::list(session, snapshot, *listing, *is_extended).await
        }
        S::DescribeSource { name, is_extended } => {
            describe::one(session, snapshot, name, *is_extended).await
        }
        S::DescribeAll { kind, is_extended } => {
            Ok(describe::all(session, snapshot, *kind, *is_extended).await)
        }
        S::DescribeFunction(name) => show::function(session, name),
        S::ExplainQuery(id) => describe::explain_query(session, snapshot, id).await,

        S::DescribeConnector(name) => connectors::describe(session, snapshot, name).await,
        S::CreateConnector { name, is_source, if_not_exists, properties } => {
            Box::pin(agents::check_connector(session, properties)).await?;
            connectors::create(session, (name, *is_source), *if_not_exists, properties).await
        }
        S::DropConnector { name, if_exists } => connectors::drop(session, name, *if_exists).await,
        S::CreateSink { name, if_not_exists, relation, properties } => {
            Box::pin(sinks::create(session, name, *if_not_exists, relation, properties)).await
        }
        S::DropSink { name, if_exists } => Box::pin(sinks::drop(session, name, *if_exists)).await,
        S::ShowSinks => sinks::list(session, &snapshot.catalog).await,
        S::AssertTopic { exists, topic, properties, timeout } => {
            assertions::topic(session, (topic, *exists), properties, wait(timeout)).await
        }
        S::AssertSchema { exists, subject, id, timeout } => {
            assertions::schema(session, (subject.as_deref(), *id), *exists, wait(timeout)).await
        }
        _ => Err(ApiError::statement("This statement cannot run here")),
    }
}

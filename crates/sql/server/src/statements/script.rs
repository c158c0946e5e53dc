//! Several statements in a row: those of a request, or of a headless server's file.

use serde_json::Value as Json;
use sql::{Catalog, CommandPlan, Facts, Plan, Planner, TopicFacts};
use sql_format::RegistrySchema;
use sql_syntax::{Statement, StatementText, tokenize};

use super::{apply_to_session, echo, execute, is_planned};
use crate::commands::Snapshot;
use crate::error::{ApiError, Result};
use crate::facts;
use crate::session::{Parsed, Session, statements};
use crate::standard::is_administration;

/// Validates all statements of a request, then runs them in order.
pub(crate) async fn run_script(session: &mut Session, text: &str) -> Result<Vec<Json>> {
    let sources = statements(text)?;
    if let Some((dialect, zone)) = &session.repeated {
        return Box::pin(session.repeat_definitions(text, *dialect, zone)).await;
    }
    let snapshot = session.server.commands.latest().await?;
    if session.dialect == sql_binder::Dialect::Postgres && !is_administration(text) {
        return Ok(vec![Box::pin(session.execute_in_dialect(text)).await?]);
    }
    if sources.len() > 1 {
        rehearse(session.clone(), &snapshot, &sources).await?;
    }
    let mut entities = Vec::new();
    for source in sources {
        match run(session, source).await {
            Ok(entity) => entities.extend(entity),
            Err(error) => {
                let error = session.naming_standard_sql(source, error).await;
                return Err(ApiError { entities, ..error });
            }
        }
    }
    Ok(entities)
}

async fn run(session: &mut Session, source: StatementText<'_>) -> Result<Option<Json>> {
    if lists_views(source.text) {
        return Box::pin(session.views_entity()).await.map(Some);
    }
    let parsed = session.parse(&session.server.commands.snapshot().catalog, source)?;
    execute(session, &parsed).await
}

/// ksqlDB has no views, but its clients see them among the streams and tables.
fn lists_views(text: &str) -> bool {
    let words: Vec<_> = tokenize(text).filter(|token| !token.is(";")).take(3).collect();
    matches!(words[..], [show, views] if show.is("SHOW") && views.is("VIEWS"))
}

/// Plans the statements against a copy of the catalog, so that a mistake in a later one leaves
/// nothing half done. It ends at a statement whose effect on topics and schemas is not predictable.
async fn rehearse(
    mut session: Session,
    snapshot: &Snapshot,
    sources: &[StatementText<'_>],
) -> Result<()> {
    let (mut catalog, mut facts) = (snapshot.catalog.clone(), facts::empty(&session.user));
    for source in sources.iter().filter(|source| !lists_views(source.text)) {
        let planned = match session.parse(&catalog, *source) {
            Ok(parsed) => {
                let failed = |error: ApiError| error.in_statement(&echo(&parsed));
                apply_to_session(&mut session, &parsed.statement).map_err(failed)?;
                match &parsed.statement {
                    Statement::CreateConnector { .. }
                    | Statement::AssertTopic { .. }
                    | Statement::AssertSchema { .. }
                    | Statement::AlterSystem { .. } => return Ok(()),
                    Statement::Control { query: Some(id), .. }
                        if crate::queries::is_transient_id(id) =>
                    {
                        continue;
                    }
                    statement if !is_planned(statement) => continue,
                    // The processing log's stream, which comes with the first command, shifts query IDs.
                    _ if snapshot.version == 0 && mentions_what_is_not_there(&session, &parsed) => {
                        return Ok(());
                    }
                    statement => {
                        session.user.check_names(snapshot, statement).await.map_err(failed)?
                    }
                }
                let settings = session.settings(snapshot).map_err(failed)?;
                let plan = |planner: &Planner<'_>| planner.plan(&parsed.statement, &parsed.text);
                session.plan((&catalog, &settings), &mut facts, plan).await.map_err(failed)
            }
            Err(error) => Err(error),
        };
        let plan = match planned {
            Ok(plan) => plan,
            Err(rejection) => return Err(session.naming_standard_sql(*source, rejection).await),
        };
        if let Plan::Command(plan) = plan {
            let applied = catalog.apply(&plan.command, &session.server.host);
            applied.map_err(|error| ApiError::from(error).in_statement(source.text))?;
            predict(plan, &mut facts);
        }
    }
    Ok(())
}

fn mentions_what_is_not_there(session: &Session, parsed: &Parsed) -> bool {
    let stream = session.server.config.log.stream.as_deref();
    matches!(parsed.statement, Statement::Control { .. })
        || stream.is_some_and(|name| parsed.text.to_uppercase().contains(&name.to_uppercase()))
}

/// Changes the facts as a plan would.
pub(crate) fn predict(plan: CommandPlan, facts: &mut Facts) {
    for topic in plan.create_topics {
        let retention = topic.configs.iter().find(|(name, _)| name == "retention.ms");
        let retention_ms = retention.and_then(|(_, value)| value.parse().ok());
        let replicas = topic.replicas.unwrap_or(1);
        facts.topics.insert(
            topic.name,
            Some(TopicFacts { partitions: topic.partitions, replicas, retention_ms }),
        );
    }
    for new in plan.register {
        let schema = RegistrySchema {
            id: 0,
            schema_type: new.schema_type,
            schema: new.text,
            references: Vec::new(),
        };
        facts.subjects.insert(new.subject, Some(schema));
    }
    facts.topics.extend(plan.delete_topics.into_iter().map(|name| (name, None)));
    facts.subjects.extend(plan.delete_subjects.into_iter().map(|name| (name, None)));
}

/// Runs the file of a headless server.
pub(crate) async fn headless(session: &mut Session, text: &str) -> Result<()> {
    use Statement as S;
    for source in statements(text)? {
        // Custom types do not exist yet, so this finds only what parses without them.
        let Ok(parsed) = session.parse(&Catalog::default(), source) else { continue };
        let is_allowed = matches!(
            parsed.statement,
            S::CreateSource(_)
                | S::CreateAs(_)
                | S::CreateType { .. }
                | S::InsertInto { .. }
                | S::Set { .. }
                | S::Unset { .. }
                | S::Define { .. }
                | S::Undefine { .. }
        );
        if !is_allowed {
            let message = "Unsupported statement. Headless mode supports CREATE STREAM, CREATE \
                           TABLE, CREATE TYPE, INSERT INTO ... SELECT, SET, UNSET, DEFINE and UNDEFINE";
            return Err(ApiError::statement(message).in_statement(&echo(&parsed)));
        }
    }
    run_script(session, text).await?;
    if session.server.commands.snapshot().queries.is_empty() {
        return Err(ApiError::statement("The SQL file does not contain any persistent queries"));
    }
    Ok(())
}

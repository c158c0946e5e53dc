//! Finds a statement that was sent in the wrong language. Nothing here runs one.

use sql::standard::{KsqlOnly, ksql_only};
use sql_binder::Dialect;
use sql_scalar::code;
use sql_syntax::{Position, SourceKind, Statement, StatementText};

use super::is_administration;
use crate::commands::Snapshot;
use crate::error::{ApiError, Code, Result};
use crate::session::{Parsed, Session};
use crate::statements::is_planned;

const IS_KSQL: &str = "this statement is in ksqlDB's language, not in standard SQL";
const IS_AMBIGUOUS: &str = "in ksqlDB's language this statement starts a persistent query, and in \
    standard SQL it copies the present rows. For the copy, choose the dialect postgres";
const IS_STANDARD: &str = "This is standard SQL. Run it with ottla sql, with a PostgreSQL client, \
    or in a request with the dialect postgres.";

/// Whether standard SQL does not understand a statement, as opposed to rejecting what it asks for.
fn is_not_understood(error: &ApiError) -> bool {
    let state = error.sql.as_ref().map_or("", |it| it.code);
    error.code == Code::BadStatement
        && (state.starts_with("42") || state == code::FEATURE_NOT_SUPPORTED)
}

impl Session {
    /// Returns the index of the first statement that is meant in ksqlDB's language, and how that
    /// shows. All are judged by the present catalog, so that a script can fail before it begins.
    pub(crate) async fn find_ksql(&self, texts: &[String]) -> Result<Option<(usize, String)>> {
        let latest = self.server.commands.latest().await?;
        // The result must not tell that a hidden stream exists.
        let visible = self.user.visible(&latest.catalog).await?;
        for (index, text) in texts.iter().enumerate() {
            let parsed =
                self.parse(&visible, StatementText { text, position: Position::START }).ok();
            let statement = parsed.as_ref().map(|it| &it.statement);
            let reason = match (ksql_only(text, statement, &visible), &parsed) {
                (Some(KsqlOnly::Plainly), _) => Some(IS_KSQL.to_owned()),
                (Some(KsqlOnly::ByItsSources), _) => Some(IS_AMBIGUOUS.to_owned()),
                (None, Some(parsed)) if !is_administration(text) => {
                    Box::pin(self.plans_only_as_ksql(&latest, parsed)).await
                }
                (None, _) => None,
            };
            if let Some(reason) = reason {
                return Ok(Some((index, reason)));
            }
        }
        Ok(None)
    }

    /// Finds what only the planners can tell, such as a call of `UCASE`. Any other error is left to
    /// the statement's own run.
    async fn plans_only_as_ksql(&self, snapshot: &Snapshot, parsed: &Parsed) -> Option<String> {
        let is_candidate = match &parsed.statement {
            // A script may have very many of these.
            Statement::InsertValues { target, .. } => {
                let catalog = &snapshot.catalog;
                catalog.source(&target.name).is_some()
                    && catalog.declaration(&target.name).is_none()
            }
            Statement::Control { .. } => false,
            other => is_planned(other) || matches!(other, Statement::Query(_)),
        };
        if !is_candidate {
            return None;
        }
        let rejection = self.bind_text(&parsed.text).await.err().filter(is_not_understood)?;
        Box::pin(self.plan_statement(snapshot, parsed)).await.ok()?;
        let rejection = Box::pin(self.with_quoting_hint(&parsed.text, rejection)).await;
        Some(format!("only ksqlDB's language has this statement. In standard SQL: {rejection}"))
    }

    /// Adds the way out to ksqlDB's error, if the statement is one of standard SQL.
    pub(crate) async fn naming_standard_sql(
        &self,
        source: StatementText<'_>,
        mut error: ApiError,
    ) -> ApiError {
        if self.dialect == Dialect::Ksql
            && error.code == Code::BadStatement
            && Box::pin(self.is_standard_sql(source)).await
        {
            error.message = format!("{}\n{IS_STANDARD}", error.message);
        }
        error
    }

    async fn is_standard_sql(&self, source: StatementText<'_>) -> bool {
        let snapshot = self.server.commands.snapshot();
        let statement = self.parse(&snapshot.catalog, source).ok().map(|it| it.statement);
        if ksql_only(source.text, statement.as_ref(), &snapshot.catalog).is_some() {
            return false;
        }
        match statement {
            // Also with ksqlDB's back quotes and types, which earlier releases took.
            None if !sql_syntax::is_query(source.text) => [Dialect::Postgres, Dialect::Ksql]
                .into_iter()
                .any(|spelling| sql_binder::parse(source.text, spelling).is_ok()),
            Some(Statement::CreateSource(create)) => {
                create.kind == SourceKind::Table
                    && sql_binder::parse(source.text, Dialect::Postgres).is_ok()
            }
            Some(
                Statement::InsertValues { target, .. } | Statement::AlterSource { target, .. },
            ) if snapshot.catalog.declaration(&target.name).is_none() => false,
            None
            | Some(
                Statement::Query(_)
                | Statement::ExplainStatement(_)
                | Statement::InsertValues { .. }
                | Statement::InsertInto { .. }
                | Statement::AlterSource { .. },
            ) => self.bind_text(source.text).await.is_ok(),
            Some(_) => false,
        }
    }
}

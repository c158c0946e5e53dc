//! Statements in requests over HTTP. They have no connection, and so no settings.

use serde_json::{Value as Json, json};
use sql::standard::is_command;
use sql_binder::{Dialect, SessionCommand, Statement as S, TransactionMode};
use sql_scalar::{Datum as _, Error, code};

use super::{
    Call, DATABASE, Planned, SERVER_VERSION, columns, is_change, is_listing, kind_name, tag,
};
use crate::error::{ApiError, Result};
use crate::queries::Rows;
use crate::session::Session;
use crate::statements::{self, entity, tabular};

/// The ID in the status of a statement without a command. Its message is PostgreSQL's command tag.
const TAGGED_ID: &str = "table/rows/execute";

/// The error of a `BEGIN`, `COMMIT` or `ROLLBACK` whose counterpart may be in another request.
pub(super) fn spans_requests(message: &str) -> Error {
    Error::new(
        code::FEATURE_NOT_SUPPORTED,
        format!("{message}: a transaction ends with its request"),
    )
    .with_hint(
        "Send BEGIN, the statements and COMMIT together: as one script, or to POST /transaction.",
    )
}

/// Rejects what needs a connection.
pub(super) fn check_available(statement: &S) -> Result<(), Error> {
    let what = match statement {
        S::Session(SessionCommand::Begin(TransactionMode {
            isolation: None,
            is_read_only: None,
        })) => {
            return Err(spans_requests("BEGIN has no COMMIT"));
        }
        S::Session(SessionCommand::Commit | SessionCommand::Rollback) => {
            return Err(spans_requests("there is no transaction in progress"));
        }
        S::Session(SessionCommand::Show(Some(name))) if is_listing(name) => return Ok(()),
        S::Session(_) | S::Declare { .. } | S::Execute { .. } => "this statement",
        S::CopyFrom(_) | S::CopyTo(..) => "COPY",
        _ if is_change(statement) && columns(statement).is_some() => "RETURNING",
        _ => return Ok(()),
    };
    Err(Error::unsupported(format_args!("without a session, {what}"))
        .with_hint("Use ottla sql, or a PostgreSQL client on sql.postgres.listener."))
}

impl Session {
    pub(crate) async fn query_in_dialect(&self, text: &str) -> Result<Rows> {
        self.open(self.bind_text(text).await?).await
    }

    pub(crate) async fn execute_in_dialect(&self, text: &str) -> Result<Json> {
        let planned = self.bind_text(text).await.map_err(|error| error.in_statement(text))?;
        self.execute_bound(planned).await
    }

    pub(super) async fn execute_bound(&self, planned: Box<Planned>) -> Result<Json> {
        if let S::Session(SessionCommand::Show(Some(name))) = &planned.bound.statement {
            let all = self.listing(name).await?;
            let rows = all.iter().map(|it| json!([it.relation.name, kind_name(it.relation.kind)]));
            return Ok(tabular::rows(&["name", "type"], rows.collect()));
        }
        Box::pin(self.execute_for_entity(planned)).await
    }

    /// Runs definitions of the change history, with the spelling and time zone that they had.
    pub(crate) async fn repeat_definitions(
        &self,
        text: &str,
        dialect: Dialect,
        zone: &str,
    ) -> Result<Vec<Json>> {
        let mut entities = Vec::new();
        for parsed in sql_binder::split(text, dialect)? {
            let call = self.call_without_connection(parsed, zone).await?;
            let planned = self.bind(call).await?;
            if !is_command(&planned.bound.statement) {
                return Err(ApiError::statement("postgresZone is only for CREATE, ALTER and DROP"));
            }
            entities.push(Box::pin(self.execute_for_entity(planned)).await?);
        }
        Ok(entities)
    }

    pub(super) async fn call_without_connection(
        &self,
        parsed: sql_binder::Parsed,
        zone: &str,
    ) -> Result<Call> {
        let identity = sql_system::Session {
            user: self.user.name().unwrap_or(DATABASE).to_owned(),
            database: self.database.name.clone(),
            backend_pid: 0,
            settings: vec![("server_version".to_owned(), SERVER_VERSION.to_owned())],
            ..sql_system::Session::default()
        };
        self.call(parsed, identity, (self.server.env.clock().wall_ms(), zone)).await
    }

    /// Runs a statement that is not a query, and returns its entity.
    async fn execute_for_entity(&self, planned: Box<Planned>) -> Result<Json> {
        let text = planned.call.parsed.text().to_owned();
        let mut entity = self.entity(planned, &text).await.map_err(|it| it.in_statement(&text))?;
        let warnings = self.notices.take().into_iter().map(|(_, text)| json!({"message": text}));
        (entity["warnings"], entity["statementText"]) = (warnings.collect(), text.into());
        Ok(entity)
    }

    async fn entity(&self, planned: Box<Planned>, text: &str) -> Result<Json> {
        let tag = match &planned.bound.statement {
            S::Query(_) | S::Subscribe(..) => return Err(statements::wrong_endpoint()),
            statement => tag(statement),
        };
        let done = self.execute(planned, None).await?;
        if let Some(accepted) = done.accepted {
            return Ok(statements::status(accepted));
        }
        if tag == "EXPLAIN" {
            let lines: Vec<_> = done.rows.iter().flatten().map(|line| line.text()).collect();
            return Ok(statements::plan_entity(text, lines.join("\n")));
        }
        let message = if tag.ends_with(' ') { format!("{tag}{}", done.count) } else { tag.into() };
        let status = json!({"status": "SUCCESS", "message": message, "queryId": null});
        let body =
            json!({"commandId": TAGGED_ID, "commandStatus": status, "commandSequenceNumber": -1});
        Ok(entity("currentStatus", body))
    }
}

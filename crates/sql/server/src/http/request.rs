//! The bodies of requests.

use std::collections::BTreeMap;

use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value as Json;
use sql_binder::Dialect;
use web::Request;

use crate::error::{ApiError, Result};
use crate::session::Session;

pub(super) const JSON: &str = "application/json";
pub(super) const KSQL_JSON: &str = "application/vnd.ksql.v1+json";
pub(super) const DELIMITED: &str = "application/vnd.ksqlapi.delimited.v1";
pub(super) const PROTOBUF: &str = "application/vnd.ksql.v1+protobuf";

/// A whole body, or one row of `/inserts-stream`.
pub(super) const BODY_BYTES_MAX: usize = 4 << 20;

/// The body of `/ksql` and `/query`, or with other names that of `/query-stream`.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct Body {
    #[serde(alias = "sql", alias = "target")]
    ksql: Option<String>,
    #[serde(alias = "properties")]
    streams_properties: Option<BTreeMap<String, Json>>,
    session_variables: Option<BTreeMap<String, Json>>,
    command_sequence_number: Option<i64>,
    /// For `ottla undo`, which repeats statements in the dialect that they were written in.
    postgres_zone: Option<String>,
    dialect: Option<String>,
}

#[derive(Deserialize)]
pub(super) struct Script {
    pub(super) statements: Vec<String>,
}

#[derive(Deserialize)]
pub(super) struct Transaction {
    pub(super) statements: Vec<String>,
    #[serde(flatten)]
    pub(super) settings: Body,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct CloseQuery {
    pub(super) query_id: String,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Terminate {
    pub(super) delete_topic_list: Option<Vec<String>>,
}

pub(super) fn parse_json<T: DeserializeOwned>(bytes: &[u8]) -> Result<T> {
    let bytes = if bytes.is_empty() { b"null" } else { bytes };
    serde_json::from_slice(bytes)
        .map_err(|error| ApiError::request(format!("Invalid JSON in request: {error}")))
}

pub(super) async fn read_json<T: DeserializeOwned>(request: Request) -> Result<T> {
    parse_json(&request.body.read(BODY_BYTES_MAX).await?)
}

/// The members of an object as text, without the null ones.
fn texts(members: Option<BTreeMap<String, Json>>) -> impl Iterator<Item = (String, String)> {
    members.into_iter().flatten().filter_map(|(name, value)| match value {
        Json::Null => None,
        Json::String(text) => Some((name, text)),
        other => Some((name, other.to_string())),
    })
}

impl Body {
    /// Configures the session, and returns the SQL text or the target.
    pub(super) async fn apply_to(mut self, session: &mut Session) -> Result<String> {
        let missing = || {
            ApiError::request("Invalid JSON in request: the field ksql, sql or target is missing")
        };
        let text = self.ksql.take().ok_or_else(missing)?;
        self.configure(session).await.map(|()| text)
    }

    /// Gives the session its properties and variables, and waits for the command that the request
    /// follows.
    pub(super) async fn configure(self, session: &mut Session) -> Result<()> {
        session.is_http = true;
        session.dialect = match self.dialect.as_deref() {
            None | Some("ksql") => Dialect::Ksql,
            Some("postgres") => Dialect::Postgres,
            Some(_) => return Err(ApiError::request("The dialect must be postgres or ksql")),
        };
        // Earlier releases stored definitions of standard SQL with ksqlDB's names and functions too.
        let spelling = if self.dialect.is_some() { session.dialect } else { Dialect::Postgres };
        session.repeated = self.postgres_zone.map(|zone| (spelling, zone));
        for (name, value) in texts(self.streams_properties) {
            session.set(&name, &value).map_err(ApiError::request)?;
        }
        for (name, value) in texts(self.session_variables) {
            session.define(&name, &value).map_err(ApiError::request)?;
        }
        if let Some(offset) = self.command_sequence_number.filter(|offset| *offset >= 0) {
            let server = &session.server;
            Box::pin(server.commands.reach(offset, server.config.command_timeout)).await?;
        }
        Ok(())
    }
}

//! ClickHouse's HTTP interface.

use bytes::Bytes;
use connector_io::{Error as RemoteError, Http, Method, Request, encode};
use env::Env;

use crate::settings::Config;

/// A connection.
pub(crate) struct Server {
    http: Http,
    user: String,
    password: String,
}

/// Codes of ClickHouse for what passes: too many parts or queries, timeouts, memory, read-only
/// tables, no Keeper, a shutdown.
const TRANSIENT_CODES: &[u32] =
    &[159, 160, 164, 173, 202, 203, 209, 210, 225, 241, 242, 252, 236, 319, 425, 999];
/// Codes for login, rights, and what does not exist.
const FATAL_CODES: &[u32] = &[60, 81, 192, 193, 194, 195, 291, 497, 516];

/// Quotes a name.
pub(crate) fn quote(name: &str) -> String {
    format!("`{}`", name.replace('\\', "\\\\").replace('`', "\\`"))
}

impl Server {
    pub(crate) fn new(env: &Env, config: &Config) -> Result<Self, String> {
        let http = Http::new(env, (&config.host, config.port), config.tls.as_ref(), config.timeout);
        Ok(Server {
            http: http.map_err(|error| error.to_string())?,
            user: config.user.clone(),
            password: config.password.clone(),
        })
    }

    pub(crate) async fn connect(&mut self) -> Result<(), connector_io::Unreachable> {
        self.http.connect().await
    }

    /// Runs a statement. `parameters` are settings, or values for its placeholders after `param_`.
    pub(crate) async fn run(
        &mut self,
        statement: &str,
        parameters: &[(&str, &str)],
        body: Bytes,
    ) -> Result<Bytes, RemoteError> {
        let mut target = format!("/?query={}", encode(statement, b""));
        for (name, value) in parameters {
            target.push_str(&format!("&{}={}", encode(name, b""), encode(value, b"")));
        }
        let headers = vec![
            ("x-clickhouse-user".to_owned(), self.user.clone()),
            ("x-clickhouse-key".to_owned(), self.password.clone()),
        ];
        let request = Request { method: Method::POST, target, headers, body };
        let response = self.http.send(&request).await;
        let response = response.map_err(|error| RemoteError::Retriable(error.to_string()))?;
        let code =
            response.header("x-clickhouse-exception-code").and_then(|code| code.parse().ok());
        if response.is_success() && code.is_none() {
            return Ok(response.body);
        }
        let text = format!("ClickHouse error: {}", response.summary());
        Err(match (code, response.status) {
            (Some(code), _) if TRANSIENT_CODES.contains(&code) => RemoteError::Retriable(text),
            (Some(code), _) if FATAL_CODES.contains(&code) => RemoteError::Fatal(text),
            (Some(_), _) => RemoteError::Rejected(text),
            (None, 401 | 403 | 404) => RemoteError::Fatal(text),
            (None, _) => RemoteError::Retriable(text),
        })
    }

    /// Runs a query, and returns its rows as JSON.
    pub(crate) async fn rows(
        &mut self,
        query: &str,
        parameters: &[(&str, &str)],
    ) -> Result<Vec<serde_json::Value>, RemoteError> {
        let query = format!("{query} FORMAT JSONEachRow");
        let response = self.run(&query, parameters, Bytes::new()).await?;
        let lines = response.split(|byte| *byte == b'\n').filter(|line| !line.is_empty());
        let rows: Result<_, _> = lines.map(serde_json::from_slice).collect();
        rows.map_err(|error| {
            RemoteError::Fatal(format!("ClickHouse returned invalid JSON: {error}"))
        })
    }

    /// Returns names and types of the columns that can be written; none if there is no table.
    pub(crate) async fn columns(
        &mut self,
        database: &str,
        table: &str,
    ) -> Result<Vec<(String, String)>, RemoteError> {
        let query = "SELECT name, type FROM system.columns WHERE database = {d:String} \
                     AND table = {t:String} AND default_kind NOT IN ('MATERIALIZED', 'ALIAS') \
                     ORDER BY position";
        let rows = self.rows(query, &[("param_d", database), ("param_t", table)]).await?;
        let text = |row: &serde_json::Value, name: &str| {
            row.get(name).and_then(|value| value.as_str()).unwrap_or_default().to_owned()
        };
        Ok(rows.iter().map(|row| (text(row, "name"), text(row, "type"))).collect())
    }
}

//! ClickHouse's HTTP interface.

use bytes::Bytes;
use connector_io::{Http, Method, Request, encode};
use env::Env;

use crate::settings::Plan;

/// Why ClickHouse did not do something.
#[derive(Clone, Debug, thiserror::Error)]
pub(crate) enum Trouble {
    /// It is away or busy.
    #[error("{0}")]
    Away(String),
    /// It does not take these rows.
    #[error("{0}")]
    Refused(String),
    /// Only a person can help.
    #[error("{0}")]
    Hopeless(String),
}

/// A connection.
pub(crate) struct Server {
    http: Http,
    user: String,
    password: String,
}

/// Codes of ClickHouse for what passes: too many parts or queries, timeouts, memory, read-only
/// tables, no Keeper, a shutdown.
const PASSING: &[u32] =
    &[159, 160, 164, 173, 202, 203, 209, 210, 225, 241, 242, 252, 236, 319, 425, 999];
/// Codes for login, rights, and what does not exist.
const HOPELESS: &[u32] = &[60, 81, 192, 193, 194, 195, 291, 497, 516];

/// Quotes a name.
pub(crate) fn quote(name: &str) -> String {
    format!("`{}`", name.replace('\\', "\\\\").replace('`', "\\`"))
}

impl Server {
    pub(crate) fn new(env: &Env, plan: &Plan) -> Result<Self, String> {
        let http = Http::new(env, (&plan.host, plan.port), plan.tls.as_ref(), plan.limit);
        Ok(Server {
            http: http.map_err(|error| error.to_string())?,
            user: plan.user.clone(),
            password: plan.password.clone(),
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
    ) -> Result<Bytes, Trouble> {
        let mut target = format!("/?query={}", encode(statement, b""));
        for (name, value) in parameters {
            target.push_str(&format!("&{}={}", encode(name, b""), encode(value, b"")));
        }
        let headers = vec![
            ("x-clickhouse-user".to_owned(), self.user.clone()),
            ("x-clickhouse-key".to_owned(), self.password.clone()),
        ];
        let request = Request { method: Method::POST, target, headers, body };
        let answer = self.http.send(&request).await;
        let answer = answer.map_err(|error| Trouble::Away(error.to_string()))?;
        let code = answer.header("x-clickhouse-exception-code").and_then(|code| code.parse().ok());
        if answer.is_success() && code.is_none() {
            return Ok(answer.body);
        }
        let text = format!("ClickHouse says: {}", answer.summary());
        Err(match (code, answer.status) {
            (Some(code), _) if PASSING.contains(&code) => Trouble::Away(text),
            (Some(code), _) if HOPELESS.contains(&code) => Trouble::Hopeless(text),
            (Some(_), _) => Trouble::Refused(text),
            (None, 401 | 403 | 404) => Trouble::Hopeless(text),
            (None, _) => Trouble::Away(text),
        })
    }

    /// Runs a query, and returns its rows as JSON.
    pub(crate) async fn rows(
        &mut self,
        query: &str,
        parameters: &[(&str, &str)],
    ) -> Result<Vec<serde_json::Value>, Trouble> {
        let query = format!("{query} FORMAT JSONEachRow");
        let answer = self.run(&query, parameters, Bytes::new()).await?;
        let lines = answer.split(|byte| *byte == b'\n').filter(|line| !line.is_empty());
        let rows: Result<_, _> = lines.map(serde_json::from_slice).collect();
        rows.map_err(|error| Trouble::Hopeless(format!("ClickHouse sends no JSON: {error}")))
    }

    /// Returns names and types of the columns that can be written; none if there is no table.
    pub(crate) async fn columns(
        &mut self,
        database: &str,
        table: &str,
    ) -> Result<Vec<(String, String)>, Trouble> {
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

//! ClickHouse's HTTP interface.

use bytes::Bytes;
use connector_io::{Auth, Error as RemoteError, Http, Method, Request, encode};
use env::Env;
use serde_json::Value as Json;

use crate::error::classify;
use crate::settings::Config;
use crate::table::TableName;

/// The names of one setting. Older servers know only the second.
const ALTER_SYNC: [&str; 2] = ["alter_sync", "replication_alter_partitions_sync"];

/// A connection.
pub(crate) struct Server {
    http: Http,
    authorization: String,
    features: Option<Features>,
    alter_sync: String,
}

/// What differs between versions of the server.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Features {
    /// It knows `insert_deduplication_token` and `async_insert`.
    pub(crate) has_tokens: bool,
    /// `Date32` and `DateTime64` reach the year 9999.
    pub(crate) has_wide_dates: bool,
}

/// Quotes a name.
pub(crate) fn quote(name: &str) -> String {
    format!("`{}`", name.replace('\\', "\\\\").replace('`', "\\`"))
}

/// Quotes a string.
pub(crate) fn literal(text: &str) -> String {
    format!("'{}'", text.replace('\\', "\\\\").replace('\'', "\\'"))
}

/// The `ON CLUSTER` clause, if there is a cluster.
pub(crate) fn on_cluster(cluster: &str) -> String {
    match cluster {
        "" => String::new(),
        cluster => format!(" ON CLUSTER {}", quote(cluster)),
    }
}

/// A string column of a result row.
pub(crate) fn text<'a>(row: &'a Json, name: &str) -> &'a str {
    row[name].as_str().unwrap_or_default()
}

impl Server {
    pub(crate) fn new(env: &Env, config: &Config) -> Result<Self, String> {
        let http = Http::new(env, (&config.host, config.port), config.tls.as_ref(), config.timeout);
        let http = http.map_err(|error| error.to_string())?.with_proxy(config.proxy.as_ref());
        let Auth::Header(authorization) = Auth::basic(&config.user, &config.password) else {
            return Err("no credentials are configured".to_owned());
        };
        let given = config.settings.iter().find(|it| ALTER_SYNC.contains(&it.0.as_str()));
        let alter_sync = given.map_or("2", |it| it.1.as_str()).to_owned();
        Ok(Server { http, authorization, features: None, alter_sync })
    }

    pub(crate) async fn connect(&mut self) -> Result<(), connector_io::Unreachable> {
        self.http.connect().await
    }

    /// Runs a statement with these settings.
    pub(crate) async fn run(
        &mut self,
        statement: &str,
        settings: &[(&str, &str)],
        body: Bytes,
    ) -> Result<Bytes, RemoteError> {
        let mut target = format!("/?query={}", encode(statement, b""));
        for (name, value) in settings {
            target.push_str(&format!("&{}={}", encode(name, b""), encode(value, b"")));
        }
        let headers = vec![("authorization".to_owned(), self.authorization.clone())];
        let request = Request { method: Method::POST, target, headers, body };
        let response = self.http.send(&request).await?;
        classify(&response).map_or(Ok(response.body), Err)
    }

    /// Runs DDL, and returns once all replicas have it. ClickHouse Cloud's default waits for none.
    pub(crate) async fn alter(&mut self, statement: &str) -> Result<(), RemoteError> {
        let alter_sync = self.alter_sync.clone();
        self.run(statement, &[(ALTER_SYNC[1], &alter_sync)], Bytes::new()).await.map(drop)
    }

    /// Runs a query, and returns its rows as JSON.
    pub(crate) async fn rows(&mut self, query: &str) -> Result<Vec<Json>, RemoteError> {
        let response = self.run(&format!("{query} FORMAT JSONEachRow"), &[], Bytes::new()).await?;
        let lines = response.split(|byte| *byte == b'\n').filter(|line| !line.is_empty());
        let rows: Result<_, _> = lines.map(serde_json::from_slice).collect();
        rows.map_err(|error| {
            RemoteError::Fatal(format!("ClickHouse returned invalid JSON: {error}"))
        })
    }

    /// Returns the value of a string expression, with an optional `FROM` clause; empty without
    /// rows.
    pub(crate) async fn value(
        &mut self,
        expression: &str,
        from: &str,
    ) -> Result<String, RemoteError> {
        let rows = self.rows(&format!("SELECT {expression} AS result {from}")).await?;
        Ok(rows.first().map(|row| text(row, "result")).unwrap_or_default().to_owned())
    }

    pub(crate) async fn features(&mut self) -> Result<Features, RemoteError> {
        if let Some(features) = self.features {
            return Ok(features);
        }
        let from = "FROM system.settings WHERE name = 'insert_deduplication_token'";
        let has_tokens = !self.value("name", from).await?.is_empty();
        let last_dates = "concat(toString(toDate32('9999-12-31')), \
                          toString(toDateTime64('9999-12-31', 0, 'UTC')))";
        let has_wide_dates = match self.value(last_dates, "").await {
            Ok(rules) => rules.starts_with("9999-12-319999-12-31"),
            Err(error @ RemoteError::Retriable(_)) => return Err(error),
            // It lacks the types, or rejects the dates.
            Err(_) => false,
        };
        Ok(*self.features.insert(Features { has_tokens, has_wide_dates }))
    }

    /// Returns whether a table drops a block that it has already.
    pub(crate) async fn deduplicates(&mut self, table: &TableName) -> Result<bool, RemoteError> {
        let (database, name) = (literal(&table.database), literal(&table.name));
        let from = format!("FROM system.tables WHERE database = {database} AND name = {name}");
        let engine = self.value("engine_full", &from).await?;
        let is_replicated = engine.starts_with("Replicated") || engine.starts_with("Shared");
        let window = engine.split_once("replicated_deduplication_window = ");
        Ok(window.map_or(is_replicated, |(_, size)| !size.starts_with('0')))
    }
}

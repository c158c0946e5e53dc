//! Streaming SQL: the streams, tables and queries of the SQL server, and statements with their rows.

use std::collections::VecDeque;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use sql_client::{Event, Reply, Rows, Server, Session, items, type_name};
use sql_syntax::{Position, StatementText, tokenize};
use system_topics::SQL_COMMANDS;
use web::client::Target;
use web::{BodyStream, Response};

use super::jobs;
use crate::call::{Call, json as respond};
use crate::console::{Console, is_here};
use crate::error::Error;
use crate::survey::ClusterSnapshot;

const LISTING_TIMEOUT: Duration = Duration::from_secs(5);
/// How long the rows of a query are collected for one response.
const COLLECTION_TIME: Duration = Duration::from_secs(15);
const COLLECTED_ROWS: usize = 100;
const COLLECTED_ROWS_MAX: usize = 10_000;
const COLLECTED_BYTES_MAX: usize = 16 << 20;
/// The first words of the statements that change nothing. One that begins as a query goes to the
/// endpoint for queries, which rejects a write after `WITH`.
const READING: [&str; 10] = [
    "SELECT",
    "WITH",
    "VALUES",
    "SUBSCRIBE",
    "PRINT",
    "SHOW",
    "LIST",
    "DESCRIBE",
    "EXPLAIN",
    "SET",
];

const NO_TRANSACTIONS: &str =
    "Here each statement commits by itself. For a transaction, use ottla sql or psql.";

/// A persistent query.
#[derive(Debug, Default, Serialize)]
pub(crate) struct Query {
    pub(crate) id: String,
    /// The name of the materialized view that it maintains.
    pub(crate) view: Option<String>,
    /// Its row of the job list, unless it runs outside the brokers.
    job: Option<jobs::Row>,
    pub(crate) state: String,
    sql: String,
    pub(crate) group: String,
    lag: Option<i64>,
    late_records: Option<u64>,
    /// In ISO 8601.
    watermark: Option<String>,
    waiting_for: Vec<String>,
    key_warnings: Vec<String>,
    result_warnings: Vec<String>,
    /// The state of a view that grows with its input, in the words of EXPLAIN.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    unbounded_state: Vec<String>,
    /// The latest error.
    pub(crate) error: Option<String>,
    pub(crate) source_topics: Vec<String>,
    pub(crate) sink_topics: Vec<String>,
}

#[derive(Default, Serialize)]
pub(crate) struct Catalog {
    sources: Vec<Value>,
    pub(crate) queries: Vec<Query>,
    /// The server has not listed its views. Materialized ones then look like streams or tables.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    views_unknown: bool,
    /// A broker has not listed its jobs, so the `job` of a query may be missing or incomplete.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    jobs_unknown: bool,
}

pub(super) fn session(console: &Console) -> Result<Session, Error> {
    let route = console.settings().own.sql.clone();
    if console.is_of_tenant() && route.is_none() {
        return Err(Error::closed_to_tenants("SQL"));
    }
    let ((host, port), login) = (console.settings().sql.clone(), &console.settings().connect_login);
    let login = login.clone().filter(|_| route.is_some() || is_here(&host));
    let target = Target { host, port, path: String::new(), is_tls: false };
    let mut server = Server::new(console.cluster().env(), &target, None, login);
    server.route = route;
    Ok(Session::new(server))
}

impl From<sql_client::Error> for Error {
    fn from(error: sql_client::Error) -> Self {
        let status = match error {
            sql_client::Error::Ksql { .. } => {
                let way_out = "Nothing has run. For ksqlDB's language, set dialect to ksql.";
                return Error::bad_request(format!("{error}\n{way_out}"));
            }
            sql_client::Error::Rejected(_) => 400,
            sql_client::Error::Unauthorized | sql_client::Error::Denied(_) => 403,
            _ => 503,
        };
        Error::new(status, error.to_string())
    }
}

/// Returns the catalog if the cluster has a command topic. Otherwise the SQL server is left idle.
pub(crate) async fn catalog_in_use(
    console: &Console,
    snapshot: &ClusterSnapshot,
) -> Result<Catalog, Error> {
    let is_commands = |name: &str| {
        system_topics::find(name).is_some_and(|it| it.name == SQL_COMMANDS && it.matches(name))
    };
    if !snapshot.topics.iter().any(|topic| is_commands(&topic.name)) {
        return Ok(Catalog::default());
    }
    catalog(console, snapshot).await
}

/// Runs statements that list or describe, and returns the array of their entities.
pub(super) async fn describe(console: &Console, statements: &str) -> Result<Value, Error> {
    let request = json!({"ksql": statements});
    let mut server = session(console)?.server;
    let entities =
        tokio::time::timeout(LISTING_TIMEOUT, server.call("/ksql", Some(&request))).await;
    Ok(entities.map_err(|_| Error::new(504, "the SQL server did not respond in time"))??)
}

async fn catalog(console: &Console, snapshot: &ClusterSnapshot) -> Result<Catalog, Error> {
    let entities =
        describe(console, "DESCRIBE STREAMS; DESCRIBE TABLES; SHOW QUERIES EXTENDED;").await?;
    let sources: Vec<_> =
        items(&entities).flat_map(|entity| items(&entity["sourceDescriptions"])).collect();
    let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    let topics = |names: &Value| {
        let named =
            sources.iter().filter(|source| items(names).any(|name| *name == source["name"]));
        named.map(|source| text(&source["topic"])).collect()
    };
    let queries = items(&entities).flat_map(|entity| items(&entity["queryDescriptions"]));
    let queries = queries.filter(|query| query["queryType"] != "PUSH").map(|query| Query {
        id: text(&query["id"]),
        view: query["viewName"].as_str().map(str::to_owned),
        job: None,
        state: text(&query["state"]),
        sql: text(&query["statementText"]),
        group: text(&query["consumerGroupId"]),
        lag: snapshot.group(&text(&query["consumerGroupId"])).map(|group| group.lag()),
        error: items(&query["queryErrors"]).last().map(|error| text(&error["errorMessage"])),
        late_records: query["lateRecords"].as_u64(),
        watermark: query["watermark"].as_str().map(str::to_owned),
        waiting_for: items(&query["waitingFor"]).map(text).collect(),
        key_warnings: items(&query["keyWarnings"]).map(text).collect(),
        result_warnings: items(&query["resultWarnings"]).map(text).collect(),
        unbounded_state: unbounded_state(&text(&query["executionPlan"])),
        source_topics: topics(&query["sources"]),
        sink_topics: topics(&query["sinks"]),
    });
    Ok(Catalog {
        queries: queries.collect(),
        sources: sources.iter().map(|it| source(it)).collect(),
        ..Catalog::default()
    })
}

fn unbounded_state(plan: &str) -> Vec<String> {
    let states = plan.lines().filter_map(|line| line.trim().strip_prefix("State: "));
    states.filter_map(|it| it.strip_suffix(" (unbounded)")).map(str::to_owned).collect()
}

/// The columns of a source, or the fields of a struct.
pub(super) fn columns(description: &Value) -> Value {
    let column = |field: &Value| {
        json!({
            "name": field["name"],
            "type": type_name(&field["schema"]),
            "is_key": field["type"] == "KEY",
            "fields": columns(&field["schema"]),
        })
    };
    items(&description["fields"]).map(column).collect()
}

fn source(description: &Value) -> Value {
    // The query of a source table reads it, and has no sink.
    let own = items(&description["readQueries"]).filter(|query| query["sinks"][0].is_null());
    let is_maintained =
        own.chain(items(&description["writeQueries"])).any(|query| query["state"] == "RUNNING");
    json!({
        "name": description["name"],
        "type": description["type"],
        "topic": description["topic"],
        "value_format": description["valueFormat"],
        "is_windowed": !description["windowType"].is_null(),
        "is_materialized": description["type"] == "TABLE" && is_maintained,
        "columns": columns(description),
    })
}

pub(crate) async fn list(call: Call) -> Result<Response, Error> {
    let snapshot = call.console.survey().latest().await?.snapshot;
    let mut catalog = catalog(&call.console, &snapshot).await?;
    let entities = match describe(&call.console, "SHOW VIEWS;").await {
        // ksqlDB itself rejects this statement.
        Err(Error { status: 400, .. }) => Value::Null,
        entities => entities?,
    };
    catalog.views_unknown = entities.is_null();
    items(&entities[0]["views"]).for_each(|view| add_view(&mut catalog.sources, view));
    if !catalog.queries.is_empty() {
        let (listed, is_complete) = match jobs::ask_brokers(&call.admin(), &call.console).await {
            Ok(listed) => (listed.jobs, listed.unknown.is_empty()),
            // The SQL server's own report is worth showing without the brokers'.
            Err(error) => {
                tracing::debug!(error = %error.message, "cannot list the jobs of queries");
                (Vec::new(), false)
            }
        };
        catalog.jobs_unknown = !is_complete;
        let is_in_tenant = call.cluster().known_tenant().is_some();
        let rows = jobs::assess(listed, &snapshot, is_in_tenant);
        add_jobs(&mut catalog.queries, rows, is_in_tenant);
    }
    respond(&catalog)
}

/// The SQL server calls a query running even while it skips records or its input is stale.
fn add_jobs(queries: &mut [Query], rows: Vec<jobs::Row>, is_in_tenant: bool) {
    for row in rows {
        let is_own = is_in_tenant || row.job.tenant.is_none();
        if is_own
            && matches!(row.job.kind.as_str(), "query" | "view")
            && let Some(query) = queries.iter_mut().find(|query| query.id == row.job.name)
        {
            query.job = Some(row);
        }
    }
}

/// A materialized view is among the sources already, as a stream or a table.
fn add_view(sources: &mut Vec<Value>, view: &Value) {
    let column =
        |it: &Value| json!({"name": it["name"], "type": it["type"], "is_key": false, "fields": []});
    let index = sources.iter().position(|it| it["name"] == view["name"]).unwrap_or_else(|| {
        let columns: Value = items(&view["columns"]).map(column).collect();
        sources.push(json!({"name": view["name"], "columns": columns}));
        sources.len() - 1
    });
    for member in ["type", "definition"] {
        sources[index][member] = view[member].clone();
    }
    // The key of its topic may be no column of the view.
    if let Some(columns) = sources[index]["columns"].as_array_mut() {
        columns.retain(|column| items(&view["columns"]).any(|it| it["name"] == column["name"]));
    }
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Script {
    sql: String,
    #[serde(default)]
    from_beginning: bool,
    /// Without one it is standard SQL, and a script for ksqlDB fails before it begins.
    dialect: Option<Dialect>,
}

impl Script {
    fn statements(&self) -> Vec<StatementText<'_>> {
        let mut rest = StatementText { text: &self.sql, position: Position::START };
        std::iter::from_fn(|| rest.take_first(self.is_postgres())).map(|it| it.0).collect()
    }

    /// Counts the statements of standard SQL that begin with one of these words.
    fn count(&self, words: &[&str]) -> usize {
        let first_words = self.statements().into_iter().filter_map(|it| tokenize(it.text).next());
        first_words
            .filter(|first| self.is_postgres() && words.iter().any(|it| first.is(it)))
            .count()
    }

    /// Each statement is a request of its own, so those before a `BEGIN` would be committed.
    fn reject_block(&self) -> Result<(), Error> {
        if self.count(&["BEGIN", "START", "COMMIT", "END", "ROLLBACK"]) == 0 {
            return Ok(());
        }
        Err(Error::bad_request(format!("Nothing has run. {NO_TRANSACTIONS}")))
    }

    fn is_postgres(&self) -> bool {
        self.dialect != Some(Dialect::Ksql)
    }

    fn only_reads(&self) -> bool {
        let mut first_words =
            self.statements().into_iter().filter_map(|it| tokenize(it.text).next());
        first_words.all(|first| READING.iter().any(|word| first.is(word)))
    }
}

#[derive(Deserialize, PartialEq, Eq)]
#[serde(rename_all = "lowercase")]
enum Dialect {
    Postgres,
    Ksql,
}

/// What a script gives, in the form that the API sends.
#[derive(Serialize)]
#[serde(untagged)]
enum Output {
    Entity { result: Value },
    Event(Event),
}

/// A script that runs as far as its output is read.
struct Run<'a> {
    session: Session,
    statements: Vec<StatementText<'a>>,
    /// How many of them have begun.
    begun: usize,
    may_be_ksql: bool,
    entities: VecDeque<Value>,
    rows: Option<Box<Rows>>,
}

impl<'a> Run<'a> {
    fn new(mut session: Session, script: &'a Script) -> Self {
        session.is_postgres = script.is_postgres();
        if script.from_beginning {
            session.properties.insert("auto.offset.reset".to_owned(), "earliest".to_owned());
        }
        Self {
            session,
            statements: script.statements(),
            begun: 0,
            may_be_ksql: script.dialect.is_none(),
            entities: VecDeque::new(),
            rows: None,
        }
    }

    fn current(&self) -> Option<&StatementText<'a>> {
        self.statements.get(self.begun.checked_sub(1)?)
    }

    /// Whether the current statement sends rows until it is stopped.
    fn is_live(&self) -> bool {
        let tokens = Vec::from_iter(self.current().into_iter().flat_map(|it| tokenize(it.text)));
        tokens.first().is_some_and(|first| first.is("SUBSCRIBE"))
            || !self.session.is_postgres && tokens.iter().any(|token| token.is("EMIT"))
    }

    /// Returns `None` after the last statement.
    async fn next(&mut self) -> Result<Option<Output>, Error> {
        if std::mem::take(&mut self.may_be_ksql) {
            Box::pin(self.session.reject_ksql(&self.statements)).await?;
        }
        let mut output = Box::pin(self.advance()).await;
        if let (Err(error), Some(statement)) = (&mut output, self.current())
            && self.statements.len() > 1
        {
            let line = statement.position.line;
            error.message = format!("Statement {}, at line {line}: {}", self.begun, error.message);
            if self.begun > 1 {
                error.message += "\nThe statements before it have run, and are not rolled back.";
            }
        }
        output
    }

    async fn advance(&mut self) -> Result<Option<Output>, Error> {
        loop {
            if let Some(result) = self.entities.pop_front() {
                return Ok(Some(Output::Entity { result }));
            }
            if let Some(rows) = &mut self.rows
                && let Some(event) = rows.next().await?
            {
                return Ok(Some(Output::Event(event)));
            }
            self.rows = None;
            let Some(&statement) = self.statements.get(self.begun) else { return Ok(None) };
            self.begun += 1;
            match self.session.run(statement).await? {
                Reply::Entities(entities) => self.entities = entities.into(),
                Reply::Rows(rows) => self.rows = Some(rows),
                Reply::Script(_) => {
                    return Err(Error::bad_request("RUN SCRIPT works only in ottla sql"));
                }
            }
        }
    }
}

/// Responds with a line of JSON per result, column list, row and message, until the script ends.
pub(crate) async fn stream(mut call: Call) -> Result<Response, Error> {
    let (script, session): (Script, _) = (call.json().await?, session(&call.console)?);
    if call.console.settings().is_read_only && !script.only_reads() {
        return Err(Error::read_only());
    }
    script.reject_block()?;
    let lines = BodyStream::made_by(|lines| async move {
        // This future is dropped with the receiver.
        let send = async |line: String| _ = lines.send((line + "\n").into()).await;
        let mut run = Run::new(session, &script);
        let end = loop {
            match run.next().await {
                Ok(Some(output)) => {
                    send(serde_json::to_string(&output).unwrap_or_default()).await;
                    if matches!(output, Output::Event(Event::Columns(_))) && run.is_live() {
                        send(json!({"live": true}).to_string()).await;
                    }
                }
                Ok(None) => break json!({"end": true}),
                Err(error) => break json!({"error": error.message}),
            }
        };
        send(end.to_string()).await;
    });
    Ok(Response::new(200, "application/x-ndjson", lines))
}

/// Runs statements that change nothing, and responds with what they give within a time and a limit.
pub(crate) async fn query(call: Call) -> Result<Response, Error> {
    let sql = call.query.get("sql").unwrap_or_default();
    let dialect: Option<Dialect> = serde_json::from_value(call.query.get("dialect").into())
        .map_err(|_| Error::bad_request("the dialect must be postgres or ksql"))?;
    let script = Script { sql: sql.to_owned(), from_beginning: true, dialect };
    if !script.only_reads() {
        return Err(Error::bad_request(format!(
            "only these statements are read-only: {}",
            READING.join(", ")
        )));
    }
    let limit = call.query_number("limit")?.unwrap_or(COLLECTED_ROWS).min(COLLECTED_ROWS_MAX);
    collect(session_of(&call)?, &script, limit).await
}

/// Runs any statements, and responds as [`query`] does.
pub(crate) async fn execute(mut call: Call) -> Result<Response, Error> {
    let script: Script = call.json().await?;
    script.reject_block()?;
    // A program expects of one request what PostgreSQL does with one message.
    let changes = script.count(&["UPDATE", "DELETE", "TRUNCATE"]);
    if changes > 0 && changes + script.count(&["INSERT"]) > 1 {
        return Err(Error::bad_request(format!(
            "Nothing has run, since an error would leave a part of these writes. Send them one at \
             a time. {NO_TRANSACTIONS}"
        )));
    }
    collect(session_of(&call)?, &script, COLLECTED_ROWS).await
}

/// The tools of AI agents add the parameter `agent`.
fn session_of(call: &Call) -> Result<Session, Error> {
    let mut session = session(&call.console)?;
    session.server.is_for_agent = call.query.get("agent").is_some();
    Ok(session)
}

async fn collect(session: Session, script: &Script, limit: usize) -> Result<Response, Error> {
    let (mut run, mut outputs) = (Run::new(session, script), Vec::new());
    let collecting = async {
        let (mut rows, mut bytes) = (0, 0);
        while let Some(output) = run.next().await? {
            let json = serde_json::to_string(&output).unwrap_or_default();
            rows += usize::from(matches!(output, Output::Event(Event::Row(_) | Event::Line(_))));
            bytes += json.len();
            if rows > limit {
                return Ok(format!("stopped at the limit of {limit} rows"));
            }
            if bytes > COLLECTED_BYTES_MAX {
                return Ok(format!("stopped at the limit of {COLLECTED_BYTES_MAX} bytes"));
            }
            outputs.push(json);
        }
        Ok::<_, Error>("complete".to_owned())
    };
    let end = tokio::time::timeout(COLLECTION_TIME, collecting).await.unwrap_or_else(|_| {
        let seconds = COLLECTION_TIME.as_secs();
        let write =
            if script.only_reads() { "" } else { ", and a write may or may not take effect" };
        Ok(format!("stopped after {seconds} s; the result may be incomplete{write}"))
    })?;
    if let Some(next) = run.statements.get(run.begun).filter(|_| !script.only_reads()) {
        return Err(Error::bad_request(format!(
            "Statement {} {end}. The statements from line {} on have not run.",
            run.begun, next.position.line
        )));
    }
    let body = format!("{{\"output\":[{}],\"end\":{}}}", outputs.join(","), Value::from(end));
    Ok(Response::new(200, crate::call::JSON, body))
}

#[cfg(test)]
mod tests {
    use super::{Dialect, Script};

    #[test]
    fn a_script_is_split_and_checked_in_its_dialect() {
        for (sql, dialect, count, only_reads) in [
            ("SELECT $$a;b$$; SELECT 1", Dialect::Postgres, 2, true),
            ("SELECT $$a;b$$; SELECT 1", Dialect::Ksql, 3, false),
            ("SELECT $$it's$$; DROP TABLE t", Dialect::Postgres, 2, false),
        ] {
            let script =
                Script { sql: sql.to_owned(), from_beginning: false, dialect: Some(dialect) };
            assert_eq!((script.statements().len(), script.only_reads()), (count, only_reads));
        }
    }
}

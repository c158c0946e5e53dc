//! Streaming SQL: the streams, tables and queries of the SQL server, and statements with their rows.

use std::collections::VecDeque;
use std::ops::Range;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use sql_client::{Event, Failure, Output, Reply, Rows, Server, Session, items, type_name};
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

    fn is_postgres(&self) -> bool {
        self.dialect != Some(Dialect::Ksql)
    }

    fn only_reads(&self) -> bool {
        self.statements().iter().all(reads)
    }
}

fn begins_with(statement: &StatementText<'_>, words: &[&str]) -> bool {
    tokenize(statement.text).next().is_some_and(|first| words.iter().any(|word| first.is(word)))
}

fn reads(statement: &StatementText<'_>) -> bool {
    tokenize(statement.text).next().is_none() || begins_with(statement, &READING)
}

fn writes(statement: &StatementText<'_>) -> bool {
    !reads(statement)
        && !sql_syntax::is_query(statement.text)
        && !begins_with(statement, &["UNSET", "DEFINE", "UNDEFINE"])
}

/// Returns the statements of standard SQL that run as one transaction, if those are several. As in a
/// message of PostgreSQL, a failed query undoes the writes before it. Only the reads that precede the
/// first write or follow the last `COMMIT` are left out, so that they can stream, and those that never end.
fn transaction(statements: &[StatementText<'_>]) -> Option<Range<usize>> {
    let first = statements.iter().position(writes)?;
    let last = statements.iter().rposition(writes)?;
    let mut end = last + 1;
    if !begins_with(&statements[last], &["COMMIT", "END", "ROLLBACK", "ABORT"]) {
        let ends = |it: &&StatementText<'_>| !begins_with(it, &["SUBSCRIBE", "PRINT"]);
        end += statements[end..].iter().take_while(ends).count();
    }
    (end - first > 1).then_some(first..end)
}

#[derive(Deserialize, PartialEq, Eq)]
#[serde(rename_all = "lowercase")]
enum Dialect {
    Postgres,
    Ksql,
}

/// A script that runs as far as its output is read.
struct Run<'a> {
    session: Session,
    statements: Vec<StatementText<'a>>,
    /// How many of them have begun.
    begun: usize,
    may_be_ksql: bool,
    /// The statements that run in one request.
    transaction: Option<Range<usize>>,
    outputs: VecDeque<Output>,
    /// That of the transaction, which follows the outputs of what it has committed.
    failure: Option<Error>,
    rows: Option<Box<Rows>>,
}

impl<'a> Run<'a> {
    fn new(mut session: Session, script: &'a Script) -> Self {
        session.is_postgres = script.is_postgres();
        if script.from_beginning {
            session.properties.insert("auto.offset.reset".to_owned(), "earliest".to_owned());
        }
        let statements = script.statements();
        Self {
            transaction: transaction(&statements).filter(|_| session.is_postgres),
            session,
            statements,
            begun: 0,
            may_be_ksql: script.dialect.is_none(),
            outputs: VecDeque::new(),
            failure: None,
            rows: None,
        }
    }

    fn current(&self) -> Option<&StatementText<'a>> {
        let index = self.begun.checked_sub(1)?;
        let is_in_transaction = self.transaction.as_ref().is_some_and(|it| it.contains(&index));
        self.statements.get(index).filter(|_| !is_in_transaction)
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
            if self.statements[..self.begun - 1].iter().any(writes) {
                error.message += "\nThe statements before it have run, and are not rolled back.";
            }
        }
        output
    }

    async fn run_transaction(&mut self, range: Range<usize>) -> Result<(), Error> {
        self.begun = range.end;
        let statements = &self.statements[range.clone()];
        let outcome = self.session.run_transaction(statements).await?;
        self.outputs = outcome.outputs.into();
        let Some(Failure { index, mut message, status, is_rolled_back }) = outcome.failure else {
            return Ok(());
        };
        if let Some((index, statement)) = index.and_then(|at| Some((at, statements.get(at)?))) {
            let number = range.start + index + 1;
            message = format!("Statement {number}, at line {}: {message}", statement.position.line);
        }
        if outcome.ended > 0 {
            let last = range.start + outcome.ended;
            message = format!("{message}\nEverything up to statement {last} is committed.");
            if is_rolled_back {
                message += " The statements after it have changed nothing.";
            }
        } else if is_rolled_back {
            message += "\nNothing has changed.";
        }
        self.failure = Some(Error::new(if status == 403 { 403 } else { 400 }, message));
        Ok(())
    }

    async fn advance(&mut self) -> Result<Option<Output>, Error> {
        loop {
            if let Some(output) = self.outputs.pop_front() {
                return Ok(Some(output));
            }
            self.failure.take().map_or(Ok(()), Err)?;
            if let Some(rows) = &mut self.rows
                && let Some(event) = rows.next().await?
            {
                return Ok(Some(Output::Event(event)));
            }
            self.rows = None;
            let Some(&statement) = self.statements.get(self.begun) else { return Ok(None) };
            if let Some(range) = self.transaction.clone().filter(|it| it.start == self.begun) {
                Box::pin(self.run_transaction(range)).await?;
                continue;
            }
            self.begun += 1;
            match self.session.run(statement).await? {
                Reply::Entities(entities) => {
                    self.outputs
                        .extend(entities.into_iter().map(|result| Output::Entity { result }));
                }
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
    run.failure.take().map_or(Ok(()), Err)?;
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
    use super::{Dialect, Script, transaction};

    #[test]
    fn a_transaction_lasts_from_the_first_write_to_the_end_of_the_script() {
        for (sql, expected) in [
            ("DELETE FROM t; SELECT 1 / 0", Some(0..2)),
            ("TABLE t; DELETE FROM t; SHOW TABLES; TABLE t", Some(1..4)),
            ("BEGIN; DELETE FROM t; COMMIT; TABLE t", Some(0..3)),
            ("DELETE FROM t; TABLE t; SUBSCRIBE t", Some(0..2)),
            ("DELETE FROM t; SUBSCRIBE t", None),
            ("DEFINE n = '1'; SET 'a' = 'b'; PAUSE v", None),
            ("SELECT 1; SELECT 2", None),
        ] {
            let script = Script { sql: sql.to_owned(), from_beginning: false, dialect: None };
            assert_eq!(transaction(&script.statements()), expected, "{sql}");
        }
    }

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

//! The result of a SELECT or PRINT, which is produced as fast as its client reads.

use std::sync::Arc;

use budget::Service;
use client_core::BoxFuture;
use env::Task;
use sql::{Plan, ResultColumn, ResultRow};
use sql_scalar::code::QUERY_CANCELED;
use sql_syntax::{Statement, StatementText};
use tokio::sync::mpsc;

use super::pull::Pull;
use super::transient::{Registration, Transient};
use super::{QueryThread, local, print};
use crate::commands::Snapshot;
use crate::error::{ApiError, Result};
use crate::http::Kind;
use crate::limits::Admission;
use crate::memory::metered;
use crate::session::{Session, statements};

/// A batch ends once its rows take this much memory, since the response is a second copy of them.
pub(super) const BATCH_BYTES: usize = 1 << 20;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RowsKind {
    /// A pull query on a table.
    Table,
    /// A pull query on a stream or topic.
    Stream,
    Push,
    /// One column with lines of text.
    Print,
}

/// Why there are no more rows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Ending {
    Completed,
    LimitReached,
}

/// A running query. Dropping it cancels the query.
pub(crate) struct Rows {
    pub(crate) id: String,
    pub(crate) kind: RowsKind,
    pub(crate) columns: Vec<ResultColumn>,
    /// Final once [`next`](Self::next) has returned `None`.
    pub(crate) ending: Ending,
    pub(crate) admission: Admission,
    pub(crate) is_standard: bool,
    /// For a result of standard SQL, the types that its values have instead of those of `columns`.
    pub(crate) standard_types: Option<Vec<sql_scalar::Type>>,
    session: Session,
    source: Source,
    /// The rest of a large result, such as a sorted one.
    unsent: std::vec::IntoIter<ResultRow>,
}

enum Source {
    Pull(Box<Pull>),
    Task(Producing),
    Ended,
}

/// A query whose work waits while one batch is unread.
struct Producing {
    batches: mpsc::Receiver<Vec<ResultRow>>,
    work: Work,
    registration: Registration,
}

enum Work {
    /// On the queries' threads.
    Running(Task<Result<Ending>>),
    Done(Box<Result<Ending>>),
}

impl Drop for Producing {
    fn drop(&mut self) {
        if let Work::Running(task) = &self.work {
            task.abort();
        }
    }
}

/// Where a query's task sends its rows.
pub(crate) type Batches = mpsc::Sender<Vec<ResultRow>>;
pub(crate) type BoxedWork = Box<dyn FnOnce(Batches) -> BoxFuture<'static, Result<Ending>> + Send>;

impl Rows {
    pub(super) fn pull(
        session: &Session,
        (columns, admission): (Vec<ResultColumn>, Admission),
        pull: Pull,
    ) -> Self {
        let id = format!("query_{}", session.server.env.clock().wall_ms());
        let (session, source) = (session.clone(), Source::Pull(Box::new(pull)));
        Self {
            id,
            kind: RowsKind::Table,
            columns,
            ending: Ending::Completed,
            admission,
            session,
            source,
            is_standard: false,
            standard_types: None,
            unsent: Default::default(),
        }
    }

    /// Starts the work of a query, which ends when its account is stopped or its user's password is revoked.
    pub(crate) async fn start(
        session: &Session,
        (kind, registration, admission): (RowsKind, Registration, Admission),
        thread: &QueryThread,
        work: BoxedWork,
    ) -> Self {
        let (sender, mut batches) = mpsc::channel(1);
        let Transient { id, columns, account, .. } = &*registration.query;
        let (id, columns) = (id.clone(), columns.clone());
        let mut work = metered(&session.server.env, account.clone(), work(sender));
        let (first, ending) = thread.begin(&mut work, &mut batches).await;
        session.server.counters.rows_returned.add(first.len() as u64);
        let work = match ending {
            Some(ending) => Work::Done(Box::new(ending)),
            None => {
                let (server, user) = (Arc::clone(&session.server), Arc::clone(&session.user));
                Work::Running(thread.workers.spawn("sql transient query", async move {
                    tokio::select! {
                        biased;
                        error = server.session_ended(&user) => Err(error),
                        ending = work => ending,
                    }
                }))
            }
        };
        let source = Source::Task(Producing { batches, work, registration });
        Self {
            id,
            kind,
            columns,
            ending: Ending::Completed,
            admission,
            session: session.clone(),
            source,
            is_standard: false,
            standard_types: None,
            unsent: first.into_iter(),
        }
    }

    /// Returns at least one row, or `None` at the end.
    pub(crate) async fn next(&mut self) -> Result<Option<Vec<ResultRow>>> {
        if self.unsent.len() == 0 {
            let Some(rows) = self.produce().await? else { return Ok(None) };
            self.unsent = rows.into_iter();
        }
        let (mut rows, mut bytes) = (Vec::with_capacity(self.unsent.len().min(1_024)), 0);
        while bytes < BATCH_BYTES
            && let Some(row) = self.unsent.next()
        {
            bytes += row.bytes();
            rows.push(row);
        }
        Ok(Some(rows))
    }

    /// Whether it is already known that [`next`](Self::next) has no more rows.
    pub(crate) fn is_finished(&self) -> bool {
        self.unsent.len() == 0
            && match &self.source {
                Source::Pull(pull) => pull.is_finished(),
                Source::Task(_) => false,
                Source::Ended => true,
            }
    }

    async fn produce(&mut self) -> Result<Option<Vec<ResultRow>>> {
        let server = &self.session.server;
        let rows = match &mut self.source {
            Source::Ended => return Ok(None),
            Source::Pull(pull) => pull.next(&self.session).await,
            Source::Task(Producing { batches, work, registration }) => {
                let batch = async {
                    let batch = batches.recv().await;
                    if batch.is_none() {
                        self.ending = match work {
                            Work::Running(task) => task.await.map_err(ApiError::server)?,
                            Work::Done(ending) => (**ending).clone(),
                        }?;
                    }
                    Ok(batch)
                };
                tokio::select! {
                    biased;
                    () = registration.query.closed.notified() => if let Err(error) = server.check_running() {
                        Err(error)
                    } else if self.is_standard && self.kind != RowsKind::Push {
                        Err(sql_scalar::Error::new(QUERY_CANCELED, "the query was terminated").into())
                    } else {
                        Ok(None)
                    },
                    batch = batch => batch,
                }
            }
        };
        match &rows {
            Ok(Some(rows)) => server.counters.rows_returned.add(rows.len() as u64),
            _ => self.source = Source::Ended,
        }
        rows
    }
}

pub(crate) fn not_a_query() -> ApiError {
    ApiError::statement(
        "Statement type is not supported by this endpoint: it takes SELECT and PRINT; send other \
         statements to /ksql",
    )
}

impl Session {
    /// Starts the one SELECT or PRINT of a request.
    pub(crate) async fn query(&self, text: &str) -> Result<Rows> {
        if self.dialect == sql_binder::Dialect::Postgres {
            let rows = self.query_in_dialect(text).await;
            return self.counted(rows.map_err(|error| error.in_statement(text)));
        }
        let rows = match statements(text)?[..] {
            [source] => self.start_query(source).await.map_err(|it| it.in_statement(source.text)),
            _ => Err(ApiError::statement("Expected exactly one KSQL statement").in_statement(text)),
        };
        self.counted(rows)
    }

    /// Adds the start of a query to the metrics.
    pub(crate) fn counted(&self, rows: Result<Rows>) -> Result<Rows> {
        let kind = match &rows {
            Ok(Rows { kind: RowsKind::Table | RowsKind::Stream, .. }) => Kind::Pull,
            Ok(_) => Kind::Push,
            Err(_) => Kind::Other,
        };
        self.server.counters.count(kind, rows.is_ok());
        rows
    }

    async fn start_query(&self, source: StatementText<'_>) -> Result<Rows> {
        // A look-up asks no broker whether the catalog is the newest, unless it cannot be planned.
        let known = self.server.commands.snapshot();
        if self.server.commands.is_replayed()
            && let Ok(text) = self.substitute(source.text)
            && let Some(plan) = self.plan_pull(&known, &text)
            && self.user.require(security::Operation::Read, &plan.topic).await.is_ok()
            && self.check_look_up(&known, &plan.topic).await.is_ok()
        {
            return Pull::start(self, &known, text, plan).await;
        }
        Box::pin(self.start_with_latest(source)).await
    }

    async fn start_with_latest(&self, source: StatementText<'_>) -> Result<Rows> {
        let snapshot: Arc<Snapshot> = self.server.commands.latest().await?;
        let parsed = match self.parse(&snapshot.catalog, source) {
            Ok(parsed) => parsed,
            Err(rejection) => return Err(self.naming_standard_sql(source, rejection).await),
        };
        match &parsed.statement {
            Statement::Print { topic, from_beginning, interval, limit } => {
                let options = print::Options {
                    from_beginning: *from_beginning,
                    interval: *interval,
                    limit: *limit,
                };
                return print::start(self, &parsed.text, topic, options).await;
            }
            Statement::Query(_) => {}
            _ => return Err(not_a_query()),
        }
        match Box::pin(self.plan_statement(&snapshot, &parsed)).await {
            Err(rejection) => Err(self.naming_standard_sql(source, rejection).await),
            Ok(Plan::Local(plan)) => local::start(self, &snapshot, &parsed.text, plan).await,
            Ok(Plan::Pull(plan)) => Pull::start(self, &snapshot, parsed.text, plan).await,
            _ => Err(ApiError::server("The statement is not a query")),
        }
    }

    /// Lists a query that reads topics, unless there are too many.
    pub(super) fn register(
        &self,
        texts: (&str, &str),
        columns: Vec<ResultColumn>,
        sources: Vec<String>,
    ) -> Result<Registration> {
        self.server.queries.transient.register(self.transient(texts, columns, sources))
    }

    pub(crate) fn transient(
        &self,
        (prefix, statement): (&str, &str),
        columns: Vec<ResultColumn>,
        sources: Vec<String>,
    ) -> Transient {
        let name = sources.first().map_or("", String::as_str);
        let name: String =
            name.chars().filter(|it| it.is_ascii_alphanumeric() || *it == '_').collect();
        let id = format!("{prefix}{name}_{}", self.server.env.random().u64() >> 1);
        Transient {
            account: self.server.env.memory_pool().account(Service::Sql, &id),
            id,
            statement: statement.to_owned(),
            columns,
            sources,
            user: self.user.name().map(str::to_owned),
            closed: tokio::sync::Notify::new(),
        }
    }
}

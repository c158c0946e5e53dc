//! What every database has to do for a task.

use std::time::Duration;

use async_trait::async_trait;

use connector_io::Error as RemoteError;
use env::Env;

use crate::address::{Address, Role, Server};
use crate::bulk::Support;
use crate::cell::Cell;
use crate::dialect::Dialect;
use crate::mysql::Mysql;
use crate::postgres::Postgres;
use crate::source::{PartSender, Query};
use crate::sqlite::Sqlite;
use crate::table::{ExistingColumn, TableName};
use crate::zone::Zone;

/// For each host, including TLS and authentication.
pub(crate) const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);

/// What happens to rows.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Operation {
    Insert,
    Upsert,
    Update,
    Delete,
}

/// Rows for one statement.
#[derive(Debug)]
pub(crate) struct Rows<'a> {
    pub(crate) verb: Operation,
    pub(crate) table: &'a TableName,
    pub(crate) columns: &'a [&'a ExistingColumn],
    /// The first columns are the primary key.
    pub(crate) keys: usize,
    /// So many of the last columns keep their value if an upsert finds the row.
    pub(crate) kept: usize,
    pub(crate) cells: &'a [Vec<Cell>],
}

/// A connection to a database.
#[async_trait]
pub(crate) trait Database: Send {
    /// Returns the columns of a table; none if there is no such table.
    async fn columns(&mut self, table: &TableName) -> Result<Vec<ExistingColumn>, RemoteError>;

    /// Runs a statement without values.
    async fn execute(&mut self, statement: &str) -> Result<(), RemoteError>;

    /// Returns the first value of each row of a small result. Only PostgreSQL's sink asks.
    async fn first_column(&mut self, query: &str) -> Result<Vec<String>, RemoteError> {
        Err(RemoteError::Fatal(format!("only PostgreSQL can run {query}")))
    }

    /// While this is on, a failure of [`Self::execute`] does not abort the open transaction.
    fn guard_statements(&mut self, is_on: bool) {
        let _ = is_on;
    }

    /// Has each later statement fail once it has waited this long for a lock. Only PostgreSQL does.
    fn limit_lock_wait(&mut self, limit: Duration) {
        let _ = limit;
    }

    /// Writes rows.
    async fn write(&mut self, rows: &Rows<'_>) -> Result<(), RemoteError>;

    /// Does the same in a transaction, for an insert, or for an upsert whose keys the table is unlikely to
    /// have.
    async fn write_new(&mut self, rows: &Rows<'_>, _: &mut Support) -> Result<(), RemoteError> {
        self.write(rows).await
    }

    /// Sends the columns of a query's result, and then its rows.
    async fn read(&mut self, query: &Query, result: PartSender) -> Result<(), RemoteError>;

    /// Returns whether this is a standby or replica.
    async fn is_read_only(&mut self) -> Result<bool, RemoteError>;

    /// The version, for people.
    async fn version(&mut self) -> Result<String, RemoteError>;

    /// Returns what the user may not do with a table that is there, or with a new one.
    async fn missing_privileges(
        &mut self,
        table: &TableName,
        exists: bool,
    ) -> Result<Option<String>, RemoteError>;

    async fn close(&mut self);
}

/// Connects to a database; times without a zone are those of `zone`.
pub(crate) async fn connect(
    env: &Env,
    address: &Address,
    zone: &Zone,
) -> Result<Box<dyn Database>, RemoteError> {
    Ok(match address {
        Address::Postgres(server) | Address::Mysql(server) => {
            connect_by_role(env, address, server, zone).await?
        }
        Address::Sqlite(path) => Box::new(Sqlite::open(env, path).await?),
    })
}

/// Tries the hosts in order, until one has the wanted role.
async fn connect_by_role(
    env: &Env,
    address: &Address,
    server: &Server,
    zone: &Zone,
) -> Result<Box<dyn Database>, RemoteError> {
    let (mut second_choice, mut failures) = (None, Vec::new());
    for (host, port) in &server.hosts {
        let connecting = async {
            let mut database: Box<dyn Database> = match address {
                Address::Postgres(_) => {
                    Box::new(Postgres::connect(env, server, host, *port, zone).await?)
                }
                _ => Box::new(Mysql::connect(server, host, *port).await?),
            };
            let is_wanted = match server.role {
                Role::Any => true,
                Role::Primary | Role::PreferPrimary => !database.is_read_only().await?,
                Role::Standby | Role::PreferStandby => database.is_read_only().await?,
            };
            Ok((database, is_wanted))
        };
        let late =
            |_| RemoteError::Retriable(format!("cannot connect to {host}:{port} within 10 s"));
        match tokio::time::timeout(CONNECT_TIMEOUT, connecting).await.map_err(late).flatten() {
            Ok((database, true)) => return Ok(database),
            Ok((database, false))
                if matches!(server.role, Role::PreferPrimary | Role::PreferStandby) =>
            {
                second_choice.get_or_insert(database);
            }
            Ok(_) => failures.push(RemoteError::Retriable(format!(
                "{host}:{port} is not of the targetServerType"
            ))),
            Err(error) => failures.push(error),
        }
    }
    second_choice.ok_or_else(|| {
        // A host that is down may be the one that works.
        let all = failures.iter().map(ToString::to_string).collect::<Vec<_>>().join("; ");
        let is_transient = failures.iter().any(|error| matches!(error, RemoteError::Retriable(_)));
        failures.pop().filter(|_| !is_transient).unwrap_or(RemoteError::Retriable(all))
    })
}

/// A sink's connection, on which every statement has a time limit.
pub(crate) struct Session {
    pub(crate) database: Box<dyn Database>,
    pub(crate) limit: Option<Duration>,
}

impl Session {
    pub(crate) async fn columns(
        &mut self,
        table: &TableName,
    ) -> Result<Vec<ExistingColumn>, RemoteError> {
        within(self.limit, self.database.columns(table)).await?
    }

    pub(crate) async fn execute(&mut self, statement: &str) -> Result<(), RemoteError> {
        within(self.limit, self.database.execute(statement)).await?
    }

    pub(crate) async fn first_column(&mut self, query: &str) -> Result<Vec<String>, RemoteError> {
        within(self.limit, self.database.first_column(query)).await?
    }

    pub(crate) async fn write(&mut self, rows: &Rows<'_>) -> Result<(), RemoteError> {
        within(self.limit, self.database.write(rows)).await?
    }

    pub(crate) async fn write_new(
        &mut self,
        rows: &Rows<'_>,
        support: &mut Support,
    ) -> Result<(), RemoteError> {
        within(self.limit, self.database.write_new(rows, support)).await?
    }
}

/// Waits for a response. After a timeout, the connection must not be used again.
pub(crate) async fn within<T>(
    limit: Option<Duration>,
    response: impl Future<Output = T>,
) -> Result<T, RemoteError> {
    let Some(limit) = limit else { return Ok(response.await) };
    tokio::time::timeout(limit, response).await.map_err(|_| {
        let seconds = limit.as_secs_f64();
        RemoteError::Retriable(format!(
            "the database did not respond within {seconds} s; socketTimeout in connection.url \
             sets this limit"
        ))
    })
}

impl Address {
    pub(crate) fn dialect(&self) -> Dialect {
        match self {
            Address::Postgres(_) => Dialect::Postgres,
            Address::Mysql(_) => Dialect::Mysql,
            Address::Sqlite(_) => Dialect::Sqlite,
        }
    }
}

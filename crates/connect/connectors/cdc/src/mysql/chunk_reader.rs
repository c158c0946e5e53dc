//! Reads the chunks of a load or a signal from MySQL and MariaDB, by the primary key or its substitute.

use std::sync::Arc;

use async_trait::async_trait;
use env::Env;
use mysql_async::prelude::Queryable;
use mysql_async::{Conn, Row, Value as Raw};
use parking_lot::Mutex;

use super::chunks::{comparable, compared_with};
use super::config::Config;
use super::connection::{MySqlError, expect_one_statement, name, one, text};
use super::definition::Column;
use super::mapped::Mapped;
use super::position::coordinates;
use super::server::{self, Current};
use super::visibility::wait_for_commits;
use crate::load::chunk::{
    CHUNKS_PER_RANGE, Chunk, ChunkError, ChunkReader, ChunkRequest, KeyRange,
};
use crate::progress::fingerprint;
use crate::records::RowValues;
use crate::signal::COLUMNS;

/// Each statement sees the latest commits, so none is older than the table's metadata lock.
const SESSION: [&str; 2] =
    ["SET SESSION TRANSACTION ISOLATION LEVEL READ COMMITTED", "SET SESSION lock_wait_timeout = 1"];
/// Unknown database, unknown table.
const MISSING_CODES: [u16; 2] = [1049, 1146];

#[derive(Debug)]
pub(super) struct MySqlChunks {
    env: Env,
    config: Arc<Config>,
    idle: Mutex<Vec<Conn>>,
}

#[async_trait]
impl ChunkReader for MySqlChunks {
    async fn read(&self, request: ChunkRequest) -> Result<Chunk, ChunkError> {
        let idle = self.idle.lock().pop();
        let mut connection = match idle {
            Some(connection) => connection,
            None => self.connect().await.map_err(|it| ChunkError::Unavailable(it.to_string()))?,
        };
        // After an error the connection is dropped, and its transaction with it.
        let chunk = match self.read_chunk(&mut connection, &request).await {
            Ok(chunk) => chunk?,
            Err(MySqlError::Driver(mysql_async::Error::Server(error)))
                if MISSING_CODES.contains(&error.code) =>
            {
                return Err(ChunkError::Missing { is_wanted: true });
            }
            Err(error) if request.signal.is_some() && error.is_refusal() && error.is_of_table() => {
                return Err(ChunkError::Rejected(error.to_string()));
            }
            Err(error) if error.is_of_table() => return Err(ChunkError::Failed(error.to_string())),
            Err(error) => return Err(ChunkError::Unavailable(error.to_string())),
        };
        self.idle.lock().push(connection);
        Ok(chunk)
    }

    fn disconnect(&self) {
        self.idle.lock().clear();
    }
}

impl MySqlChunks {
    pub(super) fn new(env: &Env, config: &Arc<Config>) -> Arc<Self> {
        Arc::new(Self { env: env.clone(), config: Arc::clone(config), idle: Mutex::default() })
    }

    async fn connect(&self) -> Result<Conn, MySqlError> {
        let mut connection = self.config.address.connect().await?;
        for statement in SESSION {
            connection.query_drop(statement).await?;
        }
        Ok(connection)
    }

    async fn read_chunk(
        &self,
        connection: &mut Conn,
        request: &ChunkRequest,
    ) -> Result<Result<Chunk, ChunkError>, MySqlError> {
        let config = &*self.config;
        let id = (request.path[0].clone(), request.path[1].clone());
        if !config.takes(&id.0, &id.1)? {
            return Ok(Err(ChunkError::Missing { is_wanted: false }));
        }
        wait_for_commits(&self.env, connection, config.flavor).await?;
        let table = format!("{}.{}", name(&id.0), name(&id.1));
        connection.query_drop("START TRANSACTION READ ONLY").await?;
        connection.query_drop(format!("SELECT 1 FROM {table} LIMIT 0")).await?;
        let Current::Table(_, definition) = server::current(connection, &id, config.flavor).await?
        else {
            return Ok(Err(ChunkError::Missing { is_wanted: true }));
        };
        let mapped = config.mapped(&id, &definition)?;
        let is_declared = !definition.key().is_empty();
        let names = if is_declared {
            definition.key().to_vec()
        } else {
            request.substitute_key(&mapped.table)
        };
        let column = |name: &String| definition.columns.get(definition.column(name)?);
        let key: Option<Vec<&Column>> = names.iter().map(column).collect();
        let Some(key) = key.filter(|key| !key.is_empty()) else {
            return Ok(Err(ChunkError::NoKey));
        };
        // Other DDL that replaces the table is in the binlog, and has it loaded again.
        let order = key.iter().map(|it| (&it.name, &it.type_name, &it.charset, &it.words));
        let order = fingerprint(&format!("{:?}", Vec::from_iter(order)).into());
        if !request.is_in(&order) {
            return Ok(Err(ChunkError::Reordered));
        }
        let scan = Scan { config, table, key, mapped: &mapped, request };
        if !is_declared && request.is_first() && scan.is_ambiguous(connection).await? {
            return Ok(Err(ChunkError::NoKey));
        }
        let Fetched { rows, bytes, last, rest } = scan.read(connection).await?;
        connection.query_drop("COMMIT").await?;
        self.mark(connection, request).await?;
        let status = server::log_status(connection).await?;
        let position = text(&status, 1).and_then(|it| it.parse().ok()).unwrap_or(4);
        let logged = coordinates(&text(&status, 0).unwrap_or_default(), position);
        Ok(Ok(Chunk {
            columns: mapped.names.len(),
            table: mapped.table,
            order,
            row_bytes: bytes / rows.len().max(1),
            rows,
            key: names,
            last,
            rest,
            logged,
            visible: logged,
        }))
    }

    /// Leaves the marks of a signal's chunk in the signal table, if the user may.
    async fn mark(&self, connection: &mut Conn, request: &ChunkRequest) -> Result<(), MySqlError> {
        let options = &self.config.options;
        let Some((signal, signals)) = request.signal.as_ref().zip(options.signals.as_ref()) else {
            return Ok(());
        };
        let (database, table) = signals.split_once('.').unwrap_or_default();
        let columns = COLUMNS.map(name).join(", ");
        let insert = format!(
            "INSERT INTO {}.{} ({columns}) VALUES (?, ?, NULL)",
            name(database),
            name(table)
        );
        for [id, kind] in &signal.marks {
            match connection.exec_drop(&insert, (id, kind)).await.map_err(MySqlError::from) {
                Err(error) if error.is_refusal() => {
                    options.log.once(format!("cannot note a chunk in {signals}: {error}"));
                }
                marked => marked?,
            }
        }
        Ok(())
    }
}

struct Fetched {
    rows: Vec<RowValues>,
    bytes: usize,
    /// The key of the last row.
    last: Vec<String>,
    /// What is left of the range.
    rest: Vec<KeyRange>,
}

struct Scan<'a> {
    config: &'a Config,
    table: String,
    key: Vec<&'a Column>,
    mapped: &'a Mapped,
    request: &'a ChunkRequest,
}

impl Scan<'_> {
    /// Returns whether rows share a key, or have a null in it.
    async fn is_ambiguous(&self, connection: &mut Conn) -> Result<bool, MySqlError> {
        let quoted = Vec::from_iter(self.key.iter().map(|it| name(&it.name)));
        let query = self.request.ambiguous_keys(&self.table, &quoted);
        expect_one_statement(connection, &query).await?;
        Ok(one(connection, &query).await?.is_some())
    }

    async fn read(self, connection: &mut Conn) -> Result<Fetched, MySqlError> {
        let ChunkRequest { range, limit, splits, bytes_max, .. } = self.request;
        let names = self.mapped.select_list().join(", ");
        let query = format!("SELECT {names}, {} LIMIT {limit}", self.ordered(range));
        if self.request.condition().is_some() {
            expect_one_statement(connection, &query).await?;
        }
        let width = self.mapped.names.len();
        let (mut rows, mut last) = (Vec::new(), Vec::new());
        let mut bytes = 0;
        let mut result = connection.query_iter(query).await?;
        // The protocol cannot skip the rest of a result, so its rows are dropped one by one.
        while let Some(row) = result.next().await? {
            if bytes > *bytes_max {
                continue;
            }
            let size =
                |at| if let Some(Raw::Bytes(it)) = row.as_ref(at) { it.len() + 32 } else { 32 };
            bytes += (0..width).map(size).sum::<usize>();
            // A signal's notification has the key of a table's last row, too.
            if bytes > *bytes_max || rows.len() + 1 == *limit || self.request.signal.is_some() {
                last = (width..row.len()).filter_map(|at| text(&row, at)).collect();
            }
            rows.push(self.mapped.selected(&self.config.forms, &row.unwrap()[..width])?);
        }
        drop(result);
        if bytes <= *bytes_max && rows.len() < *limit {
            return Ok(Fetched { rows, bytes, last, rest: Vec::new() });
        }
        let mut boundary = None;
        if *splits {
            let rest = self.ordered(&KeyRange { after: last.clone(), until: Vec::new() });
            let offset = rows.len() * CHUNKS_PER_RANGE - 2;
            let row: Option<Row> =
                connection.query_first(format!("SELECT {rest} LIMIT {offset}, 1")).await?;
            boundary = row.map(|row| (0..row.len()).filter_map(|at| text(&row, at)).collect());
        }
        Ok(Fetched { rows, bytes, rest: range.rest(last.clone(), boundary), last })
    }

    /// Returns the key's columns as texts, and the clauses for the rows of a range.
    fn ordered(&self, range: &KeyRange) -> String {
        let texts = self.key.iter().enumerate();
        let texts = texts.map(|(at, column)| format!("{} AS `key {at}`", comparable(column).0));
        let mut conditions = vec![format!("({})", self.request.condition().unwrap_or("true"))];
        if !range.after.is_empty() {
            conditions.push(compared_with(&self.key, &range.after, [">", ">"]));
        }
        if !range.until.is_empty() {
            conditions.push(compared_with(&self.key, &range.until, ["<", "<="]));
        }
        format!(
            "{} FROM {} WHERE {} ORDER BY {}",
            Vec::from_iter(texts).join(", "),
            self.table,
            conditions.join(" AND "),
            Vec::from_iter(self.key.iter().map(|it| name(&it.name))).join(", ")
        )
    }
}

//! Reads the chunks of a load or a signal from PostgreSQL: by the primary key, or else by pages.
//!
//! An update can move a row into a page that was read, but then the stream has the row.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use connector::Value;
use env::Env;
use parking_lot::Mutex;

use super::capture::{Capture, CapturedTable};
use super::catalog::{self, CatalogKey, Types};
use super::config::Config;
use super::connection::{Connection, Row, cells, read_row};
use super::error::PgError;
use super::position::read_lsn;
use super::relation::{Describer, Mapped};
use super::slot::{self, WAL_END};
use super::writers::{self, Writers};
use super::{quote, row_security, setup, visibility};
use crate::load::chunk::{
    CHUNK_BYTES_MAX, CHUNKS_PER_RANGE, Chunk, ChunkError, ChunkReader, ChunkRequest, KeyRange,
};
use crate::progress::fingerprint;
use crate::records::RowValues;
use crate::signal::COLUMNS;

/// Each statement has a new snapshot, so none is older than the lock and misses a rewritten table. With
/// outdated statistics, the planner would sort the whole rest of the table for each chunk.
const BEGIN: &str = "BEGIN ISOLATION LEVEL READ COMMITTED READ ONLY; SET LOCAL lock_timeout = '1s'; \
    SET LOCAL statement_timeout = 0; SET LOCAL enable_sort = off; SET LOCAL jit = off";
/// What is assumed of a page while the size of its rows is unknown, or large because of TOAST.
const ROWS_PER_PAGE: usize = 64;
/// So many pages fit into a chunk also if they are full of tiny rows.
const PAGES_MAX: usize = 256;
/// The pauses while streamed transactions are hidden double up to this one, and take about a second.
const VISIBILITY_PAUSE_MAX: Duration = Duration::from_millis(512);

#[derive(Debug)]
pub(super) struct PgChunks {
    env: Env,
    config: Arc<Config>,
    idle: Mutex<Vec<Session>>,
    /// With the generation of the request for which it was read.
    capture: tokio::sync::Mutex<Option<(u64, Arc<Capture>)>>,
}

#[derive(Debug)]
struct Session {
    connection: Connection,
    types: Types,
    /// Whether the rest of a result is still to come.
    is_abandoned: bool,
}

/// A table under its lock.
struct Locked {
    hidden: Vec<u32>,
    has_row_security: bool,
    has_key: bool,
    order: String,
    /// Of its largest partition.
    pages: u64,
}

/// The rows of a query.
#[derive(Default)]
struct Fetched {
    rows: Vec<RowValues>,
    bytes: usize,
    last: Row,
    /// The texts of the key in that row.
    last_key: Vec<String>,
}

#[async_trait]
impl ChunkReader for PgChunks {
    async fn read(&self, request: ChunkRequest) -> Result<Chunk, ChunkError> {
        let idle = self.idle.lock().pop();
        let mut session = match idle {
            Some(session) => session,
            None => self.connect().await.map_err(|it| ChunkError::Unavailable(it.to_string()))?,
        };
        // After an error the session is dropped, and its transaction with it.
        let chunk = match self.read_chunk(&mut session, &request).await {
            Ok(chunk) => chunk?,
            // The table was renamed, dropped or replaced since the list was read.
            Err(error)
                if error.is("42P01")
                    || error.is("3F000")
                    || matches!(error, PgError::Altered(_)) =>
            {
                *self.capture.lock().await = None;
                return Err(ChunkError::Unavailable(error.to_string()));
            }
            Err(error) if request.signal.is_some() && error.is_refusal() && error.is_of_table() => {
                return Err(ChunkError::Rejected(error.to_string()));
            }
            Err(error) if error.is_of_table() => return Err(ChunkError::Failed(error.to_string())),
            Err(error) => return Err(ChunkError::Unavailable(error.to_string())),
        };
        self.idle.lock().push(session);
        Ok(chunk)
    }

    fn disconnect(&self) {
        self.idle.lock().clear();
    }
}

impl PgChunks {
    pub(super) fn new(env: &Env, config: &Arc<Config>) -> Arc<Self> {
        let (env, config) = (env.clone(), Arc::clone(config));
        Arc::new(Self { env, config, idle: Mutex::default(), capture: Default::default() })
    }

    async fn connect(&self) -> Result<Session, PgError> {
        let connection = Connection::open(&self.env, &self.config.address, false).await?;
        Ok(Session { connection, types: Types::default(), is_abandoned: false })
    }

    async fn capture(
        &self,
        session: &mut Session,
        generation: u64,
    ) -> Result<Arc<Capture>, PgError> {
        let mut known = self.capture.lock().await;
        if let Some((_, capture)) = known.as_ref().filter(|it| it.0 >= generation) {
            return Ok(Arc::clone(capture));
        }
        let capture = Arc::new(setup::capture(&mut session.connection, &self.config).await?);
        super::converge::set_captured(&self.config, &capture);
        *known = Some((generation, Arc::clone(&capture)));
        Ok(capture)
    }

    /// Waits for the transactions of this request. Another request would have newer ones, and with a
    /// synchronous standby and steady writes, the newest is always hidden.
    async fn lock_when_visible(
        &self,
        connection: &mut Connection,
        captured: &CapturedTable,
        request: &ChunkRequest,
    ) -> Result<Locked, PgError> {
        let mut pause = Duration::from_millis(1);
        loop {
            let locked = lock(connection, captured, request).await?;
            if locked.hidden.is_empty() || pause > VISIBILITY_PAUSE_MAX {
                return Ok(locked);
            }
            connection.simple("ROLLBACK").await?;
            self.env.sleep(pause).await;
            pause *= 2;
        }
    }

    async fn read_chunk(
        &self,
        session: &mut Session,
        request: &ChunkRequest,
    ) -> Result<Result<Chunk, ChunkError>, PgError> {
        let config = &*self.config;
        let [schema, table] = &request.path;
        let capture = self.capture(session, request.generation).await?;
        let found =
            capture.tables.iter().find(|it| it.table.table == *table && it.table.schema == *schema);
        let Some(captured) = found else {
            return Ok(Err(ChunkError::Missing { is_wanted: config.takes(schema, table)? }));
        };
        if let Some(gap) = capture.gap_of(captured.table.oid) {
            return Ok(Err(ChunkError::Unpublished(gap.message.clone())));
        }
        let locked = self.lock_when_visible(&mut session.connection, captured, request).await?;
        if !locked.hidden.is_empty() {
            return Ok(Err(ChunkError::Hidden(locked.hidden)));
        }
        if !request.is_in(&locked.order) {
            return Ok(Err(ChunkError::Reordered));
        }
        let Session { connection, types, .. } = session;
        if request.is_first() && request.signal.is_none() {
            let writers = writers::find(connection, captured.table.oid, request.horizon).await?;
            if let Some(Writers { horizon, reason }) = writers {
                return Ok(Err(ChunkError::Writers { horizon, reason }));
            }
        }
        if locked.has_row_security {
            row_security::check(connection, &captured.table).await?;
        }
        types.refresh();
        let mapped = Describer { connection, types, config }.current(captured).await?;
        if request.is_first() {
            let check = &mut crate::keyless::Check::default();
            Box::pin(super::keyless::scan(connection, config, captured, &mapped, check)).await?;
        }
        let mut scan =
            Scan { config, session, captured, mapped: &mapped, request, key: Vec::new() };
        let (fetched, rest) = match scan.read(&locked).await {
            Ok(Some(read)) => read,
            Ok(None) => return Ok(Err(ChunkError::NoKey)),
            // The table is locked, so what the server does not find is in the signal's filter.
            Err(error) if request.signal.is_some() && error.is_refusal() => {
                return Ok(Err(ChunkError::Rejected(error.to_string())));
            }
            Err(error) => return Err(error),
        };
        let key = scan.key;
        if session.is_abandoned {
            *session = self.connect().await?;
        }
        let [logged, visible] = commit(&mut session.connection, config, request).await?;
        Ok(Ok(Chunk {
            columns: mapped.names.len(),
            table: mapped.table,
            order: locked.order,
            row_bytes: fetched.row_bytes(),
            rows: fetched.rows,
            key,
            last: fetched.last_key,
            rest,
            logged: (0, logged),
            visible: (0, visible),
        }))
    }
}

/// Begins the transaction. `LOCK TABLE` would need a privilege on all columns.
async fn lock(
    connection: &mut Connection,
    captured: &CapturedTable,
    request: &ChunkRequest,
) -> Result<Locked, PgError> {
    let table = &captured.table;
    let (oid, rows) = (table.oid, table.rows());
    let name = quote::text(&quote::table(&table.schema, &table.table));
    let query = format!(
        "{BEGIN}; SELECT FROM {rows} LIMIT 0; SELECT txid_current_snapshot(), \
         to_regclass({name})::oid = {oid}::oid, row_security_active({oid}::oid), \
         (SELECT concat_ws(';', indkey, indcollation, indclass) FROM pg_index WHERE indrelid = {oid}::oid \
         AND (indisprimary OR indisreplident) AND indisvalid ORDER BY indisprimary DESC LIMIT 1)"
    );
    let answer = connection.simple(&query).await?.pop().unwrap_or_default();
    if !catalog::is_true(&answer, 1) {
        return Err(PgError::Altered(table.name()));
    }
    let key = catalog::text(&answer, 3);
    let files = if key.is_some() { Row::new() } else { files(connection, oid).await? };
    Ok(Locked {
        hidden: visibility::hidden_in(catalog::text(&answer, 0), &request.streamed)?,
        has_row_security: catalog::is_true(&answer, 2),
        has_key: key.is_some(),
        order: fingerprint(&serde_json::json!([oid, key, catalog::text(&files, 0)])),
        pages: catalog::number(&files, 1).unwrap_or_default(),
    })
}

/// Returns the files of a table, which a rewrite changes, and the pages of the largest.
async fn files(connection: &mut Connection, oid: u32) -> Result<Row, PgError> {
    let query = "SELECT string_agg(pg_relation_filenode(o)::text, ' ' ORDER BY o), \
        max(pg_relation_size(o)) / current_setting('block_size')::int8 \
        FROM (SELECT relid::oid FROM pg_partition_tree($1::oid) UNION SELECT $1::oid) t (o)";
    Ok(connection.query(query, &[&oid.to_string()]).await?.pop().unwrap_or_default())
}

/// Ends the transaction, and returns [`Chunk::logged`] and [`Chunk::visible`].
async fn commit(
    connection: &mut Connection,
    config: &Config,
    request: &ChunkRequest,
) -> Result<[u64; 2], PgError> {
    connection.simple("COMMIT").await?;
    if let Some((signal, table)) = request.signal.as_ref().zip(config.options.signals.as_ref()) {
        match mark(connection, table, &signal.marks).await {
            Err(error) if error.is_refusal() => {
                config.options.log.once(format!("cannot note a chunk in {table}: {error}"));
            }
            marked => marked?,
        }
    }
    let query = format!(
        "SELECT {WAL_END}, CASE WHEN pg_is_in_recovery() THEN pg_last_wal_replay_lsn() \
         ELSE pg_current_wal_insert_lsn() END"
    );
    let answer = connection.simple(&query).await?.pop().unwrap_or_default();
    let lsn = |at| catalog::text(&answer, at).as_deref().and_then(read_lsn);
    let ends = lsn(0).zip(lsn(1)).ok_or_else(|| PgError::malformed("answer"))?;
    Ok([slot::streamable(ends.0), ends.1])
}

async fn mark(
    connection: &mut Connection,
    signals: &str,
    marks: &[[String; 2]],
) -> Result<(), PgError> {
    let (schema, table) = signals.split_once('.').unwrap_or(("public", signals));
    let columns = COLUMNS.map(quote::name).join(", ");
    let insert =
        format!("INSERT INTO {} ({columns}) VALUES ($1, $2, NULL)", quote::table(schema, table));
    for [id, kind] in marks {
        connection.query(&insert, &[id, kind]).await?;
    }
    Ok(())
}

impl Fetched {
    fn row_bytes(&self) -> usize {
        self.bytes / self.rows.len().max(1)
    }
}

struct Scan<'a> {
    config: &'a Config,
    session: &'a mut Session,
    captured: &'a CapturedTable,
    mapped: &'a Mapped,
    request: &'a ChunkRequest,
    /// The columns by which the rows are ordered.
    key: Vec<String>,
}

impl Scan<'_> {
    /// `None` if a signal's table has no columns that tell its rows apart.
    async fn read(&mut self, locked: &Locked) -> Result<Option<(Fetched, Vec<KeyRange>)>, PgError> {
        if self.request.signal.is_some() {
            if !self.choose_signal_key().await? {
                return Ok(None);
            }
        } else if locked.has_key {
            self.key.clone_from(&self.mapped.key);
        } else {
            return self.by_pages(locked.pages).await.map(Some);
        }
        self.by_key().await.map(Some)
    }

    /// A signal's offset and notifications have the last key, so its table is never read by pages.
    async fn choose_signal_key(&mut self) -> Result<bool, PgError> {
        let table = &self.captured.table;
        let connection = &mut self.session.connection;
        let CatalogKey { columns, is_declared } = catalog::key(connection, table.oid).await?;
        let substitute = self.request.substitute_key(&self.mapped.table);
        self.key = if is_declared || substitute.is_empty() { columns } else { substitute };
        if self.key.is_empty() || is_declared || !self.request.is_first() {
            return Ok(!self.key.is_empty());
        }
        let quoted = Vec::from_iter(self.key.iter().map(|name| quote::name(name)));
        let ambiguous = self.request.ambiguous_keys(&table.rows(), &quoted);
        Ok(connection.query(&ambiguous, &[]).await?.is_empty())
    }

    async fn by_key(&mut self) -> Result<(Fetched, Vec<KeyRange>), PgError> {
        let ChunkRequest { range, limit, .. } = self.request;
        let mut names = self.mapped.names.clone();
        let mut places = Vec::new();
        for name in &self.key {
            places.push(names.iter().position(|it| it == name).unwrap_or(names.len()));
            names.extend((!names.contains(name)).then(|| name.clone()));
        }
        let (rows, texts) = self.ordered(range);
        let query = format!("SELECT {} FROM {rows} LIMIT {limit}", list(&names));
        let mut fetched = self.fetch(&query, &texts, self.request.bytes_max).await?;
        let last = Vec::from_iter(places.iter().filter_map(|at| catalog::text(&fetched.last, *at)));
        fetched.last_key.clone_from(&last);
        if fetched.rows.len() < *limit && !self.session.is_abandoned {
            return Ok((fetched, Vec::new()));
        }
        let mut boundary = None;
        let splits = self.request.splits && !self.session.is_abandoned;

        if splits
            && self.has_integer_key()
            && let Some(key) = extrapolated(&fetched.rows, &places)
        {
            boundary = Some(vec![key.to_string()]);
        } else if splits {
            let rest = KeyRange { after: last.clone(), until: Vec::new() };
            let (rows, texts) = self.ordered(&rest);
            let offset = limit * CHUNKS_PER_RANGE - 2;
            let query = format!("SELECT {} FROM {rows} OFFSET {offset} LIMIT 1", list(&self.key));
            let row = self.session.connection.query(&query, &texts).await?.pop();
            boundary =
                row.map(|row| (0..row.len()).filter_map(|at| catalog::text(&row, at)).collect());
        }
        Ok((fetched, range.rest(last, boundary)))
    }

    /// Whether the key's columns are `integer` or `bigint`. A row also has dates as integers.
    fn has_integer_key(&self) -> bool {
        const INT8: u32 = 20;
        const INT4: u32 = 23;
        let columns = self.mapped.declared.iter().filter(|it| self.key.contains(&it.name));
        columns.map(|it| it.type_oid).all(|oid| matches!(oid, INT4 | INT8))
    }

    /// Returns what follows `FROM` for the rows of a range, and its parameters.
    fn ordered<'r>(&self, range: &'r KeyRange) -> (String, Vec<&'r str>) {
        let key = list(&self.key);
        let mut conditions = vec![self.captured.condition()];
        conditions.extend(self.request.condition().map(|condition| format!("({condition})")));
        let mut texts = Vec::new();
        for (operator, bound) in [(">", &range.after), ("<=", &range.until)] {
            let numbers = (1..=bound.len()).map(|at| format!("${}", texts.len() + at));
            let numbers = Vec::from_iter(numbers).join(", ");
            conditions
                .extend((!bound.is_empty()).then(|| format!("({key}) {operator} ({numbers})")));
            texts.extend(bound.iter().map(String::as_str));
        }
        let table = self.captured.table.rows();
        (format!("{table} WHERE {} ORDER BY {key}", conditions.join(" AND ")), texts)
    }

    /// The keys of a range are then the numbers of pages: the first one, and the one after the last.
    async fn by_pages(&mut self, pages: u64) -> Result<(Fetched, Vec<KeyRange>), PgError> {
        let ChunkRequest { range, limit, splits, .. } = self.request;
        let page = |key: &[String]| key.first().and_then(|it| it.parse::<u64>().ok());
        let first = page(&range.after).unwrap_or(0);
        let end = page(&range.until).unwrap_or(pages);
        let count = (limit / ROWS_PER_PAGE).clamp(1, PAGES_MAX) as u64;
        let next = end.min(first + count);
        let query = format!(
            "SELECT {} FROM {} WHERE {} AND ctid >= '({first},0)' AND ctid < '({next},0)'",
            list(&self.mapped.names),
            self.captured.table.rows(),
            self.captured.condition()
        );
        let bytes_max = if count == 1 { usize::MAX } else { self.request.bytes_max };
        let fetched = self.fetch(&query, &[], bytes_max).await?;
        if self.session.is_abandoned {
            // This size of a row halves the pages of the next attempt.
            let bytes = fetched.row_bytes().max(CHUNK_BYTES_MAX / limit);
            return Ok((Fetched { bytes, ..Fetched::default() }, vec![range.clone()]));
        }
        if next >= end {
            return Ok((fetched, Vec::new()));
        }
        let boundary =
            Some(next + count * CHUNKS_PER_RANGE as u64).filter(|it| *splits && *it < end);
        Ok((fetched, range.rest(vec![next.to_string()], boundary.map(|it| vec![it.to_string()]))))
    }

    async fn fetch(
        &mut self,
        query: &str,
        texts: &[&str],
        bytes_max: usize,
    ) -> Result<Fetched, PgError> {
        let mut fetched = Fetched::default();
        self.session.connection.begin_query(query, texts).await?;
        let mut last = None;
        while let Some(row) = self.session.connection.next_data_row().await? {
            // One more value stands for the row's own allocation.
            fetched.bytes += row.len() + (self.mapped.names.len() + 1) * size_of::<Value>();
            fetched.rows.push(self.mapped.selected_cells(&self.config.forms, cells(&row))?);
            last = Some(row);
            if fetched.bytes > bytes_max {
                self.session.is_abandoned = true;
                break;
            }
        }
        fetched.last = last.map(read_row).transpose()?.unwrap_or_default();
        Ok(fetched)
    }
}

/// Returns where a range that follows these rows may end, if their key is one integer. Any such key
/// gives the right rows, and a query for the best one would read the range's index a second time.
fn extrapolated(rows: &[RowValues], key: &[usize]) -> Option<i64> {
    let [place] = *key else { return None };
    let first = rows.first()?.get(place)?.as_integer()?;
    let last = rows.last()?.get(place)?;
    let most = match last {
        Value::Int32(_) => i32::MAX.into(),
        Value::Int64(_) => i64::MAX,
        _ => return None,
    };
    let last = last.as_integer()?;
    let span = last.checked_sub(first)?.checked_add(1)?.checked_mul(CHUNKS_PER_RANGE as i64)?;
    // The last chunk is then not full, which saves a query that finds no row.
    last.checked_add(span - 1).filter(|end| *end > last && *end < most)
}

fn list(names: &[String]) -> String {
    Vec::from_iter(names.iter().map(|it| quote::name(it))).join(", ")
}

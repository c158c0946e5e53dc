//! Takes the initial snapshot: the definitions of tables, and their rows.

use env::Env;
use mysql_async::Conn;
use mysql_async::prelude::Queryable;
use sorting::SharedSort as _;

use super::config::{Config, Locking};
use super::connection::MySqlError;
use super::continuity::file_origin;
use super::ddl::{Change, Schemas};
use super::history::{Entry, History};
use super::mapped::Mapped;
use super::position::BinlogPosition;
use super::rows::Rows;
use super::server::{self, Current, Server, end_of_log};
use super::source::Origin;
use super::visibility::wait_for_commits;
use crate::feed::Outbox;
use crate::options::SnapshotMode;
use crate::progress::Progress;
use crate::records::Recorder;
use crate::snapshot_writer::SnapshotOutput;

/// Lock wait timeout.
const LOCK_TIMEOUT_CODE: u16 = 1205;
/// A migration may wait for one connection while another waits for the migration. The server does not
/// see that deadlock, so the snapshot gives up its locks and resumes.
const LOCK_TIMEOUT: &str = "SET SESSION lock_wait_timeout = 10";

/// Begins a transaction that sees this moment.
pub(super) async fn begin(connection: &mut Conn) -> Result<(), MySqlError> {
    connection.query_drop("SET TRANSACTION ISOLATION LEVEL REPEATABLE READ").await?;
    Ok(connection.query_drop("START TRANSACTION WITH CONSISTENT SNAPSHOT").await?)
}

pub(crate) struct Snapshot<'a> {
    pub(crate) env: &'a Env,
    pub(crate) config: &'a Config,
    pub(crate) history: &'a History,
    pub(crate) server: &'a Server,
    pub(crate) connection: &'a mut Conn,
    /// The other connections of `snapshot.max.threads`, while a snapshot runs.
    pub(crate) further: Vec<Conn>,
    pub(crate) recorder: &'a mut Recorder,
    pub(crate) out: &'a mut Outbox<BinlogPosition>,
}

impl Snapshot<'_> {
    /// Reads tables, and rows if they are wanted, as they were at one moment; returns that moment.
    pub(crate) async fn read(
        &mut self,
        rows: bool,
    ) -> Result<(BinlogPosition, Schemas), MySqlError> {
        let now = self.env.clock().wall_ms() / 1000;
        if rows && self.config.options.load.is_some() {
            return Box::pin(self.read_definitions(now)).await;
        }
        let (flavor, locking) = (self.config.flavor, self.config.locking);
        if rows {
            self.connect_further().await?;
        }
        // Without a lock the position comes first: what changes in between is read twice.
        let before = end_of_log(self.connection, flavor, now).await?;
        let locked = locking != Locking::None && self.lock().await?;
        if locked {
            self.begin().await?;
        }
        let mut place =
            if locked { end_of_log(self.connection, flavor, now).await? } else { before };
        place.snapshot = Some(false);
        let definitions = self.definitions().await?;
        if locked && locking == Locking::Minimal {
            self.connection.query_drop("UNLOCK TABLES").await?;
        }
        let schemas = self.store(definitions, &place).await?;
        // With its origin, the position also says that the history is complete. A connector that never
        // streams may lack the privilege to read it.
        if self.config.options.snapshot != SnapshotMode::InitialOnly {
            place.file_origin = Some(file_origin(self.config, &place.file).await?);
            self.out.checkpoint(place.clone()).await;
        }
        if rows && !locked {
            self.read_current(&mut place, rows).await?;
        } else {
            self.finish(&schemas, &place, rows).await?;
        }
        Ok((place, schemas))
    }

    /// Begins a copy, whose rows are loaded beside the stream. It takes no lock: definitions that are
    /// the same before and after a position are those of that position.
    async fn read_definitions(
        &mut self,
        now: i64,
    ) -> Result<(BinlogPosition, Schemas), MySqlError> {
        let mut before = self.definitions().await?;
        loop {
            let mut place = end_of_log(self.connection, self.config.flavor, now).await?;
            let after = self.definitions().await?;
            // The statements differ in their AUTO_INCREMENT.
            let is_same = before.1.iter().map(|it| &it.1).eq(after.1.iter().map(|it| &it.1));
            if !is_same || before.0 != after.0 {
                before = after;
                continue;
            }
            place.snapshot = Some(false);
            let schemas = self.store(after, &place).await?;
            place.file_origin = Some(file_origin(self.config, &place.file).await?);
            place.loaded_tables = super::load::listed([]);
            return Ok((place, schemas));
        }
    }

    /// Reads the remaining rows after an interruption, as they are now. Streaming still starts at the first
    /// position, so a row that was written then and deleted since gets its event.
    pub(crate) async fn resume(
        &mut self,
        place: &mut BinlogPosition,
        rows: bool,
    ) -> Result<(), MySqlError> {
        if rows && self.config.options.load.is_some() {
            place.loaded_tables = super::load::listed([]);
            return Ok(());
        }
        if rows {
            self.connect_further().await?;
        }
        self.read_current(place, rows).await
    }

    /// Reads the rows at a moment after `place`, with the definitions of that moment.
    async fn read_current(
        &mut self,
        place: &mut BinlogPosition,
        rows: bool,
    ) -> Result<(), MySqlError> {
        wait_for_commits(self.env, self.connection, self.server.flavor).await?;
        self.begin().await?;
        place.snapshot_gtids =
            end_of_log(self.connection, self.config.flavor, 0).await?.gtids.map(Into::into);
        let (databases, tables) = self.definitions().await?;
        let mut schemas = Schemas::default();
        databases.iter().chain(tables.iter().map(|(_, it)| it)).for_each(|it| schemas.replay(it));
        self.finish(&schemas, place, rows).await
    }

    async fn connect_further(&mut self) -> Result<(), MySqlError> {
        for count in 1..self.config.options.snapshot_connections {
            match self.config.address.connect().await {
                Ok(connection) => self.further.push(connection),
                Err(error) => {
                    tracing::warn!("the snapshot reads only {count} tables at a time: {error}");
                    break;
                }
            }
        }
        if !self.further.is_empty() {
            for connection in self.further.iter_mut().chain([&mut *self.connection]) {
                connection.query_drop(LOCK_TIMEOUT).await?;
            }
        }
        Ok(())
    }

    /// The connections see the same moment if writes are blocked meanwhile.
    async fn begin(&mut self) -> Result<(), MySqlError> {
        for connection in &mut self.further {
            begin(connection).await?;
        }
        begin(self.connection).await
    }

    async fn finish(
        &mut self,
        schemas: &Schemas,
        place: &BinlogPosition,
        rows: bool,
    ) -> Result<(), MySqlError> {
        self.rows(schemas, place, rows).await?;
        self.connection.query_drop("COMMIT").await?;
        self.connection.query_drop("UNLOCK TABLES").await?;
        // Without this offset a restart would read the rows again.
        self.out.checkpoint(BinlogPosition { snapshot: Some(true), ..place.clone() }).await;
        Ok(())
    }

    /// Blocks all writes; returns whether the server allowed it.
    async fn lock(&mut self) -> Result<bool, MySqlError> {
        let seconds = self.config.lock_timeout_ms.div_ceil(1000).max(1);
        self.connection.query_drop(format!("SET SESSION lock_wait_timeout = {seconds}")).await?;
        match self.connection.query_drop("FLUSH TABLES WITH READ LOCK").await {
            Ok(()) => Ok(true),
            Err(mysql_async::Error::Server(error)) if error.code != LOCK_TIMEOUT_CODE => {
                tracing::warn!("starting the snapshot without a lock: {error}");
                Ok(false)
            }
            Err(error) => Err(error.into()),
        }
    }

    /// Reads the captured databases' character sets, and their tables with the statement of each.
    async fn definitions(&mut self) -> Result<(Vec<Change>, Vec<(String, Change)>), MySqlError> {
        let (mut databases, mut tables) = (Vec::new(), Vec::new());
        for (name, charset) in server::databases(self.connection).await? {
            if self.config.takes_database(&name)? {
                databases.push(Change::Database(self.server.session("").fold(name), Some(charset)));
            }
        }
        for id in server::tables(self.connection).await? {
            if !self.config.takes_database(&id.0)? || !self.config.remembers(&id)? {
                continue;
            }
            match server::current(self.connection, &id, self.server.flavor).await {
                Ok(Current::Table(ddl, table)) => {
                    tables.push((ddl, Change::Created(self.server.fold(id), table)))
                }
                Ok(_) => {}
                Err(error)
                    if (error.is_refusal() || matches!(error, MySqlError::Wrong(_)))
                        && !self.config.takes(&id.0, &id.1)? =>
                {
                    tracing::warn!("skipping {}.{}, which is not captured: {error}", id.0, id.1);
                }
                Err(error) => return Err(error),
            }
        }
        Ok((databases, tables))
    }

    /// Stores definitions as the history from a position on.
    async fn store(
        &mut self,
        (mut first, tables): (Vec<Change>, Vec<(String, Change)>),
        place: &BinlogPosition,
    ) -> Result<Schemas, MySqlError> {
        let (mut schemas, now) = (Schemas::default(), self.env.clock().wall_ms());
        first.iter().for_each(|change| schemas.replay(change));
        first.insert(0, Change::Reset);
        self.history.store(place, now, &Entry { database: "", ddl: "", changes: &first }).await?;
        for (ddl, change) in &tables {
            let Some((database, table)) = change.table() else { continue };
            schemas.replay(change);
            let entry = Entry { database, ddl, changes: std::slice::from_ref(change) };
            self.history.store(place, now, &entry).await?;
            if self.config.schema_changes && self.config.takes(database, table)? {
                let source = self.config.source.value(&Origin {
                    at: now * 1000,
                    snapshot: "true",
                    database,
                    table: Some(table),
                    file: &place.file,
                    position: place.position,
                    ..Origin::default()
                });
                let record = self.config.changes.record(source, now, &entry);
                self.out.push([record], place.clone(), now, ddl.len()).await;
            }
        }
        Box::pin(super::renames::follow(self.config, self.connection, &schemas, place)).await?;
        Ok(schemas)
    }

    async fn rows(
        &mut self,
        schemas: &Schemas,
        place: &BinlogPosition,
        has_rows: bool,
    ) -> Result<(), MySqlError> {
        super::converge::set_captured(self.config, schemas)?;
        let (options, mut tables) = (&self.config.options, Vec::<Mapped>::new());
        for (id, definition) in schemas.tables.iter().filter(|_| has_rows) {
            let is_listed = match &options.snapshot_tables {
                Some(names) => names.matches(&format!("{}.{}", id.0, id.1))?,
                None => true,
            };
            if is_listed && self.config.takes(&id.0, &id.1)? {
                tables.push(self.config.mapped(id, definition)?);
            }
        }
        tables.shared_sort_by_key(|mapped| options.tables.order(&mapped.table.name()));
        let names = tables.iter().map(|mapped| mapped.table.name()).collect();
        let progress =
            Progress::resume(place.progress.as_deref(), &options.settings_fingerprint, names);
        let mut output = SnapshotOutput {
            recorder: self.recorder,
            out: self.out,
            running: place.clone(),
            complete: BinlogPosition { snapshot: Some(true), ..place.clone() },
            signal: None,
            at_ms: place.at * 1000,
        };
        let rows = Rows {
            config: self.config,
            at: place,
            tables: &tables,
            statements: &options.statements,
            schemas: Some(schemas),
        };
        rows.read(self.connection, std::mem::take(&mut self.further), &mut output, progress).await
    }
}

//! Reads a database: first its tables and rows, then its log.

use std::collections::HashMap;
use std::sync::Arc;

use connector::Error;
use env::Env;
use mysql_async::prelude::Queryable;
use mysql_async::{Conn, Row};

use super::Flavor;
use super::config::Config;
use super::connection::{self, MySqlError, text};
use super::ddl::Schemas;
use super::history::History;
use super::position::BinlogPosition;
use super::rows::Rows;
use super::schema_change::ChangeSchemas;
use super::snapshot::{Snapshot, table_ddl};
use super::stream::Stream;
use crate::feed::Outbox;
use crate::incremental::{Incremental, PendingTable};
use crate::options::SnapshotMode;
use crate::records::Recorder;

/// Reads until something fails, or there is nothing more to do.
pub(crate) async fn read(
    env: Env,
    config: Arc<Config>,
    history: Arc<History>,
    position: Option<BinlogPosition>,
    mut out: Outbox<BinlogPosition>,
) -> Result<(), Error> {
    let mut recorder = Recorder::new(&env, Arc::clone(&config.options));
    let reader = Reader { env: &env, config: &config, history: &history };
    Ok(reader.run(position, &mut out, &mut recorder).await?)
}

struct Reader<'a> {
    env: &'a Env,
    config: &'a Config,
    history: &'a History,
}

impl Reader<'_> {
    async fn run(
        &self,
        position: Option<BinlogPosition>,
        out: &mut Outbox<BinlogPosition>,
        recorder: &mut Recorder,
    ) -> Result<(), MySqlError> {
        let mut queries = self.config.address.connect().await?;
        check_log(&mut queries).await?;
        self.history.create().await?;
        let changes = ChangeSchemas::new(
            &self.config.options.prefix,
            &self.config.source.schema,
            self.config.flavor,
        );
        let mode = self.config.options.snapshot;
        let position = position.filter(|position| position.snapshot != Some(false));
        let position = match position {
            Some(position) if self.is_there(&mut queries, &position).await? => Some(position),
            Some(position) if mode != SnapshotMode::WhenNeeded => return Err(purged(&position)),
            _ => None,
        };
        let (position, schemas) = match position {
            Some(position) => {
                let schemas =
                    self.schemas(&mut queries, &position, out, recorder, &changes).await?;
                (position, schemas)
            }
            None => {
                let rows = mode != SnapshotMode::Never && mode != SnapshotMode::Recovery;
                let mut snapshot = self.snapshot(&mut queries, out, recorder, &changes);
                snapshot.read(rows).await?
            }
        };
        if mode == SnapshotMode::InitialOnly {
            return Ok(());
        }
        // What follows is no part of the snapshot.
        let position = BinlogPosition { snapshot: None, ..position };
        self.follow(position, schemas, &mut queries, recorder, (out, &changes)).await
    }

    /// Follows the log. What a blocking snapshot has to read comes first, also after a restart.
    async fn follow(
        &self,
        mut position: BinlogPosition,
        mut schemas: Schemas,
        queries: &mut Conn,
        recorder: &mut Recorder,
        (out, changes): (&mut Outbox<BinlogPosition>, &ChangeSchemas),
    ) -> Result<(), MySqlError> {
        let mut incremental = Incremental::restore(position.incremental.as_deref());
        loop {
            if incremental.is_blocked() {
                let jobs = incremental.take_blocking();
                let rest = BinlogPosition { incremental: incremental.state(), ..position.clone() };
                self.read_again([position, rest.clone()], jobs, queries, recorder, out).await?;
                position = rest;
            }
            let mut stream = Stream {
                env: self.env,
                config: self.config,
                history: self.history,
                files: files(queries).await?,
                queries,
                recorder,
                out,
                changes,
                schemas,
                tables: HashMap::new(),
                skip: position.clone(),
                position,
                incremental,
                transaction: None,
                gtid: None,
                committed_at: 0,
                numbers: HashMap::new(),
            };
            stream.follow().await?;
            (position, schemas, incremental) =
                (stream.position, stream.schemas, stream.incremental);
        }
    }

    /// Reads the tables of a blocking snapshot as they are now, which the log tells only later.
    async fn read_again(
        &self,
        [running, complete]: [BinlogPosition; 2],
        jobs: Vec<PendingTable>,
        queries: &mut Conn,
        recorder: &mut Recorder,
        out: &mut Outbox<BinlogPosition>,
    ) -> Result<(), MySqlError> {
        let mut tables = Vec::new();
        for PendingTable { path: [database, table], .. } in &jobs {
            let mut schemas = Schemas::default();
            let ddl = table_ddl(queries, database, table).await;
            let Ok(Some(ddl)) = ddl else { continue };
            if schemas.apply(&ddl, database).is_ok() {
                for (id, table) in &schemas.0 {
                    tables.push(self.config.mapped(id, table)?);
                }
            }
        }
        tables.sort_by_key(|mapped| self.config.options.tables.order(&mapped.table.name()));
        let own = jobs.iter().filter_map(|job| Some((job.path.join("."), job.condition.clone()?)));
        let statements: Vec<(String, String)> = own.collect();
        queries.query_drop("SET TRANSACTION ISOLATION LEVEL REPEATABLE READ").await?;
        queries.query_drop("START TRANSACTION WITH CONSISTENT SNAPSHOT").await?;
        let mut rows = Rows {
            config: self.config,
            connection: queries,
            recorder,
            out,
            at: running.clone(),
            running,
            complete,
            signal: jobs.first().map(|job| job.signal.clone()),
            statements: &statements,
        };
        match rows.read(&tables).await {
            Err(error) if error.is_refusal() => {
                tracing::warn!("cannot run the signaled incremental snapshot: {error}");
                rows.running = rows.complete.clone();
                rows.tell("ABORTED", Vec::new()).await;
            }
            read => read?,
        }
        Ok(queries.query_drop("ROLLBACK").await?)
    }

    fn snapshot<'a>(
        &'a self,
        connection: &'a mut Conn,
        out: &'a mut Outbox<BinlogPosition>,
        recorder: &'a mut Recorder,
        changes: &'a ChangeSchemas,
    ) -> Snapshot<'a> {
        let (env, config, history) = (self.env, self.config, self.history);
        Snapshot { env, config, history, connection, recorder, out, changes }
    }

    /// Finds how tables looked at a place.
    async fn schemas(
        &self,
        queries: &mut Conn,
        position: &BinlogPosition,
        out: &mut Outbox<BinlogPosition>,
        recorder: &mut Recorder,
        changes: &ChangeSchemas,
    ) -> Result<Schemas, MySqlError> {
        let recovered = self.history.recover(position).await?;
        if recovered.records > 0 && self.config.options.snapshot != SnapshotMode::Recovery {
            return Ok(recovered.schemas);
        }
        if self.config.options.snapshot != SnapshotMode::Recovery {
            return Err(MySqlError::Wrong(
                "the schema history topic is empty, so the binlog cannot be decoded. If no table \
                 was altered since the connector last ran, restart it once with \
                 snapshot.mode=recovery"
                    .to_owned(),
            ));
        }
        let mut snapshot = self.snapshot(queries, out, recorder, changes);
        snapshot.definitions(position).await
    }

    /// Whether the server still has the log after a place.
    async fn is_there(
        &self,
        queries: &mut Conn,
        position: &BinlogPosition,
    ) -> Result<bool, MySqlError> {
        if let (Flavor::MySql, Some(gtids)) = (self.config.flavor, &position.gtids) {
            let query = "SELECT GTID_SUBSET(@@GLOBAL.gtid_purged, ?)";
            let subset: Option<i64> = queries.exec_first(query, (gtids,)).await?;
            return Ok(subset != Some(0));
        }
        Ok(files(queries).await?.contains(&position.file))
    }
}

/// Lists the files of the log.
async fn files(queries: &mut Conn) -> Result<Vec<String>, MySqlError> {
    let files: Vec<Row> = queries.query("SHOW BINARY LOGS").await?;
    Ok(files.iter().filter_map(|row| text(row, 0)).collect())
}

fn purged(position: &BinlogPosition) -> MySqlError {
    MySqlError::Wrong(format!(
        "the server has purged its binlog at {}:{}, so changes are missing. To take a new \
         snapshot, set snapshot.mode to when_needed; to resume without the missing changes, \
         delete the connector's offsets and set snapshot.mode to no_data",
        position.file, position.position
    ))
}

/// Looks whether the log has whole rows.
pub(crate) async fn check_log(queries: &mut Conn) -> Result<(), MySqlError> {
    let query = "SELECT @@GLOBAL.log_bin, @@GLOBAL.binlog_format, @@GLOBAL.binlog_row_image";
    let row: Option<Row> = queries.query_first(query).await?;
    let value = |at| row.as_ref().and_then(|row| text(row, at)).unwrap_or_default();
    let hint = match (value(0).as_str(), value(1).as_str(), value(2).as_str()) {
        ("0" | "OFF", ..) => "the binlog is disabled; start the server with log_bin",
        (_, format, _) if !format.eq_ignore_ascii_case("ROW") => {
            "the binlog is not row-based; set binlog_format = ROW"
        }
        (_, _, image) if !image.eq_ignore_ascii_case("FULL") => {
            "the binlog has partial row images; set binlog_row_image = FULL"
        }
        _ => return Ok(()),
    };
    Err(MySqlError::Wrong(hint.to_owned()))
}

/// Tells where the log ends now.
pub(crate) async fn end_of_log(
    queries: &mut Conn,
    flavor: Flavor,
    now: i64,
) -> Result<BinlogPosition, MySqlError> {
    // The newer words come first; MariaDB and MySQL before 8.2 have only the older.
    let row: Option<Row> = match queries.query_first("SHOW BINARY LOG STATUS").await {
        Ok(row) => row,
        Err(_) => queries.query_first("SHOW MASTER STATUS").await?,
    };
    let row = row.ok_or_else(|| MySqlError::Wrong("the binlog is disabled".to_owned()))?;
    let gtids = match flavor {
        Flavor::MySql => text(&row, 4).map(|gtids| gtids.replace(['\n', '\r'], "")),
        Flavor::MariaDb => connection::one(queries, "SELECT @@GLOBAL.gtid_binlog_pos").await?,
    };
    Ok(BinlogPosition {
        file: text(&row, 0).unwrap_or_default(),
        position: text(&row, 1).and_then(|position| position.parse().ok()).unwrap_or(4),
        gtids: gtids.filter(|gtids| !gtids.is_empty()),
        at: now,
        ..BinlogPosition::default()
    })
}

//! Runs a connector: the snapshot or the recovery of the schema history, then the stream.

use std::sync::Arc;

use connector::Error;
use env::Env;
use mysql_async::Conn;
use mysql_async::prelude::Queryable;

use super::Flavor;
use super::catalog::{At, Catalog};
use super::config::Config;
use super::connection::MySqlError;
use super::history::History;
use super::output::Output;
use super::position::BinlogPosition;
use super::rows::Rows;
use super::server::{self, Current, Server, binlog_files, check_log, has_gtids};
use super::snapshot::Snapshot;
use super::stream::Stream;
use crate::feed::Outbox;
use crate::incremental::Incremental;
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
    let result = run((&env, &config, &history), position, &mut out, &mut recorder).await;
    // The changes before an error are delivered.
    out.flush().await;
    Ok(result?)
}

async fn run(
    (env, config, history): (&Env, &Config, &History),
    position: Option<BinlogPosition>,
    out: &mut Outbox<BinlogPosition>,
    recorder: &mut Recorder,
) -> Result<(), MySqlError> {
    let mut queries = config.address.connect().await?;
    check_log(&mut queries).await?;
    let server = Server::read(config, &mut queries).await?;
    super::check::masks(&mut queries, config).await?;
    history.create().await?;
    let mode = config.options.snapshot;
    let position = match position.filter(|position| position.snapshot != Some(false)) {
        Some(_) if mode == SnapshotMode::InitialOnly => return Ok(()),
        Some(position) if is_available(config, &mut queries, &position).await? => Some(position),
        Some(position) if mode != SnapshotMode::WhenNeeded => return Err(purged(&position)),
        _ => None,
    };
    let is_resumed = position.is_some();
    let (position, schemas) = match position {
        Some(position) => match history.recover(&position, server.session("")).await? {
            None if mode != SnapshotMode::Recovery => return Err(empty_history()),
            schemas => (position, schemas.unwrap_or_default()),
        },
        None => {
            let (server, connection) = (&server, &mut queries);
            let mut snapshot = Snapshot { env, config, history, server, connection, recorder, out };
            snapshot.read(mode != SnapshotMode::Never && mode != SnapshotMode::Recovery).await?
        }
    };
    if mode == SnapshotMode::InitialOnly {
        return Ok(());
    }
    let position = BinlogPosition { snapshot: None, ..position };
    let mut catalog = Catalog::new((env, config, history), server, schemas);
    catalog.forget_uncaptured(&position).await?;
    if is_resumed && mode == SnapshotMode::Recovery {
        catalog.recover_tables(At { position: &position, end: position.position }, true).await?;
    }
    let incremental = Incremental::restore(position.incremental.as_deref());
    let output = Output { env, config, recorder, out, position, committed_at: 0, incremental };
    let mut stream = Stream::new(catalog, output);
    loop {
        if stream.output.incremental.is_blocked() {
            blocking_snapshot(&mut stream.output, &mut queries).await?;
        }
        stream.follow(&mut queries).await?;
    }
}

/// Reads the tables of a blocking snapshot as they are now, which the binlog tells only later.
async fn blocking_snapshot(output: &mut Output<'_>, queries: &mut Conn) -> Result<(), MySqlError> {
    let (config, jobs, mut tables) =
        (output.config, output.incremental.take_blocking(), Vec::new());
    for job in &jobs {
        let id = (job.path[0].clone(), job.path[1].clone());
        match server::current(queries, &id, config.flavor).await {
            Ok(Current::Table(_, table)) => tables.push(config.mapped(&id, &table)?),
            Err(error) if !error.is_refusal() => return Err(error),
            _ => tracing::warn!("cannot read {}.{} for the blocking snapshot", id.0, id.1),
        }
    }
    tables.sort_by_key(|mapped| config.options.tables.order(&mapped.table.name()));
    let own = jobs.iter().filter_map(|job| Some((job.path.join("."), job.condition.clone()?)));
    let statements: Vec<(String, String)> = own.collect();
    queries.query_drop("SET TRANSACTION ISOLATION LEVEL REPEATABLE READ").await?;
    queries.query_drop("START TRANSACTION WITH CONSISTENT SNAPSHOT").await?;
    let running = output.position.clone();
    output.position.incremental = output.incremental.state();
    let mut rows = Rows {
        config,
        connection: queries,
        recorder: output.recorder,
        out: output.out,
        at: running.clone(),
        running,
        complete: output.position.clone(),
        signal: jobs.first().map(|job| job.signal.clone()),
        statements: &statements,
    };
    match rows.read(&tables).await {
        Err(error) if error.is_refusal() => {
            tracing::warn!("cannot run the blocking snapshot: {error}");
            rows.running = rows.complete.clone();
            rows.tell("ABORTED", Vec::new()).await;
        }
        read => read?,
    }
    Ok(queries.query_drop("ROLLBACK").await?)
}

/// Returns whether the server still has the binlog after a position.
async fn is_available(
    config: &Config,
    queries: &mut Conn,
    position: &BinlogPosition,
) -> Result<bool, MySqlError> {
    let by_gtids =
        config.uses_gtids && position.has_full_gtids() && has_gtids(queries, config.flavor).await?;
    match (config.flavor, &position.gtids) {
        (Flavor::MySql, Some(gtids)) if by_gtids => {
            let query = "SELECT GTID_SUBSET(@@GLOBAL.gtid_purged, ?)";
            Ok(queries.exec_first::<i64, _, _>(query, (gtids,)).await? != Some(0))
        }
        _ => Ok(binlog_files(queries).await?.contains(&position.file)),
    }
}

fn purged(position: &BinlogPosition) -> MySqlError {
    MySqlError::Wrong(format!(
        "the server has purged its binlog at {}:{}, so changes are missing. To take a new \
         snapshot, set snapshot.mode to when_needed; to resume without the missing changes, \
         delete the connector's offsets and set snapshot.mode to no_data",
        position.file, position.position
    ))
}

fn empty_history() -> MySqlError {
    let text = "the schema history topic is empty, so the binlog cannot be decoded. To rebuild it \
                from the server, restart the connector once with snapshot.mode=recovery";
    MySqlError::Wrong(text.to_owned())
}

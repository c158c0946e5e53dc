//! Runs a connector: the snapshot or the recovery of the schema history, then the stream.

use std::sync::Arc;

use connector::Error;
use env::Env;
use mysql_async::Conn;
use mysql_async::prelude::Queryable;
use sorting::SharedSort as _;

use super::catalog::{At, Catalog};
use super::chunk_reader::MySqlChunks;
use super::config::Config;
use super::connection::MySqlError;
use super::continuity::{Discontinuity, PURGED, check_complete, discontinuity};
use super::history::History;
use super::output::Output;
use super::position::BinlogPosition;
use super::retention;
use super::rows::Rows;
use super::server::{Server, check_log, end_of_log};
use super::snapshot::{Snapshot, begin};
use super::stream::Stream;
use super::visibility::wait_for_commits;
use crate::converge::{
    acceptance_advice, needs_acceptance, report_new_snapshot, takes_new_snapshot,
};
use crate::feed::Outbox;
use crate::incremental::{Incremental, NEW_TABLE};
use crate::options::SnapshotMode;
use crate::progress::Progress;
use crate::records::Recorder;
use crate::snapshot_writer::SnapshotOutput;

/// Where a reader begins.
pub(crate) struct StartPosition {
    pub(crate) position: Option<BinlogPosition>,
    /// Whether a snapshot replaces it, because it is from an earlier task with `snapshot.mode=always`.
    /// It still tells whether the server may be stale.
    pub(crate) is_outdated: bool,
}

/// Reads until something fails, or there is nothing more to do.
pub(crate) async fn read(
    env: Env,
    config: Arc<Config>,
    history: Arc<History>,
    start: StartPosition,
    mut out: Outbox<BinlogPosition>,
) -> Result<(), Error> {
    let position = start.position.as_ref().filter(|_| !start.is_outdated);
    config.options.definitions.restore(position.and_then(|it| it.definitions.as_deref()));
    crate::rule::restore_added(&config.options);
    let mut recorder = Recorder::new(&env, Arc::clone(&config.options));
    let result = Box::pin(run((&env, &config, &history), start, &mut out, &mut recorder)).await;
    // The changes before an error are delivered.
    out.flush().await;
    Ok(result?)
}

async fn run(
    (env, config, history): (&Env, &Arc<Config>, &History),
    start: StartPosition,
    out: &mut Outbox<BinlogPosition>,
    recorder: &mut Recorder,
) -> Result<(), MySqlError> {
    let mut queries = config.address.connect().await?;
    check_binlog(config, &mut queries).await?;
    let server = Server::read(config, &mut queries).await?;
    super::collations::Collations::read(config, &mut queries, None).await?;
    super::check::masks(&mut queries, config).await?;
    history.create().await?;
    let mode = config.options.snapshot;
    let is_interrupted = start.position.as_ref().is_some_and(|it| it.snapshot == Some(false));
    if mode == SnapshotMode::InitialOnly && start.position.is_some() && !is_interrupted {
        return Ok(());
    }
    let position = resumable(config, &mut queries, start).await?;
    let is_resumed = position.is_some();
    let has_rows = mode != SnapshotMode::Never && mode != SnapshotMode::Recovery;
    let connection = &mut queries;
    let mut snapshot = Snapshot {
        env,
        config,
        history,
        server: &server,
        connection,
        further: Vec::new(),
        recorder,
        out,
    };
    let (position, schemas) = match position {
        Some(mut position) => match history.recover(&position, server.session("")).await? {
            None if is_interrupted => snapshot.read(has_rows).await?,
            Some(schemas) if is_interrupted => {
                snapshot.resume(&mut position, has_rows).await?;
                (position, schemas)
            }
            None if mode != SnapshotMode::Recovery => return Err(empty_history()),
            schemas => (position, schemas.unwrap_or_default()),
        },
        None => snapshot.read(has_rows).await?,
    };
    if mode == SnapshotMode::InitialOnly {
        return Ok(());
    }
    let position = BinlogPosition { snapshot: None, progress: None, ..position };
    let mut catalog = Catalog::new((env, &**config, history), server, schemas);
    catalog.forget_uncaptured(&position).await?;
    if is_resumed && mode == SnapshotMode::Recovery {
        catalog.recover_tables(At { position: &position, end: position.position }, true).await?;
    }
    super::migration::begin_definitions(config, &catalog.schemas, &[], &position)?;
    super::declare::all(config, &catalog.schemas.tables, out).await?;
    let incremental = Incremental::restore(position.incremental.as_deref(), &config.options.log);
    let output = Output { env, config, recorder, out, position, committed_at: 0, incremental };
    let mut stream = Stream::new(catalog, output);
    if config.options.load.is_some() && mode != SnapshotMode::Never {
        Box::pin(stream.output.load_added_tables(&stream.catalog, &mut queries)).await?;
    } else if config.options.load.is_none() {
        Box::pin(stream.output.follow_filters(&stream.catalog, &mut queries)).await?;
    }
    stream.output.store_definitions(&stream.catalog.schemas, &[])?;
    stream.output.incremental.start_loads(&config.options, MySqlChunks::new(env, config));
    follow(stream, queries).await
}

/// Streams, and takes the blocking snapshots in between.
async fn follow(mut stream: Stream<'_>, mut queries: Conn) -> Result<(), MySqlError> {
    let env = stream.output.env;
    let flavor = stream.catalog.server.flavor;
    loop {
        if stream.output.incremental.is_blocked() {
            wait_for_commits(env, &mut queries, flavor).await?;
            blocking_snapshot(&mut stream, &mut queries).await?;
        }
        stream.follow(&mut queries).await?;
    }
}

async fn check_binlog(config: &Config, queries: &mut Conn) -> Result<(), MySqlError> {
    check_log(queries).await?;
    if let Some(warning) = retention::warning(queries).await? {
        config.options.log.once(warning);
    }
    check_complete(config, queries).await
}

/// Returns the stored position, unless a new snapshot takes its place.
async fn resumable(
    config: &Config,
    queries: &mut Conn,
    start: StartPosition,
) -> Result<Option<BinlogPosition>, MySqlError> {
    let StartPosition { position: Some(position), is_outdated } = start else { return Ok(None) };
    let is_interrupted = position.snapshot == Some(false);
    // Other writers of offsets may not have completed the schema history.
    if is_interrupted && position.file_origin.is_none() {
        return Ok(None);
    }
    match discontinuity(config, queries, &position).await? {
        Some(found) if needs_acceptance(&config.options, found.gap) => {
            Err(MySqlError::Wrong(format!(
                "{}, so the server may lack rows that the topics had at {}:{}. {}",
                found.reason,
                position.file,
                position.position,
                acceptance_advice(&config.options)
            )))
        }
        _ if is_outdated => Ok(None),
        None => Ok(Some(position)),
        Some(found) if is_interrupted || takes_new_snapshot(&config.options, found.gap) => {
            tracing::warn!("{}; taking a new snapshot", found.reason);
            report_new_snapshot(&config.options);
            Ok(None)
        }
        Some(found) => Err(changes_missing(&found, &position)),
    }
}

/// Reads the tables of a blocking snapshot as they are now, which the binlog tells only later.
async fn blocking_snapshot(stream: &mut Stream<'_>, queries: &mut Conn) -> Result<(), MySqlError> {
    let output = &mut stream.output;
    let (config, jobs) = (output.config, output.incremental.take_blocking());
    super::converge::set_captured(config, &stream.catalog.schemas)?;
    let mut tables = Box::pin(super::converge::tables_to_read(config, queries, &jobs)).await?;
    let is_own =
        |table: &str| jobs.iter().any(|job| job.signal == NEW_TABLE && job.path.join(".") == table);
    let configured = config.options.statements.iter().filter(|it| is_own(&it.0)).cloned();
    tables.shared_sort_by_key(|mapped| config.options.tables.order(&mapped.table.name()));
    let own = jobs.iter().filter_map(|job| Some((job.path.join("."), job.condition.clone()?)));
    let statements: Vec<(String, String)> = own.chain(configured).collect();
    begin(queries).await?;
    output.position.snapshot_gtids =
        end_of_log(queries, config.flavor, 0).await?.gtids.map(Into::into);
    let running = output.position.clone();
    output.position.incremental = output.incremental.state();
    let rows =
        Rows { config, at: &running, tables: &tables, statements: &statements, schemas: None };
    let mut output = SnapshotOutput {
        recorder: output.recorder,
        out: output.out,
        running: running.clone(),
        complete: output.position.clone(),
        signal: jobs.first().map(|job| job.signal.clone()),
        at_ms: running.at * 1000,
    };
    let progress = Progress::without_marks(tables.iter().map(|it| it.table.name()).collect());
    match rows.read(queries, Vec::new(), &mut output, progress).await {
        // A migration may have altered the table meanwhile.
        Err(error) if error.is_refusal() && jobs.iter().any(|job| job.signal == NEW_TABLE) => {
            return Err(Error::Retry(format!("cannot read a newly captured table: {error}")).into());
        }
        Err(error) if error.is_refusal() => {
            tracing::warn!("cannot run the blocking snapshot: {error}");
            output.abort(tables.iter().map(|it| it.table.name())).await;
        }
        read => read?,
    }
    Ok(queries.query_drop("ROLLBACK").await?)
}

fn changes_missing(found: &Discontinuity, position: &BinlogPosition) -> MySqlError {
    let reason = found.reason;
    let retention =
        if reason == PURGED { format!(". {}", retention::ADVICE) } else { String::new() };
    MySqlError::Wrong(format!(
        "{reason} at {}:{}, so changes are missing. To take a new \
         snapshot, set snapshot.mode to when_needed; to resume without the missing changes, \
         delete the connector's offsets and set snapshot.mode to no_data{retention}",
        position.file, position.position
    ))
}

fn empty_history() -> MySqlError {
    let text = "the schema history topic is empty, so the binlog cannot be decoded. To rebuild it \
                from the server, restart the connector once with snapshot.mode=recovery";
    MySqlError::Wrong(text.to_owned())
}

//! Reads a database: first its rows if that is wanted, then its changes.

use std::collections::HashMap;
use std::sync::Arc;

use connector::Error;
use env::Env;

use super::catalog::{CatalogTable, Types};
use super::config::Config;
use super::connection::Connection;
use super::error::PgError;
use super::messages::MessageSchemas;
use super::position::{PgPosition, SnapshotPosition, lsn_text};
use super::resume::Resume;
use super::setup::{self, Slot};
use super::snapshot::{self, Snapshot};
use super::stream::{Confirmed, Stream};
use crate::feed::Outbox;
use crate::incremental::{Incremental, PendingTable};
use crate::options::SnapshotMode;
use crate::records::Recorder;

/// Where reading begins.
#[derive(Debug, PartialEq)]
enum StartPosition {
    /// With the rows that are there.
    Snapshot,
    /// With the changes after this place.
    Changes(PgPosition),
    /// With what comes from now on.
    Now,
}

/// Reads until something fails, or there is nothing more to do.
pub(crate) async fn read(
    env: Env,
    config: Arc<Config>,
    position: Option<PgPosition>,
    mut out: Outbox<PgPosition>,
    confirmed: Arc<Confirmed>,
) -> Result<(), Error> {
    let mut recorder = Recorder::new(&env, Arc::clone(&config.options));
    let reader = Reader { env: &env, config: &config, confirmed: &confirmed };
    Ok(reader.run(position, &mut out, &mut recorder).await?)
}

struct Reader<'a> {
    env: &'a Env,
    config: &'a Config,
    confirmed: &'a Confirmed,
}

impl Reader<'_> {
    async fn run(
        &self,
        position: Option<PgPosition>,
        out: &mut Outbox<PgPosition>,
        recorder: &mut Recorder,
    ) -> Result<(), PgError> {
        let is_read = |position: &PgPosition| position.snapshot != Some(SnapshotPosition::Running);
        if self.config.options.snapshot == SnapshotMode::InitialOnly
            && position.as_ref().is_some_and(is_read)
        {
            return Ok(());
        }
        let address = &self.config.address;
        let mut queries = Connection::open(self.env, address, false).await?;
        let mut changes = Connection::open(self.env, address, true).await?;
        let tables = setup::tables(&mut queries, self.config).await?;
        setup::publication(&mut queries, self.config, &tables).await?;
        setup::identities(&mut queries, self.config, &tables).await?;
        let slot = setup::find_slot(&mut queries, self.config).await?;
        let mut types = Types::default();
        let position = match self.begin(position, slot.as_ref())? {
            StartPosition::Changes(position) => position,
            StartPosition::Now => match &slot {
                Some(slot) => self.start_of(slot),
                None => {
                    let slot = setup::create_slot(&mut changes, self.config).await?;
                    PgPosition { lsn: slot.start, ..PgPosition::default() }
                }
            },
            StartPosition::Snapshot => {
                let made = self.slot(slot, &mut queries, &mut changes).await?;
                let position =
                    self.snapshot(&mut queries, made, &tables, &mut types, recorder, out);
                let position = position.await?;
                if self.config.options.snapshot == SnapshotMode::InitialOnly {
                    return Ok(());
                }
                position
            }
        };
        self.follow(position, (queries, changes), tables, types, recorder, out).await
    }

    /// Follows changes. What a blocking snapshot has to read comes first, also after a restart.
    async fn follow(
        &self,
        mut position: PgPosition,
        (mut queries, mut changes): (Connection, Connection),
        mut tables: Vec<CatalogTable>,
        mut types: Types,
        recorder: &mut Recorder,
        out: &mut Outbox<PgPosition>,
    ) -> Result<(), PgError> {
        let mut incremental = Incremental::restore(position.incremental.as_deref());
        loop {
            if incremental.is_blocked() {
                // The server would end a connection on which nobody listens for long.
                drop(changes);
                let jobs = incremental.take_blocking();
                let rest = PgPosition { incremental: incremental.state(), ..position.clone() };
                let places = [position, rest];
                let read = self.read_again(places, jobs, &mut queries, &mut types, recorder, out);
                position = read.await?;
                changes = Connection::open(self.env, &self.config.address, true).await?;
            }
            let mut stream = Stream {
                env: self.env,
                config: self.config,
                changes: &mut changes,
                queries: &mut queries,
                types: &mut types,
                recorder,
                out,
                confirmed: self.confirmed,
                resume: Resume::after(&position),
                handed_over: position.number,
                seen: position.start(),
                position,
                relations: HashMap::new(),
                messages: MessageSchemas::new(&self.config.options, &self.config.source.schema),
                transaction: None,
                incremental,
                signal_table: None,
                tables,
            };
            stream.follow().await?;
            position = PgPosition { number: stream.handed_over, ..stream.position };
            (incremental, tables) = (stream.incremental, stream.tables);
        }
    }

    /// Reads the tables of a blocking snapshot. Returns where changes go on.
    async fn read_again(
        &self,
        [running, complete]: [PgPosition; 2],
        jobs: Vec<PendingTable>,
        queries: &mut Connection,
        types: &mut Types,
        recorder: &mut Recorder,
        out: &mut Outbox<PgPosition>,
    ) -> Result<PgPosition, PgError> {
        let is_wanted = |table: &&CatalogTable| {
            jobs.iter().any(|job| job.path == [table.schema.as_str(), table.table.as_str()])
        };
        let tables = setup::tables(queries, self.config).await?;
        let tables: Vec<&CatalogTable> = tables.iter().filter(is_wanted).collect();
        let own = jobs.iter().filter_map(|job| Some((job.path.join("."), job.condition.clone()?)));
        let statements: Vec<(String, String)> = own.collect();
        let number = running.number;
        snapshot::begin(queries, None).await?;
        let now = self.env.clock().wall_ms() * 1000;
        let mut snapshot = Snapshot {
            config: self.config,
            at: snapshot::moment(queries, None, now).await?,
            connection: queries,
            types,
            recorder,
            out,
            running: PgPosition { number: number + 1, ..running },
            complete: PgPosition { number: number + 2, ..complete.clone() },
            signal: jobs.first().map(|job| job.signal.clone()),
            statements: &statements,
        };
        let is_handed_over = match snapshot.read(&tables).await {
            Err(error) if error.is_refusal() => {
                tracing::warn!("cannot run the signaled incremental snapshot: {error}");
                snapshot.running = snapshot.complete.clone();
                snapshot.tell("ABORTED", Vec::new()).await;
                // Some rows may have been handed over.
                true
            }
            read => read?,
        };
        queries.simple("ROLLBACK").await?;
        let number = if is_handed_over { number + 2 } else { number };
        Ok(PgPosition { number, ..complete })
    }

    fn start_of(&self, slot: &Slot) -> PgPosition {
        PgPosition { lsn: slot.confirmed.unwrap_or_default(), ..PgPosition::default() }
    }

    /// Decides where to begin, and refuses to go on where changes would be missing.
    fn begin(
        &self,
        position: Option<PgPosition>,
        slot: Option<&Slot>,
    ) -> Result<StartPosition, PgError> {
        let mode = self.config.options.snapshot;
        let is_lost = slot.is_none_or(|slot| slot.is_lost);
        let Some(position) =
            position.filter(|position| position.snapshot != Some(SnapshotPosition::Running))
        else {
            return Ok(if mode == SnapshotMode::Never {
                StartPosition::Now
            } else {
                StartPosition::Snapshot
            });
        };
        if mode == SnapshotMode::Always && position.number == 0 {
            return Ok(StartPosition::Snapshot);
        }
        if is_lost && mode == SnapshotMode::WhenNeeded {
            return Ok(StartPosition::Snapshot);
        }
        if is_lost {
            let name = &self.config.slot;
            let lost = match slot {
                None => format!("replication slot {name} no longer exists"),
                Some(_) => format!(
                    "the server has removed WAL that slot {name} still needed \
                     (max_slot_wal_keep_size)"
                ),
            };
            return Err(PgError::Value(format!(
                "{lost}, so changes after {} may be missing. To take a new snapshot, set \
                 snapshot.mode to when_needed; to resume without the missing changes, drop the \
                 slot if it exists, delete the connector's offsets, and set snapshot.mode to \
                 no_data",
                lsn_text(position.start())
            )));
        }
        Ok(StartPosition::Changes(position))
    }

    /// Finds a moment for the snapshot, from which on the slot has all changes.
    async fn slot(
        &self,
        slot: Option<Slot>,
        queries: &mut Connection,
        changes: &mut Connection,
    ) -> Result<Option<u64>, PgError> {
        if self.config.options.snapshot == SnapshotMode::InitialOnly {
            snapshot::begin(queries, None).await?;
            return Ok(None);
        }
        if let Some(lost) = slot.as_ref().filter(|slot| slot.is_lost) {
            tracing::warn!(
                "replication slot {} is lost ({lost:?}); recreating it",
                self.config.slot
            );
            setup::drop_slot(queries, self.config).await?;
        }
        match slot.filter(|slot| !slot.is_lost) {
            // Changes since the slot's place come again after the rows: none is missing.
            Some(slot) => {
                snapshot::begin(queries, None).await?;
                Ok(slot.confirmed)
            }
            None => {
                let made = setup::create_slot(changes, self.config).await?;
                snapshot::begin(queries, Some(&made.snapshot)).await?;
                Ok(Some(made.start))
            }
        }
    }

    async fn snapshot(
        &self,
        queries: &mut Connection,
        start: Option<u64>,
        tables: &[CatalogTable],
        types: &mut Types,
        recorder: &mut Recorder,
        out: &mut Outbox<PgPosition>,
    ) -> Result<PgPosition, PgError> {
        let now = self.env.clock().wall_ms() * 1000;
        let at = snapshot::moment(queries, start, now).await?;
        let complete = PgPosition { snapshot: Some(SnapshotPosition::Complete), ..at.clone() };
        let options = &self.config.options;
        let is_wanted = |table: &&CatalogTable| {
            options.snapshot_tables.as_ref().is_none_or(|names| names.matches(&table.name()))
        };
        let tables: Vec<&CatalogTable> = tables.iter().filter(is_wanted).collect();
        let mut snapshot = Snapshot {
            config: self.config,
            connection: queries,
            types,
            recorder,
            out,
            running: at.clone(),
            complete: complete.clone(),
            at,
            signal: None,
            statements: &options.statements,
        };
        snapshot.read(&tables).await?;
        queries.simple("COMMIT").await?;
        Ok(complete)
    }
}

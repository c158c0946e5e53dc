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
use super::place::{PgPlace, SnapshotPlace, lsn_text};
use super::resume::Resume;
use super::setup::{self, Slot};
use super::snapshot::{self, Snapshot};
use super::stream::{Confirmed, Stream};
use crate::feed::Outbox;
use crate::incremental::{Incremental, Job};
use crate::options::SnapshotMode;
use crate::records::Recorder;

/// Where reading begins.
#[derive(Debug, PartialEq)]
enum Begin {
    /// With the rows that are there.
    Snapshot,
    /// With the changes after this place.
    Changes(PgPlace),
    /// With what comes from now on.
    Now,
}

/// Reads until something fails, or there is nothing more to do.
pub(crate) async fn read(
    env: Env,
    config: Arc<Config>,
    place: Option<PgPlace>,
    mut out: Outbox<PgPlace>,
    confirmed: Arc<Confirmed>,
) -> Result<(), Error> {
    let mut recorder = Recorder::new(&env, Arc::clone(&config.options));
    let reader = Reader { env: &env, config: &config, confirmed: &confirmed };
    Ok(reader.run(place, &mut out, &mut recorder).await?)
}

struct Reader<'a> {
    env: &'a Env,
    config: &'a Config,
    confirmed: &'a Confirmed,
}

impl Reader<'_> {
    async fn run(
        &self,
        place: Option<PgPlace>,
        out: &mut Outbox<PgPlace>,
        recorder: &mut Recorder,
    ) -> Result<(), PgError> {
        let is_read = |place: &PgPlace| place.snapshot != Some(SnapshotPlace::Running);
        if self.config.options.snapshot == SnapshotMode::InitialOnly
            && place.as_ref().is_some_and(is_read)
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
        let place = match self.begin(place, slot.as_ref())? {
            Begin::Changes(place) => place,
            Begin::Now => match &slot {
                Some(slot) => self.start_of(slot),
                None => {
                    let slot = setup::create_slot(&mut changes, self.config).await?;
                    PgPlace { lsn: slot.start, ..PgPlace::default() }
                }
            },
            Begin::Snapshot => {
                let made = self.slot(slot, &mut queries, &mut changes).await?;
                let place = self.snapshot(&mut queries, made, &tables, &mut types, recorder, out);
                let place = place.await?;
                if self.config.options.snapshot == SnapshotMode::InitialOnly {
                    return Ok(());
                }
                place
            }
        };
        self.follow(place, (queries, changes), tables, types, recorder, out).await
    }

    /// Follows changes. What a blocking snapshot has to read comes first, also after a restart.
    async fn follow(
        &self,
        mut place: PgPlace,
        (mut queries, mut changes): (Connection, Connection),
        mut tables: Vec<CatalogTable>,
        mut types: Types,
        recorder: &mut Recorder,
        out: &mut Outbox<PgPlace>,
    ) -> Result<(), PgError> {
        let mut incremental = Incremental::restore(place.incremental.as_deref());
        loop {
            if incremental.is_blocked() {
                // The server would end a connection on which nobody listens for long.
                drop(changes);
                let jobs = incremental.take_blocking();
                let rest = PgPlace { incremental: incremental.state(), ..place.clone() };
                let places = [place, rest];
                let read = self.read_again(places, jobs, &mut queries, &mut types, recorder, out);
                place = read.await?;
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
                resume: Resume::after(&place),
                handed_over: place.number,
                seen: place.start(),
                place,
                relations: HashMap::new(),
                messages: MessageSchemas::new(&self.config.options, &self.config.source.schema),
                transaction: None,
                incremental,
                signal_table: None,
                tables,
            };
            stream.follow().await?;
            place = PgPlace { number: stream.handed_over, ..stream.place };
            (incremental, tables) = (stream.incremental, stream.tables);
        }
    }

    /// Reads the tables of a blocking snapshot. Returns where changes go on.
    async fn read_again(
        &self,
        [running, complete]: [PgPlace; 2],
        jobs: Vec<Job>,
        queries: &mut Connection,
        types: &mut Types,
        recorder: &mut Recorder,
        out: &mut Outbox<PgPlace>,
    ) -> Result<PgPlace, PgError> {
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
            running: PgPlace { number: number + 1, ..running },
            complete: PgPlace { number: number + 2, ..complete.clone() },
            signal: jobs.first().map(|job| job.signal.clone()),
            statements: &statements,
        };
        let is_handed_over = match snapshot.read(&tables).await {
            Err(error) if error.is_refusal() => {
                tracing::warn!("the tables of a signal are not read again: {error}");
                snapshot.running = snapshot.complete.clone();
                snapshot.tell("ABORTED", Vec::new()).await;
                // Some rows may have been handed over.
                true
            }
            read => read?,
        };
        queries.simple("ROLLBACK").await?;
        let number = if is_handed_over { number + 2 } else { number };
        Ok(PgPlace { number, ..complete })
    }

    fn start_of(&self, slot: &Slot) -> PgPlace {
        PgPlace { lsn: slot.confirmed.unwrap_or_default(), ..PgPlace::default() }
    }

    /// Decides where to begin, and refuses to go on where changes would be missing.
    fn begin(&self, place: Option<PgPlace>, slot: Option<&Slot>) -> Result<Begin, PgError> {
        let mode = self.config.options.snapshot;
        let is_lost = slot.is_none_or(|slot| slot.is_lost);
        let Some(place) = place.filter(|place| place.snapshot != Some(SnapshotPlace::Running))
        else {
            return Ok(if mode == SnapshotMode::Never { Begin::Now } else { Begin::Snapshot });
        };
        if mode == SnapshotMode::Always && place.number == 0 {
            return Ok(Begin::Snapshot);
        }
        if is_lost && mode == SnapshotMode::WhenNeeded {
            return Ok(Begin::Snapshot);
        }
        if is_lost {
            let name = &self.config.slot;
            let lost = match slot {
                None => format!("the replication slot {name} is gone"),
                Some(_) => format!(
                    "the server has thrown away changes that the slot {name} still needed \
                     (max_slot_wal_keep_size)"
                ),
            };
            return Err(PgError::Value(format!(
                "{lost}, so changes after {} may be missing. To read all rows again, set \
                 snapshot.mode to when_needed; to go on without them, drop the slot if it is \
                 there, delete the connector's offsets, and set snapshot.mode to no_data",
                lsn_text(place.start())
            )));
        }
        Ok(Begin::Changes(place))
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
            tracing::warn!("the slot {} is lost ({lost:?}); it is made anew", self.config.slot);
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
        out: &mut Outbox<PgPlace>,
    ) -> Result<PgPlace, PgError> {
        let now = self.env.clock().wall_ms() * 1000;
        let at = snapshot::moment(queries, start, now).await?;
        let complete = PgPlace { snapshot: Some(SnapshotPlace::Complete), ..at.clone() };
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

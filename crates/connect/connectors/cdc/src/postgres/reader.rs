//! Reads a database: first its rows if that is wanted, then its changes.

use std::collections::HashMap;
use std::sync::Arc;

use connector::{Distortion, Error};
use env::Env;

use super::capture::{Capture, CapturedTable};
use super::catalog::Types;
use super::chunk_reader::PgChunks;
use super::config::{Config, OffsetMismatch};
use super::confirmed::Confirmed;
use super::connection::Connection;
use super::converge::{self, Drift};
use super::error::PgError;
use super::first_rows::FirstRows;
use super::lag::LagProbe;
use super::messages::MessageSchemas;
use super::position::{PgPosition, SnapshotPosition, lsn_text};
use super::resume::Resume;
use super::setup::{self, Alteration};
use super::shapes::Digests;
use super::slot::{self, Slot, WalEnd};
use super::snapshot::{self, Snapshot};
use super::stream::{Stream, VISIBILITY_INTERVAL};
use super::timeline::{Lineage, Timeline, Timelines};
use super::visibility::Visibility;
use super::{new_tables, rewind, writers};
use crate::converge::{
    Gap, acceptance_advice, has_snapshot, needs_acceptance, queue_load, report_new_snapshot,
    takes_new_snapshot,
};
use crate::feed::Outbox;
use crate::incremental::{Incremental, NEW_TABLE, PendingTable};
use crate::options::SnapshotMode;
use crate::progress::Progress;
use crate::records::Recorder;
use crate::snapshot_writer::SnapshotOutput;

/// Where reading begins.
#[derive(Debug, PartialEq)]
enum StartPosition {
    /// With the rows that are there.
    Snapshot,
    /// With the changes after this place.
    Changes(Box<PgPosition>),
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
    config.options.definitions.restore(position.as_ref().and_then(|it| it.definitions.as_deref()));
    crate::rule::restore_added(&config.options);
    let mut recorder = Recorder::new(&env, Arc::clone(&config.options));
    let reader = Reader { env: &env, config: &config, confirmed: &confirmed };
    Ok(reader.run(position, &mut out, &mut recorder).await?)
}

struct SnapshotStart<'a> {
    /// From where the slot has all changes, if there is a slot.
    lsn: Option<u64>,
    /// The same, if the slot is older than the snapshot.
    replay: Option<u64>,
    stored: Option<&'a PgPosition>,
    lineage: Lineage,
    timeline: Option<Timeline>,
}

struct Reader<'a> {
    env: &'a Env,
    config: &'a Arc<Config>,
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
        let slot = slot::find(&mut queries, self.config).await?;
        let timelines = Timelines::read(&mut changes).await?;
        let lineage = position.as_ref().map_or(Lineage::Same, |it| timelines.lineage(it));
        // A standby changes its timeline without ending the stream.
        let is_standby = slot::wal_end(&mut queries).await?.is_standby;
        let timeline = timelines.current().filter(|_| !is_standby);
        let start = self.begin(&mut queries, position.clone(), slot.as_ref(), lineage).await?;
        self.claim_slot(&mut changes, slot.as_ref()).await?;
        let (mut capture, start) = self.publish(&mut queries, slot.as_ref(), start).await?;
        self.check_tables(&mut queries, &capture).await?;
        let mut resumed = match start {
            StartPosition::Changes(position) => {
                let slot_limit = slot.and_then(|slot| slot.confirmed).max(position.slot_limit);
                PgPosition { slot_limit, ..*position }
            }
            StartPosition::Now => {
                Box::pin(self.first_position(slot, &capture, &mut queries, &mut changes)).await?
            }
            StartPosition::Snapshot => {
                self.confirmed.clear();
                let replay = slot.as_ref().filter(|it| !it.is_lost).and_then(|it| it.confirmed);
                let lsn = self.slot(slot, &mut queries, &mut changes).await?;
                if lsn.is_some() {
                    // Creating a slot waits for transactions, which may create tables.
                    capture = setup::capture(&mut queries, self.config).await?;
                }
                let start =
                    SnapshotStart { lsn, replay, stored: position.as_ref(), lineage, timeline };
                let position =
                    Box::pin(self.snapshot(&mut queries, start, &capture, recorder, out)).await?;
                if self.config.options.snapshot == SnapshotMode::InitialOnly {
                    return Ok(());
                }
                position
            }
        };
        resumed.table_filter = Some(self.config.table_filter);
        resumed.published = new_tables::published_list(self.config, &capture);
        resumed.timeline = timeline.or(resumed.timeline);
        // From here on a restart notices if the slot was dropped, even if nothing changes.
        if position.as_ref() != Some(&resumed) {
            out.checkpoint(resumed.clone()).await;
        }
        Box::pin(super::declare::all(self.config, &mut queries, &capture, out)).await?;
        resumed.timeline = timeline;
        Box::pin(self.follow(resumed, (queries, changes), capture, recorder, out)).await
    }

    /// Where a source without a snapshot begins.
    async fn first_position(
        &self,
        slot: Option<Slot>,
        capture: &Capture,
        queries: &mut Connection,
        changes: &mut Connection,
    ) -> Result<PgPosition, PgError> {
        let mut incremental = None;
        let lsn = match slot {
            Some(slot) => {
                incremental =
                    new_tables::queue_without_offset(queries, self.config, capture).await?;
                slot.confirmed.unwrap_or_default()
            }
            None => super::slot_wait::create(self.env, changes, self.config).await?.start,
        };
        Ok(PgPosition { lsn, slot_limit: Some(lsn), incremental, ..PgPosition::default() })
    }

    async fn claim_slot(
        &self,
        changes: &mut Connection,
        slot: Option<&Slot>,
    ) -> Result<(), PgError> {
        if self.config.options.snapshot == SnapshotMode::InitialOnly {
            return Ok(());
        }
        // The task of a hung worker may still advance the slot, so no older offset may be stored meanwhile.
        if slot.is_some_and(|slot| slot.is_active) {
            return Err(PgError::SlotActive(self.config.slot.clone()));
        }
        slot::enable_failover(changes, self.config, slot).await
    }

    /// Warns of the publication, and binds masks to their columns.
    async fn check_tables(
        &self,
        queries: &mut Connection,
        capture: &Capture,
    ) -> Result<(), PgError> {
        let options = &self.config.options;
        if options.snapshot != SnapshotMode::InitialOnly {
            super::warnings::report(self.config, capture);
        }
        Box::pin(super::excluded::start(queries, self.config, capture)).await
    }

    /// Sets up the publication. A table that it lacks although the table filters are unchanged
    /// was created or removed while the connector was stopped, and gets a snapshot.
    async fn publish(
        &self,
        queries: &mut Connection,
        slot: Option<&Slot>,
        mut start: StartPosition,
    ) -> Result<(Capture, StartPosition), PgError> {
        let has_same_filter = matches!(&start, StartPosition::Changes(position)
            if position.table_filter == Some(self.config.table_filter));
        let may_remove = slot.is_some_and(|slot| slot.is_alone && !slot.is_active);
        let is_resumed = matches!(start, StartPosition::Changes(_));
        let alteration = Alteration { may_remove, waits_for_writers: is_resumed };
        let published = setup::publish(queries, self.config, alteration).await?;
        let log = &self.config.options.log;
        for gap in &published.capture.gaps {
            log.once(gap.message.clone());
        }
        if let StartPosition::Changes(position) = &mut start {
            let mut incremental = Incremental::restore(position.incremental.as_deref(), log);
            let options = &self.config.options;
            let stored = position.published.as_deref();
            let unread = new_tables::unread_at_start(queries, self.config, &published, stored);
            let mut added = Vec::new();
            for table in Box::pin(unread).await? {
                let reason = "it is captured from now on, without its existing rows";
                let is_read = options.converge.is_enabled && has_snapshot(options, &table.name());
                if has_same_filter || is_read || options.converge.is_forced() {
                    added.push(table);
                } else if has_snapshot(options, &table.name()) {
                    log.snapshot_missing(&table.name(), reason);
                } else {
                    tracing::info!("{}: {reason}", table.name());
                }
            }
            if !added.is_empty() {
                let mut known = position.shapes.as_deref().map(Digests::parse);
                for path in new_tables::queue_snapshots(options, &mut incremental, &added) {
                    match &mut known {
                        Some(known) => known.invalidate(path),
                        None => queue_load(options, &mut incremental, path),
                    }
                }
                position.shapes = known.as_ref().map(Digests::text);
                position.incremental = incremental.state();
            }
        }
        Ok((published.capture, start))
    }

    /// Follows changes. What a blocking snapshot has to read comes first, also after a restart.
    async fn follow(
        &self,
        mut position: PgPosition,
        (mut queries, mut changes): (Connection, Connection),
        mut capture: Capture,

        recorder: &mut Recorder,
        out: &mut Outbox<PgPosition>,
    ) -> Result<(), PgError> {
        let mut types = Types::default();
        let mut first_rows = FirstRows::default();
        let mut incremental =
            Incremental::restore(position.incremental.as_deref(), &self.config.options.log);
        let _checks = super::keyless::watch(self.env, self.config, &capture);
        incremental.start_loads(&self.config.options, PgChunks::new(self.env, self.config));
        loop {
            if incremental.is_blocked() && incremental.awaited.is_empty() {
                // The server would end a connection on which nobody listens for long.
                drop(changes);
                let jobs = incremental.take_blocking();
                let rest = PgPosition { incremental: incremental.state(), ..position.clone() };
                let places = [position, rest];
                position = self
                    .read_again(places, jobs, &mut queries, &mut first_rows, recorder, out)
                    .await?;
                out.checkpoint(position.clone()).await;
                changes = Connection::open(self.env, &self.config.address, true).await?;
            }
            let (config, wal_end) = (self.config, slot::wal_end(&mut queries).await?.lsn);
            let binary = config.forms.modes.binary;
            let mut stream = Stream {
                env: self.env,
                config: self.config,
                changes: &mut changes,
                queries: &mut queries,
                types: &mut types,
                first_rows: &mut first_rows,
                recorder,
                out,
                confirmed: self.confirmed,
                drift: Drift::new(&position),
                resume: Resume::after(&position),
                handed_over: position.number,
                seen: position.confirmable(),
                checkpointed: position.confirmable(),
                next_checkpoint: self.env.now() + config.status_interval,
                wal_end,
                position,
                relations: HashMap::new(),
                messages: MessageSchemas::new(&config.options, &config.source.schema, binary),
                transaction: None,
                visibility: Visibility::new(incremental.hidden()),
                lag: LagProbe::default(),
                incremental,
                signal_table: None,
                capture,
            };
            stream.follow().await?;
            position = PgPosition { number: stream.handed_over, ..stream.position };
            (incremental, capture) = (stream.incremental, stream.capture);
        }
    }

    /// Waits for the transactions that have written a new table before it was published.
    async fn wait_for_writers(
        &self,
        jobs: &[PendingTable],
        queries: &mut Connection,
    ) -> Result<(), PgError> {
        let log = &self.config.options.log;
        let capture = setup::capture(queries, self.config).await?;
        for table in capture.tables.iter().map(|it| &it.table) {
            if !jobs.iter().any(|job| job.signal == NEW_TABLE && job.path == table.path()) {
                continue;
            }
            let mut horizon = None;
            while let Some(found) = writers::find(queries, table.oid, horizon).await? {
                horizon = Some(found.horizon);
                log.report(
                    "writers",
                    format!("the snapshot of {} waits: {}", table.name(), found.reason),
                );
                self.env.sleep(VISIBILITY_INTERVAL * 10).await;
            }
        }
        log.status().clear("writers");
        Ok(())
    }

    /// Reads the tables of a blocking snapshot. Returns where changes go on.
    async fn read_again(
        &self,
        [mut running, mut complete]: [PgPosition; 2],
        jobs: Vec<PendingTable>,
        queries: &mut Connection,
        first_rows: &mut FirstRows,
        recorder: &mut Recorder,
        out: &mut Outbox<PgPosition>,
    ) -> Result<PgPosition, PgError> {
        let own = jobs.iter().filter_map(|job| Some((job.path.join("."), job.condition.clone()?)));
        let statements: Vec<_> =
            own.chain(self.config.options.statements.iter().cloned()).collect();
        let number = running.number;
        Box::pin(self.wait_for_writers(&jobs, queries)).await?;
        snapshot::begin(queries, None).await?;
        let now = self.env.clock().wall_ms() * 1000;
        let at = snapshot::moment(queries, None, now).await?;
        let end_lsn = at.read_up_to;
        running.note_read(end_lsn);
        complete.note_read(end_lsn);
        let mut output = SnapshotOutput {
            recorder,
            out,
            running: PgPosition { number: number + 1, ..running },
            complete: PgPosition { number: number + 2, ..complete.clone() },
            signal: jobs.first().map(|job| job.signal.clone()),
            at_ms: now / 1000,
        };
        let capture = setup::capture(queries, self.config).await?;
        converge::set_captured(self.config, &capture);
        let is_wanted = |it: &&CapturedTable| jobs.iter().any(|job| job.path == it.table.path());
        let tables = Vec::from_iter(capture.tables.iter().filter(is_wanted));
        let is_signaled = jobs.iter().all(|job| job.signal != NEW_TABLE);
        let progress = Progress::without_marks(tables.iter().map(|it| it.table.name()).collect());
        let snapshot =
            Snapshot { config: self.config, at, tables: &tables, statements: &statements };
        match snapshot.read(queries, Vec::new(), &mut output, progress).await {
            // The table or a column was renamed or dropped meanwhile.
            Err(error)
                if !is_signaled
                    && statements.is_empty()
                    && (error.is("42P01") || error.is("42703")) =>
            {
                return Err(PgError::Altered("a table".to_owned()));
            }
            // Nobody would miss a snapshot that the connector started itself.
            Err(error) if error.is_refusal() && is_signaled => {
                tracing::warn!("cannot run the signaled blocking snapshot: {error}");
                output.abort(tables.iter().map(|it| it.table.name())).await;
            }
            read => read?,
        }
        for captured in &tables {
            if jobs.iter().any(|job| job.signal == NEW_TABLE && job.path == captured.table.path()) {
                Box::pin(first_rows.note(queries, self.config, captured, end_lsn)).await?;
            }
        }
        queries.simple("ROLLBACK").await?;
        Ok(PgPosition { number: number + 2, ..complete })
    }

    /// Decides where to begin, and refuses to go on where changes would be missing.
    async fn begin(
        &self,
        queries: &mut Connection,
        position: Option<PgPosition>,
        slot: Option<&Slot>,
        lineage: Lineage,
    ) -> Result<StartPosition, PgError> {
        let mode = self.config.options.snapshot;
        let Some(position) =
            position.filter(|position| position.snapshot != Some(SnapshotPosition::Running))
        else {
            return Ok(if mode == SnapshotMode::Never {
                StartPosition::Now
            } else {
                StartPosition::Snapshot
            });
        };
        let options = &self.config.options;
        let is_repeated = mode == SnapshotMode::Always && position.number == 0;
        if is_repeated && !options.converge.is_enabled {
            return Ok(StartPosition::Snapshot);
        }
        let end = slot::wal_end(queries).await?;
        let mut gap = Gap {
            is_failover: lineage.is_failover(),
            may_be_stale: !matches!(lineage, Lineage::Same | Lineage::Promoted)
                || position.start() > end.lsn,
        };
        let mut reason = self.discontinuity(&position, slot, lineage, end);
        if let Some(slot) = slot.filter(|_| reason.is_none()) {
            reason = rewind::discontinuity(queries, self.config, slot, &position).await?;
            gap.may_be_stale = reason.is_some();
        }
        let lsn = lsn_text(position.start());
        match reason {
            Some(reason) if needs_acceptance(options, gap) => Err(PgError::Value(format!(
                "{reason}, so the server may lack rows that the topics had at {lsn}. {}",
                acceptance_advice(options)
            ))),
            _ if is_repeated => Ok(StartPosition::Snapshot),
            None => {
                // In another database system, the same tables may have other OIDs.
                let published = position.published.filter(|_| lineage != Lineage::Unrelated);
                Ok(StartPosition::Changes(Box::new(PgPosition { published, ..position })))
            }
            Some(reason) if takes_new_snapshot(options, gap) => {
                tracing::warn!("{reason}; taking a new snapshot");
                report_new_snapshot(options);
                Ok(StartPosition::Snapshot)
            }
            Some(reason) => Err(PgError::Value(format!(
                "{reason}, so changes after {lsn} may be missing. {}",
                slot::advice(&self.config.slot, slot, &position)
            ))),
        }
    }

    /// Returns why streaming from `position` would miss changes, if it would.
    fn discontinuity(
        &self,
        position: &PgPosition,
        slot: Option<&Slot>,
        lineage: Lineage,
        end: WalEnd,
    ) -> Option<String> {
        let config = self.config;
        let of_slot = slot::discontinuity(&config.slot, slot, position, end, config.mismatch);
        // The stream then begins at the slot, as after pg_upgrade.
        let trusts_slot = config.mismatch == OffsetMismatch::Resume
            && slot.is_some_and(|slot| slot.confirmed >= Some(position.start()));
        let doubt = match (lineage.discontinuity(), of_slot) {
            // pg_upgrade creates the slot anew, in another database system.
            (Some(cause), _) if lineage == Lineage::Unrelated && slot.is_some() && !trusts_slot => {
                return Some(format!(
                    "{cause} (if pg_upgrade has kept the slot, no change is missing, and \
                     offset.mismatch.strategy=trust_slot resumes at it)"
                ));
            }
            (Some(cause), Some(reason)) => return Some(format!("{cause}; {reason}")),
            (None, Some(reason)) if lineage.is_failover() => {
                return Some(format!("the server was promoted or restored, and {reason}"));
            }
            (None, Some(reason)) => return Some(reason),
            (Some(cause), None) if !trusts_slot => return Some(cause),
            (None, None) if lineage == Lineage::Unknown => {
                Some("the server was promoted or restored at an unknown LSN".to_owned())
            }
            (cause, None) => cause.filter(|_| lineage.is_failover()),
        };
        let converge = &config.options.converge;
        let is_trusted = config.mismatch == OffsetMismatch::Resume;
        if doubt.is_some() && (converge.is_forced() || !converge.is_turned_off() && !is_trusted) {
            return doubt;
        }
        // Debezium may confirm more than it stores, so this is no reason to stop or to read every table.
        let is_ahead =
            !is_trusted && slot.is_some_and(|it| it.confirmed > Some(position.confirmable()));
        let ahead = "the slot is ahead of Debezium's offset, which is normal for an idle connector \
                     (`ottla copy verify NAME --connector` compares a sink's tables)";
        if let Some(doubt) = doubt.as_deref().or_else(|| is_ahead.then_some(ahead)) {
            let warning = format!("{doubt}; topics may differ from their tables");
            config.options.log.count(Distortion::DoubtfulFailover, "", warning);
        }
        None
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
            slot::remove(queries, self.config).await?;
        }
        match slot.filter(|slot| !slot.is_lost) {
            // Changes since the slot's place come again after the rows: none is missing.
            Some(slot) => {
                snapshot::begin(queries, None).await?;
                Ok(slot.confirmed)
            }
            None => {
                let made = super::slot_wait::create(self.env, changes, self.config).await?;
                snapshot::begin(queries, Some(&made.snapshot)).await?;
                Ok(Some(made.start))
            }
        }
    }

    async fn snapshot(
        &self,
        queries: &mut Connection,
        SnapshotStart { lsn: start, replay, stored, lineage, timeline }: SnapshotStart<'_>,
        capture: &Capture,
        recorder: &mut Recorder,
        out: &mut Outbox<PgPosition>,
    ) -> Result<PgPosition, PgError> {
        let now = self.env.clock().wall_ms() * 1000;
        let mut at = snapshot::moment(queries, start, now).await?;
        at.timeline = timeline;
        // The rows of a load are never ahead of the stream.
        let replay = replay.filter(|_| self.config.options.load.is_none());
        converge::set_first_shapes(queries, self.config, capture, &mut at, stored, replay).await?;
        converge::set_captured(self.config, capture);
        let complete = PgPosition {
            snapshot: Some(SnapshotPosition::Complete),
            slot_limit: start,
            table_filter: Some(self.config.table_filter),
            published: new_tables::published_list(self.config, capture),
            ..at.clone()
        };
        let options = &self.config.options;
        if options.load.is_some() {
            queries.simple("COMMIT").await?;
            let paths = capture.tables.iter().map(|it| it.table.path()).collect();
            let incremental = crate::load::first_read(options, out, paths).await?;
            return Ok(PgPosition { snapshot: None, xid: None, incremental, ..complete });
        }
        let mut wanted = Vec::new();
        for captured in &capture.tables {
            let names = options.snapshot_tables.as_ref();
            if names.map_or(Ok(true), |names| names.matches(&captured.table.name()))? {
                wanted.push(captured);
            }
        }
        // A snapshot resumes only if the slot has kept the changes since its first attempt.
        let is_interrupted = |it: &&PgPosition| {
            it.snapshot == Some(SnapshotPosition::Running) && Some(it.lsn) == start
        };
        let mark = stored.filter(is_interrupted).and_then(|it| it.progress.clone());
        let mark = mark.filter(|_| matches!(lineage, Lineage::Same | Lineage::Promoted));
        let names = wanted.iter().map(|it| it.table.name()).collect();
        let oids: Vec<u32> = wanted.iter().map(|it| it.table.oid).collect();
        let identity = format!("{} {oids:?}", options.settings_fingerprint);
        let progress = Progress::resume(mark.as_deref(), &identity, names);
        let mut output = SnapshotOutput {
            recorder,
            out,
            running: PgPosition { progress: mark, ..at.clone() },
            complete: complete.clone(),
            signal: None,
            at_ms: now / 1000,
        };
        let snapshot =
            Snapshot { config: self.config, at, tables: &wanted, statements: &options.statements };
        let further = snapshot.further_connections(self.env, queries).await?;
        snapshot.read(queries, further, &mut output, progress).await?;
        queries.simple("COMMIT").await?;
        Ok(complete)
    }
}

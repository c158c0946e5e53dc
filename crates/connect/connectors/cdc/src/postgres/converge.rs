//! Reads from PostgreSQL what its stream lacks: tables after DDL, unchanged TOAST values, and
//! requested keys.
//!
//! A query may see later changes than the stream has sent. Their events follow, so the last record of
//! each key is right as long as the query sees all that was streamed before it.

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::sync::Arc;

use bytes::Bytes;
use connector::distortion::SUPERSEDED;
use connector::{Data, Distortion, Header, Kind, Record, Schema, Value};
use env::Instant;

use super::capture::Capture;
use super::catalog::{self, CatalogTable, ReplicaIdentity};
use super::config::Config;
use super::connection::Connection;
use super::ddl::{self, Migrations, Observed};
use super::error::PgError;
use super::keys::Keys;
use super::pgoutput::{Cell, OldRow, Relation};
use super::position::{PgPosition, read_lsn};
use super::relation::{Describer, Mapped};
use super::shapes::{Digests, ShapeChange, Shapes};
use super::source::Origin;
use super::stream::{Stream, VISIBILITY_INTERVAL, WATCH_INTERVALS};
use super::{quote, row_security, setup, slot};
use crate::converge::{self, NOT_CAPTURED, UNPUBLISHED, WRONG_KEY};
use crate::definitions;

/// Whether the name and the files are still those that the transaction sees. The functions read the
/// latest catalog.
const IS_UNALTERED: &str = "to_regclass($2)::oid = $1::oid AND NOT \
    EXISTS (SELECT FROM pg_class WHERE oid IN (SELECT relid::oid FROM pg_partition_tree($1::oid) \
    UNION SELECT $1::oid) AND relfilenode <> pg_relation_filenode(oid))";
const INSUFFICIENT_PRIVILEGE: &str = "42501";
const HIDDEN: &str = "row security hides some of its rows";
const REFILTERED: &str = "the publication has another row filter for it. Unless its rows are \
    messages, which would be sent twice, set converge.enabled=true and read the table again";
/// Without `converge.enabled=true`, larger digests are not stored, because an offset has to fit into a record.
const SHAPES_BYTES_MAX: usize = 256 << 10;
const HAS_NAME: &str = "SELECT FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace \
    WHERE c.oid = $1::oid AND nspname = $2 AND relname = $3";

/// What a stream knows of changes that it does not get.
#[derive(Debug, Default)]
pub(crate) struct Drift {
    /// The number of the last barrier, and the end of the WAL when it was noticed.
    barrier: (u64, u64),
    known: Option<Digests>,
    /// Counts once the stream has passed this LSN: older events must not follow the new rows.
    pending: Option<(u64, Shapes)>,
    /// What was read of a copy's tables together with `pending`.
    observed: Option<Observed>,
    pub(super) migrations: Migrations,
    next_check: Option<Instant>,
    /// The tables whose placeholders were reported.
    toasted: HashSet<u32>,
    /// Whether the next change keeps a placeholder, and a later event replaces or deletes its row.
    pub(super) is_superseded: bool,
    pub(super) keys: Keys,
    /// The tables that were parked because they could not be described.
    pub(super) undescribed: BTreeMap<u32, Relation>,
    /// The tables that a copy is sent and does not have yet.
    pub(super) ignored: BTreeMap<u32, Relation>,
    /// Whether a lock has kept a copy from altering its publication.
    pub(super) waits_to_publish: bool,
    /// The OIDs of the new tables whose topics were empty before their first change.
    pub(super) first_writers: BTreeMap<[String; 2], u32>,
}

impl Drift {
    pub(super) fn new(position: &PgPosition) -> Self {
        Self { known: position.shapes.as_deref().map(Digests::parse), ..Self::default() }
    }

    /// Discards the last look at the catalog, which may be older than a streamed change.
    pub(super) fn look_again(&mut self) {
        self.pending = None;
        self.observed = None;
        self.next_check = None;
    }
}

/// Tells sinks that they can skip the records of a change, instead of stopping at its placeholder.
pub(super) fn mark_superseded(records: &mut [Record]) {
    let data = Data::new(Schema::new(Kind::String).into(), Value::text("true"));
    for record in records {
        record.headers.push(Header { name: SUPERSEDED.into(), data: data.clone() });
    }
}

/// Locks a table, and returns whether the transaction sees all of its rows. A table that was rewritten
/// since the transaction began would look empty, so the snapshot starts again.
pub(super) async fn sees_all_rows(
    connection: &mut Connection,
    table: &CatalogTable,
) -> Result<bool, PgError> {
    connection.simple(&format!("SELECT FROM {} LIMIT 0", table.rows())).await?;
    let (oid, name) = (table.oid.to_string(), quote::table(&table.schema, &table.table));
    let query = format!(
        "SELECT (SELECT {} FROM pg_class c WHERE c.oid = $1::oid), {IS_UNALTERED}",
        row_security::HIDES_ROWS
    );
    match connection.query(&query, &[&oid, &name]).await?.first() {
        Some(row) if catalog::is_true(row, 1) => Ok(!catalog::is_true(row, 0)),
        _ => Err(PgError::Altered(table.name())),
    }
}

pub(super) fn set_captured(config: &Config, capture: &Capture) {
    let paths: Vec<_> = capture.tables.iter().map(|it| it.table.path()).collect();
    converge::set_captured(&config.options, &paths);
}

/// Gives the position of an initial snapshot the shapes of its first attempt.
///
/// The changes since `replay` follow the rows, and undo what later DDL did to them. So unless the stored
/// shapes are at least as old, each table with such a change is read again once the stream has caught up.
pub(super) async fn set_first_shapes(
    connection: &mut Connection,
    config: &Config,
    capture: &Capture,
    at: &mut PgPosition,
    stored: Option<&PgPosition>,
    replay: Option<u64>,
) -> Result<(), PgError> {
    if !config.options.converge.is_enabled {
        return Ok(());
    }
    let are_old_enough = |it: &PgPosition| {
        it.shapes.is_some() && it.replay_end.is_none() && replay >= Some(it.start())
    };
    if replay.is_some() && !stored.is_some_and(are_old_enough) {
        at.replay_end = Some(at.read_up_to);
    }
    // Those of an earlier stream also name the tables that were dropped since.
    at.shapes = match stored.and_then(|it| it.shapes.clone()) {
        None => stored_text(config, &Shapes::read(connection, capture).await?.digests()),
        stored => stored,
    };
    Ok(())
}

/// The digests as an offset has them, if they fit.
fn stored_text(config: &Config, digests: &Digests) -> Option<Arc<str>> {
    Some(digests.text())
        .filter(|it| config.options.converge.is_forced() || it.len() <= SHAPES_BYTES_MAX)
}

impl Stream<'_> {
    /// Does what is due between two transactions.
    pub(super) async fn converge(&mut self, now: Instant) -> Result<(), PgError> {
        if self.resume.is_waiting() {
            return Ok(());
        }
        let barrier = self.config.options.converge.pending_barrier();
        if let Some(number) = barrier
            && self.drift.pending.is_none()
            && self.drift.barrier.0 != number
        {
            self.drift.barrier = (number, Box::pin(slot::wal_end(self.queries)).await?.lsn);
            // The WAL does not show the DDL before the barrier.
            self.drift.next_check = None;
        }
        if self.drift.pending.is_none() && self.drift.next_check.is_none_or(|due| now >= due) {
            Box::pin(self.read_shapes()).await?;
        }
        let seen = self.seen;
        if let Some((lsn, shapes)) = self.drift.pending.take_if(|it| seen >= it.0) {
            Box::pin(self.compare_shapes(shapes, lsn)).await?;
        }
        self.settle_definitions().await?;
        if !self.incremental.is_blocked() {
            // The stream wakes up for each status update, which is early enough for a later repair.
            crate::repair::request_due(&self.config.options, now);
        }
        if self.config.options.converge.has_table_requests() {
            Box::pin(self.queue_requested_loads()).await?;
        }
        while let Some(request) = self.config.options.converge.take_request() {
            let failure = match Box::pin(self.reread(&request.table, request.keys)).await {
                Err(error) if !error.passes() => {
                    tracing::warn!("cannot read rows of {} again: {error}", request.table);
                    Some("a key is invalid or the query failed; see the worker's log")
                }
                other => other?,
            };
            converge::report_request(&self.config.options, &request.table, failure);
        }
        let (number, lsn) = self.drift.barrier;
        if barrier == Some(number) && seen >= lsn && self.drift.pending.is_none() {
            Box::pin(self.config.options.converge.pass_barrier(
                number,
                self.out,
                self.incremental.state().is_some()
                    || definitions::next_due(&self.config.options, &self.incremental).is_some(),
            ))
            .await;
        }
        Ok(())
    }

    async fn read_shapes(&mut self) -> Result<(), PgError> {
        let is_enabled = self.config.options.converge.is_enabled;
        // Their warnings may have been dismissed.
        self.drift.toasted.clear();
        let intervals = if is_enabled { 1 } else { WATCH_INTERVALS };
        self.drift.next_check = Some(self.env.now() + self.config.status_interval * intervals);
        let is_defined = definitions::is_enabled(&self.config.options);
        let horizon = if is_defined { Some(ddl::horizon(self.queries).await?) } else { None };
        let fresh =
            if is_enabled { Some(setup::capture(self.queries, self.config).await?) } else { None };
        let shapes = match Shapes::read(self.queries, fresh.as_ref().unwrap_or(&self.capture)).await
        {
            Err(error) if error.is_refusal() && !self.config.options.converge.is_forced() => {
                self.config.options.log.report("shapes", format!("cannot watch for DDL: {error}"));
                return Ok(());
            }
            shapes => shapes?,
        };
        let digests = shapes.digests();
        if let Some((horizon, capture)) = horizon.zip(fresh) {
            let known = self.drift.known.as_ref();
            let mut changed = BTreeSet::from_iter(capture.tables.iter().map(|it| it.table.path()));
            changed.retain(|path| known.is_none_or(|it| !it.agrees(&digests, path)));
            self.drift.observed = self.observe(&capture, horizon, &changed).await?;
            if self.drift.observed.is_none() {
                return Ok(());
            }
        }
        let has_observed = self.drift.observed.as_ref().is_some_and(|it| !it.is_empty());
        if self.drift.known.is_none() {
            self.drift.pending = Some((0, shapes));
        } else if has_observed || self.drift.known != Some(digests) {
            self.drift.pending = Some((slot::wal_end(self.queries).await?.lsn, shapes));
        }
        Ok(())
    }

    /// The new digests and the tables to read, or the warnings, are stored in one offset.
    async fn compare_shapes(&mut self, shapes: Shapes, lsn: u64) -> Result<(), PgError> {
        let is_enabled = self.config.options.converge.is_enabled;
        let known = self.drift.known.replace(shapes.digests());
        let mut changed =
            known.as_ref().map(|it| shapes.changed_since(it, is_enabled)).unwrap_or_default();
        if let Some(observed) = self.drift.observed.take() {
            let followed = self.follow_catalog(observed, lsn).await?;
            let digests = self.drift.known.as_ref().zip(known.as_ref());
            changed.retain(|(path, _)| {
                !followed.contains(path)
                    || digests.is_some_and(|(now, then)| now.needs_read(then, path))
            });
        }
        for (path, change) in &changed {
            if !self.config.takes(&path[0], &path[1])? {
                continue;
            }
            let name = path.join(".");
            let is_read = converge::reads_again(&self.config.options, &name);
            let is_gone = self.drift.known.as_ref().is_some_and(|it| !it.has(path));
            if *change == ShapeChange::RowFilter && !is_read {
                converge::report_difference(&self.config.options, &name, REFILTERED);
            } else if is_enabled && !is_read && is_gone {
                converge::report_difference(&self.config.options, &name, converge::GONE);
            } else if is_read && known.as_ref().is_some_and(|it| it.lacks(path)) {
                Box::pin(self.load_new_table(path.clone())).await?;
            } else if is_read || known.as_ref().is_some_and(|it| it.has(path)) {
                self.table_changed(path.clone());
            }
        }
        let text = self.drift.known.as_ref().and_then(|it| stored_text(self.config, it));
        let is_outdated = self.position.shapes != text;
        self.position.shapes = text;
        if is_enabled || is_outdated || !changed.is_empty() {
            self.store_position().await;
        }
        Ok(())
    }

    pub(super) fn table_changed(&mut self, path: [String; 2]) {
        converge::table_changed(&self.config.options, &mut self.incremental, path);
        self.position.incremental = self.incremental.state();
    }

    /// Has a table read again once the stream has caught up.
    pub(super) fn invalidate(&mut self, path: [String; 2]) {
        // Without earlier shapes, every table would count as new.
        let Some(known) = &mut self.drift.known else { return self.table_changed(path) };
        known.invalidate(path);
        self.position.shapes = stored_text(self.config, known);
    }

    /// Notices events with outdated names or columns, which may follow a snapshot that had the new ones.
    pub(super) async fn check_relation(&mut self, relation: &Relation) -> Result<(), PgError> {
        if !self.config.options.converge.is_enabled {
            return Ok(());
        }
        let path = [relation.schema.clone(), relation.table.clone()];
        if self.drift.known.as_ref().is_some_and(|it| it.lacks(&path)) {
            Box::pin(self.note_first_writer(&path, relation.id)).await;
        }
        let oid = relation.id.to_string();
        let named =
            self.queries.query(HAS_NAME, &[&oid, &relation.schema, &relation.table]).await?;
        let now = catalog::columns(self.queries, relation.id).await?;
        let has_lost = relation
            .columns
            .iter()
            .any(|sent| now.iter().all(|it| it.name != sent.name || it.type_oid != sent.type_oid));
        let has_gained = now.iter().any(|it| {
            (it.default.is_some() || it.required)
                && relation.columns.iter().all(|sent| sent.name != it.name)
                && self.capture.table(relation.id).is_some_and(|table| table.columns.has(it))
        });
        let is_followed = self.follow_relation(relation, &now).await?;
        // A replay is no DDL, so it must not stop the task at a table that cannot be read again.
        let is_read = converge::reads_again(&self.config.options, &path.join("."))
            && self.capture.table(relation.id).is_some_and(|it| {
                it.table.has_primary_key || matches!(it.table.identity, ReplicaIdentity::Index(_))
            });
        let is_replayed = (is_read || self.config.options.is_copy)
            && Some(self.drift.migrations.commit_lsn) < self.position.replay_end;
        if is_replayed || named.is_empty() || !is_followed && (has_lost || has_gained) {
            self.invalidate(path);
        }
        Ok(())
    }

    async fn wait_until_visible(&mut self) -> Result<(), PgError> {
        self.visibility.prune(self.queries).await?;
        while self.visibility.may_hide() {
            let warning = "streaming waits until a committed transaction is visible to queries; check \
                           the synchronous standbys";
            self.config.options.log.report("visibility", warning.to_owned());
            self.out.flush().await;
            self.status(false).await?;
            self.env.sleep(VISIBILITY_INTERVAL).await;
            self.visibility.prune(self.queries).await?;
        }
        self.config.options.log.status().clear("visibility");
        Ok(())
    }

    /// Replaces the unchanged TOAST values of an update with those of the table. If the row is gone, its
    /// delete follows; after a change of its key, the event of that change gets the values.
    pub(super) async fn fill_unchanged(
        &mut self,
        relation: u32,
        old: Option<&OldRow>,
        new: &mut [Cell],
    ) -> Result<(), PgError> {
        let Some(mapped) = self.mapped(relation)? else { return Ok(()) };
        for (cell, old) in new.iter_mut().zip(old.map_or(&[][..], |it| &it.cells[..])) {
            if *cell == Cell::Unchanged && matches!(old, Cell::Text(_)) {
                cell.clone_from(old);
            }
        }
        let options = &self.config.options;
        let is_turned_off = options.converge.is_turned_off();
        if options.skipped.updates || is_turned_off && self.drift.toasted.contains(&relation) {
            return Ok(());
        }
        let Some(lookup) = Lookup::new(&mapped, new) else { return Ok(()) };
        let name = mapped.table.name();
        if is_turned_off || lookup.key.is_empty() {
            self.report_placeholder(relation, &name);
            return Ok(());
        }
        self.wait_until_visible().await?;
        let path = mapped.table.path.each_ref().map(|it| it.to_string());
        let only = self.capture.table(relation).is_some_and(|it| !it.table.is_partitioned);
        let from =
            format!("{}{}", if only { "ONLY " } else { "" }, quote::table(&path[0], &path[1]));
        let query = format!(
            "SELECT {}, {} FROM {from} WHERE {} LIMIT 1",
            lookup.names.join(", "),
            slot::WAL_END,
            lookup.conditions.join(" AND ")
        );
        let key: Vec<&str> = lookup.key.iter().map(String::as_str).collect();
        match self.queries.query(&query, &key).await {
            // Until then the server keeps the change, so nothing is lost.
            Err(error) if error.is(INSUFFICIENT_PRIVILEGE) && !options.converge.is_forced() => {
                return Err(PgError::Value(format!(
                    "an update of {name} lacks an unchanged TOAST value, which cannot be selected: \
                     {error}. Let the user read the table, and restart the task"
                )));
            }
            Err(error) if error.is_refusal() && !converge::reads_again(options, &name) => {
                self.report_placeholder(relation, &name);
            }
            Err(error) if error.is_refusal() => {
                self.config.options.log.once(format!(
                    "cannot select TOAST values of {from}, so it will be read again"
                ));
                self.invalidate(path);
                self.drift.is_superseded = true;
            }
            rows => {
                let row = rows?.pop().unwrap_or_default();
                self.drift.is_superseded = row.is_empty();
                if let Some(lsn) = catalog::text(&row, lookup.cells.len()) {
                    self.position.note_read(read_lsn(&lsn).unwrap_or_default());
                } else if let Some(captured) = self.capture.table(relation) {
                    row_security::check(self.queries, &captured.table).await?;
                }
                for (at, value) in lookup.cells.iter().zip(row) {
                    new[*at] = value.map_or(Cell::Null, Cell::Text);
                }
            }
        }
        Ok(())
    }

    fn report_placeholder(&mut self, relation: u32, table: &str) {
        let warning = format!(
            "an update of {table} has a placeholder for an unchanged TOAST value; set REPLICA IDENTITY \
             FULL, or converge.enabled=true with a primary key, and read the table again"
        );
        let options = &self.config.options;
        if options.converge.is_turned_off() {
            options.log.count(Distortion::UnchangedToast, table, warning);
        } else {
            options.log.distort_or_halt(Distortion::UnchangedToast, table, warning);
        }
        self.drift.toasted.insert(relation);
    }

    /// Returns why the request is invalid, if it is.
    async fn reread(
        &mut self,
        name: &str,
        keys: Option<Vec<BTreeMap<String, String>>>,
    ) -> Result<Option<&'static str>, PgError> {
        let config = self.config;
        let capture = setup::capture(self.queries, config).await?;
        let captured = capture.tables.iter().find(|it| it.table.name() == name);
        let Some(captured) = captured else { return Ok(Some(NOT_CAPTURED)) };
        if capture.lacks(captured.table.oid) {
            // A copy forgets the state of a table that is not captured.
            return Ok(Some(if config.options.is_copy { UNPUBLISHED } else { NOT_CAPTURED }));
        }
        let Some(keys) = keys else {
            converge::queue_load(&config.options, &mut self.incremental, captured.table.path());
            self.position.incremental = self.incremental.state();
            self.store_position().await;
            return Ok(None);
        };
        self.wait_until_visible().await?;
        if !sees_all_rows(self.queries, &captured.table).await? {
            return Ok(Some(HIDDEN));
        }
        self.types.refresh();
        let mapped = Describer { connection: self.queries, types: self.types, config }
            .current(captured)
            .await?;
        let names: Vec<String> = mapped.names.iter().map(|it| quote::name(it)).collect();
        let select = format!("SELECT {} FROM {}", names.join(", "), captured.table.rows());
        for key in &keys {
            let Some(key) = converge::key_texts(&mapped.table, &mapped.names, key) else {
                return Ok(Some(WRONG_KEY));
            };
            let (mut absent, mut conditions, mut texts) =
                (vec![None; names.len()], vec![captured.condition()], Vec::new());
            for (place, text) in key {
                absent[place] = Some(Bytes::copy_from_slice(text.as_bytes()));
                texts.push(text);
                conditions.push(format!("{} = ${}", names[place], texts.len()));
            }
            let query = format!("{select} WHERE {} LIMIT 1", conditions.join(" AND "));
            let found = self.queries.query(&query, &texts).await?.pop();
            // No lock is held between the queries.
            if found.is_none() && !sees_all_rows(self.queries, &captured.table).await? {
                return Ok(Some(HIDDEN));
            }
            self.position.note_read(slot::wal_end(self.queries).await?.lsn);
            let cells = found.as_ref().unwrap_or(&absent);
            let size = cells.iter().flatten().map(|it| it.len() + 16).sum();
            let row = mapped.selected(&config.forms, cells)?;
            let source = config
                .source
                .value(&Origin { snapshot: "incremental", ..self.origin(&mapped.table.path) });
            let records = converge::reread_records(
                self.recorder,
                &mapped.table,
                row,
                found.is_some(),
                source,
            );
            self.push(records, size).await;
            self.status(false).await?;
        }
        Ok(None)
    }
}

/// The parts of a query for the unchanged values of a row.
#[derive(Default)]
struct Lookup {
    cells: Vec<usize>,
    names: Vec<String>,
    conditions: Vec<String>,
    /// The parameters; empty if the event does not identify its row.
    key: Vec<String>,
}

impl Lookup {
    /// `None` if no captured column lacks its value.
    fn new(mapped: &Mapped, cells: &[Cell]) -> Option<Self> {
        let mut lookup = Self::default();
        for (at, (column, cell)) in mapped.declared.iter().zip(cells).enumerate() {
            let name = quote::name(&column.name);
            match cell {
                Cell::Unchanged if mapped.names.contains(&column.name) => {
                    // A value of a later type could not be decoded. Such a table is read again.
                    lookup.conditions.push(format!("pg_typeof({name})::oid = {}", column.type_oid));
                    lookup.cells.push(at);
                    lookup.names.push(name);
                }
                Cell::Text(text) if mapped.key.contains(&column.name) => {
                    lookup.key.push(String::from_utf8_lossy(text).into_owned());
                    lookup.conditions.push(format!("{name} = ${}", lookup.key.len()));
                }
                _ => {}
            }
        }
        if lookup.key.len() < mapped.key.len() {
            lookup.key.clear();
        }
        (!lookup.cells.is_empty()).then_some(lookup)
    }
}

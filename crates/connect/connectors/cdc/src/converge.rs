//! Keeps each topic equal to its table, for all databases: decides which tables are read again, passes
//! the requests for that, and has the runtime delete stale keys.
//!
//! A table is only ever read again by a [load](crate::load). Where rows are messages, as in an outbox,
//! nothing is read again, since that would send them twice.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use connector::converge::{Converge, Reread, RereadError, SnapshotTable, Step, StepOutcome};
use connector::{Distortion, Record, Schema, SettingError, Settings, Value};
use parking_lot::Mutex;
use tokio::sync::{Notify, oneshot};

use crate::feed::Outbox;
use crate::incremental::{Incremental, PendingTable};
use crate::modes::zero;
use crate::options::{Options, Skipped, SnapshotMode};
use crate::records::{Operation, Recorder};
use crate::repair::{self, Need};
use crate::settings as s;
use crate::table::Table;

/// Stands for the signal of a load.
pub(crate) const SIGNAL: &str = "converge";
pub(crate) const NO_KEY: &str = "it has no key; add a primary key, or set message.key.columns";
/// Its topic may have the only rows that are left, and a migration may be about to put it back.
pub(crate) const GONE: &str = "it was dropped or renamed, and its topic and sinks keep its rows";
pub(crate) const FILTERED: &str = "its snapshot does not read all rows";
pub(crate) const NOT_CAPTURED: &str = "the table is not captured";
pub(crate) const UNPUBLISHED: &str = "the publication lacks it";
pub(crate) const WRONG_KEY: &str = "a key does not have exactly the columns of the record key";
const OWN_STATEMENT: &str =
    "its snapshot has a SELECT statement of its own, so it is not read again";
const KEYS_MAX: usize = 10_000;

/// Shared by a task's reader and the runtime.
#[derive(Debug)]
pub(crate) struct Convergence {
    /// Whether tables are read again.
    pub(crate) is_enabled: bool,
    /// The value of `converge.enabled`, if the config has one.
    pub(crate) given: Option<bool>,
    /// Whether a transform may write a table's records to another topic than its own.
    pub(crate) may_route: bool,
    is_streaming: bool,
    /// The connector's name, for the commands in messages.
    connector: String,
    /// Whether this task's snapshot replaces an earlier one.
    replaces_snapshot: AtomicBool,
    /// Wakes the reader for a [`Reread`] or a barrier.
    pub(crate) requested: Notify,
    /// The numbers of the last barrier that was set, and of the last one that was passed.
    barrier_set: AtomicU64,
    barrier_passed: AtomicU64,
    is_rule_due: AtomicBool,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    has_runtime: bool,
    captured: Arc<[Arc<str>]>,
    step: Option<Step>,
    outcome: Option<oneshot::Sender<StepOutcome>>,
    requests: VecDeque<Reread>,
    added: Vec<String>,
}

impl Converge for Convergence {
    fn take_step(&self) -> Option<Step> {
        self.state.lock().step.take()
    }

    fn finish_step(&self, outcome: StepOutcome) {
        if let Some(reader) = self.state.lock().outcome.take() {
            // A reader that has failed meanwhile repeats the step.
            let _ = reader.send(outcome);
        }
    }

    fn follow_rule(&self, added: Vec<String>) {
        self.state.lock().added.extend(added);
        self.is_rule_due.store(true, Ordering::SeqCst);
        self.requested.notify_one();
    }

    fn set_barrier(&self) {
        self.barrier_set.fetch_add(1, Ordering::SeqCst);
        self.requested.notify_one();
    }

    fn has_passed_barrier(&self) -> bool {
        self.pending_barrier().is_none()
    }

    fn reread(&self, request: Reread) -> Result<(), RereadError> {
        if !self.is_enabled || !self.is_streaming {
            return Err(RereadError::Disabled);
        }
        let size = |request: &Reread| request.keys.as_ref().map_or(0, Vec::len).max(1);
        let requests = &mut self.state.lock().requests;
        if requests.iter().map(size).sum::<usize>() + size(&request) > KEYS_MAX {
            return Err(RereadError::Full(KEYS_MAX));
        }
        requests.push_back(request);
        self.requested.notify_one();
        Ok(())
    }
}

impl Convergence {
    pub(crate) fn read(
        settings: &Settings,
        mode: SnapshotMode,
        skipped: Skipped,
    ) -> Result<Self, SettingError> {
        let given =
            settings.text(&s::CONVERGE)?.map(|_| settings.boolean(&s::CONVERGE)).transpose()?;
        let has_messages = matches!(mode, SnapshotMode::Never | SnapshotMode::Recovery)
            || skipped.inserts
            || skipped.updates
            || has_outbox(settings);
        Ok(Self {
            is_enabled: given.unwrap_or(!has_messages),
            given,
            may_route: transform_classes(settings).any(|it| !keeps_topic(it)),
            is_streaming: mode != SnapshotMode::InitialOnly,
            connector: settings.given("name").unwrap_or("NAME").to_owned(),
            replaces_snapshot: AtomicBool::new(false),
            requested: Notify::new(),
            barrier_set: AtomicU64::new(0),
            barrier_passed: AtomicU64::new(0),
            is_rule_due: AtomicBool::new(false),
            state: Mutex::default(),
        })
    }

    /// Whether the config has asked for Debezium's behavior.
    pub(crate) fn is_turned_off(&self) -> bool {
        self.given == Some(false)
    }

    /// Whether the config has asked for convergence at any price.
    pub(crate) fn is_forced(&self) -> bool {
        self.given == Some(true)
    }

    /// Returns the side of the runtime, which runs the steps from now on.
    pub(crate) fn attach(self: &Arc<Self>) -> Arc<dyn Converge> {
        self.state.lock().has_runtime = true;
        Arc::<Self>::clone(self)
    }

    pub(crate) fn take_request(&self) -> Option<Reread> {
        if self.is_enabled { self.state.lock().requests.pop_front() } else { None }
    }

    /// Returns whether [`Converge::follow_rule`] was called since the last time.
    pub(crate) fn take_rule_request(&self) -> bool {
        self.is_rule_due.swap(false, Ordering::SeqCst)
    }

    pub(crate) fn take_added(&self) -> Vec<String> {
        std::mem::take(&mut self.state.lock().added)
    }

    pub(crate) fn has_requests(&self) -> bool {
        !self.state.lock().requests.is_empty()
    }

    pub(crate) fn has_table_requests(&self) -> bool {
        self.state.lock().requests.iter().any(|it| it.keys.is_none())
    }

    /// Takes the requests for whole tables, and leaves those for keys.
    pub(crate) fn take_table_requests(&self) -> Vec<String> {
        let requests = &mut self.state.lock().requests;
        let whole_tables = requests.iter().filter(|it| it.keys.is_none());
        let names = whole_tables.map(|it| it.table.clone()).collect();
        requests.retain(|it| it.keys.is_some());
        names
    }

    pub(crate) fn pending_barrier(&self) -> Option<u64> {
        let number = self.barrier_set.load(Ordering::SeqCst);
        (number > self.barrier_passed.load(Ordering::SeqCst)).then_some(number)
    }

    /// For a reader that has reached the barrier's position in the log. It has no effect while rows
    /// wait to be read.
    pub(crate) async fn pass_barrier<P>(
        &self,
        number: u64,
        out: &mut Outbox<P>,
        has_pending_tables: bool,
    ) {
        let is_idle = self.state.lock().requests.is_empty() && !has_pending_tables;
        if is_idle && self.run(out, Step::Flush).await == StepOutcome::Clean {
            self.barrier_passed.store(number, Ordering::SeqCst);
        }
    }

    pub(crate) fn captured(&self) -> Arc<[Arc<str>]> {
        Arc::clone(&self.state.lock().captured)
    }

    pub(crate) async fn run<P>(&self, out: &mut Outbox<P>, step: Step) -> StepOutcome {
        let absent = || StepOutcome::Refused("the runtime cannot read topics".to_owned());
        if !self.state.lock().has_runtime {
            return absent();
        }
        out.drain().await;
        let (sender, outcome) = oneshot::channel();
        self.state.lock().outcome = Some(sender);
        self.state.lock().step = Some(step);
        out.end_poll().await;
        outcome.await.unwrap_or_else(|_| absent())
    }
}

fn transform_classes(settings: &Settings) -> impl Iterator<Item = &str> {
    let aliases = settings.given("transforms").unwrap_or_default().split(',');
    aliases
        .filter_map(|it| settings.given(&format!("transforms.{}.type", it.trim())).map(str::trim))
}

pub(crate) fn has_outbox(settings: &Settings) -> bool {
    transform_classes(settings).any(|class| class.ends_with("EventRouter"))
}

fn keeps_topic(class: &str) -> bool {
    let is_known = class.starts_with("org.apache.kafka.") || class.starts_with("io.debezium.");
    is_known && !class.ends_with("Router")
}

pub(crate) fn topic(options: &Options, path: &[String; 2]) -> Arc<str> {
    options.topic(&path[0], &path[1]).into()
}

/// Notes all captured tables, before a snapshot of some of them.
pub(crate) fn set_captured(options: &Options, tables: &[[String; 2]]) {
    options.converge.state.lock().captured = tables.iter().map(|it| topic(options, it)).collect();
}

/// Shows a difference that the settings ask for, or that a read could not rule out.
pub(crate) fn report_difference(options: &Options, table: &str, reason: &str) {
    let warning = format!("the topic of {table} may differ from the table: {reason}");
    options.log.count(Distortion::UnloggedChange, table, warning);
}

/// Stops the task at a known difference that no read repairs, unless the config accepts it.
fn refuse_difference(options: &Options, table: &str, reason: &str) {
    let warning = format!("the topic of {table} may differ from the table: {reason}");
    options.log.distort_or_halt(Distortion::UnloggedChange, table, warning);
}

/// Handles a read of a table that cannot achieve what is `unmet`.
pub(crate) fn report_shortfall(options: &Options, table: &str, unmet: Need, reason: &str) {
    if !options.is_copy && repair::need(options, table) >= Some(unmet) {
        refuse_difference(options, table, reason);
    } else {
        report_difference(options, table, reason);
    }
}

/// Shows why the last request for a table failed, until another one succeeds.
pub(crate) fn report_request(options: &Options, table: &str, failure: Option<&str>) {
    let key = format!("reread {table}");
    if failure == Some(NOT_CAPTURED) && crate::parking::forget_stale(options, table) {
        return;
    }
    match failure {
        Some(reason) => {
            options.log.report(&key, format!("cannot read rows of {table} again: {reason}"))
        }
        None => options.log.status().clear(&key),
    }
}

/// What a server lacks, if the stream cannot continue at its offset.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Gap {
    /// Whether it has taken over from the offset's server.
    pub(crate) is_failover: bool,
    /// Whether its tables may be older than the topics, like those of a stale replica or a restored
    /// backup. Otherwise it only lacks a part of its log.
    pub(crate) may_be_stale: bool,
}

/// Returns whether a snapshot of this server could delete live rows that nobody has agreed to lose.
pub(crate) fn needs_acceptance(options: &Options, gap: Gap) -> bool {
    // A copy gets `converge.enabled=true` without anybody asking for it.
    let is_accepted = options.converge.is_forced() && !options.is_copy;
    gap.may_be_stale && writes_deletes(options) && !is_accepted
}

/// Returns whether a new snapshot replaces changes that cannot be streamed.
pub(crate) fn takes_new_snapshot(options: &Options, gap: Gap) -> bool {
    match options.snapshot {
        SnapshotMode::WhenNeeded => !needs_acceptance(options, gap),
        SnapshotMode::Never | SnapshotMode::Recovery => false,
        _ => gap.is_failover && options.converge.is_forced(),
    }
}

/// The way out for a task that has stopped because it [`needs_acceptance`].
pub(crate) fn acceptance_advice(options: &Options) -> String {
    let name = &options.converge.connector;
    format!(
        "Check that database.hostname names the right server. To make the topics equal to its tables, \
         which deletes the rows that it lacks, run `ottla connector reset-offsets {name} --execute`"
    )
}

/// Precedes a snapshot that replaces an earlier one, and warns unless it writes deletes.
pub(crate) fn report_new_snapshot(options: &Options) {
    options.converge.replaces_snapshot.store(true, Ordering::SeqCst);
    if !options.converge.is_enabled {
        let warning = "a new snapshot has no events for deleted rows, so consumers may keep them; set \
                       converge.enabled=true and read the tables again";
        options.log.count(Distortion::NewSnapshot, "", warning.to_owned());
    }
}

/// Warns if a snapshot that writes no deletes finds records in its topics.
pub(crate) async fn check_topics<P>(options: &Options, out: &mut Outbox<P>) {
    if options.converge.is_enabled {
        return;
    }
    match options.converge.run(out, Step::Check(options.converge.captured())).await {
        StepOutcome::Clean | StepOutcome::Unfinished => {}
        StepOutcome::HasRecords(_) => report_new_snapshot(options),
        StepOutcome::Refused(reason) => {
            tracing::info!("cannot tell whether the snapshot's topics have records: {reason}")
        }
    }
}

/// A load would publish the rows and columns that such a statement leaves out.
fn has_statement(options: &Options, table: &str) -> bool {
    options.statements.iter().any(|(name, _)| name.eq_ignore_ascii_case(table))
}

/// Returns whether the initial snapshot would read a table.
pub(crate) fn has_snapshot(options: &Options, table: &str) -> bool {
    !matches!(options.snapshot, SnapshotMode::Never | SnapshotMode::Recovery)
        && options.snapshot_tables.as_ref().is_none_or(|it| it.matches(table) == Ok(true))
}

/// Returns whether a table is read again after changes without events.
pub(crate) fn reads_again(options: &Options, table: &str) -> bool {
    let converge = &options.converge;
    converge.is_enabled
        && !has_statement(options, table)
        && (converge.is_forced() || has_snapshot(options, table))
}

/// Queues a [load](crate::load) of a table whose rows changed without events, if the settings allow one.
pub(crate) fn table_changed(options: &Options, incremental: &mut Incremental, path: [String; 2]) {
    let name = path.join(".");
    if reads_again(options, &name) {
        repair::note_need(options, &name, Need::Rows);
        queue_load(options, incremental, path);
    } else if has_statement(options, &name) && options.converge.is_enabled {
        let remedy = "to take a new snapshot, reset the connector's offsets";
        refuse_difference(
            options,
            &name,
            &format!("DDL changed it, and {OWN_STATEMENT}; {remedy}"),
        );
    } else if has_statement(options, &name) {
        report_difference(options, &name, OWN_STATEMENT);
    } else {
        let reason = "DDL changed its rows or names. Unless its rows are messages, which would be \
                      sent twice, set converge.enabled=true and read the table again";
        report_difference(options, &name, reason);
    }
}

/// Queues a load that somebody has asked for.
pub(crate) fn queue_load(options: &Options, incremental: &mut Incremental, path: [String; 2]) {
    let name = path.join(".");
    if has_statement(options, &name) {
        report_difference(options, &name, OWN_STATEMENT);
        return;
    }
    tracing::info!("reading {name} again");
    // Its topic is outdated from here on, though the load begins after this transaction.
    crate::parking::queued(options, &path);
    incremental.block_instead(PendingTable::new(SIGNAL, path));
}

pub(crate) fn writes_deletes(options: &Options) -> bool {
    options.converge.is_enabled && !options.skipped.deletes
}

/// Returns whether a `TRUNCATE` of this table becomes deletes.
pub(crate) fn follows_truncate(options: &Options, table: &Table) -> bool {
    table.key.is_some() && writes_deletes(options) && reads_again(options, &table.name())
}

/// Returns whether a `TRUNCATE` of this table has an event. By default it has one if no deletes follow.
pub(crate) fn publishes_truncate(options: &Options, table: &Table) -> bool {
    let is_unchosen = options.skipped.is_default && !options.converge.is_turned_off();
    // This is called for each record, and most connectors read every table with a key again.
    let has_exceptions = options.snapshot_tables.is_some() || !options.statements.is_empty();
    let is_followed = table.key.is_some()
        && options.converge.is_enabled
        && (!has_exceptions || reads_again(options, &table.name()));
    !options.skipped.truncates || is_unchosen && !is_followed
}

/// Returns the place in the row and the text of each column of a requested key, if it fits the table.
pub(crate) fn key_texts<'a>(
    table: &Table,
    names: &[String],
    key: &'a BTreeMap<String, String>,
) -> Option<Vec<(usize, &'a str)>> {
    let places = &table.key.as_ref().filter(|it| it.places.len() == key.len())?.places;
    places.iter().map(|place| Some((*place, key.get(&names[*place])?.as_str()))).collect()
}

/// Makes up a row of a snapshot, with a value in each of its `columns`.
pub(crate) fn example_row(table: &Table, columns: usize) -> Vec<Value> {
    let required = |place| Schema { optional: false, ..table.column(place).clone() };
    (0..columns).map(|place| zero(&required(place))).collect()
}

/// Returns the records that answer a requested key: its row, or a delete if `row` has only the key.
pub(crate) fn reread_records(
    recorder: &mut Recorder,
    table: &Table,
    row: Vec<Value>,
    exists: bool,
    source: Value,
) -> Vec<Record> {
    let (operation, rows) = if exists {
        (Operation::Read, (None, Some(row)))
    } else {
        (Operation::Delete, (Some(row), None))
    };
    let mut records = Vec::new();
    recorder.change(table, operation, rows, source, "", &mut records);
    records
}

/// A table that is being read into a topic with earlier records.
pub(crate) struct Sweep {
    name: String,
    table: Arc<SnapshotTable>,
    start: BTreeMap<i32, i64>,
}

impl Sweep {
    /// Precedes the first row. `None` if nothing has to be deleted afterwards, or nothing may be.
    pub(crate) async fn begin<P>(
        options: &Options,
        out: &mut Outbox<P>,
        name: String,
        example: Record,
    ) -> Option<Self> {
        let converge = &options.converge;
        let check = Step::Check(Arc::from([Arc::clone(&example.topic)]));
        let has_tombstones = options.tombstones;
        let table =
            Arc::new(SnapshotTable { example, captured: converge.captured(), has_tombstones });
        let outcome = converge.run(out, Step::Begin(Arc::clone(&table))).await;
        // A first snapshot has nothing to delete, also if transforms filter its rows or merge its tables.
        if matches!(outcome, StepOutcome::Refused(_))
            && !converge.is_forced()
            && !converge.replaces_snapshot.load(Ordering::SeqCst)
            && converge.run(out, check).await == StepOutcome::Clean
        {
            return None;
        }
        let start = report(options, &name, outcome)?;
        Some(Self { name, table, start })
    }

    /// Follows the last row, and returns once the deletes are written.
    pub(crate) async fn end<P>(self, options: &Options, out: &mut Outbox<P>, rows: u64) {
        let Self { name, table, start } = self;
        let outcome = options.converge.run(out, Step::End { table, start, rows }).await;
        report(options, &name, outcome);
    }

    /// Replaces both for a table whose keys cannot be deleted: warns if its topic has records.
    pub(crate) async fn refuse<P>(
        options: &Options,
        out: &mut Outbox<P>,
        table: &Table,
        reason: &str,
    ) {
        let step = Step::Check(Arc::from([Arc::clone(&table.topic)]));
        if options.converge.run(out, step).await != StepOutcome::Clean {
            report_difference(options, &table.name(), reason);
        }
    }
}

/// Shows how a sweep ended, or returns the offsets at which it starts.
pub(crate) fn report(
    options: &Options,
    table: &str,
    outcome: StepOutcome,
) -> Option<BTreeMap<i32, i64>> {
    match outcome {
        StepOutcome::HasRecords(start) => return Some(start),
        StepOutcome::Unfinished => {}
        StepOutcome::Clean => {
            let unlogged = [
                Distortion::UnloggedChange,
                Distortion::SkippedTruncate,
                Distortion::UnchangedToast,
            ];
            for distortion in unlogged {
                options.log.status().clear(&distortion.key(table));
            }
            repair::finish(options, table);
        }
        StepOutcome::Refused(reason) => {
            let reason = format!("deleted rows stay, because {reason}");
            report_shortfall(options, table, Need::Deletes, &reason);
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use env::Env;

    use super::*;

    fn options(given: &[(&str, &str)]) -> Options {
        let settings = Settings::from_iter([("topic.prefix", "p")].iter().chain(given).copied());
        Options::read(&Env::sim(1), &settings, "postgresql").unwrap()
    }

    #[test]
    fn a_table_is_read_again_unless_its_rows_are_messages_or_were_left_out() {
        let router = ("transforms.box.type", "io.debezium.transforms.outbox.EventRouter");
        let statement = ("snapshot.select.statement.overrides.s.t", "SELECT 1");
        let cases: [(&[(&str, &str)], bool); 9] = [
            (&[], true),
            (&[router], true),
            (&[("transforms", "other, box"), router], false),
            (&[("snapshot.mode", "no_data")], false),
            (&[("snapshot.mode", "no_data"), ("converge.enabled", "true")], true),
            (&[("skipped.operations", "u")], false),
            (&[("snapshot.include.collection.list", "s.u")], false),
            (&[("snapshot.select.statement.overrides", "s.t"), statement], false),
            (&[("converge.enabled", "false")], false),
        ];
        for (given, expected) in cases {
            assert_eq!(reads_again(&options(given), "s.t"), expected, "{given:?}");
        }
    }

    #[test]
    fn a_server_that_may_be_stale_gets_no_snapshot_by_itself() {
        let when_needed = ("snapshot.mode", "when_needed");
        let stale = Gap { is_failover: true, may_be_stale: true };
        assert!(!takes_new_snapshot(&options(&[]), stale));
        assert!(!takes_new_snapshot(&options(&[when_needed]), stale));
        assert!(takes_new_snapshot(&options(&[when_needed]), Gap { may_be_stale: false, ..stale }));
        let forced = ("converge.enabled", "true");
        assert!(takes_new_snapshot(&options(&[forced]), stale));
        assert!(needs_acceptance(&options(&[forced, when_needed, ("ottla.copy", "p")]), stale));
    }
}

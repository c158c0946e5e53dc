//! Parks a table of a database copy after an error of its own, and reads it again by itself.
//!
//! The stream skips a parked table's changes, so the other tables go on and the database can remove its
//! log. Only a read of the whole table, with its deletes, makes up for them. Whether the cause is gone
//! shows only in such an attempt, and one that fails late has written most rows in vain. So the pause
//! doubles, up to a limit that grows with those rows.
//!
//! Any other connector parks nothing, and only notes which tables are loading.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::time::Duration;

use connector::converge::{Converge as _, Reread};
use connector::{TablePhase, TableState, TableStates};
use env::Instant;
use parking_lot::Mutex;

use crate::options::Options;
use crate::table::Table;

const PAUSE_MIN: Duration = Duration::from_secs(2);
/// The longest pause for a small table, and for a large one.
const SMALL_PAUSE_MAX: Duration = Duration::from_secs(30);
const PAUSE_MAX: Duration = Duration::from_secs(6 * 3_600);
/// In the long run, attempts that fail read so many rows a second.
const ROWS_PER_SECOND: u64 = 100;
/// A table that failed at one of its rows, and has not changed since, would fail there again.
const UNCHANGED_PAUSE: Duration = Duration::from_secs(3_600);
/// A request is in memory until the stream has queued its read, so it is repeated after this time.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(60);

/// The retries of the failed tables, by topic.
#[derive(Debug, Default)]
pub(crate) struct Retries(Mutex<BTreeMap<String, Retry>>);

#[derive(Debug, Default)]
struct Retry {
    attempts: u32,
    /// When the table was found parked, or its attempt was requested.
    since: Option<Instant>,
    is_requested: bool,
    /// Whether the table has changed since the last attempt was requested.
    is_changed: bool,
}

impl Retry {
    /// `rows` is how many the last attempt has read.
    fn pause(&self, rows: u64) -> Duration {
        let limit = Duration::from_secs(rows / ROWS_PER_SECOND).clamp(SMALL_PAUSE_MAX, PAUSE_MAX);
        let pause = PAUSE_MIN.saturating_mul(1 << self.attempts.min(16)).min(limit);
        let is_futile = self.attempts > 1 && limit > SMALL_PAUSE_MAX && !self.is_changed;
        if is_futile { pause.max(UNCHANGED_PAUSE) } else { pause }
    }
}

/// The state of one table.
struct Entry {
    states: TableStates,
    topic: String,
    name: String,
}

/// The states, if the connector parks tables.
fn states(options: &Options) -> Option<TableStates> {
    options.load.is_some().then(|| options.log.status().tables())
}

fn entry(options: &Options, path: &[impl AsRef<str>; 2]) -> Entry {
    let states = options.log.status().tables();
    let [container, table] = path.each_ref().map(|it| it.as_ref());
    let name = format!("{container}.{table}");
    let topic = options.topic(container, table);
    Entry { states, topic, name }
}

/// Notes that a read from the table's first row waits for its turn. A parked table gets an attempt.
pub(crate) fn queued(options: &Options, path: &[impl AsRef<str>; 2]) {
    let it = entry(options, path);
    it.states.queued(&it.topic, &it.name);
}

/// Notes that a read of the whole table begins, or resumes.
pub(crate) fn loading(options: &Options, path: &[impl AsRef<str>; 2]) {
    let it = entry(options, path);
    it.states.loading(&it.topic, &it.name);
}

/// Notes how many rows the read has had so far.
pub(crate) fn progress(options: &Options, path: &[impl AsRef<str>; 2], rows: u64) {
    let it = entry(options, path);
    it.states.set_rows(&it.topic, rows);
}

/// Ends a read whose rows and deletes are acknowledged.
pub(crate) fn live(options: &Options, path: &[impl AsRef<str>; 2], position: &str) {
    let it = entry(options, path);
    if it.states.live(&it.topic, position) {
        tracing::info!("table {} is live again", it.name);
        options.retries.0.lock().remove(&it.topic);
    }
}

/// Parks a table. Returns false if the connector is not a copy's, and so has to stop instead.
pub(crate) fn fail(options: &Options, path: &[impl AsRef<str>; 2], cause: &dyn Display) -> bool {
    if options.load.is_none() {
        return false;
    }
    let it = entry(options, path);
    if it.states.fail(&it.topic, &it.name, &cause.to_string()) {
        tracing::warn!("table {} has failed, and the others go on: {cause}", it.name);
    }
    true
}

/// As [`fail`], for a change at this position of the database's log.
pub(crate) fn fail_at(
    options: &Options,
    path: &[impl AsRef<str>; 2],
    cause: &dyn Display,
    position: &str,
) -> bool {
    let was_parked = is_parked(options, path);
    let is_parked = fail(options, path, cause);
    if is_parked && !was_parked {
        let it = entry(options, path);
        it.states.set_position(&it.topic, position);
    }
    is_parked
}

/// Whether a read of the table has to be dropped, without its deletes.
pub(crate) fn is_parked(options: &Options, path: &[impl AsRef<str>; 2]) -> bool {
    states(options).is_some_and(|states| states.is_parked(&entry(options, path).topic))
}

/// Returns whether a change of the table is published.
pub(crate) fn admits(options: &Options, table: &Table) -> bool {
    let Some(states) = states(options) else { return true };
    states.adopt(&table.topic, || table.name());
    if let Some(retry) = options.retries.0.lock().get_mut(&*table.topic) {
        retry.is_changed = true;
    }
    !states.skips(&table.topic)
}

/// Notes DDL that may have removed the cause of a failure.
pub(crate) fn touch(options: &Options, path: &[impl AsRef<str>; 2]) {
    options.retries.0.lock().remove(&entry(options, path).topic);
}

/// Forgets a failed or loading table that is gone. Returns whether there was one.
pub(crate) fn forget_stale(options: &Options, table: &str) -> bool {
    let states = options.log.status().tables();
    let stale = [TablePhase::Failed, TablePhase::Loading].map(|it| states.in_phase(it)).concat();
    let Some((topic, _)) = stale.iter().find(|it| it.1.table == table) else { return false };
    states.forget(topic);
    options.retries.0.lock().remove(topic);
    // Its topic lacks rows, and it may get its name back before the catalog is next compared.
    for path in options.definitions.paths().iter().filter(|it| it.join(".") == table) {
        options.definitions.update(path, |it| it.is_stale = true);
    }
    true
}

/// Requests the attempts that are due, and returns when the next one will be.
pub(crate) fn request_due(options: &Options, now: Instant) -> Option<Instant> {
    let states = states(options)?;
    let mut retries = options.retries.0.lock();
    let mut next: Option<Instant> = None;
    for (topic, TableState { table, rows, .. }) in states.in_phase(TablePhase::Failed) {
        let is_parked = states.is_parked(&topic);
        let is_reading = !states.skips(&topic);
        let retry = retries.entry(topic.clone()).or_default();
        if retry.is_requested && is_parked {
            (retry.is_requested, retry.since) = (false, None);
        }
        if is_reading {
            continue;
        }
        let pause = if is_parked { retry.pause(rows) } else { REQUEST_TIMEOUT };
        let due = *retry.since.get_or_insert(now) + pause;
        if now < due {
            next = Some(next.map_or(due, |it| it.min(due)));
        } else if options.converge.reread(Reread { table: table.clone(), keys: None }).is_ok() {
            states.queued(&topic, &table);
            let attempts = retry.attempts + u32::from(is_parked);
            *retry = Retry { attempts, since: Some(now), is_requested: true, is_changed: false };
        }
    }
    next
}

#[cfg(test)]
mod tests {
    use connector::Settings;
    use env::Env;

    use super::*;

    const PATH: [&str; 2] = ["d", "t"];

    fn options(env: &Env, mark: &str) -> Options {
        let given = [("topic.prefix", "p"), ("converge.enabled", "true"), (mark, "p")];
        Options::read(env, &Settings::from_iter(given), "mysql").unwrap()
    }

    /// The seconds at which a table is attempted that fails after so many rows each time.
    fn attempts(env: &Env, rows: u64, seconds: u64) -> Vec<u64> {
        let (options, start) = (options(env, "ottla.copy"), env.now());
        assert!(fail(&options, &PATH, &"a cause"));
        let is_attempted = |second: &u64| {
            request_due(&options, start + Duration::from_secs(*second));
            let is_requested = options.converge.take_request().is_some();
            if is_requested {
                loading(&options, &PATH);
                progress(&options, &PATH, rows);
                fail(&options, &PATH, &"a cause");
            }
            is_requested
        };
        (0..seconds).filter(is_attempted).collect()
    }

    #[test]
    fn a_small_table_is_attempted_twice_a_minute_and_an_unchanged_large_one_hourly() {
        let env = Env::sim(1);
        env.block_on(async {
            assert_eq!(attempts(&env, 10, 100), [2, 7, 16, 33, 64, 95]);
            assert_eq!(attempts(&env, 1_000_000, 4_000), [2, 7, 3_608]);
        });
    }

    #[test]
    fn another_connector_parks_nothing() {
        let env = Env::sim(1);
        env.block_on(async { assert!(!fail(&options(&env, "name"), &PATH, &"a cause")) });
    }
}

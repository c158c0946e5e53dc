//! The state and the counters of a table, for `ottla table`, the console and metrics.

use std::sync::Arc;
use std::time::Duration;

use metrics::Text;
use metrics::table::iceberg as rows;
use parking_lot::{Mutex, MutexGuard};
use table_admin::{Cause, Replay, TableState, TableStatus};
use wire::Str;

/// Longer than a turn of maintenance.
const SLOW_STEP: Duration = Duration::from_secs(20);
/// A table with rows is failing after this many bad records without a good one.
const REJECTED_MAX: u64 = 10;
pub(crate) const HIDDEN_FRACTIONS: &str = "sums may be wrong: rows have values only in _rest, where \
    this table puts the fractions of a long column; to move them into the column, set \
    iceberg.columns=\"COLUMN double\" on the topic, or run `ottla table rebuild`";
pub(crate) const MAY_DIFFER: &str = "the table may have rows of records that a restore or failover \
    has lost, because it had no snapshot to go back to; `ottla table rebuild --accept-data-loss` \
    replaces its rows with the topic's records, and `ottla table resume --skip --only gap` accepts them";

/// It outlasts the restarts of a table's writer on one broker.
#[derive(Clone, Debug, Default)]
pub struct SharedStatus(Arc<Mutex<Status>>);

impl SharedStatus {
    pub fn lock(&self) -> MutexGuard<'_, Status> {
        self.0.lock()
    }
}

/// A [`TableState`] with its reason.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum State {
    #[default]
    Starting,
    Running,
    Retrying(String),
    Stopped(String),
    Blocked(String),
    Standby(String),
}

#[derive(Clone, Debug, Default)]
pub struct Status {
    pub state: State,
    /// Set if the writer has stopped by itself.
    pub cause: Option<Cause>,
    pub is_rebuilding: bool,
    pub replay: Option<Replay>,
    /// Other brokers cannot reach the warehouse.
    pub is_unshared: bool,
    pub mode: Option<&'static str>,
    /// `None` until the table is loaded.
    pub location: Option<String>,
    /// The offsets that are not committed to the table.
    pub lag: Option<i64>,
    pub last_commit_ms: Option<i64>,
    pub commit_interval_ms: Option<i64>,
    /// Roughly how long the writer has been at its current read or commit.
    pub step_time: Duration,
    /// This and the next three describe the current snapshot.
    pub rows: u64,
    pub data_files: u64,
    pub delete_files: u64,
    pub bytes: u64,
    /// All files of the table and its errors table, with metadata and earlier snapshots.
    pub stored_bytes: Option<u64>,
    /// Why deleted or expired rows outlast their deadline.
    pub erasure_overdue: Option<String>,
    /// A rollback has found no snapshot that the topic continues.
    pub may_differ: bool,
    /// See [`iceberg_rows::may_hide_fractions`].
    pub may_hide_fractions: bool,
    /// See [`iceberg_rows::Mapper::unapplied_columns`].
    pub unapplied_columns: Option<String>,
    /// What a running table is busy with or waits for.
    pub notice: Option<String>,
    /// The bad records since the last commit that had a good one.
    pub rejected: u64,
    /// This and the next three count since the table came to this broker.
    pub records: u64,
    pub bad_records: u64,
    pub rest_records: u64,
    pub commits: u64,
    /// Why the last record went to the errors table.
    pub last_rejection: Option<String>,
    /// With its time in ms since the Unix epoch.
    pub last_error: Option<(i64, String)>,
}

impl State {
    pub(crate) fn split(&self) -> (TableState, Option<&str>) {
        match self {
            Self::Starting => (TableState::Starting, None),
            Self::Running => (TableState::Running, None),
            Self::Retrying(reason) => (TableState::Retrying, Some(reason)),
            Self::Stopped(reason) => (TableState::Stopped, Some(reason)),
            Self::Blocked(reason) => (TableState::Blocked, Some(reason)),
            Self::Standby(reason) => (TableState::Standby, Some(reason)),
        }
    }
}

impl Status {
    /// Counts the records of a commit, of which some are `bad`.
    pub(crate) fn count(&mut self, records: u64, bad: u64) {
        self.records += records;
        self.rejected = if bad < records { 0 } else { self.rejected + bad };
    }

    fn rejects_all(&self) -> bool {
        self.state == State::Running
            && self.rejected >= if self.rows == 0 { 1 } else { REJECTED_MAX }
    }

    pub(crate) fn is_slow(&self) -> bool {
        // A writer that was halted leaves its last time behind.
        matches!(self.state, State::Starting | State::Running | State::Retrying(_))
            && self.step_time >= SLOW_STEP
    }

    /// Errors can quote records and schemas, so not every user gets the details.
    pub(crate) fn report(self, with_details: bool) -> TableStatus {
        let (state, reason) = self.state.split();
        let is_slow = self.is_slow();
        let slow = is_slow.then(|| {
            format!(
                "one step has taken {} s so far; check that the warehouse, the catalog and Schema \
                 Registry respond",
                self.step_time.as_secs()
            )
        });
        let rejection = self.last_rejection.as_ref().filter(|_| self.rejects_all());
        let notice = rejection.map(|it| format!("every record is rejected: {it}")).or(self.notice);
        let notice = notice.or_else(|| self.may_differ.then(|| MAY_DIFFER.to_owned()));
        let notice =
            notice.or_else(|| self.may_hide_fractions.then(|| HIDDEN_FRACTIONS.to_owned()));
        let notice = notice.or(self.unapplied_columns);
        let is_loaded = self.location.is_some();
        let (last_error_ms, last_error) = self.last_error.filter(|_| with_details).unzip();
        TableStatus {
            state,
            is_slow,
            reason: reason.map(str::to_owned).or(slow).or(notice).filter(|_| with_details),
            cause: self.cause.filter(|_| state == TableState::Stopped),
            is_rebuilding: self.is_rebuilding,
            replay: self.replay,
            mode: self.mode.map(str::to_owned),
            location: self.location.filter(|_| with_details),
            lag: self.lag,
            last_commit_ms: self.last_commit_ms,
            rows: is_loaded.then_some(self.rows),
            files: is_loaded.then_some(self.data_files + self.delete_files),
            bytes: is_loaded.then_some(self.bytes),
            stored_bytes: self.stored_bytes.filter(|_| is_loaded),
            erasure_overdue: self.erasure_overdue.filter(|_| with_details),
            bad_records: self.bad_records,
            rest_records: self.rest_records,
            last_error,
            last_error_ms,
            ..TableStatus::default()
        }
    }
}

pub(crate) fn write_metrics(text: &mut Text, all: &[(Str, Status)]) {
    let mut write = |metric, value: &dyn Fn(&Status) -> Option<u64>| {
        let mut family = text.family(metric);
        for (topic, status) in all {
            if let Some(value) = value(status) {
                family.sample([topic.as_str()], value);
            }
        }
    };
    write(&rows::RECORDS, &|it| Some(it.records));
    write(&rows::BAD_RECORDS, &|it| Some(it.bad_records));
    write(&rows::REST_RECORDS, &|it| Some(it.rest_records));
    write(&rows::COMMITS, &|it| Some(it.commits));
    write(&rows::LAG, &|it| it.lag?.try_into().ok());
    write(&rows::LAST_COMMIT, &|it| (it.last_commit_ms? / 1_000).try_into().ok());
    write(&rows::FILES, &|it| it.location.as_ref().map(|_| it.data_files + it.delete_files));
    write(&rows::SIZE, &|it| it.location.as_ref().map(|_| it.bytes));
    write(&rows::STORED, &|it| it.stored_bytes);
    write(&rows::ERASURE_OVERDUE, &|it| Some(it.erasure_overdue.is_some().into()));
    write(&rows::FAILING, &|it| {
        Some((it.state.split().0.is_problem() || it.is_slow() || it.rejects_all()).into())
    });
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_table_that_rejects_every_record_counts_as_failing() {
        let mut status = Status { state: State::Running, ..Status::default() };
        for (rows, records, bad, is_failing) in
            [(0, 1, 1, true), (1, 2, 1, false), (1, 9, 9, false), (1, 1, 1, true)]
        {
            status.rows = rows;
            status.count(records, bad);
            let mut text = Text::default();
            write_metrics(&mut text, &[(Str::copy_from("t"), status.clone())]);
            let text = String::from_utf8(text.take()).unwrap();
            assert_eq!(text.contains(r#"ottla_iceberg_failing{topic="t"} 1"#), is_failing);
        }
    }

    #[test]
    fn a_step_that_hangs_counts_as_failing() {
        for (state, step_time, is_failing) in [
            (State::Running, Duration::ZERO, false),
            (State::Running, SLOW_STEP, true),
            (State::Standby(String::new()), SLOW_STEP, false),
        ] {
            let status = Status { state, step_time, ..Status::default() };
            let mut text = Text::default();
            write_metrics(&mut text, &[(Str::copy_from("t"), status.clone())]);
            let text = String::from_utf8(text.take()).unwrap();
            assert_eq!(text.contains(r#"ottla_iceberg_failing{topic="t"} 1"#), is_failing);
            assert_eq!(status.report(false).is_slow, is_failing);
        }
    }
}

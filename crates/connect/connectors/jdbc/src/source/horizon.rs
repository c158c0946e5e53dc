//! Finds how far a table may be read without passing a row that can still commit.
//!
//! A row gets its timestamp or ID before its transaction commits, so rows become visible out of
//! order. Each poll first takes a *mark*: the server's time, or the highest visible ID. Only a
//! transaction that is already open can still add a row below it. The *horizon* is the newest mark
//! for which no such transaction is left, and the query ends there.
//!
//! - PostgreSQL shows all open transactions to every user, in `pg_locks`.
//! - MySQL does not, but any reader can see their rows with `READ UNCOMMITTED`.
//! - A replica knows nothing of the primary's transactions, so the user must say how long they take.
//! - SQLite has one writer at a time, so rows commit in order.
//!
//! Nothing of this is stored. A new task waits for the transactions whose age it does not know.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use connector::Error;
use env::{Env, Instant};

use super::position::{Followed, Scan};
use super::reading::{Reader, Row, text};
use super::settings::{Mode, SourceConfig};
use super::uncommitted::{Uncommitted, first_uncommitted};
use crate::dialect::Dialect;

/// A column of whole seconds gets the current one until it ends. A statement also takes its time or
/// ID a moment before its lock or row can be seen.
const MARGIN: Duration = Duration::from_secs(1);
const MARKS_MAX: usize = 1_024;

/// Where a query ends.
#[derive(Clone, Debug, Default)]
pub(super) struct Limit {
    /// The highest ID to read, or the first time not to, in microseconds since 1970. Without one,
    /// nothing is read.
    pub(super) horizon: Option<i64>,
    pub(super) uncommitted: Option<Uncommitted>,
    /// Whether a poll soon after this one may get further.
    pub(super) is_behind: bool,
    pub(super) blocker: Option<Blocker>,
}

/// The transaction that holds the horizon back.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Blocker {
    /// Tells it from a later one.
    id: String,
    /// For the status.
    pub(super) name: String,
}

/// What the earlier polls of a table have seen. `None` is below all marks.
#[derive(Clone, Debug, Default)]
pub(super) struct Horizon {
    reached: Option<i64>,
    /// The mark of the last poll.
    last: Option<i64>,
    /// For each open transaction of PostgreSQL, the last mark before it.
    open: BTreeMap<String, Option<i64>>,
    /// IDs that are not old enough yet, and when they were seen.
    marks: VecDeque<(Instant, Option<i64>)>,
}

/// A transaction in `pg_locks`.
struct Transaction {
    id: String,
    /// `None` for a prepared transaction.
    process: Option<String>,
    /// In microseconds since 1970, if the user may see it.
    began: Option<i64>,
}

fn number(row: &Row, at: usize) -> Option<i64> {
    text(row, at)?.parse().ok()
}

fn micros(duration: Duration) -> i64 {
    duration.as_micros().try_into().unwrap_or(i64::MAX)
}

impl Horizon {
    pub(super) async fn advance(
        &mut self,
        env: &Env,
        reader: &mut Reader,
        scan: &Scan<'_>,
    ) -> Result<Limit, Error> {
        let config = scan.config;
        let dialect = config.address.dialect();
        let server = Server::read(env, reader, dialect).await?;
        let is_by_id = config.mode == Mode::Incrementing;
        let mark = if is_by_id { highest_id(reader, scan).await? } else { Some(server.now) };
        let mut limit = Limit::default();
        // How old a mark must be.
        let mut age = Duration::ZERO;
        let mut safe = mark;
        match dialect {
            _ if server.is_replica => {
                let delay = config.delay.ok_or_else(|| Error::Retry(REPLICA.to_owned()))?;
                age = if is_by_id { delay } else { Duration::ZERO };
            }
            Dialect::Postgres => {
                let open = transactions(reader, is_by_id).await?;
                limit.blocker = self.note_transactions(&open, mark);
                safe = self.open.values().copied().fold(mark, Option::min);
            }
            Dialect::Mysql => {
                age = statement_age(reader).await? + if is_by_id { MARGIN } else { Duration::ZERO };
            }
            Dialect::Sqlite => {}
        }
        safe = if is_by_id {
            self.aged(env.now(), safe, age)
        } else {
            safe.map(|it| it - micros(age))
        };
        self.reached = self.reached.max(safe);
        limit.is_behind = self.reached < mark;
        let delay = micros(MARGIN + config.delay.unwrap_or_default());
        limit.horizon = if is_by_id { self.reached } else { self.reached.map(|it| it - delay) };
        if dialect == Dialect::Mysql && limit.horizon.is_some() {
            limit.uncommitted = first_uncommitted(reader, scan, &limit).await?;
            if let Some(Uncommitted { key, is_page_end: false }) = &limit.uncommitted {
                let name = "the oldest transaction that has written to the table".to_owned();
                limit.blocker = Some(Blocker { id: key.clone(), name });
            }
        }
        Ok(limit)
    }

    /// Takes the transactions that are open after `mark` was taken, and names the oldest.
    fn note_transactions(&mut self, open: &[Transaction], mark: Option<i64>) -> Option<Blocker> {
        let before = std::mem::take(&mut self.open);
        for transaction in open {
            // A transaction may get another ID when it is prepared.
            let unseen = if transaction.process.is_some() { self.last } else { self.reached };
            let known = before.get(&transaction.id).copied().unwrap_or(unseen);
            self.open.insert(transaction.id.clone(), transaction.began.or(known));
        }
        self.last = mark;
        let oldest = open.iter().min_by_key(|it| self.open.get(&it.id))?;
        let is_blocking = self.open.get(&oldest.id).is_some_and(|it| *it < mark);
        let name = match &oldest.process {
            Some(process) => format!("the transaction of the PostgreSQL process {process}"),
            None => "a transaction in pg_prepared_xacts".to_owned(),
        };
        is_blocking.then(|| Blocker { id: oldest.id.clone(), name })
    }

    /// Adds a mark, and returns the newest that has become old enough.
    fn aged(&mut self, now: Instant, mark: Option<i64>, age: Duration) -> Option<i64> {
        if self.marks.len() < MARKS_MAX && self.marks.back().is_none_or(|(_, last)| *last < mark) {
            self.marks.push_back((now, mark));
        }
        let mut newest = None;
        while let Some((_, old)) =
            self.marks.pop_front_if(|(seen, _)| now.saturating_duration_since(*seen) >= age)
        {
            newest = old;
        }
        newest
    }
}

const REPLICA: &str = "the database is a read-only replica, which does not show the open transactions of its \
    primary, so rows could be missed; connect to the primary, or set timestamp.delay.interval.ms to more than the \
    longest transaction";

struct Server {
    /// In microseconds since 1970.
    now: i64,
    is_replica: bool,
}

impl Server {
    async fn read(env: &Env, reader: &mut Reader, dialect: Dialect) -> Result<Self, Error> {
        let query = match dialect {
            Dialect::Postgres => {
                "SELECT (extract(epoch FROM now()) * 1000000)::bigint, pg_is_in_recovery()::int"
            }
            // Aurora's replicas set only the second variable.
            Dialect::Mysql => {
                "SELECT TIMESTAMPDIFF(MICROSECOND, '1970-01-01', UTC_TIMESTAMP(6)), \
                 CONCAT(@@read_only) NOT IN ('0', 'OFF') OR @@innodb_read_only"
            }
            Dialect::Sqlite => {
                return Ok(Server { now: env.clock().wall_ms() * 1_000, is_replica: false });
            }
        };
        let rows = reader.all(query.to_owned()).await?;
        let read = |row| Some(Server { now: number(row, 0)?, is_replica: number(row, 1)? != 0 });
        let missing = || Error::Failed("the database did not return its time".to_owned());
        rows.first().and_then(read).ok_or_else(missing)
    }
}

/// Returns the highest ID after the position.
async fn highest_id(reader: &mut Reader, scan: &Scan<'_>) -> Result<Option<i64>, Error> {
    let Followed { counter, .. } = scan.followed;
    let query = scan.select(&format!("MAX({})", scan.key()), &scan.after_position());
    let rows = reader.all(query).await?;
    let Some(value) = rows.first().and_then(|row| text(row, 0)) else { return Ok(None) };
    let invalid = |_| Error::Failed(format!("{counter} is {value}, which is not a valid integer"));
    value.parse().map(Some).map_err(invalid)
}

/// Lists the open transactions of this PostgreSQL database, except those of autovacuum.
///
/// `now()` is the start of a transaction, so any of them may still write a row with an old
/// timestamp. An ID comes with a lock on its table or sequence.
async fn transactions(reader: &mut Reader, is_by_id: bool) -> Result<Vec<Transaction>, Error> {
    let (began, holds) = if is_by_id {
        ("NULL", "l.mode = 'RowExclusiveLock' AND l.database = d.oid")
    } else {
        (
            "(extract(epoch FROM a.xact_start) * 1000000)::bigint",
            "l.locktype = 'virtualxid' AND a.datid = d.oid OR l.pid IS NULL AND l.database = d.oid",
        )
    };
    // The locks are read after the mark, and a session that is not listed yet has begun after it.
    let query = format!(
        "SELECT DISTINCT l.virtualtransaction, l.pid, {began} FROM pg_locks l \
         JOIN pg_database d ON d.datname = current_database() \
         LEFT JOIN pg_stat_activity a ON a.pid = l.pid \
         WHERE ({holds}) AND l.mode <> 'SIReadLock' AND l.pid IS DISTINCT FROM pg_backend_pid() \
         AND (a.pid IS NULL OR a.usesysid IS NOT NULL)"
    );
    let rows = reader.all(query).await?;
    let read = |row: &Row| {
        let process = text(row, 1).map(str::to_owned);
        Some(Transaction { id: text(row, 0)?.to_owned(), process, began: number(row, 2) })
    };
    Ok(rows.iter().filter_map(read).collect())
}

/// Returns how long ago a MySQL statement may have begun that has not written its row yet.
async fn statement_age(reader: &mut Reader) -> Result<Duration, Error> {
    let waits = "SHOW GLOBAL STATUS LIKE 'Innodb_row_lock_current_waits'";
    let waits = reader.all(waits.to_owned()).await?;
    let is_waiting = waits.first().and_then(|row| number(row, 1)).is_some_and(|count| count > 0);
    // The statements of other users are listed only with the PROCESS privilege.
    let running = "SELECT @@global.innodb_lock_wait_timeout, MAX(time) + 1 \
        FROM information_schema.processlist WHERE id <> CONNECTION_ID() AND time > 0 \
        AND LOWER(info) NOT LIKE 'select%' AND LOWER(info) REGEXP 'insert |update |replace |load '";
    let running = reader.all(running.to_owned()).await?;
    let seconds = |at| running.first().and_then(|row| number(row, at)).unwrap_or(0).unsigned_abs();
    Ok(Duration::from_secs(seconds(1).max(if is_waiting { seconds(0) } else { 0 })))
}

impl SourceConfig {
    /// When a table is polled again. One early poll follows each that has stopped short.
    pub(super) fn pause(&self, limit: &Limit, was_early: bool) -> Duration {
        let interval = Duration::from_millis(self.interval_ms);
        match &limit.uncommitted {
            Some(it) if it.is_page_end && self.suffix.is_empty() => Duration::ZERO,
            _ if limit.is_behind && !was_early => interval.min(MARGIN),
            _ => interval,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_horizon_is_the_last_mark_before_the_oldest_transaction() {
        let mut horizon = Horizon::default();
        let mut poll = |mark, ids: &[&str]| {
            let process = Some("7".to_owned());
            let open = |id: &&str| Transaction {
                id: (*id).to_owned(),
                process: process.clone(),
                began: None,
            };
            horizon.note_transactions(&ids.iter().map(open).collect::<Vec<_>>(), Some(mark));
            horizon.open.values().copied().fold(Some(mark), Option::min)
        };
        assert_eq!(poll(10, &["a"]), None, "its age is unknown");
        assert_eq!(poll(20, &["b"]), Some(10));
        assert_eq!(poll(30, &["b", "c"]), Some(10));
        assert_eq!(poll(40, &["c", "d"]), Some(20), "overlapping transactions do not stop it");
        assert_eq!(poll(50, &[]), Some(50));
    }
}

//! Waits until queries see the transactions that the binlog already has.
//!
//! The server writes a transaction to the binlog first, and commits it in the storage engine after
//! the sync, or after a semisynchronous replica has replied. A snapshot in between would lack it.

use std::str::FromStr;
use std::time::Duration;

use connector::Error;
use env::Env;
use mysql_async::prelude::Queryable;
use mysql_async::{Conn, Row, Value};

use super::Flavor;
use super::connection::{MySqlError, one, text};
use super::position::{Coordinates, coordinates};
use super::server::end_of_log;

/// A busy server without GTIDs always has commits in progress, and only tells their number. They
/// are synced and acknowledged in order, so the first ones count as done once it has fallen this often.
const FALLS: u32 = 50;
const UNORDERED: &str = "a snapshot could lack the rows of a slow commit, because the server is busy, \
    has no GTIDs and commits out of order; set gtid_mode=ON or binlog_order_commits=ON";
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// The commits that were in progress when the wait began.
enum Commits {
    /// Those before `end` in the binlog. The server had committed `groups` groups.
    MariaDb { end: Coordinates, groups: Option<String> },
    /// Those that own these GTIDs, and perhaps some without a GTID.
    MySql { owned: Vec<String>, anonymous: Anonymous },
}

/// Follows the number of commits without a GTID.
#[derive(Default)]
struct Anonymous {
    count: Option<u64>,
    falls: u32,
}

impl Anonymous {
    fn observe(&mut self, count: u64) {
        self.falls += u32::from(self.count.is_some_and(|last| count < last));
        self.count = Some(count);
    }

    fn are_done(&self) -> bool {
        self.count == Some(0) || self.falls >= FALLS
    }
}

impl Commits {
    /// Whether the wait has ended while commits without a GTID were still in progress.
    fn relies_on_order(&self) -> bool {
        matches!(self, Self::MySql { anonymous, .. } if anonymous.count != Some(0))
    }

    async fn are_done(&mut self, queries: &mut Conn) -> Result<bool, MySqlError> {
        match self {
            Self::MariaDb { end, groups } => {
                if !is_committed_up_to(queries, *end).await? {
                    return Ok(false);
                }
                // A rotation or checkpoint moves the position past a group that awaits a replica.
                let waiting = show(queries, "STATUS", "Rpl_semi_sync_master_wait_sessions").await?;
                Ok(waiting.is_none_or(|it| it == "0")
                    || committed_groups(queries).await? != *groups)
            }
            Self::MySql { owned, anonymous } => {
                let current = owned_gtids(queries).await?;
                owned.retain(|gtid| current.contains(gtid));
                if !anonymous.are_done() {
                    let count = status(queries, "Ongoing_anonymous_transaction_count").await?;
                    anonymous.observe(count.unwrap_or(0));
                }
                Ok(owned.is_empty() && anonymous.are_done())
            }
        }
    }
}

/// Takes no lock. The connection must be outside a transaction.
pub(super) async fn wait_for_commits(
    env: &Env,
    queries: &mut Conn,
    flavor: Flavor,
) -> Result<(), MySqlError> {
    let mut commits = match flavor {
        Flavor::MariaDb => Commits::MariaDb {
            end: end_of_log(queries, flavor, 0).await?.coordinates(),
            groups: committed_groups(queries).await?,
        },
        Flavor::MySql => {
            Commits::MySql { owned: owned_gtids(queries).await?, anonymous: Anonymous::default() }
        }
    };
    let (began, mut seconds) = (env.now(), 1);
    while !commits.are_done(queries).await? {
        if env.now() >= began + Duration::from_secs(seconds) {
            tracing::warn!(
                "the snapshot waits for commits that have taken over {seconds} s; see the \
                 database's SHOW PROCESSLIST"
            );
            seconds *= 2;
        }
        env.sleep(POLL_INTERVAL).await;
    }
    if commits.relies_on_order() && commits_out_of_order(queries).await? {
        return Err(Error::Retry(UNORDERED.to_owned()).into());
    }
    Ok(())
}

async fn commits_out_of_order(queries: &mut Conn) -> Result<bool, MySqlError> {
    Ok(show(queries, "VARIABLES", "binlog_order_commits").await?.as_deref() == Some("OFF"))
}

async fn committed_groups(queries: &mut Conn) -> Result<Option<String>, MySqlError> {
    show(queries, "STATUS", "Binlog_group_commits").await
}

/// Returns whether only checkpoints lie between MariaDB's last commit and `end`.
async fn is_committed_up_to(queries: &mut Conn, end: Coordinates) -> Result<bool, MySqlError> {
    // Outside a transaction, this is where the last commit ends.
    let file: Option<String> = status(queries, "Binlog_snapshot_file").await?;
    let position = status(queries, "Binlog_snapshot_position").await?;
    let Some((file, mut position)) = file.zip(position) else { return Ok(true) };
    while coordinates(&file, position) < end {
        let name = Value::from(&file).as_sql(false);
        let query = format!("SHOW BINLOG EVENTS IN {name} FROM {position} LIMIT 1");
        let event: Option<Row> = match queries.query_first(query).await.map_err(MySqlError::from) {
            // The binlog may have rotated between the reads of the file and the position.
            Err(error) if error.is_refusal() => None,
            event => event?,
        };
        let checkpoint = event.filter(|it| text(it, 2).as_deref() == Some("Binlog_checkpoint"));
        match checkpoint.and_then(|it| text(&it, 4)?.parse().ok()) {
            Some(next) if next > position => position = next,
            _ => return Ok(false),
        }
    }
    Ok(true)
}

/// Returns each `NUMBER#THREAD` of a list such as `UUID:5#12:6#13,UUID:9#14`.
async fn owned_gtids(queries: &mut Conn) -> Result<Vec<String>, MySqlError> {
    let list = one(queries, "SELECT @@GLOBAL.gtid_owned").await?.unwrap_or_default();
    Ok(list.split([':', ',']).filter(|part| part.contains('#')).map(str::to_owned).collect())
}

async fn status<T: FromStr>(queries: &mut Conn, name: &str) -> Result<Option<T>, MySqlError> {
    let value = show(queries, "STATUS", name).await?.and_then(|value| value.parse().ok());
    if value.is_none() {
        tracing::warn!("the server has no {name}, so the snapshot may miss a commit in progress");
    }
    Ok(value)
}

pub(super) async fn show(
    queries: &mut Conn,
    kind: &str,
    name: &str,
) -> Result<Option<String>, MySqlError> {
    let row: Option<Row> = queries.query_first(format!("SHOW GLOBAL {kind} LIKE '{name}'")).await?;
    Ok(row.and_then(|row| text(&row, 1)))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn polls(counts: impl IntoIterator<Item = u64>) -> Option<usize> {
        let mut anonymous = Anonymous::default();
        counts.into_iter().take(10_000).position(|count| {
            anonymous.observe(count);
            anonymous.are_done()
        })
    }

    #[test]
    fn only_a_wait_that_never_saw_an_idle_server_relies_on_the_order() {
        for (count, expected) in [(0, false), (5, true)] {
            let anonymous = Anonymous { count: Some(count), falls: FALLS };
            assert_eq!(Commits::MySql { owned: Vec::new(), anonymous }.relies_on_order(), expected);
        }
    }

    #[test]
    fn the_wait_ends_on_a_busy_server_but_not_on_a_stalled_one() {
        assert_eq!(polls([3, 4, 0]), Some(2));
        assert_eq!(polls([8, 5].into_iter().cycle()), Some(99));
        assert_eq!(polls(std::iter::repeat(1)), None);
        assert_eq!(polls([9, 4].into_iter().chain(2..)), None);
    }
}

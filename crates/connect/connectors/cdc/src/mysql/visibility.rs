//! Waits until queries see the transactions that the binlog already has.
//!
//! The server writes a transaction to the binlog first, and commits it in the storage engine after
//! the sync, or after a semisynchronous replica has replied. A snapshot in between would lack it.

use std::time::Duration;

use env::Env;
use mysql_async::prelude::Queryable;
use mysql_async::{Conn, Row};

use super::Flavor;
use super::connection::{MySqlError, one, text};
use super::position::{Coordinates, coordinates};
use super::server::end_of_log;

/// Longer than a server waits for a semisynchronous replica by default. A limit is needed, since a
/// busy server without GTIDs may never be seen without a commit in progress.
const WAIT_MAX: Duration = Duration::from_secs(15);
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// The commits that were in progress when the wait began.
enum Commits {
    /// Those before this position of the binlog.
    MariaDb(Coordinates),
    /// Those that own these GTIDs, and perhaps some without a GTID.
    MySql { owned: Vec<String>, has_anonymous: bool },
}

impl Commits {
    async fn are_done(&mut self, queries: &mut Conn) -> Result<bool, MySqlError> {
        match self {
            Self::MariaDb(end) => {
                // Outside a transaction, this is where the last commit ends.
                let file = status(queries, "Binlog_snapshot_file").await?;
                let position = status(queries, "Binlog_snapshot_position").await?;
                Ok(coordinates(&file, position.parse().unwrap_or_default()) >= *end)
            }
            Self::MySql { owned, has_anonymous } => {
                let current = owned_gtids(queries).await?;
                owned.retain(|gtid| current.contains(gtid));
                let count = status(queries, "Ongoing_anonymous_transaction_count").await?;
                *has_anonymous &= count.parse().is_ok_and(|count: u64| count > 0);
                Ok(owned.is_empty() && !*has_anonymous)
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
        Flavor::MariaDb => Commits::MariaDb(end_of_log(queries, flavor, 0).await?.coordinates()),
        Flavor::MySql => Commits::MySql { owned: owned_gtids(queries).await?, has_anonymous: true },
    };
    if commits.are_done(queries).await? {
        return Ok(());
    }
    tracing::info!("the snapshot waits until the transactions in the binlog are visible");
    let deadline = env.now() + WAIT_MAX;
    while env.now() < deadline {
        env.sleep_until(env.now() + POLL_INTERVAL).await;
        if commits.are_done(queries).await? {
            return Ok(());
        }
    }
    tracing::warn!("starting the snapshot; it lacks any commit that has taken over {WAIT_MAX:?}");
    Ok(())
}

/// Returns each `NUMBER#THREAD` of a list such as `UUID:5#12:6#13,UUID:9#14`.
async fn owned_gtids(queries: &mut Conn) -> Result<Vec<String>, MySqlError> {
    let list = one(queries, "SELECT @@GLOBAL.gtid_owned").await?.unwrap_or_default();
    Ok(list.split([':', ',']).filter(|part| part.contains('#')).map(str::to_owned).collect())
}

async fn status(queries: &mut Conn, name: &str) -> Result<String, MySqlError> {
    let row: Option<Row> = queries.query_first(format!("SHOW GLOBAL STATUS LIKE '{name}'")).await?;
    Ok(row.and_then(|row| text(&row, 1)).unwrap_or_default())
}

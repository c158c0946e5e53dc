//! XA transactions between their PREPARE, where the binlog has their rows, and their outcome.
//!
//! Offsets do not record them: after a restart, the PREPARE is searched in the binlog.

use std::collections::HashMap;

use super::binlog::{Control, Dump, Logged};
use super::config::Config;
use super::connection::MySqlError;
use super::position::{BinlogPosition, coordinates};
use super::server::binlog_files;
use super::transaction::{HELD_BYTES_MAX, Held, HeldRows};

/// Where the rows of a prepared transaction are.
#[derive(Debug)]
pub(crate) enum Prepared {
    Held(Vec<Held>),
    /// In this binlog file, from this position on.
    Logged(String, u64),
}

#[derive(Debug, Default)]
pub(crate) struct PreparedTransactions {
    /// With the bytes that each holds.
    by_xid: HashMap<String, (Prepared, usize)>,
    bytes: usize,
}

impl PreparedTransactions {
    /// Keeps the rows of a transaction that began at `start`, or only its position if they are many.
    pub(crate) fn insert(&mut self, xid: String, mut rows: HeldRows, start: &BinlogPosition) {
        self.remove(&xid);
        let bytes = rows.bytes();
        let entry = if rows.is_whole() && self.bytes + bytes <= HELD_BYTES_MAX {
            (Prepared::Held(rows.take()), bytes)
        } else {
            (Prepared::Logged(start.file.clone(), start.position), 0)
        };
        self.bytes += entry.1;
        self.by_xid.insert(xid, entry);
    }

    pub(crate) fn remove(&mut self, xid: &str) -> Option<Prepared> {
        let (prepared, bytes) = self.by_xid.remove(xid)?;
        self.bytes -= bytes;
        Some(prepared)
    }

    /// Takes the transaction that is committed at a position; `None` if the binlog lacks it.
    pub(crate) async fn commit(
        &mut self,
        config: &Config,
        xid: &str,
        at: &BinlogPosition,
    ) -> Result<Option<Prepared>, MySqlError> {
        if !self.by_xid.contains_key(xid) {
            let files = binlog_files(&mut config.address.connect().await?).await?;
            for file in files.iter().rev().skip_while(|file| **file != at.file) {
                for (other, start) in undecided(config, file, at).await? {
                    self.by_xid.entry(other).or_insert((Prepared::Logged(file.clone(), start), 0));
                }
                if self.by_xid.contains_key(xid) {
                    break;
                }
            }
        }
        Ok(self.remove(xid))
    }
}

/// Lists the transactions that one file prepares and does not decide before `until`.
async fn undecided(
    config: &Config,
    file: &str,
    until: &BinlogPosition,
) -> Result<HashMap<String, u64>, MySqlError> {
    let (mut found, mut start) = (HashMap::new(), 4);
    let mut dump = Dump::scan(config, file, start).await?;
    while let Some(event) = dump.next().await? {
        if dump.file != file || coordinates(file, dump.span.start) >= until.coordinates() {
            break;
        }
        match Logged::of(&event)? {
            Logged::Gtid { .. } | Logged::MariaGtid { .. } => start = dump.span.start,
            Logged::Control(Control::XaPrepare(xid)) => drop(found.insert(xid, start)),
            Logged::Control(Control::XaCommit(xid) | Control::XaRollback(xid)) => {
                found.remove(&xid);
            }
            _ => {}
        }
    }
    Ok(found)
}

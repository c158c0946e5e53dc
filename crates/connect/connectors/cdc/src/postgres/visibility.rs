//! Tells which streamed transactions a query does not see yet.
//!
//! PostgreSQL sends a transaction once its commit is in the WAL, but shows it to queries only later,
//! for example after a synchronous standby has replied. Rows that are read in between are older
//! than the changes that precede them in the topic.

use super::catalog;
use super::connection::Connection;
use super::error::PgError;

/// With this many transactions, the visible ones are forgotten.
const STREAMED_MAX: usize = 65_536;

#[derive(Debug)]
pub(crate) struct Visibility {
    /// The transactions that were streamed and may still be hidden.
    streamed: Vec<u32>,
}

/// The result of `txid_current_snapshot()`. Like the stream, it keeps the lower 32 bits of each ID.
#[derive(Debug)]
struct XidSnapshot {
    xmax: u32,
    in_progress: Vec<u32>,
}

impl XidSnapshot {
    /// Parses `XMIN:XMAX:XID,...`.
    fn parse(text: &str) -> Option<Self> {
        let xid = |text: &str| u32::try_from(text.parse::<u64>().ok()? % (1 << 32)).ok();
        let (xmax, list) = text.split_once(':')?.1.split_once(':')?;
        let in_progress = list.split_terminator(',').map(xid).collect::<Option<_>>()?;
        Some(Self { xmax: xid(xmax)?, in_progress })
    }

    fn hides(&self, xid: u32) -> bool {
        xid.wrapping_sub(self.xmax) < 1 << 31 || self.in_progress.contains(&xid)
    }
}

/// Returns the `streamed` transactions that a result of `txid_current_snapshot()` does not see.
pub(super) fn hidden_in(snapshot: Option<String>, streamed: &[u32]) -> Result<Vec<u32>, PgError> {
    let snapshot = snapshot.as_deref().and_then(XidSnapshot::parse);
    let snapshot = snapshot.ok_or_else(|| PgError::malformed("transaction snapshot"))?;
    Ok(streamed.iter().copied().filter(|xid| snapshot.hides(*xid)).collect())
}

impl Visibility {
    pub(super) fn new(streamed: Vec<u32>) -> Self {
        Self { streamed }
    }

    /// Records a streamed transaction.
    pub(super) fn add(&mut self, xid: u32) {
        self.streamed.push(xid);
    }

    /// Returns whether a streamed transaction is not known to be visible.
    pub(super) fn may_hide(&self) -> bool {
        !self.streamed.is_empty()
    }

    pub(super) fn streamed(&self) -> &[u32] {
        &self.streamed
    }

    pub(super) fn is_full(&self) -> bool {
        self.streamed.len() >= STREAMED_MAX
    }

    /// Forgets the visible transactions. This must happen before their IDs wrap around.
    pub(super) async fn prune(&mut self, queries: &mut Connection) -> Result<(), PgError> {
        if !self.streamed.is_empty() {
            let rows = queries.simple("SELECT txid_current_snapshot()").await?;
            self.streamed =
                hidden_in(rows.first().and_then(|row| catalog::text(row, 0)), &self.streamed)?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn running_and_later_transactions_are_hidden_across_a_wraparound() {
        let hidden =
            |text, xids: [u32; 4]| xids.map(|it| XidSnapshot::parse(text).unwrap().hides(it));
        assert_eq!(hidden("10:20:10,14", [9, 14, 19, 20]), [false, true, false, true]);
        assert_eq!(hidden("20:20:", [3, 19, 20, 21]), [false, false, true, true]);
        let wrapped = "4294967295:4294967301:4294967295";
        assert_eq!(hidden(wrapped, [u32::MAX - 1, u32::MAX, 4, 5]), [false, true, false, true]);
        assert!(["", "1:2", "1:x:", "1:2:y"].iter().all(|it| XidSnapshot::parse(it).is_none()));
    }
}

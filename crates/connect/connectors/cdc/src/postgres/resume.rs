//! Leaves out changes that were handed over before a restart.
//!
//! The server sends the last transaction from its beginning if its end was not stored.

use super::position::PgPosition;

/// What becomes of a change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ResumeAction {
    New,
    /// It was handed over before.
    Seen,
}

/// What is known of the transaction that was cut.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Resume {
    /// Everything is new.
    Done,
    /// The next transaction may be the one.
    PendingRow { xid: u32, last_lsn: u64, changes_at_lsn: u32 },
    /// Changes are left out up to the last one that was handed over.
    Inside { last_lsn: u64, changes_at_lsn: u32 },
}

impl Resume {
    pub(crate) fn after(position: &PgPosition) -> Self {
        match position.xid {
            Some(xid) if position.is_inside_transaction() => Resume::PendingRow {
                // The server's messages have the lower half.
                xid: xid as u32,
                last_lsn: position.lsn,
                changes_at_lsn: position.changes_at_lsn.unwrap_or(1),
            },
            _ => Resume::Done,
        }
    }

    pub(crate) fn is_waiting(&self) -> bool {
        matches!(self, Resume::PendingRow { .. })
    }

    /// Transactions come in the order of their commits, so only the first can be the one.
    pub(crate) fn begin(&mut self, begun: u32) {
        *self = match *self {
            Resume::PendingRow { xid, last_lsn, changes_at_lsn } if xid == begun => {
                Resume::Inside { last_lsn, changes_at_lsn }
            }
            _ => Resume::Done,
        };
    }

    pub(crate) fn change(&mut self, lsn: u64) -> ResumeAction {
        let Resume::Inside { last_lsn, changes_at_lsn } = self else { return ResumeAction::New };
        if lsn < *last_lsn {
            return ResumeAction::Seen;
        }
        if lsn == *last_lsn && *changes_at_lsn > 0 {
            *changes_at_lsn -= 1;
            return ResumeAction::Seen;
        }
        *self = Resume::Done;
        ResumeAction::New
    }

    pub(crate) fn commit(&mut self) {
        *self = Resume::Done;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn after(lsn: u64, xid: i64, changes_at_lsn: Option<u32>) -> Resume {
        Resume::after(&PgPosition {
            lsn,
            commit: Some(10),
            xid: Some(xid),
            message: Some("INSERT"),
            changes_at_lsn,
            ..PgPosition::default()
        })
    }

    #[test]
    fn a_transaction_goes_on_after_the_last_change() {
        let mut resume = after(20, 7, Some(2));
        resume.begin(7);
        let verdicts = [15, 20, 20, 20, 25].map(|lsn| resume.change(lsn) == ResumeAction::New);
        assert_eq!(verdicts, [false, false, false, true, true]);
    }

    #[test]
    fn another_transaction_is_new() {
        let mut resume = after(20, 7, None);
        resume.begin(8);
        assert_eq!(resume.change(15), ResumeAction::New);
        resume.commit();
        resume.begin(7);
        assert_eq!(resume.change(15), ResumeAction::New);
    }
}

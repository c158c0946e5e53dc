//! Asks the peers for one offset, until it is clear who has it, or that nobody does.
//!
//! The first round asks each peer for whatever it has. If one cannot say, or none has a lost offset, a
//! second round asks the in-sync peers as a consumer would. A replica that has lost anything rejects
//! that, so a reply proves that the skipped offsets have no records.

use super::{Cause, JUMP_MIN, Task};

/// Another replica of the partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Peer {
    pub id: i32,
    pub is_in_sync: bool,
    /// Whether a reassignment is about to remove it.
    pub is_leaving: bool,
}

/// How a peer treats its own missing ranges.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Reader {
    /// It passes over them, so that replicas that have lost the same records can tell each other.
    #[default]
    Replica,
    /// It fails the fetch.
    Consumer,
}

/// A peer's response to [`Step::Fetch`](super::Step::Fetch).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Reply {
    pub offer: Offer,
    /// Whether the peer's log starts above the requested offset. The offer is then from its start.
    pub starts_later: bool,
}

/// What a peer has in the rest of the range.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Offer {
    /// The first batch is intact, and belongs into the range.
    Batches {
        first_offset: i64,
    },
    /// Its log has no batch of the range.
    Nothing,
    /// Its log ends before the offset, or starts after the range.
    OutOfRange,
    /// It has returned no batch at all. It may be behind, or be loading them from remote storage.
    Empty {
        high_watermark: i64,
    },
    /// It has returned an error or a corrupt batch.
    Failed,
    Unreachable,
}

pub(super) enum Verdict {
    Ask {
        broker: i32,
        reader: Reader,
    },
    /// This broker has the offset, or else the next batch that exists.
    Offered {
        broker: i32,
    },
    /// No replica has a record in the rest of the range.
    NoRecords,
    /// No replica has the offset, and the log of one starts above it.
    Removed,
    /// No replica has the offset, and none proves that it had no record.
    Lost,
    /// The leader cannot serve the records until its high watermark moves.
    Uncommitted,
    /// An in-sync replica cannot serve the range yet. It will, or it will leave the ISR.
    InSyncUnavailable,
    /// Another replica that may have the records cannot serve them.
    OtherUnavailable,
}

/// The lowest batch that a peer has offered.
#[derive(Clone, Copy, Debug)]
struct Lowest {
    broker: i32,
    first_offset: i64,
}

#[derive(Debug, Default)]
pub(super) struct Survey {
    /// The round, and the number of peers that it has asked.
    reader: Reader,
    asked: usize,
    lowest: Option<Lowest>,
    has_later_start: bool,
    is_uncommitted: bool,
    is_in_sync_unavailable: bool,
    is_other_unavailable: bool,
    is_lost: bool,
}

impl Survey {
    /// The peer that the present round asks next. A repair trusts only its source.
    fn next_peer(&self, task: &Task) -> Option<Peer> {
        let is_asked = |peer: &&Peer| match (task.range.cause, self.reader) {
            (Cause::Repair { source }, reader) => peer.id == source && reader == Reader::Replica,
            (_, Reader::Replica) => true,
            (_, Reader::Consumer) => peer.is_in_sync && (self.is_other_unavailable || self.is_lost),
        };
        task.peers.iter().filter(is_asked).nth(self.asked).copied()
    }

    /// Takes the reply to the last [`Verdict::Ask`]. Once the refill `is_overdue`, replicas that are
    /// behind or leaving do not count.
    pub(super) fn note(&mut self, reply: Reply, task: &Task, is_overdue: bool) {
        let Some(peer) = self.next_peer(task) else { return };
        self.asked += 1;
        let end = task.range.offsets.end;
        let offer = match reply.offer {
            // The source of a repair must have the whole range.
            _ if reply.starts_later && task.range.is_repair() => Offer::Failed,
            Offer::OutOfRange if task.range.is_repair() => Offer::Failed,
            Offer::Empty { high_watermark } if high_watermark >= end && !task.is_tiered => {
                Offer::Nothing
            }
            offer => offer,
        };
        self.has_later_start |= reply.starts_later;
        if let Offer::Batches { first_offset } = offer
            && self.lowest.is_none_or(|it| first_offset < it.first_offset || it.broker == peer.id)
        {
            self.lowest = Some(Lowest { broker: peer.id, first_offset });
        }
        if self.reader == Reader::Consumer {
            if matches!(offer, Offer::Batches { .. } | Offer::Nothing | Offer::OutOfRange) {
                self.is_other_unavailable = false;
                self.is_lost = false;
            }
            return;
        }
        match offer {
            Offer::Batches { .. } | Offer::Nothing | Offer::OutOfRange => {}
            // A repair can be abandoned, so it does not wait for the ISR to change.
            _ if task.range.is_repair() => self.is_other_unavailable = true,
            Offer::Empty { high_watermark } if peer.id == task.leader && high_watermark < end => {
                self.is_uncommitted = true;
            }
            Offer::Empty { .. } if peer.is_in_sync && !task.is_tiered => {
                self.is_in_sync_unavailable = true
            }
            Offer::Unreachable if peer.is_in_sync => self.is_in_sync_unavailable = true,
            Offer::Empty { .. } => self.is_other_unavailable |= !is_overdue,
            Offer::Failed | Offer::Unreachable => {
                self.is_other_unavailable |= !is_overdue || !peer.is_leaving
            }
        }
    }

    /// What follows from the replies so far.
    pub(super) fn verdict(&mut self, task: &Task, offset: i64) -> Verdict {
        if let Some(Lowest { broker, .. }) = self.lowest.filter(|it| it.first_offset <= offset) {
            return Verdict::Offered { broker };
        }
        if self.is_uncommitted {
            return Verdict::Uncommitted;
        }
        if self.reader == Reader::Replica && self.next_peer(task).is_none() {
            if self.is_in_sync_unavailable {
                return Verdict::InSyncUnavailable;
            }
            // A source that is no longer a replica has not been asked.
            self.is_other_unavailable |= self.asked == 0 && task.range.is_repair();
            self.is_other_unavailable &= !task.may_give_up || task.range.is_repair();
            self.is_lost = task.range.cause == Cause::Loss
                && !task.may_give_up
                && !self.has_later_start
                && self.next_offered(task) - offset < JUMP_MIN;
            self.reader = Reader::Consumer;
            self.asked = 0;
        }
        match (self.next_peer(task), self.lowest) {
            (Some(peer), _) => Verdict::Ask { broker: peer.id, reader: self.reader },
            _ if self.is_other_unavailable => Verdict::OtherUnavailable,
            _ if self.is_lost => Verdict::Lost,
            _ if self.has_later_start => Verdict::Removed,
            (None, Some(Lowest { broker, .. })) => Verdict::Offered { broker },
            (None, None) => Verdict::NoRecords,
        }
    }

    /// The first offset that any peer has offered, or the end of the range.
    pub(super) fn next_offered(&self, task: &Task) -> i64 {
        self.lowest.map_or(task.range.offsets.end, |lowest| lowest.first_offset)
    }
}

//! Decides how a replica fills a range of offsets that it lacks.
//!
//! An *attempt* asks the other replicas for one offset after the other, and appends what they offer to
//! new segments. It ends when these are put in place, or when it has to wait. Until then the log is
//! unchanged, so a crash or a new attempt only repeats work.
//!
//! **Invariant:** an offset is given up only if no replica has it, and the leader has not removed it.
//! A removal can be undone, and then the offset has to be missing again. A lost offset also needs an
//! operator's consent, unless a replica that has lost nothing has no record there either.

mod survey;

use std::ops::Range;

pub use survey::{Offer, Peer, Reader, Reply};
use survey::{Survey, Verdict};

/// How long peers may hold up a refill before writes go on, and replicas that are behind stop counting.
pub const PEER_TIMEOUT_MS: i64 = 300_000;

/// The smallest gap that is a jump, with which a log keeps offsets from being used twice.
pub const JUMP_MIN: i64 = 1 << 29;

/// Why a replica fetches a range.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cause {
    /// Files are lost or damaged. The replica stays out of the ISR meanwhile.
    Loss,
    /// A restore has lowered the log start. Producers must not wait for the old records, so the
    /// replica goes on replicating.
    Restore,
    /// An operator has chosen the records of the broker `source`. The local ones stay until all of
    /// those have arrived.
    Repair { source: i32 },
}

/// Offsets to fetch from other replicas.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MissingRange {
    pub offsets: Range<i64>,
    pub cause: Cause,
}

impl MissingRange {
    /// Whether the replica still has its own records there.
    pub fn is_repair(&self) -> bool {
        matches!(self.cause, Cause::Repair { .. })
    }
}

/// What is fixed for one attempt.
#[derive(Clone, Debug)]
pub struct Task {
    pub range: MissingRange,
    /// Whether a local segment has batches in the range. It can only be replaced as a whole, so an
    /// attempt that does not reach the end of the range keeps nothing.
    pub replaces_records: bool,
    /// Whether the log is flushed up to the end of the range. Crash recovery must not scan the range:
    /// it would take a gap for a lost tail.
    pub is_flushed: bool,
    pub is_tiered: bool,
    /// Whether an operator has given up the records that no running replica has.
    pub may_give_up: bool,
    pub local_id: i32,
    /// Negative if there is none.
    pub leader: i32,
    /// The other replicas, in the order in which to ask them.
    pub peers: Vec<Peer>,
}

/// The replica's state at an event.
#[derive(Clone, Copy, Debug)]
pub struct Local {
    /// Fences an attempt. A restore has a new epoch, so all replies within one have seen the same
    /// restores.
    pub leader_epoch: i32,
    pub log_start_offset: i64,
    pub high_watermark: i64,
    pub now_ms: i64,
}

/// How far the new segments reach.
#[derive(Clone, Copy, Debug)]
pub struct Progress {
    pub next_offset: i64,
    /// Whether a segment is complete, and can be put in place before the range is.
    pub is_full: bool,
}

/// What the driver does next. The first four continue the attempt, and the others end it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Step {
    /// Fetch from a peer, and call [`Refill::on_reply`].
    Fetch {
        broker: i32,
        offset: i64,
        reader: Reader,
    },
    /// Request the leader's log start offset, and call [`Refill::on_leader_start`].
    ListLeaderStart {
        leader: i32,
    },
    /// Append the batches that this broker has offered last, and call [`Refill::on_written`].
    Append {
        broker: i32,
    },
    /// Go on without some records, and call [`Refill::on_written`].
    GiveUp(GiveUp),
    /// Put the new segments in place, unless the leader epoch has changed.
    Finish,
    /// The leader has removed the records below this offset, so they need not be fetched.
    RaiseLogStart(i64),
    StartAgain,
    Wait(Wait),
    /// Keep the local records, because the source has not provided its own.
    AbandonRepair {
        source: i32,
    },
}

/// Offsets for which no replica has a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct GiveUp {
    pub end: i64,
    /// Whether a peer has removed them, and so may have had records there.
    pub is_removed: bool,
}

/// Why an attempt has ended without a result.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Wait {
    /// The log has to be flushed.
    Flush,
    /// A replica that may have the records cannot serve them now.
    Peers,
    /// The high watermark has to move, which may need this replica to replicate.
    HighWatermark,
    /// Only a stopped or damaged replica may have the records from `offset` on. This replica
    /// replicates although it lacks them, so that writes go on.
    Overdue { offset: i64 },
    /// No replica has the record at `offset`, so an operator has to give it up. This replica replicates
    /// meanwhile.
    Lost { offset: i64 },
}

/// The refill of one replica, for as long as it lacks any range.
#[derive(Debug)]
pub struct Refill {
    /// Since when peers have held it up.
    since_ms: i64,
    attempt: Option<Attempt>,
}

#[derive(Debug)]
struct Attempt {
    task: Task,
    leader_epoch: i32,
    is_overdue: bool,
    /// The first offset that the new segments lack.
    offset: i64,
    has_written: bool,
    /// What the peers have said of `offset`.
    survey: Survey,
}

impl Refill {
    pub fn new(now_ms: i64) -> Self {
        Self { since_ms: now_ms, attempt: None }
    }

    /// Begins an attempt at the first offset of the range that is not below the log start.
    pub fn begin(&mut self, task: Task, local: Local) -> Step {
        self.attempt = None;
        if !task.is_flushed {
            return Step::Wait(Wait::Flush);
        }
        if task.range.is_repair() && local.high_watermark < task.range.offsets.end {
            return Step::Wait(Wait::Peers);
        }
        if task.leader < 0 {
            self.since_ms = local.now_ms;
        }
        self.attempt = Some(Attempt {
            leader_epoch: local.leader_epoch,
            is_overdue: local.now_ms - self.since_ms >= PEER_TIMEOUT_MS,
            offset: task.range.offsets.start.max(local.log_start_offset),
            has_written: false,
            survey: Survey::default(),
            task,
        });
        self.continue_with(local, Attempt::ask_or_decide)
    }

    pub fn on_reply(&mut self, reply: Reply, local: Local) -> Step {
        self.continue_with(local, |attempt| {
            attempt.survey.note(reply, &attempt.task, attempt.is_overdue);
            attempt.ask_or_decide()
        })
    }

    /// `start` is `None` if the leader has not responded.
    pub fn on_leader_start(&mut self, start: Option<i64>, local: Local) -> Step {
        self.continue_with(local, |attempt| {
            let Some(start) = start else { return attempt.wait(Wait::Peers) };
            if start <= attempt.offset {
                return attempt.give_up_removed();
            }
            // Above the high watermark the local log may have diverged, which must not be hidden.
            match start.min(local.high_watermark) {
                committed if committed > attempt.offset => Step::RaiseLogStart(committed),
                _ => attempt.wait(Wait::HighWatermark),
            }
        })
    }

    pub fn on_written(&mut self, progress: Progress, local: Local) -> Step {
        if let Some(attempt) = &mut self.attempt {
            attempt.has_written |= progress.next_offset > attempt.offset;
            attempt.offset = progress.next_offset;
        }
        self.continue_with(local, |attempt| {
            if progress.is_full || attempt.offset >= attempt.task.range.offsets.end {
                return Step::Finish;
            }
            attempt.survey = Survey::default();
            attempt.ask_or_decide()
        })
    }

    /// The local disk has failed the attempt, which is no delay of the peers.
    pub fn on_write_error(&mut self, now_ms: i64) {
        self.attempt = None;
        self.since_ms = now_ms;
    }

    /// Lets the attempt decide, unless the replica's state has overtaken it.
    fn continue_with(&mut self, local: Local, decide: impl FnOnce(&mut Attempt) -> Step) -> Step {
        let is_current = |attempt: &Attempt| {
            attempt.leader_epoch == local.leader_epoch && attempt.offset >= local.log_start_offset
        };
        let Some(attempt) = self.attempt.as_mut().filter(|it| is_current(it)) else {
            self.attempt = None;
            return Step::StartAgain;
        };
        let step = decide(attempt);
        // An overdue refill stays so from segment to segment, or each would wait for the timeout.
        let restarts_timeout = match step {
            Step::Finish => !attempt.is_overdue,
            Step::Wait(Wait::HighWatermark | Wait::Overdue { .. }) | Step::AbandonRepair { .. } => {
                true
            }
            _ => false,
        };
        if restarts_timeout {
            self.since_ms = local.now_ms;
        }
        step
    }
}

impl Attempt {
    fn ask_or_decide(&mut self) -> Step {
        let offset = self.offset;
        match self.survey.verdict(&self.task, offset) {
            Verdict::Ask { broker, reader } => Step::Fetch { broker, offset, reader },
            Verdict::Offered { broker } => Step::Append { broker },
            Verdict::NoRecords => {
                Step::GiveUp(GiveUp { end: self.task.range.offsets.end, is_removed: false })
            }
            // A leader raises its log start before its followers do, so its own is the proof.
            Verdict::Removed if self.task.leader == self.task.local_id => self.give_up_removed(),
            Verdict::Removed if self.task.leader >= 0 => {
                Step::ListLeaderStart { leader: self.task.leader }
            }
            Verdict::Lost => self.wait(Wait::Lost { offset }),
            Verdict::Uncommitted => self.wait(Wait::HighWatermark),
            Verdict::OtherUnavailable if self.is_overdue => match self.task.range.cause {
                Cause::Repair { source } => Step::AbandonRepair { source },
                Cause::Loss | Cause::Restore => self.wait(Wait::Overdue { offset }),
            },
            Verdict::Removed | Verdict::InSyncUnavailable | Verdict::OtherUnavailable => {
                self.wait(Wait::Peers)
            }
        }
    }

    fn give_up_removed(&self) -> Step {
        Step::GiveUp(GiveUp { end: self.survey.next_offered(&self.task), is_removed: true })
    }

    /// Keeps what has arrived, if that is possible. The rest stays missing.
    fn wait(&self, reason: Wait) -> Step {
        if self.has_written && !self.task.replaces_records {
            Step::Finish
        } else {
            Step::Wait(reason)
        }
    }
}

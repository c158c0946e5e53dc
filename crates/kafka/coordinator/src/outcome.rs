//! What a shard decides.

use crate::shard::Shard;

/// Names a request that is answered later. The driver never uses a token twice for one shard.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Token(pub u64);

/// What one event leads to.
pub struct Outcome<S: Shard> {
    /// Records to append. The driver replays them into the shard at the offsets that they get.
    pub records: Vec<S::Record>,
    /// The records may be spread over several batches. Otherwise all of them are written, or none.
    pub divisible: bool,
    /// The answer to the request; timers have none.
    pub answer: Option<Answer<S::Response>>,
    /// What to do at once, even if the records cannot be written.
    pub commands: Vec<Command<S>>,
    /// The driver gives it to [`Shard::written`] when the records are committed or have failed.
    /// Only an outcome with records may have it.
    pub after_write: Option<S::AfterWrite>,
}

/// When a request is answered.
#[derive(Debug, PartialEq, Eq)]
pub enum Answer<R> {
    /// At once.
    Now(R),
    /// When everything that was written so far is committed, the records of this outcome included.
    /// If that fails, the request fails.
    Committed(R),
    /// By a [`Command::Reply`] of a later outcome.
    Later,
}

/// Something to do that needs no record.
pub enum Command<S: Shard> {
    /// Answers a request whose answer was [`Answer::Later`]. Each one is answered once.
    Reply {
        /// The request.
        to: Token,
        /// Its answer.
        response: S::Response,
    },
    /// Starts a timer, in place of one of the same name.
    Schedule {
        /// The name, which [`Shard::expire`] gets.
        timer: S::Timer,
        /// Milliseconds from now.
        after_ms: i64,
    },
    /// Stops a timer, if it runs.
    Cancel {
        /// The name.
        timer: S::Timer,
    },
    /// Has work done outside of the shard. A later request tells the shard how it ended.
    Perform(S::Effect),
}

impl<S: Shard> Default for Outcome<S> {
    fn default() -> Self {
        Self {
            records: Vec::new(),
            divisible: false,
            answer: None,
            commands: Vec::new(),
            after_write: None,
        }
    }
}

impl<S: Shard> Outcome<S> {
    /// Answers the request at once.
    pub fn answer(&mut self, response: S::Response) {
        self.answer = Some(Answer::Now(response));
    }

    /// Answers the request when everything that was written so far is committed.
    pub fn answer_committed(&mut self, response: S::Response) {
        self.answer = Some(Answer::Committed(response));
    }

    /// Leaves the answer to a later [`reply`](Self::reply).
    pub fn answer_later(&mut self) {
        self.answer = Some(Answer::Later);
    }

    /// Answers an earlier request.
    pub fn reply(&mut self, to: Token, response: S::Response) {
        self.commands.push(Command::Reply { to, response });
    }

    /// Starts a timer, in place of one of the same name.
    pub fn schedule(&mut self, timer: S::Timer, after_ms: i64) {
        self.commands.push(Command::Schedule { timer, after_ms });
    }

    /// Stops a timer, if it runs.
    pub fn cancel(&mut self, timer: S::Timer) {
        self.commands.push(Command::Cancel { timer });
    }

    /// Has work done outside of the shard.
    pub fn perform(&mut self, effect: S::Effect) {
        self.commands.push(Command::Perform(effect));
    }
}

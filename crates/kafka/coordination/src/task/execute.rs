//! Executes the shard's outcomes.

use std::time::Duration;

use coordinator::{Answer, Command, Error, Outcome, Shard, StoredRecord, Token};

use env::Instant;

use super::batch::Encoded;
use super::uncommitted::{Event, Reply};
use super::{ActiveShard, Decision};
use crate::log::LogError;
use crate::message::{InTransaction, Message, Origin};
use crate::reply::ReplyTo;
use crate::settings::Linger;

/// A timer whose records could not be written fires again after this time, as in Apache Kafka.
const FIRE_AGAIN_AFTER: Duration = Duration::from_millis(500);

impl<S: Shard> ActiveShard<S> {
    pub(super) fn handle(&mut self, message: Message<S>) {
        match message {
            Message::Request { request, transaction, reply_to } => {
                self.handle_request(*request, transaction.map(|it| *it), reply_to);
            }
            Message::EndTransaction { end, reply_to } => {
                self.end_transaction(&end, reply_to);
                self.carry_out_all();
            }
        }
    }

    fn handle_request(
        &mut self,
        request: S::Request,
        transaction: Option<InTransaction>,
        reply_to: ReplyTo<S::Response>,
    ) {
        if self.is_out_of_step {
            // Dropping `reply_to` fails the request with `NotCoordinator`.
            return;
        }
        if self.unanswered() >= self.context.common.settings.unanswered_max {
            let _ = reply_to.send(Err(Error::CoordinatorNotAvailable));
            return;
        }
        let token = Token(self.next_token);
        self.next_token += 1;
        let outcome = self.shard.handle(request, token, self.now_ms());
        let request = Some((token, reply_to));
        self.carry_out(Decision { outcome, request, transaction, timer: None });
    }

    /// Fires the expired timers.
    pub(super) fn expire(&mut self) {
        let now = self.context.common.env.now();
        while let Some(timer) = self.timers.pop_due(now) {
            let outcome = self.shard.expire(&timer, self.now_ms());
            self.carry_out(Decision { timer: Some(timer), ..Decision::unasked(outcome) });
        }
        while let Some(event) = self.uncommitted.pop_late(now) {
            let decision = self.fail(event, Error::from(&LogError::TimedOut));
            self.decisions.extend(decision);
        }
        self.carry_out_all();
    }

    /// Executes an outcome, and those that follow from it.
    pub(super) fn carry_out(&mut self, decision: Decision<S>) {
        self.decisions.push_back(decision);
        self.carry_out_all();
    }

    pub(super) fn carry_out_all(&mut self) {
        while let Some(decision) = self.decisions.pop_front() {
            self.carry_out_one(decision);
        }
    }

    fn carry_out_one(&mut self, decision: Decision<S>) {
        let Decision { outcome, request, transaction, timer } = decision;
        let Outcome { records, divisible, answer, commands, after_write } = outcome;
        let fire_again_at = self.context.common.env.now() + FIRE_AGAIN_AFTER;
        let timers = timer.map(|timer| (timer, fire_again_at)).into_iter().collect();
        let mut event = Event { reply: None, after_write, timers };
        match (answer, request) {
            (Some(Answer::Now(response)), Some((_, reply_to))) => {
                let _ = reply_to.send(Ok(response));
            }
            (Some(Answer::Committed(response)), Some((_, reply_to))) => {
                event.reply = Some(Reply::Response(reply_to, response));
            }
            (Some(Answer::Later), Some((token, reply_to))) => {
                self.answered_later.insert(token, reply_to);
            }
            (None, _) | (Some(_), None) => {}
        }
        // One of the commands may respond to the request that was just deferred.
        for command in commands {
            event.timers.extend(self.command(command));
        }
        if records.is_empty() {
            event.timers.clear();
            self.wait_for_earlier(event);
            return;
        }
        let encoded = self.encode(records);
        match encoded.and_then(|records| self.write(records, divisible, transaction)) {
            Ok(()) => self.wait_for_batch(event),
            Err(error) => {
                let decision = self.fail(event, error);
                self.decisions.extend(decision);
            }
        }
        let linger = self.context.common.settings.linger;
        if transaction.is_some() || linger == Linger::For(Duration::ZERO) {
            // A failure is reported to the batch's events.
            let _ = self.append_batch();
        }
    }

    /// Executes a command. Returns the timer that it cancelled.
    fn command(&mut self, command: Command<S>) -> Option<(S::Timer, Instant)> {
        match command {
            Command::Reply { to, response } => {
                if let Some(reply_to) = self.answered_later.remove(&to) {
                    let _ = reply_to.send(Ok(response));
                }
            }
            Command::Schedule { timer, after_ms } => {
                let after = Duration::from_millis(u64::try_from(after_ms).unwrap_or(0));
                self.timers.schedule(timer, self.context.common.env.now() + after);
            }
            Command::Cancel { timer } => {
                let at = self.timers.cancel(&timer)?;
                return Some((timer, at));
            }
            Command::Perform(effect) => {
                let (partition, leader_epoch) = (self.context.partition, self.context.leader_epoch);
                (self.context.common.perform)(Origin { partition, leader_epoch }, effect);
            }
        }
        None
    }

    fn encode(&self, records: Vec<S::Record>) -> Result<Vec<Encoded<S::Record>>, Error> {
        let encode = |record: S::Record| {
            let (key, value) = record.encode()?;
            Ok(Encoded { record, key, value })
        };
        let encoded: Result<_, coordinator::RecordError> =
            records.into_iter().map(encode).collect();
        encoded.map_err(|error| {
            let reason = error.to_string();
            tracing::warn!(shard = self.context.name, reason, "cannot write a coordinator record");
            Error::from(&LogError::Invalid(reason))
        })
    }

    /// An event without records waits for the records that it may have seen.
    fn wait_for_earlier(&mut self, event: Event<S>) {
        if self.batch.is_some() {
            self.wait_for_batch(event);
        } else if self.high_watermark < self.log_end_offset && event.reply.is_some() {
            self.uncommitted.push(self.log_end_offset, self.context.common.env.now(), event);
        } else {
            self.finish(event);
        }
    }

    fn wait_for_batch(&mut self, event: Event<S>) {
        if event.reply.is_none() && event.after_write.is_none() && event.timers.is_empty() {
            return;
        }
        if let Some(batch) = &mut self.batch {
            batch.events.push(event);
        }
    }

    /// Finishes an event whose records are committed.
    fn finish(&mut self, event: Event<S>) {
        if let Some(reply) = event.reply {
            reply.send(Ok(()));
        }
        if let Some(after_write) = event.after_write {
            let outcome = self.shard.written(after_write, Ok(()), self.now_ms());
            self.decisions.push_back(Decision::unasked(outcome));
        }
    }

    /// Fails an event, and returns the shard's resulting decision.
    pub(super) fn fail(&mut self, event: Event<S>, error: Error) -> Option<Decision<S>> {
        if let Some(reply) = event.reply {
            reply.send(Err(error));
        }
        for (timer, at) in event.timers {
            if !self.timers.is_running(&timer) {
                self.timers.schedule(timer, at);
            }
        }
        let outcome = self.shard.written(event.after_write?, Err(error), self.now_ms());
        Some(Decision::unasked(outcome))
    }

    /// Finishes the events that the high watermark has passed.
    pub(super) fn advance(&mut self, high_watermark: i64) {
        let high_watermark = high_watermark.min(self.log_end_offset);
        if high_watermark <= self.high_watermark {
            return;
        }
        self.high_watermark = high_watermark;
        self.shard.committed(high_watermark);
        while let Some(event) = self.uncommitted.pop_committed(high_watermark) {
            self.finish(event);
        }
    }
}

//! Timeouts of transactions, expiration of transactional ids, and recovery after a crash
//! (kafka-semantics 149 to 151).

use wire::Str;

use crate::effect::Effect;
use crate::record::Record;
use crate::request::{ProducerIdAllocated, Response, TimeOut};
use crate::state::{Context, State};
use crate::transaction::{Status, Transaction};

impl State {
    /// Continues transactions that were not finished when the shard was loaded.
    pub(crate) fn loaded(&mut self, ctx: &mut Context<'_>) {
        for connections in self.transactions.values_mut().filter_map(|it| it.connections.as_mut()) {
            connections.forget_commit();
        }
        for transactional_id in self.ids(|transaction| transaction.status.is_prepared()) {
            self.begin_ending(&transactional_id, ctx);
        }
        // Whether these go on is open until their record is committed: it may still be lost.
        Self::resume_later(&self.uncommitted_ids(), ctx);
        if self.has_ongoing() {
            self.watch_timeouts(ctx);
        }
        if !self.transactions.is_empty() {
            self.watch_expiration(ctx);
        }
    }

    /// Aborts transactions that take too long.
    pub(crate) fn abort_timed_out(&mut self, ctx: &mut Context<'_>) {
        self.scheduled.abort_timed_out_fired();
        let now_ms = ctx.now_ms;
        for transactional_id in self.ids(|transaction| transaction.is_timed_out(now_ms)) {
            self.abort(&transactional_id, None, ctx);
        }
        if self.has_ongoing() {
            self.watch_timeouts(ctx);
        }
    }

    /// Whether a transaction is open, or may be: the record of a change can still be lost.
    fn has_ongoing(&self) -> bool {
        self.transactions.values().any(|entry| {
            let is_ongoing = |it: &Transaction| it.status == Status::Ongoing;
            entry.next.is_some() || entry.current.as_ref().is_some_and(is_ongoing)
        })
    }

    /// Aborts a transaction that timed out, with the new producer id.
    pub(crate) fn abort_with_producer_id(
        &mut self,
        request: &ProducerIdAllocated,
        ctx: &mut Context<'_>,
    ) {
        self.abort(&request.transactional_id, Some(request.producer_id), ctx);
    }

    pub(crate) fn time_out(&mut self, request: &TimeOut, ctx: &mut Context<'_>) {
        let current = self.settled(&request.transactional_id).ok().flatten();
        let Some(current) = current.filter(|it| it.status == Status::Ongoing) else {
            return ctx.out.answer(Response::TimeOut(false));
        };
        let next_producer_id = self.rotates(current).then_some(request.new_producer_id);
        let next = current.fence(self.version, next_producer_id, ctx.now_ms);
        self.write(&request.transactional_id, next, ctx);
        ctx.out.answer_committed(Response::TimeOut(true));
    }

    /// Whether fencing the producer needs a new producer id.
    fn rotates(&self, current: &Transaction) -> bool {
        self.version.bumps_epoch() && current.is_epoch_exhausted()
    }

    fn abort(
        &mut self,
        transactional_id: &Str,
        new_producer_id: Option<i64>,
        ctx: &mut Context<'_>,
    ) {
        let Ok(Some(current)) = self.settled(transactional_id) else { return };
        if !current.is_timed_out(ctx.now_ms) {
            return;
        }
        let rotates = self.rotates(current);
        if rotates && new_producer_id.is_none() {
            let transactional_id = transactional_id.clone();
            ctx.out.perform(Effect::AllocateProducerId { transactional_id });
            return;
        }
        let next_producer_id = new_producer_id.filter(|_| rotates);
        let next = current.fence(self.version, next_producer_id, ctx.now_ms);
        self.write(transactional_id, next, ctx);
    }

    /// Removes transactional ids that were not used for long.
    pub(crate) fn remove_expired(&mut self, ctx: &mut Context<'_>) {
        self.scheduled.remove_expired_fired();
        let (expiration_ms, now_ms) = (ctx.settings.expiration_ms, ctx.now_ms);
        for transactional_id in self.ids(|it| it.is_expired(expiration_ms, now_ms)) {
            let version = self.version;
            ctx.go_on_with(&transactional_id);
            ctx.out.records.push(Record { transactional_id, value: None, version });
        }
        if !self.transactions.is_empty() {
            self.watch_expiration(ctx);
        }
    }

    /// The selected transactional ids without a running change.
    fn ids(&self, selects: impl Fn(&Transaction) -> bool) -> Vec<Str> {
        let ids = self.transactions.iter().filter(|(_, entry)| {
            entry.next.is_none() && entry.current.as_ref().is_some_and(&selects)
        });
        ids.map(|(transactional_id, _)| transactional_id.clone()).collect()
    }
}

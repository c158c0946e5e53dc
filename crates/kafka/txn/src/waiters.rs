//! Requests that wait until a transactional id has no running change.

use std::collections::{BTreeMap, VecDeque};

use coordinator::{Outcome, Token};
use wire::Str;

use crate::request::{AwaitSettled, Response};
use crate::shard::Shard;
use crate::state::State;

/// The most requests that wait for one transactional id. A producer sends one at a time, and may
/// have given up older ones.
const WAITING_MAX: usize = 8;

/// Waiting requests by transactional id, oldest first.
#[derive(Debug, Default)]
pub(crate) struct Waiters(BTreeMap<Str, VecDeque<Token>>);

impl State {
    pub(crate) fn await_settled(
        &mut self,
        request: &AwaitSettled,
        token: Token,
        out: &mut Outcome<Shard>,
    ) {
        let transactional_id = &request.transactional_id;
        if !self.is_changing(transactional_id) {
            out.answer(Response::AwaitSettled(true));
            return;
        }
        let tokens = match self.waiters.0.get_mut(transactional_id) {
            Some(tokens) => tokens,
            None => self.waiters.0.entry(transactional_id.detach()).or_default(),
        };
        tokens.push_back(token);
        if tokens.len() > WAITING_MAX
            && let Some(oldest) = tokens.pop_front()
        {
            out.reply(oldest, Response::AwaitSettled(false));
        }
        out.answer_later();
    }

    /// Answers the waiting requests of a transactional id without a running change.
    pub(crate) fn release(&mut self, transactional_id: &Str, out: &mut Outcome<Shard>) {
        if self.waiters.0.is_empty() || self.is_changing(transactional_id) {
            return;
        }
        for token in self.waiters.0.remove(transactional_id).into_iter().flatten() {
            out.reply(token, Response::AwaitSettled(true));
        }
    }
}

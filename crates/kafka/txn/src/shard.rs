//! The transaction coordinator of one partition of `__transaction_state`.

use coordinator::{Error as WriteError, Outcome, Token};

use crate::effect::{AfterWrite, Effect, Timer};
use crate::record::Record;
use crate::request::{Request, Response};
use crate::settings::Settings;
use crate::state::{Context, State};
use crate::version::TransactionVersion;

/// The internal topic of transaction coordinators.
pub const TRANSACTION_TOPIC: &str = system_topics::TRANSACTION_STATE;

/// The transaction coordinator of one partition of `__transaction_state`.
///
/// A transactional id changes one step at a time: until the record of a step is committed all other
/// changes are refused, and readers see what was before it.
#[derive(Debug)]
pub struct Shard {
    settings: Settings,
    state: State,
}

impl coordinator::Shard for Shard {
    const TOPIC: &'static str = TRANSACTION_TOPIC;
    type Settings = Settings;
    /// The cluster's `transaction.version`.
    type Cluster = TransactionVersion;
    type Request = Request;
    type Response = Response;
    type Record = Record;
    type Timer = Timer;
    type AfterWrite = AfterWrite;
    type Effect = Effect;

    fn new(settings: Settings, version: TransactionVersion) -> Self {
        Self { settings, state: State::new(version) }
    }

    fn set_cluster(&mut self, version: TransactionVersion) {
        self.state.version = version;
    }

    fn refusal(request: &Request, settings: &Settings) -> Option<Response> {
        request.refusal(settings)
    }

    /// Only a list looks at every transactional id.
    fn is_quick(&self, request: &Request) -> bool {
        !matches!(request, Request::ListTransactions(_))
    }

    fn replay(&mut self, offset: i64, _: Option<i64>, record: Record, _: i64) {
        self.state.replay(offset, record);
    }

    fn committed(&mut self, high_watermark: i64) {
        self.state.commit(high_watermark);
    }

    fn revert(&mut self, offset: i64) {
        self.state.revert(offset);
    }

    /// Goes on with transactions that were being ended (kafka-semantics 149).
    fn loaded(&mut self, now_ms: i64) -> Outcome<Self> {
        self.ctx(now_ms, |state, ctx| state.loaded(ctx))
    }

    fn handle(&mut self, request: Request, token: Token, now_ms: i64) -> Outcome<Self> {
        let refusal = request.refusal(&self.settings);
        self.ctx(now_ms, |state, ctx| match refusal {
            Some(response) => ctx.out.answer(response),
            None => handle(state, request, token, ctx),
        })
    }

    fn expire(&mut self, timer: &Timer, now_ms: i64) -> Outcome<Self> {
        self.ctx(now_ms, |state, ctx| match timer {
            Timer::AbortTimedOut => state.abort_timed_out(ctx),
            Timer::RemoveExpired => state.remove_expired(ctx),
            Timer::Resume { transactional_id } => state.resume(transactional_id, ctx),
        })
    }

    fn written(
        &mut self,
        after: AfterWrite,
        result: Result<(), WriteError>,
        now_ms: i64,
    ) -> Outcome<Self> {
        self.ctx(now_ms, |state, ctx| match result {
            Ok(()) => state.written(&after.transactional_ids, ctx),
            Err(_) => State::resume_later(&after.transactional_ids, ctx),
        })
    }
}

impl Shard {
    fn ctx(
        &mut self,
        now_ms: i64,
        event: impl FnOnce(&mut State, &mut Context<'_>),
    ) -> Outcome<Self> {
        // Each record is about another transactional id.
        let mut out = Outcome { divisible: true, ..Outcome::default() };
        event(&mut self.state, &mut Context { settings: &self.settings, now_ms, out: &mut out });
        out
    }
}

fn handle(state: &mut State, request: Request, token: Token, ctx: &mut Context<'_>) {
    match request {
        Request::InitProducerId(request) => state.init(&request, ctx),
        Request::AddPartitions(request) => state.add(request, ctx),
        Request::EndTxn(request) => state.end(&request, ctx),
        Request::VerifyPartitions(request) => {
            ctx.out.answer(Response::VerifyPartitions(state.verify(request)));
        }
        Request::DescribeTransaction(request) => {
            ctx.out.answer(Response::DescribeTransaction(state.describe(&request)));
        }
        Request::ListTransactions(request) => {
            ctx.out.answer(Response::ListTransactions(state.list(&request, ctx.now_ms)));
        }
        Request::AwaitSettled(request) => state.await_settled(&request, token, ctx.out),
        Request::MarkersWritten(request) => {
            state.markers_written(request, ctx);
            ctx.out.answer(Response::MarkersWritten(()));
        }
        Request::ProducerIdAllocated(request) => {
            state.abort_with_producer_id(&request, ctx);
            ctx.out.answer(Response::ProducerIdAllocated(()));
        }
        Request::TimeOut(request) => state.time_out(&request, ctx),
        Request::VersionChanged(request) => {
            state.version = request.0;
            ctx.out.answer(Response::VersionChanged(()));
        }
    }
}

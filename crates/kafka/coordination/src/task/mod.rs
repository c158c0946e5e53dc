//! The task of one shard, and the shard while it serves.
//!
//! The task loads the log. After that, requests and timers are served one after the other, by the
//! task or by the calling threads. Records of several events share a batch; responses that need
//! them wait until the high watermark has passed them.

mod batch;
mod execute;
mod load;
mod uncommitted;
mod wait;

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use coordinator::{Outcome, Shard, Token};
use tokio::sync::mpsc;

use self::batch::OpenBatch;
use self::load::LoadError;
use self::uncommitted::Uncommitted;
use self::wait::WakeUp;
use crate::driver::Common;
use crate::inbox::Inbox;
use crate::log::{LogError, ShardLog};
use crate::message::{InTransaction, Message};
use crate::reply::ReplyTo;
use crate::standby::Standby;
use crate::status::{SharedStatus, Status};
use crate::timers::Timers;

/// The dependencies of a shard's task.
pub(crate) struct Context<S: Shard> {
    pub(crate) common: Arc<Common<S>>,
    /// The shard's name in logs, such as `__consumer_offsets-3`.
    pub(crate) name: String,
    pub(crate) partition: i32,
    pub(crate) leader_epoch: i32,
    pub(crate) log: Arc<dyn ShardLog>,
    pub(crate) status: Arc<SharedStatus>,
}

/// Why a shard stopped serving.
enum Stop {
    /// The in-memory state has diverged from the log: the shard must be reloaded.
    OutOfStep,
    /// Leadership has moved, or the log has failed.
    Lost(LogError),
}

/// A loaded shard that serves requests.
pub(crate) struct ActiveShard<S: Shard> {
    context: Context<S>,
    shard: S,
    timers: Timers<S::Timer>,
    /// Requests with a deferred response. The map is ordered to keep simulations deterministic.
    answered_later: BTreeMap<Token, ReplyTo<S::Response>>,
    next_token: u64,
    /// Outcomes that are not executed yet.
    decisions: VecDeque<Decision<S>>,
    batch: Option<OpenBatch<S>>,
    uncommitted: Uncommitted<S>,
    /// The offset that the next record gets once the open batch is appended.
    log_end_offset: i64,
    high_watermark: i64,
    /// What the task is waiting for.
    wake_up: WakeUp,
    /// An append showed that the in-memory state has diverged from the log.
    is_out_of_step: bool,
}

/// An outcome to execute.
struct Decision<S: Shard> {
    outcome: Outcome<S>,
    /// The request that the outcome responds to.
    request: Option<(Token, ReplyTo<S::Response>)>,
    /// The transaction that its records are part of.
    transaction: Option<InTransaction>,
    /// The timer that produced the outcome.
    timer: Option<S::Timer>,
}

impl<S: Shard> Decision<S> {
    /// An outcome that follows from no request.
    fn unasked(outcome: Outcome<S>) -> Self {
        Self { outcome, request: None, transaction: None, timer: None }
    }
}

/// Runs the shard until this broker loses leadership.
pub(crate) async fn run<S: Shard>(
    mut context: Context<S>,
    mut standby: Option<Arc<Standby<S>>>,
    inbox: Arc<Inbox<S>>,
    mut queue: mpsc::Receiver<Message<S>>,
) {
    loop {
        context.status.set(Status::NOTHING_LOADED);
        let began = context.common.env.now();
        let shard = match load::load(&context, standby.take()).await {
            Ok(shard) => shard,
            Err(LoadError::Moved) => {
                tracing::info!(
                    shard = context.name,
                    "lost leadership while loading the coordinator shard"
                );
                break;
            }
            Err(LoadError::Broken(reason)) => {
                tracing::error!(shard = context.name, reason, "cannot load the coordinator shard");
                break;
            }
        };
        context.common.count_load(began);
        let (env, log) = (context.common.env.clone(), Arc::clone(&context.log));
        let status = Arc::clone(&context.status);
        let mut active = ActiveShard::new(context, shard);
        active.begin();
        *inbox.shard() = Some(active);
        status.set(Status::Active);
        let stop = wait::serve(&env, &*log, &inbox, &mut queue).await;
        let Some(active) = inbox.shard().take() else { return };
        context = active.context;
        match stop {
            Stop::Lost(error) => {
                tracing::info!(
                    shard = context.name,
                    %error,
                    "unloading the coordinator shard: its log is no longer writable"
                );
                break;
            }
            Stop::OutOfStep => {
                tracing::error!(
                    shard = context.name,
                    "the coordinator shard is out of sync with its log; reloading"
                );
            }
        }
    }
    context.status.set(Status::Failed);
}

impl<S: Shard> ActiveShard<S> {
    fn new(context: Context<S>, shard: S) -> Self {
        let log_end_offset = context.log.log_end_offset();
        Self {
            high_watermark: context.log.high_watermark().min(log_end_offset),
            uncommitted: Uncommitted::new(context.common.settings.write_timeout),
            context,
            shard,
            timers: Timers::new(),
            answered_later: BTreeMap::new(),
            next_token: 0,
            decisions: VecDeque::new(),
            batch: None,
            log_end_offset,
            wake_up: WakeUp::default(),
            is_out_of_step: false,
        }
    }

    fn now_ms(&self) -> i64 {
        self.context
            .log
            .corrected_wall_ms()
            .unwrap_or_else(|| self.context.common.env.clock().wall_ms())
    }

    /// The number of in-flight requests, in all stages.
    fn unanswered(&self) -> usize {
        self.answered_later.len()
            + self.uncommitted.len()
            + self.batch.as_ref().map_or(0, |batch| batch.events.len())
    }
}

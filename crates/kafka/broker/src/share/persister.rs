//! The client for share coordinators, local or remote.

use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use coordinator::Call;
use env::Backoff;
use share::ShareKey;
use share::coordinator::{Error, SHARE_TOPIC, Shard};
use wire::{ErrorCode, Str};

use super::state::{StateRefusal, refused};
use crate::auto_create::AutoCreation;
use crate::error_map;
use crate::other_brokers::RemoteRequest;
use crate::state::Broker;

/// The retry limit for unavailable coordinators.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Attempts {
    count: u32,
}

impl Attempts {
    /// About 15 s: enough for a coordinator failover, even without a controlled shutdown.
    pub(crate) const LONG: Self = Self { count: 19 };
    /// About 350 ms.
    pub(crate) const SHORT: Self = Self { count: 4 };
}

/// The initial retry backoff; doubles with each attempt.
const PAUSE_MIN: Duration = Duration::from_millis(50);
const PAUSE_MAX: Duration = Duration::from_secs(1);

/// Calls the coordinators of share partitions concurrently, retrying the unavailable ones.
pub(crate) async fn ask_coordinators<C, A>(
    broker: &Arc<Broker>,
    keys: Vec<ShareKey>,
    call: impl Fn(&ShareKey) -> C,
    attempts: Attempts,
) -> Vec<(ShareKey, Result<A, StateRefusal>)>
where
    C: Call<Shard = Shard, Answer = Result<A, Error>>
        + RemoteRequest<Answer = Result<A, StateRefusal>>,
    A: Send + 'static,
{
    let (mut results, mut left) = (Vec::with_capacity(keys.len()), keys);
    let mut backoff = Backoff::new(PAUSE_MIN, PAUSE_MAX);
    for attempt in 1.. {
        let asked: Vec<_> = left
            .drain(..)
            .map(|key| {
                let answer = ask(broker, &key, call(&key));
                (key, answer)
            })
            .collect();
        for (key, answer) in asked {
            match answer.await {
                Err((code, _)) if is_temporary(code) && attempt < attempts.count => {
                    left.push(key);
                }
                answer => results.push((key, answer)),
            }
        }
        if left.is_empty() {
            break;
        }
        if broker.image().topics.by_name(SHARE_TOPIC).is_none() {
            AutoCreation::start(broker, &[Str::from_static(SHARE_TOPIC)]);
        }
        broker.env.sleep(backoff.next(broker.env.random())).await;
    }
    results
}

/// Whether the error is retriable: the coordinator may be elected or loaded by the next attempt.
fn is_temporary(code: ErrorCode) -> bool {
    matches!(
        code,
        ErrorCode::NotCoordinator
            | ErrorCode::CoordinatorLoadInProgress
            | ErrorCode::CoordinatorNotAvailable
            | ErrorCode::NetworkException
    )
}

type Answer<A> = Pin<Box<dyn Future<Output = Result<A, StateRefusal>> + Send>>;

/// Calls a share partition's coordinator, without retries.
fn ask<C, A>(broker: &Arc<Broker>, key: &ShareKey, call: C) -> Answer<A>
where
    C: Call<Shard = Shard, Answer = Result<A, Error>>
        + RemoteRequest<Answer = Result<A, StateRefusal>>,
    A: Send + 'static,
{
    let no_answer = |code: ErrorCode| (code, Str::from(code.text()));
    let key = key.coordinator_key();
    let index = broker.share_states.partition_for(&key);
    let image = broker.image();
    let partition = image.topics.partition(SHARE_TOPIC, index);
    match partition.filter(|partition| partition.has_leader()) {
        Some(partition) if partition.leader != broker.node_id => {
            let answer = broker.ask_broker(partition.leader, call);
            Box::pin(async move { answer.await.map_err(no_answer)? })
        }
        _ => {
            let answer = broker.share_states.call(&key, call);
            Box::pin(async move {
                let answer = answer.await;
                answer.map_err(error_map::coordination).map_err(no_answer)?.map_err(refused)
            })
        }
    }
}

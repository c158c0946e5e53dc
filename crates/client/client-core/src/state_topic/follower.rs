//! A task that replays a state topic and then applies each new record.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use env::{Env, Task};
use tokio::sync::{Notify, watch};
use wire::Str;

use super::{Offsets, StateTopic};
use crate::connection::within;
use crate::{ConsumedRecord, Consumer, ConsumerConfig, Error, Isolation};

/// Transaction markers move the position without ending a poll. So while a caller waits for a
/// position in a transactional topic, polls are this short.
const WAITED_POLL_TIMEOUT: Duration = Duration::from_millis(20);

/// How a topic is followed.
pub struct Follow {
    /// The name of the task.
    pub task: &'static str,
    pub partitions: Vec<i32>,
    /// Isolation level and fetch sizes.
    pub consumer: ConsumerConfig,
    pub poll_timeout: Duration,
    /// The delay after a failed poll.
    pub retry_delay: Duration,
}

/// Follows a topic until it is dropped.
pub struct Follower {
    env: Env,
    /// The offsets after the last applied records.
    positions: watch::Receiver<Offsets>,
    waiters: Arc<Waiters>,
    task: Task<()>,
}

#[derive(Default)]
struct Waiters {
    count: AtomicUsize,
    added: Notify,
}

struct Waiter<'a>(&'a Waiters);

impl Drop for Waiter<'_> {
    fn drop(&mut self) {
        self.0.count.fetch_sub(1, Ordering::AcqRel);
    }
}

type Apply = Box<dyn FnMut(Result<Vec<ConsumedRecord>, Error>) + Send>;

impl Follower {
    /// Starts at the beginning of the topic. `apply` gets the records of each poll in order, or
    /// the error of a poll, which is then retried.
    pub fn start(topic: &StateTopic, follow: Follow, apply: Apply) -> Self {
        let env = topic.cluster.env().clone();
        // A broker responds in order, so a long poll needs a connection of its own.
        let own = topic.cluster.separate();
        let consumer = topic.consumer(&own, &follow.partitions, follow.consumer.clone());
        let (sender, positions) = watch::channel(Offsets::new());
        let waiters = Arc::new(Waiters::default());
        let name = follow.task;
        let reader = Reader {
            env: env.clone(),
            topic: topic.name.clone(),
            follow,
            consumer,
            positions: sender,
            waiters: Arc::clone(&waiters),
        };
        let task = env.spawn(name, reader.run(apply));
        Self { env, positions, waiters, task }
    }

    /// Waits until every record below `ends` is applied. Returns false after `timeout`.
    pub async fn reach(&self, ends: &Offsets, timeout: Duration) -> bool {
        self.waiters.count.fetch_add(1, Ordering::AcqRel);
        let _waiter = Waiter(&self.waiters);
        self.waiters.added.notify_one();
        let mut positions = self.positions.clone();
        let is_there = |positions: &Offsets| {
            ends.iter().all(|(index, end)| positions.get(index).copied().unwrap_or(0) >= *end)
        };
        let reached = async { positions.wait_for(is_there).await.is_ok() };
        within(&self.env, timeout, reached).await == Some(true)
    }
}

impl Drop for Follower {
    fn drop(&mut self) {
        self.task.abort();
    }
}

struct Reader {
    env: Env,
    topic: Str,
    follow: Follow,
    consumer: Consumer,
    positions: watch::Sender<Offsets>,
    waiters: Arc<Waiters>,
}

impl Reader {
    async fn run(mut self, mut apply: Apply) {
        let is_transactional = self.follow.consumer.isolation == Isolation::ReadCommitted;
        loop {
            let is_waited_for = is_transactional && self.waiters.count.load(Ordering::Acquire) > 0;
            let timeout =
                if is_waited_for { WAITED_POLL_TIMEOUT } else { self.follow.poll_timeout };
            let polled = tokio::select! {
                biased;
                () = self.waiters.added.notified(), if is_transactional => continue,
                polled = self.consumer.poll(timeout) => polled,
            };
            let has_failed = polled.is_err();
            if !polled.as_ref().is_ok_and(Vec::is_empty) {
                apply(polled);
            }
            if has_failed {
                self.env.sleep(self.follow.retry_delay).await;
                continue;
            }
            let positions = self.follow.partitions.iter().map(|index| {
                (*index, self.consumer.position(&(self.topic.clone(), *index)).unwrap_or_default())
            });
            let positions: Offsets = positions.collect();
            if *self.positions.borrow() != positions {
                self.positions.send_replace(positions);
            }
        }
    }
}

//! A task that replays a state topic and then applies each new record.

use std::time::Duration;

use env::{Env, Task};
use sorting::CollectMap as _;
use tokio::sync::watch;
use wire::Str;

use super::{Offsets, StateTopic};
use crate::connection::within;
use crate::{ConsumedRecord, Consumer, ConsumerConfig, Error};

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
    task: Task<()>,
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
        let name = follow.task;
        let reader = Reader {
            env: env.clone(),
            topic: topic.name.clone(),
            follow,
            consumer,
            positions: sender,
        };
        let task = env.spawn(name, reader.run(apply));
        Self { env, positions, task }
    }

    /// Waits until every record below `ends` is applied. Returns false after `timeout`.
    pub async fn reach(&self, ends: &Offsets, timeout: Duration) -> bool {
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
}

impl Reader {
    async fn run(mut self, mut apply: Apply) {
        loop {
            let polled = self.consumer.poll_progress(self.follow.poll_timeout).await;
            let has_failed = polled.is_err();
            if !polled.as_ref().is_ok_and(Vec::is_empty) {
                apply(polled);
            }
            let positions = self.follow.partitions.iter().map(|index| {
                (*index, self.consumer.position(&(self.topic.clone(), *index)).unwrap_or_default())
            });
            let positions: Offsets = positions.collect_map();
            if *self.positions.borrow() != positions {
                self.positions.send_replace(positions);
            }
            if has_failed {
                self.env.sleep(self.follow.retry_delay).await;
            }
        }
    }
}

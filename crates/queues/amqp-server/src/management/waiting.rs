//! Counts the delayed messages of each exchange, and the postponed dead letters of each queue.
//!
//! They share one topic, whose leader knows only their sum. So a node that is asked reads the topic,
//! and keeps the due times. A later request reads only the new records.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use client_core::{ConsumedRecord, Error, ErrorCode, StateTopic, Str};
use parking_lot::Mutex;
use sorting::CollectMap as _;
use wire::Uuid;

use crate::node::Node;
use crate::{dead_letters, delayed, relay};

/// A request goes without the numbers after this time, while the topic is still being read.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(3);
/// Reading pauses after this time, until the next request.
const READ_TIMEOUT: Duration = Duration::from_secs(60);
/// The due times of a topic that nobody has asked about for this long are dropped.
const UNUSED_MS_MAX: i64 = 3_600_000;
/// A due time is rounded down by at most this fraction of its delay. That bounds the memory of a
/// holder, however many messages it has.
const PRECISION: i64 = 1_000;
/// Beyond this many holders, only exchanges that exist are added: a tenant can write any header.
const HOLDERS_MAX: usize = 1_000;

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Holder {
    /// The virtual host and the name.
    Exchange(Str, Str),
    Queue(Uuid),
}

pub(super) type Counts = BTreeMap<Holder, i64>;
type SharedIndex = Arc<tokio::sync::Mutex<Index>>;

/// By topic, with the time of the last request.
#[derive(Default)]
pub(super) struct Indexes(Mutex<BTreeMap<Str, (SharedIndex, i64)>>);

#[derive(Default)]
struct Index {
    topic_id: Option<Uuid>,
    next_offset: i64,
    /// The number of messages by due time.
    due: BTreeMap<Holder, BTreeMap<i64, i64>>,
}

impl Indexes {
    fn of(&self, topic: &Str, now_ms: i64) -> SharedIndex {
        let mut all = self.0.lock();
        all.retain(|_, (_, used_ms)| now_ms - *used_ms < UNUSED_MS_MAX);
        let (index, used_ms) = all.entry(topic.clone()).or_default();
        *used_ms = now_ms;
        Arc::clone(index)
    }
}

/// Returns the counts of all virtual hosts that share this one's topic; `None` if they are unknown.
pub(super) async fn count(node: &Arc<Node>, vhost: &str) -> Option<Counts> {
    let (own, topic) = (Arc::clone(node), delayed::topic(vhost));
    let counting = async {
        let mut index = node.management.waiting.of(&topic, node.now_ms()).lock_owned().await;
        let reading = async move {
            let read = tokio::select! {
                biased;
                read = index.catch_up(&own, &topic) => read,
                () = own.env.sleep(READ_TIMEOUT) => return None,
            };
            read.inspect_err(|error| {
                tracing::warn!("cannot count the messages in {topic}: {error}")
            })
            .ok()?;
            Some(index.counts(own.env.clock().wall_ms()))
        };
        node.env.spawn("amqp delayed counter", Box::pin(reading)).await.ok()?
    };
    tokio::select! {
        biased;
        counts = Box::pin(counting) => counts,
        () = node.env.sleep(REQUEST_TIMEOUT) => None,
    }
}

fn holder(node: &Node, record: &ConsumedRecord, has_room: bool) -> Option<Holder> {
    let vhost = delayed::vhost_of(record)?;
    let Some(name) = relay::text(record, delayed::EXCHANGE) else {
        return dead_letters::source(node, vhost, record).map(|queue| Holder::Queue(queue.id));
    };
    // A deleted exchange gets its messages back if it is declared again.
    let fits = has_room && vhost.len().max(name.len()) <= amqp_codec::SHORT_BYTES_MAX;
    let is_counted = fits || node.catalog.read().exchange(vhost, name).is_some();
    is_counted.then(|| Holder::Exchange(Str::copy_from(vhost), Str::copy_from(name)))
}

impl Index {
    async fn catch_up(&mut self, node: &Node, topic: &Str) -> Result<(), Error> {
        let (admin, names) = (&node.system.admin, std::slice::from_ref(topic));
        let found = admin.cluster().metadata(Some(names)).await?.topics.pop();
        let is_absent = |code| code == ErrorCode::UnknownTopicOrPartition.code();
        let Some(topic_id) = found.filter(|it| !is_absent(it.error_code)).map(|it| it.topic_id)
        else {
            *self = Self::default();
            return Ok(());
        };
        let stats = admin.queue_stats(topic, names).await?.into_values().next();
        let stats = stats
            .ok_or_else(|| Error::refused(ErrorCode::CoordinatorLoadInProgress.code(), None))?;
        let end = stats
            .end_offset
            .ok_or_else(|| Error::refused(ErrorCode::NotLeaderOrFollower.code(), None))?;
        if stats.depth == 0 || end < self.next_offset || self.topic_id != Some(topic_id) {
            *self = Self { topic_id: Some(topic_id), ..Self::default() };
        }
        let start = self.next_offset.max(stats.start_offset);
        if start >= end {
            return Ok(());
        }
        let mut replay = StateTopic::new(&node.system.cluster, topic.clone()).replay();
        replay.seek(start);
        while let Some(records) = Box::pin(replay.next(end)).await? {
            let now_ms = node.env.clock().wall_ms();
            for record in records {
                self.next_offset = record.offset + 1;
                let delay_ms = delayed::stay_ms(&record);
                let due_ms = record.timestamp.saturating_add(delay_ms);
                if due_ms > now_ms
                    && let Some(holder) = holder(node, &record, self.due.len() < HOLDERS_MAX)
                {
                    self.add(holder, due_ms, delay_ms);
                }
            }
        }
        Ok(())
    }

    fn add(&mut self, holder: Holder, due_ms: i64, delay_ms: i64) {
        let step_ms = 1_i64 << (delay_ms / PRECISION).max(1).ilog2();
        *self.due.entry(holder).or_default().entry(due_ms - due_ms % step_ms).or_default() += 1;
    }

    /// Forgets the messages that are due, and counts the others.
    fn counts(&mut self, now_ms: i64) -> Counts {
        self.due.retain(|_, times| {
            *times = times.split_off(&(now_ms + 1));
            !times.is_empty()
        });
        self.due.iter().map(|(holder, times)| (holder.clone(), times.values().sum())).collect_map()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn many_messages_take_few_entries_and_leave_when_they_are_due() {
        let (mut index, holder, hour) = (Index::default(), Holder::Queue(Uuid::ZERO), 3_600_000);
        for sent_ms in (0..hour).step_by(36) {
            index.add(holder.clone(), sent_ms + hour, hour);
        }
        assert!(index.due[&holder].len() <= 2_000);
        assert_eq!(index.counts(hour - hour / PRECISION)[&holder], 100_000);
        assert!((49_900..=50_000).contains(&index.counts(hour + hour / 2)[&holder]));
        assert_eq!(index.counts(2 * hour), Counts::new());
    }
}

//! This node's writers and readers of a queue in a topic: one of each for every user.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, Weak};
use std::time::Duration;

use amqp_core::topology::Queue;
use amqp_core::{Code, Message, Schedule};
use client_core::{QueueStats, Str};
use env::Backoff;
use parking_lot::Mutex;
use tokio::sync::watch;

use super::limits::Limits;
use super::reader::Reader;
use super::writer::{Entry, Writer};
use super::{Current, Roster};
use crate::account::Account;
use crate::error::{OrException, Result, not_found};
use crate::node::Node;
use crate::ticket::{Outcome, Ticket};

/// How the state of a new queue's share group is waited for.
const STATE_POLL: Duration = Duration::from_millis(5);
const STATE_TIMEOUT: Duration = Duration::from_secs(30);

pub(crate) struct Stored {
    pub(super) node: Arc<Node>,
    pub(super) queue: Current,
    pub(super) topic: Str,
    pub(super) roster: Mutex<Roster>,
    pub(super) deleted: watch::Sender<bool>,
    pub(super) needs_trim: AtomicBool,
    /// The last definition whose dead-letter exchange the leader was found to know.
    checked: Mutex<Weak<Queue>>,
    /// By account.
    writers: Mutex<BTreeMap<u64, Writer>>,
    readers: Mutex<BTreeMap<u64, Weak<Reader>>>,
}

/// What the queue's leader reports.
pub(super) struct Depth {
    /// The messages that wait for a consumer.
    pub(super) ready: u64,
    /// For each partition: its share of those, and its offsets from the first unfinished record.
    pub(super) levels: Vec<(u64, Range<i64>)>,
    /// The unfinished messages that are not ready, such as the unacknowledged ones.
    pub(super) held: u64,
    lacks_dead_letter_topic: bool,
}

impl Stored {
    pub(crate) fn new(node: &Arc<Node>, queue: &Arc<Queue>, topic: &Str) -> Arc<Self> {
        Arc::new(Self {
            node: Arc::clone(node),
            queue: Current::new(queue),
            topic: topic.clone(),
            roster: Mutex::default(),
            deleted: watch::Sender::new(false),
            needs_trim: AtomicBool::new(false),
            checked: Mutex::default(),
            writers: Mutex::default(),
            readers: Mutex::default(),
        })
    }

    pub(crate) fn publish(
        self: &Arc<Self>,
        account: &Arc<Account>,
        message: Message,
        schedule: Schedule,
        ticket: Ticket,
    ) {
        self.write(account, Entry::for_queue(&self.queue.get(), message, schedule, ticket));
    }

    fn write(self: &Arc<Self>, account: &Account, entry: Entry) {
        let mut writers = self.writers.lock();
        if writers.get(&account.id).is_none_or(Writer::has_ended) {
            let (topic, deleted) = (account.name(&self.topic), Some(self.deleted.subscribe()));
            let limits = Some(Limits::new(self, account));
            let writer = Writer::start(&self.node, &account.cluster, topic, limits, deleted);
            writers.retain(|_, writer| !writer.has_ended());
            writers.insert(account.id, writer);
        }
        if let Some(writer) = writers.get(&account.id) {
            writer.send(entry);
        }
    }

    pub(super) fn reconfigure(&self) {
        self.readers.lock().values().filter_map(Weak::upgrade).for_each(|it| it.reconfigure());
    }

    /// Drops the head of a queue that requeued messages or a new policy have made too long.
    pub(crate) fn trim(self: &Arc<Self>) -> impl Future<Output = Outcome> + use<> {
        let (ticket, trimmed) = Ticket::awaited();
        self.needs_trim.store(true, Relaxed);
        self.write(&self.node.system, Entry::barrier(ticket));
        trimmed
    }

    pub(super) fn reader(&self, account: &Arc<Account>) -> Result<Arc<Reader>> {
        let mut readers = self.readers.lock();
        let known = readers.get(&account.id).and_then(Weak::upgrade);
        if let Some(reader) = known.filter(|reader| reader.is_open()) {
            return Ok(reader);
        }
        let reader = Reader::open(self, account)?;
        readers.retain(|_, reader| reader.strong_count() > 0);
        readers.insert(account.id, Arc::downgrade(&reader));
        Ok(reader)
    }

    /// Waits until the brokers have all messages and acknowledgements that this node has been given.
    pub(crate) async fn flush(&self) {
        let (ticket, written) = Ticket::awaited();
        for writer in self.writers.lock().values() {
            writer.send(Entry::barrier(ticket.clone()));
        }
        ticket.finish(Outcome::Stored);
        written.await;
        self.flush_readers().await;
    }

    pub(super) async fn flush_readers(&self) {
        let readers: Vec<_> = self.readers.lock().values().filter_map(Weak::upgrade).collect();
        for reader in readers {
            reader.put_back();
            reader.flush().await;
        }
    }

    pub(super) async fn depth(&self) -> Result<Depth> {
        let (env, admin, queue) = (&self.node.env, &self.node.system.admin, self.queue.get());
        let (deadline, topics) = (env.now() + STATE_TIMEOUT, std::slice::from_ref(&self.topic));
        // A length limit must not drop messages because of an estimate, and a priority level that is
        // not loaded could be overtaken.
        let is_exact = |it: &QueueStats| {
            !it.is_estimate
                || (queue.settings.levels() == 1 && (it.depth == 0 || !queue.settings.drops_head()))
        };
        loop {
            if *self.deleted.borrow() {
                return Err(not_found("queue", &queue.vhost, &queue.name));
            }
            match admin.queue_stats(&self.topic, topics).await {
                Ok(stats)
                    if stats.len() >= queue.settings.levels().into()
                        && stats.values().all(is_exact) =>
                {
                    let levels = stats.values().map(|it| {
                        let held = [it.in_flight, it.delayed, it.dead_letters_pending];
                        let ready = it.depth - held.into_iter().flatten().sum::<i64>();
                        (ready.max(0) as u64, it.start_offset..it.end_offset.unwrap_or(0))
                    });
                    let levels: Vec<_> = levels.collect();
                    let ready = levels.iter().map(|it| it.0).sum();
                    let all: u64 = stats.values().map(|it| it.depth.unsigned_abs()).sum();
                    let lacks_dead_letter_topic =
                        stats.values().any(|it| it.lacks_dead_letter_topic);
                    return Ok(Depth {
                        ready,
                        levels,
                        held: all.saturating_sub(ready),
                        lacks_dead_letter_topic,
                    });
                }
                Err(error) if !error.may_pass() || env.now() >= deadline => {
                    return Err(error).or_exception();
                }
                _ if env.now() >= deadline => {
                    let reason = format!("share group {} has no state for its topic", self.topic);
                    return Err(Code::InternalError.because(reason));
                }
                Ok(_) => env.sleep(STATE_POLL).await,
                Err(_) => env.sleep(10 * STATE_POLL).await,
            }
        }
    }

    /// Waits until the leader knows of the queue's dead-letter exchange. A policy reaches this node
    /// first, and the leader would drop a message that expires in between.
    pub(super) async fn await_dead_letter_topic(&self) -> Result<()> {
        let env = &self.node.env;
        let (deadline, mut pause) =
            (env.now() + STATE_TIMEOUT, Backoff::new(STATE_POLL, 100 * STATE_POLL));
        loop {
            let queue = self.queue.get();
            let is_checked = self.checked.lock().as_ptr() == Arc::as_ptr(&queue);
            if is_checked
                || queue.policy.get("x-dead-letter-exchange").is_none()
                || !Box::pin(self.depth()).await?.lacks_dead_letter_topic
            {
                *self.checked.lock() = Arc::downgrade(&queue);
                return Ok(());
            }
            if env.now() >= deadline {
                let reason = format!(
                    "the dead-letter exchange of {} is not in effect yet",
                    queue.label("queue")
                );
                tracing::warn!("rejecting messages: {reason}");
                return Err(Code::InternalError.because(reason));
            }
            env.sleep(pause.next(env.random())).await;
        }
    }

    pub(super) async fn ready(&self) -> Result<u64> {
        Ok(Box::pin(self.depth()).await?.ready)
    }

    pub(super) fn close(&self) {
        self.deleted.send_replace(true);
        // Consumers learn of it before the client that deleted the queue does.
        let readers = std::mem::take(&mut *self.readers.lock());
        readers.values().filter_map(Weak::upgrade).for_each(|reader| reader.end(None));
    }
}

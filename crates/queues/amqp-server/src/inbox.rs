//! Carries messages to the queues in other nodes' memory, through one topic for each node.
//!
//! If the queue may reject a message, its node sends a receipt back, and the confirm waits for it.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use amqp_core::{Message, Schedule};
use client_core::{ConsumedRecord, Header, Replay, StateTopic, Str};
use parking_lot::Mutex;
use tokio::sync::oneshot;
use wire::Uuid;

use crate::error::{OrException, Result};
use crate::local::{Entry, Writer};
use crate::node::Node;
use crate::ticket::{Outcome, Ticket};
use crate::{management, topics};

const QUEUE: &str = "amqp.queue";
const DELAY_MS: &str = "amqp.delay.ms";
/// The ID of the receipt that a message asks for, or that a record is.
const RECEIPT: &str = "amqp.receipt";
/// The node that waits for the receipt.
const SENDER: &str = "amqp.sender";
/// Present in the receipt for a rejected message.
const REJECTED: &str = "amqp.rejected";
/// No receipt comes from a node of an older release, or from one that has failed with its queues.
/// The message then counts as rejected, although the queue may have taken it.
const RECEIPT_TIMEOUT: Duration = Duration::from_secs(10);
/// A client can make up reply addresses on nodes that do not exist.
const WRITERS_MAX: usize = 1_000;
const RETRY_DELAY: Duration = Duration::from_secs(1);

pub(crate) fn topic(node: i32) -> Str {
    system_topics::AMQP_INBOX.replace('*', &node.to_string()).into()
}

#[derive(Default)]
pub(crate) struct Inboxes {
    /// By the node that they write to.
    writers: Mutex<BTreeMap<i32, Writer>>,
    receipts: Mutex<BTreeMap<Uuid, oneshot::Sender<Outcome>>>,
}

impl Inboxes {
    pub(crate) fn write(&self, node: &Node, to: i32, entry: Entry) {
        let mut writers = self.writers.lock();
        writers.retain(|_, writer| !writer.has_ended());
        if writers.len() >= WRITERS_MAX && !writers.contains_key(&to) {
            drop(writers);
            return entry.ticket.finish(Outcome::Refused);
        }
        writers.entry(to).or_insert_with(|| Writer::plain(node, topic(to))).send(entry);
    }
}

fn id_header(name: &'static str, id: Uuid) -> Header {
    Header { key: name.into(), value: Some(id.0.to_vec().into()) }
}

/// Returns the entry of a message whose ticket is finished when the inbox has it.
pub(crate) fn entry(queue: Uuid, message: &Message, schedule: Schedule, ticket: Ticket) -> Entry {
    let mut headers = vec![id_header(QUEUE, queue)];
    headers.extend((schedule.delay_ms > 0).then(|| Entry::header(DELAY_MS, schedule.delay_ms)));
    Entry { message: Some(message.clone()), partition: 0, headers, ticket }
}

/// Sends a message whose ticket is finished when its queue has taken or rejected it.
pub(crate) fn send_with_receipt(
    node: &Arc<Node>,
    (to, queue): (i32, Uuid),
    message: &Message,
    schedule: Schedule,
    ticket: Ticket,
) {
    let (id, (sender, receipt)) = (Uuid(node.env.random().uuid()), oneshot::channel());
    node.inboxes.receipts.lock().insert(id, sender);
    let (in_inbox, written) = Ticket::awaited();
    let mut entry = entry(queue, message, schedule, in_inbox);
    entry.headers.extend([id_header(RECEIPT, id), Entry::header(SENDER, node.incarnation.node)]);
    node.inboxes.write(node, to, entry);
    let waiting = Arc::clone(node);
    let wait = async move {
        let outcome = match written.await {
            Outcome::Stored => tokio::select! {
                biased;
                Ok(outcome) = receipt => outcome,
                () = waiting.env.sleep(RECEIPT_TIMEOUT) => Outcome::Refused,
            },
            failure => failure,
        };
        waiting.inboxes.receipts.lock().remove(&id);
        ticket.finish(outcome);
    };
    drop(node.env.spawn("amqp receipt", wait));
}

fn send_receipt(node: &Node, (to, id): (i32, Uuid), is_rejected: bool) {
    let mut headers = vec![id_header(RECEIPT, id)];
    headers.extend(is_rejected.then(|| Entry::header(REJECTED, true)));
    let message = Some(Message::from_record(&Str::new(), None, None, &[]));
    let entry = Entry { message, partition: 0, headers, ticket: Ticket::new(drop) };
    node.inboxes.write(node, to, entry);
}

/// Creates this node's inbox, and returns a reader at its end. The topic is replicated, so that
/// publishers are not held up while the node is down.
pub(crate) async fn open(node: &Node) -> Result<Replay> {
    let (name, segment_bytes) = (topic(node.incarnation.node), node.config.record_bytes_max() * 2);
    let configs = [
        ("cleanup.policy", "delete"),
        ("retention.ms", "300000"),
        ("segment.ms", "300000"),
        ("segment.bytes", &segment_bytes.to_string()),
    ];
    topics::ensure(&node.system.admin, node.config.topic(&name, &configs), 1)
        .await
        .or_exception()?;
    let topic = StateTopic::new(&node.system.cluster.separate(), name);
    let ends =
        topic.cluster().retrying(|| topic.end_offsets(vec![0], false)).await.or_exception()?;
    let mut replay = topic.replay();
    replay.seek(ends.get(&0).copied().unwrap_or(0));
    Ok(replay)
}

pub(crate) async fn run(node: Arc<Node>, mut replay: Replay) {
    loop {
        match replay.next(i64::MAX).await {
            Ok(records) => records.into_iter().flatten().for_each(|it| _ = receive(&node, it)),
            Err(error) => {
                tracing::warn!("cannot read {}: {error}", topic(node.incarnation.node));
                node.env.sleep(RETRY_DELAY).await;
            }
        }
    }
}

fn receive(node: &Arc<Node>, record: ConsumedRecord) -> Option<()> {
    let ConsumedRecord { key, value, headers, .. } = record;
    let header = |name: &str| headers.iter().find(|it| it.key == name)?.value.as_deref();
    if let Some(tag) = header(management::PEER_HEADER) {
        return management::receive(node, tag, value?);
    }
    let id_in = |name| Some(Uuid(header(name)?.try_into().ok()?));
    let Some(id) = id_in(QUEUE) else {
        let outcome = header(REJECTED).map_or(Outcome::Stored, |_| Outcome::Refused);
        return node.inboxes.receipts.lock().remove(&id_in(RECEIPT)?)?.send(outcome).ok();
    };
    let sender = header(SENDER).and_then(|text| str::from_utf8(text).ok()?.parse().ok());
    let receipt = sender.zip(id_in(RECEIPT));
    let delay_ms = header(DELAY_MS).and_then(|text| str::from_utf8(text).ok()?.parse().ok());
    let message = Message::from_record(&Str::new(), key, value, &headers);
    let schedule = Schedule::of(&message.properties()).ok()?.with_delay(delay_ms.unwrap_or(0));
    let own = Arc::clone(node);
    let ticket = Ticket::new(move |outcome| match receipt {
        Some(receipt) => send_receipt(&own, receipt, outcome != Outcome::Stored),
        None => own.statistics.refused.add((outcome != Outcome::Stored).into()),
    });
    node.send_to_memory((node.incarnation.node, id), &message, schedule, ticket);
    Some(())
}

//! Carries messages to the queues in other nodes' memory, through one topic for each node.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use amqp_core::{Message, Schedule};
use client::{ConsumedRecord, Header, Replay, StateTopic, Str};
use wire::Uuid;

use crate::error::{OrException, Result};
use crate::local::{Entry, Writer};
use crate::node::Node;
use crate::ticket::{Outcome, Ticket};
use crate::{lock, topics};

const QUEUE: &str = "amqp.queue";
const DELAY_MS: &str = "amqp.delay.ms";
/// A client can make up reply addresses on nodes that do not exist.
const WRITERS_MAX: usize = 1_000;
const RETRY_DELAY: Duration = Duration::from_secs(1);

fn topic(node: i32) -> Str {
    format!("_ottla_amqp_inbox_{node}").into()
}

/// The writers to other nodes.
#[derive(Default)]
pub(crate) struct Inboxes(Mutex<BTreeMap<i32, Writer>>);

impl Inboxes {
    pub(crate) fn send(
        &self,
        node: &Node,
        (to, id): (i32, Uuid),
        message: Message,
        schedule: Schedule,
        ticket: Ticket,
    ) {
        let mut headers = vec![Header { key: QUEUE.into(), value: Some(id.0.to_vec().into()) }];
        headers.extend((schedule.delay_ms > 0).then(|| Entry::header(DELAY_MS, schedule.delay_ms)));
        let mut writers = lock(&self.0);
        writers.retain(|_, writer| !writer.has_ended());
        if writers.len() >= WRITERS_MAX && !writers.contains_key(&to) {
            drop(writers);
            return ticket.finish(Outcome::Refused);
        }
        let writer = writers.entry(to).or_insert_with(|| Writer::plain(node, topic(to)));
        writer.send(Entry { message: Some(message), partition: 0, headers, ticket });
    }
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
    let id = Uuid(header(QUEUE)?.try_into().ok()?);
    let delay_ms = header(DELAY_MS).and_then(|text| str::from_utf8(text).ok()?.parse().ok());
    let message = Message::from_record(&Str::new(), key, value, &headers);
    let schedule = Schedule::of(&message.properties()).ok()?.with_delay(delay_ms.unwrap_or(0));
    let counted = Arc::clone(node);
    let ticket =
        Ticket::new(move |it| counted.statistics.refused.add((it != Outcome::Stored).into()));
    node.send_to_memory((node.incarnation.node, id), &message, schedule, ticket);
    Some(())
}

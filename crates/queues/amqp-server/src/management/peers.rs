//! Asks all nodes for their reports, through their inboxes.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use amqp_core::Message;
use bytes::Bytes;
use client_core::{ErrorCode, Str};
use futures_util::future::{join, join_all};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use serde_json::json;
use sorting::CollectMap as _;
use tokio::sync::oneshot;

use super::Result;
use super::directory::{Question, Report};
use crate::inbox;
use crate::local::Entry;
use crate::node::Node;
use crate::ticket::Ticket;

/// Has a [`Tag`]. A node of an older release skips such a record.
pub(crate) const PEER_HEADER: &str = "amqp.management.v1";
const REPORT_TIMEOUT: Duration = Duration::from_secs(3);
/// A report is sent in pieces, which fit a record whatever `amqp.message.max.bytes` is.
const PIECE_BYTES: usize = 512 << 10;
const REPORT_BYTES_MAX: usize = 128 << 20;

#[derive(Deserialize, Serialize)]
enum Tag {
    Question { id: u64, from: i32 },
    Piece { id: u64, is_last: bool },
}

struct Awaited {
    pieces: Vec<u8>,
    complete: oneshot::Sender<Vec<u8>>,
}

#[derive(Default)]
pub(super) struct OpenQuestions(Mutex<BTreeMap<u64, Awaited>>);

/// By node. `None` if it has not responded.
pub(super) type Reports = BTreeMap<i32, Option<Report>>;

fn send(node: &Node, to: i32, tag: &Tag, body: Bytes) {
    let message = Some(Message::from_record(&Str::new(), None, Some(body), &[]));
    let headers = vec![Entry::header(PEER_HEADER, json!(tag))];
    let entry = Entry { message, partition: 0, headers, ticket: Ticket::new(drop) };
    node.inboxes.write(node, to, entry);
}

/// Takes a record of this node's inbox.
pub(crate) fn receive(node: &Arc<Node>, tag: &[u8], body: Bytes) -> Option<()> {
    match serde_json::from_slice(tag).ok()? {
        Tag::Question { id, from } => {
            let (question, own) = (serde_json::from_slice(&body).ok()?, Arc::clone(node));
            let answer = async move {
                let report = Report::of(&own, &question).await;
                let mut rest = Bytes::from(serde_json::to_vec(&report).unwrap_or_default());
                while !rest.is_empty() {
                    let piece = rest.split_to(rest.len().min(PIECE_BYTES));
                    send(&own, from, &Tag::Piece { id, is_last: rest.is_empty() }, piece);
                }
            };
            drop(node.env.spawn("amqp report", Box::pin(answer)));
        }
        Tag::Piece { id, is_last } => {
            let mut open = node.management.questions.0.lock();
            let mut awaited = open.remove(&id).filter(|it| it.pieces.len() < REPORT_BYTES_MAX)?;
            awaited.pieces.extend_from_slice(&body);
            if is_last {
                return awaited.complete.send(awaited.pieces).ok();
            }
            open.insert(id, awaited);
        }
    }
    Some(())
}

async fn ask_one(node: &Node, to: i32, question: &Question) -> (i32, Option<Report>) {
    let (id, (complete, report)) = (node.env.random().u64(), oneshot::channel());
    let (open, from) = (&node.management.questions.0, node.incarnation.node);
    open.lock().insert(id, Awaited { pieces: Vec::new(), complete });
    send(node, to, &Tag::Question { id, from }, json!(question).to_string().into());
    let report = tokio::select! {
        biased;
        report = report => report.ok().and_then(|it| serde_json::from_slice(&it).ok()),
        () = node.env.sleep(REPORT_TIMEOUT) => None,
    };
    open.lock().remove(&id);
    if report.is_none() {
        tracing::warn!(
            "the management API lacks the connections of node {to}: it has not responded"
        );
    }
    (to, report)
}

/// Asks this node, and each other active broker that has an inbox.
pub(super) async fn ask(node: &Node, question: &Question) -> Result<Reports> {
    let (cluster, own) = (node.system.admin.cluster(), node.incarnation.node);
    let brokers = Box::pin(cluster.retrying(|| cluster.metadata(Some(&[])))).await?.brokers;
    let mut others: Vec<i32> =
        brokers.iter().map(|it| it.node_id).filter(|id| *id != own).collect();
    let names: Vec<Str> = others.iter().copied().map(inbox::topic).collect();
    for topic in Box::pin(cluster.retrying(|| cluster.metadata(Some(&names)))).await?.topics {
        if topic.error_code == ErrorCode::UnknownTopicOrPartition.code() {
            others.retain(|id| Some(inbox::topic(*id)) != topic.name);
        }
    }
    let asking: Vec<_> = others.into_iter().map(|to| ask_one(node, to, question)).collect();
    let (others, report) = join(join_all(asking), Report::of(node, question)).await;
    Ok(others.into_iter().chain([(own, Some(report))]).collect_map())
}

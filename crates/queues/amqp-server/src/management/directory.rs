//! This node's connections, and its report on them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use client_core::Str;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use serde_json::{Value as Json, json};
use tokio::sync::{mpsc, oneshot};

use super::merged;
use crate::node::Node;
use crate::queues::Client;

/// A connection that waits for the brokers for longer is reported as blocked, without its channels.
const DESCRIBE_TIMEOUT: Duration = Duration::from_secs(1);
const INQUIRIES_MAX: usize = 256;

pub(crate) enum Inquiry {
    Describe(oneshot::Sender<Vec<ChannelReport>>),
    Close(String),
}

pub(crate) struct ChannelReport {
    pub(crate) row: Json,
    pub(crate) consumers: Vec<ConsumerReport>,
}

pub(crate) struct ConsumerReport {
    pub(crate) tag: String,
    pub(crate) queue: String,
    pub(crate) ack_required: bool,
    pub(crate) exclusive: bool,
    pub(crate) prefetch: u16,
    pub(crate) priority: i64,
    pub(crate) active: bool,
}

struct Listed {
    vhost: Str,
    /// JSON as text, which takes a fraction of the memory.
    row: String,
    inquiries: mpsc::Sender<Inquiry>,
}

#[derive(Default)]
pub(super) struct Directory(Mutex<BTreeMap<i64, Listed>>);

/// A connection's entry in the directory.
pub(crate) struct Listing {
    node: Arc<Node>,
    id: i64,
    inquiries: mpsc::Receiver<Inquiry>,
}

impl Listing {
    pub(crate) fn new(Client { node, vhost, connection, .. }: &Client, row: String) -> Self {
        let (sender, inquiries) = mpsc::channel(INQUIRIES_MAX);
        let listed = Listed { vhost: vhost.clone(), row, inquiries: sender };
        node.management.directory.0.lock().insert(*connection, listed);
        Self { node: Arc::clone(node), id: *connection, inquiries }
    }

    /// Unlists the connection, and drops the inquiries that it has not answered.
    pub(crate) fn end(&mut self) {
        self.node.management.directory.0.lock().remove(&self.id);
        self.inquiries.close();
        while self.inquiries.try_recv().is_ok() {}
    }

    pub(crate) async fn next(&mut self) -> Inquiry {
        match self.inquiries.recv().await {
            Some(inquiry) => inquiry,
            None => std::future::pending().await,
        }
    }
}

impl Drop for Listing {
    fn drop(&mut self) {
        self.end();
    }
}

/// What one node asks of all. The asking node has authorized it.
#[derive(Default, Deserialize, Serialize)]
#[serde(default)]
pub(super) struct Question {
    /// Selects the connections of these virtual hosts that have this user and name, if given.
    pub(super) vhosts: BTreeSet<String>,
    pub(super) user: Option<String>,
    pub(super) name: Option<String>,
    /// Closes them with this reason.
    pub(super) close: Option<String>,
}

#[derive(Default, Deserialize, Serialize)]
#[serde(default)]
pub(super) struct Report {
    pub(super) connections: Vec<Json>,
    pub(super) channels: Vec<Json>,
    pub(super) consumers: Vec<Json>,
    /// The ready messages, unacknowledged messages and consumers of exclusive queues, by their ID.
    pub(super) queues: BTreeMap<String, [u64; 3]>,
    pub(super) counters: BTreeMap<String, u64>,
    pub(super) uptime_ms: i64,
}

fn pick(row: &Json, names: &[&str]) -> Json {
    names.iter().map(|name| (*name, row[name].clone())).collect()
}

impl Directory {
    fn select(&self, question: &Question) -> Vec<(Json, mpsc::Sender<Inquiry>)> {
        let matching = |listed: &Listed| {
            let row: Json = serde_json::from_str(&listed.row).ok()?;
            let has = |name: &str, wanted: Option<&str>| wanted.is_none_or(|it| row[name] == it);
            (has("user", question.user.as_deref()) && has("name", question.name.as_deref()))
                .then(|| (row, listed.inquiries.clone()))
        };
        let all = self.0.lock();
        all.values()
            .filter(|it| question.vhosts.contains(&*it.vhost))
            .filter_map(matching)
            .collect()
    }
}

impl Report {
    pub(super) async fn of(node: &Node, question: &Question) -> Self {
        let (mut report, mut waiting) = (Self::of_node(node).await, Vec::new());
        for (row, inquiries) in node.management.directory.select(question) {
            let (sender, channels) = oneshot::channel();
            match &question.close {
                Some(reason) => _ = inquiries.try_send(Inquiry::Close(reason.clone())),
                // The last place is kept for a request to close.
                None if inquiries.capacity() > 1 => {
                    _ = inquiries.try_send(Inquiry::Describe(sender))
                }
                None => {}
            }
            waiting.push((row, channels));
        }
        let deadline = node.env.now() + DESCRIBE_TIMEOUT;
        for (row, channels) in waiting {
            let channels = tokio::select! {
                biased;
                channels = channels => channels.ok(),
                () = node.env.sleep_until(deadline) => None,
            };
            let more = match &channels {
                Some(channels) => json!({"state": "running", "channels": channels.len()}),
                None => json!({"state": "blocked"}),
            };
            channels.into_iter().flatten().for_each(|it| report.add_channel(node, &row, it));
            report.connections.push(merged(row, more));
        }
        report
    }

    async fn of_node(node: &Node) -> Self {
        let mut queues = BTreeMap::new();
        for local in node.all_locals() {
            if let Some(unacked) = local.unacked()
                && let Ok(ready) = Box::pin(local.ready()).await
            {
                let consumers = local.consumer_count(node).into();
                queues.insert(local.queue().id.to_string(), [ready, unacked, consumers]);
            }
        }
        let all = &node.statistics;
        let counters = [
            ("publish", &all.published),
            ("deliver_get", &all.delivered),
            ("redeliver", &all.redelivered),
            ("ack", &all.acknowledged),
        ];
        let counters = counters.map(|(name, tally)| (name.to_owned(), tally.get())).into();
        Self { queues, counters, uptime_ms: node.now_ms(), ..Self::default() }
    }

    fn add_channel(&mut self, node: &Node, connection: &Json, channel: ChannelReport) {
        let ChannelReport { row, consumers } = channel;
        let [owner, vhost] = ["name", "vhost"].map(|it| connection[it].as_str().unwrap_or(""));
        let name = format!("{owner} ({})", row["number"]);
        let details = merged(
            pick(connection, &["node", "peer_host", "peer_port", "user"]),
            json!({"name": name, "number": row["number"], "connection_name": owner}),
        );
        let of_node = node.config.consumer_timeout.unwrap_or_default().as_millis() as i64;
        for it in consumers {
            let queue = node.catalog.read().queue(vhost, &it.queue).cloned();
            let settings = queue.map(|it| it.settings.clone()).unwrap_or_default();
            let status = if settings.single_active_consumer { "single_active" } else { "up" };
            self.consumers.push(json!({
                "consumer_tag": it.tag,
                "queue": {"name": it.queue, "vhost": vhost},
                "channel_details": details,
                "ack_required": it.ack_required,
                "exclusive": it.exclusive,
                "prefetch_count": it.prefetch,
                "active": it.active,
                "activity_status": if it.active { status } else { "waiting" },
                "consumer_timeout": settings.consumer_timeout_ms.unwrap_or(of_node),
                "arguments": if it.priority == 0 { json!({}) } else { json!({"x-priority": it.priority}) },
            }));
        }
        let details = pick(connection, &["name", "peer_host", "peer_port"]);
        let row = merged(row, pick(connection, &["node", "user", "vhost"]));
        self.channels.push(merged(row, json!({"name": name, "connection_details": details})));
    }
}

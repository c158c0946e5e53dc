//! The server's metrics.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};

use amqp_core::Code;
use amqp_core::dead_letter::Reason;
use metrics::table::amqp as table;
use metrics::{Tally, Text};
use parking_lot::Mutex;

use crate::node::Node;

#[derive(Debug, Default)]
pub(crate) struct Gauge(AtomicU64);

impl Gauge {
    pub(crate) fn up(&self) {
        self.0.fetch_add(1, Ordering::Relaxed);
    }

    pub(crate) fn down(&self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }

    fn get(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }
}

#[derive(Debug, Default)]
pub(crate) struct Statistics {
    pub(crate) connections: Gauge,
    pub(crate) channels: Gauge,
    pub(crate) consumers: Gauge,
    pub(crate) published: Tally,
    pub(crate) unroutable: Tally,
    pub(crate) refused: Tally,
    pub(crate) delivered: Tally,
    pub(crate) redelivered: Tally,
    pub(crate) acknowledged: Tally,
    pub(crate) requeued: Tally,
    pub(crate) rejected: Tally,
    dead_letters: [Tally; Reason::ALL.len()],
    errors: Mutex<BTreeMap<Code, u64>>,
}

impl Statistics {
    pub(crate) fn dead_letter(&self, reason: Reason) {
        self.dead_letters[reason as usize].add(1);
    }

    pub(crate) fn error(&self, code: Code) {
        *self.errors.lock().entry(code).or_default() += 1;
    }
}

pub(crate) fn write(node: &Node, text: &mut Text) {
    let all = &node.statistics;
    text.one(&table::CONNECTIONS, [], all.connections.get());
    text.one(&table::CHANNELS, [], all.channels.get());
    text.one(&table::CONSUMERS, [], all.consumers.get());
    let mut family = text.family(&table::QUEUES);
    for (kind, has_topic) in [("stored", true), ("temporary", false)] {
        let count =
            node.catalog.read().queues().filter(|it| it.topic().is_some() == has_topic).count();
        family.sample([kind], count as u64);
    }
    let mut family = text.family(&table::MESSAGES);
    for (event, tally) in [
        ("published", &all.published),
        ("unroutable", &all.unroutable),
        ("refused", &all.refused),
        ("delivered", &all.delivered),
        ("redelivered", &all.redelivered),
        ("acknowledged", &all.acknowledged),
        ("requeued", &all.requeued),
        ("rejected", &all.rejected),
    ] {
        family.sample([event], tally.get());
    }
    let mut family = text.family(&table::DEAD_LETTERS);
    for reason in Reason::ALL {
        family.sample([reason.name()], all.dead_letters[reason as usize].get());
    }
    text.one(&table::TEMPORARY_BYTES, [], node.budget.used() as u64);
    let mut family = text.family(&table::ERRORS);
    for (code, count) in all.errors.lock().iter() {
        family.sample([&(*code as u16).to_string()], *count);
    }
}

//! The server's metrics.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};

use amqp_core::Code;
use amqp_core::dead_letter::Reason;
use metrics::table::amqp as table;
use metrics::{Counter, Text};
use parking_lot::Mutex;

use crate::node::Node;

const WARNING_INTERVAL_MS: i64 = 60_000;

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

/// Why a message that the server had accepted reaches no consumer.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Loss {
    /// Its queue has no dead-letter exchange.
    Died(Reason),
    Unroutable,
    Cycle,
    TargetFull,
    Purged,
    QueueDeleted,
}

impl Loss {
    fn all() -> impl Iterator<Item = Self> {
        let others =
            [Self::Unroutable, Self::Cycle, Self::TargetFull, Self::Purged, Self::QueueDeleted];
        Reason::ALL.into_iter().map(Self::Died).chain(others)
    }

    fn name(self) -> &'static str {
        match self {
            Self::Died(reason) => reason.name(),
            Self::Unroutable => "unroutable",
            Self::Cycle => "cycle",
            Self::TargetFull => "target_full",
            Self::Purged => "purged",
            Self::QueueDeleted => "queue_deleted",
        }
    }
}

#[derive(Debug, Default)]
pub(crate) struct Statistics {
    pub(crate) connections: Gauge,
    pub(crate) channels: Gauge,
    pub(crate) consumers: Gauge,
    pub(crate) published: Counter,
    pub(crate) unroutable: Counter,
    pub(crate) refused: Counter,
    pub(crate) held: Counter,
    pub(crate) delivered: Counter,
    pub(crate) redelivered: Counter,
    pub(crate) acknowledged: Counter,
    pub(crate) requeued: Counter,
    pub(crate) rejected: Counter,
    pub(crate) delayed: Counter,
    pub(crate) postponed: Counter,
    pub(crate) parked: Counter,
    dropped: Mutex<BTreeMap<&'static str, u64>>,
    /// When the log may next tell of each kind of loss.
    warnings: Mutex<BTreeMap<&'static str, i64>>,
    dead_letters: [Counter; Reason::ALL.len()],
    errors: Mutex<BTreeMap<Code, u64>>,
}

impl Statistics {
    pub(crate) fn dead_letter(&self, reason: Reason) {
        self.dead_letters[reason as usize].add(1);
    }

    pub(crate) fn dropped(&self, loss: Loss, count: u64) {
        *self.dropped.lock().entry(loss.name()).or_default() += count;
    }

    /// Whether a warning of this kind may be logged now.
    pub(crate) fn may_warn(&self, kind: &'static str, now_ms: i64) -> bool {
        let mut warnings = self.warnings.lock();
        let is_due = warnings.get(kind).is_none_or(|next_ms| *next_ms <= now_ms);
        if is_due {
            warnings.insert(kind, now_ms + WARNING_INTERVAL_MS);
        }
        is_due
    }

    pub(crate) fn error(&self, code: Code) {
        *self.errors.lock().entry(code).or_default() += 1;
    }
}

/// Counts and logs a message that `exchange` could not pass on, since no publisher can be told.
pub(crate) fn lost(node: &Node, loss: Loss, vhost: &str, exchange: &str) {
    node.statistics.dropped(loss, 1);
    let reason = loss.name();
    if node.statistics.may_warn(reason, node.now_ms()) {
        tracing::warn!(
            "exchange '{exchange}' in vhost '{vhost}' dropped a dead letter or a delayed message \
             ({reason}); see ottla_amqp_dropped_total"
        );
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
        ("delayed", &all.delayed),
        ("dead_letter_postponed", &all.postponed),
        ("held", &all.held),
        ("parked", &all.parked),
    ] {
        family.sample([event], tally.get());
    }
    let mut family = text.family(&table::DEAD_LETTERS);
    for reason in Reason::ALL {
        family.sample([reason.name()], all.dead_letters[reason as usize].get());
    }
    let mut family = text.family(&table::DROPPED);
    for reason in Loss::all().map(Loss::name) {
        family.sample([reason], all.dropped.lock().get(reason).copied().unwrap_or(0));
    }
    text.one(&table::TEMPORARY_BYTES, [], node.budget.used() as u64);
    let mut family = text.family(&table::ERRORS);
    for (code, count) in all.errors.lock().iter() {
        family.sample([&(*code as u16).to_string()], *count);
    }
}

//! Which offsets of a source can be stored: those before the first record that is not safe yet.

use std::collections::VecDeque;
use std::sync::Arc;

use client_core::{Delivered, Delivery};
use connector::{JsonObject, SourceTask};

/// Partitions of a source with their offsets.
pub(super) type Offsets = Vec<(JsonObject, JsonObject)>;

/// A record on its way, or one that was left out.
struct Waiting {
    partition: Arc<JsonObject>,
    offset: Arc<JsonObject>,
    topic: Option<Arc<str>>,
    delivery: Option<Delivery>,
}

/// The records that were sent, in their order.
#[derive(Default)]
pub(super) struct Sent {
    waiting: VecDeque<Waiting>,
    /// The last offset of each partition whose record is safe.
    safe: Vec<(Arc<JsonObject>, Arc<JsonObject>)>,
}

impl Sent {
    /// Adds a record; one that was left out has no topic and no delivery.
    pub(super) fn push(
        &mut self,
        (partition, offset): (Arc<JsonObject>, Arc<JsonObject>),
        sent: Option<(Arc<str>, Delivery)>,
    ) {
        let (topic, delivery) = sent.unzip();
        self.waiting.push_back(Waiting { partition, offset, topic, delivery });
    }

    /// Notes which records are safe, and tells the task. Stops at one that was given up, and returns
    /// its error and its source offset.
    pub(super) fn collect(
        &mut self,
        task: &mut dyn SourceTask,
    ) -> Option<(Arc<client_core::Error>, Arc<JsonObject>)> {
        while let Some(first) = self.waiting.front() {
            match first.delivery.as_ref().map(Delivery::outcome) {
                Some(None) => return None,
                Some(Some(Err(error))) => return Some((error, Arc::clone(&first.offset))),
                Some(Some(Ok(Delivered { offset: Some(offset), .. }))) => {
                    task.delivered(&first.partition, &first.offset, offset);
                }
                Some(Some(Ok(_))) | None => {}
            }
            self.pass();
        }
        None
    }

    /// The topic of the first record that is not safe.
    pub(super) fn first_topic(&self) -> Option<&str> {
        self.waiting.front()?.topic.as_deref()
    }

    pub(super) fn unacknowledged(&self) -> usize {
        self.waiting.len()
    }

    /// Whether the offsets of all records are stored.
    pub(super) fn is_empty(&self) -> bool {
        self.waiting.is_empty() && self.safe.is_empty()
    }

    /// Moves the records of `later` behind these.
    pub(super) fn append(&mut self, later: &mut Self) {
        for (partition, offset) in later.safe.drain(..) {
            self.push((partition, offset), None);
        }
        self.waiting.append(&mut later.waiting);
    }

    /// Takes the first record for safe.
    pub(super) fn pass(&mut self) {
        if let Some(Waiting { partition, offset, .. }) = self.waiting.pop_front() {
            note(&mut self.safe, &partition, &offset);
        }
    }

    /// Why records were given up. Most of them only because an earlier one was: that one tells more.
    pub(super) fn failure(&self) -> Option<Arc<client_core::Error>> {
        let outcomes = self.waiting.iter().filter_map(|record| record.delivery.as_ref()?.outcome());
        let mut errors = outcomes.filter_map(Result::err);
        errors.find(|error| !matches!(**error, client_core::Error::Transaction(_)))
    }

    /// The offsets that can be stored.
    pub(super) fn safe(&self) -> Offsets {
        plain(&self.safe)
    }

    /// The offsets after all records, for a transaction: it stores all of them or none.
    pub(super) fn all(&self) -> Offsets {
        let mut all = self.safe.clone();
        for Waiting { partition, offset, .. } in &self.waiting {
            note(&mut all, partition, offset);
        }
        plain(&all)
    }

    /// Forgets the offsets that are stored.
    pub(super) fn stored(&mut self) {
        self.safe.clear();
    }

    /// Forgets everything.
    pub(super) fn clear(&mut self) {
        self.waiting.clear();
        self.safe.clear();
    }
}

fn note(
    offsets: &mut Vec<(Arc<JsonObject>, Arc<JsonObject>)>,
    partition: &Arc<JsonObject>,
    offset: &Arc<JsonObject>,
) {
    // With many partitions, comparing their contents for every record would dominate.
    let same = offsets.iter().position(|(known, _)| Arc::ptr_eq(known, partition));
    match same.or_else(|| offsets.iter().position(|(known, _)| known == partition)) {
        Some(at) => offsets[at].1 = Arc::clone(offset),
        None => offsets.push((Arc::clone(partition), Arc::clone(offset))),
    }
}

fn plain(offsets: &[(Arc<JsonObject>, Arc<JsonObject>)]) -> Offsets {
    offsets.iter().map(|(partition, offset)| ((**partition).clone(), (**offset).clone())).collect()
}

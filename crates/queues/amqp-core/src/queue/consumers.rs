//! Chooses the consumer for the next message: by priority, then in turn, within each one's prefetch.

use super::Item;

/// Unique on a node.
pub type ConsumerId = u64;

/// The way to a consumer's channel.
pub trait Sink {
    /// How many messages the channel and its connection can take now.
    fn room(&self) -> usize;
    fn deliver(&self, item: Item);
}

#[derive(Debug)]
pub struct Consumer<S> {
    pub id: ConsumerId,
    /// 0 is no limit.
    pub prefetch: u16,
    /// A message counts as acknowledged when it is delivered.
    pub no_ack: bool,
    pub priority: i64,
    pub sink: S,
}

#[derive(Debug)]
struct Entry<S> {
    consumer: Consumer<S>,
    unacked: usize,
    /// Its latest delivery must stay its only one until that is settled.
    is_reserved: bool,
}

impl<S: Sink> Entry<S> {
    fn credit(&self) -> usize {
        match usize::from(self.consumer.prefetch) {
            _ if self.is_reserved && self.unacked > 0 => 0,
            0 => self.consumer.sink.room(),
            prefetch => match prefetch.saturating_sub(self.unacked) {
                0 => 0,
                left => left.min(self.consumer.sink.room()),
            },
        }
    }
}

/// A queue's consumers on this node, in the order in which they are offered a message.
#[derive(Debug)]
pub struct Consumers<S> {
    entries: Vec<Entry<S>>,
    /// With a single active consumer: the only one that gets messages, if it is among these.
    active: Option<Option<ConsumerId>>,
}

impl<S: Sink> Consumers<S> {
    pub(super) fn new(has_single_active: bool) -> Self {
        Self { entries: Vec::new(), active: has_single_active.then_some(None) }
    }

    pub fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    pub fn add(&mut self, consumer: Consumer<S>) {
        let at = self.entries.partition_point(|it| it.consumer.priority >= consumer.priority);
        self.entries.insert(at, Entry { consumer, unacked: 0, is_reserved: false });
    }

    pub fn remove(&mut self, id: ConsumerId) {
        self.entries.retain(|entry| entry.consumer.id != id);
    }

    pub fn set_prefetch(&mut self, id: ConsumerId, prefetch: u16) {
        if let Some(entry) = self.entries.iter_mut().find(|it| it.consumer.id == id) {
            entry.consumer.prefetch = prefetch;
        }
    }

    /// Removes all consumers, and returns their sinks.
    pub fn take_all(&mut self) -> Vec<S> {
        self.entries.drain(..).map(|entry| entry.consumer.sink).collect()
    }

    /// Names the single active consumer. It has no effect on a queue that has none.
    pub fn activate(&mut self, id: Option<ConsumerId>) {
        self.active = self.active.and(Some(id));
    }

    /// Whether a consumer has unacknowledged deliveries.
    pub fn is_busy(&self, id: ConsumerId) -> bool {
        self.entries.iter().any(|entry| entry.consumer.id == id && entry.unacked > 0)
    }

    fn is_active(&self, entry: &Entry<S>) -> bool {
        self.active.is_none_or(|active| active == Some(entry.consumer.id))
    }

    /// Whether a consumer could get messages if it had credit.
    pub(super) fn has_active(&self) -> bool {
        self.entries.iter().any(|entry| self.is_active(entry))
    }

    /// The number of messages that the consumers can take now.
    pub(super) fn demand(&self) -> usize {
        let active = self.entries.iter().filter(|entry| self.is_active(entry));
        active.map(Entry::credit).fold(0, usize::saturating_add)
    }

    /// Returns the credit of a delivery. The consumer may be gone.
    pub(super) fn settled(&mut self, id: Option<ConsumerId>) {
        if let Some(entry) = self.entries.iter_mut().find(|it| Some(it.consumer.id) == id) {
            entry.unacked = entry.unacked.saturating_sub(1);
        }
    }

    /// Returns the consumer that must get the next message, and counts the delivery. A message
    /// that goes alone needs a consumer that has no other.
    pub(super) fn choose(&mut self, is_alone: bool) -> Option<&Consumer<S>> {
        let is_free = |it: &Entry<S>| it.credit() > 0 && (!is_alone || it.unacked == 0);
        let at = self.entries.iter().position(|it| self.is_active(it) && is_free(it))?;
        let priority = self.entries[at].consumer.priority;
        let end = self.entries.partition_point(|it| it.consumer.priority >= priority);
        self.entries[at..end].rotate_left(1);
        let entry = &mut self.entries[end - 1];
        entry.unacked += usize::from(!entry.consumer.no_ack);
        entry.is_reserved = is_alone;
        Some(&entry.consumer)
    }
}

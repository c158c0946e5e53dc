//! Counts the replicas of each topic on each broker, so that a plan spreads a topic, and not only bytes.

use std::collections::BTreeMap;

use wire::Str;

use crate::layout::Layout;

pub(crate) struct Shares {
    /// By topic, and by the brokers that take replicas.
    counts: BTreeMap<Str, BTreeMap<i32, usize>>,
    /// The most replicas of a topic that one broker should have.
    limits: BTreeMap<Str, usize>,
}

impl Shares {
    pub(crate) fn of(layout: &Layout) -> Self {
        let mut counts: BTreeMap<Str, BTreeMap<i32, usize>> = BTreeMap::new();
        for partition in layout.partitions() {
            let of_topic = counts.entry(partition.topic.clone()).or_default();
            for id in partition.replicas.iter().filter(|id| layout.takes_replicas(**id)) {
                *of_topic.entry(*id).or_default() += 1;
            }
        }
        let brokers = layout.brokers().filter(|it| it.takes_replicas()).count().max(1);
        let mut limits = BTreeMap::new();
        for (topic, of_topic) in &counts {
            let replicas: usize = of_topic.values().sum();
            // Half as much again as an even share leaves room to even out partitions of different sizes.
            let limit = replicas.div_ceil(brokers).max(replicas * 3 / (2 * brokers));
            limits.insert(topic.clone(), limit);
        }
        Self { counts, limits }
    }

    pub(crate) fn count(&self, topic: &Str, id: i32) -> usize {
        self.counts.get(topic).and_then(|of_topic| of_topic.get(&id)).copied().unwrap_or(0)
    }

    /// Whether a broker can get another replica of a topic without having too much of it.
    pub(crate) fn has_room(&self, topic: &Str, id: i32) -> bool {
        self.limits.get(topic).is_some_and(|limit| self.count(topic, id) < *limit)
    }

    pub(crate) fn note_move(&mut self, topic: &Str, from: i32, to: i32) {
        if let Some(of_topic) = self.counts.get_mut(topic) {
            of_topic.entry(from).and_modify(|count| *count -= 1);
            *of_topic.entry(to).or_default() += 1;
        }
    }
}

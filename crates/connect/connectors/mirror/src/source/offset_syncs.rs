//! Decides which offset pairs are worth recording, and writes them.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use client_core::{
    Cluster, Delivery, Producer, ProducerConfig, ProducerRecord, StateTopic, Str, TopicPartition,
};
use connector::{Error, Settings};
use env::Env;

use crate::flow::{self, Side};
use crate::formats::OffsetSync;
use crate::policy::Policy;
use crate::settings::{EMIT_SYNCS, LAG_MAX, SYNCS_FACTOR};

/// How many syncs of a partition can wait to be sent.
const DUE_MAX: usize = 64;

/// The syncs of one partition.
#[derive(Debug, Default)]
struct Spacing {
    last_record: Option<OffsetSync>,
    last_chosen: Option<OffsetSync>,
    /// Chosen and not sent yet, oldest first.
    due: VecDeque<OffsetSync>,
}

impl Spacing {
    /// A sync is due for the first record, after `lag_max` records, and after a gap.
    fn add(&mut self, record: OffsetSync, lag_max: i64) {
        let last = self.last_record.replace(record);
        let has_restarted = last.is_some_and(|last| {
            record.upstream <= last.upstream || record.downstream < last.downstream
        });
        if has_restarted {
            self.due.clear();
        }
        let is_near = |chosen: OffsetSync| record.downstream - (chosen.downstream + 1) < lag_max;
        if has_restarted || !self.last_chosen.is_some_and(is_near) {
            self.choose_last();
        } else if last.is_some_and(|last| record.upstream != last.upstream + 1) {
            // A compacted or transactional topic can have a gap after every record.
            if self.due.iter().nth_back(1).copied().is_some_and(is_near) {
                self.due.pop_back();
            }
            self.choose_last();
        }
    }

    fn choose_last(&mut self) {
        if self.last_chosen == self.last_record {
            return;
        }
        self.last_chosen = self.last_record;
        self.due.extend(self.last_record);
        if self.due.len() > DUE_MAX {
            // The sync whose neighbors are closest goes. The oldest stays, since no offset before
            // the first sync can be translated.
            let span = |at: &usize| self.due[at + 1].downstream - self.due[at - 1].downstream;
            if let Some(at) = (1..DUE_MAX).min_by_key(span) {
                self.due.remove(at);
            }
        }
    }
}

pub(super) struct OffsetSyncs {
    producer: Producer,
    topic: Str,
    lag_max: i64,
    partitions: BTreeMap<TopicPartition, Spacing>,
    /// The last one sent. No more are sent until it has an outcome.
    in_flight: Option<Delivery>,
}

impl OffsetSyncs {
    /// Creates the topic. `None` if offset syncs are off.
    pub(super) async fn start(env: &Env, settings: &Settings) -> Result<Option<Self>, Error> {
        if !settings.boolean(&EMIT_SYNCS)? {
            return Ok(None);
        }
        let side = Side::of_offset_syncs(settings)?;
        let topic = Str::from(Policy::new(settings)?.offset_syncs_topic(side == Side::Source));
        let admin = Cluster::new(env, side.client(settings, "admin")?);
        let factor = (flow::factor(settings, &SYNCS_FACTOR)?, &SYNCS_FACTOR);
        flow::ensure_internal(&StateTopic::new(&admin, topic.clone()), factor).await?;
        let mut config = ProducerConfig::default();
        side.configure(settings, "producer", |name, value| config.set(name, value))?;
        // Replication must not wait for the syncs.
        (config.block_max, config.transactional_id) = (Duration::from_secs(1), None);
        let producer =
            Producer::new(&Cluster::new(env, side.client(settings, "producer")?), config);
        let (lag_max, partitions) = (settings.integer(&LAG_MAX)?, BTreeMap::new());
        Ok(Some(OffsetSyncs { producer, topic, lag_max, partitions, in_flight: None }))
    }

    pub(super) fn add(&mut self, partition: &TopicPartition, record: OffsetSync) {
        match self.partitions.get_mut(partition) {
            Some(spacing) => spacing.add(record, self.lag_max),
            None => self.partitions.entry(partition.clone()).or_default().add(record, self.lag_max),
        }
    }

    /// Makes each partition's last record due, so that a group at the end is translated exactly.
    pub(super) fn choose_last(&mut self) {
        self.partitions.values_mut().for_each(Spacing::choose_last);
    }

    /// Sends what is due. A sync that is lost only makes a translation less exact. Cancel-safe.
    pub(super) async fn send(&mut self) {
        match self.in_flight.as_ref().map(Delivery::outcome) {
            Some(None) => return,
            Some(Some(Err(error))) => tracing::warn!("cannot write to {}: {error}", self.topic),
            Some(Some(Ok(_))) | None => {}
        }
        self.in_flight = None;
        for (partition, spacing) in &mut self.partitions {
            while let Some((key, value)) = spacing.due.front().map(|sync| sync.encode(partition)) {
                let (topic, key, value) = (self.topic.clone(), Some(key), Some(value));
                let record =
                    ProducerRecord { topic, partition: Some(0), key, value, ..Default::default() };
                match self.producer.send(record).await {
                    Ok(delivery) => self.in_flight = Some(delivery),
                    Err(error) => return tracing::warn!("cannot write to {}: {error}", self.topic),
                }
                spacing.due.pop_front();
            }
        }
    }

    pub(super) async fn close(&mut self) {
        let last = async {
            self.producer.flush().await;
            self.choose_last();
            self.send().await;
            self.producer.flush().await;
        };
        let _ = tokio::time::timeout(Duration::from_secs(2), last).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn syncs_are_due_at_the_start_at_gaps_and_after_the_lag() {
        let mut spacing = Spacing::default();
        let records = (0..6).chain(8..10).zip(100..);
        let due = records.filter_map(|(upstream, downstream)| {
            spacing.add(OffsetSync { upstream, downstream }, 3);
            spacing.due.pop_front().map(|sync| sync.upstream)
        });
        assert_eq!(due.collect::<Vec<_>>(), [0, 4, 8]);
        spacing.choose_last();
        assert_eq!(spacing.due.pop_front(), Some(OffsetSync { upstream: 9, downstream: 107 }));
        spacing.choose_last();
        assert!(spacing.due.is_empty());
    }

    fn due_after(upstreams: impl Iterator<Item = i64>) -> Vec<i64> {
        let mut spacing = Spacing::default();
        for (upstream, downstream) in upstreams.zip(0..) {
            spacing.add(OffsetSync { upstream, downstream }, 100);
        }
        spacing.due.iter().map(|sync| sync.upstream).collect()
    }

    #[test]
    fn a_burst_keeps_its_first_sync_and_spreads_the_others() {
        assert_eq!(due_after(0..500), [0, 101, 202, 303, 404]);
        assert_eq!(due_after((0..500).step_by(2)), [0, 200, 400, 498]);
        assert_eq!(due_after((0..500).chain(7..9)), [7]);
        let due = due_after(0..100_000);
        assert_eq!((due.len(), due[0], due[DUE_MAX - 1]), (DUE_MAX, 0, 99_990));
        assert!(due.windows(2).all(|pair| pair[1] - pair[0] < 4_000), "{due:?}");
    }
}

//! Cuts a backup at an earlier time.
//!
//! A partition ends before its first batch with a later timestamp. A transaction with commit
//! markers on both sides of that cut is aborted everywhere. Its markers have the same producer ID and
//! epoch, which name one transaction only from transaction version 2 on. The log does not say which
//! markers of older producers belong together, so a cut between two that might is rejected.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use client_core::BoxFuture;
use records::{BatchView, EndTxnMarker};

use super::Plan;
use crate::manifest::{Chunk, Partition, Topic, format_time};
use crate::repository::{self, damaged, pack_key};
use crate::{Error, topics};

/// The markers of a transaction are taken to be written within this time.
const MARKERS_MS: i64 = 60_000;
/// And its records within this time before them: the default of `transaction.max.timeout.ms`.
const TRANSACTION_MS: i64 = 900_000;

/// A producer ID and the epoch of its markers.
type Producer = (i64, i16);

/// What a partition has around the time.
#[derive(Debug, Default)]
struct Scanned {
    end: i64,
    /// The time of each producer's last commit below the end.
    earlier: BTreeMap<Producer, i64>,
    /// The time of each producer's first commit above the end.
    later: BTreeMap<Producer, i64>,
    /// Those that have bumped their epoch to commit, so that it names one transaction.
    named: BTreeSet<Producer>,
}

/// Two commit markers that may be of one transaction: one below the cut, and one above it.
#[derive(Debug, PartialEq, Eq)]
struct Doubt {
    producer_id: i64,
    /// Their partitions, by position.
    below: usize,
    above: usize,
    time_ms: i64,
}

/// Returns the transactions to abort, and a transaction that may be torn all the same.
fn decide(scanned: &[Scanned]) -> (BTreeSet<Producer>, Option<Doubt>) {
    let named: BTreeSet<&Producer> = scanned.iter().flat_map(|it| &it.named).collect();
    let mut earlier = BTreeMap::<&Producer, Vec<(usize, i64)>>::new();
    for (below, it) in scanned.iter().enumerate() {
        it.earlier.iter().for_each(|(key, ms)| earlier.entry(key).or_default().push((below, *ms)));
    }
    let (mut aborted, mut doubt) = (BTreeSet::new(), None);
    for (above, it) in scanned.iter().enumerate() {
        for (producer, &time_ms) in &it.later {
            if named.contains(producer) {
                aborted.insert(*producer);
                continue;
            }
            let is_near = |(below, ms): &&(usize, i64)| {
                *below != above && time_ms.saturating_sub(*ms) <= MARKERS_MS
            };
            let near = earlier.get(producer).into_iter().flatten().find(is_near);
            if let Some(&(below, _)) = near {
                doubt.get_or_insert(Doubt { producer_id: producer.0, below, above, time_ms });
            }
        }
    }
    (aborted, doubt)
}

impl Plan {
    pub(super) async fn cut_at(&mut self, at_ms: i64, may_tear: bool) -> Result<(), Error> {
        let topics =
            self.topics.iter().enumerate().filter(|(_, it)| !topics::allocates_ids(&it.source));
        let places = topics.flat_map(|(nth, it)| (0..it.ends.len()).map(move |index| (nth, index)));
        let places: Vec<(usize, usize)> = places.collect();
        let mut scanned = self.scan_all(&places, at_ms, at_ms).await?;
        // A record with a timestamp in the future ends its partition early.
        let first_ms = scanned.iter().flat_map(|it| it.later.values()).min().copied();
        if let Some(first_ms) = first_ms.filter(|first_ms| *first_ms < at_ms) {
            scanned = self.scan_all(&places, first_ms, at_ms).await?;
        }
        let doubt;
        (self.aborted, doubt) = decide(&scanned);
        if let Some(Doubt { producer_id, below, above, time_ms }) = doubt {
            let [below, above] = [places[below], places[above]]
                .map(|(nth, index)| format!("{}-{index}", self.topics[nth].source));
            let risk = format!(
                "a transaction may be restored in {below} but not in {above}: producer {producer_id} \
                 does not use transaction version 2, and committed at {}",
                format_time(time_ms)
            );
            if !may_tear {
                return Err(Error::Rejected(format!(
                    "{risk}. Restore a whole backup with --backup, choose a time at which the \
                     producer paused for a minute, or add --allow-torn-transactions"
                )));
            }
            self.warnings.push(risk);
        }
        let mut compacted = BTreeSet::new();
        for ((nth, index), scanned) in places.into_iter().zip(&scanned) {
            let topic = &mut self.topics[nth];
            let source = &self.manifest.contents.topics[topic.nth];
            let later =
                source.partitions[index].chunks.iter().filter(|it| it.end > scanned.end).skip(1);
            topic.bytes -= later.map(|chunk| u64::from(chunk.size)).sum::<u64>();
            if source.is_compacted && scanned.end < topic.ends[index] {
                compacted.insert(source.name.clone());
            }
            topic.ends[index] = scanned.end;
        }
        self.warnings.extend(compacted.iter().map(|name| {
            format!("{name} is compacted: a key that was written after that time may have lost its earlier value")
        }));
        Ok(())
    }

    /// `places` are positions in `topics`, with a partition. Commits are found from `from_ms` on.
    async fn scan_all(
        &self,
        places: &[(usize, usize)],
        from_ms: i64,
        at_ms: i64,
    ) -> Result<Vec<Scanned>, Error> {
        let mut scans = Vec::<BoxFuture<'_, Result<Scanned, Error>>>::new();
        for &(nth, index) in places {
            let source = self.source(&self.topics[nth]);
            scans.push(Box::pin(self.scan(source, &source.partitions[index], from_ms, at_ms)));
        }
        repository::all(scans).await.into_iter().collect()
    }

    async fn scan(
        &self,
        topic: &Topic,
        partition: &Partition,
        from_ms: i64,
        at_ms: i64,
    ) -> Result<Scanned, Error> {
        let mut scanned = Scanned { end: partition.end, ..Scanned::default() };
        let (mut is_cut, mut offset) = (false, partition.start);
        // The epoch of each producer's open transaction.
        let mut open = BTreeMap::new();
        for chunk in &partition.chunks {
            let is_near =
                chunk.max_timestamp >= from_ms.saturating_sub(TRANSACTION_MS + MARKERS_MS);
            if !((!is_cut && chunk.max_timestamp > at_ms)
                || (chunk.has_transactions && (is_cut || is_near)))
            {
                offset = offset.max(chunk.end);
                continue;
            }
            let bytes = self.read(topic, chunk).await?;
            for batch in records::batches(&bytes).flatten() {
                if !is_cut && batch.max_timestamp() > at_ms {
                    (is_cut, scanned.end) = (true, offset);
                }
                offset = offset.max(batch.next_offset());
                let (id, epoch, time) =
                    (batch.producer_id(), batch.producer_epoch(), batch.max_timestamp());
                if batch.is_transactional() && !batch.is_control() {
                    open.insert(id, epoch);
                }
                let Some(marker) = marker_of(&batch) else { continue };
                if is_cut && time > at_ms.saturating_add(MARKERS_MS) {
                    return Ok(scanned);
                }
                let is_named = open.remove(&id).is_some_and(|of_records| epoch > of_records);
                if !marker.committed || time < from_ms.saturating_sub(MARKERS_MS) && !is_cut {
                    continue;
                }
                scanned.named.extend(is_named.then_some((id, epoch)));
                if is_cut {
                    _ = scanned.later.entry((id, epoch)).or_insert(time);
                } else {
                    _ = scanned.earlier.insert((id, epoch), time);
                }
            }
        }
        Ok(scanned)
    }

    /// Returns the batches of a chunk.
    pub(super) async fn read(&self, topic: &Topic, chunk: &Chunk) -> Result<Bytes, Error> {
        let stored = chunk.read(&self.store).await?;
        let of_topic = topic.data_key.as_ref().map(|_| self.topic_keys.get(&topic.id));
        let mut keys = of_topic.into_iter().chain(topic.is_secret.then_some(self.key.as_ref()));
        let plain = keys.try_fold(stored, |stored, key| key?.decrypt(&stored));
        plain.ok_or_else(|| damaged(&self.store, &pack_key(chunk.pack), "it cannot be decrypted"))
    }
}

pub(super) fn marker_of(batch: &BatchView<'_>) -> Option<EndTxnMarker> {
    let records = batch.is_control().then(|| batch.records(1 << 20))?.ok()?;
    EndTxnMarker::read(&records.iter().next()?.ok()?).ok()?
}

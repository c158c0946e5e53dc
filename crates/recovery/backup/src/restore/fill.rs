//! Imports the records of a plan's topics.

use budget::Reservation;
use bytes::Bytes;
use client_core::{BoxFuture, ClusterSnapshot};
use futures_util::{StreamExt as _, stream};
use records::{BatchView, EndTxnMarker};
use sorting::SharedSort as _;
use wire::Str;

use super::pace::Pace;
use super::part::{Gap, Piece};
use super::reserved_ids::new_range;
use super::transactions::marker_of;
use super::{Plan, TopicPlan, gap};
use crate::brokers::{self, retrying};
use crate::import::Importer;
use crate::repository::{CONCURRENCY, damaged};
use crate::{Error, Progress, gate, topics};

/// Chunks of one partition that are downloaded while another is appended.
const READ_AHEAD: usize = 3;
/// The memory of one partition: those chunks, and copies of the one that is appended.
const PARTITION_BYTES: usize = 24 << 20;
/// Small chunks are appended together.
const REQUEST_BYTES: usize = 1 << 20;

/// The place of a topic in the plan, a partition, and how its import ended.
type Filled = (usize, usize, Result<Option<Gap>, Error>);

struct Filling<'a> {
    plan: &'a Plan,
    layout: ClusterSnapshot,
    pace: Pace,
    progress: &'a Progress,
}

impl Plan {
    pub(super) async fn fill(
        &mut self,
        places: &[usize],
        progress: &Progress,
    ) -> Result<(), Error> {
        for (place, index, result) in self.fill_partitions(places, progress).await? {
            let result = result.map(|gap| self.topics[place].parts[index].gap = gap);
            self.settle(place, result)?;
        }
        Ok(())
    }

    async fn fill_partitions(
        &self,
        places: &[usize],
        progress: &Progress,
    ) -> Result<Vec<Filled>, Error> {
        let mut topics: Vec<_> = self.pending(places).collect();
        // Tiered topics are paced by the space that the others leave.
        topics.shared_sort_by_key(|(_, topic)| is_uploaded(topic));
        let names: Vec<Str> = topics.iter().map(|(_, topic)| topic.name.clone()).collect();
        let cluster = &self.cluster;
        let layout =
            retrying(cluster.env(), &|| Box::pin(brokers::snapshot_with(cluster, &names))).await?;
        let filling = &Filling { plan: self, layout, pace: Pace::default(), progress };
        let mut work: Vec<BoxFuture<'_, Filled>> = Vec::new();
        for (place, topic) in topics {
            for index in 0..topic.parts.len() {
                work.push(Box::pin(async move {
                    (place, index, filling.partition(topic, index).await)
                }));
            }
        }
        let memory = reserve(work.len(), progress).await?;
        let mut work = unordered(work, (memory.bytes() / PARTITION_BYTES).max(1));
        let mut filled = Vec::new();
        while let Some(next) = work.next().await {
            match next {
                (_, _, Err(error)) if !self.is_of_one_topic(&error) => return Err(error),
                next => filled.push(next),
            }
        }
        Ok(filled)
    }
}

impl Filling<'_> {
    async fn partition(&self, topic: &TopicPlan, index: usize) -> Result<Option<Gap>, Error> {
        let (cluster, part) = (&self.plan.cluster, &topic.parts[index]);
        let mut importer = Importer::open(cluster, &self.layout, &topic.name, index as i32).await?;
        // Such a topic gets all records again after an interruption, which a replay does not mind.
        let shift = if topics::is_appendable(&topic.name) { importer.end } else { 0 };
        let records_end = self.copy(topic, index, shift, &mut importer).await?;
        // Otherwise the service that wrote the first records must keep its sequence numbers.
        if shift == 0 {
            importer.finish(part.start.min(part.end), part.end).await?;
        }
        let now_ms = cluster.env().clock().wall_ms();
        let elapsed_ms = now_ms.saturating_sub(part.reached_ms);
        if topic.reserves_ids {
            let batch = new_range(importer.end, now_ms);
            importer.append(batch).await?;
        }
        if !topic.has_gap {
            return Ok(None);
        }
        let is_empty = part.is_empty();
        let next = gap::unreached(part.reached, elapsed_ms).max(importer.end);
        importer.finish(if is_empty { next } else { part.start }, next).await?;
        Ok(Some(Gap { records_end: if is_empty { 0 } else { records_end }, next }))
    }

    /// Returns an offset from which on the partition has only markers and empty batches.
    async fn copy(
        &self,
        topic: &TopicPlan,
        index: usize,
        shift: i64,
        importer: &mut Importer<'_>,
    ) -> Result<i64, Error> {
        let (plan, part) = (self.plan, &topic.parts[index]);
        let mut records_end = part.start;
        let mut reads: Vec<BoxFuture<'_, Result<(&Piece, Bytes), Error>>> = Vec::new();
        for piece in part.kept() {
            if piece.chunk.end < part.end && piece.chunk.end + shift <= importer.end {
                self.progress.add(piece.chunk.size.into(), 0);
                records_end = piece.chunk.end;
            } else {
                reads.push(Box::pin(async move { Ok((piece, plan.read(topic, piece).await?)) }));
            }
        }
        let (mut reads, mut request) = (read_ahead(reads), Vec::new());
        while let Some(read) = reads.next().await {
            let (Piece { chunk, from, .. }, bytes) = read?;
            let damage = |it: records::Error| damaged(&plan.store, &chunk.key(), &it.to_string());
            for batch in records::batches(&bytes) {
                let batch = batch.map_err(damage)?;
                let is_rewound = batch.base_offset() >= part.cut
                    && topic.rewound_producers.contains(&batch.producer_id());
                if is_rewound || batch.base_offset() < *from || batch.next_offset() > part.end {
                    continue;
                }
                if !batch.is_control() && batch.record_count() != Some(0) {
                    records_end = batch.next_offset();
                }
                self.prepare(&batch, shift, &mut request).map_err(damage)?;
            }
            if request.len() >= REQUEST_BYTES {
                self.wait_for_room(topic, index).await;
                importer.append(std::mem::take(&mut request).into()).await?;
            }
            self.progress.add(chunk.size.into(), chunk.size.into());
        }
        importer.append(request.into()).await?;
        Ok(records_end)
    }

    async fn wait_for_room(&self, topic: &TopicPlan, index: usize) {
        let known = self.layout.topics.get(&topic.name).and_then(|it| it.partitions.get(index));
        if let Some(known) = known.filter(|_| is_uploaded(topic)) {
            let partition = (topic.name.clone(), index as i32);
            self.pace.admit(&self.plan.cluster, &partition, &known.isr_nodes, self.progress).await;
        }
    }

    /// Appends the batch to `out` as it is to be imported.
    fn prepare(
        &self,
        batch: &BatchView<'_>,
        shift: i64,
        out: &mut Vec<u8>,
    ) -> Result<(), records::Error> {
        let (position, producer) = (out.len(), (batch.producer_id(), batch.producer_epoch()));
        match self.plan.aborted.contains(&producer).then(|| marker_of(batch)).flatten() {
            Some(marker) => {
                let abort = EndTxnMarker { committed: false, ..marker };
                out.extend_from_slice(&abort.batch(producer.0, producer.1, batch.max_timestamp()));
                out[position..][..8].copy_from_slice(&batch.base_offset().to_be_bytes());
            }
            None => batch.write_in_current_format(out)?,
        }
        if let Some(offset) = out[position..].first_chunk_mut::<8>() {
            *offset = i64::from_be_bytes(*offset).saturating_add(shift).to_be_bytes();
        }
        Ok(())
    }
}

fn is_uploaded(topic: &TopicPlan) -> bool {
    gate::is_on(&topic.settings, "remote.storage.enable")
        && !gate::is_on(&topic.settings, gate::COPY_DISABLE)
}

fn read_ahead<'a, T: Send + 'a>(reads: Vec<BoxFuture<'a, T>>) -> stream::BoxStream<'a, T> {
    stream::iter(reads).buffered(READ_AHEAD).boxed()
}

fn unordered<'a, T: Send + 'a>(
    work: Vec<BoxFuture<'a, T>>,
    count: usize,
) -> stream::BoxStream<'a, T> {
    stream::iter(work).buffer_unordered(count).boxed()
}

/// Waits for the memory of the partitions that are filled at a time.
async fn reserve(partitions: usize, progress: &Progress) -> Result<Reservation, Error> {
    let account = env::current_account();
    let bytes = (partitions.min(CONCURRENCY) * PARTITION_BYTES).min(account.limit() / 2);
    if let Ok(reservation) = account.try_reserve(bytes) {
        return Ok(reservation);
    }
    progress.doing(format!("waiting for memory ({})", budget::SETTING));
    account.reserve(bytes).await.map_err(|error| Error::Rejected(error.to_string()))
}

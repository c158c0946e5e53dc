//! Forwards a queue's undeliverable records to its dead letter topic.
//!
//! A record is finished only once it is in that topic. Failed writes are retried indefinitely, and
//! a record that cannot be written does not block the others.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use std::time::Duration;

use env::{Backoff, Instant};
use metadata::Image;
use records::{BatchBuilder, Compression, Record};
use share::queue::DeadLetter;
use wire::{Bytes, Str};

use super::letter::Route;
use super::scan::bytes_of;
use super::settings::QueueSettings;
use super::target::{Error, Target, takes_dead_letters};
use crate::share::partition::{Access, SharedPartition};
use crate::state::Broker;

/// The record limit and the approximate byte limit for one round's reads.
const ROUND_RECORDS: usize = 500;
const ROUND_BYTES: usize = 1 << 20;
/// An upper bound on the encoding overhead of a record or a header.
const OVERHEAD_BYTES: usize = 32;
/// The initial and maximum retry backoff.
const RETRY: (Duration, Duration) = (Duration::from_millis(50), Duration::from_secs(5));
/// How long failures must persist before the first warning, and the interval between warnings.
const WARNINGS: (Duration, Duration) = (Duration::from_secs(1), Duration::from_secs(60));

/// Dead letters that are written together.
struct Round {
    /// The source offsets, including those of records dropped to break a cycle.
    offsets: Vec<i64>,
    batch: BatchBuilder,
}

impl SharedPartition {
    /// Runs until no dead letter is left.
    pub(super) async fn forward_dead_letters(self: Arc<Self>, weak: Weak<Broker>) {
        let mut retry = Backoff::new(RETRY.0, RETRY.1);
        let (mut from, mut warn_at) = (0, None::<Instant>);
        while let Some(broker) = weak.upgrade() {
            let next = self.with_queue(&broker, |served| {
                let next = |from| served.machine.dead_letters(from).take(ROUND_RECORDS).collect();
                let dead: Vec<DeadLetter> = next(from);
                let dead = if dead.is_empty() { next(0) } else { dead };
                served.is_forwarding = !dead.is_empty();
                (dead, Arc::clone(&served.settings))
            });
            let Access::Done((dead, settings)) = next else { return };
            let (Some(first), Some(topic)) = (dead.first(), &settings.dead_letter_topic) else {
                return;
            };
            let Err(error) = self.forward(&broker, topic, &settings, &dead).await else {
                retry.reset();
                continue;
            };
            if matches!(error, Error::TooLarge(_) | Error::Unreadable(_)) {
                from = first.offset + 1;
            }
            let (env, group) = (broker.env.clone(), &self.key.group_id);
            broker.shares.counters.update(group, |counts| counts.failures += 1);
            drop(broker);
            if *warn_at.get_or_insert_with(|| env.now() + WARNINGS.0) <= env.now() {
                warn_at = Some(env.now() + WARNINGS.1);
                tracing::warn!("share group {group} cannot write dead letters to {topic}: {error}");
            }
            env.sleep(retry.next(env.random())).await;
        }
    }

    /// Writes some of `dead`, at least the first.
    async fn forward(
        &self,
        broker: &Arc<Broker>,
        topic: &Str,
        settings: &QueueSettings,
        dead: &[DeadLetter],
    ) -> Result<(), Error> {
        let source = (&**self.replica.topic(), self.key.partition);
        if let Some(reason) = broker.dead_letter_suspension(&self.key.group_id, source.0, topic) {
            return Err(Error::Suspended(reason));
        }
        let target = Target::find(broker, topic, source, settings.copies_records)?;
        let stored = [&self.key.group_id, self.replica.topic(), topic].map(Str::as_str);
        let [group, source, target_name] = names_in_headers(&broker.image(), stored);
        let route = Route {
            group,
            topic: source,
            partition: self.key.partition,
            is_chained: takes_dead_letters(&broker.image(), self.replica.topic()),
            target: target_name,
            copies_records: settings.copies_records,
            now_ms: broker.env.clock().wall_ms(),
        };
        let (count, sources) = if route.copies_records || route.is_chained {
            self.read_sources(settings, dead)?
        } else {
            (dead.len(), BTreeMap::new())
        };
        let Round { offsets, batch } =
            round(&route, &dead[..count], sources, target.batch_bytes_max);
        let written = u64::from(batch.record_count().unsigned_abs());
        if written > 0 {
            let batch =
                fitted(batch, target.batch_bytes_max).ok_or(Error::TooLarge(dead[0].offset))?;
            target.write(broker, batch).await?;
        }
        self.with_queue(broker, |served| {
            offsets.iter().for_each(|offset| served.machine.dead_letter_written(*offset));
        });
        let cycles = offsets.len() as u64 - written;
        broker.shares.counters.update(&self.key.group_id, |counts| {
            if counts.cycles == 0 && cycles > 0 {
                tracing::warn!(
                    "share group {} drops dead letters that cycle through {topic}",
                    self.key.group_id
                );
            }
            counts.dead_letters += written;
            counts.cycles += cycles;
        });
        Ok(())
    }

    /// Reads the source records for a prefix of `dead`, and returns the prefix length with them.
    /// Records that were given up or removed by compaction are omitted.
    fn read_sources(
        &self,
        settings: &QueueSettings,
        dead: &[DeadLetter],
    ) -> Result<(usize, BTreeMap<i64, Record>), Error> {
        let offsets: Vec<i64> = dead.iter().map(|dead| dead.offset).collect();
        let picked = self.pick(&offsets, settings.visibility, ROUND_BYTES as u64, true);
        let picked = picked.map_err(|error| Error::Unreadable(error.to_string()))?;
        if picked.count == 0 {
            return Err(Error::Unreadable(format!("offset {} is not available", dead[0].offset)));
        }
        let bytes_max = self.replica.produce_rules().max_decompressed_bytes;
        let (mut sources, mut size) = (BTreeMap::new(), 0);
        for range in &picked.ranges {
            let bytes = bytes_of(range).map_err(|error| Error::Unreadable(error.to_string()))?;
            for batch in records::batches(&bytes).map_while(Result::ok) {
                let records = batch.verify_crc().and_then(|()| batch.records(bytes_max));
                for record in records.iter().flatten().map_while(Result::ok) {
                    let Ok(place) = offsets.binary_search(&record.offset) else { continue };
                    if size > ROUND_BYTES {
                        return Ok((place, sources));
                    }
                    size += record.size;
                    sources.insert(record.offset, record.to_record());
                }
            }
        }
        Ok((picked.count, sources))
    }
}

/// The tenant-local names if all three belong to one tenant, otherwise the stored names.
fn names_in_headers<'a>(image: &Image, stored: [&'a str; 3]) -> [&'a str; 3] {
    let tenant = image.tenants.owner(stored[0]);
    match stored.map(|name| tenant?.local(name)) {
        [Some(group), Some(source), Some(target)] => [group, source, target],
        _ => stored,
    }
}

/// Takes as many dead letters as fit into one batch, at least one.
fn round(
    route: &Route<'_>,
    dead: &[DeadLetter],
    mut sources: BTreeMap<i64, Record>,
    bytes_max: usize,
) -> Round {
    let mut round = Round { offsets: Vec::new(), batch: BatchBuilder::new(0) };
    for dead in dead {
        if let Some(letter) = route.letter(*dead, sources.remove(&dead.offset)) {
            if !round.offsets.is_empty() && round.batch.size() + size_of_letter(&letter) > bytes_max
            {
                break;
            }
            round.batch.push(&letter);
        }
        round.offsets.push(dead.offset);
    }
    round
}

fn size_of_letter(letter: &Record) -> usize {
    let size = |key: usize, value: &Option<Bytes>| {
        OVERHEAD_BYTES + key + value.as_ref().map_or(0, Bytes::len)
    };
    let headers = letter.headers.iter().map(|header| size(header.key.len(), &header.value));
    size(letter.key.as_ref().map_or(0, Bytes::len), &letter.value) + headers.sum::<usize>()
}

/// Compresses an oversized batch: a record may have fit its source topic only when compressed.
fn fitted(batch: BatchBuilder, bytes_max: usize) -> Option<Bytes> {
    let batch = if batch.size() > bytes_max { batch.codec(Compression::Zstd) } else { batch };
    Some(batch.build()).filter(|batch| batch.len() <= bytes_max)
}

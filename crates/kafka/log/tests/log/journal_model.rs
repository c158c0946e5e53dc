//! Random histories of logs that share a small journal. After each power loss, a log has all that was
//! synced, and nothing that was truncated, compacted away or deleted before.

use std::sync::Arc;

use bytes::Bytes;
use env::Random;
use log::{CleanupSettings, Log, LogDirs, LogSettings, OffsetCheckpoint, TopicPartition};
use records::{BatchBuilder, StampedBatch};

use crate::compaction::{clean, compacted};
use crate::encrypted::host;
use crate::journal::sync;
use crate::support::*;

const LOGS: i32 = 3;
/// This partition is compacted, and the others have retention.
const COMPACTED: i32 = 0;

struct Run {
    random: Random,
    dirs: LogDirs,
    logs: Vec<Log>,
    /// The number of the next record.
    next: u64,
}

fn settings(name: &TopicPartition) -> Arc<LogSettings> {
    let compact = name.partition == COMPACTED;
    Arc::new(LogSettings { segment_bytes: 80_000, compact, ..compacted() })
}

impl Run {
    fn start(node: &Node, random: Random, next: u64) -> Self {
        let dirs = node.open();
        let loaded = node.env.block_on(dirs.load(Arc::new(settings)));
        assert!(loaded.failed.is_empty(), "{:?}", loaded.failed);
        let logs = Vec::from_iter(loaded.logs.into_iter().map(|it| it.log));
        let mut run = Self { random, dirs, logs, next };
        while run.logs.len() < LOGS as usize {
            run.logs.push(run.create(run.logs.len() as i32));
        }
        run
    }

    fn create(&self, partition: i32) -> Log {
        let name = TopicPartition::new("t", partition);
        let mut log =
            self.dirs.create(&self.dirs.dirs()[0], &name, TOPIC_ID, settings(&name)).unwrap();
        flush(&mut log);
        log
    }

    /// Most batches have one size and epoch, so that stale entries would fit between the others.
    fn append(&mut self, index: usize) {
        self.next += 1;
        let size = if self.random.chance(1, 60) { 70_000 } else { 200 };
        let value = format!("{:0>200}", self.next).repeat(size / 200);
        let mut builder = BatchBuilder::new(0);
        builder.push_key_value(NOW, Some(&[self.random.below(4) as u8]), Some(value.as_bytes()));
        append(&mut self.logs[index], StampedBatch::new(&builder.build()).unwrap().unwrap(), 0);
    }

    fn step(&mut self) {
        let index = self.random.below(LOGS as u64) as usize;
        let is_compacted = index == COMPACTED as usize;
        let log = &mut self.logs[index];
        match self.random.below(100) {
            0..50 => self.append(index),
            50..85 => _ = sync(&mut self.logs),
            85..88 => log.dir().checkpoint_journal().unwrap(),
            88..91 => log.roll(NOW).unwrap(),
            91..93 if is_compacted => {
                // The cleaner stays below the high watermark.
                sync([&mut *log]);
                clean(log, NOW);
            }
            91..93 => {
                let cleanup =
                    CleanupSettings { retention_bytes: 500, ..CleanupSettings::default() };
                log.delete_old_segments(&cleanup, log.synced_offset(), NOW).unwrap();
            }
            93..96 => {
                let lowest = log.log_start_offset().max(log.cleaned_up_to().unwrap_or(0));
                let offset = log.log_end_offset() - 1 - self.random.below(4) as i64;
                log.truncate_to(offset.max(lowest), NOW).unwrap();
            }
            96 => {
                self.dirs.delete(log).unwrap();
                log.dir().write_offsets(OffsetCheckpoint::RecoveryPoint, [].into_iter()).unwrap();
                self.logs[index] = self.create(index as i32);
            }
            97 => {
                log.dir().remove_deleted(i64::MAX);
                log.dir().wipe_journal_if_due(self.next as i64 * 10_000);
            }
            _ => flush(log),
        }
    }
}

/// A log just before a power loss.
struct Before {
    batches: Vec<(i64, i64, Bytes)>,
    log_start_offset: i64,
    synced_offset: i64,
}

impl Before {
    fn check(&self, log: &Log, context: &str) {
        // Retention is not durable at once.
        let mut found = read_all(log);
        found.retain(|(base_offset, ..)| *base_offset >= self.log_start_offset);
        let offsets = |all: &[(i64, i64, Bytes)]| Vec::from_iter(all.iter().map(|it| it.0));
        let context = format!("{context}: {:?} of {:?}", offsets(&found), offsets(&self.batches));
        assert!(self.batches.starts_with(&found), "{context}");
        let synced = self.batches.iter().filter(|it| it.1 < self.synced_offset).count();
        assert!(found.len() >= synced, "{context}: {} was synced", self.synced_offset);
    }
}

#[test]
fn a_power_loss_leaves_what_was_synced_and_brings_nothing_back() {
    for seed in seeds(0..60) {
        let world = World::sim(seed);
        // A file of the journal then takes 31 frames.
        host(&world).disk().set_capacity(16 << 20);
        let mut run = Run::start(&world.start(), Random::seeded(seed), 0);
        for round in 0..4 {
            (0..run.random.below(300)).for_each(|_| run.step());
            let before = Vec::from_iter(run.logs.iter().map(|log| Before {
                batches: read_all(log),
                log_start_offset: log.log_start_offset(),
                synced_offset: log.synced_offset(),
            }));
            if run.random.chance(1, 4) {
                host(&world).kill();
            } else {
                host(&world).power_loss();
            }
            run = Run::start(&world.start(), run.random.fork(), run.next);
            for (log, before) in run.logs.iter().zip(before) {
                before
                    .check(log, &format!("seed {seed}, round {round}, {}", log.topic_partition()));
            }
        }
    }
}

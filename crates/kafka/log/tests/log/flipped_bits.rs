//! One flipped bit in a batch header: no reader gets a wrong offset or value, and a load deletes no
//! batch that was flushed.

use std::sync::Arc;

use bytes::Bytes;
use log::{Error, Log, LogDirs, ReadRequest, TopicPartition};
use records::BatchBuilder;

use crate::refills::refill;
use crate::support::*;

/// The name and the bytes of each field of a header.
const FIELDS: [(&str, std::ops::Range<usize>); 13] = [
    ("baseOffset", 0..8),
    ("batchLength", 8..12),
    ("partitionLeaderEpoch", 12..16),
    ("magic", 16..17),
    ("crc", 17..21),
    ("attributes", 21..23),
    ("lastOffsetDelta", 23..27),
    ("baseTimestamp", 27..35),
    ("maxTimestamp", 35..43),
    ("producerId", 43..51),
    ("producerEpoch", 51..53),
    ("baseSequence", 53..57),
    ("recordsCount", 57..61),
];
/// The batches of a segment. Each has two records, and the log has two segments.
const PER_SEGMENT: usize = 5;
const END: i64 = 4 * PER_SEGMENT as i64;
const EPOCH: i32 = 5;

#[derive(Clone, Copy, Debug, PartialEq)]
enum Stop {
    Clean,
    /// After the recovery point was checkpointed.
    PowerLoss,
    /// The records are synced, but no checkpoint says so.
    EarlyPowerLoss,
}

#[derive(Clone, Copy, Debug)]
struct Flip {
    batch: usize,
    byte: usize,
    bit: u8,
}

fn open(world: &World, is_replicated: bool) -> (LogDirs, Log) {
    let node = world.start();
    let dirs = node.open();
    let settings = Arc::new(small());
    let mut loaded = node.env.block_on(dirs.load_replicas(
        Arc::new(move |_: &TopicPartition| settings.clone()),
        Arc::new(move |_: &TopicPartition| is_replicated),
    ));
    (dirs, loaded.logs.pop().unwrap().log)
}

/// Leaves a log with a flipped bit on the disk. Returns its batches as they were.
fn damaged(world: &World, stop: Stop, flip: Flip) -> Vec<(i64, i64, Bytes)> {
    let World::Sim { node: host } = world else { unreachable!() };
    let (dirs, mut log) = world.start().log(&Arc::new(small()));
    for nth in 0..2 * PER_SEGMENT {
        let mut builder = BatchBuilder::new(0);
        for record in 2 * nth..2 * nth + 2 {
            builder.push_key_value(NOW, None, Some(format!("record-{record:030}").as_bytes()));
        }
        append(&mut log, records::StampedBatch::new(&builder.build()).unwrap().unwrap(), EPOCH);
        if nth + 1 == PER_SEGMENT {
            log.roll(NOW).unwrap();
        }
    }
    let written = read_all(&log);
    match stop {
        Stop::Clean => close(&dirs, &mut log),
        Stop::PowerLoss => {
            flush(&mut log);
            checkpoint(&mut log);
        }
        Stop::EarlyPowerLoss => log.sync(NOW).unwrap().run().unwrap(),
    }
    drop((dirs, log));
    host.power_loss();
    let node = world.start();
    let base_offset = flip.batch / PER_SEGMENT * PER_SEGMENT * 2;
    let path = node.path(&format!("{base_offset:020}.log"));
    let mut bytes = node.read_file(&path);
    bytes[flip.batch % PER_SEGMENT * written[0].2.len() + flip.byte] ^= flip.bit;
    node.write_file(&path, &bytes);
    node.env.files().sync_file_system("/").unwrap();
    written
}

/// The batches that a consumer gets from `offset` on, as the broker reads them.
fn fetch(log: &Log, offset: i64) -> Result<Bytes, Error> {
    let bound = log.log_end_offset();
    let request = ReadRequest { offset, bound, max_bytes: 1 << 20, at_least_one_batch: true };
    Ok(log.reader().read_verified(request, Some(0))?.read_bytes().unwrap())
}

/// Checks every read, and returns the offsets at which a consumer waits.
fn unreadable(log: &Log, written: &[(i64, i64, Bytes)], context: &str) -> Vec<i64> {
    let mut waits = Vec::new();
    // Backwards, so that each read is the first to come upon the damage.
    for offset in (0..log.log_end_offset().min(END)).rev() {
        if log.missing().any(|range| range.offsets.contains(&offset)) {
            continue;
        }
        let bytes = match fetch(log, offset) {
            Err(Error::Corrupt { .. }) => {
                waits.insert(0, offset);
                continue;
            }
            bytes => bytes.unwrap(),
        };
        assert!(!bytes.is_empty(), "{context}: nothing at offset {offset}");
        let mut position = 0;
        for (_, _, expected) in &written[offset as usize / 2..] {
            let Some(served) = bytes.get(position..position + expected.len()) else { break };
            // The leader epoch is neither an offset nor a value.
            let is_same = served[..12] == expected[..12] && served[16..] == expected[16..];
            assert!(is_same, "{context}: a wrong batch in the read from offset {offset}");
            position += expected.len();
        }
        assert_eq!(position, bytes.len(), "{context}: the read from offset {offset}");
    }
    waits
}

/// The lowest and the highest bit of each field, and two more that move an offset or an end a little.
fn flips(batch: usize) -> impl Iterator<Item = (&'static str, Flip)> {
    FIELDS.into_iter().flat_map(move |(field, bytes)| {
        let last = bytes.end - 1;
        let bits = [(last, 1), (bytes.start, 0x80), (last, 2), (last, 8)];
        let count = if bytes.start < 17 || field == "lastOffsetDelta" { 4 } else { 1 };
        bits.into_iter().take(count).map(move |(byte, bit)| (field, Flip { batch, byte, bit }))
    })
}

/// Flips the first, a middle and the last batch of the closed and of the active segment.
fn flip_each_field(stop: Stop, is_replicated: bool) {
    let last = 2 * PER_SEGMENT - 1;
    for (field, flip) in [0, 2, 4, 5, 7, last].into_iter().flat_map(flips) {
        let context = format!("{field}, {flip:?}");
        let is_early = stop == Stop::EarlyPowerLoss;
        // Without a checkpoint, an offset at the end that has moved up looks like the gap that a
        // mirror or a restore leaves.
        if is_early && flip.batch == last && field == "baseOffset" {
            continue;
        }
        // A replica fetches a damaged last batch again. After a power loss it also takes a lower epoch
        // for data that it had truncated.
        let may_be_cut =
            is_replicated && (flip.batch == last || is_early && field == "partitionLeaderEpoch");
        let world = World::sim(1);
        let written = damaged(&world, stop, flip);
        let own = [2 * flip.batch as i64, 2 * flip.batch as i64 + 1];
        // The second load follows a crash.
        for _ in 0..2 {
            let (_dirs, log) = open(&world, is_replicated);
            let end = log.log_end_offset();
            assert!(end == END || may_be_cut && (own[0]..END).contains(&end), "{context}: {end}");
            assert_eq!(log.size(), (end as usize / 2 * written[0].2.len()) as u64, "{context}");
            let waits = unreadable(&log, &written, &context);
            assert!(waits.is_empty() || waits == own, "{context}: {waits:?}");
            assert!(is_replicated || !log.is_incomplete(), "{context}");
        }
        if !is_replicated {
            let (_dirs, mut log) = open(&world, false);
            unreadable(&log, &written, &context);
            let is_given_up = repair_or_give_up(&mut log);
            let is_provable =
                !["crc", "attributes"].contains(&field) && !(27..57).contains(&flip.byte);
            assert_eq!(is_given_up, !is_provable, "{context}");
            let left =
                written.iter().map(|(base, ..)| *base).filter(|it| !is_given_up || *it != own[0]);
            let found = read_all(&log).into_iter().map(|(base, ..)| base).filter(|it| *it < END);
            assert_eq!(Vec::from_iter(found), Vec::from_iter(left), "{context}");
        }
    }
}

/// What the broker and its operator do without another replica. Returns whether a batch is given up.
fn repair_or_give_up(log: &mut Log) -> bool {
    let Some(rotten) = log.reader().rotten().pop() else { return false };
    append(log, batch(1, 1, NOW), EPOCH);
    log.roll(NOW).unwrap();
    let restored = log.reader().restored(&rotten).unwrap();
    match &restored {
        Some(batch) => assert!(log.mend(&rotten, batch).unwrap()),
        None => log.mark_rotten_as_missing(&rotten.offsets),
    }
    refill(log, &[], u32::MAX).unwrap();
    restored.is_none()
}

#[test]
fn after_a_clean_stop() {
    flip_each_field(Stop::Clean, false);
    flip_each_field(Stop::Clean, true);
}

#[test]
fn after_a_power_loss() {
    flip_each_field(Stop::PowerLoss, false);
    flip_each_field(Stop::PowerLoss, true);
}

#[test]
fn after_a_power_loss_before_any_checkpoint() {
    flip_each_field(Stop::EarlyPowerLoss, false);
    flip_each_field(Stop::EarlyPowerLoss, true);
}

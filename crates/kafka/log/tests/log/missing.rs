//! A replicated log finds the segments that it has lost, and is refilled from another replica.

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Arc;

use encryption::{KeyStore, Keyring, Wanted};
use env::{OpenOptions, Random, SimNode};
use log::{CleanupSettings, Log, LogDirs, LogSettings, ReadRequest, ReadResult, TopicPartition};
use records::{BatchBuilder, EndTxnMarker, Producer, StampedBatch};

use crate::compaction::{Model, Outcome, append_random, clean, clean_with, compacted, options};
use crate::refills::refill;
use crate::support::*;

const KEYS: &[u8] = b"k:1=AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA=";
/// The first offset and the marker's offset of each aborted transaction of [`filled`].
const ABORTED: [(i64, i64); 3] = [(0, 4), (5, 6), (7, 8)];

#[derive(Debug, Clone, Copy)]
enum Loss {
    /// The segments with these base offsets are removed.
    Segments(&'static [i64]),
    /// The second segment loses its batches from this offset on.
    Tail(usize),
    /// The second segment loses its last byte.
    Torn,
}

/// Each loss, with the offsets that it leaves missing.
const LOSSES: [(Loss, Range<i64>); 7] = [
    (Loss::Segments(&[0]), 0..4),
    (Loss::Segments(&[4]), 4..8),
    (Loss::Segments(&[0, 4]), 0..8),
    (Loss::Segments(&[4, 8]), 4..12),
    (Loss::Tail(4), 4..8),
    (Loss::Tail(6), 6..8),
    (Loss::Torn, 4..8),
];

/// Five batches fill a segment, so the refill of eight takes two.
fn plain() -> Arc<LogSettings> {
    Arc::new(LogSettings { segment_bytes: 400, index_interval_bytes: 4096, ..small() })
}

fn host(world: &World) -> &SimNode {
    let World::Sim { node } = world else { unreachable!() };
    node
}

/// Starts a process, and loads or creates the log as one that has other replicas.
fn open(world: &World, settings: &Arc<LogSettings>) -> (LogDirs, Log) {
    let node = world.start();
    node.write_file("/keys", KEYS);
    let keyring = Keyring::new(&node.env, Some(KeyStore::of_file(&node.env, "/keys")));
    let dirs = LogDirs::open_with_keys(&node.env, node.options(&["d"]), keyring).unwrap();
    let of_topic = settings.clone();
    let mut loaded = node.env.block_on(dirs.load_replicas(
        Arc::new(move |_: &TopicPartition| of_topic.clone()),
        Arc::new(|_: &TopicPartition| true),
    ));
    assert!(loaded.failed.is_empty() && loaded.locked.is_empty(), "{loaded:?}");
    if let Some(loaded) = loaded.logs.pop() {
        return (dirs, loaded.log);
    }
    let keyring = dirs.keyring().clone();
    node.env.block_on(async move { keyring.fetch(&Wanted::AnyOf("k".to_owned())).await }).unwrap();
    let log = dirs.create(&dirs.dirs()[0], &partition(), TOPIC_ID, settings.clone()).unwrap();
    (dirs, log)
}

fn data(id: i64, base_sequence: i32) -> StampedBatch {
    let producer = Producer { id, epoch: 0, base_sequence };
    let mut builder = BatchBuilder::new(0).transactional().producer(producer);
    builder.push_key_value(NOW, None, Some(b"value"));
    StampedBatch::new(&builder.build()).unwrap().unwrap()
}

fn marker(id: i64, committed: bool) -> StampedBatch {
    let marker = EndTxnMarker { committed, coordinator_epoch: 0 };
    StampedBatch::new(&marker.batch(id, 0, NOW)).unwrap().unwrap()
}

fn record() -> StampedBatch {
    batch(1, 5, NOW)
}

/// A durable log with segments at 0, 4, 8 and 12. Aborted transactions cross both ends of the second.
fn filled(world: &World, settings: &Arc<LogSettings>) -> (LogDirs, Log) {
    let (dirs, mut log) = open(world, settings);
    for segment in [
        [data(1, 0), data(2, 0), marker(2, true), record()],
        [marker(1, false), data(2, 1), marker(2, false), data(1, 1)],
        [marker(1, false), data(1, 2), marker(1, true), record()],
    ] {
        for batch in segment {
            append(&mut log, batch, 0);
        }
        log.roll(NOW).unwrap();
    }
    append(&mut log, record(), 0);
    flush(&mut log);
    checkpoint(&mut log);
    host(world).disk().files().sync_file_system("/").unwrap();
    (dirs, log)
}

/// Leaves the log of [`filled`] on the disk, after a clean shutdown and a loss.
fn damage(world: &World, settings: &Arc<LogSettings>, loss: Loss) {
    let (dirs, mut log) = filled(world, settings);
    let batches = read_all(&log);
    close(&dirs, &mut log);
    drop((dirs, log));
    let node = world.start();
    let files = node.env.files();
    let path = |base_offset: i64| node.path(&format!("{base_offset:020}.log"));
    let shorten = |bytes: usize| {
        let file = files.open(path(4), OpenOptions::write()).unwrap();
        file.set_len(file.len().unwrap() - bytes as u64).unwrap();
    };
    match loss {
        Loss::Segments(bases) => bases.iter().for_each(|it| files.remove_file(path(*it)).unwrap()),
        Loss::Tail(offset) => shorten(batches[offset..8].iter().map(|it| it.2.len()).sum()),
        Loss::Torn => shorten(1),
    }
    files.sync_file_system("/").unwrap();
}

fn missing(log: &Log) -> Vec<i64> {
    log.missing().flat_map(|range| range.offsets.clone()).collect()
}

fn fetch(log: &Log, offset: i64, max_bytes: u32) -> ReadResult {
    let bound = log.log_end_offset();
    log.reader().read(ReadRequest { offset, bound, max_bytes, at_least_one_batch: true }).unwrap()
}

fn assert_complete(log: &Log, peer: &Log, context: &str) {
    assert!(!log.is_incomplete(), "{context}: {:?}", missing(log));
    assert_eq!(read_all(log), read_all(peer), "{context}");
    for offset in 0..log.log_end_offset() {
        let covers = |it: &(i64, i64)| (it.0..=it.1).contains(&offset);
        let found = log.reader().aborted_transactions(offset, &fetch(log, offset, 1)).unwrap();
        let found = found.iter().map(|it| (it.first_offset, it.last_offset)).filter(covers);
        let expected = BTreeSet::from_iter(ABORTED.into_iter().filter(covers));
        assert_eq!(BTreeSet::from_iter(found), expected, "{context}: at offset {offset}");
    }
}

/// Refills each loss, and returns whether any file then has a value in clear.
fn refill_each_loss(settings: &Arc<LogSettings>, max_bytes: u32) -> bool {
    let other = World::sim(0);
    let (_peer_dirs, peer) = filled(&other, settings);
    let mut is_clear = false;
    for (loss, offsets) in LOSSES {
        let (world, context) = (World::sim(1), format!("{loss:?}"));
        damage(&world, settings, loss);
        // A shutdown before the refill must not make the loss look like a deletion.
        let (dirs, mut log) = open(&world, settings);
        close(&dirs, &mut log);
        drop((dirs, log));
        let (dirs, mut log) = open(&world, settings);
        assert_eq!(missing(&log), Vec::from_iter(offsets), "{context}");
        assert_eq!(log.log_start_offset(), 0, "{context}");
        refill(&mut log, &[&peer], max_bytes).unwrap();
        assert_complete(&log, &peer, &context);
        close(&dirs, &mut log);
        drop((dirs, log));
        let node = world.start();
        for name in node.file_names(node.path("")) {
            is_clear |= node.read_file(node.path(&name)).windows(5).any(|it| it == b"value");
        }
        let (_dirs, log) = open(&world, settings);
        assert_complete(&log, &peer, &context);
    }
    is_clear
}

#[test]
fn a_refill_restores_records_and_aborted_transactions() {
    // One batch per fetch, a partial batch at the end, and whole segments.
    for max_bytes in [1, 200, u32::MAX] {
        assert!(refill_each_loss(&plain(), max_bytes));
    }
}

#[test]
fn the_refill_of_an_encrypted_log_is_encrypted() {
    let encryption_key = Some("k".to_owned());
    let settings = LogSettings { encryption_key, index_interval_bytes: 4096, ..small() };
    assert!(!refill_each_loss(&Arc::new(settings), u32::MAX));
}

#[test]
fn a_log_without_other_replicas_finds_its_losses_too() {
    for (loss, offsets) in LOSSES {
        let world = World::sim(1);
        damage(&world, &plain(), loss);
        // The second load follows a crash.
        for _ in 0..2 {
            let (_dirs, log) = world.start().log(&plain());
            assert_eq!((log.log_start_offset(), log.log_end_offset()), (0, 13), "{loss:?}");
            let rotten = log.reader().rotten().into_iter().flat_map(|it| it.offsets);
            if matches!(loss, Loss::Torn) {
                assert_eq!((missing(&log), Vec::from_iter(rotten)), (vec![], vec![7]));
            } else {
                assert_eq!(missing(&log), Vec::from_iter(offsets.clone()), "{loss:?}");
            }
        }
    }
}

#[test]
fn the_only_replica_takes_no_segment_with_holes_for_shortened() {
    let (world, settings) = (World::sim(1), plain());
    let (dirs, mut log) = world.start().log(&settings);
    for offset in [0, 2, 3] {
        let mut batch = record();
        batch.stamp(offset, 0);
        log.append_follower(&batch.to_bytes(), 0, NOW).unwrap();
    }
    close(&dirs, &mut log);
    drop((dirs, log));
    // A follower of Apache Kafka begins a segment at its first batch, also after a hole.
    let mut next = record();
    next.stamp(7, 0);
    let node = world.start();
    node.write_file(node.path("00000000000000000007.log"), &next.to_bytes());
    let (_dirs, log) = node.log(&settings);
    assert_eq!((missing(&log), log.log_end_offset()), (vec![], 8));
}

#[test]
fn a_transaction_is_right_again_after_the_refill_of_its_corrupt_marker() {
    let other = World::sim(0);
    let (_peer_dirs, peer) = filled(&other, &plain());
    for (offset, _, bytes) in read_all(&peer).into_iter().take(12) {
        let world = World::sim(1);
        let (dirs, log) = filled(&world, &plain());
        let ReadResult { segment_base_offset, position, .. } = fetch(&log, offset, 1);
        let path = log.path().join(format!("{segment_base_offset:020}.log"));
        log.dir().write_offsets(log::OffsetCheckpoint::RecoveryPoint, std::iter::empty()).unwrap();
        drop((dirs, log));
        // One flipped bit of a marker would be repaired.
        for back in [2, 3] {
            let byte = u64::from(position) + bytes.len() as u64 - back;
            host(&world).disk().corrupt(&path, byte).unwrap();
        }
        let (_dirs, mut log) = open(&world, &plain());
        assert_eq!(missing(&log), Vec::from_iter(segment_base_offset..segment_base_offset + 4));
        refill(&mut log, &[&peer], u32::MAX).unwrap();
        assert_complete(&log, &peer, &format!("offset {offset}"));
        assert!(![1, 2].into_iter().any(|id| log.producers().has_open_transaction(id)), "{offset}");
    }
}

#[test]
fn retention_is_no_loss_for_an_only_replica_that_crashes_again_during_its_start() {
    let settings = Arc::new(LogSettings { file_delete_delay_ms: 60_000, ..(*plain()).clone() });
    for operations in 0..60 {
        let world = World::sim(1);
        let (dirs, mut log) = filled(&world, &settings);
        expire(&mut log, 400);
        let start = log.log_start_offset();
        drop((dirs, log));
        let node = world.start();
        let dirs = node.open();
        host(&world).disk().process_crash_after(operations);
        drop((node.load(&dirs, &settings), dirs));
        let (_dirs, log) = world.start().log(&settings);
        assert_eq!((missing(&log), log.log_start_offset()), (vec![], start), "{operations}");
        let files = host(&world).disk().files().read_dir(log.path()).unwrap();
        assert!(files.iter().all(|it| !it.name.ends_with(".deleted")), "{operations}");
    }
}

#[test]
fn a_lost_start_is_no_torn_end_after_a_second_power_loss() {
    let world = World::sim(1);
    let settings = Arc::new(LogSettings { file_delete_delay_ms: 60_000, ..(*plain()).clone() });
    let node = world.start();
    let (dirs, mut log) = node.log(&settings);
    append(&mut log, record(), 0);
    log.roll(NOW).unwrap();
    append(&mut log, record(), 0);
    // No checkpoint says that the records are flushed.
    flush(&mut log);
    node.env.files().remove_file(node.path("00000000000000000000.log")).unwrap();
    drop((dirs, log));
    for _ in 0..2 {
        host(&world).disk().files().sync_file_system("/").unwrap();
        host(&world).power_loss();
        let (_dirs, log) = world.start().log(&settings);
        assert_eq!((missing(&log), log.log_end_offset()), (vec![0], 2));
    }
}

/// Leaves a compacted log whose first segment ends at offset 1, and whose second begins at 4.
fn compacted_only_replica(world: &World) -> Arc<LogSettings> {
    let settings = Arc::new(compacted());
    let (dirs, mut log) = world.start().log(&settings);
    append(&mut log, record(), 0);
    close(&dirs, &mut log);
    drop((dirs, log));
    let mut next = record();
    next.stamp(4, 0);
    let node = world.start();
    node.write_file(node.path("00000000000000000004.log"), &next.to_bytes());
    settings
}

#[test]
fn a_corrupt_index_of_a_compacted_segment_is_no_loss() {
    let world = World::sim(1);
    let settings = compacted_only_replica(&world);
    let (dirs, mut log) = world.start().log(&settings);
    close(&dirs, &mut log);
    drop((dirs, log));
    let node = world.start();
    node.write_file(node.path("00000000000000000000.index"), &[0, 0, 0, 0, 0, 0, 0, 9]);
    let (_dirs, log) = node.log(&settings);
    assert_eq!((missing(&log), log.log_end_offset()), (vec![], 5));
}

#[test]
fn the_index_of_a_segment_that_was_never_flushed_is_no_loss() {
    let world = World::sim(1);
    let settings = compacted_only_replica(&world);
    let node = world.start();
    node.write_file(node.path("00000000000000000001.index"), &[]);
    node.env.files().remove_file("/data/d/.kafka_cleanshutdown").unwrap();
    node.env.files().sync_file_system("/").unwrap();
    host(&world).power_loss();
    let (_dirs, log) = world.start().log(&settings);
    assert_eq!((missing(&log), log.log_end_offset()), (vec![], 5));
}

#[test]
fn compaction_stops_at_a_batch_that_has_moved() {
    let (world, settings) = (World::sim(1), Arc::new(compacted()));
    let (_dirs, mut log) = world.start().log(&settings);
    for key in [b"a", b"b", b"b", b"b", b"b"] {
        let mut builder = BatchBuilder::new(0);
        builder.push_key_value(NOW, Some(key), Some(b"value"));
        append(&mut log, StampedBatch::new(&builder.build()).unwrap().unwrap(), 0);
    }
    log.roll(NOW).unwrap();
    flush(&mut log);
    let file = log.path().join("00000000000000000000.log");
    let file = host(&world).disk().files().open(file, OpenOptions::write()).unwrap();
    file.write_all_at(&[2], 7).unwrap();
    assert!(matches!(clean_with(&mut log, options(NOW)), Err(log::Error::Corrupt { .. })));
    assert_eq!(log.reader().rotten().pop().unwrap().offsets, 0..1);
}

/// Crashes after so many disk operations of a refill. Returns whether that interrupted it.
fn crash_in_refill(peer: &Log, loss: Loss, operations: u64, loses_power: bool) -> bool {
    let context = format!("{loss:?}, {operations} operations, power loss: {loses_power}");
    let world = World::sim(operations);
    damage(&world, &plain(), loss);
    let (dirs, mut log) = open(&world, &plain());
    let lost = missing(&log);
    host(&world).disk().process_crash_after(operations);
    let is_interrupted = refill(&mut log, &[peer], u32::MAX).is_err();
    if loses_power {
        host(&world).power_loss()
    } else {
        host(&world).kill()
    }
    drop((dirs, log));
    let (_dirs, mut log) = open(&world, &plain());
    assert!(missing(&log).iter().all(|offset| lost.contains(offset)), "{context}");
    for entry in host(&world).disk().files().read_dir(log.path()).unwrap() {
        let name = entry.name;
        assert!(!name.ends_with(".cleaned") && !name.ends_with(".swap"), "{context}: {name}");
    }
    refill(&mut log, &[peer], u32::MAX).unwrap();
    assert_complete(&log, peer, &context);
    is_interrupted
}

#[test]
fn a_refill_survives_a_crash_at_every_disk_operation() {
    let other = World::sim(0);
    let (_dirs, peer) = filled(&other, &plain());
    for loss in [Loss::Segments(&[0, 4]), Loss::Tail(4), Loss::Torn] {
        for loses_power in [false, true] {
            let crashes =
                (0..200).take_while(|nth| crash_in_refill(&peer, loss, *nth, loses_power));
            let count = crashes.count();
            assert!((10..200).contains(&count), "{loss:?}: {count} crashes");
        }
    }
}

/// Checks that nothing is missing after a change, however the process ends.
fn assert_no_false_alarm(change: impl Fn(&mut Log)) {
    for end in ["shutdown", "power loss", "kill"] {
        let world = World::sim(1);
        let (dirs, mut log) = filled(&world, &plain());
        change(&mut log);
        append(&mut log, record(), 0);
        log.roll(NOW).unwrap();
        append(&mut log, record(), 0);
        let log_end_offset = log.log_end_offset();
        if end != "kill" {
            flush(&mut log);
            checkpoint(&mut log);
            log.dir().remove_deleted(i64::MAX);
        }
        match end {
            "shutdown" => close(&dirs, &mut log),
            "power loss" => host(&world).power_loss(),
            _ => host(&world).kill(),
        }
        drop((dirs, log));
        for _ in 0..2 {
            let (_dirs, log) = open(&world, &plain());
            assert_eq!(
                (log.missing().next(), log.log_end_offset()),
                (None, log_end_offset),
                "{end}"
            );
            host(&world).kill();
        }
    }
}

fn expire(log: &mut Log, retention_bytes: i64) {
    let cleanup =
        CleanupSettings { retention_ms: -1, retention_bytes, ..CleanupSettings::default() };
    assert!(log.delete_old_segments(&cleanup, i64::MAX, NOW).unwrap().segments > 0);
}

#[test]
fn retention_is_no_loss() {
    assert_no_false_alarm(|log| expire(log, 400));
    assert_no_false_alarm(|log| expire(log, 0));
}

#[test]
fn deleting_records_is_no_loss() {
    assert_no_false_alarm(|log| {
        log.advance_log_start_offset(6).unwrap();
        expire(log, -1);
    });
}

#[test]
fn compaction_is_no_loss() {
    assert_no_false_alarm(|log| {
        log.set_settings(Arc::new(compacted()));
        let (mut model, random) = (Model::default(), Random::seeded(1));
        (0..40).for_each(|_| append_random(log, &mut model, &random, NOW));
        log.roll(NOW).unwrap();
        assert!(matches!(clean(log, NOW), Outcome::Cleaned(_)));
    });
}

#[test]
fn an_offset_jump_is_no_loss() {
    assert_no_false_alarm(|log| {
        let mut empty = StampedBatch::new(&records::empty_batch(0)).unwrap().unwrap();
        empty.stamp(1 << 31, 0);
        log.append_follower(&empty.to_bytes(), 0, NOW).unwrap();
    });
}

#[test]
fn a_truncation_is_no_loss() {
    assert_no_false_alarm(|log| log.truncate_to(6, NOW).unwrap());
    assert_no_false_alarm(|log| log.truncate_fully_and_start_at(100, NOW).unwrap());
}

/// A roll reuses an earlier segment list, unless the result of a read still holds it.
#[test]
fn rolls_keep_the_segment_list_with_and_without_held_reads() {
    for held_of_five in [0, 1, 3, 5] {
        let world = World::sim(1);
        let (_dirs, mut log) = open(&world, &plain());
        let (mut offsets, mut held) = (Vec::new(), Vec::new());
        for round in 0..40 {
            let offset = append(&mut log, record(), 0).base_offset;
            offsets.push(offset);
            if round % 5 < held_of_five {
                held.push(fetch(&log, offset, 1));
            }
            log.roll(NOW).unwrap();
            if round == 15 {
                log.truncate_to(12, NOW).unwrap();
                offsets.retain(|it| *it < 12);
            } else if round == 26 {
                log.advance_log_start_offset(5).unwrap();
                expire(&mut log, -1);
                offsets.retain(|it| *it >= 5);
            }
            assert_eq!(Vec::from_iter(read_all(&log).iter().map(|it| it.0)), offsets);
            assert_eq!(log.reader().size_and_segments().1, offsets.len() + 1);
        }
        drop(held);
    }
}

#[test]
fn deleting_all_indexes_does_not_commit_aborted_transactions() {
    let (world, other) = (World::sim(1), World::sim(0));
    let (_peer_dirs, peer) = filled(&other, &plain());
    damage(&world, &plain(), Loss::Segments(&[]));
    let node = world.start();
    for base_offset in [4, 8] {
        for suffix in ["index", "timeindex", "txnindex"] {
            let path = node.path(&format!("{base_offset:020}.{suffix}"));
            node.env.files().remove_file(path).unwrap();
        }
    }
    let (_dirs, log) = open(&world, &plain());
    assert_complete(&log, &peer, "without indexes");
}

#[test]
fn a_torn_segment_that_no_peer_has_keeps_its_whole_batches_readable() {
    let (world, other) = (World::sim(1), World::sim(0));
    let (_peer_dirs, peer) = filled(&other, &plain());
    damage(&world, &plain(), Loss::Torn);
    let (_dirs, mut log) = open(&world, &plain());
    refill(&mut log, &[], u32::MAX).unwrap();
    let mut expected = read_all(&peer);
    expected.remove(7);
    assert_eq!(read_all(&log), expected);
    let aborted = log.reader().aborted_transactions(5, &fetch(&log, 5, 1)).unwrap();
    assert!(aborted.iter().any(|it| (it.first_offset, it.last_offset) == (5, 6)));
}

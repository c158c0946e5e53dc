//! A damaged transaction marker of an only replica changes the outcome of no transaction.

use std::sync::Arc;

use log::{Error, Log, LogDirs, ReadRequest};
use records::{BatchBuilder, BatchView, EndTxnMarker, Producer, StampedBatch};

use crate::refills::refill;
use crate::support::*;

const SEGMENT: &str = "00000000000000000000.log";
const MARKER_BYTES: usize = 78;

fn data(base_sequence: i32) -> StampedBatch {
    let producer = Producer { id: 1, epoch: 0, base_sequence };
    let mut builder = BatchBuilder::new(0).transactional().producer(producer);
    builder.push_key_value(NOW, None, Some(b"value"));
    StampedBatch::new(&builder.build()).unwrap().unwrap()
}

fn marker(committed: bool) -> StampedBatch {
    let marker = EndTxnMarker { committed, coordinator_epoch: 0 };
    StampedBatch::new(&marker.batch(1, 0, NOW)).unwrap().unwrap()
}

/// Loads a log with the transactions at 0 and 2 and their markers at 1 and 3, after `change` has
/// damaged the first marker. The first segment has `closed` batches.
fn damaged(
    world: &World,
    commits: [bool; 2],
    closed: i64,
    change: impl Fn(&mut [u8]),
) -> (LogDirs, Log) {
    let settings = Arc::new(small());
    let (dirs, mut log) = world.start().log(&settings);
    for batch in [data(0), marker(commits[0]), data(1), marker(commits[1]), batch(1, 5, NOW)] {
        if log.log_end_offset() == closed {
            log.roll(NOW).unwrap();
        }
        append(&mut log, batch, 0);
    }
    close(&dirs, &mut log);
    drop((dirs, log));
    let node = world.start();
    let mut bytes = node.read_file(node.path(SEGMENT));
    change(&mut bytes[data(0).to_bytes().len()..][..MARKER_BYTES]);
    node.write_file(node.path(SEGMENT), &bytes);
    let (dirs, log) = node.log(&settings);
    // The load has only looked behind the last index entry.
    let request = ReadRequest { offset: 1, bound: 5, max_bytes: 1, at_least_one_batch: true };
    assert!(matches!(log.reader().read_verified(request, None), Err(Error::Corrupt { .. })));
    (dirs, log)
}

/// The offsets of the transactional records that a `read_committed` consumer delivers.
fn committed(log: &Log) -> Vec<i64> {
    let (reader, bound) = (log.reader(), log.log_end_offset());
    let mut delivered = Vec::new();
    let mut offset = 0;
    while offset < bound {
        let request = ReadRequest { offset, bound, max_bytes: 1 << 20, at_least_one_batch: true };
        let read = reader.read_verified(request, None).unwrap();
        let mut aborted = reader.aborted_transactions(offset, &read).unwrap();
        let mut is_aborted = false;
        for batch in records::batches(&read.read_bytes().unwrap()).map(Result::unwrap) {
            let begun = aborted.extract_if(.., |it| it.first_offset <= batch.last_offset());
            is_aborted |= begun.count() > 0;
            if batch.is_control() {
                is_aborted &= is_commit(&batch);
            } else if batch.is_transactional() && !is_aborted {
                delivered.push(batch.base_offset());
            }
            offset = batch.next_offset();
        }
    }
    delivered
}

fn is_commit(batch: &BatchView<'_>) -> bool {
    let records = batch.records(1 << 10).unwrap();
    EndTxnMarker::read(&records.iter().next().unwrap().unwrap()).unwrap().unwrap().committed
}

#[test]
fn a_marker_that_is_given_up_is_written_again() {
    for commits in [[false, false], [false, true], [true, false], [true, true]] {
        let expected = Vec::from_iter([0, 2].into_iter().filter(|it| commits[*it as usize / 2]));
        for closed in [2, 3, 4] {
            let world = World::sim(1);
            let (dirs, mut log) = damaged(&world, commits, closed, |bytes| bytes[43..].fill(0x55));
            log.mark_rotten_as_missing(&(1..2));
            assert!(log.is_incomplete());
            refill(&mut log, &[], u32::MAX).unwrap();
            assert_eq!(committed(&log), expected, "{commits:?}, {closed} batches");
            drop((dirs, log));
            let (_dirs, log) = world.start().log(&Arc::new(small()));
            assert!(!log.is_incomplete() && !log.producers().has_open_transaction(1));
            assert_eq!(committed(&log), expected, "{commits:?}, {closed} batches, after a crash");
        }
    }
}

#[test]
fn one_flipped_bit_of_a_marker_is_repaired() {
    for byte in 16..MARKER_BYTES {
        let world = World::sim(1);
        let (_dirs, mut log) =
            damaged(&world, [false, true], 4, |bytes| bytes[byte] ^= 1 << (byte % 8));
        assert!(!log.is_incomplete(), "byte {byte}");
        let rotten = log.reader().rotten().pop().unwrap();
        let restored = log.reader().restored(&rotten).unwrap().unwrap();
        assert!(log.mend(&rotten, &restored).unwrap());
        assert_eq!(committed(&log), [2], "byte {byte}");
    }
}

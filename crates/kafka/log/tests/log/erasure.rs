//! An erasure removes records from all files, and leaves everything else as it was.

use std::collections::BTreeSet;
use std::sync::Arc;

use env::{DiskFault, DiskOperation};
use log::{ErasureStep, Error, Log, LogSettings, ReadRequest};
use records::{BatchBuilder, Compression, EndTxnMarker, Producer, StampedBatch};

use crate::encrypted::{self, host};
use crate::support::*;

/// Within the batch of the offsets 7 to 9.
const ERASED_END: i64 = 8;

fn value(offset: i64) -> String {
    format!("{}-{offset}", if offset < ERASED_END { "secret" } else { "public" })
}

/// Appends three records.
fn send(log: &mut Log, id: i64, base_sequence: i32, codec: Compression) {
    let producer = Producer { id, epoch: 0, base_sequence };
    let mut builder = BatchBuilder::new(0).codec(codec).producer(producer).transactional();
    for offset in log.log_end_offset()..log.log_end_offset() + 3 {
        builder.push_key_value(NOW, None, Some(value(offset).as_bytes()));
    }
    append(log, StampedBatch::new(&builder.build()).unwrap().unwrap(), 0);
}

fn end(log: &mut Log, producer_id: i64, committed: bool) {
    let bytes = EndTxnMarker { committed, coordinator_epoch: 0 }.batch(producer_id, 0, NOW);
    append(log, StampedBatch::new(&bytes).unwrap().unwrap(), 0);
}

/// Producer 1 stays open in a closed segment. Producer 2 commits, and then aborts around the new start.
fn fill(log: &mut Log, codec: Compression) {
    send(log, 1, 0, codec);
    log.roll(NOW).unwrap();
    send(log, 2, 0, codec);
    end(log, 2, true);
    flush(log);
    send(log, 2, 3, codec);
    let mut job = log.sync(NOW).unwrap();
    log.dir().clone().write_journal(&mut [&mut job]);
    assert!(job.is_journaled());
    log.flushed(&job);
    // The first abort creates a file, so this sync does not fit the journal.
    end(log, 2, false);
    send(log, 3, 0, codec);
    let job = log.sync(NOW).unwrap();
    job.run().unwrap();
    log.flushed(&job);
    log.dir().keep_log_starts(&[(partition(), ERASED_END)]).unwrap();
    log.advance_log_start_offset(ERASED_END).unwrap();
}

/// Returns whether a segment was rewritten.
fn erase(log: &mut Log) -> Result<bool, Error> {
    let erasure = loop {
        match log.begin_erasure(ERASED_END, NOW)? {
            ErasureStep::Wait => {
                let job = log.flush_rolled(NOW).unwrap();
                job.run()?;
                log.flushed(&job);
            }
            ErasureStep::Rewrite(erasure) => break erasure,
            ErasureStep::Done => panic!("a batch lies around the offset"),
        }
    };
    let mut replacement = erasure.run()?;
    if let Some(replacement) = &mut replacement {
        assert!(replacement.put_in_place(log, NOW)?);
        replacement.sync()?;
    }
    log.dir().purge(&BTreeSet::from([log.path()]))?;
    Ok(replacement.is_some())
}

/// The values in the batches that a fetch at the log start returns, and in the later ones.
fn fetched(log: &Log) -> Vec<String> {
    let mut values = Vec::new();
    for (_, _, bytes) in read_all(log) {
        let batch = records::BatchView::first(&bytes).unwrap().unwrap();
        if !batch.is_control() {
            for record in &batch.records(1 << 20).unwrap() {
                values.push(String::from_utf8(record.unwrap().value.unwrap().to_vec()).unwrap());
            }
        }
    }
    values
}

fn files_with_secret(node: &Node) -> Vec<String> {
    let mut found = Vec::new();
    for dir in [node.dir.join("d"), node.path("")] {
        for entry in node.env.files().read_dir(&dir).unwrap().into_iter().filter(|it| !it.is_dir) {
            if node.read_file(dir.join(&entry.name)).windows(6).any(|it| it == b"secret") {
                found.push(entry.name);
            }
        }
    }
    found
}

/// Each producer's last sequence number and open transaction, and the aborted transactions.
fn transactions(log: &Log) -> String {
    let states = log.producers().snapshot();
    let states = states.map(|it| (it.producer_id, it.last_sequence, it.current_txn_first_offset));
    let bound = log.log_end_offset();
    let request =
        ReadRequest { offset: ERASED_END, bound, max_bytes: u32::MAX, at_least_one_batch: true };
    let read = log.reader().read(request).unwrap();
    let aborted = log.reader().aborted_transactions(ERASED_END, &read).unwrap();
    format!("{:?} {aborted:?}", BTreeSet::from_iter(states))
}

fn assert_erased(node: &Node, log: &Log, before: &str, context: &str) {
    assert_eq!(fetched(log), [8, 9, 11, 12, 13].map(value), "{context}");
    assert_eq!(files_with_secret(node), [""; 0], "{context}");
    assert_eq!(transactions(log), before, "{context}");
    log.audit().unwrap();
}

fn settings() -> LogSettings {
    LogSettings { file_delete_delay_ms: 60_000, ..small() }
}

#[test]
fn erased_records_leave_batches_segments_and_the_journal() {
    let codecs = [
        Compression::None,
        Compression::Gzip,
        Compression::Snappy,
        Compression::Lz4,
        Compression::Zstd,
    ];
    for (codec, is_encrypted) in codecs.into_iter().flat_map(|it| [(it, false), (it, true)]) {
        let context = format!("{codec:?}, encrypted: {is_encrypted}");
        let world = World::sim(1);
        let open = |node: &Node| {
            if is_encrypted {
                encrypted::open(node, &encrypted::settings(settings()))
            } else {
                node.log(&Arc::new(settings()))
            }
        };
        let node = world.start();
        let (dirs, mut log) = open(&node);
        fill(&mut log, codec);
        assert_eq!(fetched(&log)[0], "secret-7");
        if codec == Compression::None && !is_encrypted {
            assert_eq!(files_with_secret(&node).len(), 3, "two segments and the journal");
        }
        let before = transactions(&log);
        assert!(erase(&mut log).unwrap());
        assert_erased(&node, &log, &before, &context);

        // No recovery point is checkpointed, so the load replays the emptied batches.
        host(&world).power_loss();
        drop((dirs, log));
        let node = world.start();
        let (_dirs, mut log) = open(&node);
        assert!(!erase(&mut log).unwrap(), "{context}");
        assert_erased(&node, &log, &before, &context);
    }
}

/// Cuts the power at the `nth` such operation of an erasure. Returns whether there is one.
fn cut_off(operation: DiskOperation, nth: u64, seed: u64) -> bool {
    let context = format!("{operation:?} {nth}, seed {seed}");
    let world = World::sim(seed);
    let settings = Arc::new(settings());
    let (dirs, mut log) = world.start().log(&settings);
    fill(&mut log, Compression::None);
    let before = transactions(&log);
    host(&world).disk().inject(DiskFault::io(operation).after(nth));
    let is_cut_off = erase(&mut log).is_err();
    host(&world).disk().clear_faults();
    host(&world).power_loss();
    drop((dirs, log));

    let node = world.start();
    let (_dirs, mut log) = node.log(&settings);
    erase(&mut log).unwrap();
    assert_erased(&node, &log, &before, &context);
    is_cut_off
}

#[test]
fn the_power_may_go_anywhere_in_an_erasure() {
    use DiskOperation::{Open, Rename, Sync, Write};
    for seed in seeds(0..4) {
        for operation in [Open, Write, Sync, Rename] {
            let count = (0..).take_while(|nth| cut_off(operation, *nth, seed)).count();
            assert!(count >= 3, "{operation:?} was struck {count} times only");
        }
    }
}

#[test]
fn a_corrupt_batch_stops_an_erasure_and_the_segment_stays() {
    let world = World::sim(1);
    let node = world.start();
    let (_dirs, mut log) = node.log(&Arc::new(settings()));
    fill(&mut log, Compression::None);
    let path = node.path("00000000000000000003.log");
    host(&world).disk().corrupt(&path, 70).unwrap();
    assert!(matches!(erase(&mut log), Err(Error::Corrupt { .. })));
    assert_eq!(fetched(&log).len(), 6);
}

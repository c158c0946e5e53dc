//! Producers and transactions: kafka-semantics B, kafka-storage 3.5.

use std::sync::Arc;

use env::{DiskFault, DiskOperation};
use log::{Error, Log, LogSettings, ReadRequest};
use records::{BatchBuilder, EndTxnMarker, Producer, StampedBatch};
use replica::{AppendOrigin, ProducerCheck, Verifications, Verified};

use crate::support::*;

fn produced(producer_id: i64, base_sequence: i32, count: usize) -> StampedBatch {
    let producer = Producer { id: producer_id, epoch: 0, base_sequence };
    let mut builder = BatchBuilder::new(0).transactional().producer(producer);
    for _ in 0..count {
        builder.push_key_value(NOW, None, Some(b"value"));
    }
    StampedBatch::new(&builder.build()).unwrap().unwrap()
}

fn end(log: &mut Log, producer_id: i64, committed: bool) {
    let marker = EndTxnMarker { committed, coordinator_epoch: 0 };
    let bytes = marker.batch(producer_id, 0, NOW);
    append(log, StampedBatch::new(&bytes).unwrap().unwrap(), 0);
}

/// First and last offsets of the transactions a reader of `offset` up to `bound` must leave out.
fn aborted(log: &Log, offset: i64, bound: i64) -> Vec<(i64, i64)> {
    let request = ReadRequest { offset, bound, max_bytes: u32::MAX, at_least_one_batch: true };
    let read = log.reader().read(request).unwrap();
    let aborted = log.reader().aborted_transactions(offset, &read).unwrap();
    aborted.iter().map(|entry| (entry.first_offset, entry.last_offset)).collect()
}

/// 0..2 producer 1, 2..4 producer 2, 4 abort of 1, 5 commit of 2, 6..8 producer 1, 8 abort.
fn fill(log: &mut Log) {
    append(log, produced(1, 0, 2), 0);
    append(log, produced(2, 0, 2), 0);
    end(log, 1, false);
    end(log, 2, true);
    append(log, produced(1, 2, 2), 0);
    end(log, 1, false);
}

#[test]
fn a_clean_stop_keeps_what_an_unfinished_flush_took() {
    everywhere(|world| {
        let settings = Arc::new(small());
        let (dirs, mut log) = world.start().log(&settings);
        append(&mut log, produced(1, 0, 2), 3);
        let job = log.checkpoint(NOW).unwrap();
        close(&dirs, &mut log);
        assert!(job.run().is_err(), "it comes too late");
        drop((dirs, log, job));
        let (_dirs, log) = world.start().log(&settings);
        assert_eq!(log.producers().snapshot().len(), 1);
        assert_eq!(log.leader_epochs().latest().map(|entry| entry.epoch), Some(3));
        // Logs of old releases have no topic id.
        drop((_dirs, log));
        let node = world.start();
        node.env.files().remove_file(node.path("partition.metadata")).unwrap();
        let (dirs, mut log) = node.log(&settings);
        append(&mut log, produced(1, 2, 2), 3);
        let _job = log.checkpoint(NOW).unwrap();
        close(&dirs, &mut log);
    });
}

#[test]
fn kafka_semantics_78_readers_learn_of_aborted_transactions() {
    everywhere(|world| {
        let settings = Arc::new(small());
        let (dirs, mut log) = world.start().log(&settings);
        fill(&mut log);
        assert_eq!(log.producers().first_unstable_offset(), Some(0), "not replicated yet");
        log.producers_mut().on_high_watermark(9);
        assert_eq!(log.producers().first_unstable_offset(), None);
        assert_eq!(aborted(&log, 0, 9), [(0, 4), (6, 8)]);
        assert_eq!(aborted(&log, 5, 9), [(6, 8)]);
        close(&dirs, &mut log);
        drop((dirs, log));
        let (_dirs, log) = world.start().log(&settings);
        assert_eq!(aborted(&log, 0, 9), [(0, 4), (6, 8)], "after a clean stop");
    });
}

#[test]
fn a_reader_looks_only_at_the_aborts_near_its_records() {
    const ABORTS: i64 = 3_000;
    let world = World::sim(1);
    let World::Sim { node: host } = &world else { unreachable!() };
    let node = world.start();
    let settings = LogSettings { index_interval_bytes: 0, ..LogSettings::default() };
    let (_dirs, mut log) = node.log(&Arc::new(settings));
    // This transaction is open during the first 200 others.
    append(&mut log, produced(1, 0, 1), 0);
    let mut all = Vec::new();
    for number in 0..ABORTS {
        if number == 200 {
            all.push((0, log.log_end_offset()));
            end(&mut log, 1, false);
        }
        all.push((log.log_end_offset(), log.log_end_offset() + 1));
        append(&mut log, produced(2, number as i32, 1), 0);
        end(&mut log, 2, false);
    }
    let log_end = log.log_end_offset();
    let expected = |offset, bound| -> Vec<(i64, i64)> {
        all.iter().copied().filter(|(first, last)| *last >= offset && *first < bound).collect()
    };
    for offset in (0..log_end).step_by(7) {
        let bound = log_end.min(offset + 5);
        assert_eq!(aborted(&log, offset, bound), expected(offset, bound), "{offset}");
    }
    assert_eq!(aborted(&log, 0, log_end), all);
    // Neither many reads nor one of the whole file get past these.
    let index = node.path("00000000000000000000.txnindex");
    host.disk().corrupt(&index, 34 * 10).unwrap();
    host.disk().inject(DiskFault::io(DiskOperation::Read).on(".txnindex").after(8));
    assert_eq!(aborted(&log, 5_000, 5_010), expected(5_000, 5_010));
}

#[test]
fn kafka_semantics_152_only_an_abort_of_records_is_in_the_index() {
    let world = World::sim(1);
    let (_dirs, mut log) = world.start().log(&Arc::new(small()));
    append(&mut log, produced(1, 0, 2), 0);
    end(&mut log, 1, true);
    // Of a transaction that wrote elsewhere.
    end(&mut log, 2, false);
    assert_eq!(aborted(&log, 0, 4), []);
    append(&mut log, produced(1, 2, 2), 0);
    end(&mut log, 1, false);
    assert_eq!(aborted(&log, 0, 7), [(4, 6)]);
}

#[test]
fn an_abort_that_finds_no_room_for_its_index_entry_is_not_in_the_log() {
    let world = World::sim(1);
    let World::Sim { node: host } = &world else { unreachable!() };
    let (dirs, mut log) = world.start().log(&Arc::new(small()));
    append(&mut log, produced(1, 0, 2), 0);
    let marker = EndTxnMarker { committed: false, coordinator_epoch: 0 }.batch(1, 0, NOW);
    let mut marker = StampedBatch::new(&marker).unwrap().unwrap();
    marker.stamp(2, 0);
    host.disk().inject(DiskFault::full().on(".txnindex"));
    for _ in 0..2 {
        let error = log.append(&marker, NOW).unwrap_err();
        assert!(matches!(error, Error::NoSpace { .. }), "{error}");
    }
    assert!(!dirs.dirs()[0].is_offline());
    assert_eq!((log.log_end_offset(), read_all(&log).len()), (2, 1));
    assert!(log.producers().has_open_transaction(1));
    host.disk().clear_faults();
    log.append(&marker, NOW).unwrap();
    assert!(!log.producers().has_open_transaction(1));
    assert_eq!(aborted(&log, 0, 3), [(0, 2)]);
}

#[test]
fn a_crash_rebuilds_the_transaction_index() {
    everywhere(|world| {
        let settings = Arc::new(small());
        let node = world.start();
        let (dirs, mut log) = node.log(&settings);
        fill(&mut log);
        drop((dirs, log));
        node.write_file(node.path("00000000000000000000.txnindex"), b"garbage");
        let (_dirs, mut log) = world.start().log(&settings);
        log.producers_mut().on_high_watermark(9);
        assert_eq!(aborted(&log, 0, 9), [(0, 4), (6, 8)]);
    });
}

#[test]
fn a_crash_keeps_the_transaction_index_below_the_recovery_point() {
    everywhere(|world| after_a_crash(world, |index| index));
}

#[test]
fn a_transaction_index_whose_end_is_torn_is_made_anew() {
    everywhere(|world| after_a_crash(world, |index| index[..90].to_vec()));
    everywhere(|world| after_a_crash(world, |index| [&index[..68], &[0; 34]].concat()));
}

/// Aborts a transaction after a checkpoint; then the index becomes another one, and the node is
/// started again.
fn after_a_crash(world: &World, torn: impl Fn(Vec<u8>) -> Vec<u8>) {
    let settings = Arc::new(small());
    let node = world.start();
    let (dirs, mut log) = node.log(&settings);
    fill(&mut log);
    {
        let job = log.checkpoint(NOW).unwrap();
        job.run().unwrap();
        log.flushed(&job);
    }
    checkpoint(&mut log);
    append(&mut log, produced(1, 4, 1), 0);
    end(&mut log, 1, false);
    drop((dirs, log));
    let index = node.path("00000000000000000000.txnindex");
    node.write_file(index.clone(), &torn(node.read_file(index)));
    let (dirs, mut log) = world.start().log(&settings);
    assert_eq!(aborted(&log, 0, 11), [(0, 4), (6, 8), (9, 10)]);
    close(&dirs, &mut log);
    drop((dirs, log));
    let (_dirs, log) = world.start().log(&settings);
    assert_eq!(aborted(&log, 0, 11), [(0, 4), (6, 8), (9, 10)], "after a clean stop");
}

#[test]
fn what_a_power_loss_left_of_an_index_without_entries_goes() {
    everywhere(|world| {
        let settings = Arc::new(small());
        let node = world.start();
        let (dirs, mut log) = node.log(&settings);
        append(&mut log, produced(1, 0, 1), 0);
        drop((dirs, log));
        node.write_file(node.path("00000000000000000000.txnindex"), &[0; 24]);
        let (dirs, mut log) = world.start().log(&settings);
        close(&dirs, &mut log);
        drop((dirs, log));
        let (_dirs, log) = world.start().log(&settings);
        assert_eq!(aborted(&log, 0, 1), []);
    });
}

#[test]
fn what_a_power_loss_left_of_an_index_without_records_goes() {
    everywhere(|world| {
        let settings = Arc::new(small());
        let node = world.start();
        drop(node.log(&settings));
        node.write_file(node.path("00000000000000000000.log"), &[]);
        node.write_file(node.path("00000000000000000000.txnindex"), &[0; 34]);
        let (dirs, mut log) = world.start().log(&settings);
        append(&mut log, produced(1, 0, 2), 0);
        end(&mut log, 1, false);
        assert_eq!(aborted(&log, 0, 3), [(0, 2)]);
        close(&dirs, &mut log);
        drop((dirs, log));
        let (_dirs, log) = world.start().log(&settings);
        assert_eq!(aborted(&log, 0, 3), [(0, 2)], "after a clean stop");
    });
}

#[test]
fn truncation_takes_transactions_back() {
    everywhere(|world| {
        let (_dirs, mut log) = world.start().log(&Arc::new(small()));
        fill(&mut log);
        log.truncate_to(8, NOW).unwrap();
        assert_eq!(aborted(&log, 0, 8), [(0, 4)]);
        assert!(log.producers().has_open_transaction(1));
        assert!(!log.producers().has_open_transaction(2));
        log.truncate_to(4, NOW).unwrap();
        assert_eq!(aborted(&log, 0, 4), []);
        assert!(log.producers().has_open_transaction(2));
        assert_eq!(log.producers().first_unstable_offset(), Some(0));
    });
}

#[test]
fn kafka_semantics_35_producers_are_known_after_a_restart() {
    let duplicate = |log: &Log| {
        let batch = produced(7, 3, 2);
        let (verifications, verified) = (Verifications::default(), Verified::default());
        let (header, origin) = (batch.header(), AppendOrigin::Client);
        let check = log.producers().check(&header, origin, &verifications, verified).unwrap();
        match check {
            ProducerCheck::Duplicate(appended) => Some(appended.base_offset()),
            ProducerCheck::Append | ProducerCheck::AppendFirst => None,
        }
    };
    everywhere(|world| {
        let settings = Arc::new(small());
        for clean in [true, false] {
            let (dirs, mut log) = world.start().log(&settings);
            log.truncate_to(0, NOW).unwrap();
            append(&mut log, produced(7, 0, 3), 0);
            append(&mut log, produced(7, 3, 2), 0);
            assert_eq!(duplicate(&log), Some(3));
            if clean {
                close(&dirs, &mut log);
            }
            drop((dirs, log));
            let (_dirs, log) = world.start().log(&settings);
            assert_eq!(duplicate(&log), Some(3), "clean: {clean}");
        }
    });
}

#[test]
fn kafka_storage_4_7_a_bad_snapshot_gives_way_to_the_one_before() {
    everywhere(|world| {
        let settings = Arc::new(small());
        let node = world.start();
        let (dirs, mut log) = node.log(&settings);
        append(&mut log, produced(7, 0, 3), 0);
        log.roll(NOW).unwrap();
        flush(&mut log);
        append(&mut log, produced(8, 0, 2), 0);
        close(&dirs, &mut log);
        drop((dirs, log));
        let (snapshot, before) = ("00000000000000000005.snapshot", "00000000000000000003.snapshot");
        let mut bytes = node.read_file(node.path(snapshot));
        bytes[20] ^= 1;
        node.write_file(node.path(snapshot), &bytes);
        let node = world.start();
        let (_dirs, log) = node.log(&settings);
        assert!(log.producers().has_open_transaction(7) && log.producers().has_open_transaction(8));
        let names = node.file_names(node.path(""));
        assert!(!names.contains(&snapshot.to_owned()) && names.contains(&before.to_owned()));
    });
}

#[test]
fn kafka_storage_4_7_without_a_snapshot_only_a_crash_has_the_log_read_for_producers() {
    everywhere(|world| {
        let settings = Arc::new(small());
        let (dirs, mut log) = world.start().log(&settings);
        append(&mut log, produced(7, 0, 3), 0);
        close(&dirs, &mut log);
        drop((dirs, log));
        for (stop, known) in [("clean", 0), ("crash", 1)] {
            let node = world.start();
            let mut names = node.file_names(node.path(""));
            names.retain(|name| name.ends_with(".snapshot"));
            for name in names {
                node.env.files().remove_file(node.path(&name)).unwrap();
            }
            let (_dirs, log) = node.log(&settings);
            assert_eq!(log.producers().len(), known, "after a {stop}");
        }
    });
}

#[test]
fn only_snapshots_that_a_start_would_use_are_kept() {
    everywhere(|world| {
        let settings = Arc::new(small());
        let node = world.start();
        let (_dirs, mut log) = node.log(&settings);
        for n in 0..4 {
            append(&mut log, produced(7, n, 1), 0);
            if n == 1 {
                log.roll(NOW).unwrap();
            }
            let job = log.checkpoint(NOW).unwrap();
            job.run().unwrap();
            log.flushed(&job);
        }
        let names = node.file_names(node.path(""));
        let snapshots: Vec<_> = names.iter().filter(|name| name.ends_with(".snapshot")).collect();
        assert_eq!(snapshots, ["00000000000000000002.snapshot", "00000000000000000004.snapshot"]);
    });
}

#[test]
fn silent_producers_are_forgotten_at_start() {
    everywhere(|world| {
        let node = world.start();
        let long_ago = node.env.clock().wall_ms() - 50_000;
        let settings = Arc::new(log::LogSettings { producer_id_expiration_ms: 40_000, ..small() });
        let (dirs, mut log) = node.log(&settings);
        let producer = Producer { id: 9, epoch: 0, base_sequence: 0 };
        let mut builder = BatchBuilder::new(0).producer(producer);
        builder.push_key_value(long_ago, None, None);
        append(&mut log, StampedBatch::new(&builder.build()).unwrap().unwrap(), 0);
        assert_eq!(log.producers().len(), 1);
        close(&dirs, &mut log);
        drop((dirs, log));
        let (_dirs, log) = world.start().log(&settings);
        assert!(log.producers().is_empty());
    });
}

//! Bit rot: found, named, contained, never given out.

use std::sync::Arc;

use env::SimNode;
use log::{CleanupSettings, Error, Log, LogSettings, ReadRequest, RepairJob, RottenBatch};

use crate::support::*;

const FIRST: &str = "00000000000000000000.log";

/// Four batches of two records in the first segment, and later segments.
fn log_of(node: &Node) -> (log::LogDirs, Log) {
    let settings =
        Arc::new(LogSettings { segment_bytes: 1000, index_interval_bytes: 0, ..small() });
    let (dirs, mut log) = node.log(&settings);
    for nth in 0..12 {
        append(&mut log, batch(2, 60, NOW + nth), 0);
    }
    (dirs, log)
}

fn scrub(log: &Log) -> Vec<RottenBatch> {
    let mut scrubbing = log.reader().scrub();
    let mut found = Vec::new();
    while let Some(scrubbed) = scrubbing.step().unwrap() {
        found.extend(scrubbed.found);
    }
    found
}

/// The offset that can be read from `offset` on, and how many bytes.
fn read_at(log: &Log, offset: i64) -> Result<(i64, u64), Error> {
    let request =
        ReadRequest { offset, bound: i64::MAX, max_bytes: 1 << 20, at_least_one_batch: true };
    let found = log.reader().read(request)?;
    let bytes = found.read_bytes().unwrap();
    let first = records::batches(&bytes).next().unwrap().unwrap();
    assert!(records::batches(&bytes).all(|batch| batch.unwrap().verify_crc().is_ok()));
    Ok((first.base_offset(), found.len()))
}

fn size_of_batch(log: &Log) -> u64 {
    read_all(log)[0].2.len() as u64
}

fn rot(host: &SimNode, log: &Log, byte: u64) {
    let file = log.path().join(FIRST);
    host.disk().corrupt(&file, byte).unwrap();
}

#[test]
fn a_rotten_batch_is_named_and_reads_stop_before_it() {
    let world = World::sim(1);
    let World::Sim { node: host } = &world else { unreachable!() };
    let (_dirs, log) = log_of(&world.start());
    assert_eq!(scrub(&log), []);
    let size = size_of_batch(&log);
    // A value in the second batch.
    rot(host, &log, 2 * size - 1);
    let found = scrub(&log);
    let [batch] = &found[..] else { panic!("{found:?}") };
    assert_eq!((batch.position, batch.end, &batch.offsets), (size, 2 * size, &(2..4)));
    assert!(batch.path.ends_with("t-0/00000000000000000000.log"), "{:?}", batch.path);
    assert!(batch.reason.contains("crc"), "{}", batch.reason);
    // Once is enough.
    assert_eq!(scrub(&log), []);
    assert_eq!(read_at(&log, 0).unwrap(), (0, size));
    for offset in [2, 3] {
        let error = read_at(&log, offset).unwrap_err();
        assert!(matches!(error, Error::Corrupt { position, .. } if position == size), "{error}");
    }
    assert_eq!(read_at(&log, 4).unwrap().0, 4);
    assert_eq!(read_at(&log, 9).unwrap().0, 8);
    assert_eq!(log.reader().rotten(), found);
}

#[test]
fn offsets_that_compaction_took_behind_a_good_batch_are_not_rotten() {
    let world = World::sim(1);
    let World::Sim { node: host } = &world else { unreachable!() };
    let node = world.start();
    let settings = Arc::new(LogSettings { segment_bytes: 500, ..small() });
    let (_dirs, mut log) = node.log(&settings);
    // What a follower gets of a compacted log; two batches fill a segment.
    for offset in [0, 2, 8, 10] {
        let mut batch = batch(2, 60, NOW);
        batch.stamp(offset, 0);
        log.append_follower(&batch.to_bytes(), 0, NOW).unwrap();
    }
    rot(host, &log, 61 + 9);
    assert_eq!(scrub(&log).len(), 1);
    assert!(matches!(read_at(&log, 0), Err(Error::Corrupt { .. })));
    for (asked, found) in [(2, 2), (4, 8), (7, 8), (8, 8)] {
        assert_eq!(read_at(&log, asked).unwrap().0, found, "{asked}");
    }
}

#[test]
fn a_batch_whose_size_is_rotten_is_found_again_after_a_start() {
    let world = World::sim(1);
    let World::Sim { node: host } = &world else { unreachable!() };
    let node = world.start();
    let (dirs, log) = log_of(&node);
    let size = size_of_batch(&log);
    rot(host, &log, size + 9);
    assert_eq!(scrub(&log).len(), 1);
    assert!(matches!(read_at(&log, 2), Err(Error::Corrupt { .. })));
    assert_eq!(read_at(&log, 0).unwrap(), (0, size));
    assert_eq!(read_at(&log, 4).unwrap().0, 4);
    // A start forgets it, and the next look finds it again.
    let (mut log, settings) =
        (log, Arc::new(LogSettings { segment_bytes: 1000, index_interval_bytes: 0, ..small() }));
    close(&dirs, &mut log);
    drop((dirs, log));
    let (_dirs, log) = world.start().log(&settings);
    assert_eq!(scrub(&log).len(), 1);
    assert_eq!(read_at(&log, 4).unwrap().0, 4);
}

#[test]
fn a_batch_whose_size_is_rotten_hides_none_behind_it() {
    let world = World::sim(1);
    let World::Sim { node: host } = &world else { unreachable!() };
    // Without entries in the index.
    let settings =
        Arc::new(LogSettings { segment_bytes: 1000, index_interval_bytes: 4096, ..small() });
    let (_dirs, mut log) = world.start().log(&settings);
    for nth in 0..12 {
        append(&mut log, batch(2, 60, NOW + nth), 0);
    }
    let size = size_of_batch(&log);
    rot(host, &log, size + 9);
    let [batch] = &scrub(&log)[..] else { panic!("one is rotten") };
    assert_eq!((batch.position, batch.end), (size, 2 * size));
    assert!(matches!(read_at(&log, 2), Err(Error::Corrupt { .. })));
    assert_eq!(read_at(&log, 4).unwrap().0, 4);
}

#[test]
fn a_rotten_header_that_claims_later_offsets_hides_none_of_them() {
    let world = World::sim(1);
    let World::Sim { node: host } = &world else { unreachable!() };
    let settings =
        Arc::new(LogSettings { segment_bytes: 2000, index_interval_bytes: 4096, ..small() });
    let (_dirs, mut log) = world.start().log(&settings);
    for nth in 0..40 {
        append(&mut log, batch(2, 60, NOW + nth), 0);
    }
    // The last offset delta of the second batch.
    rot(host, &log, size_of_batch(&log) + 25);
    let first_at = |offset| {
        let request =
            ReadRequest { offset, bound: 80, max_bytes: 1 << 20, at_least_one_batch: true };
        let bytes = log.reader().read(request).unwrap().read_bytes().unwrap();
        records::batches(&bytes).next().unwrap().unwrap().base_offset()
    };
    assert_eq!([1, 4, 5, 6].map(first_at), [0, 4, 4, 6]);
}

#[test]
fn an_index_made_anew_goes_on_behind_what_is_rotten() {
    let world = World::sim(1);
    let World::Sim { node: host } = &world else { unreachable!() };
    let (_dirs, mut log) = log_of(&world.start());
    let size = size_of_batch(&log);
    rot(host, &log, size + 9);
    // A read comes upon it and blames the index, which is then made anew.
    assert!(matches!(read_at(&log, 3), Err(Error::Corrupt { .. })));
    let job = RepairJob::of(&log).unwrap();
    job.run().unwrap().put_in_place(&mut log).unwrap();
    assert!(RepairJob::of(&log).is_none());
    assert_eq!(read_at(&log, 0).unwrap(), (0, size));
    assert!(matches!(read_at(&log, 2), Err(Error::Corrupt { .. })));
    assert_eq!(read_at(&log, 4).unwrap().0, 4);
}

#[test]
fn indexes_that_the_power_took_are_made_anew_around_what_is_rotten() {
    let world = World::sim(1);
    let World::Sim { node: host } = &world else { unreachable!() };
    let node = world.start();
    let (dirs, mut log) = log_of(&node);
    let size = size_of_batch(&log);
    rot(host, &log, size + 9);
    close(&dirs, &mut log);
    drop((dirs, log));
    for index in ["00000000000000000000.index", "00000000000000000000.timeindex"] {
        node.env.files().remove_file(node.path(index)).unwrap();
    }
    let (_dirs, log) = world.start().log(&Arc::new(small()));
    assert_eq!(read_at(&log, 0).unwrap(), (0, size));
    assert!(matches!(read_at(&log, 2), Err(Error::Corrupt { .. })));
    assert_eq!(read_at(&log, 4).unwrap().0, 4);
}

#[test]
fn what_is_rotten_after_a_stop_keeps_nobody_from_writing() {
    let world = World::sim(1);
    let World::Sim { node: host } = &world else { unreachable!() };
    let settings = Arc::new(LogSettings { index_interval_bytes: 0, ..small() });
    let (dirs, mut log) = world.start().log(&settings);
    (0..3).for_each(|_| _ = append(&mut log, batch(2, 60, NOW), 0));
    close(&dirs, &mut log);
    // The size of the first batch.
    rot(host, &log, 8);
    drop((dirs, log));
    let (_dirs, mut log) = world.start().log(&settings);
    append(&mut log, batch(2, 60, NOW), 0);
    log.roll(NOW).unwrap();
    append(&mut log, batch(2, 60, NOW), 0);
    assert_eq!(log.log_end_offset(), 10);
    assert_eq!(read_at(&log, 8).unwrap().0, 8);
}

#[test]
fn a_rotten_header_does_not_hide_its_batch_without_a_word() {
    let world = World::sim(1);
    let World::Sim { node: host } = &world else { unreachable!() };
    let settings =
        Arc::new(LogSettings { segment_bytes: 1 << 20, index_interval_bytes: 4096, ..small() });
    let (dirs, mut log) = world.start().log(&settings);
    (0..60).for_each(|_| _ = append(&mut log, batch(2, 60, NOW), 0));
    // The last offset delta of the first batch becomes negative.
    let file = host.disk().files().open(log.path().join(FIRST), env::OpenOptions::write()).unwrap();
    file.write_all_at(&[0xff], 23).unwrap();
    close(&dirs, &mut log);
    drop((dirs, log));
    let (_dirs, log) = world.start().log(&settings);
    assert!(matches!(read_at(&log, 0), Err(Error::Corrupt { .. })));
    assert_eq!(read_at(&log, 2).unwrap().0, 2);
}

#[test]
fn a_segment_is_not_as_old_as_a_rotten_batch_says() {
    let world = World::sim(1);
    let World::Sim { node: host } = &world else { unreachable!() };
    let node = world.start();
    let now_ms = node.env.clock().wall_ms();
    let (_dirs, mut log) = node.log(&Arc::new(small()));
    append(&mut log, batch(2, 60, now_ms), 0);
    log.roll(now_ms).unwrap();
    append(&mut log, batch(2, 60, now_ms), 0);
    // Two bytes of the largest timestamp.
    rot(host, &log, 36);
    rot(host, &log, 37);
    let cleanup = CleanupSettings { retention_ms: 1_000_000, ..CleanupSettings::default() };
    log.reader().prepare_expiry(&cleanup, now_ms).unwrap();
    _ = log.delete_old_segments(&cleanup, 4, now_ms).unwrap();
    assert_eq!(log.log_start_offset(), 0);
}

#[test]
fn a_rotten_batch_is_mended_only_by_the_one_that_was_there() {
    let world = World::sim(1);
    let World::Sim { node: host } = &world else { unreachable!() };
    let (_dirs, mut log) = log_of(&world.start());
    let batches = read_all(&log);
    let size = size_of_batch(&log);
    rot(host, &log, 2 * size - 1);
    let found = scrub(&log);
    let rotten = found.first().expect("one is rotten");
    let second = &batches[1].2;
    for wrong in [&batches[0].2[..], &batches[2].2[..], &second[1..], &[]] {
        assert!(!log.mend(rotten, wrong).unwrap());
        assert!(matches!(read_at(&log, 2), Err(Error::Corrupt { .. })));
    }
    assert!(log.mend(rotten, second).unwrap());
    assert!(!log.mend(rotten, second).unwrap(), "it is well already");
    assert_eq!(read_all(&log), batches);
    assert_eq!(scrub(&log), []);
}

#[test]
fn a_step_of_the_scrubber_ends_with_the_chunk_that_it_has_read() {
    let settings = Arc::new(LogSettings { segment_bytes: 1 << 20, ..small() });
    let world = World::sim(1);
    let (_dirs, mut log) = world.start().log(&settings);
    for _ in 0..8 {
        append(&mut log, batch(1, 60_000, NOW), 0);
    }
    log.roll(NOW).unwrap();
    let mut scrubbing = log.reader().scrub();
    let steps = std::iter::from_fn(|| scrubbing.step().unwrap()).map(|it| it.bytes / 60_000);
    assert_eq!(Vec::from_iter(steps), [4, 4]);
}

//! The journal: what shares its flush, and what a replay does and never does.

use std::sync::Arc;

use env::{DiskFault, DiskOperation};
use log::{Log, LogDirs, LogSettings, TopicPartition};

use crate::encrypted::{self, host};
use crate::support::*;

const SEGMENT: &str = "00000000000000000000.log";
const SEEDS: u64 = 20;

/// Syncs logs as a broker does. Returns how many went through the journal.
pub(crate) fn sync<'a>(logs: impl IntoIterator<Item = &'a mut Log>) -> usize {
    let with_job = |log: &'a mut Log| log.sync(NOW).map(|job| (log, job));
    let (logs, mut jobs) = logs.into_iter().filter_map(with_job).unzip::<_, _, Vec<_>, Vec<_>>();
    if let Some(log) = logs.first() {
        log.dir().write_journal(&mut Vec::from_iter(&mut jobs));
    }
    for (log, job) in logs.into_iter().zip(&jobs) {
        if !job.is_journaled() {
            job.run().unwrap();
        }
        log.flushed(job);
    }
    jobs.iter().filter(|job| job.is_journaled()).count()
}

/// The first sync of a segment makes its name durable, and the later ones use the journal.
fn fill(log: &mut Log, batches: usize, epoch: i32) {
    for _ in 0..batches {
        append(log, batch(1, 300, NOW), epoch);
        sync([&mut *log]);
    }
}

fn plain() -> Arc<LogSettings> {
    Arc::new(LogSettings { file_delete_delay_ms: 0, ..LogSettings::default() })
}

/// The contents of the journal's files.
fn journal(node: &Node) -> Vec<Vec<u8>> {
    let dir = node.dir.join("d");
    let names = node.file_names(&dir).into_iter().filter(|it| it.starts_with(".ottla_journal"));
    names.map(|name| node.read_file(dir.join(name))).collect()
}

fn has_records(files: &[Vec<u8>]) -> bool {
    files.iter().any(|file| file.windows(20).any(|it| it == [b'a'; 20]))
}

#[test]
fn a_hundred_logs_share_one_write_and_one_sync() {
    let world = World::sim(1);
    let dirs = world.start().open();
    let create = |index| {
        dirs.create(&dirs.dirs()[0], &TopicPartition::new("t", index), TOPIC_ID, plain()).unwrap()
    };
    let mut logs = Vec::from_iter((0..100).map(create));
    logs.iter_mut().for_each(|log| fill(log, 2, 0));
    logs.iter_mut().for_each(|log| _ = append(log, batch(1, 300, NOW), 0));
    let before = host(&world).disk().changes();
    assert_eq!(sync(&mut logs), 100);
    assert_eq!(host(&world).disk().changes() - before, 2);
    assert!(logs.iter().all(|log| log.synced_offset() == 3));
}

#[test]
fn a_large_append_is_written_only_once() {
    everywhere(|world| {
        let node = world.start();
        let (_dirs, mut log) = node.log(&plain());
        fill(&mut log, 1, 0);
        append(&mut log, batch(1, 100_000, NOW), 0);
        assert_eq!(sync([&mut log]), 0);
        assert_eq!((log.synced_offset(), log.dir().journal_bytes()), (2, 0));
        append(&mut log, batch(1, 300, NOW), 0);
        assert_eq!(sync([&mut log]), 1);
        assert_eq!(log.dir().journal_bytes(), journal(&node).concat().len() as u64);
    });
}

#[test]
fn a_replay_restores_a_segment_that_has_lost_its_end() {
    everywhere(|world| {
        let node = world.start();
        let (dirs, mut log) = node.log(&plain());
        fill(&mut log, 20, 0);
        let written = read_all(&log);
        drop((dirs, log));
        let mut segment = node.read_file(node.path(SEGMENT));
        segment.truncate(3_000);
        segment[1_024..1_536].fill(0);
        node.write_file(node.path(SEGMENT), &segment);
        let node = world.start();
        assert_eq!(read_all(&node.log(&plain()).1), written);
        assert!(journal(&node).is_empty());
    });
}

#[test]
fn a_replay_that_loses_power_at_any_step_is_repeated() {
    for seed in 0..SEEDS {
        let world = World::sim(seed);
        let (_dirs, mut log) = world.start().log(&plain());
        fill(&mut log, 30, 0);
        let written = read_all(&log);
        for changes in 0..15 {
            host(&world).power_loss();
            let node = world.start();
            host(&world).disk().process_crash_after(changes);
            drop(LogDirs::open(&node.env, node.options(&["d"])));
        }
        host(&world).power_loss();
        assert_eq!(read_all(&world.start().log(&plain()).1), written, "seed {seed}");
    }
}

#[test]
fn the_journal_has_only_the_ciphertext_of_an_encrypted_log() {
    for seed in 0..SEEDS {
        let world = World::sim(seed);
        let settings = encrypted::settings(LogSettings::default());
        let node = world.start();
        let (_dirs, mut log) = encrypted::open(&node, &settings);
        fill(&mut log, 30, 0);
        let written = read_all(&log);
        assert!(log.dir().journal_bytes() > 0 && !has_records(&journal(&node)));
        host(&world).power_loss();
        assert_eq!(read_all(&encrypted::open(&world.start(), &settings).1), written, "seed {seed}");
    }
}

#[test]
fn an_encrypted_segment_keeps_its_header_if_the_flush_of_a_roll_goes_first() {
    for seed in 0..SEEDS {
        let world = World::sim(seed);
        let settings = encrypted::settings(small());
        let (_dirs, mut log) = encrypted::open(&world.start(), &settings);
        while !append(&mut log, batch(1, 300, NOW), 0).rolled {}
        let job = log.flush_rolled(NOW).unwrap();
        job.run().unwrap();
        log.flushed(&job);
        sync([&mut log]);
        let written = read_all(&log);
        host(&world).power_loss();
        assert_eq!(read_all(&encrypted::open(&world.start(), &settings).1), written, "seed {seed}");
    }
}

#[test]
fn a_clean_shutdown_leaves_no_journal() {
    everywhere(|world| {
        let node = world.start();
        let (dirs, mut log) = node.log(&plain());
        fill(&mut log, 3, 0);
        assert!(has_records(&journal(&node)));
        close(&dirs, &mut log);
        assert!(journal(&node).is_empty());
    });
}

#[test]
fn the_records_of_a_removed_log_leave_the_journal_too() {
    let world = World::sim(1);
    let node = world.start();
    let (dirs, mut log) = node.log(&plain());
    fill(&mut log, 3, 0);
    let (dir, now_ms) = (log.dir().clone(), node.env.clock().wall_ms());
    dirs.delete(&log).unwrap();
    dir.remove_deleted(now_ms);
    dir.wipe_journal_if_due(now_ms);
    host(&world).power_loss();
    assert!(journal(&world.start()).is_empty());
}

#[test]
fn a_removal_soon_after_a_wipe_is_wiped_later() {
    let node = World::sim(1).start();
    let (dirs, mut log) = node.log(&plain());
    let (dir, now_ms) = (log.dir().clone(), node.env.clock().wall_ms());
    for _ in 0..2 {
        fill(&mut log, 3, 0);
        dirs.delete(&log).unwrap();
        dir.remove_deleted(now_ms);
        dir.wipe_journal_if_due(now_ms);
        log = dirs.create(&dir, &partition(), TOPIC_ID, plain()).unwrap();
    }
    assert!(has_records(&journal(&node)));
    assert!(!dir.is_journal_wipe_due(now_ms + 9_999) && dir.is_journal_wipe_due(now_ms + 10_000));
    dir.wipe_journal_if_due(now_ms + 10_000);
    assert!(journal(&node).is_empty() && !dir.is_journal_wipe_due(now_ms + 60_000));
}

#[test]
fn a_log_in_the_trash_gets_its_records_back() {
    for seed in 0..SEEDS {
        let world = World::sim(seed);
        let (dirs, mut log) = world.start().log(&plain());
        fill(&mut log, 30, 0);
        let written = read_all(&log);
        dirs.trash(&log, TOPIC_ID, 30, true).unwrap();
        log.dir().sync().unwrap();
        host(&world).power_loss();
        let node = world.start();
        let dirs = node.open();
        let trashed = node.load(&dirs, &plain()).trashed.remove(0);
        assert_eq!(read_all(&trashed.load(plain(), false, NOW).unwrap()), written, "seed {seed}");
    }
}

/// As after Apache Kafka has run on the directory, and has crashed too.
#[test]
fn a_segment_that_another_program_has_continued_stays_as_it_is() {
    let other = World::sim(2).start();
    let (_dirs, mut log) = other.log(&plain());
    fill(&mut log, 2, 0);
    fill(&mut log, 2, 1);
    let expected = read_all(&log);

    let world = World::sim(1);
    let node = world.start();
    let (_dirs, mut log) = node.log(&plain());
    fill(&mut log, 10, 0);
    node.write_file(node.path(SEGMENT), &other.read_file(other.path(SEGMENT)));
    host(&world).kill();
    assert_eq!(read_all(&world.start().log(&plain()).1), expected);
}

#[test]
fn a_full_journal_leaves_the_syncs_to_the_logs_until_its_checkpoint() {
    let world = World::sim(1);
    host(&world).disk().set_capacity(16 << 20);
    let (_dirs, mut log) = world.start().log(&plain());
    fill(&mut log, 100, 0);
    assert_eq!((log.synced_offset(), log.dir().journal_bytes()), (100, 256 << 10));
    append(&mut log, batch(1, 300, NOW), 0);
    assert_eq!(sync([&mut log]), 0);
    log.dir().checkpoint_journal().unwrap();
    append(&mut log, batch(1, 300, NOW), 0);
    assert_eq!((sync([&mut log]), log.dir().journal_bytes()), (1, 256 << 10));
}

#[test]
fn a_journal_without_disk_space_fails_nothing_but_a_failed_sync_does() {
    let world = World::sim(1);
    let (_dirs, mut log) = world.start().log(&plain());
    fill(&mut log, 2, 0);
    host(&world).disk().inject(DiskFault::full().on(".ottla_journal"));
    fill(&mut log, 2, 0);
    assert_eq!(log.synced_offset(), 4);
    host(&world).disk().clear_faults();
    host(&world).disk().inject(DiskFault::io(DiskOperation::Sync).on(".ottla_journal").times(1));
    append(&mut log, batch(1, 300, NOW), 0);
    let mut job = log.sync(NOW).unwrap();
    log.dir().write_journal(&mut [&mut job]);
    assert!(!job.is_journaled() && job.run().is_err() && log.dir().is_offline());
}

#[test]
fn a_job_from_before_a_truncation_adds_no_entry() {
    let (_dirs, mut log) = World::sim(1).start().log(&plain());
    fill(&mut log, 1, 0);
    append(&mut log, batch(1, 300, NOW), 0);
    let mut job = log.sync(NOW).unwrap();
    assert!(job.fits_journal());
    log.truncate_to(1, NOW).unwrap();
    append(&mut log, batch(1, 400, NOW), 1);
    log.dir().write_journal(&mut [&mut job]);
    assert!(!job.is_journaled());
}

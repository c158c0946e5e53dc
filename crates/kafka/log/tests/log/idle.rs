//! What a partition costs that nobody uses.

use std::sync::Arc;

use env::{DiskFault, DiskOperation};
use log::{CleanupSettings, LogDirs, LogDirsOptions, LogSettings, TopicPartition};

use crate::support::*;

#[test]
fn idle_logs_keep_no_file_open() {
    everywhere(|world| {
        let node = world.start();
        let settings = Arc::new(small());
        let dirs = node.open();
        let logs: Vec<_> = (0..50)
            .map(|partition| {
                let partition = TopicPartition::new("t", partition);
                dirs.create(&dirs.dirs()[0], &partition, TOPIC_ID, settings.clone()).unwrap()
            })
            .collect();
        dirs.close_unused_files();
        dirs.close_unused_files();
        assert_eq!(dirs.open_files(), 0);
        drop((dirs, logs));
        let node = world.start();
        let dirs = node.open();
        let mut loaded = node.load(&dirs, &settings);
        assert_eq!(loaded.logs.len(), 50);
        assert_eq!(dirs.open_files(), 0, "loading empty logs opens nothing");
        let log = &mut loaded.logs[7].log;
        append(log, batch(1, 1, NOW), 0);
        assert_eq!(dirs.open_files(), 1);
        dirs.close_unused_files();
        assert_eq!(dirs.open_files(), 1, "in use since the last look");
        dirs.close_unused_files();
        assert_eq!(dirs.open_files(), 0);
        append(log, batch(1, 1, NOW), 0);
        assert_eq!(read_all(log).len(), 2);
    });
}

#[test]
fn a_leader_that_writes_nothing_has_nothing_to_flush() {
    everywhere(|world| {
        let (dirs, mut log) = world.start().log(&Arc::new(small()));
        append(&mut log, batch(1, 10, NOW), 0);
        flush(&mut log);
        log.begin_leader_epoch(1);
        assert!(log.flush(NOW).is_none());
        append(&mut log, batch(1, 10, NOW), 1);
        log.close(NOW).unwrap();
        drop((dirs, log));
        let (_dirs, log) = world.start().log(&Arc::new(small()));
        let epochs = log.leader_epochs().entries().iter();
        let epochs: Vec<_> = epochs.map(|entry| (entry.epoch, entry.start_offset)).collect();
        assert_eq!(epochs, [(0, 0), (1, 1)]);
    });
}

#[test]
fn the_number_of_open_files_is_bounded() {
    everywhere(|world| {
        let node = world.start();
        let settings = Arc::new(LogSettings { index_interval_bytes: 0, ..small() });
        let options = LogDirsOptions { open_files_max: 8, ..node.options(&["d"]) };
        let dirs = LogDirs::open(&node.env, options).unwrap();
        let mut logs: Vec<_> = (0..30)
            .map(|partition| {
                let partition = TopicPartition::new("t", partition);
                dirs.create(&dirs.dirs()[0], &partition, TOPIC_ID, settings.clone()).unwrap()
            })
            .collect();
        for round in 0..5 {
            for log in &mut logs {
                append(log, batch(1, 10, NOW + round), 0);
                flush(log);
                assert!(dirs.open_files() <= 8, "{}", dirs.open_files());
            }
        }
        for log in &logs {
            assert_eq!(read_all(log).len(), 5);
            assert!(dirs.open_files() <= 8);
        }
    });
}

#[test]
fn retention_does_not_ask_the_disk_about_an_empty_log() {
    let world = World::sim(1);
    let World::Sim { node: host } = &world else { unreachable!() };
    let (_dirs, mut log) = world.start().log(&Arc::new(small()));
    host.disk().inject(DiskFault::io(DiskOperation::List));
    let cleanup = CleanupSettings { retention_ms: 1, ..CleanupSettings::default() };
    log.reader().prepare_expiry(&cleanup, NOW).unwrap();
    assert_eq!(log.delete_old_segments(&cleanup, 0, NOW).unwrap().segments, 0);
}

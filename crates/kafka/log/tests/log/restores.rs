//! Records that return from the trash or from a peer leave no gap, and bring their state.

use env::DiskFault;
use log::{CleanupSettings, LiveLog, LogSettings, Reason};
use replica::refill::{Cause, MissingRange};

use crate::peers::{History, Replica, STOPS, Stop};
use crate::support::*;

/// Three batches fill a segment, so a refill of more takes several.
fn tiny() -> LogSettings {
    LogSettings { segment_bytes: 250, ..small() }
}

fn kinds() -> [LogSettings; 3] {
    [tiny(), LogSettings { compact: true, ..tiny() }, LogSettings { tiered: true, ..tiny() }]
}

/// A replica with all of `history`, in segments that begin at 0 and at `bases`.
fn replica(history: &History, settings: &LogSettings, bases: &[i64]) -> Replica {
    let mut replica = Replica::new(1, LogSettings { segment_bytes: 4000, ..settings.clone() });
    replica.follow_in_segments(history, bases);
    replica.set_segment_bytes(settings.segment_bytes);
    replica
}

/// A replica that was new when its leader's log started at `offset`.
fn started_at(offset: i64, history: &History, settings: &LogSettings) -> Replica {
    let mut replica = Replica::new(2, settings.clone());
    replica.log.truncate_fully_and_start_at(offset, NOW).unwrap();
    replica.follow(history, history.end_offset);
    replica
}

fn twelve_records() -> History {
    History::of(". . . . . . . . . . . . .")
}

#[test]
fn a_crash_between_two_restores_does_not_commit_an_aborted_record() {
    let history = History::of("t1 . . . a1 . . . .");
    for stop in STOPS {
        let mut replica = replica(&history, &tiny(), &[3, 6]);
        replica.delete_to_trash(4);
        replica.delete_to_trash(8);
        replica.restore(4).unwrap();
        replica.restart(stop);
        replica.restore(0).unwrap();
        replica.assert_whole(&history, &format!("{stop:?}"));
    }
}

#[test]
fn a_replica_that_began_inside_a_transaction_passes_on_its_outcome() {
    let history = History::of("t1 t2 i3 t1 a1 c2 t1 c1 .");
    let mut leader = replica(&history, &tiny(), &[]);
    let mut first = started_at(3, &history, &tiny());
    first.restore(0).unwrap();
    first.refill(&leader);
    first.assert_whole(&history, "refilled from the leader");

    leader = started_at(8, &history, &tiny());
    leader.restore(0).unwrap();
    leader.refill(&first);
    leader.assert_whole(&history, "refilled from a refilled replica");
}

#[test]
fn a_restored_transaction_that_is_still_open_holds_consumers_back_until_it_ends() {
    for stop in STOPS {
        let mut history = History::of(". t1 i2 . t3 a3 .");
        let leader = replica(&history, &tiny(), &[]);
        let mut replica = started_at(3, &history, &tiny());
        replica.restore(0).unwrap();
        replica.refill(&leader);
        replica.assert_whole(&history, "open");
        replica.restart(stop);
        replica.follow(&history, history.end_offset);
        replica.assert_whole(&history, &format!("open after {stop:?}"));
        history.extend("a1 .");
        replica.follow(&history, history.end_offset);
        replica.assert_whole(&history, &format!("aborted after {stop:?}"));
    }
}

#[test]
fn producers_that_a_crash_has_forgotten_return_from_the_trash() {
    let mut history = History::of("i2 t1 .");
    let mut replica = replica(&history, &tiny(), &[]);
    // The producer snapshot of this roll is never flushed.
    replica.delete_to_trash(3);
    replica.restart(Stop::Kill);
    history.extend("a1 .");
    replica.follow(&history, history.end_offset);
    replica.restore(0).unwrap();
    replica.assert_whole(&history, "restored");
}

#[test]
fn a_trash_without_producer_snapshots_is_restored_with_its_state() {
    let history = History::of("i2 t1 . . . . . a1 . .");
    let mut replica = replica(&history, &tiny(), &[3, 6]);
    replica.delete_to_trash(6);
    // As release 0.2.0 leaves it, after a crash that has dropped the transaction's index entry.
    replica.stop(Stop::Kill);
    replica.remove_all_snapshots();
    replica.start();
    replica.restore(0).unwrap();
    replica.assert_whole(&history, "restored");
}

#[test]
fn compaction_keeps_the_abort_of_records_in_the_trash() {
    let history = History::of("t1 . . . a1 . .");
    let mut replica = replica(&history, &LogSettings { compact: true, ..small() }, &[3, 6]);
    replica.delete_to_trash(3);
    replica.compact();
    replica.restore(0).unwrap();
    replica.assert_whole(&history, "restored");
}

#[test]
fn a_lost_transaction_index_is_rebuilt() {
    let history = History::of("t1 . . t2 a1 . a2 .");
    // That of a closed segment, and that of the active one.
    for (base_offset, stop) in [3, 6].into_iter().flat_map(|it| STOPS.map(|stop| (it, stop))) {
        let mut replica = replica(&history, &small(), &[3, 6]);
        replica.settle();
        replica.stop(stop);
        replica.files().remove_file(replica.path(base_offset, "txnindex")).unwrap();
        replica.start();
        replica.assert_whole(&history, &format!("{base_offset} after {stop:?}"));
    }
}

#[test]
fn an_emptied_or_torn_transaction_index_is_rebuilt() {
    let history = History::of("t1 t2 . . a1 a2 . .");
    for len in [0, 40] {
        let mut replica = replica(&history, &small(), &[3, 6]);
        replica.stop(Stop::Shutdown);
        let file = replica.files().open(replica.path(3, "txnindex"), env::OpenOptions::write());
        file.unwrap().set_len(len).unwrap();
        replica.start();
        replica.assert_whole(&history, &format!("{len} bytes"));
    }
}

/// Release 0.2.0 wrote entries that have no marker in the log, so no scan finds them.
#[test]
fn a_torn_transaction_index_keeps_its_whole_entries() {
    let mut replica = replica(&History::of("t1 t2 . . a1 a2 . ."), &small(), &[3, 6]);
    replica.stop(Stop::Shutdown);
    let path = replica.path(3, "txnindex");
    let without_marker = [9_i64, 3, 3, -1].map(i64::to_be_bytes).concat();
    let whole = [&[0, 0], &without_marker[..], &replica.files().read(&path).unwrap()].concat();
    replica.files().write_atomically(&path, &whole[..whole.len() - 1]).unwrap();
    replica.start();
    assert_eq!(replica.files().read(&path).unwrap(), whole);
}

#[test]
fn a_transaction_index_that_vanishes_fails_the_read() {
    let history = History::of("t1 a1 . .");
    let replica = replica(&history, &small(), &[3]);
    replica.files().remove_file(replica.path(0, "txnindex")).unwrap();
    let request = log::ReadRequest { offset: 0, bound: 4, max_bytes: 1, at_least_one_batch: true };
    let found = replica.log.reader().read(request).unwrap();
    let error = replica.log.reader().aborted_transactions(0, &found).unwrap_err();
    assert!(error.to_string().contains("0.txnindex"), "{error}");
}

#[test]
fn records_that_are_deleted_during_a_refill_are_missing_again_after_their_restore() {
    let history = twelve_records();
    for (settings, stop) in kinds().iter().flat_map(|it| STOPS.map(|stop| (it, stop))) {
        let context = format!("{stop:?}, {settings:?}");
        let mut leader = replica(&history, settings, &[]);
        let mut replica = replica(&history, settings, &[3, 9]);
        replica.lose(3, &["log"]);
        leader.delete_records(6);
        replica.delete_records(6);
        replica.refill(&leader);
        replica.trash_segments().unwrap();
        replica.settle();
        replica.restart(stop);
        leader.restore(0).unwrap();
        replica.restore(0).unwrap();
        assert_eq!(replica.offsets(Reason::Missing), [3, 4, 5], "{context}");
        replica.refill(&leader);
        replica.assert_whole(&history, &context);
    }
}

#[test]
fn a_restart_does_not_take_the_rest_of_a_refill_for_compaction() {
    let (history, settings) = (twelve_records(), LogSettings { compact: true, ..tiny() });
    let leader = replica(&history, &settings, &[]);
    for stop in STOPS {
        let mut replica = replica(&history, &settings, &[3, 9]);
        replica.lose(3, &["log"]);
        replica.restart(stop);
        assert_eq!(replica.offsets(Reason::Missing), Vec::from_iter(3..9), "{stop:?}");
        assert!(replica.refill_segment(&leader).unwrap());
        replica.restart(stop);
        assert_eq!(replica.offsets(Reason::Missing), [6, 7, 8], "{stop:?}");
        replica.refill(&leader);
        replica.assert_whole(&history, &format!("{stop:?}"));
    }
}

#[test]
fn compaction_does_not_hide_a_missing_range_below_the_log_start() {
    let (history, settings) = (twelve_records(), LogSettings { compact: true, ..small() });
    let mut replica = replica(&history, &settings, &[3, 6, 9]);
    replica.lose(3, &["log"]);
    replica.delete_records(6);
    replica.compact();
    replica.restore(0).unwrap();
    assert_eq!(replica.offsets(Reason::Missing), [3, 4, 5]);
}

#[test]
fn a_repair_that_is_abandoned_halfway_loses_no_record() {
    let history = twelve_records();
    let source = replica(&history, &tiny(), &[]);
    let mut replica = replica(&history, &tiny(), &[3, 9]);
    replica.log.mark_for_repair(&(3..9), 0);
    assert!(replica.refill_segment(&source).unwrap());
    replica.log.abandon_repair();
    replica.assert_whole(&history, "abandoned");
}

#[test]
fn an_abandoned_repair_does_not_forget_a_loss() {
    let mut replica = replica(&twelve_records(), &tiny(), &[3, 6, 9]);
    replica.lose(3, &["log"]);
    replica.log.mark_for_repair(&(0..9), 0);
    replica.log.abandon_repair();
    assert_eq!(replica.offsets(Reason::Missing), [3, 4, 5]);
}

#[test]
fn what_no_replica_has_is_given_up_in_a_segment_of_its_own() {
    let history = twelve_records();
    let mut peer = replica(&history, &small(), &[4, 6]);
    peer.lose(4, &["log"]);
    for stop in STOPS {
        let mut replica = replica(&history, &small(), &[3, 9]);
        replica.lose(3, &["log"]);
        replica.refill(&peer);
        assert_eq!(replica.offsets(Reason::GivenUp), [4, 5]);
        replica.restart(stop);
        assert_eq!(replica.offsets(Reason::GivenUp), [4, 5], "{stop:?}");
        assert_eq!(replica.log.log_end_offset(), history.end_offset, "{stop:?}");
    }
}

#[test]
fn a_marker_that_the_peer_has_compacted_away_leaves_no_transaction_open() {
    let mut history = History::default();
    history.push("t1", &[7]);
    history.push(".", &[7]);
    history.extend(". c1 . . . . . . . . . .");
    let settings = LogSettings { compact: true, ..tiny() };
    let mut peer = replica(&history, &settings, &[3, 6, 12]);
    peer.log.producers_mut().remove_expired(i64::MAX, 0);
    peer.compact_away_markers();
    assert!(peer.offsets(Reason::Compacted).contains(&3));
    let mut replica = replica(&history, &settings, &[3]);
    // The producer has expired before the segment was closed. The log ends below its peer's.
    replica.log.truncate_to(12, NOW).unwrap();
    replica.log.producers_mut().remove_expired(i64::MAX, 0);
    replica.log.roll(NOW).unwrap();
    replica.follow(&history, 13);
    replica.lose(3, &["log"]);
    replica.refill(&peer);
    assert!(!replica.log.producers().has_open_transaction(1));
}

#[test]
fn a_transaction_that_begins_after_lost_records_is_restored_as_open() {
    let history = History::of(". . . t1 . .");
    let mut peer = replica(&history, &small(), &[1, 2]);
    peer.lose(1, &["log"]);
    let mut replica = started_at(5, &history, &small());
    replica.restore(0).unwrap();
    replica.refill(&peer);
    assert_eq!(replica.committed(0, 1), [0, 2]);
}

#[test]
fn a_full_disk_during_a_refill_loses_no_open_transaction() {
    let history = History::of("t1 . . . . . . . . .");
    let leader = replica(&history, &tiny(), &[]);
    for written in 0..4 {
        let mut replica = started_at(1, &history, &tiny());
        replica.settle();
        replica.restore(0).unwrap();
        replica.host().disk().inject(DiskFault::full().on("snapshot").after(written));
        replica.refill_segment(&leader).unwrap_err();
        replica.host().disk().clear_faults();
        replica.refill(&leader);
        replica.assert_whole(&history, &format!("after {written} writes"));
    }
}

#[test]
fn a_log_is_compacted_after_its_start_has_passed_a_missing_range() {
    let mut history = twelve_records();
    history.push(".", &[6]);
    let settings = LogSettings { compact: true, ..tiny() };
    let mut replica = started_at(6, &history, &settings);
    replica.log.roll(NOW).unwrap();
    replica.restore(0).unwrap();
    replica.delete_records(6);
    replica.compact();
    assert_eq!(replica.offsets(Reason::Compacted), [6]);
}

#[test]
fn a_restore_does_not_excuse_a_loss() {
    let mut replica = replica(&twelve_records(), &small(), &[3, 6]);
    replica.delete_to_trash(3);
    replica.settle();
    replica.lose(3, &["log"]);
    replica.restore(0).unwrap();
    let lost = MissingRange { offsets: 3..6, cause: Cause::Loss };
    assert_eq!(Vec::from_iter(replica.log.missing()), [&lost]);
}

#[test]
fn two_trashes_with_different_holes_complete_each_other() {
    let history = History::of("t1 . . . . . . . . a1 .");
    let mut replicas = [3, 0].map(|evicted| {
        let mut replica = replica(&history, &small(), &[3, 6, 9]);
        replica.delete_to_trash(9);
        let name = format!("_{evicted}_{}_", evicted + 3);
        replica.log.dir().trash_erase(|item| item.path.to_string_lossy().contains(&name));
        replica.restore(0).unwrap();
        replica
    });
    let [first, second] = &mut replicas;
    first.refill(second);
    second.refill(first);
    replicas.iter().for_each(|it| it.assert_whole(&history, "restored"));
}

#[test]
fn a_power_loss_leaves_no_hole_in_a_compacted_log() {
    let history = twelve_records();
    let mut replica = Replica::new(1, LogSettings { compact: true, ..tiny() });
    replica.follow(&history, history.end_offset);
    replica.stop(Stop::Kill);
    // Nothing was flushed, and the disk has kept all but the end of the second segment.
    let file = replica.files().open(replica.path(3, "log"), env::OpenOptions::write()).unwrap();
    file.set_len(history.batches[&3].len() as u64).unwrap();
    replica.start();
    replica.follow(&history, history.end_offset);
    replica.assert_whole(&history, "followed again");
}

#[test]
fn a_restore_and_its_refill_survive_a_crash_at_every_disk_operation() {
    let history = History::of("t1 i3 t2 . . t1 . a2 . . a1 t2 .");
    let leader = replica(&history, &tiny(), &[]);
    for stop in [Stop::Kill, Stop::PowerLoss] {
        let is_interrupted = |operations: &u64| {
            let mut replica = started_at(6, &history, &tiny());
            replica.delete_to_trash(12);
            replica.settle();
            replica.host().disk().process_crash_after(*operations);
            let mut result = replica.restore(0).map(|()| true);
            while let Ok(true) = result {
                result = replica.refill_segment(&leader);
            }
            replica.restart(stop);
            replica.restore(0).unwrap();
            replica.refill(&leader);
            replica.assert_whole(&history, &format!("{stop:?} after {operations} operations"));
            result.is_err()
        };
        let crashes = (0..500).take_while(is_interrupted).count();
        assert!((30..500).contains(&crashes), "{crashes} crashes");
    }
}

#[test]
fn a_restore_during_the_flush_of_a_roll_does_not_keep_local_segments_forever() {
    let mut replica = replica(&twelve_records(), &LogSettings { tiered: true, ..tiny() }, &[]);
    replica.delete_records(4);
    replica.log.roll(NOW).unwrap();
    let end = replica.log.log_end_offset();
    let job = replica.log.flush(NOW).unwrap();
    // The job no longer writes the producer snapshot that it has taken over.
    replica.log.lower_log_start_offset(0, &[]).unwrap();
    job.run().unwrap();
    replica.log.flushed(&job);
    drop(job);
    flush(&mut replica.log);
    assert!(replica.log.delete_local_segment(end, NOW).unwrap());
}

/// Applies `cleanup` to the trashed segments. Returns the offset up to which they have expired.
fn expire_trash(replica: &Replica, cleanup: &CleanupSettings, now_ms: i64) -> Option<i64> {
    let log = &replica.log;
    let topic_id = log.topic_id().unwrap();
    log.dir().trash_expire_segments(
        topic_id,
        partition().partition,
        cleanup,
        LiveLog::of(log),
        now_ms,
    )
}

#[test]
fn a_trashed_segment_without_its_timestamp_expires_by_the_time_of_its_removal() {
    let mut replica = replica(&twelve_records(), &tiny(), &[3]);
    replica.delete_records(3);
    let removed_ms = NOW + 5_000;
    replica.log.trash_job(0, 3, removed_ms).run().unwrap();
    let only_below_start = CleanupSettings { delete: false, ..CleanupSettings::default() };
    replica.log.delete_old_segments(&only_below_start, 3, removed_ms).unwrap();
    // As release 0.2.0 leaves it.
    let directory = replica.log.dir().trash_items().remove(0).path;
    let entries = replica.files().read_dir(&directory).unwrap();
    let latest = entries.iter().find(|entry| entry.name.starts_with("latest-")).unwrap();
    replica.files().remove_file(directory.join(&latest.name)).unwrap();
    replica.restart(Stop::Kill);

    let cleanup = CleanupSettings { retention_ms: 1_000, ..CleanupSettings::default() };
    assert_eq!(expire_trash(&replica, &cleanup, removed_ms + 1_000), None);
    assert_eq!(expire_trash(&replica, &cleanup, removed_ms + 1_001), Some(3));
}

#[test]
fn a_segment_on_its_way_to_the_trash_counts_once_towards_the_limit_of_size() {
    let replica = replica(&twelve_records(), &tiny(), &[3, 6]);
    replica.log.trash_job(0, 6, NOW).run().unwrap();
    let retention_bytes = replica.log.size() as i64;
    let cleanup =
        CleanupSettings { retention_ms: -1, retention_bytes, ..CleanupSettings::default() };
    assert_eq!(expire_trash(&replica, &cleanup, NOW), None);
}

//! The state machine, epoch matching, retention and compaction.

use wire::Uuid;

use super::{PARTITION, below, history, segment, segments};
use crate::SegmentState::{CopyFinished, CopyStarted, DeleteFinished, DeleteStarted};
use crate::retention::{self, Bounds, Limits, LocalPlan, Span};
use crate::{Catalog, Cleaned, Event, RemoteLog, RemoteSegment, compaction, restore_epochs};

fn pieces(log: &RemoteLog) -> Vec<(u8, i64, i64)> {
    let pieces = log.pieces_from(0);
    pieces.map(|piece| (piece.segment.id.0[0], piece.offsets.start, piece.offsets.end)).collect()
}

fn cleaned(segment: RemoteSegment, leader_epoch: i32, clean_offset: i64) -> RemoteSegment {
    RemoteSegment {
        cleaned: Some(Cleaned { leader_epoch, generation: 1, clean_offset }),
        ..segment
    }
}

fn spans(ends: &[i64]) -> Vec<Span> {
    ends.iter().map(|&end| Span { end_offset: end, size: 100, timestamp_ms: end }).collect()
}

#[test]
fn a_race_between_finishing_and_abandoning_has_one_winner() {
    let started = RemoteSegment { state: CopyStarted, ..segment(1, 0, 10, &[(0, 0)]) };
    for (order, expected) in [
        (vec![CopyFinished, DeleteStarted], Some(CopyFinished)),
        (vec![DeleteStarted, CopyFinished], Some(DeleteStarted)),
        (vec![CopyFinished, DeleteFinished], Some(CopyFinished)),
        (vec![DeleteStarted, DeleteStarted, DeleteFinished, CopyFinished], None),
    ] {
        let mut catalog = Catalog::default();
        catalog.apply(0, Event::Add(started.clone()));
        for state in order {
            let stored = Event::update(&started, state, 1, 0).encode().unwrap();
            catalog.apply(0, Event::decode(stored).unwrap().unwrap());
        }
        let state =
            catalog.segments(PARTITION).and_then(|it| it.get(started.id)).map(|it| it.state);
        assert_eq!(state, expected);
    }
}

/// KAFKA-19265.
#[test]
fn a_snapshot_does_not_grow_with_deleted_segments() {
    let mut catalog = Catalog::new(Uuid([1; 16]));
    catalog.apply(4, Event::Add(cleaned(segment(0, 0, 10, &[(0, 0), (2, 5)]), 2, 7)));
    let size = catalog.encode().unwrap().len();
    for id in 1..200 {
        let segment = segment(id, 0, 10, &[(0, 0)]);
        catalog.apply(4, Event::Add(segment.clone()));
        catalog.apply(4, Event::update(&segment, DeleteStarted, 1, 0));
        catalog.apply(4, Event::update(&segment, DeleteFinished, 1, 0));
    }
    let snapshot = catalog.encode().unwrap();
    assert_eq!((snapshot.len(), Catalog::decode(&snapshot)), (size, Ok(catalog.clone())));
    catalog.reset(4, 0);
    assert!(catalog.segments(PARTITION).is_none());
}

#[test]
fn a_segment_counts_as_far_as_its_epochs_match() {
    let all = segments([
        segment(1, 0, 100, &[(0, 0)]),
        segment(2, 100, 200, &[(0, 100), (1, 150)]),
        segment(3, 200, 300, &[(1, 200)]),
    ]);
    let log = RemoteLog::new(&all, &history(&[(0, 0), (1, 150), (4, 400)]));
    assert_eq!(pieces(&log), [(1, 0, 100), (2, 100, 200), (3, 200, 300)]);
    assert_eq!((log.deletable_end(0, 400), log.deletable_end(0, 299)), (300, 200));
    // An unclean election at offset 120.
    let log = RemoteLog::new(&all, &history(&[(0, 0), (2, 120)]));
    assert_eq!(pieces(&log), [(1, 0, 100), (2, 100, 120)]);
    assert_eq!((log.first_uncopied(50), log.deletable_end(50, 500)), (120, 100));
    assert!(log.obsolete(&all, 0).is_empty(), "the other history can come back");
    assert_eq!(log.obsolete(&all, 200).len(), 2);
}

#[test]
fn pieces_are_disjoint_and_survive_the_deletion_of_what_is_obsolete() {
    for mut seed in 0..300 {
        let all: Vec<_> = (0..8)
            .map(|id| {
                let start = below(&mut seed, 30) as i64;
                let next = start + 1 + below(&mut seed, 12) as i64;
                match (segment(id, start, next, &[(0, start)]), below(&mut seed, 4) as i32) {
                    (segment, 0 | 1) => segment,
                    (segment, epoch) => cleaned(segment, epoch, next),
                }
            })
            .collect();
        let log = RemoteLog::new(&segments(all.clone()), &history(&[(0, 0)]));
        let obsolete = log.obsolete(&segments(all.clone()), 0);
        let kept = all.iter().filter(|it| obsolete.iter().all(|gone| gone.id != it.id)).cloned();
        assert_eq!(pieces(&RemoteLog::new(&segments(kept), log.history())), pieces(&log));
        for offset in 0..45 {
            let having =
                all.iter().filter(|it| (it.start_offset..it.next_offset).contains(&offset));
            let best = having.map(|segment| segment.cleaned).max();
            assert_eq!(log.piece_at(offset).map(|piece| piece.segment.cleaned), best);
        }
    }
}

#[test]
fn lost_leader_epochs_come_back_from_the_segments() {
    let all = segments([
        segment(1, 0, 100, &[(0, 0), (1, 40)]),
        segment(2, 100, 200, &[(1, 100), (3, 150)]),
        segment(3, 100, 200, &[(1, 100), (2, 160)]),
    ]);
    let restored = restore_epochs(&all, &history(&[(3, 200), (4, 210)]), 20);
    assert_eq!(restored, Some(history(&[(0, 20), (1, 40), (3, 150), (4, 210)])));
    assert_eq!(restore_epochs(&all, &history(&[(0, 20)]), 20), None);
    assert_eq!(restore_epochs(&all, &history(&[(5, 300)]), 0), None);
}

/// KAFKA-17062, KAFKA-17995 and KAFKA-19952.
#[test]
fn retention_counts_each_record_once_and_needs_no_copy() {
    let failed = RemoteSegment { state: CopyStarted, ..segment(9, 0, 1_000, &[(0, 0)]) };
    let copied =
        [(1, 0), (2, 10), (3, 10), (4, 20)].map(|(id, at)| segment(id, at, at + 10, &[(0, at)]));
    let log = RemoteLog::new(&segments(copied.into_iter().chain([failed])), &history(&[(0, 0)]));
    let start = |bytes, ms, high_watermark| {
        let bounds = Bounds { log_start: 0, local_start: 20, high_watermark };
        retention::log_start(&log, &spans(&[30, 40, 50]), bounds, Limits { bytes, ms }, 100)
    };
    assert_eq!([start(500, -1, 50), start(401, -1, 50), start(400, -1, 50)], [0, 0, 10]);
    assert_eq!([start(-1, i64::MAX, 50), start(-1, 80, 50), start(-1, 79, 50)], [0, 10, 20]);
    assert_eq!([start(-1, 0, 50), start(-1, 0, 49), start(0, -1, 50)], [50, 40, 50]);
}

#[test]
fn kafka_semantics_231_only_copied_segments_leave_the_disk() {
    let plan = |deletable, outdated, ms| {
        retention::local(&spans(&[10, 20, 30]), deletable, outdated, Limits { bytes: -1, ms }, 100)
    };
    assert_eq!(plan(0, 0, 0), LocalPlan::default());
    assert_eq!(plan(15, 0, 0), LocalPlan { delete_below: Some(10), roll: false });
    assert_eq!(plan(20, 0, 0), LocalPlan { delete_below: Some(20), roll: true });
    assert_eq!(plan(20, 0, 85), LocalPlan { delete_below: Some(10), roll: false });
    assert_eq!(plan(20, 20, -1), LocalPlan { delete_below: Some(20), roll: false });
}

#[test]
fn compaction_continues_where_the_last_cleaning_ended() {
    let all = segments([
        cleaned(segment(1, 0, 30, &[(0, 0)]), 0, 30),
        cleaned(segment(2, 30, 40, &[(0, 30)]), 0, 35),
        segment(3, 40, 50, &[(0, 40)]),
        segment(4, 50, 60, &[(0, 50)]),
    ]);
    let log = RemoteLog::new(&all, &history(&[(0, 0)]));
    let plan = |stable, ratio, min_compaction_lag_ms, max_compaction_lag_ms| {
        let rules = compaction::Rules {
            min_cleanable_dirty_ratio: ratio,
            min_compaction_lag_ms,
            max_compaction_lag_ms,
        };
        compaction::plan(&log, 0, stable, rules, 100)
    };
    assert_eq!(plan(60, 0.6, 0, i64::MAX), None);
    assert!(plan(60, 0.6, 0, 59).is_some());
    assert_eq!(plan(59, 0.1, 0, i64::MAX).unwrap().pieces.len(), 3);
    assert_eq!(plan(60, 0.1, 55, i64::MAX).unwrap().pieces.len(), 2);
    let plan = plan(60, 0.5, 0, i64::MAX).unwrap();
    let sizes = |end| plan.groups(end, 250).iter().map(|group| group.len()).collect::<Vec<_>>();
    assert_eq!((plan.first_dirty_offset, sizes(60), sizes(40)), (35, vec![1, 2, 1], vec![1, 1]));
}

#[test]
fn a_copy_is_due_when_either_lag_is_reached() {
    let span = |end_offset, timestamp_ms| Span { end_offset, size: 100, timestamp_ms };
    let segments = [span(10, 1_000), span(20, 2_000), span(30, 3_000)];
    for (bytes, ms, now_ms, is_due) in [
        (-1, 0, 1_000, true),
        (0, 500, 1_000, true),
        (-1, 500, 1_499, false),
        (-1, 500, 1_500, true),
        (-1, 500, 999, true),
        (200, 500, 1_000, true),
        (201, 500, 1_000, false),
        (201, -1, 999, false),
        (-1, -1, i64::MAX, false),
    ] {
        let lag = Limits { bytes, ms };
        assert_eq!(retention::is_copy_due(&segments, lag, now_ms), is_due, "{lag:?} at {now_ms}");
    }
}

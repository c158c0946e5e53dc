//! Lost metadata.

use super::*;
use crate::recovery::{Deletions, without_replaced};
use crate::retention::{self, Bounds, Limits};
use crate::{Cleaned, Indexes, Manifest, RemoteLog};

#[test]
fn retention_by_time_stops_at_offsets_of_unknown_age() {
    let all = segments([segment(1, 0, 10, &[(0, 0)]), segment(2, 20, 30, &[(0, 20)])]);
    let log = RemoteLog::new(&all, &history(&[(0, 0)]));
    let start = |log_start, bytes, ms| {
        let bounds = Bounds { log_start, local_start: 30, high_watermark: 30 };
        retention::log_start(&log, &[], bounds, Limits { bytes, ms }, 100)
    };
    assert_eq!([start(0, -1, 0), start(10, -1, -1), start(10, -1, 0)], [10, 10, 10]);
    assert_eq!([start(20, -1, 0), start(10, 0, -1)], [30, 30]);
}

#[test]
fn only_the_deletion_of_records_explains_a_gap() {
    let mut deletions = Deletions::new(PARTITION);
    let mut delete = |segment: RemoteSegment, log_start| {
        let event = Event::update(&segment, SegmentState::DeleteStarted, 1, 0);
        let stored = event.with_log_start(log_start).encode().unwrap();
        deletions.apply(Event::Add(segment));
        deletions.apply(Event::decode(stored).unwrap().unwrap());
        deletions.deleted_end(0)
    };
    let abandoned = RemoteSegment { state: SegmentState::CopyStarted, ..segment(1, 0, 10, &[]) };
    assert_eq!(delete(abandoned, None), 0);
    assert_eq!(delete(segment(2, 0, 10, &[]), Some(0)), 0, "compaction has replaced it");
    // Apache Kafka and earlier releases name no log start.
    assert_eq!(delete(segment(3, 10, 20, &[]), None), 0);
    assert_eq!(delete(segment(4, 0, 10, &[]), None), 20);
    assert_eq!(delete(segment(5, 30, 40, &[]), Some(45)), 45);
    assert_eq!(delete(segment(6, 0, 10, &[(7, 0)]), Some(0)), 0, "the log has restarted");
}

#[test]
fn a_manifest_describes_its_segment() {
    for cleaned in [None, Some(Cleaned { leader_epoch: 1, generation: 2, clean_offset: 3 })] {
        let whole = RemoteSegment {
            cleaned,
            txn_index_empty: true,
            ..segment(1, 5, 50, &[(9, 5), (10, 20)])
        };
        let (manifest, _) = Manifest::encode(&whole, &Indexes::default(), 100);
        assert_eq!(Manifest::segment(&manifest, segment(1, 5, 5, &[])), Ok(whole));
        Manifest::segment(&manifest, segment(2, 5, 5, &[])).unwrap_err();
    }
}

#[test]
fn a_rebuild_leaves_out_the_originals_of_an_unmarked_compacted_segment() {
    let compacted = RemoteSegment { event_timestamp_ms: 1, ..segment(3, 0, 20, &[(0, 0)]) };
    let diverged = segment(4, 15, 20, &[(1, 15)]);
    let mut found = vec![segment(1, 0, 10, &[(0, 0)]), segment(2, 10, 20, &[(0, 10)])];
    found.extend([compacted.clone(), diverged.clone()]);
    assert_eq!(without_replaced(found), [compacted, diverged]);
}

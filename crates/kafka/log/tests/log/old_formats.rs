//! Message sets of magic 0 and 1, which logs from before Kafka 0.11 hold (kafka-storage 3.1).

use std::path::Path;
use std::sync::Arc;

use log::{Log, LogDirs, LogSettings};
use records::{BatchView, Record};

use crate::compaction::{Outcome, clean, cleanup, compacted, records_of};
use crate::support::*;

/// When the messages were written, ms since the epoch.
const TIME: i64 = 1_700_000_000_000;
const SEGMENT: &str = "00000000000000000100.log";

/// Four messages as Apache Kafka's library wrote them, of the offsets 100 to 103.
fn golden(name: &str) -> Vec<u8> {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../base/records/tests/golden");
    let text = std::fs::read_to_string(folder.join(format!("{name}.hex"))).unwrap();
    let digits: Vec<u32> = text.chars().filter_map(|digit| digit.to_digit(16)).collect();
    digits.chunks(2).map(|pair| (pair[0] << 4 | pair[1]) as u8).collect()
}

/// The same from `offset` on: the offset of a message set is not part of its checksum, and magic 1
/// counts the messages of a compressed one from its own.
fn moved(name: &str, offset: i64) -> Vec<u8> {
    let mut bytes = golden(name);
    let mut position = 0;
    while let Some(batch) = BatchView::first(&bytes[position..]).unwrap() {
        let (moved, size) = (batch.last_offset() - 100 + offset, batch.size());
        bytes[position..][..8].copy_from_slice(&moved.to_be_bytes());
        position += size;
    }
    bytes
}

/// A log of nothing but old messages, with the offsets 100 to 123, and its segment.
fn old_log(node: &Node, settings: &Arc<LogSettings>) -> (LogDirs, Log, Vec<u8>) {
    let (dirs, log) = node.log(settings);
    drop((dirs, log));
    for name in node.file_names(node.path("")) {
        if name.starts_with('0') {
            node.env.files().remove_file(node.path(&name)).unwrap();
        }
    }
    let mut bytes = golden("v0-gzip");
    let sets = ["v0-none", "v1-none", "v1-gzip", "v1-snappy", "v1-lz4"];
    for (name, offset) in sets.into_iter().zip((104..).step_by(4)) {
        bytes.extend(moved(name, offset));
    }
    node.write_file(node.path(SEGMENT), &bytes);
    let (dirs, log) = node.log(settings);
    (dirs, log, bytes)
}

fn offsets(records: &[Record]) -> Vec<i64> {
    records.iter().map(|record| record.offset).collect()
}

#[test]
fn old_messages_are_given_out_as_they_lie_there() {
    everywhere(|world| {
        let (_dirs, mut log, bytes) = old_log(&world.start(), &Arc::new(LogSettings::default()));
        assert_eq!((log.log_start_offset(), log.log_end_offset()), (100, 124));
        let reader = log.reader();
        assert_eq!(read(&reader, 100, 1 << 20).unwrap(), bytes);
        // From the middle of a compressed set on, the whole of it.
        for (offset, last) in [(101, 103), (105, 105), (113, 115), (120, 123)] {
            let found = read(&reader, offset, 1).unwrap();
            assert_eq!(BatchView::first(&found).unwrap().unwrap().last_offset(), last);
        }
        assert_eq!(offsets(&records_of(&log)), Vec::from_iter(100..124));
        assert_eq!(append(&mut log, batch(1, 1, NOW), 3).base_offset, 124);
        assert_eq!(log.leader_epochs().entries().len(), 1, "old messages have no leader epoch");
    });
}

#[test]
fn kafka_storage_4_4_a_torn_message_is_cut_and_the_rest_stays() {
    everywhere(|world| {
        let node = world.start();
        let settings = Arc::new(LogSettings::default());
        let (dirs, log, bytes) = old_log(&node, &settings);
        drop((dirs, log));
        let whole = bytes.len();
        for (cut, end) in [(whole - 1, 120), (whole + 20, 124)] {
            let torn = [&bytes[..], &moved("v1-none", 124)].concat();
            node.write_file(node.path(SEGMENT), &torn[..cut]);
            let (_dirs, log) = node.log(&settings);
            assert_eq!(log.log_end_offset(), end);
            assert_eq!(offsets(&records_of(&log)), Vec::from_iter(100..end));
        }
    });
}

#[test]
fn kafka_semantics_79_a_time_leads_into_old_message_sets() {
    everywhere(|world| {
        let (_dirs, log, _) = old_log(&world.start(), &Arc::new(LogSettings::default()));
        let reader = log.reader();
        let at = |timestamp| {
            reader
                .offset_for_timestamp(timestamp)
                .unwrap()
                .map(|found| (found.offset, found.timestamp))
        };
        // Those of magic 0 have no timestamp.
        assert_eq!(at(1), Some((108, TIME)));
        assert_eq!(at(TIME + 1), Some((109, TIME + 5)));
        assert_eq!(at(TIME + 6), Some((111, TIME + 70_000)));
        assert_eq!(at(TIME + 70_001), None);
        assert_eq!(reader.offset_of_max_timestamp().unwrap().unwrap().offset, 111);
        assert_eq!(reader.time_at(100).unwrap(), None);
        assert_eq!(reader.time_at(109).unwrap(), Some(TIME + 5));
        assert_eq!(reader.time_at(113).unwrap(), Some(TIME + 70_000), "as its set tells");
    });
}

#[test]
fn kafka_storage_6_4_compaction_makes_batches_of_the_present_format() {
    everywhere(|world| {
        let settings = Arc::new(LogSettings { segment_bytes: 1 << 20, ..compacted() });
        let node = world.start();
        let (dirs, log, mut bytes) = old_log(&node, &settings);
        drop((dirs, log));
        // One more message without a key, in a set of its own.
        let keyless = moved("v1-none", 124);
        bytes.extend(&keyless[..BatchView::first(&keyless).unwrap().unwrap().size()]);
        node.write_file(node.path(SEGMENT), &bytes);
        let (_dirs, mut log) = node.log(&settings);
        log.roll(NOW).unwrap();
        append(&mut log, batch(1, 1, NOW), 3);
        let before = records_of(&log);
        assert_eq!(clean(&mut log, NOW), Outcome::Cleaned(125));
        // The keys are "key-1" (a tombstone), "" and "big", six times each. Those without a key stay.
        let left = records_of(&log);
        assert_eq!(offsets(&left), [100, 104, 108, 112, 116, 120, 121, 122, 123, 124, 125]);
        assert!(left.iter().eq(before.iter().filter(|it| it.key.is_none() || it.offset > 120)));
        let mut horizons = Vec::new();
        for (_, _, bytes) in &read_all(&log) {
            let batch = BatchView::first(bytes).unwrap().unwrap();
            assert!(batch.is_v2());
            horizons.extend(batch.delete_horizon_ms());
        }
        assert_eq!(horizons, [NOW + cleanup().delete_retention_ms]);
    });
}

#[test]
fn a_search_that_began_inside_a_message_set_hides_none_of_it_from_the_next() {
    use crate::search::{query, search, term, whole};

    let node = World::sim(1).start();
    let (_dirs, log, _) = old_log(&node, &Arc::new(small()));
    let all = records_of(&log);
    let key = all.iter().find_map(|it| it.key.clone()).unwrap();
    let with_key = |records: &[Record]| -> Vec<i64> {
        records.iter().filter(|it| it.key.as_ref() == Some(&key)).map(|it| it.offset).collect()
    };
    let filters = log::search::Filters::new(1 << 20);
    for offset in (100..124).rev() {
        let step = log::search::Step { offset, chunk_bytes: 1, ..whole(&log) };
        let (found, _) = search(&log, &query(vec![term(None, &key)]), step, &filters);
        assert_eq!(with_key(&found), with_key(&all[offset as usize - 100..]), "from {offset}");
    }
}

//! A log that has loaded once is the same after a crash, whatever its segments had. The fuzz target
//! `log_directory` checks the same with more kinds of files.

use std::sync::Arc;

use env::Random;
use log::{LogSettings, OffsetCheckpoint};
use records::BatchView;

use crate::support::*;

/// Batches of one record each, with the offsets and leader epochs of `stamps`.
fn segment(stamps: impl IntoIterator<Item = (i64, i32)>) -> Vec<u8> {
    let mut bytes = Vec::new();
    for (offset, epoch) in stamps {
        let mut batch = batch(1, 5, NOW);
        batch.stamp(offset, epoch);
        bytes.extend_from_slice(&batch.to_bytes());
    }
    bytes
}

/// Loads segments at the offsets 0 and 5, appends a record, and loads them again after a crash.
fn survives_a_crash(segments: [Vec<u8>; 2], recovery_point: i64, is_clean: bool, context: &str) {
    let (world, settings) = (World::sim(1), Arc::new(LogSettings::default()));
    let node = world.start();
    let (dirs, log) = node.log(&settings);
    let name = partition();
    let entry = [(&name, recovery_point)].into_iter();
    log.dir().write_offsets(OffsetCheckpoint::RecoveryPoint, entry).unwrap();
    if is_clean {
        log.dir().mark_clean(5).unwrap();
    }
    drop((dirs, log));
    node.write_file(node.path("00000000000000000000.log"), &segments[0]);
    node.write_file(node.path("00000000000000000005.log"), &segments[1]);

    let (dirs, mut log) = world.start().log(&settings);
    let offset = append(&mut log, batch(1, 5, NOW), 0).base_offset;
    let bounds = (log.log_start_offset(), log.log_end_offset());
    drop((dirs, log));
    let (_dirs, log) = world.start().log(&settings);
    assert_eq!((log.log_start_offset(), log.log_end_offset()), bounds, "{context}");
    let bytes = read(&log.reader(), offset, 1).unwrap();
    assert_eq!(BatchView::first(&bytes).unwrap().unwrap().base_offset(), offset, "{context}");
}

fn intact() -> [Vec<u8>; 2] {
    [segment((0..5).map(|it| (it, 0))), segment((5..8).map(|it| (it, 0)))]
}

#[test]
fn what_a_clean_start_has_accepted_is_not_cut_after_the_next_crash() {
    let [first, second] = intact();
    let mut flipped = second.clone();
    flipped[65] ^= 1;
    for (context, segments) in [
        ("a wrong checksum", [first.clone(), flipped]),
        ("a falling epoch", [first.clone(), segment([(5, 3), (6, 2), (7, 1)])]),
        ("a short segment", [first[..first.len() - 9].to_vec(), second.clone()]),
        ("a gap", [segment([(0, 0), (2, 0)]), second]),
    ] {
        for recovery_point in [0, 4, 8] {
            survives_a_crash(segments.clone(), recovery_point, true, context);
        }
    }
}

#[test]
fn damage_right_before_a_torn_end_is_cut_off_with_it() {
    let mut second = segment([(1 << 40, 0), (6, 0)]);
    second.pop();
    let [first, _] = intact();
    survives_a_crash([first, second], 0, false, "a moved batch");
}

#[test]
fn a_log_with_random_damage_is_the_same_after_a_crash() {
    for seed in seeds(0..400) {
        let random = Random::seeded(seed);
        let mut segments = intact();
        for _ in 0..=random.below(4) {
            let bytes = &mut segments[random.below(2) as usize];
            let start = random.below(bytes.len() as u64) as usize;
            let end = bytes.len().min(start + 1 + random.below(150) as usize);
            match random.below(6) {
                0 => bytes.truncate(start + 1),
                1 => bytes[start..end].fill(0),
                2 => bytes.extend(segment([(random.below(12) as i64, random.below(3) as i32)])),
                _ => bytes[start] ^= 1 << random.below(8),
            }
        }
        let (recovery_point, is_clean) = (random.below(11) as i64, random.chance(1, 2));
        survives_a_crash(segments, recovery_point, is_clean, &format!("seed {seed}"));
    }
}

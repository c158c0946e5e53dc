//! Logs whose offsets jump ahead in a restore, or back in a failback.

use std::sync::Arc;

use log::Log;

use crate::compaction::{Model, append_random, clean, compacted};
use crate::support::*;

const GAPS: [i64; 3] = [1_000_000_000, 1 << 31, 100_000_000_000_000];

fn jump(log: &mut Log, gap: i64) {
    let mut empty = records::StampedBatch::new(&records::empty_batch(0)).unwrap().unwrap();
    empty.stamp(log.log_end_offset() + gap - 1, 0);
    log.append_follower(&empty.to_bytes(), 0, NOW).unwrap();
}

fn crash(world: &World) {
    if let World::Sim { node } = world {
        node.kill();
    }
}

#[test]
fn recovery_keeps_the_log_start_and_the_records_after_a_jump() {
    for (gap, before) in GAPS.into_iter().flat_map(|gap| [(gap, 0), (gap, 3)]) {
        let (world, settings) = (World::sim(1), Arc::new(small()));
        let (_dirs, mut log) = world.start().log(&settings);
        for _ in 0..before {
            append(&mut log, batch(1, 10, NOW), 0);
        }
        jump(&mut log, gap);
        append(&mut log, batch(2, 10, NOW), 0);
        let written = read_all(&log);
        crash(&world);
        let (_dirs, mut log) = world.start().log(&settings);
        assert_eq!((log.log_start_offset(), read_all(&log)), (0, written), "{gap}");
        assert_eq!(log.leader_epochs().epoch_for_offset(before), Some(0));
        assert_eq!(log.reader().jumps(0..i64::MAX).pop(), Some(before..before + gap));
        assert_eq!(log.truncate_to_last_below(gap / 2, NOW).unwrap(), before);
        assert_eq!(append(&mut log, batch(1, 10, NOW), 1).base_offset, before);
    }
}

#[test]
fn compaction_replaces_records_across_jumps() {
    let world = World::sim(2);
    let node = world.start();
    let (_dirs, mut log) = node.log(&Arc::new(compacted()));
    let (mut model, random) = (Model::default(), node.env.random());
    for gap in GAPS {
        jump(&mut log, gap);
        (0..30).for_each(|_| append_random(&mut log, &mut model, random, NOW));
    }
    log.roll(NOW).unwrap();
    // One cleaning covers at most 2^32 offsets.
    for _ in GAPS {
        clean(&mut log, NOW);
    }
    model.check(&log, "after jumps");
    model.check_clean(&log, log.log_end_offset(), "after jumps");
}

#[test]
fn a_checkpointed_log_start_does_not_outlive_a_truncation_below_it() {
    let (world, settings) = (World::sim(3), Arc::new(small()));
    let (_dirs, mut log) = world.start().log(&settings);
    append(&mut log, batch(10, 10, NOW), 0);
    log.dir().keep_log_starts(&[(partition(), 10)]).unwrap();
    log.advance_log_start_offset(10).unwrap();
    log.truncate_fully_and_start_at(4, NOW).unwrap();
    // This checkpoint has collected its offsets before the truncation.
    let name = partition();
    log.dir()
        .write_offsets(log::OffsetCheckpoint::LogStartOffset, [(&name, 10)].into_iter())
        .unwrap();
    append(&mut log, batch(2, 10, NOW), 1);
    crash(&world);
    let (_dirs, log) = world.start().log(&settings);
    assert_eq!((log.log_start_offset(), log.log_end_offset()), (4, 6));
}

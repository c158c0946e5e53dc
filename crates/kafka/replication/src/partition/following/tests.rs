//! A leader and a follower, each on a simulated disk.

use std::time::Duration;

use env::Sim;
use records::{BatchBuilder, StampedBatch, ValidBatch};
use replica::{Assignment, Verified};

use super::*;
use crate::error::ReadError;
use crate::partition::{Appended, Awaited, ReadAsk, ReadOutcome, ReplicaFetch};
use crate::testing::World;

struct Pair {
    leader: World,
    follower: World,
}

impl Pair {
    fn new() -> Self {
        let sim = Arc::new(Sim::new(1));
        let pair = Self { leader: World::on(&sim, 1), follower: World::on(&sim, 2) };
        pair.lead(1, 0);
        pair
    }

    /// The broker with this id leads from now on, the other one follows.
    fn lead(&self, leader: i32, leader_epoch: i32) {
        self.leader.sim.block_on(async {
            for world in [&self.leader, &self.follower] {
                let assignment = Assignment {
                    leader,
                    leader_epoch,
                    partition_epoch: leader_epoch,
                    replicas: vec![1, 2],
                    isr: vec![1, 2],
                };
                world.partition.assign(&assignment, &Default::default());
            }
        });
    }

    fn read(&self, from: &World, by: i32, position: FetchPosition) -> ReadOutcome {
        let ask = ReadAsk {
            offset: position.offset,
            max_bytes: 1 << 20,
            at_least_one_batch: true,
            visibility: Visibility::LogEnd,
            current_leader_epoch: None,
            from_any_replica: false,
            last_fetched_epoch: Some(position.last_fetched_epoch).filter(|epoch| *epoch >= 0),
            follower: Some(ReplicaFetch {
                id: by,
                broker_epoch: -1,
                log_start_offset: position.log_start_offset,
            }),
        };
        from.partition.read(&ask).unwrap()
    }

    /// Fetches from `from` as broker `by` until caught up, and returns how often the logs diverged.
    /// The leader advances the high watermark on one fetch and returns it in the next.
    fn fetch(&self, from: &World, to: &World, by: i32) -> usize {
        let following = following(to);
        let (mut cuts, mut was_empty) = (0, false);
        from.sim.block_on(async {
            loop {
                let position = following.position().unwrap();
                let read = self.read(from, by, position);
                if let Some(epoch) = read.diverging_epoch {
                    if let Some(cut) = following.cut_for(epoch, to.now_ms()).unwrap() {
                        following.cut(&cut, to.now_ms()).unwrap();
                    }
                    cuts += 1;
                    continue;
                }
                let records = read.range.map_or_else(Bytes::new, |range| {
                    let mut bytes = vec![0; range.len as usize];
                    range.source.read_range(range.offset, &mut bytes).unwrap();
                    bytes.into()
                });
                let is_over = records.is_empty() && was_empty;
                was_empty = records.is_empty();
                let fetched = Fetched {
                    records,
                    arrived_ms: read.arrived_ms,
                    high_watermark: read.high_watermark,
                    log_start_offset: read.log_start_offset,
                };
                following.append(&fetched, to.now_ms()).unwrap();
                if is_over {
                    return cuts;
                }
            }
        })
    }
}

fn following(world: &World) -> Following {
    Following::under(&world.partition, &world.partition.lock()).unwrap()
}

fn valid_batch(world: &World, value: &str) -> ValidBatch {
    let mut builder = BatchBuilder::new(0);
    builder.push_key_value(world.now_ms(), None, Some(value.as_bytes()));
    let batch = StampedBatch::new(&builder.build()).unwrap().unwrap();
    ValidBatch { batch, log_append_time: -1, may_have_keys: true }
}

fn produce(world: &World, value: &str) -> Appended {
    let batch = valid_batch(world, value);
    world.sim.block_on(async {
        world.partition.append_produced(batch, -1, Verified::default(), world.now_ms()).unwrap()
    })
}

fn ends(world: &World) -> (i64, i64) {
    (world.partition.high_watermark(), world.partition.log_end_offset())
}

#[test]
fn a_consumer_stays_caught_up_until_something_would_wake_it() {
    let pair = Pair::new();
    let Pair { leader, follower } = &pair;
    let read = |offset, max_bytes| {
        let ask = ReadAsk {
            offset,
            max_bytes,
            at_least_one_batch: false,
            visibility: Visibility::HighWatermark,
            current_leader_epoch: None,
            from_any_replica: false,
            last_fetched_epoch: None,
            follower: None,
        };
        leader.partition.read(&ask).unwrap()
    };
    let is_caught_up = |outcome: &ReadOutcome| {
        outcome.caught_up().is_some_and(|it| leader.partition.is_still_caught_up(&it))
    };
    produce(leader, "a");
    let before_commit = read(0, 1000);
    assert!(is_caught_up(&before_commit));
    pair.fetch(leader, follower, 2);
    assert!(!is_caught_up(&before_commit));
    assert!(!is_caught_up(&read(0, 1000)));
    assert!(!is_caught_up(&read(0, 1)), "the batch did not fit");
    let before_failover = read(1, 1000);
    assert!(is_caught_up(&before_failover));
    pair.lead(2, 1);
    assert!(!is_caught_up(&before_failover));
}

#[test]
fn records_are_committed_once_the_follower_has_them() {
    let pair = Pair::new();
    let Pair { leader, follower } = &pair;
    let appended = [produce(leader, "a"), produce(leader, "b")][1];
    assert_eq!(ends(leader), (0, 2));
    assert!(appended.awaits.replicas);
    assert_eq!(pair.fetch(leader, follower, 2), 0);
    assert_eq!((ends(leader), ends(follower)), ((2, 2), (2, 2)));

    // The same broker leads on under another epoch: what it has appended is still committed.
    let appended = produce(leader, "c");
    pair.lead(1, 1);
    pair.fetch(leader, follower, 2);
    let deadline = leader.env.now() + Duration::from_secs(1);
    let waiting = leader.partition.acknowledged(&leader.env, appended.awaits, deadline);
    assert!(matches!(leader.sim.block_on(waiting), Ok(())));
}

#[test]
fn a_leader_that_comes_back_gives_up_what_nobody_else_has() {
    let pair = Pair::new();
    let Pair { leader, follower } = &pair;
    produce(leader, "a");
    pair.fetch(leader, follower, 2);
    let lost = [produce(leader, "lost"), produce(leader, "lost too")][0];
    let before = following(follower);
    pair.lead(2, 1);
    produce(follower, "b");
    let generations = || [leader, follower].map(|replica| replica.partition.generation());
    let [to_be_cut, whole] = generations();
    assert_eq!(pair.fetch(follower, leader, 1), 1);
    assert_eq!((ends(leader), ends(follower)), ((2, 2), (2, 2)));
    assert!(
        matches!(generations(), [cut, same] if cut != to_be_cut && cut != same && same == whole)
    );
    let deadline = leader.env.now();
    let waiting = leader.partition.acknowledged(&leader.env, lost.awaits, deadline);
    let outcome = leader.sim.block_on(waiting);
    assert!(matches!(outcome, Err(AppendError::Fenced { requested: 0, current: 1 })));
    // A fetch from the previous epoch is fenced.
    assert!(matches!(before.position(), Err(AppendError::Fenced { .. })));
}

#[test]
fn a_follower_that_is_out_of_range_goes_on_where_its_leader_begins() {
    let pair = Pair::new();
    let following = following(&pair.follower);
    let leader = LogOffsets { log_start_offset: 10, log_end_offset: 20, committable_offset: 20 };
    pair.follower.sim.block_on(async { following.cut(&Cut::IntoRange(leader), 0).unwrap() });
    let position = following.position().unwrap();
    assert_eq!((position.offset, position.log_start_offset), (10, 10));
}

#[test]
fn a_batch_that_damage_has_moved_up_leaves_no_hole() {
    let pair = Pair::new();
    let Pair { leader, follower } = &pair;
    produce(leader, "a");
    pair.fetch(leader, follower, 2);
    let lost = produce(leader, "b");
    // The follower has the batch, but a bit of its offset has flipped on disk.
    let mut builder = BatchBuilder::new(0);
    builder.push_key_value(follower.now_ms(), None, Some(b"b"));
    let mut batch = StampedBatch::new(&builder.build()).unwrap().unwrap();
    batch.stamp(1 + (1 << 20), 0);
    follower.append_batch(&batch);
    produce(leader, "c");
    let range = LogOffsets { log_start_offset: 0, log_end_offset: 3, committable_offset: 3 };
    let following = following(follower);
    follower.sim.block_on(async { following.cut(&Cut::IntoRange(range), 0).unwrap() });
    assert_eq!(follower.partition.log_end_offset(), 1);
    pair.fetch(leader, follower, 2);
    assert_eq!((ends(leader), ends(follower)), ((3, 3), (3, 3)));
    let deadline = leader.env.now();
    let waiting = leader.partition.acknowledged(&leader.env, lost.awaits, deadline);
    assert!(matches!(leader.sim.block_on(waiting), Ok(())));
}

#[test]
fn an_isolated_leader_keeps_no_client_waiting_for_others() {
    let pair = Pair::new();
    let Pair { leader, follower } = &pair;
    produce(leader, "a");
    pair.fetch(leader, follower, 2);
    let appended = produce(leader, "b");
    let acknowledged = || {
        let deadline = leader.env.now() + Duration::from_secs(1);
        leader.sim.block_on(leader.partition.acknowledged(&leader.env, appended.awaits, deadline))
    };
    let read = |offset| {
        let ask = ReadAsk {
            offset,
            max_bytes: 1 << 20,
            at_least_one_batch: true,
            visibility: Visibility::HighWatermark,
            current_leader_epoch: None,
            last_fetched_epoch: None,
            follower: None,
            from_any_replica: true,
        };
        leader.sim.block_on(async { leader.partition.read(&ask) })
    };
    let append = |acks| {
        let batch = valid_batch(leader, "c");
        let append = || leader.partition.append_produced(batch, acks, Verified::default(), 0);
        leader.sim.block_on(async { append() })
    };
    assert!(matches!(acknowledged(), Err(AppendError::TimedOut)));
    assert_eq!(read(1).unwrap().bytes(), 0);

    assert!(leader.partition.context.isolation.look(0, Duration::ZERO));
    let gone = Refusal::NotLeaderOrFollower;
    assert!(matches!(acknowledged(), Err(AppendError::Refused(refusal)) if refusal == gone));
    assert!(matches!(append(-1), Err(AppendError::Refused(refusal)) if refusal == gone));
    assert!(matches!(read(1), Err(ReadError::Refused(refusal)) if refusal == gone));
    // These requests need no follower.
    assert!(append(1).is_ok() && read(0).unwrap().bytes() > 0);
    let deadline = leader.env.now();
    let first = Awaited { end_offset: 1, ..appended.awaits };
    let waiting = leader.partition.acknowledged(&leader.env, first, deadline);
    assert!(matches!(leader.sim.block_on(waiting), Ok(())));
}

//! Random commands for a queue, with failovers at any time.

use std::collections::{BTreeMap, BTreeSet};

use share::queue::Status;

use super::Subject;
use super::queue::World;

struct History {
    world: World,
    random: u64,
    /// Records that were accepted, or that the dead letter topic has.
    handled: BTreeSet<i64>,
    /// The highest offset that was delivered, by key.
    delivered: BTreeMap<u64, i64>,
}

impl History {
    fn below(&mut self, bound: u64) -> i64 {
        self.random = self.random.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        ((self.random >> 33) % bound) as i64
    }

    fn with_status(&self, is_wanted: impl Fn(Status) -> bool) -> Vec<i64> {
        let records = self.world.queue.iter().flat_map(|queue| queue.records());
        records.filter(|(_, status, _)| is_wanted(*status)).map(|(offset, ..)| offset).collect()
    }

    fn next_command(&mut self) -> String {
        let acquired = self.with_status(|status| status == Status::Acquired);
        let now_ms = self.world.now.wall_ms;
        match self.below(20) {
            0..4 => {
                // Some offsets have no record.
                let offset = self.world.end_offset() + self.below(5) / 4;
                let time = ["due", "expires", "neither"][self.below(3) as usize];
                let (key, at_ms, priority) =
                    (self.below(4), now_ms + self.below(900), self.below(3));
                format!("log {offset} key={key} {time}={at_ms} priority={priority}")
            }
            4..7 => format!("acquire a max={}", 1 + self.below(4)),
            7..12 if !acquired.is_empty() => {
                let offset = acquired[self.below(acquired.len() as u64) as usize];
                let kind = [1, 1, 1, 2, 2, 3, 4, 64][self.below(8) as usize];
                self.handled.extend((kind == 1).then_some(offset));
                format!("ack a {offset}:{kind}")
            }
            12 => {
                let dead: Vec<_> =
                    self.world.queue.iter().flat_map(|it| it.dead_letters(0)).collect();
                self.handled.extend(dead.iter().map(|letter| letter.offset));
                "letters".to_owned()
            }
            13 => format!("advance {}", self.below(300)),
            14 => ["load", "fail", "release a", "advance 30000"][self.below(4) as usize].to_owned(),
            15 => format!("set ranks={} backoff={}", self.below(2) == 0, self.below(100)),
            _ => ["begin", "done"][self.below(2) as usize].to_owned(),
        }
    }

    fn step(&mut self) {
        let before = self.with_status(|status| status == Status::Acquired);
        let command = self.next_command();
        self.world.command(&command);
        let mut keys = BTreeSet::new();
        for offset in self.with_status(|status| status == Status::Acquired) {
            let (record, now_ms) = (self.world.log[&offset], self.world.now.wall_ms);
            let key = record.key_hash.expect("a key");
            assert!(keys.insert(key), "two records of a key after {command}");
            assert!(self.delivered.insert(key, offset) <= Some(offset), "{offset} is out of order");
            if !before.contains(&offset) {
                assert!(record.due_ms <= Some(now_ms), "{offset} is early");
                assert!(record.expires_ms.is_none_or(|at| at > now_ms), "{offset} has expired");
            }
        }
        let unfinished = self.with_status(|_| true);
        for offset in self.world.log.keys() {
            assert!(
                self.handled.contains(offset) || unfinished.contains(offset),
                "{offset} is lost"
            );
        }
        let stored = self.world.stored.as_ref().expect("a state");
        let finished = stored.batches.iter().filter(|batch| batch.delivery_state == 4);
        let ends: Vec<_> = finished.map(|batch| (batch.first_offset, batch.last_offset)).collect();
        assert!(
            ends.windows(2).all(|pair| pair[0].1 + 1 < pair[1].0),
            "finished ranges are not joined"
        );
    }
}

#[test]
fn nothing_is_early_lost_or_out_of_order() {
    for seed in 0..50 {
        let mut world = World::default();
        world.command("set letters=true order=true headers=true limit=3 locks=3 max=400");
        world.command("load 0");
        let mut history =
            History { world, random: seed, handled: BTreeSet::new(), delivered: BTreeMap::new() };
        (0..400).for_each(|_| history.step());
        assert!(history.handled.len() > 20, "seed {seed}");
    }
}

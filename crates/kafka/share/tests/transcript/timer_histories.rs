//! The timer index under random commands and failovers, and at a size far beyond its window.

use std::collections::BTreeSet;

use share::partition::Acknowledgement;
use share::queue::{Limit, Record, Status};
use wire::Str;

use super::Subject;
use super::queue::World;

const MEMBER: Str = Str::from_static("a");

#[derive(Default)]
struct History {
    world: World,
    random: u64,
    /// Accepted records: not yet written, in the running write, and stored.
    accepted: [BTreeSet<i64>; 3],
}

impl History {
    fn below(&mut self, bound: u64) -> i64 {
        self.random = self.random.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        ((self.random >> 33) % bound) as i64
    }

    fn append(&mut self, due_ms: Option<i64>) {
        self.world.log.insert(self.world.end_offset(), Record { due_ms, ..Record::default() });
    }

    fn acquire(&mut self, count: usize) -> Vec<i64> {
        let offsets = self.world.queue().select(count);
        self.world.queue().acquire(&MEMBER, &offsets);
        for offset in &offsets {
            assert!(
                self.world.log[offset].due_ms <= Some(self.world.now.wall_ms),
                "{offset} is early"
            );
            assert!(!self.accepted.iter().any(|it| it.contains(offset)), "{offset} is repeated");
        }
        offsets
    }

    fn answer(&mut self, offset: i64, kind: i8) {
        let answer =
            Acknowledgement { first_offset: offset, last_offset: offset, types: vec![kind] };
        self.world.queue().acknowledge(&MEMBER, &[answer]).expect("held");
        self.accepted[0].extend((kind == 1).then_some(offset));
    }

    fn begin(&mut self) {
        if self.world.running.is_none() {
            self.world.begin();
            self.accepted.swap(0, 1);
        }
    }

    fn end(&mut self, is_written: bool) {
        self.world.end(is_written);
        let running = std::mem::take(&mut self.accepted[1]);
        self.accepted[if is_written { 2 } else { 0 }].extend(running);
    }

    fn fail_over(&mut self) {
        self.accepted[..2].fill(BTreeSet::new());
        self.world.command("load");
    }

    /// Accepts all records that are due.
    fn drain(&mut self) {
        loop {
            self.world.scan();
            self.acquire(500).into_iter().for_each(|offset| self.answer(offset, 1));
            if !self.world.queue().has_write() {
                return;
            }
            self.begin();
            self.end(true);
        }
    }

    fn step(&mut self) {
        match self.below(60) {
            0..10 => {
                let due_ms = self.world.now.wall_ms + self.below(400_000) - 20_000;
                let is_delayed = self.below(4) > 0;
                self.append(is_delayed.then_some(due_ms));
            }
            10..16 => _ = self.acquire(3),
            16..30 => {
                let (nth, kind) =
                    (self.below(2) as usize, [1, 1, 1, 1, 2, 64][self.below(6) as usize]);
                let held = self
                    .world
                    .queue()
                    .records()
                    .filter(|it| it.1 == Status::Acquired)
                    .take(nth + 1)
                    .last();
                held.into_iter().for_each(|(offset, ..)| self.answer(offset, kind));
            }
            30..36 => self.begin(),
            draw @ 36..43 => self.end(draw > 36),
            43 => self.fail_over(),
            44..48 => self.world.now.wall_ms += self.below(30_000),
            48 => _ = self.world.command("io fail"),
            _ => _ = self.world.command("io"),
        }
        self.world.scan();
    }

    fn new(seed: u64, settings: &str) -> Self {
        let mut history = Self { random: seed, ..Self::default() };
        history.world.command(&format!("set headers=true limit=0 {settings}"));
        history.world.command("load 0");
        history
    }

    fn assert_all_accepted(&mut self) {
        assert!(self.world.log.keys().eq(&self.accepted[2]), "records are lost");
        assert_eq!(self.world.end_offset(), self.world.queue().start_offset());
        assert!(!self.world.queue().has_pages());
        assert_eq!(self.world.queue().next_timer_ms(), None);
    }
}

#[test]
fn no_timer_is_early_lost_or_repeated() {
    let mut page_writes = 0;
    for seed in 0..60 {
        let mut history =
            History::new(seed, ["window=2", "window=4", "window=20"][seed as usize % 3]);
        history.world.command("disk slow");
        (0..1_000).for_each(|_| history.step());
        history.fail_over();
        history.world.command("disk fast");
        history.world.command("advance 400000");
        history.drain();
        history.assert_all_accepted();
        page_writes += history.world.page_writes;
    }
    assert!(page_writes > 1_000, "{page_writes}");
}

#[test]
fn state_and_page_writes_stay_small_when_delayed_and_ordinary_records_alternate() {
    let mut history = History::new(1, "window=512");
    for _ in 0..20_000 {
        let due_ms = 1 + history.below(1_000_000);
        history.append(Some(due_ms));
        history.append(None);
    }
    history.drain();
    assert_eq!(history.accepted[2].len(), 20_000);
    history.fail_over();
    let stats = history.world.queue().stats(40_000);
    assert_eq!((stats.depth, stats.delayed, stats.limit), (20_000, 20_000, None));
    history.world.page_writes = 0;
    for _ in 0..100 {
        let stored = history.world.stored.as_ref().expect("a state");
        assert!(stored.batches.len() <= 102);
        assert!(stored.checkpoint.as_ref().is_some_and(|it| it.body.len() < 2_000));
        history.world.now.wall_ms += 10_000;
        history.drain();
    }
    history.assert_all_accepted();
    assert!(history.world.page_writes < 4 * 20_000 / 128, "{}", history.world.page_writes);
}

#[test]
fn a_disk_that_fails_stops_the_scan_and_loses_nothing() {
    let mut history = History::new(1, "window=2");
    for command in ["disk slow", "log 0-19 due=5", "io fail"] {
        history.world.command(command);
    }
    assert_eq!(history.world.queue().limit(20), Some(Limit::Timers));
    history.world.command("advance 5");
    history.drain();
    history.assert_all_accepted();
}

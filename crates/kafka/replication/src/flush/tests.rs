//! When a log is flushed, on a simulated disk.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use env::{DiskFault, Random};
use log::FlushJob;
use tracing::span;

use crate::flush::new_logs::flush_together;
use crate::partition::State;
use crate::testing::{FLUSH_MS, World};

fn next_timer(state: &mut State, now_ms: i64) -> Option<Duration> {
    state.flushing.next_timer(&state.log, now_ms)
}

#[test]
fn one_timer_waits_for_what_is_left_of_flush_ms() {
    let world = World::new();
    let now_ms = world.now_ms();
    assert_eq!(next_timer(&mut world.partition.lock(), now_ms), None, "nothing is unflushed");
    world.append();
    let mut state = world.partition.lock();
    let deadline_ms = state.log.flush_deadline_ms().unwrap();
    let left = Duration::from_millis((deadline_ms - now_ms) as u64);
    assert!(left <= Duration::from_millis(FLUSH_MS as u64));
    assert_eq!(next_timer(&mut state, now_ms), Some(left));
    assert_eq!(next_timer(&mut state, now_ms), None, "one runs already");
    // The timer fires early because the clock was set back: it is set for the remaining time.
    state.flushing.timed = false;
    assert_eq!(next_timer(&mut state, deadline_ms - 1), Some(Duration::from_millis(1)));
    // A pending or running flush makes the timer redundant.
    for (records, running) in [(true, false), (false, true)] {
        (state.flushing.timed, state.flushing.records) = (false, records);
        state.flushing.running = running;
        assert_eq!(next_timer(&mut state, deadline_ms + 1), None, "{records} {running}");
    }
}

#[test]
fn a_flush_ends_the_need_for_a_timer_until_the_next_append() {
    let world = World::new();
    world.append();
    let wanted = world.partition.lock().next_flush(world.now_ms());
    world.sim.block_on(async { world.partition.context.flusher.start(&world.partition, wanted) });
    world.run_for(Duration::from_millis(2 * FLUSH_MS as u64));
    assert_eq!(world.synced(), 1);
    let mut state = world.partition.lock();
    assert!(!state.flushing.timed && !state.flushing.running && !state.flushing.records);
    assert_eq!(next_timer(&mut state, world.now_ms()), None);
}

#[test]
fn a_flush_without_room_is_tried_again_by_itself() {
    let world = World::new();
    world.append();
    world.host.disk().inject(DiskFault::full());
    let wanted = {
        let mut state = world.partition.lock();
        state.flushing.want_all();
        // Leader epochs have to be written.
        state.log.begin_leader_epoch(3);
        state.next_flush(world.now_ms())
    };
    world.sim.block_on(async { world.partition.context.flusher.start(&world.partition, wanted) });
    world.run_for(Duration::from_millis(3_500));
    {
        let mut state = world.partition.lock();
        assert!(state.flushing.no_room);
        assert!(state.flushing.postponed, "not before its time");
        assert!(state.next_flush(world.now_ms()).background.is_none());
    }
    world.host.disk().clear_faults();
    world.run_for(Duration::from_secs(2));
    assert_eq!(world.synced(), 1);
    assert!(!world.partition.lock().flushing.no_room);
}

/// Crash recovery starts at the checkpoint, so it is rewritten when far behind (kafka-storage 4.4).
#[test]
fn what_a_checkpoint_does_not_tell_of_is_counted() {
    let world = World::new();
    world.append();
    let size = world.partition.lock().log.unflushed_bytes();
    let flusher = &world.partition.context.flusher;
    // Syncing only records does not advance the recovery point, which also covers the indexes.
    for (everything, moved) in [(false, false), (true, true)] {
        let wanted = {
            let mut state = world.partition.lock();
            state.flushing.records = !everything;
            state.flushing.everything = everything;
            state.next_flush(world.now_ms())
        };
        world
            .sim
            .block_on(async { world.partition.context.flusher.start(&world.partition, wanted) });
        world.run_for(Duration::from_millis(10));
        assert_eq!(world.synced(), 1);
        assert!(!flusher.have_recovery_points_moved(size + 1));
        assert_eq!(flusher.have_recovery_points_moved(size), moved);
    }
    assert!(!flusher.have_recovery_points_moved(size), "it is written now");
}

#[test]
fn new_logs_that_are_flushed_together_survive_a_power_loss() {
    let metadata = "/a/t-0/partition.metadata";
    let is_kept = |seed: u64, is_flushed: bool| {
        let world = World::new();
        if is_flushed {
            flush_together(std::iter::once(Arc::clone(&world.partition)), world.now_ms());
            let mut state = world.partition.lock();
            assert!(!state.flushing.running && state.log.flush(world.now_ms()).is_none());
        }
        world.host.disk().power_loss(&Random::seeded(seed));
        world.host.disk().files().read(metadata).is_ok_and(|content| !content.is_empty())
    };
    assert!((0..20).all(|seed| is_kept(seed, true)));
    assert!(!(0..20).all(|seed| is_kept(seed, false)));
}

/// Appends a record, and returns the sync that then waits for a thread.
fn append_and_request_sync(world: &World) -> Option<FlushJob> {
    world.append();
    let mut state = world.partition.lock();
    state.flushing.want_records();
    state.next_flush(world.now_ms()).sync
}

fn run(world: &World, job: FlushJob) {
    let flusher = &world.partition.context.flusher;
    world.sim.block_on(async { flusher.run(&world.partition, job, world.now_ms()) });
}

#[test]
fn appends_before_a_sync_starts_share_it_and_survive_a_power_loss() {
    let segment = "/a/t-0/00000000000000000000.log";
    for seed in 0..10 {
        let world = World::new();
        let job = append_and_request_sync(&world).unwrap();
        assert!(append_and_request_sync(&world).is_none());
        run(&world, job);
        assert_eq!(world.synced(), 2);
        assert!(!world.partition.lock().flushing.syncing, "no second sync");
        let written = world.host.disk().files().read(segment).unwrap();
        world.host.disk().power_loss(&Random::seeded(seed));
        assert_eq!(world.host.disk().files().read(segment).unwrap(), written);
    }
}

#[test]
fn an_append_during_a_sync_waits_for_the_next() {
    let world = World::new();
    let job = append_and_request_sync(&world).unwrap();
    let result = job.run();
    assert!(append_and_request_sync(&world).is_none());
    world.sim.block_on(async {
        world.partition.context.flusher.done(
            &world.partition,
            world.partition.lock(),
            job,
            result,
            world.now_ms(),
        );
        assert_eq!(world.synced(), 1);
    });
    world.run_for(Duration::from_millis(10));
    assert_eq!(world.synced(), 2);
}

#[test]
fn a_sync_is_not_extended_to_a_new_segment() {
    let world = World::new();
    let job = append_and_request_sync(&world).unwrap();
    world.partition.lock().log.roll(world.now_ms()).unwrap();
    world.append();
    run(&world, job);
    assert_eq!(world.synced(), 1);
}

/// Its producer snapshot and leader epochs describe the log as it was.
#[test]
fn a_checkpoint_is_not_extended() {
    let world = World::new();
    world.append();
    let job = world.partition.lock().log.checkpoint(world.now_ms()).unwrap();
    world.append();
    run(&world, job);
    assert_eq!(world.partition.lock().log.recovery_point(), 1);
}

#[test]
fn a_panic_in_a_flush_is_reported() {
    let world = World::new();
    let name = world.sim.block_on(async {
        world.partition.context.flusher.report_panic(|| panic!("planted"));
        tokio::time::timeout(Duration::from_secs(1), world.env.task_panicked()).await
    });
    assert_eq!(name.unwrap(), "flush");
}

/// Counts the errors that are logged.
struct Errors(Arc<AtomicUsize>);

impl tracing::Subscriber for Errors {
    fn enabled(&self, metadata: &tracing::Metadata<'_>) -> bool {
        *metadata.level() == tracing::Level::ERROR
    }
    fn event(&self, _: &tracing::Event<'_>) {
        self.0.fetch_add(1, Ordering::Relaxed);
    }
    fn new_span(&self, _: &span::Attributes<'_>) -> span::Id {
        span::Id::from_u64(1)
    }
    fn record(&self, _: &span::Id, _: &span::Record<'_>) {}
    fn record_follows_from(&self, _: &span::Id, _: &span::Id) {}
    fn enter(&self, _: &span::Id) {}
    fn exit(&self, _: &span::Id) {}
}

#[test]
fn a_flush_that_finds_its_log_closed_is_no_error() {
    let world = World::new();
    world.append();
    let mut state = world.partition.lock();
    state.flushing.want_all();
    let job = state.next_flush(world.now_ms()).sync.unwrap();
    state.log.close(world.now_ms()).unwrap();
    drop(state);
    assert!(matches!(job.run(), Err(log::Error::Closed { .. })));
    let errors = Arc::default();
    tracing::subscriber::with_default(Errors(Arc::clone(&errors)), || {
        world.partition.context.flusher.run(&world.partition, job, world.now_ms());
    });
    assert_eq!(errors.load(Ordering::Relaxed), 0);
}

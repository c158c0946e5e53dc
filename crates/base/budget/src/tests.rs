use std::pin::{Pin, pin};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::{Context, Poll, Wake, Waker};

use crate::{Account, Cause, Exhausted, JobEvent, JobId, Pool, Reservation, Service};

#[derive(Default)]
struct Wakes(AtomicUsize);

impl Wake for Wakes {
    fn wake(self: Arc<Self>) {
        self.0.fetch_add(1, Ordering::Relaxed);
    }
}

fn poll<F: Future>(future: Pin<&mut F>) -> Option<F::Output> {
    match future.poll(&mut Context::from_waker(Waker::noop())) {
        Poll::Ready(output) => Some(output),
        Poll::Pending => None,
    }
}

/// Reserves all that the account can get.
fn fill(account: &Account) -> Reservation {
    let mut reservation = account.reservation();
    while reservation.try_grow(10).is_ok() {}
    reservation
}

#[test]
fn memory_returns_and_accounts_are_unlisted() {
    let pool = Pool::new(10_000);
    let account = pool.account(Service::Rest, "a");
    let mut reservation = account.try_reserve(700).unwrap();
    drop(account);
    let part = reservation.split_off(200);
    reservation.try_resize(100).unwrap();
    assert_eq!([pool.reserved(), pool.usage(Service::Rest).reserved], [300, 300]);
    assert_eq!(pool.accounts()[0].name(), "a");
    reservation.resize_anyway(20_000);
    assert_eq!(pool.reserved(), 20_200);
    drop((reservation, part));
    assert_eq!([pool.reserved(), pool.accounts().len()], [0, 0]);
}

#[test]
fn large_holders_leave_room_for_small_ones_and_for_other_services() {
    let pool = Pool::new(100_000);
    let first = fill(&pool.account(Service::Sql, "view"));
    assert_eq!(first.bytes(), pool.account_limit());
    let second = fill(&pool.account(Service::Sql, "sort"));
    assert!(first.account().should_release() && !second.account().should_release());
    let query = pool.account(Service::Sql, "query");
    assert!(query.try_reserve(2_000).unwrap_err().is_temporary());
    query.try_reserve(700).unwrap();
    pool.account(Service::Amqp, "connection").try_reserve(8_000).unwrap();
}

#[test]
fn holders_that_spill_when_refused_get_equal_parts() {
    let pool = Pool::new(100_000);
    let mut early = fill(&pool.account(Service::Sql, "early"));
    let mut late = pool.account(Service::Iceberg, "late").reservation();
    for _ in 0..10_000 {
        for holder in [&mut early, &mut late] {
            if holder.try_grow(10).is_err() {
                holder.shrink(100);
            }
        }
    }
    assert!(early.bytes().abs_diff(late.bytes()) < 2_000, "{early:?} {late:?}");
}

#[test]
fn spare_memory_leaves_a_quarter_and_gives_way_to_waiters() {
    let pool = Pool::new(100_000);
    let mut cache = pool.account(Service::Sql, "cache").reservation();
    while cache.try_grow_spare(1_000).is_ok() {}
    assert_eq!(cache.bytes(), 75_000);
    cache.shrink(25_000);
    let request = pool.account(Service::Rest, "request");
    let mut waiting = pin!(request.reserve(60_000));
    assert!(poll(waiting.as_mut()).is_none());
    assert!(cache.try_grow_spare(1_000).is_err() && cache.try_grow(1_000).is_ok());
}

#[test]
fn a_refusal_names_its_limit() {
    let pool = Pool::new(100 << 20);
    let _held = pool.account(Service::Connect, "secret").try_reserve(70 << 20).unwrap();
    let account = pool.account(Service::Sql, "query");
    assert_eq!(
        account.try_reserve(29 << 20).unwrap_err().to_string(),
        "out of memory: the memory pool of 100 MiB has no room for 29 MiB, and Connect holds 70 MiB \
         of it; try again later, or raise services.memory.bytes"
    );
    let too_large = poll(pin!(account.reserve(90 << 20))).unwrap().unwrap_err();
    assert!(too_large.cause() == Cause::Pool && !too_large.is_temporary());
    assert_eq!(pool.usage(Service::Sql).refusals, 1);
}

#[test]
fn a_cap_counts_what_is_reserved_through_it() {
    let account = Account::unlimited().capped(100, "outer");
    let inner = account.clone().capped(50, "inner");
    let held = inner.try_reserve(40).unwrap();
    assert!(inner.try_reserve(20).unwrap_err().to_string().ends_with("inner"));
    assert!(account.try_reserve(70).unwrap_err().to_string().ends_with("outer"));
    assert_eq!(poll(pin!(inner.reserve(51))).unwrap().unwrap_err().cause(), Cause::Cap);
    let mut waiting = pin!(inner.reserve(50));
    assert!(poll(waiting.as_mut()).is_none());
    drop(held);
    assert_eq!(poll(waiting).unwrap().unwrap().bytes(), inner.limit());
}

#[test]
fn only_small_requests_and_holders_pass_a_waiter_of_their_service() {
    let pool = Pool::new(100_000);
    let [holder, large, medium, small] =
        ["holder", "large", "medium", "small"].map(|name| pool.account(Service::Rest, name));
    let held = holder.try_reserve(50_000).unwrap();
    let mut first = pin!(large.reserve(60_000));
    let mut second = pin!(medium.reserve(5_000));
    assert!(poll(first.as_mut()).is_none() && poll(second.as_mut()).is_none());
    assert!(holder.should_release());
    poll(pin!(small.reserve(100))).unwrap().unwrap();
    poll(pin!(holder.reserve(5_000))).unwrap().unwrap();
    poll(pin!(pool.account(Service::Push, "other").reserve(5_000))).unwrap().unwrap();
    drop(held);
    assert_eq!([pool.reserved(), pool.usage(Service::Rest).waiting], [65_000, 0]);
    assert!(poll(first).is_some() && poll(second).is_some());
}

#[test]
fn a_cancelled_waiter_leaves_nothing_behind() {
    let pool = Pool::new(100_000);
    let [holder, large, medium] = ["a", "b", "c"].map(|name| pool.account(Service::Rest, name));
    let _held = holder.try_reserve(50_000).unwrap();
    let mut first = Box::pin(large.reserve(60_000));
    let mut second = Box::pin(medium.reserve(5_000));
    assert!(poll(first.as_mut()).is_none() && poll(second.as_mut()).is_none());
    drop(first);
    assert_eq!(pool.reserved(), 55_000);
    drop(second);
    assert_eq!([pool.reserved(), pool.usage(Service::Rest).waiting], [50_000, 0]);
}

#[test]
fn withheld_memory_is_granted_when_it_is_back() {
    let pool = Pool::new(100_000);
    let account = pool.account(Service::Mirror, "link");
    pool.withhold(usize::MAX);
    account.try_reserve(40_000).unwrap();
    let mut waiting = pin!(account.reserve(50_000));
    assert!(poll(waiting.as_mut()).is_none());
    pool.withhold(0);
    poll(waiting).unwrap().unwrap();
}

#[test]
fn a_stop_wakes_and_fails_everything_of_the_account() {
    let pool = Pool::new(1_000);
    let account = pool.account(Service::Sql, "view");
    let mut held = account.try_reserve(800).unwrap();
    let wakes = Arc::new(Wakes::default());
    let waker = Waker::from(Arc::clone(&wakes));
    let mut stopped = pin!(account.stopped());
    let mut waiting = pin!(account.reserve(100));
    for _ in 0..3 {
        assert!(stopped.as_mut().poll(&mut Context::from_waker(&waker)).is_pending());
        assert!(waiting.as_mut().poll(&mut Context::from_waker(&waker)).is_pending());
    }
    let cause = Exhausted::by_guard(800, 2_000);
    account.stop(cause.clone());
    assert_eq!(wakes.0.load(Ordering::Relaxed), 2);
    assert_eq!(poll(stopped), Some(cause.clone()));
    assert_eq!(poll(waiting).unwrap().unwrap_err(), cause);
    held.try_resize(0).unwrap();
    assert_eq!(held.try_grow(1), Err(cause));
    assert_eq!([pool.reserved(), pool.usage(Service::Sql).stops as usize], [0, 1]);
}

#[test]
fn a_stopped_job_is_held_until_it_is_resumed() {
    let pool = Pool::new(1_000);
    let job = JobId::new(Service::Iceberg, None, "orders");
    let account = pool.start_job(&job).unwrap();
    account.stop(Exhausted::by_guard(300 << 20, 512 << 20));
    let hold = pool.start_job(&job).unwrap_err();
    assert_eq!(
        hold.to_string(),
        "the job is held: out of memory: the memory guard stopped it at 300 MiB, because the process \
         was near its limit of 512 MiB; remove the cause, then run `ottla table resume orders`"
    );
    assert_eq!(account.check(), Err(hold));
    pool.start_job(&JobId::new(Service::Iceberg, Some("acme"), "orders")).unwrap();
    let mut resumed = pin!(pool.resumed(&job));
    assert!(poll(resumed.as_mut()).is_none());
    pool.resume_job(&job);
    assert!(poll(resumed).is_some() && pool.start_job(&job).is_ok());
    assert!(!pool.has_unsaved_events());
}

#[test]
fn holds_of_the_cluster_stop_running_jobs_but_do_not_undo_newer_events() {
    let pool = Pool::new(1_000);
    let recorder = pool.recorder();
    let [remote, resumed, stopped] = ["a", "b", "c"].map(|it| JobId::new(Service::Sql, None, it));
    let running = pool.start_job(&remote).unwrap();
    pool.resume_job(&resumed);
    pool.start_job(&stopped).unwrap().stop(Exhausted::by_guard(1, 2));
    recorder
        .set_holds([&remote, &resumed].map(|job| (job.clone(), "it crashed".to_owned())).into());
    assert_eq!(pool.held_jobs(), [remote, stopped]);
    assert_eq!(running.check().unwrap_err().cause(), Cause::Guard);
    recorder.note_saved();
    assert!(pool.has_unsaved_events() && poll(pin!(recorder.wait())).is_some());
    assert!(matches!(recorder.take()[..], [JobEvent::Resumed(_), JobEvent::Stopped { .. }]));
    recorder.note_saved();
    assert!(!pool.has_unsaved_events());
}

//! An unhealthy target is told from a bad record.

use std::time::Duration;

use crate::delivery::{reach, update};
use crate::support::{SECOND, URL, run};

const SHORT: Duration = Duration::from_millis(20);

#[test]
fn an_unavailable_target_uses_up_no_attempts_and_is_left_alone_as_it_asks() {
    for (status, calls_max) in [(429, 4), (503, 30), (401, 30)] {
        run(30, 1, async |world| {
            let (env, recovers) = (world.env.clone(), world.env.now() + 60 * SECOND);
            let target =
                world.target(move |_, _| (SHORT, if env.now() < recovers { status } else { 204 }));
            world.pushed_queue(1, &[("queue.delivery.limit", "2")]).await;
            world.produce("jobs", 0..10, 10).await;
            world.env.sleep(if status == 429 { 118 * SECOND } else { 50 * SECOND }).await;
            assert!(target.calls().len() <= calls_max, "{status}: {:?}", target.calls());
            world.settle("jobs", 0, 0).await;
            assert_eq!(target.accepted(), Vec::from_iter(0..10));
            assert!(target.calls().iter().all(|call| call.attempt == 1));
        });
    }
}

#[test]
fn bad_records_neither_slow_good_ones_nor_fail_the_subscription() {
    run(31, 1, async |world| {
        let target = world.target(|number, _| (SHORT, if number % 2 == 0 { 404 } else { 204 }));
        world.pushed_queue(1, &[("queue.delivery.limit", "3")]).await;
        world.produce("jobs", 0..200, 200).await;
        world.settle("jobs", 0, 100).await;
        let good = Vec::from_iter(target.calls().into_iter().filter(|it| it.status == 204));
        assert!(good[99].began - good[0].began < 2 * SECOND);
        assert_eq!(world.status().await.expect("a status").state, "running");
    });
}

#[test]
fn records_for_which_alone_the_target_is_unavailable_become_dead_letters() {
    run(32, 1, async |world| {
        let target = world.target(|number, _| (SHORT, if number < 6 { 502 } else { 204 }));
        world.pushed_queue(1, &[("queue.delivery.limit", "1")]).await;
        world.produce("jobs", 0..30, 30).await;
        world.settle("jobs", 0, 6).await;
        assert_eq!(target.accepted(), Vec::from_iter(6..30));
    });
}

#[test]
fn their_further_attempts_do_not_hold_up_good_records() {
    run(34, 1, async |world| {
        let target = world.target(|number, _| (SHORT, if number % 2 == 0 { 502 } else { 204 }));
        world.pushed_queue(1, &[("queue.delivery.limit", "5")]).await;
        world.produce("jobs", 0..200, 200).await;
        world.until("the good records", async || target.accepted().len() == 100).await;
        let good = Vec::from_iter(target.calls().into_iter().filter(|it| it.status == 204));
        let taken = good[99].began - good[0].began;
        assert!(taken < 10 * SECOND, "{taken:?} for {} calls", target.calls().len());
    });
}

#[test]
fn the_authorization_header_goes_only_to_its_url() {
    run(33, 1, async |world| {
        let target = world.target(|_, _| (SHORT, 204));
        world.pushed_queue(1, &[("push.authorization", &format!("{URL} Bearer t0ken"))]).await;
        for wrong in ["Bearer t0ken".to_owned(), format!("{URL} t0ken\r\nHost: a")] {
            let error = update(world, &[("push.authorization", &wrong)]).await.unwrap_err();
            assert!(!error.to_string().contains("t0ken"), "{error}");
        }
        world.produce("jobs", 0..1, 1).await;
        world.settle("jobs", 0, 0).await;
        update(world, &[("push.url", "http://target/hooks/b")]).await.expect("a change");
        assert!(reach(world, "blocked").await.is_some_and(|it| it.contains("another URL")));
        world.produce("jobs", 1..2, 1).await;
        world.env.sleep(5 * SECOND).await;
        assert_eq!(Vec::from_iter(target.calls().iter().map(|it| it.has_token)), [true]);
        assert!(!format!("{:?}", world.queue("jobs").await).contains("t0ken"));
    });
}

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Barrier, mpsc};
use std::thread::current;
use std::time::Duration;

use tokio::sync::mpsc::unbounded_channel;
use tokio::task::yield_now;

use super::{JobHandle, Runner, hand_over};
use crate::erased::erase;
use crate::platform::scheduling::{defer_thread, end_deferral};
use crate::{Env, Executor, OsOptions, TaskError};

/// Reached only by a test that fails.
const LIMIT: Duration = Duration::from_secs(60);

fn with_threads(count: usize, test: impl AsyncFnOnce(&Env, &[Executor])) {
    let env = Env::os(&OsOptions::default()).unwrap();
    let threads = env.data_threads(count).unwrap();
    env.block_on(async { tokio::time::timeout(LIMIT, test(&env, &threads)).await.unwrap() });
    env.shutdown(LIMIT);
}

#[test]
fn blocked_tasks_do_not_hold_up_the_others_of_their_thread() {
    with_threads(1, async |env, threads| {
        let thread = &threads[0];
        // The second round uses the spare threads of the first.
        for round in 1..=2 {
            let block = |_| {
                let (release, released) = mpsc::channel();
                let task = thread.spawn("blocked", async move {
                    let value: u64 = released.recv().unwrap();
                    yield_now().await;
                    value
                });
                (release, task)
            };
            let blocked: Vec<_> = (0..3).map(block).collect();
            let env = env.clone();
            let timer = async move { env.sleep(Duration::from_millis(1)).await };
            thread.spawn("timer", timer).await.unwrap();
            assert!(thread.stalls() >= 3 * round && thread.stalled_for() > Duration::ZERO);
            for (release, task) in blocked {
                release.send(round).unwrap();
                assert_eq!(task.await.unwrap(), round);
            }
            while thread.stalled_for() > Duration::ZERO {
                yield_now().await;
            }
        }
    });
}

#[test]
fn a_task_that_hands_over_needs_no_watchdog() {
    let (ended, has_ended) = mpsc::channel();
    let queue = Arc::clone(&Runner::start("data".to_owned(), 0, ended).unwrap().queue);
    let (release, released) = mpsc::channel();
    let (finish, finished) = mpsc::channel();
    let blocked = async move {
        hand_over();
        finish.send(released.recv_timeout(LIMIT)).unwrap();
    };
    JobHandle::spawn(&queue, erase(blocked));
    JobHandle::spawn(&queue, erase(async move { release.send(()).unwrap() }));
    assert_eq!(finished.recv().unwrap(), Ok(()));
    assert_eq!(queue.turns.stalls(), 1);
    queue.close();
    has_ended.recv_timeout(LIMIT).unwrap();
}

#[test]
fn a_thread_gives_way_only_during_the_poll_that_hands_over() {
    with_threads(1, async |env, threads| {
        let probe = async { defer_thread() && end_deferral() };
        let is_supported = threads[0].spawn("probe", probe).await.unwrap();
        let env = env.clone();
        let reader = threads[0].spawn("reader", async move {
            hand_over();
            let in_pool = env.blocking(end_deferral);
            // Only a thread that is not deferred yet can be.
            let was_deferred = is_supported && !defer_thread();
            (was_deferred, in_pool.await)
        });
        let (was_deferred, has_inherited) = reader.await.unwrap();
        assert_eq!(was_deferred, is_supported);
        assert!(!has_inherited);

        // Each blocked task gets another thread, so the reader's is among them.
        let barrier = Arc::new(Barrier::new(4));
        let block = |_| {
            let barrier = Arc::clone(&barrier);
            threads[0].spawn("live", async move {
                let was_deferred = end_deferral();
                barrier.wait();
                was_deferred
            })
        };
        for live in Vec::from_iter((0..4).map(block)) {
            assert!(!live.await.unwrap());
        }
    });
}

/// As when every member of a large group replays a topic from a slow disk.
#[test]
fn hundreds_of_cold_readers_do_not_hold_up_their_thread() {
    with_threads(1, async |_, threads| {
        let block = |_| {
            let (release, released) = mpsc::channel();
            let reader = threads[0].spawn("reader", async move {
                hand_over();
                released.recv().unwrap();
            });
            (release, reader)
        };
        let readers: Vec<_> = (0..300).map(block).collect();
        threads[0].spawn("live", async {}).await.unwrap();
        for (release, reader) in readers {
            release.send(()).unwrap();
            reader.await.unwrap();
        }
    });
}

#[test]
fn a_task_that_keeps_yielding_does_not_starve_timers() {
    with_threads(1, async |env, threads| {
        let (env, is_done) = (env.clone(), Arc::new(AtomicBool::new(false)));
        let seen = Arc::clone(&is_done);
        let busy = threads[0].spawn("busy", async move {
            while !seen.load(Ordering::Relaxed) {
                yield_now().await;
            }
        });
        threads[0].spawn("timer", async move {
            env.sleep(Duration::from_millis(1)).await;
            is_done.store(true, Ordering::Relaxed);
        });
        busy.await.unwrap();
    });
}

#[test]
fn an_aborted_task_is_dropped_before_it_is_reported() {
    with_threads(1, async |_, threads| {
        let resource = Arc::new(());
        for _ in 0..1000 {
            let held = Arc::clone(&resource);
            let mut task = threads[0].spawn("waiting", async move {
                std::future::pending::<()>().await;
                drop(held);
            });
            assert!(!task.is_finished());
            task.abort();
            assert!(matches!((&mut task).await, Err(TaskError::Aborted("waiting"))));
            assert!(task.is_finished());
            assert_eq!(Arc::strong_count(&resource), 1);
        }
    });
}

#[test]
fn shutdown_drops_the_other_tasks_before_it_waits_for_a_blocked_one() {
    let (finish, finished) = mpsc::channel();
    with_threads(1, async |_, threads| {
        let (held, all_dropped) = mpsc::channel::<()>();
        for held in vec![held; 50] {
            threads[0].spawn("waiting", async move {
                std::future::pending::<()>().await;
                drop(held);
            });
        }
        threads[0].spawn("blocked", async move { finish.send(all_dropped.recv().is_err()) });
        threads[0].spawn("later", async {}).await.unwrap();
    });
    assert_eq!(finished.try_recv(), Ok(true));
}

#[test]
fn a_panic_ends_only_its_task() {
    with_threads(1, async |_, threads| {
        let error = threads[0].spawn("bad", async { panic!("boom") }).await.unwrap_err();
        assert_eq!(error.to_string(), "task bad panicked: boom");
        assert_eq!(threads[0].spawn("good", async { 7 }).await.unwrap(), 7);
    });
}

#[test]
fn no_wake_up_is_lost_between_threads() {
    with_threads(2, async |_, threads| {
        let (first, mut last) = unbounded_channel::<u32>();
        for thread in threads.iter().cycle().take(8) {
            let (sender, next) = unbounded_channel();
            let mut receiver = std::mem::replace(&mut last, next);
            thread.spawn("relay", async move {
                while let Some(value) = receiver.recv().await {
                    sender.send(value + 1).unwrap();
                }
            });
        }
        (0..3).for_each(|value| first.send(value).unwrap());
        for value in 0..2000 {
            first.send(value + 3).unwrap();
            assert_eq!(last.recv().await, Some(value + 8));
        }
    });
}

/// Returns whether a task of `home` runs on `waker` within so many wake-ups from there.
async fn is_hosted(env: &Env, home: &Executor, waker: &Executor, tries: usize) -> bool {
    let ((ask, mut asked), (answer, mut answered)) = (unbounded_channel(), unbounded_channel());
    home.spawn("guest", async move {
        while let Some(thread) = asked.recv().await {
            answer.send(current().id() == thread).unwrap();
        }
    });
    for _ in 0..tries {
        let (env, ask) = (env.clone(), ask.clone());
        waker.spawn("host", async move {
            env.sleep(Duration::from_millis(2)).await;
            ask.send(current().id()).unwrap();
        });
        if answered.recv().await.unwrap() {
            return true;
        }
    }
    false
}

#[test]
fn a_light_task_runs_where_it_was_woken_but_only_within_its_group() {
    with_threads(2, async |env, threads| {
        assert!(is_hosted(env, &threads[0], &threads[1], usize::MAX).await);
        let apart = env.data_threads(1).unwrap();
        assert!(!is_hosted(env, &apart[0], &threads[1], 10).await);
    });
}

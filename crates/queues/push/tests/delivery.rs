//! What a target receives.

use std::time::Duration;

use client_core::{ConfigChange, Str};
use env::ListenOptions;
use queue_admin::Source;

use crate::support::{Call, SECOND, URL, World, changes, run};

const SHORT: Duration = Duration::from_millis(20);

fn most_at_once(calls: &[Call]) -> usize {
    let open_at =
        |at: &Call| calls.iter().filter(|it| (it.began..it.ends).contains(&at.began)).count();
    calls.iter().map(open_at).max().unwrap_or(0)
}

pub(crate) async fn reach(world: &World, state: &str) -> Option<String> {
    world.until(state, async || world.status().await.is_some_and(|it| it.state == state)).await;
    world.status().await?.error
}

pub(crate) async fn update(
    world: &World,
    pairs: &[(&str, &str)],
) -> Result<(), queue_admin::Error> {
    queue_admin::update(&world.admin, &world.queue("jobs").await, changes(pairs)).await
}

async fn set_for_brokers(world: &World, name: &'static str, change: ConfigChange) {
    let change = vec![(Str::from_static(name), change)];
    world.admin.alter_configs(4, &Str::new(), change).await.expect("a setting");
}

#[test]
fn each_record_is_sent_once_and_concurrency_grows_to_its_limit() {
    run(1, 1, async |world| {
        let target = world.target(|_, _| (SECOND, 204));
        world.pushed_queue(2, &[("push.max.in.flight", "16")]).await;
        world.produce("jobs", 0..150, 150).await;
        world.settle("jobs", 0, 0).await;
        assert_eq!(target.accepted(), Vec::from_iter(0..150));
        assert_eq!(most_at_once(&target.calls()), 16);
    });
}

#[test]
fn a_failing_record_backs_off_and_becomes_a_dead_letter_without_stalling_others() {
    run(2, 1, async |world| {
        let target = world.target(|number, _| (SHORT, if number == 0 { 500 } else { 204 }));
        world.pushed_queue(1, &[("queue.delivery.limit", "3")]).await;
        world.produce("jobs", 0..30, 30).await;
        world.settle("jobs", 0, 1).await;
        assert_eq!(target.accepted(), Vec::from_iter(1..30));
        let failed: Vec<Call> = target.calls().into_iter().filter(|it| it.number == 0).collect();
        assert_eq!(Vec::from_iter(failed.iter().map(|it| it.attempt)), [1, 2, 3]);
        assert!(failed[1].began >= failed[0].ends + SECOND);
        assert!(failed[2].began >= failed[1].ends + 2 * SECOND);
        assert!(target.calls().iter().all(|it| it.number == 0 || it.began < failed[1].began));
        let page = world.metrics();
        for row in metrics::table::rows().filter(|row| row.name.starts_with("ottla_push_")) {
            assert!(page.contains(&format!("\n{}{{group=\"jobs\"", row.name)), "{}", row.name);
        }
        for end in ["\"} 29\n", "\"} 3\n", "in_flight{group=\"jobs\"} 0\n"] {
            assert!(page.contains(end), "{end} is not in {page}");
        }
    });
}

#[test]
fn the_records_of_a_key_arrive_one_at_a_time_and_in_order() {
    run(3, 1, async |world| {
        let fails = |number: u32, attempt| number.is_multiple_of(7) && attempt == 1;
        let target = world.target(move |number, attempt| {
            (5 * SHORT, if fails(number, attempt) { 500 } else { 204 })
        });
        world.pushed_queue(1, &[("queue.order", "key")]).await;
        world.produce("jobs", 0..60, 4).await;
        world.settle("jobs", 0, 0).await;
        assert_eq!(target.accepted(), Vec::from_iter(0..60));
        for key in 0..4 {
            let calls: Vec<Call> =
                target.calls().into_iter().filter(|it| it.number % 4 == key).collect();
            assert!(
                calls.is_sorted_by_key(|call| call.number) && most_at_once(&calls) == 1,
                "{calls:?}"
            );
        }
        assert!(most_at_once(&target.calls()) > 1);
    });
}

#[test]
fn a_target_that_is_down_uses_up_no_attempts() {
    run(4, 1, async |world| {
        world.pushed_queue(1, &[("queue.delivery.limit", "2")]).await;
        world.produce("jobs", 0..20, 20).await;
        world.env.sleep(100 * SECOND).await;
        let status = world.status().await.expect("a status");
        assert!(status.state == "failing" && status.failed < 40, "{status:?}");
        let target = world.target(|_, _| (SHORT, 204));
        world.settle("jobs", 0, 0).await;
        assert_eq!(target.accepted(), Vec::from_iter(0..20));
        assert!(target.calls().iter().all(|call| call.attempt == 1));
    });
}

#[test]
fn a_target_that_hangs_gets_one_request_at_a_time() {
    run(5, 1, async |world| {
        let target = world.target(|_, _| (1_000 * SECOND, 204));
        world.pushed_queue(1, &[("push.timeout.ms", "2000")]).await;
        world.produce("jobs", 0..200, 200).await;
        world.env.sleep(60 * SECOND).await;
        assert!(target.calls().len() < 25, "{}", target.calls().len());
        assert!(reach(world, "failing").await.is_some_and(|it| it.contains("within 2000 ms")));
        let queue = world.queue("jobs").await;
        assert!(queue.depth == Some(200) && queue.in_flight <= Some(2), "{queue:?}");
    });
}

#[test]
fn a_request_may_outlast_the_lock_duration() {
    run(6, 1, async |world| {
        let target = world.target(|_, _| (50 * SECOND, 204));
        world.pushed_queue(1, &[("push.timeout.ms", "60000")]).await;
        world.produce("jobs", 0..6, 6).await;
        world.settle("jobs", 0, 0).await;
        assert_eq!(target.accepted(), Vec::from_iter(0..6));
    });
}

#[test]
fn nothing_is_sent_while_paused_or_not_allowed() {
    run(7, 1, async |world| {
        let target = world.target(|_, _| (SHORT, 204));
        world.pushed_queue(1, &[("push.paused", "true")]).await;
        let allow = async |change| set_for_brokers(world, "push.allowed.urls", change).await;
        let error = update(world, &[("push.url", "http://target/admin")]).await.unwrap_err();
        assert!(error.to_string().contains("push.allowed.urls"), "{error}");
        let error = update(world, &[("push.topic", "other")]).await.unwrap_err();
        assert!(error.to_string().contains("must be set together"), "{error}");
        world.produce("jobs", 0..3, 3).await;
        reach(world, "paused").await;
        allow(ConfigChange::Set(Str::from_static("http://target/other"))).await;
        update(world, &[("push.paused", "false")]).await.expect("a change");
        assert!(reach(world, "blocked").await.is_some_and(|it| it.contains("push.allowed.urls")));
        world.env.sleep(5 * SECOND).await;
        assert!(target.calls().is_empty());
        allow(ConfigChange::Delete).await;
        world.settle("jobs", 0, 0).await;
        assert_eq!(target.accepted(), [0, 1, 2]);
    });
}

#[test]
fn no_record_is_lost_when_each_broker_is_killed_in_turn() {
    run(8, 3, async |world| {
        let target = world.target(|_, _| (SECOND / 2, 204));
        world.pushed_queue(3, &[("push.max.in.flight", "4"), ("queue.order", "key")]).await;
        for (index, broker) in (0..).zip(&world.brokers) {
            world.produce("jobs", index * 30..index * 30 + 30, 10).await;
            world.env.sleep(SECOND).await;
            broker.kill();
            let killed = world.env.now();
            world.settle("jobs", 0, 0).await;
            assert!(
                world.env.now() - killed < 40 * SECOND,
                "it waited for the session of the dead member"
            );
            world.start(index as usize);
            world.env.sleep(10 * SECOND).await;
        }
        let mut accepted = target.accepted();
        assert!(accepted.len() <= 90 + 3 * 8, "{}", accepted.len());
        accepted.dedup();
        assert_eq!(accepted, Vec::from_iter(0..90));
        for key in 0..10 {
            assert!(
                target.calls().iter().map(|it| it.number).filter(|it| it % 10 == key).is_sorted()
            );
        }
    });
}

#[test]
fn an_open_request_survives_the_move_to_a_broker_that_returns() {
    run(21, 3, async |world| {
        let target = world.target(|_, _| (40 * SECOND, 204));
        world.pushed_queue(1, &[("push.timeout.ms", "60000")]).await;
        world.env.sleep(10 * SECOND).await;
        for (index, broker) in (0_u32..).zip(&world.brokers) {
            broker.kill();
            world.env.sleep(20 * SECOND).await;
            world.produce("jobs", index..index + 1, 1).await;
            world.until("a request is open", async || target.accepted().contains(&index)).await;
            world.start(index as usize);
            world.settle("jobs", 0, 0).await;
        }
        assert_eq!(target.accepted(), [0, 1, 2]);
    });
}

#[test]
fn the_format_of_a_running_subscription_can_be_changed() {
    run(9, 1, async |world| {
        let target = world.target(|_, _| (SHORT, 204));
        world.pushed_queue(1, &[]).await;
        world.produce("jobs", 0..1, 1).await;
        world.settle("jobs", 0, 0).await;
        update(world, &[("push.format", "raw")]).await.expect("a change");
        world.env.sleep(SECOND).await;
        world.produce("jobs", 1..2, 1).await;
        world.settle("jobs", 0, 0).await;
        let calls = Vec::from_iter(target.calls().iter().map(|it| (it.number, it.is_raw)));
        assert_eq!(calls, [(0, false), (1, true)]);
    });
}

#[test]
fn a_subscription_beyond_the_limit_waits_and_displaces_none() {
    run(10, 1, async |world| {
        let target = world.target(|_, _| (SHORT, 204));
        set_for_brokers(world, "push.max.subscriptions", ConfigChange::Set("1".into())).await;
        let secret = queue_admin::new_secret(world.admin.cluster());
        let source = Source::NewTopic { partitions: Some(1), retention_ms: None };
        let settings = changes(&[("push.url", URL), ("push.secret", &secret)]);
        // It is created first, and its name comes second.
        world.create("older", source, settings).await.expect("a queue");
        world.env.sleep(SECOND).await;
        world.pushed_queue(1, &[]).await;
        assert!(reach(world, "blocked").await.is_some_and(|it| it.contains("subscriptions (1)")));
        world.produce("jobs", 0..1, 1).await;
        world.produce("older", 1..2, 1).await;
        world.env.sleep(5 * SECOND).await;
        assert_eq!(target.accepted(), [1]);
        set_for_brokers(world, "push.max.subscriptions", ConfigChange::Delete).await;
        world.settle("jobs", 0, 0).await;
        assert_eq!(target.accepted(), [0, 1]);
    });
}

#[test]
fn the_acls_of_the_principal_and_its_host_apply() {
    run(11, 1, async |world| {
        let target = world.target(|_, _| (SHORT, 204));
        let as_ann = |host| {
            [("push.url", URL), ("push.principal", "User:ann"), ("push.principal.host", host)]
        };
        world.pushed_queue(1, &as_ann("192.0.2.1")).await;
        world.produce("jobs", 0..1, 1).await;
        world.allow_read("User:ann", "192.0.2.2", "jobs").await;
        world.env.sleep(5 * SECOND).await;
        let error = reach(world, "blocked").await;
        assert_eq!(error.as_deref(), Some("User:ann is denied Read on topic jobs"));
        assert!(target.calls().is_empty());
        update(world, &as_ann("192.0.2.2")).await.expect("a change");
        world.settle("jobs", 0, 0).await;
        assert_eq!(target.accepted(), [0]);
    });
}

#[test]
fn the_subscription_of_a_token_does_not_pass_to_a_local_user_of_its_name() {
    run(12, 1, async |world| {
        let target = world.target(|_, _| (SHORT, 204));
        let owner =
            [("push.url", URL), ("push.principal", "User:ann"), ("push.principal.id", "token")];
        world.pushed_queue(1, &owner).await;
        world.allow_read("User:ann", "*", "jobs").await;
        world.produce("jobs", 0..1, 1).await;
        world.settle("jobs", 0, 0).await;
        let key = bytes::Bytes::from_static(&[1; 32]);
        let credential = wire::extensions::export_credentials_response::ExportedCredential {
            user: "ann".into(),
            mechanism: 1,
            iterations: 4_096,
            salt: key.clone(),
            stored_key: key.clone(),
            server_key: key,
            ..Default::default()
        };
        world.admin.import_credential(&credential).await.expect("a user");
        reach(world, "blocked").await;
        world.produce("jobs", 1..2, 1).await;
        world.env.sleep(5 * SECOND).await;
        assert_eq!(target.accepted(), [0]);
    });
}

#[test]
fn a_target_that_closes_without_a_response_gets_one_request_per_attempt() {
    run(20, 1, async |world| {
        let env = world.sim.node("target").start();
        let port = env.network().bind(([0, 0, 0, 0], 80).into(), &ListenOptions::default());
        let listener = port.and_then(|port| port.listen()).expect("a listener");
        let mut requests = 0;
        let crash = async {
            while let Ok((socket, _)) = listener.accept().await {
                let (mut reader, _writer) = socket.split();
                let read = reader.read(&mut bytes::BytesMut::with_capacity(1 << 16)).await;
                requests += u32::from(read.is_ok_and(|count| count > 0));
            }
        };
        world.pushed_queue(1, &[("queue.delivery.limit", "3")]).await;
        world.produce("jobs", 0..1, 1).await;
        tokio::select! {
            () = crash => {}
            () = world.settle("jobs", 0, 1) => {}
        }
        assert_eq!(requests, 3);
    });
}

#[test]
fn delivery_continues_after_the_topic_is_restored() {
    run(1, 1, async |world| {
        let target = world.target(|_, _| (SHORT, 204));
        world.pushed_queue(2, &[("queue.trim.enable", "false")]).await;
        world.produce("jobs", 0..10, 10).await;
        world.settle("jobs", 0, 0).await;
        world.admin.delete_topics(&["jobs".into()]).await.expect("a deletion");
        world.env.sleep(30 * SECOND).await;
        let deleted = world.admin.list_trash().await.expect("a list").topics.remove(0);
        world.admin.restore_topic(deleted.id, &deleted.name, false).await.expect("a restore");
        world.produce("jobs", 10..20, 10).await;
        world.until("all calls", async || target.accepted().len() >= 20).await;
        world.settle("jobs", 0, 0).await;
        assert_eq!(target.accepted(), Vec::from_iter(0..20));
    });
}

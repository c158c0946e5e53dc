//! Share groups with default settings deliver only what was committed, and park what fails.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use client_core::AcknowledgeType::{self, Accept, Reject, Release};
use client_core::{
    AclRule, ConfigChange, ConsumerConfig, NewTopic, Producer, ProducerConfig, ProducerRecord,
    ResourcePattern, ShareConsumer, Str, Undone,
};
use queue_admin::{Changes, NewQueue, Purge, Redrive, Source};

use crate::support::{SECOND, URL, World, run, run_as};

const JOBS: Str = Str::from_static("jobs");

/// The number and the delivery count of each record of one poll.
type Polled = Vec<(u32, i16)>;

async fn configure(world: &World, pairs: &[(&str, &str)]) {
    let set = |(name, value): &(&str, &str)| {
        (Str::copy_from(name), ConfigChange::Set(Str::copy_from(value)))
    };
    let changes = pairs.iter().map(set).collect();
    world.admin.alter_configs(32, &JOBS, changes).await.expect("settings");
}

/// Creates the topic `jobs`, and a share group of that name which starts at its beginning.
async fn plain_group(world: &World, partitions: i32, more: &[(&str, &str)]) {
    let topic = NewTopic {
        name: JOBS,
        partitions: Some(partitions),
        replication_factor: None,
        assignment: Vec::new(),
        configs: Default::default(),
    };
    world.admin.create_topic_within_limits(topic, &[]).await.expect("a topic");
    configure(world, &[&[("share.auto.offset.reset", "earliest")], more].concat()).await;
}

fn consumer(world: &World) -> ShareConsumer {
    let config = ConsumerConfig { group_id: Some(JOBS), ..ConsumerConfig::default() };
    let mut consumer = ShareConsumer::new(world.admin.cluster(), config, false).expect("settings");
    consumer.subscribe(&[JOBS]);
    consumer
}

/// Consumes until no record has come for a while.
async fn consume(world: &World, decide: impl Fn(&Polled, u32) -> AcknowledgeType) -> Vec<Polled> {
    let mut consumer = consumer(world);
    let mut polls = Vec::new();
    let mut deadline = world.env.now() + 20 * SECOND;
    while world.env.now() < deadline {
        consumer.take_acknowledged();
        let records = consumer.poll(SECOND).await.expect("records");
        let mut polled = Polled::new();
        for record in &records {
            let number = serde_json::from_slice(record.value.as_deref().expect("a value"));
            polled.push((number.expect("a number"), record.delivery_count.expect("a count")));
        }
        for (record, (number, _)) in records.iter().zip(&polled) {
            consumer.acknowledge(record, decide(&polled, *number));
        }
        if !polled.is_empty() {
            consumer.commit().await.expect("a commit");
            deadline = world.env.now() + 20 * SECOND;
            polls.push(polled);
        }
    }
    consumer.close().await.expect("a clean end");
    polls
}

async fn accept_all(world: &World) -> Polled {
    let mut all = consume(world, |_, _| Accept).await.concat();
    all.sort_unstable();
    all
}

async fn fail(world: &World, fails: impl Fn(u32) -> bool) {
    consume(world, |_, number| if fails(number) { Release } else { Accept }).await;
}

async fn redrive(world: &World, max: Option<u32>) -> u64 {
    let queue = world.queue("jobs").await;
    let plan = Redrive::plan(&world.admin, &queue, max).await.expect("a plan");
    plan.execute(&world.admin).await.expect("a redrive")
}

async fn dead_letter_offsets(world: &World) -> Vec<i64> {
    let queue = world.queue("jobs").await;
    let peeked = queue_admin::peek_dead_letters(&world.admin, &queue, 100).await.expect("records");
    peeked.iter().map(|it| it.record.offset).collect()
}

/// Aborts the number 1, and commits the number 2.
async fn abort_and_commit(world: &World) {
    let config = ProducerConfig { transactional_id: Some("id".into()), ..Default::default() };
    let producer = Producer::new(world.admin.cluster(), config);
    producer.init_transactions().await.expect("a producer ID");
    for (value, commits) in [("1", false), ("2", true)] {
        producer.begin_transaction().expect("a transaction");
        let record =
            ProducerRecord { topic: JOBS, value: Some(value.into()), ..Default::default() };
        producer.send(record).await.expect("room").settled().await.expect("an acknowledgement");
        let end =
            if commits { producer.commit_transaction() } else { producer.abort_transaction() };
        end.await.expect("the end of the transaction");
    }
}

#[test]
fn a_share_group_gets_aborted_records_only_if_it_asks_for_them() {
    let uncommitted = [("share.isolation.level", "read_uncommitted")];
    for (settings, expected) in [(&[][..], &[(2, 1)][..]), (&uncommitted, &[(1, 1), (2, 1)])] {
        run(1, 1, async |world| {
            plain_group(world, 1, settings).await;
            abort_and_commit(world).await;
            assert_eq!(accept_all(world).await, expected);
        });
    }
}

#[test]
fn aborted_records_are_neither_shown_nor_pushed() {
    run(2, 1, async |world| {
        let target = world.target(|_, _| (SECOND, 204));
        world.pushed_queue(1, &[("push.paused", "true")]).await;
        abort_and_commit(world).await;
        world.env.sleep(SECOND).await;
        let queue = world.queue("jobs").await;
        let peeked = queue_admin::peek(&world.admin, &queue, 9).await.expect("records");
        assert_eq!(Vec::from_iter(peeked.iter().map(|it| it.record.offset)), [2]);
        configure(world, &[("push.paused", "false")]).await;
        world.settle("jobs", 0, 0).await;
        assert_eq!(target.accepted(), [2]);
    });
}

/// With the second settings, the group is served as a queue, and its state has checkpoints.
const KINDS: [&[(&str, &str)]; 2] = [&[], &[("queue.window.records", "20")]];

#[test]
fn failed_records_stay_parked_through_a_restart_until_they_are_redriven() {
    for settings in KINDS {
        run(3, 1, async |world| {
            plain_group(world, 1, settings).await;
            world.produce("jobs", 0..100, 1).await;
            fail(world, |number| number % 10 == 3).await;
            world.settle("jobs", 0, 10).await;
            world.brokers[0].kill();
            world.start(0);
            world.settle("jobs", 0, 10).await;

            // More than a partition has in flight: parked records take no place among those.
            world.produce("jobs", 100..2_600, 1).await;
            assert_eq!(accept_all(world).await, Vec::from_iter((100..2_600).map(|it| (it, 1))));
            assert_eq!(dead_letter_offsets(world).await, Vec::from_iter((3..100).step_by(10)));

            assert_eq!(redrive(world, Some(4)).await, 4);
            world.brokers[0].kill();
            world.start(0);
            world.settle("jobs", 4, 6).await;
            fail(world, |number| number == 13).await;
            world.settle("jobs", 0, 7).await;
            assert_eq!(redrive(world, None).await, 7);
            assert_eq!(accept_all(world).await, [13, 43, 53, 63, 73, 83, 93].map(|it| (it, 1)));
            world.settle("jobs", 0, 0).await;
        });
    }
}

/// Releases the records of one poll. Returns their delivery counts.
async fn release_once(world: &World) -> Vec<i16> {
    let mut consumer = consumer(world);
    let records = consumer.poll(60 * SECOND).await.expect("records");
    for record in &records {
        consumer.acknowledge(record, Release);
    }
    consumer.close().await.expect("a clean end");
    records.iter().filter_map(|it| it.delivery_count).collect()
}

/// A share partition is also loaded again each time that its only consumer crashes.
#[test]
fn the_attempts_of_a_redriven_record_count_through_restarts() {
    for settings in KINDS {
        run(15, 1, async |world| {
            plain_group(world, 1, settings).await;
            world.produce("jobs", 0..1, 1).await;
            fail(world, |_| true).await;
            assert_eq!(redrive(world, None).await, 1);
            for attempt in 1..=5 {
                world.settle("jobs", 1, 0).await;
                assert_eq!(release_once(world).await, [attempt]);
                world.env.sleep(SECOND).await;
                world.brokers[0].kill();
                world.start(0);
            }
            world.settle("jobs", 0, 1).await;
            assert_eq!(redrive(world, None).await, 1);
            assert_eq!(accept_all(world).await, [(0, 1)]);
        });
    }
}

#[test]
fn a_redrive_after_an_outage_is_not_locked_for_one_consumer() {
    run(16, 1, async |world| {
        plain_group(world, 1, &[]).await;
        for first in (0..2_500).step_by(100) {
            world.produce("jobs", first..first + 100, 1).await;
        }
        fail(world, |_| true).await;
        assert_eq!(redrive(world, None).await, 2_500);
        let mut first = consumer(world);
        assert!(!first.poll(60 * SECOND).await.expect("records").is_empty());
        let locked = world.queue("jobs").await.in_flight.expect("a number");
        assert!(locked <= 1_200, "{locked}");
        first.close().await.expect("a clean end");
        let numbers = accept_all(world).await.into_iter().map(|(number, _)| number);
        assert_eq!(Vec::from_iter(numbers), Vec::from_iter(0..2_500));
    });
}

#[test]
fn a_restore_that_rewinds_a_queue_includes_its_parked_records() {
    run(17, 1, async |world| {
        plain_group(world, 1, &[("queue.topics", "jobs")]).await;
        world.produce("jobs", 0..3, 1).await;
        fail(world, |number| number == 1).await;
        world.produce("jobs", 3..4, 1).await;
        let admin = &world.admin;
        admin.delete_records([((JOBS, 0), 4)].into()).await.expect("a deletion");
        world.env.sleep(10 * SECOND).await;
        let plans = admin.plan_record_restore(Some("jobs"), Undone::All).await.expect("a plan");
        admin.restore_records(&plans).await.expect("a restore");
        assert_eq!(accept_all(world).await, [(1, 1), (2, 1), (3, 1)]);
    });
}

#[test]
fn parked_records_survive_a_failover() {
    run(4, 3, async |world| {
        plain_group(world, 3, &[]).await;
        world.produce("jobs", 0..12, 12).await;
        fail(world, |_| true).await;
        world.settle("jobs", 0, 12).await;
        world.brokers[1].kill();
        world.env.sleep(30 * SECOND).await;
        assert_eq!(accept_all(world).await, []);
        assert_eq!(redrive(world, None).await, 12);
        assert_eq!(accept_all(world).await, Vec::from_iter((0..12).map(|it| (it, 1))));
    });
}

#[test]
fn single_parked_records_are_redriven_and_the_others_purged() {
    for settings in KINDS {
        run(5, 1, async |world| {
            plain_group(world, 1, settings).await;
            world.produce("jobs", 0..5, 1).await;
            fail(world, |number| number < 3).await;
            let admin = &world.admin;
            let queue = world.queue("jobs").await;
            assert!(Redrive::plan_selected(admin, &queue, &[(0, 4)]).await.is_err());
            let plan = Redrive::plan_selected(admin, &queue, &[(0, 1)]).await.expect("a plan");
            assert_eq!(plan.execute(admin).await.expect("a redrive"), 1);
            assert_eq!(plan.execute(admin).await.expect("a repetition"), 0);
            let queue = world.queue("jobs").await;
            assert!(Purge::plan(admin, &queue).await.is_err());
            let plan = Purge::plan_dead_letters(admin, &queue).await.expect("a plan");
            assert_eq!(plan.records, 2);
            plan.execute(admin).await.expect("a purge");
            world.settle("jobs", 1, 0).await;
            assert_eq!(accept_all(world).await, [(1, 1)]);
        });
    }
}

#[test]
fn an_explicit_limit_and_a_rejection_drop_the_record() {
    let cases: [(&[(&str, &str)], AcknowledgeType); 4] = [
        (&[("share.delivery.count.limit", "5")], Release),
        (&[("queue.delivery.limit", "5")], Release),
        (&[("errors.deadletterqueue.topic.name", "")], Release),
        (&[], Reject),
    ];
    for (settings, last) in cases {
        run(6, 1, async |world| {
            plain_group(world, 1, settings).await;
            world.produce("jobs", 0..1, 1).await;
            let polls =
                consume(world, |all, _| if all == &[(0, 5)] { last } else { Release }).await;
            assert_eq!(polls.len(), 5);
            let queue = world.queue("jobs").await;
            assert_eq!(
                (queue.depth, queue.dead_letters.unwrap_or(0)),
                (Some(0), 0),
                "{settings:?}"
            );
        });
    }
}

#[test]
fn a_queue_that_was_created_without_dead_letters_drops_them() {
    run(7, 1, async |world| {
        let new = NewQueue {
            name: "jobs".to_owned(),
            source: Source::NewTopic { partitions: Some(1), retention_ms: None },
            replication_factor: None,
            has_dead_letters: false,
            settings: Changes::new(),
        };
        queue_admin::create(&world.admin, &new).await.expect("a queue");
        world.produce("jobs", 0..1, 1).await;
        fail(world, |_| true).await;
        let queue = world.queue("jobs").await;
        assert_eq!((queue.depth, queue.dead_letters.unwrap_or(0)), (Some(0), 0));
    });
}

#[test]
fn trimming_waits_for_parked_records_and_a_new_dead_letter_topic_takes_them() {
    run(8, 1, async |world| {
        plain_group(world, 1, &[("queue.topics", "jobs"), ("queue.trim.enable", "true")]).await;
        world.produce("jobs", 0..9, 1).await;
        fail(world, |number| number == 4).await;
        world.env.sleep(60 * SECOND).await;
        assert_eq!(dead_letter_offsets(world).await, [4]);
        let topic = NewTopic {
            name: "dlq.jobs".into(),
            partitions: Some(1),
            replication_factor: None,
            assignment: Vec::new(),
            configs: [("errors.deadletterqueue.group.enable".into(), "true".into())].into(),
        };
        world.admin.create_topic_within_limits(topic, &[]).await.expect("a topic");
        configure(world, &[("errors.deadletterqueue.topic.name", "dlq.jobs")]).await;
        world.settle("jobs", 0, 1).await;
        let queue = world.queue("jobs").await;
        let letters = queue_admin::peek_dead_letters(&world.admin, &queue, 9).await.expect("one");
        assert_eq!(letters[0].attempts, Some(5));
    });
}

#[test]
fn a_parked_record_that_was_deleted_from_its_topic_is_still_reported() {
    for settings in KINDS {
        run(9, 1, async |world| {
            plain_group(world, 1, settings).await;
            world.produce("jobs", 0..4, 1).await;
            fail(world, |number| number != 1).await;
            world.admin.delete_records([((JOBS, 0), 3)].into()).await.expect("a deletion");
            world.produce("jobs", 4..5, 1).await;
            assert_eq!(accept_all(world).await, [(4, 1)]);
            world.settle("jobs", 0, 3).await;
            let warnings = world.queue("jobs").await.warnings;
            assert!(warnings.iter().any(|it| it.contains("deleted 2 of them")), "{warnings:?}");
            assert_eq!(redrive(world, None).await, 1);
            assert_eq!(accept_all(world).await, [(3, 1)]);
            world.settle("jobs", 0, 2).await;
        });
    }
}

#[test]
fn parked_records_need_the_permission_to_read_their_topic() {
    use wire::acl::{ALLOW, DESCRIBE, LITERAL, TOPIC};
    run_as(false, 10, 1, async |world| {
        plain_group(world, 1, &[]).await;
        world.produce("jobs", 0..1, 1).await;
        fail(world, |_| true).await;
        let admin = &world.admin;
        let queue = world.queue("jobs").await;
        let plan = Redrive::plan(admin, &queue, None).await.expect("a plan");
        // With an ACL that allows Describe, the topic is no longer open to everyone.
        let pattern = ResourcePattern { resource_type: TOPIC, name: JOBS, pattern_type: LITERAL };
        let principal = "User:ANONYMOUS".into();
        let rule = AclRule { principal, host: "*".into(), operation: DESCRIBE, permission: ALLOW };
        admin.create_acls(&pattern, &[rule]).await.expect("an ACL");
        world.env.sleep(SECOND).await;
        assert!(queue_admin::peek_dead_letters(admin, &queue, 9).await.is_err());
        let error = plan.execute(admin).await.expect_err("a denial");
        assert!(format!("{error:?}").contains("TopicAuthorizationFailed"), "{error:?}");
        assert_eq!(world.queue("jobs").await.dead_letters, Some(1));
    });
}

#[test]
fn a_last_attempt_is_delivered_without_the_records_of_other_partitions() {
    for settings in KINDS {
        run(11, 1, async |world| {
            plain_group(world, 4, settings).await;
            world.produce("jobs", 0..8, 8).await;
            // The number 0 makes its consumer fail for all that it has polled.
            let has_poison = |polled: &Polled| polled.iter().any(|(number, _)| *number == 0);
            let polls =
                consume(world, |polled, _| if has_poison(polled) { Release } else { Accept }).await;
            let is_last = |polled: &&Polled| polled.iter().any(|(_, count)| *count == 5);
            assert!(polls.iter().filter(is_last).all(|polled| polled.len() == 1), "{polls:?}");
            world.settle("jobs", 0, 1).await;
        });
    }
}

#[test]
fn a_subscription_without_a_queue_parks_what_its_target_rejects() {
    run(12, 1, async |world| {
        let is_fixed = Arc::new(AtomicBool::new(false));
        let works = Arc::clone(&is_fixed);
        let target = world.target(move |number, _| {
            (SECOND / 50, if number == 1 && !works.load(Ordering::Relaxed) { 500 } else { 204 })
        });
        let secret = queue_admin::new_secret(world.admin.cluster());
        let push = [("push.url", URL), ("push.topic", "jobs"), ("push.secret", &secret)];
        plain_group(world, 1, &push).await;
        world.produce("jobs", 0..3, 1).await;
        world.settle("jobs", 0, 1).await;
        is_fixed.store(true, Ordering::Relaxed);
        assert_eq!(redrive(world, None).await, 1);
        world.settle("jobs", 0, 0).await;
        assert_eq!(target.accepted(), [0, 1, 2]);
    });
}

#[test]
fn the_last_attempt_of_an_unanswered_record_is_pushed_alone() {
    run(13, 1, async |world| {
        let target =
            world.target(|number, _| (if number == 0 { 1_000 * SECOND } else { SECOND }, 204));
        world.pushed_queue(1, &[]).await;
        for first in (0..450).step_by(5) {
            world.produce("jobs", first..first + 5, 5).await;
            world.env.sleep(SECOND).await;
        }
        world.settle("jobs", 0, 1).await;
        let calls = target.calls();
        let last = calls.iter().find(|it| it.attempt == 5).expect("a last attempt");
        let mut others = calls.iter().filter(|it| it.number != 0);
        assert!(others.all(|it| it.ends <= last.began || it.began >= last.began + 9 * SECOND));
    });
}

#[test]
fn a_redrive_works_while_consumers_keep_failing_and_records_keep_coming() {
    for settings in KINDS {
        run(14, 3, async |world| {
            plain_group(world, 2, settings).await;
            let accepted = std::cell::RefCell::new(std::collections::BTreeSet::new());
            let random = world.env.random();
            let flaky = consume(world, |_, number| {
                if random.below(5) > 0 {
                    return Release;
                }
                accepted.borrow_mut().insert(number);
                Accept
            });
            let operator = async {
                let mut redriven = 0;
                for first in (0..300).step_by(30) {
                    world.produce("jobs", first..first + 30, 30).await;
                    world.env.sleep(2 * SECOND).await;
                    redriven += redrive(world, Some(7)).await;
                }
                redriven
            };
            let (_, redriven) = tokio::join!(flaky, operator);
            assert!(redriven > 0);
            redrive(world, None).await;
            let mut accepted = accepted.into_inner();
            accepted.extend(accept_all(world).await.into_iter().map(|(number, _)| number));
            assert_eq!(Vec::from_iter(accepted), Vec::from_iter(0..300));
            world.settle("jobs", 0, 0).await;
        });
    }
}

//! The operations of `ottla queue`.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use client_core::{
    AcknowledgeType, AclRule, ConsumerConfig, GroupOffset, ResourcePattern, ShareEvent,
    ShareStream, Str,
};
use queue_admin::{Changes, Deletion, PartitionDepth, Peeked, Purge, Queue, Redrive, Source};

use crate::support::{SECOND, World, changes, run, run_as};

const OWN: Source = Source::NewTopic { partitions: Some(1), retention_ms: None };

fn existing(topic: &str, from_beginning: bool) -> Source {
    Source::Existing { topic: topic.to_owned(), from_beginning }
}

fn lines(peeked: Result<Vec<Peeked>, queue_admin::Error>) -> Vec<String> {
    let line = |Peeked { record, state, attempts }| {
        let value = String::from_utf8_lossy(record.value.as_deref().unwrap_or_default());
        format!("{value} {} {}", state.unwrap_or_default(), attempts.unwrap_or(-1))
    };
    peeked.expect("records").into_iter().map(line).collect()
}

async fn topics(world: &World) -> Vec<String> {
    let topics = world.admin.list_topics().await.expect("topics").into_iter();
    topics.filter(|it| !it.is_internal).map(|it| it.name.unwrap_or_default().to_string()).collect()
}

#[test]
fn peek_shows_only_unfinished_records_and_purge_works_under_a_consumer() {
    run(1, 1, async |world| {
        let admin = &world.admin;
        world
            .create("jobs", OWN, changes(&[("queue.backoff.ms", "60000")]))
            .await
            .expect("a queue");
        world.produce("jobs", 0..6, 6).await;
        let jobs = Str::from_static("jobs");
        let config = ConsumerConfig { group_id: Some(jobs.clone()), ..ConsumerConfig::default() };
        let mut stream = ShareStream::open(admin.cluster(), config, std::slice::from_ref(&jobs))
            .expect("a group");
        stream.handle().set_limit(4);
        let Ok(ShareEvent::Records(held)) = stream.next().await else { panic!("no records") };
        assert_eq!(held.len(), 4);
        stream.handle().set_limit(1);
        for (record, kind) in held[1..].iter().zip([
            AcknowledgeType::Accept,
            AcknowledgeType::Release,
            AcknowledgeType::Reject,
        ]) {
            stream.handle().acknowledge(&jobs, record.id(), kind);
        }
        world.settle("jobs", 4, 1).await;
        let queue = world.queue("jobs").await;
        assert_eq!((queue.in_flight, queue.delayed, queue.consumers), (Some(1), Some(1), Some(1)));
        let expected = ["0 in flight 1", "2 backing off 1", "4 ready 0"];
        assert_eq!(lines(queue_admin::peek(admin, &queue, 3).await), expected);
        assert_eq!(lines(queue_admin::peek_dead_letters(admin, &queue, 3).await), ["3 rejected 1"]);
        assert!(Deletion::plan(admin, &queue).await.is_err());

        let purge = Purge::plan(admin, &queue).await.expect("a plan");
        world.produce("jobs", 6..7, 1).await;
        purge.execute(admin).await.expect("a purge");
        // The record in flight stays with its consumer, but gets no further attempt.
        world.settle("jobs", 2, 1).await;
        stream.handle().acknowledge(&jobs, held[0].id(), AcknowledgeType::Release);
        world.settle("jobs", 1, 1).await;
        let purge = Purge::plan_dead_letters(admin, &queue).await.expect("a plan");
        purge.execute(admin).await.expect("a purge");
        world.settle("jobs", 1, 0).await;
    });
}

#[test]
fn peek_knows_the_states_of_records_before_any_consumer_has_fetched() {
    run(6, 1, async |world| {
        world.create("jobs", OWN, changes(&[("queue.order", "key")])).await.expect("a queue");
        world.env.sleep(5 * SECOND).await;
        world.produce("jobs", 0..3, 2).await;
        let peeked = queue_admin::peek(&world.admin, &world.queue("jobs").await, 3).await;
        assert_eq!(lines(peeked), ["0 ready 0", "1 ready 0", "2 behind its key 0"]);
    });
}

#[test]
fn a_redrive_moves_dead_letters_back_and_stops_at_a_foreign_record() {
    run(2, 1, async |world| {
        let (admin, is_fixed) = (&world.admin, Arc::new(AtomicBool::new(false)));
        let works = Arc::clone(&is_fixed);
        let target = world.target(move |_, _| {
            (Duration::ZERO, if works.load(Ordering::Relaxed) { 204 } else { 400 })
        });
        world.pushed_queue(2, &[("queue.delivery.limit", "1")]).await;
        world.produce("jobs", 0..6, 6).await;
        world.settle("jobs", 0, 6).await;
        is_fixed.store(true, Ordering::Relaxed);
        let redrive = async |limit| {
            Redrive::plan(admin, &world.queue("jobs").await, limit).await?.execute(admin).await
        };
        assert_eq!(redrive(Some(2)).await.ok(), Some(2));
        world.settle("jobs", 0, 4).await;
        world.produce("dlq.jobs", 9..10, 1).await;
        let error = redrive(None).await.unwrap_err().to_string();
        assert!(error.starts_with("stopped after 4 records: offset 6 of dlq.jobs-0"), "{error}");
        world.settle("jobs", 0, 1).await;
        assert_eq!(target.accepted(), Vec::from_iter(0..6));

        let deletion = Deletion::plan(admin, &world.queue("jobs").await).await.expect("a plan");
        deletion.execute(admin).await.expect("a deletion");
        world.env.sleep(10 * SECOND).await;
        assert!(queue_admin::list(admin).await.expect("a list").is_empty());
        assert!(topics(world).await.is_empty());
    });
}

#[test]
fn selected_dead_letters_move_back_and_the_others_stay() {
    run(4, 1, async |world| {
        let admin = &world.admin;
        world.create("jobs", OWN, changes(&[("queue.ttl.ms", "0")])).await.expect("a queue");
        world.produce("jobs", 0..5, 1).await;
        world.settle("jobs", 0, 5).await;
        let (queue, off) = (world.queue("jobs").await, changes(&[("queue.ttl.ms", "-1")]));
        queue_admin::update(admin, &queue, off).await.expect("an update");
        world.env.sleep(SECOND).await;
        let before = lines(queue_admin::peek_dead_letters(admin, &queue, 9).await);
        let plan = Redrive::plan_selected(admin, &queue, &[(0, 3), (0, 1), (0, 3)]).await;
        let plan = plan.expect("a plan");
        assert_eq!((plan.records, plan.renumbered), (2, 2));
        assert_eq!(plan.execute(admin).await.ok(), Some(2));
        world.settle("jobs", 2, 3).await;
        let ready = lines(queue_admin::peek(admin, &world.queue("jobs").await, 9).await);
        assert_eq!(ready, ["1 ready 0", "3 ready 0"]);
        let after = lines(queue_admin::peek_dead_letters(admin, &queue, 9).await);
        assert!([0, 2, 4].iter().all(|at: &usize| after.contains(&before[*at])), "{after:?}");
        for gone in [(0, 1), (0, i64::MAX), (9, 4)] {
            assert!(Redrive::plan_selected(admin, &queue, &[gone]).await.is_err());
        }
    });
}

#[test]
fn of_two_redrives_at_once_one_stops() {
    for (seed, head_start) in [(10, 0), (11, 0), (12, 5), (13, 40)] {
        run(seed, 1, async |world| {
            let admin = &world.admin;
            world.create("jobs", OWN, changes(&[("queue.ttl.ms", "0")])).await.expect("a queue");
            world.produce("jobs", 0..1_500, 1).await;
            world.settle("jobs", 0, 1_500).await;
            let (queue, off) = (world.queue("jobs").await, changes(&[("queue.ttl.ms", "-1")]));
            queue_admin::update(admin, &queue, off).await.expect("an update");
            world.env.sleep(SECOND).await;
            let plan = Redrive::plan(admin, &queue, None).await.expect("a plan");
            let later = async {
                world.env.sleep(Duration::from_millis(head_start)).await;
                plan.execute(admin).await
            };
            let (first, second) = tokio::join!(plan.execute(admin), later);
            assert!(first.is_err() || second.is_err(), "{first:?} {second:?}");
            let rest = Redrive::plan(admin, &queue, None).await.expect("a plan");
            rest.execute(admin).await.expect("a redrive");
            let Queue { depth, dead_letters, .. } = world.queue("jobs").await;
            assert!(matches!((depth, dead_letters), (Some(1_500..2_100), Some(0))), "{depth:?}");
        });
    }
}

#[test]
fn queues_that_share_a_topic_never_delete_its_records() {
    run(3, 1, async |world| {
        let admin = &world.admin;
        let kept = Source::NewTopic { partitions: Some(2), retention_ms: Some(3_600_000) };
        world.create("orders", kept, Changes::new()).await.expect("a queue");
        world.produce("orders", 0..5, 5).await;
        world.create("all", existing("orders", true), Changes::new()).await.expect("a queue");
        world.create("new", existing("orders", false), Changes::new()).await.expect("a queue");
        world.produce("orders", 5..7, 5).await;
        world.settle("all", 7, 0).await;
        world.settle("new", 2, 0).await;
        let queue = world.queue("orders").await;
        Purge::plan(admin, &queue).await.expect("a plan").execute(admin).await.expect("a purge");
        world.settle("orders", 0, 0).await;
        Deletion::plan(admin, &queue)
            .await
            .expect("a plan")
            .execute(admin)
            .await
            .expect("a deletion");
        let queues = queue_admin::list(admin).await.expect("a list");
        let counts = queues.iter().map(|it| (it.name.clone(), it.dead_letters.or(Some(0))));
        let groups = admin.list_groups(&[], &["share".into()]).await.expect("groups");
        let groups = groups.into_iter().map(|it| it.group_id).collect();
        let counted = queue_admin::count_dead_letters(admin, groups).await.expect("counts");
        assert_eq!(counted, Vec::from_iter(counts));
        let depths: Vec<_> = queues.iter().map(|it| (it.name.as_str(), it.depth)).collect();
        assert_eq!(depths, [("all", Some(7)), ("new", Some(2))]);
    });
}

#[test]
fn contradictory_settings_and_missing_topics_are_warned_of() {
    run(8, 1, async |world| {
        let own = Source::NewTopic { partitions: None, retention_ms: None };
        world.create("jobs", own, Changes::new()).await.expect("a queue");
        world.settle("jobs", 0, 0).await;
        assert_eq!(world.queue("jobs").await.warnings, [""; 0]);
        let short = Source::NewTopic { partitions: None, retention_ms: Some(5_000) };
        let late = changes(&[("queue.delay.ms", "9000"), ("queue.ttl.ms", "8000")]);
        world.create("late", short, late).await.expect("a queue");
        world.admin.delete_topics(&["dlq.late".into()]).await.expect("a deletion");
        world.until("two warnings", async || world.queue("late").await.warnings.len() == 2).await;
        let all = world.queue("late").await.warnings.join("\n");
        for part in ["before they are due", "topic dlq.late does not exist"] {
            assert!(all.contains(part), "{all}");
        }
    });
}

#[test]
fn a_shared_topic_that_is_about_to_delete_unfinished_records_is_warned_of() {
    run(8, 1, async |world| {
        let shared = Source::NewTopic { partitions: Some(1), retention_ms: Some(60_000) };
        world.create("orders", shared, Changes::new()).await.expect("a queue");
        world.produce("orders", 0..1, 1).await;
        world.settle("orders", 1, 0).await;
        let warnings = async || world.queue("orders").await.warnings.join("\n");
        assert_eq!(warnings().await, "");
        world.admin.cluster().env().sleep(SECOND * 31).await;
        assert!(warnings().await.contains("unfinished records after 60000 ms"));
        let set = |name: &'static str, value: &'static str| {
            (Str::from(name), client_core::ConfigChange::Set(value.into()))
        };
        let more = vec![set("retention.bytes", "9999"), set("cleanup.policy", "compact,delete")];
        let (kind, topic) = (client_core::TOPIC_RESOURCE, Str::from("orders"));
        world.admin.alter_configs(kind, &topic, more).await.expect("settings");
        world.until("three warnings", async || warnings().await.lines().count() == 3).await;
    });
}

#[test]
fn a_queue_whose_group_is_deleted_starts_again_at_its_earliest_record() {
    run(9, 1, async |world| {
        let kept = Source::NewTopic { partitions: Some(1), retention_ms: Some(3_600_000) };
        world.create("orders", kept, Changes::new()).await.expect("a queue");
        world.create("billing", existing("orders", false), Changes::new()).await.expect("a queue");
        world.produce("orders", 0..2, 1).await;
        world.settle("billing", 2, 0).await;
        world.admin.delete_group(&"billing".into()).await.expect("a deletion");
        world.admin.cluster().env().sleep(Duration::from_secs(30)).await;
        world.settle("billing", 2, 0).await;
    });
}

#[test]
fn a_purge_deletes_no_record_that_a_consumer_group_has_not_read() {
    run(5, 1, async |world| {
        let admin = &world.admin;
        world.create("jobs", OWN, changes(&[])).await.expect("a queue");
        world.produce("jobs", 0..4, 1).await;
        for (offset, deletes_records) in [(1, false), (4, true)] {
            let committed = GroupOffset { offset, leader_epoch: -1, metadata: Str::default() };
            let offsets = [(("jobs".into(), 0), committed)].into();
            admin.alter_group_offsets(&"audit".into(), &offsets).await.expect("a commit");
            let purge = Purge::plan(admin, &world.queue("jobs").await).await.expect("a plan");
            assert_eq!(purge.deletes_records, deletes_records);
        }
    });
}

#[test]
fn each_reset_reaches_the_leaders_of_a_queue_without_consumers() {
    run(5, 3, async |world| {
        let (admin, jobs) = (&world.admin, Str::from_static("jobs"));
        let kept = Source::NewTopic { partitions: Some(3), retention_ms: Some(3_600_000) };
        world.create("jobs", kept, changes(&[("queue.ttl.ms", "60000")])).await.expect("a queue");
        for _ in 0..2 {
            world.produce("jobs", 0..30, 30).await;
            world.env.sleep(5 * SECOND).await;
            let purge = Purge::plan(admin, &world.queue("jobs").await).await.expect("a plan");
            assert_eq!(purge.records, 30);
            purge.execute(admin).await.expect("a purge");
            assert_eq!(world.queue("jobs").await.depth, Some(0));
        }
        // Nobody asks the leaders after this reset, and they still have the records.
        world.produce("jobs", 0..30, 30).await;
        world.env.sleep(5 * SECOND).await;
        let queue = world.queue("jobs").await;
        let at = |it: &PartitionDepth| ((jobs.clone(), it.partition), it.start_offset + it.depth);
        let ends = queue.partitions.iter().map(at).collect();
        admin.alter_share_group_offsets(&jobs, &ends).await.expect("a reset");
        world.env.sleep(70 * SECOND).await;
        world.settle("jobs", 0, 0).await;

        let starts = ends.into_keys().map(|partition| (partition, 0)).collect();
        admin.alter_share_group_offsets(&jobs, &starts).await.expect("a reset");
        world.settle("jobs", 0, 90).await;
    });
}

#[test]
fn a_dead_letter_topic_is_encrypted_like_the_topic_of_its_queue() {
    run(5, 1, async |world| {
        let keys = b"k:1=AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA=";
        world.brokers[0].disk().files().write_atomically("/keys", keys).expect("a key file");
        let encryption = (Str::from("encryption.key"), Str::from("k"));
        let configs = vec![encryption.clone()];
        let topic = client_core::NewTopic { name: "secret".into(), configs, ..Default::default() };
        world.admin.create_topics(vec![topic]).await.expect("a topic");
        world.env.sleep(SECOND).await;
        world.create("jobs", existing("secret", true), Changes::new()).await.expect("a queue");
        let found = world.admin.encryption_of(&["dlq.jobs".into()]).await.expect("a topic");
        assert_eq!(found, Some(encryption));
    });
}

#[test]
fn a_rejected_creation_leaves_nothing_behind() {
    run(4, 1, async |world| {
        world.create("jobs", OWN, Changes::new()).await.expect("a queue");
        for (name, source, settings, expected) in [
            ("jobs", OWN, Changes::new(), "already exists"),
            ("amqp.a", OWN, Changes::new(), "reserved"),
            ("a", existing("jobs", true), Changes::new(), "would miss some"),
            ("a", existing("none", true), Changes::new(), "topic none does not exist"),
            ("a", OWN, changes(&[("queue.order", "any")]), "queue.order"),
            ("a", OWN, changes(&[("push.url", "http://other/")]), "not an allowed push target"),
        ] {
            let error = world.create(name, source, settings).await.unwrap_err().to_string();
            assert!(error.contains(expected), "{error}");
            world.env.sleep(SECOND).await;
            assert_eq!(topics(world).await, ["dlq.jobs", "jobs"]);
            assert_eq!(queue_admin::list(&world.admin).await.expect("a list").len(), 1);
        }
    });
}

#[test]
fn a_deletion_that_is_denied_on_the_group_keeps_the_topics() {
    run_as(false, 1, 1, async |world| {
        let admin = &world.admin;
        world.create("jobs", OWN, Changes::new()).await.expect("a queue");
        world.produce("jobs", 0..3, 3).await;
        world.settle("jobs", 3, 0).await;
        let (group, literal, all, delete, deny, allow) = (3, 3, 2, 6, 2, 3);
        let pattern =
            ResourcePattern { resource_type: group, name: "jobs".into(), pattern_type: literal };
        let rule = |operation, permission| AclRule {
            principal: "User:ANONYMOUS".into(),
            host: "*".into(),
            operation,
            permission,
        };
        admin.create_acls(&pattern, &[rule(all, allow), rule(delete, deny)]).await.expect("ACLs");
        world.env.sleep(SECOND).await;
        let deletion = Deletion::plan(admin, &world.queue("jobs").await).await.expect("a plan");
        let error = deletion.execute(admin).await.expect_err("a denial").to_string();
        assert!(error.contains("nothing was deleted"), "{error}");
        world.settle("jobs", 3, 0).await;
    });
}

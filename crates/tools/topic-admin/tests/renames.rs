//! A rename keeps everything but the name.

use client_core::{Isolation, NewTopic, Partitioner};
use wire::Str;
use wire::messages::metadata_request::MetadataRequestTopic;
use wire::messages::{ApiVersionsRequest, MetadataRequest};
use wire::topic_change::{Action, CONFIG, Request};

use crate::support::*;

const BROKER: i8 = 4;

#[test]
fn a_topic_keeps_its_id_records_settings_and_offsets_and_undo_takes_it_back() {
    run(3, &[], async |world| {
        world.create("a", 4, &[FOREVER]).await;
        world.fill("a", 0..100).await;
        let passed = world.read_unevenly("g", "a").await;
        let (topic, contents) = (world.topic("a").await, world.read("a").await);
        let began = world.env.now();
        topic_admin::rename(&world.admin, &"a".into(), &"b".into()).await.expect("a rename");
        assert!(world.env.now() - began < SECOND);
        // Without its retention, the records would be gone after the next check.
        world.env.sleep(SECOND * 5).await;
        assert_eq!((world.topic("a").await, world.topic("b").await), (None, topic));
        assert_eq!(
            (world.read("b").await, world.passed("g", "b").await),
            (contents.clone(), passed.clone())
        );
        assert!(world.admin.list_trash().await.expect("a list").topics.is_empty());

        assert_eq!(world.undo().await.as_deref(), Ok("renamed topic a to b"));
        assert_eq!((world.read("a").await, world.passed("g", "a").await), (contents, passed));
        world.create("b", 1, &[]).await;
        assert_rejected(world.rename("a", "b").await, "already exists");
    });
}

#[test]
fn a_producer_that_wrote_to_the_old_name_loses_nothing_under_the_new_one() {
    run(1, &[], async |world| {
        world.create("a", 1, &[FOREVER]).await;
        let producer = world.producer(Partitioner::Murmur2, None);
        for number in 0..3 {
            send(&producer, "a", number..number + 1).await;
        }
        world.rename("a", "b").await.expect("a rename");
        // Its sequence numbers for the new name begin again, and equal those in the log.
        for number in 3..6 {
            send(&producer, "b", number..number + 1).await;
        }
        assert!(rows(&world.read("b").await).iter().map(|it| it.number).eq(0..6));
    });
}

#[test]
fn a_broker_that_misses_several_renames_finds_its_logs_without_a_trash() {
    run(3, &[], async |world| {
        world.set(BROKER, "", "trash.retention.ms", "0").await;
        for (name, numbers) in [("a", 0..50), ("b", 50..80)] {
            let assignment = vec![vec![1, 3]];
            let configs = vec![(FOREVER.0.into(), FOREVER.1.into())];
            world
                .create_topic(NewTopic {
                    name: name.into(),
                    assignment,
                    configs,
                    ..NewTopic::default()
                })
                .await;
            world.fill(name, numbers).await;
        }
        let (a, b) = (world.read("a").await, world.read("b").await);
        world.hosts[2].kill();
        world.env.sleep(SECOND * 20).await;
        for (old, new) in [("a", "x"), ("b", "a"), ("x", "y"), ("y", "b")] {
            world.rename(old, new).await.expect("a rename");
        }
        world.start_nodes(&[3]).await;
        let entries = world.hosts[2].disk().files().read_dir("/data").expect("a directory");
        let leftover =
            entries.iter().find(|it| it.name.ends_with("-stray") || it.name.ends_with("-delete"));
        assert!(leftover.is_none(), "{leftover:?}");
        world.env.sleep(SECOND * 10).await;
        world.hosts[0].kill();
        world.env.sleep(SECOND * 20).await;
        assert_eq!((world.read("b").await, world.read("a").await), (a, b));
    });
}

#[test]
fn the_only_replica_survives_a_power_loss_after_the_rename() {
    run(1, &[("log.flush.before.ack", "true")], async |world| {
        world.create("a", 2, &[FOREVER]).await;
        world.fill("a", 0..50).await;
        let passed = world.read_unevenly("g", "a").await;
        let contents = world.read("a").await;
        topic_admin::rename(&world.admin, &"a".into(), &"b".into()).await.expect("a rename");
        world.hosts[0].power_loss();
        world.start_nodes(&[1]).await;
        assert_eq!((world.read("b").await, world.passed("g", "b").await), (contents, passed));
    });
}

#[test]
fn an_open_transaction_holds_a_rename_up_and_can_still_commit() {
    run(1, &[], async |world| {
        world.create("a", 2, &[FOREVER]).await;
        let producer = world.producer(Partitioner::Murmur2, Some("tx"));
        producer.init_transactions().await.expect("an ID");
        producer.begin_transaction().expect("a transaction");
        send(&producer, "a", 0..10).await;
        assert_rejected(world.rename("a", "b").await, "has an open transaction");
        send(&producer, "a", 10..20).await;
        producer.commit_transaction().await.expect("a commit");
        world.rename("a", "b").await.expect("a rename");
        assert_eq!(rows(&world.read_with("b", Isolation::ReadCommitted).await).len(), 20);
    });
}

#[test]
fn protected_mirrored_and_service_topics_are_rejected_by_either_name() {
    run(1, &[], async |world| {
        world.create("plain", 1, &[]).await;
        for (name, setting, reason) in [
            ("kept", ("deletion.protection", "true"), "is protected"),
            ("mirror", ("mirror.link", "dr"), "mirror link"),
            ("connect-configs", ("cleanup.policy", "compact"), "one of its services"),
            ("amqp.jobs", FOREVER, "a queue"),
        ] {
            world.create(name, 1, &[setting]).await;
            assert_rejected(world.rename(name, "free").await, reason);
            assert_rejected(world.repartition(&options(name, 2)).await, reason);
        }
        for name in ["_schemas", "__consumer_offsets", "amqp.other", "x.ottla-old", "a b"] {
            let plan =
                topic_admin::plan_rename(&world.admin, &"plain".into(), &Str::from(name)).await;
            assert_eq!(plan.expect("a plan").obstacles.len(), 1, "{name}");
        }
        let id = world.topic("plain").await.expect("a topic").0;
        let mark = (
            Str::from(format!("topic.change.{id}")),
            client_core::ConfigChange::Set("seal=1,1".into()),
        );
        assert_rejected(
            world.admin.alter_configs(BROKER, &Str::new(), vec![mark]).await,
            "Only the controller",
        );
    });
}

#[test]
fn an_abandoned_seal_holds_back_writes_and_offsets_until_it_expires() {
    run(1, &[], async |world| {
        world.create("a", 1, &[FOREVER]).await;
        world.fill("a", 0..10).await;
        world.commit("g", "a", &[3]).await;
        let topic_id = world.topic("a").await.expect("a topic").0;
        let step = async |action| {
            let configs = vec![(CONFIG.into(), Request { topic_id, action }.to_string().into())];
            let topic = NewTopic { name: "b".into(), configs, ..NewTopic::default() };
            world.admin.create_topics(vec![topic]).await.expect("a response").remove(0).1
        };
        step(Action::Seal { token: 1 }).await.expect("a seal");
        world.env.sleep(SECOND).await;
        let began = world.env.now();
        let write = async {
            world.fill("a", 10..11).await;
            world.env.now() - began
        };
        let commit = async {
            world.commit("g", "a", &[4]).await;
            world.env.now() - began
        };
        let fetch = async {
            let (group, partitions) = (Str::from("g"), [(Str::from("a"), 0)]);
            world.admin.group_offsets(&group, Some(&partitions)).await.expect("offsets");
            world.env.now() - began
        };
        let waits: [_; 3] = tokio::join!(biased; write, commit, fetch).into();
        assert!(waits.iter().all(|it| (SECOND * 25..SECOND * 35).contains(it)), "{waits:?}");
        assert_rejected(step(Action::Rename { token: 1 }).await, "have resumed");
    });
}

#[test]
fn the_metadata_of_a_sealed_topic_waits_for_the_switch() {
    run(1, &[], async |world| {
        world.create("a", 1, &[]).await;
        let topic_id = world.topic("a").await.expect("a topic").0;
        let step = async |action| {
            let configs = vec![(CONFIG.into(), Request { topic_id, action }.to_string().into())];
            let topic = NewTopic { name: "b".into(), configs, ..NewTopic::default() };
            let mut results = world.admin.create_topics(vec![topic]).await.expect("a response");
            results.remove(0).1.expect("a step");
            world.env.sleep(SECOND / 4).await;
        };
        let cluster = world.client();
        cluster.metadata(Some(&[])).await.expect("the brokers");
        let connection = cluster.broker(1).await.expect("a connection");
        let greeting = ApiVersionsRequest {
            client_software_name: "librdkafka".into(),
            client_software_version: "1".into(),
            ..ApiVersionsRequest::default()
        };
        connection.call(&greeting).await.expect("versions");
        let asked = MetadataRequestTopic { name: Some("a".into()), ..Default::default() };
        let request = MetadataRequest { topics: Some(vec![asked]), ..Default::default() };
        let partitions =
            async || connection.call(&request).await.expect("metadata").topics[0].partitions.len();

        step(Action::Seal { token: 1 }).await;
        assert_eq!(partitions().await, 1, "the wait has a limit");
        let switch = async {
            world.env.sleep(SECOND / 4).await;
            step(Action::Rename { token: 1 }).await;
        };
        let (count, ()) = tokio::join!(biased; partitions(), switch);
        assert_eq!(count, 0);
    });
}

#[test]
fn an_old_name_is_not_auto_created_but_that_of_a_deleted_topic_is() {
    run(1, &[], async |world| {
        let is_created = async |name: &str| {
            let names = [Str::copy_from(name)];
            world.admin.cluster().metadata_creating(Some(&names), true).await.expect("metadata");
            world.env.sleep(SECOND).await;
            world.topic(name).await.is_some()
        };
        let delete = async |name: &str| {
            world.admin.delete_topics(&[Str::copy_from(name)]).await.expect("a deletion");
            world.env.sleep(SECOND).await;
        };
        world.create("a", 1, &[]).await;
        world.rename("a", "b").await.expect("a rename");
        world.rename("b", "c").await.expect("a rename");
        // The topic gets another ID.
        world.repartition(&options("c", 2)).await.expect("a repartition");
        assert!(!is_created("a").await && !is_created("b").await);

        world.create("a", 1, &[]).await;
        delete("a").await;
        assert!(is_created("a").await && !is_created("b").await);
        delete("c").await;
        assert!(is_created("b").await && is_created("c").await);
    });
}

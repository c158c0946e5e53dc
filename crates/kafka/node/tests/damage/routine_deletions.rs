//! Only the topics of Kafka Streams, and those with a setting, bypass the trash.

use client_core::{Admin, GroupOffset, NewTopic, Undone};

use super::*;

const KEEP_RECORDS: &str = "trash.keep.records";

fn client(world: &World<'_>, id: &str) -> Admin {
    Admin::new(&Cluster::new(&world.env, ClientConfig::new("n1:9092", id).expect("an address")))
}

/// Commits an offset and deletes the records before it, as a worker or a web UI does.
async fn purge(world: &World<'_>, topic: &Str, offset: i64) {
    let admin = client(world, "kafka-ui");
    let at = (topic.clone(), 0);
    let committed = GroupOffset { offset, leader_epoch: -1, metadata: Str::new() };
    admin
        .alter_group_offsets(&"a".into(), &[(at.clone(), committed)].into())
        .await
        .expect("a commit");
    let results = admin.delete_records([(at, offset)].into()).await;
    assert!(results.as_ref().is_ok_and(|it| it.values().all(Result::is_ok)), "{results:?}");
}

/// The start and end offset of each removal in the trash.
fn removals(world: &World<'_>, topic: &str) -> Vec<(i64, i64)> {
    let image = world.image();
    let entry = image.trashed_records.get(image.topics.id(topic).expect("the topic"), 0);
    entry.iter().flat_map(|it| &it.removals).map(|it| (it.start_offset, it.end_offset)).collect()
}

#[test]
fn repeated_purges_of_consumed_records_can_be_undone() {
    with_topic(&[], async |world| {
        let keys = world.fill(0..13).await;
        for offset in 1..13 {
            purge(world, &TOPIC, offset).await;
        }
        world.pass(3).await;
        let operator = client(world, "ottla");
        operator.replan_and_restore_records(Some("t"), Undone::All, &[]).await.expect("a restore");
        world.pass(3).await;
        world.assert_everywhere(0, &keys).await;
    });
}

#[test]
fn with_the_setting_a_purge_erases_earlier_removals_and_later_ones_write_no_metadata() {
    with_topic(&[], async |world| {
        world.fill(0..13).await;
        purge(world, &TOPIC, 5).await;
        world.pass(3).await;
        assert_eq!(removals(world, "t"), [(0, 5)]);
        assert_eq!(world.configure(OF_TOPIC, KEEP_RECORDS, Some("false")).await, 0);
        world.pass(1).await;
        purge(world, &TOPIC, 6).await;
        world.pass(1).await;
        let entries = world.image().trashed_records;
        for offset in 7..13 {
            purge(world, &TOPIC, offset).await;
            assert!(std::sync::Arc::ptr_eq(&entries, &world.image().trashed_records));
        }
        world.pass(35).await;
        assert_eq!(*entries, metadata::TrashedRecordsImage::default());
        for id in 1..=3 {
            let files = world.host(id).disk().files().read_dir("/data").expect("a directory");
            assert!(!files.iter().any(|it| it.name.starts_with("segment-")), "node {id}");
        }
    });
}

#[test]
fn the_topics_of_streams_bypass_the_trash_unless_the_setting_keeps_them() {
    with_topic(&[], async |world| {
        for (name, setting, is_kept) in [
            ("app-a-repartition", "auto", false),
            ("app-a-subscription-response-topic", "auto", false),
            ("billing-subscription-response-topic", "true", true),
        ] {
            let topic = Str::from(name);
            let configs = vec![(KEEP_RECORDS.into(), setting.into())];
            let new = NewTopic {
                name: topic.clone(),
                partitions: Some(1),
                configs,
                ..NewTopic::default()
            };
            client(world, "app").create_topics(vec![new]).await.expect("a topic");
            let record = ProducerRecord { topic: topic.clone(), ..Default::default() };
            world.producer.send(record).await.expect("room").settled().await.expect("an offset");
            purge(world, &topic, 1).await;
            assert_eq!(!removals(world, name).is_empty(), is_kept, "{name}");
        }
    });
}

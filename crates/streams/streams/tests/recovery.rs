//! Applications whose topics were restored, mirrored or truncated.

use client_core::{ConfigChange, Str, TOPIC_RESOURCE};
use system_topics::commit_metadata::for_copy;
use system_topics::settings::MIRROR_LINK;
use wire::extension::{Extension, tag};
use wire::extensions::{TruncateRequest, TruncateResponse};
use wire::messages::elect_leaders_request::TopicPartitions;
use wire::messages::{AlterReplicaLogDirsRequest, ElectLeadersRequest};

use crate::bad_input::failure;
use crate::world::{AT_LEAST_ONCE, Host, NO_CACHE, REPARTITION, World, show, sleep_ms, word_count};

const CHANGELOG: Str = Str::from_static("app-counts-changelog");
const GROUP: Str = Str::from_static("app");

async fn feed(world: &World, words: &str) {
    let records: Vec<_> = words.split(' ').map(|word| ("k", word, 1)).collect();
    world.produce("input", &records).await;
    world.processed(&["input", REPARTITION]).await;
}

/// Runs the application for these words, and returns how many changelog records it has restored.
async fn count(world: &World, host: &Host, words: &str) -> u64 {
    count_with(world, host, words, &[NO_CACHE]).await
}

/// Does the same without commit markers, for a test that cuts a log at a given offset.
async fn count_plainly(world: &World, host: &Host, words: &str) -> u64 {
    count_with(world, host, words, &[NO_CACHE, AT_LEAST_ONCE]).await
}

async fn count_with(world: &World, host: &Host, words: &str, properties: &[(&str, &str)]) -> u64 {
    let streams = host.start(word_count(), properties);
    streams.running().await.unwrap();
    feed(world, words).await;
    streams.close().await.unwrap();
    streams.metrics().restore_total
}

async fn renew_epoch(world: &World) {
    let topic = TopicPartitions { topic: CHANGELOG, partitions: vec![0], ..Default::default() };
    let mut request =
        ElectLeadersRequest { topic_partitions: Some(vec![topic]), ..Default::default() };
    request.unknown_tagged_fields.push(tag::NEW_LEADER_EPOCH, bytes::Bytes::new());
    let response = world.cluster.call(&request).await.unwrap();
    assert_eq!(response.replica_election_results[0].partition_result[0].error_code, 0);
    sleep_ms(2_000).await;
}

/// Does to the changelog what a failback does.
async fn truncate(world: &World, end_offset: i64) {
    let link = async |change| {
        let changes = vec![(MIRROR_LINK.into(), change)];
        world.admin().alter_configs(TOPIC_RESOURCE, &CHANGELOG, changes).await.unwrap();
    };
    link(ConfigChange::Set("dr".into())).await;
    renew_epoch(world).await;
    let request = TruncateRequest {
        topic: CHANGELOG,
        topic_id: world.cluster.metadata(Some(&[CHANGELOG])).await.unwrap().topics[0].topic_id,
        end_offset,
        link: "dr".into(),
        timeout_ms: 1_000,
        ..Default::default()
    };
    let unknown_tagged_fields = request.to_tags().unwrap();
    let carrier = AlterReplicaLogDirsRequest { unknown_tagged_fields, ..Default::default() };
    let tags = world.cluster.call(&carrier).await.unwrap().unknown_tagged_fields;
    let response = TruncateResponse::from_tags(&tags).unwrap().unwrap();
    assert_eq!(response.error_code, 0, "{response:?}");
    renew_epoch(world).await;
    link(ConfigChange::Delete).await;
}

#[test]
fn copied_offsets_need_a_copy_of_the_changelog() {
    continue_from_copy(None);
}

#[test]
fn copied_offsets_in_the_older_format_need_a_copy_of_the_changelog() {
    continue_from_copy(Some("AgAAAAAAAAABAAAAAQAAAAsjY2hhbmdlbG9ncwAAAAAAAAAH"));
}

fn continue_from_copy(metadata: Option<&str>) {
    World::run(1, 1, async |world| {
        world.create(&[("input", 1), ("counts", 1)]).await;
        let host = world.host("app");
        count(world, &host, "a a a").await;
        let logged = world.read(&CHANGELOG).await;
        world.delete(&CHANGELOG).await;
        let mut offsets = world.admin().group_offsets(&GROUP, None).await.unwrap();
        offsets
            .values_mut()
            .for_each(|it| it.metadata = for_copy(metadata.unwrap_or(&it.metadata)).into());
        world.admin().alter_group_offsets(&GROUP, &offsets).await.unwrap();
        let message = failure(&host.start(word_count(), &[])).await;
        assert!(message.contains("was not restored or mirrored"), "{message}");

        // The local store is ahead of this copy.
        world.produce(&CHANGELOG, &[("a", &logged["a"][0], 1)]).await;
        count(world, &host, "a").await;
        assert_eq!(show(&world.read("counts").await), "a=1,2,3,2");

        world.delete(&CHANGELOG).await;
        let message = failure(&host.start(word_count(), &[])).await;
        assert!(message.contains("was deleted or renamed"), "{message}");
    });
}

#[test]
fn local_state_of_a_truncated_and_rewritten_changelog_is_discarded() {
    World::run(1, 1, async |world| {
        world.create(&[("input", 1), ("counts", 1)]).await;
        let host = world.host("app");
        // A log is truncated between batches.
        count_plainly(world, &host, "a").await;
        count_plainly(world, &host, "a a").await;
        truncate(world, 1).await;
        count_plainly(world, &world.host("other"), "b b c").await;
        assert_eq!(count_plainly(world, &host, "a b").await, 4);
        assert_eq!(show(&world.read("counts").await), "a=1,2,3,2 b=1,2,3 c=1");
    });
}

#[test]
fn local_state_outlasts_leader_changes() {
    World::run(1, 1, async |world| {
        world.create(&[("input", 1), ("counts", 1)]).await;
        let host = world.host("app");
        let streams = host.start(word_count(), &[NO_CACHE]);
        streams.running().await.unwrap();
        for _ in 0..2 {
            feed(world, "a").await;
            renew_epoch(world).await;
        }
        streams.close().await.unwrap();
        assert_eq!(count(world, &host, "a").await, 0);
        assert_eq!(show(&world.read("counts").await), "a=1,2,3");
    });
}

#[test]
fn offsets_behind_the_changelog_and_a_purged_repartition_topic_repeat_records() {
    World::run(1, 1, async |world| {
        world.create(&[("input", 1), ("counts", 1)]).await;
        count_plainly(world, &world.host("app"), "a").await;
        let mut offsets = world.admin().group_offsets(&GROUP, None).await.unwrap();
        offsets.values_mut().for_each(|it| it.metadata = for_copy(&it.metadata).into());
        count_plainly(world, &world.host("second"), "b").await;
        world.admin().delete_records([((REPARTITION.into(), 0), 2)].into()).await.unwrap();
        world.admin().alter_group_offsets(&GROUP, &offsets).await.unwrap();
        count_plainly(world, &world.host("third"), "a").await;
        assert_eq!(show(&world.read("counts").await), "a=1,2 b=1,2");
    });
}

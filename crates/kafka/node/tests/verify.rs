//! The broker's side of `ottla cluster verify`.

use std::ops::Range;
use std::time::Duration;

use client_core::{Cluster, Producer, ProducerConfig, ProducerRecord};
use wire::extension::{Extension, ExtensionRequest};
use wire::extensions::{DigestRequest, RefetchRequest, RefetchResponse};
use wire::messages::AlterReplicaLogDirsRequest;
use wire::{Bytes, ErrorCode, Uuid};

use crate::support::*;

async fn call<R: ExtensionRequest>(cluster: &Cluster, request: &R) -> R::Response {
    let unknown_tagged_fields = request.to_tags().expect("encoded");
    let carrier = AlterReplicaLogDirsRequest { unknown_tagged_fields, ..Default::default() };
    let tags = cluster.call(&carrier).await.expect("a response").unknown_tagged_fields;
    <R::Response as Extension>::from_tags(&tags).expect("the extension").expect("decoded")
}

/// What `ottla cluster verify t --give-up` asks of a single node.
pub(crate) async fn give_up(cluster: &Cluster, offsets: Range<i64>) {
    let brokers = cluster.snapshot(None).await.expect("metadata").brokers;
    give_up_on(cluster, *brokers.keys().next().expect("a broker"), offsets).await;
}

pub(crate) async fn give_up_on(cluster: &Cluster, broker: i32, offsets: Range<i64>) {
    let request = RefetchRequest {
        topic: TOPIC,
        topic_id: cluster.snapshot(None).await.expect("metadata").topics["t"].id,
        start_offset: offsets.start,
        end_offset: offsets.end,
        source: -1,
        ..RefetchRequest::default()
    };
    let unknown_tagged_fields = request.to_tags().expect("encoded");
    let carrier = AlterReplicaLogDirsRequest { unknown_tagged_fields, ..Default::default() };
    let connection = cluster.broker(broker).await.expect("a connection");
    let tags = connection.call(&carrier).await.expect("a response").unknown_tagged_fields;
    let response = RefetchResponse::from_tags(&tags).expect("the extension").expect("decoded");
    assert_eq!(response.error_code, 0, "{response:?}");
}

async fn up_to(cluster: &Cluster, end_offset: i64) -> DigestRequest {
    let topic_id = cluster.snapshot(None).await.expect("metadata").topics["t"].id;
    DigestRequest { topic: TOPIC, topic_id, end_offset, ..DigestRequest::default() }
}

#[test]
fn a_digest_takes_bounded_steps_and_verifies_checksums() {
    on_a_node(1, async |host, user| {
        let _node = start(&host.start()).await;
        let cluster = client(&user.start());
        create_topic(&cluster, "1").await;
        for _ in 0..10 {
            produce(&cluster, &"v".repeat(1_000_000)).await;
        }
        let request = up_to(&cluster, 10).await;
        let step = call(&cluster, &request).await;
        assert_eq!((step.next_offset, step.record_count, step.last_stable_offset), (9, 9, 10));
        host.disk().corrupt("/data/t-0/00000000000000000000.log", 2_500_000).expect("a log");
        let step = call(&cluster, &request).await;
        assert_eq!((step.next_offset, step.damage.as_str()), (2, ""));
        let step = call(&cluster, &DigestRequest { start_offset: 2, ..request }).await;
        assert!(step.damage.starts_with("cannot read offset 2: "), "{step:?}");
    });
}

#[test]
fn only_committed_records_have_hashes() {
    on_a_node(2, async |host, user| {
        let settings = [
            ("transaction.state.log.replication.factor", "1"),
            ("transaction.state.log.min.isr", "1"),
        ];
        let _node = start_with(&host.start(), &settings).await;
        let cluster = client(&user.start());
        create_topic(&cluster, "1").await;
        let config = ProducerConfig { transactional_id: Some("shop".into()), ..Default::default() };
        let producer = Producer::new(&cluster, config);
        producer.init_transactions().await.expect("an ID");
        for value in [Some("kept"), Some("aborted"), None] {
            let record = ProducerRecord {
                topic: TOPIC,
                key: Some(Bytes::from_static(b"key")),
                value: value.map(Bytes::from),
                ..ProducerRecord::default()
            };
            producer.begin_transaction().expect("begun");
            producer.send(record).await.expect("sent").settled().await.expect("written");
            if value == Some("aborted") {
                producer.abort_transaction().await.expect("aborted");
            } else {
                producer.commit_transaction().await.expect("committed");
            }
        }
        cluster.env().sleep(Duration::from_secs(1)).await;
        let request = DigestRequest { by_key: true, key_max: i64::MAX, ..up_to(&cluster, 6).await };
        let step = call(&cluster, &request).await;
        assert!(matches!(step.keys[..], [first, second] if first == second), "{step:?}");
        assert!(matches!(step.values[..], [kept, 0] if kept != 0), "{step:?}");

        let request = up_to(&cluster, 6).await;
        let intact = call(&cluster, &request).await.digest;
        let index = "/data/t-0/00000000000000000000.txnindex";
        host.disk().files().remove_file(index).expect("a transaction index");
        assert_ne!(call(&cluster, &request).await.digest, intact);
    });
}

#[test]
fn wrong_topics_offsets_and_sources_are_rejected() {
    on_a_node(3, async |host, user| {
        let _node = start(&host.start()).await;
        let cluster = client(&user.start());
        create_topic(&cluster, "1").await;
        produce(&cluster, "only copy").await;
        let beyond = up_to(&cluster, 2).await;
        let topic_id = beyond.topic_id;
        assert_eq!(call(&cluster, &beyond).await.error_code, ErrorCode::OffsetOutOfRange.code());
        let other = DigestRequest { topic_id: Uuid([9; 16]), ..beyond };
        assert_eq!(call(&cluster, &other).await.error_code, ErrorCode::InconsistentTopicId.code());
        for (end_offset, source, error) in [
            (1, 1, ErrorCode::InvalidRequest),
            (1, 2, ErrorCode::InvalidRequest),
            (2, 2, ErrorCode::OffsetOutOfRange),
        ] {
            let request =
                RefetchRequest { topic: TOPIC, topic_id, end_offset, source, ..Default::default() };
            assert_eq!(call(&cluster, &request).await.error_code, error.code());
        }
        assert_eq!(read_all(&cluster).await, ["only copy"]);
    });
}

#[test]
fn a_digest_of_a_segment_that_no_replica_has_names_the_way_out() {
    on_a_node(1, async |host, user| {
        std::mem::forget(start(&host.start()).await);
        let env = user.start();
        let cluster = client(&env);
        create_with(&cluster, TOPIC, 1, 1, &[("segment.bytes", "1048576")]).await;
        for _ in 0..3 {
            produce(&cluster, &"v".repeat(1_000_000)).await;
        }
        env.sleep(Duration::from_secs(70)).await;
        host.kill();
        host.disk().files().remove_file("/data/t-0/00000000000000000001.log").expect("a segment");
        let _node = start(&host.start()).await;
        env.sleep(Duration::from_secs(10)).await;
        let cluster = client(&env);
        let response = format!("{:?}", call(&cluster, &up_to(&cluster, 3).await).await);
        assert!(response.contains("ottla cluster verify t --give-up"), "{response}");
    });
}

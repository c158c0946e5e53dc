//! The limits of a tenant, and that they are not those of another.

use std::time::Duration;

use client_core::{Admin, NewTopic, QuotaOp};
use records::BatchBuilder;
use wire::ErrorCode::PolicyViolation;
use wire::messages::alter_configs_request::AlterConfigsResource;
use wire::messages::fetch_request::{FetchPartition, FetchTopic};
use wire::messages::produce_request::{PartitionProduceData, TopicProduceData};
use wire::messages::{AlterConfigsRequest, FetchRequest, MetadataRequest, ProduceRequest};
use wire::{Records, Str};

use super::users::{add_user, allow};
use super::{
    AUTHORIZER, TOPIC, assert_refused, create, set, settings, topic, topics, with_tenants,
};
use crate::metrics::assert_metrics;
use crate::support::{FETCH, LIMIT, PRODUCE, http};

/// Produces a record of that size to `t`; returns the error code and whether it was throttled.
pub(super) async fn produce(by: &Admin, bytes: usize) -> (i16, bool) {
    let mut batch = BatchBuilder::new(0);
    batch.push_key_value(-1, None, Some(&vec![b'x'; bytes]));
    let records = Some(Records::Bytes(batch.build()));
    let partition_data = vec![PartitionProduceData { records, ..Default::default() }];
    let topic = TopicProduceData { name: "t".into(), partition_data, ..Default::default() };
    let request = ProduceRequest { acks: 1, topic_data: vec![topic], ..Default::default() };
    let connection = by.cluster().any().await.expect("a connection");
    let response = connection.call_version(&request, PRODUCE, LIMIT).await.expect("a response");
    (response.responses[0].partition_responses[0].error_code, response.throttle_time_ms > 0)
}

async fn is_fetch_throttled(by: &Admin) -> bool {
    let partitions = vec![FetchPartition { partition_max_bytes: 1, ..Default::default() }];
    let topics = vec![FetchTopic { topic: "t".into(), partitions, ..Default::default() }];
    let connection = by.cluster().any().await.expect("a connection");
    let request = FetchRequest { topics, ..Default::default() };
    connection.call_version(&request, FETCH, LIMIT).await.expect("a response").throttle_time_ms > 0
}

#[test]
fn topics_partitions_users_and_acls_are_counted() {
    with_tenants(AUTHORIZER, async |world| {
        let limits =
            [("max.topics", "2"), ("max.partitions", "5"), ("max.users", "1"), ("max.acls", "1")];
        world.set("acme", &limits).await;
        let (acme, globex) = (world.user("acme/admin"), world.user("globex/admin"));
        create(&globex, topic("t", 9)).await.expect("a topic");
        let all = vec![topic("a", 3), topic("b", 3), topic("c", 1), topic("d", 1)];
        let mut created = acme.create_topics(all).await.expect("a response");
        assert_refused(created.remove(3).1, PolicyViolation, "max.topics=2");
        assert_refused(created.remove(1).1, PolicyViolation, "max.partitions=5");
        acme.create_partitions(&"a".into(), 4, None).await.expect("the fifth partition");
        let result = acme.create_partitions(&"a".into(), 5, None).await;
        assert_refused(result, PolicyViolation, "max.partitions=5");
        _ = acme.cluster().metadata_creating(Some(&["automatic".into()]), true).await;
        assert_eq!(topics(&acme).await, ["a", "c"]);

        for _ in 0..2 {
            add_user(&acme, "one").await.expect("a user, or its new password");
            allow(&acme, "User:one", 3, (TOPIC, "a")).await.expect("an ACL, or the same again");
        }
        assert_refused(add_user(&acme, "two").await, PolicyViolation, "max.users=1");
        assert_refused(
            allow(&acme, "User:one", 4, (TOPIC, "a")).await,
            PolicyViolation,
            "max.acls=1",
        );
    });
}

#[test]
fn topic_settings_are_bounded_and_some_are_the_operators() {
    with_tenants(&[], async |world| {
        world.set("acme", &[("max.retention.ms", "1000"), ("max.message.bytes", "2000000")]).await;
        let (acme, t) = (world.user("acme/admin"), (TOPIC, "t"));
        create(&acme, topic("t", 1)).await.expect("a topic");
        set(&acme, t, "retention.ms", "999").await.expect("within the bound");
        for (key, value) in [
            ("retention.ms", "1001"),
            ("retention.ms", "-1"),
            ("max.message.bytes", "2000001"),
            ("mirror.link", "dr"),
            ("compression.validate.records", "false"),
            ("confluent.value.schema.validation", "true"),
            ("leader.replication.throttled.replicas", "*"),
        ] {
            assert_refused(set(&acme, t, key, value).await, PolicyViolation, key);
            let new = NewTopic { configs: vec![(key.into(), value.into())], ..topic("new", 1) };
            assert_refused(create(&acme, new).await, PolicyViolation, key);
        }
        let manual =
            NewTopic { name: "new".into(), assignment: vec![vec![1]], ..Default::default() };
        assert_refused(create(&acme, manual).await, PolicyViolation, "Manual replica assignment");

        create(&acme, topic("default", 1)).await.expect("a topic");
        assert!(
            settings(&acme, (TOPIC, "default")).await.contains(&"retention.ms=1000".to_owned())
        );
        // Replacing all settings with none would bring the brokers' longer retention back.
        let resource = AlterConfigsResource {
            resource_type: TOPIC,
            resource_name: "t".into(),
            ..Default::default()
        };
        let request = AlterConfigsRequest { resources: vec![resource], ..Default::default() };
        let response = acme.cluster().call(&request).await.expect("a response");
        assert_eq!(response.responses[0].error_code, PolicyViolation.code());
        world.set("acme", &[("max.retention.ms", "999999999")]).await;
        set(&world.operator, (TOPIC, "acme.t"), "mirror.link", "dr").await.expect("a setting");
        let response = acme.cluster().call(&request).await.expect("a response");
        assert_eq!(response.responses[0].error_code, 0);
        assert!(settings(&acme, t).await.contains(&"mirror.link=dr".to_owned()));
    });
}

#[test]
fn the_users_of_a_tenant_share_its_rates() {
    with_tenants(&[], async |world| {
        world.set("acme", &[("producer_byte_rate", "1000"), ("consumer_byte_rate", "1000")]).await;
        let [admin, ann, globex] =
            ["acme/admin", "acme/ann", "globex/admin"].map(|it| world.user(it));
        for by in [&admin, &globex] {
            create(by, topic("t", 1)).await.expect("a topic");
        }
        assert_eq!(produce(&admin, 6_000).await, (0, false));
        assert_eq!(produce(&ann, 6_000).await, (0, true));
        assert_eq!(produce(&globex, 60_000).await, (0, false));
        assert_eq!(
            [is_fetch_throttled(&admin).await, is_fetch_throttled(&ann).await],
            [false, true]
        );

        // A tenant's quota for a client id is not another tenant's.
        let entity = vec![(Str::from("client-id"), Some(Str::from("test")))];
        let op = || vec![QuotaOp { key: "producer_byte_rate".into(), value: Some(100.0) }];
        globex.alter_quotas(entity, op()).await.expect("a quota");
        assert_eq!(produce(&globex, 2_000).await, (0, true));
        world.env.sleep(Duration::from_secs(60)).await;
        assert_eq!(produce(&admin, 2_000).await, (0, false));
        let result = globex.alter_quotas(vec![(Str::from("ip"), None)], op()).await;
        assert_refused(result, wire::ErrorCode::InvalidRequest, "only for its users");
    });
}

#[test]
fn storage_and_connections_are_limited_and_measured() {
    with_tenants(&[("metrics.anonymous.names", "true")], async |world| {
        world.set("acme", &[("max.storage.bytes", "5000"), ("max.connections", "1")]).await;
        let (acme, globex) = (world.user("acme/admin"), world.user("globex/admin"));
        for by in [&acme, &globex] {
            create(by, topic("t", 1)).await.expect("a topic");
            assert_eq!(produce(by, 6_000).await.0, 0);
        }
        world.env.sleep(Duration::from_secs(2)).await;
        assert_eq!(produce(&acme, 1).await.0, PolicyViolation.code());
        assert_eq!(produce(&globex, 1).await.0, 0);

        let second = world.user("acme/ann").cluster().any().await.expect("a login");
        assert!(second.call(&MetadataRequest::default()).await.is_err());
        let address = "127.0.0.1:9404".parse().expect("an address");
        let (_, page) = http::get(&world.of_node, address, "/metrics").await;
        for line in [
            "ottla_tenant_connections{tenant=\"acme\"} 1\n",
            "ottla_tenant_topics{tenant=\"globex\"} 1\n",
            "ottla_tenant_storage_bytes{tenant=\"acme\"} 60",
            "ottla_tenant_limit{tenant=\"acme\",setting=\"max.connections\"} 1\n",
        ] {
            assert!(page.contains(line), "{line}");
        }
        let partitions = ["ottla_tenant_partitions{tenant=\"globex\"} 1"];
        assert_metrics(&world.of_node, "ottla_tenant_", &partitions).await;

        acme.delete_topics(&["t".into()]).await.expect("a response");
        drop(acme);
        world.env.sleep(Duration::from_secs(2)).await;
        let ann = world.user("acme/ann");
        create(&ann, topic("t", 1)).await.expect("a topic");
        assert_eq!(produce(&ann, 1).await.0, 0);
    });
}

//! Queues inside a tenant: their settings, dead letters and record states have its own names.

use std::time::Duration;

use client_core::{Admin, NewTopic, StateTopic};
use wire::messages::DescribeConfigsRequest;
use wire::messages::describe_configs_request::DescribeConfigsResource;
use wire::{ErrorCode, Str, queue};

use super::limits::produce;
use super::{AUTHORIZER, World, assert_refused, create, set, topic, with_tenants};

const GROUP: i8 = 32;
const G: (i8, &str) = (GROUP, "g");

/// Makes `g` a queue of the topic `t`, with dead letters in `dlq.t`.
async fn create_queue(by: &Admin) {
    let configs = vec![("message.timestamp.type".into(), "LogAppendTime".into())];
    create(by, NewTopic { configs, ..topic("t", 1) }).await.expect("a topic");
    let configs = vec![(queue::DEAD_LETTER_ENABLE.into(), "true".into())];
    create(by, NewTopic { configs, ..topic("dlq.t", 1) }).await.expect("a topic");
    for (key, value) in [
        ("share.auto.offset.reset", "earliest"),
        (queue::DEAD_LETTER_TOPIC, "dlq.t"),
        (queue::TOPICS, "t"),
    ] {
        set(by, G, key, value).await.expect("a setting");
    }
}

/// The values that DescribeConfigs of `g` has for one key.
async fn described(by: &Admin, key: &'static str) -> Vec<String> {
    let resource = DescribeConfigsResource {
        resource_type: GROUP,
        resource_name: "g".into(),
        configuration_keys: Some(vec![key.into()]),
        ..Default::default()
    };
    let request = DescribeConfigsRequest { resources: vec![resource], ..Default::default() };
    let configs = by.cluster().call(&request).await.expect("a response").results.remove(0).configs;
    configs.into_iter().map(|entry| entry.value.unwrap_or_default().to_string()).collect()
}

/// The group and the topic in the headers of each dead letter.
async fn dead_letters(world: &World, by: &Admin) -> Vec<[String; 2]> {
    world.env.sleep(Duration::from_secs(15)).await;
    let topic = StateTopic::new(by.cluster(), Str::from("dlq.t"));
    let end = topic.end_offsets(vec![0], false).await.expect("an offset")[&0];
    let records = topic.replay().next(end).await.expect("records").unwrap_or_default();
    let names = records.iter().map(|record| {
        [queue::header::GROUP, queue::header::TOPIC].map(|name| {
            let header = record.headers.iter().find(|it| it.key == name).expect("a header");
            String::from_utf8_lossy(header.value.as_deref().unwrap_or_default()).into_owned()
        })
    });
    names.collect()
}

#[test]
fn a_queue_has_only_the_names_of_its_tenant() {
    with_tenants(AUTHORIZER, async |world| {
        let (acme, globex) = (world.user("acme/admin"), world.user("globex/admin"));
        for (by, records) in [(&acme, 1), (&globex, 2)] {
            create_queue(by).await;
            for _ in 0..records {
                assert_eq!(produce(by, 1).await.0, 0);
            }
        }
        assert_eq!(dead_letters(&world, &acme).await.len(), 0);
        assert_eq!(described(&acme, queue::TOPICS).await, ["t"]);
        assert_eq!(described(&acme, "ottla.queue.records:0:t").await.len(), 1);
        for others in ["ottla.queue.records:0:globex.t", "ottla.queue.records:0:acme.t"] {
            assert_eq!(described(&acme, others).await, [""; 0]);
        }
        for (by, depth) in [(&acme, 1), (&globex, 2)] {
            let stats = by.queue_stats(&"g".into(), &["t".into()]).await.expect("statistics");
            assert_eq!(stats[&(Str::from("t"), 0)].depth, depth);
        }

        for name in ["t", "acme.dlq.t", "globex.dlq.t"] {
            let result = set(&acme, G, queue::DEAD_LETTER_TOPIC, name).await;
            assert_refused(result, ErrorCode::InvalidConfig, &format!("topic {name} must start"));
        }
        let result = set(&acme, G, "push.url", "http://hook.invalid/").await;
        assert_refused(result, ErrorCode::PolicyViolation, "");
        set(&acme, G, queue::TOPICS, "t,globex.t").await.expect("a name like any other");
        set(&acme, G, "queue.ttl.ms", "1").await.expect("a setting");
        produce(&acme, 1).await;
        let letters = dead_letters(&world, &acme).await;
        assert!(!letters.is_empty() && letters.iter().all(|it| *it == ["g", "t"]), "{letters:?}");
        assert_eq!(dead_letters(&world, &globex).await.len(), 0);
    });
}

#[test]
fn dead_letters_wait_at_the_storage_limit() {
    with_tenants(&[], async |world| {
        let acme = world.user("acme/admin");
        create_queue(&acme).await;
        set(&acme, G, "queue.ttl.ms", "5000").await.expect("a setting");
        world.set("acme", &[("max.storage.bytes", "5000")]).await;
        assert_eq!(produce(&acme, 6_000).await.0, 0);
        assert_eq!(dead_letters(&world, &acme).await.len(), 0);
        world.set("acme", &[("max.storage.bytes", "50000")]).await;
        assert_eq!(dead_letters(&world, &acme).await.len(), 1);
    });
}

#[test]
fn a_record_that_waits_for_the_longest_retention_becomes_a_dead_letter() {
    with_tenants(&[], async |world| {
        world.set("acme", &[("max.retention.ms", "600000")]).await;
        let acme = world.user("acme/admin");
        create_queue(&acme).await;
        set(&acme, G, queue::TRIM, "true").await.expect("a setting");
        assert_eq!(produce(&acme, 1).await.0, 0);
        world.env.sleep(Duration::from_secs(500)).await;
        assert_eq!(dead_letters(&world, &acme).await.len(), 0);
        world.env.sleep(Duration::from_secs(60)).await;
        assert_eq!(dead_letters(&world, &acme).await.len(), 1);

        // The queue follows a longer retention of its topic.
        world.set("acme", &[("max.retention.ms", "6000000")]).await;
        for name in ["t", "dlq.t"] {
            set(&acme, (super::TOPIC, name), "retention.ms", "6000000").await.expect("a setting");
        }
        assert_eq!(produce(&acme, 1).await.0, 0);
        world.env.sleep(Duration::from_secs(600)).await;
        assert_eq!(dead_letters(&world, &acme).await.len(), 1);
    });
}

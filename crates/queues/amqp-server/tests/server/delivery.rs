//! No confirmed message vanishes: delays, dead letters, priorities and records of Kafka producers.

use amqp_codec::{Method, Properties, Table, Value};
use client_core::{Admin, ConfigChange, Producer, ProducerConfig, ProducerRecord, TOPIC_RESOURCE};

use crate::peer::Peer;
use crate::queues::{to_fanout, with_both_kinds};
use crate::world::{Plan, World, on_one_node, run, seconds};

/// Binds `q` to the delayed exchange `later`.
pub(crate) async fn bind_delayed(peer: &mut Peer) {
    let arguments = Table::from([("x-delayed-type", Value::text("fanout"))]);
    let (exchange, kind, [passive, durable, auto_delete, internal, no_wait]) =
        ("later", "x-delayed-message", [false; 5]);
    let declare = Method::ExchangeDeclare {
        exchange,
        kind,
        passive,
        durable,
        auto_delete,
        internal,
        no_wait,
        arguments,
    };
    peer.call(declare).await.expect("an exchange");
    peer.bind("q", "later", "").await.expect("a binding");
}

pub(crate) async fn publish_delayed(peer: &mut Peer, ms: i32, body: &str) {
    let headers = Table::from([("x-delay", Value::I32(ms))]).to_fields();
    let properties = Properties { headers: Some(&headers), ..Default::default() };
    peer.publish_with(("later", ""), properties, body).await;
}

pub(crate) fn quorum() -> (&'static str, Value) {
    ("x-queue-type", Value::text("quorum"))
}

pub(crate) fn holds_one() -> [(&'static str, Value); 2] {
    [("x-max-length", Value::I8(1)), ("x-overflow", Value::text("reject-publish"))]
}

pub(crate) async fn reject_one(world: &World, peer: &mut Peer, queue: &str, body: &str) {
    peer.publish(queue, &[body]).await;
    let received = peer.get(queue, false).await.expect("a message");
    peer.reject(&received, false).await;
    world.env.sleep(seconds(1)).await;
}

pub(crate) fn dropped(world: &World) -> Vec<String> {
    let page = world.metrics();
    let samples =
        page.lines().filter_map(|it| it.strip_prefix("ottla_amqp_dropped_total{reason=\""));
    samples.filter(|it| !it.ends_with(" 0")).map(|it| it.replace("\"}", "")).collect()
}

#[test]
fn no_rule_of_a_queue_applies_before_a_message_is_due() {
    let [length, overflow] = holds_one();
    with_both_kinds(
        &[length, overflow, ("x-message-ttl", Value::I32(3_000))],
        async |world, peer| {
            bind_delayed(peer).await;
            peer.publish("q", &["fills it"]).await;
            publish_delayed(peer, 4_000, "late").await;
            peer.call(Method::QueuePurge { queue: "q", no_wait: false }).await.unwrap();
            peer.bind("dead", "later", "").await.unwrap();
            world.env.sleep(seconds(6)).await;
            let late = peer.get("q", true).await.unwrap();
            assert_eq!(late.properties().header("x-delay"), Some(Value::I64(-4_000)));
            assert_eq!(peer.drain("dead").await, ["late"]);
        },
    );
}

#[test]
fn a_queue_that_cannot_store_a_due_message_gets_it_later_and_the_others_once() {
    on_one_node(async |world| {
        let (mut peer, admin, body) =
            (world.connect(1).await, Admin::new(&world.kafka), "x".repeat(2_000));
        peer.queue("q").await;
        peer.queue("other").await;
        bind_delayed(&mut peer).await;
        peer.bind("other", "later", "").await.unwrap();
        publish_delayed(&mut peer, 1_000, &body).await;
        for (limit, expected) in [("1000", 0), ("9000", 1)] {
            let change = vec![("max.message.bytes".into(), ConfigChange::Set(limit.into()))];
            admin.alter_configs(TOPIC_RESOURCE, &"amqp.q".into(), change).await.unwrap();
            world.env.sleep(seconds(12)).await;
            assert_eq!(
                [peer.counts("q").await, peer.counts("other").await],
                [Ok((expected, 0)), Ok((1, 0))]
            );
        }
    });
}

#[test]
fn a_dead_letter_at_least_once_waits_for_missing_and_full_targets() {
    on_one_node(async |world| {
        let mut peer = world.connect(1).await;
        let strategy =
            |name| [quorum(), to_fanout(), ("x-dead-letter-strategy", Value::text(name))].into();
        assert_eq!(peer.declare("q", false, strategy("exactly-once")).await, Err(406));
        peer.declare("q", false, strategy("at-least-once")).await.unwrap();
        peer.declare("small", false, holds_one().into()).await.unwrap();
        peer.queue("large").await;
        reject_one(world, &mut peer, "q", "a").await;
        peer.bind("small", "amq.fanout", "").await.unwrap();
        world.env.sleep(seconds(5)).await;
        peer.bind("large", "amq.fanout", "").await.unwrap();
        reject_one(world, &mut peer, "q", "b").await;
        for expected in ["a", "b"] {
            world.env.sleep(seconds(8)).await;
            assert_eq!(peer.drain("small").await, [expected]);
        }
        assert_eq!((peer.drain("large").await, dropped(world)), (vec!["b".into()], vec![]));
    });
}

#[test]
fn every_drop_is_counted_with_its_reason() {
    on_one_node(async |world| {
        let mut peer = world.connect(1).await;
        let [length, _] = holds_one();
        peer.declare("plain", false, [length.clone()].into()).await.unwrap();
        reject_one(world, &mut peer, "plain", "rejected").await;
        peer.publish("plain", &["maxlen", "purged"]).await;
        peer.call(Method::QueuePurge { queue: "plain", no_wait: false }).await.unwrap();
        // Only an exclusive queue cannot park its dead letters.
        let once = ("x-dead-letter-strategy", Value::text("at-most-once"));
        peer.declare("q", true, [to_fanout(), length, once].into()).await.unwrap();
        reject_one(world, &mut peer, "q", "unroutable").await;
        peer.declare("small", false, holds_one().into()).await.unwrap();
        peer.publish("small", &["deleted"]).await;
        assert_eq!(peer.counts("small").await, Ok((1, 0)));
        peer.bind("q", "amq.fanout", "").await.unwrap();
        peer.publish("q", &["in a cycle", "too many"]).await;
        world.env.sleep(seconds(1)).await;
        peer.bind("small", "amq.fanout", "").await.unwrap();
        peer.publish("q", &["kept"]).await;
        world.env.sleep(seconds(1)).await;
        peer.call(Method::QueueDelete {
            queue: "small",
            if_unused: false,
            if_empty: false,
            no_wait: false,
        })
        .await
        .unwrap();
        assert_eq!(
            dropped(world).join(", "),
            "rejected 1, maxlen 1, unroutable 1, cycle 1, target_full 1, purged 1, queue_deleted 1"
        );
    });
}

#[test]
fn nodes_that_trim_at_once_keep_the_newest_messages() {
    run(Plan { is_cluster: true, ..Plan::default() }, async |world| {
        let mut peers = [world.connect(1).await, world.connect(2).await, world.connect(3).await];
        peers[0].declare("q", false, [("x-max-length", Value::I8(5))].into()).await.unwrap();
        for _ in 0..4 {
            for peer in &mut peers {
                peer.publish("q", &["a", "b", "c"]).await;
            }
            world.env.sleep(seconds(2)).await;
            assert_eq!(peers[0].counts("q").await, Ok((5, 0)));
        }
    });
}

#[test]
fn every_priority_counts() {
    on_one_node(async |world| {
        let mut peer = world.connect(1).await;
        for (queue, argument, expected) in [
            ("wide", ("x-max-priority", Value::U8(255)), "101 100 9 5 3 1 0"),
            ("quorum", quorum(), "5 100 101 9 1 3 0"),
        ] {
            peer.declare(queue, false, [argument].into()).await.unwrap();
            for priority in [1, 5, 100, 3, 101, 9, 0] {
                let properties = Properties { priority: Some(priority), ..Default::default() };
                peer.publish_with(("", queue), properties, &priority.to_string()).await;
            }
            assert_eq!(peer.counts(queue).await, Ok((7, 0)));
            peer.consume(queue, 0).await.unwrap();
            assert_eq!(peer.deliveries().await.join(" "), expected);
        }
    });
}

#[test]
fn a_higher_priority_becomes_the_single_active_consumer_after_the_last_acknowledgement() {
    run(Plan { is_cluster: true, ..Plan::default() }, async |world| {
        for (queue, node) in [("near", 1), ("far", 2)] {
            let (mut low, mut high) = (world.connect(1).await, world.connect(node).await);
            low.declare(
                queue,
                false,
                [quorum(), ("x-single-active-consumer", Value::Bool(true))].into(),
            )
            .await
            .unwrap();
            low.consume(queue, 0).await.unwrap();
            low.publish(queue, &["a"]).await;
            let held = low.next().await;
            let ([no_local, no_ack, exclusive, no_wait], arguments) =
                ([false; 4], [("x-priority", Value::I8(5))].into());
            high.call(Method::BasicConsume {
                queue,
                consumer_tag: "",
                no_local,
                no_ack,
                exclusive,
                no_wait,
                arguments,
            })
            .await
            .unwrap();
            world.env.sleep(seconds(1)).await;
            low.publish(queue, &["b"]).await;
            assert_eq!((low.deliveries().await, high.deliveries().await), (vec![], vec![]));
            low.ack(&held).await;
            assert_eq!(high.next().await.body, "b");
        }
    });
}

#[test]
fn an_adopted_topic_keeps_its_records_and_their_keys_do_not_route() {
    on_one_node(async |world| {
        let mut peer = world.connect(1).await;
        let record = ProducerRecord {
            topic: "amqp.q".into(),
            key: Some("customer-7".into()),
            ..Default::default()
        };
        let producer = Producer::new(&world.kafka, ProducerConfig::default());
        producer.send(record).await.unwrap().settled().await.unwrap();
        peer.declare("q", false, [("x-dead-letter-exchange", Value::text("amq.direct"))].into())
            .await
            .unwrap();
        peer.queue("dead").await;
        peer.bind("dead", "amq.direct", "q").await.unwrap();
        let received = peer.get("q", false).await.unwrap();
        peer.reject(&received, false).await;
        peer.consume("dead", 0).await.unwrap();
        assert_eq!(
            peer.next().await.properties().header("x-kafka-key"),
            Some(Value::text("customer-7"))
        );
        assert_eq!(setting(world, TOPIC_RESOURCE, "retention.ms").await, "-1");
    });
}

#[test]
fn an_adopted_topic_no_longer_deletes_waiting_messages() {
    for (name, value, adopted) in [
        ("cleanup.policy", "compact", "delete"),
        ("retention.ms", "86400000", "-1"),
        ("retention.bytes", "1000", "-1"),
    ] {
        on_one_node(async |world| {
            let (mut peer, admin) = (world.connect(1).await, Admin::new(&world.kafka));
            let configs = vec![(name.into(), value.into())];
            let topic =
                client_core::NewTopic { name: "amqp.q".into(), configs, ..Default::default() };
            admin.create_topics(vec![topic]).await.unwrap().remove(0).1.unwrap();
            world.env.sleep(seconds(1)).await;
            peer.queue("q").await;
            assert_eq!(setting(world, TOPIC_RESOURCE, name).await, adopted);
        });
    }
}

#[test]
fn messages_for_a_queue_whose_topic_is_deleted_are_counted_as_dropped() {
    on_one_node(async |world| {
        let mut peer = world.connect(1).await;
        peer.queue("q").await;
        Admin::new(&world.kafka).delete_topics(&["amqp.q".into()]).await.unwrap();
        world.env.sleep(seconds(1)).await;
        peer.publish("q", &["a", "b"]).await;
        world.env.sleep(seconds(30)).await;
        assert_eq!(peer.counts("q").await, Err(404));
        let counted = r#"ottla_amqp_dropped_total{reason="queue_deleted"} 2"#;
        assert!(world.metrics().contains(counted), "{}", world.metrics());
    });
}

async fn setting(world: &World, resource: i8, name: &str) -> String {
    let described = Admin::new(&world.kafka).describe_configs(resource, &["amqp.q".into()]).await;
    let entries = described.expect("a response").remove(0).1.expect("settings");
    entries
        .into_iter()
        .find(|it| it.name == name)
        .and_then(|it| it.value)
        .expect("a value")
        .to_string()
}

#[test]
fn a_restart_updates_the_queues_of_older_releases_and_keeps_delayed_messages() {
    on_one_node(async |world| {
        let (mut peer, admin) = (world.connect(1).await, Admin::new(&world.kafka));
        peer.queue("q").await;
        bind_delayed(&mut peer).await;
        publish_delayed(&mut peer, 10_000, "late").await;
        let settings =
            [(32, "queue.max.record.locks", "200000"), (TOPIC_RESOURCE, "retention.ms", "-1")];
        for (resource, name, _) in settings {
            admin
                .alter_configs(
                    resource,
                    &"amqp.q".into(),
                    vec![(name.into(), ConfigChange::Delete)],
                )
                .await
                .unwrap();
        }
        peer.close().await;
        world.hosts[0].kill();
        world.start(1);
        world.env.sleep(seconds(30)).await;
        assert_eq!(world.connect(1).await.drain("q").await, ["late"]);
        for (resource, name, value) in settings {
            assert_eq!(setting(world, resource, name).await, value);
        }
    });
}

//! Exchanges that read or write a Kafka topic.

use std::collections::BTreeSet;

use amqp_codec::{Method, Properties, Table, Value};
use client_core::{Producer, ProducerConfig, ProducerRecord};
use wire::messages::CreateTopicsRequest;
use wire::messages::create_topics_request::CreatableTopic;

use crate::peer::Peer;
use crate::world::{Plan, World, on_one_node, run, seconds};

const FROM: &str = "x-from-topic";
const TO: &str = "x-to-topic";

pub(crate) async fn exchange(
    peer: &mut Peer,
    exchange: &str,
    arguments: &[(&str, &str)],
) -> Result<(), u16> {
    let arguments = Table(arguments.iter().map(|it| (it.0.into(), Value::text(it.1))).collect());
    let declare = Method::ExchangeDeclare {
        exchange,
        kind: "fanout",
        passive: false,
        durable: true,
        auto_delete: false,
        internal: false,
        no_wait: false,
        arguments,
    };
    peer.call(declare).await.map(drop)
}

async fn topic(world: &World, name: &'static str, num_partitions: i32) {
    let (name, replication_factor) = (name.into(), world.hosts.len() as i16);
    let topics =
        vec![CreatableTopic { name, num_partitions, replication_factor, ..Default::default() }];
    let response = world.kafka.call(&CreateTopicsRequest { topics, ..Default::default() }).await;
    assert_eq!(response.expect("a response").topics[0].error_code, 0);
    world.env.sleep(seconds(1)).await;
}

async fn produce(world: &World, numbers: std::ops::Range<u32>) {
    let producer = Producer::new(&world.kafka, ProducerConfig::default());
    for number in numbers {
        let value = Some(bytes::Bytes::from(number.to_string()));
        let record =
            ProducerRecord { topic: "a".into(), key: value.clone(), value, ..Default::default() };
        producer.send(record).await.expect("room").settled().await.expect("an offset");
    }
}

#[test]
fn a_cycle_of_topics_passes_each_once() {
    on_one_node(async |world| {
        let mut peer = world.connect(1).await;
        peer.queue("q").await;
        for (name, source, sink) in [("a", "from-a", "to-a"), ("b", "from-b", "to-b")] {
            assert_eq!(exchange(&mut peer, source, &[(FROM, name)]).await, Err(404));
            topic(world, name, 2).await;
            exchange(&mut peer, source, &[(FROM, name)]).await.unwrap();
            exchange(&mut peer, sink, &[(TO, name)]).await.unwrap();
            peer.bind("q", source, "").await.unwrap();
        }
        for (source, destination) in [("from-a", "to-a"), ("from-a", "to-b"), ("from-b", "to-a")] {
            let (routing_key, no_wait, arguments) = Default::default();
            peer.call(Method::ExchangeBind {
                destination,
                source,
                routing_key,
                no_wait,
                arguments,
            })
            .await
            .unwrap();
        }
        peer.publish_with(("to-a", ""), Properties::default(), "m").await;
        world.env.sleep(seconds(15)).await;
        assert_eq!(peer.drain("q").await, ["m", "m"]);
        assert_eq!(exchange(&mut peer, "from-a", &[(FROM, "b")]).await, Err(406));
        for wrong in [
            &[(FROM, "amqp.q")][..],
            &[(TO, "_ottla_amqp")],
            &[(FROM, "a"), (TO, "b")],
            &[(FROM, "a"), ("x-topic-offset", "7")],
            &[(TO, "a"), ("x-topic-offset", "latest")],
        ] {
            assert_eq!(exchange(&mut peer, "x", wrong).await, Err(406), "{wrong:?}");
        }
    });
}

#[test]
fn records_wait_for_a_binding_and_for_room_without_duplicates() {
    on_one_node(async |world| {
        let mut peer = world.connect(1).await;
        topic(world, "a", 1).await;
        produce(world, 0..1).await;
        exchange(&mut peer, "x", &[(FROM, "a")]).await.unwrap();
        produce(world, 1..2).await;
        world.env.sleep(seconds(8)).await;
        peer.queue("q").await;
        peer.bind("q", "x", "").await.unwrap();
        world.env.sleep(seconds(3)).await;
        let limit =
            [("x-max-length", Value::I32(2)), ("x-overflow", Value::text("reject-publish"))];
        peer.declare("short", false, limit.into()).await.unwrap();
        peer.bind("short", "x", "").await.unwrap();
        produce(world, 2..6).await;
        for expected in [["2", "3"], ["4", "5"]] {
            world.env.sleep(seconds(10)).await;
            assert_eq!(peer.drain("short").await, expected);
        }
        assert_eq!(peer.drain("q").await, ["1", "2", "3", "4", "5"]);
    });
}

#[test]
fn the_partitions_of_a_killed_node_are_taken_over() {
    run(Plan { seed: 5, is_cluster: true, ..Plan::default() }, async |world| {
        let mut peer = world.connect(1).await;
        topic(world, "a", 3).await;
        peer.queue("q").await;
        exchange(&mut peer, "x", &[(FROM, "a")]).await.unwrap();
        peer.bind("q", "x", "").await.unwrap();
        world.env.sleep(seconds(8)).await;
        produce(world, 0..15).await;
        world.hosts[1].kill();
        produce(world, 15..30).await;
        world.env.sleep(seconds(30)).await;
        assert_eq!(BTreeSet::from_iter(peer.drain("q").await).len(), 30);
    });
}

#[test]
fn the_records_of_an_encrypted_topic_wait_while_a_queue_would_store_them_in_clear() {
    run(Plan { default_key: Some(""), ..Plan::default() }, async |world| {
        let mut peer = world.connect(1).await;
        for name in ["a", "amqp.safe"] {
            crate::parking::create_topic(world, name, Some("k")).await;
        }
        exchange(&mut peer, "from-a", &[(FROM, "a")]).await.unwrap();
        for queue in ["safe", "clear"] {
            peer.queue(queue).await;
            peer.bind(queue, "from-a", "").await.unwrap();
        }
        produce(world, 0..2).await;
        world.env.sleep(seconds(15)).await;
        assert_eq!(peer.drain("clear").await, [""; 0]);
        let (routing_key, arguments) = Default::default();
        let unbind =
            Method::QueueUnbind { queue: "clear", exchange: "from-a", routing_key, arguments };
        peer.call(unbind).await.unwrap();
        world.env.sleep(seconds(15)).await;
        assert_eq!(peer.drain("safe").await, ["0", "1"]);
    });
}

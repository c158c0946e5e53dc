//! Three nodes act as one server, also when one of them is killed.

use std::collections::BTreeSet;
use std::time::Duration;

use amqp_codec::{Method, Properties, Table, Value, id};

use crate::peer::Peer;
use crate::world::{Plan, World, run, seconds};

const REPLY_TO: &str = "amq.rabbitmq.reply-to";

pub(crate) fn on_three_nodes(seed: u64, test: impl AsyncFnOnce(&World, [Peer; 3])) {
    run(Plan { seed, is_cluster: true, ..Plan::default() }, async |world| {
        test(world, [world.connect(1).await, world.connect(2).await, world.connect(3).await]).await;
    });
}

#[test]
fn requests_replies_and_broadcasts_cross_nodes() {
    on_three_nodes(1, async |_, [mut caller, mut worker, mut listener]| {
        worker.queue("rpc").await;
        worker.consume("rpc", 1).await.unwrap();
        listener.declare("own", true, Table::default()).await.unwrap();
        listener.bind("own", "amq.direct", "rpc").await.unwrap();
        listener.bind("rpc", "amq.direct", "rpc").await.unwrap();
        listener.consume("own", 0).await.unwrap();
        assert_eq!(caller.counts("own").await, Err(405));
        caller.consume_as(REPLY_TO, true, false).await.unwrap();
        let properties =
            Properties { reply_to: Some(REPLY_TO.as_bytes()), ..Properties::default() };
        caller.publish_with(("amq.direct", "rpc"), properties, "ping").await;
        let request = worker.next().await;
        worker
            .publish(str::from_utf8(request.properties().reply_to.unwrap()).unwrap(), &["pong"])
            .await;
        assert_eq!([caller.next().await.body, listener.next().await.body], ["pong", "ping"]);
        assert_eq!(caller.counts("rpc").await, Ok((0, 1)));
        assert_eq!(caller.consume_as("rpc", false, true).await, Err(403));
        let delete =
            Method::QueueDelete { queue: "rpc", if_unused: false, if_empty: false, no_wait: false };
        caller.call(delete).await.unwrap();
        assert_eq!(worker.next().await.id, id::BASIC_CANCEL);
    });
}

#[test]
fn a_full_exclusive_queue_rejects_messages_from_another_node() {
    on_three_nodes(3, async |world, [mut owner, mut publisher, _]| {
        let arguments =
            [("x-max-length", Value::I32(1)), ("x-overflow", Value::text("reject-publish"))];
        owner.declare("own", true, Table::from(arguments)).await.unwrap();
        assert_eq!(publisher.counts("own").await, Err(405));
        publisher.confirms().await;
        let began = world.env.now();
        for (body, expected) in [("a", id::BASIC_ACK), ("b", id::BASIC_NACK)] {
            publisher.publish("own", &[body]).await;
            assert_eq!(publisher.next().await.id, expected);
        }
        assert!(world.env.now() < began + seconds(5));
        assert_eq!(owner.drain("own").await, ["a"]);
    });
}

#[test]
fn a_message_is_not_confirmed_without_the_receipt_of_its_exclusive_queue() {
    on_three_nodes(5, async |world, [mut owner, mut publisher, _]| {
        let arguments =
            [("x-max-length", Value::I32(1)), ("x-overflow", Value::text("reject-publish"))];
        owner.declare("own", true, Table::from(arguments)).await.unwrap();
        assert_eq!(publisher.counts("own").await, Err(405));
        publisher.confirms().await;
        world.hosts[0].kill();
        publisher.publish("own", &["a"]).await;
        let began = world.env.now();
        let confirm = publisher.next_within(seconds(90)).await.unwrap().unwrap();
        assert_eq!(confirm.id, id::BASIC_NACK);
        assert!(world.env.now() < began + seconds(50), "the inbox has it");
    });
}

#[test]
fn a_dead_node_leaves_no_consumer_and_no_temporary_queue() {
    on_three_nodes(2, async |world, [mut victim, mut standby, mut observer]| {
        let single = Table::from([("x-single-active-consumer", Value::Bool(true))]);
        victim.declare("single", false, single).await.unwrap();
        victim.declare("own", true, Table::default()).await.unwrap();
        victim.auto_delete_queue("auto").await;
        for queue in ["single", "auto"] {
            victim.consume(queue, 0).await.unwrap();
        }
        standby.consume("single", 0).await.unwrap();
        observer.publish("single", &["a", "b"]).await;
        assert_eq!((victim.deliveries().await.len(), standby.deliveries().await.len()), (2, 0));
        world.hosts[0].kill();
        world.env.sleep(seconds(40)).await;
        assert_eq!(standby.deliveries().await, ["a", "b"]);
        assert_eq!([observer.counts("own").await, observer.counts("auto").await], [Err(404); 2]);
        assert_eq!(observer.counts("single").await, Ok((0, 1)));
    });
}

#[test]
fn an_acknowledgement_outlives_the_session_that_it_was_sent_in() {
    on_three_nodes(4, async |world, [_, mut consumer, mut publisher]| {
        let (queues, mut held) = (["a", "b", "c", "d", "e", "f", "g", "h"], Vec::new());
        for queue in queues {
            publisher.queue(queue).await;
            publisher.publish(queue, &["once"]).await;
            consumer.consume(queue, 0).await.unwrap();
            held.push(consumer.next().await);
        }
        for received in &held {
            consumer.ack(received).await;
        }
        world.hosts[0].kill();
        world.env.sleep(seconds(20)).await;
        assert_eq!(consumer.deliveries().await, [""; 0]);
        for queue in queues {
            assert_eq!(publisher.counts(queue).await, Ok((0, 1)));
        }
    });
}

/// Publishes one message at a time, and returns those that were confirmed.
async fn publish(world: &World, mut peer: Peer, name: usize) -> Vec<String> {
    let mut confirmed = Vec::new();
    peer.confirms().await;
    for number in 0..40 {
        let body = format!("{name}-{number}");
        peer.publish("work", &[&body]).await;
        let Ok(Some(confirm)) = peer.next_within(seconds(90)).await else { break };
        confirmed.extend((confirm.id == id::BASIC_ACK).then_some(body));
        world.env.sleep(Duration::from_millis(50)).await;
    }
    confirmed
}

/// Rejects what ends in 7, and returns the bodies that it has acknowledged.
async fn consume(mut peer: Peer) -> Vec<String> {
    let mut done = Vec::new();
    for queue in ["work", "dead"] {
        peer.consume(queue, 5).await.expect("a consumer");
    }
    while let Ok(Some(received)) = peer.next_within(seconds(20)).await {
        if received.body.ends_with('7') && received.death_reason().is_none() {
            peer.reject(&received, false).await;
        } else {
            peer.ack(&received).await;
            done.push(received.body);
        }
    }
    done
}

#[test]
fn every_confirmed_message_is_delivered_or_dead_lettered_whichever_node_is_killed() {
    for victim in 1..=3 {
        on_three_nodes(victim as u64, async |world, [mut a, b, c]| {
            a.queue("dead").await;
            a.bind("dead", "amq.fanout", "").await.unwrap();
            let arguments = Table::from([("x-dead-letter-exchange", Value::text("amq.fanout"))]);
            a.declare("work", false, arguments).await.unwrap();
            let [x, y, z] =
                [world.connect(1).await, world.connect(2).await, world.connect(3).await];
            let fault = async {
                world.env.sleep(seconds(1)).await;
                world.hosts[victim - 1].kill();
                world.env.sleep(seconds(15)).await;
                world.start(victim);
            };
            let (p1, p2, p3, c1, c2, c3, ()) = tokio::join!(
                biased;
                publish(world, a, 1), publish(world, b, 2), publish(world, c, 3),
                consume(x), consume(y), consume(z), fault
            );
            let (confirmed, done) =
                ([p1, p2, p3].concat(), BTreeSet::from_iter([c1, c2, c3].concat()));
            assert!(confirmed.len() >= 80, "the survivors confirmed only {}", confirmed.len());
            let lost: Vec<_> = confirmed.iter().filter(|body| !done.contains(*body)).collect();
            assert!(lost.is_empty(), "lost {lost:?}");
            world.env.sleep(seconds(1)).await;
            assert_eq!(world.connect(victim).await.counts("work").await, Ok((0, 0)));
        });
    }
}

//! Queues in topics and in memory behave alike.

use std::time::Duration;

use amqp_codec::{Method, Properties, Table, Value, id};
use client_core::{Admin, Header, Producer, ProducerConfig, ProducerRecord};

use crate::delivery::{bind_delayed, publish_delayed};
use crate::peer::Peer;
use crate::world::{World, on_one_node, seconds};

/// Runs a test with the queue `q` in a topic, and again with an exclusive one. The queue `dead` is
/// bound to `amq.fanout`.
pub(crate) fn with_both_kinds(arguments: &[(&str, Value)], test: impl AsyncFn(&World, &mut Peer)) {
    on_one_node(async |world| {
        for (vhost, exclusive) in [("/", false), ("other", true)] {
            let mut peer = world.log_in(1, "guest", "", vhost).await.expect("a connection");
            peer.queue("dead").await;
            peer.bind("dead", "amq.fanout", "").await.expect("a binding");
            let arguments = arguments.iter().map(|(name, it)| (name.to_string(), it.clone()));
            peer.declare("q", exclusive, Table(arguments.collect())).await.expect("a queue");
            test(world, &mut peer).await;
        }
    });
}

pub(crate) fn to_fanout() -> (&'static str, Value) {
    ("x-dead-letter-exchange", Value::text("amq.fanout"))
}

#[test]
fn prefetch_limits_deliveries_and_a_requeued_message_is_next() {
    with_both_kinds(&[], async |_, peer| {
        peer.publish("q", &["a", "b", "c", "d"]).await;
        peer.consume("q", 2).await.unwrap();
        let (a, b) = (peer.next().await, peer.next().await);
        assert_eq!((peer.deliveries().await.len(), peer.counts("q").await), (0, Ok((2, 1))));
        peer.reject(&a, true).await;
        let again = peer.next().await;
        assert_eq!((&*again.body, again.delivery()), ("a", (3, true)));
        peer.ack(&b).await;
        let c = peer.next().await;
        assert_eq!((&*c.body, c.delivery()), ("c", (4, false)));
        peer.cancel("q").await;
        let purged = peer.call(Method::QueuePurge { queue: "q", no_wait: false }).await.unwrap();
        assert_eq!(purged.method(), Method::QueuePurgeOk { messages: 1 });
        peer.ack(&b).await;
        assert_eq!(peer.counts("q").await, Err(406));
        assert_eq!(peer.drain("q").await, ["a", "c"]);
    });
}

#[test]
fn connections_messages_and_errors_are_counted() {
    on_one_node(async |world| {
        let mut peer = world.connect(1).await;
        assert_eq!(peer.counts("missing").await, Err(404));
        peer.queue("q").await;
        peer.publish("q", &["a", "b"]).await;
        peer.consume("q", 2).await.unwrap();
        let (a, _) = (peer.next().await, peer.next().await);
        peer.ack(&a).await;
        world.env.sleep(seconds(1)).await;
        let page = world.metrics();
        for row in metrics::table::rows().filter(|row| row.name.starts_with("ottla_amqp_")) {
            assert!(page.contains(&format!("\n# TYPE {} ", row.name)), "{} is missing", row.name);
        }
        for line in [
            "connections 1",
            "channels 1",
            "consumers 1",
            "queues{kind=\"stored\"} 1",
            "messages_total{event=\"published\"} 2",
            "messages_total{event=\"delivered\"} 2",
            "messages_total{event=\"acknowledged\"} 1",
            "errors_total{code=\"404\"} 1",
        ] {
            assert!(page.contains(&format!("\nottla_amqp_{line}\n")), "{line} is not in {page}");
        }
    });
}

#[test]
fn higher_priorities_come_first() {
    with_both_kinds(&[("x-max-priority", Value::U8(3))], async |_, peer| {
        for (body, priority) in
            [("none", None), ("two", Some(2)), ("nine", Some(9)), ("three", Some(3))]
        {
            peer.publish_with(("", "q"), Properties { priority, ..Default::default() }, body).await;
        }
        assert_eq!(peer.counts("q").await, Ok((4, 0)));
        peer.consume("q", 0).await.unwrap();
        assert_eq!(peer.deliveries().await, ["nine", "three", "two", "none"]);
    });
}

#[test]
fn rejected_and_expired_messages_are_dead_lettered() {
    with_both_kinds(&[to_fanout(), ("x-message-ttl", Value::I32(3_000))], async |world, peer| {
        peer.publish("q", &["rejected"]).await;
        let expiration = Properties { expiration: Some(b"1000"), ..Default::default() };
        peer.publish_with(("", "q"), expiration, "short").await;
        peer.publish("q", &["long"]).await;
        let (first, start) = (peer.get("q", false).await.unwrap(), world.env.now());
        peer.reject(&first, false).await;
        peer.consume("dead", 0).await.unwrap();
        for (body, reason, second) in
            [("rejected", "rejected", 0), ("short", "expired", 1), ("long", "expired", 3)]
        {
            let dead = peer.next().await;
            assert_eq!((&*dead.body, dead.death_reason()), (body, Some(Value::text(reason))));
            assert_eq!(dead.properties().expiration, None);
            assert_eq!((world.env.now() - start).as_secs_f64().round(), f64::from(second));
        }
        assert_eq!(peer.counts("q").await, Ok((0, 0)));
    });
}

#[test]
fn a_cycle_of_expiries_ends() {
    with_both_kinds(&[to_fanout(), ("x-message-ttl", Value::I32(100))], async |world, peer| {
        peer.bind("q", "amq.fanout", "").await.unwrap();
        peer.publish("q", &["a"]).await;
        world.env.sleep(seconds(3)).await;
        assert_eq!(
            (peer.counts("q").await, peer.drain("dead").await),
            (Ok((0, 0)), vec!["a".into()])
        );
    });
}

#[test]
fn a_full_queue_drops_its_head() {
    for limit in [("x-max-length", Value::I8(2)), ("x-max-length-bytes", Value::I8(5))] {
        with_both_kinds(&[to_fanout(), limit], async |world, peer| {
            peer.publish("q", &["aa", "bb", "cc", "dd"]).await;
            assert_eq!(peer.drain("q").await, ["cc", "dd"]);
            world.env.sleep(seconds(1)).await;
            let dead = peer.get("dead", true).await.unwrap();
            assert_eq!((&*dead.body, dead.death_reason()), ("aa", Some(Value::text("maxlen"))));
            assert_eq!(peer.drain("dead").await, ["bb"]);
        });
    }
}

#[test]
fn a_full_queue_drops_a_requeued_message() {
    with_both_kinds(&[to_fanout(), ("x-max-length", Value::I8(1))], async |_, peer| {
        peer.consume("q", 1).await.unwrap();
        peer.publish("q", &["a"]).await;
        let first = peer.next().await;
        peer.publish("q", &["b"]).await;
        assert_eq!(peer.counts("q").await, Ok((1, 1)));
        peer.reject(&first, true).await;
        assert_eq!(peer.deliveries().await, ["b"]);
        assert_eq!(peer.drain("dead").await, ["a"]);
    });
}

#[test]
fn an_auto_delete_queue_goes_before_its_requeued_messages_overflow() {
    for (exclusive, consumers) in [(false, 1), (false, 2), (true, 1), (true, 2)] {
        on_one_node(async |world| {
            let mut peer = world.log_in(1, "guest", "", "/").await.unwrap();
            peer.queue("dead").await;
            peer.bind("dead", "amq.fanout", "").await.unwrap();
            let arguments = [to_fanout(), ("x-max-length", Value::I8(1))]
                .map(|(name, it)| (name.to_owned(), it));
            peer.declare_as("auto", [false, exclusive, true], Table(arguments.into()))
                .await
                .unwrap();
            for consumer_tag in ["one", "two"].into_iter().take(consumers) {
                let consume = Method::BasicConsume {
                    queue: "auto",
                    consumer_tag,
                    no_local: false,
                    no_ack: false,
                    exclusive: false,
                    no_wait: false,
                    arguments: Table::default(),
                };
                peer.call(consume).await.unwrap();
            }
            for body in ["a", "b", "c"] {
                peer.publish("auto", &[body]).await;
                peer.next().await;
            }
            // The error closes the channel.
            assert_eq!(peer.counts("missing").await, Err(404));
            world.env.sleep(seconds(1)).await;
            assert_eq!(
                (peer.counts("auto").await, peer.counts("dead").await),
                (Err(404), Ok((0, 0)))
            );
        });
    }
}

#[test]
fn a_limit_in_bytes_covers_all_priorities() {
    let arguments = [("x-max-priority", Value::I8(2)), ("x-max-length-bytes", Value::I8(6))];
    with_both_kinds(&arguments, async |_, peer| {
        for (body, priority) in [("aa", 0), ("bb", 2), ("cc", 1), ("dd", 0)] {
            let properties = Properties { priority: Some(priority), ..Default::default() };
            peer.publish_with(("", "q"), properties, body).await;
        }
        assert_eq!(peer.drain("q").await, ["cc", "aa", "dd"]);
    });
}

#[test]
fn a_dead_letter_keeps_its_further_keys_unless_it_gets_a_new_one() {
    let keys = |key| Value::Array(vec![Value::text(key)]);
    let headers = Table::from([("CC", keys("seen")), ("BCC", keys("blind"))]).to_fields();
    let exchange = ("x-dead-letter-exchange", Value::text("amq.direct"));
    let new_key = ("x-dead-letter-routing-key", Value::text("new"));
    for (arguments, expected) in
        [(vec![exchange.clone()], [1, 1, 0]), (vec![exchange, new_key], [0, 0, 1])]
    {
        with_both_kinds(&arguments, async |world, peer| {
            peer.bind("q", "amq.topic", "#").await.unwrap();
            for name in ["seen", "blind", "new"] {
                peer.queue(name).await;
                peer.bind(name, "amq.direct", name).await.unwrap();
            }
            let properties = Properties { headers: Some(&headers), ..Default::default() };
            peer.publish_with(("amq.topic", "key"), properties, "a").await;
            let received = peer.get("q", false).await.unwrap();
            peer.reject(&received, false).await;
            world.env.sleep(seconds(1)).await;
            for (name, count) in ["seen", "blind", "new"].into_iter().zip(expected) {
                let dead = peer.get(name, true).await;
                let shown = dead.map(|it| ["CC", "BCC"].map(|name| it.properties().header(name)));
                assert_eq!(shown, (count == 1).then(|| [Some(keys("seen")), None]), "{name}");
            }
        });
    }
}

#[test]
fn a_full_queue_rejects_publishes() {
    for limit in [("x-max-length", Value::I8(1)), ("x-max-length-bytes", Value::I8(3))] {
        with_both_kinds(
            &[("x-overflow", Value::text("reject-publish")), limit],
            async |_, peer| {
                peer.confirms().await;
                peer.publish("q", &["aa", "bb"]).await;
                assert_eq!(
                    [peer.next().await.id, peer.next().await.id],
                    [id::BASIC_ACK, id::BASIC_NACK]
                );
                assert_eq!(peer.drain("q").await, ["aa"]);
                peer.publish("q", &["cc"]).await;
                assert_eq!(peer.next().await.id, id::BASIC_ACK);
            },
        );
    }
}

#[test]
fn a_delayed_exchange_holds_a_message_back() {
    with_both_kinds(&[], async |world, peer| {
        bind_delayed(peer).await;
        peer.consume("q", 0).await.unwrap();
        let start = world.env.now();
        publish_delayed(peer, 2_000, "late").await;
        peer.publish("q", &["now"]).await;
        assert_eq!([peer.next().await.body, peer.next().await.body], ["now", "late"]);
        assert!((Duration::from_millis(1_999)..seconds(3)).contains(&(world.env.now() - start)));
    });
}

#[test]
fn a_transaction_covers_publishes_and_acknowledgements() {
    with_both_kinds(&[], async |_, peer| {
        peer.call(Method::TxSelect).await.unwrap();
        peer.publish("q", &["rolled back"]).await;
        peer.call(Method::TxRollback).await.unwrap();
        peer.publish("q", &["a", "b"]).await;
        assert_eq!(peer.counts("q").await, Ok((0, 0)));
        peer.call(Method::TxCommit).await.unwrap();
        for end in [Method::TxCommit, Method::TxRollback] {
            let received = peer.get("q", false).await.unwrap();
            peer.ack(&received).await;
            peer.call(end).await.unwrap();
        }
        peer.call(Method::BasicRecover { requeue: true }).await.unwrap();
        assert_eq!(peer.drain("q").await, ["b"]);
    });
}

#[test]
fn an_unused_queue_expires() {
    with_both_kinds(&[("x-expires", Value::I32(2_000))], async |world, peer| {
        peer.consume("q", 0).await.unwrap();
        world.env.sleep(seconds(4)).await;
        peer.cancel("q").await;
        for _ in 0..3 {
            world.env.sleep(seconds(1)).await;
            assert!(peer.get("q", true).await.is_none());
        }
        world.env.sleep(seconds(3)).await;
        assert_eq!(peer.counts("q").await, Err(404));
    });
}

#[test]
fn a_consumer_that_never_acknowledges_keeps_its_message_until_the_timeout() {
    on_one_node(async |world| {
        let (mut slow, mut other) = (world.connect(1).await, world.connect(1).await);
        slow.queue("q").await;
        slow.publish("q", &["a"]).await;
        slow.consume("q", 1).await.unwrap();
        slow.next().await;
        other.consume("q", 1).await.unwrap();
        assert!(other.next_within(seconds(88)).await.unwrap().is_none());
        assert_eq!(slow.next_within(seconds(5)).await.unwrap_err(), 406);
        assert_eq!(other.next().await.delivery(), (1, true));
    });
}

#[test]
fn the_consumer_timeout_of_a_queue_replaces_that_of_the_node() {
    on_one_node(async |world| {
        for timeout in [10, 200] {
            let (mut slow, name) = (world.connect(1).await, format!("q{timeout}"));
            let arguments = [("x-consumer-timeout", Value::I64(timeout as i64 * 1_000))];
            slow.declare(&name, false, arguments.into()).await.unwrap();
            slow.publish(&name, &["a"]).await;
            slow.consume(&name, 1).await.unwrap();
            slow.next().await;
            assert!(slow.next_within(seconds(timeout - 2)).await.unwrap().is_none());
            assert_eq!(slow.next_within(seconds(5)).await.unwrap_err(), 406);
        }
    });
}

#[test]
fn a_poison_message_leaves_a_quorum_queue() {
    on_one_node(async |world| {
        let mut peer = world.connect(1).await;
        peer.queue("dead").await;
        peer.bind("dead", "amq.fanout", "").await.unwrap();
        let arguments = [
            to_fanout(),
            ("x-queue-type", Value::text("quorum")),
            ("x-delivery-limit", Value::I8(2)),
        ];
        peer.declare("q", false, arguments.into()).await.unwrap();
        peer.publish("q", &["poison"]).await;
        peer.consume("q", 1).await.unwrap();
        for count in [None, Some(Value::I64(1)), Some(Value::I64(2))] {
            let received = peer.next().await;
            assert_eq!(received.properties().header("x-delivery-count"), count);
            peer.reject(&received, true).await;
        }
        assert!(peer.deliveries().await.is_empty());
        let dead = peer.get("dead", true).await.unwrap();
        assert_eq!(dead.death_reason(), Some(Value::text("delivery_limit")));
    });
}

#[test]
fn a_queue_is_a_topic_for_kafka_clients_and_leaves_nothing_behind() {
    on_one_node(async |world| {
        let (mut peer, admin) = (world.connect(1).await, Admin::new(&world.kafka));
        // The second name collides with the first as a topic name.
        for name in ["a.b", "a_b"] {
            peer.queue(name).await;
        }
        let headers = vec![Header { key: "from".into(), value: Some("kafka".into()) }];
        let record = ProducerRecord {
            topic: "amqp.a.b".into(),
            value: Some("record".into()),
            headers,
            ..Default::default()
        };
        let producer = Producer::new(&world.kafka, ProducerConfig::default());
        producer.send(record).await.unwrap().settled().await.unwrap();
        let received = peer.get("a.b", true).await.unwrap();
        assert_eq!(
            (&*received.body, received.properties().header("from")),
            ("record", Some(Value::text("kafka")))
        );
        peer.publish("a_b", &["x"]).await;
        let delete =
            Method::QueueDelete { queue: "a_b", if_unused: false, if_empty: false, no_wait: false };
        assert_eq!(
            peer.call(delete).await.unwrap().method(),
            Method::QueueDeleteOk { messages: 1 }
        );
        let lift = ("deletion.protection".into(), client_core::ConfigChange::Set("false".into()));
        admin
            .alter_configs(client_core::TOPIC_RESOURCE, &"amqp.a.b".into(), vec![lift])
            .await
            .unwrap();
        admin.delete_topics(&["amqp.a.b".into()]).await.unwrap();
        world.env.sleep(seconds(30)).await;
        assert_eq!(peer.counts("a.b").await, Err(404));
        let groups = admin.list_config_resources(&[32]).await.unwrap();
        assert_eq!(groups.iter().map(|it| &*it.name).collect::<Vec<_>>(), ["dlq.amqp"]);
    });
}

#[test]
fn among_many_queues_only_the_one_whose_topic_is_gone_is_deleted() {
    on_one_node(async |world| {
        let mut peer = world.connect(1).await;
        for n in 0..202 {
            peer.queue(&format!("q{n}")).await;
        }
        world.env.sleep(seconds(20)).await;
        Admin::new(&world.kafka).delete_topics(&["amqp.q7".into()]).await.unwrap();
        world.env.sleep(seconds(20)).await;
        assert!(peer.counts("q8").await.is_ok());
        assert_eq!(peer.counts("q7").await, Err(404));
    });
}

#[test]
fn only_amqp_deletes_a_queue_with_consumers() {
    on_one_node(async |world| {
        let mut peer = world.log_in(1, "guest", "", "/").await.unwrap();
        peer.queue("q").await;
        peer.consume("q", 1).await.unwrap();
        world.env.sleep(seconds(2)).await;
        let mut results = Admin::new(&world.kafka).delete_topics(&["amqp.q".into()]).await.unwrap();
        let error = results.remove(0).1.unwrap_err();
        assert!(error.to_string().contains("AMQP consumers"), "{error}");
        let mut other = world.log_in(1, "guest", "", "/").await.unwrap();
        let delete =
            Method::QueueDelete { queue: "q", if_unused: false, if_empty: false, no_wait: false };
        assert_eq!(
            other.call(delete).await.unwrap().method(),
            Method::QueueDeleteOk { messages: 0 }
        );
    });
}

#[test]
fn a_restore_that_cannot_rewind_the_queue_leaves_the_records_in_the_trash() {
    on_one_node(async |world| {
        let mut peer = world.connect(1).await;
        let admin = Admin::new(&world.kafka);
        peer.queue("q").await;
        peer.publish("q", &["a", "b"]).await;
        peer.call(Method::QueuePurge { queue: "q", no_wait: false }).await.unwrap();
        peer.consume("q", 1).await.unwrap();
        world.env.sleep(seconds(1)).await;
        let removed = admin.list_removed_records(Some("amqp.q")).await.unwrap();
        let refusal = admin.restore_records(&removed[0].partitions).await.unwrap_err();
        assert!(refusal.to_string().contains("stop the consumers"), "{refusal}");

        peer.close().await;
        world.env.sleep(seconds(15)).await;
        let removed = admin.list_removed_records(Some("amqp.q")).await.unwrap();
        admin.restore_records(&removed[0].partitions).await.unwrap();
        world.env.sleep(seconds(1)).await;
        assert_eq!(world.connect(1).await.drain("q").await, ["a", "b"]);
    });
}

#[test]
fn the_purge_of_a_short_queue_goes_to_the_trash() {
    on_one_node(async |world| {
        let mut peer = world.connect(1).await;
        let admin = Admin::new(&world.kafka);
        peer.queue("q").await;
        for bodies in [["a", "b"], ["c", "d"]] {
            peer.publish("q", &bodies).await;
            let purged = peer.call(Method::QueuePurge { queue: "q", no_wait: false }).await;
            assert_eq!(purged.unwrap().method(), Method::QueuePurgeOk { messages: 2 });
            assert_eq!(peer.counts("q").await, Ok((0, 0)));
            world.env.sleep(seconds(60)).await;
        }
        let removed = admin.list_removed_records(Some("amqp.q")).await.unwrap();
        admin.restore_records(&removed[0].partitions).await.unwrap();
        world.env.sleep(seconds(1)).await;
        assert_eq!(peer.drain("q").await, ["a", "b", "c", "d"]);
    });
}

//! Errors, limits, damaged input and imported definitions.

use amqp_codec::{Method, Properties, RoutingKey, Table, Value, id, put_content, put_method};

use crate::peer::GONE;
use crate::world::{Plan, on_one_node, run, seconds};

#[test]
fn errors_have_rabbitmqs_codes() {
    on_one_node(async |world| {
        assert_eq!(world.log_in(1, "guest", "", "unknown").await.err(), Some(530));
        let (mut peer, mut other) = (world.connect(1).await, world.connect(1).await);
        peer.queue("q").await;
        other.declare("own", true, Table::default()).await.unwrap();
        let ttl = Table::from([("x-message-ttl", Value::I8(1))]);
        assert_eq!(peer.declare("q", false, ttl).await, Err(406));
        assert_eq!(peer.declare("amq.q", false, Table::default()).await, Err(403));
        assert_eq!(peer.consume("own", 0).await, Err(405));
        let invalid = Table::from([("x-message-ttl", Value::I8(-1))]);
        assert_eq!(peer.declare("own", false, invalid.clone()).await, Err(405));
        assert_eq!(other.declare("own", false, invalid).await, Err(405));
        other.bind("own", "amq.direct", "bound").await.unwrap();
        for (routing_key, error) in [("bound", Some(405)), ("unbound", None)] {
            let (queue, exchange, arguments) = ("own", "amq.direct", Table::default());
            let unbind =
                Method::QueueUnbind { queue, exchange, routing_key: routing_key.into(), arguments };
            assert_eq!(peer.call(unbind).await.err(), error);
        }
        assert_eq!(
            [peer.bind("q", "", "").await, peer.bind("q", "none", "").await],
            [Err(403), Err(404)]
        );
        let user_id = Properties { user_id: Some(b"admin"), ..Properties::default() };
        for (exchange, properties, body, code) in [
            ("none", Properties::default(), "", 404),
            ("", user_id, "", 406),
            ("", Properties::default(), &"x".repeat((2 << 20) + 1), 406),
        ] {
            peer.publish_with((exchange, "q"), properties, body).await;
            assert_eq!(peer.counts("q").await, Err(code));
        }
        let largest = "x".repeat(2 << 20);
        peer.publish("q", &[&largest]).await;
        assert!(peer.drain("q").await == [largest]);
        peer.confirms().await;
        peer.publish("none", &["lost"]).await;
        assert_eq!([peer.next().await.id, peer.next().await.id], [id::BASIC_RETURN, id::BASIC_ACK]);
        assert_eq!(peer.call(Method::ChannelFlow { active: false }).await.err(), Some(540));
        other.close().await;
        assert_eq!(world.connect(1).await.counts("own").await, Err(404));
    });
}

#[test]
fn a_server_that_cannot_start_tells_its_clients() {
    run(Plan { lacks_brokers: true, ..Plan::default() }, async |world| {
        assert_eq!(world.log_in(1, "guest", "", "/").await.err(), Some(541));
    });
}

#[test]
fn exclusive_queues_refuse_what_exceeds_their_memory() {
    on_one_node(async |world| {
        let mut peer = world.connect(1).await;
        peer.declare("q", true, Table::default()).await.unwrap();
        peer.confirms().await;
        for expected in [id::BASIC_ACK, id::BASIC_NACK] {
            peer.publish("q", &[&"x".repeat(400_000)]).await;
            assert_eq!(peer.next().await.id, expected);
        }
    });
}

#[test]
fn damaged_frames_end_only_their_own_connection() {
    let mut valid = Vec::new();
    let arguments = Table::from([("x-priority", Value::I8(1))]);
    let [no_local, no_ack, exclusive, no_wait, mandatory, immediate] = [false; 6];
    put_method(
        &mut valid,
        1,
        &Method::BasicConsume {
            queue: "q",
            consumer_tag: "",
            no_local,
            no_ack,
            exclusive,
            no_wait,
            arguments,
        },
    );
    put_method(
        &mut valid,
        1,
        &Method::BasicPublish { exchange: "", routing_key: "q".into(), mandatory, immediate },
    );
    put_content(&mut valid, 1, &Properties::default().to_bytes(), b"a body", 12);
    put_method(
        &mut valid,
        1,
        &Method::BasicNack { delivery_tag: 0, multiple: true, requeue: false },
    );
    on_one_node(async |world| {
        let (mut bystander, random) = (world.connect(1).await, world.env.random());
        bystander.queue("q").await;
        for _ in 0..60 {
            let (mut peer, mut bytes) = (world.connect(1).await, valid.clone());
            let at = random.below(bytes.len() as u64) as usize;
            bytes[at] = random.below(0x80) as u8;
            peer.write(&bytes).await;
            let ping = Method::BasicQos { prefetch_size: 0, prefetch_count: 0, global: false };
            // A length may have grown, so that the server waits for more.
            tokio::select! {
                biased;
                reply = peer.call(ping) => assert!(!matches!(reply, Err(GONE | 541)), "{bytes:?}"),
                () = world.env.sleep(seconds(1)) => {}
            }
        }
        world.env.sleep(seconds(1)).await;
        assert_eq!(bystander.counts("q").await.map(|(_, consumers)| consumers), Ok(0));
    });
}

#[test]
fn definitions_and_their_policies_are_imported() {
    let definitions = r#"{"vhosts":[{"name":"shop"}],
        "policies":[{"vhost":"shop","name":"p","pattern":"^short","definition":{"max-length":1}}],
        "exchanges":[{"vhost":"shop","name":"in","type":"topic"},{"vhost":"shop","name":"x","type":"x-random"}],
        "queues":[{"vhost":"shop","name":"short"}],
        "bindings":[{"vhost":"shop","source":"in","destination":"short","destination_type":"queue","routing_key":"a.*"}]}"#;
    run(Plan { definitions: Some(definitions), ..Plan::default() }, async |world| {
        let mut peer = world.log_in(1, "guest", "", "shop").await.unwrap();
        peer.queue("short too").await;
        peer.bind("short too", "in", "#").await.unwrap();
        for key in ["a.1", "a.2", "b"] {
            peer.publish_with(("in", key), Properties::default(), key).await;
        }
        assert_eq!([peer.drain("short").await, peer.drain("short too").await], [["a.2"], ["b"]]);
        assert_eq!(world.connect(1).await.counts("short").await, Err(404));
    });
}

#[test]
fn a_routing_key_may_have_any_bytes() {
    on_one_node(async |world| {
        let mut peer = world.connect(1).await;
        peer.queue("q").await;
        let exchange = "amq.direct";
        let bound = RoutingKey(b"a.\xff");
        let (no_wait, arguments) = Default::default();
        let bind =
            Method::QueueBind { queue: "q", exchange, routing_key: bound, no_wait, arguments };
        peer.call(bind).await.unwrap();
        peer.consume("q", 0).await.unwrap();
        for (routing_key, reply) in
            [(bound, id::BASIC_DELIVER), (RoutingKey(b"a.\xfe"), id::BASIC_RETURN)]
        {
            let mut out = Vec::new();
            let publish =
                Method::BasicPublish { exchange, routing_key, mandatory: true, immediate: false };
            put_method(&mut out, 1, &publish);
            put_content(&mut out, 1, &Properties::default().to_bytes(), b"body", 4_096);
            peer.write(&out).await;
            let received = peer.next().await;
            let (Method::BasicDeliver { routing_key: key, .. }
            | Method::BasicReturn { routing_key: key, .. }) = received.method()
            else {
                panic!("{received:?} has no routing key");
            };
            assert_eq!((received.id, key), (reply, routing_key));
        }
    });
}

//! Each tenant is a virtual host, whose queues are topics inside the tenant.

use amqp_codec::{Properties, Table, Value};
use client_core::{Admin, ConfigChange, Header, Producer, ProducerRecord, Str};

use crate::delivery::{bind_delayed, publish_delayed};
use crate::peer::Peer;
use crate::world::{Plan, World, run, seconds};

const REPLY_TO: &str = "amq.rabbitmq.reply-to";

async fn set(world: &World, tenant: &str, settings: &[(&str, &'static str)]) {
    let change = |(key, value): &(&str, &'static str)| {
        (config::tenant::setting_name(tenant, key).into(), ConfigChange::Set((*value).into()))
    };
    let (admin, changes) = (Admin::new(&world.kafka), settings.iter().map(change).collect());
    admin.alter_configs(4, &Str::new(), changes).await.expect("settings");
    world.env.sleep(seconds(1)).await;
}

/// Runs with a connection of the administrators of `acme` and `globex`.
pub(crate) fn with_tenants(test: impl AsyncFnOnce(&World, [Peer; 2])) {
    run(Plan { has_users: true, ..Plan::default() }, async |world| {
        world.log_in(1, "ann", "annann", "/").await.expect("a running server");
        for tenant in ["acme", "globex"] {
            set(world, tenant, &[("state", "active"), ("super.users", "User:admin")]).await;
        }
        let acme = world.log_in(1, "acme/admin", "pw", "/").await.expect("a connection");
        let globex = world.log_in(1, "globex/admin", "pw", "globex").await.expect("a connection");
        test(world, [acme, globex]).await;
    });
}

async fn topics(world: &World) -> Vec<Str> {
    let topics = Admin::new(&world.kafka).list_topics().await.expect("topics").into_iter();
    topics.filter_map(|topic| topic.name).filter(|name| !name.starts_with('_')).collect()
}

fn expiring_into(queue: &str) -> Table {
    Table::from([
        ("x-message-ttl", Value::I32(100)),
        ("x-dead-letter-exchange", Value::text("")),
        ("x-dead-letter-routing-key", Value::text(queue)),
    ])
}

#[test]
fn equal_names_stay_apart() {
    with_tenants(async |world, mut peers| {
        for (peer, body) in peers.iter_mut().zip(["of acme", "of globex"]) {
            peer.declare("q", false, [("x-max-priority", Value::I32(2))].into()).await.unwrap();
            peer.declare("own", true, Table::default()).await.unwrap();
            peer.declare("late", false, expiring_into("q")).await.unwrap();
            for queue in ["late", "own"] {
                peer.bind(queue, "amq.fanout", "").await.unwrap();
            }
            peer.publish_with(("amq.fanout", ""), Properties::default(), body).await;
        }
        world.env.sleep(seconds(10)).await;
        for (peer, body) in peers.iter_mut().zip(["of acme", "of globex"]) {
            assert_eq!([peer.drain("q").await, peer.drain("own").await], [[body], [body]]);
        }
        let names = topics(world).await;
        assert_eq!(names[..4], ["acme.amqp.late", "acme.amqp.q", "acme.dlq.amqp", "dlq.amqp"]);

        for vhost in ["other", "globex", "tenant:globex"] {
            assert_eq!(world.log_in(1, "acme/admin", "pw", vhost).await.err(), Some(530));
            assert_eq!(world.log_in(1, "ann", "annann", vhost).await.is_ok(), vhost == "other");
        }
        let mut without_acls = world.log_in(1, "acme/ann", "pw", "/").await.unwrap();
        assert_eq!(without_acls.counts("q").await, Err(403));
    });
}

#[test]
fn addresses_and_headers_of_another_tenant_reach_nothing() {
    with_tenants(async |world, [mut acme, mut globex]| {
        for peer in [&mut acme, &mut globex] {
            peer.queue("q").await;
            peer.declare("late", false, expiring_into("q")).await.unwrap();
        }
        acme.consume_as(REPLY_TO, true, false).await.unwrap();
        let properties = Properties { reply_to: Some(REPLY_TO.as_bytes()), ..Default::default() };
        acme.publish_with(("", "q"), properties, "ping").await;
        let request = acme.get("q", true).await.unwrap();
        let address = str::from_utf8(request.properties().reply_to.unwrap()).unwrap();
        globex.publish(address, &["of globex"]).await;
        world.env.sleep(seconds(1)).await;
        acme.publish(address, &["pong"]).await;
        assert_eq!(acme.deliveries().await, ["pong"]);

        // What a Kafka client of globex can write to its transit topic.
        let producer = Producer::new(&world.kafka, client_core::ProducerConfig::default());
        for source in ["acme.amqp.late", "amqp.late"] {
            let key = wire::queue::header::TOPIC.into();
            let record = ProducerRecord {
                topic: "globex.dlq.amqp".into(),
                value: Some(source.into()),
                headers: vec![Header { key, value: Some(source.into()) }],
                ..Default::default()
            };
            producer.send(record).await.unwrap().settled().await.unwrap();
        }
        world.env.sleep(seconds(10)).await;
        assert_eq!([acme.counts("q").await, globex.counts("q").await], [Ok((0, 0)), Ok((1, 0))]);
    });
}

#[test]
fn the_limits_of_a_tenant_apply() {
    with_tenants(async |world, [mut acme, mut globex]| {
        let limits = [("max.topics", "1"), ("max.retention.ms", "99000")];
        set(world, "acme", &[&limits[..], &[("max.message.bytes", "1000")]].concat()).await;
        acme.queue("q").await;
        assert_eq!(acme.declare("second", false, Table::default()).await, Err(406));
        acme.publish("q", &["fits", &"x".repeat(2_000)]).await;
        assert_eq!(acme.next_within(seconds(5)).await.unwrap_err(), 406);

        let padding = Value::text(&"x".repeat(100_000));
        for number in 0..=21 {
            let arguments = Table::from([("padding", padding.clone())]);
            let declared = acme.declare(&format!("own{number}"), true, arguments).await;
            assert_eq!(declared, if number < 21 { Ok(()) } else { Err(406) });
        }
        globex.queue("q").await;
    });
}

#[test]
fn a_deleted_tenant_leaves_nothing() {
    with_tenants(async |world, [mut acme, mut globex]| {
        let declare = |passive| amqp_codec::Method::ExchangeDeclare {
            exchange: "events",
            kind: "topic",
            passive,
            durable: true,
            auto_delete: false,
            internal: false,
            no_wait: false,
            arguments: Table::default(),
        };
        for peer in [&mut acme, &mut globex] {
            peer.call(declare(false)).await.unwrap();
        }
        acme.declare("late", false, expiring_into("q")).await.unwrap();
        set(world, "acme", &[("state", "deleted")]).await;
        assert_eq!(acme.next_within(seconds(10)).await.unwrap_err(), 320);
        let own = ["acme.amqp.late".into(), "acme.dlq.amqp".into()];
        Admin::new(&world.kafka).delete_topics(&own).await.unwrap();
        world.env.sleep(seconds(40)).await;
        assert_eq!(topics(world).await, ["dlq.amqp"]);
        set(world, "acme", &[("state", "active"), ("super.users", "User:admin")]).await;
        let mut acme = world.log_in(1, "acme/admin", "pw", "/").await.unwrap();
        assert_eq!(acme.call(declare(true)).await.err(), Some(404));
        assert!(globex.call(declare(true)).await.is_ok());
    });
}

#[test]
fn delayed_messages_wait_inside_their_tenant() {
    with_tenants(async |world, mut peers| {
        for (peer, body) in peers.iter_mut().zip(["of acme", "of globex"]) {
            peer.queue("q").await;
            bind_delayed(peer).await;
            publish_delayed(peer, 1_000, body).await;
        }
        world.env.sleep(seconds(5)).await;
        for (peer, body) in peers.iter_mut().zip(["of acme", "of globex"]) {
            assert_eq!(peer.drain("q").await, [body]);
        }
        assert_eq!(topics(world).await[0], "acme._ottla_amqp_delayed");
    });
}

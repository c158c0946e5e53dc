//! A limit that no user has set parks a message, and takes no healthy message with it.

use std::collections::BTreeSet;

use amqp_codec::{Method, Properties, Table, Value, id};
use client_core::{Admin, NewTopic, Str, TOPIC_RESOURCE};
use config::ENCRYPTION_KEY;
use queue_admin::Redrive;
use wire::acl::{ALL, READ, TOPIC};

use crate::access::{allow, revoke};
use crate::bridge::exchange;
use crate::delivery::{dropped, holds_one, quorum, reject_one};
use crate::peer::Peer;
use crate::world::{Plan, World, on_one_node, run, seconds};

/// The number from which the health check raises `DeadLetters`.
async fn parked(world: &World, group: &'static str) -> i64 {
    let admin = Admin::new(&world.kafka);
    let counts = queue_admin::count_dead_letters(&admin, [group.into()].into()).await;
    let own = counts.expect("counts").into_iter().find(|(name, _)| name == group);
    own.and_then(|(_, count)| count).expect("a count")
}

async fn redrive(world: &World, group: &str) -> u64 {
    let admin = Admin::new(&world.kafka);
    let queue = queue_admin::describe(&admin, group).await.expect("a queue");
    let plan = Redrive::plan(&admin, &queue, None).await.expect("a plan");
    plan.execute(&admin).await.expect("a redrive")
}

async fn dead_letter_topics(world: &World) -> Vec<Str> {
    let topics = Admin::new(&world.kafka).list_topics().await.expect("topics").into_iter();
    topics.filter_map(|it| it.name).filter(|name| name.contains("dlq.amqp.")).collect()
}

/// Restarts a worker that crashes on `poison`, until `q` is empty. Returns what it has acknowledged,
/// and the number of its crashes.
async fn work_off(world: &World, login: (&str, &str)) -> (BTreeSet<String>, usize) {
    let mut done = BTreeSet::new();
    for crashes in 0..100 {
        let mut worker = world.log_in(1, login.0, login.1, "/").await.expect("a connection");
        worker.consume("q", 10).await.expect("a consumer");
        loop {
            let next = worker.next_within(seconds(5)).await.expect("an open channel");
            let Some(received) = next else { return (done, crashes) };
            if received.body == "poison" {
                // All that the prefetch allows arrives before the crash.
                worker.deliveries().await;
                break;
            }
            worker.ack(&received).await;
            done.insert(received.body);
        }
    }
    panic!("the poison message never leaves");
}

const GUEST: (&str, &str) = ("guest", "guest");

#[test]
fn a_poison_message_is_parked_and_those_prefetched_with_it_survive() {
    on_one_node(async |world| {
        let mut peer = world.connect(1).await;
        peer.declare("q", false, [quorum()].into()).await.unwrap();
        peer.publish("q", &["poison", "a", "b", "c"]).await;
        assert_eq!(peer.counts("q").await, Ok((4, 0)));
        assert_eq!((parked(world, "amqp.q").await, dead_letter_topics(world).await), (0, vec![]));
        let (done, crashes) = work_off(world, GUEST).await;
        assert_eq!((Vec::from_iter(done).concat(), crashes), ("abc".to_owned(), 21));
        assert_eq!((parked(world, "amqp.q").await, dropped(world)), (1, vec![]));
        assert_eq!(redrive(world, "amqp.q").await, 1);
        assert_eq!(parked(world, "amqp.q").await, 0);
        assert_eq!(peer.drain("q").await, ["poison"]);
        let delete =
            Method::QueueDelete { queue: "q", if_unused: false, if_empty: false, no_wait: false };
        peer.call(delete).await.unwrap();
        world.env.sleep(seconds(1)).await;
        assert_eq!(dead_letter_topics(world).await, Vec::<Str>::new());
    });
}

#[test]
fn an_explicit_delivery_limit_drops_only_the_poison_message() {
    on_one_node(async |world| {
        let mut peer = world.connect(1).await;
        let limit = ("x-delivery-limit", Value::I8(3));
        peer.declare("q", false, [quorum(), limit].into()).await.unwrap();
        peer.publish("q", &["poison", "a", "b"]).await;
        let (done, crashes) = work_off(world, GUEST).await;
        assert_eq!((done.len(), crashes, parked(world, "amqp.q").await), (2, 4, 0));
    });
}

#[test]
fn a_tenants_message_is_parked_inside_the_tenant() {
    crate::tenants::with_tenants(async |world, [mut acme, _]| {
        acme.declare("q", false, [quorum()].into()).await.unwrap();
        acme.publish("q", &["poison"]).await;
        work_off(world, ("acme/admin", "pw")).await;
        assert_eq!(dead_letter_topics(world).await, ["acme.dlq.amqp.q"]);
    });
}

async fn bind_dead(peer: &mut Peer) {
    exchange(peer, "later", &[]).await.expect("an exchange");
    peer.queue("dead").await;
    peer.bind("dead", "later", "").await.expect("a binding");
}

fn to_later() -> (&'static str, Value) {
    ("x-dead-letter-exchange", Value::text("later"))
}

#[test]
fn a_dead_letter_reaches_an_exchange_that_is_declared_soon_after() {
    on_one_node(async |world| {
        let mut peer = world.connect(1).await;
        peer.declare("q", false, [to_later()].into()).await.unwrap();
        reject_one(world, &mut peer, "q", "early").await;
        world.env.sleep(seconds(60)).await;
        bind_dead(&mut peer).await;
        world.env.sleep(seconds(70)).await;
        assert_eq!(peer.drain("dead").await, ["early"]);
    });
}

#[test]
fn a_dead_letter_without_a_target_is_parked_and_expires_again_after_a_redrive() {
    on_one_node(async |world| {
        let mut peer = world.connect(1).await;
        let priorities = ("x-max-priority", Value::I8(3));
        peer.declare("q", false, [to_later(), priorities].into()).await.unwrap();
        let properties =
            Properties { expiration: Some(b"100"), priority: Some(2), ..Properties::default() };
        peer.publish_with(("", "q"), properties, "expired").await;
        world.env.sleep(seconds(300)).await;
        assert_eq!((parked(world, "amqp.q").await, dropped(world)), (1, vec![]));
        bind_dead(&mut peer).await;
        redrive(world, "amqp.q").await;
        world.env.sleep(seconds(5)).await;
        assert_eq!(peer.drain("dead").await, ["expired"]);
    });
}

#[test]
fn the_strategy_only_decides_when_a_dead_letter_for_a_full_target_is_parked() {
    on_one_node(async |world| {
        let mut peer = world.connect(1).await;
        exchange(&mut peer, "later", &[]).await.unwrap();
        peer.declare("full", false, holds_one().into()).await.unwrap();
        peer.bind("full", "later", "").await.unwrap();
        peer.publish("full", &["fills it"]).await;
        peer.declare("default", false, [to_later()].into()).await.unwrap();
        for name in ["at-most-once", "at-least-once"] {
            let strategy = ("x-dead-letter-strategy", Value::text(name));
            peer.declare(name, false, [to_later(), strategy].into()).await.unwrap();
        }
        for queue in ["at-most-once", "default", "at-least-once"] {
            reject_one(world, &mut peer, queue, queue).await;
        }
        for (pause, expected) in [(1, [1, 0, 0]), (600, [1, 1, 0])] {
            world.env.sleep(seconds(pause)).await;
            let mut counts = Vec::new();
            for group in ["amqp.at-most-once", "amqp.default", "amqp.at-least-once"] {
                counts.push(parked(world, group).await);
            }
            assert_eq!((counts, dropped(world)), (expected.to_vec(), vec![]));
        }
    });
}

pub(crate) async fn create_topic(world: &World, name: &'static str, key: Option<&'static str>) {
    let configs = Vec::from_iter(key.map(|key| (ENCRYPTION_KEY.into(), key.into())));
    let topic = NewTopic { name: name.into(), configs, ..NewTopic::default() };
    Admin::new(&world.kafka).create_topic_within_limits(topic, &[]).await.expect("a topic");
    world.env.sleep(seconds(1)).await;
}

async fn key_of(world: &World, topic: &'static str) -> Option<Str> {
    let described =
        Admin::new(&world.kafka).describe_configs(TOPIC_RESOURCE, &[topic.into()]).await;
    let (_, entries) = described.expect("a response").pop().expect("a result");
    entries.expect("a topic").into_iter().find(|it| it.name == ENCRYPTION_KEY)?.value
}

fn is_in_clear_on_disk(world: &World, directory: &str, text: &str) -> bool {
    let files = world.hosts[0].disk().files();
    let directory = format!("/data/{directory}");
    let entries = files.read_dir(&directory).expect("a partition");
    entries.into_iter().filter(|it| !it.is_dir).any(|file| {
        let bytes = files.read(format!("{directory}/{}", file.name)).expect("a file");
        bytes.windows(text.len()).any(|it| it == text.as_bytes())
    })
}

#[test]
fn a_dead_letter_of_an_encrypted_queue_is_parked_with_its_key_instead_of_waiting_in_clear() {
    run(Plan { default_key: Some(""), ..Plan::default() }, async |world| {
        let mut peer = world.connect(1).await;
        create_topic(world, "amqp.q", Some("k")).await;
        let endless = ("x-dead-letter-strategy", Value::text("at-least-once"));
        create_topic(world, "amqp.endless", Some("k")).await;
        peer.declare("endless", false, [to_later(), endless].into()).await.unwrap();
        for queue in ["q", "plain"] {
            peer.declare(queue, false, [to_later()].into()).await.unwrap();
        }
        for (queue, body) in [("q", "secret"), ("endless", "secret"), ("plain", "public")] {
            reject_one(world, &mut peer, queue, body).await;
        }
        world.env.sleep(seconds(10)).await;
        assert!(is_in_clear_on_disk(world, "_ottla_amqp_delayed-0", "public"));
        assert!(!is_in_clear_on_disk(world, "_ottla_amqp_delayed-0", "secret"));
        assert!(!is_in_clear_on_disk(world, "dlq.amqp.q-0", "secret"));
        assert_eq!(key_of(world, "dlq.amqp.q").await.as_deref(), Some("k"));
        for (group, expected) in [("amqp.q", 1), ("amqp.endless", 1), ("amqp.plain", 0)] {
            assert_eq!(parked(world, group).await, expected, "{group}");
        }
        assert_eq!(redrive(world, "amqp.q").await, 1);
        assert_eq!(peer.drain("q").await, ["secret"]);
    });
}

#[test]
fn a_dead_letter_is_retried_if_all_topics_are_encrypted() {
    run(Plan { default_key: Some("k"), ..Plan::default() }, async |world| {
        let mut peer = world.connect(1).await;
        peer.declare("q", false, [to_later()].into()).await.unwrap();
        reject_one(world, &mut peer, "q", "secret").await;
        world.env.sleep(seconds(10)).await;
        bind_dead(&mut peer).await;
        world.env.sleep(seconds(30)).await;
        assert_eq!(peer.drain("dead").await, ["secret"]);
        assert!(!is_in_clear_on_disk(world, "_ottla_amqp_delayed-0", "secret"));
    });
}

#[test]
fn a_message_of_an_encrypted_queue_is_not_parked_in_a_topic_without_a_key() {
    run(Plan { default_key: Some(""), ..Plan::default() }, async |world| {
        let mut peer = world.connect(1).await;
        create_topic(world, "amqp.q", Some("k")).await;
        create_topic(world, "dlq.amqp.q", None).await;
        peer.declare("q", false, [to_later()].into()).await.unwrap();
        reject_one(world, &mut peer, "q", "secret").await;
        world.env.sleep(seconds(300)).await;
        assert!(!is_in_clear_on_disk(world, "dlq.amqp.q-0", "secret"));
        assert_eq!(peer.drain("q").await, ["secret"]);
    });
}

#[test]
fn a_dead_letter_that_could_only_return_to_its_queue_is_parked() {
    on_one_node(async |world| {
        let mut peer = world.connect(1).await;
        let arguments =
            [("x-dead-letter-exchange", Value::text("")), ("x-message-ttl", Value::I32(100))];
        peer.declare("q", false, Table::from(arguments)).await.unwrap();
        peer.publish("q", &["a"]).await;
        world.env.sleep(seconds(5)).await;
        assert_eq!((parked(world, "amqp.q").await, dropped(world)), (1, vec![]));
    });
}

#[test]
fn a_held_message_for_the_default_exchange_is_parked_at_its_queue() {
    run(Plan { has_users: true, ..Plan::default() }, async |world| {
        let mut ann = world.log_in(1, "ann", "annann", "/").await.unwrap();
        let mut bob = world.log_in(1, "bob", "bobbob", "/").await.unwrap();
        allow(world, "ann", ALL, TOPIC, "amqp.").await;
        allow(world, "bob", ALL, TOPIC, "amqp.source").await;
        allow(world, "bob", ALL, TOPIC, "amqp.amq.default").await;
        ann.queue("q").await;
        exchange(&mut bob, "source", &[("alternate-exchange", "")]).await.unwrap();
        revoke(world, "amqp.source").await;
        world.env.sleep(seconds(10)).await;
        ann.confirms().await;
        ann.publish_with(("source", "q"), Properties::default(), "held").await;
        assert_eq!(ann.next().await.id, id::BASIC_ACK);
        allow(world, "bob", ALL, TOPIC, "amqp.source").await;
        world.env.sleep(seconds(60)).await;
        assert_eq!((ann.counts("q").await, dropped(world)), (Ok((0, 0)), vec![]));
        assert_eq!(redrive(world, "amqp.q").await, 1);
        assert_eq!(ann.counts("q").await, Ok((1, 0)));
    });
}

#[test]
fn parked_messages_are_readable_only_with_their_queue() {
    run(Plan { has_users: true, ..Plan::default() }, async |world| {
        world.log_in(1, "bob", "bobbob", "/").await.unwrap();
        allow(world, "bob", ALL, TOPIC, "dlq.").await;
        allow(world, "bob", ALL, TOPIC, "amqp.own").await;
        let bob = world.kafka_client_of("bob");
        for (topic, expected) in [("dlq.amqp.own", true), ("dlq.amqp.q", false), ("dlq.jobs", true)]
        {
            let operations = bob.topic_operations(&[topic].into()).await.unwrap();
            assert_eq!(
                operations.values().any(|bits| bits & (1 << READ) != 0),
                expected,
                "{topic}"
            );
        }
    });
}

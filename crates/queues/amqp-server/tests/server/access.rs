//! Clients are the brokers' users, with their ACLs.

use amqp_codec::{Method, Properties, Table, Value, id};
use wire::Str;
use wire::messages::create_acls_request::AclCreation;
use wire::messages::delete_acls_request::DeleteAclsFilter;
use wire::messages::{CreateAclsRequest, DeleteAclsRequest};

use crate::bridge::exchange;
use crate::peer::Peer;
use crate::world::{Plan, World, run, seconds};

const TOPIC: i8 = 2;
const GROUP: i8 = 3;
const ALL: i8 = 2;
const READ: i8 = 3;
const WRITE: i8 = 4;

async fn allow(world: &World, user: &str, operation: i8, resource_type: i8, prefix: &'static str) {
    let creation = AclCreation {
        resource_type,
        resource_name: prefix.into(),
        resource_pattern_type: 4,
        principal: format!("User:{user}").into(),
        host: Str::from("*"),
        operation,
        permission_type: 3,
        ..AclCreation::default()
    };
    let request = CreateAclsRequest { creations: vec![creation], ..Default::default() };
    assert_eq!(world.kafka.call(&request).await.expect("a response").results[0].error_code, 0);
    world.env.sleep(seconds(1)).await;
}

#[test]
fn each_operation_needs_its_acl() {
    run(Plan { has_users: true, ..Plan::default() }, async |world| {
        assert_eq!(world.log_in(1, "ann", "wrong", "/").await.err(), Some(403));
        let mut ann = world.log_in(1, "ann", "annann", "/").await.unwrap();
        let mut bob = world.log_in(1, "bob", "bobbob", "/").await.unwrap();
        assert_eq!(ann.declare("q", true, Table::default()).await, Err(403));
        allow(world, "ann", ALL, TOPIC, "amqp.q").await;
        ann.queue("q").await;
        // Dead letters are written with the node's permissions, so the declaration is checked.
        let to_others = Table::from([("x-dead-letter-exchange", Value::text(""))]);
        assert_eq!(ann.declare("q2", false, to_others).await, Err(403));
        assert_eq!(ann.bind("q", "amq.topic", "#").await, Err(403));
        for prefix in ["amqp.amq.default", "amqp.q"] {
            bob.publish("q", &["denied"]).await;
            assert_eq!(bob.next_within(seconds(5)).await.unwrap_err(), 403);
            allow(world, "bob", WRITE, TOPIC, prefix).await;
        }
        bob.publish("q", &["allowed"]).await;
        assert_eq!(bob.consume("q", 0).await, Err(403));
        assert_eq!(
            bob.call(Method::QueuePurge { queue: "q", no_wait: false }).await.err(),
            Some(403)
        );
        let delete =
            Method::QueueDelete { queue: "q", if_unused: false, if_empty: false, no_wait: false };
        assert_eq!(bob.call(delete).await.err(), Some(403));
        assert_eq!(ann.call(Method::BasicGet { queue: "q", no_ack: true }).await.err(), Some(403));
        allow(world, "ann", READ, GROUP, "amqp.q").await;
        assert_eq!(ann.drain("q").await, ["allowed"]);
        let mut elsewhere = world.log_in(1, "ann", "annann", "other").await.unwrap();
        assert_eq!(elsewhere.declare("q", false, Table::default()).await, Err(403));
    });
}

#[test]
fn write_on_an_exchange_reaches_its_bound_queues_and_no_others() {
    run(Plan { has_users: true, ..Plan::default() }, async |world| {
        let mut ann = world.log_in(1, "ann", "annann", "/").await.unwrap();
        let mut bob = world.log_in(1, "bob", "bobbob", "/").await.unwrap();
        allow(world, "ann", ALL, TOPIC, "amqp.ann").await;
        allow(world, "bob", ALL, TOPIC, "amqp.").await;
        exchange(&mut ann, "ann.events", &[]).await.unwrap();
        exchange(&mut bob, "ann.detour", &[("alternate-exchange", "")]).await.unwrap();
        ann.queue("ann.q").await;
        bob.queue("bob.q").await;
        bob.declare("bob.own", true, Table::default()).await.unwrap();
        bob.bind("bob.q", "ann.events", "").await.unwrap();
        ann.confirms().await;
        for address in [("ann.events", ""), ("", "ann.q")] {
            ann.publish_with(address, Properties::default(), "allowed").await;
            assert_eq!(ann.next().await.id, id::BASIC_ACK);
        }
        let copy = Table::from([("CC", Value::Array(vec![Value::text("bob.q")]))]).to_fields();
        for (address, headers) in [
            (("", "bob.q"), None),
            (("", "bob.own"), None),
            (("", "missing"), None),
            (("ann.detour", "bob.q"), None),
            (("", "ann.q"), Some(&*copy)),
        ] {
            ann.publish_with(address, Properties { headers, ..Default::default() }, "denied").await;
            assert_eq!(ann.next_within(seconds(5)).await.unwrap_err(), 403, "{address:?}");
        }
        assert_eq!([bob.counts("ann.q").await, bob.counts("bob.q").await], [Ok((1, 0)); 2]);
    });
}

#[test]
fn a_new_secret_must_be_that_of_the_same_user() {
    run(Plan { has_users: true, ..Plan::default() }, async |world| {
        let mut ann = world.log_in(1, "ann", "annann", "/").await.unwrap();
        for (secret, reply) in
            [(b"annann", Ok(id::CONNECTION_UPDATE_SECRET_OK)), (b"bobbob", Err(530))]
        {
            let update = Method::ConnectionUpdateSecret { secret, reason: "" };
            assert_eq!(ann.call(update).await.map(|it| it.id), reply);
        }
    });
}

async fn revoke(world: &World, prefix: &'static str) {
    const ANY: i8 = 1;
    let filter = DeleteAclsFilter {
        resource_type_filter: TOPIC,
        resource_name_filter: Some(prefix.into()),
        pattern_type_filter: ANY,
        principal_filter: None,
        host_filter: None,
        operation: ANY,
        permission_type: ANY,
        ..DeleteAclsFilter::default()
    };
    let request = DeleteAclsRequest { filters: vec![filter], ..Default::default() };
    world.kafka.call(&request).await.expect("a response");
}

/// Whether a message reaches `bob.q`, once changed ACLs apply.
async fn is_routed(world: &World, ann: &mut Peer) -> bool {
    world.env.sleep(seconds(10)).await;
    ann.publish_with(("events", ""), Properties::default(), "event").await;
    let first = ann.next().await.id;
    let is_returned = first == id::BASIC_RETURN;
    assert_eq!(if is_returned { ann.next().await.id } else { first }, id::BASIC_ACK);
    let has_arrived = !ann.drain("bob.q").await.is_empty();
    assert_ne!(has_arrived, is_returned);
    assert_eq!(world.suspended().join(" "), if has_arrived { "" } else { "amqp.events" });
    has_arrived
}

#[test]
fn a_binding_is_suspended_while_its_owner_may_read_only_its_destination() {
    run(Plan { has_users: true, ..Plan::default() }, async |world| {
        let mut ann = world.log_in(1, "ann", "annann", "/").await.unwrap();
        let mut bob = world.log_in(1, "bob", "bobbob", "/").await.unwrap();
        allow(world, "ann", ALL, TOPIC, "amqp.").await;
        allow(world, "ann", READ, GROUP, "amqp.").await;
        allow(world, "bob", ALL, TOPIC, "amqp.bob").await;
        allow(world, "bob", READ, TOPIC, "amqp.events").await;
        exchange(&mut ann, "events", &[]).await.unwrap();
        bob.queue("bob.q").await;
        bob.bind("bob.q", "events", "").await.unwrap();
        ann.confirms().await;
        assert!(is_routed(world, &mut ann).await);
        revoke(world, "amqp.events").await;
        assert!(!is_routed(world, &mut ann).await);
        allow(world, "bob", READ, TOPIC, "amqp.events").await;
        assert!(is_routed(world, &mut ann).await);
        revoke(world, "amqp.events").await;
        revoke(world, "amqp.bob").await;
        assert!(is_routed(world, &mut ann).await);
        allow(world, "bob", READ, TOPIC, "amqp.bob").await;
        assert!(!is_routed(world, &mut ann).await);
        ann.bind("bob.q", "events", "").await.unwrap();
        assert!(is_routed(world, &mut ann).await);
    });
}

//! Clients are the brokers' users, with their ACLs.

use amqp_codec::{Method, Properties, Table, Value, id};
use amqp_server::RouteSelection;
use security::{OwnedKind, Owner, Ownership};
use wire::Str;
use wire::acl::{ALL, GROUP, READ, TOPIC, WRITE};
use wire::messages::create_acls_request::AclCreation;
use wire::messages::delete_acls_request::DeleteAclsFilter;
use wire::messages::{CreateAclsRequest, DeleteAclsRequest};

use crate::bridge::exchange;
use crate::peer::Peer;
use crate::world::{Plan, World, run, seconds};

pub(crate) async fn allow(
    world: &World,
    user: &str,
    operation: i8,
    resource_type: i8,
    prefix: &'static str,
) {
    let creation = AclCreation {
        resource_type,
        resource_name: prefix.into(),
        resource_pattern_type: if prefix == "kafka-cluster" { 3 } else { 4 },
        principal: if user.contains(':') {
            Str::copy_from(user)
        } else {
            format!("User:{user}").into()
        },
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

pub(crate) async fn revoke(world: &World, prefix: &'static str) {
    use wire::acl::ANY;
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

const ROUTES: [OwnedKind; 3] =
    [OwnedKind::Binding, OwnedKind::AlternateExchange, OwnedKind::DeadLetterExchange];

/// Declares a route of this kind from `source` to the queue `sink.q`.
async fn declare_route(peer: &mut Peer, kind: OwnedKind) {
    match kind {
        OwnedKind::Binding => peer.bind("sink.q", "source", "").await.expect("it is allowed"),
        OwnedKind::AlternateExchange => {
            exchange(peer, "source", &[("alternate-exchange", "sink.x")])
                .await
                .expect("it is allowed");
        }
        _ => {
            let arguments = [
                ("x-dead-letter-exchange", Value::text("sink.x")),
                ("x-message-ttl", Value::I32(1)),
            ];
            peer.declare("source", false, arguments.into()).await.expect("it is allowed");
        }
    }
}

/// Returns ann, who may do everything, and bob, who owns a route of this kind.
async fn with_route(world: &World, kind: OwnedKind) -> (Peer, Peer) {
    let mut ann = world.log_in(1, "ann", "annann", "/").await.expect("it is allowed");
    let mut bob = world.log_in(1, "bob", "bobbob", "/").await.expect("it is allowed");
    allow(world, "ann", ALL, TOPIC, "amqp.").await;
    allow(world, "ann", READ, GROUP, "amqp.").await;
    allow(world, "bob", ALL, TOPIC, "amqp.source").await;
    allow(world, "bob", ALL, TOPIC, "amqp.sink").await;
    ann.queue("sink.q").await;
    exchange(&mut ann, "sink.x", &[]).await.expect("it is allowed");
    ann.bind("sink.q", "sink.x", "#").await.expect("it is allowed");
    if kind == OwnedKind::Binding {
        exchange(&mut ann, "source", &[]).await.expect("it is allowed");
    }
    declare_route(&mut bob, kind).await;
    ann.confirms().await;
    (ann, bob)
}

/// Publishes once changed ACLs apply, and returns all that `sink.q` has got soon after.
async fn pass(world: &World, ann: &mut Peer, kind: OwnedKind, body: &'static str) -> Vec<String> {
    world.env.sleep(seconds(10)).await;
    let address =
        if kind == OwnedKind::DeadLetterExchange { ("", "source") } else { ("source", "") };
    ann.publish_with(address, Properties::default(), body).await;
    assert_eq!(ann.next().await.id, id::BASIC_ACK);
    world.env.sleep(seconds(30)).await;
    let mut arrived = ann.drain("sink.q").await;
    arrived.sort();
    arrived
}

#[test]
fn a_route_holds_its_messages_while_its_owner_lacks_a_permission() {
    for kind in ROUTES {
        run(Plan { has_users: true, ..Plan::default() }, async |world| {
            let (mut ann, _bob) = with_route(world, kind).await;
            assert_eq!(pass(world, &mut ann, kind, "first").await, ["first"], "{kind:?}");
            for (prefix, missing) in [("amqp.source", "Read"), ("amqp.sink", "Write")] {
                revoke(world, prefix).await;
                assert!(pass(world, &mut ann, kind, "held").await.is_empty(), "{kind:?}");
                let reason = format!("its owner bob is denied {missing} on topic {prefix}");
                assert!(world.suspended().concat().starts_with(&reason), "{:?}", world.suspended());
                allow(world, "bob", ALL, TOPIC, prefix).await;
                assert_eq!(pass(world, &mut ann, kind, "next").await, ["held", "next"], "{kind:?}");
                assert!(world.suspended().is_empty());
            }
        });
    }
}

#[test]
fn a_route_holds_its_messages_while_its_owner_is_disabled() {
    for kind in ROUTES {
        run(Plan { has_users: true, ..Plan::default() }, async |world| {
            let (mut ann, _bob) = with_route(world, kind).await;
            let admin = client_core::Admin::new(&world.kafka);
            admin.disable_user(&"bob".into(), false).await.unwrap();
            assert!(pass(world, &mut ann, kind, "held").await.is_empty(), "{kind:?}");
            assert_eq!(world.suspended(), ["its owner bob is disabled"]);
            admin.enable_user(&"bob".into()).await.unwrap();
            assert_eq!(pass(world, &mut ann, kind, "next").await, ["held", "next"], "{kind:?}");
        });
    }
}

#[test]
fn the_groups_of_a_token_keep_a_route_working_until_their_acl_is_revoked() {
    run(Plan { has_users: true, ..Plan::default() }, async |world| {
        let kind = OwnedKind::Binding;
        let (mut ann, _bob) = with_route(world, kind).await;
        allow(world, "Group:billing", ALL, TOPIC, "amqp.s").await;
        let token_groups =
            Some((0..1_000).map(|it| it.to_string()).chain(["billing".to_owned()]).collect());
        let eve = Owner { token_groups, ..Owner::new("eve", "token") };
        let adopted = world.server().adopt(|_| true, Ownership::user(eve, [192, 0, 2, 1].into()));
        assert_eq!(adopted.await, Vec::<String>::new());
        let Ownership::User(stored, _) = &world.server().routes(RouteSelection::All)[0].owner
        else {
            panic!("the route has no user");
        };
        assert_eq!(stored.token_groups, Some(vec!["billing".to_owned()]));
        assert_eq!(pass(world, &mut ann, kind, "first").await, ["first"]);
        revoke(world, "amqp.s").await;
        assert!(pass(world, &mut ann, kind, "held").await.is_empty());
    });
}

#[test]
fn a_suspended_route_is_taken_over_by_a_declaration_or_adopted() {
    for (kind, declares) in ROUTES.into_iter().flat_map(|kind| [(kind, true), (kind, false)]) {
        run(Plan { has_users: true, ..Plan::default() }, async |world| {
            let (mut ann, _bob) = with_route(world, kind).await;
            // A working route stays with its owner.
            declare_route(&mut ann, kind).await;
            revoke(world, "amqp.source").await;
            revoke(world, "amqp.sink").await;
            assert!(pass(world, &mut ann, kind, "held").await.is_empty(), "{kind:?}");
            if declares {
                declare_route(&mut ann, kind).await;
            } else {
                let adopt = |name| {
                    let owner = Ownership::user(Owner::new(name, ""), [192, 0, 2, 1].into());
                    world.server().adopt(|it| it.suspended.is_some(), owner)
                };
                assert!(adopt("nobody").await.concat().contains("would be suspended"));
                assert!(adopt("ann").await.is_empty());
            }
            assert_eq!(pass(world, &mut ann, kind, "next").await, ["held", "next"], "{kind:?}");
        });
    }
}

#[test]
fn a_binding_of_the_definitions_file_is_the_systems_until_a_user_repeats_it() {
    let definitions = Some(
        r#"{"queues": [{"name": "q", "vhost": "/", "durable": true}],
            "bindings": [{"source": "amq.fanout", "vhost": "/", "destination": "q",
                          "destination_type": "queue", "routing_key": ""}]}"#,
    );
    run(Plan { has_users: true, definitions, ..Plan::default() }, async |world| {
        let mut ann = world.log_in(1, "ann", "annann", "/").await.unwrap();
        let owner = || world.server().routes(RouteSelection::All)[0].owner.principal();
        assert_eq!(owner().as_deref(), Some("system"));
        allow(world, "ann", ALL, TOPIC, "amqp.").await;
        ann.bind("q", "amq.fanout", "").await.unwrap();
        assert_eq!(owner().as_deref(), Some("User:ann"));
    });
}

#[test]
fn a_disabled_user_loses_its_idle_consumer_and_no_message() {
    run(Plan { has_users: true, ..Plan::default() }, async |world| {
        let mut ann = world.log_in(1, "ann", "annann", "/").await.unwrap();
        let mut bob = world.log_in(1, "bob", "bobbob", "/").await.unwrap();
        for (user, resource_type) in [("ann", TOPIC), ("ann", GROUP), ("bob", TOPIC)] {
            allow(world, user, ALL, resource_type, "amqp.").await;
        }
        ann.queue("q").await;
        ann.consume("q", 0).await.unwrap();
        let admin = client_core::Admin::new(&world.kafka);
        admin.disable_user(&"ann".into(), false).await.unwrap();
        world.env.sleep(seconds(1)).await;
        bob.publish("q", &["later"]).await;
        // A delivery would come first.
        assert_eq!(ann.next_within(seconds(9)).await.unwrap_err(), 320);
        // The server relies on an accepted password for that long.
        world.env.sleep(seconds(5)).await;
        assert_eq!(world.log_in(1, "ann", "annann", "/").await.err(), Some(403));
        admin.enable_user(&"ann".into()).await.unwrap();
        world.env.sleep(seconds(1)).await;
        let mut ann = world.log_in(1, "ann", "annann", "/").await.unwrap();
        assert_eq!(ann.drain("q").await, ["later"]);
    });
}

#[test]
fn the_consumer_of_an_exclusive_queue_ends_with_its_permission() {
    run(Plan { has_users: true, ..Plan::default() }, async |world| {
        let mut ann = world.log_in(1, "ann", "annann", "/").await.unwrap();
        allow(world, "ann", ALL, TOPIC, "amqp.own").await;
        ann.declare_as("own", [false, true, false], Table::default()).await.unwrap();
        ann.consume("own", 0).await.unwrap();
        assert!(matches!(ann.next_within(seconds(20)).await, Ok(None)));
        revoke(world, "amqp.own").await;
        assert_eq!(ann.next_within(seconds(10)).await.err(), Some(403));
    });
}

#[test]
fn held_messages_wait_for_room_in_their_queue() {
    run(Plan { has_users: true, ..Plan::default() }, async |world| {
        let (mut ann, mut bob) = with_route(world, OwnedKind::Binding).await;
        let limit =
            [("x-max-length", Value::I32(1)), ("x-overflow", Value::text("reject-publish"))];
        ann.declare("sink.small", false, limit.into()).await.unwrap();
        bob.bind("sink.small", "source", "").await.unwrap();
        revoke(world, "amqp.source").await;
        world.env.sleep(seconds(10)).await;
        for body in ["a", "b", "c"] {
            ann.publish_with(("source", ""), Properties::default(), body).await;
            assert_eq!(ann.next().await.id, id::BASIC_ACK);
        }
        allow(world, "bob", ALL, TOPIC, "amqp.source").await;
        let mut arrived = Vec::new();
        for _ in 0..8 {
            world.env.sleep(seconds(30)).await;
            arrived.extend(ann.drain("sink.small").await);
        }
        arrived.sort();
        assert_eq!(arrived, ["a", "b", "c"]);
        assert_eq!(ann.drain("sink.q").await.len(), 3);
    });
}

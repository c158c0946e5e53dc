//! Clients are the brokers' users, with their ACLs.

use amqp_codec::{Method, Table, Value};
use wire::Str;
use wire::messages::CreateAclsRequest;
use wire::messages::create_acls_request::AclCreation;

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

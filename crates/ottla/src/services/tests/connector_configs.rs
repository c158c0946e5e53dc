//! Who gets what of a connector's config.

use std::time::Duration;

use client_core::{AclRule, Admin, ResourcePattern};
use env::Sim;
use security::Operation;
use serde_json::{Value, json};
use web::Method;

use super::permissions::super_user;
use super::tenant_services::sink;
use super::{OF_USERS, World, start};

const ALICE: &str = "alice:of alice";
const BOB: &str = "bob:of bob";
const CONFIG: &str = "/connectors/c/config";

async fn grant(world: &World, user: &str, operation: Operation) {
    let pattern = ResourcePattern { resource_type: 7, name: "Connector:c".into(), pattern_type: 3 };
    let rule = AclRule {
        principal: format!("User:{user}").into(),
        host: "*".into(),
        operation: operation.code(),
        permission: 3,
    };
    Admin::new(&super_user(&world.env)).create_acls(&pattern, &[rule]).await.expect("an ACL");
}

async fn ask(world: &World, user: &str, request: (Method, &str), body: &Value) -> Value {
    let port = world.port("connect");
    let (status, text) = world.ask(port, Some(user), request, &body.to_string()).await;
    assert!(status < 300, "{status} {text}");
    serde_json::from_str(&text).expect("JSON")
}

#[test]
fn who_may_alter_a_connector_gets_its_config_as_sent_and_a_reader_gets_no_secret() {
    let sim = Sim::new(1);
    let broker = sim.node("broker");
    sim.block_on(async {
        let world = start(broker.start(), &OF_USERS, None).await;
        for operation in [Operation::Create, Operation::AlterConfigs] {
            grant(&world, "alice", operation).await;
        }
        for user in ["alice", "bob"] {
            grant(&world, user, Operation::Describe).await;
            grant(&world, user, Operation::DescribeConfigs).await;
        }
        let get = async |user, path| ask(&world, user, (Method::GET, path), &Value::Null).await;
        let mut sent = sink(&[
            ("name", "c"),
            ("http.authorization.type", "static"),
            ("http.headers.authorization", "Bearer hunter2"),
        ]);
        assert_eq!(ask(&world, ALICE, (Method::PUT, CONFIG), &sent).await["config"], sent);
        sent["tasks.max"] = "2".into();
        ask(&world, ALICE, (Method::PATCH, CONFIG), &json!({"tasks.max": "2"})).await;
        world.env.sleep(Duration::from_secs(5)).await;
        assert_eq!(get(ALICE, CONFIG).await, sent);
        assert_eq!(get(BOB, "/connectors/c/status?expand=runtime").await["owner"], "alice");
        for path in [CONFIG, "/connectors/c", "/connectors/c/tasks", "/connectors?expand=info"] {
            let whole = get(ALICE, path).await.to_string();
            assert!(whole.contains("hunter2") && !whole.contains("ottla."), "{whole}");
            let read = get(BOB, path).await.to_string();
            assert!(!read.contains("hunter2") && read.contains("http://broker:1/"), "{read}");
        }
        sent["ottla.owner"] = "alice".into();
        ask(&world, ALICE, (Method::PUT, CONFIG), &sent).await;
        assert_eq!(get(ALICE, CONFIG).await, sent);
    });
}

//! The conditions of a data contract in a strict topic.

use std::time::Duration;

use client_core::{Admin, ClientConfig, Cluster, NewTopic};
use env::Sim;
use serde_json::json;
use web::Method;
use wire::Str;

use super::{PLAINTEXT, World, produce, start};

async fn register(world: &World, condition: Option<&str>) {
    let (status, response) = try_register(world, condition).await;
    assert_eq!(status, 200, "{response}");
}

/// A version with a condition also has a second field.
async fn try_register(world: &World, condition: Option<&str>) -> (u16, String) {
    let (mut fields, mut body) = (vec![json!({"name": "id", "type": "string"})], json!({}));
    if let Some(expr) = condition {
        fields.push(json!({"name": "count", "type": "int", "default": 1}));
        body["ruleSet"] = json!({"domainRules": [
            {"name": "c", "type": "CEL", "kind": "CONDITION", "mode": "WRITE", "expr": expr},
        ]});
    }
    let schema = json!({"type": "record", "name": "Order", "fields": fields});
    body["schema"] = schema.to_string().into();
    let post = (Method::POST, "/subjects/orders-value/versions");
    world.ask(8081, None, post, &body.to_string()).await
}

#[test]
fn a_condition_with_a_typo_is_rejected_unless_it_is_registered_already() {
    let sim = Sim::new(1);
    let env = sim.node("broker").start();
    sim.block_on(async {
        let world = start(env, &[PLAINTEXT], None).await;
        let typo = "mesage.count > 0";
        for (condition, reason) in [("message.count >", "invalid CEL"), (typo, "did you mean")] {
            let (status, response) = try_register(&world, Some(condition)).await;
            assert!(status == 422 && response.contains(reason), "{response}");
        }
        let configure = async |config: serde_json::Value| {
            let put = (Method::PUT, "/config/orders-value");
            world.ask(8081, None, put, &config.to_string()).await.0
        };
        let rule =
            json!({"name": "c", "type": "CEL", "kind": "CONDITION", "mode": "WRITE", "expr": typo});
        assert_eq!(configure(json!({"defaultRuleSet": {"domainRules": [rule]}})).await, 422);

        assert_eq!(configure(json!({"validateRules": false})).await, 200);
        register(&world, Some(typo)).await;
        assert_eq!(configure(json!({"validateRules": true})).await, 200);
        register(&world, Some(typo)).await;
        register(&world, None).await;
    });
}

#[test]
fn conditions_bind_older_versions_and_an_unsupported_one_is_rejected_or_rejects_records() {
    let sim = Sim::new(1);
    let env = sim.node("broker").start();
    sim.block_on(async {
        let settings = [PLAINTEXT, ("confluent.schema.registry.url", "http://127.0.0.1:8081")];
        let world = start(env, &settings, None).await;
        register(&world, None).await;
        register(&world, Some("message.id != 'b' && message.count > 0")).await;
        let client = ClientConfig::new("broker:9092", "test").expect("an address");
        let cluster = Cluster::new(&world.env, client);
        let configs = ["confluent.value.schema.validation", "schema.validation.strict"];
        let topic = NewTopic {
            name: Str::from_static("orders"),
            partitions: Some(1),
            configs: configs.map(|it| (Str::from_static(it), Str::from_static("true"))).into(),
            ..NewTopic::default()
        };
        Admin::new(&cluster).create_topics(vec![topic]).await.expect("a response");

        assert_eq!(produce(&cluster, b"\0\0\0\0\x01\x02a").await.0, 0);
        for value in [&b"\0\0\0\0\x01\x02b"[..], b"\0\0\0\0\x02\x02b\x02"] {
            let (code, message, _) = produce(&cluster, value).await;
            assert!(code == 87 && message.contains("rule 'c' failed"), "{message}");
        }

        let (status, response) = try_register(&world, Some("unknown(message.id)")).await;
        assert!(status == 422 && response.contains("topic orders is strict"), "{response}");
        assert_eq!(produce(&cluster, b"\0\0\0\0\x01\x02a").await.0, 0);

        let unchecked = json!({"validateRules": false}).to_string();
        assert_eq!(
            world.ask(8081, None, (Method::PUT, "/config/orders-value"), &unchecked).await.0,
            200
        );
        register(&world, Some("unknown(message.id)")).await;
        world.env.sleep(Duration::from_secs(2)).await;
        let values = [&b"\0\0\0\0\x03\x02b\x02"[..], b"\0\0\0\0\x01\x02b"];
        for value in values {
            let (code, message, _) = produce(&cluster, value).await;
            assert!(code == 87 && message.contains("cannot execute rule 'c'"), "{message}");
        }
        register(&world, Some("message.count > 0")).await;
        world.env.sleep(Duration::from_secs(2)).await;
        for value in values {
            assert_eq!(produce(&cluster, value).await, (0, String::new(), vec![]));
        }
        let (_, page) = world.ask(9404, None, (Method::GET, "/metrics"), "").await;
        assert!(page.lines().any(|it| it == "ottla_schema_rule_violations_total 4"), "{page}");
    });
}

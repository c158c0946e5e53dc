//! Java connectors on a node whose JVM cannot start, as in every simulation.

use std::time::Duration;

use client_core::{AclRule, Admin, ResourcePattern, StateTopic};
use env::Sim;
use serde_json::json;
use system_topics::JAVA_CONFIGS;
use system_topics::settings::MIRROR_LINK;
use web::Method;

use super::permissions::super_user;
use super::standby::mark;
use super::{LIMIT, OF_USERS, start};

#[test]
fn a_java_connector_keeps_its_name_and_permissions_while_its_worker_is_down() {
    let sim = Sim::new(1);
    let broker = sim.node("broker");
    sim.block_on(async {
        let world = start(broker.start(), &OF_USERS, None).await;
        let cluster = super_user(&world.env);
        let topic = StateTopic::new(&cluster, JAVA_CONFIGS.into());
        topic.ensure_compacted(1).await.unwrap();
        let stored = json!({"properties": {"connector.class": "a.Mqtt", "password": "sesame"}});
        topic.append("connector-m".into(), Some(stored.to_string().into()), LIMIT).await.unwrap();
        // Describe on the cluster.
        let pattern =
            ResourcePattern { resource_type: 4, name: "kafka-cluster".into(), pattern_type: 3 };
        let rule = AclRule {
            principal: "User:alice".into(),
            host: "*".into(),
            operation: 8,
            permission: 3,
        };
        Admin::new(&cluster).create_acls(&pattern, &[rule]).await.unwrap();
        world.env.sleep(Duration::from_secs(15)).await;

        let list = "/connectors?expand=status&expand=info";
        let new = r#"{"name":"m","config":{"connector.class":"FileStreamSink","topics":"t"}}"#;
        let (config, down) = ("/connectors/m/config", "the Java worker is unavailable");
        for (user, method, path, body, status, text) in [
            ("node", Method::GET, "/connectors", "", 200, r#"["m"]"#),
            ("node", Method::GET, list, "", 200, down),
            ("node", Method::GET, "/connectors/m/status", "", 503, down),
            ("node", Method::GET, "/connectors/other", "", 404, ""),
            ("node", Method::GET, "/metrics", "", 200, r#"remote_up{remote="java"} 0"#),
            ("node", Method::POST, "/connectors", new, 409, "Java"),
            ("node", Method::PUT, config, r#"{"ottla.owner":"bob"}"#, 400, "owners"),
            ("node", Method::PUT, config, r#"{"ottla.sealed.config":"x"}"#, 400, "sealed"),
            ("alice", Method::GET, list, "", 200, "a.Mqtt"),
            ("alice", Method::GET, config, "", 403, "DescribeConfigs"),
            ("alice", Method::PUT, config, "{}", 403, "AlterConfigs"),
            ("bob", Method::GET, list, "", 200, "{}"),
        ] {
            let login = format!("{user}:of {user}");
            let got = world.ask(world.port("connect"), Some(&login), (method, path), body).await;
            assert!(got.0 == status && got.1.contains(text), "{user} {path}: {got:?}");
            let has_details = got.1.contains("sesame") || got.1.contains("trace");
            assert!(user == "node" || !has_details, "{got:?}");
        }

        mark(&world, JAVA_CONFIGS, MIRROR_LINK, Some("dr")).await;
        for (method, path, body, status, text) in [
            (Method::GET, list, "", 200, "standby"),
            (Method::GET, config, "", 503, "standby"),
            (Method::DELETE, "/connectors/m", "", 503, "standby"),
            (Method::GET, "/connector-plugins", "", 200, "class"),
            (Method::POST, "/connectors", new, 409, "Java"),
            // The native worker rejects it.
            (Method::PUT, "/connectors/other/config", "{}", 400, ""),
        ] {
            let got =
                world.ask(world.port("connect"), Some("node:of node"), (method, path), body).await;
            assert!(got.0 == status && got.1.contains(text), "{path}: {got:?}");
        }
    });
}

#[test]
fn a_java_connector_can_be_paused_and_deleted_while_its_worker_is_down() {
    let sim = Sim::new(1);
    let broker = sim.node("broker");
    sim.block_on(async {
        let world = start(broker.start(), &OF_USERS, None).await;
        let cluster = super_user(&world.env);
        let topic = StateTopic::new(&cluster, JAVA_CONFIGS.into());
        topic.ensure_compacted(1).await.unwrap();
        let stored = json!({"properties": {"connector.class": "a.Mqtt"}});
        topic.append("connector-m".into(), Some(stored.to_string().into()), LIMIT).await.unwrap();
        world.env.sleep(Duration::from_secs(15)).await;
        for (user, method, path, status) in [
            ("bob", Method::PUT, "/connectors/m/pause", 403),
            ("bob", Method::DELETE, "/connectors/m", 403),
            ("node", Method::PUT, "/connectors/m/pause", 202),
            ("node", Method::DELETE, "/connectors/m/offsets", 503),
            ("node", Method::DELETE, "/connectors/m", 204),
            ("node", Method::GET, "/connectors/m", 404),
        ] {
            let login = format!("{user}:of {user}");
            let got = world.ask(world.port("connect"), Some(&login), (method, path), "").await;
            assert_eq!(got.0, status, "{user} {path}: {got:?}");
        }
    });
}

//! The DEK Registry, on a simulated cluster.

use std::time::Duration;

use client_core::{Admin, Cluster, Producer, ProducerConfig, ProducerRecord, StateTopic};
use config::{Origin, StaticConfig};
use env::Env;
use registry::{Registry, Settings};
use service_config::RegistryConfig;

use crate::registry_cluster::on_three_hosts;
use crate::support;
use crate::transcript::ask;

/// A registry that takes no part in the election, and so believes that it is the leader.
fn standalone(cluster: &Cluster, topic: &str) -> Registry {
    let mut given = StaticConfig::new();
    given.set("dek.registry.topic".to_owned(), topic, Origin::Environment(String::new()));
    let (config, _) = RegistryConfig::new(&given).expect("a config");
    Registry::new(cluster, Settings::new(&config).expect("settings"))
}

/// Sends `METHOD /PATH BODY`, where the path is relative to the KEKs.
async fn send(registry: &Registry, request: &str) -> String {
    let mut words = request.trim().splitn(3, ' ');
    let [method, path, body] = [(); 3].map(|()| words.next().unwrap_or_default());
    let path = path.trim_end_matches('/');
    Box::pin(ask(registry, &format!("{method} /dek-registry/v1/keks{path}"), body)).await
}

/// Each line has a request and a part of its response. The registries take turns.
async fn play(registries: &[Registry], script: &str) {
    for (line, registry) in script.lines().zip(registries.iter().cycle()) {
        let (request, expected) = line.split_once(" => ").expect("a response");
        let response = send(registry, request).await;
        assert!(response.contains(expected), "{line}: {response}");
    }
}

async fn has_topic(env: &Env) -> bool {
    let topic = StateTopic::new(&support::client(env), "_dek_registry_keys".into());
    topic.exists().await.expect("metadata")
}

const CREATE: &str = r#"POST / {"name":"k","kmsType":"AWS","kmsKeyId":"i","doc":"d"} => aws-kms"#;

const REJECTED: &str = r#"GET / => 200 []
    GET /k => :40470,
    POST / {"name":"k","kmsType":"t","kmsKeyId":"i","shared":true} => Shared KEKs
    POST / {"name":"1","kmsType":"t","kmsKeyId":"i"} => field 'name'
    POST /k/deks/s {"encryptedKeyMaterial":"one"} => :40470,"#;

const LIFECYCLE: &str = r#"POST / {"name":"k","kmsType":"t","kmsKeyId":"i"} => :40971,
    PUT /k {"kmsProps":{"a":"b"}} => {"a":"b"},"doc":"d"
    PUT /k {"doc":null} => {"a":"b"},"shared":false
    PUT /k {"shared":true} => Shared KEKs
    POST /k/deks/s {} => field 'encryptedKeyMaterial'
    POST /k/deks/s {"encryptedKeyMaterial":"one"} => "one","deleted":false,"ts":
    POST /k/deks/s {"encryptedKeyMaterial":"other"} => :40971,
    POST /k/deks {"subject":"s","version":2,"encryptedKeyMaterial":"two"} => "two"
    GET /k/deks/s => "one"
    GET /k/deks/s/versions/-1 => "two"
    GET /k/deks/s?algorithm=AES256_SIV => :40470,
    GET /k/deks => 200 ["s"]
    GET ?subjectPrefix=s => 200 ["k"]
    POST /k/deks/s?rewrap=true {"encryptedKeyMaterial":"new"} => "new"
    DELETE /k => :42272,
    DELETE /k/deks/s/versions/2 => 204
    GET /k/deks/s/versions => 200 [1]
    GET /k/deks/s/versions/2?deleted=true => "two","deleted":true
    DELETE /k/deks/s?permanent=true => :40471,
    DELETE /k/deks/s => 204
    POST /k/deks/s {"encryptedKeyMaterial":"other"} => :40971,
    DELETE /k => 204
    DELETE /k?permanent=true => :42272,
    POST /k/deks/s/undelete => :40472,
    POST /k/undelete => 204
    POST /k/deks/s/undelete => 204
    GET /k/deks/s/versions => 200 [1,2]
    DELETE /k/deks/s => 204
    DELETE /k/deks/s?permanent=true => 204
    DELETE /k?permanent=true => :40471,
    DELETE /k => 204
    DELETE /k?permanent=true => 204
    GET ?deleted=true => 200 []"#;

#[test]
fn every_registry_serves_keys_and_only_the_first_key_creates_the_topic() {
    on_three_hosts(1, async |env, _, registries| {
        play(&registries, REJECTED).await;
        assert!(!has_topic(env).await);
        play(&registries, CREATE).await;
        assert!(has_topic(env).await);
        play(&registries, LIFECYCLE).await;
    });
}

#[test]
fn of_two_leaders_only_one_creates_a_dek() {
    on_three_hosts(1, async |env, _, _| {
        let both = [(); 2].map(|()| standalone(&support::client(env), "keys"));
        play(&both, &format!("{CREATE}\nGET /k => aws-kms")).await;
        let (a, b) = tokio::join!(
            send(&both[0], r#"POST /k/deks/s {"encryptedKeyMaterial":"one"}"#),
            send(&both[1], r#"POST /k/deks/s {"encryptedKeyMaterial":"two"}"#)
        );
        assert_ne!(a.starts_with("200"), b.starts_with("200"), "{a} {b}");
        let winner = if a.starts_with("200") { "one" } else { "two" };
        play(&both, &format!("GET /k/deks/s => \"{winner}\"\n").repeat(2)).await;
    });
}

#[test]
fn a_keys_topic_with_another_name_is_protected() {
    on_three_hosts(1, async |env, _, _| {
        let cluster = support::client(env);
        for name in ["keys", "_dek_registry_keys_eu"] {
            play(&[standalone(&cluster, name)], CREATE).await;
            let deleted = format!("{:?}", Admin::new(&cluster).delete_topics(&[name.into()]).await);
            assert!(deleted.contains("is protected"), "{deleted}");
        }
    });
}

#[test]
fn a_former_leader_cannot_replace_a_key() {
    on_three_hosts(1, async |env, _, _| {
        let cluster = support::client(env);
        let registry = [standalone(&cluster, "keys")];
        let transactional_id = Some("keys".into());
        let config = ProducerConfig { transactional_id, ..ProducerConfig::default() };
        let former = Producer::new(&cluster, config);
        let write = async || {
            let record = ProducerRecord {
                topic: "keys".into(),
                key: Some(r#"{"tenant":"default","name":"k","type":"KEK"}"#.into()),
                value: Some(r#"{"name":"k","kmsType":"late"}"#.into()),
                ..ProducerRecord::default()
            };
            former.begin_transaction().expect("a transaction");
            let Ok(delivery) = former.send(record).await else { return false };
            delivery.settled().await.is_ok()
        };
        StateTopic::new(&cluster, "keys".into()).ensure_compacted(1).await.expect("a topic");
        former.init_transactions().await.expect("an epoch");
        assert!(write().await);
        former.abort_transaction().await.expect("an abort");
        play(&registry, CREATE).await;
        assert!(!write().await);
        play(&registry, "GET /k => aws-kms").await;
    });
}

#[test]
fn migrated_keys_are_served_until_their_topic_is_deleted() {
    on_three_hosts(1, async |env, _, _| {
        let cluster = support::client(env);
        let registry = [standalone(&cluster, "keys")];
        play(&registry, "GET / => 200 []").await;
        let topic = StateTopic::new(&cluster, "keys".into());
        topic.ensure_compacted(1).await.expect("a topic");
        let key = r#"{"type":"KEK","tenant":"default","name":"k"}"#;
        let value = r#"{"name":"k","kmsType":"hcvault","kmsKeyId":"i","kmsProps":{"token.id":"x"},
            "shared":true,"deleted":false,"type":"KEK"}"#;
        let limit = Duration::from_secs(10);
        topic.append(key.into(), Some(value.into()), limit).await.expect("a record");
        let script = r#"GET /k => "kmsProps":{},"shared":true
            POST /k/deks/s {} => Shared KEKs
            PUT /k {"shared":false,"kmsProps":{}} => "shared":false"#;
        play(&registry, script).await;
        let mut replay = topic.replay();
        while let Some(records) = replay.next(2).await.expect("records") {
            assert!(records.iter().all(|it| it.key.as_deref() == Some(key.as_bytes())));
        }
        Admin::new(&cluster).delete_topics(&["keys".into()]).await.expect("a deletion");
        env.sleep(limit).await;
        play(&registry, "GET / => 200 []").await;
    });
}

//! Encryption at rest on a node: who gets a key, and what happens when it is missing, rotated or
//! destroyed. `sim --encrypted` has crashes, replication and tiered storage.

#![allow(clippy::unwrap_used, reason = "helpers of tests")]

use std::time::Duration;

use client_core::{Admin, Cluster, ConfigChange, NewTopic, TOPIC_RESOURCE};
use env::SimNode;
use node::Node;
use wire::{ErrorCode, Str};

use crate::metrics::assert_metrics;
use crate::support::*;

const V1: &str = "k:1=AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA=\n";
const WRONG_V1: &str = "k:1=CAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA=\n";
const V2: &str = "k:2=BAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA=\n";
const BROKER_RESOURCE: i8 = 4;
const SETTINGS: &[(&str, &str)] =
    &[("encryption.key.file", "/keys"), ("encryption.key.check.interval.ms", "1000")];

/// Replaces the key file, and waits until a running node has noticed.
async fn set_keys(broker: &SimNode, keys: &[&str]) {
    broker.disk().files().write_atomically("/keys", keys.concat().as_bytes()).unwrap();
    tokio::time::sleep(Duration::from_secs(8)).await;
}

async fn create(cluster: &Cluster, name: &str, key: Option<&str>) -> Result<String, String> {
    let (admin, name) = (Admin::new(cluster), Str::copy_from(name));
    let configs = key.map(|key| (Str::from("encryption.key"), Str::copy_from(key)));
    let topic =
        NewTopic { name: name.clone(), configs: Vec::from_iter(configs), ..NewTopic::default() };
    admin.create_topics(vec![topic]).await.unwrap().remove(0).1.map_err(|it| it.to_string())?;
    tokio::time::sleep(Duration::from_millis(100)).await;
    let entries = admin.describe_config_synonyms(TOPIC_RESOURCE, &name).await.unwrap();
    let entry = entries.into_iter().find(|entry| *entry.name == *"encryption.key");
    Ok(entry.and_then(|entry| entry.value).unwrap_or_default().to_string())
}

async fn change(
    cluster: &Cluster,
    (kind, resource): (i8, &str),
    name: &str,
    to: Option<&str>,
) -> String {
    let change = to.map_or(ConfigChange::Delete, |to| ConfigChange::Set(Str::copy_from(to)));
    let (admin, changes) = (Admin::new(cluster), vec![(Str::copy_from(name), change)]);
    let result = admin.alter_configs(kind, &Str::copy_from(resource), changes).await;
    result.err().map(|error| error.to_string()).unwrap_or_default()
}

async fn is_offline(cluster: &Cluster) -> bool {
    try_produce(cluster, "probe", -1).await.0 == ErrorCode::KafkaStorageError.code()
}

async fn restart(broker: &SimNode, node: Node, settings: &[(&str, &str)]) -> Node {
    node.stop().await;
    broker.kill();
    start_with(&broker.start(), settings).await
}

#[test]
fn a_topic_gets_its_key_when_it_is_created_and_keeps_it() {
    on_a_node(1, async |broker, user| {
        let node = start(&broker.start()).await;
        let cluster = client(&user.start());
        assert!(create(&cluster, "a", Some("k")).await.unwrap_err().contains("needs a key store"));
        create(&cluster, "old.plain", None).await.unwrap();
        let settings = [SETTINGS, &[("default.encryption.key", "default")]].concat();
        let _node = restart(broker, node, &settings).await;
        assert_eq!(create(&cluster, "a", Some("k")).await.unwrap(), "k");
        assert_eq!(create(&cluster, "b", None).await.unwrap(), "default");
        assert_eq!(create(&cluster, "c", Some("")).await.unwrap(), "default");
        assert!(create(&cluster, "d", Some("../k")).await.unwrap_err().contains("name of a key"));
        for (topic, to) in [("a", Some("other")), ("a", None), ("old.plain", Some("k"))] {
            let error = change(&cluster, (TOPIC_RESOURCE, topic), "encryption.key", to).await;
            assert!(error.contains("only be set when a topic is created"), "{error}");
        }
        assert_eq!(change(&cluster, (TOPIC_RESOURCE, "a"), "encryption.key", Some("k")).await, "");

        let all = (BROKER_RESOURCE, "");
        for state in ["tenant.old.state", "tenant.acme.state"] {
            assert_eq!(change(&cluster, all, state, Some("active")).await, "");
        }
        let error = change(&cluster, all, "tenant.old.encryption.key", Some("k")).await;
        assert!(error.contains("old.plain is not encrypted"), "{error}");
        assert_eq!(change(&cluster, all, "tenant.acme.encryption.key", Some("acme")).await, "");
        assert_eq!(create(&cluster, "acme.a", None).await.unwrap(), "acme");
        assert!(create(&cluster, "acme.b", Some("k")).await.unwrap_err().contains("cannot name"));
    });
}

#[test]
fn a_partition_is_offline_while_its_key_is_missing_and_loses_nothing() {
    on_a_node(2, async |broker, user| {
        let mut node = start_with(&broker.start(), SETTINGS).await;
        let cluster = client(&user.start());
        create(&cluster, &TOPIC, Some("k")).await.unwrap();
        assert!(is_offline(&cluster).await);
        set_keys(broker, &[V1]).await;
        produce(&cluster, "one").await;
        set_keys(broker, &["malformed"]).await;
        produce(&cluster, "two").await;
        for settings in [&[][..], SETTINGS] {
            node = restart(broker, node, settings).await;
            assert!(is_offline(&client(&user.start())).await);
        }
        let cluster = client(&user.start());
        set_keys(broker, &[V1]).await;
        produce(&cluster, "three").await;
        set_keys(broker, &[]).await;
        assert!(is_offline(&cluster).await);
        set_keys(broker, &[V1]).await;
        produce(&cluster, "four").await;
        assert_eq!(read_all(&cluster).await, ["one", "two", "three", "four"]);
    });
}

#[test]
fn rotation_rewrites_no_segment_and_a_destroyed_topic_can_be_created_anew() {
    on_a_node(3, async |broker, user| {
        set_keys(broker, &[V1]).await;
        let node = start_with(&broker.start(), SETTINGS).await;
        let cluster = client(&user.start());
        create(&cluster, &TOPIC, Some("k")).await.unwrap();
        produce(&cluster, "one").await;
        let segment = || broker.disk().files().read("/data/t-0/00000000000000000000.log").unwrap();
        let before = segment();
        set_keys(broker, &[V1, V2]).await;
        set_keys(broker, &[V2]).await;
        let _node = restart(broker, node, SETTINGS).await;
        let cluster = client(&user.start());
        assert!(read_all(&cluster).await == ["one"] && segment() == before);

        set_keys(broker, &[]).await;
        assert!(is_offline(&cluster).await && segment() == before);
        Admin::new(&cluster).delete_topics(&[TOPIC]).await.unwrap();
        create(&cluster, &TOPIC, None).await.unwrap();
        assert_eq!(produce(&cluster, "new").await, 0);
    });
}

#[test]
fn a_new_topic_waits_while_the_key_file_is_the_wrong_one() {
    for restarts in [false, true] {
        on_a_node(4, async |broker, user| {
            set_keys(broker, &[V1]).await;
            let (mut env, mut cluster) = (broker.start(), client(&user.start()));
            let mut node = start_with(&env, SETTINGS).await;
            create(&cluster, "old", Some("k")).await.unwrap();
            let healthy = [
                "ottla_encryption_replicas 1",
                "ottla_encryption_replicas_without_key 0",
                "ottla_encryption_oldest_key_version{key=\"k\"} 1",
            ];
            tokio::time::sleep(Duration::from_secs(2)).await;
            assert_metrics(&env, "ottla_encryption_", &healthy).await;
            set_keys(broker, &[WRONG_V1]).await;
            if restarts {
                node.stop().await;
                broker.kill();
                (env, cluster) = (broker.start(), client(&user.start()));
                node = start_with(&env, SETTINGS).await;
            }
            create(&cluster, &TOPIC, Some("k")).await.unwrap();
            set_keys(broker, &[WRONG_V1]).await;
            assert!(is_offline(&cluster).await);
            assert_metrics(
                &env,
                "ottla_encryption_replicas",
                &["ottla_encryption_replicas_without_key 2"],
            )
            .await;
            set_keys(broker, &[V1]).await;
            assert_eq!(produce(&cluster, "new").await, 0);
            assert_metrics(
                &env,
                "ottla_encryption_replicas",
                &["ottla_encryption_replicas_without_key 0"],
            )
            .await;
            node.stop().await;
        });
    }
}

#[test]
fn a_deleted_topic_follows_a_rotation_and_is_restored_with_the_new_key() {
    on_a_node(5, async |broker, user| {
        set_keys(broker, &[V1]).await;
        let node = start_with(&broker.start(), SETTINGS).await;
        let cluster = client(&user.start());
        create(&cluster, &TOPIC, Some("k")).await.unwrap();
        produce(&cluster, "one").await;
        Admin::new(&cluster).delete_topics(&[TOPIC]).await.unwrap();
        let node = restart(broker, node, SETTINGS).await;
        set_keys(broker, &[V1, V2]).await;
        set_keys(broker, &[V2]).await;
        let _node = restart(broker, node, SETTINGS).await;
        let cluster = client(&user.start());
        let admin = Admin::new(&cluster);
        let id = admin.list_trash().await.unwrap().topics[0].id;
        admin.restore_topic(id, &TOPIC, false).await.unwrap();
        tokio::time::sleep(Duration::from_secs(1)).await;
        produce(&cluster, "two").await;
        assert_eq!(read_all(&cluster).await, ["one", "two"]);
    });
}

//! What transcripts cannot show of topics, users, Connect and the rest: a kill at every write, and
//! damaged specs.

use serde_json::{Value, json};

use super::World;
use crate::json::items;
use crate::{Key, controller};

fn specs() -> Vec<(&'static str, Value)> {
    let acls = json!([{"type": "allow", "host": "*", "operations": ["Read"],
        "resource": {"type": "topic", "name": "a", "patternType": "prefix"}}]);
    let password = json!({"secretName": "s", "password": "k"});
    let connection = json!({"alias": "a", "bootstrapServers": "h:1", "config": {"x": "y"},
        "tls": {"trustedCertificates": [{"secretName": "s", "pattern": "*"}]},
        "authentication": {"type": "plain", "username": "u", "passwordSecret": password}});
    let mut connect = connection.clone();
    connect["alias"] = Value::Null;
    connect["groupId"] = "g".into();
    connect["plugins"] = json!([{"name": "p", "artifacts": [{"url": "u"}]}]);
    connect["externalConfiguration"] = json!({"volumes": [{"name": "v", "secret": {}}]});
    let mirror =
        json!({"source": {"alias": "b", "bootstrapServers": "h:2"}, "sourceConnector": {}});
    let source = json!({"bootstrapServers": "h:1", "tls": {}});
    let phrase = json!({"name": "s", "key": "k"});
    vec![
        ("KafkaTopic", json!({"topicName": "t", "partitions": 1, "config": {"a": ["b"]}})),
        (
            "KafkaUser",
            json!({"authentication": {"type": "scram-sha-512"},
            "authorization": {"acls": acls}, "quotas": {"producerByteRate": 1}}),
        ),
        ("KafkaBindingPolicy", json!({"namespaces": ["*"], "acls": acls})),
        ("KafkaBinding", json!({"cluster": {"name": "c"}, "listener": "tls", "secretName": "b"})),
        ("KafkaConnect", connect),
        ("KafkaConnector", json!({"class": "C", "config": {"a": "${secrets:s:k}"}})),
        ("KafkaMirrorMaker2", json!({"target": connection, "mirrors": [mirror]})),
        ("KafkaRebalance", json!({"mode": "add-brokers", "brokers": [0], "excludedTopics": "x"})),
        (
            "KafkaBackup",
            json!({"url": "s3://b", "schedule": "@daily", "passphraseSecret": phrase,
            "retention": {"keepWithin": "1d"}}),
        ),
        (
            "KafkaMirrorLink",
            json!({"source": source, "topics": {"include": ["a"]}, "state": "mirroring"}),
        ),
        ("KafkaQueue", json!({"local": true, "partitions": 1, "config": {"queue.order": "key"}})),
        ("KafkaTenant", json!({"local": true, "admin": {"name": "a"}, "deletionPolicy": "Delete"})),
        ("KafkaRestore", json!({"url": "s3://b", "at": "2026-01-01", "topics": [{"name": "t"}]})),
    ]
}

fn world_of(specs: &[(&str, Value)]) -> World {
    let mut world = World::new();
    let setup = r#"cluster c
        put Secret s {"metadata": {"labels": {"ottla.io/shared": "true"}}, "stringData": {"k": "hunter2"}}
        reply topic.describe null
        reply topic.create "id"
        reply user.describe [{"has_password": true}, {}]
        reply user.alter null
        reply link.describe {"phase": "Mirroring", "servers": "h:1", "options": {}}
        reply link.update null
        reply link.claim null
        reply queue.describe null
        reply queue.create null
        reply tenant.describe null
        reply tenant.create null
        reply rebalance.propose {"brokers": [0], "moves": [], "blocked": []}
        reply rebalance.advance 0"#;
    setup.lines().for_each(|line| drop(world.command(line.trim())));
    let metadata = json!({
        "labels": {"strimzi.io/cluster": "c"},
        "annotations": {"strimzi.io/rebalance-auto-approval": "true"},
    });
    for (kind, spec) in specs {
        world.command(&format!("put {kind} x {}", json!({"metadata": metadata, "spec": spec})));
    }
    world
}

/// Reconciles all resources, also those that the operator creates, and returns the transcript. Each
/// pass dies after `writes`.
fn sweep(world: &mut World, writes: usize) -> (String, bool) {
    let is_own = |key: &&Key| controller(key.kind).is_some() && key.kind != crate::kinds::KAFKA;
    let keys: Vec<Key> = world.objects.keys().filter(is_own).cloned().collect();
    let (mut log, mut has_written) = (String::new(), false);
    for key in keys {
        world.writes_left = Some(writes);
        log += &world.command(&format!("reconcile {} {}", key.kind.name, key.name));
        has_written |= world.writes_left != Some(writes);
    }
    (log, has_written)
}

#[test]
fn being_killed_at_any_write_changes_no_outcome() {
    let outcome = |writes| {
        let (mut world, mut log) = (world_of(&specs()), String::new());
        for _ in 0..30 {
            let (more, has_written) = sweep(&mut world, writes);
            log += &more;
            if !has_written && !more.contains("condition") {
                // A Secret that is written twice would have given a client a password that is gone.
                assert!(!log.contains("update Secret") && !log.contains("hunter2"), "{log}");
                let objects = world.objects.values();
                let state = |it: &crate::Object| json!([it.key().to_string(), it.status()]);
                return objects.map(state).collect::<Vec<_>>();
            }
        }
        panic!("no convergence:\n{log}");
    };
    assert_eq!(outcome(1), outcome(1_000));
}

#[test]
fn no_value_in_any_field_causes_a_panic_or_becomes_a_setting() {
    let values = json!([null, -1, "é\n${x\nlisteners=evil", [[]], {"a": 1}]);
    for (kind, spec) in specs() {
        let mut paths = Vec::new();
        super::pointers(&spec, "", &mut paths);
        for path in paths {
            for value in items(&values) {
                let mut spec = spec.clone();
                *spec.pointer_mut(&path).unwrap() = value.clone();
                let mut world = world_of(&[(kind, spec)]);
                // Only the first write has text from the spec in a file.
                world.writes_left = Some(1);
                world.command(&format!("reconcile {kind} x"));
                for name in ["x-connect-files", "x-mirrormaker2-files"] {
                    let file =
                        world.command(&format!("show Secret {name} /data/worker.properties"));
                    assert!(!file.contains("| listeners=evil"), "{kind} {path}: {file}");
                }
            }
        }
    }
}

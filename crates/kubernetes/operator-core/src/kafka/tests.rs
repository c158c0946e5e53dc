//! What transcripts cannot show: a kill at every write, and hundreds of damaged specs.

use serde_json::{Value, json};

use crate::kinds::{CONFIG_MAP, POD, SECRET};
use crate::testing::{World, pointers};
use crate::{Key, Object};

fn kafka() -> Value {
    json!({
        "kafka": {
            "listeners": [
                {"name": "a", "port": 9092, "type": "internal", "tls": false},
                {"name": "b", "port": 9093, "type": "ingress", "tls": true,
                 "authentication": {"type": "custom", "sasl": true, "listenerConfig": {"x": "y"}},
                 "configuration": {"bootstrap": {"host": "h", "labels": {"a": "b"}},
                    "hostTemplate": "h{nodeId}", "advertisedPortTemplate": "1 + {nodeId}",
                    "brokers": [{"broker": 0, "advertisedPort": 1}]}},
            ],
            "config": {"min.insync.replicas": 1},
            "authorization": {"type": "simple", "superUsers": ["a"]},
            "logging": {"type": "inline", "loggers": {"rootLogger.level": "INFO"}},
            "template": {
                "pod": {"metadata": {"labels": {"a": "b"}}, "volumes": [{"name": "v", "emptyDir": {}}]},
                "kafkaContainer": {"env": [{"name": "A"}]},
            },
        },
        "clusterCa": {"validityDays": 10, "renewalDays": 1},
        "ottla": {"console": {}},
    })
}

#[test]
fn services_need_no_login_only_if_no_listener_has_one() {
    let is_open = |kafka: &Value| {
        let mut world = world_of(kafka, &pool());
        world.command("reconcile Kafka c");
        let properties = world.command("show ConfigMap c-p-0 /data/server.properties");
        assert!(properties.contains("console.listeners=http"), "{properties}");
        properties.contains("authentication.method=NONE")
    };
    let mut kafka = kafka();
    assert!(!is_open(&kafka));
    kafka["kafka"]["listeners"][1]["authentication"] = Value::Null;
    assert!(is_open(&kafka));

    kafka["kafka"]["listeners"][1]["authentication"] = json!({"type": "tls"});
    let conditions = world_of(&kafka, &pool()).command("quietly Kafka c");
    assert!(conditions.contains("spec.ottla.console needs a listener with SCRAM"), "{conditions}");
}

#[test]
fn logins_without_authorization_are_rejected_unless_the_cluster_runs_that_way() {
    const REMOVAL: &str = r#"patch Kafka c {"spec": {"kafka": {"authorization": null}}}"#;
    const REJECTION: &str = "InvalidResource: a listener has authentication, but";
    let properties = "show ConfigMap c-p-0 /data/server.properties";
    let mut new = world_of(&kafka(), &pool());
    new.command(REMOVAL);
    assert!(new.command("quietly Kafka c").contains(REJECTION));
    assert_eq!(new.command(properties), "(none)\n");

    let mut world = world_of(&kafka(), &pool());
    converge(&mut world, 1_000);
    world.command(REMOVAL);
    assert!(world.command("quietly Kafka c").contains(REJECTION));
    assert!(world.command(properties).contains("authorizer.class.name"));

    // As the state of a cluster that was created without authorization.
    let saved = &object(&world, CONFIG_MAP, "c-kafka-state").json["data"]["state.json"];
    let mut state: Value = serde_json::from_str(saved.as_str().unwrap()).unwrap();
    state["kafka"]["kafka"]["authorization"] = Value::Null;
    let patch = json!({"data": {"state.json": state.to_string()}});
    world.command(&format!("patch ConfigMap c-kafka-state {patch}"));
    let conditions = world.command("quietly Kafka c");
    assert!(conditions.contains("Warning: NoAuthorization"), "{conditions}");
    assert!(!conditions.contains(REJECTION), "{conditions}");
}

#[test]
fn the_charts_default_listeners_replace_no_others() {
    let mut by_chart = kafka();
    by_chart["kafka"]["authorization"]["authorizerClass"] = "ottla.io/chart-default".into();
    let mut world = world_of(&by_chart, &pool());
    converge(&mut world, 1_000);
    by_chart["kafka"]["listeners"][0]["authentication"] = json!({"type": "scram-sha-512"});
    world.command(&format!("patch Kafka c {}", json!({"spec": by_chart})));
    let conditions = world.command("quietly Kafka c");
    assert!(conditions.contains("set the value cluster.listeners to [{"), "{conditions}");
    let properties = world.command("show ConfigMap c-p-0 /data/server.properties");
    assert!(properties.contains("A-9092:PLAINTEXT"), "{properties}");
}

#[test]
fn an_exporter_shows_names_without_a_login_unless_it_hides_some() {
    let shows_names = |field: &str, exporter: Value| {
        let mut kafka = kafka();
        kafka[field] = exporter;
        let mut world = world_of(&kafka, &pool());
        converge(&mut world, 1_000);
        let properties = world.command("show ConfigMap c-p-0 /data/server.properties");
        properties.contains("metrics.anonymous.names=true")
    };
    for field in ["extraMetrics", "kafkaExporter"] {
        assert!(shows_names(field, json!({"topicRegex": ".*", "prometheusEndpoint": {}})));
        assert!(!shows_names(field, json!({"groupExcludeRegex": "payroll.*"})));
        assert!(!shows_names(field, Value::Null));
    }
}

#[test]
fn the_other_new_fields_of_strimzi_1_4_are_known() {
    let mut kafka = kafka();
    kafka["cruiseControl"] = json!({"autoRebalance": [{"mode": "imbalance"}]});
    kafka["clientsCa"] = json!({"type": "strimzi", "keySize": 4096});
    let log = converge(&mut world_of(&kafka, &pool()), 1_000);
    assert!(log.contains("set balancer.enable") && log.contains("keys are ECDSA"), "{log}");
    kafka["clientsCa"] = json!({"type": "cert-manager", "certManager": {}});
    let conditions = world_of(&kafka, &pool()).command("quietly Kafka c");
    assert!(conditions.contains("let cert-manager issue the CA"), "{conditions}");
}

fn pool() -> Value {
    let volume =
        json!({"id": 0, "type": "persistent-claim", "size": "1Gi", "selector": {"a": "b"}});
    let storage = json!({"type": "jbod", "volumes": [volume, {"id": 1, "type": "ephemeral"}]});
    json!({"replicas": 1, "roles": ["broker", "controller"], "storage": storage})
}

fn world_of(kafka: &Value, pool: &Value) -> World {
    let mut world = World::new();
    let metadata = json!({"labels": {"strimzi.io/cluster": "c"}});
    let voter = json!({"id": 0, "directory": "d", "is_caught_up": true});
    let description = json!({"cluster_id": "id", "brokers": [0], "voters": [voter]});
    for command in [
        format!("put Kafka c {}", json!({"spec": kafka})),
        format!("put KafkaNodePool p {}", json!({"metadata": metadata, "spec": pool})),
        format!("reply kafka.describe {description}"),
        "reply kafka.configure null".to_owned(),
        "reply kafka.handshake null".to_owned(),
    ] {
        world.command(&command);
    }
    world
}

/// Reconciles until the Kafka is Ready and nothing is written. Each pass dies after `writes`.
fn converge(world: &mut World, writes: usize) -> String {
    let mut log = String::new();
    for _ in 0..100 {
        world.writes_left = Some(writes);
        log += &world.command("reconcile Kafka c");
        world.command("ready");
        if world.writes_left == Some(writes)
            && world.command("show Kafka c /status/conditions/0/status") == "| True\n"
        {
            return log;
        }
    }
    panic!("no convergence:\n{log}");
}

fn object<'a>(world: &'a World, kind: crate::Kind, name: &str) -> &'a Object {
    &world.objects[&Key::new(kind, "ns", name)]
}

#[test]
fn being_killed_at_any_write_changes_no_outcome() {
    let mut outcomes = Vec::new();
    for writes in [1, 3, 1_000] {
        let mut world = world_of(&kafka(), &pool());
        let mut log = converge(&mut world, writes);
        for (secret, annotation) in
            [("c-cluster-ca-cert", "force-renew"), ("c-cluster-ca", "force-replace")]
        {
            let patch =
                json!({"metadata": {"annotations": {format!("strimzi.io/{annotation}"): "true"}}});
            world.command(&format!("patch Secret {secret} {patch}"));
            log += &converge(&mut world, writes);
        }
        assert!(!log.contains("delete "), "{log}");
        let published = object(&world, SECRET, "c-cluster-ca-cert");
        assert_eq!(published.annotation("strimzi.io/ca-cert-generation"), Some("1"));
        let node = object(&world, SECRET, "c-p-0");
        assert_eq!(node.secret_text("ca.crt"), published.secret_text("ca.crt"));
        let key = object(&world, SECRET, "c-cluster-ca").secret_text("ca.key").unwrap();
        assert!(node.secret_text("tls.crt").unwrap().contains(&format!("\"signer\":\"{key}\"")));
        outcomes.push((
            world.objects.keys().map(Key::to_string).collect::<Vec<_>>(),
            object(&world, CONFIG_MAP, "c-p-0").json["data"].clone(),
            object(&world, CONFIG_MAP, "c-kafka-state").json["data"].clone(),
            object(&world, POD, "c-p-0").spec().clone(),
        ));
    }
    outcomes.dedup();
    assert_eq!(outcomes.len(), 1);
}

#[test]
fn no_value_in_any_field_causes_a_panic_or_becomes_a_setting() {
    let values = json!([null, -1, "x\nsuper.users=User:evil", [[]], {"a": 1}]);
    let specs = json!([kafka(), pool()]);
    let mut paths = Vec::new();
    pointers(&specs, "", &mut paths);
    for (path, value) in paths[1..]
        .iter()
        .flat_map(|path| crate::json::items(&values).iter().map(move |it| (path, it)))
    {
        let mut specs = specs.clone();
        let old = std::mem::replace(specs.pointer_mut(path).unwrap(), value.clone());
        let mut world = world_of(&specs[0], &specs[1]);
        // Only text reaches files; for the rest it is enough to get as far as the first write.
        world.writes_left = (!old.is_string() || !value.is_string()).then_some(0);
        let output = world.command("reconcile Kafka c");
        assert!(
            world.writes_left.is_some() || output.contains("condition NotReady"),
            "{path}: {output}"
        );
        let file = world.command("show ConfigMap c-p-0 /data/server.properties");
        assert!(!file.contains("| super.users=User:evil"), "{path} = {value}: {file}");
    }
}

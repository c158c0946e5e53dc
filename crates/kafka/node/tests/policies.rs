//! The built-in topic policies, and the Java classes that a node cannot enforce.

use std::time::Duration;

use client_core::{Admin, ClientConfig, Cluster, ConfigChange, Connection, Error, NewTopic};
use env::{Env, Sim};
use node::Node;
use wire::messages::CreateTopicsRequest;
use wire::messages::create_topics_request::CreatableTopic;
use wire::{ErrorCode, Str};

use crate::support::{
    LIMIT, client, on_a_node, set_for_all_brokers, set_request, start, start_together, start_with,
    try_to_start,
};

const PARTITIONS: &str = "topic.policy.max.partitions";
const REPLICAS: &str = "topic.policy.min.replication.factor";
const PATTERN: &str = "topic.policy.name.pattern";
const BROKER: i8 = 4;
const CLASSES: [(&str, &str); 2] = [
    ("create.topic.policy.class.name", "com.example.Policy"),
    ("principal.builder.class", "com.example.Builder"),
];

fn topic(name: &str, partitions: i32) -> NewTopic {
    NewTopic { name: Str::copy_from(name), partitions: Some(partitions), ..NewTopic::default() }
}

fn assigned(name: &str, assignment: Vec<Vec<i32>>) -> NewTopic {
    NewTopic { name: Str::copy_from(name), assignment, ..NewTopic::default() }
}

async fn create(admin: &Admin, topic: NewTopic) -> Result<(), Error> {
    admin.create_topics(vec![topic]).await?.remove(0).1.map(|_| ())
}

/// Returns the error code of a validate-only request with the default numbers.
async fn validate(admin: &Admin, name: &str) -> i16 {
    let topics = vec![CreatableTopic {
        name: Str::copy_from(name),
        num_partitions: -1,
        replication_factor: -1,
        ..CreatableTopic::default()
    }];
    let request = CreateTopicsRequest { topics, validate_only: true, ..Default::default() };
    admin.cluster().call(&request).await.expect("a response").topics[0].error_code
}

#[track_caller]
fn assert_violates(result: Result<(), Error>, setting: &str) {
    let is_expected = matches!(&result, Err(Error::Refused { code, message })
        if *code == ErrorCode::PolicyViolation && message.contains(setting));
    assert!(is_expected, "{setting}: {result:?}");
}

#[test]
fn each_policy_applies_to_every_way_of_creating_a_topic() {
    for (setting, value) in [(PARTITIONS, "1"), (REPLICAS, "2"), (PATTERN, "app-.*")] {
        on_a_node(1, async |broker, user| {
            let _node = start_with(&broker.start(), &[("num.partitions", "2")]).await;
            let cluster = client(&user.start());
            let admin = Admin::new(&cluster);
            create(&admin, topic("old", 2)).await.expect("no policy by default");
            set_for_all_brokers(&cluster, setting, value).await;

            assert_violates(create(&admin, topic("t", 2)).await, setting);
            assert_violates(create(&admin, assigned("t", vec![vec![1], vec![1]])).await, setting);
            assert_eq!(validate(&admin, "t").await, ErrorCode::PolicyViolation.code());
            // Clients that create a topic unless it exists rely on this error.
            assert_eq!(validate(&admin, "old").await, ErrorCode::TopicAlreadyExists.code());
            _ = cluster.metadata_creating(Some(&["t".into()]), true).await;

            let unset = vec![(Str::from_static(setting), ConfigChange::Delete)];
            admin.alter_configs(BROKER, &Str::new(), unset).await.expect("a change");
            create(&admin, topic("t", 2)).await.expect("it was not auto-created");
        });
    }
}

#[test]
fn a_topic_grows_up_to_the_limit_and_the_dynamic_limit_wins() {
    on_a_node(1, async |broker, user| {
        let _node = start_with(&broker.start(), &[(PARTITIONS, "2")]).await;
        let admin = Admin::new(&client(&user.start()));
        let name = Str::from_static("t");
        create(&admin, topic("t", 1)).await.expect("a topic");
        admin.create_partitions(&name, 2, None).await.expect("at the limit");
        assert_violates(admin.create_partitions(&name, 3, None).await, PARTITIONS);
        assert_violates(admin.create_partitions(&name, 3, Some(vec![vec![1]])).await, PARTITIONS);
        set_for_all_brokers(admin.cluster(), PARTITIONS, "3").await;
        admin.create_partitions(&name, 3, None).await.expect("at the new limit");
    });
}

#[test]
fn system_topics_are_exempt_and_the_prefix_of_a_tenant_is_not_matched() {
    on_a_node(1, async |broker, user| {
        let settings = [("num.partitions", "2"), ("connect.offset.storage.topic", "positions")];
        let _node = start_with(&broker.start(), &settings).await;
        let admin = Admin::new(&client(&user.start()));
        set_for_all_brokers(admin.cluster(), "tenant.acme.state", "active").await;
        set_for_all_brokers(admin.cluster(), PATTERN, "app-.*").await;
        for name in ["app-a", "acme.app-a"] {
            create(&admin, topic(name, 1)).await.expect(name);
        }
        for name in ["acme.t", "other.app-a", "_t", "__t"] {
            assert_violates(create(&admin, topic(name, 1)).await, PATTERN);
        }

        set_for_all_brokers(admin.cluster(), PARTITIONS, "1").await;
        set_for_all_brokers(admin.cluster(), REPLICAS, "2").await;
        for service in ["_confluent-ksql-_command_topic", "acme._confluent-ksql-_command_topic"] {
            create(&admin, topic(service, 1)).await.expect(service);
        }
        let mut names = vec!["positions".to_owned()];
        for row in system_topics::all().filter(|row| row.name != system_topics::CLUSTER_METADATA) {
            let name = row.name.replace('*', "x");
            names.extend([format!("acme.{name}"), name]);
            names.extend(row.per_tenant.map(|kind| system_topics::for_tenant(kind, "acme")));
        }
        for name in names {
            assert_eq!(validate(&admin, &name).await, 0, "{name}");
        }
    });
}

#[test]
fn a_topic_that_is_only_named_like_a_services_has_no_exemption() {
    on_a_node(1, async |broker, user| {
        let _node = start(&broker.start()).await;
        let admin = Admin::new(&client(&user.start()));
        let [of_user, of_service] = ["_confluent-ksql-x_a", "_confluent-ksql-x_b"];
        create(&admin, topic(of_user, 1)).await.expect("no policy by default");
        set_for_all_brokers(admin.cluster(), PARTITIONS, "1").await;
        assert_violates(create(&admin, topic(of_service, 2)).await, PARTITIONS);

        // A headless server has no command topic.
        for name in
            ["_confluent-ksql-x_configs", "_confluent-ksql-x_query_CTAS_N_1-Store-changelog"]
        {
            create(&admin, topic(name, 2)).await.expect(name);
        }

        create(&admin, topic("_confluent-ksql-x_command_topic", 1)).await.expect("a service");
        create(&admin, topic(of_service, 2)).await.expect("an exemption");
        admin.create_partitions(&of_service.into(), 3, None).await.expect("an exemption");
        assert_violates(admin.create_partitions(&of_user.into(), 3, None).await, PARTITIONS);

        // The broker creates it, but for a client.
        set_for_all_brokers(admin.cluster(), PATTERN, "app-.*").await;
        _ = admin.cluster().metadata_creating(Some(&["_confluent-ksql-x_c".into()]), true).await;
        create(&admin, topic("_confluent-ksql-x_c", 1)).await.expect("it was not auto-created");
    });
}

#[test]
fn brokers_and_controllers_reject_an_invalid_policy() {
    on_a_node(1, async |broker, user| {
        let _node = start(&broker.start()).await;
        let (env, id) = (user.start(), Str::from_static("test"));
        for port in [9092, 9093] {
            let to = Connection::open(&env, "broker", port, &id, LIMIT).await.expect("connected");
            for (resource, name, value) in
                [("", PATTERN, "("), ("", PARTITIONS, "0"), ("1", REPLICAS, "2")]
            {
                let request = set_request(BROKER, resource, name, value);
                let result = to.call(&request).await.expect("a response").responses.remove(0);
                let message = result.error_message.as_deref().unwrap_or_default();
                assert!(result.error_code != 0 && message.contains(name), "{port}: {result:?}");
            }
        }
    });
}

async fn start_voter(env: Env, id: usize) -> Node {
    crate::support::start_voter(&env, id, &[]).await
}

async fn reassign(admin: &Admin, name: &str, replicas: Vec<i32>) -> Result<(), Error> {
    let wanted = [((Str::copy_from(name), 0), Some(replicas))].into();
    let results = admin.alter_partition_reassignments(wanted, true).await?;
    results.into_values().next().expect("a result")
}

#[test]
fn a_reassignment_cannot_lower_the_replication_factor_below_the_minimum() {
    let sim = Sim::new(1);
    let (hosts, user) = ([sim.node("n1"), sim.node("n2"), sim.node("n3")], sim.node("user"));
    sim.block_on(async {
        let _nodes = start_together(&hosts, start_voter).await;
        let env = user.start();
        let cluster = Cluster::new(&env, ClientConfig::new("n1:9092", "test").expect("an address"));
        let admin = Admin::new(&cluster);
        create(&admin, assigned("old", vec![vec![1]])).await.expect("a topic");
        set_for_all_brokers(&cluster, REPLICAS, "2").await;
        create(&admin, assigned("t", vec![vec![1, 2, 3]])).await.expect("a topic");
        assert_violates(reassign(&admin, "t", vec![1]).await, REPLICAS);
        reassign(&admin, "t", vec![1, 2]).await.expect("at the minimum");

        reassign(&admin, "old", vec![2]).await.expect("a move");
        reassign(&admin, "old", vec![3]).await.expect("another target");
        env.sleep(Duration::from_secs(10)).await;
        admin.create_partitions(&Str::from_static("old"), 2, None).await.expect("a partition");
    });
}

#[test]
fn an_enforcing_class_stops_the_first_start_however_often_it_is_tried() {
    on_a_node(1, async |broker, _| {
        let env = broker.start();
        // Apache Kafka leaves an empty lock file when it is killed.
        env.files().create_dir_all("/data").expect("a directory");
        env.files().write_atomically("/data/.lock", b"").expect("a file");
        for _ in 0..2 {
            let error = try_to_start(&env, &CLASSES).await.err().expect("an error").to_string();
            for expected in [CLASSES[0].0, PATTERN, CLASSES[1].0, "ssl.principal.mapping.rules"] {
                assert!(error.contains(expected), "{error}");
            }
            assert_eq!(env.files().read_dir("/data").expect("a directory").len(), 1);
        }
    });
}

#[test]
fn an_enforcing_class_also_stops_a_node_that_has_run_before() {
    on_a_node(1, async |broker, _| {
        start(&broker.start()).await.stop().await;
        broker.kill();
        let error = try_to_start(&broker.start(), &CLASSES).await.err().expect("an error");
        assert!(CLASSES.iter().all(|(setting, _)| error.to_string().contains(setting)), "{error}");
    });
}

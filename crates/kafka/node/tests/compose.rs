//! Three brokers with the variables of an ordinary Compose file, which names no replication factor for
//! topics, keep their records through the loss of any one of them.

use std::time::Duration;

use client_core::{ClientConfig, Cluster, Producer, ProducerConfig, ProducerRecord};
use config::{ServerConfig, Sources, StaticConfig};
use env::Env;
use node::Node;

use crate::support::*;

type Variables = &'static [(&'static str, &'static str)];

const COMMON: Variables = &[
    ("KAFKA_PROCESS_ROLES", "broker,controller"),
    ("KAFKA_CONTROLLER_QUORUM_VOTERS", "1@n1:9093,2@n2:9093,3@n3:9093"),
    ("KAFKA_LISTENERS", "PLAINTEXT://:9092,CONTROLLER://:9093"),
    ("KAFKA_CONTROLLER_LISTENER_NAMES", "CONTROLLER"),
    ("KAFKA_INTER_BROKER_LISTENER_NAME", "PLAINTEXT"),
    ("KAFKA_LISTENER_SECURITY_PROTOCOL_MAP", "CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT"),
    ("KAFKA_LOG_DIRS", "/data"),
];

/// Many files for three brokers have kept these from one for a single broker.
const OF_ONE_BROKER: Variables = &[
    ("KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR", "1"),
    ("KAFKA_TRANSACTION_STATE_LOG_REPLICATION_FACTOR", "1"),
    ("KAFKA_TRANSACTION_STATE_LOG_MIN_ISR", "1"),
    ("KAFKA_GROUP_INITIAL_REBALANCE_DELAY_MS", "0"),
];

const OF_THREE_BROKERS: Variables = &[
    ("KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR", "3"),
    ("KAFKA_TRANSACTION_STATE_LOG_REPLICATION_FACTOR", "3"),
    ("KAFKA_TRANSACTION_STATE_LOG_MIN_ISR", "2"),
];

async fn start_container(env: Env, id: usize, more: Variables) -> Node {
    let given = COMMON.iter().chain(more);
    let mut environment =
        Vec::from_iter(given.map(|(name, value)| (name.to_string(), value.to_string())));
    environment.push(("KAFKA_NODE_ID".to_owned(), id.to_string()));
    let advertised = format!("PLAINTEXT://n{id}:9092,CONTROLLER://n{id}:9093");
    environment.push(("KAFKA_ADVERTISED_LISTENERS".to_owned(), advertised));
    let settings = StaticConfig::from_sources(Sources { environment, ..Sources::default() });
    let config = ServerConfig::new(settings.expect("settings")).expect("a configuration");
    let options = node_options(config, Some("cluster"));
    Box::pin(Node::start(&env, options)).await.expect("the node starts")
}

fn client_of(env: &Env, id: usize) -> Cluster {
    Cluster::new(env, ClientConfig::new(&format!("n{id}:9092"), "test").expect("an address"))
}

async fn write(cluster: &Cluster, value: &'static str) {
    let producer = Producer::new(cluster, ProducerConfig::default());
    let record = ProducerRecord { topic: TOPIC, value: Some(value.into()), ..Default::default() };
    let delivery = producer.send(record).await.expect("a record");
    delivery.settled().await.expect("acknowledged");
}

async fn leader(cluster: &Cluster) -> usize {
    let metadata = cluster.metadata(Some(&[TOPIC])).await.expect("metadata");
    usize::try_from(metadata.topics[0].partitions[0].leader_id).expect("a leader")
}

#[test]
fn an_auto_created_topic_survives_the_loss_of_its_leader() {
    for (seed, variables) in (1..).zip([&[], OF_ONE_BROKER, OF_THREE_BROKERS]) {
        on_three_hosts(seed, async |hosts, user| {
            let _nodes = start_together(hosts, |env, id| start_container(env, id, variables)).await;
            let env = user.start();
            let cluster = client_of(&env, 1);
            write(&cluster, "before").await;
            let lost = leader(&cluster).await;
            hosts[lost - 1].kill();
            env.sleep(Duration::from_secs(30)).await;

            let cluster = client_of(&env, lost % 3 + 1);
            write(&cluster, "after").await;
            let successor = client_of(&env, leader(&cluster).await);
            assert_eq!(read_all(&successor).await, ["before", "after"], "{variables:?}");
        });
    }
}

//! Simulated brokers, and what the tests do to them.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use client_core::{
    Admin, ClientConfig, Cluster, Consumer, ConsumerConfig, Isolation, NewTopic, OffsetReset,
    Producer, ProducerConfig, ProducerRecord, Str,
};
use config::{Origin, ServerConfig, StaticConfig};
use env::{Env, Sim, SimNode};
use node::{Loggers, Node, NodeOptions};
use ottla_streams::serdes::StringSerde;
use ottla_streams::{
    Consumed, Embedding, Grouped, KStream, KafkaStreams, LocalState, Materialized, Mode, Produced,
    StreamsBuilder, StreamsConfig, Topology,
};
use tracing_subscriber::fmt::format::Writer;
use tracing_subscriber::fmt::time::FormatTime;

pub(crate) const EXACTLY_ONCE: (&str, &str) = ("processing.guarantee", "exactly_once_v2");
pub(crate) const AT_LEAST_ONCE: (&str, &str) = ("processing.guarantee", "at_least_once");
pub(crate) const NO_CACHE: (&str, &str) = ("statestore.cache.max.bytes", "0");

/// The values of each key, in order.
pub(crate) type ByKey = BTreeMap<String, Vec<String>>;

pub(crate) struct World {
    pub(crate) sim: Sim,
    pub(crate) brokers: Vec<SimNode>,
    pub(crate) cluster: Cluster,
    producer: Producer,
    creates_topics: bool,
}

struct SimulatedTime(tokio::time::Instant);

impl FormatTime for SimulatedTime {
    fn format_time(&self, writer: &mut Writer<'_>) -> std::fmt::Result {
        write!(writer, "{:.3}", self.0.elapsed().as_secs_f64())
    }
}

pub(crate) async fn sleep_ms(ms: u64) {
    tokio::time::sleep(Duration::from_millis(ms)).await;
}

/// Waits for at most two simulated minutes.
pub(crate) async fn until(what: &str, mut is_met: impl AsyncFnMut() -> bool) {
    let deadline = tokio::time::Instant::now() + Duration::from_secs(120);
    let mut pause = 5;
    while !is_met().await {
        assert!(tokio::time::Instant::now() < deadline, "never: {what}");
        sleep_ms(pause).await;
        pause = (pause * 2).min(500);
    }
}

impl World {
    /// `RUST_LOG` shows the logs.
    pub(crate) fn run<T>(seed: u64, brokers: usize, test: impl AsyncFnOnce(&Self) -> T) -> T {
        Self::run_with(seed, brokers, false, test)
    }

    /// Runs a test on one broker with `auto.create.topics.enable`.
    pub(crate) fn creating_topics(test: impl AsyncFnOnce(&Self)) {
        Self::run_with(1, 1, true, test);
    }

    fn run_with<T>(
        seed: u64,
        brokers: usize,
        creates_topics: bool,
        test: impl AsyncFnOnce(&Self) -> T,
    ) -> T {
        if let Ok(filter) = tracing_subscriber::EnvFilter::try_from_default_env() {
            let logs = tracing_subscriber::fmt().with_env_filter(filter).with_test_writer();
            _ = logs
                .with_ansi(false)
                .with_timer(SimulatedTime(tokio::time::Instant::now()))
                .try_init();
        }
        let sim = Sim::new(seed);
        sim.network().set_latency(Duration::ZERO..=Duration::from_millis(1));
        let brokers: Vec<_> = (1..=brokers).map(|id| sim.node(&format!("n{id}"))).collect();
        let cluster = client(&sim.node("test").start(), brokers.len());
        let producer = Producer::new(&cluster, ProducerConfig::default());
        let world = Self { sim, brokers, cluster, producer, creates_topics };
        world.sim.block_on(Box::pin(async {
            (0..world.brokers.len()).for_each(|index| world.start_broker(index));
            until("the brokers serve", async || {
                let metadata = world.cluster.metadata(Some(&[])).await;
                metadata.is_ok_and(|metadata| metadata.brokers.len() == world.brokers.len())
            })
            .await;
            test(&world).await
        }))
    }

    pub(crate) fn start_broker(&self, index: usize) {
        let (id, count) = (index + 1, self.brokers.len());
        let voters: Vec<_> = (1..=count).map(|id| format!("{id}@n{id}:9093")).collect();
        let (replicas, in_sync) = (count.to_string(), count.min(2).to_string());
        let mut settings = StaticConfig::new();
        for (name, value) in [
            ("process.roles", "broker,controller"),
            ("node.id", &id.to_string()),
            ("listeners", "PLAINTEXT://:9092,CONTROLLER://:9093"),
            ("advertised.listeners", &format!("PLAINTEXT://n{id}:9092,CONTROLLER://n{id}:9093")),
            ("controller.listener.names", "CONTROLLER"),
            ("controller.quorum.voters", &voters.join(",")),
            ("log.dirs", "/data"),
            ("auto.create.topics.enable", if self.creates_topics { "true" } else { "false" }),
            ("default.replication.factor", &replicas),
            ("min.insync.replicas", &in_sync),
            ("offsets.topic.num.partitions", "2"),
            ("offsets.topic.replication.factor", &replicas),
            ("transaction.state.log.num.partitions", "2"),
            ("transaction.state.log.replication.factor", &replicas),
            ("transaction.state.log.min.isr", &in_sync),
            ("broker.heartbeat.interval.ms", "1000"),
            ("broker.session.timeout.ms", "3000"),
            ("group.initial.rebalance.delay.ms", "0"),
            ("group.min.session.timeout.ms", "1000"),
            ("group.streams.min.session.timeout.ms", "1000"),
            ("group.streams.min.heartbeat.interval.ms", "100"),
        ] {
            settings.set(name, value, Origin::CommandLine);
        }
        let options = NodeOptions {
            config: ServerConfig::new(settings).unwrap(),
            cluster_id: Some("MkU3OEVBNTcwNTJENDM2Qg".to_owned()),
            data_threads: 1,
            loggers: Loggers::none(),
        };
        let env = self.brokers[index].start();
        drop(env.clone().spawn("broker", async move {
            let node = Box::pin(Node::start(&env, options)).await.unwrap();
            panic!("broker {id} failed: {}", node.failed().await);
        }));
    }

    pub(crate) fn admin(&self) -> Admin {
        Admin::new(&self.cluster)
    }

    pub(crate) async fn create(&self, topics: &[(&str, i32)]) {
        let topic = |(name, partitions): &(&str, i32)| NewTopic {
            name: Str::copy_from(name),
            partitions: Some(*partitions),
            replication_factor: None,
            assignment: Vec::new(),
            configs: vec![("retention.ms".into(), "-1".into())],
        };
        let results = self.admin().create_topics(topics.iter().map(topic).collect()).await.unwrap();
        results.into_iter().for_each(|(_, result)| _ = result.unwrap());
    }

    pub(crate) async fn delete(&self, topic: &str) {
        self.admin().delete_topics(&[Str::copy_from(topic)]).await.unwrap();
    }

    pub(crate) async fn exists(&self, topic: &str) -> bool {
        let metadata = self.cluster.metadata(Some(&[Str::copy_from(topic)])).await.unwrap();
        metadata.topics[0].error_code == 0
    }

    /// Produces records of key, value and timestamp, and waits until all are acknowledged.
    pub(crate) async fn produce<V: AsRef<[u8]>>(&self, topic: &str, records: &[(&str, V, i64)]) {
        for (key, value, timestamp) in records {
            let record = ProducerRecord {
                topic: Str::copy_from(topic),
                timestamp: Some(*timestamp),
                key: Some(Bytes::copy_from_slice(key.as_bytes())),
                value: Some(Bytes::copy_from_slice(value.as_ref())),
                ..ProducerRecord::default()
            };
            self.producer.send(record).await.unwrap();
        }
        self.producer.flush_checked().await.unwrap();
    }

    async fn end_offsets(&self, topic: &str, timestamp: i64) -> BTreeMap<(Str, i32), i64> {
        let topic = Str::copy_from(topic);
        let count = self.cluster.partitions(&topic, false).await.unwrap().len() as i32;
        let asked: BTreeMap<_, _> = (0..count).map(|at| ((topic.clone(), at), timestamp)).collect();
        let list = || async {
            let all = self.admin().list_offsets(asked.clone(), false).await?.into_iter();
            all.map(|(at, result)| Ok((at, result?.offset))).collect()
        };
        self.cluster.retrying(list).await.unwrap()
    }

    /// Returns the sum of the log start offsets.
    pub(crate) async fn purged(&self, topic: &str) -> i64 {
        self.end_offsets(topic, -2).await.values().sum()
    }

    /// Reads the committed records of a topic, waiting for open transactions.
    pub(crate) async fn read(&self, topic: &str) -> ByKey {
        let ends = self.end_offsets(topic, -1).await;
        let config = ConsumerConfig {
            offset_reset: OffsetReset::Earliest,
            isolation: Isolation::ReadCommitted,
            fetch_wait_max: Duration::from_millis(20),
            ..ConsumerConfig::default()
        };
        let mut consumer = Consumer::long_lived(&self.cluster, config);
        consumer.assign(&ends.keys().cloned().collect::<Vec<_>>());
        let mut found = ByKey::new();
        let text =
            |bytes: Option<Bytes>| String::from_utf8_lossy(&bytes.unwrap_or_default()).into();
        until("a topic is read", async || {
            for record in consumer.poll(Duration::from_millis(20)).await.unwrap() {
                found.entry(text(record.key)).or_default().push(text(record.value));
            }
            ends.iter().all(|(at, end)| consumer.position(at) >= Some(*end))
        })
        .await;
        found
    }

    /// Waits until the group `app` has committed the ends of these topics, in this order.
    pub(crate) async fn processed(&self, topics: &[&str]) {
        for topic in topics {
            until(&format!("{topic} is processed"), async || {
                let ends = self.end_offsets(topic, -1).await;
                let partitions: Vec<_> = ends.keys().cloned().collect();
                let group = Str::from("app");
                let committed =
                    client_core::committed_offsets(&self.cluster, &group, &partitions).await;
                let Ok(committed) = committed else { return false };
                ends.iter().all(|(at, end)| committed.get(at).map_or(0, |own| own.offset) == *end)
            })
            .await;
        }
    }

    /// Returns a host for instances, whose state directory survives them.
    pub(crate) fn host(&self, name: &str) -> Host {
        let (node, state) = (self.sim.node(name), LocalState::simulated());
        Host { node_id: None, node, state, brokers: self.brokers.len(), mode: Mode::Group }
    }
}

fn client(env: &Env, brokers: usize) -> Cluster {
    let servers: Vec<_> = (1..=brokers).map(|id| format!("n{id}:9092")).collect();
    Cluster::new(env, ClientConfig::new(&servers.join(","), "test").unwrap())
}

pub(crate) struct Host {
    /// The broker in which the application runs, as SQL does.
    pub(crate) node_id: Option<i32>,
    pub(crate) node: SimNode,
    pub(crate) state: LocalState,
    pub(crate) mode: Mode,
    brokers: usize,
}

impl Host {
    /// Ends the host's process, and creates an instance of the application `app` in a new one.
    pub(crate) fn create(&self, topology: Topology, properties: &[(&str, &str)]) -> KafkaStreams {
        let all = [("application.id", "app")].into_iter().chain(properties.iter().copied());
        self.create_with(topology, StreamsConfig::from_properties(all).unwrap())
    }

    pub(crate) fn create_with(&self, topology: Topology, config: StreamsConfig) -> KafkaStreams {
        self.node.kill();
        let cluster = client(&self.node.start(), self.brokers);
        let cluster = Cluster::new(
            cluster.env(),
            ClientConfig { node_id: self.node_id, ..cluster.config().clone() },
        );
        let embedding = Embedding { cluster, state: self.state.clone(), mode: self.mode };
        KafkaStreams::embedded(topology, config, embedding).unwrap()
    }

    pub(crate) fn start(&self, topology: Topology, properties: &[(&str, &str)]) -> KafkaStreams {
        let streams = self.create(topology, properties);
        streams.start().unwrap();
        streams
    }
}

pub(crate) fn strings(builder: &StreamsBuilder, topic: &str) -> KStream<String, String> {
    builder.stream(topic, Consumed::with(StringSerde, StringSerde))
}

pub(crate) fn write(stream: &KStream<String, String>, topic: &str) {
    stream.to(topic, Produced::with(StringSerde, StringSerde));
}

/// Counts the values of `input` in a store of this name, and writes the counts to `counts`.
pub(crate) fn count_values(input: &KStream<String, String>, store: &str) {
    let grouped = Grouped::with(StringSerde, StringSerde).with_name("words");
    let materialized = Materialized::with(StringSerde, ottla_streams::serdes::I64Serde);
    let counts = input.group_by(|_, value| value.cloned(), grouped).aggregate(
        || 0_i64,
        |_, _, count| count + 1,
        materialized.with_name(store),
    );
    write(&counts.to_stream().map_values(|count| count.to_string()), "counts");
}

pub(crate) const REPARTITION: &str = "app-words-repartition";

pub(crate) fn word_count() -> Topology {
    let builder = StreamsBuilder::new();
    count_values(&strings(&builder, "input"), "counts");
    builder.build().unwrap()
}

/// Formats the values of each key, as in `a=1,2 b=1`.
pub(crate) fn show(records: &ByKey) -> String {
    let each = records.iter().map(|(key, values)| format!("{key}={}", values.join(",")));
    each.collect::<Vec<_>>().join(" ")
}

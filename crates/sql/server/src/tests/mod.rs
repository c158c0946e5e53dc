//! Servers beside a simulated broker, asked over HTTP.

mod ad_hoc;
mod bad_records;
mod captured;
mod cluster;
mod collations;
mod deletions;
mod dialect;
mod encrypted;
mod engines;
mod epochs;
mod inputs;
mod limits;
mod lineage;
mod loads;
mod losses;
mod migration;
mod oracle;
mod outages;
mod placement;
mod plain_json;
mod plan_cache;
mod queries;
mod reads;
mod replace;
mod scans;
mod size;
mod standard;
mod statements;
mod tables;
mod time;
mod transaction_requests;
mod upgrade;
mod warnings;

use std::cell::OnceCell;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use client_core::{
    Admin, ClientConfig, Cluster, NewTopic, Producer, ProducerConfig, ProducerRecord, StateTopic,
};
use config::{Origin, ServerConfig, StaticConfig};
use env::{Env, ListenOptions, Sim, SimNode};
use node::{BrokerView, Loggers, Node, NodeOptions};
use serde_json::{Value as Json, json};
use web::client::{Client, ClientRequest, StreamedResponse};
use web::{HeaderMap, Method, header};
use wire::Str;

use crate::session::Session;
use crate::{Config, Options, Roster, SqlServer};

const PORT: u16 = 8088;
/// How ksqlDB's language rejects a statement of standard SQL.
const IS_STANDARD: &str = "This is standard SQL.";
const TIMEOUT: Duration = Duration::from_mins(5);

struct World {
    sim: Sim,
    /// The client's.
    env: Env,
    cluster: Cluster,
    broker: Env,
    broker_node: SimNode,
    /// Set before a test begins.
    broker_view: OnceCell<BrokerView>,
    /// What the servers are told.
    has_older_node: Arc<AtomicBool>,
}

/// Runs a test with a broker.
fn simulate(test: impl AsyncFnOnce(&World)) {
    simulate_seed(1, test);
}

fn simulate_seed(seed: u64, test: impl AsyncFnOnce(&World)) {
    let sim = Sim::new(seed);
    let broker_node = sim.node("broker");
    let broker = broker_node.start();
    let env = sim.node("client").start();
    let mut settings = StaticConfig::new();
    for (name, value) in [
        ("process.roles", "broker,controller"),
        ("node.id", "1"),
        ("listeners", "PLAINTEXT://:9092,CONTROLLER://:9093"),
        ("advertised.listeners", "PLAINTEXT://broker:9092,CONTROLLER://broker:9093"),
        ("controller.listener.names", "CONTROLLER"),
        ("controller.quorum.bootstrap.servers", "broker:9093"),
        ("log.dirs", "/data"),
        ("encryption.key.file", "/keys"),
        ("encryption.key.check.interval.ms", "5000"),
        ("offsets.topic.replication.factor", "1"),
        ("offsets.topic.num.partitions", "1"),
        ("deletion.protection.services.enable", "false"),
        ("transaction.state.log.replication.factor", "1"),
        ("transaction.state.log.min.isr", "1"),
        ("transaction.state.log.num.partitions", "1"),
    ] {
        settings.set(name, value, Origin::CommandLine);
    }
    let keys = b"k:1=AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA=";
    broker.files().write_atomically("/keys", keys).unwrap();
    let config = ServerConfig::new(settings).unwrap();
    let options =
        NodeOptions { config, cluster_id: None, data_threads: 1, loggers: Loggers::none() };
    let cluster = Cluster::new(&env, ClientConfig::new("broker:9092", "test").unwrap());
    let has_older_node = Arc::default();
    let world = World {
        sim,
        env,
        cluster,
        broker: broker.clone(),
        broker_node,
        broker_view: OnceCell::new(),
        has_older_node,
    };
    world.sim.block_on(async {
        let node = Node::start(&broker, options).await.unwrap();
        world.broker_view.get_or_init(|| node.broker_view().unwrap());
        test(&world).await;
    });
}

/// The client of one server.
#[derive(Clone)]
struct Api {
    env: Env,
    host: &'static str,
    node: SimNode,
}

impl World {
    fn server(&self, env: &Env, properties: &[(&str, &str)]) -> SqlServer {
        self.server_in(None, env, properties)
    }

    fn server_in(
        &self,
        roster: Option<Roster>,
        env: &Env,
        properties: &[(&str, &str)],
    ) -> SqlServer {
        let defaults = [("auto.offset.reset", "earliest"), ("commit.interval.ms", "100")];
        let (config, unknown) = Config::new(defaults.iter().chain(properties).copied()).unwrap();
        assert_eq!(unknown, Vec::<String>::new());
        let connect = config.connect_url().and_then(web::client::Target::parse);
        let has_older_node = Arc::clone(&self.has_older_node);
        let options = Options {
            config,
            client: self.cluster.config().clone(),
            logins: None,
            check_owner: None,
            owner_without_login: None,
            realm: String::new(),
            registry: Arc::new(|_, _| Ok(None)),
            connect: connect.map(|url| crate::server::Endpoint::Url(url, None)),
            peer_tls: None,
            nodes: None,
            roster,
            are_nodes_upgraded: Some(Arc::new(move || !has_older_node.load(Ordering::Relaxed))),
            state_dirs: vec!["/state".into()],
        };
        SqlServer::new(env, options).unwrap()
    }

    /// Starts a server on a host of its own.
    fn start(&self, host: &'static str, properties: &[(&str, &str)]) -> Api {
        self.start_with(host, properties, |_| ())
    }

    /// `prepare` writes files on the host first.
    fn start_with(
        &self,
        host: &'static str,
        properties: &[(&str, &str)],
        prepare: impl FnOnce(&Env),
    ) -> Api {
        self.launch(host, properties, prepare).0
    }

    /// Also returns a session in standard SQL, for a test that reads a result step by step.
    fn launch(
        &self,
        host: &'static str,
        properties: &[(&str, &str)],
        prepare: impl FnOnce(&Env),
    ) -> (Api, Session) {
        let node = self.sim.node(host);
        let env = node.start();
        prepare(&env);
        self.serve(host, node, &env, self.server(&env, properties))
    }

    fn serve(
        &self,
        host: &'static str,
        node: SimNode,
        env: &Env,
        server: SqlServer,
    ) -> (Api, Session) {
        let mut session = Session::new(&server.0, Arc::clone(&server.0.own));
        session.dialect = sql_binder::Dialect::Postgres;
        let port = env.network().bind(([0, 0, 0, 0], PORT).into(), &ListenOptions::default());
        let options = web::Options { streaming: true, ..web::Options::default() };
        drop(env.spawn("sql", server.run(Some((host.to_owned(), PORT)))));
        let listener = port.unwrap().listen().unwrap();
        drop(env.spawn("http", web::serve(env.clone(), listener, options, Arc::new(server))));
        (Api { env: self.env.clone(), host, node }, session)
    }

    /// The names of the topics, without the brokers' own.
    async fn topics(&self) -> Vec<String> {
        let topics = Admin::new(&self.cluster).list_topics().await.unwrap().into_iter();
        topics.filter(|it| !it.is_internal).map(|it| it.name.unwrap().to_string()).collect()
    }

    async fn delete(&self, topic: &str) {
        Admin::new(&self.cluster)
            .delete_topics(&[Str::copy_from(topic)])
            .await
            .unwrap()
            .remove(0)
            .1
            .unwrap();
    }

    async fn create(&self, topic: &str, partitions: i32, configs: &[(&'static str, &'static str)]) {
        let configs =
            configs.iter().map(|(name, value)| ((*name).into(), (*value).into())).collect();
        let spec = NewTopic { partitions: Some(partitions), configs, ..NewTopic::default() };
        assert!(StateTopic::new(&self.cluster, Str::copy_from(topic)).create(spec).await.unwrap());
    }

    /// Appends records to partition 0.
    async fn append(&self, topic: &'static str, records: &[[String; 2]]) {
        let producer = Producer::new(&self.cluster, ProducerConfig::default());
        let mut deliveries = Vec::new();
        for [key, value] in records.iter().cloned() {
            let record = ProducerRecord {
                topic: topic.into(),
                partition: Some(0),
                key: Some(key.into()),
                value: Some(value.into()),
                ..ProducerRecord::default()
            };
            deliveries.push(producer.send(record).await.unwrap());
        }
        for delivery in deliveries {
            delivery.settled().await.unwrap();
        }
    }

    async fn sleep(&self, seconds: u64) {
        self.env.sleep(Duration::from_secs(seconds)).await;
    }

    /// Lets the queries process what they have been given.
    async fn settle(&self) {
        self.env.sleep(Duration::from_secs(3)).await;
    }
}

impl Api {
    async fn open(&self, path: &str, accept: &'static str, body: String) -> StreamedResponse {
        let method = if body.is_empty() { Method::GET } else { Method::POST };
        let headers = HeaderMap::from_iter([(header::ACCEPT, accept.try_into().unwrap())]);
        let request = ClientRequest { method, target: path.to_owned(), headers, body: body.into() };
        let mut client = Client::new(self.env.clone(), self.host, PORT, None, TIMEOUT);
        client.send_streaming(&request).await.unwrap()
    }

    async fn text(&self, path: &str, accept: &'static str, body: String) -> (u16, String) {
        let mut response = self.open(path, accept, body).await;
        (response.status, rest_of(&mut response).await)
    }

    /// Without a dialect in `body`, it repeats the request in standard SQL if the error says so.
    async fn post(&self, path: &str, mut body: Json) -> (u16, Json) {
        let (status, result) = self.post_once(path, &body).await;
        if !body["dialect"].is_null() || !names_standard_sql(&result) {
            return (status, result);
        }
        body["dialect"] = "postgres".into();
        self.post_once(path, &body).await
    }

    async fn post_once(&self, path: &str, body: &Json) -> (u16, Json) {
        let body = if body.is_null() { String::new() } else { body.to_string() };
        let (status, text) = self.text(path, "application/json", body).await;
        (status, serde_json::from_str(&text).unwrap_or_else(|error| panic!("{error}: {text}")))
    }

    async fn get(&self, path: &str) -> (u16, Json) {
        self.post(path, Json::Null).await
    }

    /// Runs a script. If it has standard SQL, each statement is a request in its own language.
    async fn execute(&self, sql: &str) -> Json {
        let (status, entities) = self.post_once("/ksql", &json!({"ksql": sql})).await;
        if !names_standard_sql(&entities) {
            assert_eq!(status, 200, "{sql}: {entities}");
            return entities;
        }
        let mut all = Vec::new();
        let mut properties = json!({});
        for statement in crate::session::statements(sql).unwrap() {
            let parsed = sql_syntax::parse_statement(statement.text, statement.position, &|_| None);
            if let Ok(sql_syntax::Statement::Set { name, value }) = parsed {
                properties[name] = value.into();
            }
            let body = json!({"ksql": statement.text, "properties": properties});
            let (status, entities) = self.post("/ksql", body).await;
            assert_eq!(status, 200, "{}: {entities}", statement.text);
            all.extend_from_slice(entities.as_array().unwrap());
        }
        all.into()
    }

    /// The code and the message with which a request fails.
    async fn refusal(&self, path: &str, body: Json) -> (u64, String) {
        let (status, error) = self.post(path, body).await;
        let code = error["error_code"].as_u64().unwrap_or_else(|| panic!("accepted: {error}"));
        assert_eq!(u64::from(status), code / 100);
        (code, error["message"].as_str().unwrap().to_owned())
    }

    /// The state of the first persistent query, with the cause of an error.
    async fn state(&self) -> String {
        let query = &self.execute("SHOW QUERIES;").await[0]["queries"][0];
        let parts = [&query["state"], &query["error"]].into_iter().filter_map(Json::as_str);
        parts.collect::<Vec<_>>().join(": ")
    }

    /// The value of the first metric whose line starts like this.
    async fn metric(&self, start: &str) -> String {
        let (_, page) = self.text("/metrics", "*/*", String::new()).await;
        let line = page.lines().find(|line| line.starts_with(start)).unwrap();
        line.rsplit(' ').next().unwrap().to_owned()
    }

    /// The rows of a query that ends.
    async fn rows(&self, sql: &str) -> Json {
        let (status, result) = self.post("/query-stream", json!({"sql": sql})).await;
        assert_eq!(status, 200, "{sql}: {result}");
        result.as_array().unwrap()[1..].into()
    }
}

/// The newest records of a topic.
async fn sample(cluster: &Cluster, topic: &str) -> crate::error::Result<Vec<sql::InputRecord>> {
    let mut layout = crate::layout::Layout::fetch(cluster, topic).await?.unwrap();
    let offsets = layout.offsets(cluster).await?;
    Box::pin(crate::scan::sample(cluster, layout, &offsets)).await
}

fn names_standard_sql(response: &Json) -> bool {
    response["message"].as_str().is_some_and(|message| message.contains(IS_STANDARD))
}

async fn rest_of(response: &mut StreamedResponse) -> String {
    let mut bytes = Vec::new();
    while let Some(piece) = response.next().await.unwrap() {
        bytes.extend_from_slice(&piece);
    }
    String::from_utf8(bytes).unwrap()
}

/// A stream of visits with four partitions, and a table that counts them by page.
const VISITS: &str = "
    CREATE STREAM visits (page STRING KEY, seconds INT)
      WITH (KAFKA_TOPIC='visits', PARTITIONS=4, VALUE_FORMAT='JSON');
    CREATE TABLE totals AS SELECT page, SUM(seconds) AS total FROM visits GROUP BY page;";

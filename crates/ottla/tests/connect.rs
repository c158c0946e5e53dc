//! Workers of Kafka Connect beside a broker, in a simulation: files become topics and topics files.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use client_core::{Consumer, ConsumerConfig, Isolation, OffsetReset};
use connect::{
    Api, Attached, Catalogue, Herder, Remote, RestAddress, Worker, WorkerSettings, file_connectors,
};
use connector::{
    Connector, Description, Error, Errors, Fencing, Plugin, Report, Settings, Sink, SinkRecord,
    SinkTask, TopicPartition,
};
use env::{Env, ListenOptions, Sim, SimNode, Task};
use wire::Str;

use crate::support;
#[allow(dead_code, reason = "only requests are needed")]
use crate::transcript;

const PORT: u16 = 8083;
pub(crate) const BROKER: &[(&str, &str)] =
    &[("group.initial.rebalance.delay.ms", "0"), ("offsets.topic.replication.factor", "1")];
pub(crate) const SOURCE: &str = r#"{"name":"src","config":{"connector.class":"FileStreamSource","file":"/in","topic":"lines"}}"#;
const SINK: &str = r#"{"name":"snk","config":{"connector.class":"FileStreamSink","file":"/out","topics":"lines"}}"#;

/// A sink whose other side is away.
struct Away;

pub(crate) const AWAY: Description = Description {
    class: "test.Away",
    version: "1",
    title: "Away",
    summary: "It takes no record.",
    ..Description::DEFAULT
};

#[async_trait]
impl Connector for Away {
    fn description(&self) -> &Description {
        &AWAY
    }

    async fn test(&self, _: &Settings) -> Report {
        Report::default()
    }
}

#[async_trait]
impl Sink for Away {
    fn fencing(&self) -> Fencing {
        Fencing::Lease("It writes nothing.")
    }

    async fn start(&self, _: Settings, _: Arc<dyn Errors>) -> Result<Box<dyn SinkTask>, Error> {
        Ok(Box::new(Away))
    }
}

#[async_trait]
impl SinkTask for Away {
    async fn put(&mut self, records: &[SinkRecord]) -> Result<(), Error> {
        if records.is_empty() { Ok(()) } else { Err(Error::Retry("it is away".to_owned())) }
    }

    async fn flush(
        &mut self,
        read: &BTreeMap<TopicPartition, i64>,
    ) -> Result<BTreeMap<TopicPartition, i64>, Error> {
        Ok(read.clone())
    }
}

/// A worker whose REST interface others reach under the name of its node.
pub(crate) struct Running {
    pub(crate) env: Env,
    pub(crate) herder: Herder,
    api: Api,
    _serving: Task<()>,
}

pub(crate) async fn worker(node: &SimNode, name: &str, more: &[(&str, &str)]) -> Running {
    let env = node.start();
    let values = [("bootstrap.servers", "broker:9092"), ("offset.flush.interval.ms", "100")];
    let values = values.iter().chain(more).map(|(name, value)| ((*name).into(), (*value).into()));
    let settings = WorkerSettings::new(values.collect::<BTreeMap<_, _>>()).expect("they are good");
    let mut connectors = file_connectors(&env);
    connectors.push(Plugin::Sink(Box::new(Away)));
    connectors.extend(crate::connect_outages::plugins(&env));
    connectors.push(Plugin::Source(Box::new(crate::connect_tables::Database)));
    let catalogue = Catalogue::new(connectors, &[]);
    let worker = Worker::new(&env, format!("{name}:{PORT}"), settings, catalogue).await;
    let herder = Herder::start(&worker.expect("it can work")).await.expect("it starts");
    let api = Api::new(&herder);
    let address = SocketAddr::from(([0, 0, 0, 0], PORT));
    let port = env.network().bind(address, &ListenOptions::default()).expect("a port");
    let listener = port.listen().expect("a listener");
    let serving = web::serve(env.clone(), listener, web::Options::default(), Arc::new(api.clone()));
    let serving = env.spawn("worker", serving);
    Running { env, herder, api, _serving: serving }
}

impl Running {
    pub(crate) async fn ask(&self, line: &str, body: &str) -> String {
        transcript::ask(&self.api, line, body).await
    }

    /// Waits, in simulated time, until an answer has a text in it.
    pub(crate) async fn until(&self, path: &str, text: &str) {
        let mut last = String::new();
        for _ in 0..600 {
            last = self.ask(&format!("GET {path}"), "").await;
            if last.contains(text) {
                return;
            }
            self.env.sleep(Duration::from_millis(100)).await;
        }
        panic!("{path} has no {text}: {last}");
    }

    async fn until_file(&self, path: &str, content: &str) {
        let mut last = Vec::new();
        for _ in 0..600 {
            last = self.env.files().read(path).unwrap_or_default();
            if last == content.as_bytes() {
                return;
            }
            self.env.sleep(Duration::from_millis(100)).await;
        }
        panic!("{path} has {:?}", String::from_utf8_lossy(&last));
    }
}

#[test]
fn a_worker_by_itself_goes_on_where_it_was() {
    let sim = Sim::new(1);
    let (broker, node) = (sim.node("broker"), sim.node("one"));
    sim.block_on(async {
        let _broker = support::start_with(&broker.start(), BROKER).await;
        let alone = [("offset.storage.file.filename", "/offsets")];
        let worker = self::worker(&node, "one", &alone).await;
        worker.env.files().write_atomically("/in", b"one\ntwo\n").expect("a file");
        assert_eq!(worker.ask("GET /connectors", "").await, "200 []");
        let created = worker.ask("POST /connectors", SOURCE).await;
        assert!(created.starts_with("201 ") && created.contains(r#""tasks":[{"#), "{created}");
        assert!(worker.ask("POST /connectors", SOURCE).await.starts_with("409 "));
        assert!(worker.ask("POST /connectors", SINK).await.starts_with("201 "));
        worker.until_file("/out", "one\ntwo\n").await;
        worker.until("/connectors/src/offsets", r#"{"position":8}"#).await;
        worker.until("/connectors/snk/offsets", r#"{"kafka_offset":2}"#).await;
        assert!(worker.ask("PUT /connectors/src/pause", "").await.starts_with("202"));
        worker.until("/connectors/src/status", r#""id":0,"state":"PAUSED""#).await;
        assert!(worker.ask("PUT /connectors/src/stop", "").await.starts_with("204"));
        let altered = r#"{"offsets":[{"partition":{"filename":"/in"},"offset":{"position":4}}]}"#;
        assert!(worker.ask("PATCH /connectors/src/offsets", altered).await.starts_with("200"));
        assert!(worker.ask("PUT /connectors/src/resume", "").await.starts_with("202"));
        worker.until_file("/out", "one\ntwo\ntwo\n").await;
        worker.herder.shut_down().await;
        // The next process reads the file with offsets.
        node.kill();
        let worker = self::worker(&node, "one", &alone).await;
        worker.until("/connectors", "[]").await;
        assert!(worker.ask("POST /connectors", SOURCE).await.starts_with("201 "));
        worker.until("/connectors/src/offsets", r#"{"position":8}"#).await;
    });
}

#[test]
fn without_automatic_creation_a_worker_needs_its_topics_created_first() {
    let sim = Sim::new(2);
    let (broker, node) = (sim.node("broker"), sim.node("one"));
    sim.block_on(async {
        let _broker = support::start_with(&broker.start(), BROKER).await;
        let values = [
            ("bootstrap.servers", "broker:9092"),
            ("group.id", "workers"),
            ("internal.topics.automatic.creation.enable", "false"),
            ("config.storage.replication.factor", "1"),
            ("offset.storage.replication.factor", "1"),
            ("status.storage.replication.factor", "1"),
        ];
        let values = values.map(|(name, value)| (name.to_owned(), value.to_owned()));
        let (env, settings) = (node.start(), WorkerSettings::new(values.into()).expect("valid"));
        let open = || {
            let catalogue = Catalogue::new(Vec::new(), &[]);
            Worker::new(&env, format!("one:{PORT}"), settings.clone(), catalogue)
        };
        let error = open().await.err().expect("a missing topic").to_string();
        assert!(error.contains("'connect-configs' specified via the 'config.storage.topic'"));
        for is_new in [true, false] {
            let topics = connect::create_internal_topics(&env, &settings).await.expect("created");
            let names = ["connect-offsets", "connect-configs", "connect-status"];
            assert_eq!(topics, names.map(|name| (name.to_owned(), is_new)));
        }
        assert!(open().await.is_ok());
    });
}

#[test]
fn workers_share_connectors_and_take_over() {
    let sim = Sim::new(2);
    let nodes = [sim.node("one"), sim.node("two")];
    let broker = sim.node("broker");
    sim.block_on(async {
        let _broker = support::start_with(&broker.start(), BROKER).await;
        let group = [
            ("group.id", "workers"),
            ("config.storage.replication.factor", "1"),
            ("offset.storage.replication.factor", "1"),
            ("status.storage.replication.factor", "1"),
            ("scheduled.rebalance.max.delay.ms", "0"),
        ];
        let one = worker(&nodes[0], "one", &group).await;
        let two = worker(&nodes[1], "two", &group).await;
        for worker in [&one, &two] {
            worker.env.files().write_atomically("/in", b"one\ntwo\n").expect("a file");
        }
        // Whoever is asked hands the request to the leader; during a rebalance there is none.
        for (worker, body) in [(&one, SOURCE), (&two, SINK)] {
            for _ in 0..100 {
                let answer = worker.ask("POST /connectors", body).await;
                if answer.starts_with("201 ") {
                    break;
                }
                assert!(answer.starts_with("409 "), "{answer}");
                worker.env.sleep(Duration::from_millis(100)).await;
            }
        }
        for worker in [&one, &two] {
            worker.until("/connectors/src/status", r#""id":0,"state":"RUNNING""#).await;
            worker.until("/connectors/snk/status", r#""id":0,"state":"RUNNING""#).await;
        }
        two.until("/connectors/src/offsets", r#"{"position":8}"#).await;
        two.until("/connectors/snk/offsets", r#"{"kafka_offset":2}"#).await;
        // What ran on the worker of the source goes on on the other one.
        let status = two.ask("GET /connectors/src/status", "").await;
        let is_first = status.contains(r#""id":0,"state":"RUNNING","worker_id":"one:"#);
        let (gone, left) = if is_first { (&nodes[0], &two) } else { (&nodes[1], &one) };
        gone.kill();
        left.env.files().write_atomically("/in", b"one\ntwo\nthree\n").expect("a file");
        left.until("/connectors/src/offsets", r#"{"position":14}"#).await;
        left.until("/connectors/snk/offsets", r#"{"kafka_offset":3}"#).await;
    });
}

fn attach(env: &Env, herder: &Herder, urls: &[&str]) -> Arc<Attached> {
    let remote = |url: &&str| Remote::attached(env, &RestAddress::parse(url).expect("a URL"));
    let (own, lookup) = (Arc::new(Api::new(herder)), Arc::new(Api::new(herder)));
    let remotes = urls.iter().map(remote).collect();
    Arc::new(Attached { herder: herder.clone(), own, lookup, remotes, caller: None })
}

async fn poll_once(all: &Attached) {
    for remote in &all.remotes {
        let (_stop, stopped) = tokio::sync::oneshot::channel();
        let polling = Box::pin(remote.clone().run(stopped));
        assert!(tokio::time::timeout(Duration::from_secs(6), polling).await.is_err());
    }
}

async fn warning_of(all: &Attached, path: &str) -> String {
    let request = web::Request {
        method: web::Method::GET,
        path: path.to_owned(),
        query: String::new(),
        headers: web::HeaderMap::new(),
        body: bytes::Bytes::new().into(),
    };
    let response = web::Handler::answer(all, request).await;
    response.headers["warning"].to_str().expect("text").to_owned()
}

#[test]
fn the_silent_cluster_of_one_user_keeps_its_names_and_does_not_stop_another_user() {
    let sim = Sim::new(5);
    let (broker, one, two) = (sim.node("broker"), sim.node("one"), sim.node("two"));
    sim.block_on(async {
        let _broker = support::start_with(&broker.start(), BROKER).await;
        let other = worker(&two, "two", &[]).await;
        let own = worker(&one, "one", &[]).await;
        own.env.files().write_atomically("/in", b"").expect("a file");
        assert!(other.ask("POST /connectors", SINK).await.starts_with("201 "));
        let all = attach(&own.env, &own.herder, &["http://two:8083"]);
        poll_once(&all).await;
        two.pause();
        poll_once(&all).await;

        let ask = async |line: &str, body: &str| transcript::ask(&*all, line, body).await;
        assert!(ask("POST /connectors", SOURCE).await.starts_with("201 "));
        own.until("/connectors/src/status", r#""id":0,"state":"RUNNING""#).await;
        let began = own.env.now();
        assert_eq!(ask("GET /connectors", "").await, r#"200 ["src","snk"]"#);
        assert!(own.env.now() - began < Duration::from_secs(1));
        assert!(warning_of(&all, "/connectors").await.contains("http://two:8083 is unavailable"));
        let listed = ask("GET /connectors?expand=status", "").await;
        assert!(listed.contains("UNASSIGNED") && listed.contains("is unavailable"), "{listed}");
        for (line, body) in [("POST /connectors", SINK), ("DELETE /connectors/snk", "")] {
            let response = ask(line, body).await;
            assert!(response.starts_with("503 "), "{line}: {response}");
        }

        two.resume();
        poll_once(&all).await;
        assert!(!ask("GET /connectors?expand=status", "").await.contains("is unavailable"));
    });
}

#[test]
fn an_attached_cluster_gets_its_classes_and_is_not_empty_when_it_is_down() {
    let sim = Sim::new(5);
    let (broker, one, two) = (sim.node("broker"), sim.node("one"), sim.node("two"));
    sim.block_on(async {
        let _broker = support::start_with(&broker.start(), BROKER).await;
        let (other, env) = (worker(&two, "two", &[]).await, one.start());
        let settings = WorkerSettings::new(BTreeMap::new()).expect("they are good");
        let catalogue = Catalogue::new(file_connectors(&env), &[]);
        let own = Worker::new(&env, "one".to_owned(), settings, catalogue).await.expect("a worker");
        let own = Herder::start(&own).await.expect("it starts");
        let up = attach(&env, &own, &["http://two:8083"]);
        let down = attach(&env, &own, &["http://nobody:8083", "http://two:8083"]);
        let away = r#"{"connector.class":"Away","topics":"lines"}"#;
        let file = r#"{"connector.class":"FileStreamSink","file":"/b","topics":"lines"}"#;
        let unavailable = "http://nobody:8083 is unavailable";
        for (all, line, body, status, text) in [
            (&up, "GET /connector-plugins", "", "200", "test.Away"),
            (&up, "GET /connector-plugins/Away/config", "", "200", "tasks.max"),
            (&up, "PUT /connector-plugins/Away/config/validate", away, "200", "error_count"),
            (&up, "PUT /connector-plugins/Away/config/test", away, "200", r#""passed":true"#),
            (&up, "PUT /connectors/a/config?attached=false", away, "400", "Failed to find"),
            (&up, "PUT /connectors/a/config", away, "201", ""),
            (&down, "GET /connectors/a", "", "200", "Away"),
            (&down, "GET /connectors", "", "200", r#"["a"]"#),
            (&down, "GET /connector-plugins", "", "200", "test.Away"),
            (&down, "GET /connector-plugins/Other/config", "", "503", unavailable),
            (&down, "GET /connectors/b/status", "", "503", unavailable),
            (&down, "GET /connectors?attached=false", "", "200", "[]"),
            (&down, "PUT /connectors/b/config", file, "201", ""),
            (&down, "POST /connectors", SINK, "201", ""),
            (&down, "PUT /connectors/c/config", away, "201", ""),
            (&down, "PUT /connectors/d/config", r#"{"connector.class":"X"}"#, "503", unavailable),
        ] {
            let response = transcript::ask(&**all, line, body).await;
            assert!(response.starts_with(status) && response.contains(text), "{line}: {response}");
        }
        other.until("/connectors/a/status", r#""id":0,"state":"RUNNING""#).await;
        for path in ["/connector-plugins", "/connectors"] {
            assert!(warning_of(&down, path).await.contains(unavailable), "{path}");
        }
        poll_once(&down).await;
        let page = String::from_utf8(Remote::add_metrics(&down.remotes, None, Vec::new())).unwrap();
        assert!(page.contains(r#"remote_up{remote="http://nobody:8083"} 0"#), "{page}");
        assert!(page.contains(r#"running_task_count{connector="a"} 1"#), "{page}");
    });
}

#[test]
fn connectors_of_another_cluster_are_steered_here() {
    let sim = Sim::new(5);
    let (broker, one, two) = (sim.node("broker"), sim.node("one"), sim.node("two"));
    sim.block_on(async {
        let _broker = support::start_with(&broker.start(), BROKER).await;
        let other = worker(&two, "two", &[]).await;
        let own = worker(&one, "one", &[]).await;
        own.env.files().write_atomically("/in", b"").expect("a file");
        assert!(other.ask("POST /connectors", SINK).await.starts_with("201 "));
        assert!(own.ask("POST /connectors", SOURCE).await.starts_with("201 "));
        let all = attach(&own.env, &own.herder, &["http://two:8083"]);
        let ask = async |line: &str, body: &str| transcript::ask(&*all, line, body).await;
        assert_eq!(ask("GET /connectors", "").await, r#"200 ["src","snk"]"#);
        assert_eq!(ask("GET /connectors?attached=false", "").await, r#"200 ["src"]"#);
        let both = ask("GET /connectors?expand=status", "").await;
        assert!(both.contains(r#""worker_id":"one:8083""#), "{both}");
        assert!(both.contains(r#""worker_id":"two:8083""#), "{both}");
        assert!(ask("PUT /connectors/snk/pause", "").await.starts_with("202"));
        other.until("/connectors/snk/status", r#""id":0,"state":"PAUSED""#).await;
        let again = ask("POST /connectors", SINK).await;
        assert!(again.starts_with("409 ") && again.contains("http://two:8083"), "{again}");
        assert!(ask("DELETE /connectors/snk", "").await.starts_with("204"));
        assert_eq!(other.ask("GET /connectors", "").await, "200 []");
        assert!(ask("GET /connectors/snk", "").await.starts_with("404 "));
        assert!(ask("POST /connectors", SINK).await.starts_with("201 "));
        assert!(own.ask("GET /connectors/snk", "").await.starts_with("200 "));
    });
}

/// Lines of a file as they are.
const RAW: &str = r#"{"name":"src","config":{"connector.class":"FileStreamSource","file":"/in","topic":"lines","value.converter":"org.apache.kafka.connect.storage.StringConverter"}}"#;

/// A sink that can read only JSON, and leaves out the rest.
fn json_sink(name: &str, class: &str, more: &str) -> String {
    format!(
        r#"{{"name":"{name}","config":{{"connector.class":"{class}","topics":"lines","errors.tolerance":"all","value.converter":"org.apache.kafka.connect.json.JsonConverter","value.converter.schemas.enable":"false"{more}}}}}"#
    )
}

#[test]
fn a_record_that_was_left_out_commits_none_before_it() {
    let sim = Sim::new(3);
    let (broker, node) = (sim.node("broker"), sim.node("one"));
    sim.block_on(async {
        let _broker = support::start_with(&broker.start(), BROKER).await;
        let worker = worker(&node, "one", &[("offset.storage.file.filename", "/offsets")]).await;
        // The second line is no JSON.
        worker.env.files().write_atomically("/in", b"1\n{\n").expect("a file");
        assert!(worker.ask("POST /connectors", RAW).await.starts_with("201 "));
        worker.until("/connectors/src/offsets", r#"{"position":4}"#).await;
        let sink = json_sink("away", "test.Away", "");
        assert!(worker.ask("POST /connectors", &sink).await.starts_with("201 "));
        worker.until("/connectors/away/status", r#""id":0,"state":"RUNNING""#).await;
        worker.env.sleep(Duration::from_secs(20)).await;
        assert!(worker.ask("PUT /connectors/away/stop", "").await.starts_with("204"));
        worker.env.sleep(Duration::from_secs(5)).await;
        let offsets = worker.ask("GET /connectors/away/offsets", "").await;
        assert!(offsets.starts_with("200") && !offsets.contains("kafka_offset"), "{offsets}");
    });
}

#[test]
fn records_that_cannot_be_read_are_dead_letters() {
    let sim = Sim::new(4);
    let (broker, node) = (sim.node("broker"), sim.node("one"));
    sim.block_on(async {
        let _broker = support::start_with(&broker.start(), BROKER).await;
        let worker = worker(&node, "one", &[("offset.storage.file.filename", "/offsets")]).await;
        worker.env.files().write_atomically("/in", b"1\n{\n2\n").expect("a file");
        assert!(worker.ask("POST /connectors", RAW).await.starts_with("201 "));
        let letters = r#","file":"/out","errors.deadletterqueue.topic.name":"dead","errors.deadletterqueue.topic.replication.factor":"1""#;
        let sink = json_sink("snk", "FileStreamSink", letters);
        assert!(worker.ask("POST /connectors", &sink).await.starts_with("201 "));
        worker.until_file("/out", "1\n2\n").await;
        let reader = r#"{"name":"dead","config":{"connector.class":"FileStreamSink","file":"/dead","topics":"dead","value.converter":"org.apache.kafka.connect.storage.StringConverter"}}"#;
        assert!(worker.ask("POST /connectors", reader).await.starts_with("201 "));
        worker.until_file("/dead", "{\n").await;
    });
}

#[test]
fn dead_letters_are_encrypted_like_their_topic() {
    let sim = Sim::new(4);
    let (broker, node) = (sim.node("broker"), sim.node("one"));
    sim.block_on(async {
        let (env, keys) = (broker.start(), b"k:1=AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA=");
        env.files().write_atomically("/keys", keys).expect("a file");
        let settings = [BROKER, &[("encryption.key.file", "/keys")]].concat();
        let _broker = support::start_with(&env, &settings).await;
        let worker = worker(&node, "one", &[("offset.storage.file.filename", "/offsets")]).await;
        let admin = client_core::Admin::new(&support::client(&worker.env));
        let configs = vec![("encryption.key".into(), "k".into())];
        let lines = client_core::NewTopic { name: "lines".into(), configs, ..Default::default() };
        admin.create_topics(vec![lines]).await.expect("a topic");
        let letters = r#","file":"/out","errors.deadletterqueue.topic.name":"dead","errors.deadletterqueue.topic.replication.factor":"1""#;
        let sink = json_sink("snk", "FileStreamSink", letters);
        assert!(worker.ask("POST /connectors", &sink).await.starts_with("201 "));
        let encryption = admin.encryption_of(&["dead".into()]).await.expect("the topic");
        assert_eq!(encryption.map(|it| it.1).as_deref(), Some("k"));

        let clear = client_core::NewTopic { name: "clear".into(), ..Default::default() };
        admin.create_topics(vec![clear]).await.expect("a topic");
        let sink = json_sink("other", "FileStreamSink", &letters.replace("\"dead\"", "\"clear\""));
        assert!(worker.ask("POST /connectors", &sink).await.starts_with("201 "));
        worker.until("/connectors/other/status", "would store its records in clear").await;
    });
}

/// The lines of a source that writes each of them once.
const LINES: usize = 1_500;
const ONCE: &str = r#"{"name":"src","config":{"connector.class":"FileStreamSource","file":"/in","topic":"lines","batch.size":"7","value.converter":"org.apache.kafka.connect.storage.StringConverter"}}"#;
const ONCE_GROUP: [(&str, &str); 6] = [
    ("group.id", "workers"),
    ("config.storage.replication.factor", "1"),
    ("offset.storage.replication.factor", "1"),
    ("status.storage.replication.factor", "1"),
    ("scheduled.rebalance.max.delay.ms", "0"),
    ("exactly.once.source.support", "enabled"),
];
const ONCE_BROKER: [(&str, &str); 4] = [
    BROKER[0],
    BROKER[1],
    ("transaction.state.log.replication.factor", "1"),
    ("transaction.state.log.min.isr", "1"),
];

impl Running {
    /// How far the source is, by what is committed.
    async fn position(&self) -> u64 {
        let answer = self.ask("GET /connectors/src/offsets", "").await;
        let position = answer.split_once("\"position\":").map(|(_, rest)| rest);
        let digits = position.map(|rest| rest.chars().take_while(char::is_ascii_digit).collect());
        digits.and_then(|digits: String| digits.parse().ok()).unwrap_or_default()
    }

    /// Extends the source's file to its first `count` lines, and returns its length.
    fn grow_input(&self, count: usize) -> u64 {
        let text: String = lines().split_inclusive('\n').take(count).collect();
        let file = self.env.files().open("/in", env::OpenOptions::create()).expect("a file");
        file.write_all_at(text.as_bytes(), 0).expect("written");
        text.len() as u64
    }

    /// Waits until the source has gone on after `position`.
    async fn until_beyond(&self, position: u64) -> u64 {
        for _ in 0..6_000 {
            let now = self.position().await;
            if now > position {
                return now;
            }
            self.env.sleep(Duration::from_millis(50)).await;
        }
        panic!(
            "the source stays at {position}: {}",
            self.ask("GET /connectors/src/status", "").await
        );
    }
}

fn lines() -> String {
    (0..LINES).map(|line| format!("{line}\n")).collect()
}

/// What a consumer gets that reads only what is committed.
async fn committed(env: &Env) -> Vec<String> {
    let config = ConsumerConfig {
        isolation: Isolation::ReadCommitted,
        offset_reset: OffsetReset::Earliest,
        ..ConsumerConfig::default()
    };
    let mut consumer = Consumer::new(&support::client(env), config);
    consumer.assign(&[(Str::from_static("lines"), 0)]);
    let mut found = Vec::new();
    loop {
        let records = consumer.poll(Duration::from_secs(5)).await.expect("records");
        if records.is_empty() {
            return found;
        }
        let texts = records.iter().map(|record| record.value.clone().unwrap_or_default());
        found.extend(texts.map(|text| String::from_utf8_lossy(&text).into_owned()));
    }
}

fn assert_each_once(found: &[String]) {
    let expected: Vec<String> = (0..LINES).map(|line| line.to_string()).collect();
    let wrong = found.iter().zip(&expected).position(|(found, expected)| found != expected);
    assert_eq!(
        (found.len(), wrong),
        (LINES, None),
        "around it: {:?}",
        wrong.map(|at| &found[at.saturating_sub(3)..at + 1])
    );
}

#[test]
fn a_task_whose_worker_was_cut_off_writes_nothing_more() {
    let sim = Sim::new(6);
    let nodes = [sim.node("one"), sim.node("two")];
    let broker_node = sim.node("broker");
    sim.block_on(async {
        let broker = broker_node.start();
        let _broker = support::start_with(&broker, &ONCE_BROKER).await;
        let one = worker(&nodes[0], "one", &ONCE_GROUP).await;
        // The file grows in steps, so that both tasks have lines left however fast they are.
        one.grow_input(LINES / 3);
        assert!(one.ask("POST /connectors", ONCE).await.starts_with("201 "));
        one.until_beyond(0).await;
        // The task of the first worker goes on when it is back, and finds that another has its place.
        sim.network().cut(nodes[0].address(), broker_node.address());
        one.grow_input(LINES);
        let two = worker(&nodes[1], "two", &ONCE_GROUP).await;
        two.until_beyond(two.grow_input(2 * LINES / 3) - 1).await;
        sim.network().heal();
        two.until_beyond(two.grow_input(LINES) - 1).await;
        two.env.sleep(Duration::from_secs(30)).await;
        assert_each_once(&committed(&broker).await);
    });
}

#[test]
fn restarting_the_task_of_an_unreachable_worker_is_a_server_error_as_in_kafka() {
    let sim = Sim::new(1);
    let (broker, first, second) = (sim.node("broker"), sim.node("one"), sim.node("two"));
    sim.block_on(async {
        let _broker = support::start_with(&broker.start(), BROKER).await;
        let group = [
            ("group.id", "workers"),
            ("config.storage.replication.factor", "1"),
            ("offset.storage.replication.factor", "1"),
            ("status.storage.replication.factor", "1"),
        ];
        let one = worker(&first, "one", &group).await;
        let _two = worker(&second, "two", &group).await;
        let config = r#"{"connector.class":"test.Away","topics":"lines","tasks.max":"2"}"#;
        one.env.sleep(Duration::from_secs(20)).await;
        assert!(one.ask("PUT /connectors/c/config", config).await.starts_with("201 "));
        one.env.sleep(Duration::from_secs(20)).await;
        second.kill();
        // The host refuses connections.
        let _rebooted = second.start();
        let mut responses = Vec::new();
        for task in 0..2 {
            responses.push(one.ask(&format!("POST /connectors/c/tasks/{task}/restart"), "").await);
        }
        assert!(responses.iter().any(|it| it.starts_with("500 ")), "{responses:?}");
    });
}

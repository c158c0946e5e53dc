//! The console as programs use it, by the transcript in `tests/console`, and beside a node.

use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use client_core::{AcknowledgeType, Producer, ProducerConfig, ProducerRecord};
use console::{Console, Settings};
use env::{Env, Sim, SimNode};
use node::Node;
use serde_json::Value;
use web::Handler;

use crate::process;
use crate::support;
use crate::transcript;

/// Nothing listens here.
const NOBODY: (&str, u16) = ("127.0.0.1", 1);

/// Runs `work` with a console in front of a node with these settings.
pub(crate) fn with_console<T>(
    settings: &[(&str, &str)],
    work: impl AsyncFnOnce(&Console, &client_core::Cluster) -> T,
) -> T {
    let sim = Sim::new(1);
    let (broker, user) = (sim.node("broker"), sim.node("user"));
    sim.block_on(async {
        let common =
            [("group.initial.rebalance.delay.ms", "0"), ("offsets.topic.replication.factor", "1")];
        let settings = [&common, settings].concat();
        let _node = support::start_with(&broker.start(), &settings).await;
        let env = user.start();
        let cluster = support::client(&env);
        env.files().create_dir_all("/kept").expect("a folder");
        let console = Console::new(&env, shown(&cluster));
        work(&console, &cluster).await
    })
}

/// A console of a cluster without anything beside it.
pub(crate) fn shown(cluster: &client_core::Cluster) -> Settings {
    let nobody = || (NOBODY.0.to_owned(), NOBODY.1);
    Settings {
        bootstrap_servers: cluster.config().bootstrap_servers.clone(),
        own_broker: None,
        security: client_core::Security::default(),
        schema_registry: nobody().into(),
        connect: nobody(),
        sql: nobody(),
        connect_login: None,
        own: console::OwnServices::default(),
        folder: Some("/kept".into()),
        assistants_may_change: false,
        audit_topic: None,
        chat: None,
        node_id: None,
        cluster_name: None,
        is_read_only: false,
        client_listener: None,
        node_keys: None,
    }
}

/// The body of an answer with status 200.
pub(crate) async fn json(console: &Console, request: &str, body: &str) -> Value {
    let answer = transcript::ask(console, request, body).await;
    let body = answer.strip_prefix("200 ").unwrap_or_else(|| panic!("{request}: {answer}"));
    serde_json::from_str(body).expect("JSON")
}

fn play(settings: &[(&str, &str)], text: &str) -> String {
    with_console(settings, async |console, _| {
        transcript::play(text, async |request, body| transcript::ask(console, request, body).await)
            .await
    })
}

#[test]
fn programs_use_what_the_page_uses() {
    transcript::check("console/records", |text| play(&[], text));
}

#[test]
fn records_are_filtered_and_exported() {
    transcript::check("console/filters", |text| play(&[], text));
}

#[test]
fn users_get_passwords_and_rights() {
    let authorizer = "org.apache.kafka.metadata.authorizer.StandardAuthorizer";
    let settings = [("authorizer.class.name", authorizer), ("super.users", "User:ANONYMOUS")];
    transcript::check("console/access", |text| play(&settings, text));
}

#[test]
fn records_of_transactions_are_shown_once_they_are_committed() {
    let settings =
        [("transaction.state.log.replication.factor", "1"), ("transaction.state.log.min.isr", "1")];
    with_console(&settings, async |console, cluster| {
        support::create_topic(cluster, "1").await;
        let config = ProducerConfig { transactional_id: Some("shop".into()), ..Default::default() };
        let producer = Producer::new(cluster, config);
        producer.init_transactions().await.expect("an id");
        let send = async |value: &'static str| {
            let record = ProducerRecord { value: Some(value.into()), ..record() };
            producer.send(record).await.expect("sent").settled().await.expect("written");
        };
        let values = async || {
            let read = transcript::ask(console, "GET /api/topics/t/records", "").await;
            ["kept", "aborted", "open"].map(|value| read.contains(value))
        };
        producer.begin_transaction().expect("begun");
        send("kept").await;
        producer.commit_transaction().await.expect("committed");
        producer.begin_transaction().expect("begun");
        send("aborted").await;
        producer.abort_transaction().await.expect("aborted");
        producer.begin_transaction().expect("begun");
        send("open").await;
        assert_eq!(values().await, [true, false, false]);
        producer.commit_transaction().await.expect("committed");
        assert_eq!(values().await, [true, false, true]);
        // Offset 1 is the marker of the commit, and 2 the record that was aborted.
        for (offset, status) in [(0, "200"), (1, "404"), (2, "404"), (4, "200"), (5, "404")] {
            let request = format!("GET /api/topics/t/partitions/0/records/{offset}");
            let answer = transcript::ask(console, &request, "").await;
            assert!(answer.starts_with(status), "offset {offset}: {answer}");
        }
        // What an open transaction holds back is told, with how to end it.
        producer.begin_transaction().expect("begun");
        send("open").await;
        let read = transcript::ask(console, "GET /api/topics/t/records", "").await;
        let hidden = read.lines().find(|line| line.contains("hidden")).expect("a line");
        let expected = r#"{"hidden":{"records":1,"transaction":{"last_ms":"#;
        assert!(hidden.contains(expected) && hidden.contains(r#""start_offset":6"#), "{hidden}");
    });
}

#[test]
fn assistants_use_what_the_page_uses() {
    transcript::check("console/assistants", |text| play(&[], text));
}

/// A member joins the streams group `app` with two subtopologies.
async fn join_streams_group(cluster: &client_core::Cluster) {
    use wire::messages::streams_group_heartbeat_request::{Subtopology, TopicInfo, Topology};
    let topic = |name: &'static str| vec![TopicInfo { name: name.into(), ..Default::default() }];
    let reads = Subtopology {
        subtopology_id: "0".into(),
        source_topics: vec!["lines".into()],
        repartition_sink_topics: vec!["by-word".into()],
        ..Default::default()
    };
    let counts = Subtopology {
        subtopology_id: "1".into(),
        repartition_source_topics: topic("by-word"),
        state_changelog_topics: topic("counts-changelog"),
        ..Default::default()
    };
    let join = wire::messages::StreamsGroupHeartbeatRequest {
        group_id: "app".into(),
        member_id: "m".into(),
        rebalance_timeout_ms: 1_000,
        topology: Some(Topology { subtopologies: vec![reads, counts], ..Default::default() }),
        active_tasks: Some(Vec::new()),
        standby_tasks: Some(Vec::new()),
        warmup_tasks: Some(Vec::new()),
        ..Default::default()
    };
    let send = || async {
        client_core::check(cluster.coordinator("app").await?.call(&join).await?.error_code, None)
    };
    cluster.retrying(send).await.expect("a member");
}

/// That member describes its processors.
async fn describe_processors(cluster: &client_core::Cluster) {
    use wire::messages::streams_group_topology_description_update_request::*;
    use wire::topology_description::{PROCESSOR, SINK, SOURCE};
    let node = |node_type, name: &'static str, uses: &'static str, next: &[&'static str]| {
        let uses = |of| (node_type == of).then(|| uses.into());
        TopologyDescriptionNode {
            name: name.into(),
            node_type,
            source_topics: uses(SOURCE).into_iter().collect(),
            stores: uses(PROCESSOR).into_iter().collect(),
            sink_topic: uses(SINK),
            successors: next.iter().map(|name| (*name).into()).collect(),
            ..Default::default()
        }
    };
    let part = |id: &'static str, nodes| TopologyDescriptionSubtopology {
        subtopology_id: id.into(),
        nodes,
        ..Default::default()
    };
    let reads = vec![node(SOURCE, "in", "lines", &["group"]), node(SINK, "group", "by-word", &[])];
    let counts = vec![
        node(SOURCE, "grouped", "by-word", &["count"]),
        node(PROCESSOR, "count", "counts", &["no-such-node"]),
    ];
    let mut update = StreamsGroupTopologyDescriptionUpdateRequest::default();
    (update.group_id, update.member_id) = ("app".into(), "m".into());
    update.topology_description.subtopologies = vec![part("0", reads), part("1", counts)];
    update.topology_description.global_stores = vec![TopologyDescriptionGlobalStore {
        source: node(SOURCE, "read-rates", "rates", &["keep-rates"]),
        processor: node(PROCESSOR, "keep-rates", "rates", &[]),
        ..Default::default()
    }];
    assert_eq!(cluster.call(&update).await.expect("a response").error_code, 0);
}

#[test]
fn streams_groups_have_a_topology() {
    transcript::check("console/streams", |text| {
        with_console(&[], async |console, cluster| {
            join_streams_group(cluster).await;
            let ask = async |request: &str, body: &str| {
                if request == "the member describes its processors" {
                    describe_processors(cluster).await;
                    return String::new();
                }
                transcript::ask(console, request, body).await
            };
            transcript::play(text, ask).await
        })
    });
}

#[test]
fn the_flow_names_who_writes() {
    with_console(&[], async |console, cluster| {
        support::create_topic(cluster, "1").await;
        let config = client_core::ClientConfig::new("broker:9092", "the shop").expect("an address");
        let shop = client_core::Cluster::new(cluster.env(), config);
        let writers = async || {
            cluster.env().sleep(Duration::from_secs(1)).await;
            let flow = json(console, "GET /api/flow", "").await;
            let nodes = flow["nodes"].as_array().expect("nodes").iter();
            let writers = nodes.filter(|node| node["column"] == "writer");
            writers.map(|node| (node["name"].clone(), node["rate"].clone())).collect::<Vec<_>>()
        };
        assert_eq!(writers().await, []);
        writers().await;
        for _ in 0..5 {
            support::produce(&shop, "value").await;
        }
        let writers = writers().await;
        assert_eq!(writers.len(), 1, "{writers:?}");
        assert_eq!(writers[0].0, "the shop");
        assert!(writers[0].1.as_f64().expect("a rate") > 1.0, "{writers:?}");
    });
}

/// Takes alerts, and keeps what they say.
#[derive(Clone, Default)]
struct Receiver(Arc<Mutex<Vec<Value>>>);

impl Handler for Receiver {
    fn answer(&self, request: web::Request) -> web::Answering {
        let taken = Arc::clone(&self.0);
        Box::pin(async move {
            let body = request.body.read(1 << 20).await.expect("a body");
            let body = serde_json::from_slice(&body).expect("JSON");
            taken.lock().expect("no panic").push(body);
            web::Response::text(200, "ok")
        })
    }
}

impl Receiver {
    /// Listens on port 80.
    fn at(phone: &SimNode) -> Self {
        let (env, receiver) = (phone.start(), Self::default());
        let port = env.network().bind((phone.address(), 80).into(), &Default::default());
        let (own, handler) = (env.clone(), Arc::new(receiver.clone()));
        let listener = port.expect("a port").listen().expect("a listener");
        drop(env.spawn("phone", web::serve(own, listener, Default::default(), handler)));
        receiver
    }

    fn take(&self) -> Vec<Value> {
        std::mem::take(&mut *self.0.lock().expect("no panic"))
    }
}

#[test]
fn a_late_group_is_told_once_and_solved_once() {
    let sim = Sim::new(1);
    let (broker, user, phone) = (sim.node("broker"), sim.node("user"), sim.node("phone"));
    sim.block_on(async {
        let common = [("offsets.topic.replication.factor", "1")];
        let _node = support::start_with(&broker.start(), &common).await;
        let (env, receiver) = (user.start(), Receiver::at(&phone));
        env.files().create_dir_all("/kept").expect("a folder");
        let cluster = support::client(&env);
        support::create_topic(&cluster, "1").await;
        let console = Console::new(&env, shown(&cluster));
        json(&console, "POST /api/topics/t/records", r#"{"value": {"text": "an order"}}"#).await;
        let admin = client_core::Admin::new(&cluster);
        let offset = client_core::GroupOffset { offset: 0, leader_epoch: -1, metadata: "".into() };
        let offsets = [((support::TOPIC, 0), offset)].into_iter().collect();
        admin.alter_group_offsets(&"billing".into(), &offsets).await.expect("a group");
        let alerts = r#"{"lag_seconds": 120, "receivers": [
            {"channel": "webhook", "url": "http://phone/alerts?key=s3cret"}]}"#;
        assert_eq!(transcript::ask(&console, "PUT /api/alerts", alerts).await, "204");
        let known = transcript::ask(&console, "GET /api/alerts", "").await;
        assert!(known.contains("phone …cret") && !known.contains("s3cret"), "{known}");
        let watch = env.spawn("watch", console.clone().keep_watch());
        env.sleep(Duration::from_secs(70)).await;
        assert_eq!(receiver.take(), [] as [Value; 0]);
        env.sleep(Duration::from_secs(120)).await;
        let told = receiver.take();
        assert_eq!(told.len(), 1, "{told:?}");
        assert_eq!(told[0]["alerts"][0]["labels"]["subject"], "billing");
        assert_eq!(told[0]["status"], "firing");
        env.sleep(Duration::from_secs(600)).await;
        assert_eq!(receiver.take(), [] as [Value; 0]);
        // After a restart the console knows what it has told, and to whom.
        watch.abort();
        let console = Console::new(&env, shown(&cluster));
        drop(env.spawn("watch", console.clone().keep_watch()));
        env.sleep(Duration::from_secs(130)).await;
        assert_eq!(receiver.take(), [] as [Value; 0]);
        json(&console, "POST /api/groups/billing/offsets", r#"{"to": "latest"}"#).await;
        env.sleep(Duration::from_secs(70)).await;
        let told = receiver.take();
        assert_eq!((told.len(), &told[0]["status"]), (1, &"resolved".into()));
        let history = json(&console, "GET /api/history?group=billing", "").await;
        let lags = history["series"]["lag"].as_array().expect("a series");
        assert!(lags.len() > 4 && lags.contains(&1.0.into()), "{history}");
    });
}

async fn start_node(env: Env, id: usize) -> Node {
    support::start_voter(&env, id, &[]).await
}

async fn start_cluster(hosts: &[Env]) -> Vec<Node> {
    let start = |(id, env): (usize, &Env)| env.spawn("start", start_node(env.clone(), id));
    let starting: Vec<_> = (1..).zip(hosts).map(start).collect();
    let mut nodes = Vec::new();
    for node in starting {
        nodes.push(node.await.expect("the node starts"));
    }
    nodes
}

/// The console beside a broker.
fn beside(env: &Env, id: usize) -> Console {
    env.files().create_dir_all("/kept").expect("a folder");
    let config =
        client_core::ClientConfig::new(&format!("n{id}:9092"), "test").expect("an address");
    let shown = shown(&client_core::Cluster::new(env, config));
    let node_id = Some(i32::try_from(id).expect("a small number"));
    let console = Console::new(env, Settings { node_id, ..shown });
    drop(env.spawn("watch", console.clone().keep_watch()));
    console
}

#[test]
fn the_switch_for_agents_holds_on_every_node() {
    let sim = Sim::new(1);
    let hosts = ["n1", "n2", "n3"].map(|name| sim.node(name));
    sim.block_on(async {
        let own = hosts.each_ref().map(SimNode::start);
        let _nodes = start_cluster(&own).await;
        let consoles: Vec<Console> = (1..).zip(&own).map(|(id, env)| beside(env, id)).collect();
        for (through, may) in consoles.iter().zip([true, false]) {
            let body = format!(r#"{{"may_change": {may}}}"#);
            assert_eq!(transcript::ask(through, "PUT /api/assistants", &body).await, "204");
            for console in &consoles {
                assert_eq!(json(console, "GET /api/assistants", "").await["may_change"], may);
            }
        }
    });
}

#[test]
fn one_node_tells_and_another_takes_over() {
    let sim = Sim::new(1);
    let hosts = ["n1", "n2", "n3"].map(|name| sim.node(name));
    let (user, phone) = (sim.node("user"), sim.node("phone"));
    sim.block_on(async {
        let (user, receiver) = (user.start(), Receiver::at(&phone));
        let own = hosts.each_ref().map(SimNode::start);
        let mut nodes = start_cluster(&own).await;
        let consoles: Vec<Console> = (1..).zip(&own).map(|(id, env)| beside(env, id)).collect();
        let new = r#"{"name": "t", "partitions": 1, "replicas": 3}"#;
        json(&consoles[0], "POST /api/topics", new).await;
        let alerts = r#"{"receivers": [{"channel": "webhook", "url": "http://phone/"}]}"#;
        assert_eq!(transcript::ask(&consoles[0], "PUT /api/alerts", alerts).await, "204");
        let known = json(&consoles[1], "GET /api/alerts", "").await;
        assert_eq!(known["settings"]["receivers"][0]["id"], 1, "{known}");
        user.sleep(Duration::from_secs(3)).await;
        let topic = json(&consoles[0], "GET /api/topics/_ottla_alerts", "").await;
        let leader = topic["partitions"][0]["leader"].as_u64().expect("a leader") as usize;
        drop(nodes.remove(leader - 1));
        hosts[leader - 1].kill();
        let wait = Duration::from_secs(150);
        user.sleep(wait).await;
        let told = receiver.take();
        let subjects = |told: &[Value]| -> Vec<(Value, Value)> {
            let alerts = told.iter().flat_map(|told| told["alerts"].as_array().expect("alerts"));
            alerts.map(|it| (it["labels"]["subject"].clone(), it["status"].clone())).collect()
        };
        let subject = Value::from(leader.to_string());
        assert_eq!(subjects(&told), [(subject.clone(), "firing".into())]);
        let env = hosts[leader - 1].start();
        nodes.push(start_node(env.clone(), leader).await);
        drop(beside(&env, leader));
        user.sleep(wait).await;
        assert_eq!(subjects(&receiver.take()), [(subject, "resolved".into())]);
    });
}

#[test]
fn replicas_are_moved_at_a_limited_rate() {
    let sim = Sim::new(1);
    let hosts = ["n1", "n2", "n3"].map(|name| sim.node(name));
    let user = sim.node("user");
    sim.block_on(async {
        let _nodes = start_cluster(&hosts.each_ref().map(SimNode::start)).await;
        let env = user.start();
        let config = client_core::ClientConfig::new("n1:9092,n2:9092,n3:9092", "test");
        let cluster = client_core::Cluster::new(&env, config.expect("addresses"));
        let console = Console::new(&env, shown(&cluster));
        // Waits until each partition has two replicas in sync, and none on a broker.
        let settled = async |empty: i32| {
            for _ in 0..120 {
                let topic = json(&console, "GET /api/topics/t", "").await;
                let moving = json(&console, "GET /api/moves", "").await;
                let partitions = topic["partitions"].as_array().expect("partitions").clone();
                let is_settled = |it: &Value| {
                    let replicas = it["replicas"].as_array().expect("replicas");
                    let in_sync = it["isr"].as_array().expect("replicas").len();
                    (replicas.len(), in_sync) == (2, 2) && !replicas.contains(&empty.into())
                };
                if moving["partitions"] == 0 && partitions.iter().all(is_settled) {
                    return;
                }
                env.sleep(Duration::from_secs(1)).await;
            }
            panic!("the replicas have not moved");
        };
        let new = r#"{"name": "t", "partitions": 6, "replicas": 1}"#;
        json(&console, "POST /api/topics", new).await;
        let aim =
            r#"{"aim": {"copies": {"topic": "t", "count": 2}}, "rate": 1000000, "preview": true}"#;
        let plan = json(&console, "POST /api/moves", aim).await;
        assert_eq!((&plan["partitions"], &plan["is_started"]), (&6.into(), &false.into()));
        json(&console, "POST /api/moves", &aim.replace("true", "false")).await;
        let own = async || {
            let settings = json(&console, "GET /api/topics/t/settings", "").await;
            let settings = settings["settings"].as_array().expect("settings").clone();
            settings.iter().filter(|setting| setting["is_own"] == true).count()
        };
        assert_eq!(own().await, 2);
        settled(0).await;
        env.sleep(Duration::from_secs(30)).await;
        assert_eq!(own().await, 0);
        json(&console, "POST /api/moves", r#"{"aim": {"empty": 3}}"#).await;
        settled(3).await;
        let too_many = r#"{"aim": {"copies": {"topic": "t", "count": 4}}}"#;
        let refused = transcript::ask(&console, "POST /api/moves", too_many).await;
        assert!(refused.starts_with("400"), "{refused}");

        json(&console, "POST /api/topics", r#"{"name": "wide"}"#).await;
        let refused =
            transcript::ask(&console, "POST /api/moves", r#"{"aim": {"empty": 3}}"#).await;
        assert!(refused.starts_with("400") && refused.contains("factor of wide"), "{refused}");
        let allowed = r#"{"aim": {"empty": 3}, "reduce_replicas": true, "preview": true}"#;
        let plan = json(&console, "POST /api/moves", allowed).await;
        assert_eq!(plan["moves"][0]["after"].as_array().map(Vec::len), Some(2), "{plan}");
    });
}

#[test]
fn a_new_topic_has_no_minimum_isr_above_its_replication_factor() {
    with_console(&[], async |console, _| {
        for replicas in ["null", "1"] {
            let settings = r#"{"min.insync.replicas": "2"}"#;
            let new = format!(r#"{{"name": "t", "replicas": {replicas}, "settings": {settings}}}"#);
            let refused = transcript::ask(console, "POST /api/topics", &new).await;
            assert!(refused.starts_with("400") && refused.contains("factor of 1"), "{refused}");
        }
        let new = r#"{"name": "t", "settings": {"min.insync.replicas": "1"}}"#;
        json(console, "POST /api/topics", new).await;
    });
}

#[test]
fn charts_have_traffic_and_latency_within_seconds() {
    with_console(&[], async |console, cluster| {
        let env = cluster.env();
        support::create_topic(cluster, "1").await;
        drop(env.spawn("watch", console.clone().keep_watch()));
        let producer = Producer::new(cluster, ProducerConfig::default());
        for _ in 0..100 {
            let record = ProducerRecord { value: Some(vec![7; 1_000].into()), ..record() };
            producer.send(record).await.expect("sent");
            json(console, "GET /api/metrics", "").await;
            env.sleep(Duration::from_millis(100)).await;
        }
        for of in ["", "?topic=t", "?broker=1"] {
            let chart = json(console, &format!("GET /api/metrics{of}"), "").await;
            let last = |metric: &str| chart["series"][metric].as_array()?.last()?.as_f64();
            assert!(chart["times"].as_array().expect("times").len() >= 3, "{chart}");
            assert!(last("records_in").is_some_and(|it| (7.0..11.0).contains(&it)), "{chart}");
            assert!(last("bytes_in").is_some_and(|it| (7e3..12e3).contains(&it)), "{chart}");
            assert_eq!(last("bytes_out"), Some(0.0), "{chart}");
            assert_eq!(last("produce_p99").is_some(), of != "?topic=t", "{chart}");
            assert_eq!(last("cold_read_bytes").is_some(), of == "?broker=1", "{chart}");
            assert_eq!(chart["estimated"], serde_json::json!({}));
        }
        let by_topic = json(console, "GET /api/metrics?by=topic&metric=bytes_in", "").await;
        assert!(by_topic["series"]["t"].is_array(), "{by_topic}");
        assert_eq!(
            json(console, "GET /api/overview", "").await["version"],
            env!("CARGO_PKG_VERSION")
        );
        for query in ["range=0", "range=soon", "by=topic", "by=topic&metric=joy"] {
            let answer = transcript::ask(console, &format!("GET /api/metrics?{query}"), "").await;
            assert!(answer.starts_with("400"), "{query}: {answer}");
        }
    });
}

#[test]
fn a_share_group_has_one_lag_without_its_finished_records() {
    let settings = [
        ("share.coordinator.state.topic.replication.factor", "1"),
        ("share.coordinator.state.topic.min.isr", "1"),
    ];
    with_console(&settings, async |console, cluster| {
        support::create_topic(cluster, "1").await;
        let config =
            client_core::ConsumerConfig { group_id: Some("jobs".into()), ..Default::default() };
        let mut consumer =
            client_core::ShareConsumer::new(cluster, config, false).expect("a group id");
        consumer.subscribe(&[support::TOPIC]);
        // The group starts at the end of the topic once it has its assignment.
        consumer.poll(Duration::from_secs(20)).await.expect("no records");
        for _ in 0..5 {
            support::produce(cluster, "job").await;
        }
        let mut finished = 0;
        while finished < 4 {
            for job in consumer.poll(Duration::from_secs(1)).await.expect("records") {
                // The first job stays open, so the start offset does not move.
                let is_first = job.offset == 0;
                finished += usize::from(!is_first);
                let (release, accept) = (AcknowledgeType::Release, AcknowledgeType::Accept);
                consumer.acknowledge(&job, if is_first { release } else { accept });
            }
        }
        consumer.close().await.expect("acknowledged");
        let page = json(console, "GET /api/groups/jobs", "").await;
        let list = json(console, "GET /api/groups", "").await;
        assert_eq!(page["partitions"][0]["committed"], 0, "{page}");
        for lag in [&page["partitions"][0], &page["group"], &list["groups"][0]].map(|it| &it["lag"])
        {
            assert_eq!(lag, 1, "{page} {list}");
        }
    });
}

#[test]
fn only_records_that_a_group_would_get_are_time_lag() {
    let settings =
        [("transaction.state.log.replication.factor", "1"), ("transaction.state.log.min.isr", "1")];
    with_console(&settings, async |console, cluster| {
        support::create_topic(cluster, "1").await;
        let config = ProducerConfig { transactional_id: Some("shop".into()), ..Default::default() };
        let producer = Producer::new(cluster, config);
        producer.init_transactions().await.expect("an id");
        let write = async || {
            producer.begin_transaction().expect("begun");
            producer.send(record()).await.expect("sent").settled().await.expect("written");
        };
        let lag = async || {
            cluster.env().sleep(Duration::from_secs(10)).await;
            let page = json(console, "GET /api/groups/new", "").await;
            ["lag", "lag_ms"].map(|name| page["group"][name].as_i64().expect("a known lag"))
        };
        let reset = r#"{"to": "earliest", "topic": "t"}"#;
        json(console, "POST /api/groups/new/offsets", reset).await;
        write().await;
        producer.abort_transaction().await.expect("aborted");
        write().await;
        assert_eq!(lag().await, [3, 0], "an aborted record, a marker and an open transaction");
        producer.commit_transaction().await.expect("committed");
        assert!(matches!(lag().await, [4, 20_000..30_000]));
        let admin = client_core::Admin::new(cluster);
        admin.delete_records([((support::TOPIC, 0), 3)].into()).await.expect("deleted");
        assert_eq!(lag().await, [4, 0], "only the marker is left");
        assert_eq!(transcript::ask(console, "DELETE /api/groups/new/offsets/t", "").await, "204");
        assert!(admin.group_offsets(&"new".into(), None).await.expect("no offsets").is_empty());
    });
}

#[test]
fn a_group_named_like_a_parent_directory_can_be_opened() {
    with_console(&[], async |console, cluster| {
        support::create_topic(cluster, "1").await;
        let offset = client_core::GroupOffset { offset: 0, leader_epoch: -1, metadata: "".into() };
        let offsets = [((support::TOPIC, 0), offset)].into_iter().collect();
        let admin = client_core::Admin::new(cluster);
        admin.alter_group_offsets(&"..".into(), &offsets).await.expect("a group");
        assert_eq!(json(console, "GET /api/groups/%252E%252E", "").await["group"]["id"], "..");
    });
}

fn record() -> ProducerRecord {
    ProducerRecord {
        topic: support::TOPIC,
        partition: Some(0),
        timestamp: None,
        key: None,
        value: None,
        headers: Vec::new(),
    }
}

/// Kafka Connect is where `console.connect.url` says.
#[test]
fn a_node_shows_itself_and_its_connectors() {
    let connect = TcpListener::bind("127.0.0.1:0").expect("a port");
    let address = connect.local_addr().expect("an address");
    let settings = format!("console.connect.url=http://{address}\n");
    let node = process::Process::start_with("console", &settings);
    let answering = std::thread::spawn(move || {
        let (mut socket, _) = connect.accept().expect("a connection");
        let mut asked = [0; 4096];
        let count = socket.read(&mut asked).expect("a request");
        socket.write_all(b"HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\n[\"lines\"]").expect("sent");
        String::from_utf8_lossy(&asked[..count]).into_owned()
    });
    let ask = |path| get(&node, path);
    assert!(ask("/topics/any").contains("<script type=\"module\" src=\"../app.js\">"));
    assert!(ask("/api/connect/connectors").ends_with("[\"lines\"]"));
    assert!(answering.join().expect("no panic").starts_with("GET /connectors HTTP/1.1"));
}

#[test]
fn a_node_finds_its_own_connect_on_any_port_and_has_a_name() {
    let settings =
        concat!("connect.listeners=http://127.0.0.1:0\n", "console.cluster.name=staging\n");
    let node = process::Process::start_with("console-own-connect", settings);
    let plugins = get(&node, "/api/connect/connector-plugins");
    assert!(plugins.contains("FileStreamSinkConnector"), "{plugins}");
    let overview = get(&node, "/api/overview");
    assert!(overview.contains(r#""name":"staging""#), "{overview}");
}

/// The whole HTTP response of a node's console.
fn get(node: &process::Process, path: &str) -> String {
    let mut socket = TcpStream::connect(("127.0.0.1", node.console_port)).expect("the console");
    socket.set_read_timeout(Some(Duration::from_secs(60))).expect("a limit");
    let request = format!("GET {path} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n");
    socket.write_all(request.as_bytes()).expect("sent");
    let mut answer = String::new();
    socket.read_to_string(&mut answer).expect("an answer");
    answer
}

#[test]
fn a_demoted_broker_is_shown_with_its_reason() {
    with_console(&[], async |console, cluster| {
        support::set_for_all_brokers(cluster, "broker.demoted.1", "new disk").await;
        // The first snapshot has only names.
        json(console, "GET /api/brokers", "").await;
        cluster.env().sleep(Duration::from_secs(2)).await;
        let brokers = json(console, "GET /api/brokers", "").await;
        assert_eq!(brokers["brokers"][0]["health"]["state"], "demoted");
        let overview = json(console, "GET /api/overview", "").await.to_string();
        assert!(overview.contains("Broker 1 is demoted: new disk"), "{overview}");
    });
}

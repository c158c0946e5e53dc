//! Every reader applies a schema's rules for readers, and a new version names the readers it breaks.

use std::sync::Arc;
use std::time::Duration;

use amqp_codec::{Method, Table};
use client_core::{Admin, NewTopic, StateTopic};
use env::Sim;
use job_status::JobState;
use parking_lot::Mutex;
use queue_admin::{NewQueue, Source};
use serde_json::{Value, json};

use super::logins::AMQP;
use super::logins::peer::Peer;
use super::permissions::super_user;
use super::tenants::{jobs_of, with_tenants};
use super::{OF_USERS, World, start};

const NODE: &str = "node:of node";
const SETTLE: Duration = Duration::from_secs(60);
const KEYS: &str = "all:1=AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA=\n";
const MASK: &str = "name == 'ssn' ; '***'";

fn person(fields: &[&str]) -> String {
    let field = |name: &&str| json!({"name": name, "type": "string", "default": ""});
    json!({"type": "record", "name": "P", "fields": Vec::from_iter(fields.iter().map(field))})
        .to_string()
}

/// Registers a version of the topic `t`, with this transform for readers.
async fn register(world: &World, expr: Option<&str>) -> u8 {
    let mut body = json!({"schema": person(&["ssn", "city"])});
    if let Some(expr) = expr {
        body["ruleSet"] = json!({"domainRules": [
            {"name": "mask", "kind": "TRANSFORM", "type": "CEL_FIELD", "mode": "READ", "expr": expr},
        ]});
    }
    let request = format!("POST /subjects/t-value/versions {body}");
    let (status, text) = world.send("schemas", NODE, &request).await;
    assert_eq!(status, 200, "{text}");
    serde_json::from_str::<Value>(&text).unwrap()["id"].as_u64().unwrap().try_into().unwrap()
}

async fn write(world: &World, schema_id: u8) {
    let topic = StateTopic::new(&super_user(&world.env), "t".into());
    if !topic.exists().await.unwrap() {
        topic.create(NewTopic::default()).await.unwrap();
    }
    let value = [&[0, 0, 0, 0, schema_id][..], b"\x0csecret\x08Oslo"].concat();
    topic.append("key".into(), Some(value.into()), SETTLE).await.unwrap();
}

async fn create_sink(world: &World, name: &str, converter: &str) {
    let config = json!({
        "connector.class": "FileStreamSink", "file": format!("/{name}"), "topics": "t",
        "key.converter": "StringConverter", "value.converter": converter,
        "errors.tolerance": "all",
    });
    let request = format!("PUT /connectors/{name}/config {config}");
    let (status, text) = world.send("connect", NODE, &request).await;
    assert_eq!(status, 201, "{text}");
}

async fn sql(world: &World, path: &str, body: &Value) -> String {
    let (status, text) = world.send("sql", NODE, &format!("POST {path} {body}")).await;
    assert_eq!(status, 200, "{text}");
    text
}

async fn create_query(world: &World, columns: &str) {
    let statements = format!(
        "SET 'auto.offset.reset'='earliest';
         CREATE STREAM s WITH (KAFKA_TOPIC='t', VALUE_FORMAT='AVRO');
         CREATE STREAM copied WITH (VALUE_FORMAT='JSON') AS SELECT {columns} FROM s;"
    );
    sql(world, "/ksql", &json!({"ksql": statements})).await;
}

/// The bodies of the requests that it has got.
#[derive(Default)]
struct Target(Arc<Mutex<Vec<u8>>>);

impl web::Handler for Target {
    fn answer(&self, request: web::Request) -> web::Answering {
        let received = Arc::clone(&self.0);
        Box::pin(async move {
            let body = request.body.read(1 << 20).await.unwrap();
            received.lock().extend(body);
            web::Response::text(200, "ok")
        })
    }
}

async fn create_push_subscription(world: &World) {
    let cluster = super_user(&world.env);
    let settings = [
        ("push.url", "http://target/hook".to_owned()),
        ("push.secret", queue_admin::new_secret(&cluster)),
        ("push.format", "raw".to_owned()),
    ];
    let queue = NewQueue {
        name: "t".to_owned(),
        source: Source::NewTopic { partitions: Some(1), retention_ms: Some(3_600_000) },
        replication_factor: None,
        has_dead_letters: false,
        settings: settings.into_iter().map(|(name, it)| (name.to_owned(), Some(it))).collect(),
    };
    queue_admin::create(&Admin::new(&cluster), &queue).await.unwrap();
}

/// Checks that each job has passed on this many records, and no clear text.
async fn assert_masked(world: &World, pushed: &Mutex<Vec<u8>>, count: usize) {
    world.env.sleep(SETTLE).await;
    let copied = sql(world, "/query-stream", &json!({"sql": "SELECT * FROM copied;"})).await;
    let file = |name: &str| world.env.files().read(name).unwrap();
    for (job, output) in [
        ("query", copied.into_bytes()),
        ("decoding sink", file("/decoded")),
        ("copying sink", file("/undecoded")),
        ("push", pushed.lock().clone()),
    ] {
        let text = String::from_utf8_lossy(&output);
        let counts = ["***", "Oslo", "secret"].map(|it| text.matches(it).count());
        assert_eq!(counts, [count, count, 0], "{job}: {text}");
    }
}

#[test]
fn jobs_apply_a_mask_and_stop_at_one_that_cannot_run() {
    let sim = Sim::new(45);
    let broker = sim.node("broker");
    let host = sim.node("target");
    sim.block_on(async {
        let target = Arc::new(Target::default());
        let pushed = Arc::clone(&target.0);
        let env = host.start();
        let port = env.network().bind((host.address(), 80).into(), &Default::default()).unwrap();
        let serving = web::serve(env.clone(), port.listen().unwrap(), Default::default(), target);
        drop(env.spawn("target", serving));
        let more = [
            ("push.allowed.urls", "http://target/hook"),
            ("encryption.key.file", "/keys"),
            ("share.coordinator.state.topic.replication.factor", "1"),
            ("share.coordinator.state.topic.min.isr", "1"),
            ("transaction.state.log.replication.factor", "1"),
            ("transaction.state.log.min.isr", "1"),
            ("transaction.state.log.num.partitions", "1"),
        ];
        let env = broker.start();
        env.files().write_atomically("/keys", KEYS.as_bytes()).unwrap();
        let world = start(env, &[&OF_USERS[..], &more].concat(), None).await;
        create_push_subscription(&world).await;
        let without_rules = register(&world, None).await;
        let masking = register(&world, Some(MASK)).await;
        write(&world, without_rules).await;
        write(&world, masking).await;
        create_sink(&world, "decoded", "AvroConverter").await;
        create_sink(&world, "undecoded", "StringConverter").await;
        create_query(&world, "*").await;
        assert_masked(&world, &pushed, 2).await;

        write(&world, register(&world, Some("hash(value)")).await).await;
        assert_masked(&world, &pushed, 2).await;
        let (_, waiting) = world.send("console", NODE, "GET /api/queues/t/records").await;
        assert!(waiting.contains("the rule 'mask'"), "{waiting}");
        let jobs = jobs_of(&world, NODE).await;
        for kind in ["push", "query", "sink"] {
            let job = jobs.iter().find(|it| it.kind == kind).expect(kind);
            let names_rule = job.reason.as_ref().is_some_and(|it| it.contains("the rule 'mask'"));
            assert!(job.state != JobState::Running && names_rule, "{job:?}");
        }

        register(&world, Some("name == 'ssn' ; '**' + '*'")).await;
        for sink in ["decoded", "undecoded"] {
            let restart = format!("POST /connectors/{sink}/restart?includeTasks=true");
            assert_eq!(world.send("connect", NODE, &restart).await.0, 202);
        }
        world.env.sleep(SETTLE).await;
        assert_masked(&world, &pushed, 3).await;
    });
}

#[test]
fn an_exchange_publishes_a_masked_record_or_waits() {
    let sim = Sim::new(45);
    let broker = sim.node("broker");
    sim.block_on(async {
        let world = start(broker.start(), &[&OF_USERS[..], &AMQP].concat(), None).await;
        write(&world, register(&world, Some(MASK)).await).await;
        let peer = Peer::dial(&world.env, ([127, 0, 0, 1], 5672).into()).await;
        let mut peer = peer.open("node", "of node", "/").await.unwrap();
        let arguments = [("x-from-topic", "t"), ("x-topic-offset", "earliest")];
        let arguments = arguments.map(|(name, it)| (name.into(), amqp_codec::Value::text(it)));
        let declare = Method::ExchangeDeclare {
            exchange: "x",
            kind: "fanout",
            passive: false,
            durable: true,
            auto_delete: false,
            internal: false,
            no_wait: false,
            arguments: Table(arguments.into_iter().collect()),
        };
        peer.call(declare).await.map(drop).unwrap();
        peer.queue("q").await;
        peer.bind("q", "x", "").await.unwrap();
        let mut counts = async || {
            world.env.sleep(Duration::from_secs(20)).await;
            let text = peer.drain("q").await.concat();
            ["***", "Oslo", "secret"].map(|it| text.matches(it).count())
        };
        assert_eq!(counts().await, [1, 1, 0]);

        write(&world, register(&world, Some("hash(value)")).await).await;
        assert_eq!(counts().await, [0, 0, 0]);
        register(&world, Some("name == 'ssn' ; '**' + '*'")).await;
        assert_eq!(counts().await, [1, 1, 0]);
    });
}

#[test]
fn the_console_shows_a_masked_record_or_none() {
    with_tenants(async |world| {
        write(&world, register(&world, None).await).await;
        for (expr, expected) in [(MASK, "***"), ("hash(value)", "the rule 'mask'")] {
            register(&world, Some(expr)).await;
            world.env.sleep(SETTLE).await;
            let request = "GET /api/topics/t/partitions/0/records/0";
            let (status, text) = world.send("console", NODE, request).await;
            assert_eq!(status, 200, "{text}");
            let record: Value = serde_json::from_str(&text).unwrap();
            let shown = record["value"].to_string();
            assert!(shown.contains(expected) && !shown.contains("secret"), "{text}");
        }
    });
}

#[test]
fn a_new_version_names_the_jobs_that_read_a_field_which_it_removes() {
    with_tenants(async |world| {
        write(&world, register(&world, None).await).await;
        create_sink(&world, "archive", "AvroConverter").await;
        create_query(&world, "city").await;
        let view = "CREATE VIEW numbers AS SELECT count(*) AS n FROM t WHERE ssn <> '';";
        sql(&world, "/ksql", &json!({"sql": view, "dialect": "postgres"})).await;
        world.env.sleep(SETTLE).await;
        for (fields, expected) in [
            (&["ssn", "city", "street"][..], &[][..]),
            (&["city"], &["sink ssn", "view ssn"]),
            (&["ssn", "town"], &["query city", "sink city"]),
        ] {
            let body = json!({"subject": "t-value", "schema": person(fields)});
            let request = format!("POST /api/schema-impact {body}");
            let (status, text) = world.send("console", NODE, &request).await;
            assert_eq!(status, 200, "{text}");
            let found: Value = serde_json::from_str(&text).unwrap();
            let named = found["breaks"].as_array().unwrap().iter().map(|it| {
                format!("{} {}", it["kind"].as_str().unwrap(), it["field"].as_str().unwrap())
            });
            assert_eq!(Vec::from_iter(named), expected, "{text}");
        }
        assert!(jobs_of(&world, NODE).await.iter().all(|it| it.kind != "view"));
    });
}

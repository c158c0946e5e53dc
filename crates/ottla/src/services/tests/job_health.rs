//! Whether a job's result is complete and current, and what the readers of a view are told.

use std::time::Duration;

use client_core::lag::{GroupLag, Position};
use client_core::{ClientConfig, Cluster, Consumer, ConsumerConfig, OffsetReset, Security};
use env::Sim;
use job_status::{
    Cause, Endpoint, Fault, History, JobState, JobStatus, MAX_LAG_MS, RecordCounts, assess,
};
use serde_json::json;

use super::job_list::append;
use super::permissions::super_user;
use super::tenant_services::{expect, standard_sql, with_tenants};
use super::tenants::jobs_of;
use super::{OF_USERS, allow, start};

const NODE: &str = "node:of node";
const SETTLE: Duration = Duration::from_secs(30);

/// Each letter is a topic.
fn job(kind: &str, state: JobState, reads: &str, writes: &str) -> JobStatus {
    let topics = |all: &str| Vec::from_iter(all.chars().map(|it| Endpoint::Topic(it.into())));
    let (reads, writes) = (topics(reads), topics(writes));
    JobStatus { kind: kind.to_owned(), state, reads, writes, ..JobStatus::default() }
}

#[test]
fn staleness_follows_results_to_the_worst_first_cause() {
    use JobState::{Failed, Paused, Retrying, Running, Standby, Unknown};
    let by = |index, fault| Some(Cause::Job(index, fault));
    let offline = || Some(Cause::Topic("x".to_owned()));
    let late = |commit_interval_ms| JobStatus {
        lag_ms: Some(2 * MAX_LAG_MS),
        commit_interval_ms,
        ..job("table", Running, "", "")
    };
    let cases = [
        (job("source", Paused, "", "p"), Some(Fault::Paused), None),
        (job("source", Failed, "", "a"), Some(Fault::Failed), None),
        // These two form a cycle.
        (job("query", Running, "pac", "b"), None, by(1, Fault::Failed)),
        (job("query", Running, "b", "c"), None, by(1, Fault::Failed)),
        (job("view", Running, "p", ""), None, by(0, Fault::Paused)),
        (job("sink", Retrying, "c", "d"), Some(Fault::Retrying), by(1, Fault::Failed)),
        // It reads that sink's dead letters.
        (job("table", Running, "d", ""), None, None),
        (job("backup", Running, "a", ""), None, None),
        (job("table", Standby, "ax", ""), None, None),
        (job("query", Retrying, "x", "y"), None, offline()),
        (job("view", Running, "y", ""), None, offline()),
        (job("query", Unknown, "u", "u"), Some(Fault::Unknown), None),
        (job("view", Running, "u", ""), None, by(11, Fault::Unknown)),
        (late(None), Some(Fault::Lagging), None),
        (late(Some(i64::MAX)), None, None),
    ];
    let jobs = Vec::from_iter(cases.iter().map(|it| it.0.clone()));
    let all = assess(&jobs, &|topic| topic == "x", MAX_LAG_MS);
    for ((job, fault, upstream), health) in cases.into_iter().zip(all) {
        assert_eq!((health.fault, health.upstream), (fault, upstream), "{job:?}");
    }
}

#[test]
fn a_job_is_skipping_for_five_minutes_and_until_it_accepts_a_record() {
    let mut history = History::default();
    for (minute, processed, rejected, is_skipping) in [
        (0, 5, 0, false),
        (1, 9, 1, true),
        (5, 9, 1, true),
        (6, 9, 1, false),
        (7, 11, 3, true),
        (60, 11, 3, true),
        (61, 12, 3, false),
    ] {
        let counts = Some(RecordCounts { processed, rejected });
        let mut job = JobStatus { counts, ..JobStatus::default() };
        history.observe(&mut job, minute * 60_000);
        assert_eq!((job.is_skipping, job.since_ms), (is_skipping, Some(0)), "{minute}");
    }
}

#[test]
fn a_warning_is_the_reason_on_every_broker_and_concerns_only_its_table() {
    let writes = ["p.s.t", "p.as.t"].map(|it| Endpoint::Topic(it.to_owned())).to_vec();
    let mut all = JobStatus { state: JobState::Running, writes, ..JobStatus::default() };
    let mut part = all.clone();
    part.warnings.insert("truncate s.t".to_owned(), "skipped".to_owned());
    History::default().observe(&mut part, 0);
    all.add_skipped(&part);
    assert_eq!(all.reason.as_deref(), Some("skipped"));
    assert_eq!(["p.s.t", "p.as.t", "q.s.t"].map(|it| all.table_warnings(it).count()), [1, 0, 0]);
    all.hide_details();
    assert!(all.warnings.is_empty());
}

#[test]
fn a_sink_that_tolerates_errors_is_skipping_with_a_reason() {
    with_tenants(async |world| {
        append(&super_user(&world.env), "t", "not JSON").await;
        let config = json!({
            "connector.class": "FileStreamSink", "file": "/out", "topics": "t",
            "value.converter": "org.apache.kafka.connect.json.JsonConverter",
            "errors.tolerance": "all",
        });
        expect(&world, (NODE, "PUT /connectors/c/config"), config, (201, "")).await;
        world.env.sleep(SETTLE).await;
        let job = jobs_of(&world, NODE).await.remove(0);
        assert!(
            job.is_skipping && job.reason.is_some() && job.commit_interval_ms.is_some(),
            "{job:?}"
        );
        for path in ["/c/status?", "/c/tasks/0/status?", "?expand=status&"] {
            for (expand, has_count) in [("skipped", true), ("other", false)] {
                let request = format!("GET /connectors{path}expand={expand}");
                let (_, text) = Box::pin(world.send("connect", NODE, &request)).await;
                assert_eq!(text.contains(r#""skipped":1"#), has_count, "{text}");
            }
        }
    });
}

#[test]
fn a_task_that_was_removed_during_a_rebalance_has_no_status() {
    with_tenants(async |world| {
        let config = json!({"connector.class": "FileStreamSink", "file": "/out", "topics": "t"});
        expect(&world, (NODE, "PUT /connectors/c/config"), config, (201, "")).await;
        world.env.sleep(SETTLE).await;
        let topic = client_core::StateTopic::new(&super_user(&world.env), "connect-status".into());
        for (state, is_listed) in [("RUNNING", true), ("UNASSIGNED", false)] {
            let status =
                json!({"state": state, "trace": null, "worker_id": "other", "generation": 1});
            let value = Some(status.to_string().into());
            topic.append("status-task-c-1".into(), value, SETTLE).await.unwrap();
            world.env.sleep(Duration::from_secs(2)).await;
            let (_, text) = Box::pin(world.send("connect", NODE, "GET /connectors/c/status")).await;
            assert_eq!(text.contains("other"), is_listed, "{text}");
        }
    });
}

#[test]
fn a_sink_names_the_transform_that_ignores_events_without_a_schema() {
    with_tenants(async |world| {
        append(&super_user(&world.env), "t", r#"{"op": "c", "source": {}, "after": {}}"#).await;
        let config = json!({
            "connector.class": "FileStreamSink", "file": "/out", "topics": "t",
            "value.converter": "JsonConverter", "value.converter.schemas.enable": "false",
            "key.converter": "StringConverter",
            "transforms": "u", "transforms.u.type": "io.debezium.transforms.ExtractNewRecordState",
        });
        expect(&world, (NODE, "PUT /connectors/c/config"), config, (201, "")).await;
        world.env.sleep(SETTLE).await;
        let job = jobs_of(&world, NODE).await.remove(0);
        let warning = job.warnings.get("transform");
        assert!(warning.is_some_and(|it| it.contains("ExtractNewRecordState")), "{job:?}");
    });
}

#[test]
fn a_read_of_a_view_names_the_source_only_to_those_who_may_see_it() {
    let sim = Sim::new(1);
    sim.block_on(async {
        let transactions = [
            ("transaction.state.log.replication.factor", "1"),
            ("transaction.state.log.min.isr", "1"),
            ("transaction.state.log.num.partitions", "1"),
        ];
        let settings = [&OF_USERS[..], &transactions].concat();
        let world = Box::pin(start(sim.node("broker").start(), &settings, None)).await;
        let text =
            "CREATE STREAM s (a INT) WITH (KAFKA_TOPIC='s', PARTITIONS=1, VALUE_FORMAT='JSON');
            SET 'ksql.fail.on.deserialization.error'='false';
            CREATE STREAM t AS SELECT * FROM s;";
        expect(&world, (NODE, "POST /ksql"), json!({"ksql": text}), (200, "")).await;
        let view = "CREATE MATERIALIZED VIEW v WITH (topic = 'v') AS SELECT max(a) FROM t";
        standard_sql(&world, NODE, view, (200, "")).await;
        world.env.files().write_atomically("/in", b"").unwrap();
        let source = json!({"connector.class": "FileStreamSource", "file": "/in", "topic": "s"});
        expect(&world, (NODE, "PUT /connectors/feed/config"), source, (201, "")).await;
        let cluster = super_user(&world.env);
        allow(&cluster, "bob", 3, "v").await;
        let read = async |user: &str| {
            world.env.sleep(SETTLE).await;
            let request = r#"POST /query-stream {"sql": "TABLE v", "dialect": "postgres"}"#;
            let (status, text) = Box::pin(world.send("sql", user, request)).await;
            assert_eq!(status, 200, "{text}");
            text
        };
        expect(&world, (NODE, "PUT /connectors/feed/pause"), json!({}), (202, "")).await;
        let text = read(NODE).await;
        assert!(text.contains("the result may be stale: source feed is paused"), "{text}");
        let text = read("bob:of bob").await;
        assert!(text.contains("is not healthy") && !text.contains("source feed"), "{text}");
        expect(&world, (NODE, "PUT /connectors/feed/resume"), json!({}), (202, "")).await;
        let text = read(NODE).await;
        assert!(!text.contains("warnings"), "{text}");
        append(&cluster, "s", "not JSON").await;
        let text = read(NODE).await;
        assert!(
            text.contains("incomplete: query ") && text.contains("skipping records: "),
            "{text}"
        );
    });
}

#[test]
fn time_lag_needs_only_describe() {
    with_tenants(async |world| {
        let node = super_user(&world.env);
        allow(&node, "eve", 8, "t").await;
        for _ in 0..3 {
            append(&node, "t", "v").await;
            world.env.sleep(Duration::from_secs(10)).await;
        }
        let login = "org.apache.kafka.common.security.plain.PlainLoginModule required \
                     username=eve password=pw;";
        let mut config = ClientConfig::new("broker:9092", "test").unwrap();
        config.security =
            Security::new("SASL_PLAINTEXT", tls::Settings::default(), "PLAIN", "", Some(login))
                .unwrap();
        let eve = Cluster::new(&world.env, config);
        let mut groups = [0, 1, 2, 3].map(|offset| {
            let position = Position { offset: Some(offset), ..Position::default() };
            GroupLag { partitions: [(("t".into(), 0), position)].into(), ..GroupLag::default() }
        });
        eve.lag_meter().measure(&eve, &mut groups).await;
        let now_ms = world.env.clock().wall_ms();
        let tens = groups.map(|it| it.time().ms(now_ms).map(|ms| (ms + 5_000) / 10_000));
        assert_eq!(tens, [Some(3), Some(2), Some(1), Some(0)]);
    });
}

#[test]
fn only_a_consumer_that_got_the_backlog_is_expected_to_commit() {
    with_tenants(async |world| {
        let node = super_user(&world.env);
        append(&node, "t", "v").await;
        let (monitor, mut consumers) = (health::Monitor::new(&node), Vec::new());
        // Both have the same client ID.
        for (name, offset_reset, count) in
            [("stuck", OffsetReset::Earliest, 1), ("idle", OffsetReset::Latest, 0)]
        {
            let config = ConsumerConfig {
                group_id: Some(name.into()),
                offset_reset,
                auto_commit_interval: None,
                ..ConsumerConfig::default()
            };
            let mut consumer = Consumer::new(&super_user(&world.env), config);
            consumer.subscribe(&["t".into()]);
            assert_eq!(consumer.poll(SETTLE).await.unwrap().len(), count);
            consumers.push(consumer);
            world.env.sleep(SETTLE).await;
            let list = monitor.list(health::Query::default()).await;
            let kinds = ["lag/stuck", "lag/idle"].map(|id| list.get(id).map(|it| it.kind));
            assert_eq!(kinds, [Some(health::Kind::GroupNotCommitting), None], "{name}");
        }
    });
}

#[test]
fn only_a_response_of_its_leader_refutes_a_loss_of_the_quorum() {
    with_tenants(async |world| {
        assert!(health::has_controller(&super_user(&world.env)).await);
        let closed = ClientConfig::new("broker:1", "test").unwrap();
        assert!(!health::has_controller(&Cluster::new(&world.env, closed)).await);
    });
}

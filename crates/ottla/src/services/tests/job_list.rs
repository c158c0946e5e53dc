//! Each kind of job in the job list, for the users who may see it.

use std::time::Duration;

use client_core::{AclRule, Admin, Cluster, NewTopic, ResourcePattern, StateTopic};
use env::Sim;
use job_status::Endpoint::{External, Group, Topic};
use job_status::{JobState, JobStatus};
use mirror::{LinkOptions, Links, Source};
use serde_json::{Value, json};

use super::permissions::super_user;
use super::tenant_services::{ACME, expect, sink, standard_sql, with_tenants};
use super::tenants::jobs_of;
use super::{LIMIT, OF_USERS, PLAINTEXT, allow, start, start_node};

const NODE: &str = "node:of node";
const BOB: &str = "bob:of bob";
const SETTLE: Duration = Duration::from_secs(30);

pub(super) async fn append(cluster: &Cluster, topic: &'static str, value: &'static str) {
    let topic = StateTopic::new(cluster, topic.into());
    if !topic.exists().await.unwrap() {
        topic.create(NewTopic::default()).await.unwrap();
    }
    topic.append("key".into(), Some(value.into()), LIMIT).await.unwrap();
}

#[test]
fn a_source_warns_until_its_file_exists() {
    with_tenants(async |world| {
        let source = json!({"connector.class": "FileStreamSource", "file": "/in", "topic": "t"});
        expect(&world, (NODE, "PUT /connectors/c/config"), source, (201, "")).await;
        world.env.sleep(SETTLE).await;
        let warnings = jobs_of(&world, NODE).await.remove(0).warnings;
        assert_eq!(Vec::from_iter(warnings.into_values()), ["waiting for /in to be created"]);
        world.env.files().write_atomically("/in", b"").unwrap();
        world.env.sleep(SETTLE).await;
        assert_eq!(jobs_of(&world, NODE).await.remove(0).warnings.len(), 0);
    });
}

#[test]
fn a_connector_is_listed_for_those_who_see_it_in_kafka_connect() {
    with_tenants(async |world| {
        world.env.files().write_atomically("/in", b"one\n").unwrap();
        let source = json!({"connector.class": "FileStreamSource", "file": "/in", "topic": "t"});
        let config = sink(&[("http.url", "http://broker:1/secret")]);
        expect(&world, (NODE, "PUT /connectors/c/config"), source, (201, "")).await;
        expect(&world, (ACME, "PUT /connectors/a/config"), config, (201, "")).await;
        expect(&world, ("acme/bob:pw", "PUT /connectors/b/config"), sink(&[]), (201, "")).await;
        world.env.sleep(SETTLE).await;
        for (user, expected) in [
            (NODE, "abc"),
            (ACME, "ab"),
            ("acme/bob:pw", "b"),
            ("globex/admin:pw", ""),
            ("eve:pw", ""),
        ] {
            let names: String = jobs_of(&world, user).await.into_iter().map(|it| it.name).collect();
            assert_eq!(names, expected, "{user}");
        }
        let own = jobs_of(&world, ACME).await.remove(0);
        assert_eq!(own.reads, [Topic("t".into()), Group("connect-a".into())]);
        assert_eq!(own.writes, [External("http://broker:1".into())]);
        let all = jobs_of(&world, NODE).await;
        assert_eq!(all[0].reads[0], Topic("acme.t".into()));
        assert_eq!((all[2].state, all[2].skipped), (JobState::Running, Some(0)));
        assert_eq!(all[2].writes, [Topic("t".into())]);
    });
}

#[test]
fn a_connector_that_drops_records_itself_has_a_count_and_lists_its_reports() {
    with_tenants(async |world| {
        for (behavior, status, skipped) in [("fail", 201, Some(0)), ("log", 200, Some(0))] {
            let config = json!({
                "connector.class": "io.confluent.connect.http.HttpSinkConnector", "topics": "t",
                "http.api.url": "http://broker:1/", "behavior.on.error": behavior,
                "reporter.result.topic.name": "ok", "reporter.error.topic.name": "${connector}-bad",
            });
            expect(&world, (NODE, "PUT /connectors/c/config"), config, (status, "")).await;
            world.env.sleep(SETTLE).await;
            let job = jobs_of(&world, NODE).await.remove(0);
            assert_eq!(job.skipped, skipped);
            assert_eq!(job.writes[1..], [Topic("ok".into()), Topic("c-bad".into())]);
        }
    });
}

#[test]
fn a_running_part_without_a_count_makes_the_sum_unknown() {
    let mut job = JobStatus { skipped: Some(1), ..JobStatus::default() };
    for (state, skipped, sum) in [
        (JobState::Running, Some(2), Some(3)),
        (JobState::Unknown, None, Some(3)),
        (JobState::Running, None, None),
        (JobState::Running, Some(2), None),
    ] {
        job.add_skipped(&JobStatus { state, skipped, ..JobStatus::default() });
        assert_eq!(job.skipped, sum);
    }
}

#[test]
fn the_error_of_a_connector_needs_describe_configs() {
    with_tenants(async |world| {
        let cluster = super_user(&world.env);
        append(&cluster, "t", "not JSON").await;
        let config = json!({
            "connector.class": "FileStreamSink", "file": "/out", "topics": "t",
            "value.converter": "org.apache.kafka.connect.json.JsonConverter",
        });
        expect(&world, (NODE, "PUT /connectors/c/config"), config, (201, "")).await;
        let pattern =
            ResourcePattern { resource_type: 4, name: "kafka-cluster".into(), pattern_type: 3 };
        let describe =
            AclRule { principal: "User:eve".into(), host: "*".into(), operation: 8, permission: 3 };
        Admin::new(&cluster).create_acls(&pattern, &[describe]).await.unwrap();
        world.env.sleep(SETTLE).await;
        for (user, has_reason) in [(NODE, true), ("eve:pw", false)] {
            let job = jobs_of(&world, user).await.remove(0);
            assert_eq!((job.state, job.reason.is_some()), (JobState::Failed, has_reason), "{user}");
        }
    });
}

#[test]
fn a_query_has_its_lag_and_skipped_records_and_needs_all_its_topics() {
    let sim = Sim::new(1);
    sim.block_on(async {
        let transactions = [
            ("transaction.state.log.replication.factor", "1"),
            ("transaction.state.log.min.isr", "1"),
            ("transaction.state.log.num.partitions", "1"),
        ];
        let settings = [&OF_USERS[..], &transactions].concat();
        let world = Box::pin(start(sim.node("broker").start(), &settings, None)).await;
        let cluster = super_user(&world.env);
        let sql = async |text: &str| {
            expect(&world, (NODE, "POST /ksql"), json!({"ksql": text}), (200, "")).await;
            world.env.sleep(SETTLE).await;
        };
        sql("CREATE STREAM s (a INT) WITH (KAFKA_TOPIC='s', PARTITIONS=1, VALUE_FORMAT='JSON');
            SET 'ksql.fail.on.deserialization.error'='false';
            CREATE STREAM t AS SELECT * FROM s;")
        .await;
        let view = "CREATE MATERIALIZED VIEW v AS SELECT max(a) FROM t";
        standard_sql(&world, NODE, view, (200, "")).await;
        world.env.sleep(SETTLE).await;
        append(&cluster, "s", "not JSON").await;
        append(&cluster, "s", "{}").await;
        world.env.sleep(2 * SETTLE).await;
        sql(&format!("PAUSE {};", jobs_of(&world, NODE).await[0].name)).await;
        append(&cluster, "s", "{}").await;
        let all = jobs_of(&world, NODE).await;
        let [query, view] = &all[..] else { panic!("{all:?}") };
        assert_eq!((query.state, query.lag, query.skipped), (JobState::Paused, Some(1), Some(1)));
        let age_ms = world.env.clock().wall_ms() - query.since_ms.unwrap();
        assert!((15_000..45_000).contains(&age_ms), "{age_ms}");
        assert_eq!((&*view.kind, view.state), ("view", JobState::Running));
        assert_eq!(view.reads[0], query.writes[0]);
        for (topic, count) in [("s", 0), ("T", 1)] {
            allow(&cluster, "bob", 8, topic).await;
            world.env.sleep(Duration::from_secs(1)).await;
            let seen = jobs_of(&world, BOB).await;
            assert!(seen.len() == count && seen.iter().all(|it| it.owner.is_none()), "{seen:?}");
        }
    });
}

#[test]
fn a_link_and_the_backups_are_listed_and_drawn() {
    let sim = Sim::new(1);
    sim.block_on(async {
        let of_source = [
            PLAINTEXT,
            ("advertised.listeners", "CLIENTS://old:9092,CONTROLLER://old:9093"),
            ("controller.quorum.bootstrap.servers", "old:9093"),
        ];
        let old = sim.node("old").start();
        let _node = Box::pin(start_node(&old, &of_source)).await;
        let backups = [("backup.url", "file:///backups"), ("backup.interval.ms", "20000")];
        let settings = [&OF_USERS[..], &backups].concat();
        let world = Box::pin(start(sim.node("broker").start(), &settings, None)).await;
        let source = Source { servers: "old:9092".to_owned(), ..Source::default() };
        append(&source.client(&old).unwrap(), "t", "one").await;
        let mut links = Links::open(&super_user(&world.env)).await.unwrap();
        let options = LinkOptions { acls: false, ..LinkOptions::default() };
        links.create("dr", &source, options).await.unwrap();
        world.env.sleep(2 * SETTLE).await;
        let all = jobs_of(&world, NODE).await;
        let [backup, link] = &all[..] else { panic!("{all:?}") };
        assert!(all.iter().all(|it| it.state == JobState::Running), "{all:?}");
        let topic = Topic("t".into());
        assert!(backup.reads.contains(&topic) && link.writes.contains(&topic), "{all:?}");
        assert_eq!(link.lag, Some(0));
        assert!(jobs_of(&world, BOB).await.is_empty());

        let (_, flow) = world.send("console", NODE, "GET /api/flow").await;
        let flow: Value = serde_json::from_str(&flow).unwrap();
        let [nodes, edges] = ["nodes", "edges"].map(|it| flow[it].as_array().unwrap());
        let [from, to] =
            ["dr", "t"].map(|label| nodes.iter().position(|it| it["label"] == label).unwrap());
        assert!(edges.iter().any(|it| it["from"] == from && it["to"] == to), "{flow}");
        assert_eq!(nodes[from]["systems"], json!(["kafka://old:9092"]));
    });
}

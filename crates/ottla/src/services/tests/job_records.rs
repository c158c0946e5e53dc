//! What a connector or a query has lost stays in the job list until somebody dismisses it.

use std::net::SocketAddr;
use std::time::Duration;

use client_core::{Admin, ConfigChange, StateTopic, TOPIC_RESOURCE};
use serde_json::{Value, json};

use super::job_list::append;
use super::permissions::super_user;
use super::tenant_services::{expect, standard_sql, with_tenants};
use super::tenants::jobs_of;
use super::{World, allow};

const NODE: &str = "node:of node";
const SETTLE: Duration = Duration::from_secs(30);
/// It warns of [`ROW_OF_THE_FUTURE`].
const QUERY: &str =
    "CREATE TABLE t (seen timestamptz, WATERMARK FOR seen AS seen) APPEND ONLY WITH (format = 'json');
    CREATE MATERIALIZED VIEW c AS SELECT count(*) AS n
      FROM TUMBLE(t, seen, interval '1 minute') GROUP BY window_start EMIT ON WINDOW CLOSE;";
const ROW_OF_THE_FUTURE: &str = "INSERT INTO t VALUES ('2200-01-01 00:00:00');";

/// Sends a request about the connector `c`, and waits for its effect.
async fn send(world: &World, request: &str, body: Value, status: u16) {
    let (method, path) = request.split_once(' ').unwrap();
    let request = format!("{method} /connectors/c{path}");
    expect(world, (NODE, &request), body, (status, "")).await;
    world.env.sleep(SETTLE).await;
}

async fn warnings(world: &World) -> String {
    let jobs = jobs_of(world, NODE).await;
    jobs.into_iter().flat_map(|job| job.warnings.into_values()).collect()
}

/// Asserts a warning of the connector `c`, and again after each way to interrupt it.
async fn assert_warns(world: &World, text: &str) {
    let found = warnings(world).await;
    assert!(found.contains(text), "{found}");
    for (request, status) in [
        ("POST /restart?includeTasks=true", 202),
        ("PUT /pause", 202),
        ("PUT /stop", 204),
        ("PUT /resume", 202),
    ] {
        send(world, request, json!({}), status).await;
        assert_eq!(warnings(world).await, found, "after {request}");
    }
    expect(world, (NODE, "GET /connectors/c/tasks/0/warnings"), json!({}), (200, text)).await;
}

/// It may skip deleted records.
fn sink(tasks: u32) -> Value {
    json!({
        "consumer.override.auto.offset.reset": "earliest",
        "connector.class": "FileStreamSink", "file": "/out", "topics": "t", "tasks.max": tasks,
        "key.converter": "StringConverter", "value.converter": "StringConverter",
    })
}

/// Deletes two new records of the topic `t` while the sink is stopped, and appends another.
async fn overtake(world: &World) {
    let cluster = super_user(&world.env);
    send(world, "PUT /stop", json!({}), 204).await;
    for _ in 0..3 {
        append(&cluster, "t", "lost").await;
    }
    let end = StateTopic::new(&cluster, "t".into()).end_offsets(vec![0], false).await.unwrap()[&0];
    let start = [(("t".into(), 0), end - 1)].into();
    Admin::new(&cluster).delete_records(start).await.unwrap();
    send(world, "PUT /resume", json!({}), 202).await;
}

async fn start_overtaken_sink(world: &World) {
    append(&super_user(&world.env), "t", "first").await;
    send(world, "PUT /config", sink(1), 201).await;
    assert_eq!(warnings(world).await, "");
    overtake(world).await;
}

#[test]
fn a_sinks_loss_outlasts_its_tasks_until_it_is_dismissed() {
    with_tenants(async |world| {
        start_overtaken_sink(&world).await;
        assert_warns(&world, "lacks up to 2 records of topic t").await;
        send(&world, "PUT /config", sink(3), 200).await;
        overtake(&world).await;
        send(&world, "PUT /config", sink(1), 200).await;
        assert_warns(&world, "lacks up to 4 records of topic t").await;

        for (request, status) in
            [("POST /tasks/0/dismiss-warnings", 202), ("POST /restart?includeTasks=true", 202)]
        {
            send(&world, request, json!({}), status).await;
            assert_eq!(warnings(&world).await, "", "after {request}");
        }
    });
}

#[test]
fn a_sink_fails_at_deleted_records_until_its_offset_is_set() {
    with_tenants(async |world| {
        let mut config = sink(1);
        config.as_object_mut().unwrap().remove("consumer.override.auto.offset.reset");
        append(&super_user(&world.env), "t", "first").await;
        send(&world, "PUT /config", config, 201).await;
        overtake(&world).await;
        let status = (NODE, "GET /connectors/c/status");
        for _ in 0..2 {
            expect(&world, status, json!({}), (200, "offsets 1 to 2 of t-0 were deleted")).await;
            send(&world, "POST /restart?includeTasks=true", json!({}), 202).await;
        }
        send(&world, "PUT /stop", json!({}), 204).await;
        let partition = json!({"kafka_topic": "t", "kafka_partition": 0});
        let offsets = json!({"offsets": [{"partition": partition, "offset": {"kafka_offset": 1}}]});
        send(&world, "PATCH /offsets", offsets, 200).await;
        send(&world, "PUT /resume", json!({}), 202).await;
        send(&world, "PUT /stop", json!({}), 204).await;
        let offsets = (NODE, "GET /connectors/c/offsets");
        expect(&world, offsets, json!({}), (200, r#""kafka_offset":4"#)).await;
    });
}

#[test]
fn the_warnings_of_a_stopped_connector_are_dismissed_and_those_of_a_deleted_one_end() {
    with_tenants(async |world| {
        start_overtaken_sink(&world).await;
        send(&world, "PUT /stop", json!({}), 204).await;
        assert!(warnings(&world).await.contains("up to 2 records"));
        send(&world, "POST /tasks/0/dismiss-warnings", json!({}), 202).await;
        assert_eq!(warnings(&world).await, "");

        overtake(&world).await;
        assert!(warnings(&world).await.contains("up to 2 records"));
        send(&world, "DELETE ", json!({}), 204).await;
        send(&world, "PUT /config", sink(1), 201).await;
        let jobs = jobs_of(&world, NODE).await;
        assert_eq!(Vec::from_iter(jobs[0].warnings.keys()), ["inherited-offsets"]);
    });
}

#[test]
fn a_task_that_is_gone_leaves_its_warnings_to_the_first() {
    with_tenants(async |world| {
        start_overtaken_sink(&world).await;
        // The stored form, as task 7 has left it.
        let key = json!(["", {"ottla_record": "c", "task": 7}]).to_string();
        let text = "lacks {count}";
        let value = json!({"warnings": {"unread:t": {"text": text, "count": 40}}}).to_string();
        let topic = StateTopic::new(&super_user(&world.env), "connect-offsets".into());
        topic.append(key.into(), Some(value.into()), SETTLE).await.unwrap();
        world.env.sleep(SETTLE).await;
        assert_warns(&world, "lacks 42").await;
    });
}

#[test]
fn only_those_who_may_pause_a_query_dismiss_its_warnings() {
    with_tenants(async |world| {
        let text = format!("{QUERY} {ROW_OF_THE_FUTURE}");
        standard_sql(&world, NODE, &text, (200, "")).await;
        world.env.sleep(SETTLE).await;
        let dismiss = json!({"ksql": "DISMISS WARNINGS ALL;"});
        for (operation, status, is_shown) in [(3, 403, true), (4, 200, false)] {
            allow(&super_user(&world.env), "eve", operation, "c").await;
            world.env.sleep(SETTLE).await;
            expect(&world, ("eve:pw", "POST /ksql"), dismiss.clone(), (status, "")).await;
            assert_eq!(warnings(&world).await.contains("a day ahead"), is_shown);
        }
    });
}

#[test]
fn a_source_without_offsets_keeps_its_warning() {
    with_tenants(async |world| {
        let config = json!({
            "connector.class": "io.confluent.connect.syslog.SyslogSourceConnector",
            "syslog.port": 5140, "syslog.listener": "UDP", "topic": "t",
        });
        send(&world, "PUT /config", config, 201).await;
        let any = SocketAddr::from(([0, 0, 0, 0], 0));
        let sender = world.env.network().bind_datagrams(any, None).unwrap();
        // A paused source empties no queue.
        send(&world, "PUT /pause", json!({}), 202).await;
        for _ in 0..2_000 {
            sender.send(b"<34>a message", SocketAddr::from(([127, 0, 0, 1], 5140))).await.unwrap();
        }
        send(&world, "PUT /resume", json!({}), 202).await;
        world.env.sleep(2 * SETTLE).await;
        assert_warns(&world, "UDP messages were dropped").await;
    });
}

/// Makes a topic reject or accept records, and returns the only job's offset in `t` a while later.
async fn committed_with(world: &World, topic: &'static str, is_writable: bool) -> i64 {
    let admin = Admin::new(&super_user(&world.env));
    let bytes = if is_writable { "1000000" } else { "1" };
    let change = vec![("max.message.bytes".into(), ConfigChange::Set(bytes.into()))];
    admin.alter_configs(TOPIC_RESOURCE, &topic.into(), change).await.unwrap();
    world.env.sleep(3 * SETTLE).await;
    let job = jobs_of(world, NODE).await.remove(0);
    let group = wire::Str::copy_from(job.group().unwrap());
    admin.group_offsets(&group, None).await.unwrap().get(&("t".into(), 0)).map_or(0, |it| it.offset)
}

#[test]
fn a_sink_commits_no_offset_past_a_loss_that_it_cannot_store() {
    with_tenants(async |world| {
        append(&super_user(&world.env), "t", "first").await;
        send(&world, "PUT /config", sink(1), 201).await;
        assert_eq!(committed_with(&world, "connect-offsets", false).await, 1);
        overtake(&world).await;
        assert_eq!(committed_with(&world, "connect-offsets", false).await, 1);
        assert_eq!(committed_with(&world, "connect-offsets", true).await, 4);
        assert_warns(&world, "lacks up to 2 records").await;
    });
}

#[test]
fn a_query_commits_no_offset_past_a_warning_that_it_cannot_store() {
    with_tenants(async |world| {
        let commands = "_confluent-ksql-default__command_topic";
        standard_sql(&world, NODE, QUERY, (200, "")).await;
        assert_eq!(committed_with(&world, commands, false).await, 0);
        standard_sql(&world, NODE, ROW_OF_THE_FUTURE, (200, "")).await;
        assert_eq!(committed_with(&world, commands, false).await, 0);
        assert!(warnings(&world).await.contains("a day ahead"));
        assert_eq!(committed_with(&world, commands, true).await, 1);
    });
}

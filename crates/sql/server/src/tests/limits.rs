//! The settings that limit what clients do.

use serde_json::json;

use super::{VISITS, simulate};

const SOURCES: [&str; 2] = ["totals", "visits"];

#[test]
fn pull_queries_have_a_rate_limit() {
    simulate(async |world| {
        let api = world.start("a", &[("ksql.query.pull.max.qps", "2")]);
        api.execute(VISITS).await;
        for source in SOURCES {
            world.sleep(5).await;
            let sql = format!("SELECT * FROM {source};");
            api.rows(&sql).await;
            api.rows(&sql).await;
            let (code, message) = api.refusal("/query", json!({"ksql": sql})).await;
            assert!(code == 42900 && message.contains("ksql.query.pull.max.qps"), "{message}");
        }
        assert_eq!(api.metric("ottla_sql_throttled_total").await, "2");
    });
}

#[test]
fn pull_and_scalable_push_queries_have_an_hourly_bandwidth_limit() {
    simulate(async |world| {
        let api = world.start(
            "a",
            &[
                ("ksql.query.pull.max.hourly.bandwidth.megabytes", "1"),
                ("ksql.query.push.v2.max.hourly.bandwidth.megabytes", "0"),
            ],
        );
        api.execute(&format!("{VISITS} INSERT INTO visits VALUES ('home', 2);")).await;
        world.settle().await;
        for source in SOURCES {
            api.rows(&format!("SELECT LPAD(page, 600000, 'x') FROM {source};")).await;
        }
        let pull = json!({"ksql": "SELECT * FROM totals;"});
        assert!(api.refusal("/query", pull).await.1.contains("bandwidth"));

        let properties = json!({"ksql.query.push.v2.enabled": true, "auto.offset.reset": "latest"});
        let push = json!({"sql": "SELECT * FROM totals EMIT CHANGES;", "properties": properties});
        assert_eq!(api.refusal("/query-stream", push).await.0, 42900);
    });
}

#[test]
fn commands_wait_for_their_rate_limit() {
    simulate(async |world| {
        let api = world.start("a", &[("ksql.server.command.topic.rate.limit", "0.5")]);
        let began = world.env.now();
        api.execute("CREATE TYPE a AS INT; CREATE TYPE b AS INT; CREATE TYPE c AS INT;").await;
        assert_eq!((world.env.now() - began).as_secs(), 4);
    });
}

#[test]
fn read_only_topics_can_be_read_but_not_written_or_deleted() {
    simulate(async |world| {
        let api = world.start("a", &[("ksql.readonly.topics", "vis.*,audit")]);
        api.execute(&format!("{VISITS} DROP TABLE totals;")).await;
        for sql in [
            "INSERT INTO visits VALUES ('home', 2);",
            "INSERT INTO visits SELECT * FROM visits;",
            "CREATE STREAM copy WITH (KAFKA_TOPIC='audit') AS SELECT * FROM visits;",
            "CREATE STREAM copy WITH (DEAD_LETTER_TOPIC='audit') AS SELECT * FROM visits;",
            "DROP STREAM visits DELETE TOPIC;",
        ] {
            assert!(api.refusal("/ksql", json!({"ksql": sql})).await.1.contains("read-only topic"));
        }
        assert!(
            api.refusal("/inserts-stream", json!({"target": "visits"}))
                .await
                .1
                .contains("read-only")
        );
        assert_eq!(api.rows("SELECT * FROM visits;").await, json!([]));
    });
}

#[test]
fn a_request_may_have_harmless_properties_and_turn_off_variables() {
    simulate(async |world| {
        let api = world.start("a", &[("ksql.properties.overrides.denylist", "linger.ms")]);
        api.execute(&format!("{VISITS} SET 'ksql.query.pull.metrics.enabled'='true';
            SET 'ksql.variable.substitution.enable'='false'; INSERT INTO visits VALUES ('${{x}}', 1);")).await;
        assert_eq!(api.rows("SELECT page FROM visits;").await, json!([["${x}"]]));
        for (name, reason) in [
            ("topology.update.enable", "not supported"),
            ("processing.exception.handler", "not supported"),
            ("producer.linger.ms", "prohibited"),
        ] {
            let body = json!({"ksql": "SHOW STREAMS;", "streamsProperties": {name: "true"}});
            assert!(api.refusal("/ksql", body).await.1.contains(reason), "{name}");
        }
    });
}

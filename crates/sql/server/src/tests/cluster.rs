//! Several servers on one command topic.

use std::time::Duration;

use client_core::StateTopic;
use serde_json::{Value as Json, json};

use super::{VISITS, simulate};

#[test]
fn of_two_concurrent_statements_for_one_name_exactly_one_wins() {
    simulate(async |world| {
        let (a, b) = (world.start("a", &[]), world.start("b", &[]));
        a.execute("CREATE STREAM input (n INT) WITH (KAFKA_TOPIC='input', PARTITIONS=1, VALUE_FORMAT='JSON');").await;
        let create = |name: &str, column: &str| {
            let sql = format!(
                "CREATE STREAM {name} ({column} INT) WITH (KAFKA_TOPIC='input', VALUE_FORMAT='JSON');"
            );
            json!({"ksql": sql})
        };
        let mut commands = 0;
        for round in 0..10 {
            let name = format!("s{round}");
            let (at_a, at_b) = tokio::join!(
                a.post("/ksql", create(&name, "a")),
                b.post("/ksql", create(&name, "b"))
            );
            assert_eq!(at_a.0 + at_b.0, 200 + 400, "{at_a:?} {at_b:?}");
            for api in [&a, &b] {
                let described = api.execute(&format!("DESCRIBE {name};")).await;
                let winner = if at_a.0 == 200 { "A" } else { "B" };
                assert_eq!(described[0]["sourceDescription"]["fields"][0]["name"], winner);
            }
            let (first, second) = (format!("a{round}"), format!("b{round}"));
            let (at_a, at_b) = tokio::join!(
                a.post("/ksql", create(&first, "a")),
                b.post("/ksql", create(&second, "b"))
            );
            assert_eq!((at_a.0, at_b.0), (200, 200));
            commands += 3;
        }
        let topic =
            StateTopic::new(&world.cluster, "_confluent-ksql-default__command_topic".into());
        let records = topic.end_offsets(vec![0], false).await.unwrap()[&0];
        assert!(records > commands + 2, "no statement lost a race");
        let late = world.start("c", &[]).execute("SHOW STREAMS;").await;
        assert_eq!(late, a.execute("SHOW STREAMS;").await);
    });
}

#[test]
fn a_command_topic_of_ksqldb_is_refused_and_left_alone() {
    simulate(async |world| {
        let topic =
            StateTopic::new(&world.cluster, "_confluent-ksql-default__command_topic".into());
        topic.ensure_compacted(1).await.unwrap();
        let foreign =
            json!({"statement": "CREATE STREAM s ...", "plan": {}, "version": 15}).to_string();
        topic.append("key".into(), Some(foreign.into()), super::TIMEOUT).await.unwrap();
        let api = world.start("a", &[]);
        for sql in ["SHOW STREAMS;", VISITS] {
            let (code, message) = api.refusal("/ksql", json!({"ksql": sql})).await;
            assert!(code == 50302 && message.contains("another ksql.service.id"), "{message}");
        }
        assert_eq!(api.get("/healthcheck").await.0, 503);
        assert_eq!(world.topics().await.len(), 1);
        assert_eq!(topic.end_offsets(vec![0], false).await.unwrap()[&0], 1);
    });
}

#[test]
fn pull_queries_go_to_the_owner_and_then_to_its_standby() {
    simulate(async |world| {
        let standby = [("num.standby.replicas", "1")];
        let (a, b) = (world.start("a", &standby), world.start("b", &standby));
        a.execute(VISITS).await;
        let rows: Vec<String> = (0..4_400)
            .map(|n| json!({"page": format!("p{n}"), "seconds": n}).to_string())
            .collect();
        b.text("/inserts-stream", "*/*", format!("{{\"target\":\"visits\"}}\n{}", rows.join("\n")))
            .await;
        world.env.sleep(Duration::from_secs(30)).await;
        let status = a.get("/clusterStatus").await.1;
        for host in ["a:8088", "b:8088"] {
            let queries =
                status["clusterStatus"][host]["activeStandbyPerQuery"].as_object().unwrap();
            let tasks = queries.values().next().unwrap();
            assert_eq!(tasks["activePartitions"].as_array().unwrap().len(), 2, "{status}");
        }
        let check = async |api: &super::Api| {
            for n in 0..8 {
                assert_eq!(
                    api.rows(&format!("SELECT total FROM totals WHERE page = 'p{n}';")).await,
                    json!([[n]])
                );
            }
            let scanned = api.rows("SELECT total FROM totals;").await;
            let mut totals: Vec<_> =
                scanned.as_array().unwrap().iter().map(|row| row[0].as_i64().unwrap()).collect();
            totals.sort_unstable();
            assert!(totals.into_iter().eq(0..4_400));
        };
        check(&a).await;
        check(&b).await;

        b.node.kill();
        let began = world.env.now();
        check(&a).await;
        assert!(world.env.now() - began < Duration::from_secs(10), "it waited for the rebalance");
        let alive: Json =
            a.get("/clusterStatus").await.1["clusterStatus"]["b:8088"]["hostAlive"].clone();
        assert_eq!(alive, false);
    });
}

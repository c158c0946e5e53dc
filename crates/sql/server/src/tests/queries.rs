//! Persistent, push and pull queries on one server.

use std::time::Duration;

use client_core::{Admin, StateTopic};
use serde_json::{Value as Json, json};

use super::{VISITS, rest_of, simulate};

const INSERTS: &str =
    "INSERT INTO visits VALUES ('home', 2); INSERT INTO visits VALUES ('home', 3);
    INSERT INTO visits VALUES ('shop', 7);";

#[test]
fn a_table_is_computed_paused_resumed_and_dropped_without_a_trace() {
    simulate(async |world| {
        let api = world.start("a", &[]);
        let id =
            api.execute(VISITS).await[1]["commandStatus"]["queryId"].as_str().unwrap().to_owned();
        api.execute(INSERTS).await;
        world.settle().await;
        let home = "SELECT total FROM totals WHERE page = 'home';";
        assert_eq!(api.rows(home).await, json!([[5]]));

        api.execute(&format!("PAUSE {id}; INSERT INTO visits VALUES ('home', 10);")).await;
        world.settle().await;
        assert_eq!(api.rows(home).await, json!([[5]]));
        assert_eq!(api.execute("SHOW QUERIES;").await[0]["queries"][0]["state"], "PAUSED");
        api.execute("RESUME ALL;").await;
        world.settle().await;
        let all = "SELECT * FROM totals ORDER BY total DESC LIMIT 5;";
        assert_eq!(api.rows(all).await, json!([["home", 15], ["shop", 7]]));

        api.execute("DROP TABLE totals DELETE TOPIC;").await;
        assert!(!world.topics().await.iter().any(|topic| topic.contains("TOTALS")));
        assert_eq!(Admin::new(&world.cluster).list_groups(&[], &[]).await.unwrap().len(), 0);
    });
}

#[test]
fn each_format_is_valid_and_a_push_query_sees_what_follows_its_header() {
    simulate(async |world| {
        let api = world.start("a", &[("auto.offset.reset", "latest")]);
        api.execute(&format!("{VISITS} INSERT INTO visits VALUES ('early', 1);")).await;
        let body = || json!({"sql": "SELECT * FROM visits EMIT CHANGES LIMIT 2;"}).to_string();
        let mut messages = api.open("/query", "*/*", body()).await;
        let mut lines = api.open("/query-stream", "*/*", body()).await;
        let mut array = api.open("/query-stream", "application/json", body()).await;
        api.execute("INSERT INTO visits VALUES ('a', 1); INSERT INTO visits VALUES ('a', NULL);")
            .await;

        let messages: Json = serde_json::from_str(&rest_of(&mut messages).await).unwrap();
        assert_eq!(messages[0]["header"]["schema"], "`PAGE` STRING, `SECONDS` INTEGER");
        assert_eq!(messages[2], json!({"row": {"columns": ["a", null]}}));
        assert_eq!(messages[3], json!({"finalMessage": "Limit Reached"}));
        let lines = rest_of(&mut lines).await;
        assert!(
            lines.ends_with("\"columnTypes\":[\"STRING\",\"INTEGER\"]}\n[\"a\",1]\n[\"a\",null]\n"),
            "{lines}"
        );
        let array: Vec<Json> = serde_json::from_str(&rest_of(&mut array).await).unwrap();
        assert_eq!(array[1..], [json!(["a", 1]), json!(["a", null])]);

        let print = json!({"ksql": "PRINT 'visits' FROM BEGINNING LIMIT 3;"}).to_string();
        let (_, printed) = api.text("/query", "*/*", print).await;
        assert!(printed.contains(r#"key: early, value: {"SECONDS":1}"#), "{printed}");
    });
}

#[test]
fn push_queries_are_limited_and_end_when_closed_or_abandoned() {
    simulate(async |world| {
        let api = world.start("a", &[("ksql.max.push.queries", "1")]);
        api.execute(VISITS).await;
        let body = json!({"sql": "SELECT * FROM visits EMIT CHANGES;"});
        let mut first = api.open("/query-stream", "*/*", body.to_string()).await;
        let mut header = Vec::new();
        while !header.ends_with(b"\n") {
            header.extend_from_slice(&first.next().await.unwrap().unwrap());
        }
        let header: Json = serde_json::from_slice(&header).unwrap();
        assert_eq!(api.refusal("/query-stream", body.clone()).await.0, 40003);
        assert_eq!(api.post("/close-query", json!({"queryId": header["queryId"]})).await.0, 200);
        assert_eq!(rest_of(&mut first).await, "");

        drop(api.open("/query-stream", "*/*", body.to_string()).await);
        world.settle().await;
        assert_eq!(api.open("/query-stream", "*/*", body.to_string()).await.status, 200);
    });
}

#[test]
fn inserts_are_acknowledged_up_to_the_first_bad_row() {
    simulate(async |world| {
        let api = world.start("a", &[]);
        api.execute(VISITS).await;
        let body = r#"{"target":"visits"}
            {"page":"a","seconds":1}

            {"page":"a","seconds":"soon"}
            {"page":"a","seconds":3}"#;
        let (_, acks) = api.text("/inserts-stream", "application/json", body.to_owned()).await;
        let acks: Vec<Json> = serde_json::from_str(&acks).unwrap();
        assert_eq!(acks[0], json!({"status": "ok", "seq": 0}));
        assert_eq!(
            (acks.len(), &acks[1]["status"], &acks[1]["seq"]),
            (2, &json!("error"), &json!(1))
        );
        assert_eq!(api.rows("SELECT * FROM visits;").await, json!([["a", 1]]));
        assert_eq!(api.refusal("/inserts-stream", json!({"target": "nothing"})).await.0, 40001);
    });
}

#[test]
fn an_unreadable_record_is_logged_and_skipped_on_request() {
    simulate(async |world| {
        let api = world.start("a", &[("ksql.fail.on.deserialization.error", "false")]);
        api.execute(VISITS).await;
        let topic = StateTopic::new(&world.cluster, "visits".into());
        topic.append("home".into(), Some("{oops".into()), super::TIMEOUT).await.unwrap();
        api.execute(INSERTS).await;
        world.settle().await;
        assert_eq!(api.rows("SELECT total FROM totals WHERE page = 'home';").await, json!([[5]]));
        let log = "SELECT message->type, message->deserializationError->`topic`,
            message->deserializationError->recordB64 FROM ksql_processing_log;";
        assert_eq!(api.rows(log).await, json!([[0, "visits", null]]));
    });
}

#[test]
fn a_failed_query_shows_its_error_and_restarts() {
    simulate(async |world| {
        let api = world.start("a", &[]);
        api.execute(VISITS).await;
        let topic = StateTopic::new(&world.cluster, "visits".into());
        topic.append("home".into(), Some("{oops".into()), super::TIMEOUT).await.unwrap();
        world.settle().await;
        let described =
            async || api.execute("SHOW QUERIES EXTENDED;").await[0]["queryDescriptions"][0].clone();
        let failed = described().await;
        assert_eq!(
            (&failed["state"], failed["queryErrors"].as_array().unwrap().len()),
            (&json!("ERROR"), 1)
        );

        // Deleted input stops it too, until somebody accepts the loss.
        let admin = Admin::new(&world.cluster);
        admin.delete_records([(("visits".into(), 0), 1)].into()).await.unwrap();
        api.execute(INSERTS).await;
        world.env.sleep(Duration::from_secs(20)).await;
        let stopped = described().await;
        assert!(stopped["queryErrors"].to_string().contains("records are lost"), "{stopped}");
        let group = admin.list_groups(&[], &[]).await.unwrap().remove(0).group_id;
        let mut offsets = admin.group_offsets(&group, None).await.unwrap();
        offsets.get_mut(&("visits".into(), 0)).unwrap().offset = 1;
        admin.alter_group_offsets(&group, &offsets).await.unwrap();
        world.env.sleep(Duration::from_mins(2)).await;
        assert_eq!(described().await["state"], "RUNNING");
        assert_eq!(api.rows("SELECT total FROM totals WHERE page = 'shop';").await, json!([[7]]));
    });
}

#[test]
fn latest_means_the_time_of_the_statement_even_if_the_topic_is_created_again() {
    simulate(async |world| {
        let api = world.start("a", &[("auto.offset.reset", "latest")]);
        api.execute(&format!("{VISITS} INSERT INTO visits VALUES ('before', 1);")).await;
        api.execute("CREATE STREAM copy AS SELECT * FROM visits;").await;
        api.execute("INSERT INTO visits VALUES ('after', 2);").await;
        world.settle().await;
        let copied = "SELECT seconds FROM copy ORDER BY seconds LIMIT 9;";
        assert_eq!(api.rows(copied).await, json!([[2]]));

        let push = json!({"sql": "SELECT * FROM visits EMIT CHANGES;"}).to_string();
        let mut push = api.open("/query-stream", "*/*", push).await;
        Admin::new(&world.cluster).delete_topics(&["visits".into()]).await.unwrap();
        assert!(rest_of(&mut push).await.contains("The topic visits was deleted"));
        world.env.sleep(Duration::from_mins(1)).await;
        assert_eq!(api.execute("SHOW QUERIES;").await[0]["queries"][0]["state"], "ERROR");
        let again =
            client_core::NewTopic { partitions: Some(4), ..client_core::NewTopic::default() };
        StateTopic::new(&world.cluster, "visits".into()).create(again).await.unwrap();
        api.execute("INSERT INTO visits VALUES ('meanwhile', 3);").await;
        world.env.sleep(Duration::from_mins(2)).await;
        assert_eq!(api.rows(copied).await, json!([[2], [3]]));
    });
}

#[test]
fn late_records_are_counted_and_logged() {
    simulate(async |world| {
        let api = world.start("a", &[]);
        api.execute("CREATE STREAM pings (host STRING KEY, n INT) WITH (KAFKA_TOPIC='pings', PARTITIONS=1, VALUE_FORMAT='JSON', RETENTION_MS=-1);
            CREATE TABLE seconds AS SELECT host, COUNT(*) FROM pings
              WINDOW TUMBLING (SIZE 1 SECOND, GRACE PERIOD 0 SECONDS) GROUP BY host;
            INSERT INTO pings (ROWTIME, host, n) VALUES (5000, 'a', 1);
            INSERT INTO pings (ROWTIME, host, n) VALUES (1500, 'a', 1);").await;
        world.settle().await;
        let query = &api.execute("SHOW QUERIES EXTENDED;").await[0]["queryDescriptions"][0];
        assert_eq!((&query["lateRecords"], &query["recordErrors"]), (&json!(1), &json!(0)));
        assert_eq!(api.metric("ottla_sql_query_late_records_total").await, "1");
        let log = "SELECT level FROM ksql_processing_log
            WHERE message->recordProcessingError->errorMessage LIKE '%1500 is too late%offset 1%';";
        assert_eq!(api.rows(log).await, json!([["WARN"]]));
    });
}

#[test]
fn a_result_that_is_too_large_for_its_sink_fails_the_query_unless_it_may_be_skipped() {
    simulate(async |world| {
        let api = world.start("a", &[]);
        for sink in ["FAILS", "SKIPS"] {
            world.create(sink, 1, &[("max.message.bytes", "1000")]).await;
        }
        api.execute("CREATE STREAM sizes (n INT) WITH (KAFKA_TOPIC='sizes', PARTITIONS=1, VALUE_FORMAT='JSON');
            CREATE STREAM fails AS SELECT LPAD('', n, 'x') AS pad FROM sizes;
            SET 'ksql.fail.on.production.error'='false';
            CREATE STREAM skips AS SELECT LPAD('', n, 'x') AS pad FROM sizes;
            INSERT INTO sizes VALUES (5000); INSERT INTO sizes VALUES (2);").await;
        world.settle().await;
        let state = api.state().await;
        assert!(state.starts_with("ERROR") && state.contains("FAILS"), "{state}");
        assert_eq!(api.rows("SELECT * FROM skips;").await, json!([["xx"]]));
        let log = "SELECT message->type FROM ksql_processing_log
            WHERE message->productionError->errorMessage LIKE '%SKIPS%';";
        assert_eq!(api.rows(log).await, json!([[2]]));
    });
}

#[test]
fn a_push_query_reads_new_partitions() {
    simulate(async |world| {
        let api = world.start("a", &[]);
        api.execute("CREATE STREAM notes (k STRING KEY, n INT) WITH (KAFKA_TOPIC='notes', PARTITIONS=1, VALUE_FORMAT='JSON');").await;
        let push = json!({"sql": "SELECT ROWPARTITION FROM notes WHERE ROWPARTITION = 1 EMIT CHANGES LIMIT 1;"});
        let mut push = api.open("/query-stream", "*/*", push.to_string()).await;
        Admin::new(&world.cluster).create_partitions(&"notes".into(), 2, None).await.unwrap();
        for key in 0..8 {
            api.execute(&format!("INSERT INTO notes VALUES ('{key}', 1);")).await;
        }
        assert!(rest_of(&mut push).await.ends_with("[1]\n"));
    });
}

//! Topics of JSON without a schema in standard SQL.

use client_core::{Admin, Header, Producer, ProducerConfig, ProducerRecord, QuotaOp};
use serde_json::{Value as Json, json};

use super::{Api, World, simulate};

/// Appends to the topic `events`, a second apart. Returns the first timestamp.
async fn produce(world: &World, values: &[&'static str]) -> i64 {
    let producer = Producer::new(&world.cluster, ProducerConfig::default());
    let first_ms = world.env.clock().wall_ms();
    for (seconds, value) in (0..).zip(values) {
        let header = |key: &'static str, value: &'static str| Header {
            key: key.into(),
            value: Some(value.into()),
        };
        let record = ProducerRecord {
            topic: "events".into(),
            partition: Some(0),
            timestamp: Some(first_ms + seconds * 1_000_i64),
            key: Some("k".into()),
            value: Some((*value).into()),
            headers: vec![header("trace", "old"), header("trace", "t1"), header("raw", "\0")],
        };
        producer.send(record).await.unwrap().settled().await.unwrap();
    }
    first_ms
}

fn body(sql: &str) -> Json {
    json!({"sql": sql, "dialect": "postgres"})
}

async fn run(api: &Api, path: &str, sql: &str) -> Json {
    let (status, result) = api.post(path, body(sql)).await;
    assert_eq!(status, 200, "{sql}: {result}");
    result
}

async fn first_row(api: &Api, sql: &str) -> Json {
    run(api, "/query-stream", sql).await[1].take()
}

#[test]
fn a_sort_of_current_rows_or_of_intervals_is_left_to_standard_sql() {
    simulate(async |world| {
        let api = world.start("a", &[]);
        world.create("events", 1, &[("cleanup.policy", "compact")]).await;
        produce(world, &[r#"{"n":1}"#, r#"{"n":2}"#]).await;
        assert_eq!(api.rows("SELECT n FROM \"events\" ORDER BY n;").await, json!([[2]]));
        run(&api, "/ksql", "CREATE TABLE t (n int, spent interval)").await;
        run(&api, "/ksql", "INSERT INTO t VALUES (10, '10 days'), (9, '9 days')").await;
        assert_eq!(api.rows("SELECT n FROM t ORDER BY spent;").await, json!([[9], [10]]));
    });
}

#[test]
fn conditions_on_hidden_columns_pass_over_a_stray_record() {
    simulate(async |world| {
        let api = world.start("a", &[]);
        world.create("events", 1, &[]).await;
        let ms = produce(world, &[r#"{"n":1}"#, "test", r#"{"n":2}"#, r#"{"n":4}"#]).await;
        for (condition, sum) in [
            ("_offset > 1", Some(6)),
            ("1 > _offset", Some(1)),
            ("_offset = 2 AND n > 0", Some(2)),
            ("NOT (_partition = 0 AND _offset = 1)", Some(7)),
            ("_partition = 1", None),
            (format!("rowtime >= {}", ms + 2_000).as_str(), Some(6)),
            ("_timestamp > now() + interval '1 day'", None),
        ] {
            let sql = format!("SELECT sum(n)::int FROM events WHERE {condition}");
            assert_eq!(first_row(&api, &sql).await, json!([sum]), "{sql}");
        }
        let both = "SELECT sum(a.n) FROM events a, events b WHERE a._offset > 1";
        assert!(api.refusal("/query-stream", body(both)).await.1.contains("offset 1 of"));
    });
}

#[test]
fn an_equality_on_the_key_downloads_no_batch_of_another_key() {
    simulate(async |world| {
        let api = world.start("a", &[]);
        world.create("events", 3, &[]).await;
        let producer = Producer::new(&world.cluster, ProducerConfig::default());
        let records = [("a", r#"{"n":1}"#), ("b", r#"{"n":2}"#), ("c", r#"{"n":4}"#)];
        // A query fails if it gets the stray record.
        let records = records.repeat(3).into_iter().chain([("stray", "test")]);
        for (number, (key, value)) in (0..).zip(records) {
            let record = ProducerRecord {
                topic: "events".into(),
                partition: Some(number % 2),
                key: Some(key.into()),
                value: Some(value.into()),
                ..ProducerRecord::default()
            };
            producer.send(record).await.unwrap().settled().await.unwrap();
        }
        let stream = "CREATE STREAM s (id STRING KEY, n INT) \
                      WITH (KAFKA_TOPIC='events', KEY_FORMAT='KAFKA', VALUE_FORMAT='JSON');";
        api.execute(stream).await;
        for (from, sum) in [
            ("events WHERE _key = 'a'", Some(3)),
            ("events WHERE n > 0 AND 'b' = _key", Some(6)),
            ("events WHERE _key IN ('a', 'c')", Some(15)),
            ("events WHERE _key = 'a' OR (_key = 'b' AND _partition = 0)", Some(5)),
            ("events WHERE _key = 'A'", None),
            ("s WHERE id = 'c'", Some(12)),
        ] {
            let sql = format!("SELECT sum(n)::int FROM {from}");
            assert_eq!(first_row(&api, &sql).await, json!([sum]), "{sql}");
        }
        for from in [
            "events WHERE _key <> 'a'",
            "events WHERE _key = 'a' OR n = 2",
            "events WHERE _key = 'a' UNION ALL SELECT sum(n) FROM events",
        ] {
            let sql = format!("SELECT sum(n) FROM {from}");
            assert!(
                api.refusal("/query-stream", body(&sql)).await.1.contains("offset 4 of"),
                "{sql}"
            );
        }
    });
}

#[test]
fn a_search_that_finds_nothing_for_minutes_is_not_taken_for_an_outage() {
    simulate(async |world| {
        let api = world.start("a", &[]);
        world.create("events", 1, &[]).await;
        for _ in 0..170 {
            world.append("events", &[["other".into(), "x".repeat(1_000)]]).await;
        }
        world.append("events", &[["a".into(), r#"{"n":7}"#.into()]]).await;
        let stream = "CREATE STREAM s (id STRING KEY, n INT) \
                      WITH (KAFKA_TOPIC='events', KEY_FORMAT='KAFKA', VALUE_FORMAT='JSON');";
        api.execute(stream).await;
        let rate = QuotaOp { key: "consumer_byte_rate".into(), value: Some(1_000.0) };
        let admin = Admin::new(&world.cluster);
        admin.alter_quotas(vec![("client-id".into(), None)], vec![rate]).await.unwrap();
        world.settle().await;
        let began = world.env.now();
        assert_eq!(first_row(&api, "SELECT n FROM s WHERE id = 'a'").await, json!([7]));
        assert!(world.env.now().saturating_duration_since(began).as_secs() > 90);
    });
}

#[test]
fn a_row_that_only_another_partition_replaces_is_reported() {
    const WARNING: &str = "events has one key in two partitions";
    simulate(async |world| {
        let api = world.start("a", &[]);
        world.create("events", 2, &[("cleanup.policy", "compact")]).await;
        produce(world, &[r#"{"n":1}"#]).await;
        run(&api, "/ksql", "CREATE MATERIALIZED VIEW total AS SELECT sum(n) FROM events").await;
        let producer = Producer::new(&world.cluster, ProducerConfig::default());
        // The tombstone beside the row, then the one that deletes it, then the key in its new place.
        for (partition, value, count, warns) in
            [(1, None, 0, true), (0, None, 0, false), (1, Some(r#"{"n":2}"#), 1, false)]
        {
            world.sleep(10).await;
            let record = ProducerRecord {
                topic: "events".into(),
                partition: Some(partition),
                key: Some("k".into()),
                value: value.map(Into::into),
                ..ProducerRecord::default()
            };
            producer.send(record).await.unwrap().settled().await.unwrap();
            // A scan, and a look-up in the index.
            for sql in
                ["SELECT count(n) FROM events", "SELECT count(n) FROM events WHERE _key = 'k'"]
            {
                let result = run(&api, "/query-stream", sql).await;
                assert_eq!(result[1], json!([count]), "{sql}");
                assert_eq!(result[0]["warnings"].to_string().contains(WARNING), warns, "{sql}");
            }
        }
        let queries = api.execute("SHOW QUERIES EXTENDED;").await;
        let warnings = queries[0]["queryDescriptions"][0]["resultWarnings"].to_string();
        assert!(warnings.contains(WARNING), "{warnings}");
    });
}

#[test]
fn a_session_can_skip_unreadable_records() {
    for (policy, count) in [("delete", 2), ("compact", 0)] {
        simulate(async |world| {
            let api = world.start("a", &[]);
            world.create("events", 1, &[("cleanup.policy", policy)]).await;
            produce(world, &[r#"{"n":1}"#, r#"{"n":2}"#, "test"]).await;
            let mut request = body("SELECT count(n) FROM events");
            request["properties"] = json!({"ksql.fail.on.deserialization.error": false});
            let (_, result) = api.post("/query-stream", request).await;
            assert_eq!(result[1], json!([count]), "{result}");
            assert!(result[0]["warnings"].to_string().contains("offset 2 of"), "{result}");
        });
    }
}

#[test]
fn a_view_reads_headers_and_fractions_that_follow_whole_numbers() {
    simulate(async |world| {
        let api = world.start("a", &[]);
        world.create("events", 1, &[]).await;
        produce(world, &[r#"{"price":10,"n":3}"#]).await;
        let create = "CREATE MATERIALIZED VIEW total AS SELECT _headers, sum(price * n) AS paid,
            sum(div(n, 2)) AS pairs FROM events WHERE price > 5 GROUP BY 1";
        run(&api, "/ksql", create).await;
        produce(world, &[r#"{"price":9.99,"n":1}"#]).await;
        run(&api, "/ksql", "REFRESH MATERIALIZED VIEW total").await;
        let row =
            first_row(&api, "SELECT _headers::text, paid::text, pairs::text FROM total").await;
        assert_eq!(row, json!([r#"{"raw": "\\x00", "trace": "t1"}"#, "39.99", "1"]));
    });
}

#[test]
fn a_table_declares_records_and_the_unit_of_its_timestamps() {
    for (unit, value) in [
        ("seconds", r#"{"e":[{"ts":1700000000.5}]}"#),
        ("microseconds", r#"{"e":[{"ts":1700000000500000}]}"#),
        ("nanoseconds", r#"{"e":[{"ts":1700000000500000999}]}"#),
    ] {
        simulate(async |world| {
            let api = world.start("a", &[]);
            world.create("events", 1, &[]).await;
            produce(world, &[value]).await;
            let options = format!("topic = 'events', timestamp_unit = '{unit}'");
            run(
                &api,
                "/ksql",
                &format!("CREATE TABLE t (e ROW(ts timestamptz)[]) WITH ({options})"),
            )
            .await;
            let row = first_row(&api, "SELECT (e[1]).ts::text, _headers ->> 'trace' FROM t").await;
            assert_eq!(row, json!(["2023-11-14 22:13:20.5+00", "t1"]));
            assert_eq!(
                api.rows("SELECT e FROM t;").await[0][0][0]["TS"],
                "2023-11-14T22:13:20.500Z"
            );
        });
    }
}

#[test]
fn a_view_groups_by_a_fraction_that_follows_whole_numbers() {
    simulate(async |world| {
        let api = world.start("a", &[]);
        world.create("events", 1, &[]).await;
        produce(world, &[r#"{"price":3}"#, r#"{"price":4}"#]).await;
        let create = "CREATE MATERIALIZED VIEW v AS SELECT price, count(*) FROM events GROUP BY 1";
        run(&api, "/ksql", create).await;
        produce(world, &[r#"{"price":4.5}"#]).await;
        run(&api, "/ksql", "REFRESH MATERIALIZED VIEW v").await;
        assert_eq!(first_row(&api, "SELECT sum(price)::text FROM v").await, json!(["11.5"]));
    });
}

#[test]
fn a_star_fails_at_a_member_that_the_sample_lacks_unless_rest_has_it() {
    simulate(async |world| {
        let api = world.start("a", &[]);
        world.create("events", 1, &[]).await;
        produce(world, &[r#"{"n":1,"coupon":"x"}"#]).await;
        produce(world, &[r#"{"n":2}"#; 100]).await;
        let (_, error) = api.refusal("/query-stream", body("SELECT * FROM events")).await;
        assert!(error.contains("coupon") && error.contains("_rest"), "{error}");
        let row = first_row(&api, "SELECT *, _rest::text FROM events WHERE n = 1").await;
        assert_eq!(row[1], r#"{"coupon": "x"}"#);
        assert_eq!(first_row(&api, "SELECT sum(n)::int FROM events").await, json!([201]));
    });
}

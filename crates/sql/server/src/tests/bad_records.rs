//! A record that would make a result wrong fails its query, unless that has a dead letter topic.

use serde_json::json;

use super::{Api, simulate};

const INPUT: &str = "
    CREATE STREAM s (k STRING KEY, v DECIMAL(4, 2), t BIGINT, text STRING)
      WITH (KAFKA_TOPIC='s', PARTITIONS=1, VALUE_FORMAT='JSON', TIMESTAMP='t');
    CREATE STREAM raw (k STRING KEY, v DECIMAL(4, 2), t BIGINT, text STRING) WITH (KAFKA_TOPIC='s', VALUE_FORMAT='JSON');
    CREATE STREAM rejects (t BIGINT) WITH (KAFKA_TOPIC='rejects', PARTITIONS=1, VALUE_FORMAT='JSON');";

async fn insert(api: &Api, rows: &[(&str, i32, i64)], text: &str) {
    for (k, v, t) in rows {
        api.execute(&format!("INSERT INTO raw VALUES ('{k}', {v}, {t}, '{text}');")).await;
    }
}

#[test]
fn a_record_that_overflows_a_sum_is_a_dead_letter_and_changes_no_aggregate() {
    for window in ["", "WINDOW TUMBLING (SIZE 1 HOUR)", "WINDOW SESSION (1 HOUR)"] {
        simulate(async |world| {
            let api = world.start("a", &[]);
            api.execute(&format!(
                "{INPUT} CREATE TABLE sums WITH (DEAD_LETTER_TOPIC='rejects') AS
                SELECT k, COUNT(*) n, SUM(v) total FROM s {window} GROUP BY k;"
            ))
            .await;
            insert(&api, &[("a", 60, 1), ("a", 60, 2), ("a", 1, 3)], "").await;
            world.settle().await;
            assert_eq!(
                api.rows("SELECT n, CAST(total AS INT) FROM sums;").await,
                json!([[2, 61]]),
                "{window}"
            );
            assert_eq!(api.rows("SELECT t FROM rejects;").await, json!([[2]]));
        });
    }
}

#[test]
fn a_list_that_outgrows_its_changelog_and_a_time_in_the_future_are_dead_letters() {
    simulate(async |world| {
        let api = world.start("a", &[]);
        api.execute(&format!(
            "{INPUT} CREATE TABLE lists WITH (DEAD_LETTER_TOPIC='rejects') AS
            SELECT k, COLLECT_LIST(text) texts FROM s
            WINDOW TUMBLING (SIZE 1 MINUTE, GRACE PERIOD 1 SECOND) GROUP BY k;"
        ))
        .await;
        insert(&api, &[("a", 0, 1); 3], &"x".repeat(400_000)).await;
        insert(&api, &[("b", 0, world.env.clock().wall_ms() + 7_200_000), ("b", 0, 2)], "").await;
        world.settle().await;
        assert_eq!(
            api.rows("SELECT k, ARRAY_LENGTH(texts) FROM lists;").await,
            json!([["a", 2], ["b", 1]])
        );
        assert_eq!(
            api.rows("SELECT level FROM ksql_processing_log;").await,
            json!([["ERROR"], ["ERROR"]])
        );
    });
}

/// The error of the only query, which must have failed.
async fn failure(api: &Api) -> String {
    let query = &api.execute("SHOW QUERIES;").await[0]["queries"][0];
    assert_eq!(query["state"], "ERROR", "{query}");
    query["error"].as_str().unwrap().to_owned()
}

#[test]
fn a_query_fails_with_the_cause_and_continues_once_it_has_a_dead_letter_topic() {
    for (columns, rest, cause) in [
        ("SUM(CAST(t AS INT) * 1000000000) x", "GROUP BY k", "out of range for INTEGER"),
        ("SUM(v) x", "GROUP BY k", "SUM failed: Numeric field overflow"),
        ("MAX(6 / (t - 2)) x", "GROUP BY k", "Division by zero"),
        ("COUNT(*) x", "WHERE 6 / (t - 2) < 0 GROUP BY k", "Division by zero"),
    ] {
        simulate(async |world| {
            let api = world.start("a", &[]);
            let query = format!("AS SELECT k, COUNT(*) n, {columns} FROM s {rest};");
            api.execute(&format!("{INPUT} CREATE TABLE result {query}")).await;
            insert(&api, &[("a", 60, 1), ("a", 60, 2), ("a", 1, 0)], "").await;
            world.settle().await;
            let error = failure(&api).await;
            assert!(error.contains(cause) && error.contains("DEAD_LETTER_TOPIC"), "{error}");
            let with = "WITH (DEAD_LETTER_TOPIC='rejects')";
            api.execute(&format!("CREATE OR REPLACE TABLE result {with} {query}")).await;
            world.sleep(60).await;
            assert_eq!(api.rows("SELECT n FROM result;").await, json!([[2]]), "{columns}");
            assert_eq!(api.rows("SELECT t FROM rejects;").await, json!([[2]]), "{columns}");
        });
    }
}

#[test]
fn a_change_of_a_table_is_never_skipped() {
    let large = "x".repeat(400_000);
    for (query, text, cause) in [
        ("SELECT t, SUM(v) x FROM latest GROUP BY t", "", "Numeric field overflow"),
        ("SELECT t, COLLECT_LIST(text) x FROM latest GROUP BY t", &*large, "a group exceeds"),
        ("SELECT k, 1 / (t - 1) x FROM latest", "", "Division by zero"),
    ] {
        simulate(async |world| {
            let api = world.start("a", &[]);
            api.execute(&format!(
                "{INPUT} CREATE TABLE latest (k STRING PRIMARY KEY, v DECIMAL(4, 2), t BIGINT, text STRING)
                  WITH (KAFKA_TOPIC='s', VALUE_FORMAT='JSON');
                CREATE TABLE result WITH (DEAD_LETTER_TOPIC='rejects') AS {query};"
            ))
            .await;
            insert(&api, &[("a", 40, 1), ("b", 40, 1), ("c", 40, 1)], text).await;
            world.settle().await;
            let error = failure(&api).await;
            assert!(error.contains(cause) && error.contains("cannot be skipped"), "{error}");
        });
    }
}

#[test]
fn a_read_fails_with_its_expression_unless_that_has_a_fallback() {
    simulate(async |world| {
        let api = world.start("a", &[]);
        let table = "CREATE TABLE counts AS SELECT k, COUNT(*) n FROM s GROUP BY k;";
        api.execute(&format!("{INPUT} {table}")).await;
        insert(&api, &[("a", 1, 1)], "").await;
        world.settle().await;
        for (failing, from) in [
            ("1 / (t - 1)", "s"),
            ("1 / (n - 1)", "counts"),
            ("1 / (n - 1)", "counts WHERE k = 'a'"),
        ] {
            let body = json!({"sql": format!("SELECT {failing} FROM {from};")}).to_string();
            let (_, text) = api.text("/query-stream", "*/*", body).await;
            assert!(text.contains("Division by zero"), "{from}: {text}");
            let handled = format!("SELECT COALESCE({failing}, 7) FROM {from};");
            assert_eq!(api.rows(&handled).await, json!([[7]]));
        }
        let variance =
            json!({"ksql": "CREATE TABLE x AS SELECT k, STDDEV_SAMP(t) FROM s GROUP BY k;"});
        assert!(api.refusal("/ksql", variance).await.1.contains("Use STDDEV_SAMPLE"));
    });
}

#[test]
fn a_late_record_can_be_a_dead_letter_and_is_shown_with_the_watermark() {
    simulate(async |world| {
        let api = world.start("a", &[]);
        api.execute(&format!(
            "{INPUT} SET 'errors.dead.letter.queue.late.records'='true';
            CREATE TABLE counts WITH (DEAD_LETTER_TOPIC='rejects') AS SELECT k, COUNT(*) FROM s
              WINDOW TUMBLING (SIZE 1 MINUTE, GRACE PERIOD 1 SECOND) GROUP BY k;"
        ))
        .await;
        insert(&api, &[("a", 0, 600_000), ("a", 0, 5)], "").await;
        world.settle().await;
        assert_eq!(api.rows("SELECT t FROM rejects;").await, json!([[5]]));
        let query =
            &api.execute("DESCRIBE counts;").await[0]["sourceDescription"]["writeQueries"][0];
        let shown =
            ["lateRecords", "watermark", "waitingFor", "keyWarnings"].map(|name| &query[name]);
        assert_eq!(json!(shown), json!([1, "1970-01-01T00:10:00.000Z", [], []]));
        assert_eq!(api.metric("ottla_sql_query_watermark_seconds").await, "600");
    });
}

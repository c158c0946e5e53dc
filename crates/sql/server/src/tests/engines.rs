//! The clauses and errors that ksqlDB's language shares with standard SQL.

use serde_json::json;

use super::simulate;

const PAY: &str = "
    CREATE STREAM pay (id INT KEY, note STRING) WITH (KAFKA_TOPIC='p', PARTITIONS=4, VALUE_FORMAT='JSON');
    CREATE TABLE notes AS SELECT id, LATEST_BY_OFFSET(note) AS note FROM pay GROUP BY id;
    INSERT INTO pay VALUES (1, NULL); INSERT INTO pay VALUES (2, 'a'); INSERT INTO pay VALUES (3, 'b');
    INSERT INTO pay VALUES (4, 'b'); INSERT INTO pay VALUES (5, 'c');";

#[test]
fn sorting_paging_and_distinct_keep_ksqldbs_null_logic() {
    simulate(async |world| {
        let (a, b) = (world.start("a", &[]), world.start("b", &[]));
        a.execute(PAY).await;
        world.sleep(20).await;
        for (api, from) in [(&a, "pay"), (&a, "notes"), (&b, "notes")] {
            for (select, rest, expected) in [
                ("id", "ORDER BY id", json!([[1], [3], [4], [5]])),
                ("id", "ORDER BY ARRAY[-id] LIMIT 200000", json!([[5], [4], [3], [1]])),
                ("id", "ORDER BY id LIMIT 1 OFFSET 1", json!([[3]])),
                ("id", "ORDER BY id FETCH FIRST 2 ROWS ONLY", json!([[1], [3]])),
                ("7", "OFFSET 3 ROWS LIMIT ALL", json!([[7]])),
                ("DISTINCT note", "ORDER BY 1 LIMIT 3", json!([["b"], ["c"], [null]])),
                ("DISTINCT note = 'x'", "", json!([[false]])),
            ] {
                let sql = format!("SELECT {select} FROM {from} WHERE NOT (note = 'a') {rest};");
                assert_eq!(api.rows(&sql).await, expected, "{sql}");
            }
        }
    });
}

#[test]
fn an_invalid_pattern_in_a_condition_is_rejected() {
    simulate(async |world| {
        let api = world.start("a", &[]);
        api.execute(PAY).await;
        let sql = "SELECT id FROM pay WHERE REGEXP_EXTRACT('(a', note) = 'a';";
        let (_, error) = api.refusal("/query-stream", json!({"sql": sql})).await;
        assert!(error.contains("not a valid regular expression"), "{error}");
    });
}

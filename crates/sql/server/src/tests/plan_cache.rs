//! Look-ups that share a plan. `cluster.rs` repeats one through forwarding and failover.

use serde_json::json;

use super::{VISITS, simulate};

#[test]
fn a_cached_plan_answers_as_a_new_one() {
    simulate(async |world| {
        let api = world.start("a", &[]);
        api.execute(
            "CREATE STREAM input (s STRING, n INT, v BIGINT)
               WITH (KAFKA_TOPIC='input', PARTITIONS=2, FORMAT='JSON');
             CREATE TABLE pairs AS SELECT s, n, SUM(v) AS v FROM input GROUP BY s, n;
             CREATE TABLE counts AS SELECT v, COUNT(*) AS c FROM input GROUP BY v;
             CREATE TABLE hours AS SELECT s, COUNT(*) AS c FROM input WINDOW TUMBLING (SIZE 1 HOUR) GROUP BY s;
             CREATE SOURCE TABLE copied (v BIGINT PRIMARY KEY, c BIGINT) WITH (KAFKA_TOPIC='COUNTS', FORMAT='JSON');
             INSERT INTO input VALUES ('a', 1, 1); INSERT INTO input VALUES ('a', -1, -1);
             INSERT INTO input VALUES ('it''s', 1, 4294967297); INSERT INTO input VALUES ('', 1, 1);",
        )
        .await;
        world.sleep(10).await;
        let literals =
            ["'a'", "1", "'it''s'", "''", "'1'", "-1", "01", "4294967297", "1.0", "NULL"];
        let mut unique = 0;
        for statement in [
            "SELECT * FROM pairs WHERE n = ? AND s = 'a'",
            "SELECT v + 1 FROM pairs p WHERE p.s = ? AND n = 1 LIMIT 1",
            "SELECT * FROM hours WHERE s = ?",
            "SELECT c FROM counts WHERE v = ?",
            "SELECT c FROM copied WHERE v = ?",
            "SELECT c FROM counts WHERE v = ? AND c > 1",
            "SELECT v FROM counts WHERE v = ? + 2",
            "SELECT v = ? FROM counts WHERE v = 1",
            "SELECT v = ? FROM counts WHERE v = (1)",
        ] {
            let mut has_rows = false;
            for literal in literals.iter().chain(&literals) {
                let sql = statement.replace('?', literal);
                let ask = async |sql: &str| {
                    let (status, result) = api.post("/query-stream", json!({"sql": sql})).await;
                    (status, result.as_array().cloned())
                };
                unique += 1;
                let planned = ask(&format!("{sql} /* {unique} */")).await;
                assert_eq!(ask(&sql).await, planned, "{sql}");
                has_rows |= planned.1.is_some_and(|lines| lines.len() > 1);
            }
            assert!(has_rows, "{statement}");
        }
    });
}

#[test]
fn a_cached_plan_follows_properties_variables_and_the_catalog() {
    simulate(async |world| {
        let api = world.start("a", &[]);
        api.execute(&format!("{VISITS} INSERT INTO visits VALUES ('home', 7);")).await;
        world.settle().await;
        let sql = "SELECT * FROM totals WHERE page = 'home';";
        assert_eq!(api.rows(sql).await, json!([["home", 7]]));

        let variable =
            json!({"sql": sql.replace("home", "${p}"), "sessionVariables": {"p": "home"}});
        assert_eq!(api.post("/query-stream", variable).await.1[1], json!(["home", 7]));
        let disabled = json!({"sql": sql, "properties": {"ksql.pull.queries.enable": false}});
        let (_, message) = api.refusal("/query-stream", disabled).await;
        assert!(message.contains("disabled"), "{message}");

        api.execute("DROP TABLE totals DELETE TOPIC;").await;
        assert_eq!(api.post("/query-stream", json!({"sql": sql})).await.0, 400);
        api.execute(
            "CREATE TABLE totals AS SELECT page, COUNT(*), MAX(seconds) FROM visits GROUP BY page;",
        )
        .await;
        world.settle().await;
        assert_eq!(api.rows(sql).await, json!([["home", 1, 7]]));
    });
}

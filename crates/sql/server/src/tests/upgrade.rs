//! While a node of 0.3.0 can take a view over, nothing is stored that it would misread.

use std::sync::atomic::Ordering;

use serde_json::json;

use super::captured::run;
use super::{collations, simulate};

#[test]
fn a_view_stops_at_a_failing_row_and_takes_its_correction_after_the_upgrade() {
    simulate(async |world| {
        world.has_older_node.store(true, Ordering::Relaxed);
        let api = world.start("a", &[]);
        for statement in [
            "CREATE TABLE t (id int PRIMARY KEY, n int) WITH (format = 'json')",
            "CREATE MATERIALIZED VIEW v AS SELECT sum(100 / n)::int AS total FROM t",
            "INSERT INTO t VALUES (1, 10)",
            "REFRESH MATERIALIZED VIEW v",
            "INSERT INTO t VALUES (2, 0), (3, 1)",
        ] {
            run(&api, statement).await;
        }
        world.sleep(10).await;
        let error = api.query_error("SELECT * FROM v;").await;
        let cause = "division by zero (a correction of the row takes effect once all nodes are";
        assert!(error.contains("has failed") && error.contains(cause), "{error}");

        run(&api, "UPDATE t SET n = 50 WHERE id = 2").await;
        world.has_older_node.store(false, Ordering::Relaxed);
        world.sleep(60).await;
        assert_eq!(api.rows("SELECT * FROM v;").await, json!([[112]]));
    });
}

#[test]
fn a_view_with_rest_or_a_collation_is_rejected_until_the_upgrade() {
    simulate(async |world| {
        let api = world.start("a", &[]);
        world.create("events", 1, &[]).await;
        world.append("events", &[["k".to_owned(), r#"{"n": 1}"#.to_owned()]]).await;
        collations::fill(world, "utf8mb4_general_ci", &["Brazil"]).await;
        world.has_older_node.store(true, Ordering::Relaxed);
        run(&api, "CREATE MATERIALIZED VIEW plain AS SELECT * FROM events").await;
        for (view, feature) in [
            ("a AS SELECT *, _rest FROM events", "the column _rest"),
            ("b AS SELECT name, count(*) FROM t GROUP BY name", "a collation"),
        ] {
            let sql = format!("CREATE MATERIALIZED VIEW {view}");
            world.has_older_node.store(true, Ordering::Relaxed);
            let (_, error) = api.refusal("/ksql", json!({"sql": sql, "dialect": "postgres"})).await;
            assert!(error.contains(&format!("{feature} once all nodes are upgraded")), "{error}");
            world.has_older_node.store(false, Ordering::Relaxed);
            run(&api, &sql).await;
        }
    });
}

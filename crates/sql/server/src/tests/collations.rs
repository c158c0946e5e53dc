//! Text of change events that name their collations. `interop/cdc/copies` compares with the databases.

use connector::fidelity::COLLATION;
use serde_json::{Value as Json, json};

use super::{Api, World, simulate};

/// Fills the topic `t`, whose column `name` has this collation.
pub(super) async fn fill(world: &World, collation: &str, names: &[&str]) {
    world.create("t", 1, &[]).await;
    let fields = json!([
        {"field": "id", "type": "int32"},
        {"field": "name", "type": "string", "parameters": {COLLATION: collation}},
    ]);
    let part = |name| json!({"field": name, "type": "struct", "optional": true, "fields": fields});
    let parts = [part("after"), part("source"), json!({"field": "op", "type": "string"})];
    for (id, name) in names.iter().enumerate() {
        let event = json!({
            "schema": {"type": "struct", "fields": parts},
            "payload": {"after": {"id": id, "name": name}, "source": null, "op": "c"},
        });
        world.send_event(Some(json!({"id": id})), "c", event).await;
    }
}

fn body(sql: &str) -> Json {
    json!({"sql": sql, "dialect": "postgres"})
}

async fn value(api: &Api, sql: &str) -> Json {
    let (status, mut result) = api.post("/query-stream", body(sql)).await;
    assert_eq!(status, 200, "{sql}: {result}");
    result[1][0].take()
}

#[test]
fn queries_and_views_follow_a_collation_that_ignores_letter_case() {
    simulate(async |world| {
        let api = world.start("a", &[]);
        fill(world, "utf8mb4_general_ci", &["Brazil", "BRAZIL ", "argentina"]).await;
        let create = "CREATE MATERIALIZED VIEW v AS SELECT name, count(*) FROM t GROUP BY name";
        for sql in [create, "REFRESH MATERIALIZED VIEW v"] {
            assert_eq!(api.post("/ksql", body(sql)).await.0, 200, "{sql}");
        }
        for (sql, expected) in [
            ("SELECT count(*) FROM t WHERE name = 'brazil'", json!(2)),
            ("SELECT count(*) FROM t WHERE name = 'brazil' COLLATE \"C\"", json!(0)),
            ("SELECT count(*) FROM t WHERE name LIKE 'BRÄ%'", json!(2)),
            ("SELECT count(*) FROM t a JOIN t b USING (name)", json!(5)),
            ("SELECT min(name) FROM t", json!("argentina")),
            ("SELECT count FROM v WHERE name = 'brazil'", json!(2)),
        ] {
            assert_eq!(value(&api, sql).await, expected, "{sql}");
        }
    });
}

#[test]
fn an_unknown_order_is_rejected_until_the_statement_names_one() {
    simulate(async |world| {
        let api = world.start("a", &[]);
        fill(world, "deterministic sv_SE.UTF-8", &["apple", "Banana"]).await;
        let (_, error) = api.refusal("/query-stream", body("SELECT min(name) FROM t")).await;
        assert!(error.contains("sv_SE.UTF-8"), "{error}");
        assert_eq!(value(&api, "SELECT min(name COLLATE \"C\") FROM t").await, "Banana");
        assert_eq!(value(&api, "SELECT id FROM t WHERE name = 'Banana'").await, 1);
    });
}

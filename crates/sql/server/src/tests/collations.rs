//! Text of change events that name their collations. `interop/cdc/copies` compares with the databases.

use client_core::{Header, Producer, ProducerConfig, ProducerRecord};
use connector::fidelity::{COLLATION, COLLATIONS};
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

/// Fills the topic `t` with events without a schema, as a source that is no copy writes them.
async fn capture(world: &World, connector: &str, header: Option<Json>) {
    world.create("t", 1, &[]).await;
    let producer = Producer::new(&world.cluster, ProducerConfig::default());
    let header =
        header.map(|it| Header { key: COLLATIONS.into(), value: Some(it.to_string().into()) });
    for (id, name) in ["apple", "Banana"].into_iter().enumerate() {
        let row = json!({"id": id, "name": name});
        let source = json!({"connector": connector});
        let event = json!({"before": null, "after": row, "source": source, "op": "c"});
        let record = ProducerRecord {
            topic: "t".into(),
            partition: None,
            timestamp: None,
            key: Some(json!({"id": id}).to_string().into()),
            value: Some(event.to_string().into()),
            headers: Vec::from_iter(header.clone()),
        };
        producer.send(record).await.unwrap();
    }
    producer.flush_checked().await.unwrap();
    world.settle().await;
}

#[test]
fn a_cdc_topic_compares_as_its_header_says() {
    simulate(async |world| {
        let api = world.start("a", &[]);
        capture(world, "postgresql", Some(json!({"database": "iso14651"}))).await;
        let declare = "CREATE TABLE d (id int PRIMARY KEY, name text) WITH (topic = 't')";
        assert_eq!(api.post("/ksql", body(declare)).await.0, 200);
        for sql in ["SELECT min(name) FROM t", "SELECT min(name) FROM d"] {
            assert_eq!(value(&api, sql).await, "apple", "{sql}");
        }
    });
}

#[test]
fn trailing_spaces_do_not_count_in_a_column_that_the_header_calls_padded() {
    simulate(async |world| {
        let api = world.start("a", &[]);
        let header = json!({"database": "iso14651", "padded": ["name"]});
        capture(world, "postgresql", Some(header)).await;
        assert_eq!(value(&api, "SELECT count(*) FROM t WHERE name = 'apple  '").await, 1);
    });
}

#[test]
fn events_that_name_no_collation_are_compared_only_as_the_statement_says() {
    for (connector, rejected, accepted) in [
        ("postgresql", "name < 'a'", "name = 'Banana'"),
        ("postgresql", "name ILIKE 'b%'", "name COLLATE pg_c_utf8 ILIKE 'b%'"),
        ("mysql", "name = 'banana'", "lower(name) = 'banana'"),
    ] {
        simulate(async |world| {
            let api = world.start("a", &[]);
            capture(world, connector, None).await;
            let query = |condition: &str| format!("SELECT id FROM t WHERE {condition}");
            let (_, error) = api.refusal("/query-stream", body(&query(rejected))).await;
            assert!(error.contains("names no collation"), "{error}");
            assert_eq!(value(&api, &query(accepted)).await, 1, "{accepted}");
        });
    }
}

#[test]
fn only_ascii_has_a_letter_case_in_the_collation_c() {
    simulate(async |world| {
        let api = world.start("a", &[]);
        fill(world, "C, ASCII case", &["Été"]).await;
        for (sql, expected) in [
            ("SELECT upper(name) FROM t", json!("ÉTé")),
            ("SELECT name ILIKE 'éTé' FROM t", json!(false)),
            ("SELECT lower(name COLLATE pg_c_utf8) FROM t", json!("été")),
            ("SELECT upper('été' COLLATE \"C\")", json!("éTé")),
            ("SELECT upper('été')", json!("ÉTÉ")),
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

#[test]
fn an_error_names_the_character_or_the_rule_that_is_not_supported() {
    for (collation, call, expected) in [
        ("iso14651", "min(name)", "(U+0301) in the collation iso14651"),
        ("C, ASCII case", "initcap(name)", "(U+0301) in a collation such as"),
        ("und-x-icu", "initcap(name)", "initcap lacks ICU's rules"),
    ] {
        simulate(async |world| {
            let (_api, session) = world.launch("a", &[], |_| ());
            fill(world, collation, &["e\u{301}"]).await;
            let error = match Box::pin(session.query(&format!("SELECT {call} FROM t;"))).await {
                Ok(mut rows) => Box::pin(rows.next()).await.err().unwrap(),
                Err(error) => error,
            };
            assert!(error.message.contains(expected), "{}", error.message);
        });
    }
}

//! Change events as the rows of their table, or a warning that they are not.

use client_core::{Admin, Header, Producer, ProducerConfig, ProducerRecord};
use connector::debezium::{DELETES_FOLLOW, UNAVAILABLE};
use serde_json::{Value as Json, json};
use wire::Str;

use super::{Api, World, simulate};

impl World {
    /// Writes an event with its schema to the topic `t`. The table has one `char` column beside its key.
    pub(super) async fn change(
        &self,
        id: Option<i32>,
        column: &str,
        op: &str,
        rows: [Option<&str>; 2],
    ) {
        self.change_by(id.map(|id| json!({"id": id})), column, op, rows).await;
    }

    async fn change_by(&self, key: Option<Json>, column: &str, op: &str, rows: [Option<&str>; 2]) {
        let parameters = json!({"__debezium.source.column.type": "BPCHAR"});
        let fields = json!([{"field": column, "type": "string", "parameters": parameters}]);
        let part = |name: &str| json!({"field": name, "type": "struct", "optional": true, "fields": fields});
        let parts = [
            part("before"),
            part("after"),
            part("source"),
            json!({"field": "op", "type": "string"}),
        ];
        let [before, after] = rows.map(|row| row.map_or(Json::Null, |text| json!({column: text})));
        let event = json!({
            "schema": {"type": "struct", "fields": parts},
            "payload": {"before": before, "after": after, "source": null, "op": op},
        });
        self.send_event(key, op, event).await;
    }

    /// Writes an insert without a schema.
    async fn insert_plain(&self, id: i32, row: Json, writes_nulls: bool) {
        let mut event = json!({"after": row, "source": {}, "op": "c"});
        if writes_nulls {
            event["before"] = Json::Null;
        }
        self.send_event(Some(json!({"id": id})), "c", event).await;
    }

    pub(super) async fn send_event(&self, key: Option<Json>, op: &str, event: Json) {
        let mark = Header { key: DELETES_FOLLOW.into(), value: Some("true".into()) };
        let record = ProducerRecord {
            headers: if op == "t" { vec![mark] } else { Vec::new() },
            topic: "t".into(),
            key: key.map(|key| key.to_string().into()),
            value: Some(event.to_string().into()),
            ..ProducerRecord::default()
        };
        let producer = Producer::new(&self.cluster, ProducerConfig::default());
        producer.send(record).await.unwrap().settled().await.unwrap();
        self.settle().await;
    }
}

const VIEW: &str = "CREATE MATERIALIZED VIEW v AS SELECT count(*) AS n FROM t WHERE a = 'x';";
const READ: &str = "SELECT * FROM v;";

async fn has_lost_column(api: &Api) -> bool {
    api.execute("SHOW QUERIES EXTENDED;").await.to_string().contains("was dropped or renamed")
}

/// With WITH, only standard SQL takes the query.
fn count(condition: &str) -> String {
    format!("WITH r AS (SELECT a FROM t WHERE {condition}) SELECT count(*) FROM r;")
}

#[test]
fn an_unchanged_value_is_kept_and_a_lost_value_or_column_is_reported() {
    simulate(async |world| {
        let api = world.start("a", &[]);
        world.create("t", 1, &[]).await;
        world.change(Some(1), "a", "c", [None, Some("x  ")]).await;
        api.execute(VIEW).await;
        assert_eq!(api.rows(READ).await, json!([[1]]));
        world.change(Some(1), "a", "u", [None, Some(UNAVAILABLE)]).await;
        for query in [READ, &count("a = 'x'"), &count("a = 'x' AND id = 1")] {
            assert_eq!(api.rows(query).await, json!([[1]]), "{query}");
            assert!(!api.warnings(query).await.contains("incomplete"));
        }
        world.change(Some(1), "a", "d", [Some("x  "), None]).await;
        world.change(Some(1), "a", "c", [None, Some(UNAVAILABLE)]).await;
        assert!(
            api.query_error(READ)
                .await
                .contains("a failing row: an update lacks an unchanged value")
        );
        world.change(Some(2), "renamed", "c", [None, Some("x  ")]).await;
        assert!(has_lost_column(&api).await);
    });
}

#[test]
fn a_view_fails_with_the_remedy_at_another_primary_key() {
    let (narrow, wide) = (json!({"id": 1}), json!({"a": "x", "id": 1}));
    for [old, new] in [[&narrow, &wide], [&wide, &narrow]] {
        simulate(async |world| {
            let api = world.start("a", &[]);
            world.create("t", 1, &[]).await;
            world.change_by(Some(old.clone()), "a", "c", [None, Some("x")]).await;
            api.execute(VIEW).await;
            assert_eq!(api.rows(READ).await, json!([[1]]));
            world.change_by(Some(new.clone()), "a", "r", [None, Some("x")]).await;
            let queries = api.execute("SHOW QUERIES EXTENDED;").await.to_string();
            assert!(queries.contains("drop the view and create it again"), "{queries}");
        });
    }
}

#[test]
fn a_table_without_a_key_follows_updates_and_deletes() {
    simulate(async |world| {
        let api = world.start("a", &[]);
        world.create("t", 2, &[]).await;
        for _ in 0..4 {
            world.change(None, "a", "c", [None, Some("x")]).await;
        }
        world.change(None, "a", "c", [None, Some("z")]).await;
        world.change(None, "a", "d", [Some("z"), None]).await;
        api.execute(VIEW).await;
        assert_eq!(api.rows(READ).await, json!([[4]]));
        world.change(None, "a", "u", [Some("x"), Some("y")]).await;
        world.change(None, "a", "d", [Some("x"), None]).await;
        for (query, rows) in [(READ, 2), (&*count("a = 'x'"), 2), (&*count("true"), 3)] {
            assert_eq!(api.rows(query).await, json!([[rows]]), "{query}");
        }
        world.change(None, "a", "d", [Some("never inserted"), None]).await;
        assert!(api.query_error(READ).await.contains("has a failing row"));
    });
}

#[test]
fn only_those_who_missed_the_first_records_fail() {
    simulate(async |world| {
        let api = world.start("a", &[]);
        world.create("t", 1, &[]).await;
        for id in [1, 2] {
            world.change(Some(id), "a", "c", [None, Some("x")]).await;
        }
        api.execute(VIEW).await;
        assert_eq!(api.rows(READ).await, json!([[2]]));
        let before = [((Str::copy_from("t"), 0), 1)].into();
        Admin::new(&world.cluster).delete_records(before).await.unwrap();
        assert_eq!(api.rows(READ).await, json!([[2]]));
        let late = "CREATE MATERIALIZED VIEW late AS SELECT count(*) AS n FROM t;";
        let (_, message) = api.refusal("/ksql", json!({"ksql": late, "dialect": "postgres"})).await;
        assert!(message.contains("first records were deleted"), "{message}");
        let query = json!({"sql": count("true"), "dialect": "postgres"});
        let (_, message) = api.refusal("/query-stream", query).await;
        assert!(message.contains("first records were deleted"), "{message}");
        api.execute(&late.replace(" AS SELECT", " WITH (ignore_expired_input = true) AS SELECT"))
            .await;
        assert_eq!(api.rows("SELECT * FROM late;").await, json!([[1]]));
    });
}

#[test]
fn a_truncation_whose_deletes_follow_is_not_a_failed_row() {
    simulate(async |world| {
        let api = world.start("a", &[]);
        world.create("t", 1, &[]).await;
        world.change(Some(1), "a", "c", [None, Some("x")]).await;
        api.execute(VIEW).await;
        world.change(None, "a", "t", [None, None]).await;
        world.change(Some(1), "a", "d", [Some("x"), None]).await;
        for query in [READ, &count("true")] {
            assert_eq!(api.rows(query).await, json!([[0]]), "{query}");
        }
    });
}

#[test]
fn a_view_that_must_be_append_only_takes_the_inserts_of_a_table_without_a_key() {
    simulate(async |world| {
        let api = world.start("a", &[]);
        world.create("t", 1, &[]).await;
        world.change(None, "a", "c", [None, Some("x")]).await;
        api.execute("CREATE MATERIALIZED VIEW base AS SELECT a FROM t;").await;
        api.execute("CREATE MATERIALIZED VIEW w WITH (retention_ms = 86400000) AS TABLE base;")
            .await;
        world.change(None, "a", "u", [Some("x"), Some("y")]).await;
        assert_eq!(api.rows(&count("a = 'y'")).await, json!([[1]]));
        let view =
            "CREATE MATERIALIZED VIEW v WITH (retention_ms = 86400000, dead_letter_topic = 'u')
            AS SELECT a FROM t;";
        api.execute(view).await;
        world.settle().await;
        let query = "WITH r AS (SELECT a FROM v) SELECT count(*) FROM r;";
        assert_eq!(api.rows(query).await, json!([[1]]));
    });
}

/// Returns the response to a statement in PostgreSQL's dialect.
pub(super) async fn run(api: &Api, sql: &str) -> String {
    let (status, result) = api.post("/ksql", json!({"sql": sql, "dialect": "postgres"})).await;
    assert_eq!(status, 200, "{sql}: {result}");
    result.to_string()
}

#[test]
fn a_declared_table_reports_a_column_that_the_database_has_lost() {
    simulate(async |world| {
        let api = world.start("a", &[]);
        world.create("t", 1, &[]).await;
        world.change(Some(1), "before_a", "c", [None, Some("x")]).await;
        world.change(Some(2), "a", "c", [None, Some("x")]).await;
        run(&api, "CREATE TABLE d (id int PRIMARY KEY, a text) WITH (topic = 't')").await;
        let added = run(&api, "ALTER TABLE d ADD COLUMN planned text").await;
        assert!(added.contains("has no column"), "{added}");
        run(&api, "CREATE MATERIALIZED VIEW v AS SELECT count(a) n, count(planned) p FROM d").await;
        world.change(Some(3), "a", "c", [None, Some("x")]).await;
        assert_eq!(api.rows(READ).await, json!([[2, 0]]));
        assert!(!api.warnings(READ).await.contains("incomplete"));
        // The next server knows the required columns only from the stored commands.
        api.node.kill();
        let api = world.start("b", &[]);
        world.sleep(90).await;
        world.change(Some(4), "renamed", "c", [None, Some("x")]).await;
        assert!(has_lost_column(&api).await);
    });
}

#[test]
fn events_without_a_schema_show_a_lost_column_unless_they_leave_out_nulls() {
    for (relation, writes_nulls) in [("t", true), ("d", true), ("t", false), ("d", false)] {
        simulate(async |world| {
            let api = world.start("a", &[]);
            world.create("t", 1, &[]).await;
            world.insert_plain(1, json!({"id": 1, "dropped": 1}), writes_nulls).await;
            world.insert_plain(2, json!({"id": 2, "a": "x"}), writes_nulls).await;
            if relation == "d" {
                run(&api, "CREATE TABLE d (id int PRIMARY KEY, a text) WITH (topic = 't')").await;
            }
            run(&api, &format!("CREATE MATERIALIZED VIEW v AS SELECT * FROM {relation}")).await;
            world.insert_plain(3, json!({"id": 3, "a": null}), writes_nulls).await;
            assert!(!api.warnings(READ).await.contains("incomplete"));
            world.insert_plain(4, json!({"id": 4, "renamed": "x"}), writes_nulls).await;
            assert_eq!(has_lost_column(&api).await, writes_nulls, "{relation}");
            if !writes_nulls {
                assert_eq!(api.rows(READ).await.as_array().unwrap().len(), 4);
            }
        });
    }
}

#[test]
fn a_view_of_only_the_inserts_says_so_and_stops_at_an_update() {
    simulate(async |world| {
        let api = world.start("a", &[]);
        world.create("t", 1, &[]).await;
        world.change(None, "a", "c", [None, Some("x")]).await;
        assert!(run(&api, VIEW).await.contains("reads only the inserts"));
        world.change(None, "a", "u", [Some("x"), Some("y")]).await;
        assert!(api.query_error(READ).await.contains("has stopped at its last true result"));
        run(&api, "DROP MATERIALIZED VIEW v").await;
        world.settle().await;
        assert!(!run(&api, VIEW).await.contains("reads only the inserts"));
        assert_eq!(api.rows(READ).await, json!([[0]]));
    });
}

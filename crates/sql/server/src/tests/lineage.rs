//! Queries and views of a copy's table, whose events have other columns than they have.

use connector::definition::DEFINITION;
use serde_json::{Value as Json, json};

use super::captured::run;
use super::{Api, World, simulate};

/// The columns beside the key `id` of the table in topic `t`, at one version.
struct Version {
    fields: Json,
    definition: Json,
}

fn version(number: u64, fields: Json, columns: Json) -> Version {
    Version { fields, definition: json!({"epoch": 1, "version": number, "columns": columns}) }
}

fn field(name: &str, ty: &str) -> Json {
    json!({"field": name, "type": ty, "optional": true})
}

fn rating(labels: &str) -> Json {
    let parameters = json!({"allowed": labels});
    json!([{"field": "r", "type": "string", "name": "io.debezium.data.Enum", "parameters": parameters}])
}

impl World {
    async fn put(&self, at: &Version, id: i32, row: Json) {
        let parameters = json!({DEFINITION: at.definition.to_string()});
        let part = |name: &str| {
            json!({
                "field": name, "type": "struct", "optional": true,
                "fields": at.fields, "parameters": parameters,
            })
        };
        let parts = [part("before"), part("after"), part("source"), field("op", "string")];
        let event = json!({
            "schema": {"type": "struct", "fields": parts},
            "payload": {"before": null, "after": row, "source": null, "op": "c"},
        });
        self.send_event(Some(json!({"id": id})), "c", event).await;
    }
}

/// With WITH, only standard SQL takes the query.
async fn rows(api: &Api, query: &str) -> Json {
    api.rows(&format!("WITH unused AS (SELECT 1) {query};")).await
}

async fn failures(api: &Api) -> String {
    api.execute("SHOW QUERIES EXTENDED;").await.to_string()
}

#[test]
fn views_follow_two_columns_that_swap_their_names() {
    simulate(async |world| {
        let api = world.start("a", &[]);
        world.create("t", 1, &[]).await;
        let first = version(0, json!([field("a", "string"), field("b", "string")]), json!({}));
        world.put(&first, 1, json!({"a": "a1", "b": "b1"})).await;
        run(&api, "CREATE MATERIALIZED VIEW v AS SELECT id, a FROM t").await;
        run(&api, "CREATE VIEW plain AS SELECT id, a FROM t").await;
        // The next server knows the columns only from the stored commands.
        api.node.kill();
        let api = world.start("b", &[]);
        world.sleep(90).await;
        let swapped = version(
            1,
            json!([field("b", "string"), field("a", "string")]),
            json!({"b": {"was": "a"}, "a": {"was": "b"}}),
        );
        world.put(&swapped, 2, json!({"b": "a2", "a": "b2"})).await;
        for query in ["a FROM v", "a FROM plain", "b FROM t"] {
            let found = rows(&api, &format!("SELECT {query} ORDER BY id")).await;
            assert_eq!(found, json!([["a1"], ["a2"]]), "{query}");
        }
    });
}

#[test]
fn old_rows_have_a_new_default_also_when_a_crash_repeats_them() {
    simulate(async |world| {
        let api = world.start("a", &[]);
        world.create("t", 1, &[]).await;
        let first = version(0, json!([field("n", "int32")]), json!({}));
        let added_again =
            version(2, json!([field("n", "int32")]), json!({"n": {"id": 3, "fill": ["int32", 7]}}));
        world.put(&first, 1, json!({"n": 1})).await;
        world.put(&added_again, 2, json!({"n": 2})).await;
        run(&api, "CREATE MATERIALIZED VIEW v AS SELECT id, n FROM t").await;
        world.put(&first, 3, json!({"n": 3})).await;
        for relation in ["t", "v"] {
            let found = rows(&api, &format!("SELECT n FROM {relation} ORDER BY id")).await;
            assert_eq!(found, json!([[7], [2], [7]]), "{relation}");
        }
    });
}

#[test]
fn a_column_that_is_loading_is_never_null() {
    simulate(async |world| {
        let api = world.start("a", &[]);
        world.create("t", 1, &[]).await;
        world
            .put(&version(0, json!([field("a", "string")]), json!({})), 1, json!({"a": "x"}))
            .await;
        let fields = json!([field("a", "string"), field("n", "int32")]);
        let loading = version(1, fields, json!({"n": {"id": 3, "loading": true}}));
        world.put(&loading, 2, json!({"a": "x", "n": 2})).await;
        assert_eq!(rows(&api, "SELECT count(a) FROM t").await, json!([[2]]));
        let query = json!({"sql": "SELECT sum(n) FROM t", "dialect": "postgres"});
        let (_, text) = api.text("/query-stream", "application/json", query.to_string()).await;
        assert!(text.contains("unknown until the copy has read the table again"), "{text}");
        run(&api, "CREATE MATERIALIZED VIEW v AS SELECT sum(n) AS total FROM t").await;
        world.put(&loading, 1, json!({"a": "x", "n": 1})).await;
        for query in ["SELECT sum(n) FROM t", "SELECT total FROM v"] {
            assert_eq!(rows(&api, query).await, json!([[3]]), "{query}");
        }
    });
}

#[test]
fn a_view_stops_without_a_retraction_at_a_change_that_it_cannot_follow() {
    let number = || json!([field("n", "int32")]);
    let changes = [
        (version(1, json!([field("m", "int32")]), json!({})), json!({"m": 1}), "was dropped"),
        (version(1, number(), json!({"n": {"id": 3}})), json!({"n": 1}), "was dropped"),
        (version(1, number(), json!({"n": {"retyped": 9}})), json!({"n": 100}), "another type"),
        (
            version(1, json!([field("n", "int64")]), json!({})),
            json!({"n": 1_i64 << 40}),
            "another type",
        ),
    ];
    for (changed, row, reason) in &changes {
        for relation in ["t", "d"] {
            simulate(async |world| {
                let api = world.start("a", &[]);
                world.create("t", 1, &[]).await;
                world.put(&version(0, number(), json!({})), 1, json!({"n": 1})).await;
                if relation == "d" {
                    run(&api, "CREATE TABLE d (id int PRIMARY KEY, n int) WITH (topic = 't')")
                        .await;
                }
                let view = format!(
                    "CREATE MATERIALIZED VIEW v AS SELECT n, count(*) FROM {relation} GROUP BY n"
                );
                run(&api, &view).await;
                assert_eq!(rows(&api, "SELECT * FROM v").await, json!([[1, 1]]));
                world.put(changed, 1, row.clone()).await;
                let failures = failures(&api).await;
                assert!(failures.contains(reason), "{relation} {row}: {failures}");
                let written = super::sample(&world.cluster, "v").await.unwrap();
                assert!(matches!(&written[..], [only] if only.value.is_some()), "{relation} {row}");
            });
        }
    }
}

#[test]
fn an_enum_has_its_order_and_only_a_view_that_needs_it_stops_at_a_new_label() {
    simulate(async |world| {
        let api = world.start("a", &[]);
        world.create("t", 1, &[]).await;
        let first = version(0, rating("G,R,NC-17"), json!({}));
        for (id, label) in (1..).zip(["NC-17", "G", "R"]) {
            world.put(&first, id, json!({"r": label})).await;
        }
        run(&api, "CREATE MATERIALIZED VIEW highest AS SELECT max(r) FROM t").await;
        run(&api, "CREATE MATERIALIZED VIEW counts AS SELECT r, count(*) FROM t GROUP BY r").await;
        api.node.kill();
        let api = world.start("b", &[]);
        world.sleep(90).await;
        assert_eq!(rows(&api, "SELECT * FROM highest").await, json!([["NC-17"]]));
        let ordered = "SELECT r FROM counts WHERE r > 'G' ORDER BY r";
        assert_eq!(rows(&api, ordered).await, json!([["R"], ["NC-17"]]));
        assert!(!failures(&api).await.contains("new label"));

        world.put(&version(0, rating("G,PG,R,NC-17"), json!({})), 4, json!({"r": "PG"})).await;
        assert!(failures(&api).await.contains("new label"));
        assert_eq!(rows(&api, "SELECT count(*) FROM counts").await, json!([[4]]));
        assert_eq!(rows(&api, "SELECT count(*) FROM t WHERE r < 'R'").await, json!([[2]]));
    });
}

//! What a read loses without an error is repaired, or reported.

use client_core::{Admin, ConfigChange, Str, TOPIC_RESOURCE};
use serde_json::{Value as Json, json};
use sql_scalar::Datum as _;

use super::{Api, World, simulate};
use crate::error::ApiError;
use crate::session::Session;

fn records(values: &[Json]) -> Vec<[String; 2]> {
    values.iter().map(|it| [r#"{"id":1}"#.to_owned(), it.to_string()]).collect()
}

async fn explained(api: &Api, created: &Json) -> String {
    let id = created[1]["commandStatus"]["queryId"].as_str().unwrap();
    api.execute(&format!("EXPLAIN {id};")).await.to_string()
}

#[test]
fn a_fraction_for_an_integer_column_fails_the_query() {
    simulate(async |world| {
        let api = world.start("a", &[]);
        let created = api
            .execute(
                "CREATE STREAM s (n INT) WITH (KAFKA_TOPIC='s', PARTITIONS=1, VALUE_FORMAT='JSON');
                 CREATE STREAM copied AS SELECT n FROM s;",
            )
            .await;
        world.append("s", &records(&[json!({"n": 1}), json!({"n": 2.0})])).await;
        world.sleep(10).await;
        world.append("s", &records(&[json!({"n": 3.7}), json!({"n": 4})])).await;
        world.sleep(10).await;
        assert_eq!(api.rows("SELECT n FROM copied;").await, json!([[1], [2]]));
        let status = explained(&api, &created).await;
        assert!(status.contains("N: a fraction does not fit INTEGER"), "{status}");
    });
}

#[test]
fn a_dropped_column_of_a_change_event_fails_the_query_and_an_added_one_does_not() {
    let plain = |row: Json| json!({"before": null, "after": row, "source": {}, "op": "c"});
    let described = |row: Json| {
        let column = |name: &String| json!({"field": name, "type": "string", "optional": true});
        let columns = Vec::from_iter(row.as_object().unwrap().keys().map(column));
        let part = |name: &str| json!({"field": name, "type": "struct", "optional": true, "fields": columns});
        let op = json!({"field": "op", "type": "string"});
        let fields = [part("before"), part("after"), part("source"), op];
        let payload = json!({"before": null, "after": row, "source": null, "op": "c"});
        json!({"schema": {"type": "struct", "fields": fields}, "payload": payload})
    };
    for event in [plain as fn(Json) -> Json, described] {
        simulate(async |world| {
            let api = world.start("a", &[]);
            world.create("t", 1, &[]).await;
            let rows = [json!({"b": "w"}), json!({"a": null, "b": "x"})];
            world.append("t", &records(&rows.map(event))).await;
            let created = api
                .execute(
                    "CREATE SOURCE TABLE t (id INT PRIMARY KEY, a STRING, b STRING)
                       WITH (KAFKA_TOPIC='t', FORMAT='DEBEZIUM');
                     CREATE TABLE copied WITH (FORMAT='JSON') AS SELECT id, a, b FROM t;",
                )
                .await;
            world.sleep(10).await;
            assert!(!explained(&api, &created).await.contains("lacks this column"));
            assert_eq!(api.rows("SELECT a, b FROM copied;").await, json!([[null, "x"]]));

            world.append("t", &records(&[event(json!({"b": "y"}))])).await;
            world.sleep(10).await;
            assert!(api.state().await.starts_with("ERROR"));
            let status = explained(&api, &created).await;
            assert!(status.contains("A: a change event lacks this column"), "{status}");
        });
    }
}

/// The smaller input of [`count_while_compacted`], and so the first. Its rows fill the query's buffer.
async fn create_filler(world: &World) {
    world.create("filler", 1, &[]).await;
    world.append("filler", &[["1".to_owned(), json!({"n": 20_000}).to_string()]]).await;
}

/// Returns the count of a query that has fixed its bounds, and waits for its client while all rows are
/// written again and compacted.
async fn count_while_compacted(world: &World, session: &Session) -> Result<i64, ApiError> {
    let changes = [("segment.ms", "1000"), ("min.cleanable.dirty.ratio", "0")];
    let changes = changes.map(|(name, value)| (name.into(), ConfigChange::Set(value.into())));
    let admin = Admin::new(&world.cluster);
    admin.alter_configs(TOPIC_RESOURCE, &Str::from_static("t"), changes.into()).await.unwrap();
    let row = |id: i32| [id.to_string(), json!({"id": id, "n": 1}).to_string()];
    let all = Vec::from_iter((1..=5).map(row));
    world.append("t", &all).await;
    // No store has the headers for a scan.
    let query = "SELECT 0 FROM filler, generate_series(1, filler.n::int) \
                 UNION ALL SELECT count(coalesce(_headers::text, ''))::int FROM t;";
    let mut rows = Box::pin(session.query(query)).await.unwrap();
    for _ in 0..2 {
        world.sleep(2).await;
        world.append("t", &all).await;
    }
    world.sleep(20).await;
    let mut count = 0;
    while let Some(batch) = Box::pin(rows.next()).await? {
        count += batch.iter().map(|row| row.values[0].int()).sum::<i64>();
    }
    Ok(count)
}

#[test]
fn a_scan_reads_on_if_compaction_has_displaced_its_rows() {
    simulate(async |world| {
        let (_, session) = world.launch("a", &[], |_| ());
        create_filler(world).await;
        world.create("t", 1, &[("cleanup.policy", "compact")]).await;
        assert_eq!(count_while_compacted(world, &session).await.unwrap(), 5);
        assert_eq!(session.notices.take_warnings(), [""; 0]);
    });
}

#[test]
fn a_scan_whose_bound_cannot_move_is_ahead_of_compaction_or_fails() {
    simulate(async |world| {
        let (api, session) = world.launch("a", &[], |_| ());
        create_filler(world).await;
        api.execute(
            "CREATE TABLE t (id int PRIMARY KEY, n int) WITH (partitions = 2, format = 'json');",
        )
        .await;
        assert_eq!(count_while_compacted(world, &session).await.unwrap(), 5);
        let no_lag = vec![("min.compaction.lag.ms".into(), ConfigChange::Set("0".into()))];
        let topic = Str::from_static("t");
        Admin::new(&world.cluster).alter_configs(TOPIC_RESOURCE, &topic, no_lag).await.unwrap();
        let error = count_while_compacted(world, &session).await.unwrap_err();
        assert_eq!(error.sql.unwrap().code, "40001");
    });
}

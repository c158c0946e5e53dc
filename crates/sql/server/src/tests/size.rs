//! Large queries and views: spilling, indexes, threads and standbys.

use std::time::Duration;

use client_core::Admin;
use serde_json::json;
use wire::Str;

use super::{Api, simulate};

const ORDERS: &str = "
    CREATE TABLE orders (id int PRIMARY KEY, total int) WITH (format = 'json');
    INSERT INTO orders SELECT n, n * 2 FROM generate_series(1, 1100) AS n;";
const LOOKUP: &str = "SELECT id FROM large WHERE total > 10 AND total <= 14 ORDER BY id;";

/// Returns the chunks that the servers fetch from each other if both run [`LOOKUP`].
async fn chunks(servers: [&Api; 2]) -> u64 {
    let mut count = 0;
    for api in servers {
        let before: u64 = api.metric("ottla_sql_pull_forwarded").await.parse().unwrap();
        assert_eq!(api.rows(LOOKUP).await, json!([[6], [7]]));
        count += api.metric("ottla_sql_pull_forwarded").await.parse::<u64>().unwrap() - before;
    }
    count
}

#[test]
fn a_query_spills_within_its_bound_and_frees_the_disk() {
    simulate(async |world| {
        let memory = ("ksql.query.transient.state.max.bytes", "500000");
        let api =
            world.start("a", &[memory, ("ksql.query.transient.state.disk.max.bytes", "500000")]);
        let count =
            |rows: u32| format!("SELECT count(DISTINCT n) FROM generate_series(1, {rows}) AS n;");
        assert_eq!(api.rows(&count(8_000)).await, json!([[8_000]]));
        assert_ne!(api.metric("ottla_sql_spill_written_bytes_total").await, "0");
        let (_, error) = api.refusal("/query-stream", json!({"sql": count(100_000)})).await;
        assert!(error.contains("state.disk.max.bytes"), "{error}");
        world.settle().await;
        assert_eq!(api.metric("ottla_sql_spill_bytes").await, "0");
    });
}

#[test]
fn an_index_of_an_idle_view_serves_every_server_and_outlives_a_replacement() {
    simulate(async |world| {
        let (a, b) = (world.start("a", &[]), world.start("b", &[]));
        a.execute(ORDERS).await;
        a.execute("CREATE MATERIALIZED VIEW large AS SELECT id, total FROM orders;").await;
        world.sleep(40).await;
        let scanned = chunks([&a, &b]).await;
        a.execute("CREATE INDEX ON large (total);").await;
        a.execute("CREATE UNIQUE INDEX by_id ON large (id, total);").await;
        world.settle().await;
        assert!(chunks([&a, &b]).await < scanned);
        let plan = a.execute(&format!("EXPLAIN {LOOKUP}")).await.to_string();
        assert!(plan.contains("Index Scan using large_total_idx on large"), "{plan}");
        for (sql, expected) in [
            ("CREATE UNIQUE INDEX ON large (total);", "must include the key"),
            ("CREATE INDEX by_id ON orders (total);", "already exists"),
            ("CREATE INDEX ON large (nope);", "does not exist"),
            ("DROP INDEX nope;", "does not exist"),
        ] {
            let (_, error) = a.refusal("/ksql", json!({"ksql": sql})).await;
            assert!(error.contains(expected), "{sql}: {error}");
        }
        a.execute("CREATE OR REPLACE MATERIALIZED VIEW large AS SELECT id, total FROM orders WHERE id > 1;").await;
        world.sleep(60).await;
        assert!(chunks([&a, &b]).await < scanned);
        a.execute("DROP INDEX IF EXISTS public.large_total_idx, by_id, nope;").await;
        world.settle().await;
        assert_eq!(chunks([&a, &b]).await, scanned);
    });
}

#[test]
fn a_view_has_a_thread_for_each_task_and_stays_readable_after_a_kill() {
    for killed in [0, 1] {
        simulate(async |world| {
            let servers = ["a", "b"].map(|host| world.start(host, &[("ksql.query.threads", "4")]));
            let (dead, alive) = (&servers[killed], &servers[1 - killed]);
            dead.execute(ORDERS).await;
            let view = "CREATE MATERIALIZED VIEW large WITH (parallelism = 2) AS SELECT id, total FROM orders;";
            let created = dead.execute(view).await;
            world.sleep(60).await;
            let id = created[0]["commandStatus"]["queryId"].as_str().unwrap();
            let group = Str::from(format!("_confluent-ksql-default_query_{id}"));
            let described = Admin::new(&world.cluster).describe_streams_group(&group).await;
            assert_eq!(described.unwrap().members.len(), 4);
            dead.execute("INSERT INTO orders VALUES (0, 0);").await;
            dead.node.kill();
            let began = world.env.now();
            assert_eq!(alive.rows(LOOKUP).await, json!([[6], [7]]));
            assert!(
                world.env.now() - began < Duration::from_secs(20),
                "it waited for the takeover"
            );
        });
    }
}

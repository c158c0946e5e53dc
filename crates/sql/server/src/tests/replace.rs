//! A materialized view is replaced under its readers, also through crashes.

use std::time::Duration;

use client_core::{Admin, StateTopic};
use serde_json::json;
use wire::Str;

use super::{Api, World, simulate, simulate_seed};

const VIEWS: &str = "
    CREATE TABLE t (id int PRIMARY KEY, n int) WITH (format = 'json');
    CREATE MATERIALIZED VIEW m WITH (topic = 'rows') AS SELECT id, n FROM t WHERE id > 1;
    CREATE MATERIALIZED VIEW above AS SELECT count(*) AS c, sum(n) AS s FROM m;
    INSERT INTO t SELECT i, i FROM generate_series(1, 40) AS i;
    REFRESH MATERIALIZED VIEW above;";
/// Adds one row, and removes two.
const REPLACE: &str = "CREATE OR REPLACE MATERIALIZED VIEW m AS SELECT id, n FROM t WHERE id < 39;";
const COMMANDS: &str = "_confluent-ksql-default__command_topic";

async fn end(world: &World, topic: &str) -> i64 {
    let topic = StateTopic::new(&world.cluster, Str::copy_from(topic));
    topic.end_offsets(vec![0], false).await.unwrap()[&0]
}

async fn check_goes_on(api: &Api) {
    api.execute("INSERT INTO t VALUES (0, 1000), (50, 1); REFRESH MATERIALIZED VIEW above;").await;
    for query in ["SELECT * FROM above;", "SELECT count(*) AS c, sum(n) AS s FROM m;"] {
        assert_eq!(api.rows(query).await, json!([[39, 1741]]), "{query}");
    }
    let listed = api.execute("SHOW QUERIES;").await;
    assert_eq!(listed[0]["queries"].as_array().unwrap().len(), 2, "{listed}");
}

#[test]
fn the_topic_gets_only_the_difference_in_one_transaction() {
    simulate(async |world| {
        let (a, b) = (world.start("a", &[]), world.start("b", &[]));
        a.execute(VIEWS).await;
        let before = end(world, "rows").await;
        let reading = async {
            loop {
                let rows = b.rows("SELECT count(*) AS c, sum(n) AS s FROM m;").await;
                if rows == json!([[38, 741]]) {
                    break;
                }
                assert_eq!(rows, json!([[39, 819]]));
                world.env.sleep(Duration::from_millis(200)).await;
            }
        };
        tokio::join!(a.execute(REPLACE), reading);
        world.settle().await;
        b.execute("ALTER MATERIALIZED VIEW m SET (parallelism = 2);").await;
        assert_eq!(end(world, "rows").await, before + 3 + 1);
        check_goes_on(&a).await;
    });
}

#[test]
fn another_server_continues_after_a_crash_at_each_step() {
    let steps = [(COMMANDS, 1), (COMMANDS, 2), (COMMANDS, 3), ("rows", 1), ("rows", 4)];
    for (seed, (topic, records)) in (0..).zip(steps) {
        simulate_seed(seed, async |world| {
            let first = world.start("a", &[]);
            first.execute(VIEWS).await;
            let last = end(world, COMMANDS).await + 4;
            let target = end(world, topic).await + records;
            // The server runs for less than a round trip between two looks, so it cannot pass a step.
            world.sim.network().set_latency(Duration::from_millis(2)..=Duration::from_millis(2));
            let reached = async {
                while end(world, topic).await < target {
                    first.node.resume();
                    world.env.sleep(Duration::from_millis(2)).await;
                    first.node.pause();
                }
            };
            tokio::select! {
                biased;
                () = reached => {}
                done = first.execute(REPLACE) => panic!("the step was missed: {done}"),
            }
            first.node.resume();
            first.node.kill();
            world.sim.network().set_latency(Duration::ZERO..=Duration::ZERO);
            let (second, deadline) = (world.start("b", &[]), world.env.now() + super::TIMEOUT);
            // The first server stays in the groups until its sessions expire.
            world.sleep(60).await;
            while end(world, COMMANDS).await < last {
                assert!(world.env.now() < deadline, "{}", second.execute("SHOW QUERIES;").await);
                world.sleep(1).await;
            }
            check_goes_on(&second).await;
        });
    }
}

#[test]
fn a_view_that_has_failed_on_expired_input_is_replaced_only_with_consent() {
    simulate(async |world| {
        let api = world.start("a", &[]);
        api.execute("CREATE TABLE t (n int) WITH (format = 'json');").await;
        let created = api.execute("CREATE MATERIALIZED VIEW m AS SELECT sum(n) AS s FROM t;").await;
        let id = created[0]["commandStatus"]["queryId"].as_str().unwrap();
        api.execute("INSERT INTO t VALUES (1); REFRESH MATERIALIZED VIEW m;").await;
        api.execute(&format!("PAUSE {id}; INSERT INTO t VALUES (2), (4);")).await;
        api.node.kill();
        // Only the last row and its commit marker remain.
        let expired = [((Str::copy_from("t"), 0), end(world, "t").await - 2)].into();
        Admin::new(&world.cluster).delete_records(expired).await.unwrap();
        let api = world.start("b", &[]);
        world.sleep(60).await;
        api.execute(&format!("RESUME {id};")).await;
        world.settle().await;
        assert!(api.state().await.starts_with("ERROR"));
        let replace = |options: &str| {
            format!("CREATE OR REPLACE MATERIALIZED VIEW m {options} AS SELECT sum(n) AS s FROM t;")
        };
        assert!(
            api.refusal("/ksql", json!({"ksql": replace("")})).await.1.contains("have expired")
        );
        api.execute(&replace("WITH (ignore_expired_input = true)")).await;
        assert_eq!(api.rows("SELECT * FROM m;").await, json!([[4]]));
    });
}

#[test]
fn a_view_keeps_its_properties_with_another_parallelism() {
    simulate(async |world| {
        let (api, session) = world.launch("a", &[], |_| ());
        api.execute(&format!("SET 'linger.ms' = '7'; {VIEWS}")).await;
        api.execute("SET 'linger.ms' = '9'; ALTER MATERIALIZED VIEW m SET (parallelism = 2);")
            .await;
        let view = session.for_view(&session.server.commands.snapshot(), "M").unwrap();
        assert_eq!(view.properties()["linger.ms"], "7");
    });
}

#[test]
fn a_replacement_names_the_indexes_that_it_drops() {
    simulate(async |world| {
        let api = world.start("a", &[]);
        api.execute(
            "CREATE TABLE t (id int PRIMARY KEY, n int, k int) WITH (format = 'json');
             CREATE MATERIALIZED VIEW m AS SELECT id, n, k FROM t;
             CREATE INDEX lost ON m (n);
             CREATE INDEX kept ON m (k);",
        )
        .await;
        let done =
            api.execute("CREATE OR REPLACE MATERIALIZED VIEW m AS SELECT id, k FROM t;").await;
        let warnings = done[0]["warnings"].to_string();
        assert!(warnings.contains("lost") && !warnings.contains("kept"), "{done}");
    });
}

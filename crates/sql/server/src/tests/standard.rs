//! Standard SQL: reads of views that are up to date on every server, or say why they are not.

use client_core::{Producer, ProducerConfig, ProducerRecord};
use serde_json::json;

use super::{Api, simulate, simulate_seed};

const SALES: &str = "
    CREATE TABLE sales (id int PRIMARY KEY, shop text, amount int) WITH (partitions = 3, format = 'json');
    CREATE MATERIALIZED VIEW totals WITH (parallelism = 2) AS
      SELECT shop, sum(amount) AS total FROM sales GROUP BY shop;
    CREATE MATERIALIZED VIEW best AS SELECT max(total) AS total FROM totals;";

impl Api {
    pub(super) async fn warnings(&self, sql: &str) -> String {
        let (status, result) = self.post("/query-stream", json!({"sql": sql})).await;
        assert_eq!(status, 200, "{result}");
        result[0]["warnings"].to_string()
    }

    pub(super) async fn query_error(&self, sql: &str) -> String {
        self.refusal("/query-stream", json!({"sql": sql})).await.1
    }
}

#[test]
fn a_chain_of_views_has_own_writes_at_once_and_others_after_a_refresh() {
    for seed in 0..3 {
        simulate_seed(seed, async |world| {
            let (a, b) = (world.start("a", &[]), world.start("b", &[]));
            a.execute(SALES).await;
            for id in 1..=12 {
                a.execute(&format!("INSERT INTO sales VALUES ({id}, 'north', 1);")).await;
                let reader = if id % 2 == 0 { &a } else { &b };
                if id % 2 == 1 {
                    b.execute("REFRESH MATERIALIZED VIEW best;").await;
                }
                assert_eq!(reader.rows("SELECT * FROM best;").await, json!([[id]]));
                let by_key = "SELECT total FROM totals WHERE shop = 'north';";
                assert_eq!(reader.rows(by_key).await, json!([[id]]));
                world.sleep(2).await;
            }
            for server in [a, b] {
                assert_ne!(server.metric("ottla_sql_pull_forwarded").await, "0");
            }
        });
    }
}

#[test]
fn a_new_view_is_read_only_once_it_has_its_history() {
    simulate(async |world| {
        let (a, b) = (world.start("a", &[]), world.start("b", &[]));
        a.execute(SALES).await;
        a.execute("INSERT INTO sales SELECT n, 'north', 1 FROM generate_series(1, 300) AS n;")
            .await;
        a.execute("CREATE MATERIALIZED VIEW counted AS SELECT count(*) AS n FROM sales;").await;
        assert_eq!(b.rows("SELECT n FROM counted;").await, json!([[300]]));
    });
}

#[test]
fn a_new_view_over_a_paused_one_has_no_result_until_that_is_resumed() {
    simulate(async |world| {
        let api = world.start("a", &[]);
        let created = api.execute(SALES).await;
        let id = created[1]["commandStatus"]["queryId"].as_str().unwrap();
        api.execute("REFRESH MATERIALIZED VIEW best;").await;
        api.execute(&format!("PAUSE {id};")).await;
        world.settle().await;
        api.execute("INSERT INTO sales VALUES (1, 'north', 5);").await;
        world.settle().await;
        api.execute(
            "CREATE MATERIALIZED VIEW pairs AS
               SELECT count(*) AS n FROM totals JOIN sales USING (shop);",
        )
        .await;
        world.settle().await;
        let error = api.query_error("SELECT * FROM pairs;").await;
        assert!(error.contains("view pairs has no result yet"), "{error}");
        assert!(error.contains("RESUME totals"), "{error}");
        api.execute(&format!("RESUME {id};")).await;
        assert_eq!(api.rows("SELECT * FROM pairs;").await, json!([[1]]));
    });
}

#[test]
fn a_paused_view_of_a_plain_topic_has_a_result_only_with_its_history_and_without_that_topic() {
    for lacks_history in [true, false] {
        simulate(async |world| {
            let api = world.start("a", &[]);
            world.create("clicks", 1, &[]).await;
            let producer = Producer::new(&world.cluster, ProducerConfig::default());
            let click = async |timestamp: Option<i64>| {
                let value = Some(r#"{"page": "home"}"#.into());
                let record = ProducerRecord {
                    topic: "clicks".into(),
                    value,
                    timestamp,
                    ..Default::default()
                };
                producer.send(record).await.unwrap().settled().await.unwrap();
            };
            let earlier_ms = world.env.clock().wall_ms();
            click(None).await;
            world.settle().await;
            let view = "CREATE MATERIALIZED VIEW total AS SELECT count(*) AS n FROM clicks;";
            let created = api.execute(view).await;
            let id = created[0]["commandStatus"]["queryId"].as_str().unwrap();
            // Without a read, by which the server would know that the view has caught up.
            world.sleep(20).await;
            api.execute(&format!("PAUSE {id};")).await;
            world.settle().await;
            click(lacks_history.then_some(earlier_ms)).await;
            let both = "VALUES ((SELECT count(*) FROM clicks), (SELECT n FROM total));";
            let (rejected, expected) = if lacks_history {
                ("SELECT n FROM total;", "view total has no complete result")
            } else {
                assert_eq!(api.rows("SELECT n FROM total;").await, json!([[1]]));
                (both, "different times")
            };
            let error = api.query_error(rejected).await;
            assert!(error.contains(expected) && error.contains("RESUME total"), "{error}");
            api.execute(&format!("RESUME {id};")).await;
            assert_eq!(api.rows(both).await, json!([[2, 2]]));
        });
    }
}

#[test]
fn a_paused_or_failed_view_says_so() {
    simulate(async |world| {
        let api = world.start("a", &[]);
        let created = api.execute(SALES).await;
        let id = created[1]["commandStatus"]["queryId"].as_str().unwrap();
        api.execute("REFRESH MATERIALIZED VIEW best;").await;
        api.execute(&format!("PAUSE {id};")).await;
        world.settle().await;
        api.execute("INSERT INTO sales VALUES (1, 'north', 5);").await;
        let paused = "view totals is paused";
        assert!(api.warnings("SELECT * FROM best;").await.contains(paused));
        let refresh = json!({"ksql": "REFRESH MATERIALIZED VIEW best;"});
        assert!(api.refusal("/ksql", refresh).await.1.contains(paused));
        api.execute(&format!("RESUME {id};")).await;
        assert_eq!(api.rows("SELECT * FROM best;").await, json!([[5]]));
        assert_eq!(api.warnings("SELECT * FROM best;").await, "null");

        let described = api.execute("DESCRIBE sales;").await;
        world.delete(described[0]["sourceDescription"]["topic"].as_str().unwrap()).await;
        world.sleep(30).await;
        assert!(api.query_error("SELECT * FROM totals;").await.contains("has failed"));
        assert!(api.query_error("SELECT * FROM best;").await.contains("has failed"));
    });
}

#[test]
fn a_failing_row_fails_the_views_above_on_every_server_until_it_is_corrected() {
    simulate(async |world| {
        let (api, other) = (world.start("a", &[]), world.start("b", &[]));
        api.execute(
            "CREATE TABLE t (id int PRIMARY KEY, n int) WITH (format = 'json');
             CREATE MATERIALIZED VIEW shares AS SELECT id, 100 / n AS part FROM t;
             CREATE MATERIALIZED VIEW whole AS SELECT sum(part) AS part FROM shares;
             INSERT INTO t VALUES (1, 0), (2, 50);",
        )
        .await;
        for server in [&api, &other] {
            let error = server.query_error("SELECT * FROM whole;").await;
            assert!(error.contains("view shares has a failing row: division by zero"), "{error}");
        }
        assert!(super::sample(&world.cluster, "shares").await.unwrap().is_empty());
        api.execute("UPDATE t SET n = 10 WHERE id = 1;").await;
        assert_eq!(api.warnings("SELECT * FROM whole;").await, "null");
        assert_eq!(api.rows("SELECT * FROM whole;").await, json!([[12]]));
    });
}

#[test]
fn a_view_stops_at_a_row_that_cannot_be_corrected_until_it_skips_that() {
    simulate(async |world| {
        let api = world.start("a", &[]);
        let view = "CREATE OR REPLACE MATERIALIZED VIEW shares AS SELECT 100 / n AS part FROM t;";
        api.execute(&format!("CREATE TABLE t (n int) APPEND ONLY; {view}")).await;
        // An append-only view cannot be replaced, so this succeeds only by doing nothing.
        api.execute(&format!("{view} INSERT INTO t VALUES (0), (50);")).await;
        let skip = "ALTER MATERIALIZED VIEW shares SET (dead_letter_topic = 'shares_dead_letters')";
        // Each restart of the query must fail again before a read is answered.
        for _ in 0..40 {
            let error = api.query_error("SELECT * FROM shares;").await;
            assert!(error.contains("division by zero") && error.ends_with(skip), "{error}");
            world.sleep(1).await;
        }
        api.execute(&format!("{skip};")).await;
        assert_eq!(api.rows("SELECT * FROM shares;").await, json!([[2]]));
        let letters = super::sample(&world.cluster, "shares_dead_letters").await.unwrap();
        assert!(matches!(&letters[..], [only] if only.value.is_some()));
    });
}

#[test]
fn an_ad_hoc_query_fails_on_an_unreadable_record_and_over_its_memory() {
    simulate(async |world| {
        let api = world.start(
            "a",
            &[
                ("ksql.query.transient.state.max.bytes", "1000000"),
                ("ksql.query.transient.state.disk.max.bytes", "0"),
            ],
        );
        api.execute(
            "CREATE STREAM s (n INT) WITH (KAFKA_TOPIC='s', PARTITIONS=1, VALUE_FORMAT='JSON');",
        )
        .await;
        let record =
            ProducerRecord { topic: "s".into(), value: Some("{".into()), ..Default::default() };
        let producer = Producer::new(&world.cluster, ProducerConfig::default());
        producer.send(record).await.unwrap().settled().await.unwrap();
        let error = api
            .query_error("WITH all_rows AS (SELECT n FROM s) SELECT sum(n) FROM all_rows;")
            .await;
        assert!(error.contains("offset 0 of partition 0 of topic s"), "{error}");
        let error = api
            .query_error("SELECT count(DISTINCT n) FROM generate_series(1, 1000000) AS n;")
            .await;
        assert!(error.contains("memory"), "{error}");
    });
}

#[test]
fn two_servers_fill_the_topic_of_a_view_again_in_shares() {
    simulate(async |world| {
        let (api, _other) = (world.start("a", &[]), world.start("b", &[]));
        api.execute(SALES).await;
        api.execute(
            "DROP MATERIALIZED VIEW best;
             INSERT INTO sales SELECT n, n::text, 1 FROM generate_series(1, 100) AS n;
             REFRESH MATERIALIZED VIEW totals;",
        )
        .await;
        world.delete("totals").await;
        world.sleep(30).await;
        world.create("totals", 1, &[("cleanup.policy", "compact")]).await;
        world.sleep(60).await;
        api.execute("CREATE STREAM log (total BIGINT) WITH (KAFKA_TOPIC='totals', FORMAT='JSON');")
            .await;
        assert_eq!(api.rows("SELECT sum(total)::int FROM log;").await, json!([[100]]));
        assert_eq!(api.state().await, "RUNNING");
    });
}

#[test]
fn a_topic_that_somebody_creates_during_create_table_is_never_deleted() {
    simulate(async |world| {
        let (api, admin) = (world.start("a", &[]), client_core::Admin::new(&world.cluster));
        api.execute("CREATE VIEW one AS SELECT 1;").await;
        let began = world.env.now();
        let body = |sql: &str| json!({"sql": sql, "dialect": "postgres"});
        assert_eq!(api.post("/ksql", body("CREATE TABLE timed (id int PRIMARY KEY)")).await.0, 200);
        let (took, mut foreign) = (world.env.now().saturating_duration_since(began), Vec::new());
        for step in 0..60 {
            let name = format!("t{step}");
            let create = format!("CREATE TABLE {name} (id int PRIMARY KEY);");
            let rival = async {
                world.env.sleep(took * step / 50).await;
                let topic =
                    client_core::NewTopic { name: name.clone().into(), ..Default::default() };
                admin.create_topics(vec![topic]).await.unwrap()[0].1.is_ok()
            };
            let ((status, _), is_foreign) = tokio::join!(api.post("/ksql", body(&create)), rival);
            assert_ne!(status == 200, is_foreign, "{name}");
            foreign.extend(is_foreign.then_some(name));
        }
        let topics = world.topics().await;
        assert!((1..60).contains(&foreign.len()), "{foreign:?}");
        assert!(foreign.iter().all(|it| topics.contains(it)));
    });
}

#[test]
fn a_failed_statement_deletes_only_its_own_empty_topics() {
    simulate(async |world| {
        let names = ["empty", "replaced", "written"].map(wire::Str::from);
        for name in &names {
            world.create(name, 2, &[]).await;
        }
        world.settle().await;
        let created = crate::facts::topic_ids(&world.cluster, &names).await.unwrap();
        world.delete("replaced").await;
        world.create("replaced", 2, &[]).await;
        let record = ProducerRecord { topic: "written".into(), ..Default::default() };
        let producer = Producer::new(&world.cluster, ProducerConfig::default());
        producer.send(record).await.unwrap().settled().await.unwrap();
        assert_eq!(world.server(&world.env, &[]).0.unused(created).await.unwrap(), ["empty"]);
    });
}

#[test]
fn servers_give_distinct_serial_numbers_after_those_of_loaded_rows() {
    simulate(async |world| {
        let (a, b) = (world.start("a", &[]), world.start("b", &[]));
        a.execute("CREATE TABLE t (id serial PRIMARY KEY, n int);").await;
        a.execute("INSERT INTO t VALUES (100, 0);").await;
        for server in [&a, &b, &a] {
            server.execute("INSERT INTO t (n) VALUES (1);").await;
        }
        let ids = b.rows("WITH ids AS (SELECT id FROM t) SELECT id FROM ids ORDER BY id;").await;
        // The last statement finds its producer fenced by `b` and starts over, which uses up 102.
        assert_eq!(ids, json!([[100], [101], [103], [133]]));
    });
}

//! Command topics of older releases, and queries that a server cannot plan.

use client_core::StateTopic;
use serde_json::{Value as Json, json};

use super::{Api, TIMEOUT, World, simulate};

/// As release 4bb95915 wrote them, with the functions of `cards.wat`.
const OLD_RECORDS: &str = include_str!("commands_v1.jsonl");
const CARD: &str = "INSERT INTO cards VALUES ('a', '12345');";

async fn old_topic(world: &World) -> StateTopic {
    let topic = StateTopic::new(&world.cluster, "_confluent-ksql-default__command_topic".into());
    for name in [&**topic.name(), "cards", "MASKED", "ENDINGS", "USES"] {
        world.create(name, 1, &[]).await;
    }
    for record in OLD_RECORDS.lines() {
        topic.append("\"id\"".into(), Some(record.into()), TIMEOUT).await.unwrap();
    }
    topic
}

fn start_with_functions(world: &World) -> Api {
    world.start_with("a", &[("ksql.extension.dir", "/functions")], |env| {
        let module = include_bytes!("../../../wasm/examples/cards.wat");
        env.files().create_dir_all("/functions").unwrap();
        env.files().write_atomically("/functions/cards.wat", module).unwrap();
    })
}

async fn states(api: &Api) -> Json {
    let listed = api.execute("SHOW QUERIES;").await;
    let queries = listed[0]["queries"].as_array().unwrap().iter();
    queries.map(|it| (it["id"].as_str().unwrap(), it["state"].clone())).collect()
}

#[test]
fn an_old_record_that_cannot_be_planned_costs_only_what_depends_on_it() {
    simulate(async |world| {
        old_topic(world).await;
        let api = world.start("b", &[]);
        api.execute(CARD).await;
        world.sleep(10).await;
        let expected =
            json!({"CSAS_MASKED_3": "ERROR", "CTAS_ENDINGS_4": "ERROR", "CTAS_USES_5": "RUNNING"});
        assert_eq!(states(&api).await, expected);
        assert!(api.state().await.contains("LAST_FOUR"));
        assert_eq!(api.rows("SELECT * FROM uses;").await, json!([["12345", 1]]));
        let (_, message) = api.refusal("/query", json!({"ksql": "SELECT * FROM masked;"})).await;
        assert!(message.contains("columns of MASKED are unknown"), "{message}");

        api.execute("DROP TABLE endings; CREATE OR REPLACE STREAM masked AS SELECT k, SUBSTRING(card, -4) digits FROM cards;").await;
        world.settle().await;
        assert_eq!(
            states(&api).await,
            json!({"CSAS_MASKED_3": "RUNNING", "CTAS_USES_5": "RUNNING"})
        );
        assert_eq!(api.rows("SELECT digits FROM masked;").await, json!([["2345"]]));
    });
}

#[test]
fn old_records_are_migrated_once_and_then_need_no_function() {
    simulate(async |world| {
        let topic = old_topic(world).await;
        let first = start_with_functions(world);
        first.execute(CARD).await;
        world.sleep(60).await;
        first.node.kill();

        let api = world.start("b", &[]);
        world.sleep(90).await;
        let expected = json!({"CSAS_MASKED_3": "ERROR", "CTAS_ENDINGS_4": "RUNNING", "CTAS_USES_5": "RUNNING"});
        assert_eq!(states(&api).await, expected);
        assert_eq!(api.rows("SELECT * FROM endings;").await, json!([["2345", 1]]));
        // The old records, their migrations, and a note with the topic IDs of each query.
        assert_eq!(topic.end_offsets(vec![0], false).await.unwrap()[&0], 7 + 4 + 3);
    });
}

#[test]
fn a_query_without_its_function_can_be_replaced_with_its_state_or_dropped() {
    simulate(async |world| {
        let create = |name: &str, filter: &str| {
            format!(
                "CREATE OR REPLACE TABLE {name} AS SELECT k, COUNT(*) n FROM cards WHERE {filter} GROUP BY k;"
            )
        };
        let first = start_with_functions(world);
        first.execute("CREATE STREAM cards (k STRING KEY, card STRING) WITH (KAFKA_TOPIC='cards', PARTITIONS=1, VALUE_FORMAT='JSON');").await;
        for name in ["kept", "dropped"] {
            first.execute(&create(name, "LAST_FOUR(card) = '2345'")).await;
        }
        first.execute(CARD).await;
        world.settle().await;
        first.node.kill();

        let api = world.start("b", &[]);
        world.sleep(90).await;
        assert!(api.state().await.contains("cannot be planned"));
        api.execute(&format!(
            "DROP TABLE dropped DELETE TOPIC; {} {CARD}",
            create("kept", "card LIKE '%2345'")
        ))
        .await;
        world.sleep(10).await;
        assert_eq!(api.rows("SELECT n FROM kept;").await, json!([[2]]));
        assert!(!world.topics().await.iter().any(|topic| topic.contains("DROPPED")));
    });
}

#[test]
fn a_statement_whose_effect_exceeds_a_record_is_stored_without_it() {
    simulate(async |world| {
        let columns: Vec<_> = (0..1_000).map(|n| format!("c{n:0400} INT")).collect();
        let create = format!("CREATE TABLE wide (k INT PRIMARY KEY, {}) WITH (KAFKA_TOPIC='wide', PARTITIONS=1, VALUE_FORMAT='JSON');
            CREATE TABLE copy AS SELECT * FROM wide;", columns.join(", "));
        world.start("a", &[]).execute(&create).await;
        let api = world.start("b", &[]);
        world.sleep(30).await;
        api.execute("CREATE TYPE n AS INT; INSERT INTO wide (k) VALUES (1);").await;
        world.settle().await;
        assert_eq!(api.rows("SELECT k FROM copy;").await, json!([[1]]));
    });
}

#[test]
fn an_old_join_on_json_keys_in_several_partitions_stops_until_it_is_created_again() {
    const JOIN: &str = "CREATE STREAM j AS SELECT * FROM s JOIN t ON s.k = t.k;";
    for (partitions, expected) in [(1, "RUNNING"), (2, "is joined without a repartition")] {
        simulate(async |world| {
            let topic =
                StateTopic::new(&world.cluster, "_confluent-ksql-default__command_topic".into());
            world.create(topic.name(), 1, &[]).await;
            let facts =
                json!({"partitions": partitions, "replicas": 1, "retention_ms": 604_800_000});
            let statements = [
                (
                    "s",
                    "CREATE STREAM s (k STRUCT<id INT> KEY, v INT) WITH (KAFKA_TOPIC='s', FORMAT='JSON');",
                ),
                (
                    "t",
                    "CREATE TABLE t (k STRUCT<id INT> PRIMARY KEY, w INT) WITH (KAFKA_TOPIC='t', FORMAT='JSON');",
                ),
                ("J", JOIN),
            ];
            for (at, ((name, text), old)) in
                statements.into_iter().zip(OLD_RECORDS.lines()).enumerate()
            {
                world.create(name, partitions, &[]).await;
                let mut record: Json = serde_json::from_str(old).unwrap();
                record["id"] = json!(format!("stream/{at}/create"));
                let command = &mut record["action"]["statement"];
                command["statement"] = json!(text);
                command["facts"]["topics"] = json!({"s": facts, "t": facts, "J": null});
                topic
                    .append("\"id\"".into(), Some(record.to_string().into()), TIMEOUT)
                    .await
                    .unwrap();
            }
            let api = world.start("a", &[]);
            world.sleep(20).await;
            let state = api.state().await;
            assert!(state.contains(expected), "{state}");
            api.execute(&format!("DROP STREAM j; {JOIN}")).await;
            world.sleep(20).await;
            assert_eq!(api.state().await, "RUNNING");
        });
    }
}

#[test]
fn an_old_query_fails_at_an_unreadable_record_although_its_command_has_the_former_default() {
    simulate(async |world| {
        old_topic(world).await;
        let api = world.start("b", &[]);
        world.append("cards", &[["a".to_owned(), "{oops".to_owned()]]).await;
        world.sleep(10).await;
        assert_eq!(states(&api).await["CTAS_USES_5"], "ERROR");
        api.execute("ALTER SYSTEM 'ksql.fail.on.deserialization.error'='false';").await;
        world.sleep(60).await;
        assert_eq!(states(&api).await["CTAS_USES_5"], "RUNNING");
    });
}

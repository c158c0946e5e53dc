//! Queries of topics that are encrypted at rest.

use std::sync::Arc;
use std::time::Duration;

use client_core::{Admin, Str};
use sql_binder::Dialect;
use sql_system::TemporaryTable;

use super::{VISITS, simulate};

#[test]
fn the_topics_of_a_query_are_encrypted_like_its_source() {
    simulate(async |world| {
        world.create("visits", 4, &[("encryption.key", "k")]).await;
        let api = world.start("a", &[]);
        let more = "CREATE TABLE lengths WITH (DEAD_LETTER_TOPIC='dead')
            AS SELECT seconds, COUNT(*) AS n FROM visits GROUP BY seconds;
            CREATE MATERIALIZED VIEW longest AS SELECT max(seconds) FROM visits;";
        api.execute(&format!("{VISITS} {more}")).await;
        world.settle().await;
        let mut topics = world.topics().await;
        topics.retain(|it| !it.ends_with("command_topic") && !it.ends_with("processing_log"));
        for part in ["TOTALS", "longest", "View-changelog", "dead", "changelog", "repartition"] {
            assert!(topics.iter().any(|topic| topic.ends_with(part)), "{topics:?}");
        }
        for topic in topics {
            let names = [Str::copy_from(&topic)];
            let encryption = Admin::new(&world.cluster).encryption_of(&names).await.unwrap();
            assert_eq!(encryption.map(|it| it.1).as_deref(), Some("k"), "{topic}");
        }
    });
}

#[test]
fn its_state_is_in_bounded_memory_unless_the_disk_is_allowed() {
    for (key, on_disk, state) in
        [("k", "false", "ERROR"), ("k", "true", "RUNNING"), ("", "false", "RUNNING")]
    {
        simulate(async |world| {
            world.create("visits", 4, &[("encryption.key", key)]).await;
            let settings = [
                ("ksql.query.encrypted.state.max.bytes", "1"),
                ("ksql.query.encrypted.state.on.disk", on_disk),
            ];
            let api = world.start("a", &settings);
            api.execute(&format!("{VISITS} INSERT INTO visits VALUES ('home', 2);")).await;
            world.settle().await;
            let found = api.state().await;
            assert!(found.contains(state), "{found}");
        });
    }
}

#[test]
fn no_pull_query_reads_from_memory_after_the_key_was_erased() {
    simulate(async |world| {
        world.create("visits", 4, &[("encryption.key", "k")]).await;
        let api = world.start("a", &[]);
        api.execute(&format!("{} INSERT INTO visits VALUES ('home', 2);", super::VISITS)).await;
        world.settle().await;
        let read = "SELECT total FROM totals WHERE page = 'home';";
        assert_eq!(api.rows(read).await, serde_json::json!([[2]]));
        world.broker.files().write_atomically("/keys", b"").unwrap();
        for _ in 0..3 {
            world.sleep(30).await;
            assert_eq!(api.refusal("/query", serde_json::json!({"ksql": read})).await.0, 50302);
        }
    });
}

#[test]
fn a_copy_of_a_temporary_table_is_encrypted_and_whole_although_it_was_cancelled() {
    simulate(async |world| {
        let (api, session) = world.launch("a", &[], |_| ());
        api.execute("CREATE TABLE other (id int PRIMARY KEY);").await;
        let table = TemporaryTable {
            columns: vec![("n".to_owned(), sql_scalar::Type::Int8)],
            rows: vec![vec![sql_types::Value::Bigint(7)]],
            encryption: Some(("encryption.key".to_owned(), "k".to_owned())),
            memory: budget::Reservation::default(),
        };
        let mut identity = sql_system::Session::default();
        identity.temporary.insert("mine".to_owned(), Arc::new(table));
        let parsed =
            sql_binder::parse("CREATE TABLE kept AS SELECT n FROM mine", Dialect::Postgres);
        let call = session.call(parsed.unwrap().unwrap(), identity, (0, "UTC")).await.unwrap();
        let planned = session.bind(call).await.unwrap();
        // Otherwise the whole statement takes no simulated time.
        world.sim.network().set_latency(Duration::from_millis(2)..=Duration::from_millis(2));
        let begun = async {
            while session.server.command_lock.try_lock().is_ok() {
                world.env.sleep(Duration::from_millis(1)).await;
            }
        };
        tokio::select! {
            biased;
            () = begun => {}
            done = session.execute(planned, None) => panic!("not cancelled: {:?}", done.err()),
        }
        world.sim.network().set_latency(Duration::ZERO..=Duration::ZERO);
        world.sleep(10).await;
        assert_eq!(api.rows("VALUES ((SELECT n FROM kept));").await, serde_json::json!([[7]]));
        let names = [Str::from_static("kept")];
        assert!(Admin::new(&world.cluster).encryption_of(&names).await.unwrap().is_some());
    });
}

#[test]
fn no_query_copies_encrypted_records_into_an_existing_topic_without_a_key() {
    simulate(async |world| {
        world.create("visits", 4, &[("encryption.key", "k")]).await;
        world.create("safe", 4, &[("encryption.key", "k")]).await;
        world.create("clear", 4, &[]).await;
        let api = world.start("a", &[]);
        let target = "CREATE STREAM target (page STRING KEY, seconds INT)
            WITH (KAFKA_TOPIC='clear', VALUE_FORMAT='JSON');";
        api.execute(&format!("{VISITS} {target}")).await;
        for statement in [
            "INSERT INTO target SELECT * FROM visits;",
            "CREATE STREAM copied WITH (KAFKA_TOPIC='clear') AS SELECT * FROM visits;",
            "CREATE STREAM copied WITH (DEAD_LETTER_TOPIC='clear') AS SELECT * FROM visits;",
        ] {
            let (_, text) = api.refusal("/ksql", serde_json::json!({"ksql": statement})).await;
            assert!(text.contains("topic 'clear' would store"), "{text}");
        }
        api.execute("CREATE STREAM copied WITH (KAFKA_TOPIC='safe') AS SELECT * FROM visits;")
            .await;
    });
}

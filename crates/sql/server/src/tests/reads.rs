//! Queries and subscriptions see whole commits, and one time of all their inputs.

use std::cell::Cell;
use std::sync::Arc;
use std::time::Duration;

use client_core::{
    Admin, ConfigChange, Producer, ProducerConfig, ProducerRecord, Str, TOPIC_RESOURCE,
};
use sql_scalar::Datum as _;
use sql_types::Value;

use super::{Api, TIMEOUT, World, simulate};
use crate::queries::{Pull, Rows, Subject};
use crate::session::Session;

const RAISE: &str = "UPDATE t SET n = n + 1;";

/// Starts two servers with a table of ones, a copy of that, and the copy's sum.
async fn start(world: &World, rows: usize) -> (Api, [Session; 2]) {
    let [(api, a), (_, b)] = ["a", "b"].map(|host| world.launch(host, &[], |_| ()));
    api.execute(&format!(
        "CREATE TABLE t (id int PRIMARY KEY, n int) WITH (partitions = 3, format = 'json');
         INSERT INTO t SELECT id, 1 FROM generate_series(1, {rows}) AS id;
         CREATE MATERIALIZED VIEW copied WITH (parallelism = 2, partitions = 2) AS SELECT id, n FROM t;
         CREATE MATERIALIZED VIEW summed AS SELECT sum(n) AS n FROM copied;"
    ))
    .await;
    world.sleep(40).await;
    (api, [a, b])
}

/// Sums up each of these relations, in one query.
async fn sums(session: &Session, relations: &[&str]) -> Vec<i64> {
    let parts: Vec<_> =
        relations.iter().map(|it| format!("(SELECT sum(n)::int FROM {it})")).collect();
    let mut rows =
        Box::pin(session.query(&format!("VALUES ({});", parts.join(", ")))).await.unwrap();
    let row = Box::pin(rows.next()).await.unwrap().unwrap().remove(0);
    assert_eq!(session.notices.take_warnings(), [""; 0]);
    row.values.iter().map(|it| it.int()).collect()
}

/// Returns the next change of a subscription to one number, as pairs of a difference and a value.
async fn change(rows: &mut Rows) -> Vec<[i64; 2]> {
    let (mut found, mut time) = (Vec::new(), None);
    let reading = async {
        loop {
            for row in rows.next().await.unwrap().unwrap() {
                let stamp = row.values[0].int();
                if row.values[1] == Value::Boolean(false) {
                    assert_eq!(*time.get_or_insert(stamp), stamp);
                    found.push([row.values[2].int(), row.values[3].int()]);
                } else if time.is_some() {
                    assert!(Some(stamp) > time);
                    return;
                }
            }
        }
    };
    tokio::time::timeout(TIMEOUT, Box::pin(reading)).await.unwrap();
    found
}

#[test]
fn scans_and_subscriptions_see_a_large_commit_whole() {
    simulate(async |world| {
        let (api, sessions) = start(world, 1_100).await;
        let (mut scans, mut subscriptions) = (Vec::new(), Vec::new());
        for session in &sessions {
            let snapshot = session.server.commands.snapshot();
            let id = snapshot.catalog.source("COPIED").unwrap().query_id.as_deref().unwrap();
            let plan = snapshot.catalog.pull_view(id, None, &snapshot.settings).unwrap();
            let mut pull = Pull::new(&snapshot, Subject::view(None, None), plan);
            assert_eq!(Box::pin(pull.next(session)).await.unwrap().unwrap().len(), 1_024);
            scans.push((session, pull));
        }
        for (from, copies) in
            [("t", 1), ("copied", 1), ("(SELECT n FROM t UNION ALL SELECT n FROM summed) AS u", 2)]
        {
            let text = format!("SUBSCRIBE (SELECT sum(n)::int FROM {from}) WITH (PROGRESS);");
            let mut rows = Box::pin(sessions[1].query(&text)).await.unwrap();
            assert_eq!(change(&mut rows).await, [[1, copies * 1_100]], "{from}");
            subscriptions.push((rows, copies));
        }
        api.execute(RAISE).await;
        world.settle().await;
        for (session, mut pull) in scans {
            let rest = Box::pin(pull.next(session)).await.unwrap().unwrap();
            assert_eq!(rest.iter().map(|it| it.values[1].int()).collect::<Vec<_>>(), [1; 76]);
        }
        for (mut rows, copies) in subscriptions {
            assert_eq!(change(&mut rows).await, [[-1, copies * 1_100], [1, copies * 2_200]]);
        }
    });
}

#[test]
fn a_query_sees_one_time_under_constant_writes() {
    simulate(async |world| {
        let ((api, sessions), is_done) = (start(world, 7).await, Cell::new(false));
        let writing = async {
            while !is_done.get() {
                api.execute(RAISE).await;
                world.env.sleep(Duration::from_millis(40)).await;
            }
        };
        let reading = async {
            for session in sessions.iter().cycle().take(4) {
                for relations in [&["t", "copied", "summed"][..], &["copied", "summed"], &["t"]] {
                    let all = sums(session, relations).await;
                    assert!(all.iter().all(|it| *it == all[0] && it % 7 == 0), "{all:?}");
                }
            }
            is_done.set(true);
        };
        tokio::join!(Box::pin(writing), Box::pin(reading));
    });
}

#[test]
fn a_block_keeps_its_time_and_a_query_that_joins_a_paused_view_fails() {
    simulate(async |world| {
        let (api, [session, mut block]) = start(world, 7).await;
        api.execute(
            "CREATE TABLE lone (id int PRIMARY KEY, n int); INSERT INTO lone VALUES (1, 7);",
        )
        .await;
        block.snapshot = Some(Arc::default());
        assert_eq!(sums(&block, &["t"]).await, [7]);
        api.execute(&format!("{RAISE} UPDATE lone SET n = 14;")).await;
        let all = ["t", "copied", "summed", "lone"];
        assert_eq!(sums(&session, &all).await, [14; 4]);
        assert_eq!(sums(&block, &all).await, [7; 4]);

        let snapshot = session.server.commands.snapshot();
        let id = snapshot.catalog.source("SUMMED").unwrap().query_id.as_deref().unwrap();
        api.execute(&format!("PAUSE {id};")).await;
        world.settle().await;
        api.execute(RAISE).await;
        let error =
            api.query_error("VALUES ((SELECT max(n) FROM t), (SELECT n FROM summed));").await;
        assert!(error.contains("different times: view summed is paused"), "{error}");
        assert!(error.contains("RESUME summed"), "{error}");
        assert!(api.warnings("SELECT n FROM summed;").await.contains("is paused"));
    });
}

#[test]
fn a_block_reads_any_topic_at_its_time() {
    simulate(async |world| {
        let (api, mut block) = world.launch("a", &[], |_| ());
        api.execute("CREATE TABLE t (id int PRIMARY KEY, n int); INSERT INTO t VALUES (1, 1);")
            .await;
        let producer = Producer::new(&world.cluster, ProducerConfig::default());
        let send = async |topic: &'static str| {
            let value = Some(r#"{"n": 1}"#.into());
            let record = ProducerRecord { topic: topic.into(), value, ..ProducerRecord::default() };
            producer.send(record).await.unwrap().settled().await.unwrap();
        };
        for topic in ["first", "second"] {
            world.create(topic, 1, &[]).await;
            send(topic).await;
        }
        block.snapshot = Some(Arc::default());
        assert_eq!(sums(&block, &["first"]).await, [1]);
        world.create("later", 1, &[]).await;
        for topic in ["first", "second", "later"] {
            send(topic).await;
        }
        assert_eq!(sums(&block, &["first", "second", "t"]).await, [1; 3]);
        let error = Box::pin(block.query("SELECT n FROM later;")).await.err().unwrap();
        assert_eq!(error.into_sql().code, sql_scalar::code::SERIALIZATION_FAILURE);
    });
}

#[test]
fn a_block_fails_if_compaction_may_have_removed_its_rows() {
    simulate(async |world| {
        let (api, mut block) = world.launch("a", &[], |_| ());
        api.execute("CREATE TABLE t (id int PRIMARY KEY, n int); INSERT INTO t VALUES (1, 1);")
            .await;
        let set = async |name: &'static str, value: &'static str| {
            let changes = vec![(name.into(), ConfigChange::Set(value.into()))];
            let (admin, topic) = (Admin::new(&world.cluster), Str::from_static("t"));
            admin.alter_configs(TOPIC_RESOURCE, &topic, changes).await.unwrap();
        };
        set("segment.ms", "1000").await;
        set("min.cleanable.dirty.ratio", "0").await;
        set("min.compaction.lag.ms", "0").await;
        block.snapshot = Some(Arc::default());
        assert_eq!(sums(&block, &["t"]).await, [1]);
        for _ in 0..3 {
            api.execute(RAISE).await;
            world.sleep(20).await;
        }
        let mut rows = Box::pin(block.query("VALUES ((SELECT sum(n) FROM t));")).await.unwrap();
        let Err(error) = Box::pin(rows.next()).await else { panic!("it has a result") };
        assert_eq!(error.sql.unwrap().code, "40001");

        set("min.compaction.lag.ms", "3600000").await;
        block.snapshot = Some(Arc::default());
        assert_eq!(sums(&block, &["t"]).await, [4]);
        api.execute(RAISE).await;
        world.settle().await;
        assert_eq!(sums(&block, &["t"]).await, [4]);
    });
}

#[test]
fn ctes_that_each_use_the_previous_one_twice_are_computed_once() {
    simulate(async |world| {
        let (api, session) = world.launch("a", &[], |_| ());
        api.execute(
            "CREATE TABLE t (id int PRIMARY KEY, n int); INSERT INTO t VALUES (1, 1), (2, 2);",
        )
        .await;
        let step = |at: u32| {
            format!(
                ", c{} AS (SELECT id, a.n + b.n AS n FROM c{at} a JOIN c{at} b USING (id))",
                at + 1
            )
        };
        let steps = String::from_iter((0..20).map(step));
        let all = format!("(WITH c0 AS (TABLE t){steps} TABLE c20) AS u");
        let one = format!("{all} WHERE id = 2 AND EXISTS (SELECT FROM t WHERE t.n < u.n)");
        assert_eq!(sums(&session, &[&all, &one]).await, [3 << 20, 2 << 20]);
    });
}

//! A view's topic gets only results that were true after a commit of its sources.

use std::sync::Arc;
use std::time::Duration;

use client_core::{Producer, ProducerConfig, ProducerRecord};
use parking_lot::Mutex;
use serde_json::{Value as Json, json};

use super::{World, simulate};
use crate::session::Session;
use crate::tables::{self, Pending};
use crate::tests::sample;

/// The committed values of a topic with few records.
async fn published(world: &World, topic: &str) -> Vec<Json> {
    let records = sample(&world.cluster, topic).await.unwrap().into_iter();
    records
        .map(|it| it.value.map_or(Json::Null, |it| serde_json::from_slice(&it).unwrap()))
        .collect()
}

async fn send(world: &World, topic: &'static str, id: &Json, value: Json) {
    let record = ProducerRecord {
        topic: topic.into(),
        key: Some(json!({"id": id}).to_string().into()),
        value: Some(value.to_string().into()),
        ..ProducerRecord::default()
    };
    let producer = Producer::new(&world.cluster, ProducerConfig::default());
    producer.send(record).await.unwrap().settled().await.unwrap();
}

async fn set_balance(world: &World, id: i32, balance: i32, transaction: Option<&str>) {
    let column = |name: &str, ty: &str| json!({"field": name, "type": ty});
    let part = |name: &str, only: Json| json!({"field": name, "type": "struct", "optional": true, "fields": [only]});
    let fields = [
        part("before", column("balance", "int32")),
        part("after", column("balance", "int32")),
        part("source", column("name", "string")),
        part("transaction", column("id", "string")),
        column("op", "string"),
    ];
    let transaction = transaction.map(|it| json!({"id": it}));
    let after = json!({"balance": balance});
    let payload = json!({"before": null, "after": after, "source": null, "transaction": transaction, "op": "u"});
    let event = json!({"schema": {"type": "struct", "fields": fields}, "payload": payload});
    send(world, "bank.public.accounts", &json!(id), event).await;
}

async fn mark(world: &World, status: &str, id: &str, count: Option<i32>) {
    let tables = count.map(|it| json!([{"data_collection": "public.accounts", "event_count": it}]));
    let value = json!({"status": status, "id": id, "data_collections": tables});
    send(world, "bank.transaction", &json!(id), value).await;
}

#[test]
fn a_captured_transaction_is_applied_whole_and_a_wait_for_it_is_reported() {
    simulate(async |world| {
        let api = world.start("a", &[]);
        world.create("bank.public.accounts", 2, &[]).await;
        for id in [1, 2] {
            set_balance(world, id, 50, None).await;
        }
        api.execute(
            "CREATE MATERIALIZED VIEW total AS
               SELECT sum(balance)::int AS total, max(balance) AS most FROM bank.public.accounts;
             REFRESH MATERIALIZED VIEW total;",
        )
        .await;
        world.settle().await;
        world.create("bank.transaction", 1, &[]).await;
        mark(world, "BEGIN", "7:100", None).await;
        set_balance(world, 1, 20, Some("7:108")).await;
        world.sleep(10).await;
        assert!(api.warnings("SELECT * FROM total;").await.contains("the END record"));
        mark(world, "END", "7:124", Some(2)).await;
        world.settle().await;
        set_balance(world, 2, 80, Some("7:116")).await;
        world.settle().await;
        assert_eq!(
            published(world, "total").await,
            [50, 80].map(|most| json!({"total": 100, "most": most}))
        );
    });
}

#[test]
fn views_agree_with_each_other_and_with_their_table_through_a_crash() {
    simulate(async |world| {
        let (a, b) = (world.start("a", &[]), world.start("b", &[]));
        a.execute(
            "CREATE TABLE t (id int PRIMARY KEY) WITH (partitions = 3, format = 'json');
             CREATE MATERIALIZED VIEW n AS SELECT count(*) AS c FROM t;
             CREATE MATERIALIZED VIEW parts WITH (parallelism = 2) AS
               SELECT id % 3 AS part, count(*) AS c FROM t GROUP BY id % 3;
             CREATE MATERIALIZED VIEW agreed AS SELECT c % 2 AS odd,
               c - (SELECT count(*) FROM t) AS base,
               (c - (SELECT coalesce(sum(c), 0) FROM parts))::int AS other FROM n;",
        )
        .await;
        world.sleep(20).await;
        for id in 1..=12 {
            a.execute(&format!("INSERT INTO t VALUES ({id}), (-{id});")).await;
            world.env.sleep(Duration::from_millis(13 * id)).await;
            if id == 8 {
                b.node.kill();
            }
        }
        world.sleep(90).await;
        a.execute("REFRESH MATERIALIZED VIEW agreed;").await;
        assert_eq!(a.rows("SELECT * FROM n;").await, json!([[24]]));
        let all = published(world, "agreed").await;
        let [only] = &all[..] else { panic!("{all:?}") };
        assert!(["odd", "base", "other"].iter().all(|it| only[*it] == 0), "{only}");
    });
}

#[test]
fn a_block_on_two_tables_is_applied_whole_and_soon_while_another_view_is_paused() {
    simulate(async |world| {
        let api = world.start("a", &[]);
        let created = api
            .execute(
                "CREATE TABLE debits (id int PRIMARY KEY) WITH (format = 'json');
                 CREATE TABLE credits (id int PRIMARY KEY) WITH (partitions = 3, format = 'json');
                 CREATE MATERIALIZED VIEW idle AS SELECT count(*) AS n FROM debits;
                 CREATE MATERIALIZED VIEW books AS
                   SELECT (SELECT count(*) FROM debits) AS d, (SELECT count(*) FROM credits) AS c;
                 REFRESH MATERIALIZED VIEW books;",
            )
            .await;
        let idle = created[2]["commandStatus"]["queryId"].as_str().unwrap();
        api.execute(&format!("PAUSE {idle};")).await;
        let server = world.server(&world.env, &[]).0;
        let mut session = Session::new(&server, Arc::clone(&server.own));
        session.dialect = sql_binder::Dialect::Postgres;
        for id in 1..=4 {
            let block = Arc::new(Mutex::new(Pending::default()));
            session.pending = Some(Arc::clone(&block));
            for table in ["debits", "credits"] {
                let insert = format!("INSERT INTO {table} VALUES ({id})");
                Box::pin(session.execute_in_dialect(&insert)).await.unwrap();
            }
            let pending = std::mem::take(&mut *block.lock());
            Box::pin(tables::commit(&session, pending)).await.unwrap();
            world.env.sleep(Duration::from_millis(200)).await;
            let all = published(world, "books").await;
            assert!(all.iter().all(|it| it["d"] == it["c"]), "{all:?}");
            assert!(all.iter().any(|it| it["d"] == id), "{all:?}");
        }
    });
}

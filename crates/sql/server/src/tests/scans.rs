//! Ad hoc queries of topics: exact results for what they do not read, their caches, and their memory.

use budget::{Exhausted, Service};
use client_core::{Producer, ProducerConfig, ProducerRecord};
use env::{Random, SimNode};
use sorting::SharedSort as _;
use sql_types::Value;

use super::{World, simulate, simulate_seed};
use crate::error::Result;
use crate::session::Session;

/// A day before the simulation begins.
fn start_ms(world: &World) -> i64 {
    (world.env.clock().wall_ms() / 1_000 - 86_400) * 1_000
}

fn record(
    topic: &'static str,
    partition: i64,
    timestamp: i64,
    value: Option<String>,
) -> ProducerRecord {
    ProducerRecord {
        topic: topic.into(),
        partition: Some(partition as i32),
        timestamp: Some(timestamp),
        value: value.map(Into::into),
        ..ProducerRecord::default()
    }
}

async fn send(producer: &Producer, records: impl Iterator<Item = ProducerRecord>) {
    let mut deliveries = Vec::new();
    for record in records {
        deliveries.push(producer.send(record).await.unwrap());
    }
    for delivery in deliveries {
        delivery.settled().await.unwrap();
    }
}

/// Fills four partitions with ten records a second, of about 500 bytes each.
async fn fill(world: &World, topic: &'static str, count: i64) {
    world.create(topic, 4, &[]).await;
    let (producer, start) =
        (Producer::new(&world.cluster, ProducerConfig::default()), start_ms(world));
    let value = |n: i64| Some(format!(r#"{{"n":{n},"text":"{:480}"}}"#, ""));
    for first in (0..count).step_by(100) {
        send(
            &producer,
            (first..first + 100).map(|n| record(topic, n % 4, start + n * 100, value(n))),
        )
        .await;
    }
}

async fn query(session: &Session, sql: &str) -> Result<Vec<Vec<Value>>> {
    let (mut rows, mut all) = (session.query(sql).await?, Vec::new());
    while let Some(batch) = rows.next().await? {
        all.extend(batch.into_iter().map(|row| row.values));
    }
    Ok(all)
}

/// The values of a result whose columns all have integers.
pub(super) async fn numbers(session: &Session, sql: &str) -> Vec<i64> {
    let rows = Box::pin(query(session, sql)).await.unwrap_or_else(|error| panic!("{sql}: {error}"));
    let number = |value: Value| match value {
        Value::Bigint(number) => number,
        Value::Decimal(number) => number.to_string().parse().unwrap(),
        other => panic!("{sql}: {other:?}"),
    };
    rows.into_iter().flatten().map(number).collect()
}

fn between(from_ms: i64, to_ms: i64) -> String {
    let [from, to] = [from_ms, to_ms].map(|it| it / 1_000);
    format!("_timestamp >= to_timestamp({from}) AND _timestamp < to_timestamp({to})")
}

/// Writes committed and aborted records, tombstones and `null`, some far from their time or without one.
/// Returns the timestamp, the partition and the number of each row.
async fn write_disorder(world: &World, random: &Random) -> Vec<(i64, i64, i64)> {
    let config =
        ProducerConfig { transactional_id: Some("writer".into()), ..ProducerConfig::default() };
    let (producer, start) = (Producer::new(&world.cluster, config), start_ms(world));
    producer.init_transactions().await.unwrap();
    let mut rows = Vec::new();
    for round in 0..30 {
        let (is_committed, mut records) = (random.chance(3, 4), Vec::new());
        for n in round * 40..(round + 1) * 40 {
            let timestamp = match random.below(200) {
                0 => -1,
                1..=3 => start + random.below(130_000) as i64,
                _ => start + n * 100,
            };
            let (partition, kind) = (random.below(3) as i64, random.below(150));
            let value = (kind > 0)
                .then(|| if kind == 1 { "null".into() } else { format!(r#"{{"n":{n}}}"#) });
            rows.extend((is_committed && kind > 1).then_some((timestamp, partition, n)));
            records.push(record("t", partition, timestamp, value));
        }
        producer.begin_transaction().unwrap();
        send(&producer, records.into_iter()).await;
        if is_committed {
            producer.commit_transaction().await.unwrap();
        } else {
            producer.abort_transaction().await.unwrap();
        }
    }
    world.settle().await;
    rows
}

#[test]
fn counts_ranges_and_the_newest_rows_are_exact_in_any_order_of_time() {
    for seed in 0..3 {
        simulate_seed(seed, async |world| {
            let (random, (_, session)) = (Random::seeded(seed), world.launch("a", &[], |_| ()));
            world.create("t", 3, &[("retention.ms", "-1")]).await;
            let start = start_ms(world);
            let mut rows = Box::pin(write_disorder(world, &random)).await;
            assert_eq!(numbers(&session, "SELECT count(*) FROM t").await, [rows.len() as i64]);
            let sizes = (0..3).map(|at| rows.iter().filter(|it| it.1 == at).count() as i64);
            let by_partition = "SELECT count(*) FROM t GROUP BY _partition ORDER BY _partition";
            assert_eq!(numbers(&session, by_partition).await, Vec::from_iter(sizes));
            for _ in 0..6 {
                let from = start + random.below(125) as i64 * 1_000;
                let to = from + random.below(60) as i64 * 1_000;
                let within = rows.iter().filter(|it| (from..to).contains(&it.0));
                let (within, when) = (Vec::from_iter(within.map(|it| it.2)), between(from, to));
                let count =
                    numbers(&session, &format!("SELECT count(*) FROM t WHERE {when}")).await;
                assert_eq!(count, [within.len() as i64], "{when}");
                let all = format!("SELECT n FROM t WHERE {when} ORDER BY n");
                assert_eq!(numbers(&session, &all).await, within);
            }
            for (order, sign, untimed) in
                [("DESC", -1, i64::MIN), ("DESC NULLS LAST", -1, i64::MAX), ("ASC", 1, i64::MAX)]
            {
                rows.shared_sort_by_key(|it| (if it.0 < 0 { untimed } else { it.0 * sign }, it.2));
                for step in [1, 7] {
                    let first =
                        rows.iter().map(|it| it.2).filter(|n| n % step == 0).skip(2).take(10);
                    let sql = format!(
                        "SELECT n FROM t WHERE n % {step} = 0 ORDER BY _timestamp {order}, n LIMIT 10 OFFSET 2"
                    );
                    assert_eq!(numbers(&session, &sql).await, Vec::from_iter(first), "{sql}");
                }
            }
        });
    }
}

/// Returns the writes and the bytes of a host during a run of a query whose plan is kept.
pub(super) async fn traffic(
    world: &World,
    host: &SimNode,
    session: &Session,
    sql: &str,
) -> (u64, u64) {
    for _ in 0..2 {
        numbers(session, sql).await;
    }
    let before = world.sim.network().sent_by(host.address());
    numbers(session, sql).await;
    let after = world.sim.network().sent_by(host.address());
    (after.writes - before.writes, after.bytes - before.bytes)
}

#[test]
fn the_cost_follows_the_result_and_a_long_scan_is_complete_on_several_threads() {
    simulate(async |world| {
        let (api, session) = world.launch("a", &[("ksql.query.threads", "4")], |_| ());
        let start = start_ms(world);
        Box::pin(fill(world, "large", 10_000)).await;
        let range = between(start + 40_000, start + 45_000);
        // The topic has 5 MB. A result costs at most two spans of each partition, or one first fetch.
        for (sql, bytes_max) in [
            ("SELECT count(*) FROM large".to_owned(), 10_000),
            ("SELECT n FROM large ORDER BY _timestamp DESC LIMIT 10".to_owned(), 750_000),
            (format!("SELECT sum(n) FROM large WHERE {range}"), 750_000),
            (
                "SELECT n FROM large WHERE _partition = 1 AND _offset BETWEEN 100 AND 110"
                    .to_owned(),
                300_000,
            ),
        ] {
            let (_, bytes) = traffic(world, &world.broker_node, &session, &sql).await;
            assert!(bytes <= bytes_max, "{sql}: {bytes} bytes");
        }
        let few = "SELECT max(n) FROM large WHERE _partition = 0 AND _offset < 9";
        let (requests, _) = traffic(world, &api.node, &session, few).await;
        assert!(requests <= 10, "{requests} requests");
        assert_eq!(traffic(world, &api.node, &session, "SELECT 1::bigint").await.0, 0);
        let all = "SELECT count(DISTINCT n), sum(n)::bigint FROM large";
        assert_eq!(numbers(&session, all).await, [10_000, 49_995_000]);
    });
}

#[test]
fn a_kept_plan_sees_writes_new_topics_and_the_definitions_of_other_servers() {
    simulate(async |world| {
        let ((_, session), other) = (world.launch("a", &[], |_| ()), world.start("b", &[]));
        let repeated = async |sql: &str| {
            let first = numbers(&session, sql).await;
            for _ in 0..2 {
                assert_eq!(numbers(&session, sql).await, first);
            }
            first
        };
        world.create("t", 1, &[]).await;
        world.append("t", &[["k".into(), r#"{"a":1}"#.into()]]).await;
        assert_eq!(repeated("SELECT * FROM t").await, [1]);
        world.delete("t").await;
        world.create("t", 1, &[]).await;
        world.append("t", &[["k".into(), r#"{"b":2,"c":3}"#.into()]]).await;
        assert_eq!(repeated("SELECT * FROM t").await, [2, 3]);
        world.append("t", &[["k".into(), r#"{"b":4,"c":5,"d":6}"#.into()]]).await;
        assert_eq!(repeated("SELECT * FROM t WHERE b = 4").await, [4, 5, 6]);
        for column in ["b", "c"] {
            other
                .execute(&format!("CREATE OR REPLACE VIEW v AS SELECT max({column}) AS n FROM t;"))
                .await;
            assert_eq!(repeated("SELECT n FROM v").await, [if column == "b" { 4 } else { 5 }]);
        }
        let now = "SELECT extract(epoch FROM now())::bigint";
        let before = numbers(&session, now).await;
        world.sleep(2).await;
        assert_ne!(numbers(&session, now).await, before);
    });
}

#[test]
fn a_query_waits_for_memory_ends_when_it_is_stopped_and_gives_all_back() {
    simulate(async |world| {
        let (_, session) = world.launch("a", &[], |_| ());
        Box::pin(fill(world, "t", 3_000)).await;
        let pool = session.server.env.memory_pool();
        let mut rows = session.query("SELECT * FROM t").await.unwrap();
        let account = pool.accounts().into_iter().find(|it| it.name() == rows.id).unwrap();
        assert!(account.reserved() > 0);
        account.stop(Exhausted::by_guard(1, 1));
        let error = loop {
            if let Err(error) = rows.next().await.map(|it| it.expect("it has not been stopped")) {
                break error;
            }
        };
        assert_eq!((error.into_sql().code, account.reserved()), ("53200", 0));

        let mut held = pool.account(Service::Connect, "other work").reservation();
        held.resize_anyway(pool.limit());
        let sum = "SELECT sum(n)::bigint FROM t";
        assert_eq!(Box::pin(query(&session, sum)).await.unwrap_err().into_sql().code, "53200");
        assert_eq!(numbers(&session, "SELECT 1::bigint").await, [1]);
        let release = async {
            world.sleep(5).await;
            drop(held);
        };
        assert_eq!(tokio::join!(Box::pin(numbers(&session, sum)), release).0, [4_498_500]);

        // A tiny pool, of which idle work keeps a part.
        pool.set_limit(pool.reserved() + (6 << 20));
        assert_eq!(Box::pin(numbers(&session, sum)).await, [4_498_500]);
    });
}

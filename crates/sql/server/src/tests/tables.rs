//! The stores of tables, and writes that outgrow their buffers. In tests, those have 8 KiB.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use budget::Exhausted;
use client_core::Admin;
use env::Random;
use parking_lot::Mutex;
use serde_json::json;

use super::scans::{numbers, traffic};
use super::{VISITS, World, simulate, simulate_seed};
use crate::session::Session;
use crate::tables::{self, Pending};

const COLUMNS: &str = "(id bigint PRIMARY KEY, n bigint)";
const TOTALS: &str = "SELECT count(*), coalesce(sum(id * n), 0)::bigint FROM t";

async fn run(session: &Session, sql: &str) {
    let done = Box::pin(session.execute_in_dialect(sql)).await;
    done.unwrap_or_else(|error| panic!("{sql}: {error}"));
}

async fn sqlstate(session: &Session, sql: &str) -> &'static str {
    Box::pin(session.execute_in_dialect(sql)).await.unwrap_err().into_sql().code
}

async fn create(session: &Session, name: &str, partitions: u64, rows: i64) {
    let options = format!("partitions = {partitions}, format = 'json'");
    run(session, &format!("CREATE TABLE {name} {COLUMNS} WITH ({options})")).await;
    run(session, &format!("INSERT INTO {name} SELECT g, 1 FROM generate_series(1, {rows}) g"))
        .await;
}

fn launch(world: &World, host: &'static str) -> Session {
    world.launch(host, &[], |_| ()).1
}

#[test]
fn a_look_up_and_an_insert_cost_the_same_at_any_size() {
    simulate(async |world| {
        let (api, session) = world.launch("a", &[("sql.table.index.max.bytes", "1")], |_| ());
        let sent = || world.sim.network().sent_by(api.node.address()).writes;
        for (name, rows) in [("small", 10), ("large", 2_000)] {
            create(&session, name, 1, rows).await;
            let select = format!("SELECT n FROM {name} WHERE id = 7");
            let (_, bytes) = traffic(world, &world.broker_node, &session, &select).await;
            assert!(bytes < 1_000, "{name}: {bytes} bytes");
            run(&session, &format!("INSERT INTO {name} VALUES (-1, 0)")).await;
            let before = sent();
            run(&session, &format!("INSERT INTO {name} VALUES (-2, 0)")).await;
            assert!(sent() - before <= 6, "{name}: {} requests", sent() - before);
        }
    });
}

#[test]
fn the_statements_of_two_servers_agree_with_a_map() {
    for seed in 1..=2 {
        simulate_seed(seed, async |world| {
            let random = Random::seeded(seed);
            let sessions = [launch(world, "a"), launch(world, "b")];
            create(&sessions[0], "t", seed, 200).await;
            let mut model = BTreeMap::from_iter((1..=200).map(|id| (id, 1_i64)));
            let any = || &sessions[random.below(2) as usize];
            for n in 0..14 {
                let from = random.below(300) as i64;
                let to = from + if random.chance(1, 2) { 0 } else { random.below(150) as i64 };
                let statement = match random.below(4) {
                    0 => {
                        model.retain(|id, _| !(from..=to).contains(id));
                        format!("DELETE FROM t WHERE id BETWEEN {from} AND {to}")
                    }
                    1 => {
                        // Most rows take a key that another one frees.
                        let moved = model.split_off(&from);
                        model.extend(moved.into_iter().map(|(id, n)| (id + 1, n)));
                        format!("UPDATE t SET id = id + 1 WHERE id >= {from}")
                    }
                    _ => {
                        (from..=to).for_each(|id| *model.entry(id).or_default() += n);
                        format!(
                            "INSERT INTO t SELECT g, {n} FROM generate_series({from}, {to}) g \
                             ON CONFLICT (id) DO UPDATE SET n = t.n + excluded.n"
                        )
                    }
                };
                run(any(), &statement).await;
                let sum = model.iter().map(|(id, n)| id * n).sum();
                assert_eq!(numbers(any(), TOTALS).await, [model.len() as i64, sum], "{statement}");
                let found = numbers(any(), &format!("SELECT n FROM t WHERE id = {from}")).await;
                assert_eq!(found.first(), model.get(&from), "{statement}");
            }
        });
    }
}

#[test]
fn no_update_of_one_row_is_lost_with_or_without_an_older_node() {
    for has_older_node in [false, true] {
        simulate(async |world| {
            world.has_older_node.store(has_older_node, Ordering::Relaxed);
            let sessions = [launch(world, "a"), launch(world, "b")];
            create(&sessions[0], "t", 2, 1).await;
            let add = async |session: &Session, times: usize| {
                for _ in 0..times {
                    run(session, "UPDATE t SET n = n + 1 WHERE id = 1").await;
                }
            };
            // Each finds that the other has taken the table within its lease.
            for session in sessions.iter().cycle().take(4) {
                add(session, 2).await;
            }
            tokio::join!(Box::pin(add(&sessions[0], 5)), Box::pin(add(&sessions[1], 5)));
            assert_eq!(numbers(&sessions[0], "SELECT n FROM t").await, [19]);
        });
    }
}

#[test]
fn a_large_write_is_all_or_nothing_and_keeps_no_memory() {
    simulate(async |world| {
        let session = launch(world, "a");
        create(&session, "t", 3, 500).await;
        let expected = numbers(&session, TOTALS).await;
        for (statement, code) in [
            ("INSERT INTO t SELECT 1000 + g % 1500, 1 FROM generate_series(1, 1501) g", "23505"),
            ("INSERT INTO t SELECT 2000 - g, 1 FROM generate_series(1, 1500) g", "23505"),
            ("UPDATE t SET id = id + 1 WHERE id < 500", "23505"),
            ("UPDATE t SET n = 1 / (500 - id)", "22012"),
        ] {
            assert_eq!(sqlstate(&session, statement).await, code, "{statement}");
            assert_eq!(numbers(&session, TOTALS).await, expected, "{statement}");
        }
        run(&session, "CREATE TABLE copied WITH (format = 'json') AS SELECT * FROM t").await;
        assert_eq!(numbers(&session, &TOTALS.replace(" t", " copied")).await, expected);
        run(&session, "TRUNCATE t").await;
        assert_eq!(numbers(&session, TOTALS).await, [0, 0]);
        let accounts = session.server.env.memory_pool().accounts();
        assert!(accounts.iter().all(|it| it.reserved() == 0 || it.name().starts_with("table ")));
    });
}

#[test]
fn a_large_block_sees_its_rows_rolls_back_to_a_savepoint_and_notices_a_conflict() {
    simulate(async |world| {
        let (mut session, other) = (launch(world, "a"), launch(world, "b"));
        create(&session, "t", 2, 300).await;
        for has_conflict in [true, false] {
            let block = Arc::new(Mutex::new(Pending::default()));
            session.pending = Some(Arc::clone(&block));
            run(&session, "INSERT INTO t SELECT g, 0 FROM generate_series(301, 600) g").await;
            run(&session, "DELETE FROM t WHERE id > 2 AND id <= 300").await;
            let savepoint = block.lock().position();
            block.lock().set_savepoints(vec![savepoint]);
            run(&session, "UPDATE t SET n = 0").await;
            assert_eq!(numbers(&session, TOTALS).await, [302, 0]);
            assert_eq!(sqlstate(&session, "INSERT INTO t VALUES (600, 0)").await, "23505");
            block.lock().roll_back(savepoint);
            assert_eq!(numbers(&session, TOTALS).await, [302, 3]);
            run(&other, &format!("UPDATE t SET n = 1 WHERE id = {}", 2 + u8::from(has_conflict)))
                .await;
            let pending = std::mem::take(&mut *block.lock());
            let committed = Box::pin(tables::commit(&session, pending)).await;
            assert_eq!(
                committed.err().map(|it| it.into_sql().code),
                has_conflict.then_some("40001")
            );
            assert_eq!(numbers(&other, TOTALS).await[0], if has_conflict { 300 } else { 302 });
        }
    });
}

#[test]
fn a_store_follows_a_topic_that_is_trimmed_or_created_again() {
    simulate(async |world| {
        let session = launch(world, "a");
        let row = |id: i64| [id.to_string(), json!({"id": id, "n": 1}).to_string()];
        world.create("t", 1, &[("cleanup.policy", "compact,delete")]).await;
        world.append("t", &Vec::from_iter((0..300).map(row))).await;
        run(&session, &format!("CREATE TABLE t {COLUMNS} WITH (topic = 't', format = 'json')"))
            .await;
        let ids = "SELECT id FROM t WHERE id IN (5, 250, 400) ORDER BY id";
        assert_eq!(numbers(&session, ids).await, [5, 250]);
        let before = BTreeMap::from([(("t".into(), 0), 200)]);
        Admin::new(&world.cluster).delete_records(before).await.unwrap();
        assert_eq!(numbers(&session, ids).await, [250]);
        // The upkeep rewrites the store.
        world.sleep(25).await;
        run(&session, "INSERT INTO t VALUES (5, 1)").await;
        assert_eq!(numbers(&session, "SELECT count(*) FROM t").await, [101]);
        world.delete("t").await;
        world.create("t", 1, &[("cleanup.policy", "compact")]).await;
        world.append("t", &Vec::from_iter((300..700).map(row))).await;
        assert_eq!(numbers(&session, ids).await, [400]);
    });
}

#[test]
fn a_query_that_the_guard_stops_is_held_until_it_is_resumed() {
    simulate(async |world| {
        let (api, session) = world.launch("a", &[], |_| ());
        let created = api.execute(VISITS).await;
        let id = created[1]["commandStatus"]["queryId"].as_str().unwrap();
        let pool = session.server.env.memory_pool();
        let account = pool.accounts().into_iter().find(|it| it.name() == id).unwrap();
        account.stop(Exhausted::by_guard(1, 2));
        api.execute("INSERT INTO visits VALUES ('a', 1);").await;
        world.sleep(60).await;
        let state = api.state().await;
        assert!(state.starts_with("ERROR") && state.contains(&format!("RESUME {id}")), "{state}");
        assert_eq!(account.reserved(), 0);
        api.execute(&format!("RESUME {id};")).await;
        world.sleep(10).await;
        assert_eq!(api.rows("SELECT total FROM totals;").await, json!([[1]]));
    });
}

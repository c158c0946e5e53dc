//! Compares generated plans with a naive evaluator, and counts what changes cost.

mod clock;
mod cluster;
mod costs;
mod epochs;
mod failing;
mod generate;
mod indexes;
mod limits;
mod naive;
mod pieces;
mod spill;
mod watermarks;

use std::collections::BTreeMap;

use budget::Reservation;
use sql_algebra::{Query, Rel};
use sql_scalar::{Env, Result};

use self::cluster::Cluster;
use self::generate::{Log, Random};
use crate::pending::Bag;
use crate::{Batch, Change, Executor, Mode, Row, Status};

fn seeds() -> std::ops::Range<u64> {
    0..std::env::var("OTTLA_DATAFLOW_SEEDS").map_or(400, |count| count.parse().unwrap())
}

fn counted(changes: impl IntoIterator<Item = Change>) -> BTreeMap<String, i64> {
    let mut bag = Bag::default();
    changes.into_iter().for_each(|(row, weight)| bag.add(row, weight));
    bag.take().into_iter().map(|(row, weight)| (format!("{row:?}"), weight)).collect()
}

fn bag(rows: Vec<Row>) -> BTreeMap<String, i64> {
    counted(rows.into_iter().map(|row| (row, 1)))
}

fn executor(rel: &Rel, mode: Mode, bytes_max: usize) -> Executor {
    executor_in(Reservation::default(), rel, mode, bytes_max)
}

fn executor_in(memory: Reservation, rel: &Rel, mode: Mode, bytes_max: usize) -> Executor {
    let query = Query {
        rel: rel.clone(),
        names: vec![String::new(); rel.arity()],
        order: Vec::new(),
        offset: 0,
        limit: None,
    };
    Executor::new(&query, mode, Env::default(), memory, bytes_max).unwrap()
}

fn drain(executor: &mut Executor, out: &mut Vec<Change>) -> Result<()> {
    while executor.run(out)? == Status::Busy {}
    Ok(())
}

fn check(cluster: &mut Cluster, rel: &Rel, seed: u64) {
    let (expected, has_failed) = naive::evaluate(rel, &cluster.log);
    assert_eq!(bag(cluster.rows()), bag(expected), "seed {seed}\n{rel}");
    assert_eq!(cluster.failed_rows().signum(), i64::from(has_failed), "seed {seed}\n{rel}");
}

#[test]
fn views_equal_their_queries_in_any_interleaving() {
    for seed in seeds() {
        let random = Random::new(seed);
        let rel = random.rel(1 + seed % 3);
        let mut cluster =
            Cluster::new(&rel, random.pick([1, 1, 3]), random.pick([40, 1 << 20, 1 << 20]));
        for _ in 0..6 {
            cluster
                .stir(&random)
                .and_then(|()| cluster.settle())
                .unwrap_or_else(|it| panic!("seed {seed}: {it}\n{rel}"));
            check(&mut cluster, &rel, seed);
            if random.below(3) == 0 {
                cluster.restart();
            }
            random.write(&mut cluster.log);
        }
    }
}

#[test]
fn a_failover_gives_the_right_result_or_stops_the_view() {
    let (mut continued, mut stopped) = (0, 0);
    for seed in seeds() {
        let random = Random::new(seed);
        let (rel, parallelism) = (random.rel(1 + seed % 2), random.pick([1, 1, 2]));
        let (mut cluster, mut commits) =
            (Cluster::new(&rel, parallelism, random.pick([60, 1 << 20])), Vec::new());
        for _ in 0..3 {
            random.write(&mut cluster.log);
            cluster.stir(&random).unwrap();
            commits.push(cluster.commit().unwrap());
        }
        let is_even = seed % 3 == 0 || !cluster.plan.is_keyed();
        cluster.fail_over(&commits, &|| if is_even { 2 } else { random.below(3) as usize });
        if let Err(error) = cluster.stir(&random).and_then(|()| cluster.settle()) {
            let can_repair = is_even || parallelism == 1 && cluster.plan.is_idempotent();
            assert!(
                !can_repair && error.message.contains("create it again"),
                "seed {seed}: {error}"
            );
            stopped += 1;
        } else {
            check(&mut cluster, &rel, seed);
            continued += usize::from(!is_even);
        }
    }
    assert!(continued > 20 && stopped > 20, "{continued} continued, {stopped} stopped");
}

#[test]
fn ad_hoc_queries_and_subscriptions_equal_their_queries() {
    for (seed, mode) in seeds().flat_map(|seed| [(seed, Mode::Once), (seed, Mode::Changes)]) {
        let random = Random::new(seed);
        let (rel, mut log, mut out) = (random.rel(1 + seed % 3), Log::new(), Vec::new());
        let mut executor = executor(&rel, mode, usize::MAX);
        if seed % 5 == 0 {
            executor.set_slice_work(3);
        }
        for _ in 0..if mode == Mode::Once { 1 } else { 3 } {
            let (read, mut result) = (log.len(), Ok(()));
            (0..2).for_each(|_| random.write(&mut log));
            let mut inputs: Vec<_> =
                executor.inputs().iter().map(|it| it.scan.relation.id).enumerate().collect();
            inputs.sort_by_cached_key(|_| random.below(9));
            for (input, id) in inputs {
                let records = log[read..].iter().filter(|it| it.0 == id).map(|it| it.1.clone());
                if executor.inputs()[input].takes_batches() && seed % 2 == 0 {
                    let mut batch = Batch::default();
                    records.filter_map(|it| it.row).for_each(|row| batch.push(row));
                    executor.push_batch(input, batch);
                } else {
                    records.for_each(|record| executor.upsert(input, record));
                }
                executor.end(input);
                result = result.and_then(|()| drain(&mut executor, &mut out));
            }
            executor.flush();
            let (expected, has_failed) = naive::evaluate(&rel, &log);
            if let Err(error) = result.and_then(|()| drain(&mut executor, &mut out)) {
                assert!(
                    has_failed && error.code == "22012",
                    "seed {seed} {mode:?}: {error}\n{rel}"
                );
                break;
            }
            assert!(!has_failed, "seed {seed} {mode:?}\n{rel}");
            assert!(mode == Mode::Changes || out.iter().all(|(_, weight)| *weight == 1));
            assert_eq!(counted(out.clone()), bag(expected), "seed {seed} {mode:?}\n{rel}");
        }
    }
}

//! Views without epochs that have failing rows.

use sql_algebra::{Rel, Relation};
use sql_scalar::{Scalar, Type};
use sql_types::Value;

use super::cluster::{Cluster, RECORD_BYTES_MAX};
use super::generate::{Log, Random, binary, column, relation};
use super::{bag, naive, seeds};
use crate::Failing;

/// Adds a filter that fails for a row whose first and third column add up to 3.
pub(super) fn with_division(input: Rel) -> Rel {
    let divisor = binary(binary(column(0), "+", column(2)), "-", Scalar::int8(3));
    let predicate = binary(binary(Scalar::int8(9), "/", divisor), "<", Scalar::int8(99));
    Rel::Filter { input: Box::new(input), predicate }
}

fn failing(cluster: &mut Cluster) -> Failing {
    let mut total = Failing::default();
    for host in cluster.hosts.iter_mut().filter(|it| it.stage == cluster.plan.depth()) {
        let own = Failing::read(&cluster.plan, host).unwrap();
        total.rows += own.rows;
        total.is_behind |= own.is_behind;
    }
    total
}

#[test]
fn the_topic_stays_at_the_last_true_result_until_the_row_is_corrected_or_skipped() {
    let mut corrections = 0;
    for seed in seeds() {
        let random = Random::new(seed);
        let (rel, parallelism) = (with_division(random.narrow(seed % 3)), random.pick([1, 1, 3]));
        let mut cluster = Cluster::new(&rel, parallelism, random.pick([40, 1 << 20]));
        cluster.set_skipping(&rel, false);
        let mut log = Log::new();
        (0..3).for_each(|_| random.write(&mut log));
        let mut last_true = Vec::new();
        let mut had_failed = false;
        for end in 0..=log.len() {
            cluster.log = log[..end].to_vec();
            let (expected, has_failed) = naive::evaluate(&rel, &cluster.log);
            if let Err(error) = cluster.settle() {
                assert!(has_failed && error.code == "22012", "seed {seed}: {error}\n{rel}");
                break;
            }
            assert_eq!(failing(&mut cluster).rows > 0, has_failed, "seed {seed} at {end}\n{rel}");
            if !has_failed {
                last_true = expected;
                corrections += usize::from(had_failed);
            }
            // Of several writers, only those stop whose keys a failing row may concern.
            if !has_failed || parallelism == 1 {
                let expected = bag(last_true.clone());
                assert_eq!(bag(cluster.rows()), expected, "seed {seed} at {end}\n{rel}");
            }
            had_failed = has_failed;
            if random.below(4) == 0 {
                cluster.restart();
            }
        }
        // The test's hosts cannot abort the transaction of a view that has stopped.
        if had_failed && cluster.log.len() == log.len() && cluster.settle().is_ok() {
            cluster.set_skipping(&rel, true);
            cluster.settle().unwrap();
            let expected = bag(naive::evaluate(&rel, &log).0);
            assert_eq!(bag(cluster.rows()), expected, "seed {seed}\n{rel}");
            assert_eq!(failing(&mut cluster), Failing::default(), "seed {seed}");
            assert!(cluster.hosts.iter().any(|it| !it.skipped.is_empty()), "seed {seed}");
        }
    }
    assert!(corrections > 20, "{corrections}");
}

#[test]
fn a_row_that_the_topic_rejects_holds_back_all_others() {
    let types = vec![Type::Int8, Type::Text, Type::Int8];
    let rel = Rel::scan(Relation { types, ..relation(0) });
    let row = |key: i64, bytes: usize| {
        vec![Value::Bigint(key), Value::string("x".repeat(bytes)), Value::Null]
    };
    // A view that skips leaves the same state as earlier releases.
    for was_skipped in [false, true] {
        let mut cluster = Cluster::new(&rel, 1, RECORD_BYTES_MAX);
        cluster.set_skipping(&rel, was_skipped);
        for written in [row(1, 1), row(2, RECORD_BYTES_MAX)] {
            cluster.write(0, &written);
            cluster.settle().unwrap();
        }
        cluster.set_skipping(&rel, false);
        cluster.write(0, &row(1, 2));
        cluster.settle().unwrap();
        assert_eq!((cluster.rows(), failing(&mut cluster).rows), (vec![row(1, 1)], 1));
        cluster.restart();
        cluster.write(0, &row(2, 3));
        cluster.settle().unwrap();
        assert_eq!(cluster.rows(), [row(1, 2), row(2, 3)]);
        assert_eq!(failing(&mut cluster), Failing::default());
    }
}

#[test]
fn beside_an_older_node_a_view_stops_at_a_failing_row_unless_it_skips() {
    let mut stops = 0;
    for seed in seeds() {
        let random = Random::new(seed);
        let (rel, parallelism) = (with_division(random.narrow(seed % 3)), random.pick([1, 3]));
        let mut log = Log::new();
        (0..3).for_each(|_| random.write(&mut log));
        let (expected, has_failed) = naive::evaluate(&rel, &log);
        for skips in [false, true] {
            let mut cluster = Cluster::new(&rel, parallelism, 40);
            cluster.set_skipping(&rel, skips);
            cluster.hosts.iter_mut().for_each(|it| it.has_older_node = true);
            cluster.log.clone_from(&log);
            if let Err(error) = cluster.settle() {
                assert!(!skips, "seed {seed}: {error}\n{rel}");
                stops += usize::from(error.message.contains("once all nodes are upgraded"));
                continue;
            }
            assert!(skips || !has_failed, "seed {seed}\n{rel}");
            assert_eq!(bag(cluster.rows()), bag(expected.clone()), "seed {seed}\n{rel}");
        }
    }
    assert!(stops > 0);
}

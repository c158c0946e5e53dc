//! Views that commit and restart in the middle of their work.

use budget::Pool;
use sql_algebra::{JoinKind, Rel, Relation};
use sql_scalar::{Scalar, Type};
use sql_types::Value;

use super::cluster::{Cluster, RECORD_BYTES_MAX};
use super::generate::{Random, STREAM, join, relation};
use super::limits::series;
use super::{check, seeds};
use crate::keys;

#[test]
fn views_equal_their_queries_if_every_step_is_a_transaction() {
    let mut suspensions = 0;
    for seed in seeds().step_by(2) {
        let random = Random::new(seed);
        let rel = random.rel(1 + seed % 3);
        let mut cluster = Cluster::new(&rel, random.pick([1, 1, 2]), random.pick([80, 1 << 20]));
        cluster.set_pool(&Pool::new(0));
        for _ in 0..3 {
            random.write(&mut cluster.log);
            suspensions +=
                cluster.crawl(&random).unwrap_or_else(|it| panic!("seed {seed}: {it}\n{rel}"));
            check(&mut cluster, &rel, seed);
        }
        let mut stored = cluster.hosts.iter().flat_map(|host| host.store.entries.keys());
        assert!(!stored.any(|key| key.starts_with(keys::QUEUED) || **key == *keys::SUSPENDED));
    }
    assert!(suspensions > seeds().count(), "{suspensions}");
}

const CLICKS: usize = 300;
const BODY_BYTES: usize = 100_000;

/// Returns a view of the clicks of one page with its body, after that has become large.
fn enlarged(pool: &Pool) -> Cluster {
    let pages = Relation { types: vec![Type::Int8, Type::Text, Type::Int8], ..relation(0) };
    let rel = join(JoinKind::Inner, Rel::scan(relation(STREAM)), Rel::scan(pages), [1, 0]);
    let mut cluster = Cluster::new(&Rel::Join(rel).select(&[0, 4]), 1, RECORD_BYTES_MAX);
    cluster.set_pool(pool);
    let page = |body: &str| [Value::Bigint(7), Value::string(body), Value::Null];
    cluster.write(0, &page(""));
    (0..CLICKS).for_each(|it| cluster.write(STREAM, &[it as i64, 7, 0].map(Value::Bigint)));
    cluster.settle().unwrap();
    cluster.write(0, &page(&"x".repeat(BODY_BYTES)));
    cluster
}

#[test]
fn one_update_may_change_more_rows_than_the_pool_holds() {
    let mut cluster = enlarged(&Pool::new(24 << 20));
    assert!(cluster.crawl(&Random::new(1)).unwrap() > 0);
    let rows = cluster.rows();
    assert_eq!(rows.len(), CLICKS);
    assert!(rows.iter().all(|row| row[1].as_str().map(str::len) == Some(BODY_BYTES)));
    let most = cluster.hosts.iter().map(|host| host.transaction_bytes_max).max();
    assert!(most < Some(20 << 20), "{most:?}");
}

#[test]
fn beside_an_older_node_such_work_fails_with_its_cause() {
    // The copies share their memory.
    let rel = series(5_000).project(vec![Scalar::text(&"x".repeat(500_000))]);
    let mut cluster = Cluster::new(&rel, 1, RECORD_BYTES_MAX);
    cluster.set_pool(&Pool::new(24 << 20));
    cluster.hosts.iter_mut().for_each(|host| host.has_older_node = true);
    assert_eq!(cluster.settle().unwrap_err().code, "53200");
}

#[test]
fn the_copies_of_one_row_are_written_in_pieces() {
    let pairs = series(10).select(&[]).join(JoinKind::Inner, series(10).select(&[]), None);
    let mut cluster = Cluster::new(&pairs.project(vec![Scalar::int8(1)]), 1, RECORD_BYTES_MAX);
    cluster.set_pool(&Pool::new(0));
    cluster.crawl(&Random::new(1)).unwrap();
    assert_eq!(cluster.rows().len(), 100);
}

#[test]
fn a_refused_value_stops_the_task_instead_of_failing_its_row() {
    let large = sql_scalar::call("repeat", vec![Scalar::text("x"), Scalar::int4(20 << 20)]);
    let mut cluster = Cluster::new(&series(1).project(vec![large.unwrap()]), 1, RECORD_BYTES_MAX);
    cluster.set_pool(&Pool::new(24 << 20));
    assert_eq!(cluster.settle().unwrap_err().code, "53200");
    assert!(cluster.hosts.iter().all(|host| host.skipped.is_empty()));
}

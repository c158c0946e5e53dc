//! Memory, large values, lost input, and the stored format.

use sql_algebra::{JoinKind, Rel, Relation, SetCall, TopN};
use sql_scalar::{Scalar, Type};
use sql_types::Value;

use super::cluster::{Cluster, RECORD_BYTES_MAX};
use super::generate::{STREAM, ascending, call, column, join, relation};
use super::{drain, executor};
use crate::{Mode, Status, keys};

pub(super) fn series(count: i64) -> Rel {
    let call = sql_scalar::set_call("generate_series", vec![Scalar::int8(1), Scalar::int8(count)]);
    Rel::FlatMap {
        input: Box::new(Rel::unit()),
        calls: vec![SetCall::Function(call.unwrap())],
        ordinality: false,
    }
}

pub(super) fn count(rel: Rel) -> Rel {
    rel.aggregate(Vec::new(), vec![call("count", Vec::new(), false)])
}

#[test]
fn a_query_needs_memory_only_for_what_it_must_keep() {
    let run = |rel: Rel| executor(&rel, Mode::Once, 300_000).collect().map_err(|error| error.code);
    let one = |number| Ok(vec![vec![Value::Bigint(number)]]);
    assert_eq!(run(count(series(30_000))), one(30_000));
    assert_eq!(run(series(30_000).top(TopN::rows(vec![ascending(0)], 4, Some(1)))), one(5));
    assert_eq!(run(count(series(i64::MAX).top(TopN::rows(Vec::new(), 0, Some(3))))), one(3));
    assert_eq!(
        run(count(Rel::Join(join(JoinKind::Anti, series(30_000), series(9), [0, 0])))),
        one(29_991)
    );
    assert_eq!(run(count(series(300).join(JoinKind::Inner, series(300), None))), one(90_000));
    assert_eq!(run(count(series(30_000).distinct())), Err("53200"));
}

#[test]
fn endless_work_comes_in_slices() {
    for (rel, yields_rows) in [(series(i64::MAX), true), (count(series(i64::MAX)), false)] {
        let mut out = Vec::new();
        assert_eq!(executor(&rel, Mode::Once, 1 << 20).run(&mut out), Ok(Status::Busy));
        assert_eq!(!out.is_empty(), yields_rows);
    }
}

#[test]
fn a_view_leaves_out_an_endless_series() {
    let mut cluster = Cluster::new(&count(series(i64::MAX)), 1, RECORD_BYTES_MAX);
    cluster.settle().unwrap();
    assert_eq!((cluster.rows(), cluster.failed_rows()), (vec![vec![Value::Bigint(0)]], 1));
}

#[test]
fn a_huge_row_is_an_error() {
    // The copies share their memory.
    let text = Scalar::text(&"x".repeat(500_000));
    let wide = series(1).project(vec![text]).select(&[0; 600]);
    assert_eq!(
        executor(&wide, Mode::Once, usize::MAX).collect().err().map(|it| it.code),
        Some("54000")
    );
}

#[test]
fn a_batch_of_results_is_bounded_in_bytes() {
    let rel = series(1_000).project(vec![Scalar::text(&"x".repeat(100_000))]);
    let (mut executor, mut rows) = (executor(&rel, Mode::Once, usize::MAX), 0);
    while rows < 1_000 {
        let mut out = Vec::new();
        executor.run(&mut out).unwrap();
        assert!(out.len() <= 3 && executor.memory_bytes() < 1 << 20);
        rows += out.len();
    }
}

#[test]
fn what_an_operator_computes_and_keeps_is_measured_before_it_is_much() {
    let large = sql_scalar::call("repeat", vec![Scalar::text("x"), Scalar::int4(100_000)]).unwrap();
    let rel = series(1_000).aggregate(Vec::new(), vec![call("array_agg", vec![large], false)]);
    let mut executor = executor(&rel, Mode::Once, 1 << 20);
    assert_eq!(drain(&mut executor, &mut Vec::new()).unwrap_err().code, "53200");
    assert!(executor.memory_bytes() < 2 << 20, "{}", executor.memory_bytes());
}

#[test]
fn a_limit_ends_the_query_before_its_input() {
    let rel = Rel::scan(relation(STREAM)).top(TopN::rows(Vec::new(), 0, Some(1)));
    let (mut executor, mut out) = (executor(&rel, Mode::Once, 1 << 20), Vec::new());
    executor.insert(0, vec![Value::Null; 3]);
    drain(&mut executor, &mut out).unwrap();
    assert_eq!((executor.run(&mut out), out.len()), (Ok(Status::Done), 1));
}

#[test]
fn large_values_are_stored_in_pieces_or_counted_as_errors() {
    let table = || {
        Rel::scan(Relation { types: vec![Type::NUMERIC, Type::Text, Type::Int8], ..relation(0) })
    };
    let text = || vec![Scalar::column(1, Type::Text)];
    let of_text = |name| table().aggregate(Vec::new(), vec![call(name, text(), true)]);
    let row = |key: &str, text: String| {
        [Value::decimal(key.parse().unwrap()), Value::string(text), Value::Null]
    };
    for (rel, failed_rows) in [(of_text("count"), 0), (of_text("max"), 2), (table(), 2)] {
        let mut cluster = Cluster::new(&rel, 1, RECORD_BYTES_MAX);
        for key in ["1", "2"] {
            cluster.write(0, &row(key, "x".repeat(RECORD_BYTES_MAX) + key));
        }
        cluster.settle().unwrap();
        assert_eq!(cluster.failed_rows(), failed_rows);
        assert!(failed_rows > 0 || cluster.rows() == [[Value::Bigint(2)]]);
        cluster.restart();
        // Other spellings of the same keys.
        for key in ["1.0", "2.00"] {
            cluster.write(0, &row(key, String::new()));
        }
        cluster.settle().unwrap();
        assert_eq!(cluster.failed_rows(), 0);
        for host in &cluster.hosts {
            let sizes = host.store.entries.iter().map(|(key, value)| 80 + key.len() + value.len());
            assert!(sizes.sum::<usize>() < 2_000);
        }
    }
}

#[test]
fn lost_input_or_state_stops_the_view() {
    for reason in ["an input has lost records", "its changelog ends before"] {
        let mut cluster = Cluster::new(&count(Rel::scan(relation(STREAM))), 1, RECORD_BYTES_MAX);
        let empty = cluster.commit().unwrap();
        cluster.write(STREAM, &[1, 2, 3].map(Value::Bigint));
        cluster.settle().unwrap();
        let mut commits = [empty, cluster.commit().unwrap()];
        if reason.contains("input") {
            cluster.log[0].1.time_ms += 1;
        } else {
            commits.reverse();
        }
        cluster.fail_over(&commits, &|| 1);
        assert!(cluster.settle().unwrap_err().message.contains(reason));
    }
}

/// If the fingerprint or the bytes change, existing views stop or misread their state.
#[test]
fn plans_and_stored_bytes_do_not_change() {
    let joined = Rel::Join(join(
        JoinKind::Left,
        Rel::scan(relation(STREAM)),
        Rel::scan(relation(0)),
        [1, 0],
    ));
    let rel = joined
        .aggregate(vec![column(4)], vec![call("max", vec![column(2)], false)])
        .top(TopN::rows(vec![ascending(1)], 0, Some(3)));
    let mut cluster = Cluster::new(&rel, 1, RECORD_BYTES_MAX);
    for id in [0, STREAM] {
        cluster.write(id, &[1, 1, 3].map(Value::Bigint));
    }
    cluster.settle().unwrap();
    let last = cluster.hosts.pop().unwrap();
    let bytes =
        keys::hex(keys::digest(format!("{:?}{:?}", last.store.entries, last.batches).as_bytes()));
    let text =
        format!("{}\n{} {bytes}\n", cluster.plan.explain().join("\n"), cluster.plan.fingerprint());
    assert_eq!(text, include_str!("stored.txt"), "\n{text}");
}

//! What a change costs in store accesses, state and records.

use sql_algebra::{Frame, FrameBound, JoinKind, Ranking, Rel, TopN, WindowCall, WindowFunction};
use sql_scalar::{Scalar, Type};
use sql_types::Value;

use super::cluster::{Cluster, RECORD_BYTES_MAX};
use super::generate::{STREAM, ascending, binary, call, column, join, relation};

fn scan(id: u64) -> Rel {
    Rel::scan(relation(id))
}

fn write(cluster: &mut Cluster, id: u64, row: &[i64]) {
    cluster.write(id, &row.iter().copied().map(Value::Bigint).collect::<Vec<_>>());
}

/// In every relation, `b` is 0 and `c` is ten times `a`.
fn filled(rel: &Rel, size: i64) -> Cluster {
    let mut cluster = Cluster::new(rel, 1, RECORD_BYTES_MAX);
    (0..size)
        .for_each(|key| (0..=STREAM).for_each(|id| write(&mut cluster, id, &[key, 0, key * 10])));
    cluster.settle().unwrap();
    cluster
}

fn plans(size: i64) -> Vec<Rel> {
    let top = |ranking| {
        scan(0).top(TopN { ranking, ..TopN::rows(vec![ascending(2)], 3, Some(size as u64 / 2)) })
    };
    let shift = |by| WindowCall {
        function: WindowFunction::Shift(by),
        args: vec![column(2)],
        filter: None,
        frame: Frame::default(),
        ty: Type::Int8,
    };
    let calls = ["min", "max", "count"].map(|name| call(name, vec![column(2)], true));
    vec![
        scan(0).aggregate(Vec::new(), calls.into()),
        // One session of all rows.
        Rel::Session {
            input: Box::new(scan(STREAM)),
            partition: Vec::new(),
            time: column(2),
            gap: 10,
        }
        .aggregate(vec![column(3), column(4)], vec![call("count", Vec::new(), false)]),
        top(Ranking::RowNumber),
        top(Ranking::DenseRank),
        scan(0).select(&[1]),
        Rel::Window {
            input: Box::new(scan(0)),
            partition: Vec::new(),
            order: vec![ascending(2)],
            calls: vec![shift(-1), shift(2)],
        },
        Rel::Session { input: Box::new(scan(0)), partition: Vec::new(), time: column(2), gap: 6 },
        Rel::Window {
            input: Box::new(scan(0)),
            partition: Vec::new(),
            order: vec![ascending(2)],
            calls: vec![WindowCall {
                function: WindowFunction::FirstValue,
                frame: Frame {
                    start: FrameBound::Value(binary(column(2), "-", Scalar::int8(25))),
                    end: FrameBound::Groups(0),
                },
                ..shift(0)
            }],
        },
        Rel::Join(join(JoinKind::Full, scan(0), scan(1), [2, 2])),
        Rel::Join(join(JoinKind::Semi, scan(0), scan(1), [1, 1])),
        Rel::Join(join(JoinKind::Anti, scan(0), scan(1), [1, 1])),
        Rel::TemporalJoin {
            join: join(JoinKind::Left, scan(1), Rel::versions(relation(0)), [1, 0]),
            time: binary(column(0), "*", Scalar::int8(1_000)),
        },
    ]
}

#[test]
fn the_cost_of_a_change_does_not_grow_with_the_view() {
    let [small, large] = [100, 1_500].map(|size| {
        Vec::from_iter(plans(size).iter().map(|rel| {
            let mut cluster = filled(rel, size);
            cluster.hosts.iter_mut().for_each(|host| host.accesses = 0);
            for row in [&[0][..], &[size - 1], &[20, 0, 305], &[size, 0, -5]] {
                (0..=STREAM).for_each(|id| write(&mut cluster, id, row));
                cluster.settle().unwrap();
            }
            cluster.hosts.iter().map(|host| host.accesses).sum::<usize>()
        }))
    });
    assert_eq!(small, large);
    assert!(large.iter().all(|accesses| *accesses < 200), "{large:?}");
}

#[test]
fn append_only_input_is_reduced_before_the_exchange_and_not_kept() {
    let highest =
        scan(STREAM).aggregate(vec![column(1)], vec![call("max", vec![column(2)], false)]);
    for rel in [highest, scan(STREAM).top(TopN::rows(vec![ascending(2)], 0, Some(2)))] {
        let last = filled(&rel, 2_000).hosts.pop().unwrap();
        assert!(last.batches.concat().len() < 100 && last.store.entries.len() < 10, "{rel}");
    }
}

#[test]
fn an_update_is_one_record_and_an_unchanged_row_none() {
    // The fan-out is so large that results are written before the change is complete.
    const ROWS: usize = 25_000;
    let rel = Rel::Join(join(JoinKind::Left, scan(0), scan(1), [1, 0])).select(&[0, 1, 2, 5]);
    let mut cluster = Cluster::new(&rel, 1, RECORD_BYTES_MAX);
    (0..ROWS).for_each(|key| write(&mut cluster, 0, &[key as i64, 0, 0]));
    for (row, records) in [([0, 0, 1], None), ([0, 0, 2], Some(ROWS)), ([0, 5, 2], Some(0))] {
        write(&mut cluster, 1, &row);
        cluster.settle().unwrap();
        let published = std::mem::take(&mut cluster.hosts.last_mut().unwrap().published);
        assert!(published.iter().all(|(_, is_deleted)| !is_deleted));
        assert!(records.is_none_or(|count| count == published.len()), "{}", published.len());
    }
}

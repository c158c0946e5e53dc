//! Windows and joins over two streams whose second column has a watermark.

use sql_algebra::{JoinKey, JoinKind, Rel, Relation, SetCall, SortKey, TopN, Watermark};
use sql_scalar::{Scalar, Type};
use sql_types::Value;

use super::clock::{binned, interval};
use super::epochs::Model;
use super::generate::{Log, Random, STREAM, ascending, binary, call, column, join, relation};
use super::{bag, naive, seeds};
use crate::{Output, Plan, Upsert};

const DELAY: i64 = 3;

fn events(stream: u64) -> Rel {
    Rel::scan(Relation {
        types: vec![Type::Int8, Type::TIMESTAMP, Type::Int8],
        watermark: Some(Watermark { column: 1, delay_micros: DELAY }),
        ..relation(STREAM + stream)
    })
}

fn time(index: usize) -> Scalar {
    Scalar::column(index, Type::TIMESTAMP)
}

/// The result has the same types as [`events`].
fn counts(input: Rel, window: Scalar, distinct: bool) -> Rel {
    input.aggregate(vec![column(0), window], vec![call("count", vec![column(2)], distinct)])
}

fn tumbling(input: Rel) -> Rel {
    counts(input, binned(time(1), 4), false)
}

fn plans() -> Vec<Rel> {
    let input = || Box::new(events(0));
    let calls = vec![SetCall::Hop { time: time(1), slide: 2, size: 5 }];
    let hops = Rel::FlatMap { input: input(), calls, ordinality: false };
    let sessions =
        Rel::Session { input: input(), partition: vec![column(0)], time: time(1), gap: 2 };
    let within = |kind, left| {
        let mut join = join(kind, left, events(1), [0, 0]);
        let end = binary(time(1), "+", interval(4));
        join.residual =
            Some(Scalar::and([binary(time(4), ">=", time(1)), binary(time(4), "<=", end)]));
        Rel::Join(join)
    };
    let mut windows = join(JoinKind::Left, tumbling(events(0)), tumbling(events(1)), [0, 0]);
    windows.keys.push(JoinKey { left: time(1), right: time(1), null_safe: false });
    let order = vec![SortKey { descending: true, ..ascending(2) }, ascending(0)];
    vec![
        tumbling(Rel::Union(vec![events(0), events(1)])),
        counts(tumbling(events(0)), binned(time(1), 12), true),
        counts(hops.clone(), time(3), false),
        counts(hops, time(4), true),
        counts(sessions.clone(), time(3), false),
        counts(sessions, time(4), true),
        tumbling(events(0)).top(TopN { partition: vec![time(1)], ..TopN::rows(order, 0, Some(1)) }),
        Rel::Join(windows),
        tumbling(within(JoinKind::Inner, events(0))),
        within(JoinKind::Left, events(0)),
        within(JoinKind::Anti, tumbling(events(0))),
    ]
}

fn write(log: &mut Log, stream: u64, partition: i32, row: [i64; 3]) {
    let (row, offset) = (Some(row.map(Value::Bigint).to_vec()), log.len() as i64);
    log.push((STREAM + stream, Upsert { key: Vec::new(), row, time_ms: 0, partition, offset }));
}

#[test]
fn results_lack_only_the_rows_that_are_late_in_their_own_partition() {
    let plans = plans();
    for seed in seeds().step_by(3) {
        let (random, rel) = (&Random::new(seed), &plans[seed as usize % plans.len()]);
        let is_closed = seed % 2 == 0;
        let mut model =
            Model::new(random, rel, if is_closed { Output::Closed } else { Output::of(rel) });
        model.set_short_of_memory(seed % 5 < 2);
        let (mut latest, mut late) = ([None::<i64>; 4], Vec::new());
        for index in 0..60 {
            let lane = random.below(4) as usize;
            let at = latest[lane].unwrap_or(10) + random.below(10) as i64 - 4;
            if Some(at + DELAY) < latest[lane] {
                late.push(model.log.len());
            }
            latest[lane] = latest[lane].max(Some(at));
            let row = [random.below(2) as i64, at, random.below(3) as i64];
            write(&mut model.log, lane as u64 / 2, lane as i32 % 2, row);
            if index % 15 == 14 {
                model.add_epoch();
            }
        }
        // These close all windows but their own.
        (0..4_i32).for_each(|lane| write(&mut model.log, lane as u64 / 2, lane % 2, [0, 9_999, 0]));
        model.add_epoch();
        model.run_all().unwrap_or_else(|error| panic!("seed {seed}: {error}\n{rel}"));
        late.retain(|at| rel.scans().iter().any(|it| it.relation.id == model.log[*at].0));
        assert_eq!(model.late_rows(), late.len() as i64, "seed {seed}");
        late.into_iter().for_each(|at| model.log[at].1.row = None);
        if is_closed {
            model.log.truncate(60);
            let expected = naive::evaluate(rel, &model.log).0;
            assert_eq!(bag(model.published()), bag(expected), "seed {seed}\n{rel}");
        } else {
            model.check(rel, seed);
        }
    }
}

#[test]
fn ten_times_the_input_leaves_the_same_state() {
    for rel in plans() {
        let sizes = [36, 360].map(|rows: i64| {
            let random = &Random::new(1);
            let mut model = Model::new(random, &rel, Output::Closed);
            for at in 0..rows {
                for stream in 0..2 {
                    write(&mut model.log, stream, (at % 2) as i32, [at / 6, at, at % 3]);
                }
            }
            model.add_epoch();
            model.run_all().unwrap();
            model.operator_entries()
        });
        assert!(sizes[0] > 0 && sizes[0] == sizes[1], "{sizes:?}\n{rel}");
        let text = Plan::view(&rel, Output::Closed, 1).unwrap().explain().join("\n");
        assert!(!text.contains("unbounded"), "{text}");
    }
}

#[test]
fn an_idle_partition_is_passed_and_its_next_row_is_counted_as_late() {
    for seed in 0..6 {
        let random = &Random::new(seed);
        let mut model = Model::new(random, &tumbling(events(0)), Output::Closed);
        model.period_ms = 3_000;
        let mut epoch = |partition: i32, times: &[i64]| {
            times.iter().for_each(|at| write(&mut model.log, 0, partition, [0, *at, 0]));
            model.add_epoch();
            model.run_all().unwrap();
            (model.published().len(), model.late_rows(), model.due_ms().is_some())
        };
        assert_eq!(epoch(0, &[1, 20]), (0, 0, true));
        assert_eq!(epoch(0, &[]), (0, 0, true));
        assert_eq!(epoch(0, &[]), (1, 0, false));
        assert_eq!(epoch(1, &[2, 2]), (1, 2, false));
    }
}

#[test]
fn a_stray_row_in_the_future_closes_no_window_and_makes_no_row_late() {
    let far = 2 * 86_400_000_000;
    for times in [[1, far, 2, 20], [far, 1, 2, 20]] {
        let random = &Random::new(1);
        let mut model = Model::new(random, &tumbling(events(0)), Output::Closed);
        for (row, at) in (0..).zip(times) {
            (0..2).for_each(|partition| write(&mut model.log, 0, partition, [0, at, row]));
        }
        model.add_epoch();
        model.run_all().unwrap();
        let windows = model.published();
        let rows: i64 = windows.iter().map(|it| sql_scalar::Datum::int(&it[2])).sum();
        assert_eq!([windows.len() as i64, rows / 2], [1, 2], "{times:?}");
        assert_eq!(model.late_rows(), 0, "{times:?}");
        assert!(model.has_logged("has not moved the watermark"), "{times:?}");
    }
}

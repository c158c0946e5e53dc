//! Generated plans with comparisons to `now()`, under a moving clock.

use sql_algebra::Rel;
use sql_scalar::{Env, Kind, Scalar, Type, Volatility};
use sql_types::Value;

use super::cluster::{Cluster, RECORD_BYTES_MAX};
use super::epochs::Model;
use super::generate::{Log, Random, STREAM, binary, call, column, relation};
use super::{bag, counted, drain, executor, naive, seeds};
use crate::{Mode, Moment, Output};

pub(super) fn interval(micros: i64) -> Scalar {
    let parts = [Value::Integer(0), Value::Integer(0), Value::Bigint(micros)];
    Scalar::constant(Value::Struct(parts.into()), Type::Interval)
}

pub(super) fn binned(time: Scalar, micros: i64) -> Scalar {
    let origin = Scalar::constant(Value::Bigint(0), time.ty.clone());
    sql_scalar::call("date_bin", vec![interval(micros), time, origin]).unwrap()
}

/// Returns the plan as an ad hoc query runs it at a time.
pub(super) fn frozen(rel: &Rel, now_ms: i64) -> Rel {
    let mut rel = rel.clone();
    rel.fold(&Env::new(now_ms * 1_000, 0), Volatility::Stable);
    rel
}

fn now() -> Scalar {
    sql_scalar::call("now", Vec::new()).unwrap()
}

/// Reads a column as a timestamp in units of some microseconds.
fn time(index: usize, unit: i64) -> Scalar {
    let micros = binary(column(index), "*", Scalar::int8(unit));
    Scalar { ty: Type::TIMESTAMPTZ, kind: Kind::Cast(Box::new(micros)) }
}

fn condition(random: &Random) -> Scalar {
    let comparison = || {
        let time = time(random.below(3) as usize, random.pick([1_000, 1_500]));
        let symbol = random.pick(["<", "<=", ">", ">=", "=", "<>"]);
        match random.below(8) {
            0 => binary(binned(now(), 2_000), symbol, time),
            1 => binary(binary(now(), "-", time), symbol, interval(2_000)),
            _ => binary(time, symbol, binary(now(), "-", interval(random.pick([0, 2_000])))),
        }
    };
    match random.below(4) {
        0 => Scalar::and([comparison(), comparison()]),
        1 => Scalar::or([comparison(), comparison()]),
        _ => comparison(),
    }
}

fn add_conditions(rel: &mut Rel, random: &Random) {
    rel.inputs_mut().into_iter().for_each(|input| add_conditions(input, random));
    if let Rel::Aggregate { calls, .. } = rel
        && let Some(call) = calls.first_mut()
        && random.below(3) == 0
    {
        call.filter = Some(condition(random));
    }
    if rel.types() == [Type::Int8, Type::Int8, Type::Int8] && random.below(2) == 0 {
        *rel = rel.clone().filter(condition(random));
    }
}

fn cases() -> impl Iterator<Item = (u64, Random, Rel)> {
    seeds().step_by(5).map(|seed| {
        let random = Random::new(seed);
        let mut rel = random.rel(1 + seed % 2);
        add_conditions(&mut rel, &random);
        (seed, random, rel)
    })
}

fn set_clock(cluster: &mut Cluster, now_ms: i64) {
    cluster.hosts.iter_mut().for_each(|host| host.now_ms = now_ms);
}

#[test]
fn a_view_equals_its_query_at_each_time() {
    for (seed, random, rel) in cases() {
        let mut cluster = Cluster::new(&rel, random.pick([1, 3]), RECORD_BYTES_MAX);
        for now_ms in [1, 2, 3, 5, 8, 20] {
            if random.below(3) == 0 {
                cluster.restart();
            }
            if random.below(3) > 0 {
                random.write(&mut cluster.log);
            }
            set_clock(&mut cluster, now_ms);
            cluster.stir(&random).and_then(|()| cluster.settle()).unwrap();
            super::check(&mut cluster, &frozen(&rel, now_ms), seed);
        }
    }
}

#[test]
fn now_is_the_time_of_the_epoch_in_every_task() {
    for (seed, random, rel) in cases() {
        let mut model = Model::new(&random, &rel, Output::of(&rel));
        model.set_short_of_memory(seed % 2 == 0);
        for _ in 0..6 {
            random.write(&mut model.log);
            model.add_epoch();
        }
        model.run_all().unwrap_or_else(|error| panic!("seed {seed}: {error}\n{rel}"));
        model.check(&rel, seed);
    }
}

#[test]
fn a_subscription_equals_its_query_at_each_time() {
    for (seed, random, rel) in cases() {
        let mut executor = executor(&rel, Mode::Changes, usize::MAX);
        let (mut log, mut out) = (Log::new(), Vec::new());
        for now_ms in [1, 2, 4, 7, 20] {
            let read = log.len();
            random.write(&mut log);
            for (id, record) in &log[read..] {
                let input = executor.inputs().iter().position(|it| it.scan.relation.id == *id);
                input.into_iter().for_each(|input| executor.upsert(input, record.clone()));
            }
            executor.set_time(Moment { now_ms, complete_ms: None, partitions: Vec::new() });
            executor.flush();
            let (expected, has_failed) = naive::evaluate(&frozen(&rel, now_ms), &log);
            assert_eq!(drain(&mut executor, &mut out).is_err(), has_failed, "seed {seed}\n{rel}");
            if has_failed {
                break;
            }
            assert_eq!(counted(out.clone()), bag(expected), "seed {seed} at {now_ms}\n{rel}");
        }
    }
}

#[test]
fn expired_rows_leave_the_state_and_nothing_runs_before_they_are_due() {
    let recent = Rel::scan(relation(STREAM)).filter(binary(time(0, 1_000), ">", now()));
    let rel = recent.aggregate(Vec::new(), vec![call("max", vec![column(0)], false)]);
    let mut cluster = Cluster::new(&rel, 1, RECORD_BYTES_MAX);
    let cost_at = |cluster: &mut Cluster, now_ms: i64| {
        set_clock(cluster, now_ms);
        cluster.settle().unwrap();
        let host = cluster.hosts.last().unwrap();
        (host.store.entries.len(), host.accesses)
    };
    let empty = cost_at(&mut cluster, 1);
    (100..200).for_each(|ms| cluster.write(STREAM, &[ms, 0, 0].map(Value::Bigint)));
    let full = cost_at(&mut cluster, 2);
    assert!(full.0 >= empty.0 + 100);
    assert_eq!(cost_at(&mut cluster, 99), full);
    let expired = cost_at(&mut cluster, 199);
    assert_eq!(expired.0, empty.0);
    assert_eq!(cost_at(&mut cluster, 9_999), expired);
}

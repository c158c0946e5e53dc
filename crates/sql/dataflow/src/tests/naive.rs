//! Evaluates a plan from its definition, with nested loops.

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};

use sql_algebra::{
    AggregateCall, FrameBound, Join, JoinKind, Ranking, Rel, Scan, SetCall, SortKey, WindowCall,
    WindowFunction,
};
use sql_scalar::{Datum, Env, Scalar};
use sql_types::Value;

use super::generate::Log;
use crate::Row;

/// Also returns whether a row was left out because of an error.
pub(super) fn evaluate(rel: &Rel, log: &Log) -> (Vec<Row>, bool) {
    let naive = Naive { log, env: Env::default(), has_failed: Cell::new(false) };
    (naive.rows(rel), naive.has_failed.get())
}

struct Naive<'a> {
    log: &'a Log,
    env: Env,
    has_failed: Cell<bool>,
}

fn with(row: &[Value], more: impl IntoIterator<Item = Value>) -> Row {
    row.iter().cloned().chain(more).collect()
}

/// A row with its row number, rank and dense rank.
type Ranked = (Row, [i64; 3]);

impl Naive<'_> {
    fn value(&self, scalar: &Scalar, row: &[Value]) -> Value {
        scalar.eval(row, &self.env).unwrap()
    }

    fn values(&self, scalars: &[Scalar], row: &[Value]) -> Row {
        scalars.iter().map(|scalar| self.value(scalar, row)).collect()
    }

    fn passes(&self, test: Option<&Scalar>, row: &[Value]) -> bool {
        test.is_none_or(|it| {
            it.test(row, &self.env).map_err(|_| self.has_failed.set(true)) == Ok(true)
        })
    }

    fn groups(&self, input: &Rel, by: &[Scalar]) -> Vec<Vec<Row>> {
        let mut groups = BTreeMap::<_, Vec<_>>::new();
        for row in self.rows(input) {
            groups.entry(format!("{:?}", self.values(by, &row))).or_default().push(row);
        }
        groups.into_values().collect()
    }

    fn ranked(&self, mut rows: Vec<Row>, order: &[SortKey]) -> Vec<Ranked> {
        let key = |row: &Row| {
            Vec::from_iter(order.iter().map(|it| match self.value(&it.value, row) {
                Value::Null => {
                    if it.nulls_first {
                        i64::MIN
                    } else {
                        i64::MAX
                    }
                }
                value => {
                    if it.descending {
                        -value.int()
                    } else {
                        value.int()
                    }
                }
            }))
        };
        rows.sort_by_cached_key(key);
        let keys: Vec<_> = rows.iter().map(key).collect();
        let distinct = BTreeSet::from_iter(keys.clone());
        let ranks = |at: usize| {
            [
                at,
                keys.partition_point(|it| *it < keys[at]),
                distinct.range(..keys[at].clone()).count(),
            ]
        };
        rows.into_iter()
            .enumerate()
            .map(|(at, row)| (row, ranks(at).map(|it| it as i64 + 1)))
            .collect()
    }

    fn rows(&self, rel: &Rel) -> Vec<Row> {
        let mut out = Vec::new();
        match rel {
            Rel::Scan(scan) => out = self.scan(scan),
            Rel::Values { rows, .. } => out.extend(rows.iter().map(|it| self.values(it, &[]))),
            Rel::Filter { input, predicate } => out
                .extend(self.rows(input).into_iter().filter(|it| self.passes(Some(predicate), it))),
            Rel::Project { input, columns } => {
                out.extend(self.rows(input).iter().map(|it| self.values(columns, it)))
            }
            Rel::Union(inputs) => out.extend(inputs.iter().flat_map(|it| self.rows(it))),
            Rel::FlatMap { input, calls, .. } => {
                let [SetCall::Hop { time, slide, size }] = &calls[..] else { unreachable!() };
                for row in self.rows(input) {
                    let Value::Bigint(time) = self.value(time, &row) else { continue };
                    let starts = (time - size + 1..=time).filter(|start| start % slide == 0);
                    out.extend(starts.map(|it| with(&row, [it, it + size].map(Value::Bigint))));
                }
            }
            Rel::Join(join) => out = self.join(join),
            Rel::TemporalJoin { join, time } => {
                out.extend(self.rows(&join.left).iter().filter_map(|it| self.as_of(join, time, it)))
            }
            Rel::Aggregate { input, group, calls } => {
                for rows in if group.is_empty() {
                    vec![self.rows(input)]
                } else {
                    self.groups(input, group)
                } {
                    let key = self.values(group, rows.first().map_or(&[], |row| row));
                    out.push(with(&key, calls.iter().map(|it| self.aggregate(it, rows.clone()))));
                }
            }
            Rel::TopN { input, top } => {
                let kept = top.offset + 1..=top.limit.map_or(u64::MAX, |it| it + top.offset);
                for (row, ranks) in self
                    .groups(input, &top.partition)
                    .into_iter()
                    .flat_map(|it| self.ranked(it, &top.order))
                {
                    let rank = ranks[top.ranking as usize];
                    let row = with(&row, top.with_rank.then_some(Value::Bigint(rank)));
                    out.extend(kept.contains(&(rank as u64)).then_some(row));
                }
            }
            Rel::Window { input, partition, order, calls } => {
                for rows in self.groups(input, partition) {
                    let rows = self.ranked(rows, order);
                    for (row, ranks) in &rows {
                        out.push(with(row, calls.iter().map(|it| self.window(it, &rows, *ranks))));
                    }
                }
            }
            Rel::Session { input, partition, time, gap } => out.extend(
                self.groups(input, partition)
                    .into_iter()
                    .flat_map(|it| self.sessions(it, time, *gap)),
            ),
            Rel::Apply { .. } | Rel::With { .. } | Rel::Shared { .. } => unreachable!(),
        }
        out
    }

    fn scan(&self, scan: &Scan) -> Vec<Row> {
        let mut records: Vec<_> =
            self.log.iter().filter(|it| it.0 == scan.relation.id).map(|it| &it.1).collect();
        if !scan.relation.append_only {
            let last: BTreeMap<_, _> =
                records.iter().map(|it| ((it.key[0].int(), it.partition), *it)).collect();
            records = last.into_values().collect();
            records.sort_by_key(|it| (it.key[0].int(), -it.time_ms, -it.partition));
            records.dedup_by_key(|it| it.key[0].int());
        }
        records.into_iter().filter_map(|record| record.row.clone()).collect()
    }

    fn join(&self, join: &Join) -> Vec<Row> {
        let (right, nulls, mut out) = (self.rows(&join.right), vec![Value::Null; 3], Vec::new());
        let mut unmatched = BTreeSet::from_iter(0..right.len());
        for left in self.rows(&join.left) {
            let mut pairs = Vec::new();
            for (index, right) in right.iter().enumerate() {
                let is_equal = join.keys.iter().all(|key| {
                    let value = self.value(&key.left, &left);
                    value == self.value(&key.right, right) && (key.null_safe || !value.is_null())
                });
                if is_equal && self.passes(join.residual.as_ref(), &with(&left, right.clone())) {
                    pairs.push(with(&left, right.clone()));
                    unmatched.remove(&index);
                }
            }
            match (join.kind, pairs.is_empty()) {
                (JoinKind::Semi, false) | (JoinKind::Anti, true) => out.push(left),
                (JoinKind::Semi | JoinKind::Anti, _) => {}
                (JoinKind::Left | JoinKind::Full, true) => out.push(with(&left, nulls.clone())),
                _ => out.extend(pairs),
            }
        }
        if matches!(join.kind, JoinKind::Right | JoinKind::Full) {
            out.extend(unmatched.into_iter().map(|index| with(&nulls, right[index].clone())));
        }
        out
    }

    fn as_of(&self, join: &Join, time: &Scalar, left: &[Value]) -> Option<Row> {
        let (key, time) = (self.value(&join.keys[0].left, left), self.value(time, left));
        let versions = self.log.iter().filter(|(id, it)| {
            *id == 0 && it.key[0] == key && !time.is_null() && it.time_ms * 1_000 <= time.int()
        });
        let pair = versions
            .max_by_key(|it| it.1.time_ms)
            .and_then(|it| Some(with(left, it.1.row.clone()?)));
        let alone = (join.kind == JoinKind::Left).then(|| with(left, vec![Value::Null; 3]));
        pair.filter(|pair| self.passes(join.residual.as_ref(), pair)).or(alone)
    }

    fn aggregate(&self, call: &AggregateCall, rows: Vec<Row>) -> Value {
        let mut all = Vec::new();
        for (row, _) in self.ranked(rows, &call.order) {
            let args = self.values(&call.args, &row);
            if self.passes(call.filter.as_ref(), &row) && !(call.distinct && all.contains(&args)) {
                all.push(args);
            }
        }
        call.function.fold(&mut all.iter().map(|args| (&args[..], 1)), &self.env).unwrap()
    }

    fn window(&self, call: &WindowCall, rows: &[Ranked], own: [i64; 3]) -> Value {
        let distance = |ranks: [i64; 3], by: Ranking| ranks[by as usize] - own[by as usize];
        let beyond = |bound: &FrameBound, ranks| match bound {
            FrameBound::Rows(by) => distance(ranks, Ranking::RowNumber) - by,
            FrameBound::Groups(by) => distance(ranks, Ranking::DenseRank) - by,
            _ => 0,
        };
        let mut frame = rows.iter().filter(|it| {
            beyond(&call.frame.start, it.1) >= 0 && beyond(&call.frame.end, it.1) <= 0
        });
        let argument =
            |row: Option<&Ranked>| row.map_or(Value::Null, |it| self.value(&call.args[0], &it.0));
        match call.function.clone() {
            WindowFunction::Ranking(ranking) => Value::Bigint(own[ranking as usize]),
            WindowFunction::Shift(by) => argument(rows.iter().find(|it| it.1[0] == own[0] + by)),
            WindowFunction::NthValue(number) => argument(frame.nth(number as usize - 1)),
            WindowFunction::Aggregate(function) => {
                let WindowCall { args, filter, .. } = call.clone();
                let call =
                    AggregateCall { function, args, distinct: false, filter, order: Vec::new() };
                self.aggregate(&call, frame.map(|it| it.0.clone()).collect())
            }
            _ => unreachable!(),
        }
    }

    fn sessions(&self, mut rows: Vec<Row>, time: &Scalar, gap: i64) -> Vec<Row> {
        rows.retain(|row| !self.value(time, row).is_null());
        let (time, mut out) = (|row: &Row| self.value(time, row).int(), Vec::new());
        rows.sort_by_key(time);
        for session in rows.chunk_by(|a, b| time(b) - time(a) <= gap) {
            let bounds = [time(&session[0]), time(&session[session.len() - 1]) + gap];
            out.extend(session.iter().map(|row| with(row, bounds.map(Value::Bigint))));
        }
        out
    }
}

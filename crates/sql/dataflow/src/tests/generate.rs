//! Random plans and records. Every relation has three `bigint` columns with few values.

use sql_algebra::{
    AggregateCall, Frame, FrameBound, Join, JoinKey, JoinKind, Ranking, Rel, Relation, SetCall,
    SortKey, TopN, WindowCall, WindowFunction,
};
use sql_scalar::{CastContext, Env, Scalar, Type};
use sql_types::Value;

use crate::{Row, Upsert};

/// The records of all relations, each after the relation's id.
pub(super) type Log = Vec<(u64, Upsert)>;

pub(super) const PARTITIONS: usize = 2;
/// The relations before it are tables with their first column as the key.
pub(super) const STREAM: u64 = 2;

pub(super) fn relation(id: u64) -> Relation {
    Relation {
        id,
        name: format!("t{id}"),
        column_names: ["a", "b", "c"].map(str::to_owned).into(),
        types: vec![Type::Int8; 3],
        unique_key: (id < STREAM).then(|| vec![0]),
        append_only: id >= STREAM,
        watermark: None,
    }
}

pub(super) fn column(index: usize) -> Scalar {
    Scalar::column(index, Type::Int8)
}

pub(super) fn binary(left: Scalar, symbol: &str, right: Scalar) -> Scalar {
    sql_scalar::operator(symbol, vec![left, right]).unwrap()
}

pub(super) fn ascending(index: usize) -> SortKey {
    SortKey { value: column(index), descending: false, nulls_first: false }
}

pub(super) fn call(name: &str, args: Vec<Scalar>, distinct: bool) -> AggregateCall {
    let (function, args) = sql_scalar::aggregate(name, args).unwrap();
    AggregateCall { function, args, distinct, filter: None, order: Vec::new() }
}

pub(super) fn join(kind: JoinKind, left: Rel, right: Rel, on: [usize; 2]) -> Box<Join> {
    let keys = vec![JoinKey { left: column(on[0]), right: column(on[1]), null_safe: false }];
    Box::new(Join { kind, left, right, keys, residual: None })
}

pub(super) struct Random(Env);

impl Random {
    pub(super) fn new(seed: u64) -> Self {
        Self(Env::new(0, seed))
    }

    pub(super) fn below(&self, bound: u64) -> u64 {
        (self.0.random() >> 16) % bound
    }

    pub(super) fn pick<T, const N: usize>(&self, items: [T; N]) -> T {
        items.into_iter().nth(self.below(N as u64) as usize).unwrap()
    }

    fn flip(&self) -> bool {
        self.below(2) == 0
    }

    fn value(&self, bound: u64) -> Value {
        if self.below(8) == 0 { Value::Null } else { Value::Bigint(self.below(bound) as i64) }
    }

    /// Appends records, with any key in any partition and with times in any order.
    pub(super) fn write(&self, log: &mut Log) {
        for _ in 0..self.below(20) {
            let (id, key) = (self.below(STREAM + 1), Value::Bigint(self.below(8) as i64));
            let row: Row = vec![key.clone(), self.value(3), self.value(5)];
            let record = Upsert {
                key: vec![key],
                row: (id == STREAM || self.below(4) > 0).then_some(row),
                time_ms: self.below(6) as i64,
                partition: self.below(PARTITIONS as u64) as i32,
                offset: log.len() as i64,
            };
            log.push((id, record));
        }
    }

    fn index(&self) -> usize {
        self.below(3) as usize
    }

    fn columns(&self, most: u64) -> Vec<Scalar> {
        (0..self.below(most + 1)).map(|_| column(self.index())).collect()
    }

    fn test(&self, second: usize) -> Scalar {
        let (left, right) = (column(self.index()), column(second + self.index()));
        match self.below(8) {
            0 => binary(binary(left, "/", right), "<", Scalar::int8(2)),
            _ => binary(left, self.pick(["<=", ">=", "<>"]), right),
        }
    }

    /// A total order leaves ties only among equal rows.
    fn order(&self, is_total: bool) -> Vec<SortKey> {
        let first = self.index();
        let key = |index| SortKey {
            value: column((first + index) % 3),
            descending: self.flip(),
            nulls_first: self.flip(),
        };
        (0..if is_total { 3 } else { 1 }).map(key).collect()
    }

    fn ranking(&self) -> Ranking {
        self.pick([Ranking::RowNumber, Ranking::RowNumber, Ranking::Rank, Ranking::DenseRank])
    }

    fn call(&self) -> AggregateCall {
        let (name, index) = (self.pick(["count", "sum", "min", "max", "array_agg"]), self.index());
        AggregateCall {
            filter: (self.below(4) == 0).then(|| !column(self.index()).is_null()),
            order: Vec::from_iter((name == "array_agg").then(|| ascending(index))),
            ..call(name, vec![column(index)], self.below(3) == 0)
        }
    }

    fn window_call(&self, is_total: bool) -> WindowCall {
        let distance = || self.below(5) as i64 - 2;
        let bound = || match self.below(6) {
            0 => FrameBound::Unbounded,
            _ if is_total => FrameBound::Rows(distance()),
            _ => FrameBound::Groups(distance()),
        };
        let AggregateCall { function, args, mut filter, order, .. } = self.call();
        let (ty, function) = match self.below(5) {
            0 | 1 if is_total => (Type::Int8, WindowFunction::Shift(distance())),
            2 if is_total => (Type::Int8, WindowFunction::NthValue(2)),
            1.. if is_total || order.is_empty() => {
                (function.ty().clone(), WindowFunction::Aggregate(function))
            }
            _ => (
                Type::Int8,
                WindowFunction::Ranking(self.pick([Ranking::Rank, Ranking::DenseRank])),
            ),
        };
        filter.take_if(|_| !matches!(function, WindowFunction::Aggregate(_)));
        WindowCall { function, args, filter, frame: Frame { start: bound(), end: bound() }, ty }
    }

    /// Returns a plan with any columns.
    pub(super) fn rel(&self, depth: u64) -> Rel {
        use JoinKind::{Anti, Full, Inner, Left, Right, Semi};
        let Some(depth) = depth.checked_sub(1) else {
            return match self.below(20) {
                0 => Rel::Values { types: vec![Type::Int8], rows: vec![vec![Scalar::int8(1)]; 2] },
                _ => Rel::scan(relation(self.below(STREAM + 1))),
            };
        };
        let (input, partition) = (Box::new(self.narrow(depth)), self.columns(1));
        match self.below(16) {
            0 => input.filter(self.test(0)),
            1 => Rel::Union(vec![self.pick([self.narrow(depth), *input.clone()]), *input]),
            2..=4 => {
                let kind = self.pick([Inner, Left, Right, Full, Semi, Anti]);
                let mut join =
                    join(kind, *input, self.narrow(depth.min(1)), [self.index(), self.index()]);
                (join.keys[0].null_safe, join.residual) =
                    (self.flip(), self.flip().then(|| self.test(3)));
                join.keys.retain(|_| depth > 0 || self.below(5) > 0);
                Rel::Join(join)
            }
            5 | 6 => input.aggregate(self.columns(2), vec![self.call(), self.call()]),
            7 => input.distinct(),
            8 | 9 => {
                let (ranking, limit) = (
                    self.ranking(),
                    self.pick([None, Some(0), Some(1), Some(1), Some(2), Some(4)]),
                );
                let order = self.order(ranking == Ranking::RowNumber);
                Rel::TopN {
                    input,
                    top: TopN {
                        partition,
                        order,
                        offset: self.pick([0, 0, 2]),
                        limit,
                        ranking,
                        with_rank: self.flip(),
                    },
                }
            }
            10 | 11 => {
                let is_total = self.below(3) > 0;
                Rel::Window {
                    input,
                    partition,
                    order: self.order(is_total),
                    calls: vec![self.window_call(is_total), self.window_call(is_total)],
                }
            }
            12 | 14 => self.session(*input, partition),
            13 => {
                let calls = vec![SetCall::Hop {
                    time: column(self.index()),
                    slide: 2,
                    size: self.pick([1, 3]),
                }];
                Rel::FlatMap { input, calls, ordinality: false }
            }
            _ => {
                let mut join = join(
                    self.pick([Inner, Left]),
                    *input,
                    Rel::versions(relation(0)),
                    [self.index(), 0],
                );
                join.residual = self.flip().then(|| self.test(3));
                Rel::TemporalJoin {
                    join,
                    time: binary(column(self.index()), "*", Scalar::int8(1_000)),
                }
            }
        }
    }

    fn session(&self, input: Rel, partition: Vec<Scalar>) -> Rel {
        let group = [vec![column(self.pick([3, 4]))], partition.clone()].concat();
        let (time, gap) = (column(self.index()), self.pick([1, 2]));
        let rel = Rel::Session { input: Box::new(input), partition, time, gap };
        if self.below(3) == 0 { rel } else { rel.aggregate(group, vec![self.call()]) }
    }

    pub(super) fn narrow(&self, depth: u64) -> Rel {
        let rel = self.rel(depth);
        let (all, is_plain) = (rel.columns(), self.flip());
        let number = |index: usize| {
            let it =
                all[if is_plain { index } else { self.below(60) as usize } % all.len()].clone();
            match it.ty {
                Type::Array(_) => sql_scalar::subscript(it, Scalar::int4(2)),
                _ => sql_scalar::cast(it, &Type::Int8, CastContext::Explicit),
            }
        };
        rel.project((0..3).map(|index| number(index).unwrap()).collect())
    }
}

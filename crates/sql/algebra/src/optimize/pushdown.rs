//! Moves predicates toward the scans. They keep their order, since one may guard the next.

use sql_scalar::{Comparison, Datum, Kind, Scalar};

use super::{join, join_order};
use crate::expression::{
    can_inline, columns_of, conjuncts, extract, inlined, is_exact, is_volatile, reads_only, size,
    without_widening,
};
use crate::{ApplyKind, JoinKind, Rel, TopN, WindowCall, WindowFunction};

/// A larger predicate is not copied into the inputs of a union.
const COPIED_NODES_MAX: usize = 500;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Pushdown {
    /// Also moves predicates that can fail, as PostgreSQL does.
    LikePostgres,
    /// After decorrelation, they would reach rows that PostgreSQL never tests, so they stay.
    Cautious,
}

impl Pushdown {
    pub(super) fn run(self, rel: &mut Rel) {
        self.push(rel, Vec::new());
    }

    /// Whether the predicate may be evaluated for rows that would not have reached it.
    pub(super) fn can_move(self, predicate: &Scalar) -> bool {
        !is_volatile(predicate) && (self == Self::LikePostgres || !predicate.can_fail())
    }

    /// Makes `rel` yield only the rows that satisfy `predicates`.
    pub(super) fn push(self, rel: &mut Rel, mut predicates: Vec<Scalar>) {
        while let Rel::Filter { input, predicate } = rel {
            let mut own = conjuncts(predicate.clone());
            predicates.retain(|it| is_volatile(it) || !own.contains(it));
            own.append(&mut predicates);
            (*rel, predicates) = (input.take(), own);
        }
        predicates = predicates.into_iter().flat_map(conjuncts).collect();
        limit_ranking(rel, &mut predicates);
        join::narrow_kind(rel, &predicates);
        match rel {
            Rel::Join(join) if join.kind == JoinKind::Inner => {
                join_order::reorder(self, rel, &mut predicates);
            }
            Rel::Join(join) => {
                let [left, right] = join::distribute(self, join, &mut predicates);
                self.push(&mut join.left, left);
                self.push(&mut join.right, right);
            }
            Rel::Union(inputs) => {
                let below = extract(&mut predicates, &|it| size(it) <= COPIED_NODES_MAX);
                inputs.iter_mut().for_each(|input| self.push(input, below.clone()));
            }
            _ => {
                let mut below = self.for_first_input(rel, &mut predicates);
                for input in rel.inputs_mut() {
                    self.push(input, std::mem::take(&mut below));
                }
            }
        }
        *rel = rel.take().filter_all(predicates);
    }

    /// Removes the predicates that can be tested before the operator, and rewrites them for that.
    fn for_first_input(self, rel: &Rel, predicates: &mut Vec<Scalar>) -> Vec<Scalar> {
        let mut reading = |is_available: &dyn Fn(usize) -> bool| {
            extract(predicates, &|it| {
                self.can_move(it) && columns_of(it).into_iter().all(is_available)
            })
        };
        let width = match rel {
            Rel::Project { columns, .. } => {
                return inlined(extract(predicates, &|it| can_inline(it, columns)), columns);
            }
            Rel::Aggregate { group, .. } if !group.is_empty() => {
                let can_precede = |it: &Scalar| {
                    self.can_move(it)
                        && reads_only(it, &(0..group.len()))
                        && columns_of(it).iter().all(|&column| is_exact(&group[column].ty))
                        && can_inline(it, group)
                };
                return inlined(extract(predicates, &can_precede), group);
            }
            Rel::TopN { top: TopN { partition, .. }, .. }
            | Rel::Window { partition, .. }
            | Rel::Session { partition, .. } => {
                return reading(&|column| {
                    partition.iter().any(|it| it.as_column() == Some(column) && is_exact(&it.ty))
                });
            }
            Rel::FlatMap { input, .. }
            | Rel::Apply { input, kind: ApplyKind::Lateral | ApplyKind::LeftLateral, .. } => {
                input.arity()
            }
            Rel::Apply { input, .. } => below_subqueries(input).arity(),
            Rel::TemporalJoin { join, .. } => join.left.arity(),
            _ => return Vec::new(),
        };
        reading(&|column| column < width)
    }
}

/// No filter goes between the subqueries of one clause, which are decorrelated together.
pub(super) fn below_subqueries(mut rel: &Rel) -> &Rel {
    while let Rel::Apply {
        input,
        kind: ApplyKind::Scalar | ApplyKind::Exists | ApplyKind::Any(_),
        ..
    } = rel
    {
        rel = input;
    }
    rel
}

/// Turns a ranking function with an upper bound into a top-N.
fn limit_ranking(rel: &mut Rel, predicates: &mut Vec<Scalar>) {
    let Rel::Window { input, partition, order, calls } = rel else { return };
    let [WindowCall { function: WindowFunction::Ranking(ranking), .. }] = calls[..] else { return };
    let rank = input.arity();
    let bounds = predicates.iter().filter_map(|predicate| rank_bounds(predicate, rank));
    let (first, last) = bounds.fold((1, i64::MAX), |all, it| (all.0.max(it.0), all.1.min(it.1)));
    if last == i64::MAX {
        return;
    }
    predicates.retain(|predicate| rank_bounds(predicate, rank).is_none());
    let limit = u64::try_from(last.saturating_sub(first - 1)).unwrap_or(0);
    let rows = TopN::rows(std::mem::take(order), first.unsigned_abs() - 1, Some(limit));
    let top = TopN { partition: std::mem::take(partition), ranking, with_rank: limit != 1, ..rows };
    *rel = input.take().top(top).extend(Vec::from_iter((limit == 1).then(|| Scalar::int8(first))));
}

/// The first and the last rank that a comparison with a constant allows.
fn rank_bounds(predicate: &Scalar, rank: usize) -> Option<(i64, i64)> {
    let Kind::Compare { op, left, right } = &predicate.kind else { return None };
    let (op, _, bound) = [(*op, left, right), (op.flipped(), right, left)]
        .into_iter()
        .find(|(_, value, _)| without_widening(value).as_column() == Some(rank))?;
    let bound = bound.as_constant().filter(|it| bound.ty.is_integer() && !it.is_null())?.int();
    match op {
        Comparison::Eq | Comparison::NotDistinct => Some((bound, bound)),
        Comparison::Lt => Some((1, bound.saturating_sub(1))),
        Comparison::LtEq => Some((1, bound)),
        Comparison::Gt => Some((bound.saturating_add(1), i64::MAX)),
        Comparison::GtEq => Some((bound, i64::MAX)),
        Comparison::NotEq => None,
    }
}

//! The domain of a subquery: the distinct values of the outer columns that it reads.

use sql_scalar::{CastContext, Comparison, Error, Result, Scalar, Type, Volatility, cast};

use super::flatten::Flat;
use super::{as_outer, outer_columns, resolve};
use crate::expression::{can_inline, inlined, is_exact, reads_only, shifted};
use crate::optimize::CopyBudget;
use crate::{JoinKind, Rel};

/// The domain of a larger plan leaves out its last filters, which may be subqueries with domains.
const EXACT_OPERATORS_MAX: usize = 32;

pub(super) struct Domain<'a> {
    outer: &'a Rel,
    budget: &'a mut CopyBudget,
    /// The outer columns, in ascending order.
    columns: Vec<usize>,
    /// Those columns, then the text of each whose equal values a subquery could tell apart.
    values: Vec<Scalar>,
    /// Whether the subquery could fail for a value that no outer row has.
    can_fail: bool,
}

impl<'a> Domain<'a> {
    pub(super) fn new(outer: &'a Rel, subquery: &Rel, budget: &'a mut CopyBudget) -> Result<Self> {
        let scalars = subquery.operators().flat_map(Rel::scalars);
        let mut columns: Vec<_> = scalars.flat_map(outer_columns).collect();
        columns.sort_unstable();
        columns.dedup();
        let all = outer.columns();
        let mut values: Vec<_> = columns.iter().map(|&column| all[column].clone()).collect();
        for &column in columns.iter().filter(|&&column| !is_exact(&all[column].ty)) {
            values.push(cast(all[column].clone(), &Type::Text, CastContext::Explicit)?);
        }
        let can_fail = subquery.operators().flat_map(Rel::scalars).any(Scalar::can_fail);
        Ok(Self { outer, budget, columns, values, can_fail })
    }

    pub(super) fn width(&self) -> usize {
        self.values.len()
    }

    /// The columns of a row that starts with the domain.
    pub(super) fn prefix(&self) -> Vec<Scalar> {
        let values = self.values.iter().enumerate();
        values.map(|(index, value)| Scalar::column(index, value.ty.clone())).collect()
    }

    /// The conditions under which such a row belongs to the outer row.
    pub(super) fn matches_outer(&self) -> Vec<Scalar> {
        let pairs = self.prefix().into_iter().zip(self.values.iter().map(as_outer));
        pairs.map(|(own, outer)| Scalar::compare(Comparison::NotDistinct, own, outer)).collect()
    }

    /// The conditions under which it agrees with the domain from column `start` on.
    pub(super) fn matches_at(&self, start: usize) -> Vec<Scalar> {
        let agrees =
            |it: Scalar| Scalar::compare(Comparison::NotDistinct, it.clone(), shifted(it, start));
        self.prefix().into_iter().map(agrees).collect()
    }

    /// Makes an expression over such a row read the domain instead of the outer row.
    pub(super) fn resolve(&self, scalar: Scalar) -> Scalar {
        resolve(scalar, &|column| self.columns.partition_point(|&it| it < column))
    }

    pub(super) fn rows(&mut self) -> Result<Rel> {
        // Skipping the joins of earlier subqueries keeps the plan's size linear in their number.
        let (mut source, mut values) = (self.outer, self.values.clone());
        loop {
            let may_widen = !self.can_fail && source.operators().nth(EXACT_OPERATORS_MAX).is_some();
            source = match source {
                Rel::Filter { input, .. } if may_widen => input,
                Rel::Join(join) if may_widen && !join.kind.yields_right() => &join.left,
                Rel::Join(join)
                    if join.kind == JoinKind::Left
                        && values.iter().all(|it| reads_only(it, &(0..join.left.arity()))) =>
                {
                    &join.left
                }
                Rel::Project { input, columns }
                    if values.iter().all(|it| can_inline(it, columns)) =>
                {
                    values = inlined(values, columns);
                    input
                }
                _ => break,
            };
        }
        if source.volatility() == Volatility::Volatile {
            return Err(Error::unsupported(
                "this correlated subquery over rows from a volatile function",
            ));
        }
        Ok(self.budget.copy(source)?.aggregate(values, Vec::new()))
    }

    /// Each row of the domain, followed by each row that `flat` yields for it.
    pub(super) fn bind(&mut self, flat: Flat) -> Result<Rel> {
        let (rel, shift) = if flat.is_bound {
            (flat.rel, 0)
        } else {
            (self.rows()?.join(JoinKind::Inner, flat.rel, None), self.width())
        };
        let local = |scalar| self.resolve(shifted(scalar, shift));
        let columns = self.prefix().into_iter().chain(flat.columns.into_iter().map(local));
        Ok(rel
            .filter_all(flat.conditions.into_iter().map(local).collect())
            .project(columns.collect()))
    }

    /// The inverse of [`Self::bind`].
    pub(super) fn bound(&self, rel: Rel) -> Flat {
        let columns = rel.columns().split_off(self.width());
        Flat { rel, conditions: Vec::new(), columns, is_bound: true }
    }
}

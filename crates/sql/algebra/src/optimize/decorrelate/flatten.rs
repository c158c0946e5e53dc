//! Lifts the references to the outer row out of a subquery.

use sql_scalar::{Comparison, Error, Result, Scalar};

use super::domain::Domain;
use super::{is_correlated, is_inner, is_outer};
use crate::expression::{
    can_inline, coalesce, conjuncts, extract, inlined, is_volatile, oriented, shifted,
};
use crate::{AggregateCall, Join, JoinKind, Rel, TopN};

/// A subquery as `SELECT columns FROM rel WHERE conditions`, where `rel` is uncorrelated.
pub(super) struct Flat {
    pub(super) rel: Rel,
    pub(super) conditions: Vec<Scalar>,
    pub(super) columns: Vec<Scalar>,
    /// Whether `rel` starts with the domain, which then has to match the outer row too.
    pub(super) is_bound: bool,
}

impl Flat {
    fn of(rel: Rel) -> Self {
        Self { columns: rel.columns(), rel, conditions: Vec::new(), is_bound: false }
    }

    /// Adds conditions over `rel`. One that can fail does not overtake a correlated one.
    fn restrict(mut self, conditions: Vec<Scalar>) -> Self {
        let mut inner = Vec::new();
        for condition in conditions {
            if is_inner(&condition) && (self.conditions.is_empty() || !condition.can_fail()) {
                inner.push(condition);
            } else {
                self.conditions.push(condition);
            }
        }
        Self { rel: self.rel.filter_all(inner), ..self }
    }

    /// If the subquery selects its rows by equalities: their inner sides, and the conditions
    /// rewritten for a row that starts with those.
    fn as_lookup(&self) -> Option<(Vec<Scalar>, Vec<Scalar>)> {
        let (mut keys, mut conditions) = (Vec::new(), Vec::new());
        for condition in &self.conditions {
            if is_outer(condition) {
                conditions.push(condition.clone());
                continue;
            }
            let (inner, outer, null_safe) = oriented(condition, &is_harmless, &is_outer)?;
            let op = if null_safe { Comparison::NotDistinct } else { Comparison::Eq };
            let key = Scalar::column(keys.len(), inner.ty.clone());
            conditions.push(Scalar::compare(op, key, outer.clone()));
            keys.push(inner.clone());
        }
        (!self.is_bound && self.columns.iter().all(is_harmless)).then_some((keys, conditions))
    }
}

/// Whether the expression can be computed for rows that no outer row asks for.
fn is_harmless(scalar: &Scalar) -> bool {
    is_inner(scalar) && !scalar.can_fail()
}

pub(super) fn flatten(rel: &mut Rel, domain: &mut Domain<'_>) -> Result<Flat> {
    if !is_correlated(rel) {
        return Ok(Flat::of(rel.take()));
    }
    if rel.scalars().into_iter().any(is_volatile) {
        return Err(Error::unsupported(
            "a volatile function in this part of a correlated subquery",
        ));
    }
    match rel {
        Rel::Values { rows, .. } => {
            let mut rows: Vec<_> = rows.drain(..).map(|row| Rel::unit().project(row)).collect();
            union(&mut rows, domain)
        }
        Rel::Union(inputs) => union(inputs, domain),
        Rel::Join(join) => {
            let on = join.take_conditions();
            let sides = [flatten(&mut join.left, domain)?, flatten(&mut join.right, domain)?];
            flatten_join(join.kind, sides, on, domain)
        }
        _ => {
            let input = flatten(rel.inputs_mut()[0], domain)?;
            unary(rel.take(), input, domain)
        }
    }
}

fn union(inputs: &mut [Rel], domain: &mut Domain<'_>) -> Result<Flat> {
    let mut bound = Vec::new();
    for input in inputs {
        let flat = flatten(input, domain)?;
        bound.push(domain.bind(flat)?);
    }
    Ok(domain.bound(Rel::Union(bound)))
}

/// Puts `input` under `rel`, whose first input has been taken.
fn unary(mut rel: Rel, input: Flat, domain: &mut Domain<'_>) -> Result<Flat> {
    let can_lift = matches!(rel, Rel::Project { .. } | Rel::Filter { .. })
        && rel.scalars().into_iter().all(|scalar| can_inline(scalar, &input.columns));
    let lookup = match &mut rel {
        Rel::Project { columns, .. } if can_lift => {
            return Ok(Flat { columns: inlined(std::mem::take(columns), &input.columns), ..input });
        }
        Rel::Filter { predicate, .. } if can_lift => {
            let conditions = inlined(conjuncts(predicate.clone()), &input.columns);
            return Ok(input.restrict(conditions));
        }
        Rel::Aggregate { group, calls, .. } if group.is_empty() => {
            return total(std::mem::take(calls), input, domain);
        }
        Rel::FlatMap { .. } => None,
        _ => input.as_lookup().filter(|_| rel.scalars().into_iter().all(is_harmless)),
    };
    let Some((keys, conditions)) = lookup else {
        let input = domain.bind(input)?;
        return Ok(domain.bound(per_prefix(rel, input, domain.width(), domain)));
    };
    let width = keys.len();
    let rel = per_prefix(rel, input.rel.project([keys, input.columns].concat()), width, domain);
    Ok(Flat { columns: rel.columns().split_off(width), rel, conditions, is_bound: false })
}

/// Applies an operator separately for each value of the first `width` columns, and keeps those.
fn per_prefix(mut rel: Rel, input: Rel, width: usize, domain: &Domain<'_>) -> Rel {
    let local = |scalar: &mut Scalar| *scalar = domain.resolve(shifted(scalar.clone(), width));
    if let Rel::TemporalJoin { join, time } = &mut rel {
        let Join { keys, residual, .. } = &mut **join;
        keys.iter_mut().map(|key| &mut key.left).chain(residual).chain([time]).for_each(local);
    } else {
        rel.scalars_mut().into_iter().for_each(local);
    }
    if let Rel::Project { columns: list, .. }
    | Rel::Aggregate { group: list, .. }
    | Rel::TopN { top: TopN { partition: list, .. }, .. }
    | Rel::Window { partition: list, .. }
    | Rel::Session { partition: list, .. } = &mut rel
    {
        *list = [&input.columns()[..width], list].concat();
    }
    *rel.inputs_mut()[0] = input;
    rel
}

/// An aggregate without `GROUP BY` has a row even where its input has none.
fn total(calls: Vec<AggregateCall>, input: Flat, domain: &mut Domain<'_>) -> Result<Flat> {
    let (width, input) = (domain.width(), domain.bind(input)?);
    let groups = per_prefix(Rel::unit().aggregate(Vec::new(), calls.clone()), input, width, domain);
    let rel = domain.rows()?.join_on_all(JoinKind::Left, groups, domain.matches_at(width));
    let columns = or_empty(rel.columns().split_off(2 * width), &calls);
    Ok(Flat { columns, ..domain.bound(rel) })
}

/// Replaces the padding of a left join by the results of no rows, such as a count of 0.
pub(super) fn or_empty(results: Vec<Scalar>, calls: &[AggregateCall]) -> Vec<Scalar> {
    let results = results.into_iter().zip(calls).map(|(result, call)| {
        let (empty, ty) = (call.function.empty(), result.ty.clone());
        if empty.is_null() { result } else { coalesce(result, Scalar::constant(empty, ty)) }
    });
    results.collect()
}

fn flatten_join(
    kind: JoinKind,
    [left, right]: [Flat; 2],
    on: Vec<Scalar>,
    domain: &mut Domain<'_>,
) -> Result<Flat> {
    let width = left.rel.arity();
    let after_left =
        |all: &[Scalar]| Vec::from_iter(all.iter().map(|it| shifted(it.clone(), width)));
    let both = [left.columns.clone(), after_left(&right.columns)].concat();
    if right.is_bound || !on.iter().all(|condition| can_inline(condition, &both)) {
        return bound_join(kind, [left, right], on, domain);
    }
    let mut lifted = [after_left(&right.conditions), inlined(on.clone(), &both)].concat();
    let is_key = |it: &Scalar| oriented(it, &|it| !is_outer(it), &|it| !is_outer(it)).is_some();
    let inner = extract(&mut lifted, &|it| is_harmless(it) || (is_inner(it) && is_key(it)));
    let can_lift = match kind {
        // Inputs that only the outer row connects would form a cross product.
        JoinKind::Inner => left.is_bound || inner.iter().any(is_key),
        JoinKind::Full | JoinKind::Right => false,
        _ => lifted.is_empty() && right.columns.iter().all(|it| it.as_column().is_some()),
    };
    if !can_lift {
        return bound_join(kind, [left, right], on, domain);
    }
    Ok(Flat {
        rel: left.rel.join_on_all(kind, right.rel, inner),
        conditions: [left.conditions, lifted].concat(),
        columns: if kind.yields_right() { both } else { left.columns },
        is_bound: left.is_bound,
    })
}

/// Joins the sides within each row of the domain.
fn bound_join(
    kind: JoinKind,
    [left, right]: [Flat; 2],
    on: Vec<Scalar>,
    domain: &mut Domain<'_>,
) -> Result<Flat> {
    let left = domain.bind(left)?;
    let (width, mut columns) = (left.arity(), left.columns());
    let is_plain = right.columns.iter().all(|it| it.as_column().is_some());
    let mut conditions = Vec::new();
    let right = if right.is_bound || !is_plain || kind == JoinKind::Full {
        conditions = domain.matches_at(width);
        let rel = domain.bind(right)?;
        domain.bound(rel)
    } else {
        right
    };
    columns.extend(right.columns.into_iter().map(|column| shifted(column, width)));
    conditions.extend(right.conditions.into_iter().map(|condition| shifted(condition, width)));
    conditions.extend(inlined(on, &columns[domain.width()..]));
    let conditions = conditions.into_iter().map(|condition| domain.resolve(condition)).collect();
    if kind == JoinKind::Full {
        for column in &mut columns[..domain.width()] {
            *column = coalesce(column.clone(), shifted(column.clone(), width));
        }
    } else if !kind.yields_right() {
        columns.truncate(width);
    }
    Ok(domain.bound(left.join_on_all(kind, right.rel, conditions).project(columns)))
}

//! Replaces subqueries by joins, innermost first.
//!
//! [`flatten`] lifts a subquery's references to the outer row until they can be a join's condition.
//! Where they cannot be lifted, it computes the subquery once for each row of its [`domain`].
//! [`outer`] then joins the result with the outer rows.
//!
//! While a subquery is rewritten, its references to the outer row have depth 0.

mod domain;
mod flatten;
mod outer;
mod quantified;

use sql_scalar::{Kind, Result, Scalar, Type};

use self::outer::Outer;
use super::{CopyBudget, check_depth, too_complex};
use crate::expression::{can_inline, columns_of, conjuncts, inline, shifted};
use crate::{ApplyKind, JoinKind, Rel};

pub(super) fn run(rel: &mut Rel, budget: &mut CopyBudget) -> Result<()> {
    let mut predicates = Vec::new();
    if let Rel::Filter { input, predicate } = rel
        && matches!(**input, Rel::Apply { .. })
    {
        predicates = conjuncts(predicate.clone());
        *rel = input.take();
    }
    let mut subqueries = Vec::new();
    while let Rel::Apply { input, subquery, kind } = rel {
        run(subquery, budget)?;
        subqueries.push((subquery.take(), kind.clone()));
        *rel = input.take();
    }
    if subqueries.is_empty() {
        return rel.inputs_mut().into_iter().try_for_each(|input| run(input, budget));
    }
    run(rel, budget)?;
    *rel = join_all(rel.take(), subqueries, predicates, budget)?;
    check_depth(rel)
}

/// Applies `subqueries`, from the last to the first, and then `predicates`.
///
/// A subquery's value stays an expression until the end, so that a `CASE` around it can guard it.
fn join_all(
    rel: Rel,
    subqueries: Vec<(Rel, ApplyKind)>,
    predicates: Vec<Scalar>,
    budget: &mut CopyBudget,
) -> Result<Rel> {
    let mut columns = rel.columns();
    let mut outer = Outer { rel, budget };
    let mut filters = Vec::new();
    for (mut subquery, kind) in subqueries.into_iter().rev() {
        check_depth(&outer.rel)?;
        enter(&mut subquery, &columns)?;
        let column = Scalar::column(columns.len(), Type::Bool);
        let is_required = predicates.contains(&column);
        let is_excluded = predicates.contains(&!column);
        match kind {
            ApplyKind::Scalar => columns.extend(outer.scalar(subquery)?),
            ApplyKind::Lateral => columns.extend(outer.lateral(subquery)?),
            ApplyKind::LeftLateral => columns.extend(outer.left_lateral(subquery)?),
            ApplyKind::Exists if is_required || is_excluded => {
                filters.push((if is_required { JoinKind::Semi } else { JoinKind::Anti }, subquery));
                columns.push(Scalar::boolean(is_required));
            }
            ApplyKind::Exists => columns.push(outer.exists(subquery)?),
            ApplyKind::Any(test) => {
                let row: Vec<_> = columns.iter().map(as_outer).chain(subquery.columns()).collect();
                let test = substitute(test, &row)?;
                let is_ordering = quantified::as_ordering(&test).is_some();
                if is_required && !is_ordering {
                    filters.push((JoinKind::Semi, subquery.filter(test)));
                    columns.push(Scalar::boolean(true));
                } else {
                    columns.push(quantified::any(&mut outer, subquery, &test, is_required)?);
                }
            }
        }
    }
    Ok(outer.filtered(filters)?.project(columns).filter_all(predicates))
}

/// Lowers the depth of the subquery's outer references, and defines those of depth 0 by `columns`.
fn enter(subquery: &mut Rel, columns: &[Scalar]) -> Result<()> {
    let mut is_small = true;
    subquery.for_each_scalar(&mut |scalar| {
        scalar.walk_mut(&mut |node| match &mut node.kind {
            Kind::Outer { depth: 1, index } => {
                is_small &= can_inline(&Scalar::column(*index, node.ty.clone()), columns);
                if is_small {
                    *node = as_outer(&columns[*index]);
                }
            }
            Kind::Outer { depth, .. } => *depth = depth.saturating_sub(1),
            _ => {}
        });
    });
    if is_small { Ok(()) } else { Err(too_complex(TOO_LARGE)) }
}

const TOO_LARGE: &str = "A subquery repeats an expression that is volatile or too large.";

fn substitute(mut scalar: Scalar, definitions: &[Scalar]) -> Result<Scalar> {
    if !can_inline(&scalar, definitions) {
        return Err(too_complex(TOO_LARGE));
    }
    inline(&mut scalar, definitions);
    Ok(scalar)
}

/// An expression over the outer row, as a subquery refers to it.
fn as_outer(scalar: &Scalar) -> Scalar {
    let mut scalar = scalar.clone();
    scalar.walk_mut(&mut |node| {
        if let Kind::Column(index) = node.kind {
            node.kind = Kind::Outer { depth: 0, index };
        }
    });
    scalar
}

/// Turns the references to the outer row into columns.
fn resolve(mut scalar: Scalar, position: &dyn Fn(usize) -> usize) -> Scalar {
    scalar.walk_mut(&mut |node| {
        if let Kind::Outer { depth: 0, index } = node.kind {
            node.kind = Kind::Column(position(index));
        }
    });
    scalar
}

/// A subquery's expression over the outer row of `width` columns followed by the subquery's row.
fn joined(scalar: Scalar, width: usize) -> Scalar {
    resolve(shifted(scalar, width), &|index| index)
}

fn outer_columns(scalar: &Scalar) -> Vec<usize> {
    let mut columns = Vec::new();
    scalar.walk(&mut |node| {
        if let Kind::Outer { depth: 0, index } = node.kind {
            columns.push(index);
        }
    });
    columns
}

/// Whether the expression reads nothing of the outer row.
fn is_inner(scalar: &Scalar) -> bool {
    outer_columns(scalar).is_empty()
}

/// Whether the expression reads nothing of the subquery's row.
fn is_outer(scalar: &Scalar) -> bool {
    columns_of(scalar).is_empty()
}

fn is_correlated(rel: &Rel) -> bool {
    !rel.operators().flat_map(Rel::scalars).all(is_inner)
}

//! The three-valued result of `IN`, `ANY` and `ALL`, without comparing all pairs of rows.

use sql_scalar::{Comparison, Kind, Result, Scalar, Type, aggregate};

use super::outer::Outer;
use super::{is_outer, joined};
use crate::expression::{choose, conjuncts};
use crate::{AggregateCall, Rel, SortKey, TopN};

/// Whether `test` holds for any row. With `ignores_null`, false and null may be confused.
pub(super) fn any(
    outer: &mut Outer<'_>,
    subquery: Rel,
    test: &Scalar,
    ignores_null: bool,
) -> Result<Scalar> {
    let rows = outer.budget.copy(&subquery)?;
    let found = match as_ordering(test) {
        // `x < ANY (rows)` holds if it does for the greatest row.
        Some((op, own, other)) => {
            let value = Scalar::column(0, other.ty.clone());
            let descending = matches!(op, Comparison::Lt | Comparison::LtEq);
            let first =
                TopN::rows(vec![SortKey { value, descending, nulls_first: false }], 0, Some(1));
            let extreme =
                outer.left_lateral(rows.project(vec![other.clone()]).top(first))?.remove(0);
            Scalar::compare(op, joined(own.clone(), 0), extreme)
        }
        None => outer.exists(rows.filter(test.clone()))?,
    };
    if ignores_null {
        return Ok(found);
    }
    let otherwise =
        choose(any_null(outer, subquery, test)?, Scalar::null(Type::Bool), Scalar::boolean(false));
    Ok(choose(found, Scalar::boolean(true), otherwise))
}

/// A condition that is true exactly if `test` is null for some row.
fn any_null(outer: &mut Outer<'_>, subquery: Rel, test: &Scalar) -> Result<Scalar> {
    let parts = conjuncts(test.clone());
    let comparisons: Option<Vec<_>> = parts.iter().map(as_comparison).collect();
    match comparisons.as_deref() {
        Some(&[(_, own, other)]) => {
            // Unlike a count this rarely changes, and each change updates all outer rows.
            let (function, args) = aggregate("bool_or", vec![other.clone().is_null()])?;
            let call =
                AggregateCall { function, args, distinct: false, filter: None, order: Vec::new() };
            let has_null =
                outer.left_lateral(subquery.aggregate(Vec::new(), vec![call]))?.remove(0);
            let has_rows = !has_null.clone().is_null();
            Ok(Scalar::or([has_null, Scalar::and([has_rows, joined(own.clone(), 0).is_null()])]))
        }
        // Only the rows that have a null are compared with all rows of the other side.
        Some(comparisons) => {
            let own = Scalar::or(comparisons.iter().map(|&(_, own, _)| own.clone().is_null()));
            let other = Scalar::or(comparisons.iter().map(|&(.., other)| other.clone().is_null()));
            let rows = subquery.filter(test.clone().is_null());
            let copy = outer.budget.copy(&rows)?;
            Ok(Scalar::or([outer.exists(rows.filter(own))?, outer.exists(copy.filter(other))?]))
        }
        None => outer.exists(subquery.filter(test.clone().is_null())),
    }
}

/// A comparison of an outer value with one of the subquery, which is null exactly if either is.
fn as_comparison(test: &Scalar) -> Option<(Comparison, &Scalar, &Scalar)> {
    match &test.kind {
        Kind::Compare { op, left, right } if *op != Comparison::NotDistinct && is_outer(left) => {
            Some((*op, left, right))
        }
        _ => None,
    }
}

pub(super) fn as_ordering(test: &Scalar) -> Option<(Comparison, &Scalar, &Scalar)> {
    as_comparison(test).filter(|(op, ..)| !matches!(op, Comparison::Eq | Comparison::NotEq))
}

//! Divides predicates among a join's inputs, its keys and its residual.

use std::ops::Range;

use sql_scalar::{Comparison, Error, Kind, Result, Scalar};

use super::pushdown::Pushdown;
use super::simplify::as_left_join;
use crate::expression::{
    columns_of, conjuncts, extract, guarded, is_volatile, oriented, reads_only, rejects_nulls,
    unshifted, without_widening,
};
use crate::{Join, JoinKey, JoinKind, Rel};

/// The columns of the left and the right input in a join's condition.
fn sides(join: &Join) -> [Range<usize>; 2] {
    let width = join.left.arity();
    [0..width, width..usize::MAX]
}

/// Stops an outer join from padding rows that `predicates` would drop.
pub(super) fn narrow_kind(rel: &mut Rel, predicates: &[Scalar]) {
    let Rel::Join(join) = rel else { return };
    let required = sides(join).map(|side| predicates.iter().any(|it| rejects_nulls(it, &side)));
    match (join.kind, required) {
        (JoinKind::Left, [_, true]) | (JoinKind::Full, [true, true]) => join.kind = JoinKind::Inner,
        (JoinKind::Full, [true, false]) => join.kind = JoinKind::Left,
        (JoinKind::Full, [false, true]) => *rel = as_left_join(join),
        _ => {}
    }
}

/// Returns the predicates for the inputs of a join that is not an inner join.
pub(super) fn distribute(
    pushdown: Pushdown,
    join: &mut Join,
    above: &mut Vec<Scalar>,
) -> [Vec<Scalar>; 2] {
    let [left_side, right_side] = sides(join);
    let (mut on, mut left, mut right) = (join.take_conditions(), Vec::new(), Vec::new());
    if join.kind == JoinKind::Semi {
        left = for_side(pushdown, &mut on, &left_side);
    }
    if join.kind != JoinKind::Full {
        left.extend(for_side(pushdown, above, &left_side));
        on.extend(implied_constants(&on, &left));
        right = for_side(pushdown, &mut on, &right_side);
    }
    set_conditions(pushdown, join, on);
    [left, right]
}

/// Removes the predicates that read only one input, and adds what the others imply for it.
pub(super) fn for_side(
    pushdown: Pushdown,
    predicates: &mut Vec<Scalar>,
    side: &Range<usize>,
) -> Vec<Scalar> {
    let mut own = extract(predicates, &|it| pushdown.can_move(it) && reads_only(it, side));
    if pushdown == Pushdown::LikePostgres {
        own.extend(predicates.iter().filter_map(|predicate| implied_by_or(predicate, side)));
    }
    own.into_iter().map(|predicate| unshifted(predicate, side.start)).collect()
}

/// `(a.x AND b.y) OR (a.z AND b.w)` implies `a.x OR a.z`.
fn implied_by_or(predicate: &Scalar, side: &Range<usize>) -> Option<Scalar> {
    let Kind::Or(alternatives) = &predicate.kind else { return None };
    let weakened = alternatives.iter().map(|alternative| {
        let mut parts = conjuncts(alternative.clone());
        parts.retain(|part| Pushdown::Cautious.can_move(part) && is_from(part, side));
        (!parts.is_empty()).then(|| Scalar::and(parts))
    });
    weakened.collect::<Option<Vec<_>>>().map(Scalar::or)
}

/// `a = b` among `equalities` and `a = 1` among `facts` imply `b = 1`.
pub(super) fn implied_constants(equalities: &[Scalar], facts: &[Scalar]) -> Vec<Scalar> {
    let is_column = |it: &Scalar| without_widening(it).as_column().is_some() && !it.can_fail();
    let is_constant = |it: &Scalar| it.as_constant().is_some_and(|value| !value.is_null());
    let fixed = facts.iter().filter_map(|fact| oriented(fact, &is_column, &is_constant));
    let mut fixed: Vec<_> = fixed.map(|(column, constant, _)| (column, constant)).collect();
    let (mut implied, mut next) = (Vec::new(), 0);
    while let Some(&(column, constant)) = fixed.get(next) {
        next += 1;
        for equality in equalities {
            if let Some((_, other, _)) = oriented(equality, &|it| it == column, &is_column)
                && !fixed.iter().any(|&(known, _)| known == other)
            {
                fixed.push((other, constant));
                implied.push(Scalar::compare(Comparison::Eq, other.clone(), constant.clone()));
            }
        }
    }
    implied
}

fn is_from(scalar: &Scalar, side: &Range<usize>) -> bool {
    !columns_of(scalar).is_empty() && reads_only(scalar, side)
}

/// Makes keys of the equalities between the two inputs, and the residual of the rest.
pub(super) fn set_conditions(pushdown: Pushdown, join: &mut Join, conditions: Vec<Scalar>) {
    let [left_side, right_side] = sides(join);
    let mut residual: Vec<Scalar> = Vec::new();
    for condition in conditions {
        let key =
            oriented(&condition, &|it| is_from(it, &left_side), &|it| is_from(it, &right_side));
        let Some((left, right, null_safe)) = key else {
            residual.push(condition);
            continue;
        };
        // Keys are computed first, so one that can fail repeats the conditions that preceded it.
        let protect = |value: &Scalar, side: &Range<usize>| {
            let guards = residual.iter().filter(|it| reads_only(it, side) && !is_volatile(it));
            let guards = guards.filter(|_| !pushdown.can_move(value));
            unshifted(guarded(guards.cloned().collect(), value.clone()), side.start)
        };
        let (left, right) = (protect(left, &left_side), protect(right, &right_side));
        let key = JoinKey { left, right, null_safe };
        if !join.keys.contains(&key) {
            join.keys.push(key);
        }
    }
    join.residual = (!residual.is_empty()).then(|| Scalar::and(residual));
}

/// Makes the right side's unique key the keys of a temporal join.
pub(super) fn find_temporal_keys(join: &mut Join) -> Result<()> {
    let ([left_side, _], mut on) = (sides(join), join.take_conditions());
    let without_key =
        || Error::unsupported("a temporal join with a relation that has no primary key");
    let Rel::Scan(scan) = &join.right else { return Err(without_key()) };
    for &column in scan.relation.unique_key.as_ref().ok_or_else(without_key)? {
        let position = left_side.end + scan.columns.partition_point(|&it| it < column);
        let is_key = |it: &Scalar| without_widening(it).as_column() == Some(position);
        let found = on.iter().enumerate().find_map(|(index, condition)| {
            Some((index, oriented(condition, &|it| reads_only(it, &left_side), &is_key)?))
        });
        let Some((index, (left, right, null_safe))) = found else {
            let (table, name) = (&scan.relation.name, &scan.relation.column_names[column]);
            return Err(Error::unsupported("a temporal join without the whole primary key")
                .with_hint(format!(
                    "Add an equality with column \"{name}\" of \"{table}\" to ON."
                )));
        };
        let right = unshifted(right.clone(), left_side.end);
        join.keys.push(JoinKey { left: left.clone(), right, null_safe });
        on.remove(index);
    }
    join.residual = (!on.is_empty()).then(|| Scalar::and(on));
    Ok(())
}

//! Brings operators and predicates into the forms that the later passes look for.

use sql_scalar::{Comparison, Kind, Result, Scalar};

use super::guard;
use super::join::find_temporal_keys;
use crate::expression::{conjuncts, is_volatile, renumber};
use crate::{ApplyKind, Join, JoinKind, Rel};

pub(super) fn operators(rel: &mut Rel) -> Result<()> {
    for input in rel.inputs_mut() {
        operators(input)?;
    }
    match rel {
        Rel::Filter { predicate, .. } | Rel::Apply { kind: ApplyKind::Any(predicate), .. } => {
            normalize(predicate);
        }
        Rel::Join(join) => {
            join.residual.iter_mut().for_each(normalize);
            if join.kind == JoinKind::Right {
                *rel = as_left_join(join);
            }
        }
        Rel::TemporalJoin { join, .. } => find_temporal_keys(join)?,
        _ => {}
    }
    guard::subqueries(rel);
    Ok(())
}

/// The left join that yields what `join` would as a right join.
pub(super) fn as_left_join(join: &mut Join) -> Rel {
    let (left, right) = (join.left.arity(), join.right.arity());
    let position = |index| if index < left { index + right } else { index - left };
    let mut on = join.take_conditions();
    on.iter_mut().for_each(|condition| renumber(condition, &position));
    let swapped = join.right.take().join_on_all(JoinKind::Left, join.left.take(), on);
    swapped.select(&Vec::from_iter((0..left + right).map(position)))
}

/// Keeps the three-valued result. Conjuncts that can fail go last, so that the others guard them.
fn normalize(predicate: &mut Scalar) {
    let mut parts = conjuncts(normal_form(predicate.clone(), false));
    parts.sort_by_cached_key(Scalar::can_fail);
    *predicate = Scalar::and(parts);
}

/// Moves `NOT` inward, and common conjuncts out of `OR`.
fn normal_form(predicate: Scalar, is_negated: bool) -> Scalar {
    let is_conjunction = matches!(predicate.kind, Kind::And(_)) != is_negated;
    match predicate.kind {
        Kind::Not(inner) => normal_form(*inner, !is_negated),
        Kind::And(parts) | Kind::Or(parts) => {
            let parts = parts.into_iter().map(|part| normal_form(part, is_negated));
            if is_conjunction { Scalar::and(parts) } else { factor(parts.map(conjuncts).collect()) }
        }
        Kind::Compare { op, left, right } if is_negated => match opposite(op) {
            Some(opposite) => Scalar::compare(opposite, *left, *right),
            None => !Scalar::compare(op, *left, *right),
        },
        _ if is_negated => !predicate,
        _ => predicate,
    }
}

fn opposite(op: Comparison) -> Option<Comparison> {
    Some(match op {
        Comparison::Eq => Comparison::NotEq,
        Comparison::NotEq => Comparison::Eq,
        Comparison::Lt => Comparison::GtEq,
        Comparison::LtEq => Comparison::Gt,
        Comparison::Gt => Comparison::LtEq,
        Comparison::GtEq => Comparison::Lt,
        Comparison::NotDistinct => return None,
    })
}

/// Turns `(a AND b) OR (a AND c)` into `a AND (b OR c)`.
fn factor(mut alternatives: Vec<Vec<Scalar>>) -> Scalar {
    let mut common = alternatives.iter().min_by_key(|it| it.len()).cloned().unwrap_or_default();
    common.retain(|part| !is_volatile(part) && alternatives.iter().all(|it| it.contains(part)));
    for alternative in &mut alternatives {
        alternative.retain(|part| !common.contains(part));
    }
    if !alternatives.iter().any(Vec::is_empty) {
        common.push(Scalar::or(alternatives.into_iter().map(Scalar::and)));
    }
    Scalar::and(common)
}

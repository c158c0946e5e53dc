//! Repeats the conditions around a subquery inside it. As a join, the subquery in
//! `CASE WHEN k <> 0 THEN (SELECT max(x / k) ...) END` is computed whether its branch is taken or
//! not.

use sql_scalar::{Comparison, Kind, Scalar};

use super::pushdown::below_subqueries;
use crate::expression::{columns_of, is_volatile, reads_only, size};
use crate::{ApplyKind, Rel};

/// A larger guard is not repeated.
const GUARD_NODES_MAX: usize = 200;

/// Guards the subqueries directly below `rel`. In a bound plan, nothing else reads their values.
pub(super) fn subqueries(rel: &mut Rel) {
    let is_clause = matches!(rel, Rel::Filter { .. } | Rel::Project { .. } | Rel::Aggregate { .. });
    if !is_clause || !matches!(rel.inputs()[..], [Rel::Apply { .. }]) {
        return;
    }
    let mut below = rel.inputs_mut()[0].take();
    let width = below_subqueries(&below).arity();
    let mut next = &mut below;
    while let Rel::Apply {
        input,
        subquery,
        kind: ApplyKind::Scalar | ApplyKind::Exists | ApplyKind::Any(_),
    } = next
    {
        if let Some(guard) = guard_of(rel.scalars(), input.arity(), width) {
            protect(subquery, &guard);
        }
        next = input;
    }
    *rel.inputs_mut()[0] = below;
}

/// What holds whenever `scalars` read `column`, over the first `width` outer columns.
fn guard_of(mut scalars: Vec<&Scalar>, column: usize, width: usize) -> Option<Scalar> {
    let mut conditions = Vec::new();
    let mut parent = None;
    loop {
        let mut readers =
            (0..scalars.len()).filter(|&it| columns_of(scalars[it]).contains(&column));
        let (Some(reader), None) = (readers.next(), readers.next()) else { break };
        conditions.extend(parent.into_iter().flat_map(|it| conditions_for(it, reader)));
        parent = Some(scalars[reader]);
        scalars = scalars[reader].children();
    }
    let is_usable = |it: &Scalar| reads_only(it, &(0..width)) && !is_volatile(it);
    let mut guard = Scalar::and(conditions.into_iter().take_while(is_usable));
    guard.walk_mut(&mut |node| match &mut node.kind {
        Kind::Column(index) => node.kind = Kind::Outer { depth: 1, index: *index },
        Kind::Outer { depth, .. } => *depth += 1,
        _ => {}
    });
    (guard != Scalar::boolean(true) && size(&guard) <= GUARD_NODES_MAX).then_some(guard)
}

/// The conditions under which `parent` evaluates its child at `position`.
fn conditions_for(parent: &Scalar, position: usize) -> Vec<Scalar> {
    let earlier = parent.children().into_iter().take(position).cloned();
    match &parent.kind {
        Kind::And(_) => earlier.map(|it| !(!it).is_true()).collect(),
        Kind::Or(_) => earlier.map(|it| !it.is_true()).collect(),
        Kind::Coalesce(_) => earlier.map(Scalar::is_null).collect(),
        Kind::Case { operand, branches, .. } => {
            let position = position.saturating_sub(usize::from(operand.is_some()));
            let tested = branches.iter().take(position.div_ceil(2)).enumerate();
            let conditions = tested.map(|(index, (when, _))| {
                let equals =
                    |it: &Scalar| Scalar::compare(Comparison::Eq, it.clone(), when.clone());
                let is_taken = operand.as_deref().map_or_else(|| when.clone(), equals).is_true();
                if index == position / 2 { is_taken } else { !is_taken }
            });
            conditions.collect()
        }
        _ => Vec::new(),
    }
}

/// Filters the input of each operator that can fail because of the outer row.
fn protect(rel: &mut Rel, guard: &Scalar) {
    let mut is_exposed = false;
    for scalar in rel.scalars().into_iter().filter(|it| it.can_fail()) {
        scalar.walk(&mut |node| is_exposed |= matches!(node.kind, Kind::Outer { depth: 1, .. }));
    }
    let own_inputs = if matches!(rel, Rel::Apply { .. }) { 1 } else { usize::MAX };
    for (index, input) in rel.inputs_mut().into_iter().take(own_inputs).enumerate() {
        protect(input, guard);
        if is_exposed && index == 0 {
            *input = input.take().filter(guard.clone());
        }
    }
}

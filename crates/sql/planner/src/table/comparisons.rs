//! Where a query depends on the order of an enum's labels.

use std::sync::Arc;

use sql_algebra::{AggregateCall, Rel, SortKey, WindowFunction};
use sql_scalar::{AggregateClass, Kind, Scalar, Type, Value};

use super::Shape;
use crate::Source;

/// The values that an operator sorts by.
fn ordering_keys(rel: &Rel) -> Vec<&Scalar> {
    fn values(keys: &[SortKey]) -> Vec<&Scalar> {
        keys.iter().map(|it| &it.value).collect()
    }
    let is_extreme = |class| matches!(class, AggregateClass::Min | AggregateClass::Max);
    let mut keys = Vec::new();
    match rel {
        Rel::TopN { top, .. } => keys = values(&top.order),
        Rel::Aggregate { calls, .. } => {
            for AggregateCall { function, args, order, .. } in calls {
                keys.extend(values(order));
                keys.extend(args.iter().filter(|_| is_extreme(function.class())));
            }
        }
        Rel::Window { order, calls, .. } => {
            keys = values(order);
            for call in calls {
                if matches!(&call.function, WindowFunction::Aggregate(it) if is_extreme(it.class()))
                {
                    keys.extend(&call.args);
                }
            }
        }
        _ => {}
    }
    keys
}

/// Returns the enums on whose order the result of a plan depends.
pub(crate) fn ordered_enums(rel: &Rel, order: &[SortKey]) -> Vec<Type> {
    let mut types = Vec::new();
    let mut note = |value: &Scalar| {
        if value.ty.labels().is_some() && !types.contains(&value.ty) {
            types.push(value.ty.clone());
        }
    };
    order.iter().for_each(|key| note(&key.value));
    for operator in rel.operators() {
        ordering_keys(operator).into_iter().for_each(&mut note);
        for scalar in operator.scalars() {
            scalar.walk(&mut |node| match &node.kind {
                Kind::Compare { op, left, .. } if op.is_ordering() => note(left),
                Kind::Quantified { value, test, .. } if is_ordering(test) => note(value),
                Kind::Call { function, .. } if matches!(function.name(), "GREATEST" | "LEAST") => {
                    note(node)
                }
                _ => {}
            });
        }
    }
    types
}

fn is_ordering(test: &Scalar) -> bool {
    matches!(&test.kind, Kind::Compare { op, .. } if op.is_ordering())
}

/// Notices a label that an enum has got since its column was inferred, and whose place is unknown.
pub struct LabelCheck {
    shape: Arc<Shape>,
    /// The positions of the columns to check: in a row, and in the relation.
    columns: Vec<(usize, usize)>,
}

impl LabelCheck {
    /// Checks rows of the `wanted` columns, as far as these have one of the `ordered` types.
    pub fn new(source: &Source, wanted: &[usize], ordered: &[Type]) -> Self {
        let shape = Shape::of(source);
        let is_ordered =
            |at: usize| shape.columns.get(at).is_some_and(|it| ordered.contains(&it.ty));
        let columns = wanted.iter().copied().enumerate().filter(|it| is_ordered(it.1)).collect();
        LabelCheck { shape, columns }
    }

    /// Returns the name of a column that has an unknown label.
    pub fn unknown(&self, row: &[Value]) -> Option<&str> {
        self.columns.iter().find_map(|&(slot, at)| {
            let column = &self.shape.columns[at];
            let Value::String(label) = row.get(slot)? else { return None };
            (!column.ty.labels()?.contains(label)).then_some(column.name.as_str())
        })
    }

    /// Whether a record may be from before the inference, and have a label that was renamed since.
    pub fn is_history(&self, timestamp: i64) -> bool {
        self.shape.observed.columns_at_ms.is_some_and(|at_ms| timestamp <= at_ms)
    }
}

//! Splits a row into the values and levels of its columns.

use connector::Value;

use super::column::Column;
use super::shape::{Node, NodeKind};

/// Adds one value for each field. Returns `false`, with a part of them added, if they do not fit.
pub(super) fn add_all(
    fields: &[Node],
    values: &[Value],
    repetition: i16,
    columns: &mut [Column],
) -> bool {
    fields.len() == values.len()
        && fields.iter().zip(values).all(|(field, value)| add(field, value, repetition, columns))
}

fn add(node: &Node, value: &Value, repetition: i16, columns: &mut [Column]) -> bool {
    let mut add_levels = |definition| {
        for column in &mut columns[node.columns.clone()] {
            column.push_levels(definition, repetition);
        }
        true
    };
    // A first entry continues whichever list its own list continues.
    let level = |index| if index == 0 { repetition } else { node.repetition + 1 };
    let children = &node.children;
    match (node.kind, value) {
        (_, Value::Null) => node.optional && add_levels(node.definition - 1),
        (NodeKind::Primitive, _) => columns[node.columns.start].push(value, repetition).is_some(),
        (NodeKind::Struct, Value::Struct(values)) => add_all(children, values, repetition, columns),
        (NodeKind::List | NodeKind::Map, _) if is_empty(value) => add_levels(node.definition),
        (NodeKind::List, Value::Array(values)) => (values.iter().enumerate())
            .all(|(index, value)| add(&children[0], value, level(index), columns)),
        (NodeKind::Map, Value::Map(pairs)) => pairs.iter().enumerate().all(|(index, pair)| {
            add(&children[0], &pair.0, level(index), columns)
                && add(&children[1], &pair.1, level(index), columns)
        }),
        _ => false,
    }
}

fn is_empty(value: &Value) -> bool {
    match value {
        Value::Array(values) => values.is_empty(),
        Value::Map(pairs) => pairs.is_empty(),
        _ => false,
    }
}

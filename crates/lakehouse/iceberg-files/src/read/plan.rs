//! Matches a schema with a file's by field ID, and assembles rows from the columns.

use std::ops::Range;

use file_formats::parquet::{Node, NodeKind, Shape};
use iceberg::{Field, Type, Value};

use super::cursor::{Cursor, wrong_type};
use crate::Error;

pub(super) struct Plan {
    fields: Vec<Option<Source>>,
    /// For each cursor, the file's column and the type to read it as. A column without a type is
    /// read only for its levels.
    pub(super) columns: Vec<(usize, Option<Type>)>,
}

/// A field that the file has. The levels are those of its [`Node`].
struct Source {
    kind: NodeKind,
    definition: i16,
    repetition: i16,
    cursors: Range<usize>,
    children: Vec<Option<Source>>,
}

impl Plan {
    pub(super) fn new(fields: &[Field], file: &Shape) -> Result<Self, Error> {
        let mut plan = Plan { fields: Vec::new(), columns: Vec::new() };
        plan.fields = plan.bind_all(fields.iter().collect(), &file.fields)?;
        Ok(plan)
    }

    fn bind_all(
        &mut self,
        fields: Vec<&Field>,
        nodes: &[Node],
    ) -> Result<Vec<Option<Source>>, Error> {
        // Such columns would need the table's name mapping, and must not be taken for absent.
        if nodes.iter().any(|node| node.id.is_none()) {
            return Err(Error::Column("the file has columns without field IDs".to_owned()));
        }
        let bind = |field: &Field| find(nodes, field.id).map(|it| self.bind(field, it)).transpose();
        fields.into_iter().map(bind).collect()
    }

    fn bind(&mut self, field: &Field, node: &Node) -> Result<Source, Error> {
        let kind = match field.ty {
            Type::Struct(_) => NodeKind::Struct,
            Type::List(_) => NodeKind::List,
            Type::Map(..) => NodeKind::Map,
            _ => NodeKind::Primitive,
        };
        let first = self.columns.len();
        let children = self.bind_all(field.ty.children(), &node.children)?;
        if kind != node.kind || (kind != NodeKind::Struct && children.iter().any(Option::is_none)) {
            return Err(wrong_type(&field.name, &field.ty));
        }
        // If all of a struct's fields were replaced, any old one tells whether it is null.
        if self.columns.len() == first {
            let ty = (kind == NodeKind::Primitive).then(|| field.ty.clone());
            self.columns.push((node.columns.start, ty));
        }
        let Node { definition, repetition, .. } = *node;
        Ok(Source { kind, definition, repetition, cursors: first..self.columns.len(), children })
    }

    pub(super) fn read(&self, cursors: &mut [Cursor]) -> Result<Vec<Value>, Error> {
        read_all(&self.fields, cursors)
    }
}

/// Finds a field, also within structs.
fn find(nodes: &[Node], id: i32) -> Option<&Node> {
    nodes.iter().find_map(|node| match node.kind {
        _ if node.id == Some(id) => Some(node),
        NodeKind::Struct => find(&node.children, id),
        _ => None,
    })
}

fn read_all(fields: &[Option<Source>], cursors: &mut [Cursor]) -> Result<Vec<Value>, Error> {
    let mut values = Vec::with_capacity(fields.len());
    for field in fields {
        values.push(read(field.as_ref(), cursors)?);
    }
    Ok(values)
}

fn read(field: Option<&Source>, cursors: &mut [Cursor]) -> Result<Value, Error> {
    let Some(field) = field else { return Ok(Value::Null) };
    let (first, children) = (field.cursors.start, &field.children);
    let definition = cursors[first].definition()?;
    let empty = match field.kind {
        _ if definition < field.definition => Value::Null,
        NodeKind::Primitive => return cursors[first].take(),
        NodeKind::Struct if children.iter().all(Option::is_none) => {
            Value::Struct(vec![Value::Null; children.len()])
        }
        NodeKind::Struct => return read_all(children, cursors).map(Value::Struct),
        NodeKind::List if definition == field.definition => Value::Array(Vec::new()),
        NodeKind::Map if definition == field.definition => Value::Map(Vec::new()),
        NodeKind::List => {
            let mut values = Vec::new();
            while values.is_empty() || cursors[first].continues(field.repetition) {
                values.push(read(children[0].as_ref(), cursors)?);
            }
            return Ok(Value::Array(values));
        }
        NodeKind::Map => {
            let mut pairs = Vec::new();
            while pairs.is_empty() || cursors[first].continues(field.repetition) {
                let key = read(children[0].as_ref(), cursors)?;
                pairs.push((key, read(children[1].as_ref(), cursors)?));
            }
            return Ok(Value::Map(pairs));
        }
    };
    for cursor in &mut cursors[field.cursors.clone()] {
        cursor.skip(field.repetition)?;
    }
    Ok(empty)
}

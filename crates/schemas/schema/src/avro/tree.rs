//! Reads and writes Avro records as [trees](crate::tree).

use super::binary::{Input, Malformed, put_bytes, put_long};
use super::logical::{self, Logical};
use super::{Kind, Schema, Type, TypeId};
use crate::Error;
use crate::tree::{Budget, Meaning, Node, Value, inline_tags, invalid, misfit};

impl Schema {
    pub fn read_tree(&self, record: &[u8], budget: &Budget) -> Result<Node, Error> {
        self.read_node(self.top, &mut Input::new(record), budget, 0)
    }

    /// Encodes the result of [`Schema::read_tree`], in which primitive values may have changed.
    pub fn write_tree(&self, tree: &Node) -> Result<Vec<u8>, Error> {
        let mut out = Vec::new();
        self.write_node(self.top, tree, "", &mut out)?;
        Ok(out)
    }

    pub(super) fn read_node(
        &self,
        id: TypeId,
        input: &mut Input<'_>,
        budget: &Budget,
        depth: usize,
    ) -> Result<Node, Error> {
        budget.enter(depth)?;
        let (mut of, mut branch) = (&self.types[id], 0);
        if let Kind::Union(branches) = &of.kind {
            branch = input.index(branches.len(), "branches").map_err(invalid)?;
            of = &self.types[branches[branch]];
        }
        let value = match &of.kind {
            Kind::Array(item) => {
                let mut items = Vec::new();
                while let Some(count) = input.block().map_err(invalid)? {
                    for _ in 0..count {
                        items.push(self.read_node(*item, input, budget, depth + 1)?);
                    }
                }
                Value::List(items)
            }
            Kind::Map(item) => {
                let mut entries = Vec::new();
                while let Some(count) = input.block().map_err(invalid)? {
                    for _ in 0..count {
                        let key = Value::Text(input.text().map_err(invalid)?.to_owned());
                        entries.push((key, self.read_node(*item, input, budget, depth + 1)?));
                    }
                }
                Value::Map(entries)
            }
            Kind::Record(record) => {
                let (scope, mut fields) = (record.name.full(), Vec::new());
                budget.spend(scope.len())?;
                for field in &record.fields {
                    let node = self.read_node(field.kind, input, budget, depth + 1)?;
                    let tags = inline_tags(&field.properties);
                    fields.push(budget.field(&scope, &field.name, tags, node)?);
                }
                Value::Record(fields)
            }
            Kind::Enum(of) => {
                let at = input.index(of.symbols.len(), "symbols").map_err(invalid)?;
                budget.spend(of.symbols[at].len())?;
                Value::Text(of.symbols[at].clone())
            }
            _ => return Ok(Node { branch, ..read_scalar(of, input).map_err(invalid)? }),
        };
        Ok(Node { branch, ..Node::from(value) })
    }

    fn write_node(
        &self,
        id: TypeId,
        node: &Node,
        field: &str,
        out: &mut Vec<u8>,
    ) -> Result<(), Error> {
        match (&self.types[id].kind, &node.value) {
            (Kind::Union(branches), value) => {
                // A transform may replace a null with a value, or the reverse.
                let fits = |at: &usize| {
                    let kind = &self.types[branches[*at]].kind;
                    node.primitive.is_none() || write_scalar(kind, value, &mut Vec::new()).is_some()
                };
                let at = [node.branch].into_iter().chain(0..branches.len()).find(fits);
                let at = at.ok_or_else(|| misfit(field))?;
                put_long(out, at as i64);
                self.write_node(branches[at], node, field, out)?;
            }
            (Kind::Array(_) | Kind::Map(_), value) if value.is_zero() => out.push(0),
            (Kind::Array(item), Value::List(items)) => {
                put_long(out, items.len() as i64);
                items.iter().try_for_each(|node| self.write_node(*item, node, field, out))?;
                out.push(0);
            }
            (Kind::Map(item), Value::Map(entries)) => {
                put_long(out, entries.len() as i64);
                for (key, node) in entries {
                    write_scalar(&Kind::String, key, out).ok_or_else(|| misfit(field))?;
                    self.write_node(*item, node, field, out)?;
                }
                out.push(0);
            }
            (Kind::Record(record), Value::Record(fields)) => {
                for (of, field) in record.fields.iter().zip(fields) {
                    self.write_node(of.kind, &field.node, &field.full_name, out)?;
                }
            }
            (kind, value) => write_scalar(kind, value, out).ok_or_else(|| misfit(field))?,
        }
        Ok(())
    }
}

pub(super) fn read_scalar(of: &Type, input: &mut Input<'_>) -> Result<Node, Malformed> {
    let (name, value) = match &of.kind {
        Kind::Fixed(fixed) => return Ok(Value::Bytes(input.fixed(fixed.size)?.to_vec()).into()),
        Kind::Boolean => ("BOOLEAN", Value::Bool(input.boolean()?)),
        Kind::Int => ("INT", Value::Int(input.int()?)),
        Kind::Long => ("LONG", Value::Int(input.long()?)),
        Kind::Float => ("FLOAT", Value::Double(input.float()?.into())),
        Kind::Double => ("DOUBLE", Value::Double(input.double()?)),
        Kind::Bytes => ("BYTES", Value::Bytes(input.bytes()?.to_vec())),
        Kind::String => ("STRING", Value::Text(input.text()?.to_owned())),
        _ => ("NULL", Value::Null),
    };
    let meaning = match logical::of(of) {
        Some(Logical::Other("timestamp-millis")) => Meaning::Ticks(1_000),
        Some(Logical::Other("timestamp-micros")) => Meaning::Ticks(1_000_000),
        Some(Logical::Other("timestamp-nanos")) => Meaning::Ticks(1_000_000_000),
        _ => Meaning::Plain,
    };
    Ok(Node { value, primitive: Some(name), meaning, branch: 0 })
}

fn write_scalar(kind: &Kind, value: &Value, out: &mut Vec<u8>) -> Option<()> {
    match (kind, value) {
        (Kind::Null, Value::Null) => {}
        (Kind::Boolean, Value::Bool(value)) => out.push(u8::from(*value)),
        (Kind::Int, _) => put_long(out, i32::try_from(value.as_number()?.as_i64()?).ok()?.into()),
        (Kind::Long, _) => put_long(out, value.as_number()?.as_i64()?),
        (Kind::Float, _) => out.extend((value.as_number()?.as_f64() as f32).to_le_bytes()),
        (Kind::Double, _) => out.extend(value.as_number()?.as_f64().to_le_bytes()),
        (Kind::Bytes, Value::Bytes(bytes)) => put_bytes(out, bytes),
        (Kind::String, Value::Text(text)) => put_bytes(out, text.as_bytes()),
        (Kind::Enum(of), Value::Text(symbol)) => put_long(out, *of.positions.get(symbol)? as i64),
        (Kind::Fixed(fixed), Value::Bytes(bytes)) if bytes.len() == fixed.size => out.extend(bytes),
        _ => return None,
    }
    Some(())
}

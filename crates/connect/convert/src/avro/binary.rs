//! Maps Connect's values to and from the primitives of Avro's binary encoding.

use ::schema::avro::binary::{Input, Malformed, put_bytes, put_long};
use bytes::{BufMut, Bytes};
use connector::{Kind, Schema, Value};

use super::Options;
use super::read_schema::{Form, Node};
use crate::{Allowance, Error};

/// Confluent's serializers write no length if the whole value is bytes.
impl Node {
    pub(super) fn read(&self, payload: &Bytes) -> Result<Value, Error> {
        match self.form {
            Form::Bytes => Ok(Value::Bytes(Bytes::copy_from_slice(payload))),
            _ => read(payload, self),
        }
    }

    pub(super) fn write(
        &self,
        value: &Value,
        out: &mut Vec<u8>,
        derived: Option<Options>,
    ) -> Result<(), Error> {
        match (&self.form, or_default(&self.schema, value, derived)) {
            (Form::Bytes, Value::Bytes(content)) => out.put_slice(content),
            _ => write(out, self, value, derived)?,
        }
        Ok(())
    }
}

fn or_default<'a>(schema: &'a Schema, value: &'a Value, derived: Option<Options>) -> &'a Value {
    let is_replaced =
        value.is_null() && derived.is_some_and(|it| it.replace_null || !schema.optional);
    schema.default.as_ref().filter(|_| is_replaced).unwrap_or(value)
}

/// Appends a value. `derived` is set if the Avro schema was derived from the value's own, so that
/// Connect's rules for defaults and unions apply.
pub(super) fn write(
    out: &mut Vec<u8>,
    node: &Node,
    value: &Value,
    derived: Option<Options>,
) -> Result<(), Error> {
    let value = or_default(&node.schema, value, derived);
    let wrong = || mismatch(node, value, derived.is_some());
    match (&node.form, value) {
        (Form::Null, Value::Null) => {}
        (Form::Boolean, Value::Boolean(value)) => out.put_u8(u8::from(*value)),
        (Form::Int | Form::Long, _) => put_long(out, value.as_integer().ok_or_else(wrong)?),
        (Form::Float, Value::Float32(value)) => out.put_f32_le(*value),
        (Form::Double, Value::Float64(value)) => out.put_f64_le(*value),
        (Form::String, Value::String(text)) => put_bytes(out, text.as_bytes()),
        (Form::Bytes, Value::Bytes(content)) => put_bytes(out, content),
        (Form::Fixed(size), Value::Bytes(bytes)) => write_fixed(out, &node.schema, bytes, *size)?,
        (Form::Enum(symbols), Value::String(text)) => {
            put_long(out, symbols.iter().position(|it| it == text).ok_or_else(wrong)? as i64)
        }
        (Form::Array(item), Value::Array(values)) => {
            block(out, values, |out, value| write(out, item, value, derived))?
        }
        (Form::Map(key, item), Value::Map(pairs)) => block(out, pairs, |out, (name, value)| {
            write(out, key, name, derived)?;
            write(out, item, value, derived)
        })?,
        (Form::Record(nodes), Value::Struct(values)) if nodes.len() == values.len() => {
            for ((node, value), field) in nodes.iter().zip(values).zip(node.schema.fields()) {
                write(out, node, value, derived).map_err(|error| error.inside(&field.name))?;
            }
        }
        (Form::Optional(nodes), _) => {
            let fits = |it: &Node| matches!(it.form, Form::Null) == value.is_null();
            let index = nodes.iter().position(fits).ok_or_else(wrong)?;
            put_long(out, index as i64);
            write(out, &nodes[index], value, derived)?;
        }
        (Form::Union(nodes), _) => {
            let (index, member) = branch(nodes, value, derived.is_some()).ok_or_else(wrong)?;
            put_long(out, index as i64);
            write(out, &nodes[index], member, derived)?;
        }
        _ => return Err(wrong()),
    }
    Ok(())
}

/// Returns the branch for the first member of a union's struct that has a value. With a derived
/// schema, no other member may have one.
fn branch<'a>(nodes: &[Node], value: &'a Value, is_derived: bool) -> Option<(usize, &'a Value)> {
    let is_null = |index: &usize| matches!(nodes[*index].form, Form::Null);
    let members: &[Value] = match value {
        Value::Struct(members) => members,
        _ if is_derived => &[],
        _ => std::slice::from_ref(value),
    };
    let others = (0..nodes.len()).filter(|index| !is_null(index)).zip(members);
    let mut present = others.filter(|(_, member)| !member.is_null());
    match present.next() {
        Some(first) => (!is_derived || present.next().is_none()).then_some(first),
        None => (0..nodes.len()).find(is_null).map(|index| (index, &Value::Null)),
    }
}

#[cold]
fn mismatch(node: &Node, value: &Value, is_derived: bool) -> Error {
    let kind = &node.schema.kind;
    Error::Data(match (&node.form, value, is_derived) {
        (Form::Enum(_), Value::String(it), true) => format!("{it:?} is not a symbol of its enum"),
        (Form::Enum(_), Value::String(_), false) => "the text is not a symbol of its enum".into(),
        (Form::Union(_), _, true) => "a union needs a value for exactly one member".into(),
        (_, _, true) => format!("the value does not match its schema: expected {kind:?}"),
        (_, Value::Null, false) => "null is not allowed by the Avro schema".into(),
        _ => "the value does not match the Avro schema".into(),
    })
}

/// Appends a value of a fixed type. A shorter decimal is sign-extended.
fn write_fixed(
    out: &mut Vec<u8>,
    schema: &Schema,
    content: &[u8],
    size: usize,
) -> Result<(), Error> {
    let padding = size.checked_sub(content.len());
    let Some(padding) = padding.filter(|it| *it == 0 || schema.is(connector::logical::DECIMAL))
    else {
        return Err(Error::data("the value does not match the Avro schema"));
    };
    let is_negative = content.first().is_some_and(|first| *first >= 0x80);
    out.put_bytes(if is_negative { 0xff } else { 0 }, padding);
    out.put_slice(content);
    Ok(())
}

fn block<T>(
    out: &mut Vec<u8>,
    items: &[T],
    mut write: impl FnMut(&mut Vec<u8>, &T) -> Result<(), Error>,
) -> Result<(), Error> {
    if !items.is_empty() {
        put_long(out, items.len() as i64);
        items.iter().try_for_each(|item| write(out, item))?;
    }
    put_long(out, 0);
    Ok(())
}

#[cold]
pub(super) fn malformed(error: Malformed) -> Error {
    match error {
        Malformed::EmptyItems(_) => {
            Error::data("invalid Avro data: an array has too many zero-length items")
        }
        error => Error::Data(format!("invalid Avro data: {error}")),
    }
}

/// Reads the one value that `source` holds.
pub(super) fn read(source: &Bytes, node: &Node) -> Result<Value, Error> {
    let mut decoder = Decoder::new(source, Some(source));
    let value = decoder.value(node)?;
    decoder.finish().map(|()| value)
}

pub(super) struct Decoder<'a> {
    pub(super) source: &'a [u8],
    /// The same, if values of bytes may be slices of it instead of copies.
    shared: Option<&'a Bytes>,
    pub(super) input: Input<'a>,
    pub(super) memory: Allowance,
}

impl<'a> Decoder<'a> {
    pub(super) fn new(source: &'a [u8], shared: Option<&'a Bytes>) -> Self {
        Decoder { source, shared, input: Input::new(source), memory: Allowance::default() }
    }

    pub(super) fn finish(&self) -> Result<(), Error> {
        if self.input.left() > 0 {
            return Err(Error::data("there are trailing bytes after the Avro value"));
        }
        Ok(())
    }

    /// A part of the source as a value.
    pub(super) fn share(&self, part: &[u8]) -> Value {
        let copy = || Bytes::copy_from_slice(part);
        Value::Bytes(self.shared.map_or_else(copy, |source| source.slice_ref(part)))
    }

    pub(super) fn position(&self) -> usize {
        self.source.len() - self.input.left()
    }

    pub(super) fn value(&mut self, node: &Node) -> Result<Value, Error> {
        Ok(match &node.form {
            Form::Null => Value::Null,
            Form::Boolean => Value::Boolean(self.input.boolean().map_err(malformed)?),
            Form::Int => {
                let number = self.input.long().map_err(malformed)?;
                let value = match node.schema.kind {
                    Kind::Int8 => i8::try_from(number).map(Value::Int8),
                    Kind::Int16 => i16::try_from(number).map(Value::Int16),
                    _ => i32::try_from(number).map(Value::Int32),
                };
                value
                    .map_err(|_| Error::Data(format!("{number} is out of range for its schema")))?
            }
            Form::Long => Value::Int64(self.input.long().map_err(malformed)?),
            Form::Float => Value::Float32(self.input.float().map_err(malformed)?),
            Form::Double => Value::Float64(self.input.double().map_err(malformed)?),
            Form::Bytes => {
                let bytes = self.input.bytes().map_err(malformed)?;
                self.share(bytes)
            }
            Form::Fixed(size) => {
                let bytes = self.input.fixed(*size).map_err(malformed)?;
                self.share(bytes)
            }
            Form::String => Value::text(self.input.text().map_err(malformed)?),
            Form::Enum(symbols) => {
                let at = self.input.index(symbols.len(), "enum symbols").map_err(malformed)?;
                Value::String(symbols[at].clone())
            }
            Form::Array(item) => Value::Array(self.items(1, |this| this.value(item))?),
            Form::Map(key, item) => {
                Value::Map(self.items(2, |this| Ok((this.value(key)?, this.value(item)?)))?)
            }
            Form::Record(fields) => {
                self.memory.take(fields.len())?;
                let mut values = Vec::with_capacity(fields.len());
                for field in fields {
                    values.push(self.value(field)?);
                }
                Value::Struct(values)
            }
            Form::Optional(nodes) => {
                let at = self.input.index(nodes.len(), "union branches").map_err(malformed)?;
                self.value(&nodes[at])?
            }
            Form::Union(nodes) => self.union(nodes)?,
            Form::Recursive(record) => {
                let value = record.take(self)?;
                self.memory.take_text(value)?
            }
        })
    }

    /// A union of several types is a struct with one field for each branch but null; only the one
    /// that is there has a value.
    fn union(&mut self, nodes: &[Node]) -> Result<Value, Error> {
        let at = self.input.index(nodes.len(), "union branches").map_err(malformed)?;
        if matches!(nodes[at].form, Form::Null) {
            return Ok(Value::Null);
        }
        let mut value = Some(self.value(&nodes[at])?);
        self.memory.take(nodes.len())?;
        let fields = nodes.iter().enumerate().filter(|(_, node)| !matches!(node.form, Form::Null));
        let values = fields.map(|(index, _)| value.take_if(|_| index == at).unwrap_or(Value::Null));
        Ok(Value::Struct(values.collect()))
    }

    /// Reads the blocks of an array or a map.
    fn items<T>(
        &mut self,
        values_per_item: usize,
        item: impl Fn(&mut Self) -> Result<T, Error>,
    ) -> Result<Vec<T>, Error> {
        let mut items = Vec::new();
        while let Some(count) = self.input.block().map_err(malformed)? {
            for _ in 0..count {
                let before = self.input.left();
                self.memory.take(values_per_item)?;
                items.push(item(self)?);
                self.input.item_since(before).map_err(malformed)?;
            }
        }
        Ok(items)
    }
}

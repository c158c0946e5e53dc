//! Writes requests and reads responses as the definitions say.
//!
//! It stands apart from the generated code, since it has to write what no client would: null where
//! it is not allowed, and bodies that end too soon.

use super::value::{Value, default};
use crate::codegen::model::{Field, Kind, Message, Struct, Versions};

/// The message in a version.
pub(super) fn encode(message: &Message, version: i16, value: &Value) -> Vec<u8> {
    let mut out = Vec::new();
    let form = Form { message, version, flexible: is_flexible(message, version) };
    if let Some(root) = message.structs.first() {
        form.write_struct(root, value, &mut out);
    }
    out
}

/// Reads a message in a version; all bytes have to belong to it.
pub(super) fn decode(message: &Message, version: i16, bytes: &[u8]) -> Result<Value, String> {
    let form = Form { message, version, flexible: is_flexible(message, version) };
    let root = message.structs.first().ok_or("no fields")?;
    let mut rest = bytes;
    let value = form.read_struct(root, &mut rest)?;
    if rest.is_empty() { Ok(value) } else { Err(format!("{} bytes too many", rest.len())) }
}

/// Whether a message has tagged fields in a version.
pub(super) fn is_flexible(message: &Message, version: i16) -> bool {
    message.flexible_from.is_some_and(|from| version >= from)
}

/// Whether a range of versions has this one.
pub(super) fn has(versions: Versions, version: i16) -> bool {
    (versions.min..=versions.max).contains(&version)
}

fn uvarint(mut number: u64, out: &mut Vec<u8>) {
    while number >= 0x80 {
        out.push(number as u8 | 0x80);
        number >>= 7;
    }
    out.push(number as u8);
}

struct Form<'a> {
    message: &'a Message,
    version: i16,
    flexible: bool,
}

impl Form<'_> {
    fn write_struct(&self, inner: &Struct, value: &Value, out: &mut Vec<u8>) {
        let Value::Struct(values) = value else { return };
        let mut tagged = Vec::new();
        let here = inner.fields.iter().zip(values);
        for (field, (_, value)) in here.filter(|(field, _)| has(field.versions, self.version)) {
            match field.tag {
                Some(tag) if *value != default(self.message, field) => {
                    let mut bytes = Vec::new();
                    self.write(field, value, &mut bytes);
                    tagged.push((tag, bytes));
                }
                Some(_) => {}
                None => self.write(field, value, out),
            }
        }
        if self.flexible {
            uvarint(tagged.len() as u64, out);
            for (tag, bytes) in tagged {
                uvarint(tag.into(), out);
                uvarint(bytes.len() as u64, out);
                out.extend(bytes);
            }
        }
    }

    /// A length, or none for null: one more than it is in flexible versions.
    fn write_length(&self, length: Option<usize>, flexible: bool, out: &mut Vec<u8>) {
        match length {
            length if flexible => uvarint(length.map_or(0, |length| length as u64 + 1), out),
            Some(length) => out.extend((length as i32).to_be_bytes()),
            None => out.extend((-1_i32).to_be_bytes()),
        }
    }

    fn write(&self, field: &Field, value: &Value, out: &mut Vec<u8>) {
        let flexible = self.flexible && !field.inflexible;
        if !field.array {
            return self.write_element(field, value, flexible, out);
        }
        let Value::List(list) = value else { return self.write_length(None, flexible, out) };
        self.write_length(Some(list.len()), flexible, out);
        for value in list {
            self.write_element(field, value, flexible, out);
        }
    }

    fn write_element(&self, field: &Field, value: &Value, flexible: bool, out: &mut Vec<u8>) {
        let number = match value {
            Value::Int(number) => *number,
            Value::Bool(flag) => i64::from(*flag),
            _ => 0,
        };
        match &field.kind {
            Kind::Bool | Kind::Int8 => out.push(number as u8),
            Kind::Int16 | Kind::Uint16 => out.extend((number as u16).to_be_bytes()),
            Kind::Int32 | Kind::Uint32 => out.extend((number as u32).to_be_bytes()),
            Kind::Int64 => out.extend(number.to_be_bytes()),
            Kind::Float64 => {
                let float = if let Value::Float(float) = value { *float } else { 0.0 };
                out.extend(float.to_be_bytes());
            }
            Kind::Uuid => out.extend(if let Value::Uuid(id) = value { *id } else { [0; 16] }),
            Kind::String => {
                let text = if let Value::Text(text) = value { Some(text) } else { None };
                match text {
                    text if flexible => self.write_length(text.map(String::len), true, out),
                    Some(text) => out.extend((text.len() as i16).to_be_bytes()),
                    None => out.extend((-1_i16).to_be_bytes()),
                }
                out.extend(text.into_iter().flat_map(|text| text.bytes()));
            }
            Kind::Bytes | Kind::Records => {
                let bytes = if let Value::Bytes(bytes) = value { Some(bytes) } else { None };
                self.write_length(bytes.map(Vec::len), flexible, out);
                out.extend(bytes.into_iter().flatten());
            }
            Kind::Struct(name) => {
                let Some(inner) = self.message.find(name) else { return };
                if !field.array && field.nullable.is_some_and(|null| has(null, self.version)) {
                    out.push(if *value == Value::Null { 0xff } else { 1 });
                }
                self.write_struct(inner, value, out);
            }
        }
    }

    fn read_struct(&self, inner: &Struct, rest: &mut &[u8]) -> Result<Value, String> {
        let mut values: Vec<(String, Value)> = Vec::new();
        for field in &inner.fields {
            let here = field.tag.is_none() && has(field.versions, self.version);
            let value = if here { self.read(field, rest)? } else { default(self.message, field) };
            values.push((field.name.clone(), value));
        }
        if self.flexible {
            for _ in 0..read_uvarint(rest)? {
                let (tag, length) = (read_uvarint(rest)?, read_uvarint(rest)?);
                let mut bytes = take(rest, length as usize)?;
                let known = inner.fields.iter().position(|field| {
                    field.tag.map(u64::from) == Some(tag) && has(field.versions, self.version)
                });
                let at = known.ok_or_else(|| format!("unknown tag {tag} in {}", inner.name))?;
                values[at].1 = self.read(&inner.fields[at], &mut bytes)?;
                if !bytes.is_empty() {
                    return Err(format!("tag {tag} of {} is too long", inner.name));
                }
            }
        }
        values.retain(|(name, _)| {
            inner.fields.iter().any(|f| f.name == *name && has(f.versions, self.version))
        });
        Ok(Value::Struct(values))
    }

    fn read(&self, field: &Field, rest: &mut &[u8]) -> Result<Value, String> {
        let flexible = self.flexible && !field.inflexible;
        if !field.array {
            return self.read_element(field, flexible, rest);
        }
        let Some(count) = read_length(flexible, rest)? else { return self.null(field) };
        let mut list = Vec::new();
        for _ in 0..count {
            list.push(self.read_element(field, flexible, rest)?);
        }
        Ok(Value::List(list))
    }

    /// Null, where that is allowed.
    fn null(&self, field: &Field) -> Result<Value, String> {
        let allowed = field.nullable.is_some_and(|null| has(null, self.version));
        if allowed { Ok(Value::Null) } else { Err(format!("{} is null", field.name)) }
    }

    fn read_element(
        &self,
        field: &Field,
        flexible: bool,
        rest: &mut &[u8],
    ) -> Result<Value, String> {
        Ok(match &field.kind {
            Kind::Bool => Value::Bool(number(rest, 1)? != 0),
            Kind::Int8 => Value::Int((number(rest, 1)? as i8).into()),
            Kind::Int16 => Value::Int((number(rest, 2)? as i16).into()),
            Kind::Uint16 => Value::Int(number(rest, 2)? as i64),
            Kind::Int32 => Value::Int((number(rest, 4)? as i32).into()),
            Kind::Uint32 => Value::Int(number(rest, 4)? as i64),
            Kind::Int64 => Value::Int(number(rest, 8)? as i64),
            Kind::Float64 => Value::Float(f64::from_bits(number(rest, 8)?)),
            Kind::Uuid => {
                let mut id = [0; 16];
                id.copy_from_slice(take(rest, 16)?);
                Value::Uuid(id)
            }
            Kind::String => {
                let length = if flexible {
                    read_length(true, rest)?
                } else {
                    usize::try_from(number(rest, 2)? as i16).ok()
                };
                let Some(length) = length else { return self.null(field) };
                Value::Text(String::from_utf8_lossy(take(rest, length)?).into_owned())
            }
            Kind::Bytes | Kind::Records => {
                let Some(length) = read_length(flexible, rest)? else { return self.null(field) };
                Value::Bytes(take(rest, length)?.to_vec())
            }
            Kind::Struct(name) => {
                let inner = self.message.find(name).ok_or_else(|| format!("no struct {name}"))?;
                let may_be_null = field.nullable.is_some_and(|null| has(null, self.version));
                if may_be_null && !field.array && number(rest, 1)? as i8 <= 0 {
                    return Ok(Value::Null);
                }
                self.read_struct(inner, rest)?
            }
        })
    }
}

fn take<'a>(rest: &mut &'a [u8], length: usize) -> Result<&'a [u8], String> {
    let (taken, left) = rest.split_at_checked(length).ok_or("unexpected end of input")?;
    *rest = left;
    Ok(taken)
}

fn number(rest: &mut &[u8], bytes: usize) -> Result<u64, String> {
    Ok(take(rest, bytes)?.iter().fold(0, |number, byte| number << 8 | u64::from(*byte)))
}

fn read_uvarint(rest: &mut &[u8]) -> Result<u64, String> {
    let mut value = 0;
    for shift in (0..63).step_by(7) {
        let byte = number(rest, 1)?;
        value |= (byte & 0x7f) << shift;
        if byte < 0x80 {
            return Ok(value);
        }
    }
    Err("unterminated varint".to_owned())
}

fn read_length(flexible: bool, rest: &mut &[u8]) -> Result<Option<usize>, String> {
    let length = if flexible {
        read_uvarint(rest)?.checked_sub(1).map(|length| length as usize)
    } else {
        usize::try_from(number(rest, 4)? as i32).ok()
    };
    Ok(length)
}

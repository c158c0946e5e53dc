//! Numbers, texts and tables as AMQP 0-9-1 writes them.

use std::sync::{Arc, LazyLock};

use bytes::{BufMut, Bytes};
use connector::{Data, Kind, Refused, Schema, Value, logical};

/// A table in a table counts as one level. Deeper ones are no honest headers.
const DEPTH_MAX: usize = 32;
/// The longest short text.
pub(crate) const SHORT_BYTES_MAX: usize = 255;

/// Names with their values, such as the headers of a message.
pub(crate) type Table = Vec<(Arc<str>, Data)>;

/// What came is not AMQP 0-9-1.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Malformed;

/// Schemas of single values, which all records share.
struct Schemas {
    boolean: Arc<Schema>,
    int8: Arc<Schema>,
    int16: Arc<Schema>,
    int32: Arc<Schema>,
    int64: Arc<Schema>,
    float32: Arc<Schema>,
    float64: Arc<Schema>,
    text: Arc<Schema>,
    bytes: Arc<Schema>,
    timestamp: Arc<Schema>,
}

static SCHEMAS: LazyLock<Schemas> = LazyLock::new(|| {
    let of = |kind| Arc::new(Schema::new(kind).optional());
    Schemas {
        boolean: of(Kind::Boolean),
        int8: of(Kind::Int8),
        int16: of(Kind::Int16),
        int32: of(Kind::Int32),
        int64: of(Kind::Int64),
        float32: of(Kind::Float32),
        float64: of(Kind::Float64),
        text: of(Kind::String),
        bytes: of(Kind::Bytes),
        timestamp: Arc::new(
            Schema::new(Kind::Int64).optional().named(logical::TIMESTAMP).version(1),
        ),
    }
});

/// Gives a value the schema of its form; lists and tables have none.
pub(crate) fn typed(value: Value) -> Data {
    let schema = match value {
        Value::Boolean(_) => &SCHEMAS.boolean,
        Value::Int8(_) => &SCHEMAS.int8,
        Value::Int16(_) => &SCHEMAS.int16,
        Value::Int32(_) => &SCHEMAS.int32,
        Value::Int64(_) => &SCHEMAS.int64,
        Value::Float32(_) => &SCHEMAS.float32,
        Value::Float64(_) => &SCHEMAS.float64,
        Value::Null | Value::String(_) => &SCHEMAS.text,
        Value::Bytes(_) => &SCHEMAS.bytes,
        Value::Array(_) | Value::Map(_) | Value::Struct(_) => return Data::plain(value),
    };
    Data::new(Arc::clone(schema), value)
}

/// A time, which AMQP has in seconds.
pub(crate) fn time(seconds: u64) -> Data {
    let ms = i64::try_from(seconds).unwrap_or(i64::MAX).saturating_mul(1_000);
    Data::new(Arc::clone(&SCHEMAS.timestamp), Value::Int64(ms))
}

/// What is left of the bytes of a method or a table.
pub(crate) struct Input<'a>(pub(crate) &'a [u8]);

impl<'a> Input<'a> {
    pub(crate) fn take(&mut self, count: usize) -> Result<&'a [u8], Malformed> {
        let (taken, rest) = self.0.split_at_checked(count).ok_or(Malformed)?;
        self.0 = rest;
        Ok(taken)
    }

    fn array<const N: usize>(&mut self) -> Result<[u8; N], Malformed> {
        let (taken, rest) = self.0.split_first_chunk().ok_or(Malformed)?;
        self.0 = rest;
        Ok(*taken)
    }

    pub(crate) fn u8(&mut self) -> Result<u8, Malformed> {
        self.array().map(u8::from_be_bytes)
    }

    pub(crate) fn u16(&mut self) -> Result<u16, Malformed> {
        self.array().map(u16::from_be_bytes)
    }

    pub(crate) fn u32(&mut self) -> Result<u32, Malformed> {
        self.array().map(u32::from_be_bytes)
    }

    pub(crate) fn u64(&mut self) -> Result<u64, Malformed> {
        self.array().map(u64::from_be_bytes)
    }

    /// A text of at most 255 bytes.
    pub(crate) fn short(&mut self) -> Result<Arc<str>, Malformed> {
        let length = self.u8()?;
        Ok(String::from_utf8_lossy(self.take(length.into())?).into())
    }

    /// Bytes after their length.
    pub(crate) fn long(&mut self) -> Result<&'a [u8], Malformed> {
        let length = self.u32()?;
        self.take(usize::try_from(length).map_err(|_| Malformed)?)
    }

    pub(crate) fn table(&mut self) -> Result<Table, Malformed> {
        self.table_within(DEPTH_MAX)
    }

    fn table_within(&mut self, depth: usize) -> Result<Table, Malformed> {
        let mut inner = Input(self.long()?);
        let mut table = Vec::new();
        while !inner.0.is_empty() {
            table.push((inner.short()?, inner.value(depth)?));
        }
        Ok(table)
    }

    /// Reads a value after the letter of its type, as RabbitMQ knows them.
    fn value(&mut self, depth: usize) -> Result<Data, Malformed> {
        let depth = depth.checked_sub(1).ok_or(Malformed)?;
        Ok(typed(match self.u8()? {
            b't' => Value::Boolean(self.u8()? != 0),
            b'b' => Value::Int8(i8::from_be_bytes(self.array()?)),
            b'B' => Value::Int16(self.u8()?.into()),
            b's' => Value::Int16(i16::from_be_bytes(self.array()?)),
            b'u' => Value::Int32(self.u16()?.into()),
            b'I' => Value::Int32(i32::from_be_bytes(self.array()?)),
            b'i' => Value::Int64(self.u32()?.into()),
            b'l' | b'L' => Value::Int64(i64::from_be_bytes(self.array()?)),
            b'f' => Value::Float32(f32::from_be_bytes(self.array()?)),
            b'd' => Value::Float64(f64::from_be_bytes(self.array()?)),
            b'D' => {
                let (scale, digits) = (self.u8()?, i32::from_be_bytes(self.array()?));
                Value::Float64(f64::from(digits) / 10_f64.powi(scale.into()))
            }
            b'S' => {
                let bytes = self.long()?;
                match std::str::from_utf8(bytes) {
                    Ok(text) => Value::text(text),
                    Err(_) => Value::Bytes(Bytes::copy_from_slice(bytes)),
                }
            }
            b'x' => Value::Bytes(Bytes::copy_from_slice(self.long()?)),
            b'T' => return Ok(time(self.u64()?)),
            b'V' => Value::Null,
            b'A' => {
                let mut inner = Input(self.long()?);
                let mut values = Vec::new();
                while !inner.0.is_empty() {
                    values.push(inner.value(depth)?.value);
                }
                Value::Array(values)
            }
            b'F' => {
                let table = self.table_within(depth)?;
                let pairs = table.into_iter().map(|(name, data)| (Value::String(name), data.value));
                Value::Map(pairs.collect())
            }
            _ => return Err(Malformed),
        }))
    }
}

/// Writes a text of at most 255 bytes; settings and records are checked before.
pub(crate) fn put_short(out: &mut Vec<u8>, text: &str) {
    let length = text.len().min(SHORT_BYTES_MAX);
    out.put_u8(length as u8);
    out.put_slice(&text.as_bytes()[..length]);
}

/// Writes what `fill` adds after its length.
pub(crate) fn put_long<E>(
    out: &mut Vec<u8>,
    fill: impl FnOnce(&mut Vec<u8>) -> Result<(), E>,
) -> Result<(), E> {
    let at = out.len();
    out.put_u32(0);
    fill(out)?;
    // Records and settings are far below 4 GiB.
    let length = u32::try_from(out.len() - at - 4).unwrap_or(u32::MAX);
    out[at..at + 4].copy_from_slice(&length.to_be_bytes());
    Ok(())
}

/// Writes headers.
///
/// # Errors
/// A name is too long, or a value has no form in AMQP.
pub(crate) fn put_table<'a>(
    out: &mut Vec<u8>,
    pairs: impl IntoIterator<Item = (&'a str, &'a Value, Option<&'a Schema>)>,
) -> Result<(), Refused> {
    put_long(out, |out| {
        for (name, value, schema) in pairs {
            if name.len() > SHORT_BYTES_MAX {
                let text = "a header name exceeds the AMQP limit of 255 bytes";
                return Err(Refused(text.to_owned()));
            }
            put_short(out, name);
            put_value(out, value, schema)?;
        }
        Ok(())
    })
}

fn put_value(out: &mut Vec<u8>, value: &Value, schema: Option<&Schema>) -> Result<(), Refused> {
    match value {
        Value::Null => out.put_u8(b'V'),
        Value::Boolean(value) => out.put_slice(&[b't', u8::from(*value)]),
        Value::Int8(number) => out.put_slice(&[b'b', number.to_be_bytes()[0]]),
        Value::Int16(number) => {
            out.put_u8(b's');
            out.put_i16(*number);
        }
        Value::Int32(number) => {
            out.put_u8(b'I');
            out.put_i32(*number);
        }
        Value::Int64(ms) if schema.is_some_and(|schema| schema.is(logical::TIMESTAMP)) => {
            out.put_u8(b'T');
            out.put_i64(ms.div_euclid(1_000));
        }
        Value::Int64(number) => {
            out.put_u8(b'l');
            out.put_i64(*number);
        }
        Value::Float32(number) => {
            out.put_u8(b'f');
            out.put_f32(*number);
        }
        Value::Float64(number) => {
            out.put_u8(b'd');
            out.put_f64(*number);
        }
        Value::String(text) => put_bytes(out, b'S', text.as_bytes())?,
        Value::Bytes(bytes) => put_bytes(out, b'x', bytes)?,
        Value::Array(values) => {
            out.put_u8(b'A');
            let inner = match schema.map(|schema| &schema.kind) {
                Some(Kind::Array(inner)) => Some(&**inner),
                _ => None,
            };
            put_long(out, |out| values.iter().try_for_each(|value| put_value(out, value, inner)))?;
        }
        Value::Map(pairs) => {
            out.put_u8(b'F');
            let inner = match schema.map(|schema| &schema.kind) {
                Some(Kind::Map(_, inner)) => Some(&**inner),
                _ => None,
            };
            let named = pairs.iter().map(|(key, value)| {
                let text =
                    "a header contains a map with non-string keys, which AMQP does not support";
                let name = key.as_text().ok_or_else(|| Refused(text.to_owned()))?;
                Ok((name, value, inner))
            });
            put_table(out, named.collect::<Result<Vec<_>, Refused>>()?)?;
        }
        Value::Struct(values) => {
            out.put_u8(b'F');
            let fields = schema.map_or(&[][..], Schema::fields);
            let named = fields.iter().zip(values);
            put_table(
                out,
                named.map(|(field, value)| (&*field.name, value, Some(&*field.schema))),
            )?;
        }
    }
    Ok(())
}

fn put_bytes(out: &mut Vec<u8>, letter: u8, bytes: &[u8]) -> Result<(), Refused> {
    out.put_u8(letter);
    put_long(out, |out| {
        out.put_slice(bytes);
        Ok(())
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn written(value: &Value, schema: Option<&Schema>) -> Vec<u8> {
        let mut out = Vec::new();
        put_table(&mut out, [("name", value, schema)]).expect("it has a form");
        out
    }

    #[test]
    fn values_come_back_as_they_were_written() {
        let nested = Value::Map(vec![(Value::text("queue"), Value::Array(vec![Value::Int64(-7)]))]);
        let simple = [Value::Null, Value::Boolean(true), Value::Int8(-1), Value::Int16(-300)];
        let more = [Value::Int32(-70_000), Value::Float64(0.5), Value::text("ä"), nested];
        for value in simple.into_iter().chain(more) {
            let bytes = written(&value, None);
            let table = Input(&bytes).table().expect("a table");
            assert_eq!(table, [("name".into(), typed(value))]);
        }
        let at = time(1_700_000_000);
        let bytes = written(&at.value, at.schema.as_deref());
        assert_eq!(Input(&bytes).table(), Ok(vec![("name".into(), at)]));
    }

    #[test]
    fn what_is_cut_off_or_nested_without_end_is_refused() {
        let whole = written(&Value::Array(vec![Value::text("a"), Value::Int32(1)]), None);
        for end in 0..whole.len() {
            assert_eq!(Input(&whole[..end]).table(), Err(Malformed), "{end} bytes");
        }
        let deep = (0..1_000).fold(Value::Null, |inner, _| Value::Array(vec![inner]));
        assert_eq!(Input(&written(&deep, None)).table(), Err(Malformed));
    }
}

//! The identity of a row in an upsert table.

use connector::Value;
use schema::protobuf::binary::{write_number, zigzag};

/// Encodes the values of the key columns. Equal keys have equal bytes, also after a column was
/// widened or a union has gained a branch.
pub fn encode_key<'a>(values: impl IntoIterator<Item = &'a Value>) -> Vec<u8> {
    let mut out = Vec::with_capacity(16);
    for value in values {
        encode(value, &mut out);
    }
    out
}

fn encode(value: &Value, out: &mut Vec<u8>) {
    let mut head = |tag: u8, number: u64| {
        out.push(tag);
        write_number(out, number);
    };
    let bits = |number: f64| if number.is_nan() { u64::MAX } else { number.to_bits() };
    match value {
        Value::Null => head(0, 0),
        Value::Boolean(value) => head(1, u64::from(*value)),
        Value::Int8(_) | Value::Int16(_) | Value::Int32(_) | Value::Int64(_) => {
            head(2, zigzag(value.as_integer().unwrap_or_default()));
        }
        Value::Float32(number) => head(3, bits(f64::from(*number))),
        Value::Float64(number) => head(3, bits(*number)),
        Value::String(text) | Value::Number(text) => {
            head(4, text.len() as u64);
            out.extend_from_slice(text.as_bytes());
        }
        Value::Bytes(bytes) => {
            head(5, bytes.len() as u64);
            out.extend_from_slice(bytes);
        }
        Value::Array(items) => {
            head(6, items.len() as u64);
            out.extend(encode_key(items));
        }
        Value::Struct(fields) => {
            let count = fields.iter().rposition(|it| !it.is_null()).map_or(0, |last| last + 1);
            head(7, count as u64);
            out.extend(encode_key(&fields[..count]));
        }
        Value::Map(pairs) => {
            head(8, pairs.len() as u64);
            let mut pairs: Vec<_> = pairs.iter().map(|it| encode_key([&it.0, &it.1])).collect();
            pairs.sort_unstable();
            out.extend(pairs.concat());
        }
    }
}

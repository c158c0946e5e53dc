//! The KAFKA format: one column, as Kafka's own serializers write it.

use sql_types::{SqlType, Value};

use crate::{Error, Result, Strictness};

pub(crate) fn supports(ty: &SqlType) -> bool {
    use SqlType::{Bigint, Bytes, Double, Integer, String};
    matches!(ty, Integer | Bigint | Double | String | Bytes)
}

pub(crate) fn read(bytes: &[u8], ty: &SqlType, strictness: Strictness) -> Result<Value> {
    let size =
        |_| Error::Invalid(format!("{} bytes are not a KAFKA value of type {ty}", bytes.len()));
    Ok(match ty {
        SqlType::Integer => Value::Integer(i32::from_be_bytes(bytes.try_into().map_err(size)?)),
        SqlType::Bigint => Value::Bigint(i64::from_be_bytes(bytes.try_into().map_err(size)?)),
        SqlType::Double => Value::Double(f64::from_be_bytes(bytes.try_into().map_err(size)?)),
        SqlType::String if strictness >= Strictness::Exact && str::from_utf8(bytes).is_err() => {
            return Err(Error::invalid("the bytes are not valid UTF-8"));
        }
        // As Java's StringDeserializer.
        SqlType::String => Value::string(String::from_utf8_lossy(bytes)),
        _ => Value::Bytes(bytes.into()),
    })
}

pub(crate) fn write(value: &Value, out: &mut Vec<u8>) -> Result<()> {
    match value {
        Value::Integer(number) => out.extend(number.to_be_bytes()),
        Value::Bigint(number) => out.extend(number.to_be_bytes()),
        Value::Double(number) => out.extend(number.to_be_bytes()),
        Value::String(text) => out.extend(text.as_bytes()),
        Value::Bytes(bytes) => out.extend(&**bytes),
        _ => return Err(Error::invalid("the KAFKA format does not support the value's type")),
    }
    Ok(())
}

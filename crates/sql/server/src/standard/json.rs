//! The values of results as JSON. They look as in ksqlDB's API, but times keep all their digits.

use sql::table::{ksql_type, to_ksql};
use sql_format::Times;
use sql_scalar::{Env, Type, Value};
use sql_types::time;

pub(crate) fn write_json(out: &mut Vec<u8>, value: &Value, ty: &Type) {
    sql_format::write_json(out, &without_loss(value, ty), &ksql_type(ty), Times::Text);
}

/// Returns a value in ksqlDB's type, with text for the times that this cannot hold.
fn without_loss(value: &Value, ty: &Type) -> Value {
    let text = || Value::string(sql_scalar::to_text(value, ty, &Env::default()));
    match (value, ty) {
        (Value::Bigint(i64::MIN | i64::MAX), Type::Timestamp(_) | Type::Timestamptz(_)) => text(),
        (Value::Bigint(micros), Type::Timestamp(_)) => Value::string(timestamp(*micros)),
        (Value::Bigint(micros), Type::Timestamptz(_)) => Value::string(timestamp(*micros) + "Z"),
        (Value::Bigint(micros), Type::Time(_)) if micros % 1_000 != 0 => text(),
        // Widening would add digits.
        (Value::Double(number), Type::Float4) => Value::Double(
            sql_scalar::to_text(value, ty, &Env::default()).parse().unwrap_or(*number),
        ),
        (Value::Array(items), Type::Array(ty)) => {
            Value::Array(items.iter().map(|item| without_loss(item, ty)).collect())
        }
        (Value::Struct(values), Type::Record(fields)) => {
            let pairs = values.iter().zip(&**fields);
            Value::Struct(pairs.map(|(value, field)| without_loss(value, &field.ty)).collect())
        }
        _ => to_ksql(value.clone(), ty).unwrap_or_else(|_| text()),
    }
}

fn timestamp(micros: i64) -> String {
    let millis = time::format_timestamp(micros.div_euclid(1_000));
    match micros.rem_euclid(1_000) {
        0 => millis,
        rest => format!("{millis}{rest:03}"),
    }
}

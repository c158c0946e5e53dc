//! Converts between the values of Kafka Connect and those of SQL.

use std::collections::HashMap;
use std::sync::Arc;

use connector::{Data, Decimal, Kind, Schema, Value, logical};
use sql_types::{Field, SqlType, Value as SqlValue};

const PRECISION: &str = "connect.decimal.precision";
const SCALE_MAX: i32 = 900;
/// Each object of an array gets the fields of all, which would make a record of distinct ones quadratic.
const CELLS_MAX: usize = 1_000_000;

/// A value with its type. A null or an empty array without a schema has none.
pub(crate) type Typed = (Option<SqlType>, SqlValue);

fn parameter(schema: &Schema, name: &str) -> Option<i32> {
    schema.parameters.get(name)?.parse().ok()
}

fn type_of(schema: &Schema) -> SqlType {
    match (&schema.kind, schema.name.as_deref().unwrap_or_default()) {
        (Kind::Bytes, logical::DECIMAL) => {
            let scale = parameter(schema, "scale").unwrap_or(0).clamp(0, SCALE_MAX).unsigned_abs();
            SqlType::Decimal {
                precision: parameter(schema, PRECISION).map_or(64, i32::unsigned_abs).max(scale),
                scale,
            }
        }
        (Kind::Int32, logical::DATE) => SqlType::Date,
        (Kind::Int32, logical::TIME) => SqlType::Time,
        (Kind::Int64, logical::TIMESTAMP) => SqlType::Timestamp,
        (Kind::Boolean, _) => SqlType::Boolean,
        (Kind::Int8 | Kind::Int16 | Kind::Int32, _) => SqlType::Integer,
        (Kind::Int64, _) => SqlType::Bigint,
        (Kind::Float32 | Kind::Float64, _) => SqlType::Double,
        (Kind::String, _) => SqlType::String,
        (Kind::Bytes, _) => SqlType::Bytes,
        (Kind::Array(item), _) => SqlType::array(type_of(item)),
        (Kind::Map(key, item), _) => SqlType::map(type_of(key), type_of(item)),
        (Kind::Struct(fields), _) => SqlType::structure(
            fields.iter().map(|it| Field::new(it.name.to_uppercase(), type_of(&it.schema))),
        ),
    }
}

/// The error is a noun phrase.
pub(crate) fn to_sql(value: &Value, schema: Option<&Schema>) -> Result<Typed, String> {
    let Some(schema) = schema else { return inferred(value) };
    let inner = |value, schema: &Schema| Ok::<_, String>(to_sql(value, Some(schema))?.1);
    let (ty, mismatch) = (type_of(schema), || "a value that does not match its schema".to_owned());
    let long = || value.as_integer().ok_or_else(mismatch);
    let int = || i32::try_from(long()?).map_err(|_| mismatch());
    let converted = match (value, &schema.kind, &ty) {
        (Value::Null, ..) => SqlValue::Null,
        (_, _, SqlType::Integer) => SqlValue::Integer(int()?),
        (_, _, SqlType::Date) => SqlValue::Date(int()?),
        (_, _, SqlType::Time) => SqlValue::Time(int()?),
        (_, _, SqlType::Timestamp) => SqlValue::Timestamp(long()?),
        (Value::Bytes(bytes), _, SqlType::Decimal { scale, .. }) => {
            let number = Decimal::from_bytes(bytes, parameter(schema, "scale").unwrap_or(0));
            SqlValue::decimal(
                number.and_then(|it| it.with_scale(scale.cast_signed())).ok_or_else(mismatch)?,
            )
        }
        (Value::Array(values), Kind::Array(item), _) => {
            SqlValue::Array(values.iter().map(|it| inner(it, item)).collect::<Result<_, _>>()?)
        }
        (Value::Map(pairs), Kind::Map(keys, items), _) => {
            let pairs =
                pairs.iter().map(|(key, item)| Ok((inner(key, keys)?, inner(item, items)?)));
            SqlValue::Map(pairs.collect::<Result<_, String>>()?)
        }
        (Value::Struct(values), Kind::Struct(fields), _) => SqlValue::Struct(
            values
                .iter()
                .zip(fields)
                .map(|(value, it)| inner(value, &it.schema))
                .collect::<Result<_, _>>()?,
        ),
        _ => Some(inferred(value)?).filter(|it| it.0.as_ref() == Some(&ty)).ok_or_else(mismatch)?.1,
    };
    Ok((Some(ty), converted))
}

/// Converts a value without a schema, as it comes from JSON.
fn inferred(value: &Value) -> Result<Typed, String> {
    let (ty, converted) = match value {
        Value::Null => return Ok((None, SqlValue::Null)),
        Value::Boolean(value) => (SqlType::Boolean, SqlValue::Boolean(*value)),
        Value::Float32(value) => (SqlType::Double, SqlValue::Double((*value).into())),
        Value::Float64(value) => (SqlType::Double, SqlValue::Double(*value)),
        Value::Number(text) => match value.as_double() {
            Some(double) => (SqlType::Double, SqlValue::Double(double)),
            None => exact_number(text).ok_or("a number with too many digits")?,
        },
        Value::String(text) => (SqlType::String, SqlValue::string(&**text)),
        Value::Bytes(bytes) => (SqlType::Bytes, SqlValue::Bytes(bytes[..].into())),
        Value::Array(_) | Value::Map(_) => {
            let ty = common_type(&[value])?;
            return Ok((ty.clone(), fitted(value, ty.as_ref())?));
        }
        other => (
            SqlType::Bigint,
            SqlValue::Bigint(other.as_integer().ok_or("a struct without a schema")?),
        ),
    };
    Ok((Some(ty), converted))
}

fn exact_number(text: &str) -> Option<(SqlType, SqlValue)> {
    let number = text.parse::<Decimal>().ok().filter(|it| it.scale().abs() <= SCALE_MAX)?;
    let number = number.with_scale(number.scale().max(0))?;
    let scale = number.scale().unsigned_abs();
    let precision = number.precision().max(scale);
    Some((SqlType::Decimal { precision, scale }, SqlValue::decimal(number)))
}

fn field_name(key: &Value) -> String {
    key.as_text().unwrap_or_default().to_uppercase()
}

/// Returns the type for values at the same place in an array's items. Objects get the fields of all,
/// integers beside doubles become doubles, and values of other different types become their text.
fn common_type(values: &[&Value]) -> Result<Option<SqlType>, String> {
    let (mut items, mut objects, mut types) = (None::<Vec<&Value>>, Vec::new(), Vec::new());
    for value in values {
        match value {
            Value::Array(values) => items.get_or_insert_default().extend(values),
            Value::Map(pairs) => objects.push(&pairs[..]),
            scalar => types.extend(inferred(scalar)?.0),
        }
    }
    types.dedup();
    Ok(match (items, &objects[..], &types[..]) {
        (None, [], [] | [_]) => types.pop(),
        (None, [], _) if types.iter().all(SqlType::is_number) => Some(SqlType::Double),
        (Some(items), [], []) => common_type(&items)?.map(SqlType::array),
        (None, _, []) => Some(common_struct(&objects)?),
        _ => Some(SqlType::String),
    })
}

fn common_struct(objects: &[&[(Value, Value)]]) -> Result<SqlType, String> {
    let (mut fields, mut places) = (Vec::<(String, Vec<&Value>)>::new(), HashMap::new());
    for (key, value) in objects.iter().copied().flatten() {
        let place = *places.entry(field_name(key)).or_insert_with_key(|name| {
            fields.push((name.clone(), Vec::new()));
            fields.len() - 1
        });
        fields[place].1.push(value);
    }
    if fields.len().saturating_mul(objects.len()) > CELLS_MAX {
        return Err(format!("an array of objects with more than {CELLS_MAX} fields in all"));
    }
    let fields = fields.into_iter().map(|(name, values)| {
        Ok(Field::new(name, common_type(&values)?.unwrap_or(SqlType::String)))
    });
    Ok(SqlType::structure(fields.collect::<Result<Vec<_>, String>>()?))
}

/// Converts a value to the type that [`common_type`] has found for it.
fn fitted(value: &Value, ty: Option<&SqlType>) -> Result<SqlValue, String> {
    let array = |values: &[Value], item| {
        values.iter().map(|it| fitted(it, item)).collect::<Result<_, _>>().map(SqlValue::Array)
    };
    Ok(match (value, ty) {
        (Value::Null | Value::String(_), _) => inferred(value)?.1,
        (Value::Array(values), None) => array(values, None)?,
        (Value::Array(values), Some(SqlType::Array(item))) => array(values, Some(item))?,
        (Value::Map(pairs), Some(SqlType::Struct(fields))) => {
            let named: HashMap<_, _> =
                pairs.iter().rev().map(|(key, it)| (field_name(key), it)).collect();
            let field = |it: &Field| {
                named.get(&*it.name).map_or(Ok(SqlValue::Null), |value| fitted(value, Some(&it.ty)))
            };
            SqlValue::Struct(fields.iter().map(field).collect::<Result<_, _>>()?)
        }
        (_, Some(SqlType::String)) => {
            let json = convert::JsonCodec::new(false).write(&Data::plain(value.clone()))?;
            SqlValue::string(String::from_utf8_lossy(&json))
        }
        (_, Some(SqlType::Double)) if let Some(number) = value.as_integer() => {
            SqlValue::Double(number as f64)
        }
        (Value::Number(text), Some(SqlType::Double)) => {
            SqlValue::Double(text.parse().map_err(|_| "an invalid number")?)
        }
        _ => inferred(value)?.1,
    })
}

pub(crate) fn schema_of(ty: &SqlType) -> Result<Arc<Schema>, String> {
    let named = |kind, name: &str| Schema::new(kind).named(name).version(1);
    let schema = match ty {
        SqlType::Boolean => Schema::new(Kind::Boolean),
        SqlType::Integer => Schema::new(Kind::Int32),
        SqlType::Bigint => Schema::new(Kind::Int64),
        SqlType::Double => Schema::new(Kind::Float64),
        SqlType::String => Schema::new(Kind::String),
        SqlType::Bytes => Schema::new(Kind::Bytes),
        SqlType::Date => named(Kind::Int32, logical::DATE),
        SqlType::Time => named(Kind::Int32, logical::TIME),
        SqlType::Timestamp => named(Kind::Int64, logical::TIMESTAMP),
        SqlType::Decimal { precision, scale } => named(Kind::Bytes, logical::DECIMAL)
            .parameter("scale", scale.to_string())
            .parameter(PRECISION, precision.to_string()),
        SqlType::Array(item) => Schema::new(Kind::Array(schema_of(item)?)),
        SqlType::Map(key, item) => {
            let key = Schema { optional: false, ..Arc::unwrap_or_clone(schema_of(key)?) };
            Schema::new(Kind::Map(key.into(), schema_of(item)?))
        }
        // Its field names would be in upper case.
        SqlType::Struct(_) => {
            return Err("a STRUCT cannot be the result; set each field".to_owned());
        }
    };
    Ok(schema.optional().into())
}

pub(crate) fn from_sql(value: &SqlValue) -> Value {
    match value {
        SqlValue::Null => Value::Null,
        SqlValue::Boolean(value) => Value::Boolean(*value),
        SqlValue::Integer(value) | SqlValue::Date(value) | SqlValue::Time(value) => {
            Value::Int32(*value)
        }
        SqlValue::Bigint(value) | SqlValue::Timestamp(value) => Value::Int64(*value),
        SqlValue::Double(value) => Value::Float64(*value),
        SqlValue::Decimal(number) => Value::Bytes(number.to_bytes().into()),
        SqlValue::String(text) => Value::text(text.as_str()),
        SqlValue::Bytes(bytes) => Value::Bytes(bytes.to_vec().into()),
        SqlValue::Array(items) => Value::Array(items.iter().map(from_sql).collect()),
        SqlValue::Struct(items) => Value::Struct(items.iter().map(from_sql).collect()),
        SqlValue::Map(pairs) => {
            Value::Map(pairs.iter().map(|(key, item)| (from_sql(key), from_sql(item))).collect())
        }
    }
}

/// Returns a result for a record without a schema, where a decimal is a JSON number.
pub(crate) fn without_schema(Data { schema, value }: Data) -> Value {
    let Some(schema) = schema else { return value };
    let inner = |schema: &Arc<Schema>, value| without_schema(Data::new(Arc::clone(schema), value));
    match (&schema.kind, value) {
        (_, Value::Bytes(bytes)) if schema.is(logical::DECIMAL) => {
            let number = Decimal::from_bytes(&bytes, parameter(&schema, "scale").unwrap_or(0));
            // With a point, a whole one is a double too, as long as that keeps its digits.
            let number = number.and_then(|it| it.with_scale(it.scale().max(1)));
            number.map_or(Value::Null, |it| Value::number(&it.to_string()))
        }
        (Kind::Array(item), Value::Array(values)) => {
            Value::Array(values.into_iter().map(|it| inner(item, it)).collect())
        }
        (Kind::Map(_, item), Value::Map(pairs)) => {
            Value::Map(pairs.into_iter().map(|(key, it)| (key, inner(item, it))).collect())
        }
        (_, value) => value,
    }
}

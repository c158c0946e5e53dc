//! Conversions between types: which exist, which are implicit, and what they do.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use sql_types::time::{self, DAY_MS};
use sql_types::{Decimal, Field, Rounding, SqlType, Value, write_double};

use crate::EvalError;
use crate::values::{Content, Outcome, excerpt, map};

/// Returns whether `CAST` converts between the types.
pub(crate) fn can_cast(from: &SqlType, to: &SqlType) -> bool {
    use SqlType as T;
    match (from, to) {
        _ if from == to || (from.is_number() && to.is_number()) => true,
        (T::Bytes, _) => false,
        (_, T::String) | (T::Timestamp, T::Date | T::Time) | (T::Date, T::Timestamp) => true,
        (T::String, _) => !to.is_nested(),
        (T::Array(from), T::Array(to)) => can_cast(from, to),
        (T::Map(key, value), T::Map(to_key, to_value)) => {
            can_cast(key, to_key) && can_cast(value, to_value)
        }
        (T::Struct(from), T::Struct(to)) => to.iter().all(|to| {
            from.iter().find(|from| from.name == to.name).is_none_or(|f| can_cast(&f.ty, &to.ty))
        }),
        _ => false,
    }
}

/// Returns whether a value is converted without `CAST` where the other type is needed.
pub(crate) fn is_implicit(from: &SqlType, to: &SqlType) -> bool {
    (*from == SqlType::String && (to.is_time() || *to == SqlType::Bytes))
        || widest(to, from).as_ref() == Some(to)
}

/// Returns the precision and scale of an exact number type.
pub(crate) fn digits(ty: &SqlType) -> Option<(u32, u32)> {
    match ty {
        SqlType::Integer => Some((10, 0)),
        SqlType::Bigint => Some((19, 0)),
        SqlType::Decimal { precision, scale } => Some((*precision, *scale)),
        _ => None,
    }
}

/// Returns the narrowest type that holds the values of both. Structs unite their fields.
pub(crate) fn widest(a: &SqlType, b: &SqlType) -> Option<SqlType> {
    use SqlType as T;
    Some(match (a, b) {
        _ if a == b => a.clone(),
        (T::Integer | T::Bigint, T::Integer | T::Bigint) => T::Bigint,
        (T::Double, other) | (other, T::Double) if other.is_number() => T::Double,
        (T::Array(a), T::Array(b)) => T::array(widest(a, b)?),
        (T::Map(a, x), T::Map(b, y)) => T::map(widest(a, b)?, widest(x, y)?),
        (T::Struct(a), T::Struct(b)) => unite(a, b, &mut |_, a, b| widest(a, b).ok_or(())).ok()?,
        _ => {
            let ((p1, s1), (p2, s2)) = (digits(a)?, digits(b)?);
            let scale = s1.max(s2);
            T::Decimal { precision: (p1 - s1).max(p2 - s2) + scale, scale }
        }
    })
}

/// Returns a struct with the fields of both. `both` gets the index in `b` of a shared field.
pub(crate) fn unite<E>(
    a: &[Field],
    b: &[Field],
    both: &mut dyn FnMut(usize, &SqlType, &SqlType) -> Result<SqlType, E>,
) -> Result<SqlType, E> {
    let mut fields = a.to_vec();
    for (index, field) in b.iter().enumerate() {
        match fields.iter_mut().find(|known| known.name == field.name) {
            Some(known) => known.ty = both(index, &known.ty, &field.ty)?,
            None => fields.push(field.clone()),
        }
    }
    Ok(SqlType::structure(fields))
}

/// Converts a value between types that `CAST` supports.
///
/// # Errors
/// The value does not fit.
pub fn cast(value: &Value, from: &SqlType, to: &SqlType) -> Outcome {
    use SqlType as T;
    Ok(match (value, from, to) {
        (Value::Null, ..) => Value::Null,
        _ if from == to => value.clone(),
        (Value::String(text), ..) => return parse(text, to),
        (_, _, T::String) => Value::string(to_text(value, from)),
        (Value::Double(number), _, T::Integer | T::Bigint) if number.is_nan() => {
            return Err(EvalError::out_of_range(to));
        }
        (Value::Double(number), _, T::Integer | T::Bigint) => integer(*number as i128, to)?,
        (Value::Double(number), _, T::Decimal { precision, scale }) => {
            let number = decimal_of(*number)?;
            let excess = number.precision().saturating_sub(*precision) as i32;
            fit(&number.rounded(number.scale() - excess, Rounding::HalfUp), *precision, *scale)?
        }
        (Value::Decimal(number), _, T::Integer | T::Bigint) => {
            let whole = i64::try_from(number.rounded(0, Rounding::Down).unscaled()).ok();
            integer(whole.ok_or_else(|| EvalError::out_of_range(to))?.into(), to)?
        }
        (_, _, T::Integer) => integer(value.long().into(), to)?,
        (_, _, T::Bigint) => Value::Bigint(value.long()),
        (_, _, T::Double) => Value::Double(value.double()),
        (_, _, T::Decimal { precision, scale }) => fit(&value.exact(), *precision, *scale)?,
        (Value::Timestamp(ms), _, T::Date) => date(ms.div_euclid(DAY_MS))?,
        (Value::Timestamp(ms), _, T::Time) => Value::Time(ms.rem_euclid(DAY_MS) as i32),
        (Value::Date(days), _, T::Timestamp) => Value::Timestamp(i64::from(*days) * DAY_MS),
        (Value::Array(items), T::Array(from), T::Array(to)) => {
            Value::Array(items.iter().map(|item| cast(item, from, to)).collect::<Result<_, _>>()?)
        }
        (Value::Map(entries), T::Map(key, value), T::Map(to_key, to_value)) => {
            let entries =
                entries.iter().map(|(k, v)| Ok((cast(k, key, to_key)?, cast(v, value, to_value)?)));
            map(entries.collect::<Result<Vec<_>, EvalError>>()?)
        }
        (Value::Struct(values), T::Struct(from), T::Struct(to)) => {
            let field = |to: &Field| {
                let found = from.iter().zip(values.iter()).find(|(from, _)| from.name == to.name);
                found.map_or(Ok(Value::Null), |(from, value)| cast(value, &from.ty, &to.ty))
            };
            Value::Struct(to.iter().map(field).collect::<Result<_, _>>()?)
        }
        _ => return Err(EvalError::new(format!("Cast of {from} to {to} is not supported"))),
    })
}

/// Returns a number as an INTEGER or a BIGINT, unless it is out of range. Java would wrap it.
pub(crate) fn integer(number: i128, ty: &SqlType) -> Outcome {
    let value = match ty {
        SqlType::Integer => i32::try_from(number).map(Value::Integer).ok(),
        _ => i64::try_from(number).map(Value::Bigint).ok(),
    };
    value.ok_or_else(|| EvalError::out_of_range(ty))
}

pub(crate) fn date(days: i64) -> Outcome {
    days.try_into().map(Value::Date).map_err(|_| EvalError::new("The date is out of range"))
}

/// Returns the shortest decimal that reads as this double.
pub(crate) fn decimal_of(number: f64) -> Result<Decimal, EvalError> {
    format!("{number:e}").parse().map_err(|_| EvalError::new(format!("{number} is not a decimal")))
}

/// Rounds half up to the scale, and fails if the whole part does not fit.
pub(crate) fn fit(number: &Decimal, precision: u32, scale: u32) -> Outcome {
    let fits = |number: &Decimal| {
        let whole = i64::from(number.precision()) - i64::from(number.scale());
        number.signum() == 0 || whole <= i64::from(precision - scale)
    };
    let rounded = fits(number).then(|| number.rounded(scale as i32, Rounding::HalfUp));
    rounded.filter(fits).map(Value::decimal).ok_or_else(|| {
        EvalError::new(format!(
            "Numeric field overflow: A field with precision {precision} and scale {scale} must \
             round to an absolute value less than 10^{}. Got {}",
            precision - scale,
            excerpt(&number.to_string()),
        ))
    })
}

/// Removes what Java's `trim` does.
pub(crate) fn trim(text: &str) -> &str {
    text.trim_matches(|c| c <= ' ')
}

/// Reads a start of `true`, `yes`, `false` or `no`.
pub(crate) fn parse_boolean(text: &str) -> Option<bool> {
    let text = trim(text);
    let starts = |word: &str| word.get(..text.len()).is_some_and(|s| s.eq_ignore_ascii_case(text));
    let words = [("true", true), ("yes", true), ("false", false), ("no", false)];
    words.into_iter().find(|(word, _)| !text.is_empty() && starts(word)).map(|(_, value)| value)
}

/// Converts a string.
pub(crate) fn parse(text: &str, to: &SqlType) -> Outcome {
    let trimmed = trim(text);
    let value = match to {
        SqlType::String => Some(Value::string(text)),
        SqlType::Boolean => Some(Value::Boolean(parse_boolean(text) == Some(true))),
        SqlType::Integer => trimmed.parse().ok().map(Value::Integer),
        SqlType::Bigint => trimmed.parse().ok().map(Value::Bigint),
        SqlType::Double => trimmed.parse().ok().filter(|n: &f64| n.is_finite()).map(Value::Double),
        SqlType::Decimal { precision, scale } => {
            trimmed.parse().ok().map(|number| fit(&number, *precision, *scale)).transpose()?
        }
        SqlType::Bytes => crate::functions::decode_base64(trimmed).map(|b| Value::Bytes(b.into())),
        SqlType::Time => time::parse_time(trimmed).map(Value::Time),
        SqlType::Date => time::parse_date(trimmed).map(Value::Date),
        SqlType::Timestamp => time::parse_timestamp(trimmed).map(Value::Timestamp),
        SqlType::Array(_) | SqlType::Map(..) | SqlType::Struct(_) => None,
    };
    value.ok_or_else(|| invalid_syntax(text, to))
}

pub(crate) fn invalid_syntax(text: &str, ty: &SqlType) -> EvalError {
    EvalError::new(format!("invalid input syntax for type {}: {}.", ty.base_name(), excerpt(text)))
}

/// Returns the text of `CAST(value AS STRING)`.
pub(crate) fn to_text(value: &Value, ty: &SqlType) -> String {
    let list = |open: &str, parts: Vec<String>, separator: &str, close: &str| {
        [open, &parts.join(separator), close].concat()
    };
    match (value, ty) {
        (Value::Boolean(value), _) => value.to_string(),
        (Value::Integer(_) | Value::Bigint(_), _) => value.long().to_string(),
        (Value::Double(number), _) => {
            let mut text = String::new();
            write_double(&mut text, *number);
            text
        }
        (Value::Decimal(number), _) => number.plain(),
        (Value::String(text), _) => text.to_string(),
        (Value::Bytes(bytes), _) => STANDARD.encode(bytes),
        (Value::Time(ms), _) => time::format_seconds(*ms),
        (Value::Date(days), _) => time::format_date(*days),
        (Value::Timestamp(ms), _) => time::format_timestamp(*ms),
        (Value::Array(items), SqlType::Array(ty)) => {
            list("[", items.iter().map(|item| to_text(item, ty)).collect(), ", ", "]")
        }
        (Value::Map(entries), SqlType::Map(key, value)) => {
            let entries = entries.iter().map(|(k, v)| to_text(k, key) + "=" + &to_text(v, value));
            list("{", entries.collect(), ", ", "}")
        }
        (Value::Struct(values), SqlType::Struct(fields)) => {
            let present = fields.iter().zip(values.iter()).filter(|(_, value)| !value.is_null());
            let parts =
                present.map(|(field, v)| format!("{}={}", field.name, to_text(v, &field.ty)));
            list("Struct{", parts.collect(), ",", "}")
        }
        _ => "null".to_owned(),
    }
}

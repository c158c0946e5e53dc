//! Reads the Extended JSON in Debezium's MongoDB events, and infers Connect schemas for it.

use std::borrow::Cow;
use std::sync::Arc;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use connector::debezium::Adjustment;
use connector::{Field, Kind, Schema, Value, logical};
use indexmap::IndexMap;
use schema::json::{self, Dialect, Json};

/// The JSON of a 16 MiB document is several times as large.
const TEXT_BYTES_MAX: usize = 256 << 20;

pub(super) type Document = IndexMap<String, Bson>;

/// A BSON value as Connect sees it.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum Bson {
    Null,
    Scalar(Value),
    /// Milliseconds since the Unix epoch.
    Time(i64),
    Regex {
        pattern: String,
        options: String,
    },
    Array(Vec<Bson>),
    Document(Document),
}

/// How documents become structs.
#[derive(Clone, Copy)]
pub(super) struct Mapping {
    /// Whether an array becomes a struct with the fields `_0`, `_1` and so on.
    pub(super) arrays_as_structs: bool,
    pub(super) names: Adjustment,
}

pub(super) fn parse(text: &str) -> Result<Bson, String> {
    let json = json::read_at_most(
        &quote_non_finite(text),
        Dialect::Floats,
        TEXT_BYTES_MAX,
        "bytes of JSON",
    );
    convert(json.map_err(|error| format!("invalid JSON: {error}"))?)
}

/// The Java driver writes NaN and the infinities bare.
fn quote_non_finite(text: &str) -> Cow<'_, str> {
    if !text.contains("NaN") && !text.contains("Infinity") {
        return Cow::Borrowed(text);
    }
    let (mut out, mut characters) = (String::new(), text.chars());
    let mut is_in_string = false;
    loop {
        let rest = characters.as_str();
        let word = ["NaN", "Infinity", "-Infinity"]
            .into_iter()
            .find(|word| !is_in_string && rest.starts_with(word));
        if let Some(word) = word {
            out.push_str(&format!("{{\"$numberDouble\": \"{word}\"}}"));
            characters = rest[word.len()..].chars();
            continue;
        }
        let Some(character) = characters.next() else { return Cow::Owned(out) };
        out.push(character);
        match character {
            '"' => is_in_string = !is_in_string,
            '\\' => out.extend(characters.next()),
            _ => {}
        }
    }
}

fn convert(json: Json) -> Result<Bson, String> {
    if let Some(typed) = typed(&json) {
        return typed;
    }
    Ok(match json.value {
        json::Value::Null => Bson::Null,
        json::Value::Bool(value) => Bson::Scalar(Value::Boolean(value)),
        json::Value::Text(text) => Bson::Scalar(Value::text(text)),
        json::Value::Number(json::Number::Int(number)) => {
            Bson::Scalar(i32::try_from(number).map_or(Value::Int64(number), Value::Int32))
        }
        json::Value::Number(number) => Bson::Scalar(Value::Float64(number.as_f64())),
        json::Value::Array(values) => {
            Bson::Array(values.into_iter().map(convert).collect::<Result<_, _>>()?)
        }
        json::Value::Object(fields) => {
            let defined = fields.into_iter().filter(|(_, value)| value.get("$undefined").is_none());
            let fields = defined.map(|(name, value)| Ok((name, convert(value)?)));
            Bson::Document(fields.collect::<Result<_, String>>()?)
        }
    })
}

/// Converts `{"$oid": …}` and its kin; `None` for any other value.
fn typed(json: &Json) -> Option<Result<Bson, String>> {
    let (name, value) = json.as_object()?.first()?;
    let inner = |name: &str| value.get(name).and_then(Json::as_text);
    let scalar = |value: Option<Value>| value.map(Bson::Scalar);
    let regex = |pattern: Option<&str>, options: Option<&str>| {
        Some(Bson::Regex { pattern: pattern?.to_owned(), options: options?.to_owned() })
    };
    let text = value.as_text();
    let converted = match name.as_str() {
        "$code" if json.get("$scope").is_some() => None,
        "$oid" | "$numberDecimal" | "$code" | "$symbol" => scalar(text.map(Value::text)),
        "$numberInt" => scalar(text.and_then(|text| text.parse().ok()).map(Value::Int32)),
        "$numberLong" => scalar(text.and_then(|text| text.parse().ok()).map(Value::Int64)),
        "$numberDouble" => scalar(text.and_then(|text| text.parse().ok()).map(Value::Float64)),
        "$binary" => {
            let bytes =
                text.or_else(|| inner("base64")).and_then(|text| BASE64_STANDARD.decode(text).ok());
            scalar(bytes.map(|bytes| Value::Bytes(bytes.into())))
        }
        "$date" => integer(value)
            .or_else(|| inner("$numberLong")?.parse().ok())
            .or_else(|| iso_time(text?))
            .map(Bson::Time),
        "$timestamp" => {
            value.get("t").and_then(integer).and_then(|t| t.checked_mul(1_000)).map(Bson::Time)
        }
        "$regex" => regex(text, json.get("$options").and_then(Json::as_text)),
        "$regularExpression" => regex(inner("pattern"), inner("options")),
        "$undefined" => Some(Bson::Null),
        "$minKey" => scalar(Some(Value::text("MinKey"))),
        "$maxKey" => scalar(Some(Value::text("MaxKey"))),
        _ => return None,
    };
    Some(converted.ok_or_else(|| format!("a {name} value has no equivalent in Connect")))
}

fn integer(json: &Json) -> Option<i64> {
    json.as_number()?.as_i64()
}

/// Reads `2020-01-02T03:04:05.12Z`, the only form that the relaxed format writes.
fn iso_time(text: &str) -> Option<i64> {
    let text = text.strip_suffix('Z')?;
    let (whole, fraction) = text.split_once('.').unwrap_or((text, ""));
    let parts: Option<Vec<i64>> =
        whole.split(['-', 'T', ':']).map(|part| part.parse::<u16>().ok().map(i64::from)).collect();
    let [year, month, day, hour, minute, second] = parts?[..] else { return None };
    let ms: i64 = format!("{fraction:0<3}").get(..3)?.parse().ok()?;
    Some(
        (((calendar::checked_days(year, month, day)? * 24 + hour) * 60 + minute) * 60 + second)
            * 1_000
            + ms,
    )
}

impl Mapping {
    /// The common schema of values, which are the elements of an array or a single one. A struct is
    /// named `name`. Without a value that is not null, it is a string.
    pub(super) fn schema(self, name: &str, values: &[&Bson]) -> Result<Schema, String> {
        let mut known = values.iter().copied().filter(|value| **value != Bson::Null).peekable();
        let Some(&first) = known.peek() else { return Ok(Schema::new(Kind::String).optional()) };
        if let Some(kind) = widest_number(known.clone()) {
            return Ok(Schema::new(kind).optional());
        }
        let (mut elements, mut fields) = (Vec::new(), IndexMap::<Cow<'_, str>, Vec<&Bson>>::new());
        for value in known {
            match (first, value) {
                (Bson::Document(_), Bson::Document(document)) => {
                    document.iter().for_each(|(name, value)| {
                        fields.entry(name.into()).or_default().push(value)
                    });
                }
                (Bson::Array(_), Bson::Array(values)) if self.arrays_as_structs => {
                    for (index, value) in values.iter().enumerate() {
                        fields.entry(format!("_{index}").into()).or_default().push(value);
                    }
                }
                (Bson::Array(_), Bson::Array(values)) => elements.extend(values),
                (Bson::Time(_), Bson::Time(_)) | (Bson::Regex { .. }, Bson::Regex { .. }) => {}
                (Bson::Scalar(a), Bson::Scalar(b)) if kind(a) == kind(b) => {}
                _ => {
                    return Err(format!(
                        "{name} is an array of different types; set array.encoding=document"
                    ));
                }
            }
        }
        let string = || Schema::new(Kind::String).optional();
        let schema = match first {
            Bson::Null => string(),
            Bson::Scalar(value) => Schema::new(kind(value)),
            Bson::Time(_) => Schema::new(Kind::Int64).named(logical::TIMESTAMP).version(1),
            Bson::Regex { .. } => Schema::of_fields([("regex", string()), ("options", string())])
                .named("io.debezium.mongodb.regex"),
            Bson::Array(_) if !self.arrays_as_structs => {
                Schema::new(Kind::Array(self.schema(name, &elements)?.into()))
            }
            Bson::Document(_) if fields.is_empty() => Schema::new(Kind::Struct(Vec::new())),
            Bson::Array(_) | Bson::Document(_) => {
                Schema::new(Kind::Struct(self.fields(name, fields)?)).named(name)
            }
        };
        Ok(schema.optional())
    }

    fn fields(
        self,
        parent: &str,
        values: IndexMap<Cow<'_, str>, Vec<&Bson>>,
    ) -> Result<Vec<Field>, String> {
        let mut fields: Vec<Field> = Vec::with_capacity(values.len());
        for (name, values) in values {
            let name = self.names.field_name(&name);
            if self.names != Adjustment::None && fields.iter().any(|field| *field.name == name) {
                return Err(format!("two fields of {parent} are both adjusted to {name}"));
            }
            let schema = Arc::new(self.schema(&format!("{parent}.{name}"), &values)?);
            fields.push(Field { name: name.into(), schema });
        }
        Ok(fields)
    }

    /// Converts a value to the schema that was inferred from it.
    pub(super) fn value(self, schema: &Schema, value: Bson) -> Value {
        let fields: Vec<(String, Bson)> = match (value, &schema.kind) {
            (Bson::Null, _) => return Value::Null,
            (Bson::Scalar(value), kind) => {
                return match (value.as_integer(), kind) {
                    (Some(number), Kind::Int64) => Value::Int64(number),
                    (Some(number), Kind::Float64) => Value::Float64(number as f64),
                    _ => value,
                };
            }
            (Bson::Time(ms), _) => return Value::Int64(ms),
            (Bson::Regex { pattern, options }, _) => {
                return Value::Struct(vec![Value::text(pattern), Value::text(options)]);
            }
            // Debezium leaves empty arrays out when it adjusts names for Avro.
            (Bson::Array(values), _) if values.is_empty() && self.names != Adjustment::None => {
                return Value::Null;
            }
            (Bson::Array(values), Kind::Array(element)) => {
                return Value::Array(
                    values.into_iter().map(|value| self.value(element, value)).collect(),
                );
            }
            (Bson::Array(values), _) => values
                .into_iter()
                .enumerate()
                .map(|(index, value)| (format!("_{index}"), value))
                .collect(),
            (Bson::Document(document), _) => document.into_iter().collect(),
        };
        let mut values = vec![Value::Null; schema.fields().len()];
        for (position, (name, value)) in fields.into_iter().enumerate() {
            let name = self.names.field_name(&name);
            // Fields are in order, except in arrays of documents that differ.
            let in_order = schema.fields().get(position).filter(|field| *field.name == name);
            if let Some((index, field)) =
                in_order.map(|field| (position, field)).or_else(|| schema.field(&name))
            {
                values[index] = self.value(&field.schema, value);
            }
        }
        Value::Struct(values)
    }
}

/// Returns the type that holds all values exactly, if they are numbers.
fn widest_number<'a>(values: impl Iterator<Item = &'a Bson>) -> Option<Kind> {
    let (mut has_long, mut has_double, mut fits_double) = (false, false, true);
    for value in values {
        match value {
            Bson::Scalar(Value::Int32(_)) => {}
            Bson::Scalar(Value::Int64(number)) => {
                has_long = true;
                fits_double &= number.unsigned_abs() <= 1 << f64::MANTISSA_DIGITS;
            }
            Bson::Scalar(Value::Float64(_)) => has_double = true,
            _ => return None,
        }
    }
    if has_double {
        fits_double.then_some(Kind::Float64)
    } else {
        Some(if has_long { Kind::Int64 } else { Kind::Int32 })
    }
}

fn kind(scalar: &Value) -> Kind {
    match scalar {
        Value::Boolean(_) => Kind::Boolean,
        Value::Int32(_) => Kind::Int32,
        Value::Int64(_) => Kind::Int64,
        Value::Float64(_) => Kind::Float64,
        Value::Bytes(_) => Kind::Bytes,
        _ => Kind::String,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TEXT: &str =
        r#"[{"$date": "2020-01-02T03:04:05.12Z"}, "\"NaN", -Infinity, {"$numberLong": "1"}]"#;

    #[test]
    fn strict_and_relaxed_values_are_read() {
        let scalars = [Value::text("\"NaN"), Value::Float64(f64::NEG_INFINITY), Value::Int64(1)];
        let expected =
            std::iter::once(Bson::Time(1_577_934_245_120)).chain(scalars.map(Bson::Scalar));
        assert_eq!(parse(TEXT), Ok(Bson::Array(expected.collect())));
        assert_eq!(parse(r#"{"$minKey": 1}"#), Ok(Bson::Scalar(Value::text("MinKey"))));
    }

    #[test]
    fn numbers_of_an_array_are_widened_unless_digits_would_be_lost() {
        let mapping = Mapping { arrays_as_structs: false, names: Adjustment::None };
        let converted = |text| {
            let array = parse(text)?;
            Ok::<_, String>(mapping.value(&mapping.schema("a", &[&array])?, array))
        };
        assert_eq!(converted("[1, 2.5]"), Ok(Value::Array([1.0, 2.5].map(Value::Float64).into())));
        assert_eq!(
            converted("[1, 4294967296]"),
            Ok(Value::Array([1, 1 << 32].map(Value::Int64).into()))
        );
        assert!(converted("[9007199254740993, 2.5]").is_err());
    }

    #[test]
    fn changed_characters_never_panic() {
        for index in 0..TEXT.len() {
            for replacement in ["", "é", "\\", "\"", "99999999999", "-", "{"] {
                _ = parse(&[&TEXT[..index], replacement, &TEXT[index + 1..]].concat());
            }
        }
    }
}

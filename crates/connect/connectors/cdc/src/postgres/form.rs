//! Types of columns: the schema of each, and how its values are read.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use connector::{Kind, Schema, SettingError, Settings, Value};

use super::settings as s;
use super::text;
use crate::decimal;
use crate::fidelity::{Fidelity, with_labels};
use crate::modes::{Decimals, Modes, TimePrecision, iso_time, iso_timestamp, zero};
use crate::settings as common;

/// A type as the catalogue of the database has it.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct CatalogType {
    pub(crate) name: String,
    pub(crate) kind: CatalogKind,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum CatalogKind {
    Plain,
    /// The labels.
    Enum(Vec<String>),
    /// The type below, and its modifier.
    Domain(Box<CatalogType>, i32),
    Array(Box<CatalogType>),
}

/// How the text of a value becomes a value.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum ColumnFormat {
    Boolean,
    Int16,
    Int32,
    Int64,
    Float32,
    Float64,
    Text,
    Bytes,
    /// A type that has no form of its own, as bytes.
    Unknown,
    Bit,
    Bits,
    Decimal(i32),
    VariableDecimal,
    /// The scale in records, and the fraction digits of the database's locale.
    Money(i32, usize),
    Date,
    Time(u32),
    ZonedTime,
    Timestamp(u32),
    ZonedTimestamp(u32),
    Interval,
    Hstore,
    Point,
    Geometry,
    Vector,
    HalfVector,
    SparseVector,
    Array(Box<ColumnFormat>),
}

/// What the settings say about values.
#[derive(Clone, Debug)]
pub(crate) struct ColumnFormats {
    pub(crate) modes: Modes,
    pub(crate) fidelity: Fidelity,
    is_copy: bool,
    hstore_as_map: bool,
    intervals_as_text: bool,
    money_digits: i32,
    with_unknown: bool,
    placeholder: Arc<[u8]>,
}

impl ColumnFormats {
    pub(crate) fn read(settings: &Settings, placeholder: Arc<[u8]>) -> Result<Self, SettingError> {
        Ok(ColumnFormats {
            modes: Modes::read(settings, &common::TIMES)?,
            fidelity: Fidelity::read(settings)?,
            is_copy: settings.given("ottla.copy").is_some(),
            hstore_as_map: settings.required(&s::HSTORE)?.eq_ignore_ascii_case("map"),
            intervals_as_text: settings.required(&s::INTERVALS)?.eq_ignore_ascii_case("string"),
            money_digits: settings.integer(&s::MONEY_DIGITS)? as i32,
            with_unknown: settings.boolean(&s::UNKNOWN_TYPES)?,
            placeholder,
        })
    }

    /// Finds the form of a column; `None` leaves the column out.
    pub(crate) fn of(&self, column: &CatalogType, modifier: i32) -> Option<(ColumnFormat, Schema)> {
        let known = match &column.kind {
            CatalogKind::Plain => self.plain(&column.name, modifier),
            CatalogKind::Enum(labels) => {
                let schema = logical(Kind::String, "io.debezium.data.Enum");
                let schema = schema.parameter("allowed", labels.join(","));
                Some((
                    ColumnFormat::Text,
                    if self.is_copy { with_labels(schema, labels) } else { schema },
                ))
            }
            CatalogKind::Domain(base, modifier) => return self.of(base, *modifier),
            CatalogKind::Array(element) => self.array(element, modifier),
        };
        let unknown = || {
            if self.fidelity.has_unknown_as_text {
                return (ColumnFormat::Text, Schema::new(Kind::String));
            }
            (ColumnFormat::Unknown, self.modes.binary.schema())
        };
        known.or_else(|| self.with_unknown.then(unknown))
    }

    fn array(&self, element: &CatalogType, modifier: i32) -> Option<(ColumnFormat, Schema)> {
        const LEFT_OUT: &[&str] =
            &["money", "name", "interval", "varbit", "bit", "xml", "point", "refcursor"];
        let (form, schema) = match &element.kind {
            CatalogKind::Plain if LEFT_OUT.contains(&element.name.as_str()) => return None,
            CatalogKind::Plain => self.plain(&element.name, modifier)?,
            CatalogKind::Enum(_) => self.of(element, modifier)?,
            CatalogKind::Domain(..) | CatalogKind::Array(_) => return None,
        };
        let is_enum = matches!(element.kind, CatalogKind::Enum(_));
        let is_required = is_enum && !self.fidelity.has_null_in_enum_arrays;
        let schema = if is_required { schema } else { schema.optional() };
        Some((ColumnFormat::Array(Box::new(form)), Schema::new(Kind::Array(schema.into()))))
    }

    fn plain(&self, name: &str, modifier: i32) -> Option<(ColumnFormat, Schema)> {
        let times = self.modes.times;
        let precision = u32::try_from(modifier).map_or(6, |precision| precision.min(6));
        let text = |schema: &str| (ColumnFormat::Text, logical(Kind::String, schema));
        Some(match name {
            "bool" => (ColumnFormat::Boolean, Schema::new(Kind::Boolean)),
            "int2" => (ColumnFormat::Int16, Schema::new(Kind::Int16)),
            "int4" => (ColumnFormat::Int32, Schema::new(Kind::Int32)),
            "int8" | "oid" => (ColumnFormat::Int64, Schema::new(Kind::Int64)),
            "float4" => (ColumnFormat::Float32, Schema::new(Kind::Float32)),
            "float8" => (ColumnFormat::Float64, Schema::new(Kind::Float64)),
            "text" | "varchar" | "bpchar" | "char" | "name" | "citext" | "inet" | "cidr"
            | "macaddr" | "macaddr8" | "int4range" | "int8range" | "numrange" | "tsrange"
            | "tstzrange" | "daterange" | "isbn" => (ColumnFormat::Text, Schema::new(Kind::String)),
            "uuid" => text("io.debezium.data.Uuid"),
            "json" | "jsonb" => text("io.debezium.data.Json"),
            "xml" => text("io.debezium.data.Xml"),
            "ltree" => text("io.debezium.data.Ltree"),
            "tsvector" => text("io.debezium.data.Tsvector"),
            "bytea" => (ColumnFormat::Bytes, self.modes.binary.schema()),
            "bit" | "varbit" => bits(name, modifier),
            "numeric" => self.numeric(modifier),
            "money" => self.money(usize::try_from(modifier).unwrap_or(2)),
            "date" => (ColumnFormat::Date, times.date_schema()),
            "time" => (ColumnFormat::Time(precision), times.time_schema(precision)),
            "timetz" => {
                (ColumnFormat::ZonedTime, logical(Kind::String, "io.debezium.time.ZonedTime"))
            }
            "timestamp" => (ColumnFormat::Timestamp(precision), times.timestamp_schema(precision)),
            "timestamptz" => {
                let schema = logical(Kind::String, "io.debezium.time.ZonedTimestamp");
                (ColumnFormat::ZonedTimestamp(precision), schema)
            }
            "interval" if self.intervals_as_text => {
                (ColumnFormat::Interval, logical(Kind::String, "io.debezium.time.Interval"))
            }
            "interval" => {
                (ColumnFormat::Interval, logical(Kind::Int64, "io.debezium.time.MicroDuration"))
            }
            "hstore" if self.hstore_as_map => {
                let (key, value) =
                    (Schema::new(Kind::String), Schema::new(Kind::String).optional());
                (ColumnFormat::Hstore, Schema::new(Kind::Map(key.into(), value.into())))
            }
            "hstore" => (ColumnFormat::Hstore, logical(Kind::String, "io.debezium.data.Json")),
            _ => return geometric(name),
        })
    }

    fn numeric(&self, modifier: i32) -> (ColumnFormat, Schema) {
        let decimals = self.modes.decimals;
        if modifier < 4 {
            let schema = self.fidelity.with_scale(decimal::variable_schema(decimals));
            return (ColumnFormat::VariableDecimal, schema);
        }
        let (precision, scale) = ((modifier - 4) >> 16, (modifier - 4) & 0x7ff);
        // The scale has eleven bits, the first of which is its sign.
        let scale = if scale >= 1024 { scale - 2048 } else { scale };
        let schema = decimal::schema(decimals, Some(precision as u32), scale);
        (ColumnFormat::Decimal(scale), schema)
    }

    fn money(&self, fraction: usize) -> (ColumnFormat, Schema) {
        let digits = self.money_digits;
        (ColumnFormat::Money(digits, fraction), decimal::schema(self.modes.decimals, None, digits))
    }

    /// Reads a value; `None` if the text is not of this form.
    pub(crate) fn value(&self, form: &ColumnFormat, bytes: &[u8]) -> Option<Value> {
        let text = std::str::from_utf8(bytes).ok()?;
        let modes = &self.modes;
        Some(match form {
            ColumnFormat::Boolean => Value::Boolean(match text {
                "t" | "true" => true,
                "f" | "false" => false,
                _ => return None,
            }),
            ColumnFormat::Int16 => Value::Int16(text.parse().ok()?),
            ColumnFormat::Int32 => Value::Int32(text.parse().ok()?),
            ColumnFormat::Int64 => Value::Int64(text.parse().ok()?),
            ColumnFormat::Float32 => Value::Float32(text.parse().ok()?),
            ColumnFormat::Float64 => Value::Float64(text.parse().ok()?),
            ColumnFormat::Text => Value::text(text),
            ColumnFormat::Bytes => modes.binary.value(text::bytea(text)?),
            ColumnFormat::Unknown => modes.binary.value(Bytes::copy_from_slice(bytes)),
            ColumnFormat::Bit => Value::Boolean(text == "1"),
            ColumnFormat::Bits => Value::Bytes(text::bits(text)?),
            ColumnFormat::Decimal(scale) => decimal::value(modes.decimals, text, *scale)?,
            ColumnFormat::VariableDecimal => decimal::variable_value(modes.decimals, text)?,
            ColumnFormat::Money(scale, fraction) => {
                decimal::value(modes.decimals, &amount(text, *fraction)?, *scale)?
            }
            ColumnFormat::Date => modes.times.date(text::date(text)?),
            ColumnFormat::Time(precision) => modes.times.time(*precision, text::time(text)?),
            ColumnFormat::ZonedTime => {
                Value::text(format!("{}Z", iso_time(text::zoned_time(text)?, None)))
            }
            ColumnFormat::Timestamp(precision) => {
                modes.times.timestamp(*precision, text::timestamp(text)?)?
            }
            ColumnFormat::ZonedTimestamp(_) if text.ends_with("infinity") => Value::text(text),
            ColumnFormat::ZonedTimestamp(precision) => {
                Value::text(iso_timestamp(text::timestamp(text)?, Some(*precision)))
            }
            ColumnFormat::Interval => self.interval(text)?,
            ColumnFormat::Hstore => self.hstore(text)?,
            ColumnFormat::Array(element) => self.elements(element, text)?,
            ColumnFormat::Point
            | ColumnFormat::Geometry
            | ColumnFormat::Vector
            | ColumnFormat::HalfVector
            | ColumnFormat::SparseVector => geometric_value(form, text)?,
        })
    }

    fn interval(&self, text: &str) -> Option<Value> {
        let interval = text::Interval::read(text)?;
        Some(if self.intervals_as_text {
            Value::text(interval.iso())
        } else {
            Value::Int64(interval.total_micros())
        })
    }

    fn hstore(&self, text: &str) -> Option<Value> {
        let pairs = text::hstore(text)?;
        if !self.hstore_as_map {
            let json = pairs.into_iter().map(|(key, value)| (key, value.into()));
            let object: serde_json::Map<String, serde_json::Value> = json.collect();
            return Some(Value::text(serde_json::Value::Object(object).to_string()));
        }
        let value = |value: Option<String>| value.map_or(Value::Null, Value::text);
        let pairs = pairs.into_iter().map(|(key, text)| (Value::text(key), value(text)));
        Some(Value::Map(pairs.collect()))
    }

    fn elements(&self, form: &ColumnFormat, text: &str) -> Option<Value> {
        let elements = text::array(text)?.into_iter().map(|element| match element {
            None => Some(Value::Null),
            Some(text) => self.value(form, text.as_bytes()),
        });
        elements.collect::<Option<_>>().map(Value::Array)
    }

    /// Returns what stands for a large value that the server did not send.
    pub(crate) fn unchanged(&self, form: &ColumnFormat, schema: &Schema) -> Value {
        let bytes = Bytes::copy_from_slice(&self.placeholder);
        let placeholder = String::from_utf8_lossy(&self.placeholder);
        match (form, &schema.kind) {
            (ColumnFormat::Array(element), Kind::Array(of)) => match (&**element, &of.kind) {
                // The bytes of the text stand for it, one a number.
                (ColumnFormat::Int32, _) => {
                    Value::Array(bytes.iter().map(|byte| Value::Int32((*byte).into())).collect())
                }
                (ColumnFormat::Int64, _) => {
                    Value::Array(bytes.iter().map(|byte| Value::Int64((*byte).into())).collect())
                }
                (_, Kind::String | Kind::Bytes) => Value::Array(vec![self.unchanged(element, of)]),
                _ => Value::Array(Vec::new()),
            },
            (_, Kind::Map(..)) => {
                let text = || Value::text(&*placeholder);
                Value::Map(vec![(text(), text())])
            }
            (ColumnFormat::Hstore, Kind::String) => {
                let pair = BTreeMap::from([(&placeholder, &placeholder)]);
                Value::text(serde_json::json!(pair).to_string())
            }
            (_, Kind::String) => Value::text(&*placeholder),
            (ColumnFormat::Bytes | ColumnFormat::Unknown, Kind::Bytes) => Value::Bytes(bytes),
            _ => zero(schema),
        }
    }

    /// Whether a column has timestamps in nanoseconds, which have a narrow range.
    pub(crate) fn is_nano_timestamp(&self, form: &ColumnFormat) -> bool {
        match form {
            ColumnFormat::Array(element) => self.is_nano_timestamp(element),
            ColumnFormat::Timestamp(_) => self.modes.times == TimePrecision::Nanoseconds,
            _ => false,
        }
    }

    /// Whether a number is one that only texts and floating points can express.
    pub(crate) fn is_special_number(&self, form: &ColumnFormat, bytes: &[u8]) -> bool {
        matches!(form, ColumnFormat::Decimal(_) | ColumnFormat::VariableDecimal)
            && self.modes.decimals == Decimals::Precise
            && matches!(bytes, b"NaN" | b"Infinity" | b"-Infinity")
    }
}

fn logical(kind: Kind, name: &str) -> Schema {
    Schema::new(kind).named(name).version(1)
}

fn bits(name: &str, modifier: i32) -> (ColumnFormat, Schema) {
    let length = if modifier < 0 { i32::MAX } else { modifier };
    if name == "bit" && length == 1 {
        return (ColumnFormat::Bit, Schema::new(Kind::Boolean));
    }
    let schema = logical(Kind::Bytes, "io.debezium.data.Bits");
    (ColumnFormat::Bits, schema.parameter("length", length.to_string()))
}

/// Types of shapes and vectors.
fn geometric(name: &str) -> Option<(ColumnFormat, Schema)> {
    let system = || Schema::new(Kind::Int32).optional();
    let point = || {
        let number = || Schema::new(Kind::Float64);
        let wkb = Schema::new(Kind::Bytes).optional();
        [("x", number()), ("y", number()), ("wkb", wkb), ("srid", system())]
    };
    let shape = || [("wkb", Schema::new(Kind::Bytes)), ("srid", system())];
    let documented = |mut schema: Schema, name: &str, doc: &str| {
        schema.doc = Some(doc.into());
        schema.named(name).version(1)
    };
    let array = |kind: Kind, name: &str| logical(Kind::Array(Schema::new(kind).into()), name);
    Some(match name {
        "point" => {
            let schema = Schema::of_fields(point());
            let name = "io.debezium.data.geometry.Point";
            (ColumnFormat::Point, documented(schema, name, "Geometry (POINT)"))
        }
        "geometry" => {
            let schema = Schema::of_fields(shape());
            (
                ColumnFormat::Geometry,
                documented(schema, "io.debezium.data.geometry.Geometry", "Geometry"),
            )
        }
        "geography" => {
            let schema = Schema::of_fields(shape());
            (
                ColumnFormat::Geometry,
                documented(schema, "io.debezium.data.geometry.Geography", "Geography"),
            )
        }
        "vector" => (ColumnFormat::Vector, array(Kind::Float64, "io.debezium.data.DoubleVector")),
        "halfvec" => {
            (ColumnFormat::HalfVector, array(Kind::Float32, "io.debezium.data.FloatVector"))
        }
        "sparsevec" => {
            let (at, number) = (Schema::new(Kind::Int16), Schema::new(Kind::Float64));
            let vector = Schema::new(Kind::Map(at.into(), number.into()));
            let schema =
                Schema::of_fields([("dimensions", Schema::new(Kind::Int16)), ("vector", vector)]);
            let name = "io.debezium.data.SparseDoubleVector";
            (ColumnFormat::SparseVector, documented(schema, name, "Sparse double vector"))
        }
        _ => return None,
    })
}

fn geometric_value(form: &ColumnFormat, text: &str) -> Option<Value> {
    Some(match form {
        ColumnFormat::Point => {
            let (x, y) = text::point(text)?;
            let wkb = Value::Bytes(text::point_wkb(x, y));
            Value::Struct(vec![Value::Float64(x), Value::Float64(y), wkb, Value::Null])
        }
        ColumnFormat::Geometry => {
            let (wkb, system) = text::geometry(text)?;
            Value::Struct(vec![Value::Bytes(wkb), system.map_or(Value::Null, Value::Int32)])
        }
        ColumnFormat::Vector | ColumnFormat::HalfVector => {
            let numbers = text.strip_prefix('[')?.strip_suffix(']')?.split(',');
            let number = |number: &str| match form {
                ColumnFormat::Vector => number.trim().parse().ok().map(Value::Float64),
                _ => number.trim().parse().ok().map(Value::Float32),
            };
            Value::Array(numbers.map(number).collect::<Option<_>>()?)
        }
        ColumnFormat::SparseVector => {
            let (pairs, dimensions) = text.strip_prefix('{')?.split_once("}/")?;
            let pair = |pair: &str| {
                let (at, number) = pair.split_once(':')?;
                Some((Value::Int16(at.parse().ok()?), Value::Float64(number.parse().ok()?)))
            };
            let pairs = pairs.split(',').filter(|pair| !pair.is_empty()).map(pair);
            let vector = Value::Map(pairs.collect::<Option<_>>()?);
            Value::Struct(vec![Value::Int16(dimensions.trim().parse().ok()?), vector])
        }
        _ => return None,
    })
}

/// Reads `-$1,234.56` or `-1.234,56 €` as `-1234.56`. Every locale writes all `fraction` digits.
fn amount(text: &str, fraction: usize) -> Option<String> {
    let sign = if text.contains(['-', '(']) { "-" } else { "" };
    let digits: String = text.chars().filter(char::is_ascii_digit).collect();
    let (whole, fraction) = digits.split_at(digits.len().checked_sub(fraction)?);
    let point = if fraction.is_empty() { "" } else { "." };
    (!whole.is_empty()).then(|| format!("{sign}{whole}{point}{fraction}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn money_has_the_fraction_digits_of_its_locale() {
        for (text, fraction, expected) in [
            ("-$1,234.56", 2, "-1234.56"),
            ("-1.234,56 €", 2, "-1234.56"),
            ("￥1,234", 0, "1234"),
            ("(د.ك. 0.005)", 3, "-0.005"),
        ] {
            assert_eq!(amount(text, fraction).as_deref(), Some(expected));
        }
    }

    #[test]
    fn a_timestamp_beyond_the_range_of_nanoseconds_is_rejected() {
        let settings = Settings::from_iter([("time.precision.mode", "nanoseconds")]);
        let forms = ColumnFormats::read(&settings, Arc::from(&b"?"[..])).unwrap();
        let form = ColumnFormat::Timestamp(6);
        let value = |text: &'static str| forms.value(&form, text.as_bytes());
        assert_eq!(value("1970-01-01 00:00:01"), Some(Value::Int64(1_000_000_000)));
        for text in ["infinity", "-infinity", "9999-12-31 00:00:00", "1600-01-01 00:00:00"] {
            assert_eq!(value(text), None, "{text}");
        }
        assert!(forms.is_nano_timestamp(&form));
    }
}

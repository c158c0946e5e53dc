//! Converts the values of records for the columns that they are written to.

use std::sync::Arc;

use bytes::Bytes;
use connector::debezium::{UNAVAILABLE, is_unavailable};
use connector::fidelity::TYPE;
use connector::{Decimal, Kind, Schema, Value};
use connector_io::logical::time::{MICROSECOND, format_time};
use connector_io::logical::{Bits, Geometry, Logical};

use crate::column_class::ColumnClass;
use crate::dialect::Dialect;
use crate::json;
use crate::schemaless::is_untyped;
use crate::settings::{Config, Flavor};

/// MySQL has no infinity. The first and last second of its `TIMESTAMP` and `DATETIME` stand for it.
const MYSQL_INSTANTS: (i64, i64) = (1, i32::MAX as i64);
const MYSQL_TIMESTAMPS: (i64, i64) = (-30_610_224_000, 253_402_300_799);

/// A value on its way into a column.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Cell {
    Null,
    Boolean(bool),
    Integer(i64),
    Unsigned(u64),
    Float32(f32),
    Float64(f64),
    Text(Arc<str>),
    /// The text of a JSON object.
    Json(Arc<str>),
    Bytes(Bytes),
    /// Digits with a point.
    Decimal(String),
    /// Days since 1970.
    Date(i64),
    /// Microseconds since midnight.
    Time(i64),
    /// Microseconds since 1970 on a clock without a time zone.
    Timestamp(i64),
    /// Microseconds since 1970 in UTC.
    Instant(i64),
    Array(Vec<Cell>),
}

impl Cell {
    /// Converts a value for a column. `Err` is a noun phrase that says why it cannot be written.
    pub(crate) fn of(
        value: &Value,
        schema: &Schema,
        class: &ColumnClass,
        config: &Config,
    ) -> Result<Self, String> {
        // The source's own text, in place of a value that has lost something.
        if let Value::String(text) = value
            && schema.kind != Kind::String
            && schema.parameters.contains_key(TYPE)
        {
            return Ok(Cell::Text(Arc::clone(text)));
        }
        if let Some(logical) = Logical::decode(value, schema)? {
            return of_logical(logical, value, class, config);
        }
        let is_postgres = config.address.dialect() == Dialect::Postgres;
        let not_finite = || Err("NaN or infinity, which the database cannot store".to_owned());
        Ok(match (value, class) {
            (Value::Null, _) => Cell::Null,
            (Value::Boolean(value), ColumnClass::Number | ColumnClass::Bit) => {
                Cell::Integer((*value).into())
            }
            (Value::Boolean(value), _) => Cell::Boolean(*value),
            (Value::Float32(number), _) if is_storable((*number).into(), config) => {
                Cell::Float32(*number)
            }
            (Value::Float64(number), _) if is_storable(*number, config) => Cell::Float64(*number),
            (Value::Float32(_) | Value::Float64(_), _) => return not_finite(),
            (Value::Number(text), _) => {
                let number = text.parse::<Decimal>().ok();
                number.as_ref().and_then(decimal).ok_or(TOO_MANY_DIGITS)?
            }
            // PostgreSQL would read backslashes as escapes.
            (Value::String(text), ColumnClass::Bytes) if is_postgres => {
                Cell::Bytes(text.to_string().into())
            }
            (Value::String(text), ColumnClass::Hstore) if schema.is("io.debezium.data.Json") => {
                let pairs = serde_json::from_str(text);
                hstore(pairs.map_err(|_| "JSON that is not an object of strings")?)
            }
            // An upsert parses the value even if the row keeps its old one.
            (Value::String(text), ColumnClass::Json) if &**text == UNAVAILABLE => {
                Cell::Text(json::quoted(text).into())
            }
            (Value::String(text), _) => Cell::Text(Arc::clone(text)),
            (Value::Bytes(bytes), ColumnClass::Bit) if !is_postgres => {
                let push =
                    |number: u64, byte: &u8| Some(number.checked_mul(256)? | u64::from(*byte));
                Cell::Unsigned(bytes.iter().try_fold(0, push).ok_or("more than 64 bits")?)
            }
            (Value::Bytes(bytes), _) => Cell::Bytes(bytes.clone()),
            // The placeholder is not a valid element of a type such as uuid[].
            (Value::Array(_), ColumnClass::Array(of))
                if **of == ColumnClass::Other && is_unavailable(value) =>
            {
                Cell::Array(Vec::new())
            }
            (Value::Array(values), ColumnClass::Text)
                if is_vector(schema) && schema.parameters.contains_key(TYPE) =>
            {
                array(values, schema, &ColumnClass::Vector, config)?
            }
            (Value::Array(values), _) => array(values, schema, class, config)?,
            (Value::Map(_) | Value::Struct(_), _) => object(value, schema, class, config)?,
            _ => Cell::Integer(value.as_integer().ok_or("a value of an unknown type")?),
        })
    }

    /// About how many bytes it takes in a statement.
    pub(crate) fn size(&self) -> usize {
        match self {
            Cell::Text(text) | Cell::Json(text) => text.len(),
            Cell::Bytes(bytes) => bytes.len(),
            Cell::Decimal(text) => text.len(),
            Cell::Array(cells) => cells.iter().map(Cell::size).sum::<usize>() + 8,
            _ => 8,
        }
    }
}

/// Whether a cell has one of MySQL's limits in place of an infinite value.
pub(crate) fn replaces_infinity(cell: &Cell, value: &Value, schema: &Schema) -> bool {
    let Cell::Timestamp(micros) = cell else { return false };
    let mut limits = [MYSQL_INSTANTS, MYSQL_TIMESTAMPS].into_iter().flat_map(<[i64; 2]>::from);
    limits.any(|seconds| seconds * 1_000_000 == *micros)
        && matches!(Logical::decode(value, schema), Ok(Some(Logical::Infinity { .. })))
}

pub(crate) fn is_vector(schema: &Schema) -> bool {
    schema.is("io.debezium.data.DoubleVector") || schema.is("io.debezium.data.FloatVector")
}

/// SQLite turns NaN into NULL, and MariaDB does not reliably reject it.
fn is_storable(number: f64, config: &Config) -> bool {
    match config.address.dialect() {
        Dialect::Postgres => true,
        Dialect::Mysql => number.is_finite(),
        Dialect::Sqlite => !number.is_nan(),
    }
}

fn of_logical(
    logical: Logical,
    value: &Value,
    class: &ColumnClass,
    config: &Config,
) -> Result<Cell, String> {
    let dialect = config.address.dialect();
    let micros = |nanos: i128| {
        i64::try_from(nanos.div_euclid(MICROSECOND)).map_err(|_| "a time that is out of range")
    };
    // A column of the physical type gets the physical value.
    match (value, value.as_integer(), class) {
        (Value::String(text), _, ColumnClass::Text) => return Ok(Cell::Text(Arc::clone(text))),
        (_, Some(number), ColumnClass::Number) => return Ok(Cell::Integer(number)),
        _ => {}
    }
    Ok(match (&logical, value) {
        (Logical::Decimal(number), _) => decimal(number).ok_or(TOO_MANY_DIGITS)?,
        (Logical::Date(days), _) => Cell::Date(*days),
        // With its offset, in case the column has a time zone.
        (Logical::Time(_), Value::String(text)) if dialect == Dialect::Postgres => {
            Cell::Text(Arc::clone(text))
        }
        (Logical::Time(nanos), _) => Cell::Time(micros(*nanos)?),
        (Logical::Duration(nanos), _) => match (dialect, class) {
            (Dialect::Mysql, ColumnClass::Other) => Cell::Time(micros(*nanos)?),
            (Dialect::Sqlite, _) => Cell::Integer(value.as_integer().unwrap_or_default()),
            _ => Cell::Text(format_time(*nanos).into()),
        },
        (Logical::LocalTimestamp(nanos), _) => local(micros(*nanos)?, class, config),
        // Debezium's sink reads Connect's timestamps as it reads its own.
        (Logical::Instant(nanos), Value::Int64(_)) if config.flavor == Flavor::Debezium => {
            local(micros(*nanos)?, class, config)
        }
        (Logical::Instant(nanos), Value::Int64(_)) if *class != ColumnClass::Instant => {
            Cell::Timestamp(config.zone.local(micros(*nanos)?))
        }
        (Logical::Instant(nanos), _) => Cell::Instant(micros(*nanos)?),
        (Logical::Infinity { negative }, _) if dialect == Dialect::Mysql => {
            let limits =
                if *class == ColumnClass::Instant { MYSQL_INSTANTS } else { MYSQL_TIMESTAMPS };
            Cell::Timestamp(if *negative { limits.0 } else { limits.1 } * 1_000_000)
        }
        (Logical::Bits(_), Value::Bytes(bytes)) if *class == ColumnClass::Bytes => {
            Cell::Bytes(bytes.clone())
        }
        (Logical::Bits(bits), _) => of_bits(bits, class, dialect)?,
        (Logical::Geometry(geometry), _) => of_geometry(geometry, class, dialect)?,
        (Logical::Infinity { .. } | Logical::SparseVector(_), _) => {
            Cell::Text(logical.to_string().into())
        }
    })
}

/// A timestamp without a time zone keeps its clock time. A column with one needs the instant.
fn local(micros: i64, class: &ColumnClass, config: &Config) -> Cell {
    match class {
        ColumnClass::Instant => Cell::Instant(config.zone.instant(micros)),
        _ => Cell::Timestamp(micros),
    }
}

fn of_bits(bits: &Bits, class: &ColumnClass, dialect: Dialect) -> Result<Cell, String> {
    Ok(match (class, dialect) {
        (ColumnClass::Number, _) | (ColumnClass::Bit, Dialect::Mysql) => {
            Cell::Unsigned(bits.number().ok_or("more than 64 bits")?)
        }
        _ => Cell::Text(bits.digits().into()),
    })
}

fn of_geometry(geometry: &Geometry, class: &ColumnClass, dialect: Dialect) -> Result<Cell, String> {
    Ok(match (class, dialect) {
        (ColumnClass::Point, Dialect::Postgres) => {
            let (x, y) = geometry.point().ok_or("a geometry that is not a point")?;
            Cell::Text(format!("({x:?},{y:?})").into())
        }
        (ColumnClass::Point | ColumnClass::Other, Dialect::Mysql) => {
            Cell::Bytes(geometry.mysql_bytes().into())
        }
        (ColumnClass::Bytes, _) => Cell::Bytes(geometry.extended_wkb().into()),
        _ => Cell::Text(hex::encode(geometry.extended_wkb()).into()),
    })
}

fn array(
    values: &[Value],
    schema: &Schema,
    class: &ColumnClass,
    config: &Config,
) -> Result<Cell, String> {
    let element: &Schema = match &schema.kind {
        Kind::Array(element) => element,
        _ if is_untyped(schema) => schema,
        _ => return Err("an undeclared array".to_owned()),
    };
    let inner = match (class, &element.kind) {
        (ColumnClass::Array(_), Kind::Array(_)) => class,
        (ColumnClass::Array(inner), _) => inner,
        _ => &ColumnClass::Text,
    };
    let cells = values.iter().map(|value| Cell::of(value, element, inner, config));
    let cells: Vec<Cell> = cells.collect::<Result<_, _>>()?;
    Ok(match (class, config.address.dialect()) {
        (ColumnClass::Vector, Dialect::Mysql) => {
            let numbers = cells.iter().map(|cell| match cell {
                Cell::Float32(number) => Ok(number.to_le_bytes()),
                Cell::Float64(number) => Ok((*number as f32).to_le_bytes()),
                _ => Err("an array that is not a vector"),
            });
            Cell::Bytes(numbers.collect::<Result<Vec<_>, _>>()?.concat().into())
        }
        (ColumnClass::Vector | ColumnClass::Json, _) => {
            Cell::Text(json::text(&Cell::Array(cells)).into())
        }
        _ => Cell::Array(cells),
    })
}

fn object(
    value: &Value,
    schema: &Schema,
    class: &ColumnClass,
    config: &Config,
) -> Result<Cell, String> {
    let cell = |value: &Value, schema: &Schema| Cell::of(value, schema, &ColumnClass::Text, config);
    let plain = |cell: &Cell| match cell {
        Cell::Text(text) => text.to_string(),
        cell => json::text(cell).trim_matches('"').to_owned(),
    };
    let mut pairs: Vec<(String, Cell)> = Vec::new();
    match (value, &schema.kind) {
        (Value::Struct(values), Kind::Struct(fields)) => {
            for (field, value) in fields.iter().zip(values) {
                pairs.push((field.name.to_string(), cell(value, &field.schema)?));
            }
        }
        (Value::Map(entries), kind) => {
            let (keys, values) = match kind {
                Kind::Map(keys, values) => (&**keys, &**values),
                _ => (schema, schema),
            };
            for (key, value) in entries {
                pairs.push((plain(&cell(key, keys)?), cell(value, values)?));
            }
        }
        _ => return Err("an undeclared struct".to_owned()),
    }
    if *class == ColumnClass::Hstore {
        let text =
            |(key, value): (String, Cell)| (key, (value != Cell::Null).then(|| plain(&value)));
        return Ok(hstore(pairs.into_iter().map(text).collect()));
    }
    let members =
        pairs.iter().map(|(key, value)| format!("{}:{}", json::quoted(key), json::text(value)));
    Ok(Cell::Json(format!("{{{}}}", members.collect::<Vec<_>>().join(",")).into()))
}

fn hstore(pairs: std::collections::BTreeMap<String, Option<String>>) -> Cell {
    let quoted = |text: &str| format!("\"{}\"", text.replace('\\', "\\\\").replace('"', "\\\""));
    let pairs = pairs.iter().map(|(key, value)| {
        format!("{}=>{}", quoted(key), value.as_deref().map_or_else(|| "NULL".to_owned(), quoted))
    });
    Cell::Text(pairs.collect::<Vec<_>>().join(",").into())
}

const TOO_MANY_DIGITS: &str = "a number with too many digits";

fn decimal(number: &Decimal) -> Option<Cell> {
    (!number.has_huge_exponent()).then(|| Cell::Decimal(number.plain()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn cell(database: &str, name: &str, value: Value, column: &str) -> Result<Cell, String> {
        let config = Config::for_tests(&format!("jdbc:{database}://db/shop"));
        let schema = Schema::new(Kind::Bytes).named(format!("io.debezium.{name}"));
        let class = ColumnClass::of(config.address.dialect(), column);
        Cell::of(&value, &schema.parameter("length", "4"), &class, &config)
    }

    #[test]
    fn logical_types_follow_the_column() {
        let text = |text: &str| Cell::Text(text.into());
        let (hours, bits) = (|| Value::Int64(7_200_000_000), || Value::Bytes(vec![10].into()));
        let infinity = || Value::text("infinity");
        for (database, name, value, column, expected) in [
            ("postgresql", "time.MicroDuration", hours(), "interval", text("02:00:00")),
            ("postgresql", "time.MicroDuration", hours(), "int8", Cell::Integer(7_200_000_000)),
            ("postgresql", "time.ZonedTimestamp", infinity(), "timestamptz", text("infinity")),
            ("postgresql", "data.Bits", bits(), "bit", text("1010")),
            ("postgresql", "data.Bits", bits(), "bytea", Cell::Bytes(vec![10].into())),
            (
                "postgresql",
                "data.Json",
                Value::text(r#"{"a\"":null}"#),
                "hstore",
                text(r#""a\""=>NULL"#),
            ),
            ("mysql", "data.Bits", bits(), "bit(4)", Cell::Unsigned(10)),
            ("mysql", "", Value::Bytes(vec![1, 2].into()), "bit(9)", Cell::Unsigned(258)),
            ("mysql", "time.Timestamp", Value::Int64(5), "bigint unsigned", Cell::Integer(5)),
            ("mysql", "time.IsoDate", Value::text("1970-01-02Z"), "date", Cell::Date(1)),
            (
                "mysql",
                "time.ZonedTimestamp",
                infinity(),
                "timestamp",
                Cell::Timestamp(2_147_483_647_000_000),
            ),
        ] {
            assert_eq!(cell(database, name, value, column), Ok(expected), "{name} into {column}");
        }
    }

    #[test]
    fn what_a_database_would_change_is_rejected() {
        assert!(cell("mysql", "", Value::Float64(f64::NAN), "double").is_err());
        assert!(cell("mysql", "time.Date", Value::text("x"), "date").is_err());
        assert!(cell("postgresql", "time.Timestamp", Value::Int64(i64::MAX), "timestamp").is_err());
    }
}

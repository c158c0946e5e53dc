//! The Avro schemas of tables and views. They use Debezium's logical types where Kafka Connect's
//! would lose something, because sink connectors know those.

use sql_scalar::{Field, Type};

use crate::Result;
use crate::registry::generate::check_avro_name;

const VARIABLE_DECIMAL: &str = "io.debezium.data.VariableScaleDecimal";

/// Returns the schema of a record called `name`, whose fields are all nullable.
///
/// # Errors
/// Avro does not allow the name of a field.
pub fn avro_schema(name: &str, fields: &[Field]) -> Result<String> {
    Generator { records: 0, has_variable_decimal: false }.record(name, fields)
}

/// Avro defines each name once.
struct Generator {
    records: usize,
    has_variable_decimal: bool,
}

impl Generator {
    fn record(&mut self, name: &str, fields: &[Field]) -> Result<String> {
        let field = |Field { name, ty }: &Field| {
            check_avro_name(name)?;
            Ok(format!(
                r#"{{"name":"{name}","type":["null",{}],"default":null}}"#,
                self.schema(ty)?
            ))
        };
        let fields = fields.iter().map(field).collect::<Result<Vec<_>>>()?.join(",");
        Ok(format!(
            r#"{{"type":"record","name":"{name}","namespace":"ottla.sql","fields":[{fields}]}}"#
        ))
    }

    fn schema(&mut self, ty: &Type) -> Result<String> {
        let named = |base: &str, name: &str, logical: Option<&str>| {
            let logical = logical.map(|it| format!(r#","logicalType":"{it}""#)).unwrap_or_default();
            format!(r#"{{"type":"{base}","connect.name":"io.debezium.{name}"{logical}}}"#)
        };
        Ok(match ty {
            Type::Bool => r#""boolean""#.to_owned(),
            Type::Int2 => r#"{"type":"int","connect.type":"int16"}"#.to_owned(),
            Type::Int4 => r#""int""#.to_owned(),
            Type::Int8 | Type::Oid => r#""long""#.to_owned(),
            Type::Float4 => r#""float""#.to_owned(),
            Type::Float8 => r#""double""#.to_owned(),
            Type::Bytea => r#""bytes""#.to_owned(),
            Type::Numeric(Some((precision, scale)))
                if (0..=precision.cast_signed()).contains(scale) =>
            {
                format!(
                    r#"{{"type":"bytes","logicalType":"decimal","precision":{precision},"scale":{scale}}}"#
                )
            }
            Type::Numeric(_) if self.has_variable_decimal => format!(r#""{VARIABLE_DECIMAL}""#),
            Type::Numeric(_) => {
                self.has_variable_decimal = true;
                let fields = r#"[{"name":"scale","type":"int"},{"name":"value","type":"bytes"}]"#;
                format!(r#"{{"type":"record","name":"{VARIABLE_DECIMAL}","fields":{fields}}}"#)
            }
            Type::Date => r#"{"type":"int","logicalType":"date"}"#.to_owned(),
            Type::Time(_) => named("long", "time.MicroTime", Some("time-micros")),
            Type::Timestamp(_) => {
                named("long", "time.MicroTimestamp", Some("local-timestamp-micros"))
            }
            Type::Timestamptz(_) => named("string", "time.ZonedTimestamp", None),
            Type::Interval => named("string", "time.Interval", None),
            Type::Uuid => named("string", "data.Uuid", Some("uuid")),
            Type::Json | Type::Jsonb => named("string", "data.Json", None),
            Type::Array(item) => {
                format!(r#"{{"type":"array","items":["null",{}]}}"#, self.schema(item)?)
            }
            Type::Record(fields) => {
                self.records += 1;
                self.record(&format!("Record{}", self.records), fields)?
            }
            _ => r#""string""#.to_owned(),
        })
    }
}

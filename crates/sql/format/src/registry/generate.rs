//! The schemas that ksqlDB registers for columns, word for word, so that the registry finds the one
//! that ksqlDB has left there.

use std::sync::Arc;

use connector::{Kind, Schema, logical};
use sql_types::{Field, SqlType};

use crate::{Error, FormatKind, Layout, ProtobufNulls, Result};

const NAMESPACE: &str = "io.confluent.ksql.avro_schemas";
pub(crate) const PRECISION: &str = "connect.decimal.precision";

/// Returns the name of the Avro record of a source's key: `MY_ORDERS` has `MyOrdersKey`.
pub fn key_record_name(source: &str) -> String {
    let words = source
        .split(|letter: char| !letter.is_ascii_alphanumeric())
        .filter(|word| !word.is_empty());
    let name: String =
        words.map(|word| word[..1].to_uppercase() + &word[1..].to_lowercase()).collect();
    let prefix = if name.starts_with(|first: char| first.is_ascii_digit()) { "_" } else { "" };
    format!("{NAMESPACE}.{prefix}{name}Key")
}

/// Returns the schema of a layout whose format has schemas.
pub(crate) fn generate(layout: &Layout) -> Result<Option<String>> {
    let root = || {
        layout.unwrapped().cloned().unwrap_or_else(|| SqlType::structure(layout.columns.clone()))
    };
    Ok(Some(match layout.format.kind {
        _ if layout.columns.is_empty() => return Ok(None),
        FormatKind::Avro => {
            let default = format!("{NAMESPACE}.KsqlDataSourceSchema");
            let name = layout.format.full_name.as_deref().unwrap_or(&default);
            name.split('.').try_for_each(check_avro_name)?;
            avro(&root(), name, true)?
        }
        FormatKind::JsonSr => {
            let schema = Schema { optional: layout.unwrapped().is_some(), ..connect(&root()) };
            convert::json_schema_text(&schema)?
        }
        FormatKind::Protobuf | FormatKind::ProtobufNosr => generate_protobuf(layout)?,
        _ => return Ok(None),
    }))
}

pub(crate) fn generate_protobuf(layout: &Layout) -> Result<String> {
    let mut schema = connect(&SqlType::structure(layout.columns.clone()));
    schema.name = layout.format.full_name.as_deref().map(Into::into);
    let has = |nulls| layout.format.nulls == Some(nulls);
    let text =
        convert::protobuf_text(&schema, has(ProtobufNulls::Optional), has(ProtobufNulls::Wrapper));
    // The rest of a message names a setting of Connect.
    let reason =
        |error: convert::Error| error.to_string().split("; set ").next().map(str::to_owned);
    text.map_err(|error| {
        Error::Invalid(format!(
            "Schema is not compatible with Protobuf: {}",
            reason(error).unwrap_or_default()
        ))
    })
}

fn connect(ty: &SqlType) -> Schema {
    let named = |kind, name| Schema::new(kind).named(name).version(1);
    let inner = |ty| Arc::new(connect(ty));
    let schema = match ty {
        SqlType::Boolean => Schema::new(Kind::Boolean),
        SqlType::Integer => Schema::new(Kind::Int32),
        SqlType::Bigint => Schema::new(Kind::Int64),
        SqlType::Double => Schema::new(Kind::Float64),
        SqlType::String => Schema::new(Kind::String),
        SqlType::Bytes => Schema::new(Kind::Bytes),
        SqlType::Decimal { precision, scale } => named(Kind::Bytes, logical::DECIMAL)
            .parameter("scale", scale.to_string())
            .parameter(PRECISION, precision.to_string()),
        SqlType::Time => named(Kind::Int32, logical::TIME),
        SqlType::Date => named(Kind::Int32, logical::DATE),
        SqlType::Timestamp => named(Kind::Int64, logical::TIMESTAMP),
        SqlType::Array(item) => Schema::new(Kind::Array(inner(item))),
        SqlType::Map(key, value) => Schema::new(Kind::Map(inner(key), inner(value))),
        SqlType::Struct(fields) => {
            Schema::of_fields(fields.iter().map(|field| (field.name.as_str(), connect(&field.ty))))
        }
    };
    schema.optional()
}

/// Returns a field's name as Avro gets it.
pub(super) fn avro_name(name: &str) -> String {
    name.replace(['.', '-'], "_")
}

pub(crate) fn check_avro_name(name: &str) -> Result<()> {
    let reason = match name
        .chars()
        .position(|letter| !letter.is_ascii_alphanumeric() && letter != '_')
    {
        _ if name.is_empty() => "Empty name",
        _ if name.starts_with(|first: char| first.is_ascii_digit()) => "Illegal initial character",
        Some(0) => "Illegal initial character",
        Some(_) => "Illegal character in",
        None => return Ok(()),
    };
    Err(Error::Invalid(format!("Schema is not compatible with Avro: {reason}: {name}")))
}

/// Returns the Avro schema of a type without its null. A record in it is called `name`.
fn avro(ty: &SqlType, name: &str, is_outermost: bool) -> Result<String> {
    let time = |base: &str, class: &str, logical: &str| {
        format!(
            r#"{{"type":"{base}","connect.version":1,"connect.name":"{class}","logicalType":"{logical}"}}"#
        )
    };
    Ok(match ty {
        SqlType::Boolean => r#""boolean""#.to_owned(),
        SqlType::Integer => r#""int""#.to_owned(),
        SqlType::Bigint => r#""long""#.to_owned(),
        SqlType::Double => r#""double""#.to_owned(),
        SqlType::String => r#""string""#.to_owned(),
        SqlType::Bytes => r#""bytes""#.to_owned(),
        SqlType::Decimal { precision, scale } => {
            let parameters = format!(
                r#""connect.parameters":{{"scale":"{scale}","{PRECISION}":"{precision}"}}"#
            );
            let meaning =
                format!(r#""connect.name":"{}","logicalType":"decimal""#, logical::DECIMAL);
            format!(
                r#"{{"type":"bytes","scale":{scale},"precision":{precision},"connect.version":1,{parameters},{meaning}}}"#
            )
        }
        SqlType::Time => time("int", logical::TIME, "time-millis"),
        SqlType::Date => time("int", logical::DATE, "date"),
        SqlType::Timestamp => time("long", logical::TIMESTAMP, "timestamp-millis"),
        SqlType::Array(item) => {
            format!(r#"{{"type":"array","items":["null",{}]}}"#, avro(item, name, is_outermost)?)
        }
        SqlType::Map(key, value) => {
            let fields = [
                avro_field("key", key, name, "MapKey")?,
                avro_field("value", value, name, "MapValue")?,
            ];
            let entry =
                avro_record(name, is_outermost, &fields, r#""connect.internal.type":"MapEntry""#);
            format!(r#"{{"type":"array","items":{entry},"connect.name":"{name}"}}"#)
        }
        SqlType::Struct(fields) => {
            let field = |Field { name: own, ty }: &Field| {
                avro_field(&avro_name(own), ty, name, &avro_name(own))
            };
            let fields = fields.iter().map(field).collect::<Result<Vec<_>>>()?;
            avro_record(name, is_outermost, &fields, &format!(r#""connect.name":"{name}""#))
        }
    })
}

fn avro_field(name: &str, ty: &SqlType, parent: &str, suffix: &str) -> Result<String> {
    check_avro_name(name)?;
    let ty = avro(ty, &format!("{parent}_{suffix}"), false)?;
    Ok(format!(r#"{{"name":"{name}","type":["null",{ty}],"default":null}}"#))
}

fn avro_record(full_name: &str, is_outermost: bool, fields: &[String], rest: &str) -> String {
    let (namespace, name) = full_name.rsplit_once('.').unwrap_or(("", full_name));
    let namespace = if is_outermost && !namespace.is_empty() {
        format!(r#","namespace":"{namespace}""#)
    } else {
        String::new()
    };
    format!(
        r#"{{"type":"record","name":"{name}"{namespace},"fields":[{}],{rest}}}"#,
        fields.join(",")
    )
}

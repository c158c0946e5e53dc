//! The rows of a table or view as Kafka Connect's data, with a schema that sinks understand.

use std::sync::Arc;

use connector::{Data, Schema};
use sql_scalar::{Field, Type};
use sql_types::Value;

use super::json_read::{self, Target};
use super::member_order::MemberOrder;
use super::schema_read::Members;
use super::{Convention, avro_schema, json_write, schema_write};
use crate::{Error, RegistrySchema, Result};

pub struct ConnectRows {
    columns: Vec<Field>,
    schemas: Vec<Arc<Schema>>,
    /// For the schema of the last Avro record.
    members: Option<(Arc<Schema>, Members)>,
}

/// A database has no type for an anonymous record, so such a column is sent as JSON.
fn has_record(ty: &Type) -> bool {
    match ty {
        Type::Array(item) => has_record(item),
        other => matches!(other, Type::Record(_)),
    }
}

fn schema_of(ty: &Type) -> Result<Arc<Schema>> {
    let ty = if has_record(ty) { Type::Jsonb } else { ty.clone() };
    let is_jsonb = ty == Type::Jsonb;
    let text = avro_schema("Value", &[Field::new("column", ty)])?;
    let avro = RegistrySchema {
        id: 0,
        schema_type: "AVRO".to_owned(),
        schema: text,
        references: Vec::new(),
    };
    let payload = avro.payload(&[])?;
    let field = payload.schema().fields().first().ok_or_else(schema_write::unfit)?;
    let schema = Schema::clone(&field.schema);
    Ok(Arc::new(if is_jsonb {
        schema.parameter("__debezium.source.column.type", "jsonb")
    } else {
        schema
    }))
}

impl ConnectRows {
    /// `columns` is JSON: `[["name", "type"], ...]`.
    ///
    /// # Errors
    /// It has another form, or an unknown type.
    pub fn new(columns: &str) -> Result<Self> {
        let pairs: Vec<(String, String)> = crate::json::parse(columns)?;
        let mut rows = ConnectRows { columns: Vec::new(), schemas: Vec::new(), members: None };
        for (name, ty) in pairs {
            let parsed: Type =
                ty.parse().map_err(|_| Error::Invalid(format!("unknown type {ty}")))?;
            rows.schemas.push(schema_of(&parsed)?);
            rows.columns.push(Field::new(&*name, parsed));
        }
        Ok(rows)
    }

    pub fn fields(&self) -> Vec<connector::Field> {
        let all = self.columns.iter().zip(&self.schemas);
        all.map(|it| connector::Field { name: it.0.name.as_str().into(), schema: Arc::clone(it.1) })
            .collect()
    }

    /// Returns the values of [`Self::fields`], from the bytes of JSON or a decoded Avro record.
    ///
    /// # Errors
    /// The value does not fit the columns.
    pub fn read(&mut self, value: &Data) -> Result<Vec<connector::Value>> {
        let (target, mut row) = (Target::all(&self.columns), vec![Value::Null; self.columns.len()]);
        match (&value.value, &value.schema) {
            (connector::Value::Bytes(bytes), _) => {
                let json =
                    str::from_utf8(bytes).map_err(|_| Error::invalid("the value is not JSON"))?;
                let others = super::OtherMembers::default();
                let order = &MemberOrder::default();
                json_read::object(
                    json.trim_ascii(),
                    target,
                    order,
                    Convention::Own,
                    others,
                    &mut row,
                )?;
            }
            (connector::Value::Struct(values), Some(schema)) => {
                self.members.take_if(|(known, _)| {
                    !Arc::ptr_eq(known, schema) && !known.is_identical(schema)
                });
                let make = || (Arc::clone(schema), Members::new(schema, target, false));
                self.members.get_or_insert_with(make).1.read(&values[..], &mut row)?;
            }
            _ => return Err(Error::invalid("use ByteArrayConverter for JSON, or AvroConverter")),
        }
        let mut values = Vec::with_capacity(row.len() + 1);
        for ((value, column), schema) in row.iter().zip(&self.columns).zip(&self.schemas) {
            values.push(data(value, &column.ty, schema).map_err(|it| it.inside(&column.name))?);
        }
        Ok(values)
    }
}

fn data(value: &Value, ty: &Type, schema: &Arc<Schema>) -> Result<connector::Value> {
    if value.is_null() || !has_record(ty) {
        return schema_write::data(value, ty, schema);
    }
    let mut json = Vec::new();
    json_write::value(&mut json, value, ty, Convention::Own)?;
    Ok(connector::Value::text(String::from_utf8_lossy(&json)))
}

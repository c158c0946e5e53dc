//! Logical types that StarRocks would misread in their JSON form.

use std::sync::Arc;

use connector::{Data, Kind, Schema, Value};
use connector_io::logical::Logical;

/// The logical types that are numbers or structs in JSON, but mean something else.
fn decoded(value: &Value, schema: &Schema) -> Result<Option<Logical>, String> {
    Ok(Logical::decode(value, schema)?.filter(|logical| match logical {
        Logical::Decimal(_) => matches!(value, Value::Struct(_)),
        Logical::Date(_)
        | Logical::LocalTimestamp(_)
        | Logical::Instant(_)
        | Logical::Infinity { .. } => value.as_integer().is_some(),
        _ => false,
    }))
}

/// Returns whether [`as_text`] may change a row.
pub(crate) fn has_any(row: &Data) -> bool {
    let (Some(schema), Value::Struct(values)) = (&row.schema, &row.value) else { return false };
    let mut fields = schema.fields().iter().zip(values);
    fields.any(|(field, value)| decoded(value, &field.schema) != Ok(None))
}

/// Turns variable-scale decimals into text, and dates and timestamps if they are for one of these
/// columns. For other columns they stay numbers, which `sink.properties.columns` can convert.
pub(crate) fn as_text(row: &Data, date_columns: &[String]) -> Result<Data, String> {
    let (Some(schema), Value::Struct(values)) = (&row.schema, &row.value) else {
        return Ok(row.clone());
    };
    let (mut fields, mut values) = (schema.fields().to_vec(), values.clone());
    for (field, value) in fields.iter_mut().zip(&mut values) {
        let logical = decoded(value, &field.schema);
        let logical = logical.map_err(|reason| format!("field {} has {reason}", field.name))?;
        let is_date = || date_columns.iter().any(|name| name.eq_ignore_ascii_case(&field.name));
        if let Some(logical) = logical.filter(|it| matches!(it, Logical::Decimal(_)) || is_date()) {
            *value = Value::text(logical.to_string());
            field.schema = Arc::new(Schema::new(Kind::String));
        }
    }
    Ok(Data::new(Arc::new(Schema::new(Kind::Struct(fields))), Value::Struct(values)))
}

//! Lets a transform that hides fields reach the rows of a change event, `before` and `after`.

use std::sync::Arc;

use connector::debezium::Envelope;
use connector::{Data, Kind, Schema, Value};

use crate::TransformError;

fn is_row(field: &str) -> bool {
    matches!(field, "before" | "after")
}

/// Returns those of the names that are meant for a change event's rows, since its envelope lacks them.
pub(crate) fn row_fields<'a>(data: &Data, names: &'a [String]) -> Vec<&'a str> {
    let has = |name: &str| data.field(name).is_some();
    if names.is_empty() || Envelope::by_fields(data).is_none() || !has("before") && !has("after") {
        return Vec::new();
    }
    names.iter().map(String::as_str).filter(|name| !has(name)).collect()
}

/// Changes each row that is not null.
///
/// # Errors
/// What `change` returns, or a row has no fields to hide, as the JSON text of a MongoDB document.
pub(crate) fn change_rows(
    data: &mut Data,
    mut change: impl FnMut(Option<&Schema>, &mut Value) -> Result<(), TransformError>,
) -> Result<(), TransformError> {
    let mut visit = |schema: Option<&Schema>, row: &mut Value| match row {
        Value::Null => Ok(()),
        Value::Struct(_) | Value::Map(_) => change(schema, row),
        _ => Err(TransformError::new(
            "Cannot hide a field in a change event whose rows are not structs; put \
             ExtractNewDocumentState before this transform",
        )),
    };
    match (&data.schema, &mut data.value) {
        (Some(schema), Value::Struct(values)) => {
            for (field, row) in schema.fields().iter().zip(values) {
                if is_row(&field.name) {
                    visit(Some(&field.schema), row)?;
                }
            }
        }
        (_, Value::Map(pairs)) => {
            for (key, row) in pairs {
                if key.as_text().is_some_and(is_row) {
                    visit(None, row)?;
                }
            }
        }
        _ => {}
    }
    Ok(())
}

/// Takes fields out of the rows in an envelope's schema.
pub(crate) fn without_row_fields(envelope: &Schema, names: &[&str]) -> Schema {
    let mut changed = envelope.clone();
    let Kind::Struct(parts) = &mut changed.kind else { return changed };
    for part in parts.iter_mut().filter(|it| is_row(&it.name)) {
        if let Kind::Struct(fields) = &mut Arc::make_mut(&mut part.schema).kind {
            fields.retain(|field| !names.contains(&&*field.name));
        }
    }
    changed
}

#[cfg(test)]
mod tests {
    use connector::{Record, Settings};

    use super::*;
    use crate::{TRANSFORMS, java_text};

    fn event(has_schema: bool) -> Data {
        let text = || Schema::new(Kind::String);
        let row = Schema::of_fields([("email", text()), ("op", text())]).optional();
        let parts = [("before", row.clone()), ("after", row), ("source", text()), ("op", text())];
        let object = |names: &[&str], values: Vec<Value>| {
            if has_schema {
                return Value::Struct(values);
            }
            Value::Map(names.iter().map(|it| Value::text(*it)).zip(values).collect())
        };
        let row = || object(&["email", "op"], vec![Value::text("secret"), Value::text("own")]);
        let values = vec![row(), row(), Value::text("db"), Value::text("u")];
        let value = object(&["before", "after", "source", "op"], values);
        Data { schema: has_schema.then(|| Schema::of_fields(parts).into()), value }
    }

    fn apply(class: &str, setting: (&str, &str), value: Data) -> Result<Data, TransformError> {
        let found = TRANSFORMS.iter().find_map(|plugin| Some((plugin, plugin.part_of(class)?)));
        let (plugin, part) = found.unwrap();
        let mut transform = (plugin.make)(&Settings::from_iter([setting]), part).unwrap();
        let record = Record {
            topic: "t".into(),
            partition: None,
            key: Data::NULL,
            value,
            headers: Vec::new(),
            timestamp: None,
        };
        Ok(transform.apply(record, None)?.unwrap().value)
    }

    #[test]
    fn a_name_that_the_envelope_lacks_is_hidden_in_both_rows() {
        for (class, setting, expected) in [
            (
                "MaskField$Value",
                "fields",
                "{before={email=,op=own},after={email=,op=own},source=db,op=}",
            ),
            ("ReplaceField$Value", "exclude", "{before={op=own},after={op=own},source=db}"),
        ] {
            for has_schema in [true, false] {
                let data = apply(class, (setting, "email,op,other"), event(has_schema)).unwrap();
                let shown = java_text(&data);
                assert_eq!(shown.replace("Struct", "").replace(' ', ""), expected);
                assert!(data.schema.is_none_or(|it| it.fields()[0].schema.optional));
            }
            assert!(apply(class, (setting, "email"), Data::NULL).unwrap().value.is_null());
        }
    }

    #[test]
    fn a_row_that_is_text_is_an_error() {
        let parts = ["after", "source", "op"].map(|it| (Value::text(it), Value::text("{}")));
        assert!(
            apply("MaskField$Value", ("fields", "email"), Data::plain(Value::Map(parts.into())))
                .is_err()
        );
    }
}

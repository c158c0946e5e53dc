//! Values as MongoDB stores them.

use std::collections::BTreeMap;

use bson::spec::BinarySubtype;
use bson::{Binary, Bson, DateTime, Document};
use connector::{Data, Decimal, Refused, Schema, Value, logical};
use schema::json::{Dialect, Json, read};

/// Turns the key or the value of a record into a document; `None` for null. A text is read as
/// JSON, also as MongoDB extends it.
pub(crate) fn document(data: &Data, what: &str) -> Result<Option<Document>, Refused> {
    let wrong = |reason: String| Refused(format!("the {what} {reason}"));
    let found = match &data.value {
        Value::Null => return Ok(None),
        Value::String(text) => from_json(text).map_err(wrong)?,
        Value::Bytes(bytes) => {
            // MongoDB's own format, as its source can write it.
            let read = Document::from_reader(&mut &bytes[..]);
            Bson::Document(
                read.map_err(|error| wrong(format!("is not a valid document: {error}")))?,
            )
        }
        value => from_value(value, data.schema.as_deref()).map_err(wrong)?,
    };
    match found {
        Bson::Document(document) => Ok(Some(document)),
        _ => {
            Err(wrong("is not a document: it must be a struct, a map or a JSON object".to_owned()))
        }
    }
}

/// Reads JSON. The order of fields stays.
pub(crate) fn from_json(text: &str) -> Result<Bson, String> {
    let json = read(text, Dialect::Plain).map_err(|error| format!("is not valid JSON: {error}"))?;
    bson_of(&json)
}

fn bson_of(json: &Json) -> Result<Bson, String> {
    use schema::json::Value as Is;
    Ok(match &json.value {
        Is::Null => Bson::Null,
        Is::Bool(value) => Bson::Boolean(*value),
        Is::Text(text) => Bson::String(text.clone()),
        Is::Number(number) => match number.as_i64().filter(|_| number.is_whole()) {
            Some(whole) => i32::try_from(whole).map_or(Bson::Int64(whole), Bson::Int32),
            None => Bson::Double(number.as_f64()),
        },
        Is::Array(values) => Bson::Array(values.iter().map(bson_of).collect::<Result<_, _>>()?),
        // `{"$oid": …}` and its kin.
        Is::Object(fields) if fields.keys().next().is_some_and(|name| name.starts_with('$')) => {
            let mut text = String::new();
            json.write(&mut text);
            let plain: serde_json::Value =
                serde_json::from_str(&text).map_err(|error| error.to_string())?;
            Bson::try_from(plain).map_err(|error| format!("contains {text}: {error}"))?
        }
        Is::Object(fields) => {
            let mut document = Document::new();
            for (name, value) in fields.iter() {
                document.insert(name.clone(), bson_of(value)?);
            }
            Bson::Document(document)
        }
    })
}

fn from_value(value: &Value, schema: Option<&Schema>) -> Result<Bson, String> {
    let name = schema.and_then(|schema| schema.name.as_deref()).unwrap_or_default();
    Ok(match value {
        Value::Null => Bson::Null,
        Value::Boolean(value) => Bson::Boolean(*value),
        Value::Float32(value) => Bson::Double((*value).into()),
        Value::Float64(value) => Bson::Double(*value),
        Value::String(text) => Bson::String(text.to_string()),
        Value::Bytes(bytes) if name == logical::DECIMAL => {
            let scale = schema.and_then(|schema| schema.parameters.get("scale")?.parse().ok());
            let number = Decimal::from_bytes(bytes, scale.unwrap_or(0));
            let text = number.ok_or("contains a decimal with too many digits")?.to_string();
            Bson::Decimal128(
                text.parse()
                    .map_err(|_| format!("contains the number {text}, which is too large"))?,
            )
        }
        Value::Bytes(bytes) => {
            Bson::Binary(Binary { subtype: BinarySubtype::Generic, bytes: bytes.to_vec() })
        }
        Value::Array(values) => {
            let element = match schema.map(|schema| &schema.kind) {
                Some(connector::Kind::Array(element)) => Some(&**element),
                _ => None,
            };
            let each = values.iter().map(|value| from_value(value, element));
            Bson::Array(each.collect::<Result<_, _>>()?)
        }
        Value::Map(pairs) => {
            let element = match schema.map(|schema| &schema.kind) {
                Some(connector::Kind::Map(_, element)) => Some(&**element),
                _ => None,
            };
            let mut document = Document::new();
            for (key, value) in pairs {
                let key = (key.as_text().map(str::to_owned))
                    .or_else(|| key.as_integer().map(|number| number.to_string()))
                    .ok_or("contains a map whose keys are not strings or numbers")?;
                document.insert(key, from_value(value, element)?);
            }
            Bson::Document(document)
        }
        Value::Struct(values) => {
            let fields = schema.map_or(&[][..], Schema::fields);
            let mut document = Document::new();
            for (field, value) in fields.iter().zip(values) {
                document.insert(field.name.to_string(), from_value(value, Some(&field.schema))?);
            }
            Bson::Document(document)
        }
        Value::Int64(ms) if name == logical::TIMESTAMP => {
            Bson::DateTime(DateTime::from_millis(*ms))
        }
        Value::Int32(ms) if name == logical::TIME => {
            Bson::DateTime(DateTime::from_millis((*ms).into()))
        }
        Value::Int32(days) if name == logical::DATE => {
            Bson::DateTime(DateTime::from_millis(i64::from(*days) * 86_400_000))
        }
        Value::Int64(number) => Bson::Int64(*number),
        Value::Int32(number) => Bson::Int32(*number),
        Value::Int16(number) => Bson::Int32((*number).into()),
        Value::Int8(number) => Bson::Int32((*number).into()),
    })
}

/// Makes a filter that only equality fulfils: values never act as operators.
pub(crate) fn equals(document: Document) -> Document {
    let pair = |(name, value): (String, Bson)| {
        let mut exactly = Document::new();
        exactly.insert("$eq", value);
        (name, Bson::Document(exactly))
    };
    document.into_iter().map(pair).collect()
}

/// Names the fields of nested documents by their path, `a.b`.
pub(crate) fn flat(document: Document) -> Document {
    let mut flattened = BTreeMap::new();
    let mut order = Vec::new();
    let mut waiting: Vec<(String, Bson)> = document.into_iter().collect();
    waiting.reverse();
    while let Some((path, value)) = waiting.pop() {
        match value {
            Bson::Document(inner) if !inner.is_empty() => {
                let mut inner: Vec<_> = inner
                    .into_iter()
                    .map(|(name, value)| (format!("{path}.{name}"), value))
                    .collect();
                inner.reverse();
                waiting.extend(inner);
            }
            value => {
                order.push(path.clone());
                flattened.insert(path, value);
            }
        }
    }
    order.into_iter().filter_map(|path| Some((path.clone(), flattened.remove(&path)?))).collect()
}

#[cfg(test)]
mod tests {
    use bson::doc;

    use super::*;

    #[test]
    fn json_keeps_its_order_and_its_types() {
        let text =
            r#"{"z":1,"a":{"$oid":"0123456789abcdef01234567"},"n":{"$numberLong":"5"},"d":1.5}"#;
        let data = Data::plain(Value::text(text));
        let read = document(&data, "value").expect("it is one").expect("it is not null");
        assert_eq!(read.keys().collect::<Vec<_>>(), ["z", "a", "n", "d"]);
        assert_eq!((read.get("z"), read.get("n")), (Some(&Bson::Int32(1)), Some(&Bson::Int64(5))));
        assert!(matches!(read.get("a"), Some(Bson::ObjectId(_))));
        let wrong = document(&Data::plain(Value::text("5")), "key").expect_err("no document");
        assert_eq!(
            wrong.to_string(),
            "the key is not a document: it must be a struct, a map or a JSON object"
        );
    }

    #[test]
    fn nested_fields_become_paths() {
        let nested = doc! { "b": { "y": 1, "x": { "z": 2 } }, "a": 3 };
        assert_eq!(flat(nested), doc! { "b.y": 1, "b.x.z": 2, "a": 3 });
    }
}

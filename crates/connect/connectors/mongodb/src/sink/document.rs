//! Converts keys and values of records to BSON documents.

use bson::spec::BinarySubtype;
use bson::{Binary, Bson, DateTime, Document, RawBsonRef, RawDocument};
use connector::{Data, Decimal, Refused, Schema, Value, logical};

use crate::json;

/// Turns the key or the value of a record into a document; `None` for null. A text is read as
/// JSON, also as MongoDB extends it.
pub(crate) fn document(data: &Data, what: &str) -> Result<Option<Document>, Refused> {
    let wrong = |reason: String| Refused(format!("the {what} {reason}"));
    let found = match &data.value {
        Value::Null => return Ok(None),
        Value::String(text) => json::parse(text).map_err(wrong)?,
        Value::Bytes(bytes) => {
            // MongoDB's own format, as its source can write it.
            let invalid = |error| wrong(format!("is not a valid document: {error}"));
            let raw = RawDocument::from_bytes(bytes).map_err(invalid)?;
            // Parsing is recursive.
            if !fits_depth(RawBsonRef::Document(raw), json::DEPTH_MAX) {
                return Err(wrong("is nested too deeply".to_owned()));
            }
            Bson::Document(Document::try_from(raw).map_err(invalid)?)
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

fn from_value(value: &Value, schema: Option<&Schema>) -> Result<Bson, String> {
    let name = schema.and_then(|schema| schema.name.as_deref()).unwrap_or_default();
    Ok(match value {
        Value::Null => Bson::Null,
        Value::Boolean(value) => Bson::Boolean(*value),
        Value::Float32(value) => Bson::Double((*value).into()),
        Value::Float64(value) => Bson::Double(*value),
        Value::Number(text) => match value.as_double() {
            Some(double) => Bson::Double(double),
            None => Bson::Decimal128(text.parse().map_err(|_| inexact(text))?),
        },
        Value::String(text) => Bson::String(text.to_string()),
        Value::Bytes(bytes) if name == logical::DECIMAL => {
            let scale = schema.and_then(|schema| schema.parameters.get("scale")?.parse().ok());
            let number = Decimal::from_bytes(bytes, scale.unwrap_or(0));
            let text = number.ok_or("contains a decimal with too many digits")?.to_string();
            Bson::Decimal128(text.parse().map_err(|_| inexact(&text))?)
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

fn inexact(number: &str) -> String {
    format!("contains the number {number:.100}, which Decimal128 cannot represent exactly")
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
    let mut flattened = Document::new();
    for (name, value) in document {
        match value {
            Bson::Document(inner) if !inner.is_empty() => {
                flattened.extend(
                    flat(inner).into_iter().map(|(path, value)| (format!("{name}.{path}"), value)),
                );
            }
            value => _ = flattened.insert(name, value),
        }
    }
    flattened
}

/// Whether a value has at most this many levels of documents and arrays.
pub(crate) fn fits_depth(value: RawBsonRef<'_>, levels: usize) -> bool {
    let fits = |inner| fits_depth(inner, levels - 1);
    match value {
        RawBsonRef::Document(document) => {
            levels > 0 && document.iter().flatten().all(|(_, v)| fits(v))
        }
        RawBsonRef::Array(values) => levels > 0 && values.into_iter().flatten().all(fits),
        RawBsonRef::JavaScriptCodeWithScope(code) => levels > 0 && fits(code.scope.into()),
        _ => true,
    }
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

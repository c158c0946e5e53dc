//! Infers the schema of one document, as `output.schema.infer.value` of MongoDB's connector does.

use std::collections::BTreeMap;

use bson::error::Result;
use bson::{RawBsonRef, RawDocument};
use connector::{Decimal, Kind, Schema, logical};

const ROOT: &str = "default";

enum Inferred {
    /// Only nulls were seen.
    Unknown,
    /// Array elements differ; they become JSON strings.
    Mixed,
    Scalar(Box<Schema>),
    Array(String, Box<Inferred>),
    Struct(String, BTreeMap<String, Inferred>),
}

pub(super) fn schema(document: &RawDocument) -> Result<Schema> {
    let schema = infer(ROOT, RawBsonRef::Document(document))?.into_schema();
    Ok(Schema { optional: false, ..schema })
}

fn infer(path: &str, value: RawBsonRef<'_>) -> Result<Inferred> {
    let scalar = match value {
        RawBsonRef::Null => return Ok(Inferred::Unknown),
        RawBsonRef::Document(document) => {
            let mut fields = BTreeMap::new();
            for field in document {
                let (name, value) = field?;
                let inner = match name.as_str() {
                    name if name == "_id" || path == ROOT => infer(name, value)?,
                    name => infer(&format!("{path}_{name}"), value)?,
                };
                fields.insert(name.as_str().to_owned(), inner);
            }
            return Ok(Inferred::Struct(path.to_owned(), fields));
        }
        RawBsonRef::Array(values) => {
            let mut element = Inferred::Unknown;
            for value in values {
                element = element.merge(infer(path, value?)?);
            }
            return Ok(Inferred::Array(path.to_owned(), Box::new(element)));
        }
        RawBsonRef::Boolean(_) => Schema::new(Kind::Boolean),
        RawBsonRef::Int32(_) => Schema::new(Kind::Int32),
        RawBsonRef::Int64(_) => Schema::new(Kind::Int64),
        RawBsonRef::Double(_) => Schema::new(Kind::Float64),
        RawBsonRef::Binary(_) => Schema::new(Kind::Bytes),
        RawBsonRef::Decimal128(number) => {
            let scale = number.to_string().parse().map_or(0, |number: Decimal| number.scale());
            Schema::new(Kind::Bytes)
                .named(logical::DECIMAL)
                .version(1)
                .parameter("scale", scale.to_string())
        }
        RawBsonRef::DateTime(_) | RawBsonRef::Timestamp(_) => {
            Schema::new(Kind::Int64).named(logical::TIMESTAMP).version(1)
        }
        _ => Schema::new(Kind::String),
    };
    Ok(Inferred::Scalar(Box::new(scalar)))
}

impl Inferred {
    fn merge(self, other: Inferred) -> Inferred {
        match (self, other) {
            (Inferred::Unknown, known) | (known, Inferred::Unknown) => known,
            (Inferred::Scalar(first), Inferred::Scalar(second)) if first == second => {
                Inferred::Scalar(first)
            }
            (Inferred::Array(name, first), Inferred::Array(_, second)) => {
                Inferred::Array(name, Box::new(first.merge(*second)))
            }
            (Inferred::Struct(name, mut fields), Inferred::Struct(_, others)) => {
                for (field, other) in others {
                    let merged = fields.remove(&field).unwrap_or(Inferred::Unknown).merge(other);
                    fields.insert(field, merged);
                }
                Inferred::Struct(name, fields)
            }
            _ => Inferred::Mixed,
        }
    }

    fn into_schema(self) -> Schema {
        let schema = match self {
            Inferred::Unknown | Inferred::Mixed => Schema::new(Kind::String),
            Inferred::Scalar(schema) => *schema,
            Inferred::Array(name, element) => {
                Schema::new(Kind::Array(element.into_schema().into())).named(name)
            }
            Inferred::Struct(name, mut fields) => {
                let id = fields.remove_entry("_id");
                let fields = id.into_iter().chain(fields);
                Schema::of_fields(fields.map(|(name, field)| (name, field.into_schema())))
                    .named(name)
            }
        };
        schema.optional()
    }
}

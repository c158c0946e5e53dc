//! Infers the columns of keys or values from their schema, or from some of them.

use std::collections::HashSet;

use connector::{Kind, Schema};
use convert::JsonPayload;
use schema::framing::Frame;
use sql_scalar::{Field, Type};
use sql_types::SqlType;

use super::{Codec, Convention, Form, folded, logical, standard_type};
use crate::debezium::{Event, members};
use crate::json::each_member;
use crate::registry::infer::PARTS_MAX;
use crate::{Error, FormatKind, RegistrySchema, Result};

/// Members beyond these are not inferred from JSON without a schema.
const MEMBERS_MAX: usize = 1_000;
/// Values that are nested deeper are `jsonb`.
const DEPTH_MAX: usize = 16;

pub struct Inference {
    pub codec: Codec,
    /// A column that is not in a record is called `value`.
    pub fields: Vec<Field>,
}

/// Returns whether at least half of the keys or values name a schema, in their bytes or a header.
pub fn is_mostly_framed(samples: &[(&[u8], Option<&[u8]>)]) -> bool {
    let framed = samples.iter().filter(|(bytes, header)| Frame::read(bytes, *header).is_some());
    2 * framed.count() >= samples.len()
}

/// Text is a STRING, and four or eight other bytes an INTEGER or a BIGINT.
pub fn primitive(samples: &[&[u8]]) -> SqlType {
    let is_text = |bytes: &&[u8]| {
        str::from_utf8(bytes)
            .is_ok_and(|text| text.chars().all(|c| !c.is_control() || c.is_whitespace()))
    };
    let have_length = |length| samples.iter().all(|bytes| bytes.len() == length);
    match samples.iter().all(is_text) {
        true => SqlType::String,
        false if have_length(4) => SqlType::Integer,
        false if have_length(8) => SqlType::Bigint,
        false => SqlType::Bytes,
    }
}

impl Inference {
    /// `sample` tells which of a Protobuf schema's messages the topic has.
    ///
    /// # Errors
    /// The schema is invalid or too large.
    pub fn of_schema(schema: &RegistrySchema, sample: Option<Frame<'_>>) -> Result<Self> {
        let mut kinds = FormatKind::ALL.into_iter();
        let kind = kinds
            .find(|kind| kind.schema_type() == Some(&schema.schema_type))
            .unwrap_or(FormatKind::Avro);
        let message =
            sample.filter(|_| kind == FormatKind::Protobuf).and_then(|it| it.protobuf_payload());
        let payload = schema.payload(message.as_ref().map_or(&[0], |(indexes, _)| indexes))?;
        Self::described(payload.schema(), kind, Convention::Plain)
    }

    /// For keys or values without a schema in the registry, the newest last.
    pub fn of_samples(samples: &[&[u8]]) -> Self {
        let (mut objects, mut schemas) = (Vec::new(), Vec::new());
        for bytes in samples {
            match Event::parse(bytes, None) {
                Ok(Event::Described { schema, .. }) => schemas.push(schema),
                Ok(Event::Plain(json)) if json.starts_with('{') => objects.push(json),
                _ => {}
            }
        }
        let described = || {
            let schema = schemas.last().filter(|_| 2 * schemas.len() >= samples.len())?;
            Self::described(
                &JsonPayload::parse(schema).ok()?.0,
                FormatKind::Json,
                Convention::Connect,
            )
            .ok()
        };
        let guessed = || (2 * objects.len() > samples.len()).then(|| Self::guessed(&objects));
        let found = described().or_else(guessed).filter(|found| !found.fields.is_empty());
        found.unwrap_or_else(|| Self::of_primitives(samples))
    }

    /// For keys or values whose structure does not matter.
    pub fn of_primitives(samples: &[&[u8]]) -> Self {
        let ty = standard_type(&primitive(samples));
        let form = if ty == Type::Text { Form::Text } else { Form::Binary };
        let codec = Codec { kind: FormatKind::Kafka, form, convention: Convention::Plain };
        Inference { codec, fields: vec![Field::new("value", ty)] }
    }

    fn described(schema: &Schema, kind: FormatKind, convention: Convention) -> Result<Self> {
        let (row, form, convention) = match logical::envelope(schema) {
            Some((_, after)) => {
                (&*schema.fields()[after].schema, Form::Envelope, Convention::Debezium)
            }
            None => (schema, Form::Record, convention),
        };
        let (form, fields) = match type_of(row, DEPTH_MAX, &mut { PARTS_MAX })? {
            Type::Record(fields) => (form, fields.to_vec()),
            ty => (Form::Bare, vec![Field::new("value", ty)]),
        };
        Ok(Inference { codec: Codec { kind, form, convention }, fields })
    }

    fn guessed<'a>(objects: &[&'a str]) -> Self {
        let row = |json: &&'a str| match members(json, ["op", "source", "after", "before"]).ok()? {
            [Some(_), Some(_), after, before] => {
                [after, before].into_iter().flatten().find(|row| row.starts_with('{'))
            }
            _ => None,
        };
        let rows: Vec<_> = objects.iter().filter_map(row).collect();
        let (rows, form, convention) = if 2 * rows.len() > objects.len() {
            (&rows[..], Form::Envelope, Convention::Debezium)
        } else {
            (objects, Form::Record, Convention::Plain)
        };
        let mut fields: Vec<Field> = Vec::new();
        for row in rows {
            // The rows were parsed before.
            _ = each_member(row, &mut |name, raw| {
                match fields.iter().position(|field| field.name == name) {
                    Some(at) => fields[at].ty = widened(&fields[at].ty, raw),
                    None if fields.len() < MEMBERS_MAX => {
                        fields.push(Field::new(name, widened(&Type::Unknown, raw)))
                    }
                    None => {}
                }
                Ok(())
            });
        }
        fields
            .iter_mut()
            .filter(|field| field.ty == Type::Unknown)
            .for_each(|field| field.ty = Type::Text);
        Inference {
            codec: Codec { kind: FormatKind::Json, form, convention },
            fields: with_folded_names(fields),
        }
    }
}

/// Returns the narrowest type that holds a JSON value and the values of `known`.
fn widened(known: &Type, raw: &str) -> Type {
    let found = match raw.bytes().next() {
        None | Some(b'n') => return known.clone(),
        Some(b't' | b'f') => Type::Bool,
        Some(b'"') => Type::Text,
        Some(b'[' | b'{') => Type::Jsonb,
        _ if raw.parse::<i64>().is_ok() => Type::Int8,
        _ => Type::NUMERIC,
    };
    match (known, &found) {
        _ if *known == Type::Unknown || *known == found => found,
        (Type::Jsonb, _) | (_, Type::Jsonb) => Type::Jsonb,
        _ if known.is_number() && found.is_number() => Type::NUMERIC,
        _ => Type::Text,
    }
}

/// Folds the names that stay distinct.
pub(super) fn with_folded_names(mut fields: Vec<Field>) -> Vec<Field> {
    let taken: HashSet<_> = fields.iter().map(|field| field.name.clone()).collect();
    for field in &mut fields {
        let name = folded(&field.name);
        if !taken.contains(&*name) {
            field.name = name.into();
        }
    }
    fields
}

/// What PostgreSQL has no type for is `jsonb`: maps, nested arrays, and JSON Schema's `oneOf`.
fn type_of(schema: &Schema, depth: usize, budget: &mut usize) -> Result<Type> {
    let too_large = || Error::Invalid(format!("The schema has more than {PARTS_MAX} fields"));
    *budget = budget.checked_sub(1).ok_or_else(too_large)?;
    if let Some(ty) = logical::scalar_type(schema) {
        return Ok(ty);
    }
    let is_union =
        |field: &connector::Field| field.name.starts_with("io.confluent.connect.json.OneOf");
    Ok(match &schema.kind {
        Kind::Array(item) if depth > 0 && !matches!(item.kind, Kind::Array(_)) => {
            Type::array(type_of(item, depth - 1, budget)?)
        }
        Kind::Struct(fields) if depth > 0 && !fields.iter().all(is_union) => {
            let field = |it: &connector::Field| {
                Ok(Field::new(&*it.name, type_of(&it.schema, depth - 1, budget)?))
            };
            Type::record(with_folded_names(fields.iter().map(field).collect::<Result<_>>()?))
        }
        _ => Type::Jsonb,
    })
}

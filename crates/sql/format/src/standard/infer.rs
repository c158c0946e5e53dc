//! Infers the columns of keys or values from their schema, or from some of them.

use std::collections::HashSet;

use connector::definition::Definition;
use connector::fidelity::{COLLATION, enum_labels};
use connector::{Kind, Schema};
use schema::framing::{Frame, Part};
use sql_scalar::{Field, Type};
use sql_types::SqlType;
use topic_rows::debezium::Envelope;
pub use topic_rows::detect::is_mostly_framed;
use topic_rows::detect::{Detected, LookUp, Sample, detect, is_text, newest_frame};
use topic_rows::infer::{self, Found, JsonType, Members};

use super::collation::{has_base_type, has_other_values, padded};
use super::{
    Codec, ColumnCollation, Convention, Form, SourceColumn, folded, logical, standard_type,
};
use crate::registry::infer::PARTS_MAX;
use crate::{Error, FormatKind, RegistrySchema, Result};

/// Values that are nested deeper are `jsonb`.
const DEPTH_MAX: usize = 16;

pub struct Inference {
    pub codec: Codec,
    /// A column that is not in a record is called `value`.
    pub fields: Vec<Field>,
    /// The ID of the Avro or Protobuf schema that reads the values, if they name none.
    pub unframed: Option<i32>,
    /// Present for change events with a schema.
    pub table: Option<SourceTable>,
}

/// What the schema of a change event tells beyond the names and types of its columns.
pub struct SourceTable {
    /// Only the events of a database copy have one.
    pub definition: Option<Definition>,
    /// As [`Inference::fields`].
    pub columns: Vec<SourceColumn>,
    /// Likewise.
    pub not_null: Vec<bool>,
    /// Likewise.
    pub collations: Vec<Option<ColumnCollation>>,
    /// That of a copy's PostgreSQL database.
    pub default_collation: Option<String>,
    /// Debezium's name of the database system, such as `postgresql`.
    pub(super) connector: Option<String>,
}

impl SourceTable {
    /// Gives the enums among the `fields` of a copy's row their labels. Those of MySQL and MariaDB
    /// stay text, as which these databases compare them in `<`, `min` and `max`.
    fn new(event: &Schema, row: &Schema, fields: &mut [Field]) -> Self {
        let definition = Definition::of(row);
        let source = event.field("source").and_then(|(_, source)| source.schema.name.as_deref());
        let connector = source
            .and_then(|it| it.strip_prefix("io.debezium.connector.")?.strip_suffix(".Source"));
        let is_mysql = matches!(connector, Some("mysql" | "mariadb"));
        let orders_enums = definition.is_some() && !is_mysql;
        let mut columns = Vec::new();
        for (source, field) in row.fields().iter().zip(fields) {
            if orders_enums
                && let Some(labels) = enum_labels(&source.schema)
                && !labels.is_empty()
                && !has_other_values(&source.schema)
            {
                field.ty = Type::Enum(labels.into_iter().map(Into::into).collect());
            }
            columns.push(SourceColumn::new(source, field, definition.as_ref()));
        }
        let not_null = row.fields().iter().map(|it| !it.schema.optional).collect();
        let collations = row.fields().iter().map(|it| ColumnCollation::of(&it.schema, is_mysql));
        let default_collation = row.parameters.get(COLLATION).cloned();
        SourceTable {
            definition,
            columns,
            not_null,
            collations: collations.collect(),
            default_collation,
            connector: connector.map(str::to_owned),
        }
    }
}

/// Text is a STRING, and four or eight other bytes an INTEGER or a BIGINT.
pub fn primitive(samples: &[&[u8]]) -> SqlType {
    let have_length = |length| samples.iter().all(|bytes| bytes.len() == length);
    match samples.iter().all(|it| is_text(it)) {
        true => SqlType::String,
        false if have_length(4) => SqlType::Integer,
        false if have_length(8) => SqlType::Bigint,
        false => SqlType::Bytes,
    }
}

impl Inference {
    /// Returns `None` if there is neither a sample nor a schema.
    ///
    /// # Errors
    /// Those of `look_up` and of [`Self::of_schema`].
    pub fn detect<E: From<Error>>(
        part: Part,
        samples: &[Sample<'_>],
        look_up: LookUp<'_, &RegistrySchema, E>,
    ) -> std::result::Result<Option<Self>, E> {
        let bytes: Vec<_> = samples.iter().map(|it| it.0).collect();
        Ok(Some(match detect(part, samples, look_up, |it| it.payload(&[0]).ok())? {
            Detected::Framed(schema) => Self::of_schema(schema, newest_frame(samples))?,
            Detected::Unframed(schema) if schema.schema_type == "JSON" => {
                Self::of_samples(&bytes).with_declared(Self::of_schema(schema, None)?)
            }
            Detected::Unframed(schema) => {
                Inference { unframed: Some(schema.id), ..Self::of_schema(schema, None)? }
            }
            _ if samples.is_empty() => return Ok(None),
            Detected::Json(found) => Self::of_json(Some(found), &bytes),
            Detected::Text | Detected::Binary => Self::of_primitives(&bytes),
        }))
    }

    /// Takes the properties of a JSON Schema for plain JSON. Numbers and nested values get the types
    /// that inference gives them, so that a new subject breaks no query.
    fn with_declared(mut self, declared: Self) -> Self {
        if self.codec.form != Form::Record || declared.codec.form != Form::Record {
            return self;
        }
        for mut field in declared.fields {
            match field.ty {
                Type::Float4 | Type::Float8 => field.ty = Type::NUMERIC,
                Type::Array(_) | Type::Record(_) => field.ty = Type::Jsonb,
                _ => {}
            }
            match self.fields.iter().position(|it| it.name == field.name) {
                Some(_) if field.ty == Type::Jsonb => {}
                Some(at) => self.fields[at] = field,
                None => self.fields.push(field),
            }
        }
        self
    }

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
        Self::of_json(infer::json(samples), samples)
    }

    fn of_json(found: Option<Found>, samples: &[&[u8]]) -> Self {
        let found = match found {
            Some(Found::Described(schema)) => {
                Self::described(&schema, FormatKind::Json, Convention::Connect).ok()
            }
            Some(Found::Events(it)) => {
                Some(Self::guessed(it, Form::Envelope, Convention::Debezium))
            }
            Some(Found::Objects(it)) => Some(Self::guessed(it, Form::Record, Convention::Plain)),
            None => None,
        };
        found.filter(|it| !it.fields.is_empty()).unwrap_or_else(|| Self::of_primitives(samples))
    }

    /// For keys or values whose structure does not matter.
    pub fn of_primitives(samples: &[&[u8]]) -> Self {
        let ty = standard_type(&primitive(samples));
        let form = if ty == Type::Text { Form::Text } else { Form::Binary };
        let codec = Codec { kind: FormatKind::Kafka, form, convention: Convention::Plain };
        Inference { codec, fields: vec![Field::new("value", ty)], unframed: None, table: None }
    }

    fn described(schema: &Schema, kind: FormatKind, convention: Convention) -> Result<Self> {
        let (row, form, convention) = match Envelope::detect(schema) {
            Some(it) => (&**it.row_schema(schema), Form::Envelope, Convention::Debezium),
            None => (schema, Form::Record, convention),
        };
        let (form, mut fields) = match inferred_type(row)? {
            Type::Record(fields) => (form, fields.to_vec()),
            ty => (Form::Bare, vec![Field::new("value", ty)]),
        };
        let table = form.is_envelope().then(|| SourceTable::new(schema, row, &mut fields));
        Ok(Inference { codec: Codec { kind, form, convention }, fields, unframed: None, table })
    }

    fn guessed(members: Members, form: Form, convention: Convention) -> Self {
        let fields = members.into_iter().map(|(name, tally)| match tally.widest() {
            JsonType::Boolean => Field::new(&*name, Type::Bool),
            JsonType::Integer | JsonType::Number => Field::new(&*name, Type::NUMERIC),
            JsonType::Null | JsonType::Text => Field::new(&*name, Type::Text),
            JsonType::Nested => Field::new(&*name, Type::Jsonb),
        });
        let codec = Codec { kind: FormatKind::Json, form, convention };
        Inference {
            codec,
            fields: with_folded_names(fields.collect()),
            unframed: None,
            table: None,
        }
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

pub(super) fn inferred_type(schema: &Schema) -> Result<Type> {
    type_of(schema, DEPTH_MAX, &mut { PARTS_MAX })
}

/// What PostgreSQL has no type for is `jsonb`: maps, nested arrays, and JSON Schema's `oneOf`.
fn type_of(schema: &Schema, depth: usize, budget: &mut usize) -> Result<Type> {
    let too_large = || Error::Invalid(format!("The schema has more than {PARTS_MAX} fields"));
    *budget = budget.checked_sub(1).ok_or_else(too_large)?;
    let as_in_source = |ty: Type| if has_base_type(schema, "bpchar") { padded(ty) } else { ty };
    if let Some(ty) = logical::scalar_type(schema) {
        return Ok(as_in_source(ty));
    }
    let is_union =
        |field: &connector::Field| field.name.starts_with("io.confluent.connect.json.OneOf");
    Ok(match &schema.kind {
        Kind::Array(item) if depth > 0 && !matches!(item.kind, Kind::Array(_)) => {
            as_in_source(Type::array(type_of(item, depth - 1, budget)?))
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

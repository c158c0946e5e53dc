//! Schema Registry in statements: inferring columns, and choosing the schema to write with.

use std::sync::Arc;

use sql_format::{FormatKind, RegistrySchema, key_record_name};
use sql_types::{Field, SqlType};

use crate::error::{Error, Result, list, reject};
use crate::format::{Encoding, Part};
use crate::planner::Context;
use crate::source::ROWKEY;
use crate::{Registration, Source};

/// The name of an inferred value column that is not in a record.
pub(crate) const ROWVAL: &str = "ROWVAL";

/// The id of a schema that is not registered yet.
const PENDING: i32 = -1;

/// The schema that keys or values are written with; `None` for a format without a registry.
#[derive(Clone, Default)]
pub(crate) struct WriterSchema(Option<(String, RegistrySchema)>);

impl WriterSchema {
    pub(crate) fn registered(schema: &RegistrySchema) -> Self {
        WriterSchema(Some((String::new(), schema.clone())))
    }

    /// Adds the schema to `register`. A stored command knows its id.
    pub(crate) fn generated(
        context: &Context<'_>,
        subject: String,
        schema_type: &str,
        text: String,
        register: &mut Vec<Registration>,
    ) -> Self {
        let id = context.command.and_then(|command| command.schema_ids.get(&subject).copied());
        let schema = RegistrySchema {
            id: id.unwrap_or(PENDING),
            schema_type: schema_type.to_owned(),
            schema: text,
            references: Vec::new(),
        };
        register.push(registration(&subject, &schema));
        WriterSchema(Some((subject, schema)))
    }

    pub(crate) fn get(&self) -> Option<&RegistrySchema> {
        self.0.as_ref().map(|(_, schema)| schema)
    }

    pub(crate) fn set_id(&mut self, registered: &str, id: i32) {
        if let Some((_, schema)) = self.0.as_mut().filter(|(subject, _)| subject == registered) {
            schema.id = id;
        }
    }

    /// Fails unless the schema was registered.
    pub(crate) fn check_id(&self) -> Result<()> {
        match &self.0 {
            Some((subject, schema)) if schema.id == PENDING => {
                reject!("The schema of subject '{subject}' has not been registered.")
            }
            _ => Ok(()),
        }
    }
}

pub(crate) fn require_registry(context: &Context<'_>, encoding: &Encoding) -> Result<()> {
    if context.facts.has_registry() {
        return Ok(());
    }
    Err(Error::NoRegistry(format!(
        "Cannot use format {} without configuring 'ksql.schema.registry.url'",
        encoding.format_name()
    )))
}

/// Returns the schema that KEY_SCHEMA_ID or VALUE_SCHEMA_ID names.
pub(crate) fn by_id(
    context: &Context<'_>,
    encoding: &Encoding,
    id: i32,
) -> Result<Arc<RegistrySchema>> {
    let prefix = encoding.part.prefix();
    if !encoding.uses_registry() {
        reject!(
            "{prefix}_FORMAT should support schema inference when {prefix}_SCHEMA_ID is provided. Current \
             format is {}.",
            encoding.format_name()
        );
    }
    require_registry(context, encoding)?;
    let Some(schema) = context.facts.schema(id)? else {
        reject!(
            "Schema with id {id}, given as {prefix}_SCHEMA_ID, does not exist in the Schema Registry."
        );
    };
    check_type(encoding, schema)?;
    Ok(Arc::new(schema.clone()))
}

fn check_type(encoding: &Encoding, schema: &RegistrySchema) -> Result<()> {
    if encoding.format.kind.schema_type() != Some(&schema.schema_type) {
        reject!(
            "Unable to verify if the {} schema is compatible with ksqlDB: the format is {}, but schema {} has \
             the type {}.",
            encoding.part.noun(),
            encoding.format_name(),
            schema.id,
            schema.schema_type
        );
    }
    Ok(())
}

/// Returns the columns that a schema describes. Only a given schema id keeps their letter case.
pub(crate) fn columns(
    encoding: &Encoding,
    schema: &RegistrySchema,
    is_record: bool,
) -> Result<Vec<Field>> {
    let name = encoding.format.full_name.as_deref();
    match sql_format::infer(schema, name, encoding.pinned.is_some())?.ty {
        ty if !is_record => {
            Ok(vec![Field::new(if encoding.part == Part::Key { ROWKEY } else { ROWVAL }, ty)])
        }
        SqlType::Struct(fields) => Ok(fields.to_vec()),
        _ => reject!(
            "Schema returned from schema registry is anonymous type. To use this schema with ksqlDB, set \
             'WRAP_SINGLE_VALUE=false' in the WITH clause properties."
        ),
    }
}

/// Returns the columns of a part that declares none, if its format has schemas.
pub(crate) fn infer(
    context: &Context<'_>,
    encoding: &Encoding,
    topic: &str,
    is_declared: bool,
) -> Result<Vec<Field>> {
    if is_declared && encoding.pinned.is_some() {
        reject!(
            "Table elements and {}_SCHEMA_ID cannot both exist for create statement.",
            encoding.part.prefix()
        );
    }
    if is_declared || !encoding.uses_registry() {
        return Ok(Vec::new());
    }
    require_registry(context, encoding)?;
    let (subject, noun) = (encoding.subject(topic), encoding.part.noun());
    let schema = match &encoding.pinned {
        Some(schema) => Some(&**schema),
        None => context.facts.subject(&subject)?,
    };
    let Some(schema) = schema else {
        reject!(
            "Schema for message {noun}s on topic '{topic}' does not exist in the Schema Registry.\nSubject: \
             {subject}\nDeclare the {noun} columns, or choose another {}_FORMAT.",
            encoding.part.prefix()
        );
    };
    check_type(encoding, schema)?;
    columns(encoding, schema, encoding.is_wrapped())
}

/// Checks that the schema which a sink names begins with the query's columns.
pub(crate) fn check_pinned(encoding: &Encoding) -> Result<()> {
    let Some(schema) = &encoding.pinned else { return Ok(()) };
    let is_record = encoding.is_wrapped() || encoding.fields.len() != 1;
    let given = columns(encoding, schema, is_record)?;
    let differs = |(index, field): &(usize, &Field)| {
        given
            .get(*index)
            .is_none_or(|other| other.ty != field.ty || (is_record && other.name != field.name))
    };
    let changed: Vec<_> =
        encoding.fields.iter().enumerate().filter(differs).map(|(_, f)| f.to_string()).collect();
    if !changed.is_empty() {
        reject!(
            "The following {} columns are changed, missing or reordered: [{}]. Schema from schema registry is [{}]",
            encoding.part.noun(),
            list(changed),
            list(given.iter().map(Field::to_string))
        );
    }
    Ok(())
}

fn registration(subject: &str, schema: &RegistrySchema) -> Registration {
    Registration {
        subject: subject.to_owned(),
        schema_type: schema.schema_type.clone(),
        text: schema.schema.clone(),
    }
}

/// Returns the schema of a new sink: the one that it names, or one generated from its columns.
pub(crate) fn for_new_sink(
    context: &Context<'_>,
    encoding: &Encoding,
    source: &Source,
    register: &mut Vec<Registration>,
) -> Result<WriterSchema> {
    let Some(schema_type) =
        encoding.format.kind.schema_type().filter(|_| !encoding.fields.is_empty())
    else {
        return Ok(WriterSchema::default());
    };
    require_registry(context, encoding)?;
    let subject = encoding.subject(&source.topic);
    if let Some(schema) = &encoding.pinned {
        // A registration cannot name the subjects of references.
        register.extend(schema.references.is_empty().then(|| registration(&subject, schema)));
        return Ok(WriterSchema::registered(schema));
    }
    let mut layout = encoding.layout();
    if encoding.part == Part::Key && layout.format.kind == FormatKind::Avro {
        layout.format.full_name.get_or_insert_with(|| key_record_name(&source.name));
    }
    let text = layout.schema()?.unwrap_or_default();
    Ok(WriterSchema::generated(context, subject, schema_type, text, register))
}

/// Returns the schema for writing to an existing source: its subject's latest, if that has the
/// columns, so that keys get the same bytes as those of other producers.
pub(crate) fn for_existing(
    context: &Context<'_>,
    encoding: &Encoding,
    source: &Source,
    register: &mut Vec<Registration>,
) -> Result<WriterSchema> {
    encoding.check_writable()?;
    if let Some(schema) = &encoding.pinned {
        return Ok(WriterSchema::registered(schema));
    }
    if encoding.uses_registry() && !encoding.fields.is_empty() {
        require_registry(context, encoding)?;
        let latest = context.facts.subject(&encoding.subject(&source.topic))?;
        if let Some(latest) = latest.filter(|latest| encoding.writer(Some(latest)).is_ok()) {
            return Ok(WriterSchema::registered(latest));
        }
    }
    for_new_sink(context, encoding, source, register)
}

/// A declared source registers its schema, unless its subject has one.
pub(crate) fn register_if_missing(
    context: &Context<'_>,
    encoding: &Encoding,
    source: &Source,
    register: &mut Vec<Registration>,
) -> Result<()> {
    if encoding.uses_registry() && !encoding.fields.is_empty() {
        require_registry(context, encoding)?;
        if context.facts.subject(&encoding.subject(&source.topic))?.is_none() {
            for_new_sink(context, encoding, source, register)?;
        }
    }
    Ok(())
}

//! What the newest change events of a topic tell about their table.

use std::sync::Arc;

use schema::framing::{Frame, Part, SchemaId};
use sql_format::RegistrySchema;
use sql_format::debezium::{DEFINITION, Definition, Event, has_all_columns};
use sql_format::standard::{Codec, Form, Inference, RowReader, SourceColumn};
use sql_scalar::Field;

use super::shape::Place;
use super::{Defined, Shape};
use crate::error::Result;
use crate::planner::Context;
use crate::undeclared;

/// A table without a key that has this many records in a partition, and only inserts among the newest,
/// is taken for a log. Counting the copies of its rows would keep all of them in memory.
const LOG_RECORDS: i64 = 10_000;

struct Sampled<'a> {
    bytes: &'a [u8],
    header: Option<&'a [u8]>,
    schema: Option<&'a RegistrySchema>,
}

impl<'a> Sampled<'a> {
    /// Returns `None` if the event names a schema that cannot be looked up.
    fn new(
        context: &Context<'a>,
        bytes: &'a [u8],
        header: Option<&'a [u8]>,
    ) -> Result<Option<Self>> {
        let schema = match Frame::read(bytes, header).map(|frame| frame.id) {
            Some(SchemaId::Id(id @ 1..)) if context.facts.has_registry() => {
                context.facts.schema(id)?
            }
            Some(_) => return Ok(None),
            None => None,
        };
        Ok(Some(Sampled { bytes, header, schema }))
    }

    /// Empty if it has no schema.
    fn schema_text(&self) -> &'a str {
        match (self.schema, Event::parse(self.bytes, None)) {
            (Some(registered), _) => &registered.schema,
            (None, Ok(Event::Described { schema, .. })) => schema,
            _ => "",
        }
    }

    fn columns(&self) -> Result<Option<Inference>> {
        if let Some(schema) = self.schema {
            return Ok(Some(Inference::of_schema(schema, Frame::read(self.bytes, self.header))?));
        }
        Ok((!self.schema_text().is_empty()).then(|| Inference::of_samples(&[self.bytes])))
    }
}

/// The registry of a reader of events that all have this schema, or none.
struct Only(Option<RegistrySchema>);

impl sql_format::Schemas for Only {
    fn by_id(&self, _: SchemaId) -> Result<RegistrySchema, sql_format::Error> {
        self.0.clone().ok_or_else(|| sql_format::Error::invalid("the schema is unknown"))
    }
}

/// Returns the columns of the newest row, if it has a schema. A subject's latest version is wrong after
/// a migration was undone, and a delete may have the schema of the row that it deletes.
///
/// The events of a copy tell which is the newest. It may be a delete, and a crash repeats older ones.
pub(super) fn newest_columns(
    context: &Context<'_>,
    topic: &str,
    codec: Codec,
) -> Result<Option<Inference>> {
    let mut columns = newest(context, topic, codec, true)?.map_or(Ok(None), |it| it.columns())?;
    let mut last_schema = "";
    for (bytes, header) in undeclared::samples(context, topic, Part::Value)?.into_iter().rev() {
        let Some(event) = Sampled::new(context, bytes, header)? else { continue };
        let schema = event.schema_text();
        if std::mem::replace(&mut last_schema, schema) == schema || !schema.contains(DEFINITION) {
            continue;
        }
        let found = event.columns()?;
        let is_newer = |found: &Definition| {
            definition(columns.as_ref()).is_none_or(|known| known.is_older_than(found))
        };
        if definition(found.as_ref()).is_some_and(is_newer) {
            columns = found;
        }
    }
    Ok(columns)
}

fn definition(found: Option<&Inference>) -> Option<&Definition> {
    found?.table.as_ref()?.definition.as_ref()
}

/// Returns the members of the newest row, if events without a schema show all columns of their table.
pub(super) fn newest_members(
    context: &Context<'_>,
    topic: &str,
    codec: Codec,
) -> Result<Option<Vec<Field>>> {
    let omits_nulls = |bytes: &[u8]| matches!(Event::parse(bytes, None), Ok(Event::Plain(json)) if !has_all_columns(json));
    if undeclared::samples(context, topic, Part::Value)?.iter().any(|it| omits_nulls(it.0)) {
        return Ok(None);
    }
    let found = newest(context, topic, codec, true)?.map(|it| Inference::of_samples(&[it.bytes]));
    Ok(found.filter(|it| it.codec.form.is_envelope()).map(|it| it.fields))
}

pub(super) fn has_field(fields: &[Field], name: &str) -> bool {
    fields.iter().any(|it| it.name.eq_ignore_ascii_case(name))
}

/// Returns the latest timestamp of the sample.
pub(super) fn sampled_until_ms(context: &Context<'_>, topic: &str) -> Result<i64> {
    Ok(context.facts.sample(topic)?.iter().map(|it| it.timestamp).max().unwrap_or(0))
}

fn position(found: &Inference, name: &str) -> Option<usize> {
    let exact = found.fields.iter().position(|it| it.name == name);
    exact.or_else(|| found.fields.iter().position(|it| it.name.eq_ignore_ascii_case(name)))
}

impl Shape {
    /// Notes what change events tell of the columns that were inferred from them.
    pub(super) fn observe_columns(&mut self, found: &Inference) {
        let Some(table) = &found.table else { return };
        for (at, (column, source)) in self.columns.iter_mut().zip(&table.columns).enumerate() {
            column.not_null = table.not_null[at] && source.is_copied();
            if *source != SourceColumn::default() {
                self.observed.source_columns.insert(column.name.clone(), source.clone());
            }
            let collation = table.collations[at].clone();
            self.observed.collations.columns.extend(collation.map(|it| (column.name.clone(), it)));
        }
        self.observed.collations.default.clone_from(&table.default_collation);
    }

    /// The same for a declared column.
    fn observe_declared(&mut self, name: &str, found: &Inference) {
        if let Some((at, table)) = position(found, name).zip(found.table.as_ref()) {
            let source = table.columns[at].declared(&found.fields[at]);
            self.observed.source_columns.insert(name.to_owned(), source);
        }
    }

    fn observe_collation(&mut self, name: &str, found: &Inference) {
        if let Some((at, table)) = position(found, name).zip(found.table.as_ref()) {
            let collations = &mut self.observed.collations;
            collations.columns.extend(table.collations[at].clone().map(|it| (name.to_owned(), it)));
            collations.default.clone_from(&table.default_collation);
        }
    }

    /// Returns the columns that only the value has.
    pub(super) fn value_names(&self) -> Vec<String> {
        let key = self.record_key();
        let columns = self.columns_in(Place::Value).into_iter().filter(|at| !key.contains(at));
        columns.map(|at| self.columns[at].name.clone()).collect()
    }
}

impl Defined {
    /// Makes later change events unreadable if they lack a declared column, or only the `added` one.
    /// Returns a notice for each column that the database already lacks.
    pub(crate) fn require_columns(
        &mut self,
        context: &Context<'_>,
        added: Option<&str>,
    ) -> Result<Vec<String>> {
        let (mut shape, topic) = (Shape::clone(&Shape::of(&self.source)), &self.source.topic);
        // A stored command has no sample.
        let is_checked = shape.is_captured() && context.command.is_none();
        let Some([_, codec]) = shape.codecs.filter(|_| is_checked) else { return Ok(Vec::new()) };
        let codec = Codec { form: Form::Envelope, ..codec };
        let described = newest_columns(context, topic, codec)?;
        let present = match &described {
            Some(found) => Some(found.fields.clone()),
            None => newest_members(context, topic, codec)?,
        };
        let mut names = shape.value_names();
        names.extend(shape.record_key().iter().map(|at| shape.columns[*at].name.clone()));
        names.retain(|it| added.is_none_or(|new| new == it));
        if let Some(found) = &described {
            names.iter().for_each(|name| shape.observe_collation(name, found));
        }
        shape.complete_collations(context, topic, described.as_ref(), &names)?;
        if present.is_none() && newest(context, topic, codec, true)?.is_some() {
            self.source.shape = Some(Arc::new(shape));
            return Ok(Vec::new());
        }
        let (after_ms, mut notices) = (sampled_until_ms(context, topic)?, Vec::new());
        for name in shape.value_names().into_iter().filter(|it| added.is_none_or(|new| new == it)) {
            if present.as_ref().is_none_or(|fields| has_field(fields, &name)) {
                if let Some(found) = &described {
                    shape.observe_declared(&name, found);
                }
                shape.observed.required_after_ms.insert(name, after_ms);
            } else {
                notices.push(format!(
                    "the newest row of topic \"{topic}\" has no column \"{name}\"; it is NULL in \
                     every row that lacks it"
                ));
            }
        }
        self.source.shape = Some(Arc::new(shape));
        Ok(notices)
    }
}

/// Returns whether a table without a key is read with its updates and deletes. `codec` takes only inserts.
/// A definition stays append-only unless the sample has some.
pub(super) fn counts_copies(context: &Context<'_>, topic: &str, codec: Codec) -> Result<bool> {
    let is_small = context.facts.sample(topic)?.iter().all(|it| it.offset < LOG_RECORDS);
    Ok((is_small && !context.is_definition.get())
        || newest(context, topic, codec, false)?.is_some())
}

/// Finds the newest event that the codec reads as a row, or the newest that it does not.
fn newest<'a>(
    context: &Context<'a>,
    topic: &str,
    codec: Codec,
    is_row: bool,
) -> Result<Option<Sampled<'a>>> {
    let mut last: Option<(Option<i32>, RowReader)> = None;
    for (bytes, header) in undeclared::samples(context, topic, Part::Value)?.into_iter().rev() {
        let Some(Sampled { schema, .. }) = Sampled::new(context, bytes, header)? else { continue };
        let id = schema.map(|it| it.id);
        let reader = match last.take() {
            Some((known, reader)) if known == id => reader,
            _ => {
                RowReader::new(codec, Vec::new(), Some(Vec::new()), Arc::new(Only(schema.cloned())))
            }
        };
        if (reader.read(bytes, header, &mut []) == Ok(true)) == is_row {
            return Ok(Some(Sampled { bytes, header, schema }));
        }
        last = Some((id, reader));
    }
    Ok(None)
}

//! Rows as records.

use std::sync::{Arc, OnceLock};

use sql_format::standard::{
    Codec, Convention, RowWriter, avro_schema, canonical, from_standard, sql_error,
};
use sql_format::{Error as WriteError, FormatKind, Schemas};
use sql_scalar::{Field, code};
use sql_types::Value;

use super::shape::Place;
use super::{Decoder, Shape, error};
use crate::error::Result;
use crate::format::{Encoding, Part};
use crate::planner::Context;
use crate::schemas::{self, WriterSchema};
use crate::settings::TRANSIENT_STATE_BYTES;
use crate::{InsertPlan, OutputRecord, Planner, Registration, Source};

/// Serializes the rows of a table or view of standard SQL, which are in the order of its [`Shape`].
#[derive(Clone)]
pub(crate) struct Encoder {
    key: Option<PartEncoder>,
    value: PartEncoder,
}

#[derive(Clone)]
struct PartEncoder {
    codec: Codec,
    columns: Vec<usize>,
    fields: Vec<Field>,
    schema: WriterSchema,
    /// Made at the first row, when the schema has its ID.
    writer: OnceLock<Result<Arc<RowWriter>, WriteError>>,
}

impl Encoder {
    pub(super) fn new(
        context: &Context<'_>,
        source: &Source,
        register: &mut Vec<Registration>,
    ) -> Result<Self> {
        let shape = Shape::of(source);
        let [key, value] = shape
            .codecs
            .ok_or_else(|| error(code::INTERNAL_ERROR, "the relation has no formats"))?;
        let mut part = |codec, encoding, columns: Vec<usize>| {
            let fields = shape.fields(&columns);
            let schema =
                choose_schema(context, (encoding, codec), &source.topic, &fields, register)?;
            Ok::<_, crate::Error>(PartEncoder {
                codec,
                columns,
                fields,
                schema,
                writer: OnceLock::new(),
            })
        };
        Ok(Encoder {
            key: shape.key.clone().map(|columns| part(key, &source.key, columns)).transpose()?,
            value: part(value, &source.value, shape.columns_in(Place::Value))?,
        })
    }

    pub(crate) fn check_schema_ids(&self) -> Result<()> {
        self.key.iter().chain([&self.value]).try_for_each(|part| part.schema.check_id())
    }

    pub(crate) fn schema_ids(&self) -> [Option<i32>; 2] {
        [self.key.as_ref(), Some(&self.value)].map(|part| Some(part?.schema.get()?.id))
    }

    /// Keys that SQL calls equal get the same bytes. An append-only relation has none.
    pub(crate) fn key(&self, row: &[Value]) -> Result<Option<Vec<u8>>, WriteError> {
        let Some(key) = &self.key else { return Ok(None) };
        let values =
            key.columns.iter().zip(&key.fields).map(|(at, field)| canonical(&row[*at], &field.ty));
        key.write(&values.collect::<smallvec::SmallVec<Value, 4>>()).map(Some)
    }

    pub(crate) fn value(&self, row: &[Value]) -> Result<Vec<u8>, WriteError> {
        let columns = &self.value.columns;
        if columns.last().is_none_or(|last| last + 1 == columns.len()) {
            return self.value.write(row);
        }
        self.value.write(&columns.iter().map(|at| row[*at].clone()).collect::<Vec<_>>())
    }
}

impl PartEncoder {
    fn write(&self, values: &[Value]) -> Result<Vec<u8>, WriteError> {
        let make =
            || RowWriter::new(self.codec, self.fields.clone(), self.schema.get()).map(Arc::new);
        self.writer.get_or_init(make).as_ref().map_err(WriteError::clone)?.write(values)
    }
}

/// Another's topic is written with its latest schema, so that its consumers can go on reading.
fn choose_schema(
    context: &Context<'_>,
    (encoding, codec): (&Encoding, Codec),
    topic: &str,
    fields: &[Field],
    register: &mut Vec<Registration>,
) -> Result<WriterSchema> {
    if codec.kind.schema_type().is_none() {
        return Ok(WriterSchema::default());
    }
    schemas::require_registry(context, encoding)?;
    let subject = encoding.subject(topic);
    if codec.convention != Convention::Own {
        match context.facts.subject(&subject)? {
            Some(latest) => return Ok(WriterSchema::registered(latest)),
            None if codec.kind != FormatKind::Avro => return Ok(WriterSchema::default()),
            None => {}
        }
    }
    let text = avro_schema(if encoding.part == Part::Key { "Key" } else { "Value" }, fields);
    let text = text.map_err(|reason| error(code::INVALID_NAME, reason.to_string()))?;
    Ok(WriterSchema::generated(context, subject, "AVRO", text, register))
}

/// Serializes rows for a table or stream of either dialect. Register the schemas first, and set
/// their IDs.
pub struct WritePlan {
    pub register: Vec<Registration>,
    bytes_max: usize,
    source: Arc<Source>,
    serializer: Serializer,
}

enum Serializer {
    Standard(Box<Encoder>),
    Ksql(Box<InsertPlan>),
}

impl WritePlan {
    /// # Errors
    /// As [`Planner::plan`].
    pub fn new(planner: &Planner<'_>, source: &Arc<Source>) -> Result<Self> {
        let (context, mut register) = (planner.context()?, Vec::new());
        crate::insert::check_enabled(&context)?;
        let serializer = if source.shape.is_some() {
            Serializer::Standard(Box::new(Encoder::new(&context, source, &mut register)?))
        } else {
            let mut plan = InsertPlan::of_source(&context, source)?;
            register.append(&mut plan.register);
            Serializer::Ksql(Box::new(plan))
        };
        let bytes_max = context.settings.transient_bytes_max();
        Ok(WritePlan { register, bytes_max, source: Arc::clone(source), serializer })
    }

    /// As [`InsertPlan::schema_ids`].
    pub fn schema_ids(&self) -> [Option<i32>; 2] {
        match &self.serializer {
            Serializer::Ksql(plan) => plan.schema_ids(),
            Serializer::Standard(encoder) => encoder.schema_ids(),
        }
    }

    /// Records the ID that Schema Registry returned for one of [`Self::register`].
    pub fn set_schema_id(&mut self, subject: &str, id: i32) {
        match &mut self.serializer {
            Serializer::Ksql(plan) => plan.set_schema_id(subject, id),
            Serializer::Standard(encoder) => {
                encoder
                    .key
                    .iter_mut()
                    .chain([&mut encoder.value])
                    .for_each(|part| part.schema.set_id(subject, id));
            }
        }
    }

    /// Adds a row to the memory that a statement has used.
    ///
    /// # Errors
    /// That exceeds its budget.
    pub fn charge(&self, used: &mut usize, row: &[Value]) -> sql_scalar::Result<()> {
        *used += crate::results::row_bytes(row);
        if *used > self.bytes_max {
            let message = format!("the statement's rows exceed {}", TRANSIENT_STATE_BYTES.name);
            return Err(sql_scalar::Error::new(code::OUT_OF_MEMORY, message));
        }
        Ok(())
    }

    /// Returns a decoder of the rows that the table has, with all of their columns.
    ///
    /// # Errors
    /// As [`Decoder::new`].
    pub fn decoder(&self, schemas: &Arc<dyn Schemas>) -> Result<Decoder> {
        let all = Vec::from_iter(0..Shape::of(&self.source).columns.len());
        Decoder::new(&self.source, &all, schemas)
    }

    /// Serializes a row in the order of the [`Shape`].
    ///
    /// # Errors
    /// The topic's format cannot hold a value.
    pub fn record(&self, row: &[Value]) -> Result<OutputRecord> {
        match &self.serializer {
            Serializer::Standard(encoder) => Ok(OutputRecord {
                key: encoder.key(row).map_err(sql_error)?.map(Into::into),
                value: Some(encoder.value(row).map_err(sql_error)?.into()),
                timestamp: None,
            }),
            Serializer::Ksql(plan) => {
                let mut given = Vec::new();
                for (column, value) in
                    plan.columns().iter().zip(row).filter(|(_, value)| !value.is_null())
                {
                    given.push((&column.name, from_standard(value.clone(), &column.sql_type)?));
                }
                Some(plan.record(&given)?).filter(|record| record.value.is_some()).ok_or_else(
                    || {
                        error(
                            code::NOT_NULL_VIOLATION,
                            "the row has no value, so its record would be a tombstone",
                        )
                    },
                )
            }
        }
    }
}

//! How a key or a value holds its columns, and the readers and writers that follow from it.

use std::sync::Arc;

use sql_types::{Field, SqlType, Value};

use crate::debezium::EventReader;
use crate::registry::{self, RegistryReader, RegistryWriter};
use crate::{
    Error, Format, FormatKind, RegistrySchema, Result, Schemas, Times, delimited, json, kafka,
};

/// The columns of a key or a value, and their format.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Layout {
    pub format: Format,
    pub columns: Vec<Field>,
    /// Whether a single column is a record of one field. Only formats that have both forms heed it.
    /// For DEBEZIUM: whether the columns are in an envelope, as those of a value are.
    pub is_wrapped: bool,
}

impl Layout {
    /// Checks that the format can hold the columns. `is_key` only changes the message.
    ///
    /// # Errors
    /// It cannot, in ksqlDB's words.
    pub fn check(&self, is_key: bool) -> Result<()> {
        self.format.check_options()?;
        self.format.kind.check(&self.columns, if is_key { " KEY" } else { "" })?;
        registry::generate(self).map(drop)
    }

    /// Returns the schema to register; `None` without columns, or if the format has no registry.
    ///
    /// # Errors
    /// A name or type cannot be expressed in the format.
    pub fn schema(&self) -> Result<Option<String>> {
        Ok(registry::generate(self)?.filter(|_| self.format.kind.schema_type().is_some()))
    }

    /// Returns the Protobuf schema of PROTOBUF_NOSR, which query responses show.
    ///
    /// # Errors
    /// A name or type cannot be expressed in Protobuf.
    pub fn protobuf_schema(&self) -> Result<String> {
        registry::generate_protobuf(self)
    }

    /// Returns a reader of the columns for which `wanted` is true. It leaves the others as they are.
    ///
    /// # Errors
    /// As [`Layout::check`].
    pub fn reader(&self, wanted: &[bool], schemas: Arc<dyn Schemas>) -> Result<Reader> {
        let is_wanted = |index: &usize| wanted.get(*index).copied().unwrap_or(true);
        let wanted: Vec<_> = (0..self.columns.len()).filter(is_wanted).collect();
        let has_union =
            || self.columns.iter().any(|column| column.ty.contains(&registry::is_json_union));
        let by_schema = match self.format.kind {
            _ if self.columns.is_empty() => false,
            FormatKind::JsonSr => has_union(),
            kind => {
                matches!(kind, FormatKind::Avro | FormatKind::Protobuf | FormatKind::ProtobufNosr)
            }
        };
        let events = (self.format.kind == FormatKind::Debezium)
            .then(|| EventReader::new(Arc::clone(&schemas)));
        let registry = by_schema.then(|| RegistryReader::new(self, schemas)).transpose()?;
        Ok(Reader {
            layout: self.clone(),
            wanted,
            registry,
            events,
            strictness: Strictness::Lenient,
        })
    }

    /// Returns a writer. A format with a registry writes exactly `schema`: the registered text of
    /// [`Layout::schema`], or any other whose fields include the columns.
    ///
    /// # Errors
    /// The schema is missing, or cannot hold the columns.
    pub fn writer(&self, schema: Option<&RegistrySchema>) -> Result<Writer> {
        let kind = self.format.kind;
        if kind == FormatKind::Debezium {
            return Err(Error::invalid("the DEBEZIUM format can only be read"));
        }
        let by_schema = kind.schema_type().is_some() || kind == FormatKind::ProtobufNosr;
        let registry =
            (by_schema && !self.columns.is_empty()).then(|| RegistryWriter::new(self, schema));
        Ok(Writer { layout: self.clone(), registry: registry.transpose()? })
    }

    /// Returns the type of the column that is written by itself, if there is one.
    pub(crate) fn unwrapped(&self) -> Option<&SqlType> {
        let kind = self.format.kind;
        match &self.columns[..] {
            [only] if kind.can_unwrap() && !(self.is_wrapped && kind.can_wrap()) => Some(&only.ty),
            _ => None,
        }
    }

    fn delimiter(&self) -> char {
        self.format.delimiter.unwrap_or(',')
    }
}

/// What a reader does with a record that its columns describe only in part.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Strictness {
    /// Converts what it can, as ksqlDB does for declared columns.
    Lenient,
    /// Fails only where that loses data: a JSON fraction in an integer column, or a change event
    /// that lacks a column.
    Lossless,
    /// Fails where a conversion would change a value, such as a fraction for an integer column.
    Exact,
    /// Also fails for a value that no field of a struct holds, or no column if all are wanted.
    Complete,
}

pub struct Reader {
    layout: Layout,
    /// Indexes of columns.
    wanted: Vec<usize>,
    registry: Option<RegistryReader>,
    events: Option<EventReader>,
    strictness: Strictness,
}

impl Reader {
    /// The default is [`Strictness::Lenient`].
    #[must_use]
    pub fn with_strictness(self, strictness: Strictness) -> Self {
        Reader { strictness, ..self }
    }

    /// Reads into `row`, which has a null for each column. Returns false if the bytes stand for null
    /// as a whole. `schema_header` is the record's `__key_schema_id` or `__value_schema_id`.
    ///
    /// # Errors
    /// The bytes do not match the layout, or the registry is unavailable.
    pub fn read(
        &self,
        bytes: &[u8],
        schema_header: Option<&[u8]>,
        row: &mut [Value],
    ) -> Result<bool> {
        let strictness = self.strictness;
        let Reader { layout, wanted, registry, .. } = self;
        let row = row
            .get_mut(..layout.columns.len())
            .ok_or_else(|| Error::invalid("the row is too short"))?;
        if let Some(events) = &self.events {
            let event = events.event(bytes, schema_header)?;
            return events.read(layout, wanted, strictness == Strictness::Lossless, &event, row);
        }
        match (registry, layout.format.kind) {
            (Some(registry), _) => {
                return registry.read((layout, wanted, strictness), bytes, schema_header, row);
            }
            _ if row.is_empty() => {}
            (_, FormatKind::Kafka) => {
                row[0] = kafka::read(bytes, &layout.columns[0].ty, strictness)?
            }
            (_, FormatKind::Delimited) => {
                delimited::read(bytes, layout.delimiter(), &layout.columns, row)?
            }
            _ => return json::read_row(layout, wanted, bytes, row, strictness),
        }
        Ok(true)
    }
}

pub struct Writer {
    layout: Layout,
    registry: Option<RegistryWriter>,
}

impl Writer {
    /// Appends a value for each column. Returns false, and appends nothing, if the key or value is
    /// null as a whole: there are no columns, or an unwrapped one is null.
    ///
    /// # Errors
    /// A value does not fit the schema.
    pub fn write(&self, row: &[Value], out: &mut Vec<u8>) -> Result<bool> {
        let layout = &self.layout;
        let row = row
            .get(..layout.columns.len())
            .ok_or_else(|| Error::invalid("the row is too short"))?;
        let single = layout.unwrapped().filter(|_| layout.format.kind != FormatKind::Delimited);
        if row.is_empty() || (single.is_some() && row[0].is_null()) {
            return Ok(false);
        }
        match (&self.registry, layout.format.kind, single) {
            (Some(registry), ..) => registry.write(layout, row, out)?,
            (_, FormatKind::Kafka, _) => kafka::write(&row[0], out)?,
            (_, FormatKind::Delimited, _) => delimited::write(row, layout.delimiter(), out)?,
            (_, _, Some(ty)) => json::write_json(out, &row[0], ty, Times::Numbers),
            (_, _, None) => json::write_object(out, row, &layout.columns, Times::Numbers),
        }
        Ok(true)
    }
}

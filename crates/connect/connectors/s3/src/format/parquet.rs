//! Files of Parquet.

use std::sync::Arc;

use connector::{Data, Kind, Refused, Schema, SinkRecord, Value, logical};
use connector_io::logical::standard::{INSTANT_MICROS, LOCAL_MICROS, Style};
use parquet::basic::{
    Compression, ConvertedType, GzipLevel, LogicalType, Repetition, TimeUnit, Type as Physical,
    ZstdLevel,
};
use parquet::column::writer::ColumnWriter;
use parquet::data_type::ByteArray;
use parquet::errors::ParquetError;
use parquet::file::properties::WriterProperties;
use parquet::file::writer::SerializedFileWriter;
use parquet::schema::types::{Type, TypePtr};

use super::Writer;

/// Compression of pages.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Codec {
    None,
    Snappy,
    Gzip,
    Lz4,
    Zstd,
}

impl Codec {
    pub(super) fn extension(self) -> &'static str {
        match self {
            Codec::None => "",
            Codec::Snappy => ".snappy",
            Codec::Gzip => ".gz",
            Codec::Lz4 => ".lz4",
            Codec::Zstd => ".zstd",
        }
    }
}

/// A group of rows is written when it has about as many bytes: it is all in memory until then.
const GROUP_BYTES: usize = 16 << 20;

/// A part of the schema.
enum Node {
    Leaf {
        column: usize,
        optional: bool,
    },
    Group {
        optional: bool,
        fields: Vec<Node>,
    },
    /// An array, or a map as an array of pairs.
    List {
        optional: bool,
        element: Box<Node>,
    },
}

/// The values of a column, with the levels that tell what is missing and where lists begin.
#[derive(Default)]
struct Column {
    values: Values,
    definitions: Vec<i16>,
    repetitions: Vec<i16>,
    /// How many values and levels belong to committed rows.
    committed: (usize, usize),
}

enum Values {
    Boolean(Vec<bool>),
    Int32(Vec<i32>),
    Int64(Vec<i64>),
    Float32(Vec<f32>),
    Float64(Vec<f64>),
    Bytes(Vec<ByteArray>),
}

impl Default for Values {
    fn default() -> Self {
        Values::Bytes(Vec::new())
    }
}

/// A file of records with one schema.
pub(super) struct File {
    writer: SerializedFileWriter<Vec<u8>>,
    has_logical_types: bool,
    root: Vec<Node>,
    columns: Vec<Column>,
    rows: usize,
    bytes: usize,
    staged_bytes: usize,
}

impl File {
    pub(super) fn begin(
        schema: &Schema,
        codec: Codec,
        has_logical_types: bool,
    ) -> Result<Self, Refused> {
        let rewritten = has_logical_types.then(|| Style::Columns.schema(schema));
        let schema = rewritten.as_deref().unwrap_or(schema);
        if schema.fields().is_empty() {
            return Err(Refused("Parquet requires a struct with at least one field".to_owned()));
        }
        let compression = match codec {
            Codec::None => Compression::UNCOMPRESSED,
            Codec::Snappy => Compression::SNAPPY,
            Codec::Gzip => Compression::GZIP(GzipLevel::default()),
            // With Hadoop's framing, which is what the Java connectors mean by lz4.
            Codec::Lz4 => Compression::LZ4,
            Codec::Zstd => Compression::ZSTD(ZstdLevel::default()),
        };
        let mut columns = Vec::new();
        let (mut root, mut types) = (Vec::new(), Vec::new());
        for field in schema.fields() {
            let (node, made) = build(&field.name, &field.schema, &mut columns).map_err(refused)?;
            root.push(node);
            types.push(made);
        }
        let message = Type::group_type_builder("record").with_fields(types).build();
        let properties = WriterProperties::builder()
            .set_compression(compression)
            .set_created_by("ottla".to_owned())
            .build();
        let message = Arc::new(message.map_err(refused)?);
        let writer = SerializedFileWriter::new(Vec::new(), message, Arc::new(properties));
        Ok(File {
            writer: writer.map_err(refused)?,
            has_logical_types,
            root,
            columns,
            rows: 0,
            bytes: 0,
            staged_bytes: 0,
        })
    }

    fn write_group(&mut self) -> Result<(), ParquetError> {
        if self.rows == 0 {
            return Ok(());
        }
        let mut group = self.writer.next_row_group()?;
        for column in &mut self.columns {
            let Some(mut writer) = group.next_column()? else { break };
            column.write(writer.untyped())?;
            writer.close()?;
        }
        group.close()?;
        (self.rows, self.bytes) = (0, 0);
        self.writer.flush()?;
        Ok(())
    }
}

fn refused(error: ParquetError) -> Refused {
    Refused(error.to_string())
}

/// Makes the type of a field and the columns below it.
fn build(
    name: &str,
    schema: &Schema,
    columns: &mut Vec<Column>,
) -> Result<(Node, TypePtr), ParquetError> {
    let optional = schema.optional;
    let repetition = if optional { Repetition::OPTIONAL } else { Repetition::REQUIRED };
    let (node, made) = match &schema.kind {
        // Parquet has no group without a column, so a boolean says that the struct is present.
        Kind::Struct(parts) if parts.is_empty() => {
            return leaf(name, &Schema { optional, ..Schema::new(Kind::Boolean) }, columns);
        }
        Kind::Struct(parts) => {
            let (mut fields, mut types) = (Vec::new(), Vec::new());
            for part in parts {
                let (node, made) = build(&part.name, &part.schema, columns)?;
                fields.push(node);
                types.push(made);
            }
            let group = Type::group_type_builder(name).with_fields(types);
            (Node::Group { optional, fields }, group.with_repetition(repetition).build()?)
        }
        Kind::Array(element) => {
            let (node, made) = build("element", element, columns)?;
            let list = Type::group_type_builder("list").with_repetition(Repetition::REPEATED);
            let list = list.with_fields(vec![made]).build()?;
            let group = Type::group_type_builder(name)
                .with_converted_type(ConvertedType::LIST)
                .with_fields(vec![Arc::new(list)]);
            let element = Box::new(Node::Group { optional: false, fields: vec![node] });
            (Node::List { optional, element }, group.with_repetition(repetition).build()?)
        }
        Kind::Map(key, value) => {
            // Parquet has no null keys, so a record with one is rejected.
            let (key, key_type) =
                build("key", &Schema { optional: false, ..Schema::clone(key) }, columns)?;
            let (value, value_type) = build("value", value, columns)?;
            let pairs = Type::group_type_builder("key_value").with_repetition(Repetition::REPEATED);
            let pairs = pairs.with_fields(vec![key_type, value_type]).build()?;
            let group = Type::group_type_builder(name)
                .with_converted_type(ConvertedType::MAP)
                .with_fields(vec![Arc::new(pairs)]);
            let element = Box::new(Node::Group { optional: false, fields: vec![key, value] });
            (Node::List { optional, element }, group.with_repetition(repetition).build()?)
        }
        _ => return leaf(name, schema, columns),
    };
    Ok((node, Arc::new(made)))
}

fn leaf(
    name: &str,
    schema: &Schema,
    columns: &mut Vec<Column>,
) -> Result<(Node, TypePtr), ParquetError> {
    let (physical, meaning, values) = match (&schema.kind, schema.name.as_deref()) {
        (Kind::Boolean, _) => (Physical::BOOLEAN, ConvertedType::NONE, Values::Boolean(Vec::new())),
        (Kind::Int8, _) => (Physical::INT32, ConvertedType::INT_8, Values::Int32(Vec::new())),
        (Kind::Int16, _) => (Physical::INT32, ConvertedType::INT_16, Values::Int32(Vec::new())),
        (Kind::Int32, Some(logical::DATE)) => {
            (Physical::INT32, ConvertedType::DATE, Values::Int32(Vec::new()))
        }
        (Kind::Int32, Some(logical::TIME)) => {
            (Physical::INT32, ConvertedType::TIME_MILLIS, Values::Int32(Vec::new()))
        }
        (Kind::Int32, _) => (Physical::INT32, ConvertedType::NONE, Values::Int32(Vec::new())),
        (Kind::Int64, Some(logical::TIMESTAMP)) => {
            (Physical::INT64, ConvertedType::TIMESTAMP_MILLIS, Values::Int64(Vec::new()))
        }
        (Kind::Int64, _) => (Physical::INT64, ConvertedType::NONE, Values::Int64(Vec::new())),
        (Kind::Float32, _) => (Physical::FLOAT, ConvertedType::NONE, Values::Float32(Vec::new())),
        (Kind::Float64, _) => (Physical::DOUBLE, ConvertedType::NONE, Values::Float64(Vec::new())),
        (Kind::String, _) => (Physical::BYTE_ARRAY, ConvertedType::UTF8, Values::default()),
        (Kind::Bytes, Some(logical::DECIMAL)) => {
            (Physical::BYTE_ARRAY, ConvertedType::DECIMAL, Values::default())
        }
        _ => (Physical::BYTE_ARRAY, ConvertedType::NONE, Values::default()),
    };
    let optional = schema.optional;
    let repetition = if optional { Repetition::OPTIONAL } else { Repetition::REQUIRED };
    let mut made = Type::primitive_type_builder(name, physical)
        .with_repetition(repetition)
        .with_converted_type(meaning);
    if schema.is(INSTANT_MICROS) || schema.is(LOCAL_MICROS) {
        made = made.with_logical_type(Some(LogicalType::timestamp(
            schema.is(INSTANT_MICROS),
            TimeUnit::MICROS,
        )));
    }
    if meaning == ConvertedType::DECIMAL {
        let number = |name: &str| schema.parameters.get(name)?.parse::<i32>().ok();
        let scale = number("scale").unwrap_or(0);
        // Kafka Connect writes 64 digits where the precision is unknown.
        let precision = number("connect.decimal.precision").unwrap_or(64).max(scale);
        made = made.with_precision(precision).with_scale(scale);
    }
    columns.push(Column { values, ..Column::default() });
    Ok((Node::Leaf { column: columns.len() - 1, optional }, Arc::new(made.build()?)))
}

/// Where a value stands: how much of its path is there, and which list it continues.
#[derive(Clone, Copy)]
struct Levels {
    definition: i16,
    repetition: i16,
    /// The number of lists around it.
    lists: i16,
}

impl Node {
    /// Adds a value to the columns below; `false` if it does not fit the schema.
    fn add(&self, value: &Value, at: Levels, columns: &mut [Column]) -> bool {
        let optional = match self {
            Node::Leaf { optional, .. }
            | Node::Group { optional, .. }
            | Node::List { optional, .. } => *optional,
        };
        if value.is_null() {
            self.absent(at, columns);
            return optional;
        }
        let at = Levels { definition: at.definition + i16::from(optional), ..at };
        match (self, value) {
            (Node::Leaf { column, .. }, value) => {
                let column = &mut columns[*column];
                column.definitions.push(at.definition);
                column.repetitions.push(at.repetition);
                column.values.push(value)
            }
            (Node::Group { fields, .. }, Value::Struct(values)) if fields.len() == values.len() => {
                fields.iter().zip(values).all(|(field, value)| field.add(value, at, columns))
            }
            (Node::List { element, .. }, Value::Array(values)) => {
                let rows = values.iter().map(|value| [Some(value), None]);
                element.repeat(rows, at, columns)
            }
            (Node::List { element, .. }, Value::Map(pairs)) => {
                let rows = pairs.iter().map(|(key, value)| [Some(key), Some(value)]);
                element.repeat(rows, at, columns)
            }
            _ => false,
        }
    }

    fn repeat<'a>(
        &self,
        rows: impl ExactSizeIterator<Item = [Option<&'a Value>; 2]>,
        at: Levels,
        columns: &mut [Column],
    ) -> bool {
        let Node::Group { fields, .. } = self else { return false };
        if rows.len() == 0 {
            self.absent(at, columns);
            return true;
        }
        let lists = at.lists + 1;
        for (number, row) in rows.enumerate() {
            let repetition = if number == 0 { at.repetition } else { lists };
            let at = Levels { definition: at.definition + 1, repetition, lists };
            let values = row.into_iter().flatten();
            if !fields.iter().zip(values).all(|(field, value)| field.add(value, at, columns)) {
                return false;
            }
        }
        true
    }

    /// Notes in every column below that there is nothing.
    fn absent(&self, at: Levels, columns: &mut [Column]) {
        match self {
            Node::Leaf { column, .. } => {
                columns[*column].definitions.push(at.definition);
                columns[*column].repetitions.push(at.repetition);
            }
            Node::Group { fields, .. } => {
                fields.iter().for_each(|field| field.absent(at, columns));
            }
            Node::List { element, .. } => element.absent(at, columns),
        }
    }
}

impl Values {
    fn push(&mut self, value: &Value) -> bool {
        match (self, value) {
            (Values::Boolean(values), Value::Boolean(value)) => values.push(*value),
            (Values::Boolean(values), Value::Struct(fields)) if fields.is_empty() => {
                values.push(true)
            }
            (Values::Float32(values), Value::Float32(value)) => values.push(*value),
            (Values::Float64(values), Value::Float64(value)) => values.push(*value),
            (Values::Bytes(values), Value::Bytes(bytes)) => values.push(bytes.to_vec().into()),
            (Values::Bytes(values), Value::String(text)) => {
                values.push(text.as_bytes().to_vec().into())
            }
            (Values::Int64(values), value) => match value.as_integer() {
                Some(number) => values.push(number),
                None => return false,
            },
            (Values::Int32(values), value) => {
                match value.as_integer().and_then(|number| i32::try_from(number).ok()) {
                    Some(number) => values.push(number),
                    None => return false,
                }
            }
            _ => return false,
        }
        true
    }

    fn len(&self) -> usize {
        match self {
            Values::Boolean(values) => values.len(),
            Values::Int32(values) => values.len(),
            Values::Int64(values) => values.len(),
            Values::Float32(values) => values.len(),
            Values::Float64(values) => values.len(),
            Values::Bytes(values) => values.len(),
        }
    }

    fn truncate(&mut self, len: usize) {
        match self {
            Values::Boolean(values) => values.truncate(len),
            Values::Int32(values) => values.truncate(len),
            Values::Int64(values) => values.truncate(len),
            Values::Float32(values) => values.truncate(len),
            Values::Float64(values) => values.truncate(len),
            Values::Bytes(values) => values.truncate(len),
        }
    }
}

impl Column {
    fn roll_back(&mut self) {
        let (values, levels) = self.committed;
        self.values.truncate(values);
        self.definitions.truncate(levels);
        self.repetitions.truncate(levels);
    }

    fn write(&mut self, writer: &mut ColumnWriter<'_>) -> Result<(), ParquetError> {
        let levels = (Some(&self.definitions[..]), Some(&self.repetitions[..]));
        let (definitions, repetitions) = levels;
        match (&self.values, writer) {
            (Values::Boolean(values), ColumnWriter::BoolColumnWriter(writer)) => {
                writer.write_batch(values, definitions, repetitions)?
            }
            (Values::Int32(values), ColumnWriter::Int32ColumnWriter(writer)) => {
                writer.write_batch(values, definitions, repetitions)?
            }
            (Values::Int64(values), ColumnWriter::Int64ColumnWriter(writer)) => {
                writer.write_batch(values, definitions, repetitions)?
            }
            (Values::Float32(values), ColumnWriter::FloatColumnWriter(writer)) => {
                writer.write_batch(values, definitions, repetitions)?
            }
            (Values::Float64(values), ColumnWriter::DoubleColumnWriter(writer)) => {
                writer.write_batch(values, definitions, repetitions)?
            }
            (Values::Bytes(values), ColumnWriter::ByteArrayColumnWriter(writer)) => {
                writer.write_batch(values, definitions, repetitions)?
            }
            _ => {
                return Err(ParquetError::General(
                    "a value does not match the type of its Parquet column".to_owned(),
                ));
            }
        };
        self.committed = (0, 0);
        self.roll_back();
        Ok(())
    }
}

fn size(value: &Value) -> usize {
    match value {
        Value::String(text) => text.len() + 4,
        Value::Bytes(bytes) => bytes.len() + 4,
        Value::Array(values) | Value::Struct(values) => values.iter().map(size).sum(),
        Value::Map(pairs) => pairs.iter().map(|(key, value)| size(key) + size(value)).sum(),
        _ => 8,
    }
}

impl Writer for File {
    fn stage(&mut self, _: &SinkRecord, data: &Data) -> Result<(), Refused> {
        self.columns.iter_mut().for_each(Column::roll_back);
        let schema = data.schema.as_ref().filter(|_| self.has_logical_types);
        let rewritten =
            schema.map(|it| Style::Columns.value(it, &data.value)).transpose().map_err(Refused)?;
        let Value::Struct(values) = rewritten.as_ref().unwrap_or(&data.value) else {
            return Err(Refused("the value is not a struct".to_owned()));
        };
        let at = Levels { definition: 0, repetition: 0, lists: 0 };
        let mut fields = self.root.iter().zip(values);
        if self.root.len() != values.len()
            || !fields.all(|(node, value)| node.add(value, at, &mut self.columns))
        {
            return Err(Refused("the value does not match its schema".to_owned()));
        }
        self.staged_bytes = size(&data.value);
        Ok(())
    }

    fn commit(&mut self) -> Result<(), String> {
        for column in &mut self.columns {
            column.committed = (column.values.len(), column.definitions.len());
        }
        self.rows += 1;
        self.bytes += self.staged_bytes;
        if self.bytes >= GROUP_BYTES {
            self.write_group().map_err(|error| error.to_string())?;
        }
        Ok(())
    }

    fn ready(&mut self) -> usize {
        self.writer.inner().len()
    }

    fn take(&mut self) -> Vec<u8> {
        std::mem::take(self.writer.inner_mut())
    }

    fn end(&mut self) -> Result<(), String> {
        self.columns.iter_mut().for_each(Column::roll_back);
        let ended = self.write_group().and_then(|()| self.writer.finish().map(drop));
        ended.map_err(|error| error.to_string())
    }
}

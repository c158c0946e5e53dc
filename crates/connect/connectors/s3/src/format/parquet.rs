//! Files of Parquet.

use std::sync::Arc;

use connector::{Data, Kind, Refused, Schema, SinkRecord, Value, logical};
use connector_io::logical::standard::{INSTANT_MICROS, LOCAL_MICROS, Style};
use file_formats::parquet::{FileWriter, Format, list_type, map_type};
use parquet::basic::{
    Compression, ConvertedType, GzipLevel, LogicalType, Repetition, TimeUnit, Type as Physical,
    ZstdLevel,
};
use parquet::errors::ParquetError;
use parquet::file::properties::WriterProperties;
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

/// A file of records with one schema.
pub(super) struct File {
    writer: FileWriter,
    has_logical_types: bool,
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
        let properties = WriterProperties::builder()
            .set_compression(compression)
            .set_created_by("ottla".to_owned())
            .build();
        let fields = field_types(schema).map_err(refused)?;
        let format = Format::new("record", fields, properties).map_err(refused)?;
        let writer = FileWriter::new(Arc::new(format));
        Ok(File { writer, has_logical_types, bytes: 0, staged_bytes: 0 })
    }
}

fn refused(error: ParquetError) -> Refused {
    Refused(error.to_string())
}

fn field_types(schema: &Schema) -> Result<Vec<TypePtr>, ParquetError> {
    schema.fields().iter().map(|field| field_type(&field.name, &field.schema)).collect()
}

fn field_type(name: &str, schema: &Schema) -> Result<TypePtr, ParquetError> {
    let repetition = if schema.optional { Repetition::OPTIONAL } else { Repetition::REQUIRED };
    let group = match &schema.kind {
        // Parquet has no group without a column, so a boolean says that the struct is present.
        Kind::Struct(fields) if fields.is_empty() => {
            return primitive(name, &Schema::new(Kind::Boolean), repetition);
        }
        Kind::Struct(_) => Type::group_type_builder(name).with_fields(field_types(schema)?),
        Kind::Array(element) => list_type(name, field_type("element", element)?)?,
        Kind::Map(key, value) => {
            // Parquet has no null keys, so a record with one is rejected.
            let key = field_type("key", &Schema { optional: false, ..Schema::clone(key) })?;
            map_type(name, key, field_type("value", value)?)?
        }
        _ => return primitive(name, schema, repetition),
    };
    Ok(Arc::new(group.with_repetition(repetition).build()?))
}

fn primitive(name: &str, schema: &Schema, repetition: Repetition) -> Result<TypePtr, ParquetError> {
    let plain = |physical| Type::primitive_type_builder(name, physical).with_repetition(repetition);
    // The builder adds the converted type, which older readers need.
    let annotated = |physical, meaning| plain(physical).with_logical_type(Some(meaning));
    let timestamp = |is_utc, unit| annotated(Physical::INT64, LogicalType::timestamp(is_utc, unit));
    let made = match (&schema.kind, schema.name.as_deref()) {
        (Kind::Boolean, _) => plain(Physical::BOOLEAN),
        (Kind::Int8, _) => annotated(Physical::INT32, LogicalType::integer(8, true)),
        (Kind::Int16, _) => annotated(Physical::INT32, LogicalType::integer(16, true)),
        (Kind::Int32, Some(logical::DATE)) => annotated(Physical::INT32, LogicalType::Date),
        // With a logical type, readers would give this and the timestamp a zone in new files only.
        (Kind::Int32, Some(logical::TIME)) => {
            plain(Physical::INT32).with_converted_type(ConvertedType::TIME_MILLIS)
        }
        (Kind::Int32, _) => plain(Physical::INT32),
        (Kind::Int64, Some(logical::TIMESTAMP)) => {
            plain(Physical::INT64).with_converted_type(ConvertedType::TIMESTAMP_MILLIS)
        }
        (Kind::Int64, Some(INSTANT_MICROS)) => timestamp(true, TimeUnit::MICROS),
        (Kind::Int64, Some(LOCAL_MICROS)) => timestamp(false, TimeUnit::MICROS),
        (Kind::Int64, _) => plain(Physical::INT64),
        (Kind::Float32, _) => plain(Physical::FLOAT),
        (Kind::Float64, _) => plain(Physical::DOUBLE),
        (Kind::String, _) => annotated(Physical::BYTE_ARRAY, LogicalType::String),
        (Kind::Bytes, Some(logical::DECIMAL)) => {
            let number = |name: &str| schema.parameters.get(name)?.parse::<i32>().ok();
            let scale = number("scale").unwrap_or(0);
            // Kafka Connect writes 64 digits where the precision is unknown.
            let precision = number("connect.decimal.precision").unwrap_or(64).max(scale);
            annotated(Physical::BYTE_ARRAY, LogicalType::decimal(scale, precision))
                .with_precision(precision)
                .with_scale(scale)
        }
        _ => plain(Physical::BYTE_ARRAY),
    };
    Ok(Arc::new(made.build()?))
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
        let schema = data.schema.as_ref().filter(|_| self.has_logical_types);
        let rewritten =
            schema.map(|it| Style::Columns.value(it, &data.value)).transpose().map_err(Refused)?;
        let Value::Struct(values) = rewritten.as_ref().unwrap_or(&data.value) else {
            return Err(Refused("the value is not a struct".to_owned()));
        };
        self.writer.stage(values).map_err(|error| Refused(error.to_string()))?;
        self.staged_bytes = size(&data.value);
        Ok(())
    }

    fn commit(&mut self) -> Result<(), String> {
        self.writer.commit();
        self.bytes += self.staged_bytes;
        if self.bytes >= GROUP_BYTES {
            self.bytes = 0;
            self.writer.end_row_group().map_err(|error| error.to_string())?;
        }
        Ok(())
    }

    fn ready(&mut self) -> usize {
        self.writer.ready()
    }

    fn working_memory(&self) -> usize {
        // Values are kept with their levels, in vectors that grow by doubling.
        3 * self.bytes
    }

    fn take(&mut self) -> Vec<u8> {
        self.writer.take()
    }

    fn end(&mut self) -> Result<(), String> {
        self.writer.finish().map(drop).map_err(|error| error.to_string())
    }
}

//! What objects contain.

mod avro;
mod compress;
mod lines;
mod parquet;

use connector::{Refused, Schema, SinkRecord};

pub(crate) use self::compress::Compression;
use self::lines::Lines;
pub(crate) use self::lines::{Field, Layout};

/// The format of objects.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Format {
    /// A line, or a piece of an array, for each record.
    Lines(Layout, Compression),
    Avro(avro::Codec),
    Parquet(parquet::Codec),
}

pub(crate) use self::avro::Codec as AvroCodec;
pub(crate) use self::parquet::Codec as ParquetCodec;

/// An object that is being made.
pub(crate) trait Writer: Send {
    /// Adds a record. One that is refused leaves no trace.
    fn add(&mut self, record: &SinkRecord) -> Result<(), Refused>;

    /// How many bytes could be taken now.
    fn ready(&mut self) -> usize;

    /// Takes the bytes that are ready.
    fn take(&mut self) -> Vec<u8>;

    /// Ends the object; its last bytes are then ready.
    fn end(&mut self) -> Result<(), String>;
}

impl Format {
    /// What names end with.
    pub(crate) fn extension(&self) -> String {
        match self {
            Format::Lines(layout, compression) => {
                format!("{}{}", layout.extension(), compression.extension())
            }
            Format::Avro(_) => ".avro".to_owned(),
            Format::Parquet(codec) => format!("{}.parquet", codec.extension()),
        }
    }

    /// The header `Content-Type`.
    pub(crate) fn content_type(&self) -> &'static str {
        match self {
            Format::Lines(Layout::Json { .. }, Compression::None) => "application/json",
            _ => "application/octet-stream",
        }
    }

    /// Returns whether an object can have records of one schema alone.
    pub(crate) fn has_schema(&self) -> bool {
        !matches!(self, Format::Lines(..))
    }

    /// Begins an object for records like this one.
    pub(crate) fn begin(&self, first: &SinkRecord) -> Result<Box<dyn Writer>, Refused> {
        let schema = || -> Result<&std::sync::Arc<Schema>, Refused> {
            first.record.value.schema.as_ref().ok_or_else(|| {
                let reason = "this format requires a schema, but the record value has none; use a \
                              converter with schemas";
                Refused(reason.to_owned())
            })
        };
        Ok(match self {
            Format::Lines(layout, compression) => {
                Box::new(Lines::begin(layout, *compression).map_err(Refused)?)
            }
            Format::Avro(codec) => Box::new(avro::File::begin(schema()?, *codec)?),
            Format::Parquet(codec) => Box::new(parquet::File::begin(schema()?, *codec)?),
        })
    }
}

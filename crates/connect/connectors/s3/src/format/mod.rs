//! What objects contain.

mod avro;
mod compress;
mod lines;
mod parquet;

use connector::{Data, Refused, Schema, Settings, SinkRecord};
use convert::{Converter, ConverterPlugin, Side};
use sorting::CollectMap as _;

pub(crate) use self::compress::Compression;
use self::lines::Lines;
pub(crate) use self::lines::{Field, Layout};

/// The format of objects.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Format {
    /// A line, or a piece of an array, for each record.
    Lines(Layout, Compression),
    Avro(avro::Options),
    Parquet {
        codec: parquet::Codec,
        has_logical_types: bool,
    },
}

pub(crate) use self::avro::{Codec as AvroCodec, Options as AvroOptions};
pub(crate) use self::parquet::Codec as ParquetCodec;

/// An object that is being made.
pub(crate) trait Writer: Send {
    /// Serializes `data`, which is a part of `record`. Without a commit it leaves no trace.
    fn stage(&mut self, record: &SinkRecord, data: &Data) -> Result<(), Refused>;

    /// Adds what was staged last.
    fn commit(&mut self) -> Result<(), String>;

    /// How many bytes could be taken now.
    fn ready(&mut self) -> usize;

    /// About how much memory it holds besides the bytes that are ready.
    fn working_memory(&self) -> usize;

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
            Format::Parquet { codec, .. } => format!("{}.parquet", codec.extension()),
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
    pub(crate) fn begin(&self, first: &Data) -> Result<Box<dyn Writer>, Refused> {
        let schema = || -> Result<&std::sync::Arc<Schema>, Refused> {
            first.schema.as_ref().ok_or_else(|| {
                let reason = "this format requires a schema, but the record has none; use a \
                              converter with schemas";
                Refused(reason.to_owned())
            })
        };
        Ok(match self {
            Format::Lines(layout, compression) => {
                Box::new(Lines::begin(layout, *compression).map_err(Refused)?)
            }
            Format::Avro(options) => {
                schema()?;
                Box::new(avro::File::begin(*options).map_err(Refused)?)
            }
            Format::Parquet { codec, has_logical_types } => {
                Box::new(parquet::File::begin(schema()?, *codec, *has_logical_types)?)
            }
        })
    }
}

/// Creates a built-in converter.
pub(crate) fn converter(
    class: &str,
    settings: &[(&str, &str)],
) -> Result<Box<dyn Converter>, String> {
    let plugin = ConverterPlugin::find(class).ok_or_else(|| format!("{class} is not available"))?;
    let settings = settings.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned()));
    let settings = Settings::from(settings.collect_map());
    (plugin.make)(&settings, Side::Value).map_err(|error| error.to_string())
}

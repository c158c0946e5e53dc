//! Avro's object container files.

use std::io::Write as _;

use aws_lc_rs::digest;
use connector::{Refused, Schema, Settings, SinkRecord};
use convert::{Converter, ConverterPlugin, Error, SchemaRequest, SchemaResponse, SchemaType, Side};

use super::Writer;

/// Compression within blocks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Codec {
    Null,
    Deflate,
    Snappy,
    Zstandard,
}

impl Codec {
    fn name(self) -> &'static str {
        match self {
            Codec::Null => "null",
            Codec::Deflate => "deflate",
            Codec::Snappy => "snappy",
            Codec::Zstandard => "zstandard",
        }
    }

    fn compress(self, block: Vec<u8>) -> std::io::Result<Vec<u8>> {
        match self {
            Codec::Null => Ok(block),
            Codec::Deflate => {
                let level = flate2::Compression::default();
                let mut encoder = flate2::write::DeflateEncoder::new(Vec::new(), level);
                encoder.write_all(&block)?;
                encoder.finish()
            }
            Codec::Snappy => {
                let mut checksum = flate2::Crc::new();
                checksum.update(&block);
                let mut compressed = snap::raw::Encoder::new()
                    .compress_vec(&block)
                    .map_err(|error| std::io::Error::other(error.to_string()))?;
                compressed.extend_from_slice(&checksum.sum().to_be_bytes());
                Ok(compressed)
            }
            Codec::Zstandard => zstd::encode_all(block.as_slice(), 3),
        }
    }
}

/// The usual size of a block before compression.
const BLOCK_BYTES: usize = 64 << 10;

/// The bytes before a record that name its schema for a registry.
const PREFIX: usize = 5;

/// A file of records with one schema.
pub(super) struct File {
    converter: Box<dyn Converter>,
    codec: Codec,
    /// Stands between blocks. It follows from the schema, so that the same records always make the
    /// same file.
    marker: [u8; 16],
    has_header: bool,
    schema: String,
    block: Vec<u8>,
    records: i64,
    output: Vec<u8>,
}

impl File {
    pub(super) fn begin(_: &Schema, codec: Codec) -> Result<Self, Refused> {
        let plugin = ConverterPlugin::find("io.confluent.connect.avro.AvroConverter")
            .ok_or_else(|| Refused("AvroConverter is not available".to_owned()))?;
        let settings = [("schema.registry.url", "http://localhost")];
        let settings = settings.map(|(name, value)| (name.to_owned(), value.to_owned()));
        let settings = Settings::from(std::collections::BTreeMap::from(settings));
        let converter = (plugin.make)(&settings, Side::Value);
        Ok(File {
            converter: converter.map_err(|error| Refused(error.to_string()))?,
            codec,
            marker: [0; 16],
            has_header: false,
            schema: String::new(),
            block: Vec::new(),
            records: 0,
            output: Vec::new(),
        })
    }

    /// The converter asks for the id of the schema that it has made. No registry is needed: the
    /// schema stands in the file.
    fn record(&mut self, record: &SinkRecord) -> Result<Vec<u8>, Refused> {
        for _ in 0..2 {
            match self.converter.write(&record.record.topic, &record.record.value) {
                Ok(written) => {
                    let bytes =
                        written.ok_or_else(|| Refused("the record value is null".to_owned()))?;
                    return Ok(bytes.get(PREFIX..).unwrap_or_default().to_vec());
                }
                Err(Error::Missing(request)) => {
                    let SchemaRequest::Id { schema, .. } = &*request else { break };
                    self.schema.clone_from(schema);
                    let response = SchemaResponse {
                        schema: schema.clone(),
                        request: *request,
                        id: 1,
                        schema_type: SchemaType::Avro,
                        references: Vec::new(),
                    };
                    self.converter.learn(response).map_err(|error| Refused(error.to_string()))?;
                }
                Err(error) => return Err(Refused(error.to_string())),
            }
        }
        Err(Refused("the record value has no Avro schema".to_owned()))
    }

    fn header(&mut self) {
        let hash = digest::digest(&digest::SHA256, self.schema.as_bytes());
        self.marker.copy_from_slice(&hash.as_ref()[..16]);
        self.output.extend_from_slice(b"Obj\x01");
        number(&mut self.output, 2);
        for (name, value) in
            [("avro.schema", self.schema.as_str()), ("avro.codec", self.codec.name())]
        {
            for text in [name, value] {
                number(&mut self.output, text.len() as i64);
                self.output.extend_from_slice(text.as_bytes());
            }
        }
        number(&mut self.output, 0);
        self.output.extend_from_slice(&self.marker);
        self.has_header = true;
    }

    fn end_block(&mut self) -> std::io::Result<()> {
        if self.records == 0 {
            return Ok(());
        }
        let block = self.codec.compress(std::mem::take(&mut self.block))?;
        number(&mut self.output, self.records);
        number(&mut self.output, block.len() as i64);
        self.output.extend_from_slice(&block);
        self.output.extend_from_slice(&self.marker);
        self.records = 0;
        Ok(())
    }
}

/// Appends a number as Avro has it: zigzag, seven bits to a byte.
fn number(output: &mut Vec<u8>, number: i64) {
    let mut rest = ((number << 1) ^ (number >> 63)) as u64;
    while rest >= 0x80 {
        output.push(rest as u8 | 0x80);
        rest >>= 7;
    }
    output.push(rest as u8);
}

impl Writer for File {
    fn add(&mut self, record: &SinkRecord) -> Result<(), Refused> {
        let bytes = self.record(record)?;
        if !self.has_header {
            self.header();
        }
        self.block.extend_from_slice(&bytes);
        self.records += 1;
        if self.block.len() >= BLOCK_BYTES {
            self.end_block().map_err(|error| Refused(error.to_string()))?;
        }
        Ok(())
    }

    fn ready(&mut self) -> usize {
        self.output.len()
    }

    fn take(&mut self) -> Vec<u8> {
        std::mem::take(&mut self.output)
    }

    fn end(&mut self) -> Result<(), String> {
        self.end_block().map_err(|error| error.to_string())
    }
}

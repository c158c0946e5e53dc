//! Avro's object container files.

use std::io::Write as _;

use aws_lc_rs::digest;
use connector::{Data, Refused, SinkRecord};
use convert::{Converter, Error, SchemaRequest, SchemaResponse, SchemaType};

use super::compress::{Compression, Compressor};
use super::{Writer, converter};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Options {
    pub(crate) codec: Codec,
    /// Whether the Avro schema has the name, version and parameters of the Connect schema.
    pub(crate) meta_data: bool,
    /// Compression of the whole file.
    pub(crate) compression: Compression,
}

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
    staged: Vec<u8>,
    output: Compressor,
}

impl File {
    pub(super) fn begin(options: Options) -> Result<Self, String> {
        let settings = [
            ("schema.registry.url", "http://localhost"),
            ("connect.meta.data", if options.meta_data { "true" } else { "false" }),
            // The connector's own converter has replaced nulls already, if that was wanted.
            ("ignore.default.for.nullables", "true"),
        ];
        Ok(File {
            converter: converter("io.confluent.connect.avro.AvroConverter", &settings)?,
            codec: options.codec,
            marker: [0; 16],
            has_header: false,
            schema: String::new(),
            block: Vec::new(),
            records: 0,
            staged: Vec::new(),
            output: Compressor::new(options.compression).map_err(|error| error.to_string())?,
        })
    }

    /// The converter asks for the id of the schema that it has made. No registry is needed: the
    /// schema stands in the file.
    fn record(&mut self, record: &SinkRecord, data: &Data) -> Result<Vec<u8>, Refused> {
        for _ in 0..2 {
            match self.converter.write(&record.record.topic, data) {
                Ok(written) => {
                    let bytes =
                        written.ok_or_else(|| Refused("the record value is null".to_owned()))?;
                    let (payload, mut datum) =
                        (bytes.get(PREFIX..).unwrap_or_default(), Vec::new());
                    // The converter writes no length if the whole value is bytes; a file needs it.
                    let schema = data.schema.as_deref();
                    if schema.is_some_and(|it| it.kind == connector::Kind::Bytes && !it.optional) {
                        number(&mut datum, payload.len() as i64);
                    }
                    datum.extend_from_slice(payload);
                    return Ok(datum);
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

    fn header(&mut self) -> std::io::Result<()> {
        let mut output = Vec::new();
        let hash = digest::digest(&digest::SHA256, self.schema.as_bytes());
        self.marker.copy_from_slice(&hash.as_ref()[..16]);
        output.extend_from_slice(b"Obj\x01");
        number(&mut output, 2);
        for (name, value) in
            [("avro.schema", self.schema.as_str()), ("avro.codec", self.codec.name())]
        {
            for text in [name, value] {
                number(&mut output, text.len() as i64);
                output.extend_from_slice(text.as_bytes());
            }
        }
        number(&mut output, 0);
        output.extend_from_slice(&self.marker);
        self.has_header = true;
        self.output.write(&output)
    }

    fn end_block(&mut self) -> std::io::Result<()> {
        if self.records == 0 {
            return Ok(());
        }
        let block = self.codec.compress(std::mem::take(&mut self.block))?;
        let mut output = Vec::new();
        number(&mut output, self.records);
        number(&mut output, block.len() as i64);
        output.extend_from_slice(&block);
        output.extend_from_slice(&self.marker);
        self.records = 0;
        self.output.write(&output)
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
    fn stage(&mut self, record: &SinkRecord, data: &Data) -> Result<(), Refused> {
        self.staged = self.record(record, data)?;
        Ok(())
    }

    fn commit(&mut self) -> Result<(), String> {
        if !self.has_header {
            self.header().map_err(|error| error.to_string())?;
        }
        self.block.append(&mut self.staged);
        self.records += 1;
        if self.block.len() >= BLOCK_BYTES {
            self.end_block().map_err(|error| error.to_string())?;
        }
        Ok(())
    }

    fn ready(&mut self) -> usize {
        self.output.output().len()
    }

    fn take(&mut self) -> Vec<u8> {
        std::mem::take(self.output.output())
    }

    fn end(&mut self) -> Result<(), String> {
        self.end_block().and_then(|()| self.output.end()).map_err(|error| error.to_string())
    }
}

//! Avro's object container files.

use aws_lc_rs::digest;
use connector::{Data, Refused, SinkRecord};
use convert::{Converter, Error, SchemaRequest, SchemaResponse, SchemaType};
pub(crate) use file_formats::avro::Codec;
use file_formats::avro::{self, put_long};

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

/// The bytes before a record that name its schema for a registry.
const PREFIX: usize = 5;

/// A file of records with one schema.
pub(super) struct File {
    converter: Box<dyn Converter>,
    codec: Codec,
    schema: String,
    /// Begins with the first record, which gives the schema.
    container: Option<avro::Writer>,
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
            schema: String::new(),
            container: None,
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
                        put_long(&mut datum, payload.len() as i64);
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

    fn append_staged(&mut self) -> std::io::Result<()> {
        let container = match &mut self.container {
            Some(container) => container,
            empty => {
                // The marker follows from the schema, so the same records always make the same file.
                let hash = digest::digest(&digest::SHA256, self.schema.as_bytes());
                let marker = std::array::from_fn(|index| hash.as_ref()[index]);
                let container =
                    empty.insert(avro::Writer::new(&self.schema, self.codec, &[], marker));
                drain(container, &mut self.output)?;
                container
            }
        };
        container.push(&std::mem::take(&mut self.staged))?;
        drain(container, &mut self.output)
    }

    fn end_block(&mut self) -> std::io::Result<()> {
        let Some(container) = &mut self.container else { return Ok(()) };
        container.end_block()?;
        drain(container, &mut self.output)
    }
}

fn drain(container: &mut avro::Writer, output: &mut Compressor) -> std::io::Result<()> {
    if container.ready() == 0 { Ok(()) } else { output.write(&container.take()) }
}

impl Writer for File {
    fn stage(&mut self, record: &SinkRecord, data: &Data) -> Result<(), Refused> {
        self.staged = self.record(record, data)?;
        Ok(())
    }

    fn commit(&mut self) -> Result<(), String> {
        self.append_staged().map_err(|error| error.to_string())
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

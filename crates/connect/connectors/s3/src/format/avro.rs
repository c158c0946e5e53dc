//! Avro's object container files.

use std::sync::Arc;

use aws_lc_rs::digest;
use connector::{Data, Refused, SinkRecord};
use convert::AvroEncoder;
use file_formats::avro;
pub(crate) use file_formats::avro::Codec;

use super::Writer;
use super::compress::{Compression, Compressor};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Options {
    pub(crate) codec: Codec,
    /// Whether the Avro schema has the name, version and parameters of the Connect schema.
    pub(crate) meta_data: bool,
    /// Compression of the whole file.
    pub(crate) compression: Compression,
}

/// A file of records with one schema.
pub(super) struct File {
    encoder: AvroEncoder,
    codec: Codec,
    schema: Arc<str>,
    /// Begins with the first record, which gives the schema.
    container: Option<avro::Writer>,
    staged: Vec<u8>,
    output: Compressor,
}

impl File {
    pub(super) fn begin(options: Options) -> Result<Self, String> {
        Ok(File {
            encoder: AvroEncoder::new(options.meta_data),
            codec: options.codec,
            schema: Arc::default(),
            container: None,
            staged: Vec::new(),
            output: Compressor::new(options.compression).map_err(|error| error.to_string())?,
        })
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
        container.push(&self.staged)?;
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
    fn stage(&mut self, _: &SinkRecord, data: &Data) -> Result<(), Refused> {
        self.staged.clear();
        let schema = self.encoder.encode(data, &mut self.staged);
        let schema = schema.map_err(|error| Refused(error.to_string()))?;
        self.schema = schema.ok_or_else(|| Refused("the record value is null".to_owned()))?;
        Ok(())
    }

    fn commit(&mut self) -> Result<(), String> {
        self.append_staged().map_err(|error| error.to_string())
    }

    fn ready(&mut self) -> usize {
        self.output.output().len()
    }

    fn working_memory(&self) -> usize {
        self.output.working_memory()
    }

    fn take(&mut self) -> Vec<u8> {
        std::mem::take(self.output.output())
    }

    fn end(&mut self) -> Result<(), String> {
        self.end_block().and_then(|()| self.output.end()).map_err(|error| error.to_string())
    }
}

//! Compression of whole objects.

use std::io::{self, Write};

use flate2::write::GzEncoder;
use snap::write::FrameEncoder;

/// How an object is compressed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Compression {
    None,
    /// With a level from 0 to 9.
    Gzip(u32),
    Zstd,
    Snappy,
}

impl Compression {
    pub(crate) fn extension(self) -> &'static str {
        match self {
            Compression::None => "",
            Compression::Gzip(_) => ".gz",
            Compression::Zstd => ".zst",
            Compression::Snappy => ".snappy",
        }
    }
}

/// Compresses what is written; the result is taken piece by piece.
pub(super) enum Compressor {
    None(Vec<u8>),
    Gzip(GzEncoder<Vec<u8>>),
    Zstd(zstd::Encoder<'static, Vec<u8>>),
    Snappy(Box<FrameEncoder<Vec<u8>>>),
    /// It has ended, and this is left.
    Ended(Vec<u8>),
}

impl Compressor {
    pub(super) fn new(compression: Compression) -> io::Result<Self> {
        Ok(match compression {
            Compression::None => Compressor::None(Vec::new()),
            Compression::Gzip(level) => {
                Compressor::Gzip(GzEncoder::new(Vec::new(), flate2::Compression::new(level)))
            }
            Compression::Zstd => Compressor::Zstd(zstd::Encoder::new(Vec::new(), 3)?),
            Compression::Snappy => Compressor::Snappy(Box::new(FrameEncoder::new(Vec::new()))),
        })
    }

    pub(super) fn write(&mut self, bytes: &[u8]) -> io::Result<()> {
        match self {
            Compressor::None(output) | Compressor::Ended(output) => output.write_all(bytes),
            Compressor::Gzip(encoder) => encoder.write_all(bytes),
            Compressor::Zstd(encoder) => encoder.write_all(bytes),
            Compressor::Snappy(encoder) => encoder.write_all(bytes),
        }
    }

    /// About the size of its window and tables.
    pub(super) fn working_memory(&self) -> usize {
        match self {
            Compressor::None(_) | Compressor::Ended(_) => 0,
            Compressor::Gzip(_) | Compressor::Snappy(_) => 256 << 10,
            Compressor::Zstd(_) => 3 << 20,
        }
    }

    pub(super) fn output(&mut self) -> &mut Vec<u8> {
        match self {
            Compressor::None(output) | Compressor::Ended(output) => output,
            Compressor::Gzip(encoder) => encoder.get_mut(),
            Compressor::Zstd(encoder) => encoder.get_mut(),
            Compressor::Snappy(encoder) => encoder.get_mut(),
        }
    }

    pub(super) fn end(&mut self) -> io::Result<()> {
        let rest = match std::mem::replace(self, Compressor::Ended(Vec::new())) {
            Compressor::None(output) | Compressor::Ended(output) => output,
            Compressor::Gzip(encoder) => encoder.finish()?,
            Compressor::Zstd(encoder) => encoder.finish()?,
            Compressor::Snappy(encoder) => {
                encoder.into_inner().map_err(|error| io::Error::other(error.to_string()))?
            }
        };
        *self = Compressor::Ended(rest);
        Ok(())
    }
}

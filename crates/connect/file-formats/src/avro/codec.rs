//! The compression of blocks.

use std::io::{self, Read, Write as _};

/// Compression within blocks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Codec {
    Null,
    Deflate,
    Snappy,
    Zstandard,
}

impl Codec {
    pub(super) const ALL: [Codec; 4] =
        [Codec::Null, Codec::Deflate, Codec::Snappy, Codec::Zstandard];

    pub(super) fn name(self) -> &'static str {
        match self {
            Codec::Null => "null",
            Codec::Deflate => "deflate",
            Codec::Snappy => "snappy",
            Codec::Zstandard => "zstandard",
        }
    }

    pub(super) fn compress(self, block: Vec<u8>) -> io::Result<Vec<u8>> {
        match self {
            Codec::Null => Ok(block),
            Codec::Deflate => {
                let level = flate2::Compression::default();
                let mut encoder = flate2::write::DeflateEncoder::new(Vec::new(), level);
                encoder.write_all(&block)?;
                encoder.finish()
            }
            Codec::Snappy => {
                let mut compressed = snap::raw::Encoder::new().compress_vec(&block)?;
                compressed.extend_from_slice(&checksum(&block));
                Ok(compressed)
            }
            Codec::Zstandard => zstd::encode_all(block.as_slice(), 3),
        }
    }

    pub(super) fn decompress(self, block: &[u8], limit: usize) -> io::Result<Vec<u8>> {
        let too_large = || io::Error::other(format!("it has more than {limit} bytes"));
        let decoder: Box<dyn Read + '_> = match self {
            Codec::Null => Box::new(block),
            Codec::Deflate => Box::new(flate2::bufread::DeflateDecoder::new(block)),
            Codec::Zstandard => Box::new(zstd::Decoder::with_buffer(block)?),
            Codec::Snappy => {
                let (body, expected) = block.split_at(block.len().saturating_sub(4));
                if snap::raw::decompress_len(body)? > limit {
                    return Err(too_large());
                }
                let bytes = snap::raw::Decoder::new().decompress_vec(body)?;
                let intact = checksum(&bytes) == expected;
                return if intact { Ok(bytes) } else { Err(io::Error::other("wrong checksum")) };
            }
        };
        let mut bytes = Vec::new();
        decoder.take(limit as u64 + 1).read_to_end(&mut bytes)?;
        if bytes.len() > limit { Err(too_large()) } else { Ok(bytes) }
    }
}

fn checksum(bytes: &[u8]) -> [u8; 4] {
    let mut crc = flate2::Crc::new();
    crc.update(bytes);
    crc.sum().to_be_bytes()
}

//! Reads a container file block by block.

use super::{CODEC_KEY, Codec, MAGIC, SCHEMA_KEY};

/// The largest block after decompression. Writers end theirs at about 64 KiB.
const MAX_BLOCK_BYTES: usize = 64 << 20;

/// Why a file cannot be read.
#[derive(Debug, thiserror::Error)]
pub enum Corrupt {
    #[error("not an Avro container file")]
    Magic,
    #[error("unexpected end of Avro data")]
    Truncated,
    #[error("an Avro varint exceeds 64 bits")]
    Varint,
    #[error("an Avro block has the wrong sync marker")]
    Marker,
    #[error("the Avro codec {0} is not supported")]
    Codec(String),
    #[error("an Avro block cannot be decompressed: {0}")]
    Block(#[from] std::io::Error),
}

/// Encoded values that have not been read yet.
pub struct Input<'a>(pub &'a [u8]);

impl<'a> Input<'a> {
    pub fn fixed(&mut self, length: usize) -> Result<&'a [u8], Corrupt> {
        self.0.split_off(..length).ok_or(Corrupt::Truncated)
    }

    pub fn array<const N: usize>(&mut self) -> Result<[u8; N], Corrupt> {
        self.fixed(N)?.try_into().map_err(|_| Corrupt::Truncated)
    }

    pub fn long(&mut self) -> Result<i64, Corrupt> {
        let mut value = 0_u64;
        for (index, byte) in self.0.iter().enumerate() {
            if index == 9 && *byte > 1 {
                return Err(Corrupt::Varint);
            }
            value |= u64::from(byte & 0x7F) << (7 * index);
            if byte & 0x80 == 0 {
                self.0 = &self.0[index + 1..];
                return Ok((value >> 1).cast_signed() ^ -(value & 1).cast_signed());
            }
        }
        Err(Corrupt::Truncated)
    }

    pub fn bytes(&mut self) -> Result<&'a [u8], Corrupt> {
        let length = usize::try_from(self.long()?).map_err(|_| Corrupt::Truncated)?;
        self.fixed(length)
    }

    /// Reads how many items of an array or a map follow; `None` at its end.
    pub fn items(&mut self) -> Result<Option<u64>, Corrupt> {
        let count = self.long()?;
        if count < 0 {
            // A negative count is followed by the items' size in bytes.
            self.long()?;
        }
        Ok((count != 0).then_some(count.unsigned_abs()))
    }
}

/// Encoded records, decompressed.
pub struct Block {
    pub records: u64,
    pub bytes: Vec<u8>,
}

/// A container file in memory.
pub struct Reader<'a> {
    /// The writer's schema as JSON.
    pub schema: &'a [u8],
    codec: Codec,
    marker: [u8; 16],
    rest: Input<'a>,
}

impl<'a> Reader<'a> {
    /// Reads the header.
    pub fn new(file: &'a [u8]) -> Result<Self, Corrupt> {
        let mut rest = Input(file.strip_prefix(MAGIC).ok_or(Corrupt::Magic)?);
        let (mut schema, mut codec) = (None, Codec::Null);
        while let Some(count) = rest.items()? {
            for _ in 0..count {
                let (name, value) = (rest.bytes()?, rest.bytes()?);
                if name == SCHEMA_KEY.as_bytes() {
                    schema = Some(value);
                } else if name == CODEC_KEY.as_bytes() {
                    let known = Codec::ALL.into_iter().find(|it| it.name().as_bytes() == value);
                    codec =
                        known.ok_or_else(|| Corrupt::Codec(value.escape_ascii().to_string()))?;
                }
            }
        }
        Ok(Reader { schema: schema.ok_or(Corrupt::Magic)?, codec, marker: rest.array()?, rest })
    }

    pub fn next_block(&mut self) -> Result<Option<Block>, Corrupt> {
        if self.rest.0.is_empty() {
            return Ok(None);
        }
        let (records, bytes) = (self.rest.long()?.unsigned_abs(), self.rest.bytes()?);
        if self.rest.fixed(self.marker.len())? != self.marker {
            return Err(Corrupt::Marker);
        }
        Ok(Some(Block { records, bytes: self.codec.decompress(bytes, MAX_BLOCK_BYTES)? }))
    }
}

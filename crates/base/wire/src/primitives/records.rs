//! Record data as a field of a message.

use bytes::Bytes;
use file_range::FileRange;

use super::frame::Piece;

/// The record batches in a Produce, Fetch, FetchSnapshot or ShareFetch message. This crate never
/// copies them and never looks into them.
#[derive(Clone, Debug, PartialEq)]
pub enum Records {
    /// Bytes in memory. A decoded message always has this variant: a slice of the frame.
    Bytes(Bytes),
    /// Several pieces of memory and file ranges, in order.
    Pieces(Vec<Piece>),
}

impl Records {
    /// Returns the length in bytes.
    pub fn len(&self) -> u64 {
        match self {
            Self::Bytes(bytes) => bytes.len() as u64,
            Self::Pieces(pieces) => pieces.iter().map(Piece::len).sum(),
        }
    }

    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Returns the bytes if they are one piece of memory.
    pub fn as_bytes(&self) -> Option<&Bytes> {
        match self {
            Self::Bytes(bytes) => Some(bytes),
            Self::Pieces(pieces) => match pieces.as_slice() {
                [Piece::Bytes(bytes)] => Some(bytes),
                _ => None,
            },
        }
    }
}

impl Default for Records {
    fn default() -> Self {
        Self::Bytes(Bytes::new())
    }
}

impl From<Bytes> for Records {
    fn from(bytes: Bytes) -> Self {
        Self::Bytes(bytes)
    }
}

impl From<FileRange> for Records {
    fn from(range: FileRange) -> Self {
        Self::Pieces(vec![Piece::File(range)])
    }
}

//! The parts of an encoded message: memory and file ranges.

use std::io;

use bytes::{Bytes, BytesMut};
use file_range::FileRange;

/// One part of a frame.
#[derive(Clone, Debug, PartialEq)]
pub enum Piece {
    /// Bytes in memory.
    Bytes(Bytes),
    /// Bytes that are still in a file.
    File(FileRange),
}

impl Piece {
    /// Returns the length in bytes.
    pub fn len(&self) -> u64 {
        match self {
            Self::Bytes(bytes) => bytes.len() as u64,
            Self::File(range) => range.len,
        }
    }

    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }
}

/// An encoded message. Its parts are in order, ready for vectored writes and `sendfile`.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Frame {
    /// No piece is empty.
    pub pieces: Vec<Piece>,
}

impl Frame {
    /// Returns the length of all parts in bytes.
    pub fn len(&self) -> u64 {
        self.pieces.iter().map(Piece::len).sum()
    }

    pub fn is_empty(&self) -> bool {
        self.pieces.is_empty()
    }

    /// Returns all bytes in one piece of memory, and reads the file ranges. It copies, unless the
    /// frame is one piece of memory already. So use it for tests, small messages and stored
    /// records, but not for data that goes to a socket.
    pub fn flatten(&self) -> io::Result<Bytes> {
        if let [Piece::Bytes(bytes)] = self.pieces.as_slice() {
            return Ok(bytes.clone());
        }
        let mut flat = BytesMut::with_capacity(self.len() as usize);
        for piece in &self.pieces {
            match piece {
                Piece::Bytes(bytes) => flat.extend_from_slice(bytes),
                Piece::File(range) => {
                    let start = flat.len();
                    flat.resize(start + range.len as usize, 0);
                    range.source.read_range(range.offset, &mut flat[start..])?;
                }
            }
        }
        Ok(flat.freeze())
    }
}

impl From<Bytes> for Frame {
    fn from(bytes: Bytes) -> Self {
        Self { pieces: if bytes.is_empty() { Vec::new() } else { vec![Piece::Bytes(bytes)] } }
    }
}

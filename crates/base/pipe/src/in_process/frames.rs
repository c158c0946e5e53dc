//! Frames on their way: the one that is being written, and the complete ones.

use std::collections::VecDeque;
use std::io::{self, IoSlice};

use bytes::BytesMut;

/// The size of the length prefix.
pub(super) const PREFIX: usize = 4;
/// With this many bytes in a queue, its writer waits.
const QUEUED_BYTES_MAX: usize = 64 << 10;
/// One write reads at most this much of a file, so that other tasks get their turn.
const FILE_PIECE_BYTES: usize = 256 << 10;

/// Complete frames, each in a buffer of its own.
#[derive(Debug, Default)]
pub(super) struct Queue {
    frames: VecDeque<BytesMut>,
    bytes: usize,
}

impl Queue {
    pub(super) fn is_empty(&self) -> bool {
        self.frames.is_empty()
    }

    pub(super) fn is_full(&self) -> bool {
        self.bytes >= QUEUED_BYTES_MAX
    }

    pub(super) fn push(&mut self, frame: BytesMut) {
        self.bytes += frame.len();
        self.frames.push_back(frame);
    }

    pub(super) fn pop(&mut self) -> Option<BytesMut> {
        let frame = self.frames.pop_front()?;
        self.bytes -= frame.len();
        Some(frame)
    }
}

/// Gives a frame to a reader, and returns its size. An empty buffer is replaced, which saves a copy.
pub(super) fn deliver(frame: Option<BytesMut>, buffer: &mut BytesMut) -> usize {
    let Some(frame) = frame else { return 0 };
    let size = frame.len();
    if buffer.is_empty() {
        *buffer = frame;
    } else {
        buffer.extend_from_slice(&frame);
    }
    size
}

/// Collects the bytes of one frame in a buffer of its exact size.
#[derive(Debug, Default)]
pub(super) struct Assembly {
    prefix: [u8; PREFIX],
    prefix_bytes: usize,
    frame: BytesMut,
    /// The size with the prefix; 0 until that is complete.
    size: usize,
}

impl Assembly {
    pub(super) fn has_begun(&self) -> bool {
        self.prefix_bytes > 0
    }

    pub(super) fn size(&self) -> usize {
        self.size
    }

    /// Takes bytes up to the end of the frame, and returns how many.
    pub(super) fn write(&mut self, pieces: &[IoSlice<'_>]) -> io::Result<usize> {
        let mut taken = 0;
        for piece in pieces {
            let of_prefix = piece.len().min(PREFIX - self.prefix_bytes);
            if of_prefix > 0 {
                self.write_prefix(&piece[..of_prefix])?;
            }
            let rest = &piece[of_prefix..];
            let of_body = rest.len().min(self.missing());
            self.frame.extend_from_slice(&rest[..of_body]);
            taken += of_prefix + of_body;
            if self.is_complete() {
                break;
            }
        }
        Ok(taken)
    }

    fn write_prefix(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.prefix[self.prefix_bytes..][..bytes.len()].copy_from_slice(bytes);
        self.prefix_bytes += bytes.len();
        if self.prefix_bytes == PREFIX {
            let length = usize::try_from(i32::from_be_bytes(self.prefix));
            self.size = PREFIX + length.map_err(|_| io::ErrorKind::InvalidInput)?;
            self.frame = BytesMut::with_capacity(self.size);
            self.frame.extend_from_slice(&self.prefix);
        }
        Ok(())
    }

    /// Reads some of `len` bytes straight into the frame, and returns how many.
    pub(super) fn write_from(
        &mut self,
        len: u64,
        read: &dyn Fn(u64, &mut [u8]) -> io::Result<()>,
    ) -> io::Result<usize> {
        let count = len.min(self.missing().min(FILE_PIECE_BYTES) as u64) as usize;
        if count == 0 {
            // A length prefix is never in a file.
            return Err(io::ErrorKind::InvalidInput.into());
        }
        let start = self.frame.len();
        self.frame.resize(start + count, 0);
        read(0, &mut self.frame[start..]).inspect_err(|_| self.frame.truncate(start))?;
        Ok(count)
    }

    /// Returns the frame if it is complete, and begins the next one.
    pub(super) fn take(&mut self) -> Option<BytesMut> {
        self.is_complete().then(|| std::mem::take(self).frame)
    }

    fn missing(&self) -> usize {
        self.size - self.frame.len()
    }

    fn is_complete(&self) -> bool {
        self.size > 0 && self.missing() == 0
    }
}

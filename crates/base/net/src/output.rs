//! Sends replies: memory by vectored writes, large file ranges by `sendfile`.

use std::collections::VecDeque;
use std::io::{self, IoSlice};
use std::task::{Context, Poll, ready};

use env::SocketWriter;
use wire::{Frame, Piece};

use crate::turn::Turn;

/// The capacity for pieces that an idle connection keeps, so that small replies cost no allocation.
const KEPT_PIECES: usize = 4;
/// The maximum number of slices in one vectored write.
const SLICES: usize = 32;
/// File ranges up to this size are copied: `sendfile` takes a system call for each range, and each
/// wakes the client.
const COPIED_MAX: u64 = 32 * 1024;
/// The size limit of the buffer that they are copied into, which a stalled client may hold.
const BUFFER_MAX: u64 = 64 * 1024;

#[derive(Debug, Default)]
pub(crate) struct Output {
    pieces: VecDeque<Piece>,
    /// Bytes of the first piece that are sent.
    sent: usize,
    /// Bytes of memory in the pieces, the sent ones of the first included.
    memory: usize,
    has_file: bool,
}

impl Output {
    pub(crate) fn push(&mut self, frame: Frame) {
        for piece in frame.pieces {
            match &piece {
                Piece::Bytes(bytes) => self.memory += bytes.len(),
                Piece::File(_) => self.has_file = true,
            }
            if !piece.is_empty() {
                self.pieces.push_back(piece);
            }
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.pieces.is_empty()
    }

    /// Bytes of memory that wait to be sent.
    pub(crate) fn memory(&self) -> usize {
        self.memory
    }

    /// Whether a part of the waiting replies is in a file.
    pub(crate) fn has_file(&self) -> bool {
        self.has_file
    }

    /// Ready when everything is written. Calls `sent` with the byte count of each write. Writes
    /// at least once, and yields when the turn is over.
    pub(crate) fn poll_send(
        &mut self,
        cx: &mut Context<'_>,
        writer: &mut SocketWriter,
        turn: &mut Turn,
        mut sent: impl FnMut(usize),
    ) -> Poll<io::Result<()>> {
        loop {
            self.copy_small_ranges();
            let Some(front) = self.pieces.front() else { break };
            let count = match front {
                Piece::File(range) => ready!(writer.poll_send_range(cx, range, self.sent as u64))?,
                Piece::Bytes(_) => ready!(self.poll_send_memory(cx, writer))?,
            };
            sent(count);
            self.advance(count);
            turn.bytes += count;
            if !turn.may_transfer() && !self.is_empty() {
                cx.waker().wake_by_ref();
                return Poll::Pending;
            }
        }
        self.sent = 0;
        self.has_file = false;
        if self.pieces.capacity() > KEPT_PIECES {
            self.pieces = VecDeque::new();
        }
        Poll::Ready(Ok(()))
    }

    /// Joins the leading small pieces into one buffer, if any of them is a file range.
    fn copy_small_ranges(&mut self) {
        if !self.has_file {
            return;
        }
        let (mut count, mut len, mut has_range) = (0, 0, false);
        for piece in &self.pieces {
            if piece.len() > COPIED_MAX || len + piece.len() > BUFFER_MAX {
                break;
            }
            count += 1;
            len += piece.len();
            has_range |= matches!(piece, Piece::File(_));
        }
        if !has_range {
            return;
        }
        let mut buffer: Vec<u8> = Vec::with_capacity(len as usize);
        for _ in 0..count {
            match &self.pieces[0] {
                Piece::Bytes(bytes) => buffer.extend_from_slice(bytes),
                Piece::File(range) => {
                    let start = buffer.len();
                    buffer.resize(start + range.len as usize, 0);
                    if range.source.read_range(range.offset, &mut buffer[start..]).is_err() {
                        // Sending the range fails too, and reports the error.
                        buffer.truncate(start);
                        break;
                    }
                    self.memory += range.len as usize;
                }
            }
            self.pieces.pop_front();
        }
        if !buffer.is_empty() {
            self.pieces.push_front(Piece::Bytes(buffer.into()));
        }
    }

    fn poll_send_memory(
        &self,
        cx: &mut Context<'_>,
        writer: &mut SocketWriter,
    ) -> Poll<io::Result<usize>> {
        let mut slices = [IoSlice::new(&[]); SLICES];
        let mut count = 0;
        let mut more = false;
        for piece in &self.pieces {
            match piece {
                Piece::Bytes(bytes) if count < SLICES => {
                    let skip = if count == 0 { self.sent } else { 0 };
                    slices[count] = IoSlice::new(&bytes[skip..]);
                    count += 1;
                }
                _ => {
                    more = true;
                    break;
                }
            }
        }
        match ready!(writer.poll_write_vectored(cx, &slices[..count], more)) {
            Ok(0) => Poll::Ready(Err(io::ErrorKind::WriteZero.into())),
            sent => Poll::Ready(sent),
        }
    }

    fn advance(&mut self, count: usize) {
        self.sent += count;
        while let Some(front) = self.pieces.front() {
            let len = front.len();
            if (self.sent as u64) < len {
                break;
            }
            self.sent -= len as usize;
            if let Piece::Bytes(bytes) = front {
                self.memory -= bytes.len();
            }
            self.pieces.pop_front();
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use wire::{FileRange, RangeSource};

    use super::*;

    /// Fills a buffer with its offset, and fails from offset 256 on.
    #[derive(Debug)]
    struct Source;

    impl RangeSource for Source {
        fn read_range(&self, offset: u64, buffer: &mut [u8]) -> io::Result<()> {
            buffer.fill(u8::try_from(offset).map_err(io::Error::other)?);
            Ok(())
        }
    }

    fn range(offset: u64, len: u64) -> Piece {
        Piece::File(FileRange { source: Arc::new(Source), offset, len })
    }

    fn memory(bytes: &[u8]) -> Piece {
        Piece::Bytes(bytes.to_vec().into())
    }

    fn copied(pieces: Vec<Piece>) -> Output {
        let mut output = Output::default();
        output.push(Frame { pieces });
        output.copy_small_ranges();
        output
    }

    #[test]
    fn many_small_ranges_become_one_bounded_buffer() {
        let mut output = copied((0..100).flat_map(|_| [memory(&[1]), range(2, 2)]).collect());
        assert_eq!(output.pieces, [memory(&[1_u8, 2, 2].repeat(100))]);
        output.advance(300);
        assert_eq!(output.memory(), 0);
        assert_eq!(copied(vec![range(0, 1024); 100]).memory() as u64, BUFFER_MAX);
    }

    #[test]
    fn a_large_or_unreadable_range_stays_a_range() {
        for last in [range(0, COPIED_MAX + 1), range(256, 1)] {
            let output = copied(vec![memory(&[1]), range(2, 1), last.clone()]);
            assert_eq!(output.pieces, [memory(&[1, 2]), last]);
            assert_eq!(output.memory(), 2);
        }
    }
}

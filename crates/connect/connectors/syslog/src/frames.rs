//! Where messages begin and end in a stream of bytes (RFC 6587).
//!
//! Some senders write the length before each message, others end each with a line feed. Each message
//! shows which, so both may come over one connection.

use bytes::{Buf, BytesMut};

/// What is longer is cut off, so that a message and its fields fit into one record.
pub(crate) const MESSAGE_BYTES_MAX: usize = 256 << 10;
/// Longer numbers are no lengths.
const DIGITS_MAX: usize = 9;

/// A message as it came.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Frame {
    pub(crate) bytes: Vec<u8>,
    /// Whether there was more of it.
    pub(crate) is_cut: bool,
}

impl Frame {
    /// Copies a message without the ends of lines behind it.
    pub(crate) fn new(bytes: &[u8], is_cut: bool) -> Self {
        let last = bytes.iter().rposition(|byte| !is_end(*byte) && *byte != b'\r');
        Frame { bytes: bytes[..last.map_or(0, |last| last + 1)].to_vec(), is_cut }
    }
}

/// Cuts a stream into messages.
#[derive(Debug, Default)]
pub(crate) struct Frames {
    /// What was read and is not yet returned. Readers append to it.
    pub(crate) buffer: BytesMut,
    /// How much of it is known to have no end of a line.
    searched: usize,
    /// What has to go before the next message begins.
    rest: Rest,
}

/// The rest of a message that was cut.
#[derive(Clone, Copy, Debug, Default)]
enum Rest {
    #[default]
    None,
    Bytes(usize),
    Line,
}

enum Begin {
    /// The length of the message, and that of the number before it.
    Counted(usize, usize),
    Line,
    /// More bytes have to come first.
    Unknown,
}

fn is_end(byte: u8) -> bool {
    // Some devices send a zero instead of a line feed.
    matches!(byte, b'\n' | 0)
}

impl Frames {
    /// Returns the next message that is complete.
    pub(crate) fn next(&mut self) -> Option<Frame> {
        self.skip_rest();
        if !matches!(self.rest, Rest::None) {
            return None;
        }
        let blank = self.buffer.iter().take_while(|byte| is_end(**byte) || **byte == b'\r').count();
        if blank > 0 {
            self.buffer.advance(blank);
            self.searched = 0;
        }
        match begin(&self.buffer) {
            Begin::Unknown => None,
            Begin::Counted(length, digits) => {
                let kept = length.min(MESSAGE_BYTES_MAX);
                if self.buffer.len() < digits + kept {
                    return None;
                }
                self.buffer.advance(digits);
                self.rest = if kept < length { Rest::Bytes(length - kept) } else { Rest::None };
                Some(self.take(kept, kept < length))
            }
            Begin::Line => {
                let end = self.buffer[self.searched..].iter().position(|byte| is_end(*byte));
                match end.map(|end| end + self.searched) {
                    Some(end) if end <= MESSAGE_BYTES_MAX => Some(self.take(end, false)),
                    None if self.buffer.len() <= MESSAGE_BYTES_MAX => {
                        self.searched = self.buffer.len();
                        None
                    }
                    _ => {
                        self.rest = Rest::Line;
                        Some(self.take(MESSAGE_BYTES_MAX, true))
                    }
                }
            }
        }
    }

    /// Returns what came of the last message before the stream ended.
    pub(crate) fn end(mut self) -> Option<Frame> {
        self.skip_rest();
        let (digits, is_cut) = match begin(&self.buffer) {
            Begin::Counted(_, digits) => (digits, true),
            _ => (0, false),
        };
        self.buffer.advance(digits);
        let length = self.buffer.len();
        (length > 0).then(|| self.take(length, is_cut))
    }

    /// Takes bytes from the front.
    fn take(&mut self, length: usize, is_cut: bool) -> Frame {
        let frame = Frame::new(&self.buffer[..length], is_cut);
        self.buffer.advance(length);
        self.searched = 0;
        frame
    }

    fn skip_rest(&mut self) {
        match self.rest {
            Rest::None => {}
            Rest::Bytes(count) => {
                let gone = count.min(self.buffer.len());
                self.buffer.advance(gone);
                self.rest = if gone < count { Rest::Bytes(count - gone) } else { Rest::None };
            }
            Rest::Line => match self.buffer.iter().position(|byte| is_end(*byte)) {
                Some(end) => {
                    self.buffer.advance(end);
                    self.rest = Rest::None;
                }
                None => self.buffer.clear(),
            },
        }
    }
}

/// Tells how a message is delimited. A line may begin with a number, too, but not with a number, a
/// space and the sign before a priority.
fn begin(buffer: &[u8]) -> Begin {
    let digits =
        buffer.iter().take(DIGITS_MAX + 1).take_while(|byte| byte.is_ascii_digit()).count();
    if digits > DIGITS_MAX || digits == 0 && !buffer.is_empty() {
        return Begin::Line;
    }
    match (buffer.get(digits), buffer.get(digits + 1)) {
        (None, _) | (Some(b' '), None) => Begin::Unknown,
        (Some(b' '), Some(b'<')) => {
            let length =
                buffer[..digits].iter().fold(0, |sum, digit| sum * 10 + usize::from(digit - b'0'));
            if length == 0 { Begin::Line } else { Begin::Counted(length, digits + 1) }
        }
        _ => Begin::Line,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Reads a stream in pieces of each size, which must make no difference.
    fn check(stream: &[u8], expected: &[(&str, bool)]) {
        for size in [1, 2, 7, 100_000, usize::MAX] {
            let (mut frames, mut found) = (Frames::default(), Vec::new());
            for piece in stream.chunks(size) {
                frames.buffer.extend_from_slice(piece);
                found.extend(std::iter::from_fn(|| frames.next()));
            }
            found.extend(frames.end());
            let shown = found.iter().map(|it| (str::from_utf8(&it.bytes).unwrap(), it.is_cut));
            assert_eq!(shown.collect::<Vec<_>>(), expected, "in pieces of {size}");
        }
    }

    #[test]
    fn both_framings_come_over_one_connection() {
        check(
            b"<1>one\n<2>two\r\n\n8 <3>th\nee<4>four\0",
            &[("<1>one", false), ("<2>two", false), ("<3>th\nee", false), ("<4>four", false)],
        );
    }

    #[test]
    fn a_line_may_begin_with_a_number() {
        check(
            b"404 not found\n12\n2024-01-01 up\n1234567890 <1>x\n0 <1>y\n",
            &[
                ("404 not found", false),
                ("12", false),
                ("2024-01-01 up", false),
                ("1234567890 <1>x", false),
                ("0 <1>y", false),
            ],
        );
    }

    #[test]
    fn what_came_before_the_end_is_kept() {
        check(b"<1>one\n<2>tw", &[("<1>one", false), ("<2>tw", false)]);
        check(b"20 <3>three", &[("<3>three", true)]);
        check(b"", &[]);
    }

    #[test]
    fn a_long_message_is_cut_and_the_next_one_is_whole() {
        let long = "x".repeat(MESSAGE_BYTES_MAX + 10);
        let cut = &long[..MESSAGE_BYTES_MAX];
        check(format!("{long}\n<1>next\n").as_bytes(), &[(cut, true), ("<1>next", false)]);
        let counted = format!("<{}", &long[1..]);
        let stream = format!("{} {counted}<1>next\n", counted.len());
        check(stream.as_bytes(), &[(&counted[..MESSAGE_BYTES_MAX], true), ("<1>next", false)]);
    }
}

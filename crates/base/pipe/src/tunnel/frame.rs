//! The frames in a tunnel. Each has a header of nine bytes: its kind, and the channel and a value as
//! big-endian `u32`.

use std::io;

pub(super) const HEADER_BYTES: usize = 9;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    /// A new channel. The value is the first credit for the accepting side.
    Open = 1,
    /// The value is a number of further bytes that the receiver may send. The first one accepts the
    /// channel.
    Credit = 2,
    /// The value is the number of bytes that follow.
    Data = 3,
    /// The sender neither writes nor reads the channel any more.
    Close = 4,
}

pub(super) fn header(kind: Kind, channel: u32, value: usize) -> [u8; HEADER_BYTES] {
    let mut header = [kind as u8; HEADER_BYTES];
    header[1..5].copy_from_slice(&channel.to_be_bytes());
    // No value exceeds a channel's window.
    header[5..].copy_from_slice(&(value as u32).to_be_bytes());
    header
}

/// What the other side has sent. The bytes of one frame can come in several events.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Event<'a> {
    Open { credit: usize },
    Credit(usize),
    Data(&'a [u8]),
    Close,
}

/// The other side does not follow the protocol. The tunnel is closed.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum Violation {
    #[error("a frame has the unknown kind {0}")]
    Kind(u8),
    #[error("channel {0} cannot be opened")]
    Open(u32),
    #[error("channel {0} has sent more than its credit")]
    Credit(u32),
    #[error("the other side sends frames, but reads none")]
    Backlog,
}

impl From<Violation> for io::Error {
    fn from(violation: Violation) -> Self {
        Self::new(io::ErrorKind::InvalidData, violation)
    }
}

#[derive(Debug, Default)]
pub(super) struct Decoder {
    /// The channel of the last frame.
    channel: u32,
    /// The bytes of that frame that are still to come.
    missing: usize,
}

impl Decoder {
    /// Takes the next event and its channel from `input`. After `None`, less than a header is left.
    pub(super) fn decode<'a>(
        &mut self,
        input: &mut &'a [u8],
    ) -> Result<Option<(u32, Event<'a>)>, Violation> {
        while self.missing == 0 {
            let unread: &'a [u8] = input;
            let Some((header, rest)) = unread.split_first_chunk::<HEADER_BYTES>() else {
                return Ok(None);
            };
            *input = rest;
            let [kind, c0, c1, c2, c3, v0, v1, v2, v3] = *header;
            self.channel = u32::from_be_bytes([c0, c1, c2, c3]);
            let value = u32::from_be_bytes([v0, v1, v2, v3]) as usize;
            let kinds = [Kind::Open, Kind::Credit, Kind::Data, Kind::Close];
            let event = match kinds.into_iter().find(|known| *known as u8 == kind) {
                Some(Kind::Open) => Event::Open { credit: value },
                Some(Kind::Credit) => Event::Credit(value),
                Some(Kind::Close) => Event::Close,
                Some(Kind::Data) => {
                    self.missing = value;
                    continue;
                }
                None => return Err(Violation::Kind(kind)),
            };
            return Ok(Some((self.channel, event)));
        }
        let unread: &'a [u8] = input;
        let (data, rest) = unread.split_at(self.missing.min(unread.len()));
        *input = rest;
        self.missing -= data.len();
        Ok((!data.is_empty()).then_some((self.channel, Event::Data(data))))
    }
}

/// For fuzzing: gives any bytes to the accepting side of a tunnel.
#[doc(hidden)]
pub fn check_stream(mut input: &[u8]) {
    let mut decoder = Decoder::default();
    let mut state = super::State::default();
    while let Ok(Some((channel, event))) = decoder.decode(&mut input) {
        if state.receive(channel, event, true).is_err() {
            return;
        }
    }
}

//! The protocol of Cassandra, version 4, which all servers since 2.2 speak.

use std::time::Duration;

use bytes::{BufMut, Bytes};
use connector_io::Stream;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

const VERSION: u8 = 4;
/// The bytes of a frame before its body.
const HEADER: usize = 9;
/// Answers are rows of the schema, or nothing.
const RESPONSE_BYTES_MAX: usize = 64 << 20;
/// A type in a type counts as one level.
const DEPTH_MAX: usize = 16;

pub(crate) mod opcode {
    pub(crate) const ERROR: u8 = 0x00;
    pub(crate) const STARTUP: u8 = 0x01;
    pub(crate) const READY: u8 = 0x02;
    pub(crate) const AUTHENTICATE: u8 = 0x03;
    pub(crate) const QUERY: u8 = 0x07;
    pub(crate) const PREPARE: u8 = 0x09;
    pub(crate) const EXECUTE: u8 = 0x0A;
    pub(crate) const AUTH_RESPONSE: u8 = 0x0F;
    pub(crate) const AUTH_SUCCESS: u8 = 0x10;
}

/// What comes is not this protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Malformed;

/// An answer to a request, or an error with its code.
#[derive(Clone, Debug)]
pub(crate) enum Response {
    Done(u8, Bytes),
    Error { code: i32, text: String },
}

/// A value that is bound to a statement.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Bound {
    Value(Vec<u8>),
    Null,
    /// Leaves a column as it is.
    Unset,
}

/// Requests that are sent together.
#[derive(Default)]
pub(crate) struct Requests {
    bytes: Vec<u8>,
    count: u16,
}

impl Requests {
    pub(crate) fn add(&mut self, opcode: u8, body: &[u8]) {
        self.bytes.put_slice(&[VERSION, 0]);
        // The number by which its answer is known; there are never more than 32,767.
        self.bytes.put_u16(self.count);
        self.bytes.put_u8(opcode);
        self.bytes.put_u32(u32::try_from(body.len()).unwrap_or(u32::MAX));
        self.bytes.put_slice(body);
        self.count += 1;
    }

    /// Adds the execution of a prepared statement.
    pub(crate) fn execute(&mut self, id: &[u8], consistency: u16, values: &[Bound]) {
        let mut body = Vec::new();
        put_short(&mut body, id);
        put_values(&mut body, consistency, values);
        self.add(opcode::EXECUTE, &body);
    }

    pub(crate) fn len(&self) -> usize {
        self.bytes.len()
    }
}

/// Adds a text of at most 65,535 bytes after its length.
pub(crate) fn put_short(out: &mut Vec<u8>, bytes: &[u8]) {
    let length = u16::try_from(bytes.len()).unwrap_or(u16::MAX);
    out.put_u16(length);
    out.put_slice(&bytes[..length.into()]);
}

pub(crate) fn put_long(out: &mut Vec<u8>, bytes: &[u8]) {
    out.put_u32(u32::try_from(bytes.len()).unwrap_or(u32::MAX));
    out.put_slice(bytes);
}

/// Adds the parameters of a statement.
pub(crate) fn put_values(out: &mut Vec<u8>, consistency: u16, values: &[Bound]) {
    out.put_u16(consistency);
    // Values follow.
    out.put_u8(1);
    out.put_u16(u16::try_from(values.len()).unwrap_or(u16::MAX));
    for value in values {
        match value {
            Bound::Value(bytes) => put_long(out, bytes),
            Bound::Null => out.put_i32(-1),
            Bound::Unset => out.put_i32(-2),
        }
    }
}

#[derive(Debug)]
pub(crate) struct Connection {
    stream: Stream,
    timeout: Duration,
}

impl Connection {
    pub(crate) fn new(stream: Stream, timeout: Duration) -> Self {
        Connection { stream, timeout }
    }

    /// Sends requests, and returns the answers in their order. `Err` says why there are none;
    /// the connection is then of no use.
    pub(crate) async fn request(&mut self, requests: &Requests) -> Result<Vec<Response>, String> {
        let exchange = tokio::time::timeout(self.timeout, self.exchange(requests)).await;
        exchange.unwrap_or_else(|_| Err(format!("no response within {} s", self.timeout.as_secs())))
    }

    async fn exchange(&mut self, requests: &Requests) -> Result<Vec<Response>, String> {
        let broken = |error: std::io::Error| format!("connection lost: {error}");
        // Answers to writes are a few bytes each, so nobody waits for the other here.
        self.stream.write_all(&requests.bytes).await.map_err(broken)?;
        self.stream.flush().await.map_err(broken)?;
        let mut replies = vec![None; requests.count.into()];
        for _ in 0..requests.count {
            let mut header = [0; HEADER];
            self.stream.read_exact(&mut header).await.map_err(broken)?;
            let (version, flags, opcode) = (header[0], header[1], header[4]);
            let length = u32::from_be_bytes([header[5], header[6], header[7], header[8]]);
            let length = usize::try_from(length).unwrap_or(usize::MAX);
            let strange = || {
                "the server's response is not valid in Cassandra's native protocol; check the \
                 host and port"
                    .to_owned()
            };
            if version & 0x80 == 0 || length > RESPONSE_BYTES_MAX {
                return Err(strange());
            }
            let mut body = vec![0; length];
            self.stream.read_exact(&mut body).await.map_err(broken)?;
            let place = usize::from(u16::from_be_bytes([header[2], header[3]]));
            let place = replies.get_mut(place).filter(|place| place.is_none());
            let reply = read(opcode, flags, body.into()).map_err(|_| strange())?;
            *place.ok_or_else(strange)? = Some(reply);
        }
        Ok(replies.into_iter().flatten().collect())
    }
}

pub(crate) fn read(opcode: u8, flags: u8, body: Bytes) -> Result<Response, Malformed> {
    let mut input = Input(&body);
    if flags & 0x08 != 0 {
        // Warnings, such as of large batches, come first.
        for _ in 0..input.u16()? {
            input.text()?;
        }
    }
    if opcode == opcode::ERROR {
        return Ok(Response::Error { code: input.i32()?, text: input.text()? });
    }
    let begin = body.len() - input.0.len();
    Ok(Response::Done(opcode, body.slice(begin..)))
}

/// What is left of an answer.
pub(crate) struct Input<'a>(pub(crate) &'a [u8]);

impl<'a> Input<'a> {
    fn take(&mut self, count: usize) -> Result<&'a [u8], Malformed> {
        let (taken, rest) = self.0.split_at_checked(count).ok_or(Malformed)?;
        self.0 = rest;
        Ok(taken)
    }

    pub(crate) fn u16(&mut self) -> Result<u16, Malformed> {
        let bytes = self.take(2)?;
        Ok(u16::from_be_bytes([bytes[0], bytes[1]]))
    }

    pub(crate) fn i32(&mut self) -> Result<i32, Malformed> {
        let bytes = self.take(4)?;
        Ok(i32::from_be_bytes([bytes[0], bytes[1], bytes[2], bytes[3]]))
    }

    pub(crate) fn short(&mut self) -> Result<&'a [u8], Malformed> {
        let length = self.u16()?;
        self.take(length.into())
    }

    pub(crate) fn text(&mut self) -> Result<String, Malformed> {
        Ok(String::from_utf8_lossy(self.short()?).into_owned())
    }

    /// Reads the value of a column; null is empty.
    pub(crate) fn value(&mut self) -> Result<&'a [u8], Malformed> {
        let length = self.i32()?;
        self.take(usize::try_from(length).unwrap_or_default())
    }

    /// Reads names and types of columns or variables after their flags and count.
    pub(crate) fn columns(&mut self, flags: i32, count: i32) -> Result<Vec<Column>, Malformed> {
        let has_one_table = flags & 1 != 0;
        if has_one_table {
            self.table()?;
        }
        let mut columns = Vec::new();
        for _ in 0..count {
            if !has_one_table {
                self.table()?;
            }
            columns.push(Column { name: self.text()?, kind: self.kind(DEPTH_MAX)? });
        }
        Ok(columns)
    }

    /// Passes the names of a keyspace and what is in it.
    fn table(&mut self) -> Result<(), Malformed> {
        self.short()?;
        self.short()?;
        Ok(())
    }

    fn kind(&mut self, depth: usize) -> Result<Kind, Malformed> {
        let depth = depth.checked_sub(1).ok_or(Malformed)?;
        Ok(match self.u16()? {
            0x01 | 0x0D => Kind::Text,
            0x02 | 0x05 => Kind::Whole(8),
            0x03 => Kind::Blob,
            0x04 => Kind::Boolean,
            0x06 => Kind::Decimal,
            0x07 => Kind::Double,
            0x08 => Kind::Float,
            0x09 => Kind::Whole(4),
            0x0B => Kind::Timestamp,
            0x0C | 0x0F => Kind::Uuid,
            0x0E => Kind::Varint,
            0x10 => Kind::Address,
            0x11 => Kind::Date,
            0x12 => Kind::Time,
            0x13 => Kind::Whole(2),
            0x14 => Kind::Whole(1),
            0x20 | 0x22 => Kind::List(Box::new(self.kind(depth)?)),
            0x21 => Kind::Map(Box::new(self.kind(depth)?), Box::new(self.kind(depth)?)),
            0x30 => {
                self.table()?;
                let count = self.u16()?;
                let field = |_| Ok(Column { name: self.text()?, kind: self.kind(depth)? });
                Kind::Fields((0..count).map(field).collect::<Result<_, _>>()?)
            }
            0x31 => {
                let count = self.u16()?;
                Kind::Tuple((0..count).map(|_| self.kind(depth)).collect::<Result<_, _>>()?)
            }
            0x00 => Kind::Other(self.text()?),
            number => Kind::Other(format!("number {number}")),
        })
    }
}

/// A column, a variable of a statement, or a field of a type.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Column {
    pub(crate) name: String,
    pub(crate) kind: Kind,
}

/// The type of a column, as far as it decides about the bytes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    Text,
    /// A whole number of so many bytes.
    Whole(usize),
    Blob,
    Boolean,
    Decimal,
    Double,
    Float,
    Timestamp,
    Uuid,
    Varint,
    Address,
    Date,
    Time,
    /// A list or a set.
    List(Box<Kind>),
    Map(Box<Kind>, Box<Kind>),
    Fields(Vec<Column>),
    Tuple(Vec<Kind>),
    Other(String),
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn types_are_read_and_what_is_cut_off_is_refused() {
        // One table, a map of text to lists of numbers.
        let bytes = b"\0\x01k\0\x01t\0\x01m\0\x21\0\x0d\0\x20\0\x09";
        let whole = Input(bytes).columns(1, 1);
        let list = Kind::List(Box::new(Kind::Whole(4)));
        let kind = Kind::Map(Box::new(Kind::Text), Box::new(list));
        assert_eq!(whole, Ok(vec![Column { name: "m".to_owned(), kind }]));
        for end in 0..bytes.len() {
            assert_eq!(Input(&bytes[..end]).columns(1, 1), Err(Malformed), "{end} bytes");
        }
        let deep = [b"\0\x01m".as_slice(), &[0, 0x20].repeat(1_000)].concat();
        assert_eq!(Input(&[&bytes[..6], &deep].concat()).columns(1, 1), Err(Malformed));
    }

    #[test]
    fn no_bytes_make_it_panic() {
        let types = b"\0\x01k\0\x01t\0\x01m\0\x21\0\x0d\0\x30\0\x01k\0\x01u\0\x02\0\x01a\0\x09\0\x01b\0\x31\0\x01\0\x02";
        assert!(Input(types).columns(1, 1).is_ok());
        let random = env::Random::seeded(1);
        for _ in 0..20_000 {
            let mut changed = types.to_vec();
            for _ in 0..=random.below(3) {
                let at = random.below(changed.len() as u64) as usize;
                changed[at] = random.u64() as u8;
            }
            changed.truncate(random.below(2 * types.len() as u64) as usize);
            _ = Input(&changed).columns(random.u64() as i32, random.u64() as i32);
            _ = read(random.below(17) as u8, random.u64() as u8, changed.into());
        }
    }
}

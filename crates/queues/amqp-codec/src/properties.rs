//! The properties of a message.

use bytes::BufMut;

use crate::primitives::{Malformed, Reader, put_long, put_short};
use crate::table::{DEPTH_MAX, Table, Value, check_fields, find_field};

/// A property's wire type.
trait Property<'a>: Sized {
    fn read(reader: &mut Reader<'a>) -> Result<Self, Malformed>;
    fn write(self, out: &mut Vec<u8>);
}

impl<'a> Property<'a> for &'a [u8] {
    fn read(reader: &mut Reader<'a>) -> Result<Self, Malformed> {
        reader.short()
    }

    fn write(self, out: &mut Vec<u8>) {
        put_short(out, self);
    }
}

impl Property<'_> for u8 {
    fn read(reader: &mut Reader<'_>) -> Result<Self, Malformed> {
        reader.u8()
    }

    fn write(self, out: &mut Vec<u8>) {
        out.put_u8(self);
    }
}

impl Property<'_> for u64 {
    fn read(reader: &mut Reader<'_>) -> Result<Self, Malformed> {
        reader.u64()
    }

    fn write(self, out: &mut Vec<u8>) {
        out.put_u64(self);
    }
}

/// The properties of class `basic`, borrowed from a content header. Strings need not be UTF-8.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Properties<'a> {
    pub content_type: Option<&'a [u8]>,
    pub content_encoding: Option<&'a [u8]>,
    /// The fields of a table, as [`Table::to_fields`] encodes them.
    pub headers: Option<&'a [u8]>,
    pub delivery_mode: Option<u8>,
    pub priority: Option<u8>,
    pub correlation_id: Option<&'a [u8]>,
    pub reply_to: Option<&'a [u8]>,
    pub expiration: Option<&'a [u8]>,
    pub message_id: Option<&'a [u8]>,
    /// Seconds since the Unix epoch.
    pub timestamp: Option<u64>,
    pub message_type: Option<&'a [u8]>,
    pub user_id: Option<&'a [u8]>,
    pub app_id: Option<&'a [u8]>,
    pub cluster_id: Option<&'a [u8]>,
}

/// Reads properties in order. The first has the highest bit of the flags.
struct Flagged<'a> {
    flags: u16,
    reader: Reader<'a>,
}

impl<'a> Flagged<'a> {
    fn is_present(&mut self) -> bool {
        let is_present = self.flags & 0x8000 != 0;
        self.flags <<= 1;
        is_present
    }

    fn next<T: Property<'a>>(&mut self) -> Result<Option<T>, Malformed> {
        self.is_present().then(|| T::read(&mut self.reader)).transpose()
    }

    fn table(&mut self) -> Result<Option<&'a [u8]>, Malformed> {
        let fields = self.is_present().then(|| self.reader.long()).transpose()?;
        check_fields(fields.unwrap_or_default(), DEPTH_MAX)?;
        Ok(fields)
    }
}

/// Writes properties in order, after room for the flags.
struct Flagging {
    bit: u16,
    flags: u16,
    out: Vec<u8>,
}

impl Flagging {
    fn with<T>(&mut self, value: Option<T>, write: impl FnOnce(T, &mut Vec<u8>)) {
        if let Some(value) = value {
            self.flags |= self.bit;
            write(value, &mut self.out);
        }
        self.bit >>= 1;
    }

    fn next<'a, T: Property<'a>>(&mut self, value: Option<T>) {
        self.with(value, T::write);
    }
}

impl<'a> Properties<'a> {
    /// Decodes the flags and the properties that they announce, and checks the headers.
    pub fn read(bytes: &'a [u8]) -> Result<Self, Malformed> {
        let mut reader = Reader(bytes);
        let mut input = Flagged { flags: reader.u16()?, reader };
        let properties = Self {
            content_type: input.next()?,
            content_encoding: input.next()?,
            headers: input.table()?,
            delivery_mode: input.next()?,
            priority: input.next()?,
            correlation_id: input.next()?,
            reply_to: input.next()?,
            expiration: input.next()?,
            message_id: input.next()?,
            timestamp: input.next()?,
            message_type: input.next()?,
            user_id: input.next()?,
            app_id: input.next()?,
            cluster_id: input.next()?,
        };
        if input.flags != 0 || !input.reader.0.is_empty() {
            return Err(Malformed("a content header has unknown properties"));
        }
        Ok(properties)
    }

    pub fn to_bytes(&self) -> Vec<u8> {
        let mut output = Flagging { bit: 0x8000, flags: 0, out: vec![0, 0] };
        output.next(self.content_type);
        output.next(self.content_encoding);
        output.with(self.headers, |fields, out| put_long(out, |out| out.put_slice(fields)));
        output.next(self.delivery_mode);
        output.next(self.priority);
        output.next(self.correlation_id);
        output.next(self.reply_to);
        output.next(self.expiration);
        output.next(self.message_id);
        output.next(self.timestamp);
        output.next(self.message_type);
        output.next(self.user_id);
        output.next(self.app_id);
        output.next(self.cluster_id);
        output.out[..2].copy_from_slice(&output.flags.to_be_bytes());
        output.out
    }

    /// Decodes one header.
    pub fn header(&self, name: &str) -> Option<Value> {
        find_field(self.headers?, name)
    }

    /// Decodes all headers. It does not fail for properties that [`read`](Self::read) returned.
    pub fn header_table(&self) -> Result<Table, Malformed> {
        Table::from_fields(self.headers.unwrap_or_default())
    }
}

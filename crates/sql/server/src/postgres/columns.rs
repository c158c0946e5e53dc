//! The columns of a result, and its rows as messages.

use bytes::{BufMut, BytesMut};
use pgwire::messages::data::{FieldDescription, RowDescription};
use sql_scalar::{Env, Type, Value, code};

use super::error::{PgError, Result, c_string};
use crate::standard::{self, write_json};

/// A format code that PostgreSQL lacks: each value is JSON, as in the responses of the REST API.
const JSON: i16 = i16::from_be_bytes(*b"JS");

/// As in PostgreSQL.
const ROW_BYTES_MAX: usize = 1 << 30;

/// For the text or the bytes of one value at a time.
pub(super) type Buffers = (String, Vec<u8>);

/// Format codes: none for text, one for all values, or one for each.
#[derive(Clone, Default)]
pub(super) struct Formats(pub(super) Vec<i16>);

impl Formats {
    fn code(&self, index: usize) -> i16 {
        self.0.get(if self.0.len() == 1 { 0 } else { index }).copied().unwrap_or(0)
    }

    pub(super) fn is_binary(&self, index: usize) -> bool {
        self.code(index) == 1
    }

    /// Whether they are valid for this many values.
    pub(super) fn fit(&self, count: usize) -> bool {
        (self.0.len() <= 1 || self.0.len() == count) && self.0.iter().all(|it| matches!(it, 0 | 1))
    }

    pub(super) fn fit_result(&self, count: usize) -> bool {
        self.0 == [JSON] || self.fit(count)
    }
}

#[derive(Clone)]
pub(super) struct Columns {
    pub(super) all: standard::Columns,
    /// Has the time zone of their text.
    pub(super) env: Env,
}

impl Columns {
    pub(super) fn new(all: standard::Columns, env: Env) -> Self {
        Self { all, env }
    }

    pub(super) fn of_text(names: &[&str]) -> Self {
        Self::new(names.iter().map(|it| ((*it).to_owned(), Type::Text)).collect(), Env::default())
    }

    pub(super) fn description(&self, formats: &Formats) -> RowDescription {
        let fields = self.all.iter().enumerate().map(|(index, (name, ty))| {
            let format = formats.code(index);
            FieldDescription::new(c_string(name), 0, 0, ty.oid(), ty.size(), ty.typmod(), format)
        });
        RowDescription::new(fields.collect())
    }

    pub(super) fn oids(&self) -> Vec<u32> {
        self.all.iter().map(|(_, ty)| ty.oid()).collect()
    }

    /// Appends a DataRow message.
    pub(super) fn write_row(
        &self,
        values: &[Value],
        formats: &Formats,
        buffers: &mut Buffers,
        out: &mut BytesMut,
    ) -> Result<()> {
        let start = out.len();
        out.put_slice(b"D\0\0\0\0");
        self.write_fields(values, formats, buffers, out).inspect_err(|_| out.truncate(start))?;
        let length = (out.len() - start - 1) as u32;
        out[start + 1..start + 5].copy_from_slice(&length.to_be_bytes());
        Ok(())
    }

    /// Appends the number of the values, and each with its length.
    pub(super) fn write_fields(
        &self,
        values: &[Value],
        formats: &Formats,
        (text, bytes): &mut Buffers,
        out: &mut BytesMut,
    ) -> Result<()> {
        let start = out.len();
        out.put_i16(values.len().min(self.all.len()) as i16);
        for (index, (value, (_, ty))) in values.iter().zip(&self.all).enumerate() {
            if value.is_null() {
                out.put_i32(-1);
                continue;
            }
            text.clear();
            bytes.clear();
            match formats.code(index) {
                0 => sql_scalar::write_text(value, ty, &self.env, text),
                JSON => write_json(bytes, value, ty),
                _ => sql_scalar::write_binary(value, ty, bytes),
            }
            let field = if bytes.is_empty() { text.as_bytes() } else { &bytes[..] };
            if out.len() - start + field.len() >= ROW_BYTES_MAX {
                let message = format!("a row of a result has at most {ROW_BYTES_MAX} bytes");
                return Err(PgError::new(code::PROGRAM_LIMIT_EXCEEDED, message));
            }
            out.put_i32(field.len() as i32);
            out.put_slice(field);
        }
        Ok(())
    }
}

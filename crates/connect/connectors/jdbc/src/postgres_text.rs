//! Values as the texts that PostgreSQL reads.

use std::error::Error;
use std::fmt::Write as _;

use bytes::{BufMut as _, BytesMut};
use connector::logical::time::push_digits;
use tokio_postgres::types::{IsNull, ToSql, Type, to_sql_checked};

use crate::cell::Cell;
use crate::written::{date, time, timestamp};

/// `None` for null.
pub(crate) fn text(cell: &Cell) -> Option<String> {
    borrowed(cell, &mut String::new()).map(str::to_owned)
}

/// The same without an allocation. It uses the `buffer` unless the cell has its text.
pub(crate) fn borrowed<'a>(cell: &'a Cell, buffer: &'a mut String) -> Option<&'a str> {
    buffer.clear();
    // Writing to a string cannot fail.
    match cell {
        Cell::Null => return None,
        Cell::Text(text) | Cell::Json(text) => return Some(text),
        Cell::Decimal(text) => return Some(text),
        Cell::Boolean(value) => return Some(if *value { "true" } else { "false" }),
        Cell::Integer(value) => {
            buffer.extend((*value < 0).then_some('-'));
            push_digits(buffer, value.unsigned_abs(), 1);
        }
        Cell::Unsigned(value) => push_digits(buffer, *value, 1),
        Cell::Float32(value) => _ = write!(buffer, "{value:?}"),
        Cell::Float64(value) => _ = write!(buffer, "{value:?}"),
        Cell::Bytes(bytes) => _ = write!(buffer, "\\x{}", hex::encode(bytes)),
        Cell::Date(days) => *buffer = date(*days),
        Cell::Time(micros) => *buffer = time(*micros),
        Cell::Timestamp(micros) => *buffer = timestamp(*micros),
        Cell::Instant(micros) => {
            *buffer = timestamp(*micros);
            buffer.insert_str(buffer.trim_end_matches(" BC").len(), "+00");
        }
        Cell::Array(cells) => {
            let each = cells.iter().map(|cell| match (cell, text(cell)) {
                (_, None) => "NULL".to_owned(),
                (Cell::Array(_), Some(text)) => text,
                (_, Some(text)) => {
                    format!("\"{}\"", text.replace('\\', "\\\\").replace('"', "\\\""))
                }
            });
            _ = write!(buffer, "{{{}}}", each.collect::<Vec<_>>().join(","));
        }
    }
    Some(buffer)
}

/// One column of rows, as a parameter of the type `text[]`.
#[derive(Debug)]
pub(crate) struct TextArray<'a> {
    rows: &'a [Vec<Cell>],
    column: usize,
}

impl<'a> TextArray<'a> {
    pub(crate) fn new(rows: &'a [Vec<Cell>], column: usize) -> Self {
        Self { rows, column }
    }
}

impl ToSql for TextArray<'_> {
    fn to_sql(&self, _: &Type, out: &mut BytesMut) -> Result<IsNull, Box<dyn Error + Sync + Send>> {
        // One dimension, which may have nulls, and then its length and its lower bound.
        for number in [1, 1, Type::TEXT.oid(), self.rows.len().try_into()?, 1] {
            out.put_u32(number);
        }
        let mut buffer = String::new();
        for row in self.rows {
            let text = borrowed(&row[self.column], &mut buffer);
            out.put_i32(text.map_or(Ok(-1), |text| text.len().try_into())?);
            out.put_slice(text.unwrap_or_default().as_bytes());
        }
        Ok(IsNull::No)
    }

    fn accepts(of: &Type) -> bool {
        *of == Type::TEXT_ARRAY
    }

    to_sql_checked!();
}

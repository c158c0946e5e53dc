//! The binary format of `COPY`, which the server need not parse.
//!
//! It has only the pairs of cell and type for which the server stores what it would for the cell's text.
//! One other value makes the whole statement use the text format.

use bytes::BufMut as _;
use tokio_postgres::types::Type;

use crate::cell::Cell;

/// With no flags and no extension.
const HEADER: &[u8] = b"PGCOPY\n\xff\r\n\0\0\0\0\0\0\0\0\0";
/// PostgreSQL counts from 2000.
const EPOCH_DAYS: i64 = 10_957;
const DAY_MICROS: i64 = 86_400_000_000;
const JSONB_VERSION: u8 = 1;
/// Older servers read no more digits of a `numeric`.
const NUMERIC_BYTES_MAX: usize = 1_000;

pub(super) fn tuples(types: &[Type], rows: &[Vec<Cell>]) -> Option<Vec<u8>> {
    let row_bytes = rows.first()?.iter().map(|cell| cell.size().min(64) + 4).sum::<usize>() + 2;
    let mut out = Vec::with_capacity(row_bytes * rows.len());
    out.put_slice(HEADER);
    let count = i16::try_from(types.len()).ok()?;
    for row in rows {
        out.put_i16(count);
        for (of, cell) in types.iter().zip(row) {
            out.put_i32(-1);
            if !matches!(cell, Cell::Null) {
                let start = out.len();
                value(&mut out, of, cell)?;
                let length = i32::try_from(out.len() - start).ok()?;
                out[start - 4..start].copy_from_slice(&length.to_be_bytes());
            }
        }
    }
    out.put_i16(-1);
    Some(out)
}

fn value(out: &mut Vec<u8>, of: &Type, cell: &Cell) -> Option<()> {
    match (of, cell) {
        (&Type::BOOL, Cell::Boolean(value)) => out.put_u8((*value).into()),
        (&Type::INT2, Cell::Integer(number)) => out.put_i16((*number).try_into().ok()?),
        (&Type::INT4, Cell::Integer(number)) => out.put_i32((*number).try_into().ok()?),
        (&Type::INT8, Cell::Integer(number)) => out.put_i64(*number),
        // A NaN may have other bits than the server's.
        (&Type::FLOAT4, Cell::Float32(number)) if !number.is_nan() => out.put_f32(*number),
        (&Type::FLOAT8, Cell::Float64(number)) if !number.is_nan() => out.put_f64(*number),
        (
            &Type::TEXT | &Type::VARCHAR | &Type::BPCHAR | &Type::JSON,
            Cell::Text(text) | Cell::Json(text),
        ) => out.put_slice(text.as_bytes()),
        (&Type::JSONB, Cell::Text(text) | Cell::Json(text)) => {
            out.put_u8(JSONB_VERSION);
            out.put_slice(text.as_bytes());
        }
        (&Type::BYTEA, Cell::Bytes(bytes)) => out.put_slice(bytes),
        (&Type::UUID, Cell::Text(text)) => uuid(out, text)?,
        (&Type::NUMERIC, Cell::Decimal(text)) => numeric(out, text)?,
        (&Type::NUMERIC, Cell::Text(text)) => numeric(out, text)?,
        (&Type::NUMERIC, Cell::Integer(number)) => numeric(out, &number.to_string())?,
        // The extremes stand for infinity.
        (&Type::DATE, Cell::Date(days)) => {
            let days = i32::try_from(days.checked_sub(EPOCH_DAYS)?).ok();
            out.put_i32(days.filter(|days| !matches!(*days, i32::MIN | i32::MAX))?);
        }
        (&Type::TIME, Cell::Time(micros @ 0..=DAY_MICROS)) => out.put_i64(*micros),
        (&Type::TIMESTAMP, Cell::Timestamp(micros))
        | (&Type::TIMESTAMPTZ, Cell::Instant(micros)) => {
            out.put_i64(micros.checked_sub(EPOCH_DAYS * DAY_MICROS).filter(|it| *it != i64::MIN)?);
        }
        _ => return None,
    }
    Some(())
}

/// Takes only the canonical form.
fn uuid(out: &mut Vec<u8>, text: &str) -> Option<()> {
    let text = <&[u8; 36]>::try_from(text.as_bytes()).ok()?;
    let digit = |at: usize| char::from(text[at]).to_digit(16);
    for at in [0, 2, 4, 6, 9, 11, 14, 16, 19, 21, 24, 26, 28, 30, 32, 34] {
        out.push((digit(at)? * 16 + digit(at + 1)?) as u8);
    }
    [8, 13, 18, 23].iter().all(|at| text[*at] == b'-').then_some(())
}

/// Writes `-12.5` in digits to the base of 10,000. The server drops the zeros at both ends.
fn numeric(out: &mut Vec<u8>, text: &str) -> Option<()> {
    const NEGATIVE: u16 = 0x4000;
    let digits = text.strip_prefix('-').unwrap_or(text);
    let (whole, fraction) = digits.split_once('.').unwrap_or((digits, ""));
    let are_digits = whole.bytes().chain(fraction.bytes()).all(|it| it.is_ascii_digit());
    if !are_digits || whole.is_empty() || text.len() > NUMERIC_BYTES_MAX {
        return None;
    }
    let whole = whole.as_bytes().rchunks(4).rev();
    let parts = fraction.as_bytes().chunks(4);
    out.put_u16((whole.len() + parts.len()) as u16);
    out.put_u16(whole.len() as u16 - 1);
    out.put_u16(if digits.len() < text.len() { NEGATIVE } else { 0 });
    out.put_u16(fraction.len() as u16);
    let number = |part: &[u8]| part.iter().fold(0, |sum, digit| sum * 10 + u16::from(digit - b'0'));
    whole.for_each(|part| out.put_u16(number(part)));
    parts.for_each(|part| out.put_u16(number(part) * 10_u16.pow(4 - part.len() as u32)));
    Some(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn encoded(of: &Type, cell: &Cell) -> Option<String> {
        let mut out = Vec::new();
        value(&mut out, of, cell).map(|()| hex::encode(out))
    }

    /// The bytes are those of PostgreSQL's `numeric_send`, `uuid_send` and so on.
    #[test]
    fn values_have_the_bytes_of_the_server() {
        let text = |it: &str| Cell::Text(it.into());
        let id = text("a0eebc99-9c0b-4ef8-bb6d-6bb9bd380A11");
        for (of, cell, bytes) in [
            (Type::NUMERIC, text("-12345.6"), "0003000140000001000109291770"),
            (Type::NUMERIC, Cell::Integer(7), "00010000000000000007"),
            (Type::UUID, id, "a0eebc999c0b4ef8bb6d6bb9bd380a11"),
            (Type::DATE, Cell::Date(10_956), "ffffffff"),
            (Type::TIMESTAMPTZ, Cell::Instant(946_684_800_000_001), "0000000000000001"),
            (Type::JSONB, text("1"), "0131"),
        ] {
            assert_eq!(encoded(&of, &cell).as_deref(), Some(bytes), "{cell:?}");
        }
    }

    #[test]
    fn a_value_that_the_server_has_to_parse_has_none() {
        let text = |it: &str| Cell::Text(it.into());
        for (of, cell) in [
            (Type::INT2, Cell::Integer(32_768)),
            (Type::FLOAT4, Cell::Float64(0.1)),
            (Type::NUMERIC, text("NaN")),
            (Type::NUMERIC, text("1e3")),
            (Type::NUMERIC, text("-")),
            (Type::UUID, text("a0eebc99+9c0b-4ef8-bb6d-6bb9bd380a11")),
            (Type::TIMESTAMPTZ, Cell::Timestamp(0)),
            (Type::TIME, Cell::Time(-1)),
        ] {
            assert_eq!(encoded(&of, &cell), None, "{cell:?}");
        }
    }
}

//! SQL types as PostgreSQL's, and their values in its text and binary formats. Nested values are JSON.

use std::fmt::Write as _;

use bytes::{BufMut, BytesMut};
use sql_types::time::{self, DAY_MS};
use sql_types::{Decimal, SqlType, Value};

pub(super) const UNKNOWN: u32 = 705;
const JSON: u32 = 114;
const TIMESTAMP: u32 = 1114;
/// From 1970-01-01 to PostgreSQL's epoch, 2000-01-01.
const EPOCH_DAYS: i32 = 10_957;
const EPOCH_MS: i64 = EPOCH_DAYS as i64 * DAY_MS;

/// Each type's OIDs: that of results first, then others that parameters may have.
const TYPES: &[(SqlType, &[u32])] = &[
    (SqlType::Boolean, &[16]),
    (SqlType::Integer, &[23, 21]),
    (SqlType::Bigint, &[20]),
    (SqlType::Double, &[701, 700]),
    (SqlType::Decimal { precision: 1, scale: 0 }, &[1700]),
    (SqlType::String, &[25, 1043, 1042, 19, 0]),
    (SqlType::Bytes, &[17]),
    (SqlType::Time, &[1083]),
    (SqlType::Date, &[1082]),
    (SqlType::Timestamp, &[TIMESTAMP, 1184]),
];

pub(crate) fn oid(ty: &SqlType) -> u32 {
    TYPES
        .iter()
        .find(|(known, _)| known.base_name() == ty.base_name())
        .map_or(JSON, |(_, oids)| oids[0])
}

pub(super) fn of_oid(oid: u32) -> Option<SqlType> {
    TYPES.iter().find(|(_, oids)| oids.contains(&oid)).map(|(ty, _)| ty.clone())
}

/// The OID, size and modifier of a type.
pub(crate) fn shape(ty: &SqlType) -> (u32, i16, i32) {
    let (size, modifier) = match *ty {
        SqlType::Boolean => (1, -1),
        SqlType::Integer | SqlType::Date => (4, -1),
        SqlType::Bigint | SqlType::Double => (8, -1),
        SqlType::Time | SqlType::Timestamp => (8, 3),
        SqlType::Decimal { precision, scale } => (-1, ((precision << 16) | scale) as i32 + 4),
        _ => (-1, -1),
    };
    (oid(ty), size, modifier)
}

pub(crate) fn write_text(out: &mut BytesMut, value: &Value, ty: &SqlType) {
    let date_time = |days: i64, time: String| {
        let (year, month, day) = calendar::date(days);
        let (year, era) = if year > 0 { (year, "") } else { (1 - year, " BC") };
        format!("{year:04}-{month:02}-{day:02}{time}{era}")
    };
    let clock = |ms: i32| {
        let text = format!("{}.{:03}", time::format_seconds(ms), ms % 1000);
        text.trim_end_matches('0').trim_end_matches('.').to_owned()
    };
    let text = match value {
        Value::String(text) => return out.put_slice(text.as_bytes()),
        Value::Boolean(value) => return out.put_u8(if *value { b't' } else { b'f' }),
        Value::Double(number) if !number.is_finite() => {
            number.to_string().replace("inf", "Infinity")
        }
        Value::Bytes(bytes) => format!("\\x{}", hex::encode(bytes)),
        Value::Time(ms) => clock(*ms),
        Value::Date(days) => date_time((*days).into(), String::new()),
        Value::Timestamp(ms) => {
            date_time(ms.div_euclid(DAY_MS), format!(" {}", clock(ms.rem_euclid(DAY_MS) as i32)))
        }
        _ => sql_expr::to_json(value, ty),
    };
    out.put_slice(text.as_bytes());
}

/// A time beyond PostgreSQL's range becomes its infinity.
pub(crate) fn write_binary(out: &mut BytesMut, value: &Value, ty: &SqlType) {
    match value {
        Value::Boolean(value) => out.put_u8((*value).into()),
        Value::Integer(number) => out.put_i32(*number),
        Value::Bigint(number) => out.put_i64(*number),
        Value::Double(number) => out.put_f64(*number),
        Value::Decimal(number) => write_numeric(out, number),
        Value::Bytes(bytes) => out.put_slice(bytes),
        Value::Time(ms) => out.put_i64(i64::from(*ms) * 1000),
        Value::Date(days) => out.put_i32(days.saturating_sub(EPOCH_DAYS)),
        Value::Timestamp(ms) => out.put_i64(ms.saturating_sub(EPOCH_MS).saturating_mul(1000)),
        _ => write_text(out, value, ty),
    }
}

/// The count of digits in base 10,000, the exponent of the first, the sign, the scale, and the digits.
fn write_numeric(out: &mut BytesMut, number: &Decimal) {
    let plain = number.plain();
    let unsigned = plain.trim_start_matches('-');
    let (whole, fraction) = unsigned.split_once('.').unwrap_or((unsigned, ""));
    let (before, after) = (whole.len().next_multiple_of(4), fraction.len().next_multiple_of(4));
    let padded = format!("{whole:0>before$}{fraction:0<after$}");
    let digit =
        |chunk: &[u8]| chunk.iter().fold(0, |digit, byte| digit * 10 + i16::from(byte - b'0'));
    let digits: Vec<i16> = padded.as_bytes().chunks(4).map(digit).collect();
    let start = digits.iter().position(|digit| *digit != 0).unwrap_or(0);
    let end = digits.iter().rposition(|digit| *digit != 0).map_or(0, |last| last + 1);
    let sign = if number.signum() < 0 { 0x4000 } else { 0 };
    let header =
        [(end - start) as i16, (before / 4) as i16 - 1 - start as i16, sign, fraction.len() as i16];
    header.iter().chain(&digits[start..end]).for_each(|word| out.put_i16(*word));
}

fn read_numeric(bytes: &[u8]) -> Option<Decimal> {
    let words: Vec<i16> =
        bytes.as_chunks().0.iter().map(|word| i16::from_be_bytes(*word)).collect();
    let [count, weight, sign @ (0 | 0x4000), scale @ 0..=1000, digits @ ..] = &words[..] else {
        return None;
    };
    if usize::try_from(*count) != Ok(digits.len())
        || weight.unsigned_abs().max(count.unsigned_abs()) > 500
    {
        return None;
    }
    let mut text = String::from(if *sign == 0 { "0" } else { "-0" });
    for digit in digits {
        _ = write!(text, "{:04}", Some(digit).filter(|digit| (0..10_000).contains(*digit))?);
    }
    format!("{text}e{}", 4 * (weight + 1 - count))
        .parse::<Decimal>()
        .ok()?
        .with_scale((*scale).into())
}

/// Reads a parameter. Every integer is a BIGINT, and times lose what is finer than milliseconds.
pub(super) fn read(bytes: &[u8], oid: u32, is_binary: bool) -> Option<Value> {
    let ty = of_oid(oid)?;
    if !is_binary || ty == SqlType::String {
        let text = str::from_utf8(bytes).ok()?;
        // As in PostgreSQL, an offset means nothing to a timestamp without time zone.
        let offset =
            text.rfind(['+', '-']).filter(|at| oid == TIMESTAMP && text[..*at].contains(':'));
        return read_text(&text[..offset.unwrap_or(text.len())], &ty);
    }
    let integer = match bytes.len() {
        1 | 2 | 4 | 8 => Some(
            bytes[1..]
                .iter()
                .fold(i64::from(bytes[0] as i8), |all, byte| (all << 8) | i64::from(*byte)),
        ),
        _ => None,
    };
    Some(match ty {
        SqlType::Boolean => Value::Boolean(integer? != 0),
        SqlType::Double if bytes.len() == 4 => {
            Value::Double(f32::from_bits(integer? as u32).into())
        }
        SqlType::Double => Value::Double(f64::from_be_bytes(bytes.try_into().ok()?)),
        SqlType::Decimal { .. } => Value::decimal(read_numeric(bytes)?),
        SqlType::Bytes => Value::Bytes(bytes.into()),
        SqlType::Time => {
            Value::Time(Some(integer? / 1000).filter(|ms| (0..DAY_MS).contains(ms))? as i32)
        }
        SqlType::Date => Value::Date(i32::try_from(integer?).ok()?.checked_add(EPOCH_DAYS)?),
        SqlType::Timestamp => Value::Timestamp(integer?.div_euclid(1000) + EPOCH_MS),
        _ => Value::Bigint(integer?),
    })
}

fn read_text(text: &str, ty: &SqlType) -> Option<Value> {
    let trimmed = text.trim();
    Some(match ty {
        SqlType::Boolean => Value::Boolean(match trimmed.to_ascii_lowercase().as_str() {
            "t" | "true" | "y" | "yes" | "on" | "1" => true,
            "f" | "false" | "n" | "no" | "off" | "0" => false,
            _ => return None,
        }),
        SqlType::Integer | SqlType::Bigint => Value::Bigint(trimmed.parse().ok()?),
        SqlType::Double => Value::Double(trimmed.parse().ok()?),
        SqlType::Decimal { .. } => Value::decimal(trimmed.parse().ok()?),
        SqlType::Bytes => {
            let digit = |byte: &u8| char::from(*byte).to_digit(16);
            let byte = |pair: &[u8]| Some((digit(&pair[0])? * 16 + digit(pair.get(1)?)?) as u8);
            Value::Bytes(
                text.strip_prefix("\\x")?.as_bytes().chunks(2).map(byte).collect::<Option<_>>()?,
            )
        }
        // JDBC adds its zone to dates and times, and PostgreSQL ignores it.
        SqlType::Time => Value::Time(time::parse_time(trimmed.split(['+', '-']).next()?)?),
        SqlType::Date => Value::Date(time::parse_date(
            trimmed.split(' ').next().filter(|_| !text.ends_with("BC"))?,
        )?),
        SqlType::Timestamp => {
            Value::Timestamp(time::parse_timestamp(&trimmed.replacen(' ', "T", 1))?)
        }
        _ => Value::string(text),
    })
}

#[cfg(test)]
mod tests {
    use sql_types::Field;

    use super::*;
    use crate::postgres::columns::{Columns, Formats};

    #[test]
    fn values_are_read_as_they_were_written() {
        let decimals = ["0.00", "-12345.678", "0.00001000", "100000000"]
            .map(|it| Value::decimal(it.parse().unwrap()));
        let others = [
            (Value::Boolean(true), 16),
            (Value::Bigint(-7), 20),
            (Value::Double(-1e300), 701),
            (Value::Bytes([0, 255].into()), 17),
            (Value::Time(10_000), 1083),
            (Value::Date(-1), 1082),
            (Value::Timestamp(-990), 1114),
        ];
        for (value, oid) in others.into_iter().chain(decimals.map(|value| (value, 1700))) {
            for format in [0, 1] {
                let column = Field::new("C", of_oid(oid).unwrap());
                let row = Columns::Ksql(vec![column])
                    .row(std::slice::from_ref(&value), &Formats(vec![format]));
                assert_eq!(read(&row.data[4..], oid, format == 1).as_ref(), Some(&value));
            }
        }
    }

    #[test]
    fn only_a_timestamp_with_time_zone_has_an_offset() {
        let values = [TIMESTAMP, 1184].map(|oid| read(b"1970-01-01 00:00:00-01", oid, false));
        assert_eq!(values, [0, 3_600_000].map(|ms| Some(Value::Timestamp(ms))));
    }

    #[test]
    fn arbitrary_bytes_are_read_or_refused() {
        let random = env::Random::seeded(3);
        for _ in 0..20_000 {
            let byte = |_| b"\0\0\0\x01\x03\x40\x80\xff0-:. \\x"[random.below(15) as usize];
            let bytes: Vec<u8> = (0..random.below(13)).map(byte).collect();
            let (_, oids) = &TYPES[random.below(TYPES.len() as u64) as usize];
            _ = read(&bytes, oids[0], random.chance(1, 2));
        }
    }
}

//! JSON literals for date and timestamp columns.

use std::ops::RangeInclusive;

use connector::Value;
use connector_io::logical::Logical;
use connector_io::logical::time::{self, DAY, SECOND};

use crate::column_type::ColumnType;
use crate::value::{ValueRules, string};

impl ValueRules {
    /// In nanoseconds since 1970.
    fn range(self, column: &ColumnType) -> RangeInclusive<i128> {
        let (first, end) = match column {
            ColumnType::Date => (0, 65_536 * DAY),
            ColumnType::DateTime => (0, (1 << 32) * SECOND),
            // The server would read the year 0000 as the current year.
            _ if self.is_wide => (-719_162 * DAY, 2_932_897 * DAY),
            _ => (-25_567 * DAY, 120_530 * DAY),
        };
        match column {
            ColumnType::DateTime64 { .. } => {
                // Ticks have 64 bits.
                let most = i128::from(i64::MAX) / (SECOND / tick(column)) * SECOND;
                first.max(-most)..=end.min(most) - 1
            }
            _ => first..=end - 1,
        }
    }
}

/// The nanoseconds in one unit of a column.
fn tick(column: &ColumnType) -> i128 {
    match column {
        ColumnType::DateTime64 { precision } => SECOND / 10_i128.pow(*precision),
        ColumnType::DateTime => SECOND,
        _ => DAY,
    }
}

/// Appends a value for a date or timestamp column.
pub(crate) fn write(
    out: &mut Vec<u8>,
    value: &Value,
    logical: Option<&Logical>,
    column: &ColumnType,
    rules: ValueRules,
) -> Result<(), String> {
    let (range, tick) = (rules.range(column), tick(column));
    let is_cut_off = |nanos: i128| nanos % tick != 0 && !rules.rounds;
    let nanos = match (logical, value, value.as_integer()) {
        (Some(Logical::Date(days)), ..) => i128::from(*days) * DAY,
        (Some(Logical::LocalTimestamp(nanos) | Logical::Instant(nanos)), ..) => *nanos,
        (Some(Logical::Infinity { negative }), ..) => {
            if *negative {
                i128::MIN
            } else {
                i128::MAX
            }
        }
        (None, Value::String(text), _) => match time::parse_timestamp(text) {
            // The server reads it in the column's time zone.
            Some((nanos, None)) if tick != DAY && range.contains(&nanos) => {
                if is_cut_off(nanos) {
                    return Err(too_precise(nanos));
                }
                string(out, text.as_bytes());
                return Ok(());
            }
            Some((nanos, _)) if tick == DAY => nanos,
            Some((nanos, offset)) => nanos - offset.unwrap_or(0),
            None => {
                seconds(text).filter(|_| tick != DAY).ok_or("not an ISO 8601 date or timestamp")?
            }
        },
        (None, Value::Float64(number), _) if tick != DAY => {
            seconds(&format!("{number:?}")).ok_or("not a valid timestamp")?
        }
        (None, Value::Number(text), _) if tick != DAY => {
            seconds(text).ok_or("not a valid timestamp")?
        }
        // Servers differ in the unit of a bare number, so it is sent as text.
        (None, _, Some(ticks)) => i128::from(ticks) * tick,
        _ => return Err("not a date or timestamp".to_owned()),
    };
    if !range.contains(&nanos) && !rules.saturates {
        let date = |nanos: i128| time::format_date(time::days(nanos));
        let shown = logical.map_or_else(|| date(nanos), Logical::to_string);
        return Err(format!(
            "{shown}, which is outside the range {} to {}; use a wider type, or add \
             date_time_overflow_behavior=saturate to clickhouseSettings",
            date(*range.start()),
            date(*range.end())
        ));
    }
    if range.contains(&nanos) && is_cut_off(nanos) {
        return Err(too_precise(nanos));
    }
    let nanos = nanos.clamp(*range.start(), *range.end());
    let days = time::days(nanos);
    let mut text = time::format_date(days);
    if tick != DAY {
        text.push('T');
        time::push_time(&mut text, (nanos - i128::from(days) * DAY) / tick * tick);
        text.push('Z');
    }
    string(out, text.as_bytes());
    Ok(())
}

fn too_precise(nanos: i128) -> String {
    let shown = time::format_timestamp(nanos);
    format!("{shown}, which is more precise than the type; use a finer DateTime64")
}

/// Reads a Unix timestamp in seconds, as nanoseconds.
fn seconds(text: &str) -> Option<i128> {
    let (whole, fraction) = text.split_once('.').unwrap_or((text, ""));
    // Shorter numbers could be dates such as 20200102.
    let is_timestamp = (9..=10).contains(&whole.len()) && fraction.len() <= 9;
    let nanos = format!("{whole}{fraction:0<9}").parse::<u64>().ok();
    nanos.filter(|_| is_timestamp).map(i128::from)
}

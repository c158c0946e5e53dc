//! Writes an instant with a pattern.

use std::fmt::Write as _;

use super::{DAY_MS, DateTimePattern, OffsetStyle, Part, Zone, field_value};

impl DateTimePattern {
    /// Writes milliseconds since the epoch as the local time of a zone.
    pub fn format(&self, instant_ms: i64, zone: &Zone) -> String {
        let mut text = String::with_capacity(self.text.len() + 8);
        write_parts(&self.parts, instant_ms, zone, &mut text);
        text
    }
}

fn write_parts(parts: &[Part], instant_ms: i64, zone: &Zone, out: &mut String) {
    let offset_ms = zone.offset_ms(instant_ms);
    let local = instant_ms.saturating_add(offset_ms);
    let (days, ms) = (local.div_euclid(DAY_MS), local.rem_euclid(DAY_MS));
    let value = |field| field_value(field, days, ms);
    for part in parts {
        match part {
            Part::Literal(text) => out.push_str(text),
            Part::Number { field, min, .. } => {
                let value = value(*field);
                let is_wide =
                    *min >= 4 && value.checked_ilog10().is_some_and(|n| n as usize >= *min);
                if value < 0 {
                    out.push('-');
                } else if is_wide && !field.is_time() {
                    out.push('+');
                }
                _ = write!(out, "{:0min$}", value.abs());
            }
            Part::ShortYear(field) => _ = write!(out, "{:02}", value(*field).abs() % 100),
            Part::Fraction(digits) => out.push_str(&format!("{:03}000000", ms % 1000)[..*digits]),
            Part::Name { field, names } => out.push_str(names[value(*field) as usize - 1]),
            Part::Offset(style) => write_offset(style, offset_ms / 1000, out),
            Part::ZoneId => out.push_str(zone.id()),
            Part::ZoneName { long } => out.push_str(&zone.name(instant_ms, *long)),
            Part::Optional(parts) => write_parts(parts, instant_ms, zone, out),
        }
    }
}

fn write_offset(style: &OffsetStyle, offset: i64, out: &mut String) {
    if let (0, Some(zero)) = (offset, style.zero) {
        return out.push_str(zero);
    }
    let size = offset.abs();
    let (hours, minutes, seconds) = (size / 3600, size / 60 % 60, size % 60);
    let sign = if offset < 0 { '-' } else { '+' };
    let width = if style.pad_hours { 2 } else { 1 };
    let colon = if style.colon { ":" } else { "" };
    let has_seconds = style.seconds && seconds != 0;
    _ = write!(out, "{}{sign}{hours:0width$}", style.prefix);
    if !style.minutes_optional || minutes != 0 || has_seconds {
        _ = write!(out, "{colon}{minutes:02}");
    }
    if has_seconds {
        _ = write!(out, "{colon}{seconds:02}");
    }
}

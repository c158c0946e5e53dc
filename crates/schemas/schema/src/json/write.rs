//! JSON as Jackson writes it: without white space, non-ASCII characters unescaped, floats in Java's
//! notation.

use std::fmt::{self, Write};

use super::{Json, Value, is_plain};

impl fmt::Display for Json {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut out = String::new();
        self.write(&mut out);
        f.write_str(&out)
    }
}

impl Json {
    /// Appends the value without white space.
    pub fn write(&self, out: &mut String) {
        match &self.value {
            Value::Null => out.push_str("null"),
            Value::Bool(value) => out.push_str(if *value { "true" } else { "false" }),
            Value::Number(number) => number.write(out),
            Value::Text(text) => write_text(out, text),
            Value::Array(values) => {
                write_list(out, ['[', ']'], values.iter().map(|it| (None, it)), Json::write);
            }
            Value::Object(object) => {
                let members = object.iter().map(|(name, it)| (Some(name.as_str()), it));
                write_list(out, ['{', '}'], members, Json::write);
            }
        }
    }
}

/// Appends an array, or with names an object.
pub(super) fn write_list<'v, V: 'v>(
    out: &mut String,
    [opener, closer]: [char; 2],
    items: impl Iterator<Item = (Option<&'v str>, &'v V)>,
    write: fn(&V, &mut String),
) {
    out.push(opener);
    for (at, (name, value)) in items.enumerate() {
        if at > 0 {
            out.push(',');
        }
        if let Some(name) = name {
            write_text(out, name);
            out.push(':');
        }
        write(value, out);
    }
    out.push(closer);
}

/// Appends an integer.
#[inline]
pub fn write_i64(out: &mut String, value: i64) {
    out.push_str(value.format_into(&mut core::fmt::NumBuffer::new()));
}

/// Appends a string in quotes.
pub fn write_text(out: &mut String, text: &str) {
    out.push('"');
    if is_plain(text) {
        out.push_str(text);
        out.push('"');
        return;
    }
    let mut written = 0;
    for (at, byte) in text.bytes().enumerate() {
        let escaped = match byte {
            b'"' => "\\\"",
            b'\\' => "\\\\",
            b'\n' => "\\n",
            b'\r' => "\\r",
            b'\t' => "\\t",
            8 => "\\b",
            12 => "\\f",
            0..32 => "",
            _ => continue,
        };
        out.push_str(&text[written..at]);
        out.push_str(escaped);
        if escaped.is_empty() {
            // Writing to a string cannot fail.
            let _ = write!(out, "\\u{byte:04X}");
        }
        written = at + 1;
    }
    out.push_str(&text[written..]);
    out.push('"');
}

/// Appends a float as Java's `Double.toString` prints it; NaN and infinities are quoted.
pub fn write_f64(out: &mut String, value: f64) {
    // In this range, Java's notation is Rust's.
    if value == 0.0 || (1e-3..1e7).contains(&value.abs()) {
        _ = write!(out, "{value:?}");
        return;
    }
    let shortest = format!("{value:e}");
    // Java prints two digits at least, and chooses the best two where one would do.
    let two = format!("{value:.1e}");
    let best = if shortest.len() < two.len() && two.parse() == Ok(value) { two } else { shortest };
    write_float(out, value, &best);
}

/// Appends a float as Java's `Float.toString` prints it.
pub fn write_f32(out: &mut String, value: f32) {
    if value == 0.0 || (1e-3..1e7).contains(&value.abs()) {
        _ = write!(out, "{value:?}");
        return;
    }
    let shortest = format!("{value:e}");
    let two = format!("{value:.1e}");
    let best = if shortest.len() < two.len() && two.parse() == Ok(value) { two } else { shortest };
    write_float(out, f64::from(value), &best);
}

/// `scientific` is the number as `-1.25e-7`.
fn write_float(out: &mut String, value: f64, scientific: &str) {
    if !value.is_finite() {
        let sign = if value < 0.0 { "-" } else { "" };
        let name = if value.is_nan() { "NaN" } else { "Infinity" };
        // Writing to a string cannot fail.
        let _ = write!(out, "\"{sign}{name}\"");
        return;
    }
    let (mantissa, exponent) = scientific.split_once('e').unwrap_or((scientific, "0"));
    let exponent: i32 = exponent.parse().unwrap_or(0);
    let (sign, mantissa) =
        mantissa.strip_prefix('-').map_or(("", mantissa), |mantissa| ("-", mantissa));
    let (first, rest) = mantissa.split_once('.').unwrap_or((mantissa, ""));
    let rest = rest.trim_end_matches('0');
    let or_zero = |digits: &str| if digits.is_empty() { "0".to_owned() } else { digits.to_owned() };
    out.push_str(sign);
    let _ = match exponent {
        0..7 => {
            let places = usize::try_from(exponent).unwrap_or(0);
            let digits = format!("{rest:0<places$}");
            write!(out, "{first}{}.{}", &digits[..places], or_zero(&digits[places..]))
        }
        -3..0 => {
            let zeros = "0".repeat(usize::try_from(-exponent - 1).unwrap_or(0));
            write!(out, "0.{zeros}{first}{rest}")
        }
        _ => write!(out, "{first}.{}E{exponent}", or_zero(rest)),
    };
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn common_floats_are_written_by_the_general_rule() {
        let edges = [0.0, -0.0, 1e-3, 0.002, 0.1, 1.0, 5e6, 9_999_999.5];
        let others = (1..3_000).map(|it| f64::from(it).powf(2.7) / -997.0);
        for value in edges.into_iter().chain(others) {
            let (mut found, mut expected) = (String::new(), String::new());
            write_f64(&mut found, value);
            write_float(&mut expected, value, &format!("{value:e}"));
            write_f32(&mut found, value as f32);
            write_float(&mut expected, value, &format!("{:e}", value as f32));
            assert_eq!(found, expected);
        }
    }
}

//! An example string for `format`, `pattern` and limits on the length.

use regex_syntax::hir::{Class, Hir, HirKind};

const BYTES_MAX: usize = 1_000;

pub(super) fn example(
    format: Option<&str>,
    pattern: Option<&str>,
    length_min: usize,
    length_max: usize,
) -> String {
    let formatted = format.and_then(of_format).map(str::to_owned);
    let matching = || {
        let expression = regex_syntax::parse(pattern?).ok()?;
        let mut text = String::new();
        push(&expression, length_min, &mut text);
        Some(text)
    };
    formatted.or_else(matching).unwrap_or_else(|| {
        let length = "string".len().max(length_min).min(length_max).min(BYTES_MAX);
        "string".chars().cycle().take(length).collect()
    })
}

fn of_format(format: &str) -> Option<&'static str> {
    Some(match format {
        "date-time" => "2026-01-31T12:30:00Z",
        "date" => "2026-01-31",
        "time" => "12:30:00Z",
        "duration" => "P1D",
        "email" | "idn-email" => "user@example.com",
        "hostname" | "idn-hostname" => "example.com",
        "ipv4" => "192.0.2.1",
        "ipv6" => "2001:db8::1",
        "uri" | "uri-reference" | "uri-template" | "iri" | "iri-reference" => {
            "https://example.com/"
        }
        "uuid" => "123e4567-e89b-42d3-a456-426614174000",
        "json-pointer" => "/a",
        "relative-json-pointer" => "0/a",
        _ => return None,
    })
}

/// Appends a match. Repetitions continue until the text has `length_min` bytes.
fn push(expression: &Hir, length_min: usize, out: &mut String) {
    match expression.kind() {
        _ if out.len() > BYTES_MAX => {}
        HirKind::Empty | HirKind::Look(_) | HirKind::Class(Class::Bytes(_)) => {}
        HirKind::Literal(literal) => out.push_str(&String::from_utf8_lossy(&literal.0)),
        HirKind::Class(Class::Unicode(class)) => {
            let has =
                |it: &char| class.iter().any(|range| (range.start()..=range.end()).contains(it));
            let plain = ['a', 'A', '1', ' '].into_iter().find(has);
            out.extend(plain.or_else(|| class.iter().next().map(|range| range.start())));
        }
        HirKind::Capture(group) => push(&group.sub, length_min, out),
        HirKind::Concat(parts) => parts.iter().for_each(|part| push(part, length_min, out)),
        HirKind::Alternation(parts) => {
            parts.iter().take(1).for_each(|it| push(it, length_min, out))
        }
        HirKind::Repetition(repetition) => {
            for count in 0..repetition.max.unwrap_or(u32::MAX) {
                let length = out.len();
                if count < repetition.min || length < length_min.max(1) {
                    push(&repetition.sub, length_min, out);
                }
                if out.len() == length {
                    break;
                }
            }
        }
    }
}

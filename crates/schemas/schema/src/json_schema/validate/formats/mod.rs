//! The keyword `format`, as everit checks it for Confluent: up to draft 7, and only the formats of
//! the schema's draft. From 2019-09 it is an annotation.

mod internet;

use crate::json_schema::draft::Draft;
use crate::json_schema::pattern;
use crate::time;

/// Longer strings are not compiled as regular expressions.
const REGEX_BYTES_MAX: usize = 64 << 10;

/// Whether a string matches a format. Unknown formats always match.
pub(super) fn has_format(text: &str, format: &str, draft: Draft) -> bool {
    let (from_six, is_seven) = (draft >= Draft::Six, draft == Draft::Seven);
    match format {
        _ if draft > Draft::Seven => true,
        "date-time" => is_date_time(text),
        "email" => internet::is_email(text),
        "hostname" => internet::is_hostname(text),
        "ipv4" => text.parse::<std::net::Ipv4Addr>().is_ok(),
        "ipv6" => internet::is_ipv6(text),
        "uri" => internet::uri_has_scheme(text).is_some_and(|has_scheme| {
            has_scheme || draft == Draft::Four || (draft == Draft::Six && text.starts_with("//"))
        }),
        "uri-reference" if from_six => internet::uri_has_scheme(text).is_some(),
        "uri-template" if from_six => is_uri_template(text),
        "json-pointer" if from_six => is_json_pointer(text),
        "date" if is_seven => is_date(text),
        "time" if is_seven => is_time(text, 24 * 3600),
        "regex" if is_seven => text.len() <= REGEX_BYTES_MAX && pattern::compile(text).is_ok(),
        "relative-json-pointer" if is_seven => is_relative_json_pointer(text),
        _ => true,
    }
}

/// The year, month and day. A year has four digits, or a sign.
fn date_parts(text: &str) -> Option<(i64, i64, i64)> {
    let (year, rest) = text.split_at_checked(text.len().checked_sub(6)?)?;
    let [month, day] = time::groups(rest.strip_prefix('-')?, '-', [2; 2])?;
    let widths = match year.as_bytes().first()? {
        b'+' => 6..=10,
        b'-' => 5..=10,
        _ => 4..=4,
    };
    Some((year.parse().ok().filter(|_| widths.contains(&year.len()))?, month, day))
}

fn is_date(text: &str) -> bool {
    // The calendar repeats every 400 years.
    let days = |(year, month, day)| calendar::checked_days(i64::rem_euclid(year, 400), month, day);
    date_parts(text).and_then(days).is_some()
}

/// Every month may have 31 days here: Java's lenient parser moves them to the month's last day.
fn is_date_time(text: &str) -> bool {
    text.split_once('T').is_some_and(|(date, time)| {
        matches!(date_parts(date), Some((1.., 1..=12, 1..=31))) && is_time(time, 18 * 3600)
    })
}

/// There are no leap seconds, but there is the end of the day.
fn is_time(text: &str, offset_max: i64) -> bool {
    let Some((time, zone)) = text.find(['Z', '+', '-']).map(|at| text.split_at(at)) else {
        return false;
    };
    let is_end_of_day = time
        .strip_prefix("24")
        .is_some_and(|rest| time::read_time_of_day(&format!("00{rest}")) == Some((0, 0)));
    (is_end_of_day || time::read_time_of_day(time).is_some())
        && time::read_offset(zone).is_some_and(|offset| offset.abs() <= offset_max)
}

fn is_json_pointer(text: &str) -> bool {
    (text.is_empty() || text.starts_with('/'))
        && text.split('~').skip(1).all(|after| after.starts_with(['0', '1']))
}

fn is_relative_json_pointer(text: &str) -> bool {
    let pointer = text.trim_start_matches(|letter: char| letter.is_ascii_digit());
    let digits = text.len() - pointer.len();
    let pointer = pointer.strip_suffix('#').unwrap_or(pointer);
    (digits == 1 || (digits > 1 && !text.starts_with('0')))
        && (pointer.is_empty() || pointer.starts_with('/'))
        && !pointer.contains('#')
}

/// Only the expressions in braces are checked.
fn is_uri_template(text: &str) -> bool {
    let is_variable = |variable: &str| {
        let (name, length) = variable.split_once(':').unwrap_or((variable, "0"));
        let name = if name.len() == variable.len() { name.trim_end_matches('*') } else { name };
        !name.is_empty()
            && length.parse::<u32>().is_ok()
            && name.chars().all(|it| it.is_ascii_alphanumeric() || "_.%-".contains(it))
    };
    let mut parts = text.split('{');
    parts.next().is_some_and(|literal| !literal.contains('}'))
        && parts.all(|part| {
            part.split_once('}').is_some_and(|(expression, literal)| {
                let variables = expression.strip_prefix(['+', '#', '.', '/', ';', '?', '&']);
                let variables = variables.unwrap_or(expression).trim_end_matches(',');
                variables.split(',').all(is_variable) && !literal.contains('}')
            })
        })
}

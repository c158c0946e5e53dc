//! What a message says. Whatever is in none of the known forms stays whole, with the reason.

use crate::cef;
use crate::structured::{self, Element};
use crate::time::{self, Calendar, word};

/// The form of a message, by the names that records have for it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Kind {
    #[default]
    Unknown,
    Cef,
    Rfc3164,
    Rfc5424,
}

#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Message<'a> {
    pub(crate) kind: Kind,
    /// Eight times the facility, and the level.
    pub(crate) priority: Option<u8>,
    pub(crate) version: Option<i32>,
    /// In milliseconds since 1970.
    pub(crate) at: Option<i64>,
    pub(crate) host: Option<&'a str>,
    pub(crate) app: Option<&'a str>,
    pub(crate) tag: Option<&'a str>,
    pub(crate) process: Option<&'a str>,
    pub(crate) id: Option<&'a str>,
    pub(crate) elements: Vec<Element<'a>>,
    pub(crate) text: Option<&'a str>,
    /// Vendor, product, version, and class of the event.
    pub(crate) device: Option<[String; 4]>,
    pub(crate) name: Option<String>,
    pub(crate) severity: Option<String>,
    pub(crate) extension: Option<Vec<(String, String)>>,
    /// Why the form is unknown.
    pub(crate) reason: Option<&'static str>,
}

/// Reads a message.
pub(crate) fn read<'a>(text: &'a str, calendar: &Calendar) -> Message<'a> {
    let (priority, rest) = match priority(text) {
        Some((priority, rest)) => (Some(priority), rest),
        None => (None, text),
    };
    let known = Message { priority, ..Message::default() };
    let read = match rest.strip_prefix("1 ").filter(|_| priority.is_some()) {
        Some(rest) => structured(rest, known.clone(), calendar),
        None => free(rest, known.clone(), calendar),
    };
    read.unwrap_or_else(|reason| Message { text: Some(rest), reason: Some(reason), ..known })
}

/// Takes a priority such as `<34>`.
fn priority(text: &str) -> Option<(u8, &str)> {
    let (digits, rest) = text.strip_prefix('<')?.split_once('>')?;
    let is_number = (1..=3).contains(&digits.len()) && digits.bytes().all(|it| it.is_ascii_digit());
    let priority = digits.parse().ok().filter(|priority| is_number && *priority < 192)?;
    Some((priority, rest))
}

/// Reads what stands after the version in RFC 5424.
fn structured<'a>(
    text: &'a str,
    known: Message<'a>,
    calendar: &Calendar,
) -> Result<Message<'a>, &'static str> {
    let given = |word: &'a str| Some(word).filter(|word| !matches!(*word, "-" | ""));
    let (at, rest) = word(text);
    let at = match given(at) {
        Some(at) => Some(time::standard(at, calendar).ok_or("the time cannot be read")?),
        None => None,
    };
    let (host, rest) = word(rest);
    let (app, rest) = word(rest);
    let (process, rest) = word(rest);
    let (id, rest) = word(rest);
    let (elements, rest) = structured::take(rest).ok_or("the structured data cannot be read")?;
    let text = rest.trim_start_matches(' ');
    Ok(Message {
        kind: Kind::Rfc5424,
        version: Some(1),
        at,
        host: given(host),
        app: given(app),
        process: given(process),
        id: given(id),
        elements,
        // Before a text in UTF-8 there may be a mark.
        text: Some(text.strip_prefix('\u{feff}').unwrap_or(text)),
        ..known
    })
}

/// Reads what stands after the priority in RFC 3164, or what devices make of it.
fn free<'a>(
    text: &'a str,
    known: Message<'a>,
    calendar: &Calendar,
) -> Result<Message<'a>, &'static str> {
    if let Some(event) = event(text) {
        return cef::read(event, known);
    }
    let (at, rest) = time::leading(uncounted(text), calendar).ok_or("there is no time")?;
    let known = Message { at: Some(at), ..known };
    let (host, rest) = match rest.strip_prefix(':') {
        // Cisco's devices leave the host out.
        Some(rest) => (None, rest.trim_start()),
        None => match word(rest) {
            (host, _) if host.is_empty() || host.ends_with(':') => (None, rest),
            (host, rest) => (Some(host), rest),
        },
    };
    let known = Message { host, ..known };
    if let Some(event) = event(rest) {
        return cef::read(event, known);
    }
    let (tag, process, text) = tag(rest);
    Ok(Message { kind: Kind::Rfc3164, tag, process, text: Some(text), ..known })
}

/// Returns what stands after the name of the Common Event Format.
fn event(text: &str) -> Option<&str> {
    let event = text.strip_prefix("CEF:")?;
    event.trim_start().starts_with(|sign: char| sign.is_ascii_digit()).then_some(event)
}

/// Leaves out what Cisco's devices write before the time: a number and a colon, and a sign that says
/// that their clock may be wrong.
fn uncounted(text: &str) -> &str {
    let rest = match text.split_once(": ") {
        Some((number, rest)) if number.bytes().all(|sign| sign.is_ascii_digit()) => rest,
        _ => text,
    };
    rest.trim_start().trim_start_matches(['*', '.'])
}

/// Takes the name of a program and the number of its process, as in `su[12]: text`.
fn tag(text: &str) -> (Option<&str>, Option<&str>, &str) {
    let (first, rest) = word(text);
    let (named, rest) = match (first.strip_suffix(':'), first.find("]:")) {
        (Some(named), _) => (named, rest),
        // Some devices leave out the space after the colon.
        (None, Some(end)) => (&first[..=end], &text[end + 2..]),
        (None, None) => return (None, None, text),
    };
    match named.strip_suffix(']').and_then(|named| named.split_once('[')) {
        Some((tag, process)) if !tag.is_empty() => (Some(tag), Some(process), rest),
        _ if named.is_empty() => (None, None, text),
        _ => (Some(named), None, rest),
    }
}

#[cfg(test)]
mod tests {
    use jiff::tz::TimeZone;

    use super::*;

    /// Shows the fields that most forms have.
    fn show(text: &str) -> String {
        let now = 1_722_515_600_000; // 2024-08-01T12:33:20Z
        let read = read(text, &Calendar { zone: TimeZone::UTC, now });
        let at = read.at.and_then(|at| jiff::Timestamp::from_millisecond(at).ok());
        let fields = [
            ("pri", read.priority.map(|priority| priority.to_string())),
            ("at", at.map(|at| at.to_string())),
            ("host", read.host.map(str::to_owned)),
            ("app", read.app.map(str::to_owned)),
            ("tag", read.tag.map(str::to_owned)),
            ("pid", read.process.map(str::to_owned)),
            ("id", read.id.map(str::to_owned)),
            ("name", read.name),
            ("why", read.reason.map(str::to_owned)),
            ("text", read.text.map(str::to_owned)),
        ];
        let fields =
            fields.into_iter().filter_map(|(name, value)| Some(format!(" {name}={}", value?)));
        format!("{:?}{}", read.kind, fields.collect::<String>())
    }

    #[test]
    fn messages_of_programs_and_devices() {
        let lines = include_str!("messages.txt").lines().filter(|line| !line.starts_with('#'));
        let lines: Vec<&str> = lines.filter(|line| !line.is_empty()).collect();
        assert!(lines.len() > 30, "messages.txt is there");
        for pair in lines.chunks(2) {
            assert_eq!(show(pair[0]), pair[1], "{}", pair[0]);
        }
    }

    #[test]
    fn no_text_makes_it_panic() {
        let lines = include_str!("messages.txt").lines();
        let calendar = Calendar { zone: TimeZone::UTC, now: 0 };
        for line in lines {
            for (at, _) in line.char_indices() {
                read(&line[at..], &calendar);
                read(&line[..at], &calendar);
                let (before, after) = line.split_at(at);
                for sign in ['ä', ' ', ':', '[', ']', '=', '\\', '"', '<', '9', '|'] {
                    read(&format!("{before}{sign}{after}"), &calendar);
                }
            }
        }
    }
}

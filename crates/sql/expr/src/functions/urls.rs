//! Functions of URLs, which are taken apart as by `java.net.URI`.

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};
use sql_types::Value;

use crate::EvalError;
use crate::registry::Body::Strict;
use crate::registry::Builtin;
use crate::values::{Content, Outcome, check_bytes, excerpt, string_or_null};

const PART: &[&str] = &["(url STRING) -> STRING"];
const TEXT: &[&str] = &["(text STRING) -> STRING"];

#[rustfmt::skip]
pub(crate) const FUNCTIONS: &[Builtin] = &[
    ("url_decode_param", TEXT, "Decodes a value of a form or query string.", Strict(decode_parameter)),
    ("url_encode_param", TEXT, "Encodes a value for a form or query string.", Strict(encode_parameter)),
    ("url_extract_fragment", PART, "The part after #.", Strict(|a| Ok(decoded(Url::new(&a[0])?.fragment)))),
    ("url_extract_host", PART, "The host name.", Strict(|a| Ok(string_or_null(Url::new(&a[0])?.host)))),
    ("url_extract_parameter", &["(url STRING, name STRING) -> STRING"], "The first value of a query parameter.", Strict(parameter)),
    ("url_extract_path", PART, "The path.", Strict(|a| Ok(decoded(Url::new(&a[0])?.path)))),
    ("url_extract_port", &["(url STRING) -> INT"], "The port, if the URL has one.",
        Strict(|a| Ok(Url::new(&a[0])?.port.map(Value::Integer).unwrap_or_default()))),
    ("url_extract_protocol", PART, "The scheme.", Strict(|a| Ok(string_or_null(Url::new(&a[0])?.scheme)))),
    ("url_extract_query", PART, "The part between ? and #.", Strict(|a| Ok(decoded(Url::new(&a[0])?.query)))),
];

#[derive(Default)]
struct Url<'a> {
    scheme: Option<&'a str>,
    host: Option<&'a str>,
    port: Option<i32>,
    path: Option<&'a str>,
    query: Option<&'a str>,
    fragment: Option<&'a str>,
}

impl<'a> Url<'a> {
    fn new(text: &'a Value) -> Result<Self, EvalError> {
        let text = text.text();
        Url::parse(text)
            .ok_or_else(|| EvalError::new(format!("{} is not a valid URL", excerpt(text))))
    }

    fn parse(text: &'a str) -> Option<Self> {
        let is_illegal = |c: char| c.is_control() || c.is_whitespace() || "\"<>\\^`{|}".contains(c);
        if text.contains(is_illegal) || !has_valid_escapes(text) || text.matches('#').count() > 1 {
            return None;
        }
        let cut =
            |text: &'a str, at| text.split_once(at).map_or((text, None), |(a, b)| (a, Some(b)));
        let (mut rest, fragment) = cut(text, '#');
        let mut url = Url { fragment, ..Url::default() };
        if let Some((scheme, after)) =
            rest.split_once(':').filter(|(start, _)| !start.contains(['/', '?']))
        {
            let is_scheme = scheme.starts_with(|c: char| c.is_ascii_alphabetic())
                && scheme.chars().all(|c| c.is_ascii_alphanumeric() || "+-.".contains(c));
            (url.scheme, rest) = (Some(is_scheme.then_some(scheme)?), after);
            if !rest.starts_with('/') {
                // Like mailto:, it has no further parts.
                return (!rest.is_empty()).then_some(url);
            }
        }
        (rest, url.query) = cut(rest, '?');
        if let Some(after) = rest.strip_prefix("//") {
            let (authority, path) = after.split_at(after.find('/').unwrap_or(after.len()));
            (url.host, url.port) =
                server(authority).map_or((None, None), |(host, port)| (Some(host), port));
            rest = path;
        }
        Some(Url { path: Some(rest), ..url })
    }
}

/// Returns the host and port of `[user@]host[:port]`.
fn server(authority: &str) -> Option<(&str, Option<i32>)> {
    let address = authority.split_once('@').map_or(authority, |(_, address)| address);
    let with_port = address.rsplit_once(':').filter(|(_, port)| !port.contains(']'));
    let (host, port) = with_port.unwrap_or((address, ""));
    let is_name = host.chars().all(|c| c.is_ascii_alphanumeric() || c == '.' || c == '-');
    let is_ipv6 = host.starts_with('[') && host.ends_with(']');
    let is_valid =
        !host.is_empty() && (is_name || is_ipv6) && port.bytes().all(|b| b.is_ascii_digit());
    is_valid.then(|| (host, port.parse().ok()))
}

fn has_valid_escapes(text: &str) -> bool {
    let is_escape = |rest: &str| rest.bytes().take(2).filter(u8::is_ascii_hexdigit).count() == 2;
    text.split('%').skip(1).all(is_escape)
}

fn decoded(part: Option<&str>) -> Value {
    string_or_null(part.map(|part| percent_decode_str(part).decode_utf8_lossy()).as_deref())
}

fn parameter(arguments: &[Value]) -> Outcome {
    let query = Url::new(&arguments[0])?.query.unwrap_or_default();
    let mut pairs = query
        .split('&')
        .map(|pair| pair.split_once('=').map_or((pair, None), |(n, v)| (n, Some(v))));
    Ok(decoded(
        pairs.find(|(name, _)| decoded(Some(name)) == arguments[1]).and_then(|(_, value)| value),
    ))
}

fn decode_parameter(arguments: &[Value]) -> Outcome {
    let text = arguments[0].text();
    if !has_valid_escapes(text) {
        return Err(EvalError::new(format!("{} has an invalid % escape", excerpt(text))));
    }
    Ok(decoded(Some(&text.replace('+', " "))))
}

fn encode_parameter(arguments: &[Value]) -> Outcome {
    const ESCAPED: &AsciiSet =
        &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.').remove(b'*').remove(b' ');
    check_bytes(arguments[0].text().len())?;
    Ok(Value::string(
        utf8_percent_encode(arguments[0].text(), ESCAPED).to_string().replace(' ', "+"),
    ))
}

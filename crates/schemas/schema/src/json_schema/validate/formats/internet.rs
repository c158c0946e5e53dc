//! Email addresses, host names and IP addresses as Apache Commons Validator accepts them, and URIs as
//! `java.net.URI` does. Top-level domains are not looked up in a list.

use std::net::{Ipv4Addr, Ipv6Addr};

fn is_label(label: &str) -> bool {
    (1..=63).contains(&label.chars().count())
        && label.chars().all(|letter| letter.is_alphanumeric() || letter == '-')
        && !label.starts_with('-')
        && !label.ends_with('-')
}

fn is_domain(text: &str) -> bool {
    let text = text.strip_suffix('.').unwrap_or(text);
    let top = text.rsplit('.').next().unwrap_or_default();
    let is_top = top.len() > 1 && (top.chars().all(char::is_alphabetic) || top.starts_with("xn--"));
    text.len() <= 253 && is_top && text.split('.').all(is_label)
}

pub(super) fn is_hostname(text: &str) -> bool {
    // Internationalized names may have these dots.
    let text = text.replace(['\u{3002}', '\u{FF0E}', '\u{FF61}'], ".");
    is_label(&text) || (text.contains('.') && is_domain(&text))
}

/// An address may have a zone and a prefix length.
pub(super) fn is_ipv6(text: &str) -> bool {
    let (text, bits) = text.split_once('/').unwrap_or((text, "0"));
    let (address, zone) = text.split_once('%').unwrap_or((text, "0"));
    address.parse::<Ipv6Addr>().is_ok()
        && !zone.is_empty()
        && !zone.contains(|letter: char| letter == '%' || letter.is_whitespace())
        && !bits.starts_with('+')
        && bits.parse::<u8>().is_ok_and(|bits| bits <= 128)
}

pub(super) fn is_email(text: &str) -> bool {
    let Some((user, domain)) = text.rsplit_once('@') else { return false };
    let is_domain = match domain.strip_prefix('[').and_then(|it| it.strip_suffix(']')) {
        Some(address) => address.parse::<Ipv4Addr>().is_ok() || is_ipv6(address),
        None => !domain.ends_with('.') && domain != "localhost" && is_domain(domain),
    };
    is_domain && user.chars().count() <= 64 && is_user(user)
}

/// Words between dots, each an atom or a quoted string.
fn is_user(user: &str) -> bool {
    let (mut letters, mut is_word_start) = (user.chars().peekable(), true);
    while let Some(letter) = letters.next() {
        match letter {
            '.' if is_word_start => return false,
            '\\' if letters.next().is_none() => return false,
            '\\' | '.' => {}
            '"' if is_word_start => {
                loop {
                    match letters.next() {
                        None => return false,
                        Some('"') => break,
                        Some('\\') => drop(letters.next_if_eq(&'"')),
                        Some(_) => {}
                    }
                }
                if letters.peek().is_some_and(|next| *next != '.') {
                    return false;
                }
            }
            _ if letter.is_ascii_control() || " ()<>@,;:\"[]".contains(letter) => return false,
            _ => {}
        }
        is_word_start = letter == '.';
    }
    !is_word_start
}

/// Whether a text has only unreserved characters, escapes, the delimiters of a path, and `others`.
fn has_uri_characters(text: &str, others: &str) -> bool {
    let is_allowed = |letter: char| {
        if letter.is_ascii() {
            letter.is_ascii_alphanumeric()
                || "_-!.~'()*,;:$&+=/@%".contains(letter)
                || others.contains(letter)
        } else {
            !letter.is_control() && !letter.is_whitespace()
        }
    };
    let is_escape = |after: &str| after.bytes().take(2).filter(u8::is_ascii_hexdigit).count() == 2;
    text.chars().all(is_allowed) && text.split('%').skip(1).all(is_escape)
}

fn is_authority(text: &str) -> bool {
    let Some((user, rest)) = text.split_once('[') else { return has_uri_characters(text, "") };
    let Some((address, port)) = rest.split_once(']') else { return false };
    let is_port = |port: &str| port.bytes().all(|byte| byte.is_ascii_digit());
    (user.is_empty() || (user.ends_with('@') && has_uri_characters(user, "")))
        && !address.contains('/')
        && is_ipv6(address)
        && (port.is_empty() || port.strip_prefix(':').is_some_and(is_port))
}

/// Whether a URI reference has a scheme; `None` if it is invalid.
pub(super) fn uri_has_scheme(text: &str) -> Option<bool> {
    let (uri, fragment) = text.split_once('#').unwrap_or((text, ""));
    let scheme = uri.split(['/', '?']).next().and_then(|start| Some(start.split_once(':')?.0));
    let mut rest = uri;
    if let Some(scheme) = scheme {
        rest = &uri[scheme.len() + 1..];
        let is_scheme = scheme.starts_with(|letter: char| letter.is_ascii_alphabetic())
            && scheme
                .chars()
                .all(|letter| letter.is_ascii_alphanumeric() || "+-.".contains(letter));
        if !is_scheme || rest.is_empty() {
            return None;
        }
    }
    let is_valid = if scheme.is_some() && !rest.starts_with('/') {
        has_uri_characters(rest, "?[]")
    } else {
        let (path, query) = rest.split_once('?').unwrap_or((rest, ""));
        let (authority, path) = match path.strip_prefix("//") {
            Some(after) => after.split_at(after.find('/').unwrap_or(after.len())),
            None => ("", path),
        };
        (rest != "//" || uri != text)
            && is_authority(authority)
            && has_uri_characters(path, "")
            && has_uri_characters(query, "?[]")
    };
    (is_valid && has_uri_characters(fragment, "?[]")).then_some(scheme.is_some())
}

//! The first message of a client.

use std::collections::BTreeMap;

/// Separates the parts of the message.
const SEPARATOR: char = '\u{1}';

/// What the first message of a client says. `Debug` would print the token, so there is none.
pub(crate) struct ClientFirst<'a> {
    /// Whom the client asks to be; empty if it does not say.
    pub(crate) asked_for: &'a str,
    pub(crate) token: &'a str,
}

impl<'a> ClientFirst<'a> {
    /// Reads a message; `None` if it is invalid.
    pub(crate) fn parse(message: &'a [u8]) -> Option<Self> {
        let message = std::str::from_utf8(message).ok()?;
        let (asked_for, rest) = message.strip_prefix("n,")?.split_once(',')?;
        let asked_for = match asked_for {
            "" => "",
            name => name.strip_prefix("a=").filter(|name| !name.is_empty())?,
        };
        let pairs = rest.strip_prefix(SEPARATOR)?.strip_suffix(SEPARATOR)?;
        let pairs = pairs.strip_suffix(SEPARATOR)?;
        let mut token = None;
        for pair in pairs.split(SEPARATOR) {
            let (key, value) = pair.split_once('=')?;
            is_pair(key, value).then_some(())?;
            if key == "auth" {
                token = Some(bearer(value)?);
            }
        }
        Some(Self { asked_for, token: token? })
    }
}

/// Whether both parts of a pair have only letters that are allowed there.
fn is_pair(key: &str, value: &str) -> bool {
    let is_value = |byte: u8| byte.is_ascii_graphic() || b" \t\r\n".contains(&byte);
    !key.is_empty()
        && key.bytes().all(|byte| byte.is_ascii_alphabetic())
        && !value.is_empty()
        && value.bytes().all(is_value)
}

/// Takes the token out of `Bearer TOKEN`.
fn bearer(value: &str) -> Option<&str> {
    let (scheme, token) = value.split_once(' ')?;
    let token = token.trim_start_matches(' ');
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"-_~+/.".contains(&byte);
    let text = token.trim_end_matches('=');
    let is_token = !text.is_empty() && text.bytes().all(is_allowed);
    (scheme.eq_ignore_ascii_case("bearer") && is_token).then_some(token)
}

/// Writes the first message of a client.
pub(crate) fn first_message(token: &str, extensions: &BTreeMap<String, String>) -> Vec<u8> {
    let mut message = format!("n,,{SEPARATOR}auth=Bearer {token}");
    for (key, value) in extensions {
        message.extend([SEPARATOR]);
        message.push_str(&format!("{key}={value}"));
    }
    message.extend([SEPARATOR, SEPARATOR]);
    message.into_bytes()
}

/// Whether a client may send this pair beside its token.
pub fn is_extension(key: &str, value: &str) -> bool {
    key != "auth" && is_pair(key, value)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_a_client_writes_is_read() {
        let extensions = BTreeMap::from([("lkc".to_owned(), "a b".to_owned())]);
        let message = first_message("a.b.c", &extensions);
        assert_eq!(message, b"n,,\x01auth=Bearer a.b.c\x01lkc=a b\x01\x01");
        let first = ClientFirst::parse(&message).expect("a message");
        assert_eq!((first.asked_for, first.token), ("", "a.b.c"));
        let first = ClientFirst::parse(b"n,a=ada,\x01auth=bearer  x==\x01\x01").expect("a message");
        assert_eq!((first.asked_for, first.token), ("ada", "x=="));
    }

    #[test]
    fn what_is_no_first_message_is_refused() {
        for message in [
            "",
            "n,,",
            "n,,\u{1}\u{1}",
            "y,,\u{1}auth=Bearer x\u{1}\u{1}",
            "n,,\u{1}auth=Bearer x\u{1}",
            "n,,\u{1}auth=Basic x\u{1}\u{1}",
            "n,,\u{1}auth=Bearer x\"\u{1}\u{1}",
            "n,a=,\u{1}auth=Bearer x\u{1}\u{1}",
            "n,,\u{1}a1=b\u{1}auth=Bearer x\u{1}\u{1}",
            "n,,\u{1}other=x\u{1}\u{1}",
        ] {
            assert!(ClientFirst::parse(message.as_bytes()).is_none(), "{message:?}");
        }
        assert!(is_extension("lkc", "a") && !is_extension("auth", "a") && !is_extension("a", ""));
    }
}

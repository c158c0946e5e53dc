//! The URLs and secrets of push subscriptions, and the list of allowed targets.
//!
//! A URL is parsed once, here, and requests are built from its parts. So the URL that is compared
//! with the list cannot differ from the one that is used.

use std::fmt;
use std::net::Ipv6Addr;

use crate::error::Error;
use crate::value::Value;

/// The prefix of a signing secret in the Standard Webhooks specification.
pub const PUSH_SECRET_PREFIX: &str = "whsec_";
const URL_BYTES_MAX: usize = 2048;
const AUTHORIZATION_BYTES_MAX: usize = 8192;
const SECRETS_MAX: usize = 4;
/// Servers differ in whether they decode these before they resolve `..`.
const AMBIGUOUS: [&str; 6] = ["%2e", "%2f", "%5c", "%25", "%00", ";"];

/// An `http` or `https` URL whose path every server resolves in the same way.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PushUrl {
    pub is_tls: bool,
    /// In lower case, and without the brackets of an IPv6 address.
    pub host: String,
    pub port: u16,
    /// The path with the query.
    pub target: String,
}

impl PushUrl {
    /// Parses the URL of a target.
    ///
    /// # Errors
    /// The reason, which does not repeat the URL.
    pub fn parse(url: &str) -> Result<Self, &'static str> {
        if url.len() > URL_BYTES_MAX {
            return Err("the URL is longer than 2048 bytes");
        }
        if !url.bytes().all(|byte| byte.is_ascii_graphic() && !b"\\#\"<>`^{|}".contains(&byte)) {
            return Err("the URL has a fragment, or a character that must be percent-encoded");
        }
        let (is_tls, rest) = match url.split_once("://") {
            Some(("https", rest)) => (true, rest),
            Some(("http", rest)) => (false, rest),
            _ => return Err("the URL must start with https:// or http://"),
        };
        let (authority, target) = rest.split_at(rest.find(['/', '?']).unwrap_or(rest.len()));
        let (host, port) = split_authority(authority, if is_tls { 443 } else { 80 })?;
        let target = format!("/{}", target.strip_prefix('/').unwrap_or(target));
        let url = PushUrl { is_tls, host, port, target };
        let path = url.path().to_ascii_lowercase();
        if path.split('/').any(|segment| matches!(segment, "." | ".."))
            || AMBIGUOUS.iter().any(|text| path.contains(text))
        {
            return Err("the path must not have a . or .. segment, ;, %2e, %2f, %5c, %25 or %00");
        }
        Ok(url)
    }

    /// Splits `push.authorization` into its URL and the header's value. The URL is part of the secret,
    /// so only somebody who knows the value can have it sent elsewhere.
    pub fn split_authorization(setting: &str) -> Option<(Self, &str)> {
        let (url, value) = setting.trim().split_once(' ')?;
        let is_valid = value.len() <= AUTHORIZATION_BYTES_MAX
            && value.bytes().all(|byte| matches!(byte, b' '..=b'~'));
        Self::parse(url).ok().zip(is_valid.then(|| value.trim()))
    }

    /// Whether an item of `push.allowed.urls` covers this URL.
    pub fn is_allowed(&self, allowed: &[String]) -> bool {
        allowed.iter().filter_map(|item| parse_allowed(item).ok()).any(|(is_wildcard, prefix)| {
            let is_host = match self.host.strip_suffix(&prefix.host) {
                Some(start) if is_wildcard => start.ends_with('.'),
                start => start == Some(""),
            };
            let below = self.path().strip_prefix(prefix.path().trim_end_matches('/'));
            is_host
                && (self.is_tls, self.port) == (prefix.is_tls, prefix.port)
                && below.is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
        })
    }

    fn path(&self) -> &str {
        self.target.split_once('?').map_or(&self.target, |(path, _)| path)
    }
}

/// The URL without its query, which often holds a token.
impl fmt::Display for PushUrl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(if self.is_tls { "https://" } else { "http://" })?;
        if self.host.contains(':') {
            write!(f, "[{}]", self.host)?
        } else {
            f.write_str(&self.host)?
        }
        if self.port != if self.is_tls { 443 } else { 80 } {
            write!(f, ":{}", self.port)?;
        }
        f.write_str(self.path())
    }
}

fn split_authority(authority: &str, default_port: u16) -> Result<(String, u16), &'static str> {
    if authority.contains('@') {
        return Err("the URL must not have a user name or password");
    }
    let (host, port) = match authority.rsplit_once(':') {
        Some((host, port)) if !authority.ends_with(']') => {
            let number = port.parse().ok().filter(|number| *number > 0 && !port.starts_with('+'));
            (host, number.ok_or("the port is not valid")?)
        }
        _ => (authority, default_port),
    };
    let is_label = |label: &str| {
        let is_valid = |byte: u8| byte.is_ascii_alphanumeric() || b"-_".contains(&byte);
        !label.is_empty() && label.bytes().all(is_valid)
    };
    let host = match host.strip_prefix('[').and_then(|host| host.strip_suffix(']')) {
        Some(address) => address.parse::<Ipv6Addr>().ok().map(|address| address.to_string()),
        None => host.split('.').all(is_label).then(|| host.to_ascii_lowercase()),
    };
    Ok((host.ok_or("the host is not valid")?, port))
}

/// Returns whether the host starts with `*.`, and the URL without that.
fn parse_allowed(item: &str) -> Result<(bool, PushUrl), &'static str> {
    let is_wildcard = item.split_once("://").is_some_and(|(_, rest)| rest.starts_with("*."));
    let url = PushUrl::parse(&item.replacen("*.", "", usize::from(is_wildcard)))?;
    if url.target.contains(['?', '*']) {
        return Err("an item is a prefix: its path must not have a query or *");
    }
    let last_label = url.host.rsplit('.').next().unwrap_or_default();
    let is_address = url.host.contains(':') || last_label.starts_with(|c: char| c.is_ascii_digit());
    if is_wildcard && is_address {
        return Err("*. must be followed by a domain name");
    }
    Ok((is_wildcard, url))
}

pub(crate) fn check_url(name: &str, value: Option<&Value>) -> Result<(), Error> {
    match value {
        Some(Value::String(url)) if !url.is_empty() => {
            PushUrl::parse(url).map(drop).map_err(|reason| Error::invalid(name, url, reason))
        }
        _ => Ok(()),
    }
}

pub(crate) fn check_allowed(name: &str, value: Option<&Value>) -> Result<(), Error> {
    let Some(Value::List(items)) = value else { return Ok(()) };
    items.iter().try_for_each(|item| {
        parse_allowed(item).map(drop).map_err(|reason| Error::invalid(name, item, reason))
    })
}

pub(crate) fn check_authorization(name: &str, value: Option<&Value>) -> Result<(), Error> {
    let Some(Value::Password(setting)) = value else { return Ok(()) };
    let reason = "expected the push URL, a space, and up to 8192 printable ASCII characters";
    let parts = PushUrl::split_authorization(setting.reveal());
    parts.map(drop).ok_or_else(|| Error::invalid(name, "[hidden]", reason))
}

pub(crate) fn check_secrets(name: &str, value: Option<&Value>) -> Result<(), Error> {
    let Some(Value::Password(secrets)) = value else { return Ok(()) };
    let is_valid = |secret: &str| {
        let base64 = secret.strip_prefix(PUSH_SECRET_PREFIX).unwrap_or_default();
        let digits = base64.trim_end_matches('=');
        base64.len() == digits.len().next_multiple_of(4)
            && digits.len() % 4 != 1
            && (24..=64).contains(&(digits.len() * 3 / 4))
            && digits.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"+/".contains(&byte))
    };
    let secrets: Vec<&str> = secrets.reveal().split_whitespace().collect();
    if (1..=SECRETS_MAX).contains(&secrets.len()) && secrets.into_iter().all(is_valid) {
        return Ok(());
    }
    let reason = "expected one to four secrets, each whsec_ followed by 24 to 64 bytes in Base64";
    Err(Error::invalid(name, "[hidden]", reason))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn is_allowed(item: &str, url: &str) -> bool {
        PushUrl::parse(url).is_ok_and(|url| url.is_allowed(&[item.to_owned()]))
    }

    #[test]
    fn an_item_covers_the_paths_below_it_on_its_own_host_and_port() {
        let item = "https://app.example/hooks/";
        for url in ["https://APP.example:443/hooks", "https://app.example/hooks/a?b=../c"] {
            assert!(is_allowed(item, url), "{url}");
        }
        for url in [
            "http://app.example/hooks/a",
            "https://app.example:8443/hooks/a",
            "https://app.example/hooks2",
            "https://app.example/?/hooks/",
            "https://app.example.other.example/hooks/a",
            "https://myapp.example/hooks/a",
            "https://sub.app.example/hooks/a",
            "https://app.example@other.example/hooks/a",
            "https://app.example\\@other.example/hooks/a",
            "https://app.example/hooks/../admin",
            "https://app.example/hooks/%2E%2e/admin",
            "https://app.example/hooks/..%2fadmin",
            "https://app.example/hooks/..;/admin",
            "https://app.example/hooks/a HTTP/1.1\r\nHost: other",
        ] {
            assert!(!is_allowed(item, url), "{url}");
        }
        assert!(is_allowed("http://[::1]:81", "http://[0::1]:81?a"));
        assert!(!PushUrl::parse("http://a").unwrap().is_allowed(&[]));
    }

    #[test]
    fn a_wildcard_covers_only_subdomains() {
        assert!(is_allowed("https://*.svc.example", "https://a.b.svc.example/x"));
        for url in ["https://svc.example", "https://asvc.example", "https://*.svc.example"] {
            assert!(!is_allowed("https://*.svc.example", url), "{url}");
        }
        for item in ["*", "https://*", "http://*.0.0.1", "https://a/*", "https://a/?b", "a.b"] {
            assert!(parse_allowed(item).is_err(), "{item}");
        }
    }

    #[test]
    fn a_secret_has_its_prefix_and_length_and_is_never_shown() {
        let row = crate::table::rows(crate::table::GROUP).find(|row| row.name == "push.secret");
        let parse = |text: &str| row.unwrap().parse(text);
        let secret = format!("whsec_{}=", "Q".repeat(43));
        assert!(parse(&secret).is_ok() && parse(&format!("{secret} {secret}")).is_ok());
        for text in ["", "whsec_QQQQ", &secret[1..], &secret[..49], &secret.replace('=', "!")] {
            assert!(!parse(text).unwrap_err().to_string().contains("QQ"), "{text}");
        }
    }
}

//! Addresses as people write them: `https://user:password@host:port/path?a=b`.

use std::borrow::Cow;

/// A URL in its parts. User, password and query values are decoded, the path is not.
#[derive(Clone, PartialEq, Eq)]
pub struct Url {
    pub scheme: String,
    pub user: Option<String>,
    pub password: Option<String>,
    /// Without the brackets of an IPv6 address. Several hosts stay as they are.
    pub host: String,
    pub port: Option<u16>,
    /// Begins with a slash, or is empty.
    pub path: String,
    pub query: Vec<(String, String)>,
}

/// Leaves out what may be secret.
impl std::fmt::Debug for Url {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}://{}{}", self.scheme, self.host, self.path)
    }
}

/// What is wrong with a URL. It never repeats the text, which may contain a password.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum UrlError {
    #[error("has no scheme, such as http://")]
    Scheme,
    #[error("has no host")]
    Host,
    #[error("has an invalid port; use a number from 1 to 65535")]
    Port,
    #[error(
        "has invalid percent-encoding: % must be followed by two hexadecimal digits, and the \
         result must be UTF-8"
    )]
    Encoding,
}

impl Url {
    /// Reads a URL.
    ///
    /// # Errors
    /// It is none.
    pub fn read(text: &str) -> Result<Self, UrlError> {
        let (scheme, rest) = text.trim().split_once("://").ok_or(UrlError::Scheme)?;
        let end = rest.find(['/', '?']).unwrap_or(rest.len());
        let (authority, rest) = rest.split_at(end);
        let (path, query) = rest.split_once('?').unwrap_or((rest, ""));
        let (login, place) = match authority.rsplit_once('@') {
            Some((login, place)) => (Some(login), place),
            None => (None, authority),
        };
        let (user, password) = match login.map(|login| login.split_once(':').ok_or(login)) {
            Some(Ok((user, password))) => (Some(decode(user)?), Some(decode(password)?)),
            Some(Err(user)) => (Some(decode(user)?), None),
            None => (None, None),
        };
        let (host, port) = host_and_port(place)?;
        let pairs = query.split('&').filter(|pair| !pair.is_empty()).map(|pair| {
            let (name, value) = pair.split_once('=').unwrap_or((pair, ""));
            Ok((decode(name)?, decode(value)?))
        });
        Ok(Url {
            scheme: scheme.to_ascii_lowercase(),
            user,
            password,
            host: host.to_owned(),
            port,
            path: path.to_owned(),
            query: pairs.collect::<Result<_, _>>()?,
        })
    }

    /// Returns the first value of a name in the query.
    pub fn parameter(&self, name: &str) -> Option<&str> {
        let found = self.query.iter().find(|(known, _)| known.eq_ignore_ascii_case(name));
        found.map(|(_, value)| value.as_str())
    }

    /// Returns whether the scheme asks for TLS.
    pub fn is_secure(&self) -> bool {
        self.scheme == "https"
    }
}

fn host_and_port(place: &str) -> Result<(&str, Option<u16>), UrlError> {
    let (host, port) = match place.strip_prefix('[') {
        Some(rest) => {
            let (host, after) = rest.split_once(']').ok_or(UrlError::Host)?;
            (host, after.strip_prefix(':'))
        }
        None if place.contains(',') => (place, None),
        None => match place.split_once(':') {
            Some((host, port)) => (host, Some(port)),
            None => (place, None),
        },
    };
    if host.is_empty() {
        return Err(UrlError::Host);
    }
    let read = |text: &str| text.parse().ok().filter(|port| *port > 0).ok_or(UrlError::Port);
    Ok((host, port.map(read).transpose()?))
}

fn decode(text: &str) -> Result<String, UrlError> {
    web::url::decode(text).map(Cow::into_owned).ok_or(UrlError::Encoding)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parts_are_found_and_decoded() {
        let url = Url::read("HTTPS://me:p%40ss:w@[::1]:8443/a%20b/c?x=1%262&y").expect("a URL");
        assert_eq!(
            (url.scheme.as_str(), url.host.as_str(), url.port),
            ("https", "::1", Some(8443))
        );
        assert_eq!((url.user.as_deref(), url.password.as_deref()), (Some("me"), Some("p@ss:w")));
        assert_eq!((url.path.as_str(), url.parameter("X")), ("/a%20b/c", Some("1&2")));
        assert_eq!(format!("{url:?}"), "https://::1/a%20b/c");
    }

    #[test]
    fn what_is_no_url_says_why() {
        for (text, error) in [
            ("localhost:80", UrlError::Scheme),
            ("http://", UrlError::Host),
            ("http://:80/", UrlError::Host),
            ("http://a:0", UrlError::Port),
            ("http://a:99999", UrlError::Port),
            ("http://%zz@a", UrlError::Encoding),
            ("http://a?x=%ff", UrlError::Encoding),
        ] {
            assert_eq!(Url::read(text), Err(error), "{text}");
        }
    }

    #[test]
    fn what_is_encoded_is_decoded() {
        use web::url::encode_but as encode;
        let text = "a/b +ü%";
        assert_eq!(encode(text, b"/"), "a/b%20%2B%C3%BC%25");
        assert_eq!(decode(&encode(text, b"")).as_deref(), Ok(text));
    }
}

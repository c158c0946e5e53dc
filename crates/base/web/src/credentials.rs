//! Names and passwords in requests: HTTP's `Basic`.

use std::fmt;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use hyper::header::{self, HeaderValue};

use crate::request::Request;
use crate::response::Response;

/// Who asks. `Debug` does not print the password.
#[derive(Clone, PartialEq, Eq)]
pub struct Credentials {
    pub name: String,
    pub password: String,
}

impl fmt::Debug for Credentials {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Credentials").field(&self.name).finish()
    }
}

impl Credentials {
    /// Reads `name:password`.
    pub fn parse(text: &str) -> Option<Self> {
        let (name, password) = text.split_once(':')?;
        Some(Self { name: name.to_owned(), password: password.to_owned() })
    }

    /// Reads the value of an `Authorization` header.
    fn read(value: &str) -> Option<Self> {
        let (scheme, text) = value.trim().split_once(' ')?;
        let text = scheme.eq_ignore_ascii_case("basic").then(|| STANDARD.decode(text.trim()))?;
        Self::parse(&String::from_utf8(text.ok()?).ok()?)
    }

    /// The value of an `Authorization` header.
    pub fn header(&self) -> HeaderValue {
        let text = STANDARD.encode(format!("{}:{}", self.name, self.password));
        let value = HeaderValue::try_from(format!("Basic {text}"));
        // Base64 has only letters that a header may have.
        let mut value = value.unwrap_or_else(|_| HeaderValue::from_static(""));
        value.set_sensitive(true);
        value
    }
}

impl Request {
    /// Who asks, if the request says so in the way of `Basic`.
    pub fn credentials(&self) -> Option<Credentials> {
        Credentials::read(self.header("authorization")?)
    }
}

impl Response {
    /// Asks for a name and a password.
    pub fn unauthorized(realm: &str) -> Self {
        let mut response = Self::error(401, "Unauthorized");
        let realm: String =
            realm.chars().filter(|sign| !sign.is_control() && !"\"\\".contains(*sign)).collect();
        if let Ok(value) = HeaderValue::try_from(format!("Basic realm=\"{realm}\"")) {
            response.headers.insert(header::WWW_AUTHENTICATE, value);
        }
        response
    }

    /// Adds to a 401 response that a bearer token would do.
    #[must_use]
    pub fn or_bearer(mut self) -> Self {
        self.headers.append(header::WWW_AUTHENTICATE, HeaderValue::from_static("Bearer"));
        self
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_and_passwords_are_those_of_the_header() {
        let alice = Credentials::parse("alice:of:alice").unwrap();
        assert_eq!((&*alice.name, &*alice.password), ("alice", "of:alice"));
        let header = alice.header();
        assert_eq!(header, "Basic YWxpY2U6b2Y6YWxpY2U=");
        assert_eq!(Credentials::read(header.to_str().unwrap()), Some(alice.clone()));
        assert_eq!(format!("{alice:?} {header:?}"), "Credentials(\"alice\") Sensitive");
        for other in ["", "Basic", "Basic YWxpY2U=", "Basic !", "Bearer YWxpY2U6b2Y=", "Basic /w=="]
        {
            assert_eq!(Credentials::read(other), None, "{other}");
        }
    }
}

//! The cookies of a session, and of sign-ins that have begun.

use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use web::header::{self, HeaderValue};
use web::{Request, Response};

use super::{ATTEMPT_MAX, Attempt};

const SESSION: &str = "ottla_session";
/// Followed by the `state`, so that several tabs can sign in at once.
const ATTEMPT: &str = "ottla_sign_in_";
/// Beyond this number, a browser's older attempts are removed, or its headers would grow too large.
const ATTEMPTS_MAX: usize = 4;

pub(super) struct Cookies {
    /// Whether browsers reach the console by `https`.
    is_secure: bool,
    /// The start of every name.
    prefix: String,
}

impl Cookies {
    pub(super) fn new(is_secure: bool, base: &str) -> Self {
        // Browsers let no other host set a cookie with `__Host-`. That requires `Path=/`, so consoles
        // below different paths of one host need different names.
        let host = if is_secure { "__Host-" } else { "" };
        Self { is_secure, prefix: format!("{host}{}", hex::encode(base)) }
    }

    /// The names without the prefix, and the values.
    fn all<'a>(&self, request: &'a Request) -> impl Iterator<Item = (&'a str, &'a str)> + use<'a> {
        let (prefix, headers) = (self.prefix.clone(), request.headers.get_all(header::COOKIE));
        // Another application's cookie in the same header need not be ASCII.
        let pairs =
            headers.into_iter().flat_map(|value| value.as_bytes().split(|byte| *byte == b';'));
        pairs.filter_map(move |pair| {
            str::from_utf8(pair).ok()?.trim().strip_prefix(prefix.as_str())?.split_once('=')
        })
    }

    fn set(&self, response: &mut Response, name: &str, value: &str, age: Duration) {
        let (prefix, age) = (&self.prefix, age.as_secs());
        let secure = if self.is_secure { "; Secure" } else { "" };
        let cookie = format!(
            "{prefix}{name}={value}; Path=/; Max-Age={age}; HttpOnly; SameSite=Lax{secure}"
        );
        if let Ok(cookie) = HeaderValue::try_from(cookie) {
            response.headers.append(header::SET_COOKIE, cookie);
        }
    }

    pub(super) fn session<'a>(&self, request: &'a Request) -> Option<&'a str> {
        self.all(request).find(|(name, _)| *name == SESSION).map(|(_, id)| id)
    }

    pub(super) fn set_session(&self, response: &mut Response, id: &str, age: Duration) {
        self.set(response, SESSION, id, age);
    }

    pub(super) fn attempt(&self, request: &Request, state: &str) -> Option<Attempt> {
        let (_, value) =
            self.all(request).find(|(name, _)| name.strip_prefix(ATTEMPT) == Some(state))?;
        let [nonce, verifier, address] = value.split('.').collect::<Vec<_>>()[..] else {
            return None;
        };
        let address = String::from_utf8(URL_SAFE_NO_PAD.decode(address).ok()?).ok()?;
        let (nonce, verifier) = (nonce.to_owned(), verifier.to_owned());
        address.starts_with('/').then_some(Attempt { nonce, verifier, address })
    }

    /// Stores an attempt, or removes it.
    pub(super) fn set_attempt(
        &self,
        response: &mut Response,
        request: &Request,
        state: &str,
        attempt: Option<&Attempt>,
    ) {
        let name = format!("{ATTEMPT}{state}");
        let Some(Attempt { nonce, verifier, address }) = attempt else {
            return self.set(response, &name, "", Duration::ZERO);
        };
        // Browsers send the oldest first.
        let earlier: Vec<_> =
            self.all(request).filter(|(name, _)| name.starts_with(ATTEMPT)).collect();
        for (name, _) in earlier.iter().rev().skip(ATTEMPTS_MAX - 1) {
            self.set(response, name, "", Duration::ZERO);
        }
        let value = format!("{nonce}.{verifier}.{}", URL_SAFE_NO_PAD.encode(address));
        self.set(response, &name, &value, ATTEMPT_MAX);
    }
}

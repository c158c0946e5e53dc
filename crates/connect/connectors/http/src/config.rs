//! What a task does, whichever family of settings says so.

use std::ops::RangeInclusive;
use std::time::Duration;

use connector::{Setting, SettingError};
use connector_io::{Auth, Authenticator, Http, Method, Proxy, RetryPolicy, TlsSettings};
use env::Env;

use crate::template::UrlTemplate;

pub(crate) struct Config {
    pub(crate) address: UrlTemplate,
    pub(crate) tls: TlsSettings,
    pub(crate) proxy: Option<Proxy>,
    pub(crate) method: Method,
    pub(crate) headers: Vec<(String, String)>,
    pub(crate) auth: Auth,
    pub(crate) timeout: Duration,
    pub(crate) retries: RetryPolicy,
    /// Statuses that are retried in addition to the transient ones.
    pub(crate) retried: Vec<RangeInclusive<u16>>,
    pub(crate) format: Format,
    pub(crate) batch: Batch,
    pub(crate) nulls: Nulls,
    pub(crate) refusals: OnRejection,
    /// Whether an error report has the response body as its value, instead of a description.
    pub(crate) reports_error_body: bool,
}

/// How a value becomes text.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Format {
    /// Texts as they are, everything else as JSON.
    TextOrJson,
    /// As Java's `toString`.
    JavaText,
    /// Texts in quotes, too.
    Json,
}

/// How records share a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Batch {
    pub(crate) size: usize,
    pub(crate) prefix: String,
    pub(crate) separator: String,
    pub(crate) suffix: String,
}

/// What is done with records that have no value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Nulls {
    Ignore,
    Log,
    /// A DELETE request is sent.
    Delete {
        is_default: bool,
    },
    /// With the way out.
    Refuse(&'static str),
}

/// What is done with records that the server does not take.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum OnRejection {
    /// They are dead letters, or the task fails.
    Report,
    Log,
    Ignore,
}

impl Config {
    /// Creates the clients for the endpoint and for its token endpoint.
    pub(crate) fn clients(&self, env: &Env) -> Result<(Http, Authenticator), String> {
        let http = self.address.endpoint.client(env, &self.tls, self.timeout)?;
        let authenticator = Authenticator::new(env, self.auth.clone(), &self.tls, self.timeout);
        Ok((http.with_proxy(self.proxy.as_ref()), authenticator.with_proxy(self.proxy.as_ref())))
    }
}

/// The proxy settings that both families have.
pub(crate) const PROXY_HOST: Setting =
    Setting::string("http.proxy.host", "Host name of an HTTP proxy.").or_nothing().group("Proxy");
pub(crate) const PROXY_PORT: Setting =
    Setting::int("http.proxy.port", "Port of the proxy.").or_nothing().group("Proxy");

impl Batch {
    /// Each record has a request of its own, without anything around it.
    pub(crate) fn single() -> Self {
        let empty = String::new;
        Batch { size: 1, prefix: empty(), separator: empty(), suffix: empty() }
    }

    /// Puts the values of some records into one body.
    pub(crate) fn body(&self, values: &[bytes::Bytes]) -> bytes::Bytes {
        if let [value] = values
            && self.prefix.is_empty()
            && self.suffix.is_empty()
        {
            return value.clone();
        }
        let mut body = self.prefix.clone().into_bytes();
        for (at, value) in values.iter().enumerate() {
            if at > 0 {
                body.extend_from_slice(self.separator.as_bytes());
            }
            body.extend_from_slice(value);
        }
        body.extend_from_slice(self.suffix.as_bytes());
        body.into()
    }
}

/// Reads headers written as `name:value`.
///
/// # Errors
/// One has no colon.
pub(crate) fn headers<'a>(
    setting: &Setting,
    texts: impl Iterator<Item = &'a str>,
) -> Result<Vec<(String, String)>, SettingError> {
    let texts = texts.map(str::trim).filter(|text| !text.is_empty());
    let each = texts.map(|text| {
        let (name, value) = text.split_once(':').ok_or_else(|| {
            SettingError::new(setting.name, "contains a header that is not in the form name:value")
        })?;
        Ok((name.trim().to_ascii_lowercase(), value.trim().to_owned()))
    });
    each.collect()
}

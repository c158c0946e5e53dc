//! HTTP proxies: which one a request uses, and tunnels through it.

use std::sync::OnceLock;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::BytesMut;
use env::{SocketReader, SocketWriter};
use hyper::header::HeaderValue;
use hyper_util::client::proxy::matcher::Matcher;

/// The size limit of a proxy's response to `CONNECT`.
const RESPONSE_BYTES_MAX: usize = 16 << 10;

/// A proxy that is reached over plain HTTP.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Proxy {
    pub(crate) host: String,
    pub(crate) port: u16,
    /// Marked sensitive, so that `Debug` hides it.
    pub(crate) authorization: Option<HeaderValue>,
}

impl Proxy {
    /// A proxy that settings name, with a user and password if it requires them.
    pub fn new(host: &str, port: u16, login: Option<(&str, &str)>) -> Self {
        let basic = |(user, password)| STANDARD.encode(format!("{user}:{password}"));
        let header = login.and_then(|login| format!("Basic {}", basic(login)).try_into().ok());
        Self::with_header(host, port, header)
    }

    fn with_header(host: &str, port: u16, mut authorization: Option<HeaderValue>) -> Self {
        authorization.iter_mut().for_each(|value| value.set_sensitive(true));
        Proxy { host: host.trim_matches(['[', ']']).to_owned(), port, authorization }
    }

    /// Returns the proxy that `HTTP_PROXY`, `HTTPS_PROXY`, `ALL_PROXY` and `NO_PROXY` select for a
    /// server. `authority` is `host:port`.
    pub(crate) fn from_variables(authority: &str, is_tls: bool) -> Result<Option<Self>, String> {
        static VARIABLES: OnceLock<Matcher> = OnceLock::new();
        Self::select(VARIABLES.get_or_init(Matcher::from_env), authority, is_tls)
    }

    fn select(matcher: &Matcher, authority: &str, is_tls: bool) -> Result<Option<Self>, String> {
        let scheme = if is_tls { "https" } else { "http" };
        let Ok(url) = format!("{scheme}://{authority}/").parse::<hyper::Uri>() else {
            return Ok(None);
        };
        // A proxy's loopback interface is not ours.
        let host = url.host().unwrap_or_default().trim_matches(['[', ']']);
        let is_local = host.eq_ignore_ascii_case("localhost")
            || host.parse::<std::net::IpAddr>().is_ok_and(|address| address.is_loopback());
        let Some(found) = matcher.intercept(&url).filter(|_| !is_local) else { return Ok(None) };
        match (found.uri().scheme_str(), found.uri().host()) {
            (Some("http"), Some(host)) => {
                let port = found.uri().port_u16().unwrap_or(80);
                Ok(Some(Self::with_header(host, port, found.basic_auth().cloned())))
            }
            _ => Err(format!("the proxy {} is not supported: use an http:// proxy", found.uri())),
        }
    }

    /// Asks the proxy, on a new connection to it, for a tunnel to `authority`.
    pub(crate) async fn tunnel(
        &self,
        (reader, writer): &mut (SocketReader, SocketWriter),
        authority: &str,
    ) -> Result<(), String> {
        let mut request = format!("CONNECT {authority} HTTP/1.1\r\nHost: {authority}\r\n");
        if let Some(value) = self.authorization.as_ref().and_then(|value| value.to_str().ok()) {
            request.push_str(&format!("Proxy-Authorization: {value}\r\n"));
        }
        request.push_str("\r\n");
        writer.write_all(request.as_bytes()).await.map_err(|error| error.to_string())?;
        // In TLS the client speaks first, so nothing follows the head of a successful response.
        let mut response = BytesMut::new();
        while !response.windows(4).any(|bytes| bytes == b"\r\n\r\n") {
            response.reserve(1024);
            let count = reader.read(&mut response).await.map_err(|error| error.to_string())?;
            if count == 0 || response.len() > RESPONSE_BYTES_MAX {
                return Err("it sent no HTTP response".to_owned());
            }
        }
        let head = String::from_utf8_lossy(&response);
        let status =
            head.lines().next().and_then(|line| line.split_once(' ')).unwrap_or_default().1;
        if status.starts_with('2') { Ok(()) } else { Err(format!("it responded with {status}")) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn variables_select_a_proxy_by_scheme_and_host() {
        let matcher = Matcher::builder()
            .https("http://ann:s%3Acret@proxy.example:3128")
            .http("socks5://socks.example")
            .no(".internal.example")
            .build_lossy();
        let select = |authority, is_tls| Proxy::select(&matcher, authority, is_tls);
        let proxy = Proxy::new("proxy.example", 3128, Some(("ann", "s:cret")));
        assert!(!format!("{proxy:?}").contains("Basic"));
        assert_eq!(select("a.example:443", true), Ok(Some(proxy)));
        for direct in ["db.internal.example:443", "localhost:443", "127.0.0.1:1", "[::1]:1"] {
            assert_eq!(select(direct, true), Ok(None), "{direct}");
        }
        assert!(select("a.example:80", false).is_err_and(|error| error.contains("socks.example")));
    }
}

//! Keeps out pages of other sites where nobody logs in.
//!
//! A browser lets any page send requests to `localhost`. It names the page in `Origin`; and if the
//! page's own name was made to mean this machine, that name stands in `Host`.

use std::net::{IpAddr, SocketAddr};

use hyper::header::{self, HeaderMap, HeaderName, HeaderValue};
use hyper::{Method, StatusCode};

use crate::request::Request;
use crate::response::Response;

/// Who may ask.
#[derive(Clone, Debug, Default)]
pub struct Guard {
    /// Whether only this machine is served.
    is_local: bool,
    /// Names of this machine besides `localhost`.
    hosts: Vec<String>,
    /// Other sites whose pages may ask; `*` stands for all.
    origins: Vec<String>,
}

impl Guard {
    /// A guard for a server at `address`. For one that only this machine reaches, `Host` must be
    /// an address, `localhost` or one of `hosts`. Pages of other sites may ask if `origins` names
    /// them.
    pub fn new(address: SocketAddr, hosts: &[String], origins: &[String]) -> Self {
        Self {
            is_local: address.ip().is_loopback(),
            hosts: hosts.to_vec(),
            origins: origins.to_vec(),
        }
    }

    /// Answers what need not be asked further: foreign requests, and questions of browsers about
    /// what a page may send.
    pub(crate) fn stop(&self, request: &Request) -> Option<Response> {
        let host = request.header("host").unwrap_or_default();
        if self.is_local && !host.is_empty() && !self.is_own(host) {
            let message = format!(
                "Host '{host}' is not a name of this server, so the request may come from another \
                 site (DNS rebinding). Use localhost, or listen on a non-loopback address"
            );
            return Some(Response::error(403, &message));
        }
        let origin = request.header("origin")?;
        // A reverse proxy may have replaced `Host`. No page can set this header, and browsers send
        // it only over HTTPS or to localhost, where DNS rebinding does not work.
        let is_same_origin = request.header("sec-fetch-site") == Some("same-origin");
        if !is_same_origin && !self.lets_in(origin, host) {
            let message = format!(
                "Cross-origin requests from {origin} are not allowed; add it to \
                 access.control.allow.origin"
            );
            return Some(Response::error(403, &message));
        }
        let is_question = request.method == Method::OPTIONS
            && request.headers.contains_key(header::ACCESS_CONTROL_REQUEST_METHOD);
        is_question.then(|| {
            let mut answer = Response::empty();
            answer.status = StatusCode::NO_CONTENT.as_u16();
            for (name, value) in PERMISSIONS {
                answer.headers.insert(name, HeaderValue::from_static(value));
            }
            answer
        })
    }

    /// Tells the browser that a page may read the answer.
    pub(crate) fn permit(&self, origin: Option<HeaderValue>, headers: &mut HeaderMap) {
        if let Some(origin) = origin {
            headers.insert(header::ACCESS_CONTROL_ALLOW_ORIGIN, origin);
            headers.insert(header::VARY, HeaderValue::from_static("Origin"));
        }
    }

    fn is_own(&self, host: &str) -> bool {
        let name = match host.rsplit_once(':') {
            Some((name, port)) if port.bytes().all(|byte| byte.is_ascii_digit()) => name,
            _ => host,
        };
        let address = name.trim_start_matches('[').trim_end_matches(']');
        name.eq_ignore_ascii_case("localhost")
            || address.parse::<IpAddr>().is_ok()
            || self.hosts.iter().any(|own| own.eq_ignore_ascii_case(name))
    }

    fn lets_in(&self, origin: &str, host: &str) -> bool {
        let site = origin.split_once("://").map_or(origin, |(_, site)| site);
        (!host.is_empty() && site.eq_ignore_ascii_case(host))
            || self.origins.iter().any(|allowed| allowed == "*" || allowed == origin)
    }
}

const PERMISSIONS: [(HeaderName, &str); 3] = [
    (header::ACCESS_CONTROL_ALLOW_METHODS, "GET, POST, PUT, PATCH, DELETE"),
    (header::ACCESS_CONTROL_ALLOW_HEADERS, "Content-Type, Accept, Authorization"),
    (header::ACCESS_CONTROL_MAX_AGE, "600"),
];

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;

    fn status(guard: &Guard, method: Method, headers: &[(&'static str, &str)]) -> Option<u16> {
        let headers = headers.iter().map(|(name, value)| {
            (HeaderName::from_static(name), HeaderValue::from_str(value).unwrap())
        });
        let request = Request {
            method,
            path: "/".to_owned(),
            query: String::new(),
            headers: headers.collect(),
            body: Bytes::new().into(),
        };
        guard.stop(&request).map(|response| response.status)
    }

    #[test]
    fn other_hosts_and_pages_are_refused() {
        let local = Guard::new(([127, 0, 0, 1], 8081).into(), &["registry".to_owned()], &[]);
        let open = Guard::new(([0, 0, 0, 0], 8081).into(), &[], &["https://a.example".to_owned()]);
        let get =
            |guard: &Guard, headers: &[(&'static str, &str)]| status(guard, Method::GET, headers);
        for host in ["localhost:8081", "127.0.0.1:8081", "[::1]:8081", "registry", "LOCALHOST"] {
            assert_eq!(get(&local, &[("host", host)]), None, "{host}");
        }
        assert_eq!(get(&local, &[]), None);
        assert_eq!(get(&local, &[("host", "evil.example:8081")]), Some(403));
        assert_eq!(get(&open, &[("host", "registry.example:8081")]), None);
        let page = ("origin", "https://a.example");
        assert_eq!(get(&local, &[("host", "localhost:8081"), page]), Some(403));
        for (site, expected) in
            [("same-origin", None), ("same-site", Some(403)), ("cross-site", Some(403))]
        {
            let site = ("sec-fetch-site", site);
            assert_eq!(get(&local, &[("host", "127.0.0.1:8081"), page, site]), expected);
            assert_eq!(get(&local, &[("host", "a.example"), page, site]), Some(403));
        }
        let own = [("host", "localhost:8081"), ("origin", "http://localhost:8081")];
        assert_eq!(get(&local, &own), None);
        assert_eq!(get(&open, &[("host", "b"), page]), None);
        let question = [("host", "b"), page, ("access-control-request-method", "POST")];
        assert_eq!(status(&open, Method::OPTIONS, &question), Some(204));
    }
}

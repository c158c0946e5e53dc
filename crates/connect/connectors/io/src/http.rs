//! Requests with headers that come from settings.

use std::time::Duration;

use bytes::Bytes;
use env::Env;
use tls::{Connector, TlsError};
use web::client::{Client, ClientRequest, ClientResponse, Unreachable};
use web::header::{HeaderName, HeaderValue};
use web::{HeaderMap, Method, Proxy};

/// A request. The body is shared, not copied, when it is sent again.
#[derive(Clone, Debug)]
pub struct Request {
    pub method: Method,
    /// The path, encoded, with what follows the question mark.
    pub target: String,
    pub headers: Vec<(String, String)>,
    pub body: Bytes,
}

/// Sends requests to one server, one after the other.
#[derive(Debug)]
pub struct Http {
    client: Client,
    host: String,
}

impl Http {
    /// Talks to `host:port`, with TLS if there are settings for it. No answer may take longer than
    /// `timeout`.
    ///
    /// # Errors
    /// The settings of TLS cannot be used; the text names the one.
    pub fn new(
        env: &Env,
        (host, port): (&str, u16),
        tls: Option<&tls::Settings>,
        timeout: Duration,
    ) -> Result<Self, TlsError> {
        let tls = tls.map(|settings| Connector::checked(env.files(), settings.clone()));
        let client = Client::new(env.clone(), host, port, tls.transpose()?, timeout);
        Ok(Http { client, host: host.to_owned() })
    }

    /// Sends requests through a proxy, if there is one.
    #[must_use]
    pub fn with_proxy(self, proxy: Option<&Proxy>) -> Self {
        match proxy {
            Some(proxy) => Http { client: self.client.with_proxy(proxy.clone()), ..self },
            None => self,
        }
    }

    /// Connects, if there is no connection.
    ///
    /// # Errors
    /// The server is not there, or not trusted.
    pub async fn connect(&mut self) -> Result<(), Unreachable> {
        self.client.connect().await
    }

    /// Sends a request and reads the whole answer. If the server closed the connection while
    /// nobody used it, the request goes out on a new one.
    ///
    /// # Errors
    /// There is no answer. Whether the request had an effect is then unknown.
    pub async fn send(&mut self, request: &Request) -> Result<ClientResponse, Unreachable> {
        let wrong = |what: String| Unreachable::Broken {
            host: self.host.clone(),
            reason: format!("{what} is not valid in HTTP"),
        };
        let mut headers = HeaderMap::with_capacity(request.headers.len());
        for (name, value) in &request.headers {
            let value = HeaderValue::from_str(value);
            let value = value.map_err(|_| wrong(format!("the value of header {name}")))?;
            let name = HeaderName::from_bytes(name.as_bytes());
            headers.insert(name.map_err(|_| wrong("a header name".to_owned()))?, value);
        }
        let Request { method, target, body, .. } = request.clone();
        self.client.send(&ClientRequest { method, target, headers, body }).await
    }

    /// The header `Host`, which signatures cover.
    pub fn host_header(&self) -> String {
        self.client.host_header()
    }
}

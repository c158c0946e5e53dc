//! Asks other servers, such as the registry that may write, or the target of a connector.

use std::future::poll_fn;
use std::io;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use env::{Env, Socket, SocketReader, SocketWriter};
use hyper::body::{Body as _, Frame, Incoming};
use hyper::client::conn::http1;
use hyper::header::{CONTENT_LENGTH, HOST, HeaderValue, PROXY_AUTHORIZATION, USER_AGENT};
use hyper::{HeaderMap, Method, StatusCode};
use tls::Connector;
use tokio::sync::mpsc;

use crate::Proxy;
use crate::client_body::{Full, expects_continue};
use crate::socket::Connection;
pub use crate::target::Target;

/// A longer answer is none.
pub(crate) const RESPONSE_BYTES_MAX: usize = 64 << 20;
/// A body that nobody needs is read only this far and this long, to keep its connection.
const DISCARD_BYTES_MAX: usize = 64 << 10;
const DISCARD_TIMEOUT: Duration = Duration::from_secs(1);
/// How long a server may take to accept a connection.
const CONNECT_MAX: Duration = Duration::from_secs(10);
/// A connection fails when its peer has not acknowledged data or keepalive probes for this long.
const SILENCE_MAX: Duration = Duration::from_secs(120);
const AGENT: HeaderValue = HeaderValue::from_static(concat!("ottla/", env!("CARGO_PKG_VERSION")));

/// Why another system cannot be talked to. The texts are for people.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Unreachable {
    /// The name has no address.
    #[error("cannot resolve {host}: {reason}")]
    Name { host: String, reason: String },
    /// Nothing accepts connections there.
    #[error("{host}:{port} cannot be reached: {reason}")]
    Address { host: String, port: u16, reason: String },
    /// The server is there, but does not speak TLS, or cannot be trusted.
    #[error("TLS handshake with {host} failed: {reason}")]
    Tls { host: String, reason: String },
    /// The connection broke, or what came was no answer.
    #[error("{host}: {reason}")]
    Broken { host: String, reason: String },
    /// Nothing came in time.
    #[error("{host}: no response within {} ms", limit.as_millis())]
    Silent { host: String, limit: Duration },
}

/// A request to another server.
#[derive(Clone, Debug)]
pub struct ClientRequest {
    pub method: Method,
    /// The path, with what follows the question mark.
    pub target: String,
    pub headers: HeaderMap,
    pub body: Bytes,
}

/// What came back.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClientResponse {
    pub status: u16,
    pub headers: HeaderMap,
    pub body: Bytes,
}

impl ClientResponse {
    /// Returns a header if it is text.
    pub fn header(&self, name: &str) -> Option<&str> {
        self.headers.get(name)?.to_str().ok()
    }

    /// Returns whether the status is one of success.
    pub fn is_success(&self) -> bool {
        StatusCode::from_u16(self.status).is_ok_and(|status| status.is_success())
    }

    /// The beginning of the body as text, for messages.
    pub fn summary(&self) -> String {
        let text = String::from_utf8_lossy(&self.body[..self.body.len().min(2000)]);
        let line = text.split_whitespace().collect::<Vec<_>>().join(" ");
        line.chars().take(600).collect()
    }
}

/// Sends a request to another part of the cluster, over a connection of its own and without a proxy.
///
/// # Errors
/// The server cannot be reached, or does not answer within `limit`.
pub async fn ask(
    env: &Env,
    server: (&str, u16),
    outgoing: ClientRequest,
    limit: Duration,
) -> Result<ClientResponse, String> {
    ask_over(env, None, server, outgoing, limit).await
}

/// As [`ask`], over TLS if it is given.
///
/// # Errors
/// As [`ask`], or the server cannot be trusted.
pub async fn ask_over(
    env: &Env,
    tls: Option<&Connector>,
    (host, port): (&str, u16),
    outgoing: ClientRequest,
    limit: Duration,
) -> Result<ClientResponse, String> {
    let mut client = Client::new(env.clone(), host, port, tls.cloned(), limit).direct();
    client.send(&outgoing).await.map_err(|error| error.to_string())
}

/// Connects to the first address of a host that accepts.
///
/// # Errors
/// The name is unknown, or nothing accepts within `limit`.
pub async fn reach(
    env: &Env,
    host: &str,
    port: u16,
    limit: Duration,
) -> Result<Socket, Unreachable> {
    let failed = |reason: String| Unreachable::Address { host: host.to_owned(), port, reason };
    let connecting = async {
        let named = |error: io::Error| Unreachable::Name {
            host: host.to_owned(),
            reason: error.to_string(),
        };
        let addresses = env.network().resolve(host, port).await.map_err(named)?;
        let mut reached = Err(failed("the host name resolves to no address".to_owned()));
        for address in addresses {
            reached = env.network().connect(address).await.map_err(|e| failed(e.to_string()));
            if reached.is_ok() {
                break;
            }
        }
        let mut socket = reached?;
        socket.give_up_after(SILENCE_MAX).map_err(|error| failed(error.to_string()))?;
        Ok(socket)
    };
    let late = || failed(format!("connection timed out after {} s", limit.as_secs()));
    tokio::time::timeout(limit, connecting).await.unwrap_or_else(|_| Err(late()))
}

/// Sends requests to one server, one after the other, over a connection that stays open. It uses the
/// proxy that the environment variables select.
#[derive(Debug)]
pub struct Client {
    env: Env,
    host: String,
    port: u16,
    tls: Option<Connector>,
    limit: Duration,
    /// An error if the environment names a proxy that cannot be used.
    proxy: Result<Option<Proxy>, String>,
    open: Option<Open>,
}

/// A connection. It makes progress only while somebody waits for it.
#[derive(Debug)]
struct Open {
    is_used: bool,
    sender: http1::SendRequest<Full>,
    driver: Driver,
}

/// `None` once the connection has ended.
type Driver = Option<Pin<Box<http1::Connection<Connection, Full>>>>;

impl Client {
    /// Talks to `host:port`, with TLS if it is given. No answer may take longer than `limit`.
    pub fn new(env: Env, host: &str, port: u16, tls: Option<Connector>, limit: Duration) -> Self {
        // A proxy would connect to hosts that a restricted network does not allow.
        let proxy = if env.is_sim() || env.network().is_restricted() {
            Ok(None)
        } else {
            Proxy::from_variables(&format!("{}:{port}", bracketed(host)), tls.is_some())
        };
        Self { env, host: host.to_owned(), port, tls, limit, proxy, open: None }
    }

    /// Uses this proxy, whatever the environment variables say.
    #[must_use]
    pub fn with_proxy(mut self, proxy: Proxy) -> Self {
        self.proxy = Ok(Some(proxy));
        self
    }

    /// Uses no proxy, whatever the environment variables say: for other nodes of the cluster.
    #[must_use]
    pub fn direct(mut self) -> Self {
        self.proxy = Ok(None);
        self
    }

    /// Connects, if there is no connection.
    ///
    /// # Errors
    /// The server is not there, or not trusted.
    pub async fn connect(&mut self) -> Result<(), Unreachable> {
        if let Some(open) = &mut self.open
            && open.is_alive().await
        {
            return Ok(());
        }
        self.open = None;
        let halves = self.open_socket(self.tls.is_some()).await?;
        let connection = Connection::new(halves, Arc::default());
        let (sender, driver) =
            http1::handshake(connection).await.map_err(|error| broken(&self.host, &error))?;
        self.open = Some(Open { sender, driver: Some(Box::pin(driver)), is_used: false });
        Ok(())
    }

    /// Opens a connection for a request that upgrades it to another protocol.
    ///
    /// # Errors
    /// As [`connect`](Self::connect).
    pub async fn connect_for_upgrade(&self) -> Result<(SocketReader, SocketWriter), Unreachable> {
        self.open_socket(true).await
    }

    async fn open_socket(
        &self,
        needs_tunnel: bool,
    ) -> Result<(SocketReader, SocketWriter), Unreachable> {
        let limit = self.limit.min(CONNECT_MAX);
        let halves = self.open_route(limit, needs_tunnel).await?;
        let halves = match &self.tls {
            None => halves,
            Some(tls) => {
                let untrusted =
                    |reason: String| Unreachable::Tls { host: self.host.clone(), reason };
                let connecting = tls.connect_split(self.env.files(), halves, &self.host);
                let late = |_| untrusted(format!("timed out after {} s", limit.as_secs()));
                let connected = tokio::time::timeout(limit, connecting).await.map_err(late)?;
                connected.map_err(|error| untrusted(error.to_string()))?
            }
        };
        Ok(halves)
    }

    /// Connects to the server, or to the proxy; TLS and upgrades need a tunnel through it.
    async fn open_route(
        &self,
        limit: Duration,
        needs_tunnel: bool,
    ) -> Result<(SocketReader, SocketWriter), Unreachable> {
        let Self { env, host, port, .. } = self;
        let failed = |reason| Unreachable::Address { host: host.clone(), port: *port, reason };
        let Some(proxy) = self.proxy.as_ref().map_err(|reason| failed(reason.clone()))? else {
            return Ok(reach(env, host, *port, limit).await?.split());
        };
        let socket = reach(env, &proxy.host, proxy.port, limit).await;
        let mut halves = socket.map_err(|error| failed(format!("proxy: {error}")))?.split();
        if needs_tunnel {
            let authority = format!("{}:{port}", bracketed(host));
            let opened = tokio::time::timeout(limit, proxy.tunnel(&mut halves, &authority)).await;
            opened.unwrap_or_else(|_| Err("it did not respond".to_owned())).map_err(|reason| {
                failed(format!("proxy {}:{} opened no tunnel: {reason}", proxy.host, proxy.port))
            })?;
        }
        Ok(halves)
    }

    /// Sends a request and reads the whole answer. If the server closed a connection that was used
    /// before, the request goes out again on a new one: what is sent this way has to be fit for it.
    ///
    /// # Errors
    /// There is no answer. Whether the request had an effect is then unknown.
    pub async fn send(&mut self, outgoing: &ClientRequest) -> Result<ClientResponse, Unreachable> {
        let limit = self.limit;
        let result = match tokio::time::timeout(limit, self.exchange(outgoing)).await {
            Ok(result) => result,
            Err(_) => Err(Unreachable::Silent { host: self.host.clone(), limit }),
        };
        if result.is_err() {
            self.open = None;
        }
        result
    }

    /// Sends a request, and returns when the head of the response has arrived. The body may take any
    /// time. The response takes the connection along, so dropping it cancels the request.
    ///
    /// # Errors
    /// As [`send`](Self::send).
    pub async fn send_streaming(
        &mut self,
        outgoing: &ClientRequest,
    ) -> Result<StreamedResponse, Unreachable> {
        let limit = self.limit;
        let begun = tokio::time::timeout(limit, self.begin(outgoing)).await;
        self.open = None;
        let (open, response) =
            begun.map_err(|_| Unreachable::Silent { host: self.host.clone(), limit })??;
        let (head, body) = response.into_parts();
        let (status, headers) = (head.status.as_u16(), head.headers);
        let source = Source::Socket { host: self.host.clone(), open, body };
        Ok(StreamedResponse { status, headers, source })
    }

    /// Sends a request to a server that is not trusted, and returns the status and the headers. A large
    /// or slow body ends the connection.
    ///
    /// # Errors
    /// As [`send`](Self::send).
    pub async fn send_for_head(
        &mut self,
        outgoing: &ClientRequest,
    ) -> Result<(u16, HeaderMap), Unreachable> {
        let StreamedResponse { status, headers, source } = self.send_streaming(outgoing).await?;
        let Source::Socket { mut open, body, .. } = source else { return Ok((status, headers)) };
        let discard = drive(&mut open.driver, read(hyper::Response::new(body), DISCARD_BYTES_MAX));
        if let Ok(Ok(Some(_))) = tokio::time::timeout(DISCARD_TIMEOUT, discard).await {
            self.open = (!expects_continue(&outgoing.headers)).then_some(open);
        }
        Ok((status, headers))
    }

    async fn exchange(&mut self, outgoing: &ClientRequest) -> Result<ClientResponse, Unreachable> {
        let (mut open, response) = self.begin(outgoing).await?;
        let reply = drive(&mut open.driver, read(response, RESPONSE_BYTES_MAX)).await;
        self.open = (!expects_continue(&outgoing.headers)).then_some(open);
        reply.map_err(|error| broken(&self.host, &error))?.ok_or_else(|| {
            let reason = format!("the response is larger than {RESPONSE_BYTES_MAX} bytes");
            Unreachable::Broken { host: self.host.clone(), reason }
        })
    }

    /// Sends a request and reads the head of the response.
    async fn begin(
        &mut self,
        outgoing: &ClientRequest,
    ) -> Result<(Open, hyper::Response<Incoming>), Unreachable> {
        loop {
            let request = self.request(outgoing)?;
            self.connect().await?;
            let Some(mut open) = self.open.take() else { continue };
            let was_used = std::mem::replace(&mut open.is_used, true);
            match drive(&mut open.driver, open.sender.send_request(request)).await {
                Ok(response) => return Ok((open, response)),
                // The server may have closed the idle connection while the request was on its way.
                Err(_) if was_used => {}
                Err(error) => return Err(broken(&self.host, &error)),
            }
        }
    }

    fn request(&self, outgoing: &ClientRequest) -> Result<hyper::Request<Full>, Unreachable> {
        let wrong = |what: &str| Unreachable::Broken {
            host: self.host.clone(),
            reason: format!("{what} is not valid in an HTTP request"),
        };
        let mut request = Full::request(&outgoing.body, &outgoing.headers);
        *request.method_mut() = outgoing.method.clone();
        let mut headers = outgoing.headers.clone();
        let host = self.host_header();
        let target = match (&self.proxy, &self.tls) {
            (Ok(Some(proxy)), None) => {
                headers.extend(proxy.authorization.clone().map(|it| (PROXY_AUTHORIZATION, it)));
                format!("http://{host}{}", outgoing.target)
            }
            _ => outgoing.target.clone(),
        };
        *request.uri_mut() = target.parse().map_err(|_| wrong("the path"))?;
        headers.insert(HOST, HeaderValue::try_from(host).map_err(|_| wrong("the host"))?);
        headers.entry(USER_AGENT).or_insert(AGENT);
        // hyper omits the length of an empty body, which ClickHouse and GCS answer with 411.
        if matches!(outgoing.method, Method::POST | Method::PUT | Method::PATCH) {
            headers.insert(CONTENT_LENGTH, outgoing.body.len().into());
        }
        *request.headers_mut() = headers;
        Ok(request)
    }

    /// The header `Host`, which signatures cover.
    pub fn host_header(&self) -> String {
        let host = bracketed(&self.host);
        match (self.tls.is_some(), self.port) {
            (true, 443) | (false, 80) => host,
            (_, port) => format!("{host}:{port}"),
        }
    }
}

fn broken(host: &str, error: &hyper::Error) -> Unreachable {
    let mut reason = error.to_string();
    if let Some(source) = std::error::Error::source(error) {
        reason = format!("{reason}: {source}");
    }
    Unreachable::Broken { host: host.to_owned(), reason }
}

/// A response whose body is read as it comes.
#[derive(Debug)]
pub struct StreamedResponse {
    pub status: u16,
    pub headers: HeaderMap,
    source: Source,
}

#[derive(Debug)]
enum Source {
    Socket {
        host: String,
        open: Open,
        body: Incoming,
    },
    /// The body is complete only if `None` is sent.
    Channel(mpsc::Receiver<Option<Bytes>>),
    Whole(Option<Bytes>),
}

impl From<ClientResponse> for StreamedResponse {
    fn from(ClientResponse { status, headers, body }: ClientResponse) -> Self {
        Self { status, headers, source: Source::Whole(Some(body)) }
    }
}

impl StreamedResponse {
    pub(crate) fn new(
        status: u16,
        headers: HeaderMap,
        body: mpsc::Receiver<Option<Bytes>>,
    ) -> Self {
        Self { status, headers, source: Source::Channel(body) }
    }

    /// Returns the next bytes of the body; `None` at its end. It is cancel safe.
    ///
    /// # Errors
    /// The connection ended before the body did.
    pub async fn next(&mut self) -> Result<Option<Bytes>, Unreachable> {
        let (host, open, body) = match &mut self.source {
            Source::Socket { host, open, body } => (host, open, body),
            Source::Whole(body) => return Ok(body.take()),
            Source::Channel(pieces) => {
                let piece = pieces.recv().await.ok_or_else(crate::route::aborted)?;
                if piece.is_none() {
                    self.source = Source::Whole(None);
                }
                return Ok(piece);
            }
        };
        loop {
            let frame = poll_fn(|cx| Pin::new(&mut *body).poll_frame(cx).map(Option::transpose));
            let frame = drive(&mut open.driver, frame).await;
            match frame.map_err(|error| broken(host, &error))?.map(Frame::into_data) {
                None => return Ok(None),
                Some(Ok(data)) => return Ok(Some(data)),
                Some(Err(_trailers)) => {}
            }
        }
    }
}

/// A host as URLs write it.
fn bracketed(host: &str) -> String {
    if host.contains(':') { format!("[{host}]") } else { host.to_owned() }
}

impl Open {
    /// Takes notice of what has come since the last answer, such as the end of the connection.
    async fn is_alive(&mut self) -> bool {
        poll_fn(|cx| Poll::Ready(step(&mut self.driver, cx))).await.is_ok()
            && self.driver.is_some()
            && !self.sender.is_closed()
    }
}

/// Lets a connection do what it can do now.
fn step(driver: &mut Driver, cx: &mut Context<'_>) -> Result<(), hyper::Error> {
    let Some(connection) = driver else { return Ok(()) };
    let Poll::Ready(ended) = connection.as_mut().poll(cx) else { return Ok(()) };
    *driver = None;
    ended
}

/// Runs a connection until `work` is done.
async fn drive<T>(
    driver: &mut Driver,
    work: impl Future<Output = Result<T, hyper::Error>>,
) -> Result<T, hyper::Error> {
    let mut work = pin!(work);
    poll_fn(|cx| {
        if let Poll::Ready(done) = work.as_mut().poll(cx) {
            return Poll::Ready(done);
        }
        let stepped = step(driver, cx);
        let polled = work.as_mut().poll(cx);
        // A server may respond in full, and close the connection without reading the request's body.
        if !matches!(polled, Poll::Ready(Ok(_))) {
            stepped?;
        }
        polled
    })
    .await
}

/// Reads an answer; `None` if it is too long.
async fn read(
    response: hyper::Response<Incoming>,
    bytes_max: usize,
) -> Result<Option<ClientResponse>, hyper::Error> {
    let (head, mut body) = response.into_parts();
    let mut bytes = BytesMut::new();
    while let Some(frame) = poll_fn(|cx| Pin::new(&mut body).poll_frame(cx)).await {
        if let Ok(data) = frame?.into_data() {
            bytes.extend_from_slice(&data);
        }
        if bytes.len() > bytes_max {
            return Ok(None);
        }
    }
    let (status, headers) = (head.status.as_u16(), head.headers);
    Ok(Some(ClientResponse { status, headers, body: bytes.freeze() }))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Sends an empty POST to 10.0.0.9, and returns what arrives at a proxy that answers `status`.
    fn through_proxy(
        tls: Option<Connector>,
        status: &'static str,
    ) -> (String, Result<u16, String>) {
        let env = Env::sim(1);
        env.clone().block_on(async move {
            let address = ([127, 0, 0, 1], 3128).into();
            let port = env.network().bind(address, &env::ListenOptions::default()).unwrap();
            let listener = port.listen().unwrap();
            let proxy = async {
                let (mut reader, mut writer) = listener.accept().await.unwrap().0.split();
                let mut head = BytesMut::with_capacity(1024);
                while !head.ends_with(b"\r\n\r\n") {
                    reader.read(&mut head).await.unwrap();
                }
                let response = format!("HTTP/1.1 {status}\r\ncontent-length: 0\r\n\r\n");
                writer.write_all(response.as_bytes()).await.unwrap();
                String::from_utf8_lossy(&head).to_lowercase()
            };
            let mut client = Client::new(env.clone(), "10.0.0.9", 8123, tls, CONNECT_MAX)
                .with_proxy(Proxy::new("127.0.0.1", 3128, Some(("ann", "secret"))));
            let (target, headers) = ("/?query=1".to_owned(), HeaderMap::new());
            let request =
                ClientRequest { method: Method::POST, target, headers, body: Bytes::new() };
            let (head, response) = tokio::join!(proxy, client.send(&request));
            (head, response.map(|response| response.status).map_err(|error| error.to_string()))
        })
    }

    #[test]
    fn a_proxy_gets_the_whole_url_and_an_empty_post_has_a_length() {
        let (head, status) = through_proxy(None, "200 OK");
        assert_eq!(status, Ok(200));
        assert!(head.starts_with("post http://10.0.0.9:8123/?query=1 http/1.1\r\n"), "{head}");
        for header in ["content-length: 0", "user-agent: ottla/", "proxy-authorization: basic "] {
            assert!(head.contains(header), "{head}");
        }
    }

    #[test]
    fn tls_asks_the_proxy_for_a_tunnel_and_reports_its_refusal() {
        let tls = Connector::new(tls::Settings::new(|_| None));
        let (head, status) = through_proxy(Some(tls), "407 Proxy Authentication Required");
        assert!(head.starts_with("connect 10.0.0.9:8123 http/1.1\r\n"), "{head}");
        assert!(status.is_err_and(|error| error.contains("407 Proxy Authentication Required")));
    }

    #[test]
    fn urls_say_where_a_request_goes() {
        let target =
            |url: &str| Target::parse(url).map(|it| (it.host, it.port, it.path, it.is_tls));
        let expected = ("a.example".to_owned(), 443, "/keys?x=1".to_owned(), true);
        assert_eq!(target("https://a.example/keys?x=1"), Some(expected));
        assert_eq!(
            target("http://[::1]:8080"),
            Some(("::1".to_owned(), 8080, "/".to_owned(), false))
        );
        for none in ["", "a.example/keys", "file:///etc/keys", "ftp://a/"] {
            assert_eq!(target(none), None, "{none}");
        }
    }
}

//! Connections and their bounds.

use std::convert::Infallible;
use std::future::poll_fn;
use std::net::SocketAddr;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::task::Poll;
use std::time::Duration;

use bytes::Bytes;
use env::{DetachedSocket, Env, Listener, Socket, panic_message};
use hyper::body::Incoming;
use hyper::header::{self, HeaderName, HeaderValue};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use parking_lot::Mutex;
use tokio::sync::Semaphore;

use crate::body::Body;
use crate::guard::Guard;
use crate::http2;
use crate::memory::RequestMemory;
use crate::request::{Request, RequestBody};
use crate::response::{Handler, Response};
use crate::socket::Connection;
use crate::thread::LazyThread;
use crate::tunnel::{Tunnel, Upgrade};

/// The bounds of a server.
#[derive(Clone, Debug)]
pub struct Limits {
    /// Connections at a time; further ones are closed at once.
    pub connections_max: usize,
    /// A connection is closed after this, or twice this at the latest, if neither a request has
    /// begun nor a part of a body has moved. The time that an answer takes does not count.
    pub silence_max: Duration,
}

impl Default for Limits {
    /// 64 connections, a minute of silence.
    fn default() -> Self {
        Self { connections_max: 64, silence_max: Duration::from_mins(1) }
    }
}

/// How a server treats its clients.
#[derive(Clone, Debug, Default)]
pub struct Options {
    pub limits: Limits,
    /// Keeps out pages of other sites; without one everybody may ask.
    pub guard: Option<Guard>,
    /// Makes this a server for HTTPS. Its requests have `x-forwarded-proto: https`, as if a proxy
    /// had taken TLS off.
    pub tls: Option<Arc<tls::Acceptor>>,
    /// For APIs with long-lived streams. The server also speaks HTTP/2, with prior knowledge or by
    /// ALPN, and a streamed response may stay silent for any time. If a handler answers an
    /// upgrade with 101, the bodies of request and response are the bytes of the connection.
    pub streaming: bool,
    /// Where connections are served, if not on the thread that accepts them.
    pub thread: Option<Arc<LazyThread>>,
    /// Gives each request an account of this service in the memory pool.
    pub service: Option<budget::Service>,
}

const FORWARDED_PROTO: HeaderName = HeaderName::from_static("x-forwarded-proto");
/// Bytes of the head of a request. It has room for a token with 2,000 group IDs.
pub(crate) const HEAD_BYTES_MAX: usize = 128 * 1024;
/// How long nothing is accepted after the system refused.
const PAUSE: Duration = Duration::from_millis(100);

/// What all connections of a server share.
struct Server {
    env: Env,
    options: Options,
    handler: Arc<dyn Handler>,
}

/// Serves a listener until the task is dropped; connections end then, too, at their next answer.
pub async fn serve(env: Env, listener: Listener, options: Options, handler: Arc<dyn Handler>) {
    let room = Arc::new(Semaphore::new(options.limits.connections_max));
    let server = Arc::new(Server { env: env.clone(), options, handler });
    loop {
        let (socket, client) = match listener.accept().await {
            Ok(accepted) => accepted,
            Err(error) => {
                tracing::debug!("cannot accept a connection: {error}");
                env.sleep(PAUSE).await;
                continue;
            }
        };
        let Ok(permit) = Arc::clone(&room).try_acquire_owned() else {
            tracing::debug!("too many connections: rejected {client}");
            continue;
        };
        let (env, connection): (_, Pin<Box<dyn Future<Output = ()> + Send>>) =
            match &server.options.thread {
                None => (&env, Box::pin(Arc::clone(&server).converse(socket, client))),
                Some(thread) => {
                    (thread.env(), Box::pin(Arc::clone(&server).adopt(socket.detach(), client)))
                }
            };
        drop(env.spawn("http connection", async move {
            connection.await;
            drop(permit);
        }));
    }
}

/// One connection, and what keeps it open.
struct Conversation {
    server: Arc<Server>,
    client: SocketAddr,
    /// Set by whatever moves, except the head of a request: whoever sends that byte by byte keeps
    /// no connection. A timer for each head, as hyper has, would cost a tenth of a short request.
    active: Arc<AtomicBool>,
    /// The number of [`InProgress`] values.
    answers: AtomicUsize,
    /// Set once an upgrade is accepted.
    tunnel: Mutex<Option<Tunnel>>,
}

/// Keeps a silent connection open until it is dropped.
struct InProgress(Arc<Conversation>);

impl InProgress {
    fn new(conversation: &Arc<Conversation>) -> Self {
        conversation.answers.fetch_add(1, Ordering::Relaxed);
        conversation.active.store(true, Ordering::Relaxed);
        Self(Arc::clone(conversation))
    }
}

impl Drop for InProgress {
    fn drop(&mut self) {
        self.0.answers.fetch_sub(1, Ordering::Relaxed);
    }
}

impl Server {
    /// Serves a connection that another thread has accepted.
    async fn adopt(self: Arc<Self>, socket: std::io::Result<DetachedSocket>, client: SocketAddr) {
        match socket.and_then(DetachedSocket::attach) {
            Ok(socket) => self.converse(socket, client).await,
            Err(error) => tracing::debug!("cannot move the connection of {client}: {error}"),
        }
    }

    async fn converse(self: Arc<Self>, mut socket: Socket, client: SocketAddr) {
        let Options { limits, tls, streaming, .. } = &self.options;
        // An idle stream would never notice that its client's host is gone.
        if *streaming && socket.give_up_after(limits.silence_max * 2).is_err() {
            return;
        }
        let protocols = if *streaming { http2::ALPN } else { &[] };
        let halves = match tls {
            None => socket.split(),
            Some(acceptor) => match acceptor.accept_with_alpn(socket, protocols) {
                Ok((reader, writer, _)) => (reader, writer),
                Err(error) => {
                    tracing::debug!("TLS handshake with {client} failed: {error}");
                    return;
                }
            },
        };
        let conversation = Arc::new(Conversation {
            server: Arc::clone(&self),
            client,
            active: Arc::new(AtomicBool::new(true)),
            answers: AtomicUsize::new(0),
            tunnel: Mutex::new(None),
        });
        let connection = Connection::new(halves, Arc::clone(&conversation.active));
        let Conversation { active, answers, .. } = &*conversation;
        let silence = async {
            while active.swap(false, Ordering::Relaxed) || answers.load(Ordering::Relaxed) > 0 {
                self.env.sleep(limits.silence_max).await;
            }
        };
        let served = pin!(conversation.serve(connection));
        tokio::select! {
            biased;
            () = without_panic(served) => {}
            () = silence => {}
        }
    }
}

/// Runs a future to its end or its panic: what answers must not take the node along.
pub(crate) async fn without_panic(mut future: Pin<&mut (dyn Future<Output = ()> + Send)>) {
    poll_fn(|cx| {
        catch_unwind(AssertUnwindSafe(|| future.as_mut().poll(cx))).unwrap_or_else(|panic| {
            tracing::error!("an HTTP request panicked: {}", panic_message(&*panic));
            Poll::Ready(())
        })
    })
    .await;
}

impl Conversation {
    async fn serve(self: &Arc<Self>, mut connection: Connection) {
        let own = Arc::clone(self);
        let service = service_fn(move |request| {
            let own = Arc::clone(&own);
            async move { Ok::<_, Infallible>(own.respond(request).await) }
        });
        let is_http2 = self.server.options.streaming
            && connection.starts_with(http2::PREFACE).await.unwrap_or(false);
        let served = if is_http2 {
            Box::pin(http2::builder(&self.server.env).serve_connection(connection, service)).await
        } else {
            let mut builder = http1::Builder::new();
            // No `pipeline_flush`: with it, hyper buffers a body without bound while the socket is full.
            builder.max_buf_size(HEAD_BYTES_MAX);
            builder.serve_connection(connection, service).with_upgrades().await
        };
        if let Err(error) = served {
            return tracing::debug!("HTTP: {error}");
        }
        let tunnel = self.tunnel.lock().take();
        if let Some(tunnel) = tunnel {
            let _in_progress = InProgress::new(self);
            tunnel.run().await;
        }
    }

    async fn respond(self: Arc<Self>, request: hyper::Request<Incoming>) -> hyper::Response<Body> {
        let in_progress = InProgress::new(&self);
        let options = &self.server.options;
        let (mut head, body) = request.into_parts();
        if options.tls.is_some() {
            head.headers.insert(FORWARDED_PROTO, HeaderValue::from_static("https"));
        }
        let is_http2 = head.version == hyper::Version::HTTP_2;
        if is_http2 {
            http2::set_host(&mut head);
        }
        let (upgrade, body) = match options.streaming.then(|| Upgrade::of(&mut head)).flatten() {
            Some((upgrade, body)) => (Some(upgrade), body),
            None => (None, RequestBody::incoming(body, Arc::clone(&self.active), is_http2)),
        };
        let request = Request {
            method: head.method,
            path: head.uri.path().to_owned(),
            query: head.uri.query().unwrap_or_default().to_owned(),
            headers: head.headers,
            body,
        };
        let mut response = self.server.answer(request, self.client).await;
        if let Some(upgrade) = upgrade
            && response.status() == hyper::StatusCode::SWITCHING_PROTOCOLS
        {
            let output = std::mem::replace(response.body_mut(), Body::Full(Bytes::new()));
            *self.tunnel.lock() = Some(upgrade.accept(output));
        } else if let Body::Stream(pieces) = response.body_mut()
            && options.streaming
        {
            pieces.hold(in_progress);
        }
        response
    }
}

impl Server {
    /// Runs the handler with the request's own account, until the memory guard stops that.
    async fn handle(&self, mut request: Request, client: SocketAddr) -> Response {
        let Some(service) = self.options.service else {
            return self.handler.answer_from(client, request).await;
        };
        let account = self.env.memory_pool().account(service, "HTTP request");
        let memory = RequestMemory::new(&account);
        request.body = request.body.with_memory(memory.clone());
        let answering = self.env.metered(&account, self.handler.answer_from(client, request));
        let mut response = tokio::select! {
            biased;
            response = answering => response,
            cause = account.stopped() => Response::error(503, &cause.to_string()),
        };
        memory.pass_to(&mut response.body);
        response
    }

    async fn answer(&self, request: Request, client: SocketAddr) -> hyper::Response<Body> {
        let is_logged = tracing::enabled!(target: "web::access", tracing::Level::DEBUG);
        let logged = is_logged
            .then(|| (self.env.now(), format!("{client} {} {}", request.method, request.path)));
        let guard = self.options.guard.as_ref();
        let origin = guard.and_then(|_| request.headers.get(header::ORIGIN).cloned());
        let (mut response, is_let_in) = match guard.and_then(|guard| guard.stop(&request)) {
            Some(response) => {
                let is_let_in = response.status < 400;
                (response, is_let_in)
            }
            None => (self.handle(request, client).await, true),
        };
        response.remove_user();
        let Response { status, content_type, headers, body } = response;
        if let Some((began, what)) = logged {
            let took = self.env.now().saturating_duration_since(began);
            tracing::debug!(target: "web::access", "{what} {status} {} us", took.as_micros());
        }
        let mut response = hyper::Response::new(body);
        *response.status_mut() = hyper::StatusCode::from_u16(status).unwrap_or_default();
        *response.headers_mut() = headers;
        if !content_type.is_empty() {
            let content_type = HeaderValue::from_static(content_type);
            response.headers_mut().insert(header::CONTENT_TYPE, content_type);
        }
        if let Some(guard) = guard.filter(|_| is_let_in) {
            guard.permit(origin, response.headers_mut());
        }
        response
    }
}

#[cfg(test)]
mod tests {
    use std::net::SocketAddr;

    use bytes::BytesMut;
    use env::{ListenOptions, Sim};

    use super::*;
    use crate::{Answering, BodyStream};

    /// Says nothing before the last part of the body, which is an exclamation mark.
    struct Patient;

    impl Handler for Patient {
        fn answer(&self, mut request: Request) -> Answering {
            let status = if request.header("upgrade") == Some("websocket") { 101 } else { 200 };
            let pieces = BodyStream::made_by(move |sender| async move {
                while let Some(Ok(piece)) = request.body.next().await {
                    if piece == "!" {
                        _ = sender.send(piece).await;
                    }
                }
            });
            crate::ready(Response::new(status, "text/plain", pieces))
        }
    }

    /// Sends a text byte by byte, one in 40 s. Returns the answer, and after how long the connection
    /// was closed.
    fn drip(head: &'static str, slowly: &'static str) -> (String, Duration) {
        drip_with(Options::default(), head, slowly)
    }

    fn drip_with(options: Options, head: &'static str, slowly: &'static str) -> (String, Duration) {
        let sim = Sim::new(1);
        let [server, client] = ["server", "client"].map(|name| sim.node(name).start());
        sim.block_on(async {
            let address = SocketAddr::from(([0, 0, 0, 0], 80));
            let port = server.network().bind(address, &ListenOptions::default()).expect("a port");
            let listener = port.listen().expect("a listener");
            let serving = serve(server.clone(), listener, options, Arc::new(Patient));
            drop(server.spawn("server", serving));
            let address = client.network().resolve("server", 80).await.expect("an address")[0];
            let socket = client.network().connect(address).await.expect("a connection");
            let (mut reader, mut writer) = socket.split();
            let began = client.now();
            let env = client.clone();
            let sending = client.spawn("client", async move {
                _ = writer.write_all(head.as_bytes()).await;
                for byte in slowly.as_bytes() {
                    env.sleep(Duration::from_secs(40)).await;
                    _ = writer.write_all(&[*byte]).await;
                }
                env.sleep(Duration::from_secs(1_000)).await;
            });
            let mut answer = BytesMut::with_capacity(4096);
            while matches!(reader.read(&mut answer).await, Ok(1..)) {}
            drop(sending);
            let answer = String::from_utf8_lossy(&answer).into_owned();
            (answer, client.now().duration_since(began))
        })
    }

    #[test]
    fn who_sends_a_head_byte_by_byte_is_cut_off() {
        let (answer, after) = drip("", "GET / HTTP/1.1\r\n\r\n");
        assert_eq!(answer, "");
        let expected = Duration::from_secs(60)..=Duration::from_secs(120);
        assert!(expected.contains(&after), "{after:?}");
    }

    #[test]
    fn a_body_may_come_slowly_while_it_is_answered() {
        let head = "POST / HTTP/1.1\r\nContent-Length: 9\r\n\r\n";
        let (answer, _) = drip(head, "12345678!");
        assert!(answer.starts_with("HTTP/1.1 200 OK") && answer.contains('!'), "{answer}");
    }

    #[test]
    fn only_a_streaming_server_keeps_a_silent_stream_open() {
        let head = "POST / HTTP/1.1\r\nContent-Length: 9\r\n\r\n";
        assert!(drip(head, "").1 <= Duration::from_secs(120));
        let streaming = Options { streaming: true, ..Options::default() };
        assert!(drip_with(streaming.clone(), head, "").1 >= Duration::from_secs(1_000));
        assert!(drip_with(streaming, "PRI * HT", "").1 <= Duration::from_secs(120));
    }

    #[test]
    fn after_a_websocket_upgrade_the_bodies_are_the_connection() {
        let head = "GET / HTTP/1.1\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n";
        let (answer, _) = drip_with(Options { streaming: true, ..Options::default() }, head, "a!");
        assert!(answer.starts_with("HTTP/1.1 101") && answer.ends_with("\r\n\r\n!"), "{answer}");
    }
}

//! Connections and their bounds.

use std::convert::Infallible;
use std::future::poll_fn;
use std::net::SocketAddr;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::task::Poll;
use std::time::Duration;

use env::{Env, Listener, Socket, panic_message};
use hyper::header::{self, HeaderName, HeaderValue};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use tokio::sync::Semaphore;

use crate::body::Body;
use crate::guard::Guard;
use crate::request::{Request, RequestBody};
use crate::response::{Handler, Response};
use crate::socket::Connection;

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
}

const FORWARDED_PROTO: HeaderName = HeaderName::from_static("x-forwarded-proto");
/// Bytes of the head of a request.
const HEAD_BYTES_MAX: usize = 16 * 1024;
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
        let connection = Arc::clone(&server).converse(socket, client);
        drop(env.spawn("http connection", async move {
            connection.await;
            drop(permit);
        }));
    }
}

impl Server {
    async fn converse(self: Arc<Self>, socket: Socket, client: SocketAddr) {
        // Set by whatever moves, except the head of a request: whoever sends that byte by byte keeps
        // no connection. A timer for each head, as hyper has, would cost a tenth of a short request.
        let active = Arc::new(AtomicBool::new(true));
        let answers = Arc::new(AtomicUsize::new(0));
        let silence_max = self.options.limits.silence_max;
        let env = self.env.clone();
        let halves = match &self.options.tls {
            None => socket.split(),
            Some(acceptor) => match acceptor.accept(socket) {
                Ok((reader, writer, _)) => (reader, writer),
                Err(error) => {
                    tracing::debug!("TLS handshake with {client} failed: {error}");
                    return;
                }
            },
        };
        let connection = Connection::new(halves, Arc::clone(&active));
        let (in_the_making, moves) = (Arc::clone(&answers), Arc::clone(&active));
        let answer = service_fn(move |request| {
            let (server, answers) = (Arc::clone(&self), Arc::clone(&in_the_making));
            let active = Arc::clone(&moves);
            async move {
                answers.fetch_add(1, Ordering::Relaxed);
                active.store(true, Ordering::Relaxed);
                let response = server.answer(request, client, active).await;
                answers.fetch_sub(1, Ordering::Relaxed);
                Ok::<_, Infallible>(response)
            }
        });
        let serving = http1::Builder::new()
            .max_buf_size(HEAD_BYTES_MAX)
            .pipeline_flush(true)
            .serve_connection(connection, answer);
        let mut serving = pin!(serving);
        // What answers must not take the node along.
        let served = poll_fn(|cx| {
            catch_unwind(AssertUnwindSafe(|| serving.as_mut().poll(cx)))
                .unwrap_or_else(|panic| {
                    tracing::error!("an HTTP request panicked: {}", panic_message(&*panic));
                    Poll::Ready(Ok(()))
                })
                .map(|result| result.unwrap_or_else(|error| tracing::debug!("HTTP: {error}")))
        });
        let silence = async {
            while active.swap(false, Ordering::Relaxed) || answers.load(Ordering::Relaxed) > 0 {
                env.sleep(silence_max).await;
            }
        };
        tokio::select! {
            biased;
            () = served => {}
            () = silence => {}
        }
    }

    async fn answer(
        &self,
        request: hyper::Request<hyper::body::Incoming>,
        client: SocketAddr,
        active: Arc<AtomicBool>,
    ) -> hyper::Response<Body> {
        let (mut head, body) = request.into_parts();
        if self.options.tls.is_some() {
            head.headers.insert(FORWARDED_PROTO, HeaderValue::from_static("https"));
        }
        let request = Request {
            method: head.method,
            path: head.uri.path().to_owned(),
            query: head.uri.query().unwrap_or_default().to_owned(),
            headers: head.headers,
            body: RequestBody::incoming(body, active),
        };
        let is_logged = tracing::enabled!(target: "web::access", tracing::Level::DEBUG);
        let logged = is_logged
            .then(|| (self.env.now(), format!("{client} {} {}", request.method, request.path)));
        let guard = self.options.guard.as_ref();
        let origin = guard.and_then(|_| request.headers.get(header::ORIGIN).cloned());
        let (response, is_let_in) = match guard.and_then(|guard| guard.stop(&request)) {
            Some(response) => {
                let is_let_in = response.status < 400;
                (response, is_let_in)
            }
            None => (self.handler.answer(request).await, true),
        };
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
            let pieces = BodyStream::made_by(move |sender| async move {
                while let Some(Ok(piece)) = request.body.next().await {
                    if piece == "!" {
                        _ = sender.send(piece).await;
                    }
                }
            });
            crate::ready(Response::new(200, "text/plain", pieces))
        }
    }

    /// Sends a text byte by byte, one in 40 s. Returns the answer, and after how long the connection
    /// was closed.
    fn drip(head: &'static str, slowly: &'static str) -> (String, Duration) {
        let sim = Sim::new(1);
        let [server, client] = ["server", "client"].map(|name| sim.node(name).start());
        sim.block_on(async {
            let address = SocketAddr::from(([0, 0, 0, 0], 80));
            let port = server.network().bind(address, &ListenOptions::default()).expect("a port");
            let listener = port.listen().expect("a listener");
            let serving = serve(server.clone(), listener, Options::default(), Arc::new(Patient));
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
}

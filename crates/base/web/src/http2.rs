//! The server's side of HTTP/2: detection, bounds, and the tasks of streams.

use std::pin::pin;

use env::Env;
use hyper::header::{self, HeaderValue};
use hyper::http::request::Parts;
use hyper::server::conn::http2::Builder;

use crate::server::{HEAD_BYTES_MAX, without_panic};

/// The first bytes of every HTTP/2 client.
pub(crate) const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
/// The protocols that TLS offers.
pub(crate) const ALPN: &[&[u8]] = &[b"h2", b"http/1.1"];

/// Concurrent requests of one connection.
const STREAMS_MAX: u32 = 128;
/// Bytes of a request body that a client may send before they are read, and of all its bodies.
const STREAM_WINDOW: u32 = 256 << 10;
const CONNECTION_WINDOW: u32 = 1 << 20;
/// Bytes of a response that wait for a slow client.
const SEND_BUFFER_MAX: usize = 64 << 10;

/// Runs each stream as a task. It ends when the stream is reset or its connection is dropped.
#[derive(Clone)]
pub(crate) struct Streams(Env);

impl<F: Future<Output = ()> + Send + 'static> hyper::rt::Executor<F> for Streams {
    fn execute(&self, stream: F) {
        drop(self.0.spawn("http stream", async move { without_panic(pin!(stream)).await }));
    }
}

pub(crate) fn builder(env: &Env) -> Builder<Streams> {
    let mut builder = Builder::new(Streams(env.clone()));
    builder
        .max_concurrent_streams(STREAMS_MAX)
        .initial_stream_window_size(STREAM_WINDOW)
        .initial_connection_window_size(CONNECTION_WINDOW)
        .max_send_buf_size(SEND_BUFFER_MAX)
        .max_header_list_size(u32::try_from(HEAD_BYTES_MAX).unwrap_or(u32::MAX));
    builder
}

/// Copies `:authority` to `Host`, where guards and handlers look for it.
pub(crate) fn set_host(head: &mut Parts) {
    if let Some(authority) = head.uri.authority()
        && let Ok(host) = HeaderValue::from_str(authority.as_str())
    {
        head.headers.insert(header::HOST, host);
    }
}

#[cfg(test)]
mod tests {
    use std::future::poll_fn;
    use std::pin::Pin;
    use std::sync::Arc;

    use bytes::Bytes;
    use hyper::body::Body as _;
    use tokio::sync::mpsc;

    use super::*;
    use crate::socket::Connection;
    use crate::{Answering, Body, BodyStream, Guard, Handler, Options, Request, Response, serve};

    /// Sends each piece of the request back, and reports when its response is dropped.
    struct Echo(mpsc::UnboundedSender<()>);

    struct Dropped(mpsc::UnboundedSender<()>);

    impl Drop for Dropped {
        fn drop(&mut self) {
            _ = self.0.send(());
        }
    }

    impl Handler for Echo {
        fn answer(&self, mut request: Request) -> Answering {
            let dropped = Dropped(self.0.clone());
            let pieces = BodyStream::made_by(move |sender| async move {
                let _dropped = dropped;
                while let Some(Ok(piece)) = request.body.next().await {
                    _ = sender.send(piece).await;
                }
                std::future::pending::<()>().await;
            });
            crate::ready(Response::new(200, "text/plain", pieces))
        }
    }

    #[test]
    fn both_bodies_stream_the_guard_sees_the_authority_and_a_disconnect_drops_the_response() {
        let env = Env::sim(1);
        env.clone().block_on(async move {
            let address = ([127, 0, 0, 1], 80).into();
            let port = env.network().bind(address, &env::ListenOptions::default()).unwrap();
            let guard = Some(Guard::new(address, &[], &[]));
            let options = Options { streaming: true, guard, ..Options::default() };
            let (dropped, mut drops) = mpsc::unbounded_channel();
            let server =
                serve(env.clone(), port.listen().unwrap(), options, Arc::new(Echo(dropped)));
            drop(env.spawn("server", server));
            let halves = env.network().connect(address).await.unwrap().split();
            let connection = Connection::new(halves, Arc::default());
            let handshake = hyper::client::conn::http2::handshake(Streams(env.clone()), connection);
            let (mut client, driver) = handshake.await.unwrap();
            drop(env.spawn("client", driver));

            let foreign = hyper::Request::post("http://other.example/");
            let response = client.send_request(foreign.body(Body::from(Bytes::new())).unwrap());
            assert_eq!(response.await.unwrap().status(), 403);

            let (lines, mut queue) = mpsc::channel::<Bytes>(1);
            let body = BodyStream::made_by(|sender| async move {
                while let Some(line) = queue.recv().await {
                    _ = sender.send(line).await;
                }
            });
            let request = hyper::Request::post("http://localhost/").body(Body::from(body));
            let mut response = client.send_request(request.unwrap()).await.unwrap().into_body();
            for line in ["one", "two"] {
                env.sleep(std::time::Duration::from_mins(10)).await;
                lines.send(Bytes::from(line)).await.unwrap();
                let frame = poll_fn(|cx| Pin::new(&mut response).poll_frame(cx)).await;
                assert_eq!(frame.unwrap().unwrap().into_data().unwrap(), line);
            }
            assert!(drops.try_recv().is_err());
            drop((lines, response, client));
            assert_eq!(drops.recv().await, Some(()));
        });
    }
}

//! Recognises the protocol of a server that is not a broker by its first bytes.

use std::fmt;
use std::time::Duration;

use bytes::BytesMut;
use env::Env;

use crate::BoxFuture;
use crate::connection::within;

/// The protocol of a server that is not a broker.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Speaks {
    /// The server is a web server.
    Http,
    /// The server expects TLS.
    Tls,
    /// The protocol is unknown.
    Other,
}

impl fmt::Display for Speaks {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Http => "HTTP",
            Self::Tls => "TLS",
            Self::Other => "a protocol other than Kafka's",
        })
    }
}

impl Speaks {
    /// Recognises the protocol by the first bytes of a response.
    pub(crate) fn of(answer: &[u8]) -> Self {
        match answer {
            [b'H', b'T', b'T', b'P', ..] => Self::Http,
            // A TLS handshake or alert, of any version since SSL 3.
            [0x15 | 0x16, 3, ..] => Self::Tls,
            _ => Self::Other,
        }
    }
}

/// The time limit for a response.
const PROBE_TIMEOUT: Duration = Duration::from_secs(1);

/// A request that every web server responds to.
const HTTP_REQUEST: &[u8] = b"HEAD / HTTP/1.0\r\n\r\n";

/// A TLS 1.2 ClientHello with one cipher suite. A TLS server responds with its own hello or with an
/// alert.
const CLIENT_HELLO: &[u8] = &[
    0x16, 3, 1, 0, 45, // a record of the handshake, 45 bytes
    1, 0, 0, 41, 3, 3, // a ClientHello of 41 bytes, TLS 1.2
    0x6f, 0x74, 0x74, 0x6c, 0x61, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, // 32 random bytes, which
    0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, // need not be random to be rejected
    0, 0, 2, 0xc0, 0x2f, 1, 0, // no session, one suite, no compression
];

/// Tries other protocols on a server that does not respond to Kafka's. Returns `None` if it
/// responds to none of them either.
pub fn probe<'a>(env: &'a Env, host: &'a str, port: u16) -> BoxFuture<'a, Option<Speaks>> {
    Box::pin(async move {
        for question in [CLIENT_HELLO, HTTP_REQUEST] {
            let answer = within(env, PROBE_TIMEOUT, ask(env, host, port, question)).await.flatten();
            match answer.as_deref().map(Speaks::of) {
                Some(known @ (Speaks::Http | Speaks::Tls)) => return Some(known),
                Some(Speaks::Other) | None => {}
            }
        }
        None
    })
}

/// Returns the start of a response, if there is one.
async fn ask(env: &Env, host: &str, port: u16, question: &[u8]) -> Option<BytesMut> {
    let addresses = env.network().resolve(host, port).await.ok()?;
    let socket = env.network().connect(*addresses.first()?).await.ok()?;
    let (mut reader, mut writer) = socket.split();
    writer.write_all(question).await.ok()?;
    let mut answer = BytesMut::with_capacity(64);
    while answer.len() < 4 {
        if reader.read(&mut answer).await.ok()? == 0 {
            return None;
        }
    }
    Some(answer)
}

#[cfg(test)]
mod tests {
    use std::net::SocketAddr;

    use env::{ListenOptions, Sim};
    use wire::Str;

    use super::*;
    use crate::{Connection, Error};

    /// Returns the results for a server that always sends this response.
    fn told_of(answer: &'static [u8]) -> (Error, Option<Speaks>) {
        let sim = Sim::new(1);
        let (server, user) = (sim.node("server"), sim.node("user"));
        sim.block_on(async {
            let (serving, user) = (server.start(), user.start());
            let address = SocketAddr::new(server.address(), 9092);
            let port = serving.network().bind(address, &ListenOptions::default()).unwrap();
            let listener = port.listen().unwrap();
            let _task = serving.spawn("server", async move {
                while let Ok((socket, _)) = listener.accept().await {
                    let (mut reader, mut writer) = socket.split();
                    let _ = reader.read(&mut BytesMut::with_capacity(1024)).await;
                    let _ = writer.write_all(answer).await;
                    let _ = writer.shutdown().await;
                }
            });
            let timeout = Duration::from_secs(30);
            let opened = Connection::open(&user, "server", 9092, &Str::from("c"), timeout).await;
            (opened.unwrap_err(), probe(&user, "server", 9092).await)
        })
    }

    #[test]
    fn a_server_is_told_by_what_it_says_first() {
        let cases: [(&[u8], Speaks); 2] = [
            (b"HTTP/1.1 400 Bad Request\r\n\r\n", Speaks::Http),
            (&[0x15, 3, 3, 0, 2, 2, 70], Speaks::Tls),
        ];
        for (answer, expected) in cases {
            let (error, probed) = told_of(answer);
            assert!(matches!(error, Error::Foreign { speaks, .. } if speaks == expected));
            assert_eq!(probed, Some(expected));
        }
        let (error, probed) = told_of(b"SSH-2.0-OpenSSH_9.2\r\n");
        assert!(matches!(error, Error::Foreign { speaks: Speaks::Other, .. }));
        assert_eq!(probed, None);
        let (error, probed) = told_of(b"");
        assert!(matches!(error, Error::Connection { .. }), "{error:?}");
        assert_eq!(probed, None);
    }
}

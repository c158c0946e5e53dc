//! Why a connection ends, and how that is counted and logged.

use std::io;

use crate::connection::Served;
use crate::foreign::Foreign;
use crate::server::Shared;

#[derive(Debug)]
pub(crate) enum End {
    ByPeer,
    Io(io::Error),
    BadLength(i32),
    /// The request is longer than its API allows.
    TooLong {
        api_key: i16,
        length: usize,
        max: usize,
    },
    Foreign(Foreign),
    ByHandler(String),
    Panic(String),
    /// The connection carries no more requests, but the channels of a tunnel.
    Tunnel,
}

pub(crate) fn report(shared: &Shared, served: &Served, end: &End) {
    let counters = served.counters();
    let (listener, peer) = (&served.context.listener, served.context.peer);
    match end {
        End::ByPeer | End::Tunnel => tracing::trace!(%listener, %peer, "closed by the client"),
        End::Io(error) if served.context.tls.as_ref().is_some_and(|tls| !tls.is_known()) => {
            counters.handshakes_failed.add(1);
            let Some(more) = shared.gate.pass(shared.env.clock()) else { return };
            tracing::info!(
                %listener,
                %peer,
                more,
                "closed a connection: TLS handshake failed: {error}"
            );
        }
        End::Io(error) => tracing::debug!(%listener, %peer, "connection lost: {error}"),
        End::ByHandler(reason) => {
            counters.handler_closes.add(1);
            tracing::debug!(%listener, %peer, "closed a connection: {reason}");
        }
        End::Panic(message) => {
            counters.handler_panics.add(1);
            tracing::error!(
                %listener,
                %peer,
                "closed a connection: the request handler panicked: {message}"
            );
        }
        End::BadLength(length) => {
            counters.bad_lengths.add(1);
            let Some(more) = shared.gate.pass(shared.env.clock()) else { return };
            let bound = shared.limits.request_bytes_max;
            tracing::warn!(
                %listener, %peer, more,
                "closed a connection: request size {length} is outside the allowed range of 0 to \
                 {bound} bytes (socket.request.max.bytes)"
            );
        }
        End::TooLong { api_key, length, max } => {
            counters.bad_lengths.add(1);
            let Some(more) = shared.gate.pass(shared.env.clock()) else { return };
            tracing::warn!(
                %listener, %peer, more,
                "closed a connection: request size {length} exceeds the limit of {max} bytes for \
                 API key {api_key}"
            );
        }
        End::Foreign(foreign) => {
            counters.foreign_protocols.add(1);
            let Some(more) = shared.gate.pass(shared.env.clock()) else { return };
            let what = match foreign {
                Foreign::Http => "received an HTTP request on a Kafka listener",
                Foreign::Tls => {
                    "received a TLS handshake on a listener without TLS; check the client's \
                     security.protocol"
                }
            };
            tracing::warn!(%listener, %peer, more, "closed a connection: {what}");
        }
    }
}

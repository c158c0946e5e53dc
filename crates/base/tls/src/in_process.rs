//! TLS for a client in the server's process. Its bytes need no encryption and its server no proof,
//! but its certificate may name its user.

use std::io;

use rustls::{Connection, ServerConnection};

use crate::session::Peer;
use crate::{Acceptor, Connector, rejection};

/// A handshake takes two round trips, or three after a retry.
const ROUND_TRIPS_MAX: usize = 4;

impl Acceptor {
    /// Returns what a handshake with `client` tells about it. If the server asks for certificates, that
    /// handshake runs in memory, with all its checks.
    ///
    /// # Errors
    /// The handshake fails.
    pub fn identify(&self, client: &Connector, host: &str) -> io::Result<Peer> {
        let peer = Peer::default();
        let Some(config) = self.config_if_asking_for_certificates() else {
            return peer.note(None, None).map(|()| peer);
        };
        let mut client = Connection::from(client.begin(&self.files, host)?);
        let mut server = Connection::from(ServerConnection::new(config).map_err(io::Error::other)?);
        for _ in 0..ROUND_TRIPS_MAX {
            transfer(&mut client, &mut server)?;
            if !server.is_handshaking() {
                return peer.note(server.peer_certificates(), Some(&*self.mapping)).map(|()| peer);
            }
            transfer(&mut server, &mut client)?;
        }
        Err(io::Error::other("the TLS handshake does not end"))
    }
}

pub(crate) fn transfer(from: &mut Connection, to: &mut Connection) -> io::Result<()> {
    let mut bytes = Vec::new();
    while from.wants_write() {
        from.write_tls(&mut bytes)?;
    }
    let mut rest = &bytes[..];
    while !rest.is_empty() && to.read_tls(&mut rest)? > 0 {
        to.process_new_packets().map_err(rejection::explain)?;
    }
    Ok(())
}

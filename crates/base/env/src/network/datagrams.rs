//! Ports for datagrams (UDP).

use std::io;
use std::net::SocketAddr;

use bytes::BytesMut;
use tokio::net::UdpSocket;

#[cfg(feature = "sim")]
use super::sim;

/// Sends and receives datagrams until it is dropped.
#[derive(Debug)]
pub struct Datagrams(Kind);

#[derive(Debug)]
enum Kind {
    Os(UdpSocket),
    #[cfg(feature = "sim")]
    Sim(sim::SimDatagrams),
}

impl Datagrams {
    pub(super) fn os(socket: UdpSocket) -> Self {
        Self(Kind::Os(socket))
    }

    #[cfg(feature = "sim")]
    pub(super) fn sim(port: sim::SimDatagrams) -> Self {
        Self(Kind::Sim(port))
    }

    /// Returns the address. If port 0 was requested, it has the actual port.
    ///
    /// # Errors
    /// The system does not tell.
    pub fn address(&self) -> io::Result<SocketAddr> {
        match &self.0 {
            Kind::Os(socket) => socket.local_addr(),
            #[cfg(feature = "sim")]
            Kind::Sim(port) => Ok(port.address()),
        }
    }

    /// Waits for the next datagram, and appends it to `buf`. What does not fit into the spare
    /// capacity, which the caller must have reserved, is cut off. A dropped future loses nothing.
    ///
    /// # Errors
    /// A network error; the port can still be used.
    pub async fn receive(&self, buf: &mut BytesMut) -> io::Result<SocketAddr> {
        match &self.0 {
            Kind::Os(socket) => socket.recv_buf_from(buf).await.map(|(_, sender)| sender),
            #[cfg(feature = "sim")]
            Kind::Sim(port) => Ok(port.receive(buf).await),
        }
    }

    /// Sends a datagram. Nobody says whether it arrives.
    ///
    /// # Errors
    /// It is too long, or a network error.
    pub async fn send(&self, bytes: &[u8], to: SocketAddr) -> io::Result<()> {
        match &self.0 {
            Kind::Os(socket) => socket.send_to(bytes, to).await.map(drop),
            #[cfg(feature = "sim")]
            Kind::Sim(port) => {
                port.send(bytes, to);
                Ok(())
            }
        }
    }

    /// Returns how many datagrams were lost because they came faster than they were received; 0
    /// where the system does not count them.
    #[must_use]
    pub fn lost(&self) -> u64 {
        match &self.0 {
            Kind::Os(socket) => {
                crate::platform::network::lost_datagrams(socket).unwrap_or_default()
            }
            #[cfg(feature = "sim")]
            Kind::Sim(port) => port.lost(),
        }
    }
}

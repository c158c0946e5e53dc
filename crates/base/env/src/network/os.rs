//! Real connections and datagrams.

use std::future::poll_fn;
use std::io::{self, IoSlice};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket};
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use rustix::io::Errno;
use rustix::net::{SendAncillaryBuffer, send, sendmsg};
use socket2::{Domain, Protocol, Type};
use tokio::io::Interest;
use tokio::net::{TcpListener, TcpSocket, TcpStream};

use super::listen::ListenOptions;
use super::socket::Socket;
use crate::files::OsFile;
use crate::open_files::{self, Priority, Slot};
use crate::platform::network as platform;

/// The kernel's limit on pieces per call (`IOV_MAX`).
const PIECES_PER_CALL_MAX: usize = 1024;

/// The shortest interval between keepalive probes; the kernel counts whole seconds.
const PROBE_PERIOD_MIN: Duration = Duration::from_secs(1);

#[derive(Debug)]
pub(super) struct OsPort {
    socket: socket2::Socket,
    address: SocketAddr,
    backlog: u32,
    priority: Priority,
    /// See [`ListenOptions::both_loopbacks`].
    ipv6: Option<socket2::Socket>,
}

#[derive(Debug)]
pub(super) struct OsListener {
    main: TcpListener,
    ipv6: Option<TcpListener>,
    address: SocketAddr,
    priority: Priority,
}

/// A connection's place in the budget of the listeners; `None` if this process has connected.
pub(super) type Accepted = Option<Arc<Slot>>;

pub(super) fn bind(address: SocketAddr, options: &ListenOptions) -> io::Result<OsPort> {
    if let Some(early) = super::early::socket_at(address) {
        let socket = early.try_clone()?;
        let ListenOptions { backlog, priority, .. } = *options;
        return Ok(OsPort { socket, address, backlog, priority, ipv6: None });
    }
    let port = bind_exactly(address, options);
    match port.as_ref().err().and_then(|error| without_ipv6(address, error)) {
        Some(address) => bind_exactly(address, options),
        None => port,
    }
}

/// Returns the IPv4 address for all interfaces if `address` is the IPv6 one and the error says that
/// the system has no IPv6 (`ipv6.disable=1`).
fn without_ipv6(address: SocketAddr, error: &io::Error) -> Option<SocketAddr> {
    let is_missing = error.raw_os_error() == Some(Errno::AFNOSUPPORT.raw_os_error());
    (is_missing && address.is_ipv6() && address.ip().is_unspecified())
        .then(|| SocketAddr::from((Ipv4Addr::UNSPECIFIED, address.port())))
}

fn bind_exactly(address: SocketAddr, options: &ListenOptions) -> io::Result<OsPort> {
    for other in platform::shadowing_addresses(address) {
        match bound(other, options, false) {
            Err(error) if error.kind() == io::ErrorKind::AddrInUse => return Err(error),
            _ => {}
        }
    }
    if options.reuse_port && address.port() != 0 {
        // Any process of the same user can share a shared port. A second server would then silently
        // get half of the connections. So first check that the port is free. A port that this
        // process already shares passes this check, because nobody listens on it yet.
        drop(bound(address, options, false)?);
    }
    let socket = bound(address, options, options.reuse_port)?;
    let address = socket.local_addr()?.as_socket().unwrap_or(address);
    let mut ipv6 = None;
    if options.both_loopbacks && address.ip() == Ipv4Addr::LOCALHOST {
        let other = SocketAddr::from((Ipv6Addr::LOCALHOST, address.port()));
        // As above, the port must not be shared with another process.
        let is_free = bound(other, options, false).map(drop);
        let socket = is_free.and_then(|()| bound(other, options, options.reuse_port));
        ipv6 = on_ipv6_loopback(socket, address.port());
    }
    Ok(OsPort { socket, address, backlog: options.backlog, priority: options.priority, ipv6 })
}

/// Many hosts have no IPv6, so the server goes on without it.
fn on_ipv6_loopback<T>(result: io::Result<T>, port: u16) -> Option<T> {
    match &result {
        Err(error) if error.kind() == io::ErrorKind::AddrInUse => {
            tracing::warn!(
                "another program listens on [::1]:{port}, and may get clients of localhost"
            );
        }
        Err(error) => tracing::debug!("cannot listen on [::1]:{port}: {error}"),
        Ok(_) => {}
    }
    result.ok()
}

pub(super) fn bound(
    address: SocketAddr,
    options: &ListenOptions,
    reuse_port: bool,
) -> io::Result<socket2::Socket> {
    let socket =
        socket2::Socket::new(Domain::for_address(address), Type::STREAM, Some(Protocol::TCP))?;
    // With this option a restarted server can listen while old connections are still closing.
    socket.set_reuse_address(true)?;
    if reuse_port {
        socket.set_reuse_port(true)?;
    }
    // Connections inherit all these options, so they need not be set for each.
    socket.set_tcp_nodelay(true)?;
    socket.set_keepalive(true)?;
    if let Some(bytes) = options.receive_buffer {
        socket.set_recv_buffer_size(bytes)?;
    }
    if let Some(bytes) = options.send_buffer {
        socket.set_send_buffer_size(bytes)?;
    }
    if address.is_ipv6() && address.ip().is_unspecified() {
        // As in Java, "all interfaces" includes both IPv4 and IPv6.
        socket.set_only_v6(false)?;
    }
    socket.set_nonblocking(true)?;
    socket.bind(&address.into())?;
    Ok(socket)
}

impl OsPort {
    pub(super) fn address(&self) -> SocketAddr {
        self.address
    }

    pub(super) fn listen(self) -> io::Result<OsListener> {
        let Self { socket, address, backlog, priority, ipv6 } = self;
        open_files::raise();
        let listen = |socket: socket2::Socket| {
            socket.listen(i32::try_from(backlog.max(1)).unwrap_or(i32::MAX))?;
            TcpListener::from_std(socket.into())
        };
        let main = listen(socket)?;
        let ipv6 = ipv6.and_then(|socket| on_ipv6_loopback(listen(socket), address.port()));
        Ok(OsListener { main, ipv6, address, priority })
    }
}

impl OsListener {
    fn poll_accept(&self, cx: &mut Context<'_>) -> Poll<io::Result<(TcpStream, SocketAddr)>> {
        match (self.main.poll_accept(cx), &self.ipv6) {
            (Poll::Pending, Some(ipv6)) => ipv6.poll_accept(cx),
            (accepted, _) => accepted,
        }
    }
}

pub(super) fn bind_datagrams(
    address: SocketAddr,
    receive_buffer: Option<usize>,
) -> io::Result<tokio::net::UdpSocket> {
    let bound = |address: SocketAddr| {
        let domain = Domain::for_address(address);
        let socket = socket2::Socket::new(domain, Type::DGRAM, Some(Protocol::UDP))?;
        if let Some(bytes) = receive_buffer {
            socket.set_recv_buffer_size(bytes)?;
        }
        if address.is_ipv6() && address.ip().is_unspecified() {
            socket.set_only_v6(false)?;
        }
        socket.set_nonblocking(true)?;
        socket.bind(&address.into())?;
        tokio::net::UdpSocket::from_std(socket.into())
    };
    let socket = bound(address);
    match socket.as_ref().err().and_then(|error| without_ipv6(address, error)) {
        Some(address) => bound(address),
        None => socket,
    }
}

pub(super) async fn accept(listener: &OsListener) -> io::Result<(Socket, SocketAddr)> {
    loop {
        match poll_fn(|cx| listener.poll_accept(cx)).await {
            Ok((stream, peer)) => {
                let slot = open_files::admit(listener.address, listener.priority, &stream).await;
                return Ok((Socket::os(stream, peer, Some(slot)), peer));
            }
            // The client closed the connection while it waited in the queue.
            Err(error) if error.kind() == io::ErrorKind::ConnectionAborted => {}
            Err(error) => return Err(open_files::relieved(error)),
        }
    }
}

pub(super) async fn connect(address: SocketAddr) -> io::Result<Socket> {
    let socket = if address.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() };
    let socket = socket.map_err(open_files::relieved)?;
    open_files::check_outgoing(&socket)?;
    let stream = socket.connect(address).await?;
    stream.set_nodelay(true)?;
    let peer = stream.peer_addr()?;
    Ok(Socket::os(stream, peer, None))
}

/// Has the kernel probe whether the other host is there, and close the connection if it
/// hears nothing for `silence_max`.
pub(super) fn give_up_after(stream: &TcpStream, silence_max: Duration) -> io::Result<()> {
    let socket = socket2::SockRef::from(stream);
    let period = Duration::from_secs(silence_max.as_secs() / 8).max(PROBE_PERIOD_MIN);
    let keepalive = socket2::TcpKeepalive::new().with_time(period).with_interval(period);
    socket.set_tcp_keepalive(&keepalive)?;
    platform::set_user_timeout(stream, silence_max)
}

/// Sends some of the pieces. With `more`, the kernel may hold back a last packet that is not full,
/// and add to it what the caller sends next.
pub(super) fn poll_send(
    stream: &TcpStream,
    cx: &mut Context<'_>,
    pieces: &[IoSlice<'_>],
    more: bool,
) -> Poll<io::Result<usize>> {
    let pieces = &pieces[..pieces.len().min(PIECES_PER_CALL_MAX)];
    let flags = platform::send_flags(more);
    poll_write_with(stream, cx, || match pieces {
        // The kernel has less to look at.
        [piece] => Ok(send(stream, piece, flags)?),
        pieces => Ok(sendmsg(stream, pieces, &mut SendAncillaryBuffer::default(), flags)?),
    })
}

/// Sends some of `len` bytes of a file from `offset`.
pub(super) fn poll_send_file(
    stream: &TcpStream,
    cx: &mut Context<'_>,
    file: &OsFile,
    offset: u64,
    len: u64,
) -> Poll<io::Result<usize>> {
    let send = |file: &std::fs::File| platform::send_file(stream, file, offset, len);
    poll_write_with(stream, cx, || file.send_with(offset, len, send))
}

fn poll_write_with(
    stream: &TcpStream,
    cx: &mut Context<'_>,
    mut write: impl FnMut() -> io::Result<usize>,
) -> Poll<io::Result<usize>> {
    loop {
        ready!(stream.poll_write_ready(cx))?;
        match stream.try_io(Interest::WRITABLE, &mut write) {
            Err(error)
                if matches!(
                    error.kind(),
                    io::ErrorKind::WouldBlock | io::ErrorKind::Interrupted
                ) => {}
            result => return Poll::Ready(result),
        }
    }
}

/// Tells whether an interface of this machine has the address and other machines can reach it
/// there. This check is needed because a name server may give the host name to another machine, or
/// answer to every name.
pub(super) fn is_own_to_others(address: SocketAddr) -> bool {
    let ip = address.ip();
    !ip.is_loopback() && !ip.is_unspecified() && UdpSocket::bind((ip, 0)).is_ok()
}

/// Returns the address from which this machine talks to others, if it has a route to any. Nothing
/// is sent: connecting a datagram socket only selects the route. The target addresses are reserved
/// for documentation (RFC 5737, RFC 3849).
pub(super) fn own_address() -> Option<IpAddr> {
    let beyond = ["198.51.100.1", "2001:db8::1"].into_iter().filter_map(|ip| ip.parse().ok());
    // Without a default route, the networks that the machine is attached to remain.
    beyond.chain(platform::attached_addresses()).find_map(|other: IpAddr| {
        let socket = UdpSocket::bind(if other.is_ipv4() { "0.0.0.0:0" } else { "[::]:0" }).ok()?;
        socket.connect((other, 9)).ok()?;
        Some(socket.local_addr().ok()?.ip()).filter(|address| !address.is_loopback())
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_host_name_is_that_of_uname() {
        let uname = std::process::Command::new("uname").arg("-n").output().unwrap();
        assert_eq!(platform::host_name(), String::from_utf8(uname.stdout).unwrap().trim());
    }

    #[test]
    fn all_interfaces_are_those_of_ipv4_where_there_is_no_ipv6() {
        let missing = io::Error::from_raw_os_error(Errno::AFNOSUPPORT.raw_os_error());
        let taken = io::Error::from_raw_os_error(Errno::ADDRINUSE.raw_os_error());
        let address = |text: &str| text.parse::<SocketAddr>().unwrap();
        let all = address("[::]:9092");
        assert_eq!(without_ipv6(all, &missing), Some(address("0.0.0.0:9092")));
        assert_eq!(without_ipv6(all, &taken), None);
        // An address of one interface must not become "all interfaces".
        assert_eq!(without_ipv6(address("[::1]:9092"), &missing), None);
    }

    #[test]
    fn a_name_for_another_machine_is_not_that_of_this_one() {
        let is_own = |ip: IpAddr| is_own_to_others(SocketAddr::from((ip, 0)));
        // An address for documentation (RFC 5737), the loopback addresses, and the unspecified one.
        for ip in ["198.51.100.1", "127.0.0.1", "::1", "0.0.0.0"] {
            assert!(!is_own(ip.parse().unwrap()), "{ip}");
        }
        assert!(own_address().is_none_or(is_own));
    }
}

//! Socket calls, and facts about the host's network.

use std::fs::File;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use rustix::net::SendFlags;
use tokio::net::TcpStream;

pub(crate) const BALANCES_SHARED_PORTS: bool = true;
pub(crate) const ADDRESSES_COMMAND: &str = "ip address";

/// The maximum number of bytes in one `sendfile` call, which limits how long a thread stays in the
/// kernel.
const SEND_FILE_MAX: u64 = 1 << 20;

pub(crate) fn port_owner_command(port: u16) -> String {
    format!("ss -ltunp 'sport = :{port}'")
}

/// Returns none: Linux itself rejects an address that overlaps with a listener's.
pub(crate) fn shadowing_addresses(_address: SocketAddr) -> Vec<SocketAddr> {
    Vec::new()
}

#[inline]
pub(crate) fn send_flags(more: bool) -> SendFlags {
    SendFlags::NOSIGNAL | if more { SendFlags::MORE } else { SendFlags::empty() }
}

#[inline]
pub(crate) fn send_file(
    stream: &TcpStream,
    file: &File,
    mut offset: u64,
    len: u64,
) -> io::Result<usize> {
    Ok(rustix::fs::sendfile(stream, file, Some(&mut offset), len.min(SEND_FILE_MAX) as usize)?)
}

/// Unlike keepalive probes, this timeout also closes a connection with unacknowledged data.
pub(crate) fn set_user_timeout(stream: &TcpStream, timeout: Duration) -> io::Result<()> {
    socket2::SockRef::from(stream).set_tcp_user_timeout(Some(timeout))
}

#[allow(unsafe_code, reason = "neither rustix nor socket2 has this option")]
pub(crate) fn set_low_water_mark(stream: &TcpStream, bytes: usize) -> io::Result<()> {
    use std::os::fd::AsRawFd;
    let bytes = libc::c_int::try_from(bytes).map_err(io::Error::other)?;
    let (value, size) = ((&raw const bytes).cast(), size_of_val(&bytes) as libc::socklen_t);
    // SAFETY: The borrowed stream keeps its descriptor open, and `value` points to `size` bytes that
    // live until the call returns.
    let result = unsafe {
        libc::setsockopt(stream.as_raw_fd(), libc::SOL_SOCKET, libc::SO_RCVLOWAT, value, size)
    };
    if result == 0 { Ok(()) } else { Err(io::Error::last_os_error()) }
}

/// Returns how many datagrams the kernel threw away because the socket's buffer was full.
pub(crate) fn lost_datagrams(socket: &tokio::net::UdpSocket) -> Option<u64> {
    let file = if socket.local_addr().ok()?.is_ipv6() { "udp6" } else { "udp" };
    let table = std::fs::read_to_string(format!("/proc/self/net/{file}")).ok()?;
    let inode = rustix::fs::fstat(socket).ok()?.st_ino.to_string();
    // sl, two addresses, state, queues, timer, retransmits, user, timeout, inode, references,
    // pointer, drops.
    let mut rows = table.lines().map(|line| line.split_ascii_whitespace().collect::<Vec<_>>());
    rows.find(|row| row.get(9) == Some(&&*inode))?.get(12)?.parse().ok()
}

/// Returns the machine's host name.
pub(crate) fn host_name() -> String {
    std::fs::read_to_string("/proc/sys/kernel/hostname").unwrap_or_default().trim().to_owned()
}

/// Returns an address in each IPv4 network that the machine is attached to.
pub(crate) fn attached_addresses() -> Vec<IpAddr> {
    attached_networks(&std::fs::read_to_string("/proc/net/route").unwrap_or_default()).collect()
}

/// Returns the first host address of each network in the kernel's IPv4 routing table.
fn attached_networks(routes: &str) -> impl Iterator<Item = IpAddr> {
    routes.lines().filter_map(|line| {
        let network = u32::from_str_radix(line.split_whitespace().nth(1)?, 16).ok()?;
        let network = u32::from_be_bytes(network.to_ne_bytes());
        (network != 0).then(|| IpAddr::from((network | 1).to_be_bytes()))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn routes_name_the_attached_networks() {
        let network = u32::from_ne_bytes([192, 0, 2, 0]);
        let routes = format!("Iface\tDestination\neth0\t00000000\neth1\t{network:08X}\n");
        assert_eq!(attached_networks(&routes).collect::<Vec<_>>(), [IpAddr::from([192, 0, 2, 1])]);
    }
}

//! Socket calls, and facts about the host's network.

use std::fs::File;
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::os::unix::fs::FileExt;
use std::time::Duration;

use rustix::net::SendFlags;
use tokio::net::TcpStream;

/// With `SO_REUSEPORT`, macOS gives all connections to one of the sockets.
pub(crate) const BALANCES_SHARED_PORTS: bool = false;
pub(crate) const ADDRESSES_COMMAND: &str = "ifconfig";

/// The most bytes of a file to read for one send. Those that the socket does not take are read again.
const SEND_FILE_MAX: u64 = 64 << 10;

pub(crate) fn port_owner_command(port: u16) -> String {
    format!("lsof -nP -i :{port}")
}

/// Returns the addresses that must be free as well. With `SO_REUSEADDR`, macOS lets one server
/// listen on all interfaces and another on loopback, and gives local clients to the latter.
pub(crate) fn shadowing_addresses(address: SocketAddr) -> Vec<SocketAddr> {
    let [all_v4, all_v6] = [IpAddr::from(Ipv4Addr::UNSPECIFIED), Ipv6Addr::UNSPECIFIED.into()];
    let [local_v4, local_v6] = [IpAddr::from(Ipv4Addr::LOCALHOST), Ipv6Addr::LOCALHOST.into()];
    let ips = match (address.ip().is_unspecified(), address.is_ipv4()) {
        _ if address.port() == 0 => vec![],
        (true, true) => vec![local_v4, all_v6],
        (true, false) => vec![local_v4, local_v6, all_v4],
        (false, true) => vec![all_v4, all_v6],
        (false, false) => vec![all_v6],
    };
    ips.into_iter().map(|ip| SocketAddr::new(ip, address.port())).collect()
}

/// `MSG_NOSIGNAL` is not needed: on macOS, `socket2` and `mio` set `SO_NOSIGPIPE` on their sockets.
pub(crate) fn send_flags(_more: bool) -> SendFlags {
    SendFlags::empty()
}

pub(crate) fn send_file(
    stream: &TcpStream,
    file: &File,
    offset: u64,
    len: u64,
) -> io::Result<usize> {
    let mut buf = vec![0; len.min(SEND_FILE_MAX) as usize];
    let count = file.read_at(&mut buf, offset)?;
    Ok(rustix::net::send(stream, &buf[..count], send_flags(false))?)
}

/// Does nothing: keepalive probes close an idle connection, and request timeouts a busy one.
pub(crate) fn set_user_timeout(_stream: &TcpStream, _timeout: Duration) -> io::Result<()> {
    Ok(())
}

pub(crate) fn set_low_water_mark(_stream: &TcpStream, _bytes: usize) -> io::Result<()> {
    Err(io::ErrorKind::Unsupported.into())
}

pub(crate) fn lost_datagrams(_socket: &tokio::net::UdpSocket) -> Option<u64> {
    None
}

pub(crate) fn host_name() -> String {
    sysinfo::System::host_name().unwrap_or_default()
}

/// Returns an address in each IPv4 network that the machine is attached to.
pub(crate) fn attached_addresses() -> Vec<IpAddr> {
    let Ok(interfaces) = sysinfo::Networks::new_with_refreshed_list() else { return Vec::new() };
    let networks = interfaces.values().flat_map(sysinfo::NetworkData::ip_networks);
    let mut addresses: Vec<_> = networks.map(|it| it.addr).filter(IpAddr::is_ipv4).collect();
    // The node should advertise the same address after each start.
    addresses.sort();
    addresses
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn overlapping_addresses_must_be_free() {
        let of = |address: &str| format!("{:?}", shadowing_addresses(address.parse().unwrap()));
        assert_eq!(of("[::]:9092"), "[127.0.0.1:9092, [::1]:9092, 0.0.0.0:9092]");
        assert_eq!(of("0.0.0.0:9092"), "[127.0.0.1:9092, [::]:9092]");
        assert_eq!(of("127.0.0.1:9092"), "[0.0.0.0:9092, [::]:9092]");
        assert_eq!(of("127.0.0.1:0"), "[]");
    }

    #[test]
    fn interfaces_are_listed() {
        assert!(attached_addresses().contains(&Ipv4Addr::LOCALHOST.into()));
    }
}

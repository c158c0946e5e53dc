//! An allow list of the hosts that code may connect to on behalf of somebody untrusted.

use std::collections::HashSet;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::str::FromStr;

use parking_lot::Mutex;

/// Above this number of resolved addresses, all are forgotten and have to be resolved again.
const RESOLVED_MAX: usize = 4_096;

/// Entries such as `db.example.com:5432`, `*.example.com:443` and `10.0.0.7:*`, separated by commas.
/// The default allows nothing.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AllowedHosts(Vec<(String, Option<u16>)>);

impl FromStr for AllowedHosts {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let entries = text.split(',').map(str::trim).filter(|entry| !entry.is_empty());
        let parsed = entries.map(|entry| {
            parse_entry(entry)
                .ok_or_else(|| format!("'{entry}' is not HOST:PORT, *.DOMAIN:PORT or HOST:*"))
        });
        parsed.collect::<Result<_, _>>().map(Self)
    }
}

fn parse_entry(entry: &str) -> Option<(String, Option<u16>)> {
    let (host, port) = entry.rsplit_once(':')?;
    let port = if port == "*" { None } else { Some(port.parse().ok()?) };
    let host = normalized(host);
    let is_valid = match host.strip_prefix("*.") {
        // `*.1` would match IP addresses.
        Some(domain) => is_name(domain) && domain.ends_with(|c: char| c.is_ascii_alphabetic()),
        None => is_name(&host) || host.parse::<IpAddr>().is_ok(),
    };
    is_valid.then_some((host, port))
}

fn normalized(host: &str) -> String {
    host.trim_matches(['[', ']']).to_ascii_lowercase()
}

fn is_name(host: &str) -> bool {
    !host.is_empty() && host.bytes().all(|it| it.is_ascii_alphanumeric() || b".-_".contains(&it))
}

/// Whether an address is this machine's loopback interface, or where clouds serve credentials.
fn is_internal(address: IpAddr) -> bool {
    match address.to_canonical() {
        IpAddr::V4(it) => {
            let octets = it.octets();
            it.is_loopback()
                || it.is_link_local()
                || matches!(octets, [0, ..] | [100, 100, 100, 200])
        }
        IpAddr::V6(it) => {
            let is_of_cloud = matches!(it.segments(), [0xfd00, 0xec2, ..] | [0xfd20, 0xce, ..]);
            it.is_loopback() || it.is_unspecified() || it.is_unicast_link_local() || is_of_cloud
        }
    }
}

impl AllowedHosts {
    fn allows(&self, host: &str, port: u16) -> bool {
        let host = normalized(host);
        self.0.iter().any(|(pattern, allowed_port)| {
            let matches = match pattern.strip_prefix('*') {
                Some(suffix) => is_name(&host) && host.ends_with(suffix),
                None => *pattern == host,
            };
            matches && allowed_port.is_none_or(|allowed| allowed == port)
        })
    }
}

/// Lets a network connect only to addresses that it has resolved from allowed names.
#[derive(Debug)]
pub(super) struct Restriction {
    hosts: AllowedHosts,
    /// The setting with the list, for errors.
    setting: &'static str,
    resolved: Mutex<HashSet<SocketAddr>>,
}

impl Restriction {
    pub(super) fn new(hosts: AllowedHosts, setting: &'static str) -> Self {
        Self { hosts, setting, resolved: Mutex::default() }
    }

    fn denied(&self, what: impl std::fmt::Display) -> io::Error {
        io::Error::new(
            io::ErrorKind::PermissionDenied,
            format!("{what} is not in {}", self.setting),
        )
    }

    pub(super) fn check_name(&self, host: &str, port: u16) -> io::Result<()> {
        let denied = || self.denied(format_args!("{host}:{port}"));
        self.hosts.allows(host, port).then_some(()).ok_or_else(denied)
    }

    /// Checks the addresses of an allowed name. Whoever controls its DNS records must not get to an
    /// internal address, so such an address has to be listed itself.
    pub(super) fn admit(&self, host: &str, addresses: &[SocketAddr]) -> io::Result<()> {
        for address in addresses.iter().filter(|address| is_internal(address.ip())) {
            let is_localhost = host.eq_ignore_ascii_case("localhost") && address.ip().is_loopback();
            if !is_localhost {
                self.check_name(&address.ip().to_string(), address.port())?;
            }
        }
        let mut resolved = self.resolved.lock();
        if resolved.len() >= RESOLVED_MAX {
            resolved.clear();
        }
        resolved.extend(addresses);
        Ok(())
    }

    pub(super) fn check_address(&self, address: SocketAddr) -> io::Result<()> {
        let resolved = self.resolved.lock();
        resolved.contains(&address).then_some(()).ok_or_else(|| self.denied(address))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_listed_hosts_and_ports_are_allowed() {
        let hosts: AllowedHosts = "DB.test:5432, *.shop.test:*,[::1]:1".parse().unwrap();
        for (host, port) in [("db.TEST", 5432), ("a.b.shop.test", 9), ("[::1]", 1), ("::1", 1)] {
            assert!(hosts.allows(host, port), "{host}:{port}");
        }
        for host in ["db.test", "xdb.test", "shop.test", "myshop.test", "::1%a.shop.test", ""] {
            assert!(!hosts.allows(host, 9), "{host}");
        }
        for invalid in ["db", "*:1", "*.1:1", "a*:1", "db:x", ":1", "http://db:1", "10.0.0.0/8:1"] {
            assert!(invalid.parse::<AllowedHosts>().is_err(), "{invalid}");
        }
    }

    #[test]
    fn a_name_leads_to_an_internal_address_only_if_that_is_listed() {
        let hosts = "*.shop.test:1,localhost:1,127.0.0.2:1".parse().unwrap();
        let restriction = Restriction::new(hosts, "hosts");
        let admits = |host, ip: &str| {
            let address = SocketAddr::new(ip.parse().unwrap(), 1);
            assert!(restriction.check_address(address).is_err());
            _ = restriction.admit(host, &[address]);
            restriction.check_address(address).is_ok()
        };
        for ip in ["127.0.0.1", "::ffff:127.0.0.1", "0.0.0.0", "::", "169.254.1.1", "fe80::1"] {
            assert!(!admits("a.shop.test", ip), "{ip}");
        }
        assert!(admits("a.shop.test", "192.0.2.1") && admits("a.shop.test", "127.0.0.2"));
        assert!(admits("localhost", "127.0.0.1"));
    }
}

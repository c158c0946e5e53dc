//! The routing tables of a Linux network namespace.

use std::net::{IpAddr, Ipv4Addr};

use env::{Files, OpenOptions};

/// How much of a table is read. A container has a few routes of at most 150 bytes each.
const TABLE_BYTES_MAX: usize = 16 << 10;

/// A route. IPv4 addresses are mapped to IPv6.
struct Route {
    network: u128,
    prefix_length: u32,
    gateway: Option<u128>,
}

pub(super) struct Routes(Vec<Route>);

impl Routes {
    /// Reads the tables from the kernel's memory. One that cannot be read has no routes.
    pub(super) fn read(files: &Files) -> Self {
        let table = |path| read_table(files, path).unwrap_or_default();
        let (v4, v6) = (table("/proc/net/route"), table("/proc/net/ipv6_route"));
        Self(v4.lines().filter_map(parse_v4).chain(v6.lines().filter_map(parse_v6)).collect())
    }

    pub(super) fn is_gateway(&self, address: IpAddr) -> bool {
        self.0.iter().any(|route| route.gateway == Some(bits(address)))
    }

    /// Whether the address is on a network that is reached without a gateway.
    pub(super) fn is_on_link(&self, address: IpAddr) -> bool {
        // The IPv6 table ends with a route for everything that only rejects.
        let mut direct = self.0.iter().filter(|it| it.gateway.is_none() && it.prefix_length > 0);
        direct.any(|route| (route.network ^ bits(address)).leading_zeros() >= route.prefix_length)
    }
}

fn read_table(files: &Files, path: &str) -> Option<String> {
    let file = files.open(path, OpenOptions::read()).ok()?;
    let (mut content, mut length) = (vec![0; TABLE_BYTES_MAX], 0);
    while let Ok(count @ 1..) = file.read_at(&mut content[length..], length as u64) {
        length += count;
    }
    // The limit may have cut the last line.
    content.truncate(content.iter().rposition(|byte| *byte == b'\n')?);
    String::from_utf8(content).ok()
}

fn bits(address: IpAddr) -> u128 {
    match address {
        IpAddr::V4(address) => address.to_ipv6_mapped().to_bits(),
        IpAddr::V6(address) => address.to_bits(),
    }
}

fn parse_v4(line: &str) -> Option<Route> {
    let column = |index| u32::from_str_radix(line.split_whitespace().nth(index)?, 16).ok();
    let address = |value: u32| bits(Ipv4Addr::from(value.to_ne_bytes()).into());
    let (network, gateway, mask) = (column(1)?, column(2)?, column(7)?);
    Some(Route {
        network: address(network),
        prefix_length: 96 + mask.count_ones(),
        gateway: (gateway != 0).then(|| address(gateway)),
    })
}

fn parse_v6(line: &str) -> Option<Route> {
    let column = |index| u128::from_str_radix(line.split_whitespace().nth(index)?, 16).ok();
    let (network, prefix_length, gateway) = (column(0)?, column(1)?.try_into().ok()?, column(4)?);
    Some(Route { network, prefix_length, gateway: (gateway != 0).then_some(gateway) })
}

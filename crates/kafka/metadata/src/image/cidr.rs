//! Address ranges in the hosts of ACLs, with the syntax and the error texts of Apache Kafka 4.4.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::str::FromStr;

/// A range of addresses in CIDR notation, such as `10.0.0.0/8` or `2001:db8::/32`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Cidr {
    address: IpAddr,
    prefix_length: u8,
}

impl Cidr {
    /// Returns the address before the slash, which is in the range.
    pub fn address(self) -> IpAddr {
        self.address
    }

    /// An IPv6 range contains no IPv4 address, nor the reverse.
    pub fn contains(self, address: IpAddr) -> bool {
        let common_bits = match (self.address, address.to_canonical()) {
            (IpAddr::V4(own), IpAddr::V4(other)) => {
                (own.to_bits() ^ other.to_bits()).leading_zeros()
            }
            (IpAddr::V6(own), IpAddr::V6(other)) => {
                (own.to_bits() ^ other.to_bits()).leading_zeros()
            }
            _ => return false,
        };
        common_bits >= u32::from(self.prefix_length)
    }
}

impl FromStr for Cidr {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let (address, length) = text.split_once('/').ok_or_else(|| unparsable(text, ""))?;
        if text.contains(':') { ipv6(text, address, length) } else { ipv4(text, address, length) }
    }
}

fn unparsable(text: &str, detail: &str) -> String {
    format!("Could not parse [{text}]{detail}")
}

/// Unlike the standard library's parser, Kafka's takes leading zeros, as decimal digits.
fn ipv4(text: &str, address: &str, length: &str) -> Result<Cidr, String> {
    let number = |digits: &str, digits_max: usize, max: u8| {
        let is_plain = digits.len() <= digits_max && digits.bytes().all(|it| it.is_ascii_digit());
        let value = digits.parse::<u16>().ok().filter(|_| is_plain);
        let value = value.ok_or_else(|| unparsable(text, ""))?;
        let in_range = u8::try_from(value).ok().filter(|value| *value <= max);
        in_range.ok_or_else(|| format!("Value [{value}] not in range [0,{max}]"))
    };
    let octets = address.split('.').map(|octet| number(octet, 3, u8::MAX));
    let octets: Vec<u8> = octets.collect::<Result<_, _>>()?;
    let octets = <[u8; 4]>::try_from(octets).map_err(|_| unparsable(text, ""))?;
    Ok(Cidr { address: Ipv4Addr::from(octets).into(), prefix_length: number(length, 2, 32)? })
}

/// Brackets and a zone are allowed, and do not change the range.
fn ipv6(text: &str, address: &str, length: &str) -> Result<Cidr, String> {
    let length: i32 = length.parse().map_err(|_| unparsable(text, " - invalid prefix length"))?;
    let prefix_length = u8::try_from(length).ok().filter(|length| *length <= 128);
    let prefix_length = prefix_length
        .ok_or_else(|| unparsable(text, " - prefix length must be between 0 and 128"))?;
    let bare = address.strip_prefix('[').and_then(|it| it.strip_suffix(']')).unwrap_or(address);
    let bare = bare.split_once('%').map_or(bare, |(bare, _zone)| bare);
    let parsed = bare.parse::<Ipv6Addr>().ok().filter(|it| it.to_ipv4_mapped().is_none());
    let parsed = parsed.ok_or_else(|| unparsable(address, " - not an IPv6 address"))?;
    Ok(Cidr { address: parsed.into(), prefix_length })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_range_contains_the_addresses_with_its_prefix() {
        for (range, address, expected) in [
            ("10.0.0.5/24", "10.0.0.0", true),
            ("10.0.0.5/24", "10.0.0.255", true),
            ("10.0.0.5/24", "10.0.1.0", false),
            ("10.0.0.5/24", "::ffff:10.0.0.1", true),
            ("10.0.0.5/32", "10.0.0.4", false),
            ("010.0.0.0/08", "10.9.9.9", true),
            ("10.0.0.0/0", "192.168.0.1", true),
            ("10.0.0.0/0", "::1", false),
            ("2001:db8::/32", "2001:db8:ffff::1", true),
            ("2001:db8::/32", "2001:db9::", false),
            ("[::1]/128", "::1", true),
            ("::/0", "10.0.0.1", false),
        ] {
            let contains = range.parse::<Cidr>().unwrap().contains(address.parse().unwrap());
            assert_eq!(contains, expected, "{address} in {range}");
        }
    }

    /// The texts are those of Apache Kafka 4.4.0.
    #[test]
    fn invalid_ranges_are_rejected() {
        for (range, expected) in [
            ("10.0.0.0/33", "Value [33] not in range [0,32]"),
            ("300.0.0.0/8", "Value [300] not in range [0,255]"),
            ("10.0.0/8", "Could not parse [10.0.0/8]"),
            ("10.0.0.0/", "Could not parse [10.0.0.0/]"),
            ("10.0.0.0/+8", "Could not parse [10.0.0.0/+8]"),
            ("10.0.0.0/8/8", "Could not parse [10.0.0.0/8/8]"),
            ("::1/-1", "Could not parse [::1/-1] - prefix length must be between 0 and 128"),
            ("2001:db8::/x", "Could not parse [2001:db8::/x] - invalid prefix length"),
            ("::ffff:10.0.0.0/104", "Could not parse [::ffff:10.0.0.0] - not an IPv6 address"),
        ] {
            assert_eq!(range.parse::<Cidr>().unwrap_err(), expected);
        }
    }
}

//! Host name verification by Java's rules.

use std::net::IpAddr;

use rustls::pki_types::ServerName;
use x509_parser::prelude::GeneralName;

use crate::certificate::Certificate;
use crate::name;
use crate::rejection::Rejection;

/// Checks that a certificate is for a host. The CN counts only if there is no DNS subjectAltName,
/// and never for an IP address.
pub(crate) fn verify(own: &Certificate<'_>, host: &ServerName<'_>) -> Result<(), Rejection> {
    let (mut names, mut addresses) = (Vec::new(), Vec::new());
    let alternatives = own.x509.subject_alternative_name()?;
    for alternative in alternatives.iter().flat_map(|it| &it.value.general_names) {
        match alternative {
            GeneralName::DNSName(name) => names.push((*name).to_owned()),
            GeneralName::IPAddress(bytes) => addresses.extend(address(bytes)),
            GeneralName::Invalid(..) => return Err(Rejection::Malformed),
            _ => {}
        }
    }
    if names.is_empty() {
        names.extend(common_name(own));
    }
    let is_valid = match host {
        ServerName::DnsName(host) => names.iter().any(|name| matches(name, host.as_ref())),
        ServerName::IpAddress(host) => addresses.contains(&IpAddr::from(*host)),
        _ => false,
    };
    if is_valid {
        return Ok(());
    }
    let names = names.iter().map(|name| format!("DNS:{}", name.escape_debug()));
    let names = names.chain(addresses.iter().map(|address| format!("IP:{address}"))).collect();
    Err(Rejection::Name { host: host.to_owned(), names })
}

/// The most specific CN, which is the last one.
fn common_name(certificate: &Certificate<'_>) -> Option<String> {
    let value = certificate.x509.subject().iter_common_name().last()?.attr_value();
    name::text(u8::try_from(value.tag().0).ok()?, value.data)
}

fn address(bytes: &[u8]) -> Option<IpAddr> {
    let v4 = <[u8; 4]>::try_from(bytes).map(IpAddr::from);
    v4.or_else(|_| <[u8; 16]>::try_from(bytes).map(IpAddr::from)).ok()
}

/// A `*` stands for any part of one label, except of the last label.
fn matches(pattern: &str, host: &str) -> bool {
    let (pattern, host) = (pattern.to_ascii_lowercase(), host.to_ascii_lowercase());
    let patterns: Vec<&str> = pattern.split('.').collect();
    let labels: Vec<&str> = host.strip_suffix('.').unwrap_or(&host).split('.').collect();
    patterns.len() == labels.len()
        && patterns.last() == labels.last()
        && patterns.iter().zip(labels).all(|(pattern, label)| label_matches(pattern, label))
}

fn label_matches(pattern: &str, label: &str) -> bool {
    match pattern.split_once('*') {
        Some((start, end)) => label.strip_prefix(start).is_some_and(|rest| rest.ends_with(end)),
        None => pattern == label,
    }
}

//! Checks a configuration.

use std::net::IpAddr;

use config::ServerConfig;
use config::endpoint::SecurityProtocol;

use super::{Finding, Findings};

pub(super) fn look(configuration: &Result<ServerConfig, String>) -> Vec<Finding> {
    let mut findings = Findings::of("settings");
    match configuration {
        Ok(configuration) => {
            for warning in configuration.warnings() {
                findings.warning(
                    warning,
                    "Correct it or take it out; docs/reference/config.md lists all settings.",
                );
            }
            listeners(configuration, &mut findings);
            if findings.all.is_empty() {
                findings.good("the configuration can be used");
            }
        }
        Err(reason) => {
            findings.bad(reason, "A node does not start like this; correct the setting.");
        }
    }
    findings.all
}

fn listeners(configuration: &ServerConfig, findings: &mut Findings) {
    let listeners = &configuration.listeners;
    for bound in &listeners.bound {
        let host = bound.host.as_deref().unwrap_or_default();
        let is_for_all = !is_loopback(host);
        if is_for_all && bound.protocol == SecurityProtocol::Plaintext {
            findings.warning(
                format!("listener {} lets in whoever reaches port {}", bound.listener, bound.port),
                "Nothing asks for a password there: keep the port inside a network you trust.",
            );
        }
        let advertised = listeners.advertised.iter().find(|known| known.listener == bound.listener);
        let advertised = advertised.and_then(|known| known.host.as_deref()).unwrap_or_default();
        if is_for_all && is_loopback(advertised) {
            findings.warning(
                format!("listener {} tells other machines to come to {advertised}", bound.listener),
                "That is each machine itself: set advertised.listeners to a name they know.",
            );
        }
    }
}

/// Tells whether an address can be reached only from the same machine.
pub(super) fn is_loopback(host: &str) -> bool {
    host.eq_ignore_ascii_case("localhost")
        || host.parse::<IpAddr>().is_ok_and(|address| address.is_loopback())
}

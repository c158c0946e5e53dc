//! Checks a configuration.

use std::net::IpAddr;

use config::ServerConfig;
use config::endpoint::SecurityProtocol;

use super::{Finding, Findings};

pub(super) fn look(configuration: &Result<ServerConfig, String>, stops: &[String]) -> Vec<Finding> {
    let mut findings = Findings::of("settings");
    for stop in stops {
        findings.bad(stop, "The node does not start until that is done.");
    }
    match configuration {
        Ok(configuration) => {
            for class in configuration.static_config().unenforced_classes() {
                findings.bad(class.problem(), class.remedy());
            }
            for warning in configuration.warnings() {
                findings.warning(
                    warning,
                    "Correct or remove the setting; `ottla config show broker ID --all` lists those \
                     of a running node.",
                );
            }
            listeners(configuration, &mut findings);
            without_tls(configuration, &mut findings);
            if findings.all.is_empty() {
                findings.good("the configuration is valid");
            }
        }
        Err(reason) => {
            findings.bad(
                reason,
                "The node does not start with this configuration: correct the setting.",
            );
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
                format!(
                    "listener {} accepts unauthenticated connections on port {}",
                    bound.listener, bound.port
                ),
                "Restrict the port to a trusted network, or enable authentication (SASL or mTLS).",
            );
        }
        let advertised = listeners.advertised.iter().find(|known| known.listener == bound.listener);
        let advertised = advertised.and_then(|known| known.host.as_deref()).unwrap_or_default();
        if is_for_all && is_loopback(advertised) {
            findings.warning(
                format!("listener {} advertises {advertised} to remote clients", bound.listener),
                "They would connect to themselves: set advertised.listeners to a host name that \
                 they can resolve.",
            );
        }
    }
}

/// Names the remote listeners without TLS of a node that has TLS elsewhere.
fn without_tls(configuration: &ServerConfig, findings: &mut Findings) {
    let bound = &configuration.listeners.bound;
    if !bound
        .iter()
        .any(|it| matches!(it.protocol, SecurityProtocol::Ssl | SecurityProtocol::SaslSsl))
    {
        return;
    }
    for listener in config::services::without_tls(configuration.static_config()) {
        findings.warning(
            format!("{listener} accepts remote connections without TLS"),
            "Replace the setting with services.expose=true, or use https:// or amqps://. A \
             PostgreSQL listener requires TLS if ksql.listeners has https://.",
        );
    }
    for it in bound.iter().filter(|it| it.protocol == SecurityProtocol::SaslPlaintext) {
        if !is_loopback(it.host.as_deref().unwrap_or_default()) {
            findings.warning(
                format!("listener {} accepts remote connections without TLS", it.listener),
                "Use SASL_SSL, or restrict the port to a trusted network.",
            );
        }
    }
}

/// Tells whether an address can be reached only from the same machine.
pub(super) fn is_loopback(host: &str) -> bool {
    host.eq_ignore_ascii_case("localhost")
        || host.parse::<IpAddr>().is_ok_and(|address| address.is_loopback())
}

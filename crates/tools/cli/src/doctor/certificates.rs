//! Checks the keystore and truststore of each TLS listener.

use config::endpoint::{Endpoint, SecurityProtocol, parse_host_port};
use config::{Origin, ServerConfig};
use env::Env;

use super::{Finding, Findings, Level, capitalized};

pub(super) async fn look(env: &Env, configuration: &ServerConfig) -> Vec<Finding> {
    let mut findings = Findings::of("tls");
    for listener in &configuration.listeners.bound {
        if matches!(listener.protocol, SecurityProtocol::Ssl | SecurityProtocol::SaslSsl) {
            look_at(env, configuration, &listener.listener, &mut findings).await;
        }
    }
    findings.all
}

async fn look_at(env: &Env, configuration: &ServerConfig, name: &str, findings: &mut Findings) {
    let properties = configuration.static_config();
    let prefix = format!("listener.name.{}.", name.to_lowercase());
    let settings = tls::Settings::new(|setting| {
        let own = properties.get(&format!("{prefix}{setting}"));
        own.or_else(|| properties.get(setting)).map(str::to_owned)
    });
    let host = node_host(env, configuration, name).await;
    let found = tls::inspect(env.files(), &settings, host.as_deref(), env.clock().wall_ms());
    let is_renewed = properties.origin("ssl.keystore.location") == Some(&Origin::BuiltIn);
    match found {
        Err(error) => {
            let error = format!("listener {name}: {error}");
            let (text, remedy) = error.split_once("; ").unwrap_or((&error, "correct the setting"));
            findings.bad(text, capitalized(remedy));
        }
        Ok(found) if found.problems.is_empty() => {
            findings.good(format!("listener {name}: {}", found.summary));
        }
        Ok(found) => {
            for tls::Problem { is_fatal, text, remedy } in found.problems {
                let text = format!("listener {name}: {text}");
                if is_renewed {
                    findings
                        .warning(text, "A --secure node renews its certificate when it starts.");
                } else {
                    let level = if is_fatal { Level::Bad } else { Level::Warning };
                    findings.add(level, text, Some(remedy));
                }
            }
        }
    }
}

/// Returns the host name by which other nodes connect to a listener, if they do.
async fn node_host(env: &Env, configuration: &ServerConfig, name: &str) -> Option<String> {
    let listeners = &configuration.listeners;
    let of_brokers = listeners.advertised.iter().filter(|it| it.listener == listeners.inter_broker);
    let mut between_nodes = of_brokers.chain(listeners.advertised_controllers.first());
    let Endpoint { host, .. } = between_nodes.find(|it| it.listener == name)?;
    // A static quorum is reached by the names in its list of voters.
    let voters = configuration.static_config().get("controller.quorum.voters").unwrap_or_default();
    let own = format!("{}@", configuration.node.node_id);
    let voter = voters.split(',').find_map(|voter| voter.trim().strip_prefix(&own));
    let voter = voter.filter(|_| listeners.is_controller(name)).and_then(parse_host_port);
    match voter.map(|voter| voter.host).or_else(|| host.clone()) {
        Some(host) if !matches!(host.as_str(), "" | "0.0.0.0" | "::") => Some(host),
        _ => Some(env.network().own_name().await),
    }
}

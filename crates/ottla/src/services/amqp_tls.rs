//! TLS and client certificates of the AMQP listeners.

use std::sync::Arc;

use client_core::UserLogins;
use config::ServerConfig;
use node::{StartError, settings};
use service::{Access, Host, Running, own_client, start_error};

const CLIENT_AUTH: &str = "amqp.ssl.client.auth";
const TRUSTSTORE: &str = "amqp.ssl.truststore.location";
const MAPPING_RULES: &str = "amqp.ssl.principal.mapping.rules";
const LISTENERS: &str = system_topics::AMQP.listeners[0].setting;

/// Whether clients can log in with their certificates.
pub(super) fn has_logins(config: &ServerConfig) -> bool {
    matches!(config.text_of(CLIENT_AUTH), "requested" | "required")
}

/// A setting `ssl.*` of the AMQP listeners.
fn setting(config: &ServerConfig, name: &str) -> Option<String> {
    let own = |name: &str| Some(config.text_of(name)).filter(|value| !value.is_empty());
    // A truststore of their own replaces all of the node's.
    let is_replaced = name.starts_with("ssl.truststore.") && own(TRUSTSTORE).is_some();
    let of_node = config.static_config().get(name).filter(|_| !is_replaced);
    own(&format!("amqp.{name}")).or(of_node).map(str::to_owned)
}

fn tls_settings(config: &ServerConfig) -> Result<tls::Settings, String> {
    let is_set = |name| setting(config, name).is_some_and(|value| !value.trim().is_empty());
    // The system's CAs would let everybody with a public certificate log in.
    if has_logins(config)
        && !is_set("ssl.truststore.location")
        && !is_set("ssl.truststore.certificates")
    {
        return Err(format!("{CLIENT_AUTH} needs the clients' CAs in {TRUSTSTORE}"));
    }
    Ok(tls::Settings::new(|name| setting(config, name)))
}

pub(super) fn acceptor(
    host: Host<'_>,
    running: &mut Running,
) -> Result<Arc<tls::Acceptor>, StartError> {
    if [CLIENT_AUTH, TRUSTSTORE, MAPPING_RULES].iter().all(|it| host.config.text_of(it).is_empty())
    {
        return running.acceptor(host.env, LISTENERS);
    }
    let tls = tls_settings(host.config).map_err(start_error)?;
    let acceptor = settings::acceptor(host.env, tls, LISTENERS)?;
    host.view.metrics.watch_certificates(LISTENERS, &acceptor);
    Ok(acceptor)
}

/// With certificate logins nobody is anonymous: a password works only if the brokers can check it.
pub(super) async fn access(
    host: Host<'_>,
    client_id: &str,
    urls: &[String],
) -> Result<Access, String> {
    let usual = Access::beside_broker(host, client_id).await;
    if !has_logins(host.config) {
        return usual;
    }
    if !urls.iter().any(|url| url.starts_with("https:")) {
        return Err(format!("{CLIENT_AUTH} needs an amqps:// listener in {LISTENERS}"));
    }
    let wants_users = matches!(&*host.config.products.authentication_method, "BASIC" | "BEARER");
    if wants_users || matches!(usual, Ok(Access::Users { .. })) {
        return usual;
    }
    let own = own_client(host.env, host.config, host.addresses, client_id).await?;
    let logins = UserLogins {
        protocol: "SASL_SSL".to_owned(),
        tls: tls::Settings::default(),
        mechanisms: Vec::new(),
        subject_claim: None,
        node: None,
    };
    Ok(Access::Users { users: own.clone(), own, logins })
}

#[cfg(test)]
mod tests {
    use config::{Origin, StaticConfig};

    use super::*;

    fn config(more: &[(&str, &str)]) -> ServerConfig {
        service_config::join();
        let mut settings = StaticConfig::new();
        let base = [
            ("process.roles", "broker"),
            ("node.id", "1"),
            ("controller.listener.names", "CONTROLLER"),
            ("controller.quorum.voters", "2@localhost:9093"),
            ("amqp.ssl.client.auth", "required"),
        ];
        for &(name, value) in base.iter().chain(more) {
            settings.set(name, value, Origin::CommandLine);
        }
        ServerConfig::new(settings).unwrap()
    }

    #[test]
    fn certificate_logins_trust_only_the_named_cas() {
        assert!(tls_settings(&config(&[])).is_err());
        let config = config(&[
            ("ssl.truststore.certificates", "of the nodes"),
            ("amqp.ssl.truststore.location", "clients.pem"),
            ("amqp.ssl.principal.mapping.rules", "RULE:CN=(.*)/$1/"),
        ]);
        assert!(tls_settings(&config).is_ok());
        assert_eq!(setting(&config, "ssl.truststore.certificates"), None);
        assert_eq!(setting(&config, "ssl.principal.mapping.rules").unwrap(), "RULE:CN=(.*)/$1/");
    }
}

//! How programs that serve HTTP reach brokers, and whether their users log in.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::Arc;

use client_core::new_user::ClientListener;
use client_core::{ClientConfig, OwnBroker, Security, Str, UserLogins};
use config::endpoint::{Endpoint, HostPort, SecurityProtocol};
use config::{ServerConfig, StaticConfig, Value};
use env::Env;
use node::settings;
use requests::requires_certificate;
use security::{Owner, Principal, Source};
use sorting::SharedSort as _;

use crate::Host;
use crate::relaying::Relaying;

/// The mechanisms of logins with a name and a password, the best one first.
const MECHANISMS: [&str; 3] = ["SCRAM-SHA-512", "SCRAM-SHA-256", "PLAIN"];
/// `authentication.method` that lets users of the brokers log in.
const BASIC: &str = "BASIC";
/// `authentication.method` that also takes their bearer tokens.
pub const BEARER: &str = "BEARER";
const SUBJECT_CLAIM: &str = "sasl.oauthbearer.sub.claim.name";
/// `authentication.method` that turns authentication off. A node's default is the empty string.
const NONE: &str = "NONE";

/// How a service connects to the brokers.
#[expect(clippy::large_enum_variant, reason = "each service makes one, at its start")]
pub enum Access {
    /// Nobody logs in: whatever is asked for has the permissions of this client.
    Open(ClientConfig),
    /// Users of the brokers log in.
    Users {
        /// For what the program does itself.
        own: ClientConfig,
        /// For what users ask; their logins are added.
        users: ClientConfig,
        logins: UserLogins,
    },
}

impl Access {
    /// Has the service's own group members evicted when the node's broker is fenced.
    pub fn evicted_with(mut self, config: &ServerConfig) -> Self {
        let (Self::Open(own) | Self::Users { own, .. }) = &mut self;
        own.node_id = Some(config.node.node_id);
        self
    }

    /// The advertised listener at which a user with a SCRAM password connects: that of
    /// `authentication.listener.name`, or else preferably not the inter-broker one.
    pub async fn client_listener(host: Host<'_>) -> Option<ClientListener> {
        let Host { env, config, addresses, .. } = host;
        let mut all: Vec<&Endpoint> = config.listeners.advertised.iter().collect();
        all.retain(|it| {
            it.protocol.uses_sasl()
                && !config.listeners.is_controller(&it.listener)
                && enabled_mechanisms(config, &it.listener).contains(&"SCRAM-SHA-512")
        });
        let named = config.text_of("authentication.listener.name");
        let endpoint = all.into_iter().min_by_key(|it| {
            (!it.listener.eq_ignore_ascii_case(named), it.listener == config.listeners.inter_broker)
        })?;
        let host = match &endpoint.host {
            Some(host) if !host.is_empty() => host.clone(),
            _ => env.network().own_name().await,
        };
        let port = match endpoint.port {
            0 => addresses.iter().find(|it| it.0 == endpoint.listener)?.1.port(),
            port => port,
        };
        let (statics, name) = (config.static_config(), "ssl.truststore.certificates");
        let own = format!("listener.name.{}.{name}", endpoint.listener.to_lowercase());
        let authority = statics.get(&own).or_else(|| statics.get(name));
        Some(ClientListener::new(
            HostPort { host, port }.to_string(),
            endpoint.protocol.name(),
            authority,
        ))
    }

    /// Of a program by itself, as its settings that begin with `prefix` say.
    ///
    /// # Errors
    /// They do not work together.
    pub fn alone(
        settings: &StaticConfig,
        prefix: &str,
        (servers, client_id): (&[String], &str),
        method: &str,
    ) -> Result<Self, String> {
        let get = |name: &str| {
            let value = settings.get(&format!("{prefix}{name}"));
            value.map(str::trim).filter(|value| !value.is_empty() || name == NAME_CHECK)
        };
        let mut own = client(&servers.join(","), client_id)?;
        own.rack = Str::copy_from(get("client.rack").unwrap_or_default());
        let told = |error| format!("{prefix}*: {error}");
        own.security = Security::of_client(get).map_err(told)?;
        if method != BASIC && method != BEARER {
            return Ok(Self::Open(own));
        }
        let protocol = get("security.protocol").unwrap_or("PLAINTEXT").to_ascii_uppercase();
        if !protocol.starts_with("SASL_") {
            return Err(format!(
                "authentication.method={method} needs brokers with SASL authentication: set \
                 {prefix}security.protocol to SASL_SSL or SASL_PLAINTEXT"
            ));
        }
        let chosen = get("sasl.mechanism").unwrap_or_default();
        let is_scram = chosen.starts_with("SCRAM");
        // A user may have a password for only one kind of SCRAM. Neither shows it to the broker.
        let others = MECHANISMS.into_iter().filter(|other| is_scram && other.starts_with("SCRAM"));
        let mut mechanisms = vec![chosen.to_owned()];
        mechanisms.extend(others.filter(|other| *other != chosen).map(str::to_owned));
        let tls = tls::Settings::new(|name| get(name).map(str::to_owned));
        let users =
            ClientConfig { rack: own.rack.clone(), ..client(&servers.join(","), client_id)? };
        let subject_claim =
            (method == BEARER).then(|| get(SUBJECT_CLAIM).unwrap_or("sub").to_owned());
        mechanisms.retain(|mechanism| method != BEARER || MECHANISMS.contains(&mechanism.as_str()));
        let logins = UserLogins { protocol, tls, mechanisms, subject_claim, node: None };
        Ok(Self::Users { own, users, logins })
    }

    /// Of a service in a broker's process. If any of the broker's listeners authenticates its
    /// clients, so does the service, unless `authentication.method` is `NONE`.
    ///
    /// # Errors
    /// The service cannot authenticate its users, or can use none of the broker's listeners.
    pub async fn beside_broker(host: Host<'_>, client_id: &str) -> Result<Self, String> {
        let Host { env, config, addresses, .. } = host;
        let listeners = Listeners::of(env, config, addresses).await;
        let method = &*config.products.authentication_method;
        let listener = match (method, listeners.for_users()?) {
            (NONE, _) => return listeners.without_login(client_id),
            (_, Some(listener)) => listener,
            (BASIC | BEARER, None) => {
                return Err(format!(
                    "authentication.method={method} needs a broker listener with SASL_SSL or \
                     SASL_PLAINTEXT"
                ));
            }
            (_, None) => {
                listeners.check_all_anonymous()?;
                return listeners.without_login(client_id);
            }
        };
        let own = listeners.own_client(client_id)?;
        let loses_tls = has_tls(protocol(config, &listener))
            && !has_tls(protocol(config, &config.listeners.inter_broker));
        let logins = UserLogins {
            protocol: protocol(config, &listener).name().to_owned(),
            tls: listeners.tls(&listener, true),
            mechanisms: mechanisms(config, &listener),
            subject_claim: (method == BEARER)
                .then(|| subject_claim(config, &listener))
                .transpose()?,
            node: Some(Arc::new(Relaying::new(host, &own, &listener, loses_tls))),
        };
        let users = listeners.client(&listener, client_id)?;
        Ok(Self::Users { own, users, logins })
    }
}

/// A client of the inter-broker listener, with the node's own principal.
///
/// # Errors
/// The node's settings for that listener cannot be used.
pub async fn own_client(
    env: &Env,
    config: &ServerConfig,
    addresses: &[(String, SocketAddr)],
    client_id: &str,
) -> Result<ClientConfig, String> {
    Listeners::of(env, config, addresses).await.own_client(client_id)
}

/// The owner of the jobs that were stored without a login, if they may not run as the node.
///
/// Up to 0.3.0 the services of a node with a PLAINTEXT listener had no login, and their jobs were
/// anonymous there. With logins, a service uses the node's own principal instead.
pub fn owner_without_login(config: &ServerConfig) -> Option<Owner> {
    let listeners = &config.listeners;
    let mut for_clients =
        listeners.bound.iter().filter(|it| !listeners.is_controller(&it.listener));
    let was_anonymous = config.products.authentication_method.is_empty()
        && for_clients.clone().any(|it| it.protocol == SecurityProtocol::Plaintext);
    let has_more_permissions = for_clients.any(|it| it.protocol.uses_sasl())
        && protocol(config, &listeners.inter_broker) != SecurityProtocol::Plaintext
        && !config.text_of("authorizer.class.name").trim().is_empty();
    (was_anonymous && has_more_permissions)
        .then(|| Owner::new(&Principal::ANONYMOUS.name, Source::Anonymous.name()))
}

/// The setting that may be empty.
const NAME_CHECK: &str = "ssl.endpoint.identification.algorithm";

fn client(servers: &str, client_id: &str) -> Result<ClientConfig, String> {
    ClientConfig::new(servers, client_id).map_err(|error| error.to_string())
}

fn has_tls(protocol: SecurityProtocol) -> bool {
    matches!(protocol, SecurityProtocol::Ssl | SecurityProtocol::SaslSsl)
}

fn protocol(config: &ServerConfig, listener: &str) -> SecurityProtocol {
    config.listeners.protocol(listener).unwrap_or(SecurityProtocol::Plaintext)
}

fn enabled_mechanisms<'a>(config: &'a ServerConfig, listener: &str) -> Vec<&'a str> {
    let setting = "sasl.enabled.mechanisms";
    let own = format!("listener.name.{}.{setting}", listener.to_lowercase());
    match (config.static_config().get(&own), config.value(setting)) {
        (Some(own), _) => own.split(',').map(str::trim).collect(),
        (None, Some(Value::List(names))) => names.iter().map(String::as_str).collect(),
        (None, _) => Vec::new(),
    }
}

/// The claim that names the users of a listener's tokens.
fn subject_claim(config: &ServerConfig, listener: &str) -> Result<String, String> {
    let prefix = format!("listener.name.{}.", listener.to_lowercase());
    let get = |name| requests::token_setting(config, &prefix, name);
    if !enabled_mechanisms(config, listener).contains(&"OAUTHBEARER")
        || get("sasl.oauthbearer.jwks.endpoint.url").is_none()
    {
        return Err(format!(
            "authentication.method=BEARER needs OAUTHBEARER with sasl.oauthbearer.jwks.endpoint.url \
             on listener {listener}; authentication.listener.name selects another listener"
        ));
    }
    Ok(get(SUBJECT_CLAIM).unwrap_or("sub").to_owned())
}

/// The mechanisms of a listener by which users can log in with a password.
fn mechanisms(config: &ServerConfig, listener: &str) -> Vec<String> {
    let enabled = enabled_mechanisms(config, listener);
    let fit = MECHANISMS.into_iter().filter(|mechanism| enabled.contains(mechanism));
    fit.map(str::to_owned).collect()
}

/// The listeners of a broker in this process.
struct Listeners<'a> {
    config: &'a ServerConfig,
    /// Where they are bound.
    addresses: &'a [(String, SocketAddr)],
    /// Those with TLS, or that differ from the bound ones, all have a host.
    advertised: Vec<Endpoint>,
}

impl<'a> Listeners<'a> {
    async fn of(
        env: &Env,
        config: &'a ServerConfig,
        addresses: &'a [(String, SocketAddr)],
    ) -> Self {
        let mut advertised = config.listeners.advertised.clone();
        // The broker names the same host in its metadata.
        for endpoint in &mut advertised {
            let needs_host =
                has_tls(endpoint.protocol) || !config.listeners.bound.contains(endpoint);
            if needs_host && endpoint.host.as_deref().is_none_or(str::is_empty) {
                endpoint.host = Some(env.network().own_name().await);
            }
        }
        Listeners { config, addresses, advertised }
    }

    fn own_client(&self, client_id: &str) -> Result<ClientConfig, String> {
        let security = settings::to_brokers(self.config).map_err(|error| error.to_string())?;
        Ok(ClientConfig {
            security,
            ..self.client(&self.config.listeners.inter_broker, client_id)?
        })
    }

    /// The listener at which the users of HTTP services log in, if there is one with SASL.
    fn for_users(&self) -> Result<Option<String>, String> {
        let mut all = self.all(SecurityProtocol::uses_sasl).into_iter();
        match self.config.text_of("authentication.listener.name") {
            "" => Ok(all.next()),
            name => all.find(|it| it.eq_ignore_ascii_case(name)).map(Some).ok_or_else(|| {
                format!("authentication.listener.name={name} is not a broker listener with SASL")
            }),
        }
    }

    /// All listeners for clients with such a protocol, the inter-broker listener first.
    fn all(&self, fits: impl Fn(SecurityProtocol) -> bool) -> Vec<String> {
        let listeners = &self.config.listeners;
        let names = self.addresses.iter().map(|(name, _)| name);
        let mut names: Vec<_> = names
            .filter(|name| !listeners.is_controller(name) && fits(protocol(self.config, name)))
            .collect();
        names.shared_sort_by_key(|name| **name != listeners.inter_broker);
        names.into_iter().cloned().collect()
    }

    /// A client of a listener. With TLS it uses the advertised name, since that is the one in
    /// the certificate. Its connections to this broker stay in the process in any case.
    fn client(&self, listener: &str, client_id: &str) -> Result<ClientConfig, String> {
        let is_it = |name: &str| name.eq_ignore_ascii_case(listener);
        let bound = self.addresses.iter().find(|(name, _)| is_it(name));
        let (_, bound) = bound.ok_or_else(|| format!("the listener {listener} is not bound"))?;
        let endpoint = self.advertised.iter().find(|it| is_it(&it.listener));
        let own_broker = endpoint.map(|it| {
            let port = if it.port == 0 { bound.port() } else { it.port };
            let advertised = (it.host.clone().unwrap_or_default(), port);
            Arc::new(OwnBroker::new(advertised, (bound.ip().to_string(), bound.port())))
        });
        let address = if bound.ip().is_unspecified() {
            SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), bound.port())
        } else {
            *bound
        };
        let mut config = client(&address.to_string(), client_id)?;
        if let Some(own) = &own_broker
            && endpoint.is_some_and(|it| has_tls(it.protocol))
        {
            config.bootstrap_servers = vec![own.advertised().clone()];
        }
        if self.config.replication.replica_selector_class.as_ref().is_some_and(|it| !it.is_empty())
        {
            config.rack =
                Str::copy_from(self.config.node.broker_rack.as_deref().unwrap_or_default());
        }
        Ok(ClientConfig { own_broker, ..config })
    }

    /// The settings of TLS for a client of a listener. A node that trusts nobody else trusts itself.
    /// Without `with_key` the client stays nameless.
    fn tls(&self, listener: &str, with_key: bool) -> tls::Settings {
        let statics = self.config.static_config();
        let prefix = format!("listener.name.{}.", listener.to_lowercase());
        let get = |name: &str| {
            statics.get(&format!("{prefix}{name}")).or_else(|| statics.get(name)).map(str::to_owned)
        };
        let trusts = ["ssl.truststore.location", "ssl.truststore.certificates"];
        let has_trust = trusts.into_iter().any(|name| get(name).is_some());
        tls::Settings::new(|name| match name {
            "ssl.truststore.location" if !has_trust => get("ssl.keystore.location"),
            "ssl.truststore.password" if !has_trust => get("ssl.keystore.password"),
            "ssl.truststore.certificates" if !has_trust => get("ssl.keystore.certificate.chain"),
            name if name.starts_with("ssl.key") && !with_key => None,
            name => get(name),
        })
    }

    /// For a broker without SASL. A service cannot pass its clients' certificates on to the broker,
    /// so it would be a way around a listener that requires them.
    fn check_all_anonymous(&self) -> Result<(), String> {
        let mut with_tls = self.all(has_tls).into_iter();
        match with_tls.find(|listener| requires_certificate(self.config, listener)) {
            Some(listener) => Err(format!(
                "listener {listener} requires a client certificate, and this service would let \
                 clients in without one; add a SASL listener to authenticate them, or set \
                 authentication.method=NONE to allow this"
            )),
            None => Ok(()),
        }
    }

    /// The client is anonymous if a listener allows that, and otherwise presents the node's
    /// certificate.
    fn without_login(&self, client_id: &str) -> Result<Access, String> {
        if let Some(plain) = self.all(|protocol| protocol == SecurityProtocol::Plaintext).first() {
            return Ok(Access::Open(self.client(plain, client_id)?));
        }
        let mut listeners = self.all(|protocol| protocol == SecurityProtocol::Ssl);
        listeners.shared_sort_by_key(|listener| requires_certificate(self.config, listener));
        let listener = listeners.first().ok_or(
            "authentication.method=NONE needs a broker listener without SASL; remove the setting \
             to authenticate the users of this service",
        )?;
        let with_key = requires_certificate(self.config, listener);
        let mut client = self.client(listener, client_id)?;
        let security = Security::new("SSL", self.tls(listener, with_key), "", "", None);
        client.security = security.map_err(|error| error.to_string())?;
        Ok(Access::Open(client))
    }
}

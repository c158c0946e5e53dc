//! The SASL configuration of listeners.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwap;
use config::endpoint::SecurityProtocol;
use config::{NodeKeys, ServerConfig, Value};
use env::{Env, Instant};
use kerberos::{Acceptor, Identity, KerberosError};
use ldap::Directory;
use metadata::Image;
use security::{
    BadToken, ClaimMapping, JaasError, KerberosContext, LoginModule, Mechanism, PlainMessage,
    Proven, ScramCredential, ScramHash, Secret, Source, TokenSecrets, UnknownMechanism, Users,
};
use sorting::CollectMap as _;
use wire::Str;

use crate::audit_events::AuditLog;
use crate::bearer_tokens::{TokenCheck, TokenSettings, TokenSettingsError, claim_mapping};
use crate::client_groups::ClientGroups;
use crate::delegation_tokens;
use crate::identity::Identity as NodeIdentity;
use crate::principals::{NameSettings, OpenSessions, Principals};

/// The value of `sasl.server.callback.handler.class` that has LDAP check the passwords of PLAIN.
const LDAP_HANDLER: &str =
    "io.confluent.security.auth.provider.ldap.LdapAuthenticateCallbackHandler";

/// How the clients of each listener authenticate.
pub struct Logins {
    listeners: BTreeMap<String, Arc<Offer>>,
    token_secrets: Option<Arc<TokenSecrets>>,
    principals: Arc<Principals>,
}

/// The SASL mechanisms and settings of one listener.
pub(crate) struct Offer {
    pub(crate) env: Env,
    pub(crate) listener: String,
    pub(crate) audit: AuditLog,
    /// Verifies PLAIN passwords of users that are not in the listener's JAAS config.
    pub(crate) directory: Option<Arc<Directory>>,
    pub(crate) mechanisms: Vec<Offered>,
    /// `sasl.server.max.receive.size`
    pub(crate) message_bytes_max: usize,
    /// `connection.failed.authentication.delay.ms`
    pub(crate) failure_delay: Duration,
    pub(crate) image: Arc<ArcSwap<Image>>,
    pub(crate) principals: Arc<Principals>,
    token_secrets: Option<Arc<TokenSecrets>>,
    /// Validates OAUTHBEARER tokens.
    pub(crate) tokens: Option<TokenCheck>,
    claims: ClaimMapping,
    /// The GSSAPI acceptor.
    kerberos: Option<Acceptor>,
    /// The origin of session expiry times.
    began: Instant,
}

/// A mechanism with its settings.
pub(crate) struct Offered {
    pub(crate) mechanism: Mechanism,
    pub(crate) name: Str,
    /// `connections.max.reauth.ms`, 0 for never.
    pub(crate) session_ms: i64,
    pub(crate) users: Option<LoginModule>,
    /// Has the passwords of the nodes, if `--secure` has generated `users`.
    node_keys: Option<NodeKeys>,
    pub(crate) uses_ldap: bool,
}

/// The SASL settings are invalid.
#[derive(Debug, thiserror::Error)]
pub enum LoginsError {
    /// A mechanism is not built in.
    #[error("sasl.enabled.mechanisms for listener {listener}: {source}")]
    Mechanism { listener: String, source: UnknownMechanism },
    /// A JAAS config cannot be parsed.
    #[error("{setting}: {source}")]
    Jaas { setting: String, source: JaasError },
    /// The OAUTHBEARER settings are invalid.
    #[error("listener {listener}: {source}")]
    Tokens { listener: String, source: TokenSettingsError },
    /// Kerberos authentication cannot be set up.
    #[error("cannot enable GSSAPI on listener {listener}: {source}")]
    Kerberos { listener: String, source: KerberosError },
    /// LDAP authentication is enabled without a server URL.
    #[error(
        "listener {0} checks passwords with LDAP, but ldap.java.naming.provider.url is not set"
    )]
    NoDirectory(String),
    /// An LDAP callback handler is set with the wrong class, listener or mechanism.
    #[error(
        "{0} has no effect: to check passwords with LDAP, it must be {LDAP_HANDLER}, for a SASL \
         listener of this node that enables PLAIN"
    )]
    UnusedLdapHandler(String),
    /// An entry of `principal.shared.names` is malformed.
    #[error(
        "principal.shared.names: expected SOURCE:NAME with the source token, directory, kerberos \
         or local, but got {0:?}"
    )]
    SharedName(String),
    /// PLAIN without users.
    #[error(
        "listener {listener} enables SASL/PLAIN but has no users: set {setting} to \
         org.apache.kafka.common.security.plain.PlainLoginModule required \
         user_NAME=\"PASSWORD\"; (only the container image reads JAAS files)"
    )]
    NoUsers { listener: String, setting: String },
}

/// The source of a mechanism's users, apart from LDAP and delegation tokens.
pub(crate) fn source_of(mechanism: Mechanism) -> Source {
    match mechanism {
        Mechanism::Plain | Mechanism::Scram(_) => Source::Local,
        Mechanism::OAuthBearer => Source::Token,
        Mechanism::Gssapi => Source::Kerberos,
    }
}

/// Tells whether `ssl.client.auth` is `required` for a listener.
pub fn requires_certificate(config: &ServerConfig, listener: &str) -> bool {
    let statics = config.static_config();
    let own = format!("listener.name.{}.ssl.client.auth", listener.to_lowercase());
    let mode = statics.get(&own).or_else(|| statics.get("ssl.client.auth"));
    mode.is_some_and(|mode| mode.trim().eq_ignore_ascii_case("required"))
}

/// The names of the SASL listeners.
fn of_sasl(config: &ServerConfig) -> impl Iterator<Item = &String> {
    let is_sasl =
        |protocol| matches!(protocol, SecurityProtocol::SaslPlaintext | SecurityProtocol::SaslSsl);
    let bound = config.listeners.bound.iter();
    bound.filter(move |endpoint| is_sasl(endpoint.protocol)).map(|endpoint| &endpoint.listener)
}

/// Validates the SASL settings of all listeners.
///
/// # Errors
/// [`LoginsError`].
pub fn check_logins(config: &ServerConfig) -> Result<(), LoginsError> {
    NameSettings::read(config)?;
    let mut uses_ldap = false;
    for listener in of_sasl(config) {
        let mechanisms = mechanisms(config, listener)?;
        acceptor(config, listener, &mechanisms)?;
        token_settings(config, listener, &mechanisms)?;
        uses_ldap |= mechanisms.iter().any(|it| it.uses_ldap);
    }
    // Controllers often get the brokers' settings.
    let is_expected = config.node.process_roles.broker
        && !config.text_of("ldap.java.naming.provider.url").is_empty();
    let mut settings = config.static_config().iter();
    let handler = settings.find(|(name, class)| {
        name.ends_with("callback.handler.class") && class.to_lowercase().contains("ldap")
    });
    match handler.filter(|_| is_expected && !uses_ldap) {
        Some((name, _)) => Err(LoginsError::UnusedLdapHandler(name.to_owned())),
        None => Ok(()),
    }
}

impl Logins {
    /// Reads the settings. `image` always holds the newest image.
    pub fn new(
        env: &Env,
        config: &ServerConfig,
        image: &Arc<ArcSwap<Image>>,
        identity: &NodeIdentity,
    ) -> Self {
        let NodeIdentity { revoked_sessions, node_users, directory, audit, token_keys, .. } =
            identity;
        let delay = config.number_of("connection.failed.authentication.delay.ms");
        let token_secrets = delegation_tokens::secrets(config);
        let claims = |listener: &String| claim_mapping(config, listener).unwrap_or_default();
        let mut settings = NameSettings::read(config).unwrap_or_default();
        for listener in of_sasl(config) {
            let is_of_nodes = *listener == config.listeners.inter_broker
                || config.listeners.controller_names.contains(listener);
            for offered in mechanisms(config, listener).iter().flatten() {
                settings.add(offered);
                if is_of_nodes {
                    settings.add_node_login(offered);
                }
            }
        }
        settings.node_logins.iter().for_each(|name| node_users.add(name));
        let principals = Arc::new(Principals {
            env: env.clone(),
            settings,
            image: Arc::clone(image),
            directory: directory.clone(),
            has_groups_of_logins: of_sasl(config).any(|listener| claims(listener).has_groups())
                || directory.as_ref().is_some_and(|directory| directory.has_tenants()),
            revoked_sessions: Arc::clone(revoked_sessions),
            node_users: node_users.clone(),
            sessions: OpenSessions::default(),
        });
        let offer = |listener: &String| {
            // A node does not start with invalid settings. If it did, authentication would fail.
            let mechanisms = mechanisms(config, listener).unwrap_or_default();
            let tokens = token_settings(config, listener, &mechanisms).ok().flatten();
            let kerberos = acceptor(config, listener, &mechanisms).ok().flatten();
            let offer = Offer {
                env: env.clone(),
                listener: listener.clone(),
                audit: audit.clone(),
                directory: directory.clone().filter(|_| mechanisms.iter().any(|it| it.uses_ldap)),
                mechanisms,
                claims: claims(listener),
                tokens: tokens.map(|tokens| tokens.start(env, listener, token_keys)),
                kerberos,
                token_secrets: token_secrets.clone(),
                message_bytes_max: config.number_of("sasl.server.max.receive.size") as usize,
                failure_delay: Duration::from_millis(delay),
                image: Arc::clone(image),
                principals: Arc::clone(&principals),
                began: env.now(),
            };
            (listener.clone(), Arc::new(offer))
        };
        let listeners = of_sasl(config).map(offer).collect_map();
        Self { listeners, token_secrets, principals }
    }

    /// Creates the group state of a new connection; `None` if the node has no source of groups.
    pub(crate) fn client_groups(&self) -> Option<Arc<ClientGroups>> {
        let has_groups =
            self.principals.has_groups_of_logins || self.principals.directory.is_some();
        has_groups.then(|| Arc::new(ClientGroups::new(&self.principals)))
    }

    pub fn principals(&self) -> &Arc<Principals> {
        &self.principals
    }

    /// The secrets of delegation tokens, if tokens are enabled.
    pub fn token_secrets(&self) -> Option<&TokenSecrets> {
        self.token_secrets.as_deref()
    }

    /// The SASL settings of a listener; `None` if it does not use SASL.
    pub(crate) fn of(&self, listener: &str) -> Option<&Arc<Offer>> {
        self.listeners.get(listener)
    }
}

impl fmt::Debug for Logins {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Logins").field("listeners", &self.listeners.keys()).finish()
    }
}

/// The rules for tokens, if a listener offers OAUTHBEARER.
fn token_settings(
    config: &ServerConfig,
    listener: &str,
    mechanisms: &[Offered],
) -> Result<Option<TokenSettings>, LoginsError> {
    let offered = mechanisms.iter().find(|offered| offered.mechanism == Mechanism::OAuthBearer);
    let Some(offered) = offered else { return Ok(None) };
    let prefix = format!("listener.name.{}.", listener.to_lowercase());
    let settings = claim_mapping(config, listener)
        .and_then(|_| TokenSettings::read(config, &prefix, offered.users.as_ref()));
    let settings =
        settings.map_err(|source| LoginsError::Tokens { listener: listener.to_owned(), source })?;
    Ok(Some(settings))
}

/// The Kerberos acceptor, if a listener offers GSSAPI.
fn acceptor(
    config: &ServerConfig,
    listener: &str,
    mechanisms: &[Offered],
) -> Result<Option<Acceptor>, LoginsError> {
    const RULES: &str = "sasl.kerberos.principal.to.local.rules";
    let offered = mechanisms.iter().find(|offered| offered.mechanism == Mechanism::Gssapi);
    let Some(offered) = offered else { return Ok(None) };
    let own = format!("listener.name.{}.{RULES}", listener.to_lowercase());
    let rules: Vec<&str> = match (config.static_config().get(&own), config.value(RULES)) {
        (Some(own), _) => own.split(',').collect(),
        (None, Some(Value::List(rules))) => rules.iter().map(String::as_str).collect(),
        (None, _) => Vec::new(),
    };
    let server = offered.users.as_ref().map(Identity::new).unwrap_or_default();
    let acceptor = Acceptor::new(&server, &rules);
    let acceptor = acceptor
        .map_err(|source| LoginsError::Kerberos { listener: listener.to_owned(), source })?;
    Ok(Some(acceptor))
}

fn mechanisms(config: &ServerConfig, listener: &str) -> Result<Vec<Offered>, LoginsError> {
    let prefix = format!("listener.name.{}.", listener.to_lowercase());
    let own = config.static_config().get(&format!("{prefix}sasl.enabled.mechanisms"));
    let names: Vec<String> = match (own, config.value("sasl.enabled.mechanisms")) {
        (Some(own), _) => own.split(',').map(|name| name.trim().to_owned()).collect(),
        (None, Some(Value::List(names))) => names.clone(),
        (None, _) => Vec::new(),
    };
    names.iter().map(|name| offered(config, listener, &prefix, name)).collect()
}

fn offered(
    config: &ServerConfig,
    listener: &str,
    prefix: &str,
    name: &str,
) -> Result<Offered, LoginsError> {
    let mechanism: Mechanism = name
        .parse()
        .map_err(|source| LoginsError::Mechanism { listener: listener.to_owned(), source })?;
    let statics = config.static_config();
    let prefix = format!("{prefix}{}.", name.to_lowercase());
    let setting = format!("{prefix}sasl.jaas.config");
    let line = statics.get(&setting);
    let module = line.map(LoginModule::parse).transpose();
    let module = module.map_err(|source| LoginsError::Jaas { setting: setting.clone(), source })?;
    let handler = statics.get(&format!("{prefix}sasl.server.callback.handler.class"));
    let uses_ldap = mechanism == Mechanism::Plain && handler.map(str::trim) == Some(LDAP_HANDLER);
    if uses_ldap && config.text_of("ldap.java.naming.provider.url").is_empty() {
        return Err(LoginsError::NoDirectory(listener.to_owned()));
    }
    if mechanism == Mechanism::Plain && module.is_none() && !uses_ldap {
        return Err(LoginsError::NoUsers { listener: listener.to_owned(), setting });
    }
    let session = statics.get(&format!("{prefix}connections.max.reauth.ms"));
    let session_ms = match session.and_then(|text| text.trim().parse().ok()) {
        Some(own) => own,
        None => config.number_of("connections.max.reauth.ms") as i64,
    };
    let node_keys = statics.keys_of_login(&setting).cloned();
    let name = Str::copy_from(name);
    Ok(Offered { mechanism, name, session_ms, users: module, node_keys, uses_ldap })
}

impl Offer {
    /// Monotonic time in milliseconds.
    pub(crate) fn now_ms(&self) -> i64 {
        let passed = self.env.now().saturating_duration_since(self.began);
        i64::try_from(passed.as_millis()).unwrap_or(i64::MAX)
    }

    /// The keys and the password, if a PLAIN message is a login with the nodes' generated password.
    pub(crate) fn node_password(&self, message: &[u8]) -> Option<(&NodeKeys, String)> {
        let keys = self.find(Mechanism::Plain.name())?.node_keys.as_ref()?;
        let plain = PlainMessage::parse(message).ok()?;
        (plain.user == NodeKeys::USER).then_some((keys, plain.password))
    }

    pub(crate) fn find(&self, name: &str) -> Option<&Offered> {
        self.mechanisms.iter().find(|offered| *offered.name == *name)
    }
}

/// The users that can currently authenticate with a mechanism.
pub(crate) struct Known<'a>(pub(crate) &'a Offer, pub(crate) Mechanism);

impl Users for Known<'_> {
    fn plain(&self) -> Option<&LoginModule> {
        let offered = self.0.mechanisms.iter().find(|offered| offered.mechanism == self.1);
        offered.and_then(|offered| offered.users.as_ref())
    }

    fn rotated_passwords(&self, user: &str) -> Option<Vec<String>> {
        let offered = self.0.mechanisms.iter().find(|offered| offered.mechanism == self.1)?;
        let keys = offered.node_keys.as_ref().filter(|_| user == NodeKeys::USER)?;
        Some(keys.current().accepted_passwords.clone())
    }

    fn scram(&self, hash: ScramHash, user: &str) -> Option<ScramCredential> {
        let image = self.0.image.load();
        let stored = image.scram.credentials.get(&(hash.code(), Str::copy_from(user)))?.clone();
        let metadata::ScramCredential { salt, stored_key, server_key, iterations } = stored;
        Some(ScramCredential { salt, stored_key, server_key, iterations })
    }

    fn delegation_token(&self, hash: ScramHash, id: &str) -> Option<(ScramCredential, Proven)> {
        let (secrets, image) = (self.0.token_secrets.as_ref()?, self.0.image.load());
        let token = image.delegation_tokens.tokens.get(id)?;
        let expires = token.expiration_timestamp.min(token.max_timestamp);
        if expires < self.0.env.clock().wall_ms() {
            return None;
        }
        let owner = delegation_tokens::principal(&token.owner);
        let owner = Proven::user(owner.name.to_string());
        let secret = Some(Secret::DelegationToken(id.to_owned()));
        let proven = Proven { expires_ms: Some(expires), secret, ..owner };
        Some((secrets.credential(hash, id), proven))
    }

    fn kerberos(&self) -> Option<Box<dyn KerberosContext>> {
        self.0.kerberos.as_ref().map(Acceptor::context)
    }

    fn bearer(&self, token: &str) -> Result<Proven, BadToken> {
        let tokens =
            self.0.tokens.as_ref().ok_or_else(|| BadToken::new("OAUTHBEARER is not configured"))?;
        self.0.claims.add(token, tokens.check(token, self.0.env.clock().wall_ms())?)
    }
}

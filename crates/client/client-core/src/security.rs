//! TLS encryption and SASL authentication of a client's connections.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;
use std::{fmt, io};

use authentication::{
    JaasError, Login, LoginModule, Mechanism, Owner, SaslError, UnknownMechanism,
};
use env::{Env, Socket, SocketReader, SocketWriter};
use tls::Connector;
use web::oauth::NoToken;
use web::{BearerToken, RotatingPassword};
use wire::messages::{SaslAuthenticateRequest, SaslAuthenticateResponse, SaslHandshakeRequest};
use wire::{ErrorCode, Str};

use crate::connection::Connection;
use crate::error::{Error, check};
use crate::impersonation;
use crate::kerberos::KerberosLogin;
use crate::relay::{self, Relayed};
use crate::tokens::Tokens;

/// The random bytes in a nonce.
const NONCE_BYTES: usize = 18;

/// The security settings of each new connection. The default is plaintext without authentication.
#[derive(Clone, Debug, Default)]
pub struct Security {
    tls: Option<Arc<Connector>>,
    proof: Option<Arc<SaslCredentials>>,
    /// Whether `proof` is the login of the node that hosts the client.
    is_of_node: bool,
    /// The impersonated user, with the address that ACLs see, unless that is the connection's.
    impersonated: Option<Arc<(Owner, Option<IpAddr>)>>,
    pub(crate) relay: Option<Arc<Relayed>>,
}

/// The credentials with which a client authenticates.
#[derive(Debug)]
enum SaslCredentials {
    Password(Arc<Login>),
    /// A user of PLAIN.
    Rotating(String, RotatingPassword),
    Tokens(Tokens),
    /// A token that the caller obtains and renews.
    Bearer(BearerToken),
    Kerberos(KerberosLogin),
}

/// The SASL settings. Their names are those of Apache Kafka.
pub struct Sasl<'a> {
    /// `sasl.mechanism`
    pub mechanism: &'a str,
    /// The name of the setting with the `line`, for errors.
    pub setting: &'a str,
    /// `sasl.jaas.config`
    pub line: Option<&'a str>,
    /// Other settings `sasl.*`.
    pub get: &'a dyn Fn(&str) -> Option<String>,
}

/// The settings for secure connections cannot be used.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SecurityError {
    /// The protocol does not exist.
    #[error("invalid security.protocol={0}; expected PLAINTEXT, SSL, SASL_PLAINTEXT or SASL_SSL")]
    Protocol(String),
    /// The mechanism is not built in.
    #[error("sasl.mechanism: {0}")]
    Mechanism(#[from] UnknownMechanism),
    /// No credentials are configured.
    #[error("{0} is not set; SASL authentication needs the user name and password from it")]
    NoLogin(String),
    /// The JAAS configuration cannot be parsed.
    #[error("{setting}: {source}")]
    Jaas { setting: String, source: JaasError },
    /// The client cannot authenticate with Kerberos.
    #[error("{setting}: {why}")]
    Kerberos { setting: String, why: String },
    /// The token endpoint URL cannot be used.
    #[error("sasl.oauthbearer.token.endpoint.url={0} is not a valid http, https or file URL")]
    TokenUrl(String),
    /// A setting names a Java class without a built-in equivalent.
    #[error(
        "{setting}={class} is not supported: Java classes cannot be loaded, and this one has no \
         built-in equivalent"
    )]
    Class { setting: &'static str, class: String },
}

impl Security {
    /// Reads the properties of a client, as the Java clients have them.
    ///
    /// # Errors
    /// [`SecurityError`].
    pub fn of_client<'a>(get: impl Fn(&str) -> Option<&'a str>) -> Result<Self, SecurityError> {
        let protocol = get("security.protocol").unwrap_or("PLAINTEXT").trim();
        let owned = |name: &str| get(name).map(str::to_owned);
        let sasl = Sasl {
            mechanism: get("sasl.mechanism").unwrap_or("GSSAPI"),
            setting: "sasl.jaas.config",
            line: get("sasl.jaas.config"),
            get: &owned,
        };
        Self::with_login(protocol, tls::Settings::new(owned), &sasl)
    }

    /// Creates the settings from a SASL mechanism and the JAAS line of `setting`.
    ///
    /// # Errors
    /// [`SecurityError`].
    pub fn new(
        protocol: &str,
        tls: tls::Settings,
        mechanism: &str,
        setting: &str,
        line: Option<&str>,
    ) -> Result<Self, SecurityError> {
        Self::with_login(protocol, tls, &Sasl { mechanism, setting, line, get: &|_| None })
    }

    /// As [`new`](Self::new), with further SASL settings.
    ///
    /// # Errors
    /// [`SecurityError`].
    pub fn with_login(
        protocol: &str,
        tls: tls::Settings,
        sasl: &Sasl<'_>,
    ) -> Result<Self, SecurityError> {
        let (has_tls, has_login) = match protocol.to_ascii_uppercase().as_str() {
            "PLAINTEXT" => (false, false),
            "SSL" => (true, false),
            "SASL_PLAINTEXT" => (false, true),
            "SASL_SSL" => (true, true),
            _ => return Err(SecurityError::Protocol(protocol.to_owned())),
        };
        let tls = has_tls.then(|| Arc::new(Connector::new(tls)));
        if !has_login {
            return Ok(Self { tls, ..Self::default() });
        }
        Ok(Self { tls, proof: Some(Arc::new(SaslCredentials::new(sasl)?)), ..Self::default() })
    }

    /// Creates the settings for OAUTHBEARER and a user's token. `protocol` must use SASL.
    pub(crate) fn with_token(protocol: &str, tls: tls::Settings, token: BearerToken) -> Self {
        let has_tls = !protocol.eq_ignore_ascii_case("SASL_PLAINTEXT");
        let tls = has_tls.then(|| Arc::new(Connector::new(tls)));
        Self { tls, proof: Some(Arc::new(SaslCredentials::Bearer(token))), ..Self::default() }
    }

    /// Logs in with PLAIN, and with the password that `user` has at each login.
    #[must_use]
    pub fn with_rotating_password(self, user: &str, password: RotatingPassword) -> Self {
        let proof = SaslCredentials::Rotating(user.to_owned(), password);
        Self { proof: Some(Arc::new(proof)), ..self }
    }

    /// Marks the login as that of the node itself, which may open the node's tunnels.
    #[must_use]
    pub fn of_node(self) -> Self {
        Self { is_of_node: true, ..self }
    }

    /// The settings of a tunnel for this client: its first login, if that is the node's or none. A
    /// user's password is never tried twice, and never holds up the clients of others.
    pub(crate) fn of_tunnel(&self) -> Option<Self> {
        let first = self.relay.as_deref().map_or(self, |relayed| &relayed.login);
        let plain = Self { impersonated: None, relay: None, ..first.clone() };
        (first.is_of_node || !first.uses_sasl()).then_some(plain)
    }

    pub(crate) fn tls(&self) -> Option<&Connector> {
        self.tls.as_deref()
    }

    pub(crate) fn acting_as(self, user: Option<Owner>) -> Self {
        Self { impersonated: user.map(|user| Arc::new((user, None))), ..self }
    }

    pub(crate) fn acting_from(self, user: Owner, address: IpAddr) -> Self {
        Self { impersonated: Some(Arc::new((user, Some(address)))), ..self }
    }

    pub(crate) fn relayed(self, relayed: Relayed) -> Self {
        Self { tls: relayed.login.tls.clone(), relay: Some(Arc::new(relayed)), ..self }
    }

    pub(crate) fn is_acting(&self) -> bool {
        self.impersonated.is_some()
    }

    pub(crate) fn is_relayed(&self) -> bool {
        self.relay.is_some()
    }

    /// Overrides these settings with the client properties from `get`. Whether connections are
    /// encrypted and authenticated does not change.
    ///
    /// # Errors
    /// [`SecurityError`].
    pub fn with<'a>(&self, get: impl Fn(&str) -> Option<&'a str>) -> Result<Self, SecurityError> {
        let owned = |name: &str| get(name).map(str::to_owned);
        let tls = self.tls.as_ref().map(|tls| Arc::new(tls.with(owned)));
        let (line, mechanism) = (get("sasl.jaas.config"), get("sasl.mechanism"));
        let proof = match &self.proof {
            Some(own) if line.is_some() || mechanism.is_some() => {
                let mechanism = mechanism.unwrap_or_else(|| own.mechanism().name());
                let sasl = Sasl { mechanism, setting: "sasl.jaas.config", line, get: &owned };
                Some(Arc::new(SaslCredentials::new(&sasl)?))
            }
            own => own.clone(),
        };
        let is_of_node = self.is_of_node && line.is_none() && mechanism.is_none();
        Ok(Self { tls, proof, is_of_node, ..self.clone() })
    }

    /// Connects, with TLS if it is configured.
    pub(crate) async fn open(
        &self,
        env: &Env,
        socket: Socket,
        host: &str,
    ) -> io::Result<(SocketReader, SocketWriter)> {
        match &self.tls {
            Some(tls) => tls.connect(env.files(), socket, host).await,
            None => Ok(socket.split()),
        }
    }

    /// Authenticates a new connection, if SASL is configured. Returns how long the session lasts,
    /// if the server ends it.
    pub(crate) async fn begin(
        &self,
        env: &Env,
        connection: &Connection,
    ) -> Result<Option<Duration>, Error> {
        if let Some(Relayed { login, request, .. }) = self.relay.as_deref() {
            relay::begin(connection, login.log_in(env, connection).await.map(drop), request)
                .await?;
        }
        let lifetime = self.log_in(env, connection).await?;
        if let Some((user, address)) = self.impersonated.as_deref() {
            impersonation::begin(connection, user, *address).await?;
        }
        Ok(lifetime)
    }

    pub(crate) fn uses_sasl(&self) -> bool {
        self.proof.is_some()
    }

    async fn log_in(&self, env: &Env, connection: &Connection) -> Result<Option<Duration>, Error> {
        let login = match self.proof.as_deref() {
            None => return Ok(None),
            Some(SaslCredentials::Kerberos(login)) => {
                return by_kerberos(env, connection, login).await;
            }
            Some(SaslCredentials::Password(login)) => Arc::clone(login),
            Some(SaslCredentials::Rotating(user, password)) => {
                Arc::new(Login::plain(user.clone(), password.current()))
            }
            Some(SaslCredentials::Bearer(token)) => {
                Arc::new(Login::bearer(token.text(), BTreeMap::new()))
            }
            Some(SaslCredentials::Tokens(tokens)) => {
                tokens.login(env).await.map_err(|error| match error {
                    NoToken::Refused(why) => failed(why),
                    NoToken::Unreachable(why) => Error::Connection {
                        address: connection.address().to_owned(),
                        source: Arc::new(io::Error::other(why)),
                    },
                })?
            }
        };
        choose(connection, login.mechanism()).await?;
        let mut random = [0; NONCE_BYTES];
        env.random().fill(&mut random);
        let nonce = hex::encode(random);
        let (mut exchange, mut message) = login.begin(&nonce);
        loop {
            let response = say(connection, message).await?;
            match exchange.answer(&response.auth_bytes).map_err(|error| untrusted(&error))? {
                Some(next) => message = next,
                None => return Ok(lifetime(&response)),
            }
        }
    }
}

impl SaslCredentials {
    fn new(sasl: &Sasl<'_>) -> Result<Self, SecurityError> {
        let Sasl { mechanism, setting, line, get } = sasl;
        let mechanism: Mechanism = mechanism.trim().parse()?;
        let jaas = |source| SecurityError::Jaas { setting: (*setting).to_owned(), source };
        let line = line.ok_or_else(|| SecurityError::NoLogin((*setting).to_owned()))?;
        let module = LoginModule::parse(line).map_err(jaas)?;
        Ok(match mechanism {
            Mechanism::OAuthBearer => SaslCredentials::Tokens(Tokens::new(setting, &module, get)?),
            Mechanism::Gssapi => {
                let login = KerberosLogin::new(&module, get("sasl.kerberos.service.name"));
                let of_setting =
                    |why| SecurityError::Kerberos { setting: (*setting).to_owned(), why };
                SaslCredentials::Kerberos(login.map_err(of_setting)?)
            }
            _ => SaslCredentials::Password(Arc::new(Login::new(mechanism, &module).map_err(jaas)?)),
        })
    }

    fn mechanism(&self) -> Mechanism {
        match self {
            SaslCredentials::Password(login) => login.mechanism(),
            SaslCredentials::Rotating(..) => Mechanism::Plain,
            SaslCredentials::Tokens(_) | SaslCredentials::Bearer(_) => Mechanism::OAuthBearer,
            SaslCredentials::Kerberos(_) => Mechanism::Gssapi,
        }
    }
}

/// Authenticates with Kerberos.
async fn by_kerberos(
    env: &Env,
    connection: &Connection,
    login: &KerberosLogin,
) -> Result<Option<Duration>, Error> {
    choose(connection, Mechanism::Gssapi).await?;
    let (mut exchange, mut next) = login.begin(env, connection.address()).await.map_err(failed)?;
    loop {
        let response = say(connection, next.unwrap_or_default()).await?;
        let message = response.auth_bytes.to_vec();
        (exchange, next) = KerberosLogin::go_on(env, exchange, message).await.map_err(failed)?;
        if next.is_none() {
            return Ok(lifetime(&response));
        }
    }
}

/// Selects the mechanism with SaslHandshake.
async fn choose(connection: &Connection, mechanism: Mechanism) -> Result<(), Error> {
    let mechanism = mechanism.name();
    let handshake = SaslHandshakeRequest { mechanism: Str::from_static(mechanism) };
    let response = connection.call(&handshake).await?;
    if response.error_code == ErrorCode::UnsupportedSaslMechanism.code() {
        let enabled: Vec<&str> = response.mechanisms.iter().map(Str::as_str).collect();
        let enabled = enabled.join(", ");
        return Err(failed(format!(
            "Client SASL mechanism '{mechanism}' not enabled in the server, enabled mechanisms \
             are [{enabled}]"
        )));
    }
    check(response.error_code, None)
}

/// Sends a message of the mechanism with SaslAuthenticate.
async fn say(connection: &Connection, message: Vec<u8>) -> Result<SaslAuthenticateResponse, Error> {
    let request = SaslAuthenticateRequest {
        auth_bytes: message.into(),
        ..SaslAuthenticateRequest::default()
    };
    let response = connection.call(&request).await?;
    check(response.error_code, response.error_message.as_deref())?;
    Ok(response)
}

fn lifetime(last: &SaslAuthenticateResponse) -> Option<Duration> {
    let lifetime = u64::try_from(last.session_lifetime_ms).unwrap_or(0);
    (lifetime > 0).then(|| Duration::from_millis(lifetime))
}

fn failed(message: impl fmt::Display) -> Error {
    let code = ErrorCode::SaslAuthenticationFailed;
    Error::Refused { code, message: message.to_string() }
}

fn untrusted(error: &SaslError) -> Error {
    failed(format_args!("the server cannot be trusted: {error}"))
}

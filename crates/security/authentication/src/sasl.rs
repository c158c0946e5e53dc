//! SASL exchanges, whatever their mechanism.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::fmt;
use std::str::FromStr;

use crate::bearer::{self, BadToken, ClaimedGroups};
use crate::jaas::{JaasError, LoginModule};
use crate::kerberos::{KerberosContext, KerberosExchange, Next};
use crate::plain;
use crate::scram::{
    self, ClientExchange, SaltedPassword, ScramCredential, ScramHash, ServerExchange,
};
use crate::source::Source;

/// A mechanism of Apache Kafka.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mechanism {
    Plain,
    Scram(ScramHash),
    OAuthBearer,
    /// Kerberos. Only a build with the feature `kerberos` has it, and only for servers.
    Gssapi,
}

const MECHANISMS: [(Mechanism, &str); 5] = [
    (Mechanism::Plain, "PLAIN"),
    (Mechanism::Scram(ScramHash::Sha256), "SCRAM-SHA-256"),
    (Mechanism::Scram(ScramHash::Sha512), "SCRAM-SHA-512"),
    (Mechanism::OAuthBearer, "OAUTHBEARER"),
    (Mechanism::Gssapi, "GSSAPI"),
];

/// There is no such mechanism.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "unknown SASL mechanism {0}; use PLAIN, SCRAM-SHA-256, SCRAM-SHA-512, OAUTHBEARER or GSSAPI"
)]
pub struct UnknownMechanism(pub String);

impl Mechanism {
    /// The name that clients use.
    pub fn name(self) -> &'static str {
        let found = MECHANISMS.iter().find(|(mechanism, _)| *mechanism == self);
        found.map_or("", |(_, name)| name)
    }
}

impl FromStr for Mechanism {
    type Err = UnknownMechanism;

    fn from_str(name: &str) -> Result<Self, Self::Err> {
        let found = MECHANISMS.iter().find(|(_, known)| *known == name);
        found.map(|(mechanism, _)| *mechanism).ok_or_else(|| UnknownMechanism(name.to_owned()))
    }
}

impl fmt::Display for Mechanism {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// Why an exchange failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SaslError {
    /// The client is told this text.
    #[error("{0}")]
    Told(String),
    /// For the log. The client is told only that its credentials are invalid: more could say
    /// whether a user exists.
    #[error("{0}")]
    Untold(Cow<'static, str>),
}

impl SaslError {
    pub(crate) fn untold(text: impl Into<Cow<'static, str>>) -> Self {
        Self::Untold(text.into())
    }
}

/// Who a client has proven to be.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Proven {
    pub name: String,
    /// When the proof ends, in ms since the Unix epoch.
    pub expires_ms: Option<i64>,
    /// The stored secret that the client knew, if SCRAM was the proof.
    pub secret: Option<Secret>,
    /// The groups that the proof names.
    pub groups: ClaimedGroups,
    /// The tenant that the proof names. The name and the groups are then those inside it.
    pub tenant: Option<String>,
}

/// Identifies a secret that the cluster stores, so that a session can end when it is revoked.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Secret {
    /// The hash of the credential's stored key.
    Password(ScramHash, Vec<u8>),
    /// The ID of the token.
    DelegationToken(String),
}

impl Proven {
    /// A user without groups, whose proof does not expire.
    pub fn user(name: String) -> Self {
        Self { name, ..Self::default() }
    }
}

/// What a server checks its clients against.
pub trait Users {
    /// The users of PLAIN, from the listener's settings.
    fn plain(&self) -> Option<&LoginModule>;
    /// The passwords that replace the one in [`plain`](Self::plain), for a user whose password is
    /// rotated while the server runs.
    fn rotated_passwords(&self, _user: &str) -> Option<Vec<String>> {
        None
    }
    /// The credential of a user for SCRAM.
    fn scram(&self, hash: ScramHash, user: &str) -> Option<ScramCredential>;
    /// The credential of a delegation token, and whom it stands for.
    fn delegation_token(&self, hash: ScramHash, id: &str) -> Option<(ScramCredential, Proven)>;
    /// Whom the token of an identity provider names.
    ///
    /// # Errors
    /// Nobody, or the token cannot be trusted.
    fn bearer(&self, token: &str) -> Result<Proven, BadToken>;
    /// The server's side of a new login by Kerberos; `None` if there is none.
    fn kerberos(&self) -> Option<Box<dyn KerberosContext>>;
}

/// The server's side of an exchange. `Debug` prints no secret.
pub struct SaslServer {
    mechanism: Mechanism,
    state: ServerState,
}

enum ServerState {
    Begins,
    Scram(Box<ServerExchange>),
    Kerberos(KerberosExchange),
    /// The client was told why its token does not count, and has to say that it has read it.
    Refused(BadToken),
    Ended,
}

/// What follows a client's message.
#[derive(Debug, PartialEq, Eq)]
pub struct SaslAnswer {
    /// The message to the client; it may be empty.
    pub message: Vec<u8>,
    /// The user, when the exchange is complete.
    pub user: Option<Proven>,
}

impl SaslServer {
    /// An exchange that has not begun.
    pub fn new(mechanism: Mechanism) -> Self {
        Self { mechanism, state: ServerState::Begins }
    }

    /// The mechanism of the exchange.
    pub fn mechanism(&self) -> Mechanism {
        self.mechanism
    }

    /// The unverified name in a client's first PLAIN or SCRAM message, with the source that it claims.
    pub fn attempted(&self, message: &[u8]) -> Option<(String, Source)> {
        match (&self.state, self.mechanism) {
            (ServerState::Begins, Mechanism::Plain) => {
                Some((plain::PlainMessage::parse(message).ok()?.user, Source::Local))
            }
            (ServerState::Begins, Mechanism::Scram(_)) => scram::attempted(message),
            _ => None,
        }
    }

    /// The bearer token in a client's first message.
    pub fn token_of<'a>(&self, message: &'a [u8]) -> Option<&'a str> {
        match (&self.state, self.mechanism) {
            (ServerState::Begins, Mechanism::OAuthBearer) => {
                Some(bearer::ClientFirst::parse(message)?.token)
            }
            _ => None,
        }
    }

    /// Why the token of the last message was rejected. The client is not told.
    pub fn rejection(&self) -> Option<&BadToken> {
        if let ServerState::Refused(bad) = &self.state { Some(bad) } else { None }
    }

    /// Whether the answer to a message can take as long as many requests: because it reads files, or
    /// hashes something thousands of times.
    pub fn takes_long(&self, message: &[u8]) -> bool {
        match (&self.state, self.mechanism) {
            (_, Mechanism::Gssapi) => true,
            (ServerState::Begins, Mechanism::Scram(_)) => scram::names_token(message),
            _ => false,
        }
    }

    /// Takes a message of the client. `nonce` is a text that nobody can guess.
    ///
    /// # Errors
    /// The client is not who it says it is. The exchange is over.
    pub fn answer(
        &mut self,
        message: &[u8],
        users: &dyn Users,
        nonce: impl FnOnce() -> String,
    ) -> Result<SaslAnswer, SaslError> {
        match (std::mem::replace(&mut self.state, ServerState::Ended), self.mechanism) {
            (ServerState::Begins, Mechanism::Plain) => {
                let known = users
                    .plain()
                    .ok_or_else(|| SaslError::untold("no SASL/PLAIN users are configured"))?;
                let user = plain::check(message, known, |user| users.rotated_passwords(user))?;
                Ok(SaslAnswer { message: Vec::new(), user: Some(Proven::user(user)) })
            }
            (ServerState::Begins, Mechanism::OAuthBearer) => self.take_token(message, users),
            (ServerState::Begins, Mechanism::Gssapi) => {
                let context = users.kerberos();
                let context =
                    context.ok_or_else(|| SaslError::untold("Kerberos is not configured"))?;
                self.answer_kerberos(KerberosExchange::new(context), message)
            }
            (ServerState::Kerberos(exchange), _) => self.answer_kerberos(exchange, message),
            (ServerState::Refused(bad), _) => Err(SaslError::Told(bad.told())),
            (ServerState::Begins, Mechanism::Scram(hash)) => {
                let (exchange, message) = ServerExchange::begin(hash, message, &nonce(), users)?;
                self.state = ServerState::Scram(Box::new(exchange));
                Ok(SaslAnswer { message, user: None })
            }
            (ServerState::Scram(exchange), _) => {
                let message = exchange.finish(message)?;
                Ok(SaslAnswer { message, user: Some(exchange.proven) })
            }
            (ServerState::Ended, _) => {
                Err(SaslError::untold("the SASL exchange has already ended"))
            }
        }
    }

    fn answer_kerberos(
        &mut self,
        mut exchange: KerberosExchange,
        message: &[u8],
    ) -> Result<SaslAnswer, SaslError> {
        Ok(match exchange.answer(message)? {
            Next::Message(message) => {
                self.state = ServerState::Kerberos(exchange);
                SaslAnswer { message, user: None }
            }
            Next::Client(name) => {
                SaslAnswer { message: Vec::new(), user: Some(Proven::user(name)) }
            }
        })
    }

    fn take_token(&mut self, message: &[u8], users: &dyn Users) -> Result<SaslAnswer, SaslError> {
        let first = bearer::ClientFirst::parse(message)
            .ok_or_else(|| SaslError::untold("Invalid OAUTHBEARER client first message"))?;
        match users.bearer(first.token) {
            Ok(user) if first.asked_for.is_empty() || first.asked_for == user.name => {
                Ok(SaslAnswer { message: Vec::new(), user: Some(user) })
            }
            Ok(user) => Err(SaslError::Told(format!(
                "Authentication failed: Client requested an authorization id ({}) that is \
                 different from the token's principal name ({})",
                first.asked_for, user.name
            ))),
            Err(bad) => {
                let message = bad.told().into_bytes();
                self.state = ServerState::Refused(bad);
                Ok(SaslAnswer { message, user: None })
            }
        }
    }
}

impl fmt::Debug for SaslServer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SaslServer").field("mechanism", &self.mechanism).finish_non_exhaustive()
    }
}

/// How a client proves who it is. `Debug` prints no secret.
#[derive(Clone, PartialEq, Eq)]
pub struct Login {
    mechanism: Mechanism,
    proof: Proof,
    salted: SaltedPassword,
}

#[derive(Clone, PartialEq, Eq)]
enum Proof {
    Password {
        user: String,
        password: String,
        /// Whether the user is the id of a delegation token.
        is_token: bool,
    },
    Bearer {
        token: String,
        extensions: BTreeMap<String, String>,
    },
}

impl fmt::Debug for Login {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let user = match &self.proof {
            Proof::Password { user, .. } => Some(user),
            Proof::Bearer { .. } => None,
        };
        let mut shown = f.debug_struct("Login");
        shown.field("mechanism", &self.mechanism).field("user", &user).finish_non_exhaustive()
    }
}

impl Login {
    /// The user whom a line names with `username` and `password`. With `tokenauth=true` these are
    /// the id and the secret of a delegation token.
    ///
    /// # Errors
    /// One of the options is missing.
    pub fn new(mechanism: Mechanism, module: &LoginModule) -> Result<Self, JaasError> {
        let option = |name: &'static str| {
            let value = module.option(name).ok_or(JaasError::NoOption(name))?;
            Ok::<_, JaasError>(value.to_owned())
        };
        let is_token = module.option("tokenauth").is_some_and(|it| it.eq_ignore_ascii_case("true"));
        let proof =
            Proof::Password { user: option("username")?, password: option("password")?, is_token };
        Ok(Self { mechanism, proof, salted: SaltedPassword::default() })
    }

    /// A user of PLAIN.
    pub fn plain(user: String, password: String) -> Self {
        let proof = Proof::Password { user, password, is_token: false };
        Self { mechanism: Mechanism::Plain, proof, salted: SaltedPassword::default() }
    }

    /// Whom the token of an identity provider names.
    pub fn bearer(token: String, extensions: BTreeMap<String, String>) -> Self {
        let proof = Proof::Bearer { token, extensions };
        Self { mechanism: Mechanism::OAuthBearer, proof, salted: SaltedPassword::default() }
    }

    /// The mechanism of the login.
    pub fn mechanism(&self) -> Mechanism {
        self.mechanism
    }

    /// Begins an exchange; `nonce` is a text that nobody can guess. Returns the first message as
    /// well.
    pub fn begin(&self, nonce: &str) -> (SaslClient<'_>, Vec<u8>) {
        match (&self.proof, self.mechanism) {
            (Proof::Bearer { token, extensions }, _) => {
                (SaslClient(Exchange::Bearer), bearer::first_message(token, extensions))
            }
            (Proof::Password { user, password, is_token }, Mechanism::Scram(hash)) => {
                let (mut exchange, message) = ClientExchange::begin(hash, user, *is_token, nonce);
                exchange.salted = self.salted.clone();
                (SaslClient(Exchange::Scram { exchange, password }), message)
            }
            (Proof::Password { user, password, .. }, _) => {
                (SaslClient(Exchange::Plain), plain::message(user, password))
            }
        }
    }
}

/// The client's side of an exchange.
pub struct SaslClient<'a>(Exchange<'a>);

enum Exchange<'a> {
    Plain,
    Bearer,
    Scram { exchange: ClientExchange, password: &'a str },
}

impl SaslClient<'_> {
    /// Takes a message of the server; returns the next one if the exchange goes on.
    ///
    /// # Errors
    /// The server is not who it should be.
    pub fn answer(&mut self, message: &[u8]) -> Result<Option<Vec<u8>>, SaslError> {
        match &mut self.0 {
            Exchange::Scram { exchange, password } => exchange.answer(message, password),
            // It refuses the token, and says so as an error when it knows that this was read.
            Exchange::Bearer if !message.is_empty() => Ok(Some(bearer::AFTER_ERROR.to_vec())),
            Exchange::Plain | Exchange::Bearer => Ok(None),
        }
    }
}

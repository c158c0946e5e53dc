//! Per-user clients of a cluster: a service authenticates each of its users to the brokers, so that
//! each has their own permissions.

mod cache;
mod login;

use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use authentication::{Claims, Owner};
use env::{Env, Instant};
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::Semaphore;
use web::header::HeaderValue;
use web::{Authorization, BearerToken, Credentials};
use wire::Str;

use crate::cluster::{ClientConfig, Cluster};
use crate::error::Error;
use crate::relay::RelayingNode;

/// The maximum number of concurrent authentications: wrong passwords cost time, too.
const LOGINS_MAX: usize = 16;
/// After this time the brokers check a password again, so that a changed password or a deleted user
/// loses access.
const LOGIN_AGE_MAX: Duration = Duration::from_secs(5);
/// How often a request that is still running looks at the age of its login.
const REVOCATION_POLL: Duration = Duration::from_secs(1);

/// How users authenticate to brokers.
#[derive(Clone, Debug)]
pub struct UserLogins {
    /// `SASL_PLAINTEXT` or `SASL_SSL`.
    pub protocol: String,
    pub tls: tls::Settings,
    /// `PLAIN` or those of SCRAM; they are tried in this order.
    pub mechanisms: Vec<String>,
    /// The claim that names the user of a bearer token; `None` if tokens are not accepted.
    pub subject_claim: Option<String>,
    /// Without it, the brokers see this program's address instead of the client's.
    pub node: Option<Arc<dyn RelayingNode>>,
}

/// A user whom the brokers have accepted.
#[derive(Clone, Debug)]
pub struct UserLogin {
    /// As in the user's principal, so `acme/ann` in a tenant.
    pub name: String,
    /// See [`Owner::identity`].
    pub identity: String,
    /// The user's identity source, such as `local` or `token`, if the brokers report it.
    pub source: Option<Str>,
    /// For requests to other services on the user's behalf. A token follows its renewals.
    pub authorization: Authorization,
}

impl UserLogin {
    /// The user as the owner of a job.
    pub fn owner(&self) -> Owner {
        Owner::new(&self.name, &self.identity)
    }
}

/// Why a user's authentication failed.
#[derive(Debug, thiserror::Error)]
pub enum LoginError {
    /// The brokers do not know the name, or the password or token is wrong.
    #[error("invalid user name or password")]
    Refused,
    #[error("too many concurrent users")]
    TooMany,
    /// The voucher is forged, or from a node that this one does not know yet.
    #[error("the header {} is not from a node of this cluster", web::VOUCHER)]
    Voucher,
    #[error(
        "an ACL denies something to clients at {0}, and this service cannot give that address to the \
         brokers; its node's log says why"
    )]
    Address(std::net::IpAddr),
    /// The program keeps state or acts with permissions that are not those of the user's tenant.
    #[error("{}", match .0 {
        Some(tenant) => format!("this service is not available to the users of tenant {tenant}"),
        None => "this service is only available to the users of its tenant".to_owned(),
    })]
    Tenant(Option<Str>),
    /// No broker could verify the credentials.
    #[error("no broker is available to authenticate the user: {0}")]
    Brokers(#[from] Error),
}

/// Creates the per-user state.
type Make<T> = Box<dyn Fn(&Cluster, &UserLogin) -> T + Send + Sync>;

/// The authenticated users, each with its state.
pub struct Users<T> {
    env: Env,
    config: ClientConfig,
    logins: UserLogins,
    make: Make<T>,
    share: fn(&mut T, &T),
    /// The map's hash is keyed, so its timing reveals nothing about the keys.
    known: Mutex<HashMap<Key, User<T>>>,
    room: Semaphore,
    admitted: Admitted,
    own_login: Option<OwnLogin>,
}

/// A password that only this process knows, and the client that it stands for.
struct OwnLogin {
    credentials: Credentials,
    client: ClientConfig,
}

/// Whose users a program serves.
enum Admitted {
    /// Users without a tenant.
    OfCluster,
    /// The users of this client's tenant; those without a tenant if it has none.
    Like(Cluster),
    All,
}

/// A password or a token, from one address.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
struct Key {
    /// `None` for a token.
    name: Option<String>,
    secret: String,
    voucher: Option<HeaderValue>,
}

impl Key {
    fn of(login: &Authorization) -> Self {
        let (name, password) =
            login.password().map(|it| (it.name.clone(), it.password.clone())).unzip();
        let secret = password.or_else(|| login.token().map(BearerToken::text)).unwrap_or_default();
        Self { name, secret, voucher: login.voucher().cloned() }
    }
}

/// What a token is for. Tokens that only renew each other share their user's state.
struct Grant {
    claims: String,
    /// The expiry time of this token.
    expires_ms: i64,
    /// The token of the grant that new connections use.
    newest: BearerToken,
}

struct Accepted<'a> {
    cluster: Cluster,
    login: UserLogin,
    mechanism: &'a str,
    grant: Option<Grant>,
}

struct User<T> {
    login: UserLogin,
    value: T,
    tenant: Option<Str>,
    is_relayed: bool,
    /// `None` once the login is in doubt.
    logged_in: Option<Instant>,
    last_seen: Instant,
    /// The SASL mechanism that succeeded. The others would log a failure at each check.
    mechanism: String,
    /// Held while the password is checked again, so that concurrent requests share one check.
    checking: Arc<Semaphore>,
    /// `None` for a password.
    grant: Option<Grant>,
}

impl<T> User<T> {
    /// Whether a request checks the login now, or waits for that.
    fn is_checked(&self) -> bool {
        Arc::strong_count(&self.checking) > 1
    }

    /// Hands the user to a request.
    fn serve(&self) -> (String, T)
    where
        T: Clone,
    {
        web::audit::identify(&self.login.name, self.login.source.as_deref());
        (self.login.name.clone(), self.value.clone())
    }

    fn is_recent(&self, now: Instant) -> bool {
        self.logged_in.is_some_and(|at| now.saturating_duration_since(at) < LOGIN_AGE_MAX)
    }
}

impl<T: Clone> Users<T> {
    /// Authenticates users to the cluster of `config`; `make` gets the cluster as the user sees it.
    pub fn new(
        env: &Env,
        config: ClientConfig,
        logins: UserLogins,
        make: impl Fn(&Cluster, &UserLogin) -> T + Send + Sync + 'static,
    ) -> Self {
        Self {
            env: env.clone(),
            config,
            logins,
            make: Box::new(make),
            share: |_, _| {},
            known: Mutex::default(),
            room: Semaphore::new(LOGINS_MAX),
            admitted: Admitted::OfCluster,
            own_login: None,
        }
    }

    /// Also accepts `credentials`, which no broker knows, and gives them the permissions of `client`.
    /// They can [impersonate](crate::impersonating) users if that client can.
    #[must_use]
    pub fn with_own_login(self, credentials: Credentials, client: ClientConfig) -> Self {
        Self { own_login: Some(OwnLogin { credentials, client }), ..self }
    }

    /// Also admits the users of tenants, who are rejected by default. `make` finds the tenant in
    /// [`Cluster::known_tenant`], and must share nothing between tenants.
    #[must_use]
    pub fn with_tenants(self) -> Self {
        Self { admitted: Admitted::All, ..self }
    }

    /// Admits only users who see the same names as the program's own client.
    #[must_use]
    pub fn of_same_tenant(self, own: &Cluster) -> Self {
        Self { admitted: Admitted::Like(own.clone()), ..self }
    }

    /// Calls `share` with what was made for a login, and what that login has at another address.
    #[must_use]
    pub fn sharing(self, share: fn(&mut T, &T)) -> Self {
        Self { share, ..self }
    }

    /// Reads the credentials of a protocol that has only a name and a password. Where tokens are
    /// accepted, the password may be one, and the name is then ignored.
    pub fn authorization(&self, given: Credentials, client: IpAddr) -> Authorization {
        let is_token = self.takes_tokens() && Claims::unverified(&given.password).is_ok();
        let token = BearerToken::new(&given.password).filter(|_| is_token);
        let voucher = self.logins.node.as_ref().and_then(|node| node.vouch(client).try_into().ok());
        token.map_or(Authorization::Basic(given), Authorization::Bearer).vouched(voucher)
    }

    /// Authenticates a user, and returns the user's name and state.
    ///
    /// # Errors
    /// [`LoginError`].
    pub async fn log_in(&self, authorization: &Authorization) -> Result<(String, T), LoginError> {
        let key = Key::of(authorization);
        if let Some(found) = self.find(&key) {
            return Ok(found);
        }
        // Failed logins of others do not delay a known user.
        let known =
            self.lock().get(&key).map(|it| (Arc::clone(&it.checking), it.mechanism.clone()));
        let (checking, mechanism) = known.unzip();
        let room = checking.as_deref().unwrap_or(&self.room);
        let _permit = room.acquire().await.map_err(|_| LoginError::TooMany)?;
        // Another request of the same user may have been first.
        if let Some(found) = self.find(&key) {
            return Ok(found);
        }
        if checking.is_some() && !self.lock().contains_key(&key) {
            return Err(LoginError::Refused);
        }
        let voucher = authorization.voucher();
        let accepted = match (authorization.password(), authorization.token()) {
            (Some(user), _) => self.try_password(user, voucher, mechanism.as_deref()).await,
            (_, Some(token)) => self.try_token(token.detach(), voucher).await,
            _ => Err(LoginError::Refused),
        };
        match accepted {
            Ok(accepted) => self.keep(key, accepted),
            Err(error) => {
                // The next token takes over from an expired one, with its consumers and caches.
                let is_kept = key.name.is_none();
                if matches!(error, LoginError::Refused) && !is_kept {
                    self.lock().remove(&key);
                }
                Err(error)
            }
        }
    }

    /// Returns when the brokers no longer accept the password or token of a user who has logged in,
    /// when the name has become another user's, or when the user has changed its tenant.
    pub async fn revoked(&self, authorization: &Authorization) {
        let key = Key::of(authorization);
        let user = || self.lock().get(&key).map(|it| (it.tenant.clone(), it.login.owner()));
        let first = user();
        loop {
            self.env.sleep(REVOCATION_POLL).await;
            match self.log_in(authorization).await {
                Err(LoginError::Refused | LoginError::Tenant(_) | LoginError::Address(_)) => return,
                Ok(_) if first.as_ref().zip(user()).is_some_and(|(was, is)| *was != is) => return,
                _ => {}
            }
        }
    }

    /// Whether the brokers reject a login now, however recently they accepted it. Brokers that do not
    /// respond at once do not count as rejecting it.
    pub async fn is_rejected(&self, authorization: &Authorization) -> bool {
        if let Some(user) = self.lock().get_mut(&Key::of(authorization)) {
            user.logged_in = None;
        }
        let checked = tokio::time::timeout(REVOCATION_POLL, self.log_in(authorization)).await;
        matches!(checked, Ok(Err(LoginError::Refused | LoginError::Address(_))))
    }

    /// Whether users can authenticate with bearer tokens.
    pub fn takes_tokens(&self) -> bool {
        self.logins.subject_claim.is_some()
    }

    fn lock(&self) -> MutexGuard<'_, HashMap<Key, User<T>>> {
        self.known.lock()
    }
}

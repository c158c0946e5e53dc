//! A cluster as each of its users sees it: programs that serve people let each of them log in to
//! the brokers, so that everybody has their own permissions.

use std::cmp::Reverse;
use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use authentication::{Claims, Owner, token_expiry_ms};
use env::{Env, Instant};
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::Semaphore;
use web::header::HeaderValue;
use web::{Authorization, BearerToken, Credentials};
use wire::Str;

use crate::admin::Admin;
use crate::cluster::{ClientConfig, Cluster};
use crate::error::Error;
use crate::impersonation;
use crate::relay::RelayingNode;
use crate::security::Security;

/// Logins that are kept, one for each user and client address. Each has its own connections.
const USERS_MAX: usize = 1_000;
/// Logins at a time: wrong passwords cost time, too.
const LOGINS_MAX: usize = 16;
/// After this time the brokers check a password again, so that a changed password or a deleted user
/// loses access.
const LOGIN_AGE_MAX: Duration = Duration::from_secs(5);
/// How often a request that is still running looks at the age of its login.
const REVOCATION_POLL: Duration = Duration::from_secs(1);

/// How users log in to brokers.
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
    /// Who knows the user, such as `local` or `token`, if the brokers say so.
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

/// Why a user is not let in.
#[derive(Debug, thiserror::Error)]
pub enum LoginError {
    /// The brokers do not know the name, or the password or token is wrong.
    #[error("invalid user name or password")]
    Refused,
    #[error("too many concurrent users")]
    TooMany,
    /// It is forged, or from a node that this one does not know yet.
    #[error("the header {} is not from a node of this cluster", web::VOUCHER)]
    Voucher,
    /// The program keeps state or acts with permissions that are not those of the user's tenant.
    #[error("{}", match .0 {
        Some(tenant) => format!("this service is not available to the users of tenant {tenant}"),
        None => "this service is only available to the users of its tenant".to_owned(),
    })]
    Tenant(Option<Str>),
    /// No broker can say it.
    #[error("no broker is available to authenticate the user: {0}")]
    Brokers(#[from] Error),
}

/// Makes what a user works with.
type Make<T> = Box<dyn Fn(&Cluster, &UserLogin) -> T + Send + Sync>;

/// The users who have logged in, and what each works with.
pub struct Users<T> {
    env: Env,
    config: ClientConfig,
    logins: UserLogins,
    make: Make<T>,
    share: fn(&mut T, &T),
    /// The map's hash has a secret, so its time tells nothing of the keys.
    known: Mutex<HashMap<Key, User<T>>>,
    room: Semaphore,
    admitted: Admitted,
}

/// Whose users a program serves.
enum Admitted {
    /// Those without a tenant.
    OfCluster,
    /// Those of the same tenant as this client, or like it without one.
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

/// What a token is for. Tokens that only renew each other share what their user works with.
struct Grant {
    claims: String,
    /// Of this token.
    expires_ms: i64,
    /// The one of them that new connections use.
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
    logged_in: Instant,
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
        now.saturating_duration_since(self.logged_in) < LOGIN_AGE_MAX
    }
}

impl<T: Clone> Users<T> {
    /// Lets users in to the cluster of `config`; `make` gets the cluster as the user sees it.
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
        }
    }

    /// Also lets in the users of tenants, who are rejected by default. `make` finds the tenant in
    /// [`Cluster::known_tenant`], and must share nothing between tenants.
    #[must_use]
    pub fn with_tenants(self) -> Self {
        Self { admitted: Admitted::All, ..self }
    }

    /// Lets in only users who see the same names as the program's own client.
    #[must_use]
    pub fn of_same_tenant(self, own: &Cluster) -> Self {
        Self { admitted: Admitted::Like(own.clone()), ..self }
    }

    /// Calls `share` with what was made for a login, and what that login has at another address.
    #[must_use]
    pub fn sharing(self, share: fn(&mut T, &T)) -> Self {
        Self { share, ..self }
    }

    async fn admit(&self, user: &Cluster) -> Result<(), LoginError> {
        let tenant = user.tenant().await?;
        let is_admitted = match &self.admitted {
            Admitted::OfCluster => tenant.is_none(),
            Admitted::Like(own) => tenant == own.tenant().await?,
            Admitted::All => true,
        };
        if is_admitted { Ok(()) } else { Err(LoginError::Tenant(tenant)) }
    }

    /// Reads the login of a protocol that has only a name and a password. Where tokens are accepted,
    /// the password may be one, and the name is then ignored.
    pub fn authorization(&self, given: Credentials, client: IpAddr) -> Authorization {
        let is_token = self.takes_tokens() && Claims::unverified(&given.password).is_ok();
        let token = BearerToken::new(&given.password).filter(|_| is_token);
        let voucher = self.logins.node.as_ref().and_then(|node| node.vouch(client).try_into().ok());
        token.map_or(Authorization::Basic(given), Authorization::Bearer).vouched(voucher)
    }

    /// Returns a user's name, and what the user works with.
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
                Err(LoginError::Refused | LoginError::Tenant(_)) => return,
                Ok(_) if first.as_ref().zip(user()).is_some_and(|(was, is)| *was != is) => return,
                _ => {}
            }
        }
    }

    /// Whether users can log in with bearer tokens.
    pub fn takes_tokens(&self) -> bool {
        self.logins.subject_claim.is_some()
    }

    fn lock(&self) -> MutexGuard<'_, HashMap<Key, User<T>>> {
        self.known.lock()
    }

    fn find(&self, key: &Key) -> Option<(String, T)> {
        let now = self.env.now();
        let mut known = self.lock();
        let user = known.get_mut(key)?;
        let expires_ms = user.grant.as_ref().map_or(i64::MAX, |grant| grant.expires_ms);
        if expires_ms <= self.env.clock().wall_ms() {
            return None;
        }
        user.last_seen = now;
        user.is_recent(now).then(|| user.serve())
    }

    async fn try_password(
        &self,
        user: &Credentials,
        voucher: Option<&HeaderValue>,
        first: Option<&str>,
    ) -> Result<Accepted<'_>, LoginError> {
        let mut mechanisms: Vec<&str> = self.logins.mechanisms.iter().map(String::as_str).collect();
        mechanisms.sort_by_key(|mechanism| Some(*mechanism) != first);
        let (own_name, impersonated) = impersonation::split(&user.name);
        for mechanism in mechanisms {
            let line = login_line(mechanism, own_name, &user.password);
            let UserLogins { protocol, tls, .. } = &self.logins;
            let security =
                Security::new(protocol, tls.clone(), mechanism, "the login", Some(&line));
            let Ok(security) = security else { continue };
            let given = Authorization::from(user.clone()).vouched(voucher.cloned());
            match self.connect(security.acting_as(impersonated.clone()), own_name, given).await {
                Err(LoginError::Refused) => {}
                connected => {
                    let (cluster, login) = connected?;
                    return Ok(Accepted { cluster, login, mechanism, grant: None });
                }
            }
        }
        Err(LoginError::Refused)
    }

    /// The brokers verify the token. What it says is only used once they have.
    async fn try_token(
        &self,
        token: BearerToken,
        voucher: Option<&HeaderValue>,
    ) -> Result<Accepted<'_>, LoginError> {
        let UserLogins { protocol, tls, subject_claim, .. } = &self.logins;
        let read = || {
            // Brokers without a JWKS accept unsigned tokens, which anybody can make.
            let claims = Claims::unverified(&token.text()).ok().filter(Claims::is_signed)?;
            let name = claims
                .text(subject_claim.as_ref()?)
                .ok()
                .flatten()
                .unwrap_or_default()
                .trim()
                .to_owned();
            let expires_ms = claims.expires_ms().filter(|at| *at > self.env.clock().wall_ms())?;
            Some((name, Grant { claims: claims.grant(), expires_ms, newest: token.clone() }))
        };
        let (name, grant) = read().ok_or(LoginError::Refused)?;
        let security = Security::with_token(protocol, tls.clone(), token.clone());
        let given = Authorization::Bearer(token).vouched(voucher.cloned());
        let (cluster, login) = self.connect(security, &name, given).await?;
        Ok(Accepted { cluster, login, mechanism: "OAUTHBEARER", grant: Some(grant) })
    }

    /// Every login passes here. `name` counts if the brokers do not name the user, as Apache Kafka's.
    async fn connect(
        &self,
        security: Security,
        name: &str,
        authorization: Authorization,
    ) -> Result<(Cluster, UserLogin), LoginError> {
        let mut config = ClientConfig { security, ..self.config.clone() };
        // A job that acts as its owner has no client.
        let voucher = authorization.voucher().filter(|_| !config.security.is_acting());
        if let Some((node, voucher)) = self.logins.node.as_ref().zip(voucher) {
            let client =
                voucher.to_str().ok().and_then(|it| node.verify(it)).ok_or(LoginError::Voucher)?;
            if let Some(route) = node.route().await {
                config = route.apply(node, config, client);
            }
        }
        let cluster = Cluster::new(&self.env, config);
        match cluster.any().await {
            Err(error) if error.is_denial() => return Err(LoginError::Refused),
            connected => _ = connected?,
        }
        self.admit(&cluster).await?;
        let name = cluster.known_principal().map_or(name, Str::as_str).to_owned();
        if name.is_empty() {
            return Err(LoginError::Refused);
        }
        let known = Admin::new(&cluster).whoami().await?;
        let (identity, source) = known.map(|it| (it.identity.to_string(), it.source)).unzip();
        Ok((
            cluster,
            UserLogin { name, identity: identity.unwrap_or_default(), source, authorization },
        ))
    }

    fn keep(&self, key: Key, accepted: Accepted<'_>) -> Result<(String, T), LoginError> {
        let Accepted { cluster, login, mechanism, mut grant } = accepted;
        let now = self.env.now();
        let mut known = self.lock();
        // A new tenant can adopt an existing user.
        let tenant = cluster.known_tenant().cloned();
        let is_relayed = cluster.config().security.is_relayed();
        let is_same_user =
            |user: &User<T>| user.tenant == tenant && user.login.owner() == login.owner();
        let is_same = |user: &User<T>| {
            is_same_user(user)
                && user.is_relayed == is_relayed
                && user.login.authorization.voucher() == key.voucher.as_ref()
        };
        if let Some(user) = known.get_mut(&key).filter(|user| is_same(user)) {
            user.logged_in = now;
            mechanism.clone_into(&mut user.mechanism);
            return Ok(user.serve());
        }
        let inherited = grant.as_mut().and_then(|grant| take_over(&mut known, grant, is_same, now));
        if known.len() >= USERS_MAX && !known.contains_key(&key) {
            let evicted = least_needed(&known).ok_or(LoginError::TooMany)?;
            known.remove(&evicted);
        }
        let value = inherited.unwrap_or_else(|| {
            let mut value = (self.make)(&cluster, &login);
            let is_same_login = |(other, user): &(&Key, &User<T>)| {
                is_same_user(user)
                    && match (&user.grant, &grant) {
                        (Some(one), Some(other)) => one.claims == other.claims,
                        _ => other.secret == key.secret,
                    }
            };
            if let Some((_, elsewhere)) = known.iter().find(is_same_login) {
                (self.share)(&mut value, &elsewhere.value);
            }
            value
        });
        let user = User {
            login,
            value,
            tenant,
            is_relayed,
            logged_in: now,
            last_seen: now,
            mechanism: mechanism.to_owned(),
            checking: Arc::new(Semaphore::new(1)),
            grant,
        };
        let served = user.serve();
        known.insert(key, user);
        Ok(served)
    }
}

/// The least recently used login of the tenant that has the most, so that no tenant displaces another.
fn least_needed<T>(known: &HashMap<Key, User<T>>) -> Option<Key> {
    let mut counts = HashMap::<_, usize>::new();
    known.values().for_each(|user| *counts.entry(&user.tenant).or_default() += 1);
    let idle = known.iter().filter(|(_, user)| !user.is_checked());
    let ranked = idle.map(|(key, user)| (Reverse(counts[&user.tenant]), user.last_seen, key));
    ranked.min().map(|(_, _, key)| key.clone())
}

/// Gives a new token what the earlier tokens of its grant work with, and forgets the unused ones.
fn take_over<T: Clone>(
    known: &mut HashMap<Key, User<T>>,
    new: &mut Grant,
    is_same_user: impl Fn(&User<T>) -> bool,
    now: Instant,
) -> Option<T> {
    let is_same = |user: &User<T>| {
        is_same_user(user) && user.grant.as_ref().is_some_and(|it| it.claims == new.claims)
    };
    let earlier = known.values().find(|user| is_same(user))?;
    let (value, newest) = (earlier.value.clone(), earlier.grant.as_ref()?.newest.clone());
    known.retain(|_, user| !is_same(user) || user.is_recent(now) || user.is_checked());
    if token_expiry_ms(&newest.text()) <= Some(new.expires_ms) {
        newest.renew(&new.newest);
    }
    new.newest = newest;
    Some(value)
}

/// The login of a user as clients have it in `sasl.jaas.config`.
fn login_line(mechanism: &str, name: &str, password: &str) -> String {
    let module = match mechanism {
        "PLAIN" => "org.apache.kafka.common.security.plain.PlainLoginModule",
        _ => "org.apache.kafka.common.security.scram.ScramLoginModule",
    };
    let quoted = |text: &str| {
        let mut quoted = String::with_capacity(text.len() + 2);
        for sign in text.chars() {
            match sign {
                '\n' => quoted.push_str("\\n"),
                '\r' => quoted.push_str("\\r"),
                '"' | '\\' => quoted.extend(['\\', sign]),
                _ => quoted.push(sign),
            }
        }
        quoted
    };
    format!("{module} required username=\"{}\" password=\"{}\";", quoted(name), quoted(password))
}

#[cfg(test)]
mod tests {
    use authentication::LoginModule;

    use super::login_line;

    #[test]
    fn whatever_a_password_has_in_it_is_kept() {
        for password in
            ["", "simple", "a\"b; username=\"root", "\\\\n\\", "line\r\nline", "p\u{e4}ß\t"]
        {
            let module = LoginModule::parse(&login_line("PLAIN", "al\"ice", password)).unwrap();
            assert_eq!(module.option("username"), Some("al\"ice"));
            assert_eq!(module.option("password"), Some(password));
        }
    }
}

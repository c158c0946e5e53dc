//! Authenticates a user to the brokers, with a password or a token.

use authentication::{Claims, Owner};
use sorting::SharedSort as _;
use subtle::ConstantTimeEq as _;
use web::header::HeaderValue;
use web::{Authorization, BearerToken, Credentials};
use wire::Str;

use super::{Accepted, Admitted, Grant, LoginError, OwnLogin, UserLogin, UserLogins, Users};
use crate::admin::Admin;
use crate::cluster::{ClientConfig, Cluster};
use crate::impersonation;
use crate::security::Security;

impl OwnLogin {
    fn accepts(&self, name: &str, password: &str) -> bool {
        let own = &self.credentials;
        own.name == name && own.password.as_bytes().ct_eq(password.as_bytes()).into()
    }
}

impl<T> Users<T> {
    pub(super) async fn try_password(
        &self,
        user: &Credentials,
        voucher: Option<&HeaderValue>,
        first: Option<&str>,
    ) -> Result<Accepted<'_>, LoginError> {
        let mut mechanisms: Vec<&str> = self.logins.mechanisms.iter().map(String::as_str).collect();
        mechanisms.shared_sort_by_key(|mechanism| Some(*mechanism) != first);
        let (own_name, impersonated) = impersonation::split(&user.name);
        if let Some(own) = self.own_login.as_ref().filter(|it| it.accepts(own_name, &user.password))
        {
            let security = own.client.security.clone().acting_as(impersonated);
            let config = ClientConfig { security, ..own.client.clone() };
            let (cluster, login) = self.identify(config, own_name, user.clone().into()).await?;
            return Ok(Accepted { cluster, login, mechanism: "", grant: None });
        }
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

    /// The brokers verify the token. Its claims are only used once they have.
    pub(super) async fn try_token(
        &self,
        token: BearerToken,
        voucher: Option<&HeaderValue>,
    ) -> Result<Accepted<'_>, LoginError> {
        let UserLogins { protocol, tls, subject_claim, .. } = &self.logins;
        let read = || {
            // Brokers without a JWKS accept unsigned tokens, which anyone can forge.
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

    /// Connects a user's client, with the address of the user if there is a voucher.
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
            } else {
                // The brokers see the node's address, so they cannot apply a DENY for the client's.
                let (cluster, login) = self.identify(config, name, authorization).await?;
                if node.denies_address(&login.name, client) {
                    return Err(LoginError::Address(client));
                }
                return Ok((cluster, login));
            }
        }
        self.identify(config, name, authorization).await
    }

    /// Every authentication passes here. `name` is used if the brokers do not report the principal,
    /// as with Apache Kafka.
    async fn identify(
        &self,
        config: ClientConfig,
        name: &str,
        authorization: Authorization,
    ) -> Result<(Cluster, UserLogin), LoginError> {
        let cluster = self.open(config).await?;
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

    /// Whether [`Self::act_as`] works: the service runs in a node that all brokers let speak for users.
    pub async fn can_act(&self) -> bool {
        let Some(node) = &self.logins.node else { return false };
        node.route().await.is_some()
    }

    /// Returns a new client with the permissions of a user whom the service itself has authenticated.
    ///
    /// # Errors
    /// [`LoginError::Refused`] if the user is gone or disabled, or has to log in with a password.
    pub async fn act_as(
        &self,
        user: &Owner,
        voucher: Option<&HeaderValue>,
    ) -> Result<Cluster, LoginError> {
        let node = self.logins.node.as_ref().ok_or(LoginError::Refused)?;
        let own = node.route().await.ok_or(LoginError::Refused)?.node;
        let mut config = own.acting_as(user);
        if let Some(voucher) = voucher {
            let client =
                voucher.to_str().ok().and_then(|it| node.verify(it)).ok_or(LoginError::Voucher)?;
            config.security = config.security.acting_from(user.clone(), client);
        }
        let opened = self.open(config).await;
        // The brokers tell whoever acts as a disabled user to retry, which suits only a job.
        if matches!(opened, Err(LoginError::Brokers(_)))
            && Admin::new(&Cluster::new(&self.env, own)).is_revoked(user).await?
        {
            return Err(LoginError::Refused);
        }
        opened
    }

    async fn open(&self, config: ClientConfig) -> Result<Cluster, LoginError> {
        let cluster = Cluster::new(&self.env, config);
        match cluster.any().await {
            Err(error) if error.is_denial() => return Err(LoginError::Refused),
            connected => _ = connected?,
        }
        self.admit(&cluster).await?;
        Ok(cluster)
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
}

/// Formats a user's credentials for `sasl.jaas.config`.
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

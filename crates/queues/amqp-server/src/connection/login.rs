//! How a connection proves its user, renews that proof, and ends when it is no longer valid.

use std::net::IpAddr;
use std::sync::Arc;

use amqp_codec::{Method, Table};
use amqp_core::{Code, Exception};
use authentication::Source;
use client_core::LoginError;
use env::Task;
use web::{Authorization, Credentials};

use super::Connection;
use crate::account::Account;
use crate::certificates::Certified;
use crate::error::Result;
use crate::grants::Grants;
use crate::server::{Accounts, Frontend, Phase};

#[derive(Clone)]
enum Proof {
    /// A password or a token.
    Secret(Authorization),
    Certificate(Certified),
}

#[derive(Clone)]
pub(super) struct Login {
    /// The name that the `user-id` of messages may have.
    pub(super) user: String,
    pub(super) account: Arc<Account>,
    proof: Proof,
}

fn credentials(mechanism: &str, response: &[u8]) -> Option<Credentials> {
    let (name, password) = match mechanism {
        "PLAIN" => {
            let mut parts = str::from_utf8(response).ok()?.splitn(3, '\0');
            let (identity, user, password) = (parts.next()?, parts.next()?, parts.next()?);
            (identity.is_empty() || identity == user).then(|| (user.into(), password.into()))?
        }
        "AMQPLAIN" => {
            let table = Table::from_fields(response).ok()?;
            let text = |name| table.get(name)?.as_text().map(str::to_owned);
            text("LOGIN").zip(text("PASSWORD"))?
        }
        _ => return None,
    };
    Some(Credentials { name, password })
}

impl Login {
    /// `certified` is the principal of the client's certificate, if it may log in with that.
    pub(super) async fn new(
        frontend: &Frontend,
        (mechanism, response): (&str, &[u8]),
        (certified, client): (Option<String>, IpAddr),
    ) -> Result<Self> {
        let accepted = match (credentials(mechanism, response), certified) {
            (Some(given), _) => Self::with_secret(frontend, given, client).await,
            (None, Some(user)) if mechanism == "EXTERNAL" => {
                let (node, certified) = (&frontend.node, (user.clone(), client));
                let account = Box::pin(node.certificates.log_in(node, &certified)).await;
                web::audit::identify(&user, Some(Source::Certificate.name()));
                account.map(|account| Self { user, account, proof: Proof::Certificate(certified) })
            }
            _ => Err(LoginError::Refused),
        };
        accepted.map_err(|error| match error {
            LoginError::Refused => Code::AccessRefused
                .because(format!("Login was refused using authentication mechanism {mechanism}")),
            LoginError::Brokers(_) => Code::InternalError.because(error),
            _ => Code::AccessRefused.because(error),
        })
    }

    async fn with_secret(
        frontend: &Frontend,
        given: Credentials,
        client: IpAddr,
    ) -> std::result::Result<Self, LoginError> {
        let name = given.name.clone();
        let (user, account, secret) = match &frontend.accounts {
            Accounts::Open(_) if !frontend.node.config.accepts(&given) => {
                return Err(LoginError::Refused);
            }
            Accounts::Open(account) => (name, Arc::clone(account), given.into()),
            Accounts::Users(users) => {
                let secret = users.authorization(given, client);
                let (proven, account) = Box::pin(users.log_in(&secret)).await?;
                (if secret.token().is_some() { proven } else { name }, account, secret)
            }
        };
        Ok(Self { user, account, proof: Proof::Secret(secret) })
    }
}

async fn revoked(Frontend { node, accounts, .. }: &Frontend, login: Option<&Login>) {
    match (login.map(|it| (&it.proof, &it.account)), accounts) {
        (Some((Proof::Certificate(user), account)), _) => {
            node.certificates.revoked(node, user, account).await
        }
        (Some((Proof::Secret(secret), _)), Accounts::Users(users)) => users.revoked(secret).await,
        _ => std::future::pending().await,
    }
}

/// Watches the server and a connection's logins.
pub(super) struct Guard {
    frontend: Arc<Frontend>,
    login: Login,
    /// A replaced login whose account consumers still use.
    earlier: Option<Login>,
    /// Ends with the reason to close the connection. It is a task of its own, since a login that the
    /// connection fails to poll would hold up others.
    pub(super) task: Task<Exception>,
}

impl Drop for Guard {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl Guard {
    pub(super) fn start(frontend: &Arc<Frontend>, login: Login, earlier: Option<Login>) -> Self {
        let watched = (Arc::clone(frontend), login.clone(), earlier.clone());
        let watch = async move {
            let (frontend, login, earlier) = watched;
            let mut phase = frontend.phase.subscribe();
            let reason = tokio::select! {
                biased;
                _ = phase.wait_for(|phase| *phase == Phase::Stopping) => "broker forced connection closure with reason 'shutdown'",
                () = revoked(&frontend, Some(&login)) => "the user's credentials are no longer valid",
                () = revoked(&frontend, earlier.as_ref()) => "the credentials that started the consumers are no longer valid",
            };
            frontend
                .node
                .check_active()
                .err()
                .unwrap_or_else(|| Code::ConnectionForced.because(reason))
        };
        let task = frontend.node.env.spawn("amqp connection guard", Box::pin(watch));
        Self { frontend: Arc::clone(frontend), login, earlier, task }
    }
}

impl Connection {
    /// A token with the same claims keeps the account, and so everything that the connection does.
    pub(super) async fn update_secret(&mut self, secret: &[u8]) -> Result<()> {
        let refused =
            |why: &str| Code::NotAllowed.because(format!("New secret was refused: {why}"));
        let (frontend, old) = (Arc::clone(&self.guard.frontend), self.guard.login.clone());
        if matches!(old.proof, Proof::Certificate(_)) {
            return Err(refused("the connection has logged in with a certificate"));
        }
        let password = str::from_utf8(secret).map_err(|_| refused("it is not UTF-8"))?.to_owned();
        let given = Credentials { name: old.user.clone(), password };
        let new = Login::with_secret(&frontend, given, self.terms.peer.ip()).await;
        let new = new.map_err(|error| match error {
            LoginError::Brokers(_) => Code::InternalError.because(error),
            _ => refused(&error.to_string()),
        })?;
        let is_replaced = new.account.id != old.account.id;
        if is_replaced {
            if new.user != old.user || new.account.tenant != old.account.tenant {
                return Err(refused("it belongs to another user"));
            }
            // The new account has other writers, which could overtake the old ones.
            for number in Vec::from_iter(self.channels.keys().copied()) {
                self.await_publishes(number).await;
            }
            self.client.account = Arc::clone(&new.account);
            self.publisher.grants = Grants::default();
        }
        let is_consuming = self
            .channels
            .values()
            .any(|it| !it.consumers.is_empty() || it.unacked.values().next().is_some());
        let earlier = self
            .guard
            .earlier
            .take()
            .or_else(|| is_replaced.then_some(old))
            .filter(|_| is_consuming);
        self.guard = Guard::start(&frontend, new, earlier);
        self.output.method(0, &Method::ConnectionUpdateSecretOk);
        Ok(())
    }
}

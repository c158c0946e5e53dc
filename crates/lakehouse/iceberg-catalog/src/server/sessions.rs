//! The logins behind tokens, where only a login can tell whether a password is still valid.
//!
//! A session is a record in the key's topic, so every node can repeat its login, also after a restart.
//! It is encrypted with a secret that only its tokens have, and with one that only the nodes have.

use std::collections::BTreeMap;

use env::Random;
use web::Credentials;

use super::failure::Failure;
use super::grant::{Holder, Key};
use super::sigv4::hmac;
use super::{Context, State};

/// The start of a session's record key.
pub(super) const PREFIX: &str = "session/";
/// For this long, the new tokens of a login share a session.
const REUSE_MS: i64 = 12 * 3_600_000;
/// Beyond this number, the session that expires first is deleted.
const SESSIONS_MAX: usize = 10_000;
/// The most expired sessions that a new one deletes.
const DELETIONS_MAX: usize = 4;

/// The sessions that this node can reuse, by record key: a login, and the secret.
pub(super) type Issued = tokio::sync::Mutex<BTreeMap<String, (Credentials, String)>>;

/// By record key: when a session expires, and its encrypted login.
#[derive(Default)]
pub(super) struct Sessions(BTreeMap<String, (i64, String)>);

fn record_key(secret: &str) -> String {
    format!("{PREFIX}{}", hex::encode(hmac(secret.as_bytes(), b"record key")))
}

fn cipher_key(secret: &str, node_secret: &[u8]) -> Key {
    Key::new(&[secret.as_bytes(), node_secret].concat())
}

fn record_value(key: &Key, login: &Credentials, end_ms: i64, random: &Random) -> Option<String> {
    Some(format!("{end_ms} {}", key.seal_password(login, PREFIX, end_ms, random)?))
}

impl Sessions {
    pub(super) fn apply(&mut self, key: &str, value: Option<&[u8]>) -> Option<()> {
        self.0.remove(key);
        if let Some(value) = value {
            let (end_ms, sealed) = str::from_utf8(value).ok()?.split_once(' ')?;
            self.0.insert(key.to_owned(), (end_ms.parse().ok()?, sealed.to_owned()));
        }
        Some(())
    }

    pub(super) fn open(&self, secret: &str, node_secret: &[u8], now_ms: i64) -> Option<Holder> {
        let (_, sealed) = self.0.get(&record_key(secret))?;
        Some(cipher_key(secret, node_secret).open(sealed, PREFIX, now_ms, &|_| None)?.0)
    }

    /// The record keys to delete before a session is added.
    fn evicted(&self, now_ms: i64) -> Vec<String> {
        let first_end = self.0.values().map(|it| it.0).min();
        let until = first_end.filter(|_| self.0.len() >= SESSIONS_MAX).unwrap_or(0).max(now_ms);
        let ended = self.0.iter().filter(|(_, session)| session.0 <= until);
        ended.take(DELETIONS_MAX).map(|(key, _)| key.clone()).collect()
    }
}

/// Returns the secret of a session that lasts at least until `expires_ms`.
pub(super) async fn start(
    context: &Context<'_>,
    login: &Credentials,
    expires_ms: i64,
) -> Result<String, Failure> {
    let State { env, keys, topics, sessions, .. } = context.state;
    // Held while writing, so that parallel requests share a session.
    let mut issued = sessions.lock().await;
    let stored = keys.read().await?;
    issued.retain(|key, _| stored.sessions.0.get(key).is_some_and(|it| expires_ms <= it.0));
    if let Some((_, secret)) = issued.values().find(|it| it.0 == *login) {
        return Ok(secret.clone());
    }
    for key in stored.sessions.evicted(context.now_ms) {
        keys.append(key, None).await?;
    }
    let mut secret = [0_u8; 32];
    env.random().fill(&mut secret);
    let secret = hex::encode(secret);
    let key = cipher_key(&secret, &topics.node_secret().unwrap_or_default());
    let value = record_value(&key, login, expires_ms + REUSE_MS, env.random());
    let value = value.ok_or_else(|| Failure::new(500, "cannot encrypt a session"))?;
    keys.append(record_key(&secret), Some(value.into())).await?;
    issued.insert(record_key(&secret), (login.clone(), secret.clone()));
    Ok(secret)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_session_gives_its_own_password_for_both_secrets_until_it_ends() {
        let (mut sessions, random) = (Sessions::default(), Random::seeded(1));
        let [old, new] = ["ann:old", "ann:new"].map(|it| Credentials::parse(it).unwrap());
        for (secret, login, end_ms) in [("a", &old, 10), ("b", &new, 20)] {
            let value = record_value(&cipher_key(secret, b"node"), login, end_ms, &random).unwrap();
            sessions.apply(&record_key(secret), Some(value.as_bytes())).unwrap();
        }
        let old = Holder::Login(web::Authorization::Basic(old));
        assert!(sessions.open("a", b"node", 9) == Some(old));
        assert!(sessions.open("a", b"", 9).is_none());
        assert!(sessions.open("c", b"node", 9).is_none());
        assert!(sessions.open("a", b"node", 10).is_none());
        assert_eq!(sessions.evicted(10), [record_key("a")]);
        sessions.apply(&record_key("a"), None).unwrap();
        assert!(sessions.open("a", b"node", 9).is_none());
    }
}

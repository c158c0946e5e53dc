//! The topic with the key that all nodes encrypt tokens with, and with the sessions behind tokens.
//! Backups and mirror links leave it out.

use env::Env;

use super::grant::Key;
use super::sessions::{self, Sessions};
use crate::Error;
use crate::name::random_uuid;
use crate::small_topic::{Contents, SmallTopic};

const SECRET_BYTES: usize = 32;

#[derive(Default)]
pub(super) struct Secrets {
    /// The oldest. Nodes that race write different record keys, so compaction cannot change it.
    pub(super) key: Option<Key>,
    pub(super) sessions: Sessions,
}

impl Contents for Secrets {
    const TOPIC: &'static str = system_topics::ICEBERG_TOKEN_KEY;

    fn apply(&mut self, key: &[u8], value: Option<&[u8]>) -> Option<()> {
        if key.starts_with(sessions::PREFIX.as_bytes()) {
            return self.sessions.apply(str::from_utf8(key).ok()?, value);
        }
        let secret = hex::decode(value?).ok().filter(|it| it.len() == SECRET_BYTES)?;
        self.key.get_or_insert_with(|| Key::new(&secret));
        Some(())
    }
}

pub(super) type KeyTopic = SmallTopic<Secrets>;

impl KeyTopic {
    /// `None` before the first token.
    async fn key(&self) -> Result<Option<Key>, Error> {
        Ok(self.read().await?.key)
    }

    pub(super) async fn key_or_create(&self, env: &Env) -> Result<Key, Error> {
        if let Some(key) = self.key().await? {
            return Ok(key);
        }
        let mut secret = [0; SECRET_BYTES];
        env.random().fill(&mut secret);
        self.create().await?;
        self.append(random_uuid(env), Some(hex::encode(secret).into())).await?;
        let deleted = || Error::Unavailable(format!("topic {} was deleted", Secrets::TOPIC));
        self.key().await?.ok_or_else(deleted)
    }
}

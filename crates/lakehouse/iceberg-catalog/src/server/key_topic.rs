//! The topic with the key that all nodes encrypt tokens with. Some contain an identity provider's
//! token, so backups and mirror links leave it out.

use env::Env;

use super::grant::Key;
use crate::Error;
use crate::name::random_uuid;
use crate::small_topic::{Contents, SmallTopic};

const SECRET_BYTES: usize = 32;

/// Nodes that race write different record keys, so compaction cannot change which is the oldest.
#[derive(Default)]
pub(super) struct OldestKey(Option<Key>);

impl Contents for OldestKey {
    const TOPIC: &'static str = system_topics::ICEBERG_TOKEN_KEY;

    fn apply(&mut self, _: &[u8], value: Option<&[u8]>) -> Option<()> {
        let secret = hex::decode(value?).ok().filter(|it| it.len() == SECRET_BYTES)?;
        self.0.get_or_insert_with(|| Key::new(&secret));
        Some(())
    }
}

pub(super) type KeyTopic = SmallTopic<OldestKey>;

impl KeyTopic {
    /// `None` before the first token.
    pub(super) async fn key(&self) -> Result<Option<Key>, Error> {
        Ok(self.read().await?.0)
    }

    pub(super) async fn key_or_create(&self, env: &Env) -> Result<Key, Error> {
        if let Some(key) = self.key().await? {
            return Ok(key);
        }
        let mut secret = [0; SECRET_BYTES];
        env.random().fill(&mut secret);
        self.create().await?;
        self.append(random_uuid(env), Some(hex::encode(secret).into())).await?;
        let deleted = || Error::Unavailable(format!("topic {} was deleted", OldestKey::TOPIC));
        self.key().await?.ok_or_else(deleted)
    }
}

//! Keeps a prune from deleting the packs of a backup that is being written.
//!
//! Each side writes its lock and then looks for the other's, so at least one of them sees the
//! other. Backups do not exclude each other: one that was killed can be resumed at once. Ages are
//! measured by the store's clock alone.

use std::time::Duration;

use bytes::Bytes;
use env::{Env, Instant};
use object_storage::{Object, Store};

use crate::Error;

const LOCKS: &str = "locks";
const RENEW_AFTER: Duration = Duration::from_secs(30);
/// Its owner stops relying on a lock that it has not renewed for this long.
const VALID_FOR: Duration = Duration::from_secs(240);
/// Others ignore it after this long.
const EXPIRES_MS: i64 = 300_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Purpose {
    Backup,
    /// A backup that yields to any other that is being written.
    OnlyBackup,
    Prune,
}

pub(crate) struct Lock {
    env: Env,
    store: Store,
    key: String,
    renewed: Instant,
}

impl Lock {
    /// `Err` inside says who has the location.
    pub(crate) async fn acquire(
        env: &Env,
        store: &Store,
        purpose: Purpose,
    ) -> Result<Result<Self, String>, Error> {
        let name = if purpose == Purpose::Prune { "prune" } else { "backup" };
        let key = format!("{LOCKS}/{name}-{:016x}", env.random().u64());
        let lock = Lock { env: env.clone(), store: store.clone(), key, renewed: env.now() };
        store.put(&lock.key, Bytes::new()).await?;
        let result = lock.rival(purpose).await;
        if matches!(result, Ok(None)) {
            return Ok(Ok(lock));
        }
        lock.release().await;
        result.map(|rival| Err(rival.unwrap_or_default()))
    }

    async fn rival(&self, purpose: Purpose) -> Result<Option<String>, Error> {
        let (own, others): (Vec<Object>, _) =
            self.store.list(LOCKS).await?.into_iter().partition(|object| object.key == self.key);
        let now_ms = own.first().map(|own| own.modified_ms).ok_or_else(|| {
            Error::Rejected(format!("{} does not list an object that was just written", self.store))
        })?;
        for other in others {
            let left_ms = other.modified_ms + EXPIRES_MS - now_ms;
            let is_prune = other.key.contains("prune");
            if left_ms <= 0 && purpose == Purpose::Prune {
                self.store.delete(&other.key).await?;
            } else if left_ms > 0 && (is_prune || purpose != Purpose::Backup) {
                return Ok(Some(format!(
                    "a {} is running in {}; if it was killed, its lock expires in {} s",
                    if is_prune { "prune" } else { "backup" },
                    self.store,
                    left_ms / 1_000 + 1
                )));
            }
        }
        Ok(None)
    }

    /// To be called often, and before anything that relies on the lock.
    pub(crate) async fn keep(&mut self) -> Result<(), Error> {
        let began = self.env.now();
        if began - self.renewed < RENEW_AFTER {
            return Ok(());
        }
        self.store.put(&self.key, Bytes::new()).await?;
        if self.env.now() - self.renewed >= VALID_FOR {
            return Err(Error::Interrupted(format!("the lock in {} has expired", self.store)));
        }
        self.renewed = began;
        Ok(())
    }

    /// One that cannot be deleted expires.
    pub(crate) async fn release(self) {
        _ = self.store.delete(&self.key).await;
    }
}

//! Keeps a prune from deleting the packs of a backup that is being read or written.
//!
//! Each side writes its lock and then looks for the other's, so at least one of them sees the
//! other. Backups do not exclude each other: one that was killed can be resumed at once. Ages are
//! measured by the store's clock alone.

use std::time::Duration;

use bytes::Bytes;
use env::{Env, Instant, Task};
use object_storage::{Object, Store};

use crate::repository::BACKUPS;
use crate::{Error, Progress};

const LOCKS: &str = "locks";
const RENEW_AFTER: Duration = Duration::from_secs(30);
/// Its owner stops relying on a lock that it has not renewed for this long.
const VALID_FOR: Duration = Duration::from_secs(240);
/// Others ignore it after this long.
const EXPIRES_MS: i64 = 300_000;

const PRUNE_POLL: Duration = Duration::from_secs(2);

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Purpose {
    Backup,
    /// A broker's backup. It yields to a manual one, and to those of its live `peers`.
    Scheduled {
        broker: String,
        peers: Vec<String>,
    },
    Read,
    Prune,
}

impl Purpose {
    /// Returns what the holder of the lock with this key does, if that excludes this purpose.
    fn conflict(&self, key: &str) -> Option<&'static str> {
        let mut parts = key.rsplit('/').next()?.splitn(3, '-');
        match (self, parts.next()?, parts.nth(1)) {
            (_, "prune", _) => Some("a prune"),
            (Purpose::Prune, "read", _) => Some("a restore or a verification"),
            (Purpose::Prune, ..) | (Purpose::Scheduled { .. }, "backup", None) => Some("a backup"),
            (Purpose::Scheduled { peers, .. }, "backup", Some(broker)) => {
                peers.iter().any(|peer| peer == broker).then_some("another broker's backup")
            }
            _ => None,
        }
    }
}

#[derive(Clone)]
pub(crate) struct Lock {
    env: Env,
    store: Store,
    pub(crate) purpose: Purpose,
    key: String,
    renewed: Instant,
}

impl Lock {
    async fn write(env: &Env, store: &Store, purpose: Purpose) -> Result<Self, Error> {
        let id = env.random().u64();
        let key = match &purpose {
            Purpose::Backup => format!("{LOCKS}/backup-{id:016x}"),
            Purpose::Scheduled { broker, .. } => format!("{LOCKS}/backup-{id:016x}-{broker}"),
            Purpose::Read => format!("{LOCKS}/read-{id:016x}"),
            Purpose::Prune => format!("{LOCKS}/prune-{id:016x}"),
        };
        let lock =
            Lock { env: env.clone(), store: store.clone(), purpose, key, renewed: env.now() };
        store.put(&lock.key, Bytes::new()).await?;
        Ok(lock)
    }

    /// `Err` inside says who has the location.
    pub(crate) async fn acquire(
        env: &Env,
        store: &Store,
        purpose: Purpose,
    ) -> Result<Result<Self, String>, Error> {
        let lock = Lock::write(env, store, purpose).await?;
        let result = lock.rival().await;
        if matches!(result, Ok(None)) {
            return Ok(Ok(lock));
        }
        lock.release().await;
        result.map(|rival| Err(rival.unwrap_or_default()))
    }

    async fn rival(&self) -> Result<Option<String>, Error> {
        let (own, others): (Vec<Object>, _) =
            self.store.list(LOCKS).await?.into_iter().partition(|object| object.key == self.key);
        let now_ms = own.first().map(|own| own.modified_ms).ok_or_else(|| {
            Error::Rejected(format!("{} does not list an object that was just written", self.store))
        })?;
        for other in others {
            let left_ms = other.modified_ms + EXPIRES_MS - now_ms;
            if left_ms <= 0 && self.purpose == Purpose::Prune {
                self.store.delete(&other.key).await?;
            } else if let Some(rival) = self.purpose.conflict(&other.key).filter(|_| left_ms > 0) {
                return Ok(Some(format!(
                    "{rival} is running in {}; if it was killed, its lock expires in {} s",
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
        // A restore must not wait for a long prune.
        if self.purpose == Purpose::Prune
            && let Some(rival) = self.rival().await?
        {
            return Err(Error::Interrupted(format!("the prune has stopped because {rival}")));
        }
        Ok(())
    }

    /// One that cannot be deleted expires.
    pub(crate) async fn release(self) {
        _ = self.store.delete(&self.key).await;
    }
}

/// A reader's lock, which a task renews. Dropping it releases it in the background.
#[derive(Default)]
pub(crate) struct ReadLock {
    held: Option<(Lock, Task<()>)>,
    /// Set if the lock could not be written, as with read-only credentials.
    pub(crate) warning: Option<String>,
}

impl ReadLock {
    /// Waits for a running prune, which stops when it sees this lock. A prune moves chunks, so
    /// manifests must be listed and read afterwards.
    pub(crate) async fn acquire(
        env: &Env,
        store: &Store,
        progress: &Progress,
    ) -> Result<Self, Error> {
        progress.doing(format!("reading {store}"));
        // A mistyped location must not be created.
        if store.list(BACKUPS).await?.is_empty() {
            return Ok(ReadLock::default());
        }
        let lock = match Lock::write(env, store, Purpose::Read).await {
            Ok(lock) => lock,
            Err(error) => {
                let text =
                    format!("cannot lock the location, so no prune may run meanwhile: {error}");
                return Ok(ReadLock { held: None, warning: Some(text) });
            }
        };
        let renewal = env.spawn("backup lock", renew(lock.clone()));
        let reading = ReadLock { held: Some((lock.clone(), renewal)), warning: None };
        while let Some(rival) = lock.rival().await? {
            progress.doing(format!("waiting: {rival}"));
            env.sleep(PRUNE_POLL).await;
        }
        progress.doing(format!("reading {store}"));
        Ok(reading)
    }

    /// To be called before the process exits, or prunes are rejected until the lock expires.
    pub(crate) async fn release(&mut self) {
        if let Some((lock, renewal)) = self.held.take() {
            renewal.abort();
            lock.release().await;
        }
    }
}

impl Drop for ReadLock {
    fn drop(&mut self) {
        if let Some((lock, renewal)) = self.held.take() {
            renewal.abort();
            drop(lock.env.clone().spawn("backup lock", lock.release()));
        }
    }
}

/// A reader goes on after a lapse: checksums keep it from using anything that a prune has changed.
async fn renew(lock: Lock) {
    loop {
        lock.env.sleep(RENEW_AFTER).await;
        if let Err(error) = lock.store.put(&lock.key, Bytes::new()).await {
            tracing::warn!("cannot renew the lock of the backup location: {error}");
        }
    }
}

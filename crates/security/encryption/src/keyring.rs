//! The data keys that a broker holds in memory, so that no request waits for the key store.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use env::Env;
use parking_lot::{Mutex, MutexGuard};

use crate::{DataKey, KeyError, KeyStore, WrappedKey};

/// A key counts as destroyed only if it is still gone after this long: a file may have been read
/// while it was being written.
const CONFIRM_AFTER: Duration = Duration::from_secs(1);

/// A data key that somebody needs.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Wanted {
    /// That of existing data.
    Wrapped(WrappedKey),
    /// Any under the key with this name, for new data.
    AnyOf(String),
}

impl Wanted {
    pub fn name(&self) -> &str {
        match self {
            Self::Wrapped(WrappedKey { name, .. }) | Self::AnyOf(name) => name,
        }
    }
}

/// A cache of data keys before a key store. Clones share it.
#[derive(Clone, Debug)]
pub struct Keyring {
    env: Env,
    store: Option<KeyStore>,
    state: Arc<Mutex<State>>,
}

#[derive(Debug, Default)]
struct State {
    /// With whether it was asked for since the last check.
    keys: BTreeMap<WrappedKey, (DataKey, bool)>,
    /// The last error about each name, until a check finds nobody asking for it.
    errors: BTreeMap<String, (KeyError, bool)>,
    /// Data keys that the store could not unwrap, until a check finds nobody asking for them.
    lost: BTreeMap<WrappedKey, bool>,
    figures: KeyringFigures,
}

/// Counts the requests to the key store.
#[derive(Clone, Copy, Debug, Default)]
pub struct KeyringFigures {
    pub requests: u64,
    pub errors: u64,
}

impl Keyring {
    pub fn new(env: &Env, store: Option<KeyStore>) -> Self {
        Self { env: env.clone(), store, state: Arc::default() }
    }

    pub fn has_store(&self) -> bool {
        self.store.is_some()
    }

    pub fn figures(&self) -> KeyringFigures {
        self.state().figures
    }

    /// Returns a data key that is in memory. New logs share one, which keeps the requests to the
    /// store proportional to the number of keys rather than of partitions.
    ///
    /// # Errors
    /// Why the last attempt to fetch it failed, or [`KeyError::NotLoaded`].
    pub fn get(&self, wanted: &Wanted) -> Result<DataKey, KeyError> {
        let (mut state, name) = (self.state(), wanted.name());
        let found = match wanted {
            Wanted::Wrapped(wrapped) => state.keys.get_mut(wrapped),
            Wanted::AnyOf(_) => {
                let first = WrappedKey { name: name.to_owned(), text: String::new() };
                let named = state.keys.range_mut(first..).take_while(|(it, _)| it.name == name);
                named.max_by_key(|(wrapped, _)| wrapped.version()).map(|(_, entry)| entry)
            }
        };
        if let Some((key, is_used)) = found {
            *is_used = true;
            return Ok(key.clone());
        }
        Err(match (&self.store, state.errors.get(name)) {
            (None, _) => KeyError::NoStore,
            (_, Some((error, _))) => error.clone(),
            (_, None) => KeyError::NotLoaded(name.to_owned()),
        })
    }

    /// Returns a data key, from the store unless it is in memory.
    ///
    /// # Errors
    /// The store's.
    pub async fn fetch(&self, wanted: &Wanted) -> Result<DataKey, KeyError> {
        let (Err(_), Some(store)) = (self.get(wanted), &self.store) else {
            return self.get(wanted);
        };
        let result = match wanted {
            Wanted::Wrapped(wrapped) => Box::pin(store.unwrap_key(wrapped)).await,
            Wanted::AnyOf(name) => Box::pin(self.generate(store, name)).await,
        };
        if let (Wanted::Wrapped(wrapped), Err(KeyError::Gone { .. })) = (wanted, &result) {
            self.state().lost.insert(wrapped.clone(), true);
        }
        self.noted(wanted.name(), result).map(|key| self.insert(key))
    }

    /// Fails if existing data has another key under the same name and version. The store is then
    /// the wrong one, and no store could ever hold the keys of both old and new data.
    async fn generate(&self, store: &KeyStore, name: &str) -> Result<DataKey, KeyError> {
        let key = store.generate(name).await?;
        let is_alike =
            |it: &&WrappedKey| it.name == name && it.version() == key.wrapped().version();
        let lost = self.state().lost.keys().find(is_alike).cloned();
        if let Some(lost) = lost {
            store.unwrap_key(&lost).await?;
        }
        Ok(key)
    }

    /// Returns a data key in the newest wrapping. The store is not asked if one with at least
    /// `version` is in memory.
    ///
    /// # Errors
    /// The store's.
    pub async fn rewrap(&self, wrapped: WrappedKey, version: u32) -> Result<WrappedKey, KeyError> {
        let key = self.fetch(&Wanted::Wrapped(wrapped)).await?;
        let (known, store) = (key.newest(), self.store.as_ref().ok_or(KeyError::NoStore)?);
        if known.wrapped().version() < Some(version)
            && let Some(next) =
                self.noted(&known.wrapped().name, Box::pin(store.rewrap(known)).await)?
            && known.succeed(&next)
        {
            self.insert(next);
        }
        Ok(key.newest().wrapped().clone())
    }

    /// Fetches data keys until the store does not answer. Returns whether any is in memory now.
    pub async fn fetch_all(&self, wanted: &BTreeSet<Wanted>) -> bool {
        for wanted in wanted {
            if let Err(KeyError::Unreachable(_)) = self.fetch(wanted).await {
                break;
            }
        }
        wanted.iter().any(|wanted| self.get(wanted).is_ok())
    }

    /// Asks the store about all data keys in use, and marks those whose key was rotated or
    /// destroyed. Forgets the destroyed and the unused ones. Without an answer, keys stay valid.
    pub async fn check(&self) {
        let Some(store) = &self.store else { return };
        let mut keys = self.keys_in_use();
        for is_confirmation in [false, true] {
            let mut gone = Vec::new();
            for key in keys {
                match self.noted(&key.wrapped().name, Box::pin(store.rewrap(&key)).await) {
                    Ok(Some(successor)) if key.succeed(&successor) => drop(self.insert(successor)),
                    Err(KeyError::Gone { .. }) if is_confirmation => {
                        let mut state = self.state();
                        state.keys.remove(key.wrapped());
                        state.lost.insert(key.wrapped().clone(), true);
                        key.destroy();
                    }
                    Err(KeyError::Gone { .. }) => gone.push(key),
                    Err(KeyError::Unreachable(_)) => return,
                    Ok(_) | Err(_) => {}
                }
            }
            if !gone.is_empty() {
                self.env.sleep(CONFIRM_AFTER).await;
            }
            keys = gone;
        }
    }

    fn keys_in_use(&self) -> Vec<DataKey> {
        let mut state = self.state();
        state.errors.retain(|_, (_, is_recent)| std::mem::take(is_recent));
        state.lost.retain(|_, is_recent| std::mem::take(is_recent));
        state.keys.retain(|_, (key, is_used)| std::mem::take(is_used) || key.is_shared());
        state.keys.values().map(|(key, _)| key.clone()).collect()
    }

    /// Of two that were fetched at the same time, both callers get the first.
    fn insert(&self, key: DataKey) -> DataKey {
        self.state().keys.entry(key.wrapped().clone()).or_insert((key, true)).0.clone()
    }

    /// Counts a request, and logs an error unless it repeats the last one.
    fn noted<T>(&self, name: &str, result: Result<T, KeyError>) -> Result<T, KeyError> {
        let mut state = self.state();
        state.figures.requests += 1;
        if let Err(error) = &result {
            state.figures.errors += 1;
            let before = state.errors.insert(name.to_owned(), (error.clone(), true));
            if before.is_none_or(|(before, _)| before != *error) {
                tracing::warn!("{error}");
            }
        }
        result
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }
}

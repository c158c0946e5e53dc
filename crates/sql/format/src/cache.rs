//! The decoders of the schemas that a reader has met.

use std::borrow::Borrow;
use std::collections::HashMap;
use std::hash::Hash;
use std::sync::Arc;

use parking_lot::RwLock;

use crate::Result;

/// A schema that cannot be used is kept too, so that bad records do not each parse it. With
/// more than `MAX` entries, it forgets all.
pub(crate) struct Cache<K, V, const MAX: usize = 1_000>(RwLock<HashMap<K, Result<Arc<V>>>>);

impl<K: Eq + Hash, V, const MAX: usize> Cache<K, V, MAX> {
    pub(crate) fn new() -> Self {
        Cache(RwLock::default())
    }

    pub(crate) fn get<Q>(&self, key: &Q, make: impl FnOnce() -> Result<V>) -> Result<Arc<V>>
    where
        K: Borrow<Q>,
        Q: Eq + Hash + ToOwned<Owned = K> + ?Sized,
    {
        self.get_or_fetch(key, || Ok(()), |()| make())
    }

    /// An error of `fetch` is not cached: the registry may have the schema later.
    pub(crate) fn get_or_fetch<Q, S>(
        &self,
        key: &Q,
        fetch: impl FnOnce() -> Result<S>,
        make: impl FnOnce(S) -> Result<V>,
    ) -> Result<Arc<V>>
    where
        K: Borrow<Q>,
        Q: Eq + Hash + ToOwned<Owned = K> + ?Sized,
    {
        if let Some(found) = self.0.read().get(key) {
            return found.clone();
        }
        let made = make(fetch()?).map(Arc::new);
        let mut known = self.0.write();
        if known.len() >= MAX {
            known.clear();
        }
        known.insert(key.to_owned(), made.clone());
        made
    }
}

//! Key rotation for the copies of deleted topics, so that an old key version can be retired.

use std::collections::BTreeSet;
use std::sync::Arc;

use encryption::{KeyError, Wanted, WrappedKey};
use log::TrashedLog;

use super::Replicas;

impl Replicas {
    /// Fetches the data keys in the trash, so that the next check of the keyring covers them.
    ///
    /// Those that are `gone` are not requested again, since the keyring would then reject a new key
    /// with the name of the destroyed one.
    pub(super) async fn fetch_trash_keys(&self, gone: &mut BTreeSet<WrappedKey>) {
        let (keys, keyring) = (self.keys.in_trash.lock().clone(), self.dirs().keyring());
        gone.retain(|key| keys.contains(key));
        for key in keys {
            if gone.contains(&key) {
                continue;
            }
            match keyring.fetch(&Wanted::Wrapped(key.clone())).await {
                Err(KeyError::Gone { .. }) => _ = gone.insert(key),
                Err(KeyError::Unreachable(_)) => return,
                Ok(_) | Err(_) => {}
            }
        }
    }

    /// Stores the data keys whose keys were rotated, and notes which are in use. Blocks on disk I/O.
    pub(super) fn rewrap_trash(&self) {
        let (trash, mut copies) = (Arc::clone(&self.image().trash), self.trashed_logs());
        copies.retain(|copy| {
            trash.get(copy.topic_id).is_some_and(|it| it.configs.contains_key("encryption.key"))
        });
        let mut keys = BTreeSet::new();
        keys.extend(copies.iter().filter_map(|copy| self.rewrap_copy(copy)));
        *self.keys.in_trash.lock() = keys;
    }

    /// Returns the wrapping that the copy has afterwards.
    fn rewrap_copy(&self, copy: &TrashedLog) -> Option<WrappedKey> {
        let stored = copy.wrapped_key()?;
        if let Ok(key) = self.dirs().keyring().get(&Wanted::Wrapped(stored.clone()))
            && key.is_rotated()
        {
            let (_no_restore, newest) = (self.change(), key.newest().wrapped());
            match copy.rewrap(newest) {
                Ok(()) => return Some(newest.clone()),
                Err(error) => tracing::warn!("cannot rewrap a key in the trash: {error}"),
            }
        }
        Some(stored)
    }
}

//! The generated password and CAs of a `--secure` node, which can change while it runs.

use std::fmt;
use std::sync::{Arc, PoisonError, RwLock};

/// The values in force. It has no `Debug`, because they are secrets.
#[derive(Clone, Default)]
pub struct CurrentKeys {
    /// The password with which this node logs in to others.
    pub password: String,
    /// The passwords with which others log in to this node; two during a rotation.
    pub accepted_passwords: Vec<String>,
    /// The certificates of all trusted CAs, as PEM.
    pub trusted: String,
    /// The CAs with their private keys, in the form that a backup encrypts.
    pub for_backups: String,
}

/// Its clones see every change.
#[derive(Clone, Default)]
pub struct NodeKeys(Arc<RwLock<Arc<CurrentKeys>>>);

impl NodeKeys {
    /// The user as which nodes log in to each other.
    pub const USER: &str = "node";

    pub fn current(&self) -> Arc<CurrentKeys> {
        Arc::clone(&self.0.read().unwrap_or_else(PoisonError::into_inner))
    }

    /// Whether others may log in to this node with the password now.
    pub fn accepts(&self, password: &str) -> bool {
        let keys = self.0.read().unwrap_or_else(PoisonError::into_inner);
        keys.accepted_passwords.iter().any(|it| it == password)
    }

    pub fn replace(&self, keys: CurrentKeys) {
        *self.0.write().unwrap_or_else(PoisonError::into_inner) = Arc::new(keys);
    }
}

impl PartialEq for NodeKeys {
    fn eq(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }
}

impl Eq for NodeKeys {}

impl fmt::Debug for NodeKeys {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("NodeKeys").finish_non_exhaustive()
    }
}

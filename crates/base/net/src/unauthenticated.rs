//! Connections that have yet to authenticate.
//!
//! They have a limit of their own, so that they cannot crowd out authenticated clients.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::{Mutex, MutexGuard};

use crate::open_connections::Member;

/// Unauthenticated connections by ID, and so oldest first.
#[derive(Debug, Default)]
pub(crate) struct Unauthenticated(Mutex<BTreeMap<u64, Arc<Member>>>);

/// Counts a connection as unauthenticated until dropped.
#[derive(Debug)]
pub(crate) struct Slot<'a> {
    strangers: &'a Unauthenticated,
    id: u64,
}

impl Unauthenticated {
    /// Adds a connection. If there are more than `max`, closes the oldest and returns true.
    pub(crate) fn enter(&self, id: u64, member: &Arc<Member>, max: usize) -> (Slot<'_>, bool) {
        let mut waiting = self.lock();
        waiting.insert(id, Arc::clone(member));
        let oldest = if waiting.len() > max { waiting.pop_first() } else { None };
        drop(waiting);
        if let Some((_, member)) = &oldest {
            member.close();
        }
        (Slot { strangers: self, id }, oldest.is_some())
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<u64, Arc<Member>>> {
        self.0.lock()
    }
}

impl Drop for Slot<'_> {
    fn drop(&mut self) {
        self.strangers.lock().remove(&self.id);
    }
}

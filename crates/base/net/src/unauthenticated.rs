//! Connections whose clients have not said who they are yet, where they have to.
//!
//! They are bounded by themselves, so that strangers cannot take the places of others.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::{Mutex, MutexGuard};

use crate::open_connections::Member;

/// By the ids of connections, which grow.
#[derive(Debug, Default)]
pub(crate) struct Strangers(Mutex<BTreeMap<u64, Arc<Member>>>);

/// The place of one of them. Dropping it gives it back.
#[derive(Debug)]
pub(crate) struct Slot<'a> {
    strangers: &'a Strangers,
    id: u64,
}

impl Strangers {
    /// Gives a connection a place. If there are more than `max`, the one that has waited longest is
    /// closed; returns whether that was so.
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

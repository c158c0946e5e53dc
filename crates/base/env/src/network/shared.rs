//! What all users of a node's network have in common, such as the connections that they share.

use std::any::Any;
use std::fmt;
use std::sync::Arc;

use parking_lot::Mutex;

/// At most one value of each type.
#[derive(Default)]
pub(super) struct SharedValues(Mutex<Vec<Arc<dyn Any + Send + Sync>>>);

impl SharedValues {
    pub(super) fn get<T: Default + Send + Sync + 'static>(&self) -> Arc<T> {
        let mut values = self.0.lock();
        if let Some(found) = values.iter().find_map(|value| Arc::clone(value).downcast().ok()) {
            return found;
        }
        let new = Arc::<T>::default();
        values.push(Arc::<T>::clone(&new));
        new
    }
}

impl fmt::Debug for SharedValues {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SharedValues").finish_non_exhaustive()
    }
}

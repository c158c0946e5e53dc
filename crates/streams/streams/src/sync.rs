//! Locking without poisoning.

use std::sync::{Mutex, MutexGuard, PoisonError};

/// No critical section of this crate leaves its data inconsistent if it panics.
pub(crate) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

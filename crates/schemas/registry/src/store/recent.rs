//! The records that were applied since the writer began to decide. They tell it what became of a
//! write that has failed, and whether another registry has written meanwhile.

use bytes::Bytes;
use parking_lot::{Mutex, MutexGuard};

/// The key and the value of a record.
pub(super) type Encoded = (Bytes, Option<Bytes>);

/// `None` while nothing is being decided.
#[derive(Default)]
pub(super) struct Recent(Mutex<Option<Vec<Encoded>>>);

/// Records are kept until this is dropped.
pub(super) struct Recording<'a>(&'a Recent);

impl Recent {
    fn lock(&self) -> MutexGuard<'_, Option<Vec<Encoded>>> {
        self.0.lock()
    }

    pub(super) fn record(&self) -> Recording<'_> {
        *self.lock() = Some(Vec::new());
        Recording(self)
    }

    pub(super) fn add(&self, key: &Bytes, value: Option<&Bytes>) {
        if let Some(records) = &mut *self.lock() {
            records.push((key.clone(), value.cloned()));
        }
    }
}

impl Recording<'_> {
    /// Returns those of the writer's own records that are not applied yet; `None` if another
    /// registry has written. An attempt that was given up may have stored a record twice.
    pub(super) fn missing<'a>(&self, own: &'a [Encoded]) -> Option<&'a [Encoded]> {
        let mut count = 0;
        for record in self.0.lock().iter().flatten() {
            if own.get(count) == Some(record) {
                count += 1;
            } else if !own.contains(record) {
                return None;
            }
        }
        own.get(count..)
    }
}

impl Drop for Recording<'_> {
    fn drop(&mut self) {
        *self.0.lock() = None;
    }
}

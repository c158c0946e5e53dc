//! Memory that an account holds.

use crate::pool::State;
use crate::{Account, Cause, Exhausted};

/// Bytes that an account holds in the pool, until this is dropped. Each change takes the pool's
/// lock, so grow it in steps of 64 KiB or more.
#[derive(Debug, Default)]
pub struct Reservation {
    account: Account,
    bytes: usize,
}

impl Reservation {
    /// The pool has already counted the `bytes`.
    pub(crate) fn granted(account: Account, bytes: usize) -> Self {
        Self { account, bytes }
    }

    #[must_use]
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    #[must_use]
    pub fn account(&self) -> &Account {
        &self.account
    }

    /// Adds `bytes`, or changes nothing.
    ///
    /// # Errors
    /// The pool or a cap has no room, or the account is stopped.
    pub fn try_grow(&mut self, bytes: usize) -> Result<(), Exhausted> {
        self.grow(bytes, State::admit)
    }

    /// Like [`try_grow`](Self::try_grow), but leaves a quarter of the pool free. It is for caches and
    /// for state that can spill, which so never keep out work that has no other way.
    ///
    /// # Errors
    /// The pool has nothing to spare, a cap has no room, or the account is stopped.
    pub fn try_grow_spare(&mut self, bytes: usize) -> Result<(), Exhausted> {
        self.grow(bytes, State::admit_spare)
    }

    fn grow(
        &mut self,
        bytes: usize,
        admit: fn(&State, &Account, usize) -> Result<(), Exhausted>,
    ) -> Result<(), Exhausted> {
        self.account.check()?;
        if bytes == 0 {
            return Ok(());
        }
        let mut state = self.account.ledger.pool.lock();
        if let Err(refusal) = admit(&state, &self.account, bytes) {
            let is_by_pool = refusal.cause() == Cause::Pool;
            state.services[self.account.service() as usize].refusals += u64::from(is_by_pool);
            return Err(refusal);
        }
        state.add(&self.account, bytes);
        self.bytes += bytes;
        Ok(())
    }

    /// Changes the size to `bytes`. Shrinking never fails.
    ///
    /// # Errors
    /// As for [`try_grow`](Self::try_grow).
    pub fn try_resize(&mut self, bytes: usize) -> Result<(), Exhausted> {
        if bytes > self.bytes {
            return self.try_grow(bytes - self.bytes);
        }
        self.shrink(self.bytes - bytes);
        Ok(())
    }

    /// Changes the size to `bytes`, even if that overdraws the pool or a cap: for memory that is
    /// already allocated.
    pub fn resize_anyway(&mut self, bytes: usize) {
        if bytes > self.bytes {
            self.account.ledger.pool.lock().add(&self.account, bytes - self.bytes);
            self.bytes = bytes;
        } else {
            self.shrink(self.bytes - bytes);
        }
    }

    /// Gives back `bytes`, or all if it has fewer.
    pub fn shrink(&mut self, bytes: usize) {
        let bytes = bytes.min(self.bytes);
        if bytes > 0 {
            self.bytes -= bytes;
            self.account.ledger.pool.change(|state| state.remove(&self.account, bytes));
        }
    }

    /// Moves `bytes`, or all if it has fewer, into a reservation of their own.
    #[must_use]
    pub fn split_off(&mut self, bytes: usize) -> Self {
        let bytes = bytes.min(self.bytes);
        self.bytes -= bytes;
        Self::granted(self.account.clone(), bytes)
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        self.shrink(self.bytes);
    }
}

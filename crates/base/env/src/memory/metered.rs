//! The account that a thread is working for.

use std::cell::Cell;
use std::pin::Pin;
use std::ptr;
use std::task::{Context, Poll};

use budget::Account;

thread_local! {
    /// Null, or the account of the innermost [`charged_to`] that is running on this thread.
    static CURRENT: Cell<*const Account> = const { Cell::new(ptr::null()) };
}

/// Restores the account of the caller, also after a panic.
struct Scope<'a> {
    account: &'a Account,
    outer: *const Account,
}

impl Drop for Scope<'_> {
    fn drop(&mut self) {
        CURRENT.set(self.outer);
        self.account.meter().leave();
    }
}

#[inline]
pub(super) fn is_metered() -> bool {
    !CURRENT.get().is_null()
}

/// Calls `read` with the account that this thread works for. It is async-signal-safe.
#[allow(unsafe_code, reason = "a thread-local cannot hold a borrow")]
pub(super) fn with_current<T>(read: impl FnOnce(&Account) -> T) -> Option<T> {
    // SAFETY: The pointer is set only while a `Scope` further up this thread's stack borrows the account.
    unsafe { CURRENT.get().as_ref() }.map(read)
}

/// Returns the account for which the caller runs [metered](crate::Env::metered), or else an unlimited
/// one. So a library reserves for whichever job or request uses it, and freely in a command-line tool.
#[must_use]
pub fn current_account() -> Account {
    with_current(Account::clone).unwrap_or_default()
}

pub(crate) fn charged_to<T>(account: &Account, work: impl FnOnce() -> T) -> T {
    account.meter().enter();
    let _scope = Scope { account, outer: CURRENT.replace(ptr::from_ref(account)) };
    work()
}

pin_project_lite::pin_project! {
    /// The future of [`Env::metered`](crate::Env::metered).
    #[derive(Debug)]
    #[must_use = "a future does nothing unless it is polled"]
    pub struct Metered<F> {
        account: Account,
        #[pin]
        future: F,
    }
}

impl<F> Metered<F> {
    pub(crate) fn new(account: Account, future: F) -> Self {
        Self { account, future }
    }
}

impl<F: Future> Future for Metered<F> {
    type Output = F::Output;

    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<F::Output> {
        let this = self.project();
        charged_to(this.account, || this.future.poll(cx))
    }
}

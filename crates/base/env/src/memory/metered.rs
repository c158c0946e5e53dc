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
struct Outer(*const Account);

impl Drop for Outer {
    fn drop(&mut self) {
        CURRENT.set(self.0);
    }
}

pub(crate) fn charged_to<T>(account: &Account, work: impl FnOnce() -> T) -> T {
    let _outer = Outer(CURRENT.replace(ptr::from_ref(account)));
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

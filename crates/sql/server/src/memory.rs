//! How statements and queries use the node's memory pool.

use std::time::Duration;

use budget::{Account, Reservation, SETTING, Size};
use client_core::BoxFuture;
use env::Env;

use crate::error::Result;
use crate::session::Session;
use crate::standard::Severity;

/// A wait must end, since the memory may be that of the session's own cursors.
const WAIT_MAX: Duration = Duration::from_secs(60);
const NOTICE_DELAY: Duration = Duration::from_secs(2);

/// Charges the allocations of some work to an account, and drops the work when that is stopped.
pub(crate) fn metered<'a, T: Send + 'a>(
    env: &Env,
    account: Account,
    work: BoxFuture<'a, Result<T>>,
) -> BoxFuture<'a, Result<T>> {
    let work = env.metered(&account, work);
    Box::pin(async move {
        tokio::select! {
            biased;
            result = work => result,
            cause = account.stopped() => Err(cause.into()),
        }
    })
}

impl Session {
    /// Waits its turn in the pool, for a limited time.
    pub(crate) async fn reserve(&self, account: &Account, bytes: usize) -> Result<Reservation> {
        let env = &self.server.env;
        let patience = async {
            env.sleep(NOTICE_DELAY).await;
            let notice = format!("waiting for {} of the memory pool ({SETTING})", Size(bytes));
            self.notices.push(Severity::Notice, notice);
            env.sleep(self.wait_max.unwrap_or(WAIT_MAX)).await;
        };
        tokio::select! {
            biased;
            granted = account.reserve(bytes) => return Ok(granted?),
            () = patience => {}
        }
        Ok(account.try_reserve(bytes)?)
    }
}

//! Keeps an outage of a cluster, which its Kafka reports, from rewriting the status of thousands of
//! topics and users.

use crate::{Call, Pass, Step, Stop};

const RETRY_MS: i64 = 30_000;

/// Reconciles the resource again soon, at the same time as others, so that they share requests.
pub(crate) fn poll(pass: &Pass<'_>) {
    pass.wake_at((pass.now_ms / RETRY_MS + 1) * RETRY_MS);
}

/// Makes the call that reads a resource's state from its cluster. Returns `None` if that fails for a
/// resource that is ready and unchanged.
pub(crate) fn describe<C: Call>(pass: &Pass<'_>, call: &C) -> Step<Option<C::Reply>> {
    match pass.try_call(call)? {
        Ok(reply) => Ok(Some(reply)),
        Err(_) if pass.object.is_ready() && pass.object.is_observed() => {
            poll(pass);
            Ok(None)
        }
        Err(failure) => Err(Stop::Failed(failure)),
    }
}

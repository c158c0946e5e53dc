//! The quota for creating and deleting partitions (KIP-599).

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use metadata::Image;
use metadata::controller::{Error, Reason};
use parking_lot::Mutex;
use security::quota::{QuotaKind, QuotaWindow, TokenBucket};

use super::Quotas;
use crate::context::RequestContext;

/// The token bucket of the clients that share a quota, and the quota's latest value.
#[derive(Debug, Default)]
pub(super) struct Bucket {
    tokens: TokenBucket,
    bound: f64,
}

impl Bucket {
    pub(super) fn is_idle(&self, now_ms: u64, window: QuotaWindow) -> bool {
        self.tokens.is_full(self.bound, now_ms, window)
    }
}

/// The quota of the sender of one request. Clones are for the same request.
#[derive(Clone)]
pub struct MutationQuota(Option<Arc<Counted>>);

struct Counted {
    quotas: Quotas,
    bucket: Arc<Mutex<Bucket>>,
    bound: f64,
    /// Whether the client supports THROTTLING_QUOTA_EXCEEDED; otherwise it is only throttled.
    is_strict: bool,
    /// The time in ms until which the client is throttled.
    until_ms: AtomicU64,
}

impl Quotas {
    /// The sender's mutation quota. From API version `strict_from` on, topics over it are rejected.
    pub fn mutations(
        &self,
        image: &Image,
        context: &RequestContext,
        strict_from: i16,
    ) -> MutationQuota {
        // A node's own requests have no quota.
        if image.client_quotas.entities.is_empty() || context.api.is_none() {
            return MutationQuota(None);
        }
        let (user, client_id) = (&context.principal.name, &context.client_id);
        let (tenant, kind) = (context.access.tenant(), QuotaKind::ControllerMutation);
        let found = self.rules(image).rules.find_in(tenant, kind, user, client_id);
        MutationQuota(found.map(|(sharers, bound)| {
            let (now_ms, window) = (self.now_ms(), self.0.window);
            let bucket =
                self.0.buckets.lock().of(QuotaKind::ControllerMutation, sharers, |bucket| {
                    bucket.is_idle(now_ms, window)
                });
            bucket.lock().bound = bound;
            Arc::new(Counted {
                quotas: self.clone(),
                bucket,
                bound,
                is_strict: context.version >= strict_from,
                until_ms: AtomicU64::new(0),
            })
        }))
    }
}

impl MutationQuota {
    /// Counts partitions that are created or deleted.
    ///
    /// # Errors
    /// `ThrottlingQuotaExceeded` if the client has no tokens left and supports that error.
    pub fn take(&self, partitions: usize) -> Result<(), Error> {
        let Some(counted) = &self.0 else { return Ok(()) };
        let Counted { quotas, bucket, bound, is_strict, until_ms } = &**counted;
        let (now_ms, window) = (quotas.now_ms(), quotas.0.window);
        let tokens = &mut bucket.lock().tokens;
        let hold_up = |tokens: &TokenBucket| {
            let wait_ms = tokens.wait_ms(*bound, now_ms, window);
            until_ms.fetch_max(now_ms.saturating_add(wait_ms), Ordering::Relaxed);
            wait_ms > 0
        };
        if *is_strict && hold_up(tokens) {
            return Err(Error::standard(Reason::ThrottlingQuotaExceeded));
        }
        tokens.take(partitions as f64, *bound, now_ms, window);
        if !is_strict {
            hold_up(tokens);
        }
        Ok(())
    }

    /// The remaining throttle time, for the response.
    pub fn throttle_time_ms(&self) -> i32 {
        self.0.as_ref().map_or(0, |counted| {
            let until_ms = counted.until_ms.load(Ordering::Relaxed);
            i32::try_from(until_ms.saturating_sub(counted.quotas.now_ms())).unwrap_or(i32::MAX)
        })
    }
}

impl fmt::Debug for MutationQuota {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("MutationQuota").field(&self.0.as_ref().map(|it| it.bound)).finish()
    }
}

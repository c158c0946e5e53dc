//! Enforces client quotas (kafka-semantics 176 to 183).
//!
//! Clients without a quota pay almost nothing: one check if the cluster has no quotas, and
//! otherwise a lookup that the connection caches.

mod metered;
mod mutations;
mod states;

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use arc_swap::{ArcSwap, Guard};
use env::{Clock, Instant};
use metadata::{ClientQuotasImage, Image, TenantLimits};
use parking_lot::Mutex;
use security::quota::{QuotaKind, QuotaRules, QuotaWindow, Sharers};
use wire::Str;

pub(crate) use metered::Metered;
use mutations::Bucket;
pub use mutations::MutationQuota;
use states::{States, Usage};

use crate::tenant::TenantConnections;

/// The quotas of the cluster, and their usage on this node. Cheap to clone.
#[derive(Clone)]
pub struct Quotas(Arc<Shared>);

struct Shared {
    clock: Clock,
    began: Instant,
    window: QuotaWindow,
    rules: ArcSwap<Rules>,
    usages: Mutex<States<Usage>>,
    buckets: Mutex<States<Bucket>>,
    tenant_connections: TenantConnections,
}

/// The quotas of an image, indexed for lookup.
struct Rules {
    image: Arc<ClientQuotasImage>,
    rules: QuotaRules,
}

/// The quotas that apply to a client.
pub struct ClientLimits {
    quotas: Quotas,
    /// Each list has the client's own quota, its tenant's, both or neither.
    produce: Vec<Limit>,
    fetch: Vec<Limit>,
    request: Vec<Limit>,
}

struct Limit {
    bound: f64,
    usage: Arc<Mutex<Usage>>,
}

/// The current usage of the clients that share a quota, for metrics.
#[derive(Clone, Debug)]
pub struct QuotaUse {
    pub kind: QuotaKind,
    pub sharers: Sharers,
    /// Bytes per second, or percent of a thread.
    pub rate: f64,
    /// The average of recent throttle times; 0 if there were none.
    pub throttle_time_ms: f64,
}

impl Quotas {
    /// Measures rates over a window of `samples` samples of `sample_seconds` each.
    pub fn new(clock: &Clock, samples: i32, sample_seconds: i32) -> Self {
        let window = QuotaWindow::new(samples, sample_seconds);
        let image = Arc::<ClientQuotasImage>::default();
        Self(Arc::new(Shared {
            clock: clock.clone(),
            began: clock.now(),
            window,
            rules: ArcSwap::from_pointee(Rules { image, rules: QuotaRules::default() }),
            usages: Mutex::default(),
            buckets: Mutex::default(),
            tenant_connections: TenantConnections::default(),
        }))
    }

    /// The quotas for a client; `None` if nothing limits it.
    pub fn of_client(
        &self,
        image: &Image,
        user: &Str,
        client_id: &Str,
    ) -> Option<Arc<ClientLimits>> {
        let rules = self.rules(image);
        let tenant = image.tenants.of_user(user).map(|tenant| &**tenant);
        let limits = |kind, of_tenant: fn(&TenantLimits) -> Option<u64>| {
            let of_tenant = tenant.and_then(|tenant| {
                let all = Sharers { user: tenant.stored_user(""), client_id: Str::new() };
                Some((all, of_tenant(&tenant.limits)? as f64))
            });
            let own = rules.rules.find_in(tenant, kind, user, client_id);
            let limits = own.into_iter().chain(of_tenant).map(|(sharers, bound)| {
                let (now_ms, window) = (self.now_ms(), self.0.window);
                let usages = &mut self.0.usages.lock();
                let usage = usages.of(kind, sharers, |usage| usage.is_idle(now_ms, window));
                Limit { bound, usage }
            });
            limits.collect::<Vec<_>>()
        };
        let produce = limits(QuotaKind::Produce, |limits| limits.producer_byte_rate);
        let fetch = limits(QuotaKind::Fetch, |limits| limits.consumer_byte_rate);
        let request = limits(QuotaKind::Request, |limits| limits.request_percentage);
        let is_limited = !(produce.is_empty() && fetch.is_empty() && request.is_empty());
        let quotas = self.clone();
        is_limited.then(|| Arc::new(ClientLimits { quotas, produce, fetch, request }))
    }

    /// The current usage of at most `max` quotas.
    pub fn usages(&self, max: usize) -> Vec<QuotaUse> {
        let (now_ms, window) = (self.now_ms(), self.0.window);
        let usages = self.0.usages.lock().first(max);
        let usages = usages.into_iter().map(|((kind, sharers), usage)| {
            let (rate, throttle_time_ms) = usage.lock().figures(now_ms, window);
            QuotaUse { kind, sharers, rate, throttle_time_ms }
        });
        usages.collect()
    }

    /// The number of connections that the users of a tenant have.
    pub fn connections_of(&self, tenant: &str) -> usize {
        self.0.tenant_connections.count(tenant)
    }

    pub(crate) fn tenant_connections(&self) -> &TenantConnections {
        &self.0.tenant_connections
    }

    /// The quotas of an image. The first request after a change updates their index.
    fn rules(&self, image: &Image) -> Guard<Arc<Rules>> {
        let ordered = self.0.rules.load();
        if Arc::ptr_eq(&image.client_quotas, &ordered.image) {
            return ordered;
        }
        let rules = ordered.rules.updated(&image.client_quotas);
        let new = Arc::new(Rules { image: Arc::clone(&image.client_quotas), rules });
        self.0.rules.store(Arc::clone(&new));
        Guard::from_inner(new)
    }

    fn now_ms(&self) -> u64 {
        let elapsed = self.0.clock.now().saturating_duration_since(self.0.began);
        u64::try_from(elapsed.as_millis()).unwrap_or(u64::MAX)
    }
}

impl ClientLimits {
    /// The most bytes that the client can fetch unthrottled. A larger response would be withheld.
    pub fn fetch_bytes_max(&self) -> i32 {
        let QuotaWindow { samples, sample_ms } = self.quotas.0.window;
        self.fetch.iter().map(|limit| limit.bound).reduce(f64::min).map_or(i32::MAX, |bound| {
            let window_ms = u64::from(samples.saturating_sub(1)).saturating_mul(sample_ms);
            // The conversion saturates.
            (bound * window_ms as f64 / 1_000.0) as i32
        })
    }

    /// Charges a fetch response and returns the throttle time. If that is not zero, nothing is
    /// charged and the response must not be sent.
    pub fn fetch(&self, bytes: u64) -> Duration {
        self.take(&self.fetch, bytes as f64, true)
    }

    /// Charges a fetch response that is sent regardless, and returns the throttle time.
    pub fn fetched(&self, bytes: u64) -> Duration {
        self.take(&self.fetch, bytes as f64, false)
    }

    /// Charges the time that the connection has spent on socket I/O since its last request.
    pub fn count_transfers(&self, connection: &net::Connection) {
        if !self.request.is_empty() {
            self.spent(connection.take_transfer_time());
        }
    }

    fn produced(&self, bytes: usize) -> Duration {
        self.take(&self.produce, bytes as f64, false)
    }

    /// Charges thread time. The throttle time is at most one sample long.
    fn spent(&self, time: Duration) -> Duration {
        let wait = self.take(&self.request, time.as_secs_f64() * 100.0, false);
        wait.min(Duration::from_millis(self.quotas.0.window.sample_ms))
    }

    /// Charges `value` to all `limits`, and returns the longest throttle time.
    fn take(&self, limits: &[Limit], value: f64, is_refused_above: bool) -> Duration {
        if limits.is_empty() {
            return Duration::ZERO;
        }
        let (now_ms, window) = (self.quotas.now_ms(), self.quotas.0.window);
        let mut wait_ms = 0;
        for (at, Limit { bound, usage }) in limits.iter().enumerate() {
            let of_limit = usage.lock().take(value, *bound, is_refused_above, now_ms, window);
            wait_ms = wait_ms.max(of_limit);
            if is_refused_above && wait_ms > 0 {
                limits[..at].iter().for_each(|it| it.usage.lock().give_back(value, now_ms, window));
                break;
            }
        }
        // `throttle_time_ms` is an `i32` in the protocol.
        Duration::from_millis(wait_ms.min(i32::MAX as u64))
    }
}

impl fmt::Debug for Quotas {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Quotas").field("window", &self.0.window).finish_non_exhaustive()
    }
}

impl fmt::Debug for ClientLimits {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let bound = |limits: &[Limit]| limits.iter().map(|limit| limit.bound).collect::<Vec<_>>();
        f.debug_struct("ClientLimits")
            .field("produce", &bound(&self.produce))
            .field("fetch", &bound(&self.fetch))
            .field("request", &bound(&self.request))
            .finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests;

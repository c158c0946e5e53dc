//! Tenant resource usage on this broker, for storage limits and metrics.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwapOption;
use env::Instant;
use metadata::{Image, Tenant};
use parking_lot::Mutex;
use wire::Str;

use crate::Broker;

/// How long a measurement is cached. A tenant can exceed its limit by what it writes in this time.
const MEASUREMENT_AGE_MAX: Duration = Duration::from_secs(1);

/// The size of each tenant's replicas, measured when a tenant with a limit produces.
#[derive(Debug, Default)]
pub(crate) struct TenantStorage {
    measured: ArcSwapOption<(Instant, HashMap<Str, u64>)>,
    /// Held by the request that measures. Other requests use the previous measurement.
    measuring: Mutex<()>,
}

/// A tenant's current resource usage.
#[derive(Clone, Debug)]
pub struct TenantUse {
    pub tenant: Arc<Tenant>,
    /// On this broker.
    pub connections: u64,
    /// On this broker.
    pub storage_bytes: u64,
    pub topics: u64,
    pub partitions: u64,
}

impl Broker {
    /// The message for a write to a topic whose tenant has reached its storage limit. It holds for
    /// every sender, since nodes write dead letters on a tenant's behalf.
    pub(crate) fn storage_limit_reached(&self, image: &Image, topic: &str) -> Option<Str> {
        if image.tenants.is_empty() {
            return None;
        }
        let tenant = image.tenants.owner(topic)?;
        let limit = tenant.limits.storage_bytes?;
        let (now, TenantStorage { measured, measuring }) = (self.env.now(), &self.tenant_storage);
        let is_new = |at: Instant| now.saturating_duration_since(at) < MEASUREMENT_AGE_MAX;
        if !measured.load().as_ref().is_some_and(|it| is_new(it.0))
            && let Some(_measuring) = measuring.try_lock()
        {
            measured.store(Some(Arc::new((now, self.storage_by_tenant(image)))));
        }
        let bytes = measured.load().as_ref()?.1.get(&tenant.name).copied().unwrap_or(0);
        (bytes >= limit).then(|| {
            Str::from(format!(
                "The tenant stores {bytes} bytes on this broker and has reached its limit \
                 max.storage.bytes={limit}. Delete records or topics."
            ))
        })
    }

    fn storage_by_tenant(&self, image: &Image) -> HashMap<Str, u64> {
        let mut sizes = HashMap::new();
        for replica in self.replicas.online() {
            if let Some(tenant) = image.tenants.owner(replica.topic()) {
                *sizes.entry(tenant.name.clone()).or_default() += replica.place_and_size().1;
            }
        }
        sizes
    }

    /// The resource usage of at most `max` tenants.
    pub fn tenant_uses(&self, max: usize) -> Vec<TenantUse> {
        let image = self.image();
        if image.tenants.is_empty() {
            return Vec::new();
        }
        let mut counts = HashMap::<&str, (u64, u64)>::new();
        for topic in image.topics.iter() {
            if let Some(tenant) = image.tenants.owner(&topic.name) {
                let (topics, partitions) = counts.entry(&tenant.name).or_default();
                *topics += 1;
                *partitions += topic.partition_count() as u64;
            }
        }
        let sizes = self.storage_by_tenant(&image);
        let uses = image.tenants.iter().take(max).map(|tenant| {
            let (topics, partitions) = counts.get(&*tenant.name).copied().unwrap_or_default();
            TenantUse {
                tenant: Arc::clone(tenant),
                connections: self.quotas.connections_of(&tenant.name) as u64,
                storage_bytes: sizes.get(&tenant.name).copied().unwrap_or(0),
                topics,
                partitions,
            }
        });
        uses.collect()
    }
}

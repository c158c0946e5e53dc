//! The rules for changes of tenants, and their limits on what the metadata holds.
//!
//! A limit applies to the stored names of a tenant, whoever sends the request. Lowering a limit
//! removes nothing: it only prevents further growth.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use config::tenant::STATE;
use wire::Str;
use wire::stored::metadata::ConfigRecord;

use super::Controller;
use super::acls::RESOURCE_TYPES;
use super::error::{Error, Reason, Result};
use crate::features::TENANTS;
use crate::image::{ConfigMap, ConfigResource, Image, ResourceType, Tenant, TenantState};

/// What a tenant has a limited number of.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Counted {
    Topics,
    Partitions,
    Users,
    Acls,
}

impl Counted {
    const ALL: [Self; 4] = [Self::Topics, Self::Partitions, Self::Users, Self::Acls];

    fn setting(self) -> &'static str {
        match self {
            Self::Topics => "max.topics",
            Self::Partitions => "max.partitions",
            Self::Users => "max.users",
            Self::Acls => "max.acls",
        }
    }

    fn limit(self, tenant: &Tenant) -> Option<u64> {
        match self {
            Self::Topics => tenant.limits.topics,
            Self::Partitions => tenant.limits.partitions,
            Self::Users => tenant.limits.users,
            Self::Acls => tenant.limits.acls,
        }
    }

    fn count(self, image: &Image, tenant: &Tenant) -> usize {
        match self {
            Self::Topics => image.topics.of_tenant(&tenant.name).topics,
            Self::Partitions => image.topics.of_tenant(&tenant.name).partitions,
            Self::Users => {
                let users = image.scram.of_tenant(tenant).map(|(_, user)| user);
                users.collect::<BTreeSet<_>>().len()
            }
            Self::Acls => RESOURCE_TYPES.map(|code| image.acls.count_of(tenant, code)).sum(),
        }
    }
}

/// What tenants have, including what the current request has added. Only what is limited is counted.
pub(super) struct TenantUsage<'a> {
    image: &'a Image,
    counts: BTreeMap<(Str, Counted), usize>,
}

impl<'a> TenantUsage<'a> {
    pub(super) fn new(image: &'a Image) -> Self {
        Self { image, counts: BTreeMap::new() }
    }

    /// Counts all of `added` for a tenant, or nothing if that would exceed one of its limits.
    pub(super) fn add(
        &mut self,
        tenant: Option<&Arc<Tenant>>,
        added: &[(Counted, usize)],
    ) -> Result<()> {
        let Some(tenant) = tenant else { return Ok(()) };
        let mut totals = Vec::new();
        for &(what, more) in added {
            let Some(limit) = what.limit(tenant) else { continue };
            let key = (tenant.name.clone(), what);
            let count =
                *self.counts.entry(key.clone()).or_insert_with(|| what.count(self.image, tenant));
            if (count + more) as u64 > limit {
                let text = format!(
                    "The tenant's limit {}={limit} would be exceeded: it has {count}, and {more} \
                     more were requested.",
                    what.setting()
                );
                return Err(Error::new(Reason::PolicyViolation, text));
            }
            totals.push((key, count + more));
        }
        self.counts.extend(totals);
        Ok(())
    }
}

/// The topic settings for which a tenant has an upper bound: their names, those of the bounds, and
/// the bounds.
fn bounds(tenant: &Tenant) -> impl Iterator<Item = (&'static str, &'static str, u64)> {
    let all = [
        ("retention.ms", "max.retention.ms", tenant.limits.retention_ms),
        ("max.message.bytes", "max.message.bytes", tenant.limits.message_bytes),
    ];
    all.into_iter().filter_map(|(name, limit, bound)| Some((name, limit, bound?)))
}

impl Controller {
    /// Gives a new topic the bounds of its tenant where the brokers' defaults exceed them.
    pub(super) fn apply_tenant_bounds(&self, topic: &str, configs: &mut ConfigMap) {
        let Some(tenant) = self.image.tenants.owner(topic) else { return };
        for (name, _, bound) in bounds(tenant) {
            if !configs.contains_key(name) && self.exceeds(configs, name, bound) {
                let value = system_topics::settings::inherited(&bound.to_string());
                configs.insert(Str::from(name), Str::from(value));
            }
        }
    }

    /// A negative value stands for "unlimited".
    fn exceeds(&self, configs: &ConfigMap, name: &str, bound: u64) -> bool {
        let effective = self.effective_topic_configs(configs);
        let value = effective.into_iter().find(|config| config.name == name);
        let value = value.and_then(|config| config.value?.trim().parse::<u64>().ok());
        value.is_none_or(|value| value > bound)
    }

    /// Checks changed settings of a resource; `all` are its settings after the change.
    pub(super) fn check_tenant_configs(
        &self,
        resource: &ConfigResource,
        changed: &[&ConfigRecord],
        all: &ConfigMap,
    ) -> Result<()> {
        match (resource.resource_type, self.image.tenants.owner(&resource.name)) {
            (ResourceType::Broker, _) => {
                changed.iter().try_for_each(|record| self.check_tenant_setting(record, all))
            }
            (ResourceType::Topic, Some(tenant)) => {
                let is_changed = |name: &str| changed.iter().any(|record| record.name == name);
                let exceeded = bounds(tenant)
                    .find(|(name, _, bound)| is_changed(name) && self.exceeds(all, name, *bound));
                let Some((name, limit, bound)) = exceeded else { return Ok(()) };
                // `Admin::create_topic_within_limits` reads this text.
                let text = format!("{name} must be within the tenant's limit {limit}={bound}.");
                Err(Error::new(Reason::PolicyViolation, text))
            }
            _ => Ok(()),
        }
    }

    fn check_tenant_setting(&self, record: &ConfigRecord, all: &ConfigMap) -> Result<()> {
        let Some((name, key)) = config::tenant::split(&record.name) else { return Ok(()) };
        let invalid = |text: String| Error::new(Reason::InvalidConfig, text);
        let Some(value) = &record.value else {
            return match self.image.tenants.get(name) {
                Some(tenant) if key == STATE && record.resource_name.is_empty() => {
                    self.check_tenant_is_empty(tenant)
                }
                _ => Ok(()),
            };
        };
        if !record.resource_name.is_empty() {
            return Err(invalid(format!("{} can only be set for all brokers", record.name)));
        }
        config::tenant::check_name(name).map_err(invalid)?;
        let row = config::tenant::row(&record.name);
        let row = row.ok_or_else(|| invalid(format!("Unknown tenant config name: {key}")))?;
        row.parse(value).map_err(|error| invalid(error.to_string()))?;
        let tenant = Tenant::read(name, all);
        let tenant = tenant.ok_or_else(|| invalid(format!("Tenant {name} does not exist")))?;
        let mut users = tenant.super_users.split(';').filter(|user| !user.trim().is_empty());
        if let Some(user) = users.find(|user| !user.contains(':')) {
            return Err(invalid(format!("super.users: expected TYPE:NAME, but got {user}")));
        }
        match tenant.state {
            TenantState::Deleted => Ok(()),
            _ => self.image.check_brokers_support_tenants(),
        }
    }

    /// Without its state, the users of a tenant would be users of the whole cluster.
    fn check_tenant_is_empty(&self, tenant: &Tenant) -> Result<()> {
        if Counted::ALL.iter().all(|what| what.count(&self.image, tenant) == 0) {
            return Ok(());
        }
        let text = format!("Tenant {} still has topics, users or ACLs.", tenant.name);
        Err(Error::new(Reason::PolicyViolation, text))
    }

    /// Keeps out a broker that would give the users of tenants access to the whole cluster.
    pub(super) fn check_joins_tenants(&self, features: &[(Str, i16, i16)]) -> Result<()> {
        let mut tenants = self.image.tenants.iter();
        if features.iter().any(|(name, ..)| *name == TENANTS)
            || tenants.all(|tenant| tenant.state == TenantState::Deleted)
        {
            return Ok(());
        }
        let text = "Unable to register because the cluster has tenants, which the broker does not \
                    support.";
        Err(Error::new(Reason::UnsupportedVersion, text))
    }
}

impl Image {
    /// Checks that every registered broker isolates tenants.
    ///
    /// # Errors
    /// `PolicyViolation`, with the first broker that does not.
    pub fn check_brokers_support_tenants(&self) -> Result<()> {
        let mut brokers = self.cluster.brokers.values();
        let Some(broker) = brokers.find(|it| !it.features.contains_key(TENANTS)) else {
            return Ok(());
        };
        let text = format!(
            "Broker {} does not support tenants: it runs Apache Kafka or an older Ottla. Upgrade or \
             unregister it first.",
            broker.id
        );
        Err(Error::new(Reason::PolicyViolation, text))
    }
}

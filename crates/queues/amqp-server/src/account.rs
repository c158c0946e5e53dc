//! A user's client of the brokers, and what their ACLs allow.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use amqp_core::{Code, names};
use client_core::{Admin, ClientConfig, Cluster, Str, acl};
use env::{Env, Instant};
use parking_lot::Mutex;

use crate::error::{OrException, Result};

/// How long a granted permission is trusted.
pub(crate) const PERMISSION_AGE_MAX: Duration = Duration::from_secs(5);
const PERMISSIONS_MAX: usize = 10_000;

/// An operation on a topic, with its bit in Kafka's authorized operations.
#[derive(Clone, Copy, Debug)]
#[repr(i8)]
pub(crate) enum Operation {
    Read = acl::READ,
    Write = acl::WRITE,
    Create = acl::CREATE,
    Delete = acl::DELETE,
    Describe = acl::DESCRIBE,
}

impl Operation {
    fn is_in(self, operations: i32) -> bool {
        operations & (1 << self as u8) != 0
    }
}

/// All connections of a user share one account.
#[derive(Debug)]
pub(crate) struct Account {
    pub(crate) id: u64,
    pub(crate) cluster: Cluster,
    /// For requests that must not wait behind produce requests.
    pub(crate) admin: Admin,
    pub(crate) tenant: Option<Str>,
    permissions: Mutex<BTreeMap<Str, (i32, Instant)>>,
}

impl Account {
    pub(crate) fn new(cluster: &Cluster) -> Arc<Self> {
        Self::in_tenant(cluster, cluster.known_tenant().cloned())
    }

    /// For a client of the node that acts as a user of `vhost`, and has not connected yet.
    pub(crate) fn acting(env: &Env, config: ClientConfig, vhost: &str) -> Arc<Self> {
        Self::in_tenant(&Cluster::new(env, config), names::tenant_of(vhost).map(Str::copy_from))
    }

    fn in_tenant(cluster: &Cluster, tenant: Option<Str>) -> Arc<Self> {
        Arc::new(Self {
            id: cluster.env().random().u64(),
            cluster: cluster.clone(),
            admin: Admin::new(&cluster.separate()),
            tenant,
            permissions: Mutex::default(),
        })
    }

    /// The name by which this account's client knows a stored topic or group.
    pub(crate) fn name(&self, stored: &Str) -> Str {
        let local = |tenant: &Str| stored.strip_prefix(&**tenant)?.strip_prefix('.');
        self.tenant.as_ref().and_then(local).map_or_else(|| stored.clone(), Str::copy_from)
    }

    /// Checks the ACLs of the topic name that stands for a queue or an exchange. The topic need not
    /// exist. `what` is `queue` or `exchange`.
    pub(crate) async fn check(
        &self,
        operation: Operation,
        what: &str,
        vhost: &str,
        name: &str,
    ) -> Result<()> {
        let (resource, now) = (self.name(&names::resource(vhost, name)), self.cluster.env().now());
        let known = self.permissions.lock().get(&resource).copied();
        if known.is_some_and(|(operations, until)| operation.is_in(operations) && now < until) {
            return Ok(());
        }
        let operations = Box::pin(self.operations(&resource)).await?;
        if !operation.is_in(operations) {
            let also =
                if matches!(operation, Operation::Describe) { "ACL" } else { "ACLs Describe and" };
            return Err(Code::AccessRefused.because(format!(
                "access to {what} '{name}' in vhost '{vhost}' refused: it needs the {also} \
                 {operation:?} on topic {resource}"
            )));
        }
        let mut permissions = self.permissions.lock();
        if permissions.len() >= PERMISSIONS_MAX {
            permissions.clear();
        }
        permissions.insert(resource, (operations, now + PERMISSION_AGE_MAX));
        Ok(())
    }

    /// Asks what this user may do with topics now, without a denial in the audit log.
    pub(crate) async fn probe(
        &self,
        topics: &BTreeSet<&str>,
    ) -> Result<impl Fn(Operation, &str) -> bool + use<>> {
        let cluster = self.admin.cluster();
        let told = Box::pin(cluster.retrying(|| cluster.topic_operations_unlogged(topics)))
            .await
            .or_exception()?;
        Ok(move |operation: Operation, topic: &str| {
            told.get(topic).is_some_and(|it| operation.is_in(*it))
        })
    }

    async fn operations(&self, topic: &Str) -> Result<i32> {
        let (cluster, topics) = (self.admin.cluster(), [topic.as_str()].into());
        let told = cluster.retrying(|| cluster.topic_operations(&topics)).await.or_exception()?;
        Ok(told.into_values().next().unwrap_or(0))
    }
}

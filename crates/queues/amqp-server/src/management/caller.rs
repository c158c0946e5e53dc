//! The user of a request, and what they may see.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use amqp_core::names;
use client_core::Str;
use serde_json::Value as Json;

use super::{Failure, Result};
use crate::account::{Account, Operation};
use crate::node::Node;
use crate::queues::Client;
use crate::tenants;

const NAMES_PER_REQUEST: usize = 1_000;
/// How a broker is polled for a change that the controller has made.
const CHANGE_POLL: Duration = Duration::from_millis(20);
const CHANGE_TIMEOUT: Duration = Duration::from_secs(5);

/// What stands for RabbitMQ's user tags: an operation on the cluster, or on a tenant's own, with its
/// bit in the authorized operations.
#[derive(Clone, Copy, Debug)]
pub(super) enum Privilege {
    /// Changes policies and virtual hosts, which reach past the ACLs of single queues.
    Alter = 7,
    /// Sees policies, nodes and the connections of other users.
    Describe = 8,
}

pub(super) struct Caller {
    pub(super) node: Arc<Node>,
    pub(super) account: Arc<Account>,
    pub(super) user: String,
    /// Otherwise all clients of this node share one account.
    pub(super) has_login: bool,
}

impl web::api::Context for Caller {
    type Error = Failure;
    const BODY_BYTES_MAX: usize = 24 << 20;
}

impl Caller {
    pub(super) async fn has(&self, privilege: Privilege) -> Result<bool> {
        let cluster = self.account.admin.cluster();
        let operations = cluster.retrying(|| cluster.own_cluster_operations()).await?;
        Ok(operations & (1 << privilege as u8) != 0)
    }

    pub(super) async fn require(&self, privilege: Privilege) -> Result<()> {
        let denied = || Failure::denied(format!("it needs the ACL {privilege:?} on the cluster"));
        self.has(privilege).await?.then_some(()).ok_or_else(denied)
    }

    /// Waits until a broker shows a change, since tools read it back at once. The change is made
    /// whether or not that happens in time.
    pub(super) async fn await_change<F>(&self, is_shown: impl Fn() -> F)
    where
        F: Future<Output = Result<bool>>,
    {
        let env = &self.node.env;
        let deadline = env.now() + CHANGE_TIMEOUT;
        while env.now() < deadline {
            match is_shown().await {
                Ok(true) => return,
                Ok(false) => env.sleep(CHANGE_POLL).await,
                // The change itself may have ended the caller's access.
                Err(failure) => return tracing::debug!("cannot read a change back: {failure:?}"),
            }
        }
    }

    /// Returns the stored name of a virtual host.
    pub(super) fn host(&self, asked: &str) -> Result<Str> {
        tenants::virtual_host(&self.node, &self.account, asked).map_err(|_| Failure::missing())
    }

    /// Returns the virtual host that is asked for, or else all that the user can connect to.
    pub(super) fn hosts(&self, asked: Option<&String>) -> Result<BTreeSet<Str>> {
        if asked.is_some() || self.account.tenant.is_some() {
            return Ok([self.host(asked.map_or("/", String::as_str))?].into());
        }
        let configured = self.node.config.virtual_hosts.iter().map(|it| Str::copy_from(it));
        Ok(configured.chain(self.node.catalog.read().imported_hosts().cloned()).collect())
    }

    pub(super) fn client(&self, vhost: &str) -> Result<Client> {
        Ok(Client::new(&self.node, &self.account, self.host(vhost)?))
    }

    /// The inverse of [`host`](Self::host).
    pub(super) fn shown<'a>(&self, vhost: &'a str) -> &'a str {
        if self.account.tenant.is_some() { "/" } else { vhost }
    }

    pub(super) fn in_host(&self, vhost: &str, mut row: Json) -> Json {
        row["vhost"] = self.shown(vhost).into();
        row
    }

    /// Keeps the items whose queue or exchange, which `name` gives, the user may describe.
    pub(super) async fn visible<T>(
        &self,
        vhost: &str,
        items: Vec<T>,
        name: fn(&T) -> &str,
    ) -> Result<Vec<T>> {
        let resources: Vec<Str> =
            items.iter().map(|it| self.account.name(&names::resource(vhost, name(it)))).collect();
        let (cluster, mut allowed) = (self.account.admin.cluster(), BTreeSet::new());
        for some in resources.chunks(NAMES_PER_REQUEST) {
            let topics: BTreeSet<&str> = some.iter().map(Str::as_str).collect();
            let mut told =
                Box::pin(cluster.retrying(|| cluster.topic_operations_unlogged(&topics))).await?;
            told.retain(|_, operations| *operations & (1 << Operation::Describe as u8) != 0);
            allowed.extend(told.into_keys());
        }
        let pairs = items.into_iter().zip(resources);
        Ok(pairs.filter(|(_, resource)| allowed.contains(&**resource)).map(|it| it.0).collect())
    }
}

//! Serves each tenant as a virtual host.
//!
//! The topology has stored names, which the node's own client uses. A user's client is inside its
//! tenant, and gets them through [`Account::name`].

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use amqp_core::topology::Queue;
use amqp_core::{Code, names};
use client_core::Str;
use env::Task;
use parking_lot::Mutex;

use crate::account::Account;
use crate::dead_letters::{read_transit, transit_topic};
use crate::error::{OrException, Result};
use crate::node::Node;

/// Returns the virtual host that a user gets by the name `asked`.
///
/// # Errors
/// There is none. A tenant learns nothing of other virtual hosts from that.
pub(crate) fn virtual_host(node: &Node, account: &Account, asked: &str) -> Result<Str> {
    let is_known = || {
        node.config.virtual_hosts.iter().any(|name| name == asked)
            || node.catalog.read().is_imported(asked)
    };
    let advice = match &account.tenant {
        Some(own) if ["/", own].contains(&asked) || names::tenant_of(asked) == Some(own) => {
            return Ok(names::tenant_host(own));
        }
        Some(own) => format!("tenant {own} has only the vhost /"),
        None if is_known() => return Ok(Str::copy_from(asked)),
        None => "see amqp.virtual.hosts".to_owned(),
    };
    Err(Code::NotAllowed.because(format!("vhost {asked} not found; {advice}")))
}

/// The readers of the tenants' transit topics, by virtual host. `None` once the server has stopped.
///
/// Lock it before the catalog, never after.
pub(crate) struct Transits(Mutex<Option<BTreeMap<Str, Task<()>>>>);

impl Default for Transits {
    fn default() -> Self {
        Self(Mutex::new(Some(BTreeMap::new())))
    }
}

fn needs_transit(queue: &Queue) -> bool {
    queue.topic().is_some()
        && queue.settings.dead_letter_exchange.is_some()
        && names::tenant_of(&queue.vhost).is_some()
}

impl Transits {
    /// Starts the reader that a queue needs, unless it runs.
    pub(crate) fn serve(&self, node: &Arc<Node>, queue: &Queue) {
        if let Some(readers) = self.0.lock().as_mut().filter(|_| needs_transit(queue)) {
            readers.entry(queue.vhost.clone()).or_insert_with(|| {
                let reading = read_transit(Arc::clone(node), transit_topic(&queue.vhost));
                node.env.spawn("amqp transit", Box::pin(reading))
            });
        }
    }

    fn stop_unused(&self, node: &Node) {
        let Some(readers) = &mut *self.0.lock() else { return };
        let topology = node.catalog.read();
        let needed: BTreeSet<&Str> =
            topology.queues().filter(|it| needs_transit(it)).map(|it| &it.vhost).collect();
        readers.extract_if(.., |vhost, _| !needed.contains(vhost)).for_each(|it| it.1.abort());
    }

    pub(crate) fn stop(&self) {
        self.0.lock().take().into_iter().flatten().for_each(|(_, task)| task.abort());
    }
}

/// Removes the topology of deleted tenants. Their queues have gone with their topics.
pub(crate) async fn sweep(node: &Node) -> Result<()> {
    node.transits.stop_unused(node);
    let is_tenant = |vhost: &&Str| names::tenant_of(vhost).is_some();
    let hosts: Vec<Str> =
        node.catalog.read().hosts_without_queues().filter(is_tenant).cloned().collect();
    if hosts.is_empty() {
        return Ok(());
    }
    for tenant in node.system.admin.describe_tenants().await.or_exception()? {
        let vhost = names::tenant_host(&tenant.name);
        if tenant.state == "deleted" && hosts.contains(&vhost) {
            let changes = node.catalog.read().host_removal(&vhost);
            node.catalog.write(changes).await?;
        }
    }
    Ok(())
}

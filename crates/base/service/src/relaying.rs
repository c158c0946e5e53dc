//! Decides whether a node's service can tell the brokers the addresses of its clients.

use std::collections::BTreeMap;
use std::fmt;
use std::net::IpAddr;
use std::sync::{Arc, Once};
use std::time::Duration;

use client_core::{BoxFuture, ClientConfig, RelayRoute, RelayingNode};
use env::{Env, Instant};
use node::BrokerView;
use security::ProcessKey;
use tokio::sync::Mutex;
use wire::{Str, Uuid};

use crate::Host;

/// How long a login waits for a broker that was not tried before.
const TRIAL_TIMEOUT: Duration = Duration::from_secs(1);
/// After this time a broker that did not relay, or did not respond, is tried again.
const TRIAL_INTERVAL: Duration = Duration::from_secs(30);

/// Returns the address in a voucher that a broker of this cluster has signed.
pub(crate) fn vouched_address(view: &BrokerView, voucher: &str) -> Option<IpAddr> {
    let image = view.image()?;
    let mut brokers = image.cluster.brokers.values();
    ProcessKey::verify(voucher, |id| brokers.any(|broker| broker.incarnation_id == Uuid(id)))
}

pub(crate) struct Relaying {
    env: Env,
    view: BrokerView,
    key: Arc<ProcessKey>,
    route: RelayRoute,
    inter_broker_listener: String,
    /// Whether the users' listener has TLS, and the inter-broker listener does not.
    loses_tls: bool,
    tls_warning: Once,
    /// By incarnation ID: whether a broker relays if that is known, and when it was tried.
    tried: Mutex<BTreeMap<Uuid, (Option<bool>, Instant)>>,
}

impl Relaying {
    pub(crate) fn new(host: Host<'_>, own: &ClientConfig, listener: &str, loses_tls: bool) -> Self {
        Self {
            env: host.env.clone(),
            view: host.view.clone(),
            key: Arc::clone(host.key),
            route: RelayRoute { node: own.clone(), listener: Str::copy_from(listener) },
            inter_broker_listener: host.config.listeners.inter_broker.clone(),
            loses_tls,
            tls_warning: Once::new(),
            tried: Mutex::default(),
        }
    }

    /// A user's client reaches every broker in the same way, so one that does not relay decides.
    async fn is_possible(&self) -> bool {
        let mut tried = self.tried.lock().await;
        let Some(image) = self.view.image() else { return true };
        let is_local = image
            .cluster
            .unfenced()
            .filter_map(|it| it.endpoint(&self.inter_broker_listener))
            .all(|it| config::endpoint::is_loopback(&it.host));
        if self.loses_tls && !is_local {
            if image.acls.acls.values().any(|acl| acl.host != "*") {
                self.tls_warning.call_once(|| tracing::warn!(
"ACLs see the users of {} at this node's address, because listener {} has no TLS",
self.route.node.client_id, self.inter_broker_listener));
            }
            return false;
        }
        tried.retain(|id, _| image.cluster.unfenced().any(|broker| broker.incarnation_id == *id));
        for broker in image.cluster.unfenced() {
            let before = tried.get(&broker.incarnation_id).copied();
            if before.is_some_and(|(relays, at)| {
                relays == Some(true) || self.env.now() < at + TRIAL_INTERVAL
            }) {
                continue;
            }
            let Some(at) = broker.endpoint(&self.inter_broker_listener) else { continue };
            let before = before.and_then(|(relays, _)| relays);
            let relays = tokio::select! {
                biased;
                result = self.route.works_with(&self.env, (at.host.to_string(), at.port)) => result.ok(),
                () = self.env.sleep(TRIAL_TIMEOUT) => None,
            };
            if relays == Some(false) && before.is_none() {
                tracing::warn!(
                    "ACLs see the users of {} at this node's address: broker {} is Apache Kafka or an \
                     older release, lacks listener {}, or denies this node ClusterAction",
                    self.route.node.client_id,
                    broker.id,
                    self.route.listener
                );
            }
            tried.insert(broker.incarnation_id, (relays.or(before), self.env.now()));
        }
        tried.values().all(|(relays, _)| *relays != Some(false))
    }
}

impl RelayingNode for Relaying {
    fn vouch(&self, client: IpAddr) -> String {
        self.key.vouch(client)
    }

    fn verify(&self, voucher: &str) -> Option<IpAddr> {
        vouched_address(&self.view, voucher)
    }

    fn endpoint(&self, broker: i32) -> Option<(Str, u16)> {
        let image = self.view.image()?;
        let at = image.cluster.brokers.get(&broker)?.endpoint(&self.route.listener)?;
        Some((at.host.clone(), at.port))
    }

    fn route(&self) -> BoxFuture<'_, Option<RelayRoute>> {
        Box::pin(async { self.is_possible().await.then(|| self.route.clone()) })
    }

    fn denies_address(&self, user: &str, client: IpAddr) -> bool {
        let Some(image) = self.view.image() else { return true };
        let everybody = image.tenants.of_user(user).map(|it| it.stored_user("*"));
        let is_user = |name: &str| name == user || name == everybody.as_deref().unwrap_or("*");
        image.acls.acls.values().any(|acl| {
            // Only the brokers know the user's groups.
            let may_apply = acl.denies_group()
                || !acl.allows() && acl.holder().strip_prefix("User:").is_some_and(is_user);
            may_apply && acl.names_host(client)
        })
    }
}

impl fmt::Debug for Relaying {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Relaying").field("listener", &self.route.listener).finish_non_exhaustive()
    }
}

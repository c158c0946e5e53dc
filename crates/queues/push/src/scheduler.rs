//! Follows the cluster's metadata, and runs the subscriptions that belong to this broker.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use client_core::{BoxFuture, Cluster};
use config::ServerConfig;
use env::{Env, Task};
use metadata::{Image, ResourceType};
use metrics::Text;
use parking_lot::{Mutex, MutexGuard};
use security::{JobDenial, Owner, Resource};
use sorting::SharedSort as _;
use tls::Connector;
use tokio::sync::{oneshot, watch};
use wire::Str;

use crate::runner::{DRAIN_TIMEOUT, Runner};
use crate::status::{self, SharedStatus};
use crate::subscription::{Stopped, Subscription, URL, owner};

/// Between two reactions to changes of the metadata.
const DELAY: Duration = Duration::from_millis(50);
/// For a failed connection, and for the owners' directory groups, which are not in the metadata.
const CHECK_INTERVAL: Duration = Duration::from_secs(10);

/// Tells the host that a subscription has ended, by being dropped.
pub type Permit = Box<dyn Send>;

/// The broker that runs the scheduler.
pub trait Host: Send + Sync {
    /// The metadata and the settings in force; `None` once the broker has stopped.
    fn state(&self) -> Option<(Arc<Image>, Arc<ServerConfig>)>;

    /// Checks that an owner exists, and may read a resource from a host.
    ///
    /// # Errors
    /// [`JobDenial`].
    fn check_read(&self, owner: (&Owner, IpAddr), resource: Resource<'_>) -> Result<(), JobDenial>;

    /// Lets a subscription to the topic run. It keeps the permit until it has left its group.
    ///
    /// # Errors
    /// Why this cluster must not deliver the topic's records.
    fn admit(&self, topic: &str) -> Result<Permit, String>;

    /// Returns a client that may read everything. It is first called for the first subscription.
    fn connect(&self) -> BoxFuture<'_, Result<Cluster, String>>;
}

/// The push subscriptions of one broker. Without any, it has no thread, connection or timer.
pub struct Scheduler {
    env: Env,
    host: Box<dyn Host>,
    entries: Mutex<BTreeMap<Str, Entry>>,
}

#[derive(Default)]
struct Entry {
    status: SharedStatus,
    running: Option<Running>,
}

/// Dropping this lets the task finish its requests and end.
struct Running {
    subscription: Subscription,
    _stop: oneshot::Sender<()>,
    task: Task<()>,
}

type Plan = Vec<(Str, Result<(Subscription, Permit), Stopped>)>;

impl Scheduler {
    pub fn new(env: &Env, host: Box<dyn Host>) -> Self {
        Scheduler { env: env.clone(), host, entries: Mutex::default() }
    }

    /// Runs until the broker stops. `changes` signals changes of the metadata.
    pub fn run(&self, mut changes: watch::Receiver<()>) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            let mut client = Err(String::new());
            while let Some((image, config)) = self.host.state() {
                let plan = self.plan(&image, &config);
                drop(image);
                let needs_client = plan.iter().any(|(_, planned)| planned.is_ok());
                if needs_client && client.is_err() {
                    client = self.host.connect().await.map(|cluster| (cluster, tls(&config)));
                }
                let has_subscriptions = !plan.is_empty();
                self.reconcile(plan, &client);
                self.env.sleep(DELAY).await;
                tokio::select! {
                    biased;
                    changed = changes.changed() => if changed.is_err() {
                        return;
                    },
                    () = self.env.sleep(CHECK_INTERVAL), if has_subscriptions => {}
                }
            }
        })
    }

    /// Lets the open requests finish. Call it after [`run`](Self::run) was dropped.
    pub async fn stop(&self) {
        let entries = std::mem::take(&mut *self.entries()).into_values();
        let tasks: Vec<_> = entries.filter_map(|entry| Some(entry.running?.task)).collect();
        let deadline = self.env.now() + DRAIN_TIMEOUT + Duration::from_secs(1);
        for task in tasks {
            tokio::select! {
                biased;
                _ = task => {}
                () = self.env.sleep_until(deadline) => {}
            }
        }
    }

    fn entries(&self) -> MutexGuard<'_, BTreeMap<Str, Entry>> {
        self.entries.lock()
    }

    fn plan(&self, image: &Image, config: &ServerConfig) -> Plan {
        let (allowed, max) =
            (&config.products.push_allowed_urls, config.products.push_max_subscriptions);
        let mut plan = Plan::new();
        for (group, settings) in image.configs.of_type(ResourceType::Group) {
            if settings.get(URL).is_some_and(|url| !url.trim().is_empty())
                && owner(image, group) == Some(config.node.node_id)
            {
                let read = Subscription::read(&*self.host, (image, allowed), group, settings);
                let admitted = read.and_then(|subscription| {
                    let permit = self.host.admit(&subscription.topic).map_err(Stopped::Standby)?;
                    Ok((subscription, permit))
                });
                plan.push((group.clone(), admitted));
            }
        }
        // A new subscription does not displace one that runs.
        let entries = self.entries();
        plan.shared_sort_by_key(|(group, _)| {
            entries.get(group).is_none_or(|it| it.running.is_none())
        });
        let runnable = plan.iter_mut().filter(|(_, planned)| planned.is_ok());
        for (_, planned) in runnable.skip(usize::try_from(max).unwrap_or(0)) {
            let reason = format!("its broker already runs push.max.subscriptions ({max})");
            *planned = Err(Stopped::Blocked(reason));
        }
        plan
    }

    fn reconcile(&self, plan: Plan, client: &Result<(Cluster, Connector), String>) {
        let mut entries = self.entries();
        let mut before = std::mem::take(&mut *entries);
        for (group, planned) in plan {
            let mut entry = before.remove(&group).unwrap_or_default();
            entry
                .running
                .take_if(|running| !planned.as_ref().is_ok_and(|it| it.0 == running.subscription));
            let stopped = match (planned, client) {
                (Err(stopped), _) => Some(stopped),
                (Ok(_), Err(error)) => Some(Stopped::Blocked(error.clone())),
                (Ok(subscription), Ok(client)) => {
                    entry.running.get_or_insert_with(|| start(subscription, client, &entry.status));
                    None
                }
            };
            let was = std::mem::replace(&mut entry.status.lock().stopped, stopped.clone());
            if let Some(Stopped::Blocked(reason)) = stopped.filter(|it| was.as_ref() != Some(it)) {
                tracing::warn!(%group, "push subscription is blocked: {reason}");
            }
            entries.insert(group, entry);
        }
    }

    /// The status of a group's subscription as names and values; empty unless it belongs here.
    pub fn report(&self, group: &str) -> Vec<(String, String)> {
        let now_ms = self.env.clock().wall_ms();
        let entries = self.entries().get(group).map(|it| it.status.lock().entries(now_ms));
        entries.into_iter().flatten().map(|(name, value)| (name.to_owned(), value)).collect()
    }

    pub fn write_metrics(&self, text: &mut Text) {
        let status = |(group, entry): (&Str, &Entry)| (group.clone(), entry.status.lock().clone());
        let all: Vec<_> = self.entries().iter().map(status).collect();
        if !all.is_empty() {
            status::write_metrics(text, &all, self.env.clock().wall_ms());
        }
    }
}

fn start(
    (subscription, permit): (Subscription, Permit),
    (cluster, tls): &(Cluster, Connector),
    status: &SharedStatus,
) -> Running {
    tracing::info!(group = %subscription.group, "pushing to {}", subscription.url);
    let runner = Runner {
        cluster: cluster.clone(),
        subscription: subscription.clone(),
        tls: tls.clone(),
        status: status.clone(),
    };
    let (stop, stopped) = oneshot::channel();
    let task = cluster.env().spawn("push subscription", async move {
        runner.run(stopped).await;
        drop(permit);
    });
    Running { subscription, _stop: stop, task }
}

/// Targets never get the broker's own certificate, which would let a subscription act as the broker.
fn tls(config: &ServerConfig) -> Connector {
    let truststore = &config.products.push_truststore_location;
    Connector::new(tls::Settings::new(|name| {
        (name == "ssl.truststore.location").then(|| truststore.clone())
    }))
}

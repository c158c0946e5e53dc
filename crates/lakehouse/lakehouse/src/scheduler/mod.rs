//! Follows the cluster's metadata, and runs the writers of the tables that belong to this broker.

mod commands;
mod entry;
mod plan;

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use client_core::BoxFuture;
use config::ServerConfig;
use env::Env;
use metadata::Image;
use metrics::Text;
use parking_lot::Mutex;
use security::{JobDenial, Owner};
use tokio::sync::{OnceCell, watch};
use wire::Str;

use self::entry::Entry;
use self::plan::Plan;
use crate::settings::Request;
use crate::shared::Shared;
use crate::status::{self, State};

/// Between two reactions to changes of the metadata.
const DELAY: Duration = Duration::from_millis(50);
/// For a failed start, and for the owners' directory groups, which are not in the metadata.
const CHECK_INTERVAL: Duration = Duration::from_secs(10);
const STOP_TIMEOUT: Duration = Duration::from_secs(2);

/// Tells the host that a writer has ended, by being dropped.
pub type Permit = Box<dyn Send>;

/// The broker that runs the scheduler.
pub trait Host: Send + Sync {
    /// The metadata and the settings in force; `None` once the broker has stopped.
    fn state(&self) -> Option<(Arc<Image>, Arc<ServerConfig>)>;

    /// Checks that an owner exists, and may read a topic from a host.
    ///
    /// # Errors
    /// [`JobDenial`].
    fn check_read(&self, owner: (&Owner, IpAddr), topic: &str) -> Result<(), JobDenial>;

    /// Lets this cluster change the topic's table.
    ///
    /// # Errors
    /// Why it must not.
    fn admit(&self, topic: &str) -> Result<Permit, String>;

    /// Starts the writers' thread and opens the catalog. It is first called for the first table.
    fn open(&self) -> BoxFuture<'_, Result<Arc<Shared>, String>>;
}

/// The tables of one broker. Without any, it has no thread, connection or timer.
pub struct Scheduler {
    env: Env,
    host: Box<dyn Host>,
    shared: OnceCell<Arc<Shared>>,
    entries: Mutex<BTreeMap<Str, Entry>>,
}

impl Scheduler {
    pub fn new(env: &Env, host: Box<dyn Host>) -> Self {
        Self { env: env.clone(), host, shared: OnceCell::new(), entries: Mutex::default() }
    }

    /// Runs until the broker stops. `changes` signals changes of the metadata.
    pub fn run(&self, mut changes: watch::Receiver<()>) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            while self.settle().await {
                let has_tables = !self.entries.lock().is_empty();
                self.env.sleep(DELAY).await;
                tokio::select! {
                    biased;
                    changed = changes.changed() => if changed.is_err() {
                        return;
                    },
                    () = self.env.sleep(CHECK_INTERVAL), if has_tables => {}
                }
            }
        })
    }

    /// Ends the writers. Call it after [`run`](Self::run) was dropped.
    pub async fn stop(&self) {
        let entries = std::mem::take(&mut *self.entries.lock());
        let tasks: Vec<_> = entries.into_values().filter_map(Entry::into_task).collect();
        let deadline = self.env.now() + STOP_TIMEOUT;
        for task in tasks {
            tokio::select! {
                biased;
                _ = task => {}
                () = self.env.sleep_until(deadline) => {}
            }
        }
    }

    pub fn write_metrics(&self, text: &mut Text) {
        let all: Vec<_> =
            self.entries.lock().iter().map(|(topic, it)| (topic.clone(), it.status())).collect();
        if !all.is_empty() {
            status::write_metrics(text, &all);
        }
    }

    async fn shared(&self) -> Result<&Arc<Shared>, String> {
        self.shared.get_or_try_init(|| self.host.open()).await
    }

    /// Makes the writers match the metadata. Returns `false` once the broker has stopped.
    async fn settle(&self) -> bool {
        let mut shared = self.shared.get().map(Ok);
        loop {
            {
                // The metadata is read under the lock, so that an older plan never follows a newer.
                let mut entries = self.entries.lock();
                let Some((image, config)) = self.host.state() else { return false };
                let plan = plan::plan(&*self.host, &image, &config, &entries);
                if shared.is_some() || plan.iter().all(|(_, planned)| planned.is_err()) {
                    apply(&mut entries, plan, shared.as_ref());
                    return true;
                }
            }
            shared = Some(self.shared().await);
        }
    }
}

fn apply(
    entries: &mut BTreeMap<Str, Entry>,
    plan: Plan,
    shared: Option<&Result<&Arc<Shared>, String>>,
) {
    let mut before = std::mem::take(entries);
    for (topic, planned) in plan {
        let mut entry = before.remove(&topic).unwrap_or_default();
        match (planned, shared) {
            (Err(state), _) => entry.halt(&topic, state),
            (Ok(_), Some(Err(error))) => entry.halt(&topic, State::Blocked(error.clone())),
            (Ok((settings, permit)), Some(Ok(shared))) if entry.settings() != Some(&settings) => {
                entry.start(shared, settings, Request::default(), permit);
            }
            (Ok(_), _) => {}
        }
        entries.insert(topic, entry);
    }
}

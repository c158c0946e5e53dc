//! Applies the cluster settings to this broker, and keeps what it stores about them current.
//!
//! The crate `cluster-settings` has the terms and the decisions.

mod command;
mod directories;
mod key_file;
mod probes;
mod storing;
mod view;

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwap;
use broker::Broker;
use cluster_settings::{
    Adoption, Directory, Edits, Findings, Inherited, LocalNode, NodeKey, NodeState, Stored,
};
use config::ServerConfig;
use config::cluster::is_live;
use controller::Metadata;
use env::{Backoff, Env, Task};
use metadata::Image;
use parking_lot::Mutex;
use requests::{RequestContext, ToController};
use system_topics::hidden::SETTING_PREFIX;
use tokio::sync::watch;

pub use self::storing::NotStored;
pub(crate) use self::storing::{ALTER_VERSION, store};
use crate::cluster_metadata::ClusterMetadata;
use crate::progress::Progress;
use crate::settings;

/// A start waits this long for the controller, and for another broker to hand over the secrets.
const START_TIMEOUT: Duration = Duration::from_secs(10);
/// How often a broker that lacks something looks whether it still does.
const RECHECK: Duration = Duration::from_secs(30);
const BACKOFF_MIN: Duration = Duration::from_millis(250);

/// How a node takes part in the cluster settings.
#[derive(Clone, Copy, Debug)]
pub struct Inheritance {
    /// Whether its services have TLS and authentication if they listen on all interfaces.
    pub is_secure: bool,
    /// Whether its own values may become the cluster's.
    pub adopts: bool,
}

pub(crate) struct ClusterSettings {
    env: Env,
    config: Arc<ArcSwap<ServerConfig>>,
    metadata: Metadata,
    controller: Arc<dyn ToController>,
    key_file: PathBuf,
    node: Mutex<LocalNode>,
    /// What the broker has inherited when it started.
    at_start: Mutex<BTreeMap<String, String>>,
}

/// Keeps the broker's state stored, shares its secrets, and stores the values that it may adopt.
pub(crate) struct Publisher {
    settings: Arc<ClusterSettings>,
    adoption: Adoption,
    findings: Findings,
    checked: Option<Checked>,
    state: NodeState,
    /// The notes that were last logged.
    logged: Vec<String>,
}

/// What the findings are about. They are renewed when this changes.
#[derive(PartialEq, Eq)]
struct Checked {
    revision: String,
    /// A directory that all brokers share may have been emptied, and so have a new ID.
    directories_of_others: Option<BTreeSet<Directory>>,
}

impl ClusterSettings {
    /// Adds the cluster's settings to `config`. The metadata must have caught up, and the broker must not
    /// have registered: the controller then knows what it lacks before it can get a replica.
    pub(crate) async fn start(
        env: &Env,
        config: &Arc<ArcSwap<ServerConfig>>,
        cluster: &ClusterMetadata,
        inheritance: Inheritance,
        progress: &Progress,
    ) -> (Arc<Self>, Publisher) {
        let own = config.load_full();
        let node = LocalNode {
            id: own.node.node_id,
            incarnation: cluster.liveness.incarnation().to_string(),
            own: own.own_cluster_settings(),
            is_secure: inheritance.is_secure,
            key: None,
            copy_marker: None,
        };
        let this = Arc::new(Self {
            env: env.clone(),
            config: Arc::clone(config),
            metadata: cluster.metadata.clone(),
            controller: Arc::clone(&cluster.controller),
            key_file: settings::metadata_dir(&own).join(key_file::NAME),
            node: Mutex::new(node),
            at_start: Mutex::default(),
        });
        let mut publisher = Publisher {
            settings: Arc::clone(&this),
            adoption: Adoption::default(),
            findings: Findings::default(),
            checked: None,
            state: NodeState::default(),
            logged: Vec::new(),
        };
        if this.is_in_use() {
            progress.wait_for("the cluster settings");
            this.load_key().await;
        }
        if inheritance.adopts && this.is_in_use() {
            let holdings = command::holdings(&this.metadata.image());
            publisher.adoption = Adoption::at_start(&this.node(), &this.stored(), &holdings);
        }
        tokio::select! {
            biased;
            () = Box::pin(publisher.begin()) => {}
            () = env.sleep(START_TIMEOUT) => {}
        }
        publisher.log_notes(true);
        (this, publisher)
    }

    fn node(&self) -> LocalNode {
        self.node.lock().clone()
    }

    fn stored(&self) -> Stored {
        Stored::read(&self.metadata.image())
    }

    fn is_in_use(&self) -> bool {
        !self.metadata.image().cluster_settings.is_empty() || self.node.lock().has_common_values()
    }

    fn inherited(&self, stored: &Stored) -> Inherited {
        self.node().inherit(stored, &|url| probes::open_error(&self.env, url))
    }

    /// Puts the settings in force that change while a broker runs. Only the task that applies dynamic
    /// settings may call this, since both replace the configuration.
    pub(crate) fn apply_live(&self, image: &Image) {
        let mut values = self.inherited(&Stored::read(image)).values;
        values.retain(|name, _| is_live(name));
        let at_start = self.at_start.lock().clone();
        values.extend(at_start.into_iter().filter(|(name, _)| !is_live(name)));
        self.apply(&values);
    }

    /// Returns whether the values fit the node's own settings.
    fn apply(&self, values: &BTreeMap<String, String>) -> bool {
        match self.config.load().inheriting(values) {
            Ok(config) => {
                self.config.store(Arc::new(config));
                true
            }
            Err(error) => {
                tracing::error!("cannot apply the cluster settings: {error}");
                false
            }
        }
    }

    /// Reads the broker's key, or makes one. Without a key it runs, and lacks the secrets.
    async fn load_key(&self) {
        if self.node.lock().key.is_some() {
            return;
        }
        let (files, path) = (self.env.files().clone(), self.key_file.clone());
        let new = NodeKey::generate(self.env.random());
        match self.env.blocking(move || key_file::load(&files, &path, new)).await {
            Ok(loaded) => {
                let mut node = self.node.lock();
                node.key = Some(loaded.key);
                node.copy_marker = loaded.copy_marker.map(|path| path.display().to_string());
            }
            Err(error) => tracing::error!("cannot use {}: {error}", self.key_file.display()),
        }
    }

    async fn store(&self, edits: &Edits, sender: RequestContext) -> Result<(), NotStored> {
        store(&*self.controller, edits, sender).await
    }

    /// Waits until the cluster settings in the metadata meet a condition.
    async fn until(&self, is_met: impl Fn(&Image) -> bool) {
        let mut reached = self.metadata.reached();
        if reached.wait_for(|_| is_met(&self.metadata.image())).await.is_err() {
            std::future::pending::<()>().await;
        }
    }

    /// Waits until this broker's metadata has the settings that it has just stored.
    async fn until_visible(&self, edits: &Edits) {
        let settings = || edits.iter().filter(|(name, _)| name.starts_with(SETTING_PREFIX));
        let has_all = |image: &Image| {
            settings().all(|it| image.cluster_settings.get(it.0) == it.1.as_deref())
        };
        self.until(has_all).await;
    }
}

impl Publisher {
    /// Inherits the settings and stores the first state; again if that brings the secrets.
    async fn begin(&mut self) {
        let settings = Arc::clone(&self.settings);
        let id = settings.node().id;
        loop {
            let stored = settings.stored();
            let values = settings.inherited(&stored).values;
            if settings.apply(&values) {
                *settings.at_start.lock() = values;
            }
            if self.step().await.is_err() || !stored.expects_secret(id) {
                return;
            }
            settings.until(|image| !Stored::read(image).expects_secret(id)).await;
        }
    }

    /// Serves the command, and returns the task that follows the metadata.
    pub(crate) fn attach(self, broker: &Broker) -> Task<()> {
        let handler = Arc::clone(&self.settings).handler(broker.identity.audit.trail("kafka"));
        broker.services.add_command::<command::Settings>(handler);
        let changes = broker.services.changes_where(Box::new(|update| {
            update.changes.cluster_settings || !update.changes.brokers.is_empty()
        }));
        let env = self.settings.env.clone();
        env.spawn("cluster settings", Box::pin(self.run(changes)))
    }

    async fn run(mut self, mut changes: watch::Receiver<()>) {
        let env = self.settings.env.clone();
        let mut backoff = Backoff::new(BACKOFF_MIN, RECHECK);
        let mut has_failed = false;
        loop {
            let pause = match self.step().await {
                Ok(()) => {
                    backoff.reset();
                    has_failed = false;
                    (!self.state.lacks.is_empty()).then_some(RECHECK)
                }
                Err(error) => {
                    if !std::mem::replace(&mut has_failed, true) {
                        tracing::warn!(
                            "cannot store this broker's state of the cluster settings: {error}"
                        );
                    }
                    Some(backoff.next(env.random()))
                }
            };
            self.log_notes(false);
            tokio::select! {
                biased;
                changed = changes.changed() => if changed.is_err() {
                    return;
                },
                () = env.sleep(pause.unwrap_or(RECHECK)), if pause.is_some() => self.checked = None,
            }
        }
    }

    /// Stores whatever the metadata lacks of this broker.
    async fn step(&mut self) -> Result<(), NotStored> {
        let settings = Arc::clone(&self.settings);
        let checked = Checked {
            revision: settings.stored().revision(),
            directories_of_others: settings.stored().directories_of_others(settings.node().id),
        };
        if self.checked.as_ref() != Some(&checked) {
            self.findings = Box::pin(probes::run(&settings, &self.findings)).await;
            self.checked = Some(checked);
        }
        let config = settings.config.load_full();
        let lacks_tier = self.findings.has_tiered_topics && !config.remote_log.is_enabled();
        if !settings.is_in_use() && self.findings.lacks.is_empty() && !lacks_tier {
            return Ok(());
        }
        settings.load_key().await;
        let (node, stored, random) = (settings.node(), settings.stored(), settings.env.random());
        let at_start = settings.at_start.lock().clone();
        let wanted = settings.inherited(&stored);
        self.state = node.state(&stored, &wanted, &at_start, &config, &self.findings);
        let mut edits = stored.publish(node.id, &self.state);
        if let Some(key) = &node.key {
            edits.extend(stored.share_secrets(node.id, key, random));
        }
        edits.extend(self.adoption.edits(&node, &self.state, &stored, random));
        if edits.is_empty() {
            return Ok(());
        }
        settings.store(&edits, RequestContext::of_this_node(ALTER_VERSION)).await?;
        self.adoption.note_stored(&edits);
        let adopted = Vec::from_iter(edits.keys().filter_map(|it| it.strip_prefix(SETTING_PREFIX)));
        if !adopted.is_empty() {
            tracing::info!(
                "stored {} as cluster settings; no node needs them at its next start",
                adopted.join(", ")
            );
            // The state above refers to the settings before, so it is outdated.
            self.state = NodeState::default();
        }
        Ok(())
    }

    /// Logs what has newly become wrong with this broker's settings.
    fn log_notes(&mut self, is_start: bool) {
        let (stored, id) = (self.settings.stored(), self.settings.node().id);
        if !is_start && (stored.expects_secret(id) || self.state.revision != stored.revision()) {
            return;
        }
        let notes = stored.describe().notes_on(id, &self.state);
        let notes = Vec::from_iter(notes.into_iter().map(|it| it.text));
        for note in notes.iter().filter(|it| !self.logged.contains(it)) {
            tracing::warn!("cluster settings of this broker: {note}");
        }
        self.logged = notes;
    }
}

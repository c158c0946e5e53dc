//! The Java worker of a node. It has its own config topic, and so its own holds.

use std::collections::BTreeMap;

use config::endpoint::SecurityProtocol;
use connect::{JavaLogin, JavaWorker, Remote, WorkerSettings};
use env::Env;
use job_status::{JobStatus, Viewer};
use node::{BrokerView, StartError};
use schema_client::{LocalRegistry, SchemaRegistry};
use service::{Access, ClusterInstance, ClusterService, Host, NodeHost, Running, start_error};
use system_topics::{JAVA_CONFIGS, JAVA_GROUP, JAVA_OFFSETS, JAVA_STATUS};
use tokio::sync::oneshot;

use crate::services::connect_transactions::transaction_support;

/// Backups, mirror links and the worker's ACLs rely on these names.
const NAMES: [(&str, &str); 4] = [
    ("java.group.id", JAVA_GROUP),
    ("java.config.storage.topic", JAVA_CONFIGS),
    ("java.offset.storage.topic", JAVA_OFFSETS),
    ("java.status.storage.topic", JAVA_STATUS),
];

#[derive(Clone)]
pub(crate) struct NodeJava {
    env: Env,
    view: BrokerView,
    host: String,
    settings: WorkerSettings,
    /// `None` if the worker's settings name other brokers.
    login: Option<JavaLogin>,
    instance: ClusterInstance<Remote>,
}

impl NodeJava {
    pub(crate) fn new(
        host: Host<'_>,
        mut values: BTreeMap<String, String>,
        access: &Access,
    ) -> Result<Self, StartError> {
        for (name, value) in NAMES {
            if values.insert(name.to_owned(), value.to_owned()).is_some() {
                return Err(start_error(format!("connect.{name} cannot be set in a node")));
            }
        }
        let (own, client, logins) = match access {
            Access::Open(client) => (client, client, None),
            Access::Users { own, users, logins } => (own, users, Some(logins.clone())),
        };
        let listeners = &host.config.listeners;
        let is_plaintext = logins.is_none()
            && host.addresses.iter().any(|(name, _)| {
                !listeners.is_controller(name)
                    && listeners.protocol(name) == Some(SecurityProtocol::Plaintext)
            });
        let login = JavaLogin { client: client.clone(), logins, is_plaintext };
        let login = (!values.contains_key("bootstrap.servers")).then_some(login);
        let mut settings = WorkerSettings::new(values).map_err(start_error)?;
        settings.way_to_brokers = Some(own.clone());
        settings.transaction_support = Some(transaction_support(host.view));
        Ok(Self {
            env: host.env.clone(),
            view: host.view.clone(),
            host: NodeHost::of(host).map(|it| it.name).unwrap_or_default(),
            settings,
            login,
            instance: ClusterInstance::default(),
        })
    }

    /// Gives the node's Schema Registry to the built-in converters of Java connectors.
    pub(crate) fn with_registry(
        mut self,
        default: Option<SchemaRegistry>,
        local: Option<LocalRegistry>,
    ) -> Self {
        self.settings.schema_registry = default;
        self.settings.local_registry = local;
        self
    }

    pub(crate) async fn run(
        &self,
        host: Host<'_>,
        running: &mut Running,
    ) -> Result<(), StartError> {
        Box::pin(self.instance.run(host, (self.clone(), JAVA_CONFIGS.to_owned()), running)).await
    }

    /// `None` if this node has no jars and the cluster has never used any.
    pub(crate) async fn remote(&self) -> Option<Remote> {
        if self.settings.plugin_path().is_none() && !self.may_have_topic() {
            return None;
        }
        Some(
            self.instance
                .get()
                .await
                .unwrap_or_else(|reason| Remote::held(&self.env, self.worker(), reason)),
        )
    }

    fn worker(&self) -> JavaWorker {
        JavaWorker::new(&self.env, self.host.clone(), self.settings.clone(), self.login.clone())
    }

    fn may_have_topic(&self) -> bool {
        self.view.topic_id(JAVA_CONFIGS).is_some()
            || (self.login.is_none() && self.settings.plugin_path().is_some())
    }

    /// Has no timer and sends no request until the config topic exists.
    async fn follow(self, remote: Remote, mut stop: oneshot::Receiver<()>) {
        let mut changes = self.view.changes.clone();
        while !self.may_have_topic() {
            tokio::select! {
                biased;
                _ = &mut stop => return,
                changed = changes.changed() => if changed.is_err() { return },
            }
        }
        Box::pin(remote.run(stop)).await;
    }
}

impl ClusterService for NodeJava {
    type Instance = Remote;

    async fn start(&self, running: &mut Running) -> Result<Remote, String> {
        let remote = Remote::java(&self.env, self.worker());
        running
            .until_stop(&self.env, "Java worker", |stop| self.clone().follow(remote.clone(), stop));
        Ok(remote)
    }

    async fn metrics(remote: &Remote) -> Vec<u8> {
        Remote::add_metrics(std::slice::from_ref(remote), None, Vec::new())
    }

    fn jobs(remote: &Remote, viewer: &dyn Viewer) -> Vec<JobStatus> {
        remote.jobs(None, viewer)
    }

    async fn hold(&self, _: &Remote, _: &str) {}
}

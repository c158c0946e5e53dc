//! Where a node can be watched.

use std::net::SocketAddr;
use std::sync::Arc;

use config::endpoint::{SecurityProtocol, is_loopback};
use config::{Origin, ServerConfig};
use env::{Env, ListenOptions, Listener, Task};
use web::Options;

use super::control::Control;
use super::health::Life;
use super::jmx::Rules;
use super::phase::State;
use super::routes::MetricsPort;
use super::sources::{Parts, Selection, Sources};
use crate::cluster_metadata::ClusterMetadata;
use crate::error::StartError;
use crate::http_address::resolve_any;
use crate::progress::Progress;
use crate::settings;

/// Whether somebody asked for the listeners.
const SETTING: &str = "metrics.listeners";

/// A node that can be watched.
pub(crate) struct Monitoring {
    pub(crate) port: MetricsPort,
    selection: Selection,
    /// The value of the setting that `addresses` are for.
    listeners: Vec<String>,
    addresses: Vec<SocketAddr>,
    tasks: Vec<Task<()>>,
}

impl Monitoring {
    /// Lets those in who watch, where `metrics.listeners` says, although there is little to be seen
    /// yet.
    ///
    /// # Errors
    /// A listener that was asked for cannot be had; a setting cannot be understood.
    pub(crate) async fn open(
        env: &Env,
        config: &ServerConfig,
        progress: Progress,
    ) -> Result<Self, StartError> {
        let rules = Rules::load(env, config).await?;
        let mut watch = Self {
            port: MetricsPort {
                shows_all_names: shows_all_names(config),
                logins: Arc::default(),
                env: env.clone(),
                phase: Arc::default(),
                progress,
                sources: Arc::default(),
                control: Arc::default(),
                services: Arc::default(),
                acceptors: Arc::default(),
                rotation_step: Arc::default(),
                growth_failure: Arc::default(),
                rules,
            },
            selection: Selection::new(&config.metrics)?,
            listeners: Vec::new(),
            addresses: Vec::new(),
            tasks: Vec::new(),
        };
        watch.port.progress.wait_for("DNS to resolve the hosts of metrics.listeners");
        watch.serve(env, config).await?;
        Ok(watch)
    }

    /// Moves to the listeners that the cluster settings have given the node. It opens its own ones
    /// before it has the metadata. A port that the cluster has chosen may be taken on this host.
    pub(crate) async fn inherit(&mut self, env: &Env, config: &ServerConfig) {
        if self.listeners == config.metrics.listeners {
            return;
        }
        self.free_ports().await;
        if let Err(error) = self.serve(env, config).await {
            tracing::error!("cannot serve metrics: {error}");
            self.free_ports().await;
        }
    }

    async fn serve(&mut self, env: &Env, config: &ServerConfig) -> Result<(), StartError> {
        self.listeners.clone_from(&config.metrics.listeners);
        let mut tls = None;
        for (address, listener, is_tls) in listen(env, config).await? {
            self.addresses.push(address);
            if is_tls && tls.is_none() {
                let acceptor =
                    settings::acceptor(env, settings::ssl_settings(config, ""), SETTING)?;
                self.port.watch_certificates("metrics", &acceptor);
                tls = Some(acceptor);
            }
            let options = Options { tls: tls.clone().filter(|_| is_tls), ..Options::default() };
            let serving = web::serve(env.clone(), listener, options, Arc::new(self.port.clone()));
            self.tasks.push(env.spawn("watch", serving));
        }
        Ok(())
    }

    pub(crate) fn progress(&self) -> &Progress {
        &self.port.progress
    }

    /// Returns when the ports are free again.
    pub(crate) async fn close(mut self) {
        self.free_ports().await;
    }

    async fn free_ports(&mut self) {
        self.addresses.clear();
        for task in std::mem::take(&mut self.tasks) {
            task.abort();
            _ = task.await;
        }
    }

    /// Adds the metrics of the quorum and the controller.
    pub(crate) fn show_control(&self, env: &Env, cluster: &ClusterMetadata) {
        cluster.server.iter().for_each(|it| self.port.watch_certificates_of(it));
        self.port.control.store(Some(Arc::new(Control::new(env, cluster))));
    }

    /// Where it can be watched.
    pub(crate) fn addresses(&self) -> &[SocketAddr] {
        &self.addresses
    }

    /// Whether the node lives.
    pub(crate) fn life(&self, env: &Env) -> Life {
        Life { env: env.clone(), sources: Arc::clone(&self.port.sources) }
    }

    /// The node has come so far.
    pub(crate) fn enter(&self, state: State) {
        self.port.phase.set(state);
    }

    /// The node serves.
    pub(crate) fn show(&self, env: &Env, parts: Parts) {
        let sources = Sources::new(env, parts, self.selection.clone());
        self.port.sources.store(Some(Arc::new(sources)));
        self.port.progress.finish();
        self.port.phase.set(State::Running);
    }
}

impl Drop for Monitoring {
    /// It ends with the node.
    fn drop(&mut self) {
        self.tasks.iter().for_each(Task::abort);
        self.port.sources.store(None);
        self.port.control.store(None);
        self.port.services.lock().clear();
        *self.port.logins.lock() = None;
    }
}

/// Unless the setting decides, names need a login if a listener does, like everything else on the node.
fn shows_all_names(config: &ServerConfig) -> bool {
    const NAMES: &str = "metrics.anonymous.names";
    if config.static_config().get(NAMES).is_some() {
        return config.value(NAMES) == Some(&config::Value::Boolean(true));
    }
    let is_broker = config.node.process_roles.broker;
    let mut needs_certificate = false;
    let mut is_open_to_network = false;
    for endpoint in &config.listeners.bound {
        if config.listeners.is_controller(&endpoint.listener) == is_broker {
            continue;
        }
        if endpoint.protocol.uses_sasl() {
            return config.products.authentication_method == "NONE";
        }
        if endpoint.protocol == SecurityProtocol::Ssl
            && requests::requires_certificate(config, &endpoint.listener)
        {
            needs_certificate = true;
        } else {
            is_open_to_network |= !endpoint.host.as_deref().is_some_and(is_loopback);
        }
    }
    // Certificates only between the nodes, as under the operator, hide no name from anybody.
    let is_public = is_open_to_network && matches!(requests::authorizer(config), Ok(None));
    !needs_certificate || is_public || config.products.authentication_method == "NONE"
}

/// Takes the ports of `metrics.listeners`. Nobody who did not ask for it shall be kept from starting
/// a second node on the same machine: a default port that is taken is gone without.
async fn listen(
    env: &Env,
    config: &ServerConfig,
) -> Result<Vec<(SocketAddr, Listener, bool)>, StartError> {
    let origin = config.static_config().origin(SETTING);
    let is_asked_for = origin.is_some_and(|origin| *origin != Origin::BuiltIn);
    let mut listeners = Vec::new();
    for listener in &config.metrics.listeners {
        let (address, is_tls) = resolve_any(env, SETTING, listener).await?;
        // Of two nodes that start at the same time both may bind, and one listens.
        let port = env.network().bind(address, &ListenOptions::default());
        let listening = port.and_then(|port| Ok((port.address(), port.listen()?, is_tls)));
        match listening {
            Ok(listening) => listeners.push(listening),
            Err(source) if is_asked_for => return Err(StartError::Watch(source)),
            Err(error) => tracing::info!("cannot serve metrics ({SETTING}): {error}"),
        }
    }
    Ok(listeners)
}

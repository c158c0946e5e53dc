//! Runs the JVM while it is needed, and restarts it when it exits or hangs.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use connect_client::Client;
use connector::Setting;
use env::{Backoff, ListenOptions, TempDir};
use serde_json::Value;
use system_topics::JAVA_REST;
use tokio::sync::oneshot;
use web::Method;

use super::converters::{Converters, is_short_name};
use super::counters::{AGENT, RULES, RULES_FILE};
use super::process::{Jvm, Runtime};
use super::secrets::{LOOPBACK, Secrets};
use super::store::Store;
use super::{JavaWorker, State, heap, unavailable, variables, worker_file};
use crate::RestAddress;
use crate::error::ApiError;
use crate::exactly_once;

const PORT: Setting =
    Setting::int("java.rest.port", "The port at which the Java workers reach each other.")
        .default("0")
        .between(0, 65_535);
const WORKER_FILE: &str = "worker.properties";
/// How long a JVM without connectors stays after a request. It exceeds the request's timeout.
const LINGER: Duration = Duration::from_mins(2);
const START_MAX: Duration = Duration::from_mins(15);
const SILENCE_MAX: Duration = Duration::from_mins(1);
/// A worker without brokers takes ten seconds to respond.
const PROBE_TIMEOUT: Duration = Duration::from_secs(15);
const START_PROBE_INTERVAL: Duration = Duration::from_millis(500);
const PROBE_INTERVAL: Duration = Duration::from_secs(10);
/// The worker reads its keystore for each request to another, and old temporary files get cleaned up.
const REWRITE_INTERVAL: Duration = Duration::from_hours(1);

/// Its tasks need the converters until they have stopped.
struct Running {
    jvm: Jvm,
    _converters: Converters,
}

/// What one run of the JVM was given.
struct Launch {
    secrets: Secrets,
    /// The brokers' CAs, if the node has supplied them.
    trusted: Option<String>,
    /// Whether exactly-once was the default then.
    is_exactly_once: bool,
    address: RestAddress,
    worker_id: String,
    exporter: Option<RestAddress>,
    files: Vec<(PathBuf, Vec<u8>)>,
}

fn failed(error: impl std::fmt::Display) -> ApiError {
    ApiError::internal(error.to_string())
}

impl JavaWorker {
    /// Returns after `stop`, when no JVM runs any more.
    pub(crate) async fn run(&self, stop: oneshot::Receiver<()>) {
        let mut running = None;
        tokio::select! {
            biased;
            _ = stop => {}
            () = Box::pin(self.supervise(&mut running)) => {}
        }
        self.0.state.send_replace(State::Failed(unavailable("it has stopped")));
        if let Some(Running { jvm, .. }) = &mut running {
            jvm.stop().await;
        }
    }

    async fn supervise(&self, running: &mut Option<Running>) {
        let env = &self.0.env;
        let mut backoff = Backoff::new(Duration::from_secs(1), Duration::from_secs(30));
        loop {
            let Some(store) = self.0.store.get().filter(|it| self.is_needed(it)) else {
                self.0.state.send_replace(State::Pending);
                self.0.wake.notified().await;
                continue;
            };
            let result = Box::pin(self.run_once(store, running)).await.map_err(unavailable);
            let result = result.inspect_err(|error| tracing::error!("{error}"));
            let before =
                self.0.state.send_replace(result.err().map_or(State::Pending, State::Failed));
            if matches!(before, State::Ready { .. }) {
                backoff.reset();
            }
            if let Some(Running { jvm, .. }) = running.as_mut() {
                jvm.stop().await;
            }
            *running = None;
            self.0.scraped.lock().clear();
            env.sleep(backoff.next(env.random())).await;
        }
    }

    fn is_needed(&self, store: &Store) -> bool {
        let last_request = *self.0.last_request.lock();
        store.has_connectors() || last_request.is_some_and(|at| self.0.env.now() < at + LINGER)
    }

    async fn run_once(&self, store: &Store, running: &mut Option<Running>) -> Result<(), ApiError> {
        let env = &self.0.env;
        let runtime = Runtime::find(env).await?;
        // Without the plugins, it would fail the tasks that other workers can run.
        if self.0.settings.plugin_path().is_none() {
            return Err(failed("plugin.path is not set"));
        }
        let directory =
            TempDir::new().map_err(|it| failed(format!("cannot write to TMPDIR: {it}")))?;
        let mut launch = Box::pin(self.prepare(store, &directory)).await?;
        let converters = Converters::start(env, &self.0.settings).map_err(failed)?;
        let classes = converters.files().map_err(failed)?.into_iter();
        let root = directory.path().join(worker_file::PLUGINS).join("converters");
        launch.files.extend(classes.map(|(path, content)| (root.join(path), content)));
        self.write_files(&launch).await?;
        let file = directory.path().join(WORKER_FILE).display().to_string();
        let options = self.0.settings.all.given("java.options").unwrap_or_default();
        if options.is_empty() {
            variables::warn_of_ignored_options();
        }
        let mut agent = None;
        // A JVM has room for one exporter.
        if let Some(jar) = runtime.agent.as_ref().filter(|_| !options.contains(AGENT)) {
            let address = format!("{LOOPBACK}:{}", self.free_port(0)?);
            let rules = directory.path().join(RULES_FILE);
            agent = Some(format!("-javaagent:{}={address}:{}", jar.display(), rules.display()));
            launch.exporter = RestAddress::parse(&format!("http://{address}"));
        }
        let heap = heap::option(env.memory(), self.0.has_run_out.load(Ordering::Relaxed));
        let mut arguments = vec![heap.as_str()];
        arguments.extend(options.split_whitespace().chain(agent.as_deref()));
        arguments
            .extend_from_slice(&["org.apache.kafka.connect.cli.ConnectDistributed", file.as_str()]);
        tracing::info!("starting the Java worker {}", launch.worker_id);
        let worker = worker_file::values(&self.0.settings, None);
        let jvm = runtime.start(env, directory, &arguments, &worker).await.map_err(failed)?;
        let jvm = &mut running.insert(Running { jvm, _converters: converters }).jvm;
        tokio::select! {
            biased;
            exit = jvm.exited() => {
                if exit.as_ref().is_err_and(|it| it.kind() == std::io::ErrorKind::OutOfMemory) {
                    self.0.has_run_out.store(true, Ordering::Relaxed);
                }
                Err(exit.map_or_else(failed, |()| failed("the JVM exited")))
            }
            result = Box::pin(self.probe(store, &launch)) => result,
        }
    }

    async fn prepare(&self, store: &Store, directory: &TempDir) -> Result<Launch, ApiError> {
        let (env, settings) = (&self.0.env, &self.0.settings);
        let secrets = Box::pin(store.ensure_secrets(env)).await?;
        let cluster = self.cluster().await?;
        let login = match &self.0.login {
            Some(it) => {
                Some(Box::pin(it.provide(cluster, &settings.all, &secrets.password)).await?)
            }
            None => None,
        };
        let host =
            settings.all.given("java.rest.advertised.host.name").unwrap_or(&self.0.host).trim();
        let is_local = config::endpoint::is_loopback(host) || ["", "0.0.0.0", "::"].contains(&host);
        let host = if is_local { LOOPBACK } else { host };
        let (port, identity) = (self.port(is_local)?, secrets.identity(env, host)?);
        let trusted = login.as_ref().and_then(|it| it.get(super::login::TRUSTED).cloned());
        let mut values = worker_file::values(settings, login);
        let is_exactly_once = self.defaults_to_exactly_once(store);
        if is_exactly_once {
            Box::pin(exactly_once::enable_in_java(cluster, &mut values)).await?;
        }
        worker_file::add_plugins(&mut values, directory.path());
        worker_file::set_listener(&mut values, host, port, directory.path());
        let address = RestAddress::parse(&format!("https://{LOOPBACK}:{port}"));
        let address = address.ok_or_else(|| failed("its port is invalid"))?;
        let files = [
            (WORKER_FILE, config::properties::write(&values).into_bytes()),
            (worker_file::KEYSTORE, identity.keystore),
            (worker_file::TRUSTSTORE, identity.truststore),
            (RULES_FILE, RULES.to_vec()),
        ];
        Ok(Launch {
            secrets,
            trusted,
            is_exactly_once,
            address: address.with_client(identity.client, None),
            worker_id: format!("{}:{port}", values["rest.advertised.host.name"]),
            exporter: None,
            files: files.map(|(name, content)| (directory.path().join(name), content)).into(),
        })
    }

    /// Apache Kafka's worker has one guarantee for all its sources, so one whose login may not use
    /// transactions decides for all.
    fn defaults_to_exactly_once(&self, store: &Store) -> bool {
        let settings = &self.0.settings;
        let java = settings.all.below("java.");
        settings.defaults_to_exactly_once()
            && java.given(exactly_once::SETTING).is_none()
            && !exactly_once::has_own_client(java.values().keys())
            && !store.any_connector(|config| {
                let is_sink = ["topics", "topics.regex"].iter().any(|it| config.contains_key(*it));
                !is_sink && exactly_once::overrides_producer(config.keys())
            })
    }

    /// If another process takes the port first, the JVM exits, and its next run gets another.
    fn free_port(&self, port: u16) -> Result<u16, ApiError> {
        let address = SocketAddr::from(([127, 0, 0, 1], port));
        let bound = self.0.env.network().bind(address, &ListenOptions::default());
        bound.map(|it| it.address().port()).map_err(failed)
    }

    fn port(&self, is_local: bool) -> Result<u16, ApiError> {
        match self.0.settings.all.integer(&PORT)? {
            0 if is_local => self.free_port(0),
            0 => self.free_port(JAVA_REST.tls.1).or_else(|_| self.free_port(0)),
            port => u16::try_from(port).map_err(failed),
        }
    }

    async fn write_files(&self, launch: &Launch) -> Result<(), ApiError> {
        let (files, all) = (self.0.env.files().clone(), launch.files.clone());
        let write = move || {
            all.iter().try_for_each(|(path, content)| {
                path.parent().map_or(Ok(()), |it| files.create_dir_all(it))?;
                files.write_secret(path, content)
            })
        };
        self.0
            .env
            .blocking(write)
            .await
            .map_err(|it| failed(format!("cannot write to TMPDIR: {it}")))
    }

    /// The worker has scanned `plugin.path` during its start.
    async fn read_plugins(&self, address: &RestAddress) -> Result<(), ApiError> {
        let client = Client::new(&self.0.env, address);
        let reply =
            Box::pin(client.get("/connector-plugins?connectorsOnly=false", SILENCE_MAX)).await;
        let reply = reply.map_err(|it| failed(format!("it does not list its plugins: {it}")))?;
        let Value::Array(mut plugins) = reply.body else {
            return Err(failed("its list of plugins is invalid"));
        };
        plugins.retain(|it| !is_short_name(it));
        *self.0.plugins.lock() = Some(plugins.into());
        Ok(())
    }

    /// A JVM reads its CAs only once, so it restarts before the brokers switch to a new one.
    fn lacks_ca(&self, launch: &Launch) -> bool {
        let given = self.0.login.as_ref().zip(launch.trusted.as_deref());
        given.is_some_and(|(login, trusted)| login.has_new_ca(self.0.env.files(), trusted))
    }

    /// Returns when the JVM has to stop.
    async fn probe(&self, store: &Store, launch: &Launch) -> Result<(), ApiError> {
        let env = &self.0.env;
        let (mut is_ready, mut deadline, mut written) = (false, env.now() + START_MAX, env.now());
        while store.secrets().as_ref() == Some(&launch.secrets)
            && (!is_ready || self.is_needed(store))
            && !self.lacks_ca(launch)
            && self.defaults_to_exactly_once(store) == launch.is_exactly_once
        {
            let request = connect_client::request(Method::GET, "/health", Bytes::new());
            match Box::pin(Client::new(env, &launch.address).send(request, PROBE_TIMEOUT)).await {
                // A restart does not help a worker that has lost its brokers.
                Ok(_) if is_ready => deadline = env.now() + SILENCE_MAX,
                Ok(response) if response.status == 200 => {
                    Box::pin(self.read_plugins(&launch.address)).await?;
                    (is_ready, deadline) = (true, env.now() + SILENCE_MAX);
                    self.note_request();
                    let (address, worker_id) = (launch.address.clone(), launch.worker_id.clone());
                    tracing::info!("the Java worker {worker_id} is ready");
                    self.0.state.send_replace(State::Ready { address, worker_id });
                }
                other if env.now() < deadline => tracing::debug!("health check: {other:?}"),
                Ok(response) => return Err(failed(String::from_utf8_lossy(&response.body))),
                Err(error) => return Err(failed(format!("it does not respond: {error}"))),
            }
            if is_ready && let Some(exporter) = &launch.exporter {
                Box::pin(self.scrape(exporter)).await;
            }
            if env.now() >= written + REWRITE_INTERVAL {
                written = env.now();
                if let Err(error) = self.write_files(launch).await {
                    tracing::warn!("the Java worker may lose its keystore: {error}");
                }
            }
            env.sleep(if is_ready { PROBE_INTERVAL } else { START_PROBE_INTERVAL }).await;
        }
        tracing::info!("stopping the Java worker");
        Ok(())
    }
}

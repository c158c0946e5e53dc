//! What this program serves over HTTP to applications, beside a broker or without one.

#[cfg(test)]
mod tests;

use std::fmt::Write as _;
use std::io::Write as _;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;

use clap::Args;
use client_core::BoxFuture;
use config::{Origin, ServerConfig, StaticConfig};
use env::{Env, ListenOptions, OsOptions, Task};
use node::StartError;
use node::http_address::resolve_any;
use node::settings;
use web::{Guard, Handler, Limits, Options};

use crate::launch::logging;
use crate::launch::start::{LogFormat, environment, log_format_of, read};
use crate::services::embedded::{Host, Service};
use crate::services::http_audit::{Audited, HttpAudit};

/// Connections at a time: each producer and consumer may keep one.
const CONNECTIONS_MAX: usize = 4_096;

/// What a browser shows when it asks for a name and a password for something of a node.
pub(crate) const REALM: &str = "ottla";

/// How such a program is started by itself.
#[derive(Debug, Default, Args)]
pub struct ProductArguments {
    /// A properties file, as the Confluent server reads it.
    pub file: Option<PathBuf>,
    /// Bootstrap servers of the Kafka cluster, separated by commas.
    #[arg(long, value_name = "HOST:PORT")]
    pub bootstrap_server: Option<String>,
    /// The URLs to listen on: http://HOST:PORT,... or https://HOST:PORT,...
    #[arg(long, value_name = "URL")]
    pub listeners: Option<String>,
    /// Overrides a property of the file.
    #[arg(long = "override", value_name = "KEY=VALUE")]
    pub overrides: Vec<String>,
    /// The log filter, such as `debug` or `info,web::access=debug` (or RUST_LOG).
    #[arg(long, value_name = "FILTER")]
    pub log: Option<String>,
    /// The format of log lines (or OTTLA_LOG_FORMAT).
    #[arg(long, value_enum, value_name = "FORMAT")]
    pub log_format: Option<LogFormat>,
}

impl ProductArguments {
    /// Starts logging, and returns the environment's variables.
    pub(crate) fn begin(&self) -> Result<Vec<(String, String)>, StartError> {
        let variables = environment()?;
        let format = match self.log_format {
            Some(format) => format,
            None => log_format_of(&variables)?,
        };
        logging::start(self.log.as_deref(), format)?;
        Ok(variables)
    }

    /// What the file says, then the environment, then the command line. `bootstrap` is the
    /// name of a setting.
    pub(crate) fn settings(
        &self,
        listeners: &str,
        bootstrap: &'static str,
        set_environment: impl FnOnce(&mut StaticConfig),
    ) -> Result<StaticConfig, StartError> {
        let mut settings = StaticConfig::new();
        settings.set("listeners", listeners, Origin::BuiltIn);
        if let Some(path) = &self.file {
            settings.set_file(&path.to_string_lossy(), &read(path)?)?;
        }
        set_environment(&mut settings);
        for (name, value) in [(bootstrap, &self.bootstrap_server), ("listeners", &self.listeners)] {
            if let Some(value) = value {
                settings.set(name, value, Origin::CommandLine);
            }
        }
        self.overrides.iter().try_for_each(|text| settings.set_argument(text))?;
        Ok(settings)
    }
}

/// Runs `serve` until the program is asked to stop; it returns what listens.
pub(crate) fn run_alone<F>(serve: impl FnOnce(Env) -> F) -> Result<(), StartError>
where
    F: Future<Output = Result<Running, StartError>> + Send + 'static,
{
    let env = Env::os(&OsOptions::default()).map_err(StartError::Thread)?;
    let (serving, started) = (env.clone(), serve(env.clone()));
    env.block_on(async move {
        let running = started.await?;
        let mut line = "Server started, listening for requests...".to_owned();
        for url in &running.urls {
            let _ = write!(line, " {url}");
        }
        // A closed stdout is no reason not to serve.
        let _ = writeln!(std::io::stdout(), "{line}");
        tokio::select! {
            _ = serving.termination() => {
                running.stop().await;
                Ok(())
            }
            task = serving.task_panicked() => Err(StartError::Failed(format!(
                "task \"{task}\" panicked; this is a bug in Ottla"
            ))),
        }
    })
}

/// Listeners for HTTP; they end when this is dropped.
#[derive(Default)]
pub(crate) struct Running {
    pub(crate) addresses: Vec<SocketAddr>,
    /// The same with `http` or `https` before them.
    pub(crate) urls: Vec<String>,
    /// The settings `ssl.*` for listeners with `https`.
    tls: tls::Settings,
    /// Made of them for the first such listener.
    acceptor: Option<Arc<tls::Acceptor>>,
    /// See [`Options::streaming`].
    pub(crate) streaming: bool,
    audit: HttpAudit,
    tasks: Vec<Task<()>>,
    on_stop: Vec<OnStop>,
}

type OnStop = Box<dyn FnOnce() -> BoxFuture<'static, ()> + Send + Sync>;

impl Running {
    /// Nothing yet; listeners with `https` will have keys and certificates as `tls` says.
    pub(crate) fn with_tls(tls: tls::Settings) -> Self {
        let mut running = Self::default();
        running.tls = tls;
        running
    }

    /// The same for a service of a node, with the node's certificate and audit log.
    pub(crate) fn in_node(host: Host<'_>) -> Self {
        let mut running = Self::with_tls(settings::ssl_settings(host.config, ""));
        running.audit = HttpAudit { service: host.service, log: host.identity.audit.clone() };
        running
    }

    /// Listens where each of `listeners` says, which are values of `setting`.
    pub(crate) async fn listen_at(
        &mut self,
        env: &Env,
        (setting, listeners): (&str, &[String]),
        (hosts, origins): (&[String], &[String]),
        handler: &Arc<dyn Handler>,
    ) -> Result<(), StartError> {
        for listener in listeners {
            let (address, is_tls) = resolve_any(env, setting, listener).await?;
            let tls = if is_tls { Some(self.acceptor(env, setting)?) } else { None };
            let streaming = self.streaming;
            let options = |address| Options {
                limits: Limits { connections_max: CONNECTIONS_MAX, ..Limits::default() },
                guard: Some(Guard::new(address, hosts, origins)),
                tls,
                streaming,
            };
            let listening = self.listen(env, address, options, handler).await;
            listening.map_err(|error| StartError::Unsupported(format!("{setting}: {error}")))?;
            let scheme = if is_tls { "https" } else { "http" };
            self.urls.extend(self.addresses.last().map(|address| format!("{scheme}://{address}")));
        }
        Ok(())
    }

    /// The TLS of the `https` listeners, if there are any.
    pub(crate) fn tls_in_use(&self) -> Option<Arc<tls::Acceptor>> {
        self.acceptor.clone()
    }

    /// Has a task end with the listeners.
    pub(crate) fn also(&mut self, task: Task<()>) {
        self.tasks.push(task);
    }

    /// Adds to what [`stop`](Self::stop) does after the listeners are closed.
    pub(crate) fn on_stop<F>(&mut self, finish: impl FnOnce() -> F + Send + Sync + 'static)
    where
        F: Future<Output = ()> + Send + 'static,
    {
        self.on_stop.push(Box::new(|| Box::pin(finish())));
    }

    /// Closes the listeners, then lets the service finish its work.
    pub(crate) async fn stop(mut self) {
        let on_stop = std::mem::take(&mut self.on_stop);
        drop(self);
        for finish in on_stop {
            finish().await;
        }
    }

    /// Returns the TLS for a listener of `setting`.
    pub(crate) fn acceptor(
        &mut self,
        env: &Env,
        setting: &str,
    ) -> Result<Arc<tls::Acceptor>, StartError> {
        if let Some(acceptor) = &self.acceptor {
            return Ok(Arc::clone(acceptor));
        }
        let acceptor = settings::acceptor(env, self.tls.clone(), setting)?;
        self.acceptor = Some(Arc::clone(&acceptor));
        Ok(acceptor)
    }

    async fn listen(
        &mut self,
        env: &Env,
        address: SocketAddr,
        options: impl FnOnce(SocketAddr) -> Options,
        handler: &Arc<dyn Handler>,
    ) -> Result<(), env::ListenError> {
        let listen = ListenOptions { backlog: 1_024, ..ListenOptions::default() };
        let port = env.network().bind(address, &listen)?;
        let address = port.address();
        let options = options(address);
        let handler = Audited { audit: self.audit.clone(), handler: Arc::clone(handler) };
        let (serving, handler) = (env.clone(), Arc::new(handler));
        let (told, listening) = tokio::sync::oneshot::channel();
        // It has to listen on the thread that serves.
        self.tasks.push(env.spawn("http", async move {
            let listener = match port.listen() {
                Ok(listener) => listener,
                Err(error) => {
                    _ = told.send(Err(error));
                    return;
                }
            };
            _ = told.send(Ok(()));
            web::serve(serving, listener, options, handler).await;
        }));
        if let Ok(result) = listening.await {
            result?;
        }
        self.addresses.push(address);
        Ok(())
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        self.tasks.iter().for_each(Task::abort);
    }
}

/// Logs why a service did not start. That is an error only if its listeners were configured.
pub(crate) fn log_start_failure(config: &ServerConfig, service: &Service, error: &StartError) {
    let Service { title, setting, .. } = service;
    let origin = config.static_config().origin(setting);
    if origin.is_some_and(|origin| *origin != Origin::BuiltIn) {
        tracing::error!("{title} failed to start: {error}");
    } else {
        tracing::info!("{title} is not started: {error}");
    }
}

/// Turns the error of a service's start into a [`StartError`] with the same text.
pub(crate) fn start_error(error: impl std::fmt::Display) -> StartError {
    StartError::Unsupported(error.to_string())
}

/// The settings `ssl.*` of a program by itself, for its clients.
pub(crate) fn tls_of(settings: &StaticConfig) -> tls::Settings {
    let client_auth = settings.get("ssl.client.authentication").map(str::to_lowercase);
    tls::Settings::new(|name| match name {
        "ssl.client.auth" => client_auth.clone(),
        name => settings.get(name).map(str::to_owned),
    })
}

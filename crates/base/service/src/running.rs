//! The listeners and tasks of a service that has started.

use std::net::SocketAddr;
use std::sync::Arc;

use client_core::BoxFuture;
use env::{Env, ListenOptions, Task};
use node::http_address::resolve_any;
use node::{StartError, settings};
use security::ProcessKey;
use tokio::sync::oneshot;
use web::{Guard, Handler, Limits, Options};

use crate::audit::{Audited, HttpAudit};
use crate::request_counts::{Counted, RequestCounts};
use crate::vouching::Vouching;
use crate::{Host, Interceptor};

/// Connections at a time: each producer and consumer may keep one.
const CONNECTIONS_MAX: usize = 4_096;

/// Dropping this closes the listeners and aborts the tasks.
#[derive(Default)]
pub struct Running {
    pub addresses: Vec<SocketAddr>,
    /// The same with `http` or `https` before them.
    pub urls: Vec<String>,
    /// The settings `ssl.*` for listeners with `https`.
    tls: tls::Settings,
    /// Made of them for the first such listener.
    pub(crate) acceptor: Option<Arc<tls::Acceptor>>,
    /// See [`Options::streaming`].
    pub streaming: bool,
    /// See [`Options::thread`].
    pub thread: Option<Arc<web::LazyThread>>,
    /// The service's HTTP API, for other services of the node to call without a listener.
    pub api: Option<Arc<dyn Handler>>,
    /// What the service shares with those that need it. Both sides know its type.
    pub shared: Option<Arc<dyn std::any::Any + Send + Sync>>,
    /// Set by a start whose failure must stop the node, although the service is optional.
    pub is_required: bool,
    /// What the listeners serve, and where it runs.
    pub(crate) served: Option<(Env, Arc<dyn Handler>)>,
    /// Of the listeners, without the calls inside the process.
    pub(crate) requests: Arc<RequestCounts>,
    audit: HttpAudit,
    key: Option<Arc<ProcessKey>>,
    interceptor: Option<Interceptor>,
    /// See [`config::ServerConfig::uses_both_loopbacks`].
    both_loopbacks: bool,
    tasks: Vec<Task<()>>,
    on_stop: Vec<OnStop>,
}

type OnStop = Box<dyn FnOnce() -> BoxFuture<'static, ()> + Send + Sync>;

impl Running {
    /// Nothing yet; listeners with `https` will have keys and certificates as `tls` says.
    pub fn with_tls(tls: tls::Settings) -> Self {
        let mut running = Self::default();
        running.tls = tls;
        running
    }

    /// The same for a service of a node, with the node's certificate and audit log.
    pub fn in_node(host: Host<'_>) -> Self {
        let mut running = Self::with_tls(settings::ssl_settings(host.config, ""));
        running.key = Some(Arc::clone(host.key));
        running.interceptor = host.interceptor.cloned();
        running.both_loopbacks = host.config.uses_both_loopbacks();
        running.audit = HttpAudit {
            service: host.service.declaration.name,
            log: host.identity.audit.clone(),
            history: host.identity.history.clone(),
            view: Some(host.view.clone()),
        };
        running
    }

    /// Listens where each of `listeners` says, which are values of `setting`. Requests reserve
    /// their memory as `service`.
    pub async fn listen_at(
        &mut self,
        env: &Env,
        service: budget::Service,
        (setting, listeners): (&str, &[String]),
        (hosts, origins): (&[String], &[String]),
        handler: &Arc<dyn Handler>,
    ) -> Result<(), StartError> {
        self.served = Some((env.clone(), self.wrap(handler)));
        let is_localhost = matches!(listeners, [only] if only.contains("://localhost:"));
        let both_loopbacks = self.both_loopbacks && is_localhost;
        let listen = ListenOptions { backlog: 1_024, both_loopbacks, ..ListenOptions::default() };
        for listener in listeners {
            let (address, is_tls) = resolve_any(env, setting, listener).await?;
            let tls = if is_tls { Some(self.acceptor(env, setting)?) } else { None };
            let (streaming, thread) = (self.streaming, self.thread.clone());
            let options = |address| Options {
                limits: Limits { connections_max: CONNECTIONS_MAX, ..Limits::default() },
                guard: Some(Guard::new(address, hosts, origins)),
                tls,
                streaming,
                thread,
                service: Some(service),
            };
            let listening = self.listen(env, address, &listen, options, handler).await;
            listening.map_err(|error| StartError::Unsupported(format!("{setting}: {error}")))?;
            let scheme = if is_tls { "https" } else { "http" };
            self.urls.extend(self.addresses.last().map(|address| format!("{scheme}://{address}")));
        }
        Ok(())
    }

    /// Reaches what the listeners serve from inside the process, until the service stops.
    pub fn route(&self) -> Option<web::Route> {
        let (env, handler) = self.served.as_ref()?;
        Some(web::Route::local(env.clone(), Arc::downgrade(handler), ([127, 0, 0, 1], 0).into()))
    }

    /// Adds what every HTTP listener of the service has: the audit log, and the client's address.
    pub fn wrap(&self, handler: &Arc<dyn Handler>) -> Arc<dyn Handler> {
        let handler = Arc::new(Vouching::new(self.key.clone(), Arc::clone(handler)));
        Arc::new(Audited { audit: self.audit.clone(), handler })
    }

    /// The audit log for a listener with another protocol than HTTP.
    pub fn trail(&self) -> web::audit::Trail {
        self.audit.trail()
    }

    /// Returns the TLS for a listener whose clients negotiate it, and whether they must use it. They
    /// must if the service has an `https` listener; otherwise they may if there is a certificate.
    pub fn negotiated_tls(&self, env: &Env, setting: &str) -> (Option<Arc<tls::Acceptor>>, bool) {
        match &self.acceptor {
            Some(acceptor) => (Some(Arc::clone(acceptor)), true),
            // A client that only prefers TLS would fail the handshake.
            None if self.tls.requires_client_certificate() => (None, false),
            None => (settings::acceptor(env, self.tls.clone(), setting).ok(), false),
        }
    }

    /// Gives the `https` listeners that follow this TLS instead of the node's.
    pub fn use_tls(&mut self, acceptor: Arc<tls::Acceptor>) {
        self.acceptor = Some(acceptor);
    }

    /// Has a task end with the listeners.
    pub fn also(&mut self, task: Task<()>) {
        self.tasks.push(task);
    }

    /// Adds to what [`stop`](Self::stop) does after the listeners are closed.
    pub fn on_stop<F>(&mut self, finish: impl FnOnce() -> F + Send + Sync + 'static)
    where
        F: Future<Output = ()> + Send + 'static,
    {
        self.on_stop.push(Box::new(|| Box::pin(finish())));
    }

    /// Spawns a task that is not aborted, but told to finish when this is stopped or dropped.
    /// [`stop`](Self::stop) waits for it.
    pub fn until_stop<F>(
        &mut self,
        env: &Env,
        name: &'static str,
        run: impl FnOnce(oneshot::Receiver<()>) -> F,
    ) where
        F: Future<Output = ()> + Send + 'static,
    {
        let (stop, stopped) = oneshot::channel();
        let task = env.spawn(name, Box::pin(run(stopped)));
        self.on_stop(|| async move {
            drop(stop);
            _ = task.await;
        });
    }

    /// Closes the listeners, then lets the service finish its work.
    pub async fn stop(mut self) {
        let on_stop = std::mem::take(&mut self.on_stop);
        drop(self);
        for finish in on_stop {
            finish().await;
        }
    }

    /// Returns the TLS for a listener of `setting`.
    pub fn acceptor(&mut self, env: &Env, setting: &str) -> Result<Arc<tls::Acceptor>, StartError> {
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
        listen: &ListenOptions,
        options: impl FnOnce(SocketAddr) -> Options,
        handler: &Arc<dyn Handler>,
    ) -> Result<(), env::ListenError> {
        let port = env.network().bind(address, listen)?;
        let address = port.address();
        let options = options(address);
        let (serving, mut handler) = (env.clone(), self.wrap(handler));
        if let Some(intercept) = &self.interceptor {
            handler = intercept(self.audit.service, handler);
        }
        let counts = Arc::clone(&self.requests);
        let handler: Arc<dyn Handler> = Arc::new(Counted { env: env.clone(), counts, handler });
        let (told, listening) = oneshot::channel();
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

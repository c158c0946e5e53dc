//! One SQL server: what its requests and queries share, and its start and stop.

use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use client::{Admin, BoxFuture, ClientConfig, Cluster, LoginError, UserLogins, Users};
use env::{Env, OsOptions};
use ottla_streams::LocalState;
use tokio::sync::{Mutex, OnceCell};
use web::Authorization;
use web::client::Target;

use crate::authors::IsDenied;
use crate::commands::CommandLog;
use crate::config::Config;
use crate::error::{ApiError, Code, Result, StartError};
use crate::http::Counters;
use crate::limits::Limits;
use crate::peers::Peers;
use crate::processing_log::LogWriter;
use crate::queries::Queries;
use crate::session::Session;
use crate::user::User;

/// How often an unused server looks whether another one has created the command topic, and a used
/// one whether it still exists.
const POLL_INTERVAL: Duration = Duration::from_secs(20);
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// Another HTTP server.
#[derive(Clone, Debug)]
pub struct Endpoint {
    pub target: Target,
    /// For `https`.
    pub tls: Option<Arc<tls::Connector>>,
}

/// Makes a Schema Registry client for a user, or for the server itself; `None` without a registry.
pub type MakeRegistry = Arc<
    dyn Fn(&Env, Option<&Authorization>) -> Result<Option<schema_client::Client>, String>
        + Send
        + Sync,
>;

/// What a server is given by the program that hosts it.
pub struct Options {
    pub config: Config,
    /// The server's own connections, for the command topic and persistent queries.
    pub client: ClientConfig,
    /// If present, requests need the password or token of a user of the brokers.
    pub logins: Option<(ClientConfig, UserLogins)>,
    /// Without it, the permissions of a persistent query's author are only checked at its statement.
    pub is_denied: Option<IsDenied>,
    /// The realm of HTTP Basic authentication.
    pub realm: String,
    pub registry: MakeRegistry,
    pub connect: Option<Endpoint>,
    /// For other servers, if this one's listener is `https`.
    pub peer_tls: Option<Arc<tls::Connector>>,
    /// The first of these directories that can be created holds the state stores.
    pub state_dirs: Vec<PathBuf>,
}

/// A SQL server. It sends no request and starts no thread before it is used.
#[derive(Clone)]
pub struct SqlServer(pub(crate) Arc<Server>);

pub(crate) struct Server {
    /// Serves requests. Queries run in [`Workers`].
    pub(crate) env: Env,
    pub(crate) config: Config,
    pub(crate) host: sql::Host,
    /// The server as a user.
    pub(crate) own: Arc<User>,
    pub(crate) realm: String,
    pub(crate) make_registry: MakeRegistry,
    pub(crate) is_denied: Option<IsDenied>,
    pub(crate) connect: Option<Endpoint>,
    pub(crate) commands: CommandLog,
    /// Held from planning a command until it is applied, so that only other servers can be first.
    pub(crate) command_lock: Mutex<()>,
    pub(crate) queries: Queries,
    pub(crate) limits: Limits,
    pub(crate) peers: Peers,
    pub(crate) log: Arc<LogWriter>,
    pub(crate) counters: Counters,
    users: Option<Users<Arc<User>>>,
    state_dirs: Vec<PathBuf>,
    workers: OnceCell<Workers>,
    cluster_id: OnceLock<String>,
    is_stopping: AtomicBool,
}

/// The threads of the queries, and what they share.
pub(crate) struct Workers {
    pub(crate) env: Env,
    pub(crate) cluster: Cluster,
    pub(crate) state: LocalState,
}

impl SqlServer {
    /// Requests must be served on `env`. The queries' threads inherit its priority.
    ///
    /// # Errors
    /// The settings of Schema Registry are invalid.
    pub fn new(env: &Env, options: Options) -> Result<Self, StartError> {
        let Options {
            config,
            client,
            logins,
            is_denied,
            realm,
            registry,
            connect,
            peer_tls,
            state_dirs,
        } = options;
        let own = User::new(
            None,
            Cluster::new(env, client),
            registry(env, None).map_err(StartError::Invalid)?,
        );
        let make_registry = Arc::clone(&registry);
        let users = logins.map(|(client, logins)| {
            Users::new(env, client, logins, move |cluster, login| {
                let registry = registry(cluster.env(), Some(&login.authorization)).ok().flatten();
                User::new(Some(login.clone()), cluster.clone(), registry)
            })
            .of_same_tenant(&own.cluster)
        });
        let host = crate::queries::host(env, crate::extensions::functions(env.files(), &config)?);
        let cluster = config.queries_file().is_none().then_some(&own.cluster);
        Ok(Self(Arc::new(Server {
            env: env.clone(),
            commands: CommandLog::new(cluster, &config, &host),
            command_lock: Mutex::new(()),
            queries: Queries::new(&config),
            limits: Limits::new(env, &config),
            peers: Peers::new(env, peer_tls),
            log: LogWriter::new(&own.cluster, config.log.clone()),
            counters: Counters::default(),
            workers: OnceCell::new(),
            cluster_id: OnceLock::new(),
            is_stopping: AtomicBool::new(false),
            config,
            host,
            own,
            realm,
            make_registry,
            is_denied,
            connect,
            users,
            state_dirs,
        })))
    }

    /// Follows the command topic once it exists, and runs its queries. Never returns. `address` is
    /// where other servers reach this one.
    pub fn run(&self, address: Option<(String, u16)>) -> BoxFuture<'static, ()> {
        let server = Arc::clone(&self.0);
        if let Some(address) = address {
            server.peers.set_own(address);
        }
        Box::pin(async move {
            let reconciling = async {
                let mut snapshots = server.commands.subscribe();
                loop {
                    server.reconcile();
                    _ = snapshots.changed().await;
                }
            };
            tokio::join!(reconciling, server.watch_command_topic());
        })
    }

    /// Runs the statements of a headless server.
    ///
    /// # Errors
    /// A statement is invalid, is not allowed in headless mode, or none starts a query.
    pub fn run_script(&self, script: String) -> BoxFuture<'static, Result<(), StartError>> {
        let server = Arc::clone(&self.0);
        Box::pin(async move {
            let mut session = Session::new(&server, Arc::clone(&server.own));
            crate::statements::headless(&mut session, &script).await.map_err(|error| {
                let statement = error.statement.map(|text| format!("\nStatement: {text}"));
                StartError::Invalid(error.message + &statement.unwrap_or_default())
            })
        })
    }

    /// Refuses further statements, and closes the queries, which commit their work.
    pub fn stop(&self) -> BoxFuture<'static, ()> {
        let server = Arc::clone(&self.0);
        Box::pin(async move {
            server.is_stopping.store(true, Ordering::Relaxed);
            server.queries.shut_down().await;
        })
    }
}

impl Server {
    async fn watch_command_topic(&self) {
        let mut retry = RETRY_INTERVAL;
        while !self.commands.is_replayed() {
            let pause = match self.commands.latest().await {
                Ok(_) => POLL_INTERVAL,
                Err(_) => retry,
            };
            retry = (retry * 2).min(POLL_INTERVAL);
            self.env.sleep(pause).await;
        }
        loop {
            self.env.sleep(POLL_INTERVAL).await;
            self.commands.check_topic().await;
        }
    }

    /// Starts and stops persistent queries to match the catalog.
    pub(crate) fn reconcile(self: &Arc<Self>) {
        if self.commands.is_replayed() && !self.is_stopping() {
            self.queries.reconcile(self);
        }
    }

    /// Fails for a topic of `ksql.readonly.topics`. `action` completes "Cannot ...".
    pub(crate) fn check_writable(&self, action: &str, topic: &str) -> Result<()> {
        if self.config.read_only_topics.contains(topic) {
            return Err(ApiError::statement(format!("Cannot {action} read-only topic: {topic}")));
        }
        Ok(())
    }

    pub(crate) fn is_stopping(&self) -> bool {
        self.is_stopping.load(Ordering::Relaxed)
    }

    /// Returns the user with these credentials, or the server's own if nobody logs in.
    pub(crate) async fn log_in(&self, credentials: Option<Authorization>) -> Result<Arc<User>> {
        let Some(users) = &self.users else { return Ok(Arc::clone(&self.own)) };
        let unauthorized = || ApiError::new(Code::Unauthorized, "Unauthorized");
        let found = users.log_in(&credentials.ok_or_else(unauthorized)?).await;
        found.map(|(_, user)| user).map_err(|error| match error {
            LoginError::Refused => unauthorized(),
            error @ LoginError::Tenant(_) => ApiError::new(Code::Forbidden, error),
            error => ApiError::new(Code::NotReady, error),
        })
    }

    /// Returns when the brokers no longer accept a user's password.
    pub(crate) async fn revoked(&self, user: &User) -> ApiError {
        match (&self.users, &user.credentials) {
            (Some(users), Some(it)) => users.revoked(&it.authorization).await,
            _ => std::future::pending().await,
        }
        let secret = match user.authorization() {
            Some(Authorization::Bearer(_)) => "token",
            _ => "password",
        };
        ApiError::new(Code::Unauthorized, format!("The user's {secret} is no longer valid"))
    }

    pub(crate) async fn cluster_id(&self) -> Result<&str> {
        if let Some(id) = self.cluster_id.get() {
            return Ok(id);
        }
        let described = Admin::new(&self.own.cluster).describe_cluster(false).await?;
        Ok(self.cluster_id.get_or_init(|| described.cluster_id.to_string()))
    }

    /// Starts the threads of the queries at the first call.
    pub(crate) async fn workers(&self) -> Result<&Workers> {
        let start = async || {
            // Another cluster has other topics under the same query IDs.
            let name =
                format!("_confluent-ksql-{}{}", self.config.service_id, self.cluster_id().await?);
            let mut directories = self.state_dirs.iter().map(|directory| directory.join(&name));
            let directory = directories.find(|it| self.env.files().create_dir_all(it).is_ok());
            let directory = directory.ok_or_else(|| {
                ApiError::server("Cannot create a directory for state: set ksql.streams.state.dir")
            })?;
            let env = if self.env.is_sim() {
                self.env.clone()
            } else {
                let control_threads = self.config.threads;
                let options = OsOptions { control_threads, ..OsOptions::default() };
                Env::os(&options).map_err(ApiError::server)?
            };
            let cluster = Cluster::new(&env, self.own.cluster.config().clone());
            Ok(Workers { state: LocalState::on_disk(&env, &directory), cluster, env })
        };
        self.workers.get_or_try_init(start).await
    }
}

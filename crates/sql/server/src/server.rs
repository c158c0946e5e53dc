//! One SQL server: what its requests and queries share, and its start and stop.

use std::path::PathBuf;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use budget::{JobId, Service};
use client_core::{Admin, BoxFuture, ClientConfig, Cluster, LoginError, UserLogins, Users};
use env::Env;
use ottla_streams::LocalState;
use system_topics::SQL_PREFIX;
use tokio::sync::{Mutex, OnceCell, watch};
use web::Authorization;
use web::client::Target;

use crate::authors::CheckOwner;
use crate::commands::CommandLog;
use crate::config::Config;
use crate::epochs::{self, Epochs};
use crate::error::{ApiError, Code, Result, StartError};
use crate::hidden_topics::TopicList;
use crate::http::Counters;
use crate::limits::Limits;
use crate::peers::{Peers, address_text};
use crate::processing_log::LogWriter;
use crate::queries::Queries;
use crate::roster::Roster;
use crate::samples::Samples;
use crate::schema_rules::WritableSchemas;
use crate::session::Session;
use crate::spill::SpillDirectory;
use crate::standard::Plans;
use crate::tables::{self, Tables};
use crate::tenancy::TenantNames;
use crate::user::User;

/// How often an unused server looks whether another one has created the command topic, and a used
/// one whether it still exists.
const POLL_INTERVAL: Duration = Duration::from_secs(20);
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// Another HTTP server.
#[derive(Clone, Debug)]
pub enum Endpoint {
    /// With TLS for `https`.
    Url(Target, Option<Arc<tls::Connector>>),
    /// A service of the same node.
    Local(web::Route),
}

/// Makes a Schema Registry client for a user, or for the server itself; `None` without a registry.
pub type MakeRegistry = Arc<
    dyn Fn(&Env, Option<&Authorization>) -> Result<Option<schema_client::Client>, String>
        + Send
        + Sync,
>;

/// Returns the server of a tenant or, for `None`, the cluster's own; or why there is none.
pub type Router =
    Arc<dyn Fn(Option<String>) -> BoxFuture<'static, Result<SqlServer, String>> + Send + Sync>;

/// What a server is given by the program that hosts it.
#[derive(Clone)]
pub struct Options {
    pub config: Config,
    /// The server's own connections, for the command topic and persistent queries.
    pub client: ClientConfig,
    /// If present, requests need the password or token of a user of the brokers.
    pub logins: Option<(ClientConfig, UserLogins)>,
    /// Without it, the permissions of a persistent query's author are only checked at its statement.
    pub check_owner: Option<CheckOwner>,
    /// If set, a query that was created without a login has only this user's permissions.
    pub owner_without_login: Option<security::Owner>,
    /// The realm of HTTP Basic authentication.
    pub realm: String,
    pub registry: MakeRegistry,
    pub connect: Option<Endpoint>,
    /// For the listeners of other servers, if this one's listener is `https`.
    pub peer_tls: Option<Arc<tls::Connector>>,
    /// In a node: reaches the servers of other nodes.
    pub nodes: Option<Arc<dyn web::Nodes>>,
    /// In a node: the servers that persistent queries are spread over. Without it, this server takes
    /// part in every query.
    pub roster: Option<Roster>,
    /// In a node: tells whether the cluster has no node of an earlier release.
    pub are_nodes_upgraded: Option<sql::UpgradeCheck>,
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
    pub(crate) check_owner: Option<CheckOwner>,
    pub(crate) owner_without_login: Option<security::Owner>,
    pub(crate) topic_list: TopicList,
    pub(crate) writable_schemas: WritableSchemas,
    pub(crate) read_rules: Arc<schema_client::ReadRules>,
    pub(crate) schema_versions: Arc<crate::queries::VersionCache>,
    pub(crate) connect: Option<Endpoint>,
    pub(crate) commands: CommandLog,
    /// Held from planning a command until it is applied, so that only other servers can be first.
    pub(crate) command_lock: Mutex<()>,
    pub(crate) queries: Queries,
    pub(crate) samples: Samples,
    pub(crate) plans: Plans,
    pub(crate) tables: Tables,
    pub(crate) epochs: Epochs,
    pub(crate) limits: Limits,
    pub(crate) peers: Peers,
    pub(crate) roster: Option<Roster>,
    pub(crate) are_nodes_upgraded: sql::UpgradeCheck,
    /// The command topic. It gives tenants' queries with the same ID different nodes.
    pub(crate) placement_key: String,
    pub(crate) log: Arc<LogWriter>,
    pub(crate) counters: Counters,
    tenant: Option<String>,
    /// If present, users only log in here, and are served by the servers that this returns.
    router: Option<Router>,
    pub(crate) users: Option<Arc<Users<Arc<User>>>>,
    state_dirs: Vec<PathBuf>,
    workers: OnceCell<Workers>,
    cluster_id: OnceLock<String>,
    /// Once the server stops, the reason for its clients.
    stopping: watch::Sender<Option<String>>,
}

/// The threads of the queries, and what they share.
pub(crate) struct Workers {
    pub(crate) env: Env,
    pub(crate) cluster: Cluster,
    pub(crate) state: LocalState,
    pub(crate) spill: Arc<SpillDirectory>,
}

impl SqlServer {
    /// Requests must be served on `env`.
    ///
    /// # Errors
    /// The settings of Schema Registry are invalid.
    pub fn new(env: &Env, options: Options) -> Result<Self, StartError> {
        Server::new(env, options, Role::Plain).map(|server| Self(Arc::new(server)))
    }

    /// A server that only authenticates users and hands them to other servers, so that those can be
    /// replaced behind its listeners. `registry` is for the users of tenants.
    ///
    /// # Errors
    /// As [`new`](Self::new).
    pub fn routing(
        env: &Env,
        options: Options,
        registry: MakeRegistry,
        router: Router,
    ) -> Result<Self, StartError> {
        let server = Server::new(env, options, Role::Host(registry))?;
        Ok(Self(Arc::new(Server { router: Some(router), ..server })))
    }

    /// Makes the cluster's own server, for the router.
    ///
    /// # Errors
    /// As [`new`](Self::new).
    pub fn for_cluster(&self, options: Options) -> Result<Self, StartError> {
        let role = Role::Cluster(self.0.host.clone());
        let server = Server::new(&self.0.env, Options { logins: None, ..options }, role)?;
        Ok(Self(Arc::new(Server { users: self.0.users.clone(), ..server })))
    }

    /// Makes the server of a tenant, for the router. The client of `options` is the node's own.
    ///
    /// # Errors
    /// As [`new`](Self::new).
    pub fn for_tenant(&self, names: TenantNames, options: Options) -> Result<Self, StartError> {
        let server = Server::new(&self.0.env, options, Role::Tenant(names))?;
        Ok(Self(Arc::new(Server { users: self.0.users.clone(), ..server })))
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
            tokio::join!(
                reconciling,
                server.watch_command_topic(),
                Box::pin(epochs::run(&server)),
                Box::pin(tables::reopen(&server, &server.state_dirs)),
            );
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

    /// Ends the sessions with this reason. Only the first call has an effect.
    pub fn close_sessions(&self, reason: &str) {
        self.0.stopping.send_modify(|known| _ = known.get_or_insert_with(|| reason.to_owned()));
    }

    /// Refuses further statements, and closes the queries, which commit their work.
    pub fn stop(&self) -> BoxFuture<'static, ()> {
        self.close_sessions("The server is shutting down");
        let server = Arc::clone(&self.0);
        Box::pin(async move {
            server.queries.shut_down().await;
        })
    }
}

/// What a server has to do with tenants.
enum Role {
    Plain,
    Host(MakeRegistry),
    /// Behind a host, whose user-defined functions it shares.
    Cluster(sql::Host),
    Tenant(TenantNames),
}

fn users(
    (client, logins): (ClientConfig, UserLogins),
    own: &Cluster,
    (registry, role): (&MakeRegistry, &Role),
) -> Arc<Users<Arc<User>>> {
    let of_tenants = if let Role::Host(it) = role { Some(Arc::clone(it)) } else { None };
    let (registry, is_host) = (Arc::clone(registry), of_tenants.is_some());
    let users = Users::new(own.env(), client, logins, move |cluster, login| {
        let registry = cluster.known_tenant().and(of_tenants.as_ref()).unwrap_or(&registry);
        let registry = registry(cluster.env(), Some(&login.authorization)).ok().flatten();
        User::new(Some(login.clone()), cluster.clone(), registry)
    });
    Arc::new(if is_host { users.with_tenants() } else { users.of_same_tenant(own) })
}

impl Server {
    fn new(env: &Env, options: Options, role: Role) -> Result<Self, StartError> {
        let Options { config, client, logins, registry, .. } = options;
        let host = match &role {
            Role::Cluster(host) => host.clone(),
            _ => crate::queries::host(env, crate::extensions::functions(env.files(), &config)?),
        };
        let of_host = Cluster::new(env, client);
        let (cluster, command_topic, tenant) = match &role {
            Role::Tenant(TenantNames { tenant, command_topic, service_user }) => {
                let inside = of_host.config().impersonating(service_user);
                (Cluster::new(env, inside), command_topic.clone(), Some(tenant.clone()))
            }
            _ => (of_host.clone(), config.command_topic(), None),
        };
        let own = User::new(None, cluster, registry(env, None).map_err(StartError::Invalid)?);
        let cluster = config.queries_file().is_none().then_some(&of_host);
        let commands = CommandLog::new((cluster, command_topic.clone()), &config, &host);
        Ok(Self {
            env: env.clone(),
            command_lock: Mutex::new(()),
            queries: Queries::new(&config),
            samples: Samples::new(env),
            plans: Plans::default(),
            tables: Tables::new(options.are_nodes_upgraded.clone()),
            epochs: Epochs::default(),
            limits: Limits::new(env, &config),
            peers: Peers::new(
                env,
                options.peer_tls,
                options.nodes,
                tenant.is_some().then(|| commands.servers()),
            ),
            roster: options.roster,
            schema_versions: Arc::default(),
            are_nodes_upgraded: options.are_nodes_upgraded.unwrap_or_else(|| Arc::new(|| true)),
            placement_key: command_topic,
            log: LogWriter::new(&own.cluster, config.log.clone()),
            counters: Counters::default(),
            workers: OnceCell::new(),
            cluster_id: OnceLock::new(),
            stopping: watch::Sender::new(None),
            users: logins.map(|logins| users(logins, &own.cluster, (&registry, &role))),
            router: None,
            tenant,
            commands,
            config,
            host,
            own,
            realm: options.realm,
            make_registry: registry,
            check_owner: options.check_owner,
            owner_without_login: options.owner_without_login,
            topic_list: TopicList::default(),
            writable_schemas: WritableSchemas::default(),
            read_rules: Arc::new(schema_client::ReadRules::for_rows(env)),
            connect: options.connect,
            state_dirs: options.state_dirs,
        })
    }

    /// Begins a session on the server that serves the user.
    pub(crate) async fn session(self: &Arc<Self>, user: Arc<User>) -> Result<Session> {
        let Some(route) = &self.router else { return Ok(Session::new(self, user)) };
        let routed = route(user.cluster.known_tenant().map(ToString::to_string)).await;
        let SqlServer(server) = routed.map_err(|reason| ApiError::new(Code::NotReady, reason))?;
        let user = if Arc::ptr_eq(&user, &self.own) { Arc::clone(&server.own) } else { user };
        Ok(Session::new(&server, user))
    }

    /// Follows the command topic through its creation and deletion.
    async fn watch_command_topic(&self) {
        let mut retry = RETRY_INTERVAL;
        loop {
            self.samples.expire(self.env.now());
            if self.commands.latest().await.is_err() {
                self.env.sleep(retry).await;
                retry = (retry * 2).min(POLL_INTERVAL);
                continue;
            }
            retry = RETRY_INTERVAL;
            let was_replayed = self.commands.is_replayed();
            if was_replayed && let Err(error) = self.complete_command_topic().await {
                tracing::warn!("cannot write to the SQL command topic: {error}");
            }
            let mut snapshots = self.commands.subscribe();
            let changed = async {
                while self.commands.is_replayed() == was_replayed {
                    _ = snapshots.changed().await;
                }
            };
            _ = tokio::time::timeout(POLL_INTERVAL, changed).await;
        }
    }

    /// Tells the other servers of a tenant that they can trust this one's address, and brings old commands up to date.
    async fn complete_command_topic(&self) -> Result<()> {
        if let Some(address) = self.peers.own().filter(|_| self.tenant.is_some()) {
            self.commands.announce(&address_text(address)).await?;
        }
        self.commands.migrate().await;
        Box::pin(self.record_origins()).await
    }

    /// Starts and stops persistent queries to match the catalog.
    pub(crate) fn reconcile(self: &Arc<Self>) {
        if self.check_running().is_ok() {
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

    /// Names a persistent query in the memory pool.
    pub(crate) fn job_id(&self, query_id: &str) -> JobId {
        JobId::new(Service::Sql, self.tenant.as_deref(), query_id)
    }

    pub(crate) fn check_running(&self) -> Result<()> {
        let reason = self.stopping.borrow().clone();
        reason.map_or(Ok(()), |reason| Err(ApiError::new(Code::ShuttingDown, reason)))
    }

    /// Returns the user with these credentials, or the server's own if nobody logs in.
    pub(crate) async fn log_in(&self, credentials: Option<Authorization>) -> Result<Arc<User>> {
        let Some(users) = &self.users else { return Ok(Arc::clone(&self.own)) };
        let unauthorized = || ApiError::new(Code::Unauthorized, "Unauthorized");
        let found = users.log_in(&credentials.ok_or_else(unauthorized)?).await;
        found.map(|(_, user)| user).map_err(|error| match error {
            LoginError::Refused => unauthorized(),
            error @ (LoginError::Tenant(_) | LoginError::Address(_)) => {
                ApiError::new(Code::Forbidden, error)
            }
            error => ApiError::new(Code::NotReady, error),
        })
    }

    /// Returns when a user's session has to end.
    pub(crate) async fn session_ended(&self, user: &User) -> ApiError {
        let mut stopping = self.stopping.subscribe();
        let stopped = async { stopping.wait_for(Option::is_some).await.ok()?.clone() };
        tokio::select! {
            biased;
            error = self.revoked(user) => error,
            Some(reason) = stopped => ApiError::new(Code::ShuttingDown, reason),
        }
    }

    /// Returns when the brokers no longer accept a user's password.
    async fn revoked(&self, user: &User) -> ApiError {
        match (&self.users, &user.credentials) {
            (Some(users), Some(it)) => users.revoked(&it.authorization).await,
            _ => std::future::pending().await,
        }
        let secret = if user.authorization().and_then(Authorization::token).is_some() {
            "token"
        } else {
            "password"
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
                format!("{SQL_PREFIX}{}{}", self.config.service_id, self.cluster_id().await?);
            let mut directories = self.state_dirs.iter().map(|directory| directory.join(&name));
            let directory = directories.find(|it| self.env.files().create_dir_all(it).is_ok());
            let directory = directory.ok_or_else(|| {
                ApiError::server("Cannot create a directory for state: set ksql.streams.state.dir")
            })?;
            let env = if self.env.is_sim() {
                self.env.clone()
            } else {
                self.env.thread_pool("sql-query", self.config.threads).map_err(ApiError::server)?
            };
            let cluster = Cluster::new(&env, self.own.cluster.config().clone());
            let state = LocalState::on_disk(&env, &directory);
            let spill = Arc::new(SpillDirectory {
                env: env.clone(),
                path: directory,
                bytes_max: self.config.spill_bytes_max,
                usage: Arc::clone(&self.counters.spill),
            });
            Ok(Workers { state, spill, cluster, env })
        };
        self.workers.get_or_try_init(start).await
    }
}

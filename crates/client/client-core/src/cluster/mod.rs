//! The client's view of a cluster: its brokers, the connections to them, and the coordinators.

mod config;
mod lookups;
mod multiplexer;
mod own_broker;
mod servers;
mod watchdog;

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use env::Env;
use sorting::SharedSort as _;
use wire::extension::tag::{PRINCIPAL, TENANT};
use wire::messages::metadata_response::MetadataResponsePartition;
use wire::messages::{
    ApiVersionsRequest, DescribeClusterRequest, DescribeClusterResponse, MetadataResponse,
};
use wire::{ApiKey, ApiRequest, Bytes, ErrorCode, Str};

use config::NODE_SUFFIX;
pub use config::{ClientConfig, node_of_classic_member, node_of_member};
use lookups::CoordinatorKey;
pub(crate) use multiplexer::Carrier;
use multiplexer::Multiplexer;
pub use own_broker::OwnBroker;
use servers::{Address, Ask, Pool, Servers, Via};
use watchdog::Watchdog;
pub(crate) use watchdog::{Role, Watch};

use crate::CallFuture;
use crate::api_kind::is_lookup;
use crate::connection::{Connection, Dialing, Outgoing, decode};
use crate::consumer::TopicPartition;
use crate::error::{Error, check};
use crate::lag::LagMeter;
use crate::retry_log::RetryLog;

/// The endpoint type of controllers in DescribeCluster.
const CONTROLLERS: i8 = 2;
/// The backoff before a retry.
pub(crate) const RETRY_BACKOFF: Duration = Duration::from_millis(50);
/// A server that has responded within this time is taken to be alive. No failover is as fast.
const RECENT: Duration = Duration::from_millis(500);

/// Encodes a request for a connection, and returns it with its version.
type Encoder<'a> = dyn Fn(&Connection) -> Result<(Outgoing, i16), Error> + Sync + 'a;

/// A cluster. Clones share its connections.
#[derive(Debug, Clone)]
pub struct Cluster(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    env: Env,
    config: ClientConfig,
    servers: Arc<Servers>,
    watchdog: Arc<Watchdog>,
    connections: Pool,
    multiplexer: Multiplexer,
    sender: OnceLock<Sender>,
    lag_meter: LagMeter,
}

/// This client's identity, as the brokers report it. Apache Kafka reports neither field.
#[derive(Debug, Default)]
struct Sender {
    tenant: Option<Str>,
    principal: Option<Str>,
}

impl Cluster {
    /// Creates the client. It connects with the first request.
    pub fn new(env: &Env, config: ClientConfig) -> Self {
        Self::with_silence_max(env, config, None)
    }

    /// See [`Dialing::silence_max`].
    pub(crate) fn with_silence_max(
        env: &Env,
        config: ClientConfig,
        silence_max: Option<std::time::Duration>,
    ) -> Self {
        let dialing = Dialing {
            env: env.clone(),
            thread: None,
            security: config.security.clone(),
            client_id: Str::copy_from(&config.client_id),
            timeout: config.request_timeout,
            silence_max,
        };
        let servers = Arc::new(Servers::new(dialing, &config));
        Self(Arc::new(Inner {
            env: env.clone(),
            config,
            watchdog: Arc::new(Watchdog::new(Arc::clone(&servers))),
            servers,
            connections: Pool::default(),
            multiplexer: Multiplexer::default(),
            sender: OnceLock::new(),
            lag_meter: LagMeter::default(),
        }))
    }

    /// Counts the connections that this client and its [separate](Self::separate) ones open from now
    /// on. Only the first call has an effect.
    #[must_use]
    pub fn counted(self, traffic: &Arc<crate::Traffic>) -> Self {
        _ = self.0.servers.traffic.set(Arc::clone(traffic));
        self
    }

    /// Returns a client with the same settings and its own connections. A connection delivers
    /// responses in order, so requests that must not wait for each other need separate clients.
    /// They share what they know of the brokers.
    #[must_use]
    pub fn separate(&self) -> Self {
        Self(Arc::new(Inner {
            env: self.0.env.clone(),
            config: self.0.config.clone(),
            servers: Arc::clone(&self.0.servers),
            watchdog: Arc::clone(&self.0.watchdog),
            connections: self.0.connections.separate(),
            multiplexer: Multiplexer::default(),
            sender: OnceLock::new(),
            lag_meter: LagMeter::default(),
        }))
    }

    /// Returns the client of a group member that names its [node](ClientConfig::node_id), if any.
    pub(crate) fn naming_node(&self) -> Option<Self> {
        let config = self.config();
        let client_id = format!("{}{NODE_SUFFIX}{}", config.client_id, config.node_id?);
        let named =
            Self::new(self.env(), ClientConfig { client_id, node_id: None, ..config.clone() });
        Some(match self.0.servers.traffic.get() {
            Some(traffic) => named.counted(traffic),
            None => named,
        })
    }

    /// Returns a new member id for a share group, which allows 36 characters.
    pub(crate) fn share_member_id(&self) -> Str {
        let id = wire::Uuid(self.env().random().uuid()).to_string();
        match self.config().node_id {
            Some(node) => Str::from(format!("{id:.20}{NODE_SUFFIX}{node}")),
            None => Str::from(id),
        }
    }

    /// Returns whether the cluster is known to have more than one broker.
    pub(crate) fn has_several_brokers(&self) -> bool {
        self.0.servers.broker_count().is_some_and(|count| count > 1)
    }

    /// The meter whose cache all users of this client share.
    pub fn lag_meter(&self) -> &LagMeter {
        &self.0.lag_meter
    }

    pub fn env(&self) -> &Env {
        &self.0.env
    }

    pub fn config(&self) -> &ClientConfig {
        &self.0.config
    }

    /// The tenant of the user that this client authenticates as. The brokers are queried once.
    ///
    /// # Errors
    /// No broker responds.
    pub fn tenant(&self) -> CallFuture<'_, Option<Str>> {
        Box::pin(async move {
            if let Some(sender) = self.0.sender.get() {
                return Ok(sender.tenant.clone());
            }
            let sender = match self.describe_own_cluster(false).await {
                Ok(response) => {
                    let text = |wanted| {
                        let mut tags = response.unknown_tagged_fields.as_slice().iter();
                        let name = tags.find(|(tag, _)| *tag == wanted);
                        name.map(|(_, name)| Str::copy_from(&String::from_utf8_lossy(name)))
                    };
                    Sender { tenant: text(TENANT), principal: text(PRINCIPAL) }
                }
                Err(Error::Unsupported(_)) => Sender::default(),
                Err(error) => return Err(error),
            };
            Ok(self.0.sender.get_or_init(|| sender).tenant.clone())
        })
    }

    /// What [`Cluster::tenant`] has returned; `None` also before that.
    pub fn known_tenant(&self) -> Option<&Str> {
        self.0.sender.get()?.tenant.as_ref()
    }

    /// The name of the user's principal, once [`Cluster::tenant`] has returned. It can differ from
    /// the name that the user authenticates with: LDAP determines its spelling, and a tenant adds
    /// its prefix.
    pub(crate) fn known_principal(&self) -> Option<&Str> {
        self.0.sender.get()?.principal.as_ref()
    }

    /// The name of the user inside the [known tenant](Cluster::known_tenant).
    pub fn known_tenant_user(&self) -> Option<&str> {
        self.known_principal()?.strip_prefix(&**self.known_tenant()?)?.strip_prefix('/')
    }

    /// The "authorized operations" on the cluster that the user sees: for the user of a tenant, on
    /// that tenant. They grant nothing that is shared with other tenants.
    ///
    /// # Errors
    /// No broker responds.
    pub fn own_cluster_operations(&self) -> CallFuture<'_, i32> {
        Box::pin(async { Ok(self.describe_own_cluster(true).await?.cluster_authorized_operations) })
    }

    async fn describe_own_cluster(
        &self,
        with_operations: bool,
    ) -> Result<DescribeClusterResponse, Error> {
        let mut request = DescribeClusterRequest {
            include_cluster_authorized_operations: with_operations,
            ..DescribeClusterRequest::default()
        };
        request.unknown_tagged_fields.push(TENANT, Bytes::new());
        request.unknown_tagged_fields.push(PRINCIPAL, Bytes::new());
        let response = self.call(&request).await?;
        check(response.error_code, response.error_message.as_deref())?;
        Ok(response)
    }

    /// Connects to any server that has just responded, so that a request that must not be repeated
    /// is not sent to a host that is known to hang.
    ///
    /// # Errors
    /// [`Error::NoBootstrapServer`].
    pub fn any(&self) -> CallFuture<'_, Connection> {
        Box::pin(async move {
            let Inner { env, servers, watchdog, connections, .. } = &*self.0;
            let in_order = servers.in_order(connections);
            let has_choice = in_order.len() > 1 || servers.broker_count().is_none();
            let confirm = |connection: Connection| -> CallFuture<'_, Connection> {
                Box::pin(async move {
                    if has_choice && env.now() > connection.last_response() + RECENT {
                        self.ping(&connection).await?;
                    }
                    Ok(connection)
                })
            };
            let (server, connection) =
                servers.ask((in_order, Via::Pool(connections)), &confirm).await?;
            connections.prefer(&server);
            Ok(match servers.broker_at(&server) {
                Some(broker) => connection.watched(watchdog.watch(broker, server, Role::Broker)),
                None => connection,
            })
        })
    }

    async fn ping(&self, connection: &Connection) -> Result<(), Error> {
        if connection.version(ApiKey::Metadata, i16::MAX).is_ok() {
            self.0.servers.set_brokers(&lookups::metadata(connection, Some(&[]), false).await?);
            return Ok(());
        }
        let timeout = self.0.config.request_timeout;
        connection.call_version(&ApiVersionsRequest::default(), 0, timeout).await.map(drop)
    }

    /// Sends a lookup to one server, and to others as well while there is no response.
    async fn hedged<'a, T: Send>(&'a self, ask: &Ask<'a, T>) -> Result<T, Error> {
        let Inner { servers, connections, .. } = &*self.0;
        let in_order = (servers.in_order(connections), Via::PoolIfFree(connections));
        let (server, response) = servers.ask(in_order, ask).await?;
        connections.prefer(&server);
        Ok(response)
    }

    /// Requests the brokers unless they are known: the bootstrap server may be the next to fail.
    async fn discover_brokers(&self) -> Result<(), Error> {
        if self.0.config.controllers || self.0.servers.broker_count().is_some() {
            return Ok(());
        }
        match self.metadata(Some(&[])).await {
            Ok(_) | Err(Error::Unsupported(_)) => Ok(()),
            Err(error) => Err(error),
        }
    }

    /// Connects to a server that accepts changes of the cluster: any broker, or the active
    /// controller.
    ///
    /// # Errors
    /// No such server can be reached.
    pub fn control(&self) -> CallFuture<'_, Connection> {
        Box::pin(async move {
            if !self.0.config.controllers {
                return self.any().await;
            }
            let request = DescribeClusterRequest {
                endpoint_type: CONTROLLERS,
                ..DescribeClusterRequest::default()
            };
            let response = self.call_hedged(&request).await?;
            check(response.error_code, response.error_message.as_deref())?;
            let active =
                response.brokers.iter().find(|node| node.broker_id == response.controller_id);
            let active =
                active.ok_or_else(|| Error::refused(ErrorCode::LeaderNotAvailable.code(), None))?;
            let port = u16::try_from(active.port)
                .map_err(|_| Error::refused(ErrorCode::LeaderNotAvailable.code(), None))?;
            self.to(&active.host, port).await
        })
    }

    /// Sends a request to the server that accepts changes of the cluster. Retries after temporary
    /// errors.
    ///
    /// # Errors
    /// The same as [`Connection::call`].
    pub async fn call_control<R: ApiRequest + Sync>(
        &self,
        request: &R,
    ) -> Result<R::Response, Error> {
        self.retrying(|| self.call_control_once(request)).await
    }

    pub(crate) async fn call_control_once<R: ApiRequest + Sync>(
        &self,
        request: &R,
    ) -> Result<R::Response, Error> {
        if self.0.config.controllers {
            self.control().await?.call(request).await
        } else {
            self.call(request).await
        }
    }

    /// Connects to a broker. A request on the connection is [abandoned](Error::Abandoned) if the
    /// cluster fences the broker before it responds.
    ///
    /// # Errors
    /// The broker is unknown or cannot be reached.
    pub fn broker(&self, id: i32) -> CallFuture<'_, Connection> {
        self.broker_as(id, Role::Broker)
    }

    /// Connects to the leader of partitions. A request is also abandoned if they all get other
    /// leaders.
    ///
    /// # Errors
    /// The same as [`broker`](Self::broker).
    pub fn leader(&self, id: i32, partitions: Vec<TopicPartition>) -> CallFuture<'_, Connection> {
        self.broker_as(id, Role::Leader(partitions))
    }

    pub(crate) fn broker_as(&self, id: i32, role: Role) -> CallFuture<'_, Connection> {
        Box::pin(async move { self.advertised(id, self.address(id).await?, role).await })
    }

    /// Opens a dedicated connection to a broker.
    pub(crate) async fn dial_broker(&self, id: i32, role: Role) -> Result<Connection, Error> {
        let (host, port) = self.address(id).await?;
        let watch = self.0.watchdog.watch(id, (host.clone(), port), role);
        watch.connect(self.0.servers.open(&host, port)).await
    }

    async fn address(&self, broker: i32) -> Result<Address, Error> {
        if let Some(address) = self.0.servers.address_of(broker) {
            return Ok(address);
        }
        self.metadata(Some(&[])).await?;
        let address = self.0.servers.address_of(broker);
        address.ok_or_else(|| Error::refused(ErrorCode::BrokerNotAvailable.code(), None))
    }

    /// Connects to the address that a broker advertises.
    async fn advertised(&self, id: i32, server: Address, role: Role) -> Result<Connection, Error> {
        let Inner { servers, watchdog, connections, .. } = &*self.0;
        if let Some(connection) = connections.get(&server) {
            return Ok(connection.watched(watchdog.watch(id, server, role)));
        }
        let watch = watchdog.watch(id, server.clone(), role);
        Box::pin(watch.connect(connections.connect(servers, &server))).await
    }

    /// Connects to a server by its address, or returns the open connection.
    ///
    /// # Errors
    /// The server cannot be reached.
    pub fn to<'a>(&'a self, host: &'a str, port: u16) -> CallFuture<'a, Connection> {
        Box::pin(async move {
            self.0.connections.connect(&self.0.servers, &(host.to_owned(), port)).await
        })
    }

    /// Sends a request to any server. One that only reads is also sent to others while there is no
    /// response.
    ///
    /// # Errors
    /// The same as [`Connection::call`].
    pub async fn call<R: ApiRequest + Sync>(&self, request: &R) -> Result<R::Response, Error> {
        if is_lookup(R::API) {
            return self.call_hedged(request).await;
        }
        self.any().await?.call(request).await
    }

    /// Sends a request that several servers may execute without harm.
    pub(crate) async fn call_hedged<R: ApiRequest + Sync>(
        &self,
        request: &R,
    ) -> Result<R::Response, Error> {
        let encode = |connection: &Connection| {
            let version = connection.version(R::API, i16::MAX)?;
            Ok((connection.encode(R::API, request, version)?, version))
        };
        let (body, version) = self.hedged_round_trip(&encode).await?;
        decode(R::API, version, body)
    }

    fn hedged_round_trip<'a>(&'a self, encode: &'a Encoder<'a>) -> CallFuture<'a, (Bytes, i16)> {
        let ask = move |connection: Connection| -> CallFuture<'a, _> {
            Box::pin(async move {
                let (request, version) = encode(&connection)?;
                Ok((connection.round_trip(request, self.0.config.request_timeout).await?, version))
            })
        };
        Box::pin(async move {
            self.discover_brokers().await?;
            self.hedged(&ask).await
        })
    }

    /// Returns the brokers and these topics; all topics for `None`. The request does not create
    /// topics.
    ///
    /// # Errors
    /// The same as [`Connection::call`].
    pub async fn metadata(&self, topics: Option<&[Str]>) -> Result<MetadataResponse, Error> {
        self.metadata_creating(topics, false).await
    }

    /// Does the same as [`metadata`](Self::metadata), but the broker may create missing topics.
    ///
    /// # Errors
    /// The same as [`Connection::call`].
    pub fn metadata_creating<'a>(
        &'a self,
        topics: Option<&'a [Str]>,
        may_create: bool,
    ) -> CallFuture<'a, MetadataResponse> {
        let ask = move |connection| -> CallFuture<'a, _> {
            Box::pin(async move { lookups::metadata(&connection, topics, may_create).await })
        };
        Box::pin(async move {
            let response = self.hedged(&ask).await?;
            self.0.servers.set_brokers(&response);
            Ok(response)
        })
    }

    pub(crate) async fn metadata_at(
        &self,
        broker: i32,
        topics: Option<&[Str]>,
    ) -> Result<MetadataResponse, Error> {
        let response = lookups::metadata(&self.broker(broker).await?, topics, false).await?;
        self.0.servers.set_brokers(&response);
        Ok(response)
    }

    /// Returns the partitions of a topic, ordered by index.
    ///
    /// # Errors
    /// The topic is unknown or cannot be described.
    pub fn partitions<'a>(
        &'a self,
        topic: &'a Str,
        may_create: bool,
    ) -> CallFuture<'a, Vec<MetadataResponsePartition>> {
        Box::pin(async move {
            let response = self
                .retrying(|| async {
                    let asked = std::slice::from_ref(topic);
                    let response = self.metadata_creating(Some(asked), may_create).await?;
                    let found = response.topics.into_iter().next();
                    let found = found.ok_or_else(|| {
                        Error::refused(ErrorCode::UnknownTopicOrPartition.code(), None)
                    })?;
                    check(found.error_code, None)?;
                    Ok(found)
                })
                .await?;
            let mut partitions = response.partitions;
            partitions.shared_sort_by_key(|partition| partition.partition_index);
            Ok(partitions)
        })
    }

    /// Connects to the coordinator of a group.
    ///
    /// # Errors
    /// None is found in time.
    pub async fn coordinator(&self, group_id: &str) -> Result<Connection, Error> {
        Ok(self.coordinator_node(group_id).await?.0)
    }

    /// Does the same as [`coordinator`](Self::coordinator), and also returns the broker's id.
    ///
    /// # Errors
    /// The same as [`coordinator`](Self::coordinator).
    pub fn coordinator_node<'a>(&'a self, group_id: &'a str) -> CallFuture<'a, (Connection, i32)> {
        let key = CoordinatorKey::Group(Str::copy_from(group_id));
        Box::pin(async move { self.retrying(|| self.find_coordinator(&key)).await })
    }

    /// Connects to the coordinator of a transactional id.
    ///
    /// # Errors
    /// None is found in time.
    pub async fn transaction_coordinator(&self, id: &str) -> Result<Connection, Error> {
        Ok(self.transaction_coordinator_node(id).await?.0)
    }

    /// Does the same as [`transaction_coordinator`](Self::transaction_coordinator), and also
    /// returns the broker's id.
    ///
    /// # Errors
    /// None is found in time.
    pub fn transaction_coordinator_node<'a>(
        &'a self,
        id: &'a str,
    ) -> CallFuture<'a, (Connection, i32)> {
        let key = CoordinatorKey::Transaction(Str::copy_from(id));
        Box::pin(async move { self.retrying(|| self.find_coordinator(&key)).await })
    }

    fn find_coordinator<'a>(
        &'a self,
        key: &'a CoordinatorKey,
    ) -> CallFuture<'a, (Connection, i32)> {
        let ask = move |connection| -> CallFuture<'a, _> {
            Box::pin(async move { lookups::coordinator(&connection, key).await })
        };
        Box::pin(async move {
            self.discover_brokers().await?;
            let (broker, address) = self.hedged(&ask).await??;
            self.0.servers.add_broker(broker, address.clone());
            Ok((self.advertised(broker, address, Role::Coordinator(key.clone())).await?, broker))
        })
    }

    /// Repeats a call after temporary errors, within `default.api.timeout.ms`. An abandoned change
    /// that may have taken effect is not repeated.
    ///
    /// # Errors
    /// The first permanent error, or the last temporary one.
    pub async fn retrying<T, F, C>(&self, call: C) -> Result<T, Error>
    where
        C: Fn() -> F,
        F: Future<Output = Result<T, Error>>,
    {
        let deadline = self.0.env.now() + self.0.config.api_timeout;
        let mut log = RetryLog::default();
        loop {
            match call().await {
                Err(error) if error.is_in_doubt() => return Err(error),
                Err(error) if error.is_retriable() && self.0.env.now() < deadline => {
                    log.failed(self.0.env.now(), format_args!("{error}"));
                    self.0.env.sleep(RETRY_BACKOFF).await;
                }
                result => return result,
            }
        }
    }
}

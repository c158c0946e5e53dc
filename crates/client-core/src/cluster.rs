//! The client's view of a cluster: its brokers, the connections to them, and the coordinators.

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use env::Env;
use tokio::sync::Mutex;
use wire::extension::{PRINCIPAL_TAG, TENANT_TAG};
use wire::messages::{
    DescribeClusterRequest, DescribeClusterResponse, FindCoordinatorRequest, MetadataRequest,
    MetadataResponse, metadata_request::MetadataRequestTopic,
    metadata_response::MetadataResponsePartition,
};
use wire::{ApiKey, ApiRequest, Bytes, ErrorCode, Str};

use crate::CallFuture;
use crate::connection::{Connection, Dialing};
use crate::error::{Error, check};
use crate::security::Security;

/// The key type of groups in FindCoordinator.
const GROUP: i8 = 0;
/// The key type of transactional ids in FindCoordinator.
const TRANSACTION: i8 = 1;
/// The endpoint type of controllers in DescribeCluster.
const CONTROLLERS: i8 = 2;
/// The pause before a retry.
const RETRY_BACKOFF: Duration = Duration::from_millis(50);

/// The settings of the connection to a cluster.
#[derive(Debug, Clone)]
pub struct ClientConfig {
    /// The first servers to contact, as host and port.
    pub bootstrap_servers: Vec<(String, u16)>,
    /// `client.id`.
    pub client_id: String,
    /// `request.timeout.ms`: the time limit for one response.
    pub request_timeout: Duration,
    /// `default.api.timeout.ms`: the time limit for a call with all its retries.
    pub api_timeout: Duration,
    /// True if the bootstrap servers are controllers (`bootstrap.controllers`).
    pub controllers: bool,
    /// How the connections are made.
    pub security: Security,
}

impl ClientConfig {
    /// Creates settings with the timeouts of the Java client.
    ///
    /// # Errors
    /// [`Error::Address`] for a server that is not host:port.
    pub fn new(bootstrap_servers: &str, client_id: &str) -> Result<Self, Error> {
        let servers = bootstrap_servers.split(',').map(str::trim).filter(|s| !s.is_empty());
        let servers = servers.map(parse_address).collect::<Result<Vec<_>, _>>()?;
        if servers.is_empty() {
            return Err(Error::Address(bootstrap_servers.to_owned()));
        }
        Ok(Self {
            bootstrap_servers: servers,
            client_id: client_id.to_owned(),
            request_timeout: Duration::from_secs(30),
            api_timeout: Duration::from_secs(60),
            controllers: false,
            security: Security::default(),
        })
    }

    /// The same client acting as a user of a tenant, by its stored name such as `acme/ann`. The
    /// client's own user needs the ClusterAction permission.
    #[must_use]
    pub fn impersonating(&self, user: &str) -> Self {
        Self { security: self.security.clone().impersonating(Some(user)), ..self.clone() }
    }
}

fn parse_address(text: &str) -> Result<(String, u16), Error> {
    let invalid = || Error::Address(text.to_owned());
    // Users copy addresses with a protocol from `advertised.listeners`.
    let address = text.split_once("://").map_or(text, |(_, address)| address);
    let (host, port) = address.rsplit_once(':').ok_or_else(invalid)?;
    let host = host.trim_start_matches('[').trim_end_matches(']');
    let port = port.parse().map_err(|_| invalid())?;
    if host.is_empty() { Err(invalid()) } else { Ok((host.to_owned(), port)) }
}

/// A cluster. Clones share its connections.
#[derive(Debug, Clone)]
pub struct Cluster(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    env: Env,
    config: ClientConfig,
    client_id: Str,
    state: Mutex<State>,
    sender: OnceLock<Sender>,
}

/// Who the brokers take this client for. Apache Kafka's say neither.
#[derive(Debug, Default)]
struct Sender {
    tenant: Option<Str>,
    principal: Option<Str>,
}

#[derive(Debug, Default)]
struct State {
    connections: BTreeMap<(String, u16), Connection>,
    brokers: BTreeMap<i32, (String, u16)>,
    /// How often a connection to any server was looked for. Each time another one comes first: the
    /// last one may have closed its connection because it is cut off from the cluster.
    searches: usize,
}

impl Cluster {
    /// Creates the client. It connects with the first request.
    pub fn new(env: &Env, config: ClientConfig) -> Self {
        let client_id = Str::copy_from(&config.client_id);
        let state = Mutex::default();
        Self(Arc::new(Inner {
            env: env.clone(),
            config,
            client_id,
            state,
            sender: OnceLock::new(),
        }))
    }

    /// Returns a client with the same settings and its own connections. A connection answers in
    /// order, so requests that must not wait for each other need separate clients.
    #[must_use]
    pub fn separate(&self) -> Self {
        Self::new(&self.0.env, self.0.config.clone())
    }

    pub fn env(&self) -> &Env {
        &self.0.env
    }

    pub fn config(&self) -> &ClientConfig {
        &self.0.config
    }

    /// The tenant of the user that this client logs in as. The brokers are asked once.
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
                    Sender { tenant: text(TENANT_TAG), principal: text(PRINCIPAL_TAG) }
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
    /// the name that the user logs in with: LDAP spells it, and a tenant adds its prefix.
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
        request.unknown_tagged_fields.push(TENANT_TAG, Bytes::new());
        request.unknown_tagged_fields.push(PRINCIPAL_TAG, Bytes::new());
        let response = self.call(&request).await?;
        check(response.error_code, response.error_message.as_deref())?;
        Ok(response)
    }

    /// Connects to any server.
    ///
    /// # Errors
    /// [`Error::NoBootstrapServer`].
    pub fn any(&self) -> CallFuture<'_, Connection> {
        Box::pin(async move {
            let (known, search) = {
                let mut state = self.0.state.lock().await;
                if let Some(open) = state.connections.values().find(|open| open.is_open()) {
                    return Ok(open.clone());
                }
                state.searches += 1;
                (state.brokers.values().cloned().collect::<Vec<_>>(), state.searches - 1)
            };
            let mut servers: Vec<_> =
                self.0.config.bootstrap_servers.iter().chain(&known).collect();
            let count = servers.len().max(1);
            servers.rotate_left(search % count);
            let mut reasons = Vec::new();
            for (host, port) in servers {
                match self.to(host, *port).await {
                    Ok(connection) => return Ok(connection),
                    Err(error) if error.is_denial() => return Err(error),
                    Err(error) => reasons.push(error),
                }
            }
            Err(Error::NoBootstrapServer(reasons))
        })
    }

    /// Connects to a server that accepts changes of the cluster: any broker, or the active
    /// controller.
    ///
    /// # Errors
    /// No such server can be reached.
    pub fn control(&self) -> CallFuture<'_, Connection> {
        Box::pin(async move {
            let any = self.any().await?;
            if !self.0.config.controllers {
                return Ok(any);
            }
            let request = DescribeClusterRequest {
                endpoint_type: CONTROLLERS,
                ..DescribeClusterRequest::default()
            };
            let response = any.call(&request).await?;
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
    pub async fn call_control<R: ApiRequest>(&self, request: &R) -> Result<R::Response, Error> {
        self.retrying(|| async { self.control().await?.call(request).await }).await
    }

    /// Connects to a broker.
    ///
    /// # Errors
    /// The broker is unknown or cannot be reached.
    pub fn broker(&self, id: i32) -> CallFuture<'_, Connection> {
        Box::pin(async move {
            let (host, port) = self.address(id).await?;
            self.advertised(id, &host, port).await
        })
    }

    /// Opens a connection to a broker that nobody else uses.
    pub(crate) async fn dial_broker(&self, broker: i32) -> Result<Connection, Error> {
        let (host, port) = self.address(broker).await?;
        let opened = self.dialing().open(&host, port).await;
        opened.map_err(|source| Error::Advertised { broker, source: Box::new(source) })
    }

    async fn address(&self, broker: i32) -> Result<(String, u16), Error> {
        if !self.0.state.lock().await.brokers.contains_key(&broker) {
            self.metadata(Some(&[])).await?;
        }
        let address = self.0.state.lock().await.brokers.get(&broker).cloned();
        address.ok_or_else(|| Error::refused(ErrorCode::BrokerNotAvailable.code(), None))
    }

    fn dialing(&self) -> Dialing {
        let Inner { env, config, client_id, .. } = &*self.0;
        Dialing {
            env: env.clone(),
            thread: None,
            security: config.security.clone(),
            client_id: client_id.clone(),
            timeout: config.request_timeout,
            silence_max: None,
        }
    }

    /// Connects to the address that a broker advertises.
    async fn advertised(&self, broker: i32, host: &str, port: u16) -> Result<Connection, Error> {
        let opened = self.to(host, port).await;
        opened.map_err(|source| Error::Advertised { broker, source: Box::new(source) })
    }

    /// Connects to a server by its address, or returns the open connection.
    ///
    /// # Errors
    /// The server cannot be reached.
    pub fn to<'a>(&'a self, host: &'a str, port: u16) -> CallFuture<'a, Connection> {
        Box::pin(async move {
            let key = (host.to_owned(), port);
            let found = self.0.state.lock().await.connections.get(&key).cloned();
            if let Some(connection) = found.filter(Connection::is_open) {
                return Ok(connection);
            }
            let opened = self.dialing().open(host, port).await?;
            let connections = &mut self.0.state.lock().await.connections;
            // Another task may have connected first. All tasks must use the same connection, because
            // requests on two connections can change their order.
            if let Some(first) = connections.get(&key).filter(|first| first.is_open()) {
                return Ok(first.clone());
            }
            connections.insert(key, opened.clone());
            Ok(opened)
        })
    }

    /// Sends a request to any server.
    ///
    /// # Errors
    /// The same as [`Connection::call`].
    pub async fn call<R: ApiRequest>(&self, request: &R) -> Result<R::Response, Error> {
        self.any().await?.call(request).await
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
        Box::pin(async move {
            let connection = self.any().await?;
            let version = connection.version(ApiKey::Metadata, i16::MAX)?;
            let named = |name: &Str| MetadataRequestTopic {
                name: Some(name.clone()),
                ..MetadataRequestTopic::default()
            };
            let request = MetadataRequest {
                topics: topics.map(|topics| topics.iter().map(named).collect()),
                allow_auto_topic_creation: may_create || version < 4,
                ..MetadataRequest::default()
            };
            let response = connection.call(&request).await?;
            let brokers = response.brokers.iter().filter_map(|broker| {
                let port = u16::try_from(broker.port).ok()?;
                Some((broker.node_id, (broker.host.to_string(), port)))
            });
            self.0.state.lock().await.brokers = brokers.collect();
            Ok(response)
        })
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
            partitions.sort_by_key(|partition| partition.partition_index);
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
        Box::pin(async move { self.retrying(|| self.find_coordinator(GROUP, group_id)).await })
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
        Box::pin(async move { self.retrying(|| self.find_coordinator(TRANSACTION, id)).await })
    }

    async fn find_coordinator(&self, kind: i8, key: &str) -> Result<(Connection, i32), Error> {
        let request = FindCoordinatorRequest {
            key: Str::copy_from(key),
            key_type: kind,
            coordinator_keys: vec![Str::copy_from(key)],
            ..FindCoordinatorRequest::default()
        };
        let connection = self.any().await?;
        let version = connection.version(ApiKey::FindCoordinator, i16::MAX)?;
        let request = if version >= 4 {
            FindCoordinatorRequest { key: Str::new(), ..request }
        } else {
            FindCoordinatorRequest { coordinator_keys: Vec::new(), ..request }
        };
        let response = connection.call(&request).await?;
        let (node, host, port) = match response.coordinators.into_iter().next() {
            Some(found) => {
                check(found.error_code, found.error_message.as_deref())?;
                (found.node_id, found.host, found.port)
            }
            None => {
                check(response.error_code, response.error_message.as_deref())?;
                (response.node_id, response.host, response.port)
            }
        };
        let port = u16::try_from(port)
            .map_err(|_| Error::refused(ErrorCode::CoordinatorNotAvailable.code(), None))?;
        self.0.state.lock().await.brokers.insert(node, (host.to_string(), port));
        Ok((self.advertised(node, &host, port).await?, node))
    }

    /// Repeats a call after temporary errors, within `default.api.timeout.ms`.
    ///
    /// # Errors
    /// The first permanent error, or the last temporary one.
    pub async fn retrying<T, F, C>(&self, call: C) -> Result<T, Error>
    where
        C: Fn() -> F,
        F: Future<Output = Result<T, Error>>,
    {
        let deadline = self.0.env.now() + self.0.config.api_timeout;
        loop {
            match call().await {
                Err(error) if error.is_retriable() && self.0.env.now() < deadline => {
                    tracing::debug!("retrying: {error}");
                    self.0.env.sleep(RETRY_BACKOFF).await;
                }
                result => return result,
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_are_read_as_people_write_them() {
        let read = |text| ClientConfig::new(text, "c").map(|config| config.bootstrap_servers);
        let [localhost, other] = [("localhost", 9092), ("::1", 1)].map(|(h, p)| (h.to_owned(), p));
        let alone = std::slice::from_ref(&localhost);
        assert_eq!(read("localhost:9092").unwrap(), alone);
        assert_eq!(read("PLAINTEXT://localhost:9092").unwrap(), alone);
        assert_eq!(read("localhost:9092, [::1]:1").unwrap(), [localhost, other]);
        for bad in ["", "localhost", "localhost:", ":9092", "localhost:x", "localhost:99999"] {
            assert!(matches!(read(bad), Err(Error::Address(_))), "{bad}");
        }
    }
}

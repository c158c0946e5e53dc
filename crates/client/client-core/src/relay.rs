//! Gives the brokers the address of a service's client, so that ACLs for hosts apply to it.
//!
//! The service authenticates as its node and names the address. Then the user authenticates on the
//! same connection.

use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;
use std::{fmt, io};

use wire::Str;
use wire::extension::Extension as _;
use wire::extensions::Relay;
use wire::messages::metadata_response::MetadataResponseBroker;

use crate::connection::Connection;
use crate::{BoxFuture, ClientConfig, Cluster, Error, Security, impersonation};

/// The node that hosts a service.
pub trait RelayingNode: fmt::Debug + Send + Sync {
    /// Returns the [voucher](web::VOUCHER) for a client of this node.
    fn vouch(&self, client: IpAddr) -> String;

    /// Returns the address in a voucher of any node of the cluster.
    fn verify(&self, voucher: &str) -> Option<IpAddr>;

    /// The host and port of a broker at the users' listener.
    fn endpoint(&self, broker: i32) -> Option<(Str, u16)>;

    /// Returns `None` if users have to connect directly, and so with the node's address.
    fn route(&self) -> BoxFuture<'_, Option<RelayRoute>>;

    /// Whether a DENY for the client's address may apply to a user, given by its stored name.
    fn denies_address(&self, user: &str, client: IpAddr) -> bool;
}

#[derive(Clone, Debug)]
pub struct RelayRoute {
    /// The node's own client.
    pub node: ClientConfig,
    /// The listener whose settings authenticate the users.
    pub listener: Str,
}

/// What precedes the user's authentication on each connection.
#[derive(Debug)]
pub(crate) struct Relayed {
    /// The node's security settings.
    pub(crate) login: Security,
    pub(crate) request: Relay,
    node: Arc<dyn RelayingNode>,
    /// The bootstrap servers at the users' listener.
    servers: Vec<(String, u16)>,
}

impl ClientConfig {
    /// The bootstrap servers to show to the user, for whom a service may connect to another listener.
    pub fn public_servers(&self) -> &[(String, u16)] {
        self.security.relay.as_ref().map_or(&self.bootstrap_servers, |it| &it.servers)
    }

    /// The address to show to the user for a broker in this client's metadata.
    pub fn public_broker(&self, broker: MetadataResponseBroker) -> MetadataResponseBroker {
        match self.security.relay.as_ref().and_then(|it| it.node.endpoint(broker.node_id)) {
            Some((host, port)) => MetadataResponseBroker { host, port: port.into(), ..broker },
            None => broker,
        }
    }
}

impl RelayRoute {
    fn request(&self, client: IpAddr) -> Relay {
        Relay {
            address: client.to_string().into(),
            listener: self.listener.clone(),
            ..Relay::default()
        }
    }

    /// Makes a user's client take this route.
    pub(crate) fn apply(
        &self,
        node: &Arc<dyn RelayingNode>,
        user: ClientConfig,
        client: IpAddr,
    ) -> ClientConfig {
        let security = user.security.relayed(Relayed {
            login: self.node.security.clone(),
            request: self.request(client),
            node: Arc::clone(node),
            servers: user.bootstrap_servers,
        });
        ClientConfig {
            security,
            bootstrap_servers: self.node.bootstrap_servers.clone(),
            own_broker: self.node.own_broker.clone(),
            ..user
        }
    }

    /// Probes whether a broker relays. Apache Kafka and older releases do not.
    ///
    /// # Errors
    /// The broker cannot be reached.
    pub async fn works_with(&self, env: &env::Env, broker: (String, u16)) -> Result<bool, Error> {
        let cluster = Cluster::new(
            env,
            ClientConfig { bootstrap_servers: vec![broker], ..self.node.clone() },
        );
        let tags = self.request(Ipv4Addr::LOCALHOST.into()).to_tags()?;
        match async { impersonation::send(&cluster.any().await?, tags).await }.await {
            Err(Error::Refused { .. } | Error::Unsupported(_)) => Ok(false),
            result => result,
        }
    }
}

/// Hands a connection to a user, once the node has `logged_in`. A failure is not the user's.
pub(crate) async fn begin(
    connection: &Connection,
    logged_in: Result<(), Error>,
    request: &Relay,
) -> Result<(), Error> {
    let relayed = async {
        logged_in?;
        impersonation::send(connection, request.to_tags()?).await
    };
    let reason = match relayed.await {
        Ok(true) => return Ok(()),
        Ok(false) => "the broker does not support that".to_owned(),
        Err(error) => error.to_string(),
    };
    let source = Arc::new(io::Error::other(format!("cannot connect for a client: {reason}")));
    Err(Error::Connection { address: connection.address().to_owned(), source })
}

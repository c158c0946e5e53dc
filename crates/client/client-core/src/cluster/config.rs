//! The settings of a client's connection to a cluster.

use std::sync::Arc;
use std::time::Duration;

use authentication::Owner;
use wire::Str;

use super::OwnBroker;
use crate::error::Error;
use crate::security::Security;

/// The settings of the connection to a cluster.
#[derive(Debug, Clone)]
pub struct ClientConfig {
    /// The first servers to contact, as host and port.
    pub bootstrap_servers: Vec<(String, u16)>,
    /// `client.id`.
    pub client_id: String,
    /// `client.rack`: leaders may redirect fetches to a follower in this rack. Empty for none.
    pub rack: Str,
    /// `request.timeout.ms`: the time limit for one response.
    pub request_timeout: Duration,
    /// `default.api.timeout.ms`: the time limit for a call with all its retries.
    pub api_timeout: Duration,
    /// True if the bootstrap servers are controllers (`bootstrap.controllers`).
    pub controllers: bool,
    /// How the connections are made.
    pub security: Security,
    /// The broker in whose process the client runs, if its group members are to be removed when that
    /// broker is fenced. They name it in their client id, or those of share groups in their member
    /// id; see [`node_of_member`].
    pub node_id: Option<i32>,
    /// The broker in whose process the client runs, if any. The client then reaches that one without a
    /// socket, and the others through the node's tunnels.
    pub own_broker: Option<Arc<OwnBroker>>,
}

/// Separates the client id or member id of a group member from its [node](ClientConfig::node_id).
pub(super) const NODE_SUFFIX: &str = "@node-";

/// Returns the [node](ClientConfig::node_id) of a group member with this client id or member id.
pub fn node_of_member(id: &str) -> Option<i32> {
    id.rsplit_once(NODE_SUFFIX)?.1.parse().ok()
}

/// The same for the member id in a classic group: the client id, and the five parts of a UUID.
pub fn node_of_classic_member(member_id: &str) -> Option<i32> {
    node_of_member(member_id.rsplitn(6, '-').nth(5)?)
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
            rack: Str::new(),
            request_timeout: Duration::from_secs(30),
            api_timeout: Duration::from_secs(60),
            controllers: false,
            security: Security::default(),
            node_id: None,
            own_broker: None,
        })
    }

    /// The same client acting as a user of a tenant, by its stored name such as `acme/ann`. The
    /// client's own user needs the ClusterAction permission.
    #[must_use]
    pub fn impersonating(&self, user: &str) -> Self {
        self.acting_as(&Owner::new(user, ""))
    }

    /// The same client acting as the owner of a job, which may be outside tenants if it has an
    /// identity.
    #[must_use]
    pub fn acting_as(&self, owner: &Owner) -> Self {
        Self { security: self.security.clone().acting_as(Some(owner.clone())), ..self.clone() }
    }

    /// The same client acting as a user with an identity, to whom the ACLs for `address` apply.
    #[must_use]
    pub fn acting_from(&self, user: &Owner, address: std::net::IpAddr) -> Self {
        Self { security: self.security.clone().acting_from(user.clone(), address), ..self.clone() }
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

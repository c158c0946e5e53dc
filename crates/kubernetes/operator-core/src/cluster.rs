//! A Kafka cluster as the other resources see it.

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::json::{items, text};
use crate::kinds::KAFKA;
use crate::pki::{Authority, Identity};
use crate::{Object, Pass, Step, Stop, labels};

/// The port of the listener for replication and for the operator. It needs a certificate of the
/// cluster CA.
pub const REPLICATION_PORT: u16 = 9091;
/// The organization in the certificates of nodes and internal clients. Those of users have none.
pub const ORGANIZATION: &str = "io.strimzi";
/// The common name of the operator's certificate, a super user.
pub const OPERATOR_NAME: &str = "cluster-operator";
/// The label that lets a pod in the cluster's namespace reach [`REPLICATION_PORT`]. Its value is
/// the name of the cluster.
pub const INTERNAL_CLIENT: &str = "ottla.io/internal-client";

/// Names a cluster in a call; the driver has an admin client for it.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct ClusterRef {
    pub namespace: String,
    pub name: String,
}

impl ClusterRef {
    /// The address of the replication listener.
    pub fn internal_bootstrap(&self) -> String {
        format!("{}-kafka-bootstrap.{}.svc:{REPLICATION_PORT}", self.name, self.namespace)
    }

    /// The Secret of the operator and of internal clients: `ca.crt`, and `keystore.pem` with the
    /// key and the certificate of a super user.
    pub fn operator_secret(&self) -> String {
        format!("{}-cluster-operator-certs", self.name)
    }
}

/// One of a cluster's two certificate authorities.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Ca {
    /// Signs the certificates of nodes.
    Cluster,
    /// Signs the certificates of users.
    Clients,
}

impl Ca {
    /// The name of the Secret with `ca.key`. That with `ca.crt` has the suffix `-cert`.
    pub fn secret(self, cluster: &str) -> String {
        match self {
            Self::Cluster => format!("{cluster}-cluster-ca"),
            Self::Clients => format!("{cluster}-clients-ca"),
        }
    }

    /// Its field in the spec of a Kafka.
    pub fn field(self) -> &'static str {
        match self {
            Self::Cluster => "clusterCa",
            Self::Clients => "clientsCa",
        }
    }
}

/// A listener for clients.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Listener<'a> {
    pub name: &'a str,
    /// `internal`, `nodeport` and so on.
    pub kind: &'a str,
    pub is_tls: bool,
    /// `tls` or `scram-sha-512`.
    pub authentication: Option<&'a str>,
    pub bootstrap_servers: &'a str,
    /// The certificates that clients must trust, in PEM.
    pub certificates: String,
}

/// A cluster that has been running. It may be restarting or unreachable now.
#[derive(Clone, Copy)]
pub struct Cluster<'a> {
    pub kafka: &'a Object,
}

impl<'a> Cluster<'a> {
    /// Returns the cluster that the label `strimzi.io/cluster` of the resource names.
    pub fn of(pass: &Pass<'a>) -> Step<Self> {
        let Some(name) = pass.object.label(labels::CLUSTER) else {
            return Err(Stop::invalid(format!("the label {} must name a Kafka", labels::CLUSTER)));
        };
        Self::named(pass, pass.namespace(), name)
    }

    /// Stops with the reason `ClusterNotFound` or `ClusterNotReady` if there is no such cluster.
    pub fn named(pass: &Pass<'a>, namespace: &str, name: &str) -> Step<Self> {
        let kafka = pass.get_in(KAFKA, namespace, name).filter(|kafka| !kafka.is_deleting());
        let Some(kafka) = kafka else {
            let message = format!("Kafka {name} does not exist in namespace {namespace}");
            return Err(Stop::not_ready("ClusterNotFound", message));
        };
        if kafka.status()["listeners"].is_null() {
            return Err(Stop::not_ready("ClusterNotReady", format!("Kafka {name} is starting")));
        }
        Ok(Self { kafka })
    }

    pub fn reference(&self) -> ClusterRef {
        let (namespace, name) = (self.kafka.namespace(), self.kafka.name());
        ClusterRef { namespace: namespace.to_owned(), name: name.to_owned() }
    }

    /// Tells whether the cluster has an authorizer, and so ACLs.
    pub fn has_authorization(&self) -> bool {
        !self.kafka.spec()["kafka"]["authorization"].is_null()
    }

    /// Returns the listeners that have an address.
    pub fn listeners(&self) -> Vec<Listener<'a>> {
        let addresses = items(&self.kafka.status()["listeners"]);
        let listener = |spec: &'a Value| {
            let status = addresses.iter().find(|status| status["name"] == spec["name"])?;
            Some(Listener {
                name: text(&spec["name"]),
                kind: text(&spec["type"]),
                is_tls: spec["tls"] == true,
                authentication: spec["authentication"]["type"].as_str(),
                bootstrap_servers: status["bootstrapServers"].as_str()?,
                certificates: items(&status["certificates"]).iter().map(text).collect(),
            })
        };
        items(&self.kafka.spec()["kafka"]["listeners"]).iter().filter_map(listener).collect()
    }

    /// Returns the authority that signs now. All nodes trust it.
    pub fn authority(&self, pass: &Pass<'_>, ca: Ca) -> Step<Authority> {
        let name = ca.secret(self.kafka.name());
        let entry = |name: &str, key: &str| {
            let secret = pass.fetch(crate::kinds::SECRET, self.kafka.namespace(), name)?;
            secret.and_then(|secret| secret.secret_text(key)).ok_or_else(|| {
                Stop::not_ready("SecretNotFound", format!("Secret {name} has no key {key}"))
            })
        };
        let identity = Identity {
            certificate: entry(&format!("{name}-cert"), "ca.crt")?,
            // cert-manager has another name for it.
            key: entry(&name, "tls.key").or_else(|_| entry(&name, "ca.key"))?,
        };
        let spec = &self.kafka.spec()[ca.field()];
        Ok(Authority {
            identity,
            validity_days: spec["validityDays"].as_i64().unwrap_or(365),
            renewal_days: spec["renewalDays"].as_i64().unwrap_or(30),
        })
    }
}

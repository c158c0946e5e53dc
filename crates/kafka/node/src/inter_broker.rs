//! A node as a client of its own cluster. It finds the brokers in the metadata, so a node that is
//! only a controller can be one, too.

use std::sync::Arc;

use client_core::{ClientConfig, Cluster, Error, OwnBroker, Security};
use config::ServerConfig;
use env::Env;
use metadata::Image;
use wire::ErrorCode;

use crate::error::StartError;
use crate::settings;

/// The inter-broker listener, and the node's login there.
pub(crate) struct InterBroker {
    listener: String,
    security: Security,
    own_broker: Option<Arc<OwnBroker>>,
}

impl InterBroker {
    pub(crate) fn of(config: &ServerConfig) -> Result<Self, StartError> {
        let listener = config.listeners.inter_broker.clone();
        Ok(Self {
            listener,
            security: settings::to_brokers(config)?,
            own_broker: own_broker(config).map(Arc::new),
        })
    }

    /// Returns a client that bootstraps from the active brokers.
    pub(crate) fn client(&self, env: &Env, image: &Image, id: &str) -> Result<Cluster, Error> {
        let brokers = image.cluster.brokers.values().filter(|broker| broker.is_active());
        let endpoints = brokers.flat_map(|broker| &broker.endpoints);
        let servers: Vec<_> = endpoints
            .filter(|endpoint| endpoint.name.eq_ignore_ascii_case(&self.listener))
            .map(|endpoint| format!("{}:{}", endpoint.host, endpoint.port))
            .collect();
        if servers.is_empty() {
            let message =
                format!("no active broker has the inter-broker listener {}", self.listener);
            return Err(Error::Refused { code: ErrorCode::BrokerNotAvailable, message });
        }
        let config = ClientConfig::new(&servers.join(","), id)?;
        let (security, own_broker) = (self.security.clone(), self.own_broker.clone());
        Ok(Cluster::new(env, ClientConfig { security, own_broker, ..config }))
    }
}

/// Returns `None` on a controller, and if the system chooses the port or the advertised host.
fn own_broker(config: &ServerConfig) -> Option<OwnBroker> {
    let (listeners, name) = (&config.listeners, &config.listeners.inter_broker);
    let advertised = listeners.advertised.iter().find(|it| it.listener == *name)?;
    let bound = listeners.bound.iter().find(|it| it.listener == *name && it.port != 0)?;
    Some(OwnBroker::new(
        (advertised.host.clone()?, advertised.port),
        (bound.host.clone().unwrap_or_default(), bound.port),
    ))
}

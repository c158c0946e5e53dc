//! The way to the leaders of replicas on other brokers.

use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwap;
use client_core::Security;
use config::ServerConfig;
use env::{Env, Executor};
use metadata::Image;
use peers::{Address, Error, Peers, Purpose};
use replication::{FetcherId, FetcherThread, LeaderAnswer, NoAnswer, ToLeaders};
use wire::{ApiKey, Request, Response};

use crate::settings;

/// The first version of Fetch that names topics by id, as fetchers do.
const TOPIC_IDS: i16 = 13;
/// From this version on a follower tells the epoch of its broker.
const BROKER_EPOCHS: i16 = 15;

/// Connections of one thread to the listener for brokers of each leader.
#[derive(Debug)]
struct LeaderConnections {
    peers: Peers,
    image: Arc<ArcSwap<Image>>,
    /// `inter.broker.listener.name`.
    listener: String,
}

/// Lets fetchers run on the data threads, each with connections of its own.
pub(crate) fn fetcher_threads(
    env: &Env,
    config: &ServerConfig,
    image: &Arc<ArcSwap<Image>>,
    security: &Security,
    data_threads: &[Executor],
) -> Vec<FetcherThread> {
    let threads = data_threads.iter().map(|executor| {
        let thread = Some(executor.clone());
        let leaders = connections(env, config, image, security, thread);
        FetcherThread { executor: executor.clone(), leaders }
    });
    threads.collect()
}

/// Connections that are served on a thread, or on the control runtime.
pub(crate) fn connections(
    env: &Env,
    config: &ServerConfig,
    image: &Arc<ArcSwap<Image>>,
    security: &Security,
    thread: Option<Executor>,
) -> Arc<dyn ToLeaders> {
    let timeout = settings::fetchers(config).timeout;
    Arc::new(LeaderConnections {
        peers: Peers::new(env, config.node.node_id, security.clone(), thread, timeout),
        image: Arc::clone(image),
        listener: config.listeners.inter_broker.clone(),
    })
}

impl LeaderConnections {
    fn address_of(&self, broker: i32) -> Option<Address> {
        let image = self.image.load();
        let endpoint = image.cluster.broker(broker)?.endpoint(&self.listener)?;
        Some(Address { host: endpoint.host.to_string(), port: endpoint.port })
    }
}

impl ToLeaders for LeaderConnections {
    fn send(&self, fetcher: FetcherId, request: Request, timeout: Duration) -> LeaderAnswer {
        let (peers, address) = (self.peers.clone(), self.address_of(fetcher.leader));
        let listener = self.listener.clone();
        Box::pin(async move {
            let address = address.ok_or_else(|| {
                NoAnswer(format!("the leader is not registered with listener {listener}"))
            })?;
            let purpose = Purpose::Replicas(fetcher.number);
            let answer = exchange(&peers, &address, purpose, request, timeout).await;
            answer.map_err(|error| {
                if matches!(error, Error::TimedOut { .. } | Error::Decode(_)) {
                    peers.forget(&address, purpose);
                }
                NoAnswer(error.to_string())
            })
        })
    }
}

async fn exchange(
    peers: &Peers,
    to: &Address,
    purpose: Purpose,
    mut request: Request,
    timeout: Duration,
) -> Result<Response, Error> {
    let connection = peers.connection(to, purpose).await?;
    let version = connection.version(request.api_key(), i16::MAX)?;
    if let Request::Fetch(fetch) = &mut request {
        if version < TOPIC_IDS {
            return Err(Error::Unsupported(ApiKey::Fetch));
        }
        if version < BROKER_EPOCHS {
            fetch.replica_id = std::mem::take(&mut fetch.replica_state).replica_id;
        }
    }
    connection.exchange(&request, version, timeout).await
}

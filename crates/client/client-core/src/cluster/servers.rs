//! The servers of a cluster, and hedged requests to them: a request that any server can serve also
//! goes to the next one if the first is silent.

use std::collections::BTreeMap;
use std::future::poll_fn;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use env::Instant;
use parking_lot::{Mutex, MutexGuard};
use sorting::SharedSort as _;
use wire::messages::MetadataResponse;

use super::{ClientConfig, OwnBroker};
use crate::connection::{Connection, Dialing, within};
use crate::error::Error;
use crate::{BoxFuture, CallFuture};

/// The delay before a request is hedged to a second server. The delay doubles with each further
/// server.
const HEDGE_DELAY: Duration = Duration::from_millis(250);
const HEDGE_DELAY_MAX: Duration = Duration::from_secs(1);
/// How long a server that has failed a request is tried last.
const AVOIDED_FOR: Duration = Duration::from_secs(5);

/// Host and port.
pub(crate) type Address = (String, u16);

/// Sends a request on a connection.
pub(super) type Ask<'a, T> = dyn Fn(Connection) -> CallFuture<'a, T> + Sync + 'a;

/// At most one connection to each server.
#[derive(Debug, Default)]
pub(super) struct Pool(Mutex<PoolState>);

#[derive(Debug, Default)]
struct PoolState {
    connections: BTreeMap<Address, Connection>,
    /// The server that responded last. It is tried first, so that a client sees its own changes.
    preferred: Option<Address>,
    /// The number of searches for any server. Each starts at a different one: the last one may have
    /// closed its connection because it is cut off from the cluster.
    searches: usize,
}

impl Pool {
    fn lock(&self) -> MutexGuard<'_, PoolState> {
        self.0.lock()
    }

    /// Returns an empty pool that prefers the same server.
    pub(super) fn separate(&self) -> Self {
        let preferred = self.lock().preferred.clone();
        Self(Mutex::new(PoolState { preferred, ..PoolState::default() }))
    }

    pub(super) fn prefer(&self, server: &Address) {
        self.lock().preferred = Some(server.clone());
    }

    pub(super) fn get(&self, server: &Address) -> Option<Connection> {
        let connections = &mut self.lock().connections;
        let connection = connections.get(server)?;
        if connection.is_open() && !connection.is_stuck() {
            return Some(connection.clone());
        }
        connections.remove(server);
        None
    }

    /// Returns the open connection to a server, or opens one.
    pub(super) async fn connect(
        &self,
        servers: &Servers,
        server: &Address,
    ) -> Result<Connection, Error> {
        if let Some(connection) = self.get(server) {
            return Ok(connection);
        }
        let opened = servers.open(&server.0, server.1).await?;
        let connections = &mut self.lock().connections;
        // Another task may have connected first. All tasks must use the same connection, because
        // requests on two connections can change their order.
        if let Some(first) = connections.get(server).filter(|first| first.is_open()) {
            return Ok(first.clone());
        }
        connections.insert(server.clone(), opened.clone());
        Ok(opened)
    }
}

/// The connections on which a hedged request is sent.
#[derive(Clone, Copy)]
pub(super) enum Via<'a> {
    /// The connections of a pool.
    Pool(&'a Pool),
    /// The connections of a pool, unless the request would wait there behind another kind of
    /// request.
    PoolIfFree(&'a Pool),
}

/// The state that a client and its [separate](super::Cluster::separate) clients share.
#[derive(Debug)]
pub(super) struct Servers {
    pub(super) dialing: Dialing,
    pub(super) traffic: std::sync::OnceLock<Arc<crate::Traffic>>,
    bootstrap: Vec<Address>,
    own_broker: Option<Arc<OwnBroker>>,
    /// `None` before the first Metadata response.
    brokers: Mutex<Option<BTreeMap<i32, Address>>>,
    /// Until when each of these servers is tried last.
    avoided: Mutex<BTreeMap<Address, Instant>>,
    /// Connections for lookups only, on which no long poll waits.
    pub(super) lookups: Pool,
}

enum Failure {
    Connecting(Error),
    Asking(Error),
}

impl Servers {
    pub(super) fn new(dialing: Dialing, config: &ClientConfig) -> Self {
        let (bootstrap, own_broker) = (config.bootstrap_servers.clone(), config.own_broker.clone());
        let (traffic, brokers, avoided, lookups) = Default::default();
        Self { dialing, traffic, bootstrap, own_broker, brokers, avoided, lookups }
    }

    pub(super) fn open<'a>(&'a self, host: &'a str, port: u16) -> CallFuture<'a, Connection> {
        self.dialing.open_counted(host, port, self.own_broker.as_deref(), self.traffic.get())
    }

    /// Deprioritizes a server temporarily. One that is cut off from the cluster still serves
    /// lookups, with stale leaders.
    pub(super) fn avoid(&self, server: &Address) {
        self.avoided().insert(server.clone(), self.dialing.env.now() + AVOIDED_FOR);
    }

    fn avoided(&self) -> MutexGuard<'_, BTreeMap<Address, Instant>> {
        let mut avoided = self.avoided.lock();
        avoided.retain(|_, until| *until > self.dialing.env.now());
        avoided
    }

    fn brokers(&self) -> MutexGuard<'_, Option<BTreeMap<i32, Address>>> {
        self.brokers.lock()
    }

    /// `None` before the first Metadata response.
    pub(super) fn broker_count(&self) -> Option<usize> {
        self.brokers().as_ref().map(BTreeMap::len)
    }

    pub(super) fn address_of(&self, broker: i32) -> Option<Address> {
        self.brokers().as_ref()?.get(&broker).cloned()
    }

    pub(super) fn broker_at(&self, server: &Address) -> Option<i32> {
        self.brokers().iter().flatten().find_map(|(id, known)| (known == server).then_some(*id))
    }

    pub(super) fn add_broker(&self, broker: i32, address: Address) {
        self.brokers().get_or_insert_default().insert(broker, address);
    }

    pub(super) fn set_brokers(&self, response: &MetadataResponse) {
        let brokers = response.brokers.iter().filter_map(|broker| {
            let port = u16::try_from(broker.port).ok()?;
            Some((broker.node_id, (broker.host.to_string(), port)))
        });
        *self.brokers() = Some(brokers.collect());
    }

    fn is_connected(&self, pool: &Pool, server: &Address) -> bool {
        pool.get(server).is_some() || self.lookups.get(server).is_some()
    }

    /// Returns all servers in the order in which the owner of `pool` tries them.
    pub(super) fn in_order(&self, pool: &Pool) -> Vec<Address> {
        let mut servers = self.bootstrap.clone();
        let brokers = self.brokers();
        let brokers_only = brokers.iter().flat_map(BTreeMap::values);
        servers.extend(brokers_only.filter(|it| !self.bootstrap.contains(it)).cloned());
        drop(brokers);
        let (mut servers, mut others): (Vec<_>, Vec<_>) =
            servers.into_iter().partition(|server| self.is_connected(pool, server));
        let mut state = pool.lock();
        let preferred = state.preferred.clone();
        let is_first = state.searches == 0;
        if servers.is_empty() {
            let count = others.len().max(1);
            others.rotate_left(state.searches % count);
            state.searches += 1;
        }
        let eligible = servers.len() + if is_first { others.len() } else { 0 };
        servers.append(&mut others);
        if let Some(at) = servers[..eligible].iter().position(|it| Some(it) == preferred.as_ref()) {
            servers[..=at].rotate_right(1);
        }
        state.searches = state.searches.max(1);
        drop(state);
        let avoided = self.avoided();
        servers.shared_sort_by_key(|server| avoided.contains_key(server));
        servers
    }

    async fn connect(&self, via: Via<'_>, server: &Address) -> Result<Connection, Error> {
        let pool = match via {
            Via::Pool(pool) => pool,
            Via::PoolIfFree(pool) => match pool.get(server) {
                Some(connection) if connection.is_free() => return Ok(connection),
                None if self.lookups.get(server).is_none() => pool,
                _ => &self.lookups,
            },
        };
        pool.connect(self, server).await
    }

    /// Tries the servers in order, the next one whenever the last has failed or is still silent,
    /// and returns the first response.
    ///
    /// # Errors
    /// [`Error::NoBootstrapServer`], or the first error of a server that was reached.
    pub(super) async fn ask<'a, T: Send>(
        &'a self,
        (servers, via): (Vec<Address>, Via<'a>),
        ask: &Ask<'a, T>,
    ) -> Result<(Address, T), Error> {
        let (Via::Pool(pool) | Via::PoolIfFree(pool)) = via;
        let has_logged_in = servers.first().is_some_and(|first| self.is_connected(pool, first));
        let (mut unasked, mut attempts) = (servers.iter(), Vec::new());
        let (mut delay, mut unreachable, mut failure) = (HEDGE_DELAY, Vec::new(), None);
        loop {
            if let Some(server) = unasked.next() {
                let attempt: BoxFuture<'_, _> = Box::pin(async move {
                    let connection = self.connect(via, server).await;
                    ask(connection.map_err(Failure::Connecting)?).await.map_err(Failure::Asking)
                });
                attempts.push((server, attempt));
            } else if attempts.is_empty() {
                return Err(failure.unwrap_or(Error::NoBootstrapServer(unreachable)));
            }
            let ended = first_to_end(&mut attempts);
            let ended = match unasked.len() {
                0 => Some(ended.await),
                _ => within(&self.dialing.env, delay, ended).await,
            };
            match ended {
                None => delay = (delay * 2).min(HEDGE_DELAY_MAX),
                Some((server, Ok(response))) => return Ok((server.clone(), response)),
                Some((_, Err(Failure::Connecting(error)))) if error.is_denial() => {
                    // A session that is open outlives its password.
                    if !has_logged_in {
                        return Err(error);
                    }
                    (unasked, failure) = ([].iter(), Some(error));
                }
                Some((_, Err(Failure::Connecting(error)))) => unreachable.push(error),
                Some((_, Err(Failure::Asking(error)))) if !error.is_retriable() => {
                    return Err(error);
                }
                Some((_, Err(Failure::Asking(error)))) => _ = failure.get_or_insert(error),
            }
        }
    }
}

/// Waits for one of the futures, and removes it.
async fn first_to_end<K, T>(futures: &mut Vec<(K, BoxFuture<'_, T>)>) -> (K, T) {
    poll_fn(|cx| {
        for at in 0..futures.len() {
            if let Poll::Ready(output) = futures[at].1.as_mut().poll(cx) {
                return Poll::Ready((futures.remove(at).0, output));
            }
        }
        Poll::Pending
    })
    .await
}

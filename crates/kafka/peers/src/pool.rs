//! The connection pool.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use client_core::{Connection, Dialing, Error, Security};
use env::{Env, Executor};
use parking_lot::{Mutex, MutexGuard};
use wire::{Request, Response, Str};

use crate::complaints::Complaints;

/// A connection fails once the remote host is unreachable this long. A slow process does not count.
const SILENCE_MAX: Duration = Duration::from_secs(2);

/// Where another node listens.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Address {
    /// Host name or address.
    pub host: String,
    pub port: u16,
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.host, self.port)
    }
}

/// What a connection is for. Responses arrive in request order, so a long-polling request such as a
/// fetch must not share a connection with urgent ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Purpose {
    /// Votes and leader announcements.
    Quorum,
    /// Fetches of the metadata log, which the leader holds until there are records.
    MetadataFetch,
    /// Requests that the active controller handles quickly, such as heartbeats.
    Controller,
    /// Client requests forwarded to the active controller, which may be slow.
    Forwarding,
    /// Transaction markers, which wait for replication.
    TransactionMarkers,
    /// Verification that partitions are part of transactions.
    TransactionPartitions,
    /// The state of share groups.
    ShareStates,
    /// Dead letters of share groups, which wait for replication.
    DeadLetters,
    /// The end offsets of partitions.
    EndOffsets,
    /// Whether groups have committed the records of a deletion.
    CommitChecks,
    /// Liveness probes of a leader on behalf of a client.
    Liveness,
    /// Copies of the change history, which wait for a disk.
    History,
    /// Replica fetches, by fetcher ID.
    Replicas(u32),
}

/// Connections to other nodes. Cheap to clone; clones share one pool.
#[derive(Clone)]
pub struct Peers(Arc<Pool>);

struct Pool {
    dialing: Dialing,
    connections: Mutex<BTreeMap<(Address, Purpose), Connection>>,
    complaints: Complaints,
}

impl Peers {
    /// Creates a pool whose connections run on `thread`, or else on the control runtime. Replica
    /// fetchers have one pool per data thread.
    pub fn new(
        env: &Env,
        node_id: i32,
        security: Security,
        thread: Option<Executor>,
        connect_max: Duration,
    ) -> Self {
        let dialing = Dialing {
            env: env.clone(),
            thread,
            security,
            client_id: Str::copy_from(&format!("node-{node_id}")),
            timeout: connect_max,
            silence_max: Some(SILENCE_MAX),
        };
        Self(Arc::new(Pool {
            dialing,
            connections: Mutex::default(),
            complaints: Complaints::default(),
        }))
    }

    pub fn env(&self) -> &Env {
        &self.0.dialing.env
    }

    /// Connects to a node. All connections between nodes are made here.
    ///
    /// # Errors
    /// The node is unreachable, or does not speak the Kafka protocol.
    pub async fn dial(&self, to: &Address) -> Result<Connection, Error> {
        let opened = self.open(to).await;
        opened.inspect_err(|error| self.0.complaints.of_connection(self.env(), to, error))
    }

    /// Logs a warning if the response shows that this node is not authorized.
    pub(crate) fn check_rights(&self, from: &Address, answer: &Response) {
        self.0.complaints.of_answer(self.env(), from, answer);
    }

    async fn open(&self, to: &Address) -> Result<Connection, Error> {
        let dialing = &self.0.dialing;
        let Some(thread) = &dialing.thread else { return dialing.open(&to.host, to.port).await };
        // A socket is served by the runtime that it was made on.
        let (dialing, to) = (dialing.clone(), to.clone());
        let opening = thread.spawn("dial", async move { dialing.open(&to.host, to.port).await });
        match opening.await {
            Ok(opened) => opened,
            // The thread has stopped, so the node is shutting down.
            Err(_) => std::future::pending().await,
        }
    }

    /// Returns a pooled connection; reconnects if there is none or it was closed.
    ///
    /// # Errors
    /// As [`dial`](Self::dial).
    pub async fn connection(&self, to: &Address, purpose: Purpose) -> Result<Connection, Error> {
        let key = (to.clone(), purpose);
        if let Some(open) = self.connections().get(&key).filter(|found| found.is_open()) {
            return Ok(open.clone());
        }
        let opened = self.dial(to).await?;
        let mut connections = self.connections();
        connections.retain(|_, connection| connection.is_open());
        // Another task may have connected first.
        Ok(connections.entry(key).or_insert(opened).clone())
    }

    /// Evicts an unresponsive connection, whose outstanding response would block later ones.
    pub fn forget(&self, to: &Address, purpose: Purpose) {
        self.connections().remove(&(to.clone(), purpose));
    }

    /// Sends a request over the pool in the highest common version up to `at_most`.
    ///
    /// # Errors
    /// The node is unreachable, does not respond in time, or does not support the API.
    pub async fn call(
        &self,
        to: &Address,
        purpose: Purpose,
        request: &Request,
        at_most: i16,
        timeout: Duration,
    ) -> Result<Response, Error> {
        let connection = self.connection(to, purpose).await?;
        let version = connection.version(request.api_key(), at_most)?;
        let answer = connection.exchange(request, version, timeout).await;
        if matches!(answer, Err(Error::TimedOut { .. } | Error::Decode(_))) {
            self.forget(to, purpose);
        }
        if let Ok(answer) = &answer {
            self.check_rights(to, answer);
        }
        answer
    }

    fn connections(&self) -> MutexGuard<'_, BTreeMap<(Address, Purpose), Connection>> {
        self.0.connections.lock()
    }
}

impl fmt::Debug for Peers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Peers")
            .field("client_id", &self.0.dialing.client_id)
            .finish_non_exhaustive()
    }
}

//! A server: its listeners, data threads and limits.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use env::{Env, Executor, ListenOptions, Network, Port, Priority, Task, watch};
use parking_lot::Mutex;
use pipe::in_process::{Published, publish};
use sorting::SharedSort as _;
use tokio::sync::Notify;

use crate::accept::accept;
use crate::admission::Admission;
use crate::in_process::InProcessListener;
use crate::log_gate::LogGate;
use crate::memory::{ReplyMemory, RequestMemory};
use crate::open_connections::Shard;
use crate::times::RequestTimes;
use crate::unauthenticated::Unauthenticated;
use crate::{Counts, Handler, Limits, ListenerLimits, ListenerSpec, SecurityProtocol, StartError};

/// What all connections of a server share.
pub(crate) struct Shared {
    pub(crate) env: Env,
    pub(crate) handler: Arc<dyn Handler>,
    /// The limits at startup. Use only those that cannot change at runtime.
    pub(crate) limits: Limits,
    pub(crate) listeners: Vec<Arc<str>>,
    /// The keys of each listener that speaks TLS.
    pub(crate) tls: Vec<Option<Arc<tls::Acceptor>>>,
    pub(crate) admission: Arc<Admission>,
    pub(crate) requests: Arc<RequestMemory>,
    pub(crate) replies: ReplyMemory,
    pub(crate) strangers: Unauthenticated,
    /// Notified when the memory of either kind is exceeded.
    pub(crate) short_of_memory: Arc<Notify>,
    pub(crate) gate: LogGate,
    /// Each rejected connection that is still open holds a clone.
    pub(crate) refused: Arc<()>,
    pub(crate) shards: Vec<Arc<Shard>>,
    next_id: AtomicU64,
}

/// The kinds of memory that connections wait for, because others hold it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Shortage {
    pub(crate) of_requests: bool,
    pub(crate) of_replies: bool,
}

impl Shortage {
    pub(crate) fn is_any(self) -> bool {
        self.of_requests || self.of_replies
    }
}

/// Listeners that are bound but do not accept connections yet.
pub struct BoundServer {
    env: Env,
    executors: Vec<Executor>,
    listeners: Vec<Bound>,
}

struct Bound {
    spec: ListenerSpec,
    /// One for each data thread, or one for all.
    ports: Vec<Port>,
}

/// A running server. Dropping it leaves it running; see [`Server::close`].
pub struct Server {
    shared: Arc<Shared>,
    addresses: Vec<(String, SocketAddr)>,
    accepts: watch::Sender<bool>,
    acceptors: Vec<Task<()>>,
    watchers: Vec<Task<()>>,
    in_process: Mutex<Vec<Published>>,
}

/// Reads the counters of a server, also after it was closed. Cheap to clone.
#[derive(Clone)]
pub struct Meter(Arc<Shared>);

/// The counters of one listener on one data thread.
#[derive(Clone, Debug)]
pub struct ThreadCounts {
    pub listener: Arc<str>,
    /// The index of the data thread.
    pub thread: usize,
    pub counts: Counts,
}

impl Meter {
    /// The counters by listener and data thread.
    #[must_use]
    pub fn counts(&self) -> Vec<ThreadCounts> {
        let listeners = self.0.listeners.iter().enumerate();
        let of_listener = |(index, name): (usize, &Arc<str>)| {
            let name = Arc::clone(name);
            let threads = self.0.shards.iter().enumerate();
            threads.map(move |(thread, shard)| ThreadCounts {
                listener: Arc::clone(&name),
                thread,
                counts: shard.counters[index].counts(),
            })
        };
        listeners.flat_map(of_listener).collect()
    }

    /// The times of completed requests, by API.
    #[must_use]
    pub fn request_times(&self) -> Vec<RequestTimes> {
        let mut sums = Vec::new();
        self.0.shards.iter().for_each(|shard| shard.times.add_to(&mut sums, false));
        sums
    }

    /// The same, with followers' fetches apart under [`FOLLOWER_FETCH`](crate::FOLLOWER_FETCH).
    #[must_use]
    pub fn split_request_times(&self) -> Vec<RequestTimes> {
        let mut sums = Vec::new();
        self.0.shards.iter().for_each(|shard| shard.times.add_to(&mut sums, true));
        sums
    }

    /// Adds the counts of the error codes in responses, by API key and code.
    pub fn add_errors_to(&self, sums: &mut BTreeMap<(i16, i16), u64>) {
        self.0.shards.iter().for_each(|shard| shard.times.add_errors_to(sums));
    }

    /// Adds the open connections by the client library's name and version, listener and thread.
    pub fn add_software_to(&self, sums: &mut BTreeMap<[String; 4], usize>) {
        for (thread, shard) in self.0.shards.iter().enumerate() {
            let thread = thread.to_string();
            for member in shard.select(|_| true) {
                let software = member.software.get().map(|it| (&*it.0, &*it.1));
                let (name, version) = software.unwrap_or(("unknown", "unknown"));
                let key = [name, version, &*self.0.listeners[member.listener], thread.as_str()];
                *sums.entry(key.map(str::to_owned)).or_default() += 1;
            }
        }
    }

    /// See [`Server::memory_in_use`].
    #[must_use]
    pub fn memory_in_use(&self) -> (usize, usize) {
        (self.0.requests.in_use(), self.0.replies.stuck())
    }
}

impl Server {
    #[must_use]
    pub fn meter(&self) -> Meter {
        Meter(Arc::clone(&self.shared))
    }

    /// Binds all listeners. On Linux, each data thread gets its own socket on every port.
    ///
    /// # Errors
    /// A TLS listener has no key, or an address cannot be bound.
    pub fn bind(
        env: &Env,
        executors: &[Executor],
        listeners: Vec<ListenerSpec>,
    ) -> Result<BoundServer, StartError> {
        let listeners = listeners.into_iter().map(|spec| bind(env, executors.len(), spec));
        let listeners = listeners.collect::<Result<_, _>>()?;
        Ok(BoundServer { env: env.clone(), executors: executors.to_vec(), listeners })
    }

    /// Binds and serves at once.
    ///
    /// # Errors
    /// As [`bind`](Self::bind) and [`BoundServer::serve`].
    pub async fn start(
        env: &Env,
        executors: &[Executor],
        listeners: Vec<ListenerSpec>,
        limits: Limits,
        handler: Arc<dyn Handler>,
    ) -> Result<Self, StartError> {
        Self::bind(env, executors, listeners)?.serve(limits, handler).await
    }

    /// Starts accepting connections, including those queued since [`BoundServer::listen`].
    pub fn accept(&self) {
        self.accepts.send_replace(true);
    }

    /// Also accepts connections without a socket from the clients in this process, on all listeners.
    pub fn accept_in_process(&self) {
        let mut published = self.in_process.lock();
        published.clear();
        for (index, (_, address)) in self.addresses.iter().enumerate() {
            let listener = Arc::new(InProcessListener::new(&self.shared, index));
            published.push(publish(self.shared.env.network(), *address, listener));
        }
    }

    /// The listeners' names and bound addresses.
    #[must_use]
    pub fn addresses(&self) -> &[(String, SocketAddr)] {
        &self.addresses
    }

    /// The number of open connections.
    #[must_use]
    pub fn connections(&self) -> usize {
        self.shared.shards.iter().map(|shard| shard.count()).sum()
    }

    /// Bytes that requests are charged at present, and bytes of replies that clients do not read.
    #[must_use]
    pub fn memory_in_use(&self) -> (usize, usize) {
        (self.shared.requests.in_use(), self.shared.replies.stuck())
    }

    /// The counters of each listener since the start, in the order in which they were given.
    #[must_use]
    pub fn counts(&self) -> Vec<Counts> {
        let sum = |listener: usize| {
            let mut sum = Counts::default();
            for shard in &self.shared.shards {
                sum += shard.counters[listener].counts();
            }
            sum
        };
        (0..self.shared.listeners.len()).map(sum).collect()
    }

    /// Updates the connection limits and the idle timeout, but not memory or request limits. Closes
    /// connections above the new total, longest idle first, except on protected listeners.
    pub fn set_limits(&self, limits: Limits) {
        self.shared.admission.set_limits(limits);
        self.shared.close_excess();
    }

    /// Replaces the limits of the listener at that index.
    pub fn set_listener_limits(&self, listener: usize, limits: ListenerLimits) {
        self.shared.admission.set_listener_limits(listener, limits);
    }

    /// The keys of the listener of that index, if it speaks TLS.
    #[must_use]
    pub fn acceptor(&self, listener: usize) -> Option<&Arc<tls::Acceptor>> {
        self.shared.tls.get(listener)?.as_ref()
    }

    /// Stops accepting connections; existing ones stay open.
    pub fn stop_accepting(&self) {
        self.in_process.lock().clear();
        for acceptor in &self.acceptors {
            acceptor.abort();
        }
    }

    /// Closes the server: waiting requests are dropped, connections closed.
    pub fn close(&self) {
        self.stop_accepting();
        for watcher in &self.watchers {
            watcher.abort();
        }
        for shard in &self.shared.shards {
            shard.close_all();
        }
    }

    /// Closes the server, and waits until its ports are free.
    pub async fn release(self) {
        self.close();
        for acceptor in self.acceptors {
            _ = acceptor.await;
        }
    }
}

fn bind(env: &Env, threads: usize, spec: ListenerSpec) -> Result<Bound, StartError> {
    let needs_key = matches!(spec.protocol, SecurityProtocol::Ssl | SecurityProtocol::SaslSsl);
    if needs_key && spec.tls.is_none() {
        return Err(StartError::Unsupported { listener: spec.name, protocol: spec.protocol });
    }
    // A single acceptor hands each connection to the thread that has the fewest.
    let sockets = if Network::balances_shared_ports() { threads.max(1) } else { 1 };
    let is_for_nodes = spec.limits.protected || spec.is_of_controller;
    let options = ListenOptions {
        backlog: spec.backlog,
        reuse_port: sockets > 1,
        both_loopbacks: spec.both_loopbacks,
        receive_buffer: spec.receive_buffer,
        send_buffer: spec.send_buffer,
        priority: if is_for_nodes { Priority::InterBroker } else { Priority::Kafka },
    };
    let mut address = spec.address;
    let mut ports = Vec::new();
    for _ in 0..sockets {
        let port = env
            .network()
            .bind(address, &options)
            .map_err(|source| StartError::Listen { listener: spec.name.clone(), source })?;
        // With port 0, the first socket picks the port for the others.
        address = port.address();
        ports.push(port);
    }
    Ok(Bound { spec, ports })
}

impl BoundServer {
    /// The listeners' names and bound addresses.
    #[must_use]
    pub fn addresses(&self) -> Vec<(String, SocketAddr)> {
        let address = |bound: &Bound| (bound.spec.name.clone(), bound.ports[0].address());
        self.listeners.iter().map(address).collect()
    }

    /// Accepts connections within `limits` and gives their requests to `handler`.
    ///
    /// # Errors
    /// Listening on a bound address fails.
    pub async fn serve(
        self,
        limits: Limits,
        handler: Arc<dyn Handler>,
    ) -> Result<Server, StartError> {
        let server = self.listen(limits, handler).await?;
        server.accept();
        Ok(server)
    }

    /// Starts listening. Connections wait in the backlog until [`Server::accept`] is called.
    ///
    /// # Errors
    /// As [`serve`](Self::serve).
    pub async fn listen(
        self,
        limits: Limits,
        handler: Arc<dyn Handler>,
    ) -> Result<Server, StartError> {
        let addresses = self.addresses();
        let shared = Arc::new(self.shared(limits, handler));
        let (accepts, _) = watch::channel(false);
        let (acceptors, watchers) = (Vec::new(), Vec::new());
        let mut server = Server {
            shared,
            addresses,
            accepts,
            acceptors,
            watchers,
            in_process: Mutex::default(),
        };
        for (index, bound) in self.listeners.into_iter().enumerate() {
            for (port, shard) in bound.ports.into_iter().zip(&server.shared.shards) {
                let parts = (Arc::clone(&server.shared), Arc::clone(shard));
                let accepts = server.accepts.subscribe();
                match serve_port(parts, index, port, &bound.spec.name, accepts).await {
                    Ok(acceptor) => server.acceptors.push(acceptor),
                    Err(error) => {
                        server.close();
                        return Err(error);
                    }
                }
            }
        }
        for shard in &server.shared.shards {
            let (shard, shared) = (Arc::clone(shard), Arc::clone(&server.shared));
            let executor = shard.executor.clone();
            server.watchers.push(executor.spawn("idle connections", async move {
                shard.watch(&shared).await;
            }));
        }
        Ok(server)
    }

    fn shared(&self, limits: Limits, handler: Arc<dyn Handler>) -> Shared {
        let specs = || self.listeners.iter().map(|bound| &bound.spec);
        let of_listeners = specs().map(|spec| spec.limits.clone());
        let admission = Arc::new(Admission::new(self.env.clone(), limits.clone(), of_listeners));
        let shard = |executor: &Executor| {
            Arc::new(Shard::new(&self.env, executor.clone(), specs().count()))
        };
        let short: Arc<Notify> = Arc::default();
        let requests = RequestMemory::new(limits.requests_memory_bytes, Arc::clone(&short));
        Shared {
            env: self.env.clone(),
            handler,
            listeners: specs().map(|spec| spec.name.as_str().into()).collect(),
            tls: specs().map(|spec| spec.tls.clone()).collect(),
            admission,
            requests: Arc::new(requests),
            replies: ReplyMemory::new(limits.replies_memory_bytes, Arc::clone(&short)),
            strangers: Unauthenticated::default(),
            short_of_memory: short,
            gate: LogGate::default(),
            refused: Arc::default(),
            shards: self.executors.iter().map(shard).collect(),
            next_id: AtomicU64::new(0),
            limits,
        }
    }
}

/// Spawns a task on the shard's thread that listens at once, and accepts once `accepts` is true.
async fn serve_port(
    (shared, shard): (Arc<Shared>, Arc<Shard>),
    listener: usize,
    port: Port,
    name: &str,
    mut accepts: watch::Receiver<bool>,
) -> Result<Task<()>, StartError> {
    let (started, outcome) = tokio::sync::oneshot::channel();
    let executor = shard.executor.clone();
    let acceptor = executor.spawn("acceptor", async move {
        match port.listen() {
            Ok(socket) => {
                _ = started.send(Ok(()));
                if accepts.wait_for(|accepts| *accepts).await.is_ok() {
                    accept(shared, shard, listener, socket).await;
                }
            }
            Err(error) => _ = started.send(Err(error)),
        }
    });
    match outcome.await {
        Ok(Ok(())) => Ok(acceptor),
        Ok(Err(source)) => Err(StartError::Listen { listener: name.to_owned(), source }),
        Err(_) => Err(StartError::ThreadGone { listener: name.to_owned() }),
    }
}

impl Shared {
    pub(crate) fn shortage(&self) -> Shortage {
        Shortage {
            of_requests: self.requests.is_exceeded(),
            of_replies: self.replies.is_exceeded(),
        }
    }

    pub(crate) fn next_id(&self) -> u64 {
        self.next_id.fetch_add(1, Ordering::Relaxed)
    }

    /// The thread with the fewest connections; `own` on a tie. The kernel distributes connections
    /// over a port's sockets by address, so two busy ones can land on the same thread.
    pub(crate) fn least_loaded(&self, own: &Arc<Shard>) -> Arc<Shard> {
        let least = self.shards.iter().min_by_key(|shard| shard.count());
        match least {
            Some(least) if least.count() < own.count() => Arc::clone(least),
            _ => Arc::clone(own),
        }
    }

    /// Closes connections above the total, longest idle first, except on protected listeners.
    pub(crate) fn close_excess(&self) {
        let excess = self.admission.excess();
        if excess == 0 {
            return;
        }
        // One that is being polled is not idle. A tunnel always counts as that.
        let open = |shard: &Arc<Shard>| {
            shard.select(|member| {
                member.has_socket
                    && !member.is_polled.load(Ordering::Relaxed)
                    && !self.admission.is_protected(member.listener)
            })
        };
        let mut open: Vec<_> = self.shards.iter().flat_map(open).collect();
        open.shared_sort_by_key(|member| std::cmp::Reverse(member.quiet()));
        for member in open.into_iter().take(excess) {
            member.close();
        }
    }
}

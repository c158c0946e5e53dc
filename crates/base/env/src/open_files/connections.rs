//! The accepted connections of all listeners, and which of them gives way to a new one.
//!
//! While there is room, any port may take it. After that, a new connection evicts:
//!
//! 1. one that has had no traffic at all in its first [`IDLE_MIN`], on any port; or else
//! 2. the least recently used one of a port that has more connections than its own. That one must
//!    have been idle for [`IDLE_MIN`], unless the new one's port has a higher [`Priority`] or less
//!    than its guaranteed number.
//!
//! Otherwise it waits. So a leak on one port ends at that port's fair share.

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::os::fd::AsFd;
use std::pin::pin;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, LazyLock};
use std::task::{Context, Poll, Waker};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tokio::sync::Notify;

use super::DescriptorShares;
use super::shortage::{ADVICE, is_used_up_to};

pub(super) const IDLE_MIN: Duration = Duration::from_secs(10);
/// Each port is guaranteed this part of all connections.
const GUARANTEED_PART: usize = 32;
/// How often a waiting connection checks whether another has become idle.
const RETRY_PAUSE: Duration = Duration::from_millis(250);
const WARNING_INTERVAL_MS: u64 = 60_000;
/// Set in [`Activity::rank`] by the first traffic.
const HAD_TRAFFIC: u64 = 1 << 63;

static CONNECTIONS: LazyLock<Arc<Connections>> = LazyLock::new(Arc::default);
static STARTED: LazyLock<Instant> = LazyLock::new(Instant::now);

fn now_ms() -> u64 {
    STARTED.elapsed().as_millis() as u64
}

/// Whose port it is, in ascending order of importance.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Priority {
    /// HTTP, AMQP, PostgreSQL, or a connector.
    Service,
    /// A Kafka listener.
    Kafka,
    /// A Kafka listener that is reserved for other nodes.
    InterBroker,
}

#[derive(Debug, Default)]
pub(super) struct Connections {
    state: Mutex<State>,
    closed: Notify,
}

#[derive(Debug, Default)]
struct State {
    ports: BTreeMap<SocketAddr, Port>,
    /// The connections in `ports`.
    count: usize,
    /// Evicted connections that their tasks have not closed yet.
    closing: usize,
    next_id: u64,
    next_warning_ms: u64,
}

#[derive(Debug)]
struct Port {
    priority: Priority,
    /// By listed rank and ID. Traffic takes no lock, so a listed rank may be out of date.
    connections: BTreeMap<(u64, u64), Arc<Activity>>,
}

#[derive(Debug)]
struct Activity {
    /// The time of the last traffic with [`HAD_TRAFFIC`], or else the time of the accept. The
    /// lowest is evicted first.
    rank: AtomicU64,
    /// The rank under which the connection is listed. Changed only under the lock of the list.
    listed_rank: AtomicU64,
    eviction: Mutex<Eviction>,
}

#[derive(Debug, Default)]
struct Eviction {
    is_evicted: bool,
    /// The tasks that wait, by [`Direction`].
    wakers: [Option<Waker>; 2],
}

/// What a task waits for. Each direction of a connection can have its own task.
#[derive(Clone, Copy)]
pub(crate) enum Direction {
    Read,
    Write,
}

/// Counts a connection until it is dropped.
#[derive(Debug)]
pub(crate) struct Slot {
    connections: Arc<Connections>,
    port: SocketAddr,
    id: u64,
    activity: Arc<Activity>,
}

/// A connection that has been accepted, and needs a slot.
#[derive(Clone, Copy)]
pub(super) struct Arrival {
    pub(super) port: SocketAddr,
    pub(super) priority: Priority,
    pub(super) now_ms: u64,
    /// The number of connections that all ports share.
    pub(super) capacity: usize,
    /// Whether other users of descriptors have left none for more connections.
    pub(super) is_short: bool,
}

/// Waits until there is room for `socket`, which `port` has just accepted.
pub(crate) async fn admit(port: SocketAddr, priority: Priority, socket: &impl AsFd) -> Arc<Slot> {
    loop {
        let mut closed = pin!(CONNECTIONS.closed.notified());
        closed.as_mut().enable();
        let shares = DescriptorShares::current();
        let is_short = is_used_up_to(shares.accept_below, socket);
        let arrival =
            Arrival { port, priority, now_ms: now_ms(), capacity: shares.connections, is_short };
        if let Some(slot) = CONNECTIONS.try_admit(arrival) {
            return Arc::new(slot);
        }
        _ = tokio::time::timeout(RETRY_PAUSE, closed).await;
    }
}

/// Evicts the least recently used connection of the port that has the most.
pub(super) fn evict_one() {
    let guaranteed = guaranteed(DescriptorShares::current().connections);
    let mut state = CONNECTIONS.state.lock();
    if state.closing < guaranteed
        && let Some(&(count, port)) = state.ports_by_count().first()
        && count > guaranteed
    {
        state.evict(port);
    }
}

fn guaranteed(capacity: usize) -> usize {
    (capacity / GUARANTEED_PART).max(1)
}

impl Connections {
    pub(super) fn try_admit(self: &Arc<Self>, arrival: Arrival) -> Option<Slot> {
        let Arrival { port, priority, now_ms, .. } = arrival;
        let mut state = self.state.lock();
        let is_full = arrival.is_short || state.count >= arrival.capacity;
        let has_room = !is_full || state.make_room(arrival);
        let is_warning_due = is_full && now_ms >= state.next_warning_ms;
        if is_warning_due {
            state.next_warning_ms = now_ms + WARNING_INTERVAL_MS;
        }
        let fullest = is_warning_due.then(|| state.ports_by_count().first().copied()).flatten();
        let listed = has_room.then(|| state.list(port, priority, now_ms));
        drop(state);
        if let Some((count, fullest)) = fullest {
            tracing::warn!(
                "no file descriptors are left for more connections, so new ones wait or evict idle \
                 ones; {fullest} has {count}. Look for a client that leaks connections, or {ADVICE}"
            );
        }
        listed.map(|(id, activity)| Slot { connections: Arc::clone(self), port, id, activity })
    }
}

impl State {
    fn list(&mut self, port: SocketAddr, priority: Priority, now_ms: u64) -> (u64, Arc<Activity>) {
        let activity = Arc::new(Activity {
            rank: now_ms.into(),
            listed_rank: now_ms.into(),
            eviction: Mutex::default(),
        });
        self.next_id += 1;
        self.count += 1;
        let empty = || Port { priority, connections: BTreeMap::new() };
        let port = self.ports.entry(port).or_insert_with(empty);
        port.connections.insert((now_ms, self.next_id), Arc::clone(&activity));
        (self.next_id, activity)
    }

    /// Returns the ports with their numbers of connections, the fullest first.
    fn ports_by_count(&self) -> Vec<(usize, SocketAddr)> {
        let ports = self.ports.iter().map(|(address, port)| (port.connections.len(), *address));
        let mut ports: Vec<_> = ports.collect();
        ports.sort_unstable();
        ports.reverse();
        ports
    }

    /// Evicts a connection if the rules allow it. Returns whether the new one is admitted. It does
    /// not wait for the evicted one to close, or another port's would take its place.
    fn make_room(&mut self, arrival: Arrival) -> bool {
        let guaranteed = guaranteed(arrival.capacity);
        let own = self.ports.get(&arrival.port).map_or(0, |port| port.connections.len());
        if self.closing < guaranteed
            && let Some(port) = self.port_to_evict_from(arrival, own)
        {
            self.evict(port);
            return true;
        }
        // If connections are not what has used up the descriptors, somebody must get in to find out.
        own < guaranteed && self.count < arrival.capacity
    }

    fn port_to_evict_from(&mut self, arrival: Arrival, own: usize) -> Option<SocketAddr> {
        let guaranteed = guaranteed(arrival.capacity);
        let mut of_fuller_port = None;
        for (count, address) in self.ports_by_count() {
            let port = self.ports.get_mut(&address)?;
            let rank = port.lowest_rank()?;
            let idle = Duration::from_millis(arrival.now_ms.saturating_sub(rank & !HAD_TRAFFIC));
            if idle >= IDLE_MIN && rank & HAD_TRAFFIC == 0 {
                return Some(address);
            }
            let is_urgent = own < guaranteed || arrival.priority > port.priority;
            if count > guaranteed.max(own + 1) && (is_urgent || idle >= IDLE_MIN) {
                of_fuller_port = of_fuller_port.or(Some(address));
            }
        }
        of_fuller_port
    }

    fn evict(&mut self, address: SocketAddr) {
        let Some(port) = self.ports.get_mut(&address) else { return };
        port.lowest_rank();
        let Some(key) = port.connections.keys().next().copied() else { return };
        let Some(activity) = self.unlist(address, key) else { return };
        self.closing += 1;
        let mut eviction = activity.eviction.lock();
        eviction.is_evicted = true;
        eviction.wakers.iter().flatten().for_each(Waker::wake_by_ref);
    }

    fn unlist(&mut self, address: SocketAddr, key: (u64, u64)) -> Option<Arc<Activity>> {
        let port = self.ports.get_mut(&address)?;
        let activity = port.connections.remove(&key)?;
        if port.connections.is_empty() {
            self.ports.remove(&address);
        }
        self.count -= 1;
        Some(activity)
    }
}

impl Port {
    /// Lists connections under their current ranks until the first one's is up to date, and returns
    /// it. Ranks only grow, so no later one is lower.
    fn lowest_rank(&mut self) -> Option<u64> {
        for _ in 0..self.connections.len() {
            let first = self.connections.first_entry()?;
            let (listed_rank, id) = *first.key();
            let rank = first.get().rank.load(Ordering::Relaxed);
            if rank == listed_rank {
                break;
            }
            let activity = first.remove();
            activity.listed_rank.store(rank, Ordering::Relaxed);
            self.connections.insert((rank, id), activity);
        }
        self.connections.values().next().map(|first| first.rank.load(Ordering::Relaxed))
    }
}

impl Slot {
    pub(crate) fn note_traffic(&self) {
        self.note_traffic_at(now_ms());
    }

    pub(super) fn note_traffic_at(&self, now_ms: u64) {
        self.activity.rank.store(HAD_TRAFFIC | now_ms, Ordering::Relaxed);
    }

    /// Returns the error with which a wait ends once the connection is evicted.
    pub(crate) fn poll_evicted(&self, cx: &Context<'_>, direction: Direction) -> Poll<io::Error> {
        let mut eviction = self.activity.eviction.lock();
        if eviction.is_evicted {
            let cause = "evicted, since no file descriptors are left for new connections";
            return Poll::Ready(io::Error::new(io::ErrorKind::ConnectionAborted, cause));
        }
        let waker = &mut eviction.wakers[direction as usize];
        if !waker.as_ref().is_some_and(|waker| waker.will_wake(cx.waker())) {
            *waker = Some(cx.waker().clone());
        }
        Poll::Pending
    }
}

impl Drop for Slot {
    fn drop(&mut self) {
        let mut state = self.connections.state.lock();
        let key = (self.activity.listed_rank.load(Ordering::Relaxed), self.id);
        if state.unlist(self.port, key).is_none() {
            state.closing -= 1;
        }
        drop(state);
        self.connections.closed.notify_waiters();
    }
}

//! A network in memory with hosts, ports, connections and faults.

mod datagrams;
mod pipe;
mod port;

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};
use rustix::io::Errno;
use tokio::sync::Notify;

use super::socket::Socket;
use crate::Random;
use datagrams::Mailbox;
pub(super) use datagrams::SimDatagrams;
use pipe::{Pipe, WeakPipe};
pub(super) use pipe::{SimReader, SimWriter};
use port::Taken;
pub(super) use port::{SimListener, SimPort};

/// The network between the nodes of a [`Sim`](crate::Sim). Clones are the same network.
#[derive(Clone, Debug)]
pub struct SimNetwork(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    state: Mutex<State>,
    /// Notified when hosts can reach each other again.
    healed: Notify,
}

#[derive(Debug)]
struct State {
    random: Random,
    conditions: Conditions,
    hosts: Vec<(String, IpAddr)>,
    ports: BTreeMap<(IpAddr, u16), Taken>,
    /// Ports for datagrams, with the address on which each receives them.
    datagrams: BTreeMap<(IpAddr, u16), (IpAddr, Arc<Mailbox>)>,
    next_port: u16,
    next_taken: u64,
    connections: Vec<Connection>,
    /// The pairs of hosts that cannot reach each other. Each pair has the smaller address first.
    cut: BTreeSet<(IpAddr, IpAddr)>,
    /// The ports whose packets are dropped.
    blocked: BTreeSet<(IpAddr, u16)>,
    sent: BTreeMap<IpAddr, Arc<Mutex<Sent>>>,
}

/// What a host has written to its connections, also to those with itself.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Sent {
    /// About one for each request or response.
    pub writes: u64,
    pub bytes: u64,
}

#[derive(Debug)]
struct Connection {
    hosts: (IpAddr, IpAddr),
    /// The host and port that accepted it.
    server: (IpAddr, u16),
    pipes: [WeakPipe; 2],
}

/// The properties of the network.
#[derive(Clone, Copy, Debug)]
struct Conditions {
    latency_min: Duration,
    latency_max: Duration,
}

impl Conditions {
    fn latency(&self, random: &Random) -> Duration {
        let spread = self.latency_max.saturating_sub(self.latency_min).as_nanos() as u64;
        self.latency_min + Duration::from_nanos(random.below(spread + 1))
    }
}

const LOOPBACK: IpAddr = IpAddr::V4(Ipv4Addr::LOCALHOST);

/// The first port that can be chosen when port 0 is requested.
const FREE_PORTS_FROM: u16 = 49_152;

impl SimNetwork {
    pub(crate) fn new(random: Random) -> Self {
        let latency = Duration::ZERO;
        let conditions = Conditions { latency_min: latency, latency_max: latency };
        let state = State {
            random,
            conditions,
            hosts: Vec::new(),
            ports: BTreeMap::new(),
            datagrams: BTreeMap::new(),
            next_port: FREE_PORTS_FROM,
            next_taken: 0,
            connections: Vec::new(),
            cut: BTreeSet::new(),
            blocked: BTreeSet::new(),
            sent: BTreeMap::new(),
        };
        Self(Arc::new(Inner { state: Mutex::new(state), healed: Notify::new() }))
    }

    /// Adds a host with the next address of 10.0.0.0/16.
    pub(crate) fn add_host(&self, name: &str) -> IpAddr {
        let mut state = self.state();
        let [high, low] = (state.hosts.len() as u16 + 1).to_be_bytes();
        let address = IpAddr::V4(Ipv4Addr::new(10, 0, high, low));
        state.hosts.push((name.to_owned(), address));
        address
    }

    pub(crate) fn host(&self, address: IpAddr) -> SimHost {
        SimHost { network: self.clone(), address }
    }

    /// Frees the ports of a host and resets its connections after its process has ended.
    pub(crate) fn reset_host(&self, host: IpAddr) {
        let mut state = self.state();
        state.ports.retain(|(of, _), _| *of != host);
        state.datagrams.retain(|(of, _), _| *of != host);
        state.each_pipe(|hosts, pipe| {
            if hosts.0 == host || hosts.1 == host {
                pipe.reset();
            }
        });
    }

    /// Sets how long bytes travel from writer to reader. They stay in order. The latency is zero at
    /// first.
    pub fn set_latency(&self, range: std::ops::RangeInclusive<Duration>) {
        let mut state = self.state();
        state.conditions.latency_min = *range.start();
        state.conditions.latency_max = *range.end();
        state.conditions_changed();
    }

    /// Separates two hosts. Bytes on their way wait, and new connections wait, too: neither host
    /// gets an error.
    pub fn cut(&self, a: IpAddr, b: IpAddr) {
        let mut state = self.state();
        state.cut.insert(pair(a, b));
        state.each_pipe(|hosts, pipe| {
            if hosts == pair(a, b) {
                pipe.set_cut(true);
            }
        });
    }

    /// As [`cut`](Self::cut), for all connections to one port of a host.
    pub fn block(&self, host: IpAddr, port: u16) {
        let mut state = self.state();
        state.blocked.insert((host, port));
        let connections = state.connections.iter().filter(|it| it.server == (host, port));
        let pipes = connections.flat_map(|it| &it.pipes).filter_map(WeakPipe::upgrade);
        pipes.for_each(|pipe| pipe.set_cut(true));
    }

    /// Connects all hosts again.
    pub fn heal(&self) {
        let mut state = self.state();
        state.cut.clear();
        state.blocked.clear();
        state.each_pipe(|_, pipe| pipe.set_cut(false));
        self.0.healed.notify_waiters();
    }

    /// Resets every connection between two hosts.
    pub fn reset(&self, a: IpAddr, b: IpAddr) {
        self.state().each_pipe(|hosts, pipe| {
            if hosts == pair(a, b) {
                pipe.reset();
            }
        });
    }

    /// What a host has sent since the simulation began.
    pub fn sent_by(&self, host: IpAddr) -> Sent {
        self.state().sent.get(&host).map(|sent| *sent.lock()).unwrap_or_default()
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.state.lock()
    }
}

fn pair(a: IpAddr, b: IpAddr) -> (IpAddr, IpAddr) {
    (a.min(b), a.max(b))
}

impl State {
    /// Calls `visit` for the pipes of all open connections, and removes the closed ones.
    fn each_pipe(&mut self, mut visit: impl FnMut((IpAddr, IpAddr), &Pipe)) {
        self.connections.retain(|connection| {
            let open: Vec<Pipe> = connection.pipes.iter().filter_map(WeakPipe::upgrade).collect();
            for pipe in &open {
                visit(connection.hosts, pipe);
            }
            !open.is_empty()
        });
    }

    fn conditions_changed(&mut self) {
        let conditions = self.conditions;
        self.each_pipe(|_, pipe| pipe.set_conditions(conditions));
    }

    fn free_port(&mut self, host: IpAddr) -> io::Result<u16> {
        for _ in FREE_PORTS_FROM..=u16::MAX {
            let port = self.next_port;
            self.next_port = port.checked_add(1).unwrap_or(FREE_PORTS_FROM);
            let key = (host, port);
            if !self.ports.contains_key(&key) && !self.datagrams.contains_key(&key) {
                return Ok(port);
            }
        }
        Err(Errno::ADDRINUSE.into())
    }

    /// Creates a connection between two hosts. Returns the end that connects and the end that
    /// accepts.
    fn connection(&mut self, a: (IpAddr, SocketAddr), b: (IpAddr, SocketAddr)) -> [Socket; 2] {
        if self.connections.len() == self.connections.capacity() {
            self.each_pipe(|_, _| ());
        }
        let pipe = || Pipe::new(self.conditions, self.random.fork());
        let (forth, back) = (pipe(), pipe());
        let pipes = [forth.downgrade(), back.downgrade()];
        self.connections.push(Connection {
            hosts: pair(a.0, b.0),
            server: (b.0, b.1.port()),
            pipes,
        });
        let mut end = |input: &Pipe, output: &Pipe, (host, local), peer| {
            let reader = SimReader::new(input.clone());
            let sent = Arc::clone(self.sent.entry(host).or_default());
            let writer = SimWriter::new(output.clone(), sent);
            Socket::sim(SimSocket { reader, writer, local }, peer)
        };
        [end(&back, &forth, a, b.1), end(&forth, &back, b, a.1)]
    }
}

/// The network as one host sees it.
#[derive(Clone, Debug)]
pub(crate) struct SimHost {
    network: SimNetwork,
    address: IpAddr,
}

impl SimHost {
    /// Returns the port that an address names, or a free one.
    fn port(&self, state: &mut State, address: SocketAddr) -> io::Result<u16> {
        let ip = address.ip();
        if !(ip.is_loopback() || ip.is_unspecified() || ip == self.address) {
            return Err(Errno::ADDRNOTAVAIL.into());
        }
        match address.port() {
            0 => state.free_port(self.address),
            port => Ok(port),
        }
    }

    /// Returns the host that an address means.
    fn target(&self, address: SocketAddr) -> IpAddr {
        let is_own = address.ip().is_loopback() || address.ip().is_unspecified();
        if is_own { self.address } else { address.ip() }
    }

    pub(super) fn count_sent(&self, bytes: usize) {
        let mut state = self.network.state();
        let mut sent = state.sent.entry(self.address).or_default().lock();
        sent.writes += 1;
        sent.bytes += bytes as u64;
    }

    pub(super) fn bind_datagrams(&self, address: SocketAddr) -> io::Result<SimDatagrams> {
        let mut state = self.network.state();
        let port = self.port(&mut state, address)?;
        if state.datagrams.contains_key(&(self.address, port)) {
            return Err(Errno::ADDRINUSE.into());
        }
        let mailbox = Arc::new(Mailbox::default());
        state.datagrams.insert((self.address, port), (address.ip(), Arc::clone(&mailbox)));
        Ok(SimDatagrams::new(self.clone(), SocketAddr::new(address.ip(), port), mailbox))
    }

    pub(super) fn bind(&self, address: SocketAddr) -> io::Result<SimPort> {
        let mut state = self.network.state();
        let ip = address.ip();
        let port = self.port(&mut state, address)?;
        if state.ports.contains_key(&(self.address, port)) {
            return Err(Errno::ADDRINUSE.into());
        }
        let id = state.next_taken;
        state.next_taken += 1;
        state.ports.insert((self.address, port), Taken::new(id, ip));
        Ok(SimPort::new(self.clone(), SocketAddr::new(ip, port), id))
    }

    pub(super) async fn connect(&self, address: SocketAddr) -> io::Result<Socket> {
        let own = address.ip().is_loopback() || address.ip().is_unspecified();
        let target = self.target(address);
        loop {
            let healed = self.network.0.healed.notified();
            let cut = self.network.state().cut.contains(&pair(self.address, target));
            if !cut && !self.network.state().blocked.contains(&(target, address.port())) {
                break;
            }
            healed.await;
        }
        let latency = {
            let state = self.network.state();
            state.conditions.latency(&state.random)
        };
        tokio::time::sleep(latency).await;

        let mut state = self.network.state();
        if !state.hosts.iter().any(|(_, host)| *host == target) {
            return Err(Errno::HOSTUNREACH.into());
        }
        let local = if own { LOOPBACK } else { self.address };
        let local = SocketAddr::new(local, state.free_port(self.address)?);
        let ip = if address.ip().is_unspecified() { LOOPBACK } else { address.ip() };
        let reachable = |taken: &Taken| taken.accepts(ip);
        if !state.ports.get(&(target, address.port())).is_some_and(reachable) {
            return Err(Errno::CONNREFUSED.into());
        }
        let [near, far] = state.connection((self.address, local), (target, address));
        if let Some(taken) = state.ports.get_mut(&(target, address.port())) {
            taken.offer(far);
        }
        Ok(near)
    }

    pub(super) fn resolve(&self, host: &str, port: u16) -> io::Result<Vec<SocketAddr>> {
        let ip = match host.parse() {
            Ok(ip) => Some(ip),
            Err(_) if host == "localhost" => Some(LOOPBACK),
            Err(_) => {
                let state = self.network.state();
                state.hosts.iter().find(|(name, _)| name == host).map(|(_, address)| *address)
            }
        };
        Ok(ip.map(|ip| SocketAddr::new(ip, port)).into_iter().collect())
    }
}

/// One end of a simulated connection.
#[derive(Debug)]
pub(super) struct SimSocket {
    reader: SimReader,
    writer: SimWriter,
    local: SocketAddr,
}

impl SimSocket {
    pub(super) fn give_up_after(&mut self, silence_max: Duration) {
        self.reader.give_up_after(silence_max);
    }

    pub(super) fn local_address(&self) -> SocketAddr {
        self.local
    }

    pub(super) fn split(self) -> (SimReader, SimWriter) {
        (self.reader, self.writer)
    }
}

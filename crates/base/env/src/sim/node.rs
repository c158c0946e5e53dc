//! A simulated host, with the state that survives its process.

use std::net::IpAddr;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};

use super::SimClock;
use super::process::BlockingDelay;
use super::{SimCore, SimProcess};
use crate::{Clock, Env, Network, SimDisk};

/// A host of a [`Sim`](super::Sim) with name, address, disk and clock. A process on it can start,
/// die and start again. Clones are the same host.
#[derive(Clone, Debug)]
pub struct SimNode(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    core: Arc<SimCore>,
    address: IpAddr,
    disk: SimDisk,
    clock: SimClock,
    delay: Arc<BlockingDelay>,
    process: Mutex<Option<Arc<SimProcess>>>,
}

impl SimNode {
    pub(super) fn new(core: Arc<SimCore>, name: &str) -> Self {
        let address = core.network.add_host(name);
        let clock = core.clock.with_own_skew();
        let (disk, delay, process) = (SimDisk::new(), Arc::default(), Mutex::default());
        Self(Arc::new(Inner { core, address, disk, clock, delay, process }))
    }

    /// Starts a process on the disk in its present state. Kills the running process first, if there
    /// is one.
    #[must_use]
    pub fn start(&self) -> Env {
        self.kill();
        let inner = &self.0;
        let process = Arc::new(SimProcess::new(Arc::clone(&inner.core), Arc::clone(&inner.delay)));
        *self.process() = Some(Arc::clone(&process));
        let clock = Clock::sim(inner.clock.clone());
        let files = inner.disk.files_at(Some(clock.clone()));
        let network = Network::sim(inner.core.network.host(inner.address));
        Env::of_process(clock, inner.core.random.fork(), files, network, process)
    }

    /// Kills the process (`kill -9`): its tasks end, its connections are reset, and the disk keeps
    /// all writes.
    pub fn kill(&self) {
        if let Some(process) = self.process().take() {
            process.abort_tasks();
            self.0.core.network.reset_host(self.0.address);
            self.0.disk.process_crash();
        }
    }

    /// Simulates a power loss. This is like [`kill`](Self::kill), but the disk also loses unsynced
    /// data; the seed decides how much.
    pub fn power_loss(&self) {
        self.kill();
        self.0.disk.power_loss(&self.0.core.random);
    }

    /// Hangs the process (SIGSTOP): none of its tasks runs, but its connections stay open and new
    /// ones are still established.
    pub fn pause(&self) {
        if let Some(process) = &*self.process() {
            process.pause.begin();
        }
    }

    /// Lets a paused process continue (SIGCONT).
    pub fn resume(&self) {
        if let Some(process) = &*self.process() {
            process.pause.end();
        }
    }

    /// Asks the process to end, as SIGTERM does.
    pub fn terminate(&self) {
        if let Some(process) = &*self.process() {
            process.terminate();
        }
    }

    /// Delays all blocking work (fsync, recovery, checkpoints), like a slow disk. Each delay is a
    /// random time from `range`. This also applies to processes that start later. There is no delay
    /// at first.
    pub fn set_blocking_delay(&self, range: RangeInclusive<Duration>) {
        self.0.delay.set(*range.start(), *range.end());
    }

    /// Returns the disk, so that a test can disturb it.
    #[must_use]
    pub fn disk(&self) -> &SimDisk {
        &self.0.disk
    }

    /// Returns the address. Other nodes can use it or the host's name.
    #[must_use]
    pub fn address(&self) -> IpAddr {
        self.0.address
    }

    /// Sets how far this node's wall clock is ahead of the simulation's; negative if it is behind.
    pub fn set_clock_skew_ms(&self, skew_ms: i64) {
        self.0.clock.set_skew_ms(skew_ms);
    }

    fn process(&self) -> MutexGuard<'_, Option<Arc<SimProcess>>> {
        self.0.process.lock()
    }
}

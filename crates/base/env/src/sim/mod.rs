//! A simulation: nodes with their own disks and clocks on one network, with one thread, one virtual
//! time and one seed.

mod clock;
mod node;
mod pause;
mod process;

use std::sync::Arc;

use parking_lot::Mutex;
use tokio::runtime::{Builder, Runtime};

pub(crate) use clock::SimClock;
pub use node::SimNode;
pub(crate) use process::SimProcess;

use crate::erased::{self, MainFuture};
use crate::network::SimNetwork;
use crate::{Clock, Random};

/// 2026-01-01 00:00:00 UTC, the start of every simulation.
const START_WALL_MS: i64 = 1_767_225_600_000;

/// A simulation. Time stops while any task can run, and jumps to the next timer when none can.
/// Dropping the simulation ends all its tasks.
#[derive(Debug)]
pub struct Sim {
    core: Arc<SimCore>,
    nodes: Mutex<Vec<SimNode>>,
}

/// The parts that the nodes of a simulation share.
#[derive(Debug)]
pub(crate) struct SimCore {
    /// `None` only while the simulation is dropped.
    runtime: Option<Runtime>,
    clock: SimClock,
    random: Random,
    network: SimNetwork,
}

impl Sim {
    /// Creates a simulation without nodes. All its random choices follow from `seed`.
    ///
    /// # Panics
    /// If the system cannot create an event queue.
    #[must_use]
    pub fn new(seed: u64) -> Self {
        Self { core: SimCore::new(seed), nodes: Mutex::default() }
    }

    /// Adds a node: a host with this name, its own address and an empty disk.
    #[must_use]
    pub fn node(&self, name: &str) -> SimNode {
        let node = SimNode::new(Arc::clone(&self.core), name);
        self.nodes.lock().push(node.clone());
        node
    }

    /// Runs the simulation until `main` has finished.
    pub fn block_on<F: Future>(&self, main: F) -> F::Output {
        erased::run(main, &|main| self.core.block_on(main))
    }

    /// Returns the clock without any node's skew.
    #[must_use]
    pub fn clock(&self) -> Clock {
        Clock::sim(self.core.clock.clone())
    }

    /// Returns the simulation's random numbers, for the choices of the test itself.
    #[must_use]
    pub fn random(&self) -> &Random {
        &self.core.random
    }

    /// Returns the network between the nodes, so that a test can disturb it.
    #[must_use]
    pub fn network(&self) -> &SimNetwork {
        &self.core.network
    }
}

/// Creates a node in its own simulation, which lives as long as the node's tasks.
pub(crate) fn lone_node(seed: u64) -> SimNode {
    SimNode::new(SimCore::new(seed), "node")
}

impl SimCore {
    fn new(seed: u64) -> Arc<Self> {
        let runtime = Builder::new_current_thread()
            .enable_time()
            .start_paused(true)
            .build()
            .unwrap_or_else(|error| panic!("no runtime for a simulation: {error}"));
        let random = Random::seeded(seed);
        let clock = SimClock::new(runtime.handle().clone(), START_WALL_MS);
        let network = SimNetwork::new(random.fork());
        Arc::new(Self { runtime: Some(runtime), clock, random, network })
    }

    fn runtime(&self) -> &Runtime {
        match &self.runtime {
            Some(runtime) => runtime,
            None => unreachable!("the runtime is there until the simulation is dropped"),
        }
    }

    fn block_on(&self, main: MainFuture<'_>) {
        self.runtime().block_on(main);
    }
}

impl Drop for Sim {
    fn drop(&mut self) {
        for node in self.nodes.get_mut() {
            node.kill();
        }
        // The tasks hold references to the simulation. Unless it runs once more to drop them, it
        // would never be freed.
        if tokio::runtime::Handle::try_current().is_err() {
            self.block_on(tokio::task::yield_now());
        }
    }
}

impl Drop for SimCore {
    fn drop(&mut self) {
        if let Some(runtime) = self.runtime.take() {
            runtime.shutdown_background();
        }
    }
}

//! Faults of the nodes of a cluster. Each node has its own, so several can happen at a time.

use std::time::Duration;

use env::{Random, Sim, SimNode};
use tokio::sync::Mutex;

use super::replicas::Replicas;
use crate::faults::ProcessFault;
use crate::history::{Event, History};
use crate::host::Host;
use crate::plan::Plan;

/// Something that happens to one node. Times are in milliseconds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum NodeFault {
    /// `kill -9`; the process starts again after this time.
    Kill(u64),
    /// The disk loses what was not synced.
    PowerLoss(u64),
    /// An orderly stop.
    Stop(u64),
    /// The other nodes cannot be reached, but clients can.
    Apart(u64),
    /// Nobody can be reached.
    CutOff(u64),
    /// The process hangs with its connections open, as after SIGSTOP.
    Hang(u64),
    /// All connections to the other nodes break.
    Reset,
    /// Blocking work takes up to this long, for two seconds.
    SlowDisk(u64),
    /// Bytes between any two hosts take up to this long, for two seconds.
    Latency(u64),
    /// The wall clock jumps by this much.
    Clock(i64),
}

/// Draws the faults of a node, ordered by time.
pub(super) fn draw(random: &Random, span: Duration) -> Vec<(Duration, NodeFault)> {
    let span_ms = span.as_millis() as u64;
    let short = || 1 + random.below(3_000);
    let pause = || match random.below(4) {
        0 => 1 + random.below(50),
        1 => 4_000 + random.below(8_000),
        _ => short(),
    };
    let mut faults: Vec<(Duration, NodeFault)> = (0..random.below(6))
        .map(|_| {
            let fault = match random.below(19) {
                0..4 => NodeFault::Kill(pause()),
                4..6 => NodeFault::PowerLoss(pause()),
                6..8 => NodeFault::Stop(pause()),
                8..10 => NodeFault::Apart(pause()),
                10..12 => NodeFault::CutOff(pause()),
                12 => NodeFault::Reset,
                13 => NodeFault::SlowDisk(100 + random.below(1_500)),
                14 => NodeFault::Latency(1 + random.below(300)),
                15..18 => NodeFault::Hang(pause()),
                _ => NodeFault::Clock(random.below(20_000) as i64 - 10_000),
            };
            (Duration::from_millis(random.below(span_ms)), fault)
        })
        .collect();
    faults.sort_by_key(|(at, _)| *at);
    faults
}

/// Everything that faults can affect.
pub(super) struct Harm<'a> {
    plan: &'a Plan,
    sim: &'a Sim,
    nodes: &'a [SimNode],
    history: &'a History,
    replicas: &'a Replicas<'a>,
    begun: tokio::time::Instant,
    /// For each node, held while it has a fault.
    struck: Vec<Mutex<()>>,
}

impl<'a> Harm<'a> {
    pub(super) fn new(
        plan: &'a Plan,
        sim: &'a Sim,
        nodes: &'a [SimNode],
        history: &'a History,
        replicas: &'a Replicas<'a>,
    ) -> Self {
        let begun = sim.clock().now();
        let struck = nodes.iter().map(|_| Mutex::new(())).collect();
        Self { plan, sim, nodes, history, replicas, begun, struck }
    }

    /// The faults of one node, one after the other.
    pub(super) async fn life(&self, nth: usize, process: &Host<'_>) {
        let end = self.begun + self.plan.faults_for;
        for (at, fault) in &self.plan.node_faults[nth] {
            tokio::time::sleep_until(self.begun + *at).await;
            if tokio::time::Instant::now() >= end {
                break;
            }
            self.inject(nth, process, *fault).await;
        }
        tokio::time::sleep_until(end).await;
    }

    /// Waits for the end of the node's current fault, and then carries this one out.
    pub(super) async fn inject(&self, nth: usize, process: &Host<'_>, fault: NodeFault) {
        let _struck = self.struck[nth].lock().await;
        self.note(nth, &format!("{fault:?}"));
        self.strike(nth, process, fault).await;
        self.note(nth, "is back");
    }

    fn note(&self, nth: usize, what: &str) {
        self.history.add(None, Event::Fault(format!("n{}: {what}", nth + 1)));
    }

    async fn strike(&self, nth: usize, process: &Host<'_>, fault: NodeFault) {
        let (node, network) = (&self.nodes[nth], self.sim.network());
        let ms = Duration::from_millis;
        // What is on the disks before some of it may be cut off.
        self.replicas.look();
        match fault {
            NodeFault::Kill(pause) => process.apply(ProcessFault::Kill { pause: ms(pause) }).await,
            NodeFault::Stop(pause) => process.apply(ProcessFault::Stop { pause: ms(pause) }).await,
            NodeFault::PowerLoss(pause) => {
                process.apply(ProcessFault::PowerLoss { pause: ms(pause) }).await
            }
            NodeFault::Apart(pause) | NodeFault::CutOff(pause) => {
                for other in self.others(nth) {
                    network.cut(node.address(), other.address());
                }
                if matches!(fault, NodeFault::CutOff(_)) {
                    self.replicas.clients().for_each(|client| network.cut(node.address(), client));
                }
                tokio::time::sleep(ms(pause)).await;
                // It also ends what separates other nodes.
                network.heal();
            }
            NodeFault::Hang(pause) => {
                node.pause();
                tokio::time::sleep(ms(pause)).await;
                node.resume();
            }
            NodeFault::Reset => {
                self.others(nth).for_each(|it| network.reset(node.address(), it.address()));
            }
            NodeFault::SlowDisk(longest) => {
                node.set_blocking_delay(Duration::ZERO..=ms(longest));
                tokio::time::sleep(ms(2_000)).await;
                node.set_blocking_delay(Duration::ZERO..=ms(self.plan.disk_ms));
            }
            NodeFault::Latency(longest) => {
                network.set_latency(Duration::ZERO..=ms(longest));
                tokio::time::sleep(ms(2_000)).await;
                network.set_latency(Duration::ZERO..=ms(1));
            }
            NodeFault::Clock(skew) => node.set_clock_skew_ms(skew),
        }
    }

    fn others(&self, nth: usize) -> impl Iterator<Item = &SimNode> {
        self.nodes.iter().enumerate().filter(move |(other, _)| *other != nth).map(|(_, node)| node)
    }

    /// Ends all faults that are still active, but leaves the clocks as they are.
    pub(super) fn heal(&self) {
        self.sim.network().heal();
        self.sim.network().set_latency(Duration::ZERO..=Duration::from_millis(1));
    }
}

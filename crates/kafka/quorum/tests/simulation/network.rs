//! Messages on their way, and how they get lost.

use std::collections::{BTreeMap, BTreeSet};

use quorum::NodeId;
use quorum::message::{Request, RequestId, Response};

use super::random::Rng;

/// Something that happens at a given time.
#[derive(Clone, Debug)]
pub(crate) enum Happening {
    Request { from: NodeId, life: u32, request_id: RequestId, to: NodeId, request: Request },
    Response { to: NodeId, life: u32, request_id: RequestId, response: Option<Response> },
    Flush { node: NodeId, life: u32 },
    Tick { node: NodeId, life: u32 },
    Restart { node: NodeId },
    Fault,
    Load,
    Change,
    Snapshot,
}

/// The future events in order.
#[derive(Debug, Default)]
pub(crate) struct Schedule {
    queue: BTreeMap<(u64, u64), Happening>,
    count: u64,
}

impl Schedule {
    pub(crate) fn at(&mut self, time: u64, happening: Happening) {
        self.count += 1;
        self.queue.insert((time, self.count), happening);
    }

    pub(crate) fn next(&mut self) -> Option<(u64, Happening)> {
        self.queue.pop_first().map(|((time, _), happening)| (time, happening))
    }
}

/// The connections between nodes, and how unreliable they are.
#[derive(Debug, Default)]
pub(crate) struct Network {
    /// These nodes can reach each other, but not the others. Empty if all nodes are connected.
    pub(crate) island: BTreeSet<NodeId>,
    /// The percentage of messages that are lost.
    pub(crate) loss: u64,
    /// Messages take no time, so that an exchange without a pause never ends, and is noticed.
    pub(crate) is_instant: bool,
}

impl Network {
    /// Returns when a message sent now arrives; `None` if it is lost.
    pub(crate) fn delivery(
        &self,
        from: NodeId,
        to: NodeId,
        now: u64,
        rng: &mut Rng,
    ) -> Option<u64> {
        let is_cut = self.island.contains(&from) != self.island.contains(&to);
        if is_cut || rng.chance(self.loss) {
            return None;
        }
        let slow = if rng.chance(5) { 150 } else { 10 };
        Some(if self.is_instant { now } else { now + 1 + rng.below(slow) })
    }
}

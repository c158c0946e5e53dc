//! Finds nodes that have gone silent without closing their connections.
//!
//! Every node pings every voter. A voter *suspects* a node that it has not heard for the timeout,
//! and its own pings list its suspects. A failure is *confirmed* once a majority of the voters,
//! and at least two, suspect the same process.
//!
//! An overloaded host must not be taken for a failed one, so:
//! - time in which this node was not scheduled does not count as any peer's silence;
//! - a node whose pings have been late gets a longer timeout;
//! - a node that receives no pings from a majority suspects no peer, since the fault is probably
//!   its own.
//!
//! A node that never pings, such as Apache Kafka, is never suspected.

use std::collections::BTreeMap;

use wire::Uuid;

use crate::types::{Millis, NodeId};

/// The time between two pings to one voter, and the longest time between two checks.
pub const PING_INTERVAL: Millis = 250;
/// The maximum number of nodes that are watched, and of suspects in a ping.
const NODES_MAX: usize = 10_000;
/// A late ping raises its sender's timeout for between one and two of these periods.
const GAP_MEMORY: Millis = 30_000;
/// After this many timeouts a silent node is forgotten. Its broker session has expired by then, and
/// its next process may be one that never pings.
const FORGOTTEN_AFTER: Millis = 10;

/// A ping, or the response to one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Ping {
    pub node: NodeId,
    /// Identifies the sender's process. Its broker registers with the same ID.
    pub incarnation: Uuid,
    /// The incarnations that the sender suspects.
    pub suspects: Vec<Uuid>,
}

/// A process that has been silent for longer than its timeout.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Suspect {
    pub node: NodeId,
    pub incarnation: Uuid,
    /// The time since its last ping, without this node's own stalls.
    pub silent_ms: Millis,
    /// True if enough other voters suspect it, too.
    pub is_confirmed: bool,
}

#[derive(Debug)]
pub struct FailureDetector {
    local: NodeId,
    timeout: Millis,
    voters: Vec<NodeId>,
    nodes: BTreeMap<NodeId, Watched>,
    /// When the next check is due; `None` while no node is watched.
    due: Option<Millis>,
    /// The sum of the delays of all checks. The times in `nodes` leave it out.
    stalled: Millis,
    /// True from the moment that no majority is heard until a voter is heard again.
    is_isolated: bool,
}

#[derive(Debug)]
struct Watched {
    incarnation: Uuid,
    heard_at: Millis,
    suspects: Vec<Uuid>,
    /// The longest gap between two pings in the period `gaps_period`, and in the one before.
    gaps: [Millis; 2],
    gaps_period: Millis,
}

impl Watched {
    fn longest_gap(&self) -> Millis {
        self.gaps[0].max(self.gaps[1])
    }

    fn deadline(&self, timeout: Millis) -> Millis {
        self.heard_at + timeout.max(with_margin(self.longest_gap()))
    }

    fn heard(&mut self, now: Millis, timeout: Millis) {
        let period = now / GAP_MEMORY;
        match period - self.gaps_period {
            0 => {}
            1 => self.gaps = [0, self.gaps[0]],
            _ => self.gaps = [0, 0],
        }
        self.gaps_period = period;
        let gap = now - self.heard_at;
        // A longer gap was an outage, which says nothing about the node's load.
        if gap < with_margin(timeout) {
            self.gaps[0] = self.gaps[0].max(gap);
        }
        self.heard_at = now;
    }
}

fn with_margin(time: Millis) -> Millis {
    time * 5 / 2
}

impl FailureDetector {
    /// Creates a detector that suspects a punctual node after `timeout`.
    pub fn new(local: NodeId, timeout: Millis) -> Self {
        let (voters, nodes) = Default::default();
        Self { local, timeout, voters, nodes, due: None, stalled: 0, is_isolated: false }
    }

    pub fn set_voters(&mut self, voters: Vec<NodeId>) {
        self.voters = voters;
    }

    /// Records a ping. Returns true if it may change the suspects, so that a check is due at once.
    pub fn heard(&mut self, ping: Ping, now: Millis) -> bool {
        let Ping { node, incarnation, mut suspects } = ping;
        let now = self.without_stalls(now);
        if node == self.local || self.nodes.len() >= NODES_MAX && !self.nodes.contains_key(&node) {
            return false;
        }
        if self.is_isolated && self.voters.contains(&node) {
            // Connections recover one after the other.
            self.is_isolated = false;
            self.nodes.values_mut().for_each(|watched| watched.heard_at = now);
        }
        // Only the suspicions of voters count.
        suspects.truncate(if self.voters.contains(&node) { NODES_MAX } else { 0 });
        suspects.shrink_to_fit();
        match self.nodes.get_mut(&node).filter(|watched| watched.incarnation == incarnation) {
            Some(watched) => {
                let is_news = watched.deadline(self.timeout) <= now || watched.suspects != suspects;
                watched.heard(now, self.timeout);
                watched.suspects = suspects;
                is_news
            }
            None => {
                let (gaps, gaps_period) = ([0, 0], now / GAP_MEMORY);
                let watched = Watched { incarnation, heard_at: now, suspects, gaps, gaps_period };
                self.nodes.insert(node, watched);
                true
            }
        }
    }

    /// Returns the suspects. The driver must call this at [`next_check`](Self::next_check), on the
    /// thread that receives pings, because a late call is how this node notices its own stall.
    pub fn check(&mut self, now: Millis) -> Vec<Suspect> {
        let (timeout, now) = (self.timeout, self.without_stalls(now));
        self.nodes.retain(|_, watched| now - watched.heard_at < FORGOTTEN_AFTER * timeout);
        let deadlines = self.nodes.values().map(|watched| watched.deadline(timeout));
        let next = deadlines.filter(|at| *at > now).fold(now + PING_INTERVAL, Millis::min);
        self.due = (!self.nodes.is_empty()).then_some(next + self.stalled);

        let is_silent = |watched: &Watched| watched.deadline(timeout) <= now;
        let (silent, heard): (Vec<&Watched>, Vec<&Watched>) =
            self.voters.iter().filter_map(|id| self.nodes.get(id)).partition(|it| is_silent(it));
        let majority = self.voters.len() / 2 + 1;
        self.is_isolated |= !silent.is_empty() && self.voters.len() - silent.len() < majority;
        if self.is_isolated {
            return Vec::new();
        }
        let is_voter = self.voters.contains(&self.local);
        let suspect = |(node, watched): (&NodeId, &Watched)| {
            let Watched { incarnation, heard_at, .. } = *watched;
            let others = heard.iter().filter(|it| it.suspects.contains(&incarnation)).count();
            let is_confirmed = is_voter && others > 0 && others + 1 >= majority;
            Suspect { node: *node, incarnation, silent_ms: now - heard_at, is_confirmed }
        };
        self.nodes.iter().filter(|(_, watched)| is_silent(watched)).map(suspect).collect()
    }

    pub fn next_check(&self) -> Option<Millis> {
        self.due
    }

    /// Returns each watched node with the longest recent gap between two of its pings.
    pub fn longest_gaps(&self) -> impl Iterator<Item = (NodeId, Millis)> {
        self.nodes.iter().map(|(node, watched)| (*node, watched.longest_gap()))
    }

    /// Adds the delay of an overdue check to the stalls, and returns the time without them.
    fn without_stalls(&mut self, now: Millis) -> Millis {
        if let Some(due) = self.due.as_mut().filter(|due| **due < now) {
            self.stalled += now - *due;
            *due = now;
        }
        now - self.stalled
    }
}

#[cfg(test)]
mod tests;

//! Node 1 watches the others, with a timeout of 1.2 s.

use super::*;

struct Watcher {
    detector: FailureDetector,
    now: Millis,
    /// The result of the last check, as node and whether it is confirmed.
    suspects: Vec<(NodeId, bool)>,
}

fn incarnation(node: NodeId) -> Uuid {
    Uuid([node as u8; 16])
}

impl Watcher {
    /// Returns a watcher that has just heard the nodes 2 to 6.
    fn new(voters: &[NodeId]) -> Self {
        let mut detector = FailureDetector::new(1, 1_200);
        detector.set_voters(voters.to_vec());
        let mut watcher = Self { detector, now: 0, suspects: Vec::new() };
        watcher.pass(1_000, &[2, 3, 4, 5, 6]);
        watcher
    }

    fn ping(&mut self, node: NodeId, suspects: &[NodeId]) {
        let suspects = suspects.iter().copied().map(incarnation).collect();
        let ping = Ping { node, incarnation: incarnation(node), suspects };
        if self.detector.heard(ping, self.now) {
            self.check();
        }
    }

    fn check(&mut self) {
        let suspects = self.detector.check(self.now);
        self.suspects = suspects.iter().map(|it| (it.node, it.is_confirmed)).collect();
    }

    /// Lets time pass with punctual checks, and punctual pings of `alive`.
    fn pass(&mut self, time: Millis, alive: &[NodeId]) {
        for _ in 0..time {
            self.now += 1;
            if self.now.is_multiple_of(PING_INTERVAL) {
                alive.iter().for_each(|node| self.ping(*node, &[]));
            }
            if self.detector.next_check().is_some_and(|due| due <= self.now) {
                self.check();
            }
        }
    }
}

#[test]
fn a_silent_node_is_suspected_and_then_confirmed_by_a_majority() {
    let mut watcher = Watcher::new(&[1, 2, 3, 4, 5]);
    watcher.pass(1_199, &[2, 3, 4, 6]);
    assert_eq!(watcher.suspects, []);
    watcher.pass(1, &[]);
    assert_eq!(watcher.suspects, [(5, false)]);
    watcher.ping(2, &[5]);
    watcher.ping(6, &[5]);
    assert_eq!(watcher.suspects, [(5, false)], "6 is not a voter");
    watcher.ping(3, &[5]);
    assert_eq!(watcher.suspects, [(5, true)]);
    watcher.ping(5, &[]);
    assert_eq!(watcher.suspects, []);
}

#[test]
fn neither_a_single_voter_nor_an_observer_confirms() {
    for voters in [&[1][..], &[2, 3, 4]] {
        let mut watcher = Watcher::new(voters);
        watcher.pass(1_200, &[2, 3, 4, 5]);
        (2..=5).for_each(|node| watcher.ping(node, &[6]));
        assert_eq!(watcher.suspects, [(6, false)]);
    }
}

#[test]
fn a_voter_that_is_silent_itself_is_no_witness() {
    let mut watcher = Watcher::new(&[1, 2, 3]);
    watcher.ping(2, &[4]);
    watcher.pass(1_200, &[3, 5, 6]);
    assert_eq!(watcher.suspects, [(2, false), (4, false)]);
}

#[test]
fn a_stall_of_this_node_is_nobodys_silence() {
    let mut watcher = Watcher::new(&[1, 2, 3]);
    watcher.now += 8_000;
    watcher.ping(2, &[]);
    watcher.check();
    assert_eq!(watcher.suspects, []);
    watcher.pass(1_000, &[2, 3, 4, 5]);
    assert_eq!(watcher.suspects, [(6, false)]);
}

#[test]
fn late_pings_raise_the_timeout_for_a_while_and_an_outage_does_not() {
    let (others, all) = ([2, 3, 4, 5], [2, 3, 4, 5, 6]);
    let mut watcher = Watcher::new(&[1, 2, 3]);
    watcher.pass(1_000, &others);
    watcher.ping(6, &[]);
    watcher.pass(2_499, &others);
    assert_eq!(watcher.suspects, []);
    watcher.pass(1_501, &others);
    assert_eq!(watcher.suspects, [(6, false)]);
    watcher.pass(2 * GAP_MEMORY, &all);
    watcher.pass(5_000, &others);
    watcher.pass(1_000, &all);
    watcher.pass(1_200, &others);
    assert_eq!(watcher.suspects, [(6, false)]);
}

#[test]
fn an_isolated_node_suspects_nobody_and_starts_again_when_it_hears_a_voter() {
    let mut watcher = Watcher::new(&[1, 2, 3]);
    watcher.pass(5_000, &[6]);
    assert_eq!(watcher.suspects, []);
    watcher.ping(2, &[3]);
    watcher.pass(1_199, &[2, 4, 5, 6]);
    assert_eq!(watcher.suspects, []);
    watcher.pass(1, &[]);
    assert_eq!(watcher.suspects, [(3, false)]);
}

#[test]
fn a_node_that_stays_silent_is_forgotten_and_no_check_is_due_without_nodes() {
    let mut watcher = Watcher::new(&[1, 2, 3]);
    watcher.pass(12_250, &[2, 3, 4, 5]);
    assert_eq!(watcher.suspects, []);
    watcher.pass(12_500, &[]);
    assert_eq!(watcher.detector.next_check(), None);
}

//! Failover from a host that goes silent with its connections open, and none from a slow one.

use std::net::SocketAddr;
use std::time::Duration;

use client_core::{Admin, Cluster, NewTopic};
use env::{Env, Sim, SimNode};

use crate::coordinators::{client_of, start_node};
use crate::support::{TOPIC, http, start_together};

const FAILOVER_MAX: Duration = Duration::from_secs(2);
const SECOND: Duration = Duration::from_secs(1);

/// Three voters and a fourth broker. Node `n` leads partition `n - 1` of a topic.
struct World<'a> {
    sim: &'a Sim,
    hosts: &'a [SimNode],
    env: Env,
}

fn in_a_cluster(seed: u64, test: impl AsyncFnOnce(&World<'_>)) {
    let sim = Sim::new(seed);
    let (hosts, user) = (["n1", "n2", "n3", "n4"].map(|name| sim.node(name)), sim.node("user"));
    sim.block_on(async {
        let start = |env, id| async move {
            let voter: &[_] = &[("metrics.listeners", "http://0.0.0.0:9404")];
            let broker = &[("process.roles", "broker"), ("listeners", "PLAINTEXT://:9092")];
            start_node(&env, id, if id < 4 { voter } else { broker }).await
        };
        let _nodes = start_together(&hosts, start).await;
        let world = World { sim: &sim, hosts: &hosts, env: user.start() };
        let on = |first: i32| vec![first, first % 4 + 1, (first + 1) % 4 + 1];
        let assignment = [1, 2, 3, 4].map(on).into();
        let topic = NewTopic { name: TOPIC, assignment, ..NewTopic::default() };
        let created = Admin::new(&world.client(1)).create_topics(vec![topic]).await;
        assert!(created.expect("a response").iter().all(|(_, result)| result.is_ok()));
        world.env.sleep(3 * SECOND + SECOND * (seed as u32 % 10) / 10).await;
        test(&world).await;
    });
}

impl World<'_> {
    fn client(&self, node: usize) -> Cluster {
        client_of(&self.env, &format!("n{node}:9092"))
    }

    /// Returns the leader and the leader epoch of each partition.
    async fn leaders(cluster: &Cluster) -> Vec<(i32, i32)> {
        let topics = cluster.metadata(Some(&[TOPIC])).await.expect("metadata").topics;
        topics[0].partitions.iter().map(|it| (it.leader_id, it.leader_epoch)).collect()
    }

    /// Returns how long it takes until another broker names a new leader for the victim's partition.
    async fn failover_time(&self, victim: usize) -> Duration {
        let (witness, began) = (self.client(victim % 4 + 1), self.env.now());
        while [victim as i32, -1].contains(&Self::leaders(&witness).await[victim - 1].0) {
            assert!(self.env.now() - began < 60 * SECOND, "node {victim} still leads");
            self.env.sleep(SECOND / 50).await;
        }
        self.env.now() - began
    }

    async fn assert_no_failover(&self) {
        let leaders = Self::leaders(&self.client(1)).await;
        assert_eq!(leaders, [(1, 0), (2, 0), (3, 0), (4, 0)]);
    }
}

/// Among the victims are the active controller, the other voters, and a broker without a vote.
fn with_each_victim(test: impl AsyncFn(&World<'_>, usize)) {
    for (seed, victim) in (0..2).flat_map(|seed| (1..=4).map(move |victim| (seed * 7, victim))) {
        in_a_cluster(seed, async |world| test(world, victim).await);
    }
}

#[test]
fn a_process_that_hangs_is_replaced_within_two_seconds_and_returns() {
    with_each_victim(async |world, victim| {
        world.hosts[victim - 1].pause();
        let took = world.failover_time(victim).await;
        assert!(took < FAILOVER_MAX, "node {victim}: {took:?}");
        world.env.sleep(5 * SECOND).await;
        world.hosts[victim - 1].resume();
        world.env.sleep(15 * SECOND).await;
        let metadata = world.client(victim).metadata(Some(&[TOPIC])).await.expect("metadata");
        for (id, partition) in (1..).zip(&metadata.topics[0].partitions) {
            assert_eq!(partition.isr_nodes.len(), 3, "node {victim}: {partition:?}");
            // The node that was away has not taken the others for failed.
            assert!(id == victim || partition.leader_id == id as i32, "{victim}: {partition:?}");
        }
    });
}

#[test]
fn a_host_without_a_network_is_replaced_within_two_seconds() {
    with_each_victim(async |world, victim| {
        let address = world.hosts[victim - 1].address();
        for other in world.hosts.iter().map(SimNode::address).filter(|it| *it != address) {
            world.sim.network().cut(address, other);
        }
        let took = world.failover_time(victim).await;
        assert!(took < FAILOVER_MAX, "node {victim}: {took:?}");
    });
}

#[test]
fn one_voter_alone_does_not_fence_a_broker() {
    for voter in 0..3 {
        in_a_cluster(1, async |world| {
            world.sim.network().cut(world.hosts[voter].address(), world.hosts[3].address());
            world.env.sleep(FAILOVER_MAX + SECOND / 2).await;
            world.assert_no_failover().await;
        });
    }
}

#[test]
fn a_host_that_stalls_ever_longer_gets_more_time() {
    with_each_victim(async |world, victim| {
        for ms in [400, 700, 1_000, 1_400, 1_400] {
            world.hosts[victim - 1].pause();
            world.env.sleep(Duration::from_millis(ms)).await;
            world.hosts[victim - 1].resume();
            world.env.sleep(SECOND).await;
        }
        world.assert_no_failover().await;
        let other = SocketAddr::new(world.hosts[victim % 3].address(), 9404);
        let (_, page) = http::get(&world.env, other, "/metrics").await;
        let name = format!("ottla_quorum_ping_gap_max_seconds{{node=\"{victim}\"}} ");
        let gap = page.lines().find_map(|line| line.strip_prefix(&name)?.parse::<f64>().ok());
        assert!(gap.is_some_and(|seconds| (1.4..1.8).contains(&seconds)), "{victim}: {gap:?}");
    });
}

/// A virtual machine with all nodes on it is suspended, say.
#[test]
fn a_stall_of_all_nodes_fences_none() {
    in_a_cluster(2, async |world| {
        world.hosts.iter().for_each(SimNode::pause);
        world.env.sleep(FAILOVER_MAX).await;
        for host in world.hosts {
            host.resume();
            world.env.sleep(SECOND / 10).await;
        }
        world.env.sleep(5 * SECOND).await;
        world.assert_no_failover().await;
    });
}

//! Three nodes with default settings lose power at once.

use std::time::Duration;

use client_core::{Admin, ClientConfig, Cluster};
use env::SimNode;
use node::Node;
use tokio::time::sleep;

use crate::support::*;

type Settings = &'static [(&'static str, &'static str)];

async fn start_nodes(hosts: &[SimNode], settings: Settings) -> Vec<Node> {
    start_together(hosts, |env, id| async move { start_voter(&env, id, settings).await }).await
}

fn client_of(user: &SimNode, id: i32) -> Cluster {
    let config = ClientConfig::new(&format!("n{id}:9092"), "test").expect("an address");
    Cluster::new(&user.start(), config)
}

async fn leader(user: &SimNode) -> i32 {
    let metadata = client_of(user, 1).metadata(Some(&[TOPIC])).await.expect("metadata");
    metadata.topics[0].partitions[0].leader_id
}

/// Node 3 leads. Returns the acknowledged values.
async fn write(user: &SimNode, replicas: &[i32]) -> Vec<String> {
    create_assigned(&client_of(user, 3), TOPIC, replicas).await;
    sleep(Duration::from_secs(1)).await;
    let cluster = client_of(user, 3);
    let sent = Vec::from_iter((0..20).map(|i| format!("value {i}")));
    for value in &sent {
        produce(&cluster, value).await;
    }
    sent
}

async fn read_from_leader(user: &SimNode) -> Vec<String> {
    sleep(Duration::from_secs(20)).await;
    read_all(&client_of(user, leader(user).await)).await
}

#[test]
fn a_partition_waits_for_the_replica_that_has_flushed_its_records() {
    for seed in 0..3 {
        on_three_hosts(seed, async |hosts, user| {
            let _nodes = start_nodes(hosts, &[]).await;
            let sent = write(user, &[3, 1, 2]).await;
            hosts.iter().for_each(SimNode::power_loss);

            let nodes = start_nodes(&hosts[..2], &[]).await;
            sleep(Duration::from_secs(90)).await;
            assert_eq!(leader(user).await, -1, "seed {seed}");
            let (broker, _) = nodes[0].broker_and_cleaner().expect("a broker");
            assert_eq!(Vec::from_iter(broker.replicas().leaderless_topics()), ["t"]);
            let _node = start_voter(&hosts[2].start(), 3, &[]).await;
            assert_eq!(read_from_leader(user).await, sent, "seed {seed}");
        });
    }
}

#[test]
fn the_election_after_a_blackout_is_clean_if_commits_were_flushed() {
    const METRICS: (&str, &str) = ("metrics.listeners", "http://0.0.0.0:9404");
    const NO_FLUSH: Settings = &[METRICS, ("log.flush.before.ack", "false")];
    for (settings, is_clean) in [(&[METRICS][..], true), (NO_FLUSH, false)] {
        on_three_hosts(1, async |hosts, user| {
            let _nodes = start_nodes(hosts, settings).await;
            write(user, &[3, 1, 2]).await;
            // Each replica has some records on its disk, as it has half a minute after a topic's first.
            let cluster = client_of(user, 3);
            set_config(&cluster, 2, &TOPIC, "flush.ms", "100").await;
            sleep(Duration::from_secs(1)).await;
            produce(&cluster, "more").await;
            sleep(Duration::from_secs(1)).await;
            hosts.iter().for_each(SimNode::power_loss);

            let _nodes = start_nodes(hosts, settings).await;
            read_from_leader(user).await;
            let env = user.start();
            let address = (hosts[0].address(), 9404).into();
            let (_, page) = http::get(&env, address, "/metrics").await;
            let count = "kafka_controller_controllerstats_uncleanleaderelections_total 0\n";
            assert_eq!(page.contains(count), is_clean, "{page}");
        });
    }
}

/// Node 3 fails, and the others before they have committed a record. Returns the leader without node 3.
async fn leader_after_two_cuts(hosts: &[SimNode], user: &SimNode, settings: Settings) -> i32 {
    let _nodes = start_nodes(hosts, settings).await;
    write(user, &[3, 1, 2]).await;
    set_config(&client_of(user, 3), 2, &TOPIC, "min.insync.replicas", "2").await;
    hosts[2].power_loss();
    sleep(Duration::from_secs(15)).await;
    assert_eq!(leader(user).await, 1);
    hosts[..2].iter().for_each(SimNode::power_loss);

    let _nodes = start_nodes(&hosts[..2], settings).await;
    sleep(Duration::from_secs(90)).await;
    leader(user).await
}

#[test]
fn a_partition_waits_for_an_earlier_leader_if_the_last_one_may_not_have_flushed() {
    on_three_hosts(1, async |hosts, user| {
        assert_eq!(leader_after_two_cuts(hosts, user, &[]).await, -1);
    });
}

#[test]
fn that_wait_ends_if_a_timeout_is_set_or_all_replicas_flush() {
    const TIMEOUT: Settings = &[("unclean.recovery.timeout.ms", "10000")];
    for settings in [TIMEOUT, &[("log.flush.before.ack", "true")]] {
        on_three_hosts(1, async |hosts, user| {
            assert_eq!(leader_after_two_cuts(hosts, user, settings).await, 1);
        });
    }
}

#[test]
fn a_reassignment_ends_only_after_a_new_replica_has_flushed() {
    for seed in 0..10 {
        on_three_hosts(seed, async |hosts, user| {
            let _nodes = start_nodes(hosts, &[]).await;
            let sent = write(user, &[3]).await;
            let cluster = client_of(user, 3);
            let admin = Admin::new(&cluster);
            let wanted = [((TOPIC, 0), Some(vec![1]))].into();
            admin.alter_partition_reassignments(wanted, true).await.expect("a response");
            loop {
                let metadata = cluster.metadata(Some(&[TOPIC])).await.expect("metadata");
                if metadata.topics[0].partitions[0].replica_nodes == [1] {
                    break;
                }
                sleep(Duration::from_micros(100)).await;
            }
            hosts.iter().for_each(SimNode::power_loss);

            let _nodes = start_nodes(hosts, &[]).await;
            assert_eq!(read_from_leader(user).await, sent, "seed {seed}");
        });
    }
}

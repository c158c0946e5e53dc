//! A consumer with `client.rack` reads from a follower, and is not misled if that one lags.

use std::time::Duration;

use client_core::{ClientConfig, Cluster, Consumer, ConsumerConfig, OffsetReset};
use env::{Env, Sim, SimNode};
use node::Node;
use wire::Str;

use crate::coordinators::client_of;
use crate::support::*;

const SECOND: Duration = Duration::from_secs(1);

async fn start_in_rack(env: Env, id: usize) -> Node {
    let rack = format!("rack-{id}");
    let settings = [
        ("broker.rack", &*rack),
        ("min.insync.replicas", "1"),
        ("replica.selector.class", "org.apache.kafka.common.replica.RackAwareReplicaSelector"),
    ];
    Box::pin(start_voter(&env, id, &settings)).await
}

/// Broker 1 leads, and the consumer has read offset 0 in the rack of broker 2.
struct Racks<'a> {
    sim: &'a Sim,
    hosts: &'a [SimNode],
    reader: &'a SimNode,
    writer: Cluster,
    consumer: Consumer,
}

impl Racks<'_> {
    async fn write(&self, acks: i16) {
        assert_eq!(try_produce(&self.writer, "a", acks).await.0, 0);
    }

    async fn offsets_within(&mut self, seconds: u32) -> Vec<i64> {
        let records = self.consumer.poll(SECOND * seconds).await.expect("no error");
        records.iter().map(|it| it.offset).collect()
    }

    fn cut(&self, a: &SimNode, b: &SimNode) {
        self.sim.network().cut(a.address(), b.address());
    }
}

fn in_racks(test: impl AsyncFn(&mut Racks<'_>)) {
    for create in [Consumer::new, Consumer::long_lived] {
        let sim = Sim::new(1);
        let hosts = ["n1", "n2", "n3"].map(|name| sim.node(name));
        let (user, reader) = (sim.node("user"), sim.node("reader"));
        sim.block_on(async {
            let _nodes = start_together(&hosts, start_in_rack).await;
            let writer = client_of(&user.start(), "n1:9092");
            writer.env().sleep(SECOND * 3).await;
            create_assigned(&writer, TOPIC, &[1, 2, 3]).await;
            writer.env().sleep(SECOND).await;
            let mut client = ClientConfig::new("n1:9092", "test").expect("an address");
            client.rack = Str::from("rack-2");
            // An offset that is taken to be out of range fails the poll.
            let config = ConsumerConfig { offset_reset: OffsetReset::None, ..Default::default() };
            let mut consumer = create(&Cluster::new(&reader.start(), client), config);
            consumer.assign(&[(TOPIC, 0)]);
            consumer.seek(&(TOPIC, 0), 0);
            let mut racks = Racks { sim: &sim, hosts: &hosts, reader: &reader, writer, consumer };
            racks.write(-1).await;
            assert_eq!(racks.offsets_within(3).await, [0]);
            Box::pin(test(&mut racks)).await;
        });
    }
}

#[test]
fn records_come_from_the_follower_also_after_the_leader_was_asked_again() {
    in_racks(async |racks| {
        assert!(racks.offsets_within(17).await.is_empty());
        racks.cut(racks.reader, &racks.hosts[0]);
        racks.write(-1).await;
        assert_eq!(racks.offsets_within(2).await, [1]);
    });
}

#[test]
fn a_follower_that_is_in_sync_but_unreachable_is_left() {
    in_racks(async |racks| {
        racks.cut(racks.reader, &racks.hosts[1]);
        racks.write(-1).await;
        assert_eq!(racks.offsets_within(20).await, [1]);
    });
}

#[test]
fn a_follower_without_its_leader_does_not_pass_for_an_idle_partition() {
    in_racks(async |racks| {
        racks.cut(&racks.hosts[1], &racks.hosts[0]);
        racks.cut(&racks.hosts[1], &racks.hosts[2]);
        racks.write(1).await;
        assert_eq!(racks.offsets_within(60).await, [1]);
    });
}

#[test]
fn only_the_leader_finds_an_offset_out_of_range() {
    in_racks(async |racks| {
        racks.cut(&racks.hosts[1], &racks.hosts[0]);
        racks.cut(&racks.hosts[1], &racks.hosts[2]);
        racks.write(1).await;
        racks.write(1).await;
        racks.consumer.seek(&(TOPIC, 0), 2);
        assert_eq!(racks.offsets_within(60).await, [2]);
        racks.consumer.seek(&(TOPIC, 0), 9);
        racks.consumer.poll(SECOND * 5).await.expect_err("out of range");
    });
}

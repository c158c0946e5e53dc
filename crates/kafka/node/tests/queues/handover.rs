//! Locks move with the leadership, on three nodes. Push subscriptions consume through such streams.

use client_core::AcknowledgeType::Accept;
use client_core::ShareConsumer;
use env::Sim;
use node::Node;

use super::*;
use crate::coordinators::{client_of, consumer_config, start_node};

const SERVERS: &str = "n2:9092,n3:9092";

/// Runs a test for a plain share group and for a queue. It gets the leader of `t`.
fn with_leader(seed: u64, test: impl AsyncFn(&Sim, &World<'_>, Node)) {
    let kinds: [Pairs<'_>; 2] = [&[], &[("queue.delivery.limit", "0")]];
    for settings in kinds {
        let sim = Sim::new(seed);
        let (hosts, user) = (["n1", "n2", "n3"].map(|name| sim.node(name)), sim.node("user"));
        sim.block_on(Box::pin(async {
            let start = |env, id| async move { start_node(&env, id, &[]).await };
            let mut nodes = start_together(&hosts, start).await;
            let world = user_of(&hosts[0], user.start());
            let topic =
                NewTopic { name: TOPIC, assignment: vec![vec![1, 2, 3]], ..NewTopic::default() };
            world.admin.create_topics(vec![topic]).await.expect("a response");
            world.set(&[&[("share.auto.offset.reset", "earliest")], settings].concat()).await;
            Box::pin(test(&sim, &world, nodes.remove(0))).await;
        }));
    }
}

fn user_of(host: &SimNode, env: Env) -> World<'_> {
    let cluster = client_of(&env, SERVERS);
    World { host, broker: env.clone(), env, admin: Admin::new(&cluster), cluster }
}

/// Restarts the leader, and gives it its partitions back.
async fn restart(world: &World<'_>, leader: Node) -> Node {
    leader.stop().await;
    world.host.kill();
    let node = Box::pin(start_node(&world.host.start(), 1, &[])).await;
    world.env.sleep(seconds(20)).await;
    world.admin.elect_leaders(false, None).await.expect("a response");
    world.env.sleep(seconds(1)).await;
    let metadata = world.cluster.metadata(Some(&[TOPIC])).await.expect("metadata");
    assert_eq!(metadata.topics[0].partitions[0].leader_id, 1);
    node
}

#[test]
fn held_records_stay_locked_and_their_acknowledgements_count() {
    with_leader(1, async |_, world, leader| {
        world.send_values(&["a", "b", "c"]).await;
        let mut holder = world.worker(3);
        let held = holder.take().await;
        assert_eq!(values(&held), ["a", "b", "c"]);
        let mut other = world.worker(10);
        let _node = restart(world, leader).await;
        holder.answer(&held[..1], Accept).await;
        assert_eq!(other.take_within(seconds(100)).await, []);
        holder.answer(&held[2..], Accept).await;
        let event = tokio::time::timeout(seconds(1), holder.stream.next()).await;
        assert!(event.is_err(), "{event:?}");
        holder.stream.close().await;
        let again = other.take().await;
        assert_eq!((values(&again), again[0].delivery_count), (vec!["b"], Some(2)));
    });
}

#[test]
fn a_holder_that_closes_before_it_notices_a_move_settles_at_the_new_leader() {
    with_leader(4, async |_, world, leader| {
        world.send_values(&["a", "b"]).await;
        leader.stop().await;
        world.host.kill();
        let _node = Box::pin(start_node(&world.host.start(), 1, &[])).await;
        world.env.sleep(seconds(20)).await;
        let mut holder = world.worker(2);
        let held = holder.take().await;
        assert_eq!(values(&held), ["a", "b"]);
        world.admin.elect_leaders(false, None).await.expect("a response");
        world.env.sleep(seconds(1)).await;
        holder.handle.acknowledge(&TOPIC, held[0].id(), Accept);
        holder.stream.close().await;
        let mut other = world.worker(10);
        assert_eq!(values(&other.take_within(seconds(15)).await), ["b"]);
        assert_eq!(other.take_within(seconds(40)).await, []);
    });
}

#[test]
fn the_locks_of_a_holder_that_is_gone_expire_at_the_new_leader() {
    with_leader(2, async |sim, world, leader| {
        world.send_values(&["a"]).await;
        let host = sim.node("holder");
        let mut holder = user_of(&host, host.start()).worker(1);
        assert_eq!(values(&holder.take().await), ["a"]);
        leader.stop().await;
        host.kill();
        let again = world.worker(1).take_within(seconds(31)).await;
        assert_eq!((values(&again), again[0].delivery_count), (vec!["a"], Some(2)));
    });
}

#[test]
fn a_stopping_leader_waits_for_a_kafka_consumer_and_gives_it_nothing_new() {
    with_leader(5, async |_, world, leader| {
        world.send_values(&["a"]).await;
        let mut consumer =
            ShareConsumer::new(&world.cluster, consumer_config("g"), true).expect("a member");
        consumer.subscribe(&[TOPIC]);
        assert_eq!(values(&consumer.poll(seconds(60)).await.expect("records")), ["a"]);
        let working = Box::pin(async {
            world.env.sleep(seconds(2)).await;
            world.send_values(&["b"]).await;
            consumer.commit().await.expect("acknowledged");
            assert!(consumer.take_acknowledged().iter().all(|it| it.result.is_ok()));
            // If the stopping leader delivered this one, it would be held for too long.
            assert_eq!(values(&consumer.poll(seconds(60)).await.expect("records")), ["b"]);
            world.env.sleep(seconds(10)).await;
            consumer.commit().await.expect("acknowledged");
        });
        tokio::join!(biased; leader.stop(), working);
        assert_eq!(world.worker(10).take_within(seconds(40)).await, []);
    });
}

async fn work(mut worker: Worker) -> Vec<i64> {
    let mut offsets = Vec::new();
    while let records @ [_, ..] = &worker.take_within(seconds(40)).await[..] {
        for record in records {
            worker.env.sleep(Duration::from_millis(50)).await;
            worker.handle.acknowledge(&TOPIC, record.id(), Accept);
            offsets.push(record.offset);
        }
    }
    offsets
}

#[test]
fn a_restart_under_load_delivers_each_record_once() {
    with_leader(3, async |_, world, leader| {
        world.send_values(&["v"; 1_600]).await;
        let restarting = Box::pin(async {
            world.env.sleep(seconds(8)).await;
            restart(world, leader).await
        });
        let (a, b, _node) =
            tokio::join!(biased; work(world.worker(5)), work(world.worker(5)), restarting);
        let mut offsets = [a, b].concat();
        offsets.sort_unstable();
        assert_eq!(offsets, Vec::from_iter(0..1_600));
    });
}

//! `basic.qos` without `global` limits each consumer, whatever the client calls itself.

use amqp_codec::Method;

use crate::peer::Peer;
use crate::world::{World, on_one_node, seconds};

/// Connects as py-amqp, with ten messages in each of the queues `a` and `b`.
async fn with_two_queues(world: &World) -> Peer {
    let peer = Peer::dial(&world.env, world.address(1)).await;
    let mut peer = peer.open_as("py-amqp", "guest", "", "/").await.expect("a connection");
    for queue in ["a", "b"] {
        peer.queue(queue).await;
        peer.publish(queue, &[queue; 10]).await;
    }
    peer
}

async fn qos(peer: &mut Peer, prefetch_count: u16) {
    let method = Method::BasicQos { prefetch_size: 0, prefetch_count, global: false };
    peer.call(method).await.expect("a reply");
}

async fn delivered(world: &World, peer: &mut Peer) -> String {
    world.env.sleep(seconds(3)).await;
    let mut bodies = peer.deliveries().await;
    bodies.sort();
    bodies.concat()
}

/// Nameko receives work and RPC replies on one channel.
#[test]
fn a_busy_consumer_does_not_stop_another_on_its_channel() {
    on_one_node(async |world| {
        let mut peer = with_two_queues(world).await;
        qos(&mut peer, 1).await;
        for queue in ["a", "b"] {
            peer.consume_as(queue, false, false).await.unwrap();
        }
        assert_eq!(delivered(world, &mut peer).await, "ab");
    });
}

/// Celery raises its limit for each task that it holds for later.
#[test]
fn a_later_limit_reaches_each_running_consumer() {
    on_one_node(async |world| {
        let mut peer = with_two_queues(world).await;
        for queue in ["a", "b"] {
            peer.consume(queue, 1).await.unwrap();
        }
        qos(&mut peer, 2).await;
        assert_eq!(delivered(world, &mut peer).await, "aabb");
        qos(&mut peer, 3).await;
        assert_eq!(peer.deliveries().await.len(), 2);
    });
}

#[test]
fn a_limit_just_before_a_consumer_is_only_that_consumers() {
    on_one_node(async |world| {
        let mut peer = with_two_queues(world).await;
        peer.consume("a", 1).await.unwrap();
        peer.consume("b", 3).await.unwrap();
        assert_eq!(delivered(world, &mut peer).await, "abbb");
    });
}

//! Publishers wait while the node's memory pool is used up.

use amqp_codec::id;
use budget::{Reservation, Service};

use crate::peer::Peer;
use crate::world::{World, on_one_node, seconds};

/// Takes all of the pool, as other services could.
fn use_up(world: &World) -> Reservation {
    let pool = world.pool();
    let mut taken = pool.account(Service::Sql, "test").reservation();
    taken.resize_anyway(pool.limit());
    taken
}

async fn next_id(peer: &mut Peer) -> Option<(u16, u16)> {
    peer.next_within(seconds(60)).await.expect("an open connection").map(|received| received.id)
}

#[test]
fn a_publisher_is_blocked_until_the_pool_has_room_and_still_gets_deliveries() {
    on_one_node(async |world| {
        let (mut publisher, mut other) = (world.connect(1).await, world.connect(1).await);
        publisher.queue("large").await;
        publisher.queue("small").await;
        publisher.consume("small", 10).await.expect("a consumer");
        publisher.confirms().await;
        let taken = use_up(world);
        let body = "x".repeat(100_000);
        publisher.publish("large", &[&body]).await;
        assert_eq!(next_id(&mut publisher).await, Some(id::CONNECTION_BLOCKED));

        other.publish("small", &["fits"]).await;
        assert_eq!(publisher.next().await.body, "fits");
        assert_eq!(next_id(&mut publisher).await, None);
        assert_eq!(other.counts("large").await, Ok((0, 0)));

        drop(taken);
        assert_eq!(next_id(&mut publisher).await, Some(id::CONNECTION_UNBLOCKED));
        assert_eq!(next_id(&mut publisher).await, Some(id::BASIC_ACK));
        assert!(other.drain("large").await == [body]);
    });
}

#[test]
fn an_exclusive_queue_blocks_its_publishers_and_loses_no_message() {
    on_one_node(async |world| {
        let (mut owner, mut publisher) = (world.connect(1).await, world.connect(1).await);
        owner.declare("own", true, amqp_codec::Table::default()).await.expect("a queue");
        let taken = use_up(world);
        publisher.publish("own", &["first", "second", "third"]).await;
        assert_eq!(next_id(&mut publisher).await, Some(id::CONNECTION_BLOCKED));
        assert_eq!(owner.counts("own").await, Ok((1, 0)));
        drop(taken);
        assert_eq!(next_id(&mut publisher).await, Some(id::CONNECTION_UNBLOCKED));
        assert_eq!(owner.drain("own").await, ["first", "second", "third"]);
    });
}

#[test]
fn a_message_whose_copies_can_never_fit_closes_its_connection() {
    on_one_node(async |world| {
        let mut peer = world.connect(1).await;
        for queue in ["a", "b", "c", "d"] {
            peer.queue(queue).await;
            peer.bind(queue, "amq.fanout", "").await.expect("a binding");
        }
        world.pool().set_limit(400_000);
        let body = "x".repeat(100_000);
        peer.publish_with(("amq.fanout", ""), amqp_codec::Properties::default(), &body).await;
        assert_eq!(peer.next_within(seconds(60)).await.err(), Some(506));
        assert_eq!(world.connect(1).await.counts("a").await, Ok((0, 0)));
    });
}

//! A disk that fills up in a cluster.

use super::*;

fn free(world: &World<'_>, id: usize) -> u64 {
    world.host(id).disk().files().free_space("/data").expect("a disk")
}

#[test]
fn a_full_leader_hands_over_leaves_the_isr_and_recovers_with_a_lower_retention() {
    with_topic(&[], async |world| {
        world.host(1).disk().set_room(6_000_000);
        for key in 0..32 {
            let took = world.send(&key.to_string(), Some(VALUE_BYTES)).await;
            assert!(took < Duration::from_secs(5), "{took:?} for record {key}");
        }
        assert_eq!(world.degraded(), ["1: low disk space in /data"]);
        assert_eq!(world.state(), (2, vec![2, 3]));
        assert!(free(world, 1) > 900_000, "the follower leaves half of the reserve");
        world.stop(1).await;
        world.start(&[1]).await;
        assert_eq!(world.configure(OF_TOPIC, "retention.bytes", Some("1000000")).await, 0);
        world.pass(15).await;
        assert!(free(world, 1) > 2_500_000, "deleted files do not wait for their delay");
        world.await_state(90, 1, &[1, 2, 3]).await;
        world.assert_everywhere(28, &["28", "29", "30", "31"].map(String::from)).await;
    });
}

#[test]
fn disks_without_a_free_block_still_store_a_lower_retention() {
    for restarts in [false, true] {
        with_topic(&[], async |world| {
            world.hosts.iter().for_each(|host| host.disk().set_room(20_000_000));
            world.fill(0..24).await;
            world.pass(35).await;
            world.hosts.iter().for_each(|host| host.disk().set_room(0));
            if restarts {
                world.start(&[1, 2, 3]).await;
            }
            assert_eq!(world.configure(OF_TOPIC, "retention.bytes", Some("1000000")).await, 0);
            let keys = world.fill(24..25).await;
            world.await_state(120, 1, &[1, 2, 3]).await;
            world.assert_everywhere(24, &keys).await;
        });
    }
}

//! An erasure reaches the remote segment that also has later records.

use super::*;

fn objects_with(world: &World, number: i64) -> usize {
    let objects = world.store.keys().into_iter().filter_map(|key| world.store.object(&key));
    objects.filter(|bytes| String::from_utf8_lossy(bytes).contains(&value(number))).count()
}

#[test]
fn erased_records_leave_the_store_and_the_rest_of_their_segment_stays() {
    on_cluster(3, &[], async |world| {
        world.create(&[&[1, 2, 3]], &[]).await;
        world.produce(1..7).await;
        let mut shared = BatchBuilder::new(0);
        for number in [7, 8] {
            shared.push_key_value(
                world.env.clock().wall_ms(),
                None,
                Some(value(number).as_bytes()),
            );
        }
        assert_eq!(world.send(0, shared).await, (0, 6));
        assert_eq!(world.produce_as((5, 0), 9, true).await, (0, 8));
        world.end_transaction(5, false).await;
        world.produce(10..25).await;
        world.until(async || world.offset(EARLIEST_LOCAL).await > 15).await;
        assert_eq!([1, 6, 7, 8].map(|number| objects_with(world, number)), [1; 4]);

        let results = world.admin.erase_records([((TOPIC, 0), 7)].into()).await.unwrap();
        assert!(results.values().all(Result::is_ok));
        assert_eq!([1, 6, 7, 8].map(|number| objects_with(world, number)), [0, 0, 0, 1]);
        let committed = [vec![8], numbers(10..25)].concat();
        assert_eq!(world.read_from(0, Isolation::ReadCommitted).await, committed);

        // A leader that starts finds nothing left to erase.
        let segments = world.remote_segments();
        world.stop(1).await;
        world.restart(1).await;
        world.env.sleep(Duration::from_secs(20)).await;
        assert_eq!(world.remote_segments(), segments);
        assert_eq!(world.read_from(0, Isolation::ReadUncommitted).await, numbers(8..25));
    });
}

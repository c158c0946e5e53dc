//! Retention counts from the arrival of records: in either tier, and on a replica that got them later.

use super::*;

const MINUTE: Duration = Duration::from_secs(60);
const HALF_AN_HOUR: (&str, &str) = ("retention.ms", "1800000");

impl World {
    /// Produces records with timestamps of a year ago.
    async fn backfill(&self, values: Range<i64>) {
        let timestamp = self.env.clock().wall_ms() - 365 * 86_400_000;
        for number in values {
            let mut batch = BatchBuilder::new(0);
            batch.push_key_value(timestamp, None, Some(value(number).as_bytes()));
            assert_eq!(self.send(0, batch).await.0, 0);
        }
    }
}

#[test]
fn a_backfill_stays_in_the_store_for_its_retention() {
    on_cluster(1, &[], async |world| {
        world.create(&[&[1]], &[HALF_AN_HOUR]).await;
        world.backfill(0..12).await;
        world.until_offset(EARLIEST_LOCAL, 12).await;
        world.stop(1).await;
        world.restart(1).await;
        world.env.sleep(28 * MINUTE).await;
        assert_eq!(world.read().await, numbers(0..12));
        world.env.sleep(3 * MINUTE).await;
        assert_eq!(world.offset(EARLIEST).await, 12);
    });
}

#[test]
fn a_replica_that_catches_up_expires_records_when_the_leader_would_have() {
    on_cluster(3, &[("log.retention.check.interval.ms", "60000")], async |world| {
        let local = [HALF_AN_HOUR, ("remote.storage.enable", "false")];
        world.create(&[&[2, 3]], &local).await;
        world.stop(3).await;
        world.backfill(0..2).await;
        world.env.sleep(11 * MINUTE).await;
        world.backfill(2..4).await;
        world.env.sleep(9 * MINUTE).await;
        world.restart(3).await;
        world.until(async || world.placement(0).await == (2, 2)).await;
        // The times outlast a restart, and the leader.
        world.stop(3).await;
        world.restart(3).await;
        world.until(async || world.placement(0).await == (2, 2)).await;
        world.stop(2).await;
        world.until(async || world.placement(0).await.0 == 3).await;
        for (minutes, kept) in [(8, 0..4), (4, 2..4), (7, 2..4), (4, 4..4)] {
            world.env.sleep(minutes * MINUTE).await;
            assert_eq!(world.offset(EARLIEST).await, kept.start);
        }
    });
}

//! `ottla group` finds an expired group by its ID.

use env::Sim;

use super::accidents::{commit, offset_of};
use super::history::{SECOND, client, create, run};
use super::{PLAINTEXT, start};

#[test]
fn an_expired_group_can_be_shown_and_reset() {
    let sim = Sim::new(1);
    let broker = sim.node("broker");
    sim.block_on(Box::pin(async {
        let settings = [PLAINTEXT, ("offsets.retention.check.interval.ms", "5000")];
        let world = Box::pin(start(broker.start(), &settings, None)).await;
        let admin = client(&world.env, "broker:9092", "adminclient-1");
        create(&admin, "t").await;
        commit(&admin, "monthly", 2, -1).await;
        broker.set_clock_skew_ms(8 * 86_400_000);
        run(&world, "record write t a b c").await;
        world.env.sleep(10 * SECOND).await;
        let listed = admin.list_groups(&[], &[]).await.unwrap();
        assert!(listed.iter().all(|it| it.group_id.as_str() != "monthly"));

        run(&world, "group show monthly").await;
        run(&world, "group show monthly --members").await;
        run(&world, "group seek monthly --to-offset 1").await;
        assert_eq!(offset_of(&admin, "monthly").await, 1);
    }));
}

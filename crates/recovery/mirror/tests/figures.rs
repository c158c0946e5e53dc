//! The figures by which an operator decides on a failover.

use backup::{CreateOptions, Plan, Progress, RestoreOptions};
use mirror::{Command, LinkOptions, Scope};
use object_storage::SimStore;

use crate::support::*;

#[test]
fn the_time_since_which_records_are_lost_stays_when_the_source_is_gone() {
    run(1, async |world| {
        let (a, b) = (world.site("a", 1, &[]).await, world.site("b", 1, &[]).await);
        a.create("t", 1, &[]).await;
        a.write("t", &["first"]).await;
        let link = b.mirror(&a).await;
        link.in_sync().await;
        let lost_ms = world.env.clock().wall_ms();
        a.hosts[0].kill();
        for _ in 0..6 {
            world.env.sleep(SECOND * 15).await;
            let complete_ms = link.report().complete_ms.unwrap();
            assert!((lost_ms - 15_000..=lost_ms).contains(&complete_ms), "{complete_ms} {lost_ms}");
        }
    });
}

#[test]
fn the_gap_of_a_restored_source_is_no_lag() {
    run(2, async |world| {
        let (lost, a) = (world.site("lost", 1, &[]).await, world.site("a", 1, &[]).await);
        let (store, progress) = (SimStore::new().store(&world.env), Progress::default());
        let value = "x".repeat(100_000);
        lost.create("t", 2, &[]).await;
        lost.write("t", &[value.as_str(); 40]).await;
        backup::create(&lost.cluster, &store, &CreateOptions::default(), &progress).await.unwrap();
        let mut plan = Plan::new(&a.cluster, &store, &RestoreOptions::default()).await.unwrap();
        plan.execute(&progress).await.unwrap();
        a.write("t", &["later"; 5]).await;

        let b = world.site("b", 1, &[]).await;
        let slow = LinkOptions { throttle: Some(10_000), ..LinkOptions::default() };
        let link = b.mirror_with(&a, slow).await;
        let lag = link.until(|it| it.lag_records > 0).await.lag_records;
        assert!((5..=47).contains(&lag), "{lag}");
    });
}

#[test]
fn the_loss_of_a_failover_has_the_topics_without_a_mirror() {
    run(3, async |world| {
        let (a, b) = (world.site("a", 1, &[]).await, world.site("b", 1, &[]).await);
        for (site, values) in [(&a, &["x"; 5][..]), (&b, &["own"][..])] {
            site.create("both", 1, &[]).await;
            site.write("both", values).await;
        }
        let link = b.mirror(&a).await;
        link.until(|it| it.lag_records == 5).await;
        let plan = link.links.plan(LINK, Command::Failover, &Scope::default()).await.unwrap();
        assert!(plan.loss.unwrap().starts_with("This loses 5 records"));
    });
}

//! A link treats an expired group like any other, since it may return.

use mirror::{Command, Phase};

use crate::support::*;

/// Two clusters, of which the first has the topic `t` with three records.
async fn sites(world: &World) -> (Site, Site) {
    let settings = [("offsets.retention.check.interval.ms", "5000")];
    let (a, b) = (world.site("a", 1, &settings).await, world.site("b", 1, &settings).await);
    a.create("t", 1, &[("retention.ms", "-1")]).await;
    a.write("t", &["0", "1", "2"]).await;
    (a, b)
}

async fn expire_groups(world: &World, sites: [&Site; 2]) {
    for site in sites {
        site.hosts[0].set_clock_skew_ms(8 * 86_400_000);
    }
    world.env.sleep(SECOND * 30).await;
    for site in sites {
        let listed = site.admin().list_groups(&[], &[]).await.expect("groups");
        assert!(listed.iter().all(|it| it.group_id.as_str() != "monthly"));
    }
}

#[test]
fn a_new_link_copies_a_group_that_has_expired() {
    run(1, async |world| {
        let (a, b) = sites(world).await;
        a.commit("monthly", "t", 2).await;
        expire_groups(world, [&a, &b]).await;
        let link = b.mirror(&a).await;
        link.in_sync().await;
        assert_eq!(link.command(Command::Promote).await.phase, Phase::Promoted);
        assert_eq!(b.committed("monthly").await, Some(2));
    });
}

#[test]
fn an_expired_group_that_was_deleted_to_start_again_counts_as_reset() {
    run(1, async |world| {
        let (a, b) = sites(world).await;
        a.commit("monthly", "t", 3).await;
        let link = b.mirror(&a).await;
        until(&world.env, "it is copied", async || b.committed("monthly").await == Some(3)).await;
        expire_groups(world, [&a, &b]).await;
        a.admin().delete_group(&"monthly".into()).await.expect("a deletion");
        world.env.sleep(SECOND * 30).await;
        let not_copied = link.in_sync().await.not_copied;
        assert!(!not_copied.concat().contains("monthly"), "{not_copied:?}");
        a.commit("monthly", "t", 1).await;
        world.env.sleep(SECOND * 30).await;
        assert_eq!(b.committed("monthly").await, Some(1));
    });
}

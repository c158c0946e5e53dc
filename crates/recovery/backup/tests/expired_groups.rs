//! A backup has the groups that have expired, and may still return.

use backup::RestoreOptions;
use client_core::GroupOffset;
use wire::Str;

use crate::support::*;

#[test]
fn a_monthly_group_finds_its_offset_in_a_restored_cluster() {
    run(1, async |world| {
        let old = world.site("old", 1, &[]).await;
        old.create("t", 1, &[("retention.ms", "-1")]).await;
        fill(&old.producer(None), "t", 4, 4, 10).await;
        let group = Str::from("monthly");
        let at = (Str::from("t"), 0);
        let offsets = [(at.clone(), GroupOffset::new(2))].into();
        old.admin().alter_group_offsets(&group, &offsets).await.expect("a commit");
        for host in [&old.hosts[0], &world.user] {
            host.set_clock_skew_ms(8 * 86_400_000);
        }
        world.env.sleep(SECOND * 610).await;
        assert!(old.admin().list_groups(&[], &[]).await.expect("groups").is_empty());

        world.backup(&old).await;
        let new = world.site("new", 1, &[]).await;
        new.hosts[0].set_clock_skew_ms(8 * 86_400_000);
        world.restore(&new, &RestoreOptions::default()).await.expect("a restore");
        let restored = new.admin().group_offsets(&group, None).await.expect("offsets");
        assert_eq!(restored.get(&at).map(|it| it.offset), Some(2));
    });
}

//! A restored registry does not assign the IDs of lost schemas again.

use backup::RestoreOptions;
use system_topics::schema_ids::{RESERVATION_KEY, range_start};

use crate::support::*;

const REGISTRIES: [&str; 2] = ["_schemas", "_schemas.tenant.acme"];
const COMPACTED: [(&str, &str); 1] = [("cleanup.policy", "compact")];

async fn back_up_registries(world: &World) {
    let old = world.site("old", 1, &[]).await;
    for topic in REGISTRIES {
        old.create(topic, 1, &[COMPACTED[0], ("compression.type", "zstd")]).await;
        for value in [r#"{"id":7}"#, r#"{"id":2147483647}"#, "text", r#"{"id":2}"#] {
            write(&old.producer(None), topic, 0, value, Some(value)).await;
        }
    }
    world.backup(&old).await;
    old.destroy();
}

/// Returns the highest reserved ID of each registry.
async fn reserved(site: &Site) -> Vec<i64> {
    let mut ids = Vec::new();
    for topic in REGISTRIES {
        let last = site.read(topic, 0).await.into_iter().rfind(|row| row.1 == RESERVATION_KEY);
        let Some((_, _, Some(value))) = last else { continue };
        let value: serde_json::Value = serde_json::from_str(&value).expect("JSON");
        ids.push(value["id"].as_i64().expect("an ID"));
    }
    ids
}

async fn assert_ranges_begin_now(world: &World, site: &Site) {
    let now = i64::from(range_start(world.env.clock().wall_ms()));
    let ids = reserved(site).await;
    assert!(ids.len() == 2 && ids.iter().all(|id| (now - id).abs() < 30), "{now} {ids:?}");
}

#[test]
fn a_registry_that_was_empty_gets_a_range_too() {
    run(3, async |world| {
        let old = world.site("old", 1, &[]).await;
        for topic in REGISTRIES {
            old.create(topic, 1, &COMPACTED).await;
            write(&old.producer(None), topic, 0, "noop", None).await;
        }
        world.backup(&old).await;
        old.destroy();
        let new = world.site("new", 1, &[]).await;
        world.restore(&new, &RestoreOptions::default()).await.expect("a restore");
        assert_ranges_begin_now(world, &new).await;
    });
}

#[test]
fn each_restore_reserves_ids_above_those_of_an_earlier_one() {
    run(1, async |world| {
        back_up_registries(world).await;
        let first = world.site("first", 1, &[]).await;
        // A registry that has started already.
        first.create(REGISTRIES[0], 1, &COMPACTED).await;
        write(&first.producer(None), REGISTRIES[0], 0, "noop", None).await;
        world.restore(&first, &RestoreOptions::default()).await.expect("a restore");
        assert_ranges_begin_now(world, &first).await;
        first.destroy();

        world.env.sleep(SECOND * 3_600).await;
        let second = world.site("second", 1, &[]).await;
        world.restore(&second, &RestoreOptions::default()).await.expect("a restore");
        assert_ranges_begin_now(world, &second).await;

        let backup = Some(world.backup(&second).await.id);
        world.env.sleep(SECOND * 60).await;
        let third = world.site("third", 1, &[]).await;
        let options = RestoreOptions { backup, ..RestoreOptions::default() };
        world.restore(&third, &options).await.expect("a restore");
        assert_ranges_begin_now(world, &third).await;
    });
}

#[test]
fn a_restore_that_reuses_offsets_reserves_no_ids() {
    run(2, async |world| {
        back_up_registries(world).await;
        let new = world.site("new", 1, &[]).await;
        let options = RestoreOptions { reuse_offsets: true, ..RestoreOptions::default() };
        world.restore(&new, &options).await.expect("a restore");
        assert!(reserved(&new).await.is_empty());
    });
}

#[test]
fn a_registry_that_the_backup_lacks_gets_a_range_too() {
    run(4, async |world| {
        let old = world.site("old", 1, &[]).await;
        old.create("orders", 1, &[]).await;
        world.backup(&old).await;
        let new = world.site("new", 1, &[]).await;
        assert_eq!(
            world.restore(&new, &RestoreOptions::default()).await.expect("a restore"),
            [""; 0]
        );
        assert_eq!(new.read(REGISTRIES[0], 0).await[0].1, RESERVATION_KEY);
    });
}

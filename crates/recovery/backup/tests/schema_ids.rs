//! A schema ID keeps its meaning: a restored registry does not assign those of lost schemas again, and
//! a single topic brings its schemas along.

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

/// Stores version 1 of a subject as a registry does. The schema stands for its text.
async fn register(site: &Site, subject: &str, id: i32, schema: &str) {
    let key = format!(r#"{{"keytype":"SCHEMA","subject":"{subject}","version":1,"magic":1}}"#);
    let value = serde_json::json!({"subject": subject, "version": 1, "id": id, "schema": schema});
    write(&site.producer(None), REGISTRIES[0], 0, &key, Some(&value.to_string())).await;
}

/// Backs up `payments`, whose schema has ID 1, `notes` without a schema, and `events`, whose only record
/// with a schema is in a partition that a plan does not sample.
async fn back_up_payments(world: &World) {
    let old = world.site("old", 1, &[]).await;
    old.create(REGISTRIES[0], 1, &COMPACTED).await;
    register(&old, "payments-value", 1, "payee").await;
    register(&old, "shop.Event", 2, "event").await;
    let producer = old.producer(None);
    for (topic, value) in [("payments", "\0\0\0\0\x01ann"), ("notes", "text")] {
        old.create(topic, 1, &[]).await;
        write(&producer, topic, 0, "k", Some(value)).await;
    }
    old.create("events", 6, &[]).await;
    for partition in 0..6 {
        let value = if partition == 5 { "\0\0\0\0\x02e" } else { "text" };
        write(&producer, "events", partition, "k", Some(value)).await;
    }
    world.backup(&old).await;
    old.destroy();
}

#[test]
fn a_single_topic_returns_with_its_schemas() {
    run(5, async |world| {
        back_up_payments(world).await;
        let new = world.site("new", 1, &[]).await;
        for topic in ["notes", "payments", "events"] {
            world.restore(&new, &renamed(topic, topic)).await.expect("a restore");
        }
        let stored = new.read(REGISTRIES[0], 0).await;
        let values = Vec::from_iter(stored.into_iter().filter_map(|(_, _, value)| value));
        let expected = [
            r#"{"id":1,"schema":"payee","subject":"payments-value","version":1}"#,
            r#"{"id":2,"schema":"event","subject":"shop.Event","version":1}"#,
        ];
        assert_eq!(values, expected);
    });
}

#[test]
fn a_topic_whose_schema_id_is_taken_is_not_restored() {
    run(6, async |world| {
        back_up_payments(world).await;
        let new = world.site("new", 1, &[]).await;
        new.create(REGISTRIES[0], 1, &COMPACTED).await;
        register(&new, "invoices-value", 1, "payer").await;
        register(&new, "refunds-value", 2, "refund").await;
        let excluded = vec![REGISTRIES[0].to_owned()];
        let whole = RestoreOptions { excluded, ..RestoreOptions::default() };
        for options in [renamed("payments", "payments"), renamed("events", "events"), whole] {
            let error = world.restore(&new, &options).await.expect_err("a conflict").to_string();
            assert!(error.contains("another schema with ID"), "{error}");
        }
        let topics = new.cluster.snapshot(None).await.expect("metadata").topics;
        assert!(topics.contains_key("notes"));
        assert!(!topics.contains_key("payments") && !topics.contains_key("events"));
        assert_eq!(new.read(REGISTRIES[0], 0).await.len(), 2);

        let forced = RestoreOptions { without_schemas: true, ..renamed("payments", "payments") };
        world.restore(&new, &forced).await.expect("a restore");
    });
}

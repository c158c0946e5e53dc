//! A restore to a time gives the cluster as it was then, or says what it cannot.

use backup::{Plan, Progress, RestoreOptions, TargetState};
use client_core::{Producer, ProducerRecord, TOPIC_RESOURCE};

use crate::offset_gaps::{commit, committed};
use crate::support::*;

/// Returns a time with a quiet second on either side.
async fn moment(world: &World) -> i64 {
    world.env.sleep(SECOND * 2).await;
    world.env.clock().wall_ms() - 1_000
}

fn at(at_ms: i64, source: &str, name: &str) -> RestoreOptions {
    RestoreOptions { at_ms: Some(at_ms), ..renamed(source, name) }
}

async fn stamp(producer: &Producer, timestamp: i64) {
    let record =
        ProducerRecord { topic: "orders".into(), timestamp: Some(timestamp), ..Default::default() };
    producer.send(record).await.expect("room").settled().await.expect("a delivery");
}

fn assert_warns(warnings: &[String], text: &str, subject: &str) {
    assert!(warnings.iter().any(|it| it.contains(text) && it.ends_with(subject)), "{warnings:#?}");
}

#[test]
fn accidents_after_the_time_are_undone() {
    run(1, async |world| {
        let old = world.site("old", 1, &[]).await;
        let (admin, producer) = (old.admin(), old.producer(None));
        let names = ["orders", "emptied", "deleted", "recreated", "replaced", "table"];
        for topic in names {
            old.create(topic, 1, &[]).await;
            fill(&producer, topic, 5, 5, 1).await;
        }
        commit(&old, "billing", 2).await;
        world.backup(&old).await;
        let recreate = async |topic: &'static str| {
            admin.delete_topics(&[topic.into()]).await.expect("a deletion");
            old.create(topic, 1, &[]).await;
            fill(&old.producer(None), topic, 1, 1, 2).await;
        };
        recreate("replaced").await;
        fill(&producer, "orders", 3, 3, 1).await;
        commit(&old, "billing", 6).await;
        let mut expected = Vec::new();
        for topic in names {
            expected.push(old.read(topic, 0).await);
        }
        let at_ms = moment(world).await;
        fill(&producer, "orders", 3, 3, 1).await;
        commit(&old, "billing", 10).await;
        commit(&old, "newcomer", 1).await;
        admin.delete_records([(("emptied".into(), 0), 5)].into()).await.expect("a deletion");
        admin.delete_topics(&["deleted".into()]).await.expect("a deletion");
        recreate("recreated").await;
        for (name, value) in
            [("cleanup.policy", "compact"), ("segment.ms", "100"), ("delete.retention.ms", "1")]
        {
            old.set("table", name, value).await;
        }
        let is_compacted = async || {
            write(&producer, "table", 0, "k0", Some("wrong")).await;
            old.read("table", 0).await[0].0 > 0
        };
        world.until("the old value is gone", is_compacted).await;
        world.backup(&old).await;
        world.restore(&old, &at(at_ms, "deleted", "copy")).await.expect("a restore");
        assert_eq!(old.read("copy", 0).await, expected[2]);

        let new = world.site("new", 1, &[]).await;
        let options = RestoreOptions { at_ms: Some(at_ms), ..RestoreOptions::default() };
        let warnings = world.restore(&new, &options).await.expect("a restore");
        for (topic, expected) in names.into_iter().zip(expected) {
            assert_eq!(new.read(topic, 0).await, expected, "{topic}");
        }
        assert_eq!(
            (committed(&new, "billing").await, committed(&new, "newcomer").await),
            (Some(6), None)
        );
        assert_eq!(new.setting(TOPIC_RESOURCE, "table", "cleanup.policy").await, "delete");
        assert_warns(&warnings, "the later backup lacks", ": deleted, recreated");
        assert_warns(&warnings, "had been re-created", ": replaced");
        assert_warns(&warnings, "deleted between the backups", ": emptied");
        assert_warns(&warnings, "as in the earlier one", ": the settings of topic table");
        assert_warns(&warnings, "compacted away", ": table");
        assert_eq!(warnings.len(), 5, "{warnings:#?}");
    });
}

#[test]
fn what_no_backup_has_is_named() {
    run(2, async |world| {
        let site = world.site("site", 1, &[]).await;
        site.create("orders", 1, &[]).await;
        site.create("table", 1, &[("cleanup.policy", "compact"), ("segment.ms", "100")]).await;
        world.backup(&site).await;
        let (early_ms, producer) = (moment(world).await, site.producer(None));
        fill(&producer, "orders", 5, 5, 1).await;
        fill(&producer, "table", 2, 2, 1).await;
        let at_ms = moment(world).await;
        site.admin().delete_records([(("orders".into(), 0), 3)].into()).await.expect("a deletion");
        let is_compacted = async || {
            write(&producer, "table", 0, "k0", Some("later")).await;
            site.read("table", 0).await[0].0 > 0
        };
        world.until("the old value is gone", is_compacted).await;
        world.backup(&site).await;
        let restore = async |options| world.restore(&site, &options).await.expect("a restore");
        assert_warns(
            &restore(at(at_ms, "orders", "a")).await,
            "missing",
            "orders-0 (offsets 0 to 2)",
        );
        assert_eq!(site.read("a", 0).await, site.read("orders", 0).await);
        assert_warns(&restore(at(at_ms, "table", "b")).await, "compacted away", "table");
        assert_warns(&restore(at(early_ms, "orders", "c")).await, "will be empty", "orders");
    });
}

#[test]
fn the_brokers_time_decides_and_else_most_timestamps() {
    run(3, async |world| {
        let mut site = world.site("site", 1, &[]).await;
        site.create("orders", 1, &[]).await;
        let (producer, past_ms) = (site.producer(None), world.env.clock().wall_ms() - 60_000);
        stamp(&producer, past_ms).await;
        stamp(&producer, past_ms + 1_800_000).await;
        fill(&producer, "orders", 4, 4, 1).await;
        let at_ms = moment(world).await;
        stamp(&producer, past_ms).await;
        fill(&producer, "orders", 4, 4, 1).await;
        let first = world.backup(&site).await;
        assert_eq!(
            world.restore(&site, &at(at_ms, "orders", "a")).await.expect("a restore"),
            [""; 0]
        );
        assert_eq!(site.read("a", 0).await.len(), 6);
        let warnings = world.restore(&site, &at(past_ms, "orders", "b")).await.expect("a restore");
        assert_warns(&warnings, "imported history", "timestamps decide");
        assert_eq!(site.read("b", 0).await.len(), 1);

        world.bucket.remove(&format!("backups/{}", first.id));
        site.hosts[0].kill();
        site.start(&[0]).await;
        world.backup(&site).await;
        let warnings = world.restore(&site, &at(at_ms, "orders", "c")).await.expect("a restore");
        assert_warns(&warnings, "append times are not known", "orders");
        assert_eq!(site.read("c", 0).await.len(), 7, "with the backdated record");
    });
}

#[test]
fn an_idle_producer_without_transaction_version_2_tears_nothing() {
    run(4, async |world| {
        let site = world.site("site", 1, &[]).await;
        let version_1 =
            client_core::FeatureChange { feature: "transaction.version".into(), level: 1, kind: 2 };
        site.admin().update_features(&[version_1], false).await.expect("a downgrade");
        site.create("orders", 2, &[]).await;
        let (producer, mut times) = (site.producer(Some("shop")), Vec::new());
        producer.init_transactions().await.expect("a producer");
        for _ in 0..2 {
            producer.begin_transaction().expect("a transaction");
            for partition in [0, 1] {
                write(&producer, "orders", partition, "k", Some("v")).await;
            }
            producer.commit_transaction().await.expect("a commit");
            times.push(moment(world).await);
        }
        world.backup(&site).await;
        assert_eq!(
            world.restore(&site, &at(times[0], "orders", "a")).await.expect("a restore"),
            [""; 0]
        );
        assert_eq!((site.read("a", 0).await.len(), site.read("a", 1).await.len()), (1, 1));
    });
}

#[test]
fn a_duration_and_a_newer_backup_resume_the_same_restore() {
    run(5, async |world| {
        let site = world.site("site", 1, &[]).await;
        site.create("orders", 1, &[]).await;
        let producer = site.producer(None);
        fill(&producer, "orders", 3, 3, 1).await;
        world.env.sleep(SECOND * 10).await;
        fill(&producer, "orders", 3, 3, 1).await;
        world.backup(&site).await;
        let ago = |ms| RestoreOptions {
            ago_ms: Some(ms),
            ..at(world.env.clock().wall_ms() - ms, "orders", "then")
        };
        let plan =
            async |options| Plan::new(&site.cluster, &world.store, &options).await.expect("a plan");
        let pack =
            world.bucket.keys().into_iter().find(|it| it.starts_with("data/")).expect("a pack");
        for mut plan in [plan(ago(5_000)).await, plan(renamed("orders", "newest")).await] {
            world.bucket.corrupt(&pack, 7);
            plan.execute(&Progress::default()).await.expect_err("damage");
            world.bucket.corrupt(&pack, 7);
        }
        fill(&producer, "orders", 3, 3, 1).await;
        world.env.sleep(SECOND * 30).await;
        world.backup(&site).await;
        assert!(matches!(plan(ago(6_000)).await.topics[0].state, TargetState::Conflict(_)));
        for (options, name, count) in
            [(ago(5_000), "then", 3), (renamed("orders", "newest"), "newest", 6)]
        {
            world.restore(&site, &options).await.expect("a resumed restore");
            assert_eq!(site.read(name, 0).await.len(), count);
        }
    });
}

#[test]
fn records_that_a_truncation_discarded_before_the_time_stay_away() {
    run(4, async |world| {
        let site = crate::faults::with_lost_records(world).await;
        fill(&site.producer(None), "orders", 5, 5, 3).await;
        let at_ms = moment(world).await;
        world.backup(&site).await;
        let warnings = world.restore(&site, &at(at_ms, "orders", "a")).await.expect("a restore");
        assert_warns(&warnings, "truncated", "orders-0");
        assert_eq!(site.read("a", 0).await, site.read("orders", 0).await);
    });
}

#[test]
fn a_re_created_registry_is_restored_whole_from_the_topic_of_that_time() {
    run(1, async |world| {
        let old = world.site("old", 1, &[("deletion.protection.services.enable", "false")]).await;
        let begin = async |topic: &str, key| {
            old.create(topic, 1, &[]).await;
            write(&old.producer(None), topic, 0, key, Some("v")).await;
        };
        let replace = async |topic: &'static str| {
            old.admin().delete_topics(&[topic.into()]).await.expect("a deletion");
            begin(topic, "new").await;
        };
        let (before, after) = ("_schemas.tenant.acme", "_schemas");
        for topic in ["orders", before, after] {
            begin(topic, "old").await;
        }
        world.backup(&old).await;
        replace(before).await;
        let at_ms = Some(moment(world).await);
        write(&old.producer(None), before, 0, "later", Some("v")).await;
        replace(after).await;
        world.backup(&old).await;

        let new = world.site("new", 1, &[]).await;
        let options = RestoreOptions { at_ms, ..RestoreOptions::default() };
        let warnings = world.restore(&new, &options).await.expect("a restore");
        let keys =
            async |topic| Vec::from_iter(new.read(topic, 0).await.into_iter().map(|it| it.1));
        let range = system_topics::schema_ids::RESERVATION_KEY;
        assert_eq!(keys(after).await, ["old", range]);
        assert_eq!(keys(before).await, ["new", "later", range]);
        assert_warns(&warnings, "after the earlier backup are missing", after);
        assert_warns(&warnings, "had been re-created", before);
    });
}

#[test]
fn a_registry_is_not_chosen_by_old_timestamps_or_damage_without_a_warning() {
    run(1, async |world| {
        let mut site =
            world.site("old", 1, &[("deletion.protection.services.enable", "false")]).await;
        site.create("_schemas", 1, &[]).await;
        write(&site.producer(None), "_schemas", 0, "old", Some("v")).await;
        world.backup(&site).await;
        let (at_ms, earlier_keys) = (moment(world).await, world.bucket.keys());
        site.admin().delete_topics(&["_schemas".into()]).await.expect("a deletion");
        site.create("_schemas", 1, &[]).await;
        let producer = site.producer(None);
        let backdated = ProducerRecord {
            topic: "_schemas".into(),
            timestamp: Some(at_ms),
            ..Default::default()
        };
        producer.send(backdated).await.expect("room").settled().await.expect("a delivery");
        write(&producer, "_schemas", 0, "new", Some("v")).await;
        let with_times = world.backup(&site).await;
        world.restore(&site, &at(at_ms, "_schemas", "a")).await.expect("a restore");
        assert_eq!(site.read("a", 0).await[0].1, "old");

        world.bucket.remove(&format!("backups/{}", with_times.id));
        site.hosts[0].kill();
        site.start(&[0]).await;
        world.backup(&site).await;
        let warnings = world.restore(&site, &at(at_ms, "_schemas", "b")).await.expect("a restore");
        assert_warns(&warnings, "before or after that time", "_schemas");

        for key in world.bucket.keys() {
            if key.starts_with("data/") && !earlier_keys.contains(&key) {
                // The pack also has topic `a`, and the random topic IDs decide which comes first.
                for position in 0..world.bucket.object(&key).expect("a pack").len() {
                    world.bucket.corrupt(&key, position as u64);
                }
            }
        }
        let error = world.restore(&site, &at(at_ms, "_schemas", "c")).await.expect_err("damage");
        assert!(error.to_string().contains("is damaged"), "{error}");
    });
}

#[test]
fn cutting_all_topics_saves_what_was_committed_between_the_cut_and_the_time() {
    run(6, async |world| {
        let old = world.site("old", 1, &[]).await;
        let key = vec![("mirror.secret.key".into(), client_core::ConfigChange::Set("k".into()))];
        old.admin().alter_configs(4, &"".into(), key).await.expect("a key");
        old.create("orders", 1, &[]).await;
        let (plain, shop) = (old.producer(None), old.producer(Some("shop")));
        write(&plain, "orders", 0, "kept", None).await;
        shop.init_transactions().await.expect("a producer");
        shop.begin_transaction().expect("a transaction");
        let mut saved = vec![write(&shop, "orders", 0, "open at the cut", None).await];
        world.backup(&old).await;
        shop.commit_transaction().await.expect("a commit");
        shop.begin_transaction().expect("a transaction");
        write(&shop, "orders", 0, "open at the time", None).await;
        saved.push(write(&plain, "orders", 0, "between", None).await);
        let at_ms = Some(moment(world).await);
        shop.commit_transaction().await.expect("a commit");
        world.backup(&old).await;

        let (new, cut_all_topics) = (world.site("new", 1, &[]).await, Some("/rest".to_owned()));
        let options = RestoreOptions { at_ms, cut_all_topics, ..RestoreOptions::default() };
        let plan = Plan::new(&new.cluster, &world.store, &options).await.expect("a plan");
        assert_eq!(Some(plan.end_ms()), plan.earlier.as_ref().map(|it| it.time_ms));
        let warnings = world.restore(&new, &options).await.expect("a restore");
        assert!(!warnings.concat().contains("mirror.secret.key"), "{warnings:?}");
        assert_eq!(new.read("orders", 0).await, [(0, "kept".to_owned(), None)]);
        let file = world.env.files().read("/rest").expect("the file");
        let lines = serde_json::Deserializer::from_slice(&file).into_iter::<serde_json::Value>();
        assert_eq!(Vec::from_iter(lines.map(|it| it.expect("JSON")["offset"].clone())), saved);

        // Interrupted restores leave these two files. A file with other records is never replaced.
        let (again, files) = (world.site("again", 1, &[]).await, world.env.files());
        files.open("/rest.ottla-partial", env::OpenOptions::create()).expect("a file");
        let rest = files.open("/rest", env::OpenOptions::write()).expect("the file");
        rest.write_all_at(b"x", 0).expect("a write");
        let error = world.restore(&again, &options).await.expect_err("another file");
        assert!(error.to_string().contains("name a new file"), "{error}");
        rest.write_all_at(b"{", 0).expect("a write");
        world.restore(&again, &options).await.expect("a restore");
        assert_eq!(files.read("/rest").expect("the file"), file);
    });
}

#[test]
fn later_keys_of_encrypted_fields_are_restored() {
    run(1, async |world| {
        let (old, keys) = (world.site("old", 1, &[]).await, "_dek_registry_keys");
        for topic in ["orders", keys] {
            old.create(topic, 1, &[]).await;
            write(&old.producer(None), topic, 0, "old", Some("v")).await;
        }
        world.backup(&old).await;
        let at_ms = Some(moment(world).await);
        write(&old.producer(None), keys, 0, "later", Some("v")).await;
        world.backup(&old).await;
        let new = world.site("new", 1, &[]).await;
        let options = RestoreOptions { at_ms, ..RestoreOptions::default() };
        world.restore(&new, &options).await.expect("a restore");
        assert_eq!(new.read(keys, 0).await.len(), 2);
    });
}

#[test]
fn a_backup_that_is_older_than_the_retention_is_restored_for_a_whole_retention() {
    run(1, async |world| {
        let old = world.site("old", 1, &[]).await;
        old.create("orders", 1, &[("retention.ms", "900000")]).await;
        fill(&old.producer(None), "orders", 5, 5, 1).await;
        let expected = old.read("orders", 0).await;
        world.backup(&old).await;
        world.env.sleep(SECOND * 1_500).await;
        assert_eq!(old.read("orders", 0).await, []);

        world.restore(&old, &renamed("orders", "restored")).await.expect("a restore");
        world.env.sleep(SECOND * 800).await;
        assert_eq!(old.read("restored", 0).await, expected);
        world.env.sleep(SECOND * 500).await;
        assert_eq!(old.read("restored", 0).await, []);
    });
}

//! Restores in which a topic, a prune or a small disk gets in the way.

use backup::{CreateOptions, Plan, Progress, RestoreOptions, Retention};
use client_core::TOPIC_RESOURCE;
use encryption::KeyStore;
use object_storage::{Fault, Operation};

use crate::offset_gaps::{commit, committed};
use crate::support::*;

const KEY: &[u8] = b"k:1=AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA=\n";
const TIERED: &[(&str, &str)] = &[
    ("remote.log.storage.url", "sim://store"),
    ("remote.log.manager.task.interval.ms", "500"),
    ("remote.log.metadata.topic.num.partitions", "1"),
    ("log.segment.delete.delay.ms", "1000"),
];

#[test]
fn a_lost_key_and_a_damaged_pack_cost_only_their_topics_until_the_next_run() {
    run(1, async |world| {
        let settings = [("encryption.key.file", "/keys")];
        let (old, new) =
            (world.site("old", 1, &settings).await, world.site("new", 1, &settings).await);
        for files in
            [world.env.files().clone(), old.hosts[0].disk().files(), new.hosts[0].disk().files()]
        {
            files.write_atomically("/keys", KEY).expect("a key file");
        }
        let key_store = Some(KeyStore::of_file(&world.env, "/keys"));
        let (create, mut packs) =
            (CreateOptions { key_store: key_store.clone(), ..Default::default() }, Vec::new());
        for (topic, configs) in
            [("damaged", &[][..]), ("secret", &[("encryption.key", "k")]), ("orders", &[])]
        {
            old.create(topic, 1, configs).await;
            fill(&old.producer(None), topic, 3, 3, 1).await;
            backup::create(&old.cluster, &world.store, &create, &Progress::default())
                .await
                .expect("a backup");
            packs.extend(world.bucket.keys().into_iter().filter(|key| key.starts_with("data/")));
        }
        world.bucket.corrupt(&packs[0], 7);
        world.env.files().write_atomically("/keys", b"").expect("a key file");
        let options = RestoreOptions { key_store, ..RestoreOptions::default() };
        let error = world.restore(&new, &options).await.expect_err("two failures").to_string();
        assert!(
            ["2 of 3", "is damaged", "key of topic secret"].iter().all(|it| error.contains(it)),
            "{error}"
        );
        assert_eq!(new.read("orders", 0).await, old.read("orders", 0).await);
        write(&new.producer(None), "orders", 0, "in", Some("use")).await;
        commit(&new, "billing", 1).await;

        world.bucket.corrupt(&packs[0], 7);
        let error = world.restore(&new, &options).await.expect_err("one failure").to_string();
        assert!(error.contains("1 of 3"), "{error}");
        world.env.files().write_atomically("/keys", KEY).expect("a key file");
        world.restore(&new, &options).await.expect("the rest");
        for topic in ["damaged", "secret"] {
            assert_eq!(new.read(topic, 0).await, old.read(topic, 0).await);
        }
        assert_eq!(
            (new.read("orders", 0).await.len(), committed(&new, "billing").await),
            (4, Some(1))
        );
        assert_eq!(committed(&new, "ottla-restore-progress").await, None);
    });
}

#[test]
fn any_local_retention_passes_the_gate_and_the_plan_finds_rejected_settings() {
    run(2, async |world| {
        let (old, new) = (world.site("old", 1, TIERED).await, world.site("new", 1, TIERED).await);
        let (day, remote) = ("86400000", ("remote.storage.enable", "true"));
        let frozen = [
            remote,
            ("remote.log.copy.disable", "true"),
            ("retention.ms", day),
            ("local.retention.ms", day),
        ];
        old.create("frozen", 1, &frozen).await;
        old.create("cached", 1, &[remote, ("local.retention.bytes", "-1")]).await;
        fill(&old.producer(None), "frozen", 3, 3, 1).await;
        world.backup(&old).await;
        let settings = vec![("retention.ms".to_owned(), "-1".to_owned())];
        let options = RestoreOptions { settings, ..RestoreOptions::default() };
        let mut plan = Plan::new(&new.cluster, &world.store, &options).await.expect("a plan");
        let error = plan.check_topics().expect_err("a rejected setting").to_string();
        assert!(error.contains("1 of 2") && error.contains("identical value"), "{error}");
        plan.execute(&Progress::default()).await.expect_err("a rejected setting");
        assert_eq!(new.setting(TOPIC_RESOURCE, "cached", "local.retention.bytes").await, "-1");
        world.restore(&new, &RestoreOptions::default()).await.expect("a restore");
        assert_eq!(new.read("frozen", 0).await, old.read("frozen", 0).await);
        for (name, value) in frozen {
            assert_eq!(new.setting(TOPIC_RESOURCE, "frozen", name).await, value);
        }
    });
}

#[test]
fn a_prune_may_repack_after_the_plan_but_not_during_the_restore() {
    run(3, async |world| {
        let site = world.site("site", 1, &[]).await;
        for (topic, size) in [("orders", 1), ("clicks", 10_000)] {
            site.create(topic, 1, &[]).await;
            fill(&site.producer(None), topic, 3, 3, size).await;
        }
        world.backup(&site).await;
        site.admin().delete_topics(&["clicks".into()]).await.expect("a deletion");
        world.backup(&site).await;
        let mut plan = Plan::new(&site.cluster, &world.store, &renamed("orders", "copy"))
            .await
            .expect("a plan");
        let prune =
            async || backup::prune(&world.env, &world.store, &Retention::default(), true).await;
        assert!(prune().await.expect("a prune").freed_bytes > 0);
        world.bucket.inject(Operation::Read, Fault::Slow(SECOND * 5), 100);
        let (progress, meanwhile) = (Progress::default(), async {
            world
                .until("it has the lock", async || world.bucket.keys().concat().contains("locks/"))
                .await;
            prune().await.expect_err("a lock").to_string()
        });
        let (restored, error) = tokio::join!(plan.execute(&progress), meanwhile);
        restored.expect("a restore");
        assert!(error.contains("a restore"), "{error}");
        assert_eq!(site.read("copy", 0).await, site.read("orders", 0).await);
        prune().await.expect("the lock is released");
    });
}

#[test]
fn a_tiered_topic_that_is_larger_than_the_disk_waits_for_its_uploads() {
    run(4, async |world| {
        let old = world.site("old", 1, &[]).await;
        old.create("history", 1, &[("segment.bytes", "1048576")]).await;
        fill(&old.producer(None), "history", 60, 60, 500_000).await;
        world.backup(&old).await;
        let new = world
            .site("new", 1, &[TIERED, &[("log.dirs.min.free.bytes", "4000000")]].concat())
            .await;
        new.hosts[0].disk().set_capacity(24 << 20);
        let settings = [("remote.storage.enable", "true"), ("local.retention.bytes", "1")];
        let settings = settings.map(|(name, value)| (name.to_owned(), value.to_owned())).into();
        let options = RestoreOptions { settings, ..RestoreOptions::default() };
        let watch = async {
            loop {
                let dirs = new.admin().describe_log_dirs(1, None).await.expect("a directory");
                assert!(dirs[0].usable_bytes > 8 << 20, "{} bytes are free", dirs[0].usable_bytes);
                world.env.sleep(SECOND / 20).await;
            }
        };
        tokio::select! { biased; result = world.restore(&new, &options) => drop(result.expect("a restore")), () = watch => {} }
        assert!(new.read("history", 0).await == old.read("history", 0).await);
    });
}

#[test]
fn connect_stays_held_while_the_topic_of_a_sink_has_failed() {
    run(5, async |world| {
        let (old, new) = (world.site("old", 1, &[]).await, world.site("new", 1, &[]).await);
        old.create("orders", 1, &[]).await;
        fill(&old.producer(None), "orders", 3, 3, 1).await;
        let passphrase = Some(backup::Passphrase("sesame".to_owned()));
        let options = CreateOptions { passphrase: passphrase.clone(), ..Default::default() };
        crate::partial::create(world, &old, &options).await.expect("a backup");
        let pack = world.bucket.keys().remove(1);
        old.create("connect-configs", 1, &[]).await;
        commit(&old, "connect-archive", 2).await;
        crate::partial::create(world, &old, &options).await.expect("a backup");
        let nothing = RestoreOptions { without_secrets: true, ..renamed("connect-configs", "a") };
        world.restore(&new, &nothing).await.expect_err("it holds secrets");
        let options = RestoreOptions { passphrase, ..RestoreOptions::default() };
        for is_damaged in [true, false] {
            world.bucket.corrupt(&pack, 7);
            assert_eq!(world.restore(&new, &options).await.is_err(), is_damaged);
            let limit = new.setting(TOPIC_RESOURCE, "connect-configs", "max.message.bytes").await;
            assert_eq!(limit == "0", is_damaged);
        }
        assert_eq!(committed(&new, "connect-archive").await, Some(2));
    });
}

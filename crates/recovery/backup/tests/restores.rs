//! What a restore brings back besides transactions, and what it refuses.

use std::time::Duration;

use backup::{
    CreateOptions, Passphrase, Progress, RestoreOptions, Retention, Schedule, ScheduleOptions,
};
use client_core::{
    AclRule, Cluster, ConfigChange, GroupOffset, QuotaOp, ResourcePattern, ScramChange, Security,
    TOPIC_RESOURCE,
};
use security::ScramHash;
use wire::Str;

use crate::support::*;

const ORDERS: Str = Str::from_static("orders");
const GROUP_RESOURCE: i8 = 32;
const SECURED: &[(&str, &str)] = &[
    ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
    ("super.users", "User:ANONYMOUS"),
];

fn acl() -> (ResourcePattern, AclRule) {
    let rule = AclRule {
        principal: Str::from("User:ann"),
        host: Str::from("*"),
        operation: 2,
        permission: 3,
    };
    (ResourcePattern { resource_type: 2, name: ORDERS, pattern_type: 3 }, rule)
}

async fn populate(site: &Site) {
    let (admin, producer) = (site.admin(), site.producer(None));
    site.create("orders", 2, &[("max.message.bytes", "5000")]).await;
    site.create("drained", 1, &[]).await;
    site.create("connect-configs", 1, &[("cleanup.policy", "compact")]).await;
    site.create("_schemas", 1, &[("cleanup.policy", "compact")]).await;
    fill(&producer, "orders", 20, 20, 1).await;
    fill(&producer, "drained", 5, 5, 1).await;
    write(&producer, "connect-configs", 0, "connector-db", Some("password=hunter2")).await;
    write(&producer, "_schemas", 0, "subject", Some("schema")).await;
    admin
        .delete_records([((ORDERS, 0), 5), ((Str::from("drained"), 0), 5)].into())
        .await
        .expect("a deletion");
    let offset = GroupOffset { offset: 12, leader_epoch: 0, metadata: Str::from("note") };
    admin
        .alter_group_offsets(&Str::from("billing"), &[((ORDERS, 0), offset)].into())
        .await
        .expect("a commit");
    admin
        .alter_share_group_offsets(&Str::from("workers"), &[((ORDERS, 0), 9)].into())
        .await
        .expect("a start");
    let set = |key: &'static str, value: &'static str| {
        vec![(Str::from(key), ConfigChange::Set(Str::from(value)))]
    };
    admin
        .alter_configs(4, &Str::new(), set("log.flush.interval.ms", "777"))
        .await
        .expect("a setting");
    let reset = set("share.auto.offset.reset", "earliest");
    admin.alter_configs(GROUP_RESOURCE, &Str::from("workers"), reset).await.expect("a setting");
    let quota = QuotaOp { key: Str::from("producer_byte_rate"), value: Some(1e6) };
    admin
        .alter_quotas(vec![(Str::from("user"), Some(Str::from("ann")))], vec![quota])
        .await
        .expect("a quota");
    admin.create_acls(&acl().0, &[acl().1]).await.expect("an ACL");
    let (hash, salt) = (ScramHash::Sha256, b"salt".to_vec());
    let salted_password = hash.salted("of ann", &salt, 4_096);
    let user =
        ScramChange::Upsert { mechanism: hash.code(), iterations: 4_096, salt, salted_password };
    admin.alter_scram(&Str::from("ann"), vec![user]).await.expect("a user");
    site.cluster.env().sleep(SECOND).await;
}

/// A cluster where users log in on port 9094.
async fn with_logins(world: &World) -> Site {
    let listeners = [
        ("listeners", "PLAINTEXT://:9092,CONTROLLER://:9093,SASL_PLAINTEXT://:9094"),
        (
            "advertised.listeners",
            "PLAINTEXT://new1:9092,CONTROLLER://new1:9093,SASL_PLAINTEXT://new1:9094",
        ),
        (
            "listener.security.protocol.map",
            "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,SASL_PLAINTEXT:SASL_PLAINTEXT",
        ),
        ("sasl.enabled.mechanisms", "SCRAM-SHA-256"),
    ];
    world.site("new", 1, &[SECURED, &listeners].concat()).await
}

fn as_ann(world: &World) -> Cluster {
    let mut config = client_core::ClientConfig::new("new1:9094", "ann").expect("an address");
    let login = "org.apache.kafka.common.security.scram.ScramLoginModule required username=ann password=\"of ann\";";
    let security = Security::of_client(|name| match name {
        "security.protocol" => Some("SASL_PLAINTEXT"),
        "sasl.mechanism" => Some("SCRAM-SHA-256"),
        "sasl.jaas.config" => Some(login),
        _ => None,
    });
    config.security = security.expect("a login");
    Cluster::new(&world.env, config)
}

#[test]
fn a_cluster_comes_back_with_its_offsets_settings_users_and_secrets() {
    run(1, async |world| {
        let old = world.site("old", 1, &[SECURED, &[("log.retention.ms", "-1")]].concat()).await;
        populate(&old).await;
        let orders = old.read("orders", 0).await;
        assert!(world.backup(&old).await.lacks_secrets);
        let passphrase = Some(Passphrase("open sesame".to_owned()));
        let options = CreateOptions { passphrase: passphrase.clone(), ..CreateOptions::default() };
        let created = backup::create(&old.cluster, &world.store, &options, &Progress::default())
            .await
            .expect("a backup");
        assert_eq!((created.summary.lacks_secrets, created.omitted.len()), (false, 0));
        let stored = world.bucket.keys().into_iter().filter_map(|key| world.bucket.object(&key));
        assert!(!stored.collect::<Vec<_>>().concat().windows(7).any(|bytes| bytes == b"hunter2"));
        old.destroy();

        let new = with_logins(world).await;
        // What a registry and a reconnecting client leave in a new cluster.
        new.create("_schemas", 1, &[("cleanup.policy", "compact")]).await;
        let registry = new.producer(None);
        write(&registry, "_schemas", 0, "noop", None).await;
        new.create("orders", 1, &[]).await;
        let error =
            world.restore(&new, &RestoreOptions::default()).await.expect_err("no passphrase");
        assert!(error.to_string().contains("is encrypted"), "{error}");
        let wrong = RestoreOptions {
            passphrase: Some(Passphrase("other".to_owned())),
            ..RestoreOptions::default()
        };
        let error = world.restore(&new, &wrong).await.expect_err("another passphrase");
        assert!(error.to_string().contains("not the passphrase"), "{error}");
        let options = RestoreOptions { passphrase, ..RestoreOptions::default() };
        assert_eq!(world.restore(&new, &options).await.expect("a restore"), [""; 0]);

        let admin = new.admin();
        assert_eq!((new.offset("orders", 0, -2).await, new.read("orders", 0).await), (5, orders));
        let start = new.offset("orders", 1, -2).await;
        assert_eq!(write(&new.producer(None), "orders", 1, "k", Some("v")).await, start);
        let end = new.offset("drained", 0, -1).await;
        assert!(end > 5 && new.offset("drained", 0, -2).await == end);
        assert_eq!(new.read("connect-configs", 0).await[0].2.as_deref(), Some("password=hunter2"));
        assert_eq!(
            new.read("_schemas", 0).await[1],
            (1, "subject".to_owned(), Some("schema".to_owned()))
        );
        assert_eq!(write(&registry, "_schemas", 0, "next", Some("schema")).await, 3);
        let offsets = admin.group_offsets(&Str::from("billing"), None).await.expect("offsets");
        assert_eq!(
            offsets[&(ORDERS, 0)],
            GroupOffset { offset: 12, leader_epoch: -1, metadata: Str::from("note") }
        );
        let starts = admin.share_group_offsets(&Str::from("workers")).await.expect("offsets");
        assert_eq!(starts[&(ORDERS, 0)].map(|it| it.start_offset), Some(9));
        assert_eq!(new.setting(TOPIC_RESOURCE, "orders", "max.message.bytes").await, "5000");
        assert_eq!(
            new.setting(TOPIC_RESOURCE, "orders", "retention.ms").await,
            "-1",
            "from the old brokers"
        );
        assert_eq!(new.setting(TOPIC_RESOURCE, "orders", "retention.bytes").await, "-1");
        assert_eq!(new.setting(4, "", "log.flush.interval.ms").await, "777");
        assert_eq!(
            new.setting(GROUP_RESOURCE, "workers", "share.auto.offset.reset").await,
            "earliest"
        );
        assert_eq!(admin.describe_quotas(&[], false).await.expect("quotas")[0].values[0].1, 1e6);
        assert_eq!(admin.describe_acls(None).await.expect("ACLs"), [acl()]);

        // She logs in with her old password, and may do all with the topic but nothing with the cluster.
        let (ann, progress) = (as_ann(world), Progress::default());
        assert_eq!(ann.partitions(&ORDERS, false).await.expect("a login").len(), 2);
        let error = backup::branch(&ann, "orders", "mine", None, &progress)
            .await
            .expect_err("no permission");
        assert!(error.to_string().contains("Alter on the cluster"), "{error}");
        admin.delete_topics(&[ORDERS]).await.expect("a deletion");
        let orders_as = |name: &str| RestoreOptions {
            passphrase: options.passphrase.clone(),
            ..renamed("orders", name)
        };
        let mut plan =
            backup::Plan::new(&ann, &world.store, &orders_as("orders")).await.expect("a plan");
        let error = plan.execute(&progress).await.expect_err("no permission");
        assert!(error.to_string().contains("Alter on the cluster"), "{error}");
        assert_eq!(new.offset("orders", 0, -1).await, 0);

        let error = world.restore(&new, &orders_as("drained")).await.expect_err("it is in the way");
        assert!(error.to_string().contains("cannot restore topic drained"), "{error}");
    });
}

const COMPACTED: &[(&str, &str)] = &[
    ("cleanup.policy", "compact"),
    ("segment.ms", "100"),
    ("min.cleanable.dirty.ratio", "0.01"),
    ("delete.retention.ms", "1000"),
];

#[test]
fn a_deleted_key_stays_deleted_when_its_tombstone_was_compacted_between_backups() {
    run(2, async |world| {
        let site = world.site("site", 1, &[]).await;
        site.create("table", 1, COMPACTED).await;
        let producer = site.producer(None);
        fill(&producer, "table", 6, 3, 1).await;
        world.backup(&site).await;
        write(&producer, "table", 0, "k1", None).await;
        world
            .until("the tombstone is gone", async || {
                write(&producer, "table", 0, "other", Some("value")).await;
                site.read("table", 0).await.iter().all(|row| row.1 != "k1")
            })
            .await;
        world.backup(&site).await;
        world.restore(&site, &renamed("table", "copy")).await.expect("a restore");
        let keys: Vec<_> = site.read("copy", 0).await.into_iter().map(|row| row.1).collect();
        assert!(keys.contains(&"k2".to_owned()) && !keys.contains(&"k1".to_owned()), "{keys:?}");
        assert_eq!(site.offset("copy", 0, -1).await, site.offset("table", 0, -1).await);
    });
}

#[test]
fn compaction_waits_while_a_slow_backup_reads() {
    run(3, async |world| {
        let site = world.site("site", 1, &[]).await;
        site.create("table", 1, COMPACTED).await;
        let producer = site.producer(None);
        fill(&producer, "table", 30, 30, 400_000).await;
        let end = site.offset("table", 0, -1).await;
        world.bucket.inject(
            object_storage::Operation::Write,
            object_storage::Fault::Slow(SECOND * 10),
            100,
        );
        world.sim.network().set_latency(Duration::from_millis(300)..=Duration::from_millis(300));
        let overwrite = async {
            world.env.sleep(SECOND * 21).await;
            loop {
                write(&producer, "table", 0, "k29", Some("later")).await;
            }
        };
        tokio::select! { biased; _ = world.backup(&site) => {}, () = overwrite => {} }
        world.bucket.heal();
        world.sim.network().set_latency(Duration::ZERO..=Duration::from_millis(1));
        let compacted = async || site.read("table", 0).await.iter().all(|row| row.0 != end - 1);
        world.until("compaction goes on afterwards", compacted).await;
        world.restore(&site, &renamed("table", "copy")).await.expect("a restore");
        assert!(site.read("copy", 0).await.iter().any(|row| row.1 == "k29"));
    });
}

#[test]
fn a_deleted_topic_comes_from_the_last_backup_that_has_it_and_prune_keeps_what_is_named() {
    run(4, async |world| {
        let site = world.site("site", 1, &[]).await;
        let producer = site.producer(None);
        for topic in ["kept", "lost"] {
            site.create(topic, 1, &[]).await;
            fill(&producer, topic, 3, 3, 1).await;
            world.backup(&site).await;
        }
        let lost = site.read("lost", 0).await;
        site.admin().delete_topics(&[Str::from("lost")]).await.expect("a deletion");
        assert_eq!(world.backup(&site).await.new_bytes, 0);
        world.restore(&site, &renamed("lost", "lost")).await.expect("a restore");
        assert_eq!(site.read("lost", 0).await, lost);

        let (retention, keys) = (Retention::default(), world.bucket.keys());
        let planned =
            backup::prune(&world.env, &world.store, &retention, false).await.expect("a plan");
        assert_eq!((planned.deleted.len(), world.bucket.keys()), (2, keys));
        let pruned =
            backup::prune(&world.env, &world.store, &retention, true).await.expect("a prune");
        assert!(pruned.freed_bytes > 0 && pruned.freed_bytes == planned.freed_bytes);
        assert_eq!(world.bucket.keys().len(), 3, "a manifest, the first pack and the index");
        world.restore(&site, &renamed("kept", "copy")).await.expect("a restore");
        assert_eq!(site.read("copy", 0).await, site.read("kept", 0).await);
    });
}

#[test]
fn one_broker_takes_the_scheduled_backups_and_another_takes_over() {
    run(5, async |world| {
        let site = world.site("site", 3, &[]).await;
        let schedules = [1, 2].map(|node_id| {
            let options = ScheduleOptions {
                node_id,
                interval: SECOND * 10,
                retention: Some(SECOND * 35),
                create: CreateOptions::default(),
            };
            Schedule::new(world.store.clone(), options)
        });
        let ids = async || {
            backup::list(&world.store)
                .await
                .expect("a list")
                .into_iter()
                .map(|it| it.id)
                .collect::<Vec<_>>()
        };
        let run_for = async |schedules: &[Schedule], seconds: u32| {
            let runs =
                futures_util::future::join_all(schedules.iter().map(|it| it.run(&site.cluster)));
            tokio::select! { biased; _ = runs => {}, () = world.env.sleep(SECOND * seconds) => {} }
        };
        run_for(&schedules, 12).await;
        assert_eq!(ids().await, [""; 0], "there is nothing to back up");
        site.create("orders", 1, &[]).await;
        run_for(&schedules, 55).await;
        let first = ids().await;
        assert_eq!(first.len(), 4, "one every 10 s, kept for 35 s: {first:?}");
        run_for(&schedules[1..], 22).await;
        assert!(ids().await.last() > first.last());

        world.bucket.inject(
            object_storage::Operation::Write,
            object_storage::Fault::Fail(object_storage::ErrorKind::Full),
            100,
        );
        run_for(&schedules[..1], 12).await;
        let status = schedules[0].status();
        assert!(status.failures > 0 && status.error.is_some_and(|error| error.contains("Full")));
    });
}

#[test]
fn a_group_gets_its_settings_only_after_its_offsets() {
    run(9, async |world| {
        let old = world.site("old", 1, SECURED).await;
        populate(&old).await;
        world.backup(&old).await;
        old.destroy();

        let (new, options) = (world.site("new", 1, SECURED).await, RestoreOptions::default());
        let slow = object_storage::Fault::Slow(SECOND);
        world.bucket.inject(object_storage::Operation::Read, slow, 100);
        let watch = async {
            let reset = || new.setting(GROUP_RESOURCE, "workers", "share.auto.offset.reset");
            world.until("the setting is restored", async || reset().await == "earliest").await;
            new.admin().share_group_offsets(&Str::from("workers")).await.expect("offsets").len()
        };
        let (restored, partitions) = tokio::join!(world.restore(&new, &options), watch);
        restored.expect("a restore");
        assert_eq!(partitions, 1);
    });
}

#[test]
fn the_topics_that_define_jobs_are_closed_first_and_opened_last() {
    run(10, async |world| {
        let catalog = system_topics::AMQP_CATALOG;
        let (old, new) = (world.site("old", 1, &[]).await, world.site("new", 1, &[]).await);
        for topic in [catalog, "amqp.jobs"] {
            old.create(topic, 1, &[]).await;
            new.create(topic, 1, &[]).await;
            fill(&old.producer(None), topic, 2, 2, 1).await;
        }
        world.backup(&old).await;
        let slow = object_storage::Fault::Slow(SECOND);
        world.bucket.inject(object_storage::Operation::Read, slow, 100);
        let is_closed =
            async |topic| new.setting(TOPIC_RESOURCE, topic, "max.message.bytes").await == "0";
        let watch = async {
            for state in [true, false] {
                world
                    .until("the queue's gate moves", async || is_closed("amqp.jobs").await == state)
                    .await;
                assert!(is_closed(catalog).await);
            }
        };
        let options = RestoreOptions::default();
        tokio::join!(world.restore(&new, &options), watch).0.expect("a restore");
        assert!(!is_closed(catalog).await);
    });
}

#[test]
fn the_backups_of_a_rebuilt_cluster_are_told_apart_by_their_history() {
    run(11, async |world| {
        let rebuild = async |mut site: Site| {
            site.hosts[0].kill();
            site.hosts[0].disk().files().remove_dir_all("/data").expect("an empty disk");
            site.cluster = Cluster::new(&world.env, site.cluster.config().clone());
            site.start(&[0]).await;
            site
        };
        let site = world.site("site", 1, &[]).await;
        site.create("orders", 1, &[]).await;
        fill(&site.producer(None), "orders", 9, 9, 1).await;
        let real = world.backup(&site).await;
        let site = rebuild(site).await;
        site.create("orders", 1, &[]).await;
        fill(&site.producer(None), "orders", 1, 1, 1).await;
        let empty = world.backup(&site).await;
        let single = renamed("orders", "copy");
        let error = world.restore(&site, &single).await.expect_err("two histories").to_string();
        for backup in [&real, &empty] {
            assert!(error.contains(&format!("--source {}", backup.history)), "{error}");
        }
        let site = rebuild(site).await;
        let by_id = RestoreOptions { source: Some(real.cluster_id), ..RestoreOptions::default() };
        world.restore(&site, &by_id).await.expect_err("both have that ID");
        let by_history = RestoreOptions { source: Some(real.history), ..by_id };
        world.restore(&site, &by_history).await.expect("a restore");
        assert_eq!(site.read("orders", 0).await.len(), 9);
    });
}

#[test]
fn a_broker_that_is_down_counts_for_the_replication_factor() {
    run(12, async |world| {
        let mut site = world.site("site", 3, &[]).await;
        site.create("orders", 1, &[]).await;
        world.backup(&site).await;
        site.nodes[2].take().expect("a node").stop().await;
        let brokers = async || site.cluster.metadata(Some(&[])).await.map(|it| it.brokers.len());
        world.until("it is fenced", async || brokers().await.ok() == Some(2)).await;
        world.restore(&site, &renamed("orders", "copy")).await.expect("a restore");
        let partitions = site.cluster.partitions(&"copy".into(), false).await.expect("a topic");
        assert_eq!(partitions[0].replica_nodes.len(), 3);
    });
}

//! Backups of some topics: those that are selected, or those that can be read.

use backup::{CreateOptions, Created, Error, Passphrase, Progress, RestoreOptions, Selection};
use client_core::{ConfigChange, NewTopic};
use encryption::KeyStore;
use wire::Str;

use crate::increments::SECURE;
use crate::namesakes::allow;
use crate::prunes::{is_stored, prune};
use crate::support::*;

pub(crate) async fn create(
    world: &World,
    site: &Site,
    options: &CreateOptions,
) -> Result<Created, Error> {
    backup::create(&site.cluster, &world.store, options, &Progress::default()).await
}

pub(crate) fn selecting(topics: &[&str], excluded: &[&str]) -> CreateOptions {
    let [topics, excluded] =
        [topics, excluded].map(|it| it.iter().copied().map(str::to_owned).collect());
    CreateOptions { selection: Selection { topics, excluded }, ..CreateOptions::default() }
}

/// Starts three nodes with the topics `orders`, and `fragile` on only the third.
pub(crate) async fn with_fragile_topic(world: &World) -> Site {
    let site = world.site("site", 3, &[]).await;
    site.create("orders", 1, &[]).await;
    let topic =
        NewTopic { name: Str::from("fragile"), assignment: vec![vec![3]], ..NewTopic::default() };
    site.admin().create_topics(vec![topic]).await.expect("a topic");
    for topic in ["orders", "fragile"] {
        fill(&site.producer(None), topic, 3, 3, 1).await;
    }
    let offsets = [((Str::from("fragile"), 0), 1)].into();
    site.admin().alter_share_group_offsets(&Str::from("queue"), &offsets).await.expect("a group");
    site
}

#[test]
fn a_selective_backup_neither_replaces_a_whole_one_nor_spoils_the_next() {
    run(1, async |world| {
        let site = world.site("site", 1, &[]).await;
        let of_registries = ["_schemas", "_dek_registry_keys", "_dek_registry_keys_eu"];
        for topic in ["shop.orders", "shop.clicks", "ledger"].into_iter().chain(of_registries) {
            site.create(topic, 1, &[]).await;
            fill(&site.producer(None), topic, 3, 3, 1).await;
        }
        let whole = world.backup(&site).await;
        let options = selecting(&["shop.*"], &["*.clicks", "typo"]);
        let Created { summary, warnings, .. } =
            create(world, &site, &options).await.expect("a backup");
        assert_eq!((summary.topics, summary.new_bytes, summary.format), (4, 0, 3));
        assert_eq!(warnings, ["no topic matches typo"]);
        create(world, &site, &selecting(&["typo"], &[])).await.expect_err("nothing is selected");
        assert_eq!(prune(world).await.kept, 2);
        let next = world.backup(&site).await;
        assert_eq!((next.topics, next.new_bytes, next.format), (6, 0, 1));
        assert_eq!(prune(world).await.deleted, [whole, summary]);
    });
}

#[test]
fn a_topic_without_a_leader_keeps_its_last_copy_and_its_commit_does_not_stop_the_cut() {
    run(2, async |world| {
        let mut site = with_fragile_topic(world).await;
        let (records, first) = (site.read("fragile", 0).await, world.backup(&site).await);
        let producer = site.producer(Some("teller"));
        producer.init_transactions().await.expect("a producer");
        producer.begin_transaction().expect("a transaction");
        for topic in ["orders", "fragile"] {
            write(&producer, topic, 0, "late", Some("1")).await;
        }
        site.nodes[2].take().expect("a node").stop().await;
        producer.commit_transaction().await.expect("a decision");
        for full in [false, true] {
            let (began, options) =
                (world.env.now(), CreateOptions { full, ..CreateOptions::default() });
            let failed = create(world, &site, &options).await.expect("a backup").failed;
            assert!(world.env.now() - began < SECOND * 30);
            let failed = Vec::from_iter(failed.iter().map(|it| (&*it.reason, it.copied_ms)));
            assert_eq!(failed, [("fragile-0 has no leader", Some(first.time_ms))]);
        }
        assert_eq!(prune(world).await.kept, 1);
        site.start(&[2]).await;
        world.restore(&site, &renamed("orders", "a")).await.expect("a restore");
        assert_eq!(site.read("a", 0).await.len(), 4);
        let warnings = world.restore(&site, &renamed("fragile", "b")).await.expect("a restore");
        assert!(warnings.concat().contains("fragile"), "{warnings:?}");
        assert_eq!(site.read("b", 0).await, records);
        assert_eq!(world.backup(&site).await.failed_topics, 0);
    });
}

#[test]
fn the_last_copy_under_another_passphrase_keeps_its_backup() {
    run(3, async |world| {
        let mut site = with_fragile_topic(world).await;
        let passphrase = Some(Passphrase("sesame".to_owned()));
        let options = CreateOptions {
            passphrase: passphrase.clone(),
            secret_topics: vec!["frag*".to_owned()],
            ..CreateOptions::default()
        };
        let first = create(world, &site, &options).await.expect("a backup").summary;
        site.nodes[2].take().expect("a node").stop().await;
        for _ in 0..2 {
            let created = create(world, &site, &without_secrets()).await.expect("a backup");
            assert_eq!(created.failed[0].kept_in.as_ref(), Some(&first.id));
            assert_eq!(prune(world).await.kept, 2);
        }
        let options = RestoreOptions { passphrase, ..renamed("fragile", "copy") };
        world.restore(&site, &options).await.expect("a restore");
        assert_eq!(site.read("copy", 0).await.len(), 3);
    });
}

#[test]
fn a_missing_key_and_a_missing_remote_object_cost_only_their_topics() {
    run(4, async |world| {
        let settings = [
            ("encryption.key.file", "/keys"),
            ("remote.log.storage.url", "sim://store"),
            ("remote.log.manager.task.interval.ms", "500"),
            ("remote.log.metadata.topic.num.partitions", "1"),
        ];
        let site = world.site("site", 1, &settings).await;
        crate::encrypted::set_keys(world, &site, &[crate::encrypted::V1]);
        let tiered = [
            ("remote.storage.enable", "true"),
            ("internal.segment.bytes", "2000"),
            ("local.retention.bytes", "1"),
        ];
        for (topic, configs) in
            [("archive", &tiered[..]), ("erased", &[("encryption.key", "k")]), ("orders", &[])]
        {
            site.create(topic, 1, configs).await;
            fill(&site.producer(None), topic, 4, 4, 1_200).await;
        }
        crate::encrypted::set_keys(world, &site, &[]);
        world.env.sleep(SECOND * 130).await;
        let key = site.tier.keys().into_iter().find(|it| it.ends_with(".log")).expect("an object");
        site.tier.remove(&key);
        let (began, key_store) = (world.env.now(), Some(KeyStore::of_file(&world.env, "/keys")));
        let options = CreateOptions { key_store, ..CreateOptions::default() };
        let Created { failed, summary, .. } =
            create(world, &site, &options).await.expect("a backup");
        assert!(world.env.now() - began < SECOND * 10);
        assert_eq!((summary.topics, summary.failed_topics), (1, 2));
        assert!(
            failed[0].reason.contains(&key) && failed[1].reason.contains("key k"),
            "{failed:?}"
        );
        world.restore(&site, &renamed("orders", "copy")).await.expect("a restore");
        assert_eq!(site.read("copy", 0).await, site.read("orders", 0).await);
    });
}

#[test]
fn a_mirror_link_is_named_among_what_is_omitted() {
    run(5, async |world| {
        let site = world.site("site", 1, &[]).await;
        site.create("orders", 1, &[("mirror.link", "east")]).await;
        let created = create(world, &site, &CreateOptions::default()).await.expect("a backup");
        assert!(created.omitted.concat().starts_with("mirror link east"), "{created:?}");
    });
}

#[test]
fn the_secret_of_a_push_subscription_is_backed_up_only_with_a_passphrase() {
    run(6, async |world| {
        let (old, secret) = (world.site("old", 1, &[]).await, format!("whsec_{}", "A".repeat(32)));
        let change = vec![(Str::from("push.secret"), ConfigChange::Set(Str::copy_from(&secret)))];
        old.admin().alter_configs(32, &Str::from("hook"), change).await.expect("a setting");
        assert!(world.backup(&old).await.lacks_secrets);
        let passphrase = Some(Passphrase("sesame".to_owned()));
        let options = CreateOptions { passphrase: passphrase.clone(), ..CreateOptions::default() };
        assert_eq!(create(world, &old, &options).await.expect("a backup").omitted, [""; 0]);
        assert!(!is_stored(world, &secret));
        let new = world.site("new", 1, &[]).await;
        world
            .restore(&new, &RestoreOptions { passphrase, ..RestoreOptions::default() })
            .await
            .expect("a restore");
        let created = create(world, &new, &without_secrets()).await.expect("a backup");
        assert_eq!(created.omitted, ["the setting push.secret of group hook"]);
    });
}

#[test]
fn a_topic_that_is_restored_with_fewer_replicas_has_a_warning_and_grows() {
    run(1, async |world| {
        world.backup(&with_fragile_topic(world).await).await;
        let small = world.site("small", 1, &[]).await;
        let chosen = RestoreOptions { replication_factor: Some(1), ..renamed("orders", "a") };
        for options in [chosen, renamed("fragile", "b")] {
            assert_eq!(world.restore(&small, &options).await.expect("a restore"), [""; 0]);
        }
        let warnings = world.restore(&small, &renamed("orders", "c")).await.expect("a restore");
        assert!(warnings.concat().contains("replication factor of c from 3 to 1"), "{warnings:?}");
        let view = small.nodes[0].as_ref().and_then(node::Node::broker_view).expect("a broker");
        let image = view.image().expect("metadata");
        let grows = |name| image.is_growing(image.topics.id(name).expect("a topic"));
        assert_eq!(["a", "b", "c"].map(grows), [false, false, true]);
    });
}

#[test]
fn a_backup_is_rejected_if_an_acl_hides_a_selected_topic() {
    run(1, async |world| {
        let settings = [SECURE[0], ("allow.everyone.if.no.acl.found", "true")];
        let site = world.site("site", 1, &settings).await;
        site.create("orders", 1, &[]).await;
        site.create("ledger", 1, &[]).await;
        allow(&site, "User:ANONYMOUS", "orders").await;
        create(world, &site, &CreateOptions::default()).await.expect("a backup");
        // An ACL for ann closes its topics to other users.
        for (pattern, names) in [("ledger", "topics ledger,"), ("*", "topics *, ledger,")] {
            allow(&site, "User:ann", pattern).await;
            world.env.sleep(SECOND).await;
            let error = create(world, &site, &CreateOptions::default()).await.expect_err(pattern);
            assert!(error.to_string().contains(names), "{error}");
            create(world, &site, &selecting(&["orders"], &[])).await.expect("a backup");
            let periodic = CreateOptions { is_periodic: true, ..CreateOptions::default() };
            let created = create(world, &site, &periodic).await.expect("a backup");
            assert!(created.risks["hidden topics"].contains(names), "{created:?}");
        }
    });
}

//! Backups and branches of topics that are encrypted at rest.

use backup::{CreateOptions, Progress, RestoreOptions, VerifyOptions};
use client_core::TOPIC_RESOURCE;
use encryption::KeyStore;

use crate::prunes::verify;
use crate::support::*;

pub(crate) const V1: &str = "k:1=AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA=\n";
const V2: &str = "k:2=BAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA=\n";

pub(crate) fn set_keys(world: &World, site: &Site, keys: &[&str]) {
    for files in [world.env.files().clone(), site.hosts[0].disk().files()] {
        files.write_atomically("/keys", keys.concat().as_bytes()).expect("a key file");
    }
}

#[test]
fn a_backup_is_under_the_key_of_its_topic_and_dies_with_it() {
    run(1, async |world| {
        let site = world.site("site", 1, &[("encryption.key.file", "/keys")]).await;
        set_keys(world, &site, &[V1]);
        site.create("secret", 1, &[("encryption.key", "k")]).await;
        let (producer, key_store) =
            (site.producer(None), Some(KeyStore::of_file(&world.env, "/keys")));
        fill(&producer, "secret", 20, 20, 100).await;
        let create = async |key_store| {
            let options = CreateOptions { key_store, ..CreateOptions::default() };
            backup::create(&site.cluster, &world.store, &options, &Progress::default()).await
        };
        let error = create(None).await.expect_err("no key store").to_string();
        assert!(error.contains("topic secret is encrypted at rest"), "{error}");
        assert_eq!(create(key_store.clone()).await.expect("a backup").summary.format, 2);

        set_keys(world, &site, &[V1, V2]);
        write(&producer, "secret", 0, "late", Some("........")).await;
        world.env.sleep(SECOND * 70).await;
        let second = create(key_store.clone()).await.expect("a backup").summary;
        assert!(second.new_bytes < second.bytes / 10, "{second:?}");
        for key in world.bucket.keys() {
            let object = world.bucket.object(&key).expect("an object");
            assert!(!object.windows(8).any(|it| it == b"........"), "{key}");
        }

        set_keys(world, &site, &[V2]);
        let with_keys = VerifyOptions { key_store: key_store.clone(), ..VerifyOptions::default() };
        let verified = verify(world, &with_keys).await;
        assert_eq!(Vec::from_iter(verified.iter().map(|it| it.undecryptable.len())), [1, 0]);
        let verified = verify(world, &VerifyOptions::default()).await;
        assert!(verified[1].warnings[0].contains("not tested"));
        let options =
            |name| RestoreOptions { key_store: key_store.clone(), ..renamed("secret", name) };
        world.restore(&site, &renamed("secret", "a")).await.expect_err("no key store");
        site.create("plain", 1, &[]).await;
        world.restore(&site, &options("plain")).await.expect_err("it would be in clear");
        assert_eq!(site.offset("plain", 0, -1).await, 0);
        world.restore(&site, &options("a")).await.expect("a restore");
        assert_eq!(site.read("a", 0).await, site.read("secret", 0).await);
        assert_eq!(site.setting(TOPIC_RESOURCE, "a", "encryption.key").await, "k");

        set_keys(world, &site, &[]);
        let error = world.restore(&site, &options("b")).await.expect_err("no key").to_string();
        assert!(error.contains("key k is not in the key store"), "{error}");
    });
}

#[test]
fn a_branch_is_encrypted_if_its_parent_is_or_its_name_demands_it() {
    run(2, async |world| {
        let site = world.site("site", 1, &[("encryption.key.file", "/keys")]).await;
        set_keys(world, &site, &[V1]);
        site.create("secret", 1, &[("encryption.key", "k")]).await;
        site.create("plain", 1, &[]).await;
        let tenant = [("tenant.acme.state", "active"), ("tenant.acme.encryption.key", "k")]
            .map(|(name, value)| (name.into(), client_core::ConfigChange::Set(value.into())));
        site.admin().alter_configs(4, &"".into(), tenant.into()).await.expect("a setting");
        for (parent, name) in [("secret", "copy"), ("plain", "acme.copy")] {
            fill(&site.producer(None), parent, 20, 20, 100).await;
            let progress = Progress::default();
            backup::branch(&site.cluster, parent, name, None, &progress).await.expect("a branch");
            assert_eq!(site.read(name, 0).await, site.read(parent, 0).await);
            let path = format!("/data/{name}-0/00000000000000000000.log");
            let segment = site.hosts[0].disk().files().read(path).expect("a segment");
            assert!(segment.starts_with(b"OTTLAENC"));
        }
    });
}

//! A passphrase encrypts the whole backup, and a backup that needs one is not taken without it.

use std::sync::Arc;

use backup::{
    CreateOptions, Passphrase, RestoreOptions, SavedCipher, SavedLine, Schedule, ScheduleOptions,
    VerifyOptions,
};
use bytes::Bytes;
use client_core::{GroupOffset, Header, Partitions, ProducerRecord};
use wire::Str;

use crate::continuous::caught_up;
use crate::increments::SECURE;
use crate::namesakes::allow;
use crate::partial::{create, with_fragile_topic};
use crate::prunes::{is_stored, keys, prune, verify};
use crate::support::*;

const MARKER: &str = "MARKER";

fn passphrase() -> Passphrase {
    Passphrase("sesame".to_owned())
}

fn encrypting() -> CreateOptions {
    CreateOptions { passphrase: Some(passphrase()), ..CreateOptions::default() }
}

/// Puts the marker into each part of a record, into a group and its commit, and into an ACL.
async fn mark(site: &Site, offset: i64) {
    let text = format!("{MARKER}{offset}");
    let bytes = || Bytes::from(text.clone());
    let record = ProducerRecord {
        topic: Str::from_static("orders"),
        key: Some(bytes()),
        value: Some(bytes()),
        headers: vec![Header { key: bytes(), value: Some(bytes()) }],
        ..ProducerRecord::default()
    };
    let producer = site.producer(None);
    producer.send(record).await.expect("room").settled().await.expect("a delivery");
    let commit = GroupOffset { offset, leader_epoch: -1, metadata: Str::copy_from(&text) };
    let offsets = Partitions::from([((Str::from_static("orders"), 0), commit)]);
    site.admin().alter_group_offsets(&Str::copy_from(&text), &offsets).await.expect("a commit");
    allow(site, &format!("User:{text}"), "orders").await;
}

#[test]
fn a_marker_is_in_no_object_of_a_backup_or_its_cuts_although_an_earlier_backup_had_it() {
    run(1, async |world| {
        let site = world.site("old", 1, &SECURE).await;
        site.create("orders", 1, &[]).await;
        mark(&site, 1).await;
        world.backup(&site).await;
        assert!(is_stored(world, MARKER));
        let clear = [keys(world, "backups"), keys(world, "data")].concat();

        let (interval, create) = (SECOND * 3_600, encrypting());
        let options = ScheduleOptions { node_id: 1, interval, retention: None, create };
        let schedule = Arc::new(Schedule::new(world.store.clone(), options).continuous(SECOND));
        let (running, cluster) = (Arc::clone(&schedule), site.cluster.clone());
        let task = world.env.spawn("schedule", async move { running.run(&cluster).await });
        caught_up(world, &schedule).await;
        mark(&site, 2).await;
        caught_up(world, &schedule).await;
        task.abort();
        assert!(schedule.status().cuts_written > 0);
        for key in &clear {
            world.bucket.remove(key);
        }
        assert!(!is_stored(world, MARKER));

        // Neither of these needs the passphrase.
        prune(world).await;
        let verified = verify(world, &VerifyOptions::default()).await;
        assert!(verified.iter().all(|it| it.problems.is_empty()), "{verified:?}");
        let new = world.site("new", 1, &SECURE).await;
        let without = RestoreOptions { without_secrets: true, ..RestoreOptions::default() };
        let error = world.restore(&new, &without).await.expect_err("no passphrase");
        assert!(error.to_string().contains("is encrypted"), "{error}");
        let options =
            RestoreOptions { passphrase: Some(passphrase()), reuse_offsets: true, ..without };
        world.restore(&new, &options).await.expect("a restore");
        assert_eq!(new.read("orders", 0).await, site.read("orders", 0).await);
        assert_eq!(new.admin().describe_acls(None).await.expect("ACLs").len(), 2);
        for offset in [1, 2] {
            let group = Str::from(format!("{MARKER}{offset}"));
            let offsets = new.admin().group_offsets(&group, None).await.expect("offsets");
            assert_eq!(offsets[&(Str::from_static("orders"), 0)].metadata, group);
        }
    });
}

#[test]
fn an_encrypted_backup_is_incremental_and_a_repack_keeps_what_is_sealed() {
    run(2, async |world| {
        let site = world.site("old", 1, &SECURE).await;
        for topic in ["orders", "clicks"] {
            site.create(topic, 1, &[]).await;
            fill(&site.producer(None), topic, 10, 10, 1_000).await;
        }
        mark(&site, 1).await;
        create(world, &site, &encrypting()).await.expect("a backup");
        site.admin().delete_topics(&[Str::from_static("clicks")]).await.expect("a deletion");
        world.env.sleep(SECOND).await;
        assert_eq!(
            create(world, &site, &encrypting()).await.expect("a backup").summary.new_bytes,
            0
        );
        assert!(prune(world).await.repacked_bytes > 0);
        let new = world.site("new", 1, &SECURE).await;
        let options = RestoreOptions { passphrase: Some(passphrase()), ..Default::default() };
        world.restore(&new, &options).await.expect("a restore");
        assert_eq!(new.admin().describe_acls(None).await.expect("ACLs").len(), 1);
        let error = create(world, &site, &CreateOptions::default()).await.expect_err("in clear");
        assert!(error.to_string().contains("the earlier one encrypts"), "{error}");
    });
}

#[test]
fn an_encrypted_backup_names_the_clear_copy_of_a_failed_topic_instead_of_sharing_it() {
    run(3, async |world| {
        let mut site = with_fragile_topic(world).await;
        let clear = world.backup(&site).await;
        site.nodes[2].take().expect("a node").stop().await;
        let created = create(world, &site, &encrypting()).await.expect("a backup");
        assert_eq!(created.failed[0].kept_in, Some(clear.id));
        assert!(created.warnings.concat().contains("have records in clear"), "{created:?}");
    });
}

#[test]
fn a_manual_backup_without_the_secrets_is_rejected_and_a_periodic_one_says_so() {
    run(4, async |world| {
        let site = world.site("site", 1, &[]).await;
        site.create("orders", 1, &[]).await;
        site.create("connect-configs", 1, &[]).await;
        let error = create(world, &site, &CreateOptions::default()).await.expect_err("secrets");
        assert!(error.to_string().contains("--without-secrets"), "{error}");
        assert_eq!(keys(world, "backups"), [""; 0]);
        for without_secrets in [false, true] {
            let options =
                CreateOptions { is_periodic: true, without_secrets, ..Default::default() };
            let created = create(world, &site, &options).await.expect("a backup");
            assert_eq!(created.omitted, ["topic connect-configs, which holds secrets"]);
            assert_eq!(created.shortcomings.is_empty(), without_secrets);
        }
    });
}

#[test]
fn the_file_of_a_cut_of_all_topics_has_no_secret_in_clear() {
    run(5, async |world| {
        let site = world.site("old", 1, &[]).await;
        let options = CreateOptions { secret_topics: vec!["logins".to_owned()], ..encrypting() };
        site.create("logins", 1, &[]).await;
        create(world, &site, &options).await.expect("a backup");
        write(&site.producer(None), "logins", 0, "ann", Some("hunter2")).await;
        world.env.sleep(SECOND * 5).await;
        let at_ms = Some(world.env.clock().wall_ms());
        world.env.sleep(SECOND * 5).await;
        create(world, &site, &options).await.expect("a backup");
        let options = RestoreOptions {
            at_ms,
            cut_all_topics: Some("/rest".to_owned()),
            passphrase: Some(passphrase()),
            ..RestoreOptions::default()
        };
        // The second restore finds the file, in which the record has another ciphertext.
        for name in ["new", "again"] {
            world.restore(&world.site(name, 1, &[]).await, &options).await.expect("a restore");
        }
        let saved = world.env.files().read("/rest").expect("the file");
        let mut line: SavedLine = serde_json::from_slice(&saved).expect("one line");
        let in_base64 = "aHVudGVyMg==";
        assert!(!String::from_utf8_lossy(&saved).contains(in_base64));
        SavedCipher::new(&world.env, Some(passphrase()))
            .decrypt(&mut line)
            .expect("its passphrase");
        assert_eq!(line.value.as_deref(), Some(in_base64));
    });
}

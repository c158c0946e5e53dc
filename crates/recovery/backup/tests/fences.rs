//! The records of a replacement: whom they hold, and which backup is the default afterwards.

use backup::{
    CreateOptions, FenceRecord, FenceSite, FenceState, FenceWatch, Intent, Passphrase, Plan,
    Progress, Recovery, RecoveryStatus, RestoreOptions, SourceState, Summary,
};

use crate::support::*;

fn passphrase(text: Option<&str>) -> Option<Passphrase> {
    text.map(|it| Passphrase(it.to_owned()))
}

async fn add_records(site: &Site, count: usize) {
    fill(&site.producer(None), "t", count, count, 100).await;
}

async fn back_up(world: &World, site: &Site, secret: Option<&str>) -> Summary {
    let options = CreateOptions { passphrase: passphrase(secret), ..CreateOptions::default() };
    let progress = Progress::default();
    backup::create(&site.cluster, &world.store, &options, &progress)
        .await
        .expect("a result")
        .summary
}

async fn production(world: &World, secret: Option<&str>) -> Site {
    let site = world.site("old", 1, &[]).await;
    site.create("t", 1, &[]).await;
    add_records(&site, 10).await;
    back_up(world, &site, secret).await;
    site
}

async fn plan(world: &World, site: &Site, secret: Option<&str>) -> Plan {
    let options = RestoreOptions { passphrase: passphrase(secret), ..RestoreOptions::default() };
    Plan::new(&site.cluster, &world.store, &options).await.expect("a result")
}

/// Restores the default backup, and returns the record that an activation would store.
async fn recover(world: &World, site: &Site, secret: Option<&str>) -> FenceRecord {
    let mut plan = plan(world, site, secret).await;
    plan.execute(&Progress::default()).await.expect("a result");
    let record = plan.fence_record().await.expect("a result").expect("a record");
    let Some(secret) = passphrase(secret) else { return record };
    record.signed_for(&world.env, &world.store, &plan.backup, &secret).await.expect("a result")
}

async fn watch(world: &World, site: &Site, secret: Option<&str>) -> FenceWatch {
    let mut watch = FenceWatch::new(FenceSite {
        cluster: site.cluster.clone(),
        node_id: 1,
        store: world.store.clone(),
        passphrase: passphrase(secret),
    });
    watch.read().await.expect("a result");
    watch
}

/// Whether each record about the cluster is authentic.
async fn verdicts(world: &World, site: &Site, secret: Option<&str>) -> Vec<bool> {
    let notices = watch(world, site, secret).await.notices(&FenceState::default());
    notices.iter().map(|it| it.is_authentic).collect()
}

fn has(warnings: &[String], part: &str) -> bool {
    warnings.iter().any(|it| it.contains(part))
}

#[test]
fn only_a_record_with_the_passphrase_is_authentic_and_only_for_the_replaced_history() {
    run(1, async |world| {
        let secret = Some("sesame");
        let mut old = production(world, secret).await;
        let new = world.site("new", 1, &[]).await;
        recover(world, &new, secret).await.write(&world.store).await.unwrap();
        assert_eq!(verdicts(world, &old, secret).await, [true]);
        assert_eq!(verdicts(world, &old, Some("other")).await, [false]);
        assert_eq!(verdicts(world, &old, None).await, [false]);
        assert!(verdicts(world, &new, secret).await.is_empty());

        // A signature is good for one record, under one key.
        let key = world.bucket.keys().into_iter().find(|it| it.starts_with("fences/")).unwrap();
        let id = key.trim_start_matches("fences/").trim_end_matches(".signed");
        let text = String::from_utf8(world.bucket.remove(&key).unwrap().to_vec()).unwrap();
        for (id, text) in [("copy", text.clone()), ("changed", text.replace(id, "changed"))] {
            world.store.put(&format!("fences/{id}.signed"), text.into()).await.unwrap();
        }
        world.store.put("fences/junk.signed", "{".into()).await.unwrap();
        assert_eq!(verdicts(world, &old, secret).await, [false]);

        old.rebuild().await;
        assert!(verdicts(world, &old, secret).await.is_empty());
    });
}

#[test]
fn the_record_of_a_drill_holds_nothing_until_it_is_signed_with_the_passphrase_of_the_source() {
    run(6, async |world| {
        let secret = Some("sesame");
        let old = production(world, secret).await;
        let drill = world.site("drill", 1, &[]).await;
        let plan = plan(world, &drill, secret).await;
        let record = plan.fence_record().await.unwrap().unwrap();
        record.write(&world.store).await.unwrap();
        assert_eq!(verdicts(world, &old, secret).await, [false]);

        for (text, is_authentic) in [("other", false), ("sesame", true)] {
            let given = Passphrase(text.to_owned());
            let copy = record.signed_for(&world.env, &world.store, &plan.backup, &given).await;
            copy.unwrap().write(&world.store).await.unwrap();
            assert_eq!(verdicts(world, &old, secret).await, [is_authentic], "{text}");
        }
    });
}

#[test]
fn a_replaced_cluster_confirms_its_hold_and_only_its_own_state_lifts_the_record() {
    run(2, async |world| {
        let secret = Some("sesame");
        let old = production(world, secret).await;
        let new = world.site("new", 1, &[]).await;
        let record = recover(world, &new, secret).await;
        record.write(&world.store).await.unwrap();
        let mut state = FenceState::default();
        let watching = watch(world, &old, secret).await;
        let notices = watching.notices(&state);
        assert!(watching.write(&state).await.unwrap(), "no job is held yet");
        assert_eq!(record.source_state(&world.store).await.unwrap(), SourceState::Unknown);

        watching.hold(&notices[0]).await.unwrap();
        world.until("it is confirmed", async || !watching.write(&state).await.unwrap()).await;
        assert_eq!(record.source_state(&world.store).await.unwrap(), SourceState::Held);
        assert_eq!(RecoveryStatus::read(&old.cluster).await.unwrap().replaced, notices);
        try_write(&old.producer(None), "t", 0, "late", None).await.expect_err("it is read-only");
        assert_eq!(old.read("t", 0).await.len(), 10);

        state.lift(&notices);
        state.replaces = Some(notices[0].reversed(&world.env));
        assert!(watching.notices(&state).is_empty());
        watching.write(&state).await.unwrap();
        assert_eq!(record.source_state(&world.store).await.unwrap(), SourceState::Lifted);
        assert_eq!(verdicts(world, &old, secret).await, [true], "a mark lifts nothing");
        assert_eq!(verdicts(world, &new, secret).await, [true]);

        let of_old = back_up(world, &old, secret).await;
        back_up(world, &new, secret).await;
        let third = world.site("third", 1, &[]).await;
        assert_eq!(plan(world, &third, secret).await.backup.id, of_old.id);
    });
}

#[test]
fn the_later_backups_of_a_replaced_cluster_are_not_the_default() {
    run(3, async |world| {
        let old = production(world, None).await;
        let (new, third) = (world.site("new", 1, &[]).await, world.site("third", 1, &[]).await);
        recover(world, &new, None).await.write(&world.store).await.unwrap();
        let warnings = plan(world, &third, None).await.warnings;
        assert!(
            has(&warnings, "may not be production's: its cluster was replaced"),
            "{warnings:?}"
        );

        let real = world.backup(&new).await;
        add_records(&old, 90).await;
        world.backup(&old).await;
        let chosen = plan(world, &third, None).await;
        assert_eq!(chosen.backup.id, real.id);
        assert!(!has(&chosen.warnings, "replaced"), "{:?}", chosen.warnings);
    });
}

#[test]
fn a_restored_copy_is_held_and_does_not_succeed_its_source() {
    run(4, async |world| {
        production(world, None).await.destroy();
        let copy = world.site("copy", 1, &[]).await;
        let mut restore = plan(world, &copy, None).await;
        restore.execute_held(None, Intent::Copy, &Progress::default()).await.unwrap();
        let held = RecoveryStatus::read(&copy.cluster).await.unwrap().held.unwrap();
        assert!(held.is_copy && held.replaces.is_none() && !held.needs_verification, "{held:?}");
        assert!(world.bucket.keys().iter().all(|it| !it.starts_with("fences/")));

        world.backup(&copy).await;
        let third = world.site("third", 1, &[]).await;
        let error = world.restore(&third, &RestoreOptions::default()).await.unwrap_err();
        assert!(error.to_string().contains("the backups of 2 clusters"), "{error}");
    });
}

#[test]
fn a_whole_restore_into_its_own_source_advises_no_deletion() {
    run(5, async |world| {
        let old = production(world, None).await;
        let error = plan(world, &old, None).await.check().unwrap_err().to_string();
        assert!(error.contains("check --server") && !error.contains("delete"), "{error}");
    });
}

#[test]
fn the_hold_of_an_older_release_opens_and_has_no_record() {
    let hold = r#"{"addresses":["a:1"],"backup":null,"cluster_id":"c","link":"dr","needs_verification":true,"url":null}"#;
    let recovery: Recovery = serde_json::from_str(hold).unwrap();
    assert!(recovery.replaces.is_none() && recovery.replaced.is_none());
    assert_eq!(
        serde_json::json!(recovery),
        serde_json::from_str::<serde_json::Value>(hold).unwrap()
    );
}

//! `ottla undo` of an accident that is more than one request: periods, corrected typos, and
//! skipped records.

use client_core::{Admin, GroupOffset, Producer, ProducerConfig, ProducerRecord};
use serde_json::json;
use undo::{Options, Plan};
use web::Method;
use wire::Str;

use super::history::{
    SECOND, TRANSACTIONS, client, create, http, login, on_one_node, plan_of_last, run, set, span,
};
use super::permissions::super_user;
use super::tenants::with_tenants;
use super::{World, allow};

/// Makes all earlier changes older than `--since 1m`.
pub(super) async fn begin_period(world: &World) {
    world.env.sleep(70 * SECOND).await;
}

pub(super) async fn plan_of_period(admin: &Admin) -> Plan {
    undo::plan(admin, &Options { age_max_ms: Some(60_000), ..Options::default() }).await.unwrap()
}

pub(super) async fn delete(admin: &Admin, name: &'static str) {
    admin.delete_topics(&[name.into()]).await.unwrap().remove(0).1.unwrap();
}

async fn write_keyed(admin: &Admin, topic: &'static str) {
    let producer = Producer::new(admin.cluster(), ProducerConfig::default());
    let key = Some(b"key".to_vec().into());
    let record = ProducerRecord { topic: topic.into(), key, ..ProducerRecord::default() };
    producer.send(record).await.unwrap().settled().await.unwrap();
}

async fn purge(admin: &Admin, offset: i64) {
    admin.delete_records([(("t".into(), 0), offset)].into()).await.unwrap();
}

pub(super) async fn commit(admin: &Admin, group: &'static str, offset: i64, leader_epoch: i32) {
    let at = GroupOffset { offset, leader_epoch, metadata: Str::new() };
    admin.alter_group_offsets(&group.into(), &[(("t".into(), 0), at)].into()).await.unwrap();
}

pub(super) async fn offset_of(admin: &Admin, group: &'static str) -> i64 {
    admin.group_offsets(&group.into(), None).await.unwrap().into_values().next().unwrap().offset
}

async fn retention_ms(admin: &Admin) -> String {
    let all = admin.describe_config_synonyms(2, &"t".into()).await.unwrap();
    all.into_iter()
        .find(|it| it.name.as_str() == "retention.ms")
        .unwrap()
        .value
        .unwrap()
        .to_string()
}

/// A new connection with librdkafka's client ID.
pub(super) fn rdkafka(world: &World) -> Admin {
    client(&world.env, "broker:9092", "rdkafka")
}

pub(super) fn has(lines: &[String], text: &str) -> bool {
    lines.iter().any(|it| it.contains(text))
}

#[test]
fn a_period_restores_deleted_topics_and_deletes_none_with_records() {
    on_one_node(&[], async |world, admin| {
        run(&world, "record write t a b c").await;
        create(&admin, "older").await;
        delete(&admin, "older").await;
        begin_period(&world).await;
        for name in ["empty", "filled", "lost", "scratch"] {
            create(&admin, name).await;
        }
        set(&admin, 2, "scratch", "max.message.bytes", "5000").await;
        run(&world, "record write filled a").await;
        run(&world, "record write lost a").await;
        for name in ["t", "lost", "scratch"] {
            delete(&admin, name).await;
        }
        create(&admin, "t").await;
        let plan = plan_of_period(&admin).await;
        let steps = [
            "delete the empty topic t",
            "restore topic lost from the trash",
            "restore topic t from the trash",
            "delete the empty topic empty",
        ];
        assert_eq!(plan.steps, steps, "{plan:?}");
        assert!(has(&plan.notes, "topic filled stays") && plan.conflicts.is_empty(), "{plan:?}");
        run(&world, "undo --since 1m --execute").await;
        assert_eq!(span(&admin).await, (0, 3));
        let again = plan_of_period(&admin).await;
        assert!(again.steps.is_empty() && again.conflicts.is_empty(), "{again:?}");
    });
}

#[test]
fn a_name_in_use_keeps_only_its_own_topic_in_the_trash() {
    on_one_node(&[], async |world, admin| {
        create(&admin, "taken").await;
        run(&world, "record write t a b c").await;
        begin_period(&world).await;
        delete(&admin, "taken").await;
        delete(&admin, "t").await;
        create(&admin, "taken").await;
        run(&world, "record write taken a").await;
        let plan = plan_of_period(&admin).await;
        assert_eq!(plan.conflicts, ["the name taken is in use by another topic"]);
        run(&world, &format!("undo --since {} --force --execute", plan.change.id)).await;
        assert_eq!(span(&admin).await, (0, 3));
        assert_eq!(admin.list_trash().await.unwrap().topics[0].name.as_str(), "taken");
    });
}

#[test]
fn a_repeated_period_does_not_append_again() {
    on_one_node(&TRANSACTIONS, async |world, admin| {
        run(&world, "record write t a b c").await;
        begin_period(&world).await;
        delete(&admin, "t").await;
        let id = plan_of_last(&admin).await.change.id;
        create(&admin, "t").await;
        run(&world, "record write t d").await;
        for _ in 0..2 {
            run(&world, &format!("undo --since {id} --append --execute")).await;
            // The appended record has a transaction marker.
            assert_eq!(span(&admin).await, (0, 5));
        }
    });
}

#[test]
fn a_period_keeps_new_sql_tables_with_rows_and_restores_dropped_ones() {
    on_one_node(&TRANSACTIONS, async |world, admin| {
        let sql = async |text: &str| {
            let body = json!({"ksql": text, "postgresZone": "UTC"}).to_string();
            http(&world, "sql", Method::POST, "/ksql", &body).await
        };
        sql("CREATE TABLE stock (item text PRIMARY KEY)").await;
        sql("CREATE VIEW v AS SELECT item FROM stock").await;
        begin_period(&world).await;
        sql("DROP VIEW v").await;
        sql("DROP TABLE stock").await;
        sql("CREATE TABLE filled (item text PRIMARY KEY)").await;
        write_keyed(&admin, "filled").await;
        let plan = plan_of_period(&admin).await;
        assert!(has(&plan.notes, "table filled stays"), "{plan:?}");
        run(&world, "undo --since 1m --execute").await;
        sql("DROP VIEW v").await;
        sql("DROP TABLE filled").await;
    });
}

#[test]
fn a_period_restores_the_records_of_all_its_removals() {
    for (is_typo_first, deletes_topic) in [(false, false), (true, false), (false, true)] {
        on_one_node(&[], async |world, admin| {
            run(&world, "record write t a b c d").await;
            purge(&admin, 1).await;
            commit(&admin, "g", 2, -1).await;
            begin_period(&world).await;
            if !is_typo_first {
                purge(&admin, 2).await;
                purge(&admin, 3).await;
            }
            set(&admin, 2, "t", "retention.ms", "1").await;
            world.env.sleep(10 * SECOND).await;
            assert_eq!(span(&admin).await, (4, 4));
            set(&admin, 2, "t", "retention.ms", "3600000").await;
            run(&world, "record write t e f").await;
            if is_typo_first {
                purge(&admin, 5).await;
            }
            commit(&admin, "g", 6, -1).await;
            if deletes_topic {
                delete(&admin, "t").await;
            }
            run(&world, "undo --since 1m --execute").await;
            assert_eq!(span(&admin).await, (1, 6));
            assert_eq!(retention_ms(&admin).await, "604800000");
            assert_eq!(offset_of(&admin, "g").await, 2);
            let again = plan_of_period(&admin).await;
            assert!(again.steps.is_empty() && again.conflicts.is_empty(), "{again:?}");
        });
    }
}

#[test]
fn a_period_leaves_the_changes_of_others_alone() {
    with_tenants(async |world| {
        let root = Admin::new(&super_user(&world.env));
        let acme = login(&world.env, "acme/admin");
        create(&root, "mine").await;
        create(&acme, "own").await;
        begin_period(&world).await;
        set(&root, 2, "acme.own", "max.message.bytes", "1000").await;
        create(&acme, "new").await;
        delete(&root, "mine").await;
        let plan = plan_of_period(&root).await;
        assert!(plan.steps.len() == 2 && plan.conflicts.is_empty(), "{plan:?}");
        set(&acme, 2, "own", "max.message.bytes", "2000").await;
        set(&root, 2, "acme.own", "max.message.bytes", "3000").await;
        let conflicts = plan_of_period(&root).await.conflicts;
        assert!(has(&conflicts, "was also changed between your changes"), "{conflicts:?}");
    });
}

#[test]
fn a_second_undo_names_the_next_older_change() {
    on_one_node(&[], async |world, admin| {
        let names = ["a", "b", "c"];
        for name in names {
            create(&admin, name).await;
        }
        let mut ids = Vec::new();
        for name in names {
            delete(&admin, name).await;
            ids.push(plan_of_last(&admin).await.change.id);
        }
        run(&world, "undo --execute").await;
        let plan = plan_of_last(&admin).await;
        assert!(plan.steps.is_empty() && has(&plan.notes, "is an undo"), "{plan:?}");
        assert!(
            has(&plan.notes, &format!("`ottla undo {}` (deleted topic b)", ids[1])),
            "{plan:?}"
        );
        run(&world, &format!("undo {} --execute", ids[1])).await;
        let notes = plan_of_last(&admin).await.notes;
        assert!(has(&notes, &ids[0]), "{notes:?}");
    });
}

#[test]
fn after_a_correction_by_hand_only_the_records_are_restored() {
    on_one_node(&[], async |world, admin| {
        run(&world, "record write t a b c").await;
        set(&admin, 2, "t", "retention.ms", "1").await;
        let typo = plan_of_last(&admin).await.change.id;
        world.env.sleep(60 * SECOND).await;
        set(&admin, 2, "t", "retention.ms", "3600000").await;
        for id in [None, Some(typo)] {
            let plan = undo::plan(&admin, &Options { id, ..Options::default() }).await.unwrap();
            assert_eq!(plan.steps, ["t-0: restore offsets 0 to 2"]);
            assert!(plan.conflicts.is_empty() && plan.warnings.is_empty(), "{plan:?}");
        }
        run(&world, "undo --execute").await;
        assert_eq!(span(&admin).await, (0, 3));
        assert_eq!(retention_ms(&admin).await, "3600000");

        let plan = plan_of_last(&admin).await;
        assert!(has(&plan.warnings, "goes from 3600000 to 1"), "{plan:?}");
        assert!(!has(&plan.notes, "the trash has no records"), "{plan:?}");
    });
}

#[test]
fn an_undo_warns_if_the_inherited_retention_is_shorter() {
    on_one_node(&[("log.retention.ms", "3600000")], async |_world, admin| {
        set(&admin, 2, "t", "retention.ms", "7200000").await;
        let warnings = plan_of_last(&admin).await.warnings;
        assert!(has(&warnings, "from 7200000 to the default"), "{warnings:?}");
    });
}

#[test]
fn a_group_that_skipped_removed_records_is_named_and_set_back() {
    for is_by_retention in [false, true] {
        on_one_node(&[], async |world, admin| {
            let consumer = rdkafka(&world);
            run(&world, "record write t a b c d").await;
            for group in ["behind", "current", "stopped"] {
                commit(&consumer, group, 1, 0).await;
            }
            commit(&consumer, "current", 4, 0).await;
            if is_by_retention {
                set(&admin, 2, "t", "retention.ms", "30000").await;
                world.env.sleep(60 * SECOND).await;
            } else {
                purge(&admin, 4).await;
            }
            run(&world, "record write t e f").await;
            assert_eq!(span(&admin).await, (4, 6));
            for (group, offset) in [("behind", 5), ("behind", 6), ("current", 6)] {
                commit(&consumer, group, offset, 0).await;
            }
            world.env.sleep(SECOND).await;
            let skipped = json!([
                {"group": "behind", "topic": "t", "partition": 0, "offset": 1, "reset_offset": 1}
            ]);
            let plan = plan_of_last(&admin).await;
            assert_eq!(json!(plan.skipped), skipped);
            run(&world, "undo --execute").await;
            assert_eq!(offset_of(&admin, "behind").await, 6);
            if is_by_retention {
                assert!(plan_of_last(&admin).await.skipped.is_empty(), "the undo removed nothing");
            }

            let path = format!("/api/changes/{}/undo", plan.change.id);
            assert_eq!(http(&world, "console", Method::GET, &path, "").await["skipped"], skipped);
            run(&world, &format!("undo {} --reset-groups --execute", plan.change.id)).await;
            assert_eq!(offset_of(&admin, "behind").await, 1);
            assert_eq!(offset_of(&admin, "current").await, 6);
            commit(&consumer, "behind", 6, 0).await;
            assert_eq!(http(&world, "console", Method::GET, &path, "").await["skipped"], json!([]));
        });
    }
}

#[test]
fn a_skip_is_shown_only_to_who_may_describe_the_group() {
    with_tenants(async |world| {
        let root = Admin::new(&super_user(&world.env));
        create(&root, "t").await;
        write_keyed(&root, "t").await;
        commit(&root, "g", 0, 0).await;
        purge(&root, 1).await;
        let options =
            Options { id: Some(plan_of_last(&root).await.change.id), ..Options::default() };
        commit(&root, "g", 1, 0).await;
        allow(root.cluster(), "bob", 8, "t").await;
        world.env.sleep(SECOND).await;
        assert_eq!(undo::plan(&root, &options).await.unwrap().skipped.len(), 1);
        let plan = undo::plan(&login(&world.env, "bob"), &options).await.unwrap();
        assert!(plan.steps.len() == 1 && plan.skipped.is_empty(), "{plan:?}");
    });
}

#[test]
fn a_period_does_not_set_an_older_typo_again() {
    on_one_node(&[], async |world, admin| {
        set(&admin, 2, "t", "retention.ms", "1").await;
        begin_period(&world).await;
        set(&admin, 2, "t", "retention.ms", "3600000").await;
        let plan = plan_of_period(&admin).await;
        assert!(plan.steps.is_empty() && has(&plan.notes, "stays at 3600000"), "{plan:?}");
        run(&world, "undo --since 1m --force --execute").await;
        assert_eq!(retention_ms(&admin).await, "3600000");
    });
}

#[test]
fn a_period_ends_an_accidental_compaction() {
    on_one_node(&[], async |world, admin| {
        begin_period(&world).await;
        set(&admin, 2, "t", "cleanup.policy", "compact").await;
        let plan = plan_of_period(&admin).await;
        assert!(has(&plan.steps, "cleanup.policy"), "{plan:?}");
    });
}

#[test]
fn a_new_topic_that_stays_keeps_its_settings_except_a_shorter_retention() {
    on_one_node(&[], async |world, admin| {
        begin_period(&world).await;
        for name in ["kept", "lost", "typo"] {
            create(&admin, name).await;
            write_keyed(&admin, name).await;
            set(&admin, 2, name, "max.message.bytes", "5000").await;
        }
        set(&admin, 2, "kept", "retention.ms", "-1").await;
        set(&admin, 2, "lost", "cleanup.policy", "compact").await;
        set(&admin, 2, "typo", "retention.ms", "3600000").await;
        delete(&admin, "lost").await;
        let steps = plan_of_period(&admin).await.steps;
        assert_eq!(steps.len(), 2, "{steps:?}");
        assert_eq!(steps[0], "restore topic lost from the trash");
        assert!(steps[1].contains("retention.ms") && steps[1].contains("typo"), "{steps:?}");
    });
}

#[test]
fn a_period_does_not_drop_the_new_table_whose_topic_it_restores() {
    let settings = [&TRANSACTIONS[..], &[("deletion.protection.services.enable", "false")]];
    on_one_node(&settings.concat(), async |world, admin| {
        begin_period(&world).await;
        let body = json!({"ksql": "CREATE TABLE x (item text PRIMARY KEY)", "postgresZone": "UTC"});
        http(&world, "sql", Method::POST, "/ksql", &body.to_string()).await;
        write_keyed(&admin, "x").await;
        delete(&admin, "x").await;
        assert_eq!(plan_of_period(&admin).await.steps, ["restore topic x from the trash"]);
    });
}

#[test]
fn a_repeated_period_does_not_move_a_group_forward_again() {
    on_one_node(&[], async |world, admin| {
        let consumer = rdkafka(&world);
        run(&world, "record write t a b c d e f").await;
        commit(&consumer, "g", 1, 0).await;
        purge(&admin, 2).await;
        begin_period(&world).await;
        purge(&admin, 4).await;
        commit(&consumer, "g", 6, 0).await;
        world.env.sleep(SECOND).await;
        for _ in 0..2 {
            run(&world, "undo --since 1m --reset-groups --execute").await;
            assert_eq!(offset_of(&admin, "g").await, 2);
        }
    });
}

#[test]
fn a_skip_between_two_lookups_of_the_log_start_is_recorded() {
    on_one_node(&[], async |world, admin| {
        let consumer = rdkafka(&world);
        run(&world, "record write t a b c d").await;
        commit(&consumer, "behind", 1, 0).await;
        commit(&consumer, "current", 4, 0).await;
        set(&admin, 2, "t", "retention.ms", "30000").await;
        world.env.sleep(60 * SECOND).await;
        run(&world, "record write t e f").await;
        for (group, offset) in [("current", 5), ("behind", 5), ("behind", 6), ("current", 6)] {
            commit(&consumer, group, offset, 0).await;
        }
        world.env.sleep(3 * SECOND).await;
        let skipped = plan_of_last(&admin).await.skipped;
        let skipped = Vec::from_iter(skipped.iter().map(|it| (it.group.as_str(), it.offset)));
        assert_eq!(skipped, [("behind", 1)]);
    });
}

#[test]
fn the_console_plans_and_undoes_a_period() {
    on_one_node(&[], async |world, admin| {
        create(&admin, "u").await;
        delete(&admin, "t").await;
        let path = format!("/api/changes/{}/undo", plan_of_last(&admin).await.change.id);
        delete(&admin, "u").await;
        let plan =
            http(&world, "console", Method::GET, &format!("{path}?with_later=true"), "").await;
        assert_eq!(plan["later_changes"][0]["summary"], "deleted topic u");
        http(&world, "console", Method::POST, &path, r#"{"with_later":true}"#).await;
        assert!(admin.list_trash().await.unwrap().topics.is_empty());
    });
}

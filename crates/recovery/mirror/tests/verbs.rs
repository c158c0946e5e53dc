//! What a link copies, and how it ends.

use client_core::{AclRule, ConfigChange, Isolation, QuotaOp, ResourcePattern};
use mirror::{Command, LinkOptions, Links, Phase, Reversal, Verdict};
use wire::Str;

use crate::support::*;

#[test]
fn a_mirror_is_read_only_until_a_promotion_that_loses_and_repeats_nothing() {
    run(1, async |world| {
        let (a, b) = (world.site("a", 1, &[]).await, world.site("b", 1, &[]).await);
        a.create("t", 1, &[("retention.ms", "123456789")]).await;
        let writer = a.producer(Some("writer"));
        writer.init_transactions().await.unwrap();
        for (value, commits) in [("kept", true), ("aborted", false)] {
            writer.begin_transaction().unwrap();
            write(&writer, ("t", 0), "k", Some(value)).await.unwrap();
            if commits {
                writer.commit_transaction().await
            } else {
                writer.abort_transaction().await
            }
            .unwrap();
        }
        let link = b.mirror(&a).await;
        link.in_sync().await;
        assert_eq!(
            (b.values("t").await, b.setting("t", "retention.ms").await),
            (vec!["kept".to_owned()], "123456789".to_owned())
        );

        // Neither a record nor the marker of its aborted transaction takes an offset.
        let local = b.producer(Some("writer"));
        local.init_transactions().await.unwrap();
        local.begin_transaction().unwrap();
        assert!(
            write(&local, ("t", 0), "k", Some("no")).await.unwrap_err().contains("mirror.link=dr")
        );
        local.abort_transaction().await.unwrap();
        assert!(
            b.admin()
                .delete_records([((Str::from("t"), 0), 1)].into())
                .await
                .unwrap()
                .into_values()
                .all(|it| it.is_err())
        );

        writer.begin_transaction().unwrap();
        write(&writer, ("t", 0), "k", Some("late")).await.unwrap();
        link.begin(Command::Promote).await.unwrap();
        link.until(|it| it.waiting_for.as_ref().is_some_and(|it| it.contains("open transaction")))
            .await;
        writer.commit_transaction().await.unwrap();
        a.commit("g", "t", 5).await;
        a.admin().create_partitions(&"t".into(), 2, None).await.unwrap();
        a.create("new", 1, &[]).await;
        let report = link.until(|it| it.phase == Phase::Promoted).await;
        let ends: Vec<_> = report.topics.iter().map(|it| it.ends.clone().unwrap()).collect();
        assert_eq!((ends, b.committed("g").await), (vec![vec![0], vec![6, 0]], Some(5)));
        assert_eq!(link.verify(&a).await, [Verdict::Equal, Verdict::Equal, Verdict::Equal]);

        // This producer has the ID and the sequence numbers of the source's.
        let local = b.producer(Some("writer"));
        local.init_transactions().await.unwrap();
        local.begin_transaction().unwrap();
        assert_eq!(write(&local, ("t", 0), "k", Some("here")).await, Ok(6));
        local.commit_transaction().await.unwrap();
        assert_eq!(b.values("t").await, ["kept", "late", "here"]);
        assert!(link.links.command(LINK, Command::Resume).await.is_err());
        a.write("t", &["left behind"]).await;
        link.until(|it| it.lag_records == 1).await;
    });
}

#[test]
fn a_failover_needs_no_source_and_the_way_back_saves_what_was_not_copied() {
    run(2, async |world| {
        let (a, b) = (world.site("a", 1, &[]).await, world.site("b", 1, &[]).await);
        let writer = a.producer(Some("writer"));
        for topic in ["open", "torn", "whole"] {
            a.create(topic, 1, &[]).await;
            a.write(topic, &["first"]).await;
        }
        writer.init_transactions().await.unwrap();
        writer.begin_transaction().unwrap();
        write(&writer, ("open", 0), "k", Some("never committed")).await.unwrap();
        let link = b.mirror(&a).await;
        link.in_sync().await;
        world.sim.network().cut(a.hosts[0].address(), b.hosts[0].address());
        a.write("torn", &["lost"]).await;
        let began = world.env.now();
        let report = link.command(Command::Failover).await;
        assert!(report.phase == Phase::FailedOver && world.env.now() - began < SECOND * 2);
        assert_eq!(report.topics[0].aborted_partitions, [0]);
        for topic in ["open", "torn", "whole"] {
            b.write(topic, &["second"]).await;
        }

        world.sim.network().heal();
        let plan = Reversal::plan(&link.links, LINK, &a.cluster).await.unwrap();
        assert_eq!(
            (Vec::from_iter(&plan.continued), plan.surplus.len()),
            (vec![&"whole".to_owned()], 2)
        );
        let mut saved = Vec::new();
        let mut save = |record: Option<&mirror::SavedRecord>| {
            saved.extend(record.and_then(|it| it.clone().into_record().unwrap().value));
            Ok(())
        };
        plan.execute(&link.links, &b.source(), &mut save).await.unwrap();
        assert_eq!(saved, ["never committed", "lost"]);
        let back = a.link().await;
        back.in_sync().await;
        assert_eq!(link.report().phase, Phase::Reversed);
        back.command(Command::Promote).await;
        for topic in ["open", "torn", "whole"] {
            a.write(topic, &["third"]).await;
            assert_eq!(a.values(topic).await, ["first", "second", "third"]);
        }
    });
}

#[test]
fn group_offsets_follow_the_source_but_not_beyond_the_mirror_or_over_local_progress() {
    run(3, async |world| {
        let (a, b) = (world.site("a", 1, &[]).await, world.site("b", 1, &[]).await);
        a.create("t", 1, &[]).await;
        a.write("t", &["0", "1", "2", "3"]).await;
        a.commit("ahead", "t", 9).await;
        a.commit("moved", "t", 1).await;
        let link = b.mirror(&a).await;
        let reaches = async |group, offset| {
            until(&world.env, group, async || b.committed(group).await == Some(offset)).await
        };
        reaches("ahead", 4).await;
        reaches("moved", 1).await;
        b.commit("moved", "t", 3).await;
        a.commit("moved", "t", 2).await;
        a.commit("ahead", "t", 0).await;
        reaches("ahead", 0).await;
        link.command(Command::Pause).await;
        link.command(Command::Resume).await;
        link.in_sync().await;
        assert_eq!(b.committed("moved").await, Some(3));
    });
}

#[test]
fn acls_quotas_and_schemas_are_copied_and_only_copies_are_removed() {
    run(4, async |world| {
        let (a, b) = (world.site("a", 1, &AUTHORIZER).await, world.site("b", 1, &AUTHORIZER).await);
        let pattern = ResourcePattern { resource_type: 2, name: "t/x".into(), pattern_type: 4 };
        let rule = |user: &'static str| AclRule {
            principal: user.into(),
            host: "*".into(),
            operation: 3,
            permission: 3,
        };
        let rules = [rule("User:both"), rule("User:source")];
        a.admin().create_acls(&pattern, &rules).await.unwrap();
        b.admin().create_acls(&pattern, &rules[..1]).await.unwrap();
        let quota = vec![QuotaOp { key: "producer_byte_rate".into(), value: Some(5_000.0) }];
        a.admin().alter_quotas(vec![("user".into(), Some("ann".into()))], quota).await.unwrap();
        a.create("_schemas", 1, &[("cleanup.policy", "compact")]).await;
        for site in [&a, &b] {
            site.create("connect-configs", 1, &[]).await;
        }
        b.write("connect-configs", &["connector-own"]).await;
        let key = r#"{"keytype":"SCHEMA","subject":"s","version":1,"magic":1}"#;
        write(&a.producer(None), ("_schemas", 0), key, Some(r#"{"id":7}"#)).await.unwrap();

        let link = b.mirror(&a).await;
        assert!(link.in_sync().await.not_copied[0].contains("connect-configs"));
        let acls = async || b.admin().describe_acls(None).await.unwrap();
        assert_eq!(
            (acls().await.len(), b.admin().describe_quotas(&[], false).await.unwrap().len()),
            (2, 1)
        );
        a.admin().delete_acls(&pattern, &rules).await.unwrap();
        until(&world.env, "the ACL is removed", async || acls().await.len() < 2).await;
        link.command(Command::Promote).await;
        assert_eq!(acls().await, [(pattern, rule("User:both"))]);
        let mut values = b.values("_schemas").await;
        assert!(values.remove(2).contains("failover_ms"));
        assert_eq!(values, [r#"{"mode":"READONLY"}"#, r#"{"id":7}"#, r#"{"mode":"READWRITE"}"#]);
    });
}

#[test]
fn a_disabled_user_stays_disabled_after_a_failover() {
    run(4, async |world| {
        let (a, b) = (world.site("a", 1, &AUTHORIZER).await, world.site("b", 1, &AUTHORIZER).await);
        for (site, user) in [(&a, "back"), (&a, "leaver"), (&b, "own")] {
            site.admin().disable_user(&user.into(), false).await.unwrap();
        }
        let link = b.mirror(&a).await;
        let disabled = async || {
            let users = b.admin().disabled_users().await.unwrap();
            Vec::from_iter(users.iter().map(|it| it.name.to_string()))
        };
        until(&world.env, "the marks are copied", async || disabled().await.len() == 3).await;
        a.admin().enable_user(&"back".into()).await.unwrap();
        until(&world.env, "a mark is removed", async || disabled().await.len() == 2).await;
        link.command(Command::Promote).await;
        assert_eq!(disabled().await, ["leaver", "own"]);
    });
}

#[test]
fn credentials_are_stored_encrypted_and_a_throttle_limits_the_rate() {
    run(5, async |world| {
        let (a, b) = (world.site("a", 1, &[]).await, world.site("b", 1, &[]).await);
        a.create("t", 1, &[]).await;
        let value = "x".repeat(5_000);
        a.write("t", &[value.as_str(); 20]).await;
        let (mut source, mut links) = (a.source(), Links::open(&b.cluster).await.unwrap());
        source.properties.insert("ssl.key.password".to_owned(), "hunter2".to_owned());
        assert!(
            links
                .create(LINK, &b.source(), LinkOptions::default())
                .await
                .unwrap_err()
                .to_string()
                .contains("itself")
        );
        links
            .create(LINK, &source, LinkOptions { throttle: Some(20_000), ..LinkOptions::default() })
            .await
            .unwrap();
        let (link, began) = (b.link().await, world.env.now());
        link.until(|it| it.lag_records > 0 && it.lag_ms > 0).await;
        link.in_sync().await;
        assert!((SECOND * 9..SECOND * 13).contains(&(world.env.now() - began)));
        let stored = b.read((mirror::STATE_TOPIC, 0), Isolation::ReadUncommitted).await;
        assert!(link.report().has_credentials && !format!("{stored:?}").contains("hunter2"));

        let key = vec![("mirror.secret.key".into(), ConfigChange::Set("another".into()))];
        b.admin().alter_configs(4, &Str::new(), key).await.unwrap();
        link.command(Command::Pause).await;
        link.problem("cannot decrypt the credentials").await;
        links.update(LINK, Some(&source), LinkOptions::default()).await.unwrap();
        link.command(Command::Resume).await;
        link.in_sync().await;
    });
}

#[test]
fn a_share_group_continues_at_the_sources_start_offset() {
    run(8, async |world| {
        let (a, b) = (world.site("a", 1, &[]).await, world.site("b", 1, &[]).await);
        a.create("t", 1, &[]).await;
        a.write("t", &["a", "b", "c"]).await;
        let (group, key) = (Str::from("workers"), (Str::from("t"), 0));
        let link = b.mirror(&a).await;
        for start in [2, 1] {
            let starts = [(key.clone(), start)].into();
            a.admin().alter_share_group_offsets(&group, &starts).await.unwrap();
            until(&world.env, "the start offset follows", async || {
                let found = b.admin().share_group_offsets(&group).await.unwrap_or_default();
                found
                    .get(&key)
                    .is_some_and(|it| it.as_ref().is_some_and(|it| it.start_offset == start))
            })
            .await;
        }
        assert_eq!(link.command(Command::Promote).await.phase, Phase::Promoted);
    });
}

#[test]
fn a_reversal_saves_a_transaction_that_only_the_old_source_has_committed() {
    run(10, async |world| {
        let (a, b) = (world.site("a", 1, &[]).await, world.site("b", 1, &[]).await);
        a.create("t", 1, &[]).await;
        a.write("t", &["a"]).await;
        let writer = a.producer(Some("writer"));
        writer.init_transactions().await.unwrap();
        writer.begin_transaction().unwrap();
        write(&writer, ("t", 0), "k", Some("open")).await.unwrap();
        let link = b.mirror(&a).await;
        link.in_sync().await;
        link.command(Command::Failover).await;
        writer.commit_transaction().await.unwrap();
        until(&world.env, "the marker is written", async || a.offset(("t", 0), -1).await == 3)
            .await;
        let plan = Reversal::plan(&link.links, LINK, &a.cluster).await.unwrap();
        let mut saved = Vec::new();
        let mut save = |record: Option<&mirror::SavedRecord>| {
            saved.extend(record.and_then(|it| it.clone().into_record().unwrap().value));
            Ok(())
        };
        plan.execute(&link.links, &b.source(), &mut save).await.unwrap();
        assert_eq!(saved, ["open"]);
    });
}

#[test]
fn a_first_copy_is_marked_until_it_has_caught_up() {
    run(11, async |world| {
        let (a, b) = (world.site("a", 1, &[]).await, world.site("b", 1, &[]).await);
        a.create("t", 1, &[]).await;
        let value = "x".repeat(50_000);
        a.write("t", &[value.as_str(); 8]).await;
        let options = LinkOptions { throttle: Some(50_000), ..LinkOptions::default() };
        Links::open(&b.cluster).await.unwrap().create(LINK, &a.source(), options).await.unwrap();
        let link = b.link().await;
        assert!(link.until(|it| it.lag_records > 0).await.topics[0].is_first_copy);
        link.in_sync().await;
        link.command(Command::Pause).await;
        a.write("t", &["a"]).await;
        assert!(!link.until(|it| it.lag_records > 0).await.topics[0].is_first_copy);
    });
}

#[test]
fn a_group_with_members_on_the_mirror_holds_up_a_promotion() {
    run(12, async |world| {
        let (a, b) = (world.site("a", 1, &[]).await, world.site("b", 1, &[]).await);
        a.create("t", 1, &[]).await;
        a.write("t", &["a", "b"]).await;
        let link = b.mirror(&a).await;
        link.in_sync().await;
        let standby = b.join("g", "t").await;
        a.commit("g", "t", 2).await;
        link.begin(Command::Promote).await.unwrap();
        link.until(|it| it.waiting_for.as_ref().is_some_and(|it| it.contains("members in this")))
            .await;
        standby.abort();
        link.until(|it| it.phase == Phase::Promoted).await;
        assert_eq!(b.committed("g").await, Some(2));
    });
}

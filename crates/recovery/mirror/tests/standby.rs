//! What a link copies besides records, and promotions of a part.

use mirror::{Command, Fencing, Filter, LinkOptions, Phase, Scope};

use crate::support::*;

#[test]
fn no_position_is_ahead_of_its_output_after_a_failover() {
    run(1, async |world| {
        let (a, b) = (world.site("a", 1, &[]).await, world.site("b", 1, &[]).await);
        for topic in ["in", "out", "connect-configs", "connect-offsets"] {
            a.create(topic, 1, &[]).await;
        }
        a.write("in", &["a", "b"]).await;
        a.commit("pipeline", "in", 1).await;
        a.write("connect-offsets", &["1"]).await;
        let link = b
            .mirror_with(&a, LinkOptions { throttle: Some(20_000), ..LinkOptions::default() })
            .await;
        world.env.sleep(SECOND * 15).await;
        a.write("out", &["x".repeat(5_000).as_str(); 100]).await;
        a.commit("pipeline", "in", 2).await;
        a.write("connect-offsets", &["2"]).await;
        world.env.sleep(SECOND * 15).await;
        assert_eq!(b.values("connect-offsets").await, ["1", "2"]);
        assert!(link.command(Command::Failover).await.lag_records > 0);
        assert_eq!(b.committed("pipeline").await, Some(1));
        assert_eq!(b.values("connect-offsets").await, ["1"]);
    });
}

#[test]
fn a_reset_during_a_pause_is_copied() {
    run(2, async |world| {
        let (a, b) = (world.site("a", 1, &[]).await, world.site("b", 1, &[]).await);
        a.create("t", 1, &[]).await;
        a.write("t", &["a", "b"]).await;
        a.commit("g", "t", 2).await;
        let link = b.mirror(&a).await;
        until(&world.env, "the offset is copied", async || b.committed("g").await == Some(2)).await;
        link.command(Command::Pause).await;
        a.commit("g", "t", 1).await;
        link.command(Command::Promote).await;
        assert_eq!(b.committed("g").await, Some(1));
    });
}

#[test]
fn one_team_moves_with_its_access_while_another_keeps_writing() {
    run(3, async |world| {
        let (a, b) = (world.site("a", 1, &AUTHORIZER).await, world.site("b", 1, &AUTHORIZER).await);
        for topic in ["orders", "beats", "other"] {
            a.create(topic, 1, &[]).await;
            a.write(topic, &["a"]).await;
            a.permit(topic, topic, true).await;
        }
        a.permit("audit", "*", true).await;
        a.commit("billing", "orders", 1).await;
        let (heart, env) = (a.producer(None), world.env.clone());
        let _heart = world.env.spawn("heart", async move {
            while write(&heart, ("beats", 0), "k", Some("beat")).await.is_ok() {
                env.sleep(SECOND / 2).await;
            }
        });
        let topics = Filter { include: vec!["orders|beats".to_owned()], exclude: Vec::new() };
        let link = b.mirror_with(&a, LinkOptions { topics, ..LinkOptions::default() }).await;
        link.until(|it| it.groups == 1).await;
        link.promote(&["orders"], &["billing"]).await;
        b.write("orders", &["b"]).await;
        for (site, topic) in [(&a, "orders"), (&b, "beats")] {
            assert!(write(&site.producer(None), (topic, 0), "k", None).await.is_err());
        }
        a.commit("billing", "orders", 0).await;
        a.permit("orders", "orders", false).await;
        link.promote(&[], &[]).await;
        link.until(|it| it.phase == Phase::Promoted).await;
        assert_eq!(b.values("beats").await, a.values("beats").await);
        assert_eq!(b.committed("billing").await, Some(1));
        assert_eq!(b.acls().await, ["audit beats", "audit orders", "beats beats", "orders orders"]);
    });
}

#[test]
fn a_cancelled_promotion_lifts_its_fences() {
    run(4, async |world| {
        let (a, b) = (world.site("a", 1, &[]).await, world.site("b", 1, &[]).await);
        a.create("t", 1, &[]).await;
        let link = b.mirror(&a).await;
        link.links
            .switch(LINK, Command::Promote, &Scope { fence: Fencing::Fence, ..Scope::default() })
            .await
            .unwrap();
        link.until(|it| it.topics.iter().any(|it| it.is_fenced)).await;
        link.command(Command::Resume).await;
        link.until(|it| !it.topics[0].is_fenced).await;
        a.write("t", &["a"]).await;
    });
}

#[test]
fn a_service_without_jobs_is_taken_over_and_the_sources_is_stopped() {
    run(5, async |world| {
        let (a, b) = (world.site("a", 1, &[]).await, world.site("b", 1, &[]).await);
        for (site, key) in [(&a, "connector-files"), (&b, "session-key")] {
            site.create("connect-configs", 1, &[("cleanup.policy", "compact")]).await;
            site.write("connect-configs", &[key]).await;
        }
        assert_eq!(b.mirror(&a).await.command(Command::Promote).await.standby, ["Kafka Connect"]);
        assert_eq!(b.values("connect-configs").await, ["connector-files"]);
        assert_eq!(a.setting("connect-configs", "mirror.link").await, "dr:fenced");
    });
}

#[test]
fn a_source_that_was_rebuilt_empty_removes_no_acl() {
    run(6, async |world| {
        let (mut a, b) =
            (world.site("a", 1, &AUTHORIZER).await, world.site("b", 1, &AUTHORIZER).await);
        a.create("t", 1, &[]).await;
        a.permit("shop", "t", true).await;
        let link = b.mirror(&a).await;
        link.in_sync().await;
        a.hosts[0].kill();
        a.use_directory("/empty");
        a.start(0);
        link.problem("was rebuilt").await;
        assert_eq!(b.acls().await, ["shop t"]);
    });
}

#[test]
fn a_sinks_group_follows_despite_a_filter_and_after_its_deletion() {
    run(7, async |world| {
        let (a, b) = (world.site("a", 1, &[]).await, world.site("b", 1, &[]).await);
        for topic in ["t", "connect-configs"] {
            a.create(topic, 1, &[]).await;
            a.write(topic, &["a", "b"]).await;
        }
        let (sink, mut options) = ("connect-sink", LinkOptions::default());
        a.commit(sink, "t", 2).await;
        options.groups.include.push("app-.*".to_owned());
        let link = b.mirror_with(&a, options).await;
        until(&world.env, "the offset is copied", async || b.committed(sink).await == Some(2))
            .await;
        a.admin().delete_group(&sink.into()).await.unwrap();
        link.until(|it| it.not_copied.iter().any(|it| it.contains(sink))).await;
        a.commit(sink, "t", 1).await;
        link.command(Command::Promote).await;
        assert_eq!(b.committed(sink).await, Some(1));
    });
}

#[test]
fn positions_survive_a_failover_right_after_the_first_cut() {
    run(8, async |world| {
        let (a, b) = (world.site("a", 1, &[]).await, world.site("b", 1, &[]).await);
        for topic in ["out", "connect-configs", "connect-offsets"] {
            a.create(topic, 1, &[]).await;
            a.write(topic, &["1"]).await;
        }
        let link = b.mirror(&a).await;
        link.until(|it| it.cut_ms.is_some()).await;
        a.hosts[0].kill();
        link.command(Command::Failover).await;
        assert_eq!(b.values("connect-offsets").await, ["1"]);
    });
}

#[test]
fn a_mirror_without_the_authorizer_of_its_source_is_rejected_unless_it_gives_up_the_acls() {
    run(9, async |world| {
        let (a, b) = (world.site("a", 1, &AUTHORIZER).await, world.site("b", 1, &[]).await);
        let mut links = mirror::Links::open(&b.cluster).await.expect("the links");
        let error = links.create(LINK, &a.source(), LinkOptions::default()).await;
        assert!(error.expect_err("it is open").to_string().contains("--secure"));
        assert!(links.reports().is_empty());
        let options = LinkOptions { acls: false, ..LinkOptions::default() };
        links.create(LINK, &a.source(), options).await.expect("a link");
    });
}

#[test]
fn an_open_mirror_stops_when_its_source_gets_an_authorizer_unless_it_gives_up_the_acls() {
    run(10, async |world| {
        let (mut a, b) = (world.site("a", 1, &[]).await, world.site("b", 1, &[]).await);
        a.create("t", 1, &[]).await;
        a.write("t", &["open"]).await;
        let link = b.mirror(&a).await;
        link.in_sync().await;
        a.restart_with(&AUTHORIZER).await;
        a.write("t", &["secret"]).await;
        a.create("new", 1, &[]).await;
        link.problem("`ottla mirror update dr --acls false`").await;
        // A broker that starts beside the closed source copies nothing either.
        b.hosts[0].kill();
        b.start(0);
        world.env.sleep(SECOND * 30).await;
        let report = link.report();
        assert!(report.problems.concat().contains("--secure"), "{report:?}");
        assert_eq!((report.topics.len(), report.lag_records), (1, 1));
        assert_eq!(b.values("t").await, ["open"]);

        let options = LinkOptions { acls: false, ..LinkOptions::default() };
        link.links.update(LINK, None, options).await.unwrap();
        link.in_sync().await;
        assert_eq!(b.values("t").await, ["open", "secret"]);
    });
}

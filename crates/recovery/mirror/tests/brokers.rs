//! What brokers do for links and backups: fencing, exported settings, and the ID of a history.

use client_core::ConfigChange;
use wire::Str;
use wire::extension::{Extension, report};
use wire::extensions::{ExportCredentialsRequest, ExportCredentialsResponse};
use wire::messages::AlterReplicaLogDirsRequest;

use crate::support::*;

#[test]
fn a_fenced_topic_takes_markers_but_no_records_or_partitions() {
    run(1, async |world| {
        let site = world.site("a", 1, &[]).await;
        site.create("t", 1, &[]).await;
        let producer = site.producer(Some("p"));
        producer.init_transactions().await.expect("a producer");
        producer.begin_transaction().expect("a transaction");
        write(&producer, ("t", 0), "k", Some("a")).await.expect("a delivery");
        site.set("t", "mirror.link", "dr:fenced").await;
        world.env.sleep(SECOND).await;
        producer.commit_transaction().await.expect("a commit");
        assert_eq!(site.values("t").await, ["a"]);
        let error = write(&site.producer(None), ("t", 0), "k", None).await.expect_err("fenced");
        assert!(format!("{error:?}").contains("was fenced"), "{error:?}");
        let error =
            site.admin().create_partitions(&Str::from("t"), 2, None).await.expect_err("fenced");
        assert!(error.to_string().contains("mirror.link=dr:fenced"), "{error}");
    });
}

#[test]
fn settings_are_exported_as_they_were_set() {
    run(2, async |world| {
        let site = world.site("a", 1, &[]).await;
        let push = [
            ("push.principal", "User:ann"),
            ("push.principal.host", "192.0.2.1"),
            ("push.secret", "whsec_c2VjcmV0c2VjcmV0c2VjcmV0c2VjcmV0"),
            ("push.topic", "t"),
            ("push.url", "http://receiver/"),
        ];
        let cluster = [("tenant.acme.state", "active"), ("log.retention.ms", "1000")];
        for (kind, name, settings) in [(32, "g", &push[..]), (4, "", &cluster)] {
            let changes = settings.iter().map(|it| (it.0.into(), ConfigChange::Set(it.1.into())));
            site.admin().alter_configs(kind, &name.into(), changes.collect()).await.expect("valid");
        }
        world.env.sleep(SECOND).await;
        let unknown_tagged_fields = ExportCredentialsRequest::default().to_tags().expect("tags");
        let carrier = AlterReplicaLogDirsRequest { unknown_tagged_fields, ..Default::default() };
        let broker = site.cluster.broker(1).await.expect("a connection");
        let tags = broker.call(&carrier).await.expect("a response").unknown_tagged_fields;
        let exported = ExportCredentialsResponse::from_tags(&tags).expect("a tag").expect("valid");
        let settings: Vec<_> = exported.settings.iter().map(|it| (&*it.name, &*it.value)).collect();
        assert_eq!((exported.has_settings, settings), (true, [&cluster[..1], &push].concat()));
    });
}

async fn history(site: &Site, broker: i32) -> Str {
    site.wait_for_brokers().await;
    let entries = site.admin().report(broker, report::SERVICES).await.expect("a report");
    let (_, id) = entries.into_iter().find(|it| it.0 == report::HISTORY).expect("an entry");
    assert!(!id.is_empty());
    id
}

#[test]
fn a_history_outlasts_metadata_retention_but_not_a_rebuild() {
    run(3, async |world| {
        let short = [
            ("metadata.log.max.snapshot.interval.ms", "20000"),
            ("metadata.log.segment.ms", "30000"),
            ("metadata.max.retention.ms", "1000"),
        ];
        let mut site = world.site("a", 1, &short).await;
        let first = history(&site, 1).await;
        for number in 0..8 {
            site.create(&format!("t{number}"), 1, &[]).await;
            world.env.sleep(SECOND * 40).await;
        }
        let stored = site.hosts[0].disk().files().read("/data/__cluster_metadata-0/log-id");
        assert!(stored.expect("the log start has moved").starts_with(b"1\n"));
        for (directory, is_same) in [("/data", true), ("/new", false)] {
            site.hosts[0].kill();
            site.use_directory(directory);
            site.start(0);
            assert_eq!(history(&site, 1).await == first, is_same);
        }
        let site = world.site("b", 3, &[]).await;
        for broker in [2, 3] {
            assert_eq!(history(&site, broker).await, history(&site, 1).await);
        }
    });
}

#[test]
fn a_source_names_the_host_that_mirrors_it() {
    run(1, async |world| {
        let source = world.site("a", 1, &[]).await;
        let target = world.site("b", 1, &[]).await;
        source.create("t", 1, &[]).await;
        let _link = target.mirror(&source).await;
        world.env.sleep(5 * SECOND).await;
        for (site, count) in [(&source, 1), (&target, 0)] {
            let report = site.admin().read_report::<broker_reports::StorageReport>(1).await;
            assert_eq!(report.expect("a response").expect("a report").mirrors.len(), count);
        }
    });
}

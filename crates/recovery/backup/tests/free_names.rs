//! The topics of workers and registries outside the nodes, which may have any name.

use backup::{CreateOptions, Passphrase, RestoreOptions, Schedule, ScheduleOptions};

use crate::partial::{create, selecting, with_fragile_topic};
use crate::prunes::is_stored;
use crate::support::*;

const COMPACTED: &[(&str, &str)] = &[("cleanup.policy", "compact")];
const CONNECTOR: &str = r#"{"properties":{"connector.class":"Jdbc","password":"hunter2"}}"#;

#[test]
fn a_config_topic_is_a_secret_whatever_its_name() {
    run(1, async |world| {
        let site = world.site("site", 1, &[]).await;
        for topic in ["pipelines", "todo"] {
            site.create(topic, 1, COMPACTED).await;
        }
        let producer = site.producer(None);
        write(&producer, "pipelines", 0, "connector-old", None).await;
        write(&producer, "pipelines", 0, "target-state-db", Some(r#"{"state":"PAUSED"}"#)).await;
        write(&producer, "pipelines", 0, "connector-db", Some(CONNECTOR)).await;
        write(&producer, "todo", 0, "task-1", Some(r#"{"properties":{"title":"laundry"}}"#)).await;
        let created = create(world, &site, &without_secrets()).await.expect("a backup");
        assert_eq!(created.omitted, ["topic pipelines, which holds secrets"]);

        let passphrase = Some(Passphrase("sesame".to_owned()));
        let options = CreateOptions { passphrase: passphrase.clone(), ..CreateOptions::default() };
        create(world, &site, &options).await.expect("a backup");
        assert!(!is_stored(world, "hunter2"));
        let options = RestoreOptions { passphrase, ..renamed("pipelines", "copy") };
        world.restore(&site, &options).await.expect("a restore");
        let last = site.read("copy", 0).await.pop().expect("a record");
        assert_eq!(last.2.as_deref(), Some(CONNECTOR));
    });
}

#[test]
fn a_cut_does_not_store_the_first_connector_of_a_topic_that_was_empty() {
    run(2, async |world| {
        let site = world.site("site", 1, &[]).await;
        site.create("pipelines", 1, COMPACTED).await;
        site.create("orders", 1, &[]).await;
        let (interval, create) = (SECOND * 3_600, CreateOptions::default());
        let options = ScheduleOptions { node_id: 1, interval, retention: None, create };
        let schedule = Schedule::new(world.store.clone(), options).continuous(SECOND);
        let (producer, stored) = (site.producer(None), async |text: &str| {
            world.until(text, async || is_stored(world, text)).await;
        });
        let user = async {
            world.until("a backup", async || !schedule.status().backups.is_empty()).await;
            write(&producer, "orders", 0, "k", Some("apples")).await;
            stored("apples").await;
            write(&producer, "pipelines", 0, "connector-db", Some(CONNECTOR)).await;
            write(&producer, "orders", 0, "k", Some("pears")).await;
            stored("pears").await;
        };
        tokio::select! { biased; () = schedule.run(&site.cluster) => {}, () = user => {} }
        assert!(!is_stored(world, "hunter2"));
    });
}

#[test]
fn a_selective_backup_names_the_keys_topic_that_it_lacks() {
    run(3, async |world| {
        let site = world.site("site", 1, &[]).await;
        for topic in ["orders", "prices", "vault"] {
            site.create(topic, 1, COMPACTED).await;
        }
        let (producer, kek) =
            (site.producer(None), r#"{"tenant":"default","name":"k","type":"KEK"}"#);
        write(&producer, "vault", 0, kek, Some("{}")).await;
        write(&producer, "prices", 0, "apples", Some("3")).await;
        let created = create(world, &site, &selecting(&["orders"], &[])).await.expect("a backup");
        assert!(matches!(&*created.warnings, [it] if it.starts_with("topic vault has keys")));
        for options in [selecting(&["orders", "vault"], &[]), selecting(&["orders"], &["vault"])] {
            assert_eq!(create(world, &site, &options).await.expect("a backup").warnings, [""; 0]);
        }
    });
}

#[test]
fn a_selective_backup_says_that_an_unreadable_topic_may_have_keys() {
    run(4, async |world| {
        let site = with_fragile_topic(world).await;
        site.set("fragile", "cleanup.policy", "compact").await;
        site.hosts[2].kill();
        world.env.sleep(SECOND * 30).await;
        let created = create(world, &site, &selecting(&["orders"], &[])).await.expect("a backup");
        assert!(created.risks["unknown keys"].contains("topic fragile: it has no leader"));
        let excluding = selecting(&["orders"], &["fragile"]);
        assert!(create(world, &site, &excluding).await.expect("a backup").risks.is_empty());
    });
}

//! Walks the table of hidden settings as users with different permissions.

use client_core::{Admin, ConfigChange};
use system_topics::hidden;
use wire::{Str, Uuid};

use super::commands::{log_in, with_users};

const BROKER: i8 = 4;
const USERS: [&str; 5] = ["nobody", "acme/admin", "AlterConfigs", "all", "root"];

#[test]
fn a_hidden_setting_is_written_only_by_its_writers_and_never_listed() {
    let id = Uuid([7; 16]).to_string();
    let with_alter_configs = &["AlterConfigs", "all", "root"];
    let cases: [(String, &str, &[&str]); _] = [
        ("user.id.ann".to_owned(), &id, with_alter_configs),
        ("user.disabled.ann".to_owned(), "1", &["acme/admin", "all", "root"]),
        ("user.certificates.since.CN=ann".to_owned(), "1", with_alter_configs),
        ("user.left.acls.ann".to_owned(), &id, &[]),
        ("broker.demoted.1".to_owned(), "a reason", with_alter_configs),
        ("broker.degraded.1".to_owned(), "a reason", with_alter_configs),
        (format!("topic.ordinary.{id}"), "true", &[]),
        (format!("topic.grows.{id}"), "true", &[]),
        ("min.insync.replicas.chosen".to_owned(), "true", &[]),
        (format!("topic.change.{id}"), "seal=1,1", &[]),
        (format!("topic.last.batches.{id}"), "batches=", &[]),
        ("topic.former.name.t".to_owned(), &id, &[]),
        (format!("topic.origin.{id}"), "event=restore", &[]),
        (format!("trash.topic.{id}.0"), "1", &[]),
        (format!("trash.records.{id}.0"), "1", &[]),
        ("cluster.setting.backup.url".to_owned(), "file:///b", &[]),
        ("cluster.node.9".to_owned(), "{}", &[]),
        ("cluster.lacks.9".to_owned(), "backups", &[]),
        ("cluster.secret.9.backup.passphrase".to_owned(), "1", &[]),
        (format!("job.incident.{id}"), "{}", &[]),
    ];
    let tested = cases.iter().map(|(name, ..)| hidden::find(name).map(|row| row.prefix));
    let rows = hidden::ROWS.iter().map(|row| Some(row.prefix));
    assert_eq!(Vec::from_iter(tested), Vec::from_iter(rows), "each row needs a case");
    with_users(async |world| {
        let all_brokers = [Str::default()];
        for user in USERS {
            let admin = Admin::new(&log_in(&world.env, user));
            for (name, value, writers) in &cases {
                for change in [ConfigChange::Delete, ConfigChange::Set(Str::copy_from(value))] {
                    let changes = vec![(Str::copy_from(name), change)];
                    let result = admin.alter_configs(BROKER, &all_brokers[0], changes).await;
                    assert_eq!(
                        result.is_ok(),
                        writers.contains(&user),
                        "{name} as {user}: {result:?}"
                    );
                }
            }
        }
        let admin = Admin::new(&log_in(&world.env, "root"));
        let listed =
            admin.describe_configs(BROKER, &all_brokers).await.unwrap().remove(0).1.unwrap();
        assert!(!listed.is_empty(), "the tenant's settings are listed");
        assert!(listed.iter().all(|it| hidden::find(&it.name).is_none()), "{listed:?}");
    });
}

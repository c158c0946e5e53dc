//! Takes every declared topic through backup, restore, a mirror link, encryption and the deletion of a
//! tenant. The cases follow from the table.

use std::time::Duration;

use backup::{CreateOptions, Passphrase, Plan, Progress, RestoreOptions};
use clap::Parser;
use client_core::{Admin, ClientConfig, Cluster, ConfigChange, GroupOffset, NewTopic, StateTopic};
use env::{Env, Sim};
use object_storage::SimStore;
use system_topics::{BROKER, Backup, DECLARATIONS, Mirror, SystemTopic, for_tenant};
use wire::Str;

use super::{LIMIT, PLAINTEXT, World, start};
use crate::services::SERVICES;

const KEYS: &str = "all:1=AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA=\n\
                    own:1=BAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA=\n";
const GROUP: Str = Str::from_static("readers");
const BROKER_RESOURCE: i8 = 4;
const GROUP_RESOURCE: i8 = 32;
/// An application's topic whose name resembles a service's.
const LOOKALIKE: SystemTopic =
    SystemTopic { mirror: Mirror::Copy, ..SystemTopic::new("device-connection-config", "") };

struct Case {
    name: String,
    row: &'static SystemTopic,
    is_of_tenant: bool,
}

/// A topic with a setting gets a name that says nothing about it.
fn renamed(row: &SystemTopic) -> Option<(&'static str, String)> {
    Some((row.setting?, row.setting?.chars().rev().collect()))
}

/// Clients cannot write the broker's own topics.
fn cases() -> Vec<Case> {
    let services = DECLARATIONS.iter().filter(|it| it.name != BROKER.name);
    let mut cases = Vec::new();
    for row in services.flat_map(|it| it.topics).chain([&LOOKALIKE]) {
        let name = renamed(row).map_or_else(|| row.name.replace('*', "x"), |(_, name)| name);
        cases.push(Case { name, row, is_of_tenant: false });
        let own = row.per_tenant.map(|kind| for_tenant(kind, "acme"));
        cases.extend(own.map(|name| Case { name, row, is_of_tenant: true }));
    }
    cases
}

impl Case {
    fn value(&self) -> String {
        format!("<the record of {}>", self.name)
    }

    fn is_in(&self, bytes: &[u8]) -> bool {
        String::from_utf8_lossy(bytes).contains(&self.value())
    }
}

struct Site {
    env: Env,
    server: String,
    cluster: Cluster,
    admin: Admin,
    _world: World,
}

impl Site {
    /// The services with listeners are disabled, because they would read the test's records.
    async fn start(sim: &Sim, host: &str, more: &[(&str, &str)]) -> Self {
        let (env, server) = (sim.node(host).start(), format!("{host}:9092"));
        env.files().write_atomically("/keys", KEYS.as_bytes()).unwrap();
        let mut own = vec![
            ("advertised.listeners", format!("CLIENTS://{server},CONTROLLER://{host}:9093")),
            ("controller.quorum.bootstrap.servers", format!("{host}:9093")),
        ];
        own.extend(system_topics::all().filter_map(renamed));
        let mut settings = vec![
            PLAINTEXT,
            ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
            ("super.users", "User:ANONYMOUS"),
            ("offsets.topic.num.partitions", "1"),
        ];
        settings.extend(own.iter().map(|(name, value)| (*name, value.as_str())));
        settings.extend(
            SERVICES.iter().filter_map(|it| Some((it.declaration.listeners.first()?.setting, ""))),
        );
        let _world = Box::pin(start(env.clone(), &[&settings, more].concat(), None)).await;
        let cluster = Cluster::new(&env, ClientConfig::new(&server, "test").unwrap());
        Site { env, server, admin: Admin::new(&cluster), cluster, _world }
    }

    async fn set(&self, kind: i8, resource: &Str, name: &'static str, value: &'static str) {
        let change = vec![(name.into(), ConfigChange::Set(value.into()))];
        self.admin.alter_configs(kind, resource, change).await.unwrap();
    }

    /// Gives each topic a record and a committed offset, and their group a setting.
    async fn fill(&self) {
        for case in cases() {
            let name = Str::copy_from(&case.name);
            let topic = StateTopic::new(&self.cluster, name.clone());
            topic.create(NewTopic::default()).await.unwrap();
            topic.append("key".into(), Some(case.value().into()), LIMIT).await.unwrap();
            let offset = GroupOffset { offset: 1, leader_epoch: -1, metadata: Str::new() };
            self.admin.alter_group_offsets(&GROUP, &[((name, 0), offset)].into()).await.unwrap();
        }
        self.set(GROUP_RESOURCE, &"jobs".into(), "queue.delay.ms", "777").await;
    }

    async fn has(&self, case: &Case) -> bool {
        let topic = StateTopic::new(&self.cluster, Str::copy_from(&case.name));
        if !topic.exists().await.unwrap() {
            return false;
        }
        let end = topic.end_offsets(vec![0], false).await.unwrap()[&0];
        let records = topic.replay().next(end).await.unwrap().unwrap_or_default();
        records.iter().any(|it| it.value.as_ref().is_some_and(|value| case.is_in(value)))
    }

    async fn setting(&self, kind: i8, resource: &str, name: &str) -> Option<String> {
        let all =
            self.admin.describe_config_synonyms(kind, &Str::copy_from(resource)).await.unwrap();
        Some(all.into_iter().find(|it| *it.name == *name)?.value?.to_string())
    }

    async fn has_group_settings(&self) -> bool {
        self.setting(GROUP_RESOURCE, "jobs", "queue.delay.ms").await.as_deref() == Some("777")
    }

    async fn ottla(&self, words: &str) {
        ottla(&self.env, &format!("{words} --server {}", self.server)).await;
    }
}

/// Runs a command, which must succeed.
pub(super) async fn ottla(env: &Env, words: &str) {
    #[derive(Parser)]
    struct Line {
        #[command(subcommand)]
        command: cli::ClusterCommand,
    }
    let line = Line::try_parse_from(format!("ottla {words}").split(' '));
    let (out, err) = (Box::new(std::io::sink()), Box::new(std::io::stderr()));
    assert_eq!(Box::pin(cli::run_in(env, line.unwrap().command, out, err)).await, 0);
}

#[test]
fn a_backup_protects_secrets_and_restores_all_state_that_is_not_local() {
    let sim = Sim::new(1);
    sim.block_on(async {
        let (old, new) = (Site::start(&sim, "old", &[]).await, Site::start(&sim, "new", &[]).await);
        old.fill().await;
        let (bucket, progress) = (SimStore::new(), Progress::default());
        let (store, passphrase) = (bucket.store(&old.env), Some(Passphrase("sesame".to_owned())));
        for passphrase in [None, passphrase.clone()] {
            let options =
                CreateOptions { passphrase, without_secrets: true, ..CreateOptions::default() };
            backup::create(&old.cluster, &store, &options, &progress).await.unwrap();
        }
        let options = RestoreOptions { passphrase, ..RestoreOptions::default() };
        let mut plan = Plan::new(&new.cluster, &store, &options).await.unwrap();
        assert!(
            plan.topics.iter().all(|it| !BROKER.topics.iter().any(|row| row.matches(&it.name)))
        );
        assert_eq!(plan.execute(&progress).await.unwrap(), [""; 0]);

        let other = Site::start(&sim, "other", &[("connect.config.storage.topic", "jobs")]).await;
        let mut plan = Plan::new(&other.cluster, &store, &options).await.unwrap();
        assert_eq!(plan.execute(&progress).await.unwrap(), [""; 0]);

        let stored =
            Vec::from_iter(bucket.keys().iter().filter_map(|it| bucket.object(it))).concat();
        let offsets = new.admin.group_offsets(&GROUP, None).await.unwrap();
        for case in cases() {
            let (name, is_copied) = (&case.name, case.row.backup != Backup::Skip);
            assert_eq!(
                case.is_in(&stored),
                is_copied && !case.row.holds_secrets,
                "{name} in clear"
            );
            assert_eq!(new.has(&case).await, is_copied, "{name} restored");
            let has_offset = offsets.contains_key(&(Str::copy_from(name), 0));
            assert_eq!(has_offset, is_copied, "the offset of {name}");
        }
        assert!(new.has_group_settings().await);
        let secrets = Vec::from_iter(cases().into_iter().filter(|it| it.row.holds_secrets));
        for name in [
            "_ottla_schema_exporters",
            "_ottla_alerts",
            "cipot.egarots.gifnoc.tcennoc",
            "_connect-configs.tenant.acme",
            "_confluent-ksql-x_command_topic",
            "_sql-commands.tenant.acme",
        ] {
            assert!(secrets.iter().any(|case| case.name == name), "{name} must stay a secret");
        }
    });
}

#[test]
fn schemas_follow_a_new_registrys_tombstones_and_survive_a_restore_to_an_earlier_time() {
    let sim = Sim::new(1);
    sim.block_on(async {
        let (old, new) = (Site::start(&sim, "old", &[]).await, Site::start(&sim, "new", &[]).await);
        let at_ms = old.env.clock().wall_ms();
        old.env.sleep(Duration::from_secs(1)).await;
        old.fill().await;
        let (store, progress) = (SimStore::new().store(&old.env), Progress::default());
        let options = CreateOptions { without_secrets: true, ..CreateOptions::default() };
        backup::create(&old.cluster, &store, &options, &progress).await.unwrap();
        let schemas = ["_schemas", "_schemas.tenant.acme"];
        for name in schemas {
            let topic = StateTopic::new(&new.cluster, name.into());
            topic.ensure_compacted(1).await.unwrap();
            topic.append("noop".into(), None, LIMIT).await.unwrap();
        }
        let options = RestoreOptions { at_ms: Some(at_ms), ..RestoreOptions::default() };
        Plan::new(&new.cluster, &store, &options).await.unwrap().execute(&progress).await.unwrap();
        for case in cases() {
            let has_keys = case.name.starts_with("_dek_registry_keys");
            let survives = has_keys || schemas.contains(&&*case.name);
            assert_eq!(new.has(&case).await, survives, "{}", case.name);
        }
    });
}

#[test]
fn a_mirror_link_copies_what_is_declared() {
    let sim = Sim::new(1);
    sim.block_on(async {
        let (old, new) = (Site::start(&sim, "old", &[]).await, Site::start(&sim, "new", &[]).await);
        old.fill().await;
        new.ottla("mirror create dr --from old:9092").await;
        new.env.sleep(Duration::from_secs(30)).await;
        let not_copied =
            mirror::Links::open(&new.cluster).await.unwrap().report("dr").unwrap().not_copied;
        // A merge needs records of the service's format, which the tests of `mirror` have.
        for case in cases().iter().filter(|it| it.is_of_tenant || it.row.mirror != Mirror::Merge) {
            let is_copied = new.has(case).await;
            assert_eq!(is_copied, case.row.mirror != Mirror::Skip, "{}", case.name);
            if !is_copied && case.row.backup != Backup::Skip {
                assert!(not_copied.iter().any(|it| it.contains(&case.name)), "{}", case.name);
            }
        }
        assert!(new.has_group_settings().await);
    });
}

#[test]
fn a_tenants_topics_have_its_key_and_are_deleted_with_it() {
    let sim = Sim::new(1);
    sim.block_on(async {
        let keys = [("encryption.key.file", "/keys"), ("default.encryption.key", "all")];
        let site = Site::start(&sim, "site", &keys).await;
        site.set(BROKER_RESOURCE, &Str::new(), "tenant.acme.state", "active").await;
        site.set(BROKER_RESOURCE, &Str::new(), "tenant.acme.encryption.key", "own").await;
        site.fill().await;
        for case in cases() {
            let (name, expected) = (&case.name, if case.is_of_tenant { "own" } else { "all" });
            let key = site.setting(client_core::TOPIC_RESOURCE, name, "encryption.key").await;
            assert_eq!(key.as_deref(), Some(expected), "{name}");
            let segment = site.env.files().read(format!("/data/{name}-0/{:020}.log", 0)).unwrap();
            assert!(site.has(&case).await && segment.len() > case.value().len(), "{name}");
            assert!(!case.is_in(&segment), "{name}");
        }
        site.ottla("tenant delete acme --with-topics").await;
        for case in cases() {
            assert_eq!(site.has(&case).await, !case.is_of_tenant, "{}", case.name);
        }
    });
}

//! `ottla recover`, and a restore beside its source. A file stands for the outside system.

use std::io::Write;
use std::time::Duration;

use clap::Parser;
use client_core::{Admin, ClientConfig, Cluster};
use env::{Env, Sim, SimNode};
use futures_util::future::{Either, select};
use health::{Kind, Monitor, Query};
use web::Method;
use wire::extension::report;

use super::trash::Printed;
use super::{PLAINTEXT, World, start};

const BACKUPS: &str = "file:///backups --passphrase-file /passphrase";
const ACTIVATE: &str = "recover --activate --passphrase-file /passphrase";
const SINK: &str = r#"{"connector.class": "FileStreamSink", "file": "/out", "topics": "t",
    "value.converter": "org.apache.kafka.connect.storage.StringConverter"}"#;

pub(super) async fn site(node: &SimNode, host: &str, more: &[(&str, &str)]) -> World {
    let listeners = format!("CLIENTS://{host}:9092,CONTROLLER://{host}:9093");
    let quorum = format!("{host}:9093");
    let mut settings = vec![
        PLAINTEXT,
        ("advertised.listeners", &*listeners),
        ("controller.quorum.bootstrap.servers", &*quorum),
        ("offsets.topic.num.partitions", "1"),
    ];
    settings.extend_from_slice(more);
    Box::pin(start(node.start(), &settings, None)).await
}

pub(super) async fn exit_code(env: &Env, host: &str, words: &str) -> u8 {
    run(env, host, words, Box::new(std::io::stderr())).await
}

/// Returns the notes and warnings of a command that succeeds.
async fn notes_of(env: &Env, host: &str, words: &str) -> String {
    let printed = Printed::default();
    let code = run(env, host, words, Box::new(printed.clone())).await;
    assert_eq!(code, 0, "{words}: {}", printed.text());
    printed.text()
}

pub(super) async fn run(env: &Env, host: &str, words: &str, err: Box<dyn Write + Send>) -> u8 {
    run_to(env, host, words, Box::new(std::io::sink()), err).await
}

async fn run_to(
    env: &Env,
    host: &str,
    words: &str,
    out: Box<dyn Write + Send>,
    err: Box<dyn Write + Send>,
) -> u8 {
    #[derive(Parser)]
    struct Line {
        #[command(subcommand)]
        command: cli::ClusterCommand,
    }
    let line = Line::try_parse_from(format!("ottla {words} --server {host}:9092").split(' '));
    Box::pin(cli::run_in(env, line.unwrap().command, out, err)).await
}

fn client(env: &Env, host: &str) -> Cluster {
    Cluster::new(env, ClientConfig::new(&format!("{host}:9092"), "test").unwrap())
}

async fn has_problem(env: &Env, host: &str, kind: Kind) -> bool {
    let monitor = Monitor::new(&client(env, host));
    monitor.list(Query::default()).await;
    // A broker reads the drill's result once a minute.
    env.sleep(Duration::from_secs(65)).await;
    let list = monitor.list(Query::default()).await;
    list.raised().any(|it| it.kind == kind)
}

async fn sink_runs(world: &World, host: &str) -> bool {
    assert_eq!(exit_code(&world.env, host, "record write t one").await, 0);
    world.env.sleep(Duration::from_secs(15)).await;
    world.env.files().exists("/out").unwrap()
}

async fn add_sink(old: &World) {
    assert_eq!(exit_code(&old.env, "old", "topic create t").await, 0);
    let created = old.ask(old.port("connect"), None, (Method::PUT, "/connectors/s/config"), SINK);
    assert_eq!(created.await.0, 201);
    assert!(sink_runs(old, "old").await);
}

/// Gives the cluster `old` a sink, and backs it up to the files of `env`.
async fn back_up(old: &World, env: &Env) {
    add_sink(old).await;
    env.files().write_atomically("/passphrase", b"sesame").unwrap();
    assert_eq!(exit_code(env, "old", &format!("backup create {BACKUPS}")).await, 0);
}

#[test]
fn jobs_stay_held_through_a_restart_until_the_source_is_gone_and_the_copy_is_activated() {
    let sim = Sim::new(1);
    let [source, target, laptop] = ["old", "new", "laptop"].map(|it| sim.node(it));
    sim.block_on(async {
        let (old, env) = (site(&source, "old", &[]).await, laptop.start());
        back_up(&old, &env).await;
        let new = site(&target, "new", &[]).await;
        assert_eq!(exit_code(&env, "new", &format!("recover {BACKUPS} --execute")).await, 0);
        assert_eq!(exit_code(&env, "new", "recover --activate").await, 1);
        assert!(!sink_runs(&new, "new").await);
        target.kill();
        drop(new);
        let new = site(&target, "new", &[]).await;
        assert!(has_problem(&env, "new", Kind::JobsHeld).await);
        assert!(!sink_runs(&new, "new").await);
        source.kill();
        drop(old);
        assert_eq!(exit_code(&env, "new", "recover --activate").await, 0);
        assert!(sink_runs(&new, "new").await);
        let entries = Admin::new(&client(&env, "new")).report(1, report::RECOVERY).await.unwrap();
        let has = |name: &str| entries.iter().any(|it| it.0.as_str() == name);
        assert!(has("recovery.activated.ms") && !has("recovery.hold"));
    });
}

#[test]
fn a_replaced_cluster_returns_read_only_and_with_its_jobs_held_until_that_is_lifted() {
    let sim = Sim::new(1);
    let [source, target] = ["old", "new"].map(|it| sim.node(it));
    sim.block_on(async {
        let schedule = [("backup.url", "file:///backups"), ("backup.passphrase", "sesame")];
        let old = site(&source, "old", &schedule).await;
        back_up(&old, &old.env).await;
        source.kill();
        drop(old);
        // The location is a directory of the old host, whose node is down.
        let (_new, env) = (site(&target, "new", &[]).await, source.start());
        assert_eq!(exit_code(&env, "new", &format!("recover {BACKUPS} --execute")).await, 0);
        assert_eq!(exit_code(&env, "new", ACTIVATE).await, 0);
        env.sleep(Duration::from_secs(60)).await;
        source.kill();
        let old = site(&source, "old", &schedule).await;
        let written = || old.env.files().read("/out").unwrap_or_default();
        let before = written();
        assert_eq!(exit_code(&old.env, "old", "record write t rejected").await, 1);
        assert!(has_problem(&old.env, "old", Kind::ClusterReplaced).await);
        assert_eq!(exit_code(&old.env, "old", "recover --activate").await, 1);
        assert_eq!(written(), before);
        assert_eq!(exit_code(&old.env, "old", "recover --activate --no-fence").await, 0);
        assert_eq!(exit_code(&old.env, "old", "record write t stale").await, 0);
        assert!(!has_problem(&old.env, "old", Kind::ClusterReplaced).await);
        assert!(String::from_utf8_lossy(&written()).contains("stale"));
    });
}

#[test]
fn an_activation_names_what_the_source_has_backed_up_since_the_restore() {
    let sim = Sim::new(1);
    let [source, target, laptop] = ["old", "new", "laptop"].map(|it| sim.node(it));
    sim.block_on(async {
        let (old, env) = (site(&source, "old", &[]).await, laptop.start());
        back_up(&old, &env).await;
        let _new = site(&target, "new", &[]).await;
        assert_eq!(exit_code(&env, "new", &format!("recover {BACKUPS} --execute")).await, 0);
        assert!(!notes_of(&env, "new", "recover").await.contains("--source"));
        env.sleep(Duration::from_secs(1)).await;
        assert_eq!(exit_code(&env, "old", "record write t later").await, 0);
        assert_eq!(exit_code(&env, "old", &format!("backup create {BACKUPS}")).await, 0);
        source.kill();
        drop(old);
        for words in ["recover", ACTIVATE] {
            let notes = notes_of(&env, "new", words).await;
            assert!(notes.contains("ottla backup restore file:///backups --source "), "{notes}");
        }
    });
}

#[test]
fn a_copy_leaves_a_source_alone_that_shows_no_sign_of_life() {
    let forced = [format!("recover {BACKUPS} --execute --activate --force")];
    let restored = [format!("backup restore {BACKUPS} --execute"), ACTIVATE.to_owned()];
    for commands in [&forced[..], &restored[..]] {
        let sim = Sim::new(1);
        let [source, target] = ["old", "new"].map(|it| sim.node(it));
        sim.block_on(async {
            let schedule = [("backup.url", "file:///backups"), ("backup.passphrase", "sesame")];
            let old = site(&source, "old", &schedule).await;
            back_up(&old, &old.env).await;
            source.kill();
            drop(old);
            let (_new, env) = (site(&target, "new", &[]).await, source.start());
            for words in commands {
                assert_eq!(exit_code(&env, "new", words).await, 0, "{words}");
            }
            source.kill();
            let old = site(&source, "old", &schedule).await;
            assert_eq!(exit_code(&old.env, "old", "record write t later").await, 0);
            assert!(!has_problem(&old.env, "old", Kind::ClusterReplaced).await);
            let written = old.env.files().read("/out").unwrap();
            assert!(String::from_utf8_lossy(&written).contains("later"));
        });
    }
}

#[test]
fn a_connector_is_listed_only_if_its_config_is_restored() {
    let sim = Sim::new(1);
    let [source, target, laptop] = ["old", "new", "laptop"].map(|it| sim.node(it));
    sim.block_on(async {
        let (old, env) = (site(&source, "old", &[]).await, laptop.start());
        back_up(&old, &env).await;
        assert_eq!(exit_code(&env, "old", "backup create file:///plain").await, 1);
        assert_eq!(
            exit_code(&env, "old", "backup create file:///plain --without-secrets").await,
            0
        );
        let (_new, cluster) = (site(&target, "new", &[]).await, client(&env, "new"));
        for (url, without_secrets, restored) in [
            ("file:///backups", false, 1),
            ("file:///backups", true, 0),
            ("file:///plain", false, 0),
        ] {
            let store = object_storage::Store::from_url(
                &env,
                url,
                &object_storage::process_variables(&env),
            )
            .unwrap();
            let passphrase = Some(backup::Passphrase("sesame".to_owned()));
            let options =
                backup::RestoreOptions { passphrase, without_secrets, ..Default::default() };
            let plan = backup::Plan::new(&cluster, &store, &options).await.unwrap();
            assert_eq!((plan.jobs().len(), plan.omitted_jobs().len()), (restored, 1 - restored));
            assert_eq!(plan.recovery(None).jobs(&store).await.unwrap(), plan.jobs());
        }
    });
}

#[test]
fn a_whole_restore_holds_its_jobs_and_needs_a_flag_only_beside_its_source() {
    let sim = Sim::new(1);
    let [source, first, second, laptop] = ["old", "a", "b", "laptop"].map(|it| sim.node(it));
    sim.block_on(async {
        let (old, env) = (site(&source, "old", &[]).await, laptop.start());
        let (a, b) = (site(&first, "a", &[]).await, site(&second, "b", &[]).await);
        back_up(&old, &env).await;
        let restore = format!("backup restore {BACKUPS} --execute");
        assert_eq!(exit_code(&env, "a", &restore).await, 0);
        let hold = notes_of(&env, "a", "recover").await;
        assert!(hold.contains("only with --fence") && !hold.contains("replaces"), "{hold}");
        assert_eq!(exit_code(&env, "a", "recover --activate").await, 1);
        assert!(!sink_runs(&a, "a").await);
        assert_eq!(exit_code(&env, "a", "recover --activate --no-fence").await, 0);
        assert!(sink_runs(&a, "a").await);
        source.kill();
        drop(old);
        assert_eq!(exit_code(&env, "b", &restore).await, 0);
        assert!(!sink_runs(&b, "b").await);
        assert_eq!(exit_code(&env, "b", "recover --activate").await, 0);
        assert!(sink_runs(&b, "b").await);
        // That mark would let jobs take over tables and replication slots.
        let entries = Admin::new(&client(&env, "b")).report(1, report::RECOVERY).await.unwrap();
        assert!(entries.iter().all(|(name, _)| name.as_str() != "recovery.activated.ms"));
    });
}

#[test]
fn production_reports_a_failed_or_overdue_drill_and_the_copy_takes_no_backup() {
    let sim = Sim::new(1);
    let [source, target] = ["old", "new"].map(|it| sim.node(it));
    sim.block_on(async {
        // With cuts, an idle cluster would not look at the location.
        let schedule = [("backup.url", "file:///backups"), ("backup.continuous.interval.ms", "0")];
        let (old, new) =
            (site(&source, "old", &schedule).await, site(&target, "new", &schedule).await);
        let (env, drill) = (&old.env, "recover file:///backups --execute --drill-interval 1m");
        assert_eq!(exit_code(env, "new", drill).await, 1);
        assert!(has_problem(env, "old", Kind::DrillFailed).await);
        for words in ["topic create t", "record write t one", "backup create file:///backups"] {
            assert_eq!(exit_code(env, "old", words).await, 0);
        }
        assert_eq!(exit_code(env, "new", drill).await, 0);
        assert!(!has_problem(env, "old", Kind::DrillFailed).await);
        env.sleep(Duration::from_secs(60)).await;
        assert!(has_problem(env, "old", Kind::DrillFailed).await);
        assert!(!new.env.files().exists("/backups/backups").unwrap());
    });
}

#[test]
fn a_standby_fails_over_with_its_jobs_held() {
    let sim = Sim::new(1);
    let [source, target] = ["old", "new"].map(|it| sim.node(it));
    sim.block_on(async {
        let (old, new) = (site(&source, "old", &[]).await, site(&target, "new", &[]).await);
        add_sink(&old).await;
        assert_eq!(exit_code(&new.env, "new", "mirror create dr --from old:9092").await, 0);
        new.env.sleep(Duration::from_secs(60)).await;
        source.kill();
        drop(old);
        assert_eq!(exit_code(&new.env, "new", "recover --link dr --execute").await, 0);
        assert!(!sink_runs(&new, "new").await);
        assert_eq!(exit_code(&new.env, "new", "recover --activate").await, 0);
        assert!(sink_runs(&new, "new").await);
    });
}

#[test]
fn a_promotion_whose_source_is_lost_names_the_failover() {
    let sim = Sim::new(1);
    let [source, target] = ["old", "new"].map(|it| sim.node(it));
    sim.block_on(async {
        let (old, new) = (site(&source, "old", &[]).await, site(&target, "new", &[]).await);
        assert_eq!(exit_code(&new.env, "old", "topic create t").await, 0);
        assert_eq!(exit_code(&new.env, "new", "mirror create dr --from old:9092").await, 0);
        new.env.sleep(Duration::from_secs(60)).await;
        source.kill();
        drop(old);
        new.env.sleep(Duration::from_secs(60)).await;
        let printed = Printed::default();
        let promoting =
            run(&new.env, "new", "mirror promote dr --execute", Box::new(printed.clone()));
        let patience = new.env.sleep(Duration::from_secs(120));
        assert!(matches!(select(Box::pin(promoting), Box::pin(patience)).await, Either::Right(_)));
        let text = printed.text();
        assert!(text.contains("`ottla mirror failover dr`"), "{text}");
        assert_eq!(exit_code(&new.env, "new", "mirror failover dr --execute").await, 0);
        assert_eq!(exit_code(&new.env, "new", "record write t one").await, 0);
    });
}

/// Whether `ottla mirror status` and the console show something on standby.
async fn shows_standby(new: &World) -> [bool; 2] {
    let printed = Printed::default();
    let (out, err) = (Box::new(printed.clone()), Box::new(std::io::stderr()));
    assert_eq!(run_to(&new.env, "new", "mirror status dr", out, err).await, 0);
    let target = (Method::GET, "/api/mirrors?brief=true");
    new.ask(new.port("console"), None, target.clone(), "").await;
    // The console responds from its last survey.
    new.env.sleep(Duration::from_secs(10)).await;
    let (status, body) = new.ask(new.port("console"), None, target, "").await;
    assert_eq!(status, 200, "{body}");
    [printed.text().contains("\nstandby  "), body.contains(r#""standby":[""#)]
}

#[test]
fn nothing_is_on_standby_after_a_failover() {
    let sim = Sim::new(1);
    let [source, target] = ["old", "new"].map(|it| sim.node(it));
    sim.block_on(async {
        let (old, new) = (site(&source, "old", &[]).await, site(&target, "new", &[]).await);
        add_sink(&old).await;
        assert_eq!(exit_code(&new.env, "new", "mirror create dr --from old:9092").await, 0);
        new.env.sleep(Duration::from_secs(60)).await;
        assert_eq!(shows_standby(&new).await, [true, true]);
        source.kill();
        drop(old);
        new.env.sleep(Duration::from_secs(180)).await;
        assert_eq!(exit_code(&new.env, "new", "mirror failover dr --execute").await, 0);
        assert_eq!(shows_standby(&new).await, [false, false]);
    });
}

#[test]
fn restoring_all_records_succeeds_although_the_leader_has_removed_none() {
    let sim = Sim::new(1);
    let node = sim.node("old");
    sim.block_on(async {
        let world = site(&node, "old", &[]).await;
        for (words, code) in [
            ("topic create t", 0),
            ("record write t one", 0),
            ("trash records t --restore --all", 0),
            ("trash records t --restore", 1),
            ("trash records typo --restore --all", 1),
        ] {
            assert_eq!(exit_code(&world.env, "old", words).await, code, "{words}");
        }
    });
}

//! What nodes report about themselves, and risks, from their causes to the console and the commands.

use std::sync::Arc;
use std::time::Duration;

use clap::Parser;
use client_core::{Admin, ClientConfig, Cluster, NewTopic};
use env::{Env, Sim, SimNode};
use health::{Kind, Monitor, Problem, ProblemList, Query};
use node::Loggers;
use rcgen::{CertificateParams, KeyPair, date_time_ymd};
use serde_json::Value;
use service::Services;
use web::Method;

use super::{OF_USERS, PLAINTEXT, World, start, start_node};
use crate::services::problems::SERVICE;

const MINUTE: Duration = Duration::from_mins(1);

fn client(env: &Env, host: &str) -> Cluster {
    Cluster::new(env, ClientConfig::new(&format!("{host}:9092"), "test").unwrap())
}

async fn list(env: &Env, host: &str) -> Arc<ProblemList> {
    env.sleep(Duration::from_secs(3)).await;
    Monitor::new(&client(env, host)).list(Query::default()).await
}

fn ids<'a>(problems: impl Iterator<Item = &'a Problem>) -> Vec<String> {
    problems.map(Problem::id).collect()
}

async fn exit_code(env: &Env, host: &str, words: &str) -> u8 {
    #[derive(Parser)]
    struct Line {
        #[command(subcommand)]
        command: cli::ClusterCommand,
    }
    let line = Line::try_parse_from(format!("ottla {words} --server {host}:9092").split(' '));
    let (out, err) = (Box::new(std::io::sink()), Box::new(std::io::stderr()));
    Box::pin(cli::run_in(env, line.unwrap().command, out, err)).await
}

/// A node whose only service is the list of problems.
async fn start_bare(env: Env, settings: &[(&str, &str)]) -> World {
    let (config, node) = start_node(&env, settings).await;
    let services =
        Services::start(&[SERVICE], &env, &config, &node, &Loggers::none()).await.unwrap();
    World { env, node, services, tls: None }
}

/// `more` is only for node 3, which also has the listener `TLS` then.
async fn start_three(hosts: &[SimNode], more: &[(&'static str, String)]) -> Vec<World> {
    let mut starting = Vec::new();
    for (id, env) in (1..).zip(hosts.iter().map(SimNode::start)) {
        let address = format!("CLIENTS://n{id}:9092,CONTROLLER://n{id}:9093");
        let more = if id == 3 { more.to_vec() } else { Vec::new() };
        starting.push(env.clone().spawn("start", async move {
            let id = id.to_string();
            let mut settings = vec![
                PLAINTEXT,
                ("node.id", &*id),
                ("advertised.listeners", &*address),
                ("controller.quorum.bootstrap.servers", ""),
                ("controller.quorum.voters", "1@n1:9093,2@n2:9093,3@n3:9093"),
                ("offsets.topic.replication.factor", "3"),
            ];
            settings.extend(more.iter().map(|(name, value)| (*name, value.as_str())));
            Box::pin(start_bare(env, &settings)).await
        }));
    }
    let mut worlds = Vec::new();
    for task in starting {
        worlds.push(task.await.unwrap());
    }
    worlds
}

/// A key and a certificate that has been valid for years, and still is for `left`.
fn keystore(env: &Env, left: Duration) -> String {
    let mut params = CertificateParams::new(vec!["n3".to_owned()]).unwrap();
    let now = Duration::from_millis(env.clock().wall_ms().unsigned_abs());
    params.not_after = date_time_ymd(1970, 1, 1) + now + left;
    params.not_before = params.not_after - Duration::from_hours(24 * 900);
    let key = KeyPair::generate().unwrap();
    format!("{}{}", key.serialize_pem(), params.self_signed(&key).unwrap().pem())
}

#[test]
fn a_certificate_expires_and_is_replaced() {
    let sim = Sim::new(1);
    let (hosts, user) = (["n1", "n2", "n3"].map(|it| sim.node(it)), sim.node("user"));
    sim.block_on(async {
        let (env, files) = (user.start(), hosts[2].start().files().clone());
        let replace = |left| files.write_atomically("/key.pem", keystore(&env, left).as_bytes());
        replace(MINUTE).unwrap();
        hosts[2].kill();
        let tls = [
            ("listeners", "CLIENTS://:9092,CONTROLLER://:9093,TLS://:9094"),
            ("advertised.listeners", "CLIENTS://n3:9092,CONTROLLER://n3:9093,TLS://n3:9094"),
            ("listener.security.protocol.map", "CLIENTS:PLAINTEXT,CONTROLLER:PLAINTEXT,TLS:SSL"),
            ("ssl.keystore.location", "/key.pem"),
            ("ssl.keystore.type", "PEM"),
        ];
        let worlds = start_three(&hosts, &tls.map(|(name, value)| (name, value.to_owned()))).await;
        for kind in [Kind::CertificateExpiring, Kind::CertificateExpired] {
            let list = list(&env, "n1").await;
            assert_eq!(ids(list.raised()), ["node/3/certificate"]);
            assert_eq!((list.problems[0].kind, &*list.problems[0].hosts[0]), (kind, "n3"));
            env.sleep(MINUTE).await;
        }
        let renewed = keystore(&env, Duration::from_hours(24 * 20));
        worlds[2].env.files().write_atomically("/key.pem", renewed.as_bytes()).unwrap();
        env.sleep(MINUTE).await;
        let list = list(&env, "n2").await;
        assert!(list.problems.is_empty(), "{list:?}");
        assert!(ids(list.open_risks()).contains(&"node/3/certificate".to_owned()));
        let (_, page) = worlds[2].ask(9404, None, (Method::GET, "/metrics"), "").await;
        let gauge =
            r#"ottla_certificate_expiry_timestamp_seconds{listener="TLS",role="certificate"}"#;
        assert!(page.contains(gauge));
    });
}

#[test]
fn a_dismissal_holds_on_all_nodes_and_after_the_loss_of_one() {
    let sim = Sim::new(1);
    let (hosts, user) = (["n1", "n2", "n3"].map(|it| sim.node(it)), sim.node("user"));
    sim.block_on(async {
        let (env, mut worlds) = (user.start(), start_three(&hosts, &[]).await);
        let topic =
            NewTopic { name: "t".into(), replication_factor: Some(1), ..NewTopic::default() };
        Admin::new(&client(&env, "n1")).create_topics(vec![topic]).await.unwrap();
        assert_eq!(
            ids(list(&env, "n1").await.open_risks()),
            ["storage/backup-schedule", "topic/t"]
        );
        for (words, code) in [
            ("risk list", 0),
            ("risk dismiss topic/t --reason scratch", 0),
            ("risk dismiss NoBackups", 0),
            ("risk dismiss topic/other", 1),
            ("risk restore topic/other", 1),
        ] {
            assert_eq!(exit_code(&env, "n2", words).await, code, "{words}");
        }
        hosts[0].kill();
        drop(worlds.remove(0));
        env.sleep(MINUTE).await;
        let after = list(&env, "n3").await;
        assert_eq!((after.open_risks().count(), after.risks.len()), (0, 2), "{after:?}");
        assert_eq!(after.risks[1].dismissal.as_ref().unwrap().reason, "scratch");
        assert_eq!(exit_code(&env, "n3", "risk restore topic/t").await, 0);
        assert_eq!(ids(list(&env, "n2").await.open_risks()), ["topic/t"]);
    });
}

#[test]
fn a_topic_that_is_created_again_is_not_dismissed() {
    let sim = Sim::new(1);
    let (hosts, user) = (["n1", "n2", "n3"].map(|it| sim.node(it)), sim.node("user"));
    sim.block_on(async {
        let (env, _worlds) = (user.start(), start_three(&hosts, &[]).await);
        for _ in 0..2 {
            let topic =
                NewTopic { name: "t".into(), replication_factor: Some(1), ..NewTopic::default() };
            Admin::new(&client(&env, "n1")).create_topics(vec![topic]).await.unwrap();
            assert!(ids(list(&env, "n1").await.open_risks()).contains(&"topic/t".to_owned()));
            assert_eq!(exit_code(&env, "n2", "risk dismiss topic/t").await, 0);
            assert_eq!(ids(list(&env, "n1").await.open_risks()), ["storage/backup-schedule"]);
            assert_eq!(exit_code(&env, "n2", "topic delete t").await, 0);
        }
    });
}

#[test]
fn only_an_administrator_sees_and_dismisses_the_risks_of_the_cluster() {
    let sim = Sim::new(1);
    let broker = sim.node("broker");
    sim.block_on(async {
        let world = start(broker.start(), &OF_USERS, None).await;
        let (admin, alice) = (Some("node:of node"), Some("alice:of alice"));
        let ask = async |user, method, path, body| {
            world.ask(world.port("console"), user, (method, path), body).await
        };
        let open = async |user| {
            let (_, page) = ask(user, Method::GET, "/api/risks?dismissed=false", "").await;
            let page: Value = serde_json::from_str(&page).unwrap();
            Vec::from_iter(page["risks"].as_array().unwrap().iter().map(|it| it["id"].clone()))
        };
        assert_eq!(open(admin).await, ["storage/backup-schedule", "alert/receivers"]);
        assert!(open(alice).await.is_empty());
        let (path, body) = ("/api/risks/dismissals", r#"{"id": "alert/receivers"}"#);
        assert_eq!(ask(alice, Method::POST, path, body).await.0, 403);
        assert_eq!(ask(admin, Method::POST, path, r#"{"id": "a/b"}"#).await.0, 404);
        assert_eq!(ask(admin, Method::POST, path, body).await.0, 204);
        assert_eq!(open(admin).await, ["storage/backup-schedule"]);
        let path = "/api/risks/dismissals/alert%2Freceivers";
        assert_eq!(ask(admin, Method::DELETE, path, "").await.0, 204);
        assert_eq!(open(admin).await.len(), 2);
        // The broker checks the permission too.
        let mut config = ClientConfig::new("broker:9092", "test").unwrap();
        let login = "org.apache.kafka.common.security.plain.PlainLoginModule required \
                     username=alice password=\"of alice\";";
        let tls = tls::Settings::default();
        config.security =
            client_core::Security::new("SASL_PLAINTEXT", tls, "PLAIN", "", Some(login)).unwrap();
        let request = health::DismissRequest { id: "NoBackups".into(), ..Default::default() };
        let error = request.send(&Cluster::new(&world.env, config)).await.unwrap_err();
        let denied = wire::ErrorCode::ClusterAuthorizationFailed;
        assert!(matches!(error, client_core::Error::Refused { code, .. } if code == denied));
    });
}

#[test]
fn a_laptop_has_no_risk_even_after_a_crash_until_its_disk_fills_up() {
    let sim = Sim::new(1);
    let laptop = sim.node("laptop");
    sim.block_on(async {
        let settings = [
            PLAINTEXT,
            ("advertised.listeners", "CLIENTS://localhost:9092,CONTROLLER://localhost:9093"),
            ("controller.quorum.bootstrap.servers", "localhost:9093"),
        ];
        laptop.disk().set_capacity(4 << 30);
        let crashed = start_bare(laptop.start(), &settings).await;
        assert_eq!(exit_code(&crashed.env, "localhost", "topic create t").await, 0);
        laptop.kill();
        drop(crashed);
        let world = start_bare(laptop.start(), &settings).await;
        let env = &world.env;
        env.sleep(MINUTE).await;
        let healthy = list(env, "localhost").await;
        assert!(healthy.problems.is_empty() && healthy.risks.is_empty(), "{healthy:?}");
        for minute in 0..14 {
            env.files().write_atomically(format!("/other-{minute}"), &vec![0; 4 << 20]).unwrap();
            env.sleep(MINUTE).await;
        }
        let filling = list(env, "localhost").await;
        assert_eq!(ids(filling.open_risks()), ["node/1/disk:/data"]);
        assert!(
            filling.risks[0].cause.as_ref().unwrap().contains("/data grows by 2"),
            "{filling:?}"
        );
    });
}

#[test]
fn an_unclean_election_names_its_topic() {
    let sim = Sim::new(1);
    let hosts = ["n1", "n2", "n3", "n4", "n5"].map(|it| sim.node(it));
    let user = sim.node("user");
    sim.block_on(async {
        let (env, _voters) = (user.start(), start_three(&hosts[..3], &[]).await);
        let broker = async |id: usize| {
            let (address, node_id) = (format!("CLIENTS://n{id}:9092"), id.to_string());
            let settings = [
                PLAINTEXT,
                ("process.roles", "broker"),
                ("node.id", &*node_id),
                ("listeners", "CLIENTS://:9092"),
                ("advertised.listeners", &*address),
                ("controller.quorum.bootstrap.servers", ""),
                ("controller.quorum.voters", "1@n1:9093,2@n2:9093,3@n3:9093"),
            ];
            Box::pin(start_bare(hosts[id - 1].start(), &settings)).await
        };
        let (leader, follower) = (broker(4).await, broker(5).await);
        let topic = NewTopic {
            name: "t".into(),
            assignment: vec![vec![4, 5]],
            configs: vec![
                ("unclean.leader.election.enable".into(), "true".into()),
                ("min.insync.replicas".into(), "1".into()),
            ],
            ..NewTopic::default()
        };
        Admin::new(&client(&env, "n1")).create_topics(vec![topic]).await.unwrap();
        for (host, world) in [(&hosts[4], follower), (&hosts[3], leader)] {
            host.kill();
            drop(world);
            env.sleep(Duration::from_secs(20)).await;
        }
        let _follower = broker(5).await;
        env.sleep(MINUTE).await;
        let found = list(&env, "n1").await;
        let election = found.get("leader/unclean").expect("an election");
        assert!(election.is_raised() && election.description().starts_with("Affects topic t."));
    });
}

#[test]
fn backups_without_secrets_are_a_problem_and_fail_a_drill() {
    let sim = Sim::new(1);
    let hosts = ["old", "new", "other", "real", "accepted"].map(|it| sim.node(it));
    sim.block_on(async {
        let site = async |index: usize, host: &str, more: &[(&str, &str)]| {
            let listeners = format!("CLIENTS://{host}:9092,CONTROLLER://{host}:9093");
            let quorum = format!("{host}:9093");
            let mut settings = vec![
                PLAINTEXT,
                ("advertised.listeners", &*listeners),
                ("controller.quorum.bootstrap.servers", &*quorum),
            ];
            settings.extend_from_slice(more);
            Box::pin(start(hosts[index].start(), &settings, None)).await
        };
        let schedule = [("backup.url", "file:///backups"), ("backup.interval.ms", "30000")];
        let old = site(0, "old", &schedule).await;
        let _drills = (site(1, "new", &[]).await, site(2, "other", &[]).await);
        let _real = site(3, "real", &[]).await;
        let env = &old.env;
        let accepting = [schedule[0], schedule[1], ("backup.without.secrets", "true")];
        let accepted = site(4, "accepted", &accepting).await;
        let sink = r#"{"connector.class": "FileStreamSink", "file": "/out", "topics": "t"}"#;
        for (host, world) in [("old", &old), ("accepted", &accepted)] {
            assert_eq!(exit_code(env, host, "topic create t").await, 0);
            let route = (Method::PUT, "/connectors/s/config");
            assert_eq!(world.ask(world.port("connect"), None, route, sink).await.0, 201);
        }
        env.sleep(2 * MINUTE).await;
        assert_eq!(ids(list(env, "accepted").await.raised()), [""; 0]);
        assert_eq!(ids(list(env, "old").await.raised()), ["storage/backup-secrets"]);
        let drill = "recover file:///backups --execute --drill-interval 24h";
        assert_eq!(exit_code(env, "new", drill).await, 1);
        assert_eq!(exit_code(env, "other", &format!("{drill} --without-secrets")).await, 0);
        assert_eq!(exit_code(env, "real", "recover file:///backups --execute").await, 0);
    });
}

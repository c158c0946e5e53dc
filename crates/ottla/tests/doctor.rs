//! `ottla doctor` against machines that are well and configurations that are not.

use std::path::Path;
use std::process::Command;

use crate::process::{BINARY, Process};

/// What is found with this configuration, as lines of level, area and finding, and the exit code.
fn look(place: &Path, settings: &str, server: Option<&str>) -> (Vec<String>, Option<i32>) {
    let file = place.join("server.properties");
    std::fs::write(&file, settings).expect("a configuration");
    let mut command = Command::new(BINARY);
    command.arg("doctor").arg(&file).args(["--format", "json"]).env_remove("OTTLA_SERVER");
    command.env_remove("CLUSTER_ID");
    if let Some(server) = server {
        command.args(["--server", server]);
    }
    let output = command.output().expect("an answer");
    let found: serde_json::Value = serde_json::from_slice(&output.stdout).expect("JSON");
    let found = found.as_array().expect("a list").iter().map(|finding| {
        let word = |name: &str| finding[name].as_str().unwrap_or_default().to_owned();
        let is_told = finding["remedy"].as_str().is_some_and(|remedy| !remedy.is_empty());
        assert_eq!(is_told, word("level") != "good", "what is wrong has a remedy: {finding}");
        format!("{} {} {}", word("level"), word("area"), word("finding"))
    });
    (found.collect(), output.status.code())
}

fn settings(dir: &Path, port: u16) -> String {
    format!(
        "process.roles=broker,controller\nnode.id=1\ncontroller.quorum.voters=1@127.0.0.1:1\n\
         listeners=PLAINTEXT://127.0.0.1:{port},CONTROLLER://127.0.0.1:0\n\
         controller.listener.names=CONTROLLER\nlog.dirs={}\n",
        dir.display()
    )
}

#[test]
fn what_is_wrong_is_found_and_told_by_the_exit_code() {
    let place = env::TempDir::new().expect("a folder");
    let place = place.path();
    let has = |found: &[String], wanted: &str| found.iter().any(|line| line.contains(wanted));

    let (found, code) = look(place, &settings(&place.join("data"), 0), None);
    assert_eq!(code, Some(0), "{found:?}");
    assert!(has(&found, "good settings"), "{found:?}");
    assert!(!place.join("data").exists(), "looking leaves nothing behind");

    let (found, code) = look(place, "process.roles=broker,controller\nnode.id=x\n", None);
    assert!(code == Some(1) && has(&found, "bad settings"), "{found:?}");

    // A file stands where the directory is to be, and somebody else has the port.
    std::fs::write(place.join("file"), "").expect("a file");
    let taken = std::net::TcpListener::bind("127.0.0.1:0").expect("a port");
    let port = taken.local_addr().expect("an address").port();
    let metrics = format!("metrics.listeners=http://localhost:{port}\n");
    let (found, code) = look(place, &(settings(&place.join("file"), port) + &metrics), None);
    assert!(code == Some(1) && has(&found, "bad disk"), "{found:?}");
    assert!(has(&found, "bad ports listener PLAINTEXT"), "{found:?}");
    assert!(has(&found, "bad ports metrics.listeners"), "{found:?}");

    drop(taken);
    let server = format!("127.0.0.1:{port}");
    let (found, code) = look(place, &settings(&place.join("data"), 0), Some(&server));
    let refused = format!("bad node connection to {server} refused");
    assert!(code == Some(1) && has(&found, &refused), "{found:?}");
}

#[test]
fn junk_in_any_declared_listener_is_a_problem() {
    let place = env::TempDir::new().expect("a directory");
    let all = Vec::from_iter(system_topics::DECLARATIONS.iter().flat_map(|it| it.listeners));
    for (before, after, expected) in [("", "", 0), ("ftp://", "", all.len()), ("", "x", all.len())]
    {
        let mut file = settings(&place.path().join("data"), 0);
        for it in &all {
            file += &format!("{}={before}{}{after}\n", it.setting, it.value("127.0.0.1", 0));
        }
        let (mut found, _) = look(place.path(), &file, None);
        found.retain(|line| line.starts_with("bad ports"));
        assert_eq!(found.len(), expected, "{found:?}");
    }
}

#[test]
fn a_directory_of_another_node_and_a_typo_are_named() {
    let place = env::TempDir::new().expect("a folder");
    let dir = place.path().join("data");
    std::fs::create_dir(&dir).expect("a folder");
    let identity = "version=1\ncluster.id=somebodys\nnode.id=7\n";
    std::fs::write(dir.join("meta.properties"), identity).expect("a file");
    let typo = format!("{}num.partitons=3\n", settings(&dir, 0));
    let (found, code) = look(place.path(), &typo, None);
    let has = |wanted: &str| found.iter().any(|line| line.contains(wanted));
    assert_eq!(code, Some(1), "{found:?}");
    assert!(has("meta.properties: node.id is 7, expected 1"), "{found:?}");
    assert!(has("num.partitons (did you mean num.partitions?)"), "{found:?}");
    assert!(!dir.join(".lock").exists(), "a lock of another user would keep the node out");
}

#[test]
fn what_stops_a_start_is_a_problem_in_the_same_words() {
    let place = env::TempDir::new().expect("a directory");
    let place = place.path();
    let data = place.join("data");
    let voters =
        format!("node.id=1\ncontroller.quorum.voters=1@localhost:1\nlog.dirs={}", data.display());
    for (file, reason) in [
        (settings(&data, 0) + "log.retention.hour=-1", "there is no setting log.retention.hour"),
        (voters, "listeners is not set"),
    ] {
        let (found, code) = look(place, &file, None);
        let stop = found.iter().find_map(|line| line.strip_prefix("bad settings "));
        let stop = stop.unwrap_or_else(|| panic!("{found:?}"));
        assert!(code == Some(1) && stop.starts_with(reason), "{found:?}");
        let start = Command::new(BINARY).arg("start").arg(place.join("server.properties")).output();
        let errors = start.expect("an answer").stderr;
        assert!(String::from_utf8_lossy(&errors).contains(stop), "{stop}");
    }
}

#[test]
fn an_enforcing_java_class_is_a_problem_whoever_has_run_on_the_directory() {
    let place = env::TempDir::new().expect("a directory");
    let dir = place.path().join("data");
    std::fs::create_dir(&dir).expect("a directory");
    let file = format!("{}principal.builder.class=com.example.Builder\n", settings(&dir, 0));
    // The lock files that Apache Kafka and Ottla leave behind.
    for lock in ["", "4242\n"] {
        std::fs::write(dir.join(".lock"), lock).expect("a file");
        let (mut found, code) = look(place.path(), &file, None);
        found.retain(|line| line.contains("principal.builder.class"));
        assert_eq!((code, found.len()), (Some(1), 1), "{found:?}");
        assert!(found[0].starts_with("bad settings"), "{found:?}");
    }
}

/// A node that starts while the doctor looks must get its directory, and one that runs keeps it.
#[test]
fn a_running_node_is_found_and_left_alone() {
    let node = Process::start("doctor");
    let own = node.folder.join("node");
    let lock = || std::fs::read(own.join("data/.lock")).expect("a lock");
    let before = lock();
    let (found, _) = look(&node.folder, &settings(&own.join("data"), node.port), None);
    let pid = String::from_utf8_lossy(&before).trim().to_owned();
    let wanted = format!("is in use by process {pid}");
    assert!(found.iter().any(|line| line.contains(&wanted)), "{found:?}");
    assert!(found.iter().any(|line| line.starts_with("good node")), "{found:?}");
    assert_eq!(lock(), before);
}

/// `ottla start --listen 0.0.0.0`: who comes from elsewhere cannot follow to `localhost`.
#[test]
fn a_node_for_other_machines_tells_them_the_name_of_its_own() {
    let everywhere = "listeners=PLAINTEXT://:0,CONTROLLER://:0\n";
    let node = Process::start_with("others", everywhere);
    let env = env::Env::os(&env::OsOptions::default()).expect("an environment");
    let name = env.block_on(env.network().own_name());
    let ask = |command: &[&str], port: u16| {
        let server = format!("127.0.0.1:{port}");
        let output = Command::new(BINARY).args(command).arg(server).output().expect("an answer");
        String::from_utf8_lossy(&output.stdout).into_owned()
    };
    let shown = ask(&["cluster", "--server"], node.port);
    assert!(shown.contains(&format!("{name}:{}", node.port)), "{name}: {shown}");
    // Tools that were given a controller go on to where the active one is said to be.
    let shown = ask(&["kafka-cluster", "list-endpoints", "-C"], node.controller_port);
    let has_both = |line: &str| {
        let words: Vec<_> = line.split_whitespace().collect();
        words.contains(&name.as_str()) && words.contains(&node.controller_port.to_string().as_str())
    };
    assert!(shown.lines().any(has_both), "{name}: {shown}");
}

#[test]
fn the_certificates_of_tls_listeners_are_checked() {
    let place = env::TempDir::new().expect("a directory");
    let (place, keystore) = (place.path(), place.path().join("node.pem"));
    let settings = format!(
        "{}listener.security.protocol.map=PLAINTEXT:SSL,CONTROLLER:PLAINTEXT\n\
         inter.broker.listener.name=PLAINTEXT\n\
         ssl.keystore.location={path}\nssl.truststore.location={path}\n",
        settings(&place.join("data"), 0),
        path = keystore.display()
    );
    let key = || rcgen::KeyPair::generate().expect("a key");
    for (host, last_year, has_own_key, expected, code) in [
        ("127.0.0.1", 4000, true, "good tls listener PLAINTEXT: CN=", 0),
        ("elsewhere", 4000, true, "not valid for name 127.0.0.1", 0),
        ("127.0.0.1", 2001, true, "the certificate expired on 2001-01-01", 1),
        ("127.0.0.1", 4000, false, "no certificate belongs to the private key", 1),
    ] {
        let mut params = rcgen::CertificateParams::new([host.to_owned()]).expect("parameters");
        params.not_after = rcgen::date_time_ymd(last_year, 1, 1);
        let own = key();
        let certificate = params.self_signed(&own).expect("a certificate").pem();
        let stored = if has_own_key { own } else { key() };
        std::fs::write(&keystore, stored.serialize_pem() + &certificate).expect("a keystore");
        let (found, exit) = look(place, &settings, None);
        assert!(found.iter().any(|line| line.contains(expected)), "{found:?}");
        assert_eq!(exit, Some(code), "{found:?}");
    }
}

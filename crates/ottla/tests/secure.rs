//! `ottla start --secure`: what it writes, that it stays, and that other nodes can join.

use std::net::SocketAddr;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::{Command, Stdio};

use crate::process::{BINARY, Process};
use socket2::{Domain, Socket, Type};

const FILES: [&str; 3] = ["client.properties", "node.properties", "node.pem"];

/// Runs a command for the user at this home; returns its output and whether it went well.
fn ottla(home: &Path, words: &[&str]) -> (bool, String) {
    let mut command = Command::new(BINARY);
    command
        .current_dir(home)
        .args(words)
        .env("HOME", home)
        .env_remove("XDG_DATA_HOME")
        .env_remove("OTTLA_CONFIG")
        .env_remove("OTTLA_SERVER");
    let output = command.stdin(Stdio::null()).output().expect("an answer");
    let text = [output.stdout, output.stderr].concat();
    (output.status.success(), String::from_utf8_lossy(&text).into_owned())
}

/// Runs a command that has to succeed, and returns its output.
fn accepted(home: &Path, line: &str) -> String {
    let (is_fine, output) = ottla(home, &line.split(' ').collect::<Vec<_>>());
    assert!(is_fine, "{line}: {output}");
    output
}

fn rejected(home: &Path, line: &str, reason: &str) {
    let (is_fine, output) = ottla(home, &line.split(' ').collect::<Vec<_>>());
    assert!(!is_fine && output.contains(reason), "{line}: {output}");
}

fn contents(home: &Path) -> [Vec<u8>; 3] {
    let directory = std::fs::metadata(home.join(".local/share/ottla")).expect("a directory");
    assert_eq!(directory.permissions().mode() & 0o777, 0o700);
    FILES.map(|name| {
        let path = home.join(".local/share/ottla").join(name);
        let mode = std::fs::metadata(&path).expect("a file").permissions().mode();
        assert_eq!(mode & 0o777, 0o600, "{name}");
        std::fs::read(path).expect("a file")
    })
}

/// Returns a port for clients and sockets that keep it and the next one, the controller's, for the
/// node: a program may listen on them, but no connection gets them while the node is stopped.
fn kept_ports() -> (u16, [Socket; 2]) {
    let bound = |port: u16| {
        let socket = Socket::new(Domain::IPV4, Type::STREAM, None)?;
        socket.set_reuse_address(true)?;
        socket.bind(&SocketAddr::from(([127, 0, 0, 1], port)).into())?;
        let address = socket.local_addr()?.as_socket().expect("an address");
        std::io::Result::Ok((address.port(), socket))
    };
    let mut refused = Vec::new();
    loop {
        let (port, first) = bound(0).expect("a port");
        if let Some(Ok((_, second))) = port.checked_add(1).map(bound) {
            return (port, [first, second]);
        }
        refused.push(first);
        assert!(refused.len() < 1_000, "no two free ports in a row");
    }
}

#[test]
fn a_start_that_fails_makes_no_directory_secure() {
    let home = env::TempDir::new().expect("a directory");
    let home = home.path();
    let taken = std::net::TcpListener::bind("127.0.0.1:0").expect("a port");
    let port = taken.local_addr().expect("an address").port().to_string();
    let start = "start --data-dir data --override services.enabled=";
    let at_taken_port = format!("{start} --secure --listen 127.0.0.1:{port}");
    let misspelt = format!("{start} --listen 0.0.0.0:0 --override log.retention.hour=-1");
    for (line, reason) in [(&at_taken_port, port.as_str()), (&misspelt, "there is no setting")] {
        rejected(home, line, reason);
        assert!(!home.join("data").exists(), "{line}");
    }

    // A node that has run without the flag stays as it was.
    let (port_of_node, _kept) = kept_ports();
    let server = format!("127.0.0.1:{port_of_node}");
    let folder = Process::start_at_home("secure-failed", &["start", "--listen", &server]).stop();
    rejected(&folder, &at_taken_port.replace(" --data-dir data", ""), &port);
    let data = folder.join(".local/share/ottla");
    assert!(data.join("meta.properties").exists());
    assert!(FILES.iter().all(|name| !data.join(name).exists()));
}

#[test]
fn a_node_becomes_secure_and_stays_so_and_others_join() {
    let (port, _kept) = kept_ports();
    let server = format!("127.0.0.1:{port}");
    let node = Process::start_at_home("secure-1", &["start", "--listen", &server]);
    let created = ottla(&node.folder, &["topic", "create", "orders", "--server", &server]);
    assert!(created.0, "{}", created.1);
    // The directory began without the flag.
    let words = ["start", "--secure", "--listen", &server];
    let node = Process::restart_at_home(node.stop(), &words);
    let before = contents(&node.folder);
    let (is_fine, topics) = ottla(&node.folder, &["topic"]);
    assert!(is_fine && topics.contains("orders"), "{topics}");
    let (is_fine, refused) = ottla(&node.folder, &["topic", "--server", &server]);
    assert!(!is_fine, "nobody gets in without TLS and a login: {refused}");
    // Without the flag it stays so, and nothing changes.
    let node = Process::restart_at_home(node.stop(), &["start", "--listen", &server]);
    assert!(before == contents(&node.folder), "a second start changes files");
    let invitation = node.folder.join(".local/share/ottla/node.properties");
    let words = ["start", "--join", &invitation.to_string_lossy(), "--listen", "127.0.0.1:0"];
    let other = Process::start_at_home("secure-2", &words);
    for home in [&node.folder, &other.folder] {
        let (is_fine, nodes) = ottla(home, &["cluster", "--format", "json"]);
        assert!(is_fine && nodes.matches("\"broker\"").count() == 2, "{nodes}");
    }
    rejected(&other.folder, "user delete admin", "it is the last super user");
}

#[test]
fn user_commands_grant_only_the_prefix_and_never_lock_the_operator_out() {
    let (port, _kept) = kept_ports();
    let server = format!("127.0.0.1:{port}");
    let words = ["start", "--secure", "--listen", &server];
    let node = Process::start_at_home("secure-users", &words);
    let home = &node.folder;
    for (line, reason) in [
        ("user create node --prefix mine.", "node is in super.users"),
        ("user create * --prefix secret.", "every user"),
        ("user create ann --prefix team.*", "use --prefix team."),
        ("user create ann --prefix team. --save missing/file", "nothing was changed"),
        ("user create ann --prefix team. --save node", "nothing was changed"),
        ("user create ann --like admin", "ottla user password admin"),
        ("user password ann", "user ann does not exist"),
        ("user delete admin", "cannot delete admin"),
    ] {
        rejected(home, line, reason);
    }
    assert_eq!(accepted(home, "user").lines().count(), 2, "only the header and admin");
    assert!(!accepted(home, "who-can write team.orders").contains("ann"));
    accepted(home, "user create ann --prefix team. --save old");
    assert!(!accepted(home, "user password ann --save new").contains("warning"));
    accepted(home, "topic create team.orders --config new");
    rejected(home, "topic --config old", "SCRAM-SHA-512");
    accepted(home, "record write team.orders a b c");
    accepted(home, "user create bob --save bob");
    accepted(
        home,
        &format!(
            "kafka-acls --bootstrap-server {server} --command-config \
             .local/share/ottla/client.properties --add --allow-principal User:bob \
             --operation Delete --topic team.orders"
        ),
    );
    rejected(home, "topic trim team.orders -o -1 --execute --config bob", "needs Read");
    let created = accepted(home, "tenant create acme --retention 1d");
    assert!(created.contains("lose the records that wait longer"), "{created}");

    let listeners = format!("listeners=SASL_SSL://{server},CONTROLLER://127.0.0.1:{}", port + 1);
    // Its exit code also depends on this machine's disk and limits.
    let (_, found) = ottla(home, &["doctor", "--override", &listeners]);
    assert!(
        found.contains("reachable; 1 broker")
            && !found.contains("does not start")
            && !found.contains("cannot start"),
        "{found}"
    );

    // Kafka's own tool can delete admin; the next start creates it again.
    for mechanism in ["SCRAM-SHA-256", "SCRAM-SHA-512"] {
        let line = format!(
            "kafka-configs --bootstrap-server {server} --command-config \
             .local/share/ottla/client.properties --alter --entity-type users --entity-name admin \
             --delete-config {mechanism}"
        );
        accepted(home, &line);
    }
    let node = Process::restart_at_home(node.stop(), &words);
    let home = &node.folder;
    let users = accepted(home, "user");
    assert!(["admin", "MECHANISMS", "ACLS"].iter().all(|word| users.contains(word)), "{users}");
    let users = accepted(home, "user --format json");
    assert!(users.contains("\"login\"") && users.contains("\"rights\""), "{users}");

    let changed = accepted(home, "user password admin --save .local/share/ottla/client.properties");
    assert!(!changed.contains("warning"), "{changed}");
    let changed = accepted(home, "user password admin");
    assert!(changed.contains("ottla/client.properties still has the old password"), "{changed}");
}

#[test]
fn a_member_of_a_plain_cluster_is_not_made_secure_by_itself() {
    let (port, _kept) = kept_ports();
    let server = format!("127.0.0.1:{port}");
    let first = Process::start_at_home("plain-1", &["start", "--listen", &server]);
    let second =
        Process::start_at_home("plain-2", &["start", "--join", &server, "--listen", "127.0.0.1:0"]);
    let secure =
        Process::start_at_home("plain-3", &["start", "--secure", "--listen", "127.0.0.1:0"]);
    let invitation = secure.folder.join(".local/share/ottla/node.properties");
    rejected(&first.folder, "start --secure --listen 127.0.0.1:0", "a node is running");
    for home in [second.stop(), first.stop()] {
        rejected(&home, "start --secure --listen 127.0.0.1:0", "multi-node cluster without TLS");
        let join = format!("start --join {} --listen 127.0.0.1:0", invitation.display());
        rejected(&home, &join, "belongs to another cluster");
        for name in FILES {
            assert!(!home.join(".local/share/ottla").join(name).exists(), "{name}");
        }
        std::fs::remove_dir_all(home).expect("a folder");
    }
}

#[test]
fn a_joining_node_gets_the_id_that_it_asks_for() {
    let (port, _kept) = kept_ports();
    let server = format!("127.0.0.1:{port}");
    let first = Process::start_at_home("id-1", &["start", "--listen", &server]);
    let join = format!("start --join {server} --listen 127.0.0.1:0 --override");
    let home = env::TempDir::new().expect("a folder");
    rejected(home.path(), &format!("{join} node.id=two"), "node.id=two is not");
    rejected(home.path(), &format!("{join} broker.id=two"), "broker.id=two is not");
    rejected(home.path(), &format!("{join} node.id=5 --override broker.id=6"), "differ");
    let words: Vec<_> = join.split(' ').chain(["broker.id=7"]).collect();
    let second = Process::start_at_home("id-2", &words);
    let identity =
        std::fs::read_to_string(second.folder.join(".local/share/ottla/meta.properties"));
    assert!(identity.expect("a file").contains("node.id=7"));
    drop((second, first));
}

#[test]
fn a_node_joins_with_a_file_that_only_adds_settings() {
    let (port, _kept) = kept_ports();
    let server = format!("127.0.0.1:{port}");
    let first = Process::start_at_home("file-1", &["start", "--listen", &server]);
    let file = first.folder.join("own.properties").display().to_string();
    let data = first.folder.join("second");
    let words = ["start", &file, "--join", &server, "--listen", "127.0.0.1:0"];
    let whole = format!("node.id=1\nprocess.roles=broker\nlog.dirs={}", data.display());
    std::fs::write(&file, format!("{whole}\nlisteners=PLAINTEXT://:0")).expect("a file");
    rejected(&first.folder, &words.join(" "), "remove node.id");
    rejected(&first.folder, &format!("start {file} --secure"), "does not fit a secure node");

    std::fs::write(&file, format!("log.dirs={}", data.display())).expect("a file");
    let second = Process::start_at_home("file-2", &words);
    let identity = std::fs::read_to_string(data.join("meta.properties"));
    assert!(identity.expect("a file").contains("node.id=2"));
    drop((second, first));
}

#[test]
fn an_invalid_setting_leaves_no_secure_files() {
    let home = env::TempDir::new().expect("a folder");
    let line = "start --secure --listen 127.0.0.1:0 --override num.partitions=many";
    rejected(home.path(), line, "num.partitions");
    assert!(!home.path().join(".local/share/ottla/node.properties").exists());
}

/// Writes `server.properties` with a quorum, for the data directory of a home.
fn write_file(home: &Path, port: u16, more: &str) -> String {
    let (path, data) = (home.join("server.properties"), home.join(".local/share/ottla"));
    let quorum = format!("node.id=1\ncontroller.quorum.voters=1@127.0.0.1:{}", port + 1);
    std::fs::write(&path, format!("{quorum}\nlog.dirs={}\n{more}", data.display()))
        .expect("a file");
    path.display().to_string()
}

#[test]
fn a_file_adds_to_a_secure_directory_and_cannot_open_it() {
    let (port, _kept) = kept_ports();
    let server = format!("127.0.0.1:{port}");
    let home =
        Process::start_at_home("secure-file", &["start", "--secure", "--listen", &server]).stop();
    let file = write_file(&home, port, "audit.log.topic=audit\nsuper.users=Group:ops");
    let node = Process::restart_at_home(home, &["start", &file, "--listen", &server]);
    let own = accepted(&node.folder, "whoami");
    assert!(own.contains("User:admin") && own.contains("Super user  yes"), "{own}");
    assert!(!ottla(&node.folder, &["topic", "--server", &server]).0);

    let home = node.stop();
    let start = format!("start --listen {server}");
    rejected(&home, &start, "missing: audit.log.topic (");
    let tokens = "sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-512,OAUTHBEARER";
    for (setting, reason) in [
        (tokens.to_owned(), "would accept unsigned tokens"),
        ("authorizer.class.name=".to_owned(), "authorizer.class.name is not set"),
        (format!("listeners=PLAINTEXT://{server}"), "no listener authenticates"),
    ] {
        rejected(&home, &format!("{start} {file} --override {setting}"), reason);
    }

    // A file without a quorum only adds settings.
    let unsigned = "sasl.oauthbearer.allow.unsigned";
    std::fs::write(&file, format!("audit.log.topic=\n{tokens}\n{unsigned}=true")).expect("a file");
    let node = Process::restart_at_home(home, &["start", "--secure", &file, "--listen", &server]);
    accepted(&node.folder, "topic");
    let home = Process::restart_at_home(node.stop(), &["start", "--listen", &server]).stop();

    write_file(
        &home,
        port,
        &format!("listeners=PLAINTEXT://{server}\n{}=false", "secure.checks.enable"),
    );
    let node = Process::restart_at_home(home, &["start", &file]);
    accepted(&node.folder, &format!("topic --server {server}"));
}

#[test]
fn services_are_not_exposed_without_a_certificate() {
    let home = env::TempDir::new().expect("a folder");
    let line = "start --listen 127.0.0.1:0 --override services.expose=true";
    rejected(home.path(), line, "services.expose needs a certificate");
}

#[test]
#[cfg(feature = "sql")]
fn a_postgres_listener_offers_tls_and_clients_get_their_files() {
    use std::io::{Read as _, Write as _};

    let ((port, _kept), (postgres, _also_kept)) = (kept_ports(), kept_ports());
    let server = format!("127.0.0.1:{port}");
    let setting = format!("sql.postgres.listener=127.0.0.1:{postgres}");
    let words = ["start", "--secure", "--listen", &server, "--override", &setting];
    let node = Process::start_at_home("secure-postgres", &words);
    let first_byte = |request: &[u8]| {
        let mut socket = std::net::TcpStream::connect(("127.0.0.1", postgres)).expect("a port");
        let mut response = [0];
        socket.write_all(request).expect("a request");
        socket.read_exact(&mut response).expect("a response");
        response[0]
    };
    assert_eq!(first_byte(b"\0\0\0\x08\x04\xd2\x16\x2f"), b'S', "SSLRequest is accepted");
    assert_eq!(first_byte(b"\0\0\0\x10\0\x03\0\0user\0x\0\0"), b'R', "TLS is optional");

    let home = &node.folder;
    let listeners = format!("listeners=SASL_SSL://{server},CONTROLLER://127.0.0.1:{}", port + 1);
    let remote = "sql.postgres.listener=:1";
    let (_, found) = ottla(home, &["doctor", "--override", &listeners, "--override", remote]);
    assert!(found.contains("sql.postgres.listener (port 1) accepts remote"), "{found}");

    accepted(home, "client-config clients");
    rejected(home, "client-config clients", "already exists");
    let read = |name: &str| std::fs::read_to_string(home.join(name)).expect("a file");
    assert!(read("clients/pg_service.conf").contains(&format!("\nport={postgres}\n")));
    let own = read(".local/share/ottla/client.properties");
    let (login, _) = own.split_once("ssl.truststore").expect("a truststore");
    for store in ["ca.pem", "truststore.jks\nssl.truststore.password=changeit"] {
        let text = format!("{login}ssl.truststore.location=clients/{store}\n");
        std::fs::write(home.join("other"), text).expect("a file");
        accepted(home, "whoami --config other");
    }
}

#[test]
#[cfg(all(feature = "sql", feature = "connect"))]
fn commands_find_the_services_with_their_ca_and_login() {
    for scheme in ["http", "https"] {
        let kept: [_; 5] = std::array::from_fn(|_| kept_ports());
        let [server, registry, sql, connect, metrics] =
            kept.each_ref().map(|it| format!("127.0.0.1:{}", it.0));
        let start = format!(
            "start --secure --listen {server} --override services.enabled=connect \
             --override schema.registry.listeners={scheme}://{registry} \
             --override ksql.listeners={scheme}://{sql} \
             --override connect.listeners={scheme}://{connect} \
             --override metrics.listeners={scheme}://{metrics}"
        );
        let folder = env::TempDir::new().expect("a folder");
        let home = &folder.path().join("home");
        std::fs::create_dir_all(home.join("node")).expect("a folder");
        let _node = Process::launch(home.clone(), &start.split(' ').collect::<Vec<_>>());

        let create =
            "CREATE STREAM s (v INT) WITH (kafka_topic='s', partitions=1, value_format='AVRO');";
        let (is_fine, output) = ottla(home, &["sql", "--dialect", "ksql", "-e", create]);
        assert!(is_fine, "{scheme}: {output}");
        accepted(home, "connector list");
        let write = r#"record write s --value-schema {"V":7}"#;
        accepted(home, write);
        accepted(home, &format!("{write} --schema-registry {scheme}://{registry}"));
        let read = accepted(home, "record read s --from beginning");
        assert!(read.contains(r#"{"V":7}"#), "{read}");
        let top =
            accepted(home, &format!("top --once --every 1 --format json --metrics {metrics}"));
        assert!(top.contains(r#""bytes_in_per_second":0"#), "{top}");

        // No broker lists this URL, so it gets neither the login nor the CA.
        let other = format!("{write} --schema-registry {scheme}://localhost:{}", kept[1].0);
        assert!(!ottla(home, &other.split(' ').collect::<Vec<_>>()).0, "{other}");
    }
}

#[test]
#[cfg(all(feature = "sql", feature = "connect"))]
fn commands_find_the_services_of_the_profile_or_of_the_server_variable() {
    let kept: [_; 2] = std::array::from_fn(|_| kept_ports());
    let [sql, connect] = kept.each_ref().map(|it| format!("http://127.0.0.1:{}", it.0));
    let settings = format!("ksql.listeners={sql}\nconnect.listeners={connect}\n");
    let node = Process::start_with("named-services", &settings);
    let server = format!("127.0.0.1:{}", node.port);
    let run = |words: &[&str], server: Option<&str>| {
        let mut command = Command::new(BINARY);
        command.args(words).env_clear().env("HOME", &node.folder);
        let output = command.envs(server.map(|it| ("OTTLA_SERVER", it))).output().expect("it ends");
        (!output.status.success()).then(|| String::from_utf8_lossy(&output.stderr).into_owned())
    };
    assert_eq!(run(&["profile", "create", "own"], Some(&server)), None);
    assert_eq!(run(&["profile", "clear"], None), None);
    for words in [&["sql", "-e", "SHOW STREAMS;"][..], &["connector", "list"], &["copy", "list"]] {
        assert_eq!(run(words, Some(&server)), None, "{words:?}");
        assert_eq!(run(&[words, &["--profile", "own"][..]].concat(), None), None, "{words:?}");
    }
    let error = run(&["connector", "--profile", "own", "--connect", connect.as_str()], None);
    assert!(error.is_some_and(|it| it.contains("cannot be combined")));

    // The client properties lead to the first node's services, which are not this cluster's.
    let other = Process::start_with("other-services", "ksql.listeners=\nconnect.listeners=\n");
    let file = node.folder.join("own.properties");
    std::fs::write(&file, format!("bootstrap.servers={server}\n")).expect("a file");
    for words in [&["sql", "-e", "SHOW STREAMS;"][..], &["connector", "list"]] {
        let mut command = Command::new(BINARY);
        command.args(words).env_clear().env("HOME", &node.folder).env("OTTLA_CONFIG", &file);
        command.env("OTTLA_SERVER", format!("127.0.0.1:{}", other.port));
        let error = String::from_utf8(command.output().expect("it ends").stderr).expect("text");
        assert!(error.contains("belongs to cluster"), "{words:?}: {error}");
    }
}

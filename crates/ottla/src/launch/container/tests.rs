//! The settings that the entry point makes of a container's variables and files.

use super::*;

fn container(called: &str, words: &[&str], variables: &[(&str, &str)]) -> Beginning {
    begun(called, words, variables).unwrap_or_else(|error| panic!("{error}"))
}

fn begun(
    called: &str,
    words: &[&str],
    variables: &[(&str, &str)],
) -> Result<Beginning, StartError> {
    let variables = variables.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned()));
    let words: Vec<String> = words.iter().map(|word| (*word).to_owned()).collect();
    begin(Path::new(called), &with_arguments(variables.collect(), &words)?)
}

#[track_caller]
fn check(container: &Beginning, expected: &[(&str, Option<&str>)]) {
    for (name, value) in expected {
        assert_eq!(container.settings.get(name), *value, "{name}");
    }
}

#[test]
fn the_entry_point_is_known_by_its_path() {
    assert!(is_entry(Path::new("/etc/kafka/docker/run")));
    assert!(is_entry(Path::new("/etc/confluent/docker/run")));
    assert!(!is_entry(Path::new("run")) && !is_entry(Path::new("/usr/bin/ottla")));
}

#[test]
fn without_configuration_it_is_what_the_image_of_apache_kafka_is() {
    let mut container = in_root("MY_OWN=6", &[]).unwrap();
    open_services(&mut container.settings, DECLARATIONS);
    check(
        &container,
        &[
            ("process.roles", Some("broker,controller")),
            ("my.own", Some("6")),
            ("metrics.listeners", Some("http://:9404")),
        ],
    );
    let config = config::ServerConfig::new(container.settings).unwrap();
    assert_eq!(config.node.num_partitions, 1);
    assert_eq!(config.group_coordinator.initial_rebalance_delay_ms, 3_000);
}

#[test]
fn a_declared_listener_binds_all_interfaces() {
    const TOY: Declaration = Declaration {
        listeners: &[system_topics::on_localhost!("visit-count", "visits.listeners", 8099)],
        ..Declaration::stateless("visits", "Visit counter")
    };
    let mut node = in_root("", &[]).unwrap();
    open_services(&mut node.settings, &[&TOY, &system_topics::AMQP]);
    check(&node, &[("visits.listeners", Some("http://:8099")), ("amqp.listeners", None)]);
    let mut named = in_root("SERVICES_ENABLED=amqp", &[]).unwrap();
    open_services(&mut named.settings, DECLARATIONS);
    check(&named, &[("amqp.listeners", Some("amqp://:5672")), ("console.listeners", None)]);
}

#[test]
fn a_container_with_a_login_opens_only_the_services_that_it_names() {
    let opened = |variables: &str| {
        let key = ("bitnami/kafka/config/certs/kafka.keystore.jks", "");
        let mut node = in_root(variables, &[key]).unwrap();
        open_services(&mut node.settings, DECLARATIONS);
        let config = ServerConfig::new(node.settings).unwrap();
        config::services::without_tls(config.static_config())
    };
    let sasl = "LISTENERS=PLAINTEXT://127.0.0.1:1,SASL_PLAINTEXT://:2 \
        SASL_ENABLED_MECHANISMS=SCRAM-SHA-512";
    // Bitnami's image requires client certificates by default.
    let mutual_tls = "LISTENERS=PLAINTEXT://127.0.0.1:1,SSL://:2";
    for login in [sasl, mutual_tls] {
        assert_eq!(opened(login), [""; 0], "{login}");
        for named in ["SERVICES_ENABLED=rest", "REST_PROXY_LISTENERS=http://:8082"] {
            assert_eq!(opened(&format!("{login} {named}")), ["rest.proxy.listeners (port 8082)"]);
        }
    }
    let without_login = opened(&format!("{mutual_tls} SSL_CLIENT_AUTH=none"));
    assert!(without_login.contains(&"connect.listeners (port 8083)".to_owned()));
    assert_eq!(without_login, opened(""));
}

#[test]
fn data_goes_where_the_image_has_its_volume() {
    let roles = ("KAFKA_PROCESS_ROLES", "broker,controller");
    let of_bitnami = ("KAFKA_CFG_PROCESS_ROLES", "broker,controller");
    let said = ("KAFKA_LOG_DIRS", "/data");
    let place = env::TempDir::new().unwrap();
    let root = place.path().display().to_string();
    let check = |entry: &str, variables: &[(&str, &str)], expected: &str| {
        let container = container(&format!("{root}{entry}"), &[], variables);
        let dir = container.settings.get("log.dirs").unwrap();
        assert_eq!(dir.strip_prefix(&root).unwrap_or(dir), expected, "{entry} {variables:?}");
    };
    check("/etc/kafka/docker/run", &[], "/var/lib/kafka/data");
    check("/etc/confluent/docker/run", &[roles], "/var/lib/kafka/data");
    check("/etc/kafka/docker/run", &[roles], "/var/lib/kafka/data");
    check("/etc/kafka/docker/run", &[of_bitnami], "/bitnami/kafka/data");
    for name in ["KAFKA_CFG_NODE_ID", "KAFKA_KRAFT_CLUSTER_ID", "ALLOW_PLAINTEXT_LISTENER"] {
        check("/etc/kafka/docker/run", &[(name, "1")], "/bitnami/kafka/data");
    }
    check("/etc/confluent/docker/run", &[roles, ("KAFKA_LOG_DIRS", "")], "/var/lib/kafka/data");
    check("/etc/kafka/docker/run", &[roles, said], "/data");
    std::fs::create_dir_all(place.path().join("tmp/kafka-logs")).unwrap();
    check("/etc/kafka/docker/run", &[roles], "/tmp/kafka-logs");
}

#[test]
fn data_that_exists_wins_over_the_default_directory() {
    let chosen = |variables: &str, dirs: &[&str]| {
        let files: Vec<String> = dirs.iter().map(|dir| format!("{dir}/meta.properties")).collect();
        let files: Vec<(&str, &str)> = files.iter().map(|file| (file.as_str(), "")).collect();
        in_root(variables, &files).map(|it| it.settings.get("log.dirs").unwrap().to_owned())
    };
    let zookeeper = "ZOOKEEPER_CONNECT=zookeeper:2181";
    for (variables, dirs) in [
        // Where 0.3.0 has written.
        ("", &["tmp/kraft-combined-logs"][..]),
        ("", &["bitnami/kafka/data"]),
        ("CFG_NUM_PARTITIONS=2", &["var/lib/kafka/data"]),
        (zookeeper, &["kafka/kafka-logs-earlier-host"]),
        (zookeeper, &["var/lib/kafka/data", "kafka/kafka-logs-earlier-host"]),
    ] {
        let dir = chosen(variables, dirs).unwrap();
        assert!(dir.ends_with(dirs[0]), "{variables}: {dir}");
    }
    let error = chosen(zookeeper, &["kafka/kafka-logs-a", "kafka/kafka-logs-b"]).unwrap_err();
    assert!(error.to_string().contains("kafka-logs-b; set KAFKA_LOG_DIRS"), "{error}");
}

/// Returns an image root with named volumes at `points`, and with the image's anonymous volume unless
/// one of them takes its place.
fn with_volumes(points: &[&str]) -> env::TempDir {
    let line = |name: &str, point: &str| {
        format!("2 1 8:1 /var/lib/docker/volumes/{name}/_data {point} rw - ext4 /dev/sda1 rw\n")
    };
    let mut table = "1 0 0:40 / / rw - overlay overlay rw\n".to_owned();
    table += &line(&"5f".repeat(32), "/var/lib/kafka/data");
    // Of an engine that itself runs in a container.
    let named = format!("{}/_data/volumes/shop_data", "0a".repeat(32));
    table.extend(points.iter().map(|point| line(&named, point)));
    let root = env::TempDir::new().unwrap();
    std::fs::create_dir_all(root.path().join("proc/self")).unwrap();
    std::fs::write(root.path().join("proc/self/mountinfo"), table).unwrap();
    root
}

/// Returns where a container writes, relative to its root. `~` is that root.
fn written_dir(root: &Path, variables: &str) -> Result<String, StartError> {
    let variables = variables.replace('~', &root.to_string_lossy());
    let words = Vec::from_iter(variables.split_whitespace().map(str::to_owned));
    let environment = with_arguments(Vec::new(), &words)?;
    let mut beginning = begin(&root.join("etc/kafka/docker/run"), &environment)?;
    data_dir::link_to_volume(root, &mut beginning)?;
    let dir = PathBuf::from_iter(Path::new(beginning.settings.get("log.dirs").unwrap()));
    let dir = dir.read_link().unwrap_or(dir);
    Ok(dir.strip_prefix(root).unwrap().display().to_string())
}

#[test]
fn data_goes_into_the_volume_that_the_user_has_mounted() {
    const EXAMPLE: &str = "KAFKA_LOG_DIRS=~/tmp/logs/";
    const ZOOKEEPER: &str = "KAFKA_ZOOKEEPER_CONNECT=z:2181 HOSTNAME=h";
    for (points, variables, expected) in [
        (&[][..], "", "var/lib/kafka/data"),
        (&["/var/lib/kafka"], "", "var/lib/kafka/kafka-logs"),
        (&["/var/lib/kafka", "/var/lib/kafka/data"], "", "var/lib/kafka/data"),
        (&["/bitnami"], "", "bitnami/kafka/data"),
        (&["/var/lib/kafka/data"], "KAFKA_CFG_NODE_ID=1", "var/lib/kafka/data"),
        (&["/bitnami/kafka/config"], "", "var/lib/kafka/data"),
        (&["/kafka"], ZOOKEEPER, "kafka/kafka-logs-h"),
        (&[], ZOOKEEPER, "var/lib/kafka/data"),
        (&[], EXAMPLE, "tmp/logs"),
        (&["/var/lib/kafka/data"], EXAMPLE, "var/lib/kafka/data"),
        (&["/var/lib/kafka/data", "/tmp"], EXAMPLE, "tmp/logs"),
        (&["/var/lib/kafka/data"], "KAFKA_LOG_DIRS=~/data", "data"),
    ] {
        let root = with_volumes(points);
        // A container that is restarted finds the same.
        for _ in 0..2 {
            let dir = written_dir(root.path(), variables).unwrap();
            assert_eq!(dir, expected, "{points:?} {variables}");
        }
    }
}

#[test]
fn only_data_that_exists_stays_outside_the_users_volume() {
    let root = with_volumes(&["/var/lib/kafka"]);
    let root = root.path();
    let hidden = "KAFKA_LOG_DIRS=~/var/lib/kafka/data";
    let error = written_dir(root, hidden).unwrap_err().to_string();
    assert!(error.contains("is an anonymous volume inside"), "{error}");
    for dir in ["var/lib/kafka/data", "tmp/logs"] {
        std::fs::create_dir_all(root.join(dir)).unwrap();
        std::fs::write(root.join(dir).join("meta.properties"), "").unwrap();
        assert_eq!(written_dir(root, &format!("KAFKA_LOG_DIRS=~/{dir}")).unwrap(), dir);
    }
    assert_eq!(written_dir(root, "").unwrap(), "var/lib/kafka/data");
}

#[test]
fn who_says_roles_says_everything_and_listeners_follow_what_is_advertised() {
    let variables = [
        ("KAFKA_PROCESS_ROLES", "broker,controller"),
        ("KAFKA_ADVERTISED_LISTENERS", "PLAINTEXT://host:19092,INTERNAL://kafka:9092"),
        ("CLUSTER_ID", "from the environment"),
        // As an --env-file from Windows leaves it.
        ("KAFKA_LOG4J_ROOT_LOGLEVEL", "FATAL\r"),
    ];
    let words = ["CLUSTER_ID=4L6g3nShT-eMCtK--X86sw\r", "KAFKA_NODE_ID=7\r"];
    let container = container("/etc/kafka/docker/run", &words, &variables);
    check(
        &container,
        &[
            ("node.id", Some("7\r")),
            ("listeners", Some("PLAINTEXT://0.0.0.0:19092,INTERNAL://0.0.0.0:9092")),
        ],
    );
    assert_eq!(container.cluster_id.as_deref(), Some("4L6g3nShT-eMCtK--X86sw"));
    assert_eq!(container.log.as_deref(), Some("off"));
}

#[test]
fn images_agree_on_what_underscores_stand_for() {
    let variables = [("KAFKA_A__B", "1"), ("KAFKA_C___D", "2"), ("KAFKA_CFG_E_F", "3")];
    check(
        &container("/etc/kafka/docker/run", &[], &variables),
        &[("a_b", Some("1")), ("c-d", Some("2")), ("e.f", Some("3"))],
    );
    check(
        &container("/etc/confluent/docker/run", &[], &variables),
        &[("a_b", Some("1")), ("c-d", Some("2")), ("e.f", Some("3"))],
    );
}

#[test]
fn a_controller_advertises_nothing() {
    let variables = [
        ("KAFKA_PROCESS_ROLES", "controller"),
        ("KAFKA_ADVERTISED_LISTENERS", "PLAINTEXT://host:9092"),
    ];
    assert!(begun("/etc/kafka/docker/run", &[], &variables).is_err());
    assert!(begun("/etc/kafka/docker/run", &["help"], &[]).is_err());
}

/// Reads `KAFKA_` variables, given without the prefix, in a root with `files`. `~` is that root.
fn in_root(variables: &str, files: &[(&str, &str)]) -> Result<Beginning, StartError> {
    service_config::join();
    let root = env::TempDir::new().unwrap();
    for (name, content) in files {
        let path = root.path().join(name);
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(path, content).unwrap();
    }
    let variables = variables.replace('~', &root.path().to_string_lossy());
    let words: Vec<_> = variables.split_whitespace().map(|it| format!("KAFKA_{it}")).collect();
    let called = root.path().join("etc/kafka/docker/run");
    let beginning = begin(&called, &with_arguments(Vec::new(), &words)?)?;
    requests::check_logins(&config::ServerConfig::new(beginning.settings.clone())?).unwrap();
    Ok(beginning)
}

fn jaas_option(beginning: &Beginning, of: &str, key: &str) -> Option<String> {
    let line = beginning.settings.get(&format!("listener.name.{of}.sasl.jaas.config"))?;
    security::LoginModule::parse(line).unwrap().options.remove(key)
}

#[test]
fn a_single_broker_with_zookeeper_gets_a_controller() {
    for (variables, id, listeners) in [
        ("BROKER_ID=0 ADVERTISED_LISTENERS=PLAINTEXT://k:29092", "0", "PLAINTEXT://0.0.0.0:29092"),
        ("BROKER_ID=1001 ADVERTISED_HOST_NAME=10.0.0.2", "1001", "PLAINTEXT://:9092"),
        ("ZOOKEEPER_CONNECT=zk2:2181 ADVERTISED_HOST_NAME=kafka2", "1", "PLAINTEXT://:9092"),
        ("BROKER_ID=-1 ADVERTISED_HOST_NAME=k PORT=9000", "1", "PLAINTEXT://:9000"),
        ("CFG_ADVERTISED_LISTENERS=PLAINTEXT://k:1", "1", "PLAINTEXT://:9092"),
        ("LISTENER_SECURITY_PROTOCOL_MAP=PLAINTEXT:PLAINTEXT", "1", "PLAINTEXT://:9092"),
    ] {
        let node = in_root(&format!("ZOOKEEPER_CONNECT=z:2181 {variables}"), &[]).unwrap();
        let listeners = format!("{listeners},CONTROLLER://127.0.0.1:9094");
        check(&node, &[("node.id", Some(id)), ("listeners", Some(listeners.as_str()))]);
        assert!(zookeeper::is_replaced(&node.settings));
    }
    for sign in [
        "BROKER_ID=2",
        "BROKER_ID=2 OFFSETS_TOPIC_REPLICATION_FACTOR=1",
        "ADVERTISED_LISTENERS=PLAINTEXT://kafka-2:9092",
        "ADVERTISED_HOST_NAME=broker02.local",
        "LISTENERS=PLAINTEXT://kafka2:9092",
        "OFFSETS_TOPIC_REPLICATION_FACTOR=3",
    ] {
        let error = in_root(&format!("ZOOKEEPER_CONNECT=z:2181 {sign}"), &[]).err().unwrap();
        assert!(error.to_string().contains("ZooKeeper is not supported"), "{error}");
    }
    let pod = [("KAFKA_ZOOKEEPER_CONNECT", "z:2181"), ("HOSTNAME", "kafka-2")];
    let error = begun("/etc/kafka/docker/run", &[], &pod).err().unwrap();
    assert!(error.to_string().contains("HOSTNAME suggests several"), "{error}");
}

#[test]
fn the_defaults_follow_the_node_id_and_keep_their_port() {
    let node = in_root("NODE_ID=0 ADVERTISED_LISTENERS=PLAINTEXT://h:19092", &[]).unwrap();
    check(&node, &[("listeners", Some("PLAINTEXT://:9092,CONTROLLER://:9093"))]);
    check(&node, &[("controller.quorum.voters", Some("0@localhost:9093"))]);
    let node = in_root(
        "LISTENER_SECURITY_PROTOCOL_MAP=PLAINTEXT:SSL INTER_BROKER_LISTENER_NAME=PLAINTEXT",
        &[],
    )
    .unwrap();
    check(&node, &[("listeners", Some("PLAINTEXT://:9092,CONTROLLER://127.0.0.1:9094"))]);
}

#[test]
fn keys_are_found_where_the_other_images_have_them() {
    let tls = "LISTENERS=PLAINTEXT://:1,SSL://:2";
    let variables = format!("{tls} SSL_KEYSTORE_FILENAME=k SSL_KEY_CREDENTIALS=p");
    let node = in_root(&variables, &[("etc/kafka/secrets/p", "secret\n")]).unwrap();
    assert!(node.settings.get("ssl.keystore.location").unwrap().ends_with("/kafka/secrets/k"));
    check(&node, &[("ssl.key.password", Some("secret")), ("ssl.client.auth", None)]);
    let files = [("bitnami/kafka/config/certs/kafka.keystore.jks", ""), ("p", "secret")];
    let node = in_root(&format!("{tls} CERTIFICATE_PASSWORD_FILE=~/p"), &files).unwrap();
    check(&node, &[("ssl.key.password", Some("secret")), ("ssl.client.auth", Some("required"))]);
}

const SASL: &str = "LISTENERS=A://:1,B://:2 INTER_BROKER_LISTENER_NAME=A \
    LISTENER_SECURITY_PROTOCOL_MAP=A:SASL_PLAINTEXT,B:SASL_PLAINTEXT \
    SASL_MECHANISM_INTER_BROKER_PROTOCOL=PLAIN";

#[test]
fn a_listeners_section_of_a_jaas_file_replaces_the_general_one() {
    let options = "OPTS=-Djava.security.auth.login.config=~/jaas";
    let file = "KafkaServer { x.PlainLoginModule required user_ann=a; };
        b.KafkaServer { x.PlainLoginModule required user_bob=b; };";
    let variables = format!("{SASL} SASL_ENABLED_MECHANISMS=PLAIN {options}");
    let node = in_root(&variables, &[("jaas", file)]).unwrap();
    assert_eq!(jaas_option(&node, "a.plain", "user_ann").as_deref(), Some("a"));
    assert_eq!(jaas_option(&node, "b.plain", "user_bob").as_deref(), Some("b"));
    assert_eq!(jaas_option(&node, "b.plain", "user_ann"), None);
    assert!(in_root(options, &[]).unwrap().warnings[0].contains("cannot read"));
}

#[test]
fn bitnamis_users_have_no_default_password() {
    let node = in_root(&format!("{SASL} CLIENT_USERS=ann;bob CLIENT_PASSWORDS=a,b"), &[]).unwrap();
    assert_eq!(jaas_option(&node, "b.plain", "user_bob").as_deref(), Some("b"));
    assert_eq!(jaas_option(&node, "a.plain", "username").as_deref(), Some("ann"));
    assert_eq!(jaas_option(&node, "a.plain", "user_user"), None);
    assert!(!node.declared.is_empty());
    check(&node, &[("client.passwords", None)]);
}

#[test]
fn bitnamis_client_files_get_the_first_user_unless_they_are_the_users_own() {
    let root = env::TempDir::new().unwrap();
    let dir = root.path().join("opt/bitnami/kafka/config");
    std::fs::create_dir_all(&dir).unwrap();
    let [producer, consumer] =
        ["producer", "consumer"].map(|it| dir.join(format!("{it}.properties")));
    std::fs::write(&producer, "").unwrap();
    std::fs::write(&consumer, "a=b").unwrap();
    for password in ["first", r"é\2"] {
        let variables = format!("{SASL} CLIENT_LISTENER_NAME=B CLIENT_PASSWORDS={password}");
        let words: Vec<_> = variables.split_whitespace().map(|it| format!("KAFKA_{it}")).collect();
        let variables = with_arguments(Vec::new(), &words).unwrap();
        begin(&root.path().join("etc/kafka/docker/run"), &variables).unwrap();
        let mut file = StaticConfig::new();
        file.set_file("producer", &read(&producer).unwrap()).unwrap();
        assert_eq!(file.get("security.protocol"), Some("SASL_PLAINTEXT"));
        let login = security::LoginModule::parse(file.get("sasl.jaas.config").unwrap()).unwrap();
        assert_eq!(login.option("password"), Some(password));
    }
    assert_eq!(std::fs::read_to_string(consumer).unwrap(), "a=b");
}

#[test]
fn a_node_does_not_start_without_the_output_of_a_command_that_it_needs() {
    let entry = "/etc/kafka/docker/run";
    let advertised = ["KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://k:_{PORT_COMMAND}"];
    let error = begun(entry, &advertised, &[("PORT_COMMAND", "false")]).err().unwrap();
    assert!(error.to_string().contains("PORT_COMMAND failed"), "{error}");
    for name in
        ["BROKER_ID_COMMAND", "KAFKA_NODE_ID_COMMAND", "KAFKA_CONTROLLER_QUORUM_VOTERS_COMMAND"]
    {
        for script in ["false", "false | true"] {
            let error = begun(entry, &[], &[(name, script)]).err().unwrap();
            assert!(error.to_string().contains(name), "{error}");
        }
    }
    let node = container(entry, &["KAFKA_NODE_ID=7"], &[("BROKER_ID_COMMAND", "false")]);
    check(&node, &[("node.id", Some("7"))]);
}

#[test]
fn variables_for_scripts_are_honoured_or_named() {
    let variables = [
        ("HOSTNAME_COMMAND", "echo k"),
        ("RACK_COMMAND", "false"),
        ("KAFKA_ADVERTISED_LISTENERS", "PLAINTEXT://_{HOSTNAME_COMMAND}:9092"),
        ("KAFKA_CREATE_TOPICS", "a:1:1, b:2:1:compact,c:x"),
        ("KAFKA_HEAP_OPTS", "-Xmx1G"),
    ];
    let node = container("/etc/kafka/docker/run", &[], &variables);
    check(&node, &[(ADVERTISED, Some("PLAINTEXT://k:9092"))]);
    assert_eq!(node.declared.len(), 2);
    for name in ["RACK_COMMAND", "c:x", "KAFKA_HEAP_OPTS"] {
        assert!(node.warnings.concat().contains(name), "{name}");
    }
}

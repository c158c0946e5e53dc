//! The entry point of container images, by the conventions of those for Apache Kafka: started as
//! `/etc/kafka/docker/run` (or Confluent's `/etc/confluent/docker/run`), with the configuration in
//! the environment.

mod confluent;
pub(crate) mod health;
mod zookeeper;

use std::path::{Path, PathBuf};

use config::{Mapping, Origin, Sources, StaticConfig};
use node::StartError;
use system_topics::{DECLARATIONS, Declaration};

use crate::launch::greeting::Greeting;
use crate::launch::secure;
use crate::launch::start::{Beginning, log_format_of, read, serve_with, variable};

/// Where a file may be mounted in the image. The first one that exists is used.
const FILES: [&str; 2] =
    ["mnt/shared/config/server.properties", "bitnami/kafka/config/server.properties"];

/// What messages call [`DEFAULT`].
const DEFAULT_NAME: &str = "the image default";
/// The configuration of a container that has none: that of Apache Kafka's image.
const DEFAULT: &str = "\
process.roles=broker,controller
node.id=1
controller.quorum.voters=1@localhost:9093
controller.listener.names=CONTROLLER
listeners=PLAINTEXT://:9092,CONTROLLER://:9093
";

/// While this setting has a built-in value, the only broker of a cluster gives each client an
/// address that suits its connection.
const ADVERTISED: &str = "advertised.listeners";

/// What one node can give. With Kafka's defaults, groups would wait for two more brokers for ever.
const ALONE: [(&str, &str); 5] = [
    ("offsets.topic.replication.factor", "1"),
    ("transaction.state.log.replication.factor", "1"),
    ("transaction.state.log.min.isr", "1"),
    ("share.coordinator.state.topic.replication.factor", "1"),
    ("share.coordinator.state.topic.min.isr", "1"),
];

/// Whether the program was called as the entry point of an image.
pub fn is_entry(called: &Path) -> bool {
    let folder = called.parent().and_then(Path::file_name);
    ["run", confluent::LAUNCH, confluent::WRITE_PROPERTIES].iter().any(|it| called.ends_with(it))
        && folder.is_some_and(|name| name == "docker")
}

/// Whether the entry point only writes a file, whatever service the container is for.
pub fn only_configures(called: &Path) -> bool {
    called.ends_with(confluent::WRITE_PROPERTIES)
}

/// Runs the entry point `called`.
pub(super) fn run(
    called: &Path,
    words: &[String],
    environment: Vec<(String, String)>,
) -> Result<(), StartError> {
    let environment = with_arguments(environment, words)?;
    let is_configured = called.ends_with(confluent::LAUNCH)
        || called.ends_with("run") && confluent::run_edited_scripts(called, &environment)?;
    let mut beginning = begin(called, &environment)?;
    let replaces_zookeeper = zookeeper::replace(&root_of(called), &mut beginning.settings)?;
    if only_configures(called) {
        return confluent::write_properties(&root_of(called), &beginning.settings);
    }
    if is_configured {
        confluent::read_properties(&root_of(called), &mut beginning.settings)?;
    }
    if called.ends_with(confluent::LAUNCH) {
        confluent::prefer_formatted_id(&mut beginning);
    }
    let node_id = beginning.settings.get("node.id").unwrap_or_default().to_owned();
    serve_with(beginning, Greeting::Line, |_| {
        if replaces_zookeeper {
            zookeeper::report_start(&node_id);
        }
        std::future::pending()
    })
}

/// Applies arguments of the form `KEY=VALUE`, each of which replaces a variable.
fn with_arguments(
    mut environment: Vec<(String, String)>,
    words: &[String],
) -> Result<Vec<(String, String)>, StartError> {
    for word in words {
        let (name, value) = word.split_once('=').ok_or_else(|| {
            StartError::Unsupported(format!("invalid argument {word}: expected KEY=VALUE"))
        })?;
        environment.retain(|(known, _)| known != name);
        environment.push((name.to_owned(), value.to_owned()));
    }
    Ok(environment)
}

/// Reads the configuration of a container whose entry point is `called`.
fn begin(called: &Path, environment: &[(String, String)]) -> Result<Beginning, StartError> {
    let get = |name| variable(environment, name);
    let of_confluent = called.components().any(|part| part.as_os_str() == "confluent");
    let mapping = if of_confluent { Mapping::Confluent } else { Mapping::Apache };
    let says_roles = ["KAFKA_PROCESS_ROLES", "KAFKA_CFG_PROCESS_ROLES"];
    let says_all = says_roles.into_iter().any(|name| get(name).is_some());
    let root = root_of(called);
    let mounted = FILES.iter().map(|file| root.join(file)).find(|file| file.exists());
    let content = mounted.as_deref().map(read).transpose()?;
    let mounted = mounted.as_deref().map(Path::to_string_lossy);
    let file = match (mounted.as_deref(), &content) {
        (Some(file), Some(content)) => Some((file, content.as_slice())),
        _ if says_all => None,
        _ => Some((DEFAULT_NAME, DEFAULT.as_bytes())),
    };
    let resolve = |it: &mut _| config_providers::resolve(&env::Files::os(), environment, it);
    let mut settings = StaticConfig::from_sources_with(
        Sources {
            log_dir: "",
            file,
            file_adds: false,
            secure: false,
            environment: environment.to_vec(),
            mapping,
            listen: None,
            overrides: Vec::new(),
        },
        &resolve,
    )?;
    let is_set = |name| settings.get(name).is_some_and(|value| !value.trim().is_empty());
    if !is_set("log.dirs") && !is_set("log.dir") {
        let is_of_bitnami = environment.iter().any(|(name, _)| is_for_bitnami(name))
            || mounted.as_deref().is_some_and(|file| file.ends_with(FILES[1]));
        let dir = data_dir(&root, is_of_bitnami, says_all || mounted.is_some());
        settings.set("log.dirs", dir.to_string_lossy(), Origin::BuiltIn);
    }
    if !says_all && mounted.is_none() && settings.get(ADVERTISED).is_none() {
        settings.set(ADVERTISED, "PLAINTEXT://localhost:9092", Origin::BuiltIn);
    }
    complete(&mut settings, DECLARATIONS)?;
    let ids = ["CLUSTER_ID", "KAFKA_CLUSTER_ID", "KAFKA_KRAFT_CLUSTER_ID"];
    let level = get("KAFKA_LOG4J_ROOT_LOGLEVEL").map(str::to_ascii_lowercase);
    Ok(Beginning {
        // Log4j's name for silence but for the last words.
        log: level.map(|level| if level == "fatal" { "off".to_owned() } else { level }),
        log_format: log_format_of(environment)?,
        cluster_id: ids.into_iter().find_map(get).map(str::to_owned),
        join: None,
        security: secure::choose_in_container(&mut settings),
        settings,
    })
}

/// The root of the image, three folders above the entry point's own.
fn root_of(called: &Path) -> PathBuf {
    called.ancestors().nth(4).unwrap_or_else(|| Path::new("/")).to_owned()
}

/// Variables without the prefix `KAFKA_CFG_` that only Bitnami's image has.
const OF_BITNAMI: [&str; 3] =
    ["ALLOW_PLAINTEXT_LISTENER", "BITNAMI_DEBUG", "KAFKA_KRAFT_CLUSTER_ID"];

fn is_for_bitnami(variable: &str) -> bool {
    variable.starts_with("KAFKA_CFG_") || OF_BITNAMI.contains(&variable)
}

/// Returns the default log directory: the one in the volume of the image that the container was
/// made for. Anywhere else, the data would be lost with the container.
///
/// Apache Kafka's image and Confluent's have the same variables, but Confluent's needs some.
fn data_dir(root: &Path, is_of_bitnami: bool, is_configured: bool) -> PathBuf {
    // Apache Kafka writes here without log.dirs. The folder exists if a volume is mounted there, or
    // if the container already has data in it.
    let of_apache = root.join("tmp/kafka-logs");
    match (is_of_bitnami, is_configured) {
        (false, false) => root.join("tmp/kraft-combined-logs"),
        _ if of_apache.exists() => of_apache,
        (true, _) => root.join("bitnami/kafka/data"),
        (false, true) => root.join("var/lib/kafka/data"),
    }
}

/// Adds the settings that the scripts of the images add.
fn complete(settings: &mut StaticConfig, services: &[&Declaration]) -> Result<(), StartError> {
    let built_in = |settings: &mut StaticConfig, name: &str, value: &str| {
        if settings.get(name).is_none() {
            settings.set(name, value, Origin::BuiltIn);
        }
    };
    // On all interfaces: a port of a container is only reachable from outside if it is published.
    config::services::listen_on(settings, services, "");
    if is_alone(settings) {
        ALONE.iter().for_each(|(name, value)| built_in(settings, name, value));
        if let Some(advertised) = advertised_for(settings) {
            built_in(settings, ADVERTISED, &advertised);
        }
    }
    let roles = settings.get("process.roles").unwrap_or_default();
    let advertised = settings.get(ADVERTISED).map(str::to_owned);
    if roles.trim() == "controller" && advertised.is_some() {
        return Err(StartError::Unsupported(
            "KAFKA_ADVERTISED_LISTENERS must not be set on a controller-only node".to_owned(),
        ));
    }
    if let (None, Some(advertised)) = (settings.get("listeners"), advertised) {
        built_in(settings, "listeners", &listeners_for(&advertised));
    }
    Ok(())
}

/// Whether the node is a whole cluster: both roles, and no other voter.
fn is_alone(settings: &StaticConfig) -> bool {
    let get = |name| settings.get(name).unwrap_or_default();
    let roles = get("process.roles");
    let voters = get("controller.quorum.voters");
    roles.contains("broker") && roles.contains("controller") && voters.split(',').count() == 1
}

/// The listeners with the container's name in place of 0.0.0.0, which cannot be advertised. `None`
/// if the broker's listeners can be advertised as they are, or the node is one of several.
fn advertised_for(settings: &StaticConfig) -> Option<String> {
    if settings.get("controller.quorum.bootstrap.servers").is_some_and(|it| it.contains(',')) {
        return None;
    }
    let listeners = settings.get("listeners")?;
    let controllers = settings.get("controller.listener.names").unwrap_or_default();
    let mut wildcards = listeners.split(',').filter_map(|it| it.trim().split_once("://0.0.0.0:"));
    wildcards
        .any(|(name, _)| controllers.split(',').all(|it| !it.trim().eq_ignore_ascii_case(name)))
        .then(|| listeners.replace("://0.0.0.0:", "://:"))
}

/// Listeners on all interfaces for those that are advertised.
fn listeners_for(advertised: &str) -> String {
    let listeners = advertised.split(',').map(|listener| {
        match (listener.split_once("://"), listener.rsplit_once(':')) {
            (Some((name, _)), Some((_, port))) => format!("{}://0.0.0.0:{port}", name.trim()),
            _ => listener.to_owned(),
        }
    });
    listeners.collect::<Vec<_>>().join(",")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn container(called: &str, words: &[&str], variables: &[(&str, &str)]) -> Beginning {
        begun(called, words, variables).unwrap_or_else(|error| panic!("{error}"))
    }

    fn begun(
        called: &str,
        words: &[&str],
        variables: &[(&str, &str)],
    ) -> Result<Beginning, StartError> {
        let variables =
            variables.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned()));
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
        let container = container("/etc/kafka/docker/run", &[], &[("KAFKA_MY_OWN", "6")]);
        check(
            &container,
            &[
                ("process.roles", Some("broker,controller")),
                ("log.dirs", Some("/tmp/kraft-combined-logs")),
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
        let mut settings = StaticConfig::new();
        complete(&mut settings, &[&TOY, &system_topics::AMQP]).unwrap();
        assert_eq!(Vec::from_iter(settings.iter()), [("visits.listeners", "http://:8099")]);
        let named = container("/etc/kafka/docker/run", &["KAFKA_SERVICES_ENABLED=amqp"], &[]);
        check(&named, &[("amqp.listeners", Some("amqp://:5672")), ("console.listeners", None)]);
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
    fn one_node_asks_for_no_replicas_on_others_unless_it_is_told_to() {
        let one = ("KAFKA_CONTROLLER_QUORUM_VOTERS", "1@localhost:9093");
        let three = ("KAFKA_CONTROLLER_QUORUM_VOTERS", "1@a:9093,2@b:9093,3@c:9093");
        let roles = ("KAFKA_PROCESS_ROLES", "broker,controller");
        let said = ("KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR", "2");
        for (variables, factor) in [
            (vec![roles, one], Some("1")),
            (vec![roles, one, said], Some("2")),
            (vec![roles, three], None),
        ] {
            let container = container("/etc/kafka/docker/run", &[], &variables);
            check(&container, &[("offsets.topic.replication.factor", factor)]);
        }
    }

    #[test]
    fn images_differ_in_what_underscores_stand_for() {
        let variables = [("KAFKA_A__B", "1"), ("KAFKA_C___D", "2"), ("KAFKA_CFG_E_F", "3")];
        check(
            &container("/etc/kafka/docker/run", &[], &variables),
            &[("a_b", Some("1")), ("c-d", Some("2")), ("e.f", Some("3"))],
        );
        check(
            &container("/etc/confluent/docker/run", &[], &variables),
            &[("a-b", Some("1")), ("c_d", Some("2")), ("e.f", Some("3"))],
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
}

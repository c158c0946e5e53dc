//! The entry point of container images, by the conventions of those for Apache Kafka: started as
//! `/etc/kafka/docker/run` (or Confluent's `/etc/confluent/docker/run`), with the configuration in
//! the environment.

mod bitnami;
mod confluent;
mod data_dir;
pub(crate) mod health;
mod jaas;
mod keys;
mod scripts;
mod setup;
mod single_node;
#[cfg(test)]
mod tests;
pub(super) mod zookeeper;

use std::path::{Path, PathBuf};

use config::{Mapping, Origin, ServerConfig, Sources, StaticConfig};
use node::StartError;
use system_topics::{DECLARATIONS, Declaration};

use self::data_dir::Conventions;
use self::setup::Setup;
use crate::launch::greeting::Greeting;
use crate::launch::mounts::Mounts;
use crate::launch::secure;
use crate::launch::start::{self, Beginning, log_format_of, read, serve_with, variable};

/// The image's command.
const ENTRY: &str = "/etc/kafka/docker/run";

/// Where a file may be mounted in the image. The first one that exists is used.
const FILES: [&str; 2] =
    ["mnt/shared/config/server.properties", "bitnami/kafka/config/server.properties"];

/// The configuration of a container that has none, before [`single_node::complete`]. The empty value
/// keeps the roles from being derived from the voters.
const DEFAULT: &str = "process.roles=";

/// While this setting has a built-in value, the only broker of a cluster gives each client an
/// address that suits its connection.
const ADVERTISED: &str = "advertised.listeners";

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
    data_dir::link_to_volume(&root_of(called), &mut beginning)?;
    let replaces_zookeeper = zookeeper::is_replaced(&beginning.settings);
    if only_configures(called) {
        return confluent::write_properties(&root_of(called), &beginning.settings);
    }
    if is_configured {
        confluent::read_properties(&root_of(called), &mut beginning.settings)?;
    }
    // The listeners are final only now.
    open_services(&mut beginning.settings, DECLARATIONS);
    if called.ends_with(confluent::LAUNCH) {
        confluent::prefer_formatted_id(&mut beginning);
    }
    scripts::initialize(&root_of(called), &environment, &mut beginning.warnings);
    let node_id = beginning.settings.get("node.id").unwrap_or_default().to_owned();
    serve_with(beginning, Greeting::Line, |_| {
        if replaces_zookeeper {
            zookeeper::report_start(&node_id);
        }
        std::future::pending()
    })
}

/// Reads the configuration that the image's command would use. `None` outside the image, and in a
/// container that runs a plain `ottla start`.
pub(crate) fn begin_in_image() -> Option<Result<Beginning, StartError>> {
    let environment = start::environment().ok()?;
    let entry = Path::new(ENTRY);
    let is_image = variable(&environment, health::DIR_VARIABLE).is_some() && entry.exists();
    if !is_image || data_dir::has_data(&start::data_dir(&environment)) {
        return None;
    }
    Some(begin(entry, &environment).map(|mut beginning| {
        open_services(&mut beginning.settings, DECLARATIONS);
        if let Some((_, target)) = data_dir::missing_link(&root_of(entry), &beginning.settings) {
            beginning.settings.set("log.dirs", target.to_string_lossy(), Origin::BuiltIn);
        }
        beginning
    }))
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
    let mut warnings = Vec::new();
    let evaluated = scripts::evaluate(environment, &mut warnings)?;
    let environment = evaluated.as_slice();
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
        _ => Some((single_node::NAME, DEFAULT.as_bytes())),
    };
    let resolve = |it: &mut _| config_providers::resolve(&env::Files::os(), environment, it);
    let settings = StaticConfig::from_sources_with(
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
    let is_of_bitnami = environment.iter().any(|(name, _)| is_for_bitnami(name))
        || mounted.as_deref().is_some_and(|file| file.ends_with(FILES[1]));
    let mounts = Mounts::read(&root);
    let mut setup = Setup { root, mounts, environment, settings, declared: Vec::new(), warnings };
    apply_conventions(&mut setup, is_of_bitnami, says_all || mounted.is_some())?;
    let Setup { settings, declared, warnings, .. } = setup;
    let ids = ["CLUSTER_ID", "KAFKA_CLUSTER_ID", "KAFKA_KRAFT_CLUSTER_ID"];
    let level = get("KAFKA_LOG4J_ROOT_LOGLEVEL").map(str::to_ascii_lowercase);
    Ok(Beginning {
        // Log4j's name for silence but for the last words.
        log: level.map(|level| if level == "fatal" { "off".to_owned() } else { level }),
        log_format: log_format_of(environment)?,
        cluster_id: ids.into_iter().find_map(get).map(str::to_owned),
        join: None,
        security: secure::choose_in_container(&settings),
        settings,
        declared,
        warnings,
    })
}

/// Does what the start scripts of the other images do. `is_configured` means by roles or a file.
fn apply_conventions(
    setup: &mut Setup<'_>,
    is_of_bitnami: bool,
    is_configured: bool,
) -> Result<(), StartError> {
    for name in ["listeners", ADVERTISED] {
        if setup.get(name).is_none() {
            setup.settings.remove(name);
        }
    }
    // These are read as variables.
    for name in ["cluster.id", "kraft.cluster.id"] {
        let origin = setup.settings.origin(name);
        if matches!(origin, Some(Origin::Environment(it)) if !it.contains("_CFG_")) {
            setup.settings.remove(name);
        }
    }
    let had_zookeeper = zookeeper::replace(setup, is_of_bitnami)?;
    if !had_zookeeper && !is_configured {
        single_node::complete(setup, &Origin::File(single_node::NAME.to_owned(), 1));
    }
    if setup.get("log.dirs").is_none() && setup.get("log.dir").is_none() {
        let conventions = Conventions { is_of_bitnami, had_zookeeper, is_configured };
        let dir = data_dir::choose(setup, &conventions)?;
        setup.settings.set("log.dirs", dir.to_string_lossy(), Origin::BuiltIn);
    }
    data_dir::check_not_hidden(setup)?;
    complete(&mut setup.settings)?;
    if is_of_bitnami {
        bitnami::rename_listener_settings(setup);
    }
    keys::apply(setup);
    if let Some(file) = jaas::named_file(setup) {
        jaas::apply(setup, &file);
    }
    bitnami::add_users(setup);
    scripts::declare_topics(setup);
    Ok(())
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

/// Adds the settings that the scripts of the images add.
fn complete(settings: &mut StaticConfig) -> Result<(), StartError> {
    let built_in = |settings: &mut StaticConfig, name: &str, value: &str| {
        if settings.get(name).is_none() {
            settings.set(name, value, Origin::BuiltIn);
        }
    };
    if is_alone(settings)
        && let Some(advertised) = advertised_for(settings)
    {
        built_in(settings, ADVERTISED, &advertised);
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

/// Binds services to all interfaces, so that other containers and published ports reach them. With a
/// login at any listener, only those in `services.enabled` are opened, and the others stay on loopback.
fn open_services(settings: &mut StaticConfig, services: &[&Declaration]) {
    let is_anonymous = |config: ServerConfig| {
        config.listeners.bound.iter().all(|it| secure::guard::is_anonymous(&config, &it.listener))
    };
    // The start reports an invalid configuration.
    if settings.get(config::services::ENABLED).is_some()
        || ServerConfig::new(settings.clone()).is_ok_and(is_anonymous)
    {
        config::services::listen_on(settings, services, "");
    }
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

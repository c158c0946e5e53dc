//! Logger names. They are module paths, and they are public: `--log`, `RUST_LOG`, the BROKER_LOGGER
//! resource and Connect's `/admin/loggers` take them. So a module that moves keeps its old name here.

/// The crates that write log lines. Their modules become known when they first log.
pub(super) const CRATES: &[&str] = &[
    "amqp_server",
    "backup",
    "balancer",
    "broker",
    "broker_reports",
    "cli",
    "client",
    "cluster_identity",
    "cluster_settings",
    "config_providers",
    "connect",
    "connect_client",
    "connector_cassandra",
    "connector_cdc",
    "connector_clickhouse",
    "connector_datagen",
    "connector_elasticsearch",
    "connector_exec",
    "connector_http",
    "connector_io",
    "connector_jdbc",
    "connector_mirror",
    "connector_mongodb",
    "connector_rabbitmq",
    "connector_redis",
    "connector_s3",
    "connector_spooldir",
    "connector_sql",
    "connector_starrocks",
    "connector_syslog",
    "connectors",
    "console",
    "controller",
    "coordination",
    "dev_server",
    "diagnostics",
    "encryption",
    "env",
    "feed",
    "health",
    "iceberg_catalog",
    "job_status",
    "jobs",
    "kafka_tools",
    "kerberos",
    "lakehouse",
    "ldap",
    "log",
    "mirror",
    "net",
    "node",
    "object_storage",
    "ottla",
    "ottla_client",
    "ottla_streams",
    "peers",
    "pipe",
    "push",
    "queue_admin",
    "quorum_node",
    "reassignment",
    "registry",
    "replication",
    "requests",
    "rest",
    "schema_client",
    "schema_impact",
    "service",
    "sql_client",
    "sql_server",
    "sql_shell",
    "table_admin",
    "tenant_admin",
    "tier_admin",
    "tls",
    "topic_admin",
    "undo",
    "user_admin",
    "web",
];

/// Old and current names. A row also covers the modules below it; the longest match counts.
const RENAMED: &[(&str, &str)] = &[
    ("cdc", "connector_cdc"),
    ("cli::commands::cluster", "cli::cluster"),
    ("cli::console_consumer", "kafka_tools::console_consumer"),
    ("cli::console_producer", "kafka_tools::console_producer"),
    ("cli::console_share_consumer", "kafka_tools::console_share_consumer"),
    ("cli::replica_verification", "kafka_tools::replica_verification"),
    ("cli::share_consumer_perf", "kafka_tools::share_consumer_perf"),
    ("cli::verifiable_consumer", "kafka_tools::verifiable_consumer"),
    ("cli::verifiable_share_consumer", "kafka_tools::verifiable_share_consumer"),
    ("console::keeper", "console::sampler"),
    ("folders", "connector_spooldir"),
    ("jdbc", "connector_jdbc"),
    ("mongodb", "connector_mongodb"),
    ("moves", "reassignment"),
    ("node::auto_join", "node::growth"),
    ("ottla::cluster_metadata", "node::cluster_metadata"),
    ("ottla::connect_beside", "ottla::services::connect_beside"),
    ("ottla::follower", "node::metadata_listener"),
    ("ottla::foundation", "node::resources"),
    ("ottla::growth", "node::growth"),
    ("ottla::http_users", "service::users"),
    ("ottla::join", "node::join"),
    ("ottla::logging", "ottla::launch::logging"),
    ("ottla::products", "service::hosting"),
    ("ottla::rest_proxy", "ottla::services::rest_proxy"),
    ("ottla::running_broker", "node::running_broker"),
    ("ottla::schema_registry", "ottla::services::schema_registry"),
    ("ottla::secure", "ottla::launch::secure"),
    ("ottla::services::http_users", "service::users"),
    ("ottla::services::products", "service::hosting"),
    ("ottla::services::tenant_instances", "service::tenant_instances"),
    ("ottla::settings", "node::settings"),
    ("ottla::start", "ottla::launch::start"),
    ("ottla::systemd", "ottla::launch::systemd"),
    ("ottla::watch", "node::monitoring"),
    ("programs", "connector_exec"),
    ("rabbitmq", "connector_rabbitmq"),
    ("remote", "connector_io"),
    ("replication::mending", "replication::repair"),
    ("sink_cassandra", "connector_cassandra"),
    ("sink_clickhouse", "connector_clickhouse"),
    ("sink_http", "connector_http"),
    ("sink_http::post::task", "connector_http::task"),
    ("sink_http::search", "connector_elasticsearch"),
    ("sink_http::starrocks", "connector_starrocks"),
    ("sink_redis", "connector_redis"),
    ("sink_s3", "connector_s3"),
    ("sinks", "connectors"),
    ("syslog", "connector_syslog"),
];

/// Loggers that were split: the name on the left also covers the logger on the right.
const SPLIT: &[(&str, &str)] = &[
    ("cli", "kafka_tools"),
    ("cli::commands", "cli::cluster"),
    ("ottla", "node"),
    ("ottla", "service"),
    ("ottla::services", "service"),
    ("rest", "schema_client"),
    ("sink_http", "connector_elasticsearch"),
    ("sink_http", "connector_starrocks"),
];

/// Returns the current loggers that `name` stands for. The first one gives it its level.
pub(crate) fn resolve(name: &str) -> Vec<String> {
    let current = replace_prefix(name, RENAMED.iter().copied()).unwrap_or_else(|| name.to_owned());
    let split = SPLIT.iter().filter(|(whole, _)| *whole == name);
    [current].into_iter().chain(split.map(|(_, part)| (*part).to_owned())).collect()
}

/// Returns the names that a current logger had before it moved.
pub(crate) fn old_names(name: &str) -> Vec<String> {
    let old = |row: &(&str, &str)| replace_prefix(name, [(row.1, row.0)].into_iter());
    let longest = RENAMED.iter().filter(|row| old(row).is_some()).map(|row| row.1.len()).max();
    RENAMED.iter().filter(|row| Some(row.1.len()) == longest).filter_map(old).collect()
}

/// Does the same as [`resolve`] for the target of a filter directive, which may be any prefix of a
/// crate's name: `sink` selects every `sink_*`.
pub(super) fn resolve_prefix(target: &str) -> Vec<String> {
    let mut loggers = resolve(target);
    if !target.is_empty() && !CRATES.contains(&target) {
        let crates = RENAMED.iter().map(|(old, _)| *old).filter(|old| !old.contains("::"));
        loggers.extend(
            crates.filter(|old| *old != target && old.starts_with(target)).flat_map(resolve),
        );
    }
    loggers
}

/// Replaces the longest module path of `rows` that `name` begins with.
fn replace_prefix<'a>(
    name: &str,
    rows: impl Iterator<Item = (&'a str, &'a str)>,
) -> Option<String> {
    let matches = rows.filter_map(|(from, to)| {
        let rest = name.strip_prefix(from)?;
        (rest.is_empty() || rest.starts_with("::")).then_some((to, rest))
    });
    matches.min_by_key(|(_, rest)| rest.len()).map(|(to, rest)| format!("{to}{rest}"))
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;

    #[test]
    fn old_names_resolve_to_current_loggers() {
        for (name, loggers) in [
            ("ottla", "ottla node service"),
            ("ottla::follower", "node::metadata_listener"),
            ("ottla::start", "ottla::launch::start"),
            ("ottla::watch::bind", "node::monitoring::bind"),
            ("cli", "cli kafka_tools"),
            ("cdc::postgres", "connector_cdc::postgres"),
            ("sink_http", "connector_http connector_elasticsearch connector_starrocks"),
            ("sink_http::search::task", "connector_elasticsearch::task"),
            // Current and unknown names stay.
            ("ottla::launch::start", "ottla::launch::start"),
            ("cdcx", "cdcx"),
        ] {
            assert_eq!(resolve(name).join(" "), loggers, "{name}");
        }
        for (old, current) in RENAMED {
            assert!(old_names(current).iter().any(|name| name == old), "{old}");
        }
    }

    /// The crates whose library is not named after their package.
    const LIBRARIES: [(&str, &str); 3] =
        [("client-core", "client"), ("client", "ottla_client"), ("streams", "ottla_streams")];

    /// Returns the path of a package from the root of the workspace.
    fn directory_of(package: &str) -> &'static str {
        let (name, mut lines) =
            (format!("ottla-{package}"), include_str!("../../../../../Cargo.toml").lines());
        let row = lines.find(|line| line.split([' ', '"']).any(|word| word == name));
        row.and_then(|row| row.split('"').find(|it| it.starts_with("crates/")))
            .unwrap_or("crates/ottla")
    }

    #[test]
    fn every_current_name_is_a_module() {
        let aliased = RENAMED.iter().chain(SPLIT).map(|(_, current)| current);
        for name in CRATES.iter().chain(aliased) {
            let (package, module) = name.split_once("::").unwrap_or((name, "lib"));
            let other = LIBRARIES.iter().find(|(_, library)| *library == package);
            let package = other.map_or(package, |(package, _)| package).replace('_', "-");
            let source = Path::new("../..").join(directory_of(&package)).join("src");
            let path = source.join(module.replace("::", "/"));
            assert!(path.is_dir() || path.with_extension("rs").is_file(), "{name} has moved");
        }
    }

    #[test]
    fn every_crate_above_the_state_machines_is_listed() {
        let layers = include_str!("../../../../../layers.txt");
        let from_engines = layers.split("layer engines").nth(1).unwrap();
        let shipped = from_engines.split("layer development").next().unwrap();
        let crates = shipped.lines().skip(1).filter(|line| line.starts_with("    "));
        // The operator is a binary of its own, and `workspace-features` has no code.
        let crates =
            crates.filter(|line| !matches!(line.trim(), "operator" | "workspace-features"));
        for package in crates.map(|line| line.split_whitespace().next().unwrap()) {
            let other = LIBRARIES.iter().find(|(known, _)| *known == package);
            let name = other.map_or(package, |(_, library)| library).replace('-', "_");
            assert!(CRATES.contains(&name.as_str()), "{name} is not among the loggers");
        }
    }
}

//! Selects the environment variables that the JVM gets.

use config_providers::{Placeholder, Providers};
use env::Files;

use super::Values;

/// Prefixes of the variables that hold this process's settings, and so its passwords.
const OWN: [&str; 5] = ["KAFKA_", "OTTLA_", "CONNECT_", "KSQL_", "SCHEMA_REGISTRY_"];
const PROVIDERS: &str = "config.providers";

/// A variable that a config provider of `worker` may read is never withheld, because Apache Kafka
/// would silently leave its placeholder in a connector's config.
pub(super) fn is_inherited(files: &Files, worker: &Values, variable: &str) -> bool {
    let mut providers = worker.get(PROVIDERS).into_iter().flat_map(|it| it.split(','));
    !OWN.iter().any(|it| variable.starts_with(it))
        || providers.any(|it| may_read(files, worker, it.trim(), variable))
}

fn may_read(files: &Files, worker: &Values, provider: &str, key: &str) -> bool {
    let class = worker.get(&format!("{PROVIDERS}.{provider}.class"));
    // The other providers may be in jars.
    let settings = |name: &str| match name {
        PROVIDERS => Some(provider.to_owned()),
        _ => worker.get(name).cloned(),
    };
    let placeholder = Placeholder { provider, path: "", key };
    class.is_some_and(|it| it.trim().ends_with("EnvVarConfigProvider"))
        && Providers::new(files, &settings)
            .is_ok_and(|it| matches!(it.read(placeholder, &|_| Some(String::new())), Some(Ok(_))))
}

/// Kafka's start scripts read these. In a node they were meant for a broker, and they may name
/// agents and files of another image.
pub(super) fn warn_of_ignored_options() {
    for name in ["KAFKA_HEAP_OPTS", "KAFKA_OPTS"] {
        if std::env::var_os(name).is_some_and(|it| !it.is_empty()) {
            tracing::warn!("the Java worker ignores {name}; use the worker setting java.options");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn own_variables_are_withheld_unless_a_provider_may_read_them() {
        let env = env::Env::sim(1);
        let inherited = |worker: &Values| {
            ["PATH", "CONNECT_DB_PASSWORD", "KAFKA_SSL_KEY_PASSWORD"]
                .map(|it| is_inherited(env.files(), worker, it))
        };
        let mut worker = Values::new();
        for (name, value, expected) in [
            (PROVIDERS, "vault, env", [true, false, false]),
            ("config.providers.vault.class", "a.Vault", [true, false, false]),
            ("config.providers.env.class", "EnvVarConfigProvider", [true, true, true]),
            ("config.providers.env.param.allowlist.pattern", "CONNECT_DB_.*", [true, true, false]),
        ] {
            worker.insert(name.to_owned(), value.to_owned());
            assert_eq!(inherited(&worker), expected, "{name}");
        }
    }
}

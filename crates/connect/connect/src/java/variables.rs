//! Selects the environment variables that the JVM gets.

use config_providers::{Placeholder, Providers};
use env::Files;

use super::Values;

/// Prefixes of the variables that hold this process's settings, and so its passwords.
const OWN: [&str; 5] = ["KAFKA_", "OTTLA_", "CONNECT_", "KSQL_", "SCHEMA_REGISTRY_"];
/// How the worker's settings that can hold a secret start, after `CONNECT_`.
const WORKER_SECRETS: [&str; 15] = [
    "ADMIN_",
    "ATTACHED_",
    "CONFIG_PROVIDERS",
    "CONFLUENT_",
    "CONSUMER_",
    "HEADER_CONVERTER",
    "JAVA_",
    "KEY_CONVERTER",
    "LISTENERS",
    "PRODUCER_",
    "REST_",
    "SASL_",
    "SERVICES",
    "SSL_",
    "VALUE_CONVERTER",
];
const PROVIDERS: &str = "config.providers";

/// A variable such as `CONNECT_DB_PASSWORD` is inherited if a config provider of `worker` may read
/// it, because Apache Kafka would otherwise leave its placeholder in a connector's config. No
/// allowlist exposes this process's secret settings.
pub(super) fn is_inherited(files: &Files, worker: &Values, variable: &str) -> bool {
    let mut providers = worker.get(PROVIDERS).into_iter().flat_map(|it| it.split(','));
    !OWN.iter().any(|it| variable.starts_with(it))
        || (is_for_connectors(variable)
            && providers.any(|it| may_read(files, worker, it.trim(), variable)))
}

fn is_for_connectors(variable: &str) -> bool {
    let Some(name) = variable.strip_prefix("CONNECT_") else { return false };
    let name = name.to_ascii_uppercase().replace('.', "_");
    !WORKER_SECRETS.iter().any(|it| name.starts_with(it))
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
    fn a_provider_reads_the_secrets_of_connectors_but_not_of_the_node() {
        let env = env::Env::sim(1);
        let inherited = |worker: &Values| {
            ["PATH", "CONNECT_DB_PASSWORD", "CONNECT_API_KEY"]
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
            for secret in [
                "KAFKA_SSL_KEY_PASSWORD",
                "OTTLA_BACKUP_PASSPHRASE",
                "CONNECT_SASL_JAAS_CONFIG",
                "CONNECT_ATTACHED_WORKERS",
                "CONNECT_ssl.key.password",
            ] {
                assert!(!is_inherited(env.files(), &worker, secret), "{name}: {secret}");
            }
        }
    }
}

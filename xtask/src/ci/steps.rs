//! The steps of CI, in the order in which they run.

use std::fmt;

use super::requirements::Requirement::{
    self, Chromium, Commands, File, NetworkNamespaces, Postgres, Root,
};

/// Each tier includes the steps of those before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Tier {
    /// `check`
    Check,
    /// `ci --quick`
    Quick,
    /// `ci`
    Default,
    /// `ci --full`
    Full,
}

/// A command, by its arguments separated by spaces.
#[derive(Debug)]
pub(super) enum Action {
    Cargo(&'static str),
    Xtask(&'static str),
    /// An interop suite against [`PREVIOUS_KAFKA`].
    XtaskWithPreviousKafka(&'static str),
}

/// The release of Apache Kafka before the one that the interop suites use by default.
pub(super) const PREVIOUS_KAFKA: &str = "4.3.1";

impl fmt::Display for Action {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Cargo(arguments) => write!(f, "cargo {arguments}"),
            Self::Xtask(arguments) => write!(f, "cargo xtask {arguments}"),
            Self::XtaskWithPreviousKafka(arguments) => {
                write!(f, "KAFKA_VERSION={PREVIOUS_KAFKA} cargo xtask {arguments}")
            }
        }
    }
}

#[derive(Debug)]
pub(super) struct Step {
    pub(super) name: &'static str,
    pub(super) tier: Tier,
    pub(super) action: Action,
    requirements: &'static [Requirement],
}

impl Step {
    /// Returns why this host cannot run the step, if it cannot.
    pub(super) fn obstacle(&self) -> Option<String> {
        let missing: Vec<_> = self.requirements.iter().filter_map(Requirement::missing).collect();
        (!missing.is_empty()).then(|| format!("needs {}", missing.join(", ")))
    }

    const fn needs(self, requirements: &'static [Requirement]) -> Self {
        Self { requirements, ..self }
    }
}

const fn cargo(tier: Tier, name: &'static str, arguments: &'static str) -> Step {
    Step { name, tier, action: Action::Cargo(arguments), requirements: &[] }
}

const fn xtask(tier: Tier, name: &'static str, arguments: &'static str) -> Step {
    Step { name, tier, action: Action::Xtask(arguments), requirements: &[] }
}

/// An interop suite of `ci --full`.
const fn suite(name: &'static str, arguments: &'static str, needs: &'static [Requirement]) -> Step {
    xtask(Tier::Full, name, arguments).needs(needs)
}

const fn with_previous_kafka(step: Step) -> Step {
    match step.action {
        Action::Xtask(arguments) => {
            Step { action: Action::XtaskWithPreviousKafka(arguments), ..step }
        }
        _ => step,
    }
}

const PYTHON: Requirement = Commands("python3");
const NODE: Requirement = Commands("node npm");
/// Apache Kafka comes from Maven Central.
const KAFKA: Requirement = Commands("python3 java javac mvn");
const KCAT: Requirement = Commands("kcat");
const GO: Requirement = Commands("go");
const MARIADB: Requirement = Commands("mariadbd mariadb mariadb-install-db");
/// MinIO, MongoDB, MySQL, RabbitMQ and Redis come from conda-forge.
const CONDA: Requirement = Commands("micromamba");
const OPENSSL: Requirement = Commands("openssl");
const ZOOKEEPER: Requirement = File { path: "/usr/share/java/zookeeper.jar", package: "zookeeper" };
const CLICKHOUSE: Requirement =
    File { path: "/usr/sbin/clickhouse-server", package: "clickhouse-server" };
const KERBEROS: &[Requirement] = &[
    KAFKA,
    Commands("krb5kdc kdb5_util kadmin.local kinit"),
    File { path: "/usr/include/gssapi/gssapi.h", package: "libkrb5-dev" },
];
const KUBERNETES: &[Requirement] =
    &[PYTHON, CONDA, OPENSSL, Commands("busybox ip nft nsenter setpriv"), NetworkNamespaces, Root];
const SINKS: &[Requirement] =
    &[KAFKA, Postgres, MARIADB, CONDA, CLICKHOUSE, ZOOKEEPER, KCAT, OPENSSL, Commands("zstd")];

pub(super) const STEPS: &[Step] = &[
    cargo(Tier::Check, "format", "fmt --all --check"),
    cargo(Tier::Check, "format-fuzz", "fmt --manifest-path fuzz/Cargo.toml --check"),
    xtask(Tier::Check, "layers", "check-layers"),
    xtask(Tier::Check, "tidy", "tidy"),
    xtask(Tier::Check, "features", "check-features"),
    xtask(Tier::Check, "codegen", "codegen --check"),
    xtask(Tier::Check, "reference-tables", "docs --check --no-build"),
    xtask(Tier::Quick, "licenses", "check-licenses"),
    xtask(Tier::Default, "scripts", "lint-scripts").needs(&[PYTHON, NODE]),
    // The feature adds the operator's binary, which is outside the default build.
    cargo(
        Tier::Quick,
        "clippy",
        "clippy --quiet --workspace --all-targets --features ottla-operator/kubernetes -- -D warnings",
    ),
    cargo(
        Tier::Default,
        "clippy-fuzz",
        "clippy --quiet --manifest-path fuzz/Cargo.toml -- -D warnings",
    ),
    cargo(Tier::Quick, "tests", "test --workspace --no-fail-fast"),
    // From here on, steps use the binary that the tests built.
    xtask(Tier::Quick, "reference", "docs --check"),
    xtask(Tier::Default, "postgres", "interop --round-trip postgres").needs(&[PYTHON, Postgres]),
    xtask(Tier::Default, "mariadb", "interop --round-trip mariadb").needs(&[PYTHON, MARIADB]),
    xtask(Tier::Default, "generated", "interop --differential --ci")
        .needs(&[PYTHON, Postgres, MARIADB]),
    xtask(Tier::Default, "s3", "interop --round-trip s3").needs(&[PYTHON, CONDA]),
    xtask(Tier::Default, "secure-cluster", "interop --round-trip secure-cluster").needs(&[PYTHON]),
    xtask(Tier::Default, "clients", "interop --quick").needs(&[KAFKA, NODE, KCAT]),
    xtask(Tier::Default, "web", "web --check").needs(&[NODE]),
    xtask(Tier::Default, "console", "interop --console ottla").needs(&[PYTHON, NODE, Chromium]),
    xtask(Tier::Full, "fuzz", "fuzz --quick --seconds 20 --seed 1"),
    xtask(Tier::Full, "sim", "sim"),
    xtask(Tier::Full, "sim-cluster", "sim --cluster"),
    xtask(Tier::Full, "sim-disks", "sim --disks"),
    xtask(Tier::Full, "sim-queues", "sim --queues"),
    xtask(Tier::Full, "sim-tiered", "sim --tiered"),
    xtask(Tier::Full, "sim-encrypted", "sim --encrypted --seeds 300"),
    xtask(Tier::Full, "sim-mirror", "sim --mirror --seeds 200"),
    xtask(Tier::Full, "sim-canaries", "sim --canaries"),
    suite("clients-live", "interop", &[KAFKA, NODE, KCAT]),
    with_previous_kafka(suite("clients-4.3", "interop", &[KAFKA, NODE, KCAT])),
    suite("guide", "interop --guide", &[KAFKA, NODE, GO]),
    suite("tools", "interop --tools", &[KAFKA]),
    with_previous_kafka(suite("tools-4.3", "interop --tools --only storage_files", &[KAFKA])),
    suite("answers", "interop --answers", &[KAFKA]),
    suite("compaction", "interop --compaction", &[KAFKA]),
    suite("old-formats", "interop --old-formats", &[KAFKA]),
    suite("directories", "interop --directories", &[KAFKA]),
    with_previous_kafka(suite("directories-4.3", "interop --directories", &[KAFKA])),
    suite("crash", "interop --crash", &[KAFKA]),
    suite("copier", "interop --copier", &[KAFKA]),
    suite("streams", "interop --streams", &[KAFKA]),
    suite("rust-client", "interop --rust-client", &[KAFKA, OPENSSL]),
    suite("rust-streams", "interop --rust-streams", &[KAFKA]),
    suite("streams-runtime", "interop --streams-runtime", &[KAFKA, NetworkNamespaces]),
    suite(
        "streams-runtime-apache",
        "interop --streams-runtime --apache faults takeover reset outputs",
        &[KAFKA],
    ),
    suite("streams-smoke", "interop --streams-smoke", &[KAFKA]),
    suite("cluster", "interop --cluster", &[KAFKA, Commands("ip"), NetworkNamespaces]),
    with_previous_kafka(suite(
        "cluster-4.3",
        "interop --cluster",
        &[KAFKA, Commands("ip"), NetworkNamespaces],
    )),
    suite("platform", "interop --platform", &[PYTHON, Commands("ip"), NetworkNamespaces]),
    suite("runbooks", "interop --runbooks", &[PYTHON, Commands("ip ss"), NetworkNamespaces]),
    suite(
        "secure-running",
        "interop --secure-running",
        &[PYTHON, Commands("ip ss"), OPENSSL, NetworkNamespaces],
    ),
    suite("security", "interop --security", &[KAFKA, NODE, GO, OPENSSL]),
    suite(
        "secure-runbook",
        "interop --security runbook",
        &[PYTHON, Commands("ip"), NetworkNamespaces],
    ),
    suite("kerberos", "interop --security kerberos", KERBEROS),
    suite(
        "identity",
        "interop --identity",
        &[PYTHON, NODE, OPENSSL, Chromium, Commands("apt-get dpkg-deb")],
    ),
    suite("amqp", "interop --amqp", &[KAFKA, NODE, GO, CONDA, OPENSSL]),
    suite(
        "amqp-cluster",
        "interop --amqp --nodes 3 go pika amqplib spring celery generated definitions",
        &[KAFKA, NODE, GO, CONDA],
    ),
    suite("schemas", "interop --schemas", &[KAFKA, NODE]),
    suite("connect", "interop --connect", &[KAFKA, Postgres, Root]),
    suite("cdc", "interop --cdc", &[KAFKA, Postgres, MARIADB, CONDA, Root]),
    suite("tenants", "interop --tenants", &[KAFKA, NODE, KCAT]),
    suite("tenant-services", "interop --tenant-services", &[PYTHON, Postgres, Root]),
    suite("cdc-postgres", "interop --cdc-postgres --debezium", &[KAFKA, Postgres, OPENSSL, Root]),
    suite("cdc-signals", "interop --cdc --signals", &[KAFKA, Postgres, MARIADB, CONDA, Root]),
    suite("binlog-mariadb", "interop --binlog mariadb", &[PYTHON, MARIADB, Commands("kcat"), Root]),
    suite("binlog-mysql", "interop --binlog mysql", &[PYTHON, CONDA, Commands("kcat"), Root]),
    suite(
        "differential",
        "interop --differential",
        &[KAFKA, Postgres, MARIADB, CONDA, CLICKHOUSE, Root],
    ),
    suite("samples", "interop --samples", &[PYTHON, Postgres, MARIADB, CONDA, Root]),
    suite("sinks", "interop --sinks", SINKS),
    suite("stores", "interop --stores", &[KAFKA, NODE, CONDA, OPENSSL]),
    suite("backup", "interop --backup", &[KAFKA, NODE, CONDA]),
    suite("mirror", "interop --mirror", &[KAFKA]),
    suite("push", "interop --push", &[PYTHON, OPENSSL]),
    suite("encryption", "interop --encryption", &[KAFKA, CONDA]),
    suite("tiered", "interop --tiered", &[KAFKA, NODE, CONDA]),
    suite("queues", "interop --queues", &[KAFKA]),
    suite("dead-letters", "interop --dead-letters", &[KAFKA]),
    suite("pipeline", "interop --pipeline", &[KAFKA, Postgres, CONDA]),
    suite("sql", "interop --sql", &[KAFKA, Postgres, OPENSSL]),
    suite("kubernetes", "interop --kubernetes", KUBERNETES),
    suite("syslog", "interop --syslog", &[PYTHON, Commands("logger"), OPENSSL, Root]),
    suite("prometheus", "interop --prometheus", &[PYTHON, Commands("prometheus")]),
    suite("console-apache", "interop --console apache", &[KAFKA, NODE, Chromium]),
    suite("librdkafka", "interop --suite librdkafka", &[KAFKA, NODE, Commands("make gcc g++")]),
    suite("kafka-python", "interop --suite kafka-python", &[KAFKA]),
];

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::interop::SCRIPTS;

    #[test]
    fn names_are_unique() {
        let names: BTreeSet<&str> = STEPS.iter().map(|step| step.name).collect();
        assert_eq!(names.len(), STEPS.len());
    }

    #[test]
    fn every_interop_script_has_a_step() {
        for (flag, _) in SCRIPTS {
            let runs_it = |step: &Step| step.action.to_string().split(' ').any(|it| it == *flag);
            assert!(STEPS.iter().any(runs_it), "no step runs interop {flag}");
        }
    }
}

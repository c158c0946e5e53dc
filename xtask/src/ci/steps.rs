//! The steps of CI, in the order in which they run.

use std::fmt;
use std::time::Duration;

use super::requirements::Requirement::{
    self, Chromium, Commands, File, NetworkNamespaces, Postgres, Root,
};

/// Each tier includes the steps of those before it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Tier {
    /// `check`
    Check,
    /// `ci --quick`
    Quick,
    /// `ci`
    #[default]
    Default,
    /// `ci --full`
    Full,
}

/// A command, by its arguments separated by spaces.
#[derive(Debug)]
pub(super) enum Action {
    Cargo(&'static str),
    Xtask(&'static str),
    /// A path below `interop/`, and further arguments of pytest. The tests know what they need.
    Pytest(&'static str),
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
            Self::Pytest(arguments) => write!(f, "cargo xtask interop {arguments}"),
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
    /// About how long it takes on two cores, once the development build exists.
    pub(super) minutes: u64,
    /// The crates that it tests, separated by spaces. Their dependencies count too.
    pub(super) crates: &'static str,
    requirements: &'static [Requirement],
}

impl Step {
    /// Returns why this host cannot run the step, if it cannot.
    pub(super) fn obstacle(&self) -> Option<String> {
        let missing: Vec<_> = self.requirements.iter().filter_map(Requirement::missing).collect();
        (!missing.is_empty()).then(|| format!("needs {}", missing.join(", ")))
    }

    /// Returns the time after which it counts as hung. That includes a first build on a busy host.
    pub(super) fn limit(&self) -> Duration {
        Duration::from_secs(60 * (30 + 3 * self.minutes))
    }

    pub(super) fn is_interop(&self) -> bool {
        self.action.to_string().contains("xtask interop")
    }

    /// Returns the directory of its tests below `interop/`, if it has one.
    pub(super) fn directory(&self) -> Option<&'static str> {
        match self.action {
            Action::Pytest(arguments) => arguments.split(['/', ' ']).next(),
            _ => None,
        }
    }

    const fn takes(self, minutes: u64) -> Self {
        Self { minutes, ..self }
    }

    const fn tests(self, crates: &'static str) -> Self {
        Self { crates, ..self }
    }

    const fn needs(self, requirements: &'static [Requirement]) -> Self {
        Self { requirements, ..self }
    }
}

const fn cargo(tier: Tier, name: &'static str, arguments: &'static str) -> Step {
    Step { name, tier, action: Action::Cargo(arguments), minutes: 1, crates: "", requirements: &[] }
}

const fn xtask(tier: Tier, name: &'static str, arguments: &'static str) -> Step {
    Step { name, tier, action: Action::Xtask(arguments), minutes: 1, crates: "", requirements: &[] }
}

const fn pytest(tier: Tier, name: &'static str, arguments: &'static str) -> Step {
    Step { action: Action::Pytest(arguments), ..xtask(tier, name, "").needs(&[PYTHON]) }
}

/// An interop suite of `ci --full` that is a script of its own.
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
    xtask(Tier::Default, "scripts", "lint-scripts").needs(&[PYTHON, NODE]).takes(2),
    xtask(Tier::Default, "workflows", "lint-workflows").needs(&[CONDA]),
    // The feature adds the operator's binary, which is outside the default build.
    cargo(
        Tier::Quick,
        "clippy",
        "clippy --quiet --workspace --all-targets --features ottla-operator/kubernetes -- -D warnings",
    ).takes(8),
    cargo(
        Tier::Default,
        "clippy-fuzz",
        "clippy --quiet --manifest-path fuzz/Cargo.toml -- -D warnings",
    ).takes(3),
    cargo(Tier::Quick, "tests", "test --workspace --no-fail-fast").takes(22),
    // From here on, steps use the binary that the tests built.
    xtask(Tier::Quick, "reference", "docs --check"),
    xtask(Tier::Default, "postgres", "interop --round-trip postgres").needs(&[PYTHON, Postgres]),
    xtask(Tier::Default, "mariadb", "interop --round-trip mariadb").needs(&[PYTHON, MARIADB]),
    xtask(Tier::Default, "generated", "interop --differential --ci")
        .needs(&[PYTHON, Postgres, MARIADB]).takes(2),
    xtask(Tier::Default, "s3", "interop --round-trip s3").needs(&[PYTHON, CONDA]),
    xtask(Tier::Default, "secure-cluster", "interop --round-trip secure-cluster").needs(&[PYTHON]),
    xtask(Tier::Default, "clients", "interop --quick").needs(&[KAFKA, NODE, KCAT]).takes(5),
    pytest(Tier::Default, "shop", "platform/test_sequence.py -k killed").takes(3),
    xtask(Tier::Default, "web", "web --check").needs(&[NODE]),
    xtask(Tier::Default, "console", "interop --console ottla").needs(&[PYTHON, NODE, Chromium]).takes(3),
    xtask(Tier::Full, "fuzz", "fuzz --quick --seconds 20 --seed 1").takes(30).tests("wire records schema sql-syntax amqp-codec"),
    xtask(Tier::Full, "sim", "sim").takes(20).tests("sim"),
    xtask(Tier::Full, "sim-cluster", "sim --cluster").takes(25).tests("sim"),
    xtask(Tier::Full, "sim-disks", "sim --disks").takes(25).tests("sim"),
    xtask(Tier::Full, "sim-queues", "sim --queues").takes(25).tests("sim"),
    xtask(Tier::Full, "sim-tiered", "sim --tiered").takes(25).tests("sim"),
    xtask(Tier::Full, "sim-encrypted", "sim --encrypted --seeds 300").takes(20).tests("sim"),
    xtask(Tier::Full, "sim-mirror", "sim --mirror --seeds 200").takes(20).tests("mirror"),
    xtask(Tier::Full, "sim-canaries", "sim --canaries").takes(45).tests("sim"),
    suite("clients-live", "interop", &[KAFKA, NODE, KCAT]).takes(12).tests("node"),
    with_previous_kafka(suite("clients-4.3", "interop", &[KAFKA, NODE, KCAT])).takes(12).tests("node"),
    suite("guide", "interop --guide", &[KAFKA, NODE, GO]).takes(3).tests("node"),
    suite("tools", "interop --tools", &[KAFKA]).takes(11).tests("kafka-tools"),
    with_previous_kafka(suite("tools-4.3", "interop --tools --only storage_files", &[KAFKA])).tests("kafka-tools"),
    suite("answers", "interop --answers", &[KAFKA]).takes(7).tests("node"),
    suite("compaction", "interop --compaction", &[KAFKA]).takes(5).tests("log"),
    suite("old-formats", "interop --old-formats", &[KAFKA]).takes(3).tests("log"),
    suite("directories", "interop --directories", &[KAFKA]).takes(5).tests("node"),
    with_previous_kafka(suite("directories-4.3", "interop --directories", &[KAFKA])).takes(5).tests("node"),
    suite("crash", "interop --crash", &[KAFKA]).takes(5).tests("node"),
    suite("copier", "interop --copier", &[KAFKA]).takes(5).tests("node"),
    suite("streams", "interop --streams", &[KAFKA]).takes(8).tests("streams-core"),
    suite("rust-client", "interop --rust-client", &[KAFKA, OPENSSL]).takes(6).tests("client"),
    suite("rust-streams", "interop --rust-streams", &[KAFKA]).takes(10).tests("streams"),
    suite("streams-runtime", "interop --streams-runtime", &[KAFKA, NetworkNamespaces]).takes(20).tests("streams"),
    suite(
        "streams-runtime-apache",
        "interop --streams-runtime --apache faults takeover reset outputs",
        &[KAFKA],
    ).takes(12).tests("streams"),
    suite("streams-smoke", "interop --streams-smoke", &[KAFKA]).takes(8).tests("node"),
    suite("cluster", "interop --cluster", &[KAFKA, Commands("ip"), NetworkNamespaces]).takes(20).tests("node"),
    with_previous_kafka(suite(
        "cluster-4.3",
        "interop --cluster",
        &[KAFKA, Commands("ip"), NetworkNamespaces],
    )).takes(20).tests("node"),
    pytest(Tier::Full, "platform", "platform/test_events.py").takes(25).tests("ottla"),
    pytest(Tier::Full, "platform-sequence", "platform/test_sequence.py -k random").takes(8).tests("ottla"),
    pytest(Tier::Full, "platform-upgrade", "platform/test_upgrade.py").takes(20).tests("ottla"),
    pytest(Tier::Full, "silent-host", "platform/test_silent_host.py").takes(6).tests("node client-core"),
    pytest(Tier::Full, "overloaded-host", "platform/test_overloaded_host.py").takes(11).tests("quorum-node"),
    suite("runbooks", "interop --runbooks", &[PYTHON, Commands("ip ss"), NetworkNamespaces]).takes(5).tests("node"),
    suite(
        "secure-running",
        "interop --secure-running",
        &[PYTHON, Commands("ip ss"), OPENSSL, NetworkNamespaces],
    ).takes(3).tests("node"),
    suite("security", "interop --security", &[KAFKA, NODE, GO, OPENSSL]).takes(12).tests("node authentication tls"),
    suite(
        "secure-runbook",
        "interop --security runbook",
        &[PYTHON, Commands("ip"), NetworkNamespaces],
    ).takes(3).tests("node"),
    suite("kerberos", "interop --security kerberos", KERBEROS).takes(12).tests("kerberos"),
    suite(
        "identity",
        "interop --identity",
        &[PYTHON, NODE, OPENSSL, Chromium, Commands("apt-get dpkg-deb")],
    ).takes(8).tests("node ldap"),
    suite("amqp", "interop --amqp", &[KAFKA, NODE, GO, CONDA, OPENSSL]).takes(15).tests("amqp-server"),
    suite(
        "amqp-cluster",
        "interop --amqp --nodes 3 go pika amqplib spring celery generated definitions",
        &[KAFKA, NODE, GO, CONDA],
    ).takes(10).tests("amqp-server"),
    suite("schemas", "interop --schemas", &[KAFKA, NODE]).takes(8).tests("registry rest"),
    suite("connect", "interop --connect", &[KAFKA, Postgres, Root]).takes(10).tests("connect"),
    suite("cdc", "interop --cdc", &[KAFKA, Postgres, MARIADB, CONDA, Root]).takes(12).tests("connector-cdc"),
    suite("tenants", "interop --tenants", &[KAFKA, NODE, KCAT]).takes(12).tests("node"),
    suite("tenant-services", "interop --tenant-services", &[PYTHON, Postgres, Root]).takes(4).tests("connect sql-server"),
    suite("cdc-postgres", "interop --cdc-postgres --debezium", &[KAFKA, Postgres, OPENSSL, Root]).takes(12).tests("connector-cdc"),
    suite("cdc-signals", "interop --cdc --signals", &[KAFKA, Postgres, MARIADB, CONDA, Root]).takes(6).tests("connector-cdc"),
    suite("binlog-mariadb", "interop --binlog mariadb", &[PYTHON, MARIADB, Commands("kcat"), Root]).takes(5).tests("connector-cdc"),
    suite("binlog-mysql", "interop --binlog mysql", &[PYTHON, CONDA, Commands("kcat"), Root]).takes(6).tests("connector-cdc"),
    suite(
        "differential",
        "interop --differential",
        &[KAFKA, Postgres, MARIADB, CONDA, CLICKHOUSE, Root],
    ).takes(30).tests("connector-cdc connector-jdbc connector-mongodb connector-clickhouse"),
    suite("samples", "interop --samples", &[PYTHON, Postgres, MARIADB, CONDA, Root]).takes(2).tests("connector-cdc connector-jdbc"),
    suite("sinks", "interop --sinks", SINKS).takes(25).tests("connectors"),
    suite("stores", "interop --stores", &[KAFKA, NODE, CONDA, OPENSSL]).takes(12).tests("connector-s3 connector-redis connector-cassandra"),
    suite("backup", "interop --backup", &[KAFKA, NODE, CONDA]).takes(8).tests("backup"),
    suite("mirror", "interop --mirror", &[KAFKA]).takes(12).tests("mirror connector-mirror"),
    suite("push", "interop --push", &[PYTHON, OPENSSL]).tests("push"),
    suite("encryption", "interop --encryption", &[KAFKA, CONDA]).takes(5).tests("encryption tier backup"),
    suite("tiered", "interop --tiered", &[KAFKA, NODE, CONDA]).takes(12).tests("replication"),
    suite("queues", "interop --queues", &[KAFKA]).takes(12).tests("share"),
    suite("dead-letters", "interop --dead-letters", &[KAFKA]).takes(2).tests("share"),
    suite("pipeline", "interop --pipeline", &[KAFKA, Postgres, CONDA]).takes(3).tests("connector-cdc connector-s3 connector-clickhouse"),
    suite("sql", "interop --sql", &[KAFKA, Postgres, OPENSSL]).takes(15).tests("sql-server sql-shell"),
    suite("kubernetes", "interop --kubernetes", KUBERNETES).takes(45).tests("operator"),
    suite("syslog", "interop --syslog", &[PYTHON, Commands("logger"), OPENSSL, Root]).takes(2).tests("connector-syslog"),
    suite("prometheus", "interop --prometheus", &[PYTHON, Commands("prometheus")]).takes(2).tests("metrics"),
    suite("console-apache", "interop --console apache", &[KAFKA, NODE, Chromium]).takes(5).tests("console"),
    suite("librdkafka", "interop --suite librdkafka", &[KAFKA, NODE, Commands("make gcc g++")]).takes(30).tests("node"),
    suite("kafka-python", "interop --suite kafka-python", &[KAFKA]).takes(10).tests("node"),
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
    fn every_test_file_has_a_step() {
        let root = crate::workspace::root().join("interop");
        let directories = std::fs::read_dir(&root).unwrap().map(|it| it.unwrap().path());
        for file in directories.filter_map(|it| std::fs::read_dir(it).ok()).flatten() {
            let path = file.unwrap().path();
            let path = path.strip_prefix(&root).unwrap().to_string_lossy().into_owned();
            let runs_it = |step: &Step| step.action.to_string().contains(&path);
            assert!(!path.contains("/test_") || STEPS.iter().any(runs_it), "no step runs {path}");
        }
    }

    #[test]
    fn every_interop_script_has_a_step() {
        for (flag, _) in SCRIPTS {
            let runs_it = |step: &Step| step.action.to_string().split(' ').any(|it| it == *flag);
            assert!(STEPS.iter().any(runs_it), "no step runs interop {flag}");
        }
    }
}

//! The steps of CI, in the order in which they run.

use std::time::Duration;

use super::gate::GATE;
use super::long_tests::Selection;
use super::requirements;

/// Up to `Full`, each tier includes the steps of those before it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Tier {
    /// `check`
    Check,
    /// `ci --quick`
    Quick,
    /// `ci`
    #[default]
    Default,
    /// `ci --full`: the long steps, which `ci --budget` runs without the others.
    Full,
    /// `ci --release`
    Gate,
}

/// Steps of different phases never run at the same time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Phase {
    Check,
    /// Other steps would spend their time limits waiting for Cargo's lock.
    Build,
    Test,
    /// Suites that mostly wait, and whose clients must meet timeouts of a second or two.
    Timed,
}

/// A command, by its arguments separated by spaces.
#[derive(Debug)]
pub(super) enum Action {
    Cargo(&'static str),
    Xtask(&'static str),
    /// A path below `interop/`, and further arguments of pytest. The tests know what they need.
    Pytest(&'static str),
}

/// The release of Apache Kafka before the one that the interop suites use by default.
const PREVIOUS_KAFKA: &str = "4.3.1";

impl Action {
    /// Returns the arguments of `cargo` or `cargo xtask`. All that follows `-k` is one argument.
    pub(super) fn arguments(&self) -> Vec<&'static str> {
        let (Self::Cargo(text) | Self::Xtask(text) | Self::Pytest(text)) = *self;
        let (words, tests) = text.split_once(" -k ").map_or((text, None), |(a, b)| (a, Some(b)));
        let task = matches!(self, Self::Pytest(_)).then_some("interop");
        let tests = tests.into_iter().flat_map(|tests| ["-k", tests]);
        task.into_iter().chain(words.split(' ')).chain(tests).collect()
    }
}

/// How a step is given other seeds than its usual ones.
#[derive(Debug)]
pub(super) struct Seeds {
    per_round: u64,
    /// Arguments and `VARIABLE=VALUE`, separated by spaces. `{from}` stands for the first seed of a
    /// round, `{to}` for that of the next, and `{round}` for its number.
    template: &'static str,
}

impl Seeds {
    pub(super) fn words(&self, round: u64) -> Vec<String> {
        let from = round * self.per_round;
        let text = self.template.replace("{round}", &round.to_string());
        let text = text.replace("{from}", &from.to_string());
        let text = text.replace("{to}", &(from + self.per_round).to_string());
        text.split(' ').map(str::to_owned).collect()
    }
}

#[derive(Debug)]
pub(super) struct Step {
    pub(super) name: &'static str,
    pub(super) tier: Tier,
    pub(super) phase: Phase,
    pub(super) action: Action,
    /// About how long it takes on two cores, once the development build exists.
    pub(super) minutes: u64,
    /// The crates that it tests, separated by spaces. Their dependencies count too. An entry with a
    /// slash is a prefix of paths that it reads.
    pub(super) crates: &'static str,
    /// An environment variable and its value.
    pub(super) variable: Option<(&'static str, &'static str)>,
    /// The commands that it needs, separated by spaces.
    pub(super) commands: &'static str,
    pub(super) seeds: Option<Seeds>,
    /// For a step that runs the workspace's tests.
    pub(super) selection: Option<Selection>,
    /// The products that it covers in the release gate, separated by spaces.
    pub(super) products: &'static str,
}

impl Step {
    /// Returns why this host cannot run the step, if it cannot.
    pub(super) fn obstacle(&self) -> Option<String> {
        let missing = requirements::missing(self.commands);
        (!missing.is_empty()).then(|| format!("needs {}", missing.join(", ")))
    }

    /// Returns the time after which it counts as hung. That includes a first build on a busy host.
    pub(super) fn limit(&self) -> Duration {
        Duration::from_secs(60 * (60 + 3 * self.minutes))
    }

    /// Returns the path of its tests below `interop/`, if it is an interop suite.
    pub(super) fn suite(&self) -> Option<&'static str> {
        match self.action {
            Action::Pytest(arguments) => arguments.split([' ', ':']).next(),
            _ => None,
        }
    }

    /// The default CI keeps the development build, for its assertions and overflow checks.
    pub(super) fn tests_release_binary(&self) -> bool {
        self.tier == Tier::Gate || self.tier == Tier::Full && self.suite().is_some()
    }

    const fn seeded(self, per_round: u64, template: &'static str) -> Self {
        Self { seeds: Some(Seeds { per_round, template }), ..self }
    }

    pub(super) const fn during(self, phase: Phase) -> Self {
        Self { phase, ..self }
    }

    pub(super) const fn takes(self, minutes: u64) -> Self {
        Self { minutes, ..self }
    }

    const fn tests(self, crates: &'static str) -> Self {
        Self { crates, ..self }
    }

    pub(super) const fn needs(self, commands: &'static str) -> Self {
        Self { commands, ..self }
    }

    const fn with_previous_kafka(self) -> Self {
        self.with("KAFKA_VERSION", PREVIOUS_KAFKA)
    }

    pub(super) const fn with(self, name: &'static str, value: &'static str) -> Self {
        Self { variable: Some((name, value)), ..self }
    }
}

const fn step(tier: Tier, name: &'static str, action: Action) -> Step {
    let is_test = matches!(tier, Tier::Full) || matches!(action, Action::Pytest(_));
    let phase = if is_test { Phase::Test } else { Phase::Check };
    Step {
        name,
        tier,
        phase,
        action,
        minutes: 1,
        crates: "",
        variable: None,
        commands: "",
        seeds: None,
        selection: None,
        products: "",
    }
}

const fn cargo(tier: Tier, name: &'static str, arguments: &'static str) -> Step {
    step(tier, name, Action::Cargo(arguments))
}

pub(super) const fn workspace_tests(tier: Tier, name: &'static str, selection: Selection) -> Step {
    let all = cargo(tier, name, "test --workspace --no-fail-fast").during(Phase::Test);
    Step { selection: Some(selection), ..all }
}

pub(super) const fn xtask(tier: Tier, name: &'static str, arguments: &'static str) -> Step {
    step(tier, name, Action::Xtask(arguments))
}

/// A short interop suite of the default CI.
pub(super) const fn short(name: &'static str, arguments: &'static str) -> Step {
    step(Tier::Default, name, Action::Pytest(arguments)).needs("python3")
}

/// An interop suite of `ci --full`, which tests these crates.
const fn suite(name: &'static str, arguments: &'static str, crates: &'static str) -> Step {
    Step { tier: Tier::Full, ..short(name, arguments).tests(crates) }
}

/// Precedes the steps that test the release binary, unless the variable `OTTLA` names a binary.
pub(super) const RELEASE_BUILD: Step =
    cargo(Tier::Default, "release-build", "build --quiet --release --package ottla")
        .during(Phase::Build)
        .takes(40);

/// Returns the steps that can be selected by name.
pub(super) fn all() -> impl Iterator<Item = &'static Step> {
    STEPS.iter().chain(GATE)
}

#[rustfmt::skip]
pub(super) const STEPS: &[Step] = &[
    cargo(Tier::Check, "format", "fmt --all --check"),
    cargo(Tier::Check, "format-fuzz", "fmt --manifest-path fuzz/Cargo.toml --check"),
    xtask(Tier::Check, "layers", "check-layers"),
    xtask(Tier::Check, "tidy", "tidy"),
    xtask(Tier::Check, "features", "check-features"),
    xtask(Tier::Check, "codegen", "codegen --check"),
    xtask(Tier::Check, "reference-tables", "docs --check --no-build"),
    xtask(Tier::Quick, "licenses", "check-licenses"),
    xtask(Tier::Default, "scripts", "lint-scripts").needs("python3 node npm mvn go").takes(2),
    xtask(Tier::Default, "workflows", "lint-workflows").needs("micromamba"),
    xtask(Tier::Default, "web", "web --check").needs("node npm"),
    // Every other step has the simulator, which the small build lacks.
    cargo(Tier::Default, "clippy-env", "clippy --quiet --package ottla-env -- -D warnings"),
    // The fallbacks for systems other than Linux.
    cargo(Tier::Default, "clippy-portable", "clippy --quiet --package ottla-env --features portable -- -D warnings"),
    cargo(Tier::Default, "portable", "test --package ottla-workspace-features --package ottla-env --lib --features ottla-env/portable"),
    // The feature adds the operator's binary, which is outside the default build. Both steps must
    // select the same targets, since `.ci/run` lints during the second and skips the first.
    cargo(Tier::Quick, "clippy", "clippy --quiet --workspace --all-targets --features ottla-operator/kubernetes -- -D warnings").during(Phase::Build).takes(12),
    cargo(Tier::Default, "build", "build --quiet --keep-going --workspace --all-targets --features ottla-operator/kubernetes").during(Phase::Build).takes(15),
    workspace_tests(Tier::Quick, "tests", Selection::Short).takes(10),
    cargo(Tier::Default, "operator-tests", "test --package ottla-workspace-features --package ottla-operator --features ottla-operator/kubernetes").during(Phase::Test),
    xtask(Tier::Quick, "reference", "docs --check").during(Phase::Test),
    // Products meet real peers. The browser, Kubernetes and containers are left to the release gate.
    short("cdc-round-trip", "cdc/test_round_trip.py"),
    short("cdc-defaults", "cdc/test_default_pipeline.py -k short"),
    short("cdc-races", "cdc/test_snapshot_races.py -k not mysql and not for_long"),
    short("generated", "cdc/differential -k short"),
    short("s3", "connect/test_s3.py"),
    short("connect-errors", "connect/test_errors.py"),
    short("connect-offsets", "connect/test_offsets.py"),
    short("connect-defaults", "connect/test_defaults.py"),
    short("formats-short", "connect/formats -k few"),
    short("secure-cluster", "security/test_secure_round_trip.py"),
    short("ldap", "security/identity/test_ldap.py -k roles"),
    short("tenant", "security/test_tenants.py -k kcat"),
    short("sql-clients", "sql/test_postgres.py -k clients"),
    short("sql-views", "standard_sql/test_oracle.py standard_sql/test_consistency.py -k views or bank and tables").with("STANDARD_SQL_SEEDS", "0..2"),
    short("sql-tools-short", "sql_tools -k not oracle").takes(2),
    short("iceberg", "lakehouse/test_guide.py"),
    short("restore", "storage/test_backup.py -k services"),
    short("vault", "storage/test_encryption.py -k vault"),
    short("link", "storage/test_mirror.py -k secure and unfenced"),
    short("shop", "platform/test_short.py").takes(3),
    short("clients", "broker/test_clients.py -k recorded and not group").during(Phase::Timed).takes(2),
    short("client-groups", "broker/test_clients.py -k recorded and group").during(Phase::Timed).takes(2),
    short("connect-rebalances", "connect/test_rebalances.py").during(Phase::Timed),
    short("slow-disk", "broker/test_slow_disk.py").during(Phase::Timed),
    xtask(Tier::Full, "fuzz", "fuzz --quick --seconds 20 --seed 1").takes(20).tests("wire pipe records schema sql-syntax sql-binder amqp-codec iceberg fuzz/").seeded(1, "--seed {to}"),
    xtask(Tier::Full, "sim", "sim").takes(20).tests("sim").seeded(1000, "--from {from}"),
    xtask(Tier::Full, "sim-cluster", "sim --cluster").takes(10).tests("sim").seeded(1000, "--from {from}"),
    xtask(Tier::Full, "sim-damage", "sim --damage --seeds 300").takes(10).tests("sim").seeded(300, "--from {from}"),
    xtask(Tier::Full, "sim-undo", "sim --undo --seeds 300").takes(10).tests("sim").seeded(300, "--from {from}"),
    xtask(Tier::Full, "sim-disks", "sim --disks").takes(10).tests("sim").seeded(1000, "--from {from}"),
    xtask(Tier::Full, "sim-queues", "sim --queues").takes(10).tests("sim").seeded(1000, "--from {from}"),
    xtask(Tier::Full, "sim-tiered", "sim --tiered").takes(10).tests("sim").seeded(1000, "--from {from}"),
    xtask(Tier::Full, "sim-encrypted", "sim --encrypted --seeds 300").takes(10).tests("sim").seeded(300, "--from {from}"),
    xtask(Tier::Full, "sim-mirror", "sim --mirror --seeds 200").takes(10).tests("mirror").seeded(200, "--from {from}"),
    xtask(Tier::Full, "sim-canaries", "sim --canaries").takes(20).tests("sim xtask/src/sim"),
    suite("clients-live", "broker/test_clients.py -k not recorded", "node").takes(12),
    suite("clients-4.3", "broker/test_clients.py -k live", "node").takes(12).with_previous_kafka(),
    cargo(Tier::Full, "clippy-release", "clippy --quiet --package ottla --no-default-features --features connect,sql -- -D warnings").tests("ottla").takes(6),
    suite("small-build", "broker/test_small_build.py", "service crates/ottla/").takes(4),
    suite("dev", "dev", "dev-server crates/ottla/src/commands/dev/").takes(4),
    suite("packages", "packages", "dev-server packages/ xtask/src/dist/ deploy/ docs/guide/testing/README.md crates/ottla/src/launch/").takes(8),
    suite("container", "container", "broker crates/ottla/src/launch/ deploy/container/ xtask/src/image/").takes(8),
    suite("case-insensitive", "ports/test_case_insensitive.py", "env metadata"),
    suite("macos", "ports/test_macos.py", "env").takes(10),
    suite("arm", "ports/test_arm.py", "env records").takes(25),
    suite("guide", "broker/test_guide.py", "node docs/guide/clients.md").takes(3),
    suite("examples", "examples", "examples/ packages/python/ deploy/prometheus/").takes(4),
    suite("site", "docs", "xtask/src/docs/ xtask/src/markdown.rs docs/SUMMARY.md docs/book.toml").takes(6),
    suite("tools", "broker/test_tools.py", "kafka-tools crates/ottla/tests/tools/ node").takes(11),
    suite("tools-4.3", "broker/test_tools.py -k storage_files", "kafka-tools").with_previous_kafka(),
    suite("answers", "broker/test_answers.py", "node xtask/src/answers").takes(8),
    suite("terraform", "broker/test_terraform.py", "node").takes(6),
    suite("compaction", "broker/test_compaction.py", "log node").takes(5),
    suite("old-formats", "broker/test_old_formats.py", "log node").takes(3),
    suite("directories", "broker/test_directories.py", "node crates/ottla/src/").takes(5),
    suite("directories-4.3", "broker/test_directories.py", "node").takes(5).with_previous_kafka(),
    suite("trash-directories", "broker/test_trash.py", "node").takes(12),
    suite("tombstones", "broker/test_tombstones.py", "cli client-core").takes(3),
    suite("find", "broker/test_find.py", "log cli console").takes(4),
    suite("repartition", "broker/test_repartition.py", "topic-admin metadata replication broker").takes(7),
    suite("dead-coordinator", "broker/test_dead_coordinator.py", "broker"),
    suite("purges", "broker/test_purges.py", "broker group").takes(3),
    suite("kills", "broker/test_kills.py", "node").takes(18),
    suite("librdkafka", "broker/test_client_suites.py -k librdkafka", "node").takes(30),
    suite("librdkafka-kip-848", "broker/test_client_suites.py -k librdkafka", "group").takes(30).with("TEST_CONSUMER_GROUP_PROTOCOL", "consumer"),
    suite("kafka-python", "broker/test_client_suites.py -k kafka_python", "node").takes(10),
    suite("mixed", "cluster/test_mixed.py", "node").takes(10),
    suite("mixed-4.3", "cluster/test_mixed.py", "node").takes(10).with_previous_kafka(),
    suite("faults", "cluster/test_faults.py", "node").takes(10),
    suite("operations", "cluster/test_operations.py", "node docs/guide/migration/README.md").takes(8),
    suite("migration-beside-connect", "cluster/test_migration_beside_connect.py", "connect crates/ottla/src/services/").takes(5),
    suite("balancing", "cluster/test_balancing.py", "balancer reassignment node").takes(3),
    suite("new-cluster", "cluster/test_new_cluster.py", "reassignment node").takes(1),
    suite("runbooks", "cluster/test_runbooks.py", "node crates/ottla/src/ docs/guide/runbooks.md").takes(10),
    suite("disks", "cluster/test_disks.py", "node cli docs/guide/runbooks.md").takes(7),
    suite("power-cuts", "cluster/test_power_cuts.py", "log replication node").takes(6),
    suite("trash-space", "cluster/test_trash_space.py", "log node cli docs/guide/runbooks.md").takes(4),
    suite("erased-records", "cluster/test_erased_records.py", "log replication cli").takes(2),
    suite("crashes", "cluster/test_crashes.py", "node cli").takes(2),
    suite("overloaded-brokers", "cluster/test_overload.py", "node").takes(11),
    suite("transactions", "cluster/test_transactions.py", "node").takes(4).seeded(1, "--seed={to}"),
    suite("history", "cluster/test_history.py", "node cli").takes(7).seeded(1, "HISTORY_SEED={to}"),
    suite("undo-since", "cluster/test_undo_since.py", "undo node cli").takes(2),
    suite("platform", "platform/test_events.py -k not under_load", "ottla").takes(42).seeded(1, "SHOP_SEED={to}"),
    suite("platform-under-load", "platform/test_events.py -k under_load", "ottla").takes(10).seeded(1, "SHOP_SEED={to}"),
    suite("platform-sequence", "platform/test_sequence.py", "ottla").takes(35).seeded(1, "SHOP_SEED={to}"),
    suite("platform-power-cuts", "platform/test_power_cuts.py", "ottla").takes(10),
    suite("platform-upgrade", "platform/test_upgrade.py", "ottla").takes(12),
    suite("platform-recover", "platform/test_recover.py -k not random_times", "ottla").takes(12).seeded(1, "SHOP_SEED={to}"),
    suite("platform-times", "platform/test_recover.py -k random_times", "ottla").takes(45).seeded(1, "SHOP_SEED={to}"),
    suite("production", "platform/test_production.py", "ottla deploy/systemd/ deploy/debian/ docs/guide/cluster/production.md docs/guide/runbooks.md").takes(5),
    suite("platform-undo", "platform/test_undo.py", "ottla").takes(4),
    suite("budget-node", "budget -k one_node", "budget env web rest sql-server sql-dataflow connect amqp-server lakehouse").takes(15),
    suite("budget-cluster", "budget -k three_nodes", "budget env sql-server jobs").takes(30),
    suite("memory-guard", "budget/test_guard.py", "budget env jobs service sql-server").takes(3),
    suite("silent-host", "platform/test_silent_host.py", "node client-core").takes(6),
    suite("overloaded-host", "platform/test_overloaded_host.py", "quorum-node node").takes(11),
    suite("logins", "security/test_logins.py", "node authentication tls").takes(6),
    suite("users", "security/test_users.py", "node cli").takes(2),
    suite("secure-clusters", "security/test_secure_clusters.py", "node authentication tls crates/ottla/src/launch/").takes(5),
    suite("secure-running", "security/test_secure_running.py", "node crates/ottla/src/launch/ docs/guide/runbooks.md").takes(3),
    suite("kerberos", "security/test_kerberos.py", "kerberos node").takes(12),
    suite("identity", "security/identity", "ottla").takes(20),
    suite("access", "security/access", "ottla deploy/ crates/kubernetes/ docs/guide/security/README.md").takes(11),
    suite("revocation", "security/revocation", "ottla").takes(10),
    suite("delegation-tokens", "security/test_delegation_tokens.py", "node"),
    suite("tenants", "security/test_tenants.py", "node interop/broker/clients/").takes(12),
    suite("schemas", "connect/schemas", "registry rest crates/ottla/src/services/").takes(4),
    suite("connect", "connect/test_workers.py", "connect crates/ottla/src/services/").takes(7),
    suite("tenant-services", "connect/test_tenant_services.py", "connect connectors sql-server crates/ottla/src/services/").takes(4),
    suite("formats", "connect/formats -k not few", "connector-s3 connect").takes(3).seeded(1000, "FORMAT_SEEDS={from}..{to}"),
    suite("samples", "connect/test_samples.py", "connector-cdc connector-jdbc"),
    suite("sinks", "connect/sinks -k not test_distortions and not test_dependencies and not test_verify", "connectors connect").takes(33).seeded(1, "MONGODB_SEED={to}"),
    suite("verify", "connect/sinks/test_verify.py -k not million", "connectors connect lakehouse").takes(6),
    suite("verify-million", "connect/sinks/test_verify.py -k million", "connectors connect lakehouse").takes(15).with("VERIFY_MILLION", "1"),
    suite("distortions", "connect/sinks/test_distortions.py", "connectors connect").takes(4),
    suite("re-creation", "connect/sinks/test_dependencies.py", "connectors connect").takes(20),
    suite("stores", "connect/stores", "connector-s3 connector-redis connector-cassandra connect").takes(12),
    suite("pipeline", "connect/test_pipeline.py", "connector-cdc connector-s3 connector-clickhouse docs/guide/cdc/pipeline.md"),
    suite("copy", "connect/test_copy.py", "connect connector-cdc connector-jdbc connector-clickhouse crates/ottla/src/commands/copy/ docs/guide/cdc/database-copy.md").takes(4),
    suite("syslog", "connect/test_syslog.py", "connector-syslog").takes(2),
    suite("cdc", "cdc/test_debezium.py", "connector-cdc connect").takes(18),
    suite("cdc-postgres", "cdc/test_postgres.py", "connector-cdc connect").takes(12),
    suite("cdc-postgres-18", "cdc/test_postgres.py --postgres-version=18 -k published_columns", "connector-cdc"),
    suite("binlog", "cdc/test_binlog.py", "connector-cdc connect").takes(11),
    suite("cdc-converge", "cdc/test_converge.py", "connector-cdc connect").takes(3),
    suite("cdc-warnings", "cdc/test_job_warnings.py", "connector-cdc connector-jdbc connect").takes(3),
    suite("cdc-publications", "cdc/test_publications.py", "connector-cdc").takes(2),
    suite("cdc-masks", "cdc/test_masks.py", "connector-cdc connect convert").takes(3),
    suite("cdc-values", "cdc/test_values.py", "connector-cdc connect convert").takes(3),
    suite("cdc-slots", "cdc/test_slots.py", "connector-cdc connect health").takes(3),
    suite("cdc-default-pipeline", "cdc/test_default_pipeline.py -k not short", "connector-cdc connector-jdbc connect convert").takes(12).seeded(1, "HISTORY_ROUND={round}"),
    suite("cdc-servers", "cdc/test_servers.py", "connector-cdc").takes(6),
    suite("copies", "cdc/copies", "connect connector-cdc connector-jdbc connector-clickhouse lakehouse sql-server crates/ottla/src/commands/copy/").takes(25),
    suite("cdc-histories", "cdc/test_histories.py -k not secure", "connector-cdc connector-jdbc connector-clickhouse connect lakehouse sql-server").takes(35).seeded(1, "HISTORY_ROUND={round}"),
    suite("cdc-histories-secure", "cdc/test_histories.py -k secure", "connector-cdc connect").takes(10).seeded(1, "HISTORY_ROUND={round}"),
    suite("java-plugin", "cdc/test_java_plugin.py", "connect deploy/container/").takes(2),
    suite("java-converters", "cdc/test_java_converters.py", "connect convert").takes(4),
    suite("java-recovery", "cdc/test_java_recovery.py", "connect").takes(12),
    suite("cdc-races-mysql", "cdc/test_snapshot_races.py -k mysql or for_long", "connector-cdc").takes(3),
    suite("differential", "cdc/differential -k not short", "connector-cdc connector-jdbc connect").takes(30).seeded(100, "--seeds={from}..{to}"),
    suite("differential-sinks", "cdc/differential --oracles=mongodb,clickhouse,chdb --seeds=0..25 -k seeds and postgres", "connector-mongodb connector-clickhouse").takes(4).seeded(25, "--seeds={from}..{to}"),
    suite("rust-client", "client/test_apache_kafka.py", "client").takes(6),
    suite("client-formats", "client/test_confluent.py", "client"),
    suite("publishing", "client/test_publishing.py", "client streams").takes(10),
    suite("public-api", "client/test_public_api.py", "client streams").takes(10),
    suite("streams", "streams/test_oracle.py", "streams-core").takes(2).seeded(2000, "STREAMS_SEEDS={from}..{to}"),
    suite("streams-examples", "streams/test_examples.py", "streams docs/guide/streams/README.md").takes(10),
    suite("streams-runtime", "streams/test_runtime.py", "streams").takes(40).seeded(1, "--seed={to}"),
    suite("streams-runtime-apache", "streams/test_runtime.py --apache -k faults or takeover or reset or outputs", "streams").takes(12).seeded(1, "--seed={to}"),
    suite("sql", "sql", "sql-server sql-shell docs/guide/ksqldb/README.md crates/ottla/src/services/").takes(8).seeded(4, "SQL_SEEDS={from}..{to}"),
    suite("standard-sql", "standard_sql", "sql-server checkpoint connect docs/guide/sql/README.md docs/guide/sql/views.md docs/guide/sql/time.md docs/reference/standard-sql-functions.md").takes(25).seeded(4, "STANDARD_SQL_SEEDS={from}..{to} EXPRESSION_SEEDS={round}:{round}"),
    suite("sql-tools", "sql_tools", "sql-server").takes(3),
    cargo(Tier::Full, "sql-oracle", "test --package ottla-workspace-features --package ottla-sql-server --lib oracle").with("SEEDS", "1000").takes(30).tests("sql-server").seeded(1000, "FROM={from}"),
    suite("lakehouse", "lakehouse", "lakehouse iceberg-catalog cli docs/guide/iceberg/README.md crates/ottla/src/services/").takes(25).seeded(1, "SEEDS_FROM={from}"),
    suite("amqp", "queues/test_amqp.py", "amqp-server node crates/ottla/src/services/").takes(18).seeded(100, "AMQP_SEED_OFFSET={from}"),
    suite("amqp-access", "queues/test_amqp_access.py", "amqp-server node crates/ottla/src/services/").takes(2),
    suite("amqp-groups", "queues/test_amqp_groups.py", "amqp-server node").takes(2),
    suite("amqp-restarts", "queues/test_amqp_restarts.py", "amqp-server node").takes(7),
    suite("amqp-topics", "queues/test_amqp_topics.py", "amqp-server node").takes(2),
    suite("amqp-sessions", "queues/test_amqp_sessions.py", "amqp-server node").takes(3),
    suite("amqp-management", "queues/test_management.py", "amqp-server console cli").takes(3),
    suite("timers", "queues/test_timers.py", "share amqp-server node").takes(3),
    suite("queues", "queues/test_share_queues.py", "share node").takes(3),
    suite("dead-letters", "queues/test_dead_letters.py", "share node").takes(2),
    suite("push", "queues/test_push.py", "push node cli crates/ottla/src/services/"),
    suite("holds", "queues/test_holds.py", "service amqp-server sql-server"),
    suite("tiered", "storage/test_tiered.py", "replication node").takes(5),
    suite("tiered-recovery", "storage/test_tiered_recovery.py", "replication node cli").takes(2),
    suite("backup", "storage/test_backup.py", "backup node cli").takes(5),
    suite("backup-upkeep", "storage/test_backup_upkeep.py", "backup object-storage").takes(3),
    suite("backup-checksums", "storage/test_backup_checksums.py", "backup object-storage"),
    suite("settings", "cluster/test_settings.py", "cluster-settings node metadata cli").takes(6),
    suite("fence", "storage/test_fence.py", "backup service cli crates/ottla/src/services/").takes(6),
    suite("restores", "storage/test_restore.py", "backup ottla").takes(5),
    suite("encryption", "storage/test_encryption.py", "encryption tier backup node"),
    suite("mirror", "storage/test_mirror.py", "mirror connector-mirror node cli").takes(8),
    suite("mirror-maker", "storage/test_mirror_maker.py", "connector-mirror crates/ottla/src/"),
    suite("standby", "storage/test_standby.py", "mirror ottla").takes(15),
    suite("console-screens", "console/test_console.py -k ottla", "console crates/ottla/src/").takes(4),
    suite("console-apache", "console/test_console.py -k not ottla", "console").takes(5),
    suite("console-operations", "console/test_operations.py", "console backup mirror").takes(2),
    suite("console-sql", "console/test_sql_page.py", "console sql-server").takes(2),
    suite("time-lag", "console/test_time_lag.py", "console client-core node").takes(2),
    suite("console-actions", "console/test_actions.py", "console"),
    suite("console-tables", "console/test_tables.py", "console lakehouse"),
    suite("console-pages", "console/test_pages.py", "console health"),
    suite("jmx-exporter", "console/test_jmx_exporter.py -k same_series", "jmx-exporter metrics").takes(2),
    suite("problems", "console/test_problems.py", "health console deploy/ crates/ottla/src/services/").takes(10),
    suite("quiet", "console/test_quiet.py", "health").takes(18),
    suite("lost-host", "console/test_lost_host.py", "health console amqp-server crates/ottla/src/launch/").takes(3),
    suite("bundle", "console/test_bundle.py", "diagnostics job-status crates/ottla/src/launch/"),
    suite("console-work", "console/test_work_pages.py", "console health"),
    suite("lost-broker", "console/test_lost_broker.py", "health console").takes(3),
    suite("prometheus", "console/test_prometheus.py", "metrics deploy/ node").takes(2),
    suite("kubernetes", "kubernetes -k not test_day_two and not test_faults", "operator deploy/ crates/ottla/src/launch/ docs/guide/kubernetes/platform.md").takes(30),
    suite("kubernetes-changes", "kubernetes -k test_day_two or test_faults", "operator deploy/").takes(25),
];

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;
    use std::path::{Path, PathBuf};

    use super::super::invocation::Invocation;
    use super::*;

    #[test]
    fn names_are_unique() {
        let names: BTreeSet<&str> = all().map(|step| step.name).collect();
        assert_eq!(names.len(), all().count());
    }

    fn test_files(path: &Path) -> Vec<PathBuf> {
        let Ok(entries) = std::fs::read_dir(path) else {
            let name = path.file_name().unwrap().to_string_lossy();
            let is_test = name.starts_with("test_") && name.ends_with(".py") && path.exists();
            return Vec::from_iter(is_test.then(|| path.to_owned()));
        };
        entries.flat_map(|entry| test_files(&entry.unwrap().path())).collect()
    }

    #[test]
    fn every_test_file_has_a_step_and_every_suite_has_tests() {
        let root = crate::workspace::root().join("interop");
        let mut left = BTreeSet::from_iter(test_files(&root));
        for suite in all().filter_map(Step::suite) {
            let files = test_files(&root.join(suite));
            assert!(!files.is_empty(), "{suite} has no tests");
            left.retain(|file| !files.contains(file));
        }
        assert!(left.is_empty(), "no step runs {left:?}");
    }

    #[test]
    fn a_selection_of_tests_is_one_argument() {
        let step = short("a", "sql --apache -k b or c").with_previous_kafka();
        assert_eq!(step.action.arguments(), ["interop", "sql", "--apache", "-k", "b or c"]);
        let shown = "KAFKA_VERSION=4.3.1 cargo xtask interop sql --apache -k 'b or c'";
        assert_eq!(Invocation::new(&step, 0).to_string(), shown);
    }
}

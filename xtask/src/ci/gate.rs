//! The release gate: a few cases of every product, the platform scenario and an upgrade, on the
//! release binary.

use std::num::NonZeroUsize;

use super::long_tests::Selection;
use super::steps::{Phase, Step, Tier, short, workspace_tests, xtask};

/// Most suites wait more than they compute, so two cores serve three of them.
pub(super) const JOBS: NonZeroUsize = NonZeroUsize::new(3).unwrap();

/// `cases` are files or pytest's node IDs, of one directory. pytest fails on a node ID that does not
/// exist, whereas `-k` would select less without notice.
const fn cases(
    name: &'static str,
    minutes: u64,
    products: &'static str,
    cases: &'static str,
) -> Step {
    Step { tier: Tier::Gate, minutes, products, ..short(name, cases) }
}

/// Takes the platform scenario through these events.
const fn events(name: &'static str, minutes: u64, events: &'static str) -> Step {
    cases(name, minutes, "platform", "platform/test_events.py").with("SHOP_EVENTS", events)
}

/// The minutes are those beside two other steps. Within a phase, the longest step starts first.
#[rustfmt::skip]
pub(super) const GATE: &[Step] = &[
    xtask(Tier::Gate, "gate-programs", "interop --build-for-gate").during(Phase::Build).needs("python3 git").takes(45),
    workspace_tests(Tier::Gate, "gate-long-tests", Selection::Long).takes(12),
    events("gate-platform-faults", 12, "kill,hang,network_partition,lost_disk,backlog,growth"),
    events("gate-platform-changes", 11, "topic_recreated,user_recreated,user_recreated_in_console,tenant_recreated,key_rotated,registry_away,store_away"),
    events("gate-platform-standby", 9, "failback,failover,failover_under_load"),
    events("gate-platform-restores", 6, "restore,restore_under_load,restore_to_time"),
    cases("gate-upgrade", 6, "upgrade", "platform/test_latest_release.py"),
    cases("gate-broker", 4, "kafka broker tools",
        "broker/test_clients.py::test_live[java] \
         broker/test_tools.py::test_transcript[topics-on_ottla] \
         broker/test_directories.py::test_handover[4.4.0-killed]"),
    cases("gate-cluster", 4, "kafka balancer",
        "cluster/test_mixed.py::test_no_record_is_lost[records-mixed] \
         cluster/test_balancing.py"),
    cases("gate-security", 3, "security tenants",
        "security/test_logins.py::test_same_outcomes[go] \
         security/test_secure_round_trip.py \
         security/test_tenants.py::test_client_in_two_tenants[kcat]"),
    cases("gate-three-hosts", 4, "security tenants", "security/access/test_three_hosts.py"),
    cases("gate-health", 2, "health", "console/test_time_lag.py::test_three_nodes"),
    cases("gate-undo", 3, "platform", "platform/test_undo.py"),
    cases("gate-identity", 1, "security",
        "security/identity/test_ldap.py::test_roles_of_groups \
         security/identity/test_oidc.py::test_single_sign_on"),
    cases("gate-schemas", 1, "schemas rest",
        "connect/schemas/test_schemas.py::test_python_serializers \
         connect/schemas/test_schemas.py::test_java_serializers \
         connect/schemas/test_schemas.py::test_rest_proxy_client"),
    cases("gate-connect", 3, "connect",
        "connect/test_workers.py::test_each_resumes_the_connectors_of_the_other \
         connect/test_pipeline.py \
         connect/test_syslog.py::test_logger_and_rsyslog"),
    cases("gate-sinks", 3, "sinks", "connect/sinks/test_delivery.py::test_tables_and_documents_match_the_vendors"),
    cases("gate-copy", 4, "connect cdc", "connect/test_copy.py::test_copies"),
    cases("gate-verify", 2, "connect cdc",
        "connect/sinks/test_verify.py::test_finds_and_repairs_only_the_planted_differences[postgres-postgres]"),
    cases("gate-recover", 4, "recovery platform", "platform/test_recover.py::test_lost_cluster"),
    cases("gate-stores", 1, "sinks",
        "connect/stores/test_object_stores.py::test_s3 \
         connect/stores/test_redis.py::test_replica_and_failover"),
    cases("gate-cdc", 5, "cdc",
        "cdc/test_debezium.py::test_records_match_and_offsets_are_interchangeable[postgres] \
         cdc/test_debezium.py::test_records_match_and_offsets_are_interchangeable[mysql] \
         cdc/test_round_trip.py::test_mariadb"),
    cases("gate-rust-client", 3, "client", "client/test_apache_kafka.py::test_transactions_v2"),
    cases("gate-streams", 3, "streams", "streams/test_oracle.py streams/test_examples.py::test_serdes"),
    cases("gate-sql", 2, "sql",
        "sql/test_clients.py::test_ksqldb \
         sql/test_postgres.py::test_clients \
         sql/test_tutorial.py"),
    cases("gate-standard-sql", 2, "standard-sql",
        "standard_sql/test_oracle.py \
         standard_sql/test_tools.py::test_sqlalchemy_and_pandas[psycopg]"),
    cases("gate-iceberg", 2, "lakehouse iceberg tables",
        "lakehouse/test_guide.py \
         lakehouse/test_writer.py::test_postgres_equals_its_table_after_kills[minio]"),
    cases("gate-queues", 4, "queues amqp push",
        "queues/test_amqp.py::test_client[pika-three_nodes] \
         queues/test_amqp.py::test_client[amqplib-one_node] \
         queues/test_dead_letters.py::test_records \
         queues/test_push.py::test_formats"),
    cases("gate-storage", 3, "tiered-storage encryption",
        "storage/test_tiered.py::test_minio \
         storage/test_encryption.py::test_vault"),
    cases("gate-recovery", 3, "recovery backup mirror",
        "storage/test_backup.py::test_services \
         storage/test_backup.py::test_apache \
         storage/test_mirror.py::test_secure[fenced] \
         storage/test_mirror.py::test_mirror_maker"),
    cases("gate-console", 3, "console mcp metrics",
        "console/test_console.py::test_tasks_and_screens[ottla] \
         console/test_console.py::test_mcp_client[ottla] \
         console/test_prometheus.py").with("CONSOLE_TASKS", "^(?!.*: screen )"),
    cases("gate-dev", 1, "dev-server",
        "dev/test_dev.py::test_everything_works_after_restarts \
         dev/test_dev.py::test_only_a_dropped_response_makes_a_duplicate"),
    cases("gate-packages", 2, "packages", "packages/test_python.py::test_the_guide packages/test_archive.py"),
    cases("gate-examples", 5, "packages queues cdc iceberg streams security", "examples/test_readmes.py"),
    cases("gate-container", 1, "container", "container/test_quick.py"),
    cases("gate-kubernetes", 6, "kubernetes",
        "kubernetes/test_chart.py::test_install \
         kubernetes/test_day_two.py::test_upgrade \
         kubernetes/test_users.py::test_users"),
    cases("gate-clients", 2, "broker",
        "broker/test_clients.py::test_recorded[confluent] \
         broker/test_clients.py::test_recorded[kafka_python] \
         broker/test_clients.py::test_recorded[kafkajs] \
         broker/test_clients.py::test_recorded[transactions]").during(Phase::Timed),
    cases("gate-groups", 2, "broker",
        "broker/test_clients.py::test_recorded[consumer_groups] \
         broker/test_clients.py::test_recorded[share_groups] \
         broker/test_clients.py::test_recorded[streams]").during(Phase::Timed),
    cases("gate-share-consumer", 1, "queues", "queues/test_share_queues.py::test_features").during(Phase::Timed),
];

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;
    use std::fs;
    use std::path::{Path, PathBuf};

    use super::super::options::Options;
    use super::super::schedule;
    use super::*;
    use crate::workspace;

    /// What the gate must cover besides the directories of `crates/` and the declared services.
    const OTHER_PRODUCTS: &str = "cdc container dev-server encryption mcp packages platform sinks \
                                  standard-sql tenants tiered-storage upgrade";
    /// The directories and services that are only parts of products.
    const PARTS: [&str; 5] = ["base", "eviction", "fence", "ottla", "testing"];

    fn entries(directory: &Path) -> impl Iterator<Item = PathBuf> + use<> {
        fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().path())
    }

    #[test]
    fn every_product_has_a_case() {
        let families =
            Vec::from_iter(entries(&workspace::root().join("crates")).filter(|it| it.is_dir()));
        let mut products = BTreeSet::from_iter(OTHER_PRODUCTS.split(' '));
        products.extend(families.iter().filter_map(|it| it.file_name()?.to_str()));
        products.extend(system_topics::DECLARATIONS.iter().map(|service| service.name));
        products.retain(|name| !PARTS.contains(name));
        let covered =
            BTreeSet::from_iter(GATE.iter().flat_map(|it| it.products.split_whitespace()));
        assert_eq!(&products - &covered, BTreeSet::new(), "products without a case in the gate");
        assert_eq!(&covered - &products, BTreeSet::new(), "unknown products");
    }

    /// Tells whether an ID of pytest is known values, joined by hyphens.
    fn is_joined(id: &str, is_known: &dyn Fn(&str) -> bool) -> bool {
        let splits = |at: usize| is_known(&id[..at]) && is_joined(&id[at + 1..], is_known);
        is_known(id) || id.match_indices('-').any(|(at, _)| splits(at))
    }

    /// Reads the sources, since pytest would need the suite's packages. So a parameter only has to be
    /// a string in the suite's directory or the harness, or the name of a transcript.
    fn exists(case: &str) -> bool {
        let root = workspace::root();
        let (file, test) = case.split_once("::").unwrap_or((case, ""));
        let (function, id) = test.trim_end_matches(']').split_once('[').unwrap_or((test, ""));
        let file = root.join("interop").join(file);
        let read = |file: &Path| fs::read_to_string(file).unwrap_or_default();
        let is_known = |value: &str| {
            let mut sources =
                entries(file.parent().unwrap()).chain(entries(&root.join("interop/harness")));
            root.join(format!("crates/ottla/tests/tools/{value}.txt")).exists()
                || sources.any(|it| read(&it).contains(&format!("\"{value}\"")))
        };
        let definition =
            if test.is_empty() { "\ndef test_" } else { &format!("\ndef {function}(") };
        read(&file).contains(definition) && (id.is_empty() || is_joined(id, &is_known))
    }

    #[test]
    fn every_case_exists() {
        for (step, suite) in GATE.iter().filter_map(|step| Some((step, step.suite()?))) {
            for case in &step.action.arguments()[1..] {
                assert!(exists(case), "{}: {case} does not exist", step.name);
                assert_eq!(Path::new(case).parent(), Path::new(suite).parent(), "{}", step.name);
            }
        }
        for absent in ["x", "::test_liv", "::test_live[cobol]", "::test_live[java-cobol]"] {
            assert!(!exists(&format!("broker/test_clients.py{absent}")), "{absent}");
        }
    }

    #[test]
    fn every_event_exists() {
        let source =
            fs::read_to_string(workspace::root().join("interop/platform/shop/cells.py")).unwrap();
        let (list, _) = source.split_once("\nEVENTS").unwrap().1.split_once("\n]").unwrap();
        let lists = GATE.iter().filter_map(|it| it.variable).filter(|it| it.0 == "SHOP_EVENTS");
        for event in lists.flat_map(|(_, events)| events.split(',')) {
            assert!(list.split(['.', ',', ')']).any(|it| it == event), "{event} does not exist");
        }
    }

    #[test]
    fn the_gate_fits_90_minutes() {
        let options = Options::parse(&["--release".to_owned()]).unwrap();
        let minutes = schedule::minutes(&options.steps().unwrap(), options.jobs());
        assert!(minutes <= 90, "the gate declares {minutes} minutes: leave cases to --budget");
    }
}

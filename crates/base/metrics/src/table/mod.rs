//! The table of metrics. Each file below holds the rows of one area.
//!
//! Names are those that dashboards for Apache Kafka expect: of the JMX exporter with Strimzi's
//! rules, and of kafka_exporter. Metrics that have no name there begin with `ottla_`.

pub mod amqp;
pub mod backup;
pub mod balancer;
pub mod cluster;
pub mod connect;
pub mod console;
pub mod coordinators;
pub mod debezium;
pub mod encryption;
pub mod groups;
pub mod health;
pub mod iceberg;
pub mod identity;
pub mod logs;
pub mod memory;
pub mod mirror;
pub mod network;
pub mod partitions;
pub mod process;
pub mod push;
pub mod queues;
pub mod quorum;
pub mod quotas;
pub mod requests;
pub mod services;
pub mod sql;
pub mod tenants;
pub mod tiered;
pub mod topics;

use crate::Row;

/// Rows with a common heading in the reference.
#[derive(Clone, Copy, Debug)]
pub struct Area {
    pub title: &'static str,
    pub rows: &'static [&'static Row],
}

/// All metrics.
pub static AREAS: &[Area] = &[
    Area { title: "Problems", rows: health::ROWS },
    Area { title: "Topics", rows: topics::ROWS },
    Area { title: "Partitions", rows: partitions::ROWS },
    Area { title: "Groups and offsets", rows: groups::ROWS },
    Area { title: "Coordinators", rows: coordinators::ROWS },
    Area { title: "Queues", rows: queues::ROWS },
    Area { title: "AMQP", rows: amqp::ROWS },
    Area { title: "Push subscriptions", rows: push::ROWS },
    Area { title: "Iceberg tables", rows: iceberg::ROWS },
    Area { title: "Requests", rows: requests::ROWS },
    Area { title: "Quotas", rows: quotas::ROWS },
    Area { title: "LDAP and audit log", rows: identity::ROWS },
    Area { title: "Tenants", rows: tenants::ROWS },
    Area { title: "Connections and threads", rows: network::ROWS },
    Area { title: "Logs", rows: logs::ROWS },
    Area { title: "Tiered storage", rows: tiered::ROWS },
    Area { title: "Brokers and controller", rows: cluster::ROWS },
    Area { title: "Metadata quorum", rows: quorum::ROWS },
    Area { title: "Encryption at rest", rows: encryption::ROWS },
    Area { title: "Backups", rows: backup::ROWS },
    Area { title: "Self-balancing", rows: balancer::ROWS },
    Area { title: "Mirror links", rows: mirror::ROWS },
    Area { title: "Process", rows: process::ROWS },
    Area { title: "Memory of services", rows: memory::ROWS },
    Area { title: "Services", rows: services::ROWS },
    Area { title: "Kafka Connect (also at /metrics of its REST API)", rows: connect::ROWS },
    Area { title: "Change data capture", rows: debezium::ROWS },
    Area { title: "SQL (also at /metrics of its REST API)", rows: sql::ROWS },
    Area { title: "Console (also at /metrics of its listener)", rows: console::ROWS },
];

/// All rows, in the order of the areas.
pub fn rows() -> impl Iterator<Item = &'static Row> {
    AREAS.iter().flat_map(|area| area.rows.iter().copied())
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::Kind;

    fn is_name(name: &str) -> bool {
        !name.is_empty()
            && !name.starts_with(|c: char| c.is_ascii_digit())
            && name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_')
    }

    #[test]
    fn names_are_well_formed_and_said_once() {
        let mut seen = BTreeSet::new();
        for row in rows() {
            assert!(is_name(row.name) && row.labels.iter().all(|label| is_name(label)), "{row:?}");
            assert!(seen.insert(row.name), "{} stands in two rows", row.name);
            assert!(row.doc.ends_with('.') && !row.doc.contains('|'), "{}: {}", row.name, row.doc);
        }
    }

    #[test]
    fn what_only_grows_says_so() {
        // Names that dashboards know, whatever their kind.
        let known = |name: &str| {
            name.starts_with("kafka_server_kafkaserver_linux_disk_")
                || name.starts_with("debezium_")
                || name.starts_with("jvm_gc_collection_seconds_")
                || name.starts_with("kafka_connect_task_error_")
                || name.starts_with("kafka_server_brokermetadatametrics_")
                || name.starts_with("kafka_server_socket_server_metrics_")
        };
        for row in rows().filter(|row| !known(row.name)) {
            let grows = row.kind == Kind::Counter;
            assert_eq!(row.name.ends_with("_total"), grows, "{}", row.name);
        }
    }
}

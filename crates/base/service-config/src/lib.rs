//! The settings that only services read, one module for each service.
//!
//! The broker does not depend on this crate, so an edit here does not rebuild it. The tables are not
//! in the services' own crates because the operator and the reference need them without that code.

mod amqp;
mod backup;
mod console;
mod memory;
mod standalone;

use config::table::{self, Area};

pub use amqp::AmqpConfig;
pub use backup::BackupConfig;
pub use console::ConsoleConfig;
pub use memory::pool_bytes;
pub use standalone::{REGISTRY, REST, RegistryConfig, RestConfig, set_sql_environment};

/// The services' settings in a node's configuration. All are read-only.
const NODE: &[Area] = &[
    Area { title: "Memory of services", rows: memory::ROWS },
    Area { title: "AMQP", rows: amqp::ROWS },
    Area { title: "Scheduled backups", rows: backup::ROWS },
    Area { title: "Console", rows: console::ROWS },
];

/// Adds the services' settings to [`table::broker`], so that a node validates and describes them.
pub fn join() {
    table::join(NODE);
}

#[cfg(test)]
mod tests {
    use config::table::{BROKER_DYNAMIC_ONLY, CLIENT_METRICS, GROUP, TOPIC, rows};
    use config::{DefaultValue, Mode, Value};

    use super::*;

    fn tables() -> [&'static [Area]; 7] {
        join();
        [table::broker(), BROKER_DYNAMIC_ONLY, TOPIC, GROUP, CLIENT_METRICS, REGISTRY, REST]
    }

    #[test]
    fn the_settings_of_services_are_read_only_settings_of_a_node() {
        let [node, ..] = tables();
        for row in rows(NODE) {
            assert_eq!(table::find(node, row.name).map(|it| it.mode), Some(Mode::ReadOnly));
        }
    }

    #[test]
    fn rows_are_sorted_and_said_once() {
        for areas in tables() {
            for area in areas {
                assert!(area.rows.is_sorted_by(|a, b| a.name < b.name), "{}", area.title);
            }
            let mut names: Vec<&str> = rows(areas).map(|row| row.name).collect();
            names.sort_unstable();
            let count = names.len();
            names.dedup();
            assert_eq!(names.len(), count);
        }
    }

    #[test]
    fn defaults_are_valid_and_documented() {
        for row in tables().into_iter().flat_map(rows) {
            assert!(row.doc.ends_with(['.', '`']), "{} {}", row.name, row.doc);
            let value = Value::default_of(row);
            if row.default != DefaultValue::Required {
                row.valid.check(row.name, value.as_ref()).unwrap();
            }
            if let Some(value) = value {
                assert_eq!(row.parse(&value.to_string()), Ok(value), "{}", row.name);
            }
        }
    }

    #[test]
    fn the_table_is_complete() {
        // kafka-configs, preface; besides, three client metrics settings and three throttles
        let counts = tables().map(|areas| rows(areas).filter(|row| !row.own).count());
        assert_eq!(counts, [379, 3, 38, 27, 3, 31, 26]);
    }
}

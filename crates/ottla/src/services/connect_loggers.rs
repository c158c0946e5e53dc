//! The loggers of this program as Kafka Connect's REST interface shows them.

use std::collections::BTreeMap;
use std::sync::Arc;

use broker::{LogLevel, Loggers};
use sorting::CollectMap as _;

use crate::launch::logging::names::old_names;

/// Names of Java's packages that people use with Kafka Connect, and what does their work here. Longer
/// names come first.
const PACKAGES: [(&str, &str); 20] = [
    ("com.clickhouse.kafka.connect", "connector_clickhouse"),
    ("com.datastax.oss.kafka.sink", "connector_cassandra"),
    ("com.mongodb.kafka.connect", "connector_mongodb"),
    ("io.aiven.connect.jdbc", "connector_jdbc"),
    ("io.aiven.kafka.connect.azure", "connector_s3"),
    ("io.aiven.kafka.connect.gcs", "connector_s3"),
    ("io.aiven.kafka.connect.s3", "connector_s3"),
    ("io.confluent.connect.azure.blob", "connector_s3"),
    ("io.confluent.connect.gcs", "connector_s3"),
    ("io.confluent.connect.jdbc", "connector_jdbc"),
    ("io.confluent.connect.rabbitmq", "connector_rabbitmq"),
    ("io.confluent.connect.s3", "connector_s3"),
    ("io.confluent.connect.syslog", "connector_syslog"),
    ("io.debezium.connector.jdbc", "connector_jdbc"),
    ("io.debezium.connector.mongodb", "connector_mongodb"),
    ("io.debezium", "connector_cdc"),
    ("org.apache.kafka.clients", "client"),
    ("org.apache.kafka.connect.mirror", "connector_mirror"),
    ("org.apache.kafka.connect", "connect"),
    ("org.apache.kafka", "client"),
];

/// The loggers of this process.
pub(crate) struct ConnectLoggers(Arc<Loggers>);

impl ConnectLoggers {
    pub(crate) fn new(loggers: &Arc<Loggers>) -> Arc<Self> {
        Arc::new(Self(Arc::clone(loggers)))
    }
}

/// The logger that is meant by a name.
fn meant(name: &str) -> &str {
    let is_within = |package: &str| {
        name.strip_prefix(package).is_some_and(|rest| rest.is_empty() || rest.starts_with('.'))
    };
    let found = PACKAGES.iter().find(|(package, _)| is_within(package));
    found.map_or(name, |(_, logger)| logger)
}

impl connect::Loggers for ConnectLoggers {
    fn level(&self, name: &str) -> Option<String> {
        let all = self.0.describe();
        all.get(meant(name)).map(|level| level.name().to_owned())
    }

    fn levels(&self) -> BTreeMap<String, String> {
        let levels = self.0.in_force();
        let root = (broker::ROOT_LOGGER.to_owned(), levels.root);
        let own = levels.own.into_iter().flat_map(|(name, level)| {
            old_names(&name).into_iter().chain([name]).map(move |name| (name, level))
        });
        let all = own.chain([root]);
        all.map(|(name, level)| (name, level.name().to_owned())).collect_map()
    }

    fn set_level(&self, name: &str, level: &str) -> Vec<String> {
        self.0.set_below(meant(name), LogLevel::named(level)).into_iter().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::meant;

    #[test]
    fn packages_of_java_mean_what_does_their_work() {
        for (name, logger) in [
            ("io.debezium.connector.postgresql", "connector_cdc"),
            ("io.debezium.connector.jdbc.JdbcSinkTask", "connector_jdbc"),
            ("org.apache.kafka.connect.runtime.WorkerSinkTask", "connect"),
            ("org.apache.kafka.connectors", "client"),
            ("cdc::postgres", "cdc::postgres"),
            ("root", "root"),
        ] {
            assert_eq!(meant(name), logger, "{name}");
        }
    }
}

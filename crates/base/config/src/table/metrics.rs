//! Metrics, health and where they are served.

use super::products::listeners;
use crate::setting::{Setting, boolean, int, string};

/// The rows, by name.
pub(super) const ROWS: &[Setting] = &[
    boolean("metrics.anonymous.names", false).own().works().doc(
        "Whether `/metrics` shows the names of topics, groups, users and tenants without a \
         login. If false, a request with credentials gets the names that its user may describe. \
         If unset, it is true on a node whose services need no login.",
    ),
    int("metrics.entities.max", 100_000).at_least(0).own().works().doc(
        "Maximum number of topics, partitions, groups and committed offsets (each) that get their \
         own series. The rest appear only in totals and are counted in `ottla_metrics_left_out`.",
    ),
    string("metrics.jmx.exporter.config", "").own().works().doc(
        "Path of a configuration file of Prometheus's JMX exporter. `/metrics` then also has the \
         series that its rules make of Apache Kafka's MBeans. It is read at startup.",
    ),
    int("metrics.jmx.exporter.version", 1).between(0, 1).own().works().doc(
        "The major version of the JMX exporter that `metrics.jmx.exporter.config` was used with. \
         Version 1 removes `_total` from the names of series that are not counters.",
    ),
    listeners(&system_topics::METRICS.listeners[0]).doc(
        "Listeners for `/metrics`, `/live` and `/ready`, as `http://host:port` or \
         `https://host:port`, separated by commas. An empty host \
         binds all interfaces; an empty value disables them. If unset and the port is in use, the \
         node starts without them.",
    ),
    string("metrics.partition.level", "on").own().works().doc(
        "Topics with per-partition metrics: `on` for all, `off` for none, or a regular expression \
         that matches the whole name.",
    ),
];

//! Settings of one tenant, stored as the cluster-wide broker settings `tenant.NAME.SETTING`.

use crate::setting::{Setting, boolean, long, string};

const fn limit(name: &'static str, min: i64) -> Setting {
    long(name, 0).null().at_least(min).cluster_wide().own().works()
}

/// The rows, by name.
pub(super) const ROWS: &[Setting] = &[
    boolean("allow.everyone.if.no.acl.found", false)
        .cluster_wide()
        .own()
        .works()
        .doc("Allow the tenant's users to access its resources that have no ACLs."),
    string("connector.hosts", "").cluster_wide().own().works().doc(
        "The hosts that the tenant's connectors may connect to, separated by commas: `HOST:PORT`, \
         `*.DOMAIN:PORT` or `HOST:*`. Empty allows none.",
    ),
    limit("consumer_byte_rate", 1).doc("Fetch quota of the tenant, in bytes/s per broker."),
    string("encryption.key", "").cluster_wide().own().works().doc(
        "The key that encrypts all of the tenant's topics. It can only be set while the tenant has \
         no topic with another key or without one.",
    ),
    limit("max.acls", 0).doc("Maximum number of ACLs."),
    limit("max.connections", 0).doc("Maximum number of connections per broker."),
    long("max.connector.tasks", 20)
        .at_least(0)
        .cluster_wide()
        .own()
        .works()
        .doc("Upper bound for the sum of `tasks.max` of all connectors."),
    limit("max.message.bytes", 0).doc("Upper bound for the `max.message.bytes` of a topic."),
    limit("max.partitions", 0).doc("Maximum number of partitions of all topics."),
    limit("max.retention.ms", 0).doc("Upper bound for the `retention.ms` of a topic."),
    limit("max.storage.bytes", 0)
        .doc("Size of the tenant's replicas on a broker at which it rejects produce requests."),
    limit("max.tables", 0).doc(
        "Maximum number of topics with `iceberg.enable`. Tables do not count towards \
         `max.storage.bytes`, so with that limit the default is 0.",
    ),
    limit("max.topics", 0).doc("Maximum number of topics."),
    limit("max.users", 0).doc("Maximum number of SCRAM users."),
    limit("producer_byte_rate", 1).doc("Produce quota of the tenant, in bytes/s per broker."),
    limit("request_percentage", 1)
        .doc("Request time quota of the tenant, in percent of one thread per broker."),
    string("state", "")
        .null()
        .one_of(&["active", "suspended", "deleted"])
        .cluster_wide()
        .own()
        .works()
        .doc("The tenant exists while this is set. Its users can connect only while it is active."),
    string("super.users", "").cluster_wide().own().works().doc(
        "The tenant's administrators, separated by semicolons and without the tenant's prefix: \
         `User:admin`.",
    ),
];

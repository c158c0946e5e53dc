//! The node itself: identity, threads, shutdown, policies, metrics.

use crate::setting::{Setting, boolean, class, int, list, long, string};
use crate::valid::{Items, Valid};

/// The rows, by name.
pub(super) const ROWS: &[Setting] = &[
    class("alter.config.policy.class.name", "")
        .null()
        .low()
        .never()
        .doc("Policy class that validates config changes. It stops a controller's first start."),
    int("background.threads", 10)
        .at_least(1)
        .high()
        .cluster_wide()
        .doc("Number of threads for background tasks."),
    int("broker.id", -1)
        .high()
        .works()
        .doc("Legacy name of `node.id`; if both are set, they must be equal."),
    string("broker.rack", "").null().works().doc(
        "Rack or availability zone of this broker, for rack-aware replica placement and follower \
         fetching.",
    ),
    list("config.providers", "").items(Items::ANY).low().cluster_wide().works().doc(
        "Config providers that resolve `${provider:path:key}` in static settings, at startup.",
    ),
    boolean("controlled.shutdown.enable", true)
        .doc("Transfer partition leadership to other brokers before shutting down."),
    class("create.topic.policy.class.name", "").null().low().never().doc(
        "Policy class that validates topic creation. It stops a controller's first start; use \
         `topic.policy.*` instead.",
    ),
    boolean("delete.topic.enable", true).high().works().doc("Allow topics to be deleted."),
    boolean("deletion.protection.services.enable", true).cluster_wide().own().works().doc(
        "Protect the topics of services, such as `_schemas`, unless they have \
         `deletion.protection=false`. The default of `ottla dev` is false.",
    ),
    int("kafka.metrics.polling.interval.secs", 10)
        .at_least(1)
        .low()
        .never()
        .doc("Polling interval of the reporters in `kafka.metrics.reporters`."),
    list("kafka.metrics.reporters", "")
        .items(Items::ANY)
        .low()
        .never()
        .doc("Reporter classes for Yammer metrics."),
    int("max.request.partition.size.limit", 2000)
        .at_least(1)
        .works()
        .doc("Maximum number of partitions in a DescribeTopicPartitions response."),
    list("metric.reporters", "org.apache.kafka.common.metrics.JmxReporter")
        .items(Items::ANY)
        .low()
        .cluster_wide()
        .never()
        .doc("Reporter classes for metrics."),
    int("metrics.num.samples", 2)
        .at_least(1)
        .low()
        .never()
        .doc("Number of samples kept to compute a rate or average."),
    string("metrics.recording.level", "INFO")
        .low()
        .never()
        .doc("Metrics recording level: INFO, DEBUG or TRACE."),
    long("metrics.sample.window.ms", 30_000)
        .at_least(1)
        .low()
        .never()
        .doc("Length of one metrics sample window."),
    int("node.id", 0)
        .required()
        .at_least(0)
        .high()
        .works()
        .doc("ID of this node, unique in the cluster."),
    int("num.io.threads", 8).at_least(1).high().cluster_wide().doc(
        "Number of request handler threads in Apache Kafka. Ottla uses it only as the base of \
         request quotas, where 100% is one thread.",
    ),
    list("process.roles", "")
        .required()
        .items(Items::some_among(&["broker", "controller"]))
        .high()
        .works()
        .doc("Roles of this node: `broker`, `controller`, or both."),
    int("telemetry.max.bytes", 1_048_576)
        .at_least(1)
        .low()
        .works()
        .doc("Maximum size of a metrics payload pushed by a client."),
    string("telemetry.receiver.dir", "").null().own().works().doc(
        "Directory for client metrics (KIP-714), written as OTLP JSON lines to \
         `client-metrics-<node.id>.jsonl` for the OpenTelemetry Collector's `otlpjsonfile` \
         receiver. Files rotate at 64 MiB and three old ones are kept. If unset, client metrics \
         are not collected. Subscriptions (`kafka-client-metrics.sh`) select the metrics.",
    ),
    int("topic.policy.max.partitions", i32::MAX).at_least(1).cluster_wide().own().works().doc(
        "Maximum number of partitions that a topic can be created with or increased to. System \
         topics are exempt.",
    ),
    int("topic.policy.min.replication.factor", 1).at_least(1).cluster_wide().own().works().doc(
        "Minimum replication factor that a topic can be created with or lowered to. System topics \
         are exempt.",
    ),
    string("topic.policy.name.pattern", "")
        .valid(Valid::NamePattern)
        .cluster_wide()
        .own()
        .works()
        .doc(
            "Regular expression that the whole name of a new topic must match, without a tenant's \
             prefix. Empty allows any name. System topics are exempt.",
        ),
    boolean("unstable.api.versions.enable", false)
        .high()
        .internal()
        .works()
        .doc("Enable unstable API versions. For testing only."),
    boolean("unstable.feature.versions.enable", false)
        .high()
        .internal()
        .doc("Enable unstable feature levels. For testing only."),
];

//! Share groups and their coordinator.

use crate::setting::{Setting, boolean, int, list, short, string};
use crate::valid::Items;

/// The rows, by name.
pub(super) const ROWS: &[Setting] = &[
    boolean("errors.deadletterqueue.auto.create.topics.enable", false)
        .cluster_wide()
        .works()
        .doc("Create the dead letter topic of a share group if it does not exist."),
    string("errors.deadletterqueue.topic.name.prefix", "dlq.")
        .cluster_wide()
        .works()
        .doc("Required prefix of the names of dead letter topics. If empty, any name is allowed."),
    int("group.share.assignment.interval.ms", 1000)
        .at_least(0)
        .cluster_wide()
        .works()
        .doc("Default minimum interval between assignment updates of a share group."),
    boolean("group.share.assignor.offload.enable", true)
        .cluster_wide()
        .internal()
        .never()
        .doc("Run the assignor of share groups on a background thread."),
    list("group.share.assignors", "simple")
        .items(Items::SOME)
        .doc("Assignors of share groups; `simple` is the only one."),
    int("group.share.delivery.count.limit", 5).works().between(2, 10).doc(
        "Default maximum number of delivery attempts per record. If it is set, groups without a \
             dead letter topic drop a record at the limit, instead of parking it.",
    ),
    string(
        "group.share.dlq.manager.class.name",
        "org.apache.kafka.server.share.dlq.DefaultShareGroupDLQManager",
    )
    .internal()
    .never()
    .doc("Class that writes dead letters. Java classes are not loaded."),
    int("group.share.heartbeat.interval.ms", 5000)
        .at_least(1)
        .works()
        .doc("Default heartbeat interval of share group members."),
    int("group.share.initialize.retry.interval.ms", 30_000)
        .at_least(1)
        .low()
        .internal()
        .works()
        .doc("Backoff before the initialization of share partitions is retried."),
    int("group.share.max.assignment.interval.ms", 15_000)
        .at_least(0)
        .works()
        .doc("Maximum allowed `share.assignment.interval.ms`."),
    int("group.share.max.delivery.count.limit", 10)
        .between(5, 25)
        .works()
        .doc("Maximum allowed `share.delivery.count.limit`."),
    int("group.share.max.heartbeat.interval.ms", 15_000)
        .at_least(1)
        .works()
        .doc("Maximum allowed `share.heartbeat.interval.ms`."),
    int("group.share.max.partition.max.record.locks", 4000)
        .between(2000, 10_000)
        .works()
        .doc("Maximum allowed `share.partition.max.record.locks`."),
    int("group.share.max.record.lock.duration.ms", 60_000)
        .between(30_000, 3_600_000)
        .works()
        .doc("Maximum allowed `share.record.lock.duration.ms`."),
    int("group.share.max.session.timeout.ms", 60_000)
        .at_least(1)
        .works()
        .doc("Maximum allowed `share.session.timeout.ms`."),
    int("group.share.max.share.sessions", 2000)
        .works()
        .at_least(1)
        .doc("Maximum number of share sessions per broker."),
    int("group.share.max.size", 200)
        .between(1, 1000)
        .works()
        .doc("Maximum number of members in a share group."),
    int("group.share.min.assignment.interval.ms", 0)
        .at_least(0)
        .works()
        .doc("Minimum allowed `share.assignment.interval.ms`."),
    int("group.share.min.delivery.count.limit", 2)
        .between(2, 5)
        .works()
        .doc("Minimum allowed `share.delivery.count.limit`."),
    int("group.share.min.heartbeat.interval.ms", 5000)
        .at_least(1)
        .works()
        .doc("Minimum allowed `share.heartbeat.interval.ms`."),
    int("group.share.min.partition.max.record.locks", 100)
        .between(100, 2000)
        .works()
        .doc("Minimum allowed `share.partition.max.record.locks`."),
    int("group.share.min.record.lock.duration.ms", 15_000)
        .between(1000, 30_000)
        .works()
        .doc("Minimum allowed `share.record.lock.duration.ms`."),
    int("group.share.min.session.timeout.ms", 45_000)
        .at_least(1)
        .works()
        .doc("Minimum allowed `share.session.timeout.ms`."),
    int("group.share.partition.max.record.locks", 2000)
        .works()
        .between(100, 10_000)
        .doc("Default maximum number of in-flight records per share partition."),
    string(
        "group.share.persister.class.name",
        "org.apache.kafka.server.share.persister.DefaultStatePersister",
    )
    .internal()
    .never()
    .doc(
        "Class that stores the state of share groups. Java classes are \
         not loaded.",
    ),
    int("group.share.record.lock.duration.ms", 30_000)
        .works()
        .between(1000, 3_600_000)
        .doc("Default duration of the acquisition lock on a delivered record."),
    int("group.share.session.timeout.ms", 45_000)
        .at_least(1)
        .works()
        .doc("Default session timeout of share group members."),
    int("share.coordinator.append.linger.ms", -1)
        .works()
        .at_least(-1)
        .doc("Time the share coordinator batches records before writing; -1 adapts to load."),
    int("share.coordinator.cached.buffer.max.bytes", 1_048_588)
        .at_least(524_288)
        .cluster_wide()
        .never()
        .doc("Maximum size of a write buffer that the share coordinator reuses."),
    int("share.coordinator.cold.partition.snapshot.interval.ms", 300_000)
        .works()
        .at_least(1)
        .low()
        .internal()
        .doc("Interval between snapshots of idle share partitions."),
    int("share.coordinator.load.buffer.size", 5_242_880)
        .works()
        .at_least(1)
        .high()
        .doc("Read buffer size for loading a partition of the share state topic."),
    int("share.coordinator.snapshot.update.records.per.snapshot", 500)
        .works()
        .between(0, 500)
        .doc("Number of update records between snapshots of a share partition."),
    int("share.coordinator.state.topic.compression.codec", 0).works().high().doc(
        "Compression codec of the share state topic: 0 none, 1 gzip, 2 snappy, 3 lz4, 4 zstd.",
    ),
    short("share.coordinator.state.topic.min.isr", 2)
        .works()
        .at_least(1)
        .high()
        .doc("`min.insync.replicas` of the share state topic."),
    int("share.coordinator.state.topic.num.partitions", 50).works().at_least(1).high().doc(
        "Number of partitions of the share state topic. Do not change it after the topic is \
             created.",
    ),
    int("share.coordinator.state.topic.prune.interval.ms", 300_000)
        .works()
        .at_least(1)
        .low()
        .internal()
        .doc("Interval at which obsolete records are pruned from the share state topic."),
    short("share.coordinator.state.topic.replication.factor", 3).works().at_least(1).high().doc(
        "Replication factor of the share state topic. \
              Unless it is set, it follows the number of brokers, up to three.",
    ),
    int("share.coordinator.state.topic.segment.bytes", 104_857_600)
        .works()
        .at_least(1)
        .high()
        .doc("Segment size of the share state topic."),
    int("share.coordinator.threads", 1)
        .at_least(1)
        .never()
        .doc("Number of share coordinator threads."),
    int("share.coordinator.write.timeout.ms", 5000)
        .works()
        .at_least(1)
        .high()
        .doc("Timeout of share state writes."),
    int("share.fetch.purgatory.purge.interval.requests", 1000)
        .never()
        .doc("Purge interval of the share fetch purgatory, in requests."),
];

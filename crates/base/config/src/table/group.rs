//! Group coordinators: classic, consumer and streams groups, committed offsets.

use crate::setting::{Setting, boolean, class, int, list, long, short, string};
use crate::valid::{Items, Valid};

/// The rows, by name.
pub(super) const ROWS: &[Setting] = &[
    int("group.consumer.assignment.interval.ms", 1000)
        .at_least(0)
        .cluster_wide()
        .works()
        .doc("Default minimum interval between assignment updates of a consumer group."),
    boolean("group.consumer.assignor.offload.enable", true)
        .cluster_wide()
        .internal()
        .never()
        .doc("Run the assignor of consumer groups on a background thread."),
    list("group.consumer.assignors", "uniform,range").items(Items::SOME).works().doc(
        "Server-side assignors for consumer groups: `uniform`, `range`. The first is the default.",
    ),
    int("group.consumer.heartbeat.interval.ms", 5000)
        .at_least(1)
        .works()
        .doc("Default heartbeat interval of consumer group members."),
    int("group.consumer.max.assignment.interval.ms", 15_000)
        .at_least(0)
        .works()
        .doc("Maximum allowed `consumer.assignment.interval.ms`."),
    int("group.consumer.max.heartbeat.interval.ms", 15_000)
        .at_least(1)
        .works()
        .doc("Maximum allowed `consumer.heartbeat.interval.ms`."),
    int("group.consumer.max.session.timeout.ms", 60_000)
        .at_least(1)
        .works()
        .doc("Maximum allowed `consumer.session.timeout.ms`."),
    int("group.consumer.max.size", i32::MAX)
        .at_least(1)
        .works()
        .doc("Maximum number of members in a consumer group."),
    string("group.consumer.migration.policy", "bidirectional")
        .works()
        .valid(Valid::OneOfAnyCase(&["DISABLED", "DOWNGRADE", "UPGRADE", "BIDIRECTIONAL"]))
        .doc(
            "Allowed online migrations of the group protocol: `upgrade` (classic to consumer), \
             `downgrade`, `bidirectional` or `disabled`.",
        ),
    int("group.consumer.min.assignment.interval.ms", 0)
        .at_least(0)
        .works()
        .doc("Minimum allowed `consumer.assignment.interval.ms`."),
    int("group.consumer.min.heartbeat.interval.ms", 5000)
        .at_least(1)
        .works()
        .doc("Minimum allowed `consumer.heartbeat.interval.ms`."),
    int("group.consumer.min.session.timeout.ms", 45_000)
        .at_least(1)
        .works()
        .doc("Minimum allowed `consumer.session.timeout.ms`."),
    int("group.consumer.regex.refresh.interval.ms", 600_000)
        .at_least(10_000)
        .internal()
        .works()
        .doc("Interval at which regex subscriptions are re-evaluated."),
    int("group.consumer.session.timeout.ms", 45_000)
        .at_least(1)
        .works()
        .doc("Default session timeout of consumer group members."),
    int("group.coordinator.append.linger.ms", -1)
        .at_least(-1)
        .works()
        .doc("Time the group coordinator batches records before writing; -1 adapts to load."),
    int("group.coordinator.background.threads", 2)
        .at_least(1)
        .high()
        .never()
        .doc("Number of background threads of the group coordinator."),
    int("group.coordinator.cached.buffer.max.bytes", 1_048_588)
        .at_least(524_288)
        .cluster_wide()
        .never()
        .doc("Maximum size of a write buffer that the group coordinator reuses."),
    list("group.coordinator.rebalance.protocols", "classic,consumer,streams")
        .items(Items::some_among(&["consumer", "classic", "share", "streams"]))
        .works()
        .doc("Enabled rebalance protocols."),
    int("group.coordinator.threads", 4)
        .at_least(1)
        .high()
        .never()
        .doc("Number of group coordinator threads."),
    int("group.initial.rebalance.delay.ms", 3000)
        .works()
        .doc("Time an empty classic group waits for more members before its first rebalance."),
    int("group.max.session.timeout.ms", 1_800_000)
        .works()
        .doc("Maximum session timeout of classic group members."),
    int("group.max.size", i32::MAX)
        .at_least(1)
        .works()
        .doc("Maximum number of members in a classic group."),
    int("group.min.session.timeout.ms", 6000)
        .works()
        .doc("Minimum session timeout of classic group members."),
    long("group.streams.acceptable.recovery.lag", 10_000)
        .at_least(0)
        .internal()
        .works()
        .doc("Default changelog lag up to which a member reports a warm-up task as caught up."),
    int("group.streams.assignment.interval.ms", 1000)
        .at_least(0)
        .cluster_wide()
        .works()
        .doc("Default minimum interval between assignment updates of a streams group."),
    boolean("group.streams.assignor.offload.enable", true)
        .cluster_wide()
        .internal()
        .never()
        .doc("Run the assignor of streams groups on a background thread."),
    list("group.streams.assignors", "sticky")
        .items(Items::SOME)
        .works()
        .doc("Task assignors of streams groups; `sticky` is the only one."),
    int("group.streams.heartbeat.interval.ms", 5000)
        .at_least(1)
        .works()
        .doc("Default heartbeat interval of streams group members."),
    int("group.streams.initial.rebalance.delay.ms", 3000).at_least(0).works().doc(
        "Default time an empty streams group waits for more members before its first rebalance.",
    ),
    int("group.streams.max.assignment.interval.ms", 15_000)
        .at_least(0)
        .works()
        .doc("Maximum allowed `streams.assignment.interval.ms`."),
    int("group.streams.max.heartbeat.interval.ms", 15_000)
        .at_least(1)
        .works()
        .doc("Maximum allowed `streams.heartbeat.interval.ms`."),
    int("group.streams.max.session.timeout.ms", 60_000)
        .at_least(1)
        .works()
        .doc("Maximum allowed `streams.session.timeout.ms`."),
    int("group.streams.max.size", i32::MAX)
        .at_least(1)
        .works()
        .doc("Maximum number of members in a streams group."),
    int("group.streams.max.standby.replicas", 2)
        .at_least(0)
        .works()
        .doc("Maximum allowed `streams.num.standby.replicas`."),
    int("group.streams.max.warmup.replicas", 20)
        .at_least(0)
        .internal()
        .doc("Maximum allowed `streams.num.warmup.replicas`."),
    int("group.streams.min.assignment.interval.ms", 0)
        .at_least(0)
        .works()
        .doc("Minimum allowed `streams.assignment.interval.ms`."),
    int("group.streams.min.heartbeat.interval.ms", 5000)
        .at_least(1)
        .works()
        .doc("Minimum allowed `streams.heartbeat.interval.ms`."),
    int("group.streams.min.session.timeout.ms", 45_000)
        .at_least(1)
        .works()
        .doc("Minimum allowed `streams.session.timeout.ms`."),
    int("group.streams.min.task.offset.interval.ms", 15_000)
        .at_least(1)
        .internal()
        .works()
        .doc("Minimum allowed `streams.task.offset.interval.ms`."),
    int("group.streams.num.standby.replicas", 0)
        .at_least(0)
        .works()
        .doc("Default number of standby replicas per stateful task."),
    int("group.streams.num.warmup.replicas", 2)
        .at_least(0)
        .internal()
        .doc("Default maximum number of warm-up tasks. As in Kafka 4.4, none are assigned."),
    list("group.streams.rack.aware.assignment.tags", "")
        .items(Items::ANY)
        .low()
        .works()
        .doc("Default client tags over whose values the replicas of a stateful task are spread."),
    int("group.streams.session.timeout.ms", 45_000)
        .at_least(1)
        .works()
        .doc("Default session timeout of streams group members."),
    int("group.streams.task.offset.interval.ms", 60_000)
        .at_least(1)
        .internal()
        .works()
        .doc("Default interval at which members report the changelog offsets of their tasks."),
    class("group.streams.topology.description.plugin.class", "").null().never().doc(
        "Storage of the topology descriptions of streams groups. They are kept in memory whether \
         this is unset or `org.apache.kafka.server.streams.InMemoryTopologyDescriptionPlugin`. \
         Other classes are rejected.",
    ),
    int("offset.metadata.max.bytes", 4096)
        .high()
        .works()
        .doc("Maximum size of the metadata of a committed offset."),
    int("offsets.commit.timeout.ms", 5000)
        .at_least(1)
        .high()
        .works()
        .doc("Time an offset commit waits for the replicas of the offsets topic."),
    int("offsets.load.buffer.size", 5_242_880)
        .at_least(1)
        .high()
        .works()
        .doc("Read buffer size for loading a partition of the offsets topic."),
    long("offsets.retention.check.interval.ms", 600_000)
        .at_least(1)
        .high()
        .works()
        .doc("Interval between checks for expired offsets."),
    int("offsets.retention.minutes", 10_080).at_least(1).high().works().doc(
        "Retention of committed offsets after a group becomes empty, or after the commit for \
         consumers with manual assignment. Unless it is set, expired offsets are only hidden, and \
         a group that returns gets them again.",
    ),
    int("offsets.topic.compression.codec", 0)
        .high()
        .works()
        .doc("Compression codec of the offsets topic: 0 none, 1 gzip, 2 snappy, 3 lz4, 4 zstd."),
    int("offsets.topic.num.partitions", 50).at_least(1).high().works().doc(
        "Number of partitions of the offsets topic. Do not change it after the topic is \
             created.",
    ),
    short("offsets.topic.replication.factor", 3).at_least(1).high().works().doc(
        "Replication factor of the offsets topic. \
              Unless it is set, it follows the number of brokers, up to three.",
    ),
    int("offsets.topic.segment.bytes", 104_857_600)
        .at_least(1)
        .high()
        .works()
        .doc("Segment size of the offsets topic."),
];

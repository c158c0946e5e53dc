//! Log directories, segments, flushing, retention, compaction; and the defaults of topics.

use crate::setting::{Setting, boolean, double, int, list, long, string};
use crate::valid::{Items, Valid};

/// The rows, by name.
pub(super) const ROWS: &[Setting] = &[
    boolean("auto.create.topics.enable", true).high().works().doc(
        "Create a missing topic when a client requests its metadata and allows auto-creation.",
    ),
    int("compression.gzip.level", -1)
        .valid(Valid::GzipLevel)
        .cluster_wide()
        .works()
        .doc("gzip compression level used by the broker; -1 is the codec's default."),
    int("compression.lz4.level", 9)
        .between(1, 17)
        .cluster_wide()
        .doc("lz4 compression level used by the broker."),
    string("compression.type", "producer")
        .one_of(&["uncompressed", "zstd", "lz4", "snappy", "gzip", "producer"])
        .high()
        .cluster_wide()
        .works()
        .doc("Compression codec of stored batches; `producer` keeps the producer's codec."),
    int("compression.zstd.level", 3)
        .between(-131_072, 22)
        .cluster_wide()
        .works()
        .doc("zstd compression level used by the broker."),
    list("cordoned.log.dirs", "")
        .items(Items::ANY_OR_NULL)
        .per_broker()
        .works()
        .doc("Log directories that get no new partitions; `*` means all."),
    long("log.cleaner.backoff.ms", 15_000)
        .at_least(0)
        .cluster_wide()
        .works()
        .doc("Time the log cleaner sleeps when there is nothing to compact."),
    long("log.cleaner.dedupe.buffer.size", 134_217_728).cluster_wide().works().doc(
        "Total memory for key deduplication across all cleaner threads; at least 1 MiB per thread. \
         With less than 2 GiB of memory, the default shrinks in proportion.",
    ),
    long("log.cleaner.delete.retention.ms", 86_400_000).at_least(0).cluster_wide().works().doc(
        "Default of `delete.retention.ms`: retention of tombstones and transaction markers in \
         compacted topics.",
    ),
    boolean("log.cleaner.enable", true)
        .works()
        .doc("Enable the log cleaner, which compacts topics. Deprecated."),
    double("log.cleaner.io.buffer.load.factor", 0.9)
        .cluster_wide()
        .works()
        .doc("Maximum load factor of the deduplication buffer."),
    int("log.cleaner.io.buffer.size", 524_288)
        .at_least(0)
        .cluster_wide()
        .works()
        .doc("Total size of the I/O buffers across all cleaner threads."),
    double("log.cleaner.io.max.bytes.per.second", f64::MAX)
        .cluster_wide()
        .works()
        .doc("Throttle on the log cleaner's reads and writes."),
    long("log.cleaner.max.compaction.lag.ms", i64::MAX)
        .at_least(1)
        .cluster_wide()
        .works()
        .doc("Default of `max.compaction.lag.ms`: maximum time a record stays uncompacted."),
    double("log.cleaner.min.cleanable.ratio", 0.5).between(0, 1).cluster_wide().works().doc(
        "Default of `min.cleanable.dirty.ratio`: fraction of uncompacted bytes at which a log is \
         compacted.",
    ),
    long("log.cleaner.min.compaction.lag.ms", 0)
        .at_least(0)
        .cluster_wide()
        .works()
        .doc("Default of `min.compaction.lag.ms`: minimum time a record stays uncompacted."),
    int("log.cleaner.threads", 1)
        .at_least(0)
        .cluster_wide()
        .works()
        .doc("Number of log cleaner threads."),
    list("log.cleanup.policy", "delete")
        .items(Items::among(&["compact", "delete"]))
        .cluster_wide()
        .works()
        .doc(
            "Default of `cleanup.policy`: `delete` old segments, `compact` by key, both, or \
             neither.",
        ),
    list("log.dir", "/tmp/kafka-logs")
        .items(Items::SOME)
        .high()
        .works()
        .doc("Log directory if `log.dirs` is not set."),
    long("log.dir.failure.timeout.ms", 30_000).at_least(1).low().doc(
        "The broker shuts down if it cannot report a failed log directory to the controller \
         within this time.",
    ),
    list("log.dirs", "").null().items(Items::SOME_OR_NULL).high().works().doc(
        "Log directories; partitions are distributed across them. Under systemd, add those \
         outside /var/lib/ottla to `ReadWritePaths`.",
    ),
    long("log.dirs.min.free.bytes", -1).at_least(-1).own().works().doc(
        "Minimum free disk space per log directory. Below it, produce requests fail with a \
         retriable error, while fetches, offset commits and deletions continue. Followers stop at \
         half of it. -1: 5% of the disk, at most 1 GiB.",
    ),
    string("log.flush.before.ack", "leader")
        .valid(Valid::OneOfAnyCase(&["leader", "true", "false"]))
        .cluster_wide()
        .own()
        .works()
        .doc(
            "Which replicas flush a record before it is committed, so that acks=all is answered and \
             consumers get it. `leader`: it survives a power loss of all nodes. `true`: every \
             in-sync replica, so it also survives a lost disk at the same time. `false`: none, as \
             in Apache Kafka. `flush.messages=1` is `true` for one topic.",
        ),
    long("log.flush.interval.messages", i64::MAX).at_least(1).high().cluster_wide().works().doc(
        "Default of `flush.messages`: flush a log to disk after this \
         many records.",
    ),
    long("log.flush.interval.ms", 0).null().high().cluster_wide().works().doc(
        "Default of `flush.ms`: maximum time a record stays unflushed. If unset, \
         `log.flush.scheduler.interval.ms` applies.",
    ),
    int("log.flush.offset.checkpoint.interval.ms", 60_000)
        .at_least(0)
        .high()
        .works()
        .doc("Interval between checkpoints of the recovery points used after a crash."),
    long("log.flush.scheduler.interval.ms", i64::MAX).high().works().doc(
        "Default of `log.flush.interval.ms`. Ottla flushes logs when they are due, without \
         polling.",
    ),
    int("log.flush.start.offset.checkpoint.interval.ms", 60_000)
        .at_least(0)
        .high()
        .works()
        .doc("Interval between checkpoints of the log start offsets."),
    int("log.index.interval.bytes", 4096)
        .at_least(0)
        .cluster_wide()
        .works()
        .doc("Default of `index.interval.bytes`: bytes between offset index entries."),
    int("log.index.size.max.bytes", 10_485_760).at_least(4).cluster_wide().works().doc(
        "Default of `segment.index.bytes`: maximum size of an offset index; the segment rolls \
         when it is full.",
    ),
    long("log.initial.task.delay.ms", 30_000)
        .at_least(0)
        .low()
        .internal()
        .works()
        .doc("Delay of background log tasks after startup. For testing only."),
    long("log.local.retention.bytes", -2).at_least(-2).cluster_wide().works().doc(
        "Default of `local.retention.bytes`: local retention size with tiered storage; -2 uses \
         `log.retention.bytes`.",
    ),
    long("log.local.retention.ms", -2).at_least(-2).cluster_wide().works().doc(
        "Default of `local.retention.ms`: local retention time with tiered storage; -2 uses \
         `log.retention.ms`.",
    ),
    long("log.message.timestamp.after.max.ms", 3_600_000).at_least(0).cluster_wide().works().doc(
        "Default of `message.timestamp.after.max.ms`: how far a record's timestamp may be ahead \
         of the broker's clock.",
    ),
    long("log.message.timestamp.before.max.ms", i64::MAX).at_least(0).cluster_wide().works().doc(
        "Default of `message.timestamp.before.max.ms`: how far a record's timestamp may be behind \
         the broker's clock.",
    ),
    string("log.message.timestamp.type", "CreateTime")
        .one_of(&["CreateTime", "LogAppendTime"])
        .cluster_wide()
        .works()
        .doc(
            "Default of `message.timestamp.type`: the producer's create time or the log append \
             time.",
        ),
    boolean("log.preallocate", false)
        .cluster_wide()
        .doc("Default of `preallocate`: preallocate segment files at their full size."),
    long("log.remote.copy.lag.bytes", -1).at_least(-1).cluster_wide().works().doc(
        "Default of `remote.copy.lag.bytes`: the newer bytes that must follow a segment before it \
         is copied to remote storage.",
    ),
    long("log.remote.copy.lag.ms", 0).at_least(-1).cluster_wide().works().doc(
        "Default of `remote.copy.lag.ms`: the age at which a segment is copied to remote storage.",
    ),
    long("log.retention.bytes", -1)
        .high()
        .cluster_wide()
        .works()
        .doc("Default of `retention.bytes`: retention size per partition; -1 is unlimited."),
    long("log.retention.check.interval.ms", 300_000)
        .at_least(1)
        .works()
        .doc("Interval between checks for segments to delete."),
    int("log.retention.hours", 168).high().works().doc(
        "Retention time in hours, if neither `log.retention.ms` nor `log.retention.minutes` is \
         set.",
    ),
    int("log.retention.minutes", 0)
        .null()
        .high()
        .works()
        .doc("Retention time in minutes, if `log.retention.ms` is not set."),
    long("log.retention.ms", 0)
        .null()
        .high()
        .cluster_wide()
        .works()
        .doc("Default of `retention.ms`: retention time; -1 is unlimited."),
    int("log.roll.hours", 168)
        .at_least(1)
        .high()
        .works()
        .doc("Hours until a segment rolls, if `log.roll.ms` is not set."),
    int("log.roll.jitter.hours", 0).at_least(0).high().works().doc(
        "Maximum random jitter in hours subtracted from the roll time, if `log.roll.jitter.ms` is \
         not set.",
    ),
    long("log.roll.jitter.ms", 0).null().high().cluster_wide().works().doc(
        "Default of `segment.jitter.ms`: maximum random jitter subtracted from the roll time.",
    ),
    long("log.roll.ms", 0)
        .null()
        .high()
        .cluster_wide()
        .works()
        .doc("Default of `segment.ms`: time after which a segment rolls."),
    double("log.scrub.bytes.per.second", -1.0).at_least(-1).cluster_wide().own().works().doc(
        "Rate at which the scrubber verifies the checksums of closed segments, again and again. 0 \
         disables it. -1 checks each segment once a week, at 4 MiB/s. A corrupt batch is logged, \
         not served, and repaired from another replica.",
    ),
    int("log.segment.bytes", 1_073_741_824)
        .at_least(1_048_576)
        .high()
        .cluster_wide()
        .works()
        .doc("Default of `segment.bytes`: size at which a segment rolls."),
    long("log.segment.delete.delay.ms", 60_000).at_least(0).high().cluster_wide().works().doc(
        "Default of `file.delete.delay.ms`: delay before the files of a deleted segment are \
         removed.",
    ),
    list("lost.log.dirs", "").items(Items::ANY_OR_NULL).per_broker().own().works().doc(
        "IDs (`directory.id` in `meta.properties`) of permanently lost log directories. Their \
         partitions are recreated empty; otherwise they stay offline until the directory returns.",
    ),
    int("max.decompressed.message.bytes", 2_147_483_639)
        .between(1, 2_147_483_639)
        .cluster_wide()
        .works()
        .doc("Default of the topic setting: maximum decompressed size of one produced record."),
    int("message.max.bytes", 1_048_588)
        .at_least(0)
        .high()
        .cluster_wide()
        .works()
        .doc("Default of `max.message.bytes`: maximum size of a record batch, after compression."),
    int("num.partitions", 1)
        .at_least(1)
        .works()
        .doc("Default number of partitions of a new topic."),
    int("num.recovery.threads.per.data.dir", 2).at_least(1).high().cluster_wide().works().doc(
        "Number of threads per log directory that load logs at startup and flush them at shutdown.",
    ),
    int("trash.max.disk.percent", 100).between(0, 100).cluster_wide().own().works().doc(
        "Largest share of a log directory's disk that deleted data may use. Whatever the share, a \
         disk that is 80% full keeps deletions for an hour, and one that is almost full evicts them.",
    ),
    long("trash.retention.ms", 86_400_000)
        .at_least(0)
        .cluster_wide()
        .own()
        .works()
        .doc("How long deleted data can be restored. 0 turns the trash off, and erases it."),
];

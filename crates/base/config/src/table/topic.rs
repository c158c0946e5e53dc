//! Topic settings. What a topic does not set comes from the broker settings named as synonyms.

use crate::setting::{Setting, boolean, double, hours, int, list, long, minutes, same_as, string};
use crate::valid::{Items, Valid};

const TOPIC_NAME_STRATEGY: &str = "io.confluent.kafka.serializers.subject.TopicNameStrategy";
const SUBJECT_NAME_STRATEGIES: &[&str] = &[
    TOPIC_NAME_STRATEGY,
    "io.confluent.kafka.serializers.subject.RecordNameStrategy",
    "io.confluent.kafka.serializers.subject.TopicRecordNameStrategy",
];

/// The rows, by name.
pub(super) const ROWS: &[Setting] = &[
    list("cleanup.policy", "delete")
        .items(Items::among(&["compact", "delete"]))
        .synonyms(&[same_as("log.cleanup.policy")])
        .works()
        .doc("`delete` old segments, `compact` by key, both, or neither."),
    int("compression.gzip.level", -1)
        .valid(Valid::GzipLevel)
        .synonyms(&[same_as("compression.gzip.level")])
        .works()
        .doc("gzip compression level used by the broker; -1 is the codec's default."),
    int("compression.lz4.level", 9)
        .between(1, 17)
        .synonyms(&[same_as("compression.lz4.level")])
        .doc("lz4 compression level used by the broker."),
    string("compression.type", "producer")
        .one_of(&["uncompressed", "zstd", "lz4", "snappy", "gzip", "producer"])
        .synonyms(&[same_as("compression.type")])
        .works()
        .doc("Compression codec of stored batches; `producer` keeps the producer's codec."),
    boolean("compression.validate.records", true).own().works().doc(
        "Decompress produced batches to validate their records. With false, for trusted producers, \
         only the header and the CRC are checked, unless another setting needs the records.",
    ),
    int("compression.zstd.level", 3)
        .between(-131_072, 22)
        .synonyms(&[same_as("compression.zstd.level")])
        .works()
        .doc("zstd compression level used by the broker."),
    boolean("confluent.key.schema.validation", false)
        .own()
        .works()
        .doc("Like `confluent.value.schema.validation`, for record keys."),
    string("confluent.key.subject.name.strategy", TOPIC_NAME_STRATEGY)
        .one_of(SUBJECT_NAME_STRATEGIES)
        .own()
        .works()
        .doc("Like `confluent.value.subject.name.strategy`, for record keys."),
    boolean("confluent.value.schema.validation", false).own().works().doc(
        "Reject records whose value does not start with the ID of a schema registered for the \
         topic. With `schema.validation.strict`, the payload is validated too.",
    ),
    string("confluent.value.subject.name.strategy", TOPIC_NAME_STRATEGY)
        .one_of(SUBJECT_NAME_STRATEGIES)
        .own()
        .works()
        .doc("Subject name strategy for value schemas: by topic name, record name, or both."),
    long("delete.retention.ms", 86_400_000)
        .at_least(0)
        .synonyms(&[same_as("log.cleaner.delete.retention.ms")])
        .works()
        .doc(
            "Retention of tombstones and transaction markers in a compacted topic. Unless it is set, \
             they stay up to 35 days longer for a group that has not read them.",
        ),
    string("deletion.protection", "auto").one_of(&["auto", "true", "false"]).own().works().doc(
        "Reject the deletion of the topic or its records, and settings that would remove records. \
         `auto` protects only the topics of services.",
    ),
    string("encryption.key", "").own().works().doc(
        "The key in the key store under which the topic's records are encrypted at rest. It can \
         only be set when the topic is created. If empty, they are not encrypted.",
    ),
    boolean("errors.deadletterqueue.group.enable", false)
        .works()
        .doc("Allow share groups to use this topic as their dead letter topic."),
    long("file.delete.delay.ms", 60_000)
        .at_least(0)
        .synonyms(&[same_as("log.segment.delete.delay.ms")])
        .works()
        .doc("Delay before the files of a deleted segment are removed."),
    long("flush.messages", i64::MAX)
        .at_least(1)
        .synonyms(&[same_as("log.flush.interval.messages")])
        .works()
        .doc(
            "Flush to disk after this many records. By default the operating system \
             decides.",
        ),
    long("flush.ms", i64::MAX)
        .at_least(0)
        .synonyms(&[same_as("log.flush.interval.ms"), same_as("log.flush.scheduler.interval.ms")])
        .works()
        .doc("Maximum time a record stays unflushed. By default the operating system decides."),
    list("follower.replication.throttled.replicas", "")
        .valid(Valid::ThrottledReplicas)
        .works()
        .doc(
            "Replicas throttled by `follower.replication.throttled.rate`: `*`, or \
             `partition:broker,...`.",
        ),
    int("index.interval.bytes", 4096)
        .at_least(0)
        .synonyms(&[same_as("log.index.interval.bytes")])
        .works()
        .doc("Bytes between offset index entries."),
    int("internal.segment.bytes", 0)
        .null()
        .internal()
        .works()
        .doc("Overrides `segment.bytes`. For testing only."),
    boolean("key.remapping.enable", false).own().works().doc(
        "Allow more partitions although the topic is compacted and has records, or a queue reads it \
         in key order. Keys then map to other partitions; `ottla topic repartition` avoids that.",
    ),
    list("leader.replication.throttled.replicas", "").valid(Valid::ThrottledReplicas).works().doc(
        "Replicas throttled by `leader.replication.throttled.rate`: `*`, or \
         `partition:broker,...`.",
    ),
    long("local.retention.bytes", -2)
        .at_least(-2)
        .synonyms(&[same_as("log.local.retention.bytes")])
        .works()
        .doc("Local retention size with tiered storage; -2 uses `retention.bytes`."),
    long("local.retention.ms", -2)
        .at_least(-2)
        .synonyms(&[same_as("log.local.retention.ms")])
        .works()
        .doc("Local retention time with tiered storage; -2 uses `retention.ms`."),
    long("max.compaction.lag.ms", i64::MAX)
        .at_least(1)
        .synonyms(&[same_as("log.cleaner.max.compaction.lag.ms")])
        .works()
        .doc("Maximum time a record stays uncompacted."),
    int("max.decompressed.message.bytes", 2_147_483_639)
        .between(1, 2_147_483_639)
        .synonyms(&[same_as("max.decompressed.message.bytes")])
        .works()
        .doc("Maximum decompressed size of one record in a compressed batch that is produced."),
    int("max.message.bytes", 1_048_588)
        .at_least(0)
        .synonyms(&[same_as("message.max.bytes")])
        .works()
        .doc("Maximum size of a record batch, after compression."),
    long("message.timestamp.after.max.ms", 3_600_000)
        .at_least(0)
        .synonyms(&[same_as("log.message.timestamp.after.max.ms")])
        .works()
        .doc(
            "How far a record's timestamp may be ahead of the broker's clock. Ignored with \
             `LogAppendTime`.",
        ),
    long("message.timestamp.before.max.ms", i64::MAX)
        .at_least(0)
        .synonyms(&[same_as("log.message.timestamp.before.max.ms")])
        .works()
        .doc(
            "How far a record's timestamp may be behind the broker's clock. Ignored with \
             `LogAppendTime`.",
        ),
    string("message.timestamp.type", "CreateTime")
        .one_of(&["CreateTime", "LogAppendTime"])
        .synonyms(&[same_as("log.message.timestamp.type")])
        .works()
        .doc("Timestamp of records: the producer's create time or the log append time."),
    double("min.cleanable.dirty.ratio", 0.5)
        .between(0, 1)
        .synonyms(&[same_as("log.cleaner.min.cleanable.ratio")])
        .works()
        .doc("Fraction of uncompacted bytes at which the log is compacted."),
    long("min.compaction.lag.ms", 0)
        .at_least(0)
        .synonyms(&[same_as("log.cleaner.min.compaction.lag.ms")])
        .works()
        .doc("Minimum time a record stays uncompacted."),
    int("min.insync.replicas", 1)
        .at_least(1)
        .synonyms(&[same_as("min.insync.replicas")])
        .works()
        .doc(
            "Minimum number of in-sync replicas for a write with acks=all; with fewer, the write \
             is rejected. Unless it is set here or for the brokers, it is 2 with three or more replicas.",
        ),
    string("mirror.link", "").own().works().doc(
        "The mirror link that writes to this topic; clients cannot. `ottla mirror` sets and removes \
         it.",
    ),
    boolean("preallocate", false)
        .synonyms(&[same_as("log.preallocate")])
        .doc("Preallocate segment files at their full size."),
    long("remote.copy.lag.bytes", -1)
        .at_least(-1)
        .synonyms(&[same_as("log.remote.copy.lag.bytes")])
        .works()
        .doc(
            "Copy a segment to remote storage once this many newer bytes follow it, or after \
             `remote.copy.lag.ms`. 0 copies at once; -1 uses `local.retention.bytes`.",
        ),
    long("remote.copy.lag.ms", 0)
        .at_least(-1)
        .synonyms(&[same_as("log.remote.copy.lag.ms")])
        .works()
        .doc(
            "Copy a segment to remote storage once its newest record is this old, or after \
             `remote.copy.lag.bytes`. 0 copies at once; -1 uses `local.retention.ms`.",
        ),
    boolean("remote.log.copy.disable", false)
        .works()
        .doc("Stop copying segments to remote storage; existing remote data stays readable."),
    boolean("remote.log.delete.on.disable", false)
        .works()
        .doc("Delete remote data when `remote.storage.enable` is turned off."),
    boolean("remote.storage.enable", false).works().doc("Enable tiered storage for the topic."),
    long("retention.bytes", -1)
        .synonyms(&[same_as("log.retention.bytes")])
        .works()
        .doc("Retention size per partition; -1 is unlimited."),
    long("retention.ms", 604_800_000)
        .at_least(-1)
        .synonyms(&[
            same_as("log.retention.ms"),
            minutes("log.retention.minutes"),
            hours("log.retention.hours"),
        ])
        .works()
        .doc("Retention time, from a record's arrival or its later timestamp; -1 is unlimited."),
    boolean("schema.validation.strict", false).own().works().doc(
        "With `confluent.key.schema.validation` or `confluent.value.schema.validation`: reject \
         records that do not match their schema, and report the invalid field.",
    ),
    int("segment.bytes", 1_073_741_824)
        .at_least(1_048_576)
        .synonyms(&[same_as("log.segment.bytes")])
        .works()
        .doc("Size at which a segment rolls."),
    int("segment.index.bytes", 10_485_760)
        .at_least(4)
        .synonyms(&[same_as("log.index.size.max.bytes")])
        .works()
        .doc("Maximum size of an offset index; the segment rolls when it is full."),
    long("segment.jitter.ms", 0)
        .at_least(0)
        .synonyms(&[same_as("log.roll.jitter.ms"), hours("log.roll.jitter.hours")])
        .works()
        .doc("Maximum random jitter subtracted from the segment roll time."),
    long("segment.ms", 604_800_000)
        .at_least(1)
        .synonyms(&[same_as("log.roll.ms"), hours("log.roll.hours")])
        .works()
        .doc(
            "Time after which a segment rolls. Unless it is set, a segment also rolls after a fifth \
             of `retention.ms`, but not before ten minutes.",
        ),
    string("trash.keep.records", "auto").one_of(&["auto", "true", "false"]).own().works().doc(
        "Keep the records that DeleteRecords or a shorter retention removes in the trash. `auto` \
         keeps them except in the repartition and subscription topics of Kafka Streams.",
    ),
    boolean("unclean.leader.election.enable", false)
        .synonyms(&[same_as("unclean.leader.election.enable")])
        .works()
        .doc(
            "Allow an out-of-sync replica to become leader as a last resort, which can lose \
             records.",
        ),
];

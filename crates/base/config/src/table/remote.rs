//! Tiered storage.

use crate::setting::{Setting, boolean, double, int, long, string};
use crate::valid::Valid;

/// The rows, by name.
pub(super) const ROWS: &[Setting] = &[
    int("remote.fetch.max.wait.ms", 500)
        .at_least(1)
        .cluster_wide()
        .works()
        .doc("Maximum time a fetch waits for remote storage."),
    long("remote.list.offsets.request.timeout.ms", 30_000)
        .at_least(1)
        .cluster_wide()
        .works()
        .doc("Maximum time a ListOffsets request waits for remote storage."),
    long("remote.log.cache.bytes", 1_073_741_824)
        .at_least(1)
        .own()
        .works()
        .doc("Disk space for data that was read from remote storage, in the first log directory."),
    boolean("remote.log.compaction.enable", false).own().works().doc(
        "Allow tiered storage for compacted topics. Apache Kafka brokers cannot serve such topics.",
    ),
    long("remote.log.index.file.cache.total.size.bytes", 1_073_741_824)
        .at_least(1)
        .low()
        .cluster_wide()
        .never()
        .doc("Disk space for cached indexes of remote segments."),
    long("remote.log.index.file.cache.ttl.ms", 900_000).at_least(-1).low().internal().never().doc(
        "Idle time after which a cached remote index is evicted; -1 disables eviction by time.",
    ),
    int("remote.log.manager.copier.thread.pool.size", 10)
        .at_least(1)
        .cluster_wide()
        .works()
        .doc("Number of partitions that copy segments to remote storage at the same time."),
    long("remote.log.manager.copy.max.bytes.per.second", i64::MAX)
        .at_least(1)
        .cluster_wide()
        .works()
        .doc("Quota for copying to remote storage."),
    int("remote.log.manager.copy.quota.window.num", 11)
        .at_least(1)
        .works()
        .doc("Number of samples for the remote copy quota."),
    int("remote.log.manager.copy.quota.window.size.seconds", 1)
        .at_least(1)
        .works()
        .doc("Sample length for the remote copy quota."),
    int("remote.log.manager.expiration.thread.pool.size", 10)
        .at_least(1)
        .cluster_wide()
        .never()
        .doc("Number of threads that delete expired remote segments."),
    long("remote.log.manager.fetch.max.bytes.per.second", i64::MAX)
        .at_least(1)
        .cluster_wide()
        .works()
        .doc("Quota for fetching from remote storage."),
    int("remote.log.manager.fetch.quota.window.num", 11)
        .at_least(1)
        .works()
        .doc("Number of samples for the remote fetch quota."),
    int("remote.log.manager.fetch.quota.window.size.seconds", 1)
        .at_least(1)
        .works()
        .doc("Sample length for the remote fetch quota."),
    int("remote.log.manager.follower.thread.pool.size", 2)
        .at_least(1)
        .cluster_wide()
        .never()
        .doc("Number of threads that track remote segments for followers."),
    long("remote.log.manager.task.interval.ms", 30_000)
        .at_least(1)
        .low()
        .works()
        .doc("Interval between checks for segments to copy to or delete from remote storage."),
    long("remote.log.manager.task.retry.backoff.max.ms", 30_000)
        .at_least(1)
        .low()
        .internal()
        .never()
        .doc("Maximum retry backoff of remote storage tasks."),
    long("remote.log.manager.task.retry.backoff.ms", 500)
        .at_least(1)
        .low()
        .internal()
        .never()
        .doc("Initial retry backoff of remote storage tasks."),
    double("remote.log.manager.task.retry.jitter", 0.2)
        .valid(Valid::BetweenDecimals(0, 0.5))
        .low()
        .internal()
        .never()
        .doc("Jitter of the retry backoff of remote storage tasks."),
    int("remote.log.manager.thread.pool.size", 2)
        .at_least(1)
        .never()
        .doc("Legacy size of the remote storage thread pool."),
    int("remote.log.metadata.custom.metadata.max.bytes", 128).at_least(0).low().never().doc(
        "Maximum size of the custom metadata that a remote storage plugin attaches to a \
             segment.",
    ),
    string(
        "remote.log.metadata.manager.class.name",
        "org.apache.kafka.server.log.remote.metadata.storage.TopicBasedRemoteLogMetadataManager",
    )
    .valid(Valid::NonEmpty)
    .works()
    .doc("RemoteLogMetadataManager class; only the default is supported."),
    string("remote.log.metadata.manager.class.path", "")
        .null()
        .never()
        .doc("Class path of the RemoteLogMetadataManager."),
    string("remote.log.metadata.manager.impl.prefix", "rlmm.config.")
        .valid(Valid::NonEmpty)
        .works()
        .doc("Prefix of the RemoteLogMetadataManager's settings."),
    string("remote.log.metadata.manager.listener.name", "")
        .null()
        .valid(Valid::NonEmpty)
        .never()
        .doc("Listener that the RemoteLogMetadataManager connects to."),
    int("remote.log.reader.max.pending.tasks", 100)
        .at_least(1)
        .never()
        .doc("Maximum number of queued remote reads."),
    int("remote.log.reader.threads", 10)
        .at_least(1)
        .cluster_wide()
        .never()
        .doc("Number of threads that read from remote storage."),
    string("remote.log.storage.manager.class.name", "").null().valid(Valid::NonEmpty).works().doc(
        "RemoteStorageManager class: Aiven's or Apache Kafka's `LocalTieredStorage`. Both are \
             built in.",
    ),
    string("remote.log.storage.manager.class.path", "")
        .null()
        .never()
        .doc("Class path of the RemoteStorageManager."),
    string("remote.log.storage.manager.impl.prefix", "rsm.config.")
        .valid(Valid::NonEmpty)
        .works()
        .doc("Prefix of the RemoteStorageManager's settings."),
    boolean("remote.log.storage.system.enable", false).works().doc("Enable tiered storage."),
    string("remote.log.storage.url", "").own().works().doc(
        "The object store for tiered storage: `s3://bucket/prefix`, `gs://`, `az://` or `file://`. \
         Implies `remote.log.storage.system.enable`.",
    ),
    long("remote.log.sweep.grace.ms", 3_600_000)
        .at_least(0)
        .own()
        .works()
        .doc("Minimum age of an orphaned object before the sweep deletes it."),
    long("remote.log.sweep.interval.ms", 21_600_000)
        .at_least(0)
        .own()
        .works()
        .doc("Interval between sweeps for orphaned and missing remote objects; 0 disables them."),
];

//! Replicas: fetching, in-sync sets, leadership.

use crate::setting::{Setting, boolean, int, long, string};

/// The rows, by name.
pub(super) const ROWS: &[Setting] = &[
    boolean("auto.leader.rebalance.enable", true)
        .high()
        .works()
        .doc("Automatically move leadership back to the preferred replicas."),
    long("cluster.bootstrap.delay.ms", 3_000).at_least(0).own().works().doc(
        "How long an empty node that was started with `--listen` or `--secure` listens for \
         members of an existing cluster before it forms a new one. Loopback listeners do not wait.",
    ),
    boolean("cluster.bootstrap.enable", true).own().works().doc(
        "Whether a node with empty log directories may form a new cluster. Turn it off once the \
         cluster exists: an empty node then only joins.",
    ),
    int("controller.socket.timeout.ms", 30_000)
        .never()
        .doc("Socket timeout of controller-to-broker connections."),
    boolean("coordinator.standby.enable", true).own().works().doc(
        "Followers of internal topics keep group and transaction state in memory for fast \
         coordinator failover. Otherwise they load it when elected.",
    ),
    int("default.replication.factor", 1).works().doc(
        "Default replication factor of a new topic. Unless it is set, a topic gets one replica per \
         broker, up to three, and grows with the cluster.",
    ),
    int("delete.records.purgatory.purge.interval.requests", 1)
        .never()
        .doc("Purge interval of the DeleteRecords purgatory, in requests."),
    int("fetch.max.bytes", 57_671_680)
        .at_least(1024)
        .works()
        .doc("Maximum bytes of records per fetch response, regardless of the consumer's limit."),
    int("fetch.purgatory.purge.interval.requests", 1000)
        .never()
        .doc("Purge interval of the fetch purgatory, in requests."),
    boolean("follower.fetch.last.tiered.offset.enable", false)
        .cluster_wide()
        .works()
        .doc("Start a new follower from the leader's last tiered offset."),
    long("leader.imbalance.check.interval.seconds", 300)
        .at_least(1)
        .high()
        .works()
        .doc("Interval between checks for leader imbalance."),
    int("max.incremental.fetch.session.cache.slots", 1000)
        .at_least(0)
        .works()
        .doc("Maximum number of cached incremental fetch sessions."),
    int("min.insync.replicas", 1).at_least(1).high().cluster_wide().works().doc(
        "Default of `min.insync.replicas` for topics: minimum number of in-sync replicas for a \
         write with acks=all. Unless it is set, a topic with three or more replicas needs 2.",
    ),
    int("num.replica.alter.log.dirs.threads", 0).null().high().works().doc(
        "Number of concurrent replica moves between log directories; by default one per directory.",
    ),
    int("num.replica.fetchers", 1)
        .at_least(1)
        .high()
        .cluster_wide()
        .works()
        .doc("Number of replica fetchers per source broker."),
    int("producer.purgatory.purge.interval.requests", 1000)
        .never()
        .doc("Purge interval of the produce purgatory, in requests."),
    int("replica.fetch.backoff.ms", 1000)
        .at_least(0)
        .works()
        .doc("Backoff after a failed replica fetch."),
    int("replica.fetch.max.bytes", 1_048_576).at_least(0).works().doc(
        "Maximum bytes per partition in a replica fetch; a larger first batch is still returned.",
    ),
    int("replica.fetch.min.bytes", 1)
        .high()
        .works()
        .doc("Minimum bytes a replica fetch waits for, up to `replica.fetch.wait.max.ms`."),
    int("replica.fetch.response.max.bytes", 10_485_760)
        .at_least(0)
        .works()
        .doc("Maximum bytes per replica fetch response."),
    int("replica.fetch.wait.max.ms", 500)
        .high()
        .works()
        .doc("Maximum wait time of a replica fetch. Must not exceed `replica.lag.time.max.ms`."),
    long("replica.high.watermark.checkpoint.interval.ms", 5000)
        .high()
        .works()
        .doc("Interval between high watermark checkpoints."),
    long("replica.lag.time.max.ms", 30_000).high().works().doc(
        "A follower is removed from the ISR if it has not caught up for this long, or has not \
         fetched for `broker.session.timeout.ms`.",
    ),
    string("replica.selector.class", "")
        .null()
        .works()
        .doc("Selects the replica that a consumer fetches from; by default the leader."),
    int("replica.socket.receive.buffer.bytes", 65_536)
        .high()
        .doc("Socket receive buffer size for replication."),
    int("replica.socket.timeout.ms", 30_000)
        .high()
        .works()
        .doc("Timeout of replica fetches; at least `replica.fetch.wait.max.ms`."),
    int("request.timeout.ms", 30_000).high().works().doc("Timeout of requests to other nodes."),
    boolean("unclean.leader.election.enable", false).high().cluster_wide().works().doc(
        "Allow an out-of-sync replica to become leader as a last resort, which can lose records.",
    ),
    long("unclean.leader.election.interval.ms", 300_000)
        .at_least(1)
        .internal()
        .works()
        .doc("Interval between checks for leaderless partitions that allow unclean election."),
    long("unclean.recovery.timeout.ms", 60_000).at_least(0).own().works().doc(
        "How long the controller waits for all replicas of a partition that has no in-sync or \
         eligible replica, before it elects the longest log among those that are online. Unless \
         this is set, it waits on while a missing replica may have the only copy of a flushed record.",
    ),
];

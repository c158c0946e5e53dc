//! Settings of one group, changed with `kafka-configs --entity-type groups`.

use crate::setting::{Setting, boolean, int, list, long, same_as, string};
use crate::valid::{Items, Valid};

/// The rows, by name.
pub(super) const ROWS: &[Setting] = &[
    int("consumer.assignment.interval.ms", 1000)
        .at_least(0)
        .works()
        .synonyms(&[same_as("group.consumer.assignment.interval.ms")])
        .doc("Minimum interval between assignment updates of the consumer group."),
    boolean("consumer.assignor.offload.enable", true)
        .internal()
        .never()
        .synonyms(&[same_as("group.consumer.assignor.offload.enable")])
        .doc("Run the assignor of the consumer group on a background thread."),
    int("consumer.heartbeat.interval.ms", 5000)
        .at_least(1)
        .works()
        .synonyms(&[same_as("group.consumer.heartbeat.interval.ms")])
        .doc("Heartbeat interval of the consumer group's members."),
    int("consumer.session.timeout.ms", 45_000)
        .at_least(1)
        .works()
        .synonyms(&[same_as("group.consumer.session.timeout.ms")])
        .doc("Session timeout of the consumer group's members."),
    boolean("errors.deadletterqueue.copy.record.enable", false)
        .works()
        .doc("Copy the key, value and headers of a record into its dead letter."),
    string("errors.deadletterqueue.topic.name", "").works().doc(
        "Dead letter topic of the share group, for records that are rejected, expire, or reach \
         the delivery limit. It needs `errors.deadletterqueue.group.enable`. If set to the empty \
         string, such records are dropped.",
    ),
    long("queue.backoff.max.ms", 600_000)
        .at_least(0)
        .own()
        .works()
        .doc("Upper limit of the back-off between two delivery attempts."),
    long("queue.backoff.ms", 0)
        .at_least(0)
        .own()
        .works()
        .doc("Back-off after the first failed delivery attempt. It doubles with each attempt."),
    long("queue.delay.ms", 0)
        .at_least(0)
        .own()
        .works()
        .doc("Time from a record's timestamp to its first delivery."),
    int("queue.delivery.limit", -1).between(-1, 32_767).own().works().doc(
        "Maximum number of delivery attempts per record; 0 for no limit, -1 for \
         `share.delivery.count.limit`.",
    ),
    boolean("queue.headers.enable", false).own().works().doc(
        "Honor the record headers `ottla.delay.ms`, `ottla.deliver.at`, `ottla.ttl.ms` and \
         `ottla.expires.at`.",
    ),
    int("queue.max.record.locks", -1).between(-1, 200_000).own().works().doc(
        "Maximum number of records per partition that consumers hold; -1 or 0 for \
         `share.partition.max.record.locks`.",
    ),
    string("queue.order", "none").one_of(&["none", "key"]).own().works().doc(
        "With `key`, a record is delivered only after all earlier records with its key in its \
         partition are finished.",
    ),
    string("queue.principal", "").own().works().doc(
        "Principal whose ACLs apply to the queue's dead letters and trimming, or `system`. The \
         cluster sets it to whoever sets those up. Naming another one requires Alter on the \
         cluster or the use of that service account.",
    ),
    string("queue.principal.groups", "")
        .own()
        .works()
        .doc("Groups in the token of `queue.principal`, and set with it."),
    string("queue.principal.host", "")
        .own()
        .works()
        .doc("Client address for the ACLs of `queue.principal`, and set with it."),
    string("queue.principal.id", "")
        .own()
        .works()
        .doc("Distinguishes `queue.principal` from other users of that name, and is set with it."),
    string("queue.priority", "none").one_of(&["none", "header", "partition"]).own().works().doc(
        "Source of priorities: the record header `ottla.priority` (0 to 255), or the partition \
         number. Higher numbers are delivered first.",
    ),
    list("queue.topics", "").items(Items::ANY).own().works().doc(
        "Topics in which the share group has a position, and records expire, even without \
         consumers.",
    ),
    boolean("queue.trim.enable", false).own().works().doc(
        "Delete records from `queue.topics` once the share group has finished them, and the \
         unexpired groups of these topics have read them or are 1 GiB behind in a partition.",
    ),
    long("queue.ttl.ms", -1).at_least(-1).own().works().doc(
        "Time from the end of a record's delay, or else from its timestamp, to its expiry; -1 for \
         never.",
    ),
    int("queue.window.records", 10_000).between(2, 50_000).own().works().doc(
        "Maximum number of records per partition that the leader reads ahead. Held, delayed and \
         backed-off records do not count.",
    ),
    int("share.assignment.interval.ms", 1000)
        .at_least(0)
        .works()
        .synonyms(&[same_as("group.share.assignment.interval.ms")])
        .doc("Minimum interval between assignment updates of the share group."),
    boolean("share.assignor.offload.enable", true)
        .internal()
        .never()
        .synonyms(&[same_as("group.share.assignor.offload.enable")])
        .doc("Run the assignor of the share group on a background thread."),
    string("share.auto.offset.reset", "latest").works().valid(Valid::OffsetReset).doc(
        "Initial offset of the share group in a partition: `latest`, `earliest`, or \
         `by_duration:` with an ISO 8601 duration.",
    ),
    int("share.delivery.count.limit", 5)
        .works()
        .at_least(2)
        .synonyms(&[same_as("group.share.delivery.count.limit")])
        .doc(
            "Maximum number of delivery attempts per record. Without a dead letter topic, a record \
             is then dropped if a limit is set, and parked otherwise.",
        ),
    int("share.heartbeat.interval.ms", 5000)
        .at_least(1)
        .works()
        .synonyms(&[same_as("group.share.heartbeat.interval.ms")])
        .doc("Heartbeat interval of the share group's members."),
    string("share.isolation.level", "read_committed")
        .works()
        .one_of(&["read_committed", "read_uncommitted"])
        .doc(
            "Isolation level: whether the share group reads records of open and aborted \
             transactions.",
        ),
    int("share.partition.max.record.locks", 2000)
        .works()
        .at_least(100)
        .synonyms(&[same_as("group.share.partition.max.record.locks")])
        .doc("Maximum number of in-flight records per partition."),
    int("share.record.lock.duration.ms", 30_000)
        .works()
        .at_least(1000)
        .synonyms(&[same_as("group.share.record.lock.duration.ms")])
        .doc("Duration of the acquisition lock on a delivered record."),
    boolean("share.renew.acknowledge.enable", true)
        .works()
        .doc("Allow consumers to renew the acquisition lock on a record."),
    int("share.session.timeout.ms", 45_000)
        .at_least(1)
        .works()
        .synonyms(&[same_as("group.share.session.timeout.ms")])
        .doc("Session timeout of the share group's members."),
    long("streams.acceptable.recovery.lag", 10_000)
        .at_least(0)
        .internal()
        .works()
        .synonyms(&[same_as("group.streams.acceptable.recovery.lag")])
        .doc("Changelog lag up to which a member reports a warm-up task as caught up."),
    int("streams.assignment.interval.ms", 1000)
        .works()
        .at_least(0)
        .synonyms(&[same_as("group.streams.assignment.interval.ms")])
        .doc("Minimum interval between assignment updates of the streams group."),
    string("streams.assignor.name", "sticky")
        .works()
        .synonyms(&[same_as("group.streams.assignors")])
        .doc("Task assignor of the streams group; `sticky` is the only one."),
    boolean("streams.assignor.offload.enable", true)
        .internal()
        .never()
        .synonyms(&[same_as("group.streams.assignor.offload.enable")])
        .doc("Run the assignor of the streams group on a background thread."),
    int("streams.heartbeat.interval.ms", 5000)
        .works()
        .at_least(1)
        .synonyms(&[same_as("group.streams.heartbeat.interval.ms")])
        .doc("Heartbeat interval of the streams group's members."),
    int("streams.initial.rebalance.delay.ms", 3000)
        .works()
        .at_least(0)
        .synonyms(&[same_as("group.streams.initial.rebalance.delay.ms")])
        .doc("Time the empty streams group waits for more members before its first rebalance."),
    int("streams.num.standby.replicas", 0)
        .works()
        .at_least(0)
        .synonyms(&[same_as("group.streams.num.standby.replicas")])
        .doc("Number of standby replicas per stateful task."),
    int("streams.num.warmup.replicas", 2)
        .at_least(0)
        .internal()
        .synonyms(&[same_as("group.streams.num.warmup.replicas")])
        .doc("Maximum number of warm-up tasks. As in Kafka 4.4, none are assigned."),
    list("streams.rack.aware.assignment.tags", "")
        .items(Items::ANY)
        .low()
        .works()
        .synonyms(&[same_as("group.streams.rack.aware.assignment.tags")])
        .doc("Client tags over whose values the replicas of a stateful task are spread."),
    int("streams.session.timeout.ms", 45_000)
        .works()
        .at_least(1)
        .synonyms(&[same_as("group.streams.session.timeout.ms")])
        .doc("Session timeout of the streams group's members."),
    int("streams.task.offset.interval.ms", 60_000)
        .at_least(1)
        .internal()
        .works()
        .synonyms(&[same_as("group.streams.task.offset.interval.ms")])
        .doc("Interval at which members report the changelog offsets of their tasks."),
];

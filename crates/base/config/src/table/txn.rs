//! Transactions and idempotent producers.

use crate::setting::{Setting, boolean, int, short};

/// The rows, by name.
pub(super) const ROWS: &[Setting] = &[
    int("add.partitions.to.txn.retry.backoff.max.ms", 100).at_least(0).high().works().doc(
        "Maximum time the broker retries adding partitions to a transaction while the previous \
         one completes.",
    ),
    int("add.partitions.to.txn.retry.backoff.ms", 20)
        .at_least(1)
        .high()
        .works()
        .doc("Backoff between retries of adding partitions to a transaction."),
    int("producer.id.expiration.check.interval.ms", 600_000)
        .at_least(1)
        .low()
        .internal()
        .works()
        .doc("Interval between checks for expired producer IDs."),
    int("producer.id.expiration.ms", 86_400_000)
        .at_least(1)
        .low()
        .cluster_wide()
        .works()
        .doc("Time after a producer's last write until its producer ID expires."),
    int("transaction.abort.timed.out.transaction.cleanup.interval.ms", 10_000)
        .at_least(1)
        .low()
        .works()
        .doc("Interval between checks for timed-out transactions."),
    int("transaction.max.timeout.ms", 900_000)
        .at_least(1)
        .high()
        .works()
        .doc("Maximum transaction timeout that a producer may request."),
    boolean("transaction.partition.verification.enable", true).low().cluster_wide().works().doc(
        "Verify with the coordinator that a partition is part of the transaction before writing \
         to it.",
    ),
    int("transaction.remove.expired.transaction.cleanup.interval.ms", 3_600_000)
        .at_least(1)
        .low()
        .works()
        .doc("Interval between checks for expired transactional IDs."),
    int("transaction.state.log.load.buffer.size", 5_242_880)
        .at_least(1)
        .high()
        .works()
        .doc("Read buffer size for loading a partition of the transaction log."),
    int("transaction.state.log.min.isr", 2)
        .at_least(1)
        .high()
        .works()
        .doc("`min.insync.replicas` of the transaction log."),
    int("transaction.state.log.num.partitions", 50).at_least(1).high().works().doc(
        "Number of partitions of the transaction log. Do not change it after the topic is \
             created.",
    ),
    short("transaction.state.log.replication.factor", 3).at_least(1).high().works().doc(
        "Replication factor of the transaction log. \
              Unless it is set, it follows the number of brokers, up to three.",
    ),
    int("transaction.state.log.segment.bytes", 104_857_600)
        .at_least(1)
        .high()
        .works()
        .doc("Segment size of the transaction log."),
    boolean("transaction.two.phase.commit.enable", false).low().works().doc(
        "Allow producers to take part in an external two-phase commit (2PC); their transactions \
         do not time out.",
    ),
    int("transactional.id.expiration.ms", 604_800_000)
        .at_least(1)
        .high()
        .works()
        .doc("Time after its last transaction until a transactional ID expires."),
];

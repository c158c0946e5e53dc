//! The controller quorum and the metadata log.

use crate::setting::{Setting, boolean, int, list, long, string};
use crate::valid::{Items, Valid};

/// The rows, by name.
pub(super) const ROWS: &[Setting] = &[
    int("broker.heartbeat.interval.ms", 2000)
        .works()
        .doc("Interval between broker heartbeats to the controller."),
    int("broker.session.timeout.ms", 9000).works().doc(
        "A broker is fenced after this time without a heartbeat, or after a third of it if it is \
         also unreachable.",
    ),
    list("controller.listener.names", "")
        .required()
        .items(Items::SOME)
        .high()
        .works()
        .doc("Names of the controller listeners; a broker-only node uses the first."),
    long("controller.performance.always.log.threshold.ms", 2000)
        .at_least(0)
        .internal()
        .never()
        .doc("Log every controller operation that takes longer than this."),
    long("controller.performance.sample.period.ms", 60_000)
        .at_least(100)
        .internal()
        .never()
        .doc("Interval between log summaries of the slowest controller operations."),
    int("controller.quorum.append.linger.ms", 25)
        .at_least(0)
        .doc("Time the leader batches metadata records before writing."),
    boolean("controller.quorum.auto.join.enable", false)
        .low()
        .works()
        .doc("Let a controller add itself as a voter. Requires a dynamic quorum."),
    list("controller.quorum.bootstrap.servers", "")
        .valid(Valid::BootstrapServers)
        .high()
        .works()
        .doc("Controllers used to discover the quorum, as `host:port,...`."),
    int("controller.quorum.election.backoff.max.ms", 1000)
        .at_least(0)
        .high()
        .works()
        .doc("Maximum random backoff before a new election."),
    int("controller.quorum.election.timeout.ms", 1000)
        .at_least(0)
        .high()
        .works()
        .doc("Timeout of a leader election."),
    int("controller.quorum.fetch.max.bytes", 1_048_576)
        .at_least(1)
        .low()
        .works()
        .doc("Maximum bytes of metadata records per fetch response."),
    int("controller.quorum.fetch.snapshot.max.bytes", 1_048_576)
        .at_least(1)
        .low()
        .works()
        .doc("Maximum bytes of a metadata snapshot per response."),
    int("controller.quorum.fetch.timeout.ms", 2000).at_least(0).high().works().doc(
        "A follower starts an election after this time without a successful fetch. A leader \
         resigns after 1.5 times this without fetches from a majority.",
    ),
    int("controller.quorum.request.timeout.ms", 2000)
        .at_least(0)
        .works()
        .doc("Timeout of quorum requests."),
    int("controller.quorum.retry.backoff.ms", 20)
        .at_least(0)
        .low()
        .works()
        .doc("Backoff before a failed quorum request is retried."),
    list("controller.quorum.voters", "").valid(Valid::QuorumVoters).high().works().doc(
        "Voters of a static quorum, as `id@host:port,...`. Empty for a \
         dynamic quorum.",
    ),
    int("initial.broker.registration.timeout.ms", 60_000)
        .doc("The broker shuts down if it cannot register within this time at startup."),
    long("internal.metadata.delete.delay.millis", 60_000)
        .low()
        .internal()
        .doc("Delay before the files of a deleted metadata segment are removed. For testing only."),
    int("internal.metadata.log.segment.bytes", 0)
        .null()
        .low()
        .internal()
        .works()
        .doc("Overrides `metadata.log.segment.bytes`. For testing only."),
    int("internal.metadata.max.batch.size.in.bytes", 8_388_608)
        .low()
        .internal()
        .works()
        .doc("Maximum batch size of the metadata log. For testing only."),
    string("metadata.log.dir", "")
        .null()
        .high()
        .works()
        .doc("Directory of the metadata log; by default the first of `log.dirs`."),
    long("metadata.log.max.record.bytes.between.snapshots", 20_971_520)
        .at_least(1)
        .high()
        .works()
        .doc("Take a metadata snapshot after this many bytes of records."),
    long("metadata.log.max.snapshot.interval.ms", 3_600_000)
        .at_least(0)
        .high()
        .works()
        .doc("Take a metadata snapshot after this time if there are new records; 0 disables it."),
    int("metadata.log.segment.bytes", 1_073_741_824)
        .at_least(8_388_608)
        .high()
        .works()
        .doc("Segment size of the metadata log."),
    long("metadata.log.segment.ms", 604_800_000)
        .high()
        .works()
        .doc("Time after which a segment of the metadata log rolls."),
    int("metadata.max.idle.interval.ms", 500).at_least(0).low().works().doc(
        "The active controller writes a no-op record after this idle time, if other nodes \
         replicate its log; 0 disables it.",
    ),
    long("metadata.max.retention.bytes", 104_857_600)
        .high()
        .works()
        .doc("Retention size of the metadata log and its snapshots."),
    long("metadata.max.retention.ms", 604_800_000)
        .high()
        .works()
        .doc("Retention time of metadata log segments and snapshots."),
    long("server.max.startup.time.ms", i64::MAX)
        .at_least(0)
        .internal()
        .never()
        .doc("Startup timeout."),
];

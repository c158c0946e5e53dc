//! The table of what can be wrong, with its fixed thresholds.

use serde::{Deserialize, Serialize};

use self::Impact::{Affected, Unaffected};

/// Replace the delay of [`Kind::BrokerDown`] if it is known how the broker left.
pub(crate) const CRASH_DELAY_MS: i64 = 10_000;
pub(crate) const SHUTDOWN_DELAY_MS: i64 = 120_000;
/// How long a consequence may outlast its cause.
pub(crate) const RECOVERY_MS: i64 = 120_000;
/// A voter is down if it has not fetched for this long.
pub(crate) const VOTER_SILENCE_MS: i64 = 15_000;
pub(crate) const MIRROR_LAG_MAX_MS: i64 = 300_000;
/// Uploads are behind when a closed segment has waited this long.
pub(crate) const UPLOAD_LAG_MAX_MS: u64 = 900_000;
/// Backups are behind when the newest is older than two intervals and this.
pub(crate) const BACKUP_GRACE_MS: u64 = 300_000;
/// A certificate is a risk this long before it expires.
pub(crate) const CERTIFICATE_NOTICE_MS: i64 = 30 * DAY_SECONDS * 1_000;
/// A disk is a risk this long before it is full.
pub(crate) const DISK_NOTICE_MS: i64 = DAY_SECONDS * 1_000;
const DAY_SECONDS: i64 = 86_400;

/// The worst is first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Severity {
    Error,
    Warning,
}

impl Severity {
    /// The name in Prometheus and PagerDuty.
    pub fn label(self) -> &'static str {
        match self {
            Self::Error => "critical",
            Self::Warning => "warning",
        }
    }
}

/// Whether producers and consumers notice a problem.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Impact {
    Affected,
    Unaffected,
    #[default]
    #[serde(other)]
    Unknown,
}

impl Impact {
    pub fn sentence(self) -> Option<&'static str> {
        match self {
            Self::Affected => Some("Clients are affected."),
            Self::Unaffected => Some("Clients are not affected."),
            Self::Unknown => None,
        }
    }
}

pub(crate) struct Row {
    pub(crate) kind: Kind,
    pub(crate) name: &'static str,
    pub(crate) severity: Severity,
    pub(crate) area: &'static str,
    /// How long a problem is pending. A job in the state `Failed` never is.
    pub(crate) delay_seconds: i64,
    /// The alert's name in `deploy/prometheus`, then in the console's export if that differs.
    pub(crate) rules: &'static [&'static str],
    /// The label in which the alert repeats the name of its subject, or empty.
    pub(crate) label: &'static str,
    /// `{}` is the subject.
    pub(crate) title: &'static str,
    pub(crate) advice: &'static str,
    /// A problem also has the impact of its consequences.
    pub(crate) impact: Impact,
    /// What to run first, or empty. `{}` is the subject. That of an alert changes nothing.
    pub(crate) command: &'static str,
    /// Nothing has failed yet. It is listed apart from the problems, and can be dismissed.
    pub(crate) is_risk: bool,
    /// A risk is a problem this long before its deadline.
    pub(crate) near_seconds: i64,
    /// Whether it can be dismissed although it is no risk.
    pub(crate) is_dismissible: bool,
    /// An error that is no reason to hold up a rolling restart.
    pub(crate) is_advisory: bool,
    /// The threshold of its figure, in percent if that has a limit of its own.
    pub(crate) limit: u64,
    /// How long an event stays a problem.
    pub(crate) window_seconds: i64,
    /// The same condition in PromQL, with `{limit}` and `{window}`. Without one, the rule reads the list.
    pub(crate) expression: &'static str,
}

impl Row {
    pub(crate) fn can_be_problem(&self) -> bool {
        !self.is_risk || self.near_seconds > 0
    }
}

/// The columns that a row may leave out.
const DEFAULTS: Row = Row {
    kind: Kind::Other,
    name: "",
    severity: Severity::Warning,
    area: "",
    delay_seconds: 0,
    rules: &[],
    label: "",
    title: "",
    advice: "",
    impact: Impact::Unknown,
    command: "",
    is_risk: false,
    near_seconds: 0,
    is_dismissible: false,
    is_advisory: false,
    limit: 0,
    window_seconds: 0,
    expression: "",
};

macro_rules! kinds {
    ($(
        $(#[$attribute:meta])*
        $kind:ident: $severity:ident in $area:literal after $seconds:literal,
        rules [$($rule:literal),*] by $label:literal, $title:literal, $advice:literal
        $(, $column:ident: $value:expr)*;
    )*) => {
        #[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
        pub enum Kind {
            $($(#[$attribute])* $kind,)*
        }

        pub(crate) const KINDS: &[Row] = &[$(Row {
            kind: Kind::$kind,
            name: stringify!($kind),
            severity: Severity::$severity,
            area: $area,
            delay_seconds: $seconds,
            rules: &[$($rule),*],
            label: $label,
            title: $title,
            advice: $advice,
            $($column: $value,)*
            ..DEFAULTS
        },)*];
    };
}

kinds! {
    ClusterUnreachable: Error in "broker" after 45, rules ["ClusterUnreachable"] by "",
        "The cluster is unreachable",
        "Check that the brokers are running and reachable from this host.",
        impact: Affected, command: "ottla doctor";
    ChecksIncomplete: Warning in "broker" after 120, rules ["ChecksIncomplete"] by "",
        "Some health checks fail",
        "Other problems may go unnoticed. Check the brokers' logs.",
        command: "ottla doctor";
    NoController: Error in "broker" after 30, rules ["AbnormalControllerState"] by "",
        "The cluster has no active controller",
        "Start a majority of the controllers.",
        impact: Affected, command: "ottla cluster";
    ControllerDown: Error in "broker" after 45, rules ["ControllerDown"] by "",
        "Controller {} is down",
        "Restart it, or remove it from the quorum.",
        impact: Unaffected, command: "ottla cluster";
    BrokerDown: Error in "broker" after 45, rules ["BrokerDown"] by "broker",
        "Broker {} is down",
        "Restart it. Only if it is permanently lost, run ottla cluster replace with its ID.",
        impact: Unaffected, command: "ottla cluster";
    BrokerFenced: Warning in "broker" after 120, rules [] by "",
        "Broker {} is fenced",
        "It hosts no replicas. Restart it, or unregister it with ottla cluster drain.",
        impact: Unaffected, command: "ottla cluster";
    BrokerDegraded: Warning in "broker" after 120, rules ["BrokerDegraded"] by "broker",
        "Broker {} is degraded",
        "Check its log. If most brokers are degraded, look for a common cause.",
        command: "ottla cluster";
    BrokerDemoted: Warning in "broker" after 0, rules [] by "",
        "Broker {} is demoted",
        "It gives up its leaderships until you run ottla cluster promote.",
        impact: Unaffected, command: "ottla cluster promote {}";
    ClassNotEnforced: Warning in "broker" after 0, rules ["ClassNotEnforced"] by "broker",
        "Broker {} does not enforce a configured Java class",
        "It allows what the class would forbid.";
    ZooKeeperIgnored: Warning in "broker" after 0, rules [] by "",
        "Broker {} ignores ZooKeeper, and is a cluster of its own",
        "It shares no topics with other brokers of that ZooKeeper. Several brokers need a KRaft \
         configuration, beginning with KAFKA_PROCESS_ROLES.";
    PartitionsOffline: Error in "leader" after 45,
        rules ["OfflinePartitions", "PartitionsWithoutLeader"] by "",
        "Partitions are offline (no leader)",
        "Producing and consuming fail until an in-sync replica returns.",
        impact: Affected, command: "ottla cluster";
    CoordinatorsFailed: Error in "leader" after 45, rules ["CoordinatorsFailed"] by "",
        "Coordinators are not running",
        "Their groups, transactions or queues are unavailable. See the broker's log for the error, \
         and restart the broker.",
        impact: Affected, command: "ottla cluster restart-safe";
    PartitionsUnderReplicated: Warning in "replica" after 300,
        rules ["UnderReplicatedPartitions", "PartitionsLackCopies"] by "",
        "Partitions are under-replicated",
        "A follower is behind. Check the brokers' disks and network.",
        impact: Unaffected, command: "ottla cluster";
    BalancerStuck: Warning in "replica" after 300, rules ["BalancerProblem"] by "kind",
        "Self-balancing cannot solve a problem ({})",
        "Run ottla cluster balancer.",
        impact: Unaffected, command: "ottla cluster balancer";
    DiskOffline: Error in "disk" after 0,
        rules ["OfflineLogDirectoryCount", "DiskLost"] by "logDirectory",
        "Log directory {} is offline",
        "See the broker's log for the error, fix the disk, and restart the broker.",
        impact: Unaffected, command: "ottla cluster";
    DiskAlmostFull: Warning in "disk" after 0,
        rules ["LogDirectoryAlmostFull", "DiskAlmostFull"] by "logDirectory",
        "The disk of {} is almost full",
        "Shorten the retention of the largest topics, or add disk space. The trash gives up its \
         space by itself until 11 % is free; ottla trash erase frees the rest.",
        command: "ottla trash list";
    TieredStoreRefused: Error in "storage" after 0, rules ["TieredStoreRefused"] by "",
        "A broker cannot use the store of tiered storage",
        "See the broker's log.",
        command: "ottla tier status";
    UploadsBehind: Warning in "storage" after 0,
        rules ["TieredUploadsBehind", "UploadsBehind"] by "",
        "Uploads to tiered storage are behind",
        "Segments stay on the brokers' disks. Test the store with ottla doctor.",
        impact: Unaffected, command: "ottla tier status";
    RemoteRecordsDamaged: Error in "storage" after 0, rules ["RemoteRecordsDamaged"] by "",
        "Tiered storage has damaged ranges",
        "Run ottla tier verify to list them.",
        impact: Affected, command: "ottla tier verify";
    RecordsDamaged: Error in "damage" after 0, rules ["RecordsDamaged"] by "topic",
        "Topic {} has damaged records",
        "Consumers wait at them, since no running replica has them intact. Start any replica that is \
         down. To go on without these records, run ottla cluster verify TOPIC --give-up.",
        impact: Affected, is_advisory: true;
    StrayRecords: Warning in "storage" after 0, rules ["StrayRecords"] by "broker",
        "Broker {} keeps records that their partitions may have lost",
        "Read the -stray directories with kafka-dump-log, and delete them when you have what you need.";
    BackupsBehind: Error in "storage" after 0, rules ["BackupsBehind"] by "",
        "Scheduled backups are behind",
        "Test the store with ottla doctor, and check the brokers' logs.",
        impact: Unaffected, command: "ottla job list", is_advisory: true;
    BackupLacksTopic: Error in "storage" after 120, rules ["BackupLacksTopic"] by "topic",
        "The backup of topic {} failed",
        "Fix the cause. The next backup tries again.",
        impact: Unaffected, command: "ottla job list", is_advisory: true;
    DrillFailed: Warning in "storage" after 0, rules ["DrillFailed"] by "",
        "The recovery drill has failed",
        "A real recovery may fail too. Fix the cause, and run the drill again.",
        impact: Unaffected;
    JobsHeld: Warning in "storage" after 0, rules ["JobsHeld"] by "",
        "All jobs are held for a recovery",
        "Unless this is a drill, start jobs, alerts and backups with ottla recover --activate.",
        command: "ottla job list";
    ClusterReplaced: Error in "storage" after 0, rules ["ClusterReplaced"] by "",
        "Another cluster has replaced this one",
        "Stop one of the two clusters, since both may write to the same sinks. ottla recover says \
         how to keep this one.",
        command: "ottla recover";
    GroupLate: Warning in "lag" after 0,
        rules ["ConsumerGroupFarBehind", "GroupLate"] by "consumergroup",
        "Consumer group {} is behind",
        "Start, fix or add consumers, or delete the group if it is unused.",
        command: "ottla group show {}";
    GroupNotCommitting: Warning in "lag" after 0, rules ["GroupNotCommitting"] by "consumergroup",
        "Consumer group {} has never committed an offset",
        "Check whether its consumers are stuck. If they do not commit by design, or began at the \
         end of an idle topic, add the group to those to ignore on the Alerts page.",
        command: "ottla group show {}";
    LagUnknown: Warning in "lag" after 600, rules ["LagUnknown"] by "consumergroup",
        "The lag of group {} cannot be measured",
        "It may be behind. Check its offsets and its records' timestamps, or add the group to \
         those to ignore on the Alerts page.",
        command: "ottla group show {}";
    // The delay covers a log that is trimmed between the requests for the commit and the log start.
    UnreadRecordsDeleted: Warning in "retention" after 30,
        rules ["UnreadRecordsDeleted"] by "consumergroup",
        "Records were deleted before group {} read them",
        "Lengthen the retention, and see ottla trash list. To accept the loss, reset the \
         group's offsets or delete the group.",
        impact: Affected, command: "ottla group show {}";
    RecordsSkipped: Warning in "skipped" after 0, rules ["RecordsSkipped"] by "consumergroup",
        "Consumer group {} has skipped deleted records",
        "Its application has never got them. See ottla trash list, and lengthen the retention. To \
         accept the loss, run ottla risk dismiss skipped/GROUP.",
        impact: Affected, command: "ottla group show {}", is_dismissible: true;
    RetentionNear: Warning in "expiry" after 60, rules ["RetentionNear"] by "consumergroup",
        "Retention will overtake consumer group {}",
        "Start, fix or add consumers, or lengthen the topic's retention. Delete the group if it is \
         unused.",
        command: "ottla group show {}", is_risk: true, near_seconds: 3_600;
    TransactionBlocking: Warning in "transaction" after 0, rules ["TransactionBlocking"] by "",
        "Open transaction {} blocks consumer groups",
        "Consumers with read_committed get nothing behind it. Fix its producer, or abort it on the \
         console's Transactions page or with kafka-transactions.",
        impact: Affected, command: "ottla doctor";
    SlotRetainsWal: Warning in "slot" after 60, rules ["SlotRetainsWal"] by "connector",
        "The replication slot of source {} retains WAL",
        "Resume or fix the source. If it is not needed any more, delete it and drop its slot.",
        impact: Unaffected, command: "ottla job list", is_risk: true, near_seconds: 3_600;
    DeadLetters: Warning in "queue" after 0, rules ["DeadLetters"] by "group",
        "Queue {} has dead letters",
        "Fix the cause, then redrive or purge them.",
        command: "ottla queue show {}";
    ConnectorFailed: Error in "connector" after 120, rules ["ConnectorFailed"] by "connector",
        "Connector {} has failed",
        "Fix the cause, and restart the connector if it does not retry.",
        command: "ottla job list";
    CopyDiffers: Error in "connector" after 0, rules ["CopyDiffers"] by "",
        "The copy of connector {} differs from its database",
        "ottla copy verify names the rows, and --repair writes them again.",
        command: "ottla copy status";
    QueryFailed: Error in "query" after 120, rules ["QueryFailed"] by "",
        "SQL query or view {} has failed",
        "Its result is stale until the cause is fixed.",
        command: "ottla job list";
    PushFailing: Error in "push" after 120, rules ["PushFailing"] by "group",
        "The push subscription of queue {} is failing",
        "Check its endpoint, and see ottla queue show.",
        command: "ottla queue show {}";
    IcebergTableFailing: Error in "table" after 120, rules ["IcebergTableFailing"] by "topic",
        "The Iceberg table of topic {} is not being written",
        "Fix the cause before iceberg.hold.bytes is used up, and resume the table if it has stopped.",
        impact: Unaffected, command: "ottla table status";
    ErasureOverdue: Warning in "table" after 600, rules ["ErasureOverdue"] by "topic",
        "The Iceberg table of topic {} keeps deleted rows beyond their deadline",
        "Fix the cause that ottla table status shows, or raise iceberg.erasure.delay.ms.",
        impact: Unaffected, command: "ottla table status";
    MirrorProblem: Error in "mirror" after 120, rules ["MirrorProblem"] by "link",
        "Mirror link {} has a problem",
        "See ottla mirror status.",
        command: "ottla mirror status {}";
    MirrorBehind: Warning in "mirror" after 60, rules ["MirrorBehind"] by "link",
        "Mirror link {} is behind",
        "A failover now would lose the records that are not copied.",
        command: "ottla mirror status {}";
    JobFailed: Error in "job" after 120, rules ["JobFailed"] by "",
        "Job {} has failed",
        "See ottla job list.",
        command: "ottla job list";
    JobBehind: Warning in "job" after 0, rules ["JobBehind"] by "",
        "Job {} is behind",
        "Its result is not current. Check its target, or give it more tasks.",
        command: "ottla job list";
    JobSkipping: Warning in "job" after 0, rules ["JobSkipping"] by "",
        "Job {} is skipping records",
        "Its result is incomplete. Fix the records, or the job's format.",
        command: "ottla job list";
    JobWarning: Warning in "job" after 0, rules ["JobWarning"] by "",
        "Job {} has a warning",
        "Its result may differ from its source. ottla job list --format json has all its warnings.",
        command: "ottla job list";
    JobNotRunning: Warning in "job" after 300, rules ["JobNotRunning"] by "",
        "Job {} is not running",
        "It is still starting, or no broker reports it. Check the brokers' logs.",
        command: "ottla job list";
    JobPaused: Warning in "job" after 0, rules [] by "",
        "Job {} is paused",
        "The jobs that read its output are stale until you resume it.",
        command: "ottla job list";
    BackupsLackSecrets: Error in "storage" after 0, rules ["BackupsLackSecrets"] by "",
        "Backups lack the cluster's users and secrets",
        "A recovery would have no users, connectors or SQL queries. Set backup.passphrase with \
         ottla config set cluster, and keep it outside the cluster.",
        impact: Unaffected, is_dismissible: true;
    CertificateExpired: Error in "node" after 0, rules ["CertificateExpired"] by "",
        "A TLS certificate of broker {} has expired",
        "New connections fail. Replace the keystore; it is reloaded without a restart.",
        impact: Affected, command: "ottla doctor", is_advisory: true;
    UncleanLeaderElection: Error in "leader" after 0, rules ["UncleanLeaderElections"] by "",
        "An unclean leader election occurred",
        "The new leader was not in sync, so acknowledged records may have been lost. Check the \
         data, and unclean.leader.election.enable.",
        is_advisory: true, window_seconds: 600,
        expression: "sum(increase(kafka_controller_controllerstats_uncleanleaderelections_total\
            [{window}])) > 0";
    RecordsLost: Error in "lost" after 0, rules ["RecordsLost"] by "topic",
        "Topic {} has lost acknowledged records",
        "Their segment was removed, or was not on the disk when the broker stopped: \
         log.flush.before.ack is false, or the disk ignores flushes. Views, sinks and earlier backups \
         may still have them. To accept the loss, run ottla risk dismiss lost/TOPIC.",
        impact: Affected, is_dismissible: true, is_advisory: true, window_seconds: 7 * DAY_SECONDS;
    PartitionsAwaitReplicas: Error in "leader" after 60, rules ["PartitionsAwaitReplicas"] by "",
        "Partitions are offline until a missing replica returns",
        "A missing replica may have the only copy of acknowledged records, so start its broker. To \
         go on without them, run ottla kafka-leader-election with --election-type \
         unclean.",
        impact: Affected, command: "ottla cluster";
    PartitionsBelowMinIsr: Error in "replica" after 60, rules ["UnderMinIsrPartitionCount"] by "",
        "Partitions are below min.insync.replicas",
        "They reject writes with acks=all until a follower has caught up. Check the brokers' disks \
         and network.",
        impact: Affected, command: "ottla cluster",
        expression: "kafka_server_replicamanager_underminisrpartitioncount > 0 unless on (job) \
            ottla_problems{type=~\"BrokerDown|NoController|DiskOffline\"} > 0";
    CorruptBatches: Warning in "node" after 0, rules ["CorruptBatches"] by "",
        "Broker {} has found corrupt batches",
        "Check its disk, and run ottla cluster verify.",
        command: "ottla cluster verify", window_seconds: 3_600,
        expression: "increase(ottla_log_scrubber_rotten_batches_total[{window}]) > 0";
    IncompleteReplicas: Error in "node" after 600, rules ["IncompleteReplicas"] by "",
        "Broker {} has lost segments",
        "It has not fetched them from other replicas yet. See its log for the reason.",
        command: "ottla cluster verify", is_advisory: true,
        expression: "ottla_log_incomplete_replicas > 0";
    TooManyProducerIds: Warning in "node" after 60, rules ["TooManyProducerIds"] by "",
        "Broker {} is close to its limit of producer IDs",
        "At the limit, new producers are throttled. The leaders' logs name the client that creates \
         them; it should reuse its producers.",
        limit: 80,
        expression: "100 * kafka_server_replicamanager_produceridcount / ottla_producer_id_limit \
            > {limit}";
    LogsNotCompacted: Warning in "node" after 300, rules ["LogsNotCompacted"] by "",
        "Broker {} cannot compact some logs",
        "They keep growing. Fix the cause, and restart the broker.",
        impact: Unaffected,
        expression: "kafka_log_logcleanermanager_uncleanable_partitions_count > 0";
    DataThreadsBusy: Warning in "node" after 600, rules ["DataThreadsBusy"] by "",
        "The data threads of broker {} are saturated",
        "Requests wait for a thread. Give it more cores, or move leaders to other brokers.",
        command: "ottla top", limit: 90,
        expression: "100 * (1 - kafka_network_socketserver_networkprocessoravgidle_percent) \
            > {limit}";
    RequestsPanic: Error in "node" after 0, rules ["RequestsPanic"] by "",
        "A request handler has panicked on broker {}",
        "This is a bug in Ottla. Please report it, with the broker's log.",
        is_advisory: true, window_seconds: 600,
        expression: "sum by (instance) (increase(ottla_net_connections_closed_total\
            {reason=\"panic\"}[{window}])) > 0";
    MemoryGuardStopsWork: Warning in "node" after 0, rules ["MemoryGuardStopsWork"] by "",
        "Broker {} has stopped work because its memory was short",
        "Its log names what was stopped, and a stopped job is held. Make that work smaller, or give \
         the broker more memory.",
        command: "ottla job list", window_seconds: 600,
        expression: "sum by (instance) (increase(ottla_memory_guard_stops_total[{window}])) > 0";
    DirectoryAccountsUnchecked: Warning in "node" after 30, rules ["DirectoryAccountsUnchecked"] by "",
        "Broker {} cannot tell whether LDAP accounts were revoked",
        "Their users keep their connections and jobs. Check the directory, and what its search \
         account may read. If the accounts are really gone, use ottla user disable.",
        command: "ottla doctor";
    // The broker tries again every minute.
    TopicsCannotGrow: Warning in "node" after 150, rules [] by "",
        "Broker {} cannot add replicas to the topics that have too few",
        "If it is not authorized, add the brokers' principal to super.users of every node. Or add \
         the replicas yourself with ottla cluster grow.",
        impact: Unaffected, command: "ottla cluster grow --all";
    // A new broker gets its secrets within moments.
    BrokerLacksAccess: Warning in "node" after 10, rules [] by "",
        "Broker {} cannot use something that the cluster needs",
        "It gets no replicas or jobs that need it. Give it the credentials, key or setting that \
         the other brokers have, and restart it.",
        impact: Unaffected, command: "ottla config show cluster";
    BrokerNeedsRestart: Warning in "node" after 0, rules [] by "",
        "Broker {} needs a restart to apply the cluster settings",
        "Restart the brokers one at a time. Until then, a changed store gets no tiered topics or \
         tables on this broker.",
        impact: Unaffected, command: "ottla config show cluster";
    BrokerSettingsDiffer: Warning in "node" after 10, rules [] by "",
        "The settings of broker {} differ from the cluster's",
        "Store the right value with ottla config set cluster, and remove it from the broker's own \
         file, environment and command line.",
        impact: Unaffected, command: "ottla config show cluster";
    FewFilesLeft: Warning in "node" after 300, rules ["FewFilesLeft"] by "",
        "Broker {} is close to its limit of file descriptors",
        "At the limit, it can accept no connections and open no segments. Raise the limit \
         (LimitNOFILE with systemd), or find the client that leaks connections.",
        impact: Unaffected, limit: 80,
        expression: "100 * process_open_fds / process_max_fds > {limit}";
    CertificateExpiring: Warning in "node" after 0, rules ["CertificateExpiring"] by "",
        "A TLS certificate of broker {} expires soon",
        "Replace the keystore; it is reloaded without a restart.",
        impact: Unaffected, command: "ottla doctor", is_risk: true, near_seconds: 7 * DAY_SECONDS;
    // A keystore and its key are not always replaced at once.
    CertificateNotReloaded: Warning in "node" after 60, rules [] by "",
        "Broker {} cannot load its changed keystore or truststore",
        "It keeps its previous certificates, but would not start again. Correct the files.",
        impact: Unaffected, is_risk: true;
    // The window covers retention, which runs every five minutes, and a sample that is a minute late.
    FaultInLog: Warning in "node" after 0, rules [] by "",
        "The log of broker {} shows a lasting fault",
        "See that line in the broker's log, which also has the values that are left out here.",
        is_risk: true, window_seconds: 390;
    DiskFillingUp: Warning in "node" after 0, rules ["DiskFillingUp"] by "",
        "A disk of broker {} will be full within a day",
        "Shorten the retention of the topics that grow, or add disk space.",
        impact: Unaffected, command: "ottla top", is_risk: true, near_seconds: 2 * 3_600;
    NoBackups: Warning in "storage" after 0, rules [] by "",
        "The cluster has no scheduled backups",
        "Replicas do not protect against a mistake, or the loss of the site. Set backup.url and \
         backup.passphrase with ottla config set cluster.",
        impact: Unaffected, is_risk: true;
    NeverDrilled: Warning in "storage" after 0, rules [] by "",
        "The backups have never been tested",
        "Run a drill: restore them to an empty node with ottla recover URL --execute.",
        impact: Unaffected, is_risk: true;
    SingleReplica: Warning in "topic" after 0, rules [] by "",
        "Topic {} has only one replica",
        "It is unavailable while its broker restarts, and is lost with that broker's disk. Add \
         replicas with ottla cluster grow.",
        impact: Unaffected, command: "ottla cluster grow --all --replicas 3", is_risk: true;
    // The controller moves leaders back to their preferred replicas every five minutes.
    LeadersUnbalanced: Warning in "leader" after 600, rules [] by "",
        "Leaders are far out of balance",
        "One broker does most of the work. Run ottla cluster balance.",
        impact: Unaffected, command: "ottla cluster balance", is_risk: true;
    NoReceiver: Warning in "alert" after 0, rules [] by "",
        "Alerts reach nobody",
        "Add or test a receiver on the console's Alerts page. If Prometheus sends your alerts, \
         dismiss this risk.",
        impact: Unaffected, is_risk: true;
    LargeBacklog: Warning in "backlog" after 300,
        rules ["TooLargeConsumerGroupLag"] by "consumergroup",
        "Consumer group {} has a large backlog",
        "No record has waited too long yet. Check whether its lag is growing.",
        command: "ottla group show {}", is_risk: true, limit: 100_000,
        expression: "sum by (consumergroup, topic) (kafka_consumergroup_lag) > {limit} unless on \
            (consumergroup) label_replace(ottla_problem{type=\"GroupLate\"}, \"consumergroup\", \
            \"$1\", \"subject\", \"(.*)\")";
    // By default, a rebalance waits five minutes for a member. Once records wait, it is `GroupLate`.
    GroupRebalancing: Warning in "rebalance" after 360, rules [] by "",
        "Consumer group {} is in a rebalance",
        "If it lasts, a member is not rejoining: it may be hung, or processing for longer than \
         max.poll.interval.ms.",
        command: "ottla group show {}", is_risk: true;
    NoOwner: Warning in "owner" after 0, rules [] by "",
        "Queues or AMQP routes have no owner",
        "They go on copying and deleting records, whoever loses access. Give them an owner with \
         ottla job adopt.",
        impact: Unaffected, command: "ottla job adopt", is_risk: true;
    AclsOfDeletedUser: Warning in "user" after 0, rules [] by "",
        "The deleted user {} still has ACLs or roles",
        "They apply to an LDAP, OAuth or certificate user of its name. Remove them with ottla user \
         delete, or keep them with ottla user adopt.",
        impact: Unaffected, command: "ottla user access {}", is_risk: true;
    OffsetsOfDeletedConnector: Warning in "offsets" after 0, rules [] by "",
        "The deleted connector {} still has offsets",
        "A new connector of this name would resume at them. Remove them with ottla connector \
         reset-offsets. To adopt them, create the connector and run ottla connector dismiss-warnings.",
        impact: Unaffected, command: "ottla connector reset-offsets {}", is_risk: true;
    /// A cause that the caller may not see, or a kind of a later release.
    #[serde(other)]
    Other: Warning in "job" after 0, rules [] by "",
        "A problem elsewhere affects {}",
        "Ask an administrator for the cause.";
}

impl Kind {
    pub(crate) fn row(self) -> &'static Row {
        &KINDS[self as usize]
    }

    /// Such as `GroupLate`.
    pub fn name(self) -> &'static str {
        self.row().name
    }

    pub fn named(name: &str) -> Option<Self> {
        KINDS.iter().find(|row| row.name == name).map(|row| row.kind)
    }

    /// Whether it is listed as a risk while its deadline, if it has one, is not near.
    pub fn is_risk(self) -> bool {
        self.row().is_risk
    }

    /// Whether it is an error that does not change the exit code of `ottla doctor`.
    pub fn is_advisory(self) -> bool {
        self.row().is_advisory
    }

    /// How long an event of this kind stays a problem.
    pub fn window_ms(self) -> i64 {
        self.row().window_seconds * 1_000
    }

    /// What a person did on purpose is listed, but alerts nobody.
    pub fn alerts(self) -> bool {
        !self.row().rules.is_empty()
    }
}

# Alert rules for Ottla. They expect the scrape job to be named `ottla`, as in prometheus.yml.
# Generated from crates/tools/health by `UPDATE=1 cargo test -p ottla-health`.
groups:
  - name: ottla
    rules:
      - alert: NodeDown
        # While other nodes serve the list of problems, it gets two more minutes to name the cause.
        expr: up{job="ottla"} == 0 unless on (job) ottla_problems{type=~"BrokerDown|ControllerDown|NoController"} > 0 unless (max_over_time(up[2m]) == 1 and on (job) ottla_problems)
        for: 1m
        labels: {severity: critical}
        annotations: {summary: "{{ $labels.instance }} is down"}
      - alert: MetricsLeftOut
        expr: ottla_metrics_left_out > 0
        for: 15m
        labels: {severity: warning}
        annotations: {summary: "The metrics of {{ $labels.instance }} omit some {{ $labels.kind }}, so no alert covers those"}
      - alert: UncleanLeaderElections
        expr: sum(increase(kafka_controller_controllerstats_uncleanleaderelections_total[600s])) > 0
        labels: {severity: critical}
        annotations: {summary: "An unclean leader election occurred", description: "The new leader was not in sync, so acknowledged records may have been lost. Check the data, and unclean.leader.election.enable."}
      - alert: UnderMinIsrPartitionCount
        expr: kafka_server_replicamanager_underminisrpartitioncount > 0 unless on (job) ottla_problems{type=~"BrokerDown|NoController|DiskOffline"} > 0
        for: 60s
        labels: {severity: critical}
        annotations: {summary: "Partitions are below min.insync.replicas", description: "They reject writes with acks=all until a follower has caught up. Check the brokers' disks and network."}
      - alert: CorruptBatches
        expr: increase(ottla_log_scrubber_rotten_batches_total[3600s]) > 0
        labels: {severity: warning}
        annotations: {summary: "Broker {{ $labels.instance }} has found corrupt batches", description: "Check its disk, and run ottla cluster verify."}
      - alert: IncompleteReplicas
        expr: ottla_log_incomplete_replicas > 0
        for: 600s
        labels: {severity: critical}
        annotations: {summary: "Broker {{ $labels.instance }} has lost segments", description: "It has not fetched them from other replicas yet. See its log for the reason."}
      - alert: TooManyProducerIds
        expr: 100 * kafka_server_replicamanager_produceridcount / ottla_producer_id_limit > 80
        for: 60s
        labels: {severity: warning}
        annotations: {summary: "Broker {{ $labels.instance }} is close to its limit of producer IDs", description: "At the limit, new producers are throttled. The leaders' logs name the client that creates them; it should reuse its producers."}
      - alert: LogsNotCompacted
        expr: kafka_log_logcleanermanager_uncleanable_partitions_count > 0
        for: 300s
        labels: {severity: warning}
        annotations: {summary: "Broker {{ $labels.instance }} cannot compact some logs", description: "They keep growing. Fix the cause, and restart the broker."}
      - alert: DataThreadsBusy
        expr: 100 * (1 - kafka_network_socketserver_networkprocessoravgidle_percent) > 90
        for: 600s
        labels: {severity: warning}
        annotations: {summary: "The data threads of broker {{ $labels.instance }} are saturated", description: "Requests wait for a thread. Give it more cores, or move leaders to other brokers."}
      - alert: RequestsPanic
        expr: sum by (instance) (increase(ottla_net_connections_closed_total{reason="panic"}[600s])) > 0
        labels: {severity: critical}
        annotations: {summary: "A request handler has panicked on broker {{ $labels.instance }}", description: "This is a bug in Ottla. Please report it, with the broker's log."}
      - alert: MemoryGuardStopsWork
        expr: sum by (instance) (increase(ottla_memory_guard_stops_total[600s])) > 0
        labels: {severity: warning}
        annotations: {summary: "Broker {{ $labels.instance }} has stopped work because its memory was short", description: "Its log names what was stopped, and a stopped job is held. Make that work smaller, or give the broker more memory."}
      - alert: FewFilesLeft
        expr: 100 * process_open_fds / process_max_fds > 80
        for: 300s
        labels: {severity: warning}
        annotations: {summary: "Broker {{ $labels.instance }} is close to its limit of file descriptors", description: "At the limit, it can accept no connections and open no segments. Raise the limit (LimitNOFILE with systemd), or find the client that leaks connections."}
      - alert: TooLargeConsumerGroupLag
        expr: sum by (consumergroup, topic) (kafka_consumergroup_lag) > 100000 unless on (consumergroup) label_replace(ottla_problem{type="GroupLate"}, "consumergroup", "$1", "subject", "(.*)")
        for: 300s
        labels: {severity: warning}
        annotations: {summary: "Consumer group {{ $labels.consumergroup }} has a large backlog", description: "No record has waited too long yet. Check whether its lag is growing."}
  - name: ottla-problems
    rules:
      - alert: ClusterUnreachable
        expr: max by (type, kind, subject, tenant) (ottla_problem{type="ClusterUnreachable"}) or on (type) max by (type) (ottla_problems{type="ClusterUnreachable"}) > 0
        labels: {severity: critical}
        annotations: {summary: "The cluster is unreachable", description: "Check that the brokers are running and reachable from this host."}
      - alert: ChecksIncomplete
        expr: max by (type, kind, subject, tenant) (ottla_problem{type="ChecksIncomplete"}) or on (type) max by (type) (ottla_problems{type="ChecksIncomplete"}) > 0
        labels: {severity: warning}
        annotations: {summary: "Some health checks fail", description: "Other problems may go unnoticed. Check the brokers' logs."}
      - alert: AbnormalControllerState
        expr: max by (type, kind, subject, tenant) (ottla_problem{type="NoController"}) or on (type) max by (type) (ottla_problems{type="NoController"}) > 0
        labels: {severity: critical}
        annotations: {summary: "The cluster has no active controller", description: "Start a majority of the controllers."}
      - alert: ControllerDown
        expr: max by (type, kind, subject, tenant) (ottla_problem{type="ControllerDown"}) or on (type) max by (type) (ottla_problems{type="ControllerDown"}) > 0
        labels: {severity: critical}
        annotations: {summary: "Controller {{ $labels.subject }} is down", description: "Restart it, or remove it from the quorum."}
      - alert: BrokerDown
        expr: label_replace(max by (type, kind, subject, tenant) (ottla_problem{type="BrokerDown"}), "broker", "$1", "subject", "(.*)") or on (type) max by (type) (ottla_problems{type="BrokerDown"}) > 0
        labels: {severity: critical}
        annotations: {summary: "Broker {{ $labels.subject }} is down", description: "Restart it. Only if it is permanently lost, run ottla cluster replace with its ID."}
      - alert: BrokerDegraded
        expr: label_replace(max by (type, kind, subject, tenant) (ottla_problem{type="BrokerDegraded"}), "broker", "$1", "subject", "[a-z]+/(.*)") or on (type) max by (type) (ottla_problems{type="BrokerDegraded"}) > 0
        labels: {severity: warning}
        annotations: {summary: "Broker {{ $labels.broker }} is degraded", description: "Check its log. If most brokers are degraded, look for a common cause."}
      - alert: ClassNotEnforced
        expr: label_replace(max by (type, kind, subject, tenant) (ottla_problem{type="ClassNotEnforced"}), "broker", "$1", "subject", "[a-z]+/(.*)") or on (type) max by (type) (ottla_problems{type="ClassNotEnforced"}) > 0
        labels: {severity: warning}
        annotations: {summary: "Broker {{ $labels.broker }} does not enforce a configured Java class", description: "It allows what the class would forbid."}
      - alert: OfflinePartitions
        expr: max by (type, kind, subject, tenant) (ottla_problem{type="PartitionsOffline"}) or on (type) max by (type) (ottla_problems{type="PartitionsOffline"}) > 0
        labels: {severity: critical}
        annotations: {summary: "Partitions are offline (no leader)", description: "Producing and consuming fail until an in-sync replica returns."}
      - alert: CoordinatorsFailed
        expr: max by (type, kind, subject, tenant) (ottla_problem{type="CoordinatorsFailed"}) or on (type) max by (type) (ottla_problems{type="CoordinatorsFailed"}) > 0
        labels: {severity: critical}
        annotations: {summary: "Coordinators are not running", description: "Their groups, transactions or queues are unavailable. See the broker's log for the error, and restart the broker."}
      - alert: UnderReplicatedPartitions
        expr: max by (type, kind, subject, tenant) (ottla_problem{type="PartitionsUnderReplicated"}) or on (type) max by (type) (ottla_problems{type="PartitionsUnderReplicated"}) > 0
        labels: {severity: warning}
        annotations: {summary: "Partitions are under-replicated", description: "A follower is behind. Check the brokers' disks and network."}
      - alert: BalancerProblem
        expr: label_replace(max by (type, kind, subject, tenant) (ottla_problem{type="BalancerStuck"}), "kind", "$1", "subject", "[a-z]+/(.*)") or on (type) max by (type) (ottla_problems{type="BalancerStuck"}) > 0
        labels: {severity: warning}
        annotations: {summary: "Self-balancing cannot solve a problem ({{ $labels.kind }})", description: "Run ottla cluster balancer."}
      - alert: OfflineLogDirectoryCount
        expr: label_replace(max by (type, kind, subject, tenant) (ottla_problem{type="DiskOffline"}), "logDirectory", "$1", "subject", "[0-9]+:(.*)") or on (type) max by (type) (ottla_problems{type="DiskOffline"}) > 0
        labels: {severity: critical}
        annotations: {summary: "Log directory {{ $labels.subject }} is offline", description: "See the broker's log for the error, fix the disk, and restart the broker."}
      - alert: LogDirectoryAlmostFull
        expr: label_replace(max by (type, kind, subject, tenant) (ottla_problem{type="DiskAlmostFull"}), "logDirectory", "$1", "subject", "[0-9]+:(.*)") or on (type) max by (type) (ottla_problems{type="DiskAlmostFull"}) > 0
        labels: {severity: warning}
        annotations: {summary: "The disk of {{ $labels.subject }} is almost full", description: "Shorten the retention of the largest topics, or add disk space. The trash gives up its space by itself until 11 % is free; ottla trash erase frees the rest."}
      - alert: TieredStoreRefused
        expr: max by (type, kind, subject, tenant) (ottla_problem{type="TieredStoreRefused"}) or on (type) max by (type) (ottla_problems{type="TieredStoreRefused"}) > 0
        labels: {severity: critical}
        annotations: {summary: "A broker cannot use the store of tiered storage", description: "See the broker's log."}
      - alert: TieredUploadsBehind
        expr: max by (type, kind, subject, tenant) (ottla_problem{type="UploadsBehind"}) or on (type) max by (type) (ottla_problems{type="UploadsBehind"}) > 0
        labels: {severity: warning}
        annotations: {summary: "Uploads to tiered storage are behind", description: "Segments stay on the brokers' disks. Test the store with ottla doctor."}
      - alert: RemoteRecordsDamaged
        expr: max by (type, kind, subject, tenant) (ottla_problem{type="RemoteRecordsDamaged"}) or on (type) max by (type) (ottla_problems{type="RemoteRecordsDamaged"}) > 0
        labels: {severity: critical}
        annotations: {summary: "Tiered storage has damaged ranges", description: "Run ottla tier verify to list them."}
      - alert: RecordsDamaged
        expr: label_replace(max by (type, kind, subject, tenant) (ottla_problem{type="RecordsDamaged"}), "topic", "$1", "subject", "(.*)") or on (type) max by (type) (ottla_problems{type="RecordsDamaged"}) > 0
        labels: {severity: critical}
        annotations: {summary: "Topic {{ $labels.subject }} has damaged records", description: "Consumers wait at them, since no running replica has them intact. Start any replica that is down. To go on without these records, run ottla cluster verify TOPIC --give-up."}
      - alert: StrayRecords
        expr: label_replace(max by (type, kind, subject, tenant) (ottla_problem{type="StrayRecords"}), "broker", "$1", "subject", "[a-z]+/(.*)") or on (type) max by (type) (ottla_problems{type="StrayRecords"}) > 0
        labels: {severity: warning}
        annotations: {summary: "Broker {{ $labels.broker }} keeps records that their partitions may have lost", description: "Read the -stray directories with kafka-dump-log, and delete them when you have what you need."}
      - alert: BackupsBehind
        expr: max by (type, kind, subject, tenant) (ottla_problem{type="BackupsBehind"}) or on (type) max by (type) (ottla_problems{type="BackupsBehind"}) > 0
        labels: {severity: critical}
        annotations: {summary: "Scheduled backups are behind", description: "Test the store with ottla doctor, and check the brokers' logs."}
      - alert: BackupLacksTopic
        expr: label_replace(max by (type, kind, subject, tenant) (ottla_problem{type="BackupLacksTopic"}), "topic", "$1", "subject", "[a-z]+/(.*)") or on (type) max by (type) (ottla_problems{type="BackupLacksTopic"}) > 0
        labels: {severity: critical}
        annotations: {summary: "The backup of topic {{ $labels.topic }} failed", description: "Fix the cause. The next backup tries again."}
      - alert: DrillFailed
        expr: max by (type, kind, subject, tenant) (ottla_problem{type="DrillFailed"}) or on (type) max by (type) (ottla_problems{type="DrillFailed"}) > 0
        labels: {severity: warning}
        annotations: {summary: "The recovery drill has failed", description: "A real recovery may fail too. Fix the cause, and run the drill again."}
      - alert: JobsHeld
        expr: max by (type, kind, subject, tenant) (ottla_problem{type="JobsHeld"}) or on (type) max by (type) (ottla_problems{type="JobsHeld"}) > 0
        labels: {severity: warning}
        annotations: {summary: "All jobs are held for a recovery", description: "Unless this is a drill, start jobs, alerts and backups with ottla recover --activate."}
      - alert: ClusterReplaced
        expr: max by (type, kind, subject, tenant) (ottla_problem{type="ClusterReplaced"}) or on (type) max by (type) (ottla_problems{type="ClusterReplaced"}) > 0
        labels: {severity: critical}
        annotations: {summary: "Another cluster has replaced this one", description: "Stop one of the two clusters, since both may write to the same sinks. ottla recover says how to keep this one."}
      - alert: ConsumerGroupFarBehind
        expr: label_replace(max by (type, kind, subject, tenant) (ottla_problem{type="GroupLate"}), "consumergroup", "$1", "subject", "(.*)") or on (type) max by (type) (ottla_problems{type="GroupLate"}) > 0
        labels: {severity: warning}
        annotations: {summary: "Consumer group {{ $labels.subject }} is behind", description: "Start, fix or add consumers, or delete the group if it is unused."}
      - alert: GroupNotCommitting
        expr: label_replace(max by (type, kind, subject, tenant) (ottla_problem{type="GroupNotCommitting"}), "consumergroup", "$1", "subject", "(.*)") or on (type) max by (type) (ottla_problems{type="GroupNotCommitting"}) > 0
        labels: {severity: warning}
        annotations: {summary: "Consumer group {{ $labels.subject }} has never committed an offset", description: "Check whether its consumers are stuck. If they do not commit by design, or began at the end of an idle topic, add the group to those to ignore on the Alerts page."}
      - alert: LagUnknown
        expr: label_replace(max by (type, kind, subject, tenant) (ottla_problem{type="LagUnknown"}), "consumergroup", "$1", "subject", "(.*)") or on (type) max by (type) (ottla_problems{type="LagUnknown"}) > 0
        labels: {severity: warning}
        annotations: {summary: "The lag of group {{ $labels.subject }} cannot be measured", description: "It may be behind. Check its offsets and its records' timestamps, or add the group to those to ignore on the Alerts page."}
      - alert: UnreadRecordsDeleted
        expr: label_replace(max by (type, kind, subject, tenant) (ottla_problem{type="UnreadRecordsDeleted"}), "consumergroup", "$1", "subject", "(.*)") or on (type) max by (type) (ottla_problems{type="UnreadRecordsDeleted"}) > 0
        labels: {severity: warning}
        annotations: {summary: "Records were deleted before group {{ $labels.subject }} read them", description: "Lengthen the retention, and see ottla trash list. To accept the loss, reset the group's offsets or delete the group."}
      - alert: RecordsSkipped
        expr: label_replace(max by (type, kind, subject, tenant) (ottla_problem{type="RecordsSkipped"}), "consumergroup", "$1", "subject", "(.*)") or on (type) max by (type) (ottla_problems{type="RecordsSkipped"}) > 0
        labels: {severity: warning}
        annotations: {summary: "Consumer group {{ $labels.subject }} has skipped deleted records", description: "Its application has never got them. See ottla trash list, and lengthen the retention. To accept the loss, run ottla risk dismiss skipped/GROUP."}
      - alert: RetentionNear
        expr: label_replace(max by (type, kind, subject, tenant) (ottla_problem{type="RetentionNear"}), "consumergroup", "$1", "subject", "(.*)") or on (type) max by (type) (ottla_problems{type="RetentionNear"}) > 0
        labels: {severity: warning}
        annotations: {summary: "Retention will overtake consumer group {{ $labels.subject }}", description: "Start, fix or add consumers, or lengthen the topic's retention. Delete the group if it is unused."}
      - alert: TransactionBlocking
        expr: max by (type, kind, subject, tenant) (ottla_problem{type="TransactionBlocking"}) or on (type) max by (type) (ottla_problems{type="TransactionBlocking"}) > 0
        labels: {severity: warning}
        annotations: {summary: "Open transaction {{ $labels.subject }} blocks consumer groups", description: "Consumers with read_committed get nothing behind it. Fix its producer, or abort it on the console's Transactions page or with kafka-transactions."}
      - alert: SlotRetainsWal
        expr: label_replace(max by (type, kind, subject, tenant) (ottla_problem{type="SlotRetainsWal"}), "connector", "$1", "subject", "(.*)") or on (type) max by (type) (ottla_problems{type="SlotRetainsWal"}) > 0
        labels: {severity: warning}
        annotations: {summary: "The replication slot of source {{ $labels.subject }} retains WAL", description: "Resume or fix the source. If it is not needed any more, delete it and drop its slot."}
      - alert: DeadLetters
        expr: label_replace(max by (type, kind, subject, tenant) (ottla_problem{type="DeadLetters"}), "group", "$1", "subject", "(.*)") or on (type) max by (type) (ottla_problems{type="DeadLetters"}) > 0
        labels: {severity: warning}
        annotations: {summary: "Queue {{ $labels.subject }} has dead letters", description: "Fix the cause, then redrive or purge them."}
      - alert: ConnectorFailed
        expr: label_replace(max by (type, kind, subject, tenant) (ottla_problem{type="ConnectorFailed"}), "connector", "$1", "subject", "(.*)") or on (type) max by (type) (ottla_problems{type="ConnectorFailed"}) > 0
        labels: {severity: critical}
        annotations: {summary: "Connector {{ $labels.subject }} has failed", description: "Fix the cause, and restart the connector if it does not retry."}
      - alert: CopyDiffers
        expr: max by (type, kind, subject, tenant) (ottla_problem{type="CopyDiffers"}) or on (type) max by (type) (ottla_problems{type="CopyDiffers"}) > 0
        labels: {severity: critical}
        annotations: {summary: "The copy of connector {{ $labels.subject }} differs from its database", description: "ottla copy verify names the rows, and --repair writes them again."}
      - alert: QueryFailed
        expr: max by (type, kind, subject, tenant) (ottla_problem{type="QueryFailed"}) or on (type) max by (type) (ottla_problems{type="QueryFailed"}) > 0
        labels: {severity: critical}
        annotations: {summary: "SQL query or view {{ $labels.subject }} has failed", description: "Its result is stale until the cause is fixed."}
      - alert: PushFailing
        expr: label_replace(max by (type, kind, subject, tenant) (ottla_problem{type="PushFailing"}), "group", "$1", "subject", "(.*)") or on (type) max by (type) (ottla_problems{type="PushFailing"}) > 0
        labels: {severity: critical}
        annotations: {summary: "The push subscription of queue {{ $labels.subject }} is failing", description: "Check its endpoint, and see ottla queue show."}
      - alert: IcebergTableFailing
        expr: label_replace(max by (type, kind, subject, tenant) (ottla_problem{type="IcebergTableFailing"}), "topic", "$1", "subject", "(.*)") or on (type) max by (type) (ottla_problems{type="IcebergTableFailing"}) > 0
        labels: {severity: critical}
        annotations: {summary: "The Iceberg table of topic {{ $labels.subject }} is not being written", description: "Fix the cause before iceberg.hold.bytes is used up, and resume the table if it has stopped."}
      - alert: ErasureOverdue
        expr: label_replace(max by (type, kind, subject, tenant) (ottla_problem{type="ErasureOverdue"}), "topic", "$1", "subject", "(.*)") or on (type) max by (type) (ottla_problems{type="ErasureOverdue"}) > 0
        labels: {severity: warning}
        annotations: {summary: "The Iceberg table of topic {{ $labels.subject }} keeps deleted rows beyond their deadline", description: "Fix the cause that ottla table status shows, or raise iceberg.erasure.delay.ms."}
      - alert: MirrorProblem
        expr: label_replace(max by (type, kind, subject, tenant) (ottla_problem{type="MirrorProblem"}), "link", "$1", "subject", "(.*)") or on (type) max by (type) (ottla_problems{type="MirrorProblem"}) > 0
        labels: {severity: critical}
        annotations: {summary: "Mirror link {{ $labels.subject }} has a problem", description: "See ottla mirror status."}
      - alert: MirrorBehind
        expr: label_replace(max by (type, kind, subject, tenant) (ottla_problem{type="MirrorBehind"}), "link", "$1", "subject", "(.*)") or on (type) max by (type) (ottla_problems{type="MirrorBehind"}) > 0
        labels: {severity: warning}
        annotations: {summary: "Mirror link {{ $labels.subject }} is behind", description: "A failover now would lose the records that are not copied."}
      - alert: JobFailed
        expr: max by (type, kind, subject, tenant) (ottla_problem{type="JobFailed"}) or on (type) max by (type) (ottla_problems{type="JobFailed"}) > 0
        labels: {severity: critical}
        annotations: {summary: "Job {{ $labels.subject }} has failed", description: "See ottla job list."}
      - alert: JobBehind
        expr: max by (type, kind, subject, tenant) (ottla_problem{type="JobBehind"}) or on (type) max by (type) (ottla_problems{type="JobBehind"}) > 0
        labels: {severity: warning}
        annotations: {summary: "Job {{ $labels.subject }} is behind", description: "Its result is not current. Check its target, or give it more tasks."}
      - alert: JobSkipping
        expr: max by (type, kind, subject, tenant) (ottla_problem{type="JobSkipping"}) or on (type) max by (type) (ottla_problems{type="JobSkipping"}) > 0
        labels: {severity: warning}
        annotations: {summary: "Job {{ $labels.subject }} is skipping records", description: "Its result is incomplete. Fix the records, or the job's format."}
      - alert: JobWarning
        expr: max by (type, kind, subject, tenant) (ottla_problem{type="JobWarning"}) or on (type) max by (type) (ottla_problems{type="JobWarning"}) > 0
        labels: {severity: warning}
        annotations: {summary: "Job {{ $labels.subject }} has a warning", description: "Its result may differ from its source. ottla job list --format json has all its warnings."}
      - alert: JobNotRunning
        expr: max by (type, kind, subject, tenant) (ottla_problem{type="JobNotRunning"}) or on (type) max by (type) (ottla_problems{type="JobNotRunning"}) > 0
        labels: {severity: warning}
        annotations: {summary: "Job {{ $labels.subject }} is not running", description: "It is still starting, or no broker reports it. Check the brokers' logs."}
      - alert: BackupsLackSecrets
        expr: max by (type, kind, subject, tenant) (ottla_problem{type="BackupsLackSecrets"}) or on (type) max by (type) (ottla_problems{type="BackupsLackSecrets"}) > 0
        labels: {severity: critical}
        annotations: {summary: "Backups lack the cluster's users and secrets", description: "A recovery would have no users, connectors or SQL queries. Set backup.passphrase with ottla config set cluster, and keep it outside the cluster."}
      - alert: CertificateExpired
        expr: label_replace(max by (type, kind, subject, tenant) (ottla_problem{type="CertificateExpired"}), "broker", "$1", "subject", "([^/]*).*") or on (type) max by (type) (ottla_problems{type="CertificateExpired"}) > 0
        labels: {severity: critical}
        annotations: {summary: "A TLS certificate of broker {{ $labels.broker }} has expired", description: "New connections fail. Replace the keystore; it is reloaded without a restart."}
      - alert: RecordsLost
        expr: label_replace(max by (type, kind, subject, tenant) (ottla_problem{type="RecordsLost"}), "topic", "$1", "subject", "(.*)") or on (type) max by (type) (ottla_problems{type="RecordsLost"}) > 0
        labels: {severity: critical}
        annotations: {summary: "Topic {{ $labels.subject }} has lost acknowledged records", description: "Their segment was removed, or was not on the disk when the broker stopped: log.flush.before.ack is false, or the disk ignores flushes. Views, sinks and earlier backups may still have them. To accept the loss, run ottla risk dismiss lost/TOPIC."}
      - alert: PartitionsAwaitReplicas
        expr: max by (type, kind, subject, tenant) (ottla_problem{type="PartitionsAwaitReplicas"}) or on (type) max by (type) (ottla_problems{type="PartitionsAwaitReplicas"}) > 0
        labels: {severity: critical}
        annotations: {summary: "Partitions are offline until a missing replica returns", description: "A missing replica may have the only copy of acknowledged records, so start its broker. To go on without them, run ottla kafka-leader-election with --election-type unclean."}
      - alert: DirectoryAccountsUnchecked
        expr: label_replace(max by (type, kind, subject, tenant) (ottla_problem{type="DirectoryAccountsUnchecked"}), "broker", "$1", "subject", "([^/]*).*") or on (type) max by (type) (ottla_problems{type="DirectoryAccountsUnchecked"}) > 0
        labels: {severity: warning}
        annotations: {summary: "Broker {{ $labels.broker }} cannot tell whether LDAP accounts were revoked", description: "Their users keep their connections and jobs. Check the directory, and what its search account may read. If the accounts are really gone, use ottla user disable."}
      - alert: CertificateExpiring
        expr: label_replace(max by (type, kind, subject, tenant) (ottla_problem{type="CertificateExpiring"}), "broker", "$1", "subject", "([^/]*).*") or on (type) max by (type) (ottla_problems{type="CertificateExpiring"}) > 0
        labels: {severity: warning}
        annotations: {summary: "A TLS certificate of broker {{ $labels.broker }} expires soon", description: "Replace the keystore; it is reloaded without a restart."}
      - alert: DiskFillingUp
        expr: label_replace(max by (type, kind, subject, tenant) (ottla_problem{type="DiskFillingUp"}), "broker", "$1", "subject", "([^/]*).*") or on (type) max by (type) (ottla_problems{type="DiskFillingUp"}) > 0
        labels: {severity: warning}
        annotations: {summary: "A disk of broker {{ $labels.broker }} will be full within a day", description: "Shorten the retention of the topics that grow, or add disk space."}

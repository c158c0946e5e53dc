# Alert rules for Ottla. They expect the scrape job to be named `ottla`, as in prometheus.yml.
groups:
  - name: ottla
    rules:
      - alert: NodeDown
        expr: up{job="ottla"} == 0
        for: 1m
        labels: {severity: critical}
        annotations: {summary: "{{ $labels.instance }} is down"}
      - alert: AbnormalControllerState
        expr: sum(kafka_controller_kafkacontroller_activecontrollercount) != 1
        for: 1m
        labels: {severity: critical}
        annotations: {summary: "There are {{ $value }} active controllers"}
      - alert: OfflinePartitions
        expr: sum(kafka_controller_kafkacontroller_offlinepartitionscount) > 0
        for: 1m
        labels: {severity: critical}
        annotations: {summary: "{{ $value }} partitions have no leader"}
      - alert: UncleanLeaderElections
        expr: sum(increase(kafka_controller_controllerstats_uncleanleaderelections_total[10m])) > 0
        labels: {severity: critical}
        annotations: {summary: "An unclean leader election occurred; records may have been lost"}
      - alert: UnderReplicatedPartitions
        expr: kafka_server_replicamanager_underreplicatedpartitions > 0
        for: 5m
        labels: {severity: warning}
        annotations: {summary: "{{ $value }} partitions led by {{ $labels.instance }} are under-replicated"}
      - alert: UnderMinIsrPartitionCount
        expr: kafka_server_replicamanager_underminisrpartitioncount > 0
        for: 1m
        labels: {severity: critical}
        annotations: {summary: "{{ $value }} partitions led by {{ $labels.instance }} are below min.insync.replicas and reject writes with acks=all"}
      - alert: OfflineLogDirectoryCount
        expr: kafka_log_logmanager_offlinelogdirectorycount > 0
        labels: {severity: critical}
        annotations: {summary: "{{ $value }} log directories on {{ $labels.instance }} are offline"}
      - alert: LogDirectoryAlmostFull
        expr: ottla_log_directory_free_bytes / ottla_log_directory_total_bytes < 0.1
        for: 5m
        labels: {severity: warning}
        annotations: {summary: "{{ $labels.logDirectory }} on {{ $labels.instance }} has less than 10% free disk space"}
      - alert: BrokerDegraded
        expr: max by (broker, reason) (ottla_broker_degraded) > 0
        for: 2m
        labels: {severity: warning}
        annotations: {summary: "Broker {{ $labels.broker }} is degraded: {{ $labels.reason }}"}
      - alert: CorruptBatches
        expr: increase(ottla_log_scrubber_rotten_batches_total[1h]) > 0
        labels: {severity: warning}
        annotations: {summary: "{{ $labels.instance }} has found corrupt batches; check its disk, and run ottla cluster verify"}
      - alert: IncompleteReplicas
        expr: ottla_log_incomplete_replicas > 0
        for: 10m
        labels: {severity: critical}
        annotations: {summary: "{{ $labels.instance }} has lost segments, and has not fetched them from other replicas yet"}
      - alert: MetricsLeftOut
        expr: ottla_metrics_left_out > 0
        for: 15m
        labels: {severity: warning}
        annotations: {summary: "The metrics of {{ $labels.instance }} omit some {{ $labels.kind }}, so no alert covers those"}
      - alert: TooLargeConsumerGroupLag
        expr: sum by (consumergroup, topic) (kafka_consumergroup_lag) > 100000
        for: 5m
        labels: {severity: warning}
        annotations: {summary: "Consumer group {{ $labels.consumergroup }} has a lag of {{ $value }} records on {{ $labels.topic }}"}
      - alert: ConsumerGroupFarBehind
        expr: max by (consumergroup, topic) (kafka_consumergroup_lag_ms_max) > 300000
        for: 5m
        labels: {severity: warning}
        annotations: {summary: "Consumer group {{ $labels.consumergroup }} has a time lag of {{ $value | humanize }} ms on {{ $labels.topic }}"}
      - alert: TooManyProducerIds
        expr: kafka_server_replicamanager_produceridcount / ottla_producer_id_limit > 0.8
        for: 1m
        labels: {severity: warning}
        annotations: {summary: "{{ $labels.instance }} is above 80% of its limit of producer IDs; the leaders' logs name the client that creates them"}
      - alert: LogsNotCompacted
        expr: kafka_log_logcleanermanager_uncleanable_partitions_count > 0
        for: 5m
        labels: {severity: warning}
        annotations: {summary: "{{ $value }} logs in {{ $labels.logDirectory }} on {{ $labels.instance }} cannot be compacted"}
      - alert: TieredUploadsBehind
        expr: max by (topic) (ottla_remote_copy_lag_seconds) > 900
        for: 1m
        labels: {severity: warning}
        annotations: {summary: "A closed segment of {{ $labels.topic }} has waited {{ $value | humanizeDuration }} for its upload to tiered storage"}
      - alert: RemoteRecordsDamaged
        expr: max by (topic) (ottla_remote_damaged_ranges) > 0
        for: 1m
        labels: {severity: critical}
        annotations: {summary: "Remote records of {{ $labels.topic }} cannot be read; run ottla tier verify"}
      - alert: BackupsBehind
        expr: min(ottla_backup_age_seconds) > 2 * max(ottla_backup_interval_seconds) + 300
        for: 1m
        labels: {severity: critical}
        annotations: {summary: "No backup was completed for {{ $value | humanizeDuration }}"}
      - alert: BackupLacksTopic
        expr: max by (topic) (ottla_backup_topic_failed) > 0
        for: 1m
        labels: {severity: critical}
        annotations: {summary: "The newest backup could not read topic {{ $labels.topic }}"}
      - alert: BalancerProblem
        expr: max by (kind) (ottla_balancer_problems) > 0
        for: 5m
        labels: {severity: warning}
        annotations: {summary: "Self-balancing cannot solve a problem ({{ $labels.kind }}); run ottla cluster balancer"}
      - alert: MirrorBehind
        expr: max by (link) (ottla_mirror_lag_seconds) > 300
        for: 1m
        labels: {severity: warning}
        annotations: {summary: "Mirror link {{ $labels.link }} is {{ $value | humanizeDuration }} behind"}
      - alert: MirrorProblem
        expr: max by (link) (ottla_mirror_problems) > 0
        for: 2m
        labels: {severity: critical}
        annotations: {summary: "Mirror link {{ $labels.link }} has a problem; see ottla mirror status"}
      - alert: DeadLetters
        expr: sum by (group) (increase(ottla_queue_dead_letters_total[15m])) > 0
        for: 1m
        labels: {severity: warning}
        annotations: {summary: "Queue {{ $labels.group }} has new dead letters; see ottla queue peek --dead-letters"}
      - alert: IcebergTableFailing
        expr: max by (topic) (ottla_iceberg_failing) > 0
        for: 2m
        labels: {severity: critical}
        annotations: {summary: "The Iceberg table of topic {{ $labels.topic }} is not being written"}
      - alert: PushFailing
        expr: max by (group) (ottla_push_failing) > 0
        for: 2m
        labels: {severity: critical}
        annotations: {summary: "The push subscription of queue {{ $labels.group }} is failing or blocked; see ottla queue show"}
      - alert: DataThreadsBusy
        expr: kafka_network_socketserver_networkprocessoravgidle_percent < 0.1
        for: 10m
        labels: {severity: warning}
        annotations: {summary: "The data threads of {{ $labels.instance }} are more than 90% busy"}
      - alert: RequestsPanic
        expr: sum by (instance) (increase(ottla_net_connections_closed_total{reason="panic"}[10m])) > 0
        labels: {severity: critical}
        annotations: {summary: "A request handler panicked on {{ $labels.instance }}; this is a bug in Ottla, please report it with the log"}
      - alert: FewFilesLeft
        expr: process_open_fds / process_max_fds > 0.8
        for: 5m
        labels: {severity: warning}
        annotations: {summary: "{{ $labels.instance }} uses more than 80% of its file descriptor limit"}

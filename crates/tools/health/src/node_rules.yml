  - name: ottla
    rules:
      - alert: NodeDown
        # While other nodes serve the list of problems, it gets two more minutes to name the cause.
        expr: up{job="ottla"} == 0 unless on (job) ottla_problems{type=~"BrokerDown|ControllerDown|NoController"} > 0 unless (max_over_time(up[2m]) == 1 and on (job) ottla_problems)
        for: 1m
        labels: {severity: critical}
        annotations: {summary: "{{ $labels.instance }} is down"}
      - alert: UncleanLeaderElections
        expr: sum(increase(kafka_controller_controllerstats_uncleanleaderelections_total[10m])) > 0
        labels: {severity: critical}
        annotations: {summary: "An unclean leader election occurred; records may have been lost"}
      - alert: UnderMinIsrPartitionCount
        expr: kafka_server_replicamanager_underminisrpartitioncount > 0 unless on (job) ottla_problems{type=~"BrokerDown|NoController|DiskOffline"} > 0
        for: 1m
        labels: {severity: critical}
        annotations: {summary: "{{ $value }} partitions led by {{ $labels.instance }} are below min.insync.replicas and reject writes with acks=all"}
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
        expr: sum by (consumergroup, topic) (kafka_consumergroup_lag) > 100000 unless on (consumergroup) label_replace(ottla_problem{type="GroupLate"}, "consumergroup", "$1", "subject", "(.*)")
        for: 5m
        labels: {severity: warning}
        annotations: {summary: "Consumer group {{ $labels.consumergroup }} has a lag of {{ $value }} records on {{ $labels.topic }}"}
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

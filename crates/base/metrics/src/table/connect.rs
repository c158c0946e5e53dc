//! Connectors and their tasks, of a worker of Kafka Connect.

use crate::metric::metrics;

metrics! {
    /// Connectors on this worker.
    CONNECTORS: Gauge "kafka_connect_worker_connector_count" in "connectors" []
        as "kafka.connect:type=connect-worker-metrics" "connector-count";
    /// Tasks on this worker.
    TASKS: Gauge "kafka_connect_worker_task_count" in "tasks" []
        as "kafka.connect:type=connect-worker-metrics" "task-count";
    /// Running tasks of a connector on this worker.
    RUNNING_TASKS: Gauge "kafka_connect_worker_connector_running_task_count"
        in "tasks" ["connector"]
        as "kafka.connect:type=connect-worker-metrics,connector={connector}"
        "connector-running-task-count";
    /// Paused tasks of a connector on this worker.
    PAUSED_TASKS: Gauge "kafka_connect_worker_connector_paused_task_count"
        in "tasks" ["connector"]
        as "kafka.connect:type=connect-worker-metrics,connector={connector}"
        "connector-paused-task-count";
    /// Failed tasks of a connector on this worker.
    FAILED_TASKS: Gauge "kafka_connect_worker_connector_failed_task_count"
        in "tasks" ["connector"]
        as "kafka.connect:type=connect-worker-metrics,connector={connector}"
        "connector-failed-task-count";
    /// Unassigned tasks of a connector on this worker.
    UNASSIGNED_TASKS: Gauge "kafka_connect_worker_connector_unassigned_task_count"
        in "tasks" ["connector"]
        as "kafka.connect:type=connect-worker-metrics,connector={connector}"
        "connector-unassigned-task-count";
    /// Whether the Connect cluster is rebalancing.
    REBALANCING: Gauge "kafka_connect_worker_rebalance_rebalancing" in "0 or 1" []
        as "kafka.connect:type=connect-worker-rebalance-metrics" "rebalancing";
    /// Connectors assigned to this worker.
    ASSIGNED_CONNECTORS: Gauge "kafka_connect_coordinator_assigned_connectors" in "connectors" []
        as "kafka.connect:type=connect-coordinator-metrics,client-id=connect" "assigned-connectors";
    /// Tasks assigned to this worker.
    ASSIGNED_TASKS: Gauge "kafka_connect_coordinator_assigned_tasks" in "tasks" []
        as "kafka.connect:type=connect-coordinator-metrics,client-id=connect" "assigned-tasks";
    /// The state of a connector, in lower case; always 1.
    CONNECTOR_STATUS: Gauge "kafka_connect_connector_status" in "1" ["connector", "status"]
        as "kafka.connect:type=connector-metrics,connector={connector}" "status={status}";
    /// The class of a connector; always 1.
    CONNECTOR_CLASS: Gauge "kafka_connect_connector_connector_class"
        in "1" ["connector", "connector_class"]
        as "kafka.connect:type=connector-metrics,connector={connector}"
        "connector-class={connector_class}";
    /// Whether a connector is a source or a sink; always 1.
    CONNECTOR_TYPE: Gauge "kafka_connect_connector_connector_type"
        in "1" ["connector", "connector_type"]
        as "kafka.connect:type=connector-metrics,connector={connector}"
        "connector-type={connector_type}";
    /// The version of a connector; always 1.
    CONNECTOR_VERSION: Gauge "kafka_connect_connector_connector_version"
        in "1" ["connector", "connector_version"]
        as "kafka.connect:type=connector-metrics,connector={connector}"
        "connector-version={connector_version}";
    /// The state of a task, in lower case; always 1.
    TASK_STATUS: Gauge "kafka_connect_connector_task_status" in "1" ["connector", "task", "status"]
        as "kafka.connect:type=connector-task-metrics,connector={connector},task={task}"
        "status={status}";
    /// Record processing errors, including tolerated ones.
    RECORD_ERRORS: Counter "kafka_connect_task_error_total_record_errors"
        in "records" ["connector", "task"]
        as "kafka.connect:type=task-error-metrics,connector={connector},task={task}"
        "total-record-errors";
    /// Failed attempts: those that are retried, and records that caused a task to fail.
    RECORD_FAILURES: Counter "kafka_connect_task_error_total_record_failures"
        in "records" ["connector", "task"]
        as "kafka.connect:type=task-error-metrics,connector={connector},task={task}"
        "total-record-failures";
    /// Records skipped because of errors.
    RECORDS_SKIPPED: Counter "kafka_connect_task_error_total_records_skipped"
        in "records" ["connector", "task"]
        as "kafka.connect:type=task-error-metrics,connector={connector},task={task}"
        "total-records-skipped";
    /// Retried conversions, and retried calls of the external system.
    RETRIES: Counter "kafka_connect_task_error_total_retries" in "retries" ["connector", "task"]
        as "kafka.connect:type=task-error-metrics,connector={connector},task={task}"
        "total-retries";
    /// Logged errors.
    ERRORS_LOGGED: Counter "kafka_connect_task_error_total_errors_logged"
        in "errors" ["connector", "task"]
        as "kafka.connect:type=task-error-metrics,connector={connector},task={task}"
        "total-errors-logged";
    /// Records sent to the dead letter queue.
    DEAD_LETTERS: Counter "kafka_connect_task_error_deadletterqueue_produce_requests"
        in "records" ["connector", "task"]
        as "kafka.connect:type=task-error-metrics,connector={connector},task={task}"
        "deadletterqueue-produce-requests";
    /// Failed writes to the dead letter queue.
    DEAD_LETTERS_FAILED: Counter "kafka_connect_task_error_deadletterqueue_produce_failures"
        in "records" ["connector", "task"]
        as "kafka.connect:type=task-error-metrics,connector={connector},task={task}"
        "deadletterqueue-produce-failures";
    /// Records polled from the source.
    SOURCE_POLLED: Counter "kafka_connect_source_task_source_record_poll_total"
        in "records" ["connector", "task"]
        as "kafka.connect:type=source-task-metrics,connector={connector},task={task}"
        "source-record-poll-total";
    /// Source records written to Kafka or filtered out.
    SOURCE_WRITTEN: Counter "kafka_connect_source_task_source_record_write_total"
        in "records" ["connector", "task"]
        as "kafka.connect:type=source-task-metrics,connector={connector},task={task}"
        "source-record-write-total";
    /// Records read from Kafka by a sink task.
    SINK_READ: Counter "kafka_connect_sink_task_sink_record_read_total"
        in "records" ["connector", "task"]
        as "kafka.connect:type=sink-task-metrics,connector={connector},task={task}"
        "sink-record-read-total";
    /// Records delivered to the sink.
    SINK_SENT: Counter "kafka_connect_sink_task_sink_record_send_total"
        in "records" ["connector", "task"]
        as "kafka.connect:type=sink-task-metrics,connector={connector},task={task}"
        "sink-record-send-total";
    /// Partitions assigned to a sink task.
    SINK_PARTITIONS: Gauge "kafka_connect_sink_task_partition_count"
        in "partitions" ["connector", "task"]
        as "kafka.connect:type=sink-task-metrics,connector={connector},task={task}"
        "partition-count";
    /// Completed offset commits of a sink task.
    SINK_COMMITS: Counter "kafka_connect_sink_task_offset_commit_completion_total"
        in "commits" ["connector", "task"]
        as "kafka.connect:type=sink-task-metrics,connector={connector},task={task}"
        "offset-commit-completion-total";
    /// Average number of records per batch.
    BATCH_SIZE: Gauge "kafka_connect_connector_task_batch_size_avg"
        in "records" ["connector", "task"]
        as "kafka.connect:type=connector-task-metrics,connector={connector},task={task}"
        "batch-size-avg";
    /// Average duration of an offset commit.
    COMMIT_TIME: Gauge "kafka_connect_connector_task_offset_commit_avg_time_ms"
        in "ms" ["connector", "task"]
        as "kafka.connect:type=connector-task-metrics,connector={connector},task={task}"
        "offset-commit-avg-time-ms";
    /// Fraction of offset commits that succeeded, from 0 to 1.
    COMMIT_SUCCESS: Gauge "kafka_connect_connector_task_offset_commit_success_percentage"
        in "0 to 1" ["connector", "task"]
        as "kafka.connect:type=connector-task-metrics,connector={connector},task={task}"
        "offset-commit-success-percentage";
    /// Delay between the last record's source event and its processing.
    LAG: Gauge "ottla_connect_task_lag_seconds" in "s" ["connector", "task"];
    /// Time of the last record's source event.
    LAST_EVENT: Gauge "ottla_connect_task_last_event_seconds" in "s since 1970" ["connector", "task"];
    /// How long the task has been retrying, or has reported a call that hangs; 0 while it works.
    WAITING: Gauge "ottla_connect_task_waiting_seconds" in "s" ["connector", "task"];
}

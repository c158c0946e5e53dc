//! Connectors and their tasks, of a worker of Kafka Connect.

use crate::metric::metrics;

metrics! {
    /// Connectors on this worker.
    CONNECTORS: Gauge "kafka_connect_worker_connector_count" in "connectors" [];
    /// Tasks on this worker.
    TASKS: Gauge "kafka_connect_worker_task_count" in "tasks" [];
    /// Running tasks of a connector on this worker.
    RUNNING_TASKS: Gauge "kafka_connect_worker_connector_running_task_count"
        in "tasks" ["connector"];
    /// Paused tasks of a connector on this worker.
    PAUSED_TASKS: Gauge "kafka_connect_worker_connector_paused_task_count"
        in "tasks" ["connector"];
    /// Failed tasks of a connector on this worker.
    FAILED_TASKS: Gauge "kafka_connect_worker_connector_failed_task_count"
        in "tasks" ["connector"];
    /// Unassigned tasks of a connector on this worker.
    UNASSIGNED_TASKS: Gauge "kafka_connect_worker_connector_unassigned_task_count"
        in "tasks" ["connector"];
    /// Whether the Connect cluster is rebalancing.
    REBALANCING: Gauge "kafka_connect_worker_rebalance_rebalancing" in "0 or 1" [];
    /// Connectors assigned to this worker.
    ASSIGNED_CONNECTORS: Gauge "kafka_connect_coordinator_assigned_connectors" in "connectors" [];
    /// Tasks assigned to this worker.
    ASSIGNED_TASKS: Gauge "kafka_connect_coordinator_assigned_tasks" in "tasks" [];
    /// The state of a connector, in lower case; always 1.
    CONNECTOR_STATUS: Gauge "kafka_connect_connector_status" in "1" ["connector", "status"];
    /// The class of a connector; always 1.
    CONNECTOR_CLASS: Gauge "kafka_connect_connector_connector_class"
        in "1" ["connector", "connector_class"];
    /// Whether a connector is a source or a sink; always 1.
    CONNECTOR_TYPE: Gauge "kafka_connect_connector_connector_type"
        in "1" ["connector", "connector_type"];
    /// The version of a connector; always 1.
    CONNECTOR_VERSION: Gauge "kafka_connect_connector_connector_version"
        in "1" ["connector", "connector_version"];
    /// The state of a task, in lower case; always 1.
    TASK_STATUS: Gauge "kafka_connect_connector_task_status" in "1" ["connector", "task", "status"];
    /// Record processing errors, including tolerated ones.
    RECORD_ERRORS: Counter "kafka_connect_task_error_total_record_errors"
        in "records" ["connector", "task"];
    /// Failed attempts: those that are retried, and records that caused a task to fail.
    RECORD_FAILURES: Counter "kafka_connect_task_error_total_record_failures"
        in "records" ["connector", "task"];
    /// Records skipped because of errors.
    RECORDS_SKIPPED: Counter "kafka_connect_task_error_total_records_skipped"
        in "records" ["connector", "task"];
    /// Retried conversions, and retried calls of the external system.
    RETRIES: Counter "kafka_connect_task_error_total_retries" in "retries" ["connector", "task"];
    /// Logged errors.
    ERRORS_LOGGED: Counter "kafka_connect_task_error_total_errors_logged"
        in "errors" ["connector", "task"];
    /// Records sent to the dead letter queue.
    DEAD_LETTERS: Counter "kafka_connect_task_error_deadletterqueue_produce_requests"
        in "records" ["connector", "task"];
    /// Failed writes to the dead letter queue.
    DEAD_LETTERS_FAILED: Counter "kafka_connect_task_error_deadletterqueue_produce_failures"
        in "records" ["connector", "task"];
    /// Records polled from the source.
    SOURCE_POLLED: Counter "kafka_connect_source_task_source_record_poll_total"
        in "records" ["connector", "task"];
    /// Source records written to Kafka or filtered out.
    SOURCE_WRITTEN: Counter "kafka_connect_source_task_source_record_write_total"
        in "records" ["connector", "task"];
    /// Records read from Kafka by a sink task.
    SINK_READ: Counter "kafka_connect_sink_task_sink_record_read_total"
        in "records" ["connector", "task"];
    /// Records delivered to the sink.
    SINK_SENT: Counter "kafka_connect_sink_task_sink_record_send_total"
        in "records" ["connector", "task"];
    /// Partitions assigned to a sink task.
    SINK_PARTITIONS: Gauge "kafka_connect_sink_task_partition_count"
        in "partitions" ["connector", "task"];
    /// Completed offset commits of a sink task.
    SINK_COMMITS: Counter "kafka_connect_sink_task_offset_commit_completion_total"
        in "commits" ["connector", "task"];
    /// Average number of records per batch.
    BATCH_SIZE: Gauge "kafka_connect_connector_task_batch_size_avg"
        in "records" ["connector", "task"];
    /// Average duration of an offset commit.
    COMMIT_TIME: Gauge "kafka_connect_connector_task_offset_commit_avg_time_ms"
        in "ms" ["connector", "task"];
    /// Fraction of offset commits that succeeded, from 0 to 1.
    COMMIT_SUCCESS: Gauge "kafka_connect_connector_task_offset_commit_success_percentage"
        in "0 to 1" ["connector", "task"];
    /// Delay between the last record's source event and its processing.
    LAG: Gauge "ottla_connect_task_lag_seconds" in "s" ["connector", "task"];
    /// Time of the last record's source event.
    LAST_EVENT: Gauge "ottla_connect_task_last_event_seconds" in "s since 1970" ["connector", "task"];
    /// How long the task has been retrying, or has reported a call that hangs; 0 while it works.
    WAITING: Gauge "ottla_connect_task_waiting_seconds" in "s" ["connector", "task"];
}

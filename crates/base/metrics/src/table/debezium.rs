//! Change data capture, with the names that the rules in Debezium's examples give.

use crate::metric::metrics;

metrics! {
    /// Rows and changes that were read, including filtered ones.
    EVENTS: Counter "debezium_metrics_TotalNumberOfEventsSeen"
        in "events" ["plugin", "context", "name", "task"]
        as "debezium.{plugin}:type=connector-metrics,context={context},server={name},task={task}"
        "TotalNumberOfEventsSeen";
    /// Changes that the server sent for tables that are not captured.
    FILTERED: Counter "debezium_metrics_NumberOfEventsFiltered"
        in "events" ["plugin", "context", "name", "task"]
        as "debezium.{plugin}:type=connector-metrics,context={context},server={name},task={task}"
        "NumberOfEventsFiltered";
    /// Time since the last event; -1 before the first.
    SINCE_EVENT: Gauge "debezium_metrics_MilliSecondsSinceLastEvent"
        in "ms" ["plugin", "context", "name", "task"]
        as "debezium.{plugin}:type=connector-metrics,context={context},server={name},task={task}"
        "MilliSecondsSinceLastEvent";
    /// The age of the last change when it was read; -1 before the first.
    BEHIND: Gauge "debezium_metrics_MilliSecondsBehindSource"
        in "ms" ["plugin", "context", "name", "task"]
        as "debezium.{plugin}:type=connector-metrics,context={context},server={name},task={task}"
        "MilliSecondsBehindSource";
    /// Whether the stream of changes is open.
    CONNECTED: Gauge "debezium_metrics_Connected"
        in "0 or 1" ["plugin", "context", "name", "task"]
        as "debezium.{plugin}:type=connector-metrics,context={context},server={name},task={task}"
        "Connected";
    /// Commits in the stream. Not for MongoDB.
    TRANSACTIONS: Counter "debezium_metrics_NumberOfCommittedTransactions"
        in "transactions" ["plugin", "context", "name", "task"]
        as "debezium.{plugin}:type=connector-metrics,context={context},server={name},task={task}"
        "NumberOfCommittedTransactions";
    /// Tables of the last initial or blocking snapshot.
    TABLES: Gauge "debezium_metrics_TotalTableCount"
        in "tables" ["plugin", "context", "name", "task"]
        as "debezium.{plugin}:type=connector-metrics,context={context},server={name},task={task}"
        "TotalTableCount";
    /// Tables that the snapshot has not finished.
    REMAINING: Gauge "debezium_metrics_RemainingTableCount"
        in "tables" ["plugin", "context", "name", "task"]
        as "debezium.{plugin}:type=connector-metrics,context={context},server={name},task={task}"
        "RemainingTableCount";
    /// Whether a snapshot is running.
    RUNNING: Gauge "debezium_metrics_SnapshotRunning"
        in "0 or 1" ["plugin", "context", "name", "task"]
        as "debezium.{plugin}:type=connector-metrics,context={context},server={name},task={task}"
        "SnapshotRunning";
    /// Whether the last snapshot of this task completed.
    COMPLETED: Gauge "debezium_metrics_SnapshotCompleted"
        in "0 or 1" ["plugin", "context", "name", "task"]
        as "debezium.{plugin}:type=connector-metrics,context={context},server={name},task={task}"
        "SnapshotCompleted";
    /// Whether the last snapshot of this task was interrupted.
    ABORTED: Gauge "debezium_metrics_SnapshotAborted"
        in "0 or 1" ["plugin", "context", "name", "task"]
        as "debezium.{plugin}:type=connector-metrics,context={context},server={name},task={task}"
        "SnapshotAborted";
    /// How long the last snapshot has taken. Not for MongoDB.
    DURATION: Gauge "debezium_metrics_SnapshotDurationInSeconds"
        in "s" ["plugin", "context", "name", "task"]
        as "debezium.{plugin}:type=connector-metrics,context={context},server={name},task={task}"
        "SnapshotDurationInSeconds";
    /// The size of the queue after the reader. Not for MongoDB.
    QUEUE: Gauge "debezium_metrics_QueueTotalCapacity"
        in "records" ["plugin", "context", "name", "task"]
        as "debezium.{plugin}:type=connector-metrics,context={context},server={name},task={task}"
        "QueueTotalCapacity";
    /// The free part of that queue. Not for MongoDB.
    QUEUE_FREE: Gauge "debezium_metrics_QueueRemainingCapacity"
        in "records" ["plugin", "context", "name", "task"]
        as "debezium.{plugin}:type=connector-metrics,context={context},server={name},task={task}"
        "QueueRemainingCapacity";
    /// Rows that the snapshot has read of a table, updated in steps.
    ROWS_SCANNED: Gauge "debezium_metrics_RowsScanned"
        in "rows" ["plugin", "context", "name", "task", "table"]
        as "debezium.{plugin}:type=connector-metrics,context={context},server={name},task={task},\
            key={table}"
        "RowsScanned";
}

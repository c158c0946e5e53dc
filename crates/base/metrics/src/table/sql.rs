//! Statements and queries of a SQL server.

use crate::metric::metrics;

metrics! {
    /// Persistent queries by state on this server, in lower case.
    QUERIES: Gauge "ottla_sql_persistent_queries" in "queries" ["state"];
    /// Running push queries, including `PRINT`.
    PUSH_QUERIES: Gauge "ottla_sql_push_queries" in "queries" [];
    /// Statements by kind (`command`, `pull`, `push`, `other`) and result (`ok`, `error`).
    STATEMENTS: Counter "ottla_sql_statements_total" in "statements" ["kind", "result"];
    /// Rows sent to clients by pull and push queries.
    ROWS_RETURNED: Counter "ottla_sql_rows_returned_total" in "rows" [];
    /// Rows written by `INSERT ... VALUES` and `/inserts-stream`.
    ROWS_INSERTED: Counter "ottla_sql_rows_inserted_total" in "rows" [];
    /// Requests that pull queries sent to other servers.
    PULL_FORWARDED: Counter "ottla_sql_pull_forwarded_total" in "requests" [];
    /// Statements that a limit on rate, concurrency or bandwidth refused.
    THROTTLED: Counter "ottla_sql_throttled_total" in "statements" [];
    /// Size of the temporary files of ad hoc queries and subscriptions.
    SPILL_BYTES: Gauge "ottla_sql_spill_bytes" in "bytes" [];
    /// Bytes that ad hoc queries and subscriptions wrote to temporary files.
    SPILL_WRITTEN: Counter "ottla_sql_spill_written_bytes_total" in "bytes" [];
    /// Input records that a persistent query processed on this server since it last started.
    PROCESSED: Counter "ottla_sql_query_records_processed_total" in "records" ["query"];
    /// Input records of this server's partitions that a persistent query has yet to process.
    LAG: Gauge "ottla_sql_query_lag" in "records" ["query"];
    /// Records that a persistent query could not read, evaluate or write.
    RECORD_ERRORS: Counter "ottla_sql_query_record_errors_total" in "errors" ["query"];
    /// Rows of a materialized view that cannot be read or computed at present. They hold the view
    /// back, unless it has a dead letter topic.
    FAILED_ROWS: Gauge "ottla_sql_view_failed_rows" in "rows" ["query"];
    /// Records that a persistent query dropped because they were late, once for each closed window.
    LATE_RECORDS: Counter "ottla_sql_query_late_records_total" in "records" ["query"];
    /// The lowest watermark of the tasks of a persistent query on this server, since the epoch.
    WATERMARK: Gauge "ottla_sql_query_watermark_seconds" in "seconds" ["query"];
    /// Tasks of a persistent query that wait for a slower input. `EXPLAIN` names it.
    WAITING: Gauge "ottla_sql_query_waiting_tasks" in "tasks" ["query"];
    /// Warnings of a persistent query about keys in unexpected partitions. `EXPLAIN` has their text.
    KEY_WARNINGS: Gauge "ottla_sql_query_key_warnings" in "warnings" ["query"];
    /// Whether a persistent query is in the state `ERROR` on this server.
    FAILED: Gauge "ottla_sql_query_failed" in "0 or 1" ["query"];
    /// Restarts of a persistent query after a failure.
    RESTARTS: Counter "ottla_sql_query_restarts_total" in "restarts" ["query"];
    /// Processing log entries dropped because the log's topic did not keep up.
    LOG_DROPPED: Counter "ottla_sql_processing_log_dropped_total" in "entries" [];
    /// Whether the command topic was deleted, or has a record that this server cannot apply.
    DEGRADED: Gauge "ottla_sql_degraded" in "0 or 1" [];
}

//! Iceberg tables, on the broker that writes them.

use crate::metric::metrics;

metrics! {
    /// Records that were committed to the topic's table.
    RECORDS: Counter "ottla_iceberg_records_total" in "records" ["topic"];
    /// Records that were written to the errors table instead.
    BAD_RECORDS: Counter "ottla_iceberg_bad_records_total" in "records" ["topic"];
    /// Records with values that fit no column, and are only in `_rest`.
    REST_RECORDS: Counter "ottla_iceberg_rest_records_total" in "records" ["topic"];
    /// Commits to the table.
    COMMITS: Counter "ottla_iceberg_commits_total" in "commits" ["topic"];
    /// Offsets of the topic that the table does not have yet.
    LAG: Gauge "ottla_iceberg_lag" in "records" ["topic"];
    /// Expired segments, local or remote, that are kept for the table. Every replica's broker has it.
    HELD: Gauge "ottla_iceberg_held_bytes" in "bytes" ["topic"];
    /// The time of the last commit, since the Unix epoch.
    LAST_COMMIT: Gauge "ottla_iceberg_last_commit_timestamp_seconds" in "seconds" ["topic"];
    /// Data files and delete files of the current snapshot.
    FILES: Gauge "ottla_iceberg_files" in "files" ["topic"];
    /// The size of those files.
    SIZE: Gauge "ottla_iceberg_size_bytes" in "bytes" ["topic"];
    /// All files of the table and its errors table, with metadata and earlier snapshots.
    STORED: Gauge "ottla_iceberg_stored_bytes" in "bytes" ["topic"];
    /// 1 if deleted or expired rows may be in the warehouse after their deadline.
    ERASURE_OVERDUE: Gauge "ottla_iceberg_erasure_overdue" in "tables" ["topic"];
    /// Requests of the table writers to the warehouse: `write`, `read`, `list` or `delete`.
    WRITER_REQUESTS: Counter "ottla_iceberg_warehouse_requests_total" in "requests" ["operation"];
    /// Requests to the warehouse that the built-in catalog has sent for readers.
    READER_REQUESTS: Counter "ottla_iceberg_catalog_warehouse_requests_total" in "requests"
        ["operation"];
    /// 1 if the table is stopped, blocked, retrying, rejects every record, or seems to hang.
    FAILING: Gauge "ottla_iceberg_failing" in "tables" ["topic"];
}

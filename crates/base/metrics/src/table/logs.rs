//! Log directories, flushes, recovery, compaction.

use crate::metric::metrics;

metrics! {
    /// Offline log directories.
    OFFLINE_DIRECTORIES: Gauge "kafka_log_logmanager_offlinelogdirectorycount" in "directories" []
        as "kafka.log:type=LogManager,name=OfflineLogDirectoryCount" "Value";
    /// Whether a log directory is offline.
    DIRECTORY_OFFLINE: Gauge "kafka_log_logmanager_logdirectoryoffline" in "0 or 1"
        ["logDirectory"]
        as "kafka.log:type=LogManager,name=LogDirectoryOffline,logDirectory={logDirectory}" "Value";
    /// Disk capacity of a log directory.
    DIRECTORY_TOTAL_BYTES: Gauge "ottla_log_directory_total_bytes" in "bytes" ["logDirectory"];
    /// Free disk space of a log directory.
    DIRECTORY_FREE_BYTES: Gauge "ottla_log_directory_free_bytes" in "bytes" ["logDirectory"];
    /// Deleted data in a log directory that can still be restored.
    TRASH_BYTES: Gauge "ottla_log_trash_bytes" in "bytes" ["logDirectory"];
    /// Deleted data that was evicted for disk space before it expired.
    TRASH_EVICTED: Counter "ottla_log_trash_evicted_bytes_total" in "bytes" ["logDirectory"];
    /// Time to flush a log to disk.
    FLUSH_TIME: Summary "kafka_log_logflushstats_logflushrateandtimems" in "ms" []
        as "kafka.log:type=LogFlushStats,name=LogFlushRateAndTimeMs" "Count";
    /// The size of the journal's files.
    JOURNAL_BYTES: Gauge "ottla_log_journal_bytes" in "bytes" ["logDirectory"];
    /// Time to load all logs at startup.
    LOAD_TIME: Gauge "ottla_log_load_seconds" in "s" [];
    /// Logs loaded at startup.
    LOADED: Gauge "ottla_log_loaded_logs" in "logs" [];
    /// Log cleaner threads.
    CLEANER_THREADS: Gauge "ottla_log_cleaner_threads" in "threads" [];
    /// Completed log compactions.
    CLEANED_LOGS: Counter "ottla_log_cleaner_cleanings_total" in "cleanings" [];
    /// Segment bytes before compaction.
    CLEANED_BYTES_BEFORE: Counter "ottla_log_cleaner_bytes_before_total" in "bytes" [];
    /// Segment bytes after compaction.
    CLEANED_BYTES_AFTER: Counter "ottla_log_cleaner_bytes_after_total" in "bytes" [];
    /// Log cleaner threads that failed to start.
    CLEANER_DEAD_THREADS: Gauge "kafka_log_logcleaner_deadthreadcount" in "threads" []
        as "kafka.log:type=LogCleaner,name=DeadThreadCount" "Value";
    /// Duration of the last log compaction.
    CLEANER_TIME: Gauge "kafka_log_logcleaner_max_clean_time_secs" in "s" []
        as "kafka.log:type=LogCleaner,name=max-clean-time-secs" "Value";
    /// Percentage of a log retained by the last compaction.
    CLEANER_RECOPY: Gauge "kafka_log_logcleaner_cleaner_recopy_percent" in "percent" []
        as "kafka.log:type=LogCleaner,name=cleaner-recopy-percent" "Value";
    /// Utilization of the deduplication buffer in the last compaction.
    CLEANER_BUFFER: Gauge "kafka_log_logcleaner_max_buffer_utilization_percent" in "percent" []
        as "kafka.log:type=LogCleaner,name=max-buffer-utilization-percent" "Value";
    /// Maximum time by which a log exceeded `max.compaction.lag.ms` at the last compaction.
    CLEANER_DELAY: Gauge "kafka_log_logcleaner_max_compaction_delay_secs" in "s" []
        as "kafka.log:type=LogCleaner,name=max-compaction-delay-secs" "Value";
    /// Highest dirty ratio of any log at the last check.
    MAX_DIRTY: Gauge "kafka_log_logcleanermanager_max_dirty_percent" in "percent" []
        as "kafka.log:type=LogCleanerManager,name=max-dirty-percent" "Value";
    /// Time since the last check for logs to compact.
    CLEANER_LAST_RUN: Gauge "kafka_log_logcleanermanager_time_since_last_run_ms" in "ms" []
        as "kafka.log:type=LogCleanerManager,name=time-since-last-run-ms" "Value";
    /// Logs that cannot be compacted. The server log gives the reason.
    UNCLEANABLE: Gauge "kafka_log_logcleanermanager_uncleanable_partitions_count" in "logs"
        ["logDirectory"]
        as "kafka.log:type=LogCleanerManager,name=uncleanable-partitions-count,\
            logDirectory={logDirectory}" "Value";
    /// Bytes of the logs that cannot be compacted.
    UNCLEANABLE_BYTES: Gauge "kafka_log_logcleanermanager_uncleanable_bytes" in "bytes"
        ["logDirectory"]
        as "kafka.log:type=LogCleanerManager,name=uncleanable-bytes,logDirectory={logDirectory}"
        "Value";
    /// Replicas that lack segments, and are fetching them from other brokers.
    INCOMPLETE: Gauge "ottla_log_incomplete_replicas" in "replicas" [];
    /// Log bytes that were read from the disk because they were not in the page cache: by consumers and
    /// followers that are behind, backups, compaction or the scrubber. Counted only on Linux.
    COLD_READ_BYTES: Counter "ottla_log_cold_read_bytes_total" in "bytes" [];
    /// Bytes of old data that were evicted from the page cache after their use, so that recent records
    /// stay cached.
    COLD_EVICTED_BYTES: Counter "ottla_log_cold_evicted_bytes_total" in "bytes" [];
    /// Log bytes that searches by key or header have read.
    SEARCH_BYTES_READ: Counter "ottla_log_search_bytes_read_total" in "bytes" [];
    /// Log bytes that searches have skipped because of a Bloom filter.
    SEARCH_BYTES_SKIPPED: Counter "ottla_log_search_bytes_skipped_total" in "bytes" [];
    /// Memory of the Bloom filters that searches have left.
    SEARCH_FILTER_BYTES: Gauge "ottla_log_search_filter_bytes" in "bytes" [];
    /// Bloom filters that were evicted for lack of memory.
    SEARCH_FILTERS_EVICTED: Counter "ottla_log_search_filters_evicted_total" in "filters" [];
    /// Bytes verified by the scrubber (`log.scrub.bytes.per.second`).
    SCRUBBED_BYTES: Counter "ottla_log_scrubber_bytes_read_total" in "bytes" [];
    /// Corrupt batches found by the scrubber.
    ROTTEN_BATCHES: Counter "ottla_log_scrubber_rotten_batches_total" in "batches" [];
}

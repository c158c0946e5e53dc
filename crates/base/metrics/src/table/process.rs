//! The process and the machine.

use crate::metric::metrics;

metrics! {
    /// CPU time of the process.
    CPU_SECONDS: Counter "process_cpu_seconds_total" in "s" [];
    /// Resident memory of the process.
    RESIDENT_BYTES: Gauge "process_resident_memory_bytes" in "bytes" [];
    /// Virtual memory of the process.
    VIRTUAL_BYTES: Gauge "process_virtual_memory_bytes" in "bytes" [];
    /// Open file descriptors.
    OPEN_FDS: Gauge "process_open_fds" in "files" [];
    /// Limit on open file descriptors.
    MAX_FDS: Gauge "process_max_fds" in "files" [];
    /// Start time of the process.
    START_TIME: Gauge "process_start_time_seconds" in "s since 1970" [];
    /// Bytes read from disk by the process.
    DISK_READ_BYTES: Counter "kafka_server_kafkaserver_linux_disk_read_bytes" in "bytes" []
        as "kafka.server:type=KafkaServer,name=linux-disk-read-bytes" "Value";
    /// Bytes written to disk by the process.
    DISK_WRITE_BYTES: Counter "kafka_server_kafkaserver_linux_disk_write_bytes" in "bytes" []
        as "kafka.server:type=KafkaServer,name=linux-disk-write-bytes" "Value";
    /// Memory of the process, for dashboards that show the JVM heap.
    JVM_MEMORY_USED: Gauge "jvm_memory_used_bytes" in "bytes" ["area", "id"];
    /// Threads of the process, for dashboards that show JVM threads.
    JVM_THREADS: Gauge "jvm_threads_current" in "threads" [];
    /// Always 0; for dashboards that show JVM garbage collection time.
    JVM_GC_SECONDS: Counter "jvm_gc_collection_seconds_sum" in "s" ["gc"];
    /// Always 0; for dashboards that show JVM garbage collections.
    JVM_GC_COUNT: Counter "jvm_gc_collection_seconds_count" in "collections" ["gc"];
    /// The Ottla version; always 1.
    BUILD_INFO: Gauge "ottla_build_info" in "1" ["version"];
    /// The Ottla version, under the name that exporter dashboards expect; always 1.
    EXPORTER_BUILD_INFO: Gauge "kafka_exporter_build_info" in "1" ["version"];
}

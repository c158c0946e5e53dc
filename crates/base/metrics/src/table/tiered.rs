//! Tiered storage. Only nodes that have it show these.

use crate::metric::metrics;

metrics! {
    /// Bytes copied to remote storage, per topic; the series without a topic is the total.
    COPY_BYTES: Counter "kafka_server_brokertopicmetrics_remotecopybytes_total" in "bytes"
        ["topic"]
        as "kafka.server:type=BrokerTopicMetrics,name=RemoteCopyBytesPerSec,topic={topic}" "Count";
    /// Attempts to copy a segment to remote storage.
    COPY_REQUESTS: Counter "kafka_server_brokertopicmetrics_remotecopyrequests_total"
        in "segments" ["topic"]
        as "kafka.server:type=BrokerTopicMetrics,name=RemoteCopyRequestsPerSec,topic={topic}"
        "Count";
    /// Failed attempts to copy a segment.
    COPY_ERRORS: Counter "kafka_server_brokertopicmetrics_remotecopyerrors_total" in "segments"
        ["topic"]
        as "kafka.server:type=BrokerTopicMetrics,name=RemoteCopyErrorsPerSec,topic={topic}" "Count";
    /// Record bytes downloaded from remote storage.
    FETCH_BYTES: Counter "kafka_server_brokertopicmetrics_remotefetchbytes_total" in "bytes"
        ["topic"]
        as "kafka.server:type=BrokerTopicMetrics,name=RemoteFetchBytesPerSec,topic={topic}" "Count";
    /// Downloads from remote storage.
    FETCH_REQUESTS: Counter "kafka_server_brokertopicmetrics_remotefetchrequests_total"
        in "requests" ["topic"]
        as "kafka.server:type=BrokerTopicMetrics,name=RemoteFetchRequestsPerSec,topic={topic}"
        "Count";
    /// Downloads that failed or were corrupt.
    FETCH_ERRORS: Counter "kafka_server_brokertopicmetrics_remotefetcherrors_total" in "requests"
        ["topic"]
        as "kafka.server:type=BrokerTopicMetrics,name=RemoteFetchErrorsPerSec,topic={topic}"
        "Count";
    /// Attempts to delete a remote segment.
    DELETE_REQUESTS: Counter "kafka_server_brokertopicmetrics_remotedeleterequests_total"
        in "segments" ["topic"]
        as "kafka.server:type=BrokerTopicMetrics,name=RemoteDeleteRequestsPerSec,topic={topic}"
        "Count";
    /// Failed attempts to delete a remote segment.
    DELETE_ERRORS: Counter "kafka_server_brokertopicmetrics_remotedeleteerrors_total"
        in "segments" ["topic"]
        as "kafka.server:type=BrokerTopicMetrics,name=RemoteDeleteErrorsPerSec,topic={topic}"
        "Count";
    /// Attempts to rebuild a follower's state from remote storage.
    REBUILD_REQUESTS: Counter "kafka_server_brokertopicmetrics_buildremotelogauxstaterequests_total"
        in "requests" ["topic"]
        as "kafka.server:type=BrokerTopicMetrics,name=BuildRemoteLogAuxStateRequestsPerSec,\
            topic={topic}" "Count";
    /// Failed attempts to rebuild a follower's state.
    REBUILD_ERRORS: Counter "kafka_server_brokertopicmetrics_buildremotelogauxstateerrors_total"
        in "requests" ["topic"]
        as "kafka.server:type=BrokerTopicMetrics,name=BuildRemoteLogAuxStateErrorsPerSec,\
            topic={topic}" "Count";
    /// Bytes in remote storage, of the partitions that this broker leads.
    SIZE: Gauge "kafka_server_brokertopicmetrics_remotelogsizebytes" in "bytes" ["topic"]
        as "kafka.server:type=BrokerTopicMetrics,name=RemoteLogSizeBytes,topic={topic}" "Value";
    /// Segments in remote storage.
    SEGMENTS: Gauge "kafka_server_brokertopicmetrics_remotelogmetadatacount" in "segments"
        ["topic"]
        as "kafka.server:type=BrokerTopicMetrics,name=RemoteLogMetadataCount,topic={topic}" "Value";
    /// Bytes of closed segments that are not copied yet.
    COPY_LAG_BYTES: Gauge "kafka_server_brokertopicmetrics_remotecopylagbytes" in "bytes" ["topic"]
        as "kafka.server:type=BrokerTopicMetrics,name=RemoteCopyLagBytes,topic={topic}" "Value";
    /// Closed segments that are not copied yet.
    COPY_LAG_SEGMENTS: Gauge "kafka_server_brokertopicmetrics_remotecopylagsegments" in "segments"
        ["topic"]
        as "kafka.server:type=BrokerTopicMetrics,name=RemoteCopyLagSegments,topic={topic}" "Value";
    /// How long the oldest closed segment has waited to be copied.
    COPY_LAG_TIME: Gauge "ottla_remote_copy_lag_seconds" in "s" ["topic"];
    /// Bytes of remote segments that wait to be deleted.
    DELETE_LAG_BYTES: Gauge "kafka_server_brokertopicmetrics_remotedeletelagbytes" in "bytes"
        ["topic"]
        as "kafka.server:type=BrokerTopicMetrics,name=RemoteDeleteLagBytes,topic={topic}" "Value";
    /// Remote segments that wait to be deleted.
    DELETE_LAG_SEGMENTS: Gauge "kafka_server_brokertopicmetrics_remotedeletelagsegments"
        in "segments" ["topic"]
        as "kafka.server:type=BrokerTopicMetrics,name=RemoteDeleteLagSegments,topic={topic}"
        "Value";
    /// Offset ranges that are known to be unreadable; `ottla tier verify` lists them.
    DAMAGED_RANGES: Gauge "ottla_remote_damaged_ranges" in "ranges" ["topic"];
    /// Remote reads in progress.
    PENDING_READS: Gauge "ottla_remote_reads_pending" in "reads" [];
    /// Bytes in the cache of remote reads (`remote.log.cache.bytes`).
    CACHE_BYTES: Gauge "ottla_remote_cache_bytes" in "bytes" [];
    /// Completed compactions of remote logs.
    CLEANINGS: Counter "ottla_remote_cleanings_total" in "cleanings" [];
    /// Orphaned objects that the sweep deleted.
    SWEPT_OBJECTS: Counter "ottla_remote_swept_objects_total" in "objects" [];
    /// Requests to the object store.
    STORE_REQUESTS: Counter "ottla_remote_store_requests_total" in "requests" [];
}

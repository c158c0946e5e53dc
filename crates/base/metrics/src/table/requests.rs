//! Requests and the time they take, by stage.

use crate::metric::metrics;

metrics! {
    /// Requests by API and version.
    REQUESTS: Counter "kafka_network_requestmetrics_requests_total" in "requests"
        ["request", "version"]
        as "kafka.network:type=RequestMetrics,name=RequestsPerSec,request={request},\
            version={version}" "Count";
    /// Request latency, from the last byte received to the last byte sent. Quantiles cover the last
    /// five to ten minutes.
    TOTAL_TIME: Summary "kafka_network_requestmetrics_totaltimems" in "ms" ["request"]
        as "kafka.network:type=RequestMetrics,name=TotalTimeMs,request={request}" "";
    /// Time a request waits for memory, or behind other requests on its thread and connection.
    QUEUE_TIME: Summary "kafka_network_requestmetrics_requestqueuetimems" in "ms" ["request"]
        as "kafka.network:type=RequestMetrics,name=RequestQueueTimeMs,request={request}" "";
    /// Time spent processing a request locally.
    LOCAL_TIME: Summary "kafka_network_requestmetrics_localtimems" in "ms" ["request"]
        as "kafka.network:type=RequestMetrics,name=LocalTimeMs,request={request}" "";
    /// Time a request waits for other replicas, the disk, coordinators, the controller, or data.
    REMOTE_TIME: Summary "kafka_network_requestmetrics_remotetimems" in "ms" ["request"]
        as "kafka.network:type=RequestMetrics,name=RemoteTimeMs,request={request}" "";
    /// Time a connection is throttled by quotas after the response.
    THROTTLE_TIME: Summary "kafka_network_requestmetrics_throttletimems" in "ms" ["request"]
        as "kafka.network:type=RequestMetrics,name=ThrottleTimeMs,request={request}" "";
    /// Time a response waits behind earlier responses on its connection.
    RESPONSE_QUEUE_TIME: Summary "kafka_network_requestmetrics_responsequeuetimems" in "ms"
        ["request"]
        as "kafka.network:type=RequestMetrics,name=ResponseQueueTimeMs,request={request}" "";
    /// Time to write a response to the socket.
    RESPONSE_SEND_TIME: Summary "kafka_network_requestmetrics_responsesendtimems" in "ms"
        ["request"]
        as "kafka.network:type=RequestMetrics,name=ResponseSendTimeMs,request={request}" "";
    /// Error codes in responses, including `NONE`. A response can have one for each partition.
    ERRORS: Counter "kafka_network_requestmetrics_errors_total" in "errors" ["request", "error"]
        as "kafka.network:type=RequestMetrics,name=ErrorsPerSec,request={request},error={error}"
        "Count";
    /// Incremental fetch sessions.
    FETCH_SESSIONS: Gauge "kafka_server_fetchsessioncache_numincrementalfetchsessions"
        in "sessions" []
        as "kafka.server:type=FetchSessionCache,name=NumIncrementalFetchSessions" "Value";
    /// Partitions in incremental fetch sessions.
    FETCH_SESSION_PARTITIONS: Gauge "kafka_server_fetchsessioncache_numincrementalfetchpartitionscached"
        in "partitions" []
        as "kafka.server:type=FetchSessionCache,name=NumIncrementalFetchPartitionsCached" "Value";
    /// Fetch sessions evicted for new ones.
    SESSION_EVICTIONS: Counter "kafka_server_fetchsessioncache_incrementalfetchsessionevictions_total"
        in "sessions" []
        as "kafka.server:type=FetchSessionCache,name=IncrementalFetchSessionEvictionsPerSec"
        "Count";
}

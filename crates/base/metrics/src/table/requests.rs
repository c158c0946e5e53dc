//! Requests and the time they take, by stage.

use crate::metric::metrics;

metrics! {
    /// Requests by API and version.
    REQUESTS: Counter "kafka_network_requestmetrics_requests_total" in "requests"
        ["request", "version"];
    /// Request latency, from the last byte received to the last byte sent. Quantiles cover the last
    /// five to ten minutes.
    TOTAL_TIME: Summary "kafka_network_requestmetrics_totaltimems" in "ms" ["request"];
    /// Time a request waits for memory, or behind other requests on its thread and connection.
    QUEUE_TIME: Summary "kafka_network_requestmetrics_requestqueuetimems" in "ms" ["request"];
    /// Time spent processing a request locally.
    LOCAL_TIME: Summary "kafka_network_requestmetrics_localtimems" in "ms" ["request"];
    /// Time a request waits for other replicas, the disk, coordinators, the controller, or data.
    REMOTE_TIME: Summary "kafka_network_requestmetrics_remotetimems" in "ms" ["request"];
    /// Time a connection is throttled by quotas after the response.
    THROTTLE_TIME: Summary "kafka_network_requestmetrics_throttletimems" in "ms" ["request"];
    /// Time a response waits behind earlier responses on its connection.
    RESPONSE_QUEUE_TIME: Summary "kafka_network_requestmetrics_responsequeuetimems" in "ms"
        ["request"];
    /// Time to write a response to the socket.
    RESPONSE_SEND_TIME: Summary "kafka_network_requestmetrics_responsesendtimems" in "ms"
        ["request"];
}

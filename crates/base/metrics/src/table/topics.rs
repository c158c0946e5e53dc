//! What goes through topics.

use crate::metric::metrics;

metrics! {
    /// Records produced, per topic; the series without a topic is the total.
    MESSAGES_IN: Counter "kafka_server_brokertopicmetrics_messagesin_total" in "records" ["topic"];
    /// Bytes produced, as stored.
    BYTES_IN: Counter "kafka_server_brokertopicmetrics_bytesin_total" in "bytes" ["topic"];
    /// Bytes sent to consumers.
    BYTES_OUT: Counter "kafka_server_brokertopicmetrics_bytesout_total" in "bytes" ["topic"];
    /// Bytes of record batches rejected as too large.
    BYTES_REJECTED: Counter "kafka_server_brokertopicmetrics_bytesrejected_total" in "bytes"
        ["topic"];
    /// Replication bytes fetched from leaders.
    REPLICATION_BYTES_IN: Counter "kafka_server_brokertopicmetrics_replicationbytesin_total"
        in "bytes" ["topic"];
    /// Replication bytes sent to followers.
    REPLICATION_BYTES_OUT: Counter "kafka_server_brokertopicmetrics_replicationbytesout_total"
        in "bytes" ["topic"];
    /// Produce requests, counted per partition.
    PRODUCE_REQUESTS: Counter "kafka_server_brokertopicmetrics_totalproducerequests_total"
        in "requests" ["topic"];
    /// Produce requests that failed with a server error, counted per partition.
    FAILED_PRODUCE_REQUESTS: Counter "kafka_server_brokertopicmetrics_failedproducerequests_total"
        in "requests" ["topic"];
    /// Fetch requests, counted per partition.
    FETCH_REQUESTS: Counter "kafka_server_brokertopicmetrics_totalfetchrequests_total"
        in "requests" ["topic"];
    /// Fetch requests that failed with a server error, counted per partition.
    FAILED_FETCH_REQUESTS: Counter "kafka_server_brokertopicmetrics_failedfetchrequests_total"
        in "requests" ["topic"];
}

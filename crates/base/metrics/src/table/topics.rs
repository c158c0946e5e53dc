//! What goes through topics.

use crate::metric::metrics;

metrics! {
    /// Records produced, per topic; the series without a topic is the total.
    MESSAGES_IN: Counter "kafka_server_brokertopicmetrics_messagesin_total" in "records" ["topic"]
        as "kafka.server:type=BrokerTopicMetrics,name=MessagesInPerSec,topic={topic}" "Count";
    /// Bytes produced, as stored.
    BYTES_IN: Counter "kafka_server_brokertopicmetrics_bytesin_total" in "bytes" ["topic"]
        as "kafka.server:type=BrokerTopicMetrics,name=BytesInPerSec,topic={topic}" "Count";
    /// Bytes sent to consumers.
    BYTES_OUT: Counter "kafka_server_brokertopicmetrics_bytesout_total" in "bytes" ["topic"]
        as "kafka.server:type=BrokerTopicMetrics,name=BytesOutPerSec,topic={topic}" "Count";
    /// Bytes of record batches rejected as too large.
    BYTES_REJECTED: Counter "kafka_server_brokertopicmetrics_bytesrejected_total" in "bytes"
        ["topic"]
        as "kafka.server:type=BrokerTopicMetrics,name=BytesRejectedPerSec,topic={topic}" "Count";
    /// Replication bytes fetched from leaders.
    REPLICATION_BYTES_IN: Counter "kafka_server_brokertopicmetrics_replicationbytesin_total"
        in "bytes" ["topic"]
        as "kafka.server:type=BrokerTopicMetrics,name=ReplicationBytesInPerSec" "Count";
    /// Replication bytes sent to followers.
    REPLICATION_BYTES_OUT: Counter "kafka_server_brokertopicmetrics_replicationbytesout_total"
        in "bytes" ["topic"]
        as "kafka.server:type=BrokerTopicMetrics,name=ReplicationBytesOutPerSec" "Count";
    /// Produce requests, counted per partition.
    PRODUCE_REQUESTS: Counter "kafka_server_brokertopicmetrics_totalproducerequests_total"
        in "requests" ["topic"]
        as "kafka.server:type=BrokerTopicMetrics,name=TotalProduceRequestsPerSec,topic={topic}"
        "Count";
    /// Produce requests that failed with a server error, counted per partition.
    FAILED_PRODUCE_REQUESTS: Counter "kafka_server_brokertopicmetrics_failedproducerequests_total"
        in "requests" ["topic"]
        as "kafka.server:type=BrokerTopicMetrics,name=FailedProduceRequestsPerSec,topic={topic}"
        "Count";
    /// Fetch requests, counted per partition.
    FETCH_REQUESTS: Counter "kafka_server_brokertopicmetrics_totalfetchrequests_total"
        in "requests" ["topic"]
        as "kafka.server:type=BrokerTopicMetrics,name=TotalFetchRequestsPerSec,topic={topic}"
        "Count";
    /// Fetch requests that failed with a server error, counted per partition.
    FAILED_FETCH_REQUESTS: Counter "kafka_server_brokertopicmetrics_failedfetchrequests_total"
        in "requests" ["topic"]
        as "kafka.server:type=BrokerTopicMetrics,name=FailedFetchRequestsPerSec,topic={topic}"
        "Count";
    /// Always 0: produced records are not converted to another message format.
    PRODUCE_CONVERSIONS: Counter "kafka_server_brokertopicmetrics_producemessageconversions_total"
        in "records" []
        as "kafka.server:type=BrokerTopicMetrics,name=ProduceMessageConversionsPerSec" "Count";
    /// Always 0: fetched records are not converted to another message format.
    FETCH_CONVERSIONS: Counter "kafka_server_brokertopicmetrics_fetchmessageconversions_total"
        in "records" []
        as "kafka.server:type=BrokerTopicMetrics,name=FetchMessageConversionsPerSec" "Count";
    /// Keys and values that strict topics rejected because of a data contract's condition.
    RULE_VIOLATIONS: Counter "ottla_schema_rule_violations_total" in "records" [];
    /// Keys and values that strict topics let pass without a condition on a field that a later
    /// transform changes.
    RULES_UNCHECKED: Counter "ottla_schema_rule_unchecked_total" in "records" [];
    /// Topics whose writes are paused for a rename or repartition.
    PAUSED_TOPICS: Gauge "ottla_topic_change_paused_topics" in "topics" [];
    /// Topics whose repartition has begun, and is neither finished nor cancelled.
    UNFINISHED_REPARTITIONS: Gauge "ottla_repartition_unfinished_topics" in "topics" [];
    /// Bytes that repartitions have copied to partitions that this broker leads.
    REPARTITION_COPIED: Counter "ottla_repartition_copied_bytes_total" in "bytes" [];
    /// Batches that were rejected after a repartition, because a key belongs in another partition.
    REPARTITION_REJECTED: Counter "ottla_repartition_rejected_batches_total" in "batches" [];
    /// Batches that were sent again after a repartition had copied them, and were not written twice.
    REPARTITION_DUPLICATES: Counter "ottla_repartition_duplicate_batches_total" in "batches" [];
}

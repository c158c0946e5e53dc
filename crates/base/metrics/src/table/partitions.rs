//! Partitions and their replicas.

use crate::metric::metrics;

metrics! {
    /// Partitions led by this broker.
    LEADER_COUNT: Gauge "kafka_server_replicamanager_leadercount" in "partitions" []
        as "kafka.server:type=ReplicaManager,name=LeaderCount" "Value";
    /// Replicas on this broker.
    PARTITION_COUNT: Gauge "kafka_server_replicamanager_partitioncount" in "replicas" []
        as "kafka.server:type=ReplicaManager,name=PartitionCount" "Value";
    /// Offline replicas on this broker.
    OFFLINE_REPLICA_COUNT: Gauge "kafka_server_replicamanager_offlinereplicacount" in "replicas" []
        as "kafka.server:type=ReplicaManager,name=OfflineReplicaCount" "Value";
    /// Under-replicated partitions led by this broker.
    UNDER_REPLICATED: Gauge "kafka_server_replicamanager_underreplicatedpartitions"
        in "partitions" []
        as "kafka.server:type=ReplicaManager,name=UnderReplicatedPartitions" "Value";
    /// Partitions led by this broker whose ISR is smaller than `min.insync.replicas`.
    UNDER_MIN_ISR: Gauge "kafka_server_replicamanager_underminisrpartitioncount" in "partitions" []
        as "kafka.server:type=ReplicaManager,name=UnderMinIsrPartitionCount" "Value";
    /// Partitions led by this broker whose ISR size equals `min.insync.replicas`.
    AT_MIN_ISR: Gauge "kafka_server_replicamanager_atminisrpartitioncount" in "partitions" []
        as "kafka.server:type=ReplicaManager,name=AtMinIsrPartitionCount" "Value";
    /// Partitions led by this broker that are being reassigned.
    REASSIGNING: Gauge "kafka_server_replicamanager_reassigningpartitions" in "partitions" []
        as "kafka.server:type=ReplicaManager,name=ReassigningPartitions" "Value";
    /// ISR shrinks of partitions led by this broker.
    ISR_SHRINKS: Counter "kafka_server_replicamanager_isrshrinks_total" in "changes" []
        as "kafka.server:type=ReplicaManager,name=IsrShrinksPerSec" "Count";
    /// ISR expansions of partitions led by this broker.
    ISR_EXPANDS: Counter "kafka_server_replicamanager_isrexpands_total" in "changes" []
        as "kafka.server:type=ReplicaManager,name=IsrExpandsPerSec" "Count";
    /// ISR updates rejected by the controller.
    FAILED_ISR_UPDATES: Counter "kafka_server_replicamanager_failedisrupdates_total" in "changes"
        []
        as "kafka.server:type=ReplicaManager,name=FailedIsrUpdatesPerSec" "Count";
    /// Maximum lag of a follower on this broker, in committed records.
    MAX_LAG: Gauge "kafka_server_replicafetchermanager_maxlag" in "records" ["clientId"]
        as "kafka.server:type=ReplicaFetcherManager,name=MaxLag,clientId={clientId}" "Value";
    /// Lag of a follower on this broker, in committed records.
    CONSUMER_LAG: Gauge "kafka_server_fetcherlagmetrics_consumerlag" in "records"
        ["topic", "partition"]
        as "kafka.server:type=FetcherLagMetrics,name=ConsumerLag,clientId=ReplicaFetcherThread,\
            topic={topic},partition={partition}" "Value";
    /// Producer IDs tracked by the logs on this broker.
    PRODUCER_ID_COUNT: Gauge "kafka_server_replicamanager_produceridcount" in "producers" []
        as "kafka.server:type=ReplicaManager,name=ProducerIdCount" "Value";
    /// The number of producer IDs from which this broker throttles new ones.
    PRODUCER_ID_LIMIT: Gauge "ottla_producer_id_limit" in "producers" [];
    /// Batches of new producer IDs that were rejected because the broker tracks too many.
    PRODUCER_ID_THROTTLED: Counter "ottla_producer_id_throttled_total" in "batches" [];
    /// Delayed operations: `Produce` waits for replicas or the disk, `Fetch` for data.
    PURGATORY_SIZE: Gauge "kafka_server_delayedoperationpurgatory_purgatorysize" in "operations"
        ["delayedOperation"]
        as "kafka.server:type=DelayedOperationPurgatory,name=PurgatorySize,\
            delayedOperation={delayedOperation}" "Value";
    /// Whether a partition is under-replicated, reported by its leader.
    PARTITION_UNDER_REPLICATED: Gauge "kafka_cluster_partition_underreplicated" in "0 or 1"
        ["topic", "partition"]
        as "kafka.cluster:type=Partition,name=UnderReplicated,topic={topic},partition={partition}"
        "Value";
    /// Whether the ISR is smaller than `min.insync.replicas`, reported by the leader.
    PARTITION_UNDER_MIN_ISR: Gauge "kafka_cluster_partition_underminisr" in "0 or 1"
        ["topic", "partition"]
        as "kafka.cluster:type=Partition,name=UnderMinIsr,topic={topic},partition={partition}"
        "Value";
    /// Whether the ISR size equals `min.insync.replicas`, reported by the leader.
    PARTITION_AT_MIN_ISR: Gauge "kafka_cluster_partition_atminisr" in "0 or 1"
        ["topic", "partition"]
        as "kafka.cluster:type=Partition,name=AtMinIsr,topic={topic},partition={partition}" "Value";
    /// Replicas of a partition, reported by its leader.
    REPLICAS_COUNT: Gauge "kafka_cluster_partition_replicascount" in "replicas"
        ["topic", "partition"]
        as "kafka.cluster:type=Partition,name=ReplicasCount,topic={topic},partition={partition}"
        "Value";
    /// In-sync replicas of a partition, reported by its leader.
    IN_SYNC_REPLICAS_COUNT: Gauge "kafka_cluster_partition_insyncreplicascount" in "replicas"
        ["topic", "partition"]
        as "kafka.cluster:type=Partition,name=InSyncReplicasCount,topic={topic},\
            partition={partition}" "Value";
    /// Records between the last stable offset and the high watermark, held back by open
    /// transactions.
    LAST_STABLE_OFFSET_LAG: Gauge "kafka_cluster_partition_laststableoffsetlag" in "records"
        ["topic", "partition"]
        as "kafka.cluster:type=Partition,name=LastStableOffsetLag,topic={topic},\
            partition={partition}" "Value";
    /// Size of a replica's log.
    LOG_SIZE: Gauge "kafka_log_log_size" in "bytes" ["topic", "partition"]
        as "kafka.log:type=Log,name=Size,topic={topic},partition={partition}" "Value";
    /// Log start offset of a replica.
    LOG_START_OFFSET: Gauge "kafka_log_log_logstartoffset" in "offset" ["topic", "partition"]
        as "kafka.log:type=Log,name=LogStartOffset,topic={topic},partition={partition}" "Value";
    /// Log end offset of a replica.
    LOG_END_OFFSET: Gauge "kafka_log_log_logendoffset" in "offset" ["topic", "partition"]
        as "kafka.log:type=Log,name=LogEndOffset,topic={topic},partition={partition}" "Value";
    /// Segments of a replica's log.
    LOG_SEGMENTS: Gauge "kafka_log_log_numlogsegments" in "segments" ["topic", "partition"]
        as "kafka.log:type=Log,name=NumLogSegments,topic={topic},partition={partition}" "Value";
    /// Partitions of a topic, reported by the leader of its first partition.
    TOPIC_PARTITIONS: Gauge "kafka_topic_partitions" in "partitions" ["topic"];
    /// High watermark of a partition, reported by its leader.
    CURRENT_OFFSET: Gauge "kafka_topic_partition_current_offset" in "offset"
        ["topic", "partition"];
    /// Log start offset of a partition, reported by its leader.
    OLDEST_OFFSET: Gauge "kafka_topic_partition_oldest_offset" in "offset" ["topic", "partition"];
    /// Broker ID of a partition's leader, reported by the leader.
    PARTITION_LEADER: Gauge "kafka_topic_partition_leader" in "broker id" ["topic", "partition"];
    /// Replicas of a partition, reported by its leader.
    PARTITION_REPLICAS: Gauge "kafka_topic_partition_replicas" in "replicas"
        ["topic", "partition"];
    /// In-sync replicas of a partition, reported by its leader.
    PARTITION_IN_SYNC_REPLICA: Gauge "kafka_topic_partition_in_sync_replica" in "replicas"
        ["topic", "partition"];
    /// Whether a partition's leader is its preferred replica.
    PARTITION_LEADER_IS_PREFERRED: Gauge "kafka_topic_partition_leader_is_preferred" in "0 or 1"
        ["topic", "partition"];
    /// Whether a partition is under-replicated, reported by its leader.
    TOPIC_PARTITION_UNDER_REPLICATED: Gauge "kafka_topic_partition_under_replicated_partition"
        in "0 or 1" ["topic", "partition"];
    /// Entities without their own series because `metrics.entities.max` is exceeded, by kind:
    /// `topic`, `partition`, `group_offset` or `group`.
    LEFT_OUT: Gauge "ottla_metrics_left_out" in "entities" ["kind"];
}

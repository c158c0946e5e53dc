//! Groups, their offsets, and how far they are behind.

use crate::metric::metrics;

metrics! {
    /// Groups coordinated by this broker.
    GROUPS: Gauge "kafka_coordinator_group_groupmetadatamanager_numgroups" in "groups" []
        as "kafka.coordinator.group:type=GroupMetadataManager,name=NumGroups" "Value";
    /// Committed offsets of the groups coordinated by this broker.
    OFFSETS: Gauge "kafka_coordinator_group_groupmetadatamanager_numoffsets" in "offsets" []
        as "kafka.coordinator.group:type=GroupMetadataManager,name=NumOffsets" "Value";
    /// Partitions of `__consumer_offsets` led by this broker, by state: `active`, `loading`,
    /// `failed`.
    SHARDS: Gauge "kafka_coordinator_group_num_partitions" in "partitions" ["state"]
        as "kafka.server:type=group-coordinator-metrics,state={state}" "num-partitions";
    /// Members of a group.
    MEMBERS: Gauge "kafka_consumergroup_members" in "members" ["consumergroup"];
    /// The committed offset of a group.
    GROUP_OFFSET: Gauge "kafka_consumergroup_current_offset" in "offset"
        ["consumergroup", "topic", "partition"];
    /// Sum of the committed offsets of a group in a topic.
    GROUP_OFFSET_SUM: Gauge "kafka_consumergroup_current_offset_sum" in "offset"
        ["consumergroup", "topic"];
    /// Consumer lag: records between the committed offset and the high watermark; -1 if unknown.
    LAG: Gauge "kafka_consumergroup_lag" in "records" ["consumergroup", "topic", "partition"];
    /// Total lag of a group in a topic, over the partitions where it is known.
    LAG_SUM: Gauge "kafka_consumergroup_lag_sum" in "records" ["consumergroup", "topic"];
    /// Time lag: how long the next record that the group would get has waited;
    /// 0 if there is none, -1 if unknown.
    LAG_MS: Gauge "kafka_consumergroup_lag_ms" in "ms" ["consumergroup", "topic", "partition"];
    /// Time lag in seconds; omitted if unknown.
    LAG_SECONDS: Gauge "kafka_consumer_lag_seconds" in "s" ["consumergroup", "topic", "partition"];
    /// Maximum time lag of a group in a topic; -1 instead of 0 if that of a partition is unknown.
    LAG_MS_MAX: Gauge "kafka_consumergroup_lag_ms_max" in "ms" ["consumergroup", "topic"];
}

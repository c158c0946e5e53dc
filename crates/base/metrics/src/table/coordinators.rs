//! The group coordinator and the transaction coordinator.

use crate::metric::metrics;

metrics! {
    /// Groups coordinated by this broker, by type.
    GROUPS: Gauge "kafka_server_group_coordinator_metrics_group_count" in "groups" ["protocol"]
        as "kafka.server:type=group-coordinator-metrics,protocol={protocol}" "group-count";
    /// Groups of the type `classic`, by state.
    CLASSIC_GROUPS: Gauge "kafka_server_group_coordinator_metrics_classic_group_count"
        in "groups" ["state"]
        as "kafka.server:type=group-coordinator-metrics,state={state}" "classic-group-count";
    /// Groups of the type `consumer`, by state.
    CONSUMER_GROUPS: Gauge "kafka_server_group_coordinator_metrics_consumer_group_count"
        in "groups" ["state"]
        as "kafka.server:type=group-coordinator-metrics,state={state}" "consumer-group-count";
    /// Groups of the type `share`, by state.
    SHARE_GROUPS: Gauge "kafka_server_group_coordinator_metrics_share_group_count"
        in "groups" ["state"]
        as "kafka.server:type=group-coordinator-metrics,state={state}" "share-group-count";
    /// Groups of the type `streams`, by state.
    STREAMS_GROUPS: Gauge "kafka_server_group_coordinator_metrics_streams_group_count"
        in "groups" ["state"]
        as "kafka.server:type=group-coordinator-metrics,state={state}" "streams-group-count";
    /// Classic groups in the state `Empty`.
    EMPTY: Gauge "kafka_coordinator_group_groupmetadatamanager_numgroupsempty" in "groups" []
        as "kafka.coordinator.group:type=GroupMetadataManager,name=NumGroupsEmpty" "Value";
    /// Classic groups in the state `PreparingRebalance`.
    PREPARING: Gauge "kafka_coordinator_group_groupmetadatamanager_numgroupspreparingrebalance"
        in "groups" []
        as "kafka.coordinator.group:type=GroupMetadataManager,name=NumGroupsPreparingRebalance"
        "Value";
    /// Classic groups in the state `CompletingRebalance`.
    COMPLETING: Gauge "kafka_coordinator_group_groupmetadatamanager_numgroupscompletingrebalance"
        in "groups" []
        as "kafka.coordinator.group:type=GroupMetadataManager,name=NumGroupsCompletingRebalance"
        "Value";
    /// Classic groups in the state `Stable`.
    STABLE: Gauge "kafka_coordinator_group_groupmetadatamanager_numgroupsstable" in "groups" []
        as "kafka.coordinator.group:type=GroupMetadataManager,name=NumGroupsStable" "Value";
    /// Classic groups in the state `Dead`.
    DEAD: Gauge "kafka_coordinator_group_groupmetadatamanager_numgroupsdead" in "groups" []
        as "kafka.coordinator.group:type=GroupMetadataManager,name=NumGroupsDead" "Value";
    /// Unfinished transactions coordinated by this broker, by state.
    TRANSACTIONS: Gauge "ottla_transactions" in "transactions" ["state"];
    /// Average time to load a partition of `__consumer_offsets` since startup; NaN if there was
    /// none.
    GROUP_LOAD_AVG: Gauge "kafka_server_group_coordinator_metrics_partition_load_time_avg"
        in "ms" []
        as "kafka.server:type=group-coordinator-metrics" "partition-load-time-avg";
    /// Maximum time to load a partition of `__consumer_offsets` since startup; NaN if there was
    /// none.
    GROUP_LOAD_MAX: Gauge "kafka_server_group_coordinator_metrics_partition_load_time_max"
        in "ms" []
        as "kafka.server:type=group-coordinator-metrics" "partition-load-time-max";
    /// Average time to load a partition of `__transaction_state` since startup; NaN if there was
    /// none.
    TRANSACTION_LOAD_AVG: Gauge "kafka_server_transaction_coordinator_metrics_partition_load_time_avg"
        in "ms" []
        as "kafka.server:type=transaction-coordinator-metrics" "partition-load-time-avg";
    /// Maximum time to load a partition of `__transaction_state` since startup; NaN if there was
    /// none.
    TRANSACTION_LOAD_MAX: Gauge "kafka_server_transaction_coordinator_metrics_partition_load_time_max"
        in "ms" []
        as "kafka.server:type=transaction-coordinator-metrics" "partition-load-time-max";
}

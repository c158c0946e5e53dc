//! Brokers, the controller, the metadata this broker has.

use crate::metric::metrics;

metrics! {
    /// Whether this node is the active controller.
    ACTIVE_CONTROLLER: Gauge "kafka_controller_kafkacontroller_activecontrollercount" in "0 or 1" []
        as "kafka.controller:type=KafkaController,name=ActiveControllerCount" "Value";
    /// Partitions without a leader, reported by the active controller.
    OFFLINE_PARTITIONS: Gauge "kafka_controller_kafkacontroller_offlinepartitionscount"
        in "partitions" []
        as "kafka.controller:type=KafkaController,name=OfflinePartitionsCount" "Value";
    /// Partitions whose leader is not their preferred replica, reported by the active controller.
    PREFERRED_IMBALANCE: Gauge "kafka_controller_kafkacontroller_preferredreplicaimbalancecount"
        in "partitions" []
        as "kafka.controller:type=KafkaController,name=PreferredReplicaImbalanceCount" "Value";
    /// Topics in the cluster, reported by the active controller.
    GLOBAL_TOPICS: Gauge "kafka_controller_kafkacontroller_globaltopiccount" in "topics" []
        as "kafka.controller:type=KafkaController,name=GlobalTopicCount" "Value";
    /// Partitions in the cluster, reported by the active controller.
    GLOBAL_PARTITIONS: Gauge "kafka_controller_kafkacontroller_globalpartitioncount"
        in "partitions" []
        as "kafka.controller:type=KafkaController,name=GlobalPartitionCount" "Value";
    /// Active brokers, reported by the active controller.
    ACTIVE_BROKERS: Gauge "kafka_controller_kafkacontroller_activebrokercount" in "brokers" []
        as "kafka.controller:type=KafkaController,name=ActiveBrokerCount" "Value";
    /// Fenced brokers, reported by the active controller.
    FENCED_BROKERS: Gauge "kafka_controller_kafkacontroller_fencedbrokercount" in "brokers" []
        as "kafka.controller:type=KafkaController,name=FencedBrokerCount" "Value";
    /// 1 for each degraded broker, with the reason. Every broker reports all of them.
    DEGRADED: Gauge "ottla_broker_degraded" in "brokers" ["broker", "reason"];
    /// Unclean leader elections seen by this node. They can lose records.
    UNCLEAN_ELECTIONS: Counter "kafka_controller_controllerstats_uncleanleaderelections_total"
        in "elections" []
        as "kafka.controller:type=ControllerStats,name=UncleanLeaderElectionsPerSec" "Count";
    /// Broker state: 1 starting, 2 recovering, 3 running, 6 pending shutdown, 7 shutting down.
    BROKER_STATE: Gauge "kafka_server_kafkaserver_brokerstate" in "state" []
        as "kafka.server:type=KafkaServer,name=BrokerState" "Value";
    /// Active brokers of the cluster, reported by the active controller.
    BROKERS: Gauge "kafka_brokers" in "brokers" [];
    /// A broker and its address, reported by the active controller; always 1.
    BROKER_INFO: Gauge "kafka_broker_info" in "1" ["id", "address"];
    /// Offset of the last metadata record applied by this broker.
    METADATA_OFFSET: Gauge "kafka_server_brokermetadatametrics_last_applied_record_offset"
        in "offset" []
        as "kafka.server:type=broker-metadata-metrics" "last-applied-record-offset";
    /// Timestamp of the last metadata record applied by this broker.
    METADATA_TIMESTAMP: Gauge "kafka_server_brokermetadatametrics_last_applied_record_timestamp"
        in "ms since 1970" []
        as "kafka.server:type=broker-metadata-metrics" "last-applied-record-timestamp";
    /// Age of the last applied metadata record; 0 if no other node replicates the metadata log.
    METADATA_LAG: Gauge "kafka_server_brokermetadatametrics_last_applied_record_lag_ms" in "ms" []
        as "kafka.server:type=broker-metadata-metrics" "last-applied-record-lag-ms";
    /// Age of the last metadata record applied by this controller; 0 if no other node replicates
    /// the metadata log.
    CONTROLLER_LAG: Gauge "kafka_controller_kafkacontroller_lastappliedrecordlagms" in "ms" []
        as "kafka.controller:type=KafkaController,name=LastAppliedRecordLagMs" "Value";
    /// Offset of the last metadata record applied by this controller.
    CONTROLLER_OFFSET: Gauge "kafka_controller_kafkacontroller_lastappliedrecordoffset"
        in "offset" []
        as "kafka.controller:type=KafkaController,name=LastAppliedRecordOffset" "Value";
    /// Always 0: a node stops at a metadata record that it cannot apply.
    METADATA_ERRORS: Gauge "kafka_controller_kafkacontroller_metadataerrorcount" in "errors" []
        as "kafka.controller:type=KafkaController,name=MetadataErrorCount" "Value";
    /// Time that a request waits in the controller's queue.
    EVENT_QUEUE_TIME: Summary "kafka_controller_controllereventmanager_eventqueuetimems"
        in "ms" []
        as "kafka.controller:type=ControllerEventManager,name=EventQueueTimeMs" "";
    /// Time that the controller takes for a request, a timer or a change of the metadata.
    EVENT_TIME: Summary "kafka_controller_controllereventmanager_eventqueueprocessingtimems"
        in "ms" []
        as "kafka.controller:type=ControllerEventManager,name=EventQueueProcessingTimeMs" "";
}

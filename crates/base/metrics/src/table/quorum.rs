//! The metadata quorum.

use crate::metric::metrics;

metrics! {
    /// The role of this node in the quorum; always 1.
    CURRENT_STATE: Gauge "kafka_server_raftmetrics_current_state" in "1" ["current_state"];
    /// The leader of the quorum, -1 if none is known.
    CURRENT_LEADER: Gauge "kafka_server_raftmetrics_current_leader" in "node id" [];
    /// The epoch of the quorum.
    CURRENT_EPOCH: Gauge "kafka_server_raftmetrics_current_epoch" in "epoch" [];
    /// High watermark of the metadata log.
    HIGH_WATERMARK: Gauge "kafka_server_raftmetrics_high_watermark" in "offset" [];
    /// Log end offset of the metadata log.
    LOG_END_OFFSET: Gauge "kafka_server_raftmetrics_log_end_offset" in "offset" [];
    /// 1 while this node does not vote because it started with an empty or copied directory.
    VOTER_UNVERIFIED: Gauge "ottla_quorum_voter_unverified" in "1" [];
    /// The longest recent gap between two pings of another node. It is about 0.25 s for a
    /// punctual node; more means that the node or the network is overloaded.
    PING_GAP: Gauge "ottla_quorum_ping_gap_max_seconds" in "seconds" ["node"];
    /// Records appended to the metadata log per second, since the last scrape.
    APPEND_RATE: Gauge "kafka_server_raftmetrics_append_records_rate" in "records/s" [];
}

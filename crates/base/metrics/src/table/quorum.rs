//! The metadata quorum.

use crate::metric::metrics;

metrics! {
    /// The role of this node in the quorum; always 1.
    CURRENT_STATE: Gauge "kafka_server_raftmetrics_current_state" in "1" ["current_state"]
        as "kafka.server:type=raft-metrics" "current-state={current_state}";
    /// The leader of the quorum, -1 if none is known.
    CURRENT_LEADER: Gauge "kafka_server_raftmetrics_current_leader" in "node id" []
        as "kafka.server:type=raft-metrics" "current-leader";
    /// The epoch of the quorum.
    CURRENT_EPOCH: Gauge "kafka_server_raftmetrics_current_epoch" in "epoch" []
        as "kafka.server:type=raft-metrics" "current-epoch";
    /// High watermark of the metadata log.
    HIGH_WATERMARK: Gauge "kafka_server_raftmetrics_high_watermark" in "offset" []
        as "kafka.server:type=raft-metrics" "high-watermark";
    /// Log end offset of the metadata log.
    LOG_END_OFFSET: Gauge "kafka_server_raftmetrics_log_end_offset" in "offset" []
        as "kafka.server:type=raft-metrics" "log-end-offset";
    /// 1 while this node does not vote because it started with an empty or copied directory.
    VOTER_UNVERIFIED: Gauge "ottla_quorum_voter_unverified" in "1" [];
    /// The longest recent gap between two pings of another node. It is about 0.25 s for a
    /// punctual node; more means that the node or the network is overloaded.
    PING_GAP: Gauge "ottla_quorum_ping_gap_max_seconds" in "seconds" ["node"];
    /// Records appended to the metadata log per second, since the last scrape.
    APPEND_RATE: Gauge "kafka_server_raftmetrics_append_records_rate" in "records/s" []
        as "kafka.server:type=raft-metrics" "append-records-rate";
    /// The candidate that this node has voted for in the epoch, or -1.
    CURRENT_VOTE: Gauge "kafka_server_raftmetrics_current_vote" in "node id" []
        as "kafka.server:type=raft-metrics" "current-vote";
    /// Voters of the quorum.
    VOTERS: Gauge "kafka_server_raftmetrics_number_of_voters" in "voters" []
        as "kafka.server:type=raft-metrics" "number-of-voters";
    /// Records fetched from the leader per second, since the last scrape.
    FETCH_RATE: Gauge "kafka_server_raftmetrics_fetch_records_rate" in "records/s" []
        as "kafka.server:type=raft-metrics" "fetch-records-rate";
    /// Average time from this leader's append to its commit in the last five to ten minutes; NaN if
    /// there was none.
    COMMIT_LATENCY_AVG: Gauge "kafka_server_raftmetrics_commit_latency_avg" in "ms" []
        as "kafka.server:type=raft-metrics" "commit-latency-avg";
    /// Maximum time from this leader's append to its commit in the last five to ten minutes; NaN if
    /// there was none.
    COMMIT_LATENCY_MAX: Gauge "kafka_server_raftmetrics_commit_latency_max" in "ms" []
        as "kafka.server:type=raft-metrics" "commit-latency-max";
    /// Average time from this node's candidacy to a leader in the last five to ten minutes; NaN if
    /// there was none.
    ELECTION_LATENCY_AVG: Gauge "kafka_server_raftmetrics_election_latency_avg" in "ms" []
        as "kafka.server:type=raft-metrics" "election-latency-avg";
    /// Maximum time from this node's candidacy to a leader in the last five to ten minutes; NaN if
    /// there was none.
    ELECTION_LATENCY_MAX: Gauge "kafka_server_raftmetrics_election_latency_max" in "ms" []
        as "kafka.server:type=raft-metrics" "election-latency-max";
    /// Requests sent to other voters.
    REQUESTS: Counter "kafka_server_raftchannelmetrics_request_total" in "requests" []
        as "kafka.server:type=raft-channel-metrics" "request-total";
    /// Responses of other voters.
    RESPONSES: Counter "kafka_server_raftchannelmetrics_response_total" in "responses" []
        as "kafka.server:type=raft-channel-metrics" "response-total";
    /// Bytes of the requests that other voters have answered.
    BYTES_OUT: Counter "kafka_server_raftchannelmetrics_outgoing_byte_total" in "bytes" []
        as "kafka.server:type=raft-channel-metrics" "outgoing-byte-total";
    /// Bytes of the responses of other voters.
    BYTES_IN: Counter "kafka_server_raftchannelmetrics_incoming_byte_total" in "bytes" []
        as "kafka.server:type=raft-channel-metrics" "incoming-byte-total";
}

//! What clients with quotas take.

use crate::metric::metrics;

metrics! {
    /// Byte rate of a quota entity, for `Produce` or `Fetch`.
    BYTE_RATE: Gauge "kafka_server_quota_byte_rate" in "bytes/s"
        ["resource", "user", "clientId"]
        as "kafka.server:type={resource},user={user},client-id={clientId}" "byte-rate";
    /// Request time of a quota entity, in percent of one thread.
    REQUEST_TIME: Gauge "kafka_server_quota_request_time" in "percent"
        ["resource", "user", "clientId"]
        as "kafka.server:type={resource},user={user},client-id={clientId}" "request-time";
    /// Recent average throttle time of a quota entity.
    THROTTLE_TIME: Gauge "kafka_server_quota_throttle_time" in "ms"
        ["resource", "user", "clientId"]
        as "kafka.server:type={resource},user={user},client-id={clientId}" "throttle-time";
}

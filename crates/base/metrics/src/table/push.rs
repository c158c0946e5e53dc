//! Push subscriptions, on the broker that runs them.

use crate::metric::metrics;

metrics! {
    /// Push requests by `result`: `ack`, `nack` (any other status), `timeout` or `unreachable`.
    REQUESTS: Counter "ottla_push_requests_total" in "requests" ["group", "result"];
    /// The total duration of those requests.
    REQUEST_SECONDS: Counter "ottla_push_request_seconds_total" in "seconds" ["group"];
    /// Requests that wait for their response.
    IN_FLIGHT: Gauge "ottla_push_requests_in_flight" in "requests" ["group"];
    /// 1 if the subscription cannot run, or its target is unhealthy.
    FAILING: Gauge "ottla_push_failing" in "subscriptions" ["group"];
}

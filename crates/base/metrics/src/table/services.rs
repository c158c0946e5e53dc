//! What all services of a node have.

use crate::metric::metrics;

metrics! {
    /// Responses of an HTTP service, such as the Schema Registry or the REST Proxy, by class of
    /// status.
    HTTP_REQUESTS: Counter "ottla_http_requests_total" in "requests" ["service", "code"];
    /// Time until the responses of an HTTP service began.
    HTTP_SECONDS: Counter "ottla_http_request_seconds_total" in "s" ["service"];
    /// Services and coordinators whose series are missing from this scrape, because they did not
    /// answer within 2 s.
    UNANSWERED: Gauge "ottla_metrics_unanswered_sources" in "sources" [];
}

//! What the controller and the publisher of the metadata count for the node's metrics.

use metrics::{Counter, Histogram};

/// Times are in microseconds.
#[derive(Debug, Default)]
pub struct Statistics {
    /// Those that were committed after this node's start.
    pub unclean_elections: Counter,
    pub queue_times: Histogram,
    pub event_times: Histogram,
}

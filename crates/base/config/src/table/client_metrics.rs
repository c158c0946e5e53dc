//! Settings of one client metrics subscription (KIP-714).

use crate::setting::{Setting, int, list};
use crate::valid::Items;

/// The rows, by name.
pub(super) const ROWS: &[Setting] = &[
    int("interval.ms", 300_000).doc("Interval at which clients push metrics."),
    list("match", "").items(Items::ANY).doc(
        "Clients that the subscription matches, as `key=regex,...` with the keys client_id, \
         client_instance_id, client_software_name, client_software_version, \
         client_source_address, client_source_port. Empty matches all.",
    ),
    list("metrics", "").items(Items::ANY).doc("Name prefixes of the metrics to push; `*` for all."),
];

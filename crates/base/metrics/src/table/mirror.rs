//! Mirror links, on the broker that coordinates them.

use crate::metric::metrics;

metrics! {
    /// Offsets that the source had when it last answered, and the mirror lacks.
    LAG_RECORDS: Gauge "ottla_mirror_lag_records" in "records" ["link"];
    /// The mirror has everything that the source held this long ago. It grows while the source is
    /// unreachable.
    LAG_SECONDS: Gauge "ottla_mirror_lag_seconds" in "seconds" ["link"];
    /// Stopped partitions and errors that `ottla mirror status` lists.
    PROBLEMS: Gauge "ottla_mirror_problems" in "problems" ["link"];
    /// Partitions of the link's mirror topics.
    PARTITIONS: Gauge "ottla_mirror_partitions" in "partitions" ["link"];
}

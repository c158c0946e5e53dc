//! Self-balancing, on the broker that runs the balancer.

use crate::metric::metrics;

metrics! {
    /// 1 for the balancer's state: `balanced`, `observing`, `moving`, `paused` or `limited`.
    STATE: Gauge "ottla_balancer_state" in "states" ["state"];
    /// The largest deviation of a broker from the mean: of `size`, `bytes_in`, `bytes_out` or `leaders`.
    IMBALANCE: Gauge "ottla_balancer_imbalance_ratio" in "ratio" ["resource"];
    /// Moves that are running or planned.
    PENDING: Gauge "ottla_balancer_pending_moves" in "partitions" [];
    /// Moves that were completed, including changes of the leader.
    MOVES: Counter "ottla_balancer_moves_total" in "partitions" [];
    /// Size of the replicas that completed moves have copied.
    MOVED: Counter "ottla_balancer_moved_bytes_total" in "bytes" [];
    /// The replication throttle of the running moves.
    THROTTLE: Gauge "ottla_balancer_throttle_bytes_per_second" in "bytes per second" [];
    /// Problems that the balancer cannot solve.
    PROBLEMS: Gauge "ottla_balancer_problems" in "problems" ["kind"];
    /// Time until a broker's disks are full, if its partitions keep growing as they have.
    DISK_FULL: Gauge "ottla_balancer_disk_full_seconds" in "seconds" ["broker"];
}

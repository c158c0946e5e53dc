//! The memory pool of a node's services, and its guard.

use crate::metric::metrics;

metrics! {
    /// The size of the memory pool that all services share (`services.memory.bytes`).
    POOL: Gauge "ottla_memory_pool_bytes" in "bytes" [];
    /// What a service has reserved in the pool.
    RESERVED: Gauge "ottla_memory_reserved_bytes" in "bytes" ["service"];
    /// What the queries, jobs and requests of a service have really allocated, estimated by sampling.
    ALLOCATED: Gauge "ottla_memory_allocated_bytes" in "bytes" ["service"];
    /// Reservations that wait for room in the pool.
    WAITING: Gauge "ottla_memory_waiting_reservations" in "reservations" ["service"];
    /// Reservations that the pool has refused. The work then spills, or fails.
    REFUSALS: Counter "ottla_memory_refusals_total" in "reservations" ["service"];
    /// Queries, jobs and requests that the memory guard has stopped.
    STOPS: Counter "ottla_memory_guard_stops_total" in "stops" ["service"];
    /// What a job has reserved on this node.
    JOB_RESERVED: Gauge "ottla_job_memory_reserved_bytes" in "bytes" ["service", "tenant", "name"];
    /// What a job has really allocated on this node, estimated by sampling.
    JOB_ALLOCATED: Gauge "ottla_job_memory_allocated_bytes" in "bytes" ["service", "tenant", "name"];
    /// 1 for each job of the cluster that is held, because the memory guard has stopped it or because
    /// brokers have died in it.
    JOB_HELD: Gauge "ottla_job_held" in "jobs" ["service", "tenant", "name"];
}

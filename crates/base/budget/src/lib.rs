//! The memory pool that the services of a process share.
//!
//! A query, job or request opens an [`Account`] in the [`Pool`], and holds a [`Reservation`] for
//! what it keeps in memory. If the pool refuses, it spills, waits, or fails with [`Exhausted`].
//!
//! Nothing can be taken back from a holder, so fairness is decided when memory is granted. A grant
//! must leave free a quarter of what its account then holds, and an eighth of what its service
//! holds. So one account gets at most four fifths of the pool, accounts that keep growing end up
//! with equal parts, and a small account still finds room among large ones.
//!
//! Reservations are estimates. An account's [`Meter`] has what it has really allocated, and the
//! memory guard of `env` [stops](Account::stop) the account that endangers the process. If that is
//! a [job's](Pool::start_job), the job is held until a user resumes it.

mod account;
mod exhausted;
mod guard;
mod holds;
mod pool;
mod reservation;
mod services;
#[cfg(test)]
mod tests;
mod waiting;

pub use account::{Account, Meter};
pub use exhausted::{Cause, Exhausted, Size};
pub use guard::Guard;
pub use holds::{JobEvent, JobId, Recorder};
pub use pool::{Pool, ServiceUsage};
pub use reservation::Reservation;
pub use services::Service;

/// The setting that sizes the pool.
pub const SETTING: &str = "services.memory.bytes";

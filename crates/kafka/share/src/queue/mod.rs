//! A share partition of a queue: a share group with a dead letter topic or a `queue.*` setting.
//!
//! ```text
//!              start offset                 scan offset
//!                   v                            v
//!  ... finished ... | x  x x     x xxxxxxxxxxxxxx | not yet scanned ...
//! ```
//!
//! [`SharePartition`](crate::partition::SharePartition) knows a span of batches, as Kafka's does.
//! A [`Queue`] knows single records (`x`), with their keys and times, and forgets each one when it
//! is finished. So a record that waits takes one place in the window, however far the others get.
//! Both store the same state, and a group can change from one to the other.
//!
//! ```text
//!  scanned -> Blocked -> Delayed -> Ready -> Acquired -> Saving -> finished
//!                                     ^                   |   |        ^
//!                                     +--- BackingOff <---+   +-> Dead-+ (through Saving)
//! ```
//!
//! **Invariant:** what follows from a change happens only after the change is stored: the next
//! attempt, the next record of the key, the dead letter. No failover takes it back.

mod acknowledge;
mod deliver;
mod entry;
mod scan;
mod settings;
mod window;
mod write;

pub use entry::{Cause, Record, Status};
pub use settings::{Now, Settings};
pub use window::{DeadLetter, Queue, Stats, WINDOW};
pub use write::QueueWrite;

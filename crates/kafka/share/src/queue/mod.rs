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
//! is finished. Held, delayed and backed-off records take no place in the window (`limits`), and
//! most delayed ones are on disk (`timers`). Both machines store the same ranges, so a group can
//! change from one to the other; a queue replaces many ranges by a `checkpoint`.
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
mod checkpoint;
mod delay;
mod deliver;
mod entry;
mod handover;
mod limits;
mod scan;
mod settings;
mod stats;
mod timers;
mod unscanned;
mod window;
mod write;

pub use checkpoint::CHECKPOINT_BYTES_MAX;
pub(crate) use checkpoint::{listed, with_listed};
pub use entry::{Cause, Record, Status};
pub use limits::Limit;
pub use settings::{Now, Settings};
pub use stats::Stats;
pub use timers::{PAGE_TIMERS_MAX, Page, PageJob};
pub(crate) use unscanned::is_finished;
pub use window::{DeadLetter, Queue};
pub use write::QueueWrite;
pub(crate) use write::finished;

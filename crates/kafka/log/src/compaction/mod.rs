//! Compaction: retains the latest record of each key (kafka-storage §6).
//!
//! A cleaning makes two passes over the closed segments of a log. The first, over the dirty
//! section, stores the last offset of each key in a bounded offset map. The second copies the
//! retained records into new segments, which then replace the old ones.
//!
//! ```text
//!   log start       first dirty            first uncleanable     log end
//!   | cleaned before | keys are noted       | not touched         |
//!   | ------------- copied without what is obsolete |             |
//! ```
//!
//! - [`Survey`] inspects a log and computes with `plan`, which is pure, what a cleaning would
//!   cover.
//! - [`Cleaning`] runs a cleaning, step by step, so that the caller can throttle or abort it.
//! - `filter` decides, batch by batch, what is retained, with `offset_map` and `transactions`.
//! - `output` writes a segment; [`Replacement::put_in_place`] in `swap`
//!   puts it in place.
//! - `progress` checkpoints how far a log was cleaned.
//! - [`StreamCleaning`] applies the same rules to batches that come from tiered storage.
//! - [`Erasure`] uses `output` and `swap` to remove erased records from the first segment.
//!
//! **Invariants.** Until a group of segments is replaced as a whole, the log is untouched; the
//! replacement is synced first. Offsets never change. Nothing at or above the first uncleanable
//! offset is read for keys or copied.

mod chunk;
mod cleaning;
mod erasure;
mod filter;
mod offset_map;
pub(crate) mod output;
mod pace;
mod plan;
mod progress;
mod stream;
mod survey;
mod swap;
mod transactions;
mod unread;

pub use cleaning::{CleanError, Cleaning, CleaningOptions, CleaningSummary, Step};
pub use erasure::{Erasure, ErasureStep, erase_from_batches};
pub use pace::Pace;
pub use plan::Cleanable;
pub use stream::StreamCleaning;
pub use survey::Survey;
pub use swap::Replacement;

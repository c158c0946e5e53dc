//! The state of a channel: content frames, unacknowledged deliveries and publisher confirms.

mod confirms;
mod content;
mod unacked;

pub use confirms::Confirms;
pub use content::{Assembler, Publish};
pub use unacked::Unacked;

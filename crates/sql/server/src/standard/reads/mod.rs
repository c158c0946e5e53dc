//! Reads the inputs of a query or a subscription at one logical time. `crates/sql/README.md` has
//! the protocol.

mod align;
mod compaction;
mod origin;
mod position;
mod stamps;
mod timeline;
mod wait;

pub(super) use self::align::{Purpose, different_times, open};
pub(super) use self::compaction::{OnCompaction, check_compaction, set_compaction_lag};
pub(super) use self::origin::{Origin, StoreRows, unless_closed};
pub(crate) use self::position::Position;
pub(super) use self::stamps::Stamps;
pub(super) use self::timeline::Timeline;

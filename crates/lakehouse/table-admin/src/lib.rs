//! Shows, resumes, rebuilds and drops Iceberg tables, for `ottla table` and the console.
//!
//! The brokers run each command, with the permissions of its sender.

mod client;
mod files;
mod protocol;
mod takeover;

pub use client::{adopt, check_support, drop_table, list, move_tables, offsets, restart, scan};
pub use files::{
    FileCommand, PIECE_BYTES_MAX, Piece, StoredTable, TableFile, WarehouseClient, WarehouseSite,
};
pub use protocol::{
    Cause, Command, Refusal, Replay, Reply, Request, SKIP_OR_REBUILD, Sink, TableState, TableStatus,
};
pub use takeover::{OnGap, next_request, take_over};

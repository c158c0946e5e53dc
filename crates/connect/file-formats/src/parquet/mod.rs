//! Writes rows as Parquet, without Arrow.

mod column;
mod shape;
mod shred;
mod writer;

pub use shape::{Node, NodeKind, Shape, list_type, map_type};
pub use writer::{FileWriter, Format, Mismatch};

//! The types of fields, and how they are read and written.

mod frame;
mod reader;
mod records;
mod str;
mod tagged;
mod uuid;
pub mod varint;
mod writer;

pub use file_range::{FileRange, RangeSource};
pub use frame::{Frame, Piece};
pub use reader::{Element, Reader};
pub use records::Records;
pub use str::Str;
pub use tagged::TaggedFields;
pub use uuid::{ParseUuidError, Uuid};
pub(crate) use writer::no_tags;
pub use writer::{ErrorCounts, Writer};

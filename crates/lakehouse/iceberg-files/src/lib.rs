//! The data files and position delete files of Iceberg tables: Parquet with field IDs.
//!
//! Nothing here does I/O. A [`DataWriter`] hands out bytes, and a [`Reader`] asks for byte ranges.

mod deletes;
mod layout;
mod positions;
mod read;
mod statistics;
mod writer;

pub use deletes::{read_deletes, write_deletes};
pub use layout::Layout;
pub use positions::Positions;
pub use read::{Copied, Reader, Step};
pub use writer::DataWriter;

#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The writer is unchanged, and takes further rows.
    #[error("the row does not match the table's schema")]
    Mismatch,
    /// A column cannot be written or read with the type that the schema gives it.
    #[error("{0}")]
    Column(String),
    #[error("the Parquet file is corrupt: {0}")]
    Corrupt(String),
    #[error(transparent)]
    Parquet(#[from] parquet::errors::ParquetError),
}

fn corrupt(reason: &str) -> Error {
    Error::Corrupt(reason.to_owned())
}

//! A range of an open file. `wire` puts ranges into frames and `env` sends them, and neither depends on
//! the other.

use std::any::Any;
use std::fmt::Debug;
use std::io;
use std::sync::Arc;

/// A source that can be read at any offset, in practice an open file. A socket that knows the
/// concrete type sends its ranges without reading them into memory.
pub trait RangeSource: Any + Send + Sync + Debug {
    /// Fills `buffer` from `offset`. If there are fewer bytes, this is an error.
    fn read_range(&self, offset: u64, buffer: &mut [u8]) -> io::Result<()>;
}

/// A range of a file that stands for its bytes.
#[derive(Clone, Debug)]
pub struct FileRange {
    pub source: Arc<dyn RangeSource>,
    pub offset: u64,
    pub len: u64,
}

impl PartialEq for FileRange {
    /// Two ranges are equal if they are the same range of the same open file.
    fn eq(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.source, &other.source)
            && self.offset == other.offset
            && self.len == other.len
    }
}

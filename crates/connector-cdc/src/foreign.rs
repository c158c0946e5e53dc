//! The readers of what databases write, for tests with any bytes.

use bytes::Bytes;

use crate::{mysql, postgres};

/// Reads a message of PostgreSQL's log (0), a value of each of its types (1), or statements of
/// MySQL (other kinds). What is wrong with them is no matter; they must only not panic.
pub fn read(kind: u8, bytes: &[u8]) {
    match kind {
        0 => postgres::read_message(Bytes::copy_from_slice(bytes)),
        1 => postgres::read_values(&Bytes::copy_from_slice(bytes)),
        _ => mysql::read_statements(&String::from_utf8_lossy(bytes)),
    }
}

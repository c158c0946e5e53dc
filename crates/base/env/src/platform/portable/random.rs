//! The system's random number generator.

use std::io;

pub(crate) fn fill(buf: &mut [u8]) -> io::Result<()> {
    getrandom::fill(buf).map_err(|error| io::Error::other(error.to_string()))
}

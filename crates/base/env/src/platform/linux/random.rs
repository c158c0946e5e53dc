//! The system's random number generator.

use std::io;

use rustix::io::retry_on_intr;
use rustix::rand::{GetRandomFlags, getrandom};

pub(crate) fn fill(buf: &mut [u8]) -> io::Result<()> {
    let mut filled = 0;
    while filled < buf.len() {
        filled += retry_on_intr(|| getrandom(&mut buf[filled..], GetRandomFlags::empty()))?;
    }
    Ok(())
}

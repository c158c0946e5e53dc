//! The parts of Java's standard library whose behaviour shows in settings, stored bytes or output.

mod hash;
mod regex;

pub use hash::{hash_map_order, sort_by_bucket, string_hash};
pub use regex::{Error, Regex};

//! The log as its users see it, on the machine's own files and on simulated ones.

#![allow(clippy::unwrap_used, reason = "a test that cannot go on has failed")]

mod support;

mod any_bytes;
mod append;
mod compaction;
mod compaction_crash;
mod concurrency;
mod damage;
mod dirs;
mod encrypted;
mod erasure;
mod flipped_bits;
mod identity;
mod idle;
mod journal;
mod journal_model;
mod jumps;
mod markers;
mod missing;
mod model;
mod model_of_peers;
mod moves;
mod old_formats;
mod peers;
mod recovery;
mod refills;
mod restores;
mod retention;
mod roll;
mod rot;
mod search;
mod summary;
mod transactions;

//! Runs the transcripts: commands in, effects out, as text (see `transcript/mod.rs`).

use crate::transcript::{self, check};

/// Every file in `transcripts/coordinator` says what it says. `UPDATE_TRANSCRIPTS=1` writes what it
/// would say.
#[test]
fn coordinator_transcripts_say_what_the_machine_does() {
    check("transcripts/coordinator", transcript::coordinator::World::new);
}

/// Every file in `transcripts/partition`, likewise.
#[test]
fn partition_transcripts_say_what_the_machine_does() {
    check("transcripts/partition", transcript::partition::World::new);
}

/// Every file in `transcripts/queue`, likewise.
#[test]
fn queue_transcripts_say_what_the_machine_does() {
    check("transcripts/queue", transcript::queue::World::default);
}

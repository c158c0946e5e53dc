//! Runs the transcripts: commands in, effects out, as text (see `transcript/mod.rs`).

use crate::transcript;

#[test]
fn transcripts_say_what_the_machine_does() {
    transcript::files::check("transcripts", transcript::run);
}

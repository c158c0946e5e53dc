//! Runs the transcripts: requests in, records and responses out, as text (`transcript/mod.rs`).

mod transcript;

#[test]
fn transcripts_say_what_the_controller_decides() {
    transcript::files::check("transcripts", transcript::run);
}

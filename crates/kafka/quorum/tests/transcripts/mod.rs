//! Transcripts: the events of one machine and its commands, as text in `transcripts/`.
//!
//! Lines that begin with `>` are events, `@` sets the time, and `machine` starts a machine at time
//! 0. The `<` lines after an event are its commands. `UPDATE_TRANSCRIPTS=1 cargo test -p ottla-quorum
//! transcripts` writes the actual commands into the files, for review.

#![allow(
    clippy::unwrap_used,
    clippy::or_fun_call,
    reason = "clippy does not see that all of this is a test"
)]

#[path = "../../../group/tests/transcript/files.rs"]
mod files;
mod read;
mod show;

use quorum::{Command, Event, Machine, Now, Random};

/// Always returns the middle of the range.
struct Middle;

impl Random for Middle {
    fn below(&mut self, bound: u64) -> u64 {
        bound / 2
    }
}

/// Runs a transcript and returns it with the actual commands.
fn play(text: &str) -> String {
    let mut machine: Option<Machine> = None;
    let mut now = Now { ms: 0, wall_ms: 1_000 };
    let mut played = String::new();
    for line in text.lines().filter(|line| !line.starts_with('<')) {
        played.push_str(line);
        played.push('\n');
        if let Some(time) = line.strip_prefix("@ ") {
            now.ms = time.trim().parse().expect("a time in ms");
            now.wall_ms = 1_000 + now.ms as i64;
        } else if let Some(setup) = line.strip_prefix("machine ") {
            now = Now { ms: 0, wall_ms: 1_000 };
            let (config, stored) = read::setup(setup);
            machine = Some(Machine::new(config, stored, now, &mut Middle));
        } else if let Some(event) = line.strip_prefix("> ") {
            let machine = machine.as_mut().expect("a machine first");
            let event = read::event(event, machine);
            for command in handle(machine, event, now) {
                played.push_str(&format!("< {}\n", show::command(&command)));
            }
        }
    }
    played
}

fn handle(machine: &mut Machine, event: Event, now: Now) -> Vec<Command> {
    machine.handle(event, now, &mut Middle)
}

#[test]
fn transcripts() {
    files::check("transcripts", play);
}

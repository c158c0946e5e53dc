//! A transcript is a text of commands and of what they lead to.
//!
//! A paragraph is a remark, or one or more commands, a line `----` and the effects.
//!
//! Stretches of offsets are written `FIRST-LAST:STATE*COUNT`, with the states `av` (available), `aq`
//! (acquired), `ak` (acknowledged), `ag` (archiving) and `ar` (archived).

pub(crate) mod coordinator;
#[path = "../../../group/tests/transcript/files.rs"]
mod files;
#[path = "../../../group/tests/transcript/paragraphs.rs"]
mod paragraphs;
pub(crate) mod partition;
pub(crate) mod queue;
mod queue_histories;
mod timer_histories;

use share::StateBatch;

/// A machine under test.
pub(crate) trait Subject {
    /// Carries out a command and tells what it led to.
    fn command(&mut self, line: &str) -> Vec<String>;
}

/// Checks every file in a directory, each with a new machine.
pub(crate) fn check<S: Subject>(directory: &str, make: impl Fn() -> S) {
    files::check(directory, |text| {
        let mut subject = make();
        paragraphs::run(text, |line| subject.command(line))
    });
}

/// `key=value` among words.
pub(crate) fn value<'a>(words: &[&'a str], key: &str) -> Option<&'a str> {
    words.iter().find_map(|word| word.strip_prefix(key)?.strip_prefix('='))
}

/// A number `key=value` among words.
pub(crate) fn number<T: std::str::FromStr>(words: &[&str], key: &str, default: T) -> T {
    value(words, key).map_or(default, |text| text.parse().ok().expect("a number"))
}

const STATES: [(&str, i8); 5] = [("av", 0), ("aq", 1), ("ak", 2), ("ag", 3), ("ar", 4)];

/// `FIRST-LAST:STATE*COUNT`.
pub(crate) fn batch(word: &str) -> StateBatch {
    let (range, rest) = word.split_once(':').expect("a state");
    let (state, count) = rest.split_once('*').expect("a count");
    let (first_offset, last_offset) = offsets(range);
    let (_, delivery_state) = STATES.iter().find(|(name, _)| *name == state).expect("a state");
    let delivery_count = count.parse().expect("a count");
    StateBatch { first_offset, last_offset, delivery_state: *delivery_state, delivery_count }
}

/// `FIRST-LAST`, or one offset.
pub(crate) fn offsets(range: &str) -> (i64, i64) {
    let (first, last) = range.split_once('-').unwrap_or((range, range));
    (first.parse().expect("an offset"), last.parse().expect("an offset"))
}

/// What [`batch`] reads.
pub(crate) fn show_batches(batches: &[StateBatch]) -> String {
    let show = |batch: &StateBatch| {
        let state = STATES.iter().find(|(_, id)| *id == batch.delivery_state);
        let state = state.map_or("??", |(name, _)| name);
        let StateBatch { first_offset, last_offset, delivery_count, .. } = batch;
        format!("{first_offset}-{last_offset}:{state}*{delivery_count}")
    };
    batches.iter().map(show).collect::<Vec<_>>().join(" ")
}

//! `target/ci/history.tsv`, or the file in `CI_HISTORY`: when each long step ran, on whatever source.
//!
//! The columns are the Unix time in seconds, the step, its round of seeds, and its verdict.

use std::collections::BTreeMap;
use std::fs::OpenOptions;
use std::io::{self, Write as _};
use std::path::PathBuf;
use std::time::UNIX_EPOCH;

use super::Count;
use crate::workspace;

const PASSED: &str = "passed";

/// What the earlier runs of a step mean for its next one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Past {
    /// The time of the last attempt, or 0. A step that this host cannot run counts as attempted, or it
    /// would stay the oldest forever.
    pub(super) time: u64,
    /// The round after the last that has passed, so seeds that fail are repeated.
    pub(super) next_round: u64,
}

/// The history as it was at the start of this run.
#[derive(Default)]
pub(super) struct History(BTreeMap<String, Past>);

impl History {
    pub(super) fn read() -> io::Result<Self> {
        match std::fs::read_to_string(file()?) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Self::default()),
            lines => Ok(Self::parse(&lines?)),
        }
    }

    pub(super) fn parse(lines: &str) -> Self {
        let mut steps = BTreeMap::<String, Past>::new();
        for line in lines.lines() {
            let [time, step, round, verdict] = Vec::from_iter(line.split('\t'))[..] else {
                continue;
            };
            let (Ok(time), Ok(round)) = (time.parse(), round.parse::<u32>()) else { continue };
            let past = steps.entry(step.to_owned()).or_default();
            past.time = past.time.max(time);
            if verdict == PASSED {
                past.next_round = past.next_round.max(u64::from(round) + 1);
            }
        }
        Self(steps)
    }

    pub(super) fn of(&self, step: &str) -> Past {
        self.0.get(step).copied().unwrap_or_default()
    }
}

/// Records an attempt. A step that this host cannot run has no count.
pub(super) fn add(step: &str, round: u64, count: Option<Count>) -> io::Result<()> {
    let time = UNIX_EPOCH.elapsed().unwrap_or_default().as_secs();
    let verdict = count.map_or("skipped", |it| if it.failed == 0 { PASSED } else { "failed" });
    let line = format!("{time}\t{step}\t{round}\t{verdict}\n");
    OpenOptions::new().create(true).append(true).open(file()?)?.write_all(line.as_bytes())
}

fn file() -> io::Result<PathBuf> {
    match std::env::var_os("CI_HISTORY") {
        Some(file) => Ok(workspace::root().join(file)),
        None => Ok(super::directory()?.join("history.tsv")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_pass_of_new_seeds_advances_the_round() {
        let history = History::parse(
            "1\ta\t0\tpassed\n2\ta\t1\tpassed\n3\ta\t2\tfailed\n4\ta\t0\tpassed\n5\tb\t0\tskipped\n6\tcut",
        );
        assert_eq!(history.of("a"), Past { time: 4, next_round: 2 });
        assert_eq!(history.of("b"), Past { time: 5, next_round: 0 });
        assert_eq!(history.of("cut"), Past::default());
    }
}

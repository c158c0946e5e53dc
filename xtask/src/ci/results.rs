//! `target/ci/results.tsv`: a line for each step that has run, so that `--resume` can skip it.
//!
//! The columns are the ID of the source tree, the step, its seconds, and the numbers of tests that
//! passed and failed.

use std::collections::BTreeMap;
use std::fs::OpenOptions;
use std::io::{self, Write as _};
use std::path::PathBuf;

use super::Count;

/// Variables with these prefixes name another binary or other tests, so a result holds only for the
/// same values.
const VARIABLES: &str = "AMQP_ ANSWERS_ CONSOLE_ EXPRESSION_SEEDS FORMAT_ KAFKA_VERSION \
                         MONGODB_SEED OTTLA PYTEST_ QUEUE_KIND SECONDS_OF_LOAD SEEDS SHOP_ SINKS_ \
                         SQL_SEEDS STANDARD_SQL_SEEDS STREAMS_ SYSLOG_ TEST_CONSUMER_";

pub(super) struct Results {
    file: PathBuf,
    tree: String,
}

impl Results {
    pub(super) fn new(mut tree: String) -> io::Result<Self> {
        for (name, value) in BTreeMap::from_iter(std::env::vars_os()) {
            let name = name.to_string_lossy();
            if VARIABLES.split(' ').any(|prefix| name.starts_with(prefix)) {
                tree.push_str(&format!(" {name}={value:?}"));
            }
        }
        Ok(Self { file: super::directory()?.join("results.tsv"), tree })
    }

    /// Returns the variables that name another binary or other tests, if any is set.
    pub(super) fn overrides(&self) -> Option<&str> {
        Some(self.tree.split_once(' ')?.1)
    }

    pub(super) fn add(&self, step: &str, seconds: u64, count: Count) -> io::Result<()> {
        let line =
            format!("{}\t{step}\t{seconds}\t{}\t{}\n", self.tree, count.passed, count.failed);
        OpenOptions::new().create(true).append(true).open(&self.file)?.write_all(line.as_bytes())
    }

    /// Returns the steps whose last run on this source has passed.
    pub(super) fn passed(&self) -> BTreeMap<String, Count> {
        passed(&std::fs::read_to_string(&self.file).unwrap_or_default(), &self.tree)
    }
}

fn passed(lines: &str, tree: &str) -> BTreeMap<String, Count> {
    let parse = |line: &str| match line.split('\t').collect::<Vec<_>>()[..] {
        [of, step, _, passed, failed] if of == tree => {
            let count = Count { passed: passed.parse().ok()?, failed: failed.parse().ok()? };
            Some((step.to_owned(), count))
        }
        _ => None,
    };
    let mut last: BTreeMap<String, Count> = BTreeMap::new();
    last.extend(lines.lines().filter_map(parse));
    last.retain(|_, count| count.failed == 0);
    last
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_last_run_on_the_same_source_counts() {
        let lines = "t\tfixed\t1\t0\t1\nt\tfixed\t1\t7\t0\nt\tflaky\t1\t1\t0\nt\tflaky\t1\t0\t1\n\
                     other\told\t1\t1\t0\nt\tcut\t1";
        let expected = BTreeMap::from([("fixed".to_owned(), Count { passed: 7, failed: 0 })]);
        assert_eq!(passed(lines, "t"), expected);
    }
}

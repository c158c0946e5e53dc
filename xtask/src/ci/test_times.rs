//! Reads the time of each test binary from the output of `cargo test`, so that a slow one is found
//! before CI outgrows its limit.

use std::fmt::Write;
use std::path::Path;

use crate::workspace;

/// The number of binaries that a run prints. The file has all of them.
const PRINTED: usize = 10;
const FILE: &str = "test-times.tsv";

#[derive(Debug, PartialEq)]
struct Timed {
    /// The path of the executable, or `Doc-tests CRATE`.
    binary: String,
    seconds: f64,
}

#[derive(Debug, Default)]
pub(super) struct TestTimes {
    running: Option<String>,
    finished: Vec<Timed>,
}

impl TestTimes {
    /// Takes the next line of output.
    pub(super) fn observe(&mut self, line: &str) {
        let line = line.trim();
        if line.starts_with("Doc-tests ") {
            self.running = Some(line.to_owned());
        } else if let Some(executable) = executable(line) {
            self.running = Some(executable.to_owned());
        } else if let Some(seconds) = seconds(line)
            && let Some(binary) = self.running.take()
        {
            self.finished.push(Timed { binary, seconds });
        }
    }

    /// Writes all times to a file in `target/ci`, slowest first, and shows the first of them.
    pub(super) fn report(mut self, mut show: impl FnMut(&str)) -> std::io::Result<()> {
        self.finished.sort_by(|a, b| b.seconds.total_cmp(&a.seconds));
        let mut table = String::new();
        for (rank, Timed { binary, seconds }) in self.finished.iter().enumerate() {
            let name = root_module(binary).unwrap_or_else(|| binary.clone());
            if rank < PRINTED {
                show(&format!("slowest: {seconds:>6.1} s  {name}"));
            }
            _ = writeln!(table, "{seconds:.2}\t{name}");
        }
        std::fs::write(super::directory()?.join(FILE), table)
    }
}

/// Reads `Running unittests src/lib.rs (target/debug/build/log/1a2b/out/log-1a2b)`.
fn executable(line: &str) -> Option<&str> {
    let (_, path) = line.strip_prefix("Running ")?.strip_suffix(')')?.split_once(" (")?;
    Some(path)
}

/// Reads `test result: ok. 3 passed; ...; finished in 0.52s`.
fn seconds(line: &str) -> Option<f64> {
    let (_, time) = line.strip_prefix("test result: ")?.rsplit_once("finished in ")?;
    time.strip_suffix('s')?.parse().ok()
}

/// Returns the source file of an executable from the workspace's root. Cargo's output has it only
/// from the crate's directory, where most are `src/lib.rs` or `tests/main.rs`.
fn root_module(executable: &str) -> Option<String> {
    let dependency_file = workspace::root().join(Path::new(executable).with_extension("d"));
    let dependencies = std::fs::read_to_string(dependency_file).ok()?;
    dependencies.split_whitespace().find(|path| path.ends_with(".rs")).map(str::to_owned)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_result_belongs_to_the_binary_before_it() {
        let output = "     Running unittests src/lib.rs (target/debug/deps/log-1a2b)
test result: ok. 3 passed; 0 failed; 0 ignored; 0 measured; 0 filtered out; finished in 1.25s
     Running tests/main.rs (target/debug/deps/crashed-3c4d)
error: test failed, to rerun pass `-p ottla-log --test crashed`
   Doc-tests client
test result: FAILED. 1 passed; 1 failed; 0 ignored; 0 measured; 0 filtered out; finished in 20.50s
test result: ok. 1 passed; 0 failed; 0 ignored; 0 measured; 0 filtered out; finished in 9.00s";
        let mut times = TestTimes::default();
        output.lines().for_each(|line| times.observe(line));
        let timed = |binary: &str, seconds| Timed { binary: binary.to_owned(), seconds };
        let expected = [timed("target/debug/deps/log-1a2b", 1.25), timed("Doc-tests client", 20.5)];
        assert_eq!(times.finished, expected);
    }
}

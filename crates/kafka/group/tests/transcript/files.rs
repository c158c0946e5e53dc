//! Checks a crate's transcript files. The tests of the other state machines include this file, too.

use std::fs;
use std::path::Path;

/// Compares every file in a directory of the crate with the result of `run`. `UPDATE_TRANSCRIPTS=1`
/// writes the results into the files.
pub(crate) fn check(directory: &str, run: impl Fn(&str) -> String) {
    let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join(directory);
    let entries = Vec::from_iter(fs::read_dir(directory).expect("transcripts"));
    assert!(!entries.is_empty());
    let mut differing = Vec::new();
    for entry in entries {
        let path = entry.expect("entry").path();
        let expected = fs::read_to_string(&path).expect("transcript");
        let actual = run(&expected);
        if actual == expected {
            continue;
        }
        if std::env::var_os("UPDATE_TRANSCRIPTS").is_some() {
            fs::write(&path, actual).expect("written");
        } else {
            differing.push(first_difference(&path, &expected, &actual));
        }
    }
    assert!(differing.is_empty(), "{}", differing.join("\n"));
}

fn first_difference(path: &Path, expected: &str, actual: &str) -> String {
    let lines = expected.lines().chain(["(end)"]).zip(actual.lines().chain(["(end)"]));
    let (number, (expected, actual)) = lines
        .enumerate()
        .find(|(_, (expected, actual))| expected != actual)
        .unwrap_or((0, ("(same lines)", "(same lines)")));
    format!("{}:{}\n  says:  {expected}\n  is:    {actual}", path.display(), number + 1)
}

//! Checks that the paths that documents name in backquotes exist.

use std::path::Path;

use super::{Complaint, SourceFile};
use crate::markdown;

/// The folders with which a path of the project begins.
const ROOTS: &[&str] =
    &["crates", "xtask", "docs", "fuzz", "interop", "bench", "sim", ".ci", ".cargo"];

/// The extensions of files in the root folder.
const ENDINGS: &[&str] = &[".md", ".toml", ".txt", ".lock"];

/// Files that exist only after some program ran, and folders that users create.
const MADE_LATER: &[&str] = &["fuzz/corpus", "fuzz/artifacts", "fuzz/target"];

pub(super) fn check(root: &Path, file: &SourceFile, complaints: &mut Vec<Complaint>) {
    let folder = root.join(file.path.parent().unwrap_or_else(|| Path::new("")));
    for (number, line) in markdown::prose(&file.text) {
        for path in named_paths(line) {
            if !root.join(path).exists() && !folder.join(path).exists() {
                let what = format!("`{path}` does not exist");
                complaints.push(Complaint { file: file.path.clone(), line: Some(number), what });
            }
        }
    }
}

/// Returns the names in backquotes that look like paths of the project. The text of a link is not
/// one: its target is checked instead.
fn named_paths(line: &str) -> Vec<&str> {
    let parts: Vec<&str> = line.split('`').collect();
    let is_link_text = |at: usize| parts.get(at + 1).is_some_and(|after| after.starts_with("]("));
    let quoted = (1..parts.len()).step_by(2).filter(|at| !is_link_text(*at));
    quoted.map(|at| parts[at]).filter(|text| is_path(text)).collect()
}

fn is_path(text: &str) -> bool {
    let plain = text.chars().all(|c| c.is_ascii_alphanumeric() || "-_./".contains(c));
    if !plain || MADE_LATER.iter().any(|made| text.starts_with(made)) {
        return false;
    }
    match text.split_once('/') {
        Some((first, rest)) => ROOTS.contains(&first) && !rest.contains("//"),
        None => ENDINGS.iter().any(|ending| text.ends_with(ending) && text.len() > ending.len()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_are_told_from_other_code() {
        assert_eq!(
            named_paths("see `crates/base/wire/messages` and `a/b`"),
            ["crates/base/wire/messages"]
        );
        assert_eq!(named_paths("[`a.md`](docs/a.md) and `b.md`"), ["b.md"]);
        assert_eq!(named_paths("`layers.txt`, `crates/<name>`, `fuzz/corpus/x`"), ["layers.txt"]);
        assert!(named_paths("`server.properties` `.md` `docs/*.md`").is_empty());
    }
}

//! Checks that the table in `CONTRIBUTING.md` gives a reason for each dependency.

use std::collections::BTreeSet;
use std::path::PathBuf;

use super::{Complaint, SourceFile};
use crate::workspace::{Crate, FEATURES_PACKAGE};

const FILE: &str = "CONTRIBUTING.md";

pub(super) fn check(files: &[SourceFile], crates: &[Crate], complaints: &mut Vec<Complaint>) {
    let Some(file) = files.iter().find(|file| file.path.as_os_str() == FILE) else { return };
    let own: BTreeSet<&str> = crates.iter().map(|krate| krate.name.as_str()).collect();
    let used = external(crates.iter(), &own);
    // That crate only selects features of what the others depend on, directly or not.
    let chosen = external(crates.iter().filter(|it| it.package != FEATURES_PACKAGE), &own);
    let explained = explained(&file.text);
    let missing = chosen.difference(&explained).map(|name| format!("no reason for `{name}`"));
    let unused = explained.difference(&used).map(|name| format!("nothing uses `{name}`"));
    let complaint = |what| Complaint { file: PathBuf::from(FILE), line: None, what };
    complaints.extend(missing.chain(unused).map(complaint));
}

fn external<'a>(
    crates: impl Iterator<Item = &'a Crate>,
    own: &BTreeSet<&str>,
) -> BTreeSet<&'a str> {
    let names = crates.flat_map(|krate| &krate.dependencies).map(String::as_str);
    names.filter(|name| !own.contains(name)).collect()
}

/// Returns the names in the first column of the table of dependencies.
fn explained(text: &str) -> BTreeSet<&str> {
    let (_, section) = text.split_once("\n## Dependencies\n").unwrap_or_default();
    let cells = section.lines().filter_map(|line| line.strip_prefix('|')?.split('|').next());
    cells.flat_map(|cell| cell.split('`').skip(1).step_by(2)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_table_and_the_crates_name_the_same() {
        let text = "# x\n\n## Dependencies\n\n| crate | why |\n|---|---|\n| `a`, `b` | `c` |\n";
        let files = [SourceFile { path: PathBuf::from(FILE), text: text.to_owned() }];
        let krate = |name: &str, dependencies: &[&str]| Crate {
            directory: name.into(),
            package: name.to_owned(),
            name: name.to_owned(),
            dependencies: dependencies.iter().map(ToString::to_string).collect(),
            ..Crate::default()
        };
        let mut complaints = Vec::new();
        check(&files, &[krate("own", &["a", "d"]), krate("top", &["own"])], &mut complaints);
        let found: Vec<&str> = complaints.iter().map(|complaint| complaint.what.as_str()).collect();
        assert_eq!(found, ["no reason for `d`", "nothing uses `b`"]);
    }
}

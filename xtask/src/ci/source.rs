//! The state of the work tree: its ID, and the files that differ from another commit.

use std::error::Error;
use std::process::Command;

use crate::workspace;

/// The work tree as a Git tree, with its uncommitted and untracked files.
pub(super) struct Source {
    pub(super) tree: String,
}

impl Source {
    pub(super) fn read() -> Result<Self, Box<dyn Error>> {
        // An index of its own leaves the developer's as it is.
        let index = super::directory()?.join(format!("index-{}", std::process::id()));
        let run =
            |arguments: &[&str]| workspace::output(git(arguments).env("GIT_INDEX_FILE", &index));
        let tree = run(&["add", "--all"]).and_then(|_| run(&["write-tree"]));
        let _ = std::fs::remove_file(&index);
        Ok(Self { tree: tree?.trim().to_owned() })
    }

    /// Returns the files that were changed since the work tree's history left that of `base`.
    pub(super) fn changed_files(&self, base: &str) -> Result<Vec<String>, Box<dyn Error>> {
        let fork = workspace::output(&mut git(&["merge-base", base, "HEAD"]))?;
        let diff = ["diff", "--name-only", "--no-renames", "-z", fork.trim(), &self.tree];
        Ok(workspace::output(&mut git(&diff))?.split_terminator('\0').map(str::to_owned).collect())
    }
}

fn git(arguments: &[&str]) -> Command {
    let mut command = Command::new("git");
    command.args(arguments).current_dir(workspace::root());
    command
}

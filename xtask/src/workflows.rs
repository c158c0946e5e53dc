//! `lint-workflows`: checks the workflows for GitHub Actions with actionlint.

use std::process::Command;

use crate::{Outcome, workspace};

const VERSION: &str = "1.7.7";

pub(crate) fn run(_arguments: &[String]) -> Outcome {
    let root = workspace::root();
    let program = workspace::conda_program("actionlint", VERSION)?;
    let files = std::fs::read_dir(root.join(".github/workflows"))?;
    let files = files.map(|entry| Ok(entry?.path())).collect::<std::io::Result<Vec<_>>>()?;
    let status = Command::new(program).args(files).current_dir(root).status()?;
    if status.success() { Ok(()) } else { Err("actionlint found problems".into()) }
}

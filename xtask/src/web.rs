//! `web [--check]`: makes the console's page from its TypeScript, with Node and npm. The result is
//! in the repository, so that building Ottla needs neither.

use std::path::{Path, PathBuf};
use std::process::Command;

use crate::{Outcome, workspace};

const SOURCES: &str = "crates/tools/console/web";
const PAGE: &str = "crates/tools/console/page";

pub(crate) fn write() -> Outcome {
    build(&workspace::root().join(PAGE))
}

/// Compares the page in the repository with what its sources give.
pub(crate) fn check() -> Outcome {
    let made = workspace::root().join("target/web");
    build(&made)?;
    let names = std::fs::read_dir(&made)?.map(|entry| Ok(entry?.file_name()));
    for name in names.collect::<Result<Vec<_>, std::io::Error>>()? {
        let known = workspace::root().join(PAGE).join(&name);
        if std::fs::read(&known).ok() != Some(std::fs::read(made.join(&name))?) {
            let name = PathBuf::from(PAGE).join(name);
            return Err(format!("{} is outdated: cargo xtask web", name.display()).into());
        }
    }
    Ok(())
}

fn build(folder: &Path) -> Outcome {
    if !workspace::root().join(SOURCES).join("node_modules").exists() {
        npm(&["ci", "--no-audit", "--no-fund", "--loglevel=error"])?;
    }
    npm(&["run", "--silent", "build", "--", &folder.to_string_lossy()])
}

fn npm(arguments: &[&str]) -> Outcome {
    let sources = workspace::root().join(SOURCES);
    let status = Command::new("npm").args(arguments).current_dir(sources).status();
    match status {
        Ok(status) if status.success() => Ok(()),
        Ok(_) => Err(format!("npm {} failed", arguments.join(" ")).into()),
        Err(error) => {
            Err(format!("npm: {error}; building the console's frontend needs Node.js and npm")
                .into())
        }
    }
}

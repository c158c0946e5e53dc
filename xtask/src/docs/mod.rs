//! `docs [--check] [--no-build]`: generates the reference pages from the same tables that the code
//! uses. `--no-build` leaves out the pages that the `ottla` binary prints.

mod compat;
mod config;
mod errors;
mod metrics;
mod tools;

use std::error::Error;
use std::fs;

use crate::Outcome;
use crate::workspace;

pub(crate) fn run(arguments: &[String]) -> Outcome {
    if let Some(other) = arguments.iter().find(|it| *it != "--check" && *it != "--no-build") {
        return Err(format!("unexpected argument {other}").into());
    }
    let has = |flag: &str| arguments.iter().any(|argument| argument == flag);
    let documents = documents(!has("--no-build"))?;
    if has("--check") { check(documents) } else { write(documents) }
}

/// Generated documents: their paths from the root, and their text.
type Documents = Vec<(&'static str, String)>;

fn documents(with_binary: bool) -> Result<Documents, Box<dyn Error>> {
    let mut documents = vec![
        ("docs/reference/config.md", config::reference()),
        ("docs/reference/errors.md", errors::reference()),
        ("docs/reference/metrics.md", metrics::reference()),
        ("COMPAT.md", compat::document(&workspace::root())?),
    ];
    if with_binary {
        documents.push(("docs/reference/connectors.md", tools::reference("--connectors")?));
        documents.push(("docs/reference/sql-functions.md", tools::reference("--sql-functions")?));
        documents.push(("docs/reference/tools.md", tools::reference("--markdown")?));
    }
    Ok(documents)
}

fn write(documents: Documents) -> Outcome {
    for (path, text) in documents {
        let full = workspace::root().join(path);
        if let Some(directory) = full.parent() {
            fs::create_dir_all(directory)?;
        }
        fs::write(full, text)?;
        println!("docs: wrote {path}");
    }
    Ok(())
}

/// Fails if a document in the repository is out of date.
fn check(documents: Documents) -> Outcome {
    for (path, text) in documents {
        if fs::read_to_string(workspace::root().join(path)).ok() != Some(text) {
            return Err(format!("{path} is not up to date: run `cargo xtask docs`").into());
        }
    }
    println!("docs: up to date");
    Ok(())
}

//! `docs --site [--no-rustdoc]`: builds the documentation site in `target/site/book` with mdBook,
//! and fails if it has a dead link. A page has the same path there as in the repository.

mod apis;
mod links;
mod pages;

use std::path::{Path, PathBuf};
use std::process::Command;
use std::{fs, io};

use crate::{Outcome, workspace};

const MDBOOK_VERSION: &str = "0.5.2";
const MERMAID_VERSION: &str = "11.12.0";

/// Replaces mdBook's copy of the first page, whose relative links are wrong in the root.
const INDEX: &str = r#"<!DOCTYPE html>
<meta http-equiv="refresh" content="0; url=docs/guide/README.html">
<title>Ottla</title>
<a href="docs/guide/README.html">Ottla guide</a>
"#;

pub(super) fn build(with_rustdoc: bool) -> Outcome {
    let root = workspace::root();
    let site = root.join("target/site");
    if site.exists() {
        fs::remove_dir_all(&site)?;
    }
    let source = site.join("src");
    pages::stage(&root, &source)?;
    apis::stage(&source, with_rustdoc)?;
    stage_mermaid(&source)?;
    fs::copy(root.join("docs/book.toml"), site.join("book.toml"))?;
    let mdbook = workspace::conda_program("mdbook", MDBOOK_VERSION)?;
    if !Command::new(mdbook).arg("build").arg(&site).status()?.success() {
        return Err("mdbook failed".into());
    }
    let book = site.join("book");
    fs::write(book.join("index.html"), INDEX)?;
    links::check(&book)?;
    println!("docs: wrote {}", book.join("index.html").display());
    Ok(())
}

/// The site has its own copy of the script that draws diagrams, so that it needs no network.
fn stage_mermaid(source: &Path) -> Outcome {
    let tools = workspace::root().join("target/tools");
    let archive = tools.join(format!("mermaid-{MERMAID_VERSION}.tgz"));
    if !archive.exists() {
        fs::create_dir_all(&tools)?;
        let package = format!("mermaid@{MERMAID_VERSION}");
        workspace::output(Command::new("npm").args(["pack", &package]).current_dir(tools))?;
    }
    for file in ["LICENSE", "dist/mermaid.min.js"] {
        let member = format!("package/{file}");
        let text = workspace::output(Command::new("tar").arg("-xzOf").arg(&archive).arg(member))?;
        write(&source.join("mermaid").join(file), text)?;
    }
    Ok(())
}

fn write(path: &Path, contents: impl AsRef<[u8]>) -> io::Result<()> {
    path.parent().map_or(Ok(()), fs::create_dir_all)?;
    fs::write(path, contents)
}

/// Returns all files below a directory, by their paths from it.
fn files(directory: &Path) -> io::Result<Vec<PathBuf>> {
    let mut found = Vec::new();
    for entry in fs::read_dir(directory)? {
        let entry = entry?;
        let name = PathBuf::from(entry.file_name());
        if entry.file_type()?.is_dir() {
            found.extend(files(&entry.path())?.iter().map(|file| name.join(file)));
        } else {
            found.push(name);
        }
    }
    Ok(found)
}

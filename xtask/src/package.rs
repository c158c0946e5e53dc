//! `package`: builds the Debian package from the optimized program, with the manual pages and
//! completions that this writes. The variable `OTTLA` may name another program.

use std::fs;
use std::path::Path;
use std::process::{Command, Stdio};

use crate::{Outcome, interop, optimize, workspace};

/// The shells, and the file names of their completions.
const COMPLETIONS: &[(&str, &str)] =
    &[("bash", "ottla.bash"), ("zsh", "_ottla"), ("fish", "ottla.fish")];

/// Builds the program, lets it write its manual pages and completions, and packs everything with
/// cargo-deb.
pub(crate) fn run(arguments: &[String]) -> Outcome {
    let is_given = std::env::var_os("OTTLA").is_some();
    let program = if is_given { interop::build(true) } else { optimize::build() }?;
    let folder = workspace::root().join("target/package");
    write_pages(&program, &folder)?;
    let stripped =
        Command::new("strip").arg("-o").arg(folder.join("ottla")).arg(&program).status()?;
    if !stripped.success() {
        return Err("strip failed".into());
    }
    let mut cargo = workspace::cargo();
    let packed =
        cargo.args(["deb", "--no-build", "--package", "ottla"]).args(arguments).status()?;
    if packed.success() {
        Ok(())
    } else {
        Err("cargo deb failed; `cargo install cargo-deb` installs it".into())
    }
}

/// Writes manual pages and completions under the names in the package's list of files.
fn write_pages(program: &Path, folder: &Path) -> Outcome {
    // Otherwise the package would also contain pages of removed commands.
    if folder.exists() {
        fs::remove_dir_all(folder)?;
    }
    fs::create_dir_all(folder.join("completions"))?;
    if !Command::new(program).arg("man").arg(folder.join("man")).status()?.success() {
        return Err("ottla man failed".into());
    }
    for (shell, name) in COMPLETIONS {
        let completions =
            Command::new(program).args(["completions", shell]).stderr(Stdio::inherit()).output()?;
        if !completions.status.success() {
            return Err(format!("ottla completions {shell} failed").into());
        }
        fs::write(folder.join("completions").join(name), completions.stdout)?;
    }
    Ok(())
}

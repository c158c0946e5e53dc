//! File operations and commands that the package formats share.

use std::fs::{self, File, Permissions};
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use super::Result;
use crate::{Outcome, workspace};

/// What builds and linters leave among the sources.
const GENERATED: &[&str] = &["__pycache__", "lib", "node_modules", "target"];

/// Returns the names and paths in a directory, sorted.
pub(super) fn list(directory: &Path) -> io::Result<Vec<(String, PathBuf)>> {
    let mut entries = Vec::new();
    for entry in fs::read_dir(directory)? {
        let entry = entry?;
        entries.push((entry.file_name().to_string_lossy().into_owned(), entry.path()));
    }
    entries.sort();
    Ok(entries)
}

/// Writes a file, and creates its directory.
pub(super) fn write(path: &Path, text: &str) -> Outcome {
    create_parent(path)?;
    Ok(fs::write(path, text)?)
}

/// Copies a file with a new mode, and creates its directory.
pub(super) fn install(from: &Path, to: &Path, mode: u32) -> Outcome {
    create_parent(to)?;
    fs::copy(from, to).map_err(|error| format!("cannot copy {}: {error}", from.display()))?;
    Ok(fs::set_permissions(to, Permissions::from_mode(mode))?)
}

fn create_parent(path: &Path) -> io::Result<()> {
    path.parent().map_or(Ok(()), fs::create_dir_all)
}

pub(super) fn copy_sources(from: &Path, to: &Path) -> Outcome {
    for (name, path) in list(from)? {
        if path.is_file() {
            install(&path, &to.join(name), 0o644)?;
        } else if !GENERATED.contains(&name.as_str()) {
            copy_sources(&path, &to.join(name))?;
        }
    }
    Ok(())
}

/// Makes the modes below a directory independent of the umask.
pub(super) fn normalize_modes(directory: &Path) -> Outcome {
    run(Command::new("chmod").args(["-R", "u=rwX,go=rX,g-s"]).arg(directory))
}

pub(crate) fn sha256(path: &Path) -> Result<String> {
    let (program, flags): (&str, &[&str]) =
        if cfg!(target_os = "macos") { ("shasum", &["-a", "256"]) } else { ("sha256sum", &[]) };
    let line = workspace::output(Command::new(program).args(flags).stdin(File::open(path)?))?;
    Ok(line.split(' ').next().unwrap_or_default().to_owned())
}

/// Runs a command quietly. The error has both of its outputs, since Maven and tsc report on
/// standard output.
pub(super) fn run(command: &mut Command) -> Outcome {
    let name = command.get_program().to_string_lossy().into_owned();
    let output = command.output().map_err(|error| format!("cannot run {name}: {error}"))?;
    if output.status.success() {
        return Ok(());
    }
    let printed = [output.stdout, output.stderr].concat();
    Err(format!("{name} failed: {}", String::from_utf8_lossy(&printed)).into())
}

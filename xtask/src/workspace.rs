//! The workspace: its root and its crates.

use std::error::Error;
use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::Value;

pub(crate) struct Crate {
    pub(crate) name: String,
    /// The names of its dependencies without those of tests: crates of the workspace and external
    /// ones.
    pub(crate) dependencies: Vec<String>,
}

/// Returns the folder of the root Cargo.toml.
pub(crate) fn root() -> PathBuf {
    let here = Path::new(env!("CARGO_MANIFEST_DIR"));
    here.parent().unwrap_or(here).to_path_buf()
}

/// Returns all crates of the workspace, sorted by name.
pub(crate) fn crates() -> Result<Vec<Crate>, Box<dyn Error>> {
    let cargo = std::env::var("CARGO").unwrap_or_else(|_| "cargo".to_owned());
    let output = Command::new(cargo)
        .args(["metadata", "--no-deps", "--format-version", "1"])
        .current_dir(root())
        .output()?;
    if !output.status.success() {
        return Err(String::from_utf8_lossy(&output.stderr).into());
    }
    let metadata: Value = serde_json::from_slice(&output.stdout)?;
    let mut crates: Vec<Crate> = list(&metadata["packages"]).map(read_crate).collect();
    crates.sort_by(|a, b| a.name.cmp(&b.name));
    Ok(crates)
}

fn read_crate(package: &Value) -> Crate {
    // A normal dependency has no kind; those of tests have `dev`.
    let normal = list(&package["dependencies"]).filter(|dependency| dependency["kind"].is_null());
    Crate { name: short_name(package), dependencies: normal.map(short_name).collect() }
}

fn list(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}

/// Returns the name of a package without `ottla-`, which is also the name of its directory.
fn short_name(package: &Value) -> String {
    let name = package["name"].as_str().unwrap_or_default();
    name.strip_prefix("ottla-").unwrap_or(name).to_owned()
}

//! `interop DIRECTORY[/test_NAME.py] [PYTEST ARGUMENTS]`: runs suites of `interop/` under pytest;
//! `interop/README.md` describes each. `bench [--quick] ...`: measures both brokers in one run.

use std::path::PathBuf;
use std::process::Command;

use crate::{Outcome, workspace};

/// The exit code if no test has failed, but the host lacks what some need.
pub(crate) const INCOMPLETE: i32 = 77;

pub(crate) fn run(arguments: &[String]) -> Outcome {
    let mut command = Command::new("python3");
    command.args(["-m", "harness.run"]).args(arguments).env("OTTLA", build(false)?);
    command.env("XTASK", std::env::current_exe()?).current_dir(workspace::root().join("interop"));
    match command.status()?.code() {
        Some(0) => Ok(()),
        Some(INCOMPLETE) => std::process::exit(INCOMPLETE),
        _ => Err(format!("{} failed", arguments.join(" ")).into()),
    }
}

pub(crate) fn bench(arguments: &[String]) -> Outcome {
    let mut command = Command::new("python3");
    match arguments.split_first() {
        // This script builds what its options do not name.
        Some((first, rest)) if first == "--streams" => command.arg("bench/streams.py").args(rest),
        _ => command.arg("bench/run.py").args(arguments).env("OTTLA", build(true)?),
    };
    command.env("XTASK", std::env::current_exe()?).current_dir(workspace::root());
    if command.status()?.success() { Ok(()) } else { Err("the benchmark failed".into()) }
}

/// Builds the binary and returns its path. If the variable `OTTLA` has the path of a binary, that
/// one is used instead.
pub(crate) fn build(is_release: bool) -> Result<PathBuf, Box<dyn std::error::Error>> {
    if let Some(binary) = std::env::var_os("OTTLA") {
        return Ok(workspace::root().join(binary));
    }
    let mut command = workspace::cargo();
    command.args(["build", "--quiet", "--package", "ottla"]);
    if is_release {
        command.arg("--release");
    }
    if !command.status()?.success() {
        return Err("ottla does not build".into());
    }
    Ok(binary(is_release))
}

/// Returns where Cargo puts the binary.
pub(crate) fn binary(is_release: bool) -> PathBuf {
    workspace::target().join(if is_release { "release" } else { "debug" }).join("ottla")
}

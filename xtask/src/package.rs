//! `package`: builds the Debian package of the PGO binary into `target/debian`. The variable
//! `OTTLA` may name another binary.

use std::path::PathBuf;

use crate::dist::{Stage, debian};
use crate::{Outcome, interop, optimize, workspace};

pub(crate) fn run(arguments: &[String]) -> Outcome {
    let out: PathBuf = match arguments {
        [] => workspace::root().join("target/debian"),
        [flag, path] if flag == "--output" || flag == "-o" => path.into(),
        _ => {
            return Err(
                "usage: cargo xtask package [--output DIRECTORY | --output FILE.deb]".into()
            );
        }
    };
    let is_given = std::env::var_os("OTTLA").is_some();
    let binary = if is_given { interop::build(true) } else { optimize::build() }?;
    let stage = Stage::new(&binary)?;
    debian::build(&stage)?;
    stage.deliver(&out)
}

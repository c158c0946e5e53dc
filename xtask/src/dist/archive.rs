//! The tar archive with the binary.

use std::process::Command;

use super::{Stage, VERSION, files};
use crate::{Outcome, workspace};

pub(super) fn build(stage: &Stage) -> Outcome {
    let name = format!("ottla-{VERSION}-{}", stage.platform());
    let directory = stage.path(&name);
    stage.install_binary(&directory)?;
    stage.install_licenses(&directory)?;
    files::install(&workspace::root().join("README.md"), &directory.join("README.md"), 0o644)?;
    files::normalize_modes(&directory)?;
    let owner =
        if cfg!(target_os = "macos") { ["--uid=0", "--gid=0"] } else { ["--owner=0", "--group=0"] };
    let mut tar = Command::new("tar");
    tar.arg("-czf").arg(stage.finished().join(format!("{name}.tar.gz")));
    files::run(tar.args(owner).args(["--numeric-owner", &name]).current_dir(stage.path("")))
}

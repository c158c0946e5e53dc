//! The temporary directory in which packages are assembled from one binary.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use super::binary::{self, Requirements};
use super::platform::Platform;
use super::{Result, VERSION, files, notices};
use crate::{Outcome, workspace};

/// Dropping it deletes the directory.
pub(crate) struct Stage {
    directory: PathBuf,
    notices: String,
    pub(super) requirements: Requirements,
}

impl Stage {
    pub(crate) fn new(binary: &Path) -> Result<Self> {
        let requirements = binary::inspect(binary)?;
        let platform = requirements.platform;
        let directory = workspace::root().join(format!("target/stage/{}", std::process::id()));
        if directory.exists() {
            fs::remove_dir_all(&directory)?;
        }
        let stage = Self { directory, notices: notices::collect("ottla", platform)?, requirements };
        fs::create_dir_all(stage.finished())?;
        files::install(binary, &stage.binary(), 0o755)?;
        // Cargo strips a release build, but the PGO build keeps its symbols.
        if platform.is_linux() && platform.is_host() {
            files::run(Command::new("strip").arg(stage.binary()))?;
        }
        if platform.is_host() {
            let version = workspace::output(Command::new(stage.binary()).arg("--version"))?;
            if !version.split_whitespace().any(|word| word == VERSION) {
                return Err(format!("{} does not have version {VERSION}", binary.display()).into());
            }
        }
        Ok(stage)
    }

    pub(super) fn platform(&self) -> Platform {
        self.requirements.platform
    }

    pub(super) fn path(&self, name: &str) -> PathBuf {
        self.directory.join(name)
    }

    pub(super) fn binary(&self) -> PathBuf {
        self.path("ottla")
    }

    /// Returns the directory into which a format writes its packages.
    pub(super) fn finished(&self) -> PathBuf {
        self.path("finished")
    }

    pub(super) fn install_binary(&self, directory: &Path) -> Outcome {
        files::install(&self.binary(), &directory.join("ottla"), 0o755)
    }

    pub(super) fn install_licenses(&self, directory: &Path) -> Outcome {
        notices::install(&self.notices, directory)
    }

    /// Moves the finished packages to `out`, which may be on another file system. It is a
    /// directory, unless it has the extension of the package.
    pub(crate) fn deliver(&self, out: &Path) -> Outcome {
        for (name, path) in files::list(&self.finished())? {
            let target =
                if out.extension() == path.extension() { out.to_owned() } else { out.join(name) };
            files::install(&path, &target, 0o644)?;
            fs::remove_file(path)?;
            println!("{:>7} kB  {}", fs::metadata(&target)?.len() / 1000, target.display());
        }
        Ok(())
    }
}

impl Drop for Stage {
    fn drop(&mut self) {
        if let Err(error) = fs::remove_dir_all(&self.directory) {
            println!("cannot delete {}: {error}", self.directory.display());
        }
    }
}

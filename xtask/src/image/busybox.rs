//! Finds or downloads the BusyBox of an image.

use std::error::Error;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use super::architecture::Architecture;
use crate::{Outcome, workspace};

/// Returns the given binary, or else the host's, or else that of the package `busybox-static`.
pub(super) fn find(
    given: Option<&str>,
    architecture: Architecture,
) -> Result<PathBuf, Box<dyn Error>> {
    let name = architecture.oci_name();
    if let Some(given) = given {
        if Architecture::of(Path::new(given))? != architecture {
            return Err(format!("{given} is not a binary for {name}").into());
        }
        return Ok(given.into());
    }
    let cache = workspace::root().join("target/busybox").join(name);
    let paths = ["/bin/busybox".into(), cache.join("bin/busybox"), cache.join("usr/bin/busybox")];
    let found = || paths.iter().find(|path| Architecture::of(path) == Ok(architecture)).cloned();
    if found().is_none() {
        download(&cache, name).map_err(|error| {
            format!("cannot download busybox-static; install it, or pass --busybox: {error}")
        })?;
    }
    Ok(found().ok_or("the package busybox-static has no BusyBox; pass --busybox")?)
}

/// Unpacks the package into `cache`. With package lists of its own, APT needs no privileges.
fn download(cache: &Path, architecture: &str) -> Outcome {
    let scratch = cache.join("apt");
    fs::create_dir_all(scratch.join("lists/partial"))?;
    let options = [
        format!("-oDir::State::Lists={}/lists", scratch.display()),
        format!("-oDir::Cache={}", scratch.display()),
        format!("-oAPT::Architecture={architecture}"),
        format!("-oAPT::Architectures={architecture}"),
    ];
    for action in [&["update"][..], &["download", "busybox-static"]] {
        workspace::output(
            Command::new("apt-get").args(&options).args(action).current_dir(&scratch),
        )?;
    }
    for entry in fs::read_dir(&scratch)? {
        let path = entry?.path();
        if path.extension().is_some_and(|extension| extension == "deb") {
            workspace::output(Command::new("dpkg-deb").arg("--extract").arg(path).arg(cache))?;
        }
    }
    Ok(fs::remove_dir_all(scratch)?)
}

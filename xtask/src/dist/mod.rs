//! `dist`: builds the packages of a release for one platform into `target/dist`. The variables
//! `OTTLA` and `OTTLA_OPERATOR` may name prebuilt binaries.

mod archive;
mod binary;
pub(crate) mod debian;
mod files;
mod images;
pub(crate) mod layout;
mod notices;
mod options;
mod platform;
mod stage;
mod wrappers;

use std::fs;
use std::path::{Path, PathBuf};

pub(crate) use self::files::sha256;
use self::options::{Format, Options};
use self::platform::Platform;
pub(crate) use self::stage::Stage;
use crate::{Outcome, workspace};

const VERSION: &str = env!("CARGO_PKG_VERSION");

type Result<T> = std::result::Result<T, Box<dyn std::error::Error>>;

pub(crate) fn run(arguments: &[String]) -> Outcome {
    let options = Options::parse(arguments)?;
    let given = prebuilt("OTTLA");
    let platform = match &given {
        Some(path) => binary::inspect(path)?.platform,
        None => options.target.or_else(Platform::host).ok_or("this host needs --target")?,
    };
    if let Some(target) = options.target.filter(|target| *target != platform) {
        return Err(format!("OTTLA is for {}, not for {}", platform.triple, target.triple).into());
    }
    let formats = options.formats(platform)?;
    // A missing tool should not be found only after a long build.
    formats.iter().try_for_each(|format| format.check_tools(platform))?;
    let stage = Stage::new(&match given {
        Some(path) => path,
        None if layout::is_supported(platform) => layout::build()?,
        None => build("ottla", &[], platform)?,
    })?;
    let out = options.out.unwrap_or_else(|| workspace::root().join("target/dist"));
    for format in formats {
        match format {
            Format::Archive => archive::build(&stage),
            Format::Deb => debian::build(&stage),
            Format::Wheel => wrappers::wheel(&stage),
            Format::Npm => wrappers::npm(&stage),
            Format::Jar => wrappers::jar(&stage),
            Format::Image => images::broker(&stage),
            Format::OperatorImage => images::operator(&stage),
        }?;
        stage.deliver(&out)?;
    }
    write_checksums(&out)
}

/// Writes the license files for the image of a package's binary.
pub(crate) fn install_image_licenses(package: &str, path: &Path, directory: &Path) -> Outcome {
    let crates = notices::collect(package, binary::inspect(path)?.platform)?;
    notices::install(&format!("{}{crates}", notices::IMAGE), directory)?;
    files::normalize_modes(directory)
}

fn prebuilt(variable: &str) -> Option<PathBuf> {
    std::env::var_os(variable).map(|path| workspace::root().join(path))
}

fn target_directory() -> PathBuf {
    workspace::root().join(std::env::var_os("CARGO_TARGET_DIR").unwrap_or_else(|| "target".into()))
}

/// Builds the release binary of a package, and returns its path.
fn build(package: &str, flags: &[&str], platform: Platform) -> Result<PathBuf> {
    let mut directory = target_directory();
    let mut cargo = workspace::cargo();
    cargo.args(["build", "--locked", "--release", "--package", package]).args(flags);
    // Without `--target`, the build is shared with `cargo build --release`.
    if !platform.is_host() {
        cargo.args(["--target", platform.triple]);
        directory.push(platform.triple);
    }
    if !cargo.status()?.success() {
        return Err(format!("{package} does not build for {}", platform.triple).into());
    }
    Ok(directory.join("release").join(package))
}

/// Lists all packages in the directory, also those of earlier runs for other platforms.
fn write_checksums(out: &Path) -> Outcome {
    let mut lines = Vec::new();
    for (name, path) in files::list(out)? {
        if name.starts_with("ottla") && path.is_file() {
            lines.push(format!("{}  {name}\n", sha256(&path)?));
        }
    }
    Ok(fs::write(out.join("SHA256SUMS"), lines.concat())?)
}

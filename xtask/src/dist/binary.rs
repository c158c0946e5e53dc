//! What a binary needs from its host. It is read from the file, so that no package claims more
//! than the build gives.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::Read;
use std::path::Path;
use std::process::Command;

use super::Result;
use super::platform::Platform;
use crate::workspace;

/// The oldest glibc that Rust's standard library supports.
const OLDEST_GLIBC: (u32, u32) = (2, 17);
/// Enough for the load commands of a Mach-O file.
const HEADER_BYTES: u64 = 64 * 1024;

#[derive(Debug, PartialEq, Eq)]
pub(super) struct Requirements {
    pub(super) platform: Platform,
    /// The oldest version of glibc or macOS that runs the binary.
    oldest: (u32, u32),
    /// The shared libraries on Linux, other than glibc's.
    libraries: BTreeSet<String>,
}

impl Requirements {
    pub(super) fn wheel_platform(&self) -> Result<String> {
        if let Some(library) = self.libraries.iter().find(|it| *it != "libgcc_s.so.1") {
            return Err(format!("a manylinux wheel cannot depend on {library}").into());
        }
        let ((major, minor), machine) = (self.oldest, self.platform.machine);
        Ok(if self.platform.is_linux() {
            format!("manylinux_{major}_{minor}_{machine}")
        } else if major >= 11 && minor > 0 {
            // Since macOS 11, pip accepts only tags of major versions.
            format!("macosx_{}_0_{machine}", major + 1)
        } else {
            format!("macosx_{major}_{minor}_{machine}")
        })
    }

    pub(super) fn debian_depends(&self) -> Result<String> {
        let mut depends = format!("libc6 (>= {}.{})", self.oldest.0, self.oldest.1);
        for library in &self.libraries {
            depends.push_str(match library.as_str() {
                "libgcc_s.so.1" => ", libgcc-s1 | libgcc1",
                "libgssapi_krb5.so.2" => ", libgssapi-krb5-2",
                _ => return Err(format!("the Debian package of {library} is not known").into()),
            });
        }
        Ok(depends)
    }
}

pub(super) fn inspect(path: &Path) -> Result<Requirements> {
    let mut header = Vec::new();
    File::open(path)
        .and_then(|file| file.take(HEADER_BYTES).read_to_end(&mut header))
        .map_err(|error| format!("cannot read {}: {error}", path.display()))?;
    let requirements = if header.starts_with(b"\x7fELF") {
        let mut readelf = Command::new("readelf");
        readelf.args(["--wide", "--file-header", "--dynamic", "--version-info"]).arg(path);
        from_readelf(&workspace::output(readelf.env("LC_ALL", "C"))?)
    } else {
        from_mach_o(&header)
    };
    requirements.ok_or_else(|| {
        format!("{} is not an x86-64 or arm64 binary for Linux or macOS", path.display()).into()
    })
}

fn from_readelf(listing: &str) -> Option<Requirements> {
    let values = |label: &'static str| {
        listing.lines().filter_map(move |line| Some(line.split_once(label)?.1.trim()))
    };
    let platform = match values("Machine:").next()? {
        "Advanced Micro Devices X86-64" => Platform::LINUX_X64,
        "AArch64" => Platform::LINUX_ARM64,
        _ => return None,
    };
    let oldest = values("Name: GLIBC_").filter_map(glibc_version).fold(OLDEST_GLIBC, Ord::max);
    let libraries = values("Shared library:").map(|name| name.trim_matches(['[', ']']));
    let libraries = libraries.filter(|name| !is_glibc(name)).map(str::to_owned).collect();
    Some(Requirements { platform, oldest, libraries })
}

fn glibc_version(text: &str) -> Option<(u32, u32)> {
    if text.starts_with("ABI_DT_RELR") {
        return Some((2, 36));
    }
    let mut numbers = text.split(['.', ' ']).map_while(|number| number.parse().ok());
    Some((numbers.next()?, numbers.next()?))
}

fn is_glibc(library: &str) -> bool {
    let parts =
        ["libc.so.6", "libm.so.6", "libdl.so.2", "libpthread.so.0", "librt.so.1", "libutil.so.1"];
    library.starts_with("ld-linux") || parts.contains(&library)
}

fn from_mach_o(header: &[u8]) -> Option<Requirements> {
    const MH_MAGIC_64: u32 = 0xfeed_facf;
    const CPU_TYPE_X86_64: u32 = 0x0100_0007;
    const CPU_TYPE_ARM64: u32 = 0x0100_000c;
    const LC_VERSION_MIN_MACOSX: u32 = 0x24;
    const LC_BUILD_VERSION: u32 = 0x32;

    let word = |at: usize| Some(u32::from_le_bytes(*header.get(at..)?.first_chunk()?));
    let platform = match (word(0)?, word(4)?) {
        (MH_MAGIC_64, CPU_TYPE_X86_64) => Platform::MACOS_X64,
        (MH_MAGIC_64, CPU_TYPE_ARM64) => Platform::MACOS_ARM64,
        _ => return None,
    };
    // The load commands follow the header. Each starts with its type and its size.
    let mut at = 32;
    let version = loop {
        match word(at)? {
            LC_VERSION_MIN_MACOSX => break word(at + 8)?,
            LC_BUILD_VERSION => break word(at + 12)?,
            _ => at += usize::try_from(word(at + 4)?).ok().filter(|size| *size > 0)?,
        }
    };
    let oldest = (version >> 16, (version >> 8) & 0xff);
    Some(Requirements { platform, oldest, libraries: BTreeSet::new() })
}

#[cfg(test)]
mod tests {
    use super::*;

    const LISTING: &str = "  Machine:    AArch64
        0x01 (NEEDED)  Shared library: [libgcc_s.so.1]
        0x01 (NEEDED)  Shared library: [libc.so.6]
        0x10:   Name: GLIBC_2.28  Flags: none  Version: 3
        0x20:   Name: GLIBC_2.3.4  Flags: none  Version: 4
        0x30:   Name: GCC_4.2.0  Flags: none  Version: 5\n";

    #[test]
    fn the_newest_glibc_symbol_sets_the_tag_and_the_dependency() {
        let needs = from_readelf(LISTING).unwrap();
        assert_eq!(needs.wheel_platform().unwrap(), "manylinux_2_28_aarch64");
        assert_eq!(needs.debian_depends().unwrap(), "libc6 (>= 2.28), libgcc-s1 | libgcc1");
    }

    #[test]
    fn unknown_libraries_and_architectures_are_rejected() {
        let needs = from_readelf(&LISTING.replace("libc.so.6", "libz.so.1")).unwrap();
        assert!(needs.wheel_platform().is_err() && needs.debian_depends().is_err());
        assert_eq!(from_readelf(&LISTING.replace("AArch64", "RISC-V")), None);
    }

    #[test]
    fn the_deployment_target_sets_the_tag_on_macos() {
        for (version, tag) in [(0xb_0000, "macosx_11_0_arm64"), (0xd_0300, "macosx_14_0_arm64")] {
            let words = [0xfeed_facf, 0x0100_000c, 0, 2, 2, 0, 0, 0, 0x19, 8, 0x32, 24, 1, version];
            let header = words.map(u32::to_le_bytes).concat();
            assert_eq!(from_mach_o(&header).unwrap().wheel_platform().unwrap(), tag);
            assert_eq!(from_mach_o(&header[..44]), None);
        }
    }
}

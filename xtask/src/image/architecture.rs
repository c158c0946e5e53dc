//! The architecture of a binary, and the tools that handle it on this host.

use std::error::Error;
use std::fs;
use std::io::Read;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::{Outcome, workspace};

/// An architecture, by its name in target triples.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Architecture(pub(super) &'static str);

impl Architecture {
    /// Reads the ELF header. Only x86-64 and 64-bit Arm are cross-built.
    pub(crate) fn of(binary: &Path) -> Result<Self, String> {
        let mut header = [0; 20];
        let read = fs::File::open(binary).and_then(|mut file| file.read_exact(&mut header));
        read.map_err(|error| format!("cannot read {}: {error}", binary.display()))?;
        match header.strip_prefix(b"\x7fELF") {
            Some([.., 62, 0]) => Ok(Self("x86_64")),
            Some([.., 183, 0]) => Ok(Self("aarch64")),
            Some(_) => Ok(Self(std::env::consts::ARCH)),
            None => Err(format!("{} is not a Linux binary", binary.display())),
        }
    }

    pub(super) fn oci_name(self) -> &'static str {
        match self.0 {
            "x86_64" => "amd64",
            "aarch64" => "arm64",
            other => other,
        }
    }

    /// The name of the cross toolchain; `None` for the host's architecture.
    pub(super) fn toolchain(self) -> Option<String> {
        (self.0 != std::env::consts::ARCH).then(|| format!("{}-linux-gnu", self.0))
    }

    /// The words that go before a binary to run it on this host.
    pub(crate) fn emulator(self) -> Vec<String> {
        let Some(toolchain) = self.toolchain() else { return Vec::new() };
        // Without the path, the loader may find a multiarch C library of another version.
        let (root, path) =
            (format!("/usr/{toolchain}"), format!("LD_LIBRARY_PATH=/usr/{toolchain}/lib"));
        vec![format!("qemu-{}", self.0), "-L".to_owned(), root, "-E".to_owned(), path]
    }

    pub(super) fn strip(self, binary: &Path, target: &Path) -> Outcome {
        let strip = self.toolchain().map_or_else(|| "strip".to_owned(), |it| it + "-strip");
        workspace::output(Command::new(strip).arg("-o").arg(target).arg(binary))?;
        Ok(fs::set_permissions(target, fs::Permissions::from_mode(0o755))?)
    }

    /// Returns the shared libraries of a binary: their paths on this host and in an image.
    pub(super) fn libraries(
        self,
        binary: &Path,
    ) -> Result<Vec<(PathBuf, PathBuf)>, Box<dyn Error>> {
        // The emulator would run a static binary instead of listing its libraries.
        let headers = workspace::output(Command::new("readelf").arg("-l").arg(binary))?;
        if !headers.contains("INTERP") {
            return Ok(Vec::new());
        }
        let mut command = match self.emulator().split_first() {
            None => Command::new("ldd"),
            Some((qemu, options)) => {
                let mut command = Command::new(qemu);
                command.args(options).args(["-E", "LD_TRACE_LOADED_OBJECTS=1"]);
                command
            }
        };
        let listing = String::from_utf8(command.arg(binary).output()?.stdout)?;
        let root = self.toolchain().map_or_else(|| "/".into(), |it| Path::new("/usr").join(it));
        let mut found = Vec::new();
        for library in libraries(&listing)? {
            let relative = library.strip_prefix(&root).or_else(|_| library.strip_prefix("/"))?;
            found.push((root.join(relative), Path::new("/").join(relative)));
        }
        move_beside_libc(&mut found);
        Ok(found)
    }
}

/// An image has no `ld.so.conf`, through which the host may find a library, such as a newer GCC's.
/// Its loader searches the directory of the C library. The loader itself keeps its path.
fn move_beside_libc(libraries: &mut [(PathBuf, PathBuf)]) {
    let name = |path: &Path| path.file_name().unwrap_or_default().to_string_lossy().into_owned();
    let mut in_image = libraries.iter().map(|(_, in_image)| in_image);
    let Some(libc) = in_image.find(|path| name(path).starts_with("libc.so")).cloned() else {
        return;
    };
    for (_, in_image) in libraries {
        if name(in_image).starts_with("lib") {
            *in_image = libc.with_file_name(name(in_image));
        }
    }
}

/// Returns the files in the output of `ldd`.
fn libraries(listing: &str) -> Result<Vec<&Path>, String> {
    if let Some(line) = listing.lines().find(|line| line.contains("=> not found")) {
        return Err(format!("a shared library is missing: {}", line.trim()));
    }
    Ok(listing.split_whitespace().filter(|word| word.starts_with('/')).map(Path::new).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn libraries_are_read_from_ldd() {
        let listing =
            "\tlinux-vdso.so.1 (0x1)\n\tlibc.so.6 => /lib/libc.so.6 (0x2)\n\t/lib64/ld.so (0x3)\n";
        assert_eq!(
            libraries(listing),
            Ok(vec![Path::new("/lib/libc.so.6"), Path::new("/lib64/ld.so")])
        );
        assert!(libraries("\tlibz.so.1 => not found\n").is_err());
    }

    #[test]
    fn a_library_goes_where_the_loader_of_the_image_finds_it() {
        let mut found = ["/opt/gcc/lib/libgcc_s.so.1", "/lib/arch/libc.so.6", "/lib64/ld.so"]
            .map(|path| (PathBuf::from(path), PathBuf::from(path)));
        move_beside_libc(&mut found);
        let expected = ["/lib/arch/libgcc_s.so.1", "/lib/arch/libc.so.6", "/lib64/ld.so"];
        assert_eq!(found.map(|(_, in_image)| in_image), expected.map(PathBuf::from));
    }
}

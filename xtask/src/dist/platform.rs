//! The platforms that have packages, and their names in each ecosystem.

use std::env::consts;
use std::fmt;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Platform {
    pub(super) triple: &'static str,
    /// As `process.platform` in Node.js.
    pub(super) os: &'static str,
    /// As `process.arch` in Node.js.
    pub(super) cpu: &'static str,
    /// As `uname -m`, which wheel tags and cross tools use.
    pub(super) machine: &'static str,
}

impl Platform {
    pub(super) const LINUX_X64: Self =
        Self { triple: "x86_64-unknown-linux-gnu", os: "linux", cpu: "x64", machine: "x86_64" };
    pub(super) const LINUX_ARM64: Self =
        Self { triple: "aarch64-unknown-linux-gnu", os: "linux", cpu: "arm64", machine: "aarch64" };
    pub(super) const MACOS_X64: Self =
        Self { triple: "x86_64-apple-darwin", os: "darwin", cpu: "x64", machine: "x86_64" };
    pub(super) const MACOS_ARM64: Self =
        Self { triple: "aarch64-apple-darwin", os: "darwin", cpu: "arm64", machine: "arm64" };
    const ALL: [Self; 4] = [Self::LINUX_X64, Self::LINUX_ARM64, Self::MACOS_X64, Self::MACOS_ARM64];

    pub(super) fn parse(triple: &str) -> Result<Self, String> {
        Self::ALL.into_iter().find(|platform| platform.triple == triple).ok_or_else(|| {
            format!("unknown target {triple:?}: use {}", Self::ALL.map(|it| it.triple).join(", "))
        })
    }

    pub(super) fn host() -> Option<Self> {
        Self::ALL.into_iter().find(|platform| platform.is_host())
    }

    pub(super) fn is_host(self) -> bool {
        let os = if self.is_linux() { "linux" } else { "macos" };
        os == consts::OS && self.triple.starts_with(consts::ARCH)
    }

    pub(super) fn is_linux(self) -> bool {
        self.os == "linux"
    }

    pub(super) fn debian_architecture(self) -> &'static str {
        if self.cpu == "x64" { "amd64" } else { self.cpu }
    }
}

impl fmt::Display for Platform {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}-{}", self.os, self.cpu)
    }
}

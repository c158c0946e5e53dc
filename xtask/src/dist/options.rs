//! The command line of `dist`, and the formats that it selects.

use std::path::PathBuf;

use super::platform::Platform;

const USAGE: &str = "usage: cargo xtask dist [--only FORMAT,...] [--target TRIPLE] \
    [--out DIRECTORY]";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Format {
    Archive,
    Deb,
    Wheel,
    Npm,
    Jar,
    Image,
    OperatorImage,
}

impl Format {
    const ALL: [Self; 7] = [
        Self::Archive,
        Self::Deb,
        Self::Wheel,
        Self::Npm,
        Self::Jar,
        Self::Image,
        Self::OperatorImage,
    ];

    fn name(self) -> &'static str {
        match self {
            Self::Archive => "archive",
            Self::Deb => "deb",
            Self::Wheel => "wheel",
            Self::Npm => "npm",
            Self::Jar => "jar",
            Self::Image => "image",
            Self::OperatorImage => "operator-image",
        }
    }

    fn parse(name: &str) -> Result<Self, String> {
        Self::ALL.into_iter().find(|format| format.name() == name).ok_or_else(|| {
            format!("unknown format {name:?}: use {}", Self::ALL.map(Self::name).join(", "))
        })
    }

    fn exists_for(self, platform: Platform) -> bool {
        platform.is_linux() || !self.is_linux_only()
    }

    fn is_linux_only(self) -> bool {
        matches!(self, Self::Deb | Self::Image | Self::OperatorImage)
    }

    pub(super) fn check_tools(self, platform: Platform) -> Result<(), String> {
        let tools: &[&str] = match self {
            Self::Archive | Self::Image | Self::OperatorImage => &["tar", "gzip"],
            Self::Deb => &["dpkg-deb", "gzip"],
            Self::Wheel => &["python3"],
            Self::Npm => &["npm"],
            Self::Jar => &["mvn", "jar"],
        };
        let emulator = format!("qemu-{}", platform.machine);
        let mut tools = tools.to_vec();
        tools.extend(platform.is_linux().then_some("readelf"));
        tools.extend((self.is_linux_only() && !platform.is_host()).then_some(emulator.as_str()));
        let path = std::env::var_os("PATH").unwrap_or_default();
        for tool in tools {
            if !std::env::split_paths(&path).any(|directory| directory.join(tool).is_file()) {
                let name = self.name();
                return Err(format!("the format {name} needs {tool}: install it, or use --only"));
            }
        }
        Ok(())
    }
}

#[derive(Debug, Default)]
pub(super) struct Options {
    only: Vec<Format>,
    pub(super) target: Option<Platform>,
    pub(super) out: Option<PathBuf>,
}

impl Options {
    pub(super) fn parse(arguments: &[String]) -> Result<Self, String> {
        let mut options = Self::default();
        for pair in arguments.chunks(2) {
            let [name, value] = pair else { return Err(USAGE.to_owned()) };
            match name.as_str() {
                "--only" => {
                    for format in value.split(',') {
                        options.only.push(Format::parse(format)?);
                    }
                }
                "--target" => options.target = Some(Platform::parse(value)?),
                "--out" => options.out = Some(value.into()),
                _ => return Err(USAGE.to_owned()),
            }
        }
        Ok(options)
    }

    pub(super) fn formats(&self, platform: Platform) -> Result<Vec<Format>, String> {
        if let Some(format) = self.only.iter().find(|format| !format.exists_for(platform)) {
            return Err(format!("the format {} exists only for Linux", format.name()));
        }
        let possible = Format::ALL.into_iter().filter(|format| format.exists_for(platform));
        Ok(possible.filter(|format| self.only.is_empty() || self.only.contains(format)).collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn formats(line: &str) -> Result<Vec<Format>, String> {
        let options = Options::parse(&line.split(' ').map(str::to_owned).collect::<Vec<_>>())?;
        options.formats(options.target.unwrap_or(Platform::LINUX_X64))
    }

    #[test]
    fn formats_follow_the_options_and_the_platform() {
        assert_eq!(formats("--only jar,deb --only jar"), Ok(vec![Format::Deb, Format::Jar]));
        let portable = vec![Format::Archive, Format::Wheel, Format::Npm, Format::Jar];
        assert_eq!(formats("--target aarch64-apple-darwin"), Ok(portable));
        for line in
            ["--only", "--only rpm", "--target arm", "--target x86_64-apple-darwin --only deb"]
        {
            assert!(formats(line).is_err(), "{line}");
        }
    }
}

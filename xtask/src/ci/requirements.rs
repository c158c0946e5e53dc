//! What a step needs from the host, and whether the host has it.

use std::path::Path;
use std::process::Command;

#[derive(Debug)]
pub(super) enum Requirement {
    /// Commands on the `PATH`, separated by spaces.
    Commands(&'static str),
    /// A file, and the Debian package that installs it.
    File {
        path: &'static str,
        package: &'static str,
    },
    Chromium,
    Postgres,
    /// The suite starts servers as other users, or installs a package.
    Root,
    NetworkNamespaces,
}

impl Requirement {
    /// Returns what the host lacks, if anything.
    pub(super) fn missing(&self) -> Option<String> {
        let unless = |is_met: bool, what: &str| (!is_met).then(|| what.to_owned());
        match self {
            Self::Commands(names) => {
                let missing: Vec<&str> = names.split(' ').filter(|name| !on_path(name)).collect();
                unless(missing.is_empty(), &missing.join(", "))
            }
            Self::File { path, package } => {
                unless(Path::new(path).exists(), &format!("the Debian package {package}"))
            }
            Self::Chromium => {
                let names = ["chromium-headless-shell", "chromium", "google-chrome"];
                let is_set = std::env::var_os("CHROMIUM").is_some();
                unless(is_set || names.into_iter().any(on_path), "Chromium")
            }
            Self::Postgres => {
                let directory = output(&["pg_config", "--bindir"]);
                let has_server = |directory: String| Path::new(&directory).join("initdb").exists();
                unless(directory.is_some_and(has_server), "a PostgreSQL server")
            }
            Self::Root => unless(is_root(), "root"),
            Self::NetworkNamespaces => {
                let user: &[&str] = if is_root() { &[] } else { &["--user", "--map-root-user"] };
                let probe = [&["unshare"][..], user, &["--net", "--mount", "true"]].concat();
                unless(output(&probe).is_some(), "permission to create network namespaces")
            }
        }
    }
}

fn on_path(name: &str) -> bool {
    let path = std::env::var_os("PATH").unwrap_or_default();
    std::env::split_paths(&path).any(|directory| directory.join(name).is_file())
}

fn is_root() -> bool {
    output(&["id", "-u"]).as_deref() == Some("0")
}

/// Returns what a command prints, if it succeeds.
fn output(words: &[&str]) -> Option<String> {
    let (name, arguments) = words.split_first()?;
    let output = Command::new(name).args(arguments).output().ok()?;
    output.status.success().then(|| String::from_utf8_lossy(&output.stdout).trim().to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_missing_commands_are_named() {
        assert_eq!(Requirement::Commands("sh").missing(), None);
        let missing = Requirement::Commands("ottla-absent-a sh ottla-absent-b").missing();
        assert_eq!(missing.as_deref(), Some("ottla-absent-a, ottla-absent-b"));
    }
}
